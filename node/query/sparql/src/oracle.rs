//! For tests: the same algebra in the types of spargebra, whose parser and evaluator serve as
//! oracles.

use crate::algebra::*;
use oxrdf::{Term, Variable};
use spargebra::algebra::{
    self as theirs, Expression as E, Function as F, GraphPattern as P, PropertyPathExpression,
};
use spargebra::term::{self as terms, GroundTerm, NamedNodePattern};

/// The functions of spargebra that have a keyword and are not operators.
const FUNCTIONS: [F; 55] = [
    F::Str,
    F::Lang,
    F::LangMatches,
    F::LangDir,
    F::Datatype,
    F::Iri,
    F::BNode,
    F::Rand,
    F::Abs,
    F::Ceil,
    F::Floor,
    F::Round,
    F::Concat,
    F::SubStr,
    F::StrLen,
    F::Replace,
    F::UCase,
    F::LCase,
    F::EncodeForUri,
    F::Contains,
    F::StrStarts,
    F::StrEnds,
    F::StrBefore,
    F::StrAfter,
    F::Year,
    F::Month,
    F::Day,
    F::Hours,
    F::Minutes,
    F::Seconds,
    F::Timezone,
    F::Tz,
    F::Now,
    F::Uuid,
    F::StrUuid,
    F::Md5,
    F::Sha1,
    F::Sha256,
    F::Sha384,
    F::Sha512,
    F::StrLang,
    F::StrLangDir,
    F::StrDt,
    F::IsIri,
    F::IsBlank,
    F::IsLiteral,
    F::IsNumeric,
    F::HasLang,
    F::HasLangDir,
    F::Regex,
    F::Triple,
    F::Subject,
    F::Predicate,
    F::Object,
    F::IsTriple,
];

/// Converts a query.
pub fn query(query: &Query) -> spargebra::Query {
    let dataset = query.dataset.as_ref().map(dataset);
    let base_iri = query.base.as_ref().map(|base| base.parse().expect("a base is an IRI"));
    let pattern = pattern(&query.pattern);
    match &query.form {
        Form::Select => spargebra::Query::Select { dataset, pattern, base_iri },
        Form::Ask => spargebra::Query::Ask { dataset, pattern, base_iri },
        Form::Construct(template) => {
            let template = template.iter().map(triple).collect();
            spargebra::Query::Construct { template, dataset, pattern, base_iri }
        }
        Form::ConstructQuads(_) => unreachable!("only the standard's grammar is compared"),
        Form::Describe(resources, _) => {
            let variables = vec![Variable::new_unchecked("#resource")];
            let bindings = resources.iter().map(|iri| vec![Some(iri.clone().into())]).collect();
            let pattern = P::Union {
                left: Box::new(pattern),
                right: Box::new(P::Values { variables, bindings }),
            };
            spargebra::Query::Describe { dataset, pattern, base_iri }
        }
    }
}

/// Converts FROM or USING.
pub fn dataset(dataset: &Dataset) -> theirs::QueryDataset {
    theirs::QueryDataset { default: dataset.default.clone(), named: dataset.named.clone() }
}

/// Converts a pattern.
pub fn pattern(ours: &Pattern) -> P {
    let boxed = |inner: &Pattern| Box::new(pattern(inner));
    match ours {
        Pattern::Triples(triples) => P::Bgp { patterns: triples.iter().map(triple).collect() },
        Pattern::Path(way) => P::Path {
            subject: term(&way.subject),
            path: path(&way.path),
            object: term(&way.object),
        },
        Pattern::Values(Values { variables, rows, cells }) => {
            let ground = |cell: &Option<Term>| {
                cell.clone().map(|term| GroundTerm::try_from(term).expect("no blank node"))
            };
            let row = |row: usize| {
                cells[row * variables.len()..][..variables.len()].iter().map(ground).collect()
            };
            P::Values { variables: variables.clone(), bindings: (0..*rows).map(row).collect() }
        }
        Pattern::Sequence(elements) => elements.iter().fold(P::default(), element),
        Pattern::Union(branches) => {
            nested(branches.iter().map(pattern), |left, right| P::Union { left, right })
        }
        Pattern::Filter(inner, conditions) => P::Filter {
            expr: nested(conditions.iter().map(expression), E::And),
            inner: boxed(inner),
        },
        Pattern::Graph(graph, inner) => P::Graph { name: name(graph), inner: boxed(inner) },
        Pattern::Service(endpoint, inner, service) => {
            P::Service { name: name(endpoint), inner: boxed(inner), silent: service.is_silent }
        }
        Pattern::Group(inner, keys, aggregates) => {
            let aggregates =
                aggregates.iter().map(|(result, ours)| (result.clone(), aggregate(ours))).collect();
            P::Group { inner: boxed(inner), variables: keys.clone(), aggregates }
        }
        Pattern::OrderBy(inner, keys) => {
            let key = |key: &OrderKey| match key.descends {
                true => theirs::OrderExpression::Desc(expression(&key.expression)),
                false => theirs::OrderExpression::Asc(expression(&key.expression)),
            };
            P::OrderBy { inner: boxed(inner), expression: keys.iter().map(key).collect() }
        }
        Pattern::Project(inner, variables) => {
            P::Project { inner: boxed(inner), variables: variables.clone() }
        }
        Pattern::Distinct(inner) => P::Distinct { inner: boxed(inner) },
        Pattern::Reduced(inner) => P::Reduced { inner: boxed(inner) },
        Pattern::Slice(inner, start, length) => {
            P::Slice { inner: boxed(inner), start: *start, length: *length }
        }
    }
}

fn element(before: P, element: &Element) -> P {
    let left = Box::new(before);
    match element {
        Element::Join(right) if *left == P::default() => pattern(right),
        Element::Join(right) => P::Join { left, right: Box::new(pattern(right)) },
        Element::Optional(right, conditions) => {
            let expression =
                (!conditions.is_empty()).then(|| nested(conditions.iter().map(expression), E::And));
            P::LeftJoin { left, right: Box::new(pattern(right)), expression }
        }
        Element::Lateral(_) => unreachable!("the other parser refuses LATERAL"),
        Element::Minus(right) => P::Minus { left, right: Box::new(pattern(right)) },
        Element::Bind(variable, value) => {
            P::Extend { inner: left, variable: variable.clone(), expression: expression(value) }
        }
    }
}

/// A list as a tree that leans to the left.
fn nested<T>(items: impl Iterator<Item = T>, join: fn(Box<T>, Box<T>) -> T) -> T {
    items.reduce(|left, right| join(Box::new(left), Box::new(right))).expect("lists are not empty")
}

/// Converts a triple pattern.
pub fn triple(triple: &TriplePattern) -> terms::TriplePattern {
    terms::TriplePattern {
        subject: term(&triple.subject),
        predicate: name(&triple.predicate),
        object: term(&triple.object),
    }
}

fn term(term: &TermPattern) -> terms::TermPattern {
    match term {
        TermPattern::Variable(variable) => variable.clone().into(),
        TermPattern::Iri(iri) => iri.clone().into(),
        TermPattern::Blank(node) => node.clone().into(),
        TermPattern::Literal(literal) => literal.clone().into(),
        TermPattern::Triple(inner) => triple(inner).into(),
    }
}

/// Converts a predicate or the name of a graph.
pub fn name(name: &Name) -> NamedNodePattern {
    match name {
        Name::Variable(variable) => variable.clone().into(),
        Name::Iri(iri) => iri.clone().into(),
    }
}

fn path(ours: &Path) -> PropertyPathExpression {
    use PropertyPathExpression as Theirs;
    match ours {
        Path::Iri(iri) => Theirs::NamedNode(iri.clone()),
        Path::Except(iris) => Theirs::NegatedPropertySet(iris.clone()),
        Path::Reverse(inner) => Theirs::Reverse(Box::new(path(inner))),
        Path::Sequence(parts) => nested(parts.iter().map(path), Theirs::Sequence),
        Path::Alternative(parts) => nested(parts.iter().map(path), Theirs::Alternative),
        Path::ZeroOrMore(inner) => Theirs::ZeroOrMore(Box::new(path(inner))),
        Path::OneOrMore(inner) => Theirs::OneOrMore(Box::new(path(inner))),
        Path::ZeroOrOne(inner) => Theirs::ZeroOrOne(Box::new(path(inner))),
    }
}

fn aggregate(aggregate: &Aggregate) -> theirs::AggregateExpression {
    use theirs::AggregateFunction as Theirs;
    let distinct = aggregate.distinct;
    let name = match &aggregate.function {
        AggregateFunction::Count => Theirs::Count,
        AggregateFunction::Sum => Theirs::Sum,
        AggregateFunction::Avg => Theirs::Avg,
        AggregateFunction::Min => Theirs::Min,
        AggregateFunction::Max => Theirs::Max,
        AggregateFunction::Sample => Theirs::Sample,
        AggregateFunction::GroupConcat(separator) => Theirs::GroupConcat {
            separator: Some(separator.clone()).filter(|separator| separator != " "),
        },
        AggregateFunction::Named(iri) => Theirs::Custom(iri.clone()),
    };
    match &aggregate.argument {
        Some(argument) => {
            theirs::AggregateExpression::FunctionCall { name, expr: expression(argument), distinct }
        }
        None => theirs::AggregateExpression::CountSolutions { distinct },
    }
}

fn expression(ours: &Expression) -> E {
    let boxed = |inner: &Expression| Box::new(expression(inner));
    let list = |list: &[Expression]| list.iter().map(expression).collect();
    match ours {
        Expression::Variable(variable) => variable.clone().into(),
        Expression::Iri(iri) => iri.clone().into(),
        Expression::Literal(literal) => literal.clone().into(),
        Expression::Or(operands) => nested(operands.iter().map(expression), E::Or),
        Expression::And(operands) => nested(operands.iter().map(expression), E::And),
        Expression::Not(operand) => E::Not(boxed(operand)),
        Expression::Plus(operand) => E::UnaryPlus(boxed(operand)),
        Expression::Minus(operand) => E::UnaryMinus(boxed(operand)),
        Expression::Compare(sign, operands) => {
            operator(*sign)(boxed(&operands[0]), boxed(&operands[1]))
        }
        Expression::Arithmetic(first, rest) => {
            rest.iter().fold(expression(first), |left, (sign, right)| {
                operator(*sign)(Box::new(left), boxed(right))
            })
        }
        Expression::In(operand, values) => E::In(boxed(operand), list(values)),
        Expression::Exists(inner) => E::Exists(Box::new(pattern(inner))),
        Expression::Unknown(iri, arguments) => {
            E::FunctionCall(F::Custom(iri.clone()), list(arguments))
        }
        Expression::Call(function, arguments) => match (function.name.as_str(), &arguments[..]) {
            ("BOUND", [Expression::Variable(variable)]) => E::Bound(variable.clone()),
            ("IF", [condition, then, otherwise]) => {
                E::If(boxed(condition), boxed(then), boxed(otherwise))
            }
            ("sameTerm", [a, b]) => E::SameTerm(boxed(a), boxed(b)),
            ("COALESCE", _) => E::Coalesce(list(arguments)),
            (name, _) => {
                let keyword = FUNCTIONS
                    .into_iter()
                    .find(|theirs| theirs.to_string().eq_ignore_ascii_case(name));
                let function =
                    keyword.unwrap_or_else(|| F::Custom(oxrdf::NamedNode::new_unchecked(name)));
                E::FunctionCall(function, list(arguments))
            }
        },
    }
}

fn operator(operator: Operator) -> fn(Box<E>, Box<E>) -> E {
    match operator {
        Operator::Equal => E::Equal,
        Operator::Less => E::Less,
        Operator::LessOrEqual => E::LessOrEqual,
        Operator::Greater => E::Greater,
        Operator::GreaterOrEqual => E::GreaterOrEqual,
        Operator::Add => E::Add,
        Operator::Subtract => E::Subtract,
        Operator::Multiply => E::Multiply,
        Operator::Divide => E::Divide,
    }
}
