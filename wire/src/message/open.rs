//! Transactions over several calls.
//!
//! An open transaction lives in the memory of the api node that has begun it, so its steps go to
//! that node. Its queries are [`ApiEvaluate`](super::request::ApiEvaluate) with the option `open`.

use super::request::{BeginOptions, CommitOptions, UpdateOptions};
use crate::{
    CallError, Code, DatabaseName, Epoch, LogIndex, Name, Term, TransactionId, Version, codec,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// An open transaction is rolled back after this time without a call.
pub const IDLE_MAX: Duration = Duration::from_secs(60);

/// An open transaction is rolled back so long after its beginning. That is twice the default time
/// of an upload.
pub const LIFE_MAX: Duration = Duration::from_secs(2 * 3600);

/// Names an open transaction. Its text is safe in the path of a URL. It has a secret, so it does
/// not belong into logs.
///
/// The key is encoded as the `Name` of the api node, the `Version` at which the transaction began,
/// and the secret as a `u128`. Its text is `NODE_EPOCH_INDEX_SECRET`, with the secret in hex.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionKey {
    node: Name,
    began: Version,
    secret: u128,
}

impl TransactionKey {
    /// The api node that holds the transaction.
    pub fn node(&self) -> &Name {
        &self.node
    }

    /// The key of a transaction that an api node begins at a recent version.
    pub fn new(node: Name, began: Version, secret: u128) -> Self {
        TransactionKey { node, began, secret }
    }

    /// A recent version at the beginning of the transaction. The transaction may read a newer one.
    pub fn began(&self) -> Version {
        self.began
    }
}

impl fmt::Display for TransactionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TransactionKey { node, began, secret } = self;
        write!(f, "{node}_{}_{}_{secret:032x}", began.epoch, began.index)
    }
}

impl fmt::Debug for TransactionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TransactionKey")
            .field("node", &self.node)
            .field("began", &self.began)
            .finish_non_exhaustive()
    }
}

/// The text is not a [`TransactionKey`]. This error is never sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this is not the key of a transaction: use the one that was returned when the transaction \
     began"
)]
#[non_exhaustive]
pub struct TransactionKeyError;

impl FromStr for TransactionKey {
    type Err = TransactionKeyError;

    fn from_str(text: &str) -> Result<TransactionKey, TransactionKeyError> {
        let parse = || {
            let [node, epoch, index, secret] =
                Vec::from_iter(text.splitn(4, '_')).try_into().ok()?;
            let began =
                Version { epoch: Epoch(epoch.parse().ok()?), index: LogIndex(index.parse().ok()?) };
            Some(TransactionKey {
                node: node.parse().ok()?,
                began,
                secret: u128::from_str_radix(secret, 16).ok()?,
            })
        };
        parse().ok_or(TransactionKeyError)
    }
}

/// An open transaction, as a call names it.
///
/// The id of the transaction has the index at which the key began. The random part of the id is the
/// first 16 bytes, little-endian, of the BLAKE3 hash of this value and the name of the database, in
/// postcard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opened {
    /// The key that [`ApiBegin`] has returned.
    pub key: TransactionKey,
    /// The user for whom the client acts.
    pub user: Option<Name>,
}

impl Opened {
    /// The id of the transaction in the log. Another user, or another database, has another id with
    /// the same key, and so finds no transaction. The id does not reveal the key.
    pub fn id(&self, database: &DatabaseName) -> TransactionId {
        let hash = blake3::hash(&codec::encode(&(self, database)));
        let random = hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
        TransactionId::new(self.key.began.index, u128::from_le_bytes(*random))
    }
}

/// The error for a call about a transaction that is not open.
pub fn not_open() -> CallError {
    let message = format!(
        "the transaction is not open: it has ended, a step of it has failed, it was idle for {} s \
         or open for {} hours, it was cancelled, or its api node has restarted. Begin a new \
         transaction",
        IDLE_MAX.as_secs(),
        LIFE_MAX.as_secs() / 3600
    );
    CallError::never(Code::NoTransaction, message)
}

/// Begins a transaction on the node that is called.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiBegin {
    /// The user for whom the client acts. Only this user can use the transaction.
    pub user: Option<Name>,
    /// The options of the transaction.
    #[serde(skip)]
    pub options: BeginOptions,
}

/// Adds changes to an open transaction. If the call fails or is cancelled, the transaction is
/// rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiStep {
    /// The transaction.
    pub transaction: Opened,
    /// SPARQL 1.1 Update; none if the items of the call have edits.
    pub sparql: Option<String>,
    /// The options of the update. Edits use only `scope` and `protects_settings`.
    #[serde(skip)]
    pub options: UpdateOptions,
}

/// The reply to [`ApiStep`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepReply {
    /// See [`UpdateReply::kept_in`](super::request::UpdateReply::kept_in).
    pub kept_in: Option<Term>,
}

/// A piece of an encoded list of [`Edit`]s. One term may be longer than a frame.
///
/// The pieces up to a last one hold at most 65,536 encoded edits, one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditsPiece {
    /// The next bytes.
    pub bytes: Bytes,
    /// Whether the list ends with these bytes. Another list may follow.
    pub is_last: bool,
}

/// A change of facts in an open transaction. Blank nodes have the labels that they have in the
/// database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Edit {
    /// Inserts a subject, a predicate and an object into a graph; none is the default graph.
    Insert([Term; 3], Option<Term>),
    /// Deletes a fact from a graph; none is the default graph.
    Delete([Term; 3], Option<Term>),
    /// Deletes the facts that match a pattern. A pattern without terms clears its graphs.
    DeleteMatching {
        /// The subject, the predicate and the object; none matches any term.
        pattern: [Option<Term>; 3],
        /// The graphs from which facts are deleted.
        graphs: Graphs,
    },
}

/// The graphs of an [`Edit::DeleteMatching`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Graphs {
    /// The default graph and all named graphs that the caller may read, without the settings and
    /// the shapes.
    All,
    /// The stored default graph.
    Default,
    /// One named graph.
    Named(Term),
}

/// Lets an open transaction wait for another [`IDLE_MAX`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiKeepAlive {
    /// The transaction.
    pub transaction: Opened,
}

call!(ApiKeepAlive -> ());

/// Commits an open transaction, and returns its version.
///
/// Any api node answers. One that does not hold the transaction returns the version of an earlier
/// commit. If there was none, it makes sure that there will be none, and fails with
/// `NoTransaction`. To make sure of that, the node appends an *abort*: an empty transaction with
/// the same id, which reads only the subject `"abort"^^<urn:beam:transaction>`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiCommit {
    /// The transaction.
    pub transaction: Opened,
    /// Whether the user may write now. If not, a transaction with changes is refused, and nothing
    /// is appended to the log.
    pub may_write: bool,
    /// The options of the commit.
    #[serde(skip)]
    pub options: CommitOptions,
}

/// Discards an open transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiRollback {
    /// The transaction.
    pub transaction: Opened,
}

call!(ApiRollback -> ());

/// Lists the open transactions of an api node, one in each reply. An admin of all databases gets
/// all of them, and any other client those that it has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiTransactions {
    /// Only those of this user.
    pub user: Option<Name>,
    /// Rolls back the transaction with this id, and lists only that one.
    pub cancel: Option<u64>,
}

/// An open transaction in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenRecord {
    /// Names it for a cancellation. It does not reveal the key.
    pub id: u64,
    /// The client that has begun it.
    pub client: Name,
    /// The user for whom that client acts.
    pub user: Option<Name>,
    /// The database of the transaction.
    pub database: DatabaseName,
    /// The time since its beginning.
    pub time: Duration,
    /// The memory of its changes after its last step.
    pub memory_bytes: u64,
}

call!(ApiTransactions -> OpenRecord);

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> TransactionKey {
        TransactionKey::new(
            "api-va-1".parse().unwrap(),
            Version { epoch: Epoch(2), index: LogIndex(300) },
            0xbeef,
        )
    }

    #[test]
    fn a_key_survives_as_text_and_hides_its_secret_from_logs() {
        assert_eq!(key().to_string().parse(), Ok(key()));
        assert!(!format!("{:?} {:x?}", key(), key()).contains("beef"));
        for text in ["", "api", "api_1_2", "API_1_2_3", "api_1_2_x", "api_1_2_3_4"] {
            assert_eq!(text.parse::<TransactionKey>(), Err(TransactionKeyError), "{text}");
        }
    }

    #[test]
    fn another_user_or_database_has_another_id() {
        let id = |user: &str, database: &str| {
            Opened { key: key(), user: user.parse().ok() }.id(&database.parse().unwrap())
        };
        let ids = [id("ann", "shop"), id("bob", "shop"), id("", "shop"), id("ann", "default")];
        assert_eq!(std::collections::BTreeSet::from(ids).len(), ids.len());
    }
}
