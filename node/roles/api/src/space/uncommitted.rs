//! Frees the parts of transactions that will not be committed, by appending a [`Release`].
//!
//! A writer that knows that its transaction has failed releases the parts at once. For other
//! transactions, each api node watches what the views report, and releases a transaction that has
//! got no part for [`ABANDONED_AFTER`]. So a writer that pauses for longer appends an empty part
//! now and then: this node does that for the transactions that it [holds](Hold), and the SDK for
//! its own.

use super::Space;
use super::accounts::Key;
use crate::write::FormatInForce;
use beam_remote::log::{Appender, RemoteLog};
use beam_wire::command::{Command, Fence, PartBuilder, Release, Stamp, Writer};
use beam_wire::database::Envelope;
use beam_wire::message::space::{ABANDONED_AFTER, RENEW_EVERY, Uncommitted};
use beam_wire::{CallError, DatabaseId, Epoch, LogIndex, Name, TransactionId, Version};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;
use tokio::time::Instant;

const SWEEP_EVERY: Duration = Duration::from_secs(10);
const APPEND_WITHIN: Duration = Duration::from_secs(6);

/// Releases the parts of abandoned transactions, and renews the parts that this node holds.
pub(crate) struct Sweeper {
    node: Name,
    space: Arc<Space>,
    log: RemoteLog,
    appender: Appender,
    format: Arc<FormatInForce>,
    held: Mutex<BTreeMap<Key, Weak<Hold>>>,
}

/// Keeps the parts of a transaction from being released as abandoned, while this node works on it.
pub(crate) struct Hold {
    sweeper: Arc<Sweeper>,
    key: Key,
    epoch: Epoch,
    is_released_at_end: AtomicBool,
}

impl Sweeper {
    pub fn new(
        node: Name,
        space: Arc<Space>,
        log: RemoteLog,
        format: Arc<FormatInForce>,
    ) -> Arc<Sweeper> {
        Arc::new(Sweeper {
            node,
            space,
            appender: log.appender(),
            log,
            format,
            held: Mutex::default(),
        })
    }

    pub fn hold(
        self: &Arc<Self>,
        database: DatabaseId,
        id: TransactionId,
        epoch: Epoch,
    ) -> Arc<Hold> {
        let key = (database, id);
        let mut held = self.held();
        held.retain(|_, hold| hold.strong_count() > 0);
        held.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let hold = Arc::new(Hold {
                sweeper: self.clone(),
                key,
                epoch,
                is_released_at_end: false.into(),
            });
            held.insert(key, Arc::downgrade(&hold));
            hold
        })
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<Key, Weak<Hold>>> {
        self.held.lock().expect("no holder panics")
    }

    /// Appends a release, which makes the views free the parts of a transaction.
    pub async fn release(
        &self,
        database: DatabaseId,
        release: Release,
        epoch: Epoch,
    ) -> Result<Version, CallError> {
        self.format.check_has_releases(epoch).await?;
        // The entry is marked, so that the leader does not take a later part for a duplicate of a
        // part that is released here.
        let fence = Fence { checked_at: LogIndex(0), is_marked: true };
        let stamp = Stamp::untimed(Writer { client: self.node.clone(), user: None });
        let body = stamp.put_with(fence, &Envelope::In(database).put_on(&release.body()));
        self.appender.append(body, self.space.env.now() + APPEND_WITHIN).await
    }

    /// Renews or releases idle transactions every [`SWEEP_EVERY`], and never returns.
    pub async fn sweep_regularly(self: Arc<Self>) {
        let env = &self.space.env;
        // The newest part of each transaction, and since when it has been the newest.
        let mut seen: BTreeMap<Key, (LogIndex, Instant)> = BTreeMap::new();
        loop {
            env.sleep(SWEEP_EVERY).await;
            let uncommitted = self.space.known.read(|known| known.uncommitted().to_vec());
            // Writers cannot append parts while the log is unavailable, so that time does not count
            // as idle.
            let tail = if uncommitted.is_empty() {
                None
            } else {
                self.log.tail(true, env.now() + APPEND_WITHIN).await.ok()
            };
            let Some(Version { epoch, .. }) = tail else {
                seen.clear();
                continue;
            };

            let before = std::mem::take(&mut seen);
            for Uncommitted { database, id, last, bytes } in uncommitted {
                let known = before.get(&(database, id)).filter(|(newest, _)| *newest == last);
                let since = known.map_or(env.now(), |(_, since)| *since);
                seen.insert((database, id), (last, since));

                let is_held =
                    self.held().get(&(database, id)).is_some_and(|hold| hold.strong_count() > 0);
                let outcome = match env.now() - since {
                    idle if is_held && idle >= RENEW_EVERY => self.renew(database, id).await,
                    idle if idle >= ABANDONED_AFTER => {
                        let released =
                            self.release(database, Release { id, up_to: last }, epoch).await;
                        released.inspect(|_| {
                            tracing::info!(
                                "released {} KiB of an abandoned transaction",
                                bytes >> 10
                            )
                        })
                    }
                    _ => continue,
                };
                if let Err(error) = outcome {
                    tracing::debug!(
                        "the parts of an uncommitted transaction stay as they are: {error}"
                    );
                }
            }
        }
    }

    async fn renew(&self, database: DatabaseId, id: TransactionId) -> Result<Version, CallError> {
        let body =
            Envelope::In(database).put_on(&Command::Part(PartBuilder::new().build(id)).encode());
        self.appender.append(body, self.space.env.now() + APPEND_WITHIN).await
    }
}

impl Hold {
    /// Sets whether the parts are released when the hold is dropped. Pass true only if no attempt,
    /// here or on another node, can commit them after that.
    pub fn release_at_end(&self, is_released: bool) {
        self.is_released_at_end.store(is_released, Relaxed);
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if !self.is_released_at_end.load(Relaxed) {
            return;
        }
        let sweeper = self.sweeper.clone();
        let (database, id) = self.key;
        let epoch = self.epoch;
        let releasing = async move {
            let release = Release { id, up_to: LogIndex(u64::MAX) };
            if let Err(error) = sweeper.release(database, release, epoch).await {
                tracing::debug!(
                    "the parts of a transaction that has ended stay for some minutes: {error}"
                );
            }
        };
        self.sweeper.space.env.tasks().serve("api.release", releasing).detach();
    }
}
