//! To which graphs shapes apply.
//!
//! As in RDF4J, a fact `:data sh:shapesGraph :shapes` in the reserved graph has `:data` validated
//! by itself against the shapes in `:shapes`. The shapes of the reserved graph apply to all graphs
//! together, unless such a link names it.

use super::graph::{ShapesGraph, boolean, sh};
use super::model::Shapes;
use super::parse::{self, Unusable, Usage};
use super::summary::lost_checks;
use super::validator::{Warnings, refuse};
use beam_engine::parts::{Dataset, Meter, graphs_meant_by, readable};
use beam_engine::{Result, Rights};
use beam_wire::graphs::Graphs;
use beam_wire::settings::{RESERVED, SETTINGS_GRAPH, SKIP_UNUSABLE};
use beam_wire::{Fact, Term, TermId};
use std::collections::{BTreeMap, BTreeSet};

/// Shapes, with the graphs that they validate.
#[derive(Debug, Default)]
pub struct ScopedShapes {
    sets: Vec<(Shapes, BTreeSet<Scope>)>,
    /// The graphs besides the reserved one that links name, also those without shapes so far.
    pub(super) linked: BTreeSet<TermId>,
    pub(super) warnings: Warnings,
    /// A sentence for each constraint or target that has no effect.
    lost_checks: Vec<String>,
    may_skip: bool,
}

/// The data of one validation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// All graphs together, or those of a request.
    Whole,
    Graph(TermId),
}

/// The scopes of each shapes graph.
pub struct Links(BTreeMap<TermId, BTreeSet<Scope>>);

impl ScopedShapes {
    /// `unusable` follows from the settings. The reserved graph may also state that setting itself.
    pub(super) fn parse(
        graphs: &BTreeMap<TermId, ShapesGraph>,
        links: &Links,
        usage: Usage,
        unusable: Unusable,
        meter: &Meter<'_>,
    ) -> Result<ScopedShapes> {
        let asks_to_skip = |graph: &ShapesGraph| {
            graph
                .objects(&Term::Iri(SETTINGS_GRAPH.into()), SKIP_UNUSABLE)
                .any(|value| *value == boolean(true))
        };
        let unusable = if graphs.get(&RESERVED.shapes).is_some_and(asks_to_skip) {
            Unusable::Skip
        } else {
            unusable
        };

        let mut scoped = ScopedShapes { linked: links.other_graphs(), ..ScopedShapes::default() };
        scoped.may_skip = unusable == Unusable::Skip;
        for (graph, scopes) in
            links.0.iter().filter_map(|(name, scopes)| Some((graphs.get(name)?, scopes)))
        {
            let shapes = parse::shapes(graph, usage, unusable, meter)?;
            scoped.lost_checks.extend(lost_checks(graph, &shapes));
            if !shapes.all.is_empty() {
                scoped.sets.push((shapes, scopes.clone()));
            }
        }
        Ok(scoped)
    }

    /// Whether any write may pass unseen, because no shape has a target, and no graph of data could
    /// get such a shape.
    pub fn is_empty(&self) -> bool {
        self.sets.is_empty() && self.linked.is_empty()
    }

    /// A sentence for each constraint or target that is skipped.
    pub(super) fn skipped(&self) -> Vec<String> {
        let cannot_run = self.sets.iter().flat_map(|(shapes, _)| &shapes.skipped);
        cannot_run.chain(&self.lost_checks).cloned().collect()
    }

    /// Fails if a constraint has no effect, unless that may be skipped. A write of data does not
    /// ask, because an earlier release may have stored such shapes.
    pub(super) fn check_have_effect(&self) -> Result<()> {
        if self.may_skip || self.lost_checks.is_empty() {
            return Ok(());
        }
        let others = self.sets.iter().flat_map(|(shapes, _)| &shapes.obstacles);
        refuse(others.chain(&self.lost_checks).cloned().collect())
    }

    pub(super) fn each(&self) -> Vec<(&Shapes, Scope)> {
        self.sets
            .iter()
            .flat_map(|(shapes, scopes)| scopes.iter().map(move |scope| (shapes, *scope)))
            .collect()
    }
}

impl Scope {
    pub fn dataset(self, whole: &Dataset, rights: &Rights) -> Dataset {
        match self {
            Scope::Whole => whole.clone(),
            Scope::Graph(name) => Dataset::of_graphs(readable(vec![name], rights)),
        }
    }
}

impl Links {
    /// Only facts of the reserved graph count.
    pub fn in_facts(facts: &[Fact]) -> Links {
        let predicate = TermId::of(&sh("shapesGraph"));
        let links = facts
            .iter()
            .filter(|fact| fact.graph == RESERVED.shapes && fact.predicate == predicate);
        Links::of(links.map(|fact| [fact.subject, fact.object]))
    }

    /// The triples take the place of the reserved graph.
    pub fn in_triples(triples: &[[Term; 3]]) -> Links {
        let predicate = sh("shapesGraph");
        let links = triples.iter().filter(|triple| triple[1] == predicate);
        Links::of(links.map(|[data, _, shapes]| [data, shapes].map(TermId::of)))
    }

    fn of(pairs: impl Iterator<Item = [TermId; 2]>) -> Links {
        let mut links: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        let is_link = |[data, shapes]: &[TermId; 2]| {
            data.is_iri()
                && shapes.is_iri()
                && !RESERVED.is_system(data)
                && *shapes != RESERVED.settings
        };
        for [data, shapes] in pairs.filter(is_link) {
            let scope = if let [graph] = graphs_meant_by(data)[..] {
                Scope::Graph(graph)
            } else {
                Scope::Whole
            };
            links.entry(shapes).or_default().insert(scope);
        }
        links.entry(RESERVED.shapes).or_insert_with(|| [Scope::Whole].into());
        Links(links)
    }

    /// Keeps what concerns the graphs that a request names, if it names any.
    pub fn for_dataset(mut self, graphs: Option<&Graphs>) -> Links {
        let Some(graphs) = graphs else { return self };
        self.0.retain(|_, scopes| {
            scopes.retain(|scope| match scope {
                Scope::Graph(name) if *name == RESERVED.default => {
                    graphs.contains(&TermId::DEFAULT_GRAPH)
                }
                Scope::Graph(name) => graphs.contains(name),
                Scope::Whole => true,
            });
            !scopes.is_empty()
        });
        self
    }

    /// The shapes graphs besides the reserved one.
    pub fn other_graphs(&self) -> BTreeSet<TermId> {
        self.0.keys().copied().filter(|graph| *graph != RESERVED.shapes).collect()
    }
}
