//! The queries of `broad` in a database that shares its cluster, compared with the same facts in a
//! cluster of their own.
//!
//! The neighbours are generated from other seeds, so they have other facts about the same IRIs. A
//! leak would change the answers.

use super::Args;
use crate::figures::Figures;
use crate::interleaved::median;
use crate::loaded::{Beam, load_file};
use crate::logs::three_logs;
use crate::query::broad::answer::Answer;
use crate::query::broad::population::Population;
use crate::query::broad::template::Template;
use crate::query::broad::write_facts;
use crate::query::geometric_mean;
use crate::usage::now;
use crate::way::{Connection, Way};
use anyhow::{Context, Result, bail};
use beam_client::{Client, Position};
use beam_rdf::write::RowFormat;

const QUERIED: &str = "queried";
const FLOOR: &str = "its own cluster";

/// The median times of one template.
struct Times {
    template: String,
    shared_ms: f64,
    own_ms: f64,
}

pub async fn measure(args: &Args, figures: &mut Figures) -> Result<()> {
    let population = Population { millions: args.facts, seed: args.seed };
    let own = Beam::empty(args.partitions, three_logs()).await?;
    let shared = Beam::empty(args.partitions, three_logs()).await?;
    load(&own.client, population).await?;
    load_with_neighbours(&shared.client, population, args.neighbours).await?;
    futures::try_join!(own.rest(), shared.rest())?;

    let mut connections = [
        Way::Sdk(shared.client.database(QUERIED)).connect().await?,
        Way::Sdk(own.client.clone()).connect().await?,
    ];
    let mut all = Vec::new();
    for template in Template::all().filter(|template| !template.is_update()) {
        let times = time(&template, population, args.turns, &mut connections).await;
        all.push(times.with_context(|| template.name.clone())?);
    }
    report(&all, figures)
}

/// `default` is the first neighbour, and the queried database is neither the oldest nor, with
/// several neighbours, the newest.
async fn load_with_neighbours(
    client: &Client,
    population: Population,
    neighbours: u16,
) -> Result<()> {
    let other = |number: u16| Population {
        seed: population.seed.wrapping_add(number.into()),
        ..population
    };
    load(client, other(1)).await?;

    client.create_database(QUERIED).await?;
    load(&client.database(QUERIED), population).await?;

    for number in 2..=neighbours {
        let name = format!("neighbour-{number}");
        client.create_database(&name).await?;
        load(&client.database(&name), other(number)).await?;
    }
    Ok(())
}

/// Returns when the facts can be read.
async fn load(client: &Client, population: Population) -> Result<()> {
    let home = tempfile::tempdir()?;
    load_file(client, &write_facts(home.path(), population)?).await?;
    client.query_all("ASK { ?s <urn:none> ?o }", Position::Latest).await?;
    Ok(())
}

/// `connections` lead to the shared cluster and to the other one. Both get the same constants,
/// which are new in each turn.
async fn time(
    template: &Template,
    population: Population,
    turns: u16,
    connections: &mut [Connection; 2],
) -> Result<Times> {
    let compared = template.draw(population, 0)?.text;
    let shared = Answer::read(&connections[0].ask(&compared).await?)?;
    let own = Answer::read(&connections[1].ask(&compared).await?)?;
    if let Some(difference) = shared.difference(&own, template.compares_rows_only) {
        bail!("the answer in the shared cluster differs: {difference}");
    }

    let mut ms = [Vec::new(), Vec::new()];
    for turn in 1..=usize::from(turns) {
        let query = template.draw(population, turn)?.text;
        // The clusters take turns at being first, so that neither always finds the client warm.
        for cluster in [turn % 2, 1 - turn % 2] {
            let sent = now();
            connections[cluster].ask_as(&query, RowFormat::Tsv).await?;
            ms[cluster].push(sent.elapsed().as_secs_f64() * 1e3);
        }
    }
    let [shared_ms, own_ms] = ms.map(|mut ms| median(&mut ms));
    Ok(Times { template: template.name.clone(), shared_ms, own_ms })
}

fn report(all: &[Times], figures: &mut Figures) -> Result<()> {
    let shared = Vec::from_iter(all.iter().map(|times| times.shared_ms));
    let own = Vec::from_iter(all.iter().map(|times| times.own_ms));
    let count = all.len();
    figures.add_beside(
        format!("{count} queries, geometric mean"),
        geometric_mean(&shared),
        "ms",
        (FLOOR, geometric_mean(&own)),
    );
    figures.add_beside(
        format!("{count} queries together"),
        shared.iter().sum(),
        "ms",
        (FLOOR, own.iter().sum()),
    );

    let ratio = |times: &Times| times.shared_ms / times.own_ms;
    let worst = all
        .iter()
        .max_by(|a, b| ratio(a).total_cmp(&ratio(b)))
        .context("there are no templates")?;
    figures.add_beside(
        format!("worst ratio: {}", worst.template),
        worst.shared_ms,
        "ms",
        (FLOOR, worst.own_ms),
    );
    Ok(())
}
