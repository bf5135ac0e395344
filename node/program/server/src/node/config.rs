//! Checks the configuration of a running node, for `beam status`.
//!
//! An open connection outlives a change of the peer's address, so a wrong address would show only
//! after the next restart. A node therefore tries each address that changes. For a report, it also
//! tries each address that differs from the one at which the asking api node reaches that peer. If
//! all addresses agree, a report opens no connection. Host names are resolved for each report,
//! since a node that restarts would have to resolve them, too.

use crate::trust::Trust;
use beam_certs::Validity;
use beam_wire::database::Grant;
use beam_wire::env::Env;
use beam_wire::message::config::{ClientCertificate, ConfigReport, NodeConfig, NodeConfigReply};
use beam_wire::quic::{Directory, Handle, Lane, NodeAddress, Peer, Peers};
use beam_wire::topology::LiveTopology;
use beam_wire::{CallError, ClientRole, Name};
use futures::future::join_all;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long an api node waits for a connection to a node that it asks.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// How long an address may take to answer: a handshake around the world fits twice.
const ADDRESS_TIMEOUT: Duration = Duration::from_millis(1500);

/// How long a node may take to report: [`ADDRESS_TIMEOUT`] and a round trip.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The parts of a node that the checks look at.
pub struct ConfigChecks {
    pub env: Env,
    pub node: Name,
    pub topology: LiveTopology,
    pub trust: Arc<Trust>,
    pub peers: Peers,
    pub directory: Directory,
}

impl ConfigChecks {
    /// Answers [`NodeConfig`].
    pub async fn serve(self: Arc<Self>, mut call: Handle<NodeConfig>) -> Result<(), CallError> {
        let mut reports = match &call.request {
            NodeConfig::All => self.ask_all().await,
            NodeConfig::Own { reached } => vec![self.report(reached).await],
        };
        // The other clients may be those of other databases.
        if !call.grant().sees_cluster() {
            reports.iter_mut().for_each(|report| report.clients.clear());
        }
        call.reply(&NodeConfigReply { reports }).await
    }

    /// Skips the nodes that do not respond, which the status of the api node lists.
    async fn ask_all(&self) -> Vec<ConfigReport> {
        let connecting = self.directory.all_nodes().into_iter().map(|node| async move {
            self.env
                .timeout(CONNECT_TIMEOUT, self.peers.peer(&node.target(), Lane::Calls))
                .await
                .ok()?
                .ok()
        });
        let peers: Vec<_> = join_all(connecting).await.into_iter().flatten().collect();

        let reached =
            peers.iter().map(|peer| (peer.info().hello.name.clone(), peer.info().remote)).collect();
        let request = NodeConfig::Own { reached };
        let deadline = self.env.now() + REPORT_TIMEOUT;
        let replies = join_all(peers.iter().map(|peer| peer.ask(&request, deadline))).await;
        replies.into_iter().flatten().flat_map(|reply| reply.reports).collect()
    }

    async fn report(&self, reached: &[(Name, SocketAddr)]) -> ConfigReport {
        let mut doubtful = self.directory.all_nodes();
        doubtful.retain(|known| {
            reached
                .iter()
                .any(|(node, at)| *node == known.node && !known.addresses.contains(&(*at).into()))
        });
        ConfigReport {
            node: self.node.clone(),
            unanswered: self.unanswered(doubtful, reached).await,
            time: self.env.unix_time(),
            unapplied: self.topology.unapplied(),
            authority_expiry: self.trust.authority_expiry(),
            clients: self.peers.clients().iter().filter_map(client_certificate).collect(),
        }
    }

    /// Connects to each node whose address changes, and logs a failure. Never returns.
    pub async fn try_changed_addresses(self: Arc<Self>) {
        let mut seen = self.directory.version();
        let mut nodes = self.directory.all_nodes();
        loop {
            seen = self.directory.changed(seen).await;
            let before = std::mem::replace(&mut nodes, self.directory.all_nodes());
            let mut moved = nodes.clone();
            moved.retain(|new| {
                before.iter().any(|old| old.node == new.node && old.addresses != new.addresses)
            });
            for (node, error) in self.unanswered(moved, &[]).await {
                tracing::warn!(
                    "{node} does not answer at its new address, so new connections to it fail: \
                     {error}"
                );
            }
        }
    }

    /// The nodes that do not answer at their addresses, each with the error.
    async fn unanswered(
        &self,
        nodes: Vec<NodeAddress>,
        reached: &[(Name, SocketAddr)],
    ) -> Vec<(Name, String)> {
        let checks = nodes.into_iter().map(|node| async move {
            let error = match self.env.timeout(ADDRESS_TIMEOUT, self.check(&node, reached)).await {
                Ok(checked) => checked.err()?.message,
                Err(_) => {
                    let addresses: Vec<String> =
                        node.addresses.iter().map(ToString::to_string).collect();
                    format!("{}: timed out", addresses.join(", "))
                }
            };
            Some((node.node, error))
        });
        join_all(checks).await.into_iter().flatten().collect()
    }

    /// Connects to a node, unless it is known to be reached at one of its addresses.
    async fn check(
        &self,
        node: &NodeAddress,
        reached: &[(Name, SocketAddr)],
    ) -> Result<(), CallError> {
        let target = node.target();
        let addresses = self.peers.resolve(&target).await?;
        let is_reached =
            reached.iter().any(|(name, at)| *name == node.node && addresses.contains(at));
        if is_reached { Ok(()) } else { self.peers.check_address(&target).await }
    }
}

fn client_certificate(connection: &Peer) -> Option<ClientCertificate> {
    let peer = connection.info();
    let Validity { not_before, not_after } = Validity::of_peer(connection);
    Some(ClientCertificate {
        client: peer.identity.name().clone(),
        boot: peer.hello.boot,
        is_admin: peer.identity.client_role()? == ClientRole::Admin
            && **connection.grant() == Grant::All,
        not_before,
        not_after,
    })
}
