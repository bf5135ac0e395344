//! JSON-LD. The whole text must fit into memory, because its meaning can depend on its end.
//!
//! The library needs some fifty times the size of what it is given, and can't be interrupted. So a document that is a list of nodes
//! is given to it in parts (`jsonld/json.rs`), and each part only after an estimate of its cost (`estimate.rs`, `contexts.rs`).
//!
//! Nothing is lost without a word: `skipped.rs` finds what JSON-LD would skip, and `places.rs` where that is. JSON without any fact is an
//! error, unless it says that its graph is empty. Otherwise, the error page of a web service could replace a graph.

mod contexts;
mod estimate;
mod json;
mod places;
mod skipped;
mod sources;

use super::budget::{Budget, Cost, Excess, Facts, PART_MEMORY_BYTES};
use super::text::{Place, Text};
use super::unnamed::Unnamed;
use super::{Found, Invalid, PART_BYTES, Parser, Progress, check, too_large};
use beam_wire::env::Size;
use contexts::Contexts;
use estimate::Estimate;
use json::{Fault, Json, Nodes};
use oxiri::Iri;
use oxjsonld::{JsonLdErrorCode, JsonLdParser, JsonLdRemoteDocument};
use places::{Cursor, Strings};
use skipped::{Sieve, Skip};
pub(super) use sources::Sources;
use std::any::Any;
use std::collections::BTreeSet;
use std::io::Read;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};

/// One call of the library may take this many steps for each byte of memory that it may use.
const STEPS_PER_MEMORY_BYTE: usize = 4;

/// The nodes of a part should have this many times the size of the context that is repeated for them.
const NODES_PER_FRAME: usize = 8;

const EMPTY_GRAPH: &str = "An empty graph is written as []";

pub(super) struct JsonLd {
    text: Text,
    base: Option<Iri<String>>,
    sources: Sources,
    budget: Budget,
    progress: Progress,
    unnamed: Unnamed,
    /// None before the text is read.
    nodes: Option<Nodes>,
    /// How many nodes were parsed.
    done: usize,
    /// How many nodes the next part may have.
    nodes_max: usize,
    /// What the document costs without its nodes, if that is known yet.
    frame_cost: Option<Cost>,
    /// The errors of the document without its nodes, once any part has had an error.
    frame_errors: Option<BTreeSet<String>>,
    /// At the last part that had an error.
    cursor: Cursor,
    /// Whether any fact was found, valid or not.
    has_rdf: bool,
}

/// What the library has found in a part.
struct Parsed<'b> {
    facts: Facts<'b>,
    skips: Vec<Skip>,
    /// The messages about what is not JSON-LD. Their place is unknown.
    errors: Vec<String>,
    /// The message about a context that cannot be read. Without it, the rest has no meaning.
    missing_context: Option<String>,
}

impl Parser for JsonLd {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        if self.nodes.is_none() {
            self.text.fill(self.budget.sizes.get(Size::FilePartBytes) + 1);
            let count = self.text.bytes().len();
            if self.text.has_failed() {
                return self.text.end();
            }
            if self.text.bytes().trim_ascii().is_empty() {
                return Err(Invalid::fatal(None, format!("this is empty, which is not JSON. {EMPTY_GRAPH}")));
            }
            if count > self.budget.sizes.get(Size::FilePartBytes) {
                return Err(Invalid::fatal(
                    None,
                    format!("{}: convert it to N-Quads", too_large("JSON-LD document", &self.budget.sizes)),
                ));
            }
        }
        self.next_part().map_err(|fault| match fault {
            Fault::Invalid(invalid) => invalid,
            Fault::Excess(excess) => Invalid::fatal(None, self.budget.refuse(excess, "JSON-LD object")),
        })
    }
}

impl JsonLd {
    pub(super) fn new(
        base: Option<Iri<String>>,
        sources: Sources,
        text: Box<dyn Read + Send>,
        budget: Budget,
        progress: Progress,
    ) -> JsonLd {
        JsonLd {
            text: Text::new(text),
            base,
            sources,
            budget,
            progress,
            unnamed: Unnamed::default(),
            nodes: None,
            done: 0,
            nodes_max: usize::MAX,
            frame_cost: None,
            frame_errors: None,
            cursor: Cursor::START,
            has_rdf: false,
        }
    }

    /// Parses the next nodes. If they cost too much together, or one of them is not JSON-LD, it returns nothing, and takes half as many
    /// next time.
    fn next_part(&mut self) -> Result<Option<Vec<Found>>, Fault> {
        let text = self.text.bytes();
        let Some(nodes) = &self.nodes else {
            self.nodes = Some(Nodes::of(text, &self.budget)?);
            return Ok(Some(Vec::new()));
        };
        if self.done >= nodes.len().max(1) {
            return self.check_has_rdf().map(|()| None);
        }
        let part_bytes = PART_BYTES.max(NODES_PER_FRAME * nodes.frame_bytes(text.len()));
        let count = nodes.within(self.done, part_bytes).min(self.nodes_max);
        let document = nodes.document(text, self.done..self.done + count);
        let mut memory_max = self.budget.memory_max(document.len());
        if count > 1 {
            let frame = match self.frame_cost {
                Some(cost) => cost,
                None => self.estimate(&nodes.document(text, 0..0), memory_max)?.0,
            };
            self.frame_cost = Some(frame);
            memory_max = memory_max.min(PART_MEMORY_BYTES + NODES_PER_FRAME * frame.memory.max(frame.steps));
        }
        let (cost, included_bytes) = match self.estimate(&document, memory_max) {
            Err(Fault::Excess(Excess::Memory(_) | Excess::Work)) if count > 1 => {
                self.nodes_max = count / 2;
                return Ok(Some(Vec::new()));
            }
            estimate => estimate?,
        };
        self.budget.include(included_bytes);
        let Parsed { facts, skips, mut errors, missing_context } = self.parse(&document, cost)?;
        let mut quads = facts.into_quads();
        let ranges = nodes.ranges(text, self.done..self.done + count);
        let start = ranges[0].start;
        if let Some(message) = missing_context {
            let place = Strings::of(text, ranges).find("@context").map(|offset| Place::START.at(text, offset));
            return Err(Fault::Invalid(Invalid::fatal(place, message)));
        }
        let mut faults = Vec::new();
        if !errors.is_empty() && nodes.len() > 1 {
            if self.frame_errors.is_none() {
                let frame = BTreeSet::from_iter(self.parse(&nodes.document(text, 0..0), cost)?.errors);
                faults.extend(frame.iter().map(|message| (0, message.clone())));
                self.frame_errors = Some(frame);
            }
            errors.retain(|error| !self.frame_errors.as_ref().is_some_and(|frame| frame.contains(error)));
            if !errors.is_empty() && count > 1 {
                self.nodes_max = count / 2;
                return Ok(Some(self.cursor.place_errors(text, 0, faults)));
            }
        }
        if errors.is_empty() && cost.memory.max(cost.steps / STEPS_PER_MEMORY_BYTE) < memory_max / 4 {
            self.nodes_max = self.nodes_max.saturating_mul(2);
        }
        faults.extend(errors.into_iter().map(|message| (start, message)));
        faults.extend(locate(text, ranges, skips));
        self.has_rdf |= !quads.is_empty() || !faults.is_empty();
        self.unnamed.number(&mut quads, &document);
        self.done += count;
        let mut found = self.cursor.place_errors(text, start, faults);
        found.extend(quads.into_iter().map(Ok));
        Ok(Some(found))
    }

    /// Fails at the end of a document that has no facts, and does not say so.
    fn check_has_rdf(&self) -> Result<(), Fault> {
        if self.has_rdf {
            return Ok(());
        }
        let text = self.text.bytes();
        let tree = Json::parse(text, &self.budget, self.budget.memory_max(text.len()))?;
        if tree.is_empty_graph() {
            return Ok(());
        }
        if !self.sources.is_body && matches!(tree.entries(), [(key, _)] if key == "@context") {
            self.progress.found_only_context();
            return Ok(());
        }
        let why = match self.progress.ignored_keys().first() {
            Some(key) => format!("no @context defines its keys, such as {key:?}"),
            None => "it has no node with a property".to_owned(),
        };
        Err(contexts::invalid(format!("this JSON holds no RDF: {why}. {EMPTY_GRAPH}")))
    }

    /// The cost of a document, and the bytes that it includes from files.
    fn estimate(&self, document: &[u8], memory_max: usize) -> Result<(Cost, usize), Fault> {
        let tree = Json::parse(document, &self.budget, memory_max)?;
        let limits = Cost { memory: memory_max, steps: memory_max.saturating_mul(STEPS_PER_MEMORY_BYTE) };
        let contexts = Contexts::new(&self.budget, &self.sources, &self.progress);
        Estimate::new(contexts, self.base.as_ref(), limits).of(&tree)
    }

    fn parse(&self, document: &[u8], cost: Cost) -> Result<Parsed<'_>, Fault> {
        // The estimate includes the facts, which are counted again as they come.
        let memory_max = self.budget.memory_max(document.len());
        let facts = Facts::begin(&self.budget, Cost { memory: 0, steps: cost.steps }, memory_max)?;
        let mut parsed = Parsed { facts, skips: Vec::new(), errors: Vec::new(), missing_context: None };
        let mut parser = JsonLdParser::new().lenient();
        if let Some(base) = &self.base {
            parser = parser.with_base_iri(base.as_str()).expect("it was parsed as an IRI");
        }
        let unread = Arc::new(OnceLock::new());
        let (sources, noted) = (self.sources.clone(), unread.clone());
        let mut parser = parser.for_slice(document).with_load_document_callback(move |url, _| {
            // The library panics if this fails for a context that another one refers to.
            let document = sources.read(url).unwrap_or_else(|why| {
                noted.get_or_init(|| format!("the context {url} cannot be read: {why}"));
                br#"{"@context": {}}"#.to_vec()
            });
            Ok(JsonLdRemoteDocument { document, document_url: url.into() })
        });
        let mut sieve = Sieve::new(document, &self.progress);
        while let Some(quad) = catch_unwind(AssertUnwindSafe(|| parser.next())).map_err(misplaced)? {
            match quad.map(|quad| sieve.sift(quad)) {
                Ok(Ok(None)) => {}
                Ok(Ok(Some(quad))) => match check(quad, &self.budget.sizes) {
                    Ok(quad) => parsed.facts.push(quad)?,
                    Err(message) => parsed.errors.push(message),
                },
                Ok(Err(skip)) => parsed.skips.push(skip),
                Err(error) if error.code().is_some_and(is_missing_context) => {
                    parsed.missing_context = Some(error.to_string());
                    break;
                }
                Err(error) => parsed.errors.push(error.to_string()),
            }
        }
        parsed.missing_context = unread.get().cloned().or(parsed.missing_context);
        Ok(parsed)
    }
}

fn is_missing_context(code: JsonLdErrorCode) -> bool {
    use JsonLdErrorCode::{InvalidRemoteContext, LoadingDocumentFailed, LoadingRemoteContextFailed};
    matches!(code, InvalidRemoteContext | LoadingDocumentFailed | LoadingRemoteContextFailed)
}

/// The offset and the message of each skipped fact of a part. Where its cause is not found, that is the beginning of the part.
fn locate(text: &[u8], ranges: [Range<usize>; 3], skips: Vec<Skip>) -> Vec<(usize, String)> {
    if skips.is_empty() {
        return Vec::new();
    }
    let start = ranges[0].start;
    let mut strings = Strings::of(text, ranges);
    skips.into_iter().map(|Skip { cause, message }| (strings.find(&cause).unwrap_or(start), message)).collect()
}

/// The library panics at some values in places where JSON-LD does not allow them.
fn misplaced(_panic: Box<dyn Any + Send>) -> Fault {
    contexts::invalid("this is not valid JSON-LD: check where it has values, lists, sets and graphs".into())
}
