//! A directory with a topology, and the cluster that runs in it.

use beam_testbed::output::succeeds;
use beam_testbed::{Process, TopologyBuilder, eventually};
use beam_wire::Role;
use beam_wire::topology::{Node, Topology};
use std::ops::Deref;
use std::path::Path;
use std::time::Duration;

const TOPOLOGY: &str = include_str!("../../a26f149/topology.toml");

/// Which nodes of the topology of commit a26f149 there are.
#[derive(Clone, Copy)]
pub struct Nodes {
    pub logs: &'static [&'static str],
    /// The datacenters with views.
    pub views: &'static [&'static str],
    /// The datacenters with an api node.
    pub apis: &'static [&'static str],
}

impl Nodes {
    pub fn all() -> Nodes {
        let all = &["va", "or", "ie"];
        Nodes { logs: &["log-va", "log-or", "log-ie"], views: all, apis: all }
    }

    /// Log nodes, and all others in the first datacenter only.
    pub fn with_logs(logs: &'static [&'static str]) -> Nodes {
        Nodes { logs, views: &["va"], apis: &["va"] }
    }

    fn has(&self, node: &Node) -> bool {
        if node.has_role(Role::Log) {
            return self.logs.contains(&node.name.as_str());
        }
        let datacenters = if node.has_role(Role::View) { self.views } else { self.apis };
        datacenters.contains(&node.datacenter.as_str())
    }

    /// The topology with these nodes, on ports that are free now.
    fn topology(&self) -> Topology {
        let released = TopologyBuilder::from(Topology::parse(TOPOLOGY, "topology.toml").unwrap());
        let builder = released.with(|topology| topology.nodes.retain(|node| self.has(node)));
        builder.build_on_loopback().unwrap()
    }
}

/// The directory in which commands are typed.
pub struct Home(beam_testbed::Home);

impl Deref for Home {
    type Target = beam_testbed::Home;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Home {
    pub fn new(nodes: Nodes) -> Home {
        Home(beam_testbed::Home::new(env!("CARGO_BIN_EXE_beam-today"), &nodes.topology()).unwrap())
    }

    /// With the nodes of another topology, on ports that are free now.
    pub fn of_topology(file: &Path) -> Home {
        let topology =
            Topology::parse(&std::fs::read_to_string(file).unwrap(), "topology.toml").unwrap();
        let topology = TopologyBuilder::from(topology).build_on_loopback().unwrap();
        Home(beam_testbed::Home::new(env!("CARGO_BIN_EXE_beam-today"), &topology).unwrap())
    }

    pub fn set_nodes(&self, nodes: Nodes) {
        self.set_topology(&nodes.topology()).unwrap();
    }

    /// Fails unless a view soon has converted the data of an earlier layout.
    pub fn assert_converted(&self, node: &str) {
        let (view, within) = (self.data_of(node).join("view"), Duration::from_secs(120));
        let found = || ["segments/manifest", "facts"].map(|name| view.join(name).exists());
        eventually(format!("{node} is converted"))
            .within(within)
            .sees_blocking(found, |found| *found == [true, false])
            .unwrap();
    }

    /// Runs a command that must succeed. Returns its stdout.
    #[track_caller]
    pub fn succeeds(&self, arguments: &[&str]) -> String {
        succeeds(&self.run(arguments))
    }

    /// Runs `beam dev`, and waits until it answers queries and serves all ranges.
    pub fn start(&self) -> Process {
        let cluster = self.dev().unwrap();
        self.run_until_success(&["query", "ASK {}", "--timeout", "5"]).unwrap();
        self.run_until_success(&["status"]).unwrap();
        cluster
    }
}
