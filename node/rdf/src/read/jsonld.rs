//! JSON-LD. The whole text must fit into memory, because its meaning can depend on its end.
//!
//! The library needs some fifty times the size of what it is given, and can't be interrupted. So a document that is a list of nodes
//! is given to it in parts (`jsonld/json.rs`), and each part only after an estimate of its cost (`estimate.rs`, `contexts.rs`).

mod contexts;
mod estimate;
mod json;

use super::budget::{Budget, Cost, Excess, Facts, PART_MEMORY_BYTES};
use super::text::Text;
use super::unnamed::Unnamed;
use super::{Found, Invalid, PART_BYTES, Parser, check, too_large, without_place};
use beam_wire::env::Size;
use contexts::Contexts;
use estimate::Estimate;
use json::{Fault, Json, Nodes};
use oxiri::Iri;
use oxrdfio::{JsonLdProfileSet, LoadedDocument, RdfFormat, RdfParser};
use std::any::Any;
use std::io::Read;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

/// One call of the library may take this many steps for each byte of memory that it may use.
const STEPS_PER_MEMORY_BYTE: usize = 4;

/// The nodes of a part should have this many times the size of the context that is repeated for them.
const NODES_PER_FRAME: usize = 8;

pub(super) struct JsonLd {
    text: Text,
    base: Option<Iri<String>>,
    /// Where contexts may be, if the document is a file.
    directory: Option<PathBuf>,
    budget: Budget,
    unnamed: Unnamed,
    /// None before the text is read.
    nodes: Option<Nodes>,
    /// How many nodes were parsed.
    done: usize,
    /// How many nodes the next part may have.
    nodes_max: usize,
    /// What the document costs without its nodes, if that is known yet.
    frame_cost: Option<Cost>,
}

impl Parser for JsonLd {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        if self.nodes.is_none() {
            self.text.fill(self.budget.sizes.get(Size::FilePartBytes) + 1);
            let count = self.text.bytes().len();
            if self.text.has_failed() || count == 0 {
                return self.text.end();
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
        directory: Option<PathBuf>,
        text: Box<dyn Read + Send>,
        budget: Budget,
    ) -> JsonLd {
        let (text, unnamed) = (Text::new(text), Unnamed::default());
        JsonLd { text, base, directory, budget, unnamed, nodes: None, done: 0, nodes_max: usize::MAX, frame_cost: None }
    }

    /// Parses the next nodes. If they cost too much together, it returns nothing, and takes half as many next time.
    fn next_part(&mut self) -> Result<Option<Vec<Found>>, Fault> {
        let text = self.text.bytes();
        let Some(nodes) = &self.nodes else {
            self.nodes = Some(Nodes::of(text, &self.budget)?);
            return Ok(Some(Vec::new()));
        };
        if self.done >= nodes.len().max(1) {
            return Ok(None);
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
        if cost.memory.max(cost.steps / STEPS_PER_MEMORY_BYTE) < memory_max / 4 {
            self.nodes_max = self.nodes_max.saturating_mul(2);
        }
        self.budget.include(included_bytes);
        let (facts, invalid) = self.parse(&document, cost)?;
        let mut quads = facts.into_quads();
        self.unnamed.number(&mut quads, &document);
        self.done += count;
        let invalid = invalid.into_iter().map(|message| Err(Invalid::somewhere(message)));
        Ok(Some(invalid.chain(quads.into_iter().map(Ok)).collect()))
    }

    /// The cost of a document, and the bytes that it includes from files.
    fn estimate(&self, document: &[u8], memory_max: usize) -> Result<(Cost, usize), Fault> {
        let tree = Json::parse(document, &self.budget, memory_max)?;
        let limits = Cost { memory: memory_max, steps: memory_max.saturating_mul(STEPS_PER_MEMORY_BYTE) };
        Estimate::new(Contexts::new(&self.budget, self.directory.as_deref()), self.base.as_ref(), limits).of(&tree)
    }

    /// The facts of a document, and the messages about what is invalid in it.
    fn parse(&self, document: &[u8], cost: Cost) -> Result<(Facts<'_>, Vec<String>), Fault> {
        // The estimate includes the facts, which are counted again as they come.
        let memory_max = self.budget.memory_max(document.len());
        let mut facts = Facts::begin(&self.budget, Cost { memory: 0, steps: cost.steps }, memory_max)?;
        let format = RdfFormat::JsonLd { profile: JsonLdProfileSet::empty() };
        let mut parser = RdfParser::from_format(format);
        if let Some(base) = &self.base {
            parser = parser.with_base_iri(base.as_str()).expect("it was parsed as an IRI");
        }
        let (directory, sizes) = (self.directory.clone(), self.budget.sizes.clone());
        let mut parser = parser.for_slice(document).with_document_loader(move |url| {
            Ok(LoadedDocument {
                url: url.into(),
                content: contexts::read_file(url, directory.as_deref(), &sizes)?,
                format,
            })
        });
        let mut invalid = Vec::new();
        while let Some(quad) = catch_unwind(AssertUnwindSafe(|| parser.next())).map_err(misplaced)? {
            match quad
                .map_err(|error| without_place(&error.to_string()).to_owned())
                .and_then(|quad| check(quad, &self.budget.sizes))
            {
                Ok(quad) => facts.push(quad)?,
                Err(message) => invalid.push(message),
            }
        }
        Ok((facts, invalid))
    }
}

/// The library panics at some values in places where JSON-LD does not allow them.
fn misplaced(_panic: Box<dyn Any + Send>) -> Fault {
    contexts::invalid("this is not valid JSON-LD: check where it has values, lists, sets and graphs".into())
}
