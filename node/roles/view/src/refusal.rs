//! Why a view refuses a call. The messages, the codes on the wire, and what the client should do
//! next are assigned here.

use super::error::ViewError;
use beam_wire::message::Kind;
use beam_wire::{CallError, Code, Epoch, LogIndex, Range, Space, TermId, Version};
use std::sync::Arc;

/// When to retry on a view that has too many calls: most of them have ended by then.
const OVERLOADED_MS: u32 = 100;
/// When to retry after an epoch has begun: by then the view and the client both know it.
const EPOCH_MS: u32 = 100;

/// Why a view refuses a call.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Refusal {
    /// The view has no data yet.
    #[error("this view has no data yet: it is copying from its replicas")]
    NoData,
    /// The view was closed during the call.
    #[error("this view is stopping or being rebuilt: ask another replica")]
    Closed,
    /// The view's data is damaged, or its disk failed.
    #[error("{0}")]
    Failed(Arc<ViewError>),
    /// The view's data is damaged, and the call is one that only this view can answer.
    #[error("{0}. The view is not rebuilt yet")]
    NotRebuilt(Arc<ViewError>),
    /// The view keeps intact data that the log does not continue.
    #[error("this view does not follow the log: {0}. Run `beam status`")]
    OutOfLine(Arc<ViewError>),
    /// No view of the node holds exactly these ranges.
    #[error("no view of this node holds exactly these ranges any more: list its views again")]
    RangesChanged,
    /// Views do not answer calls of this kind.
    #[error("a view does not answer {0:?}")]
    UnknownKind(Kind),
    /// The view has reached its limit of concurrent calls.
    #[error("this view already has {calls_max} calls: ask another replica, or retry later")]
    Overloaded {
        /// The limit.
        calls_max: u32,
    },
    /// The call's deadline passed before the entry was applied.
    #[error("timed out waiting for entry {index}: this view has applied entries up to {reached}")]
    Behind {
        /// The entry that the call needs.
        index: LogIndex,
        /// The newest entry that the view has applied.
        reached: LogIndex,
    },
    /// No entry has arrived for seconds, although the log has the one that a read needs.
    #[error(
        "this view lacks entry {index}, and receives no entries: check its links to the log nodes"
    )]
    Starved {
        /// The entry that the call needs.
        index: LogIndex,
    },
    /// The view has stopped before an entry that the call needs.
    #[error(
        "this view cannot apply entry {entry}, and serves only the versions before it: see `beam \
         status`"
    )]
    CannotApply {
        /// The entry.
        entry: LogIndex,
    },
    /// An epoch has begun, and either the client or the view does not know it yet.
    #[error("version {at} is of another epoch than this view's data, which is of epoch {epoch}")]
    OtherEpoch {
        /// The requested version.
        at: Version,
        /// The view's.
        epoch: Epoch,
    },
    /// The version is older than the view's history.
    #[error("version {at} is too old: this view can read versions from {oldest} on")]
    TooOld {
        /// The requested index.
        at: LogIndex,
        /// The oldest index that the view can read.
        oldest: LogIndex,
    },
    /// The version does not have the database.
    #[error("the database does not exist at version {at}")]
    NoDatabase {
        /// The requested version.
        at: Version,
    },
    /// The view does not hold all of the range.
    #[error(
        "this view does not hold all of {range} of the {space} space: it holds {}",
        listed(.held)
    )]
    RangeNotHeld {
        /// The space.
        space: Space,
        /// The requested range.
        range: Range,
        /// The ranges of that space that the view holds.
        held: Vec<Range>,
    },
    /// The view does not hold the range of a term.
    #[error("this view does not hold the term {0}")]
    TermNotHeld(TermId),
    /// Facts were requested from the term space.
    #[error("the term space holds no facts: ask for the subject or the object space")]
    NoFactsInTermSpace,
    /// A call has more items than allowed.
    #[error("{count} {of} are too many: one call may have {max}")]
    TooMany {
        /// The kind of items.
        of: &'static str,
        /// The number of items in the call.
        count: u64,
        /// The limit.
        max: u64,
    },
    /// Intervals of keys that overlap, are empty, or are not in order.
    #[error("intervals of keys must be ascending, disjoint and not empty")]
    InvalidIntervals,
    /// Verdicts were requested for an interval that ends before it begins.
    #[error("there are no entries after {after} up to {until}")]
    NoEntries {
        /// The entry before the first.
        after: LogIndex,
        /// The last entry.
        until: LogIndex,
    },
    /// The entry holds no transaction.
    #[error("entry {0} holds no data, so it has no verdict")]
    NotJudged(LogIndex),
    /// The entry is older than the window.
    #[error("the verdict of entry {0} is too old: it is no longer kept")]
    VerdictNotKept(LogIndex),
    /// The view has not written a verdict checkpoint yet.
    #[error("this view has no verdict checkpoint yet")]
    NoCheckpoint,
    /// The view's files are not, or not yet, in the layout that the caller needs.
    #[error("this view's files are not in layout {layout}: copy its rows instead")]
    NoImage {
        /// The caller's layout.
        layout: u16,
    },
    /// The view has no room for a cut.
    #[error("this view cannot cut its files now: copy its rows instead")]
    NoCut,
    /// The view has no such file, or the file has no such block.
    #[error("this view does not have that block: ask for its image again")]
    NoBlock,
    /// The query of a cursor has been dropped.
    #[error("this view no longer has that query: start it again")]
    NoCursor,
    /// The task of the shared scan has panicked.
    #[error("the shared scan of this view ended with an error: copy from another replica")]
    ScanAborted,
}

impl Refusal {
    /// The refusal of a view that has stopped answering for this reason. Only its own data or disk
    /// gives [`Code::Storage`], which `beam verify` reports as damage.
    pub fn of_stopped_view(why: Arc<ViewError>) -> Refusal {
        match *why {
            // After a recovery from the views, the log begins beyond the entry that a sound view
            // asks for.
            ViewError::Log { .. } => Refusal::OutOfLine(why),
            _ if why.is_out_of_line() => Refusal::OutOfLine(why),
            _ if why.is_disk_full() => Refusal::Closed,
            _ => Refusal::Failed(why),
        }
    }
}

fn listed(held: &[Range]) -> String {
    match held {
        [] => "nothing of it".into(),
        held => held.iter().map(Range::to_string).collect::<Vec<_>>().join(", "),
    }
}

impl From<Refusal> for CallError {
    fn from(refusal: Refusal) -> CallError {
        use Refusal::*;
        let message = refusal.to_string();
        match refusal {
            NoData | OutOfLine(_) | Closed | NoCursor | NoCheckpoint => {
                CallError::elsewhere(Code::Unavailable, message)
            }
            Failed(_) | NotRebuilt(_) => CallError::elsewhere(Code::Storage, message),
            ScanAborted => CallError::elsewhere(Code::Internal, message),
            Behind { .. } | CannotApply { .. } => CallError::elsewhere(Code::Ahead, message),
            Starved { .. } => CallError::elsewhere(Code::Unavailable, message),
            Overloaded { .. } => CallError::later(Code::Overloaded, OVERLOADED_MS, message),
            OtherEpoch { .. } => CallError::later(Code::WrongEpoch, EPOCH_MS, message),
            TooOld { .. } => CallError::never(Code::TooOld, message),
            NoImage { .. }
            | NoCut
            | NoBlock
            | RangesChanged
            | RangeNotHeld { .. }
            | TermNotHeld(_) => CallError::never(Code::NotHere, message),
            NoDatabase { .. } => CallError::never(Code::NoDatabase, message),
            UnknownKind(_) => CallError::never(Code::UnknownKind, message),
            TooMany { .. } => CallError::never(Code::TooLarge, message),
            NoFactsInTermSpace | InvalidIntervals | NoEntries { .. } | NotJudged(_) => {
                CallError::never(Code::Invalid, message)
            }
            VerdictNotKept(_) => CallError::never(Code::OutcomeUnknown, message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_store::StorageError;
    use std::io::ErrorKind;

    #[test]
    fn a_stopped_view_blames_its_storage_only_for_damage_and_failed_disks() {
        let of_log = |code| ViewError::Log {
            from: LogIndex(7),
            why: CallError::never(code, "the log refuses"),
        };
        let of_disk = |kind: ErrorKind| ViewError::from(StorageError::Io(kind.into()));
        for (why, code) in [
            (of_log(Code::Discarded), Code::Unavailable),
            (of_log(Code::WrongEpoch), Code::Unavailable),
            (ViewError::OtherEpoch { found: Epoch(1), ours: Epoch(2) }, Code::Unavailable),
            (of_disk(ErrorKind::StorageFull), Code::Unavailable),
            (of_disk(ErrorKind::Other), Code::Storage),
            (StorageError::Damaged("a block".into()).into(), Code::Storage),
        ] {
            let refusal = Refusal::of_stopped_view(Arc::new(why));
            assert_eq!(CallError::from(refusal.clone()).code, code, "{refusal}");
        }
    }
}
