//! Which key restores what, once the keys of the writers have changed.

use super::Result;
use super::catalog::{Catalog, Restorable};
use super::names::{ChunkName, TWIN, short_hash};
use crate::bucket::{Bucket, KeyId, key_name};
use beam_wire::env::Env;
use std::collections::{BTreeMap, BTreeSet};

/// What each key restores by itself. Objects name their keys in the clear, so this includes keys
/// that the caller lacks.
pub async fn periods_by_key(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
) -> Result<BTreeMap<KeyId, Vec<Restorable>>> {
    let mut of_bases = BTreeMap::new();
    for base in &catalog.bases {
        of_bases.insert(
            *base,
            keys_of_any(env, bucket, vec![base.object(), base.object() + TWIN]).await?,
        );
    }

    // The names of format 1 have no fingerprint. The chunks between two of its bases are taken to
    // have the same keys.
    let group_of = |chunk: &ChunkName| match chunk.link {
        Some(link) => Ok(link.keys),
        None => Err(catalog
            .bases
            .partition_point(|base| (base.version.epoch, base.after) < (chunk.epoch, chunk.last))),
    };
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    catalog
        .chunks
        .keys()
        .for_each(|chunk| groups.entry(group_of(chunk)).or_default().push(chunk.object()));
    let mut of_groups = BTreeMap::new();
    for (group, names) in groups {
        of_groups.insert(group, keys_of_any(env, bucket, names).await?);
    }

    let periods = |key: KeyId| {
        let mut opened = catalog.clone();
        opened.bases.retain(|base| of_bases[base].contains(&key));
        // A base needs no chunk that ends where it begins, but a run has at least one.
        let ends_at_base =
            |chunk: &ChunkName| opened.bases.iter().any(|base| base.after == chunk.last);
        opened
            .chunks
            .retain(|chunk, _| of_groups[&group_of(chunk)].contains(&key) || ends_at_base(chunk));
        (key, opened.periods())
    };
    let keys: BTreeSet<KeyId> =
        of_bases.values().flatten().copied().chain(bucket.keys().ids()).collect();
    Ok(keys.into_iter().map(periods).collect())
}

/// The keys of the first intact one of some objects.
async fn keys_of_any(env: &Env, bucket: &Bucket, names: Vec<String>) -> Result<Vec<KeyId>> {
    for name in names {
        match bucket.keys_of(env, &name).await.map_err(super::ContinuousError::from) {
            Err(error) if error.is_damage() => {}
            keys => return keys,
        }
    }
    Ok(Vec::new())
}

/// Stands for the keys of a bucket in the names of chunks.
pub(super) fn fingerprint(bucket: &Bucket) -> u64 {
    short_hash(bucket.keys().ids().as_flattened()) >> 32
}

/// Fails if the last writer had a key that this one lacks.
pub(super) fn check_keeps_keys(bucket: &Bucket, catalog: &Catalog) -> Result<()> {
    let last = catalog.newest().and_then(|newest| catalog.notes.get(&newest.epoch));
    let mut keys = last.into_iter().flat_map(|last| &last.keys);
    match keys.find(|key| !bucket.keys().ids().contains(key)) {
        Some(key) => Err(super::ContinuousError::DroppedKey(key_name(key).to_string())),
        None => Ok(()),
    }
}
