//! A cluster whose nodes are processes of their own, and find each other by DNS.

use super::home::on_loopback;
use super::{BEAM, Home};
use beam_testbed::{Processes, TopologyBuilder, name};
use std::process::Command;
use tokio::runtime::Runtime;

/// No core dumps, and 4 GiB of address space for data, because some tests let nodes abort and
/// allocate.
const LIMITS: &str = "ulimit -c 0; ulimit -d 4194304";

/// Nothing restarts these nodes unless the test does.
pub struct Nodes {
    pub home: Home,
    pub processes: Processes,
    options: &'static str,
    _dns_runtime: Runtime,
}

impl Nodes {
    /// Starts all nodes, each with these options of `beam node`, and does not wait for them.
    pub fn start(topology: TopologyBuilder, options: &'static str) -> Nodes {
        let mut nodes = Nodes::prepare(topology, options);
        for node in nodes.home.topology().nodes {
            nodes.run(node.name.as_str());
        }
        nodes
    }

    /// Issues certificates and starts the DNS server, but no node.
    pub fn prepare(topology: TopologyBuilder, options: &'static str) -> Nodes {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).enable_all().build().unwrap();
        let processes = runtime.block_on(Processes::prepare(BEAM, on_loopback(topology))).unwrap();
        Nodes { home: Home::at(processes.home.path()), processes, options, _dns_runtime: runtime }
    }

    /// Starts a node with the data that it has.
    pub fn run(&mut self, node: &str) {
        self.run_with(node, "");
    }

    /// Starts a node with further options.
    pub fn run_with(&mut self, node: &str, options: &str) {
        self.processes.spawn(&name(node), &mut self.command(node, options)).unwrap();
    }

    /// The command that is this node.
    pub fn command(&self, node: &str, options: &str) -> Command {
        let mut command = self.home.shell(&format!("{LIMITS}; exec beam \"$@\""));
        command.arg("sh").args(self.processes.node_arguments(&name(node)));
        command.args(self.options.split_whitespace()).args(options.split_whitespace());
        command
    }

    /// Kills a running node with SIGKILL.
    pub fn kill(&mut self, node: &str) {
        self.processes.process(&name(node)).unwrap();
        self.processes.kill(&name(node)).unwrap();
    }

    /// What a node has logged since its last start.
    pub fn log_of(&self, node: &str) -> String {
        self.processes.process(&name(node)).unwrap().output()
    }
}
