//! What a backup needs of views: their images and checkpoints, and a view that applies entries
//! without a cluster.

use crate::lifecycle::holdings::Holdings;
use crate::lifecycle::instance::Instance;
use crate::{ViewError, ViewOptions};
use beam_store::OpenError;
use beam_wire::env::Env;
use beam_wire::message::log::Entries;
use beam_wire::message::view::ViewVerifyReply;
use beam_wire::{CallError, Code, LogIndex, Version};
use futures::{Stream, StreamExt, stream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub use crate::bootstrap::image::{Description, describe, fetch_block};
pub use crate::bootstrap::rollback::copy_checkpoint;

/// Whether an operator has changed the views in a node's view directory, so that they may differ
/// from its topology.
pub fn were_changed(directory: &Path) -> Result<bool, OpenError> {
    Ok(Holdings::load(directory)?.is_some())
}

/// A view that applies the entries that it is given, and answers no calls.
pub struct Replay(Arc<Instance>);

impl Replay {
    /// Opens a view. The entries must begin after its verdict checkpoint.
    pub async fn start(
        env: &Env,
        options: ViewOptions,
        entries: impl Stream<Item = Entries> + Send + 'static,
    ) -> Result<Replay, ViewError> {
        // A view that has failed asks again. It gets nothing then, and reports its failure.
        let mut entries = Some(entries);
        let log = move |_, _, _| {
            stream::iter(entries.take()).flatten().map(Ok).chain(stream::pending()).boxed()
        };
        Instance::start_with(env, options, None, log).await.map(Replay)
    }

    /// Waits until a version is applied, and returns its checksums.
    pub async fn checksums(&self, at: Version) -> Result<ViewVerifyReply, CallError> {
        let status = self.0.shared_status();
        let failed = async {
            loop {
                let seen = status.version();
                if let Some(problem) = status.problem() {
                    return CallError::never(
                        Code::Storage,
                        format!("the view applies no entries: {problem:?}"),
                    );
                }
                status.changed_since(seen).await;
            }
        };
        let applied = async {
            loop {
                let seen = status.version();
                if let Some(service) =
                    self.0.service().filter(|_| status.reply().applied >= at.index)
                {
                    return service.checksums_at(at, None).await;
                }
                status.changed_since(seen).await;
            }
        };
        tokio::select! { biased;
            error = failed => Err(error),
            checksums = applied => checksums,
        }
    }

    /// Waits until an index is applied, and writes a verdict checkpoint. The view then needs only
    /// later entries.
    pub async fn save_checkpoint(&self, at: LogIndex) -> Result<(), CallError> {
        let status = self.0.shared_status();
        loop {
            let seen = status.version();
            if let Some(problem) = status.problem() {
                return Err(CallError::never(
                    Code::Storage,
                    format!("the view applies no entries: {problem:?}"),
                ));
            }

            let reply = status.reply();
            if reply.checkpoint >= at {
                return Ok(());
            }
            if reply.applied >= at && !status.is_checkpoint_wanted() {
                status.set_checkpoint_wanted(true);
            }
            status.changed_since(seen).await;
        }
    }

    /// Reads all data from the disk, and fails unless it has the checksums of what was applied.
    pub async fn scan(&self) -> Result<(), CallError> {
        let service = self
            .0
            .service()
            .ok_or_else(|| CallError::never(Code::Storage, "the view has no data"))?;
        let applied = self.0.status().applied;
        service.scan(applied, applied).await.map(drop)
    }

    /// Stops the view.
    pub async fn stop(self) -> Result<(), ViewError> {
        Ok(self.0.stop(Duration::ZERO).await?)
    }
}
