//! The quota of a database: a setting that limits the size of one replica of its live facts and
//! uncommitted parts.
//!
//! An insert is admitted while the database is below its quota, so the last one may exceed it.
//! Small inserts wait for no view unless the quota is near.

use super::Space;
use super::ledger::{Admitted, Ledger};
use crate::source::Sources;
use crate::version::Versions;
use beam_engine::Source;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::space::{ViewSpace, no_room};
use beam_wire::settings::{QUOTA, RESERVED, quota_of};
use beam_wire::{CallError, Code, Position, Role, Term, TermId, Version};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// Once the cached usage is this old, the next insert has the setting and the size read again in
/// the background.
const FRESH_FOR: Duration = Duration::from_secs(2);
/// Once the cached usage is this old, a large insert waits until it is read again.
const USABLE_FOR: Duration = Duration::from_secs(10);
const READ_WITHIN: Duration = Duration::from_secs(2);
/// The pause before the size is read again, while inserts that may reach the quota are on their
/// way.
const PAUSE: Duration = Duration::from_millis(50);

/// Admits the inserts of one database while it is below its quota.
pub(crate) struct Quota {
    space: Arc<Space>,
    sources: Arc<Sources>,
    versions: Arc<Versions>,
    ledger: Arc<Ledger>,
    known: Mutex<Option<CachedUsage>>,
    reading: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Clone, Copy)]
struct CachedUsage {
    read: Instant,
    /// The settings have changed since the usage was read.
    is_outdated: bool,
    /// The usage; none without a quota, and if it could not be read.
    usage: Option<Usage>,
}

#[derive(Clone, Copy)]
struct Usage {
    quota_bytes: u64,
    used_bytes: u64,
    /// The bytes of the ledger that `used_bytes` already includes.
    counted_bytes: u64,
}

impl Quota {
    pub fn new(space: Arc<Space>, sources: Arc<Sources>, versions: Arc<Versions>) -> Arc<Quota> {
        Arc::new(Quota {
            space,
            sources,
            versions,
            ledger: Arc::default(),
            known: Mutex::default(),
            reading: Arc::default(),
        })
    }

    /// Admits an entry that inserts `bytes` of facts, or fails if the database has reached its
    /// quota.
    pub async fn admit(
        self: &Arc<Self>,
        bytes: u64,
        is_large: bool,
        deadline: Instant,
    ) -> Result<Admitted, CallError> {
        let env = &self.space.env;
        let began = env.now();
        let age = self.known().filter(|known| !known.is_outdated).map(|known| began - known.read);
        if is_large && age.is_none_or(|age| age > USABLE_FOR) {
            Box::pin(self.read_since(began)).await;
        } else if age.is_none_or(|age| age > FRESH_FOR) {
            self.read_in_background();
        }

        loop {
            let known = *self.known();
            let Some(CachedUsage { read, usage: Some(usage), .. }) = known else {
                return Ok(self.ledger.admit(bytes));
            };
            let in_flight_bytes = self.ledger.admitted_bytes() - usage.counted_bytes;
            if usage.used_bytes + in_flight_bytes < usage.quota_bytes {
                return Ok(self.ledger.admit(bytes));
            }
            if usage.used_bytes >= usage.quota_bytes && read >= began
                || env.now() + PAUSE >= deadline
            {
                return Err(self.refusal(usage));
            }
            if read >= began {
                env.sleep(PAUSE).await;
            }
            Box::pin(self.read_since(env.now())).await;
        }
    }

    /// Marks the cached usage as outdated, because a write may have changed the quota.
    pub fn note_new_settings(&self) {
        if let Some(known) = self.known().as_mut() {
            known.is_outdated = true;
        }
    }

    fn known(&self) -> MutexGuard<'_, Option<CachedUsage>> {
        self.known.lock().expect("no holder panics")
    }

    fn refusal(&self, usage: Usage) -> CallError {
        let name = &self.sources.database.name;
        no_room(format_args!(
            "the database `{name}` takes {} KiB with the transactions that are on their way, and \
             its quota is {} KiB. Write less, delete facts, or have an admin run `beam config set \
             quota SIZE --database {name}`",
            usage.used_bytes >> 10,
            usage.quota_bytes >> 10
        ))
    }

    fn read_in_background(self: &Arc<Self>) {
        let Ok(guard) = self.reading.clone().try_lock_owned() else { return };
        let quota = self.clone();
        let reading = async move {
            let _guard = guard;
            quota.read().await;
        };
        self.space.env.tasks().serve("api.quota", reading).detach();
    }

    /// Waits until the usage is cached from a read that began at `since` or later.
    async fn read_since(&self, since: Instant) {
        let _guard = self.reading.lock().await;
        if self.known().is_none_or(|known| known.is_outdated || known.read < since) {
            self.read().await;
        }
    }

    async fn read(&self) {
        let env = &self.space.env;
        let read = self.space.env.now();
        let usage = match env.timeout(READ_WITHIN, self.usage(read + READ_WITHIN)).await {
            Ok(Ok(usage)) => usage,
            // The quota must not stop the writes of a cluster whose views are slow.
            failed => {
                tracing::debug!("the quota is unknown: {:?}", failed.map(|usage| usage.err()));
                None
            }
        };
        *self.known() = Some(CachedUsage { read, is_outdated: false, usage });
    }

    async fn usage(&self, deadline: Instant) -> Result<Option<Usage>, CallError> {
        let counted_bytes = self.ledger.position().appended_bytes;
        let latest = self.versions.resolve(Position::Latest, deadline).await?;
        let Some(quota_bytes) = self.setting(latest, deadline).await? else { return Ok(None) };
        Ok(Some(Usage { quota_bytes, used_bytes: self.size_at(latest).await, counted_bytes }))
    }

    /// The size of the database now, whether or not it has a quota.
    pub async fn size(&self, deadline: Instant) -> Result<u64, CallError> {
        let latest = self.versions.resolve(Position::Latest, deadline).await?;
        self.sources.confirm(latest, deadline).await?;
        let silent = |_| {
            CallError::elsewhere(
                Code::Unavailable,
                "no view has reported the size of the database in time",
            )
        };
        self.space.env.timeout_at(deadline, self.size_at(latest)).await.map_err(silent)
    }

    /// Returns the size of the database, and polls the views until one has applied `latest`.
    async fn size_at(&self, latest: Version) -> u64 {
        let mut nodes = self.space.nodes([Role::View]);
        if nodes.iter().any(|node| node.datacenter == self.space.datacenter) {
            nodes.retain(|node| node.datacenter == self.space.datacenter);
        }
        loop {
            let replies = self.space.ask(nodes.clone(), Some(self.sources.database.id)).await;
            let views = replies.into_iter().flat_map(|(_, reply)| reply.instances);
            if let Some(used_bytes) =
                size_of_one_replica(views.filter(|view| view.applied >= latest.index))
            {
                return used_bytes;
            }
            self.space.env.sleep(PAUSE).await;
        }
    }

    /// Reads the quota in bytes from the settings. If they have several quotas, the smallest
    /// counts.
    async fn setting(&self, at: Version, deadline: Instant) -> Result<Option<u64>, CallError> {
        let pattern = Pattern {
            subject: Some(RESERVED.settings),
            predicate: Some(TermId::of(&Term::Iri(QUOTA.into()))),
            object: None,
            graph: GraphPattern::Named(RESERVED.settings),
        };
        let source = self.sources.at(at, deadline);
        let facts = source.lookup(vec![pattern], beam_engine::BATCH_MAX).await?.facts;
        if facts.is_empty() {
            return Ok(None);
        }
        let (inline, stored): (Vec<_>, Vec<_>) =
            facts.iter().map(|fact| fact.object).partition(|id| id.is_inline());
        let stored = source
            .terms_within(stored, 1 << 20)
            .await?
            .unwrap_or_default()
            .into_iter()
            .map(|(_, term)| term);
        Ok(inline
            .iter()
            .filter_map(TermId::inline)
            .chain(stored)
            .filter_map(|value| quota_of(&value))
            .min())
    }
}

/// The size of all partitions of a database, estimated from some views; none without any.
fn size_of_one_replica(views: impl Iterator<Item = ViewSpace>) -> Option<u64> {
    let mut bytes = 0.0;
    let mut replicas = 0.0;
    for view in views {
        let points =
            view.serves.iter().map(|served| (served.range.last.0 - served.range.first.0) as f64);
        replicas += points.sum::<f64>() / u64::MAX as f64 / beam_wire::Space::ALL.len() as f64;
        bytes += view.database_bytes as f64;
    }
    (replicas > 0.0).then(|| (bytes / replicas) as u64)
}
