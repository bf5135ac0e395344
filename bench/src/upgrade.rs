//! Upgrades a cluster of an earlier release node by node, as docs/operate/upgrade.md says, under
//! the [traffic](crate::traffic) of clients.
//!
//! The old program writes named graphs, deletes facts and drops a graph, so its views have a past.
//! After each step, a summary of the numbers in named graphs must be as it was: at the newest
//! version, and at one before the deletions.

use crate::cluster::Cluster;
use crate::figures::Figures;
use crate::operator::Operator;
use crate::traffic::{self, Begun, Traffic, all_agree};
use anyhow::{Context, Result, ensure};
use beam_client::{Client, FACTS_PER_TRANSACTION, Position, Term};
use beam_control::upgrade::survey;
use beam_testbed::eventually;
use beam_wire::command::FORMAT;
use beam_wire::{Name, Role};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// The `beam` of the earlier release, 0.3.0 or later
    #[arg(long, value_name = "PATH")]
    from: PathBuf,
    #[command(flatten)]
    traffic: traffic::Args,
}

const CALM: Duration = Duration::from_secs(5);
const STEP_WITHIN: Duration = Duration::from_secs(600);

const COPIES: &str = "PREFIX p: <http://example.com/predicate/>
    INSERT { GRAPH <urn:kept> { ?s p:1 ?o } GRAPH <urn:dropped> { ?s p:1 ?o } } WHERE { ?s p:1 ?o }";
const DELETIONS: [&str; 2] = [
    "DELETE { GRAPH <urn:kept> { ?s ?p ?o } } WHERE { GRAPH <urn:kept> { ?s ?p ?o } FILTER(?o < \
     300000) }",
    "DROP GRAPH <urn:dropped>",
];
const SUMMARY: &str = "SELECT ?g (COUNT(*) AS ?facts) (SUM(?o) AS ?sum) { GRAPH ?g { ?s ?p ?o } \
                       FILTER(isNumeric(?o)) } GROUP BY ?g ORDER BY ?g";

pub fn run(args: Args) -> Result<Figures> {
    let old =
        args.from.canonicalize().with_context(|| format!("cannot find {}", args.from.display()))?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut cluster =
            Cluster::prepare(&["api-1", "api-2"].map(|api| (api, Default::default())), false)
                .await?;
        cluster.processes.home.set_program(&old);
        cluster.start().await?;
        let traffic = Traffic::load(&cluster, args.traffic, FACTS_PER_TRANSACTION).await?;
        let summaries = Summaries::write(traffic.client.within(STEP_WITHIN)).await?;
        cluster.processes.home.set_program(std::env::current_exe()?);
        let mut figures = Figures::new("upgrade");
        traffic.during(upgrade(&mut cluster, &old, &summaries), &mut figures).await?;
        all_agree(&cluster, true).await?;
        Ok(figures)
    })
}

async fn upgrade(cluster: &mut Cluster, old: &Path, summaries: &Summaries) -> Result<Begun> {
    let (env, topology) = (cluster.env.clone(), cluster.processes.topology.clone());
    let mut begun = vec![("before".to_owned(), env.now())];
    env.sleep(CALM).await;
    for node in
        [Role::View, Role::Log, Role::Api].into_iter().flat_map(|role| topology.nodes_with(role))
    {
        begun.push((node.name.to_string(), env.now()));
        restart(cluster, old, &node.name).await.with_context(|| cluster.processes.describe())?;
        summaries.compare().await.with_context(|| format!("after the upgrade of {}", node.name))?;
    }
    let released = format_in_force(cluster).await?;
    for format in released + 1..=FORMAT {
        begun.push((format!("command format {format}"), env.now()));
        let upgrade = cluster.processes.home.command(&["log", "upgrade", &format.to_string()]);
        succeeds(cluster, upgrade).await?;
        env.sleep(CALM).await;
        summaries.compare().await.with_context(|| format!("with command format {format}"))?;
    }
    begun.push(("after".to_owned(), env.now()));
    env.sleep(CALM).await;
    Ok(begun)
}

async fn format_in_force(cluster: &Cluster) -> Result<u16> {
    let operator = Operator::of(&cluster.processes);
    let (peers, views) = operator.nodes(Role::View)?;
    views.ready(&cluster.env, Duration::from_secs(10)).await?;
    let found = survey(&cluster.env, &peers, &views, &operator.log(0)?).await;
    found.in_force.context("no view reports the command format")
}

/// Stops a node, starts it with the new program, and waits until `beam status` of both programs is
/// content.
async fn restart(cluster: &mut Cluster, old: &Path, node: &Name) -> Result<()> {
    let mut process = cluster.processes.take(node)?;
    cluster.env.blocking(move || process.stop()).await?;
    cluster.processes.run(node)?;
    cluster.wait_until_applied(STEP_WITHIN).await?;
    for program in [old, &std::env::current_exe()?] {
        let command = || cluster.processes.home.command_of(program, &["status"]);
        let status = async || Ok(succeeds(cluster, command()).await);
        let healthy = eventually("the cluster is healthy").within(STEP_WITHIN);
        healthy.sees(status, Result::is_ok).await??;
    }
    Ok(())
}

async fn succeeds(cluster: &Cluster, mut command: Command) -> Result<()> {
    let output = cluster.env.blocking(move || command.output()).await?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
    Ok(())
}

/// What the old program has answered.
struct Summaries {
    client: Client,
    answers: Vec<(Position, Vec<Vec<Option<Term>>>)>,
}

impl Summaries {
    async fn write(client: Client) -> Result<Summaries> {
        client.update(COPIES).await?;
        let before = client.query_all(SUMMARY, Position::Latest).await?;
        for deletion in DELETIONS {
            client.update(deletion).await?;
        }
        let after = client.query_all(SUMMARY, Position::Latest).await?;
        ensure!(
            [before.rows.len(), after.rows.len()] == [2, 1],
            "the old program has other graphs"
        );
        Ok(Summaries {
            client,
            answers: vec![
                (Position::Exact(before.version), before.rows),
                (Position::Latest, after.rows),
            ],
        })
    }

    async fn compare(&self) -> Result<()> {
        for (position, expected) in &self.answers {
            let found = self.client.query_all(SUMMARY, *position).await?.rows;
            ensure!(
                found == *expected,
                "at {position:?}, the answer is {found:?} instead of {expected:?}"
            );
        }
        Ok(())
    }
}
