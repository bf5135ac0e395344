//! Axioms as a graph of implications, and the definitions that are more than that.
//!
//! Its nodes are classes and *roles*, which are properties in one direction. An edge leads from a
//! class to a superclass, from a role to a wider role, and from a role to its domain. A range is
//! the domain of the inverse role. So one search below a class finds all classes and roles that
//! make a node its member.

pub mod memo;
pub mod ontology;
pub mod rules;
pub mod schemas;
pub mod unfold;
pub mod vocabulary;

use crate::limits::fact_key::Key;
use beam_wire::{Fact, TermId};
use foldhash::{HashMap, HashSet};
use oxrdf::Term;
use rules::Rules;
use std::collections::{BTreeMap, BTreeSet};
use vocabulary::{IDS, id_of};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    Class,
    Forward,
    Inverse,
}

impl Kind {
    /// 0 for the outgoing facts of a node, and 1 for the incoming ones.
    pub fn side(self) -> usize {
        usize::from(self == Kind::Inverse)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Concept {
    pub term: TermId,
    pub kind: Kind,
}

#[derive(Clone, Copy)]
pub enum Direction {
    Up,
    Down,
}

/// What makes a node a member of a class.
pub enum ClassRule {
    Intersection(Vec<TermId>),
    /// The rules of the `wider` restrictions find all that this one finds.
    SomeValues {
        property: TermId,
        class: TermId,
        wider: Vec<TermId>,
    },
    HasValue {
        property: TermId,
        value: TermId,
    },
    /// This property links the node to itself.
    HasSelf(TermId),
}

/// What gives a property further facts.
#[derive(PartialEq)]
pub enum PropertyRule {
    Transitive,
    /// A chain of properties, which has at least two links.
    Chain(Vec<TermId>),
    /// All members of the class have the value.
    ValueOf {
        class: TermId,
        value: TermId,
    },
    /// The property links each member of this class to itself.
    SelfOf(TermId),
    /// The property is `rdf:type`.
    Types,
    /// The property links each node of its facts, and each instance of these classes, to itself.
    Reflexive(Vec<TermId>),
    /// The property links different nodes that this other property links in both directions.
    Mutual(TermId),
    /// The property links the pair in those graphs in which the `witness` is the subject of the
    /// property `stated_by`.
    Implied {
        pair: [TermId; 2],
        witness: TermId,
        stated_by: TermId,
    },
}

impl PropertyRule {
    /// Whether other rules do not see its facts.
    pub fn is_for_answers(&self) -> bool {
        matches!(self, PropertyRule::Reflexive(_) | PropertyRule::Mutual(_))
    }

    /// Whether a path of stated facts gives all that other rules see of it.
    pub fn is_path(&self) -> bool {
        matches!(self, PropertyRule::Transitive | PropertyRule::Chain(_)) || self.is_for_answers()
    }
}

/// An axiom that has no effect.
pub struct Ignored {
    pub subject: TermId,
    pub predicate: TermId,
    pub reason: &'static str,
}

#[derive(Default)]
pub struct Schema {
    /// By [`Direction`].
    edges: [HashMap<Concept, Vec<Concept>>; 2],
    pub class_rules: BTreeMap<TermId, Vec<ClassRule>>,
    pub property_rules: BTreeMap<TermId, Vec<PropertyRule>>,
    /// All that its axioms name, and the vocabulary.
    pub terms: HashMap<TermId, Term>,
    pub ignored: Vec<Ignored>,
    /// The subjects and objects of `owl:sameAs` that the ontology shows to be classes or
    /// properties.
    pub same: BTreeSet<[TermId; 2]>,
    /// The ontology's graphs have more facts of `owl:sameAs` than it holds.
    pub lacks_links: bool,
    /// All of the above, for the reasoner.
    pub rules: Rules,
    pub provenance: Provenance,
    pub bytes: usize,
}

impl Concept {
    pub fn class(term: TermId) -> Concept {
        Concept { term, kind: Kind::Class }
    }

    pub fn role(term: TermId) -> Concept {
        Concept { term, kind: Kind::Forward }
    }

    /// A role in the other direction.
    pub fn inverse(self) -> Concept {
        Concept {
            kind: if self.kind == Kind::Forward { Kind::Inverse } else { Kind::Forward },
            ..self
        }
    }

    /// The two ends of a role, as the subject and the object of its property.
    pub fn oriented<T>(self, [from, to]: [T; 2]) -> [T; 2] {
        if self.kind == Kind::Inverse { [to, from] } else { [from, to] }
    }
}

impl Schema {
    pub fn add_edge(&mut self, from: Concept, to: Concept) {
        let mirrored = (to.kind != Kind::Class).then(|| (from.inverse(), to.inverse()));
        for (from, to) in [(from, to)].into_iter().chain(mirrored) {
            self.edges[Direction::Up as usize].entry(from).or_default().push(to);
            self.edges[Direction::Down as usize].entry(to).or_default().push(from);
        }
    }

    /// Adds a subclass that a definition implies. `definition` is a node of it, and a predicate
    /// that this node has.
    pub fn add_implied_subclass(&mut self, pair: [TermId; 2], definition: [TermId; 2]) {
        let [witness, stated_by] = definition;
        self.add_edge(Concept::class(pair[0]), Concept::class(pair[1]));
        self.add_property_rule(IDS.subclass, PropertyRule::Implied { pair, witness, stated_by });
    }

    pub fn add_property_rule(&mut self, property: TermId, rule: PropertyRule) {
        self.property_rules.entry(property).or_default().push(rule);
    }

    /// All edges, in the same order on every node.
    pub fn edges(&self) -> Vec<(Concept, Concept)> {
        let by_start = BTreeMap::from_iter(&self.edges[Direction::Up as usize]);
        by_start.into_iter().flat_map(|(from, all)| all.iter().map(|to| (*from, *to))).collect()
    }

    pub fn next_to(&self, concept: Concept, direction: Direction) -> &[Concept] {
        self.edges[direction as usize].get(&concept).map_or(&[], Vec::as_slice)
    }

    /// A concept, and then all that it implies, or that imply it.
    pub fn reach(&self, start: Concept, direction: Direction) -> Vec<Concept> {
        let mut reached = vec![start];
        let mut seen = HashSet::default();
        let mut next = 0;
        while let Some(concept) = reached.get(next) {
            let neighbours = self.next_to(*concept, direction).iter();
            reached.extend(neighbours.filter(|other| **other != start && seen.insert(**other)));
            next += 1;
        }
        reached
    }

    pub fn definitions(&self, class: TermId) -> impl Iterator<Item = &ClassRule> {
        self.class_rules.get(&class).into_iter().flatten()
    }

    pub fn rules_of(&self, role: Concept) -> &[PropertyRule] {
        self.property_rules.get(&role.term).map_or(&[], Vec::as_slice)
    }

    /// The predicates that may be inferred although no fact has their texts.
    pub fn built_in_predicates(&self) -> [&Term; 5] {
        [IDS.rdf_type, IDS.subclass, IDS.subproperty, IDS.equivalent_class, IDS.equivalent_property]
            .map(|id| &self.terms[&id])
    }

    pub fn is_equivalence(&self, role: Concept) -> bool {
        matches!(self.rules_of(role).first(), Some(PropertyRule::Mutual(_)))
    }

    pub fn is_transitive(&self, role: Concept) -> bool {
        self.rules_of(role).contains(&PropertyRule::Transitive)
    }

    pub fn chains_of(&self, role: Concept) -> impl Iterator<Item = &[TermId]> {
        self.rules_of(role).iter().filter_map(|rule| match rule {
            PropertyRule::Chain(links) => Some(&links[..]),
            _ => None,
        })
    }

    /// Whether a fact with this property makes its subject, or its object, a member of a class.
    pub fn gives_class(&self, property: &str, is_object: bool, class: &str) -> bool {
        let [property, class] = [property, class].map(id_of);
        let role =
            Concept { term: property, kind: if is_object { Kind::Inverse } else { Kind::Forward } };
        let is_plain =
            |rule: &PropertyRule| matches!(rule, PropertyRule::Transitive | PropertyRule::Chain(_));
        self.reach(role, Direction::Up).contains(&Concept::class(class))
            && self
                .reach(role, Direction::Down)
                .iter()
                .all(|below| self.rules_of(*below).iter().all(is_plain))
    }
}

/// What a schema was read from.
#[derive(Default)]
pub struct Provenance {
    /// All look-ups, also those that found nothing.
    pub keys: BTreeSet<Key>,
    /// One axiom of each graph that has some. While it is there, that graph has not been cleared.
    pub witnesses: BTreeMap<TermId, Fact>,
}
