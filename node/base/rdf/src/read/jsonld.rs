//! JSON-LD 1.1 (Processing Algorithms and API, sections 4, 5 and 8). The whole text must fit into
//! memory, because its meaning can depend on its end. The nodes of a top-level array or `@graph`
//! are then read one at a time.
//!
//! `jsonld/json.rs` makes a tree of a node, `expand.rs`, `values.rs` and `literals.rs` expand it,
//! and `facts.rs` converts the result. `context.rs` and `define.rs` process contexts, and
//! `sources.rs` finds those that a document refers to. `work.rs` bounds all of that.
//!
//! Nothing is lost without a word: what the standard drops silently is an error or a warning here.
//! JSON without any fact is an error, unless it says that its graph is empty. Otherwise, the error
//! page of a web service could replace a graph.

mod context;
mod define;
mod expand;
mod facts;
mod json;
mod literals;
mod schema_org;
mod sources;
mod values;
mod work;

pub(super) use sources::Sources;
pub use sources::{Contexts, Neighbours, StoredContexts, check_context};

use super::budget::Budget;
use super::text::{LineAndColumn, Text};
use super::{Found, Invalid, OddTerms, PART_BYTES, Parser, Progress, too_large};
use crate::repair::without_lone_surrogates;
use beam_wire::env::Size;
use context::Context;
use expand::Item;
use facts::{Facts, Graph};
use json::{Json, Outline};
use std::io::Read;
use std::sync::Arc;
use work::{Fault, Work};

const EMPTY_GRAPH: &str = "An empty graph is written as []";

pub(super) struct JsonLd {
    /// The input; none once the text is read.
    input: Option<Text>,
    text: Vec<u8>,
    work: Work,
    facts: Facts,
    outline: Outline,
    /// What holds for the nodes of the outline; none if they are not to be read.
    around: Option<Around>,
    /// How many of those nodes were read.
    done: usize,
    /// The last offset whose place was needed, and that place.
    cursor: (usize, LineAndColumn),
    /// Whether any fact was found, valid or not.
    has_rdf: bool,
    /// Other documents come with this one, so it may be only their context.
    may_be_context: bool,
}

struct Around {
    context: Arc<Context>,
    graph: Graph,
}

impl JsonLd {
    pub(super) fn new(
        sources: Sources,
        text: Box<dyn Read + Send>,
        budget: Budget,
        progress: Progress,
    ) -> JsonLd {
        JsonLd {
            input: Some(Text::new(text)),
            text: Vec::new(),
            may_be_context: sources.has_neighbours() || budget.allowance().memory_bytes().is_none(),
            work: Work::new(sources, budget, progress),
            facts: Facts::default(),
            outline: Outline::default(),
            around: None,
            done: 0,
            cursor: (0, LineAndColumn::START),
            has_rdf: false,
        }
    }

    fn read_text(&mut self, mut input: Text) -> Result<(), Invalid> {
        let sizes = &self.work.budget.sizes;
        input.fill(sizes.get(Size::FilePartBytes) + 1);
        input.end::<()>()?;
        if input.bytes().trim_ascii().is_empty() {
            return Err(Invalid::fatal(
                None,
                format!("this is empty, which is not JSON. {EMPTY_GRAPH}"),
            ));
        }
        if input.bytes().len() > sizes.get(Size::FilePartBytes) {
            let message =
                format!("{}: convert it to N-Quads", too_large("JSON-LD document", sizes));
            return Err(Invalid::fatal(None, message));
        }

        self.text = input.into_bytes();
        if self.work.budget.odd_terms == OddTerms::Repair
            && let std::borrow::Cow::Owned(repaired) = without_lone_surrogates(&self.text)
        {
            let at = self.text.iter().zip(&repaired).take_while(|(old, new)| old == new).count();
            self.work.repaired(at as u32, super::odd_terms::LONE_SURROGATES.into());
            self.text = repaired;
        }
        Ok(())
    }

    /// Reads all but the nodes of the outline.
    fn read_frame(&mut self) -> Result<(), Fault> {
        self.work.begin(self.text.len());
        let (frame, outline) = Outline::of(&self.text, &mut self.work)?;
        self.outline = outline;
        let initial = Arc::new(Context::initial(self.work.sources.base.clone()));
        let Some(frame) = frame else {
            self.around = Some(Around { context: initial, graph: Graph::Default });
            return Ok(());
        };

        let (mut items, context) = expand::document(&mut self.work, &initial, &frame)?;
        // An object with only a context and `@graph` does not name a graph.
        let mut graph = Graph::Default;
        if let [Item::Node(root)] = items.as_mut_slice() {
            match root.take_only_graph() {
                Some(nodes) => items = nodes,
                None if context.is_some() => {
                    graph = self.facts.graph_of(&mut self.work, root)?;
                    items.clear();
                }
                None => {}
            }
        }
        self.around = context.map(|context| Around { context, graph });
        self.work.keep();
        self.facts.add(&mut self.work, items, &Graph::Default)
    }

    fn read_nodes(&mut self) -> Result<(), Fault> {
        let Some(Around { context, graph }) = &self.around else { return Ok(()) };
        while self.facts.bytes() + self.work.problem_bytes() < PART_BYTES
            && let Some(range) = self.outline.node(self.done)
        {
            self.done += 1;
            self.work.begin(range.len());
            let node = Json::parse(&self.text, range, &mut self.work)?;
            let items = expand::nodes(&mut self.work, context, &node)?;
            self.facts.add(&mut self.work, items, graph)?;
        }
        Ok(())
    }

    /// Fails at the end of a document that has no facts, and does not say so.
    fn check_has_rdf(&mut self) -> Result<(), Fault> {
        self.work.begin(self.text.len());
        let tree = Json::parse(&self.text, 0..self.text.len(), &mut self.work)?;
        if tree.is_empty_graph() {
            return Ok(());
        }
        if self.may_be_context && tree.get("@context").is_some() && tree.entries().len() == 1 {
            self.work.progress.found_only_context();
            return Ok(());
        }
        let why = match self.work.progress.ignored_keys().first() {
            Some(key) => format!("no @context defines its keys, such as {key:?}"),
            None => "it has no node with a property".to_owned(),
        };
        Err(Fault::Fatal(None, format!("this JSON holds no RDF: {why}. {EMPTY_GRAPH}")))
    }

    /// The errors and the facts that were found since the last call.
    fn take_found(&mut self) -> Vec<Found> {
        let problems = self.work.take_problems();
        let placed = problems
            .into_iter()
            .map(|(at, problem)| Err(Invalid { place: Some(self.place(at)), ..problem }));
        let mut found = Vec::from_iter(placed);
        found.extend(self.facts.take().into_iter().map(Ok));
        self.has_rdf |= !found.is_empty();
        found
    }

    /// Ascending offsets take one pass over the text. No offset lies within a line end.
    fn place(&mut self, at: u32) -> LineAndColumn {
        let at = at as usize;
        let (from, place) =
            if at < self.cursor.0 { (0, LineAndColumn::START) } else { self.cursor };
        self.cursor = (at, place.at(&self.text[from..], at - from));
        self.cursor.1
    }

    fn next_part(&mut self, is_first: bool) -> Result<Option<Vec<Found>>, Fault> {
        if is_first {
            self.read_frame()?;
        }
        self.read_nodes()?;
        match self.take_found() {
            found if !found.is_empty() => Ok(Some(found)),
            _ if self.has_rdf => Ok(None),
            _ => self.check_has_rdf().map(|()| None),
        }
    }
}

impl Parser for JsonLd {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        let is_first = self.input.take().map(|input| self.read_text(input)).transpose()?.is_some();
        self.next_part(is_first).map_err(|fault| match fault {
            Fault::Invalid(at, message) | Fault::Fatal(Some(at), message) => {
                Invalid::fatal(Some(self.place(at)), message).in_text(&self.text)
            }
            Fault::Fatal(None, message) => Invalid::fatal(None, message),
            Fault::Excess(excess) => {
                Invalid::fatal(None, self.work.budget.refuse(excess, "JSON-LD object"))
            }
        })
    }
}
