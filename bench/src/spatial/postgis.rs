//! PostgreSQL with PostGIS, in a temporary directory and on a free port of loopback, tuned for data
//! that fits into memory.

use super::protocol::{Session, USER};
use super::queries::{Draws, Kind};
use super::world::{Feature, World};
use crate::interleaved::median;
use crate::peers::run;
use crate::usage::now;
use anyhow::{Context, Result};
use beam_server::local::ports::free_address;
use beam_testbed::Process;
use rustix::process::{Signal, geteuid};
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::os::unix::fs::chown;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::thread::available_parallelism;
use tempfile::TempDir;

/// The ids of the user `nobody` and of its group. PostgreSQL refuses to run as root.
const NOBODY: u32 = 65534;

/// So many queries show whether parallel workers help.
const TRIALS: usize = 21;

const SETTINGS: [&str; 10] = [
    "shared_preload_libraries=postgis-3",
    "unix_socket_directories=",
    "shared_buffers=2GB",
    "effective_cache_size=8GB",
    "work_mem=256MB",
    "maintenance_work_mem=1GB",
    "max_wal_size=8GB",
    "random_page_cost=1.1",
    "autovacuum=off",
    "jit=off",
];

/// A place is stored twice: relations need a `geometry`, and metres a `geography`.
const TABLES: &str = "CREATE EXTENSION postgis; CREATE EXTENSION pg_prewarm;
    CREATE TABLE countries (iri text PRIMARY KEY, geom geometry(Geometry, 4326));
    CREATE TABLE places (
        iri text, geom geometry(Point, 4326), geog geography(Point, 4326) GENERATED ALWAYS AS (geom::geography) STORED
    )";
const INDEXES: &str = "CREATE INDEX countries_geom ON countries USING gist (geom);
    CREATE INDEX places_geom ON places USING gist (geom);
    CREATE INDEX places_geog ON places USING gist (geog)";
const PREWARM: &str =
    "SELECT pg_prewarm('places'), pg_prewarm('places_geom'), pg_prewarm('places_geog')";

/// A server that has the data, and one connection to it.
pub struct Postgis {
    /// The time to copy the rows into tables without spatial indexes.
    pub copy_seconds: f64,
    /// The time to build the indexes afterwards.
    pub index_seconds: f64,
    session: Session,
    _server: Server,
}

impl Postgis {
    pub async fn start(programs: &Path, world: &World) -> Result<Postgis> {
        // The password keeps other users of the machine from running programs as this one.
        let password = RandomState::new().hash_one(USER).to_string();
        let server = Server::start(&std::path::absolute(programs)?, &password)?;
        let mut session = Session::open(server.address, &password).await?;
        session.ask(TABLES).await.context("cannot create the tables; is PostGIS installed?")?;

        let countries = rows(&world.countries);
        let places = rows(&world.places);
        let began = now();
        session.copy("countries", &countries).await?;
        session.copy("places", &places).await?;
        let copy_seconds = began.elapsed().as_secs_f64();

        let began = now();
        session.ask(INDEXES).await?;
        let index_seconds = began.elapsed().as_secs_f64();

        // The table of countries has too few pages to get parallel workers by itself.
        let parallel =
            format!("ALTER TABLE countries SET (parallel_workers = {})", available_parallelism()?);
        for statement in [parallel.as_str(), "VACUUM (FREEZE, ANALYZE)", "CHECKPOINT", PREWARM] {
            session.ask(statement).await?;
        }
        Ok(Postgis { copy_seconds, index_seconds, session, _server: server })
    }

    /// Allows parallel workers if they make a kind of query faster. The planner alone also starts
    /// them for small queries. The join always gains from them, and is too slow for trials.
    pub async fn tune(&mut self, kind: Kind, draws: &mut Draws<'_>) -> Result<()> {
        let cores = available_parallelism()?.get();
        if kind == Kind::Join {
            return self.allow_workers(cores).await;
        }

        let trials = Vec::from_iter((0..TRIALS).map(|_| draws.draw().sql));
        let parallel = self.median_seconds(&trials, cores).await?;
        let serial = self.median_seconds(&trials, 0).await?;
        self.allow_workers(if parallel < serial { cores } else { 0 }).await
    }

    async fn median_seconds(&mut self, statements: &[String], workers: usize) -> Result<f64> {
        self.allow_workers(workers).await?;
        let mut seconds = Vec::new();
        for statement in statements {
            let began = now();
            self.ask(statement).await?;
            seconds.push(began.elapsed().as_secs_f64());
        }
        Ok(median(&mut seconds))
    }

    async fn allow_workers(&mut self, workers: usize) -> Result<()> {
        self.ask(&format!("SET max_parallel_workers_per_gather = {workers}")).await.map(drop)
    }

    /// Returns a line for each row, with tabs between its values.
    pub async fn ask(&mut self, sql: &str) -> Result<Vec<u8>> {
        self.session.ask(sql).await
    }
}

fn rows(features: &[Feature]) -> String {
    features
        .iter()
        .flat_map(|Feature { iri, wkt }| [iri.as_str(), "\tSRID=4326;", wkt.as_str(), "\n"])
        .collect()
}

/// The processes of PostgreSQL. They end when this is dropped.
struct Server {
    address: SocketAddr,
    process: Process,
    _home: TempDir,
}

impl Server {
    fn start(programs: &Path, password: &str) -> Result<Server> {
        let home = tempfile::tempdir()?;
        let password_file = tempfile::NamedTempFile::new_in(&home)?;
        std::fs::write(&password_file, password)?;

        let is_root = geteuid().is_root();
        if is_root {
            chown(&home, Some(NOBODY), Some(NOBODY))?;
            chown(&password_file, Some(NOBODY), Some(NOBODY))?;
        }
        let command = |name: &str| {
            let mut command = Command::new(programs.join(name));
            command.current_dir(&home).env("LC_ALL", "C").args(["-D", "data"]);
            if is_root {
                command.uid(NOBODY).gid(NOBODY);
            }
            command
        };

        let options =
            ["--username", USER, "--auth=password", "--encoding=UTF8", "--no-sync", "--pwfile"];
        run(command("initdb").args(options).arg(password_file.path()))?;

        let address = free_address()?;
        let mut postgres = command("postgres");
        postgres.args(["-h", &address.ip().to_string(), "-p", &address.port().to_string()]);
        postgres.args(SETTINGS.into_iter().flat_map(|setting| ["-c", setting]));
        let mut server = Server { address, process: Process::spawn(&mut postgres)?, _home: home };
        server.process.wait_until("PostgreSQL is ready", |output| {
            output.contains("ready to accept connections")
        })?;
        Ok(server)
    }
}

impl Drop for Server {
    /// After SIGKILL, PostgreSQL would leave its shared memory behind. SIGQUIT ends it at once,
    /// without a checkpoint.
    fn drop(&mut self) {
        if self.process.exit_status().is_none()
            && let Err(error) = self.process.signal(Signal::QUIT).and_then(|()| self.process.stop())
        {
            eprintln!("beam-bench: PostgreSQL has not stopped: {error:#}");
        }
    }
}
