//! Lists a bucket, and reads the records of its epochs. A record has several copies, and any one of
//! them will do.

use super::{Catalog, EpochRecord, RecordNotes, list_bases};
use crate::bucket::{Bucket, BucketError};
use crate::continuous::image::Manifest;
use crate::continuous::names::{
    BASES, ChunkName, EPOCHS, HeartbeatName, LOG, OWNER, claim_of, epoch_of,
};
use crate::continuous::{ContinuousError, Result, chunks};
use beam_wire::env::Env;
use beam_wire::message::log::LogIdentity;
use beam_wire::{Epoch, Name, Timestamp, Version, codec};
use std::collections::BTreeSet;

/// The newest heartbeats of an epoch that are tried for its record.
const HEARTBEATS_TRIED: usize = 2;

/// The newest entry of a backup's current epoch. It is found by names alone, so it needs no key.
pub async fn newest_version(env: &Env, bucket: &Bucket) -> Result<Option<Version>> {
    let mut catalog = Catalog::default();
    catalog.add_signs(env, bucket).await?;
    catalog.add_chunks(env, bucket, LOG, None).await?;
    Ok(catalog.newest())
}

impl Catalog {
    /// Lists a bucket. Objects with other names are ignored. Fails if the bucket's keys do not open
    /// the current epoch.
    pub async fn load(env: &Env, bucket: &Bucket) -> Result<Catalog> {
        // The reverse of the order in which they are written, so that nothing in the catalog lacks
        // what it rests on.
        let bases = list_bases(env, bucket, BASES).await?;
        let mut catalog = Catalog { bases, ..Catalog::default() };
        catalog.add_signs(env, bucket).await?;
        catalog.add_chunks(env, bucket, LOG, None).await?;
        if let Some(log) = bucket.chosen_log() {
            catalog.retain_log(env, bucket, log).await?;
        }
        catalog.read_records(env, bucket).await?;
        Ok(catalog)
    }

    /// As [`Catalog::load`], and fails unless the bucket has a backup; with a `cluster`, one of
    /// that cluster.
    pub async fn of_backup(env: &Env, bucket: &Bucket, cluster: Option<&Name>) -> Result<Catalog> {
        let mut catalog = Catalog::load(env, bucket).await?;
        let url = bucket.url().to_owned();
        let Some(newest) = catalog.newest() else { return Err(ContinuousError::Empty { url }) };

        match (catalog.current(), cluster) {
            (Some(record), Some(wanted)) if record.cluster != *wanted => {
                return Err(ContinuousError::OtherCluster {
                    url,
                    found: record.cluster.clone(),
                    wanted: wanted.clone(),
                });
            }
            (Some(_), _) => {}
            (None, _) => catalog.infer_record(env, bucket, newest.epoch, cluster).await?,
        }
        Ok(catalog)
    }

    /// Adds what writers have added since the catalog was loaded, in a few requests however large
    /// the bucket is.
    pub(crate) async fn refresh(&mut self, env: &Env, bucket: &Bucket) -> Result<()> {
        let before = self.newest();
        let has_last_sign = self.add_signs(env, bucket).await?;
        match before.filter(|before| {
            has_last_sign && self.newest().is_some_and(|now| now.epoch == before.epoch)
        }) {
            Some(before) => {
                // A later claim may have continued from before an unconfirmed chunk.
                let last_chunk = self
                    .chunks
                    .keys()
                    .rfind(|chunk| chunk.epoch == before.epoch && chunk.last < before.index);
                let index = last_chunk.map(|chunk| chunk.last).unwrap_or_default();
                self.add_chunks_after(env, bucket, Version { index, ..before }).await?;
                self.read_records(env, bucket).await
            }
            None => Catalog::load(env, bucket).await.map(|loaded| *self = loaded),
        }
    }

    /// Adds the newer claims and heartbeats. Returns whether the bucket still has the last known
    /// heartbeat, or a later one.
    pub(crate) async fn add_signs(&mut self, env: &Env, bucket: &Bucket) -> Result<bool> {
        let after = self.heartbeats.last().map(HeartbeatName::before);
        let listed = bucket.list(env, OWNER, after.as_deref()).await?;
        self.claimed = listed.iter().filter_map(|object| claim_of(&object.name)).max().unwrap_or(0);

        let heartbeats: Vec<HeartbeatName> =
            listed.iter().filter_map(|object| HeartbeatName::parse(&object.name)).collect();
        self.heartbeats.extend(&heartbeats);
        Ok(!heartbeats.is_empty())
    }

    /// Adds the chunks of an epoch that have entries after an index.
    pub(crate) async fn add_chunks_after(
        &mut self,
        env: &Env,
        bucket: &Bucket,
        after: Version,
    ) -> Result<()> {
        let after_name = ChunkName::before(after.epoch, after.index.next());
        self.add_chunks(env, bucket, &ChunkName::folder(after.epoch), Some(&after_name)).await
    }

    async fn add_chunks(
        &mut self,
        env: &Env,
        bucket: &Bucket,
        folder: &str,
        after: Option<&str>,
    ) -> Result<()> {
        let listed = bucket.list(env, folder, after).await?;
        self.chunks.extend(
            listed
                .iter()
                .filter_map(|object| Some((ChunkName::parse(&object.name)?, object.bytes))),
        );
        Ok(())
    }

    /// The log of the current epoch, also if its record is lost.
    pub(crate) async fn log(&self, env: &Env, bucket: &Bucket) -> Result<Option<LogIdentity>> {
        match (self.current(), self.chunks.keys().next_back()) {
            (Some(record), _) => Ok(Some(record.log)),
            (None, Some(chunk)) => chunks::log_of(env, bucket, chunk).await.map(Some),
            (None, None) => Ok(None),
        }
    }

    async fn read_records(&mut self, env: &Env, bucket: &Bucket) -> Result<()> {
        self.epochs.clear();
        self.recorded.clear();
        self.unread.clear();

        let mut logs = BTreeSet::new();
        for object in bucket.list(env, EPOCHS, None).await? {
            let Some(epoch) = epoch_of(&object.name) else { continue };
            let Some((log, notes)) = self.read_record(env, bucket, epoch, &object.name).await?
            else {
                continue;
            };
            logs.insert(log);
            self.recorded.extend(notes.map(|notes| (epoch, notes.keys)));
        }
        check_logs(bucket, &logs)?;

        for epoch in self.heads().into_keys() {
            let heartbeats = self
                .heartbeats
                .iter()
                .rev()
                .filter(|heartbeat| heartbeat.version.epoch == epoch)
                .take(HEARTBEATS_TRIED);
            for name in Vec::from_iter(heartbeats.map(HeartbeatName::object)) {
                if self.read_record(env, bucket, epoch, &name).await?.is_some() {
                    break;
                }
            }
        }

        let lacking = self
            .newest()
            .map(|newest| newest.epoch)
            .filter(|epoch| !self.epochs.contains_key(epoch));
        let is_wrong_key = |error: &BucketError| matches!(error, BucketError::WrongKey { .. });
        match self
            .unread
            .iter()
            .find(|(epoch, error)| Some(*epoch) == lacking && is_wrong_key(error))
        {
            Some((_, error)) => Err(error.clone().into()),
            None => Ok(()),
        }
    }

    /// Makes one copy the record of its epoch. Returns its log and its notes; none if it cannot be
    /// read.
    async fn read_record(
        &mut self,
        env: &Env,
        bucket: &Bucket,
        epoch: Epoch,
        name: &str,
    ) -> Result<Option<(LogIdentity, Option<RecordNotes>)>> {
        let decode = |bytes: Vec<u8>| {
            let damaged = |why| bucket.unreadable(name, format!("is damaged: {why}"));
            let (record, rest) = codec::take::<EpochRecord>(&bytes).map_err(damaged)?;
            let notes = (!rest.is_empty())
                .then(|| codec::decode::<RecordNotes>(rest))
                .transpose()
                .map_err(damaged)?;
            Ok((record, notes))
        };
        match bucket.get(env, name).await.and_then(decode) {
            Ok((record, notes)) => {
                let log = record.log;
                if bucket.chosen_log().is_none_or(|chosen| chosen == log) {
                    self.epochs.insert(epoch, record);
                }
                if let Some(notes) = &notes {
                    let known = self.notes.entry(epoch).or_default();
                    known.keys.clone_from(&notes.keys);
                    known.overruled.extend(&notes.overruled);
                }
                Ok(Some((log, notes)))
            }
            // Pruning has deleted a heartbeat since it was listed.
            Err(BucketError::Missing { .. }) => Ok(None),
            Err(error @ (BucketError::Unreadable { .. } | BucketError::WrongKey { .. })) => {
                self.unread.push((epoch, error));
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Stands in for a record of which all copies are lost. Only the first epoch has no history
    /// that would have to be guessed.
    async fn infer_record(
        &mut self,
        env: &Env,
        bucket: &Bucket,
        epoch: Epoch,
        cluster: Option<&Name>,
    ) -> Result<()> {
        let Some(log) = self.log(env, bucket).await?.filter(|_| epoch == Epoch(1)) else {
            return Err(ContinuousError::NotRestorable(format!(
                "all records of epoch {epoch} in {} are missing or damaged. A writer that follows \
                 the cluster writes them again. Without the cluster, bring back one object of \
                 that epoch in {EPOCHS}/ or {OWNER}/",
                bucket.url()
            )));
        };
        let cluster = cluster.cloned().unwrap_or_else(|| Name::new("beam").expect("a valid name"));
        self.epochs
            .insert(epoch, EpochRecord { cluster, log, epochs: Vec::new(), began: Timestamp(0) });
        Ok(())
    }

    /// Reads all chunks and bases, and keeps those of one log.
    async fn retain_log(&mut self, env: &Env, bucket: &Bucket, log: LogIdentity) -> Result<()> {
        for (chunk, bytes) in std::mem::take(&mut self.chunks) {
            if chunks::log_of(env, bucket, &chunk).await? == log {
                self.chunks.insert(chunk, bytes);
            }
        }
        for base in std::mem::take(&mut self.bases) {
            if Manifest::read(env, bucket, &base, BASES).await?.log == log {
                self.bases.push(base);
            }
        }
        Ok(())
    }
}

/// Writers of format 1 could begin two databases at one URL. A reader must then choose.
fn check_logs(bucket: &Bucket, logs: &BTreeSet<LogIdentity>) -> Result<()> {
    if bucket
        .chosen_log()
        .map_or(logs.len() <= 1, |chosen| logs.is_empty() || logs.contains(&chosen))
    {
        return Ok(());
    }
    let logs: Vec<String> = logs.iter().map(|log| format!("--log {log}")).collect();
    Err(ContinuousError::NotRestorable(format!(
        "{} has the backups of {} databases. Choose one with {}, and back each of them up to a \
         new URL",
        bucket.url(),
        logs.len(),
        logs.join(" or ")
    )))
}
