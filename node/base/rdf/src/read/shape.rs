//! What the Turtle library holds and does besides making facts, estimated from the tokens of a
//! text.
//!
//! It keeps all prefixes, a subject and a predicate for each open bracket, and reserves room for
//! the base in each IRI. Any of these may be as long as the longest namespace, and a relative
//! `@base` makes the base longer each time.

use super::budget::Cost;

/// The library's states for one open bracket, in vectors that grow by doubling.
const LEVEL_BYTES: usize = 1024;

/// The entry of a prefix in a hash table, without its strings.
pub(super) const PREFIX_BYTES: usize = 128;

/// A prefix is held by the library, and in the contexts before and after a part.
const PREFIX_COPIES: usize = 3;

/// The library replaces each occurrence of this word in an error message by the token, also within
/// a name that the message quotes.
const PLACEHOLDER: &[u8] = b"TOKEN";

/// Names up to this length make no message that matters, so shorter text is not searched for them.
const SHORT_NAME_BYTES: usize = 128;

/// What an IRI in angle brackets is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Purpose {
    #[default]
    Term,
    Base,
    Prefix,
}

impl Purpose {
    /// The purpose of an IRI that follows this text. It errs towards declarations.
    pub(super) fn after(text: &[u8]) -> Purpose {
        let text = text.trim_ascii_end();
        let is_in_name = |c: &u8| c.is_ascii_alphanumeric() || matches!(c, b':' | b'_' | b'-');
        match text.split_last_chunk::<4>() {
            _ if text.ends_with(b":") => Purpose::Prefix,
            Some((before, word))
                if word.eq_ignore_ascii_case(b"base") && !before.last().is_some_and(is_in_name) =>
            {
                Purpose::Base
            }
            _ => Purpose::Term,
        }
    }
}

/// The sizes of what was declared before a text, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Declared {
    pub base: usize,
    pub longest_prefix: usize,
    /// All prefixes, each with [`PREFIX_BYTES`].
    pub prefixes: usize,
}

/// Counts of the tokens of some statements.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Shape {
    brackets: Depth,
    triple_terms: Depth,
    iris: usize,
    prefixes: usize,
    /// The IRIs of all prefixes together, as they are written.
    prefix_bytes: usize,
    longest_prefix_bytes: usize,
    longest_base_bytes: usize,
    /// All relative bases together: each extends the one before.
    relative_base_bytes: usize,
    longest_name_bytes: usize,
    /// The longest message about one name, without its namespace.
    message_bytes: usize,
    has_reified_triples: bool,
    has_dot_segments: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Depth {
    open: usize,
    deepest: usize,
}

impl Depth {
    fn open(&mut self) {
        self.open += 1;
        self.deepest = self.deepest.max(self.open);
    }

    fn close(&mut self) {
        self.open = self.open.saturating_sub(1);
    }
}

impl Shape {
    /// Notes the token that `rest` begins with, if it is a bracket.
    pub(super) fn bracket(&mut self, rest: &[u8]) {
        self.has_reified_triples |= rest.starts_with(b"<<") && !rest.starts_with(b"<<(");
        match rest {
            // `(` and `>>` follow as tokens of their own, and count as brackets.
            [b'<', b'<', b'(', ..] => self.triple_terms.open(),
            [b')', b'>', b'>', ..] => self.triple_terms.close(),
            [b'[' | b'(', ..] | [b'<', b'<', ..] | [b'{', b'|', ..] => self.brackets.open(),
            [b']' | b')', ..] | [b'>', b'>', ..] | [b'|', b'}', ..] => self.brackets.close(),
            _ => {}
        }
    }

    /// Notes an IRI, as it is written with its brackets.
    pub(super) fn iri(&mut self, purpose: Purpose, iri: &[u8]) {
        let bytes = iri.len();
        let is_absolute = || iri.iter().skip(1).find(|c| !c.is_ascii_alphabetic()) == Some(&b':');
        self.iris += 1;
        self.has_dot_segments |= may_keep_dot_segments(purpose, iri);
        match purpose {
            Purpose::Term => {}
            Purpose::Base if is_absolute() => {
                self.longest_base_bytes = self.longest_base_bytes.max(bytes)
            }
            Purpose::Base => self.relative_base_bytes += bytes,
            Purpose::Prefix => {
                self.prefixes += 1;
                self.prefix_bytes += bytes;
                self.longest_prefix_bytes = self.longest_prefix_bytes.max(bytes);
            }
        }
    }

    /// Notes text without IRIs, strings and comments, which may have prefixed names.
    pub(super) fn names(&mut self, text: &[u8]) {
        if text.len() <= SHORT_NAME_BYTES {
            self.longest_name_bytes = self.longest_name_bytes.max(text.len());
            return;
        }
        let mut is_escaped = false;
        let ends_name = |c: &u8| {
            let ends = !is_escaped
                && (c.is_ascii_whitespace() || matches!(c, b',' | b';' | b'(' | b'[' | b']'));
            is_escaped = !is_escaped && *c == b'\\';
            ends
        };
        for name in text.split(ends_name) {
            self.longest_name_bytes = self.longest_name_bytes.max(name.len());
            if name.len() > SHORT_NAME_BYTES {
                // The message has the name twice.
                let placeholders = 2 * memchr::memmem::find_iter(name, PLACEHOLDER).count();
                self.message_bytes = self.message_bytes.max(placeholders * name.len());
            }
        }
    }

    /// Whether the text has `<< … >>`.
    pub(super) fn has_reified_triples(&self) -> bool {
        self.has_reified_triples
    }

    /// See [`may_keep_dot_segments`].
    pub(super) fn has_dot_segments(&self) -> bool {
        self.has_dot_segments
    }

    /// How deep triple terms are nested.
    pub(super) fn triple_depth(&self) -> usize {
        self.triple_terms.deepest
    }

    /// Whether the statements may change the base or a prefix.
    pub(super) fn declares(&self) -> bool {
        self.prefixes > 0 || self.longest_base_bytes > 0 || self.relative_base_bytes > 0
    }

    /// The cost of a text of this shape and size, without its facts.
    pub(super) fn cost(&self, text_bytes: usize, before: Declared) -> Cost {
        let base = before.base.max(self.longest_base_bytes) + self.relative_base_bytes;
        let namespace = before.longest_prefix.max(base + self.longest_prefix_bytes);
        let prefixes = before.prefixes + self.prefix_bytes + self.prefixes * (PREFIX_BYTES + base);
        let levels = (self.brackets.deepest + 1) * (LEVEL_BYTES + 2 * namespace);
        let message =
            self.message_bytes + self.longest_name_bytes * (namespace / PLACEHOLDER.len());
        let memory = text_bytes + PREFIX_COPIES * prefixes + levels + message;
        Cost { memory, steps: text_bytes + PREFIX_COPIES * prefixes + self.iris * base }
    }
}

/// Whether an IRI in its brackets may be a base, or begin with `//`, and have `.` or `..` in its
/// path. The library would keep those.
pub(super) fn may_keep_dot_segments(purpose: Purpose, iri: &[u8]) -> bool {
    (purpose == Purpose::Base || iri.starts_with(b"<//"))
        && memchr::memmem::find(iri, b"/.").is_some()
}
