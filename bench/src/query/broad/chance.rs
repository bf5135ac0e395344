//! Draws numbers, resources and words from a seed, uniformly or with skew.

use super::population::{Kind, Population, Resource};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::ops::Range;

pub const SYLLABLES: [&str; 20] = [
    "ka", "lo", "min", "ter", "su", "ba", "ren", "di", "vo", "nal", "pe", "gri", "ho", "zu", "fa",
    "wes", "ci", "jo", "ul", "est",
];
pub const LANGUAGES: [&str; 5] = ["en", "de", "fr", "es", "ja"];
/// Texts are made of this many different words.
const WORDS: u32 = 20_000;

pub struct Chance {
    random: SmallRng,
    population: Population,
}

impl Chance {
    /// Each purpose has its own sequence, so the constants of a template do not depend on which
    /// others are run.
    pub fn new(population: Population, purpose: impl Hash) -> Chance {
        let seed = BuildHasherDefault::<DefaultHasher>::new().hash_one((population.seed, purpose));
        Chance { random: SmallRng::seed_from_u64(seed), population }
    }

    pub fn within(&mut self, range: Range<u32>) -> u32 {
        self.random.random_range(range)
    }

    /// Returns true in so many of a hundred cases.
    pub fn percent(&mut self, share: u32) -> bool {
        self.within(0..100) < share
    }

    /// Draws a rank below `count` by the Zipf-Mandelbrot law: its frequency is proportional to 1 /
    /// (rank + shift).
    ///
    /// Without the shift, the first rank would keep nearly the same share at any size, and a join
    /// of two skewed predicates would grow quadratically. With it, the first of 16,000 products has
    /// 140 times the mean of offers.
    pub fn zipf(&mut self, count: u32) -> u32 {
        let shift = (f64::from(count).sqrt() / 8.0).max(1.0);
        let shifted = shift * (1.0 + f64::from(count) / shift).powf(self.random.random());
        ((shifted - shift) as u32).min(count - 1)
    }

    /// Draws a resource uniformly.
    pub fn any(&mut self, kind: Kind) -> Resource {
        kind.at(self.within(0..self.population.count(kind)))
    }

    /// Draws a resource with skew: those with low numbers are popular.
    pub fn skewed(&mut self, kind: Kind) -> Resource {
        kind.at(self.zipf(self.population.count(kind)))
    }

    /// Draws different resources with skew. Their number has skew too, and is between 1 and `most`.
    pub fn several(&mut self, kind: Kind, most: u32) -> BTreeSet<Resource> {
        (0..=self.zipf(most)).map(|_| self.skewed(kind)).collect()
    }

    /// Draws one of some texts with skew.
    pub fn among(&mut self, texts: &[&'static str]) -> &'static str {
        texts[self.zipf(texts.len() as u32) as usize]
    }

    /// Draws a text of `least` to `most` words. Short texts are more frequent.
    pub fn text(&mut self, least: u32, most: u32) -> String {
        let mut text = String::new();
        for _ in 0..least + self.zipf(most - least + 1) {
            text.extend(word(self.zipf(WORDS)));
            text.push(' ');
        }
        text.pop();
        text[..1].make_ascii_uppercase();
        text
    }
}

/// Returns the syllables of the word with a rank. There are at least two, and rare words have more.
pub fn word(rank: u32) -> impl Iterator<Item = &'static str> {
    const RADIX: usize = SYLLABLES.len();
    let rests = std::iter::successors(Some(rank as usize + RADIX), |rest| {
        (*rest >= RADIX).then_some(rest / RADIX)
    });
    rests.map(|rest| SYLLABLES[rest % RADIX])
}
