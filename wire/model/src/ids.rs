//! Identifiers: names of nodes, log indexes, versions of the database, transaction ids.

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::fmt;

/// The position of an entry in the log. It also identifies the version of the whole database after
/// that entry.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct LogIndex(pub u64);

impl LogIndex {
    /// The index after this one.
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for LogIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The epoch of a cluster. A recovery from a lost quorum, and a restore from a backup, start a new
/// one, because they may lose committed entries: indexes of different epochs are not comparable.
/// The first epoch is 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Epoch(pub u64);

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A version of the whole database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The epoch of `index`.
    pub epoch: Epoch,
    /// The newest entry of the version, which includes all entries before it.
    pub index: LogIndex,
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.index)
    }
}

/// The version that a query reads, and so its consistency level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Position {
    /// Linearizable: includes everything acknowledged before the call. Costs a round trip to a
    /// quorum of the log.
    Latest,
    /// The newest version that the views of the api node's datacenter can serve: fast, and possibly
    /// stale.
    Recent,
    /// This version or a newer one. Sessions use it for monotonic reads.
    AtLeast(Version),
    /// Exactly this version: a snapshot read.
    Exact(Version),
}

/// The name of a cluster, datacenter, node or client: a DNS label of 1 to 63 characters out of
/// `a-z`, `0-9` and `-`, which neither begins nor ends with `-`. Cheap to clone. Names of up to 23
/// characters need no allocation: every entry of the log has one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Name(SmolStr);

/// The text is not a valid [`Name`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid name {text:?}: use 1 to 63 characters of a-z, 0-9 and '-', with no '-' at either end"
)]
pub struct NameError {
    /// The rejected text.
    pub text: String,
}

impl Name {
    /// Validates a name.
    ///
    /// # Errors
    /// If `text` is not a DNS label in lower case.
    pub fn new(text: impl Into<String>) -> Result<Self, NameError> {
        Self::check(SmolStr::from(text.into()))
    }

    fn check(text: SmolStr) -> Result<Self, NameError> {
        let label = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
        let fits = (1..=63).contains(&text.len()) && text.bytes().all(label);
        if fits && !text.starts_with('-') && !text.ends_with('-') {
            Ok(Self(text))
        } else {
            Err(NameError { text: text.into() })
        }
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::str::FromStr for Name {
    type Err = NameError;
    fn from_str(text: &str) -> Result<Self, NameError> {
        Self::new(text)
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        Self::check(SmolStr::deserialize(d)?).map_err(serde::de::Error::custom)
    }
}

/// Identifies a proposal, so that a log node can match a committed entry with the client that waits
/// for it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Origin {
    /// The log node that first received the proposal.
    pub node: Name,
    /// A random number that changes with each start of that node.
    pub boot: u64,
    /// The number of the proposal on that node, counted from its start.
    pub sequence: u64,
}

/// The id of a transaction, and its idempotency key: however often a transaction is sent, it is
/// committed at most once.
///
/// Views remember ids for a number of log entries (`window` in `[verdicts]` of `topology.toml`;
/// about a million by default). A retry with an older id is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TransactionId {
    /// The log index at which the id was created. It determines when the id expires, and stays the
    /// same through all retries.
    pub born: LogIndex,
    /// 128 random bits.
    pub random: u128,
}

impl TransactionId {
    /// A new id. `born` must be a recent index that the log has already reached, and `random` must
    /// be random for each id.
    pub fn new(born: LogIndex, random: u128) -> Self {
        Self { born, random }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_dns_labels() {
        for good in ["a", "va", "log-va-1", "0", &"x".repeat(63)] {
            assert_eq!(Name::new(good).unwrap().as_str(), good);
        }
        for bad in ["", "-a", "a-", "A", "a.b", "a_b", "ä", &"x".repeat(64)] {
            assert_eq!(Name::new(bad), Err(NameError { text: bad.into() }));
        }
    }
}
