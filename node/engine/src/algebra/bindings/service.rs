//! Bound variables in the group of a SERVICE, which the endpoint gets as text.
//!
//! A term is written into that text wherever SPARQL allows a term in all places of its variable.
//! Otherwise it is sent as a binding, like the terms of preceding patterns. If that would give the
//! group another meaning, the request is refused.

use super::Bound;
use super::substitute::{Row, Substitution};
use crate::algebra::rewrite::{in_scope, noticed};
use crate::{QueryError, Result};
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Name, Pattern, Service, TermPattern};
use oxrdf::{NamedNode, Term, Variable};
use std::collections::{BTreeMap, BTreeSet};

/// The work of noting one place of a variable, in nanoseconds.
const PLACE_STEPS: usize = 100;

/// The places that bound variables have in a group.
#[derive(Default)]
struct Places<'p> {
    /// How often each variable occurs.
    counts: BTreeMap<&'p Variable, usize>,
    /// The variables that are somewhere a predicate, a graph or an endpoint.
    names: BTreeSet<&'p Variable>,
    /// The variables in whose place a term would be no SPARQL, or would end what both sides of a
    /// MINUS share.
    fixed: BTreeSet<&'p Variable>,
    /// The variables that a sub-select has, and does not return.
    hidden: BTreeSet<&'p Variable>,
}

impl Substitution<'_> {
    /// Adds the terms that are sent as bindings to `row`.
    pub(super) fn service(
        &self,
        group: &mut Pattern,
        clause: &mut Service,
        row: &mut Row,
    ) -> Result<()> {
        let places = self.places(Child::Pattern(group))?;
        if places.counts.is_empty() {
            return Ok(());
        }
        let returned = in_scope(group, self.meter)?;
        let noticed = noticed(group, self.meter)?;

        let mut written = Vec::new();
        for (variable, count) in &places.counts {
            let (variable, bound) =
                self.bound.get_key_value(*variable).expect("only bound variables have places");
            let term = remote_term(bound.term.clone());
            let is_misplaced = places.names.contains(variable) && !term.is_named_node();
            if !is_misplaced && !places.fixed.contains(variable) {
                self.pay_for_copies(bound, count + 1)?;
                written.push((variable, term));
            } else if returned.contains(variable)
                && !noticed.contains(variable)
                && !places.hidden.contains(variable)
            {
                row.push(variable.clone(), self.copy(bound)?);
            } else {
                return Err(QueryError::Unsupported(format!(
                    "{:.200} cannot be bound inside of this SERVICE, because SPARQL allows no \
                     such term where the clause has the variable: remove it from SELECT, GROUP \
                     BY, ORDER BY, VALUES and AS there, or write the term into the text",
                    variable.to_string()
                )));
            }
        }
        self.meter.spend(clause.group.len() * (1 + written.len() / PLACE_STEPS))?;
        *clause = clause.with_terms(&written);

        // Only the variables of the group matter here, so any IRI will do for the terms.
        let any = NamedNode::new_unchecked("urn:beam:bound");
        let stand_in =
            || Bound { term: any.clone().into(), constant: Some(TermPattern::Iri(any.clone())) };
        let stand_ins = written.iter().map(|(variable, _)| ((*variable).clone(), stand_in()));
        Substitution::of(stand_ins.collect(), self.meter).pattern(group)
    }

    fn places<'p>(
        &self,
        node: Child<&'p Pattern, &'p Expression, &'p Variable>,
    ) -> Result<Places<'p>> {
        let mut places = Places::default();
        let mut children = Vec::new();
        match node {
            Child::Variable(variable) if self.bound.contains_key(variable) => {
                places.counts.insert(variable, 1);
            }
            Child::Variable(_) => {}
            Child::Expression(expression) => expression.children(&mut |child| children.push(child)),
            Child::Pattern(Pattern::Sequence(elements)) => {
                return self.places_in_sequence(elements);
            }
            Child::Pattern(pattern) => pattern.children(&mut |child| children.push(child)),
        }
        self.meter.spend(PLACE_STEPS * children.len())?;
        for child in children {
            places.add(self.places(child)?);
        }
        if let Child::Pattern(pattern) = node {
            places.note(pattern);
        }
        Ok(places)
    }

    fn places_in_sequence<'p>(&self, elements: &'p [Element]) -> Result<Places<'p>> {
        let mut places = Places::default();
        for element in elements {
            let mut children = Vec::new();
            element.children(&mut |child| children.push(child));
            for child in children {
                let own = self.places(child)?;
                if let Element::Minus(_) = element {
                    places.fixed.extend(
                        own.counts.keys().filter(|variable| places.counts.contains_key(*variable)),
                    );
                }
                places.add(own);
            }
            if let Element::Bind(variable, _) = element {
                places.fixed.insert(variable);
            }
        }
        Ok(places)
    }
}

impl<'p> Places<'p> {
    fn add(&mut self, mut other: Places<'p>) {
        other
            .counts
            .into_iter()
            .for_each(|(variable, count)| *self.counts.entry(variable).or_default() += count);
        other.names.retain(|variable| self.counts.contains_key(variable));
        other.fixed.retain(|variable| self.counts.contains_key(variable));
        self.names.extend(other.names);
        self.fixed.extend(other.fixed);
        self.hidden.extend(other.hidden);
    }

    /// Notes the places that a pattern has itself. Those below it have been added.
    fn note(&mut self, pattern: &'p Pattern) {
        let variable_of = |name: &'p Name| {
            if let Name::Variable(variable) = name { Some(variable) } else { None }
        };
        match pattern {
            Pattern::Triples(triples) => {
                self.names.extend(triples.iter().filter_map(|own| variable_of(&own.predicate)))
            }
            Pattern::Graph(name, _) | Pattern::Service(name, ..) => {
                self.names.extend(variable_of(name))
            }
            Pattern::Values(values) => self.fixed.extend(&values.variables),
            Pattern::Group(_, keys, _) => self.fixed.extend(keys),
            Pattern::OrderBy(_, keys) => {
                self.fixed.extend(keys.iter().filter_map(|key| match &key.expression {
                    Expression::Variable(variable) => Some(variable),
                    _ => None,
                }))
            }
            Pattern::Project(_, variables) => {
                let returned = BTreeSet::from_iter(variables);
                self.hidden
                    .extend(self.counts.keys().filter(|variable| !returned.contains(*variable)));
                self.fixed.extend(returned);
            }
            _ => {}
        }
    }
}

/// Stands for a blank node of this database in the text of a clause. No endpoint has facts about
/// it.
pub const LOCAL_BLANK_NODE: &str = "urn:beam:blank-node";

/// What stands for a term in the text of a clause.
pub fn remote_term(term: Term) -> Term {
    if has_blank_node(&term) { NamedNode::new_unchecked(LOCAL_BLANK_NODE).into() } else { term }
}

pub fn has_blank_node(term: &Term) -> bool {
    match term {
        Term::Triple(triple) => triple.subject.is_blank_node() || has_blank_node(&triple.object),
        _ => term.is_blank_node(),
    }
}
