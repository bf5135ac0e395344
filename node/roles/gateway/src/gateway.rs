//! Starts a gateway.

use crate::access::{Access, Account, InUse, Limits, TokenOptions};
use crate::drain::{Drain, DrainOptions};
use crate::health::Health;
use crate::login::{Login, relay};
use crate::mcp::Mcp;
use crate::memory::Budgets;
use crate::monitor::Monitor;
use crate::page::Controls;
use crate::pipeline::admit;
use crate::pipeline::key;
use crate::pipeline::running::Running;
use crate::pipeline::settings_cache::SettingsCache;
use crate::protocols::fuseki::activity::Activity;
use crate::protocols::rdf4j::OwnPrefixes;
use crate::server::Server;
use crate::site::{Site, Users};
use crate::tokens::TokensError;
use beam_client::Client;
use beam_control::telemetry::audit::Audit;
use beam_wire::DatabaseName;
use beam_wire::env::{Env, Task, Watched};
use beam_wire::topology::Topology;
use futures::FutureExt;
use futures::future::BoxFuture;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// How a gateway runs.
#[derive(Clone)]
pub struct GatewayOptions {
    /// Where it listens.
    pub listen: SocketAddr,
    /// The gateway's names and certificate, and the pages that may use it.
    pub site: Site,
    /// Without tokens, the [users](Site::users) of the site have the rights of its certificate.
    pub tokens: Option<TokenOptions>,
    /// How its page signs in at an identity provider.
    pub login: Option<Login>,
    /// The scopes that its page and assistants ask an identity provider for.
    pub scopes: Vec<String>,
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
            scopes: Vec::new(),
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
    /// For data, status, metrics and the health check. A status waits seconds for dead nodes, which
    /// would teach a shared client to hedge late, and a health check must not wait for the streams
    /// or the retries of queries.
    clients: [Client; 4],
}

impl Upstream {
    /// Opens the clients that a gateway needs.
    pub async fn connect<E>(
        topology: Topology,
        open: impl AsyncFn() -> Result<Client, E>,
    ) -> Result<Upstream, E> {
        Ok(Upstream {
            topology,
            clients: futures::try_join!(open(), open(), open(), open())?.into(),
        })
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
        "{0} is not a loopback address, so it needs TLS and tokens: run `beam serve` or `beam \
         http` with --tls-cert and --tls-key (or --behind-proxy, if a proxy has the certificate), \
         and with --tokens or --public"
    )]
    Exposed(SocketAddr),
    /// Every client of a proxy could use it without a token.
    #[error(
        "--behind-proxy needs --tokens or --public: otherwise all who reach the proxy could \
         change the database"
    )]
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
/// The future is boxed, so that the gateway's routes are compiled in this crate, and not in the
/// caller's.
pub fn start(
    upstream: Upstream,
    options: GatewayOptions,
) -> BoxFuture<'static, Result<Server, GatewayError>> {
    Box::pin(listen(upstream, options))
}

async fn listen(upstream: Upstream, options: GatewayOptions) -> Result<Server, GatewayError> {
    options.check()?;
    let GatewayOptions {
        listen,
        site,
        tokens,
        login,
        scopes,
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
    let users = if tokens.is_some() { Users::All } else { site.users };
    let (access, monitor) =
        (Arc::new(Access::start(&env, tokens, limits)?), Monitor::new(status, metrics, topology));
    let running = Running::default();
    let gateway = Arc::new(Gateway {
        _tasks: [
            env.tasks().serve("http.receipts", key::sweep(client.clone())),
            env.tasks().serve(
                "http.requests",
                running.clone().check_regularly(env.clone(), access.clone()),
            ),
        ],
        client,
        site,
        limits,
        drain: drain.clone(),
        access,
        login,
        scopes,
        relayed: Semaphore::new(relay::RUNNING_MAX),
        audit,
        mcp,
        monitor,
        controls,
        health: Health::new(health, drain.clone(), needs_restart),
        known: Arc::default(),
        activity: Activity::default(),
        own_prefixes: OwnPrefixes::default(),
        budgets: Budgets::within(memory_bytes),
        running,
        databases: InUse::default(),
        started: env.unix_time(),
    });
    let handler = Arc::new(move |request, connection| {
        admit::answer(gateway.clone(), request, connection).boxed()
    });
    Server::start(&env, listen, tls, users, drain, handler)
        .await
        .map_err(|error| GatewayError::Listen(listen, error))
}

/// What all requests share.
pub(crate) struct Gateway {
    pub client: Client,
    pub site: Site,
    pub access: Arc<Access>,
    /// The limits of tokens that have none of their own.
    pub limits: Limits,
    pub drain: Arc<Drain>,
    pub login: Option<Login>,
    pub scopes: Vec<String>,
    /// The places of requests that are passed on to the identity provider.
    pub relayed: Semaphore,
    pub audit: Option<Audit>,
    pub mcp: Mcp,
    pub monitor: Monitor,
    pub controls: Option<Controls>,
    pub health: Health,
    pub known: Arc<SettingsCache>,
    pub activity: Activity,
    pub own_prefixes: OwnPrefixes,
    pub budgets: Budgets,
    pub running: Running,
    databases: InUse<DatabaseName, Account>,
    /// In Unix time.
    pub started: Duration,
    _tasks: [Task; 2],
}

impl Gateway {
    /// What the requests for a database use now.
    pub fn account_of(&self, database: &DatabaseName) -> Arc<Account> {
        self.databases.get(database.clone(), Account::default)
    }
}
