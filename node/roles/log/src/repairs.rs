//! This node's copy of the record of automatic repairs, in the file `repairs`.

use crate::storage::marker_file::MarkerFile;
use beam_disk::Disk;
use beam_remote::log::RemoteLog;
use beam_wire::env::{Env, Watched};
use beam_wire::message::repairs::{Repairs, Switch};
use beam_wire::{CallError, Code, Identity, Role};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, oneshot};

const FILE: MarkerFile =
    MarkerFile { name: "repairs", temporary_name: "repairs.new", format: 1, if_damaged: "" };

/// How often a node compares its copy with those of the others. It may have been down, or slower
/// than the majority.
const EXCHANGE_EVERY: Duration = Duration::from_secs(15);

/// The record of automatic repairs, merged from callers and from the other log nodes.
pub(crate) struct KnownRepairs {
    env: Env,
    disk: Arc<dyn Disk>,
    known: Watched<Repairs>,
    /// The content of the file. The lock is held during each write.
    saved: Mutex<Repairs>,
}

impl KnownRepairs {
    pub async fn open(env: &Env, disk: Arc<dyn Disk>) -> KnownRepairs {
        let files = disk.clone();
        let found: Option<Repairs> =
            env.blocking(move || FILE.read(&*files)).await.unwrap_or_else(|error| {
                tracing::warn!(
                    "this node learns the record of repairs from the others again: {}",
                    error.finding()
                );
                None
            });
        let found = found.unwrap_or_default();
        KnownRepairs {
            env: env.clone(),
            disk,
            known: Watched::new(found.clone()),
            saved: Mutex::new(found),
        }
    }

    /// Answers `LogRepairs`.
    pub async fn answer(
        self: &Arc<Self>,
        caller: &Identity,
        mut news: Repairs,
    ) -> Result<Repairs, CallError> {
        if matches!(caller, Identity::Node { .. }) && !caller.has_role(Role::Log) {
            news.switch = Switch::default();
        }
        if news != Repairs::default() {
            self.learn(news).await?;
        }
        Ok(self.known.read(Repairs::clone))
    }

    /// Merges `news` into the record, and returns once the result is durable.
    async fn learn(self: &Arc<Self>, news: Repairs) -> Result<(), CallError> {
        self.known.update(|known| known.merge(news));

        // Save in a task: a caller that gives up must not release the lock while the file is being
        // written.
        let (done, saved) = oneshot::channel();
        let this = self.clone();
        self.env
            .tasks()
            .serve("log.repairs.save", async move { drop(done.send(this.save().await)) })
            .detach();
        let saved = saved
            .await
            .map_err(|_| CallError::elsewhere(Code::Unavailable, "the node is shutting down"))?;
        saved.map_err(|why| {
            CallError::elsewhere(Code::Storage, format!("cannot save the record of repairs: {why}"))
        })
    }

    async fn save(&self) -> Result<(), crate::storage::error::StoreError> {
        let mut saved = self.saved.lock().await;
        let known = self.known.read(Repairs::clone);
        if *saved != known {
            let disk = self.disk.clone();
            let written = known.clone();
            self.env.blocking(move || FILE.write(&*disk, &written)).await?;
            self.disk.settled().await?;
            *saved = known;
        }
        Ok(())
    }

    /// Merges the records of all log nodes into this one, every [`EXCHANGE_EVERY`]. Never returns.
    pub async fn follow_others(self: Arc<Self>, log: RemoteLog) {
        loop {
            for node in log.nodes() {
                let news = log.at(node.node).repairs().await;
                if let Err(error) = self.learn(news).await {
                    tracing::debug!("{error}");
                }
            }
            self.env.sleep(EXCHANGE_EVERY).await;
        }
    }
}
