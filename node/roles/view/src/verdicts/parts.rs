//! Parts of large transactions, from their entries until the transaction is committed or released,
//! or its id expires.
//!
//! Their bodies are stored with the verdict checkpoint, so that they are copied and backed up with
//! it. Here are only their indexes. A body for which the disk has no room is
//! [evicted](super::evict).

use beam_store::StorageError;
use beam_wire::command::{
    BULK_FORMAT, Bulk, Command, LIMITS_FORMAT, LONG_FACTS_FORMAT, Part, pieces_max,
};
use beam_wire::database::Envelope;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::message::space::Uncommitted;
use beam_wire::{DatabaseId, LogIndex, SetHash, TermId, TransactionId, codec};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// What the stub of an evicted part begins with. No body does: there is no format 0.
const STUB: &[u8] = &[0, 0];

/// Where the bodies of parts are stored.
pub trait StoredParts {
    /// The body of the entry at an index, if it is a staged part; or its stub.
    fn part(&self, at: LogIndex) -> Result<Option<Bytes>, StorageError>;
}

/// The transaction that a part belongs to. The same id in another database is another transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    /// The id of the transaction.
    pub id: TransactionId,
    /// The database of the transaction.
    pub database: DatabaseId,
}

/// The parts of transactions that may still be committed.
#[derive(Default)]
pub struct StagedParts {
    /// Ordered by the age of the ids.
    parts: BTreeMap<(Owner, LogIndex), StagedPart>,
    /// The same by transaction. An evicted part counts as the largest entry, because its size is
    /// not stored.
    transactions: BTreeMap<Owner, Uncommitted>,
    /// The entries of those that are evicted.
    evicted: BTreeSet<LogIndex>,
    /// The size of all bodies that are stored.
    stored_bytes: u64,
    /// Entries whose bodies are no longer needed once the next checkpoint is written.
    dropped: Vec<LogIndex>,
}

/// An entry with a part.
#[derive(Clone, Copy, Debug)]
pub struct StagedPart {
    /// Whether it is one of several pieces.
    piece: bool,
    /// Whether it may delete facts.
    deletes: bool,
    hash: SetHash,
    /// The size of its body on the disk; 0 if it is evicted.
    stored_bytes: u32,
}

impl StagedPart {
    /// The entry at an index, and its transaction; none if it is no part.
    pub fn of(index: LogIndex, command: &Command, body: &[u8]) -> Option<(Owner, StagedPart)> {
        let (id, piece, deletes) = match command {
            Command::Part(part) => (part.id, false, !part.deletes.is_empty()),
            Command::Piece(piece) => (piece.id, true, true),
            _ => return None,
        };
        let stored_bytes = body.len() as u32;
        let owner = Owner { id, database: Envelope::of(body).database() };
        let body = blake3::hash(body);
        let hash = SetHash::of(
            &[
                &[5],
                &index.0.to_be_bytes()[..],
                &id.born.0.to_be_bytes(),
                &id.random.to_be_bytes(),
                body.as_bytes(),
            ]
            .concat(),
        );
        Some((owner, StagedPart { piece, deletes, hash, stored_bytes }))
    }

    /// Reads what is stored for the entry at an index: its body, or its stub.
    pub fn read(index: LogIndex, stored: &[u8]) -> Result<(Owner, StagedPart), StorageError> {
        let read = match stored.strip_prefix(STUB) {
            Some(stub) => StagedPart::of_stub(stub),
            None => Command::decode(stored)
                .ok()
                .and_then(|command| StagedPart::of(index, &command, stored)),
        };
        read.ok_or_else(|| StorageError::Damaged(format!("the part in entry {index} is invalid")))
    }

    fn of_stub(stub: &[u8]) -> Option<(Owner, StagedPart)> {
        let ((id, piece, deletes, hash), rest) = codec::take(stub).ok()?;
        let database =
            if rest.is_empty() { DatabaseId::DEFAULT } else { codec::decode(rest).ok()? };
        Some((Owner { id, database }, StagedPart { piece, deletes, hash, stored_bytes: 0 }))
    }

    /// What is stored instead of its body when it is evicted.
    pub fn stub(&self, Owner { id, database }: &Owner) -> Vec<u8> {
        let database = if database.is_default() { Vec::new() } else { codec::encode(database) };
        [STUB, &codec::encode(&(id, self.piece, self.deletes, self.hash)), &database].concat()
    }

    /// Whether what is stored for a part is a stub.
    pub fn is_stub(stored: &[u8]) -> bool {
        stored.starts_with(STUB)
    }

    /// Whether only its stub is stored.
    pub fn is_evicted(&self) -> bool {
        self.stored_bytes == 0
    }

    /// Returns the part's share of the hash of the verdict state.
    pub fn hash(&self) -> SetHash {
        self.hash
    }

    fn bytes(&self) -> u64 {
        if self.is_evicted() { BODY_BYTES_MAX as u64 } else { self.stored_bytes.into() }
    }
}

impl StagedParts {
    /// Adds the part of an entry.
    pub fn add(&mut self, index: LogIndex, owner: Owner, part: StagedPart) {
        self.parts.insert((owner, index), part);
        self.stored_bytes += u64::from(part.stored_bytes);
        if part.is_evicted() {
            self.evicted.insert(index);
        }
        self.count(index, owner, part);
    }

    fn count(&mut self, index: LogIndex, owner: Owner, part: StagedPart) {
        let empty = Uncommitted { database: owner.database, id: owner.id, last: index, bytes: 0 };
        let transaction = self.transactions.entry(owner).or_insert(empty);
        transaction.last = transaction.last.max(index);
        transaction.bytes += part.bytes();
    }

    /// Notes that a part is evicted, and returns its stub; none if it is not staged.
    pub fn evict(&mut self, index: LogIndex, owner: Owner) -> Option<Vec<u8>> {
        let part = self.parts.get_mut(&(owner, index))?;
        self.stored_bytes -= u64::from(std::mem::take(&mut part.stored_bytes));
        self.evicted.insert(index);
        Some(part.stub(&owner))
    }

    /// Whether all parts of a transaction are here and complete. Pieces are read and put together,
    /// because only then it shows whether they are a valid part.
    pub fn complete(
        &self,
        owner: Owner,
        bulk: &Bulk,
        stored: &dyn StoredParts,
        in_force: u16,
    ) -> Result<Completeness, StorageError> {
        let is_evicted =
            |at: &LogIndex| self.parts.get(&(owner, *at)).is_some_and(StagedPart::is_evicted);
        let evicted: BTreeSet<LogIndex> = bulk.entries().filter(is_evicted).collect();
        let mut deletes = !bulk.transact.deletes.is_empty();
        for entries in &bulk.parts {
            let Some(parts) =
                entries.iter().map(|at| self.parts.get(&(owner, *at))).collect::<Option<Vec<_>>>()
            else {
                return Ok(Completeness::Missing);
            };
            deletes |= parts.iter().any(|part| part.deletes);
            if parts.len() == 1 && !parts[0].piece {
                continue;
            }
            if entries.iter().any(is_evicted) {
                return Ok(Completeness::Evicted(evicted));
            }
            match read_part(owner.id, entries, stored, Reading::ToJudge { in_force })? {
                Joined::Part(..) => {}
                Joined::Invalid => return Ok(Completeness::Invalid),
                Joined::TooLarge => return Ok(Completeness::TooLarge),
            }
        }
        Ok(if evicted.is_empty() {
            Completeness::Complete { deletes }
        } else {
            Completeness::Evicted(evicted)
        })
    }

    /// Drops the parts of a transaction. Returns their hashes.
    pub fn drop_of(&mut self, owner: &Owner) -> SetHash {
        self.drop_up_to(owner, LogIndex(u64::MAX))
    }

    /// The same for its parts up to an index.
    pub fn drop_up_to(&mut self, owner: &Owner, last: LogIndex) -> SetHash {
        let mut hash = SetHash::default();
        if self.transactions.remove(owner).is_none() {
            return hash;
        }
        let own = self.parts.range((*owner, LogIndex(0))..=(*owner, LogIndex(u64::MAX)));
        for (index, part) in Vec::from_iter(own.map(|((_, index), part)| (*index, *part))) {
            if index > last {
                self.count(index, *owner, part);
                continue;
            }
            self.parts.remove(&(*owner, index));
            self.evicted.remove(&index);
            self.dropped.push(index);
            self.stored_bytes -= u64::from(part.stored_bytes);
            hash += part.hash;
        }
        hash
    }

    /// The transactions that have parts, those with the oldest ids first.
    pub fn transactions(&self) -> impl Iterator<Item = (&Owner, &Uncommitted)> {
        self.transactions.iter()
    }

    /// Whether the next checkpoint removes parts from the disk.
    pub fn has_dropped(&self) -> bool {
        !self.dropped.is_empty()
    }

    /// Whether a transaction has parts.
    pub fn has(&self, owner: &Owner) -> bool {
        self.parts.range((*owner, LogIndex(0))..=(*owner, LogIndex(u64::MAX))).next().is_some()
    }

    /// The transaction with the oldest id that has parts.
    pub fn oldest(&self) -> Option<Owner> {
        self.parts.first_key_value().map(|((owner, _), _)| *owner)
    }

    /// The transactions that have evicted parts.
    pub fn with_evicted(&self) -> BTreeSet<Owner> {
        self.parts
            .iter()
            .filter(|(_, part)| part.is_evicted())
            .map(|((owner, _), _)| *owner)
            .collect()
    }

    /// The first entry whose part is evicted.
    pub fn first_evicted(&self) -> Option<LogIndex> {
        self.evicted.first().copied()
    }

    /// The size of all bodies that are stored, in bytes.
    pub fn stored_bytes(&self) -> u64 {
        self.stored_bytes
    }

    /// The entries that were dropped since the last call.
    pub fn take_dropped(&mut self) -> Vec<LogIndex> {
        std::mem::take(&mut self.dropped)
    }
}

/// Whether a large transaction has all its parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Completeness {
    /// The transaction has all its parts.
    Complete {
        /// Whether it may delete facts one by one.
        deletes: bool,
    },
    /// An entry that it names is no part of it, or has expired.
    Missing,
    /// Some pieces do not form a valid part.
    Invalid,
    /// Some pieces exceed [`joined_bytes_max`].
    TooLarge,
    /// The bodies of these entries are needed, and were evicted.
    Evicted(BTreeSet<LogIndex>),
}

/// What the entries of one part hold.
pub enum Joined {
    /// A part, and the ids of its terms.
    Part(Part, Vec<TermId>),
    /// No valid part of the transaction.
    Invalid,
    /// More than [`joined_bytes_max`]. The rest was not read.
    TooLarge,
}

/// Why a part is read.
#[derive(Clone, Copy)]
pub enum Reading {
    /// The command format in force decides which pieces are valid.
    ToJudge { in_force: u16 },
    /// The part was committed, so it keeps the rules of some format.
    ToApply,
}

/// The most bytes that the pieces of one part may have together while a format is in force.
pub fn joined_bytes_max(format: u16) -> usize {
    pieces_max(format) * BODY_BYTES_MAX
}

/// Reads a part from one entry, or from those of its pieces. From [`LIMITS_FORMAT`] on, pieces are
/// invalid if their part exceeds a limit for which api nodes would refuse it as one entry.
pub fn read_part(
    id: TransactionId,
    entries: &[LogIndex],
    stored: &dyn StoredParts,
    reading: Reading,
) -> Result<Joined, StorageError> {
    let (in_force, has_limits) = match reading {
        Reading::ToJudge { in_force } => (in_force, in_force >= LIMITS_FORMAT),
        Reading::ToApply => (LONG_FACTS_FORMAT, false),
    };

    let mut pieces = Vec::new();
    for at in entries {
        let body = stored.part(*at)?.filter(|body| !StagedPart::is_stub(body));
        let body = body.ok_or_else(|| StorageError::Damaged(format!("part {at} is missing")))?;
        match Command::decode_with_ids(&body) {
            Ok((Command::Part(part), ids)) if entries.len() == 1 && part.id == id => {
                return Ok(Joined::Part(part, ids));
            }
            Ok((Command::Piece(piece), _))
                if pieces.len() + piece.bytes.len() > joined_bytes_max(in_force) =>
            {
                return Ok(Joined::TooLarge);
            }
            Ok((Command::Piece(piece), _)) => pieces.extend_from_slice(&piece.bytes),
            _ => return Ok(Joined::Invalid),
        }
    }

    // To a program without long facts, every part of a format above 2 is invalid. So it must be to
    // this one, while such programs run.
    let newest = if in_force < LONG_FACTS_FORMAT { BULK_FORMAT } else { LONG_FACTS_FORMAT };
    let Some(format) = Command::format_of(&pieces).ok().filter(|format| *format <= newest) else {
        return Ok(Joined::Invalid);
    };
    if Envelope::is_on(&pieces) || has_limits && Command::has_too_many_triple_terms(&pieces) {
        return Ok(Joined::Invalid);
    }
    let exceeds_limits = |part: &Part| part.check_size().is_err() || part.format() != format;
    match Command::decode_with_ids(&pieces) {
        Ok((Command::Part(part), _)) if has_limits && exceeds_limits(&part) => Ok(Joined::Invalid),
        Ok((Command::Part(part), ids)) if part.id == id => Ok(Joined::Part(part, ids)),
        _ => Ok(Joined::Invalid),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::Term;
    use beam_wire::command::{PartBuilder, Piece, SHORT_FACT_BYTES_MAX};

    const ID: TransactionId = TransactionId { born: LogIndex(1), random: 2 };

    impl StoredParts for Vec<Bytes> {
        fn part(&self, at: LogIndex) -> Result<Option<Bytes>, StorageError> {
            Ok(self.get(at.0 as usize).cloned())
        }
    }

    fn part_with(text_bytes: usize) -> Part {
        let (mut part, iri) = (PartBuilder::new(), Term::Iri("x:a".into()));
        part.add_terms(true, &[iri.clone(), iri, Term::string("x".repeat(text_bytes))], None)
            .unwrap();
        part.build(ID)
    }

    /// Whether some entries hold a valid part under the formats 2, 3 and 4.
    fn validity(bodies: Vec<Bytes>) -> [bool; 3] {
        let entries = Vec::from_iter((0..bodies.len() as u64).map(LogIndex));
        let read =
            |in_force| read_part(ID, &entries, &bodies, Reading::ToJudge { in_force }).unwrap();
        [2, 3, 4].map(|in_force| matches!(read(in_force), Joined::Part(..)))
    }

    #[test]
    fn pieces_that_an_earlier_program_rejects_are_rejected_while_it_may_run() {
        let as_piece = |bytes| vec![Command::Piece(Piece { id: ID, bytes }).encode()];
        let long = part_with(SHORT_FACT_BYTES_MAX);
        assert_eq!(validity(long.clone().into_bodies()), [false, false, true]);
        assert_eq!(
            validity(as_piece(Command::Part(long).encode())),
            [true, false, false],
            "it is in format 2"
        );

        let short = Command::Part(part_with(100)).encode();
        assert_eq!(validity(as_piece(short.clone())), [true; 3]);
        assert_eq!(validity(as_piece(Envelope::In(DatabaseId(7)).put_on(&short))), [false; 3]);
    }
}
