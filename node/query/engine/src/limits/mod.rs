//! The ground floor: what a request may read and hold, and the accounts of what it has.

pub mod account;
pub mod bloom;
pub mod error;
pub mod fact_key;
pub mod memory;
pub mod meter;
pub mod reads;
pub mod rights;
pub mod spill;
pub mod tuning;
pub mod unusable;
pub mod web;

use beam_wire::env::Control;
use beam_wire::settings::{QuerySettings, Ruleset};
use memory::Pool;
use reads::{Conflicts, Reads};
use rights::Rights;
use spill::ScratchSpace;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::time::Instant;
use unusable::{Skipped, UnusableValues};
use web::Web;

/// The memory of one query, unless it is configured.
pub const MEMORY_BYTES: usize = 512 << 20;

/// What one request may read and hold.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The most facts of one look-up, and the most that an update changes one by one.
    pub facts_max: usize,
    /// The memory that the parsed text, the plan and the operators may hold together.
    pub memory_bytes_max: usize,
    /// An update that changes more facts, or clears graphs, returns [`Large`](crate::Large)
    /// changes. None if the cluster cannot write these.
    pub entry_facts_max: Option<usize>,
    /// The caller's deadline.
    pub deadline: Option<Instant>,
    /// The graphs that the query may read and write.
    pub rights: Rights,
    /// What its text means.
    pub settings: Settings,
    /// What its node lends it.
    pub resources: Resources,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            facts_max: 2_000_000,
            memory_bytes_max: MEMORY_BYTES,
            entry_facts_max: None,
            deadline: None,
            rights: Rights::default(),
            settings: Settings::default(),
            resources: Resources::default(),
        }
    }
}

impl Limits {
    /// The same limits with a default graph that the caller has chosen: the union of all graphs, or
    /// the stored one.
    pub fn with_union(mut self, is_union: bool) -> Limits {
        self.settings.default_graph = DefaultGraph { is_union, is_setting: false };
        self
    }
}

/// What the request, its database and its cluster have decided about the meaning of a text.
#[derive(Clone, Copy, Debug, Default)]
pub struct Settings {
    /// What a query reads if it names no graphs.
    pub default_graph: DefaultGraph,
    /// The axioms that it follows. None if no setting could make it infer.
    pub inference: Option<Ruleset>,
    /// The setting `spatial-relations`. None if the request names no relation of GeoSPARQL, and for
    /// a fragment, whose api node has expanded the relations.
    pub spatial_relations: Option<bool>,
    /// The values that its spatial functions may skip.
    pub skipped: Skipped,
    /// How views will judge the read set of an update.
    pub conflicts: Conflicts,
}

/// What a node lends to a request.
#[derive(Clone, Debug, Default)]
pub struct Resources {
    /// The memory that all queries of the node share.
    pub pool: Pool,
    /// Where a query keeps what does not fit into memory. Without that, it fails instead.
    pub scratch: Option<ScratchSpace>,
    /// How the caller stops the query.
    pub control: Control,
    /// The other servers that it may call.
    pub web: Option<Arc<dyn Web>>,
    /// Where it notes the values that its spatial functions have skipped; none if its caller takes
    /// no notice.
    pub unusable: Option<UnusableValues>,
}

/// No lock of a query is held across a pause.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

/// The default graph of a query or an update that names no dataset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DefaultGraph {
    /// All named graphs are merged into it.
    pub is_union: bool,
    /// The setting of the database has decided that, so a transaction conflicts with a change of
    /// the setting.
    pub is_setting: bool,
}

impl Settings {
    /// A transaction conflicts with a change of the settings that it has followed.
    pub(crate) fn record(&self, reads: &mut Reads) {
        let [union, inference, relations, skipping] = QuerySettings::patterns();
        let followed = [
            self.default_graph.is_setting.then_some(union),
            self.inference.map(|_| inference),
            self.spatial_relations.map(|_| relations),
            (self.skipped == Skipped::All).then_some(skipping),
        ];
        followed.iter().flatten().for_each(|pattern| reads.record(pattern));
    }

    pub(crate) fn infers(&self) -> bool {
        self.inference > Some(Ruleset::None)
    }

    /// Whether a pattern with a relation of GeoSPARQL compares geometries.
    pub(crate) fn compares_geometries(&self) -> bool {
        self.spatial_relations == Some(true)
    }
}
