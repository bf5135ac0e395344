//! Shapes, ready to be run. Shapes and patterns name one another by their positions.

use crate::compile::prepared::Parameterized;
use beam_sparql::algebra::Path;
use beam_wire::{Term, TermId};
use oxrdf::{NamedNode, Variable};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The variables of the patterns.
pub const THIS: &str = "this";
pub const VALUE: &str = "value";
pub const PATH: &str = "path";

/// The position of the pattern `?this ?path ?value`.
pub const ANY_FACT: usize = 0;

/// The SHACL shapes of one graph.
#[derive(Debug, Default)]
pub struct Shapes {
    pub(super) all: Vec<Shape>,
    pub(super) patterns: Vec<Parameterized>,
    /// The id of each property, and its pattern `?this property ?value`.
    pub(super) steps: BTreeMap<NamedNode, (TermId, usize)>,
    /// A function in one of their queries whose result does not follow from the data.
    pub(super) volatile: Option<&'static str>,
}

#[derive(Debug)]
pub struct Shape {
    pub node: Term,
    /// None for a node shape, whose only value is the focus node.
    pub path: Option<Path>,
    pub targets: Vec<Target>,
    pub constraints: Vec<Constraint>,
    pub severity: Term,
    pub messages: Vec<Term>,
}

#[derive(Debug)]
pub enum Target {
    Nodes(Vec<oxrdf::Term>),
    Class(TermId),
    /// The subjects of a property, or of its inverse.
    SubjectsOf(NamedNode, bool),
}

#[derive(Debug)]
pub struct Constraint {
    pub component: Term,
    /// What it expects, for people.
    pub expects: String,
    pub test: Test,
}

#[derive(Debug)]
pub enum Test {
    /// Each value passes by itself.
    Each(ValueTest),
    /// So many values pass all of these tests.
    Count(RangeInclusive<usize>, Vec<ValueTest>),
    /// The pattern binds `?this` to the language of `?value`.
    UniqueLanguages(usize),
    Equals(Path),
    Disjoint(Path),
    /// The pattern compares `?value` with each `?this` that the path leads to.
    Less(Path, usize),
    Property(usize),
    /// The values have only these predicates.
    Closed(BTreeSet<TermId>),
    Sparql(Sparql),
}

#[derive(Debug)]
pub enum ValueTest {
    Class(TermId),
    /// A pattern that keeps or drops `?value`.
    Filter(usize),
    /// The same, and the literal must have a value.
    Datatype(usize),
    In(BTreeSet<TermId>),
    /// The value conforms to so many of the shapes.
    Conforms(RangeInclusive<usize>, Vec<usize>),
}

#[derive(Debug)]
pub struct Sparql {
    pub pattern: usize,
    /// ASK finds what is valid, and SELECT what is not.
    pub is_ask: bool,
    pub parameters: Vec<(Variable, oxrdf::Term)>,
    /// The variables that a result needs.
    pub outputs: Vec<Variable>,
    /// They may have `{?variable}` or `{$variable}`.
    pub messages: Vec<Term>,
    /// The node of `sh:sparql`.
    pub source: Option<Term>,
    /// The predicates that it reads; none for all.
    pub predicates: Option<BTreeSet<TermId>>,
}

impl Shapes {
    /// Whether any data conforms, because no shape has a target.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}
