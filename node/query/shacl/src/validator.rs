//! One validation of some graphs against one set of shapes: its state, and the patterns that it
//! runs.

use super::classes::KnownClasses;
use super::conformance::Verdicts;
use super::facts::KnownFacts;
use super::graph::obstacle;
use super::model::{Arguments, PATH, PatternId, ShapeId, ShapeTarget, Shapes, THIS, VALUE};
use super::report::Outcome;
use beam_engine::parts::{
    Batch, Bits, Context, Cx, Dataset, Join, Prepared, Releaser, Var, VocabularyReader, lock,
    rows_for, sorted,
};
use beam_engine::{Data, Held, Id, Options, QueryError, Result};
use foldhash::HashMap;
use futures::TryStreamExt;
use oxrdf::Variable;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};

/// The memory of a row, with the copies that sorting and joining it make.
const ROW_BYTES: usize = 32;
/// Batches are sized for patterns with so many variables.
const USUAL_COLUMNS: usize = 8;
/// The list of obstacles ends at this size, so that it fits into an error.
const OBSTACLES_BYTES_MAX: usize = 32 << 10;
const HOW_TO_SKIP: &str =
    "To skip what cannot be used, run `beam config set skip-unusable-shapes true`";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    AllTargets,
    /// What a change can affect. Facts are then on other nodes, so they are kept once they are
    /// read.
    Affected,
}

/// What becomes of results with the severity `sh:Warning` or `sh:Info`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Warnings {
    #[default]
    Count,
    Pass,
}

/// One validation, whose methods run one at a time. The locks only let their futures move between
/// threads.
pub struct Validator<'a, 's> {
    pub cx: Cx<'a>,
    pub shapes: &'s Shapes,
    pub extent: Extent,
    pub warnings: Warnings,
    pub this: Var,
    pub value: Var,
    pub path: Var,
    prepared: futures::lock::Mutex<Prepared>,
    joins: Mutex<HashMap<PatternId, Arc<Join>>>,
    pub(super) facts: Mutex<KnownFacts>,
    pub(super) classes: Mutex<KnownClasses>,
    pub(super) verdicts: Mutex<Verdicts>,
    /// The memory of those three.
    remembered: Mutex<Held>,
    /// How often the current report has had the results of a property shape for a node.
    pub(super) repeats: Mutex<HashMap<(ShapeId, Id), u8>>,
    /// The property shapes and nodes that it has put off.
    pub(super) too_deep: Mutex<Vec<(ShapeId, Vec<Id>)>>,
    pub(super) detailed_results: AtomicUsize,
}

impl<'a, 's> Validator<'a, 's> {
    /// The context in which some shapes validate the default graph of a dataset.
    pub fn context(
        shapes: &Shapes,
        data: &'a dyn Data,
        options: Options,
        dataset: Dataset,
    ) -> Box<Context<'a>> {
        let mut cx = Box::new(Context::new(data, options, dataset));
        cx.setup.vocabulary = Some(VocabularyReader::new(shapes.vocabulary.clone()));
        cx.setup.batch_rows = rows_for(&cx, USUAL_COLUMNS);
        cx.run_without_statistics();
        cx
    }

    pub fn new(
        cx: Cx<'a>,
        shapes: &'s Shapes,
        extent: Extent,
        warnings: Warnings,
    ) -> Validator<'a, 's> {
        let mut prepared = Prepared::new();
        let [this, value, path] =
            [THIS, VALUE, PATH].map(|name| prepared.var(&Variable::new_unchecked(name)));
        Validator {
            cx,
            shapes,
            extent,
            warnings,
            this,
            value,
            path,
            prepared: prepared.into(),
            joins: Mutex::default(),
            facts: Mutex::default(),
            classes: Mutex::default(),
            verdicts: Mutex::default(),
            remembered: cx.resources.memory.hold("the nodes that it has checked").into(),
            repeats: Mutex::default(),
            too_deep: Mutex::default(),
            detailed_results: AtomicUsize::new(0),
        }
    }

    pub fn vocabulary(&self) -> &VocabularyReader {
        self.cx.setup.vocabulary.as_ref().expect("the context of a validator has one")
    }

    /// The first results of all targets. They are the same on every node, because batches follow
    /// the order of the terms.
    pub async fn check_all(&self, results_max: usize) -> Result<Vec<Outcome<'s>>> {
        let cx = self.cx;
        self.compile(&Vec::from_iter(0..self.shapes.patterns.len())).await?;
        // The data may not have the texts of target nodes, so they must be among the ids that are
        // never released.
        for target in self.shapes.all.iter().flat_map(|shape| &shape.targets) {
            if let ShapeTarget::Nodes(nodes) = target {
                nodes.values().try_for_each(|node| cx.ids.add(node.clone()).map(drop))?;
            }
        }

        let mut releaser = Releaser::start(cx);
        let mut results = Vec::new();
        let mut of_targets = cx.resources.memory.hold("its targets");
        let mut of_results = cx.resources.memory.hold("its results");
        for shape in (0..self.shapes.all.len())
            .filter(|shape| !self.shapes.all[*shape].constraints.is_empty())
        {
            let mut targets = cx.ids.term_ids(&self.targets(shape).await?)?;
            targets.sort_unstable();
            of_targets.resize(size_of_val(&*targets))?;

            for batch in targets.chunks(cx.full_rows()) {
                if results.len() == results_max {
                    return Ok(results);
                }
                let nodes = sorted(cx.ids.number(batch.iter().copied())?);
                let findings = self.check(shape, &nodes, self.for_report(self.warnings)).await?;
                let new = self.outcomes(findings, results_max - results.len()).await?;
                of_results.grow(new.iter().map(Outcome::bytes).sum())?;
                results.extend(new);

                if releaser.is_due() {
                    self.forget()?;
                    releaser.release()?;
                }
                self.forget_if_short_of_memory()?;
            }
        }
        Ok(results)
    }

    /// Compiles some patterns. Fails with all obstacles that the shapes are then known to have.
    pub async fn compile(&self, patterns: &[PatternId]) -> Result<()> {
        let texts =
            Vec::from_iter(patterns.iter().map(|pattern| &self.shapes.patterns[*pattern].0));
        let joins = self.prepared.lock().await.add(self.cx, &texts).await?;

        let mut obstacles = self.shapes.obstacles.clone();
        for (pattern, join) in patterns.iter().zip(joins) {
            match join {
                Ok(join) => lock(&self.joins).extend([(*pattern, Arc::new(join))]),
                Err(mistake) => obstacles.push(obstacle(
                    &self.shapes.all[self.shapes.patterns[*pattern].1].name,
                    mistake,
                )),
            }
        }
        refuse(obstacles)
    }

    /// All rows of a pattern for some bindings.
    pub async fn run(&self, pattern: PatternId, bindings: Batch, needed: &[Var]) -> Result<Batch> {
        let mut all = Batch::default();
        if bindings.len == 0 {
            return Ok(all);
        }
        if !lock(&self.joins).contains_key(&pattern) {
            Box::pin(self.compile(&[pattern])).await?;
        }

        let join = lock(&self.joins)[&pattern].clone();
        let mut rows = join.run(self.cx, bindings, &Bits::from_iter(needed.iter().copied()));
        while let Some(batch) = rows.try_next().await? {
            all.append(batch);
            self.check_room(all.len)?;
        }
        Ok(all)
    }

    pub async fn vars(&self, variables: &[Variable]) -> Vec<Var> {
        let mut prepared = self.prepared.lock().await;
        variables.iter().map(|variable| prepared.var(variable)).collect()
    }

    pub async fn with_arguments(
        &self,
        mut bindings: Batch,
        arguments: &Arguments,
    ) -> Result<Batch> {
        let mut prepared = self.prepared.lock().await;
        for (variable, term) in arguments {
            let same = vec![self.cx.ids.add(term.clone())?; bindings.len];
            bindings = bindings.with(prepared.var(variable), same);
        }
        Ok(bindings)
    }

    /// Fails unless so many rows fit into the memory for a moment.
    pub fn check_room(&self, rows: usize) -> Result<()> {
        self.cx
            .resources
            .memory
            .hold("the values of its shapes")
            .resize(rows.saturating_mul(ROW_BYTES))
    }

    /// Counts so many more rows among what it remembers.
    pub fn remember(&self, rows: usize) -> Result<()> {
        lock(&self.remembered).grow(rows * ROW_BYTES)
    }

    /// No check may be under way.
    pub fn forget_if_short_of_memory(&self) -> Result<()> {
        if self.cx.resources.memory.can_spare(0) { Ok(()) } else { self.forget() }
    }

    fn forget(&self) -> Result<()> {
        *lock(&self.facts) = KnownFacts::default();
        *lock(&self.classes) = KnownClasses::default();
        *lock(&self.verdicts) = Verdicts::default();
        lock(&self.remembered).resize(0)
    }
}

/// Fails with a list of the obstacles, if there are any.
pub fn refuse(obstacles: Vec<String>) -> Result<()> {
    let obstacles = sorted(obstacles);
    let mut text = match &obstacles[..] {
        [] => return Ok(()),
        [only] => return Err(QueryError::Invalid(format!("{only}\n{HOW_TO_SKIP}"))),
        all => format!("the shapes have {} obstacles:", all.len()),
    };
    for (listed, obstacle) in obstacles.iter().enumerate() {
        if text.len() > OBSTACLES_BYTES_MAX {
            text += &format!("\n- and {} more", obstacles.len() - listed);
            break;
        }
        text += &format!("\n- {obstacle}");
    }
    Err(QueryError::Invalid(format!("{text}\n{HOW_TO_SKIP}")))
}
