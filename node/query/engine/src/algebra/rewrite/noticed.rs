//! Finds the variables for which a constant means more than a join.
//!
//! In `?s :age ?a FILTER(?a > ?limit)`, writing `:ann` for `?s` only selects among the rows. But no
//! join afterwards can give `?limit` a value. The pattern *notices* that variable. So inside of
//! EXISTS, a SERVICE must have the outer row's term for it in its text.

use super::variables::{certain, in_scope};
use crate::Result;
use crate::limits::meter::Meter;
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Pattern};
use oxrdf::Variable;
use std::collections::{BTreeSet, HashSet};

/// The work of adding a variable to a set.
const STEPS: usize = 50;

/// The variables that a pattern reads where it may not have bound them, or that it returns from
/// below a LIMIT.
pub fn noticed(pattern: &Pattern, meter: &Meter<'_>) -> Result<BTreeSet<Variable>> {
    let mut found = BTreeSet::new();
    match pattern {
        Pattern::Triples(_) | Pattern::Values(_) => {}
        Pattern::Path(way) => {
            if way.path.may_be_empty()
                && way.subject.ground().is_none()
                && way.object.ground().is_none()
            {
                found.extend(in_scope(pattern, meter)?);
            }
        }
        Pattern::Sequence(elements) => {
            let mut bound = HashSet::new();
            for element in elements {
                element.children(&mut |child| {
                    if !matches!(element, Element::Join(_)) && !matches!(child, Child::Variable(_))
                    {
                        add_variables(child, &bound, &mut found);
                    }
                });
                if let Element::Join(inner)
                | Element::Optional(inner, _)
                | Element::Lateral(inner)
                | Element::Minus(inner) = element
                {
                    found.extend(noticed(inner, meter)?);
                }
                if let Element::Join(inner) = element {
                    bound.extend(certain(inner, meter)?);
                }
            }
        }
        Pattern::Union(branches) => {
            for branch in branches {
                found.extend(noticed(branch, meter)?);
            }
        }
        Pattern::Filter(inner, conditions) => {
            found = noticed(inner, meter)?;
            let bound = certain(inner, meter)?;
            conditions.iter().for_each(|condition| {
                add_variables(Child::Expression(condition), &bound, &mut found)
            });
        }
        Pattern::Project(inner, kept) | Pattern::Group(inner, kept, _) => {
            let below = noticed(inner, meter)?;
            found.extend(kept.iter().filter(|variable| below.contains(*variable)).cloned());
        }
        Pattern::Slice(..) => found.extend(in_scope(pattern, meter)?),
        Pattern::Graph(_, inner)
        | Pattern::Service(_, inner, _)
        | Pattern::OrderBy(inner, _)
        | Pattern::Distinct(inner)
        | Pattern::Reduced(inner) => found = noticed(inner, meter)?,
    }
    meter.spend(STEPS * (1 + found.len()))?;
    Ok(found)
}

/// Adds the variables in whose place a term would be no SPARQL, or would mean something else: those
/// of VALUES, of a sub-select, of MINUS and after AS.
pub fn add_irreplaceable(
    node: Child<&Pattern, &Expression, &Variable>,
    found: &mut BTreeSet<Variable>,
) {
    match node {
        Child::Pattern(Pattern::Values(_) | Pattern::Project(..)) => {
            add_variables(node, &HashSet::new(), found)
        }
        Child::Pattern(Pattern::Sequence(elements)) => {
            for element in elements {
                element.children(&mut |child| match (element, &child) {
                    (Element::Minus(_), _) | (_, Child::Variable(_)) => {
                        add_variables(child, &HashSet::new(), found)
                    }
                    _ => add_irreplaceable(child, found),
                });
            }
        }
        Child::Pattern(pattern) => pattern.children(&mut |child| add_irreplaceable(child, found)),
        Child::Expression(expression) => {
            expression.children(&mut |child| add_irreplaceable(child, found))
        }
        Child::Variable(_) => {}
    }
}

fn add_variables(
    node: Child<&Pattern, &Expression, &Variable>,
    except: &HashSet<&Variable>,
    found: &mut BTreeSet<Variable>,
) {
    match node {
        Child::Pattern(pattern) => {
            pattern.children(&mut |child| add_variables(child, except, found))
        }
        Child::Expression(expression) => {
            expression.children(&mut |child| add_variables(child, except, found))
        }
        Child::Variable(variable) if except.contains(variable) => {}
        Child::Variable(variable) => found.extend([variable.clone()]),
    }
}
