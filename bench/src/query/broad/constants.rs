//! Replaces the placeholders of a template with constants.
//!
//! | placeholder | constant |
//! | --- | --- |
//! | `%Product%` | a resource of that kind, drawn uniformly |
//! | `%Product skewed%` | the same, drawn with the skew of the facts |
//! | `%Category 5..21%` | the same, with a number in that range; low numbers are popular, or high in their tree |
//! | `%number 1..10%` | an integer in that range, which excludes its end |
//! | `%date%`, `%time%` | a literal for a day, or for its midnight, in the second to fourth of the five years |
//! | `%word%`, `%syllable%`, `%language%` | a frequent word, a syllable or a language tag, without quotes |
//!
//! Equal placeholders get the same constant within one draw. `%date+30%` is 30 more than `%date%`.

use super::calendar::{ACTIVE_DAYS, date};
use super::chance::{Chance, LANGUAGES, SYLLABLES, word};
use super::population::{Kind, Population};
use anyhow::{Context, Result, bail};
use std::collections::HashMap;

/// A word is one of this many most frequent ones.
const FREQUENT_WORDS: u32 = 40;

/// The constants of one execution.
pub struct Constants {
    chance: Chance,
    population: Population,
    drawn: HashMap<&'static str, u32>,
}

impl Constants {
    pub fn new(population: Population, template: &str, turn: usize) -> Constants {
        Constants {
            chance: Chance::new(population, (template, turn)),
            population,
            drawn: HashMap::new(),
        }
    }

    /// Returns a text with constants for its placeholders. It fails if a placeholder is malformed.
    pub fn fill(&mut self, text: &'static str) -> Result<String> {
        let fill = |(i, part): (usize, &'static str)| match i % 2 {
            0 => Ok(part.to_owned()),
            _ => self.constant(part).with_context(|| format!("cannot fill %{part}%")),
        };
        text.split('%').enumerate().map(fill).collect()
    }

    fn constant(&mut self, placeholder: &'static str) -> Result<String> {
        let (key, offset) = placeholder.split_once('+').unwrap_or((placeholder, "0"));
        let (name, choice) = key.split_once(' ').unwrap_or((key, ""));
        let new = self.draw(name, choice)?;
        let number = *self.drawn.entry(key).or_insert(new) + offset.parse::<u32>()?;
        Ok(match name {
            "number" => number.to_string(),
            "date" => format!("\"{}\"^^xsd:date", date(number)),
            "time" => format!("\"{}T00:00:00Z\"^^xsd:dateTime", date(number)),
            "word" => word(number).collect(),
            "syllable" => SYLLABLES[number as usize % SYLLABLES.len()].into(),
            "language" => LANGUAGES[number as usize % LANGUAGES.len()].into(),
            _ => {
                let kind = kind(name)?;
                kind.at(number % self.population.count(kind)).to_string()
            }
        })
    }

    fn draw(&mut self, name: &str, choice: &str) -> Result<u32> {
        if let Some((start, end)) = choice.split_once("..") {
            return Ok(self.chance.within(start.parse()?..end.parse()?));
        }
        Ok(match (name, choice) {
            ("date" | "time", "") => {
                self.chance.within(ACTIVE_DAYS.start + 365..ACTIVE_DAYS.end - 365)
            }
            ("word", "") => self.chance.within(0..FREQUENT_WORDS),
            ("syllable", "") => self.chance.within(0..SYLLABLES.len() as u32),
            ("language", "") => self.chance.within(0..LANGUAGES.len() as u32),
            (_, "") => self.chance.any(kind(name)?).number,
            (_, "skewed") => self.chance.skewed(kind(name)?).number,
            _ => bail!("{choice:?} is neither a range nor \"skewed\""),
        })
    }
}

fn kind(name: &str) -> Result<Kind> {
    Kind::ALL
        .into_iter()
        .find(|kind| format!("{kind:?}") == name)
        .context("there is no such kind of resource")
}
