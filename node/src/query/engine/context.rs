//! What all operators of a running query share.

use super::Result;
use super::batch::{Batch, Var};
use super::cost::Statistics;
use super::data::{Data, Graphs};
use super::explain::Measurements;
use super::ids::{Id, Ids, UNBOUND};
use super::memory::Memory;
use super::operators::{Caches, Indexes};
use super::traversal::Traversed;
use crate::query::{Limits, Reads};
use beam_wire::env::Env;
use beam_wire::message::query::Wanted;
use beam_wire::{TermId, Version, codec};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

/// A query lets other tasks run after it has handled this many rows.
const PAUSE_ROWS: usize = 32_768;

/// How a query is run.
pub struct Options {
    /// The clock.
    pub env: Env,
    /// What it may read and hold.
    pub limits: Limits,
    /// What it returns.
    pub wanted: Wanted,
    /// The labels of new blank nodes depend on it. Without one they are random.
    pub version: Option<Version>,
    /// The rows and their order must not depend on how the facts are stored.
    pub repeatable: bool,
    /// The read set that it adds to, in a transaction.
    pub reads: Option<Reads>,
    /// A directory for what does not fit into memory.
    pub spill: Option<PathBuf>,
}

impl Options {
    /// For a result in any order, without a disk.
    pub fn new(env: &Env, limits: Limits) -> Options {
        let (env, wanted) = (env.clone(), Wanted::Result);
        Options { env, limits, wanted, version: None, repeatable: false, reads: None, spill: None }
    }
}

pub type Cx<'a> = &'a Context<'a>;

pub struct Context<'a> {
    pub data: &'a dyn Data,
    pub options: Options,
    pub ids: Ids<'a>,
    pub memory: Arc<Memory>,
    /// The graphs that are merged into the default graph, and the named ones, as far as they may be read.
    pub default_graphs: Graphs,
    pub named_graphs: Graphs,
    /// Terms of other partitions are missing.
    pub is_piece: bool,
    /// No row is returned before all are found.
    pub reads_all: bool,
    /// The most rows that were expected or returned of a piece without keys.
    pub expected: AtomicUsize,
    pub statistics: Statistics,
    pub reads: Option<Mutex<Reads>>,
    pub caches: Caches,
    pub indexes: Indexes,
    pub traversed: Traversed,
    pub measurements: Measurements,
    /// Facts that were read.
    pub facts: AtomicU64,
    /// Of its text.
    pub query_hash: [u8; 32],
    blank_prefix: OnceLock<String>,
    /// How many blank nodes it has made.
    pub blanks: AtomicU64,
    /// Bytes that were written to temporary files.
    pub spilled: AtomicUsize,
    worked: AtomicUsize,
}

impl<'a> Context<'a> {
    pub fn new(data: &'a dyn Data, mut options: Options, [default_graphs, named_graphs]: [Graphs; 2]) -> Context<'a> {
        let memory = Memory::new(options.limits.memory_bytes_max, options.limits.pool.clone());
        Context {
            data,
            reads: options.reads.take().map(Mutex::new),
            options,
            ids: Ids::new(data.dictionary(), memory.hold("its terms")),
            traversed: Traversed::new(memory.hold("its adjacency lists")),
            memory,
            default_graphs,
            named_graphs,
            is_piece: false,
            reads_all: false,
            expected: AtomicUsize::new(0),
            statistics: Statistics::default(),
            caches: Caches::default(),
            indexes: Indexes::default(),
            measurements: Measurements::default(),
            facts: AtomicU64::new(0),
            query_hash: [0; 32],
            blank_prefix: OnceLock::new(),
            blanks: AtomicU64::new(0),
            spilled: AtomicUsize::new(0),
            worked: AtomicUsize::new(0),
        }
    }

    /// Counts work, and pauses if that is due.
    pub async fn work(&self, rows: usize) {
        if self.worked.fetch_add(rows + 32, Relaxed) + rows >= PAUSE_ROWS {
            self.worked.store(0, Relaxed);
            tokio::task::yield_now().await;
        }
    }

    /// Whether a term is an IRI or a blank node. These are equal only to themselves.
    pub fn is_node(&self, id: Id) -> Result<bool> {
        self.ids.term_id(id).map(|term| term.is_iri() || term.is_blank())
    }

    /// The rows in which a variable has a term of some kind.
    pub fn filter_by_kind(&self, batch: Batch, var: Var, is_kept: fn(&TermId) -> bool) -> Result<Batch> {
        let ids = batch.column(var).into_owned();
        let batch = batch.filter(|row| ids[row] != UNBOUND);
        let terms = self.ids.term_ids(&batch.column(var))?;
        Ok(batch.filter(|row| is_kept(&terms[row])))
    }

    /// What the labels of new blank nodes begin with.
    pub fn blank_prefix(&self) -> &str {
        self.blank_prefix.get_or_init(|| {
            let seed =
                self.options.version.map_or_else(|| self.options.env.random::<16>().into(), |at| codec::encode(&at));
            format!("b{}", &blake3::keyed_hash(&self.query_hash, &seed).to_hex()[..24])
        })
    }

    /// Whether a term is, or contains, a blank node that the query has made.
    pub fn has_new_blank(&self, id: Id) -> bool {
        let has_it = |text: &[u8]| memchr::memmem::find(text, self.blank_prefix().as_bytes()).is_some();
        self.blanks.load(Relaxed) > 0 && self.ids.with_texts(|own| own.get(&id).is_some_and(|text| has_it(text)))
    }
}

/// A query runs on one thread at a time, so its locks are never contended.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}
