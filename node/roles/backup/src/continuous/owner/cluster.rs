//! What a cluster says of its log and of a backup, and what a writer reports to it about the
//! ownership.

use crate::continuous::catalog::EpochRecord;
use crate::continuous::{ContinuousError, Result, now};
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::log::Place;
use beam_wire::message::ownership::{BackupDetails, BackupRefusal, LogBackupUpdate, Ownership};
use beam_wire::{LogIndex, Name, Version};
use futures::future::{join, join_all};
use std::time::Duration;

/// How long a log node may take to answer.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// A cluster at one moment.
pub struct Cluster {
    env: Env,
    log: RemoteLog,
    url: String,
    /// The epoch of its log.
    pub record: EpochRecord,
    /// All log nodes have the entries from this one on.
    pub first: LogIndex,
    /// What the cluster knows of the backup.
    pub backup: Option<BackupDetails>,
    pub ownership: Ownership,
}

impl Cluster {
    /// Asks the log nodes about themselves, and about the backup at `url`.
    pub async fn ask(
        env: &Env,
        log: &RemoteLog,
        name: &Name,
        url: &str,
        patience: Duration,
    ) -> Result<Cluster> {
        let (epoch, epochs) = log.epochs(env.now() + patience).await?;
        let nodes = log.nodes();
        let deadline = env.now() + ANSWER_WITHIN;
        let proofs = join_all(nodes.iter().map(|at| log.prove(&at.node, Vec::new(), deadline)));
        let (proofs, backups) = join(proofs, log.backup_details(deadline)).await;

        let proofs = || proofs.iter().flatten().filter(|proof| proof.epoch == Some(epoch));
        let lineage = proofs().find_map(|proof| proof.lineage);
        let lineage = lineage.ok_or_else(|| {
            ContinuousError::Interrupted("no log node knows the log's identity yet".into())
        })?;
        let backups = backups?;
        let ownership = backups.ownerships.get(url).filter(|ownership| ownership.epoch == epoch);
        Ok(Cluster {
            env: env.clone(),
            log: log.clone(),
            url: url.to_owned(),
            record: EpochRecord {
                cluster: name.clone(),
                log: lineage.log,
                epochs,
                began: now(env),
            },
            first: proofs().map(|proof| proof.first).max().unwrap_or_default(),
            backup: backups.at(url).cloned(),
            ownership: ownership.cloned().unwrap_or(Ownership::initial(epoch)),
        })
    }

    /// Whether a writer has reported to these very processes, and not only to those whose disks
    /// they have.
    pub fn knows(&self, writer: u64) -> bool {
        self.backup.as_ref().is_some_and(|backup| backup.writers.contains(&writer))
    }

    /// Where the log ends. Fails unless a quorum confirms that, in the same epoch.
    pub async fn end(&self) -> Result<LogIndex> {
        let end = self.log.tail(true, self.env.now() + ANSWER_WITHIN).await?;
        match end.epoch == self.record.epoch() {
            true => Ok(end.index),
            false => {
                Err(ContinuousError::Interrupted(format!("the log has begun epoch {}", end.epoch)))
            }
        }
    }

    /// The place of an entry; none if the log ends before it. The place of a truncated entry names
    /// no proposal.
    pub async fn place(&self, index: LogIndex) -> Result<Option<Place>> {
        let asked = Place::of(Version { epoch: self.record.epoch(), index });
        match self.log.complete(asked).await {
            Ok(place) if place.log == Some(self.record.log) => {
                Ok(Some(Place { leader: None, ..place }))
            }
            _ if self.end().await? < index => Ok(None),
            _ => Err(ContinuousError::Interrupted(format!(
                "no log node has shown its entry {index}"
            ))),
        }
    }

    /// Reports that the cluster owns the backup.
    pub async fn note_owned(&self) -> Result<()> {
        if self.ownership.is_clear() { Ok(()) } else { self.note(self.ownership.cleared()).await }
    }

    /// As [`Cluster::note_owned`], for a single update, which reports no progress. The generation
    /// rises to the number of its claim.
    pub async fn note_claim(&self, claim: u64) -> Result<()> {
        let cleared = self.ownership.cleared();
        self.note(Ownership { generation: cleared.generation.max(claim), ..cleared }).await
    }

    /// Whether a claim was noted here. Claims are far apart, so the generation of an earlier clone
    /// stays below.
    pub fn remembers(&self, claim: u64) -> bool {
        self.ownership.generation >= claim
    }

    /// Reports that the cluster may not extend the backup.
    pub async fn note_refusal(&self, refusal: &BackupRefusal) -> Result<()> {
        let restored_at = self.ownership.restored_at;
        self.note(Ownership {
            restored_at,
            refusal: Some(refusal.clone()),
            ..self.ownership.cleared()
        })
        .await
    }

    /// One log node is enough, since the others learn it from that one.
    async fn note(&self, ownership: Ownership) -> Result<()> {
        let update = LogBackupUpdate::Ownership(self.url.clone(), ownership);
        let mut failure = None;
        for (_, answer) in self.log.ask_all(&update, self.env.now() + ANSWER_WITHIN).await {
            match answer {
                Ok(_) => return Ok(()),
                Err(error) => failure = Some(error),
            }
        }
        failure.map_or(Ok(()), |error| Err(error.into()))
    }
}
