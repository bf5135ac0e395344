use super::{hex, name, two_voters};
use crate::consensus::chosen::Flushed;
use crate::consensus::failover::Missed;
use crate::consensus::messages::{
    Candidacy, Form, HeartbeatAnswer, HeartbeatBody, SnapshotBody, Span, VoteBody, encode,
};
use crate::consensus::read_index::{Leads, Position};
use crate::local_reads::messages::{
    Echo, ProcessTime, Promise, Reading, Renewal, Statement, WallTime,
};
use crate::types::{
    Course, Entry, LogCommand, LogId, LogTypes, SnapshotData, SnapshotMeta, StoredMembership, Vote,
};
use beam_wire::codec;
use beam_wire::ids::{Epoch, Origin};
use beam_wire::message::raft::RaftBytes;
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse,
    TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

fn id(index: u64) -> LogId {
    LogId::new(vote(3).leader_id, index)
}

fn vote(term: u64) -> Vote {
    Vote::new_committed(term, 7)
}

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn process_time() -> ProcessTime {
    ProcessTime { process: 5, steady: ms(2000) }
}

fn statement() -> Statement {
    Statement {
        clock: Reading { steady: ms(1000), wall: Some(WallTime { unix: ms(9000), error: ms(1) }) },
        last: 8,
        release: ms(1050),
        until: ms(1060),
        flushed: Some(id(7)),
        released: Some(6),
        echo: Some(Echo { sent: process_time(), heard: ms(990) }),
    }
}

/// The bytes of a message, which must read back as the same.
fn own<M: Serialize + DeserializeOwned>(message: M) -> RaftBytes {
    let bytes = encode(&message);
    assert_eq!(encode(&codec::decode::<M>(&bytes.0).unwrap()), bytes);
    bytes
}

fn of_openraft<M: Form>(message: M) -> RaftBytes {
    let bytes = message.encode();
    assert_eq!(M::decode(&bytes).unwrap().encode(), bytes);
    bytes
}

fn append() -> AppendEntriesRequest<LogTypes> {
    let origin = Origin { node: name("a"), boot: 5, sequence: 6 };
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(LogCommand::Data { origin, body: "xyz".into() }),
        EntryPayload::Normal(LogCommand::Discard { before: 300 }),
        EntryPayload::Membership(two_voters()),
    ];
    let entries =
        (5..).zip(payloads).map(|(index, payload)| Entry { log_id: id(index), payload }).collect();
    AppendEntriesRequest {
        vote: vote(3),
        prev_log_id: Some(id(4)),
        entries,
        leader_commit: Some(id(2)),
    }
}

#[test]
fn raft_messages_keep_their_bytes() {
    let appended = of_openraft::<AppendResult<LogTypes>>;
    let transferred = of_openraft::<TransferLeaderResponse<LogTypes>>;
    let conflict = |hint| Err(AppendError::Conflict { log_id: id(4), hint });
    let candidacy =
        |is_transfer| Candidacy { vote: Vote::new(4, 7), last: Some(id(8)), is_transfer };
    let meta = SnapshotMeta {
        last_log_id: Some(id(8)),
        last_membership: StoredMembership::new(Some(id(2)), two_voters()),
    };
    let data = SnapshotData { epoch: Some(Epoch(1)), course: Course::default() };
    let leads = Leads { last: id(8), voters: vec![[1, 2].into()] };
    let samples = [
        ("append", of_openraft(append())),
        ("appended", appended(Ok(Some(id(8))))),
        ("append_conflict", appended(conflict(None))),
        ("append_higher_vote", appended(Err(AppendError::HigherVote(vote(4))))),
        (
            "heartbeat",
            own(HeartbeatBody::Ask(AppendEntriesRequest { entries: Vec::new(), ..append() })),
        ),
        ("heartbeat_accepted", own(HeartbeatAnswer::Accepted)),
        ("heartbeat_accepted_up_to", own(HeartbeatAnswer::AcceptedUpTo(Some(id(4))))),
        ("heartbeat_conflict", own(HeartbeatAnswer::Conflict)),
        ("heartbeat_higher_vote", own(HeartbeatAnswer::HigherVote(vote(4)))),
        ("keepalives", own(HeartbeatBody::Keepalives(vote(3)))),
        (
            "missed",
            own(HeartbeatBody::Missed(Missed { vote: vote(3), last: Some(id(8)), may_lead: true })),
        ),
        ("flushed", own(Flushed { vote: vote(3), last: Some(id(8)) })),
        ("position", own(Position { vote: vote(3), leads: Some(leads) })),
        ("vote", own(VoteBody::Vote(candidacy(false)))),
        ("pre_vote", own(VoteBody::PreVote(candidacy(false)))),
        ("succession", own(VoteBody::Failover(candidacy(true)))),
        ("voted", of_openraft(VoteResponse::<LogTypes>::new(Vote::new(4, 7), Some(id(8)), true))),
        ("snapshot", own(SnapshotBody { vote: vote(3), meta, data })),
        ("snapshot_installed", of_openraft(SnapshotResponse::<LogTypes> { vote: vote(3) })),
        ("transfer", of_openraft(TransferLeaderRequest::<LogTypes>::new(vote(3), 2, Some(id(8))))),
        ("transferred", transferred(Ok(()))),
        (
            "transfer_vote_changed",
            transferred(Err(TransferLeaderError::VoteChanged {
                expected: vote(3),
                actual: vote(4),
            })),
        ),
        (
            "transfer_not_flushed",
            transferred(Err(TransferLeaderError::LogNotFlushed {
                expected: Some(id(8)),
                actual: None,
            })),
        ),
        (
            "append_conflict_with_hint",
            appended(conflict(Some(ConflictHint::new(vec![id(1), id(3)])))),
        ),
        ("renew", own(HeartbeatBody::Renew(Renewal { vote: vote(3), lasts: ms(150) }))),
        ("renewed", own(Promise { clock: process_time(), lasts: ms(150), lag: Some(ms(40)) })),
        ("statements", own(HeartbeatBody::Statements(vote(3)))),
        ("statement", own(statement())),
    ];
    let found = samples.map(|(name, bytes)| format!("{name} {}", hex(&bytes.0)));
    let stored = include_str!("../../../../../tests/compat/raft/messages.txt").lines();
    assert_eq!(Vec::from(found), Vec::from_iter(stored.filter(|line| !line.starts_with('#'))));
}

#[test]
fn a_late_transfer_does_not_end_the_lease_of_a_later_leader() {
    let ends_lease = |is_transfer, followed| {
        let candidacy = Candidacy { vote: Vote::new(4, 2), last: None, is_transfer };
        candidacy.request(Some(vote(followed))).leadership_transfer_from == Some(vote(followed))
    };
    assert_eq!(
        [ends_lease(true, 3), ends_lease(true, 4), ends_lease(false, 3)],
        [true, false, false]
    );
}

#[test]
fn an_answer_to_a_heartbeat_means_the_same_to_both_sides() {
    let span = Span::of(&append());
    let conflict = AppendError::Conflict { log_id: id(4), hint: None };
    for result in
        [Ok(Some(id(8))), Ok(Some(id(6))), Err(conflict), Err(AppendError::HigherVote(vote(4)))]
    {
        assert_eq!(HeartbeatAnswer::of(result.clone(), span).result(span), Ok(result));
    }
}
