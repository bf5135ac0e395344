//! The ways in which a query gets to its server.

use crate::http_client::HttpClient;
use anyhow::{Result, bail, ensure};
use beam_client::{Client, Position};
use beam_rdf::read::{Format, Quad, open};
use beam_rdf::write::{RowFormat, Rows, Triples, boolean};
use beam_wire::Term;
use beam_wire::env::Env;
use beam_wire::message::api::Shape;
use bytes::Bytes;
use futures::future::try_join_all;
use futures::stream::{FuturesUnordered, TryStreamExt};
use hdrhistogram::Histogram;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;

/// Every so manyth fact of the file gives a query.
const SAMPLE_EVERY: usize = 97;
/// A rate is measured after this time, in which the server accepts the connections and its queues
/// fill.
const RAMP_UP: Duration = Duration::from_millis(50);

pub enum Way {
    /// To this path of a server.
    Http(SocketAddr, &'static str),
    Sdk(Client),
}

impl std::fmt::Display for Way {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Way::Http(address, path) => write!(f, "http://{address}{path}"),
            Way::Sdk(_) => f.write_str("Beam"),
        }
    }
}

/// For one query at a time.
pub enum Connection {
    Http(HttpClient<TcpStream>),
    Sdk(Client),
}

impl Way {
    /// Asks each query once, so that the caches of the server are warm.
    pub async fn warm_up(&self, queries: &[String]) -> Result<()> {
        let asking = queries.chunks(queries.len().div_ceil(32)).map(async |queries| {
            let mut connection = self.connect().await?;
            for query in queries {
                connection.ask(query).await?;
            }
            Ok(())
        });
        try_join_all(asking).await.map(drop)
    }

    /// Queries a second, and their p99 in microseconds.
    pub async fn rate(
        &self,
        env: &Env,
        queries: &[String],
        in_flight: u16,
        time: Duration,
    ) -> Result<[f64; 2]> {
        let connections = try_join_all((0..in_flight).map(|_| self.connect())).await?;
        let (began, latency_us) = (env.now(), RefCell::new(Histogram::<u64>::new(3)?));
        let measured = began + RAMP_UP..began + RAMP_UP + time;
        let asking = connections.into_iter().map(async |mut connection| {
            let (mut sent, mut answered) = (env.now(), 0_u32);
            while sent < measured.end {
                connection.ask(&queries[env.random_below(queries.len())]).await?;
                let now = env.now();
                if now >= measured.start {
                    latency_us.borrow_mut().record((now - sent).as_micros() as u64)?;
                }
                (sent, answered) = (now, answered + u32::from(measured.contains(&now)));
            }
            anyhow::Ok(answered)
        });
        let answered: Vec<u32> = asking.collect::<FuturesUnordered<_>>().try_collect().await?;
        let rate = f64::from(answered.into_iter().sum::<u32>()) / time.as_secs_f64();
        Ok([rate, latency_us.into_inner().value_at_percentile(99.0) as f64])
    }

    pub async fn connect(&self) -> Result<Connection> {
        match self {
            Way::Http(address, path) => {
                let socket = TcpStream::connect(address).await?;
                socket.set_nodelay(true)?;
                Ok(Connection::Http(HttpClient::new(socket, path)))
            }
            Way::Sdk(client) => Ok(Connection::Sdk(client.clone())),
        }
    }
}

impl Connection {
    /// Runs an update, which only a connection over HTTP does.
    pub async fn update(&mut self, update: &str) -> Result<()> {
        let Connection::Http(client) = self else { bail!("updates are measured over HTTP") };
        client.update(update).await
    }

    /// The result as JSON.
    pub async fn ask(&mut self, query: &str) -> Result<Bytes> {
        self.ask_as(query, RowFormat::Json).await
    }

    /// The result as JSON or TSV, or a graph as N-Triples.
    pub async fn ask_as(&mut self, query: &str, format: RowFormat) -> Result<Bytes> {
        match self {
            Connection::Http(client) => client.query(query, media_type(query, format)).await,
            Connection::Sdk(client) => {
                let mut answer = client.query(query, Position::Recent).await?;
                if let Some(value) = answer.boolean() {
                    return Ok(boolean(format, Vec::new(), value)?.into());
                }
                if *answer.shape() == Shape::Graph {
                    let mut triples = Triples::start(Format::NTriples, Vec::new());
                    while let Some(row) = answer.next().await? {
                        triples.write_row(row)?;
                    }
                    return Ok(triples.finish()?.into());
                }
                let mut rows = Rows::start(format, Vec::new(), answer.variables())?;
                while let Some(row) = answer.next().await? {
                    rows.write(&[row])?;
                }
                Ok(rows.finish()?.into())
            }
        }
    }
}

fn media_type(query: &str, format: RowFormat) -> &'static str {
    let is_graph =
        query.split_ascii_whitespace().any(|word| ["CONSTRUCT", "DESCRIBE"].contains(&word));
    match format {
        _ if is_graph => "application/n-triples",
        RowFormat::Tsv => "text/tab-separated-values",
        _ => "application/sparql-results+json",
    }
}

/// Look-ups of one property of one subject, all over the file.
pub fn lookups(file: &Path) -> Result<Vec<String>> {
    let mut queries = Vec::new();
    for quad in open(file, None, 1)?.step_by(SAMPLE_EVERY) {
        if let Quad { fact: [Term::Iri(subject), Term::Iri(predicate), _], graph: None } = quad? {
            queries.push(format!("SELECT ?o {{ <{subject}> <{predicate}> ?o }}"));
        }
    }
    ensure!(
        !queries.is_empty(),
        "{} has too few facts about IRIs in its default graph",
        file.display()
    );
    Ok(queries)
}
