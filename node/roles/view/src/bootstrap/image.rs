//! Copies the image of a replica that holds the same ranges: its files as they are, and its
//! manifest.
//!
//! One replica sends the manifest and names the files. Their blocks come from all replicas that
//! have the same file. If the copy fails, the next one asks for a new image, and fetches only the
//! blocks that are not on the disk yet.

use crate::verdicts::evict::log_needed_after;
use beam_remote::copy::error::{COPY_WITHIN, SILENCE_MAX, silent};
use beam_remote::copy::target::wait_for_room;
use beam_remote::view::{Asking, View, Views};
use beam_store::{Download, Image, LAYOUT, Reserve, Snapshot, StorageError, Store, is_block};
use beam_wire::env::{Env, Size};
use beam_wire::message::view::{FileHashes, ImageChunk, ViewBlock, ViewImage};
use beam_wire::{CallError, Code, LogIndex, codec};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::VecDeque;
use std::time::Duration;

/// Blocks that are requested from one replica at a time: 4 MiB, enough for the default rate at a
/// round trip of 120 ms.
const BLOCKS_IN_FLIGHT: usize = 8;

/// A block may wait for the rate limit behind those of other replicas.
const BLOCK_WITHIN: Duration = Duration::from_secs(60);

/// Why an image was not copied.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The disk that it is written to has failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The replica has failed, or refused.
    #[error(transparent)]
    Source(#[from] CallError),
}

/// The chunks of the image of a saved snapshot: its files, the bytes of its manifest as the values
/// of rows, and the index after which it needs the log.
pub fn chunks_of(saved: &Snapshot) -> Result<Vec<ImageChunk>, StorageError> {
    let mut chunks: Vec<_> =
        saved.files().map(|file| ImageChunk::Segment(file.hashes().clone())).collect();
    let mut manifest = Bytes::from(Image::encode(saved));
    while !manifest.is_empty() {
        let is_long = saved.sizes().is_exceeded(Size::ImageChunkBytes, manifest.len());
        let bytes = manifest.split_to(if is_long {
            saved.sizes().get(Size::ImageChunkBytes)
        } else {
            manifest.len()
        });
        chunks.push(ImageChunk::Rows { table: 0, rows: vec![(Bytes::new(), bytes)] });
    }
    chunks.push(ImageChunk::End { progress: codec::encode(&log_needed_after(saved)?).into() });
    Ok(chunks)
}

/// What a view says of its image: all but the content of its files.
pub struct Description {
    /// The files of the image.
    pub files: Vec<FileHashes>,
    /// The bytes of `image`.
    pub manifest: Vec<u8>,
    /// The state that the files belong to.
    pub image: Image,
    /// The index after which it needs the log.
    pub needs_log_after: LogIndex,
}

/// Asks a view for its image. The view keeps the files for as long as blocks of them are asked for
/// every few minutes.
pub async fn describe(
    env: &Env,
    views: &impl Views,
    source: &View,
) -> Result<Description, CallError> {
    let request = ViewImage { serves: source.status.serves.clone(), layout: LAYOUT };
    let mut chunks = views.call(source, Asking::Copy, request, env.now() + COPY_WITHIN);
    let (mut files, mut manifest) = (Vec::new(), Vec::new());
    loop {
        let chunk = env.timeout(SILENCE_MAX, chunks.next()).await.map_err(|_| silent())?;
        match chunk.ok_or_else(|| invalid("an incomplete image"))?? {
            ImageChunk::Segment(file) if file.is_valid() => files.push(file),
            ImageChunk::Segment(_) | ImageChunk::History(_) => {
                return Err(invalid("invalid hashes of a file"));
            }
            ImageChunk::Rows { rows, .. } => {
                rows.iter().for_each(|(_, bytes)| manifest.extend_from_slice(bytes))
            }
            ImageChunk::End { progress } => {
                let decoded =
                    Image::decode(&manifest, files.len()).zip(codec::decode(&progress).ok());
                let (image, needs_log_after) =
                    decoded.ok_or_else(|| invalid("an invalid manifest"))?;
                return Ok(Description { files, manifest, image, needs_log_after });
            }
        }
    }
}

/// Asks a view for a block of a file, and checks its hash. `id` is that of the file.
pub async fn fetch_block(
    env: &Env,
    views: &impl Views,
    source: &View,
    (file, id): (&FileHashes, [u8; 32]),
    block: usize,
) -> Result<Bytes, CallError> {
    let request = ViewBlock { serves: source.status.serves.clone(), file: id, block: block as u32 };
    let mut replies = views.call(source, Asking::Copy, request, env.now() + BLOCK_WITHIN);
    let bytes = replies.next().await.ok_or_else(|| invalid("no block"))??.bytes;
    if is_block(file, block, &bytes) {
        Ok(bytes)
    } else {
        Err(invalid("a block with a wrong hash"))
    }
}

/// An image whose files are still to be fetched.
pub struct ImageCopy<'a, V> {
    env: &'a Env,
    views: &'a V,
    store: &'a Store,
    files: Vec<FileHashes>,
    image: Image,
    /// The index after which it needs the log.
    pub needs_log_after: LogIndex,
}

impl<'a, V: Views> ImageCopy<'a, V> {
    /// Asks a replica for its image, for an empty store.
    pub async fn begin(
        env: &'a Env,
        views: &'a V,
        source: &View,
        store: &'a Store,
    ) -> Result<Self, ImageError> {
        let Description { files, image, needs_log_after, .. } =
            describe(env, views, source).await?;
        Ok(ImageCopy { env, views, store, files, image, needs_log_after })
    }

    /// Fetches the files from those of `sources` that have them. After each block, `report` is
    /// called with about how many facts it has. Afterwards the store has applied the log up to the
    /// returned index.
    pub async fn finish(
        self,
        sources: &[View],
        mut report: impl FnMut(u64),
    ) -> Result<LogIndex, ImageError> {
        let (files, progress) = (self.files.clone(), self.image.progress().clone());
        let blocks: u64 = files.iter().map(|file| file.blocks.len() as u64).sum();
        let store = self.store.clone();
        let downloads = self.env.blocking(move || store.downloads(&files)).await?;
        for download in &downloads {
            let fetcher = Fetcher { env: self.env, views: self.views, store: self.store };
            fetcher
                .fetch_file(download, sources, || report(progress.facts.div_ceil(blocks)))
                .await?;
        }
        let (store, image) = (self.store.clone(), self.image);
        self.env.blocking(move || store.finish_image(image, &downloads)).await?;
        Ok(progress.applied)
    }
}

/// Fetches files block by block.
pub(super) struct Fetcher<'a, V> {
    pub env: &'a Env,
    pub views: &'a V,
    pub store: &'a Store,
}

impl<V: Views> Fetcher<'_, V> {
    /// Each source gets the next missing block whenever it has sent one, until it fails.
    pub async fn fetch_file(
        &self,
        download: &Download,
        sources: &[View],
        mut report: impl FnMut(),
    ) -> Result<(), ImageError> {
        let (file, found) = (download.hashes().id(), download.clone());
        let mut missing = VecDeque::from(self.env.blocking_aside(move || found.missing()).await?);
        let mut idle: VecDeque<usize> =
            (0..BLOCKS_IN_FLIGHT).flat_map(|_| 0..sources.len()).collect();
        let (mut fetching, mut failure) = (FuturesUnordered::new(), None);
        loop {
            let count = idle.len().min(missing.len());
            for (source, block) in idle.drain(..count).zip(missing.drain(..count)) {
                let fetched = self.fetch_block(download, file, block, &sources[source]);
                fetching.push(async move { (source, block, fetched.await) });
            }
            match fetching.next().await {
                Some((source, _, Ok(()))) => {
                    idle.push_back(source);
                    report();
                }
                Some((source, block, Err(ImageError::Source(why)))) => {
                    idle.retain(|other| *other != source);
                    missing.push_front(block);
                    failure = Some(why);
                }
                Some((.., Err(error))) => return Err(error),
                None if missing.is_empty() => return Ok(()),
                None => return Err(failure.unwrap_or_else(silent).into()),
            }
        }
    }

    async fn fetch_block(
        &self,
        download: &Download,
        file: [u8; 32],
        block: usize,
        source: &View,
    ) -> Result<(), ImageError> {
        wait_for_room(self.env, || self.store.has_room(Reserve::Copying)).await;
        let bytes =
            fetch_block(self.env, self.views, source, (download.hashes(), file), block).await?;
        let download = download.clone();
        self.env.blocking_aside(move || download.put(block, &bytes)).await?;
        Ok(())
    }
}

pub(super) fn invalid(what: &str) -> CallError {
    CallError::elsewhere(Code::Internal, format!("it sent {what}"))
}
