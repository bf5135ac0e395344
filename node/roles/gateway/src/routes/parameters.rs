//! The parameters that routes know, and what becomes of all others.
//!
//! An ignored parameter may have been meant to restrict a request. So a write refuses all that it
//! does not know. Clients add their own parameters to reads, so a read refuses only those that
//! would restrict it elsewhere, near misses, and bindings that lack their `$`.

use crate::http::parameters::Parameters;
use crate::http::problem::Problem;
use crate::pipeline::upload;

/// Names that belong together. `$` stands for all bound variables.
pub type Names = &'static [&'static str];

/// All routes know these.
const COMMON: Names = &["timeout", "dialect"];
/// The version of a read.
pub const VERSION: Names = &["at", "max-age"];
/// The format of a result.
pub const FORMAT: Names = &["format", "output", "notice"];

/// Queries and updates share these.
const TEXT: Names = &[
    "$",
    "allow-unused-bindings",
    "union-default-graph",
    "infer",
    "reasoning",
    "rdf-star",
    "skip-unusable-geometries",
];
const QUERY_ALONE: Names = &["query", "default-graph-uri", "named-graph-uri"];
const UPDATE_ALONE: Names =
    &["update", "using-graph-uri", "using-named-graph-uri", "delete-from-all-graphs"];
pub const QUERY: &[Names] = &[QUERY_ALONE, TEXT, VERSION, FORMAT];
pub const UPDATE: &[Names] = &[UPDATE_ALONE, TEXT, FORMAT];
pub const QUERY_OR_UPDATE: &[Names] = &[QUERY_ALONE, UPDATE_ALONE, TEXT, VERSION, FORMAT];

/// The graph of a request to a graph store.
pub const GRAPH: Names = &["graph", "default", "dataset"];
const FILES: Names = &["file", "source-url", "allow-empty", "output"];
const POSITION: Names = &["source", "from", "to"];
pub const DOWNLOAD: &[Names] = &[GRAPH, VERSION, FORMAT];
pub const UPLOAD: &[Names] = &[GRAPH, &upload::PARAMETERS, FILES];
pub const PATCH: &[Names] = &[GRAPH, POSITION, &["odd-terms", "literals"]];
pub const UPLOAD_OR_PATCH: &[Names] = &[GRAPH, &upload::PARAMETERS, FILES, POSITION];

/// The facts that the history is about.
pub const SUBSET: Names = &["graph", "subject"];
/// Some transactions of the history.
pub const SPAN: Names = &["after", "until", "load"];

/// The parameters of RDF4J's protocol.
pub mod rdf4j {
    use super::{FORMAT, Names, QUERY_ALONE, TEXT, UPDATE_ALONE, VERSION, upload};

    /// What the clients of RDF4J and GraphDB add to any text.
    const LANGUAGE: Names = &["action", "queryLn", "baseURI", "sameAs"];
    const ROWS: Names = &["limit", "offset", "distinct"];
    const TEMPLATES: Names = &["insert-graph-uri", "remove-graph-uri"];
    const FACTS: Names = &["subj", "pred", "obj", "context", "infer"];
    const GRAPH: Names = &["graph", "default", "infer"];
    const BODY: Names = &["baseURI", "preserveNodeId", "file"];

    pub const QUERY: &[Names] = &[QUERY_ALONE, TEXT, VERSION, FORMAT, LANGUAGE, ROWS];
    pub const UPDATE: &[Names] = &[UPDATE_ALONE, TEXT, FORMAT, LANGUAGE, TEMPLATES];
    pub const READ: &[Names] = &[FACTS, VERSION, FORMAT, ROWS];
    pub const DELETE: &[Names] = &[FACTS];
    pub const UPLOAD: &[Names] = &[&upload::PARAMETERS, BODY];
    pub const READ_GRAPH: &[Names] = &[GRAPH, VERSION, FORMAT, ROWS];
    pub const DELETE_GRAPH: &[Names] = &[GRAPH];
    pub const UPLOAD_GRAPH: &[Names] = &[GRAPH, &upload::PARAMETERS, BODY];
    /// A transaction refuses a version itself, and says why.
    pub const READING_STEP: &[Names] = &[QUERY_ALONE, TEXT, VERSION, FORMAT, LANGUAGE, ROWS, FACTS];
    pub const WRITING_STEP: &[Names] =
        &[UPDATE_ALONE, TEXT, VERSION, FORMAT, LANGUAGE, TEMPLATES, &upload::PARAMETERS, BODY];
    pub const LAST_STEP: &[Names] = &[&["action"], VERSION];
}

/// The names with which a caller chooses data, at some route or by a likely guess.
const RESTRICTING: &[Names] = &[
    &[
        "database",
        "db",
        "repository",
        "default-graph",
        "named-graph",
        "version",
        "since",
        "plan",
        "dry-run",
    ],
    &["default-graph-uri", "named-graph-uri", "using-graph-uri", "using-named-graph-uri"],
    &["subj", "pred", "obj", "context", "limit", "offset"],
    &["predicate", "object", "writer"],
    VERSION,
    GRAPH,
    SUBSET,
    SPAN,
];

/// From this length on, a name with one typo is a near miss.
const TYPO_FROM_CHARS: usize = 5;
/// No longer name is near a known one.
const NAME_BYTES_MAX: usize = 40;
/// Each ignored parameter is compared with all names.
const IGNORED_MAX: usize = 100;

/// What becomes of a parameter that a route does not know.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Unknown {
    Refused,
    /// Only one that may have been meant to restrict the request is refused.
    IgnoredIfHarmless,
}

/// Fails for the first parameter that is not known, and may not be ignored.
pub fn check(parameters: &Parameters, known: &[Names], unknown: Unknown) -> Result<(), Problem> {
    let known = || known.iter().chain([&COMMON]).flat_map(|names| names.iter().copied());
    let is_known =
        |name: &str| known().any(|own| own == name || own == "$" && name.starts_with('$'));
    let may_restrict = |name: &str| {
        let restricting = RESTRICTING.iter().flat_map(|names| names.iter().copied());
        known().chain(restricting).any(|own| is_near(name, own))
    };
    // Forms send their empty fields, too.
    let is_empty_field = |name: &str, value: &str| value.is_empty() && name.ends_with("-graph-uri");

    let others =
        parameters.pairs().filter(|(name, value)| !is_known(name) && !is_empty_field(name, value));
    for (number, (name, value)) in others.enumerate() {
        if is_known("$") && value.starts_with(['<', '"']) && !may_restrict(name) {
            return Err(refusal(name, &format!("to bind a variable, write ${}", shortened(name))));
        }
        if unknown == Unknown::Refused || number == IGNORED_MAX || may_restrict(name) {
            return Err(refusal(name, &advice(name, known())));
        }
    }
    Ok(())
}

/// Case, `-`, `_` and the brackets of lists do not count.
fn is_near(name: &str, other: &str) -> bool {
    if name.len() > NAME_BYTES_MAX {
        return false;
    }
    let [name, other] =
        [name, other].map(|name| name.to_lowercase().replace(['-', '_', '[', ']'], ""));
    name == other || other.len() >= TYPO_FROM_CHARS && strsim::osa_distance(&name, &other) == 1
}

fn refusal(name: &str, advice: &str) -> Problem {
    Problem::invalid(format!("the parameter {:?} is unknown: {advice}", shortened(name)))
}

fn shortened(name: &str) -> String {
    name.chars().take(100).collect()
}

fn advice(name: &str, known: impl Iterator<Item = &'static str>) -> String {
    let mut known = Vec::from_iter(known.filter(|own| *own != "dialect"));
    known.sort_unstable();
    known.dedup();
    match known.iter().find(|own| is_near(name, own)) {
        Some(meant) => format!("write {meant}"),
        None if matches!(name, "database" | "db") => {
            "the URLs of a database begin with /db/NAME".into()
        }
        None => format!("use only {}", known.join(", ").replace('$', "$NAME")),
    }
}
