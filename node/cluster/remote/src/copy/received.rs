//! Data that a copy has received and not written yet. All of it is checked first, because the
//! source may be faulty.

use super::target::FactVersion;
use beam_segments::keys::{ID_BYTES, Order, read_live};
use beam_wire::env::{Size, Sizes};
use beam_wire::message::view::{CopyChunk, KeyInterval, Served};
use beam_wire::{CallError, Code, LogIndex, Space, Term, TermId, codec};
use bytes::Bytes;

/// A copy writes after [`Size::CopyWriteRecords`], or after this many bytes of keys and terms.
const BYTES_MAX: usize = 16 << 20;

/// Received data that is not written yet.
#[derive(Default)]
pub struct Received {
    pub facts: Vec<FactVersion>,
    pub terms: Vec<(TermId, Bytes)>,
    bytes: usize,
    /// Intervals whose records are all here.
    pub done: Vec<KeyInterval>,
    /// Versions that were deleted at or before this index may be missing.
    pub oldest: LogIndex,
    /// What belongs to complete intervals. More records follow for the interval of the others.
    complete: Complete,
}

/// The numbers of facts, terms and bytes.
#[derive(Clone, Copy, Default)]
struct Complete {
    facts: usize,
    terms: usize,
    bytes: usize,
}

/// A source has sent something other than what was requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidChunk {
    /// A key refers to more bytes of the previous key than that has.
    #[error("it sent a key that continues nothing")]
    NoPreviousKey,
    /// The key is not that of a fact.
    #[error("it sent an invalid key of a fact")]
    InvalidKey,
    /// Facts in the term space.
    #[error("it sent facts instead of terms")]
    FactsForTerms,
    /// A record is outside the requested range.
    #[error("it sent records outside of the range")]
    OutOfRange,
    /// A change is newer than the requested version.
    #[error("it sent changes that are newer than the version")]
    TooNew,
    /// A term cannot be decoded.
    #[error("it sent an invalid term")]
    InvalidTerm,
    /// The id is not the hash of the term.
    #[error("it sent a term with the id of another one")]
    WrongTermId,
}

impl From<InvalidChunk> for CallError {
    fn from(invalid: InvalidChunk) -> CallError {
        CallError::elsewhere(Code::Internal, invalid.to_string())
    }
}

/// Checks that an encoded term is the one of an id.
pub fn check_term(id: &TermId, text: &[u8]) -> Result<(), InvalidChunk> {
    let term = codec::decode::<Term>(text).map_err(|_| InvalidChunk::InvalidTerm)?;
    if TermId::of(&term) == *id { Ok(()) } else { Err(InvalidChunk::WrongTermId) }
}

impl Received {
    /// Adds a chunk, if it is what was requested.
    pub fn add(
        &mut self,
        chunk: CopyChunk,
        at: LogIndex,
        served: Served,
    ) -> Result<(), InvalidChunk> {
        let mut key: Vec<u8> = Vec::new();
        self.facts.reserve(chunk.facts.len());
        for copied in chunk.facts {
            let shared = usize::from(copied.shared);
            if shared > key.len() {
                return Err(InvalidChunk::NoPreviousKey);
            }
            key.truncate(shared);
            key.extend_from_slice(&copied.rest);
            let order = match served.space {
                Space::Subject => Order::Spog,
                Space::Object => Order::Opsg,
                Space::Term => return Err(InvalidChunk::FactsForTerms),
            };
            let fact = read_live(order, &key).map_err(|_| InvalidChunk::InvalidKey)?;
            // A key that shares its first term with the one before has the same point.
            if shared < ID_BYTES && !served.range.contains(fact.point(served.space)) {
                return Err(InvalidChunk::OutOfRange);
            }
            if copied.inserted > at || copied.deleted.is_some_and(|deleted| deleted > at) {
                return Err(InvalidChunk::TooNew);
            }
            self.bytes += key.len();
            self.facts.push((fact, copied.inserted, copied.deleted));
        }
        for copied in chunk.terms {
            if served.space != Space::Term || !served.range.contains(copied.id.point()) {
                return Err(InvalidChunk::OutOfRange);
            }
            check_term(&copied.id, &copied.text)?;
            self.bytes += copied.text.len();
            self.terms.push((copied.id, copied.text));
        }
        if let Some(done) = chunk.done {
            self.done.push(done);
            self.complete =
                Complete { facts: self.facts.len(), terms: self.terms.len(), bytes: self.bytes };
        }
        self.oldest = self.oldest.max(chunk.oldest);
        Ok(())
    }

    /// Whether it is time to write the complete intervals.
    pub fn is_enough(&self, sizes: &Sizes) -> bool {
        sizes.is_reached(Size::CopyWriteRecords, self.complete.facts + self.complete.terms)
            || self.complete.bytes >= BYTES_MAX
    }

    /// Takes the complete intervals. If the source fails before the last one is complete, another
    /// source sends all of it again: so each record is written once.
    pub fn take_complete(&mut self) -> Received {
        let Complete { facts, terms, bytes } = std::mem::take(&mut self.complete);
        let (facts, terms) = (self.facts.split_off(facts), self.terms.split_off(terms));
        let mut rest = Received {
            facts,
            terms,
            bytes: self.bytes - bytes,
            oldest: self.oldest,
            ..Received::default()
        };
        // About as many will follow.
        rest.facts.reserve(self.facts.len() + self.facts.len() / 8);
        std::mem::replace(self, rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_segments::keys::Key;
    use beam_wire::message::view::{CopiedFact, CopiedTerm};
    use beam_wire::{Point, Range};

    fn iri(number: u64) -> Term {
        Term::Iri(format!("http://example.com/too-long-to-lie-in-an-id/{number}"))
    }

    #[test]
    fn facts_must_be_what_was_asked_for() {
        let [subject, predicate, object] = [1, 2, 3].map(|n| TermId::of(&iri(n)));
        let fact = beam_wire::Fact { subject, predicate, object, graph: TermId::DEFAULT_GRAPH };
        let key = Bytes::copy_from_slice(Key::live(Order::Spog, &fact).as_ref());
        let here = fact.subject.point();
        let add = |change: &dyn Fn(&mut CopiedFact), space, point| {
            let mut copied =
                CopiedFact { shared: 0, rest: key.clone(), inserted: LogIndex(3), deleted: None };
            change(&mut copied);
            let chunk = CopyChunk {
                oldest: LogIndex(0),
                done: None,
                facts: vec![copied],
                terms: Vec::new(),
            };
            Received::default().add(
                chunk,
                LogIndex(5),
                Served { space, range: Range { first: point, last: point } },
            )
        };
        let subject = Space::Subject;
        assert_eq!(add(&|_| {}, subject, here), Ok(()));
        assert_eq!(add(&|_| {}, subject, Point(here.0 ^ 1)), Err(InvalidChunk::OutOfRange));
        assert_eq!(add(&|_| {}, Space::Term, here), Err(InvalidChunk::FactsForTerms));
        assert_eq!(add(&|fact| fact.shared = 1, subject, here), Err(InvalidChunk::NoPreviousKey));
        assert_eq!(
            add(&|fact| fact.rest = Bytes::from_static(b"x"), subject, here),
            Err(InvalidChunk::InvalidKey)
        );
        assert_eq!(
            add(&|fact| fact.inserted = LogIndex(6), subject, here),
            Err(InvalidChunk::TooNew)
        );
        assert_eq!(
            add(&|fact| fact.deleted = Some(LogIndex(6)), subject, here),
            Err(InvalidChunk::TooNew)
        );
    }

    #[test]
    fn only_complete_intervals_are_taken() {
        let term = |n| {
            let term = iri(n);
            CopiedTerm { id: TermId::of(&term), text: codec::encode(&term).into() }
        };
        let all = Served { space: Space::Term, range: Range::ALL };
        let mut received = Received::default();
        let add = |received: &mut Received, terms: Vec<CopiedTerm>, done: bool| {
            let done = done.then(|| KeyInterval { from: Bytes::new(), to: None });
            received
                .add(
                    CopyChunk { oldest: LogIndex(0), done, facts: Vec::new(), terms },
                    LogIndex(5),
                    all,
                )
                .unwrap();
        };
        add(&mut received, vec![term(1), term(2)], false);
        let taken = received.take_complete();
        assert_eq!((taken.terms.len(), taken.done.len()), (0, 0), "more of the interval follows");
        add(&mut received, vec![term(3)], true);
        add(&mut received, vec![term(4)], false);
        let taken = received.take_complete();
        assert_eq!((taken.terms.len(), taken.done.len()), (3, 1));
        add(&mut received, Vec::new(), true);
        assert_eq!(received.take_complete().terms, [(term(4).id, term(4).text)]);
        assert!(received.take_complete().terms.is_empty());
    }

    #[test]
    fn terms_must_be_what_was_asked_for() {
        let term = iri(1);
        let (id, point) = (TermId::of(&term), TermId::of(&term).point());
        let add = |space, text: &[u8]| {
            let copied = CopiedTerm { id, text: Bytes::copy_from_slice(text) };
            let chunk = CopyChunk {
                oldest: LogIndex(0),
                done: None,
                facts: Vec::new(),
                terms: vec![copied],
            };
            Received::default().add(
                chunk,
                LogIndex(5),
                Served { space, range: Range { first: point, last: point } },
            )
        };
        let bytes = codec::encode(&term);
        assert_eq!(add(Space::Term, &bytes), Ok(()));
        assert_eq!(add(Space::Subject, &bytes), Err(InvalidChunk::OutOfRange));
        assert_eq!(add(Space::Term, b"\xff"), Err(InvalidChunk::InvalidTerm));
        let other = codec::encode(&iri(2));
        assert_eq!(add(Space::Term, &other), Err(InvalidChunk::WrongTermId));
    }
}
