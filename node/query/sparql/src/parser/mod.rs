//! The grammar, by recursive descent. Each file has the rules of one topic, with the mistakes that
//! people make there.
//!
//! This file has what all rules use: the next token, brackets, and the budget. The first mistake
//! ends the reading.

mod aggregates;
mod expressions;
mod modifiers;
mod paths;
mod patterns;
mod prologue;
mod queries;
mod scope;
mod select;
mod service;
mod star;
mod terms;
mod triples;
mod updates;

use crate::algebra::{Element, Query, TriplePattern, Update};
use crate::dialect::{Dialect, Peer, RDF4J_PREFIXES};
use crate::error::{Error, Fault, Read, short};
use crate::location;
use crate::tokens::{Kind, Lexer, Token, broken_iri};
use beam_functions::{Budget, Unlimited};
use oxiri::Iri;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

pub use star::has_reifier_prefix;

/// How deep brackets of all kinds, and `!`, may nest. Sub-selects and `FILTER(EXISTS { … })` take
/// two brackets for each level, and 256 such levels fit with room to spare.
pub const DEPTH_MAX: usize = 600;

/// After `VERSION` with this string, a text is SPARQL-star: `<< … >>` and
/// `{| … |}` without `~` stand for the one reifier of their triple. See
/// [`TermPattern::is_quoted`](crate::algebra::TermPattern::is_quoted).
pub const STAR_VERSION: &str = "rdf-star";

/// With its abbreviations written out, a text may have this many bytes, and so many more for each
/// of its own.
const EXPANDED_BYTES: usize = 64 << 20;
const EXPANSION_FACTOR: usize = 64;

/// The memory of what one token adds to the algebra, without its text: a term, or an operand in a
/// list.
const TOKEN_BYTES: usize = 72;

/// The work of a token and of a byte, in nanoseconds.
const TOKEN_STEPS: usize = 100;
const BYTE_STEPS: usize = 4;

/// How a text is read.
#[derive(Clone, Copy)]
pub struct Options<'a> {
    /// What relative IRIs are resolved against, unless the text has a BASE.
    pub base: Option<&'a str>,
    /// Prefixes that need no declaration, with their IRIs.
    pub prefixes: &'a [(&'a str, &'a str)],
    /// Prefixes that a message offers if the text uses one without a declaration.
    pub suggestions: &'a [(&'a str, &'a str)],
    /// The names of variables that the caller binds, as SHACL does `$this`. They have one value in
    /// each group.
    pub pre_bound: &'a [&'a str],
    /// What is reserved from it is about the memory of the result.
    pub budget: &'a dyn Budget,
}

impl Default for Options<'_> {
    fn default() -> Self {
        Options { base: None, prefixes: &[], suggestions: &[], pre_bound: &[], budget: &Unlimited }
    }
}

/// Parses a query.
///
/// # Errors
/// The first mistake, or the limit that the text exceeds.
pub fn parse_query(text: &str, options: &Options<'_>) -> Result<Query, Error> {
    parse(text, *options, Parser::query)
}

/// Parses an update.
///
/// # Errors
/// The first mistake, or the limit that the text exceeds.
pub fn parse_update(text: &str, options: &Options<'_>) -> Result<Update, Error> {
    parse(text, *options, Parser::update)
}

fn parse<'t, T>(
    text: &'t str,
    options: Options<'t>,
    rule: fn(&mut Parser<'t>) -> Read<T>,
) -> Result<T, Error> {
    let (dialect, text) = Dialect::of(text);
    // Editors don't count a byte order mark as a column.
    let text = text.strip_prefix('\u{FEFF}').unwrap_or(text);
    let read =
        |mut parser: Parser<'t>| rule(&mut parser).map_err(|fault| parser.naming_extension(fault));
    Parser::new(text, dialect, options).and_then(read).map_err(|fault| fault.in_text(text))
}

/// A text that is being read.
struct Parser<'t> {
    text: &'t str,
    dialect: Dialect,
    options: Options<'t>,
    lexer: Lexer<'t>,
    /// The next token.
    next: Token<'t>,
    /// Where the token before it ends.
    end: usize,
    /// The brackets that are open.
    depth: usize,
    /// The bytes that abbreviations have stood for.
    expanded: usize,
    base: Option<Arc<Iri<String>>>,
    prefixes: HashMap<&'t str, String>,
    /// How many variables and blank nodes the parser has made.
    made: usize,
    /// Whether a SERVICE is around the next token.
    is_in_service: bool,
    /// Whether [`STAR_VERSION`] is in force.
    is_star: bool,
    scope: scope::Scope<'t>,
    /// For each LATERAL around the next token, the variables that are in scope before it.
    laterals: Vec<HashSet<&'t str>>,
    labels: terms::Labels<'t>,
    /// Where the current expression stands, and what it has used.
    clause: aggregates::Clause<'t>,
    /// The kind of triples that are read; none for a pattern.
    template: Option<triples::Template>,
    /// The parts of the current group so far, and the triples that follow them.
    elements: Vec<Element>,
    triples: Vec<TriplePattern>,
}

impl Parser<'_> {
    /// A better message for a mistake at a keyword of another store.
    fn naming_extension(&self, fault: Fault) -> Fault {
        let word = self.next;
        // In an update, WITH names a graph.
        let is_own = word.is_word("WITH") && !self.text[word.end()..].trim_start().starts_with('{');
        if is_own || word.kind != Kind::Word || !fault.is_at(word.at) {
            return fault;
        }
        crate::words::extension(word.text).map_or(fault, |message| word.wrong(message))
    }
}

impl<'t> Parser<'t> {
    fn new(text: &'t str, dialect: Dialect, options: Options<'t>) -> Read<Self> {
        // A single token may be as long as the text.
        options.budget.work(text.len() + options.base.map_or(0, str::len) * BYTE_STEPS)?;
        let base = match options.base {
            Some(base) => Some(
                Iri::parse(base.to_owned())
                    .map_err(|e| Error::Base(format!("{:?}: {e}", short(base))))?,
            ),
            None => None,
        };
        let predeclared =
            RDF4J_PREFIXES.iter().filter(|_| dialect.has_prefixes).chain(options.prefixes);
        let mut lexer = Lexer::new(text);
        Ok(Parser {
            text,
            dialect,
            options,
            next: lexer.token(0)?,
            lexer,
            end: 0,
            depth: 0,
            expanded: 0,
            base: base.map(Arc::new),
            prefixes: predeclared.map(|(name, iri)| (*name, (*iri).to_owned())).collect(),
            made: 0,
            is_in_service: false,
            is_star: dialect.is_star,
            scope: scope::Scope::default(),
            laterals: Vec::new(),
            labels: terms::Labels::default(),
            clause: aggregates::Clause::default(),
            template: None,
            elements: Vec::new(),
            triples: Vec::new(),
        })
    }

    /// Goes to the next token, and returns the one before. What is made of that token is paid for
    /// here.
    fn advance(&mut self) -> Read<Token<'t>> {
        let token = self.next;
        let is_punctuation =
            token.kind == Kind::Sign && matches!(token.text, "." | "," | ";" | ")" | "}" | "]");
        if !is_punctuation {
            self.options.budget.reserve(TOKEN_BYTES + token.text.len())?;
        }
        self.options.budget.work(TOKEN_STEPS + token.text.len() * BYTE_STEPS)?;
        self.end = token.end();
        self.next = self.lexer.token(self.end)?;
        Ok(token)
    }

    /// Reads only the first bytes of the next token, as a token of this kind.
    fn split(&mut self, kind: Kind, length: usize) {
        self.next = Token { kind, text: &self.next.text[..length], at: self.next.at };
    }

    /// Pays for bytes that the text does not spell out: a prefix, the base, or another copy of a
    /// term.
    fn expand(&mut self, bytes: usize) -> Read {
        self.options.budget.reserve(bytes)?;
        self.options.budget.work(bytes * BYTE_STEPS)?;
        self.expanded += bytes;
        let max = EXPANDED_BYTES.saturating_add(self.text.len().saturating_mul(EXPANSION_FACTOR));
        if self.expanded > max { Err(Error::Expansion(max).into()) } else { Ok(()) }
    }

    fn is_for(&self, peer: Peer) -> bool {
        self.dialect.peer == Some(peer)
    }

    fn is(&self, sign: &str) -> bool {
        self.next.kind == Kind::Sign && self.next.text == sign
    }

    fn is_one_of(&self, signs: &[&str]) -> bool {
        self.next.kind == Kind::Sign && signs.contains(&self.next.text)
    }

    fn is_word(&self, word: &str) -> bool {
        self.next.is_word(word)
    }

    /// The next token, if it is one of these words.
    fn word_of(&self, words: &[&'static str]) -> Option<&'static str> {
        words.iter().copied().find(|word| self.is_word(word))
    }

    /// Whether the next token was this sign, which is then read.
    fn take(&mut self, sign: &str) -> Read<bool> {
        let found = self.is(sign);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    /// As [`Parser::take`], for a keyword.
    fn take_word(&mut self, word: &str) -> Read<bool> {
        let found = self.is_word(word);
        if found {
            self.advance()?;
        }
        Ok(found)
    }

    /// Reads a bracket that opens. Every recursion of the grammar passes through here.
    fn open(&mut self) -> Read<Token<'t>> {
        if self.depth == DEPTH_MAX {
            let advice = "write the parts one after another, for example with BIND";
            return Err(
                self.wrong(format!("brackets nest deeper than {DEPTH_MAX} levels: {advice}"))
            );
        }
        self.depth += 1;
        self.advance()
    }

    /// Reads `{`. `after` is what stands before it.
    fn open_brace(&mut self, after: &str) -> Read<Token<'t>> {
        if self.is("{") {
            self.open()
        } else {
            Err(self.unexpected(&format!("`{{` after {after}")))
        }
    }

    /// Reads the bracket that closes another one.
    fn close(&mut self, open: Token<'t>, sign: &str) -> Read {
        if self.take(sign)? {
            self.depth -= 1;
            return Ok(());
        }
        let (line, column) = location::line_column(self.text, open.at);
        let opened = format!("the `{}` of line {line}, column {column}", open.text);
        Err(match self.next.text {
            "" => open.wrong(format!("this `{}` is never closed: `{sign}` is missing", open.text)),
            ")" | "}" | "]" => self.wrong(format!(
                "`{sign}` is missing before `{}`: it closes {opened}",
                self.next.text
            )),
            _ => self.wrong(format!(
                "`{}` is not expected before the `{sign}` that closes {opened}",
                self.shown()
            )),
        })
    }

    /// A mistake at the next token, or at the end of the text.
    fn wrong(&self, message: impl Into<String>) -> Fault {
        match self.next.kind {
            Kind::End => Fault::new(self.end..self.end, message),
            Kind::Sign if self.is("<") => {
                broken_iri(self.text, self.next.at).unwrap_or_else(|| self.next.wrong(message))
            }
            _ => self.next.wrong(message),
        }
    }

    /// As [`Parser::wrong`], and the next token is in the message.
    fn unexpected(&self, expected: &str) -> Fault {
        match self.next.kind {
            Kind::End => self.wrong(format!("the text ends where {expected} is expected")),
            _ => self.wrong(format!("`{}` stands where {expected} is expected", self.shown())),
        }
    }

    /// The next token, for a message.
    fn shown(&self) -> String {
        short(self.next.text)
    }

    /// A name for a variable or a blank node that no text can have.
    fn make_name(&mut self) -> String {
        self.made += 1;
        format!("#{}", self.made)
    }
}
