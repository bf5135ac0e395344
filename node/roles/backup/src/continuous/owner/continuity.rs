//! Whether a cluster may continue what a bucket has: its log must have every entry that may have
//! been acknowledged as archived, unless an admin has chosen to skip that entry.

use super::cluster::Cluster;
use crate::bucket::Bucket;
use crate::continuous::catalog::Catalog;
use crate::continuous::names::{EntryHash, HeartbeatName};
use crate::continuous::{ContinuousError, Result, chunks};
use beam_wire::env::Env;
use beam_wire::message::log::shared_up_to;
use beam_wire::message::ownership::{BackupRefusal, RefusalKind};
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{LogIndex, Version};

/// The newest entry of a bucket that is in the history of a cluster.
#[derive(Clone, Copy, Debug)]
pub(in crate::continuous) struct Continuation {
    pub index: LogIndex,
    pub mark: EntryHash,
    /// The log was truncated there, and nothing else shows that it had this very entry.
    pub is_doubtful: bool,
}

impl Continuation {
    /// Whether this result shows that the cluster had the very entry of a later result.
    pub(super) fn proves(self, later: Continuation) -> bool {
        let is_same_entry =
            self.mark.is_known() && (self.index, self.mark) == (later.index, later.mark);
        is_same_entry && !self.is_doubtful
    }
}

/// Compares the log with the entries that both should have. Fails if they differ, which no admin
/// can override.
pub(in crate::continuous) async fn check_history(
    env: &Env,
    bucket: &Bucket,
    catalog: &Catalog,
    cluster: &Cluster,
) -> Result<Continuation> {
    let own = &cluster.record;
    let other_history = |why: String| Err(refused(bucket, RefusalKind::OtherHistory, why));
    if let Some(record) = catalog.current().filter(|record| record.cluster != own.cluster) {
        return other_history(format!(
            "it is a backup of cluster {}, and this is cluster {}",
            record.cluster, own.cluster
        ));
    }
    if let Some(log) = catalog.log(env, bucket).await?.filter(|log| *log != own.log) {
        return other_history(format!(
            "it is of another database, with log {log}, and this cluster has log {}",
            own.log
        ));
    }

    let heads = catalog.heads().into_values();
    let shared = heads.filter_map(|head| {
        Some((shared_up_to(&own.epochs, head.version.epoch)?.min(head.version.index), head))
    });
    let Some((index, head)) = shared.max().filter(|(index, _)| index.0 > 0) else {
        return Ok(Continuation {
            index: LogIndex(0),
            mark: EntryHash::UNKNOWN,
            is_doubtful: false,
        });
    };
    let version = Version { index, ..head.version };
    let mark = match head.mark {
        mark if mark.is_known() && version == head.version => mark,
        _ => match chunks::mark_at(env, bucket, own.log, &catalog.timeline(&own.epochs), index)
            .await
        {
            Err(error) if error.is_damage() => EntryHash::UNKNOWN,
            read => read?,
        },
    };

    let proved = Continuation { index, mark, is_doubtful: false };
    // An old site may return with older disks, and is fenced all the same.
    let diverged = |why: String| match fence(catalog, cluster) {
        Some(fence) => Err(refused(bucket, fence.kind, format!("{}. Besides, {why}", fence.why))),
        None => other_history(why),
    };
    let cause = "so this cluster is a clone, or its disks were put back to an earlier state";
    let Some(place) = cluster.place(index).await? else {
        if is_planted(Bug::UnprovedPlaceArchived) {
            return Ok(proved);
        }
        return diverged(format!(
            "the backup has version {version}, and the log ends before that, {cause}"
        ));
    };
    match place.proposed.map(EntryHash::of) {
        Some(in_log) if in_log.contradicts(mark) => {
            if is_planted(Bug::ClonesShareBackup) {
                return Ok(proved);
            }
            diverged(format!(
                "the backup and the log have different entries up to version {version}, {cause}"
            ))
        }
        Some(_) if mark.is_known() => Ok(proved),
        in_log => Ok(Continuation {
            index,
            mark: in_log.unwrap_or(mark),
            is_doubtful: !has_seen(catalog, cluster, version),
        }),
    }
}

/// Whether a cluster had an entry of the bucket that cannot be compared with its log.
fn has_seen(catalog: &Catalog, cluster: &Cluster, version: Version) -> bool {
    let Cluster { record, ownership, backup, .. } = cluster;
    let is_kept = record.epochs.last().is_some_and(|start| version.index <= start.kept);
    let is_from_bucket =
        is_kept && (ownership.restored_at.is_some() || version.epoch == record.epoch());
    // Log nodes keep only the progress that they have proved.
    let is_reported =
        backup.as_ref().and_then(|backup| backup.status.report.archived) >= Some(version);

    let knows_writer = |heartbeat: &HeartbeatName| match heartbeat.writer {
        0 => cluster.remembers(heartbeat.claim),
        writer => cluster.knows(writer),
    };
    // Without a writer that has followed the log, nothing was acknowledged as archived.
    let is_undisputed =
        !catalog.was_followed() || catalog.heartbeats.last().is_some_and(knows_writer);
    is_from_bucket || is_reported || (is_undisputed && ownership.refusal.is_none())
}

/// The fence that the cluster has already. Only an admin lifts it, also if the successor's objects
/// have disappeared.
pub(super) fn standing_fence(catalog: &Catalog, cluster: &Cluster) -> Option<BackupRefusal> {
    let own = &cluster.record;
    let is_owner = catalog
        .current()
        .is_some_and(|record| (record.log, record.epoch()) == (own.log, own.epoch()));
    cluster
        .ownership
        .refusal
        .clone()
        .filter(|refusal| refusal.kind == RefusalKind::Fenced && !is_owner)
}

/// What a cluster would take from others by continuing a backup. An admin can override that.
pub(super) fn objection(
    catalog: &Catalog,
    cluster: &Cluster,
    continuation: Continuation,
) -> Option<BackupRefusal> {
    let newest = catalog.newest()?;
    let restored_at = cluster.ownership.restored_at;
    let other_owner = |why: String| Some(BackupRefusal { kind: RefusalKind::OtherOwner, why });

    if catalog.check_decided().is_err() {
        return other_owner(
            "two clusters have extended it at once, as `beam backup list` shows".into(),
        );
    }
    if restored_at == Some(newest) {
        return None;
    }
    fence(catalog, cluster).or(match shared_up_to(&cluster.record.epochs, newest.epoch) {
        None => other_owner(format!("another cluster has continued it, up to version {newest}")),
        Some(kept) if kept < newest.index => other_owner(format!(
            "its owner has archived up to version {newest}, and this cluster has that epoch only \
             up to entry {kept}"
        )),
        Some(_) if has_left(catalog, cluster) => cluster
            .ownership
            .refusal
            .clone()
            .or(other_owner("this cluster has left it with `beam backup forget`".into())),
        Some(_) if continuation.is_doubtful => other_owner(format!(
            "the log was truncated beyond version {newest} of the backup, and nothing shows that \
             it had that version"
        )),
        Some(_) => None,
    })
}

/// Whether a cluster has never owned the backup in its epoch, and was refused or has left it with
/// `beam backup forget`.
fn has_left(catalog: &Catalog, cluster: &Cluster) -> bool {
    let has_owned = catalog.heads().contains_key(&cluster.record.epoch());
    !has_owned && cluster.ownership.restored_at.is_none() && cluster.ownership.generation > 0
}

/// The refusal of a cluster that has a successor. A restored cluster that has never owned the
/// backup has none.
fn fence(catalog: &Catalog, cluster: &Cluster) -> Option<BackupRefusal> {
    let epoch = catalog.newest().filter(|_| cluster.ownership.restored_at.is_none())?.epoch;
    let own = cluster.record.epoch();
    let is_taken_back = epoch != own && catalog.heads().contains_key(&own);
    let has_successor = is_taken_back || shared_up_to(&cluster.record.epochs, epoch).is_none();
    let why = format!("a successor has continued it in epoch {epoch}");
    has_successor.then_some(BackupRefusal { kind: RefusalKind::Fenced, why })
}

pub(super) fn refused(bucket: &Bucket, kind: RefusalKind, why: String) -> ContinuousError {
    ContinuousError::Refused { url: bucket.url().to_owned(), refusal: BackupRefusal { kind, why } }
}
