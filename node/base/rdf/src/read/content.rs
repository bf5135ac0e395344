//! Recognises a format by the beginning of a text, for files whose names are unknown or wrong.
//!
//! A name stays in force unless the text clearly is something else. So a damaged line of N-Triples
//! is still reported as that, and can be skipped.

use super::lines::LineFormat;
use super::statements::Statements;
use super::{Format, OddTerms, lines};
use beam_wire::env::Sizes;

/// How much of a text is looked at: enough for a licence in comments.
pub(super) const HEAD_BYTES: u64 = 64 << 10;

/// The lines that are searched for the name of a graph.
const LINES_MAX: usize = 100;

/// The extensions of RDF that Beam does not read.
pub(super) const UNREAD: [&str; 8] =
    ["trix", "hdt", "jelly", "rpb", "pbrdf", "hext", "yamlld", "ndjsonld"];

/// What the beginning of a text shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Rdf(Format),
    /// RDF in a format that Beam does not read.
    OtherRdf,
    /// A text that may well be RDF, although its beginning shows no format.
    Doubtful,
    /// RDF/JSON, which is read only under its name.
    RdfJson,
    /// XML that does not mention the namespace of RDF.
    Xml,
    /// JSON without a keyword of JSON-LD.
    Json,
    Html,
    /// CSV or TSV.
    Table,
    /// A known kind of file that is no text.
    Binary(&'static str),
    Unknown,
}

/// Why a text is not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Refusal(Content);

/// The format of a text that begins with `head`. `named` is the format that its name or its media
/// type suggests, and `extension` that of its name.
pub(super) fn choose(
    head: &[u8],
    named: Option<Format>,
    extension: &str,
) -> Result<Format, Refusal> {
    use Format::*;
    let content = Content::of(head);
    match (content, named) {
        // Braces in N3 are formulas, whose triples are not asserted.
        (Content::Rdf(TriG), _) if extension == "n3" => Ok(Turtle),
        (Content::Rdf(NTriples), Some(named @ (NQuads | Turtle | TriG))) => Ok(named),
        (Content::Rdf(Turtle), Some(TriG)) => Ok(TriG),
        (Content::Rdf(Turtle | TriG), Some(named @ (NTriples | NQuads)))
            if !begins_with_directive(head) =>
        {
            Ok(named)
        }
        (Content::Rdf(format), _) => Ok(format),
        _ if UNREAD.contains(&extension) => Err(Refusal(Content::OtherRdf)),
        (Content::Xml, Some(RdfXml)) => Ok(RdfXml),
        (Content::Json, Some(JsonLd)) => Ok(JsonLd),
        // The keywords may follow later, and the parser refuses JSON that holds no RDF.
        (Content::Json, _) if extension == "json" => Ok(JsonLd),
        (Content::Unknown, Some(named)) => Ok(named),
        (Content::Unknown, None) if matches!(extension, "csv" | "tsv") => {
            Err(Refusal(Content::Table))
        }
        (Content::Unknown | Content::Table, None) if is_doubtful(head) => {
            Err(Refusal(Content::Doubtful))
        }
        _ => Err(Refusal(content)),
    }
}

/// Whether comments fill the whole head of a text, or half of its first lines are facts.
fn is_doubtful(head: &[u8]) -> bool {
    if head.contains(&0) {
        return false;
    }
    let text = String::from_utf8_lossy(head);
    let lines = Vec::from_iter(statement_lines(&text).take(LINES_MAX));
    let facts = lines.iter().filter(|line| graph_of_line(line).is_some()).count();
    if lines.is_empty() { head.len() as u64 >= HEAD_BYTES } else { 2 * facts >= lines.len() }
}

impl Refusal {
    /// Whether the text may have facts, which a load must not leave out.
    pub(super) fn is_of_rdf(self) -> bool {
        matches!(
            self.0,
            Content::OtherRdf | Content::RdfJson | Content::Doubtful | Content::Binary(_)
        )
    }

    /// `how_to_name` tells the sender how to name a format.
    pub(super) fn message(self, how_to_name: &str) -> String {
        match self.0 {
            Content::Table => "this is a table (CSV or TSV), not RDF: convert it first, for \
                               example with Tarql or an RML mapper"
                .into(),
            Content::OtherRdf => "this is RDF in a format that Beam does not read, such as TriX \
                                  or HDT: convert it to N-Quads first"
                .into(),
            Content::RdfJson => {
                "this is RDF/JSON: give it the extension .rj, or the type application/rdf+json"
                    .into()
            }
            Content::Html => {
                "this is a web page (HTML), not RDF: get the file that it links to".into()
            }
            Content::Binary(kind) => {
                format!("this is {kind}, which Beam does not read: unpack it first, or use zip")
            }
            Content::Xml => format!(
                "this is XML, but it does not begin as RDF/XML does. If it is RDF, {how_to_name}"
            ),
            Content::Json => {
                format!(
                    "this is JSON, but it does not begin as JSON-LD does. If it is RDF, \
                     {how_to_name}"
                )
            }
            Content::Rdf(_) | Content::Doubtful | Content::Unknown => {
                format!(
                    "neither its name nor its content shows an RDF format. If it is RDF, \
                     {how_to_name}"
                )
            }
        }
    }
}

impl Content {
    /// `head` is UTF-8 without a byte-order mark, or not a text at all.
    pub(super) fn of(head: &[u8]) -> Content {
        if head.starts_with(b"$HDT") {
            return Content::OtherRdf;
        }
        if let Some(kind) = binary_kind(head) {
            return Content::Binary(kind);
        }
        let text = String::from_utf8_lossy(head);
        let start = text.trim_start();
        if let Some(content) = markup(start).or_else(|| json(start)) {
            return content;
        }

        // All four formats of lines and statements may begin with a version.
        let version =
            statement_lines(start).next().filter(|line| lines::is_version(line.as_bytes()));
        let start = version.and_then(|line| start.split_once(line)).map_or(start, |(_, rest)| rest);
        let Some(first) = statement_lines(start).next() else { return Content::Unknown };
        if graph_of_line(first).is_some() {
            let has_graph = statement_lines(start)
                .take(LINES_MAX)
                .any(|line| graph_of_line(line) == Some(true));
            if has_graph {
                return Content::Rdf(Format::NQuads);
            }
            // The last line may be cut off.
            let is_complete = (head.len() as u64) < HEAD_BYTES;
            let complete = start
                .rsplit_once(['\n', '\r'])
                .filter(|_| !is_complete)
                .map_or(start, |(lines, _)| lines);
            if statement_lines(complete).take(LINES_MAX).all(|line| graph_of_line(line).is_some()) {
                return Content::Rdf(Format::NTriples);
            }
        }
        if statement_lines(start)
            .take(LINES_MAX)
            .any(|line| line.starts_with("<<") && graph_of_line(line) == Some(true))
        {
            return Content::Rdf(Format::NQuads);
        }
        if is_directive(first) || begins_with_node(first) {
            return Content::Rdf(if has_graphs(start) { Format::TriG } else { Format::Turtle });
        }
        if is_table(start) { Content::Table } else { Content::Unknown }
    }
}

fn binary_kind(head: &[u8]) -> Option<&'static str> {
    match head {
        [b'7', b'z', 0xbc, 0xaf, ..] => Some("a 7z archive"),
        [b'R', b'a', b'r', b'!', 0x1a, ..] => Some("a RAR archive"),
        _ if matches!(head.get(257..263), Some(b"ustar\0" | b"ustar "))
            && head[..100].contains(&0) =>
        {
            Some("a tar archive")
        }
        _ => None,
    }
}

/// An IRI begins with `<`, too, but has no white space.
fn markup(text: &str) -> Option<Content> {
    let (tag, _) = text.strip_prefix('<')?.split_once('>')?;
    let name = tag.split(char::is_whitespace).next().unwrap_or_default();
    let is_declaration =
        name == "?xml" || name.starts_with("!--") || name.eq_ignore_ascii_case("!doctype");
    let declares_namespace =
        tag.split_whitespace().skip(1).any(|attribute| attribute.starts_with("xmlns"));
    let is_root = ["html", "trix"].iter().any(|root| name.eq_ignore_ascii_case(root));
    if !is_declaration && !declares_namespace && !is_root {
        return None;
    }
    let mut tags = text.split('<').skip(1);
    let root = tags.find(|tag| !tag.starts_with(['?', '!'])).unwrap_or_default();
    let root = root.split(|c: char| c == '>' || c.is_whitespace()).next().unwrap_or_default();
    Some(match text.contains("22-rdf-syntax-ns#") {
        _ if root.eq_ignore_ascii_case("html") && !text.contains(":RDF") => Content::Html,
        _ if root.eq_ignore_ascii_case("trix") => Content::OtherRdf,
        true => Content::Rdf(Format::RdfXml),
        false => Content::Xml,
    })
}

fn json(text: &str) -> Option<Content> {
    let object = text.strip_prefix('[').unwrap_or(text).trim_start();
    let members = object.strip_prefix('{')?.trim_start().strip_prefix('"')?;
    let has_keyword =
        ["\"@context\"", "\"@graph\"", "\"@id\""].iter().any(|keyword| text.contains(keyword));
    // A subject, then a predicate, and then the first key of an object.
    let is_rdf_json = matches!(
        Vec::from_iter(members.split('"').step_by(2).take(3))[..],
        [subject, predicate, "type" | "value" | "lang" | "datatype"]
            if subject.contains(':') && predicate.contains(':')
    );
    let without_keyword = if is_rdf_json { Content::RdfJson } else { Content::Json };
    Some(if has_keyword { Content::Rdf(Format::JsonLd) } else { without_keyword })
}

/// The lines that are neither empty nor comments.
fn statement_lines(text: &str) -> impl Iterator<Item = &str> {
    text.split(['\n', '\r'])
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Whether a line of N-Quads names a graph. None if it is no such line.
fn graph_of_line(line: &str) -> Option<bool> {
    if let Some(quad) = super::plain::words(line, true).and_then(super::plain::Words::into_quad) {
        return Some(quad.graph.is_some());
    }
    if lines::has_quoted_triple(line) {
        // Without a graph, the line is Turtle of RDF 1.2, too.
        let quad =
            lines::parse_star(&mut &*line, LineFormat::NQuads, OddTerms::Keep, &mut Vec::new())
                .ok()?;
        return quad.graph.map(|_| true);
    }
    let quads = lines::parse_line(LineFormat::NQuads, line.as_bytes(), &Sizes::default());
    Some(quads.ok()?.first()?.graph.is_some())
}

/// Whether the beginning of a text of Turtle declares a version, which only RDF 1.2 does.
pub(super) fn declares_version(head: &[u8]) -> bool {
    let is_version = |word: &str| word == "@version" || word.eq_ignore_ascii_case("version");
    let text = String::from_utf8_lossy(head);
    let mut prologue = statement_lines(&text)
        .map(|line| (line, line.split([' ', '\t', '"', '\'']).next().unwrap_or_default()));
    prologue
        .find(|(line, word)| is_version(word) || !is_directive(line))
        .is_some_and(|(_, word)| is_version(word))
}

fn begins_with_directive(head: &[u8]) -> bool {
    statement_lines(&String::from_utf8_lossy(head)).next().is_some_and(is_directive)
}

fn is_directive(line: &str) -> bool {
    let keyword = line.split(|c: char| c.is_whitespace() || c == '<').next().unwrap_or_default();
    let is_sparql = ["prefix", "base"].iter().any(|own| own.eq_ignore_ascii_case(keyword))
        && line.contains('<');
    is_sparql
        || ["@prefix", "@base", "@version", "@keywords", "@forAll", "@forSome"].contains(&keyword)
}

/// Without prefixes, a statement begins with an IRI or a blank node. A tag such as `<rdf:RDF>`
/// looks like an IRI.
fn begins_with_node(line: &str) -> bool {
    let line = line.strip_prefix("GRAPH ").unwrap_or(line);
    let iri = line.strip_prefix('<').and_then(|rest| rest.split_once('>')).map(|(iri, _)| iri);
    let goes_on = line.ends_with(['.', ';', ',', '{', '}']);
    let is_iri = iri
        .is_some_and(|iri| !iri.contains(char::is_whitespace) && (goes_on || iri.contains("://")));
    is_iri
        || line.starts_with("_:")
        || (goes_on && (line.starts_with("[] ") || line.starts_with("<<")))
}

/// Whether the first brace opens a graph of TriG, and not a formula of N3.
fn has_graphs(text: &str) -> bool {
    let mut statements = Statements::default();
    while statements.graph().is_none() {
        if statements.next(text.as_bytes(), true).is_none() {
            return false;
        }
    }
    let name = String::from_utf8_lossy(statements.graph().expect("the loop has found it"));
    let words =
        statement_lines(&name).filter(|line| !is_directive(line)).flat_map(str::split_whitespace);
    match words.filter(|word| !word.eq_ignore_ascii_case("graph")).count() {
        0 => !["=>", "<=", "swap/log#"].iter().any(|rule| text.contains(rule)),
        words => words == 1,
    }
}

/// Whether the first two lines have the same number of separators.
fn is_table(text: &str) -> bool {
    let mut lines = statement_lines(text).filter(|line| !line.ends_with(['.', ';']));
    let (Some(header), Some(row)) = (lines.next(), lines.next()) else { return false };
    let is_header =
        statement_lines(text).next() == Some(header) && !header.contains(['<', ':', '[', '{']);
    let fits = |separator: char| {
        header.contains(separator)
            && header.matches(separator).count() == row.matches(separator).count()
    };
    is_header && [',', ';', '\t'].into_iter().any(fits)
}
