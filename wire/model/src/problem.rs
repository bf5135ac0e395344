//! What is wrong, as a type. A [`Problem`] travels beside the sentence that explains it to people,
//! in a [`CallError`] or in the [`Complaint`] of a report. Programs decide by the problem, and
//! never by the sentence, so any sentence can be reworded.
//!
//! ```text
//! length | 0xFF | length | Problem, or nothing | the sentence in UTF-8
//! ```
//!
//! A problem has its own length, so a release that does not know its variant skips it. The first
//! byte occurs in no UTF-8, which tells this form from the plain sentence of
//! [the previous release](crate::previous_release).

use crate::previous_release;
use crate::shacl::Violation;
use crate::{CallError, DatabaseName, Role, codec};
use bytes::Bytes;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const TYPED: u8 = 0xFF;

/// What an error or a warning means to a program, beyond its [`Code`](crate::Code). New variants
/// are added at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Problem {
    /// A node does not respond, and nothing more is known.
    Silent,
    /// The role starts when its node has restored a backup.
    Restoring(Box<Restoring>),
    /// The log role is out of service, because its files are damaged.
    DamagedLog,
    /// The log node still votes, but cannot read some committed entries.
    DamagedSegment,
    /// The disk of a log node hangs, or has failed.
    FailingLogDisk,
    /// The log node has less than it has promised.
    OlderDisk,
    /// The entries of this leader reach no majority.
    StalledLeader,
    /// The leader has no address of the node that it should add.
    NoAddress,
    /// The log node is about to stop, or to rebuild its log.
    Leaving,
    /// The cluster has a successor, and refuses writes.
    Fenced,
    /// The cluster is a standby, and can only be read.
    Standby,
    /// A node has panicked under the call.
    Panicked,
    /// An update has ended before its api node sent a change to the log.
    Unwritten {
        /// Whether a panic has ended it, and not its time limit.
        has_panicked: bool,
    },
    /// No log node has acknowledged an append in time.
    AppendTimedOut(Box<AppendTimeout>),
    /// A write is refused for a full disk or a quota. Nothing was written.
    NoRoom,
    /// A write would break the SHACL shapes.
    Violation(Box<Violation>),
    /// The server of a `SERVICE` or a `LOAD` is down or overloaded.
    UpstreamFailure,
    /// The database with this name does not exist at the version. Views know only ids, so their
    /// refusals lack this problem.
    MissingDatabase(Box<DatabaseName>),
}

/// How far a node is with a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restoring {
    /// The role whose data it restores now. A node with both restores its log first, and then its
    /// view.
    pub role: Role,
    /// The bytes that it has read for that role.
    pub done_bytes: u64,
    /// All bytes that the role needs; 0 until that is known.
    pub total_bytes: u64,
    /// Why it does not advance.
    pub obstacle: Option<String>,
}

/// What is known about an append that was not acknowledged in time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendTimeout {
    /// Why the last log node has refused the stream of appends.
    pub last_refusal: Option<String>,
}

impl AppendTimeout {
    /// The sentence for people. `meaning` says what the timeout means for the caller.
    pub fn explain(&self, meaning: &str) -> String {
        match &self.last_refusal {
            Some(why) => format!("{meaning}. The last log node: {why}"),
            None => meaning.to_owned(),
        }
    }
}

/// A warning of a node, or an error that a report passes on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Complaint {
    /// The sentence for people.
    pub message: String,
    /// The problem, if programs act on it.
    pub problem: Option<Problem>,
}

impl Complaint {
    /// A complaint on which programs act.
    pub fn new(problem: Problem, message: impl Into<String>) -> Complaint {
        Complaint { message: message.into(), problem: Some(problem) }
    }

    /// A complaint that is only for people.
    pub fn plain(message: impl Into<String>) -> Complaint {
        Complaint { message: message.into(), problem: None }
    }

    /// Whether it reports this problem.
    pub fn is(&self, problem: &Problem) -> bool {
        self.problem.as_ref() == Some(problem)
    }

    /// The state of the restore, if that is the problem.
    pub fn restoring(&self) -> Option<&Restoring> {
        match &self.problem {
            Some(Problem::Restoring(state)) => Some(state),
            _ => None,
        }
    }
}

impl From<CallError> for Complaint {
    fn from(CallError { message, problem, .. }: CallError) -> Complaint {
        Complaint { message, problem }
    }
}

impl Serialize for Complaint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if previous_release::is_reader() {
            return serializer.serialize_str(&previous_release::sentence_of(self));
        }
        let problem = self.problem.as_ref().map(codec::encode).unwrap_or_default();
        let head = codec::encode(&(TYPED, Bytes::from(problem)));
        serializer.serialize_bytes(&[&head, self.message.as_bytes()].concat())
    }
}

impl<'de> Deserialize<'de> for Complaint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Complaint, D::Error> {
        Ok(match Received::deserialize(deserializer)? {
            Received::Typed(complaint) => complaint,
            Received::Plain(message) => {
                Complaint { problem: previous_release::problem_in(&message), message }
            }
        })
    }
}

/// A complaint as it has arrived.
pub(crate) enum Received {
    Typed(Complaint),
    /// A sentence of the previous release.
    Plain(String),
}

impl<'de> Deserialize<'de> for Received {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Received, D::Error> {
        let bytes = Bytes::deserialize(deserializer)?;
        let text = |bytes| str::from_utf8(bytes).map(str::to_owned).map_err(D::Error::custom);
        let Some(typed) = bytes.strip_prefix(&[TYPED]) else {
            return text(&bytes).map(Received::Plain);
        };
        let (problem, message) = codec::take::<Bytes>(typed).map_err(D::Error::custom)?;
        let problem = codec::decode(&problem).ok();
        Ok(Received::Typed(Complaint { message: text(message)?, problem }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::previous_release::{DAMAGED_LOG, Release};

    fn sent(to: Release, complaint: &Complaint) -> Complaint {
        codec::decode(&to.encoding(|| codec::encode(complaint))).unwrap()
    }

    #[test]
    fn the_words_of_a_sentence_do_not_change_its_problem() {
        let reworded = Complaint::new(Problem::DamagedLog, "any other words");
        assert_eq!(sent(Release::Current, &reworded), reworded);

        let quoting = Complaint::plain(format!("another node says: {DAMAGED_LOG}"));
        assert_eq!(sent(Release::Current, &quoting), quoting);
    }

    #[test]
    fn the_previous_release_gets_a_plain_string() {
        let complaint = Complaint::new(Problem::DamagedLog, DAMAGED_LOG);
        let bytes = Release::Previous.encoding(|| codec::encode(&complaint));
        assert_eq!(bytes, codec::encode(&DAMAGED_LOG));
        assert_eq!(sent(Release::Previous, &complaint), complaint);
    }

    #[test]
    fn a_problem_of_a_later_release_is_skipped() {
        let bytes = [6, TYPED, 2, 120, 7, b'h', b'i'];
        assert_eq!(codec::decode(&bytes), Ok(Complaint::plain("hi")));
    }
}
