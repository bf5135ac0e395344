//! Other wordings of a query with the same result: patterns, unions and OPTIONALs in another order,
//! constants as VALUES, paths from their other end, and some of it in sub-selects.

use anyhow::Result;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use spargebra::algebra::{GraphPattern as P, PropertyPathExpression};
use spargebra::term::{GroundTerm, TermPattern, TriplePattern, Variable};
use spargebra::{Query, SparqlParser};
use std::collections::BTreeSet;
use std::mem::{swap, take};

pub fn variant(text: &str, seed: u64) -> Result<String> {
    let mut query = SparqlParser::new().parse_query(text)?;
    let (Query::Select { pattern, .. }
    | Query::Construct { pattern, .. }
    | Query::Describe { pattern, .. }
    | Query::Ask { pattern, .. }) = &mut query;
    vary(pattern, &mut StdRng::seed_from_u64(seed));
    Ok(query.to_string())
}

fn vary(pattern: &mut P, chance: &mut StdRng) {
    match pattern {
        P::Bgp { .. } | P::Path { .. } | P::Join { .. } => {
            let mut parts = Vec::new();
            split(take(pattern), &mut parts, chance);
            parts.shuffle(chance);
            let join = |left, right| {
                let joined = P::Join { left: Box::new(left), right: Box::new(right) };
                if chance.random_bool(0.2) { sub_select(joined) } else { joined }
            };
            *pattern = parts.into_iter().reduce(join).unwrap_or_default();
        }
        P::Union { left, right } => {
            if chance.random() {
                swap(left, right);
            }
            [left, right].into_iter().for_each(|part| vary(part, chance));
        }
        P::LeftJoin { left, right, expression } => {
            if let P::LeftJoin { left: base, right: earlier, expression: None } = &mut **left
                && expression.is_none()
                && matches!(**base, P::Bgp { .. })
                && (&variables(earlier) & &variables(right)).is_subset(&variables(base))
                && chance.random()
            {
                swap(earlier, right);
            }
            [left, right].into_iter().for_each(|part| vary(part, chance));
        }
        P::Minus { left, right } => [left, right].into_iter().for_each(|part| vary(part, chance)),
        P::Filter { inner, .. }
        | P::Graph { inner, .. }
        | P::Extend { inner, .. }
        | P::OrderBy { inner, .. }
        | P::Project { inner, .. }
        | P::Distinct { inner }
        | P::Reduced { inner }
        | P::Slice { inner, .. }
        | P::Group { inner, .. } => vary(inner, chance),
        P::Values { bindings, .. } => bindings.shuffle(chance),
        P::Service { .. } => {}
    }
}

/// Takes a join apart.
fn split(pattern: P, parts: &mut Vec<P>, chance: &mut StdRng) {
    match pattern {
        P::Join { left, right } => {
            [left, right].into_iter().for_each(|part| split(*part, parts, chance))
        }
        P::Bgp { patterns } => {
            for TriplePattern { subject, predicate, mut object } in patterns {
                if let Some(constant) = constant(&object).filter(|_| chance.random_bool(0.3)) {
                    let variable =
                        Variable::new_unchecked(format!("value{}", chance.random::<u32>()));
                    object = variable.clone().into();
                    parts.push(P::Values {
                        variables: vec![variable],
                        bindings: vec![vec![Some(constant)]],
                    });
                }
                let triple =
                    TriplePattern { subject: named(subject), predicate, object: named(object) };
                parts.push(P::Bgp { patterns: vec![triple] });
            }
        }
        P::Path { mut subject, mut path, mut object } => {
            if chance.random() {
                swap(&mut subject, &mut object);
                path = PropertyPathExpression::Reverse(Box::new(path));
            }
            parts.push(P::Path { subject: named(subject), path, object: named(object) });
        }
        mut other => {
            vary(&mut other, chance);
            // Its filters and OPTIONALs must not reach the parts before it.
            parts.push(sub_select(other));
        }
    }
}

fn constant(term: &TermPattern) -> Option<GroundTerm> {
    match term {
        TermPattern::NamedNode(iri) => Some(iri.clone().into()),
        TermPattern::Literal(literal) => Some(literal.clone().into()),
        _ => None,
    }
}

/// A blank node may not be used in two groups.
fn named(term: TermPattern) -> TermPattern {
    match term {
        TermPattern::BlankNode(node) => {
            Variable::new_unchecked(format!("blank{}", node.as_str())).into()
        }
        other => other,
    }
}

fn sub_select(pattern: P) -> P {
    P::Project { variables: variables(&pattern).into_iter().collect(), inner: Box::new(pattern) }
}

fn variables(pattern: &P) -> BTreeSet<Variable> {
    let mut variables = BTreeSet::new();
    pattern.on_in_scope_variable(|variable| variables.extend([variable.clone()]));
    variables
}
