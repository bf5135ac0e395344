//! Turtle and TriG, some statements at a time.
//!
//! Many statements are parsed together, because each parser must be given all prefixes. If one of them is invalid, or they need too
//! much memory together, the next part has one statement, and each part after it twice as many as the one before.
//! `turtle/parallel.rs` parses several parts at a time, as long as they are valid and declare nothing.

mod parallel;

use super::OddTerms;
use super::budget::{Budget, Excess, Facts, PART_MEMORY_BYTES};
use super::shape::{Declared, PREFIX_BYTES, Shape};
use super::statements::{Graph, Statements};
use super::text::{Place, Text};
use super::unnamed::Unnamed;
use super::{Found, Invalid, PART_BYTES, Parser, Progress, check, excerpt, nesting, too_large};
use beam_wire::env::{Env, Size};
use beam_wire::term::DEPTH_MAX;
use oxttl::TriGParser;
use oxttl::trig::SliceTriGParser;
use std::borrow::Cow;
use std::io::Read;

const NO_GRAPHS: &str =
    "Turtle has no braces, and Beam reads no formulas or rules of N3. For named graphs, use --format trig";

pub(super) struct Turtle {
    text: Text,
    /// The graph that the text is in, in TriG.
    graph: Option<Graph>,
    /// The name of the graph is invalid, so its triples are skipped.
    graph_is_invalid: bool,
    /// Turtle has no graphs. Otherwise, it is a part of TriG.
    has_graphs: bool,
    context: Context,
    unnamed: Unnamed,
    budget: Budget,
    progress: Progress,
    /// How many statements the next part may have.
    statements_max: usize,
    /// Set if it may parse on all cores.
    env: Option<Env>,
}

/// All that parsing a part depends on.
struct Surroundings<'a> {
    context: &'a Context,
    graph: Option<&'a Graph>,
    has_graphs: bool,
    budget: &'a Budget,
}

/// What the statements before have declared.
struct Context {
    base: Option<String>,
    prefixes: Vec<(String, String)>,
    sizes: Declared,
}

/// Complete statements.
struct Part {
    bytes: usize,
    statements: usize,
    shape: Shape,
    /// Whether a graph is open after any of them.
    has_braces: bool,
    /// The graph that is open after them.
    graph_after: Option<Graph>,
}

/// Why a part can't be parsed.
enum Fault {
    Invalid {
        place: Place,
        message: String,
        /// The error is in the name of the graph, before the part.
        in_graph: bool,
    },
    Excess(Excess),
}

impl From<Excess> for Fault {
    fn from(excess: Excess) -> Fault {
        Fault::Excess(excess)
    }
}

impl Parser for Turtle {
    fn next(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        // With many prefixes, parts must be long enough to pay for their parsers.
        let part_bytes = self.budget.sizes.get(Size::TurtleBytes).max(self.context.sizes.prefixes / 8);
        if let Some(found) = self.read_in_parallel(part_bytes) {
            return Ok(Some(found));
        }
        if self.text.bytes().len() < part_bytes / 2 {
            self.text.fill(part_bytes);
        }
        let mut statements = Statements::within(self.graph.clone());
        loop {
            if let Some(part) = self.find_part(0, &mut statements, part_bytes) {
                return self.read(part).map(Some);
            }
            if self.text.has_ended() {
                return self.end();
            }
            let bytes = self.text.bytes().len();
            if bytes >= self.budget.sizes.get(Size::FilePartBytes) {
                return Ok(Some(vec![Err(self.skip_statement(statements))]));
            }
            self.text.fill((bytes + PART_BYTES).min(self.budget.sizes.get(Size::FilePartBytes)));
        }
    }

    fn use_cores(&mut self, env: &Env) {
        self.env = Some(env.clone());
    }
}

impl Turtle {
    pub(super) fn new(
        has_graphs: bool,
        base: Option<String>,
        text: Box<dyn Read + Send>,
        budget: Budget,
        progress: Progress,
    ) -> Turtle {
        Turtle {
            text: Text::new(text),
            graph: None,
            graph_is_invalid: false,
            has_graphs,
            context: Context::new(base, Vec::new()),
            unnamed: Unnamed::default(),
            budget,
            progress,
            statements_max: usize::MAX,
            env: None,
        }
    }

    /// The part that begins after so many bytes; none if the text that was read has no complete statement there.
    fn find_part(&self, start: usize, statements: &mut Statements, part_bytes: usize) -> Option<Part> {
        let (text, is_all) = (&self.text.bytes()[start..], self.text.has_ended());
        let (mut bytes, mut count) = (0, 0);
        let mut has_braces = false;
        // The search may have seen the beginning of a further statement, which must not count.
        let mut shape = Shape::default();
        while count < self.statements_max
            && bytes < part_bytes
            && let Some(end) = statements.next(text, is_all)
        {
            bytes = end;
            count += 1;
            has_braces |= statements.graph().is_some();
            shape = statements.shape();
        }
        if count == 0 && is_all && !self.text.has_failed() {
            (bytes, count, shape) = (text.len(), 1, statements.shape());
        }
        let graph_after = statements.graph().cloned();
        (bytes > 0).then_some(Part { bytes, statements: count, shape, has_braces, graph_after })
    }

    /// Parses a part and passes it. If it has several statements and fails, it stays, and nothing is returned.
    fn read(&mut self, part: Part) -> Result<Vec<Found>, Invalid> {
        if self.graph_is_invalid {
            self.pass(part);
            return Ok(Vec::new());
        }
        let whole = &self.text.bytes()[..part.bytes];
        let text = whole.trim_ascii_start();
        let place = self.text.place().at(self.text.bytes(), whole.len() - text.len());
        let mut context = None;
        let surroundings = Surroundings {
            context: &self.context,
            graph: self.graph.as_ref(),
            has_graphs: self.has_graphs,
            budget: &self.budget,
        };
        let found = match surroundings.parse(text, place, &part, &mut context) {
            Ok(facts) => {
                let has_room = facts.has_room();
                let mut quads = facts.into_quads();
                if has_room {
                    self.statements_max = self.statements_max.saturating_mul(2);
                }
                self.unnamed.number(&mut quads, text);
                quads.into_iter().map(Ok).collect()
            }
            Err(Fault::Excess(excess @ (Excess::Work | Excess::Cancelled))) => {
                return Err(Invalid::fatal(Some(place), self.budget.refuse(excess, "statement")));
            }
            Err(_) if part.statements > 1 => {
                self.statements_max = 1;
                return Ok(Vec::new());
            }
            Err(fault) => {
                // The name was valid if triples of the graph were.
                let may_be_in_name = self.graph.is_none() || matches!(fault, Fault::Invalid { in_graph: true, .. });
                self.graph_is_invalid = part.graph_after.is_some() && may_be_in_name;
                self.statements_max = 1;
                let (place, message, text) = match fault {
                    Fault::Invalid { place, message, .. } => (place, message, text),
                    Fault::Excess(excess) => (place, self.budget.refuse(excess, "statement"), excerpt(text)),
                };
                let skipped = if self.graph_is_invalid && self.has_graphs { " (its graph is skipped)" } else { "" };
                vec![Err(Invalid::part(place, format!("{message}{skipped}"), text))]
            }
        };
        if let Some(context) = context {
            context.prefixes.iter().for_each(|(name, namespace)| self.progress.found_prefix(name, namespace));
            self.context = context;
        }
        self.pass(part);
        Ok(found)
    }

    fn pass(&mut self, part: Part) {
        self.text.pass(part.bytes);
        self.graph_is_invalid &= part.graph_after.is_some();
        self.graph = part.graph_after;
    }

    /// Skips a statement that is too long to be held, of which `statements` has seen the beginning.
    fn skip_statement(&mut self, mut statements: Statements) -> Invalid {
        let bytes = self.text.bytes();
        let statement = bytes.trim_ascii_start();
        let place = self.text.place().at(bytes, bytes.len() - statement.len());
        let error = Invalid::part(place, too_large("statement", &self.budget.sizes), excerpt(statement));
        self.text.skip_until(|bytes, is_all| {
            let end = statements.next(bytes, is_all);
            statements.removed(end.unwrap_or(bytes.len()));
            end
        });
        self.graph = statements.graph().cloned();
        self.graph_is_invalid &= self.graph.is_some();
        error
    }

    fn end(&mut self) -> Result<Option<Vec<Found>>, Invalid> {
        match self.graph.take() {
            Some(_) if !self.text.has_failed() => {
                let message = "the file ends within a graph: its closing brace is missing".into();
                Ok(Some(vec![Err(Invalid::part(self.text.place(), message, b""))]))
            }
            _ => self.text.end(),
        }
    }
}

impl<'a> Surroundings<'a> {
    /// The facts of the part with this text, if all are valid. `context` is set if it declares something, also before an error.
    fn parse(&self, text: &[u8], place: Place, part: &Part, context: &mut Option<Context>) -> Result<Facts<'a>, Fault> {
        let invalid = |message| Fault::Invalid { place, message, in_graph: false };
        let before = self.graph.map_or(Vec::new(), |graph| [graph, &b"{\n"[..]].concat());
        let after: &[u8] = if part.graph_after.is_some() { b"\n}" } else { b"" };
        let text = match before.is_empty() && after.is_empty() {
            true => Cow::Borrowed(text),
            false => [&before, text, after].concat().into(),
        };
        // The parser would take the formula of a rule for the default graph, and assert its triples.
        if part.has_braces && !self.has_graphs {
            return Err(invalid(NO_GRAPHS.into()));
        }
        if part.shape.triple_depth() > DEPTH_MAX {
            return Err(invalid(nesting::message()));
        }
        let mut facts =
            Facts::begin(self.budget, part.shape.cost(text.len(), self.context.sizes), self.memory_max(part))?;
        let mut parser = self.context.parser(self.budget, invalid)?.for_slice(text.as_ref());
        let parsed = parser.try_for_each(|quad| match quad {
            Ok(quad) => match check(quad, &self.budget.sizes).map_err(invalid)? {
                quad if quad.graph.is_some() && !self.has_graphs => Err(invalid(NO_GRAPHS.into())),
                quad => Ok(facts.push(quad)?),
            },
            Err(error) => {
                let (at, lines_before) = (error.location().start, Place::START.after(&before).line - 1);
                let place = match at.line.checked_sub(lines_before) {
                    // The part may begin within a line.
                    Some(0) => Place { line: place.line, column: place.column + at.column },
                    line => Place { line: place.line + line.unwrap_or(0), column: at.column + 1 },
                };
                Err(Fault::Invalid { place, message: error.message().to_owned(), in_graph: at.line < lines_before })
            }
        });
        *context = part.shape.declares().then(|| Context::of(&parser));
        parsed.map(|()| facts)
    }

    /// One statement may take all memory. Several are rather parsed in smaller parts.
    fn memory_max(&self, part: &Part) -> usize {
        let all = self.budget.memory_max(part.bytes);
        if part.statements == 1 { all } else { all.min(PART_MEMORY_BYTES + 16 * self.context.sizes.prefixes) }
    }
}

impl Context {
    fn new(base: Option<String>, prefixes: Vec<(String, String)>) -> Context {
        let sizes = Declared {
            base: base.as_ref().map_or(0, String::len),
            longest_prefix: prefixes.iter().map(|(_, iri)| iri.len()).max().unwrap_or(0),
            prefixes: prefixes.iter().map(|(name, iri)| PREFIX_BYTES + name.len() + iri.len()).sum(),
        };
        Context { base, prefixes, sizes }
    }

    fn of(parser: &SliceTriGParser<'_>) -> Context {
        let mut prefixes: Vec<_> = parser.prefixes().map(|(name, iri)| (name.to_owned(), iri.to_owned())).collect();
        // The parser's order is random, and only the first ones are kept.
        prefixes.sort_unstable();
        Context::new(parser.base_iri().map(str::to_owned), prefixes)
    }

    fn parser(&self, budget: &Budget, invalid: impl Fn(String) -> Fault) -> Result<TriGParser, Fault> {
        let mut parser = match budget.odd_terms {
            OddTerms::Refuse => TriGParser::new(),
            OddTerms::Keep => TriGParser::new().lenient(),
        };
        if let Some(base) = &self.base {
            budget.spend(base.len())?;
            parser = parser.with_base_iri(base).map_err(|error| invalid(error.to_string()))?;
        }
        for (name, iri) in &self.prefixes {
            budget.spend(iri.len())?;
            parser = parser.with_prefix(name, iri).map_err(|error| invalid(error.to_string()))?;
        }
        Ok(parser)
    }
}
