//! Whether a cluster may continue what a bucket has: its log must have every entry that may have been acknowledged as archived,
//! unless an admin has chosen to skip that entry.

use super::cluster::Cluster;
use crate::bucket::Bucket;
use crate::continuous::catalog::Catalog;
use crate::continuous::names::Mark;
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
    pub mark: Mark,
    /// The log was truncated there, and nothing else shows that it had this very entry.
    pub is_doubtful: bool,
}

/// Compares the log with the entries that both should have. Fails if they differ, which no admin can override.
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
    let shared =
        heads.filter_map(|head| Some((shared_up_to(&own.epochs, head.version.epoch)?.min(head.version.index), head)));
    let Some((index, head)) = shared.max().filter(|(index, _)| index.0 > 0) else {
        return Ok(Continuation { index: LogIndex(0), mark: Mark::UNKNOWN, is_doubtful: false });
    };
    let version = Version { index, ..head.version };
    let mark = match head.mark {
        mark if mark.is_known() && version == head.version => mark,
        _ => chunks::mark_at(env, bucket, own.log, &catalog.timeline(&own.epochs), index).await?,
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
        return diverged(format!("the backup has version {version}, and the log ends before that, {cause}"));
    };
    match place.proposed.map(Mark::of) {
        Some(in_log) if in_log.contradicts(mark) => {
            if is_planted(Bug::ClonesShareBackup) {
                return Ok(proved);
            }
            diverged(format!("the backup and the log have different entries up to version {version}, {cause}"))
        }
        Some(in_log) => Ok(Continuation { mark: in_log, ..proved }),
        None => Ok(Continuation { is_doubtful: !has_seen(catalog, cluster, version), ..proved }),
    }
}

/// Whether a cluster had an entry of the bucket that its log no longer has.
fn has_seen(catalog: &Catalog, cluster: &Cluster, version: Version) -> bool {
    // A restore or a recovery has begun a later epoch, and log nodes keep only the progress that they have proved.
    let reported = cluster.backup.as_ref().and_then(|backup| backup.status.report.archived);
    let kept = cluster.record.epochs.last().map(|start| start.kept);
    if kept >= Some(version.index) || reported >= Some(version) {
        return true;
    }
    // Without a writer that followed the log, nothing was acknowledged as archived.
    let signer = catalog.signs.last().map_or(0, |sign| sign.writer);
    cluster.ownership.refusal.is_none() && (signer == 0 || cluster.knows(signer))
}

/// What a cluster would take from others by continuing a backup. An admin can override that.
pub(super) fn objection(catalog: &Catalog, cluster: &Cluster, continuation: Continuation) -> Option<BackupRefusal> {
    let newest = catalog.newest()?;
    let restored_at = cluster.ownership.restored_at;
    let other_owner = |why: String| Some(BackupRefusal { kind: RefusalKind::OtherOwner, why });

    if catalog.check_decided().is_err() {
        return other_owner("two clusters have extended it at once, as `beam backup list` shows".into());
    }
    if restored_at == Some(newest) {
        return None;
    }
    fence(catalog, cluster).or(match shared_up_to(&cluster.record.epochs, newest.epoch) {
        None => other_owner(format!("another cluster has continued it, up to version {newest}")),
        Some(kept) if kept < newest.index => other_owner(format!(
            "its owner has archived up to version {newest}, and this cluster has that epoch only up to entry {kept}"
        )),
        Some(_) if continuation.is_doubtful => other_owner(format!(
            "the log was truncated beyond version {newest} of the backup, and nothing shows that it had that version"
        )),
        Some(_) => None,
    })
}

/// The refusal of a cluster that has a successor. A restored cluster that has never owned the backup has none.
fn fence(catalog: &Catalog, cluster: &Cluster) -> Option<BackupRefusal> {
    let epoch = catalog.newest().filter(|_| cluster.ownership.restored_at.is_none())?.epoch;
    let own = cluster.record.epoch();
    let is_taken_back = epoch != own && catalog.chunks.keys().any(|chunk| chunk.epoch == own);
    let has_successor = is_taken_back || shared_up_to(&cluster.record.epochs, epoch).is_none();
    let why = format!("a successor has continued it in epoch {epoch}");
    has_successor.then_some(BackupRefusal { kind: RefusalKind::Fenced, why })
}

pub(super) fn refused(bucket: &Bucket, kind: RefusalKind, why: String) -> ContinuousError {
    ContinuousError::Refused { url: bucket.url().to_owned(), refusal: BackupRefusal { kind, why } }
}
