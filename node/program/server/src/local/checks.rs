//! Checks of a running cluster through its clients: whether it serves, where the leader is, and
//! which writes it has. The demo and the simulations use them.

use super::traffic;
use anyhow::{Context, Result, bail};
use beam_client::{Client, is_serving};
use beam_wire::env::Env;
use beam_wire::{Name, Position, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Waits until all views that the clients' api nodes have discovered are serving.
pub async fn until_serving(
    env: &Env,
    clients: &BTreeMap<Name, Client>,
    patience: Duration,
) -> Result<()> {
    let give_up = env.now() + patience;
    loop {
        let mut waits = None;
        for (datacenter, client) in clients {
            match client.status().await {
                Ok(status) if status.views.is_empty() => {
                    waits = Some(format!("{datacenter} has found no view"))
                }
                Ok(status) => {
                    if let Some(view) =
                        status.views.iter().find(|v| !v.status.as_ref().is_ok_and(is_serving))
                    {
                        let why = view.status.as_ref().err().map_or("", |why| &why.message);
                        waits = Some(format!(
                            "view {} is not serving yet, as seen from {datacenter} {why}",
                            view.node
                        ));
                    }
                }
                Err(error) => waits = Some(format!("{datacenter}: {error}")),
            }
        }
        match waits {
            None => return Ok(()),
            Some(why) if env.now() > give_up => bail!("after {} s: {why}", patience.as_secs()),
            Some(_) => env.sleep(Duration::from_millis(100)).await,
        }
    }
}

/// The datacenter of the log's leader.
pub async fn leader_datacenter(client: &Client) -> Result<Name> {
    let status = client.status().await?;
    // A log node that was disconnected may still report an older leader. The one with the highest
    // term is current.
    let infos = status
        .log
        .iter()
        .filter_map(|n| n.status.as_ref().ok())
        .filter(|info| info.leader.is_some());
    let newest = infos.max_by_key(|info| info.term).context("the log has no leader")?;
    let node = status.log.iter().find(|n| Some(&n.node) == newest.leader.as_ref());
    Ok(node.context("the leader is not among the log nodes")?.datacenter.clone())
}

/// The numbers of all writes that a client can read.
pub async fn read_back(client: &Client) -> Result<BTreeSet<u64>> {
    let sparql = format!("SELECT ?write WHERE {{ {} }}", traffic::pattern("?write", "?in"));
    let answer = client.query_all(&sparql, Position::Latest).await?;
    let mut found = BTreeSet::new();
    for row in answer.rows {
        if let Some(Some(Term::Iri(iri))) = row.first() {
            let number =
                iri.strip_prefix(traffic::WRITE).context("a subject that was never written")?;
            found.insert(number.parse()?);
        }
    }
    Ok(found)
}
