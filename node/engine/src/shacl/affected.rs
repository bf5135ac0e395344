//! Finds the focus nodes for which some changed facts can make a difference, and checks only those.
//!
//! The data before the change is not needed. The check of a node reads the same before and after, up to the first changed fact that it
//! meets. The way to that fact is unchanged, so it can be followed backwards in the new data.

use super::check::Findings;
use super::model::{Shape, Target, Test, ValueTest};
use super::validator::{Nodes, Pairs, Validator, has, sorted};
use crate::Result;
use crate::data::FactPage;
use beam_sparql::algebra::Path;
use beam_wire::{Fact, TermId};
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{self, StreamExt, TryStreamExt};
use oxrdf::NamedNode;
use oxrdf::vocab::{rdf, rdfs};
use std::collections::BTreeMap;

/// So many constraints wait for their look-ups together.
const AT_ONCE: usize = 8;

/// None stands for all nodes: a query may depend on any fact with its predicates.
type Candidates = Option<Nodes>;

pub struct Changed<'a> {
    validator: &'a Validator<'a>,
    /// The subjects and objects of the inserted and the deleted facts, by predicate.
    facts: BTreeMap<TermId, Pairs>,
}

impl<'a> Changed<'a> {
    pub async fn new(validator: &'a Validator<'a>, changed: &[Fact]) -> Result<Changed<'a>> {
        let mut facts: BTreeMap<_, Pairs> = BTreeMap::new();
        for some in changed.chunks(validator.cx.full_rows()) {
            let [subjects, _, objects, _] = validator.cx.ids.facts(FactPage::of(some.to_vec()))?;
            for (fact, pair) in some.iter().zip(subjects.into_iter().zip(objects)) {
                facts.entry(fact.predicate).or_default().push(pair);
            }
            validator.cx.work(4 * some.len()).await;
        }
        Ok(Changed { validator, facts })
    }

    /// All that is wrong now, if the data conformed before.
    pub async fn check(&self) -> Result<Findings> {
        let mut findings = Vec::new();
        for (position, shape) in self.validator.shapes.all.iter().enumerate() {
            if !shape.targets.is_empty() {
                findings.extend(self.check_shape(position, shape).await?);
            }
        }
        Ok(findings)
    }

    /// A node that may have become a target gets all constraints, and any other only those that concern it.
    async fn check_shape(&self, position: usize, shape: &Shape) -> Result<Findings> {
        let validator = self.validator;
        let new = self.new_targets(shape).await?;
        let concerned =
            together(shape.constraints.iter().map(|constraint| self.of_test(shape, &constraint.test)).collect())
                .await?;
        let candidates = concerned.iter().cloned().fold(Some(new.clone()), union);
        let targets = validator.targets_among(shape, candidates.as_deref()).await?;
        let mut checks = Vec::new();
        for (constraint, own) in concerned.iter().enumerate() {
            let nodes = Vec::from_iter(
                targets.iter().copied().filter(|node| has(&new, node) || own.as_ref().is_none_or(|own| has(own, node))),
            );
            for nodes in nodes.chunks(validator.cx.full_rows()).map(Vec::from) {
                let check = async move {
                    let pairs = validator.values(shape.path.as_ref(), &nodes).await?;
                    validator.check_constraint([position, constraint], &nodes, &pairs).await
                };
                checks.push(check.boxed());
            }
        }
        Ok(together(checks).await?.concat())
    }

    async fn new_targets(&self, shape: &Shape) -> Result<Nodes> {
        let mut nodes = Vec::new();
        for target in &shape.targets {
            match target {
                Target::Nodes(_) => {}
                Target::Class(class) => nodes.extend(self.of_class(*class).await?),
                Target::SubjectsOf(property, is_inverse) => nodes.extend(self.of_property(property, *is_inverse)),
            }
        }
        Ok(sorted(nodes))
    }

    /// The focus nodes for which a test of a shape may have another result.
    fn of_test<'f>(&'f self, shape: &'f Shape, test: &'f Test) -> BoxFuture<'f, Result<Candidates>> {
        Box::pin(async move {
            self.validator.cx.work(0).await;
            let mut nodes = Vec::new();
            let mut values = Some(Vec::new());
            match test {
                Test::Each(test) => values = self.of_value_test(test).await?,
                Test::Count(_, tests) => {
                    for test in tests {
                        values = union(values, self.of_value_test(test).await?);
                    }
                }
                Test::UniqueLanguages(_) => {}
                Test::Equals(path) | Test::Disjoint(path) | Test::Less(path, _) => {
                    nodes = self.of_path(path, false).await?
                }
                Test::Property(inner) => values = self.of_shapes(&[*inner]).await?,
                Test::Closed(allowed) => {
                    let others = self
                        .facts
                        .iter()
                        .filter(|(predicate, _)| !allowed.contains(predicate))
                        .flat_map(|(_, pairs)| pairs);
                    values = Some(sorted(others.map(|(subject, _)| *subject)));
                }
                Test::Sparql(sparql) => {
                    let is_read = |predicate| sparql.predicates.as_ref().is_none_or(|read| read.contains(predicate));
                    values.take_if(|_| self.facts.keys().any(is_read));
                }
            }
            let Some(mut values) = values else { return Ok(None) };
            if let Some(path) = &shape.path {
                nodes.extend(self.of_path(path, false).await?);
                values = self.validator.reach(values, path, true).await?;
            }
            Ok(union(Some(nodes), Some(values)))
        })
    }

    async fn of_value_test(&self, test: &ValueTest) -> Result<Candidates> {
        match test {
            ValueTest::Class(class) => self.of_class(*class).await.map(Some),
            ValueTest::Conforms(_, shapes) => self.of_shapes(shapes).await,
            ValueTest::Filter(_) | ValueTest::Datatype(_) | ValueTest::In(_) => Ok(Some(Vec::new())),
        }
    }

    async fn of_shapes(&self, positions: &[usize]) -> Result<Candidates> {
        let mut nodes = Some(Vec::new());
        for position in positions {
            let shape = &self.validator.shapes.all[*position];
            for constraint in &shape.constraints {
                nodes = union(nodes, self.of_test(shape, &constraint.test).await?);
            }
        }
        Ok(nodes)
    }

    /// The nodes that may have joined or left a class. Any class with other superclasses than before may have been below it.
    async fn of_class(&self, class: TermId) -> Result<Nodes> {
        let moved = self.of_property(&rdfs::SUB_CLASS_OF.into(), false);
        let classes = sorted(self.validator.cx.ids.number([class])?.into_iter().chain(moved.clone()));
        let retyped = self.validator.with_class(self.pairs(&rdf::TYPE.into()), &classes).await?;
        Ok(sorted([retyped, self.validator.instances(moved).await?].concat()))
    }

    /// The nodes from which a path meets a changed fact.
    fn of_path<'f>(&'f self, path: &'f Path, is_inverse: bool) -> BoxFuture<'f, Result<Nodes>> {
        Box::pin(async move {
            let mut nodes = Vec::new();
            match path {
                Path::Iri(property) => nodes = self.of_property(property, is_inverse),
                Path::Reverse(inner) => nodes = self.of_path(inner, !is_inverse).await?,
                Path::ZeroOrOne(inner) => nodes = self.of_path(inner, is_inverse).await?,
                Path::Alternative(parts) => {
                    for part in parts {
                        nodes.extend(self.of_path(part, is_inverse).await?);
                    }
                }
                // From its last step back to its first.
                Path::Sequence(parts) => {
                    for i in 0..parts.len() {
                        let part = &parts[if is_inverse { i } else { parts.len() - 1 - i }];
                        nodes = self.validator.reach(sorted(nodes), part, !is_inverse).await?;
                        nodes.extend(self.of_path(part, is_inverse).await?);
                    }
                }
                Path::ZeroOrMore(inner) | Path::OneOrMore(inner) => {
                    nodes = self.of_path(inner, is_inverse).await?;
                    nodes.extend(self.validator.reach(nodes.clone(), path, !is_inverse).await?);
                }
                Path::Except(_) => unreachable!("SHACL has no such path"),
            }
            Ok(sorted(nodes))
        })
    }

    fn of_property(&self, property: &NamedNode, is_inverse: bool) -> Nodes {
        sorted(self.pairs(property).iter().map(|(subject, object)| if is_inverse { *object } else { *subject }))
    }

    fn pairs(&self, property: &NamedNode) -> &Pairs {
        self.facts.get(&self.validator.shapes.steps[property].0).unwrap_or(const { &Vec::new() })
    }
}

fn union(a: Candidates, b: Candidates) -> Candidates {
    Some(sorted([a?, b?].concat()))
}

fn together<'f, T: Send + 'f>(work: Vec<BoxFuture<'f, Result<T>>>) -> BoxFuture<'f, Result<Vec<T>>> {
    stream::iter(work).buffered(AT_ONCE).try_collect().boxed()
}
