//! Whether a run needs a new base, and which of its bases count.

use super::base::is_uploaded_since;
use super::catalog::{Run, list_parts};
use super::image::Manifest;
use super::keys::fingerprint;
use super::names::BaseName;
use super::writer::WriterOptions;
use super::{CLOCK_SKEW_MAX, Result, now};
use crate::bucket::Bucket;
use beam_wire::env::Env;

/// What a look at the bases of a run has found.
#[derive(Default)]
pub struct Inspection {
    /// The oldest and the newest base that are complete.
    pub oldest: Option<BaseName>,
    pub newest: Option<(BaseName, Manifest)>,
    /// Why the base with the newest version cannot be used.
    pub fault: Option<String>,
    /// The number of parts in the bucket.
    pub parts: usize,
}

/// Why a base is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// The newest entries have no complete base, or not with the writer's keys.
    Repair,
    /// Parts of the newest base are older than `--reupload-after`.
    Reupload,
    /// Enough time has passed, enough was written, or data was erased.
    Routine,
}

impl Inspection {
    /// Reads the bases from both ends, until it finds complete ones.
    pub async fn of(env: &Env, bucket: &Bucket, bases: &[BaseName]) -> Result<Inspection> {
        let parts = list_parts(env, bucket).await?;
        let mut found = Inspection { parts: parts.len(), ..Inspection::default() };

        // Among the bases of one version, one with a future time is not the newest.
        let mut bases = bases.to_vec();
        bases.sort_by_key(|base| (base.version, !is_from_future(env, base), base.time));
        while let Some(base) = bases.pop_if(|_| found.newest.is_none()) {
            match Manifest::read_complete(env, bucket, &base, &parts).await? {
                Ok(manifest) => found.newest = Some((base, manifest)),
                Err(fault) => found.fault = found.fault.or(Some(fault.to_string())),
            }
        }

        found.oldest = found.newest.as_ref().map(|(base, _)| *base);
        for base in bases {
            if Manifest::read_complete(env, bucket, &base, &parts).await?.is_ok() {
                found.oldest = Some(base);
                break;
            }
        }
        Ok(found)
    }

    /// Why the run needs a base now, if it does.
    pub fn due(
        &self,
        env: &Env,
        bucket: &Bucket,
        options: &WriterOptions,
        run: &Run,
    ) -> Option<Due> {
        let Some((base, manifest)) = self.newest.as_ref().filter(|_| self.fault.is_none()) else {
            return Some(Due::Repair);
        };
        let keys = fingerprint(bucket);
        let mut needed = run
            .spans
            .iter()
            .filter(|span| span.last > base.after)
            .filter_map(|span| span.chunk.link);
        if manifest.keys != bucket.keys().ids() || needed.any(|link| link.keys != keys) {
            return Some(Due::Repair);
        }

        let mut ids = manifest.files().flat_map(|file| &file.parts);
        if options
            .reupload_after
            .is_some_and(|age| ids.any(|id| !is_uploaded_since(env, *id, now(env).before(age))))
        {
            return Some(Due::Reupload);
        }

        let since = || run.spans.iter().filter(|span| span.last > base.version.index);
        let is_old = now(env).since(base.time) >= options.base_every || is_from_future(env, base);
        let has_first_times = !base.has_times && since().any(|span| span.chunk.time.is_some());
        let bytes: u64 =
            since().filter(|span| span.first > base.version.index).map(|span| span.bytes).sum();
        let base_bytes: u64 = manifest.files().map(|file| file.hashes.bytes).sum();
        let has_grown = bytes >= options.base_after_bytes.max(base_bytes / 2);
        ((is_old && since().next().is_some()) || has_first_times || has_grown)
            .then_some(Due::Routine)
    }
}

pub fn is_from_future(env: &Env, base: &BaseName) -> bool {
    base.time > now(env).after(CLOCK_SKEW_MAX)
}
