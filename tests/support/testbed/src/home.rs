//! The directory in which commands are typed.

use crate::{Process, eventually, to_toml};
use anyhow::Result;
use beam_wire::topology::Topology;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use tempfile::TempDir;

/// A temporary directory, and the program `beam` that runs in it. Topology, certificates and data
/// are where commands look by default.
pub struct Home {
    directory: TempDir,
    program: PathBuf,
}

impl Home {
    /// An empty directory.
    pub fn empty(program: impl Into<PathBuf>) -> Result<Home> {
        Ok(Home { directory: tempfile::tempdir()?, program: program.into() })
    }

    /// A directory with a `topology.toml`.
    pub fn new(program: impl Into<PathBuf>, topology: &Topology) -> Result<Home> {
        let home = Home::empty(program)?;
        home.set_topology(topology)?;
        Ok(home)
    }

    /// Replaces its `topology.toml`.
    pub fn set_topology(&self, topology: &Topology) -> Result<()> {
        Ok(std::fs::write(self.path().join("topology.toml"), to_toml(topology)?)?)
    }

    /// Replaces the program of later commands.
    pub fn set_program(&mut self, program: impl Into<PathBuf>) {
        self.program = program.into();
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// The directory of the certificates.
    pub fn certs(&self) -> PathBuf {
        self.path().join("beam-data/certs")
    }

    /// The data directory of a node.
    pub fn data_of(&self, node: &str) -> PathBuf {
        self.path().join("beam-data/nodes").join(node)
    }

    /// The program with these arguments.
    pub fn command(&self, arguments: &[&str]) -> Command {
        self.command_of(&self.program, arguments)
    }

    /// A script of `sh`, in which `$0` is the program.
    pub fn script(&self, script: &str) -> Command {
        let mut command = self.command_of("sh", &["-c", script]);
        command.arg(&self.program);
        command
    }

    /// Another program with these arguments.
    pub fn command_of(&self, program: impl AsRef<OsStr>, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command.args(arguments).current_dir(self.path()).stdin(Stdio::null());
        command.env("XDG_STATE_HOME", self.path().join("state"));
        command.env_remove("BEAM_DATABASE");
        let of_gateway = ["BEAM_URL", "BEAM_TOKEN", "BEAM_TLS_CA"];
        for variable in
            ["BEAM_TOPOLOGY", "BEAM_CERTS", "BEAM_CLIENT", "BEAM_DATACENTER", "BEAM_TOKENS"]
                .iter()
                .chain(&of_gateway)
        {
            command.env_remove(variable);
        }
        command
    }

    /// Runs the program to its end. Panics if it cannot be started.
    pub fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().expect("the program starts")
    }

    /// Runs the program again and again, until it succeeds.
    pub fn run_until_success(&self, arguments: &[&str]) -> Result<Output> {
        let what = format!("`beam {}` succeeds", arguments.join(" "));
        eventually(what).sees_blocking(|| self.run(arguments), |output| output.status.success())
    }

    /// Starts `beam dev`, and waits until all nodes run. They may not serve yet.
    pub fn dev(&self) -> Result<Process> {
        let mut process = Process::spawn(&mut self.command(&["dev"]))?;
        process.wait_until("all nodes run", |output| output.contains("Ctrl-C stops it"))?;
        Ok(process)
    }
}
