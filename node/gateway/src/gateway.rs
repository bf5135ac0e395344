//! Starts a gateway, and takes each request through its checks to its handler.

use super::access::{Access, Caller, Limits, Sender, TokenOptions};
use super::audit::Record;
use super::body::{Incoming, Request, Response, header};
use super::changes::{self, Feeds};
use super::connection::Connection;
use super::drain::{Drain, DrainOptions};
use super::exchange::Exchange;
use super::health::Health;
use super::known::Known;
use super::login::{self, Login};
use super::mcp::{self, Mcp};
use super::memory::Budgets;
use super::monitor::Monitor;
use super::page::{self, Controls, Running};
use super::parameters::Parameters;
use super::problem::{self, Challenge, Problem};
use super::rdf4j::{self, WriteStep};
use super::rights::Right;
use super::route::{Address, Route};
use super::server::Server;
use super::site::{self, Readers, Site};
use super::tokens::TokensError;
use super::{datasets, key, shacl, sparql, store};
use beam_client::Client;
use beam_control::telemetry::audit::Audit;
use beam_control::telemetry::traces;
use beam_control::telemetry::traces::Span;
use beam_wire::DatabaseName;
use beam_wire::env::{Env, Task, Watched};
use beam_wire::topology::Topology;
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::Method;
use hyper::body::Body;
use hyper::header::CONTENT_RANGE;
use hyper::http::request::Parts;
use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// How a gateway runs.
#[derive(Clone)]
pub struct GatewayOptions {
    /// Where it listens.
    pub listen: SocketAddr,
    /// Its names and its certificate, and the pages that may use it.
    pub site: Site,
    /// Without tokens, every request may do what the gateway's certificate may.
    pub tokens: Option<TokenOptions>,
    /// How its page signs in at an identity provider.
    pub login: Option<Login>,
    /// Where it records requests.
    pub audit: Option<Audit>,
    /// The limits of tokens that have none of their own.
    pub limits: Limits,
    /// What assistants may do at `/mcp`.
    pub mcp: Mcp,
    /// How it stops.
    pub drain: DrainOptions,
    /// For a cluster in this process.
    pub controls: Option<Controls>,
    /// Why a node in this process must be restarted. While there is a reason, `/health/live` fails.
    pub needs_restart: Arc<Watched<Option<String>>>,
    /// What its uploads and the texts that it checks may take together.
    pub memory_bytes: Option<u64>,
}

impl GatewayOptions {
    /// Without TLS and tokens.
    pub fn new(listen: SocketAddr) -> GatewayOptions {
        let (site, limits, mcp, drain, needs_restart) = Default::default();
        GatewayOptions {
            listen,
            site,
            tokens: None,
            login: None,
            audit: None,
            limits,
            mcp,
            drain,
            controls: None,
            memory_bytes: None,
            needs_restart,
        }
    }

    /// Refuses to serve other machines without tokens, or without TLS unless a proxy has that.
    pub fn check(&self) -> Result<(), GatewayError> {
        let (is_behind_proxy, has_tokens) = (self.site.proxies > 0, self.tokens.is_some());
        let is_guarded = has_tokens && (is_behind_proxy || self.site.tls.is_some());
        if is_guarded {
            Ok(())
        } else if is_behind_proxy {
            Err(GatewayError::OpenProxy)
        } else if self.listen.ip().to_canonical().is_loopback() {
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
        "{0} is not a loopback address, so it needs TLS and tokens: run `beam serve` or `beam http` with --tls-cert and --tls-key \
         (or --behind-proxy, if a proxy has the certificate), and with --tokens or --public"
    )]
    Exposed(SocketAddr),
    /// Every client of a proxy could use it without a token.
    #[error("--behind-proxy needs --tokens or --public: otherwise all who reach the proxy could change the database")]
    OpenProxy,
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
    let GatewayOptions {
        listen,
        site,
        tokens,
        login,
        audit,
        limits,
        mcp,
        drain,
        controls,
        needs_restart,
        memory_bytes,
    } = options;
    let drain = Arc::new(Drain::new(drain));
    let Upstream { topology, clients: [client, status, metrics, health] } = upstream;
    let (env, tls) = (client.env().clone(), site.tls.clone());
    let (access, monitor) = (Arc::new(Access::start(&env, tokens, limits)?), Monitor::new(status, metrics, topology));
    let gateway = Arc::new(Gateway {
        _sweeping: env.tasks().serve("http.receipts", key::sweep(client.clone())),
        client,
        site,
        feeds: Feeds { access: access.clone(), drain: drain.clone() },
        access,
        login,
        audit,
        mcp,
        monitor,
        controls,
        health: Health::new(health, drain.clone(), needs_restart),
        known: Known::default(),
        budgets: Budgets::within(memory_bytes),
        running: Running::default(),
        started: env.unix_time(),
    });
    let handler = Arc::new(move |request, connection| gateway.clone().answer(request, connection).boxed());
    Server::start(&env, listen, tls, drain, handler).await.map_err(|error| GatewayError::Listen(listen, error))
}

/// What all requests share.
struct Gateway {
    client: Client,
    site: Site,
    access: Arc<Access>,
    feeds: Feeds,
    login: Option<Login>,
    audit: Option<Audit>,
    mcp: Mcp,
    monitor: Monitor,
    controls: Option<Controls>,
    health: Health,
    known: Known,
    budgets: Budgets,
    running: Running,
    /// In Unix time.
    started: Duration,
    _sweeping: Task,
}

/// What is known of a request before its caller is.
struct Arrival<'a> {
    to: &'a Address,
    connection: &'a Arc<Connection>,
    address: IpAddr,
    /// It has no credential, and the gateway serves such requests.
    is_public: bool,
    readers: &'a Readers,
    record: &'a Record,
}

impl Gateway {
    async fn answer(self: Arc<Self>, request: Request, connection: Arc<Connection>) -> Response {
        let env = self.client.env();
        let to = Address::of(&request);
        let (route, name) = (to.route, to.route.name());
        let (began, method, headers) = (env.now(), request.method().clone(), request.headers());
        let address = self.site.client_address(headers, connection.from);
        let is_public = self.access.is_public(&Sender { headers, certificate: connection.certificate.get(), address });
        let readers = self.site.readers(headers, is_public);

        let parent = header(headers, "traceparent").and_then(traces::parse_traceparent);
        let is_traced = matches!(route, Route::Sparql(_) | Route::Store(_) | Route::Rdf4j(_) | Route::Mcp);
        let has_plain_errors = matches!(route, Route::Rdf4j(_)) && !problem::is_accepted(headers);
        let mut span = if is_traced { Span::of_request(method.as_str(), name, parent) } else { Span::default() };
        let is_routine = matches!(route, Route::Health | Route::WriteHealth | Route::Liveness | Route::Ping)
            || request.uri().path().starts_with("/assets/");
        let record = match self.audit.as_ref().filter(|_| !is_routine) {
            Some(audit) => Record::begin(audit, &request, address, span.trace_or(env.random_u128())),
            None => Record::default(),
        };
        match &to.database {
            Some(Ok(database)) => record.database(database),
            None if route.is_for_database(request.uri().path()) => record.database(&DatabaseName::default()),
            _ => {}
        }

        let arrival =
            Arrival { to: &to, connection: &connection, address, is_public, readers: &readers, record: &record };
        let mut response = match span.within(Box::pin(self.admit(&arrival, request))).await {
            Ok(response) => {
                let is_streaming = method != Method::HEAD && response.body().size_hint().exact().is_none();
                record.responded(&response, is_streaming);
                // A handler that reports a failure in a form of its own attaches the problem to its response.
                if let Some(problem) = response.extensions().get::<Problem>() {
                    self.monitor.errors.count(name, problem.cause());
                    record.failed_with(problem, response.status());
                }
                response
            }
            Err(problem) => {
                self.monitor.errors.count(name, problem.cause());
                record.failed(&problem);
                if has_plain_errors { problem.into_rdf4j_response() } else { problem.into_response() }
            }
        };

        site::protect(response.headers_mut(), readers);
        let (status, took) = (response.status().as_u16(), env.now() - began);
        span.responded(status);
        self.monitor.count(name, status, took);
        tracing::debug!(%method, route = name, status, seconds = took.as_secs_f64(), "request");
        response
    }

    /// Answers what needs no caller, and passes all else on with its caller.
    async fn admit(&self, arrival: &Arrival<'_>, request: Request) -> Result<Response, Problem> {
        let Arrival { to: &Address { route, .. }, connection, .. } = *arrival;
        let (head, body) = request.into_parts();
        // Load balancers send no Host, or one of their own. A page's preflight request has an Origin.
        let is_preflight = head.method == Method::OPTIONS && head.headers.contains_key("origin");
        match route {
            Route::Health if !is_preflight => return Box::pin(self.health.readiness(&head, &self.access)).await,
            Route::WriteHealth if !is_preflight => return Box::pin(self.health.takes_writes(&self.access)).await,
            Route::Liveness if !is_preflight => return self.health.liveness(),
            Route::Ping if !is_preflight => return Ok(datasets::ping(self.client.env())),
            _ => {}
        }
        let has_tokens = matches!(*self.access, Access::Tokens(_));
        let own = self.site.check_host(&head, &connection.host, has_tokens)?;
        // Other sites may link to the page, which has no data.
        if route == Route::Page {
            return page::asset(&head, self.login.as_ref().and_then(|login| login.origin(&self.access)).as_deref());
        }
        if !arrival.is_public {
            self.site.check_origin(&head.headers, &own)?;
        }
        if head.method == Method::OPTIONS {
            return Ok(site::preflight(arrival.readers));
        }
        if route == Route::Login {
            return Ok(login::respond(self.login.as_ref(), &self.access));
        }
        let base = self.site.url.as_ref().unwrap_or(&own).as_str();
        if route == Route::ResourceMetadata {
            return mcp::sign_in::metadata(&head, &self.access, base);
        }

        match self.identify(arrival, head, body, base).await {
            Err(problem) if route == Route::Mcp => mcp::sign_in::challenge(problem, arrival.to, &self.access, base),
            served => served,
        }
    }

    /// Finds the caller, and serves the request with that caller's rights.
    async fn identify(
        &self,
        arrival: &Arrival<'_>,
        head: Parts,
        body: Incoming,
        base: &str,
    ) -> Result<Response, Problem> {
        let Arrival { connection, address, .. } = *arrival;
        let sender = Sender { headers: &head.headers, certificate: connection.certificate.get(), address };
        let challenge = Challenge::for_request(&head.headers);
        let caller = self.access.identify(&sender).await.map_err(|problem| problem.with_challenge(challenge))?;
        let _protected = connection.protect();
        arrival.record.caller(&caller);
        let is_anonymous = caller.is_anonymous();
        let step = WriteStep::of(&self.client, arrival.to, &head, &caller);
        let served = step.finish(self.serve(arrival, caller, head, body, base).await).await;
        served.map_err(|problem| if is_anonymous { problem.for_anonymous().with_challenge(challenge) } else { problem })
    }

    async fn serve(
        &self,
        arrival: &Arrival<'_>,
        caller: Arc<Caller>,
        head: Parts,
        body: Incoming,
        base: &str,
    ) -> Result<Response, Problem> {
        let Arrival { to: &Address { route, ref database, prefix_bytes }, connection, record, .. } = *arrival;
        let path = &head.uri.path()[prefix_bytes..];
        let mut parameters = Parameters::default();
        parameters.add(head.uri.query().unwrap_or_default().as_bytes())?;
        if caller.is_anonymous() && !route.is_public(path) {
            return Err(caller.only_reads());
        }
        if !head.method.is_safe() && head.headers.contains_key(CONTENT_RANGE) {
            return Err(Problem::invalid("a write cannot be resumed: send the whole body, without Content-Range"));
        }

        let named = database.clone().transpose()?;
        let is_named = named.is_some();
        let database = named.unwrap_or_default();
        if is_named || route.is_for_database(path) {
            caller.may_use(&database)?;
        }
        let base =
            if is_named { format!("{}/db/{database}", base.trim_end_matches('/')).into() } else { Cow::from(base) };

        let mut exchange = Exchange {
            cluster: &self.client.database(database.as_str()),
            database: &database,
            known: &self.known,
            shares: &self.budgets.shares,
            texts: &self.budgets.texts,
            upload_bytes: self.budgets.upload_bytes,
            running: &self.running,
            errors: &self.monitor.errors,
            connection,
            record,
            route: route.name(),
            head,
            prefix_bytes,
            parameters,
            caller,
            base: &base,
        };
        let reads_all = exchange.caller.has(Right::ReadAll);
        let served = match route {
            Route::Sparql(endpoint) => sparql::serve(&mut exchange, endpoint, body).await,
            Route::Store(endpoint) => Box::pin(store::serve(&exchange, endpoint, body)).await,
            Route::Rdf4j(endpoint) => Box::pin(rdf4j::serve(&mut exchange, endpoint, body)).await,
            Route::Datasets => return Box::pin(datasets::serve(exchange, body, self.started)).await,
            Route::Shacl => Box::pin(shacl::serve(&exchange, body)).await,
            Route::Changes => Box::pin(changes::serve(&exchange, &self.feeds)).await,
            Route::Mcp => Box::pin(mcp::serve(&mut exchange, body, self.mcp)).await,
            Route::Outcome => Box::pin(key::outcome(&exchange)).await,
            Route::Metrics => {
                Box::pin(self.monitor.prometheus(&exchange, self.site.tls.as_deref(), self.audit.as_ref())).await
            }
            _ => {
                let served = Box::pin(page::api(exchange, body, &self.monitor, self.controls.as_ref())).await;
                return served.map_err(|problem| problem.with_report(reads_all, None));
            }
        };
        served.map_err(|problem| {
            let own = header(&exchange.head.headers, key::HEADER);
            let own = own.or(exchange.parameters.all("key").next().filter(|_| route == Route::Outcome));
            let has_own_form = problem::is_accepted(&exchange.head.headers) || rdf4j::serves(&exchange);
            let problem =
                problem.with_report(reads_all, crate::negotiate::graph(&exchange).ok().filter(|_| !has_own_form));
            problem.with_outcome(own, &exchange.url("outcome")).of_hasty_client(exchange.is_hasty())
        })
    }
}
