//! Gives renewed certificates to the nodes of a running cluster.

use crate::client::connection::{open_endpoint, resolver, topology_at};
use anyhow::{Context, Result, bail, ensure};
use beam_certs::{Authority, Credentials, Revocations};
use beam_server::deliver_renewals;
use beam_wire::env::Env;
use beam_wire::message::node::NodeRevocations;
use beam_wire::quic::{Directory, DirectoryOptions, Lane, Peer, Peers};
use beam_wire::{CallError, ClientRole, Code, Identity, Name, Role};
use futures::future::join_all;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

/// How long the nodes may take to be found, and to answer a call.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The name of the admin as which the command connects.
const CLIENT: &str = "cert-renew";

/// The lifetime of that admin's certificate. It is issued for one run and never stored, so the job
/// has no certificate of its own that could expire.
const CLIENT_LIFETIME: Duration = Duration::from_secs(10 * 60);

/// The connections to all nodes, at least one of which is open.
pub struct Cluster {
    env: Env,
    credentials: Credentials,
    peers: Peers,
    nodes: Vec<(Name, Result<Peer, CallError>)>,
}

/// What each node did with the certificates.
pub struct Publication(Vec<(Name, Receipt)>);

enum Receipt {
    Stored,
    /// Other nodes will pass the certificates on.
    Unreachable(String),
    Refused(String),
}

impl Cluster {
    pub async fn connect(file: &Path, authority: &Authority) -> Result<Cluster> {
        let topology = topology_at(file)?;
        super::check_cluster(file, &topology, authority.cluster())?;
        let env = Env::real(resolver(&topology)?);
        let identity =
            Identity::client(topology.cluster.clone(), Name::new(CLIENT)?, ClientRole::Admin);
        let credentials = authority.issue(&env, &identity, CLIENT_LIFETIME)?;
        let peers = beam_server::caller::peers(
            &env,
            open_endpoint(&env, &topology, credentials.tls(&env)?)?,
        );

        let datacenters = topology.datacenters.clone();
        let directory = Directory::start(
            &env,
            &topology.zone,
            datacenters,
            &Role::ALL,
            DirectoryOptions::default(),
        );
        directory.ready(&env, ANSWER_TIMEOUT).await?;
        let connecting = directory.all_nodes().into_iter().map(async |node| {
            let connected = peers.peer(&node.target(), Lane::Calls).await;
            (node.node, connected)
        });
        let nodes = join_all(connecting).await;
        if nodes.iter().all(|(_, node)| node.is_err()) {
            let reasons = nodes.iter().filter_map(|(_, node)| node.as_ref().err());
            bail!(
                "nothing was renewed, because no node answers. Start the nodes; if their \
                 certificates have expired, run `beam cert renew` without --publish, and copy the \
                 files{}",
                reasons.map(|error| format!("\n  {}", error.message)).collect::<String>()
            );
        }
        Ok(Cluster { env, credentials, peers, nodes })
    }

    /// Gives the revocations of a directory to the nodes, and adds theirs to it.
    pub async fn exchange_revocations(&self, dir: &Path) -> Result<()> {
        let mut known = Revocations::load(dir)?;
        let request = NodeRevocations { list: known.to_string() };
        let deadline = self.env.now() + ANSWER_TIMEOUT;
        let connected = self.nodes.iter().filter_map(|(_, node)| node.as_ref().ok());
        let replies = join_all(connected.map(|node| node.ask(&request, deadline))).await;
        let errors: Vec<String> =
            replies.iter().filter_map(|reply| Some(reply.as_ref().err()?.to_string())).collect();
        ensure!(
            errors.len() < replies.len(),
            "nothing was renewed, because no node reports the revoked keys: {}",
            errors.join("; ")
        );

        let mut credentials = self.credentials.clone();
        for reply in replies.into_iter().flatten() {
            let list = reply
                .list
                .parse()
                .map_err(anyhow::Error::msg)
                .context("a node sent invalid revocations")?;
            credentials.revoke(&self.env, &list)?;
        }
        if known.add(credentials.revocations().clone()) {
            known.save(dir)?;
        }
        Ok(())
    }

    /// Gives certificates to every node that answers.
    pub async fn publish(&self, certificates: &[Vec<u8>]) -> Publication {
        let delivering = self.nodes.iter().map(async |(name, node)| {
            let answer = match node {
                Ok(node) => deliver_renewals(&self.env, node, certificates).await,
                Err(error) => Err(error.clone()),
            };
            (name.clone(), Receipt::of(answer))
        });
        Publication(join_all(delivering).await)
    }

    pub async fn close(self) {
        self.peers.endpoint().close("the command has ended").await;
    }
}

impl Receipt {
    fn of(answer: Result<Vec<String>, CallError>) -> Receipt {
        match answer {
            Ok(refused) if refused.is_empty() => Receipt::Stored,
            Ok(refused) => Receipt::Refused(refused.join("; ")),
            Err(error) => match error.code {
                Code::Denied | Code::Internal => Receipt::Refused(error.message),
                _ => Receipt::Unreachable(error.message),
            },
        }
    }
}

impl Publication {
    fn stored(&self) -> usize {
        self.0.iter().filter(|(_, receipt)| matches!(receipt, Receipt::Stored)).count()
    }

    /// Prints what needs no action.
    pub fn describe(&self, certificates: usize) {
        if certificates == 0 || self.stored() == 0 {
            return;
        }
        eprintln!(
            "{} of {} nodes have stored the renewed certificates",
            self.stored(),
            self.0.len()
        );
        for (node, receipt) in &self.0 {
            if let Receipt::Unreachable(why) = receipt {
                eprintln!(
                    "{node} gets them from the other nodes if it returns before its certificate \
                     expires: {why}"
                );
            }
        }
    }

    /// What an operator must fix.
    pub fn errors(&self) -> Vec<String> {
        let error = |(node, receipt): &(Name, Receipt)| match receipt {
            Receipt::Stored => None,
            Receipt::Unreachable(_) if self.stored() > 0 => None,
            Receipt::Unreachable(why) => {
                Some(format!("{node} does not answer, so run this command again: {why}"))
            }
            Receipt::Refused(why) => {
                Some(format!("{node} does not take the renewed certificates: {why}"))
            }
        };
        self.0.iter().filter_map(error).collect()
    }

    pub fn document(&self) -> Value {
        let row = |(node, receipt): &(Name, Receipt)| {
            let (state, error) = match receipt {
                Receipt::Stored => ("stored", None),
                Receipt::Unreachable(why) => ("unreachable", Some(why)),
                Receipt::Refused(why) => ("refused", Some(why)),
            };
            json!({ "node": node.as_str(), "state": state, "error": error })
        };
        self.0.iter().map(row).collect()
    }
}
