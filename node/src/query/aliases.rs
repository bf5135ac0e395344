//! Names of SELECT in later expressions of the same SELECT, where there are aggregates:
//! `SELECT (SUM(?v) AS ?t) (COUNT(?v) AS ?n) (?t / ?n AS ?avg)` (SPARQL 1.2, 11.4).
//!
//! The parser refuses them, because it looks for the variables in the groups only. But it doesn't look into COALESCE, and COALESCE of one
//! expression is the same as that expression. So each expression is put into one, and the variables are checked here.

use super::scan::{Token, tokens};
use oxrdf::Variable;
use spargebra::algebra::{Expression, GraphPattern};
use std::collections::BTreeSet;

/// The text with each expression of a SELECT inside of COALESCE.
pub fn wrapped(text: &str) -> String {
    let (mut made, mut copied) = (String::with_capacity(text.len() + 64), 0);
    // Whether the next brackets belong to a SELECT, and the depth in them.
    let (mut selects, mut depth) = (false, 0usize);
    let mut insert = |at: usize, inserted: &str| {
        made.push_str(&text[copied..at]);
        made.push_str(inserted);
        copied = at;
    };
    for (at, token) in tokens(text) {
        match token {
            Token::Sign(b'(') if selects => {
                depth += 1;
                if depth == 1 {
                    insert(at + 1, "COALESCE(");
                }
            }
            Token::Sign(b')') if selects => depth = depth.saturating_sub(1),
            Token::Sign(b'{') if depth == 0 => selects = false,
            token if depth == 1 && token.is("as") => insert(at, ")"),
            token if depth == 0 && (token.is("where") || token.is("from")) => selects = false,
            token if depth == 0 && token.is("select") => selects = true,
            _ => {}
        }
    }
    made.push_str(&text[copied..]);
    made
}

/// Takes the expressions out of COALESCE again. Returns a variable that an expression uses although it is neither grouped nor named
/// before.
pub fn unwrap(pattern: &mut GraphPattern) -> Option<Variable> {
    match pattern {
        GraphPattern::Extend { inner, variable: _, expression } => {
            let unknown = unwrap(inner);
            if let Expression::Coalesce(list) = expression
                && list.len() == 1
            {
                *expression = list.remove(0);
            }
            if unknown.is_some() || !is_grouped(inner) {
                return unknown;
            }
            let mut known = BTreeSet::new();
            inner.on_in_scope_variable(|v| {
                known.insert(v.as_str());
            });
            first_unknown(expression, &known)
        }
        GraphPattern::Bgp { .. } | GraphPattern::Path { .. } | GraphPattern::Values { .. } => None,
        GraphPattern::Join { left, right }
        | GraphPattern::LeftJoin { left, right, .. }
        | GraphPattern::Union { left, right }
        | GraphPattern::Minus { left, right } => unwrap(left).or_else(|| unwrap(right)),
        GraphPattern::Filter { inner, .. }
        | GraphPattern::Graph { inner, .. }
        | GraphPattern::OrderBy { inner, .. }
        | GraphPattern::Project { inner, .. }
        | GraphPattern::Distinct { inner }
        | GraphPattern::Reduced { inner }
        | GraphPattern::Slice { inner, .. }
        | GraphPattern::Group { inner, .. }
        | GraphPattern::Service { inner, .. } => unwrap(inner),
    }
}

/// Whether the expressions of a SELECT stand directly on groups, with HAVING and VALUES between them.
fn is_grouped(pattern: &GraphPattern) -> bool {
    match pattern {
        GraphPattern::Group { .. } => true,
        GraphPattern::Extend { inner, .. } | GraphPattern::Filter { inner, .. } => is_grouped(inner),
        GraphPattern::Join { left, right } => matches!(**right, GraphPattern::Values { .. }) && is_grouped(left),
        _ => false,
    }
}

/// As the parser, without looking into COALESCE, BOUND and EXISTS.
fn first_unknown(expression: &Expression, known: &BTreeSet<&str>) -> Option<Variable> {
    match expression {
        Expression::Variable(v) => (!known.contains(v.as_str())).then(|| v.clone()),
        Expression::Coalesce(_) => None,
        _ => super::expressions::tree::children(expression).into_iter().find_map(|e| first_unknown(e, known)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_of_select_are_wrapped() {
        assert_eq!(
            wrapped("SELECT ?g (SUM(?v) AS ?t) # (a AS b)\n(?t/2 as ?h) { BIND(1 AS ?x) { select (1 AS ?z) {} } }"),
            "SELECT ?g (COALESCE(SUM(?v) )AS ?t) # (a AS b)\n(COALESCE(?t/2 )as ?h) { BIND(1 AS ?x) { select (COALESCE(1 )AS ?z) {} } }"
        );
        let same = "PREFIX select: <x:(a AS b)> ASK { ?select select:as '(SELECT (1 AS ?x))' FILTER(?as = 1) }";
        assert_eq!(wrapped(same), same);
    }
}
