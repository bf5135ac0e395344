//! Parts of large transactions for which a view's disk has no room.
//!
//! Verdicts must not depend on the disk of one view, so a view cannot refuse a part. It *evicts*
//! the body instead, and stores a stub with all that verdicts need. The log still has the body: the
//! view holds truncation back for it. If the transaction is committed, the view reads the bodies
//! from the log again. If it is abandoned, it has cost this view next to nothing.

use super::checkpoint::{PART, index_of_part, part_key, version, write_part};
use super::parts::StagedPart;
use beam_store::{Snapshot, StorageError, Store};
use beam_wire::LogIndex;
use bytes::Bytes;

/// Replaces the bodies of all parts from an index on by stubs, and frees their space. Returns their
/// size in bytes. The store must have no applier.
pub fn evict_parts(store: &Store, from: LogIndex) -> Result<u64, StorageError> {
    let (mut batch, mut evicted_bytes) = (store.batch(), 0);
    for row in store.snapshot().checkpoint_pieces(PART) {
        let (key, value) = row?;
        let index = index_of_part(&key)?;
        let (owner, part) = StagedPart::read(index, &value)?;
        if index >= from && !part.is_evicted() {
            write_part(&mut batch, index, &part.stub(&owner));
            evicted_bytes += value.len() as u64;
        }
    }
    batch.commit()?;
    store.persist()?;
    store.remove_unused()?;
    Ok(evicted_bytes)
}

/// Stores the body of an evicted part again. Returns false if it is not the body that the stub
/// stands for. The store must have no applier.
pub fn restore_part(store: &Store, index: LogIndex, body: &[u8]) -> Result<bool, StorageError> {
    let Some(stub) = store.snapshot().checkpoint_piece(&part_key(index))? else { return Ok(false) };
    let (_, evicted) = StagedPart::read(index, &stub)?;
    if !StagedPart::read(index, body).is_ok_and(|(_, part)| part.hash() == evicted.hash()) {
        return Ok(false);
    }
    let mut batch = store.batch();
    write_part(&mut batch, index, body);
    batch.commit().map(|()| true)
}

/// The index after which a store needs the log: that of its checkpoint, or the one before its first
/// evicted part. Reads all parts.
pub fn log_needed_after(snapshot: &Snapshot) -> Result<LogIndex, StorageError> {
    let judged = version(snapshot)?.map_or(LogIndex(0), |at| at.index);
    for row in snapshot.checkpoint_pieces(PART) {
        let (key, value) = row?;
        if StagedPart::is_stub(&value) {
            return Ok(judged.min(LogIndex(index_of_part(&key)?.0.saturating_sub(1))));
        }
    }
    Ok(judged)
}

/// The first evicted part among pieces of a checkpoint. A copy of the checkpoint needs the log from
/// there on.
pub fn first_evicted_among(pieces: &[(Bytes, Bytes)]) -> Option<LogIndex> {
    let stubs =
        pieces.iter().filter(|(key, value)| key.starts_with(PART) && StagedPart::is_stub(value));
    stubs.filter_map(|(key, _)| index_of_part(key).ok()).min()
}
