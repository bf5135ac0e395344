//! Sample sort: keys are dealt into ascending buckets, and each bucket is sorted by itself. Both
//! happen on all threads.

use super::all;
use crate::Result;
use crate::context::Cx;
use futures::FutureExt;
use std::cmp::Ordering;

/// The buckets for each core, so that a large one does not keep all others waiting.
const BUCKETS_PER_CORE: usize = 4;
/// The keys of the sample for each bucket.
const SAMPLED: usize = 16;
/// A bucket has at least this fraction of the rows of a full batch, on average.
const BUCKET_ONE_IN: usize = 8;

/// Sorts keys, and returns what `finish` makes of each of some consecutive parts of them. Equal
/// keys are in one part, in any order. The number of the parts depends on the cores.
pub async fn sort<K: Copy + Send + Sync, T: Send>(
    cx: Cx<'_>,
    mut keys: Vec<K>,
    compare: impl Fn(&K, &K) -> Ordering + Sync,
    finish: impl Fn(Vec<K>) -> T + Sync,
) -> Result<Vec<T>> {
    let buckets = (keys.len() * BUCKET_ONE_IN / cx.full_rows())
        .min(BUCKETS_PER_CORE * cx.options.cores.count());
    if buckets <= 1 || !cx.can_get_helpers() {
        keys.sort_unstable_by(&compare);
        return Ok(vec![finish(keys)]);
    }
    let (compare, finish) = (&compare, &finish);

    let mut sample =
        Vec::from_iter(keys.iter().step_by(keys.len().div_ceil(buckets * SAMPLED)).copied());
    sample.sort_unstable_by(compare);
    let bounds =
        &Vec::from_iter((1..buckets).map(|bucket| sample[bucket * sample.len() / buckets]));
    let deal = |some: &[K]| {
        let mut dealt = vec![Vec::new(); buckets];
        some.iter().for_each(|key| {
            dealt[bounds.partition_point(|bound| compare(bound, key).is_le())].push(*key)
        });
        dealt
    };
    let dealing =
        keys.chunks(keys.len().div_ceil(buckets)).map(|some| async move { Ok(deal(some)) }.boxed());
    let dealing = Vec::from_iter(dealing);
    let dealt = &all(cx, dealing).await?;
    drop(keys);

    let sort_bucket = |bucket: usize| async move {
        let mut keys = Vec::from_iter(dealt.iter().map(|of_job| &of_job[bucket][..])).concat();
        keys.sort_unstable_by(compare);
        Ok(finish(keys))
    };
    let sorting = Vec::from_iter((0..buckets).map(|bucket| sort_bucket(bucket).boxed()));
    all(cx, sorting).await
}
