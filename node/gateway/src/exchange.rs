//! What a handler has of its request: the caller, the parameters, the time limit, and the way to the cluster.

use super::access::Caller;
use super::audit::Record;
use super::body::header;
use super::connection::Connection;
use super::known::Known;
use super::monitor::Errors;
use super::page::Running;
use super::parameters::Parameters;
use super::problem::Problem;
use super::rights::Right;
use super::share::{Permit, Shares, Work};
use beam_client::Client;
use beam_engine::Pool;
use beam_wire::env::Env;
use beam_wire::{Code, DatabaseName};
use hyper::StatusCode;
use hyper::http::request::Parts;
use std::sync::Arc;
use std::time::Duration;

/// A request of a known caller.
pub struct Exchange<'g> {
    /// The client for its database.
    pub cluster: &'g Client,
    pub database: &'g DatabaseName,
    pub known: &'g Known,
    /// The places of all requests.
    pub shares: &'g Shares,
    /// The memory of the texts that all requests are checking.
    pub texts: &'g Pool,
    /// The most memory of one upload, if the gateway has little.
    pub upload_bytes: Option<u64>,
    pub running: &'g Running,
    pub errors: &'g Arc<Errors>,
    pub connection: &'g Arc<Connection>,
    pub record: &'g Record,
    /// The name of its route in metrics.
    pub route: &'static str,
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

    /// Its path, without `/db/NAME` or `/db/$`.
    pub fn path(&self) -> &str {
        &self.head.uri.path()[self.prefix_bytes..]
    }

    /// The public URL of such a path, which begins without a slash.
    pub fn url(&self, path: &str) -> String {
        [self.base.trim_end_matches('/'), path].join("/")
    }

    /// The caller's time limit, or a shorter one that the request names.
    pub fn timeout(&self) -> Result<Duration, Problem> {
        let limit = self.caller.limits.timeout;
        let Some(text) = self.parameters.one("timeout")?.filter(|text| !text.is_empty()) else { return Ok(limit) };
        match text.parse().map(Duration::try_from_secs_f64) {
            Ok(Ok(asked)) => Ok(if asked.is_zero() { limit } else { asked.min(limit) }),
            _ => Err(Problem::invalid(format!("`timeout` must be a number of seconds, not {text:?}"))),
        }
    }

    /// Whether the request has shortened its time limit. If it then runs out of time, the server may not be at fault.
    pub fn is_hasty(&self) -> bool {
        self.timeout().is_ok_and(|timeout| timeout < self.caller.limits.timeout)
    }

    /// The client, with that time limit.
    pub fn client(&self) -> Result<Client, Problem> {
        Ok(self.client_within(self.timeout()?))
    }

    /// The client, with another time limit. The history names the token as the writer of what it commits.
    pub fn client_within(&self, timeout: Duration) -> Client {
        let client = self.cluster.within(timeout);
        match &self.caller.token {
            Some(token) if self.caller.has(Right::ChangeShapes) => client.on_behalf_of_admin(token.clone()),
            Some(token) => client.on_behalf_of(token.clone()),
            None => client,
        }
    }

    /// Whether the response to a write is to say what was written.
    pub fn wants_representation(&self) -> bool {
        header(&self.head.headers, "prefer").is_some_and(|prefer| prefer.contains("return=representation"))
    }

    /// Waits for the body, or a part of it.
    pub async fn receive<T>(
        &self,
        within: Duration,
        receiving: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        self.env().timeout(within, receiving).await.unwrap_or_else(|_| {
            let detail = format!("receiving the body timed out after {} s. Nothing was changed", within.as_secs_f64());
            Err(Problem::new(StatusCode::REQUEST_TIMEOUT, "request_timeout", detail))
        })
    }

    /// Waits for a place until the time limit. A request first waits within the share of its token, where it holds up no other.
    pub async fn permit(&self, work: Work) -> Result<Permit, Problem> {
        self.permit_within(work, self.timeout()?).await
    }

    /// The most memory of an upload, if its token or the gateway has less than usual.
    pub fn upload_bytes(&self) -> Option<u64> {
        self.caller.limits.memory_bytes.into_iter().chain(self.upload_bytes).min()
    }

    /// As [`Exchange::permit`], with another time limit.
    pub async fn permit_within(&self, work: Work, patience: Duration) -> Result<Permit, Problem> {
        let (deadline, what) = (self.env().now() + patience, work.plural());
        let mut _of_caller = Vec::new();
        for shares in self.caller.shares() {
            let too_many =
                |_| Problem::too_many(format!("{} runs at most {} {what} at once", self.caller, shares.places(work)));
            _of_caller.push(self.env().timeout_at(deadline, shares.enter(work)).await.map_err(too_many)?);
        }
        let _of_gateway = self.env().timeout_at(deadline, self.shares.enter(work)).await.map_err(|_| {
            let detail = format!("too many requests: {} {what} run on this gateway", self.shares.places(work));
            Problem::of_code(Code::Overloaded, detail)
        })?;
        Ok(Permit { _of_caller, _of_gateway })
    }
}
