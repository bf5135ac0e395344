//! Builds an earlier version of a view from its own old files, as if they were a replica's.

use super::slice::{Slice, Wanted};
use crate::verdicts::checkpoint;
use beam_remote::copy::intervals::Intervals;
use beam_remote::copy::received::Received;
use beam_remote::copy::target::wait_for_room;
use beam_store::{Progress, Reserve, StorageError, Store};
use beam_wire::LogIndex;
use beam_wire::env::Env;
use beam_wire::message::view::Served;
use bytes::Bytes;

/// Pieces of the verdict checkpoint are written in batches of this size.
const CHECKPOINT_BYTES: usize = 4 << 20;

/// Fills the empty store `new` with what `old` held at an index. It gets the old verdict checkpoint
/// unless that is of a later index. `report` is called with the number of records after each write.
pub async fn roll_back(
    env: &Env,
    old: &Store,
    new: &Store,
    serves: &[Served],
    to: LogIndex,
    report: impl Fn(u64),
) -> Result<(), StorageError> {
    let (from, into) = (old.clone(), new.clone());
    new.begin_rollback();
    env.blocking(move || copy_checkpoint(&from, &into, to)).await?;

    let catalog = old.snapshot().catalog().as_of(to);
    let databases = Vec::from_iter(catalog.all().map(|database| database.id));
    let into = new.clone();
    env.blocking(move || into.put_catalog(catalog)).await?;
    for (old, new) in databases.into_iter().map(|database| (old.of(database), new.of(database))) {
        for served in serves.iter().copied() {
            copy_range(env, &old, &new, served, to, &report).await?;
        }
        env.blocking(move || new.put_oldest(old.progress().oldest)).await?;
    }

    let (from, into) = (old.clone(), new.clone());
    env.blocking(move || {
        if let Some(log) = from.place().and_then(|place| place.log) {
            into.note_log(log);
        }
        let Progress { oldest, rules, .. } = from.overall_progress();
        into.finish_rollback(&Progress { applied: to, oldest, rules, ..Progress::default() })
    })
    .await
}

/// Adds to `new` what `old` held of a range at an index. `report` is called with the number of
/// records after each write.
async fn copy_range(
    env: &Env,
    old: &Store,
    new: &Store,
    served: Served,
    at: LogIndex,
    report: impl Fn(u64),
) -> Result<(), StorageError> {
    let mut next = Some(Bytes::new());
    while let Some(key) = next {
        wait_for_room(env, || new.has_room(Reserve::Copying)).await;
        let (from, into) = (old.clone(), new.clone());
        let (records, rest) =
            env.blocking_aside(move || copy_some(&from, &into, served, at, key)).await?;
        report(records);
        next = rest;
    }
    Ok(())
}

/// Gives `new` the verdict checkpoint of `old`, unless that is of a later index than `to`.
pub fn copy_checkpoint(old: &Store, new: &Store, to: LogIndex) -> Result<(), StorageError> {
    // An interrupted copy may have left that of a replica.
    new.remove_checkpoint()?;
    let snapshot = old.snapshot();
    let Some(at) = checkpoint::version(&snapshot)?.filter(|at| at.index <= to) else {
        return Ok(());
    };
    let mut pieces = snapshot.checkpoint_pieces(&[]);
    loop {
        let mut chunk = pieces.chunk(CHECKPOINT_BYTES)?;
        if chunk.is_empty() {
            return Ok(());
        }
        // The log may now have other entries at those indexes.
        chunk.retain(|(key, _)| !checkpoint::is_part_after(key, at.index));
        new.put_checkpoint(&chunk)?;
    }
}

/// Copies one segment's worth of facts or terms from a key on. Returns their number, and the key to
/// continue from.
fn copy_some(
    old: &Store,
    new: &Store,
    served: Served,
    at: LogIndex,
    from: Bytes,
) -> Result<(u64, Option<Bytes>), StorageError> {
    let wanted = Wanted { at, range: served.range, keys: Intervals::all() };
    let (mut received, mut next) = (Received::default(), Some(from));
    while let Some(from) = next.clone().filter(|_| !received.is_enough(new.sizes())) {
        let slice = Slice::read(&old.snapshot(), served.space, from, None, served.range)?;
        for chunk in slice.chunks(&wanted, old.sizes()) {
            received
                .add(chunk, at, served)
                .map_err(|invalid| StorageError::Damaged(invalid.to_string()))?;
        }
        next = slice.of.to;
    }
    let records = received.facts.len() + received.terms.len();
    new.put(served.space, &received.facts, received.terms)?;
    Ok((records as u64, next))
}
