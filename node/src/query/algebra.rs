//! What the patterns of a query consist of: the terms, variables and smaller patterns that spargebra's algebra nests.

use super::expressions::tree::{children, children_mut, of_aggregate, of_order};
use oxrdf::Variable;
use spargebra::algebra::{AggregateExpression, Expression, GraphPattern, OrderExpression};
use spargebra::term::{NamedNodePattern, TermPattern, TriplePattern};

/// The patterns that a pattern is made of; not those of EXISTS.
pub fn parts(pattern: &GraphPattern) -> Vec<&GraphPattern> {
    match pattern {
        GraphPattern::Bgp { .. } | GraphPattern::Path { .. } | GraphPattern::Values { .. } => vec![],
        GraphPattern::Join { left, right }
        | GraphPattern::LeftJoin { left, right, .. }
        | GraphPattern::Union { left, right }
        | GraphPattern::Minus { left, right } => vec![left, right],
        GraphPattern::Filter { inner, .. }
        | GraphPattern::Graph { inner, .. }
        | GraphPattern::Extend { inner, .. }
        | GraphPattern::OrderBy { inner, .. }
        | GraphPattern::Project { inner, .. }
        | GraphPattern::Distinct { inner }
        | GraphPattern::Reduced { inner }
        | GraphPattern::Slice { inner, .. }
        | GraphPattern::Group { inner, .. }
        | GraphPattern::Service { inner, .. } => vec![inner],
    }
}

/// As [`parts`], to change them.
pub fn parts_mut(pattern: &mut GraphPattern) -> Vec<&mut GraphPattern> {
    match pattern {
        GraphPattern::Bgp { .. } | GraphPattern::Path { .. } | GraphPattern::Values { .. } => vec![],
        GraphPattern::Join { left, right }
        | GraphPattern::LeftJoin { left, right, .. }
        | GraphPattern::Union { left, right }
        | GraphPattern::Minus { left, right } => vec![left, right],
        GraphPattern::Filter { inner, .. }
        | GraphPattern::Graph { inner, .. }
        | GraphPattern::Extend { inner, .. }
        | GraphPattern::OrderBy { inner, .. }
        | GraphPattern::Project { inner, .. }
        | GraphPattern::Distinct { inner }
        | GraphPattern::Reduced { inner }
        | GraphPattern::Slice { inner, .. }
        | GraphPattern::Group { inner, .. }
        | GraphPattern::Service { inner, .. } => vec![inner],
    }
}

/// The expressions of a pattern, without those of its parts.
pub fn expressions(pattern: &GraphPattern) -> Vec<&Expression> {
    match pattern {
        GraphPattern::Filter { expr: expression, .. } | GraphPattern::Extend { expression, .. } => vec![expression],
        GraphPattern::LeftJoin { expression, .. } => expression.iter().collect(),
        GraphPattern::OrderBy { expression, .. } => expression.iter().map(of_order).collect(),
        GraphPattern::Group { aggregates, .. } => aggregates.iter().filter_map(|(_, a)| of_aggregate(a)).collect(),
        _ => vec![],
    }
}

/// As [`expressions`], to change them.
pub fn expressions_mut(pattern: &mut GraphPattern) -> Vec<&mut Expression> {
    match pattern {
        GraphPattern::Filter { expr: expression, .. } | GraphPattern::Extend { expression, .. } => vec![expression],
        GraphPattern::LeftJoin { expression, .. } => expression.iter_mut().collect(),
        GraphPattern::OrderBy { expression, .. } => {
            expression.iter_mut().map(|(OrderExpression::Asc(e) | OrderExpression::Desc(e))| e).collect()
        }
        GraphPattern::Group { aggregates, .. } => aggregates
            .iter_mut()
            .filter_map(|(_, aggregate)| match aggregate {
                AggregateExpression::CountSolutions { .. } => None,
                AggregateExpression::FunctionCall { expr, .. } => Some(expr),
            })
            .collect(),
        _ => vec![],
    }
}

/// Whether a pattern names a variable anywhere, even where it is another variable of the same name.
pub fn names(pattern: &GraphPattern, variable: &Variable) -> bool {
    let is_it = |v: &Variable| v == variable;
    let in_graph = |name: &NamedNodePattern| matches!(name, NamedNodePattern::Variable(v) if is_it(v));
    let here = match pattern {
        GraphPattern::Bgp { patterns } => patterns.iter().any(|triple| triple_names(triple, variable)),
        GraphPattern::Path { subject, object, .. } => term_names(subject, variable) || term_names(object, variable),
        GraphPattern::Extend { variable, .. } => is_it(variable),
        GraphPattern::Values { variables, .. } | GraphPattern::Project { variables, .. } => variables.iter().any(is_it),
        GraphPattern::Group { variables, aggregates, .. } => {
            variables.iter().chain(aggregates.iter().map(|(v, _)| v)).any(is_it)
        }
        GraphPattern::Graph { name, .. } | GraphPattern::Service { name, .. } => in_graph(name),
        _ => false,
    };
    here || parts(pattern).into_iter().any(|part| names(part, variable))
        || expressions(pattern).into_iter().any(|e| expression_names(e, variable))
}

/// Whether an expression names a variable.
pub fn expression_names(expression: &Expression, variable: &Variable) -> bool {
    match expression {
        Expression::Variable(v) | Expression::Bound(v) => v == variable,
        Expression::Exists(pattern) => names(pattern, variable),
        _ => children(expression).into_iter().any(|e| expression_names(e, variable)),
    }
}

fn triple_names(triple: &TriplePattern, variable: &Variable) -> bool {
    matches!(&triple.predicate, NamedNodePattern::Variable(v) if v == variable)
        || term_names(&triple.subject, variable)
        || term_names(&triple.object, variable)
}

fn term_names(term: &TermPattern, variable: &Variable) -> bool {
    match term {
        TermPattern::Variable(v) => v == variable,
        TermPattern::Triple(triple) => triple_names(triple, variable),
        _ => false,
    }
}

/// Gives a variable another name wherever the pattern names it.
pub fn rename(pattern: &mut GraphPattern, from: &Variable, to: &Variable) {
    let change = |v: &mut Variable| {
        if v == from {
            *v = to.clone();
        }
    };
    match pattern {
        GraphPattern::Bgp { patterns } => patterns.iter_mut().for_each(|triple| rename_triple(triple, from, to)),
        GraphPattern::Path { subject, object, .. } => {
            rename_term(subject, from, to);
            rename_term(object, from, to);
        }
        GraphPattern::Extend { variable, .. } => change(variable),
        GraphPattern::Values { variables, .. } | GraphPattern::Project { variables, .. } => {
            variables.iter_mut().for_each(change);
        }
        GraphPattern::Group { variables, aggregates, .. } => {
            variables.iter_mut().chain(aggregates.iter_mut().map(|(v, _)| v)).for_each(change);
        }
        GraphPattern::Graph { name: NamedNodePattern::Variable(v), .. }
        | GraphPattern::Service { name: NamedNodePattern::Variable(v), .. } => change(v),
        _ => {}
    }
    expressions_mut(pattern).into_iter().for_each(|e| rename_expression(e, from, to));
    parts_mut(pattern).into_iter().for_each(|part| rename(part, from, to));
}

/// As [`rename`].
pub fn rename_expression(expression: &mut Expression, from: &Variable, to: &Variable) {
    match expression {
        Expression::Variable(v) | Expression::Bound(v) if v == from => *v = to.clone(),
        Expression::Exists(pattern) => rename(pattern, from, to),
        _ => children_mut(expression).into_iter().for_each(|e| rename_expression(e, from, to)),
    }
}

fn rename_triple(triple: &mut TriplePattern, from: &Variable, to: &Variable) {
    rename_term(&mut triple.subject, from, to);
    rename_term(&mut triple.object, from, to);
    if let NamedNodePattern::Variable(v) = &mut triple.predicate
        && v == from
    {
        *v = to.clone();
    }
}

fn rename_term(term: &mut TermPattern, from: &Variable, to: &Variable) {
    match term {
        TermPattern::Variable(v) if v == from => *v = to.clone(),
        TermPattern::Triple(triple) => rename_triple(triple, from, to),
        _ => {}
    }
}

/// Whether every row of a pattern binds a variable.
pub fn binds(pattern: &GraphPattern, variable: &Variable) -> bool {
    match pattern {
        GraphPattern::Bgp { patterns } => patterns.iter().any(|triple| triple_names(triple, variable)),
        GraphPattern::Path { subject, object, .. } => term_names(subject, variable) || term_names(object, variable),
        GraphPattern::Values { variables, bindings } => {
            let column = variables.iter().position(|v| v == variable);
            column.is_some_and(|i| bindings.iter().all(|row| row[i].is_some()))
        }
        GraphPattern::Join { left, right } => binds(left, variable) || binds(right, variable),
        GraphPattern::Union { left, right } => binds(left, variable) && binds(right, variable),
        GraphPattern::LeftJoin { left: inner, .. }
        | GraphPattern::Minus { left: inner, .. }
        | GraphPattern::Filter { inner, .. }
        | GraphPattern::Extend { inner, .. }
        | GraphPattern::OrderBy { inner, .. }
        | GraphPattern::Distinct { inner }
        | GraphPattern::Reduced { inner }
        | GraphPattern::Slice { inner, .. } => binds(inner, variable),
        GraphPattern::Project { inner, variables } | GraphPattern::Group { inner, variables, .. } => {
            variables.contains(variable) && binds(inner, variable)
        }
        GraphPattern::Graph { name, inner } => {
            matches!(name, NamedNodePattern::Variable(v) if v == variable) || binds(inner, variable)
        }
        GraphPattern::Service { .. } => false,
    }
}
