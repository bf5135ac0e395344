//! Creates a log or a view from a backup.
//!
//! One log node finds the `goal`, gets the entries from a base up to there, and begins a new epoch
//! ([`restore_log`]). Each view then asks that log what it continues, chooses a base that fits
//! (`fill`), and fetches it ([`restore_view`]). So only one node needs to know the goal.

mod fill;
mod goal;

pub(crate) use fill::ViewFill;
pub(crate) use goal::choose_point;

use super::catalog::{Catalog, Point, Run, Timeline};
use super::chunks::ChunkReader;
use super::image::{FileRecord, ImageRecord, Manifest, Part, split_among};
use super::names::{BASES, BaseName};
use super::pins::Pin;
use super::{ContinuousError, Result};
use crate::bucket::{Bucket, BucketError};
use crate::restore::identity::new_epoch_after;
use crate::restore::{NewLog, Relation, Restored};
use beam_log::recovery::new_epoch::NewEpoch;
use beam_log::recovery::restore::RestoredLog;
use beam_log::storage::error::StoreError;
use beam_remote::copy::target::{CopyDestination as _, wait_for_room};
use beam_store::{
    CutOrder, Download, HeldRanges, Image, OpenError, Reserve, StorageError, Store, StoreOptions,
};
use beam_view::restore::copy_checkpoint;
use beam_view::{StoreTarget, ViewError, ViewOptions};
use beam_wire::env::Env;
use beam_wire::message::view::Served;
use beam_wire::{LogIndex, Name, Version};
use futures::{StreamExt, TryStreamExt, stream};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Parts that are fetched at once: 64 MiB.
const PARTS_IN_FLIGHT: usize = 8;
/// A merge that is under way ends before its store closes.
const CLOSED_WITHIN: Duration = Duration::from_secs(600);
const CLOSING_PAUSE: Duration = Duration::from_millis(20);

/// Writes the log that leads from a point's base to the point, on an empty disk, and begins a new
/// epoch after it.
pub async fn restore_log(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    point: &Point,
    target: NewLog,
    relation: Relation,
) -> Result<Restored> {
    let NewLog { disk, options, node, body } = target;
    let (first, kept) = (point.base.after.next(), point.index);
    let epoch =
        new_epoch_after(env, catalog.epochs.keys().copied().fold(point.record.epoch(), Ord::max));
    let new_epoch = NewEpoch { epoch, raft_id: env.random_u64(), node, body };
    let epochs = point.record.epochs.iter().filter(|start| start.kept < kept).copied().collect();
    let identity = relation.identity(Some(point.record.log), epoch);
    let files = disk.clone();
    let writing = async {
        let mut log = env
            .blocking(move || {
                RestoredLog::create(files, options, first, epochs, identity, new_epoch)
            })
            .await?;
        let mut reader = ChunkReader::new(
            env,
            bucket,
            &point.record,
            Timeline { runs: vec![point.run.clone()] },
            first,
        );
        let mut last = point.base.after;
        while let Some((_, entries)) =
            reader.next(kept).await.map_err(|error| with_advice(error, point, last))?
        {
            last = LogIndex(last.0 + entries.len() as u64);
            log = env.blocking(move || log.append(entries)).await?;
        }
        env.blocking(move || log.finish(kept)).await?;
        if let Some(newest) = catalog.newest().filter(|_| relation != Relation::Copy) {
            let files = disk.clone();
            let url = bucket.url().to_owned();
            env.blocking(move || beam_log::expect_backup(&*files, epoch, url, newest)).await?;
        }
        Ok(disk.settled().await.map_err(StoreError::from)?)
    };
    match Manifest::read(env, bucket, &point.base, BASES).await {
        Ok(manifest) => pinned(env, bucket, &point.base, &manifest, writing).await?,
        // The views of a standby need no base, and other views choose theirs.
        Err(fault) if is_unusable_object(&fault) => Box::pin(writing).await?,
        Err(error) => return Err(error),
    }
    Ok(Restored { first, kept, epoch })
}

/// Adds to the error of the chunk after `last` what can be restored without that chunk.
fn with_advice(error: ContinuousError, point: &Point, last: LogIndex) -> ContinuousError {
    if !is_unusable_object(&error) || point.run.bases.iter().all(|base| base.version.index > last) {
        return error;
    }
    let version = Version { index: last, ..point.version() };
    ContinuousError::NotRestorable(format!(
        "{error}. To restore the entries before that object, and give up the later ones, start \
         with --to {version}"
    ))
}

/// Whether one object is at fault, rather than the bucket or a disk.
fn is_unusable_object(error: &ContinuousError) -> bool {
    error.is_damage() || error.is_wrong_key()
}

impl Run {
    /// The size of the chunks that have the entries after one index up to another.
    pub(crate) fn bytes_between(&self, after: LogIndex, last: LogIndex) -> u64 {
        self.spans
            .iter()
            .filter(|span| after < span.last && span.first <= last)
            .map(|span| span.bytes)
            .sum()
    }
}

/// A view to be restored.
#[derive(Clone, Debug)]
pub struct ViewTarget {
    /// The cluster of the view.
    pub cluster: Name,
    /// The ranges of the view, ascending.
    pub serves: Vec<Served>,
    /// The directory of the view.
    pub directory: PathBuf,
    /// How it is stored.
    pub store: StoreOptions,
}

impl ViewTarget {
    /// The view with these options.
    pub fn of(view: &ViewOptions) -> ViewTarget {
        let ViewOptions { cluster, mut serves, directory, store, .. } = view.clone();
        serves.sort_unstable();
        ViewTarget { cluster, serves, directory, store }
    }

    /// Whether some views together hold all its ranges.
    pub fn is_covered_by(&self, views: &[&[Served]]) -> bool {
        split_among(&self.serves, views).is_some()
    }

    /// Opens its store, and discards what an interrupted restore or copy has left that cannot be
    /// continued.
    pub async fn open(&self, env: &Env) -> Result<Store> {
        let ViewTarget { cluster, serves, directory, store: options } = self.clone();
        let open = move || {
            let store = beam_migrate::open(&directory, &cluster, &serves, &options)?;
            if !store.has_unfinished_rollback() && !store.has_unfinished_copy() {
                return Ok(store);
            }
            drop(store);
            Store::discard(&directory)?;
            beam_migrate::open(&directory, &cluster, &serves, &options)
        };
        Ok(env.blocking(open).await?)
    }

    /// As [`ViewTarget::open`], for a store that the tasks of an earlier step may hold for a
    /// moment.
    pub(super) async fn open_when_closed(&self, env: &Env) -> Result<Store> {
        let give_up = env.now() + CLOSED_WITHIN;
        loop {
            match self.open(env).await {
                Err(ContinuousError::View(ViewError::Open(OpenError::InUse { .. })))
                    if env.now() < give_up => {}
                opened => return opened,
            }
            env.sleep(CLOSING_PAUSE).await;
        }
    }

    /// The directory for an image with other ranges than its own.
    fn scratch(&self) -> PathBuf {
        self.directory.join("restoring")
    }
}

/// Fills an empty view from a base. If it is interrupted, the view stays empty, and the next
/// attempt fetches only what is missing.
///
/// A view with the ranges of an image gets its files. Any other is cut from the images that have
/// its ranges.
pub async fn restore_view(
    env: &Env,
    bucket: &Bucket,
    base: &BaseName,
    target: &ViewTarget,
) -> Result<()> {
    let manifest = Manifest::read(env, bucket, base, BASES).await?;
    let filling = async {
        match manifest.images.iter().find(|image| image.serves == target.serves) {
            Some(image) => fetch_image(env, bucket, base, image, target).await.map(drop),
            None => Box::pin(repartition(env, bucket, base, &manifest, target)).await,
        }
    };
    pinned(env, bucket, base, &manifest, filling).await
}

/// Does some work with a base, and keeps pruning away from it meanwhile.
pub(super) async fn pinned<T>(
    env: &Env,
    bucket: &Bucket,
    base: &BaseName,
    manifest: &Manifest,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let pin = Pin { env, bucket, name: BaseName { id: env.random_u64(), ..*base }, manifest };
    match pin.write(&[(BASES, *base)]).await {
        Ok(()) => pin.hold(Box::pin(work)).await,
        Err(ContinuousError::Bucket(error @ BucketError::Request { action: "write", .. })) => {
            tracing::warn!("do not prune the backup until this restore is complete: {error}");
            Box::pin(work).await
        }
        Err(error) => Err(error),
    }
}

/// Makes an empty store what the view of an image was.
pub(super) async fn fetch_image(
    env: &Env,
    bucket: &Bucket,
    base: &BaseName,
    record: &ImageRecord,
    target: &ViewTarget,
) -> Result<Store> {
    let image = Image::decode(&record.state, record.files.len());
    let image = image
        .ok_or_else(|| bucket.unreadable(&base.object(), "is damaged: it has an invalid image"))?;
    let store = target.open(env).await?;
    let (downloads, missing) = missing_parts(env, &store, record).await?;
    let mut fetches = Vec::new();
    for ((file, download), parts) in record.files.iter().zip(&downloads).zip(missing) {
        fetches.extend(
            parts.into_iter().map(|part| fetch_part(env, bucket, &store, file, part, download)),
        );
    }
    stream::iter(fetches).buffered(PARTS_IN_FLIGHT).try_collect::<()>().await?;
    let into = store.clone();
    env.blocking(move || into.finish_image(image, &downloads)).await?;
    Ok(store)
}

/// Begins or resumes the download of each file of an image. Returns the downloads, and the parts
/// that each lacks.
async fn missing_parts(
    env: &Env,
    store: &Store,
    record: &ImageRecord,
) -> Result<(Vec<Download>, Vec<Vec<Part>>)> {
    let store = store.clone();
    let files = record.files.clone();
    let begin = move || {
        store.remove_checkpoint()?;
        let hashes: Vec<_> = files.iter().map(|file| file.hashes.clone()).collect();
        let downloads = store.downloads(&hashes)?;

        let mut missing = Vec::new();
        for (file, download) in files.iter().zip(&downloads) {
            let blocks = BTreeSet::from_iter(download.missing()?);
            let mut parts = file.parts();
            parts.retain(|part| blocks.range(part.blocks.clone()).next().is_some());
            missing.push(parts);
        }
        Ok::<_, StorageError>((downloads, missing))
    };
    Ok(env.blocking(begin).await?)
}

async fn fetch_part(
    env: &Env,
    bucket: &Bucket,
    store: &Store,
    file: &FileRecord,
    part: Part,
    download: &Download,
) -> Result<()> {
    wait_for_room(env, || store.has_room(Reserve::Copying)).await;
    let bytes = bucket.get(env, &part.object).await?;
    let (download, start) = (download.clone(), file.hashes.block(part.blocks.start).start);
    let write = move || {
        for block in part.blocks {
            let range = download.hashes().block(block);
            let found = bytes
                .get((range.start - start) as usize..(range.end - start) as usize)
                .unwrap_or_default();
            if !download.put(block, found)? {
                return Ok(false);
            }
        }
        Ok::<_, StorageError>(true)
    };
    match env.blocking_aside(write).await? {
        true => Ok(()),
        false => {
            Err(bucket.unreadable(&part.object, "is damaged: it is not what its base says").into())
        }
    }
}

/// Fills a view with cuts. It fetches one image at a time, the oldest first, and reads all of them
/// at the version of that one.
async fn repartition(
    env: &Env,
    bucket: &Bucket,
    base: &BaseName,
    manifest: &Manifest,
    target: &ViewTarget,
) -> Result<()> {
    let holders: Vec<&[Served]> = manifest.images.iter().map(|image| &image.serves[..]).collect();
    let pieces = split_among(&target.serves, &holders);
    let pieces = pieces
        .ok_or_else(|| bucket.unreadable(&base.object(), "is damaged: it lacks some ranges"))?;
    let needed: BTreeSet<(LogIndex, usize)> =
        pieces.iter().map(|(holder, _)| (manifest.images[*holder].applied, *holder)).collect();
    let at = needed.first().map_or(base.version.index, |(applied, _)| *applied);

    let store = target.open(env).await?;
    store.begin_rollback();
    let mut oldest = LogIndex(0);
    let directory = target.scratch();
    for (number, (_, holder)) in needed.into_iter().enumerate() {
        let record = &manifest.images[holder];
        remove(env, &directory, &target.store).await?;
        let scratch = ViewTarget {
            serves: record.serves.clone(),
            directory: directory.clone(),
            ..target.clone()
        };
        let image = fetch_image(env, bucket, base, record, &scratch).await?;
        oldest = oldest.max(image.overall_progress().oldest);
        if number == 0 {
            let (from, into) = (image.clone(), store.clone());
            env.blocking(move || copy_checkpoint(&from, &into, at)).await?;
        }

        let wanted = Vec::from_iter(
            pieces.iter().filter(|(of, _)| *of == holder).map(|(_, served)| *served),
        );
        let order =
            CutOrder { at, wanted: HeldRanges::new(&wanted), receiver: store.held().clone() };
        wait_for_room(env, || store.has_room(Reserve::Copying)).await;
        let into = store.clone();
        env.blocking_aside(move || into.add_cut_of(&image.snapshot(), &order)).await?;
    }
    remove(env, &directory, &target.store).await?;
    let at = Version { epoch: base.version.epoch, index: at };
    Ok(env.blocking(move || StoreTarget(store).finish_copy(at, oldest)).await?)
}

/// Deletes the directory of a store. The tasks of a view that has just stopped may hold it for a
/// moment.
pub(super) async fn remove(env: &Env, directory: &Path, options: &StoreOptions) -> Result<()> {
    let give_up = env.now() + CLOSED_WITHIN;
    loop {
        let directory = directory.to_owned();
        let disks = options.disks.clone();
        match env.blocking(move || Store::remove(&directory, true, &*disks)).await {
            Err(OpenError::InUse { .. }) if env.now() < give_up => env.sleep(CLOSING_PAUSE).await,
            removed => return Ok(removed?),
        }
    }
}
