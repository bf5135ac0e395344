//! Lucene's classic query syntax, without fields, ranges, regular expressions and proximity.
//!
//! As in Lucene, operators have no precedence. A group is a list of clauses, and AND makes both its
//! neighbours required.

use crate::analyze::{ANY, ONE, folded, separated, words};
use crate::query::{Clause, Node, Occur, Query, WORDS_MAX};
use crate::word::{EDITS_MAX, Word};
use beam_wire::settings::Analyzer;

const QUERY_BYTES_MAX: usize = 4096;
const DEPTH_MAX: usize = 32;
/// Each wildcard or fuzzy word may go through all words of an index.
const EXPANDED_MAX: usize = 16;
/// The automaton of such a word takes a few milliseconds to build.
const FUZZY_CHARS_MAX: usize = 64;
/// Scores stay finite.
const BOOST_MAX: f32 = 1e6;

/// A mistake in a search.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at character {position}: {message}")]
pub struct SyntaxError {
    position: usize,
    message: String,
}

type Result<T> = std::result::Result<T, SyntaxError>;

impl Query {
    /// Parses a search for texts of one analyzer. A search without words matches nothing.
    ///
    /// # Errors
    /// The first mistake or exceeded limit, with its place and its remedy.
    pub fn parse(text: &str, analyzer: Analyzer) -> Result<Query> {
        let mut parser = Parser { text, rest: text, analyzer, words: Vec::new() };
        if text.len() > QUERY_BYTES_MAX {
            return Err(
                parser.wrong(format!("a search has at most {QUERY_BYTES_MAX} bytes: shorten it"))
            );
        }
        let root = parser.group(0)?.unwrap_or(Node::Group(Vec::new()));
        if !parser.rest.is_empty() {
            return Err(
                parser.wrong("this `)` closes nothing: remove it, or put a backslash before it")
            );
        }
        Ok(Query::new(analyzer, parser.words, root))
    }
}

struct Parser<'t> {
    text: &'t str,
    rest: &'t str,
    analyzer: Analyzer,
    words: Vec<Word>,
}

impl Parser<'_> {
    /// Reads clauses up to `)` or the end. None if they have no words.
    fn group(&mut self, depth: usize) -> Result<Option<Node>> {
        let mut clauses: Vec<Clause> = Vec::new();
        while !self.is_at_end() {
            let is_and = self.take_keyword("AND") || self.take("&&");
            let _is_or = !is_and && (self.take_keyword("OR") || self.take("||"));
            if let Some(last) =
                clauses.last_mut().filter(|last| is_and && last.occur == Occur::Should)
            {
                last.occur = Occur::Must;
            }
            self.skip_spaces();
            let occur = if self.take_keyword("NOT") || self.take_sign('-') || self.take("!") {
                Occur::MustNot
            } else if self.take_sign('+') || is_and {
                Occur::Must
            } else {
                Occur::Should
            };
            clauses.extend(self.clause(depth)?.map(|node| Clause { occur, node }));
        }
        if !clauses.is_empty() && clauses.iter().all(|clause| clause.occur == Occur::MustNot) {
            return Err(self.wrong(
                "NOT only takes away from other matches: write `cat NOT dog`, or `* NOT dog`",
            ));
        }
        Ok((!clauses.is_empty()).then_some(Node::Group(clauses)))
    }

    fn clause(&mut self, depth: usize) -> Result<Option<Node>> {
        if self.is_at_end() {
            return Err(self.wrong("a word must follow the operator"));
        }
        let first = self.words.len();
        let node = if self.take("(") {
            self.brackets(depth)?
        } else if self.take("\"") {
            self.phrase()?
        } else {
            let term = self.term()?;
            let edits = if self.take("~") { self.edits(&term)? } else { 0 };
            self.alternatives(&term, edits)?
        };
        if self.take("^") {
            let boost =
                self.number().ok_or_else(|| self.wrong("a number must follow `^`, as in cat^2"))?;
            self.words[first..]
                .iter_mut()
                .for_each(|word| word.boost = (word.boost * boost).min(BOOST_MAX));
        }
        Ok(node)
    }

    fn brackets(&mut self, depth: usize) -> Result<Option<Node>> {
        if depth == DEPTH_MAX {
            return Err(self.wrong(format!("brackets nest at most {DEPTH_MAX} deep: remove some")));
        }
        let group = self.group(depth + 1)?;
        if self.take(")") { Ok(group) } else { Err(self.wrong("a `(` is still open: add `)`")) }
    }

    fn phrase(&mut self) -> Result<Option<Node>> {
        let text = self.unescaped(|c| c == '"')?;
        if !self.take("\"") {
            return Err(self.wrong("a phrase is still open: add `\"`"));
        }
        if self.take("~") && self.number() != Some(0.0) {
            return Err(self.wrong(
                "proximity is not supported: search for the phrase, or join its words by AND",
            ));
        }
        self.sequence(&text, 0)
    }

    /// Reads a folded term with its wildcards.
    fn term(&mut self) -> Result<String> {
        if self.rest.starts_with('/') {
            return Err(self.wrong(
                "regular expressions are not supported: use FILTER(REGEX(…)), or put a backslash \
                 before `/`",
            ));
        }
        let mut term = String::new();
        loop {
            term += &self.unescaped(|c| is_space(c) || "*?()\"~^:[]{}".contains(c))?;
            let advice = match self.rest.chars().next() {
                Some(wildcard @ ('*' | '?')) => {
                    term.push(if wildcard == '*' { ANY } else { ONE });
                    self.rest = &self.rest[1..];
                    continue;
                }
                Some(':') => {
                    "fields are not supported: name the property before the search, or put a \
                     backslash before `:`"
                }
                Some('[' | ']' | '{' | '}') => {
                    "ranges are not supported: use FILTER, or put a backslash before the bracket"
                }
                _ if term.is_empty() => {
                    "a word must come before this sign: add one, or put a backslash before the sign"
                }
                _ => return Ok(term),
            };
            return Err(self.wrong(advice));
        }
    }

    /// Reads and folds the text before a character that has no backslash.
    fn unescaped(&mut self, is_end: impl Fn(char) -> bool) -> Result<String> {
        let mut text = String::new();
        let mut chars = self.rest.chars();
        while let Some(c) = chars.next().filter(|c| !is_end(*c)) {
            let meant = if c == '\\' { chars.next() } else { Some(c) };
            text.push(meant.ok_or_else(|| {
                self.wrong("nothing follows this backslash: remove it, or double it")
            })?);
            self.rest = chars.as_str();
        }
        Ok(folded(&text))
    }

    /// Reads what follows `~`: nothing, a number of edits, or a similarity below 1.
    fn edits(&mut self, term: &str) -> Result<u8> {
        let length = term.chars().count();
        if length > FUZZY_CHARS_MAX {
            return Err(self.wrong(format!(
                "a fuzzy word has at most {FUZZY_CHARS_MAX} characters: remove `~`"
            )));
        }
        Ok(EDITS_MAX.min(match self.number() {
            Some(similarity) if similarity > 0.0 && similarity < 1.0 => {
                ((1.0 - similarity) * length as f32) as u8
            }
            Some(edits) => edits as u8,
            None => EDITS_MAX,
        }))
    }

    /// A term without quotes matches any of the words that punctuation separates in it. A term with
    /// wildcards or edits describes one place in a text, so it stays whole.
    fn alternatives(&mut self, term: &str, edits: u8) -> Result<Option<Node>> {
        if self.analyzer == Analyzer::Keyword || edits > 0 || term.contains([ANY, ONE]) {
            return self.sequence(term, edits);
        }
        let mut clauses = Vec::new();
        for part in separated(term) {
            clauses
                .extend(self.sequence(part, 0)?.map(|node| Clause { occur: Occur::Should, node }));
        }
        Ok(if clauses.len() > 1 {
            Some(Node::Group(clauses))
        } else {
            clauses.pop().map(|only| only.node)
        })
    }

    /// The words of a folded text, which must follow each other.
    fn sequence(&mut self, text: &str, edits: u8) -> Result<Option<Node>> {
        let mut found = Vec::new();
        words(self.analyzer, text, |word| found.push(word.to_owned()));
        // In `東京*` and `e-*`, the wildcard may stand for nothing.
        let is_star = |word: &String| word.chars().all(|c| c == ANY);
        if !found.iter().all(is_star) {
            found.retain(|word| !is_star(word));
        }
        let first = self.words.len();
        for word in found {
            self.words.push(Word::new(self.analyzer, &word, edits));
            if self.words.len() > WORDS_MAX
                || self.words.iter().filter(|word| !word.is_weighted()).count() > EXPANDED_MAX
            {
                return Err(self.wrong(format!(
                    "a search has at most {WORDS_MAX} words, and {EXPANDED_MAX} with wildcards or \
                     `~`: split it"
                )));
            }
        }
        Ok((self.words.len() > first).then_some(Node::Phrase(first..self.words.len())))
    }

    fn number(&mut self) -> Option<f32> {
        let after = self.rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
        let number = self.rest[..self.rest.len() - after.len()].parse().ok()?;
        self.rest = after;
        Some(number)
    }

    fn is_at_end(&mut self) -> bool {
        self.skip_spaces();
        self.rest.is_empty() || self.rest.starts_with(')')
    }

    fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_start_matches(is_space);
    }

    fn take(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    /// A sign between spaces is punctuation.
    fn take_sign(&mut self, sign: char) -> bool {
        self.rest
            .strip_prefix(sign)
            .filter(|rest| !rest.starts_with(is_space))
            .map(|rest| self.rest = rest)
            .is_some()
    }

    fn take_keyword(&mut self, keyword: &str) -> bool {
        let ends =
            |rest: &str| rest.chars().next().is_none_or(|c| is_space(c) || "()\"".contains(c));
        self.rest.strip_prefix(keyword).is_some_and(ends) && self.take(keyword)
    }

    fn wrong(&self, message: impl Into<String>) -> SyntaxError {
        let position = self.text[..self.text.len() - self.rest.len()].chars().count() + 1;
        SyntaxError { position, message: message.into() }
    }
}

fn is_space(c: char) -> bool {
    c.is_ascii_whitespace() || c == '\u{3000}'
}
