//! The metrics and the health checks of one node over HTTP. It serves nothing else, and no data.

use crate::health::passed;
use crate::http::body::{Request, Response};
use crate::http::encoding::Coding;
use crate::http::problem::Problem;
use crate::server::Server;
use crate::site::{Readers, Site, protect};
use beam_control::telemetry::prometheus::MEDIA_TYPE;
use beam_wire::Code;
use beam_wire::env::Env;
use futures::future::{BoxFuture, FutureExt};
use std::net::SocketAddr;
use std::sync::Arc;

/// What a node reports of itself.
pub trait Source: Send + Sync + 'static {
    /// Returns the metrics of the node, in the text format of Prometheus.
    fn metrics(&self) -> BoxFuture<'_, String>;

    /// Whether it has caught up, or else why not. It does not wait, because probes have short
    /// timeouts.
    fn readiness(&self) -> Result<(), String>;

    /// Fails if only a restart cures the node, and says why. It does not wait either.
    fn liveness(&self) -> Result<(), String>;
}

/// Serves `/metrics`, `/health` and `/health/live`.
pub async fn start(
    env: &Env,
    address: SocketAddr,
    source: Arc<dyn Source>,
) -> std::io::Result<Server> {
    let handler = move |request, _| {
        let answering = answer(request, address, source.clone()).map(|answered| {
            let mut response = answered.unwrap_or_else(Problem::into_response);
            protect(response.headers_mut(), Readers::None);
            response
        });
        answering.boxed()
    };
    Server::start(env, address, None, crate::site::Users::All, Arc::default(), Arc::new(handler))
        .await
}

async fn answer(
    request: Request,
    address: SocketAddr,
    source: Arc<dyn Source>,
) -> Result<Response, Problem> {
    let (head, _) = request.into_parts();
    // On other addresses, its names are unknown.
    let check_host = || match address.ip().is_loopback() {
        true => Site::default().check_host(&head, &Default::default(), false).map(drop),
        false => Ok(()),
    };
    let checked = |outcome: Result<(), String>, failure: &str| match outcome {
        Ok(()) => Ok(passed()),
        // A probe may send any Host, but only a request for a known one learns the reason.
        Err(why) if check_host().is_ok() => Err(Problem::of_code(Code::Unavailable, why)),
        Err(_) => Err(Problem::of_code(Code::Unavailable, failure)),
    };
    match head.uri.path() {
        "/health/live" => checked(source.liveness(), "the node must be restarted"),
        "/health" => checked(source.readiness(), "the node is not ready"),
        "/metrics" => {
            check_host()?;
            Coding::accepted(&head.headers).respond(MEDIA_TYPE, source.metrics().await.into())
        }
        _ => Err(Problem::not_found(
            "a node serves only /metrics, /health and /health/live. `beam http` serves SPARQL",
        )),
    }
}
