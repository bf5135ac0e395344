//! Starts a gateway, and takes each request through its checks to its handler.

use super::access::{Access, Limits};
use super::body::{Request, Response, header};
use super::connection::Connection;
use super::drain::{Drain, DrainOptions};
use super::exchange::Exchange;
use super::health::{self, Health};
use super::known::Known;
use super::monitor::Monitor;
use super::page::{self, Controls, Running};
use super::parameters::Parameters;
use super::problem::Problem;
use super::rights::Right;
use super::server::Server;
use super::share::{Shares, Work};
use super::site::{self, Site};
use super::tokens::TokensError;
use super::{key, shacl, sparql, store};
use beam_client::Client;
use beam_control::telemetry::traces;
use beam_control::telemetry::traces::Span;
use beam_engine::Pool;
use beam_wire::env::{Env, Task};
use beam_wire::topology::Topology;
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::Method;
use hyper::header::CONTENT_RANGE;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

/// How a gateway runs.
#[derive(Clone)]
pub struct GatewayOptions {
    /// Where it listens.
    pub listen: SocketAddr,
    /// Its names and its certificate, and the pages that may use it.
    pub site: Site,
    /// The file of tokens. Without one, every request may do what the gateway's certificate may.
    pub tokens: Option<PathBuf>,
    /// The limits of tokens that have none of their own.
    pub limits: Limits,
    /// How it stops.
    pub drain: DrainOptions,
    /// For a cluster in this process.
    pub controls: Option<Controls>,
}

impl GatewayOptions {
    /// Without TLS and tokens.
    pub fn new(listen: SocketAddr) -> GatewayOptions {
        let (site, limits, drain) = Default::default();
        GatewayOptions { listen, site, tokens: None, limits, drain, controls: None }
    }

    /// Refuses to serve other machines without TLS and tokens.
    pub fn check(&self) -> Result<(), GatewayError> {
        let is_guarded = self.site.tls.is_some() && self.tokens.is_some();
        if is_guarded || self.listen.ip().to_canonical().is_loopback() {
            Ok(())
        } else {
            Err(GatewayError::Exposed(self.listen))
        }
    }
}

/// How a gateway reaches its cluster.
#[derive(Clone)]
pub struct Upstream {
    topology: Topology,
    /// For data, status, metrics and the health check. A status waits seconds for dead nodes, which would teach a shared client to
    /// hedge late, and a health check must not wait for the streams or the retries of queries.
    clients: [Client; 4],
}

impl Upstream {
    /// Opens the clients that a gateway needs.
    pub async fn connect<E>(topology: Topology, open: impl AsyncFn() -> Result<Client, E>) -> Result<Upstream, E> {
        Ok(Upstream { topology, clients: futures::try_join!(open(), open(), open(), open())?.into() })
    }

    /// The environment in which the gateway runs.
    pub fn env(&self) -> &Env {
        self.clients[0].env()
    }
}

/// Why a gateway does not start.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    /// Other machines could use it without a token, or read tokens on the way.
    #[error(
        "{0} is not a loopback address, so it needs TLS and tokens: run `beam serve` or `beam http` with --tls-cert, --tls-key and --tokens"
    )]
    Exposed(SocketAddr),
    /// The file of tokens is unusable.
    #[error(transparent)]
    Tokens(#[from] TokensError),
    /// The address is not available.
    #[error("cannot listen for HTTP on {0}")]
    Listen(SocketAddr, #[source] std::io::Error),
}

/// Starts a gateway.
///
/// The future is boxed, so that the gateway's routes are compiled in this crate, and not in the caller's.
pub fn start(upstream: Upstream, options: GatewayOptions) -> BoxFuture<'static, Result<Server, GatewayError>> {
    Box::pin(listen(upstream, options))
}

async fn listen(upstream: Upstream, options: GatewayOptions) -> Result<Server, GatewayError> {
    options.check()?;
    let GatewayOptions { listen, site, tokens, limits, drain, controls } = options;
    let drain = Arc::new(Drain::new(drain));
    let Upstream { topology, clients: [client, status, metrics, health] } = upstream;
    let (env, tls) = (client.env().clone(), site.tls.clone());
    let (access, monitor) = (Access::start(&env, tokens, limits)?, Monitor::new(status, metrics, topology));
    let gateway = Arc::new(Gateway {
        _sweeping: env.tasks().serve("http.receipts", key::sweep(client.clone())),
        client,
        site,
        access,
        monitor,
        controls,
        health: Health::new(health, drain.clone()),
        known: Known::default(),
        shares: Shares::new(Work::in_all),
        texts: Pool::default(),
        running: Running::default(),
    });
    let handler = Arc::new(move |request, connection| gateway.clone().answer(request, connection).boxed());
    Server::start(&env, listen, tls, drain, handler).await.map_err(|error| GatewayError::Listen(listen, error))
}

/// What all requests share.
struct Gateway {
    client: Client,
    site: Site,
    access: Access,
    monitor: Monitor,
    controls: Option<Controls>,
    health: Health,
    known: Known,
    shares: Shares,
    texts: Pool,
    running: Running,
    _sweeping: Task,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Sparql,
    Store,
    Shacl,
    Outcome,
    Api,
    Metrics,
    Health,
    Liveness,
    Page,
}

impl Route {
    /// The route of a path, and its name in metrics and traces.
    fn of(path: &str) -> (Route, &'static str) {
        match path.trim_end_matches('/') {
            "/sparql" => (Route::Sparql, "/sparql"),
            "/shacl" => (Route::Shacl, "/shacl"),
            "/outcome" => (Route::Outcome, "/outcome"),
            "/metrics" => (Route::Metrics, "/metrics"),
            "/health" => (Route::Health, "/health"),
            "/health/live" => (Route::Liveness, "/health/live"),
            path if path == "/store" || path.starts_with("/store/") => (Route::Store, "/store"),
            path if path.starts_with("/api/") => (Route::Api, "/api"),
            _ => (Route::Page, "/"),
        }
    }
}

impl Gateway {
    async fn answer(self: Arc<Self>, request: Request, connection: Arc<Connection>) -> Response {
        let (env, (route, name)) = (self.client.env(), Route::of(request.uri().path()));
        let (began, method, origin) =
            (env.now(), request.method().clone(), self.site.allowed_origin(request.headers()));
        let parent = header(request.headers(), "traceparent").and_then(traces::parse_traceparent);
        let is_traced = matches!(route, Route::Sparql | Route::Store);
        let mut span = if is_traced { Span::of_request(method.as_str(), name, parent) } else { Span::default() };
        let routed = span.within(Box::pin(self.route(route, name, request, &connection))).await;
        let routed = routed.inspect_err(|problem| self.monitor.errors.count(name, problem.cause()));
        let mut response = routed.unwrap_or_else(Problem::into_response);
        site::protect(response.headers_mut(), origin);
        let (status, took) = (response.status().as_u16(), env.now() - began);
        span.responded(status);
        self.monitor.count(name, status, took);
        tracing::debug!(%method, route = name, status, seconds = took.as_secs_f64(), "request");
        response
    }

    async fn route(
        &self,
        route: Route,
        name: &'static str,
        request: Request,
        connection: &Arc<Connection>,
    ) -> Result<Response, Problem> {
        let (head, body) = request.into_parts();
        // Load balancers send no Host, or one of their own. A page's preflight request has an Origin.
        let is_preflight = head.method == Method::OPTIONS && head.headers.contains_key("origin");
        match route {
            Route::Health if !is_preflight => return Box::pin(self.health.readiness(&head, &self.access)).await,
            Route::Liveness if !is_preflight => return Ok(health::liveness()),
            _ => {}
        }
        let has_tokens = matches!(self.access, Access::Tokens { .. });
        let own = self.site.check_host(&head, &connection.host, has_tokens)?;
        // Other sites may link to the page, which has no data.
        if route == Route::Page {
            return page::asset(&head);
        }
        self.site.check_origin(&head.headers, &own)?;
        if head.method == Method::OPTIONS {
            return Ok(site::preflight());
        }
        let caller = self.access.identify(&head.headers, connection.certificate.get())?;
        if !head.method.is_safe() && head.headers.contains_key(CONTENT_RANGE) {
            return Err(Problem::invalid("a write cannot be resumed: send the whole body, without Content-Range"));
        }
        let mut parameters = Parameters::default();
        parameters.add(head.uri.query().unwrap_or_default().as_bytes())?;
        let mut exchange = Exchange {
            cluster: &self.client,
            known: &self.known,
            shares: &self.shares,
            texts: &self.texts,
            running: &self.running,
            errors: &self.monitor.errors,
            connection,
            route: name,
            head,
            parameters,
            caller,
            base: self.site.url.as_ref().unwrap_or(&own).as_str(),
        };
        let reads_all = exchange.caller.has(Right::ReadAll);
        let served = match route {
            Route::Sparql => sparql::serve(&mut exchange, body).await,
            Route::Store => Box::pin(store::serve(&exchange, body)).await,
            Route::Shacl => Box::pin(shacl::serve(&exchange, body)).await,
            Route::Outcome => Box::pin(key::outcome(&exchange)).await,
            Route::Metrics => Box::pin(self.monitor.prometheus(&exchange, self.site.tls.as_deref())).await,
            _ => {
                let served = Box::pin(page::api(exchange, body, &self.monitor, self.controls.as_ref())).await;
                return served.map_err(|problem| problem.with_report(reads_all, None));
            }
        };
        served.map_err(|problem| {
            let own = header(&exchange.head.headers, key::HEADER);
            let own = own.or(exchange.parameters.all("key").next().filter(|_| route == Route::Outcome));
            let wants_problem =
                header(&exchange.head.headers, "accept").is_some_and(|accept| accept.contains("problem+json"));
            let problem =
                problem.with_report(reads_all, crate::negotiate::graph(&exchange).ok().filter(|_| !wants_problem));
            problem.with_outcome(own, &exchange.url("outcome")).of_hasty_client(exchange.is_hasty())
        })
    }
}
