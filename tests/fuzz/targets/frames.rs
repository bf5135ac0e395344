//! Bytes from a peer: as a stream of frames, as each request, item and reply, as a term, and as the
//! body of a log entry.

#![no_main]

use beam_fuzz::Limits;
use beam_wire::command::Command;
use beam_wire::message::tagged::{Encoded, decode_request};
use beam_wire::message::{
    Call, Kind, api, hello, history, log, metrics, node, query, raft, request, view,
};
use beam_wire::quic::fuzzing::read_frames;
use beam_wire::{CallError, Term, TermId, codec};
use serde::{Serialize, de::DeserializeOwned};
use std::time::Duration;

/// The stack is tokio's default, which programs that use the SDK have. The memory is that of the
/// largest frame or command, twice.
const LIMITS: Limits =
    Limits { time: Duration::from_secs(1), stack_bytes: 2 << 20, memory_bytes: 40 << 20 };

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| LIMITS.check(|| {
    frames(bytes);
    Kind::ALL.into_iter().for_each(|kind| call_of_kind(kind, bytes));
    message::<CallError>(bytes);
    term(bytes);
    command(bytes);
}));

/// The frames of a stream don't depend on how it is divided into packets.
fn frames(bytes: &[u8]) {
    let packet_bytes = 1 + bytes.len() / 5;
    assert_eq!(read_frames(bytes.chunks(packet_bytes)), read_frames([bytes]));
}

fn call_of_kind(kind: Kind, bytes: &[u8]) {
    let call = match kind {
        Kind::ApiEvaluate => call::<request::ApiEvaluate>,
        Kind::ApiPlan => call::<request::ApiPlan>,
        Kind::ApiModify => call::<request::ApiModify>,
        Kind::ViewPartial => call::<request::FragmentRequest>,
        Kind::ViewEvaluate => call::<request::ViewEvaluate>,
        Kind::Hello => call::<hello::Greeting>,
        Kind::LogAppendMarked => call::<log::LogAppendMarked>,
        Kind::LogTail => call::<request::TailRequest>,
        Kind::LogInfo => call::<log::LogInfo>,
        Kind::LogDiscard => call::<log::LogDiscard>,
        Kind::LogStatus => call::<log::LogStatus>,
        Kind::LogChange => call::<log::LogChange>,
        Kind::LogRecover => call::<log::LogRecover>,
        Kind::RaftPipe => call::<raft::RaftPipe>,
        Kind::RaftVote => call::<raft::RaftVote>,
        Kind::RaftSnapshot => call::<raft::RaftSnapshot>,
        Kind::RaftTransfer => call::<raft::RaftTransfer>,
        Kind::RaftHeartbeat => call::<raft::RaftHeartbeat>,
        Kind::LogContact => call::<log::LogContact>,
        Kind::ViewStatus => call::<view::ViewStatus>,
        Kind::ViewLookup => call::<view::ViewLookup>,
        Kind::ViewTerms => call::<view::ViewTerms>,
        Kind::ViewVerdict => call::<view::ViewVerdict>,
        Kind::ViewCount => call::<view::ViewCount>,
        Kind::ViewCopy => call::<view::ViewCopy>,
        Kind::ViewCheckpoint => call::<request::CheckpointRequest>,
        Kind::ViewRules => call::<view::ViewRules>,
        Kind::ViewInstances => call::<view::ViewInstances>,
        Kind::ViewHold => call::<view::ViewHold>,
        Kind::ViewDrop => call::<view::ViewDrop>,
        Kind::ViewVerdicts => call::<view::ViewVerdicts>,
        Kind::ViewImage => call::<view::ViewImage>,
        Kind::ViewCut => call::<view::ViewCut>,
        Kind::ViewBlock => call::<view::ViewBlock>,
        Kind::ViewVerify => call::<view::ViewVerify>,
        Kind::ViewProblems => call::<view::ViewProblems>,
        Kind::ViewSave => call::<view::ViewSave>,
        Kind::LogBackupDetails => call::<beam_wire::message::ownership::LogBackupDetails>,
        Kind::LogBackupUpdate => call::<beam_wire::message::ownership::LogBackupUpdate>,
        Kind::ApiBackupDetails => call::<beam_wire::message::ownership::ApiBackupDetails>,
        Kind::LogClock => call::<log::LogClock>,
        Kind::LogStamps => call::<log::LogStamps>,
        Kind::ViewDifference => call::<view::ViewDifference>,
        Kind::ViewEffects => call::<view::ViewEffects>,
        Kind::ViewMarks => call::<view::ViewMarks>,
        Kind::ApiVersionAt => call::<history::ApiVersionAt>,
        Kind::ApiPast => call::<history::ApiPast>,
        Kind::ApiDifference => call::<request::DifferenceRequest>,
        Kind::ApiRevert => call::<request::RevertRequest>,
        Kind::ApiHistoryRows => call::<beam_wire::message::loads::ApiHistoryRows>,
        Kind::ApiFindLoad => call::<beam_wire::message::loads::ApiFindLoad>,
        Kind::ViewErase => call::<view::ViewErase>,
        Kind::LogScan => call::<log::LogScan>,
        Kind::LogSeal => call::<log::LogSeal>,
        Kind::ViewPlaces => call::<view::ViewPlaces>,
        Kind::LogFollow => call::<log::LogFollow>,
        Kind::LogProve => call::<log::LogProve>,
        Kind::LogPlace => call::<log::LogPlace>,
        Kind::ApiPlace => call::<api::ApiPlace>,
        Kind::ApiWatchFrom => call::<request::WatchRequest>,
        Kind::ViewLoad => call::<view::ViewLoad>,
        Kind::ApiTransact => call::<api::ApiTransact>,
        Kind::ApiStatus => call::<api::ApiStatus>,
        Kind::ApiCommitted => call::<api::ApiCommitted>,
        Kind::ApiLoad => call::<api::ApiLoad>,
        Kind::NodeRevocations => call::<node::NodeRevocations>,
        Kind::NodeRenewals => call::<node::NodeRenewals>,
        Kind::NodeOwnRenewal => call::<node::NodeOwnRenewal>,
        Kind::NodeSpace => call::<beam_wire::message::space::NodeSpace>,
        Kind::NodeTurn => call::<beam_wire::message::turn::NodeTurn>,
        Kind::NodeVitals => call::<beam_wire::message::vitals::NodeVitals>,
        Kind::LogRepairs => call::<beam_wire::message::repairs::LogRepairs>,
        Kind::ApiRepairs => call::<beam_wire::message::repairs::ApiRepairs>,
        Kind::ApiSize => call::<beam_wire::message::space::ApiSize>,
        Kind::ApiVitals => call::<beam_wire::message::vitals::ApiVitals>,
        Kind::ApiAge => call::<beam_wire::message::age::ApiAge>,
        Kind::ApiReady => call::<beam_wire::message::vitals::ApiReady>,
        Kind::NodeConfig => call::<beam_wire::message::config::NodeConfig>,
        Kind::NodeMetrics => call::<metrics::NodeMetrics>,
        Kind::ApiGraph => call::<api::ApiGraph>,
        Kind::LogWitness => call::<log::LogWitness>,
        Kind::ApiHealth => call::<beam_wire::message::health::ApiHealth>,
        Kind::ApiMetrics => call::<metrics::ApiMetrics>,
        Kind::ApiQueries => call::<query::ApiQueries>,
        Kind::NodeRequest => call::<beam_wire::message::contain::NodeRequest>,
        Kind::NodeSuspects => call::<beam_wire::message::contain::NodeSuspects>,
        Kind::ApiRetry => call::<beam_wire::message::contain::ApiRetry>,
        Kind::ApiProgress => call::<beam_wire::message::contain::ApiProgress>,
        Kind::ApiQuarantine => call::<beam_wire::message::contain::ApiQuarantine>,
        Kind::ViewSearch => call::<beam_wire::message::search::ViewSearch>,
        Kind::ViewSearchWindows => call::<beam_wire::message::spatial::ViewSearchWindows>,
        Kind::ViewAllIndexes => call::<beam_wire::message::indexes::ViewAllIndexes>,
        Kind::ApiAllIndexes => call::<beam_wire::message::indexes::ApiAllIndexes>,
        Kind::ViewLastWrite => call::<request::LastWriteRequest>,
        Kind::ViewSample => call::<beam_wire::message::fragment::ViewSample>,
        Kind::ClientClaim => call::<beam_wire::message::contain::ClientClaim>,
        Kind::ViewNext => call::<query::ViewNext>,
        Kind::ViewEstimate => call::<query::ViewEstimate>,
        Kind::ViewScan => call::<query::ViewScan>,
        Kind::ViewTraverse => call::<query::ViewTraverse>,
        Kind::NodeKinds => call::<node::NodeKinds>,
        Kind::ApiVersion => call::<request::VersionRequest>,
        Kind::ApiAddPrefixes => call::<beam_wire::message::prefixes::ApiAddPrefixes>,
        Kind::ViewDatabases => call::<beam_wire::message::database::ViewDatabases>,
        Kind::ApiDatabases => call::<beam_wire::message::database::ApiDatabases>,
        Kind::ApiChangeDatabase => call::<beam_wire::message::database::ApiChangeDatabase>,
        Kind::ApiTransactions => call::<beam_wire::message::open::ApiTransactions>,
        Kind::ApiBegin => call::<beam_wire::message::open::ApiBegin>,
        Kind::ApiStep => call::<beam_wire::message::open::ApiStep>,
        Kind::ApiKeepAlive => call::<beam_wire::message::open::ApiKeepAlive>,
        Kind::ApiCommit => call::<beam_wire::message::open::ApiCommit>,
        Kind::ApiRollback => call::<beam_wire::message::open::ApiRollback>,
    };
    call(bytes);
}

fn call<C: Call>(bytes: &[u8]) {
    message::<C>(bytes);
    if let Ok(request) = decode_request::<C>(bytes) {
        assert!(Encoded::of(&request).decode::<C>().is_ok());
    }
    message::<C::Item>(bytes);
    message::<C::Reply>(bytes);
}

/// A message that was decoded can be passed on: its encoding decodes to the same message.
fn message<M: Serialize + DeserializeOwned>(bytes: &[u8]) -> Option<M> {
    let (message, _) = codec::take::<M>(bytes).ok()?;
    let encoded = codec::encode(&message);
    let again: M = codec::decode(&encoded).expect("an encoded message decodes");
    assert_eq!(codec::encode(&again), encoded);
    Some(message)
}

/// A value within an id is the term that has this id.
fn term(bytes: &[u8]) {
    if let Some(term) = message::<Term>(bytes).filter(|term| term.check().is_ok()) {
        let id = TermId::of(&term);
        assert!(id.is_valid(), "{term:?}");
        assert!(id.inline().is_none_or(|inline| inline == term), "{term:?}");
    }
    if let Some(id) = message::<TermId>(bytes)
        && let Some(term) = id.inline()
        && id.is_valid()
    {
        assert_eq!(TermId::of(&term), id);
    }
}

/// Encoding compresses a command, so this covers both forms.
fn command(body: &[u8]) {
    let declared_bytes = Command::bytes_of(body);
    assert!(declared_bytes <= LIMITS.memory_bytes);
    if let Ok(command) = Command::decode(body) {
        assert_eq!(Command::decode(&command.encode()), Ok(command));
    }
}
