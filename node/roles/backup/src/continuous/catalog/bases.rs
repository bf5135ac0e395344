//! Which bases are complete: their manifest can be read, and all their parts are listed.

use super::Catalog;
use crate::bucket::Bucket;
use crate::continuous::image::Manifest;
use crate::continuous::names::{BASES, BaseName, SEGMENTS, is_part};
use crate::continuous::{ContinuousError, Result};
use beam_wire::env::Env;
use std::collections::BTreeMap;

/// The parts of files in a bucket, each with its size.
pub type Parts = BTreeMap<String, u64>;

impl Catalog {
    /// The first of some bases that is complete, and that the bucket's keys open. The error is that
    /// of the first base.
    pub async fn first_usable(env: &Env, bucket: &Bucket, bases: &[BaseName]) -> Result<BaseName> {
        let parts = list_parts(env, bucket).await?;
        let mut first_fault = None;
        for base in bases {
            match Manifest::read_complete(env, bucket, base, &parts).await? {
                Ok(_) => {
                    first_fault.inspect(|fault| {
                        tracing::warn!(
                            "the base of version {} is used, because {fault}",
                            base.version
                        )
                    });
                    return Ok(*base);
                }
                Err(fault) => first_fault = first_fault.or(Some(fault)),
            }
        }
        Err(first_fault.unwrap_or_else(|| bucket.missing(BASES).into()))
    }

    /// Removes the bases that are incomplete, and returns each with its fault. Bases of other keys
    /// stay.
    pub async fn remove_incomplete_bases(
        &mut self,
        env: &Env,
        bucket: &Bucket,
    ) -> Result<Vec<(BaseName, ContinuousError)>> {
        let parts = list_parts(env, bucket).await?;
        let mut incomplete = Vec::new();
        for base in std::mem::take(&mut self.bases) {
            match Manifest::read_complete(env, bucket, &base, &parts).await? {
                Err(fault) if fault.is_damage() => incomplete.push((base, fault)),
                _ => self.bases.push(base),
            }
        }
        Ok(incomplete)
    }
}

/// The bases or pins of a bucket, the oldest first.
pub async fn list_bases(env: &Env, bucket: &Bucket, folder: &str) -> Result<Vec<BaseName>> {
    let listed = bucket.list(env, folder, None).await?;
    let mut bases: Vec<BaseName> =
        listed.iter().filter_map(|object| BaseName::parse(&object.name, folder)).collect();
    bases.sort_unstable();
    bases.dedup();
    Ok(bases)
}

pub async fn list_parts(env: &Env, bucket: &Bucket) -> Result<Parts> {
    let listed = bucket.list(env, SEGMENTS, None).await?.into_iter();
    Ok(listed
        .filter(|object| is_part(&object.name))
        .map(|object| (object.name, object.bytes))
        .collect())
}
