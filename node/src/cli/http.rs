//! `beam http`: runs a gateway.

use super::connect::{Connection, topology_at};
use super::logging::note;
use super::signals::{StopSignals, hangups};
use super::threads::Process;
use super::{service, with_port_hint};
use anyhow::{Context, Result, ensure};
use beam_gateway::access::Limits;
use beam_gateway::drain::DrainOptions;
use beam_gateway::gateway::{GatewayOptions, Upstream};
use beam_gateway::site::Site;
use beam_gateway::tls::{Tls, TlsFiles};
use beam_gateway::{gateway, tokens};
use beam_wire::env::Env;
use beam_wire::topology::{LiveTopology, Topology, TopologyFile};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;
use url::Url;

pub const DEFAULT_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7080);

#[derive(clap::Args)]
#[command(mut_arg("timeout", |timeout| timeout.help("Time limit of a query or an update, unless its token has one")))]
pub struct Args {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    gateway: GatewayArgs,
}

/// How a gateway listens, whom it serves, and how it stops.
#[derive(clap::Args)]
pub struct GatewayArgs {
    /// Where to listen; by default 127.0.0.1:7080. All but loopback addresses need --tls-cert, --tls-key and --tokens
    #[arg(long, value_name = "ADDRESS", value_parser = address)]
    pub listen: Option<SocketAddr>,
    /// The certificate for HTTPS, with its chain, in PEM
    #[arg(long, requires = "tls_key", value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// Its private key, in PEM
    #[arg(long, requires = "tls_cert", value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// Require a token of this file, which `beam token` writes
    #[arg(long, env = "BEAM_TOKENS", value_name = "FILE")]
    tokens: Option<PathBuf>,
    /// The authorities of client certificates that are tokens, in PEM
    #[arg(long, requires_all = ["tls_cert", "tokens"], value_name = "FILE")]
    client_ca: Option<PathBuf>,
    /// The public URL, the same for all gateways: the base of relative IRIs, and of graphs below /store
    #[arg(long, value_parser = web_url)]
    url: Option<Url>,
    #[command(flatten)]
    origins: Origins,
    /// When stopping, keep serving for this long while /health fails; by default 7, or 0 if nothing checks /health
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    drain_delay: Option<Duration>,
    /// After that, wait this long for running requests; by default 60
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    drain_timeout: Option<Duration>,
    /// Time limit for reading or writing a whole graph, unless its token has one
    #[arg(long, default_value_t = Limits::default().transfer_timeout.as_secs() as u32, value_name = "SECONDS")]
    transfer_timeout: u32,
    #[command(
        flatten,
        next_help_heading = "Limits of tokens that have none (by default 256 requests, 1024 MiB of body)"
    )]
    limits: LimitArgs,
}

impl GatewayArgs {
    /// Refuses what would keep the gateway from starting, before anything else is started.
    pub fn check(&self) -> Result<()> {
        if self.tls_cert.is_none() || self.tokens.is_none() {
            GatewayOptions::new(self.listen.unwrap_or(DEFAULT_ADDRESS)).check()?;
        }
        if let Some(file) = &self.tokens {
            tokens::read(file)?;
        }
        Ok(())
    }

    /// The options of the gateway, with its certificate read.
    pub fn options(&self, env: &Env) -> Result<GatewayOptions> {
        let files = self.tls_cert.clone().zip(self.tls_key.clone());
        let files = files.map(|(certificate, key)| TlsFiles { certificate, key, client_ca: self.client_ca.clone() });
        let site = Site {
            url: self.url.clone(),
            origins: self.origins.allow_origin.clone(),
            tls: files.map(|files| Tls::load(env, files)).transpose()?,
        };
        let defaults = GatewayOptions::new(self.listen.unwrap_or(DEFAULT_ADDRESS));
        let limits = Limits {
            queries: self.limits.queries.map_or(defaults.limits.queries, NonZero::get),
            transfer_timeout: Duration::from_secs(self.transfer_timeout.into()),
            memory_bytes: self.limits.memory_bytes.map(NonZero::get),
            body_bytes: self.limits.body_bytes.map_or(defaults.limits.body_bytes, NonZero::get),
            ..defaults.limits
        };
        let timeout = self.drain_timeout.unwrap_or(defaults.drain.timeout);
        let drain = DrainOptions { delay: self.drain_delay, timeout };
        Ok(GatewayOptions { site, tokens: self.tokens.clone(), limits, drain, ..defaults })
    }
}

/// Pages of other sites.
#[derive(clap::Args)]
pub struct Origins {
    /// Let pages of this origin use the gateway (CORS), such as https://app.example.org; may be repeated
    #[arg(long, value_name = "ORIGIN", value_parser = origin)]
    pub allow_origin: Vec<String>,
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
    args.gateway.check()?;
    service::allow_many_files();
    Process::Gateway.runtime()?.block_on(async {
        let mut signals = StopSignals::listen()?;
        let connection = &args.connection;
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
        let mut options = args.gateway.options(&env)?;
        options.limits.timeout = connection.limit();
        let started = gateway::start(upstream, options).await;
        let server = started.map_err(|error| with_port_hint(error.into(), "Choose another port with --listen"))?;
        note(format_args!("Web page: {0}/   SPARQL endpoint: {0}/sparql", server.url()));
        let _watchdog = service::watchdog(&env);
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
    let is_plain = |url: &Url| url.query().or(url.fragment()).is_none() && url.username().is_empty();
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && is_plain(url));
    url.context("write a URL such as https://example.org")
}

fn origin(text: &str) -> Result<String> {
    ensure!(!text.contains('*'), "name each origin: with a wildcard, other sites could act for the user of a browser");
    Ok(web_url(text)?.origin().ascii_serialization())
}

fn seconds(text: &str) -> Result<Duration> {
    let seconds = text.parse::<f64>().ok().filter(|seconds| (0.0..=86_400.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).context("write a number of seconds from 0 to 86400")
}

fn mebibytes(text: &str) -> Result<NonZero<u64>> {
    let bytes = text.parse::<f64>().ok().and_then(|mib| NonZero::new((mib * f64::from(1 << 20)) as u64));
    bytes.context("write a number above 0")
}
