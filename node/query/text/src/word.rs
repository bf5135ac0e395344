//! One word of a query, and the tokens that it matches.

use crate::analyze::{ANY, Language, LongWords, ONE, is_unspaced, push_plain, push_stem, split};
use beam_wire::settings::Analyzer;
use frostem::Algorithm;
use levenshtein_automata::{DFA, Distance, LevenshteinAutomatonBuilder, SINK_STATE};
use std::sync::OnceLock;

/// The most edits of a fuzzy word. The automaton grows exponentially with them.
pub const EDITS_MAX: u8 = 2;

pub struct Word {
    /// Without accents.
    pub plain: String,
    pub kind: Kind,
    pub boost: f32,
}

pub enum Kind {
    /// The same word, or one with the same stem in the language of its literal.
    Exact {
        accented: String,
        stems: Vec<OnceLock<String>>,
    },
    /// A character of a script without spaces. It begins one token at each of its places.
    Character,
    Wildcard,
    Fuzzy(DFA),
}

impl Word {
    /// A word of a folded text.
    pub fn new(analyzer: Analyzer, word: &str, edits: u8) -> Word {
        static AUTOMATA: [OnceLock<LevenshteinAutomatonBuilder>; EDITS_MAX as usize] =
            [const { OnceLock::new() }; _];
        let mut plain = String::new();
        push_plain(&mut plain, word, LongWords::Whole);
        let is_part = analyzer != Analyzer::Keyword && word.starts_with(is_unspaced);
        let kind = if plain.contains([ANY, ONE]) {
            Kind::Wildcard
        } else if is_part && word.chars().count() == 1 {
            Kind::Character
        } else if edits > 0 && !is_part {
            let builder = AUTOMATA[usize::from(edits) - 1]
                .get_or_init(|| LevenshteinAutomatonBuilder::new(edits, true));
            Kind::Fuzzy(builder.build_dfa(&plain))
        } else {
            let languages = if analyzer == Analyzer::Stemmed { Algorithm::all().len() } else { 0 };
            Kind::Exact { accented: word.into(), stems: vec![OnceLock::new(); languages] }
        };
        Word { plain, kind, boost: 1.0 }
    }

    /// Whether it scores by BM25. Other words score a constant.
    pub fn is_weighted(&self) -> bool {
        matches!(self.kind, Kind::Exact { .. } | Kind::Character)
    }

    pub fn is_wildcard(&self) -> bool {
        matches!(self.kind, Kind::Wildcard)
    }

    /// What follows the word in the tokens that have its stem.
    pub fn stem(&self, language: Language) -> Option<&str> {
        let Kind::Exact { accented, stems } = &self.kind else { return None };
        Some(stems.get(language)?.get_or_init(|| {
            let mut stem = String::new();
            push_stem(&mut stem, accented, language, LongWords::Whole);
            stem
        }))
    }

    pub fn matches(&self, token: &str, language: Option<Language>) -> bool {
        let (word, stem) = split(token);
        match &self.kind {
            Kind::Exact { .. } => {
                word == self.plain || language.and_then(|own| self.stem(own)) == Some(stem)
            }
            Kind::Character => word.starts_with(&self.plain),
            Kind::Wildcard => matches_wildcards(&self.plain, word),
            Kind::Fuzzy(automaton) => is_near(automaton, word) == Ok(true),
        }
    }
}

/// Fails with the length of a prefix with which no near word begins.
pub fn is_near(automaton: &DFA, word: &str) -> Result<bool, usize> {
    let mut state = automaton.initial_state();
    for (position, byte) in word.bytes().enumerate() {
        state = automaton.transition(state, byte);
        if state == SINK_STATE {
            return Err(position + 1);
        }
    }
    Ok(matches!(automaton.distance(state), Distance::Exact(_)))
}

/// After a mismatch, the last `*` takes one more character. No earlier one has to take more.
fn matches_wildcards(pattern: &str, word: &str) -> bool {
    let (mut pattern, mut word) = (pattern.chars(), word.chars());
    let mut last_star = None;
    loop {
        let wanted = pattern.next();
        if wanted == Some(ANY) {
            if pattern.as_str().is_empty() {
                return true;
            }
            last_star = Some((pattern.clone(), word.clone()));
            continue;
        }
        match (wanted, word.next(), &mut last_star) {
            (wanted, None, _) => return wanted.is_none(),
            (Some(wanted), Some(found), _) if wanted == found || wanted == ONE => {}
            (.., None) => return false,
            (.., Some((after_star, untaken))) => {
                untaken.next();
                (pattern, word) = (after_star.clone(), untaken.clone());
            }
        }
    }
}
