//! Reads every object of a backup, and reports those that are damaged or missing.

use super::catalog::{Catalog, Span};
use super::image::Manifest;
use super::names::{BASES, BaseName};
use super::{ContinuousError, Result, chunks};
use crate::bucket::{Bucket, BucketError};
use beam_wire::env::Env;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use std::collections::BTreeSet;

/// Objects that are read at once.
const IN_FLIGHT: usize = 8;

/// The outcome of a verification.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verified {
    /// The number of objects that were to be read.
    pub objects: u64,
    /// The objects that are damaged or missing.
    pub damage: Vec<BucketError>,
    /// The number of objects that the given keys do not open. They are no damage.
    pub of_other_keys: u64,
}

/// Reads the objects of a catalog, and the parts of its bases. `report` is called with the number
/// of objects read, and their total.
pub async fn verify(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    mut report: impl FnMut(u64, u64),
) -> Result<Verified> {
    let mut verified = Verified::default();
    for (_, error) in &catalog.unread {
        verified.note(Err(error.clone().into()))?;
    }

    let mut parts = BTreeSet::new();
    for object in bucket.list(env, BASES, None).await? {
        if BaseName::parse(&object.name, BASES).is_some_and(|base| catalog.bases.contains(&base)) {
            let manifest = Manifest::read_object(env, bucket, &object.name).await;
            verified.note(manifest.map(|manifest| parts.extend(manifest.objects())))?;
        }
    }
    let mut reads: Vec<BoxFuture<'_, Result<()>>> = Vec::new();
    reads.extend(
        parts.iter().map(|part| async move { Ok(bucket.get(env, part).await.map(drop)?) }.boxed()),
    );
    if let Some(log) = catalog.log(env, bucket).await? {
        for (chunk, bytes) in &catalog.chunks {
            let whole = Span::whole(*chunk, *bytes);
            reads.push(
                async move { chunks::read(env, bucket, log, &whole).await.map(drop) }.boxed(),
            );
        }
        for [span, next] in links_within_chunks(catalog) {
            let check = async move {
                let mark = chunks::read_stretch(env, bucket, log, &span).await?.after();
                chunks::check_link(bucket, mark, &next.chunk, next.chunk.mark_before())
            };
            reads.push(check.boxed());
        }
    }

    let all = verified.objects + reads.len() as u64;
    let mut outcomes = stream::iter(reads).buffered(IN_FLIGHT);
    while let Some(outcome) = outcomes.next().await {
        verified.note(outcome)?;
        report(verified.objects, all);
    }
    Ok(verified)
}

/// The pairs of spans whose link the names of their chunks cannot show, as where an epoch begins.
fn links_within_chunks(catalog: &Catalog) -> Vec<[Span; 2]> {
    let mut links = Vec::new();
    for run in catalog.epochs.values().flat_map(|record| catalog.timeline(&record.epochs).runs) {
        for link in run.spans.windows(2).map(|pair| [pair[0], pair[1]]) {
            if !link[0].mark_after().is_known()
                && link[1].chunk.mark_before().is_known()
                && !links.contains(&link)
            {
                links.push(link);
            }
        }
    }
    links
}

impl Verified {
    fn note(&mut self, outcome: Result<()>) -> Result<()> {
        self.objects += 1;
        match outcome {
            Err(error) if error.is_wrong_key() => self.of_other_keys += 1,
            Err(ContinuousError::Bucket(
                damage @ (BucketError::Missing { .. } | BucketError::Unreadable { .. }),
            )) => {
                self.damage.push(damage);
            }
            outcome => return outcome,
        }
        Ok(())
    }
}
