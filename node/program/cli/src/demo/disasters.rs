//! `beam demo --disasters`: a datacenter is lost, `DROP ALL` is undone, and all datacenters are
//! lost and restored.

use super::Options;
use super::tour::{PATIENCE, Tour};
use anyhow::{Context, Result, bail};
use beam_backup::Source;
use beam_backup::bucket::{Bucket, Credentials, Keys};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::writer::{WriterOptions, follow};
use beam_client::{Client, LogIndex, OnConflict, Position, Revert, Subset, Version};
use beam_remote::log::RemoteLog;
use beam_remote::view::RemoteViews;
use beam_server::local::Local;
use beam_server::local::checks;
use beam_server::node::{BackupUse, FromBackup};
use beam_wire::env::Task;
use beam_wire::quic::{Directory, DirectoryOptions, Endpoint, EndpointOptions};
use beam_wire::{Name, Role, Term};
use comfy_table::{Table, presets};
use indicatif::HumanCount;
use serde::Serialize;
use std::path::Path;
use std::time::Duration;

/// The duration of the traffic before the loss of a datacenter, and without it.
const TRAFFIC: Duration = Duration::from_secs(4);
/// How often the demo looks whether a step is complete.
const POLL_EVERY: Duration = Duration::from_millis(100);

/// The result of the disasters. Scripts read its fields: they never change their meaning.
#[derive(Clone, Debug, Serialize)]
pub struct DisasterReport {
    /// The version of this document.
    pub version: u32,
    /// In the order in which they happened.
    pub disasters: Vec<Disaster>,
    /// The duration of the demo.
    pub seconds: f64,
}

/// What a disaster has cost.
#[derive(Clone, Debug, Serialize)]
pub struct Disaster {
    /// What happened.
    pub what: &'static str,
    /// The facts that were there before, and are missing afterwards.
    pub facts_lost: u64,
    /// How long it took until the database worked as before.
    pub seconds: f64,
    /// What an operator types; none if nothing.
    pub command: Option<&'static str>,
}

impl DisasterReport {
    /// The result as a table.
    pub fn table(&self) -> Table {
        let mut table = Table::new();
        table.load_style(presets::UTF8_BORDERS_ONLY).set_header([
            "disaster",
            "facts lost",
            "time",
            "command",
        ]);
        for Disaster { what, facts_lost, seconds, command } in &self.disasters {
            let (lost, time) = (facts_lost.to_string(), format!("{seconds:.1} s"));
            table.add_row([what, lost.as_str(), time.as_str(), command.unwrap_or("none")]);
        }
        table
    }
}

/// As [`super::run`], for the three disasters.
pub async fn run(options: Options, home: &Path) -> Result<(DisasterReport, Local)> {
    let introduction = "This demo runs three datacenters on this machine, and lets three \
                        disasters strike them.\nIt takes less than a minute.";
    let mut tour = Tour::start(home, options.lab, options.json, introduction).await?;
    tour.heading("2. Load data, and start a continuous backup");
    tour.load(options.data).await?;
    let bucket = Bucket::open(
        &home.join("backup").display().to_string(),
        Credentials::Environment,
        Keys::default(),
    )?;
    let writer = tour.start_writer(&bucket)?;
    tour.until_archived().await?;
    tour.narrator.say("The backup follows the log. Here it is a directory, and else S3.");

    tour.heading("3. Lose a whole datacenter");
    let datacenter = tour.survive_a_loss().await?;
    tour.heading("4. Undo a DROP ALL");
    let mistake = tour.undo_a_drop().await?;
    tour.heading("5. Lose all datacenters, and restore the backup");
    let everything = tour.restore(writer, bucket).await?;
    let (disasters, seconds) =
        (vec![datacenter, mistake, everything], tour.elapsed().as_secs_f64());
    Ok((DisasterReport { version: 1, disasters, seconds }, tour.end().await))
}

impl Tour {
    /// Runs a writer until the task is dropped.
    fn start_writer(&self, bucket: &Bucket) -> Result<Task> {
        let (topology, near) = (self.cluster.topology(), self.datacenters()[0].clone());
        let env = self.cluster.env(&near).child("backup");
        let tls = self.cluster.credentials("admin")?.tls(&env)?;
        let endpoint = Endpoint::open(
            &env,
            ([127, 0, 0, 1], 0).into(),
            tls,
            EndpointOptions::wan(env.random()),
        )?;
        let peers = beam_server::caller::peers(&env, endpoint);
        let (datacenters, roles) = (topology.datacenters.clone(), [Role::Log, Role::View]);
        let directory = Directory::start(
            &env,
            &topology.zone,
            datacenters,
            &roles,
            DirectoryOptions::default(),
        );
        let log = RemoteLog::new(&env, peers.clone(), directory.clone(), near.clone());
        let views = RemoteViews::start(&env, peers, directory, near);
        let source = Source {
            cluster: topology.cluster.clone(),
            me: Name::new("backup")?,
            log,
            views,
            idle: PATIENCE,
        };
        let bucket = bucket.clone();
        Ok(self.env.tasks().serve("demo.backup", async move {
            let error = Box::pin(follow(&env, &source, &bucket, &WriterOptions::default())).await;
            tracing::error!("the backup has ended: {error}");
        }))
    }

    async fn until_archived(&self) -> Result<()> {
        self.narrator.doing("waiting for the backup");
        let version = self.client().version_of(Position::Latest).await?.version;
        self.until(async || Ok(self.client().archived(version).await?)).await
    }

    async fn survive_a_loss(&mut self) -> Result<Disaster> {
        let traffic = self.start_traffic(Vec::new());
        self.watch(&traffic, TRAFFIC / 2).await;
        let lost = self.lose_leader().await?;
        self.watch(&traffic, TRAFFIC).await;
        let (ledger, gap) = self.stop_traffic(traffic).await;
        self.bring_back(&lost).await?;
        let facts_lost = self.read_back(&ledger).await?;
        self.remove_writes().await?;
        Ok(Disaster {
            what: "a datacenter is lost",
            facts_lost,
            seconds: gap.as_secs_f64(),
            command: None,
        })
    }

    async fn undo_a_drop(&self) -> Result<Disaster> {
        let (client, before) = (self.client(), self.count_facts().await?);
        let until = client.update("DROP ALL").await?.version;
        self.narrator.say(format_args!(
            "DROP ALL is committed at version {until}. Facts left: {}.",
            self.count_facts().await?
        ));
        self.narrator.doing("reverting");
        let (began, after) =
            (self.env.now(), Version { index: LogIndex(until.index.0 - 1), ..until });
        client
            .revert(
                &Revert {
                    after,
                    until,
                    subset: Subset::default(),
                    on_conflict: OnConflict::Refuse,
                },
                drop,
            )
            .await?;
        let found = self.count_facts().await?;
        self.narrator.say(format_args!(
            "`beam revert {until}` has brought {} of {} facts back.",
            HumanCount(found),
            HumanCount(before)
        ));
        let (facts_lost, seconds) =
            (before.saturating_sub(found), (self.env.now() - began).as_secs_f64());
        Ok(Disaster { what: "DROP ALL", facts_lost, seconds, command: Some("beam revert VERSION") })
    }

    async fn restore(&mut self, writer: Task, bucket: Bucket) -> Result<Disaster> {
        let before = self.count_facts().await?;
        self.until_archived().await?;
        drop(writer);
        self.cluster.destroy().await?;
        self.narrator.say(
            "All nodes stop without warning, and their disks are deleted.\nThey start again with \
             --restore-from.",
        );
        self.narrator.doing("restoring");
        let began = self.env.now();
        self.cluster.backup = Some(FromBackup { bucket, usage: BackupUse::Restore(Goal::Latest) });
        self.cluster.start_missing().await?;
        self.connect().await?;
        self.until(async || {
            has_all_voters(self.client(), self.cluster.topology().nodes_with(Role::Log).count())
                .await
        })
        .await?;
        checks::until_serving(&self.env, &self.clients, PATIENCE).await?;
        let found = self.count_facts().await?;
        self.narrator.say(format_args!(
            "All three datacenters serve, with {} of {} facts.",
            HumanCount(found),
            HumanCount(before)
        ));
        let (facts_lost, seconds) =
            (before.saturating_sub(found), (self.env.now() - began).as_secs_f64());
        Ok(Disaster {
            what: "all datacenters are lost",
            facts_lost,
            seconds,
            command: Some("beam node --restore-from URL"),
        })
    }

    async fn count_facts(&self) -> Result<u64> {
        let query = "SELECT (STR(COUNT(*)) AS ?n) { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";
        match self.client().query_all(query, Position::Latest).await?.rows.concat().pop().flatten()
        {
            Some(Term::Literal { lexical, .. }) => lexical.parse().context("the number of facts"),
            other => bail!("the number of facts is {other:?}"),
        }
    }

    /// Repeats a step until it succeeds.
    pub(super) async fn until(&self, step: impl AsyncFn() -> Result<()>) -> Result<()> {
        let give_up = self.env.now() + PATIENCE;
        loop {
            match step().await {
                Err(_) if self.env.now() < give_up => self.env.sleep(POLL_EVERY).await,
                outcome => return outcome,
            }
        }
    }
}

async fn has_all_voters(client: &Client, wanted: usize) -> Result<()> {
    let status = client.status().await?;
    let voters = status
        .log
        .iter()
        .flat_map(|log| &log.status)
        .map(|log| log.members.iter().filter(|member| member.voter).count());
    match voters.max() {
        Some(voters) if voters == wanted => Ok(()),
        voters => bail!("the log has {} of {wanted} voters", voters.unwrap_or_default()),
    }
}
