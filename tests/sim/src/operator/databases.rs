//! In some runs the cluster has two more databases beside `default`. The operator creates, drops
//! and copies them, while clients write the same IRIs to all three.

use super::PATIENCE;
use crate::chance::Chance;
use crate::check::databases::{Claim, Milestone, Said};
use crate::check::history::Call;
use crate::check::{Checker, Seen};
use crate::scenario::{Event, Kind, Scenario};
use crate::site::Site;
use crate::work::geometries::LIES_AT;
use anyhow::{Context, Result, ensure};
use beam_client::{Analyzer, Client, ClientError, Copied, CopyOptions, Position};
use beam_testbed::name;
use beam_wire::database::{DatabaseName, Grant};
use beam_wire::{Code, LogIndex, Version};
use std::time::Duration;

/// The user whom the log names as the writer of copies.
pub const COPIER: &str = "copier";

/// The operator may still have a lie of DNS in its cache when the cluster is healthy.
const ATTEMPTS: usize = 3;

/// The first one is `default`.
pub fn names() -> [DatabaseName; 3] {
    ["default", "shop", "staging"].map(|name| name.parse().expect("it is a name"))
}

/// The databases that the cluster must have once it has healed.
pub fn expected(site: &Site) -> Vec<DatabaseName> {
    if site.has_created_databases.get() { names().into() } else { vec![DatabaseName::default()] }
}

/// What the certificates of the clients must name.
pub fn grant(scenario: &Scenario) -> Option<Grant> {
    scenario.has_databases.then(|| Grant::Only(names().into()))
}

pub async fn happen(site: &Site, event: &Event, chance: &Chance) -> Result<()> {
    let database = chance.pick(&names()[1..]);
    let done = change(site, event, chance, &database).await;
    // An operation that has failed must not leave the cluster without the database for the rest of
    // the run.
    if done.is_err()
        && let Err(error) = create(site, &database).await
    {
        site.recorder.note("operator", format!("`{database}` is not created: {error}"));
    }
    done
}

async fn change(
    site: &Site,
    event: &Event,
    chance: &Chance,
    database: &DatabaseName,
) -> Result<()> {
    match event.kind {
        Kind::RecreateDatabase => {
            site.fire(event, format!("drops `{database}`, and creates it again"));
            drop_database(site, database).await?;
            site.outlast(event.lasts).await;
            Ok(create(site, database).await?)
        }
        Kind::UndoDrop => {
            site.fire(event, format!("drops `{database}`, and copies it back"));
            let before = drop_database(site, database).await?;
            site.outlast(event.lasts).await;
            copy(site, database, before, database).await
        }
        Kind::CopyDatabase => {
            let from =
                chance.pick(&Vec::from_iter(names().into_iter().filter(|other| other != database)));
            let at = site.history.borrow().newest.context("no client has read a version")?;
            site.fire(event, format!("replaces `{database}` by `{from}` at {at}"));
            copy(site, &from, at, database).await
        }
        other => unreachable!("{other:?} is no event of databases"),
    }
}

/// Creates the databases of the scenario that do not exist, or ends the run with a violation.
pub async fn create_in_healthy_cluster(site: &Site) {
    for attempt in 1..=ATTEMPTS {
        let Err(error) = create_missing(site).await else { return };
        if attempt == ATTEMPTS {
            let text =
                format!("the status was HEALTHY, but a database cannot be created: {error:#}");
            site.recorder.violate(Checker::Healing, text);
        }
    }
}

/// Only a cluster that began with an older command format may refuse that.
pub(super) async fn create_missing(site: &Site) -> Result<()> {
    if !site.scenario.has_databases {
        return Ok(());
    }
    site.has_created_databases.set(false);
    for database in &names()[1..] {
        match create(site, database).await {
            Err(error) if error.code() == Some(Code::DatabaseExists) => {}
            Err(error)
                if error.code() == Some(Code::Unsupported)
                    && site.scenario.has_planned(Kind::Upgrade) =>
            {
                return Ok(());
            }
            created => created?,
        }
    }
    site.has_created_databases.set(true);
    Ok(())
}

/// The last database gets no indexes, so its searches and windows scan beside the indexes of the
/// others.
async fn create(site: &Site, database: &DatabaseName) -> Result<(), ClientError> {
    let (client, began) = (site.operator.client.within(PATIENCE), site.recorder.now());
    let version = client.create_database(database.as_str()).await?;
    record(site, database, began, version, Said::Created);

    if site.scenario.has_indexes
        && Some(database) != names().last()
        && let Err(why) = add_indexes(&client.database(database.as_str())).await
    {
        site.recorder.note("operator", format!("an index of `{database}` may be missing: {why}"));
    }
    Ok(())
}

/// Defines the text index and the spatial index in the client's database.
pub async fn add_indexes(client: &Client) -> Result<(), ClientError> {
    client.set_text_index("urn:says", Analyzer::Words).await?;
    client.set_spatial_index(LIES_AT, true).await.map(drop)
}

/// Returns the last version that has the database.
async fn drop_database(site: &Site, database: &DatabaseName) -> Result<Version> {
    let began = site.recorder.now();
    let version = site.operator.client.within(PATIENCE).drop_database(database.as_str()).await?;
    record(site, database, began, version, Said::Dropped);

    let before = Version { index: LogIndex(version.index.0 - 1), ..version };
    note(site, Seen::OneOfThreeDropped, before);
    Ok(before)
}

/// As `beam database copy FROM TO --at AT --replace`.
async fn copy(site: &Site, from: &DatabaseName, at: Version, to: &DatabaseName) -> Result<()> {
    let (client, began) = (
        site.operator.client.within(PATIENCE).on_behalf_of_admin(name(COPIER)),
        site.recorder.now(),
    );
    let options = CopyOptions::default().at(Position::Exact(at)).replace(true).timeout(PATIENCE);
    let copying = Box::pin(client.copy_database(from.as_str(), to.as_str(), options));
    let Copied { first, version, .. } =
        site.env.timeout(2 * PATIENCE, copying).await.context("it is interrupted")??;

    // Clients may write between the steps of a copy that was too large for one.
    ensure!(first == version, "it has taken several transactions");
    record(site, to, began, version, Said::Copied { from: from.clone(), at });
    Ok(())
}

fn record(site: &Site, database: &DatabaseName, began: Duration, version: Version, said: Said) {
    let call = Call {
        by: "operator".into(),
        database: database.clone(),
        began,
        ended: site.recorder.now(),
    };
    let mut history = site.history.borrow_mut();
    history.newest = history.newest.max(Some(version));
    history.claims.push(Claim { call, version, said });
}

/// Counts an event after the run, if three databases had facts at this version.
pub fn note(site: &Site, seen: Seen, version: Version) {
    site.history.borrow_mut().milestones.push(Milestone { seen, version });
}

/// As [`note`], at the newest version that a client has seen.
pub fn note_now(site: &Site, seen: Seen) {
    let newest = site.history.borrow().newest;
    newest.into_iter().for_each(|version| note(site, seen, version));
}
