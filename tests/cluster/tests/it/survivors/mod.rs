//! What is left after a disaster: recovery continues from the newest whole copy, and no reader
//! takes another log for its own.

mod other_logs;
mod recoveries;

use anyhow::{Context, Result, ensure};
use beam_client::{Client, Position, Version};
use beam_disk::sim::Loss;
use beam_log::recovery::plan::{NoRecovery, Plan};
use beam_tests::layouts::logs_and;
use beam_tests::recover::{apply_plan, plan_recovery};
use beam_tests::{ClientExt, Operator, PATIENCE, SimCluster, eventually, name, seconds, simulate};
use beam_wire::ClientRole;
use beam_wire::env::Env;
use beam_wire::message::view::ViewState;
use beam_wire::topology::Topology;

/// Small, so that a short log has a checkpoint.
const CHECKPOINT: u64 = 10;

const LOGS: [&str; 3] = ["log-va", "log-or", "log-ie"];
const VIEWS: [&str; 5] = ["view-va-1a", "view-va-1b", "view-va-2a", "view-or-1a", "view-or-2a"];

/// A cluster with two partitions, views in two datacenters, and one writer.
struct Survivors {
    cluster: SimCluster,
    env: Env,
    client: Client,
    operator: Operator,
    /// The version of each write.
    written: Vec<Version>,
}

fn story(seed: u64, test: impl AsyncFnOnce(&mut Survivors) -> Result<()>) {
    let small = |topology: &mut Topology| {
        topology.view.checkpoint = Some(CHECKPOINT);
        logs_and(topology, &[&VIEWS[..], &["api-va", "api-or"]].concat());
    };
    simulate(seed, async |world| {
        let mut cluster = SimCluster::start_with(world, small).await?;
        let client = cluster.client_in("va", ClientRole::Writer).await?.within(seconds(15));
        let operator = cluster.operator_in("va")?;
        let mut story =
            Survivors { env: cluster.env(), cluster, client, operator, written: Vec::new() };
        story.until_state(&VIEWS, ViewState::Serving).await?;
        test(&mut story).await
    });
}

impl Survivors {
    async fn write(&mut self, count: usize) -> Result<Version> {
        let client = self.client.clone();
        self.write_with(&client, count).await
    }

    async fn write_with(&mut self, client: &Client, count: usize) -> Result<Version> {
        for _ in 0..count {
            let number = self.written.len();
            self.written.push(client.write_numbered(number..number + 1).await?);
        }
        self.written.last().copied().context("nothing was written")
    }

    /// Writes, and truncates the log, as in any cluster that has run for a while.
    async fn write_and_truncate(&mut self) -> Result<()> {
        self.write(24).await?;
        self.cluster.truncate_log(&self.client, CHECKPOINT).await?;
        self.env.sleep(seconds(2)).await;
        Ok(())
    }

    /// Checks that the database is as after this many writes.
    async fn has(&self, count: usize, position: Position) -> Result<()> {
        let counter =
            self.client.query_all("SELECT ?n { <urn:counter> <urn:is> ?n }", position).await?.rows;
        let counter = format!("{counter:?}");
        ensure!(counter.matches("integer").count() == 1, "{counter}");
        ensure!(
            counter.contains(&format!("\"{}\"", count - 1)),
            "the counter is {counter} after {count} writes"
        );
        let texts =
            self.client.query_all("SELECT ?text { ?thing <urn:says> ?text }", position).await?.rows;
        ensure!(texts.len() == count, "{} texts after {count} writes", texts.len());
        Ok(())
    }

    /// Checks that these views serve, that writes go on, that all writes are there, and that the
    /// replicas agree.
    async fn works(&mut self, views: &[&str]) -> Result<()> {
        self.until_state(views, ViewState::Serving).await?;
        self.has(self.written.len(), Position::Latest).await?;
        self.write(2).await?;
        self.has(self.written.len(), Position::Latest).await?;
        self.env.sleep(seconds(3)).await;
        let report = self.operator.ensure_views_agree(views.len()).await?;
        ensure!(
            report.unverified.len() <= 3,
            "a partition with one replica is reported once for each space: {report:?}"
        );
        for view in views {
            ensure!(
                !self.cluster.view_directory(view).join("aside").exists(),
                "{view} still has its old files"
            );
        }
        // Fails if a node has ended.
        self.cluster.restart_requested().await
    }

    /// Waits until views are in a state, and those that serve in the epoch of the log.
    async fn until_state(&self, views: &[&str], state: ViewState) -> Result<()> {
        let look = async || {
            let epoch = self
                .operator
                .log
                .tail(false, self.env.now() + seconds(1))
                .await
                .ok()
                .map(|tail| tail.epoch);
            Ok((epoch, self.operator.views().all()))
        };
        let reached =
            eventually(format!("{views:?} are {state:?}")).within(2 * PATIENCE).every_ms(200);
        let seen = reached.sees(look, |(epoch, all)| {
            let status =
                |view| all.iter().find(|(node, _)| node.node == name(view))?.1.as_ref().ok();
            let mut statuses = views.iter().copied().map(status);
            statuses.all(|s| {
                s.is_some_and(|s| {
                    s.state == state && (state != ViewState::Serving || s.epoch == *epoch)
                })
            })
        });
        seen.await.map(drop)
    }

    /// Loses datacenters `or` and `ie`, and waits until no survivor has heard of a leader recently.
    async fn lose_majority(&mut self) {
        for datacenter in ["or", "ie"] {
            self.cluster.lose_datacenter(datacenter, Loss::Unsynced).await;
        }
        self.env.sleep(seconds(12)).await;
    }

    async fn plan(&mut self) -> Result<Result<Plan, NoRecovery>> {
        plan_recovery(&mut self.cluster, &name("va")).await
    }

    async fn apply(&mut self, plan: &Plan) -> Result<()> {
        apply_plan(&mut self.cluster, &name("va"), plan, PATIENCE).await
    }

    async fn voters(&self) -> Result<usize> {
        let info = self.operator.log.info(&name("log-va"), self.env.now() + PATIENCE).await?;
        Ok(info.members.iter().filter(|member| member.voter).count())
    }
}
