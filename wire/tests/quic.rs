//! Calls and connections over UDP on this machine.

mod common;

use beam_certs::{Authority, days};
use beam_wire::env::Env;
use beam_wire::env::sim::SimDns;
use beam_wire::ids::LogIndex;
use beam_wire::message::Kind;
use beam_wire::message::api::ApiStatus;
use beam_wire::message::hello::{Greeting, Hello};
use beam_wire::message::log::{LogInfo, LogTail, Proposal, Proposals};
use beam_wire::message::request::{ApiEvaluate, QueryBody};
use beam_wire::message::view::{ViewStatus, ViewVerdict};
use beam_wire::quic::{CallOptions, FRAME_BYTES_MAX, Lane, OwnNode, Target, TraceContext};
use beam_wire::text::TEXT_BYTES_MAX;
use beam_wire::{CallError, Code, Position, Retry, Role, codec};
use common::{Cluster, Node, identity, name, version};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const LOG_VA: &str = "spiffe://beam/dc/va/node/log-va/role/log";
const VIEW_OR: &str = "spiffe://beam/dc/or/node/view-or/role/view";
const API_VA: &str = "spiffe://beam/dc/va/node/api-va/role/api";
const READER: &str = "spiffe://beam/client/ann/role/reader";
const ADMIN: &str = "spiffe://beam/client/root/role/admin";
const ANY: &str = "127.0.0.1:0";

fn env() -> Env {
    Env::real(Arc::new(SimDns::default()))
}

fn pair() -> (Node, Node) {
    let env = env();
    let cluster = Cluster::new(&env);
    (cluster.node(&env.child("a"), ANY, LOG_VA), cluster.node(&env.child("b"), ANY, API_VA))
}

fn tail() -> LogTail {
    LogTail { linearizable: true, forwarded: false }
}

fn proposals(count: usize, bytes: usize) -> Proposals {
    let proposal = Proposal { origin: None, body: vec![7; bytes].into() };
    Proposals { proposals: vec![proposal; count] }
}

#[tokio::test]
async fn calls_go_both_ways_on_one_connection() {
    let (log, api) = pair();
    let to_log = api.dial(&log).await.unwrap();
    assert_eq!(to_log.ask(&tail(), api.soon()).await, Ok(version(7)));
    assert_eq!(to_log.info().identity, log.identity);
    assert_eq!(to_log.info().hello, Hello::of(&log.identity, to_log.info().hello.boot));
    // The log reuses the connection that the api node has opened, also if DNS has another address
    // than its packets.
    let elsewhere = Target {
        addresses: vec![SocketAddr::from(([127, 0, 0, 2], api.address().port())).into()],
        ..api.target()
    };
    log.until(|| !log.peers.connections().is_empty()).await;
    for target in [api.target(), elsewhere] {
        let to_api = log.peers.peer(&target, Lane::Calls).await.unwrap();
        assert!(!to_api.info().dialled);
        assert_eq!(to_api.ask(&tail(), log.soon()).await, Ok(version(7)));
    }
    assert_eq!((log.peers.connections().len(), api.peers.connections().len()), (1, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_work_in_a_runtime_of_many_threads() {
    let (log, api) = pair();
    let peer = api.dial(&log).await.unwrap();
    let request = tail();
    let asks = (0..200).map(|_| peer.ask(&request, api.soon()));
    for reply in futures::future::join_all(asks).await {
        assert_eq!(reply, Ok(version(7)));
    }
}

#[tokio::test]
async fn items_and_replies_stream() {
    let (log, api) = pair();
    let peer = api.dial(&log).await.unwrap();
    let call = peer.call(&common::Append, CallOptions::default()).await.unwrap();
    let (mut items, mut replies) = call.split();
    // Large enough to fill the windows, so that both directions must make progress concurrently.
    let send = async {
        for _ in 0..40 {
            items.send(&proposals(1, 900 * 1024)).await.unwrap();
        }
        items.finish().await.unwrap();
    };
    let receive = async {
        let mut indexes = Vec::new();
        while let Some(reply) = replies.next().await.unwrap() {
            indexes.extend(reply.indexes);
        }
        indexes
    };
    let ((), indexes) = futures::future::join(send, receive).await;
    assert_eq!(indexes, (1..=40).map(LogIndex).collect::<Vec<_>>());
}

#[tokio::test]
async fn cancelling_stops_the_handler() {
    let (log, api) = pair();
    let peer = api.dial(&log).await.unwrap();
    // One handler waits without end, and one writes without end.
    let hangs = peer.call(&ViewStatus { watch: true }, CallOptions::default()).await.unwrap();
    let mut follows =
        peer.call(&common::Read { from: LogIndex(5) }, CallOptions::default()).await.unwrap();
    assert_eq!(follows.next().await.unwrap().unwrap().first, LogIndex(5));
    assert_eq!(follows.next().await.unwrap().unwrap().first, LogIndex(6));
    log.until(|| log.seen.running.load(Ordering::SeqCst) == 2).await;
    drop(hangs);
    log.until(|| log.seen.running.load(Ordering::SeqCst) == 1).await;
    drop(follows);
    log.until(|| log.seen.running.load(Ordering::SeqCst) == 0).await;
    assert_eq!(peer.ask(&tail(), api.soon()).await, Ok(version(7)));
}

#[tokio::test]
async fn cancelled_calls_release_their_streams() {
    let (log, api) = pair();
    let peer = api.dial(&log).await.unwrap();
    // Together more than twice the maximum of concurrent streams. quinn announces released streams
    // in steps of an eighth, so not all of them are available again.
    for _ in 0..3 {
        let mut open = Vec::new();
        for _ in 0..800 {
            open.push(
                peer.call(&ViewStatus { watch: true }, CallOptions::default()).await.unwrap(),
            );
        }
    }
    assert_eq!(peer.ask(&tail(), api.soon()).await, Ok(version(7)));
}

#[tokio::test]
async fn a_deadline_ends_the_call_on_both_sides() {
    let (log, api) = pair();
    let peer = api.dial(&log).await.unwrap();
    let deadline = Some(api.env.now() + Duration::from_millis(100));
    let mut call = peer.call(&ViewStatus { watch: true }, CallOptions { deadline }).await.unwrap();
    let error = call.next().await.unwrap_err();
    assert_eq!((error.code, error.retry), (Code::Deadline, Retry::Elsewhere));
    // The handler ends, although the caller still exists.
    log.until(|| log.seen.started.load(Ordering::SeqCst) == 1).await;
    log.until(|| log.seen.running.load(Ordering::SeqCst) == 0).await;
    drop(call);
}

#[tokio::test]
async fn calls_without_permission_are_denied() {
    let env = env();
    let cluster = Cluster::new(&env);
    let log = cluster.node(&env.child("log"), ANY, LOG_VA);
    let reader = cluster.node(&env.child("reader"), ANY, READER);
    let admin = cluster.node(&env.child("admin"), ANY, ADMIN);
    let denied = reader.dial(&log).await.unwrap().ask(&tail(), reader.soon()).await.unwrap_err();
    assert_eq!((denied.code, &denied.retry), (Code::Denied, &Retry::Never));
    assert!(denied.message.contains("client/ann"), "{denied}");
    assert!(denied.message.contains("LogTail"), "{denied}");
    let peer = admin.dial(&log).await.unwrap();
    assert_eq!(peer.ask(&tail(), admin.soon()).await, Ok(version(7)));
    // Permitted, but not implemented by this node.
    let unknown = peer.ask(&ApiStatus, admin.soon()).await.unwrap_err();
    assert_eq!(unknown.code, Code::UnknownKind);
}

#[tokio::test]
async fn a_panic_only_ends_its_call_and_is_counted() {
    let (log, api) = pair();
    let peer = api.dial(&log).await.unwrap();
    let error = peer.ask(&ViewVerdict { at: version(1) }, api.soon()).await.unwrap_err();
    assert_eq!((error.code, error.retry), (Code::Internal, Retry::Elsewhere));
    assert_eq!(log.env.tasks().panics(), 1);
    assert_eq!(peer.ask(&tail(), api.soon()).await, Ok(version(7)));
    let error = peer.ask(&LogInfo, api.soon()).await.unwrap_err();
    assert_eq!(error, CallError::never(Code::UnknownKind, "no LogInfo here"));
    assert_eq!(log.env.tasks().panics(), 1);
}

#[tokio::test]
async fn peers_with_another_certificate_authority_are_rejected() {
    let env = env();
    let (ours, theirs) = (Cluster::new(&env), Cluster::new(&env));
    let log = ours.node(&env.child("log"), ANY, LOG_VA);
    let other_peer = theirs.node(&env.child("other_peer"), ANY, API_VA);
    let error = other_peer.dial(&log).await.unwrap_err();
    assert_eq!((error.code, &error.retry), (Code::Denied, &Retry::Elsewhere), "{error}");
    // The other way round, the server is not trusted.
    let error = log.dial(&other_peer).await.unwrap_err();
    assert_eq!(error.code, Code::Denied, "{error}");
    assert!(log.peers.connections().is_empty());
}

#[tokio::test]
async fn a_certificate_for_another_cluster_is_rejected() {
    let env = env();
    let authority = Authority::create(&env, &name("other"), days(30)).unwrap();
    let other = Cluster { authority };
    let log = Cluster::new(&env).node(&env.child("log"), ANY, LOG_VA);
    let other_peer =
        other.node(&env.child("other_peer"), ANY, "spiffe://other/dc/va/node/api-va/role/api");
    assert_eq!(other_peer.dial(&log).await.unwrap_err().code, Code::Denied);
    assert!(log.peers.connections().is_empty());
}

#[tokio::test]
async fn the_certificate_must_match_the_target() {
    let (log, api) = pair();
    // DNS returns the address of log-va for log-or.
    let mismatch = Target { node: Some(name("log-or")), ..log.target() };
    let error = api.peers.peer(&mismatch, Lane::Calls).await.unwrap_err();
    assert_eq!((error.code, error.retry.clone()), (Code::Unavailable, Retry::Elsewhere));
    assert!(error.message.contains("log-va"), "{error}");
    let mismatch = Target { datacenter: Some(name("or")), ..log.target() };
    assert_eq!(api.peers.peer(&mismatch, Lane::Calls).await.unwrap_err().code, Code::Unavailable);
    // DNS lists an api node among the log nodes: its certificate has that name and datacenter, but
    // another role.
    let other = log
        .peers
        .peer(&Target { role: Some(Role::Log), ..api.target() }, Lane::Calls)
        .await
        .unwrap_err();
    assert!(other.message.contains("expected a node with the role log"), "{other}");
    assert!(api.peers.connections().is_empty());
    // A target without a name matches any node.
    let anyone = Target { node: None, datacenter: None, role: Some(Role::Log), ..log.target() };
    let peer = api.peers.peer(&anyone, Lane::Calls).await.unwrap();
    assert_eq!(peer.info().identity, log.identity);
}

#[tokio::test]
async fn the_second_address_is_tried_if_the_first_is_another_node() {
    let env = env();
    let cluster = Cluster::new(&env);
    let log = cluster.node(&env.child("log"), ANY, LOG_VA);
    let view = cluster.node(&env.child("view"), ANY, VIEW_OR);
    let api = cluster.node(&env.child("api"), ANY, API_VA);
    let target =
        Target { addresses: vec![view.address().into(), log.address().into()], ..log.target() };
    assert_eq!(api.peers.peer(&target, Lane::Calls).await.unwrap().info().identity, log.identity);
}

#[tokio::test]
async fn an_ipv4_endpoint_says_that_it_cannot_reach_ipv6() {
    let (log, api) = pair();
    let target = Target { addresses: vec!["[::1]:7101".parse().unwrap()], ..log.target() };
    let error = api.peers.peer(&target, Lane::Calls).await.unwrap_err();
    assert!(error.message.contains("no IPv6 address can be reached"), "{error}");
}

#[tokio::test]
async fn concurrent_callers_share_a_connection_and_lanes_do_not() {
    let (log, api) = pair();
    let dials = (0..20).map(|_| api.dial(&log));
    for peer in futures::future::join_all(dials).await {
        peer.unwrap();
    }
    assert_eq!(api.peers.connections().len(), 1);
    let raft = api.peers.peer(&log.target(), Lane::Raft).await.unwrap();
    assert_eq!(raft.info().lane, Lane::Raft);
    assert_eq!(raft.ask(&tail(), api.soon()).await, Ok(version(7)));
    assert_eq!(api.peers.connections().len(), 2);
}

#[tokio::test]
async fn a_node_can_connect_to_itself() {
    let (log, _) = pair();
    // Log nodes may call LogTail.
    let peer = log.dial(&log).await.unwrap();
    assert_eq!(peer.ask(&tail(), log.soon()).await, Ok(version(7)));
}

#[tokio::test]
async fn calls_of_a_node_to_itself_need_no_packets_and_end_as_others_do() {
    let (_, api) = pair();
    let (peer, running) =
        (api.dial(&api).await.unwrap(), || api.seen.running.load(Ordering::SeqCst));

    let mut call = api.peers.call(&peer, &common::Append, api.soon()).await.unwrap();
    for index in (1..=20).map(LogIndex) {
        call.send(&proposals(1, 100_000)).await.unwrap();
        assert_eq!(call.next().await.unwrap().unwrap().indexes, [index]);
    }
    call.finish().await.unwrap();
    assert!(call.next().await.unwrap().is_none());

    // One handler waits without end, and one writes without end.
    let hangs = api.peers.call(&peer, &ViewStatus { watch: true }, api.soon()).await.unwrap();
    let follows =
        api.peers.call(&peer, &common::Read { from: LogIndex(5) }, api.soon()).await.unwrap();
    api.until(|| running() == 2).await;
    drop((hangs, follows));
    api.env
        .timeout(Duration::from_secs(10), api.until(|| running() == 0))
        .await
        .expect("before their deadlines");

    let mut late = api.peers.call(&peer, &ViewStatus { watch: true }, api.env.now()).await.unwrap();
    assert_eq!(late.next().await.unwrap_err().code, Code::Deadline);
    let mut panics =
        api.peers.call(&peer, &ViewVerdict { at: version(1) }, api.soon()).await.unwrap();
    assert_eq!(panics.next().await.unwrap_err().code, Code::Internal);
    assert!(peer.packets_acknowledged() < 100);
}

#[tokio::test]
async fn only_the_node_of_the_same_process_is_called_in_memory_and_only_while_it_is_connected() {
    for shares_process in [false, true] {
        let (log, api) = pair();
        let own = OwnNode::default();
        own.set(if shares_process { &log.peers } else { &api.peers });
        api.peers.share_process_with(own);

        let peer = api.dial(&log).await.unwrap();
        log.until(|| !log.peers.connections().is_empty()).await;
        let mut call = peer.call(&common::Append, CallOptions::default()).await.unwrap();
        call.send(&proposals(5, 200_000)).await.unwrap();
        assert_eq!(call.next().await.unwrap().unwrap().indexes.len(), 5);
        assert_eq!(peer.packets_acknowledged() < 100, shares_process);

        log.peers.nodes().iter().for_each(|peer| peer.close("its certificate is revoked"));
        assert!(call.next().await.is_err());
        assert!(peer.ask(&tail(), api.soon()).await.is_err());
    }
}

#[tokio::test]
async fn a_call_in_memory_begins_on_its_caller_unless_it_may_be_hedged() {
    let (log, api) = pair();
    let own = OwnNode::default();
    own.set(&log.peers);
    api.peers.share_process_with(own);
    let peer = api.dial(&log).await.unwrap();
    log.until(|| !log.peers.connections().is_empty()).await;

    // The runtime has one thread, so no task runs until the caller waits.
    let started = || log.seen.started.load(Ordering::SeqCst);
    let _plain = peer.call(&ViewStatus { watch: true }, CallOptions::default()).await.unwrap();
    assert_eq!(started(), 1);
    let _hedged = peer
        .for_hedged_calls()
        .call(&ViewStatus { watch: true }, CallOptions::default())
        .await
        .unwrap();
    assert_eq!(started(), 1);
    log.until(|| started() == 2).await;
}

#[tokio::test]
async fn a_node_has_no_more_permissions_in_memory() {
    let (log, _) = pair();
    let mut call = log
        .peers
        .call(&log.dial(&log).await.unwrap(), &ViewVerdict { at: version(1) }, log.soon())
        .await
        .unwrap();
    assert_eq!(call.next().await.unwrap_err().code, Code::Denied);
}

#[tokio::test]
async fn after_a_failed_connection_further_ones_fail_immediately() {
    let (log, api) = pair();
    let target = Target { addresses: vec![], ..log.target() };
    let first = api.peers.peer(&target, Lane::Calls).await.unwrap_err();
    assert_eq!((first.code, first.retry.clone()), (Code::Unavailable, Retry::Elsewhere));
    assert_eq!(api.peers.peer(&target, Lane::Calls).await.unwrap_err(), first);
    // A target with an address is not affected.
    api.dial(&log).await.unwrap();
}

#[tokio::test]
async fn a_restarted_node_replaces_its_old_connections() {
    let env = env();
    let cluster = Cluster::new(&env);
    let api = cluster.node(&env.child("api"), ANY, API_VA);
    let first = cluster.node(&env.child("log"), ANY, LOG_VA);
    first.dial(&api).await.unwrap();
    let address = first.address();
    // It dies without closing its connections.
    first.env.tasks().kill();
    first.env.tasks().join().await;
    drop(first);
    let second = cluster.node(&env.child("log"), &address.to_string(), LOG_VA);
    second.dial(&api).await.unwrap();
    api.until(|| api.peers.connections().len() == 1).await;
    let found = api.peers.peer(&second.target(), Lane::Calls).await.unwrap();
    assert_eq!((found.info().hello.boot, found.info().dialled), (second.boot, false));
}

#[tokio::test]
async fn a_tool_with_the_certificate_of_a_node_does_not_replace_it() {
    let env = env();
    let cluster = Cluster::new(&env);
    let api = cluster.node(&env.child("api"), ANY, API_VA);
    let log = cluster.node(&env.child("log"), ANY, LOG_VA);
    let tool = cluster.node(&env.child("tool"), ANY, LOG_VA);
    let first = log.dial(&api).await.unwrap();
    let second = tool.dial(&api).await.unwrap();
    assert_eq!(second.ask(&tail(), log.soon()).await, Ok(version(7)));
    assert_eq!(first.ask(&tail(), log.soon()).await, Ok(version(7)));
}

#[tokio::test]
async fn a_tool_with_the_certificate_of_a_node_is_not_called() {
    let env = env();
    let cluster = Cluster::new(&env);
    let api = cluster.node(&env.child("api"), ANY, API_VA);
    let log = cluster.node(&env.child("log"), ANY, LOG_VA);
    let tool = cluster.node(&env.child("tool"), ANY, LOG_VA);
    tool.dial(&api).await.unwrap();
    api.until(|| api.peers.connections().len() == 1).await;
    let found = api.dial(&log).await.unwrap();
    assert_eq!((found.info().hello.boot, found.info().dialled), (log.boot, true));
    // Also if it connects after the node.
    let later = cluster.node(&env.child("later"), ANY, LOG_VA);
    later.dial(&api).await.unwrap();
    api.until(|| api.peers.connections().len() == 3).await;
    assert_eq!(api.dial(&log).await.unwrap().info().hello.boot, log.boot);
}

#[tokio::test]
async fn closing_an_endpoint_notifies_its_peers() {
    let (log, api) = pair();
    let peer = api.dial(&log).await.unwrap();
    log.peers.endpoint().close("stopping").await;
    peer.closed().await;
    assert!(peer.is_closed());
    let error = peer.ask(&tail(), api.soon()).await.unwrap_err();
    assert_eq!((error.code, error.retry), (Code::Disconnected, Retry::Elsewhere));
}

#[tokio::test]
async fn a_new_certificate_is_used_for_new_connections() {
    let env = env();
    let cluster = Cluster::new(&env);
    let log = cluster.node(&env.child("log"), ANY, LOG_VA);
    let api = cluster.node(&env.child("api"), ANY, API_VA);
    let before = api.dial(&log).await.unwrap();
    log.peers.endpoint().set_tls(cluster.tls(&env, LOG_VA, days(2))).unwrap();
    let after = api.peers.peer(&log.target(), Lane::Bulk).await.unwrap();
    assert!(after.info().not_after > before.info().not_after);
    assert_eq!(before.ask(&tail(), api.soon()).await, Ok(version(7)));
}

/// A peer that sends raw bytes.
mod raw {
    use super::*;
    use quinn::crypto::rustls::QuicClientConfig;

    pub struct Raw {
        pub connection: quinn::Connection,
        _endpoint: quinn::Endpoint,
    }

    pub async fn connect(cluster: &Cluster, env: &Env, to: &Node) -> Raw {
        let tls = cluster.tls(env, API_VA, days(1));
        let crypto = QuicClientConfig::try_from((*tls.client).clone()).unwrap();
        let mut endpoint = quinn::Endpoint::client(ANY.parse().unwrap()).unwrap();
        endpoint.set_default_client_config(quinn::ClientConfig::new(Arc::new(crypto)));
        let connection = endpoint.connect(to.address(), "beam").unwrap().await.unwrap();
        Raw { connection, _endpoint: endpoint }
    }

    pub fn frame(tag: u8, payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_le_bytes()[..], &[tag], payload].concat()
    }

    pub fn open<M: serde::Serialize>(kind: u16, request: &M) -> Vec<u8> {
        frame(1, &codec::encode(&(kind, TraceContext::default(), None::<u32>, request)))
    }

    impl Raw {
        pub async fn hello(self) -> Raw {
            let hello = Hello::of(&identity(API_VA), 1);
            let (sent, _) =
                self.call(&open(Kind::Hello as u16, &Greeting { lane: Lane::Calls, hello })).await;
            assert_eq!(sent, 4, "the handshake failed");
            self
        }

        /// Sends bytes, finishes the stream, and returns the tag and payload of the first frame.
        pub async fn call(&self, bytes: &[u8]) -> (u8, Vec<u8>) {
            let (mut send, mut receive) = self.connection.open_bi().await.unwrap();
            send.write_all(bytes).await.unwrap();
            // The peer may have stopped the stream already.
            let _ = send.finish();
            let all = receive.read_to_end(4 << 20).await.unwrap();
            let length = u32::from_le_bytes(all[..4].try_into().unwrap()) as usize;
            (all[4], all[5..5 + length].to_vec())
        }

        pub async fn error(&self, bytes: &[u8]) -> CallError {
            let (tag, payload) = self.call(bytes).await;
            assert_eq!(tag, 6);
            codec::decode(&payload).unwrap()
        }
    }
}

#[tokio::test]
async fn malformed_calls_get_an_error_and_the_connection_stays_open() {
    let env = env();
    let cluster = Cluster::new(&env);
    let log = cluster.node(&env.child("log"), ANY, LOG_VA);
    let raw = raw::connect(&cluster, &env, &log).await.hello().await;
    let tail_kind = Kind::LogTail as u16;

    let error = raw.error(&raw::open(999, &())).await;
    assert_eq!((error.code, error.message.contains("999")), (Code::UnknownKind, true));

    let error = raw.error(&raw::open(tail_kind, &(tail(), 0u8))).await;
    assert_eq!(error.code, Code::Invalid, "{error}");
    assert!(error.message.contains("1 trailing bytes"), "{error}");

    let too_long = [&((FRAME_BYTES_MAX + 1) as u32).to_le_bytes()[..], &[1]].concat();
    let error = raw.error(&[0, 0, 0, 2, 1]).await;
    assert_eq!((error.code, error.message.contains("split it")), (Code::TooLarge, true), "{error}");

    // Only a text may make a request long.
    let error = raw.error(&raw::open(tail_kind, &" ".repeat(FRAME_BYTES_MAX))).await;
    assert_eq!(error.code, Code::TooLarge, "{error}");

    let error = raw.error(&[0, 0, 0, 0, 77]).await;
    assert_eq!(error.code, Code::Invalid, "{error}");

    let error = raw.error(&raw::frame(2, &[])).await;
    assert_eq!(error.code, Code::Invalid, "{error}");

    let hello = Hello::of(&identity(API_VA), 1);
    let error =
        raw.error(&raw::open(Kind::Hello as u16, &Greeting { lane: Lane::Calls, hello })).await;
    assert_eq!(error.code, Code::Invalid, "{error}");

    // An item above the limit, after a valid request.
    let append = raw::open(Kind::LogAppendMarked as u16, &common::Append);
    let error = raw.error(&[append.as_slice(), &too_long].concat()).await;
    assert_eq!(error.code, Code::TooLarge, "{error}");
    // Items without an end.
    let error = raw.error(&append).await;
    assert_eq!(error.code, Code::Disconnected, "{error}");
    assert_eq!(log.seen.item_errors.lock().unwrap().len(), 2);

    let (tag, reply) = raw.call(&raw::open(tail_kind, &tail())).await;
    assert_eq!((tag, codec::decode(&reply)), (4, Ok(version(7))));
}

#[tokio::test]
async fn long_texts_of_a_peer_count_until_their_calls_end() {
    let env = env();
    let cluster = Cluster::new(&env);
    let (api, client) = (
        cluster.node(&env.child("api"), ANY, API_VA),
        cluster.node(&env.child("ann"), ANY, READER),
    );
    let peer = client.dial(&api).await.unwrap();
    let query = |bytes| ApiEvaluate {
        body: QueryBody::Sparql(" ".repeat(bytes)),
        position: Position::Latest,
        options: Default::default(),
    };
    let running =
        async |count| api.until(|| api.seen.running.load(Ordering::SeqCst) == count).await;
    let (longest, mut calls) = (query(TEXT_BYTES_MAX), Vec::new());
    for _ in 0..4 {
        calls.push(peer.call(&longest, CallOptions::default()).await.unwrap());
    }
    running(4).await;
    assert_eq!(peer.ask(&longest, client.soon()).await.unwrap_err().code, Code::Overloaded);
    let _usual = peer.call(&query(FRAME_BYTES_MAX / 2), CallOptions::default()).await.unwrap();
    running(5).await;
    calls.clear();
    running(1).await;
    let _again = peer.call(&longest, CallOptions::default()).await.unwrap();
    running(2).await;

    let error = peer.ask(&query(TEXT_BYTES_MAX + 1), client.soon()).await.unwrap_err();
    assert!(error.code == Code::TooLarge && error.message.contains("17 MiB"), "{error}");
}

#[tokio::test]
async fn a_partial_request_is_not_served() {
    let env = env();
    let cluster = Cluster::new(&env);
    let log = cluster.node(&env.child("log"), ANY, LOG_VA);
    let raw = raw::connect(&cluster, &env, &log).await.hello().await;
    let whole = raw::open(Kind::ViewStatus as u16, &ViewStatus { watch: true });
    let (mut send, mut receive) = raw.connection.open_bi().await.unwrap();
    send.write_all(&whole[..whole.len() - 1]).await.unwrap();
    send.finish().unwrap();
    assert!(matches!(
        receive.read_to_end(100).await,
        Err(quinn::ReadToEndError::Read(quinn::ReadError::Reset(_)))
    ));
    assert_eq!(log.seen.started.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn no_call_is_served_without_a_valid_handshake() {
    let env = env();
    let cluster = Cluster::new(&env);
    let log = cluster.node(&env.child("log"), ANY, LOG_VA);

    let raw = raw::connect(&cluster, &env, &log).await;
    let (mut send, _receive) = raw.connection.open_bi().await.unwrap();
    send.write_all(&raw::open(Kind::LogTail as u16, &tail())).await.unwrap();
    let closed = raw.connection.closed().await.to_string();
    assert!(closed.contains("invalid handshake"), "{closed}");

    let raw = raw::connect(&cluster, &env, &log).await;
    let mismatch = Hello { name: name("api-or"), ..Hello::of(&identity(API_VA), 1) };
    let (mut send, _receive) = raw.connection.open_bi().await.unwrap();
    send.write_all(&raw::open(
        Kind::Hello as u16,
        &Greeting { lane: Lane::Calls, hello: mismatch },
    ))
    .await
    .unwrap();
    let closed = raw.connection.closed().await.to_string();
    assert!(closed.contains("api-or"), "{closed}");

    let raw = raw::connect(&cluster, &env, &log).await;
    let hello = Hello { software: "0.2.0".into(), format: 4, ..Hello::of(&identity(API_VA), 1) };
    let (mut send, _receive) = raw.connection.open_bi().await.unwrap();
    let greeting = raw::open(Kind::Hello as u16, &Greeting { lane: Lane::Calls, hello });
    send.write_all(&[greeting, raw::frame(3, &[])].concat()).await.unwrap();
    let closed = raw.connection.closed().await.to_string();
    assert!(
        closed.contains("api-va runs Beam 0.2.0") && closed.contains("to 0.3.0 first"),
        "{closed}"
    );
    assert!(log.peers.connections().is_empty());
}
