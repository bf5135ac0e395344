//! The web page: its files, and what it asks the gateway besides SPARQL.

mod assets;
pub(crate) mod databases;
pub(crate) mod emptied;
pub(crate) mod history;
pub(crate) mod indexes;
pub(crate) mod plan;
pub(crate) mod running;
pub(crate) mod settings;

pub use assets::QUESTIONS;

use crate::access::Holder;
use crate::gateway::Gateway;
use crate::http::body::{Response, empty, json};
use crate::http::encoding::Coding;
use crate::http::problem::Problem;
use crate::label_properties::{NAMES, SYNONYMS};
use crate::pipeline::exchange::Exchange;
use crate::pipeline::write::{Change, write};
use crate::rights::Right;
use crate::tokens::Databases;
use assets::ASSETS;
use beam_rdf::prefixes::COMMON;
use beam_wire::{Code, Name, Version};
use hyper::header::{CONTENT_SECURITY_POLICY, HeaderValue, REFERRER_POLICY};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::{mpsc, oneshot, watch};

/// Nothing from other hosts, no inline scripts, and no frame around the page.
const POLICY: &str = "default-src 'self'; frame-ancestors 'none'; base-uri 'none'";
/// The editor adds a style sheet of its own, which must name the nonce that replaces this text in
/// the page.
const NONCE: &str = "STYLE-NONCE";

/// Stops and starts the datacenters of a cluster in this process.
#[derive(Clone)]
pub struct Controls {
    /// To the owner of the cluster.
    pub orders: mpsc::Sender<Order>,
    /// The datacenters that are stopped.
    pub stopped: watch::Receiver<BTreeSet<Name>>,
}

/// A datacenter is to be stopped or started.
pub struct Order {
    /// The datacenter.
    pub datacenter: Name,
    /// True to start it.
    pub runs: bool,
    /// For the outcome.
    pub done: oneshot::Sender<Result<(), String>>,
}

/// A file of the page.
pub(crate) fn asset(gateway: &Gateway, head: &Parts) -> Result<Response, Problem> {
    let path = head.uri.path();
    let wanted = if path == "/" { Some("index.html") } else { path.strip_prefix("/assets/") };
    let found = ASSETS.iter().find(|(name, _)| Some(*name) == wanted);
    let (name, content) =
        found.filter(|_| matches!(head.method, Method::GET | Method::HEAD)).ok_or_else(unknown)?;
    let media_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let (mut content, mut policy) = ((*content).to_owned(), POLICY.to_owned());
    if path == "/" {
        let nonce = format!("{:032x}", gateway.client.env().random_u128());
        content = content.replace(NONCE, &nonce);
        policy += &format!("; style-src 'self' 'nonce-{nonce}'");
    }
    // The page may call its identity provider.
    if let Some(origin) = gateway.login.as_ref().and_then(|login| login.origin(&gateway.access)) {
        policy += &format!("; connect-src 'self' {origin}");
    }

    let mut response = Coding::accepted(&head.headers).respond(media_type, content.into_bytes())?;
    let policy = policy.try_into().unwrap_or(HeaderValue::from_static(POLICY));
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, policy);
    response.headers_mut().insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    Ok(response)
}

pub(crate) async fn status(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    Ok(json(&exchange.gateway.monitor.status(&exchange.caller).await?))
}

pub(crate) async fn activity(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let Gateway { monitor, controls, .. } = exchange.gateway;
    let stopped =
        || controls.as_ref().map(|controls| controls.stopped.borrow().clone()).unwrap_or_default();
    let none_runs = stopped().len() == monitor.topology.datacenters.len();
    let mut document = if none_runs { monitor.no_activity() } else { monitor.activity().await? };
    document["stopped"] = json!(stopped());
    Ok(json(&document))
}

pub(crate) async fn questions() -> Result<Response, Problem> {
    Ok(json(&json!(QUESTIONS)))
}

/// Who the gateway is, and what the caller may do. It needs no answer of the cluster.
pub(crate) async fn info(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (gateway, caller) = (exchange.gateway, &exchange.caller);
    let user = match &caller.holder {
        Holder::User(user) => Some(&user.name),
        _ => None,
    };
    Ok(json(&json!({
        "cluster": gateway.monitor.topology.cluster,
        "software": env!("CARGO_PKG_VERSION"),
        "controls": gateway.controls.is_some(),
        "prefixes": COMMON.iter().copied().collect::<BTreeMap<_, _>>(),
        "labels": { "names": NAMES, "synonyms": SYNONYMS },
        "token": caller.token,
        "user": user,
        "anonymous": caller.is_anonymous(),
        "role": caller.role,
        "databases": Databases::from(caller.databases.clone()),
        "read": caller.read,
        "write": caller.write,
        "writes": caller.has(Right::Write),
        "configures": caller.has(Right::ChangeSettings),
        "manages_databases": caller.has(Right::ManageDatabases),
        "federates": caller.federate,
        "operates": caller.has(Right::Operate),
        "monitors": caller.has(Right::Monitor),
    })))
}

/// Starts or stops the datacenter that the path names.
pub(crate) async fn control(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let Some((name, verb @ ("start" | "stop"))) = exchange.wildcard().split_once('/') else {
        return Err(unknown());
    };
    let (runs, datacenters) = (verb == "start", &exchange.gateway.monitor.topology.datacenters);
    let controls = exchange.gateway.controls.as_ref();
    let controls = controls
        .ok_or_else(|| Problem::not_found("only `beam dev` stops and starts datacenters"))?;
    let datacenter = datacenters.iter().find(|known| known.as_str() == name).cloned();
    let datacenter = datacenter
        .ok_or_else(|| Problem::not_found(format!("the topology has no datacenter {name}")))?;
    let (done, outcome) = oneshot::channel();
    let stopping = || Problem::of_code(Code::Unavailable, "the cluster is stopping");
    controls.orders.send(Order { datacenter, runs, done }).await.map_err(|_| stopping())?;
    outcome.await.map_err(|_| stopping())?.map_err(|why| Problem::of_code(Code::Conflict, why))?;
    Ok(empty(StatusCode::NO_CONTENT))
}

/// Makes a change of the settings, and answers with its version.
async fn commit(
    exchange: &Exchange<'_>,
    change: impl Future<Output = Result<Version, Problem>> + Send,
) -> Result<Response, Problem> {
    let written = write(exchange, Change::Call(Box::pin(change))).await?;
    Ok(written.label(json(&json!({ "version": written.committed.version.to_string() }))))
}

pub(crate) fn unknown() -> Problem {
    Problem::not_found(
        "nothing is here: queries and updates go to /sparql, graphs to /store. Both also exist \
         below /db/NAME",
    )
}
