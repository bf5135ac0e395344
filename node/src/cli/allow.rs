//! `beam allow`: ends the quarantine of a query.

use super::connect::Connection;
use super::logging::note;
use super::runtime;
use anyhow::{Context, Result};
use beam_quarantine::suspects::Suspects;
use beam_wire::env::Env;
use beam_wire::message::contain::{NodeSuspects, Suspect};
use beam_wire::quic::{Lane, NodeAddress, Peers};
use beam_wire::{CallError, Code, Name, Role};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::time::Duration;

/// The timeout for each node, which writes a file before it answers.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

#[derive(clap::Args)]
#[command(after_help = "If nodes end or hang under the query twice more, it is quarantined again.")]
pub struct Args {
    /// The id that `beam status` and the error of the query show
    #[arg(value_parser = |id: &str| u64::from_str_radix(id, 16))]
    id: u64,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(async {
        let (peers, directory, _, env) = args.connection.open_nodes().await?;
        let nodes = [Role::Log, Role::View, Role::Api].into_iter().flat_map(|role| directory.nodes_everywhere(role));
        let mut nodes: BTreeMap<Name, NodeAddress> = nodes.map(|address| (address.node.clone(), address)).collect();

        let mut suspects = exchange(&env, &peers, &mut nodes, Vec::new()).await?;
        let unknown = || format!("no query {:016x} is quarantined: `beam status` lists those that are", args.id);
        suspects.get(args.id).with_context(unknown)?;
        suspects.allow(args.id, env.unix_time());
        exchange(&env, &peers, &mut nodes, suspects.to_vec()).await?;
        println!("query {:016x} is allowed again", args.id);
        Ok(())
    })
}

/// Sends a list to all nodes, and returns what they know then. Nodes that do not answer are removed.
async fn exchange(
    env: &Env,
    peers: &Peers,
    nodes: &mut BTreeMap<Name, NodeAddress>,
    suspects: Vec<Suspect>,
) -> Result<Suspects> {
    let (request, deadline) = (NodeSuspects { suspects }, env.now() + ANSWER_WITHIN);
    let ask = async |address: &NodeAddress| {
        let answer = async { peers.peer(&address.target(), Lane::Calls).await?.ask(&request, deadline).await };
        let silent = |_| Err(CallError::elsewhere(Code::Deadline, "it does not answer"));
        (address.node.clone(), env.timeout_at(deadline, answer).await.unwrap_or_else(silent))
    };
    let mut known = Suspects::default();
    for (node, answer) in join_all(nodes.values().map(ask)).await {
        match answer {
            Ok(reply) => known.merge(reply.suspects, env.unix_time()),
            // An older release refuses no query.
            Err(error) if error.code == Code::UnknownKind => {}
            Err(error) => {
                note(format_args!("{node} will learn of the change from other nodes when it is back: {error}"));
                nodes.remove(&node);
            }
        }
    }
    if nodes.is_empty() {
        return Err(CallError::elsewhere(Code::Unavailable, "no node has answered: see `beam status`").into());
    }
    Ok(known)
}
