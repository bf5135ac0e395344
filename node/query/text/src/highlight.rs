//! Marks the words of a text that a search has matched, with the options and the fragments of
//! Apache Jena.
//!
//! The tokens are those of the analysis, so stems, accents, wildcards and phrases are marked as
//! they were found. A word counts only if it has added to the score: `"river bank"` marks no `bank`
//! by itself, and `(cat AND dog) OR bird` no `cat` without a `dog`.

use crate::analyze::{LongWords, folded_with_origins, tokens_of_folded};
use crate::query::Query;
use crate::word::Kind;
use std::cmp::Reverse;
use std::ops::Range;

/// The size of a mark or a separator.
const MARK_BYTES_MAX: usize = 256;
/// Tibetan has this sign between its syllables, where other scripts have a space.
const TSHEG: char = '\u{F0B}';

/// How matches are shown: what follows `highlight:`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Highlight {
    fragments_max: usize,
    fragment_chars: usize,
    start: String,
    end: String,
    separator: String,
    /// Whether matches with only spaces between them share one pair of marks.
    joins_marks: bool,
    /// Whether fragments that follow each other become one.
    joins_fragments: bool,
}

/// A mistake in the options of highlighting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the option `{option:.100}` {remedy}")]
pub struct OptionError {
    option: String,
    remedy: String,
}

/// A token, by its bytes in the original text.
struct Token {
    start: u32,
    end: u32,
    /// The end of its first character.
    first_end: u32,
    /// The word of the query as which it is marked.
    word: Option<u8>,
}

struct Fragment {
    bytes: Range<usize>,
    tokens: Range<usize>,
    /// The number of different words of the query that it has.
    score: u32,
}

impl Highlight {
    /// The scratch space for each byte of a text.
    pub const SCRATCH_BYTES: usize = 32;

    /// Reads options such as `s:<b> | e:</b> | z:40`. Each may be missing.
    ///
    /// # Errors
    /// The first option that is unknown, or has a wrong value.
    pub fn parse(options: &str) -> Result<Highlight, OptionError> {
        let mut highlight = Highlight {
            fragments_max: 3,
            fragment_chars: 128,
            start: "↦".into(),
            end: "↤".into(),
            separator: "∣".into(),
            joins_marks: true,
            joins_fragments: true,
        };
        for option in options.split('|').map(str::trim).filter(|option| !option.is_empty()) {
            highlight
                .set(option)
                .map_err(|remedy| OptionError { option: option.into(), remedy })?;
        }
        Ok(highlight)
    }

    fn set(&mut self, option: &str) -> Result<(), String> {
        let count = |value: &str| {
            value.trim().parse().ok().filter(|count| *count > 0).ok_or("needs a number above 0")
        };
        let mark = |value: &str| match value.len() {
            ..=MARK_BYTES_MAX => Ok(value.to_owned()),
            _ => Err(format!("has more than {MARK_BYTES_MAX} bytes: shorten it")),
        };
        let choice = |value: &str| match value.trim() {
            "y" => Ok(true),
            "n" => Ok(false),
            _ => Err("needs y or n"),
        };
        match option.split_once(':') {
            Some(("m", value)) => self.fragments_max = count(value)?,
            Some(("z", value)) => self.fragment_chars = count(value)?,
            Some(("s", value)) => self.start = mark(value)?,
            Some(("e", value)) => self.end = mark(value)?,
            Some(("f", value)) => self.separator = mark(value)?,
            Some(("jh", value)) => self.joins_marks = choice(value)?,
            Some(("jf", value)) => self.joins_fragments = choice(value)?,
            _ => {
                return Err(
                    "is unknown: use s:, e:, z:, m:, f:, jh: and jf:, with | between them".into()
                );
            }
        }
        Ok(())
    }

    /// The best fragments of a literal, with marks around the matches. None if that takes more than
    /// `bytes_max`.
    pub fn apply(&self, query: &Query, text: &str, tag: &str, bytes_max: usize) -> Option<String> {
        let tokens = marked_tokens(query, text, tag);
        let mut result = String::new();
        for (i, fragment) in self.best(self.fragments(text, &tokens)).into_iter().enumerate() {
            result += if i > 0 { &self.separator } else { "" };
            let mut written = fragment.bytes.start;
            for mark in self.marks(query, text, &tokens[fragment.tokens]) {
                result.extend([
                    &text[written..mark.start],
                    &self.start,
                    &text[mark.clone()],
                    &self.end,
                ]);
                written = mark.end;
                if result.len() > bytes_max {
                    return None;
                }
            }
            result += &text[written..fragment.bytes.end];
        }
        (result.len() <= bytes_max).then_some(result)
    }

    /// Divides a text as Lucene's `SimpleFragmenter` does: before the token that reaches the next
    /// multiple of the size.
    fn fragments(&self, text: &str, tokens: &[Token]) -> Vec<Fragment> {
        let mut fragments = Vec::new();
        let mut open = Fragment { bytes: 0..0, tokens: 0..0, score: 0 };
        let mut chars = 0;
        for (i, token) in tokens.iter().enumerate() {
            let (start, end) = (token.start as usize, token.end as usize);
            let previous_end = open.bytes.end;
            chars += text[previous_end..end].chars().count();
            let is_due = i > 0 && chars >= self.fragment_chars.saturating_mul(fragments.len() + 1);
            // The tokens of scripts without spaces overlap. Such a text is divided between two
            // characters that are not marked.
            let is_free = |before: &Token| before.word.is_none() && before.start < token.start;
            if is_due && (start >= previous_end || is_free(&tokens[i - 1])) {
                let cut = start.min(previous_end);
                fragments.push(Fragment { bytes: open.bytes.start..cut, ..open });
                open = Fragment { bytes: cut..cut, tokens: i..i, score: 0 };
            }
            open.bytes.end = end;
            open.tokens.end = i + 1;
        }
        fragments.push(Fragment { bytes: open.bytes.start..text.len(), ..open });

        for fragment in &mut fragments {
            let words = tokens[fragment.tokens.clone()].iter().filter_map(|token| token.word);
            fragment.score = words.fold(0u128, |all, word| all | 1 << word).count_ones();
        }
        fragments
    }

    /// The fragments that are shown, the best first. One without a match stays only as a part of
    /// its neighbour.
    fn best(&self, mut fragments: Vec<Fragment>) -> Vec<Fragment> {
        let by_score = |fragment: &Fragment| (Reverse(fragment.score), fragment.bytes.start);
        fragments.sort_unstable_by_key(by_score);
        fragments.truncate(self.fragments_max);
        if self.joins_fragments {
            fragments.sort_unstable_by_key(|fragment| fragment.bytes.start);
            fragments.dedup_by(|next, kept| {
                let follows = kept.tokens.end == next.tokens.start;
                if follows {
                    kept.bytes.end = next.bytes.end;
                    kept.tokens.end = next.tokens.end;
                    kept.score = kept.score.max(next.score);
                }
                follows
            });
            fragments.sort_unstable_by_key(by_score);
        }
        fragments.retain(|fragment| fragment.score > 0);
        fragments
    }

    /// The bytes between each pair of marks.
    fn marks(&self, query: &Query, text: &str, tokens: &[Token]) -> Vec<Range<usize>> {
        let mut marks: Vec<Range<usize>> = Vec::new();
        for token in tokens {
            let Some(word) = token.word else { continue };
            let is_character = matches!(query.words[usize::from(word)].kind, Kind::Character);
            let bytes = token.start as usize
                ..if is_character { token.first_end } else { token.end } as usize;
            let is_gap = |gap: &str| {
                gap.chars().all(|c| c == TSHEG || (c.is_whitespace() && !c.is_control()))
            };
            match marks.last_mut() {
                Some(last)
                    if bytes.start < last.end
                        || (self.joins_marks && is_gap(&text[last.end..bytes.start])) =>
                {
                    last.end = last.end.max(bytes.end);
                }
                _ => marks.push(bytes),
            }
        }
        marks
    }
}

/// All tokens of a text. Their starts and their ends never fall.
fn marked_tokens(query: &Query, text: &str, tag: &str) -> Vec<Token> {
    let phrases = query.scoring_phrases(&query.profile(text, tag));
    let language = query.language(tag);
    let (folded, origins) = folded_with_origins(text);
    let end_of = |end: usize| {
        let next = end + origins[end..].partition_point(|origin| *origin == origins[end - 1]);
        origins.get(next).copied().unwrap_or(text.len() as u32)
    };

    let mut tokens = Vec::new();
    let mut ending_here = 0;
    tokens_of_folded(query.analyzer, &folded, language, LongWords::Whole, |word, token| {
        let Some(first) = word.chars().next() else { return };
        let start = word.as_ptr().addr() - folded.as_ptr().addr();
        let end = end_of(start + word.len());
        tokens.push(Token {
            start: origins[start],
            end,
            first_end: end_of(start + first.len_utf8()),
            word: None,
        });

        ending_here = query.continue_phrases(ending_here, query.matching_words(token, language));
        for phrase in phrases.iter().filter(|phrase| ending_here >> (phrase.end - 1) & 1 == 1) {
            for (token, word) in tokens.iter_mut().rev().zip(phrase.clone().rev()) {
                // A single character must not replace a word that marks its whole token.
                if token.word.is_none() || !matches!(query.words[word].kind, Kind::Character) {
                    token.word = Some(word as u8);
                }
            }
        }
    });
    tokens
}
