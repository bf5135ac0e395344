//! The *image* of a store: its durable state. A store that receives one is then as its source would be after a crash.

use super::Result;
use super::download::Download;
use super::files::Content;
use super::manifest::Outline;
use super::progress::Progress;
use super::snapshot::Snapshot;
use super::state::{Notes, Origin};
use super::store::{Store, lock};
use super::texts::TextFile;
use beam_wire::LogIndex;

/// An image without its files.
pub struct Image(Outline);

impl Store {
    /// Its durable state; none if that has no entry, or is of an earlier layout.
    pub fn saved_snapshot(&self) -> Option<Snapshot> {
        let state = lock(&self.saved).clone();
        (state.released.is_none() && state.progress.applied > LogIndex(0))
            .then(|| Snapshot { state, store: self.clone() })
    }

    /// Replaces the state of an empty store by an image with these files, durably.
    pub fn finish_image(&self, Image(outline): Image, files: &[Download]) -> Result<()> {
        let stored = files.iter().zip(outline.kinds()).map(|(file, kind)| file.finish(kind)).collect::<Result<_>>()?;
        self.files.disk.sync_dir()?;
        let notes = Notes { origin: Origin::Image, ..self.state().notes.clone() };
        self.replace(outline.open(&self.files, stored, notes)?)?;
        self.persist().map(drop)
    }
}

impl Image {
    /// The bytes of the image of a [saved snapshot](Store::saved_snapshot). Its files are [`Snapshot::files`].
    pub fn encode(saved: &Snapshot) -> Vec<u8> {
        Outline::of(&saved.state).encode()
    }

    /// None unless the bytes are an image with so many files.
    pub fn decode(bytes: &[u8], files: usize) -> Option<Image> {
        Outline::decode(bytes).ok().filter(|outline| outline.kinds().nth(files) == Some(TextFile::KIND)).map(Image)
    }

    /// How far it has applied the log.
    pub fn progress(&self) -> &Progress {
        &self.0.progress
    }
}
