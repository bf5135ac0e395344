//! The calls that every node answers, whatever its roles.

use super::roles::Roles;
use beam_wire::CallError;
use beam_wire::dispatch;
use beam_wire::message::config::NodeConfig;
use beam_wire::message::contain::{NodeRequest, NodeSuspects};
use beam_wire::message::metrics::NodeMetrics;
use beam_wire::message::node::{
    NodeKinds, NodeKindsReply, NodeOwnRenewal, NodeRenewals, NodeRevocations,
};
use beam_wire::message::space::NodeSpace;
use beam_wire::message::turn::{NodeTurn, Standing};
use beam_wire::message::vitals::NodeVitals;
use beam_wire::quic::dispatch::{Answer, Reply, replies, streams, unknown};
use beam_wire::quic::{Handle, Incoming, Service};

pub fn serve(roles: &Roles, call: Incoming) -> Answer<'_> {
    dispatch!(roles, call, {
        NodeConfig => streams(config),
        NodeKinds => replies(kinds),
        NodeMetrics => replies(metrics),
        NodeOwnRenewal => streams(own_renewal),
        NodeRenewals => streams(renewals),
        NodeRequest => replies(request),
        NodeRevocations => streams(revocations),
        NodeSpace => replies(space),
        NodeSuspects => streams(suspects),
        NodeTurn => replies(turn),
        NodeVitals => replies(vitals),
        _ => unknown("nodes", &call),
    })
}

async fn config(roles: &Roles, call: Handle<NodeConfig>) -> Result<(), CallError> {
    let checks = roles.running().config.clone();
    checks.ok_or_else(|| roles.refusal())?.serve(call).await
}

async fn kinds(_: &Roles, _: &mut Handle<NodeKinds>) -> Reply<NodeKinds> {
    Ok(NodeKindsReply::own())
}

async fn metrics(roles: &Roles, _: &mut Handle<NodeMetrics>) -> Reply<NodeMetrics> {
    roles.metrics().await
}

async fn own_renewal(roles: &Roles, call: Handle<NodeOwnRenewal>) -> Result<(), CallError> {
    roles.trust.serve_own_renewal(call).await
}

async fn renewals(roles: &Roles, call: Handle<NodeRenewals>) -> Result<(), CallError> {
    roles.trust.serve_renewals(call).await
}

async fn request(roles: &Roles, call: &mut Handle<NodeRequest>) -> Reply<NodeRequest> {
    Ok(roles.guard.running.involvement(call.request.trace))
}

async fn revocations(roles: &Roles, call: Handle<NodeRevocations>) -> Result<(), CallError> {
    roles.trust.serve_revocations(call).await
}

async fn space(roles: &Roles, call: &mut Handle<NodeSpace>) -> Reply<NodeSpace> {
    Ok(roles.space(call.request.clone()).await)
}

async fn suspects(roles: &Roles, call: Handle<NodeSuspects>) -> Result<(), CallError> {
    roles.guard.quarantine.serve(&roles.env, call).await
}

async fn turn(roles: &Roles, _: &mut Handle<NodeTurn>) -> Reply<NodeTurn> {
    let is_reliable = roles.turn.read(|turn| turn.is_reliable());
    Ok(if is_reliable { Standing::Stays(roles.hello().serves) } else { Standing::Unreliable })
}

async fn vitals(roles: &Roles, _: &mut Handle<NodeVitals>) -> Reply<NodeVitals> {
    Ok(roles.vitals())
}
