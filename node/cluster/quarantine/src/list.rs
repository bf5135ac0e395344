//! The suspects that a node knows: in memory, in the file `quarantine` of its data directory, and
//! on their way to other nodes.
//!
//! Every node passes the list on to those that it is connected with, whatever its roles. So a new
//! or restarted node learns it from any other, and it is lost only with all disks.

use super::suspects::{ERASURE, Suspects, is_quarantined};
use beam_disk::private;
use beam_wire::env::Env;
use beam_wire::env::Watched;
use beam_wire::message::contain::{Incident, NodeSuspects, QueryText, Suspect};
use beam_wire::quic::{Handle, Peer, Peers};
use beam_wire::{CallError, Code, Name, codec};
use crossbeam_utils::sync::{ShardedLock, ShardedLockReadGuard, ShardedLockWriteGuard};
use futures::future::join_all;
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;

/// How often a node looks for new connections, to pass the list on.
const SPREAD_INTERVAL: Duration = Duration::from_millis(500);

/// How long a node may take to receive the list.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(1);

/// After its start, a node looks this often for another one to learn the list from, and queries
/// wait that long at most.
const FIRST_INTERVAL: Duration = Duration::from_millis(10);
const FIRST_TIMEOUT: Duration = Duration::from_secs(2);

/// How many successes are remembered for incidents that nodes report once they have restarted.
const SUCCESSES_MAX: usize = 1024;

/// The requests that this node suspects of crashing or hanging nodes.
#[derive(Default)]
pub struct Quarantine {
    /// The path of the file; none in a simulation.
    file: Option<PathBuf>,
    /// Each query reads it, so each thread has a lock of its own for that.
    state: ShardedLock<State>,
    changed: Notify,
    /// The revision that is in the file. It is locked while the file is written.
    saved: Mutex<u64>,
    /// The node has just started, and waits for the list of another one.
    is_waiting: Watched<bool>,
    /// A query has seen that it no longer does.
    has_waited: AtomicBool,
}

#[derive(Default)]
struct State {
    suspects: Suspects,
    /// Counts the changes.
    revision: u64,
    /// Fingerprints with Unix times, oldest first.
    successes: VecDeque<(u64, Duration)>,
}

impl Quarantine {
    /// Reads the list from a data directory. If that fails, other nodes have it.
    pub(super) fn open(env: &Env, data: Option<&Path>) -> Arc<Quarantine> {
        let file = data.map(|data| data.join("quarantine"));
        let mut state = State::default();
        if let Some(file) = &file {
            match read(file) {
                Ok(suspects) => state.suspects.merge(suspects, env.unix_time()),
                Err(error) => tracing::warn!("{} is ignored: {error}", file.display()),
            }
        }
        let is_waiting = Watched::new(file.is_some());
        let (state, changed, saved) = (ShardedLock::new(state), Notify::new(), Mutex::new(0));
        Arc::new(Quarantine {
            file,
            state,
            changed,
            saved,
            is_waiting,
            has_waited: AtomicBool::new(false),
        })
    }

    /// Refuses a quarantined query. Right after the start of the node, it first waits for the list
    /// of another one.
    pub async fn check(&self, fingerprint: u64) -> Result<(), CallError> {
        if !self.has_waited.load(Relaxed) {
            Box::pin(self.is_waiting.wait_for(|is_waiting| (!is_waiting).then_some(()))).await;
            self.has_waited.store(true, Relaxed);
        }
        self.state().suspects.check(fingerprint)
    }

    /// Lets queries run with the list as it is: another node has sent its own, or none will.
    pub fn stop_waiting(&self) {
        self.is_waiting.update(|is_waiting| *is_waiting = false);
    }

    /// The queries that are refused.
    pub fn quarantined(&self) -> Vec<Suspect> {
        self.state().suspects.to_vec().into_iter().filter(is_quarantined).collect()
    }

    /// See [`Suspects::erased_at`].
    pub fn erased_at(&self) -> Duration {
        self.state().suspects.erased_at()
    }

    /// A query has run to its end. With `remember`, that also voids crashes before now that are not
    /// known yet.
    pub fn completed(&self, env: &Env, fingerprint: u64, remember: bool) {
        if !remember && self.state().suspects.get(fingerprint).is_none() {
            return;
        }
        let (mut state, now) = (self.state_mut(), env.unix_time());
        if state.successes.len() == SUCCESSES_MAX {
            state.successes.pop_front();
        }
        state.successes.push_back((fingerprint, now));
        if state.suspects.completed(fingerprint, now) {
            state.revision += 1;
            self.changed.notify_one();
        }
    }

    pub(super) fn record(&self, query: QueryText, incident: Incident, now: Duration) {
        self.change(now, |suspects, now| suspects.record(query, incident, now));
    }

    fn change(&self, now: Duration, change: impl FnOnce(&mut Suspects, Duration)) {
        let State { suspects, revision, successes } = &mut *self.state_mut();
        let before = suspects.clone();
        change(suspects, now);
        for (fingerprint, at) in successes {
            suspects.completed(*fingerprint, *at);
        }
        if *suspects != before {
            *revision += 1;
            self.changed.notify_one();
        }
    }

    /// Receives a list, and replies with the merged one once that is saved.
    pub async fn serve(
        self: &Arc<Self>,
        env: &Env,
        mut call: Handle<NodeSuspects>,
    ) -> Result<(), CallError> {
        let received = std::mem::take(&mut call.request.suspects);
        let is_from_client = call.peer.identity.client_role().is_some();
        let is_erasing =
            is_from_client && received.iter().any(|suspect| suspect.query.fingerprint == ERASURE);
        self.change(env.unix_time(), |suspects, now| suspects.merge(received, now));
        // An erasure is the only change that is lost if the old file stays.
        if is_erasing {
            let this = self.clone();
            env.blocking(move || this.write()).await?;
        }
        self.save(env).await;
        let suspects = self.state().suspects.to_vec();
        call.reply(&NodeSuspects { suspects }).await
    }

    /// Passes the list on to every connected node that does not have it, without end.
    pub async fn spread(self: Arc<Self>, env: Env, node: Name, peers: Peers) {
        let env = &env;
        let began = env.now();
        // By node: its process, and the revision that it has received.
        let mut told: BTreeMap<Name, (u64, u64)> = BTreeMap::new();
        loop {
            if env.now() - began >= FIRST_TIMEOUT {
                self.stop_waiting();
            }
            let is_waiting = self.is_waiting.read(bool::clone);
            let (list, revision) = {
                let state = self.state();
                (NodeSuspects { suspects: state.suspects.to_vec() }, state.revision)
            };
            if !list.suspects.is_empty() || is_waiting {
                let has = |peer: &Peer| {
                    (peer.info().hello.name.clone(), (peer.info().hello.boot, revision))
                };
                let lacks = |peer: &Peer| {
                    let (name, has) = has(peer);
                    name != node && told.get(&name) != Some(&has)
                };
                let lacking: Vec<Peer> = peers.nodes().into_iter().filter(lacks).collect();
                let received =
                    join_all(lacking.iter().map(|peer| self.tell(env, peer, &list))).await;
                told.extend(
                    lacking
                        .iter()
                        .zip(received)
                        .filter(|(_, received)| *received)
                        .map(|(peer, _)| has(peer)),
                );
            }
            self.save(env).await;
            let interval = if is_waiting { FIRST_INTERVAL } else { SPREAD_INTERVAL };
            // A change ends the pause.
            let _ = env.timeout(interval, self.changed.notified()).await;
        }
    }

    /// Exchanges lists with a node. False if that should be tried again.
    async fn tell(&self, env: &Env, peer: &Peer, list: &NodeSuspects) -> bool {
        match peer.ask(list, env.now() + SPREAD_TIMEOUT).await {
            Ok(reply) => {
                self.change(env.unix_time(), |suspects, now| suspects.merge(reply.suspects, now));
                self.stop_waiting();
                true
            }
            // A tool that uses the certificate of a node.
            Err(error) if error.code == Code::UnknownKind => true,
            Err(error) => {
                tracing::debug!(
                    "{} has not received the suspected queries yet: {error}",
                    peer.info().hello.name
                );
                false
            }
        }
    }

    /// Writes the list to its file, if it has changed.
    pub(super) async fn save(self: &Arc<Self>, env: &Env) {
        let is_saved = self.saved.try_lock().is_ok_and(|saved| *saved == self.state().revision);
        if self.file.is_some() && !is_saved {
            let this = self.clone();
            env.blocking(move || this.save_here()).await;
        }
    }

    /// As [`Quarantine::save`], on this thread. After a failure, the list is still in memory and on
    /// other nodes.
    pub(super) fn save_here(&self) {
        if let Err(error) = self.write() {
            tracing::warn!("{error}");
        }
    }

    fn write(&self) -> Result<(), CallError> {
        let Some(file) = &self.file else { return Ok(()) };
        let mut saved = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        let list = {
            let state = self.state();
            *saved = state.revision;
            NodeSuspects { suspects: state.suspects.to_vec() }
        };
        let failed = |error| {
            CallError::never(Code::Storage, format!("cannot write {}: {error}", file.display()))
        };
        private::write(file, &codec::encode(&list)).map_err(failed)
    }

    fn state(&self) -> ShardedLockReadGuard<'_, State> {
        self.state.read().expect("nothing panics while it holds this")
    }

    fn state_mut(&self) -> ShardedLockWriteGuard<'_, State> {
        self.state.write().expect("nothing panics while it holds this")
    }
}

impl std::fmt::Debug for Quarantine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Quarantine").field("file", &self.file).finish_non_exhaustive()
    }
}

fn read(file: &Path) -> anyhow::Result<Vec<Suspect>> {
    match std::fs::read(file) {
        Ok(bytes) => Ok(codec::decode::<NodeSuspects>(&bytes)?.suspects),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}
