//! Stories of mistakes in topology files and certificates that do no harm yet, and their remedies.

use super::site::{Setup, Site, smallest, text};
use anyhow::{Result, ensure};
use beam_certs::{Authority, Credentials, days};
use beam_client::{Client, ClientOptions};
use beam_control::health::ConfigRemedy;
use beam_testbed::{name, to_toml};
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Identity, Name};
use std::path::PathBuf;
use std::time::Duration;

pub async fn a_topology_file_is_refused(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let mut mistaken = Topology::clone(&site.cluster.topology);
    mistype_port(&mut mistaken, "log-ie");
    site.cluster.follow_file(&name("log-ie"), write_file(&site, &mistaken)?)?;
    says(
        &mut site,
        "of log-ie is refused, and a restart would use it: `address` of node log-ie has changed",
    )
    .await?;
    Ok(site)
}

pub async fn a_setting_needs_a_restart(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    site.edit_topology(|topology| topology.query.memory_mib = Some(70));
    let file = write_file(&site, &site.cluster.topology)?;
    for node in ["api-or", "log-or"] {
        site.cluster.follow_file(&name(node), file.clone())?;
    }
    says(
        &mut site,
        "file of api-or has changes that take effect only at a restart: [query] memory_mib",
    )
    .await?;
    Ok(site)
}

pub async fn a_voter_has_a_wrong_port(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let right = site.cluster.topology.clone();
    site.edit_topology(|topology| mistype_port(topology, "log-ie"));
    site.cluster.publish_dns();
    site.cluster.topology = right;
    site.cluster.reload_topology()?;

    says(&mut site, "log-ie runs, but does not answer at the address known to ").await?;
    let health = site.health().await?;
    ensure!(
        !health.survives_loss_of(&name("or")),
        "the status counts on the voter:\n{}",
        text(&health)
    );
    site.write(1).await?;
    Ok(site)
}

pub async fn the_authority_has_95_days_left(setup: Setup) -> Result<Site> {
    let mut site =
        setup.start_with(smallest, |cluster| cluster.replace_authority(days(96))).await?;
    says(&mut site, "expires in 95 days").await?;
    Ok(site)
}

/// The client makes no call after the renewal. The finding must end all the same, before the old
/// certificate does.
pub async fn an_idle_admin_has_an_old_certificate(setup: Setup) -> Result<Site> {
    let mut site = setup.healthy().await?;
    let backup = name("backup");
    let old = certify_admin(&site, &backup, Duration::from_secs(45))?;
    let env = site.cluster.world.env("backup");
    let options =
        ClientOptions::of(&site.cluster.topology, old.tls(&env)?).bind(([10, 9, 9, 9], 9).into());
    let client = env.scope(Client::connect(env.clone(), options)).await?;
    client.watch_certificate(site.files.path(), "backup")?;
    client.api_load().await?;
    says(&mut site, "the certificate of client `backup` expires within a day").await?;

    carry_out(&mut site, &ConfigRemedy::RenewClient(backup.clone())).await?;
    let health = site.until(|health| health.findings.is_empty()).await?;
    let reported = health.expiries.clients.iter().find(|certificate| certificate.client == backup);
    ensure!(reported.is_some_and(|new| new.not_after > old.not_after()), "{reported:?}");
    ensure!(env.unix_time() < old.not_after());
    Ok(site)
}

pub async fn carry_out(site: &mut Site, remedy: &ConfigRemedy) -> Result<()> {
    let topology = site.cluster.topology.clone();
    match remedy {
        ConfigRemedy::CorrectTopology(_) => drop(write_file(site, &topology)?),
        ConfigRemedy::RestartNodes(nodes) => {
            for node in nodes {
                site.kill(&[node.as_str()]).await;
                site.start(&[node.as_str()]).await?;
            }
        }
        ConfigRemedy::CorrectAddress(_) => site.cluster.publish_dns(),
        ConfigRemedy::RollAuthority => {
            let mut authority = Authority::create(&site.env, &topology.cluster, days(3650))?;
            authority.trust_also(site.cluster.authority())?;
            let files = site.files.path();
            authority.replace(files)?;
            for node in &topology.nodes {
                std::fs::copy(files.join("ca.pem"), files.join(node.name.as_str()).join("ca.pem"))?;
            }
        }
        ConfigRemedy::RenewClient(client) => drop(certify_admin(site, client, days(90))?),
    }
    Ok(())
}

async fn says(site: &mut Site, sentence: &str) -> Result<()> {
    let status = text(&site.diagnosed().await?);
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

fn write_file(site: &Site, topology: &Topology) -> Result<PathBuf> {
    let path = site.files.path().join("topology.toml");
    std::fs::write(&path, to_toml(topology)?)?;
    Ok(path)
}

fn certify_admin(site: &Site, client: &Name, lifetime: Duration) -> Result<Credentials> {
    let identity =
        Identity::client(site.cluster.topology.cluster.clone(), client.clone(), ClientRole::Admin);
    let credentials = site.cluster.authority().issue(&site.env, &identity, lifetime)?;
    credentials.save(site.files.path())?;
    Ok(credentials)
}
