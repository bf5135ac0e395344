//! A single node that follows the bucket, and loses power now and then.

use crate::chance::Chance;
use crate::check::Checker;
use crate::operator::databases;
use crate::scenario::{Event, Kind};
use crate::site::Site;
use anyhow::{Result, ensure};
use beam_backup::continuous::catalog::{Catalog, Goal};
use beam_backup::continuous::standby::Limit;
use beam_certs::days;
use beam_client::Client;
use beam_disk::sim::Loss;
use beam_server::node::{BackupUse, FromBackup};
use beam_testbed::{TopologyBuilder, name};
use beam_tests::SimCluster;
use beam_tests::backups::bucket;
use beam_wire::{ClientRole, Position, Role, Timestamp, Version};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

/// The last of these is its datacenter. The cluster has five at most, so the two have no address in
/// common.
const DATACENTERS: [&str; 6] = ["a", "b", "c", "d", "e", "far"];
const NODE: &str = "standby";

pub struct Standby {
    client: Client,
    /// Whether the standby is delayed, and the only voter may have stamped entries with a clock
    /// that was ahead.
    may_wait_for_time: bool,
}

pub async fn start(site: &Rc<Site>, event: &Event, chance: &Chance) -> Result<()> {
    let mut topology =
        TopologyBuilder::new(&DATACENTERS).node(NODE, "far", &Role::ALL).partition(1, 1).build();
    (topology.cluster, topology.zone) = (site.topology().cluster.clone(), "standby.test".into());
    let mut cluster = SimCluster::of(site.world.clone(), topology)?;
    cluster.stand_apart("standby");
    cluster.lifetime = days(365);
    cluster.grant = databases::grant(&site.scenario);
    let limit =
        if chance.one_in(3) { Limit::Delay(event.lasts) } else { Limit::Until(Goal::Latest) };
    site.fire(event, format!("follows to {limit:?}"));
    cluster.backup =
        Some(FromBackup { bucket: bucket(&site.backups.others), usage: BackupUse::Follow(limit) });
    cluster.start_node(&name(NODE)).await?;
    let client = cluster.client(&name("far"), &[name("far")], ClientRole::Reader).await?;
    let has_times = !site.scenario.has_planned(Kind::Upgrade);
    if has_times || limit == Limit::Until(Goal::Latest) {
        let may_wait_for_time =
            matches!(limit, Limit::Delay(_)) && site.scenario.has(Kind::ClockJump);
        site.backups.standby.replace(Some(Rc::new(Standby { client, may_wait_for_time })));
    }
    let (owner, chance) = (site.clone(), Chance::new(site.scenario.seed, NODE));
    site.spawn(async move {
        let site = owner;
        let Err(error) = supervise(&site, &mut cluster, &chance).await;
        site.recorder.violate(Checker::Panic, format!("the standby has failed: {error:#}"));
    });
    Ok(())
}

async fn supervise(site: &Site, cluster: &mut SimCluster, chance: &Chance) -> Result<Infallible> {
    loop {
        site.env.sleep(Duration::from_secs(1)).await;
        cluster.restart_requested().await?;
        if !site.is_healed() && chance.one_in(10) {
            cluster.kill_node(&name(NODE), Loss::Torn).await;
            cluster.start_node(&name(NODE)).await?;
        }
    }
}

/// Fails until the standby, if there is one, has a version. Its facts must then be those of the
/// cluster.
pub async fn has(site: &Site, version: Version) -> Result<()> {
    let Some(standby) = site.backups.standby.borrow().clone() else { return Ok(()) };
    let found = standby.client.version_of(Position::Latest).await?.version;
    if found < version && standby.may_wait_for_time && found >= archived_until_now(site).await? {
        return Ok(());
    }
    ensure!(found >= version, "it is at version {found}, and the cluster at {version}");
    let facts = async |client: &Client| {
        let query = "SELECT * { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";
        let rows = client.query_all(query, Position::Exact(found)).await?.rows;
        let mut rows: Vec<String> = rows.iter().map(|row| format!("{row:?}")).collect();
        rows.sort();
        anyhow::Ok(rows)
    };
    for database in databases::expected(site) {
        let [own, right] = [&standby.client, &site.operator.client]
            .map(|client| client.database(database.as_str()));
        if facts(&own).await? != facts(&right).await? {
            let text = format!(
                "the standby has other facts in `{database}` than the cluster at version {found}"
            );
            site.recorder.violate(Checker::Backups, text);
        }
    }
    Ok(())
}

/// The newest version of the backup whose time is not in the future.
async fn archived_until_now(site: &Site) -> Result<Version> {
    let (env, bucket) = (&site.env, bucket(&site.backups.others));
    let now = Goal::Time(Timestamp::from_unix(env.unix_time()));
    Ok(Catalog::load(env, &bucket).await?.find(env, &bucket, now).await?.version())
}
