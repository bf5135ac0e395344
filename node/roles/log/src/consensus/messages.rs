//! The bytes of the messages between log nodes.
//!
//! Nodes of different releases exchange them during an upgrade, so they must not follow the types
//! of openraft. That library is built without serde, and each of its messages has a [`Form`] here.
//! Variants are only ever added at the end, and sent only to nodes that know them.
//! `tests/compat/raft/messages.txt` has a sample of each.

use super::failover::Missed;
use super::link_probe::FitnessCheck;
use crate::local_reads::messages::Renewal;
use crate::storage::format::raft_state::{StoredConfig, StoredLogId, StoredMembers, StoredVote};
use crate::types::{Entry, LogCommand, LogId, LogTypes, SnapshotData, SnapshotMeta, Vote};
use beam_wire::codec::{self, DecodeError};
use beam_wire::message::raft::RaftBytes;
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse,
    TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Encodes the body of a message between log nodes.
pub fn encode<M: Serialize>(message: &M) -> RaftBytes {
    RaftBytes(codec::encode(message).into())
}

/// Converts a type of openraft to and from `Sent`, our own type that represents it on the network.
pub trait Form: Sized {
    type Sent: Serialize + DeserializeOwned;

    fn to_sent(&self) -> Self::Sent;

    fn from_sent(sent: Self::Sent) -> Result<Self, DecodeError>;

    fn encode(&self) -> RaftBytes {
        encode(&self.to_sent())
    }

    fn decode(bytes: &RaftBytes) -> Result<Self, DecodeError> {
        Self::from_sent(codec::decode(&bytes.0)?)
    }
}

/// For `#[serde(with = "form")]` on a field that has a [`Form`].
pub mod form {
    use super::Form;
    use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

    pub fn serialize<T: Form, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
        value.to_sent().serialize(serializer)
    }

    pub fn deserialize<'de, T: Form, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        T::from_sent(T::Sent::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

/// The first message of a `RaftHeartbeat`.
#[derive(Debug, Serialize, Deserialize)]
pub enum HeartbeatBody {
    /// A heartbeat of openraft. The answer is a [`HeartbeatAnswer`].
    Ask(#[serde(with = "form")] AppendEntriesRequest<LogTypes>),
    /// Opens a stream of keepalives from the leader of this vote, one in each item. They get no
    /// answer.
    Keepalives(#[serde(with = "form")] Vote),
    /// Opens a stream of reports on what the sender has flushed, one [`super::chosen::Flushed`] in
    /// each item. They get no answer.
    Flushed,
    /// Asks for the receiver's vote and, if it leads, for its last entry. The answer is a
    /// [`super::read_index::Position`].
    Position,
    /// The sender no longer hears the leader. The answer is empty.
    Missed(Missed),
    /// No longer sent. This variant and `RetiredPromise` only keep the numbers of the later
    /// variants stable.
    RetiredLease,
    RetiredPromise,
    /// The sender's proposals get no answer from this leader ([`super::stall`]). The answer is
    /// empty.
    Stalled,
    /// Opens a [link probe](super::link_probe). The items and the answer are only padding.
    Probe,
    /// Asks the receiver to probe its own links. The answer is a `bool`: whether the receiver is
    /// fit to lead.
    CheckFitness(FitnessCheck),
    /// Asks for the receiver's load and round trips. The answer is a [`super::demand::Demand`].
    Demand,
    /// Renews the leader's lease for local reads. The answer is a
    /// [`Promise`](crate::local_reads::messages::Promise).
    Renew(Renewal),
    /// Opens a stream of [statements](crate::local_reads::messages::Statement) from the leader of
    /// this vote, one in each item. They get no answer.
    Statements(#[serde(with = "form")] Vote),
}

/// The answer to [`HeartbeatBody::Ask`]. Unlike the answers of a pipe, it does not repeat the ids
/// of the request.
#[derive(Debug, Serialize, Deserialize)]
pub enum HeartbeatAnswer {
    Accepted,
    AcceptedUpTo(#[serde(with = "form")] Option<LogId>),
    Conflict,
    HigherVote(#[serde(with = "form")] Vote),
}

/// The ids that an append request spans. `prev` precedes its entries, and `last` is its last entry,
/// or `prev` if it has no entries.
#[derive(Clone, Copy)]
pub struct Span {
    pub prev: Option<LogId>,
    pub last: Option<LogId>,
}

impl Span {
    pub fn of(request: &AppendEntriesRequest<LogTypes>) -> Span {
        let prev = request.prev_log_id;
        Span { prev, last: request.entries.last().map(|entry| entry.log_id).or(prev) }
    }
}

impl HeartbeatAnswer {
    pub fn of(result: AppendResult<LogTypes>, request: Span) -> HeartbeatAnswer {
        match result {
            Ok(matching) if matching == request.last => HeartbeatAnswer::Accepted,
            Ok(matching) => HeartbeatAnswer::AcceptedUpTo(matching),
            Err(AppendError::Conflict { log_id: _, hint: _ }) => HeartbeatAnswer::Conflict,
            Err(AppendError::HigherVote(vote)) => HeartbeatAnswer::HigherVote(vote),
        }
    }

    pub fn result(self, request: Span) -> Result<AppendResult<LogTypes>, DecodeError> {
        Ok(match self {
            HeartbeatAnswer::Accepted => Ok(request.last),
            HeartbeatAnswer::AcceptedUpTo(matching) => Ok(matching),
            HeartbeatAnswer::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
            HeartbeatAnswer::Conflict => {
                let why = "a request without a preceding entry cannot conflict".into();
                let log_id =
                    request.prev.ok_or(DecodeError::Malformed { what: "HeartbeatAnswer", why })?;
                Err(AppendError::Conflict { log_id, hint: None })
            }
        })
    }
}

/// The body with which a `RaftPipe` opens. Without it, a node of 0.3.0 would send no
/// [`Refusal::ConflictWithHint`].
pub const READS_HINTS: &[u8] = &[1];

/// Why the receiver of a pipe has not accepted a request.
#[derive(Serialize, Deserialize)]
pub enum Refusal {
    /// The receiver's log lacks the entry that precedes the request's entries.
    Conflict(StoredLogId),
    HigherVote(StoredVote),
    /// The receiver's log lacks the entry that precedes the request's entries. Some ids of the
    /// receiver's log follow, which save the leader a search.
    ConflictWithHint(StoredLogId, Vec<StoredLogId>),
}

impl Form for AppendResult<LogTypes> {
    type Sent = Result<Option<StoredLogId>, Refusal>;

    fn to_sent(&self) -> Self::Sent {
        match self {
            Ok(matching) => Ok(matching.map(Into::into)),
            Err(AppendError::HigherVote(vote)) => Err(Refusal::HigherVote((*vote).into())),
            Err(AppendError::Conflict { log_id, hint: None }) => {
                Err(Refusal::Conflict((*log_id).into()))
            }
            Err(AppendError::Conflict { log_id, hint: Some(hint) }) => {
                Err(Refusal::ConflictWithHint(
                    (*log_id).into(),
                    hint.log_ids.iter().map(|id| (*id).into()).collect(),
                ))
            }
        }
    }

    fn from_sent(sent: Self::Sent) -> Result<Self, DecodeError> {
        Ok(sent.map(|matching| matching.map(Into::into)).map_err(|refusal| match refusal {
            Refusal::HigherVote(vote) => AppendError::HigherVote(vote.into()),
            Refusal::Conflict(log_id) => {
                AppendError::Conflict { log_id: log_id.into(), hint: None }
            }
            Refusal::ConflictWithHint(log_id, ids) => {
                let hint = ConflictHint::new(ids.into_iter().map(Into::into).collect());
                AppendError::Conflict { log_id: log_id.into(), hint: Some(hint) }
            }
        }))
    }
}

/// The body of a `RaftVote`.
#[derive(Debug, Serialize, Deserialize)]
pub enum VoteBody {
    Vote(Candidacy),
    PreVote(Candidacy),
    /// A vote request from the successor that a majority has agreed on in a
    /// [fail-over](super::failover). The receiver treats it like `Vote`.
    Failover(Candidacy),
}

/// A candidate asks for a vote.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Candidacy {
    #[serde(with = "form")]
    pub vote: Vote,
    #[serde(with = "form")]
    pub last: Option<LogId>,
    /// Whether the candidate takes over from the leader of the previous term. Voters then do not
    /// wait for that leader's lease to end.
    pub is_transfer: bool,
}

impl Candidacy {
    pub fn of(request: &VoteRequest<LogTypes>) -> Candidacy {
        let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
        Candidacy {
            vote: *vote,
            last: *last_log_id,
            is_transfer: leadership_transfer_from.is_some(),
        }
    }

    /// Builds openraft's request on a voter whose current vote is `own`. A transfer only ends the
    /// lease of the term just before it, so that a delayed request cannot depose a later leader.
    pub fn request(self, own: Option<Vote>) -> VoteRequest<LogTypes> {
        let hands_over =
            |own: &Vote| self.is_transfer && own.leader_id.term + 1 == self.vote.leader_id.term;
        let leadership_transfer_from =
            own.filter(hands_over).map(|own| Vote { committed: true, ..own });
        VoteRequest { vote: self.vote, last_log_id: self.last, leadership_transfer_from }
    }
}

/// The body of a `RaftSnapshot`. The lineage of the log follows it, if the sender knows it.
#[derive(Debug, Serialize, Deserialize)]
pub struct SnapshotBody {
    #[serde(with = "form")]
    pub vote: Vote,
    #[serde(with = "form")]
    pub meta: SnapshotMeta,
    pub data: SnapshotData,
}

impl Form for Vote {
    type Sent = StoredVote;

    fn to_sent(&self) -> StoredVote {
        (*self).into()
    }

    fn from_sent(sent: StoredVote) -> Result<Self, DecodeError> {
        Ok(sent.into())
    }
}

impl Form for LogId {
    type Sent = StoredLogId;

    fn to_sent(&self) -> StoredLogId {
        (*self).into()
    }

    fn from_sent(sent: StoredLogId) -> Result<Self, DecodeError> {
        Ok(sent.into())
    }
}

impl<T: Form> Form for Option<T> {
    type Sent = Option<T::Sent>;

    fn to_sent(&self) -> Self::Sent {
        self.as_ref().map(T::to_sent)
    }

    fn from_sent(sent: Self::Sent) -> Result<Self, DecodeError> {
        sent.map(T::from_sent).transpose()
    }
}

#[derive(Serialize, Deserialize)]
pub struct Append {
    vote: StoredVote,
    prev: Option<StoredLogId>,
    entries: Vec<(StoredLogId, Payload)>,
    committed: Option<StoredLogId>,
}

#[derive(Serialize, Deserialize)]
enum Payload {
    Blank,
    Command(LogCommand),
    Members(StoredConfig),
}

impl Form for AppendEntriesRequest<LogTypes> {
    type Sent = Append;

    fn to_sent(&self) -> Append {
        let AppendEntriesRequest { vote, prev_log_id, entries, leader_commit } = self;
        let payload = |entry: &Entry| match &entry.payload {
            EntryPayload::Blank => Payload::Blank,
            EntryPayload::Normal(command) => Payload::Command(command.clone()),
            EntryPayload::Membership(members) => Payload::Members(members.into()),
        };
        Append {
            vote: vote.to_sent(),
            prev: prev_log_id.to_sent(),
            entries: entries.iter().map(|entry| (entry.log_id.into(), payload(entry))).collect(),
            committed: leader_commit.to_sent(),
        }
    }

    fn from_sent(Append { vote, prev, entries, committed }: Append) -> Result<Self, DecodeError> {
        let entry = |(id, payload): (StoredLogId, Payload)| {
            let payload = match payload {
                Payload::Blank => EntryPayload::Blank,
                Payload::Command(command) => EntryPayload::Normal(command),
                Payload::Members(config) => EntryPayload::Membership(config.try_into()?),
            };
            Ok(Entry { log_id: id.into(), payload })
        };
        Ok(AppendEntriesRequest {
            vote: vote.into(),
            prev_log_id: prev.map(Into::into),
            entries: entries.into_iter().map(entry).collect::<Result<_, DecodeError>>()?,
            leader_commit: committed.map(Into::into),
        })
    }
}

impl Form for VoteResponse<LogTypes> {
    /// The voter's current vote, whether it has granted the request, and the last entry of its log.
    type Sent = (StoredVote, bool, Option<StoredLogId>);

    fn to_sent(&self) -> Self::Sent {
        let VoteResponse { vote, vote_granted, last_log_id } = self;
        (vote.to_sent(), *vote_granted, last_log_id.to_sent())
    }

    fn from_sent((vote, vote_granted, last): Self::Sent) -> Result<Self, DecodeError> {
        Ok(VoteResponse { vote: vote.into(), vote_granted, last_log_id: last.map(Into::into) })
    }
}

impl Form for SnapshotMeta {
    /// The last entry, the members, and a text that is always empty.
    type Sent = (Option<StoredLogId>, StoredMembers, String);

    fn to_sent(&self) -> Self::Sent {
        let SnapshotMeta { last_log_id, last_membership } = self;
        (last_log_id.to_sent(), last_membership.into(), String::new())
    }

    fn from_sent((last, members, _): Self::Sent) -> Result<Self, DecodeError> {
        Ok(SnapshotMeta { last_log_id: last.map(Into::into), last_membership: members.try_into()? })
    }
}

impl Form for SnapshotResponse<LogTypes> {
    type Sent = StoredVote;

    fn to_sent(&self) -> StoredVote {
        self.vote.into()
    }

    fn from_sent(vote: StoredVote) -> Result<Self, DecodeError> {
        Ok(SnapshotResponse { vote: vote.into() })
    }
}

impl Form for TransferLeaderRequest<LogTypes> {
    /// The vote of the leader, the Raft id of its target, and the last entry that the target must
    /// have.
    type Sent = (StoredVote, u64, Option<StoredLogId>);

    fn to_sent(&self) -> Self::Sent {
        (self.from_leader().to_sent(), *self.to_node_id(), self.last_log_id().map(Form::to_sent))
    }

    fn from_sent((from, to, last): Self::Sent) -> Result<Self, DecodeError> {
        Ok(TransferLeaderRequest::new(from.into(), to, last.map(Into::into)))
    }
}

/// Why the target of a transfer does not stand for election: what the leader has expected, and what
/// the target has.
#[derive(Serialize, Deserialize)]
pub enum TransferRefusal {
    VoteChanged(StoredVote, StoredVote),
    LogNotFlushed(Option<StoredLogId>, Option<StoredLogId>),
}

impl Form for Result<(), TransferLeaderError<LogTypes>> {
    type Sent = Result<(), TransferRefusal>;

    fn to_sent(&self) -> Self::Sent {
        self.as_ref().copied().map_err(|error| match error {
            TransferLeaderError::VoteChanged { expected, actual } => {
                TransferRefusal::VoteChanged(expected.to_sent(), actual.to_sent())
            }
            TransferLeaderError::LogNotFlushed { expected, actual } => {
                TransferRefusal::LogNotFlushed(expected.to_sent(), actual.to_sent())
            }
        })
    }

    fn from_sent(sent: Self::Sent) -> Result<Self, DecodeError> {
        Ok(sent.map_err(|refusal| match refusal {
            TransferRefusal::VoteChanged(expected, actual) => TransferLeaderError::VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            },
            TransferRefusal::LogNotFlushed(expected, actual) => {
                TransferLeaderError::LogNotFlushed {
                    expected: expected.map(Into::into),
                    actual: actual.map(Into::into),
                }
            }
        }))
    }
}
