//! Graph patterns and solution modifiers (SPARQL 1.1 Query, 18.5 and 18.6).

use super::{Failure, Result, distinct};
use crate::testing::canonical::is_new;
use beam_sparql::algebra::{
    Element, Expression, Name, OrderKey, Pattern, TermPattern, TriplePattern,
};
use oxrdf::{Term, Variable};
use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// The model gives up after so many comparisons, or with so many rows of one pattern.
const STEPS_MAX: usize = 150_000;
const ROWS_MAX: usize = 700;

/// A solution, by the names of its variables.
pub type Row<'q> = BTreeMap<&'q str, Term>;
pub type Graph = Vec<[Term; 3]>;

/// What a pattern is evaluated in.
#[derive(Clone, Copy)]
pub struct Scope<'a, 'q> {
    /// The active graph.
    pub graph: &'a Graph,
    pub named: &'a [(Term, Graph)],
    /// The graphs with reserved names, which no variable ranges over.
    pub reserved: &'a [(&'static str, Graph)],
    /// The row around the current EXISTS. Every solution of every part of its pattern has these
    /// bindings.
    pub constants: &'a Row<'q>,
    /// The steps so far, if the model gives up after too many.
    pub budget: Option<&'a Cell<usize>>,
}

impl<'q> Scope<'_, 'q> {
    pub fn evaluate(self, pattern: &'q Pattern) -> Result<Vec<Row<'q>>> {
        let start = vec![self.constants.clone()];
        self.bounded(match pattern {
            Pattern::Triples(triples) => {
                triples.iter().try_fold(start, |rows, triple| self.triple(rows, triple))?
            }
            Pattern::Path(way) => self.path(way)?,
            Pattern::Values(values) => {
                let row = |number: usize| {
                    let names = values.variables.iter().map(Variable::as_str);
                    let cells = &values.cells[number * values.variables.len()..];
                    names
                        .zip(cells)
                        .filter_map(|(name, cell)| Some((name, cell.clone()?)))
                        .collect()
                };
                self.join(&start, &Vec::from_iter((0..values.rows).map(row)))?
            }
            Pattern::Sequence(elements) => (0..elements.len())
                .try_fold(start, |rows, i| self.element(rows, &elements[i], &elements[..i]))?,
            Pattern::Union(branches) => branches
                .iter()
                .map(|branch| self.evaluate(branch))
                .collect::<Result<Vec<_>>>()?
                .concat(),
            Pattern::Filter(inner, conditions) => self.filter(self.evaluate(inner)?, conditions)?,
            Pattern::Graph(name, inner) => self.in_graphs(name, inner)?,
            Pattern::Project(inner, variables) => {
                let rows = Scope { constants: &project(self.constants, variables), ..self }
                    .evaluate(inner)?;
                self.join(&start, &Vec::from_iter(rows.iter().map(|row| project(row, variables))))?
            }
            Pattern::Group(inner, keys, aggregates) => {
                let scope = Scope { constants: &project(self.constants, keys), ..self };
                self.join(&start, &scope.group(scope.evaluate(inner)?, keys, aggregates)?)?
            }
            Pattern::Distinct(inner) | Pattern::Reduced(inner) => distinct(self.evaluate(inner)?),
            Pattern::OrderBy(inner, keys) => self.sort(self.evaluate(inner)?, keys)?,
            // Generated requests sort by all that they select before they take a slice.
            Pattern::Slice(inner, offset, limit) => self
                .evaluate(inner)?
                .into_iter()
                .skip(*offset)
                .take(limit.unwrap_or(usize::MAX))
                .collect(),
            Pattern::Service(..) => return Err(Failure::Undetermined),
        })
    }

    pub fn spend(self, steps: usize) -> Result<()> {
        let Some(spent) = self.budget else { return Ok(()) };
        spent.set(spent.get() + steps);
        if spent.get() > STEPS_MAX { Err(Failure::TooLarge) } else { Ok(()) }
    }

    fn rows_max(self) -> usize {
        if self.budget.is_some() { ROWS_MAX } else { usize::MAX - 1 }
    }

    fn bounded(self, rows: Vec<Row<'q>>) -> Result<Vec<Row<'q>>> {
        if rows.len() > self.rows_max() { Err(Failure::TooLarge) } else { Ok(rows) }
    }

    fn triple(self, rows: Vec<Row<'q>>, pattern: &'q TriplePattern) -> Result<Vec<Row<'q>>> {
        self.spend(self.graph.len())?;
        let matched = |triple: &[Term; 3]| match_triple(Row::new(), pattern, triple);
        self.join(&rows, &Vec::from_iter(self.graph.iter().filter_map(matched)))
    }

    fn element(
        self,
        left: Vec<Row<'q>>,
        element: &'q Element,
        before: &[Element],
    ) -> Result<Vec<Row<'q>>> {
        let mut rows = Vec::new();
        match element {
            Element::Join(pattern) => rows = self.join(&left, &self.evaluate(pattern)?)?,
            Element::Optional(pattern, conditions) => {
                let right = self.evaluate(pattern)?;
                for row in left {
                    let matches =
                        self.filter(self.join(std::slice::from_ref(&row), &right)?, conditions)?;
                    rows.extend(if matches.is_empty() { vec![row] } else { matches });
                    rows = self.bounded(rows)?;
                }
            }
            Element::Lateral(pattern) => {
                for row in &left {
                    rows.extend(Scope { constants: row, ..self }.evaluate(pattern)?);
                    rows = self.bounded(rows)?;
                }
            }
            Element::Minus(pattern) => {
                let right = self.evaluate(pattern)?;
                self.spend(left.len() * right.len())?;
                // A variable of the outer row is shared only if both sides have it in their text.
                let counts = |name: &str| {
                    !self.constants.contains_key(name)
                        || is_in_scope(pattern, name) && any_binds(before, name)
                };
                let removes = |row: &Row<'q>, other: &Row<'q>| {
                    agree(row, other)
                        && other.keys().any(|name| row.contains_key(name) && counts(name))
                };
                rows.extend(
                    left.into_iter().filter(|row| !right.iter().any(|other| removes(row, other))),
                );
            }
            Element::Bind(variable, expression) => {
                for row in left {
                    rows.extend(match self.value(expression, &row)? {
                        Some(term) => bind(row, variable.as_str(), &term),
                        None => Some(row),
                    });
                }
            }
        }
        Ok(rows)
    }

    fn join(self, left: &[Row<'q>], right: &[Row<'q>]) -> Result<Vec<Row<'q>>> {
        self.spend(left.len() * right.len())?;
        let pairs = left
            .iter()
            .flat_map(|a| right.iter().map(move |b| (a, b)))
            .filter(|(a, b)| agree(a, b));
        self.bounded(
            pairs
                .take(self.rows_max() + 1)
                .map(|(a, b)| a.clone().into_iter().chain(b.clone()).collect())
                .collect(),
        )
    }

    fn filter(self, mut rows: Vec<Row<'q>>, conditions: &'q [Expression]) -> Result<Vec<Row<'q>>> {
        for condition in conditions {
            for row in std::mem::take(&mut rows) {
                if self.truth(condition, &row)? == Some(true) {
                    rows.push(row);
                }
            }
        }
        Ok(rows)
    }

    fn in_graphs(self, name: &'q Name, inner: &'q Pattern) -> Result<Vec<Row<'q>>> {
        if let Some((_, graph)) = self.reserved.iter().find(|(own, _)| *own == name.as_str()) {
            return Scope { graph, ..self }.evaluate(inner);
        }
        let mut rows = Vec::new();
        for (own_name, graph) in self.named {
            if let Some(binding) = match_name(Row::new(), name, own_name) {
                rows.extend(self.join(&[binding], &Scope { graph, ..self }.evaluate(inner)?)?);
            }
        }
        Ok(rows)
    }

    fn sort(self, rows: Vec<Row<'q>>, keys: &'q [OrderKey]) -> Result<Vec<Row<'q>>> {
        let mut keyed = Vec::new();
        for row in rows {
            let values = keys
                .iter()
                .map(|key| self.value(&key.expression, &row))
                .collect::<Result<Vec<_>>>()?;
            if values.iter().flatten().any(is_new) {
                return Err(Failure::Undetermined);
            }
            keyed.push((
                Vec::from_iter(
                    values.iter().map(|value| value.as_ref().map(beam_functions::sort_key)),
                ),
                row,
            ));
        }
        keyed.sort_by(|(a, _), (b, _)| {
            let orders = (0..keys.len())
                .map(|i| if keys[i].descends { b[i].cmp(&a[i]) } else { a[i].cmp(&b[i]) });
            orders.fold(Ordering::Equal, Ordering::then)
        });
        Ok(keyed.into_iter().map(|(_, row)| row).collect())
    }
}

fn agree(a: &Row<'_>, b: &Row<'_>) -> bool {
    b.iter().all(|(name, term)| a.get(name).is_none_or(|own| own == term))
}

/// Binds a variable to a term in a row. Returns none if the variable has another term already.
fn bind<'q>(mut row: Row<'q>, name: &'q str, term: &Term) -> Option<Row<'q>> {
    (row.entry(name).or_insert_with(|| term.clone()) == term).then_some(row)
}

pub fn match_term<'q>(row: Row<'q>, pattern: &'q TermPattern, term: &Term) -> Option<Row<'q>> {
    match pattern {
        TermPattern::Variable(variable) => bind(row, variable.as_str(), term),
        TermPattern::Blank(node) => bind(row, node.as_str(), term),
        TermPattern::Triple(pattern) => {
            let Term::Triple(triple) = term else { return None };
            match_triple(row, pattern, &super::terms((**triple).clone()))
        }
        constant => (constant.ground().as_ref() == Some(term)).then_some(row),
    }
}

fn match_triple<'q>(
    row: Row<'q>,
    pattern: &'q TriplePattern,
    triple: &[Term; 3],
) -> Option<Row<'q>> {
    let [subject, predicate, object] = triple;
    let row = match_name(row, &pattern.predicate, predicate)?;
    match_term(match_term(row, &pattern.subject, subject)?, &pattern.object, object)
}

fn match_name<'q>(row: Row<'q>, name: &'q Name, term: &Term) -> Option<Row<'q>> {
    match name {
        Name::Variable(variable) => bind(row, variable.as_str(), term),
        Name::Iri(iri) => matches!(term, Term::NamedNode(own) if own == iri).then_some(row),
    }
}

pub fn project<'q>(row: &Row<'q>, variables: &'q [Variable]) -> Row<'q> {
    variables
        .iter()
        .filter_map(|name| Some((name.as_str(), row.get(name.as_str())?.clone())))
        .collect()
}

/// SPARQL 1.1 Query, 18.2.1.
fn is_in_scope(pattern: &Pattern, name: &str) -> bool {
    match pattern {
        Pattern::Sequence(elements) => any_binds(elements, name),
        Pattern::Union(branches) => branches.iter().any(|branch| is_in_scope(branch, name)),
        Pattern::Graph(graph, inner) => graph.as_str() == name || is_in_scope(inner, name),
        Pattern::Project(inner, variables) | Pattern::Group(inner, variables, _) => {
            variables.iter().any(|variable| variable.as_str() == name) && is_in_scope(inner, name)
        }
        Pattern::Filter(inner, _)
        | Pattern::OrderBy(inner, _)
        | Pattern::Distinct(inner)
        | Pattern::Slice(inner, ..) => is_in_scope(inner, name),
        _ => {
            let mut is_named = false;
            pattern.variables(&mut |variable| is_named |= variable.as_str() == name);
            is_named
        }
    }
}

fn any_binds(elements: &[Element], name: &str) -> bool {
    elements.iter().any(|element| match element {
        Element::Join(pattern) | Element::Optional(pattern, _) | Element::Lateral(pattern) => {
            is_in_scope(pattern, name)
        }
        Element::Bind(variable, _) => variable.as_str() == name,
        Element::Minus(_) => false,
    })
}
