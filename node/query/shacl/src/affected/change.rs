//! Changed facts, and where paths meet them.
//!
//! The data before the change is not needed. A path reads the same before and after, up to the
//! first changed fact that it meets. The way to that fact is unchanged, so it can be followed
//! backwards in the new data.

use crate::model::Direction;
use crate::sets::{Nodes, Pairs, nodes_in, swapped, values_in};
use crate::validator::Validator;
use beam_engine::parts::{Cx, Planned, sorted};
use beam_engine::{BATCH_MAX, FactPage, Result, Source};
use beam_sparql::algebra::Path;
use beam_wire::fact::Pattern;
use beam_wire::graphs::{Graphs, only};
use beam_wire::{Fact, TermId};
use futures::future::BoxFuture;
use oxrdf::NamedNode;
use std::collections::{BTreeMap, BTreeSet};

/// At least the facts by which the data differs from a state that has conformed.
pub struct Change {
    /// The data has these now.
    pub(super) inserted: Vec<Fact>,
    pub(super) deleted: Vec<Fact>,
    /// Whether that state is the stored version below the write.
    pub(super) is_of_write: bool,
}

/// The inserted or the deleted facts of a change.
pub(super) struct Delta<'a> {
    validator: &'a Validator<'a, 'a>,
    pub by_predicate: BTreeMap<TermId, Pairs>,
}

impl Change {
    pub fn of_write(write: &Planned) -> Change {
        let [inserted, deleted] =
            [&write.inserts, &write.deletes].map(|facts| facts.iter().copied().collect());
        Change { inserted, deleted, is_of_write: true }
    }

    /// The change of other writers. The `data` shows which of their facts are there now.
    pub async fn of_others(facts: &[Fact], data: &dyn Source) -> Result<Change> {
        let exactly = |&Fact { subject, predicate, object, graph }: &Fact| Pattern {
            subject: Some(subject),
            predicate: Some(predicate),
            object: Some(object),
            graph: only(graph),
        };
        let mut present = BTreeSet::new();
        for facts in facts.chunks(BATCH_MAX) {
            present.extend(
                data.lookup(facts.iter().map(exactly).collect(), BATCH_MAX + 1).await?.facts,
            );
        }
        let (inserted, deleted) = facts.iter().partition(|fact| present.contains(*fact));
        Ok(Change { inserted, deleted, is_of_write: false })
    }

    pub fn within(&self, graphs: &Graphs) -> Change {
        let within = |facts: &[Fact]| {
            facts.iter().copied().filter(|fact| graphs.contains(&fact.graph)).collect()
        };
        Change { inserted: within(&self.inserted), deleted: within(&self.deleted), ..*self }
    }

    /// Whether it can show or hide the blank nodes of the vocabulary, on which the result of any
    /// target may depend.
    pub async fn may_change_vocabulary(&self, cx: Cx<'_>) -> Result<bool> {
        let Some(reader) = &cx.setup.vocabulary else { return Ok(false) };
        reader.may_change_copy(cx, [&self.inserted, &self.deleted]).await
    }

    pub fn is_empty(&self) -> bool {
        self.inserted.is_empty() && self.deleted.is_empty()
    }
}

impl<'a> Delta<'a> {
    pub async fn new(validator: &'a Validator<'a, 'a>, facts: &[Fact]) -> Result<Delta<'a>> {
        let mut by_predicate: BTreeMap<_, Pairs> = BTreeMap::new();
        for some in facts.chunks(validator.cx.full_rows()) {
            let [subjects, _, objects, _] = validator.cx.ids.facts(FactPage::of(some.to_vec()))?;
            for (fact, pair) in some.iter().zip(subjects.into_iter().zip(objects)) {
                by_predicate.entry(fact.predicate).or_default().push(pair);
            }
            validator.cx.work(4 * some.len()).await;
        }
        Ok(Delta { validator, by_predicate })
    }

    pub fn steps(&self, property: &NamedNode, direction: Direction) -> Pairs {
        let pairs = self.by_predicate.get(&self.validator.shapes.properties[property].id);
        sorted(pairs.into_iter().flatten().map(|pair| direction.orient(*pair)))
    }

    /// The facts of the predicates that pass a test.
    pub fn steps_where(&self, direction: Direction, is_wanted: impl Fn(&TermId) -> bool) -> Pairs {
        let wanted = self.by_predicate.iter().filter(|(predicate, _)| is_wanted(predicate));
        sorted(wanted.flat_map(|(_, pairs)| pairs).map(|pair| direction.orient(*pair)))
    }

    /// The nodes from which a path meets one of the facts.
    pub fn origins<'f>(
        &'f self,
        path: &'f Path,
        direction: Direction,
    ) -> BoxFuture<'f, Result<Nodes>> {
        Box::pin(async move {
            let mut nodes = Vec::new();
            match path {
                Path::Iri(property) => nodes = nodes_in(&self.steps(property, direction)),
                Path::Except(_) => nodes = nodes_in(&self.steps_where(direction, |_| true)),
                Path::Reverse(inner) => nodes = self.origins(inner, direction.reversed()).await?,
                Path::ZeroOrOne(inner) => nodes = self.origins(inner, direction).await?,
                Path::Alternative(parts) => {
                    for part in parts {
                        nodes.extend(self.origins(part, direction).await?);
                    }
                }
                Path::Sequence(parts) => {
                    for part in direction.reversed().order(parts) {
                        nodes =
                            self.validator.reach(sorted(nodes), part, direction.reversed()).await?;
                        nodes.extend(self.origins(part, direction).await?);
                    }
                }
                Path::ZeroOrMore(inner) | Path::OneOrMore(inner) => {
                    let met = self
                        .origins(inner, direction)
                        .await?
                        .into_iter()
                        .map(|node| (0, node))
                        .collect();
                    nodes =
                        values_in(&self.validator.repeat(met, inner, direction.reversed()).await?);
                }
            }
            Ok(sorted(nodes))
        })
    }

    /// The nodes and values that a path connects through one of the facts. These must be in the
    /// data.
    pub fn pairs<'f>(
        &'f self,
        path: &'f Path,
        direction: Direction,
    ) -> BoxFuture<'f, Result<Pairs>> {
        Box::pin(async move {
            let validator = self.validator;
            let mut pairs = Vec::new();
            match path {
                Path::Iri(property) => return Ok(self.steps(property, direction)),
                Path::Except(_) => unreachable!("no shape has such a path"),
                Path::Reverse(inner) => pairs = self.pairs(inner, direction.reversed()).await?,
                Path::ZeroOrOne(inner) => pairs = self.pairs(inner, direction).await?,
                Path::Alternative(parts) => {
                    for part in parts {
                        pairs.extend(self.pairs(part, direction).await?);
                    }
                }
                Path::Sequence(parts) => {
                    let parts = direction.order(parts);
                    for (position, part) in parts.iter().enumerate() {
                        let mut back = swapped(self.pairs(part, direction).await?);
                        for before in parts[..position].iter().rev() {
                            back = validator.follow(back, before, direction.reversed()).await?;
                        }
                        pairs = validator.follow(sorted(pairs), part, direction).await?;
                        pairs.extend(swapped(back));
                    }
                }
                Path::ZeroOrMore(inner) | Path::OneOrMore(inner) => {
                    let back = validator
                        .repeat(
                            swapped(self.pairs(inner, direction).await?),
                            inner,
                            direction.reversed(),
                        )
                        .await?;
                    pairs = validator.repeat(swapped(back), inner, direction).await?;
                }
            }
            Ok(sorted(pairs))
        })
    }
}
