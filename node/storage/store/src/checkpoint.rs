//! The pieces of the verdict checkpoint: byte strings by key. The view's module `verdicts` gives
//! them their meaning.
//!
//! New pieces are in memory until they are written to a file together. A file is rewritten when a
//! quarter of it was replaced or removed, or when it is small.

use super::Result;
use super::files::{Held, StoredFile};
use super::snapshot::Snapshot;
use super::store::Store;
use beam_segments::{Packed, Pieces, SegmentError};
use beam_wire::env::Size;
use bytes::Bytes;
use immutable_chunkmap::map::MapS;
use std::sync::Arc;

/// What the key of a chunk of the write history begins with.
pub const SLOTS: &[u8] = b"slots/";

/// A file of this size is not rewritten only to save open files.
const FILE_BYTES_MIN: u64 = 64 << 20;
const UNUSED_ONE_IN: u64 = 4;

/// The key of a chunk of the write history.
pub fn slots_key(chunk: usize) -> Vec<u8> {
    [SLOTS, &(chunk as u32).to_be_bytes()].concat()
}

/// A piece as it is stored. The write history has 64 MiB, and packs to a quarter at most.
pub(super) fn pack(key: &[u8], piece: &[u8]) -> Packed {
    if key.starts_with(SLOTS) { Packed::integers(piece) } else { Packed::bytes(piece) }
}

#[derive(Clone, Default)]
pub(super) struct Checkpoint {
    pieces: MapS<Bytes, Piece>,
    files: Vec<Held<Pieces>>,
    /// The size of the pieces that were put into memory since the last file was written.
    memory_bytes: usize,
}

#[derive(Clone)]
enum Piece {
    InMemory(Arc<Packed>),
    /// With its number in the file.
    InFile(Arc<Pieces>, usize),
}

impl Piece {
    fn packed(&self) -> std::result::Result<Packed, SegmentError> {
        match self {
            Piece::InMemory(packed) => Ok(Packed::clone(packed)),
            Piece::InFile(file, number) => file.read(*number),
        }
    }

    fn read(&self) -> Result<Bytes> {
        Ok(self.packed()?.unpack()?.into())
    }

    /// Returns the number of the piece, if it is in the given file.
    fn number_in(&self, file: &Held<Pieces>) -> Option<usize> {
        match self {
            Piece::InFile(own, number) if Arc::ptr_eq(own, &file.content) => Some(*number),
            Piece::InFile(..) | Piece::InMemory(_) => None,
        }
    }
}

impl Checkpoint {
    /// Adds a piece, or removes it.
    pub fn put(&mut self, key: Bytes, piece: Option<Packed>) {
        match piece {
            Some(packed) => {
                self.memory_bytes += packed.len();
                self.pieces.insert_cow(key, Piece::InMemory(Arc::new(packed)))
            }
            None => self.pieces.remove_cow(&key),
        };
    }

    /// Adds some pieces of a file, by their numbers. None if it lacks one of them.
    pub fn add_file(
        &mut self,
        file: Held<Pieces>,
        numbers: impl IntoIterator<Item = usize>,
    ) -> Option<()> {
        for number in numbers {
            let key = Bytes::copy_from_slice(file.content.keys().get(number)?);
            self.pieces.insert_cow(key, Piece::InFile(file.content.clone(), number));
        }
        self.files.push(file);
        Some(())
    }

    pub fn files(&self) -> impl Iterator<Item = &Arc<StoredFile>> {
        self.files.iter().filter_map(|held| held.file.as_ref())
    }

    /// Each file, with the numbers of its pieces that still count.
    pub fn used(&self) -> impl Iterator<Item = (&Held<Pieces>, Vec<usize>)> {
        self.files.iter().map(|file| {
            let is_used = |(number, key): &(usize, &Vec<u8>)| {
                self.pieces.get(&key[..]).and_then(|piece| piece.number_in(file)) == Some(*number)
            };
            (
                file,
                file.content
                    .keys()
                    .iter()
                    .enumerate()
                    .filter(is_used)
                    .map(|(number, _)| number)
                    .collect(),
            )
        })
    }

    /// Writes the pieces in memory to a file if they are many, or the state `is_saved`.
    pub fn limit_memory(&mut self, store: &Store, is_saved: bool) -> Result<()> {
        let is_due =
            store.sizes().is_reached(Size::CheckpointMemoryBytes, self.memory_bytes) || is_saved;
        if is_due { self.write(store, false) } else { Ok(()) }
    }

    /// Writes the pieces in memory to a file, with those of files that are due. With `is_thorough`,
    /// these are all files that have an unused piece.
    pub fn write(&mut self, store: &Store, is_thorough: bool) -> Result<()> {
        let (mut bytes, mut rewritten, mut kept) =
            (self.memory_bytes as u64, Vec::new(), Vec::new());
        let free_bytes = store.files.disk.space()?.free_bytes;
        // The newest files are the smallest.
        for (file, numbers) in self.used().collect::<Vec<_>>().into_iter().rev() {
            let size_of = |numbers: &mut dyn Iterator<Item = usize>| {
                numbers.map(|n| file.content.bytes_of(n)).sum::<u64>()
            };
            let (used, all) =
                (size_of(&mut numbers.into_iter()), size_of(&mut (0..file.content.keys().len())));
            let is_wasteful = (all - used) * UNUSED_ONE_IN >= all || is_thorough && used < all;
            let is_small = used <= bytes && used < FILE_BYTES_MIN;
            // A thorough pass must fail on a full disk, and not leave a file as it is.
            let has_room = 2 * (bytes + used) < free_bytes || is_thorough && used < all;
            if used == 0 || (is_wasteful || is_small) && has_room {
                bytes += used;
                rewritten.push(file.clone());
            } else {
                kept.insert(0, file.clone());
            }
        }
        let is_written = |piece: &Piece| {
            matches!(piece, Piece::InMemory(_))
                || rewritten.iter().any(|file| piece.number_in(file).is_some())
        };
        let written: Vec<_> =
            self.pieces.into_iter().filter(|(_, piece)| is_written(piece)).collect();
        let mut pieces = written.iter().map(|(key, piece)| Ok((key.to_vec(), piece.packed()?)));
        let file = match written.len() {
            0 => None,
            _ => Some(
                store
                    .files
                    .hold::<Pieces>(Some(&|| false), |out| Pieces::write(&mut pieces, out))?,
            ),
        };
        let numbers = 0..written.len();
        (self.files, self.memory_bytes) = (kept, 0);
        if let Some(file) = file {
            self.add_file(file, numbers).expect("it has all that was written");
        }
        Ok(())
    }
}

impl Store {
    /// Rewrites the files that have pieces which no longer count.
    pub fn drop_unused_pieces(&self) -> Result<()> {
        self.change_whole(|whole| whole.checkpoint.write(self, true)).map(drop)
    }
}

impl Snapshot {
    /// One piece of the newest verdict checkpoint.
    pub fn checkpoint_piece(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.whole.checkpoint.pieces.get(key).map(Piece::read).transpose()
    }

    /// The keys of its pieces, ascending.
    pub fn checkpoint_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.whole.checkpoint.pieces.into_iter().map(|(key, _)| key)
    }

    /// The pieces whose keys have a prefix.
    pub fn checkpoint_pieces(&self, prefix: &[u8]) -> CheckpointPieces {
        let pieces =
            self.whole.checkpoint.pieces.into_iter().filter(|(key, _)| key.starts_with(prefix));
        CheckpointPieces(
            pieces.map(|(key, piece)| (key.clone(), piece.clone())).collect::<Vec<_>>().into_iter(),
        )
    }
}

/// Keys and pieces, in the order of the keys' bytes.
pub struct CheckpointPieces(std::vec::IntoIter<(Bytes, Piece)>);

impl CheckpointPieces {
    /// The next pieces, to be sent: about this many bytes of them, and none at the end.
    pub fn chunk(&mut self, bytes_min: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.chunk_of(bytes_min, Piece::read)
    }

    /// The same, with each piece packed as it is stored.
    pub fn packed_chunk(&mut self, bytes_min: usize) -> Result<Vec<(Bytes, Bytes)>> {
        self.chunk_of(bytes_min, |piece| Ok(piece.packed()?.into_stored().into()))
    }

    fn chunk_of(
        &mut self,
        bytes_min: usize,
        read: fn(&Piece) -> Result<Bytes>,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        while bytes < bytes_min
            && let Some((key, piece)) = self.0.next()
        {
            let piece = read(&piece)?;
            bytes += key.len() + piece.len();
            chunk.push((key, piece));
        }
        Ok(chunk)
    }
}

impl Iterator for CheckpointPieces {
    type Item = Result<(Bytes, Bytes)>;

    fn next(&mut self) -> Option<Self::Item> {
        let (key, piece) = self.0.next()?;
        Some(piece.read().map(|piece| (key, piece)))
    }
}
