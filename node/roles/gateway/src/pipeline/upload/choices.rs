//! The parameters that say how a body with RDF is read: the options of `beam load`, under the same
//! names.

use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::protocols::rdf4j;
use crate::rights::Right;
use beam_engine::Peer;
use beam_rdf::convert::check_iri;
use beam_rdf::label::LabelEncoding;
use beam_rdf::read::{Copies, Encoding, Format, OddTerms};
use beam_rdf::tdb2::Literals;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The names of the parameters. In RDF4J's protocol, `context` names a graph, so `jsonld-context`
/// takes its place there.
pub const PARAMETERS: [&str; 10] = [
    "format",
    "encoding",
    "base",
    "context",
    "jsonld-context",
    "rdf-star",
    "skip-invalid",
    "odd-terms",
    "blank-nodes",
    "literals",
];

/// What a request has chosen.
pub struct Choices {
    pub format: Option<Format>,
    pub encoding: Option<Encoding>,
    pub base: Option<String>,
    /// The names of files of the form, by the URLs of the contexts that they are.
    pub contexts: BTreeMap<String, PathBuf>,
    pub is_rdf_star: bool,
    pub skips_invalid: bool,
    pub odd_terms: OddTerms,
    pub literals: Literals,
    /// Set if the labels of blank nodes name the nodes of the database.
    pub kept_labels: Option<LabelEncoding>,
    /// Set if the other blank nodes are named by the content of their documents.
    pub copies: Option<Copies>,
}

impl Choices {
    pub fn of(exchange: &Exchange<'_>) -> Result<Choices, Problem> {
        // Forms send their empty fields, too.
        let given = |name| {
            exchange.parameters.one(name).map(|value| value.filter(|value| !value.is_empty()))
        };
        let wrong = |name: &str, value: &str, right: &str| {
            Problem::invalid(format!("`{name}` must be {right}, not {value:.100?}"))
        };

        // A client may add the format that it wants for results to all its requests.
        let format = given("format")?.filter(|name| !matches!(*name, "json" | "xml"));
        let star = format.and_then(Format::of_star_name);
        let unknown = |name| wrong("format", name, &format!("one of {}", Format::NAMES.join(", ")));
        let format =
            format.map(|name| Format::from_name(name).or(star).ok_or_else(|| unknown(name)));
        let unknown =
            |name| wrong("encoding", name, "the name of an encoding, such as windows-1252");
        let encoding =
            given("encoding")?.map(|name| Encoding::from_name(name).ok_or_else(|| unknown(name)));
        let base = given("base")?.map(|iri| {
            check_iri(iri)
                .map(|_| iri.to_owned())
                .map_err(|_| wrong("base", iri, "an absolute IRI"))
        });

        let name = if rdf4j::serves(exchange) { "jsonld-context" } else { "context" };
        let contexts = exchange.parameters.all(name).map(|text| match text.rsplit_once('=') {
            Some((url, file)) if check_iri(url).is_ok() => Ok((url.to_owned(), file.into())),
            _ => Err(wrong(name, text, "URL=FILE, with the name of a file of the form")),
        });
        Ok(Choices {
            format: format.transpose()?,
            encoding: encoding.transpose()?,
            base: base.transpose()?,
            contexts: contexts.collect::<Result<_, _>>()?,
            is_rdf_star: is_rdf_star(exchange)? || star.is_some(),
            skips_invalid: exchange.parameters.switch("skip-invalid")?.unwrap_or(false),
            odd_terms: odd_terms(exchange)?,
            literals: literals(exchange)?,
            kept_labels: match given("blank-nodes")? {
                None | Some("new" | "content") => None,
                Some("keep") => Some(LabelEncoding::Plain),
                Some("jena") => Some(LabelEncoding::Jena),
                Some(other) => {
                    return Err(wrong("blank-nodes", other, "new, content, keep or jena"));
                }
            },
            copies: given("blank-nodes")?
                .filter(|value| *value != "new")
                .map(|_| Copies::default()),
        })
    }
}

/// Whether `<< … >>` in a body or an update is a quoted triple. That is RDF4J's meaning.
pub fn is_rdf_star(exchange: &Exchange<'_>) -> Result<bool, Problem> {
    Ok(exchange.parameters.switch("rdf-star")?.unwrap_or(exchange.peer() == Some(Peer::Rdf4j)))
}

/// What the request wants for odd terms. Only an admin may keep them, because other programs may
/// then refuse the database's exports.
pub fn odd_terms(exchange: &Exchange<'_>) -> Result<OddTerms, Problem> {
    match exchange.parameters.one("odd-terms")? {
        None | Some("refuse") => Ok(OddTerms::Refuse),
        Some("repair") => Ok(OddTerms::Repair),
        Some("keep") => exchange.caller.require(Right::KeepOddTerms).map(|()| OddTerms::Keep),
        Some(other) => Err(Problem::invalid(format!(
            "`odd-terms` must be refuse, repair or keep, not {other:?}"
        ))),
    }
}

/// The form in which the request wants its literals stored.
pub fn literals(exchange: &Exchange<'_>) -> Result<Literals, Problem> {
    match exchange.parameters.one("literals")? {
        None | Some("" | "written") => Ok(Literals::Written),
        Some("tdb2") => Ok(Literals::Tdb2),
        Some(other) => {
            Err(Problem::invalid(format!("`literals` must be written or tdb2, not {other:?}")))
        }
    }
}
