//! The health checks for load balancers. They need no token and no Host, so they return no details.
//!
//! An api node tries what a request would need: it reads from a replica of each partition, and for
//! writes asks the log and the disks. That takes no slot of a query, so busy gateways do not all
//! leave their pool at once.

use crate::access::Access;
use crate::drain::Drain;
use crate::http::body::{Response, whole};
use crate::http::parameters::{Charset, Parameters};
use crate::http::problem::Problem;
use crate::monitor::Latest;
use beam_client::Client;
use beam_wire::env::Watched;
use beam_wire::message::vitals::ApiReady;
use beam_wire::{Code, Position};
use hyper::http::request::Parts;
use std::sync::Arc;
use std::time::Duration;

/// How long the cluster may take. HAProxy waits 2 s for a check.
const TIMEOUT: Duration = Duration::from_millis(1500);

/// Answers the health checks of load balancers.
pub struct Health {
    client: Client,
    drain: Arc<Drain>,
    needs_restart: Arc<Watched<Option<String>>>,
    latest: Latest<()>,
    recent: Latest<()>,
    write: Latest<()>,
}

impl Health {
    pub fn new(
        client: Client,
        drain: Arc<Drain>,
        needs_restart: Arc<Watched<Option<String>>>,
    ) -> Health {
        let (latest, recent, write) = Default::default();
        Health { client: client.within(TIMEOUT), drain, needs_restart, latest, recent, write }
    }

    /// Answers `/health/live`: the process serves HTTP, and a restart would not repair anything.
    pub fn liveness(&self) -> Result<Response, Problem> {
        match self.needs_restart.read(Option::is_some) {
            true => Err(Problem::of_code(Code::Unavailable, "the process must be restarted")),
            false => Ok(passed()),
        }
    }

    /// Answers `/health`: whether requests at a position would be served.
    pub async fn readiness(&self, head: &Parts, access: &Access) -> Result<Response, Problem> {
        let mut parameters = Parameters::default();
        parameters.add(head.uri.query().unwrap_or_default().as_bytes(), Charset::Utf8)?;
        let (position, last, failure) = match parameters.one("at")? {
            None | Some("latest") => {
                (Position::Latest, &self.latest, "the latest version cannot be read")
            }
            Some("recent") => (Position::Recent, &self.recent, "the cluster cannot be read"),
            Some(_) => return Err(Problem::invalid("`at` of /health must be latest or recent")),
        };
        self.check(ApiReady::Read(position), last, failure, access).await
    }

    /// Answers `/health/write`: whether an insert would be taken.
    pub async fn takes_writes(&self, access: &Access) -> Result<Response, Problem> {
        self.check(ApiReady::Write, &self.write, "the cluster takes no writes", access).await
    }

    async fn check(
        &self,
        request: ApiReady,
        last: &Latest<()>,
        failure: &str,
        access: &Access,
    ) -> Result<Response, Problem> {
        let env = self.client.env();
        if !self.drain.check(env.now()) {
            return Err(Problem::of_code(
                Code::Unavailable,
                "the gateway is draining, and will stop",
            ));
        }
        access.check()?;
        let asking = async {
            self.client.check_ready(request).await.map_err(|error| {
                tracing::debug!("the health check failed: {error}");
                Problem::of_code(Code::Unavailable, format!("{failure}: run `beam status`"))
            })
        };
        last.get(env, asking).await?;
        Ok(passed())
    }
}

/// The answer to a check that has passed.
pub fn passed() -> Response {
    whole("text/plain; charset=utf-8", "ok\n")
}
