//! The runner with one process for each node, as in production.

use crate::{Home, Process, to_toml};
use anyhow::{Context, Result, ensure};
use beam_server::discovery::DnsServer;
use beam_server::local::certify;
use beam_wire::Name;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::Topology;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

/// A cluster on loopback. Nothing restarts its processes unless the caller does. Dropping it kills
/// them.
pub struct Processes {
    running: BTreeMap<Name, Process>,
    /// Processes that have ended. A failing test prints their output, too.
    former: Vec<Process>,
    /// Where the processes run. It is declared after them, so that they end before their files are
    /// deleted.
    pub home: Home,
    /// An environment that finds the nodes by DNS.
    pub env: Env,
    /// The cluster's topology.
    pub topology: Topology,
    _dns: DnsServer,
}

impl Processes {
    /// Issues certificates and starts a DNS server in the caller's runtime, but no node.
    pub async fn prepare(program: impl Into<PathBuf>, topology: Topology) -> Result<Processes> {
        let home = Home::new(program, &topology)?;
        let address = *topology.dns.servers.first().context("the topology has no DNS server")?;
        let env = Env::real(Arc::new(Resolver::new(&[address])?));
        let dns = DnsServer::start(&env, &topology, address).await?;
        certify(&env, &topology, &home.certs())?;
        Ok(Processes {
            running: BTreeMap::new(),
            former: Vec::new(),
            home,
            env,
            topology,
            _dns: dns,
        })
    }

    /// Starts a node with the data that it has.
    pub fn run(&mut self, node: &Name) -> Result<()> {
        self.spawn(node, self.home.command(&[]).args(self.node_arguments(node)))
    }

    /// As [`Processes::run`], with a topology of its own.
    pub fn run_with(&mut self, node: &Name, topology: &Topology) -> Result<()> {
        let file = self.home.path().join(format!("{node}.toml"));
        std::fs::write(&file, to_toml(topology)?)?;
        self.spawn(
            node,
            self.home.command(&[]).args(self.node_arguments(node)).arg("--topology").arg(file),
        )
    }

    /// The arguments with which the program is this node.
    pub fn node_arguments(&self, node: &Name) -> Vec<PathBuf> {
        let (data, certs) = (self.home.data_of(node.as_str()), self.home.certs());
        vec![
            "node".into(),
            "--name".into(),
            node.as_str().into(),
            "--data".into(),
            data,
            "--certs".into(),
            certs,
        ]
    }

    /// Starts any command under a name: a node with further arguments, or a gateway.
    pub fn spawn(&mut self, name: &Name, command: &mut Command) -> Result<()> {
        ensure!(!self.running.contains_key(name), "{name} runs already");
        self.running.insert(name.clone(), Process::spawn(command)?);
        Ok(())
    }

    /// The process of this name.
    pub fn process(&self, name: &Name) -> Result<&Process> {
        self.running.get(name).with_context(|| format!("{name} is not running"))
    }

    /// Hands a process over to the caller, so that its name is free.
    pub fn take(&mut self, name: &Name) -> Result<Process> {
        self.running.remove(name).with_context(|| format!("{name} is not running"))
    }

    /// Kills a process with SIGKILL, if it runs.
    pub fn kill(&mut self, name: &Name) -> Result<()> {
        if let Some(mut process) = self.running.remove(name) {
            process.kill()?;
            self.former.push(process);
        }
        Ok(())
    }

    /// The processes that have ended by themselves since the last call.
    pub fn ended(&mut self) -> Vec<Name> {
        let ended = self
            .running
            .iter_mut()
            .filter_map(|(name, process)| process.exit_status().map(|_| name.clone()));
        let ended: Vec<Name> = ended.collect();
        self.former.extend(ended.iter().filter_map(|name| self.running.remove(name)));
        ended
    }

    /// For the message of a failure: whether each process still runs, and what it has printed.
    pub fn describe(&mut self) -> String {
        let describe = |(name, process): (&Name, &mut Process)| match process.exit_status() {
            Some(status) => format!("{name} has ended with {status}: {process}\n"),
            None => format!("{name} runs: {process}\n"),
        };
        self.running.iter_mut().map(describe).collect()
    }
}
