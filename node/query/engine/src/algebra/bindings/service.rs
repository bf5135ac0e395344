//! Bound variables in the group of a SERVICE, which the endpoint gets as text.
//!
//! A term is written into that text wherever SPARQL allows a term in all occurrences of its
//! variable. Otherwise it is sent as a binding, like the terms of preceding patterns. If that would
//! give the group another meaning, the request is refused.

use super::Bound;
use super::substitute::{Row, Substitution};
use crate::algebra::rewrite::{in_scope, noticed};
use crate::{QueryError, Result};
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Name, Pattern, Service, TermPattern};
use oxrdf::{NamedNode, Term, Variable};
use std::collections::{BTreeMap, BTreeSet};

/// The work of noting one place of a variable, in nanoseconds.
const OCCURRENCE_STEPS: usize = 100;

/// The occurrences that bound variables have in a group.
#[derive(Default)]
struct Occurrences<'p> {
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
        let occurrences = self.occurrences(Child::Pattern(group))?;
        if occurrences.counts.is_empty() {
            return Ok(());
        }
        let returned = in_scope(group, self.meter)?;
        let noticed = noticed(group, self.meter)?;

        let mut written = Vec::new();
        for (variable, count) in &occurrences.counts {
            let (variable, bound) =
                self.bound.get_key_value(*variable).expect("only bound variables have places");
            let term = remote_term(bound.term.clone());
            let is_misplaced = occurrences.names.contains(variable) && !term.is_named_node();
            if !is_misplaced && !occurrences.fixed.contains(variable) {
                self.pay_for_copies(bound, count + 1)?;
                written.push((variable, term));
            } else if returned.contains(variable)
                && !noticed.contains(variable)
                && !occurrences.hidden.contains(variable)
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
        self.meter.spend(clause.group.len() * (1 + written.len() / OCCURRENCE_STEPS))?;
        *clause = clause.with_terms(&written);

        // Only the variables of the group matter here, so any IRI will do for the terms.
        let any = NamedNode::new_unchecked("urn:beam:bound");
        let stand_in =
            || Bound { term: any.clone().into(), constant: Some(TermPattern::Iri(any.clone())) };
        let stand_ins = written.iter().map(|(variable, _)| ((*variable).clone(), stand_in()));
        Substitution::of(stand_ins.collect(), self.meter).pattern(group)
    }

    fn occurrences<'p>(
        &self,
        node: Child<&'p Pattern, &'p Expression, &'p Variable>,
    ) -> Result<Occurrences<'p>> {
        let mut occurrences = Occurrences::default();
        let mut children = Vec::new();
        match node {
            Child::Variable(variable) if self.bound.contains_key(variable) => {
                occurrences.counts.insert(variable, 1);
            }
            Child::Variable(_) => {}
            Child::Expression(expression) => expression.children(&mut |child| children.push(child)),
            Child::Pattern(Pattern::Sequence(elements)) => {
                return self.occurrences_in_sequence(elements);
            }
            Child::Pattern(pattern) => pattern.children(&mut |child| children.push(child)),
        }
        self.meter.spend(OCCURRENCE_STEPS * children.len())?;
        for child in children {
            occurrences.add(self.occurrences(child)?);
        }
        if let Child::Pattern(pattern) = node {
            occurrences.note(pattern);
        }
        Ok(occurrences)
    }

    fn occurrences_in_sequence<'p>(&self, elements: &'p [Element]) -> Result<Occurrences<'p>> {
        let mut occurrences = Occurrences::default();
        for element in elements {
            let mut children = Vec::new();
            element.children(&mut |child| children.push(child));
            for child in children {
                let own = self.occurrences(child)?;
                if let Element::Minus(_) = element {
                    occurrences.fixed.extend(
                        own.counts
                            .keys()
                            .filter(|variable| occurrences.counts.contains_key(*variable)),
                    );
                }
                occurrences.add(own);
            }
            if let Element::Bind(variable, _) = element {
                occurrences.fixed.insert(variable);
            }
        }
        Ok(occurrences)
    }
}

impl<'p> Occurrences<'p> {
    fn add(&mut self, mut other: Occurrences<'p>) {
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

    /// Notes the occurrences that a pattern has itself. Those below it have been added.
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
