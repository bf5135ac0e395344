//! Begins a copy: chooses the version, and copies the verdict checkpoint from which the log is
//! followed later.

use super::error::{BootstrapError, NO_REPLICAS_MAX, PAUSE, SILENCE_MAX, silent};
use super::progress::Unfinished;
use super::replicas::{hold_all, parts, usable, with_checkpoint};
use super::target::CopyDestination;
use crate::view::{Asking, View, Views};
use beam_segments::Packed;
use beam_wire::env::Env;
use beam_wire::message::request::{CheckpointOptions, CheckpointRequest};
use beam_wire::message::view::{CheckpointChunk, Served};
use beam_wire::{CallError, Code, LogIndex, Name, Version};
use futures::StreamExt;
use futures::stream::BoxStream;
use std::time::Duration;
use tokio::time::Instant;

/// Checkpoint pieces are written in batches of this size, in bytes.
const WRITE_BYTES: usize = 4 << 20;
/// Time limit for copying a checkpoint.
const CHECKPOINT_WITHIN: Duration = Duration::from_secs(3600);
/// Minimum interval between repeated log lines.
const REPORT_EVERY: Duration = Duration::from_secs(10);

/// Waits for replicas to copy from, copies the verdict checkpoint of one, and saves the list of
/// ranges to copy.
pub async fn begin<T: CopyDestination>(
    env: &Env,
    node: &Name,
    views: &impl Views,
    target: &T,
    serves: &[Served],
    first: LogIndex,
) -> Result<Unfinished, BootstrapError<T::Error>> {
    let (mut report_at, mut failed, until) = (env.now(), None, env.now() + NO_REPLICAS_MAX);
    loop {
        let usable = usable(&views.table(), first);
        let rank = |view: &&View| {
            let has_failed = Some(&view.node) == failed.as_ref();
            (!has_failed, view.home, view.status.checkpoint, view.node == *node, view.node.clone())
        };
        let source = with_checkpoint(&usable, first).max_by_key(rank);
        let complete = hold_all(&usable, serves);
        if let Some(source) = source.filter(|_| complete) {
            match take_checkpoint(env, views, source, target)
                .await
                .map_err(BootstrapError::Storage)?
            {
                Ok(at) => {
                    // The newest version, because the copy must be finished before replicas drop
                    // it. Its epoch may be newer than the checkpoint's: views answer only for the
                    // newest epoch.
                    let now = source
                        .status
                        .epoch
                        .map(|epoch| Version { epoch, index: source.status.applied });
                    let at = now.filter(|now| now.index >= at.index).unwrap_or(at);
                    let ranges =
                        serves.iter().filter_map(|served| parts(*served, &usable)).flatten();
                    let copy = Unfinished::new(at, ranges);
                    target.save_unfinished_copy(&copy).map_err(BootstrapError::Storage)?;
                    return Ok(copy);
                }
                Err(why) => {
                    tracing::info!(
                        "taking a verdict checkpoint from {} failed: {why}",
                        source.node
                    );
                    failed = Some(source.node.clone());
                    env.sleep(PAUSE).await;
                    continue;
                }
            }
        }
        if env.now() >= until {
            return Err(BootstrapError::NoReplicas);
        }
        if env.now() >= report_at {
            let missing = match complete {
                false => "they do not hold all ranges",
                true => "none has a recent verdict checkpoint",
            };
            tracing::info!(
                "waiting for replicas to copy from: {} are usable, but {missing}",
                usable.len()
            );
            report_at = env.now() + REPORT_EVERY;
        }
        let _ = env.timeout(PAUSE, views.changed()).await;
    }
}

/// Copies a view's verdict checkpoint, and returns its version. The outer error is the target's,
/// the inner one the view's.
pub async fn take_checkpoint<T: CopyDestination>(
    env: &Env,
    views: &impl Views,
    source: &View,
    target: &T,
) -> Result<Result<Version, CallError>, T::Error> {
    let clean = target.clone();
    env.blocking(move || clean.remove_checkpoint()).await?;
    let mut chunks = checkpoint_chunks(views, source, env.now() + CHECKPOINT_WITHIN);
    let (mut at, mut pieces, mut bytes) = (None, Vec::new(), 0);
    loop {
        let chunk = match env.timeout(SILENCE_MAX, chunks.next()).await {
            Ok(Some(Ok(chunk))) => Some(chunk),
            Ok(None) => None,
            Ok(Some(Err(why))) => return Ok(Err(why)),
            Err(_) => return Ok(Err(silent())),
        };
        let ends = chunk.is_none();
        if let Some(CheckpointChunk { at: of, pieces: more }) = chunk {
            if at.is_some_and(|at| at != of) {
                return Ok(Err(CallError::elsewhere(
                    Code::Internal,
                    "it sent parts of two checkpoints",
                )));
            }
            at = Some(of);
            bytes += more.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
            pieces.extend(more);
        }
        if bytes >= WRITE_BYTES || ends {
            let (target, pieces) = (target.clone(), std::mem::take(&mut pieces));
            bytes = 0;
            env.blocking(move || target.put_checkpoint(&pieces)).await?;
        }
        if ends {
            return Ok(
                at.ok_or_else(|| CallError::elsewhere(Code::Internal, "it has no checkpoint"))
            );
        }
    }
}

/// Asks for a checkpoint. Packed pieces take a fifth of the bytes on the network.
fn checkpoint_chunks(
    views: &impl Views,
    source: &View,
    deadline: Instant,
) -> BoxStream<'static, Result<CheckpointChunk, CallError>> {
    let options = CheckpointOptions { is_packed: true };
    let request = CheckpointRequest { epoch: source.status.epoch, options };
    views.call(source, Asking::Copy, request, deadline).map(|chunk| unpacked(chunk?)).boxed()
}

fn unpacked(mut chunk: CheckpointChunk) -> Result<CheckpointChunk, CallError> {
    for (_, piece) in &mut chunk.pieces {
        let bytes = Packed::from_stored(piece.to_vec()).unpack();
        *piece = bytes.map_err(|why| CallError::elsewhere(Code::Internal, why.to_string()))?.into();
    }
    Ok(chunk)
}
