//! Checks constraints, for many focus nodes at a time. A value is tested once, however many of them have it.

use super::model::{ANY_FACT, Sparql, Test, ValueTest};
use super::validator::{Nodes, Pairs, Validator, column, group, has, pairs_of, sorted, values_in};
use crate::batch::Batch;
use crate::ids::UNBOUND;
use crate::provider::terms_with;
use crate::{Id, QueryError, Result};
use beam_functions::Value;
use beam_wire::shacl::shown;
use futures::future::BoxFuture;
use oxrdf::Literal;

/// A result, in ids.
#[derive(Clone)]
pub struct Finding {
    /// The positions of the shape and of its constraint.
    pub source: [usize; 2],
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

impl Validator<'_> {
    /// Checks all constraints of a shape.
    pub fn check<'f>(&'f self, shape: usize, nodes: &'f [Id]) -> BoxFuture<'f, Result<Findings>> {
        Box::pin(async move {
            let own = &self.shapes.all[shape];
            let mut findings = Vec::new();
            if !nodes.is_empty() && !own.constraints.is_empty() {
                let pairs = self.values(own.path.as_ref(), nodes).await?;
                for constraint in 0..own.constraints.len() {
                    findings.extend(self.check_constraint([shape, constraint], nodes, &pairs).await?);
                    self.check_room(2 * findings.len())?;
                }
            }
            Ok(findings)
        })
    }

    /// `pairs` are the values of the nodes.
    pub async fn check_constraint(&self, source: [usize; 2], nodes: &[Id], pairs: &Pairs) -> Result<Findings> {
        self.cx.work(nodes.len() + pairs.len()).await;
        let faults: Pairs = match &self.shapes.all[source[0]].constraints[source[1]].test {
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
                let mut count = |node: Id| groups.next_if(|own| own[0].0 == node).map_or(0, <[_]>::len);
                nodes.iter().filter(|node| !range.contains(&count(**node))).map(|node| (*node, UNBOUND)).collect()
            }
            Test::UniqueLanguages(pattern) => self.repeated_languages(*pattern, pairs).await?,
            Test::Equals(path) => {
                let others = self.values(Some(path), nodes).await?;
                [without(pairs, &others), without(&others, pairs)].concat()
            }
            Test::Disjoint(path) => without(pairs, &without(pairs, &self.values(Some(path), nodes).await?)),
            Test::Less(path, pattern) => self.not_less(*pattern, pairs, &self.values(Some(path), nodes).await?).await?,
            Test::Property(shape) => return self.for_each_pair(pairs, self.check(*shape, &values_in(pairs)).await?),
            Test::Closed(allowed) => {
                let allowed = sorted(self.cx.ids.number(allowed.iter().copied())?);
                let facts = self
                    .run(ANY_FACT, column(self.this, &values_in(pairs)), &[self.this, self.path, self.value])
                    .await?;
                let others = facts.rows_where(|row| !has(&allowed, &facts.cell(self.path, row)));
                let findings = self.for_each_pair(
                    pairs,
                    others.iter().map(|row| self.finding_in(source, &facts, *row as usize)).collect(),
                )?;
                return Ok(findings
                    .into_iter()
                    .map(|(focus, finding)| (focus, Finding { focus, ..finding }))
                    .collect());
            }
            Test::Sparql(sparql) => return self.check_query(source, sparql, nodes, pairs).await,
        };
        Ok(faults
            .into_iter()
            .map(|(focus, value)| (focus, Finding { source, focus, value, path: UNBOUND, row: Vec::new() }))
            .collect())
    }

    /// Those values that do not pass.
    async fn failing(&self, test: &ValueTest, values: &[Id]) -> Result<Nodes> {
        let passing = match test {
            ValueTest::Class(class) => self.instances_among(values, *class).await?,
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
                if matches!(test, ValueTest::Filter(_)) { kept } else { without(&kept, &self.ill_formed(&kept).await?) }
            }
            ValueTest::Conforms(range, shapes) => {
                let mut counts = vec![shapes.len(); values.len()];
                for shape in shapes {
                    let failing = sorted(self.check(*shape, values).await?.into_iter().map(|(node, _)| node));
                    values
                        .iter()
                        .zip(&mut counts)
                        .for_each(|(value, count)| *count -= usize::from(has(&failing, value)));
                }
                values.iter().zip(counts).filter(|(_, count)| range.contains(count)).map(|(value, _)| *value).collect()
            }
        };
        Ok(without(values, &passing))
    }

    /// The literals without a value. One that lies in its id has one.
    async fn ill_formed(&self, literals: &[Id]) -> Result<Nodes> {
        let hashed = literals.iter().zip(self.cx.ids.term_ids(literals)?).filter(|(_, term)| !term.is_inline());
        let hashed = Vec::from_iter(hashed.map(|(id, _)| *id));
        let terms = terms_with(self.cx, hashed.clone()).await?;
        Ok(hashed.into_iter().zip(terms).filter(|(_, term)| Value::of(term).is_none()).map(|(id, _)| id).collect())
    }

    /// A fault for each language that a node has more than once.
    async fn repeated_languages(&self, pattern: usize, pairs: &Pairs) -> Result<Pairs> {
        let several = Vec::from_iter(pairs.chunk_by(|a, b| a.0 == b.0).filter(|own| own.len() > 1).flatten().copied());
        let vars = [self.value, self.this];
        let mut languages = pairs_of(&self.run(pattern, column(self.value, &values_in(&several)), &vars).await?, vars);
        let none = [UNBOUND, self.cx.ids.add(Literal::from(""))?];
        languages.retain(|(_, language)| !none.contains(language));
        let mut used = Vec::from_iter(
            several.iter().filter_map(|(node, value)| Some((*node, group(&languages, *value).first()?.1))),
        );
        used.sort_unstable();
        Ok(used.chunk_by(|a, b| a == b).filter(|same| same.len() > 1).map(|same| (same[0].0, UNBOUND)).collect())
    }

    /// A fault for each value and each other value of the same node that fail a comparison.
    async fn not_less(&self, pattern: usize, pairs: &Pairs, others: &Pairs) -> Result<Pairs> {
        self.check_room(pairs.iter().map(|(node, _)| group(others, *node).len()).sum())?;
        let all = Vec::from_iter(
            pairs
                .iter()
                .flat_map(|&(node, value)| group(others, node).iter().map(move |(_, other)| (node, (*other, value)))),
        );
        let vars = [self.this, self.value];
        let compared = self.bindings(&sorted(all.iter().map(|(_, pair)| *pair)));
        let passing = pairs_of(&self.run(pattern, compared, &vars).await?, vars);
        Ok(all.into_iter().filter(|(_, pair)| !has(&passing, pair)).map(|(node, (_, value))| (node, value)).collect())
    }

    /// Gives each node the findings of its values.
    fn for_each_pair(&self, pairs: &Pairs, mut of_values: Findings) -> Result<Findings> {
        of_values.sort_by_key(|(value, _)| *value);
        self.check_room(pairs.iter().map(|(_, value)| 2 * group(&of_values, *value).len()).sum())?;
        Ok(pairs
            .iter()
            .flat_map(|(node, value)| group(&of_values, *value).iter().map(|(_, finding)| (*node, finding.clone())))
            .collect())
    }

    async fn check_query(&self, source: [usize; 2], sparql: &Sparql, nodes: &[Id], pairs: &Pairs) -> Result<Findings> {
        let shape = &self.shapes.all[source[0]];
        let mut bindings = if sparql.is_ask { self.bindings(pairs) } else { column(self.this, nodes) };
        for (variable, term) in &sparql.parameters {
            let same = vec![self.cx.ids.add(term.clone())?; bindings.len];
            bindings = bindings.with(self.prepared.vars[variable], same);
        }
        let outputs = Vec::from_iter(sparql.outputs.iter().map(|variable| self.prepared.vars[variable]));
        let mut rows = self.run(sparql.pattern, bindings.clone(), &outputs).await?;
        if sparql.is_ask {
            let valid = pairs_of(&rows, [self.this, self.value]);
            rows = bindings.filter(|row| !has(&valid, &pairs[row]));
        }
        if let Some(failure) = sparql.outputs.iter().position(|variable| variable.as_str() == "failure")
            && rows.column(outputs[failure]).contains(&self.cx.ids.add(Literal::from(true))?)
        {
            return Err(QueryError::Invalid(format!(
                "the query of the shape {} reports a failure",
                shown(&shape.node)
            )));
        }
        let finding = |row: usize| {
            let (focus, finding) = self.finding_in(source, &rows, row);
            let value = if finding.value == UNBOUND && shape.path.is_none() { focus } else { finding.value };
            (focus, Finding { value, row: outputs.iter().map(|var| rows.cell(*var, row)).collect(), ..finding })
        };
        Ok((0..rows.len).map(finding).collect())
    }

    fn finding_in(&self, source: [usize; 2], rows: &Batch, row: usize) -> (Id, Finding) {
        let [focus, value, path] = [self.this, self.value, self.path].map(|var| rows.cell(var, row));
        (focus, Finding { source, focus, value, path, row: Vec::new() })
    }

    /// Pairs as `?this` and `?value`.
    fn bindings(&self, pairs: &Pairs) -> Batch {
        let (nodes, values) = pairs.iter().copied().unzip();
        Batch::of(pairs.len()).with(self.this, nodes).with(self.value, values)
    }
}

/// The difference of two ascending lists.
fn without<T: Copy + Ord>(all: &[T], others: &[T]) -> Vec<T> {
    let mut others = others.iter().peekable();
    let is_own = |item: &T| {
        while others.next_if(|other| *other < item).is_some() {}
        others.peek() != Some(&item)
    };
    all.iter().copied().filter(is_own).collect()
}
