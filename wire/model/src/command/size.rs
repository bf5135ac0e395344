//! Size limits of transactions: a transaction must fit into a log entry, and each of its facts into
//! a reply.
//!
//! They are checked before an append. Views check only those of
//! [`LIMITS_FORMAT`](super::LIMITS_FORMAT).

use super::{
    BULK_FORMAT, Builder, Bulk, Command, FACTS_MAX, FactRef, LONG_FACTS_FORMAT, PIECES_MAX, Part,
    Piece, TERMS_MAX, TRIPLE_TERMS_MAX, Transact, body,
};
use crate::BODY_BYTES_MAX;
use crate::term::Term;
use bytes::Bytes;

/// The maximum size of the terms of one fact, in bytes before compression: a literal of 48 MiB, and
/// what is around it. It keeps replies below the limit of a reply.
pub const FACT_BYTES_MAX: usize = (48 << 20) + (64 << 10);

/// The maximum size of a fact outside of a part of [`LONG_FACTS_FORMAT`], in bytes. A larger fact
/// is *long*.
pub const SHORT_FACT_BYTES_MAX: usize = (16 << 20) + (64 << 10);

const OUTSIDE_OF_PARTS: &str = "bytes of a fact outside of a part";
const BYTES_OF_FACT: &str = "bytes in one fact";
const BYTES_OF_TERM: &str = "bytes in one term";
const BYTES_OF_PIECE: &str = "bytes in one piece";
const PIECES_OF_PART: &str = "pieces in one part";
/// The quantities that do not shrink when a transaction is split.
const INDIVISIBLE: [&str; 4] = [BYTES_OF_FACT, BYTES_OF_TERM, BYTES_OF_PIECE, PIECES_OF_PART];

/// A transaction exceeds a size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("transaction too large: {count} {what}, the maximum is {max}{}", advice(.what))]
pub struct TooLarge {
    /// The measured quantity, such as "bytes" or "inserted facts".
    pub what: &'static str,
    /// The value of the measured quantity.
    pub count: usize,
    /// The limit.
    pub max: usize,
}

impl TooLarge {
    /// Whether the transaction fits if it is split, or written in several entries. That does not
    /// help if a single fact or term is too large.
    pub fn can_be_split(&self) -> bool {
        !INDIVISIBLE.contains(&self.what)
    }
}

fn advice(what: &str) -> &'static str {
    match what {
        OUTSIDE_OF_PARTS => "; write it in a part of a large transaction",
        _ if INDIVISIBLE.contains(&what) => "",
        _ => "; split it into smaller transactions",
    }
}

fn within(what: &'static str, count: usize, max: usize) -> Result<(), TooLarge> {
    if count <= max { Ok(()) } else { Err(TooLarge { what, count, max }) }
}

impl Transact {
    /// Encodes the transaction as the body of a log entry.
    ///
    /// # Errors
    /// If the transaction exceeds a size limit.
    pub fn into_body(self) -> Result<Bytes, TooLarge> {
        self.check_size()?;
        let command = crate::codec::encode(&Command::Transact(self));
        within("bytes before compression", command.len(), body::COMMAND_BYTES_MAX)?;
        let body = body::pack(1, command);
        within("bytes", body.len(), BODY_BYTES_MAX)?;
        Ok(body)
    }

    /// Checks the number of facts and terms, and the size of each term and inserted fact: for a
    /// transaction that was decoded from a body, whose total size is known to be valid.
    ///
    /// # Errors
    /// If the transaction exceeds one of these limits.
    pub fn check_size(&self) -> Result<(), TooLarge> {
        within("deleted facts", self.deletes.len(), FACTS_MAX)?;
        within("inserted facts", self.inserts.len(), FACTS_MAX)?;
        within("terms", self.terms.len(), TERMS_MAX)?;
        let longest = check_terms(&self.terms, &self.inserts)?;
        within(OUTSIDE_OF_PARTS, longest, SHORT_FACT_BYTES_MAX)
    }
}

impl Part {
    /// The oldest format that has room for its facts.
    pub fn format(&self) -> u16 {
        let is_short = longest_bytes(&self.terms, &self.inserts)
            .iter()
            .all(|bytes| *bytes <= SHORT_FACT_BYTES_MAX);
        if is_short { BULK_FORMAT } else { LONG_FACTS_FORMAT }
    }

    /// Checks the size of each term and inserted fact.
    ///
    /// # Errors
    /// If the part exceeds one of these limits.
    pub fn check_size(&self) -> Result<(), TooLarge> {
        check_terms(&self.terms, &self.inserts).map(drop)
    }
}

impl Piece {
    /// Checks its size before compression.
    ///
    /// # Errors
    /// If it is larger than an entry.
    pub fn check_size(&self) -> Result<(), TooLarge> {
        within(BYTES_OF_PIECE, self.bytes.len(), BODY_BYTES_MAX)
    }
}

impl Bulk {
    /// As [`Transact::check_size`], and checks the number of pieces of each part.
    ///
    /// # Errors
    /// If the transaction exceeds one of these limits.
    pub fn check_size(&self) -> Result<(), TooLarge> {
        self.parts
            .iter()
            .try_for_each(|pieces| within(PIECES_OF_PART, pieces.len(), PIECES_MAX))?;
        self.transact.check_size()
    }
}

fn triple_terms(term: &Term) -> usize {
    match term {
        Term::Triple(components) => 1 + components.iter().map(triple_terms).sum::<usize>(),
        _ => 0,
    }
}

/// Returns the size of the longest term or inserted fact.
fn check_terms(terms: &[Term], inserts: &[FactRef]) -> Result<usize, TooLarge> {
    within("triple terms", terms.iter().map(triple_terms).sum(), TRIPLE_TERMS_MAX)?;
    let [fact, term] = longest_bytes(terms, inserts);
    within(BYTES_OF_FACT, fact, FACT_BYTES_MAX)?;
    within(BYTES_OF_TERM, term, FACT_BYTES_MAX)?;
    Ok(fact.max(term))
}

/// The sizes of the longest inserted fact and of the longest term. Views also store the terms of
/// deleted facts.
fn longest_bytes(terms: &[Term], inserts: &[FactRef]) -> [usize; 2] {
    let of_terms: Vec<usize> = terms.iter().map(Builder::bytes_of_term).collect();
    let of = |number: u32| of_terms.get(number as usize).copied().unwrap_or_default();
    let of_fact = |fact: &FactRef| {
        of(fact.subject) + of(fact.predicate) + of(fact.object) + fact.graph.map_or(0, of)
    };
    [inserts.iter().map(of_fact).max(), of_terms.iter().copied().max()]
        .map(Option::unwrap_or_default)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::PartBuilder;
    use crate::ids::{Epoch, LogIndex, TransactionId};

    fn of(objects: impl IntoIterator<Item = String>) -> Transact {
        let mut builder = Builder::new();
        let iri = |text: &str| Term::Iri(text.into());
        for object in objects {
            builder.insert([iri("x:s"), iri("x:p"), Term::string(object)], None).unwrap();
        }
        builder.build(Epoch(1), TransactionId::new(LogIndex(1), 2), LogIndex(1), Vec::new())
    }

    fn exceeded(transact: Transact) -> &'static str {
        transact.into_body().unwrap_err().what
    }

    /// All of these are small when compressed.
    #[test]
    fn limits_apply_before_compression() {
        let long = |bytes: usize| "x".repeat(bytes);
        assert!(of([long(SHORT_FACT_BYTES_MAX - 100)]).check_size().is_ok());
        assert!(of([long(SHORT_FACT_BYTES_MAX)]).check_size().unwrap_err().can_be_split());
        assert_eq!(exceeded(of([long(FACT_BYTES_MAX)])), "bytes in one fact");
        let many = |count: usize| of((0..count).map(|i| format!("{i}{}", long(1 << 19))));
        assert!(many(31).into_body().is_ok());
        assert_eq!(exceeded(many(33)), "bytes before compression");
    }

    /// Each of its terms fits into a reply, but the whole fact does not.
    #[test]
    fn a_fact_that_is_too_large_to_insert_can_be_deleted() {
        let (long, iri) = ("x".repeat(FACT_BYTES_MAX / 2), |text: &str| Term::Iri(text.into()));
        let fact = [iri(&format!("x:{long}")), iri("x:p"), Term::string(long)];
        let check = |is_insert, fact: &[Term; 3]| {
            let mut part = PartBuilder::new();
            part.add_terms(is_insert, fact, None).unwrap();
            part.build(TransactionId::new(LogIndex(1), 2)).check_size().map_err(|error| error.what)
        };
        assert_eq!(check(false, &fact), Ok(()));
        assert_eq!(check(true, &fact), Err("bytes in one fact"));
        let too_long = [iri("x:s"), iri("x:p"), Term::string("x".repeat(FACT_BYTES_MAX))];
        assert_eq!(check(false, &too_long), Err("bytes in one term"));
    }

    #[test]
    fn an_accepted_transaction_decodes() {
        let transact = of(["o".to_owned()]);
        let body = transact.clone().into_body().unwrap();
        assert_eq!(Command::decode(&body), Ok(Command::Transact(transact)));
    }
}
