//! A database of one node, which the tests start again and again with other flags.

use crate::inputs::source;
use crate::processes::{Home, succeeds, text, without_dns};
use beam_testbed::{Process, TopologyBuilder, eventually, name};
use beam_wire::Role;
use std::process::Output;

const VALUES: &str = "SELECT ?o { ?s <urn:p> ?o } ORDER BY ?o";

pub struct SingleNode {
    pub node: Option<Process>,
    pub home: Home,
}

/// The node `db` of the cluster `sample`, which the stored samples of backups are from.
pub fn sample_node() -> TopologyBuilder {
    TopologyBuilder::new(&["va"]).node("db", "va", &Role::ALL).with(|topology| {
        topology.cluster = name("sample");
        topology.verdicts.slots_log2 = 10;
    })
}

/// Copies a sample of `tests/compat` to a new directory of this name.
pub fn copy_sample(home: &Home, sample: &str, to: &str) {
    let sample = source("tests/compat").join(sample);
    succeeds(&home.program("cp").arg("-r").arg(sample).arg(to).output().unwrap());
}

impl SingleNode {
    /// The node does not run yet. All commands get these variables.
    pub fn new(variables: &[(String, String)]) -> SingleNode {
        let mut home = Home::with_topology(&without_dns(sample_node())).certified();
        home.variables = variables.to_vec();
        SingleNode { node: None, home }
    }

    /// Kills the node if it runs, starts it with these flags, and waits until it serves.
    pub fn start(&mut self, flags: &str) {
        self.spawn_node(flags);
        self.home.run_until_success("status");
    }

    /// As [`SingleNode::start`], without waiting.
    pub fn spawn_node(&mut self, flags: &str) {
        self.node = None;
        self.node = Some(self.home.spawn(&format!("node --name db --data data {flags}")));
    }

    pub fn run(&self, line: &str) -> Output {
        self.home.run(line)
    }

    pub fn update(&self, options: &str, sparql: &str) -> Output {
        self.home.command(&format!("update {options}")).arg(sparql).output().unwrap()
    }

    /// Inserts an object of `<urn:p>`. Returns the version of the write.
    pub fn insert_in(&self, database: &str, value: u32) -> String {
        let update = format!("INSERT DATA {{ <urn:s> <urn:p> {value} }}");
        let reply = self.home.json(&["update", &update, "--database", database]);
        format!("{}.{}", reply["epoch"], reply["index"])
    }

    /// Waits until these are the objects of `<urn:p>`.
    #[track_caller]
    pub fn has(&self, values: &str) {
        let query = || self.home.run(&["query", "--format", "csv", VALUES]);
        let has_them = |output: &Output| {
            String::from_utf8_lossy(&output.stdout).lines().skip(1).eq(values.split(' '))
        };
        eventually(format!("the values are {values}")).sees_blocking(query, has_them).unwrap();
    }

    #[track_caller]
    pub fn has_in(&self, database: &str, values: &str) {
        let found = self.home.rows_with(&format!("--database {database}"), VALUES);
        assert_eq!(found, values, "in {database}");
    }

    /// Waits until the status says that the continuous backup can be restored.
    pub fn await_backup(&self) {
        let is_restorable =
            |output: &Output| output.status.success() && text(output).contains("restorable from 2");
        let waiting = eventually("the backup is restorable");
        waiting.sees_blocking(|| self.run("status"), is_restorable).unwrap();
    }
}
