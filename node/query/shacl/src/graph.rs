//! A shapes graph in memory. Its order does not depend on that of its triples, so every node reads
//! the same shapes from it.

use beam_engine::{QueryError, Result};
use beam_wire::Term;
use beam_wire::shacl::{SH, shown};
use oxrdf::vocab::{rdf, rdfs, xsd};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

/// The objects by subject and predicate.
#[derive(Default)]
pub struct ShapesGraph(pub BTreeMap<Term, BTreeMap<String, BTreeSet<Term>>>);

impl ShapesGraph {
    pub fn of(triples: impl Iterator<Item = [Term; 3]>) -> ShapesGraph {
        let mut graph = ShapesGraph(BTreeMap::new());
        for [subject, predicate, object] in triples {
            if let Term::Iri(predicate) = predicate {
                graph.0.entry(subject).or_default().entry(predicate).or_default().insert(object);
            }
        }
        graph
    }

    pub fn objects<'g>(
        &'g self,
        subject: &Term,
        predicate: &str,
    ) -> impl Iterator<Item = &'g Term> + use<'g> {
        self.0.get(subject).and_then(|own| own.get(predicate)).into_iter().flatten()
    }

    /// The values of a property of SHACL.
    pub fn all<'g>(
        &'g self,
        subject: &Term,
        name: &str,
    ) -> impl Iterator<Item = &'g Term> + use<'g> {
        self.objects(subject, &[SH, name].concat())
    }

    /// The same for a property that has one value at most.
    pub fn one(&self, subject: &Term, name: &str) -> Result<Option<&Term>> {
        match Vec::from_iter(self.all(subject, name).take(2))[..] {
            [_, _] => {
                Err(self.wrong(subject, format!("it has several values of sh:{name}: keep one")))
            }
            ref values => Ok(values.first().copied()),
        }
    }

    pub fn is_on(&self, subject: &Term, name: &str) -> bool {
        self.all(subject, name).any(|value| *value == boolean(true))
    }

    pub fn has_query(&self, node: &Term) -> bool {
        self.all(node, "select").chain(self.all(node, "ask")).next().is_some()
    }

    /// The subject, the predicate and the object of each triple that a node reifies.
    pub fn reified_by<'g>(
        &'g self,
        node: &Term,
    ) -> impl Iterator<Item = (&'g Term, &'g str, &'g Term)> + use<'g> {
        self.objects(node, rdf::REIFIES.as_str()).filter_map(|reified| {
            let Term::Triple(triple) = reified else { return None };
            let [subject, Term::Iri(predicate), object] = &**triple else { return None };
            Some((subject, predicate.as_str(), object))
        })
    }

    /// Some nodes, and all that a predicate leads to from them.
    pub fn reach<'g>(
        &'g self,
        nodes: impl Iterator<Item = &'g Term>,
        predicate: &str,
    ) -> BTreeSet<&'g Term> {
        let (mut open, mut reached) = (Vec::from_iter(nodes), BTreeSet::new());
        while let Some(node) = open.pop() {
            if reached.insert(node) {
                open.extend(self.objects(node, predicate));
            }
        }
        reached
    }

    pub fn is_a(&self, node: &Term, classes: &[&str]) -> bool {
        let own = self.reach(self.objects(node, rdf::TYPE.as_str()), rdfs::SUB_CLASS_OF.as_str());
        own.iter().any(|class| matches!(class, Term::Iri(iri) if classes.contains(&iri.as_str())))
    }

    /// Returns the items of the list that begins at a cell, or none unless it is a well-formed
    /// list.
    pub fn list<'g>(&'g self, mut cell: &'g Term) -> Option<Vec<&'g Term>> {
        let mut items = Vec::new();
        while !matches!(cell, Term::Iri(iri) if iri == rdf::NIL.as_str()) {
            let [first, rest] = [rdf::FIRST, rdf::REST]
                .map(|predicate| Vec::from_iter(self.objects(cell, predicate.as_str())));
            let (&[item], &[next], true) = (&first[..], &rest[..], items.len() < self.0.len())
            else {
                return None;
            };
            items.push(item);
            cell = next;
        }
        Some(items)
    }

    /// The error for an ill-formed shape.
    pub fn wrong(&self, shape: &Term, why: impl Display) -> QueryError {
        QueryError::Invalid(obstacle(&self.name(shape), why))
    }

    /// People know a blank shape by its path or its target.
    pub fn name(&self, shape: &Term) -> String {
        let iri = |name| self.all(shape, name).find(|value| matches!(value, Term::Iri(_)));
        match (shape, iri("path"), iri("targetClass")) {
            (Term::Blank(_), Some(path), _) => format!("with the path {}", shown(path)),
            (Term::Blank(_), _, Some(class)) => format!("for the class {}", shown(class)),
            _ => shown(shape),
        }
    }
}

pub fn obstacle(name_of_shape: &str, why: impl Display) -> String {
    format!("the shape {name_of_shape} cannot be used: {why}")
}

pub fn sh(name: &str) -> Term {
    Term::Iri([SH, name].concat())
}

pub fn boolean(value: bool) -> Term {
    Term::Literal { lexical: value.to_string(), datatype: xsd::BOOLEAN.as_str().into() }
}

/// The text of a literal.
pub fn lexical(term: &Term) -> Option<&str> {
    if let Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } = term {
        Some(lexical)
    } else {
        None
    }
}

pub fn to_oxrdf(term: &Term) -> Result<oxrdf::Term> {
    beam_rdf::convert::to_oxrdf(term).map_err(|error| QueryError::Invalid(error.to_string()))
}
