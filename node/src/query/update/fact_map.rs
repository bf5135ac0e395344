//! Operations whose WHERE is one triple pattern: `DELETE WHERE { ?s :p ?o }`, and what COPY, MOVE and ADD mean.
//!
//! Each fact is mapped on its own, by the ids of its terms. So nothing is evaluated, no term is looked up, and the facts need not be
//! in memory all at once.

use super::{Planned, to_wire};
use crate::query::rights::{Rights, only};
use beam_wire::TermId;
use beam_wire::fact::{Fact, GraphPattern as In, Pattern};
use spargebra::algebra::GraphPattern;
use spargebra::term::{
    GraphNamePattern, GroundQuadPattern, GroundTermPattern, NamedNodePattern, QuadPattern, TermPattern, TriplePattern,
};

/// What an operation makes of each fact that matches a pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FactMap {
    /// The facts.
    pub pattern: Pattern,
    deletes: Vec<[Place; 4]>,
    inserts: Vec<[Place; 4]>,
}

/// A term of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Given(TermId),
    Subject,
    Predicate,
    Object,
    Graph,
}

/// The variables of the triple pattern, by their places.
struct Variables([Option<String>; 4]);

impl FactMap {
    /// The map of an operation; none if it needs more than one triple pattern. Adds the terms of its templates to `planned`.
    pub(super) fn of(
        delete: &[GroundQuadPattern],
        insert: &[QuadPattern],
        pattern: &GraphPattern,
        planned: &mut Planned,
    ) -> Option<FactMap> {
        let (graph, graph_variable, triple) = match pattern {
            GraphPattern::Bgp { patterns } => (In::Default, None, one(patterns)?),
            GraphPattern::Graph { name, inner } => {
                let GraphPattern::Bgp { patterns } = &**inner else { return None };
                match name {
                    NamedNodePattern::NamedNode(n) => {
                        (In::Named(TermId::of(&to_wire(&n.clone().into()))), None, one(patterns)?)
                    }
                    NamedNodePattern::Variable(v) => (In::AnyNamed, Some(v.as_str().to_owned()), one(patterns)?),
                }
            }
            _ => return None,
        };
        let (subject, s) = matched(&triple.subject)?;
        let (predicate, p) = matched(&triple.predicate.clone().into())?;
        let (object, o) = matched(&triple.object)?;
        let variables = Variables([s, p, o, graph_variable]);
        if !variables.differ() {
            return None;
        }
        let mut place = |term: &TermPattern| variables.place(term, planned);
        let deletes = delete.iter().map(|quad| {
            let graph = &quad.graph_name;
            Some([
                place(&pattern_of(&quad.subject)?)?,
                place(&quad.predicate.clone().into())?,
                place(&pattern_of(&quad.object)?)?,
                place_of_graph(graph, &mut place)?,
            ])
        });
        let deletes = deletes.collect::<Option<_>>()?;
        let inserts = insert.iter().map(|quad| {
            let graph = &quad.graph_name;
            Some([
                place(&quad.subject)?,
                place(&quad.predicate.clone().into())?,
                place(&quad.object)?,
                place_of_graph(graph, &mut place)?,
            ])
        });
        let inserts = inserts.collect::<Option<_>>()?;
        Some(FactMap { pattern: Pattern { subject, predicate, object, graph }, deletes, inserts })
    }

    /// Whether it stays within these rights, whatever the facts are. They are not checked one by one.
    pub(super) fn is_within(&self, rights: &Rights) -> bool {
        let mut written = self.deletes.iter().chain(&self.inserts).map(|[.., graph]| match graph {
            Place::Given(id) => only(*id),
            _ => In::Any,
        });
        rights.may_read(self.pattern.graph) && written.all(|graphs| rights.may_write(graphs))
    }

    /// The graphs that it clears, if it deletes exactly all of their facts and does nothing else.
    pub fn clears(&self) -> Option<In> {
        let Pattern { subject: None, predicate: None, object: None, graph } = self.pattern else { return None };
        let itself = match graph {
            In::Named(id) => Place::Given(id),
            In::Default => Place::Given(TermId::DEFAULT_GRAPH),
            In::AnyNamed | In::Any => Place::Graph,
        };
        let all = [Place::Subject, Place::Predicate, Place::Object, itself];
        (self.inserts.is_empty() && self.deletes == [all]).then_some(graph)
    }

    /// The facts to delete for a fact that matches.
    pub fn deletes(&self, fact: &Fact) -> impl Iterator<Item = Fact> {
        self.deletes.iter().filter_map(|template| fill(template, fact))
    }

    /// The facts to insert for a fact that matches.
    pub fn inserts(&self, fact: &Fact) -> impl Iterator<Item = Fact> {
        self.inserts.iter().filter_map(|template| fill(template, fact))
    }

    /// Whether it may insert facts into one of these graphs.
    pub fn inserts_into(&self, graphs: &In) -> bool {
        self.inserts.iter().any(|[.., graph]| match graph {
            Place::Given(id) => graphs.matches(id),
            _ => true,
        })
    }
}

/// The fact that a template makes of another one; none if a term is not allowed at its place.
fn fill(template: &[Place; 4], fact: &Fact) -> Option<Fact> {
    let [subject, predicate, object, graph] = template.map(|place| match place {
        Place::Given(id) => id,
        Place::Subject => fact.subject,
        Place::Predicate => fact.predicate,
        Place::Object => fact.object,
        Place::Graph => fact.graph,
    });
    let is_node = |id: &TermId| id.is_iri() || id.is_blank();
    let valid = is_node(&subject) && predicate.is_iri() && (graph == TermId::DEFAULT_GRAPH || is_node(&graph));
    valid.then_some(Fact { subject, predicate, object, graph })
}

fn one(patterns: &[TriplePattern]) -> Option<&TriplePattern> {
    if let [one] = patterns { Some(one) } else { None }
}

/// The term that a pattern gives, or its variable. A blank node is a variable that no template can use.
fn matched(term: &TermPattern) -> Option<(Option<TermId>, Option<String>)> {
    match term {
        TermPattern::NamedNode(n) => Some((Some(TermId::of(&to_wire(&n.clone().into()))), None)),
        TermPattern::Literal(l) => Some((Some(TermId::of(&to_wire(&l.clone().into()))), None)),
        TermPattern::Variable(v) => Some((None, Some(v.as_str().to_owned()))),
        TermPattern::BlankNode(n) => Some((None, Some(format!("_:{}", n.as_str())))),
        TermPattern::Triple(_) => None,
    }
}

/// A term of a DELETE template; none for triple terms.
fn pattern_of(term: &GroundTermPattern) -> Option<TermPattern> {
    match term {
        GroundTermPattern::NamedNode(n) => Some(n.clone().into()),
        GroundTermPattern::Literal(l) => Some(l.clone().into()),
        GroundTermPattern::Variable(v) => Some(v.clone().into()),
        GroundTermPattern::Triple(_) => None,
    }
}

fn place_of_graph(graph: &GraphNamePattern, place: &mut impl FnMut(&TermPattern) -> Option<Place>) -> Option<Place> {
    match graph {
        GraphNamePattern::DefaultGraph => Some(Place::Given(TermId::DEFAULT_GRAPH)),
        GraphNamePattern::NamedNode(n) => place(&n.clone().into()),
        GraphNamePattern::Variable(v) => place(&v.clone().into()),
    }
}

impl Variables {
    fn differ(&self) -> bool {
        let names: Vec<&String> = self.0.iter().flatten().collect();
        names.iter().enumerate().all(|(i, name)| !names[..i].contains(name))
    }

    /// The place of a template's term; none if it needs new blank nodes, or a variable that the pattern doesn't bind.
    fn place(&self, term: &TermPattern, planned: &mut Planned) -> Option<Place> {
        let places = [Place::Subject, Place::Predicate, Place::Object, Place::Graph];
        match term {
            TermPattern::NamedNode(n) => Some(Place::Given(planned.id(to_wire(&n.clone().into())))),
            TermPattern::Literal(l) => Some(Place::Given(planned.id(to_wire(&l.clone().into())))),
            TermPattern::Variable(v) => {
                let at = self.0.iter().position(|name| name.as_deref() == Some(v.as_str()))?;
                Some(places[at])
            }
            TermPattern::BlankNode(_) | TermPattern::Triple(_) => None,
        }
    }
}
