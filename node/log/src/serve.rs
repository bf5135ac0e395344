//! Dispatches each call to the module that answers it.

use super::contexts::Log;
use super::tail::Proof;
use super::{append, contact, info, read, time, truncate};
use crate::membership::change;
use crate::recovery::recover;
use beam_remote::log::pipeline::Class;
use beam_wire::Timestamp;
use beam_wire::error::{CallError, Code};
use beam_wire::message::ownership::{LogBackupDetails, LogBackupUpdate};
use beam_wire::message::repairs::{LogRepairs, LogRepairsReply};
use beam_wire::message::request::TailRequest;
use beam_wire::message::{Kind, log as message};
use beam_wire::quic::{Handle, Incoming};
use openraft::async_runtime::WatchSender;

/// Large futures are boxed: otherwise each heartbeat would allocate and copy as much as the largest of them.
pub(super) async fn serve(log: &Log, call: Incoming) -> Result<(), CallError> {
    match call.kind {
        Kind::LogAppendMarked => {
            let appends = log.appends(Class::of(call.peer.lane));
            Box::pin(append::append(&appends, call.open()?)).await
        }
        Kind::LogFollow => {
            let reading = Box::pin(async { read::follow(&log.places(), call.open()?).await });
            tokio::select! { biased;
                removed = log.readiness.removed.refusal(&log.group.options.node) => Err(removed),
                read = reading => read,
            }
        }
        Kind::LogProve => {
            let mut call: Handle<message::LogProve> = call.open()?;
            let reply = Box::pin(log.places().prove(&call.request)).await?;
            call.reply(&reply).await
        }
        Kind::LogPlace => {
            let mut call: Handle<message::LogPlace> = call.open()?;
            let place = Box::pin(log.places().complete(call.request.place)).await?;
            call.reply(&place).await
        }
        Kind::LogTail => {
            let mut call: Handle<TailRequest> = call.open()?;
            let TailRequest { tail, options } = &call.request;
            let is_local = options.trusts_clocks && log.group.options.local_reads;
            let proof = if is_local { Proof::Clocks } else { Proof::Quorum };
            if tail.linearizable && !tail.forwarded && proof == Proof::Quorum {
                log.requests.count();
            }
            let version = Box::pin(log.tail().get(tail, proof, call.deadline)).await?;
            call.reply(&version).await
        }
        Kind::LogInfo => {
            let mut call: Handle<message::LogInfo> = call.open()?;
            call.reply(&info::info(&log.group, &log.readiness.store)).await
        }
        Kind::LogSeal => {
            let mut call: Handle<message::LogSeal> = call.open()?;
            let failed = |why| CallError::elsewhere(beam_wire::Code::Storage, format!("cannot end the segment: {why}"));
            call.reply(&Box::pin(log.readiness.store.seal()).await.map_err(failed)?).await
        }
        Kind::LogClock => {
            let mut call: Handle<message::LogClock> = call.open()?;
            call.reply(&Timestamp::from_unix(log.group.env.unix_time())).await
        }
        Kind::LogStamps => {
            let mut call: Handle<message::LogStamps> = call.open()?;
            let stamps = Box::pin(time::stamps(&log.readiness, &log.commits, &call.request)).await?;
            call.reply(&stamps).await
        }
        Kind::LogBackupDetails => {
            let mut call: Handle<LogBackupDetails> = call.open()?;
            let known = Box::pin(log.backups.get(&log.readiness, &call.request)).await?;
            call.reply(&known).await
        }
        Kind::LogBackupUpdate => {
            let mut call: Handle<LogBackupUpdate> = call.open()?;
            let before = Box::pin(log.backups.update(&log.places(), call.request.clone())).await?;
            call.reply(&before).await
        }
        Kind::LogRepairs => {
            let mut call: Handle<LogRepairs> = call.open()?;
            let repairs = Box::pin(log.repairs.answer(&call.peer.identity, call.request.news.clone())).await?;
            let members = crate::info::info(&log.group, &log.readiness.store).members;
            let voters = members.into_iter().filter(|member| member.voter).map(|member| member.node).collect();
            call.reply(&LogRepairsReply { repairs, voters }).await
        }
        Kind::LogStatus => {
            let mut call: Handle<message::LogStatus> = call.open()?;
            call.reply(&Box::pin(log.status().get()).await).await
        }
        Kind::LogRecover => {
            let mut call: Handle<message::LogRecover> = call.open()?;
            let reply = Box::pin(recover::recover(log, &call.request)).await?;
            call.reply(&reply).await
        }
        Kind::LogDiscard => {
            let mut call: Handle<message::LogDiscard> = call.open()?;
            let version =
                Box::pin(truncate::truncate(&log.forwarder(), &log.leadership, &call.request, call.deadline)).await?;
            call.reply(&version).await
        }
        Kind::LogChange => {
            let mut call: Handle<message::LogChange> = call.open()?;
            let answer = Box::pin(change::change(&log.changes(), &call.request, call.deadline)).await?;
            call.reply(&answer).await
        }
        Kind::LogWitness => {
            let mut call: Handle<message::LogWitness> = call.open()?;
            let reply = log.network.witness().answer(&log.group, call.peer.identity.name(), &call.request);
            call.reply(&reply).await
        }
        Kind::LogContact => Box::pin(contact::report(log.in_contact.subscribe(), call.open()?)).await,
        Kind::RaftPipe => Box::pin(log.receive().replicate(call.open()?)).await,
        Kind::RaftHeartbeat => Box::pin(log.receive().heartbeat(call.open()?)).await,
        Kind::RaftVote => Box::pin(log.receive().vote(call.open()?)).await,
        Kind::RaftSnapshot => Box::pin(log.receive().snapshot(call.open()?)).await,
        Kind::RaftTransfer => Box::pin(log.receive().transfer(call.open()?)).await,
        other => Err(CallError::never(Code::UnknownKind, format!("log nodes do not answer {other:?}"))),
    }
}
