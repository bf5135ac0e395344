//! Reads the results of SELECT that other servers send, which may be anything.

use beam_wire::term::DEPTH_MAX;
use json_event_parser::{JsonEvent, SliceJsonParser};
use oxrdf::{BlankNode, NamedOrBlankNode, Term, Variable};
use quick_xml::events::Event;
use sparesults::{QueryResultsFormat, QueryResultsParser, ReaderQueryResultsParserOutput};
use std::collections::HashMap;
use std::io::Cursor;

/// The library recurses into triple terms. Each takes two levels, and the document around them a few.
const LEVELS_MAX: i64 = 2 * DEPTH_MAX as i64 + 6;

/// A cell for each variable that was asked for.
pub type Row = Vec<Option<Term>>;

/// The rows of a result in JSON or XML, each with its size in bytes. The first character shows the format, since endpoints name many
/// types. `number` sets its blank nodes apart from all others.
///
/// # Errors
/// If the body is no such result, is cut off, or is nested too deeply.
pub fn read(
    mut body: Vec<u8>,
    media_type: &str,
    variables: Vec<Variable>,
    number: u64,
) -> Result<impl Iterator<Item = Result<(usize, Row), String>> + use<>, String> {
    let invalid = |why: &dyn std::fmt::Display| {
        format!("the answer is no result of SELECT in JSON or XML: {:.300}", why.to_string())
    };
    let text = body.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(&body).trim_ascii_start();
    let (format, levels) = match text.first() {
        Some(b'{') => (QueryResultsFormat::Json, json_levels(text)),
        Some(b'<') if media_type != "text/html" => (QueryResultsFormat::Xml, xml_levels(text)),
        _ => return Err(invalid(&format!("its type is {media_type:?}. Check the URL of the endpoint"))),
    };
    if levels.map_err(|why| invalid(&why))? > LEVELS_MAX {
        return Err(invalid(&"it is nested too deeply"));
    }
    body.drain(..body.len() - text.len());
    let parsed =
        QueryResultsParser::from_format(format).for_reader(Cursor::new(body)).map_err(|error| invalid(&error))?;
    let ReaderQueryResultsParserOutput::Solutions(solutions) = parsed else {
        return Err(invalid(&"it is that of ASK"));
    };
    let positions =
        Vec::from_iter(variables.iter().map(|wanted| solutions.variables().iter().position(|own| own == wanted)));
    let mut labels = Labels { number, known: HashMap::new() };
    Ok(solutions.map(move |solution| {
        let solution = solution.map_err(|error| invalid(&error))?;
        let row =
            Row::from_iter(positions.iter().map(|position| Some(labels.renamed(solution.get((*position)?)?.clone()))));
        Ok((size_of_val(solution.values()) + size_of_val(&*row), row))
    }))
}

/// The depth of a document. One that is cut off is an error, although the library might return its first rows.
fn json_levels(text: &[u8]) -> Result<i64, String> {
    let mut parser = SliceJsonParser::new(text);
    deepest(|| {
        Ok(match parser.parse_next().map_err(|error| error.to_string())? {
            JsonEvent::StartObject | JsonEvent::StartArray => Some(1),
            JsonEvent::EndObject | JsonEvent::EndArray => Some(-1),
            JsonEvent::Eof => None,
            _ => Some(0),
        })
    })
}

fn xml_levels(text: &[u8]) -> Result<i64, String> {
    let mut reader = quick_xml::Reader::from_reader(text);
    deepest(|| {
        Ok(match reader.read_event().map_err(|error| error.to_string())? {
            Event::Start(_) => Some(1),
            Event::End(_) => Some(-1),
            Event::Eof => None,
            _ => Some(0),
        })
    })
}

fn deepest(mut next_step: impl FnMut() -> Result<Option<i64>, String>) -> Result<i64, String> {
    let mut depth = 0;
    let mut deepest = 0;
    while deepest <= LEVELS_MAX
        && let Some(step) = next_step()?
    {
        depth += step;
        deepest = depth.max(deepest);
    }
    if depth == 0 || deepest > LEVELS_MAX { Ok(deepest) } else { Err("it is cut off".into()) }
}

/// A label holds only within its response.
struct Labels {
    number: u64,
    known: HashMap<BlankNode, usize>,
}

impl Labels {
    fn renamed(&mut self, term: Term) -> Term {
        match term {
            Term::BlankNode(node) => self.node(node).into(),
            Term::Triple(mut triple) => {
                if let NamedOrBlankNode::BlankNode(node) = &mut triple.subject {
                    *node = self.node(node.clone());
                }
                triple.object = self.renamed(triple.object);
                Term::Triple(triple)
            }
            other => other,
        }
    }

    fn node(&mut self, node: BlankNode) -> BlankNode {
        let next = self.known.len();
        BlankNode::new_unchecked(format!("s{:016x}x{:x}", self.number, self.known.entry(node).or_insert(next)))
    }
}
