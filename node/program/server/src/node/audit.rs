//! What the audit file says of the calls of clients. Calls between nodes are not recorded, and a
//! gateway in the node's own process records its requests by itself.

use beam_control::telemetry::audit::{Audit, Line};
use beam_control::telemetry::calls::{CANCELLED, OK};
use beam_wire::message::Call;
use beam_wire::message::api::{ApiCommitted, ApiGraph};
use beam_wire::message::database::{ApiChangeDatabase, DatabaseChange, DatabaseKey};
use beam_wire::message::history::ApiPast;
use beam_wire::message::indexes::ApiAllIndexes;
use beam_wire::message::loads::{ApiFindLoad, ApiHistoryRows};
use beam_wire::message::open::{ApiBegin, ApiCommit, ApiKeepAlive, ApiRollback, ApiStep};
use beam_wire::message::prefixes::ApiAddPrefixes;
use beam_wire::message::request::VersionRequest;
use beam_wire::message::request::{
    ApiEvaluate, ApiModify, ApiPlan, DifferenceRequest, RevertRequest, TransactRequest,
    WatchRequest,
};
use beam_wire::message::space::ApiSize;
use beam_wire::quic::{Incoming, PeerInfo};
use beam_wire::{CallError, DatabaseName, Name};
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
    let binds = |bindings: &[(String, beam_wire::Term)]| {
        let text = |term| beam_rdf::write::text(term).unwrap_or_else(|error| format!("({error})"));
        line.set_bindings(bindings.iter().map(|(name, term)| (name, text(term))));
    };
    if let Some(ApiEvaluate { body, options, .. }) = in_database(line, call) {
        asks("query", options.tenant, Some(body.label()));
        binds(&options.bindings);
    } else if let Some(ApiPlan { body, options, .. }) = in_database(line, call) {
        asks("query", options.tenant, Some(body.label()));
        binds(&options.bindings);
    } else if let Some(ApiModify { sparql, options, .. }) = in_database(line, call) {
        asks("update", options.tenant, Some(&sparql));
        binds(&options.bindings);
    } else if let Some(ApiStep { sparql, options, .. }) = in_database(line, call) {
        asks("update", options.tenant, sparql.as_deref());
    } else if let Some(ApiCommit { transaction, .. }) = in_database(line, call) {
        asks("transaction", transaction.user, None);
    } else if let Some(TransactRequest { options, .. }) = in_database(line, call) {
        asks("transaction", options.user, None);
    } else if let Some(RevertRequest { revert, .. }) = in_database(line, call) {
        asks("revert", revert.user, None);
    } else if let Some(ApiChangeDatabase { name, change, user, .. }) = call.peek() {
        line.set("database", name.as_str());
        match change {
            DatabaseChange::Create => asks("create", user, None),
            DatabaseChange::Drop => asks("drop", user, None),
        }
    } else {
        in_database::<ApiBegin>(line, call);
        in_database::<ApiKeepAlive>(line, call);
        in_database::<ApiRollback>(line, call);
        in_database::<ApiCommitted>(line, call);
        in_database::<ApiGraph>(line, call);
        in_database::<WatchRequest>(line, call);
        in_database::<ApiAddPrefixes>(line, call);
        in_database::<VersionRequest>(line, call);
        in_database::<ApiPast>(line, call);
        in_database::<ApiHistoryRows>(line, call);
        in_database::<ApiFindLoad>(line, call);
        in_database::<DifferenceRequest>(line, call);
        in_database::<ApiAllIndexes>(line, call);
        in_database::<ApiSize>(line, call);
    }
}

/// If the call is of this kind, records its database and returns its request.
fn in_database<C: Call>(line: &Line, call: &Incoming) -> Option<C> {
    let peeked = call.peek_in_database::<C>()?;
    match peeked.database.unwrap_or_else(|| DatabaseName::default().into()) {
        DatabaseKey::Name(name) => line.set("database", name.as_str()),
        // The api node refuses an id.
        DatabaseKey::Id(_) => {}
    }
    Some(peeked.request)
}
