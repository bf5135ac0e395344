//! What the simulator (`tests/sim/`) sees inside nodes and clients, and the bugs that it or a
//! test can plant there.
//!
//! Without the feature `probe`, which only the simulator and tests turn on, all functions here do
//! nothing, and the compiler removes the code of the bugs. With it, they still do nothing until a
//! thread sets its [`Observer`], or the variable `BEAM_BUG` names a bug.

use crate::message::log::Entry;
use crate::{Epoch, LogIndex};
use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::LazyLock;

macro_rules! listed {
    ($(#[$about:meta])+ $kind:ident { $($(#[doc = $doc:literal])+ $name:ident,)+ }) => {
        $(#[$about])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $kind {
            $($(#[doc = $doc])+ $name,)+
        }

        impl $kind {
            /// All of them, in the order of their declaration.
            pub const ALL: &[$kind] = &[$($kind::$name,)+];
        }
    };
}

listed! {
    /// A mistake that one story of the simulator, or one test, must find. `.ci/long bugs` plants
    /// each.
    Bug {
        /// A view without `view.txt` counts as discarded, and its files are deleted.
        AbsenceTakenForDiscard,
        /// A log takes a lost journal for an empty one, and its applied index for a snapshot.
        LostJournalTakenForEmpty,
        /// A node deletes the views that its list of views lacks.
        UnlistedViewRemoved,
        /// A recovery does not look at the views, and they cannot go back to an earlier version.
        RecoveryIgnoresViews,
        /// After a recovery, a reader continues inside the survivor's uncommitted entries, although
        /// it has read others there.
        RecoveryKeepsOtherReaders,
        /// Empty log nodes begin a new log although views have data, and the views follow it.
        NewLogUnderOldViews,
        /// A voter does not notice that its disk is an older copy, and the status does not notice
        /// that it lags.
        OlderDiskUnnoticed,
        /// The leader acknowledges an entry that it still holds.
        AckBeforeRelease,
        /// A log node takes the middle of its bounds for the leader's clock.
        MiddleOfBounds,
        /// A log node reads by the leader's last statement, however old that is.
        StatementExpired,
        /// A local read returns an index that its log node has not released.
        ReadBeforeRelease,
        /// Voters elect a new leader while their promises to the old one last.
        ElectedDuringPromise,
        /// A log node takes openraft's commit index for entries that its store holds.
        CommitBeforeStore,
        /// The journal of the log is not synced.
        JournalNotSynced,
        /// An entry counts as chosen once one voter has it.
        AckBeforeQuorum,
        /// A reader of the latest version joins a question to the log that is already under way.
        ReadIndexReused,
        /// A read with a greatest age takes an end of the log, however old that is.
        AgeUnchecked,
        /// Views forget the id of a transaction after a few entries.
        IdForgotten,
        /// The entry right after a transaction's read index causes no conflict.
        ConflictOffByOne,
        /// Clearing a graph causes no conflict.
        ClearWithoutConflict,
        /// A merge loses the deletions that were applied while it ran.
        TombstoneLost,
        /// A merge loses the clears that were applied while it ran.
        ClearLost,
        /// A merge drops past versions that can still be read.
        PastDroppedEarly,
        /// A view drops a predicate or a graph that only the facts of other partitions have.
        PinForgotten,
        /// A draft is adopted although another transaction has written its facts meanwhile.
        StaleDraftAdopted,
        /// A manifest is not synced before it replaces the last one.
        ManifestNotSynced,
        /// A segment is not synced before the manifest names it.
        SegmentNotSynced,
        /// A segment is removed before the manifest without it is durable.
        RemovedBeforeSync,
        /// A resumed download keeps the blocks that it finds in the page cache.
        DownloadTrustsCache,
        /// The scan of a view reads the page cache, and not the disk.
        ScanReadsCache,
        /// A load takes its transactions to be kept as long as the epoch is the same.
        LoadTrustsEpoch,
        /// A copy lacks the facts of its last entry.
        CopyOffByOne,
        /// A fact is still found at the version that has deleted it.
        PastOffByOne,
        /// The cache of rows is used although its facts have changed.
        RowCacheStale,
        /// The role of a caller is not checked.
        RoleUnchecked,
        /// An api node leaves a task behind for each transaction.
        TaskLeaked,
        /// The log accepts voters that would not survive the loss of a datacenter, and the status
        /// does not report them.
        StatusIgnoresVoters,
        /// A session reads any recent version.
        SessionForgets,
        /// A watch skips an entry when it changes to another api node.
        WatchSkips,
        /// A transaction is checked for conflicts with its first query only.
        ReadSetIncomplete,
        /// A transaction or an update that commits nothing does not check that it has read the
        /// latest version.
        SnapshotUnconfirmed,
        /// The SDK reports a write whose response was lost as not committed.
        UnknownTakenForFailed,
        /// The SDK goes on trying after the deadline of a call.
        DeadlineIgnored,
        /// Pruning a backup spares only the files of pins, and deletes those of the bases that it
        /// keeps.
        PruneIgnoresBases,
        /// A backup writer goes on confirming entries although another cluster has taken the backup
        /// over.
        WriterIgnoresOwner,
        /// A recovery of the log does not count the backup as a copy, and gives up archived
        /// entries.
        RecoveryIgnoresBackup,
        /// The writers of two copies of one directory both add their entries to the same backup.
        ClonesShareBackup,
        /// A backup writer reports the newest entry of the bucket as archived before it has found
        /// it in its own log.
        UnprovedPlaceArchived,
        /// A write does not conflict with changes of the facts that its validation against shapes
        /// has read.
        ValidationReadsLost,
        /// A revert does not bring deleted facts back.
        RevertOnlyDeletes,
        /// A text index finds facts that were deleted after their segment was written.
        SearchFindsDeleted,
        /// Large entries enter the log as they come, and each retry appends them again.
        BulkUnpaced,
        /// A leader counts as sound while its keepalives are acknowledged.
        LeaderJudgedByKeepalives,
        /// A log node stays out of service after an error of its files.
        LogStaysClosed,
        /// Api nodes accept inserts until the disks of the views are full.
        InsertsFillViews,
        /// A damaged log node gives up its log although no majority of the others confirms a
        /// leader.
        RebuildWithoutMajority,
        /// The leader replaces a dead voter by a spare of another datacenter.
        SpareFromAnywhere,
        /// A replaced view node gives up its data although its spare does not serve.
        ReplacedViewLeavesEarly,
        /// A voter that responds counts for a quorum, however far it lags.
        LaggingVoterCounts,
        /// A voter counts for a quorum although its disk is full.
        FullVoterCounts,
        /// A view that serves stands in for another, although it no longer follows the log.
        StalledViewCounts,
        /// A log node goes out of service when it reads a damaged entry that is long committed.
        OldDamageEndsLog,
        /// Api nodes take the room of the log from all log nodes, and silent ones to have room.
        RoomOfAnyLogNode,
        /// A rebuilt log node keeps its old files although its disk is full.
        OldLogFillsDisk,
        /// A sort under OFFSET and LIMIT keeps only as many rows as the limit.
        TopKIgnoresOffset,
        /// DISTINCT runs before a sort although the sort reads variables that are not selected.
        DistinctBeforeAnySort,
        /// The rows of a morsel overtake those of an earlier one.
        MorselOvertakes,
        /// A split query is finished without the rows of its last range.
        LastRangeLost,
        /// When several threads note the writes of an entry, only the first share reaches the hash
        /// of the verdicts.
        DividedWritesUnhashed,
        /// A merge drops a term that the rows of another segment need.
        LentTermDropped,
        /// The gateway lets a token read a graph that its list does not name.
        ReadListUnchecked,
        /// The gateway checks `If-Match` when a write begins, but not at its commit.
        PreconditionNotCommitted,
    }
}

listed! {
    /// Code that runs only after faults, or rarely. A batch of simulations must reach all of it.
    Branch {
        /// A follower has removed entries that a new leader does not have.
        LogTailReplaced,
        /// A log node has continued from a snapshot, because the entries that it lacked were
        /// truncated.
        LogSnapshotInstalled,
        /// The writer of the log has waited for disk space.
        LogDiskFull,
        /// A voter has noticed that its disk is an older copy.
        OlderDiskNoticed,
        /// A voter that had lost its log is a member again.
        VoterRejoined,
        /// A log node has set its damaged files aside.
        DamagedLogRebuilt,
        /// A spare has taken the vote of a dead voter.
        VoterReplacedBySpare,
        /// A replaced view node has returned, and has become a spare.
        ReplacedViewFreed,
        /// A log node has answered a linearizable read without asking another.
        ReadLocally,
        /// A log node has found that its clock and the leader's differ in speed.
        ClockSpeedDiffers,
        /// A log node has found that its wall clock or the leader's is beyond `clock_error`.
        WallClockDiffers,
        /// A linearizable read was confirmed by the leader, because the voters did not agree.
        ReadConfirmedByLeader,
        /// A view has deleted facts of segments while it merged them.
        MergeOverlapped,
        /// A merge has dropped versions that the history had passed.
        PastDropped,
        /// A view has committed a large transaction by adopting its draft.
        DraftAdopted,
        /// A view has found the rows of a large transaction's deletes before its commit.
        DeletesAdopted,
        /// A view has merged segments.
        SegmentsMerged,
        /// A view has found its data damaged.
        ViewDamaged,
        /// A view has waited for its disk after an error.
        ViewDiskFailed,
        /// The log was truncated beyond what a view needs.
        ViewOvertaken,
        /// A view has copied the files of a replica.
        ViewCopiedFiles,
        /// A view has copied files that a view with other ranges has cut for it.
        ViewCopiedCut,
        /// A view has copied the rows of replicas.
        ViewCopiedRows,
        /// A view continues in a log that was recovered from its version.
        ViewRebased,
        /// A view has set its files aside, because a recovery or a restore has not kept its last
        /// entries.
        ViewSetAside,
        /// A node uses a renewed certificate.
        CertificateReplaced,
        /// A leader has answered a large proposal with the copy that it had already.
        CopyReused,
        /// A view finishes a query with the rows that replicas have found for its ranges.
        QuerySplit,
        /// A leader has stepped down, because other voters had better links.
        LeaderResigned,
        /// A log node has opened its log again after an error of its files.
        LogReopened,
        /// An api node has refused inserts, because the disks of views were nearly full.
        InsertsRefused,
    }
}

/// The simulator.
pub trait Observer {
    /// See [`is_planted`].
    fn is_planted(&self, bug: Bug) -> bool;
    /// See [`reached`].
    fn reached(&self, branch: Branch);
    /// See [`served`].
    fn served(&self, epoch: Epoch, first: LogIndex, entries: &[Entry]);
    /// See [`released`].
    fn released(&self, epoch: Epoch, index: LogIndex);
    /// See [`may_read`].
    fn may_read(&self, epoch: Epoch, index: LogIndex);
    /// See [`queued`].
    fn queued(&self, queue: &'static str, length: usize);
}

/// Whether this build has probes.
pub const IS_ON: bool = cfg!(feature = "probe");

thread_local! {
    static OBSERVER: OnceCell<Rc<dyn Observer>> = const { OnceCell::new() };
}

/// Sets the observer of this thread.
///
/// # Panics
/// If it has one.
#[cfg(feature = "probe")]
pub fn observe(observer: Rc<dyn Observer>) {
    OBSERVER.with(|cell| assert!(cell.set(observer).is_ok(), "a thread has one observer"));
}

#[inline(always)]
fn with<T: Default>(tell: impl FnOnce(&dyn Observer) -> T) -> T {
    if IS_ON {
        OBSERVER.with(|cell| cell.get().map(|observer| tell(&**observer))).unwrap_or_default()
    } else {
        T::default()
    }
}

/// Whether the code must make this mistake.
///
/// # Panics
/// In a test build, if `BEAM_BUG` names no bug.
#[inline(always)]
pub fn is_planted(bug: Bug) -> bool {
    static OF_PROCESS: LazyLock<Option<Bug>> = LazyLock::new(|| {
        let name = std::env::var("BEAM_BUG").ok()?;
        let named = Bug::ALL.iter().find(|bug| format!("{bug:?}") == name);
        Some(*named.expect("BEAM_BUG names a variant of `Bug`"))
    });
    // A release of the whole workspace has probes, too, and must not obey the variable.
    let is_test_build = IS_ON && cfg!(debug_assertions);
    (is_test_build && *OF_PROCESS == Some(bug)) || with(|observer| observer.is_planted(bug))
}

/// Counts a branch.
#[inline(always)]
pub fn reached(branch: Branch) {
    with(|observer| observer.reached(branch))
}

/// A log node gives these entries to a reader, as committed ones.
#[inline(always)]
pub fn served(epoch: Epoch, first: LogIndex, entries: &[Entry]) {
    with(|observer| observer.served(epoch, first, entries))
}

/// A log node lets its clients know of the entries up to an index.
#[inline(always)]
pub fn released(epoch: Epoch, index: LogIndex) {
    with(|observer| observer.released(epoch, index))
}

/// A log node would now answer a linearizable read with this index, without asking another.
#[inline(always)]
pub fn may_read(epoch: Epoch, index: LogIndex) {
    with(|observer| observer.may_read(epoch, index))
}

/// Whether a simulator watches this thread.
#[inline(always)]
pub fn is_observed() -> bool {
    with(|_| true)
}

/// Reports the length of a queue whose type does not bound it.
#[inline(always)]
pub fn queued(queue: &'static str, length: usize) {
    with(|observer| observer.queued(queue, length))
}
