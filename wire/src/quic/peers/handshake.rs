//! The handshake on a new connection: TLS, then a hello in each direction. Both sides check the
//! other's certificate and hello before the connection is used.
//!
//! A second frame follows each hello, with the calls that its sender supports.

use super::{Peers, Target};
use crate::codec;
use crate::error::{CallError, Code};
use crate::message::hello::{Greeting, Hello, Lane};
use crate::message::support::Support;
use crate::message::{Call, Kind};
use crate::quic::frame::{self, CallHeader, FrameReader, FrameWriter, Tag, TraceContext, reason};
use crate::quic::peer::{Refusal, certified, check_cluster, check_hello, check_release, lost};
use crate::quic::serve::first_frame;
use crate::quic::{Peer, PeerInfo};
use quinn::Connection;
use std::net::SocketAddr;
use std::time::Duration;

impl Peers {
    /// Opens a connection to one address. With `after`, only if it lasts longer than that, in Unix
    /// time.
    pub(super) async fn dial_address(
        &self,
        target: &Target,
        lane: Lane,
        address: SocketAddr,
        after: Option<Duration>,
    ) -> Result<Peer, CallError> {
        let failed =
            |e: &dyn std::fmt::Display| CallError::elsewhere(Code::Unavailable, e.to_string());
        let connecting = self.inner.endpoint.connect(address).map_err(|e| {
            match self.inner.endpoint.local_addr() {
                own if own.is_ipv4() && address.is_ipv6() => failed(&format_args!(
                    "this process listens on {own}, from where no IPv6 address can be reached"
                )),
                _ => failed(&e),
            }
        })?;
        let connection = CloseOnDrop::new(connecting.await.map_err(|e| lost(&e))?);
        let refuse = |refusal: Refusal| {
            connection.refuse(&refusal);
            failed(&refusal)
        };
        let (ours, our_end) = self.inner.endpoint.certified();
        let certified = certified(&connection.0).map_err(refuse)?;
        check_cluster(&certified.identity, &ours).map_err(refuse)?;
        target.check(&certified.identity).map_err(refuse)?;
        if after.is_some_and(|after| certified.not_after.min(our_end) <= after) {
            connection.0.close(reason::DONE, b"no certificate is newer");
            return Err(failed(&"no certificate is newer"));
        }
        let (hello, support) = match self.greet(&connection.0, lane).await {
            Ok(greeted) => greeted,
            // The error of the connection is more specific than that of the stream.
            Err(e) => return Err(connection.0.close_reason().map_or(e, |reason| lost(&reason))),
        };
        check_hello(&hello, &certified.identity).map_err(refuse)?;
        check_release(&hello, &support).map_err(refuse)?;
        let info = PeerInfo {
            identity: certified.identity,
            hello,
            remote: address,
            lane,
            dialled: true,
            not_before: certified.not_before,
            not_after: certified.not_after,
        };
        Ok(self.admit(connection.keep(), info, certified.grant, support, our_end, None))
    }

    /// Sends our hello, and receives that of the peer.
    async fn greet(
        &self,
        connection: &Connection,
        lane: Lane,
    ) -> Result<(Hello, Support), CallError> {
        let broken = |e: quinn::ConnectionError| lost(&e);
        let (send, receive) = connection.open_bi().await.map_err(broken)?;
        let (mut writer, mut reader) = (FrameWriter::new(send), FrameReader::new(receive));
        let header = CallHeader {
            kind: Greeting::KIND as u16,
            trace: TraceContext::default(),
            deadline_ms: None,
        };
        writer.push(Tag::Open, &(header, Greeting { lane, hello: self.inner.service.hello() }))?;
        writer.push(Tag::Item, &self.inner.service.support())?;
        writer.push_empty(Tag::ItemsEnd);
        writer.finish().await?;

        let hello: Hello = match reader.frame().await? {
            Some((Tag::Reply, payload)) => frame::read(&payload)?,
            Some((Tag::Error, payload)) => return Err(frame::read(&payload)?),
            _ => return Err(CallError::elsewhere(Code::Disconnected, "the peer sent no hello")),
        };
        Ok((hello, read_support(&mut reader).await?))
    }

    /// Accepts a connection. The hello must be its first call.
    pub(super) async fn welcome(&self, incoming: quinn::Incoming) -> Result<Peer, CallError> {
        let connecting = incoming.accept().map_err(|e| lost(&e))?;
        let connection = CloseOnDrop::new(connecting.await.map_err(|e| lost(&e))?);
        let refuse = |refusal: Refusal| {
            connection.refuse(&refusal);
            CallError::never(Code::Denied, refusal.to_string())
        };
        let (ours, our_end) = self.inner.endpoint.certified();
        let certified = certified(&connection.0).map_err(refuse)?;
        check_cluster(&certified.identity, &ours).map_err(refuse)?;
        let too_many = || Refusal::TooMany {
            peer: certified.identity.to_string(),
            max: self.inner.endpoint.connections_max(),
        };
        let counted =
            self.inner.opened.count(&certified.identity).ok_or_else(|| refuse(too_many()))?;
        let (send, receive) = connection.0.accept_bi().await.map_err(|e| lost(&e))?;
        let (mut writer, mut reader) = (FrameWriter::new(send), FrameReader::new(receive));
        let (header, request) = first_frame(&mut reader).await?;
        if header.kind != Kind::Hello as u16 {
            return Err(refuse(Refusal::NoHello(format!(
                "the first call must be a hello, not kind {}",
                header.kind
            ))));
        }
        let greeting: Greeting =
            frame::read(&request).map_err(|e| refuse(Refusal::NoHello(e.to_string())))?;
        check_hello(&greeting.hello, &certified.identity).map_err(refuse)?;
        let support = read_support(&mut reader).await?;
        check_release(&greeting.hello, &support).map_err(refuse)?;

        writer.push(Tag::Reply, &self.inner.service.hello())?;
        writer.push(Tag::Reply, &self.inner.service.support())?;
        writer.push_empty(Tag::Done);
        writer.finish().await?;

        let info = PeerInfo {
            identity: certified.identity,
            hello: greeting.hello,
            remote: unmapped(connection.0.remote_address()),
            lane: greeting.lane,
            dialled: false,
            not_before: certified.not_before,
            not_after: certified.not_after,
        };
        Ok(self.admit(connection.keep(), info, certified.grant, support, our_end, Some(counted)))
    }
}

/// A socket on `[::]` reports IPv4 peers as `::ffff:a.b.c.d`, which would not equal the address at
/// which they are dialled.
fn unmapped(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

/// Reads the frame after a hello. Further bytes in it are left for later versions.
async fn read_support(reader: &mut FrameReader) -> Result<Support, CallError> {
    match reader.frame().await? {
        Some((Tag::Item | Tag::Reply, payload)) => Ok(codec::take(&payload)?.0),
        _ => Ok(Support::default()),
    }
}

/// A connection during its handshake. It is closed if the handshake is cancelled or fails.
struct CloseOnDrop(Connection, bool);

impl CloseOnDrop {
    fn new(connection: Connection) -> Self {
        Self(connection, true)
    }

    fn refuse(&self, refusal: &Refusal) {
        let code = if matches!(refusal, Refusal::TooMany { .. }) {
            reason::TOO_MANY
        } else {
            reason::REFUSED
        };
        self.0.close(code, refusal.to_string().as_bytes());
    }

    fn keep(mut self) -> Connection {
        self.1 = false;
        self.0.clone()
    }
}

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        if self.1 {
            self.0.close(reason::REFUSED, b"the handshake was cancelled");
        }
    }
}
