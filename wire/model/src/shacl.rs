//! Reports of SHACL validations, and the error of a write that would break the shapes.

use crate::{CallError, Code, Problem, Term};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The namespace of SHACL.
pub const SH: &str = "http://www.w3.org/ns/shacl#";
/// The predicate by which a report says why a constraint or a target was skipped.
pub const SKIPPED: &str = "urn:beam:skipped";
/// The predicate by which a report says that it has ended at [`RESULTS_MAX`].
pub const TRUNCATED: &str = "urn:beam:truncated";
/// A validation ends with so many results.
pub const RESULTS_MAX: usize = 100_000;

/// The results that the text for people names.
const RESULTS_SHOWN: usize = 5;
/// The lines that it has for one result with its details.
const LINES_OF_RESULT_MAX: usize = 6;
/// Details are read up to this depth.
const DETAIL_DEPTH_MAX: usize = 16;
/// No path of a shape is nested deeper, and none is printed longer.
const PATH_PARTS_MAX: usize = 64;

/// The standard report of a validation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidationReport {
    /// The report as RDF.
    pub triples: Vec<[Term; 3]>,
}

/// One way in which a node breaks a shape.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ValidationResult {
    /// The node that was validated.
    pub focus: Term,
    /// The IRI of a property, or a string with a path in the syntax of SPARQL.
    pub path: Option<Term>,
    /// The value at fault, if it is a single one.
    pub value: Option<Term>,
    /// The first `sh:message` of the shape, or else what the constraint expects.
    pub message: String,
    /// The shape with the constraint.
    pub shape: Term,
    /// The kind of constraint, such as `sh:MinCountConstraintComponent`.
    pub component: Term,
    /// `sh:Violation`, unless the shape has another severity.
    pub severity: Term,
    /// The result's `sh:detail`: the first reasons why the value does not conform to a nested
    /// shape.
    pub details: Vec<ValidationResult>,
}

impl ValidationResult {
    /// Whether its severity is `sh:Warning` or `sh:Info`.
    pub fn is_warning(&self) -> bool {
        is_warning(&self.severity)
    }

    /// Itself, and then each of its details with theirs. The number is the depth, which begins
    /// with 0.
    pub fn with_details(&self) -> Vec<(usize, &ValidationResult)> {
        let details = self.details.iter().flat_map(ValidationResult::with_details);
        [(0, self)].into_iter().chain(details.map(|(depth, detail)| (depth + 1, detail))).collect()
    }
}

/// Whether a severity is `sh:Warning` or `sh:Info`.
pub fn is_warning(severity: &Term) -> bool {
    matches!(severity, Term::Iri(iri) if matches!(iri.strip_prefix(SH), Some("Warning" | "Info")))
}

/// The first object of each subject, by the local name of the predicate.
type Objects<'r> = BTreeMap<(&'r Term, &'r str), &'r Term>;

impl ValidationReport {
    /// Whether the data has no result of any severity.
    pub fn conforms(&self) -> bool {
        self.triples.iter().any(|[_, predicate, object]| {
            local_name(predicate) == "conforms" && text(object) == "true"
        })
    }

    /// A sentence for each constraint or target that `skip-unusable-shapes` has left out.
    pub fn skipped(&self) -> Vec<String> {
        let skipped = self.triples.iter().filter(|[_, predicate, _]| text(predicate) == SKIPPED);
        skipped.map(|[.., reason]| text(reason).to_owned()).collect()
    }

    /// Whether the validation has ended at its limit, so that results may be missing.
    pub fn is_truncated(&self) -> bool {
        self.triples.iter().any(|[_, predicate, _]| text(predicate) == TRUNCATED)
    }

    /// Returns the results of the report.
    pub fn results(&self) -> Vec<ValidationResult> {
        let objects =
            Objects::from_iter(self.triples.iter().rev().map(|[s, p, o]| ((s, local_name(p)), o)));
        let with = |name| {
            self.triples.iter().filter(move |[_, predicate, _]| local_name(predicate) == name)
        };
        let mut details = Details::new();
        with("detail").for_each(|[node, _, detail]| details.entry(node).or_default().push(detail));
        with("result").filter_map(|[.., node]| result(&objects, &mut details, node, 0)).collect()
    }
}

/// The details of each result that has not been read yet.
type Details<'r> = BTreeMap<&'r Term, Vec<&'r Term>>;

fn result<'r>(
    objects: &Objects<'r>,
    details: &mut Details<'r>,
    node: &'r Term,
    depth: usize,
) -> Option<ValidationResult> {
    let get = |name| objects.get(&(node, name)).copied();
    let path = |path: &Term| match path {
        Term::Iri(_) => path.clone(),
        _ => Term::string(path_text(objects, path, "/", PATH_PARTS_MAX)),
    };
    let own = details.remove(node).filter(|_| depth < DETAIL_DEPTH_MAX).unwrap_or_default();
    Some(ValidationResult {
        focus: get("focusNode")?.clone(),
        path: get("resultPath").map(path),
        value: get("value").cloned(),
        message: get("resultMessage").map(text).unwrap_or_default().into(),
        shape: get("sourceShape")?.clone(),
        component: get("sourceConstraintComponent")?.clone(),
        severity: get("resultSeverity")?.clone(),
        details: own
            .into_iter()
            .filter_map(|detail| result(objects, details, detail, depth + 1))
            .collect(),
    })
}

fn path_text(objects: &Objects<'_>, path: &Term, separator: &str, room: usize) -> String {
    let get = |node, name| objects.get(&(node, name)).copied().filter(|_| room > 0);
    let inner = |path, separator| path_text(objects, path, separator, room - 1);
    let operators = [
        ("inversePath", "^", ""),
        ("zeroOrMorePath", "", "*"),
        ("oneOrMorePath", "", "+"),
        ("zeroOrOnePath", "", "?"),
    ];
    if let Some(text) = operators.iter().find_map(|(name, before, after)| {
        Some(format!("{before}{}{after}", inner(get(path, name)?, "/")))
    }) {
        return text;
    }
    if let Some(list) = get(path, "alternativePath") {
        return inner(list, "|");
    }
    let cells = std::iter::successors(Some(path), |cell| get(cell, "rest")).take(room);
    let parts = Vec::from_iter(cells.filter_map(|cell| Some(inner(get(cell, "first")?, "/"))));
    if parts.is_empty() { shown(path) } else { format!("({})", parts.join(separator)) }
}

fn text(term: &Term) -> &str {
    match term {
        Term::Iri(text)
        | Term::Blank(text)
        | Term::Literal { lexical: text, .. }
        | Term::LangLiteral { lexical: text, .. } => text,
        Term::Triple(_) => "a triple term",
    }
}

fn local_name(term: &Term) -> &str {
    text(term).rsplit('#').next().unwrap_or_default()
}

/// The beginning of a term, for a message.
pub fn shown(term: &Term) -> String {
    match term {
        Term::Iri(iri) => format!("<{iri:.200}>"),
        Term::Blank(label) => format!("_:{label:.200}"),
        Term::Literal { lexical, datatype }
            if datatype.ends_with("#integer") && lexical.parse::<i64>().is_ok() =>
        {
            lexical.clone()
        }
        other => format!("{:?}", format!("{:.200}", text(other))),
    }
}

/// Why a write was refused by the shapes of the database.
///
/// An error with the code `Rejected` carries this value as its [`Problem`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The first results.
    pub report: ValidationReport,
    /// The same with only the nodes and values that the write has itself, for a user who may not
    /// read all graphs.
    pub restricted: ValidationReport,
}

impl Violation {
    /// The violation that an error stands for.
    pub fn of(error: &CallError) -> Option<Violation> {
        match &error.problem {
            Some(Problem::Violation(violation)) if error.code == Code::Rejected => {
                Some(Violation::clone(violation))
            }
            _ => None,
        }
    }

    /// Drops all that [`Violation::restricted`] does not have.
    pub fn restrict(self) -> Violation {
        Violation { report: self.restricted.clone(), ..self }
    }
}

impl From<Violation> for CallError {
    fn from(violation: Violation) -> CallError {
        CallError::never(Code::Rejected, violation.to_string())
            .with_problem(Problem::Violation(violation.into()))
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "the data would not conform to the SHACL shapes, so this transaction has changed \
             nothing",
        )?;
        let results = self.report.results();
        let lines = results
            .iter()
            .take(RESULTS_SHOWN)
            .flat_map(|own| own.with_details().into_iter().take(LINES_OF_RESULT_MAX));
        for (depth, ValidationResult { focus, path, value, message, .. }) in lines {
            let terms = Vec::from_iter(
                [focus]
                    .into_iter()
                    .chain(path)
                    .chain(value.iter().filter(|value| *value != focus))
                    .map(shown),
            );
            write!(
                f,
                "\n{}{}: {:.200}",
                "  ".repeat(1 + depth),
                terms.join(" "),
                message.replace(char::is_control, " ")
            )?;
        }
        match results.len() {
            0 => f.write_str(
                "\n  the results are about nodes that it does not name, and are withheld",
            ),
            1..=RESULTS_SHOWN => Ok(()),
            _ => f.write_str("\n  and more"),
        }
    }
}
