//! What the audit file says of the calls of clients. Calls between nodes are not recorded, and a gateway in the node's own process
//! records its requests by itself.

use beam_control::telemetry::audit::{Audit, Line};
use beam_control::telemetry::calls::{CANCELLED, OK};
use beam_wire::message::history::ApiRevert;
use beam_wire::message::request::{ApiEvaluate, ApiModify, ApiPlan, TransactRequest};
use beam_wire::quic::{Incoming, PeerInfo};
use beam_wire::{CallError, Name};
use futures::future::BoxFuture;

type Serving = BoxFuture<'static, Result<(), CallError>>;

/// Serves a call, and records how it ends.
pub fn observe(audit: &Audit, call: Incoming, serve: impl FnOnce(Incoming) -> Serving) -> Serving {
    if !is_client(&call.peer) || call.is_from_this_process() {
        return serve(call);
    }
    let line = begin(audit, &call.peer);
    describe(&line, &call);
    line.set("outcome", CANCELLED);
    let serving = serve(call);
    Box::pin(async move {
        let served = serving.await;
        line.set("outcome", served.as_ref().map_or_else(|error| error.code.as_str(), |()| OK));
        served
    })
}

/// Records a call that the role of its client does not allow.
pub fn denied(audit: &Audit, peer: &PeerInfo, error: &CallError) {
    if is_client(peer) {
        let line = begin(audit, peer);
        line.set("outcome", error.code.as_str());
        line.set("detail", error.message.as_str());
    }
}

fn is_client(peer: &PeerInfo) -> bool {
    peer.identity.client_role().is_some()
}

fn begin(audit: &Audit, peer: &PeerInfo) -> Line {
    let line = audit.begin();
    line.set("client", peer.identity.name().as_str());
    line.set("address", peer.remote.ip().to_canonical().to_string());
    line
}

fn describe(line: &Line, call: &Incoming) {
    line.set("call", format!("{:?}", call.kind));
    line.set("trace", (call.trace.trace != 0).then(|| format!("{:032x}", call.trace.trace)));
    let asks = |operation: &str, user: Option<Name>, text: Option<&str>| {
        line.set("operation", operation);
        line.set("user", user.as_ref().map(Name::as_str));
        text.inspect(|text| line.set_text(text));
    };
    if let Some(ApiEvaluate { body, options, .. }) = call.peek() {
        asks("query", options.tenant, Some(body.label()));
    } else if let Some(ApiPlan { body, options, .. }) = call.peek() {
        asks("query", options.tenant, Some(body.label()));
    } else if let Some(ApiModify { sparql, options, .. }) = call.peek() {
        asks("update", options.tenant, Some(&sparql));
    } else if let Some(TransactRequest { options, .. }) = call.peek() {
        asks("transaction", options.user, None);
    } else if let Some(ApiRevert { user, .. }) = call.peek() {
        asks("revert", user, None);
    }
}
