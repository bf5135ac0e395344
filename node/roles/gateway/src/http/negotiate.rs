//! Content negotiation: by the parameter `format`, or else by quality values (RFC 9110, section
//! 12).
//!
//! The URLs of Fuseki and RDF4J have the formats of these stores, too. Like Fuseki, its URLs answer
//! in a default format if a request accepts none.

use crate::http::parameters::Parameters;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use beam_engine::Peer;
use beam_rdf::format::Format;
use beam_rdf::write::RowFormat;
use hyper::HeaderMap;
use hyper::header::{ACCEPT, HeaderName};

/// Values of Content-Type with their formats. Of equally acceptable ones, the first is used.
pub type Offers<F> = [(&'static str, F)];

/// The values of `format` for each offer. Messages list the first.
type Names<F> = [(&'static [&'static str], (&'static str, F))];

/// For SELECT and ASK.
pub const ROWS: &Offers<RowFormat> = &[
    ("application/sparql-results+json", RowFormat::Json),
    ("application/sparql-results+xml", RowFormat::Xml),
    ("text/tab-separated-values; charset=utf-8", RowFormat::Tsv),
    ("text/csv; charset=utf-8", RowFormat::Csv),
    ("application/json", RowFormat::Json),
    ("application/xml", RowFormat::Xml),
    ("application/csv", RowFormat::Csv),
    ("text/tsv; charset=utf-8", RowFormat::Tsv),
    ("text/json; charset=utf-8", RowFormat::Json),
    ("text/xml; charset=utf-8", RowFormat::Xml),
];

const ROW_NAMES: &Names<RowFormat> = &[
    (&["json", "srj"], ROWS[0]),
    (&["xml", "srx"], ROWS[1]),
    (&["tsv"], ROWS[2]),
    (&["csv"], ROWS[3]),
    (&["spreadsheet"], (ROWS[3].0, RowFormat::Spreadsheet)),
];

/// For graphs, in both directions.
pub const GRAPHS: &Offers<Format> = &[
    ("text/turtle; charset=utf-8", Format::Turtle),
    ("application/n-triples", Format::NTriples),
    ("application/n-quads", Format::NQuads),
    ("application/trig", Format::TriG),
    ("application/rdf+xml", Format::RdfXml),
    ("application/ld+json", Format::JsonLd),
    ("application/x-turtle", Format::Turtle),
    ("text/plain; charset=utf-8", Format::NTriples),
    ("application/json", Format::JsonLd),
    ("application/xml", Format::RdfXml),
    ("application/turtle", Format::Turtle),
    // Turtle is a subset of N3. What N3 has beyond it is an error of syntax.
    ("text/n3; charset=utf-8", Format::Turtle),
    ("text/rdf+n3; charset=utf-8", Format::Turtle),
    ("application/n3", Format::Turtle),
    ("application/x-ntriples", Format::NTriples),
    ("application/ntriples", Format::NTriples),
    ("text/n-triples; charset=utf-8", Format::NTriples),
    ("text/ntriples; charset=utf-8", Format::NTriples),
    ("application/x-nquads", Format::NQuads),
    ("application/nquads", Format::NQuads),
    ("text/x-nquads; charset=utf-8", Format::NQuads),
    ("text/n-quads; charset=utf-8", Format::NQuads),
    ("text/nquads; charset=utf-8", Format::NQuads),
    ("application/x-trig", Format::TriG),
    ("text/trig; charset=utf-8", Format::TriG),
    ("text/xml; charset=utf-8", Format::RdfXml),
    ("application/x-json+ld", Format::JsonLd),
];

const GRAPH_NAMES: &Names<Format> = &[
    (&["turtle", "ttl", "n3"], GRAPHS[0]),
    (&["ntriples", "n-triples", "nt"], GRAPHS[1]),
    (&["nquads", "n-quads", "nq"], GRAPHS[2]),
    (&["trig"], GRAPHS[3]),
    (&["rdfxml", "rdf+xml", "rdf/xml", "rdf-xml", "rdf", "xml"], GRAPHS[4]),
    (&["jsonld", "json-ld", "json"], GRAPHS[5]),
];

/// RDF4J's binary RDF. Its Java client sends it, and may have no parser for another format.
pub const BINARY_RDF: &str = "application/x-binary-rdf";

/// The word `true` or `false`, which GraphDB's client may ask for.
const BOOLEAN: &str = "text/boolean";

/// What Fuseki's URLs add for rows.
const FUSEKI_ROWS: &Offers<RowFormat> = &[
    ("text/plain; charset=utf-8", RowFormat::Table),
    ("application/sparql-results+thrift", RowFormat::Thrift),
];
const FUSEKI_ROW_NAMES: &Names<RowFormat> =
    &[(&["text"], FUSEKI_ROWS[0]), (&["sparql"], ROWS[1]), (&["thrift"], FUSEKI_ROWS[1])];

const THRIFT: (&str, Syntax) = ("application/rdf+thrift", Syntax::Thrift);
const RDF_JSON: (&str, Syntax) = ("application/rdf+json", Syntax::RdfJson);

/// How facts are written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    Text(Format),
    Binary,
    Thrift,
    RdfJson,
}

impl Syntax {
    pub fn has_graphs(self) -> bool {
        !matches!(self, Syntax::Text(Format::NTriples | Format::Turtle | Format::RdfXml))
    }
}

/// The formats in which one result can be sent.
struct Menu<F> {
    offers: Vec<(&'static str, F)>,
    names: Vec<(&'static [&'static str], (&'static str, F))>,
    /// For a request that accepts none of the offers.
    fallback: Option<(&'static str, F)>,
}

impl<F: Copy + PartialEq> Menu<F> {
    fn only(mut self, is_offered: impl Fn(F) -> bool) -> Menu<F> {
        self.offers.retain(|(_, format)| is_offered(*format));
        self.names.retain(|(_, (_, format))| is_offered(*format));
        self.fallback =
            self.fallback.map(|own| if is_offered(own.1) { own } else { self.offers[0] });
        self
    }

    fn choose(&self, exchange: &Exchange<'_>) -> Result<(&'static str, F), Problem> {
        match named(&exchange.parameters, &self.names, &self.offers)? {
            Some(offer) => Ok(offer),
            None => choose(&exchange.head.headers, &self.offers)
                .or_else(|refusal| self.fallback.ok_or(refusal)),
        }
    }
}

fn of_rows(exchange: &Exchange<'_>) -> Menu<RowFormat> {
    match exchange.peer() {
        Some(Peer::Fuseki) => Menu {
            offers: [ROWS, FUSEKI_ROWS].concat(),
            names: [ROW_NAMES, FUSEKI_ROW_NAMES].concat(),
            fallback: Some(ROWS[1]),
        },
        _ => Menu { offers: ROWS.into(), names: ROW_NAMES.into(), fallback: None },
    }
}

fn of_facts(exchange: &Exchange<'_>) -> Menu<Syntax> {
    let text = |(media_type, format)| (media_type, Syntax::Text(format));
    let offers = GRAPHS.iter().copied().map(text).collect();
    let names = GRAPH_NAMES.iter().map(|(names, offer)| (*names, text(*offer))).collect();
    let mut menu = Menu { offers, names, fallback: None };
    match exchange.peer() {
        Some(Peer::Fuseki) => {
            menu.offers.extend([THRIFT, RDF_JSON]);
            menu.names.extend([
                (&["text"][..], text(GRAPHS[0])),
                (&["json-rdf"], RDF_JSON),
                (&["thrift"], THRIFT),
            ]);
            menu.fallback = Some(text(GRAPHS[0]));
        }
        Some(Peer::Rdf4j) => menu.offers.extend([(BINARY_RDF, Syntax::Binary), RDF_JSON]),
        None => {}
    }
    menu
}

/// The format in which a request wants rows.
pub fn rows(exchange: &Exchange<'_>) -> Result<(&'static str, RowFormat), Problem> {
    of_rows(exchange).choose(exchange)
}

/// The format in which a request wants a boolean; none for a bare word.
pub fn boolean(exchange: &Exchange<'_>) -> Result<(&'static str, Option<RowFormat>), Problem> {
    let (menu, headers) =
        (of_rows(exchange).only(|format| format != RowFormat::Thrift), &exchange.head.headers);
    let is_unnamed = names(&exchange.parameters).next().is_none();
    if is_unnamed
        && choose(headers, &menu.offers).is_err()
        && choose(headers, &[(BOOLEAN, ())]).is_ok()
    {
        return Ok((BOOLEAN, None));
    }
    menu.choose(exchange).map(|(media_type, format)| (media_type, Some(format)))
}

/// The syntax in which a request wants triples.
pub fn triples(exchange: &Exchange<'_>) -> Result<(&'static str, Syntax), Problem> {
    of_facts(exchange).choose(exchange)
}

/// The syntax in which a request wants facts with their graphs. One without graphs is used only if
/// the request prefers it.
pub fn statements(exchange: &Exchange<'_>) -> Result<(&'static str, Syntax), Problem> {
    let mut menu = of_facts(exchange);
    menu.offers
        .sort_by_key(|(_, syntax)| !matches!(syntax, Syntax::Text(_) if syntax.has_graphs()));
    menu.choose(exchange)
}

/// The syntax in which a request to RDF4J's graph store wants one graph. A client of GraphDB that
/// accepts anything expects N-Triples.
pub fn statements_of_graph(exchange: &Exchange<'_>) -> Result<(&'static str, Syntax), Problem> {
    let mut menu = of_facts(exchange);
    menu.offers.sort_by_key(|(_, syntax)| *syntax != Syntax::Text(Format::NTriples));
    menu.choose(exchange)
}

/// The syntax in which a request wants the facts of all graphs. Jena's RDF/JSON has no graphs.
pub fn dataset(exchange: &Exchange<'_>) -> Result<(&'static str, Syntax), Problem> {
    of_facts(exchange)
        .only(|syntax| syntax.has_graphs() && syntax != Syntax::RdfJson)
        .choose(exchange)
}

/// The format in which a request wants a short document of the gateway's own.
pub fn graph(exchange: &Exchange<'_>) -> Result<(&'static str, Format), Problem> {
    named(&exchange.parameters, GRAPH_NAMES, GRAPHS)?
        .map_or_else(|| choose(&exchange.head.headers, GRAPHS), Ok)
}

/// The values of `format`, and of `output`, as Fuseki calls it. Some clients send several, in the
/// hope that one is known.
pub fn names(parameters: &Parameters) -> impl Iterator<Item = &str> {
    parameters
        .all("format")
        .chain(parameters.all("output"))
        .filter(|name| !matches!(*name, "" | "auto"))
}

/// The first offer that the parameters name; none if they name nothing.
fn named<F: Copy>(
    parameters: &Parameters,
    known: &Names<F>,
    offers: &Offers<F>,
) -> Result<Option<(&'static str, F)>, Problem> {
    let Some(first) = names(parameters).next() else { return Ok(None) };
    let offer = |name: &str| {
        // A plus sign that was not encoded has become a space.
        let name = essence(name).replace(' ', "+").to_ascii_lowercase();
        let by_name =
            known.iter().find(|(names, _)| names.contains(&name.as_str())).map(|(_, offer)| *offer);
        by_name
            .or_else(|| offers.iter().find(|(media_type, _)| essence(media_type) == name).copied())
    };
    let unknown = || {
        let known = known.iter().map(|(names, _)| names[0]).collect::<Vec<_>>().join(", ");
        let first: String = first.chars().take(100).collect();
        Problem::not_acceptable(format!("this result has no format {first:?}: use one of {known}"))
    };
    names(parameters).find_map(offer).map(Some).ok_or_else(unknown)
}

/// The offer that the Accept header prefers.
fn choose<F: Copy + PartialEq>(
    headers: &HeaderMap,
    offers: &Offers<F>,
) -> Result<(&'static str, F), Problem> {
    // Programs mostly name one type.
    let mut values = headers.get_all(ACCEPT).into_iter();
    if let (Some(only), None) = (values.next(), values.next())
        && let Some(offer) = offers.iter().find(|(media_type, _)| only == media_type)
    {
        return Ok(*offer);
    }
    let mut ranges = qualities(headers, ACCEPT);
    if ranges.is_empty() {
        ranges.push(("*/*", 1000));
    }
    best(&ranges, offers).ok_or_else(|| {
        Problem::not_acceptable(format!(
            "the Accept header allows no format of this result: use one of {}",
            list(offers)
        ))
    })
}

/// The offer with the highest quality above 0. Each has that of the most specific range that
/// matches it.
pub fn best<F: Copy>(ranges: &[(&str, u16)], offers: &Offers<F>) -> Option<(&'static str, F)> {
    let rated = offers.iter().rev().filter_map(|offer| {
        let matching = ranges
            .iter()
            .filter_map(|(range, quality)| Some((specificity(range, essence(offer.0))?, *quality)));
        let (specificity, quality) = matching.max().filter(|(_, quality)| *quality > 0)?;
        Some(((quality, specificity), *offer))
    });
    rated.max_by_key(|(rating, _)| *rating).map(|(_, offer)| offer)
}

/// The elements of a header, with their qualities in thousandths.
pub fn qualities(headers: &HeaderMap, name: HeaderName) -> Vec<(&str, u16)> {
    let elements = headers
        .get_all(name)
        .into_iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','));
    let quality = |element: &str| {
        let mut parameters = element.split(';').filter_map(|parameter| parameter.split_once('='));
        let given = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("q"));
        let quality = given.and_then(|(_, value)| value.trim().parse::<f32>().ok()).unwrap_or(1.0);
        (quality.clamp(0.0, 1.0) * 1000.0).round() as u16
    };
    elements
        .map(|element| (essence(element), quality(element)))
        .filter(|(range, _)| !range.is_empty())
        .collect()
}

/// Returns how specifically a media range matches an offer, or none if it does not match.
fn specificity(range: &str, offer: &str) -> Option<u8> {
    match range.strip_suffix("/*") {
        _ if matches!(range, "*" | "*/*") => Some(0),
        Some(kind) => offer
            .split_once('/')
            .is_some_and(|(own, _)| own.eq_ignore_ascii_case(kind))
            .then_some(1),
        None => range.eq_ignore_ascii_case(offer).then_some(2),
    }
}

/// A media type without its parameters.
pub fn essence(media_type: &str) -> &str {
    media_type.split(';').next().unwrap_or_default().trim()
}

/// The standard media types, for a message.
pub fn list<F: PartialEq>(offers: &Offers<F>) -> String {
    let is_first =
        |(i, offer): &(usize, &(&str, F))| offers[..*i].iter().all(|earlier| earlier.1 != offer.1);
    offers
        .iter()
        .enumerate()
        .filter(is_first)
        .map(|(_, offer)| offer)
        .map(|(media_type, _)| essence(media_type))
        .collect::<Vec<_>>()
        .join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quality_decides_then_specificity() {
        let table = [
            ("", Some(RowFormat::Json)),
            ("*/*", Some(RowFormat::Json)),
            ("*/*, TEXT/CSV", Some(RowFormat::Csv)),
            ("text/csv;q=0.5, application/sparql-results+xml; Q=0.501", Some(RowFormat::Xml)),
            ("text/*, text/tab-separated-values;q=0", Some(RowFormat::Csv)),
            ("text/csv; charset=utf-8; q=0.1, */*;q=0.2", Some(RowFormat::Json)),
            ("text/html, image/gif, *; q=.2", Some(RowFormat::Json)),
            ("text/turtle", None),
            ("*/*;q=0", None),
        ];
        for (accept, expected) in table {
            let headers = HeaderMap::from_iter([(ACCEPT, accept.parse().unwrap())]);
            assert_eq!(choose(&headers, ROWS).ok().map(|(_, format)| format), expected, "{accept}");
        }
    }
}
