//! A cluster of one datacenter whose nodes are processes on loopback. Nothing restarts them unless a test does.

use beam_node::discovery::DnsServer;
use beam_node::local::ports::free_address;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::Topology;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::process::{Child, Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

const BEAM: &str = env!("CARGO_BIN_EXE_beam");

/// Runs its arguments without core dumps, and with 4 GiB of address space for data.
const LIMITED: &str = r#"ulimit -c 0 && ulimit -d 4194304 && exec "$@""#;

/// A node: its name, its roles as TOML, and its partition if it is a view.
pub type Node = (&'static str, &'static str, &'static str);

pub const VIEW: &str = r#"["view"]"#;
pub const API: &str = r#"["api"]"#;
pub const BOTH: &str = r#"["view", "api"]"#;

pub struct Cluster {
    home: tempfile::TempDir,
    processes: BTreeMap<&'static str, Child>,
    gateway: SocketAddr,
    _dns: (DnsServer, tokio::runtime::Runtime),
}

impl Cluster {
    /// Starts a log node, these nodes and a gateway, and loads 200 facts with numbers.
    pub fn start(nodes: &[Node]) -> Cluster {
        let (home, dns) = (tempfile::tempdir().unwrap(), free_address().unwrap());
        let nodes = [&[("log", r#"["log"]"#, "")], nodes].concat();
        let mut text = format!("cluster = \"beam\"\nzone = \"beam.test\"\ndns.servers = [\"{dns}\"]\n");
        text += "verdicts.slots_log2 = 16\n[[datacenter]]\nname = \"va\"\n";
        for (name, roles, partition) in &nodes {
            let address = free_address().unwrap();
            text += &format!(
                "[[node]]\nname = \"{name}\"\ndatacenter = \"va\"\nroles = {roles}\naddress = \"{address}\"\n"
            );
            if !partition.is_empty() {
                text += &format!("partition = \"{partition}\"\n");
            }
        }
        fs::write(home.path().join("topology.toml"), &text).unwrap();

        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let server = runtime.block_on(async {
            let env = Env::real(Arc::new(Resolver::new(&[dns]).unwrap()));
            DnsServer::start(&env, &Topology::parse(&text, "topology.toml").unwrap(), dns).await.unwrap()
        });
        let gateway = free_address().unwrap();
        let mut cluster = Cluster { home, processes: BTreeMap::new(), gateway, _dns: (server, runtime) };
        for line in ["cert ca", "cert node", "cert client --role admin admin", "cert client --role reader reader"] {
            succeeds(&cluster.beam(&line.split(' ').collect::<Vec<_>>()));
        }
        nodes.iter().for_each(|(name, ..)| cluster.run(name));
        cluster.spawn("gateway", &["http", "--listen", &gateway.to_string()]);
        cluster.await_views();
        let facts: String = (0..200).map(|n| format!("<urn:s:{n}> <urn:p> {n} . ")).collect();
        succeeds(&cluster.beam(&["update", &format!("INSERT DATA {{ {facts} }}")]));
        cluster
    }

    /// Starts a node with the data that it has.
    pub fn run(&mut self, name: &'static str) {
        self.spawn(name, &["node", "--name", name, "--data", name, "--hung-after", "1"]);
    }

    fn spawn(&mut self, name: &'static str, arguments: &[&str]) {
        let output = File::options().append(true).create(true).open(self.home.path().join(format!("{name}.log")));
        let mut command = self.command("sh");
        command.args(["-c", LIMITED, "sh", BEAM]).args(arguments).stderr(output.unwrap());
        assert!(self.processes.insert(name, command.spawn().unwrap()).is_none(), "{name} runs already");
    }

    /// Waits until every view serves.
    pub fn await_views(&self) {
        eventually("all views serve", || {
            let status = self.status();
            status["views"].as_array().is_some_and(|views| views.iter().all(|view| view["state"] == "serving"))
        });
    }

    /// SIGKILL.
    pub fn kill(&mut self, name: &str) {
        let mut process = self.processes.remove(name).expect("it runs");
        process.kill().unwrap();
        process.wait().unwrap();
    }

    pub fn delete_data(&self, name: &str) {
        fs::remove_dir_all(self.home.path().join(name)).unwrap();
    }

    /// The processes that have ended by themselves since the last call.
    pub fn ended(&mut self) -> Vec<&'static str> {
        let ended = self.processes.iter_mut().filter_map(|(name, process)| process.try_wait().unwrap().map(|_| *name));
        let ended: Vec<_> = ended.collect();
        self.processes.retain(|name, _| !ended.contains(name));
        ended
    }

    pub fn beam(&self, arguments: &[&str]) -> Output {
        self.command(BEAM).args(arguments).output().unwrap()
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.home.path()).env_remove("BEAM_TOPOLOGY").env_remove("BEAM_CLIENT");
        command.env("BEAM_CERTS", "certs").env("XDG_STATE_HOME", self.home.path());
        command
    }

    /// Null if no api node answers.
    pub fn status(&self) -> serde_json::Value {
        serde_json::from_slice(&self.beam(&["status", "--output", "json"]).stdout).unwrap_or_default()
    }

    /// The causes of the findings about quarantined queries.
    pub fn quarantined(&self) -> Vec<serde_json::Value> {
        let status = self.status();
        let causes =
            status["findings"].as_array().expect("an api node answers").iter().map(|finding| &finding["cause"]);
        causes.filter(|cause| cause["kind"] == "query_quarantined").cloned().collect()
    }

    /// Sends a query or an update to the gateway. Returns the status and the body.
    pub fn http(&self, operation: &str, text: &str, timeout_seconds: u32) -> (u16, String) {
        post(self.gateway, operation, text, timeout_seconds)
    }

    /// Kills a node while a query is sent to the gateway again and again, once that has been answered a few times.
    pub fn kill_under_load(&mut self, name: &str, query: &str) {
        let (gateway, answers, is_over) = (self.gateway, AtomicU32::new(0), AtomicBool::new(false));
        std::thread::scope(|scope| {
            let load = scope.spawn(|| {
                while !is_over.load(Relaxed) && post(gateway, "query", query, 5).0 == 200 {
                    answers.fetch_add(1, Relaxed);
                }
            });
            eventually("the query is answered", || answers.load(Relaxed) >= 3 || load.is_finished());
            is_over.store(true, Relaxed);
            self.kill(name);
        });
        assert!(answers.into_inner() >= 3, "the query has failed");
    }

    /// What a process and its predecessors have logged.
    pub fn output_of(&self, name: &str) -> String {
        fs::read_to_string(self.home.path().join(format!("{name}.log"))).unwrap()
    }

    pub fn metrics(&self) -> String {
        http_client().get(format!("http://{}/metrics", self.gateway)).send().unwrap().text().unwrap()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.processes.keys().copied().collect::<Vec<_>>().into_iter().for_each(|name| self.kill(name));
        let logs = fs::read_dir(self.home.path()).unwrap().map(|entry| entry.unwrap().path());
        for log in logs.filter(|path| std::thread::panicking() && path.extension().is_some_and(|end| end == "log")) {
            println!("{}:\n{}", log.display(), fs::read_to_string(&log).unwrap());
        }
    }
}

fn post(gateway: SocketAddr, operation: &str, text: &str, timeout_seconds: u32) -> (u16, String) {
    let request = http_client().post(format!("http://{gateway}/sparql?timeout={timeout_seconds}"));
    let request = request.header("content-type", format!("application/sparql-{operation}"));
    let response = request.body(text.to_owned()).send().unwrap();
    (response.status().as_u16(), response.text().unwrap())
}

fn http_client() -> reqwest::blocking::Client {
    reqwest::blocking::Client::builder().no_proxy().timeout(None).build().unwrap()
}

#[track_caller]
pub fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    #[allow(clippy::disallowed_methods, reason = "this test runs processes, in real time")]
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(90), "timed out: {what}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[track_caller]
pub fn succeeds(output: &Output) -> String {
    assert!(output.status.success(), "{}", text(output));
    text(output)
}

/// The command has failed with this exit code, and its output contains these words.
#[track_caller]
pub fn fails(output: &Output, code: i32, words: &str) {
    let text = text(output);
    assert!(output.status.code() == Some(code) && text.contains(words), "{}: {text}", output.status);
}
