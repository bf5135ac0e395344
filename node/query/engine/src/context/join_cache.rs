//! What the joins of a query keep from one batch to the next: hash tables, adjacency lists, and
//! results of functions.

use super::changed_keys::ChangedKeys;
use super::geometries::Geometries;
use super::table::Table;
use crate::Result;
use crate::data::indexes::Indexed;
use crate::limits::lock;
use crate::limits::memory::Held;
use crate::rows::batch::{Batch, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, Ids};
use crate::rows::keys::KeySet;
use beam_wire::TermId;
use beam_wire::graphs::Graphs;
use bytes::Bytes;
use foldhash::HashMap;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

/// What is made once for each key. A thread that makes it holds its lock.
pub type Shelf<Key, Made> = Mutex<HashMap<Key, Arc<Mutex<Made>>>>;

#[derive(Default)]
pub struct JoinCache {
    /// The inner option is none for a table that does not fit.
    pub tables: Shelf<TableKey, Option<Option<Arc<HashTable>>>>,
    pub indexes: Shelf<ListsKey, AskedLists>,
    /// By the numbers of expressions. Each thread that evaluates one takes a memo of its own.
    pub memos: Mutex<HashMap<usize, Vec<Memo>>>,
    /// The long literals that were parsed as geometries.
    pub geometries: Mutex<Geometries>,
    /// Semi-join filters, by the number of a step and a variable. None if one was given up.
    pub filters: Mutex<HashMap<(usize, Var), Option<Bytes>>>,
    /// At an api node, the languages of the texts in the current batch.
    pub languages: Mutex<HashMap<Id, TermId>>,
    /// The rows of the subqueries that must not run again.
    pub settled: Mutex<BTreeMap<SettledKey, Settled>>,
    /// For larger gathered batches, the terms that the steps compute would take too much memory.
    /// None without such terms.
    pub gathered_rows_max: Mutex<Option<usize>>,
    /// At an api node, the objects that views have left out because they are frequent.
    pub frequent: Mutex<BTreeSet<TermId>>,
    largest_scan: AtomicUsize,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TableKey {
    pub origin: Origin,
    /// The variables that are joined, and all that the table has.
    pub on: Bits,
    pub vars: Bits,
}

/// What a table has the rows of: a pattern or a step with this number, or a star with this text,
/// default graph and semi-join filters.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Origin {
    Triple(usize),
    Subquery(usize),
    /// Some steps of a join, with the hashes of the expression with this number.
    Equality(usize, Bits),
    Star(String, Option<Graphs>, Bits),
}

/// One table for each set of the joined variables that some rows bind.
pub struct HashTable {
    pub tables: Vec<Table>,
    pub _held: Held,
}

/// A subquery, and the bindings with which it has run.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct SettledKey {
    pub step: usize,
    pub bindings: Vec<(Var, TermId)>,
}

/// The rows of one run of a subquery.
pub struct Settled {
    pub rows: Arc<Batch>,
    pub runs: Runs,
    pub _held: Held,
}

/// The number of a pattern, and the position of its key: 0 for the subject, 2 for the object.
pub type IndexKey = (usize, usize);

/// What tells adjacency lists apart. Several patterns may have the same.
#[derive(PartialEq, Eq, Hash)]
pub struct ListsKey {
    pub predicate: Id,
    pub graphs: Graphs,
    /// The position of the key.
    pub from: usize,
    pub is_incoming: bool,
}

/// What the view has answered when it was asked for some adjacency lists.
#[derive(Default)]
pub struct AskedLists {
    /// The number of keys with which it was last asked.
    pub keys: usize,
    pub index: Option<Arc<Index>>,
}

/// The adjacency lists of a pattern.
pub struct Index {
    pub facts: Indexed,
    /// The position of the key.
    pub from: usize,
    /// The keys whose lists are out of date.
    pub changed: ChangedKeys,
    /// The keys of the added triples, which are sorted.
    pub added: ChangedKeys,
    pub _held: Held,
}

impl JoinCache {
    /// Releases the ids from `end` on. What can be built again is dropped, and settled rows get new
    /// ids.
    pub fn release(&self, ids: &Ids<'_>, end: Id) -> Result<()> {
        // Each field is named, so that a new one cannot be forgotten. The ignored ones hold no ids.
        let JoinCache {
            tables,
            indexes,
            memos,
            geometries,
            languages,
            settled,
            filters: _,
            gathered_rows_max: _,
            frequent: _,
            largest_scan: _,
        } = self;
        lock(tables).clear();
        lock(indexes).clear();
        lock(memos).clear();
        *lock(geometries) = Geometries::default();
        lock(languages).clear();

        let mut settled = lock(settled);
        settled.retain(|_, settled| settled.runs == Runs::Once);
        let columns =
            settled.values_mut().flat_map(|settled| &mut Arc::make_mut(&mut settled.rows).columns);
        ids.release(end, columns.flat_map(|(_, column)| column))
    }

    /// The most rows that were expected or returned of a fragment without keys.
    pub fn largest_scan(&self) -> usize {
        self.largest_scan.load(Relaxed)
    }

    pub fn note_scan(&self, rows: usize) {
        self.largest_scan.fetch_max(rows, Relaxed);
    }
}

/// The keys of a pattern that could have adjacency lists.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyCount {
    /// The number of keys of all batches, including this one.
    pub keys: usize,
    /// How many it had when its lists were last refused.
    pub refused_at: usize,
    /// The rows of the last batch for which a predicate scan was refused or given up.
    pub unscanned_rows: usize,
}

impl KeyCount {
    /// So many keys, and no refusal.
    pub fn of(keys: usize) -> KeyCount {
        KeyCount { keys, ..KeyCount::default() }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub enum TableState {
    /// The table does not fit into memory, or the caller cannot use one.
    #[default]
    Unavailable,
    /// Earlier batches have spent this work on reading by keys.
    Spent(f64),
    Built,
}

/// The work of reading one batch by its keys, and of building a table.
#[derive(Clone, Copy)]
pub struct TableCosts {
    pub by_keys: f64,
    pub build: f64,
}

impl TableState {
    /// The ski rental rule. How many batches will follow is not known, so keys are read until that
    /// has cost as much as the table would. That costs at most twice as much as the better way.
    pub fn pays(self, costs: TableCosts) -> bool {
        match self {
            TableState::Unavailable => false,
            TableState::Spent(spent) => spent + costs.by_keys >= costs.build,
            TableState::Built => true,
        }
    }
}

/// How often a subquery may run for one key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Runs {
    /// Each run has the same rows.
    AsNeeded,
    /// The subquery's rows depend on chance, or on which ones a LIMIT has met first.
    Once,
    /// The same inside of EXISTS. The key stands for one outer row, and does not come again after
    /// that row.
    OnceForEachOuterRow,
}

/// The results of an expression so far. Those of a function of one term are kept from batch to
/// batch, while there is memory to spare.
pub struct Memo {
    pub inputs: KeySet,
    /// By the numbers of the inputs.
    pub results: Vec<Id>,
    pub held: Held,
}
