//! Teams that share one `beam serve`, each with a token: what a greedy one costs the others, and
//! whether their transactions conflict.

mod greedy;
mod transactions;

use crate::figures::Figures;
use crate::http_client::HttpClient;
use crate::peers::Server;
use anyhow::{Context, Result, ensure};
use beam_testbed::Home;
use std::path::PathBuf;
use tokio::net::TcpStream;

const UPDATE: &str = "application/sparql-update";

#[derive(clap::Args)]
pub struct Args {
    /// Measure this `beam` instead
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
    /// The small queries, and the small updates, that are timed in each case
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    requests: u32,
    /// What the greedy token takes, one after the other; by default each resource
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = greedy::Resource::ALL)]
    resources: Vec<greedy::Resource>,
}

type Connection = HttpClient<TcpStream>;

/// A server with two writers.
struct Shared {
    server: Server,
    greedy: String,
    modest: String,
    _home: Home,
}

pub fn run(args: Args) -> Result<Figures> {
    let program = args.program.map_or_else(std::env::current_exe, Ok)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut figures = Figures::new("teams");
    runtime.block_on(transactions::measure(&Shared::start(program.clone())?, &mut figures))?;
    for resource in args.resources {
        runtime.block_on(greedy::measure(
            &Shared::start(program.clone())?,
            resource,
            args.requests,
            &mut figures,
        ))?;
    }
    Ok(figures)
}

impl Shared {
    fn start(program: PathBuf) -> Result<Shared> {
        let home = Home::empty(program)?;
        let token = |name| {
            let created = home
                .command(&["token", "create", name, "--role", "writer", "--timeout", "600"])
                .output()?;
            ensure!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
            Ok(String::from_utf8(created.stdout)?.trim().to_owned())
        };
        let (greedy, modest) = (token("greedy")?, token("modest")?);

        let mut server =
            Server::start(&mut home.command(&["serve", "--tokens", "tokens.json", "--listen"]))?;
        server.process.wait_until("it serves", |output| output.contains("Ready."))?;
        Ok(Shared { server, greedy, modest, _home: home })
    }

    async fn connect(&self, token: &str) -> Result<Connection> {
        let socket = TcpStream::connect(self.server.address).await?;
        socket.set_nodelay(true)?;
        Ok(HttpClient::new(socket, "/sparql").with_token(token))
    }
}

/// Begins a transaction, and returns its path.
async fn begin(connection: &mut Connection, parameters: &str) -> Result<String> {
    let path = format!("/repositories/default/transactions?{parameters}");
    connection.send("POST", &path, "application/x-www-form-urlencoded", "*/*", "").await?;
    let url = connection.location.take().context("a transaction has a URL")?;
    Ok(url[url.find("/repositories").context("the URL names a repository")?..].to_owned())
}

/// Adds an update to a transaction.
async fn step(connection: &mut Connection, transaction: &str, update: &str) -> Result<()> {
    connection
        .send("PUT", &format!("{transaction}?action=UPDATE"), UPDATE, "*/*", update)
        .await
        .map(drop)
}
