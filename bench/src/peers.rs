//! Other SPARQL servers as processes on loopback, with the facts of a [`Dataset`].

use crate::dataset::Dataset;
use crate::usage::{allocated_bytes, now};
use crate::way::Way;
use anyhow::{Context, Result, ensure};
use beam_server::local::ports::free_address;
use beam_testbed::Process;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// The programs to compare with.
#[derive(clap::Args)]
pub struct Programs {
    /// Path of `virtuoso-t` (Debian: virtuoso-opensource-7-bin), with `isql-vt` beside it
    #[arg(long)]
    virtuoso: Option<PathBuf>,
    /// Path of `oxigraph` (PyPI: oxigraph)
    #[arg(long)]
    oxigraph: Option<PathBuf>,
    /// The directory with the libraries of Fuseki 6, which tests/clients/install.sh fetches
    #[arg(long, value_name = "DIR")]
    fuseki: Option<PathBuf>,
}

impl Programs {
    /// Starts and loads each program when it is its turn.
    pub fn start(&self, dataset: &Dataset) -> impl Iterator<Item = Result<Peer>> {
        let virtuoso = self.virtuoso.iter().map(|binary| Peer::virtuoso(binary, &dataset.file()));
        let oxigraph = self.oxigraph.iter().map(|binary| Peer::oxigraph(binary, dataset));
        virtuoso
            .chain(oxigraph)
            .chain(self.fuseki.iter().map(|libraries| Peer::fuseki(libraries, &dataset.file())))
    }
}

/// A server that has loaded a dataset.
pub struct Peer {
    pub name: &'static str,
    server: Server,
    /// The path of the server's endpoint for queries.
    path: &'static str,
    /// Until the facts were durable.
    pub load_seconds: f64,
    pub disk_bytes: u64,
    _home: TempDir,
}

impl Peer {
    pub fn way(&self) -> Way {
        Way::Http(self.server.address, self.path)
    }

    pub fn oxigraph(binary: &Path, dataset: &Dataset) -> Result<Peer> {
        let home = tempfile::tempdir()?;
        let command = |name| {
            let mut command = Command::new(binary);
            command.args([name, "--location"]).arg(home.path());
            command
        };
        let began = now();
        run(command("load").arg("--file").arg(dataset.file()))?;
        let load_seconds = began.elapsed().as_secs_f64();
        run(&mut command("optimize"))?;
        let disk_bytes = allocated_bytes(home.path())?;
        let server = Server::start(command("serve").arg("--bind"))?;
        Ok(Peer { name: "oxigraph", server, path: "/query", load_seconds, disk_bytes, _home: home })
    }

    /// Starts Fuseki on TDB2 with its default settings, and the heap of its own script. Its
    /// endpoint also accepts updates.
    pub fn fuseki(libraries: &Path, file: &Path) -> Result<Peer> {
        let home = tempfile::tempdir()?;
        let program = home.path().join("Fuseki.java");
        std::fs::write(&program, include_str!("../../tests/clients/Fuseki.java"))?;
        let command = |name| {
            let mut command = Command::new("java");
            command
                .args(["-Xmx4G", "-cp"])
                .arg(libraries.join("*"))
                .arg(&program)
                .arg(name)
                .arg(home.path());
            command
        };
        let load_seconds = run(command("load").arg(file))?
            .trim()
            .parse()
            .context("Fuseki's loader has printed no time")?;
        let disk_bytes = allocated_bytes(home.path())?;
        let server = Server::start(&mut command("serve"))?;
        Ok(Peer { name: "Fuseki", server, path: "/ds", load_seconds, disk_bytes, _home: home })
    }

    /// Starts Virtuoso with a file of N-Triples or N-Quads, whose path is absolute. Its endpoint
    /// also accepts updates.
    pub fn virtuoso(binary: &Path, file: &Path) -> Result<Peer> {
        let (home, sql, http) = (tempfile::tempdir()?, free_address()?, free_address()?);
        let directory = file.parent().context("a file is in a directory")?.display();
        let cores = std::thread::available_parallelism()?;
        // The buffers are those that its manual recommends for 4 GB.
        let settings = format!(
            "[Database]\nDatabaseFile = facts.db\n[Parameters]\nServerPort = \
             {sql}\nDisableUnixSocket = 1\nNumberOfBuffers = 340000\nMaxDirtyBuffers = \
             250000\nMaxQueryMem = 2G\nThreadsPerQuery = {cores}\nDirsAllowed = \
             {directory}\nCheckpointInterval = 0\nCaseMode = 2\n[HTTPServer]\nServerPort = \
             {http}\nServerThreads = 10\nMaxKeepAlives = 10\nKeepAliveTimeout = \
             3600\n[SPARQL]\nResultSetMaxRows = 100000000\nMaxQueryExecutionTime = 0\n"
        );
        std::fs::write(home.path().join("virtuoso.ini"), settings)?;
        let mut command = Command::new(binary);
        command.current_dir(home.path()).args(["+foreground", "+configfile", "virtuoso.ini"]);
        let mut server = Server::start_at(&mut command, sql)?;
        server.address = http;
        // `dba` is the account and the password of a new database.
        let execute = |text: &str| {
            run(Command::new(binary.with_file_name("isql-vt")).args([
                &sql.to_string(),
                "dba",
                "dba",
                &format!("exec={text}"),
            ]))
        };
        execute("grant SPARQL_UPDATE to \"SPARQL\";")?;
        execute(&format!(
            "ld_add('{}', '{GRAPH}');",
            file.display().to_string().replace('\'', "''")
        ))?;
        let began = now();
        execute("rdf_loader_run(); checkpoint;")?;
        let load_seconds = began.elapsed().as_secs_f64();
        let errors = execute(
            "select ll_error from DB.DBA.load_list where ll_error is not null or ll_state <> 2;",
        )?;
        ensure!(errors.contains("\n0 Rows"), "Virtuoso has not loaded the file: {errors}");
        Ok(Peer {
            name: "Virtuoso",
            server,
            path: ENDPOINT,
            load_seconds,
            disk_bytes: allocated_bytes(home.path())?,
            _home: home,
        })
    }
}

/// Virtuoso has no default graph of its own.
const GRAPH: &str = "urn:facts";
const ENDPOINT: &str = "/sparql?default-graph-uri=urn%3Afacts";

/// Returns the output of a command that succeeds.
pub fn run(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() && !errors.contains("*** Error"), "{command:?}: {errors}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// A process that listens. It is killed when this is dropped.
pub struct Server {
    pub address: SocketAddr,
    pub process: Process,
}

impl Server {
    /// Appends a free address to the command, and waits until it listens there.
    pub fn start(command: &mut Command) -> Result<Server> {
        let address = free_address()?;
        Server::start_at(command.arg(address.to_string()), address)
    }

    fn start_at(command: &mut Command, address: SocketAddr) -> Result<Server> {
        let mut process = Process::spawn(command)?;
        process.wait_until("a server listens", |_| TcpStream::connect(address).is_ok())?;
        Ok(Server { address, process })
    }
}
