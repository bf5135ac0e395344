//! What a text means: the algebra of SPARQL 1.1 Query, section 18, with lists where the standard
//! nests binary operators.
//!
//! Variables and blank nodes that the parser makes have a `#` in their names, which no text can
//! have.

use crate::Peer;
pub use beam_functions::{Function, Operator};
use oxiri::Iri;
use oxrdf::{BlankNode, Literal, NamedNode, Term, Triple, Variable};
use std::sync::Arc;

/// SELECT, ASK, CONSTRUCT or DESCRIBE.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    /// What is made of the rows.
    pub form: Form,
    /// FROM and FROM NAMED.
    pub dataset: Option<Dataset>,
    /// The rows, with all modifiers. That of SELECT and DESCRIBE has a
    /// [projection](Pattern::projected).
    pub pattern: Pattern,
    /// What the function IRI resolves against.
    pub base: Option<Arc<Iri<String>>>,
}

/// What a query returns.
#[derive(Clone, Debug, PartialEq)]
pub enum Form {
    /// The rows.
    Select,
    /// Whether there is a row.
    Ask,
    /// These triples for each row.
    Construct(Vec<TriplePattern>),
    /// The same with GRAPH, which only Fuseki's dialect has.
    ConstructQuads(Vec<Quads>),
    /// Facts about these resources, and about those in the rows. A peer has its own choice of them.
    Describe(Vec<NamedNode>, Option<Peer>),
}

/// The graphs that a pattern reads.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Dataset {
    /// The graphs whose merge is the default graph.
    pub default: Vec<NamedNode>,
    /// The named graphs; none for all named graphs, as after WITH.
    pub named: Option<Vec<NamedNode>>,
}

/// A multiset of rows.
#[derive(Clone, Debug, PartialEq)]
pub enum Pattern {
    /// A basic graph pattern. Without triples it has one row that binds nothing.
    Triples(Vec<TriplePattern>),
    /// Any path but a single IRI.
    Path(Box<PathPattern>),
    /// VALUES.
    Values(Values),
    /// The parts of a group. Each applies to the rows of those before it.
    Sequence(Vec<Element>),
    /// The rows of all branches.
    Union(Vec<Pattern>),
    /// The rows for which all conditions are true.
    Filter(Box<Pattern>, Vec<Expression>),
    /// GRAPH.
    Graph(Name, Box<Pattern>),
    /// SERVICE.
    Service(Name, Box<Pattern>, Box<Service>),
    /// One row for each value of the keys, with the aggregates of its rows. Without keys, one row
    /// in all.
    Group(Box<Pattern>, Vec<Variable>, Vec<(Variable, Aggregate)>),
    /// ORDER BY.
    OrderBy(Box<Pattern>, Vec<OrderKey>),
    /// Only these variables. Each is listed once.
    Project(Box<Pattern>, Vec<Variable>),
    /// DISTINCT.
    Distinct(Box<Pattern>),
    /// REDUCED.
    Reduced(Box<Pattern>),
    /// OFFSET and LIMIT.
    Slice(Box<Pattern>, usize, Option<usize>),
}

/// What is sent for a SERVICE clause. One that is inside of another has no texts of its own.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Service {
    /// SILENT.
    pub is_silent: bool,
    /// The declarations that its group needs.
    pub prologue: String,
    /// The group of the clause as it was written, with the braces.
    pub group: String,
    /// The variables that its rows may bind, and whether all rows do. The parser leaves this empty.
    pub variables: Vec<(Variable, bool)>,
    /// The variables for which a constant means more than a join, and whether
    /// [`Service::with_terms`] can replace them. The parser leaves this empty, too.
    pub noticed: Vec<(Variable, bool)>,
    /// The LIMIT of its group, if that is a sub-select.
    pub limit: Option<usize>,
}

/// A part of a group.
#[derive(Clone, Debug, PartialEq)]
pub enum Element {
    /// Triples, a nested group, VALUES and the like.
    Join(Pattern),
    /// OPTIONAL, and the filters of its group, which see both sides.
    Optional(Pattern, Vec<Expression>),
    /// LATERAL (SEP-0006). The terms of each row count as constants in its pattern.
    Lateral(Pattern),
    /// MINUS.
    Minus(Pattern),
    /// BIND, or AS in SELECT and GROUP BY.
    Bind(Variable, Expression),
}

/// A triple that may have variables.
#[derive(Clone, Debug, PartialEq)]
pub struct TriplePattern {
    /// In a pattern it may be any term, although no fact has a literal or a triple term there.
    pub subject: TermPattern,
    /// The property.
    pub predicate: Name,
    /// Any term.
    pub object: TermPattern,
}

/// A term or a variable.
#[derive(Clone, Debug, PartialEq)]
pub enum TermPattern {
    /// `?x`.
    Variable(Variable),
    /// An absolute IRI.
    Iri(NamedNode),
    /// A variable that is not returned in a pattern, and a new node in a template.
    Blank(BlankNode),
    /// As it was written.
    Literal(Literal),
    /// `<<( … )>>`.
    Triple(Box<TriplePattern>),
}

/// A predicate or a graph.
#[derive(Clone, Debug, PartialEq)]
pub enum Name {
    /// `?x`.
    Variable(Variable),
    /// An absolute IRI.
    Iri(NamedNode),
}

/// Two terms that a path connects.
#[derive(Clone, Debug, PartialEq)]
pub struct PathPattern {
    /// Where the path begins.
    pub subject: TermPattern,
    /// The way.
    pub path: Path,
    /// Where it ends.
    pub object: TermPattern,
}

/// A property path.
#[derive(Clone, Debug, PartialEq)]
pub enum Path {
    /// One fact with this predicate.
    Iri(NamedNode),
    /// `!( … )`: one fact with none of these predicates.
    Except(Vec<NamedNode>),
    /// `^`.
    Reverse(Box<Path>),
    /// `/`, with two or more parts. With none, it is `{0}`, which connects each node with itself.
    Sequence(Vec<Path>),
    /// `|`, with two or more parts.
    Alternative(Vec<Path>),
    /// `*`.
    ZeroOrMore(Box<Path>),
    /// `+`.
    OneOrMore(Box<Path>),
    /// `?`.
    ZeroOrOne(Box<Path>),
}

/// A table of terms.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Values {
    /// Each is listed once.
    pub variables: Vec<Variable>,
    /// The number of rows, which a table without variables has, too.
    pub rows: usize,
    /// Row after row. None is UNDEF.
    pub cells: Vec<Option<Term>>,
}

/// A condition of ORDER BY.
#[derive(Clone, Debug, PartialEq)]
pub struct OrderKey {
    /// What is compared.
    pub expression: Expression,
    /// DESC.
    pub descends: bool,
}

/// A value that is computed from all rows of a group.
#[derive(Clone, Debug, PartialEq)]
pub struct Aggregate {
    /// What is computed.
    pub function: AggregateFunction,
    /// The argument of the function; none for `COUNT(*)`.
    pub argument: Option<Expression>,
    /// Equal values count once.
    pub distinct: bool,
}

/// The set functions of SPARQL 1.1 Query, 18.5.1.
#[derive(Clone, Debug, PartialEq)]
pub enum AggregateFunction {
    /// COUNT.
    Count,
    /// SUM.
    Sum,
    /// AVG.
    Avg,
    /// MIN.
    Min,
    /// MAX.
    Max,
    /// SAMPLE.
    Sample,
    /// GROUP_CONCAT, with its separator.
    GroupConcat(String),
    /// A statistic such as MEDIAN, an aggregate of GeoSPARQL, or any other IRI with DISTINCT before
    /// its argument.
    Named(NamedNode),
}

/// A term for each row, or an error.
#[derive(Clone, Debug, PartialEq)]
pub enum Expression {
    /// `?x`, or the result of an aggregate.
    Variable(Variable),
    /// A constant.
    Iri(NamedNode),
    /// A constant.
    Literal(Literal),
    /// `||`.
    Or(Vec<Expression>),
    /// `&&`.
    And(Vec<Expression>),
    /// `!`. `!=`, NOT IN and NOT EXISTS are written with it.
    Not(Box<Expression>),
    /// `=`, `<`, `<=`, `>` and `>=`.
    Compare(Operator, Box<[Expression; 2]>),
    /// A first operand, to which the operators are applied from left to right.
    Arithmetic(Box<Expression>, Vec<(Operator, Expression)>),
    /// Unary `+`.
    Plus(Box<Expression>),
    /// Unary `-`.
    Minus(Box<Expression>),
    /// IN.
    In(Box<Expression>, Vec<Expression>),
    /// EXISTS.
    Exists(Box<Pattern>),
    /// A function of the table, with a number of arguments that it takes. That of BOUND is a
    /// variable.
    Call(&'static Function, Vec<Expression>),
    /// An IRI that names no function with so many arguments. The text is valid all the same.
    Unknown(NamedNode, Vec<Expression>),
}

/// Operations, in the order in which they take effect.
#[derive(Clone, Debug, Default)]
pub struct Update {
    /// There may be none.
    pub operations: Vec<Operation>,
    /// Where each of them is written.
    pub places: Vec<OperationSpan>,
    /// Whether one of them is SPARQL-star.
    pub is_star: bool,
}

/// Where an operation is written, in bytes before the end of the text.
#[derive(Clone, Copy, Debug)]
pub struct OperationSpan {
    /// The declarations before it begin here.
    pub prologue: usize,
    /// The position of the operation's first keyword.
    pub start: usize,
    /// The end of its last token.
    pub end: usize,
}

impl PartialEq for Update {
    fn eq(&self, other: &Update) -> bool {
        self.operations == other.operations
    }
}

/// An operation of SPARQL 1.1 Update.
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    /// Triples without variables that RDF allows.
    InsertData(Vec<Quads>),
    /// Triples without variables and blank nodes that RDF allows.
    DeleteData(Vec<Quads>),
    /// DELETE and INSERT with WHERE, and DELETE WHERE.
    Modify(Box<Modify>),
    /// LOAD.
    Load {
        /// SILENT.
        silent: bool,
        /// The document.
        source: NamedNode,
        /// The graph to load into; none for the default graph.
        into: Option<NamedNode>,
    },
    /// CREATE.
    Create {
        /// SILENT.
        silent: bool,
        /// The new graph.
        graph: NamedNode,
    },
    /// CLEAR and DROP, which are the same in a store without empty graphs.
    Clear(Graphs),
    /// ADD, COPY and MOVE. None is the default graph.
    Transfer {
        /// Which of the three.
        kind: Transfer,
        /// The graph that is read.
        from: Option<NamedNode>,
        /// The graph that is written.
        to: Option<NamedNode>,
    },
    /// Fails unless the source of the next ADD, COPY or MOVE has facts.
    Require {
        /// The source.
        graphs: Graphs,
        /// After SILENT, so many of the next operations are skipped instead.
        skips: Option<usize>,
    },
}

/// Triples of a template or of data, and their graph.
#[derive(Clone, Debug, PartialEq)]
pub struct Quads {
    /// The graph of the triples; none for the default graph. WITH has been applied.
    pub graph: Option<Name>,
    /// The triples.
    pub triples: Vec<TriplePattern>,
}

/// Facts that are deleted and inserted for each row of a pattern.
#[derive(Clone, Debug, PartialEq)]
pub struct Modify {
    /// The template of the facts to delete. It has no blank nodes.
    pub delete: Vec<Quads>,
    /// The template of the facts to insert. Its blank nodes are new in each row.
    pub insert: Vec<Quads>,
    /// USING, or else WITH.
    pub using: Option<Dataset>,
    /// WHERE.
    pub pattern: Pattern,
    /// What the function IRI resolves against.
    pub base: Option<Arc<Iri<String>>>,
}

/// The graphs of CLEAR and DROP.
#[derive(Clone, Debug, PartialEq)]
pub enum Graphs {
    /// GRAPH.
    One(NamedNode),
    /// DEFAULT.
    Default,
    /// NAMED.
    Named,
    /// ALL.
    All,
}

/// What becomes of the two graphs when facts are copied.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Transfer {
    /// Both keep their facts.
    Add,
    /// The target is cleared before.
    Copy,
    /// The target is cleared before, and the source afterwards.
    Move,
}

impl Default for Pattern {
    fn default() -> Pattern {
        Pattern::Triples(Vec::new())
    }
}

impl Pattern {
    /// The simplest pattern for the parts of a group.
    pub fn sequence(mut elements: Vec<Element>) -> Pattern {
        match &mut elements[..] {
            [] => Pattern::default(),
            [Element::Join(only)] => std::mem::take(only),
            _ => Pattern::Sequence(elements),
        }
    }

    /// The rows of this pattern, to which further elements are applied.
    pub fn followed_by(self, more: Vec<Element>) -> Pattern {
        if more.is_empty() {
            return self;
        }
        let mut elements = match self {
            Pattern::Sequence(elements) => elements,
            other => vec![Element::Join(other)],
        };
        elements.extend(more);
        Pattern::Sequence(elements)
    }

    /// The rows for which all conditions are true.
    pub fn filtered(self, conditions: Vec<Expression>) -> Pattern {
        if conditions.is_empty() { self } else { Pattern::Filter(Box::new(self), conditions) }
    }

    /// The variables of a SELECT; none for other patterns.
    pub fn projected(&self) -> &[Variable] {
        match self {
            Pattern::Project(_, variables) => variables,
            Pattern::Distinct(inner) | Pattern::Reduced(inner) | Pattern::Slice(inner, ..) => {
                inner.projected()
            }
            _ => &[],
        }
    }
}

impl TermPattern {
    /// The term, if it has no variable and no blank node, and RDF allows it.
    pub fn ground(&self) -> Option<Term> {
        match self {
            TermPattern::Iri(iri) => Some(iri.clone().into()),
            TermPattern::Literal(literal) => Some(literal.clone().into()),
            TermPattern::Triple(triple) => match (&triple.subject, &triple.predicate) {
                (TermPattern::Iri(subject), Name::Iri(predicate)) => {
                    let object = triple.object.ground()?;
                    Some(Triple::new(subject.clone(), predicate.clone(), object).into())
                }
                _ => None,
            },
            TermPattern::Variable(_) | TermPattern::Blank(_) => None,
        }
    }

    /// The memory that a copy allocates.
    pub fn heap_bytes(&self) -> usize {
        match self {
            TermPattern::Variable(variable) => variable.as_str().len(),
            TermPattern::Iri(iri) => iri.as_str().len(),
            TermPattern::Blank(node) => node.as_str().len(),
            TermPattern::Literal(literal) => {
                literal.value().len()
                    + literal.language().unwrap_or(literal.datatype().as_str()).len()
            }
            TermPattern::Triple(triple) => triple.bytes(),
        }
    }
}

impl TriplePattern {
    /// The memory of a copy.
    pub fn bytes(&self) -> usize {
        size_of::<TriplePattern>()
            + self.subject.heap_bytes()
            + self.predicate.as_str().len()
            + self.object.heap_bytes()
    }
}

impl Name {
    /// The IRI, or the name of the variable.
    pub fn as_str(&self) -> &str {
        match self {
            Name::Variable(variable) => variable.as_str(),
            Name::Iri(iri) => iri.as_str(),
        }
    }
}

impl From<Name> for TermPattern {
    fn from(name: Name) -> TermPattern {
        match name {
            Name::Variable(variable) => TermPattern::Variable(variable),
            Name::Iri(iri) => TermPattern::Iri(iri),
        }
    }
}

impl Values {
    /// The cells of one variable, by its position.
    pub fn column(&self, position: usize) -> impl Iterator<Item = &Option<Term>> {
        self.cells.iter().skip(position).step_by(self.variables.len())
    }
}

impl Path {
    /// The memory of a copy.
    pub fn bytes(&self) -> usize {
        let below = match self {
            Path::Iri(iri) => iri.as_str().len(),
            Path::Except(iris) => {
                iris.iter().map(|iri| size_of::<NamedNode>() + iri.as_str().len()).sum()
            }
            Path::Sequence(parts) | Path::Alternative(parts) => parts.iter().map(Path::bytes).sum(),
            Path::Reverse(inner)
            | Path::ZeroOrMore(inner)
            | Path::OneOrMore(inner)
            | Path::ZeroOrOne(inner) => inner.bytes(),
        };
        size_of::<Path>() + below
    }

    /// Whether it may have length zero.
    pub fn may_be_empty(&self) -> bool {
        match self {
            Path::Iri(_) | Path::Except(_) => false,
            Path::ZeroOrMore(_) | Path::ZeroOrOne(_) => true,
            Path::Reverse(inner) | Path::OneOrMore(inner) => inner.may_be_empty(),
            Path::Sequence(parts) => parts.iter().all(Path::may_be_empty),
            Path::Alternative(parts) => parts.iter().any(Path::may_be_empty),
        }
    }
}

impl Expression {
    /// A call of the function with this keyword.
    ///
    /// # Panics
    /// If the table has no such function.
    pub fn call(keyword: &str, arguments: Vec<Expression>) -> Expression {
        Expression::Call(
            beam_functions::by_keyword(keyword).expect("the table has the keyword"),
            arguments,
        )
    }

    /// The name and the arguments of a function of the table.
    pub fn as_call(&self) -> Option<(&'static str, &[Expression])> {
        match self {
            Expression::Call(function, arguments) => Some((function.name.as_str(), arguments)),
            _ => None,
        }
    }

    /// `!` before this expression.
    pub fn negated(self) -> Expression {
        Expression::Not(Box::new(self))
    }
}

/// What the name of a node ends with that the parser has made for a quoted triple. No name in a
/// text has this character.
pub(crate) const QUOTED: &str = "*";

impl TermPattern {
    /// Whether this stands for the reifier of a quoted triple, in SPARQL-star. The triple with
    /// `rdf:reifies` precedes all others that have the term.
    pub fn is_quoted(&self) -> bool {
        match self {
            TermPattern::Blank(node) => node.as_str().ends_with(QUOTED),
            TermPattern::Variable(variable) => variable.as_str().ends_with(QUOTED),
            _ => false,
        }
    }
}

impl TriplePattern {
    /// The quoted triple, if this triple links a [reifier](TermPattern::is_quoted) to one.
    pub fn quoted(&self) -> Option<&TriplePattern> {
        let is_link =
            matches!(&self.predicate, Name::Iri(iri) if *iri == oxrdf::vocab::rdf::REIFIES);
        match &self.object {
            TermPattern::Triple(triple) if is_link && self.subject.is_quoted() => Some(triple),
            _ => None,
        }
    }
}

/// The label, if a variable or a blank node with this name stands for `<_:label>` in Fuseki's
/// dialect.
pub fn stored_label(name: &str) -> Option<&str> {
    name.strip_prefix("_:")?.strip_suffix('>')
}
