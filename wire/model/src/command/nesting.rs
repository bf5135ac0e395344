//! Counts the triple terms of a command without decoding it.
//!
//! A triple term takes 8 bytes in a command and more than 200 in memory, and the limit on terms
//! counts only the outermost ones. So a body of 70 KB can decompress to a command that takes 500
//! MB.

use super::{Command, TRIPLE_TERMS_MAX, body};
use crate::codec::{DecodeError, take, take_borrowed};
use crate::ids::{Epoch, LogIndex, TransactionId};
use serde::Deserialize;

// The numbers of the commands that have terms.
const TRANSACT: u32 = 1;
const PART: u32 = 4;
const BULK: u32 = 6;

/// The least that a triple term takes in a command: its own tag, and two terms without text.
const TRIPLE_BYTES_MIN: usize = 5;

/// The bytes of a [`Term`](crate::Term). The three components of a triple term follow it.
#[derive(Deserialize)]
#[expect(dead_code, reason = "the fields are only skipped")]
enum Encoded<'a> {
    Iri(&'a [u8]),
    Blank(&'a [u8]),
    Literal(&'a [u8], &'a [u8]),
    LangLiteral(&'a [u8], &'a [u8], Option<u32>),
    Triple,
}

impl Command {
    /// Whether a body has more than [`TRIPLE_TERMS_MAX`] triple terms, nested ones included. If it
    /// is malformed, those before the fault count: decoding would allocate them.
    pub fn has_too_many_triple_terms(body: &[u8]) -> bool {
        Command::bytes_of(body) > TRIPLE_TERMS_MAX * TRIPLE_BYTES_MIN
            && body::unpack(body).is_ok_and(|command| exceeds_limit(&command) == Ok(true))
    }
}

fn exceeds_limit(command: &[u8]) -> Result<bool, DecodeError> {
    let Some(table) = term_table(command)? else { return Ok(false) };
    let (mut unread, mut rest) = take::<u64>(table)?;
    let mut triples = 0;
    while unread > 0 && triples <= TRIPLE_TERMS_MAX {
        let term;
        (term, rest) = take_borrowed::<Encoded<'_>>(rest)?;
        unread -= 1;
        if matches!(term, Encoded::Triple) {
            triples += 1;
            unread = unread.saturating_add(3);
        }
    }
    Ok(triples > TRIPLE_TERMS_MAX)
}

/// The bytes of a command from its term table on; none if it has no such table.
fn term_table(command: &[u8]) -> Result<Option<&[u8]>, DecodeError> {
    match take::<u32>(command)? {
        (PART, rest) => Ok(Some(take::<TransactionId>(rest)?.1)),
        (TRANSACT | BULK, rest) => {
            let ((_, _, _, reads), mut rest) = take::<(Epoch, TransactionId, LogIndex, u64)>(rest)?;
            for _ in 0..reads {
                rest = take::<u64>(rest)?.1;
            }
            Ok(Some(rest))
        }
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Builder, Bulk, Part, Transact};
    use crate::term::{Direction, Term};

    #[test]
    fn triple_terms_are_counted_in_every_command_that_has_terms() {
        let id = TransactionId::new(LogIndex(300), 7);
        let nest = |inner| {
            Term::Triple(Box::new([Term::Blank("a".into()), Term::Iri("a:".into()), inner]))
        };
        let text = Term::LangLiteral {
            lexical: "t".into(),
            language: "ar".into(),
            direction: Some(Direction::Rtl),
        };
        let mut terms = vec![(0..64).fold(text, |inner, _| nest(inner)); TRIPLE_TERMS_MAX / 64];
        for is_too_many in [false, true] {
            let empty = Builder::new().build(Epoch(1), id, LogIndex(300), vec![4, u64::MAX]);
            let transact = Transact { terms: terms.clone(), ..empty };
            assert_eq!(transact.check_size().is_err(), is_too_many);
            let commands = [
                Command::Part(Part {
                    id,
                    terms: terms.clone(),
                    known: vec![],
                    deletes: vec![],
                    inserts: vec![],
                }),
                Command::Bulk(Bulk { transact: transact.clone(), clears: vec![], parts: vec![] }),
                Command::Transact(transact),
            ];
            for command in commands {
                assert_eq!(Command::has_too_many_triple_terms(&command.encode()), is_too_many);
            }
            terms.push(nest(Term::string("one more")));
        }
    }
}
