//! What `beam allow` and `beam erase` share: they change the list of suspected queries on every
//! node.

use beam_quarantine::suspects::Suspects;
use beam_wire::env::Env;
use beam_wire::message::contain::{NodeSuspects, Suspect};
use beam_wire::quic::{Directory, Lane, NodeAddress, Peers};
use beam_wire::{CallError, Code, Name, Role};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;

/// The timeout for each node, which writes a file before it answers.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// All nodes of a cluster.
pub struct Nodes<'a> {
    env: &'a Env,
    peers: &'a Peers,
    answering: BTreeMap<Name, NodeAddress>,
    /// The nodes that have failed to answer. They are not asked again.
    pub failed: Vec<(Name, CallError)>,
}

impl<'a> Nodes<'a> {
    pub fn new(env: &'a Env, peers: &'a Peers, directory: &Directory) -> Nodes<'a> {
        let all = [Role::Log, Role::View, Role::Api]
            .into_iter()
            .flat_map(|role| directory.nodes_everywhere(role));
        let answering = all.map(|address| (address.node.clone(), address)).collect();
        Nodes { env, peers, answering, failed: Vec::new() }
    }

    /// What they know together.
    pub async fn read(&mut self) -> Result<Suspects, CallError> {
        let mut known = Suspects::default();
        for (_, list) in self.send(Vec::new()).await? {
            known.merge(list, self.env.unix_time());
        }
        Ok(known)
    }

    /// Adds records to the list of each node, and returns these lists. It fails only if all nodes
    /// do.
    pub async fn send(
        &mut self,
        suspects: Vec<Suspect>,
    ) -> Result<Vec<(Name, Vec<Suspect>)>, CallError> {
        let Nodes { env, peers, .. } = *self;
        let request = NodeSuspects { suspects };
        let deadline = env.now() + ANSWER_WITHIN;
        let ask = async |address: &NodeAddress| {
            let answer = async {
                peers.peer(&address.target(), Lane::Calls).await?.ask(&request, deadline).await
            };
            let silent = |_| Err(CallError::elsewhere(Code::Deadline, "it does not answer"));
            (address.node.clone(), env.timeout_at(deadline, answer).await.unwrap_or_else(silent))
        };

        let mut lists = Vec::new();
        for (node, answer) in join_all(self.answering.values().map(ask)).await {
            match answer {
                Ok(reply) => lists.push((node, reply.suspects)),
                Err(error) => {
                    self.answering.remove(&node);
                    self.failed.push((node, error));
                }
            }
        }
        if self.answering.is_empty() {
            let last = self
                .failed
                .last()
                .map(|(node, error)| format!(" ({node}: {error})"))
                .unwrap_or_default();
            let message = format!("no node has answered{last}: see `beam status`");
            return Err(CallError::elsewhere(Code::Unavailable, message));
        }
        Ok(lists)
    }
}
