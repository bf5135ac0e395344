//! The write history of a verdict checkpoint, as one packed file.
//!
//! Writes are spread over the whole history, so a few thousand facts change all of its 64 MiB. As rows of the engine they would
//! be written three times, and take as much space as two million facts. Chunks that are rows hide those of the file.

use super::error::StorageError;
use super::files::HISTORY;
use super::layers::Opened;
use super::scan::Newest;
use super::snapshot::{Scan, Snapshot};
use beam_segments::Arrays;
use fjall::Readable;

/// What the key of a chunk of the write history begins with.
pub const SLOTS: &[u8] = b"slots/";

/// The key of a chunk among the pieces of a checkpoint.
pub fn slots_key(chunk: usize) -> Vec<u8> {
    [SLOTS, &(chunk as u32).to_be_bytes()].concat()
}

impl Snapshot {
    /// All pieces of the newest verdict checkpoint.
    pub fn checkpoint_pieces(&self) -> Result<Scan, StorageError> {
        let rows = self.range(&self.store.checkpoint, &[], None);
        let Some(Opened { content, .. }) = self.layers().history.clone() else { return Ok(rows) };
        let chunks = (0..content.len()).map(move |chunk| Ok((slots_key(chunk).into(), content.read(chunk)?.into())));
        Ok(Scan::new(self, Newest::of(vec![rows, Scan::new(self, chunks)])?))
    }

    /// Writes all chunks to a new file, and removes those that are rows.
    pub(super) fn replace_history(
        &self,
        batch: &mut fjall::OwnedWriteBatch,
        chunks: &mut dyn Iterator<Item = Vec<u64>>,
    ) -> Result<Opened<Arrays>, StorageError> {
        for row in self.engine().prefix(&self.store.checkpoint, SLOTS) {
            batch.remove(&self.store.checkpoint, row.key()?);
        }
        Opened::history(self.store.files.write(HISTORY, &|| false, |out| Arrays::write(chunks, out))?)
    }
}
