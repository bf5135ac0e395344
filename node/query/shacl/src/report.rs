//! Turns findings into the standard report.

use super::check::{Finding, Findings};
use super::graph::{boolean, lexical, sh};
use super::model::{ConstraintId, Shape, ShapeId, Shapes, Sparql, Test, VALUE, ValueTest};
use super::sets::group;
use super::validator::{Validator, Warnings};
use beam_engine::parts::{UNBOUND, sorted, terms_with};
use beam_engine::{Id, Result};
use beam_rdf::convert::from_oxrdf;
use beam_sparql::algebra::Path;
use beam_wire::command::Builder;
use beam_wire::shacl::{SKIPPED, TRUNCATED, shown};
use beam_wire::{Term, TermId};
use futures::future::BoxFuture;
use oxrdf::NamedNodeRef;
use oxrdf::vocab::rdf;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

/// A result has so many details at most, which nest so deep.
const DETAILS_MAX: usize = 8;
const DETAIL_DEPTH_MAX: usize = 6;
/// So many results of a validation get details. Details count as results here.
const DETAILED_RESULTS_MAX: usize = 10_000;
/// A short report has fewer: so many for each result that it can hold.
const DETAILED_PER_RESULT: usize = 3;

/// A result, in terms.
#[derive(Clone)]
pub struct Outcome<'s> {
    shapes: &'s Shapes,
    pub source: ConstraintId,
    pub focus: Term,
    pub value: Option<Term>,
    /// The path of the result; none for the path of the shape.
    pub path: Option<Term>,
    /// The messages that a query has made of the data.
    pub messages: Vec<Term>,
    /// Why the value does not conform to a nested shape.
    pub details: Vec<Outcome<'s>>,
}

impl Outcome<'_> {
    pub fn shape(&self) -> &Shape {
        &self.shapes.all[self.source.shape]
    }

    /// The triple that gives the focus node its value, if the path is one property.
    pub fn fact(&self) -> Option<[TermId; 3]> {
        let predicate = match (&self.path, &self.shape().path) {
            (Some(own), _) => TermId::of(own),
            (None, Some(Path::Iri(property))) => self.shapes.properties[property].id,
            _ => return None,
        };
        Some([TermId::of(&self.focus), predicate, TermId::of(self.value.as_ref()?)])
    }

    pub fn bytes(&self) -> usize {
        let terms = self.messages.iter().chain([&self.focus]).chain(&self.value).chain(&self.path);
        size_of::<Outcome>()
            + terms
                .map(Builder::bytes_of_term)
                .chain(self.details.iter().map(Outcome::bytes))
                .sum::<usize>()
    }
}

impl<'s> Validator<'_, 's> {
    /// The first of some findings, with their details.
    pub async fn outcomes(&self, findings: Findings, count_max: usize) -> Result<Vec<Outcome<'s>>> {
        let first = self
            .first(findings.into_iter().map(|(_, finding)| finding).collect(), count_max)
            .await?;
        let detailed_max = DETAILED_RESULTS_MAX.min(DETAILED_PER_RESULT * count_max);
        self.with_details(first, 0, detailed_max).await
    }

    /// The order does not depend on how the facts are stored.
    async fn first(&self, findings: Vec<Finding>, count_max: usize) -> Result<Vec<Finding>> {
        let mut keyed = Vec::new();
        for finding in findings {
            keyed.push((self.cx.ids.term_ids(&ids_of(&finding))?, finding));
            self.cx.work(0).await;
        }
        keyed.sort_unstable_by(|a, b| (&a.0, a.1.source).cmp(&(&b.0, b.1.source)));
        Ok(keyed.into_iter().take(count_max).map(|(_, finding)| finding).collect())
    }

    fn with_details(
        &self,
        findings: Vec<Finding>,
        depth: usize,
        detailed_max: usize,
    ) -> BoxFuture<'_, Result<Vec<Outcome<'s>>>> {
        Box::pin(async move {
            let mut outcomes = self.in_terms(&findings).await?;
            if depth == DETAIL_DEPTH_MAX || findings.is_empty() {
                return Ok(outcomes);
            }

            let causes = self.causes(&findings, detailed_max).await?;
            let mut details =
                self.with_details(causes.concat(), depth + 1, detailed_max).await?.into_iter();
            for (outcome, own) in outcomes.iter_mut().zip(&causes) {
                outcome.details.extend(details.by_ref().take(own.len()));
            }
            Ok(outcomes)
        })
    }

    /// For each finding, those of its value under the shapes that it should conform to.
    async fn causes(&self, findings: &[Finding], detailed_max: usize) -> Result<Vec<Vec<Finding>>> {
        let mut positions: BTreeMap<ShapeId, Vec<usize>> = BTreeMap::new();
        for (position, finding) in findings.iter().enumerate() {
            if let Test::Each(ValueTest::Conforms(_, shapes)) =
                &self.shapes.constraint(finding.source).test
                && self.detailed_results.fetch_add(1, Relaxed) < detailed_max
            {
                shapes.iter().for_each(|shape| positions.entry(*shape).or_default().push(position));
            }
        }

        let mut causes = vec![Vec::new(); findings.len()];
        for (shape, positions) in positions {
            let values = sorted(positions.iter().map(|position| findings[*position].value));
            let mut inner = self.check(shape, &values, self.for_report(Warnings::Count)).await?;
            inner.sort_by_key(|(value, _)| *value);
            for position in positions {
                let own = group(&inner, findings[position].value)
                    .iter()
                    .map(|(_, cause)| cause.clone())
                    .collect();
                let room = DETAILS_MAX - causes[position].len();
                causes[position].extend(self.first(own, room).await?);
            }
        }
        Ok(causes)
    }

    async fn in_terms(&self, findings: &[Finding]) -> Result<Vec<Outcome<'s>>> {
        let ids = sorted(findings.iter().flat_map(ids_of));
        let terms = terms_with(self.cx, ids.clone()).await?;
        let term = |id: &Id| from_oxrdf(terms[ids.binary_search(id).ok()?].clone()).ok();

        let meter = self.cx.meter("its results");
        let outcome = |Finding { source, focus, value, path, row }: &Finding| {
            let of_shape = &self.shapes.all[source.shape].messages;
            let messages = match &self.shapes.constraint(*source).test {
                Test::Sparql(sparql) => messages(
                    sparql,
                    of_shape,
                    &Vec::from_iter(row.iter().map(term)),
                    term(value).as_ref(),
                ),
                _ => Vec::new(),
            };
            let outcome = Outcome {
                shapes: self.shapes,
                source: *source,
                focus: term(focus).ok_or_else(beam_engine::QueryError::term_missing)?,
                value: term(value),
                path: term(path).filter(|own| matches!(own, Term::Iri(_))),
                messages,
                details: Vec::new(),
            };
            meter.take(outcome.bytes()).map(|()| outcome)
        };
        findings.iter().map(outcome).collect()
    }
}

fn ids_of(Finding { focus, value, path, row, .. }: &Finding) -> Vec<Id> {
    [focus, value, path].into_iter().chain(row).copied().filter(|id| *id != UNBOUND).collect()
}

/// `?message`, or else the templates with the values of a row. A value is never taken for a
/// template.
fn messages(
    sparql: &Sparql,
    of_shape: &[Term],
    row: &[Option<Term>],
    at_fault: Option<&Term>,
) -> Vec<Term> {
    let value = |name: &str| match name {
        VALUE => at_fault,
        _ => row[sparql.outputs.iter().position(|variable| variable.as_str() == name)?].as_ref(),
    };
    if let Some(message) = value("message") {
        return vec![message.clone()];
    }
    let filled = |piece: &str| {
        let (before, variable) = piece.strip_suffix('}')?.rsplit_once('{')?;
        let value = value(variable.strip_prefix(['?', '$'])?)?;
        Some(format!("{before}{:.200}", lexical(value).map_or_else(|| shown(value), String::from)))
    };
    let mut messages =
        if sparql.messages.is_empty() { of_shape } else { &sparql.messages }.to_vec();
    for message in &mut messages {
        if let Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } = message {
            *lexical = lexical
                .split_inclusive('}')
                .map(|piece| filled(piece).unwrap_or_else(|| piece.into()))
                .collect();
        }
    }
    messages
}

/// The triples of a report.
pub fn triples(
    conforms: bool,
    results: Vec<Outcome<'_>>,
) -> Box<dyn Iterator<Item = [Term; 3]> + Send + '_> {
    let node = |number: usize| Term::Blank(format!("result{number}"));
    let head = [
        about_report(iri(rdf::TYPE), sh("ValidationReport")),
        about_report(sh("conforms"), boolean(conforms)),
    ];
    let links = (1..=results.len()).map(move |number| about_report(sh("result"), node(number)));
    let results = (1..)
        .zip(results)
        .flat_map(|(number, result)| result_triples(format!("result{number}"), result));
    Box::new(head.into_iter().chain(links).chain(results))
}

/// The triples by which a report says what was skipped.
pub fn skipped(reasons: Vec<String>) -> impl Iterator<Item = [Term; 3]> {
    reasons.into_iter().map(|reason| about_report(Term::Iri(SKIPPED.into()), Term::string(reason)))
}

/// The triple by which a report says that it has ended at its limit.
pub fn truncated() -> [Term; 3] {
    about_report(Term::Iri(TRUNCATED.into()), crate::graph::boolean(true))
}

fn about_report(predicate: Term, object: Term) -> [Term; 3] {
    [Term::Blank("report".into()), predicate, object]
}

/// `label` is that of the result's blank node.
fn result_triples(label: String, mut result: Outcome<'_>) -> Vec<[Term; 3]> {
    let about_result = |(predicate, object)| [Term::Blank(label.clone()), predicate, object];
    let details = std::mem::take(&mut result.details);
    let mut path = PathTriples { label: label.clone(), nodes: 0, triples: Vec::new() };
    let mut triples = Vec::from_iter(properties(result, &mut path).into_iter().map(about_result));

    let mut nested = path.triples;
    for (number, detail) in (1..).zip(details) {
        let inner = format!("{label}detail{number}");
        triples.push(about_result((sh("detail"), Term::Blank(inner.clone()))));
        nested.extend(result_triples(inner, detail));
    }
    [triples, nested].concat()
}

fn properties(result: Outcome<'_>, paths: &mut PathTriples) -> Vec<(Term, Term)> {
    let shape = &result.shapes.all[result.source.shape];
    let constraint = result.shapes.constraint(result.source);
    let single = [
        ("focusNode", Some(result.focus)),
        ("resultPath", result.path.or_else(|| Some(paths.add(shape.path.as_ref()?)))),
        ("value", result.value),
        ("resultSeverity", Some(constraint.severity.clone())),
        ("sourceConstraintComponent", Some(constraint.component.clone())),
        ("sourceShape", Some(shape.node.clone())),
        (
            "sourceConstraint",
            if let Test::Sparql(sparql) = &constraint.test { sparql.source.clone() } else { None },
        ),
    ];
    let messages = [&result.messages, &constraint.messages, &shape.messages];
    let messages = messages.into_iter().find(|messages| !messages.is_empty()).cloned();
    let messages = messages.unwrap_or_else(|| vec![Term::string(&constraint.expects)]);
    let mut properties = vec![(iri(rdf::TYPE), sh("ValidationResult"))];
    properties.extend(single.into_iter().filter_map(|(name, value)| Some((sh(name), value?))));
    properties.extend(messages.into_iter().map(|message| (sh("resultMessage"), message)));
    properties
}

/// The path of the result with this label.
struct PathTriples {
    label: String,
    nodes: usize,
    triples: Vec<[Term; 3]>,
}

impl PathTriples {
    fn add(&mut self, path: &Path) -> Term {
        let (name, operand) = match path {
            Path::Iri(property) => return iri(property.as_ref()),
            Path::Sequence(parts) => return self.list(parts),
            Path::Alternative(parts) => ("alternativePath", self.list(parts)),
            Path::Reverse(inner) => ("inversePath", self.add(inner)),
            Path::ZeroOrMore(inner) => ("zeroOrMorePath", self.add(inner)),
            Path::OneOrMore(inner) => ("oneOrMorePath", self.add(inner)),
            Path::ZeroOrOne(inner) => ("zeroOrOnePath", self.add(inner)),
            Path::Except(_) => unreachable!("SHACL has no such path"),
        };
        self.node([(sh(name), operand)])
    }

    fn list(&mut self, parts: &[Path]) -> Term {
        parts.iter().rev().fold(iri(rdf::NIL), |rest, part| {
            let first = self.add(part);
            self.node([(iri(rdf::FIRST), first), (iri(rdf::REST), rest)])
        })
    }

    fn node<const N: usize>(&mut self, properties: [(Term, Term); N]) -> Term {
        self.nodes += 1;
        let node = Term::Blank(format!("{}path{}", self.label, self.nodes));
        self.triples
            .extend(properties.map(|(predicate, object)| [node.clone(), predicate, object]));
        node
    }
}

fn iri(node: NamedNodeRef<'_>) -> Term {
    Term::Iri(node.as_str().into())
}
