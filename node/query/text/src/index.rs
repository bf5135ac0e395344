//! An inverted index of some megabytes of texts. It is stored compressed, and searched as plain
//! arrays.
//!
//! Tokens are sorted, so a prefix is a range of them. They are also one string, in which a
//! substring is found at the speed of memory.

use crate::analyze::{ANY, CUT, Language, LongWords, ONE, language, split, tokens};
use crate::word::{Kind, Word, is_near};
use beam_wire::codec;
use beam_wire::settings::Analyzer;
use foldhash::HashMap;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::io;
use std::ops::Range;

/// Higher levels save little of numbers that are nearly random.
const LEVEL: i32 = 3;
/// Postings are united in a bitmap if there is one for so many texts.
const TEXTS_PER_POSTING_MAX: usize = 512;

/// Collects texts.
pub struct IndexBuilder {
    analyzer: Analyzer,
    keys: Vec<u32>,
    languages: Vec<u32>,
    tags: HashMap<Box<str>, u32>,
    tokens: HashMap<Box<str>, u32>,
    /// The numbers of a token and of its text.
    occurrences: Vec<(u32, u32)>,
}

/// Texts by their tokens. They are numbered in the order of their keys.
#[derive(Default)]
pub struct InvertedIndex {
    pub(crate) keys: Vec<u32>,
    /// For each text, the position of its tag, and the number of its tokens.
    pub(crate) languages: Vec<u32>,
    pub(crate) lengths: Vec<u32>,
    pub(crate) tags: Vec<String>,
    stemmers: Vec<Language>,
    dictionary: String,
    /// For each token, its texts in ascending order. A text is listed as often as it has the token.
    postings: Vec<u32>,
    /// In the order of their tokens.
    entries: Vec<Entry>,
    /// The positions of the entries that have stems, in the order of those.
    by_stem: Vec<u32>,
    /// The texts with a word that was cut off, ascending. Any wildcard may match them.
    pub(crate) cut_texts: Vec<u32>,
}

struct Entry {
    token: Range<u32>,
    postings: Range<u32>,
}

/// An index in a file. Each ascending list has the differences of its numbers.
#[derive(Default, Serialize, Deserialize)]
struct Stored {
    keys: Vec<u32>,
    tags: Vec<String>,
    languages: Vec<u32>,
    /// For each token: the bytes that it shares with the one before, a line with the rest, and the
    /// number of its postings.
    shared: Vec<u32>,
    suffixes: String,
    counts: Vec<u32>,
    postings: Vec<u32>,
}

impl IndexBuilder {
    /// Returns a builder that has no texts yet.
    pub fn new(analyzer: Analyzer) -> IndexBuilder {
        let (keys, languages, tags, tokens, occurrences) = Default::default();
        IndexBuilder { analyzer, keys, languages, tags, tokens, occurrences }
    }

    /// Adds a text with its language tag. Keys must ascend.
    pub fn add(&mut self, key: u32, text: &str, tag: &str) {
        assert!(self.keys.last().is_none_or(|last| *last < key), "the keys of an index ascend");
        let position = self.keys.len() as u32;
        self.keys.push(key);
        self.languages.push(number(&mut self.tags, tag));
        tokens(self.analyzer, text, tag, LongWords::Cut, |token| {
            self.occurrences.push((number(&mut self.tokens, token), position))
        });
    }

    /// The bytes that [`InvertedIndex::decode`] reads. The same texts give the same bytes.
    pub fn encode(self) -> io::Result<Vec<u8>> {
        zstd::bulk::compress(&codec::encode(&self.stored()), LEVEL)
    }

    /// The index of its texts.
    pub fn finish(self) -> InvertedIndex {
        InvertedIndex::of(self.stored()).expect("a builder makes valid lists")
    }

    /// The postings are ordered by a counting sort.
    fn stored(self) -> Stored {
        let mut stored = Stored { keys: self.keys, languages: self.languages, ..Stored::default() };
        to_differences(&mut stored.keys);
        stored.tags = vec![String::new(); self.tags.len()];
        self.tags.into_iter().for_each(|(tag, number)| stored.tags[number as usize] = tag.into());

        let mut places = vec![0; self.tokens.len()];
        self.occurrences.iter().for_each(|(token, _)| places[*token as usize] += 1);
        let mut sorted = Vec::from_iter(self.tokens);
        sorted.sort_unstable();
        let mut previous = "";
        let mut start = 0;
        for (token, number) in &sorted {
            let shared = token
                .chars()
                .zip(previous.chars())
                .take_while(|(a, b)| a == b)
                .map(|(c, _)| c.len_utf8())
                .sum();
            stored.suffixes.extend([&token[shared..], "\n"]);
            stored.shared.push(shared as u32);
            let count = std::mem::replace(&mut places[*number as usize], start);
            stored.counts.push(count);
            start += count;
            previous = token;
        }

        stored.postings = vec![0; self.occurrences.len()];
        let mut last = vec![0; sorted.len()];
        for (token, text) in self.occurrences {
            let token = token as usize;
            stored.postings[places[token] as usize] =
                text - std::mem::replace(&mut last[token], text);
            places[token] += 1;
        }
        stored
    }
}

fn number(numbers: &mut HashMap<Box<str>, u32>, text: &str) -> u32 {
    numbers.get(text).copied().unwrap_or_else(|| {
        numbers.insert(text.into(), numbers.len() as u32);
        numbers.len() as u32 - 1
    })
}

fn to_differences(numbers: &mut [u32]) {
    (1..numbers.len()).rev().for_each(|i| numbers[i] -= numbers[i - 1]);
}

fn from_differences(numbers: &mut [u32]) {
    (1..numbers.len()).for_each(|i| numbers[i] = numbers[i].saturating_add(numbers[i - 1]));
}

impl InvertedIndex {
    /// Decodes an index, or returns none if the bytes are not those of an index.
    pub fn decode(bytes: &[u8]) -> Option<InvertedIndex> {
        InvertedIndex::of(codec::decode(&zstd::decode_all(bytes).ok()?).ok()?)
    }

    fn of(
        Stored { mut keys, tags, languages, shared, suffixes, counts, postings }: Stored,
    ) -> Option<InvertedIndex> {
        if languages.len() != keys.len() || languages.iter().any(|tag| *tag as usize >= tags.len())
        {
            return None;
        }
        from_differences(&mut keys);
        let lengths = vec![0; keys.len()];
        let mut index =
            InvertedIndex { keys, languages, lengths, tags, postings, ..InvertedIndex::default() };
        let mut token = String::new();
        let mut end = 0u32;
        for ((shared, suffix), count) in shared.into_iter().zip(suffixes.split('\n')).zip(counts) {
            token.truncate(token.get(..shared as usize)?.len());
            token += suffix;
            let start = index.dictionary.len() as u32;
            index.dictionary.extend([&token, "\n"]);
            let postings = end..end.checked_add(count)?;
            end = postings.end;
            from_differences(index.postings.get_mut(widened(&postings))?);
            index.entries.push(Entry { token: start..start + token.len() as u32, postings });
        }
        for text in &index.postings {
            *index.lengths.get_mut(*text as usize)? += 1;
        }
        let mut by_stem =
            Vec::from_iter((0..index.entries.len() as u32).filter(|i| !index.stem(*i).is_empty()));
        by_stem.sort_by_cached_key(|i| index.stem(*i));
        let mut stemmers = Vec::from_iter(index.tags.iter().filter_map(|tag| language(tag)));
        stemmers.sort_unstable();
        stemmers.dedup();
        let cut = index.entries.iter().filter(|entry| index.token(entry).contains(CUT));
        let cut = cut.flat_map(|entry| &index.postings[widened(&entry.postings)]);
        let mut cut_texts = Vec::from_iter(cut.copied());
        cut_texts.sort_unstable();
        cut_texts.dedup();
        Some(InvertedIndex { by_stem, stemmers, cut_texts, ..index })
    }

    /// The key of each text.
    pub fn keys(&self) -> &[u32] {
        &self.keys
    }

    /// Returns the size of the index in memory.
    pub fn bytes(&self) -> usize {
        let lists = [&self.keys, &self.languages, &self.lengths, &self.postings, &self.by_stem];
        let numbers: usize = lists.iter().map(|list| list.capacity()).sum();
        (numbers + self.cut_texts.capacity()) * size_of::<u32>()
            + self.dictionary.capacity()
            + self.entries.capacity() * size_of::<Entry>()
    }

    /// The texts that may have a word, ascending. If the word is weighted, a text is listed once
    /// for each place.
    pub(crate) fn postings_of(&self, word: &Word) -> Cow<'_, [u32]> {
        let entries = self.entries_of(word);
        let mut lists = Vec::from_iter(
            entries.iter().map(|i| &self.postings[widened(&self.entries[*i].postings)]),
        );
        if word.is_wildcard() && !self.cut_texts.is_empty() {
            lists.push(&self.cut_texts);
        }
        if let [only] = lists[..] {
            return only.into();
        }
        if word.is_weighted()
            || lists.iter().map(|list| list.len()).sum::<usize>()
                < self.keys.len() / TEXTS_PER_POSTING_MAX
        {
            let mut all = lists.concat();
            all.sort();
            return all.into();
        }
        let mut bitmap = vec![0u64; self.keys.len().div_ceil(64)];
        lists
            .into_iter()
            .flatten()
            .for_each(|text| bitmap[*text as usize / 64] |= 1 << (text % 64));
        let mut texts = Vec::new();
        for (first, mut bits) in (0..).step_by(64).zip(bitmap) {
            while bits != 0 {
                texts.push(first + bits.trailing_zeros());
                bits &= bits - 1;
            }
        }
        texts.into()
    }

    /// The positions of the entries that a word matches, each once.
    fn entries_of(&self, word: &Word) -> Vec<usize> {
        let matches = |i: &usize| word.matches(self.token(&self.entries[*i]), None);
        let mut found: Vec<usize> = match (&word.kind, word.plain.split_once([ANY, ONE])) {
            (Kind::Fuzzy(automaton), _) => self.near(automaton),
            (_, Some(("", rest))) => {
                let longest =
                    rest.split([ANY, ONE]).max_by_key(|part| part.len()).unwrap_or_default();
                self.containing(longest).into_iter().filter(matches).collect()
            }
            (_, Some((prefix, ""))) if word.plain.ends_with(ANY) => {
                self.beginning_with(prefix).collect()
            }
            (_, Some((prefix, _))) => self.beginning_with(prefix).filter(matches).collect(),
            (_, None) => self.beginning_with(&word.plain).take_while(matches).collect(),
        };
        for stem in self.stemmers.iter().filter_map(|language| word.stem(*language)) {
            let from = &self.by_stem[self.by_stem.partition_point(|i| self.stem(*i) < stem)..];
            found.extend(
                from.iter()
                    .take_while(|i| self.stem(**i) == stem)
                    .map(|i| *i as usize)
                    .filter(|i| !matches(i)),
            );
        }
        found
    }

    fn beginning_with(&self, prefix: &str) -> Range<usize> {
        let first = self.entries.partition_point(|entry| self.token(entry) < prefix);
        first..self.end_of(prefix.as_bytes(), first)
    }

    /// The first entry from one on that does not have a prefix.
    fn end_of(&self, prefix: &[u8], from: usize) -> usize {
        from + gallop(&self.entries[from..], |entry| {
            self.token(entry).as_bytes().starts_with(prefix)
        })
    }

    fn containing(&self, part: &str) -> Vec<usize> {
        let finder = memchr::memmem::Finder::new(part);
        let mut found = Vec::new();
        let mut next = 0;
        while let Some(start) = self.entries.get(next).map(|entry| entry.token.start as usize)
            && let Some(offset) = finder.find(&self.dictionary.as_bytes()[start..])
        {
            next +=
                gallop(&self.entries[next..], |entry| entry.token.start as usize <= start + offset);
            found.push(next - 1);
        }
        found
    }

    /// Finds the tokens that an automaton accepts. It skips all tokens with a prefix that the
    /// automaton has rejected.
    fn near(&self, automaton: &levenshtein_automata::DFA) -> Vec<usize> {
        let mut found = Vec::new();
        let mut next = 0;
        while let Some(entry) = self.entries.get(next) {
            let (word, _) = split(self.token(entry));
            let outcome = is_near(automaton, word);
            found.extend((outcome == Ok(true)).then_some(next));
            next = outcome.map_or_else(
                |rejected| self.end_of(&word.as_bytes()[..rejected], next + 1),
                |_| next + 1,
            );
        }
        found
    }

    #[inline]
    fn token(&self, entry: &Entry) -> &str {
        &self.dictionary[widened(&entry.token)]
    }

    fn stem(&self, position: u32) -> &str {
        split(self.token(&self.entries[position as usize])).1
    }
}

/// As `partition_point`, but quick if that point is near the beginning.
#[inline]
pub fn gallop<T>(list: &[T], is_before: impl Fn(&T) -> bool) -> usize {
    let mut end = 1;
    while list.get(end - 1).is_some_and(&is_before) {
        end *= 2;
    }
    end / 2 + list[end / 2..list.len().min(end - 1)].partition_point(is_before)
}

#[inline]
fn widened(range: &Range<u32>) -> Range<usize> {
    range.start as usize..range.end as usize
}
