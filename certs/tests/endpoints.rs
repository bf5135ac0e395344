//! Certificates between QUIC endpoints, in simulation: invalid ones are rejected within seconds,
//! with a specific error on both sides, and valid ones expire and are renewed.

use beam_certs::{Authority, Credentials, Revocations, Revoked, days};
use beam_wire::database::Grant;
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::hello::Hello;
use beam_wire::message::log::LogTail;
use beam_wire::quic::{Endpoint, EndpointOptions, Incoming, Lane, Peers, Service, Target, Tls};
use beam_wire::{CallError, Code, Identity, Name, Role};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// The timeout for connecting to one address.
const AT_ONCE: Duration = Duration::from_secs(2);

const MINUTE: Duration = Duration::from_secs(60);

struct Greeter(Identity);

impl Service for Greeter {
    fn hello(&self) -> Hello {
        Hello::of(&self.0, 1)
    }

    fn serve(&self, call: Incoming) -> Pin<Box<dyn Future<Output = Result<(), CallError>> + Send>> {
        Box::pin(async move {
            Err(CallError::never(Code::UnknownKind, format!("{:?} is not served", call.kind)))
        })
    }
}

/// A simulated node.
struct Host {
    env: Env,
    peers: Peers,
    address: SocketAddr,
}

impl Host {
    fn start(world: &SimWorld, name: &str, tls: Tls) -> Host {
        let env = world.env(name);
        let address = SocketAddr::from(([10, 0, 0, name.as_bytes()[0]], 7101));
        let identity = tls.identity.clone();
        let endpoint = Endpoint::open(&env, address, tls, EndpointOptions::lan([7; 64])).unwrap();
        let peers = Peers::start(env.clone(), endpoint, Arc::new(Greeter(identity)));
        Host { env, peers, address }
    }

    /// Connects to `to`, and expects the node `wanted`.
    async fn dial(&self, to: &Host, wanted: &str) -> Result<beam_wire::quic::Peer, CallError> {
        let target = Target {
            node: Some(name(wanted)),
            datacenter: None,
            role: None,
            addresses: vec![to.address.into()],
        };
        let before = self.env.now();
        let dialled = self.peers.peer(&target, Lane::Calls).await;
        assert!(self.env.now() - before < AT_ONCE, "it took {:?}", self.env.now() - before);
        dialled
    }

    async fn rejected(&self, to: &Host, wanted: &str, sentences: &[&str]) {
        let error = self.dial(to, wanted).await.unwrap_err();
        assert_eq!(error.code, Code::Denied, "{error}");
        for sentence in sentences {
            assert!(error.message.contains(sentence), "{error} does not contain {sentence:?}");
        }
        self.env.sleep(Duration::from_secs(1)).await;
        assert!(self.peers.connections().is_empty() && to.peers.connections().is_empty());
    }
}

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn node(cluster: &str, node: &str) -> Identity {
    Identity::node(name(cluster), name("va"), name(node), vec![Role::Log])
}

fn authority(world: &SimWorld, cluster: &str) -> Authority {
    Authority::create(&world.env("authority"), &name(cluster), days(10)).unwrap()
}

fn issue(world: &SimWorld, authority: &Authority, who: &str, lifetime: Duration) -> Credentials {
    let identity = node(authority.cluster().as_str(), who);
    authority.issue(&world.env("authority"), &identity, lifetime).unwrap()
}

fn host(world: &SimWorld, authority: &Authority, who: &str, lifetime: Duration) -> Host {
    Host::start(world, who, issue(world, authority, who, lifetime).tls(&world.env(who)).unwrap())
}

#[test]
fn valid_certificates_are_accepted_for_their_node_only() {
    SimWorld::run(1, async |world| {
        let authority = authority(&world, "beam");
        let (a, b) =
            (host(&world, &authority, "a", days(1)), host(&world, &authority, "b", days(1)));
        let peer = a.dial(&b, "b").await.unwrap();
        assert_eq!(peer.info().identity, node("beam", "b"));
        // DNS returned the address of a for c.
        let error = b.dial(&a, "c").await.unwrap_err();
        assert!(
            error
                .message
                .contains("wrong node: found spiffe://beam/dc/va/node/a/role/log, expected node c"),
            "{error}"
        );
    });
}

#[test]
fn another_certificate_authority_is_reported() {
    SimWorld::run(2, async |world| {
        let good = host(&world, &authority(&world, "beam"), "good", days(1));
        let bad = host(&world, &authority(&world, "beam"), "bad", days(1));
        let why = "it is signed by a certificate authority that is not in ca.pem";
        good.rejected(&bad, "bad", &["the certificate of the peer was rejected", why]).await;
        bad.rejected(&good, "good", &["the certificate of the peer was rejected", why]).await;
    });
}

#[test]
fn an_expired_certificate_is_reported() {
    SimWorld::run(3, async |world| {
        let authority = authority(&world, "beam");
        let good = host(&world, &authority, "good", days(5));
        let bad = host(&world, &authority, "bad", Duration::from_secs(60));
        good.env.sleep(Duration::from_secs(120)).await;
        let why = "it has expired or is not valid yet";
        good.rejected(&bad, "bad", &["the certificate of the peer was rejected", why]).await;
        bad.rejected(&good, "good", &["the peer rejected our certificate", why]).await;
    });
}

#[test]
fn another_cluster_is_rejected_even_if_its_root_is_trusted() {
    SimWorld::run(4, async |world| {
        let dir = tempfile::tempdir().unwrap();
        let both = |authority: &Authority, who: &str, roots: &str| {
            let dir = dir.path().join(who);
            issue(&world, authority, who, days(1)).save(&dir).unwrap();
            std::fs::write(dir.join("ca.pem"), roots).unwrap();
            Host::start(
                &world,
                who,
                Credentials::load(&dir, who).unwrap().tls(&world.env(who)).unwrap(),
            )
        };
        let (ours, theirs) = (authority(&world, "beam"), authority(&world, "other"));
        let root = |authority: &Authority| {
            let dir = dir.path().join(authority.cluster().as_str());
            authority.save(&dir).unwrap();
            std::fs::read_to_string(dir.join("ca.pem")).unwrap()
        };
        let roots = root(&ours) + &root(&theirs);
        let (good, bad) = (both(&ours, "good", &roots), both(&theirs, "bad", &roots));
        good.rejected(
            &bad,
            "bad",
            &["the certificate of the peer was rejected", "is of cluster other, expected beam"],
        )
        .await;
        bad.rejected(
            &good,
            "good",
            &["the certificate of the peer was rejected", "is of cluster beam, expected other"],
        )
        .await;
    });
}

#[test]
fn connections_end_when_the_certificate_expires() {
    SimWorld::run(5, async |world| {
        let authority = authority(&world, "beam");
        let (a, b) =
            (host(&world, &authority, "a", days(5)), host(&world, &authority, "b", 10 * MINUTE));
        let peer = a.dial(&b, "b").await.unwrap();
        a.env.sleep(9 * MINUTE).await;
        assert!(!peer.is_closed());

        // After a renewal, existing connections stay open until the old certificate expires.
        let renewed = issue(&world, &authority, "b", days(1)).tls(&b.env).unwrap();
        b.peers.endpoint().set_tls(renewed).unwrap();
        assert!(!peer.is_closed());
        a.env.sleep(2 * MINUTE).await;
        assert!(peer.is_closed());
        let peer = a.dial(&b, "b").await.unwrap();
        a.env.sleep(10 * MINUTE).await;
        assert!(!peer.is_closed());
    });
}

#[test]
fn certificates_are_reproducible_in_simulation() {
    let made = |seed| {
        SimWorld::run(seed, async |world| {
            let authority = authority(&world, "beam");
            let issued = issue(&world, &authority, "a", days(1));
            (issued.certificate().clone(), issued.roots().to_vec())
        })
    };
    assert_eq!(made(6), made(6));
    assert_ne!(made(6).0, made(7).0);
}

#[test]
fn a_connection_is_replaced_once_a_certificate_is_newer() {
    SimWorld::run(8, async |world| {
        let authority = authority(&world, "beam");
        let (a, b) =
            (host(&world, &authority, "a", days(5)), host(&world, &authority, "b", 30 * MINUTE));
        let old = a.dial(&b, "b").await.unwrap();
        let ends = |peer: &beam_wire::quic::Peer| peer.info().not_after;
        a.env.sleep(21 * MINUTE).await;
        // The other side has no newer certificate yet. Calls go on.
        assert_eq!(ends(&a.dial(&b, "b").await.unwrap()), ends(&old));
        a.env.sleep(MINUTE).await;
        assert_eq!(a.peers.connections().len(), 1);
        b.peers
            .endpoint()
            .set_tls(issue(&world, &authority, "b", days(1)).tls(&b.env).unwrap())
            .unwrap();
        for _ in 0..7 {
            a.dial(&b, "b").await.unwrap();
            a.env.sleep(MINUTE).await;
        }
        let new = a.dial(&b, "b").await.unwrap();
        assert!(ends(&new) > ends(&old) && !old.is_closed());
        a.env.sleep(2 * MINUTE).await;
        assert!(old.is_closed() && !new.is_closed());
    });
}

#[test]
fn a_withdrawn_root_ends_its_connections() {
    SimWorld::run(9, async |world| {
        let directory = tempfile::tempdir().unwrap();
        let (old, mut new) = (authority(&world, "beam"), authority(&world, "beam"));
        let alone = issue(&world, &new, "a", days(1));
        new.trust_also(&old).unwrap();
        // Has both roots, and a certificate of the new one; b and c have certificates of the old
        // one and the new one.
        let a = host(&world, &new, "a", days(1));
        let with_both = |who: &str, authority: &Authority| {
            let dir = directory.path().join(who);
            issue(&world, &new, who, days(1)).save(&dir).unwrap();
            issue(&world, authority, who, days(1)).save(&dir).unwrap();
            Host::start(
                &world,
                who,
                Credentials::load(&dir, who).unwrap().tls(&world.env(who)).unwrap(),
            )
        };
        let (b, c) = (with_both("b", &old), with_both("c", &new));
        let (to_b, to_c) = (a.dial(&b, "b").await.unwrap(), a.dial(&c, "c").await.unwrap());
        a.peers.endpoint().set_tls(alone.tls(&a.env).unwrap()).unwrap();
        a.env.sleep(Duration::from_secs(1)).await;
        assert!(to_b.is_closed() && !to_c.is_closed());
    });
}

#[test]
fn a_revoked_certificate_ends_its_connections_and_gets_no_new_ones() {
    SimWorld::run(10, async |world| {
        let authority = authority(&world, "beam");
        let mut credentials = issue(&world, &authority, "a", days(1));
        let a = Host::start(&world, "a", credentials.tls(&world.env("a")).unwrap());
        let (b, c) =
            (host(&world, &authority, "b", days(1)), host(&world, &authority, "c", days(1)));
        let (from_b, to_c) = (b.dial(&a, "a").await.unwrap(), a.dial(&c, "c").await.unwrap());
        let revoke = |authority: &Authority, who: &str| {
            let mut list = Revocations::default();
            list.add([authority.revoke(&a.env, Revoked::Name(name(who))).unwrap()]);
            list
        };
        // Somebody else signed that c is revoked.
        assert!(
            !credentials.revoke(&a.env, &revoke(&self::authority(&world, "beam"), "c")).unwrap()
        );
        assert!(credentials.revoke(&a.env, &revoke(&authority, "b")).unwrap());
        a.peers.endpoint().set_tls(credentials.tls(&a.env).unwrap()).unwrap();
        a.env.sleep(Duration::from_secs(1)).await;
        assert!(from_b.is_closed() && !to_c.is_closed());
        let error = b.dial(&a, "a").await.unwrap_err();
        assert!(
            error.message.contains("the peer rejected our certificate: it was revoked"),
            "{error}"
        );
        // The owner of the name gets a new certificate.
        b.peers
            .endpoint()
            .set_tls(issue(&world, &authority, "b", days(1)).tls(&b.env).unwrap())
            .unwrap();
        b.env.sleep(Duration::from_secs(1)).await;
        b.dial(&a, "a").await.unwrap();
    });
}

#[test]
fn a_new_certificate_must_be_of_the_same_identity() {
    SimWorld::run(11, async |world| {
        let authority = authority(&world, "beam");
        let (a, b) =
            (host(&world, &authority, "a", days(1)), host(&world, &authority, "b", days(1)));
        let identity = Identity::node(name("beam"), name("va"), name("a"), vec![Role::View]);
        let view = authority.issue(&a.env, &identity, days(1)).unwrap().tls(&a.env).unwrap();
        let refused = a.peers.endpoint().set_tls(view).unwrap_err().to_string();
        assert!(
            refused.contains("is for spiffe://beam/dc/va/node/a/role/view, but this is"),
            "{refused}"
        );
        a.dial(&b, "b").await.unwrap();
    });
}

#[test]
fn a_node_sees_the_databases_of_a_client_and_of_its_next_certificate() {
    SimWorld::run(12, async |world| {
        let authority = authority(&world, "beam");
        let node = host(&world, &authority, "a", days(1));
        let tls = |databases: &str, lifetime| {
            let principal =
                format!("spiffe://beam/client/c/role/admin{databases}").parse().unwrap();
            authority.issue_to(&node.env, &principal, lifetime).unwrap().tls(&node.env).unwrap()
        };
        let client = Host::start(&world, "c", tls("/databases/shop", days(2)));
        let ask = async || {
            let peer = client.dial(&node, "a").await.unwrap();
            peer.ask(&LogTail { linearizable: false, forwarded: false }, client.env.now() + AT_ONCE)
                .await
                .unwrap_err()
        };
        let denied = ask().await;
        assert_eq!(denied.code, Code::Denied);
        assert!(denied.message.contains("its certificate is only for database `shop`"), "{denied}");

        // The new certificate ends earlier, so only its databases are a reason for a new
        // connection.
        client.peers.endpoint().set_tls(tls("", days(1))).unwrap();
        assert_eq!(*client.peers.endpoint().grant(), Grant::All);
        client.env.sleep(Duration::from_secs(1)).await;
        assert_eq!(ask().await.message, "LogTail is not served");
    });
}
