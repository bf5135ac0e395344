//! The transport: calls over QUIC, with mutual authentication by certificates.
//!
//! An [`Endpoint`] is a UDP port, and [`Peers`] the pool of its connections. A [`Peer`] is a
//! connection whose handshake is complete. [`Peer::call`] makes a call, and a [`Service`] serves
//! those of peers, in both directions on the same connection.
//!
//! A call is one bidirectional stream of frames. Dropping a [`Caller`] cancels the call: the stream
//! is reset in both directions, and the handler is dropped at its next await.
//!
//! Guarantees:
//! - no call is served before the certificate, cluster, name, datacenter and roles of the peer were
//!   checked, and none that [`crate::message::allow`] does not permit;
//! - a connection to a named node requires a certificate for that name, whatever DNS returned;
//! - lengths are checked before memory is allocated, and nothing but its options may follow a
//!   request;
//! - a partial request is never taken for a complete one;
//! - a connection is closed within a minute after the certificate of either side has expired, and
//!   at once when that of the peer is revoked or its root is no longer trusted;
//! - it is replaced before it ends, once either side has a newer certificate;
//! - no address can take all slots for handshakes, and no peer the memory for requests.

pub mod call;
mod congestion;
pub mod directory;
pub mod dispatch;
mod duplication;
pub mod endpoint;
mod frame;
pub mod fuzzing;
pub mod peer;
pub mod peers;
mod pipe;
pub mod principal;
pub mod serve;
mod stream;
pub mod untyped;

pub use call::{CallOptions, Caller, ItemWriter, ReplyReader};
pub use directory::{Directory, DirectoryOptions, DiscoveryError, NodeAddress};
pub use endpoint::{Endpoint, EndpointError, EndpointOptions};
pub use frame::{FRAME_BYTES_MAX, REPLY_BYTES_MAX, TraceContext};
pub use peer::{Peer, PeerInfo};
pub use peers::{OwnNode, Peers, Target};
pub use serve::{Handle, Incoming, ItemReader, ReplyWriter, Service};

pub use crate::message::hello::Lane;

use crate::Identity;
use std::sync::Arc;
use std::time::Duration;

/// The TLS configuration of an endpoint, with ALPN `beam/1`. `beam-certs` creates it from files.
#[derive(Clone)]
pub struct Tls {
    /// For outgoing connections. It must verify the certificate of the peer, and present our own.
    pub client: Arc<rustls::ClientConfig>,
    /// For incoming connections, with mandatory client certificates; none for clients, which accept
    /// no connections.
    pub server: Option<Arc<rustls::ServerConfig>>,
    /// The identity in our certificate.
    pub identity: Identity,
    /// The start of the validity of our certificate, in Unix time.
    pub not_before: Duration,
    /// When our certificate expires, in Unix time.
    pub not_after: Duration,
    /// Checks the certificate of a peer again, as the handshake did.
    pub check: Arc<CheckAgain>,
}

/// Checks a certificate that was valid when its connection was opened: its root may not be trusted
/// any more, or it was revoked. If the peer sent intermediate certificates, their bytes follow
/// those of its own certificate.
/// The second argument is true if we opened the connection. The error is a reason for people.
pub type CheckAgain =
    dyn Fn(&rustls::pki_types::CertificateDer<'_>, bool) -> Result<(), String> + Send + Sync;
