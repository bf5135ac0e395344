//! GRAPH as the standard defines it (SPARQL 1.1 Query, 18.6): its pattern is evaluated in each named graph by itself, and only then is the
//! graph joined to the rows.
//!
//! The evaluator treats `GRAPH ?g` as one more variable of every triple pattern inside of it. That is faster, and has the same result
//! once the pattern is rewritten by [`scope`], except for the patterns of [`needs_each_graph`]. These are evaluated once for each graph.

use super::algebra::{binds, expression_names, expressions, expressions_mut, names, parts, parts_mut, rename};
use super::expressions::tree::{children_mut, exists};
use super::parse::{ground, may_be_empty};
use oxrdf::Variable;
use spargebra::algebra::{Expression, GraphPattern};
use spargebra::term::NamedNodePattern;
use std::collections::BTreeSet;

/// Rewrites a GRAPH pattern:
///
/// - `?g` is not bound inside of `GRAPH ?g { … }`. What the pattern calls `?g` becomes a variable of its own, which must equal the graph
///   in the end, unless that makes no difference.
/// - A sub-select reads the same graph as what surrounds it: it returns the graph, too, and groups by it.
/// - A pattern that has rows without reading a fact, like VALUES, has them in every graph that exists.
pub fn scope(pattern: &mut GraphPattern) {
    let GraphPattern::Graph { name, inner } = pattern else { return };
    let mut own = None;
    if let NamedNodePattern::Variable(graph) = name {
        if !may_be_bound_before(inner, graph) {
            let renamed = Variable::new_unchecked(format!("_:in-{}", graph.as_str()));
            rename(inner, graph, &renamed);
            own = Some((renamed, graph.clone()));
        }
        carry(inner, graph);
    }
    with_graph(inner);
    if let Some((own, graph)) = own
        && in_scope(inner).contains(own.as_str())
    {
        let is_unbound = Expression::Not(Box::new(Expression::Bound(own.clone())));
        let is_graph = Expression::SameTerm(Box::new(own.into()), Box::new(graph.into()));
        let expr = Expression::Or(Box::new(is_unbound), Box::new(is_graph));
        *pattern = GraphPattern::Filter { expr, inner: Box::new(std::mem::take(pattern)) };
    }
}

/// Whether a pattern inside of `GRAPH ?g` has the same result if `?g` is bound to the graph from the start.
fn may_be_bound_before(pattern: &GraphPattern, graph: &Variable) -> bool {
    if !names(pattern, graph) {
        return true;
    }
    let same = |p: &GraphPattern| may_be_bound_before(p, graph);
    let looks = |e: &Expression| expression_names(e, graph);
    match pattern {
        GraphPattern::Bgp { .. } | GraphPattern::Path { .. } | GraphPattern::Values { .. } => true,
        GraphPattern::Join { left, right } | GraphPattern::Union { left, right } => same(left) && same(right),
        GraphPattern::Distinct { inner } | GraphPattern::Reduced { inner } => same(inner),
        GraphPattern::Filter { expr, inner } => same(inner) && (binds(inner, graph) || !looks(expr)),
        GraphPattern::Extend { inner, variable, expression } => {
            variable != graph && same(inner) && (binds(inner, graph) || !looks(expression))
        }
        GraphPattern::LeftJoin { left, right, expression } => {
            let outside = names(right, graph) || expression.as_ref().is_some_and(looks);
            same(left) && same(right) && (binds(left, graph) || !outside)
        }
        GraphPattern::Project { inner, variables } => variables.contains(graph) && same(inner),
        _ => false,
    }
}

/// Makes every sub-select of a graph's pattern return the graph, and every GROUP BY group by it.
fn carry(pattern: &mut GraphPattern, graph: &Variable) {
    match pattern {
        // What is inside reads another graph.
        GraphPattern::Graph { .. } => return,
        GraphPattern::Project { variables, .. } if !variables.contains(graph) => variables.push(graph.clone()),
        GraphPattern::Group { variables, .. } if !variables.is_empty() && !variables.contains(graph) => {
            variables.push(graph.clone());
        }
        _ => {}
    }
    expressions_mut(pattern).into_iter().for_each(|e| carry_into(e, graph));
    parts_mut(pattern).into_iter().for_each(|part| carry(part, graph));
}

fn carry_into(expression: &mut Expression, graph: &Variable) {
    match expression {
        Expression::Exists(pattern) => carry(pattern, graph),
        _ => children_mut(expression).into_iter().for_each(|e| carry_into(e, graph)),
    }
}

/// Joins a pattern inside of GRAPH with the graphs, unless each of its rows comes from a fact of one.
fn with_graph(pattern: &mut GraphPattern) {
    match pattern {
        GraphPattern::Union { left, right } => {
            with_graph(left);
            with_graph(right);
        }
        GraphPattern::LeftJoin { left: inner, .. }
        | GraphPattern::Minus { left: inner, .. }
        | GraphPattern::Filter { inner, .. }
        | GraphPattern::Extend { inner, .. } => with_graph(inner),
        _ if reads_graph(pattern) => {}
        _ => {
            let right = Box::new(std::mem::take(pattern));
            *pattern = GraphPattern::Join { left: Box::default(), right };
        }
    }
}

/// Whether every row of a pattern comes from a fact of the graph, or from the list of graphs.
fn reads_graph(pattern: &GraphPattern) -> bool {
    match pattern {
        GraphPattern::Bgp { .. } | GraphPattern::Service { .. } => true,
        // A path of length zero connects a given term with itself in every graph.
        GraphPattern::Path { subject, path, object } => {
            !may_be_empty(path) || ground(subject).is_none() && ground(object).is_none()
        }
        GraphPattern::Values { .. } | GraphPattern::Graph { .. } => false,
        GraphPattern::Join { left, right } => reads_graph(left) || reads_graph(right),
        GraphPattern::Union { left, right } => reads_graph(left) && reads_graph(right),
        GraphPattern::Group { inner, variables, .. } => !variables.is_empty() && reads_graph(inner),
        GraphPattern::LeftJoin { left: inner, .. }
        | GraphPattern::Minus { left: inner, .. }
        | GraphPattern::Filter { inner, .. }
        | GraphPattern::Extend { inner, .. }
        | GraphPattern::OrderBy { inner, .. }
        | GraphPattern::Project { inner, .. }
        | GraphPattern::Distinct { inner }
        | GraphPattern::Reduced { inner }
        | GraphPattern::Slice { inner, .. } => reads_graph(inner),
    }
}

/// Whether a pattern inside of `GRAPH ?g` must be evaluated for each graph by itself: LIMIT and OFFSET count the rows of one graph,
/// aggregates without GROUP BY have a row for a graph without solutions, and MINUS must not take the graph for a shared variable.
pub fn needs_each_graph(pattern: &GraphPattern) -> bool {
    let here = match pattern {
        GraphPattern::Graph { .. } => return false,
        GraphPattern::Slice { .. } => true,
        GraphPattern::Group { variables, .. } => variables.is_empty(),
        GraphPattern::Minus { left, right } => {
            let both = |v: &String| {
                let variable = Variable::new_unchecked(v);
                binds(left, &variable) && binds(right, &variable)
            };
            !in_scope(left).intersection(&in_scope(right)).any(both)
        }
        _ => false,
    };
    here || parts(pattern).into_iter().any(needs_each_graph)
        || expressions(pattern).into_iter().flat_map(exists).any(needs_each_graph)
}

fn in_scope(pattern: &GraphPattern) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    pattern.on_in_scope_variable(|v| {
        found.insert(v.as_str().to_owned());
    });
    found
}
