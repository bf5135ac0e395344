//! A cluster of one datacenter whose nodes are processes on loopback. Nothing restarts them unless
//! a test does.

use beam_control::telemetry::traces::plain_http;
use beam_server::local::ports::free_address;
use beam_testbed::output::succeeds;
use beam_testbed::{Processes, TopologyBuilder, eventually, name};
use beam_wire::{Name, Role};
use serde_json::Value;
use std::net::SocketAddr;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use tokio::runtime::Runtime;

/// Runs the program without core dumps, and with 4 GiB of address space for data.
const LIMITED: &str = r#"ulimit -c 0 && ulimit -d 4194304 && exec "$0" "$@""#;

/// A node: its name, its roles, and its partition, as `i` of `n`, if it holds only one.
pub type Node = (&'static str, &'static [Role], Option<(u32, u32)>);

pub const VIEW: &[Role] = &[Role::View];
pub const API: &[Role] = &[Role::Api];
pub const BOTH: &[Role] = &[Role::View, Role::Api];

pub struct Cluster {
    processes: Processes,
    gateway: SocketAddr,
    _dns_runtime: Runtime,
}

impl Cluster {
    /// Starts a log node, these nodes and a gateway, and loads 200 facts with numbers.
    pub fn start(nodes: &[Node]) -> Cluster {
        let mut builder = TopologyBuilder::new(&["va"]).node("log", "va", &[Role::Log]);
        for (node, roles, partition) in nodes {
            builder = builder.node(node, "va", roles);
            if let Some((i, n)) = *partition {
                builder = builder.partition(i, n);
            }
        }
        let topology =
            builder.with(|topology| topology.verdicts.slots_log2 = 16).build_on_loopback().unwrap();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let processes = runtime
            .block_on(Processes::prepare(env!("CARGO_BIN_EXE_beam"), topology.clone()))
            .unwrap();
        let gateway = free_address().unwrap();
        let mut cluster = Cluster { processes, gateway, _dns_runtime: runtime };
        topology.nodes.iter().for_each(|node| cluster.run(node.name.as_str()));
        let mut command = cluster.limited();
        cluster
            .processes
            .spawn(&name("gateway"), command.args(["http", "--listen", &gateway.to_string()]))
            .unwrap();
        cluster.await_views();
        let facts: String = (0..200).map(|n| format!("<urn:s:{n}> <urn:p> {n} . ")).collect();
        succeeds(&cluster.beam(&["update", &format!("INSERT DATA {{ {facts} }}")]));
        cluster
    }

    /// Starts a node with the data that it has.
    pub fn run(&mut self, node: &str) {
        let mut command = self.limited();
        command.args(self.processes.node_arguments(&name(node))).args(["--hung-after", "1"]);
        self.processes.spawn(&name(node), &mut command).unwrap();
    }

    fn limited(&self) -> Command {
        self.processes.home.script(LIMITED)
    }

    /// Waits until every view serves.
    pub fn await_views(&self) {
        let all_serve = |views: &Value| {
            views.as_array().is_some_and(|all| all.iter().all(|v| v["state"] == "serving"))
        };
        eventually("all views serve")
            .sees_blocking(|| self.status()["views"].clone(), all_serve)
            .unwrap();
    }

    /// SIGKILL.
    pub fn kill(&mut self, node: &str) {
        self.processes.process(&name(node)).expect("it runs");
        self.processes.kill(&name(node)).unwrap();
    }

    /// Whether the file in which a node keeps suspected queries has a text.
    pub fn has_stored(&self, node: &str, text: &str) -> bool {
        let bytes = std::fs::read(self.processes.home.data_of(node).join("quarantine")).unwrap();
        String::from_utf8_lossy(&bytes).contains(text)
    }

    pub fn delete_data(&self, node: &str) {
        std::fs::remove_dir_all(self.processes.home.data_of(node)).unwrap();
    }

    /// The processes that have ended by themselves since the last call.
    pub fn ended(&mut self) -> Vec<Name> {
        self.processes.ended()
    }

    pub fn beam(&self, arguments: &[&str]) -> Output {
        self.processes.home.run(arguments)
    }

    /// Null if no api node answers.
    pub fn status(&self) -> Value {
        serde_json::from_slice(&self.beam(&["status", "--output", "json"]).stdout)
            .unwrap_or_default()
    }

    /// The causes of the findings about quarantined queries.
    pub fn quarantined(&self) -> Vec<Value> {
        let status = self.status();
        let causes = status["findings"]
            .as_array()
            .expect("an api node answers")
            .iter()
            .map(|finding| &finding["cause"]);
        causes.filter(|cause| cause["kind"] == "query_quarantined").cloned().collect()
    }

    /// Sends a query or an update to the gateway. Returns the status and the body.
    pub fn http(&self, operation: &str, text: &str, timeout_seconds: u32) -> (u16, String) {
        post(self.gateway, operation, text, timeout_seconds)
    }

    /// Kills a node while a query is sent to the gateway again and again, once that has been
    /// answered a few times.
    pub fn kill_under_load(&mut self, name: &str, query: &str) {
        let (gateway, answers, is_over) = (self.gateway, AtomicU32::new(0), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let load = scope.spawn(|| {
                while !is_over.load(Relaxed) && post(gateway, "query", query, 5).0 == 200 {
                    answers.fetch_add(1, Relaxed);
                }
            });
            let answered = eventually("the query is answered three times");
            answered
                .sees_blocking(|| answers.load(Relaxed), |count| *count >= 3 || load.is_finished())
                .unwrap();
            is_over.store(true, Relaxed);
            self.kill(name);
        });
        assert!(answers.into_inner() >= 3, "the query has failed");
    }

    /// What a node has logged since its last start.
    pub fn output_of(&self, node: &str) -> String {
        self.processes.process(&name(node)).unwrap().output()
    }

    pub fn metrics(&self) -> String {
        http_client()
            .get(format!("http://{}/metrics", self.gateway))
            .send()
            .unwrap()
            .text()
            .unwrap()
    }
}

fn post(gateway: SocketAddr, operation: &str, text: &str, timeout_seconds: u32) -> (u16, String) {
    let request = http_client().post(format!("http://{gateway}/sparql?timeout={timeout_seconds}"));
    let request = request.header("content-type", format!("application/sparql-{operation}"));
    let response = request.body(text.to_owned()).send().unwrap();
    (response.status().as_u16(), response.text().unwrap())
}

fn http_client() -> reqwest::blocking::Client {
    plain_http().no_proxy().timeout(None).build().unwrap()
}
