//! Open transactions over the RDF4J protocol: the commits that fail, and the cost of a step.

use super::{Shared, begin, step};
use crate::figures::Figures;
use crate::usage::now;
use anyhow::Result;
use futures::future::try_join_all;

const LEVELS: [&str; 5] = ["", "NONE", "READ_COMMITTED", "SNAPSHOT", "SERIALIZABLE"];
const TEAMS: u32 = 4;
const TRANSACTIONS_OF_TEAM: u32 = 25;
const STEP_FACTS: u32 = 100;

pub async fn measure(shared: &Shared, figures: &mut Figures) -> Result<()> {
    for level in LEVELS {
        let failed: u32 = try_join_all((0..TEAMS).map(|team| failed_commits(shared, team, level)))
            .await?
            .iter()
            .sum();
        let name = if level.is_empty() { "no level" } else { level };
        figures.add(
            format!("failed of {} commits, {name}", TEAMS * TRANSACTIONS_OF_TEAM),
            failed.into(),
            "commits",
        );
    }

    let (few_us, many_us) = (step_us(shared, 200).await?, step_us(shared, 2000).await?);
    figures.add_beside("one of 2,000 steps", many_us, "us", ("one of 200", few_us));
    Ok(())
}

/// Each transaction lists the orders in the graph of its team, and adds one there.
async fn failed_commits(shared: &Shared, team: u32, level: &str) -> Result<u32> {
    let mut connection = shared.connect(&shared.modest).await?;
    let context = format!("context=%3Curn:team:{team}%3E");
    let mut failed = 0;
    for order in 0..TRANSACTIONS_OF_TEAM {
        let transaction = begin(&mut connection, &format!("isolation-level={level}")).await?;
        let mut send = async |action: &str, body: &str| {
            connection
                .send("PUT", &format!("{transaction}?action={action}"), "text/turtle", "*/*", body)
                .await
        };
        send(&format!("GET&pred=%3Curn:type%3E&obj=%3Curn:Order%3E&{context}"), "").await?;
        send(
            &format!("ADD&{context}"),
            &format!("<urn:order:{level}:{team}:{order}> <urn:type> <urn:Order> ."),
        )
        .await?;
        failed += u32::from(send("COMMIT", "").await.is_err());
    }
    Ok(failed)
}

/// The mean time of a step in a transaction with so many.
async fn step_us(shared: &Shared, steps: u32) -> Result<f64> {
    let mut connection = shared.connect(&shared.modest).await?;
    let transaction = begin(&mut connection, "").await?;
    let began = now();
    for number in 0..steps {
        let facts = String::from_iter(
            (0..STEP_FACTS).map(|value| format!("<urn:s:{number}> <urn:p> {value} . ")),
        );
        step(&mut connection, &transaction, &format!("INSERT DATA {{ {facts} }}")).await?;
    }
    Ok(1e6 * began.elapsed().as_secs_f64() / f64::from(steps))
}
