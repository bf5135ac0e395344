//! How a writer gets a claim, and how it keeps one.

use super::cluster::{ANSWER_WITHIN, Cluster};
use super::continuity::{Continuation, check_history, objection, refused, standing_fence};
use crate::bucket::Bucket;
use crate::continuous::catalog::{Catalog, EpochRecord, RecordNotes, Span};
use crate::continuous::chunks::Author;
use crate::continuous::keys::check_keeps_keys;
use crate::continuous::names::{
    ChunkName, EntryHash, HeartbeatName, OWNER, claim_object, claim_of, epoch_object,
};
use crate::continuous::{ContinuousError, Result, now};
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::ownership::{BackupRefusal, RefusalKind};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{Name, Timestamp, Version, codec};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::Instant;

/// How often an owner that uploads nothing looks for higher claims.
const LOOK_EVERY: Duration = Duration::from_secs(3);
/// An owner that has not answered a claim within two of its looks, and the time to ask its log, is
/// taken for lost.
const SILENT_AFTER: Duration = LOOK_EVERY.saturating_mul(2).saturating_add(ANSWER_WITHIN);
/// How often a claimant looks for that answer.
const LISTEN_EVERY: Duration = Duration::from_secs(1);
/// How often an owner leaves a heartbeat.
const HEARTBEAT_EVERY: Duration = Duration::from_secs(60);

/// A writer that wants to extend a backup.
pub(in crate::continuous) struct Claimant {
    pub env: Env,
    pub bucket: Bucket,
    pub log: RemoteLog,
    pub cluster: Name,
    /// How long the log may take to name its epoch.
    pub patience: Duration,
    /// The number under which the writer reports, if it follows the log.
    pub follower: Option<u64>,
    /// An admin wants this cluster to own the backup. This holds for one claim.
    pub takes_over: bool,
    /// The writer may lack keys that the last one had.
    pub drops_keys: bool,
    /// The last heartbeat of an owner that has not answered.
    pub silent: Option<HeartbeatName>,
}

/// The right to extend a backup, until a higher claim appears.
pub(in crate::continuous) struct Claim {
    env: Env,
    bucket: Bucket,
    pub cluster: Cluster,
    pub continuation: Continuation,
    /// The content of each heartbeat.
    content: Vec<u8>,
    /// The last heartbeat that is known to be in the bucket.
    last_heartbeat: HeartbeatName,
    /// The next heartbeat, which has the newest confirmed entry.
    next: HeartbeatName,
    sign_at: Instant,
    look_at: Instant,
}

impl Claimant {
    /// Claims the backup, and brings `catalog` up to date. A refusal is reported to the cluster, if
    /// that expects the backup.
    pub async fn claim(&mut self, catalog: &mut Catalog) -> Result<Claim> {
        catalog.refresh(&self.env, &self.bucket).await?;
        if !self.drops_keys {
            check_keeps_keys(&self.bucket, catalog)?;
        }
        let mut cluster = self.ask_cluster().await?;
        if self.follower.is_some() {
            // What is left of a lost cluster must not keep its successor from the backup.
            cluster.end().await?;
        }

        let (number, continuation) = match Box::pin(self.outbid(catalog, &mut cluster)).await {
            Err(ContinuousError::Refused { url, refusal })
                if self.follower.is_some() || cluster.backup.is_some() =>
            {
                cluster.note_refusal(&refusal).await?;
                return Err(ContinuousError::Refused { url, refusal });
            }
            outcome => outcome?,
        };
        let claim = Box::pin(self.establish(catalog, cluster, number, continuation)).await?;
        match claim.last_heartbeat.writer {
            0 if catalog.was_followed() => claim.cluster.note_claim(number).await?,
            _ => claim.cluster.note_owned().await?,
        }
        self.takes_over = false;
        Ok(claim)
    }

    async fn ask_cluster(&self) -> Result<Cluster> {
        Cluster::ask(&self.env, &self.log, &self.cluster, self.bucket.url(), self.patience).await
    }

    /// Puts the highest claim. A cluster that is plainly refused writes nothing, and so disturbs no
    /// owner.
    async fn outbid(
        &mut self,
        catalog: &mut Catalog,
        cluster: &mut Cluster,
    ) -> Result<(u64, Continuation)> {
        let mut earlier = Some(self.check_title(catalog, cluster, None).await?);
        let stranger = self.stranger(catalog, cluster);
        // An owner that has answered once keeps its backup, also while its writer restarts.
        if stranger.is_some() && cluster.ownership.refusal.is_some() {
            return Err(self.owner_is_alive());
        }

        let highest = catalog.head().map_or(0, |head| head.claim).max(catalog.claimed);
        // Two claimants must not draw the same number.
        let number = highest.saturating_add(1 + (self.env.random_u64() >> 32));
        self.bucket.put(&self.env, &claim_object(number), Vec::new()).await?;
        if let Some(heartbeat) = stranger {
            self.listen(heartbeat).await?;
        }

        catalog.refresh(&self.env, &self.bucket).await?;
        if self.stranger(catalog, cluster).is_some() {
            *cluster = self.ask_cluster().await?;
            earlier = None;
        }
        let continuation = self.check_title(catalog, cluster, earlier).await?;
        if self.stranger(catalog, cluster).is_some() {
            return Err(self.owner_is_alive());
        }
        if catalog.claimed > number {
            return Err(outbid());
        }
        Ok((number, continuation))
    }

    /// `earlier` is the result of the first check of this claim. The log may have truncated that
    /// entry while the claimant listened.
    async fn check_title(
        &self,
        catalog: &Catalog,
        cluster: &Cluster,
        earlier: Option<Continuation>,
    ) -> Result<Continuation> {
        self.heed(standing_fence(catalog, cluster))?;
        let mut continuation = check_history(&self.env, &self.bucket, catalog, cluster).await?;
        if earlier.is_some_and(|earlier| earlier.proves(continuation)) {
            continuation.is_doubtful = false;
        }
        self.heed(objection(catalog, cluster, continuation))?;
        Ok(continuation)
    }

    /// Fails with an objection, unless an admin has overridden it.
    fn heed(&self, objection: Option<BackupRefusal>) -> Result<()> {
        let Some(BackupRefusal { kind, why }) = objection else { return Ok(()) };
        // A flag that was left in the service of an old site must not undo a fail-over.
        let is_overridden =
            self.takes_over && (kind != RefusalKind::Fenced || self.follower.is_none());
        if is_overridden { Ok(()) } else { Err(refused(&self.bucket, kind, why)) }
    }

    /// The last heartbeat, if its writer may be alive, and may be that of another cluster.
    fn stranger(&self, catalog: &Catalog, cluster: &Cluster) -> Option<HeartbeatName> {
        let heartbeat = *catalog.heartbeats.last()?;
        if is_planted(Bug::ClonesShareBackup) && heartbeat.version.epoch == cluster.record.epoch() {
            return None;
        }
        let is_ours = Some(heartbeat.writer) == self.follower || cluster.knows(heartbeat.writer);
        let is_gone = heartbeat.writer == 0 || self.silent == Some(heartbeat);
        (!is_ours && !is_gone && !self.takes_over).then_some(heartbeat)
    }

    /// Waits for a heartbeat after `last`, or notes that none comes.
    async fn listen(&mut self, last: HeartbeatName) -> Result<()> {
        tracing::info!(
            "waiting up to {SILENT_AFTER:?} to see whether the last writer of this backup is alive"
        );
        let until = self.env.now() + SILENT_AFTER;
        while self.env.now() < until {
            self.env.sleep(LISTEN_EVERY).await;
            let later = self.bucket.list(&self.env, OWNER, Some(&last.object())).await?;
            if later.iter().any(|object| HeartbeatName::parse(&object.name).is_some()) {
                return Ok(());
            }
        }
        self.silent = Some(last);
        Ok(())
    }

    fn owner_is_alive(&self) -> ContinuousError {
        refused(
            &self.bucket,
            RefusalKind::OtherOwner,
            "another cluster owns it, and was found alive".into(),
        )
    }

    /// Puts a heartbeat for the entry that the claim continues, confirms it, and records the epoch.
    async fn establish(
        &self,
        catalog: &mut Catalog,
        cluster: Cluster,
        number: u64,
        continuation: Continuation,
    ) -> Result<Claim> {
        let Claimant { env, bucket, .. } = self;
        let (record, notes) = self.record(catalog, &cluster, continuation);
        let epoch = record.epoch();
        let continuation = with_unconfirmed_chunk(catalog, &cluster, continuation).await?;
        let first = HeartbeatName {
            claim: number,
            number: 0,
            version: Version { epoch, index: continuation.index },
            mark: continuation.mark,
            writer: self.follower.or(working_follower(&cluster)).unwrap_or(0),
            complete_at: Timestamp(0),
        };
        let mut claim = Claim {
            env: env.clone(),
            bucket: bucket.clone(),
            cluster,
            continuation,
            content: codec::encode(&(&record, &notes)),
            last_heartbeat: first,
            next: first,
            sign_at: env.now() + LOOK_EVERY,
            look_at: env.now(),
        };
        claim.put_heartbeat(Timestamp(0)).await?;
        claim.look().await?;

        let has_new_forks = catalog
            .notes
            .get(&epoch)
            .is_some_and(|known| !notes.overruled.is_subset(&known.overruled));
        if has_new_forks || !catalog.recorded.contains(&(epoch, notes.keys.clone())) {
            bucket
                .put(
                    env,
                    &epoch_object(epoch, record.began, env.random_u64()),
                    claim.content.clone(),
                )
                .await?;
        }
        catalog.heartbeats.insert(first);
        catalog.epochs.insert(epoch, record);
        Ok(claim)
    }

    /// The record of the cluster's epoch. It begins after the last write of the one before it,
    /// whatever this machine's clock says.
    fn record(
        &self,
        catalog: &Catalog,
        cluster: &Cluster,
        continuation: Continuation,
    ) -> (EpochRecord, RecordNotes) {
        let own = &cluster.record;
        let last_write =
            || catalog.timeline(&catalog.current()?.epochs).spans().rev().find_map(Span::latest);
        let began = match catalog.epochs.get(&own.epoch()) {
            Some(recorded) => recorded.began,
            None => own.began.max(last_write().unwrap_or_default()),
        };

        let skipped =
            catalog.newest().filter(|_| objection(catalog, cluster, continuation).is_some());
        let overruled = catalog.forks().into_iter().chain(skipped).map(|version| version.epoch);
        let overruled = overruled.filter(|epoch| *epoch != own.epoch()).collect();
        (
            EpochRecord { began, ..own.clone() },
            RecordNotes { keys: self.bucket.keys().ids(), overruled },
        )
    }
}

/// The writer that follows a cluster now, and so answers for a single update, too.
fn working_follower(cluster: &Cluster) -> Option<u64> {
    let status = &cluster.backup.as_ref()?.status;
    (status.age < SILENT_AFTER).then_some(status.report.writer)
}

/// Takes in a chunk that an outbid writer of this cluster has completed. Over a slow link, every
/// chunk may be outbid.
async fn with_unconfirmed_chunk(
    catalog: &Catalog,
    cluster: &Cluster,
    from: Continuation,
) -> Result<Continuation> {
    let continues =
        |chunk: &&ChunkName| chunk.first == from.index.next() && chunk.mark_before() == from.mark;
    let mut own = catalog.chunks.keys().filter(|chunk| chunk.epoch == cluster.record.epoch());
    let Some(chunk) = own.rfind(continues) else { return Ok(from) };

    let in_log =
        cluster.place(chunk.last).await?.and_then(|place| place.proposed).map(EntryHash::of);
    let longer = Continuation { index: chunk.last, mark: chunk.mark_after(), is_doubtful: false };
    Ok(if in_log == Some(longer.mark) { longer } else { from })
}

impl Claim {
    pub fn author(&self) -> Author {
        Author {
            log: self.cluster.record.log,
            epoch: self.cluster.record.epoch(),
            claim: self.last_heartbeat.claim,
        }
    }

    /// Confirms a chunk that is in the bucket: every later claimant will find it.
    pub async fn confirm(&mut self, chunk: &ChunkName) -> Result<()> {
        self.look().await?;
        if chunk.last > self.next.version.index {
            self.next.version.index = chunk.last;
            self.next.mark = chunk.mark_after();
        }
        Ok(())
    }

    /// Looks for higher claims, and leaves heartbeats, while no chunk is confirmed. Safe to
    /// cancel.
    pub async fn keep(&mut self) -> Result<Infallible> {
        loop {
            self.env.sleep_until(self.look_at).await;
            self.look().await?;
            if self.env.now() >= self.sign_at {
                self.sign_if_alive().await?;
            }
        }
    }

    /// As [`Claim::keep`], during an upload. Its confirmation finds whatever has gone wrong
    /// meanwhile.
    pub async fn keep_answering(&mut self) -> Infallible {
        loop {
            let Err(error) = self.keep().await;
            tracing::debug!("during an upload: {error}");
            self.look_at = self.env.now() + LOOK_EVERY;
        }
    }

    async fn look(&mut self) -> Result<()> {
        let listed =
            self.bucket.list(&self.env, OWNER, Some(&self.last_heartbeat.before())).await?;
        self.look_at = self.env.now() + LOOK_EVERY;
        if is_planted(Bug::WriterIgnoresOwner) {
            return Ok(());
        }

        let highest = listed.iter().filter_map(|object| claim_of(&object.name)).max();
        let highest = highest
            .ok_or_else(|| ContinuousError::Deleted { url: self.bucket.url().to_owned() })?;
        if highest > self.last_heartbeat.claim {
            self.sign_if_alive().await?;
            return Err(outbid());
        }
        Ok(())
    }

    /// A writer may outlive its cluster, and must then be silent.
    async fn sign_if_alive(&mut self) -> Result<()> {
        let asked = now(&self.env);
        if let Ok(end) = self.cluster.end().await {
            self.put_heartbeat(if end == self.next.version.index { asked } else { Timestamp(0) })
                .await?;
            self.sign_at = self.env.now() + HEARTBEAT_EVERY;
        }
        Ok(())
    }

    async fn put_heartbeat(&mut self, complete_at: Timestamp) -> Result<()> {
        let heartbeat = HeartbeatName { complete_at, ..self.next };
        // A request that fails may have taken effect, and no name is written twice.
        self.next.number += 1;
        self.bucket.put(&self.env, &heartbeat.object(), self.content.clone()).await?;
        self.last_heartbeat = heartbeat;
        Ok(())
    }
}

fn outbid() -> ContinuousError {
    ContinuousError::Interrupted("another writer has claimed the backup".into())
}
