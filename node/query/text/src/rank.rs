//! Finds the best texts of an index, by MaxScore (Turtle and Flood, 1995).
//!
//! Each match has one of a few *leading* words: the rarest of `a AND b`, and both of `a OR b`.
//! Their texts are scored, those of the weightiest word first. For `zebra the`, ten texts with
//! "zebra" score more than "the" alone can, so that list is never read.

use crate::analyze::has_language;
use crate::index::{InvertedIndex, gallop};
use crate::query::{Node, Occur, Profile, Query, Weights};
use beam_wire::message::search::TextStatistics;
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A bound is added up in another order than a score, so it is raised by more than that can change.
const ROUNDING: f32 = 1.0001;

/// How many facts have each text of an index. A text without any is neither counted nor found.
#[derive(Clone)]
pub struct FactCounts {
    of_texts: Vec<u32>,
    facts: u64,
    tokens: u64,
}

impl FactCounts {
    /// No facts.
    pub fn new(index: &InvertedIndex) -> FactCounts {
        FactCounts { of_texts: vec![0; index.keys.len()], facts: 0, tokens: 0 }
    }

    /// Adds or removes facts of the text with a key, if the index has it.
    pub fn add(&mut self, index: &InvertedIndex, key: u32, facts: i32) {
        if let Ok(text) = index.keys.binary_search(&key) {
            self.of_texts[text] = self.of_texts[text]
                .checked_add_signed(facts)
                .expect("only counted facts are removed");
            self.facts = self.facts.wrapping_add_signed(facts.into());
            self.tokens =
                self.tokens.wrapping_add_signed(i64::from(facts) * i64::from(index.lengths[text]));
        }
    }

    /// Returns the size of the counts in memory.
    pub fn bytes(&self) -> usize {
        size_of_val(&*self.of_texts)
    }
}

/// Which texts are wanted.
pub struct Ranking<'a> {
    /// The search.
    pub query: &'a Query,
    /// The weights of the search among all facts, also those of other indexes.
    pub weights: &'a Weights,
    /// See [`has_language`].
    pub language: Option<&'a str>,
    /// The most texts.
    pub limit: usize,
}

/// The best texts so far, with the worst on top. The bits of a positive float are in its order.
struct Best {
    heap: BinaryHeap<(Reverse<u32>, u32)>,
    limit: usize,
}

impl Best {
    /// Returns whether a text would be among the best. With equal scores, the earlier text wins.
    #[inline]
    fn would_take(&self, score: f32, text: u32) -> bool {
        self.heap.len() < self.limit
            || self.heap.peek().is_some_and(|worst| (Reverse(score.to_bits()), text) < *worst)
    }

    fn offer(&mut self, score: f32, text: u32) {
        self.heap.push((Reverse(score.to_bits()), text));
        if self.heap.len() > self.limit {
            self.heap.pop();
        }
    }
}

impl InvertedIndex {
    /// The statistics of a query among some facts.
    pub fn statistics(&self, query: &Query, counts: &FactCounts) -> TextStatistics {
        let with_word = query.words.iter().map(|word| {
            let texts = if word.is_weighted() { self.postings_of(word) } else { Cow::default() };
            let facts = |text: &u32| u64::from(counts.of_texts[*text as usize]);
            let further =
                texts.windows(2).map(|pair| u64::from(pair[0] != pair[1]) * facts(&pair[1]));
            texts.first().map_or(0, facts) + further.sum::<u64>()
        });
        TextStatistics {
            facts: counts.facts,
            tokens: counts.tokens,
            with_word: with_word.collect(),
        }
    }

    /// The scores and keys of the best texts, the best first. To check phrases and long words, it
    /// calls `profile` with keys.
    ///
    /// # Errors
    /// Those of `profile`.
    pub fn best<E>(
        &self,
        ranking: &Ranking<'_>,
        counts: &FactCounts,
        mut profile: impl FnMut(u32) -> Result<Profile, E>,
    ) -> Result<Vec<(f32, u32)>, E> {
        let Ranking { query, weights, language, limit } = *ranking;
        let postings = Vec::from_iter(query.words.iter().map(|word| self.postings_of(word)));
        let is_wanted = Vec::from_iter(self.tags.iter().map(|tag| has_language(tag, language)));
        let mut leaders = leaders(&query.root, &postings);
        leaders.sort_by(|a, b| weights.of_words[*b].total_cmp(&weights.of_words[*a]));
        let rounding = if query.len() == 1 { 1.0 } else { ROUNDING };
        let mut best = Best { heap: BinaryHeap::new(), limit };
        let mut counted = query.empty_profile();
        for (turn, &leader) in leaders.iter().enumerate() {
            let others = (0..query.len())
                .filter(|word| !leaders[..=turn].contains(word) && !postings[*word].is_empty());
            let of_others: f32 = others.map(|word| weights.of_words[word]).sum();
            let bound = |share: f32| (weights.of_words[leader] * share + of_others) * rounding;
            let mut cursors = Vec::from_iter(postings.iter().map(|list| &list[..]));
            for places in postings[leader].chunk_by(|a, b| a == b) {
                let (text, position) = (places[0], places[0] as usize);
                if !best.would_take(bound(1.0), text) {
                    break;
                }
                counted.length = self.lengths[position];
                let may_win = best.would_take(
                    bound(query.share(leader, places.len() as u32, counted.length, weights)),
                    text,
                );
                if !may_win
                    || counts.of_texts[position] == 0
                    || !is_wanted[self.languages[position] as usize]
                {
                    continue;
                }
                for (cursor, frequency) in cursors.iter_mut().zip(&mut counted.frequencies) {
                    *cursor = &cursor[gallop(cursor, |own| *own < text)..];
                    *frequency = gallop(cursor, |own| *own == text) as u32;
                }
                let is_new =
                    leaders[..turn].iter().all(|earlier| counted.frequencies[*earlier] == 0);
                let is_cut = self.cut_texts.binary_search(&text).is_ok();
                let mut score = query
                    .score(&counted, weights)
                    .filter(|score| is_new && best.would_take(*score, text));
                if is_new && is_cut || score.is_some() && query.has_phrases() {
                    score = query.score(&profile(self.keys[position])?, weights);
                }
                score.into_iter().for_each(|score| best.offer(score, text));
            }
        }
        let sorted = best.heap.into_sorted_vec().into_iter();
        Ok(sorted
            .map(|(Reverse(score), text)| (f32::from_bits(score), self.keys[text as usize]))
            .collect())
    }
}

/// Words with few postings, of which each match has one.
fn leaders(node: &Node, postings: &[Cow<'_, [u32]>]) -> Vec<usize> {
    match node {
        Node::Phrase(words) => {
            words.clone().min_by_key(|word| postings[*word].len()).into_iter().collect()
        }
        Node::Group(clauses) => {
            let of = |occur| {
                clauses
                    .iter()
                    .filter(move |clause| clause.occur == occur)
                    .map(|clause| leaders(&clause.node, postings))
            };
            let shortest = of(Occur::Must)
                .min_by_key(|words| words.iter().map(|word| postings[*word].len()).sum::<usize>());
            shortest.unwrap_or_else(|| of(Occur::Should).flatten().collect())
        }
    }
}
