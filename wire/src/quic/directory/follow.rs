//! Keeps a directory in step with a topology that changes.

use super::{Background, Directory, DirectoryState, NodeAddress, Service, resolve};
use crate::env::{Env, Task};
use crate::identity::Role;
use crate::ids::Name;
use crate::quic::Peers;
use crate::topology::{LiveTopology, Topology, TopologyDns, service_name};
use futures::future::{join_all, select_ok};
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, Weak};
use std::time::Duration;

/// The pause between two attempts to reach the nodes of a changed topology.
const CHECK_EVERY: Duration = Duration::from_secs(1);

type Services = BTreeMap<(Role, Name), Service>;

impl Directory {
    /// Follows the changes of a topology, of which version 0 has the datacenters that this
    /// directory was started with.
    pub fn follow(&self, topology: &LiveTopology) {
        self.start_following(topology, None);
    }

    fn start_following(&self, topology: &LiveTopology, peers: Option<Peers>) {
        let seen = topology.version();
        if seen > 0 {
            self.background.take_over(&self.known, &topology.get(), &[]);
        }
        let follower = Follower {
            env: self.background.env.clone(),
            known: self.known.clone(),
            background: Arc::downgrade(&self.background),
            roles: self.background.roles.clone(),
            peers,
        };
        let task = self
            .background
            .env
            .tasks()
            .serve("directory.follow", follower.run(topology.clone(), seen));
        *self.following() = Some((topology.clone(), task));
    }

    /// The topology that it follows, if any.
    pub fn topology(&self) -> Option<LiveTopology> {
        self.following().as_ref().map(|(topology, _)| topology.clone())
    }

    /// Where a log node was before it left the topology. It may still be a member of the log, and a
    /// quorum may need it.
    pub fn former_log_node(&self, node: &Name) -> Option<NodeAddress> {
        self.known.table().former.get(node).cloned()
    }

    fn following(&self) -> MutexGuard<'_, Option<(LiveTopology, Task)>> {
        self.background.following.lock().expect("no panic while the task is locked")
    }

    /// As [`Directory::follow`], but keeps the known nodes of a role until one that the new
    /// topology has for that role answers. So mistyped names or addresses do not cut a client off.
    pub fn follow_checked(&self, topology: &LiveTopology, peers: &Peers) {
        self.start_following(topology, Some(peers.clone()));
    }
}

/// The task that follows the topology.
struct Follower {
    env: Env,
    known: Arc<DirectoryState>,
    /// The task must not keep the directory alive.
    background: Weak<Background>,
    roles: Vec<Role>,
    /// The connections with which new nodes are checked, if they are.
    peers: Option<Peers>,
}

impl Follower {
    async fn run(self, live: LiveTopology, mut seen: u64) {
        loop {
            live.changed_since(seen).await;
            seen = live.version();
            tokio::select! { biased;
                () = self.adopt(live.get()) => {}
                () = live.changed_since(seen) => {}
            }
        }
    }

    /// Takes over the nodes of each role as soon as they pass the check.
    async fn adopt(&self, topology: Arc<Topology>) {
        let mut kept_before = None;
        loop {
            let checks = join_all(self.roles.iter().map(|role| self.check(&topology, *role))).await;
            let failed = self
                .roles
                .iter()
                .zip(checks)
                .filter_map(|(role, check)| Some((*role, check.err()?)));
            let (kept, reasons): (Vec<Role>, Vec<String>) = failed.unzip();

            if kept_before.as_ref() != Some(&kept) {
                let Some(background) = self.background.upgrade() else { return };
                background.take_over(&self.known, &topology, &kept);
                for (role, why) in kept.iter().zip(reasons) {
                    tracing::warn!(
                        "no {role} node of the changed topology answers, so the former ones stay \
                         in use until one does. Check the names and addresses in the file: {why}"
                    );
                }
            }
            if kept.is_empty() {
                return;
            }
            kept_before = Some(kept);
            self.env.sleep(CHECK_EVERY).await;
        }
    }

    /// Fails if the topology drops a known node of this role, and has none that answers.
    async fn check(&self, topology: &Arc<Topology>, role: Role) -> Result<(), String> {
        let Some(peers) = &self.peers else { return Ok(()) };
        let before = self.known.table().services.clone();
        let nodes = nodes_with(&services_of(topology, &self.known.zone, &[role], &before), role);
        if nodes_with(&before, role).iter().all(|node| nodes.contains(node)) {
            return Ok(());
        }
        if nodes.is_empty() {
            return Err("it has no such node".to_owned());
        }

        let targets: Vec<_> = nodes.iter().map(NodeAddress::target).collect();
        let checks: Vec<_> =
            targets.iter().map(|target| Box::pin(peers.check_address(target))).collect();
        select_ok(checks).await.map(drop).map_err(|error| error.message)
    }
}

impl Background {
    /// Takes over the datacenters and the nodes of a topology, and asks DNS again. Nodes of the
    /// `kept` roles stay.
    fn take_over(&self, known: &Arc<DirectoryState>, topology: &Arc<Topology>, kept: &[Role]) {
        let mut table = known.table();
        let before = std::mem::take(&mut table.services);
        table.former.extend(
            nodes_with(&before, Role::Log).into_iter().map(|node| (node.node.clone(), node)),
        );
        table.services = services_of(topology, &known.zone, &self.roles, &before);
        table.services.extend(before.into_iter().filter(|((role, _), _)| kept.contains(role)));
        table.version += 1;
        let names = table.services.keys().cloned().collect();
        drop(table);

        known.changed.notify_waiters();
        self.resolve(known, names);
    }
}

/// The nodes with these roles in each datacenter of a topology: those that DNS has named, or else
/// those of the file.
fn services_of(
    topology: &Arc<Topology>,
    zone: &str,
    roles: &[Role],
    before: &Services,
) -> Services {
    let file = TopologyDns::following(LiveTopology::new(topology.clone()));
    let mut services = Services::new();
    for datacenter in &topology.datacenters {
        for role in roles {
            let name = (*role, datacenter.clone());
            let of_dns =
                before.get(&name).filter(|service| service.was_answered && topology.has_zone());
            let of_file = || {
                let targets =
                    file.find(&service_name(*role, datacenter, zone)).map(|answer| answer.targets);
                let nodes =
                    resolve::nodes(zone, *role, datacenter, targets.unwrap_or_default(), &[]);
                Service { is_preset: !nodes.is_empty(), nodes, ..Service::default() }
            };
            services.insert(name, of_dns.cloned().unwrap_or_else(of_file));
        }
    }
    services
}

fn nodes_with(services: &Services, role: Role) -> Vec<NodeAddress> {
    services
        .values()
        .flat_map(|service| &service.nodes)
        .filter(|node| node.role == role)
        .cloned()
        .collect()
}
