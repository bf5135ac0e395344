//! The same queries through the tool `query` of `/mcp` and through `/sparql`, and the time of the
//! other tools.
//!
//! One client asks one gateway, and both ways read the recent version. Figures are medians of
//! [turns](crate::turns).

use crate::figures::Figures;
use crate::http_client::HttpClient;
use crate::interleaved::in_turns;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::way::lookups;
use anyhow::{Context, Result, ensure};
use beam_wire::env::Env;
use bytes::Bytes;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::PathBuf;
use tokio::net::TcpStream;

/// The queries of one turn.
const QUERIES: usize = 200;

/// How often each of the other tools is called.
const TOOL_TURNS: u16 = 5;

#[derive(clap::Args)]
pub struct Args {
    /// RDF with facts in the default graph, in any format of `beam load`
    file: PathBuf,
    /// How often each way answers 200 queries
    #[arg(
        long,
        default_value_t = 25,
        value_name = "COUNT",
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    turns: u16,
    /// What the tool `search` looks for
    #[arg(long, default_value = "river")]
    words: String,
}

#[derive(Clone, Copy)]
enum Route {
    Mcp,
    Sparql,
}

pub fn run(args: Args) -> Result<Figures> {
    let small = lookups(&args.file)?;
    let small = Vec::from_iter(
        small.iter().step_by(small.len().div_ceil(QUERIES)).cloned().cycle().take(QUERIES),
    );
    let long = vec!["SELECT * { ?s ?p ?o } LIMIT 100".to_owned(); QUERIES];

    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let beam = Beam::start(&args.file, 1, three_logs()).await?;
        let gateway = beam.start_gateway()?;
        let (env, address) = (beam.client.env(), gateway.address);

        let mut figures = Figures::new("mcp");
        for (name, queries) in [("a look-up", &small), ("100 rows", &long)] {
            compare(address, queries).await?;
            let measure = async |route: &Route| Ok([time_us(env, address, *route, queries).await?]);
            let [times] = in_turns(&[Route::Mcp, Route::Sparql], args.turns, measure).await?;
            figures.add_beside(
                format!("query: {name}"),
                times[0].median(),
                "us",
                ("/sparql", times[1].median()),
            );
            figures.add(
                "the same, turn by turn",
                100.0 * times[0].relative_to(&times[1]).median(),
                "% of /sparql",
            );
        }

        let subject = small[0].split(['<', '>']).nth(1).context("a look-up has no subject")?;
        let calls = [
            ("schema", json!({})),
            ("search", json!({ "text": args.words })),
            ("describe", json!({ "resource": subject })),
        ];
        let measure = async |(tool, arguments): &(&str, Value)| {
            let mut client = connect(address).await?;
            let began = env.now();
            text_of(&call(&mut client, tool, arguments).await?)?;
            Ok([(env.now() - began).as_secs_f64() * 1e3])
        };
        let [times] = in_turns(&calls, TOOL_TURNS, measure).await?;
        calls
            .iter()
            .zip(times)
            .for_each(|((tool, _), time)| figures.add(*tool, time.median(), "ms"));
        Ok(figures)
    })
}

/// Checks that both ways return all rows. That also warms the caches.
async fn compare(address: SocketAddr, queries: &[String]) -> Result<()> {
    let mut client = connect(address).await?;
    for query in queries {
        let result: Value = serde_json::from_slice(&ask(&mut client, Route::Sparql, query).await?)?;
        let rows =
            result["results"]["bindings"].as_array().context("a result has no bindings")?.len();
        let text = text_of(&ask(&mut client, Route::Mcp, query).await?)?;
        let is_same =
            text.contains(&format!("\n{rows} row")) || text.contains("This result is truncated");
        ensure!(rows > 0 && is_same, "{query} has {rows} rows, and the tool returns\n{text}");
    }
    Ok(())
}

/// The mean time of a query.
async fn time_us(env: &Env, address: SocketAddr, route: Route, queries: &[String]) -> Result<f64> {
    let mut client = connect(address).await?;
    let began = env.now();
    for query in queries {
        ask(&mut client, route, query).await?;
    }
    Ok((env.now() - began).as_secs_f64() * 1e6 / queries.len() as f64)
}

async fn connect(address: SocketAddr) -> Result<HttpClient<TcpStream>> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    Ok(HttpClient::new(socket, "/sparql?at=recent"))
}

async fn ask(client: &mut HttpClient<TcpStream>, route: Route, query: &str) -> Result<Bytes> {
    match route {
        Route::Mcp => call(client, "query", &json!({ "query": query, "at": "recent" })).await,
        Route::Sparql => client.query(query, "application/sparql-results+json").await,
    }
}

async fn call(client: &mut HttpClient<TcpStream>, tool: &str, arguments: &Value) -> Result<Bytes> {
    let parameters = format!(r#"{{"name":"{tool}","arguments":{arguments}}}"#);
    let message =
        format!(r#"{{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{parameters}}}"#);
    client
        .send("POST", "/mcp", "application/json", "application/json, text/event-stream", &message)
        .await
}

fn text_of(response: &[u8]) -> Result<String> {
    let response: Value = serde_json::from_slice(response)?;
    ensure!(response["result"]["isError"] == false, "a tool has failed: {response}");
    Ok(response["result"]["content"][0]["text"]
        .as_str()
        .context("a result has no text")?
        .to_owned())
}
