//! The ways in which a query gets to its server.

use anyhow::{Result, bail, ensure};
use beam_client::{Client, Position};
use beam_node::rdf::write::{RowFormat, Rows};
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use std::net::SocketAddr;
use tokio::net::TcpStream;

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
        match self {
            Connection::Http(sender, driver, path) => tokio::select! { biased;
                answer = post(sender, path, query) => answer,
                ended = driver => bail!("the server has closed the connection: {ended:?}"),
            },
            Connection::Sdk(client) => {
                let mut answer = client.query(query, Position::Recent).await?;
                let mut rows = Rows::start(RowFormat::Json, Vec::new(), answer.variables())?;
                while let Some(row) = answer.next().await? {
                    rows.write(&[row])?;
                }
                Ok(rows.finish()?.into())
            }
        }
    }
}

async fn post(sender: &mut http1::SendRequest<String>, path: &str, query: &str) -> Result<Bytes> {
    let request = hyper::Request::post(path)
        .header("host", "localhost")
        .header("content-type", "application/sparql-query")
        .header("accept", "application/sparql-results+json");
    sender.ready().await?;
    let (head, body) = sender.send_request(request.body(query.to_owned())?).await?.into_parts();
    let body = body.collect().await?.to_bytes();
    ensure!(head.status.is_success(), "{}: {}", head.status, String::from_utf8_lossy(&body));
    Ok(body)
}
