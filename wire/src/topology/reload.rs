//! What a running process takes over from a changed file, and what needs a restart. Pure: two
//! topologies in, one out.
//!
//! Datacenters, links, other nodes, partitions, spares, `[federation]`, `preferred`, `clock_error`,
//! `spare_after` and `compare_every` change at once. The other settings wait for a restart. If
//! the process itself would be another one, with another address or in another cluster, it takes
//! over nothing: it would otherwise look for itself where it does not listen.

use super::{Log, Node, Topology, View};
use crate::identity::Role;
use crate::ids::Name;

/// The result of [`Topology::reload`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reloaded {
    /// The topology to run with from now on.
    pub topology: Topology,
    /// How it differs from the one before, for operators.
    pub changes: Vec<String>,
    /// The settings of the file that take effect only after a restart, as in `[query] memory_mib`.
    pub need_restart: Vec<&'static str>,
}

/// Why a process takes over nothing of a file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReloaded {
    /// `cluster` or `zone` differs.
    #[error("`{0}` has changed, which needs a restart")]
    Cluster(&'static str),
    /// A node of this process would have another certificate or socket.
    #[error("`{key}` of node {node} has changed, which needs a restart")]
    OwnNode {
        /// The node.
        node: Name,
        /// The key that differs.
        key: &'static str,
    },
    /// The file lacks a node of this process.
    #[error("it no longer has node {0}: stop that node if it is retired")]
    Removed(Name),
}

impl Topology {
    /// Takes over a changed file into this topology, with which a process runs. `own` are the nodes
    /// of that process; a client has none.
    ///
    /// # Errors
    /// If the process has to restart or to stop before any of it can take effect.
    pub fn reload(&self, file: &Topology, own: &[Name]) -> Result<Reloaded, NotReloaded> {
        if let Some(key) = first_changed([
            ("cluster", self.cluster != file.cluster),
            ("zone", self.zone != file.zone),
        ]) {
            return Err(NotReloaded::Cluster(key));
        }
        let own: Vec<&Node> = self.nodes.iter().filter(|node| own.contains(&node.name)).collect();
        own.iter().try_for_each(|node| check_own(node, file))?;

        let mut topology = Topology { dns: self.dns.clone(), ..file.clone() };
        // A client only reports the settings, so it takes the new ones.
        if !own.is_empty() {
            topology.log = Log {
                preferred: file.log.preferred.clone(),
                clock_error: file.log.clock_error,
                spare_after: file.log.spare_after,
                ..self.log.clone()
            };
            topology.view = View {
                spare_after: file.view.spare_after,
                compare_every: file.view.compare_every,
                ..self.view.clone()
            };
            (topology.query, topology.verdicts) = (self.query.clone(), self.verdicts.clone());
        }
        let is_read =
            |roles: &[Role]| own.iter().any(|node| roles.iter().any(|role| node.has_role(*role)));
        let dns = (self.dns != file.dns).then_some("[dns] servers");
        let settings = fixed_settings(self, file)
            .into_iter()
            .filter(|(_, differs, roles)| *differs && is_read(roles));
        let need_restart = dns.into_iter().chain(settings.map(|(key, ..)| key)).collect();
        Ok(Reloaded { changes: changes(self, &topology), topology, need_restart })
    }
}

fn first_changed<const N: usize>(keys: [(&'static str, bool); N]) -> Option<&'static str> {
    keys.into_iter().find_map(|(key, differs)| differs.then_some(key))
}

fn check_own(old: &Node, file: &Topology) -> Result<(), NotReloaded> {
    let new = file.node(&old.name).ok_or_else(|| NotReloaded::Removed(old.name.clone()))?;
    let changed = first_changed([
        ("datacenter", old.datacenter != new.datacenter),
        ("roles", old.roles != new.roles),
        ("address", old.address != new.address),
        ("bind", old.bind() != new.bind()),
    ]);
    changed.map_or(Ok(()), |key| Err(NotReloaded::OwnNode { node: old.name.clone(), key }))
}

/// The settings that nodes read at their start: the key, whether it differs, and the roles that
/// read it.
fn fixed_settings(old: &Topology, new: &Topology) -> Vec<(&'static str, bool, &'static [Role])> {
    use Role::{Api, Log, View};
    let (log, view, query) =
        ((&old.log, &new.log), (&old.view, &new.view), (&old.query, &new.query));
    // Its default is another one for a single node.
    let hold =
        |topology: &Topology| topology.log.hold_bytes.ok_or(topology.single_node().is_some());
    let history = |topology: &Topology| (topology.view.history, topology.view.history_time);
    vec![
        ("[log] heartbeat_ms", log.0.heartbeat != log.1.heartbeat, &[Log]),
        ("[log] election_min_ms and election_max_ms", log.0.election != log.1.election, &[Log]),
        ("[log] local_reads", log.0.local_reads != log.1.local_reads, &[Log]),
        ("[log] segment_mib", log.0.segment_mib != log.1.segment_mib, &[Log, Api]),
        ("[log] reserve_mib", log.0.reserve_mib != log.1.reserve_mib, &[Log]),
        ("[log] keep", log.0.keep != log.1.keep, &[View, Api]),
        ("[log] keep_entries", log.0.keep_entries != log.1.keep_entries, &[View, Api]),
        ("[log] hold_gib", hold(old) != hold(new), &[Log, Api]),
        ("[view] history", history(old) != history(new), &[View]),
        ("[view] history_gib", view.0.history_bytes != view.1.history_bytes, &[View]),
        ("[view] checkpoint", view.0.checkpoint != view.1.checkpoint, &[View]),
        (
            "[view] copy_mib_per_second",
            view.0.copy_mib_per_second != view.1.copy_mib_per_second,
            &[View],
        ),
        ("[view] scan_hours", view.0.scan_hours != view.1.scan_hours, &[View]),
        ("[view] calls", view.0.calls != view.1.calls, &[View]),
        ("[view] cache_mib", view.0.cache_mib != view.1.cache_mib, &[View]),
        ("[query] memory_mib", query.0.memory_mib != query.1.memory_mib, &[Api]),
        ("[query] hedge", query.0.hedge != query.1.hedge, &[Api]),
        ("[query] running", query.0.running != query.1.running, &[Api]),
        ("[query] waiting", query.0.waiting != query.1.waiting, &[Api]),
        ("[query] writes", query.0.writes != query.1.writes, &[Api]),
    ]
}

fn changes(old: &Topology, new: &Topology) -> Vec<String> {
    fn datacenters(topology: &Topology) -> Vec<(&Name, (bool, bool))> {
        let kind = |name| (topology.witnesses.contains(name), topology.read_regions.contains(name));
        topology.datacenters.iter().map(|name| (name, kind(name))).collect()
    }
    fn nodes(topology: &Topology) -> Vec<(&Name, (&Node, bool))> {
        let is_log_spare = |node: &Node| topology.log_spares.contains(&node.name);
        topology.nodes.iter().map(|node| (&node.name, (node, is_log_spare(node)))).collect()
    }
    let mut changes = differences("datacenter", &datacenters(old), &datacenters(new));
    changes.extend(differences("node", &nodes(old), &nodes(new)));
    let settings = [
        ("[[link]]", old.links != new.links),
        ("[federation]", old.federation != new.federation),
        ("[log] preferred", old.log.preferred != new.log.preferred),
        ("[log] clock_error", old.log.clock_error != new.log.clock_error),
        ("[log] spare_after", old.log.spare_after != new.log.spare_after),
        ("[view] spare_after", old.view.spare_after != new.view.spare_after),
        ("[view] compare_every", old.view.compare_every != new.view.compare_every),
    ];
    changes.extend(
        settings
            .into_iter()
            .filter(|(_, differs)| *differs)
            .map(|(key, _)| format!("changed {key}")),
    );
    changes
}

/// `added nodes a, b`, and the same for those that were removed or changed.
fn differences<T: PartialEq>(noun: &str, old: &[(&Name, T)], new: &[(&Name, T)]) -> Vec<String> {
    let has = |all: &[(&Name, T)], name: &Name| all.iter().any(|(other, _)| *other == name);
    let added: Vec<_> = new.iter().filter(|(name, _)| !has(old, name)).collect();
    let removed = old.iter().filter(|(name, _)| !has(new, name)).collect();
    let changed = new.iter().filter(|entry| has(old, entry.0) && !old.contains(entry)).collect();
    let groups = [("added", added), ("removed", removed), ("changed", changed)];
    let sentences =
        groups.into_iter().filter(|(_, entries)| !entries.is_empty()).map(|(verb, entries)| {
            let names: Vec<&str> = entries.iter().map(|(name, _)| name.as_str()).collect();
            format!("{verb} {noun}{} {}", if names.len() == 1 { "" } else { "s" }, names.join(", "))
        });
    sentences.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reload(own: &[&str], change: impl FnOnce(&mut Topology)) -> Result<Reloaded, String> {
        let running =
            Topology::parse(include_str!("../../../topology.toml"), "topology.toml").unwrap();
        let mut file = running.clone();
        change(&mut file);
        let own: Vec<Name> = own.iter().map(|name| name.parse().unwrap()).collect();
        running.reload(&file, &own).map_err(|why| why.to_string())
    }

    fn without_ie(file: &mut Topology) {
        file.datacenters.pop();
        file.nodes.retain(|node| node.datacenter.as_str() != "ie");
    }

    #[test]
    fn nodes_change_at_once_and_most_settings_at_a_restart() {
        let change = |file: &mut Topology| {
            without_ie(file);
            file.nodes[1].address = file.nodes[1].address.with_port(9);
            file.log.preferred = None;
            (file.query.memory_mib, file.view.cache_mib) = (Some(7), Some(70));
        };
        let Reloaded { topology, changes, need_restart } = reload(&["api-va"], change).unwrap();
        let nodes = "removed nodes log-ie, view-ie-1a, view-ie-1b, view-ie-2a, view-ie-2b, api-ie";
        assert_eq!(
            changes,
            ["removed datacenter ie", nodes, "changed node view-va-1a", "changed [log] preferred"]
        );
        assert_eq!(need_restart, ["[query] memory_mib"], "an api node has no view");
        assert_eq!(
            (topology.nodes.len(), topology.log.preferred, topology.query.memory_mib),
            (12, None, None)
        );

        let client = reload(&[], change).unwrap();
        assert_eq!((client.topology.query.memory_mib, client.need_restart.len()), (Some(7), 0));
    }

    #[test]
    fn spares_clocks_and_comparisons_change_at_once_and_are_reported() {
        let period = Some(std::time::Duration::from_secs(7));
        let Reloaded { topology, changes, need_restart } = reload(&["log-va"], |file| {
            file.log_spares.insert("log-ie".parse().unwrap());
            (file.log.clock_error, file.log.spare_after) = (period, period);
            file.view.compare_every = period;
        })
        .unwrap();

        let Topology { log, view, log_spares, .. } = topology;
        assert_eq!([log.clock_error, log.spare_after, view.compare_every], [period; 3]);
        assert_eq!((log_spares.len(), need_restart.len()), (1, 0));
        assert_eq!(
            changes.join("; "),
            "changed node log-ie; changed [log] clock_error; changed [log] spare_after; changed \
             [view] compare_every"
        );
    }

    #[test]
    fn a_process_that_would_be_another_one_takes_over_nothing() {
        let moved = reload(&["view-va-1a"], |file| {
            file.nodes[1].address = file.nodes[1].address.with_port(9)
        });
        assert_eq!(
            moved.unwrap_err(),
            "`address` of node view-va-1a has changed, which needs a restart"
        );
        let retired = reload(&["log-ie"], without_ie);
        assert_eq!(
            retired.unwrap_err(),
            "it no longer has node log-ie: stop that node if it is retired"
        );
        let other = reload(&[], |file| file.cluster = "other".parse().unwrap());
        assert_eq!(other.unwrap_err(), "`cluster` has changed, which needs a restart");
    }
}
