//! The directory in which a test types commands.

use super::{BEAM, Server, await_log, succeeds};
use beam_server::local::certify;
use beam_testbed::{Process, TopologyBuilder, eventually, to_toml};
use beam_wire::Role;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::Topology;
use serde_json::Value;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use tempfile::TempDir;

/// The table of verdicts then takes 512 KiB in each view, instead of 64 MiB.
const SLOTS_LOG2_MAX: u8 = 16;

/// A temporary directory. Topology, certificates and data are where commands look by default.
pub struct Home {
    /// Variables of the environment for all commands. Those of the machine reach no command, so
    /// none talks to another server than the test's.
    pub variables: Vec<(String, String)>,
    path: PathBuf,
    _temporary: Option<TempDir>,
}

/// The node `all-va`, which has all roles.
pub fn one_node() -> TopologyBuilder {
    TopologyBuilder::new(&["va"]).everywhere("all", &Role::ALL)
}

/// Puts the nodes on free ports of loopback, and makes their tables small.
pub(super) fn on_loopback(nodes: TopologyBuilder) -> Topology {
    let mut topology = nodes.build_on_loopback().unwrap();
    topology.verdicts.slots_log2 = topology.verdicts.slots_log2.min(SLOTS_LOG2_MAX);
    topology
}

/// A topology for `beam node`, which starts no DNS server as `beam dev` does.
pub fn without_dns(nodes: TopologyBuilder) -> Topology {
    let mut topology = on_loopback(nodes);
    topology.dns.servers.clear();
    topology.zone = "beam.invalid".into();
    topology
}

impl Home {
    pub fn empty() -> Home {
        let temporary = tempfile::tempdir().unwrap();
        let home = Home::at(temporary.path());
        Home { _temporary: Some(temporary), ..home }
    }

    /// A directory with the topology of [`one_node`].
    pub fn small() -> Home {
        Home::of(one_node())
    }

    /// A directory with three datacenters, each with a log node, an api node and two views.
    pub fn replicated() -> Home {
        let logs = TopologyBuilder::new(&["va", "or", "ie"]).everywhere("log", &[Role::Log]);
        let apis = logs.everywhere("api", &[Role::Api]);
        Home::of(apis.everywhere("view-a", &[Role::View]).everywhere("view-b", &[Role::View]))
    }

    pub fn of(nodes: TopologyBuilder) -> Home {
        let home = Home::empty();
        home.set_nodes(nodes);
        home
    }

    /// A directory with exactly this topology.
    pub fn with_topology(topology: &Topology) -> Home {
        let home = Home::empty();
        home.write("topology.toml", to_toml(topology).unwrap());
        home
    }

    /// A directory that the caller deletes.
    pub(super) fn at(path: &Path) -> Home {
        Home { variables: Vec::new(), path: path.canonicalize().unwrap(), _temporary: None }
    }

    /// Writes topology.toml.
    pub fn set_nodes(&self, nodes: TopologyBuilder) {
        self.write("topology.toml", to_toml(&on_loopback(nodes)).unwrap());
    }

    pub fn topology(&self) -> Topology {
        Topology::load(&self.path("topology.toml")).unwrap()
    }

    /// Issues the certificates of the nodes, and of the clients `admin`, `writer` and `reader`.
    pub fn certified(self) -> Home {
        let env = Env::real(Arc::new(Resolver::new(&[]).unwrap()));
        certify(&env, &self.topology(), &self.path("beam-data/certs")).unwrap();
        self
    }

    /// Writes a new certificate for HTTPS to https.pem and https.key.
    pub fn certify_https(&self) {
        let names = ["127.0.0.1".to_owned(), "beam.test".to_owned()];
        let new = rcgen::generate_simple_self_signed(names).unwrap();
        self.write("https.pem", new.cert.pem());
        self.write("https.key", new.signing_key.serialize_pem());
    }

    pub fn directory(&self) -> &Path {
        &self.path
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.path.join(file)
    }

    #[track_caller]
    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).expect(file)
    }

    /// Replaces or creates a file, and creates its directories.
    pub fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path_with_parents(file), content).unwrap();
    }

    /// Extends or creates a file, and creates its directories.
    pub fn append(&self, file: &str, content: impl AsRef<[u8]>) {
        let file = fs::File::options().create(true).append(true).open(self.path_with_parents(file));
        file.unwrap().write_all(content.as_ref()).unwrap();
    }

    fn path_with_parents(&self, file: &str) -> PathBuf {
        let path = self.path(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    /// Any program in this directory, with `beam` on its path.
    pub fn program(&self, program: &str) -> Command {
        let programs = Path::new(BEAM).parent().unwrap().display();
        let mut command = Command::new(if program == "beam" { BEAM } else { program });
        command.current_dir(&self.path).stdin(Stdio::null()).env_clear();
        command.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
        command.env("TMPDIR", &self.path).env("XDG_STATE_HOME", self.path("state"));
        command.envs(std::env::vars_os().filter(|(name, _)| name == "BEAM_BUG"));
        command.envs(self.variables.iter().cloned());
        command
    }

    /// A script of `sh`, which ends at its first error.
    pub fn shell(&self, script: &str) -> Command {
        let mut command = self.program("sh");
        command.args(["-ec", script]);
        command
    }

    pub fn command(&self, arguments: &(impl Arguments + ?Sized)) -> Command {
        let mut command = self.program("beam");
        command.args(arguments.words());
        command
    }

    /// Runs `beam` to its end.
    pub fn run(&self, arguments: &(impl Arguments + ?Sized)) -> Output {
        self.command(arguments).output().unwrap()
    }

    #[track_caller]
    pub fn run_until_success(&self, arguments: &(impl Arguments + ?Sized)) -> Output {
        let waiting = eventually(format!("`beam {}` succeeds", arguments.words().join(" ")));
        waiting.sees_blocking(|| self.run(arguments), |output| output.status.success()).unwrap()
    }

    /// Runs a command with `--output json`. All of its stdout must be one document.
    #[track_caller]
    pub fn json(&self, arguments: &(impl Arguments + ?Sized)) -> Value {
        let stdout =
            succeeds(&self.command(arguments).args(["--output", "json"]).output().unwrap());
        serde_json::from_str(&stdout).expect(&stdout)
    }

    /// The report of `beam status`, whatever its exit code is. Null if no api node answers.
    pub fn status(&self) -> Value {
        serde_json::from_slice(&self.run("status --output json").stdout).unwrap_or_default()
    }

    /// The rows of `beam query` as CSV, in their order, with spaces between them.
    #[track_caller]
    pub fn rows(&self, query: &str) -> String {
        self.rows_with("", query)
    }

    /// As [`Home::rows`], with further options of the command.
    #[track_caller]
    pub fn rows_with(&self, options: &str, query: &str) -> String {
        let mut command = self.command(&format!("query --format csv {options}"));
        Vec::from_iter(succeeds(&command.arg(query).output().unwrap()).lines().skip(1)).join(" ")
    }

    /// Creates a token, and returns its secret.
    #[track_caller]
    pub fn token(&self, arguments: &str) -> String {
        succeeds(&self.run(&format!("token create {arguments}"))).trim().to_owned()
    }

    /// Starts `beam` beside the test, and does not wait.
    pub fn spawn(&self, arguments: &(impl Arguments + ?Sized)) -> Process {
        Process::spawn(&mut self.command(arguments)).unwrap()
    }

    /// Starts `beam node`, and waits until it listens. The data directory has the node's name.
    pub fn node(&self, name: &str, options: &str) -> Process {
        let mut process = self.spawn(&format!("node --name {name} --data {name} {options}"));
        await_log(&mut process, "listens on");
        process
    }

    pub fn dev(&self) -> Server {
        self.start("dev", "")
    }

    pub fn serve(&self, arguments: &(impl Arguments + ?Sized)) -> Server {
        self.start("serve", arguments)
    }

    /// Starts `beam http` for the cluster of this directory.
    pub fn gateway(&self, arguments: &str) -> Server {
        self.start("http", arguments)
    }

    /// Starts the command `dev`, `serve` or `http`, on a free port unless `--listen` names one.
    /// Waits until `dev` answers queries, until `serve` has loaded its files, or until `http`
    /// listens.
    pub fn start(&self, name: &str, arguments: &(impl Arguments + ?Sized)) -> Server {
        let mut command = self.command(name);
        command.args(arguments.words());
        if !arguments.words().contains(&"--listen") {
            command.args(["--listen", "127.0.0.1:0"]);
        }

        let mut server = Server::start(&mut command);
        match name {
            "dev" => server = server.serving(),
            "serve" => await_log(&mut server.process, "Ctrl-C stops it"),
            _ => {}
        }
        server
    }
}

/// The arguments of `beam`: a line that is split at its spaces, or a list if one contains a space.
pub trait Arguments {
    fn words(&self) -> Vec<&str>;
}

impl Arguments for str {
    fn words(&self) -> Vec<&str> {
        self.split_whitespace().collect()
    }
}

impl Arguments for String {
    fn words(&self) -> Vec<&str> {
        self.as_str().words()
    }
}

impl Arguments for [&str] {
    fn words(&self) -> Vec<&str> {
        self.to_vec()
    }
}

impl<const N: usize> Arguments for [&str; N] {
    fn words(&self) -> Vec<&str> {
        self.to_vec()
    }
}

impl Arguments for Vec<&str> {
    fn words(&self) -> Vec<&str> {
        self.clone()
    }
}
