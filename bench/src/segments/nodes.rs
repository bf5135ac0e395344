//! What is measured on a running cluster: three log nodes, an api node and a view, each a process.

use crate::dataset::Dataset;
use crate::figures::Figures;
use crate::logs::{UNLIMITED_MIB, start_only, three_logs};
use crate::operator::{Operator, client, peers};
use crate::read::raw_quic;
use crate::usage::{allocated_bytes, cpu_seconds, now, peak_mib, wait_for_rest};
use anyhow::{Context, Result, ensure};
use beam_client::FACTS_PER_TRANSACTION;
use beam_client::LOADS_IN_FLIGHT;
use beam_load::load;
use beam_rdf::batch::batches;
use beam_rdf::read::open;
use beam_store::{Store, StoreOptions};
use beam_testbed::{Processes, eventually, name};
use beam_wire::env::Env;
use beam_wire::message::view::{ViewState, ViewStatus};
use beam_wire::quic::{Lane, Target};
use beam_wire::{LogIndex, Name, Role};
use std::path::PathBuf;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(6 * 3600);

/// A dial that a starting node misses is repeated after this time.
const DIAL_WITHIN: Duration = Duration::from_millis(50);

/// How long the second load runs.
const KILLED_AFTER: Duration = Duration::from_secs(5);

pub struct Nodes {
    processes: Processes,
    view: Name,
    /// The last entry of the load.
    last: LogIndex,
}

pub struct Loaded {
    pub seconds: f64,
    pub disk_bytes: u64,
}

/// The store of the view, opened by this process.
pub struct Stopped {
    pub store: Store,
    pub env: Env,
    _directory: Processes,
}

impl Nodes {
    pub async fn start() -> Result<Nodes> {
        let topology = three_logs()
            .node("api", "a", &[Role::Api])
            .node("view", "a", &[Role::View])
            .node("same", "a", &[Role::View])
            .node("half", "a", &[Role::View])
            .partition(1, 2)
            .with(|topology| topology.view.copy_mib_per_second = Some(UNLIMITED_MIB))
            // The daily scan begins at a random time. It would take processor time, and keep merged
            // files on the disk.
            .with(|topology| topology.view.scan_hours = Some(0));
        let processes =
            start_only(topology, |node| !["same", "half"].contains(&node.name.as_str())).await?;
        Ok(Nodes { processes, view: name("view"), last: LogIndex(0) })
    }

    pub async fn load(&mut self, dataset: &Dataset, figures: &mut Figures) -> Result<Loaded> {
        let (client, log, facts) = (
            client(&self.processes, PATIENCE).await?,
            Operator::of(&self.processes).log(0)?,
            dataset.facts as f64,
        );
        client.query_all("ASK { ?s ?p ?o }", beam_client::Position::Latest).await?;
        let began = now();
        load(
            &client,
            batches(open(&dataset.file(), None, 1)?, FACTS_PER_TRANSACTION),
            LOADS_IN_FLIGHT,
            |_| (),
        )
        .await?;
        self.last = log.tail(true, self.processes.env.now() + PATIENCE).await?.index;
        let applied = self.until_serving(&self.view).await?;
        let seconds = began.elapsed().as_secs_f64();
        ensure!(
            applied == dataset.facts,
            "{applied} of {facts} facts were applied: has the file duplicates?"
        );
        figures.add("loaded and applied", facts / seconds, "facts/s");

        let process = self.processes.process(&self.view)?;
        wait_for_rest(process).await?;
        let disk_bytes = allocated_bytes(&self.view_directory(&self.view))?;
        figures.add("applied and merged, per core", facts / cpu_seconds(process)?, "facts/s");
        figures.add("on disk", disk_bytes as f64 / facts, "B/fact");
        figures.add("peak memory of the view", peak_mib(process)?, "MiB");
        Ok(Loaded { seconds, disk_bytes })
    }

    /// From the start of an empty view until it serves: with the same ranges, and with half of
    /// them.
    pub async fn bootstrap(
        &mut self,
        dataset: &Dataset,
        within: Duration,
        figures: &mut Figures,
    ) -> Result<()> {
        for (name, how) in [("same", "files"), ("half", "rows")] {
            let (name, began) = (Name::new(name)?, now());
            self.processes.run(&name)?;
            let served = self.processes.env.timeout(within, self.until_serving(&name)).await;
            let seconds = began.elapsed().as_secs_f64();
            self.processes.kill(&name)?;
            let Some(facts) = served.ok().transpose()? else {
                figures.add(format!("bootstrap by {how}, given up after"), seconds, "s");
                continue;
            };
            figures.add(format!("bootstrap by {how}"), facts as f64 / seconds, "facts/s");
            if facts == dataset.facts {
                let rate = allocated_bytes(&self.view_directory(&name))? as f64 / 1e6 / seconds;
                let floor = ("raw QUIC", raw_quic(&self.processes, 1 << 29).await?);
                figures.add_beside(format!("bootstrap by {how}"), rate, "MB/s", floor);
            }
        }
        Ok(())
    }

    /// At rest, and right after some seconds of loading the file again. That goes to the replica,
    /// so that the first view stays as it was loaded.
    pub async fn restart(&mut self, dataset: &Dataset, figures: &mut Figures) -> Result<()> {
        let (view, replica) = (self.view.clone(), Name::new("same")?);
        figures.add("serving after kill -9", self.restart_ms(&view).await?, "ms");
        self.processes.kill(&view)?;
        self.restart_ms(&replica).await?;
        let (client, more) = (
            client(&self.processes, PATIENCE).await?,
            batches(open(&dataset.file(), None, 2)?, FACTS_PER_TRANSACTION),
        );
        self.processes
            .env
            .timeout(KILLED_AFTER, load(&client, more, LOADS_IN_FLIGHT, |_| ()))
            .await
            .ok()
            .transpose()?;
        figures.add("serving after kill -9 in a load", self.restart_ms(&replica).await?, "ms");
        Ok(())
    }

    /// Until a view serves all that the log has.
    async fn restart_ms(&mut self, view: &Name) -> Result<f64> {
        self.processes.kill(view)?;
        self.last = Operator::of(&self.processes)
            .log(0)?
            .tail(true, self.processes.env.now() + PATIENCE)
            .await?
            .index;
        let began = now();
        self.processes.run(view)?;
        self.until_serving(view).await?;
        Ok(began.elapsed().as_secs_f64() * 1e3)
    }

    pub fn stop(mut self) -> Result<Stopped> {
        let topology = self.processes.topology.clone();
        topology.nodes.iter().try_for_each(|node| self.processes.kill(&node.name))?;
        let (directory, node) =
            (self.view_directory(&self.view), topology.node(&self.view).context("the view")?);
        let store =
            Store::open(&directory, &topology.cluster, &node.serves, &StoreOptions::default())?;
        Ok(Stopped { store, env: self.processes.env.clone(), _directory: self.processes })
    }

    /// Waits until a view serves all that was loaded. Returns the number of its facts.
    async fn until_serving(&self, view: &Name) -> Result<u64> {
        let (env, node) =
            (&self.processes.env, self.processes.topology.node(view).context("the view")?);
        let target = Target {
            node: Some(view.clone()),
            datacenter: None,
            role: None,
            addresses: vec![node.address()],
        };
        let (deadline, certs) = (env.now() + PATIENCE, self.processes.home.certs());
        let mut connections = peers(env, &certs)?;
        let status = async || {
            let Ok(Ok(peer)) =
                env.timeout(DIAL_WITHIN, connections.peer(&target, Lane::Calls)).await
            else {
                // Without the back-off of the failed dial.
                connections = peers(env, &certs)?;
                return Ok(None);
            };
            Ok(peer.ask(&ViewStatus { watch: false }, deadline).await.ok())
        };
        let serving =
            eventually(format!("{view} serves {}", self.last)).within(PATIENCE).every_ms(10);
        let seen = serving.sees(status, |seen| {
            seen.as_ref().is_some_and(|status| {
                status.state == ViewState::Serving && status.applied >= self.last
            })
        });
        Ok(seen.await?.context("it was seen")?.facts)
    }

    fn view_directory(&self, view: &Name) -> PathBuf {
        self.processes.home.data_of(view.as_str()).join("view")
    }
}
