//! What is wrong, as a type. A [`Problem`] travels beside the sentence that explains it to people,
//! in a [`CallError`] or in the [`Complaint`] of a report. Programs decide by the problem, and never
//! by the sentence, so any sentence can be reworded.
//!
//! ```text
//! length | 0xFF | length | Problem, or nothing | the sentence in UTF-8
//! ```
//!
//! A problem has its own length, so a release that does not know its variant skips it. The first
//! byte occurs in no UTF-8, which tells this form from the plain sentence of
//! [the previous release](crate::previous_release).

use crate::previous_release;
use crate::{CallError, Role, codec};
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
            return serializer.serialize_str(&self.message);
        }
        let problem = self.problem.as_ref().map(codec::encode).unwrap_or_default();
        let head = codec::encode(&(TYPED, Bytes::from(problem)));
        serializer.serialize_bytes(&[&head, self.message.as_bytes()].concat())
    }
}

impl<'de> Deserialize<'de> for Complaint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Complaint, D::Error> {
        let bytes = Bytes::deserialize(deserializer)?;
        let text = |bytes| str::from_utf8(bytes).map_err(D::Error::custom);
        let Some(typed) = bytes.strip_prefix(&[TYPED]) else {
            let message = text(&bytes)?;
            let problem = previous_release::problem_in(message);
            return Ok(Complaint { message: message.to_owned(), problem });
        };
        let (problem, message) = codec::take::<Bytes>(typed).map_err(D::Error::custom)?;
        Ok(Complaint { message: text(message)?.to_owned(), problem: codec::decode(&problem).ok() })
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
