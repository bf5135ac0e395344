//! The structure of expressions: their parts, the patterns of EXISTS, and terms that a filter requires.

use oxrdf::NamedNode;
use oxrdf::vocab::xsd;
use spargebra::algebra::{AggregateExpression, Expression, Function, GraphPattern, OrderExpression};
use std::collections::{BTreeMap, BTreeSet};

/// The expressions that an expression is made of; none for EXISTS.
pub fn children(expression: &Expression) -> Vec<&Expression> {
    match expression {
        Expression::NamedNode(_)
        | Expression::Literal(_)
        | Expression::Variable(_)
        | Expression::Bound(_)
        | Expression::Exists(_) => vec![],
        Expression::UnaryPlus(a) | Expression::UnaryMinus(a) | Expression::Not(a) => vec![a],
        Expression::Or(a, b)
        | Expression::And(a, b)
        | Expression::Equal(a, b)
        | Expression::SameTerm(a, b)
        | Expression::Greater(a, b)
        | Expression::GreaterOrEqual(a, b)
        | Expression::Less(a, b)
        | Expression::LessOrEqual(a, b)
        | Expression::Add(a, b)
        | Expression::Subtract(a, b)
        | Expression::Multiply(a, b)
        | Expression::Divide(a, b) => vec![a, b],
        Expression::If(a, b, c) => vec![a, b, c],
        Expression::In(a, list) => std::iter::once(&**a).chain(list).collect(),
        Expression::Coalesce(list) | Expression::FunctionCall(_, list) => list.iter().collect(),
    }
}

/// As [`children`], to change them.
pub fn children_mut(expression: &mut Expression) -> Vec<&mut Expression> {
    match expression {
        Expression::NamedNode(_)
        | Expression::Literal(_)
        | Expression::Variable(_)
        | Expression::Bound(_)
        | Expression::Exists(_) => vec![],
        Expression::UnaryPlus(a) | Expression::UnaryMinus(a) | Expression::Not(a) => vec![a],
        Expression::Or(a, b)
        | Expression::And(a, b)
        | Expression::Equal(a, b)
        | Expression::SameTerm(a, b)
        | Expression::Greater(a, b)
        | Expression::GreaterOrEqual(a, b)
        | Expression::Less(a, b)
        | Expression::LessOrEqual(a, b)
        | Expression::Add(a, b)
        | Expression::Subtract(a, b)
        | Expression::Multiply(a, b)
        | Expression::Divide(a, b) => vec![a, b],
        Expression::If(a, b, c) => vec![a, b, c],
        Expression::In(a, list) => std::iter::once(&mut **a).chain(list).collect(),
        Expression::Coalesce(list) | Expression::FunctionCall(_, list) => list.iter_mut().collect(),
    }
}

/// The patterns of every EXISTS in an expression, outermost ones only.
pub fn exists(expression: &Expression) -> Vec<&GraphPattern> {
    match expression {
        Expression::Exists(pattern) => vec![pattern],
        _ => children(expression).into_iter().flat_map(exists).collect(),
    }
}

/// The expression of an ordering.
pub fn of_order(order: &OrderExpression) -> &Expression {
    let (OrderExpression::Asc(e) | OrderExpression::Desc(e)) = order;
    e
}

/// The expression of an aggregate, if it has one.
pub fn of_aggregate(aggregate: &AggregateExpression) -> Option<&Expression> {
    match aggregate {
        AggregateExpression::CountSolutions { .. } => None,
        AggregateExpression::FunctionCall { expr, .. } => Some(expr),
    }
}

/// The IRI that an expression always has as its value: a written one, or `IRI("…")`.
pub fn constant_iri(expression: &Expression) -> Option<NamedNode> {
    match expression {
        Expression::NamedNode(iri) => Some(iri.clone()),
        // Relative IRIs, and those that change when they are resolved, are left to the evaluator.
        Expression::FunctionCall(Function::Iri, arguments) => match &arguments[..] {
            [Expression::NamedNode(iri)] => Some(iri.clone()),
            [Expression::Literal(text)] if text.datatype() == xsd::STRING && !text.value().contains("/.") => {
                NamedNode::new(text.value()).ok()
            }
            _ => None,
        },
        _ => None,
    }
}

/// Pairs of variables that are equal in every row for which the expression is true.
pub fn equal_variables(expression: &Expression) -> Vec<[String; 2]> {
    match expression {
        Expression::And(a, b) => [equal_variables(a), equal_variables(b)].concat(),
        Expression::Equal(a, b) | Expression::SameTerm(a, b) => match (&**a, &**b) {
            (Expression::Variable(a), Expression::Variable(b)) => vec![[a.as_str().to_owned(), b.as_str().to_owned()]],
            _ => vec![],
        },
        _ => vec![],
    }
}

/// For some variables, the IRIs that a filter allows: in every row for which the expression is true, the variable is bound to one
/// of them. If the variable is unbound, the comparison is an error, so the expression is not true.
///
/// Literals are not included, because `=` compares values, and a value can have many lexical forms.
pub fn demands(expression: &Expression) -> BTreeMap<String, BTreeSet<String>> {
    match expression {
        Expression::And(a, b) => {
            let mut all = demands(a);
            for (variable, iris) in demands(b) {
                all.entry(variable).and_modify(|a| a.retain(|iri| iris.contains(iri))).or_insert(iris);
            }
            all
        }
        Expression::Or(a, b) => {
            let mut b = demands(b);
            let merge = |(variable, mut iris): (String, BTreeSet<String>)| {
                iris.extend(b.remove(&variable)?);
                Some((variable, iris))
            };
            demands(a).into_iter().filter_map(merge).collect()
        }
        Expression::Equal(a, b) | Expression::SameTerm(a, b) => match (&**a, &**b) {
            (Expression::Variable(v), other) | (other, Expression::Variable(v)) => {
                let iri = constant_iri(other).map(|iri| BTreeSet::from([iri.into_string()]));
                iri.map(|iri| (v.as_str().to_owned(), iri)).into_iter().collect()
            }
            _ => BTreeMap::new(),
        },
        Expression::In(a, list) => {
            let iris = list.iter().map(|e| constant_iri(e).map(NamedNode::into_string));
            match (&**a, iris.collect::<Option<BTreeSet<_>>>()) {
                (Expression::Variable(v), Some(iris)) => BTreeMap::from([(v.as_str().to_owned(), iris)]),
                _ => BTreeMap::new(),
            }
        }
        _ => BTreeMap::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn demanded(filter: &str) -> String {
        let query = spargebra::SparqlParser::new().parse_query(&format!("ASK {{ FILTER({filter}) }}")).unwrap();
        let spargebra::Query::Ask { pattern: GraphPattern::Project { inner, .. }, .. } = query else {
            panic!("{query}")
        };
        let GraphPattern::Filter { expr, .. } = *inner else { panic!("{inner}") };
        demands(&expr).iter().map(|(v, iris)| format!("{v}={iris:?} ")).collect()
    }

    #[test]
    fn only_what_is_sure_is_demanded() {
        assert_eq!(demanded("?x = <a:1>"), r#"x={"a:1"} "#);
        assert_eq!(demanded("sameTerm(<a:1>, ?x) && ?y > 3"), r#"x={"a:1"} "#);
        assert_eq!(demanded("?x IN (<a:1>, <a:2>)"), r#"x={"a:1", "a:2"} "#);
        assert_eq!(demanded("?x = <a:1> || ?x = <a:2>"), r#"x={"a:1", "a:2"} "#);
        assert_eq!(demanded("?x IN (<a:1>, <a:2>) && ?x = <a:2>"), r#"x={"a:2"} "#);
        assert_eq!(demanded("IRI('a:1') = ?x && ?y IN (URI(<a:2>))"), r#"x={"a:1"} y={"a:2"} "#);
        for nothing in [
            "?x = IRI('relative')",
            "?x = IRI('http://a/../b')",
            "?x = <a:1> || ?y = <a:1>",
            "!(?x = <a:1>)",
            "?x = 1",
            "?x IN (<a:1>, 2)",
            "?x = ?y",
            "?x != <a:1>",
        ] {
            assert_eq!(demanded(nothing), "", "{nothing}");
        }
    }
}
