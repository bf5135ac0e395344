//! Cuts this view's files for a view with other ranges.

use super::service::ViewService;
use crate::lookup::check_version;
use crate::refusal::Refusal;
use beam_store::{CutOrder, DatabaseCut, HeldRanges, LAYOUT, Snapshot, StoredFile};
use beam_wire::CallError;
use beam_wire::message::view::{CutChunk, ViewCut};
use beam_wire::quic::Handle;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// How often a view reports that it is still cutting.
const REPORT_EVERY: Duration = Duration::from_secs(1);

impl ViewService {
    /// Writes a cut, names its files, and keeps them until the caller leaves.
    pub(super) async fn cut(self, mut call: Handle<ViewCut>) -> Result<(), CallError> {
        let ViewCut { layout, at, wanted, receiver, .. } = call.request.clone();
        if layout != LAYOUT {
            return Err(Refusal::NoImage { layout }.into());
        }
        wanted.iter().try_for_each(|served| self.check_held(served.space, &served.range))?;
        self.wait_for(at, call.deadline).await?;

        let snapshot = self.store.snapshot();
        let progress = snapshot.progress();
        let epoch = progress.rules.as_ref().map(|rules| rules.epoch);
        check_version(at, epoch, snapshot.oldest_of_all(), progress.applied)?;
        let order = CutOrder {
            at: at.index,
            wanted: HeldRanges::new(&wanted),
            receiver: HeldRanges::new(&receiver),
        };
        let cuts = self.write_cut(&mut call, snapshot, order).await?;

        let _lease = self
            .leases
            .add_held(cuts.iter().flat_map(|cut| cut.files.clone()).collect(), self.env.now());
        // The end is that of `default`.
        for DatabaseCut { database, files, summary } in cuts.into_iter().rev() {
            files
                .iter()
                .try_for_each(|file| call.queue(&CutChunk::Segment(file.hashes().clone())))?;
            let end = if database.is_default() {
                CutChunk::End(summary)
            } else {
                CutChunk::Database(database, summary)
            };
            call.reply(&end).await?;
        }
        std::future::pending().await
    }

    async fn write_cut(
        &self,
        call: &mut Handle<ViewCut>,
        snapshot: Snapshot,
        order: CutOrder,
    ) -> Result<Vec<DatabaseCut<Arc<StoredFile>>>, CallError> {
        // The thread gives up once this future, and so the counter, is dropped.
        let blocks = Arc::new(AtomicU64::new(0));
        let counter = Arc::downgrade(&blocks);
        let is_cancelled =
            move || counter.upgrade().map(|blocks| blocks.fetch_add(1, Relaxed)).is_none();
        let write = move || {
            snapshot.can_cut(&order)?.then(|| snapshot.write_cut(&order, &is_cancelled)).transpose()
        };

        let mut writing = pin!(self.env.blocking_aside(write));
        let written = loop {
            tokio::select! {
                biased;
                written = &mut writing => break written,
                () = self.env.sleep(REPORT_EVERY) => {
                    call.reply(&CutChunk::Working(blocks.load(Relaxed))).await?
                }
            }
        };
        match written {
            Ok(files) => Ok(files.ok_or(Refusal::NoCut)?),
            // The view itself needs none of these files, so it goes on.
            Err(error) if error.is_disk_full() => Err(Refusal::NoCut.into()),
            Err(error) => Err(self.refuse(error.into())),
        }
    }
}
