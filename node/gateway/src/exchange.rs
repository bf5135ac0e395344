//! What a handler has of its request: the caller, the parameters, the time limit, and the way to the cluster.

use super::access::Caller;
use super::parameters::Parameters;
use super::problem::Problem;
use beam_client::Client;
use beam_engine::Pool;
use beam_wire::Code;
use beam_wire::env::Env;
use hyper::StatusCode;
use hyper::header::{IF_MATCH, IF_NONE_MATCH};
use hyper::http::request::Parts;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Uploads at once. Each takes one of the threads that may block.
pub const UPLOADS_MAX: usize = 64;

/// Requests at once whose query or update is longer than usual. Each holds its text several times, and an api node takes no more of
/// the longest from one gateway.
pub const LONG_TEXTS_MAX: usize = 4;

/// A request of a known caller.
pub struct Exchange<'g> {
    pub cluster: &'g Client,
    /// [`UPLOADS_MAX`] for all requests.
    pub parsers: &'g Semaphore,
    /// The memory of the texts that all requests are checking.
    pub texts: &'g Pool,
    /// [`LONG_TEXTS_MAX`] for all requests.
    pub long_texts: &'g Semaphore,
    pub head: Parts,
    pub parameters: Parameters,
    pub caller: Arc<Caller>,
    /// The public URL of the gateway.
    pub base: &'g str,
}

impl<'g> Exchange<'g> {
    pub fn env(&self) -> &Env {
        self.cluster.env()
    }

    /// The public URL of a path, which begins without a slash.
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

    /// The client, with that time limit.
    pub fn client(&self) -> Result<Client, Problem> {
        Ok(self.cluster.within(self.timeout()?))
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

    /// Refuses a write with a precondition. Ignoring it could overwrite what the client wants to keep.
    pub fn unconditional(&self) -> Result<(), Problem> {
        if [IF_MATCH, IF_NONE_MATCH].iter().all(|name| !self.head.headers.contains_key(name)) {
            return Ok(());
        }
        let detail = "writes do not support If-Match and If-None-Match: put the condition into the WHERE of an update";
        Err(Problem::new(StatusCode::PRECONDITION_FAILED, "precondition_failed", detail))
    }

    /// Waits until the request may hold a long text.
    pub async fn long_text(&self) -> Result<SemaphorePermit<'g>, Problem> {
        let permit = self.env().timeout(self.timeout()?, self.long_texts.acquire()).await;
        permit.ok().and_then(Result::ok).ok_or_else(|| {
            let detail = format!("too many requests: {LONG_TEXTS_MAX} with texts above 1 MiB run on this gateway");
            Problem::of_code(Code::Overloaded, detail)
        })
    }

    /// Admits an upload.
    pub fn parser(&self) -> Result<SemaphorePermit<'_>, Problem> {
        let busy = |_| {
            Problem::of_code(Code::Overloaded, format!("too many requests: {UPLOADS_MAX} uploads run on this gateway"))
        };
        self.parsers.try_acquire().map_err(busy)
    }
}
