//! Deletes what no restore to a kept time needs.
//!
//! Kept are the bases of that period, the newest base before it, and the entries that follow these. Small chunks go when a combined chunk
//! has their entries. Before anything is deleted, all that takes its place is checked.
//!
//! Bases are deleted first. So an interrupted run leaves only objects that nothing names, and the next one deletes those. [`super::pins`]
//! explains why a restore or a writer may run meanwhile.

use super::catalog::{Catalog, EpochRecord, Restorable, Span};
use super::names::{BASES, BaseName, ChunkName, PINS, SEGMENTS, is_part};
use super::pins::{self, LIFETIME, Root};
use super::{ContinuousError, Result, chunks};
use crate::bucket::{Bucket, BucketError};
use beam_wire::env::Env;
use beam_wire::message::log::shared_up_to;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{LogIndex, Timestamp};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What was deleted, or would be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The number of bases.
    pub bases: u64,
    /// The number of chunks and parts of files.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
    /// What can be restored afterwards.
    pub restorable: Vec<Restorable>,
}

/// Deletes all that is not needed to restore the times of the last `keep`. With `is_plan`, it only says what that would be.
pub async fn prune(env: &Env, bucket: &Bucket, keep: Duration, is_plan: bool) -> Result<Pruned> {
    let now = Timestamp::from_unix(env.unix_time());
    // Listed before the pins: a part that is uploaded later is not in this list, and one that is in it has its pin by then.
    let mut parts = list_parts(env, bucket).await?;
    let roots = pins::roots(env, bucket).await?;
    let mut catalog = Catalog::of_backup(env, bucket, None).await?;
    let timelines = kept_timelines(&catalog, now.before(keep));
    let kept = kept_bases(&catalog, &timelines, now.before(keep));
    check_bases(env, bucket, &kept).await?;
    let expired = expired_roots(&roots, &kept, now);

    let roots = match is_plan {
        true => roots.into_iter().filter(|root| !expired.contains(root)).collect(),
        false => {
            let names: Vec<String> = expired.iter().map(|(folder, name)| name.object_in(folder)).collect();
            bucket.delete(env, &names).await?;
            pins::roots(env, bucket).await?
        }
    };
    for root in &roots {
        if is_planted(Bug::PruneIgnoresBases) && root.0 == BASES {
            continue;
        }
        // A root that another run has just deleted may have lent parts to one that is not in the list.
        let manifest = pins::manifest_of(env, bucket, root).await?;
        let manifest = manifest.ok_or_else(|| ContinuousError::Interrupted("another run prunes this backup".into()))?;
        manifest.objects().for_each(|object| _ = parts.remove(&object));
    }
    let mut unneeded = unneeded_chunks(&catalog, &timelines, &roots);
    unneeded.extend(replaced_chunks(env, bucket, &catalog, &unneeded).await?);
    parts.extend(unneeded.iter().filter_map(|chunk| Some((chunk.object(), catalog.chunks.remove(chunk)?))));
    if !is_plan {
        bucket.delete(env, &parts.keys().cloned().collect::<Vec<_>>()).await?;
    }
    catalog.bases.retain(|base| !expired.contains(&(BASES, *base)));
    let bases = expired.iter().filter(|(folder, _)| *folder == BASES).count() as u64;
    Ok(Pruned { bases, objects: parts.len() as u64, bytes: parts.values().sum(), restorable: catalog.periods() })
}

async fn list_parts(env: &Env, bucket: &Bucket) -> Result<BTreeMap<String, u64>> {
    let listed = bucket.list(env, SEGMENTS, None).await?.into_iter();
    Ok(listed.filter(|object| is_part(&object.name)).map(|object| (object.name, object.bytes)).collect())
}

/// The epochs that were current at some time from `cutoff` on, and earlier ones until one of them has a base.
fn kept_timelines(catalog: &Catalog, cutoff: Timestamp) -> Vec<EpochRecord> {
    let (mut kept, mut has_base) = (Vec::new(), false);
    for record in catalog.epochs.values().rev() {
        kept.push(record.clone());
        has_base |= catalog.timeline(&record.epochs).runs.iter().any(|run| !run.bases.is_empty());
        if record.began <= cutoff && has_base {
            break;
        }
    }
    kept
}

/// The bases since `cutoff`, and for each timeline the newest one before, which leads up to that time.
fn kept_bases(catalog: &Catalog, timelines: &[EpochRecord], cutoff: Timestamp) -> BTreeSet<BaseName> {
    let mut kept: BTreeSet<BaseName> = catalog.bases.iter().copied().filter(|base| base.time > cutoff).collect();
    for record in timelines {
        let bases: Vec<BaseName> =
            catalog.timeline(&record.epochs).runs.into_iter().flat_map(|run| run.bases).collect();
        let before = bases.iter().filter(|base| base.time <= cutoff).max();
        kept.extend(before);
    }
    // A base that is newer than all these may seem unusable only because the list of chunks has missed one.
    let newest = kept.last().copied();
    kept.extend(catalog.bases.iter().filter(|base| Some(**base) > newest));
    kept
}

/// Fails unless all parts of some bases exist.
async fn check_bases(env: &Env, bucket: &Bucket, bases: &BTreeSet<BaseName>) -> Result<()> {
    let parts = list_parts(env, bucket).await?;
    for base in bases {
        let Some(manifest) = pins::manifest_of(env, bucket, &(BASES, *base)).await? else { continue };
        if let Some(missing) = manifest.objects().find(|object| !parts.contains_key(object)) {
            let why =
                format!("lacks {missing}, so nothing was deleted. Delete this base to give it up, and prune again");
            return Err(bucket.unreadable(&base.object(), why).into());
        }
    }
    Ok(())
}

/// The pins that have expired or whose base is complete, and then the bases that are neither kept nor being restored.
fn expired_roots(roots: &[Root], kept: &BTreeSet<BaseName>, now: Timestamp) -> Vec<Root> {
    let of = |wanted: &'static str| roots.iter().filter(move |(folder, _)| *folder == wanted).map(|(_, name)| *name);
    let is_void = |pin: &BaseName| now.since(pin.time) > LIFETIME || of(BASES).any(|base| base.id == pin.id);
    let (void, live): (Vec<BaseName>, Vec<BaseName>) = of(PINS).partition(is_void);
    let is_restored = |base: &BaseName| live.iter().any(|pin| (pin.version, pin.after) == (base.version, base.after));
    let bases = of(BASES).filter(|base| !kept.contains(base) && !is_restored(base));
    void.into_iter().map(|pin| (PINS, pin)).chain(bases.map(|base| (BASES, base))).collect()
}

/// The chunks that follow no remaining root in a kept timeline. A restore may read any timeline, so its pin counts in all of them.
fn unneeded_chunks(catalog: &Catalog, kept: &[EpochRecord], roots: &[Root]) -> BTreeSet<ChunkName> {
    let needed_from = |record: &EpochRecord| {
        let is_kept = kept.contains(record);
        let counts = |(folder, name): &&Root| {
            let is_in_history = shared_up_to(&record.epochs, name.version.epoch) >= Some(name.version.index);
            is_in_history && (is_kept || *folder == PINS)
        };
        // Entries that no base leads to yet wait for the next one.
        roots.iter().filter(counts).map(|(_, name)| name.after).min().or(is_kept.then_some(LogIndex(0)))
    };
    let needs: Vec<_> = catalog.epochs.values().filter_map(|record| Some((record, needed_from(record)?))).collect();
    let is_needed = |chunk: &ChunkName| {
        needs.iter().any(|(record, from)| {
            let last = shared_up_to(&record.epochs, chunk.epoch).map(|shared| shared.min(chunk.last));
            last >= Some(chunk.first.max(*from))
        })
    };
    catalog
        .chunks
        .keys()
        .filter(|chunk| catalog.epochs.contains_key(&chunk.epoch) && !is_needed(chunk))
        .copied()
        .collect()
}

/// The chunks whose entries are all in one other chunk that can be read. Of equal chunks, the one with the lowest id stays, so two runs
/// never delete each other's replacement.
async fn replaced_chunks(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    unneeded: &BTreeSet<ChunkName>,
) -> Result<Vec<ChunkName>> {
    let mut remaining: Vec<ChunkName> =
        catalog.chunks.keys().filter(|chunk| !unneeded.contains(chunk)).copied().collect();
    remaining.sort_by_key(|chunk| (chunk.epoch, chunk.first, Reverse(chunk.last), chunk.id));
    let mut replaced = Vec::new();
    let mut rest = &remaining[..];
    while let [outer, following @ ..] = rest {
        let inside =
            following.iter().take_while(|chunk| chunk.epoch == outer.epoch && chunk.last <= outer.last).count();
        rest = following;
        let Some(record) = catalog.epochs.get(&outer.epoch).filter(|_| inside > 0) else { continue };
        let whole = Span::whole(*outer, catalog.chunks[outer]);
        match chunks::read(env, bucket, record.log, &whole).await {
            Ok(_) => {
                replaced.extend(&following[..inside]);
                rest = &following[inside..];
            }
            Err(ContinuousError::Bucket(BucketError::Missing { .. })) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(replaced)
}
