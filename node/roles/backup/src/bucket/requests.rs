//! Carries an operation through a slow link and a store that fails.
//!
//! No operation has a time limit: only a stall ends an attempt. The next attempt continues where
//! the last one ended, at a byte of a download, a page of a list, or the objects that are still to
//! be deleted. An upload begins again, because an object is written by one request. Attempts are
//! counted from the last progress.

use super::meter::Transfer;
use super::{Bucket, BucketError, Listed, RequestError, Sent};
use beam_wire::env::Env;
use beam_wire::resilience::Backoff;
use bytes::Bytes;
use futures::TryStreamExt;
use std::time::Duration;
use tokio::time::Instant;

/// An attempt ends if no byte moves for this long.
pub(super) const STALL: Duration = Duration::from_secs(30);

/// Failed attempts in a row. With the pauses, they bridge some three seconds.
const ATTEMPTS: u32 = 6;
const PAUSE: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// How long a store may throttle an operation. After that, a writer reports the problem to its
/// cluster.
const THROTTLED_MAX: Duration = Duration::from_secs(120);
/// The same for deletes. Nothing waits for them, and a new run of pruning would list the whole
/// bucket again.
const THROTTLED_DELETE_MAX: Duration = Duration::from_secs(900);

/// The objects that are deleted together. Azure takes at most this many in one request.
const DELETE_BATCH: usize = 256;

/// The buffer of a socket holds up to this much of an upload, whose progress cannot be seen there.
const BUFFERED_BYTES_MAX: usize = 4 << 20;
/// That buffer is given the time to drain at this rate, which sixteen uploads get on a link of 1
/// Mbit/s.
const DRAIN_BYTES_PER_SECOND: usize = 8 << 10;

impl Bucket {
    pub(super) async fn upload(
        &self,
        env: &Env,
        name: &str,
        bytes: Bytes,
    ) -> Result<(), BucketError> {
        let mut attempts = Attempts::new(env, self, "write", name);
        let mut transfer = self.meter.upload();
        loop {
            let sent = Sent::default();
            let outcome = tokio::select! { biased;
                outcome = self.objects.put(name, bytes.clone(), sent.clone()) => outcome,
                stall = until_stalled(env, &sent, &mut transfer, attempts.failures + 1) => {
                    Err(stall)
                }
            };
            match outcome {
                Ok(()) => break,
                Err(error) => attempts.pause_after(error).await?,
            }
        }

        transfer.finish(bytes.len());
        Ok(())
    }

    pub(super) async fn download(&self, env: &Env, name: &str) -> Result<Vec<u8>, BucketError> {
        let mut attempts = Attempts::new(env, self, "read", name);
        let mut transfer = self.meter.download();
        let mut bytes = Vec::new();
        let mut pieces = self.objects.get(name, 0);
        loop {
            match pieces.try_next().await {
                Ok(Some(piece)) => {
                    bytes.extend_from_slice(&piece);
                    transfer.reach(bytes.len());
                    attempts.note_progress();
                }
                Ok(None) => break,
                Err(error) => {
                    attempts.pause_after(error).await?;
                    pieces = self.objects.get(name, bytes.len() as u64);
                }
            }
        }

        transfer.finish(bytes.len());
        Ok(bytes)
    }

    /// The objects in a folder, by name; with `after`, those whose names sort after that one.
    pub(crate) async fn list(
        &self,
        env: &Env,
        folder: &str,
        after: Option<&str>,
    ) -> Result<Vec<Listed>, BucketError> {
        let mut attempts = Attempts::new(env, self, "list", folder);
        let mut listed = Vec::new();
        let mut token = None;
        loop {
            match self.objects.list(folder, after, token.clone()).await {
                Ok(page) => {
                    listed.extend(page.objects);
                    attempts.note_progress();
                    token = page.next;
                    if token.is_none() {
                        break;
                    }
                }
                Err(error) => attempts.pause_after(error).await?,
            }
        }

        listed.sort_unstable();
        Ok(listed)
    }

    /// Deletes objects. An object that does not exist counts as deleted.
    pub(crate) async fn delete(&self, env: &Env, names: &[String]) -> Result<(), BucketError> {
        for batch in names.chunks(DELETE_BATCH) {
            let mut attempts = Attempts::new(env, self, "delete", &batch[0]);
            attempts.throttled_max = THROTTLED_DELETE_MAX;

            let mut remaining = batch.to_vec();
            let mut count = remaining.len();
            while let Err(error) = self.objects.delete(&mut remaining).await {
                if remaining.len() < count {
                    count = remaining.len();
                    attempts.note_progress();
                    attempts.name = remaining.first().cloned().unwrap_or_default();
                }
                attempts.pause_after(error).await?;
            }
        }
        Ok(())
    }
}

/// Counts the bytes of an upload until it stalls. Each attempt waits longer, so that a still slower
/// link gets through.
async fn until_stalled(
    env: &Env,
    sent: &Sent,
    transfer: &mut Transfer,
    attempt: u32,
) -> RequestError {
    loop {
        let seen = sent.0.version();
        let position = sent.0.read(|position| *position);
        transfer.reach(position);

        let drain_seconds = position.min(BUFFERED_BYTES_MAX) / DRAIN_BYTES_PER_SECOND;
        let patience = STALL + Duration::from_secs(drain_seconds as u64) * attempt;
        if env.timeout(patience, sent.0.changed_since(seen)).await.is_err() {
            return RequestError::Failed(format!(
                "the upload has stalled for {} s",
                patience.as_secs()
            ));
        }
    }
}

/// The attempts of one operation since its last progress.
struct Attempts<'a> {
    env: &'a Env,
    bucket: &'a Bucket,
    action: &'static str,
    name: String,
    pause: Backoff,
    failures: u32,
    throttles: u32,
    throttled_since: Option<Instant>,
    throttled_max: Duration,
}

impl<'a> Attempts<'a> {
    fn new(env: &'a Env, bucket: &'a Bucket, action: &'static str, name: &str) -> Attempts<'a> {
        Attempts {
            env,
            bucket,
            action,
            name: name.to_owned(),
            pause: PAUSE,
            failures: 0,
            throttles: 0,
            throttled_since: None,
            throttled_max: THROTTLED_MAX,
        }
    }

    fn note_progress(&mut self) {
        self.pause.reset();
        self.failures = 0;
        self.throttles = 0;
        self.throttled_since = None;
    }

    /// Waits for the next attempt, or returns the error of the operation if there is to be none.
    async fn pause_after(&mut self, error: RequestError) -> Result<(), BucketError> {
        match error {
            RequestError::NotFound => return Err(self.bucket.missing(&self.name)),
            RequestError::Refused(why) => return Err(self.error(why, false)),
            RequestError::Failed(why) => {
                self.failures += 1;
                if self.failures == ATTEMPTS {
                    return Err(self.error(why, true));
                }
            }
            RequestError::Throttled(why) => {
                let now = self.env.now();
                if now - *self.throttled_since.get_or_insert(now) >= self.throttled_max {
                    return Err(self.error(why, true));
                }
                self.throttles += 1;
                if self.throttles == ATTEMPTS {
                    let seconds = self.throttled_max.as_secs();
                    tracing::warn!(
                        "waiting up to {seconds} s for a busy store: {}",
                        self.error(why, true)
                    );
                }
            }
        }

        self.env.sleep(self.pause.jittered(|n| self.env.random_below(n))).await;
        Ok(())
    }

    fn error(&self, why: String, is_transient: bool) -> BucketError {
        let object = format!("{}/{}", self.bucket.url, self.name);
        BucketError::Request { action: self.action, object, why, is_transient }
    }
}
