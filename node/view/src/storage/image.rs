//! The *image* of a store: its files, and all that it has in the engine. A store that receives one is then as its source would be
//! after a restart.

use super::download::Download;
use super::error::StorageError;
use super::files::{HISTORY, SEGMENT};
use super::generation::{LAYOUT_1, Table};
use super::layers::Opened;
use super::progress::{Progress, read_progress, write_progress};
use super::snapshot::{Scan, Snapshot};
use super::store::{META_IMAGE, META_PROGRESS, META_UNCOMPARED, Store};
use beam_segments::keys::{Key, Order};
use beam_wire::env::{Size, Sizes};
use beam_wire::message::view::ImageChunk;
use bytes::Bytes;
use fjall::Keyspace;
use std::collections::VecDeque;

/// The number of `meta` in an image. Lower ones are the [`Table`]s of generations; [`Store::image_keyspace`] has the others.
const META: u8 = 4;

/// The keys of `meta` that are sent: those of the checksums.
const CHECKSUM_KEYS: (&[u8], &[u8]) = (b"sum", b"sun");

/// Reads an image, chunk by chunk.
pub struct ImageReader {
    files: VecDeque<ImageChunk>,
    tables: VecDeque<(u8, Scan)>,
    /// None after the last chunk.
    snapshot: Option<Snapshot>,
    sizes: Sizes,
}

impl Snapshot {
    /// Its image; none until the data of layout 1 is folded.
    pub fn image(&self) -> Option<ImageReader> {
        let (layers, all, mut tables) = (self.layers(), Key::prefix(&[]), VecDeque::new());
        if layers.generations[0].number == LAYOUT_1 {
            return None;
        }
        // Oldest first: the receiver puts them into one generation.
        for (generation, table) in layers.generations.iter().flat_map(|g| Table::ALL.map(|table| (g, table))) {
            let rows = generation.range(self.engine(), table, &all, &all);
            let rows = rows.map(|row| row.map(|(key, value)| (key.as_ref().into(), value)));
            tables.push_back((table.number(), Scan::new(self, rows)));
        }
        tables.push_back((META, self.range(&self.store.meta, CHECKSUM_KEYS.0, Some(CHECKSUM_KEYS.1))));
        let others = (META + 1..=u8::MAX).filter_map(|table| Some((table, self.store.image_keyspace(table)?)));
        tables.extend(others.map(|(table, keyspace)| (table, self.range(keyspace, &[], None))));
        let segments = layers.segments.iter().map(|segment| ImageChunk::Segment(segment.file.hashes().clone()));
        let history = layers.history.iter().map(|history| ImageChunk::History(history.file.hashes().clone()));
        Some(ImageReader {
            files: segments.chain(history).collect(),
            tables,
            snapshot: Some(self.clone()),
            sizes: self.sizes().clone(),
        })
    }
}

impl ImageReader {
    /// The next chunk; none after [`ImageChunk::End`].
    pub fn read(&mut self) -> Result<Option<ImageChunk>, StorageError> {
        if let Some(file) = self.files.pop_front() {
            return Ok(Some(file));
        }
        while let Some((table, scan)) = self.tables.front_mut() {
            let rows = scan.chunk(self.sizes.get(Size::ImageChunkBytes))?;
            let bytes: usize = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
            if bytes >= self.sizes.get(Size::ImageChunkBytes) {
                self.sizes.note_reached(Size::ImageChunkBytes);
            }
            if !rows.is_empty() {
                return Ok(Some(ImageChunk::Rows { table: *table, rows }));
            }
            self.tables.pop_front();
        }
        Ok(self.snapshot.take().map(|snapshot| {
            // Compaction ignores snapshots: it may have removed past versions meanwhile.
            let oldest = snapshot.progress().oldest.max(snapshot.prunable());
            ImageChunk::End { progress: write_progress(&Progress { oldest, ..snapshot.progress().clone() }).into() }
        }))
    }
}

impl Progress {
    /// Reads [`ImageChunk::End`]. None if it is invalid, or the image took longer than its source keeps history.
    pub fn of_image(progress: &[u8]) -> Option<Progress> {
        read_progress(Some(progress.into())).ok().filter(|progress| progress.oldest <= progress.applied)
    }
}

impl Store {
    /// Whether it has a part of an image. It must then be discarded, which keeps its [`Download`]s.
    pub fn has_unfinished_image(&self) -> Result<bool, StorageError> {
        Ok(self.meta.contains_key(META_IMAGE)?)
    }

    /// Adds rows of an image to an empty store. Returns false, and adds none, if an image has no such rows.
    pub fn put_image_rows(&self, table: u8, rows: &[(Bytes, Bytes)]) -> Result<bool, StorageError> {
        let (mut batch, snapshot) = (self.db.batch(), self.snapshot());
        batch.insert(&self.meta, META_IMAGE, []);
        for (key, value) in rows.iter().map(|(key, value)| (&key[..], &value[..])) {
            match (Table::ALL.get(usize::from(table)), self.image_keyspace(table), Key::from_bytes(key)) {
                _ if key.is_empty() || key.len() > usize::from(u8::MAX) => return Ok(false),
                (Some(table), _, Ok(key)) => snapshot.layers().active().put(&mut batch, *table, &key, value.into()),
                (_, Some(keyspace), _) if table != META || key.starts_with(CHECKSUM_KEYS.0) => {
                    batch.insert(keyspace, key, value);
                }
                _ => return Ok(false),
            }
        }
        self.writer().commit(batch, None)?;
        self.throttle().map(|()| true)
    }

    /// Completes an image with its files, durably.
    pub fn finish_image(
        &self,
        segments: &[Download],
        history: Option<&Download>,
        progress: &Progress,
    ) -> Result<(), StorageError> {
        let (mut writer, mut batch) = (self.writer(), self.db.batch());
        let mut layers = writer.layers();
        let segment = |download: &Download| Opened::segment(download.finish(SEGMENT)?, &self.memory);
        layers.segments = segments.iter().map(segment).collect::<Result<_, _>>()?;
        layers.history = history.map(|download| Opened::history(download.finish(HISTORY)?)).transpose()?;
        self.files.disk.sync_dir()?;
        batch.insert(&self.meta, META_PROGRESS, write_progress(progress));
        batch.insert(&self.meta, META_UNCOMPARED, META_IMAGE);
        batch.remove(&self.meta, META_IMAGE);
        writer.commit(batch, Some(layers))?;
        self.persist()
    }

    /// Whether its checksums came with an image, and have not been compared with its data since.
    pub fn awaits_scan(&self) -> Result<bool, StorageError> {
        Ok(self.meta.get(META_UNCOMPARED)?.is_some_and(|value| !value.is_empty()))
    }

    fn image_keyspace(&self, table: u8) -> Option<&Keyspace> {
        match table {
            META => Some(&self.meta),
            5 => Some(&self.checkpoint),
            6 => Some(&self.counts),
            7 => Some(&self.hot),
            _ => self.past.get(Order::ALL.get(usize::from(table).checked_sub(8)?)?),
        }
    }
}
