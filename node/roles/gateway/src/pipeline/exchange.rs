//! What a handler has of its request: the caller, the parameters, the time limit, and the way to
//! the cluster.

use crate::access::Caller;
use crate::gateway::Gateway;
use crate::http::body::{self, Incoming, SizeLimit, header};
use crate::http::connection::Connection;
use crate::http::parameters::Parameters;
use crate::http::problem::Problem;
use crate::pipeline::audit::Record;
use crate::pipeline::running::Ticket;
use crate::pipeline::settings_cache::SettingsCache;
use crate::routes::Route;
use crate::routes::parameters::{self, Names, Unknown};
use beam_client::Client;
use beam_engine::Peer;
use beam_wire::env::Env;
use beam_wire::{DatabaseName, Term};
use futures::TryStreamExt;
use hyper::StatusCode;
use hyper::header::USER_AGENT;
use hyper::http::request::Parts;
use std::sync::Arc;
use std::time::Duration;

/// A request of a known caller.
pub struct Exchange<'g> {
    pub gateway: &'g Gateway,
    /// The client for its database.
    pub cluster: &'g Client,
    pub database: &'g DatabaseName,
    pub known: &'g SettingsCache,
    pub ticket: &'g Arc<Ticket>,
    pub connection: &'g Arc<Connection>,
    pub record: &'g Record,
    pub route: &'static Route,
    pub head: Parts,
    /// The length of `/db/NAME` or `/db/$` in its path, or zero.
    pub prefix_bytes: usize,
    pub parameters: Parameters,
    pub caller: Arc<Caller>,
    /// The public URL of the gateway, followed by `/db/NAME` if the request has that.
    pub base: &'g str,
}

impl Exchange<'_> {
    pub fn env(&self) -> &Env {
        self.cluster.env()
    }

    /// Returns the path of the request, without `/db/NAME` or `/db/$`.
    pub fn path(&self) -> &str {
        &self.head.uri.path()[self.prefix_bytes..]
    }

    /// The store whose meaning the request has. Beam's own clients use some URLs of others, and say
    /// that they want that of `/sparql`.
    pub fn peer(&self) -> Option<Peer> {
        let is_python =
            || self.head.headers.get(USER_AGENT).is_some_and(|agent| agent == "beam-rdf");
        let is_own = || is_python() || self.parameters.all("dialect").any(|name| name == "beam");
        self.route.peer(self.prefix_bytes > 0).filter(|_| !is_own())
    }

    /// Refuses the parameters that the row knows only for other kinds of requests.
    pub fn know_only(&self, known: &[Names]) -> Result<(), Problem> {
        parameters::check(&self.parameters, known, Unknown::Refused)
    }

    pub fn is_for_fuseki(&self) -> bool {
        self.peer() == Some(Peer::Fuseki)
    }

    /// The rest of its path, for which its route has a `*`.
    pub fn wildcard(&self) -> &str {
        self.path().strip_prefix(self.route.pattern().trim_end_matches('*')).unwrap_or_default()
    }

    /// The public URL of such a path, which begins without a slash.
    pub fn url(&self, path: &str) -> String {
        [self.base.trim_end_matches('/'), path].join("/")
    }

    /// The caller's time limit, or a shorter one that the request names.
    pub fn timeout(&self) -> Result<Duration, Problem> {
        let limit = self.caller.limits.timeout;
        let Some(text) = self.parameters.one("timeout")?.filter(|text| !text.is_empty()) else {
            return Ok(limit);
        };
        // Fuseki takes one limit for the first row, and a second one for all.
        let whole = text
            .split_once(',')
            .filter(|_| self.is_for_fuseki())
            .map_or(text, |(_, all)| all.trim());
        match whole.parse().map(Duration::try_from_secs_f64) {
            Ok(Ok(asked)) => Ok(if asked.is_zero() { limit } else { asked.min(limit) }),
            _ => Err(Problem::invalid(format!(
                "`timeout` must be a number of seconds, not {text:?}"
            ))),
        }
    }

    /// Whether the request has shortened its time limit. If it then runs out of time, the server
    /// may not be at fault.
    pub fn is_hasty(&self) -> bool {
        self.timeout().is_ok_and(|timeout| timeout < self.caller.limits.timeout)
    }

    /// The client, with that time limit.
    pub fn client(&self) -> Result<Client, Problem> {
        Ok(self.client_within(self.timeout()?))
    }

    /// The client, with another time limit.
    pub fn client_within(&self, timeout: Duration) -> Client {
        self.caller.client(self.cluster.within(timeout))
    }

    /// Records that the request writes a graph, if its caller may.
    pub fn may_write(&self, graph: Option<&Term>) -> Result<(), Problem> {
        self.record.graph(graph);
        self.caller.may_write(graph)
    }

    /// Fails if its caller has lost the rights with which it has begun.
    pub async fn confirm_rights(&self) -> Result<(), Problem> {
        self.ticket.confirm(&self.gateway.access).await
    }

    /// Whether the response to a write is to say what was written.
    pub fn wants_representation(&self) -> bool {
        header(&self.head.headers, "prefer")
            .is_some_and(|prefer| prefer.contains("return=representation"))
    }

    /// Waits for the body, or a part of it.
    pub async fn receive<T>(
        &self,
        within: Duration,
        receiving: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        self.env().timeout(within, receiving).await.unwrap_or_else(|_| {
            let detail = format!(
                "receiving the body timed out after {} s. Nothing was changed",
                within.as_secs_f64()
            );
            Err(Problem::new(StatusCode::REQUEST_TIMEOUT, "request_timeout", detail))
        })
    }

    /// A whole body that has at most so many bytes.
    pub async fn short_body(&self, body: Incoming, limit: SizeLimit) -> Result<Vec<u8>, Problem> {
        let limit = SizeLimit { bytes: limit.bytes.min(self.caller.limits.body_bytes), ..limit };
        self.receive(self.timeout()?, body::chunks(body, limit)?.map_ok(Vec::from).try_concat())
            .await
    }

    /// Whether a body is not empty.
    pub async fn has_content(&self, body: Incoming) -> Result<bool, Problem> {
        match self.short_body(body, SizeLimit { bytes: 0, advice: "" }).await {
            Err(problem) if problem.status == StatusCode::REQUEST_TIMEOUT => Err(problem),
            read => Ok(read.is_err()),
        }
    }

    /// The most memory of an upload, if its token or the gateway has less than usual.
    pub fn upload_bytes(&self) -> Option<u64> {
        self.caller.limits.memory_bytes.into_iter().chain(self.gateway.budgets.upload_bytes).min()
    }
}

/// However the request ends, its line in the audit file has the parameters that its route has used.
impl Drop for Exchange<'_> {
    fn drop(&mut self) {
        self.record.select(self.parameters.used());
    }
}
