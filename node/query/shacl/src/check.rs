//! Checks constraints, for many focus nodes at a time. A value is tested once, however many of them
//! have it.

use super::model::{ConstraintId, Direction, PatternId, ShapeId, Sparql, Test, ValueTest};
use super::sets::{Nodes, Pairs, column, group, has, pairs_of, values_in, without};
use super::validator::{Validator, Warnings};
use beam_engine::parts::{Batch, UNBOUND, lock, sorted};
use beam_engine::{Id, QueryError, Result};
use beam_wire::TermId;
use beam_wire::shacl::RESULTS_MAX;
use futures::future::BoxFuture;
use oxrdf::Literal;
use std::collections::BTreeSet;

/// A result, in ids.
#[derive(Clone)]
pub struct Finding {
    pub source: ConstraintId,
    pub focus: Id,
    /// Unbound if there is none.
    pub value: Id,
    /// Unbound for the path of the shape.
    pub path: Id,
    /// The [outputs](Sparql::outputs) of a query.
    pub row: Vec<Id>,
}

/// Each with the node that was checked. In a nested property shape, that is not its focus node.
pub type Findings = Vec<(Id, Finding)>;

/// A report follows `sh:property` so deep at a time, because a recursive one is as deep as the
/// data.
const REPORT_DEPTH_MAX: usize = 16;
/// A report repeats the results of a shared property shape for one node only so often, or they
/// could be exponentially many.
const REPEATS_MAX: u8 = 16;

/// What a check is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// To learn which nodes have any finding.
    Verdict,
    /// To report the findings. `depth` counts the property shapes around this one.
    Report { depth: usize, warnings: Warnings },
}

impl Validator<'_, '_> {
    /// Begins a report on further nodes.
    pub fn for_report(&self, warnings: Warnings) -> Purpose {
        lock(&self.repeats).clear();
        Purpose::Report { depth: 0, warnings }
    }

    /// Checks all constraints of a shape.
    pub fn check<'f>(
        &'f self,
        shape: ShapeId,
        nodes: &'f [Id],
        purpose: Purpose,
    ) -> BoxFuture<'f, Result<Findings>> {
        Box::pin(async move {
            let own = &self.shapes.all[shape];
            let mut findings = Vec::new();
            if nodes.is_empty() {
                return Ok(findings);
            }

            let needs_values =
                own.constraints.iter().any(|constraint| constraint.test.needs_values());
            let pairs = if needs_values {
                self.values(own.path.as_ref(), nodes).await?
            } else {
                Vec::new()
            };
            self.prefetch_properties(own, &pairs).await?;
            for source in self.shapes.constraints_of(shape) {
                findings.extend(self.check_constraint(source, nodes, &pairs, purpose).await?);
                self.check_room(2 * findings.len())?;
            }
            Ok(findings)
        })
    }

    /// `pairs` are the values of the nodes.
    pub async fn check_constraint(
        &self,
        source: ConstraintId,
        nodes: &[Id],
        pairs: &Pairs,
        purpose: Purpose,
    ) -> Result<Findings> {
        let constraint = self.shapes.constraint(source);
        let passes_anyway = matches!(purpose, Purpose::Report { warnings: Warnings::Pass, .. })
            && constraint.is_warning();
        if passes_anyway || (pairs.is_empty() && constraint.test.is_of_single_values()) {
            return Ok(Vec::new());
        }

        self.cx.work(nodes.len() + pairs.len()).await;
        let faults: Pairs = match &constraint.test {
            Test::Each(test) => {
                let failing = self.failing(test, &values_in(pairs)).await?;
                pairs.iter().copied().filter(|(_, value)| has(&failing, value)).collect()
            }
            Test::Count(range, tests) => {
                let mut counted = pairs.clone();
                for test in tests {
                    let failing = self.failing(test, &values_in(&counted)).await?;
                    counted.retain(|(_, value)| !has(&failing, value));
                }
                let mut groups = counted.chunk_by(|a, b| a.0 == b.0).peekable();
                let mut count =
                    |node: Id| groups.next_if(|own| own[0].0 == node).map_or(0, <[_]>::len);
                nodes
                    .iter()
                    .filter(|node| !range.contains(&count(**node)))
                    .map(|node| (*node, UNBOUND))
                    .collect()
            }
            Test::UniqueLanguages(pattern) => self.repeated_languages(*pattern, pairs).await?,
            Test::Equals(path) => {
                let others = self.values(Some(path), nodes).await?;
                [without(pairs, &others), without(&others, pairs)].concat()
            }
            Test::Disjoint(path) => {
                without(pairs, &without(pairs, &self.values(Some(path), nodes).await?))
            }
            Test::Less(path, pattern) => {
                self.not_less(*pattern, pairs, &self.values(Some(path), nodes).await?).await?
            }
            Test::Property(inner) => {
                return self.check_property(source, *inner, pairs, purpose).await;
            }
            Test::Closed(allowed) => return self.check_closed(source, allowed, pairs).await,
            Test::Sparql(sparql) => {
                return Box::pin(self.check_query(source, sparql, nodes, pairs)).await;
            }
        };
        Ok(findings_of(source, faults))
    }

    async fn check_property(
        &self,
        source: ConstraintId,
        inner: ShapeId,
        pairs: &Pairs,
        purpose: Purpose,
    ) -> Result<Findings> {
        let mut values = values_in(pairs);
        let Purpose::Report { depth, warnings } = purpose else {
            let failing = self.nonconforming(inner, &values).await?;
            return Ok(findings_of(
                source,
                pairs.iter().copied().filter(|(_, value)| has(&failing, value)).collect(),
            ));
        };

        let own = &self.shapes.all[inner];
        if own.constraints.iter().any(|constraint| matches!(constraint.test, Test::Property(_))) {
            values = self.nonconforming(inner, &values).await?;
            let repeats_max = if own.structure.cycle.is_some() { 1 } else { REPEATS_MAX };
            let mut repeats = lock(&self.repeats);
            values.retain(|value| {
                let count = repeats.entry((inner, *value)).or_default();
                *count = count.saturating_add(1);
                *count <= repeats_max
            });
        }
        if depth == REPORT_DEPTH_MAX {
            lock(&self.too_deep).push((inner, values));
            return Ok(Vec::new());
        }

        let deeper = Purpose::Report { depth: depth + 1, warnings };
        let mut findings = self.for_each_pair(pairs, self.check(inner, &values, deeper).await?)?;
        let next_too_deep = || lock(&self.too_deep).pop_if(|_| depth == 0);
        while let Some((shape, nodes)) = next_too_deep() {
            findings.extend(self.check(shape, &nodes, deeper).await?);
            self.check_room(2 * findings.len())?;
        }
        Ok(findings)
    }

    async fn check_closed(
        &self,
        source: ConstraintId,
        allowed: &BTreeSet<TermId>,
        pairs: &Pairs,
    ) -> Result<Findings> {
        let allowed = sorted(self.cx.ids.number(allowed.iter().copied())?);
        let mut others = self.all_facts(Direction::Forward, &values_in(pairs)).await?;
        others.retain(|(_, (predicate, _))| !has(&allowed, predicate));
        self.check_room(pairs.iter().map(|(_, node)| 2 * group(&others, *node).len()).sum())?;

        let mut findings = Vec::new();
        for &(focus, node) in pairs {
            let finding = |&(_, (path, value)): &(Id, (Id, Id))| {
                (focus, Finding { source, focus, value, path, row: Vec::new() })
            };
            findings.extend(group(&others, node).iter().map(finding));
        }
        Ok(findings)
    }

    /// Returns the values that do not pass the test.
    async fn failing(&self, test: &ValueTest, values: &[Id]) -> Result<Nodes> {
        let passing = match test {
            ValueTest::Class(classes) => self.instances_among(values, classes).await?,
            ValueTest::In(terms) => {
                let own = values.iter().zip(self.cx.ids.term_ids(values)?);
                own.filter(|(_, term)| terms.contains(term)).map(|(id, _)| *id).collect()
            }
            ValueTest::Filter(pattern) | ValueTest::Datatype(pattern) => {
                let kept = sorted(
                    self.run(*pattern, column(self.value, values), &[self.value])
                        .await?
                        .column(self.value)
                        .into_owned(),
                );
                if matches!(test, ValueTest::Filter(_)) {
                    kept
                } else {
                    without(&kept, &self.ill_formed(&kept).await?)
                }
            }
            ValueTest::Conforms(range, shapes) => {
                // A value is not checked further once it has enough shapes, and cannot get too
                // many.
                let is_open = |count: usize| count < *range.start() || *range.end() < shapes.len();
                let mut counts = Vec::from_iter(values.iter().map(|value| (*value, 0)));
                for shape in shapes {
                    let open = Vec::from_iter(
                        counts.iter().filter(|(_, count)| is_open(*count)).map(|(value, _)| *value),
                    );
                    let conforming = without(&open, &self.nonconforming(*shape, &open).await?);
                    counts
                        .iter_mut()
                        .for_each(|(value, count)| *count += usize::from(has(&conforming, value)));
                }
                counts
                    .into_iter()
                    .filter(|(_, count)| range.contains(count))
                    .map(|(value, _)| value)
                    .collect()
            }
        };
        Ok(without(values, &passing))
    }

    /// A fault for each language that a node has more than once.
    async fn repeated_languages(&self, pattern: PatternId, pairs: &Pairs) -> Result<Pairs> {
        let several = Vec::from_iter(
            pairs.chunk_by(|a, b| a.0 == b.0).filter(|own| own.len() > 1).flatten().copied(),
        );
        let vars = [self.value, self.this];
        let mut languages = pairs_of(
            &self.run(pattern, column(self.value, &values_in(&several)), &vars).await?,
            vars,
        );
        let none = [UNBOUND, self.cx.ids.add(Literal::from(""))?];
        languages.retain(|(_, language)| !none.contains(language));
        let mut used = Vec::from_iter(
            several
                .iter()
                .filter_map(|(node, value)| Some((*node, group(&languages, *value).first()?.1))),
        );
        used.sort_unstable();
        Ok(used
            .chunk_by(|a, b| a == b)
            .filter(|same| same.len() > 1)
            .map(|same| (same[0].0, UNBOUND))
            .collect())
    }

    /// A fault for each value and each other value of the same node that fail a comparison.
    async fn not_less(&self, pattern: PatternId, pairs: &Pairs, others: &Pairs) -> Result<Pairs> {
        self.check_room(pairs.iter().map(|(node, _)| group(others, *node).len()).sum())?;
        let all = Vec::from_iter(pairs.iter().flat_map(|&(node, value)| {
            group(others, node).iter().map(move |(_, other)| (node, (*other, value)))
        }));
        let vars = [self.this, self.value];
        let compared = self.bindings(&sorted(all.iter().map(|(_, pair)| *pair)));
        let passing = pairs_of(&self.run(pattern, compared, &vars).await?, vars);
        Ok(all
            .into_iter()
            .filter(|(_, pair)| !has(&passing, pair))
            .map(|(node, (_, value))| (node, value))
            .collect())
    }

    /// Gives each node the findings of its values.
    fn for_each_pair(&self, pairs: &Pairs, mut of_values: Findings) -> Result<Findings> {
        of_values.sort_by_key(|(value, _)| *value);
        let of_pair = |&(node, value): &(Id, Id)| {
            group(&of_values, value).iter().map(move |(_, own)| (node, own.clone()))
        };
        // Nested property shapes multiply their findings, of which a report holds only so many.
        let count_max = of_values.len().max(RESULTS_MAX);
        self.check_room(
            2 * pairs
                .iter()
                .map(|(_, value)| group(&of_values, *value).len())
                .sum::<usize>()
                .min(count_max),
        )?;
        Ok(pairs.iter().flat_map(of_pair).take(count_max).collect())
    }

    async fn check_query(
        &self,
        source: ConstraintId,
        sparql: &Sparql,
        nodes: &[Id],
        pairs: &Pairs,
    ) -> Result<Findings> {
        let shape = &self.shapes.all[source.shape];
        let bindings = if sparql.is_ask { self.bindings(pairs) } else { column(self.this, nodes) };
        let bindings = self.with_arguments(bindings, &sparql.arguments).await?;
        let outputs = self.vars(&sparql.outputs).await;
        let mut rows = self.run(sparql.pattern, bindings.clone(), &outputs).await?;
        if sparql.is_ask {
            let valid = pairs_of(&rows, [self.this, self.value]);
            rows = bindings.filter(|row| !has(&valid, &pairs[row]));
        }
        if let Some(failure) =
            sparql.outputs.iter().position(|variable| variable.as_str() == "failure")
            && rows.column(outputs[failure]).contains(&self.cx.ids.add(Literal::from(true))?)
        {
            return Err(QueryError::Invalid(format!(
                "the query of the shape {} reports a failure",
                shape.name
            )));
        }
        let finding = |row: usize| {
            let (focus, finding) = self.finding_in(source, &rows, row);
            let value = if finding.value == UNBOUND && shape.path.is_none() {
                focus
            } else {
                finding.value
            };
            (
                focus,
                Finding {
                    value,
                    row: outputs.iter().map(|var| rows.cell(*var, row)).collect(),
                    ..finding
                },
            )
        };
        Ok((0..rows.len).map(finding).collect())
    }

    fn finding_in(&self, source: ConstraintId, rows: &Batch, row: usize) -> (Id, Finding) {
        let [focus, value, path] =
            [self.this, self.value, self.path].map(|var| rows.cell(var, row));
        (focus, Finding { source, focus, value, path, row: Vec::new() })
    }

    /// Pairs as `?this` and `?value`.
    fn bindings(&self, pairs: &Pairs) -> Batch {
        let (nodes, values) = pairs.iter().copied().unzip();
        Batch::of(pairs.len()).with(self.this, nodes).with(self.value, values)
    }
}

fn findings_of(source: ConstraintId, faults: Pairs) -> Findings {
    faults
        .into_iter()
        .map(|(focus, value)| {
            (focus, Finding { source, focus, value, path: UNBOUND, row: Vec::new() })
        })
        .collect()
}
