//! Sends this view's records, and its verdict checkpoint, to views that copy from it.

use super::service::ViewService;
use crate::bootstrap::slice::Wanted;
use crate::refusal::Refusal;
use crate::verdicts::checkpoint;
use beam_remote::copy::intervals::Intervals;
use beam_store::CheckpointPieces;
use beam_wire::message::request::CheckpointRequest;
use beam_wire::message::view::{CheckpointChunk, INTERVALS_MAX, ViewCopy};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Version};

/// The size of a chunk of a checkpoint without its last piece.
const CHUNK_BYTES: usize = 200 << 10;

impl ViewService {
    /// Sends records as they were at a version, and keeps that version readable meanwhile.
    pub(super) async fn copy(self, mut call: Handle<ViewCopy>) -> Result<(), CallError> {
        let ViewCopy { at, space, range, wanted } = call.request.clone();
        if wanted.len() > INTERVALS_MAX {
            let (count, max) = (wanted.len() as u64, INTERVALS_MAX as u64);
            return Err(Refusal::TooMany { of: "intervals", count, max }.into());
        }
        let keys = Intervals::checked(wanted).ok_or(Refusal::InvalidIntervals)?;
        self.check_held(space, &range)?;
        self.wait_until_applied(at, call.deadline).await?;
        // A dropped database is copied for its past.
        let database = self.store.database();
        if self.store.snapshot().catalog().get(database).is_none() {
            return Err(Refusal::NoDatabase { at }.into());
        }
        let keep_readable = || self.shared.keep_readable(at.index, self.status.reply().applied);
        keep_readable();
        if keys.is_empty() {
            return Ok(());
        }
        let mut subscription =
            self.scan.subscribe(database, space, Wanted { at: at.index, range, keys });
        while let Some(chunks) = subscription.next().await? {
            keep_readable();
            for chunk in chunks {
                call.reply(&chunk).await?;
            }
        }
        Ok(())
    }

    /// Sends the newest verdict checkpoint.
    pub(super) async fn checkpoint(
        self,
        mut call: Handle<CheckpointRequest>,
    ) -> Result<(), CallError> {
        let next_chunk = if call.request.options.is_packed {
            CheckpointPieces::packed_chunk
        } else {
            CheckpointPieces::chunk
        };
        let snapshot = self.store.snapshot();
        let opened = self
            .read(move || {
                checkpoint::version(&snapshot)
                    .map(|version| (version, snapshot.checkpoint_pieces(&[])))
            })
            .await;
        let (version, mut pieces) = opened.map_err(|e| self.refuse(e.into()))?;
        let at = version.ok_or(Refusal::NoCheckpoint)?;
        // The checkpoint itself may be older than the epoch, which then begins in the entries after
        // it.
        if let Some(epoch) = call.request.epoch {
            self.status.check_epoch(Version { epoch, ..at })?;
        }
        loop {
            let (rest, chunk) = self
                .read(move || {
                    let chunk = next_chunk(&mut pieces, CHUNK_BYTES);
                    (pieces, chunk)
                })
                .await;
            pieces = rest;
            let chunk = chunk.map_err(|e| self.refuse(e.into()))?;
            if chunk.is_empty() {
                return Ok(());
            }
            call.reply(&CheckpointChunk { at, pieces: chunk }).await?;
        }
    }
}
