//! Keeps a directory in step with a topology that changes.

use super::{Background, Directory, Known, NodeAddress, Service, resolve};
use crate::identity::Role;
use crate::ids::Name;
use crate::topology::{LiveTopology, TopologyDns, service_name};
use std::sync::{Arc, MutexGuard};

impl Directory {
    /// Follows the changes of a topology, of which version 0 has the datacenters that this directory was started with.
    pub fn follow(&self, topology: &LiveTopology) {
        let mut seen = topology.version();
        if seen > 0 {
            self.background.take_over(&self.known, topology);
        }
        // The task must not keep the directory alive.
        let (known, background, live) = (self.known.clone(), Arc::downgrade(&self.background), topology.clone());
        let following = async move {
            loop {
                live.changed_since(seen).await;
                seen = live.version();
                let Some(background) = background.upgrade() else { return };
                background.take_over(&known, &live);
            }
        };
        let task = self.background.env.tasks().serve("directory.follow", following);
        *self.following() = Some((topology.clone(), task));
    }

    /// The topology that it follows, if any.
    pub fn topology(&self) -> Option<LiveTopology> {
        self.following().as_ref().map(|(topology, _)| topology.clone())
    }

    /// Where a log node was before it left the topology. It may still be a member of the log, and a quorum may need it.
    pub fn former_log_node(&self, node: &Name) -> Option<NodeAddress> {
        self.known.table().former.get(node).cloned()
    }

    fn following(&self) -> MutexGuard<'_, Option<(LiveTopology, crate::env::Task)>> {
        self.background.following.lock().expect("no panic while the task is locked")
    }
}

impl Background {
    /// Takes over the datacenters and the nodes of a topology, and asks DNS again.
    fn take_over(&self, known: &Arc<Known>, topology: &LiveTopology) {
        let topology = topology.get();
        let file = TopologyDns::following(LiveTopology::new(topology.clone()));
        let each_role = |dc: &Name| self.roles.iter().map(|role| (*role, dc.clone())).collect::<Vec<_>>();
        let names: Vec<(Role, Name)> = topology.datacenters.iter().flat_map(each_role).collect();

        let mut table = known.table();
        let mut before = std::mem::take(&mut table.services);
        let log_nodes = before.values().flat_map(|service| &service.nodes).filter(|node| node.role == Role::Log);
        table.former.extend(log_nodes.map(|node| (node.node.clone(), node.clone())));
        for name @ (role, datacenter) in &names {
            let of_dns = before.remove(name).filter(|service| service.was_answered && topology.has_zone());
            let of_file = || {
                let targets = file.find(&service_name(*role, datacenter, &known.zone)).map(|answer| answer.targets);
                let nodes = resolve::nodes(&known.zone, *role, datacenter, targets.unwrap_or_default(), &[]);
                Service { is_preset: !nodes.is_empty(), nodes, ..Service::default() }
            };
            table.services.insert(name.clone(), of_dns.unwrap_or_else(of_file));
        }
        table.version += 1;
        drop(table);
        known.changed.notify_waiters();
        self.resolve(known, names);
    }
}
