//! Generations: the facts and terms that were written since the last fold.
//!
//! A generation is the keyspace `fresh-N`, so that it can be dropped as a whole. Each key begins with the number of its
//! [`Table`]. Generation 0 is what layout 1 stored: it has a keyspace for each table instead.

use super::engine::keyspace_options;
use super::error::StorageError;
use super::snapshot::StoredBytes;
use beam_segments::keys::{Key, Order};
use fjall::{Database, Keyspace, Readable};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

/// The number of the generation that layout 1 stored.
pub(super) const LAYOUT_1: u64 = 0;

const PREFIX: &str = "fresh-";
const LAYOUT_1_KEYSPACES: [&str; 4] = ["live-spog", "live-posg", "live-opsg", "terms"];

/// A part of a generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Table {
    Facts(Order),
    Terms,
}

impl Table {
    /// By their numbers.
    pub const ALL: [Table; 4] =
        [Table::Facts(Order::Spog), Table::Facts(Order::Posg), Table::Facts(Order::Opsg), Table::Terms];

    pub fn number(self) -> u8 {
        match self {
            Table::Facts(order) => order as u8,
            Table::Terms => 3,
        }
    }
}

pub(super) struct Generation {
    pub number: u64,
    pub keyspaces: Vec<Keyspace>,
    /// About how many rows were written; 0 only if none was.
    rows: AtomicU64,
}

impl Generation {
    /// Creates it if it does not exist.
    pub fn open(db: &Database, number: u64, memtable_bytes: u64) -> fjall::Result<Generation> {
        let open = |name: &String| db.keyspace(name, || keyspace_options(memtable_bytes, 4 << 10, true));
        let keyspaces = Generation::names(number).iter().map(open).collect::<fjall::Result<Vec<_>>>()?;
        let rows = keyspaces.iter().map(|keyspace| keyspace.approximate_len() as u64).sum::<u64>().into();
        Ok(Generation { number, keyspaces, rows })
    }

    /// The generation that a keyspace belongs to, if any.
    pub fn number_of(keyspace: &str) -> Option<u64> {
        if LAYOUT_1_KEYSPACES.contains(&keyspace) {
            Some(LAYOUT_1)
        } else {
            keyspace.strip_prefix(PREFIX)?.parse().ok()
        }
    }

    /// The numbers of all generations that the engine has, whether the manifest names them or not.
    pub fn numbers_in(db: &Database) -> BTreeSet<u64> {
        db.list_keyspace_names().iter().filter_map(|name| Generation::number_of(name)).collect()
    }

    fn names(number: u64) -> Vec<String> {
        if number == LAYOUT_1 { LAYOUT_1_KEYSPACES.map(String::from).into() } else { vec![format!("{PREFIX}{number}")] }
    }

    pub fn rows(&self) -> u64 {
        self.rows.load(Ordering::Relaxed)
    }

    pub fn put(&self, batch: &mut fjall::OwnedWriteBatch, table: Table, key: &Key, value: StoredBytes) {
        let (keyspace, key) = self.place(table, key);
        self.rows.fetch_add(1, Ordering::Relaxed);
        batch.insert(keyspace, key.as_ref(), value);
    }

    pub fn get(&self, engine: &fjall::Snapshot, table: Table, key: &Key) -> fjall::Result<Option<StoredBytes>> {
        let (keyspace, key) = self.place(table, key);
        engine.get(keyspace, key)
    }

    /// The rows whose keys begin with `prefix`, from `from` on.
    pub fn range(&self, engine: &fjall::Snapshot, table: Table, prefix: &Key, from: &Key) -> FreshRows {
        let ((keyspace, from), (_, prefix)) = (self.place(table, from), self.place(table, prefix));
        let rows = engine.range::<&[u8], _>(keyspace, from.as_ref()..&prefix.end_of_prefix()[..]);
        FreshRows { rows, skipped: usize::from(self.number != LAYOUT_1) }
    }

    fn place(&self, table: Table, key: &Key) -> (&Keyspace, Key) {
        match self.number {
            LAYOUT_1 => (&self.keyspaces[usize::from(table.number())], *key),
            _ => (&self.keyspaces[0], key.tagged(table.number())),
        }
    }
}

/// Rows of one table of a generation, ascending.
pub(super) struct FreshRows {
    rows: fjall::Iter,
    /// The bytes of each key that name the table.
    skipped: usize,
}

impl Iterator for FreshRows {
    type Item = Result<(Key, StoredBytes), StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let row = self.rows.next()?.into_inner().map_err(StorageError::from);
        Some(row.and_then(|(key, value)| Ok((Key::from_bytes(&key[self.skipped..])?, value))))
    }
}
