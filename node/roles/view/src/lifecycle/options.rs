//! The options of a view, and its access to the rest of the cluster.

use crate::apply::{CHECKPOINT_INDEXES, History};
use beam_quarantine::Guard;
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_store::{Reserve, StoreOptions};
use beam_wire::Name;
use beam_wire::command::FORMAT;
use beam_wire::env::Env;
use beam_wire::message::view::Served;
use beam_wire::quic::{Directory, Peers};
use beam_wire::topology::RETAINED;
use std::path::PathBuf;
use std::time::Duration;

/// The options of a view.
#[derive(Clone, Debug)]
pub struct ViewOptions {
    /// The cluster it belongs to.
    pub cluster: Name,
    /// What it holds.
    pub serves: Vec<Served>,
    /// The directory of the view. It must be this view's alone.
    pub directory: PathBuf,
    /// The newest command format that it reads.
    pub format: u16,
    /// How long versions stay readable.
    pub history: History,
    /// The disk space that deleted facts may take. Above it, the history is shortened.
    pub history_bytes: u64,
    /// For how long it knows the times of entries at least. The log is truncated by them.
    pub timeline: Duration,
    /// After how many indexes a verdict checkpoint is due.
    pub checkpoint_indexes: u64,
    /// Memory for the index.
    pub store: StoreOptions,
    /// A view without data copies from replicas that have applied more entries than this; else it
    /// reads the log.
    pub copy_entries: u64,
    /// Limits the bytes per second that are read for all views that copy from this one, and the
    /// bytes that are sent to them.
    pub copy_bytes_per_second: Option<u64>,
    /// The maximum number of concurrent calls, including those that wait for entries to be applied.
    /// More are refused: clients have other replicas.
    pub calls_max: u32,
    /// Small requests may be read without a thread of their own.
    pub reads_inline: bool,
    /// The memory of its queries, which it may share with other roles.
    pub pool: beam_engine::Pool,
    /// How often it reads all of its data and compares it with what it has applied.
    pub scan_every: Option<Duration>,
    /// The queries that its node refuses and runs.
    pub guard: Guard,
}

/// Two billion facts, so that dropping all of them can still be undone.
const HISTORY_BYTES: u64 = 64 << 30;
/// Reading this many entries takes a few seconds, about as long as finding replicas and copying
/// from them.
const COPY_ENTRIES: u64 = 20_000;
/// With this, look-ups beside a copy take hardly longer than without. At 42 bytes a row, a source
/// sends 48 million rows a minute.
const COPY_BYTES_PER_SECOND: u64 = 32 << 20;
/// Any machine we know answers this many small look-ups per second. With more calls, some would
/// wait for longer than a second.
const CALLS_MAX: u32 = 1024;
/// Disks lose a bit in months. A daily scan finds that while the replicas, from which the view is
/// rebuilt, are still intact.
const SCAN_EVERY: Duration = Duration::from_secs(24 * 3600);

impl ViewOptions {
    /// With all defaults.
    pub fn new(cluster: Name, serves: Vec<Served>, directory: impl Into<PathBuf>) -> ViewOptions {
        ViewOptions {
            cluster,
            serves,
            directory: directory.into(),
            format: FORMAT,
            history: History::Time(RETAINED),
            history_bytes: HISTORY_BYTES,
            timeline: RETAINED,
            checkpoint_indexes: CHECKPOINT_INDEXES,
            store: StoreOptions::default(),
            copy_entries: COPY_ENTRIES,
            copy_bytes_per_second: Some(COPY_BYTES_PER_SECOND),
            calls_max: CALLS_MAX,
            reads_inline: false,
            pool: Default::default(),
            scan_every: Some(SCAN_EVERY),
            guard: Guard::default(),
        }
    }

    /// Free space on the view's disk, in bytes, if it is known.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        self.store.disks.space(&self.directory).map(|space| space.free_bytes)
    }

    /// Whether the view's disk has enough free space for applying entries.
    pub(crate) fn has_room(&self) -> bool {
        Reserve::Applying.is_left_at(&*self.store.disks, &self.directory)
    }
}

/// A view's access to the rest of the cluster.
#[derive(Clone)]
pub struct ClusterContext {
    /// This node.
    pub node: Name,
    /// The datacenter of this node, whose views are asked first.
    pub datacenter: Name,
    /// Connections.
    pub peers: Peers,
    /// The nodes that DNS names.
    pub directory: Directory,
    /// The log.
    pub log: RemoteLog,
}

impl ClusterContext {
    /// Connects with all views of the cluster.
    pub fn views(&self, env: &Env) -> RemoteViews {
        RemoteViews::start(env, self.peers.clone(), self.directory.clone(), self.datacenter.clone())
    }
}
