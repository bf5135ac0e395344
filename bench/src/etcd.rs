//! A local etcd cluster of three processes, for comparison with the log. The client uses gRPC over
//! HTTP/2 on many connections.

use crate::http_client::metrics;
use anyhow::{Context, Result, bail, ensure};
use beam_server::local::ports::free_address;
use beam_testbed::{Process, eventually};
use beam_wire::env::{Env, Task};
use bytes::{BufMut, Bytes, BytesMut};
use h2::client::SendRequest;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;
use tokio::net::TcpStream;

/// Flow-control window of streams and connections: much larger than any answer.
const WINDOW: u32 = 1 << 20;

/// The number of members.
pub const MEMBERS: usize = 3;

/// Three members on loopback, fsync on.
pub struct Etcd {
    env: Env,
    _members: Vec<Process>,
    /// Where each member serves clients.
    pub clients: Vec<SocketAddr>,
    _home: TempDir,
}

impl Etcd {
    /// Starts three members with default settings, except for a larger storage quota.
    pub async fn start(env: &Env, binary: &Path) -> Result<Etcd> {
        let peers = member_addresses()?;
        Etcd::start_behind(env, binary, &peers, &peers).await
    }

    /// As [`Etcd::start`]. Members listen for each other at `peers`, and connect to each other at
    /// `relays`.
    pub async fn start_behind(
        env: &Env,
        binary: &Path,
        peers: &[SocketAddr],
        relays: &[SocketAddr],
    ) -> Result<Etcd> {
        let home = tempfile::tempdir()?;
        let clients = member_addresses()?;
        let cluster: Vec<String> =
            relays.iter().enumerate().map(|(i, at)| format!("m{i}=http://{at}")).collect();
        let mut members = Vec::new();
        for i in 0..MEMBERS {
            let [client, peer, relay] =
                [clients[i], peers[i], relays[i]].map(|at| format!("http://{at}"));
            let mut command = Command::new(binary);
            command
                .args([
                    "--name",
                    &format!("m{i}"),
                    "--log-level",
                    "error",
                    "--quota-backend-bytes",
                    "8589934592",
                ])
                .args(["--data-dir".into(), home.path().join(format!("m{i}"))])
                .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
                .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &relay])
                .args(["--initial-cluster", &cluster.join(",")]);
            members.push(Process::spawn(&mut command)?);
        }
        Ok(Etcd { env: env.clone(), _members: members, clients, _home: home })
    }

    /// The address of the leader.
    pub async fn leader(&self) -> Result<SocketAddr> {
        let leader = async || {
            for client in &self.clients {
                if metrics(*client).await.is_ok_and(|text| text.contains("etcd_server_is_leader 1"))
                {
                    return Ok(Some(*client));
                }
            }
            Ok(None)
        };
        eventually("etcd has a leader").sees(leader, Option::is_some).await?.context("it was seen")
    }

    /// Makes a member the leader.
    pub async fn lead_from(&self, member: usize) -> Result<()> {
        let target = self.clients[member];
        let leader = self.leader().await?;
        let text = metrics(target).await?;
        let id = text
            .lines()
            .find_map(|line| line.strip_prefix("etcd_server_id{server_id=\"")?.split('"').next());
        let id = u64::from_str_radix(id.context("a member does not report its id")?, 16)?;
        if leader != target {
            let (connection, _task) = Connection::open(&self.env, leader).await?;
            let mut message = BytesMut::new();
            message.put_u8(0x08);
            put_number(&mut message, id);
            connection.call("Maintenance/MoveLeader", &message).await?;
        }
        ensure!(self.leader().await? == target, "another member of etcd leads");
        Ok(())
    }
}

/// A free address for each member.
pub fn member_addresses() -> std::io::Result<Vec<SocketAddr>> {
    (0..MEMBERS).map(|_| free_address()).collect()
}

/// One connection. Cheap to clone.
#[derive(Clone)]
pub struct Connection {
    requests: SendRequest<Bytes>,
    at: SocketAddr,
}

impl Connection {
    /// Connects. The connection lasts as long as the task.
    pub async fn open(env: &Env, at: SocketAddr) -> Result<(Connection, Task)> {
        let tcp = TcpStream::connect(at).await?;
        tcp.set_nodelay(true)?;
        let (requests, connection) = h2::client::Builder::new()
            .initial_window_size(WINDOW)
            .initial_connection_window_size(WINDOW)
            .handshake(tcp)
            .await?;
        let carrying = async move {
            if let Err(e) = connection.await {
                eprintln!("a connection to etcd broke: {e}");
            }
        };
        let task = env.tasks().serve("etcd.connection", carrying);
        Ok((Connection { requests, at }, task))
    }

    /// Puts a value, and waits for the acknowledgement.
    pub async fn put(&self, key: u64, value: &Bytes) -> Result<()> {
        // Field 1 is the key, field 2 the value.
        let mut message = BytesMut::with_capacity(value.len() + 32);
        put_key(&mut message, key);
        message.put_u8(0x12);
        put_number(&mut message, value.len() as u64);
        message.put_slice(value);
        self.call("KV/Put", &message).await
    }

    /// Reads a key: with everything that was acknowledged before, or else as the member has it.
    pub async fn range(&self, key: u64, linearizable: bool) -> Result<()> {
        let mut message = BytesMut::new();
        put_key(&mut message, key);
        // Field 7 is `serializable`.
        message.put_slice(&[0x38, u8::from(!linearizable)]);
        self.call("KV/Range", &message).await
    }

    /// Sends a gRPC message, and waits for the complete answer.
    async fn call(&self, method: &str, message: &[u8]) -> Result<()> {
        let mut framed = BytesMut::with_capacity(message.len() + 5);
        framed.put_u8(0);
        framed.put_u32(message.len() as u32);
        framed.put_slice(message);
        let mut requests = self.requests.clone().ready().await?;
        let request = http::Request::post(format!("http://{}/etcdserverpb.{method}", self.at))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let (answer, mut body) = requests.send_request(request, false)?;
        body.send_data(framed.freeze(), true)?;
        let answer = answer.await?;
        // An answer without a body has its status among the headers.
        let status = answer.headers().get("grpc-status").cloned();
        let mut answer = answer.into_body();
        while let Some(part) = answer.data().await {
            answer.flow_control().release_capacity(part?.len())?;
        }
        let status =
            answer.trailers().await?.and_then(|t| t.get("grpc-status").cloned()).or(status);
        match status.as_ref().and_then(|s| s.to_str().ok()) {
            Some("0") => Ok(()),
            other => bail!("etcd refused {method}: {other:?}"),
        }
    }
}

/// Field 1 with 8 bytes.
fn put_key(message: &mut BytesMut, key: u64) {
    message.put_slice(&[0x0a, 8]);
    message.put_u64(key);
}

/// A variable-length number.
fn put_number(message: &mut BytesMut, mut number: u64) {
    while number >= 0x80 {
        message.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    message.put_u8(number as u8);
}
