//! TCP connections between the members of etcd, with the delays of the emulated links.
//!
//! Each member is reached through a relay of its own. Which member has connected follows from its
//! requests: they have its URL in a header.

use anyhow::Result;
use beam_wire::env::wan::EmulatedWan;
use beam_wire::env::{Env, Task};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};

/// The bytes that are read at once.
const CHUNK_BYTES: usize = 64 << 10;
/// Chunks in flight in one direction of a connection: 64 MiB, more than any link holds.
const IN_FLIGHT_MAX: usize = 1024;
/// The header in which a member names itself.
const SENDER: &str = "X-Peerurls: http://";

/// The relays of all members. Dropping them ends their connections.
pub struct Relays {
    /// Where members reach each other.
    pub addresses: Vec<SocketAddr>,
    _tasks: Vec<Task>,
}

impl Relays {
    /// Starts a relay to each member; member 0 is in the first datacenter.
    pub async fn start(
        env: &Env,
        wan: &EmulatedWan<usize>,
        members: &[SocketAddr],
    ) -> Result<Relays> {
        let mut listeners = Vec::new();
        for _ in members {
            listeners.push(TcpListener::bind("127.0.0.1:0").await?);
        }
        let addresses: Vec<SocketAddr> =
            listeners.iter().map(TcpListener::local_addr).collect::<Result<_, _>>()?;
        let relay = |(place, (listener, member)): (usize, (TcpListener, &SocketAddr))| {
            let relay =
                Relay { wan: wan.clone(), addresses: addresses.clone(), place, member: *member };
            env.tasks().serve("relay.accept", accept(env.clone(), Arc::new(relay), listener))
        };
        let tasks = listeners.into_iter().zip(members).enumerate().map(relay).collect();
        Ok(Relays { addresses, _tasks: tasks })
    }
}

struct Relay {
    wan: EmulatedWan<usize>,
    addresses: Vec<SocketAddr>,
    /// The datacenter of the member.
    place: usize,
    member: SocketAddr,
}

async fn accept(env: Env, relay: Arc<Relay>, listener: TcpListener) {
    let mut connections = Vec::new();
    while let Ok((caller, _)) = listener.accept().await {
        let relay = relay.clone();
        let serving = async move {
            // A connection that breaks is the business of its two ends.
            let _ = relay.serve(caller).await;
        };
        connections.retain(|connection: &Task| !connection.is_finished());
        connections.push(env.tasks().serve("relay.connection", serving));
    }
}

impl Relay {
    async fn serve(&self, caller: TcpStream) -> Result<()> {
        let member = TcpStream::connect(self.member).await?;
        caller.set_nodelay(true)?;
        member.set_nodelay(true)?;
        let (from_caller, to_caller) = caller.into_split();
        let (from_member, to_member) = member.into_split();
        // Until the caller is known, its bytes are not delayed.
        let caller = AtomicUsize::new(self.place);
        let there = self.carry(from_caller, to_member, |chunk| {
            if let Some(sender) = self.sender(chunk) {
                caller.store(sender, Relaxed);
            }
            (caller.load(Relaxed), self.place)
        });
        let back = self.carry(from_member, to_caller, |_| (self.place, caller.load(Relaxed)));
        tokio::try_join!(there, back)?;
        Ok(())
    }

    /// The member that sends a request, if this is the beginning of one.
    fn sender(&self, chunk: &[u8]) -> Option<usize> {
        let headers = String::from_utf8_lossy(&chunk[..chunk.len().min(4096)]);
        let (_, url) = headers.split_once(SENDER)?;
        self.addresses.iter().position(|address| url.starts_with(&address.to_string()))
    }

    /// Passes bytes on in order, each chunk when it arrives.
    async fn carry(
        &self,
        mut from: OwnedReadHalf,
        mut to: OwnedWriteHalf,
        path: impl Fn(&[u8]) -> (usize, usize),
    ) -> Result<()> {
        let (sent, mut in_flight) =
            mpsc::channel::<(oneshot::Receiver<()>, Vec<u8>)>(IN_FLIGHT_MAX);
        let sending = async move {
            let mut buffer = vec![0; CHUNK_BYTES];
            loop {
                let count = from.read(&mut buffer).await?;
                let (here, there) = path(&buffer[..count]);
                if count == 0
                    || sent
                        .send((self.wan.send_bytes(&here, &there, count), buffer[..count].to_vec()))
                        .await
                        .is_err()
                {
                    return anyhow::Ok(());
                }
            }
        };
        let receiving = async {
            while let Some((arrival, bytes)) = in_flight.recv().await {
                arrival.await?;
                to.write_all(&bytes).await?;
            }
            to.shutdown().await?;
            anyhow::Ok(())
        };
        tokio::try_join!(sending, receiving)?;
        Ok(())
    }
}
