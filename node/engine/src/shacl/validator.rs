//! What a validation reads: the values of paths, the instances of classes, and the targets of shapes.

use super::model::{PATH, Shape, Shapes, THIS, Target, VALUE};
use super::report::Outcome;
use crate::batch::{Batch, Var};
use crate::bits::Bits;
use crate::compile::prepared::Prepared;
use crate::context::{Cx, lock};
use crate::release::Releaser;
use crate::{Id, Result};
use beam_sparql::algebra::Path;
use beam_wire::TermId;
use foldhash::{HashMap, HashSet};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use oxrdf::vocab::{rdf, rdfs};
use oxrdf::{NamedNode, Variable};
use std::sync::Mutex;

/// The memory of a row, with the copies that sorting and joining it make.
const ROW_BYTES: usize = 32;

/// Ascending, each once.
pub type Nodes = Vec<Id>;
/// Nodes and their values. Ascending, each once.
pub type Pairs = Vec<(Id, Id)>;

pub struct Validator<'a> {
    pub cx: Cx<'a>,
    pub shapes: &'a Shapes,
    pub prepared: &'a Prepared,
    pub this: Var,
    pub value: Var,
    pub path: Var,
    /// Each class so far, with itself and all its superclasses.
    superclasses: Mutex<HashMap<Id, Nodes>>,
}

impl<'a> Validator<'a> {
    pub fn new(cx: Cx<'a>, shapes: &'a Shapes, prepared: &'a Prepared) -> Result<Validator<'a>> {
        let [this, value, path] = [THIS, VALUE, PATH].map(|name| prepared.vars[&Variable::new_unchecked(name)]);
        let validator = Validator { cx, shapes, prepared, this, value, path, superclasses: Mutex::default() };
        // The data may not have the texts of target nodes, so they must be among the ids that are never released.
        for target in shapes.all.iter().flat_map(|shape| &shape.targets) {
            if let Target::Nodes(nodes) = target {
                validator.ids_of(nodes)?;
            }
        }
        Ok(validator)
    }

    /// The first results of all targets. They are the same on every node, because batches follow the order of the terms.
    pub async fn check_all(&self, results_max: usize) -> Result<Vec<Outcome>> {
        let cx = self.cx;
        let mut releaser = Releaser::start(cx);
        let mut results = Vec::new();
        let (mut held, mut bytes) = (cx.memory.hold("its targets and results"), 0);
        for (position, shape) in self.shapes.all.iter().enumerate() {
            let mut targets = cx.ids.term_ids(&self.targets(shape).await?)?;
            targets.sort_unstable();
            for batch in targets.chunks(cx.full_rows()) {
                let findings = self.check(position, &sorted(cx.ids.number(batch.iter().copied())?)).await?;
                let new = self.outcomes(findings, results_max - results.len()).await?;
                bytes += new.iter().map(Outcome::bytes).sum::<usize>();
                held.resize(bytes + size_of_val(&*targets))?;
                results.extend(new);
                if results.len() == results_max {
                    return Ok(results);
                }
                if releaser.is_due() {
                    lock(&self.superclasses).clear();
                    releaser.release()?;
                }
            }
        }
        Ok(results)
    }

    /// All rows of a pattern for some bindings.
    pub async fn run(&self, pattern: usize, bindings: Batch, needed: &[Var]) -> Result<Batch> {
        let mut all = Batch::default();
        if bindings.len > 0 {
            let mut rows =
                self.prepared.joins[pattern].run(self.cx, bindings, &Bits::from_iter(needed.iter().copied()));
            while let Some(batch) = rows.try_next().await? {
                all.append(batch);
                self.check_room(all.len)?;
            }
        }
        Ok(all)
    }

    pub fn check_room(&self, rows: usize) -> Result<()> {
        self.cx.memory.hold("the values of its shapes").resize(rows.saturating_mul(ROW_BYTES))
    }

    /// The facts of a property from some nodes, or from all.
    pub async fn step(&self, property: &NamedNode, is_inverse: bool, from: Option<&[Id]>) -> Result<Pairs> {
        let [here, there] = if is_inverse { [self.value, self.this] } else { [self.this, self.value] };
        let bindings = from.map_or(Batch::of(1), |nodes| column(here, nodes));
        Ok(pairs_of(&self.run(self.shapes.steps[property].1, bindings, &[here, there]).await?, [here, there]))
    }

    /// The values of a path for some nodes. Without a path, each node is its own value.
    pub async fn values(&self, path: Option<&Path>, nodes: &[Id]) -> Result<Pairs> {
        let own = || nodes.iter().map(|node| (*node, *node)).collect();
        match path {
            Some(Path::Iri(property)) => self.step(property, false, Some(nodes)).await,
            Some(path) => self.follow(own(), path, false).await,
            None => Ok(own()),
        }
    }

    /// All that a path leads to from any of some nodes.
    pub async fn reach(&self, nodes: Nodes, path: &Path, is_inverse: bool) -> Result<Nodes> {
        Ok(values_in(&self.follow(nodes.into_iter().map(|node| (0, node)).collect(), path, is_inverse).await?))
    }

    /// Moves the value of each pair along a path.
    fn follow<'f>(&'f self, mut pairs: Pairs, path: &'f Path, is_inverse: bool) -> BoxFuture<'f, Result<Pairs>> {
        Box::pin(async move {
            self.cx.work(pairs.len()).await;
            let mut reached = Vec::new();
            match path {
                _ if pairs.is_empty() => {}
                Path::Iri(property) => {
                    let facts = self.step(property, is_inverse, Some(&values_in(&pairs))).await?;
                    self.check_room(pairs.iter().map(|(_, node)| group(&facts, *node).len()).sum())?;
                    reached.extend(
                        pairs
                            .iter()
                            .flat_map(|(origin, node)| group(&facts, *node).iter().map(|(_, next)| (*origin, *next))),
                    );
                }
                Path::Reverse(inner) => return self.follow(pairs, inner, !is_inverse).await,
                Path::Sequence(parts) => {
                    for i in 0..parts.len() {
                        pairs = self
                            .follow(pairs, &parts[if is_inverse { parts.len() - 1 - i } else { i }], is_inverse)
                            .await?;
                    }
                    return Ok(pairs);
                }
                Path::Alternative(parts) => {
                    for part in parts {
                        reached.extend(self.follow(pairs.clone(), part, is_inverse).await?);
                        self.check_room(reached.len())?;
                    }
                }
                Path::ZeroOrOne(inner) => {
                    reached = [self.follow(pairs.clone(), inner, is_inverse).await?, pairs].concat()
                }
                Path::ZeroOrMore(inner) | Path::OneOrMore(inner) => {
                    let mut seen =
                        HashSet::from_iter(pairs.iter().copied().filter(|_| matches!(path, Path::ZeroOrMore(_))));
                    while !pairs.is_empty() {
                        pairs = self.follow(pairs, inner, is_inverse).await?;
                        pairs.retain(|pair| seen.insert(*pair));
                        self.check_room(seen.len())?;
                    }
                    reached.extend(seen);
                }
                Path::Except(_) => unreachable!("SHACL has no such path"),
            }
            Ok(sorted(reached))
        })
    }

    /// Those nodes whose stated type is one of some classes, or a subclass.
    pub async fn with_class(&self, types: &Pairs, classes: &Nodes) -> Result<Nodes> {
        let stated = values_in(types);
        let unknown =
            Vec::from_iter(stated.iter().copied().filter(|class| !lock(&self.superclasses).contains_key(class)));
        let above = self.values(Some(&subclass_path()), &unknown).await?;
        let mut known = lock(&self.superclasses);
        known.extend(unknown.iter().map(|class| (*class, values_in(group(&above, *class)))));
        let fitting =
            Vec::from_iter(stated.into_iter().filter(|own| known[own].iter().any(|class| has(classes, class))));
        Ok(sorted(types.iter().filter(|(_, class)| has(&fitting, class)).map(|(node, _)| *node)))
    }

    pub async fn instances_among(&self, nodes: &[Id], class: TermId) -> Result<Nodes> {
        let types = self.step(&rdf::TYPE.into(), false, Some(nodes)).await?;
        self.with_class(&types, &self.cx.ids.number([class])?).await
    }

    pub async fn instances(&self, classes: Nodes) -> Result<Nodes> {
        let below = self.reach(classes, &subclass_path(), true).await?;
        Ok(values_in(&self.step(&rdf::TYPE.into(), true, Some(&below)).await?))
    }

    pub async fn targets(&self, shape: &Shape) -> Result<Nodes> {
        self.targets_among(shape, None).await
    }

    /// The focus nodes of a shape among some nodes, or all of them.
    pub async fn targets_among(&self, shape: &Shape, among: Option<&[Id]>) -> Result<Nodes> {
        let mut all = Vec::new();
        for target in &shape.targets {
            match (target, among) {
                (Target::Nodes(nodes), _) => {
                    all.extend(self.ids_of(nodes)?.into_iter().filter(|id| among.is_none_or(|among| has(among, id))))
                }
                (Target::Class(class), Some(among)) => all.extend(self.instances_among(among, *class).await?),
                (Target::Class(class), None) => all.extend(self.instances(self.cx.ids.number([*class])?).await?),
                (Target::SubjectsOf(property, is_inverse), _) => {
                    all.extend(self.step(property, *is_inverse, among).await?.iter().map(|pair| pair.0))
                }
            }
        }
        Ok(sorted(all))
    }

    fn ids_of(&self, terms: &[oxrdf::Term]) -> Result<Vec<Id>> {
        terms.iter().map(|term| self.cx.ids.add(term.clone())).collect()
    }
}

fn subclass_path() -> Path {
    Path::ZeroOrMore(Path::Iri(rdfs::SUB_CLASS_OF.into()).into())
}

pub fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort_unstable();
    items.dedup();
    items
}

pub fn has<T: Ord>(sorted: &[T], item: &T) -> bool {
    sorted.binary_search(item).is_ok()
}

pub fn values_in(pairs: &[(Id, Id)]) -> Nodes {
    sorted(pairs.iter().map(|(_, value)| *value))
}

/// The pairs of one node.
pub fn group<T>(pairs: &[(Id, T)], node: Id) -> &[(Id, T)] {
    let rest = &pairs[pairs.partition_point(|(own, _)| *own < node)..];
    &rest[..rest.iter().take_while(|(own, _)| *own == node).count()]
}

pub fn column(var: Var, nodes: &[Id]) -> Batch {
    Batch::of(nodes.len()).with(var, nodes.to_vec())
}

pub fn pairs_of(rows: &Batch, [first, second]: [Var; 2]) -> Pairs {
    sorted(rows.column(first).iter().copied().zip(rows.column(second).iter().copied()))
}
