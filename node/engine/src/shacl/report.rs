//! Turns findings into the standard report.

use super::check::{Finding, Findings};
use super::graph::{boolean, lexical, sh};
use super::model::{Shape, Shapes, Sparql, Test, VALUE};
use super::validator::{Validator, sorted};
use crate::ids::UNBOUND;
use crate::provider::terms_with;
use crate::{Id, Result};
use beam_rdf::convert::from_oxrdf;
use beam_sparql::algebra::Path;
use beam_wire::command::Builder;
use beam_wire::shacl::shown;
use beam_wire::{Term, TermId};
use oxrdf::NamedNodeRef;
use oxrdf::vocab::rdf;

/// A result, in terms.
#[derive(Clone, PartialEq)]
pub struct Outcome {
    source: [usize; 2],
    pub focus: Term,
    pub value: Option<Term>,
    /// None for the path of the shape.
    pub path: Option<Term>,
    /// Those that a query has made of the data.
    pub messages: Vec<Term>,
}

impl Outcome {
    pub fn shape<'s>(&self, shapes: &'s Shapes) -> &'s Shape {
        &shapes.all[self.source[0]]
    }

    /// The triple that gives the focus node its value, if the path is one property.
    pub fn fact(&self, shapes: &Shapes) -> Option<[TermId; 3]> {
        let predicate = match (&self.path, &self.shape(shapes).path) {
            (Some(own), _) => TermId::of(own),
            (None, Some(Path::Iri(property))) => shapes.steps[property].0,
            _ => return None,
        };
        Some([TermId::of(&self.focus), predicate, TermId::of(self.value.as_ref()?)])
    }

    pub fn bytes(&self) -> usize {
        let terms = self.messages.iter().chain([&self.focus]).chain(&self.value).chain(&self.path);
        size_of::<Outcome>() + terms.map(Builder::bytes_of_term).sum::<usize>()
    }
}

impl Validator<'_> {
    /// The first of some findings, in an order that does not depend on how the facts are stored.
    pub async fn outcomes(&self, findings: Findings, count_max: usize) -> Result<Vec<Outcome>> {
        let ids_of = |own: &Finding| {
            Vec::from_iter([own.focus, own.value, own.path].iter().chain(&own.row).copied().filter(|id| *id != UNBOUND))
        };
        let mut keyed = Vec::new();
        for (_, finding) in findings {
            keyed.push((self.cx.ids.term_ids(&ids_of(&finding))?, finding));
            self.cx.work(0).await;
        }
        keyed.sort_unstable_by(|a, b| (&a.0, a.1.source).cmp(&(&b.0, b.1.source)));
        keyed.truncate(count_max);
        let ids = sorted(keyed.iter().flat_map(|(_, finding)| ids_of(finding)));
        let terms = terms_with(self.cx, ids.clone()).await?;
        let term = |id: &Id| from_oxrdf(terms[ids.binary_search(id).ok()?].clone()).ok();
        let meter = self.cx.meter("its results");
        let outcome = |(_, Finding { source, focus, value, path, row })| {
            let shape = &self.shapes.all[source[0]];
            let messages = match &shape.constraints[source[1]].test {
                Test::Sparql(sparql) => {
                    messages(sparql, &shape.messages, &Vec::from_iter(row.iter().map(term)), term(&value).as_ref())
                }
                _ => Vec::new(),
            };
            let focus = term(&focus).ok_or_else(crate::QueryError::term_missing)?;
            let outcome = Outcome {
                source,
                focus,
                value: term(&value),
                path: term(&path).filter(|own| matches!(own, Term::Iri(_))),
                messages,
            };
            meter.take(outcome.bytes()).map(|()| outcome)
        };
        keyed.into_iter().map(outcome).collect()
    }
}

/// `?message`, or else the templates with the values of a row. A value is never taken for a template.
fn messages(sparql: &Sparql, of_shape: &[Term], row: &[Option<Term>], at_fault: Option<&Term>) -> Vec<Term> {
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
    let mut messages = if sparql.messages.is_empty() { of_shape } else { &sparql.messages }.to_vec();
    for message in &mut messages {
        if let Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } = message {
            *lexical =
                lexical.split_inclusive('}').map(|piece| filled(piece).unwrap_or_else(|| piece.into())).collect();
        }
    }
    messages
}

/// The triples of a report.
pub fn triples(
    shapes: &Shapes,
    conforms: bool,
    results: Vec<Outcome>,
) -> Box<dyn Iterator<Item = [Term; 3]> + Send + '_> {
    let about_report = |predicate, object| [Term::Blank("report".into()), predicate, object];
    let node = |number: usize| Term::Blank(format!("result{number}"));
    let head = [about_report(iri(rdf::TYPE), sh("ValidationReport")), about_report(sh("conforms"), boolean(conforms))];
    let links = (1..=results.len()).map(move |number| about_report(sh("result"), node(number)));
    let results = (1..).zip(results).flat_map(move |(number, result)| {
        let mut path = PathTriples { number, nodes: 0, triples: Vec::new() };
        let properties = properties(shapes, result, &mut path);
        properties.into_iter().map(move |(predicate, object)| [node(number), predicate, object]).chain(path.triples)
    });
    Box::new(head.into_iter().chain(links).chain(results))
}

fn properties(shapes: &Shapes, result: Outcome, paths: &mut PathTriples) -> Vec<(Term, Term)> {
    let shape = &shapes.all[result.source[0]];
    let constraint = &shape.constraints[result.source[1]];
    let single = [
        ("focusNode", Some(result.focus)),
        ("resultPath", result.path.or_else(|| Some(paths.add(shape.path.as_ref()?)))),
        ("value", result.value),
        ("resultSeverity", Some(shape.severity.clone())),
        ("sourceConstraintComponent", Some(constraint.component.clone())),
        ("sourceShape", Some(shape.node.clone())),
        ("sourceConstraint", if let Test::Sparql(sparql) = &constraint.test { sparql.source.clone() } else { None }),
    ];
    let messages = [result.messages, shape.messages.clone()].into_iter().find(|messages| !messages.is_empty());
    let messages = messages.unwrap_or_else(|| vec![Term::string(&constraint.expects)]);
    let mut properties = vec![(iri(rdf::TYPE), sh("ValidationResult"))];
    properties.extend(single.into_iter().filter_map(|(name, value)| Some((sh(name), value?))));
    properties.extend(messages.into_iter().map(|message| (sh("resultMessage"), message)));
    properties
}

/// The path of the result with this number.
struct PathTriples {
    number: usize,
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
        let node = Term::Blank(format!("result{}path{}", self.number, self.nodes));
        self.triples.extend(properties.map(|(predicate, object)| [node.clone(), predicate, object]));
        node
    }
}

fn iri(node: NamedNodeRef<'_>) -> Term {
    Term::Iri(node.as_str().into())
}
