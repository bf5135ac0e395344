//! The rows of a segment file.
//!
//! Entries are stored in runs, each split into rows. In a segment that an earlier version has
//! begun, the first entries have a row each.

use super::redb_guard::At;
use crate::storage::error::StoreError;
use crate::storage::format::entry::{EntryError, decode_single};
use crate::storage::format::run::{Run, decode_run, encoded_bytes};
use crate::storage::read_budget::ReadBudget;
use crate::types::Entry;
use bytes::{Bytes, BytesMut};
use redb::{
    AccessGuard, Key, ReadOnlyTable, ReadTransaction, ReadableTable, Table, TableDefinition,
    TableError, TableHandle, WriteTransaction,
};

/// The pieces of runs, by the index of the run's first entry and the number of the piece.
pub const RUNS: TableDefinition<(u64, u16), &[u8]> = TableDefinition::new("runs");
/// Single entries by index, written by earlier versions.
pub const SINGLES: TableDefinition<u64, &[u8]> = TableDefinition::new("entries");

/// Prepares a new file.
pub fn create_table(transaction: &WriteTransaction, file: &str) -> Result<(), StoreError> {
    transaction.open_table(RUNS).at(file).map(drop)
}

/// Appends entries, at least one, until they take `bytes_max`. Returns how many entries and bytes
/// were written.
pub fn append(
    transaction: &WriteTransaction,
    file: &str,
    entries: &[Entry],
    bytes_max: u64,
) -> Result<(usize, u64), StoreError> {
    let mut count = 0;
    let mut bytes = 0;
    let mut runs = transaction.open_table(RUNS).at(file)?;
    while let Some(first) = entries.get(count)
        && (count == 0 || bytes < bytes_max)
    {
        let left = usize::try_from(bytes_max - bytes).unwrap_or(usize::MAX);
        let run = Run::encode(&entries[count..], left);
        insert(&mut runs, first.log_id.index, &run).at(file)?;
        count += run.count;
        bytes += run.bytes.len() as u64;
    }
    Ok((count, bytes))
}

/// Removes the entries from an index on. If the index lies within a run, the run's earlier entries
/// are written again.
pub fn remove_from(
    transaction: &WriteTransaction,
    file: &str,
    index: u64,
) -> Result<(), StoreError> {
    if transaction.list_tables().at(file)?.any(|table| table.name() == SINGLES.name()) {
        transaction.open_table(SINGLES).at(file)?.retain_in(index.., |_, _| false).at(file)?;
    }
    let mut runs = transaction.open_table(RUNS).at(file)?;
    let first = run_of(&runs, index).at(file)?.unwrap_or(index);
    let mut left = match runs_from(&runs, first, file)?.next().transpose()? {
        Some((_, entries)) => entries,
        None => Vec::new(),
    };
    left.retain(|entry| entry.log_id.index < index);
    runs.retain_in((first.min(index), 0).., |_, _| false).at(file)?;
    if !left.is_empty() {
        insert(&mut runs, first, &Run::encode(&left, usize::MAX)).at(file)?;
    }
    Ok(())
}

/// The rows of a file that is read: at least one of the tables exists.
pub struct Rows<'a> {
    singles: Option<ReadOnlyTable<u64, &'static [u8]>>,
    runs: Option<ReadOnlyTable<(u64, u16), &'static [u8]>>,
    file: &'a str,
}

impl<'a> Rows<'a> {
    pub fn open(transaction: &ReadTransaction, file: &'a str) -> Result<Self, StoreError> {
        let singles = table(transaction, SINGLES, file)?;
        let runs = table(transaction, RUNS, file)?;
        if singles.is_none() && runs.is_none() {
            return Err(StoreError::Corrupt {
                file: file.into(),
                why: "it has no table of entries".into(),
            });
        }
        Ok(Self { singles, runs, file })
    }

    /// The indexes of the first and last entries.
    pub fn index_range(&self) -> Result<Option<(u64, u64)>, StoreError> {
        let index = |row: Option<(AccessGuard<'_, u64>, _)>| row.map(|(index, _)| index.value());
        let (mut first, mut last) = (None, None);
        if let Some(singles) = &self.singles {
            first = index(singles.first().at(self.file)?);
            last = index(singles.last().at(self.file)?);
        }
        if let Some(runs) = &self.runs
            && let Some((key, _)) = runs.last().at(self.file)?
        {
            first = first.or(runs.first().at(self.file)?.map(|(key, _)| key.value().0));
            let run = runs_from(runs, key.value().0, self.file)?.next().transpose()?;
            last = run.and_then(|(_, entries)| Some(entries.last()?.log_id.index));
        }
        Ok(first.zip(last))
    }

    /// The lowest index above `after` at which a single entry or a run begins.
    pub fn next_row(&self, after: u64) -> Result<Option<u64>, StoreError> {
        if let Some(singles) = &self.singles
            && let Some(row) = singles.range(after + 1..).at(self.file)?.next()
        {
            return Ok(Some(row.at(self.file)?.0.value()));
        }
        let Some(runs) = &self.runs else { return Ok(None) };
        let row = runs.range((after + 1, 0)..).at(self.file)?.next().transpose().at(self.file)?;
        Ok(row.map(|(key, _)| key.value().0))
    }

    /// The entries within `from..=to`, as far as the budget allows. After the first run, a run is
    /// returned completely or not at all: the next read then starts at the beginning of a run, and
    /// decodes nothing twice.
    pub fn entries(
        &self,
        from: u64,
        to: u64,
        budget: &mut ReadBudget,
    ) -> Result<Vec<Entry>, StoreError> {
        let mut entries = Vec::new();
        if let Some(singles) = &self.singles {
            for row in singles.range(from..=to).at(self.file)? {
                let (index, value) = row.at(self.file)?;
                let entry = decode_single(index.value(), value.value())
                    .map_err(|e| corrupt(self.file, e))?;
                if !budget.take(&entry) {
                    return Ok(entries);
                }
                entries.push(entry);
            }
        }
        let Some(runs) = &self.runs else { return Ok(entries) };
        let first = run_of(runs, from).at(self.file)?.unwrap_or(from);
        for run in runs_from(runs, first, self.file)? {
            let (first, mut run) = run?;
            if first > to {
                break;
            }
            run.retain(|entry| (from..=to).contains(&entry.log_id.index));
            if budget.take_all(&run) {
                entries.append(&mut run);
                continue;
            }
            if !budget.has_started() {
                entries.extend(run.into_iter().take_while(|entry| budget.take(entry)));
            }
            budget.spend();
            break;
        }
        Ok(entries)
    }
}

fn table<K: Key + 'static>(
    transaction: &ReadTransaction,
    table: TableDefinition<K, &'static [u8]>,
    file: &str,
) -> Result<Option<ReadOnlyTable<K, &'static [u8]>>, StoreError> {
    match transaction.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        opened => opened.map(Some).at(file),
    }
}

fn insert(
    runs: &mut Table<'_, (u64, u16), &'static [u8]>,
    first: u64,
    run: &Run,
) -> Result<(), redb::StorageError> {
    for (piece, number) in run.pieces().zip(0..) {
        runs.insert((first, number), &piece[..])?;
    }
    Ok(())
}

/// The first index of the run that holds an index, or would.
fn run_of(
    runs: &impl ReadableTable<(u64, u16), &'static [u8]>,
    index: u64,
) -> Result<Option<u64>, redb::StorageError> {
    let before = runs.range(..=(index, u16::MAX))?.next_back().transpose()?;
    Ok(before.map(|(key, _)| key.value().0))
}

/// The runs that begin at an index or later: the first index of each, and its entries.
fn runs_from(
    runs: &impl ReadableTable<(u64, u16), &'static [u8]>,
    first: u64,
    file: &str,
) -> Result<impl Iterator<Item = Result<(u64, Vec<Entry>), StoreError>>, StoreError> {
    let mut rows = runs.range((first, 0)..).at(file)?;
    Ok(std::iter::from_fn(move || {
        let row = rows.next()?;
        let read = || {
            let (key, piece) = row.at(file)?;
            let (first, number) = key.value();
            let incomplete = || corrupt(file, EntryError::IncompleteRun { first });
            if number != 0 {
                return Err(incomplete());
            }
            let length = encoded_bytes(first, piece.value()).map_err(|e| corrupt(file, e))?;
            let mut bytes = BytesMut::from(piece.value());
            for number in 1.. {
                if bytes.len() >= length {
                    break;
                }
                let (key, piece) = rows.next().ok_or_else(incomplete)?.at(file)?;
                if key.value() != (first, number) {
                    return Err(incomplete());
                }
                bytes.extend_from_slice(piece.value());
            }
            let entries = decode_run(first, &Bytes::from(bytes)).map_err(|e| corrupt(file, e))?;
            Ok((first, entries))
        };
        Some(read())
    }))
}

fn corrupt(file: &str, e: EntryError) -> StoreError {
    StoreError::Corrupt { file: file.into(), why: e.to_string() }
}
