//! Numbers the blank nodes that have no label in the text, such as `[]` in Turtle.
//!
//! The parser draws random labels for them. A file that is read again must give the same labels, or
//! the rest of an interrupted load would describe other nodes than its beginning.

use super::Quad;
use beam_wire::Term;
use std::collections::{HashMap, HashSet};

/// Random labels are numbers of 128 bits in hexadecimal digits. One in 2^64 is shorter than this.
const DIGITS_MIN: usize = 16;
const DIGITS_MAX: usize = 32;

/// How many were numbered.
#[derive(Default)]
pub(super) struct Unnamed(u64);

impl Unnamed {
    /// Changes the labels that `text`, which the facts were parsed from, does not contain: into
    /// `-1`, `-2` and so on, which no label in a text looks like. No other part of the file may
    /// refer to these nodes.
    pub(super) fn number(&mut self, quads: &mut [Quad], text: &[u8]) {
        let (mut written, mut numbers) = (SourceLabels::of(text), HashMap::new());
        for quad in quads {
            for term in quad.fact.iter_mut().chain(&mut quad.graph) {
                self.number_term(term, &mut written, &mut numbers);
            }
        }
    }

    fn number_term(
        &mut self,
        term: &mut Term,
        written: &mut SourceLabels<'_>,
        numbers: &mut HashMap<String, u64>,
    ) {
        match term {
            Term::Blank(label) if written.is_random(label) => {
                let number = numbers.entry(std::mem::take(label)).or_insert_with(|| {
                    self.0 += 1;
                    self.0
                });
                *label = format!("-{number}");
            }
            Term::Triple(parts) => {
                parts.iter_mut().for_each(|part| self.number_term(part, written, numbers))
            }
            _ => {}
        }
    }
}

/// Tells the labels that a text has from those that a parser has drawn.
struct SourceLabels<'a> {
    text: &'a [u8],
    /// Collected at the first need: most files have no such labels, or many.
    words: Option<HashSet<&'a [u8]>>,
}

impl<'a> SourceLabels<'a> {
    fn of(text: &'a [u8]) -> SourceLabels<'a> {
        SourceLabels { text, words: None }
    }

    fn is_random(&mut self, label: &str) -> bool {
        let (text, label) = (self.text, label.as_bytes());
        may_be_random(label)
            && !self.words.get_or_insert_with(|| digits(text).collect()).contains(label)
    }
}

fn is_digit(c: &u8) -> bool {
    matches!(c, b'0'..=b'9' | b'a'..=b'f')
}

fn may_be_random(label: &[u8]) -> bool {
    (DIGITS_MIN..=DIGITS_MAX).contains(&label.len()) && label.iter().all(is_digit)
}

/// All words of hexadecimal digits that may be such labels.
fn digits(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|c| !is_digit(c)).filter(|word| may_be_random(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_labels_that_the_text_lacks_are_numbered() {
        let (random, written) = ("a123456789abcdef0123456789abcdef", "c0ffee00c0ffee00c0ffee00");
        let blank = |label: &str| Term::Blank(label.into());
        let quad = |subject: &str, object: &str| Quad {
            fact: [
                blank(subject),
                Term::Iri("x:p".into()),
                Term::Triple(Box::new([blank(random), Term::Iri("x:p".into()), blank(object)])),
            ],
            graph: None,
        };
        let mut quads = [quad(random, written), quad("b", "dddddddddddddddddddd")];
        let mut unnamed = Unnamed::default();
        unnamed.number(&mut quads, format!("[] <x:p> <<( [] <x:p> _:{written} )>> .").as_bytes());
        let labels = |quad: &Quad| -> Vec<String> {
            let Term::Triple(parts) = &quad.fact[2] else { panic!("{quad:?}") };
            let label = |term: &Term| {
                if let Term::Blank(label) = term { label.clone() } else { panic!("{term:?}") }
            };
            vec![label(&quad.fact[0]), label(&parts[0]), label(&parts[2])]
        };
        assert_eq!(labels(&quads[0]), ["-1", "-1", written]);
        assert_eq!(labels(&quads[1]), ["b", "-1", "-2"]);
        let mut later = [quad(random, "b")];
        unnamed.number(&mut later, b"");
        assert_eq!(labels(&later[0]), ["-3", "-3", "b"], "another part has other nodes");
    }
}
