//! The inserts and deletes of patches in their order, and what they amount to.
//!
//! The rows of a patch count in order, but a transaction applies its deletes first. So an insert
//! must be left out if a later row deletes its fact. Rows wait in a spool, which moves from memory
//! to a temporary file when it grows. One scan of the spool notes the last delete of each fact by
//! its hash, and a second scan returns the rows. If these notes exceed the memory, both scans are
//! repeated for one range of hashes after the other. The result is the same at any size.

use beam_wire::codec;
use beam_wire::message::api::FactChange;
use foldhash::HashMap;
use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::ops::RangeInclusive;
use tempfile::SpooledTempFile;
use xxhash_rust::xxh3::xxh3_128;

/// The most bytes of rows that stay in memory. A file that is this large costs little compared with
/// parsing it.
const SPOOL_BYTES_MAX: usize = 16 << 20;
const BUFFER_BYTES: usize = 64 << 10;

/// The memory for the note of one fact, while its table grows.
const NOTE_BYTES: usize = 128;

/// A row in the spool has a byte that is 1 for an insert, the hash of its fact, the length of its
/// fact, and its fact.
const HEAD_BYTES: usize = 1 + 16 + 4;

/// The note of a fact that has both kinds of rows, or was returned.
const SETTLED: u64 = 0b11;

/// Inserts and deletes that count in the order in which they are added.
pub struct Changes {
    spool: BufWriter<SpooledTempFile>,
    totals: Totals,
    notes_max: usize,
    guard: Option<Guard>,
    /// The prefixes that the patches have added.
    pub prefixes: BTreeMap<String, String>,
}

/// Is asked before a row is added, with the size that all rows have then.
pub type Guard = Box<dyn FnMut(&FactChange, u64) -> io::Result<()> + Send + Sync>;

/// How much a [`Changes`] has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The rows that insert, also those that a later row undoes.
    pub inserts: u64,
    /// The rows that delete.
    pub deletes: u64,
    /// The size of the rows in memory or in the temporary file.
    pub bytes: u64,
    has_delete_after_insert: bool,
}

/// A [`Changes`] as it was. The default is an empty one.
#[derive(Default)]
pub struct Savepoint {
    totals: Totals,
    prefixes: BTreeMap<String, String>,
}

impl Totals {
    /// Inserts and deletes together.
    pub fn rows(self) -> u64 {
        self.inserts + self.deletes
    }
}

impl Changes {
    /// No changes yet. They use about so much memory, and a temporary file beyond it.
    pub fn new(memory_bytes: usize) -> Changes {
        let spool = SpooledTempFile::new(SPOOL_BYTES_MAX.min(memory_bytes / 8));
        Changes {
            spool: BufWriter::with_capacity(BUFFER_BYTES, spool),
            totals: Totals::default(),
            notes_max: (memory_bytes / NOTE_BYTES).max(1),
            guard: None,
            prefixes: BTreeMap::new(),
        }
    }

    /// The same changes, which take no row that the guard refuses.
    #[must_use]
    pub fn guarded_by(self, guard: Guard) -> Changes {
        Changes { guard: Some(guard), ..self }
    }

    /// What was added so far.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Adds a row after all others.
    ///
    /// # Errors
    /// If the guard refuses it, or the temporary file cannot be written.
    pub fn add(&mut self, change: &FactChange) -> io::Result<()> {
        let fact = codec::encode(&(&change.fact, &change.graph));
        if let Some(guard) = &mut self.guard {
            guard(change, self.totals.bytes + (HEAD_BYTES + fact.len()) as u64)?;
        }
        let length = u32::try_from(fact.len()).map_err(io::Error::other)?;
        let parts = [
            &[u8::from(change.inserted)][..],
            &xxh3_128(&fact).to_be_bytes(),
            &length.to_be_bytes(),
            &fact,
        ];
        parts.into_iter().try_for_each(|part| self.spool.write_all(part)).map_err(no_room)?;

        let totals = &mut self.totals;
        totals.has_delete_after_insert |= !change.inserted && totals.inserts > 0;
        totals.inserts += u64::from(change.inserted);
        totals.deletes += u64::from(!change.inserted);
        totals.bytes += (HEAD_BYTES + fact.len()) as u64;
        Ok(())
    }

    /// What [`Changes::restore`] returns to.
    pub fn savepoint(&self) -> Savepoint {
        Savepoint { totals: self.totals, prefixes: self.prefixes.clone() }
    }

    /// Forgets all that was added after a savepoint.
    ///
    /// # Errors
    /// If the temporary file cannot be written.
    pub fn restore(&mut self, savepoint: Savepoint) -> io::Result<()> {
        self.prefixes = savepoint.prefixes;
        self.truncate(savepoint.totals)
    }

    /// Forgets the rows that were added after [`Changes::totals`] returned `earlier`.
    ///
    /// # Errors
    /// If the temporary file cannot be written.
    pub(super) fn truncate(&mut self, earlier: Totals) -> io::Result<()> {
        self.spool.seek(SeekFrom::Start(earlier.bytes)).map_err(no_room)?;
        self.totals = earlier;
        Ok(())
    }

    /// The changes that have the effect of all rows if the deletes among them are applied first.
    ///
    /// # Errors
    /// If the temporary file cannot be written.
    pub fn net(self) -> io::Result<Selection> {
        self.select(Rule::Net)
    }

    /// One row for each fact that is only inserted or only deleted. If the rows delete one set of
    /// facts and insert another, these are the differences of the sets.
    ///
    /// # Errors
    /// If the temporary file cannot be written.
    pub fn unmatched(self) -> io::Result<Selection> {
        self.select(Rule::Unmatched)
    }

    fn select(self, rule: Rule) -> io::Result<Selection> {
        let spool = self.spool.into_inner().map_err(|error| no_room(error.into_error()))?;
        Ok(Selection {
            spool: BufReader::with_capacity(BUFFER_BYTES, spool),
            totals: self.totals,
            rule,
            notes: HashMap::default(),
            notes_max: self.notes_max,
            hashes: None,
            row: self.totals.rows(),
        })
    }
}

fn no_room(error: io::Error) -> io::Error {
    io::Error::other(format!(
        "cannot write a temporary file: {error}. Set TMPDIR to a directory with room for it"
    ))
}

/// Some of the rows of a [`Changes`]. Only the rows of one fact keep their order.
pub struct Selection {
    spool: BufReader<SpooledTempFile>,
    totals: Totals,
    rule: Rule,
    /// What the first scan has found for the facts in `hashes`.
    notes: HashMap<u128, u64>,
    notes_max: usize,
    /// The range that is being returned; none before the first.
    hashes: Option<RangeInclusive<u128>>,
    /// The number of the next row of the second scan.
    row: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// The note of a fact is the number of its last delete.
    Net,
    /// The note of a fact has one bit for deletes, and one for inserts.
    Unmatched,
}

struct Head {
    inserted: bool,
    hash: u128,
    length: u32,
}

impl Selection {
    fn next_change(&mut self) -> io::Result<Option<FactChange>> {
        loop {
            if self.row == self.totals.rows() {
                let first = self.hashes.as_ref().map_or(Some(0), |done| done.end().checked_add(1));
                let Some(first) = first else { return Ok(None) };
                self.hashes = Some(self.take_notes(first)?);
                self.spool.rewind()?;
                self.row = 0;
                continue;
            }

            let head = self.head()?;
            let is_selected = self.selects(&head);
            self.row += 1;
            if is_selected {
                let mut bytes = vec![0; head.length as usize];
                self.spool.read_exact(&mut bytes)?;
                let (fact, graph) = codec::decode(&bytes).map_err(io::Error::other)?;
                return Ok(Some(FactChange { inserted: head.inserted, fact, graph }));
            }
            self.spool.seek_relative(head.length.into())?;
        }
    }

    /// The first scan. Returns the range from `first` on whose notes fit into the memory.
    fn take_notes(&mut self, first: u128) -> io::Result<RangeInclusive<u128>> {
        let mut last = u128::MAX;
        if self.rule == Rule::Net && !self.totals.has_delete_after_insert {
            return Ok(first..=last);
        }
        self.notes.clear();
        self.spool.rewind()?;
        for row in 0..self.totals.rows() {
            let Head { inserted, hash, length } = self.head()?;
            self.spool.seek_relative(length.into())?;
            match self.rule {
                _ if !(first..=last).contains(&hash) => {}
                Rule::Net if inserted => {}
                Rule::Net => *self.notes.entry(hash).or_default() = row,
                Rule::Unmatched => *self.notes.entry(hash).or_default() |= 1 << u8::from(inserted),
            }
            while self.notes.len() > self.notes_max {
                last = first + (last - first) / 2;
                self.notes.retain(|hash, _| *hash <= last);
            }
        }
        Ok(first..=last)
    }

    fn selects(&mut self, head: &Head) -> bool {
        if !self.hashes.as_ref().is_some_and(|hashes| hashes.contains(&head.hash)) {
            return false;
        }
        match self.rule {
            Rule::Net => {
                !head.inserted
                    || self.notes.get(&head.hash).is_none_or(|deleted| *deleted < self.row)
            }
            Rule::Unmatched => self.notes.insert(head.hash, SETTLED) != Some(SETTLED),
        }
    }

    fn head(&mut self) -> io::Result<Head> {
        let mut bytes = [0; HEAD_BYTES];
        self.spool.read_exact(&mut bytes)?;
        let [inserted, hash @ .., a, b, c, d] = bytes;
        Ok(Head {
            inserted: inserted == 1,
            hash: u128::from_be_bytes(hash),
            length: u32::from_be_bytes([a, b, c, d]),
        })
    }
}

impl Iterator for Selection {
    /// An error means that the temporary file cannot be read.
    type Item = io::Result<FactChange>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_change().transpose()
    }
}
