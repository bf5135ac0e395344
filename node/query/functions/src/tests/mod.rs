//! Tests of the whole crate, and what they share: a context that counts, and an evaluator of
//! expressions as users write them.

mod examples;
mod limits;
mod properties;
mod spatial;

use crate::{
    Budget, Cell, Context, Error, Function, Operator, Stopped, binary, by_iri, by_keyword, minus,
    plus,
};
use oxiri::Iri;
use oxrdf::{BlankNode, Term};
use spargebra::algebra::{Expression, GraphPattern};
use std::time::Duration;

/// A context that counts what it grants, up to its limits.
pub struct Counter {
    pub bytes: std::cell::Cell<usize>,
    pub steps: std::cell::Cell<usize>,
    /// The most steps that were asked for at once.
    pub longest: std::cell::Cell<usize>,
    bytes_max: usize,
    steps_max: usize,
    base: Iri<String>,
}

impl Counter {
    pub fn new() -> Self {
        Self::with_limits(usize::MAX, usize::MAX)
    }

    pub fn with_limits(bytes_max: usize, steps_max: usize) -> Self {
        let base = Iri::parse("http://example.com/a/b".into()).unwrap();
        Self { bytes: 0.into(), steps: 0.into(), longest: 0.into(), bytes_max, steps_max, base }
    }
}

fn grant(count: &std::cell::Cell<usize>, more: usize, limit: usize) -> Result<(), Stopped> {
    count.set(count.get().checked_add(more).filter(|sum| *sum <= limit).ok_or(Stopped)?);
    Ok(())
}

impl Budget for Counter {
    fn reserve(&self, bytes: usize) -> Result<(), Stopped> {
        grant(&self.bytes, bytes, self.bytes_max)
    }

    fn work(&self, steps: usize) -> Result<(), Stopped> {
        self.longest.set(self.longest.get().max(steps));
        grant(&self.steps, steps, self.steps_max)
    }
}

impl Context for Counter {
    fn now(&self) -> Duration {
        Duration::from_millis(1_700_000_000_500)
    }

    fn base_iri(&self) -> Option<&Iri<String>> {
        Some(&self.base)
    }

    fn random(&self) -> [u8; 16] {
        [0xff; 16]
    }

    fn new_blank(&self) -> BlankNode {
        BlankNode::new_unchecked("new")
    }
}

/// A function by its keyword or its prefixed name.
pub fn function(name: &str) -> &'static Function {
    let expand = |(prefix, namespace)| {
        Some(format!("{namespace}{}", name.strip_prefix::<&str>(prefix)?.strip_prefix(':')?))
    };
    let iri = crate::library::PREFIXES.into_iter().find_map(expand);
    by_keyword(name)
        .or_else(|| by_iri(iri.as_deref().unwrap_or(name)))
        .unwrap_or_else(|| panic!("no function {name}"))
}

/// Calls a function whose arguments are all constants, or all from the data.
pub fn call(
    function: &'static Function,
    arguments: &[Term],
    are_constants: bool,
    cx: &dyn Context,
) -> Result<Term, Error> {
    let constants: Vec<_> = arguments.iter().map(|term| are_constants.then_some(term)).collect();
    let cells = arguments.iter().map(|term| Cell::Borrowed(term.as_ref())).collect();
    function.prepare(&constants, cx)?.evaluate(cells, cx).map(Cell::into_term)
}

fn parse(expression: &str) -> Expression {
    let mut parser = spargebra::SparqlParser::new().with_prefix("", "http://example.com/").unwrap();
    for (prefix, namespace) in crate::library::PREFIXES.into_iter().chain(spatial::PREFIXES) {
        parser = parser.with_prefix(prefix, namespace).unwrap();
    }
    let query = parser.parse_query(&format!("SELECT ({expression} AS ?x) {{}}"));
    if let Ok(spargebra::Query::Select { pattern: GraphPattern::Project { inner, .. }, .. }) = query
        && let GraphPattern::Extend { expression, .. } = *inner
    {
        return expression;
    }
    panic!("{expression} is no expression");
}

/// The value of an expression without variables.
fn term(expression: &str) -> Term {
    evaluate(&parse(expression)).unwrap_or_else(|error| panic!("{expression}: {error}")).into_term()
}

fn evaluate(expression: &Expression) -> Result<Cell<'_>, Error> {
    let cx = &Counter::new();
    let operate = |operator, a, b| binary(operator, evaluate(a)?, evaluate(b)?, cx);
    let apply = |name: &str, arguments: Vec<_>| {
        let cells: crate::Arguments<'_> =
            arguments.into_iter().map(evaluate).collect::<Result<_, _>>()?;
        function(name).prepare(&vec![None; cells.len()], cx)?.evaluate(cells, cx)
    };
    match expression {
        Expression::NamedNode(iri) => Ok(Cell::Borrowed(iri.into())),
        Expression::Literal(literal) => Ok(Cell::Borrowed(literal.into())),
        Expression::Equal(a, b) => operate(Operator::Equal, a, b),
        Expression::Less(a, b) => operate(Operator::Less, a, b),
        Expression::LessOrEqual(a, b) => operate(Operator::LessOrEqual, a, b),
        Expression::Greater(a, b) => operate(Operator::Greater, a, b),
        Expression::GreaterOrEqual(a, b) => operate(Operator::GreaterOrEqual, a, b),
        Expression::Add(a, b) => operate(Operator::Add, a, b),
        Expression::Subtract(a, b) => operate(Operator::Subtract, a, b),
        Expression::Multiply(a, b) => operate(Operator::Multiply, a, b),
        Expression::Divide(a, b) => operate(Operator::Divide, a, b),
        Expression::UnaryPlus(a) => plus(evaluate(a)?),
        Expression::UnaryMinus(a) => minus(evaluate(a)?),
        Expression::Not(a) => apply("fn:not", vec![a]),
        Expression::SameTerm(a, b) => apply("sameTerm", vec![a, b]),
        Expression::FunctionCall(name, arguments) => {
            apply(name.to_string().trim_matches(['<', '>']), arguments.iter().collect())
        }
        _ => panic!("the engine evaluates {expression}"),
    }
}

/// Strings, integers and booleans as they are, other terms with their datatypes, and `-` for no
/// term.
fn short(term: Option<Term>) -> String {
    let Some(term) = term else { return "-".into() };
    let Term::Literal(literal) = &term else {
        return term.to_string().replace("http://example.com/", ":");
    };
    match literal.datatype().as_str().strip_prefix(crate::values::XSD) {
        Some("string" | "integer" | "boolean") => literal.value().into(),
        Some(datatype) => format!("{}^^{datatype}", literal.value()),
        None => literal.to_string(),
    }
}

/// Checks lines of the form `expression => result`.
#[track_caller]
fn check(lines: &str) {
    let mut wrong = Vec::new();
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (expression, expected) = line.rsplit_once(" =>").expect("a line has an arrow");
        let found = match evaluate(&parse(expression)) {
            Ok(cell) => short(Some(cell.into_term())),
            Err(Error::Type) => short(None),
            Err(error) => format!("{error:?}"),
        };
        if found != expected.trim() {
            wrong.push(format!("{line}, but it is {found}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
