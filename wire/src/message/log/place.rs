//! How a reader proves its place in the log.
//!
//! An index alone does not name an entry: a new log, a recovered one, and one whose disks were put
//! back all have an entry 52. So a reader that continues gives the id of its last entry, and the
//! log checks it, as Raft does for followers.

use super::{Entries, Entry, EpochStart, LogRead, shared_up_to};
use crate::ids::{Epoch, LogIndex, Version};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Distinguishes a log from all others. It stays the same through recoveries and restores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogIdentity(pub u64);

impl fmt::Display for LogIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The leader that appended an entry. One term can have several leaders, which are ordered by their
/// Raft ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeaderId {
    /// The term of the leader.
    pub term: u64,
    /// The Raft id of the leader.
    pub raft_id: u64,
}

/// An entry with data, by the numbers of its [`Origin`](crate::ids::Origin). They survive a
/// restore, and differ between two leaderships with the same [`LeaderId`], which only disks that
/// were put back can cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposed {
    /// The index of the entry.
    pub index: LogIndex,
    /// As in its origin.
    pub boot: u64,
    /// As in its origin.
    pub sequence: u64,
}

impl Proposed {
    /// Identifies an entry with data. Returns none for an entry without data.
    pub fn of(index: LogIndex, entry: &Entry) -> Option<Proposed> {
        match entry {
            Entry::Skip => None,
            Entry::Data { origin, .. } => {
                Some(Proposed { index, boot: origin.boot, sequence: origin.sequence })
            }
        }
    }
}

/// The last entry that a reader has. The log checks every part that the reader knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The log that the entry came from.
    pub log: Option<LogIdentity>,
    /// The epoch and index of the entry.
    pub version: Version,
    /// The leader that appended it.
    pub leader: Option<LeaderId>,
    /// The last entry with data, up to this one.
    pub proposed: Option<Proposed>,
    /// The command format in force there. It is all that a view knows of its log if an older
    /// release has written it.
    pub format: Option<u16>,
    /// A hash of the graphs that a change feed has had. Only clients know it, and only the text of
    /// a place has it.
    #[serde(skip)]
    pub graphs: Option<u64>,
}

impl Place {
    /// The place of a reader that knows nothing but a version.
    pub fn of(version: Version) -> Place {
        Place { log: None, version, leader: None, proposed: None, format: None, graphs: None }
    }
}

/// The place as one word that needs no escaping in a URL or a shell: its version, log, leader and
/// proposal, joined by `_`. Parts that are unknown are empty. The command format is omitted,
/// because only views use it. The hash of the graphs is a fifth part, if there is one.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_", self.version)?;
        if let Some(log) = self.log {
            write!(f, "{log}")?;
        }
        f.write_str("_")?;
        if let Some(LeaderId { term, raft_id }) = self.leader {
            write!(f, "{term:x}.{raft_id:x}")?;
        }
        f.write_str("_")?;
        if let Some(Proposed { index, boot, sequence }) = self.proposed {
            write!(f, "{:x}.{boot:x}.{sequence:x}", index.0)?;
        }
        self.graphs.map_or(Ok(()), |graphs| write!(f, "_{graphs:x}"))
    }
}

impl FromStr for Place {
    type Err = String;

    fn from_str(text: &str) -> Result<Place, String> {
        parse_place(text).ok_or_else(|| {
            let beginning: String = text.chars().take(200).collect();
            format!(
                "{beginning:?} is no place: copy the whole word that the change feed has returned"
            )
        })
    }
}

fn parse_place(text: &str) -> Option<Place> {
    let mut parts = text.splitn(5, '_');
    let [version, log, leader, proposed, graphs] = std::array::from_fn(|_| parts.next());
    let [version, log, leader, proposed] = [version?, log?, leader?, proposed?];
    let [epoch, index] = numbers(version, 10)??;
    Some(Place {
        version: Version { epoch: Epoch(epoch), index: LogIndex(index) },
        log: numbers(log, 16)?.map(|[log]| LogIdentity(log)),
        leader: numbers(leader, 16)?.map(|[term, raft_id]| LeaderId { term, raft_id }),
        proposed: numbers(proposed, 16)?.map(|[at, boot, sequence]| Proposed {
            index: LogIndex(at),
            boot,
            sequence,
        }),
        format: None,
        graphs: graphs.map(|hash| u64::from_str_radix(hash, 16)).transpose().ok()?,
    })
}

/// Reads numbers with dots between them. The outer option is none for a malformed text, and the
/// inner one for an empty text.
fn numbers<const N: usize>(text: &str, radix: u32) -> Option<Option<[u64; N]>> {
    if text.is_empty() {
        return Some(None);
    }
    let numbers: Option<Vec<u64>> =
        text.split('.').map(|number| u64::from_str_radix(number, radix).ok()).collect();
    numbers?.try_into().ok().map(Some)
}

/// As [`LogRead`], for a reader that proves its place. No entry after the place is sent before the
/// proof is complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogFollow {
    /// What to read. With a place, its epoch is ignored.
    pub read: LogRead,
    /// The last entry that the reader has. A reader that reads entries again begins before it.
    pub place: Option<Place>,
}

/// Consecutive entries of one leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Followed {
    /// The entries.
    pub entries: Entries,
    /// The identity of the log; none until the log node knows it. A frame follows when it does.
    pub log: Option<LogIdentity>,
    /// The leader of the entries; none without entries.
    pub leader: Option<LeaderId>,
}

call!(LogFollow -> Followed);

/// Proves a place, and returns it with the parts that it lacks: for a session, which learns only
/// versions from its calls. Refused as [`LogFollow`] is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPlace {
    /// The newest version of the reader, and what it has proved before.
    pub place: Place,
}

call!(LogPlace -> Place);

/// The maximum number of places in one [`LogProve`].
pub const PLACES_MAX: usize = 4096;

/// Returns where a log comes from, and whether a node has the entries of some readers. It needs no
/// leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogProve {
    /// At most [`PLACES_MAX`].
    pub places: Vec<Place>,
}

/// Where the log of a node comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogProveReply {
    /// The node's Raft id.
    pub raft_id: u64,
    /// The epoch; none until the cluster is initialised.
    pub epoch: Option<Epoch>,
    /// The start of each epoch but the first, in order.
    pub epochs: Vec<EpochStart>,
    /// The lowest index that can be read.
    pub first: LogIndex,
    /// The lineage of the log; none until the node knows it.
    pub lineage: Option<Lineage>,
    /// The leader of its last entry. Logs are ranked by this, then by their length.
    pub last_leader: Option<LeaderId>,
    /// The entry that made the members what they are.
    pub members_at: Option<(LeaderId, LogIndex)>,
    /// One for each place. Empty if the node has no log, is superseded, or does not know yet where
    /// its epoch began.
    pub standings: Vec<Standing>,
}

call!(LogProve -> LogProveReply);

/// Where a log comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    /// The identity of the log.
    pub log: LogIdentity,
    /// The newest recovery that continued from views.
    pub base: Option<Base>,
}

/// A recovery that continued from views, because no log node had their entries.
///
/// The entry after `version` exists in no log. It stands for the recovery itself: it changes no
/// facts, begins `epoch`, and makes all views forget what verdicts depended on, since not all of
/// them could know that as of this version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    /// The version that the views held whole.
    pub version: Version,
    /// The epoch that continues it.
    pub epoch: Epoch,
    /// The command format that was in force at that version.
    pub format: u16,
}

impl Base {
    /// Whether an epoch has the version that this continues. An earlier epoch has it too, if the
    /// two have parted right there. `epochs` are those of the recovered log.
    pub fn is_in_history_of(&self, epoch: Epoch, epochs: &[EpochStart]) -> bool {
        let parts_there = shared_up_to(epochs, epoch) == Some(self.version.index);
        epoch == self.version.epoch || (epoch < self.version.epoch && parts_there)
    }
}

/// What a log node says of a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// The log has this very entry.
    Holds,
    /// The node has not received the entry, or does not know yet whether the one that it has is
    /// committed.
    NotYet,
    /// The log was truncated beyond the entry, and nothing suggests that it had another one.
    Truncated,
    /// A recovery or a restore has not kept the entry.
    Lost,
    /// The entry is of a newer epoch than the node's.
    Newer,
    /// The entry is of another log, or the log has committed another one at its index.
    Foreign,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_place_is_stable() {
        let bare = Place::of(Version { epoch: Epoch(1), index: LogIndex(42) });
        let whole = Place {
            log: Some(LogIdentity(0xab)),
            leader: Some(LeaderId { term: 2, raft_id: u64::MAX }),
            proposed: Some(Proposed { index: LogIndex(41), boot: 255, sequence: 0 }),
            ..bare
        };
        for (place, text) in
            [(bare, "1.42___"), (whole, "1.42_00000000000000ab_2.ffffffffffffffff_29.ff.0")]
        {
            assert_eq!(place.to_string(), text);
            assert_eq!(text.parse(), Ok(place));
        }
        for wrong in
            ["", "___", "1.42", "1.42_ab_2.f", "1.42_ab_2_", "1.42____", "1.42_xy__", "1___"]
        {
            assert!(wrong.parse::<Place>().is_err(), "{wrong}");
        }
    }
}
