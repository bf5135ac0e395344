//! Beam and oxigraph as processes, with the facts of one file.

use crate::processes::{Processes, free_addresses, topology_text};
use anyhow::{Context, Result, bail, ensure};
use beam_client::{Client, LOADS_IN_FLIGHT, Position};
use beam_node::load::load;
use beam_node::rdf::batch::{FACTS, batches};
use beam_node::rdf::read::{Format, Quad, open};
use beam_node::rdf::write::Triples;
use std::io::{BufWriter, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;
use tempfile::TempDir;

/// For loading and applying.
const PATIENCE: Duration = Duration::from_secs(3600);
/// For the compactions after a load.
const SETTLE: Duration = Duration::from_secs(10);

/// A process that listens. It is killed when this is dropped.
pub struct Server {
    pub address: SocketAddr,
    process: Child,
}

impl Server {
    /// Appends a free address to the command, and waits until it listens there.
    fn start(command: &mut Command) -> Result<Server> {
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let mut server = Server { address, process: command.arg(address.to_string()).spawn()? };
        while TcpStream::connect(address).is_err() {
            if let Some(status) = server.process.try_wait()? {
                bail!("{command:?} has ended: {status}");
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Err(error) = self.process.kill().and_then(|()| self.process.wait()) {
            eprintln!("the server at {} may still run: {error}", self.address);
        }
    }
}

pub struct Beam {
    pub gateway: Server,
    pub client: Client,
    _nodes: Processes,
}

impl Beam {
    pub async fn start(file: &Path) -> Result<Beam> {
        let node = format!(
            "[[node]]\nname = 'data'\ndatacenter = 'a'\nroles = ['view', 'api']\naddress = '{}'\n",
            free_addresses(1)?[0]
        );
        let mut nodes = Processes::prepare(&topology_text(&node)?).await?;
        nodes.topology.nodes.clone().iter().try_for_each(|node| nodes.run(&node.name))?;
        nodes.wait_for_leader().await?;
        let (certs, topology) = (nodes.certs(), nodes.certs().with_file_name("topology.toml"));
        let client =
            Client::builder().topology(&topology).certs(&certs).client("admin").timeout(PATIENCE).open().await?;
        load(&client, batches(open(file, None, 1)?, FACTS), LOADS_IN_FLIGHT, |_| ()).await?;
        // Waits until the view has applied all of it.
        client.query_all("ASK { ?s ?p ?o }", Position::Latest).await?;
        client.env().sleep(SETTLE).await;
        let mut command = Command::new(std::env::current_exe()?);
        let gateway =
            Server::start(command.env("BEAM_TOPOLOGY", topology).env("BEAM_CERTS", certs).args(["http", "--listen"]))?;
        Ok(Beam { gateway, client, _nodes: nodes })
    }
}

pub struct Oxigraph {
    pub server: Server,
    _home: TempDir,
}

impl Oxigraph {
    pub fn start(binary: &Path, file: &Path) -> Result<Oxigraph> {
        let home = tempfile::tempdir()?;
        let (facts, store) = (home.path().join("facts.nt"), home.path().join("store"));
        let mut triples = Triples::start(Format::NTriples, BufWriter::new(std::fs::File::create(&facts)?));
        for quad in open(file, None, 1)? {
            if let Quad { fact, graph: None } = quad? {
                triples.write(&[fact])?;
            }
        }
        triples.finish()?.flush()?;
        let command = |name| {
            let mut command = Command::new(binary);
            command.args([name, "--location"]).arg(&store);
            command
        };
        for step in [command("load").arg("--file").arg(&facts), &mut command("optimize")] {
            let output = step.output().with_context(|| format!("cannot start {}", binary.display()))?;
            ensure!(output.status.success(), "{step:?}: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(Oxigraph { server: Server::start(command("serve").arg("--bind"))?, _home: home })
    }
}
