//! `beam http`: runs a gateway.

use crate::client::connection::{Connection, topology_at};
use crate::exit::with_port_hint;
use crate::options::audit::AuditArgs;
use crate::options::duration;
use crate::output::logging::note;
use crate::process::service;
use crate::process::signals::{StopSignals, hangups};
use crate::process::threads::Process;
use anyhow::{Context, Result, anyhow, ensure};
use beam_control::telemetry::audit::AuditFile;
use beam_gateway::access::{Limits, TokenOptions};
use beam_gateway::drain::DrainOptions;
use beam_gateway::gateway;
use beam_gateway::gateway::{GatewayOptions, Upstream};
use beam_gateway::login::{self, Login};
use beam_gateway::mcp::Mcp;
use beam_gateway::site::{Site, Users};
use beam_gateway::tls::{Tls, TlsFiles};
use beam_gateway::tokens::{self, Credential, TokensError};
use beam_server::node::GatewayProcess;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::{LiveTopology, Topology, TopologyFile};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use url::Url;

pub const DEFAULT_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7080);

/// The file of tokens, unless an option names one.
pub const DEFAULT_TOKENS: &str = "tokens.json";

/// A longer time would overflow a deadline.
const TRANSFER_TIMEOUT_MAX: Duration = Duration::from_secs(u32::MAX as u64);

#[derive(clap::Args)]
#[command(args_override_self = true)]
#[command(mut_arg("timeout", |timeout| {
    timeout.help("Time limit of a query or an update, unless its token has one")
}))]
pub struct Args {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    gateway: GatewayArgs,
}

/// How a gateway listens, whom it serves, and how it stops.
#[derive(clap::Args)]
pub struct GatewayArgs {
    /// Where to listen; by default 127.0.0.1:7080. All but loopback addresses need TLS or
    /// --behind-proxy, and --tokens or --public
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub listen: Option<SocketAddr>,
    /// The certificate for HTTPS, with its chain, in PEM
    #[arg(long, requires = "tls_key", value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// The private key of the certificate for HTTPS, in PEM
    #[arg(long, requires = "tls_cert", value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// Require a token of this file, which `beam token` writes; by default tokens.json, if that
    /// exists
    #[arg(long, env = "BEAM_TOKENS", value_name = "FILE")]
    pub tokens: Option<PathBuf>,
    /// Require no token, although tokens.json exists or an earlier start has required one
    #[arg(long, conflicts_with_all = ["tokens", "public"])]
    pub no_tokens: bool,
    /// Without tokens, serve every user of this machine, and not only yours
    #[arg(long, conflicts_with_all = ["tokens", "public"])]
    all_users: bool,
    /// Let everybody read the present without a token, from any origin. Writes need a token of
    /// --tokens, by default tokens.json. `beam token create NAME --anonymous` chooses graphs and
    /// limits
    #[arg(long)]
    public: bool,
    /// Allow plain HTTP on any address, and believe X-Forwarded-For and X-Forwarded-Proto. COUNT
    /// proxies in a row; by default 1
    #[arg(
        long,
        value_name = "COUNT",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "1"
    )]
    behind_proxy: Option<NonZero<u8>>,
    /// Let /email and /phone_number of a JWT match although it does not say that they are verified
    #[arg(long)]
    trust_contacts: bool,
    /// Let the web page sign in at the first issuer of the tokens, as this client
    #[arg(long, value_name = "ID")]
    login_client: Option<String>,
    /// The secret of that client, for a provider that has no public clients. The page never sees it
    #[arg(long, requires = "login_client", value_name = "FILE")]
    login_secret: Option<PathBuf>,
    /// A scope that MCP clients and the page ask the issuer for; may be repeated
    #[arg(long, value_delimiter = ' ', value_parser = scope)]
    scope: Vec<String>,
    /// A further parameter of the page's request to that issuer, such as scope, resource or
    /// audience; may be repeated
    #[arg(long, requires = "login_client", value_name = "NAME=VALUE", value_parser = parameter)]
    login_parameter: Vec<(String, String)>,
    #[command(flatten)]
    pub audit: AuditArgs,
    /// The authorities of client certificates that are tokens, in PEM
    #[arg(long, requires_all = ["tls_cert", "tokens"], value_name = "FILE")]
    client_ca: Option<PathBuf>,
    /// The public URL, the same for all gateways: the base of relative IRIs, and of graphs below
    /// /store
    #[arg(long, value_parser = web_url)]
    url: Option<Url>,
    #[command(flatten)]
    origins: Origins,
    #[command(flatten)]
    assistants: Assistants,
    /// When stopping, keep serving for this long while /health fails; by default 7s, or 0 if
    /// nothing checks /health
    #[arg(long, value_name = "DURATION", value_parser = drain_time)]
    drain_delay: Option<Duration>,
    /// After that, wait this long for running requests; by default 60s
    #[arg(long, value_name = "DURATION", value_parser = drain_time)]
    drain_timeout: Option<Duration>,
    /// Time limit for reading or writing a whole graph, unless its token has one; by default 1h
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    transfer_timeout: Option<Duration>,
    #[command(
        flatten,
        next_help_heading = "Limits of tokens that have none (by default 256 requests, 1024 MiB \
                             of body)"
    )]
    limits: LimitArgs,
}

impl GatewayArgs {
    /// The options of the gateway, with its certificate read. It refuses what would keep the
    /// gateway from starting. `state` is a directory that the gateway may write.
    pub fn options(&self, env: &Env, state: &Path) -> Result<GatewayOptions> {
        let files = self.tls_cert.clone().zip(self.tls_key.clone());
        let files = files.map(|(certificate, key)| TlsFiles {
            certificate,
            key,
            client_ca: self.client_ca.clone(),
        });
        let site = Site {
            url: self.url.clone(),
            origins: self.origins.allow_origin.clone(),
            tls: files.map(|files| Tls::load(env, files)).transpose()?,
            proxies: self.behind_proxy.map_or(0, NonZero::get),
            users: if self.all_users { Users::All } else { Users::Own },
        };
        // A link without a target is there, too.
        let has_default = !self.no_tokens && Path::new(DEFAULT_TOKENS).symlink_metadata().is_ok();
        let default = (self.public || has_default).then(|| DEFAULT_TOKENS.into());
        let tokens = self.tokens.clone().or(default).map(|file| TokenOptions {
            file,
            is_optional: self.tokens.is_none() && !has_default,
            is_public: self.public,
            trusts_contacts: self.trust_contacts,
            state: state.to_owned(),
        });
        if let Some(file) = &self.login_secret {
            login::read_secret(file).map_err(|why| anyhow!(why)).context("--login-secret")?;
        }
        let (secret, parameters) = (self.login_secret.clone(), self.login_parameter.clone());
        let login = self.login_client.clone().map(|client| Login { client, secret, parameters });

        let defaults = GatewayOptions::new(self.listen.unwrap_or(DEFAULT_ADDRESS));
        let transfer_timeout = self.transfer_timeout.unwrap_or(defaults.limits.transfer_timeout);
        let limits = Limits {
            queries: self.limits.queries.map_or(defaults.limits.queries, NonZero::get),
            transfer_timeout: transfer_timeout.min(TRANSFER_TIMEOUT_MAX),
            memory_bytes: self.limits.memory_bytes.map(NonZero::get),
            body_bytes: self.limits.body_bytes.map_or(defaults.limits.body_bytes, NonZero::get),
            ..defaults.limits
        };
        let timeout = self.drain_timeout.unwrap_or(defaults.drain.timeout);
        let drain = DrainOptions { delay: self.drain_delay, timeout };

        let mcp = self.assistants.mcp();
        let options = GatewayOptions {
            site,
            tokens,
            login,
            scopes: self.scope.clone(),
            limits,
            mcp,
            drain,
            ..defaults
        };
        options.check()?;
        check_tokens(&options)?;
        Ok(options)
    }
}

fn check_tokens(options: &GatewayOptions) -> Result<()> {
    let tokens = match options.tokens.as_ref().map(|own| (tokens::read(&own.file), own.is_optional))
    {
        None | Some((Err(TokensError::Missing(_)), true)) => Vec::new(),
        Some((read, _)) => read?,
    };
    let has_provider = tokens.iter().any(
        |token| matches!(&token.credential, Credential::Issuer(issuer) if issuer.jwks.is_none()),
    );
    ensure!(
        has_provider || options.login.is_none(),
        "--login-client needs a token with an identity provider in --tokens: run `beam token \
         create NAME --issuer URL --audience NAME`"
    );
    Ok(())
}

/// Pages of other sites.
#[derive(clap::Args)]
pub struct Origins {
    /// Let pages of this origin use the gateway (CORS), such as https://app.example.org; may be
    /// repeated
    #[arg(long, value_name = "ORIGIN", value_parser = origin)]
    pub allow_origin: Vec<String>,
}

/// What assistants may do.
#[derive(clap::Args)]
pub struct Assistants {
    /// Offer the tool `update` at /mcp to callers who may write. Without it, assistants only read
    /// there
    #[arg(long)]
    mcp_writes: bool,
}

impl Assistants {
    pub fn mcp(&self) -> Mcp {
        if self.mcp_writes { Mcp::Writes } else { Mcp::Reads }
    }
}

/// Limits that gateways and tokens have alike.
#[derive(clap::Args)]
pub struct LimitArgs {
    /// Requests at once, on each gateway
    #[arg(long, value_name = "COUNT")]
    pub queries: Option<NonZero<u32>>,
    /// Memory of a query or an upload; the limit of the api nodes holds, too
    #[arg(long = "memory-mib", value_name = "MIB", value_parser = mebibytes)]
    pub memory_bytes: Option<NonZero<u64>>,
    /// Size of a request's body, also after decompression
    #[arg(long = "body-mib", value_name = "MIB", value_parser = mebibytes)]
    pub body_bytes: Option<NonZero<u64>>,
}

pub fn run(args: Args) -> Result<()> {
    service::allow_many_files();
    Process::Gateway.runtime()?.block_on(async {
        let mut signals = StopSignals::listen()?;
        let connection = &args.connection;
        let process = Env::real(Arc::new(Resolver::new(&[])?));
        crate::output::logging::never_block(&process)?;
        let state = connection.state.clone().unwrap_or_else(|| connection.certs());
        let mut options = args.gateway.options(&process, &state)?;
        options.memory_bytes = GatewayProcess::Alone.memory_bytes(Path::new("/"));
        let audit = args.gateway.audit.open(&process)?;
        options.audit = audit.as_ref().map(AuditFile::audit);
        options.limits.timeout = connection.limit();

        let hangups = hangups()?;
        let topology = LiveTopology::new(topology_at(&connection.topology)?);
        let open = async || {
            let (client, _) = connection.open_fixed().await?;
            client.follow_topology(&topology);
            anyhow::Ok(client)
        };
        let upstream = Upstream::connect(Topology::clone(&topology.get()), open).await?;
        let env = upstream.env().clone();
        let file = TopologyFile { path: connection.topology.clone(), topology, own: Vec::new() };
        let _following = env.tasks().serve("topology.follow", file.follow(env.clone(), hangups));
        let started = gateway::start(upstream, options).await;
        let server = started
            .map_err(|error| with_port_hint(error.into(), "Choose another port with --listen"))?;
        note(format_args!("Web page: {0}/   SPARQL endpoint: {0}/sparql", server.url()));
        let _watchdog = service::watchdog(&env, Default::default());
        service::ready();
        signals.next().await;
        service::stopping();
        tokio::select! { biased;
            () = server.stop() => {}
            () = signals.next() => {}
        }
        Ok(())
    })
}

/// An address to listen on.
pub fn address(text: &str) -> Result<SocketAddr> {
    text.replacen("localhost:", "127.0.0.1:", 1)
        .parse()
        .context("write an IP address and a port, such as 127.0.0.1:7080")
}

fn web_url(text: &str) -> Result<Url> {
    let is_plain =
        |url: &Url| url.query().or(url.fragment()).is_none() && url.username().is_empty();
    let url = Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https") && is_plain(url));
    url.context("write a URL such as https://example.org")
}

fn origin(text: &str) -> Result<String> {
    ensure!(
        !text.contains('*'),
        "name each origin: with a wildcard, other sites could act for the user of a browser. \
         --public lets all of them read"
    );
    Ok(web_url(text)?.origin().ascii_serialization())
}

fn parameter(text: &str) -> Result<(String, String)> {
    let (name, value) =
        text.split_once('=').context("write a name and a value, such as audience=beam")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// RFC 6749, section 3.3.
fn scope(text: &str) -> Result<String> {
    let is_allowed =
        |character: char| character.is_ascii_graphic() && !['"', '\\'].contains(&character);
    ensure!(
        !text.is_empty() && text.chars().all(is_allowed),
        "write a scope in ASCII, without quotes and backslashes"
    );
    Ok(text.to_owned())
}

fn drain_time(text: &str) -> Result<Duration, String> {
    let time = Some(duration::parse(text)?).filter(|time| time.as_secs_f64() <= 86_400.0);
    time.ok_or_else(|| "write a duration of at most 24h".to_owned())
}

fn mebibytes(text: &str) -> Result<NonZero<u64>> {
    let bytes =
        text.parse::<f64>().ok().and_then(|mib| NonZero::new((mib * f64::from(1 << 20)) as u64));
    bytes.context("write a number above 0")
}
