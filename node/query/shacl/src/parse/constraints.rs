//! The constraint components of SHACL Core.

use super::parameter::Parameter;
use super::{PART_STEPS, Parser, datatypes};
use crate::graph::lexical;
use crate::model::{THIS, Test, VALUE, ValueTest};
use beam_engine::Result;
use beam_engine::parts::Sight;
use beam_sparql::algebra::{Element, Expression, Operator, Path, Pattern};
use beam_wire::shacl::{SH, shown};
use beam_wire::{Term, TermId};
use oxrdf::vocab::xsd;
use oxrdf::{Literal, NamedNode, Variable};

impl<'g> Parser<'g> {
    /// The test of a parameter, and what it expects. None if it states no constraint.
    pub(super) fn test(&mut self, parameter: Parameter<'g>) -> Result<Option<(Test, String)>> {
        let Parameter { graph, shape, name, value } = parameter;
        let named = shown(value);
        let needs_path =
            ["minCount", "maxCount", "uniqueLang", "lessThan", "lessThanOrEquals"].contains(&name);
        if needs_path && graph.one(shape, "path")?.is_none() {
            return Err(graph.wrong(shape, format!("sh:{name} needs an sh:path")));
        }
        Ok(Some(match name {
            "minCount" | "maxCount" => parameter.counted(Vec::new(), "")?,
            "qualifiedMinCount" | "qualifiedMaxCount" => {
                match graph.one(shape, "qualifiedValueShape")? {
                    Some(qualified) => parameter.counted(
                        self.qualified(shape, qualified)?,
                        " that conform to its sh:qualifiedValueShape",
                    )?,
                    None => return Ok(None),
                }
            }
            "hasValue" => (
                Test::Count(1..=usize::MAX, vec![ValueTest::In([TermId::of(value)].into())]),
                format!("must have the value {named}"),
            ),
            "uniqueLang" if graph.is_on(shape, name) => {
                let language = Element::Bind(Variable::new_unchecked(THIS), call("LANG"));
                let pattern =
                    self.add_pattern(Pattern::Sequence(vec![language]), &[VALUE], Sight::Data);
                (
                    Test::UniqueLanguages(pattern),
                    "must have at most one value in each language".into(),
                )
            }
            "equals" => (
                Test::Equals(Path::Iri(self.step(parameter.iri()?))),
                format!("must have the same values as {named}"),
            ),
            "disjoint" => (
                Test::Disjoint(Path::Iri(self.step(parameter.iri()?))),
                format!("must not be a value of {named}, too"),
            ),
            "lessThan" | "lessThanOrEquals" => {
                let (operator, words) = comparison(name);
                let filter = self.add_filter(Expression::Compare(
                    operator,
                    [variable(VALUE), variable(THIS)].into(),
                ));
                (
                    Test::Less(Path::Iri(self.step(parameter.iri()?)), filter),
                    format!("must be {words} each value of {named}"),
                )
            }
            "property"
                if graph.one(value, "path")?.is_none() && !graph.is_on(value, "deactivated") =>
            {
                return Err(parameter.must_be("a shape with an sh:path"));
            }
            "property" => (Test::Property(self.shape(value)?), String::new()),
            "closed" if graph.is_on(shape, name) => {
                let ignored = graph.one(shape, "ignoredProperties")?.map(|value| Parameter {
                    name: "ignoredProperties",
                    value,
                    ..parameter
                });
                let ignored = ignored.map(|list| self.items(list)).transpose()?.unwrap_or_default();
                let lacks_path = |own: &Term| {
                    graph.all(own, "path").next().is_none() && !graph.is_on(own, "deactivated")
                };
                if graph.all(shape, "property").any(lacks_path) {
                    return Err(graph.wrong(
                        shape,
                        "its sh:closed needs an sh:path in each of its properties".to_owned(),
                    ));
                }
                let declared =
                    graph.all(shape, "property").flat_map(|property| graph.all(property, "path"));
                (
                    Test::Closed(declared.chain(ignored).map(TermId::of).collect()),
                    "must not have this property: the shape is closed".into(),
                )
            }
            "js" | "expression" => return Err(parameter.unsupported()),
            _ => {
                return Ok(self
                    .value_test(parameter)?
                    .map(|(test, expects)| (Test::Each(test), expects)));
            }
        }))
    }

    fn value_test(&mut self, parameter: Parameter<'g>) -> Result<Option<(ValueTest, String)>> {
        let named = shown(parameter.value);
        let inner = match parameter.value {
            Term::Blank(_) => format!("of sh:{}", parameter.name),
            _ => named.clone(),
        };
        Ok(Some(match parameter.name {
            "class" => match self
                .graph
                .list(parameter.value)
                .filter(|_| matches!(parameter.value, Term::Blank(_)))
            {
                Some(classes) => (
                    ValueTest::Class(classes.iter().copied().map(TermId::of).collect()),
                    format!("must be an instance of one of {}", listed(&classes)),
                ),
                None => (
                    ValueTest::Class(vec![parameter.node()?]),
                    format!("must be an instance of {named}"),
                ),
            },
            "in" => {
                let items = self.items(parameter)?;
                (
                    ValueTest::In(items.iter().copied().map(TermId::of).collect()),
                    format!("must be one of {}", listed(&items)),
                )
            }
            "node" => (
                ValueTest::Conforms(1..=1, vec![self.shape(parameter.value)?]),
                format!("must conform to the shape {inner}"),
            ),
            "not" => (
                ValueTest::Conforms(0..=0, vec![self.shape(parameter.value)?]),
                format!("must not conform to the shape {inner}"),
            ),
            name @ ("and" | "or" | "xone") => {
                let shapes = self
                    .items(parameter)?
                    .into_iter()
                    .map(|item| self.shape(item))
                    .collect::<Result<Vec<_>>>()?;
                let (range, words) = match name {
                    "and" => (shapes.len()..=shapes.len(), "all"),
                    "or" => (1..=usize::MAX, "at least one"),
                    _ => (1..=1, "exactly one"),
                };
                (
                    ValueTest::Conforms(range, shapes),
                    format!("must conform to {words} of the shapes of sh:{name}"),
                )
            }
            "datatype" => (self.datatype(parameter.iri()?), format!("must be a valid {named}")),
            _ => {
                return Ok(self.condition(parameter)?.map(|(condition, expects)| {
                    (ValueTest::Filter(self.add_filter(condition)), expects)
                }));
            }
        }))
    }

    fn datatype(&mut self, datatype: NamedNode) -> ValueTest {
        let test = if datatypes::is_parsed(datatype.as_str()) {
            ValueTest::Datatype
        } else {
            ValueTest::Filter
        };
        let grammar = datatypes::grammar(datatype.as_str());
        let mut condition = Expression::Compare(
            Operator::Equal,
            [call("DATATYPE"), Expression::Iri(datatype)].into(),
        );
        if let Some(grammar) = grammar {
            let matches =
                Expression::call("REGEX", vec![call("STR"), Expression::Literal(grammar.into())]);
            condition = Expression::And(vec![condition, matches]);
        }
        test(self.add_filter(condition))
    }

    /// The tests that the standard defines by an expression of SPARQL.
    fn condition(&mut self, parameter: Parameter<'g>) -> Result<Option<(Expression, String)>> {
        let Parameter { graph, shape, name, value } = parameter;
        let (operator, words) = comparison(name);
        let compared = |left| {
            Ok::<_, beam_engine::QueryError>(Expression::Compare(
                operator,
                [left, parameter.literal()?].into(),
            ))
        };
        let text = lexical(value).unwrap_or_default();
        Ok(Some(match name {
            "minInclusive" | "minExclusive" | "maxInclusive" | "maxExclusive" => {
                (in_range(operator, parameter.literal()?), format!("must be {words} {text:.200}"))
            }
            "minLength" | "maxLength" => (
                compared(Expression::call("STRLEN", vec![call("STR")]))?,
                format!("must have {words} {} characters", parameter.count()?),
            ),
            "pattern" => {
                let flags = Expression::Literal(Literal::from(
                    graph.one(shape, "flags")?.and_then(lexical).unwrap_or_default(),
                ));
                (
                    Expression::call("REGEX", vec![call("STR"), parameter.literal()?, flags]),
                    format!("must match {text:.200}"),
                )
            }
            "languageIn" => {
                let ranges = self.items(parameter)?;
                let matches = |value: &&'g Term| {
                    Ok(Expression::call(
                        "LANGMATCHES",
                        vec![call("LANG"), Parameter { value, ..parameter }.literal()?],
                    ))
                };
                (
                    any(ranges.iter().map(matches).collect::<Result<_>>()?),
                    format!("must have one of the languages {}", listed(&ranges)),
                )
            }
            "nodeKind" => {
                let kind = |name| match name {
                    "IRI" => Ok((call("isIRI"), "an IRI")),
                    "BlankNode" => Ok((call("isBLANK"), "a blank node")),
                    "Literal" => Ok((call("isLITERAL"), "a literal")),
                    _ => Err(parameter.must_be("a kind of node, such as sh:IRI")),
                };
                let iri = parameter.iri()?;
                let (tests, words): (_, Vec<_>) = iri
                    .as_str()
                    .trim_start_matches(SH)
                    .split("Or")
                    .map(kind)
                    .collect::<Result<_>>()?;
                (any(tests), format!("must be {}", words.join(" or ")))
            }
            _ => return Ok(None),
        }))
    }

    /// With `sh:qualifiedValueShapesDisjoint`, a value that conforms to the shape of a sibling does
    /// not count.
    fn qualified(&mut self, shape: &Term, qualified: &'g Term) -> Result<Vec<ValueTest>> {
        let graph = self.graph;
        let mut tests = vec![ValueTest::Conforms(1..=1, vec![self.shape(qualified)?])];
        if graph.is_on(shape, "qualifiedValueShapesDisjoint") {
            self.meter.spend(PART_STEPS * graph.0.len())?;
            let parents = graph
                .0
                .keys()
                .filter(|parent| graph.all(parent, "property").any(|own| own == shape));
            let siblings = parents
                .flat_map(|parent| graph.all(parent, "property"))
                .flat_map(|own| graph.all(own, "qualifiedValueShape"));
            let others = siblings
                .filter(|own| *own != qualified)
                .map(|own| self.shape(own))
                .collect::<Result<_>>()?;
            tests.push(ValueTest::Conforms(0..=0, others));
        }
        Ok(tests)
    }
}

impl Parameter<'_> {
    fn counted(self, tests: Vec<ValueTest>, which: &str) -> Result<(Test, String)> {
        let count = self.count()?;
        let (operator, words) = comparison(self.name);
        let range = if operator == Operator::LessOrEqual { 0..=count } else { count..=usize::MAX };
        Ok((
            Test::Count(range, tests),
            format!("the number of values{which} must be {words} {count}"),
        ))
    }
}

/// How a value must compare with the parameter of this name.
fn comparison(name: &str) -> (Operator, &'static str) {
    match name {
        "minExclusive" => (Operator::Greater, "greater than"),
        "maxExclusive" | "lessThan" => (Operator::Less, "less than"),
        "minInclusive" | "minLength" | "minCount" | "qualifiedMinCount" => {
            (Operator::GreaterOrEqual, "at least")
        }
        _ => (Operator::LessOrEqual, "at most"),
    }
}

/// Compares `?value` with a bound. If only one of two dateTimes has a zone, the order must hold in
/// every zone, as in XML Schema. The W3C's tests demand that, although SPARQL takes UTC.
fn in_range(operator: Operator, bound: Expression) -> Expression {
    let compare = |operator, left, right| Expression::Compare(operator, [left, right].into());
    let plain = compare(operator, variable(VALUE), bound.clone());
    if !matches!(&bound, Expression::Literal(own) if own.datatype() == xsd::DATE_TIME) {
        return plain;
    }

    let has_no_zone = |time| {
        let zone = Expression::call("TZ", vec![time]);
        compare(Operator::Equal, zone, Expression::Literal("".into()))
    };
    let are_alike =
        compare(Operator::Equal, has_no_zone(variable(VALUE)), has_no_zone(bound.clone()));
    let is_date = compare(Operator::Equal, call("DATATYPE"), Expression::Iri(xsd::DATE.into()));
    let (strictly, inwards) = match operator {
        Operator::Less | Operator::LessOrEqual => (Operator::Less, Operator::Subtract),
        _ => (Operator::Greater, Operator::Add),
    };
    let zones = Expression::Literal(Literal::new_typed_literal("PT14H", xsd::DAY_TIME_DURATION));
    let certain = Expression::Arithmetic(bound.into(), vec![(inwards, zones)]);
    let is_far = compare(strictly, variable(VALUE), certain);
    Expression::And(vec![plain, any(vec![are_alike, is_date, is_far])])
}

fn variable(name: &str) -> Expression {
    Expression::Variable(Variable::new_unchecked(name))
}

/// A function of `?value`.
fn call(keyword: &str) -> Expression {
    Expression::call(keyword, vec![variable(VALUE)])
}

fn any(mut conditions: Vec<Expression>) -> Expression {
    if conditions.len() > 1 {
        Expression::Or(conditions)
    } else {
        conditions.pop().unwrap_or(Expression::Literal(false.into()))
    }
}

fn listed(items: &[&Term]) -> String {
    const SHOWN: usize = 8;
    let more = (items.len() > SHOWN).then(|| "…".into());
    Vec::from_iter(items.iter().copied().take(SHOWN).map(shown).chain(more)).join(", ")
}
