//! A parsed search, and its score for one text.
//!
//! Scores are BM25 as Lucene has it (Kamphuis and others, "Which BM25 do you mean?", ECIR 2020).
//! They are added in the order of the query.

use crate::analyze::{ANY, Language, LongWords, WORD_BYTES_MAX, language, tokens};
use crate::word::{EDITS_MAX, Word};
use beam_wire::message::search::{TextQuery, TextStatistics};
use beam_wire::settings::Analyzer;
use std::ops::Range;

/// A set of words has a bit for each.
pub const WORDS_MAX: usize = u128::BITS as usize;
const K1: f64 = 1.2;
const B: f64 = 0.75;

/// A search for texts of one analyzer.
pub struct Query {
    pub(crate) analyzer: Analyzer,
    pub(crate) words: Vec<Word>,
    pub(crate) root: Node,
    /// The words with which a phrase begins.
    starts: u128,
}

pub enum Node {
    /// One word, or several that must follow each other.
    Phrase(Range<usize>),
    Group(Vec<Clause>),
}

pub struct Clause {
    pub occur: Occur,
    pub node: Node,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Occur {
    Should,
    Must,
    MustNot,
}

/// All that a query needs to know of a text.
#[derive(Clone)]
pub struct Profile {
    /// The number of its tokens.
    pub(crate) length: u32,
    /// How often it has each word of the query.
    pub(crate) frequencies: Vec<u32>,
    /// The words that it has right after all earlier ones of their phrase. None if that is not
    /// known.
    pub(crate) in_phrase: Option<u128>,
}

/// What the words of a query are worth among some facts.
pub struct Weights {
    /// The highest score of each word.
    pub(crate) of_words: Vec<f32>,
    per_token: f32,
}

impl Query {
    pub(crate) fn new(analyzer: Analyzer, words: Vec<Word>, root: Node) -> Query {
        Query { analyzer, words, starts: root.starts(), root }
    }

    /// The query that a node was sent.
    ///
    /// # Errors
    /// As [`Query::parse`].
    pub fn of(query: &TextQuery, analyzer: Analyzer) -> Result<Query, crate::SyntaxError> {
        let substrings = match query {
            TextQuery::Lucene(text) => return Query::parse(text, analyzer),
            TextQuery::Substrings { substrings, .. } => {
                &substrings[..substrings.len().min(WORDS_MAX - 1)]
            }
        };
        let word = |part| Word::new(analyzer, &format!("{ANY}{part}{ANY}"), 0);
        let clause = |word| Clause { occur: Occur::Must, node: Node::Phrase(word..word + 1) };
        let all = Node::Group((0..substrings.len()).map(clause).collect());
        Ok(Query::new(analyzer, substrings.iter().map(word).collect(), all))
    }

    /// Whether an index can answer it. An index does not tell long words apart.
    pub fn suits_an_index(&self) -> bool {
        let edited_bytes = usize::from(EDITS_MAX) * size_of::<char>();
        let is_short = |word: &Word| word.plain.len() + edited_bytes < WORD_BYTES_MAX;
        self.words.iter().all(|word| word.is_wildcard() || is_short(word))
    }

    /// The number of its words.
    pub fn len(&self) -> usize {
        self.words.len()
    }

    /// Whether its scores depend on statistics.
    pub fn is_weighted(&self) -> bool {
        self.words.iter().any(Word::is_weighted)
    }

    pub(crate) fn has_phrases(&self) -> bool {
        (self.starts.count_ones() as usize) < self.words.len()
    }

    /// Analyzes a literal. Phrases are found by the shift-and algorithm, with a bit for each word.
    pub fn profile(&self, text: &str, tag: &str) -> Profile {
        let language = self.language(tag);
        let mut profile = self.empty_profile();
        let mut ending_here = 0;
        let mut in_phrase = 0;
        tokens(self.analyzer, text, tag, LongWords::Whole, |token| {
            let matching = self.matching_words(token, language);
            if matching != 0 {
                let counts = profile.frequencies.iter_mut().enumerate();
                counts.for_each(|(i, frequency)| *frequency += (matching >> i & 1) as u32);
            }
            ending_here = self.continue_phrases(ending_here, matching);
            in_phrase |= ending_here;
            profile.length += 1;
        });
        Profile { in_phrase: Some(in_phrase), ..profile }
    }

    /// The language whose stems count in a literal with this tag.
    pub(crate) fn language(&self, tag: &str) -> Option<Language> {
        if self.analyzer == Analyzer::Stemmed { language(tag) } else { None }
    }

    /// The set of the words that match a token.
    #[inline]
    pub(crate) fn matching_words(&self, token: &str, language: Option<Language>) -> u128 {
        let matching =
            self.words.iter().enumerate().filter(|(_, word)| word.matches(token, language));
        matching.fold(0, |set, (i, _)| set | 1 << i)
    }

    /// Returns the `matching` words that begin a phrase, or follow one of the words that were found
    /// at the previous token.
    #[inline]
    pub(crate) fn continue_phrases(&self, previous: u128, matching: u128) -> u128 {
        (previous << 1 | self.starts) & matching
    }

    /// The words of each phrase that adds to the score of a text. A single word is a phrase, too.
    pub(crate) fn scoring_phrases(&self, profile: &Profile) -> Vec<Range<usize>> {
        let any_weights = self.weights(&TextStatistics::default());
        let mut phrases = Vec::new();
        let mut nodes = vec![&self.root];
        while let Some(node) = nodes.pop() {
            match node {
                _ if self.score_of(node, profile, &any_weights, false).is_none() => {}
                Node::Phrase(words) => phrases.push(words.clone()),
                // The group matches, so none of its clauses with NOT does.
                Node::Group(clauses) => nodes.extend(clauses.iter().map(|clause| &clause.node)),
            }
        }
        phrases
    }

    pub(crate) fn empty_profile(&self) -> Profile {
        Profile { length: 0, frequencies: vec![0; self.words.len()], in_phrase: None }
    }

    /// The weights among facts with these statistics. Whether a text matches does not depend on
    /// them.
    pub fn weights(&self, statistics: &TextStatistics) -> Weights {
        let facts = statistics.facts as f64;
        let weight = |(i, word): (usize, &Word)| {
            let with_word = statistics.with_word.get(i).map_or(0.0, |count| *count as f64);
            let rarity = || libm::log(1.0 + (facts - with_word + 0.5) / (with_word + 0.5)) as f32;
            if word.is_weighted() { word.boost * rarity() } else { word.boost }
        };
        let per_token = (K1 * B * facts / statistics.tokens.max(1) as f64) as f32;
        Weights { of_words: self.words.iter().enumerate().map(weight).collect(), per_token }
    }

    /// Returns the score of a text, or none if the text does not match.
    pub fn score(&self, profile: &Profile, weights: &Weights) -> Option<f32> {
        self.score_of(&self.root, profile, weights, false)
    }

    /// Where the order of the words is not known, it assumes what gives the highest score.
    fn score_of(
        &self,
        node: &Node,
        profile: &Profile,
        weights: &Weights,
        is_negated: bool,
    ) -> Option<f32> {
        let clauses = match node {
            Node::Group(clauses) => clauses,
            Node::Phrase(words) => {
                let may_match = || {
                    words.clone().all(|i| profile.frequencies[i] > 0)
                        && (words.len() == 1 || !is_negated)
                };
                let matches = profile
                    .in_phrase
                    .map_or_else(may_match, |found| found >> (words.end - 1) & 1 == 1);
                return matches
                    .then(|| words.clone().map(|i| self.score_of_word(i, profile, weights)).sum());
            }
        };
        let mut sum = None;
        for Clause { occur, node } in clauses {
            match (
                occur,
                self.score_of(node, profile, weights, is_negated != (*occur == Occur::MustNot)),
            ) {
                (Occur::Must, None) | (Occur::MustNot, Some(_)) => return None,
                (_, Some(score)) => *sum.get_or_insert(0.0) += score,
                (_, None) => {}
            }
        }
        sum
    }

    fn score_of_word(&self, word: usize, profile: &Profile, weights: &Weights) -> f32 {
        weights.of_words[word]
            * self.share(word, profile.frequencies[word], profile.length, weights)
    }

    /// The part of its weight that a word scores in a text.
    #[inline]
    pub(crate) fn share(&self, word: usize, frequency: u32, length: u32, weights: &Weights) -> f32 {
        let saturation = (K1 * (1.0 - B)) as f32 + weights.per_token * length as f32;
        if self.words[word].is_weighted() {
            frequency as f32 / (frequency as f32 + saturation)
        } else {
            1.0
        }
    }
}

impl Node {
    fn starts(&self) -> u128 {
        match self {
            Node::Phrase(words) => 1 << words.start,
            Node::Group(clauses) => {
                clauses.iter().fold(0, |all, clause| all | clause.node.starts())
            }
        }
    }
}

impl Profile {
    /// Counts one fact with this text.
    pub fn add_to(&self, statistics: &mut TextStatistics) {
        statistics.facts += 1;
        statistics.tokens += u64::from(self.length);
        statistics.with_word.resize(self.frequencies.len(), 0);
        for (count, frequency) in statistics.with_word.iter_mut().zip(&self.frequencies) {
            *count += u64::from(*frequency > 0);
        }
    }

    /// Returns the size of the profile in memory.
    pub fn bytes(&self) -> usize {
        size_of::<Profile>() + size_of_val(&*self.frequencies)
    }
}
