//! Reads every object of a backup, and reports those that are damaged or missing.

use super::catalog::{Catalog, Span};
use super::image::Manifest;
use super::names::BASES;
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
    /// Those that cannot be read.
    pub damage: Vec<BucketError>,
}

/// Reads the objects of a catalog, and the parts of its bases. `tell` is called with the number of objects read, and their total.
pub async fn verify(env: &Env, bucket: &Bucket, catalog: &Catalog, mut tell: impl FnMut(u64, u64)) -> Result<Verified> {
    let mut verified = Verified::default();
    let mut parts = BTreeSet::new();
    for base in &catalog.bases {
        let manifest = Manifest::read(env, bucket, base, BASES).await;
        verified.note(manifest.map(|manifest| parts.extend(manifest.objects())))?;
    }
    let mut reads: Vec<BoxFuture<'_, Result<()>>> = Vec::new();
    reads.extend(parts.iter().map(|part| async move { Ok(bucket.get(env, part).await.map(drop)?) }.boxed()));
    for (chunk, bytes) in &catalog.chunks {
        let Some(record) = catalog.epochs.get(&chunk.epoch) else { continue };
        let whole = Span::whole(*chunk, *bytes);
        reads.push(async move { chunks::read(env, bucket, record.log, &whole).await.map(drop) }.boxed());
    }
    let all = verified.objects + reads.len() as u64;
    let mut outcomes = stream::iter(reads).buffered(IN_FLIGHT);
    while let Some(outcome) = outcomes.next().await {
        verified.note(outcome)?;
        tell(verified.objects, all);
    }
    Ok(verified)
}

impl Verified {
    fn note(&mut self, outcome: Result<()>) -> Result<()> {
        self.objects += 1;
        match outcome {
            Err(ContinuousError::Bucket(
                damage @ (BucketError::Missing { .. } | BucketError::Unreadable { .. } | BucketError::WrongKey { .. }),
            )) => {
                self.damage.push(damage);
                Ok(())
            }
            outcome => outcome,
        }
    }
}
