//! Fills a view from the newest base that can be read.
//!
//! Damage in a part shows only when the part is fetched, and the log has been restored from that
//! base on by then. So a view that falls back to an older base applies the bucket's entries up to
//! the beginning of the log by itself.

use super::{ViewTarget, is_unusable_object, missing_parts, remove, restore_view};
use crate::bucket::Bucket;
use crate::continuous::catalog::{Catalog, EpochRecord, Parts, Timeline, list_parts};
use crate::continuous::chunks::ChunkReader;
use crate::continuous::image::{FileRecord, ImageRecord, Manifest, split_among};
use crate::continuous::names::{BASES, BaseName};
use crate::continuous::{ContinuousError, Result};
use crate::restore::identity::descends_from;
use crate::restore::source::other_log;
use crate::restore::{Progress, RunningLog};
use beam_view::ViewOptions;
use beam_view::restore::Replay;
use beam_view::verdicts::checkpoint;
use beam_wire::LogIndex;
use beam_wire::env::Env;
use beam_wire::message::log::{Entries, shared_up_to};
use beam_wire::message::view::Served;
use futures::stream;
use std::collections::BTreeSet;
use tokio::sync::mpsc;

/// What a bucket has for the views of a running log.
pub(crate) struct ViewFill<'a> {
    env: &'a Env,
    bucket: &'a Bucket,
    /// The backup's identity, with the epochs of the log.
    record: EpochRecord,
    /// The entries that the bucket has of the log's history.
    timeline: Timeline,
    log_first: LogIndex,
    /// The bases from which a view can reach the log, the newest first.
    bases: Vec<BaseName>,
}

impl<'a> ViewFill<'a> {
    /// Fails if the log is that of another database.
    pub fn new(
        env: &'a Env,
        bucket: &'a Bucket,
        catalog: &Catalog,
        log: &RunningLog,
    ) -> Result<ViewFill<'a>> {
        let RunningLog { history, end } = log;
        let record = catalog.epochs.values().find(|record| descends_from(history, record.log));
        let mut record = record.ok_or_else(|| other_log(bucket.url()))?.clone();
        record.epochs.clone_from(&history.epochs);
        let timeline = catalog.timeline(&history.epochs);

        let reaches_log = |base: &BaseName| {
            let shared =
                shared_up_to(&history.epochs, base.version.epoch).map(|shared| shared.min(*end));
            let run = timeline.runs.iter().find(|run| run.bases.contains(base));
            let reach = run.map_or(base.after, |run| run.last());
            Some(base.version.index) <= shared && history.first <= reach.next()
        };
        let bases = catalog.bases.iter().rev().copied().filter(reaches_log).collect();
        Ok(ViewFill { env, bucket, record, timeline, log_first: history.first, bases })
    }

    pub fn has_base(&self) -> bool {
        !self.bases.is_empty()
    }

    /// Fills the view, or continues an attempt that has failed.
    pub async fn run(&self, view: &ViewOptions, progress: &Progress) -> Result<()> {
        let target = ViewTarget::of(view);
        let is_empty = target.open_when_closed(self.env).await?.progress().applied == LogIndex(0);
        if is_empty {
            self.fetch_any_base(&target, progress).await?;
        }

        let store = target.open_when_closed(self.env).await?;
        let needs_log_after =
            checkpoint::version(&store.snapshot())?.map_or(LogIndex(0), |at| at.index);
        let applied = store.progress().applied;
        drop(store);
        if needs_log_after.next() < self.log_first {
            let last = applied.max(LogIndex(self.log_first.0 - 1));
            self.replay(view, needs_log_after, last, progress).await?;
            target.open_when_closed(self.env).await?;
        }
        Ok(())
    }

    async fn fetch_any_base(&self, target: &ViewTarget, progress: &Progress) -> Result<()> {
        let sizes = list_parts(self.env, self.bucket).await?;
        let mut faults = BTreeSet::new();
        for base in &self.bases {
            match self.fetch_base(base, &sizes, target, progress).await {
                Err(error) if is_unusable_object(&error) => {
                    tracing::warn!("the base of version {} cannot be used: {error}", base.version);
                    faults.insert(error.to_string());
                    remove(self.env, &target.scratch(), &target.store).await?;
                }
                outcome => return outcome,
            }
        }

        Err(ContinuousError::NotRestorable(format!(
            "no base that leads to the restored version can be read: {}. Put such an object back \
             from a copy or an earlier version of the bucket, or give the --key that it needs, \
             and start this node again. Otherwise start all nodes with empty directories, and \
             with a --to that has another base: `beam verify-backup {}` lists all damage",
            Vec::from_iter(faults).join("; "),
            self.bucket.url()
        )))
    }

    /// `sizes` has all parts of the bucket. A base that lacks a part fails before anything is
    /// fetched.
    async fn fetch_base(
        &self,
        base: &BaseName,
        sizes: &Parts,
        target: &ViewTarget,
        progress: &Progress,
    ) -> Result<()> {
        let ViewFill { env, bucket, .. } = *self;
        let manifest = Manifest::read(env, bucket, base, BASES).await?;
        let images = images_for(&manifest, &target.serves);
        let mut total_bytes = 0;
        for part in images.iter().flat_map(|image| &image.files).flat_map(FileRecord::parts) {
            total_bytes += sizes.get(&part.object).ok_or_else(|| bucket.missing(&part.object))?;
        }

        // Only a view that gets the files of an image keeps the parts that an earlier attempt has
        // fetched.
        let store = target.open_when_closed(env).await?;
        let missing_bytes = match images[..] {
            [image] if image.serves == target.serves => {
                let (_, parts) = missing_parts(env, &store, image).await?;
                parts.iter().flatten().map(|part| sizes[&part.object]).sum()
            }
            _ => total_bytes,
        };
        drop(store);

        let metered = progress.follow(bucket, total_bytes - missing_bytes, total_bytes);
        restore_view(env, &metered, base, target).await?;
        tracing::info!("this view is restored from the base of version {}", base.version);
        Ok(())
    }

    /// Applies the bucket's entries after one index up to another, so that the view needs none of
    /// them from the log.
    async fn replay(
        &self,
        view: &ViewOptions,
        after: LogIndex,
        last: LogIndex,
        progress: &Progress,
    ) -> Result<()> {
        let total_bytes = self.timeline.runs.iter().map(|run| run.bytes_between(after, last)).sum();
        let bucket = progress.follow(self.bucket, 0, total_bytes);
        let mut reader =
            ChunkReader::new(self.env, &bucket, &self.record, self.timeline.clone(), after.next());

        let (sender, mut receiver) = mpsc::channel(1);
        let frames = stream::poll_fn(move |context| receiver.poll_recv(context));
        let replay =
            Replay::start(self.env, ViewOptions { scan_every: None, ..view.clone() }, frames)
                .await?;
        let feeding = async {
            while let Some((first, entries)) = reader.next(last).await? {
                let frame = Entries { epoch: self.record.epoch(), committed: last, first, entries };
                // A view that takes no more entries reports why.
                if sender.send(frame).await.is_err() {
                    break;
                }
            }
            Ok(())
        };
        let saving = async {
            let saved = replay.save_checkpoint(last).await;
            saved.map_err(|error| ContinuousError::Interrupted(error.to_string()))
        };

        let outcome = futures::future::try_join(feeding, saving).await;
        replay.stop().await?;
        outcome.map(drop)
    }
}

/// The images that [`restore_view`] fetches for a view with these ranges.
fn images_for<'a>(manifest: &'a Manifest, serves: &[Served]) -> Vec<&'a ImageRecord> {
    if let Some(image) = manifest.images.iter().find(|image| image.serves == serves) {
        return vec![image];
    }
    let holders: Vec<&[Served]> = manifest.images.iter().map(|image| &image.serves[..]).collect();
    let needed: BTreeSet<usize> =
        split_among(serves, &holders).into_iter().flatten().map(|(holder, _)| holder).collect();
    needed.into_iter().map(|holder| &manifest.images[holder]).collect()
}
