//! The change feed over HTTP, compared with the SDK's `Watch`. Both read the same past changes as
//! fast as they can, in [turns](crate::turns). The HTTP client counts the rows, and parses no
//! terms.

use crate::facts::terms;
use crate::figures::Figures;
use crate::interleaved::in_turns;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::{now, peak_mib, resident_mib};
use anyhow::{Context, Result, ensure};
use beam_client::{
    Client, ClientError, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Position, Term, Version, batches,
};
use futures::stream;
use std::net::SocketAddr;
use std::ops::Range;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const GRAPH: &str = "urn:large";
/// Small transactions that are written at once.
const SMALL_IN_FLIGHT: usize = 64;

#[derive(clap::Args)]
pub struct Args {
    /// Number of small transactions, which have one fact each
    #[arg(
        long,
        default_value_t = 100_000,
        value_name = "COUNT",
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    small: u64,
    /// Number of facts that are loaded in large transactions, and then dropped in one
    #[arg(
        long,
        default_value_t = 3_000_000,
        value_name = "COUNT",
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    facts: u64,
    /// How often each way reads each case
    #[arg(
        long,
        default_value_t = 3,
        value_name = "COUNT",
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    turns: u16,
}

/// Some changes in the past.
struct Case {
    name: &'static str,
    after: Version,
    changes: u64,
}

#[derive(Clone, Copy)]
enum Way {
    Sdk,
    Events,
    Pages,
}

pub fn run(args: Args) -> Result<Figures> {
    // One thread, as each client of a server would have.
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let beam = Beam::empty(1, three_logs()).await?;
        let mut figures = Figures::echoed("feed");
        let newest = async || anyhow::Ok(beam.client.version_of(Position::Latest).await?.version);

        let small =
            Case { name: "small transactions", after: newest().await?, changes: args.small };
        load(&beam.client, 0..args.small, None, 1, SMALL_IN_FLIGHT).await?;
        measure(&beam, &small, args.turns, &mut figures).await?;

        let large =
            Case { name: "large transactions", after: newest().await?, changes: args.facts };
        load(&beam.client, 0..args.facts, Some(GRAPH), FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT)
            .await?;
        measure(&beam, &large, args.turns, &mut figures).await?;

        let drop = Case { name: "one DROP", after: newest().await?, changes: args.facts };
        beam.client.update(&format!("DROP GRAPH <{GRAPH}>")).await?;
        measure(&beam, &drop, args.turns, &mut figures).await?;
        Ok(figures)
    })
}

async fn load(
    client: &Client,
    numbers: Range<u64>,
    graph: Option<&str>,
    each: usize,
    in_flight: usize,
) -> Result<()> {
    let quad =
        |number| Ok::<_, ClientError>((terms(number), graph.map(|iri| Term::Iri(iri.into()))));
    client.load(batches(stream::iter(numbers.map(quad)), each), in_flight, |_| ()).await?;
    Ok(())
}

async fn measure(beam: &Beam, case: &Case, turns: u16, figures: &mut Figures) -> Result<()> {
    beam.applied().await?;
    beam.rest().await?;
    // Each case has a new gateway, whose peak memory is then that of the case.
    let gateway = beam.start_gateway()?;
    let idle_mib = resident_mib(&gateway.process)?;

    let rate = async |way: &Way| {
        let began = now();
        let read = match way {
            Way::Sdk => watch(&beam.client, case).await?,
            Way::Events => events(gateway.address, case).await?,
            Way::Pages => pages(gateway.address, case).await?,
        };
        ensure!(
            read == case.changes,
            "{} have {read} changes instead of {}",
            case.name,
            case.changes
        );
        Ok([read as f64 / began.elapsed().as_secs_f64()])
    };
    let [rates] = in_turns(&[Way::Sdk, Way::Events, Way::Pages], turns, rate).await?;

    let sdk = ("the SDK", rates[0].median());
    figures.add_beside(format!("{}, as events", case.name), rates[1].median(), "facts/s", sdk);
    figures.add_beside(format!("{}, as pages", case.name), rates[2].median(), "facts/s", sdk);
    let peak = peak_mib(&gateway.process)?;
    figures.add_beside(
        format!("{}, peak of the gateway", case.name),
        peak,
        "MiB",
        ("an idle one", idle_mib),
    );
    Ok(())
}

async fn watch(client: &Client, case: &Case) -> Result<u64> {
    let mut watch = client.watch(case.after);
    let mut read = 0;
    while read < case.changes {
        read += watch.next().await?.facts.len() as u64;
    }
    Ok(read)
}

async fn events(gateway: SocketAddr, case: &Case) -> Result<u64> {
    // Over HTTP/1.0, events are not divided into chunks.
    let mut lines = get(gateway, "HTTP/1.0", &case.after.to_string(), "text/event-stream").await?;
    let mut line = Vec::new();
    let mut read = 0;
    while read < case.changes || line != b"data: TC .\n" {
        line.clear();
        ensure!(
            lines.read_until(b'\n', &mut line).await? > 0,
            "the events have ended after {read} changes"
        );
        read += u64::from(line.strip_prefix(b"data: ").is_some_and(is_change));
    }
    Ok(read)
}

async fn pages(gateway: SocketAddr, case: &Case) -> Result<u64> {
    let mut after = case.after.to_string();
    let mut read = 0;
    while read < case.changes {
        let mut response = get(gateway, "HTTP/1.1", &after, "application/rdf-patch").await?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(response.read_line(&mut head).await? > 0, "a page has no complete head");
        }
        let place = head.lines().find_map(|line| line.strip_prefix("beam-place: "));
        after = place.context("a page has no place")?.to_owned();
        read += changes_in_body(response, head.contains("transfer-encoding: chunked")).await?;
    }
    Ok(read)
}

/// Counts the rows of a body that ends with its connection. Only the framing of chunks has carriage
/// returns, and it may divide a row.
async fn changes_in_body(mut body: BufReader<TcpStream>, is_chunked: bool) -> Result<u64> {
    let mut size = Vec::new();
    if is_chunked {
        body.read_until(b'\n', &mut size).await?;
    }

    let mut row = Vec::new();
    let mut read = 0;
    while body.read_until(b'\n', &mut row).await? > 0 {
        if row.ends_with(b"\r\n") {
            row.truncate(row.len() - 2);
            body.read_until(b'\n', &mut size).await?;
        } else {
            read += u64::from(is_change(&row));
            row.clear();
        }
    }
    Ok(read)
}

fn is_change(row: &[u8]) -> bool {
    row.starts_with(b"A ") || row.starts_with(b"D ")
}

/// Sends a request for changes, and reads the status line of its response.
async fn get(
    gateway: SocketAddr,
    http: &str,
    after: &str,
    accepted: &str,
) -> Result<BufReader<TcpStream>> {
    let mut socket = TcpStream::connect(gateway).await?;
    let headers = format!("Host: localhost\r\nConnection: close\r\nAccept: {accepted}");
    socket
        .write_all(format!("GET /changes?after={after} {http}\r\n{headers}\r\n\r\n").as_bytes())
        .await?;

    let mut response = BufReader::with_capacity(128 << 10, socket);
    let mut status = String::new();
    response.read_line(&mut status).await?;
    ensure!(status.contains(" 200 "), "the gateway has answered {status:?}");
    Ok(response)
}
