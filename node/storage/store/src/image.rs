//! The *image* of a store: its durable state. A store that receives one is then as its source would
//! be after a crash.

use super::Result;
use super::download::Download;
use super::files::Content;
use super::indexes::IndexFile;
use super::outline::Outline;
use super::progress::Progress;
use super::snapshot::Snapshot;
use super::store::{Store, lock};
use super::whole::{Notes, Origin};
use beam_wire::LogIndex;

/// An image without its files.
pub struct Image {
    outline: Outline,
    progress: Progress,
}

impl Store {
    /// Returns the durable state of the store; none if that has no entry.
    pub fn saved_snapshot(&self) -> Option<Snapshot> {
        let whole = lock(&self.saved).clone();
        (whole.progress().applied > LogIndex(0)).then(|| self.snapshot_of(whole))
    }

    /// Replaces the state of an empty store by an image with these files, durably.
    pub fn finish_image(&self, Image { outline, .. }: Image, files: &[Download]) -> Result<()> {
        let stored = files
            .iter()
            .zip(outline.kinds())
            .map(|(file, kind)| file.finish(kind))
            .collect::<Result<_>>()?;
        self.files.disk.sync_dir()?;
        let mut whole = outline.open(&self.files, stored)?;
        whole.notes = Notes { origin: Origin::Image, ..self.whole().notes.clone() };
        self.replace(whole)?;
        self.persist().map(drop)
    }
}

impl Image {
    /// The bytes of the image of a [saved snapshot](Store::saved_snapshot). Its files are
    /// [`Snapshot::files`].
    pub fn encode(saved: &Snapshot) -> Vec<u8> {
        Outline::of(&saved.whole).encode()
    }

    /// Decodes an image. Returns none unless the bytes are an image with the given number of files.
    pub fn decode(bytes: &[u8], files: usize) -> Option<Image> {
        let outline = Outline::decode(bytes)
            .ok()
            .filter(|outline| outline.kinds().nth(files) == Some(IndexFile::KIND))?;
        Some(Image { progress: outline.progress(), outline })
    }

    /// How far it has applied the log, as [`Store::overall_progress`] says it.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// See [`Snapshot::oldest_of_all`].
    pub fn oldest_of_all(&self) -> LogIndex {
        self.outline.oldest_of_all()
    }
}
