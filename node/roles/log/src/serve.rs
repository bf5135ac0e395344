//! The table of the calls that a log node answers.

use super::contexts::Log;
use super::tail::Proof;
use super::{append, contact, info, read, time, truncate};
use crate::membership::change;
use crate::recovery::recover;
use beam_remote::log::pipeline::Class;
use beam_wire::message::age::{Behind, Tail};
use beam_wire::message::log::{
    LogAppendMarked, LogChange, LogClock, LogContact, LogDiscard, LogFollow, LogInfo, LogPlace,
    LogProve, LogRecover, LogScan, LogSeal, LogStamps, LogStatus, LogWitness,
};
use beam_wire::message::ownership::{LogBackupDetails, LogBackupUpdate};
use beam_wire::message::raft::{RaftHeartbeat, RaftPipe, RaftSnapshot, RaftTransfer, RaftVote};
use beam_wire::message::repairs::{LogRepairs, LogRepairsReply};
use beam_wire::message::request::TailRequest;
use beam_wire::quic::dispatch::{Answer, Reply, replies, streams, unknown};
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, Code, LogIndex, Timestamp, dispatch};
use openraft::async_runtime::WatchSender;

pub(super) fn serve(log: &Log, call: Incoming) -> Answer<'_> {
    dispatch!(log, call, {
        LogAppendMarked => streams(append),
        LogFollow => streams(follow),
        LogContact => streams(report_contact),
        TailRequest => streams(tail),
        LogProve => replies(prove),
        LogPlace => replies(place),
        LogInfo => replies(describe),
        LogStatus => replies(status),
        LogClock => replies(clock),
        LogStamps => replies(stamps),
        LogScan => replies(scan),
        LogSeal => replies(seal),
        LogDiscard => replies(discard),
        LogChange => replies(change_members),
        LogRecover => replies(take_part_in_recovery),
        LogWitness => replies(witness),
        LogRepairs => replies(repairs),
        LogBackupDetails => replies(backups),
        LogBackupUpdate => replies(update_backups),
        RaftPipe => streams(replicate),
        RaftHeartbeat => streams(heartbeat),
        RaftVote => streams(vote),
        RaftSnapshot => streams(snapshot),
        RaftTransfer => streams(transfer),
        _ => unknown("log nodes", &call),
    })
}

async fn append(log: &Log, call: Handle<LogAppendMarked>) -> Result<(), CallError> {
    append::append(&log.appends(Class::of(call.peer.lane)), call).await
}

async fn follow(log: &Log, call: Handle<LogFollow>) -> Result<(), CallError> {
    let place_checker = log.place_checker();
    tokio::select! { biased;
        removed = log.readiness.removed.refusal(&log.group.options.node) => Err(removed),
        read = read::follow(&place_checker, call) => read,
    }
}

async fn report_contact(log: &Log, call: Handle<LogContact>) -> Result<(), CallError> {
    contact::report(log.in_contact.subscribe(), call).await
}

async fn tail(log: &Log, mut call: Handle<TailRequest>) -> Result<(), CallError> {
    let reply = newest(log, &mut call).await?;
    let fence = call.request.options.notices.then(|| log.backups.fence(&log.readiness)).flatten();
    call.reply_encoded(&Tail { reply, notice: fence.map(Behind::Fenced) }.encode()).await
}

async fn newest(log: &Log, call: &mut Handle<TailRequest>) -> Reply<TailRequest> {
    let TailRequest { tail, options } = &call.request;
    if options.appends {
        return log.tail().commit_blank(&call.request, call.deadline).await;
    }
    let is_local = options.trusts_clocks && log.group.options.local_reads;
    let proof = if is_local { Proof::Clocks } else { Proof::Quorum };
    if tail.linearizable && !tail.forwarded && proof == Proof::Quorum {
        log.requests.count();
    }
    log.tail().get(tail, proof, call.deadline).await
}

async fn prove(log: &Log, call: &mut Handle<LogProve>) -> Reply<LogProve> {
    log.place_checker().prove(&call.request).await
}

async fn place(log: &Log, call: &mut Handle<LogPlace>) -> Reply<LogPlace> {
    log.place_checker().complete(call.request.place).await
}

async fn describe(log: &Log, _: &mut Handle<LogInfo>) -> Reply<LogInfo> {
    Ok(info::info(&log.group, &log.readiness.store))
}

async fn status(log: &Log, _: &mut Handle<LogStatus>) -> Reply<LogStatus> {
    Ok(log.status().get().await)
}

async fn clock(log: &Log, _: &mut Handle<LogClock>) -> Reply<LogClock> {
    Ok(Timestamp::from_unix(log.group.env.unix_time()))
}

async fn stamps(log: &Log, call: &mut Handle<LogStamps>) -> Reply<LogStamps> {
    time::stamps(&log.readiness, &log.commits, &call.request).await
}

async fn scan(log: &Log, call: &mut Handle<LogScan>) -> Reply<LogScan> {
    let LogScan { from, to } = call.request;
    let next = log.readiness.store.scan_now(from.0, to.0).await;
    next.map(LogIndex).map_err(|why| CallError::elsewhere(Code::Storage, why.to_string()))
}

async fn seal(log: &Log, _: &mut Handle<LogSeal>) -> Reply<LogSeal> {
    let failed =
        |why| CallError::elsewhere(Code::Storage, format!("cannot end the segment: {why}"));
    log.readiness.store.seal().await.map_err(failed)
}

async fn discard(log: &Log, call: &mut Handle<LogDiscard>) -> Reply<LogDiscard> {
    truncate::truncate(&log.forwarder(), &log.leadership, &call.request, call.deadline).await
}

async fn change_members(log: &Log, call: &mut Handle<LogChange>) -> Reply<LogChange> {
    change::change(&log.changes(), &call.request, call.deadline).await
}

async fn take_part_in_recovery(log: &Log, call: &mut Handle<LogRecover>) -> Reply<LogRecover> {
    recover::recover(log, &call.request).await
}

async fn witness(log: &Log, call: &mut Handle<LogWitness>) -> Reply<LogWitness> {
    Ok(log.network.witness().answer(&log.group, call.peer.identity.name(), &call.request))
}

async fn repairs(log: &Log, call: &mut Handle<LogRepairs>) -> Reply<LogRepairs> {
    let repairs = log.repairs.answer(&call.peer.identity, call.request.news.clone()).await?;
    let members = info::info(&log.group, &log.readiness.store).members;
    let voters =
        members.into_iter().filter(|member| member.voter).map(|member| member.node).collect();
    Ok(LogRepairsReply { repairs, voters })
}

async fn backups(log: &Log, call: &mut Handle<LogBackupDetails>) -> Reply<LogBackupDetails> {
    log.backups.get(&log.readiness, &call.request).await
}

async fn update_backups(log: &Log, call: &mut Handle<LogBackupUpdate>) -> Reply<LogBackupUpdate> {
    log.backups.update(&log.place_checker(), call.request.clone()).await
}

async fn replicate(log: &Log, call: Handle<RaftPipe>) -> Result<(), CallError> {
    log.receive().replicate(call).await
}

async fn heartbeat(log: &Log, call: Handle<RaftHeartbeat>) -> Result<(), CallError> {
    log.receive().heartbeat(call).await
}

async fn vote(log: &Log, call: Handle<RaftVote>) -> Result<(), CallError> {
    log.receive().vote(call).await
}

async fn snapshot(log: &Log, call: Handle<RaftSnapshot>) -> Result<(), CallError> {
    log.receive().snapshot(call).await
}

async fn transfer(log: &Log, call: Handle<RaftTransfer>) -> Result<(), CallError> {
    log.receive().transfer(call).await
}
