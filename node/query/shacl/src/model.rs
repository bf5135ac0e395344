//! Shapes, ready to be run. Shapes and patterns name one another by their positions.

use super::affected::Triggers;
use super::structure::Structure;
use beam_engine::parts::{Parameterized, Vocabulary};
use beam_sparql::algebra::Path;
use beam_wire::shacl::is_warning;
use beam_wire::{Term, TermId};
use foldhash::HashMap;
use oxrdf::{NamedNode, Variable};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The variables of the patterns.
pub const THIS: &str = "this";
pub const VALUE: &str = "value";
pub const PATH: &str = "path";
/// No query can name this one.
pub const CANDIDATE: &str = "_:candidate";

/// The pattern `?this ?path ?value`.
pub const ANY_FACT: PatternId = 0;

pub type ShapeId = usize;
pub type PatternId = usize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConstraintId {
    pub shape: ShapeId,
    pub position: usize,
}

/// The SHACL shapes of one graph that have targets, and all that they refer to.
#[derive(Debug, Default)]
pub struct Shapes {
    pub all: Vec<Shape>,
    /// Each with the first shape that needs it.
    pub patterns: Vec<(Parameterized, ShapeId)>,
    pub properties: HashMap<NamedNode, Property>,
    pub vocabulary: Arc<Vocabulary>,
    pub triggers: Triggers,
    /// Why they cannot be used. Compiling their patterns may show further reasons.
    pub obstacles: Vec<String>,
    /// The obstacles that an option has removed, together with their constraints and targets.
    pub skipped: Vec<String>,
}

/// A property in some path.
#[derive(Debug)]
pub struct Property {
    pub id: TermId,
    /// `?this property ?value`
    pub pattern: PatternId,
}

#[derive(Debug)]
pub struct Shape {
    pub node: Term,
    /// How messages name it.
    pub name: String,
    /// The path of the shape; none for a node shape, whose only value is the focus node.
    pub path: Option<Path>,
    pub targets: Vec<ShapeTarget>,
    pub constraints: Vec<Constraint>,
    pub messages: Vec<Term>,
    pub structure: Structure,
}

#[derive(Debug)]
pub enum ShapeTarget {
    Nodes(BTreeMap<TermId, oxrdf::Term>),
    Class(TermId),
    /// The nodes from which a property leads on in one direction.
    Having(NamedNode, Direction),
    Query(TargetQuery),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    Forward,
    Backward,
}

#[derive(Debug)]
pub struct TargetQuery {
    /// Binds `?this` to all targets.
    pub all: PatternId,
    /// The same among the given values of [`CANDIDATE`].
    pub among: PatternId,
    /// The same as `among`, with the facts of the vocabulary alone.
    pub in_vocabulary: PatternId,
    /// The same as `among`, with the facts of the data alone.
    pub in_data: PatternId,
    pub arguments: Arguments,
    pub reach: Reach,
}

#[derive(Debug)]
pub struct Constraint {
    pub component: Term,
    /// What it expects, for people.
    pub expects: String,
    pub severity: Term,
    /// The messages in the constraint's annotations, which replace those of its shape.
    pub messages: Vec<Term>,
    pub test: Test,
}

#[derive(Debug)]
pub enum Test {
    /// Each value passes by itself.
    Each(ValueTest),
    /// So many values pass all of these tests.
    Count(RangeInclusive<usize>, Vec<ValueTest>),
    /// The pattern binds `?this` to the language of `?value`.
    UniqueLanguages(PatternId),
    Equals(Path),
    Disjoint(Path),
    /// The pattern compares `?value` with each `?this` that the path leads to.
    Less(Path, PatternId),
    Property(ShapeId),
    /// The values have only these predicates.
    Closed(BTreeSet<TermId>),
    Sparql(Box<Sparql>),
}

#[derive(Debug)]
pub enum ValueTest {
    /// The value is an instance of one of these.
    Class(Vec<TermId>),
    /// A pattern that keeps or drops `?value`.
    Filter(PatternId),
    /// The same, and the literal must have a value.
    Datatype(PatternId),
    In(BTreeSet<TermId>),
    /// The value conforms to so many of the shapes.
    Conforms(RangeInclusive<usize>, Vec<ShapeId>),
}

#[derive(Debug)]
pub struct Sparql {
    pub pattern: PatternId,
    /// ASK finds what is valid, and SELECT what is not.
    pub is_ask: bool,
    pub arguments: Arguments,
    /// The variables that a result needs.
    pub outputs: Vec<Variable>,
    /// The messages, which may have `{?variable}` or `{$variable}`.
    pub messages: Vec<Term>,
    /// The node of `sh:sparql`.
    pub source: Option<Term>,
    pub reach: Reach,
}

/// The pre-bound variables of a query that are the same for all nodes.
pub type Arguments = Vec<(Variable, oxrdf::Term)>;

/// The facts on which the rows of a query for one focus node depend.
#[derive(Debug, Default)]
pub struct Reach {
    /// The query reads the facts along these paths from the focus node.
    pub paths: Vec<Path>,
    /// The query reads the facts along these paths, whatever the focus node is.
    pub unconnected: Vec<Unconnected>,
}

/// A path of a query that does not begin at the focus node.
#[derive(Debug)]
pub struct Unconnected {
    pub path: Path,
    /// The IRI at which it begins. None for any node.
    pub start: Option<TermId>,
}

/// Whether a value that conforms to a nested shape can only help its user to conform.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Polarity {
    Positive,
    Negative,
}

impl Shapes {
    pub fn constraint(&self, id: ConstraintId) -> &Constraint {
        &self.all[id.shape].constraints[id.position]
    }

    pub fn constraints_of(&self, shape: ShapeId) -> impl Iterator<Item = ConstraintId> + use<> {
        (0..self.all[shape].constraints.len()).map(move |position| ConstraintId { shape, position })
    }
}

impl Shape {
    /// The shapes that its constraints refer to. `shape` is its own position.
    pub fn nested(&self, shape: ShapeId) -> Vec<(ConstraintId, ShapeId, Polarity)> {
        let mut all = Vec::new();
        for (position, constraint) in self.constraints.iter().enumerate() {
            let user = ConstraintId { shape, position };
            let (tests, has_maximum) = match &constraint.test {
                Test::Each(test) => (std::slice::from_ref(test), false),
                Test::Count(range, tests) => (&tests[..], *range.end() < usize::MAX),
                Test::Property(inner) => {
                    all.push((user, *inner, Polarity::Positive));
                    continue;
                }
                _ => continue,
            };
            for test in tests {
                if let ValueTest::Conforms(range, shapes) = test {
                    let is_negative = has_maximum || *range.end() < shapes.len();
                    let polarity =
                        if is_negative { Polarity::Negative } else { Polarity::Positive };
                    all.extend(shapes.iter().map(|inner| (user, *inner, polarity)));
                }
            }
        }
        all
    }
}

impl Constraint {
    /// Whether its results are warnings or information. Those of `sh:property` have the severity of
    /// the nested shape.
    pub fn is_warning(&self) -> bool {
        !matches!(self.test, Test::Property(_)) && is_warning(&self.severity)
    }
}

impl Test {
    /// Whether each value passes or fails without regard to the others.
    pub fn is_of_single_values(&self) -> bool {
        match self {
            Test::Each(_) | Test::Property(_) | Test::Closed(_) => true,
            Test::Sparql(sparql) => sparql.is_ask,
            _ => false,
        }
    }

    /// The patterns of its conditions and of its query.
    pub fn patterns(&self) -> Vec<PatternId> {
        let of_value = |test: &ValueTest| match test {
            ValueTest::Filter(pattern) | ValueTest::Datatype(pattern) => Some(*pattern),
            ValueTest::Class(_) | ValueTest::In(_) | ValueTest::Conforms(..) => None,
        };
        match self {
            Test::Each(test) => of_value(test).into_iter().collect(),
            Test::Count(_, tests) => tests.iter().filter_map(of_value).collect(),
            Test::UniqueLanguages(pattern) | Test::Less(_, pattern) => vec![*pattern],
            Test::Sparql(sparql) => vec![sparql.pattern],
            Test::Equals(_) | Test::Disjoint(_) | Test::Property(_) | Test::Closed(_) => Vec::new(),
        }
    }

    /// A SELECT follows the path by itself.
    pub fn needs_values(&self) -> bool {
        !matches!(self, Test::Sparql(sparql) if !sparql.is_ask)
    }
}

impl Direction {
    pub fn reversed(self) -> Direction {
        if self == Direction::Forward { Direction::Backward } else { Direction::Forward }
    }

    /// Turns a subject and an object into where a step begins and ends, and back.
    pub fn orient<T>(self, (subject, object): (T, T)) -> (T, T) {
        if self == Direction::Forward { (subject, object) } else { (object, subject) }
    }

    /// The parts of a sequence in the order in which they are passed.
    pub fn order(self, parts: &[Path]) -> Vec<&Path> {
        if self == Direction::Forward {
            parts.iter().collect()
        } else {
            parts.iter().rev().collect()
        }
    }
}

/// The properties of a path. None stands for a step with any predicate.
pub fn properties_of(path: &Path) -> Vec<Option<&NamedNode>> {
    match path {
        Path::Iri(property) => vec![Some(property)],
        Path::Except(_) => vec![None],
        Path::Sequence(parts) | Path::Alternative(parts) => {
            parts.iter().flat_map(properties_of).collect()
        }
        Path::Reverse(inner)
        | Path::ZeroOrMore(inner)
        | Path::OneOrMore(inner)
        | Path::ZeroOrOne(inner) => properties_of(inner),
    }
}

/// The property and the direction of a path that is one step.
pub fn single_step(path: &Path) -> Option<(&NamedNode, Direction)> {
    match path {
        Path::Iri(property) => Some((property, Direction::Forward)),
        Path::Reverse(inner) => {
            single_step(inner).map(|(property, direction)| (property, direction.reversed()))
        }
        _ => None,
    }
}
