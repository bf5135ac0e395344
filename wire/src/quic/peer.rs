//! A connection, and the checked identity of its peer.

use super::Lane;
use super::call::{CallOptions, Caller};
use super::frame::{FrameError, reason};
use super::peers::{Lifetime, Neighbour, Start};
use super::principal::principal_of;
use super::untyped::{self, AfterRequest, Items, Replies};
use crate::codec;
use crate::database::{Grant, Principal};
use crate::env::Env;
use crate::error::{CallError, Code};
use crate::identity::Identity;
use crate::message::Call;
use crate::message::hello::Hello;
use crate::message::support::Support;
use crate::message::tagged::Encoded;
use bytes::Bytes;
use futures::future::BoxFuture;
use quinn::{Connection, ConnectionError};
use rustls::pki_types::CertificateDer;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use x509_parser::extensions::GeneralName;

/// The peer of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    /// The identity in its certificate.
    pub identity: Identity,
    /// The hello of the peer, which was checked against the certificate.
    pub hello: Hello,
    /// The address of the peer.
    pub remote: SocketAddr,
    /// The purpose of the connection.
    pub lane: Lane,
    /// True for an outgoing connection, false for an incoming one.
    pub dialled: bool,
    /// The start of the validity of its certificate, in Unix time.
    pub not_before: Duration,
    /// When its certificate expires, in Unix time. The connection is closed then.
    pub not_after: Duration,
}

/// An open connection, ready for calls. Clones share it.
#[derive(Clone)]
pub struct Peer {
    env: Env,
    connection: Connection,
    info: Arc<PeerInfo>,
    grant: Arc<Grant>,
    support: Arc<Support>,
    lifetime: Arc<Lifetime>,
    /// Set if the other end of the connection is in this process, and belongs to the same node.
    pub(super) neighbour: Option<Arc<Neighbour>>,
    /// Where such a node begins to serve a call.
    start: Start,
}

impl Peer {
    pub(super) fn new(
        env: Env,
        connection: Connection,
        info: PeerInfo,
        grant: Grant,
        support: Support,
        lifetime: Lifetime,
    ) -> Self {
        Self {
            env,
            connection,
            info: Arc::new(info),
            grant: Arc::new(grant),
            support: Arc::new(support),
            lifetime: Arc::new(lifetime),
            neighbour: None,
            start: Start::OnCaller,
        }
    }

    pub(super) fn lifetime(&self) -> &Lifetime {
        &self.lifetime
    }

    /// The identity and address of the peer.
    pub fn info(&self) -> &PeerInfo {
        &self.info
    }

    pub(super) fn shared_info(&self) -> &Arc<PeerInfo> {
        &self.info
    }

    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Starts a streaming call.
    ///
    /// # Errors
    /// If the connection is lost or the deadline is exceeded.
    pub async fn call<C: Call>(
        &self,
        request: &C,
        options: CallOptions,
    ) -> Result<Caller<C>, CallError> {
        self.open(Encoded::of(request), Caller::<C>::after_request(), options)
            .await
            .map(Caller::new)
    }

    /// Starts a call on streams in memory, or else on the connection.
    fn open(
        &self,
        mut request: Encoded,
        after: AfterRequest,
        options: CallOptions,
    ) -> BoxFuture<'_, Result<(Items, Replies), CallError>> {
        Box::pin(async move {
            self.support.narrow(&mut request)?;
            let (in_memory, callee) =
                self.neighbour.as_ref().and_then(|neighbour| neighbour.open(self)).unzip();
            let streams = async {
                if let Some(streams) = in_memory {
                    return Ok(streams);
                }
                let (send, receive) = self.connection.open_bi().await.map_err(FrameError::Lost)?;
                Ok((send.into(), receive.into()))
            };
            let opened = untyped::open(&self.env, streams, request, after, options).await?;
            callee.into_iter().for_each(|callee| callee.start(self.start));
            Ok(opened)
        })
    }

    /// Makes a call with exactly one reply, and returns it.
    ///
    /// # Errors
    /// The error of the peer; or if the connection is lost or the deadline is exceeded.
    pub async fn ask<C: Call>(
        &self,
        request: &C,
        deadline: Instant,
    ) -> Result<C::Reply, CallError> {
        Ok(codec::decode(&self.ask_encoded(Encoded::of(request), deadline).await?)?)
    }

    /// Whether the connection is closed.
    pub fn is_closed(&self) -> bool {
        self.connection.close_reason().is_some()
    }

    /// Waits until the connection is closed.
    pub async fn closed(&self) {
        self.connection.closed().await;
    }

    /// The estimated round trip.
    pub fn rtt(&self) -> Duration {
        self.connection.rtt()
    }

    /// The number of datagrams that have arrived, also those that only acknowledge others. While it
    /// grows, the peer runs and its packets get through.
    pub fn datagrams_received(&self) -> u64 {
        self.connection.stats().udp_rx.datagrams
    }

    /// The number of our packets that the peer has acknowledged. While it grows, packets get
    /// through in both directions.
    pub fn packets_acknowledged(&self) -> u64 {
        super::congestion::acknowledged(&self.connection).packets
    }

    /// Closes the connection, which ends all its calls. The peer receives `why`.
    pub fn close(&self, why: &str) {
        self.connection.close(reason::DONE, why.as_bytes());
    }

    /// The databases that the certificate of the peer grants.
    pub fn grant(&self) -> &Arc<Grant> {
        &self.grant
    }

    /// The calls and options that the peer serves.
    pub fn support(&self) -> &Arc<Support> {
        &self.support
    }

    /// The certificate of the peer, as [`CheckAgain`](super::CheckAgain) gets it.
    pub fn certificate(&self) -> Option<CertificateDer<'static>> {
        certificate(self.connection()).ok()
    }

    /// The same peer for calls that may be hedged. If it is in this process, it cannot hold up
    /// their caller by blocking.
    pub fn for_hedged_calls(self) -> Peer {
        Peer { start: Start::InTask, ..self }
    }

    /// Starts a call without items, and returns its encoded replies.
    pub async fn call_encoded(
        &self,
        request: Encoded,
        deadline: Instant,
    ) -> Result<Replies, CallError> {
        Ok(self
            .open(request, AfterRequest::Nothing, CallOptions { deadline: Some(deadline) })
            .await?
            .1)
    }

    /// As [`Peer::ask`], on encoded messages.
    pub fn ask_encoded(
        &self,
        request: Encoded,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Bytes, CallError>> {
        Box::pin(async move {
            let kind = request.kind;
            let wrong_count = |what| {
                CallError::never(
                    Code::Invalid,
                    format!("the peer sent {what} to {kind:?}, instead of one"),
                )
            };
            let mut replies = self.call_encoded(request, deadline).await?;
            let reply = replies.receive().await?.ok_or_else(|| wrong_count("no reply"))?;
            match replies.receive().await? {
                None => Ok(reply),
                Some(_) => Err(wrong_count("more than one reply")),
            }
        })
    }

    /// The size of those packets.
    pub fn bytes_acknowledged(&self) -> u64 {
        super::congestion::acknowledged(&self.connection).bytes
    }

    /// The number of packets that were sent, and of those that were lost. Probes of the path's MTU
    /// are not counted as lost.
    pub fn packets_sent_and_lost(&self) -> (u64, u64) {
        let path = self.connection.stats().path;
        (path.sent_packets, path.lost_packets)
    }
}

impl std::fmt::Debug for Peer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Peer({} at {}, {:?})", self.info.identity, self.info.remote, self.info.lane)
    }
}

/// The relevant parts of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Certified {
    pub identity: Identity,
    pub grant: Grant,
    /// In Unix time.
    pub not_before: Duration,
    /// In Unix time.
    pub not_after: Duration,
}

/// Why a peer is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("no certificate was sent")]
    NoCertificate,
    #[error("malformed certificate: {0}")]
    Unreadable(String),
    #[error("the certificate has {0} URIs instead of one")]
    Uris(usize),
    #[error("the certificate has no valid identity: {0}")]
    NoIdentity(String),
    #[error("wrong cluster: the certificate is of {theirs}, expected {ours}")]
    Cluster { theirs: String, ours: String },
    #[error("{what} mismatch: the hello has {said}, but the certificate has {certified}")]
    Mismatch { what: &'static str, said: String, certified: String },
    #[error("wrong node: found {found}, expected {wanted}")]
    Other { found: String, wanted: String },
    #[error(
        "{name} runs Beam {software:.40}, and this version works only with 0.3.0 and later: \
         upgrade the cluster and its programs to 0.3.0 first, or stop them and upgrade all at once"
    )]
    TooOld { name: String, software: String },
    #[error("invalid handshake: {0}")]
    NoHello(String),
    #[error(
        "{peer} has {max} connections to this node, which is the limit: share one client in each \
         process, close those that are not needed, or issue more certificates"
    )]
    TooMany { peer: String, max: usize },
}

/// Reads the certificate that the TLS handshake has verified.
pub(super) fn certified(connection: &Connection) -> Result<Certified, Refusal> {
    read_certificate(&certificate(connection)?)
}

/// The certificate of the peer, followed by the intermediate certificates that it sent.
pub(super) fn certificate(connection: &Connection) -> Result<CertificateDer<'static>, Refusal> {
    let identity = connection.peer_identity().ok_or(Refusal::NoCertificate)?;
    let chain =
        identity.downcast::<Vec<CertificateDer<'static>>>().map_err(|_| Refusal::NoCertificate)?;
    if chain.is_empty() {
        return Err(Refusal::NoCertificate);
    }
    Ok(chain.iter().flat_map(|one| one.iter().copied()).collect::<Vec<u8>>().into())
}

pub(super) fn read_certificate(der: &CertificateDer<'_>) -> Result<Certified, Refusal> {
    let unreadable = |e: &dyn std::fmt::Display| Refusal::Unreadable(e.to_string());
    let (_, certificate) = x509_parser::parse_x509_certificate(der).map_err(|e| unreadable(&e))?;
    let names = certificate.subject_alternative_name().map_err(|e| unreadable(&e))?;
    let names = names.map(|names| names.value.general_names.as_slice()).unwrap_or_default();
    let uris: Vec<&str> = names
        .iter()
        .filter_map(|name| if let GeneralName::URI(uri) = name { Some(*uri) } else { None })
        .collect();
    let [uri] = uris[..] else { return Err(Refusal::Uris(uris.len())) };
    let of_uri = uri.parse::<Principal>().map_err(|e| Refusal::NoIdentity(e.to_string()))?;
    let Principal { identity, grant } = principal_of(&certificate, of_uri);
    let unix = |seconds: i64| Duration::from_secs(u64::try_from(seconds).unwrap_or(0));
    let validity = certificate.validity();
    let (not_before, not_after) =
        (unix(validity.not_before.timestamp()), unix(validity.not_after.timestamp()));
    Ok(Certified { identity, grant, not_before, not_after })
}

/// Checks that the peer is of the same cluster.
pub(super) fn check_cluster(certified: &Identity, ours: &Identity) -> Result<(), Refusal> {
    if certified.cluster() == ours.cluster() {
        return Ok(());
    }
    Err(Refusal::Cluster {
        theirs: certified.cluster().to_string(),
        ours: ours.cluster().to_string(),
    })
}

/// Checks a hello against the certificate.
pub(super) fn check_hello(said: &Hello, certified: &Identity) -> Result<(), Refusal> {
    let compare = |what, said: &str, certified: &str| {
        if said == certified {
            return Ok(());
        }
        Err(Refusal::Mismatch { what, said: said.to_owned(), certified: certified.to_owned() })
    };
    compare("cluster", said.cluster.as_str(), certified.cluster().as_str())?;
    compare("name", said.name.as_str(), certified.name().as_str())?;
    let datacenter =
        |name: Option<&crate::Name>| name.map_or("none", crate::Name::as_str).to_owned();
    compare(
        "datacenter",
        &datacenter(said.datacenter.as_ref()),
        &datacenter(certified.datacenter()),
    )?;
    let mut roles = said.roles.clone();
    roles.sort_unstable();
    let mut certified_roles = certified.role_names();
    certified_roles.sort_unstable();
    compare("roles", &roles.join("."), &certified_roles.join("."))
}

/// Refuses a program before 0.3.0. A node that is held at a lower command format still lists the
/// calls of that release, and a client of that release lists none of them.
pub(super) fn check_release(hello: &Hello, support: &Support) -> Result<(), Refusal> {
    const FORMAT_OF_RELEASE: u16 = 5;
    if hello.format >= FORMAT_OF_RELEASE || support.has(crate::message::Kind::NodeVitals) {
        return Ok(());
    }
    Err(Refusal::TooOld { name: hello.name.to_string(), software: hello.software.clone() })
}

/// The error for a lost connection. `Code::Denied` if one side rejected the other, rather than
/// being unreachable.
pub(super) fn lost(e: &ConnectionError) -> CallError {
    // RFC 9001, section 4.8: 0x100 plus the TLS alert.
    let is_tls = |code: u64| (0x100..0x200).contains(&code);
    match e {
        ConnectionError::ApplicationClosed(close) if close.error_code == reason::REFUSED => {
            CallError::elsewhere(
                Code::Denied,
                format!(
                    "the peer rejected the connection: {}",
                    String::from_utf8_lossy(&close.reason)
                ),
            )
        }
        ConnectionError::ApplicationClosed(close) if close.error_code == reason::TOO_MANY => {
            CallError::elsewhere(Code::Overloaded, String::from_utf8_lossy(&close.reason))
        }
        ConnectionError::ConnectionClosed(close) if is_tls(close.error_code.into()) => {
            let why = tls_fault(close.error_code.into());
            CallError::elsewhere(
                Code::Denied,
                format!("the peer rejected our certificate: {why} ({close})"),
            )
        }
        ConnectionError::TransportError(error) if is_tls(error.code.into()) => {
            let why = tls_fault(error.code.into());
            CallError::elsewhere(
                Code::Denied,
                format!("the certificate of the peer was rejected: {why} ({error})"),
            )
        }
        _ => FrameError::Lost(e.clone()).into(),
    }
}

/// The meaning of a TLS alert (RFC 8446, section 6) about a certificate.
fn tls_fault(code: u64) -> &'static str {
    match code - 0x100 {
        44 => "it was revoked",
        45 => "it has expired or is not valid yet",
        46 => "it has no valid identity of this cluster",
        48 => "it is signed by a certificate authority that is not in ca.pem",
        116 => "it is missing",
        120 => "the peers have no common protocol version",
        _ => "it is invalid",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(uri: &str) -> Identity {
        uri.parse().unwrap()
    }

    #[test]
    fn a_hello_must_match_the_certificate() {
        let certified = identity("spiffe://beam/dc/va/node/log-va/role/log.view");
        let truth = Hello::of(&certified, 1);
        assert_eq!(check_hello(&truth, &certified), Ok(()));
        let name = |text| crate::Name::new(text).unwrap();
        for lie in [
            Hello { cluster: name("other"), ..truth.clone() },
            Hello { name: name("log-or"), ..truth.clone() },
            Hello { datacenter: Some(name("or")), ..truth.clone() },
            Hello { datacenter: None, ..truth.clone() },
            Hello { roles: vec!["api".into()], ..truth.clone() },
            Hello { roles: vec![], ..truth.clone() },
        ] {
            assert!(
                matches!(check_hello(&lie, &certified), Err(Refusal::Mismatch { .. })),
                "{lie:?}"
            );
        }
        let client = identity("spiffe://beam/client/ann/role/writer");
        assert_eq!(check_hello(&Hello::of(&client, 1), &client), Ok(()));
        assert!(check_hello(&truth, &client).is_err());
    }

    #[test]
    fn another_cluster_is_rejected() {
        let (a, b) = (
            identity("spiffe://a/client/ann/role/writer"),
            identity("spiffe://b/client/ann/role/writer"),
        );
        assert_eq!(check_cluster(&a, &a), Ok(()));
        assert_eq!(
            check_cluster(&a, &b),
            Err(Refusal::Cluster { theirs: "a".into(), ours: "b".into() })
        );
    }
}
