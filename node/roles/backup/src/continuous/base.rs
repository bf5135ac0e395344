//! Writes a base: the images of views that together hold all data.
//!
//! The files of a view never change, so a base uploads only those that no earlier base has. That
//! works best if it is taken from the same views each time, since each replica merges its files in
//! its own way.

use super::catalog::{Parts, list_parts};
use super::image::{FileRecord, ImageRecord, Manifest, Part, split_among};
use super::names::{BASES, BaseName, TWIN, new_id, time_of_id};
use super::pins::{self, Pin, Root};
use super::uploads::Uploads;
use super::{CLOCK_SKEW_MAX, ContinuousError, Result, now};
use crate::bucket::Bucket;
use beam_remote::copy::replicas::usable;
use beam_remote::view::{Asking, View, Views};
use beam_store::LAYOUT;
use beam_view::restore::{Description, describe, fetch_block};
use beam_wire::command::STAMP_FORMAT;
use beam_wire::env::Env;
use beam_wire::message::log::LogIdentity;
use beam_wire::message::view::{Served, ViewSave, ViewState};
use beam_wire::{CallError, Code, Epoch, LogIndex, Name, Range, Space, Timestamp, Version};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

/// A view answers within five seconds.
const SAVE_WITHIN: Duration = Duration::from_secs(10);
/// Blocks that are requested from one view at a time, as by a new replica.
const BLOCKS_IN_FLIGHT: usize = 8;
/// Parts of one image under way: one is read from the view while the other is uploaded.
const PARTS_IN_FLIGHT: usize = 2;
/// A view keeps the files of an image for three minutes after a request, and a part may take longer
/// over a slow link.
const RENEW_IMAGE_EVERY: Duration = Duration::from_secs(60);
/// The newest bases and pins whose parts are used again.
const LENDERS_MAX: usize = 4;

/// A base that was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredBase {
    /// The name of the base.
    pub name: BaseName,
    /// The size of its parts in the bucket.
    pub bytes: u64,
    /// The size of those that were uploaded for it.
    pub uploaded_bytes: u64,
}

/// What a base is taken from, and for.
pub struct BaseWriter<'a, V> {
    pub env: &'a Env,
    pub bucket: &'a Bucket,
    pub views: &'a V,
    pub log: LogIdentity,
    pub epoch: Epoch,
    /// The bucket has, or is getting, all entries from this one on.
    pub first: LogIndex,
    /// The base shares only the parts that were uploaded from this time on; none to share all.
    pub shares_since: Option<Timestamp>,
    pub uploads: &'a Uploads,
}

impl<V: Views> BaseWriter<'_, V> {
    /// Writes a base. `archived` returns once the bucket has the entries up to a version. Views
    /// that fail are added to `avoided`, and come last in the next attempt.
    pub async fn write<F>(
        &self,
        avoided: &mut BTreeSet<Name>,
        archived: impl FnOnce(Version) -> F,
    ) -> Result<StoredBase>
    where
        F: Future<Output = Result<()>>,
    {
        let BaseWriter { env, bucket, .. } = *self;
        let lenders = self.lenders().await?;
        let sources = self.sources(lenders.first().map(|(_, manifest)| manifest), avoided)?;
        let mut blame = |(node, error): (Name, ContinuousError)| {
            if matches!(error, ContinuousError::Cluster(_)) {
                // Once all have failed, each gets another turn.
                if !avoided.insert(node.clone()) {
                    *avoided = BTreeSet::from([node.clone()]);
                }
                return ContinuousError::Interrupted(format!(
                    "{node} does not send its files: {error}"
                ));
            }
            error
        };
        let described = sources.iter().map(|view| of_node(view, self.describe(view)));
        let descriptions = try_join_all(described).await.map_err(&mut blame)?;
        let name = self.name(&descriptions)?;
        let mut manifest = self.manifest(&sources, descriptions, name.id);
        let mut sizes = list_parts(env, bucket).await?;
        let may_share =
            |id| self.shares_since.is_none_or(|since| is_uploaded_since(env, id, since));
        let relies_on = borrow_parts(&mut manifest, &lenders, &sizes, may_share);

        let pin = Pin { env, bucket, name, manifest: &manifest };
        pin.write(&relies_on).await?;
        // Two images may have the same file.
        let mut claimed = BTreeSet::new();
        let mut is_new =
            |part: &Part| !sizes.contains_key(&part.object) && claimed.insert(part.object.clone());
        let mut uploads = Vec::new();
        for (view, image) in sources.iter().zip(&manifest.images) {
            let parts = image
                .files
                .iter()
                .flat_map(|file| file.parts().into_iter().map(move |part| (file, part)));
            uploads.push(of_node(
                view,
                self.upload(view, parts.filter(|(_, part)| is_new(part)).collect()),
            ));
        }
        let uploaded = pin.hold(try_join_all(uploads)).await.map_err(blame)?.concat();
        pin.hold(archived(name.version)).await?;
        for object in [name.object(), name.object() + TWIN] {
            bucket.put_value(env, &object, &manifest).await?;
        }

        let uploaded_bytes = uploaded.iter().map(|(_, bytes)| bytes).sum();
        sizes.extend(uploaded);
        let bytes = manifest.objects().filter_map(|object| sizes.get(&object)).sum();
        Ok(StoredBase { name, bytes, uploaded_bytes })
    }

    /// The newest base, and then the newest other bases and pins, if they have the bucket's keys. A
    /// pin may be that of an interrupted base. The newest base comes first, because it may have
    /// replaced damaged parts.
    async fn lenders(&self) -> Result<Vec<(Root, Manifest)>> {
        let mut roots = pins::roots(self.env, self.bucket).await?;
        let newest = roots
            .iter()
            .rfind(|(folder, name)| *folder == BASES && name.version.epoch <= self.epoch)
            .copied();
        roots.sort_by_key(|root| (Some(*root) == newest, root.1));
        let complete: BTreeSet<u64> =
            roots.iter().filter(|(folder, _)| *folder == BASES).map(|(_, base)| base.id).collect();
        roots.retain(|(folder, name)| *folder == BASES || !complete.contains(&name.id));
        let mut lenders = Vec::new();
        for root in roots.into_iter().rev().take(LENDERS_MAX) {
            match pins::manifest_of(self.env, self.bucket, &root).await {
                Ok(Some(manifest)) if manifest.keys == self.bucket.keys().ids() => {
                    lenders.push((root, manifest))
                }
                Ok(_) => {}
                Err(error) if error.is_wrong_key() => {}
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => tracing::warn!("the new base shares no files with this one: {error}"),
            }
        }
        Ok(lenders)
    }

    /// Views that together hold everything: those of the last base if possible, else near ones.
    fn sources(&self, last: Option<&Manifest>, avoided: &BTreeSet<Name>) -> Result<Vec<View>> {
        let mut views = usable(&self.views.table(), self.first);
        views.retain(|view| view.status.epoch == Some(self.epoch));
        let was_source = |view: &View| {
            last.is_some_and(|last| last.images.iter().any(|image| image.node == view.node))
        };
        views.sort_by_key(|view| {
            let is_leaving = view.status.state != ViewState::Serving;
            (avoided.contains(&view.node), is_leaving, !was_source(view), !view.home)
        });
        let everything = Space::ALL.map(|space| Served { space, range: Range::ALL });
        let holders: Vec<&[Served]> = views.iter().map(|view| &view.status.serves[..]).collect();
        let pieces = split_among(&everything, &holders).ok_or_else(|| {
            ContinuousError::Interrupted(
                "no views that respond hold all partitions: see `beam status`".into(),
            )
        })?;
        let chosen: BTreeSet<usize> = pieces.into_iter().map(|(holder, _)| holder).collect();
        Ok(chosen.into_iter().map(|holder| views[holder].clone()).collect())
    }

    /// The image of a view. With a new verdict checkpoint, it needs few entries before its version.
    async fn describe(&self, view: &View) -> Result<Description> {
        let mut saved = self.views.call(view, Asking::Copy, ViewSave, self.env.now() + SAVE_WITHIN);
        if let Ok(Some(Err(why))) = self.env.timeout(SAVE_WITHIN, saved.next()).await {
            tracing::info!(
                "{} writes no verdict checkpoint, so its last one is used: {why}",
                view.node
            );
        }
        let description = describe(self.env, self.views, view).await?;
        let epoch = description.image.progress().rules.as_ref().map(|rules| rules.epoch);
        if epoch != Some(self.epoch) || description.needs_log_after.next() < self.first {
            return Err(CallError::elsewhere(
                Code::Ahead,
                "what it has saved is older than the backup's log",
            )
            .into());
        }
        Ok(description)
    }

    fn name(&self, descriptions: &[Description]) -> Result<BaseName> {
        let progress = || descriptions.iter().map(|description| description.image.progress());
        let applied = || progress().map(|progress| progress.applied);
        // Other partitions are made of several images, at one version.
        if descriptions.iter().map(|description| description.image.oldest_of_all()).max()
            > applied().min()
        {
            let why = "the views are further apart than their history: let them catch up, or \
                       raise [view] history";
            return Err(ContinuousError::Interrupted(why.into()));
        }
        Ok(BaseName {
            time: now(self.env),
            version: Version { epoch: self.epoch, index: applied().max().unwrap_or_default() },
            after: descriptions
                .iter()
                .map(|description| description.needs_log_after)
                .min()
                .unwrap_or_default(),
            has_times: progress()
                .flat_map(|progress| &progress.rules)
                .any(|rules| rules.format >= STAMP_FORMAT),
            id: new_id(self.env),
        })
    }

    fn manifest(&self, sources: &[View], descriptions: Vec<Description>, id: u64) -> Manifest {
        let image = |(view, description): (&View, Description)| ImageRecord {
            node: view.node.clone(),
            serves: view.status.serves.clone(),
            applied: description.image.progress().applied,
            state: description.manifest,
            files: description
                .files
                .into_iter()
                .map(|hashes| FileRecord::new(hashes, id))
                .collect(),
        };
        let images = sources.iter().zip(descriptions).map(image).collect();
        Manifest { layout: LAYOUT, log: self.log, keys: self.bucket.keys().ids(), images }
    }

    /// Copies parts from a view to the bucket. Returns their names and sizes.
    async fn upload(
        &self,
        view: &View,
        parts: Vec<(&FileRecord, Part)>,
    ) -> Result<Vec<(String, u64)>> {
        let Some(&(any_file, _)) = parts.first() else { return Ok(Vec::new()) };
        let blocks = parts
            .iter()
            .flat_map(|(file, part)| part.blocks.clone().map(|block| file.hashes.block(block)));
        let bucket =
            self.uploads.begin(self.bucket, blocks.map(|block| block.end - block.start).sum());
        let uploads: Vec<_> = parts
            .into_iter()
            .map(|(file, part)| self.upload_part(&bucket, view, file, part))
            .collect();
        tokio::select! { biased;
            uploaded = stream::iter(uploads).buffered(PARTS_IN_FLIGHT).try_collect() => uploaded,
            never = self.renew_image(view, any_file) => match never {},
        }
    }

    async fn renew_image(&self, view: &View, file: &FileRecord) -> Infallible {
        loop {
            self.env.sleep(RENEW_IMAGE_EVERY).await;
            if let Err(error) =
                fetch_block(self.env, self.views, view, (&file.hashes, file.hashes.id()), 0).await
            {
                tracing::info!("{} may not keep the files of the base: {error}", view.node);
            }
        }
    }

    async fn upload_part(
        &self,
        bucket: &Bucket,
        view: &View,
        file: &FileRecord,
        part: Part,
    ) -> Result<(String, u64)> {
        let file = (&file.hashes, file.hashes.id());
        let blocks: Vec<_> =
            part.blocks.map(|block| fetch_block(self.env, self.views, view, file, block)).collect();
        let blocks: Vec<_> = stream::iter(blocks).buffered(BLOCKS_IN_FLIGHT).try_collect().await?;
        let bytes = bucket.put(self.env, &part.object, blocks.concat()).await?;
        Ok((part.object, bytes))
    }
}

/// Whether the part with an id was uploaded from some time on. A time in the future is that of a
/// wrong clock, or of format 1.
pub fn is_uploaded_since(env: &Env, id: u64, since: Timestamp) -> bool {
    (since..=now(env).after(CLOCK_SKEW_MAX)).contains(&time_of_id(id))
}

/// Adds the node of a view to an error.
#[expect(clippy::result_large_err, reason = "a base calls this twice for each view")]
async fn of_node<T>(
    view: &View,
    work: impl Future<Output = Result<T>>,
) -> std::result::Result<T, (Name, ContinuousError)> {
    work.await.map_err(|error| (view.node.clone(), error))
}

/// Makes a manifest name the parts that the bucket has already. Returns the roots that keep them.
fn borrow_parts(
    manifest: &mut Manifest,
    lenders: &[(Root, Manifest)],
    existing: &Parts,
    may_share: impl Fn(u64) -> bool,
) -> Vec<Root> {
    let mut offers = BTreeMap::new();
    for (root, lender) in lenders {
        for file in lender.files() {
            let id = file.hashes.id();
            for (number, (part, offered)) in file.parts().iter().zip(&file.parts).enumerate() {
                if existing.contains_key(&part.object) && may_share(*offered) {
                    offers.entry((id, number)).or_insert((*root, *offered));
                }
            }
        }
    }
    let mut relies_on = BTreeSet::new();
    for file in manifest.images.iter_mut().flat_map(|image| &mut image.files) {
        let id = file.hashes.id();
        for (number, part) in file.parts.iter_mut().enumerate() {
            if let Some((root, offered)) = offers.get(&(id, number)) {
                relies_on.insert(*root);
                *part = *offered;
            }
        }
    }
    relies_on.into_iter().collect()
}
