//! GRAPH as the standard defines it (SPARQL 1.1 Query, 18.6): its pattern is evaluated in each
//! named graph by itself, and only then is the graph joined to the rows.
//!
//! The engine treats `GRAPH ?g` as one more variable of every triple pattern inside of it. That is
//! faster, and has the same result once the pattern is rewritten by [`scope`], except for the
//! patterns of [`needs_each_graph`]. These are evaluated once for each graph.

use super::variables::{certain, in_scope};
use crate::QueryError;
use crate::limits::meter::Meter;
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Name, Pattern};
use oxrdf::Variable;
use std::collections::HashSet;

type Result<T> = std::result::Result<T, QueryError>;

/// The work of all walks of [`scope`] for one pattern, operand or variable.
const NODE_STEPS: usize = 40;

/// What the name of a variable inside of its GRAPH begins with.
const INSIDE: &str = "_:in-";

/// Rewrites a `GRAPH ?g` pattern:
///
/// - `?g` is not bound inside of it. What the pattern calls `?g` becomes a variable of its own,
///   which must equal the graph in the end, unless that makes no difference.
/// - A sub-select reads the same graph as what surrounds it: it returns the graph, too, and groups
///   by it.
pub fn scope(pattern: &mut Pattern, meter: &Meter<'_>) -> Result<()> {
    let Pattern::Graph(Name::Variable(graph), inner) = pattern else { return Ok(()) };
    meter.spend(NODE_STEPS * size(Child::Pattern(inner)))?;
    let mut own = None;
    if usage(inner, graph).is_none() {
        // A nested GRAPH with the same variable has an inner name already, which must stay another
        // one.
        inner.variables_mut(&mut |variable| {
            if variable.as_str().trim_start_matches(INSIDE) == graph.as_str() {
                *variable = name_inside_graph(variable);
            }
        });
        own = Some(name_inside_graph(graph));
    }
    carry(Child::Pattern(inner), graph, meter)?;
    if let Some(own) = own
        && in_scope(inner, meter)?.contains(&own)
    {
        let [own, graph] = [own, graph.clone()].map(Expression::Variable);
        let is_unbound = Expression::call("BOUND", vec![own.clone()]).negated();
        let is_graph = Expression::call("sameTerm", vec![own, graph]);
        *pattern =
            std::mem::take(pattern).filtered(vec![Expression::Or(vec![is_unbound, is_graph])]);
    }
    Ok(())
}

/// The name that [`scope`] may give to the variable of a GRAPH inside of its pattern.
pub fn name_inside_graph(graph: &Variable) -> Variable {
    Variable::new_unchecked(format!("{INSIDE}{}", graph.as_str()))
}

/// The number of patterns, operands and variables.
fn size(node: Child<&Pattern, &Expression, &Variable>) -> usize {
    let mut total = 1;
    match node {
        Child::Pattern(Pattern::Triples(triples)) => total += 3 * triples.len(),
        Child::Pattern(Pattern::Values(values)) => total += values.variables.len() + values.rows,
        Child::Pattern(pattern) => pattern.children(&mut |child| total += size(child)),
        Child::Expression(expression) => expression.children(&mut |child| total += size(child)),
        Child::Variable(_) => {}
    }
    total
}

/// What a pattern does with the variable of its graph.
#[derive(Clone, Copy, Default)]
struct Usage {
    /// The pattern mentions the variable.
    is_named: bool,
    /// Every row of the pattern binds the variable.
    is_bound: bool,
}

/// Returns what a pattern does with the variable of its graph. Returns none if the pattern may have
/// another result when the variable is bound to the graph from the start.
fn usage(pattern: &Pattern, graph: &Variable) -> Option<Usage> {
    match pattern {
        Pattern::Triples(_) | Pattern::Path(_) => {
            let is_named = names(pattern, graph);
            Some(Usage { is_named, is_bound: is_named })
        }
        Pattern::Values(values) => {
            let column = values.variables.iter().position(|variable| variable == graph);
            let is_bound =
                column.is_some_and(|position| values.column(position).all(Option::is_some));
            Some(Usage { is_named: column.is_some(), is_bound })
        }
        Pattern::Sequence(elements) => {
            elements.iter().try_fold(Usage::default(), |before, element| match element {
                Element::Join(inner) => {
                    let own = usage(inner, graph)?;
                    Some(Usage {
                        is_named: before.is_named || own.is_named,
                        is_bound: before.is_bound || own.is_bound,
                    })
                }
                Element::Optional(inner, conditions) => {
                    let is_named = usage(inner, graph)?.is_named;
                    looked_at(
                        before,
                        is_named || conditions.iter().any(|condition| reads(condition, graph)),
                    )
                }
                Element::Lateral(inner) => looked_at(before, usage(inner, graph)?.is_named),
                Element::Minus(inner) => {
                    (!before.is_named && !names(inner, graph)).then_some(before)
                }
                Element::Bind(variable, _) if variable == graph => None,
                Element::Bind(_, expression) => looked_at(before, reads(expression, graph)),
            })
        }
        Pattern::Union(branches) => {
            branches.iter().try_fold(Usage { is_named: false, is_bound: true }, |all, branch| {
                let own = usage(branch, graph)?;
                Some(Usage {
                    is_named: all.is_named || own.is_named,
                    is_bound: all.is_bound && own.is_bound,
                })
            })
        }
        Pattern::Filter(inner, conditions) => looked_at(
            usage(inner, graph)?,
            conditions.iter().any(|condition| reads(condition, graph)),
        ),
        Pattern::Distinct(inner) | Pattern::Reduced(inner) => usage(inner, graph),
        Pattern::Project(inner, variables) if variables.contains(graph) => {
            Some(Usage { is_named: true, ..usage(inner, graph)? })
        }
        _ => (!names(pattern, graph)).then_some(Usage::default()),
    }
}

/// FILTER, BIND and OPTIONAL notice an early binding of a variable that they read, unless the rows
/// before them bind it anyway.
fn looked_at(before: Usage, is_looked_at: bool) -> Option<Usage> {
    (before.is_bound || !is_looked_at).then_some(before)
}

fn names(pattern: &Pattern, variable: &Variable) -> bool {
    let mut is_found = false;
    pattern.variables(&mut |own| is_found |= own == variable);
    is_found
}

fn reads(expression: &Expression, variable: &Variable) -> bool {
    let mut is_found = false;
    expression.variables(&mut |own| is_found |= own == variable);
    is_found
}

/// Makes every sub-select of a graph's pattern return the graph, and every GROUP BY group by it.
fn carry(
    node: Child<&mut Pattern, &mut Expression, &mut Variable>,
    graph: &Variable,
    meter: &Meter<'_>,
) -> Result<()> {
    let mut outcome = Ok(());
    let mut visit = |child| {
        if outcome.is_ok() {
            outcome = carry(child, graph, meter);
        }
    };
    match node {
        // A nested GRAPH reads another graph.
        Child::Pattern(Pattern::Graph(..)) | Child::Variable(_) => {}
        Child::Pattern(pattern) => {
            let is_one_group = matches!(pattern, Pattern::Group(_, keys, _) if keys.is_empty());
            if let Pattern::Project(_, variables) | Pattern::Group(_, variables, _) = pattern
                && !is_one_group
                && !variables.contains(graph)
            {
                meter.take(size_of::<Variable>() + graph.as_str().len())?;
                variables.push(graph.clone());
            }
            pattern.children_mut(&mut visit);
        }
        Child::Expression(expression) => expression.children_mut(&mut visit),
    }
    outcome
}

/// Whether a pattern inside of `GRAPH ?g` must be evaluated for each graph by itself: LIMIT and
/// OFFSET count the rows of one graph, aggregates without GROUP BY have a row for a graph without
/// solutions, and MINUS must not take the graph for a shared variable.
pub fn needs_each_graph(
    node: Child<&Pattern, &Expression, &Variable>,
    meter: &Meter<'_>,
) -> Result<bool> {
    meter.spend(NODE_STEPS)?;
    let mut outcome = Ok(false);
    let mut visit = |child| {
        if outcome == Ok(false) {
            outcome = needs_each_graph(child, meter);
        }
    };
    match node {
        Child::Pattern(Pattern::Graph(..)) | Child::Variable(_) => {}
        Child::Pattern(Pattern::Slice(..)) => return Ok(true),
        Child::Pattern(Pattern::Group(_, keys, _)) if keys.is_empty() => return Ok(true),
        Child::Pattern(Pattern::Sequence(elements)) if has_unrelated_minus(elements, meter)? => {
            return Ok(true);
        }
        Child::Pattern(pattern) => pattern.children(&mut visit),
        Child::Expression(expression) => expression.children(&mut visit),
    }
    outcome
}

/// Whether a MINUS may share no variable with the rows before it.
fn has_unrelated_minus(elements: &[Element], meter: &Meter<'_>) -> Result<bool> {
    let last = elements.iter().rposition(|element| matches!(element, Element::Minus(_)));
    let mut bound = HashSet::new();
    for element in &elements[..last.map_or(0, |last| last + 1)] {
        match element {
            Element::Join(inner) => bound.extend(certain(inner, meter)?),
            Element::Minus(inner) if certain(inner, meter)?.is_disjoint(&bound) => return Ok(true),
            _ => {}
        }
    }
    Ok(false)
}
