//! Deletes what no restore to a kept time needs.
//!
//! [`Retention`] chooses the bases that stay, and the entries that follow these stay, too. Small
//! chunks go when a combined chunk has their entries. Before anything is deleted, all that takes
//! its place is checked.
//!
//! Bases are deleted first. So an interrupted run leaves only objects that nothing names, and the
//! next one deletes those. [`super::pins`] explains why a restore or a writer may run meanwhile.

use super::catalog::{Catalog, EpochRecord, Parts, Restorable, Span, list_parts};
use super::names::{BASES, BaseName, ChunkName, HeartbeatName, OWNER, PINS, TWIN, claim_of};
use super::pins::{self, LIFETIME, Root};
use super::retention::Retention;
use super::{ContinuousError, Result, chunks, now};
use crate::bucket::Bucket;
use beam_wire::env::Env;
use beam_wire::message::log::shared_up_to;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Epoch, LogIndex, Timestamp, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What was deleted, or would be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The number of bases.
    pub bases: u64,
    /// The number of chunks, parts of files, claims and heartbeats.
    pub objects: u64,
    /// The size of the objects.
    pub bytes: u64,
    /// What can be restored afterwards.
    pub restorable: Vec<Restorable>,
    /// The newest version of each branch that was spared, because it has grown beside the current
    /// one.
    pub forks: Vec<Version>,
}

/// Deletes all that is not needed to restore the times of the last `keep`. With `is_plan`, it only
/// says what that would be.
pub async fn prune(env: &Env, bucket: &Bucket, keep: Duration, is_plan: bool) -> Result<Pruned> {
    prune_discarding(env, bucket, keep, &[], is_plan).await
}

/// As [`prune`]. The branches of the `discarded` epochs are not spared, and expire like any other.
pub async fn prune_discarding(
    env: &Env,
    bucket: &Bucket,
    keep: Duration,
    discarded: &[Epoch],
    is_plan: bool,
) -> Result<Pruned> {
    // Listed before the pins: a part that is uploaded later is not in this list, and one that is in
    // it has its pin by then.
    let mut objects = list_parts(env, bucket).await?;
    let roots = pins::roots(env, bucket).await?;
    let mut catalog = Catalog::of_backup(env, bucket, None).await?;
    catalog.check_decided()?;
    let incomplete = set_incomplete_bases_aside(env, bucket, &mut catalog).await?;

    let forks: Vec<Version> =
        catalog.forks().into_iter().filter(|fork| !discarded.contains(&fork.epoch)).collect();
    let spared: Vec<Epoch> = forks.iter().map(|fork| fork.epoch).collect();
    let mut retention = Retention::of(env, bucket, &catalog, keep, &spared).await?;
    retention.keep_unusable(&catalog, &incomplete);

    let last_heartbeat =
        catalog.heartbeats.last().map(|heartbeat| heartbeat.complete_at).unwrap_or_default();
    let expired =
        expired_roots(&roots, &retention.bases, retention.until.max(last_heartbeat).min(now(env)));
    let roots = match is_plan {
        true => roots.into_iter().filter(|root| !expired.contains(root)).collect(),
        false => {
            bucket.delete(env, &Vec::from_iter(expired.iter().flat_map(objects_of))).await?;
            pins::roots(env, bucket).await?
        }
    };

    spare_named_parts(env, bucket, &roots, &mut objects).await?;
    let mut unneeded = unneeded_chunks(&catalog, &retention.timelines, &roots);
    unneeded.extend(replaced_chunks(env, bucket, &catalog, &unneeded).await?);
    objects.extend(
        unneeded.iter().filter_map(|chunk| Some((chunk.object(), catalog.chunks.remove(chunk)?))),
    );
    objects.extend(outdated_signs(env, bucket).await?);
    if !is_plan {
        bucket.delete(env, &objects.keys().cloned().collect::<Vec<_>>()).await?;
    }

    catalog.bases.retain(|base| !expired.contains(&(BASES, *base)));
    let bases = expired.iter().filter(|(folder, _)| *folder == BASES).count() as u64;
    Ok(Pruned {
        bases,
        objects: objects.len() as u64,
        bytes: objects.values().sum(),
        restorable: catalog.periods(),
        forks,
    })
}

/// An incomplete base takes the place of no other. Fails if the newest entries have only such
/// bases.
async fn set_incomplete_bases_aside(
    env: &Env,
    bucket: &Bucket,
    catalog: &mut Catalog,
) -> Result<Vec<BaseName>> {
    let end =
        |catalog: &Catalog| Some(catalog.timeline(&catalog.current()?.epochs).restorable()?.last());
    let before = end(catalog);
    let incomplete = catalog.remove_incomplete_bases(env, bucket).await?;
    if let Some((_, fault)) = incomplete.last().filter(|_| end(catalog) < before) {
        return Err(ContinuousError::NotRestorable(format!(
            "{fault}, and no other base leads to the newest version, so nothing was deleted. A \
             writer that follows the cluster repairs that"
        )));
    }
    Ok(incomplete.into_iter().map(|(base, _)| base).collect())
}

/// The pins that have expired or whose base is complete, and then the bases that are neither kept
/// nor being restored.
fn expired_roots(roots: &[Root], kept: &BTreeSet<BaseName>, now: Timestamp) -> Vec<Root> {
    let of = |wanted: &'static str| {
        roots.iter().filter(move |(folder, _)| *folder == wanted).map(|(_, name)| *name)
    };
    let is_void =
        |pin: &BaseName| now.since(pin.time) > LIFETIME || of(BASES).any(|base| base.id == pin.id);
    let (void, live): (Vec<BaseName>, Vec<BaseName>) = of(PINS).partition(is_void);
    let is_restored = |base: &BaseName| live.iter().any(|pin| is_pin_of(pin, base));
    let bases = of(BASES).filter(|base| !kept.contains(base) && !is_restored(base));
    void.into_iter().map(|pin| (PINS, pin)).chain(bases.map(|base| (BASES, base))).collect()
}

fn is_pin_of(pin: &BaseName, base: &BaseName) -> bool {
    (pin.version, pin.after) == (base.version, base.after)
}

fn objects_of((folder, name): &Root) -> Vec<String> {
    let object = name.object_in(folder);
    if *folder == BASES { vec![format!("{object}{TWIN}"), object] } else { vec![object] }
}

/// Removes the parts of some roots from those that are to be deleted.
async fn spare_named_parts(
    env: &Env,
    bucket: &Bucket,
    roots: &[Root],
    parts: &mut Parts,
) -> Result<()> {
    let has_base =
        |pin| roots.iter().any(|(folder, base)| *folder == BASES && is_pin_of(pin, base));
    for root in roots {
        if is_planted(Bug::PruneIgnoresBases) && root.0 == BASES {
            continue;
        }
        match pins::manifest_of(env, bucket, root).await {
            Ok(Some(manifest)) => manifest.objects().for_each(|object| _ = parts.remove(&object)),
            // A root that another run has just deleted may have lent parts to one that is not in
            // the list.
            Ok(None) => {
                return Err(ContinuousError::Interrupted("another run prunes this backup".into()));
            }
            // A restore has pinned a base under its own key, and that base names the same parts.
            Err(error) if error.is_wrong_key() && root.0 == PINS && has_base(&root.1) => {}
            Err(error) if error.is_damage() => tracing::warn!("{error}, so it keeps no parts"),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The chunks that follow no remaining root in a kept timeline. A restore may read any timeline, so
/// its pin counts in all of them.
fn unneeded_chunks(catalog: &Catalog, kept: &[EpochRecord], roots: &[Root]) -> BTreeSet<ChunkName> {
    let needed_from = |record: &EpochRecord| {
        let is_kept = kept.contains(record);
        let counts = |(folder, name): &&Root| {
            let is_in_history =
                shared_up_to(&record.epochs, name.version.epoch) >= Some(name.version.index);
            is_in_history && (is_kept || *folder == PINS)
        };
        // Entries that no base leads to yet wait for the next one.
        roots
            .iter()
            .filter(counts)
            .map(|(_, name)| name.after)
            .min()
            .or(is_kept.then_some(LogIndex(0)))
    };
    let needs: Vec<_> =
        catalog.epochs.values().filter_map(|record| Some((record, needed_from(record)?))).collect();
    let is_needed = |chunk: &ChunkName| {
        needs.iter().any(|(record, from)| {
            let last =
                shared_up_to(&record.epochs, chunk.epoch).map(|shared| shared.min(chunk.last));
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

/// The chunks whose entries are all in one other chunk of their epoch's timeline, which can be read
/// and has the same keys. Timelines choose among equal chunks in one way, so two runs never delete
/// each other's replacement.
async fn replaced_chunks(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    unneeded: &BTreeSet<ChunkName>,
) -> Result<Vec<ChunkName>> {
    let keys = |chunk: &ChunkName| chunk.link.map(|link| link.keys);
    let mut replaced = Vec::new();
    for (epoch, record) in &catalog.epochs {
        let timeline = catalog.timeline(&record.epochs);
        let mut by_outer: BTreeMap<ChunkName, Vec<ChunkName>> = BTreeMap::new();
        for chunk in
            catalog.chunks.keys().filter(|chunk| chunk.epoch == *epoch && !unneeded.contains(chunk))
        {
            let Some(Span { chunk: outer, last, .. }) = timeline.span_from(chunk.first) else {
                continue;
            };
            if outer != *chunk
                && outer.epoch == *epoch
                && chunk.last <= last
                && keys(&outer) == keys(chunk)
            {
                by_outer.entry(outer).or_default().push(*chunk);
            }
        }

        for (outer, inside) in by_outer {
            match chunks::read(env, bucket, record.log, &Span::whole(outer, catalog.chunks[&outer]))
                .await
            {
                Ok(_) => replaced.extend(inside),
                Err(error) if error.is_damage() => {
                    tracing::warn!("{error}, so the chunks with the same entries stay")
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(replaced)
}

/// All claims and heartbeats before the newest heartbeat, but for the newest heartbeat of each
/// epoch, and of a writer that follows.
async fn outdated_signs(env: &Env, bucket: &Bucket) -> Result<Vec<(String, u64)>> {
    let listed = bucket.list(env, OWNER, None).await?;
    let heartbeats = listed.iter().filter_map(|object| HeartbeatName::parse(&object.name));
    let newest: BTreeMap<(Epoch, bool), String> = heartbeats
        .map(|heartbeat| ((heartbeat.version.epoch, heartbeat.writer == 0), heartbeat.object()))
        .collect();
    let is_outdated = |name: &String| {
        claim_of(name).is_some()
            && Some(name) < newest.values().max()
            && !newest.values().any(|kept| kept == name)
    };
    Ok(listed
        .into_iter()
        .filter(|object| is_outdated(&object.name))
        .map(|object| (object.name, object.bytes))
        .collect())
}
