//! What all operators of a running query share.

pub mod automaton;
pub mod centre;
pub mod changed_keys;
pub mod count;
pub mod effort;
pub mod experience;
pub mod geometries;
pub mod join_cache;
pub mod look_up;
pub mod measure;
pub mod release;
pub mod slices;
pub mod spill;
pub mod split;
pub mod statistics;
pub mod streams;
pub mod table;
pub mod task;
pub mod traversed;
pub mod values;
pub mod vocabulary;

use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::data::Data;
use crate::data::dataset::Dataset;
use crate::data::site::Site;
use crate::data::source::Fragments;
use crate::data::spool::Spool;
use crate::limits::Limits;
use crate::limits::memory::Memory;
use crate::limits::meter::Meter;
use crate::limits::reads::Reads;
use crate::limits::spill::Scratch;
use crate::limits::tuning::{BATCH_ROWS_PER_LOOKUP_KEY, LOCAL_KEY};
use crate::rows::batch::{Batch, Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, Ids, Room, UNBOUND};
use crate::schema::Schema;
use crate::schema::schemas::Schemas;
use beam_cores::Cores;
use beam_wire::env::{Env, Size, Sizes};
use beam_wire::message::query::Wanted;
use beam_wire::message::split::Split;
use beam_wire::{TermId, Version, codec};
use centre::Centre;
use join_cache::JoinCache;
use measure::Measurements;
use oxiri::Iri;
use oxrdf::Variable;
use split::Part;
use statistics::PatternStatistics;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use task::Task;
use traversed::Traversed;
use vocabulary::VocabularyReader;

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
    /// In a view, its part in a query that is split over replicas.
    pub split: Option<Split>,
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
            split: None,
        }
    }
}

pub type Cx<'a> = &'a Context<'a>;

/// What the operators of a running query use: what all of them share, and what belongs to the
/// [task] in which they run.
pub struct Context<'a> {
    shared: Arc<Shared<'a>>,
    pub(crate) task: Task,
}

impl<'a> std::ops::Deref for Context<'a> {
    type Target = Shared<'a>;

    #[inline]
    fn deref(&self) -> &Shared<'a> {
        &self.shared
    }
}

impl std::ops::DerefMut for Context<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        Arc::get_mut(&mut self.shared).expect("a query is set up before it has further tasks")
    }
}

/// What all tasks of a running query share.
pub struct Shared<'a> {
    /// The facts that it reads.
    pub data: &'a dyn Data,
    /// The numbers of its terms.
    pub ids: Ids<'a>,
    /// What its caller has asked for.
    pub options: Options,
    /// What is settled before its first row.
    pub setup: Setup,
    /// The memory and the files of the query.
    pub resources: QueryResources,
    /// What changes while it runs.
    pub state: State,
}

/// What is settled before the first row of a query. The compiler completes it.
pub struct Setup {
    /// The graphs that it reads.
    pub dataset: Dataset,
    /// The facts of the shapes graph. None outside of a validation.
    pub vocabulary: Option<VocabularyReader>,
    /// The rows that a join passes on at a time.
    pub batch_rows: usize,
    /// See [`Query::hash`](crate::Query).
    pub query_hash: [u8; 32],
    /// See [`Query::templates`](crate::Query).
    pub(crate) templates: Option<Vec<Vec<Variable>>>,
    pub(crate) site: Site,
    /// At an api node, the number of partitions, if fragments may have a [centre](Centre).
    /// Otherwise it is 1.
    pub(crate) partitions: usize,
    /// In a view, the centre of a fragment with incoming patterns.
    pub(crate) centre: Option<Centre>,
    /// Whether this context runs a fragment for a caller who may read only some graphs.
    pub(crate) is_confined_fragment: bool,
    /// The schema; none without inference.
    pub(crate) schema: Option<Arc<Schema>>,
    pub(crate) statistics: PatternStatistics,
    /// No row is returned before all are found.
    pub(crate) reads_all: bool,
    /// False if the query is known to meet no geometry.
    pub(crate) uses_geometries: bool,
    /// The query may end after its first rows.
    pub(crate) has_limit: bool,
    /// All that the query reads is one whole named graph, from other nodes. The graph is then
    /// looked up before its size is known.
    pub(crate) reads_one_graph: bool,
    pub(crate) part: Part,
    /// The time of NOW, and the base of IRI.
    pub(crate) now: Duration,
    pub(crate) base: Option<Arc<Iri<String>>>,
}

/// The memory and the files of a query.
pub struct QueryResources {
    /// What counts against its limit.
    pub memory: Arc<Memory>,
    /// See [`Memory::for_shortcuts`].
    pub(crate) shortcuts: Arc<Memory>,
    /// The memory for the replies of views, once there are any.
    reply_memory: OnceLock<Arc<Memory>>,
    /// The room for its rows on the disk.
    pub(crate) scratch: Option<Scratch>,
    /// The room for its terms.
    pub(crate) room: Room,
}

/// What changes while a query runs.
pub struct State {
    /// The read set, in a transaction.
    pub reads: Option<Mutex<Reads>>,
    /// The number of facts that were read.
    pub facts: AtomicU64,
    pub(crate) kept: JoinCache,
    pub(crate) traversed: Traversed,
    pub(crate) measurements: Measurements,
    blank_prefix: OnceLock<String>,
    /// How many blank nodes it has made.
    pub(crate) blanks: AtomicU64,
    /// How many hash tables have overflowed into files.
    pub(crate) overflows: AtomicU64,
    /// Whether it has made a morsel, which may run beside the rest of it.
    pub(crate) has_morsels: AtomicBool,
    /// Whether it has begun to return its result.
    pub(crate) has_result: AtomicBool,
    has_paused: AtomicBool,
    /// The work that its ended tasks have done since their last pauses.
    unpaused_work: AtomicUsize,
}

impl<'a> Context<'a> {
    /// The context of a query that has not been compiled yet.
    pub fn new(data: &'a dyn Data, mut options: Options, dataset: Dataset) -> Context<'a> {
        let sizes = options.env.sizes();
        if let Some(reads) = &mut options.reads {
            reads.continue_with(&options.limits.rights, sizes);
            options.limits.settings.record(reads);
        }
        let setup = Setup {
            dataset,
            vocabulary: None,
            batch_rows: sizes.get(Size::BatchRows),
            query_hash: [0; 32],
            templates: None,
            site: Site::of(data),
            partitions: data.fragments().map_or(1, Fragments::centred_partitions),
            centre: None,
            is_confined_fragment: false,
            schema: None,
            statistics: PatternStatistics::default(),
            reads_all: false,
            uses_geometries: true,
            has_limit: false,
            reads_one_graph: false,
            part: Part::Whole,
            now: options.env.unix_time(),
            base: None,
        };

        let room = Room::of(&options.limits, sizes);
        let resources = QueryResources {
            memory: room.memory.clone(),
            shortcuts: room.memory.for_shortcuts(),
            reply_memory: OnceLock::new(),
            scratch: Scratch::for_rows(&options.limits),
            room: room.clone(),
        };
        let state = State {
            reads: options.reads.take().map(Mutex::new),
            facts: AtomicU64::new(0),
            kept: JoinCache::default(),
            traversed: Traversed::new(sizes, resources.shortcuts.hold("its adjacency lists")),
            measurements: Measurements::default(),
            blank_prefix: OnceLock::new(),
            blanks: AtomicU64::new(0),
            overflows: AtomicU64::new(0),
            has_morsels: AtomicBool::new(false),
            has_result: AtomicBool::new(false),
            has_paused: AtomicBool::new(false),
            unpaused_work: AtomicUsize::new(0),
        };
        let ids = Ids::new(data.dictionary(), room);
        Context {
            shared: Arc::new(Shared { data, ids, options, setup, resources, state }),
            task: Task::default(),
        }
    }

    /// Prepares it for patterns that are compiled one by one, without statistics, and whose rows
    /// are all read.
    pub fn run_without_statistics(&mut self) {
        self.setup.reads_all = true;
        self.setup.statistics.all_facts = f64::MAX;
    }

    /// A place for the replies to one request to views.
    pub(crate) fn spool(&self) -> Spool {
        let QueryResources { memory, reply_memory, room, .. } = &self.resources;
        Spool::new(
            reply_memory.get_or_init(|| memory.for_buffer()).clone(),
            room.scratch.clone(),
            self.sizes().clone(),
        )
    }

    /// Whether the query is part of a transaction, which conflicts with writes to any key or
    /// predicate that it has read.
    pub fn has_read_set(&self) -> bool {
        self.state.reads.is_some()
    }

    /// Whether so much work should read by keys alone. A read set cannot tell the keys of more
    /// apart, so wider reads then cost no further conflicts.
    pub fn keeps_to_keys(&self, work: f64) -> bool {
        work < self.conflict_work()
    }

    /// The work that is worth a narrower read set: that of the keys which it tells apart.
    pub fn conflict_work(&self) -> f64 {
        if self.has_read_set() { self.sizes().get(Size::ReadPaths) as f64 * LOCAL_KEY } else { 0.0 }
    }

    pub fn optimizes(&self, optimization: Optimization) -> bool {
        !self.options.disabled.contains(&optimization)
    }

    /// Whether fragments may read the object space, and finish groups.
    pub fn sends_centres(&self) -> bool {
        self.setup.partitions > 1 && self.optimizes(Optimization::Partitioning)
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

    /// A budget for work that cannot pause. `what` is the subject of "need more than".
    pub fn meter(&self, what: &'static str) -> Meter<'_> {
        Meter::new(&self.options.limits, &self.options.env, &self.resources.memory, what)
    }

    /// Whether a term is an IRI or a blank node. These are equal only to themselves.
    pub fn is_node(&self, id: Id) -> Result<bool> {
        self.ids.term_id(id).map(|term| term.is_iri() || term.is_blank())
    }

    /// The rows in which a variable has a term of some kind.
    pub fn filter_by_kind(
        &self,
        batch: Batch,
        var: Var,
        is_kept: fn(&TermId) -> bool,
    ) -> Result<Batch> {
        let ids = batch.column(var).into_owned();
        let batch = batch.filter(|row| ids[row] != UNBOUND);
        let terms = self.ids.term_ids(&batch.column(var))?;
        Ok(batch.filter(|row| is_kept(&terms[row])))
    }

    /// What the labels of new blank nodes begin with.
    pub fn blank_prefix(&self) -> &str {
        self.state.blank_prefix.get_or_init(|| {
            let seed = self
                .options
                .version
                .map_or_else(|| self.options.env.random::<16>().into(), |at| codec::encode(&at));
            format!("b{}", &blake3::keyed_hash(&self.setup.query_hash, &seed).to_hex()[..24])
        })
    }

    /// Whether a term is, or contains, a blank node that the query has made.
    pub fn has_new_blank(&self, id: Id) -> Result<bool> {
        let has_it =
            |text: &[u8]| memchr::memmem::find(text, self.blank_prefix().as_bytes()).is_some();
        Ok(self.state.blanks.load(Relaxed) > 0
            && self.ids.kept(id)?.is_some_and(|text| has_it(&text)))
    }
}
