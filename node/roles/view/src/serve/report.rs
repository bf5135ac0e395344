//! Reports the state of the views of a node.

use crate::lifecycle::role::ViewRole;
use crate::refusal::Refusal;
use crate::status::{WATCH_EVERY, WATCH_PAUSE};
use beam_wire::message::view::{
    ViewLoad, ViewLoadReply, ViewPlace, ViewPlaces, ViewProblems, ViewRules, ViewRulesReply,
    ViewStatus,
};
use beam_wire::quic::Handle;
use beam_wire::quic::dispatch::Reply;
use beam_wire::{CallError, LogIndex};
use std::sync::Arc;

pub(super) async fn status(
    role: &Arc<ViewRole>,
    mut call: Handle<ViewStatus>,
) -> Result<(), CallError> {
    // A watch may last forever, so it must not hold a view.
    let status = role.views().first().ok_or(Refusal::NoData)?.shared_status().clone();
    loop {
        let version = status.version();
        call.reply(&status.reply()).await?;
        if !call.request.watch {
            return Ok(());
        }
        role.env.sleep(WATCH_PAUSE).await;
        // Without a change, the next message is a heartbeat.
        let _ = role.env.timeout(WATCH_EVERY - WATCH_PAUSE, status.changed_since(version)).await;
    }
}

pub(super) async fn places(
    role: &Arc<ViewRole>,
    mut call: Handle<ViewPlaces>,
) -> Result<(), CallError> {
    for instance in role.views() {
        let shared = instance.shared_status();
        let place = match instance.service() {
            Some(service) => service.store.place(),
            None => shared.resting_place(),
        };
        call.reply(&ViewPlace { status: shared.reply(), place, rollback: shared.rollback() })
            .await?;
    }
    Ok(())
}

pub(super) async fn problems(
    role: &Arc<ViewRole>,
    _: &mut Handle<ViewProblems>,
) -> Reply<ViewProblems> {
    Ok(role.problems())
}

pub(super) async fn rules(role: &Arc<ViewRole>, _: &mut Handle<ViewRules>) -> Reply<ViewRules> {
    if role.is_free() {
        return Ok(ViewRulesReply { at: LogIndex(0), format: None });
    }
    // A view without data replies that it has read no entries.
    let rules = role
        .views()
        .iter()
        .map(|instance| instance.shared_status().rules())
        .max_by_key(|rules| rules.at);
    Ok(rules.ok_or(Refusal::NoData)?)
}

pub(super) async fn load(role: &Arc<ViewRole>, _: &mut Handle<ViewLoad>) -> Reply<ViewLoad> {
    Ok(role
        .views()
        .iter()
        .map(|instance| instance.shared_status().load())
        .fold(ViewLoadReply::default(), sum))
}

fn sum(a: ViewLoadReply, b: ViewLoadReply) -> ViewLoadReply {
    ViewLoadReply {
        calls: a.calls + b.calls,
        answered: a.answered + b.answered,
        cancelled: a.cancelled + b.cancelled,
        refused: a.refused + b.refused,
    }
}
