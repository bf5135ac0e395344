//! Turtle and TriG, some statements at a time.
//!
//! Many statements are parsed together, because each parser must be given all prefixes. If one of
//! them is invalid, or they need too much memory together, the next part has one statement, and
//! each part after it twice as many as the one before. `turtle/parallel.rs` parses several parts at
//! a time, as long as they are valid and declare nothing.

mod parallel;

use super::budget::{Budget, Excess, Facts, PART_MEMORY_BYTES};
use super::odd_terms::{ADVICE, OddTerms, READ_LENIENTLY};
use super::shape::{Declared, PREFIX_BYTES, Shape};
use super::spelling::respelled;
use super::statements::{Graph, Statements, remove_dot_segments};
use super::text::{LineAndColumn, Text};
use super::unnamed::Unnamed;
use super::{
    Found, Invalid, PART_BYTES, Parser, Progress, Quad, admit, check, excerpt, nesting, star,
    too_large,
};
use crate::convert::beginning;
use crate::repair;
use beam_wire::env::{Env, Size};
use beam_wire::term::DEPTH_MAX;
use oxttl::TriGParser;
use oxttl::trig::SliceTriGParser;
use std::borrow::Cow;
use std::io::Read;

const NO_GRAPHS: &str = "Turtle has no braces, and Beam reads no formulas or rules of N3. For \
                         named graphs, use --format trig";

/// The repairs of a statement that a further one is compared with.
const RECENT_REPAIRS: usize = 8;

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
    /// The text is read as RDF 1.2, and has not had the warning that it may be RDF-star.
    may_be_star: bool,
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
    /// [`OddTerms::Repair`] is only for a statement that has failed without it.
    odd_terms: OddTerms,
}

/// What parsing a part finds beside its facts.
#[derive(Default)]
struct Aside {
    /// Set if the part declares something, also before an error.
    context: Option<Context>,
    repairs: Vec<String>,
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
        place: LineAndColumn,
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
        let part_bytes =
            self.budget.sizes.get(Size::TurtleBytes).max(self.context.sizes.prefixes / 8);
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
        may_be_star: bool,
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
            context: Context::new(base.as_deref().map(beam_iri::without_dot_segments), Vec::new()),
            unnamed: Unnamed::default(),
            may_be_star,
            budget,
            progress,
            statements_max: usize::MAX,
            env: None,
        }
    }

    /// The part that begins after so many bytes; none if the text that was read has no complete
    /// statement there.
    fn find_part(
        &self,
        start: usize,
        statements: &mut Statements,
        part_bytes: usize,
    ) -> Option<Part> {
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

    /// Parses a part and passes it. If it has several statements and fails, it stays, and nothing
    /// is returned.
    fn read(&mut self, part: Part) -> Result<Vec<Found>, Invalid> {
        if self.graph_is_invalid {
            self.pass(part);
            return Ok(Vec::new());
        }
        let whole = &self.text.bytes()[..part.bytes];
        let text = whole.trim_ascii_start();
        let place = self.text.place().at(self.text.bytes(), whole.len() - text.len());
        let surroundings =
            Surroundings::of(&self.context, self.graph.as_ref(), self.has_graphs, &self.budget);
        let mut aside = Aside::default();
        let mut parsed = surroundings.parse(text, place, &part, &mut aside);
        let mut found = Vec::new();
        if part.statements == 1
            && let Err(Fault::Invalid { place: at, message, .. }) = &mut parsed
        {
            match (surroundings.repair(text, place, &part), self.budget.odd_terms) {
                (Ok((facts, repaired)), OddTerms::Repair) => {
                    found.extend(
                        repaired
                            .repairs
                            .iter()
                            .map(|repair| Err(Invalid::repaired(Some(*at), repair.clone()))),
                    );
                    (parsed, aside) = (Ok(facts), repaired);
                }
                (Ok(_), OddTerms::Refuse) => message.push_str(ADVICE),
                // The first error may be about a term that can be repaired.
                (
                    Err(Some(Fault::Invalid { place, message: other, in_graph: false })),
                    OddTerms::Repair,
                ) if place.line > at.line => {
                    (*at, *message) = (place, other);
                }
                _ => {}
            }
        }

        let found = match parsed {
            Ok(facts) => {
                let has_room = facts.has_room();
                let mut quads = facts.into_quads();
                if has_room {
                    self.statements_max = self.statements_max.saturating_mul(2);
                }
                self.unnamed.number(&mut quads, text);
                self.warn_if_star(&part, &quads);
                found.extend(quads.into_iter().map(Ok));
                found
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
                let may_be_in_name =
                    self.graph.is_none() || matches!(fault, Fault::Invalid { in_graph: true, .. });
                self.graph_is_invalid = part.graph_after.is_some() && may_be_in_name;
                self.statements_max = 1;
                let (place, message, text) = match fault {
                    Fault::Invalid { place, message, .. } => (place, message, text),
                    Fault::Excess(excess) => {
                        (place, self.budget.refuse(excess, "statement"), excerpt(text))
                    }
                };
                let skipped = if self.graph_is_invalid && self.has_graphs {
                    " (its graph is skipped)"
                } else {
                    ""
                };
                let invalid = Invalid::part(place, format!("{message}{skipped}"), text);
                let has_stray_braces = part.has_braces && !self.has_graphs;
                vec![Err(if has_stray_braces {
                    invalid.because(super::Cause::Braces)
                } else {
                    invalid
                })]
            }
        };
        if let Some(context) = aside.context {
            context
                .prefixes
                .iter()
                .for_each(|(name, namespace)| self.progress.found_prefix(name, namespace));
            self.context = context;
        }
        self.pass(part);
        Ok(found)
    }

    fn warn_if_star(&mut self, part: &Part, quads: &[Quad]) {
        if self.may_be_star
            && part.shape.has_reified_triples()
            && star::repeats_a_triple(quads.iter())
        {
            self.progress.warn(star::MAY_BE_STAR.into());
            self.may_be_star = false;
        }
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
        let error =
            Invalid::part(place, too_large("statement", &self.budget.sizes), excerpt(statement));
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
    fn of(
        context: &'a Context,
        graph: Option<&'a Graph>,
        has_graphs: bool,
        budget: &'a Budget,
    ) -> Surroundings<'a> {
        let odd_terms =
            if budget.odd_terms == OddTerms::Keep { OddTerms::Keep } else { OddTerms::Refuse };
        Surroundings { context, graph, has_graphs, budget, odd_terms }
    }

    /// The facts of a statement that is invalid, if only its terms are to blame. Otherwise perhaps
    /// the fault that remains.
    fn repair(
        &self,
        text: &[u8],
        place: LineAndColumn,
        part: &Part,
    ) -> Result<(Facts<'a>, Aside), Option<Fault>> {
        let mut aside = Aside::default();
        let whole = respelled(text, &mut aside.repairs);
        let facts = Surroundings { odd_terms: OddTerms::Repair, ..*self }
            .parse(&whole, place, part, &mut aside)?;
        if let Some(context) = &mut aside.context {
            context.repair(&mut aside.repairs).ok_or(None)?;
        }
        if aside.repairs.is_empty() {
            // The lenient parser also takes a line end within a string, which is rather a missing
            // quote.
            memchr::memchr(b'\\', text).ok_or(None)?;
            aside.repairs.push(READ_LENIENTLY.into());
        }
        Ok((facts, aside))
    }

    /// The facts of the part with this text, if all are valid.
    fn parse(
        &self,
        text: &[u8],
        place: LineAndColumn,
        part: &Part,
        aside: &mut Aside,
    ) -> Result<Facts<'a>, Fault> {
        let invalid = |message| Fault::Invalid { place, message, in_graph: false };
        let before = self.graph.map_or(Vec::new(), |graph| [graph, &b"{\n"[..]].concat());
        let after: &[u8] = if part.graph_after.is_some() { b"\n}" } else { b"" };
        let mut text = match before.is_empty() && after.is_empty() {
            true => Cow::Borrowed(text),
            false => [&before, text, after].concat().into(),
        };
        if part.shape.has_dot_segments() {
            remove_dot_segments(text.to_mut());
        }
        // The parser would take the formula of a rule for the default graph, and assert its
        // triples.
        if part.has_braces && !self.has_graphs {
            return Err(invalid(NO_GRAPHS.into()));
        }
        if part.shape.triple_depth() > DEPTH_MAX {
            return Err(invalid(nesting::message()));
        }
        let mut facts = Facts::begin(
            self.budget,
            part.shape.cost(text.len(), self.context.sizes),
            self.memory_max(part),
        )?;
        let mut parser =
            self.context.parser(self.budget, self.odd_terms, invalid)?.for_slice(text.as_ref());
        let parsed = parser.try_for_each(|quad| match quad {
            Ok(quad) => match self.check(quad, &mut aside.repairs).map_err(invalid)? {
                quad if quad.graph.is_some() && !self.has_graphs => Err(invalid(NO_GRAPHS.into())),
                quad => Ok(facts.push(quad)?),
            },
            Err(error) => {
                let (at, lines_before) =
                    (error.location().start, LineAndColumn::START.after(&before).line - 1);
                let place = match at.line.checked_sub(lines_before) {
                    // The part may begin within a line.
                    Some(0) => LineAndColumn { line: place.line, column: place.column + at.column },
                    line => LineAndColumn {
                        line: place.line + line.unwrap_or(0),
                        column: at.column + 1,
                    },
                };
                Err(Fault::Invalid {
                    place,
                    message: error.message().to_owned(),
                    in_graph: at.line < lines_before,
                })
            }
        });
        aside.context = part.shape.declares().then(|| Context::of(&parser));
        parsed.map(|()| facts)
    }

    /// A statement may repeat one odd term in many facts, and reports it once.
    fn check(&self, quad: oxrdf::Quad, repairs: &mut Vec<String>) -> Result<Quad, String> {
        if self.odd_terms != OddTerms::Repair {
            return check(quad, &self.budget.sizes);
        }
        let mut own = Vec::new();
        let quad = admit(quad, self.odd_terms, &self.budget.sizes, &mut own)?;
        own.retain(|repair| {
            !repairs.iter().rev().take(RECENT_REPAIRS).any(|known| known == repair)
        });
        repairs.append(&mut own);
        Ok(quad)
    }

    /// One statement may take all memory. Several are rather parsed in smaller parts.
    fn memory_max(&self, part: &Part) -> usize {
        let all = self.budget.memory_max(part.bytes);
        if part.statements == 1 {
            all
        } else {
            all.min(PART_MEMORY_BYTES + 16 * self.context.sizes.prefixes)
        }
    }
}

impl Context {
    fn new(base: Option<String>, prefixes: Vec<(String, String)>) -> Context {
        let sizes = Declared {
            base: base.as_ref().map_or(0, String::len),
            longest_prefix: prefixes.iter().map(|(_, iri)| iri.len()).max().unwrap_or(0),
            prefixes: prefixes
                .iter()
                .map(|(name, iri)| PREFIX_BYTES + name.len() + iri.len())
                .sum(),
        };
        Context { base, prefixes, sizes }
    }

    fn of(parser: &SliceTriGParser<'_>) -> Context {
        let mut prefixes: Vec<_> =
            parser.prefixes().map(|(name, iri)| (name.to_owned(), iri.to_owned())).collect();
        // The parser's order is random, and only the first ones are kept.
        prefixes.sort_unstable();
        Context::new(parser.base_iri().map(str::to_owned), prefixes)
    }

    /// Makes the base and the namespaces valid, as each later parser demands. None if one of them
    /// is relative.
    fn repair(&mut self, repairs: &mut Vec<String>) -> Option<()> {
        let iris = self.base.iter_mut().chain(self.prefixes.iter_mut().map(|(_, iri)| iri));
        for iri in iris.filter(|iri| oxiri::Iri::parse(iri.as_str()).is_err()) {
            let new = beam_iri::is_absolute(iri).then(|| repair::iri(iri))?;
            repairs.push(format!("replaced <{}> by <{}>", beginning(iri), beginning(&new)));
            *iri = new;
        }
        *self = Context::new(self.base.take(), std::mem::take(&mut self.prefixes));
        Some(())
    }

    fn parser(
        &self,
        budget: &Budget,
        odd_terms: OddTerms,
        invalid: impl Fn(String) -> Fault,
    ) -> Result<TriGParser, Fault> {
        let mut parser = match odd_terms {
            OddTerms::Refuse => TriGParser::new(),
            OddTerms::Keep | OddTerms::Repair => TriGParser::new().lenient(),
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
