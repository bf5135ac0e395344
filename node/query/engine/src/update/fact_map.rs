//! Operations whose WHERE is one triple pattern: `DELETE WHERE { ?s :p ?o }`, and what COPY, MOVE
//! and ADD mean.
//!
//! Each fact is mapped on its own, by the ids of its terms. So nothing is evaluated, no term is
//! looked up, and the facts need not be in memory all at once.

use super::template::constant;
use crate::algebra::parse::all_graphs::{is_all_graphs, is_in_all_graphs};
use crate::limits::rights::{Rights, includes, single};
use beam_sparql::algebra::{Modify, Name, Pattern as Where, Quads, TermPattern};
use beam_wire::fact::{Fact, GraphPattern as In, Pattern};
use beam_wire::graphs::only;
use beam_wire::settings::{DEFAULT_GRAPH, RESERVED, UNION_GRAPH};
use beam_wire::{Term, TermId};
use oxrdf::Variable;

/// Templates with more triples or bytes are filled row by row, which counts against the limits of
/// the update.
const TRIPLES_MAX: usize = 64;
const BYTES_MAX: usize = 64 << 10;

/// What an operation makes of each fact that matches a pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FactMap {
    /// The pattern of WHERE.
    pub pattern: Pattern,
    deletes: Vec<[TemplateTerm; 4]>,
    inserts: Vec<[TemplateTerm; 4]>,
}

/// A term of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TemplateTerm {
    Given(TermId),
    Subject,
    Predicate,
    Object,
    Graph,
}

/// The variables of the triple pattern, by their places.
struct Variables<'u>([Option<&'u Variable>; 4]);

impl FactMap {
    /// The map of an operation, and the terms of its templates; none if it needs more than one
    /// triple pattern.
    pub(super) fn of(modify: &Modify, is_union: bool) -> Option<(FactMap, Vec<Term>)> {
        let Modify { delete, insert, using: None, pattern, .. } = modify else { return None };
        let (graph, graph_variable, inner) = match pattern {
            Where::Graph(Name::Iri(iri), inner) if iri.as_str() == DEFAULT_GRAPH => {
                (In::Default, None, &**inner)
            }
            Where::Graph(Name::Iri(iri), inner) if iri.as_str() == UNION_GRAPH => {
                (In::AnyNamed, None, &**inner)
            }
            Where::Graph(Name::Iri(iri), inner) => {
                (In::Named(TermId::of(&Term::Iri(iri.as_str().into()))), None, &**inner)
            }
            Where::Graph(Name::Variable(variable), inner) => {
                (In::AnyNamed, Some(variable), &**inner)
            }
            other => (if is_union { In::Any } else { In::Default }, None, other),
        };
        let Where::Triples(triples) = inner else { return None };
        let [triple] = &triples[..] else { return None };
        if triple.predicate.as_str() == crate::algebra::rewrite::TEXT_QUERY {
            return None;
        }
        // Only a pattern that is matched in all graphs shows which graphs have a triple.
        let mut in_all_graphs =
            delete.iter().filter(|quads| is_in_all_graphs(quads)).flat_map(|quads| &quads.triples);
        if in_all_graphs.any(|deleted| graph != In::Any || deleted != triple) {
            return None;
        }
        let templates = || {
            delete
                .iter()
                .chain(insert)
                .flat_map(|quads| quads.triples.iter().map(move |t| (quads, t)))
        };
        let bytes = || {
            templates()
                .map(|(quads, t)| t.bytes() + quads.graph.as_ref().map_or(0, |g| g.as_str().len()))
        };
        if templates().nth(TRIPLES_MAX).is_some() || bytes().sum::<usize>() > BYTES_MAX {
            return None;
        }
        let predicate = triple.predicate.clone().into();
        let (subject, s) = matched(&triple.subject)?;
        let (predicate, p) = matched(&predicate)?;
        let (object, o) = matched(&triple.object)?;
        let variables = Variables([s, p, o, graph_variable]);
        if !variables.differ() {
            return None;
        }
        let mut terms = Vec::new();
        let deletes = variables.places(delete, &mut terms)?;
        let inserts = variables.places(insert, &mut terms)?;
        let place = |term: Option<TermId>, own| term.map_or(own, TemplateTerm::Given);
        let in_default_graph = [
            place(subject, TemplateTerm::Subject),
            place(predicate, TemplateTerm::Predicate),
            place(object, TemplateTerm::Object),
            TemplateTerm::Given(TermId::DEFAULT_GRAPH),
        ];
        // What only other graphs have cannot be deleted from the default graph, so these need not
        // be read.
        let is_default_enough =
            graph == In::Any && inserts.is_empty() && deletes == [in_default_graph];
        let graph = if is_default_enough { In::Default } else { graph };
        Some((
            FactMap { pattern: Pattern { subject, predicate, object, graph }, deletes, inserts },
            terms,
        ))
    }

    /// Whether it maps a fact.
    pub fn matches(&self, fact: &Fact) -> bool {
        self.pattern.matches(fact) && includes(self.pattern.graph, &fact.graph)
    }

    /// Whether it stays within these rights, whatever the facts are. They are not checked one by
    /// one.
    pub(super) fn is_within(&self, rights: &Rights) -> bool {
        rights.may_read(self.pattern.graph)
            && self
                .written()
                .all(|graphs| graphs != only(RESERVED.union) && rights.may_write(graphs))
    }

    /// The graphs that it may change.
    pub(super) fn written(&self) -> impl Iterator<Item = In> {
        self.deletes.iter().chain(&self.inserts).map(|[.., graph]| match graph {
            TemplateTerm::Given(id) => only(*id),
            _ => In::Any,
        })
    }

    /// The graphs that it clears, if it deletes exactly all of their facts and does nothing else.
    pub fn clears(&self) -> Option<In> {
        let Pattern { subject: None, predicate: None, object: None, graph } = self.pattern else {
            return None;
        };
        let itself = match graph {
            In::Named(id) => TemplateTerm::Given(id),
            In::Default => TemplateTerm::Given(TermId::DEFAULT_GRAPH),
            In::AnyNamed | In::Any => TemplateTerm::Graph,
        };
        let all = [TemplateTerm::Subject, TemplateTerm::Predicate, TemplateTerm::Object, itself];
        (self.inserts.is_empty() && self.deletes == [all]).then_some(graph)
    }

    /// Whether it deletes each fact of a pattern in the named graphs.
    pub(super) fn deletes_all(&self, pattern: Pattern) -> bool {
        let Pattern { subject, predicate, object, graph } = self.pattern;
        let covers = |own: Option<TermId>, other| own.is_none() || own == other;
        let place = |term: Option<TermId>, own| term.map_or(own, TemplateTerm::Given);
        let itself = [
            place(subject, TemplateTerm::Subject),
            place(predicate, TemplateTerm::Predicate),
            place(object, TemplateTerm::Object),
            TemplateTerm::Graph,
        ];
        matches!(graph, In::AnyNamed | In::Any)
            && covers(subject, pattern.subject)
            && covers(predicate, pattern.predicate)
            && covers(object, pattern.object)
            && self.deletes.contains(&itself)
    }

    /// How many facts it changes for each that matches.
    pub(super) fn changes(&self) -> usize {
        self.deletes.len() + self.inserts.len()
    }

    /// The facts to delete for a fact that matches.
    pub fn deletes(&self, fact: &Fact) -> impl Iterator<Item = Fact> {
        self.deletes.iter().filter_map(|template| fill(template, fact))
    }

    /// The facts to insert for a fact that matches.
    pub fn inserts(&self, fact: &Fact) -> impl Iterator<Item = Fact> {
        self.inserts.iter().filter_map(|template| fill(template, fact))
    }

    /// Whether it may delete or insert a fact.
    pub(super) fn may_change(&self, fact: &Fact) -> bool {
        self.templates().any(|template| self.outputs(template).matches(fact))
    }

    /// Whether it may delete or insert a fact of a pattern.
    pub(super) fn may_change_any(&self, pattern: Pattern) -> bool {
        self.templates().any(|template| overlap(self.outputs(template), pattern))
    }

    /// Whether it may delete a fact that another map inserts.
    pub(super) fn may_delete_inserts_of(&self, other: &FactMap) -> bool {
        let mut deleted = self.deletes.iter().map(|template| self.outputs(template));
        deleted.any(|deleted| {
            other.inserts.iter().any(|template| overlap(deleted, other.outputs(template)))
        })
    }

    /// Whether a template names the graph of the settings or of the shapes.
    pub(super) fn names_system_graph(&self) -> bool {
        self.templates()
            .any(|[.., graph]| matches!(graph, TemplateTerm::Given(id) if RESERVED.is_system(id)))
    }

    fn templates(&self) -> impl Iterator<Item = &[TemplateTerm; 4]> {
        self.deletes.iter().chain(&self.inserts)
    }

    /// A pattern that matches all facts that a template can make.
    fn outputs(&self, [subject, predicate, object, graph]: &[TemplateTerm; 4]) -> Pattern {
        let given = |place: &TemplateTerm| {
            if let TemplateTerm::Given(id) = place { Some(*id) } else { None }
        };
        let graph = match graph {
            TemplateTerm::Given(id) => only(*id),
            TemplateTerm::Graph => self.pattern.graph,
            TemplateTerm::Subject | TemplateTerm::Predicate | TemplateTerm::Object => In::Any,
        };
        Pattern {
            subject: given(subject),
            predicate: given(predicate),
            object: given(object),
            graph,
        }
    }
}

/// Whether a fact can match both patterns.
fn overlap(a: Pattern, b: Pattern) -> bool {
    let agree = |a: Option<TermId>, b: Option<TermId>| a.is_none() || b.is_none() || a == b;
    let share_a_graph = match (single(a.graph), single(b.graph)) {
        (Some(graph), _) => b.graph.matches(&graph),
        (None, Some(graph)) => a.graph.matches(&graph),
        (None, None) => true,
    };
    share_a_graph
        && agree(a.subject, b.subject)
        && agree(a.predicate, b.predicate)
        && agree(a.object, b.object)
}

/// The fact that a template makes of another one; none if a term is not allowed at its place.
fn fill(template: &[TemplateTerm; 4], fact: &Fact) -> Option<Fact> {
    let [subject, predicate, object, graph] = template.map(|place| match place {
        TemplateTerm::Given(id) => id,
        TemplateTerm::Subject => fact.subject,
        TemplateTerm::Predicate => fact.predicate,
        TemplateTerm::Object => fact.object,
        TemplateTerm::Graph => fact.graph,
    });
    let graph = if graph == RESERVED.default && template[3] != TemplateTerm::Graph {
        TermId::DEFAULT_GRAPH
    } else {
        graph
    };
    let is_node = |id: &TermId| id.is_iri() || id.is_blank();
    let valid = is_node(&subject)
        && predicate.is_iri()
        && (graph == TermId::DEFAULT_GRAPH || is_node(&graph));
    valid.then_some(Fact { subject, predicate, object, graph })
}

/// The term that a pattern gives, or its variable; none for a triple term.
fn matched(term: &TermPattern) -> Option<(Option<TermId>, Option<&Variable>)> {
    match term {
        TermPattern::Variable(variable) => Some((None, Some(variable))),
        _ => Some((Some(TermId::of(&constant(term)?)), None)),
    }
}

impl Variables<'_> {
    fn differ(&self) -> bool {
        let names: Vec<&Variable> = self.0.iter().flatten().copied().collect();
        names.iter().enumerate().all(|(i, name)| !names[..i].contains(name))
    }

    /// The places of each triple of a template. Adds its constants to `terms`.
    fn places(&self, template: &[Quads], terms: &mut Vec<Term>) -> Option<Vec<[TemplateTerm; 4]>> {
        let mut places = Vec::new();
        for Quads { graph, triples } in template {
            let graph = match graph {
                Some(name) if is_all_graphs(name) => TemplateTerm::Graph,
                Some(name) if name.as_str() != DEFAULT_GRAPH => {
                    self.place(&name.clone().into(), terms)?
                }
                _ => TemplateTerm::Given(TermId::DEFAULT_GRAPH),
            };
            for triple in triples {
                let subject = self.place(&triple.subject, terms)?;
                let predicate = self.place(&triple.predicate.clone().into(), terms)?;
                places.push([subject, predicate, self.place(&triple.object, terms)?, graph]);
            }
        }
        Some(places)
    }

    /// Returns the template term for a term of a pattern. Returns none for a blank node, a triple
    /// term, and a variable that the pattern doesn't bind.
    fn place(&self, term: &TermPattern, terms: &mut Vec<Term>) -> Option<TemplateTerm> {
        if let TermPattern::Variable(variable) = term {
            let position = self.0.iter().position(|own| *own == Some(variable))?;
            return Some(
                [
                    TemplateTerm::Subject,
                    TemplateTerm::Predicate,
                    TemplateTerm::Object,
                    TemplateTerm::Graph,
                ][position],
            );
        }
        terms.push(constant(term)?);
        terms.last().map(|term| TemplateTerm::Given(TermId::of(term)))
    }
}
