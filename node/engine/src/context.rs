//! What all operators of a running query share.

use super::Result;
use super::batch::{Batch, Var, WEIGHT};
use super::bits::Bits;
use super::cost::Effort;
use super::data::Data;
use super::dataset::Dataset;
use super::explain::Measurements;
use super::ids::{Id, Ids, UNBOUND};
use super::kept::Kept;
use super::memory::{Held, Memory};
use super::site::Site;
use super::statistics::Statistics;
use super::traversal::Traversed;
use crate::fragment::Centre;
use crate::ids::Room;
use crate::inference::{Schema, Schemas};
use crate::meter::Meter;
use crate::operators::Cores;
use crate::rewrite::Optimization;
use crate::shacl::VocabularyReader;
use crate::source::Fragments;
use crate::spill::Scratch;
use crate::tuning::BATCH_ROWS_PER_LOOKUP_KEY;
use crate::{Limits, Reads};
use beam_wire::env::{Env, Size, Sizes};
use beam_wire::message::query::Wanted;
use beam_wire::{TermId, Version, codec};
use oxiri::Iri;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

/// A query lets other tasks run after it has handled this many rows.
const PAUSE_ROWS: usize = 32_768;
/// Any call of [`Context::work`] counts as so many more rows, so that a loop over empty batches pauses, too.
const CALL_ROWS: usize = 32;
/// The nanoseconds that count as one row.
const ROW_STEPS: usize = 64;

/// The batches that are on their way through the steps of a query count against its memory beyond this size, which only queries of
/// hundreds of steps or variables reach.
const BATCHES_FREE_BYTES: usize = 16 << 20;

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
    /// A join of more steps runs in parts, in the order of its text.
    pub join_steps_max: usize,
    /// The optimizations that are switched off, for tests and measurements.
    pub disabled: Vec<Optimization>,
    /// The cores of which it may use the idle ones.
    pub cores: Cores,
    /// In a view, the schemas that earlier queries have read. They count only with a version.
    pub schemas: Option<Schemas>,
}

impl Options {
    /// For a result in any order.
    pub fn new(env: &Env, limits: Limits) -> Options {
        Options {
            env: env.clone(),
            limits,
            wanted: Wanted::Result,
            version: None,
            repeatable: false,
            reads: None,

            join_steps_max: env.sizes().get(Size::JoinSteps),
            disabled: Vec::new(),
            cores: Cores::default(),
            schemas: None,
        }
    }
}

pub type Cx<'a> = &'a Context<'a>;

pub struct Context<'a> {
    pub data: &'a dyn Data,
    pub options: Options,
    pub ids: Ids<'a>,
    pub memory: Arc<Memory>,
    /// See [`Memory::for_shortcuts`].
    pub shortcuts: Arc<Memory>,
    pub dataset: Dataset,
    pub site: Site,
    /// No row is returned before all are found.
    pub reads_all: bool,
    /// The query may end after its first rows.
    pub has_limit: bool,
    /// All that the query reads is one whole named graph, from other nodes. The graph is then looked up before its size is known.
    pub reads_one_graph: bool,
    pub statistics: Statistics,
    /// Whether this context runs a fragment for a caller who may read only some graphs.
    pub is_confined_fragment: bool,
    /// None without inference.
    pub schema: Option<Arc<Schema>>,
    /// The facts of the shapes graph. None outside of a validation.
    pub vocabulary: Option<VocabularyReader>,
    pub reads: Option<Mutex<Reads>>,
    pub kept: Kept,
    pub traversed: Traversed,
    pub measurements: Measurements,
    /// Facts that were read.
    pub facts: AtomicU64,
    /// What planning may still do for the current decision.
    pub effort: Effort,
    /// The rows that a join passes on at a time.
    pub batch_rows: usize,
    /// The size of the batches that its joins hold, and what of it counts.
    batches: Mutex<(usize, Held)>,
    /// The time of NOW, and the base of IRI.
    pub now: Duration,
    pub base: Option<Arc<Iri<String>>>,
    /// See [`Query::hash`](crate::Query).
    pub query_hash: [u8; 32],
    blank_prefix: OnceLock<String>,
    /// How many blank nodes it has made.
    pub blanks: AtomicU64,
    /// The room for its rows on the disk.
    pub scratch: Option<Scratch>,
    /// How many hash tables have overflowed into files.
    pub overflows: AtomicU64,
    /// The room for its terms.
    pub room: Room,
    /// The memory for the replies of views, once there are any.
    pub reply_memory: OnceLock<Arc<Memory>>,
    /// At an api node, the number of partitions, if fragments may have a [centre](Centre). Otherwise it is 1.
    pub partitions: usize,
    /// In a view, the centre of a fragment with incoming patterns.
    pub centre: Option<Centre>,
    worked: AtomicUsize,
}

impl<'a> Context<'a> {
    pub fn new(data: &'a dyn Data, mut options: Options, dataset: Dataset) -> Context<'a> {
        let room = Room::of(&options.limits, options.env.sizes());
        let memory = room.memory.clone();
        let shortcuts = memory.for_shortcuts();
        if let Some(reads) = &mut options.reads {
            reads.continue_with(&options.limits.rights, options.env.sizes());
            options.limits.record_settings(reads);
        }
        Context {
            data,
            site: Site::of(data, options.reads.is_some()),
            reads: options.reads.take().map(Mutex::new),
            now: options.env.unix_time(),
            base: None,
            is_confined_fragment: false,
            effort: Effort::default(),
            batch_rows: options.env.sizes().get(Size::BatchRows),
            batches: Mutex::new((0, memory.hold("the rows between its steps"))),
            ids: Ids::new(data.dictionary(), room.clone()),
            scratch: Scratch::for_rows(&options.limits),
            traversed: Traversed::new(options.env.sizes(), shortcuts.hold("its adjacency lists")),
            options,
            memory,
            shortcuts,
            dataset,
            reads_all: false,
            has_limit: false,
            reads_one_graph: false,
            statistics: Statistics::default(),
            schema: None,
            vocabulary: None,
            kept: Kept::default(),
            measurements: Measurements::default(),
            facts: AtomicU64::new(0),
            query_hash: [0; 32],
            blank_prefix: OnceLock::new(),
            blanks: AtomicU64::new(0),
            overflows: AtomicU64::new(0),
            room,
            reply_memory: OnceLock::new(),
            partitions: data.fragments().map_or(1, Fragments::centred_partitions),
            centre: None,
            worked: AtomicUsize::new(0),
        }
    }

    pub fn optimizes(&self, optimization: Optimization) -> bool {
        !self.options.disabled.contains(&optimization)
    }

    /// Whether fragments may read the object space, and finish groups.
    pub fn sends_centres(&self) -> bool {
        self.partitions > 1 && self.optimizes(Optimization::Partitioning)
    }

    /// Whether equal rows may become one row with a weight, if these variables are needed.
    pub fn weighs(&self, needed: &Bits) -> bool {
        needed.contains(WEIGHT) && self.optimizes(Optimization::Weights)
    }

    /// The sizes of its node.
    pub fn sizes(&self) -> &Sizes {
        self.options.env.sizes()
    }

    /// The rows to which a batch of few columns grows.
    pub fn full_rows(&self) -> usize {
        self.sizes().get(Size::BatchRows)
    }

    /// Sending so many rows takes less than a round trip.
    pub fn few_rows(&self) -> f64 {
        self.full_rows().div_ceil(BATCH_ROWS_PER_LOOKUP_KEY) as f64
    }

    /// Counts work, and pauses if that is due.
    pub async fn work(&self, rows: usize) {
        if self.worked.fetch_add(rows + CALL_ROWS, Relaxed) + rows >= PAUSE_ROWS {
            self.worked.store(0, Relaxed);
            let control = &self.options.limits.control;
            let facts = self.facts.load(Relaxed) as usize;
            if control.is_on_network() && self.sizes().is_exceeded(Size::NetworkFacts, facts) {
                control.leave_network().await;
            }
            tokio::task::yield_now().await;
        }
    }

    /// As [`Context::work`], for work that a [`Meter`] has counted.
    pub async fn work_steps(&self, steps: usize) {
        self.work(steps / ROW_STEPS).await
    }

    /// A budget for work that cannot pause. `what` is the subject of "need more than".
    pub fn meter(&self, what: &'static str) -> Meter<'_> {
        Meter::new(&self.options.limits, &self.options.env, &self.memory, what)
    }

    /// Counts a batch that a step holds, until the result is dropped.
    pub fn hold_batch(&'a self, batch: &Batch) -> Result<HeldBatch<'a>> {
        let held = HeldBatch { cx: self, bytes: batch.bytes() };
        let resized = self.resize_batches(|bytes| bytes + held.bytes);
        resized.map(|()| held)
    }

    fn resize_batches(&self, change: impl FnOnce(usize) -> usize) -> Result<()> {
        let (bytes, held) = &mut *lock(&self.batches);
        let was_free = *bytes <= BATCHES_FREE_BYTES;
        *bytes = change(*bytes);
        if was_free && *bytes <= BATCHES_FREE_BYTES {
            Ok(())
        } else {
            held.resize(bytes.saturating_sub(BATCHES_FREE_BYTES))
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
    pub fn has_new_blank(&self, id: Id) -> Result<bool> {
        let has_it = |text: &[u8]| memchr::memmem::find(text, self.blank_prefix().as_bytes()).is_some();
        Ok(self.blanks.load(Relaxed) > 0 && self.ids.kept(id)?.is_some_and(|text| has_it(&text)))
    }
}

/// A batch that counts against the memory of its query.
pub struct HeldBatch<'a> {
    cx: Cx<'a>,
    bytes: usize,
}

impl Drop for HeldBatch<'_> {
    fn drop(&mut self) {
        self.cx.resize_batches(|bytes| bytes - self.bytes).expect("less memory is always granted");
    }
}

/// No lock of a query is held across a pause.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}
