//! Pins keep pruning away from what a running restore or base needs, without locks.
//!
//! A pin is a copy of a base's manifest that counts as a base for an hour. Its holder writes the
//! pin, and then checks that the bases on which it relies still exist. Pruning deletes bases, then
//! lists the pins, and only then deletes what neither names. So either the holder sees that a base
//! is gone, or pruning sees the pin.

use super::catalog::list_bases;
use super::image::Manifest;
use super::names::{BASES, BaseName, PINS};
use super::{ContinuousError, Result};
use crate::bucket::{Bucket, BucketError};
use beam_wire::Timestamp;
use beam_wire::env::Env;
use std::convert::Infallible;
use std::time::Duration;

/// For how long a pin counts. It is much longer than [`RENEW_EVERY`], because the clocks of
/// machines differ.
pub const LIFETIME: Duration = Duration::from_secs(3600);
const RENEW_EVERY: Duration = Duration::from_secs(900);

/// A base or a pin, with its folder.
pub type Root = (&'static str, BaseName);

/// All pins, and then all bases. In this order, a pin that is deleted meanwhile, because its base
/// is complete, is not missed.
pub async fn roots(env: &Env, bucket: &Bucket) -> Result<Vec<Root>> {
    let mut roots = Vec::new();
    for folder in [PINS, BASES] {
        roots.extend(list_bases(env, bucket, folder).await?.into_iter().map(|name| (folder, name)));
    }
    Ok(roots)
}

/// The manifest of a root; none if it was deleted.
pub async fn manifest_of(
    env: &Env,
    bucket: &Bucket,
    (folder, name): &Root,
) -> Result<Option<Manifest>> {
    match Manifest::read(env, bucket, name, folder).await {
        Err(ContinuousError::Bucket(BucketError::Missing { .. })) => Ok(None),
        read => read.map(Some),
    }
}

/// What a pin holds.
pub struct Pin<'a> {
    pub env: &'a Env,
    pub bucket: &'a Bucket,
    /// The pin has the name of this base, with a time of its own.
    pub name: BaseName,
    pub manifest: &'a Manifest,
}

impl Pin<'_> {
    /// Writes the pin, and checks that some roots still exist.
    pub async fn write(&self, relies_on: &[Root]) -> Result<()> {
        self.put().await?;
        let roots = roots(self.env, self.bucket).await?;
        match relies_on.iter().find(|root| !roots.contains(root)) {
            Some((folder, name)) => {
                Err(ContinuousError::Interrupted(format!("{} was pruned", name.object_in(folder))))
            }
            None => Ok(()),
        }
    }

    /// Renews the pin for as long as some work takes.
    pub async fn hold<T>(&self, work: impl Future<Output = T>) -> T {
        tokio::select! { biased;
            done = work => done,
            never = self.renew() => match never {},
        }
    }

    async fn renew(&self) -> Infallible {
        loop {
            self.env.sleep(RENEW_EVERY).await;
            if let Err(error) = self.put().await {
                tracing::warn!("do not prune until this is complete: {error}");
            }
        }
    }

    async fn put(&self) -> Result<()> {
        let name = BaseName { time: Timestamp::from_unix(self.env.unix_time()), ..self.name };
        self.bucket.put_value(self.env, &name.object_in(PINS), self.manifest).await?;
        Ok(())
    }
}
