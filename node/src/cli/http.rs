//! `beam http`: runs a gateway.

use super::connect::{Connection, topology_at};
use super::logging::note;
use super::signals::StopSignals;
use super::threads::Process;
use super::{service, with_port_hint};
use anyhow::{Context, Result, ensure};
use beam_gateway::access::Limits;
use beam_gateway::gateway;
use beam_gateway::gateway::{GatewayOptions, Upstream};
use beam_gateway::site::Site;
use beam_gateway::tls::{Tls, TlsFiles};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;
use url::Url;

pub const DEFAULT_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7080);

#[derive(clap::Args)]
#[command(mut_arg("timeout", |timeout| timeout.help("Time limit of a query or an update, unless its token has one")))]
pub struct Args {
    /// Where to listen. All but loopback addresses need --tls-cert, --tls-key and --tokens
    #[arg(long, default_value_t = DEFAULT_ADDRESS, value_name = "ADDRESS", value_parser = address)]
    listen: SocketAddr,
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
    /// Time limit for reading or writing a whole graph, unless its token has one
    #[arg(long, default_value_t = Limits::default().transfer_timeout.as_secs() as u32, value_name = "SECONDS")]
    transfer_timeout: u32,
    #[command(flatten)]
    connection: Connection,
    #[command(
        flatten,
        next_help_heading = "Limits of tokens that have none (by default 256 requests, 1024 MiB of body)"
    )]
    limits: LimitArgs,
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
    service::allow_many_files();
    Process::Gateway.runtime()?.block_on(async {
        let mut signals = StopSignals::listen()?;
        let connection = &args.connection;
        let open = async || {
            let (client, _) = connection.open().await?;
            client.watch_certificate(&connection.certs, &connection.client)?;
            anyhow::Ok(client)
        };
        let upstream = Upstream::connect(topology_at(&connection.topology)?, open).await?;
        let (env, defaults) = (upstream.env().clone(), Limits::default());
        let files = args.tls_cert.zip(args.tls_key).map(|(certificate, key)| TlsFiles {
            certificate,
            key,
            client_ca: args.client_ca,
        });
        let site = Site {
            url: args.url,
            origins: args.origins.allow_origin,
            tls: files.map(|files| Tls::load(&env, files)).transpose()?,
        };
        let limits = Limits {
            queries: args.limits.queries.map_or(defaults.queries, NonZero::get),
            timeout: args.connection.limit(),
            transfer_timeout: Duration::from_secs(args.transfer_timeout.into()),
            memory_bytes: args.limits.memory_bytes.map(NonZero::get),
            body_bytes: args.limits.body_bytes.map_or(defaults.body_bytes, NonZero::get),
        };
        let options = GatewayOptions { listen: args.listen, site, tokens: args.tokens, limits, controls: None };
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

fn mebibytes(text: &str) -> Result<NonZero<u64>> {
    let bytes = text.parse::<f64>().ok().and_then(|mib| NonZero::new((mib * f64::from(1 << 20)) as u64));
    bytes.context("write a number above 0")
}
