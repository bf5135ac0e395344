//! Resolves the SRV name of one role in one datacenter, again and again.

use super::{DirectoryOptions, DirectoryState, NodeAddress};
use crate::env::{DnsError, Env, SrvTarget};
use crate::identity::Role;
use crate::ids::Name;
use crate::topology::Address;
use crate::topology::{node_of_host, service_name};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The timeout of a query, with all retries and all hosts. Resolvers have their own timeouts; this
/// one is a safeguard.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// Resolves a name whenever its TTL expires, or its answer is in doubt.
pub(super) async fn refresh(
    env: Env,
    known: Arc<DirectoryState>,
    role: Role,
    datacenter: Name,
    options: DirectoryOptions,
) {
    let name = service_name(role, &datacenter, &known.zone);
    let mut retry = options.retry;
    let mut logged = None;
    loop {
        let failed_dials = known.failed_dials.version();
        let answer = match env.timeout(ANSWER_TIMEOUT, env.dns().srv(&name)).await {
            Ok(answer) => answer,
            Err(_) => Err(DnsError::Failed(format!(
                "{name}: no answer within {} s",
                ANSWER_TIMEOUT.as_secs()
            ))),
        };
        let (wait, error) = match &answer {
            Ok(answer) => {
                retry = options.retry;
                (refresh_after(&env, answer.ttl, &options), None)
            }
            Err(e) => {
                let wait = jittered(&env, retry);
                retry = (retry * 2).min(options.refresh_min.max(Duration::from_secs(60)));
                (wait, Some(e.clone()))
            }
        };
        // Each error is logged once, not at every retry, nor for every name.
        let is_new = error.is_some() && logged != error;
        match &error {
            None => known.is_failing.store(false, Relaxed),
            Some(error) if is_new && known.has_nodes_of_dns(role, &datacenter) => {
                if !known.is_failing.swap(true, Relaxed) {
                    tracing::warn!(name, %error, "DNS query failed, keeping the last known nodes");
                }
            }
            // Many datacenters have no nodes of some role, and a topology may be all that there is.
            Some(error) if is_new => tracing::debug!(name, %error, "DNS query failed"),
            Some(_) => {}
        }
        logged = error;
        known.update(role, &datacenter, answer);
        let in_doubt = async {
            env.sleep(options.refresh_min).await;
            if known.has_any(role) {
                known.failed_dials.changed_since(failed_dials).await;
            }
        };
        tokio::select! {
            biased;
            () = env.sleep(wait) => {}
            // A DNS server that fails is not asked more often.
            () = in_doubt, if logged.is_none() => {}
        }
    }
}

/// The TTL within its bounds, with jitter: nodes that started together would otherwise always query
/// together.
fn refresh_after(env: &Env, ttl: Duration, options: &DirectoryOptions) -> Duration {
    // If the configured maximum is below the minimum, the minimum applies.
    let max = options.refresh_max.max(options.refresh_min);
    jittered(env, ttl.min(max)).clamp(options.refresh_min, max)
}

/// ± 20 %.
fn jittered(env: &Env, duration: Duration) -> Duration {
    duration * (800 + env.random_below(401) as u32) / 1000
}

/// The nodes in an answer. A node whose host currently has no address keeps its previous ones.
pub(super) fn nodes(
    zone: &str,
    role: Role,
    datacenter: &Name,
    targets: Vec<SrvTarget>,
    before: &[NodeAddress],
) -> Vec<NodeAddress> {
    let mut nodes: BTreeMap<Name, NodeAddress> = BTreeMap::new();
    for SrvTarget { priority, weight, port, target, addresses, alias } in targets {
        let node = match node_of_host(&target, zone) {
            Some((node, at)) if at == *datacenter => node,
            _ => {
                tracing::warn!(
                    %role,
                    %datacenter,
                    target,
                    "ignoring an SRV record: its target is not a node of this datacenter"
                );
                continue;
            }
        };
        let sockets = addresses.into_iter().map(|ip| Address::Ip(SocketAddr::new(ip, port)));
        let mut addresses =
            Vec::from_iter(sockets.chain(alias.map(|name| Address::Host { name, port })));
        if let Some(old) =
            before.iter().find(|old| old.node == node).filter(|_| addresses.is_empty())
        {
            addresses.clone_from(&old.addresses);
        }
        // Several records of one node are merged, with the best priority.
        let datacenter = datacenter.clone();
        let found = nodes.entry(node.clone()).or_insert(NodeAddress {
            node,
            datacenter,
            role,
            priority,
            weight,
            addresses: Vec::new(),
        });
        if priority < found.priority {
            (found.priority, found.weight) = (priority, weight);
        }
        found.addresses.append(&mut addresses);
    }
    let mut nodes: Vec<NodeAddress> =
        nodes.into_values().filter(|node| !node.addresses.is_empty()).collect();
    for node in &mut nodes {
        node.addresses.sort();
        node.addresses.dedup();
    }
    nodes
}
