//! Which variables the rows of a pattern may bind, and which all of them bind.

use crate::QueryError;
use crate::limits::meter::Meter;
use beam_sparql::algebra::{Element, Name, Pattern};
use oxrdf::Variable;
use std::collections::HashSet;

/// The work of a pattern, or of adding a variable to a set.
const STEPS: usize = 50;

/// The variables that some row may bind (SPARQL 1.1 Query, 18.2.1), each once.
pub fn in_scope(pattern: &Pattern, meter: &Meter<'_>) -> Result<Vec<Variable>, QueryError> {
    let mut places = Vec::new();
    meter.spend(STEPS * add_in_scope(pattern, &mut places))?;
    let mut seen = HashSet::new();
    let mut variables = Vec::new();
    for variable in places {
        meter.spend(STEPS + variable.as_str().len())?;
        if seen.insert(variable) {
            meter.take(size_of::<Variable>() + variable.as_str().len())?;
            variables.push(variable.clone());
        }
    }
    Ok(variables)
}

/// Returns the number of patterns that it has visited.
fn add_in_scope<'p>(pattern: &'p Pattern, places: &mut Vec<&'p Variable>) -> usize {
    let mut below = 0;
    match pattern {
        Pattern::Triples(_) | Pattern::Path(_) | Pattern::Values(_) => {
            pattern.variables(&mut |v| places.push(v))
        }
        Pattern::Sequence(elements) => {
            for element in elements {
                match element {
                    Element::Join(inner)
                    | Element::Optional(inner, _)
                    | Element::Lateral(inner) => below += add_in_scope(inner, places),
                    Element::Bind(variable, _) => places.push(variable),
                    Element::Minus(_) => below += 1,
                }
            }
        }
        Pattern::Union(branches) => {
            below = branches.iter().map(|branch| add_in_scope(branch, places)).sum()
        }
        Pattern::Graph(name, inner) | Pattern::Service(name, inner, _) => {
            if let Name::Variable(variable) = name {
                places.push(variable);
            }
            below = add_in_scope(inner, places);
        }
        Pattern::Group(_, keys, aggregates) => {
            places.extend(keys.iter().chain(aggregates.iter().map(|(v, _)| v)))
        }
        Pattern::Project(_, variables) => places.extend(variables),
        Pattern::Filter(inner, _)
        | Pattern::OrderBy(inner, _)
        | Pattern::Distinct(inner)
        | Pattern::Reduced(inner)
        | Pattern::Slice(inner, ..) => below = add_in_scope(inner, places),
    }
    below + 1
}

/// The variables that every row binds.
pub fn certain<'p>(
    pattern: &'p Pattern,
    meter: &Meter<'_>,
) -> Result<HashSet<&'p Variable>, QueryError> {
    let mut variables = HashSet::new();
    match pattern {
        Pattern::Triples(_) | Pattern::Path(_) => {
            pattern.variables(&mut |variable| variables.extend([variable]))
        }
        Pattern::Values(values) => {
            meter.spend(values.cells.len())?;
            let is_full =
                |(position, _): &(usize, _)| values.column(*position).all(Option::is_some);
            variables.extend(
                values.variables.iter().enumerate().filter(is_full).map(|(_, variable)| variable),
            );
        }
        Pattern::Sequence(elements) => {
            for element in elements {
                if let Element::Join(inner) | Element::Lateral(inner) = element {
                    variables.extend(certain(inner, meter)?);
                }
            }
        }
        Pattern::Union(branches) => {
            for (position, branch) in branches.iter().enumerate() {
                let own = certain(branch, meter)?;
                variables = own
                    .into_iter()
                    .filter(|variable| position == 0 || variables.contains(variable))
                    .collect();
            }
        }
        Pattern::Project(inner, kept) | Pattern::Group(inner, kept, _) => {
            let below = certain(inner, meter)?;
            variables.extend(kept.iter().filter(|variable| below.contains(variable)));
        }
        Pattern::Graph(name, inner) => {
            variables = certain(inner, meter)?;
            if let Name::Variable(variable) = name {
                variables.insert(variable);
            }
        }
        Pattern::Filter(inner, _)
        | Pattern::OrderBy(inner, _)
        | Pattern::Distinct(inner)
        | Pattern::Reduced(inner)
        | Pattern::Slice(inner, ..) => variables = certain(inner, meter)?,
        Pattern::Service(..) => {}
    }
    meter.spend(STEPS * (1 + variables.len()))?;
    Ok(variables)
}
