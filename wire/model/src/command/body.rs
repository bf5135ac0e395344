//! Encoding and validation of commands.
//!
//! A body is a `u16` format, a `u8` compression (0: the command follows in postcard; 1: its `u32`
//! length, then an LZ4 block), with integers in little endian. A [`Stamp`] and an [`Envelope`] may
//! come before it. Sizes are checked before memory is allocated.

use super::{
    BULK_FORMAT, Bulk, CLEARS_MAX, Command, FACTS_MAX, FORMAT, FactRef, Genesis, LONG_FACTS_FORMAT,
    PARTS_MAX, Part, READS_MAX, SLOTS_LOG2, Stamp, TERMS_MAX, Transact,
};
use crate::codec;
use crate::database::{Envelope, bare};
use crate::fact::GraphPattern;
use crate::ids::LogIndex;
use crate::term::{Term, TermError, TermId};
use bytes::Bytes;
use foldhash::{HashSet, HashSetExt};
use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

/// The maximum size of a command of format 1, in bytes before compression.
pub(super) const COMMAND_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The same in formats 2 and 3: a part may hold one fact of 16 MiB beside others.
const PART_BYTES_MAX: usize = 17 * 1024 * 1024;
/// The same from format 4 on, for a fact of 48 MiB.
const LONG_PART_BYTES_MAX: usize = 49 * 1024 * 1024;
/// Smaller commands are not compressed: there is nothing to gain.
const COMPRESS_BYTES_MIN: usize = 256;
const HEADER_BYTES: usize = 3;
const PLAIN: u8 = 0;
const LZ4: u8 = 1;

/// The body of an entry is not a valid command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The bytes are not a valid command.
    #[error("malformed command: {0}")]
    Malformed(String),
    /// The command has a newer format than this release supports.
    #[error("unsupported command format {found}: this release supports formats up to {known}")]
    Format {
        /// The format of the command.
        found: u16,
        /// The newest supported format.
        known: u16,
    },
}

fn malformed(why: impl Into<String>) -> CommandError {
    CommandError::Malformed(why.into())
}

impl Command {
    /// Encodes the command as the body of an entry.
    pub fn encode(&self) -> Bytes {
        pack(self.format(), codec::encode(self))
    }

    /// The oldest format that has this command.
    pub fn format(&self) -> u16 {
        match self {
            Command::Genesis(_)
            | Command::Transact(_)
            | Command::Upgrade(_)
            | Command::Begin(_) => 1,
            Command::Part(_) | Command::Piece(_) | Command::Bulk(_) => BULK_FORMAT,
        }
    }

    /// The format of a body, read without decoding the rest.
    ///
    /// # Errors
    /// If the body has no valid format.
    pub fn format_of(body: &[u8]) -> Result<u16, CommandError> {
        match body.first_chunk() {
            Some(bytes) if *bytes != [0, 0] => Ok(u16::from_le_bytes(*bytes)),
            Some(_) => Err(malformed("format 0 does not exist")),
            None => Err(malformed("the body is too short")),
        }
    }

    /// The memory that decoding a body takes, in bytes: the size that it declares for its command
    /// before compression. For a body that is not a command, the result is meaningless but bounded.
    pub fn bytes_of(body: &[u8]) -> usize {
        let body = bare(body);
        match body.get(HEADER_BYTES - 1..) {
            Some([LZ4, a, b, c, d, ..]) => {
                let max = bytes_max(u16::from_le_bytes([body[0], body[1]]));
                (u32::from_le_bytes([*a, *b, *c, *d]) as usize)
                    .clamp(body.len(), max.max(body.len()))
            }
            _ => body.len(),
        }
    }

    /// Decodes and validates a body.
    ///
    /// # Errors
    /// If the body is not a valid command.
    pub fn decode(body: &[u8]) -> Result<Command, CommandError> {
        Ok(Self::decode_with_ids(body)?.0)
    }

    /// As [`Command::decode`], and returns the ids of a transaction's term table, which validation
    /// computes anyway.
    ///
    /// # Errors
    /// If the body is not a valid command.
    pub fn decode_with_ids(body: &[u8]) -> Result<(Command, Vec<TermId>), CommandError> {
        let found = Self::format_of(bare(body))?;
        if found > FORMAT {
            return Err(CommandError::Format { found, known: FORMAT });
        }
        let command: Command =
            codec::decode(&unpack(body)?).map_err(|e| malformed(e.to_string()))?;
        if command.format() > found {
            return Err(malformed(format!("the command needs format {}", command.format())));
        }
        if !matches!(command, Command::Transact(_) | Command::Bulk(_))
            && Stamp::split(body).is_some()
        {
            return Err(malformed("only a transaction has a stamp"));
        }
        if !Envelope::fits(body, &command) {
            return Err(malformed("the command does not fit its envelope"));
        }
        let ids = match &command {
            Command::Genesis(genesis) => genesis.check().map(|()| Vec::new()),
            Command::Transact(transact) => transact.check(),
            Command::Upgrade(0) => Err(malformed("format 0 does not exist")),
            Command::Upgrade(_) => Ok(Vec::new()),
            Command::Begin(begin) if begin.epoch.0 < 2 => {
                Err(malformed("the first epoch starts with the genesis entry"))
            }
            Command::Begin(_) | Command::Piece(_) => Ok(Vec::new()),
            Command::Part(part) => part.check(),
            Command::Bulk(bulk) => bulk.check(),
        }?;
        Ok((command, ids))
    }
}

/// Makes a body of a command that is encoded with postcard.
pub(super) fn pack(format: u16, command: Vec<u8>) -> Bytes {
    let mut body = format.to_le_bytes().to_vec();
    if command.len() >= COMPRESS_BYTES_MIN {
        let block = lz4_flex::block::compress(&command);
        if block.len() + 4 < command.len() {
            body.push(LZ4);
            body.extend((command.len() as u32).to_le_bytes());
            body.extend(block);
            return body.into();
        }
    }
    body.push(PLAIN);
    body.extend(command);
    body.into()
}

/// The command of a body, in postcard.
pub(super) fn unpack(body: &[u8]) -> Result<Cow<'_, [u8]>, CommandError> {
    let body = bare(body);
    let (header, content) = body
        .split_at_checked(HEADER_BYTES)
        .ok_or_else(|| malformed("the compression byte is missing"))?;
    match header[2] {
        PLAIN => Ok(content.into()),
        LZ4 => Ok(decompress(content, bytes_max(Command::format_of(body)?))?.into()),
        mark => Err(malformed(format!("unknown compression {mark}"))),
    }
}

fn bytes_max(format: u16) -> usize {
    match format {
        ..BULK_FORMAT => COMMAND_BYTES_MAX,
        BULK_FORMAT..LONG_FACTS_FORMAT => PART_BYTES_MAX,
        LONG_FACTS_FORMAT.. => LONG_PART_BYTES_MAX,
    }
}

fn decompress(content: &[u8], max: usize) -> Result<Vec<u8>, CommandError> {
    let (length, block) = content
        .split_first_chunk()
        .ok_or_else(|| malformed("the length before the LZ4 block is missing"))?;
    let length = u32::from_le_bytes(*length) as usize;
    if length > max {
        return Err(malformed(format!("{length} bytes exceed the maximum of {max}")));
    }
    let mut command = vec![0; length];
    match lz4_flex::block::decompress_into(block, &mut command) {
        Ok(written) if written == length => Ok(command),
        Ok(written) => {
            Err(malformed(format!("the LZ4 block has {written} bytes instead of {length}")))
        }
        Err(e) => Err(malformed(format!("LZ4: {e}"))),
    }
}

impl Genesis {
    fn check(&self) -> Result<(), CommandError> {
        let bad = |why: &str| Err(malformed(why));
        match self {
            Genesis { epoch, .. } if epoch.0 == 0 => bad("the first epoch is 1"),
            Genesis { format: 0, .. } => bad("format 0 does not exist"),
            Genesis { window: 0, .. } => bad("the window must be at least 1"),
            Genesis { slots_log2, .. } if !SLOTS_LOG2.contains(slots_log2) => {
                bad("the number of slots must be 2^10 to 2^30")
            }
            _ => Ok(()),
        }
    }
}

impl Transact {
    /// Validates everything except sizes, and returns the ids of the term table.
    fn check(&self) -> Result<Vec<TermId>, CommandError> {
        if !self.reads.is_sorted_by(|a, b| a < b) {
            return Err(malformed("reads are not strictly ascending"));
        }
        check_facts(&self.terms, &[], &self.deletes, &self.inserts)
    }
}

impl Part {
    /// Validates everything except sizes, and returns the ids of the term table.
    fn check(&self) -> Result<Vec<TermId>, CommandError> {
        match self.known.iter().find(|id| !id.is_valid()) {
            Some(id) => Err(malformed(format!("{id} is no id of a term"))),
            None => check_facts(&self.terms, &self.known, &self.deletes, &self.inserts),
        }
    }
}

impl Bulk {
    fn check(&self) -> Result<Vec<TermId>, CommandError> {
        let mut entries: Vec<LogIndex> = self.entries().collect();
        if entries.len() > PARTS_MAX || self.parts.iter().any(Vec::is_empty) {
            return Err(malformed("the entries of its parts are too many, or missing"));
        }
        entries.sort_unstable();
        if entries.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(malformed("an entry is named twice"));
        }
        self.transact.check()
    }

    /// The bulk in a body, if that names an entry several times and is therefore not valid.
    pub fn with_repeated_entries(body: &[u8]) -> Option<Bulk> {
        let Command::Bulk(bulk) = codec::decode(&unpack(body).ok()?).ok()? else { return None };
        let mut seen = HashSet::new();
        let has_repeats = !bulk.entries().all(|index| seen.insert(index));
        (has_repeats && bulk.entries().count() <= PARTS_MAX).then_some(bulk)
    }
}

/// Validates facts and their term table: `terms`, then terms by id only. Returns the ids of the
/// whole table.
fn check_facts(
    terms: &[Term],
    known: &[TermId],
    deletes: &[FactRef],
    inserts: &[FactRef],
) -> Result<Vec<TermId>, CommandError> {
    for term in terms {
        term.check().map_err(|e| malformed(e.to_string()))?;
    }
    let ids: Vec<TermId> = terms.iter().map(TermId::of).chain(known.iter().copied()).collect();
    let mut distinct = HashSet::with_capacity(ids.len());
    if let Some(id) = ids.iter().find(|id| !distinct.insert(*id)) {
        return Err(malformed(format!("duplicate term {id}")));
    }
    let mut used = vec![false; ids.len()];
    for (facts, what) in [(deletes, "deletes"), (inserts, "inserts")] {
        if !facts.is_sorted_by(|a, b| a < b) {
            return Err(malformed(format!("{what} are not strictly ascending")));
        }
        for fact in facts {
            check_fact(fact, terms, &ids, &mut used)?;
        }
    }
    match used.iter().position(|used| !used) {
        Some(number) => Err(malformed(format!("unused term {number}"))),
        None => Ok(ids),
    }
}

fn check_fact(
    fact: &FactRef,
    terms: &[Term],
    ids: &[TermId],
    used: &mut [bool],
) -> Result<(), CommandError> {
    let mut place = |number: u32,
                     of_term: fn(&Term) -> Result<(), TermError>,
                     of_id: fn(&TermId) -> bool,
                     what: &str| {
        let number = number as usize;
        let id = ids
            .get(number)
            .ok_or_else(|| malformed(format!("unknown term {number}: there are {}", ids.len())))?;
        used[number] = true;
        match terms.get(number) {
            Some(term) => of_term(term).map_err(|e| malformed(e.to_string())),
            None if of_id(id) => Ok(()),
            None => Err(malformed(format!("{id} cannot be a {what}"))),
        }
    };
    let is_node = |id: &TermId| id.is_iri() || id.is_blank();
    place(fact.subject, Term::can_be_subject, is_node, "subject")?;
    place(fact.predicate, Term::can_be_predicate, TermId::is_iri, "predicate")?;
    place(fact.object, |_| Ok(()), |_| true, "object")?;
    fact.graph.map_or(Ok(()), |graph| place(graph, Term::can_be_graph, is_node, "graph"))
}

pub(super) fn reads<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<u64>, D::Error> {
    at_most(d, READS_MAX)
}

pub(super) fn terms<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<Term>, D::Error> {
    at_most(d, TERMS_MAX)
}

pub(super) fn facts<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<FactRef>, D::Error> {
    at_most(d, FACTS_MAX)
}

pub(super) fn ids<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<TermId>, D::Error> {
    at_most(d, TERMS_MAX)
}

pub(super) fn clears<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<GraphPattern>, D::Error> {
    at_most(d, CLEARS_MAX)
}

pub(super) fn parts<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<Vec<LogIndex>>, D::Error> {
    #[derive(serde::Deserialize)]
    struct Entries(#[serde(deserialize_with = "entries")] Vec<LogIndex>);
    fn entries<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<LogIndex>, D::Error> {
        at_most(d, PARTS_MAX)
    }
    // The limit is on the entries of all parts together.
    let parts = weighing_at_most(d, PARTS_MAX, |part: &Entries| part.0.len().max(1))?;
    Ok(parts.into_iter().map(|part| part.0).collect())
}

/// A sequence of at most `max` values. A longer one is rejected before memory is allocated.
fn at_most<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    d: D,
    max: usize,
) -> Result<Vec<T>, D::Error> {
    weighing_at_most(d, max, |_| 1)
}

/// A sequence of values whose weights, of at least 1 each, add up to at most `max`.
fn weighing_at_most<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    d: D,
    max: usize,
    weigh: impl Fn(&T) -> usize,
) -> Result<Vec<T>, D::Error> {
    struct AtMost<T, W>(usize, W, PhantomData<T>);
    impl<'de, T: Deserialize<'de>, W: Fn(&T) -> usize> Visitor<'de> for AtMost<T, W> {
        type Value = Vec<T>;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            write!(f, "at most {} values", self.0)
        }
        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Vec<T>, A::Error> {
            let length = seq.size_hint().unwrap_or(0);
            if length > self.0 {
                return Err(A::Error::invalid_length(length, &self));
            }
            // The length is not trusted: memory grows with the values that really follow.
            let mut values = Vec::with_capacity(length.min(4096));
            let mut weight = 0;
            while let Some(value) = seq.next_element()? {
                weight += self.1(&value);
                if weight > self.0 {
                    return Err(A::Error::invalid_length(self.0 + 1, &self));
                }
                values.push(value);
            }
            Ok(values)
        }
    }
    d.deserialize_seq(AtMost(max, weigh, PhantomData))
}

#[cfg(test)]
mod tests;
