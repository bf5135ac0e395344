//! Fetches the cuts that views with other ranges write for this one.

use super::image::{Fetcher, ImageError, invalid};
use crate::StoreTarget;
use beam_remote::copy::error::{COPY_WITHIN, SILENCE_MAX, silent};
use beam_remote::copy::progress::Unfinished;
use beam_remote::copy::receive::{Cuts, Fetched, ReceivedCut};
use beam_remote::view::{Asking, View, Views};
use beam_store::{DatabaseCut, Download, LAYOUT, StorageError, Store};
use beam_wire::env::Env;
use beam_wire::message::view::{CutChunk, Served, ViewCut};
use beam_wire::probe::{Branch, reached};
use beam_wire::{DatabaseId, Version};
use futures::StreamExt;
use futures::future::BoxFuture;

/// About how many facts a block of a segment has.
const FACTS_PER_BLOCK: u64 = 16_384;

/// Gets cuts into a store.
pub struct CutCopy<'a, V> {
    pub env: &'a Env,
    pub views: &'a V,
    pub store: &'a Store,
    /// The ranges of the store.
    pub serves: &'a [Served],
    /// Is called with about how many more facts were cut or fetched. Each counts as half of a copy.
    pub report: &'a (dyn Fn(u64) + Sync),
}

/// The files of a cut, and what its source has said about them.
pub type CutFiles = Vec<DatabaseCut<Download>>;

impl<V: Views> CutCopy<'_, V> {
    async fn fetch_files(
        &self,
        source: &View,
        at: Version,
        wanted: Vec<Served>,
    ) -> Result<CutFiles, ImageError> {
        let CutCopy { env, views, store, serves, report } = *self;
        let request = ViewCut {
            serves: source.status.serves.clone(),
            layout: LAYOUT,
            at,
            wanted,
            receiver: serves.to_vec(),
        };
        // The source keeps the files for as long as this call is open.
        let mut chunks = views.call(source, Asking::Copy, request, env.now() + COPY_WITHIN);

        let mut files = Vec::new();
        // Each database, with the number of files up to its last one.
        let mut summaries = Vec::new();
        let mut cut_blocks = 0;
        loop {
            let chunk = env.timeout(SILENCE_MAX, chunks.next()).await.map_err(|_| silent())?;
            match chunk.ok_or_else(|| invalid("an incomplete cut"))?? {
                CutChunk::Working(blocks) => {
                    // The source reads all rows before its first block, which is progress, too.
                    report((blocks.saturating_sub(cut_blocks) * FACTS_PER_BLOCK / 2).max(1));
                    cut_blocks = blocks;
                }
                CutChunk::Segment(file) if file.is_valid() => files.push(file),
                CutChunk::Segment(_) => return Err(invalid("invalid hashes of a file").into()),
                CutChunk::Database(database, summary) => {
                    summaries.push((database, files.len(), summary))
                }
                CutChunk::End(summary) => {
                    break summaries.push((DatabaseId::DEFAULT, files.len(), summary));
                }
            }
        }

        let into = store.clone();
        let downloads = env.blocking(move || into.add_downloads(&files)).await?;
        for download in &downloads {
            let sources = std::slice::from_ref(source);
            Fetcher { env, views, store }
                .fetch_file(download, sources, || report(FACTS_PER_BLOCK / 2))
                .await?;
        }

        let mut first = 0;
        let cut = |(database, end, summary)| {
            let files = downloads[std::mem::replace(&mut first, end)..end].to_vec();
            DatabaseCut { database, files, summary }
        };
        Ok(summaries.into_iter().map(cut).collect())
    }
}

impl<V: Views> Cuts<StoreTarget> for CutCopy<'_, V> {
    type Files = CutFiles;

    fn fetch<'a>(
        &'a self,
        source: &'a View,
        at: Version,
        wanted: Vec<Served>,
    ) -> BoxFuture<'a, Result<Fetched<CutFiles>, StorageError>> {
        Box::pin(async move {
            match self.fetch_files(source, at, wanted).await {
                Ok(files) => {
                    let oldest =
                        files.iter().map(|cut| cut.summary.oldest).min().unwrap_or_default();
                    Ok(Ok(ReceivedCut { oldest, files }))
                }
                Err(ImageError::Source(why)) => Ok(Err(why)),
                Err(ImageError::Storage(error)) => Err(error),
            }
        })
    }

    fn adopt(
        &self,
        files: CutFiles,
        progress: Unfinished,
    ) -> BoxFuture<'_, Result<(), StorageError>> {
        reached(Branch::ViewCopiedCut);
        let store = self.store.clone();
        Box::pin(self.env.blocking(move || store.adopt_cut(files, &progress)))
    }
}
