//! Answers requests for a view's checksums, and scans its data for damage: on request, and
//! regularly.
//!
//! One scan runs at a time, in slices that take turns with look-ups, at up to
//! [`SCAN_BYTES_PER_SECOND`]. If it finds damage, the view stops.

use crate::integrity::Scan;
use crate::serve::service::{CurrentService, ViewService};
use crate::status::SharedStatus;
use beam_control::verify::newer_half;
use beam_store::StorageError;
use beam_store::checksums::{ChecksumsAt, Unavailable, of_frequent};
use beam_wire::env::Env;
use beam_wire::message::view::{RangeChecksum, ScanReport, ViewState, ViewVerify, ViewVerifyReply};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Code, LogIndex, Space, Version};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Bytes of keys and values before compression: ten million facts take 90 seconds. One core reads
/// four times as fast, so a scan uses at most a quarter of a core.
const SCAN_BYTES_PER_SECOND: u64 = 20 << 20;
/// How long a view that is behind waits to apply the requested index. A view that does not advance
/// must not delay the comparison of the others.
const APPLY_WITHIN: Duration = Duration::from_secs(20);
/// The interval for checking whether a large transaction or a cleared graph is complete.
const SETTLE_PAUSE: Duration = Duration::from_millis(200);
/// How often a scan is started again because the checksums as of its snapshot were no longer
/// available.
const ATTEMPTS: u32 = 5;

impl ViewService {
    pub(crate) async fn verify(self, mut call: Handle<ViewVerify>) -> Result<(), CallError> {
        let ViewVerify { at, scan, .. } = call.request;
        let patience = self.env.now() + APPLY_WITHIN;
        let patience = Some(call.deadline.map_or(patience, |deadline| deadline.min(patience)));
        let reply = self.checksums_at(at, patience).await?;
        let scanned = match scan {
            Some(after) => Some(self.scan(after, at.index).await?),
            None => None,
        };
        call.reply(&ViewVerifyReply { scanned, ..reply }).await
    }

    /// Waits for a version until `patience`, and returns the checksums of what was applied up to
    /// it.
    pub(crate) async fn checksums_at(
        &self,
        at: Version,
        patience: Option<Instant>,
    ) -> Result<ViewVerifyReply, CallError> {
        self.wait_for(at, patience).await?;
        self.wait_until_judged(at, patience).await?;
        self.settled(patience).await?;
        let frequent = of_frequent(&self.store.snapshot());
        let ChecksumsAt { ranges, verdicts } = self.checksums(at.index, &frequent)?;
        let of_space = |space| self.shared.checksums().ranges().to_message(space, &ranges);
        let sums = [of_space(Space::Subject), of_space(Space::Object), frequent].concat();
        Ok(ViewVerifyReply { sums, verdicts, scanned: None })
    }

    /// Waits until the rows of facts are of one index. Only then they have checksums.
    async fn settled(&self, deadline: Option<Instant>) -> Result<(), CallError> {
        while !self.shared.checksums().is_settled() {
            self.shared.set_checksums_wanted(true);
            if deadline.is_some_and(|deadline| self.env.now() >= deadline) {
                let message = "this view is still writing a large transaction or clearing a \
                               graph: verify again later";
                return Err(CallError::elsewhere(Code::Ahead, message));
            }
            self.env.sleep(SETTLE_PAUSE).await;
        }
        Ok(())
    }

    /// `frequent` is what the caller has read before. Further pairs change the checksums without
    /// another index.
    fn checksums(
        &self,
        index: LogIndex,
        frequent: &[RangeChecksum],
    ) -> Result<ChecksumsAt, CallError> {
        let mut checksums = self.shared.checksums().as_of(index);
        if of_frequent(&self.store.snapshot()) != frequent {
            checksums = Err(Unavailable::Unsettled);
        }
        checksums.map_err(|why| match why {
            Unavailable::NotApplied | Unavailable::Unsettled => CallError::elsewhere(
                Code::Ahead,
                format!("this view has not judged entry {index} yet"),
            ),
            Unavailable::TooOld(oldest) => {
                let message = format!(
                    "this view has no checksums as of entry {index} any more: the oldest are of \
                     {oldest}"
                );
                CallError::never(Code::TooOld, message)
            }
        })
    }

    /// Reads everything. The result includes the past versions that were deleted after `after`, up
    /// to and including `until`.
    pub(crate) async fn scan(
        &self,
        after: LogIndex,
        until: LogIndex,
    ) -> Result<ScanReport, CallError> {
        let _alone = self.scanning.acquire().await.expect("the semaphore is never closed");
        let (mut scan, applied) = self.begin_scan((after, until)).await?;
        loop {
            let (back, read) = self
                .read(move || {
                    let read = scan.slice();
                    (scan, read)
                })
                .await;
            scan = back;
            match read.map_err(|e| self.refuse(e.into()))? {
                Some(bytes) => {
                    self.env
                        .sleep(Duration::from_secs_f64(bytes as f64 / SCAN_BYTES_PER_SECOND as f64))
                        .await;
                }
                None => break,
            }
        }
        if let Some(difference) = scan.difference(&applied.ranges) {
            return Err(self.refuse(StorageError::Damaged(difference).into()));
        }
        Ok(scan.scanned())
    }

    /// A scan of a new snapshot, and the checksums as of the same index.
    async fn begin_scan(
        &self,
        deleted: (LogIndex, LogIndex),
    ) -> Result<(Scan, ChecksumsAt), CallError> {
        let mut attempts = 0;
        loop {
            self.settled(None).await?;
            let (store, ranges) = (self.store.clone(), self.shared.checksums().ranges().clone());
            let begun = self.read(move || {
                let snapshot = store.snapshot();
                let is_settled =
                    snapshot.of_all().all(|of_one| of_one.progress().unsettled.is_empty());
                let (index, frequent) = (snapshot.progress().applied, of_frequent(&snapshot));
                is_settled.then(|| (index, frequent, Scan::new(snapshot, ranges, deleted)))
            });
            let Some((index, frequent, scan)) = begun.await else {
                self.env.sleep(SETTLE_PAUSE).await;
                continue;
            };
            self.status.judged(&self.env, index, None).await?;
            match self.checksums(index, &frequent) {
                Ok(applied) => return Ok((scan, applied)),
                Err(error) if attempts == ATTEMPTS => return Err(error),
                Err(_) => attempts += 1,
            }
        }
    }
}

/// Checks the data of a view that has read something unexpected. If it is damaged, the view stops.
pub async fn look_for_damage(service: ViewService) {
    let checking = async {
        // Files come first: a scan waits for as long as a large transaction is half applied.
        let files: Vec<_> = service.store.snapshot().files().cloned().collect();
        for file in files {
            for block in 0..file.hashes().blocks.len() {
                let file = file.clone();
                service
                    .read(move || file.block(block))
                    .await
                    .map_err(|e| service.refuse(e.into()))?;
            }
        }
        let now = service.status.reply();
        service.scan(newer_half(now.oldest, now.applied), now.applied).await
    };
    match service.while_open(checking).await {
        Ok(scanned) => tracing::info!("scanned {} records: no damage found", scanned.records),
        Err(why) => tracing::info!("the scan has ended early: {why}"),
    }
}

/// Scans the view regularly, for as long as it runs.
pub async fn scan_regularly(
    env: Env,
    every: Duration,
    status: Arc<SharedStatus>,
    service: CurrentService,
) {
    // Random, so that replicas that were started together are not all slower at the same time.
    let mut pause = every.mul_f64(env.random_below(1000) as f64 / 1000.0);
    loop {
        env.sleep(pause).await;
        pause = every;
        let Some(service) = service.get().filter(|_| status.state() == ViewState::Serving) else {
            continue;
        };
        let now = status.reply();
        match service
            .while_open(service.scan(newer_half(now.oldest, now.applied), now.applied))
            .await
        {
            Ok(scanned) => tracing::info!("scanned {} records: no damage found", scanned.records),
            Err(why) => tracing::warn!("the scan failed: {why}"),
        }
    }
}
