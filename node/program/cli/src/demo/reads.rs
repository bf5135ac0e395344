//! `beam demo --reads`: what a page of queries costs at each position, and with local reads.

use super::tour::{PATIENCE, Tour};
use super::{Options, place, topology_file};
use anyhow::{Result, ensure};
use beam_client::Client;
use beam_server::local::checks;
use beam_server::local::{Local, template};
use beam_wire::{Name, Position, Role};
use comfy_table::{CellAlignment, Table, presets};
use futures::future::try_join_all;
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The queries of a page, which are asked one after the other.
const PAGE: u32 = 20;
const QUERY: &str = "SELECT * { ?s ?p ?o } LIMIT 1";
const MAX_AGE: Duration = Duration::from_millis(200);
const SETTINGS: &str = "local_reads = true\nclock_error = \"1ms\"";
/// The writes that are timed in each datacenter.
const WRITES: u32 = 5;
const GRAPH: &str = "urn:beam:demo:reads";

/// The result of this demo.
#[derive(Serialize)]
pub struct ReadsReport {
    /// The version of this document.
    pub version: u32,
    /// What was timed, in order.
    pub calls: Vec<Timed>,
}

/// A page or a write, as each datacenter sees it.
#[derive(Serialize)]
pub struct Timed {
    /// The call.
    pub what: &'static str,
    /// Whether the cluster had `[log] local_reads`.
    pub local_reads: bool,
    /// By datacenter.
    pub milliseconds: BTreeMap<Name, u64>,
}

/// As [`super::run`], for this story.
pub async fn run(options: Options, home: &Path) -> Result<(ReadsReport, Local)> {
    let introduction = "This demo runs three datacenters on this machine, and shows what fresh \
                        reads\ncost in each of them. It takes a quarter of a minute.";
    let mut tour = Tour::start(home, options.lab, options.json, introduction).await?;
    tour.heading("2. Load data");
    tour.load(options.data).await?;

    tour.heading("3. Ask a page of 20 queries, one after the other");
    let mut calls = vec![
        tour.time_page("a page at latest", Position::Latest, None).await?,
        tour.time_page("a page not older than 200 ms", Position::Recent, Some(MAX_AGE)).await?,
        tour.time_page("a page at recent", Position::Recent, None).await?,
        tour.time_write().await?,
    ];

    tour.heading("4. Make the latest version local");
    tour.switch_local_reads_on(&topology_file(home)).await?;
    let again = [
        tour.time_page("a page at latest", Position::Latest, None).await?,
        tour.time_write().await?,
    ];
    calls.extend(again.map(|timed| Timed { local_reads: true, ..timed }));
    tour.check_freshness().await?;

    tour.client().update(&format!("DROP SILENT GRAPH <{GRAPH}>")).await?;
    Ok((ReadsReport { version: 1, calls }, tour.end().await))
}

impl Tour {
    async fn time_page(
        &self,
        what: &'static str,
        position: Position,
        max_age: Option<Duration>,
    ) -> Result<Timed> {
        let query = async |client: &Client| {
            let client =
                max_age.map_or_else(|| client.clone(), |max_age| client.with_max_age(max_age));
            Ok(client.query_all(QUERY, position).await.map(drop)?)
        };
        self.time(what, PAGE, 1, query).await
    }

    async fn time_write(&self) -> Result<Timed> {
        self.time("a write", WRITES, WRITES, async |client| self.write(client).await.map(drop))
            .await
    }

    /// Makes so many calls from each datacenter after one that is not timed, and divides their
    /// time.
    async fn time(
        &self,
        what: &'static str,
        calls: u32,
        divisor: u32,
        call: impl AsyncFn(&Client) -> Result<()>,
    ) -> Result<Timed> {
        self.narrator.doing(format!("timing {what}"));
        let from = async |datacenter: &Name| {
            let client = &self.clients[datacenter];
            call(client).await?;
            let began = self.env.now();
            for _ in 0..calls {
                call(client).await?;
            }
            anyhow::Ok((
                datacenter.clone(),
                ((self.env.now() - began) / divisor).as_millis() as u64,
            ))
        };
        let times = try_join_all(self.datacenters().iter().map(from)).await?;

        let each = Vec::from_iter(
            times.iter().map(|(datacenter, ms)| format!("{} {ms} ms", place(datacenter.as_str()))),
        );
        self.narrator.say(format_args!("Time of {what}:\n  {}", each.join(", ")));
        Ok(Timed { what, local_reads: false, milliseconds: times.into_iter().collect() })
    }

    /// Writes a new fact, and returns the query that asks for it.
    async fn write(&self, client: &Client) -> Result<String> {
        let fact = format!("GRAPH <{GRAPH}> {{ <{GRAPH}> <{GRAPH}> {} }}", self.env.random_u64());
        client.update(&format!("INSERT DATA {{ {fact} }}")).await?;
        Ok(format!("ASK {{ {fact} }}"))
    }

    async fn switch_local_reads_on(&mut self, file: &Path) -> Result<()> {
        let indented = SETTINGS.replace('\n', "\n  ");
        self.narrator.say(format_args!(
            "The log nodes restart with these lines in [log] of topology.toml:\n  {indented}"
        ));
        template::write(
            file,
            &std::fs::read_to_string(file)?.replacen(
                "\n[log]\n",
                &format!("\n[log]\n{SETTINGS}\n"),
                1,
            ),
        )?;
        self.cluster.read_topology(file)?;

        self.narrator.doing("restarting the log nodes");
        self.cluster.kill(&self.nodes_with(Role::Log)).await;
        self.cluster.start_missing().await?;

        self.narrator.doing("waiting for the leader to return to Virginia");
        let preferred = self.datacenters()[0].clone();
        let is_back = async || {
            ensure!(
                checks::leader_datacenter(self.client()).await? == preferred,
                "the leader is elsewhere"
            );
            Ok(())
        };
        self.until(is_back).await?;

        // An api node would go on writing through the log node that was back first.
        for node in self.nodes_with(Role::Api) {
            self.cluster.restart(&node).await?;
        }
        self.connect().await?;
        checks::until_serving(&self.env, &self.clients, PATIENCE).await
    }

    fn nodes_with(&self, role: Role) -> Vec<Name> {
        self.cluster.topology().nodes_with(role).map(|node| node.name.clone()).collect()
    }

    /// Writes in each datacenter, and at once looks for that write in all of them.
    async fn check_freshness(&self) -> Result<()> {
        for writer in self.clients.values() {
            let query = self.write(writer).await?;
            let found = try_join_all(
                self.clients.values().map(|reader| reader.query_all(&query, Position::Latest)),
            )
            .await?;
            ensure!(
                found.iter().all(|result| result.boolean() == Some(true)),
                "a read has missed a write"
            );
        }
        self.narrator.say("Each datacenter has seen the writes of all others at once.");
        Ok(())
    }
}

impl ReadsReport {
    /// The result as a table.
    pub fn table(&self) -> Table {
        let datacenters = Vec::from_iter(
            self.calls.iter().take(1).flat_map(|first| first.milliseconds.keys().rev()),
        );
        let mut table = Table::new();
        table.load_style(presets::UTF8_BORDERS_ONLY);
        table.set_header(
            ["ms".to_owned()]
                .into_iter()
                .chain(datacenters.iter().map(|name| place(name.as_str()))),
        );
        for Timed { what, local_reads, milliseconds } in &self.calls {
            let what =
                if *local_reads { format!("{what}, with local reads") } else { (*what).to_owned() };
            table.add_row(
                [what]
                    .into_iter()
                    .chain(datacenters.iter().map(|name| milliseconds[*name].to_string())),
            );
        }
        table
            .column_iter_mut()
            .skip(1)
            .for_each(|column| column.set_cell_alignment(CellAlignment::Right));
        table
    }
}
