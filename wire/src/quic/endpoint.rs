//! A UDP port for QUIC connections.

use super::Tls;
use super::congestion::CongestionConfig;
use super::duplication::{DuplicatingSocket, LOOK_EVERY, Traffic};
use super::frame::reason;
use crate::database::Grant;
use crate::env::{Env, Watched};
use crate::identity::Identity;
use beam_env::transmit::TransmitBy;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{AsyncUdpSocket, VarInt};
use rustls::pki_types::CertificateDer;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The TLS server name of all connections. Identities are in certificates, not in host names.
const SERVER_NAME: &str = "beam";

/// The default of quinn: the Ethernet MTU without IP and UDP headers.
const UDP_PAYLOAD_MIN: u16 = 1472;

/// The maximum UDP payload on loopback, in bytes. Above 6500, throughput collapses because of
/// segmentation offload.
const LOOPBACK_MTU: u16 = 6000;

/// The maximum number of queued incoming handshakes, and the buffer of each: 16 MiB together. That
/// is more than a cluster needs, and far below the default of quinn, which is 65,536 handshakes.
const INCOMING_MAX: usize = 256;
const INCOMING_BYTES_MAX: u64 = 64 << 10;

/// The number of packets that are acknowledged at once. A missing packet is reported immediately.
const ACK_AFTER: u32 = 8;

/// The timeout for closing: longer than any round trip.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Network settings of an endpoint.
#[derive(Clone, Debug)]
pub struct EndpointOptions {
    /// The receive window of a stream, in bytes. It bounds the memory for a slow reader.
    pub stream_window: u32,
    /// The receive window of a connection, in bytes.
    pub connection_window: u32,
    /// The maximum of unacknowledged bytes of a connection.
    pub send_window: u64,
    /// The interval of keep-alive packets on idle connections.
    pub keep_alive: Duration,
    /// A connection is closed if nothing was received for this long.
    pub idle_timeout: Duration,
    /// The initial estimate of the round trip. It determines how soon a lost first packet is sent
    /// again.
    pub initial_rtt: Duration,
    /// The upper limit of path MTU discovery, as UDP payload in bytes. 1452 fits Ethernet. Up to
    /// 6000 is faster on loopback and with jumbo frames; above 6500, throughput collapses because
    /// of segmentation offload.
    pub mtu_max: u16,
    /// The minimum congestion window, in bytes: bandwidth × round trip. Use it only with reserved
    /// bandwidth.
    pub window_floor: Option<u64>,
    /// The maximum number of concurrent streams that a peer may open on a connection.
    pub streams_max: u32,
    /// The maximum number of connections that one identity may have opened to this endpoint.
    pub connections_max: usize,
    /// The key for stateless resets, by which peers detect a restart immediately. It must stay the
    /// same over restarts.
    pub reset_key: [u8; 64],
}

/// An endpoint cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum EndpointError {
    /// The socket could not be opened.
    #[error("cannot open UDP port {address}: {source}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        source: std::io::Error,
    },
    /// The TLS configuration is not usable for QUIC.
    #[error("the TLS configuration is not usable for QUIC: {0}")]
    Tls(String),
    /// A new certificate is for another identity. Peers would reject it, because they know the
    /// running one from its hello.
    #[error(
        "the new certificate is for {found}, but this is {running}: issue one for the same name, \
         datacenter and roles, or restart"
    )]
    Identity {
        /// The identity in the new certificate.
        found: String,
        /// The identity of the endpoint.
        running: String,
    },
}

/// A UDP port for QUIC connections. Clones share it.
#[derive(Clone)]
pub struct Endpoint {
    shared: Arc<Shared>,
}

struct Shared {
    env: Env,
    quinn: quinn::Endpoint,
    socket: Arc<TransmitBy<DuplicatingSocket>>,
    address: SocketAddr,
    options: EndpointOptions,
    tls: Mutex<Current>,
    /// A watched value whose version counts the changes of `tls`.
    changes: Watched<()>,
}

/// The configuration of new connections.
struct Current {
    tls: Tls,
    grant: Arc<Grant>,
    client: quinn::ClientConfig,
}

impl Endpoint {
    /// Opens the port. Its tasks run in `env`.
    ///
    /// # Errors
    /// If the port cannot be opened, or the TLS configuration is unusable.
    pub fn open(
        env: &Env,
        bind: SocketAddr,
        tls: Tls,
        options: EndpointOptions,
    ) -> Result<Endpoint, EndpointError> {
        let reset_key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, &options.reset_key);
        let mut config = quinn::EndpointConfig::new(Arc::new(reset_key));
        let random = env.clone();
        config
            .rng_seed(Some(env.random()))
            .cid_generator(move || Box::new(ConnectionIds(random.clone())))
            .max_udp_payload_size(options.mtu_max.max(UDP_PAYLOAD_MIN))
            .map_err(|e| EndpointError::Tls(e.to_string()))?;
        let client = client_config(env, &tls, &options)?;
        let server = server_config(env, &tls, &options)?;
        let bound = |source| EndpointError::Bind { address: bind, source };
        let socket = Arc::new(TransmitBy(DuplicatingSocket::new(
            env.clone(),
            env.bind(bind).map_err(bound)?,
        )));
        let address = socket.local_addr().map_err(bound)?;
        let runtime = env.quinn_runtime();
        let quinn =
            quinn::Endpoint::new_with_abstract_socket(config, server, socket.clone(), runtime)
                .map_err(bound)?;
        let tls = Mutex::new(Current { grant: Arc::new(tls.grant()), tls, client });
        let changes = Watched::new(());
        Ok(Endpoint {
            shared: Arc::new(Shared {
                env: env.clone(),
                quinn,
                socket,
                address,
                options,
                tls,
                changes,
            }),
        })
    }

    /// The local address, with the assigned port.
    pub fn local_addr(&self) -> SocketAddr {
        self.shared.address
    }

    /// The certificate in use.
    pub fn tls(&self) -> Tls {
        self.shared.tls.lock().expect("assigning does not panic").tls.clone()
    }

    /// Replaces the certificate, the trusted roots and the revocations. Open connections stay,
    /// unless the certificate of the peer would be rejected now.
    ///
    /// # Errors
    /// If the TLS configuration is unusable, or of another identity. The old one stays in use.
    pub fn set_tls(&self, tls: Tls) -> Result<(), EndpointError> {
        let s = &self.shared;
        let (running, _) = self.certified();
        if tls.identity != running {
            return Err(EndpointError::Identity {
                found: tls.identity.to_string(),
                running: running.to_string(),
            });
        }
        let client = client_config(&s.env, &tls, &s.options)?;
        let server = server_config(&s.env, &tls, &s.options)?;
        s.quinn.set_server_config(server);
        let grant = Arc::new(tls.grant());
        *s.tls.lock().expect("assigning does not panic") = Current { tls, grant, client };
        s.changes.update(|()| {});
        Ok(())
    }

    pub(super) fn connections_max(&self) -> usize {
        self.shared.options.connections_max
    }

    /// The changes of the TLS configuration.
    pub(super) fn changes(&self) -> &Watched<()> {
        &self.shared.changes
    }

    /// Checks the certificate of an open connection against the current TLS configuration.
    pub(super) fn check(
        &self,
        certificate: &CertificateDer<'_>,
        dialled: bool,
    ) -> Result<(), String> {
        let check = self.shared.tls.lock().expect("assigning does not panic").tls.check.clone();
        check(certificate, dialled)
    }

    /// Closes all connections without waiting. Peers are notified if the process keeps running for
    /// a moment.
    pub fn close_now(&self, why: &str) {
        self.shared.quinn.close(reason::DONE, why.as_bytes());
    }

    /// Closes all connections, and waits until the peers are notified, for at most 500 ms.
    pub async fn close(&self, why: &str) {
        self.close_now(why);
        // Unreachable peers time out.
        let _ = self.shared.env.timeout(CLOSE_TIMEOUT, self.shared.quinn.wait_idle()).await;
    }

    /// The identity in our certificate, and when it expires.
    pub(super) fn certified(&self) -> (Identity, Duration) {
        let current = self.shared.tls.lock().expect("assigning does not panic");
        (current.tls.identity.clone(), current.tls.not_after)
    }

    pub(super) fn connect(
        &self,
        address: SocketAddr,
    ) -> Result<quinn::Connecting, quinn::ConnectError> {
        let config = self.shared.tls.lock().expect("assigning does not panic").client.clone();
        self.shared.quinn.connect_with(config, address, SERVER_NAME)
    }

    /// Watches a connection for lost packets and for bulk data, as long as it is open.
    pub(super) async fn watch_losses(&self, connection: &quinn::Connection) {
        let (socket, address) = (&self.shared.socket.0, connection.remote_address());
        let (mut before, mut shortest) = (quinn::ConnectionStats::default(), connection.rtt());
        loop {
            self.shared.env.sleep(LOOK_EVERY).await;
            let stats = connection.stats();
            if stats.path.lost_packets > before.path.lost_packets {
                socket.has_lost(address, connection.rtt());
            }
            shortest = shortest.min(connection.rtt());
            let traffic = Traffic {
                bytes: stats.udp_tx.bytes - before.udp_tx.bytes,
                packets: stats.udp_tx.datagrams - before.udp_tx.datagrams,
                lost_packets: stats.path.lost_packets - before.path.lost_packets,
                delay: connection.rtt() - shortest,
            };
            socket.has_sent(address, traffic);
            before = stats;
        }
    }

    pub(super) async fn accept(&self) -> Option<quinn::Incoming> {
        self.shared.quinn.accept().await
    }

    /// The databases that the certificate in use grants.
    pub fn grant(&self) -> Arc<Grant> {
        self.shared.tls.lock().expect("assigning does not panic").grant.clone()
    }
}

fn client_config(
    env: &Env,
    tls: &Tls,
    options: &EndpointOptions,
) -> Result<quinn::ClientConfig, EndpointError> {
    let mut client = rustls::ClientConfig::clone(&tls.client);
    // A resumed session would skip the verification of certificates, which may have expired since.
    client.resumption = rustls::client::Resumption::disabled();
    client.enable_early_data = false;
    let crypto =
        QuicClientConfig::try_from(client).map_err(|e| EndpointError::Tls(e.to_string()))?;
    let mut config = quinn::ClientConfig::new(Arc::new(crypto));
    let random = env.clone();
    config.transport_config(Arc::new(transport(options))).initial_dst_cid_provider(Arc::new(
        move || quinn::ConnectionId::new(&random.random::<20>()),
    ));
    Ok(config)
}

fn server_config(
    env: &Env,
    tls: &Tls,
    options: &EndpointOptions,
) -> Result<Option<quinn::ServerConfig>, EndpointError> {
    let Some(server) = &tls.server else { return Ok(None) };
    let mut server = rustls::ServerConfig::clone(server);
    server.send_tls13_tickets = 0;
    server.max_early_data_size = 0;
    let crypto =
        QuicServerConfig::try_from(server).map_err(|e| EndpointError::Tls(e.to_string()))?;
    let token_key =
        aws_lc_rs::hkdf::Salt::new(aws_lc_rs::hkdf::HKDF_SHA256, &[]).extract(&env.random::<64>());
    let mut config = quinn::ServerConfig::new(Arc::new(crypto), Arc::new(token_key));
    // Tokens for later connections would only save a round trip during an attack.
    let mut tokens = quinn::ValidationTokenConfig::default();
    tokens.sent(0);
    config
        .transport_config(Arc::new(transport(options)))
        .time_source(beam_env::runtime::time_source(env))
        .validation_token_config(tokens)
        .migration(false)
        .max_incoming(INCOMING_MAX)
        .incoming_buffer_size(INCOMING_BYTES_MAX)
        .incoming_buffer_size_total(INCOMING_BYTES_MAX * INCOMING_MAX as u64);
    Ok(Some(config))
}

fn transport(options: &EndpointOptions) -> quinn::TransportConfig {
    let mut discovery = quinn::MtuDiscoveryConfig::default();
    discovery.upper_bound(options.mtu_max);
    let mut acks = quinn::AckFrequencyConfig::default();
    // The loss of a last packet is detected earlier than with the default of 25 ms.
    acks.max_ack_delay(Some(Duration::from_millis(5)));
    // Few packets only acknowledge others: a small call would otherwise take twice as many.
    acks.ack_eliciting_threshold(ACK_AFTER.into());
    let idle = u32::try_from(options.idle_timeout.as_millis()).unwrap_or(u32::MAX);
    let mut transport = quinn::TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(options.streams_max.into())
        .max_concurrent_uni_streams(0u32.into())
        .datagram_receive_buffer_size(None)
        .stream_receive_window(options.stream_window.into())
        .receive_window(options.connection_window.into())
        .send_window(options.send_window)
        .keep_alive_interval(Some(options.keep_alive))
        .max_idle_timeout(Some(VarInt::from_u32(idle).into()))
        .initial_rtt(options.initial_rtt)
        .mtu_discovery_config(Some(discovery))
        .ack_frequency_config(Some(acks))
        .congestion_controller_factory(Arc::new(CongestionConfig {
            floor: options.window_floor.unwrap_or(0),
        }));
    transport
}

/// Random connection ids, from the random numbers of the environment.
struct ConnectionIds(Env);

impl quinn::ConnectionIdGenerator for ConnectionIds {
    fn generate_cid(&mut self) -> quinn::ConnectionId {
        quinn::ConnectionId::new(&self.0.random::<8>())
    }

    fn cid_len(&self) -> usize {
        8
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

impl EndpointOptions {
    /// For peers on the same network: smaller windows, and a low initial estimate of the round
    /// trip.
    pub fn lan(reset_key: [u8; 64]) -> Self {
        Self {
            stream_window: 2 << 20,
            connection_window: 16 << 20,
            send_window: 16 << 20,
            initial_rtt: Duration::from_millis(20),
            ..Self::wan(reset_key)
        }
    }

    /// Uses larger packets if `address` is on loopback, because then all peers are, too.
    pub fn at(self, address: SocketAddr) -> Self {
        if address.ip().is_loopback() { Self { mtu_max: LOOPBACK_MTU, ..self } } else { self }
    }

    /// For peers anywhere: the windows allow 1 Gbit/s with a round trip of 130 ms.
    pub fn wan(reset_key: [u8; 64]) -> Self {
        Self {
            stream_window: 16 << 20,
            connection_window: 32 << 20,
            send_window: 32 << 20,
            // A peer is considered dead after 4 unanswered keep-alives. With less, a stalled
            // machine would look dead.
            keep_alive: Duration::from_secs(1),
            idle_timeout: Duration::from_secs(4),
            initial_rtt: Duration::from_millis(100),
            mtu_max: 1452,
            window_floor: None,
            streams_max: 1024,
            connections_max: 1024,
            reset_key,
        }
    }
}
