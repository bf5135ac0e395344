//! Stories of mistakes in topology files and certificates that do no harm yet, and their remedies.

use super::setup::{BrokenCluster, Setup};
use anyhow::{Result, ensure};
use beam_certs::{Authority, Credentials, days};
use beam_client::{Client, ClientOptions};
use beam_control::health::ConfigRemedy;
use beam_disk::sim::Loss;
use beam_testbed::to_toml;
use beam_tests::layouts::smallest_healthy;
use beam_tests::{findings, name, seconds};
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Identity, Name};
use std::path::PathBuf;
use std::time::Duration;

pub async fn a_topology_file_is_refused(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let mut mistaken = Topology::clone(&story.cluster.topology);
    mistype_port(&mut mistaken, "log-ie");
    story.cluster.follow_file(&name("log-ie"), write_file(&story, &mistaken)?)?;
    says(
        &mut story,
        "of log-ie is refused, and a restart would use it: `address` of node log-ie has changed",
    )
    .await?;
    Ok(story)
}

pub async fn a_setting_needs_a_restart(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    story.cluster.edit_topology(|topology| topology.query.memory_mib = Some(70));
    let file = write_file(&story, &story.cluster.topology)?;
    for node in ["api-or", "log-or"] {
        story.cluster.follow_file(&name(node), file.clone())?;
    }
    says(
        &mut story,
        "file of api-or has changes that take effect only at a restart: [query] memory_mib",
    )
    .await?;
    Ok(story)
}

pub async fn a_voter_has_a_wrong_port(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let right = story.cluster.topology.clone();
    story.cluster.edit_topology(|topology| mistype_port(topology, "log-ie"));
    story.cluster.publish_dns();
    story.cluster.topology = right;
    story.cluster.reload_topology()?;

    says(&mut story, "log-ie runs, but does not answer at the address known to ").await?;
    let health = story.health().await?;
    ensure!(
        !health.survives_loss_of(&name("or")),
        "the status counts on the voter:\n{}",
        findings(&health)
    );
    story.write(1).await?;
    Ok(story)
}

pub async fn the_authority_has_95_days_left(setup: Setup) -> Result<BrokenCluster> {
    let mut story =
        setup.start_with(smallest_healthy, |cluster| cluster.replace_authority(days(96))).await?;
    says(&mut story, "expires in 95 days").await?;
    Ok(story)
}

/// The client makes no call after the renewal. The finding must end all the same, before the old
/// certificate does.
pub async fn an_idle_admin_has_an_old_certificate(setup: Setup) -> Result<BrokenCluster> {
    let mut story = setup.healthy().await?;
    let backup = name("backup");
    let old = certify_admin(&story, &backup, seconds(45))?;
    let env = story.cluster.world.env("backup");
    let options =
        ClientOptions::of(&story.cluster.topology, old.tls(&env)?).bind(([10, 9, 9, 9], 9).into());
    let client = env.scope(Client::connect(env.clone(), options)).await?;
    client.watch_certificate(story.files.path(), "backup")?;
    client.api_load().await?;
    says(&mut story, "the certificate of client `backup` expires within a day").await?;

    carry_out(&mut story, &ConfigRemedy::RenewClient(backup.clone())).await?;
    let health = story.until(|health| health.findings.is_empty()).await?;
    let reported = health.expiries.clients.iter().find(|certificate| certificate.client == backup);
    ensure!(reported.is_some_and(|new| new.not_after > old.not_after()), "{reported:?}");
    ensure!(env.unix_time() < old.not_after());
    Ok(story)
}

pub async fn carry_out(story: &mut BrokenCluster, remedy: &ConfigRemedy) -> Result<()> {
    let topology = story.cluster.topology.clone();
    match remedy {
        ConfigRemedy::CorrectTopology(_) => drop(write_file(story, &topology)?),
        ConfigRemedy::RestartNodes(nodes) => {
            for node in nodes {
                story.cluster.restart_node(node, Loss::Nothing).await?;
            }
        }
        ConfigRemedy::CorrectAddress(_) => story.cluster.publish_dns(),
        ConfigRemedy::RollAuthority => {
            let mut authority = Authority::create(&story.env, &topology.cluster, days(3650))?;
            authority.trust_also(story.cluster.authority())?;
            let files = story.files.path();
            authority.replace(files)?;
            for node in &topology.nodes {
                std::fs::copy(files.join("ca.pem"), files.join(node.name.as_str()).join("ca.pem"))?;
            }
        }
        ConfigRemedy::RenewClient(client) => drop(certify_admin(story, client, days(90))?),
    }
    Ok(())
}

async fn says(story: &mut BrokenCluster, sentence: &str) -> Result<()> {
    let status = findings(&story.diagnosed().await?);
    ensure!(status.contains(sentence), "{status}");
    Ok(())
}

fn mistype_port(topology: &mut Topology, node: &str) {
    topology
        .nodes
        .iter_mut()
        .filter(|known| known.name == name(node))
        .for_each(|known| known.address = known.address.with_port(9));
}

fn write_file(story: &BrokenCluster, topology: &Topology) -> Result<PathBuf> {
    let path = story.files.path().join("topology.toml");
    std::fs::write(&path, to_toml(topology)?)?;
    Ok(path)
}

fn certify_admin(story: &BrokenCluster, client: &Name, lifetime: Duration) -> Result<Credentials> {
    let identity =
        Identity::client(story.cluster.topology.cluster.clone(), client.clone(), ClientRole::Admin);
    let credentials = story.cluster.authority().issue(&story.env, &identity, lifetime)?;
    credentials.save(story.files.path())?;
    Ok(credentials)
}
