//! `beam demo --spare`: the machine of a voter dies, and a spare takes its vote.

use super::disasters::{Disaster, DisasterReport};
use super::tour::Tour;
use super::{Options, topology_file};
use anyhow::{Context, Result, ensure};
use beam_server::local::ports::free_address;
use beam_server::local::{Local, template};
use beam_wire::Name;
use std::path::Path;
use std::time::Duration;

const SPARE_AFTER: Duration = Duration::from_secs(5);
const VOTER: &str = "log-va";
const SPARE: &str = "spare-va";

/// As [`super::run`], for this story.
pub async fn run(options: Options, home: &Path) -> Result<(DisasterReport, Local)> {
    write_topology(&topology_file(home))?;
    let introduction = "This demo runs three datacenters on this machine. The machine of a voter \
                        dies, and the\ncluster replaces it without an operator. It takes half a \
                        minute.";
    let mut tour = Tour::start_from_file(home, options.lab, options.json, introduction).await?;
    tour.heading("2. Load data");
    tour.load(options.data).await?;
    tour.until_only_learner_is(SPARE).await?;

    tour.heading("3. Lose the machine of a voter");
    let traffic = tour.start_traffic(Vec::new());
    tour.narrator.say(format_args!(
        "{VOTER} stops without warning. Until it is replaced, no other voter may fail.\nHere a \
         spare waits for {} s; the default is five minutes.",
        SPARE_AFTER.as_secs()
    ));
    let (voter, died) = (Name::new(VOTER)?, tour.env.now());
    tour.cluster.kill(std::slice::from_ref(&voter)).await;
    tour.watch(&traffic, SPARE_AFTER).await;
    tour.until_only_learner_is(VOTER).await?;
    let seconds = (tour.env.now() - died).as_secs_f64();
    for record in
        tour.client().repairs().await?.records.iter().filter(|record| record.node == voter)
    {
        tour.narrator.say(format_args!(
            "Recorded: {}.",
            beam_control::repairs::sentence(record).replace(": ", ":\n")
        ));
    }

    tour.heading("4. The machine returns as the spare");
    tour.cluster.start_missing().await?;
    tour.watch(&traffic, Duration::from_secs(2)).await;
    let (ledger, _) = tour.stop_traffic(traffic).await;
    let facts_lost = tour.read_back(&ledger).await?;
    tour.remove_writes().await?;

    let disasters = vec![Disaster {
        what: "the machine of a voter is lost",
        facts_lost,
        seconds,
        command: None,
    }];
    let seconds = tour.elapsed().as_secs_f64();
    Ok((DisasterReport { version: 1, disasters, seconds }, tour.end().await))
}

/// The example, with a spare log node in Virginia.
fn write_topology(file: &Path) -> Result<()> {
    template::write_example(file)?;
    let spare_after = format!("\n[log]\nspare_after = \"{}s\"\n", SPARE_AFTER.as_secs());
    let text = std::fs::read_to_string(file)?.replacen("\n[log]\n", &spare_after, 1);
    let spare = format!(
        "name = \"{SPARE}\"\ndatacenter = \"va\"\nroles = [\"log\"]\naddress = \"{}\"\nspare = \
         true",
        free_address()?
    );
    template::write(file, &format!("{text}\n[[node]]\n{spare}\n")).map(drop)
}

impl Tour {
    async fn until_only_learner_is(&self, node: &str) -> Result<()> {
        self.narrator.doing("waiting for the spare");
        let members = async || {
            let infos =
                self.client().status().await?.log.into_iter().filter_map(|log| log.status.ok());
            let members = infos
                .max_by_key(|info| (info.term, info.committed))
                .context("no log node responds")?
                .members;
            let learners = Vec::from_iter(
                members.iter().filter(|member| !member.voter).map(|member| member.node.as_str()),
            );
            ensure!(learners == [node], "the spare is not {node}");
            Ok(members)
        };
        self.until(async || members().await.map(drop)).await?;
        let mut voters = Vec::from_iter(
            members()
                .await?
                .into_iter()
                .filter(|member| member.voter)
                .map(|member| member.node.to_string()),
        );
        voters.sort();
        self.narrator
            .say(format_args!("The voters are {}. The spare is {node}.", voters.join(", ")));
        Ok(())
    }
}
