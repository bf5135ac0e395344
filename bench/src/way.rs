//! The ways in which a query gets to its server.

use anyhow::{Result, bail, ensure};
use beam_client::{Client, Position};
use beam_node::rdf::read::{Format, Quad, open};
use beam_node::rdf::write::{RowFormat, Rows, Triples, boolean};
use beam_wire::Term;
use beam_wire::env::Env;
use beam_wire::message::api::Shape;
use bytes::Bytes;
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use http_body_util::BodyExt;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;

/// Every so manyth fact of the file gives a query.
const SAMPLE_EVERY: usize = 97;

pub enum Way {
    /// To this path of a server.
    Http(SocketAddr, &'static str),
    Sdk(Client),
}

/// For one query at a time.
pub enum Connection {
    Http(http1::SendRequest<String>, Box<http1::Connection<TokioIo<TcpStream>, String>>, &'static str),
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
    pub async fn rate(&self, env: &Env, queries: &[String], in_flight: u16, time: Duration) -> Result<[f64; 2]> {
        let connections = try_join_all((0..in_flight).map(|_| self.connect())).await?;
        let began = env.now();
        let asking = connections.into_iter().map(async |mut connection| {
            let mut latency_us = Histogram::<u64>::new(3)?;
            while env.now() < began + time {
                let sent = env.now();
                connection.ask(&queries[env.random_below(queries.len())]).await?;
                latency_us.record((env.now() - sent).as_micros() as u64)?;
            }
            anyhow::Ok(latency_us)
        });
        let latency_us: Histogram<u64> = try_join_all(asking).await?.into_iter().sum();
        Ok([latency_us.len() as f64 / (env.now() - began).as_secs_f64(), latency_us.value_at_percentile(99.0) as f64])
    }

    pub async fn connect(&self) -> Result<Connection> {
        match self {
            Way::Http(address, path) => {
                let socket = TcpStream::connect(address).await?;
                socket.set_nodelay(true)?;
                let (sender, driver) = http1::handshake(TokioIo::new(socket)).await?;
                Ok(Connection::Http(sender, Box::new(driver), path))
            }
            Way::Sdk(client) => Ok(Connection::Sdk(client.clone())),
        }
    }
}

impl Connection {
    /// The result as JSON.
    pub async fn ask(&mut self, query: &str) -> Result<Bytes> {
        self.ask_as(query, RowFormat::Json).await
    }

    /// The result as JSON or TSV, or a graph as N-Triples.
    pub async fn ask_as(&mut self, query: &str, format: RowFormat) -> Result<Bytes> {
        match self {
            Connection::Http(sender, driver, path) => tokio::select! { biased;
                answer = post(sender, path, query, format) => answer,
                ended = driver => bail!("the server has closed the connection: {ended:?}"),
            },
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

async fn post(sender: &mut http1::SendRequest<String>, path: &str, query: &str, format: RowFormat) -> Result<Bytes> {
    let is_graph = query.split_whitespace().any(|word| ["CONSTRUCT", "DESCRIBE"].contains(&word));
    let accepted = match format {
        _ if is_graph => "application/n-triples",
        RowFormat::Tsv => "text/tab-separated-values",
        _ => "application/sparql-results+json",
    };
    // Virtuoso 7.2.5 never answers a query that is the body itself.
    let form = format!("query={}", utf8_percent_encode(query, NON_ALPHANUMERIC));
    let request = hyper::Request::post(path)
        .header("host", "localhost")
        .header("content-type", "application/x-www-form-urlencoded")
        .header("accept", accepted);
    sender.ready().await?;
    let (head, body) = sender.send_request(request.body(form)?).await?.into_parts();
    let body = body.collect().await?.to_bytes();
    ensure!(head.status.is_success(), "{}: {}", head.status, String::from_utf8_lossy(&body));
    Ok(body)
}

/// Look-ups of one property of one subject, all over the file.
pub fn lookups(file: &Path) -> Result<Vec<String>> {
    let mut queries = Vec::new();
    for quad in open(file, None, 1)?.step_by(SAMPLE_EVERY) {
        if let Quad { fact: [Term::Iri(subject), Term::Iri(predicate), _], graph: None } = quad? {
            queries.push(format!("SELECT ?o {{ <{subject}> <{predicate}> ?o }}"));
        }
    }
    ensure!(!queries.is_empty(), "{} has too few facts about IRIs in its default graph", file.display());
    Ok(queries)
}
