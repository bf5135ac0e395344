//! A write that is in the log twice names the version at which it took effect, whichever node has
//! sent it again.

use anyhow::{Context, Result, bail, ensure};
use beam_client::{Client, ClientError, Effect, Term, batches};
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_server::local::checks;
use beam_tests::layouts::one_view_each;
use beam_tests::{PATIENCE, SimCluster, inserting, iri, ms, name, seconds, seeds, simulate};
use beam_wire::command::Command;
use beam_wire::env::sim::SimWorld;
use beam_wire::message::log::Entry;
use beam_wire::{ClientRole, LogIndex, Role, Version};
use futures::{future, stream};
use std::cell::Cell;
use std::collections::BTreeMap;

const ROUTES: [&str; 6] = ["write", "update", "counted", "keyed", "transaction", "load"];

fn fact(subject: &str) -> [Term; 3] {
    [subject, "urn:p", "urn:o"].map(iri)
}

/// Inserts a new fact, and returns the version that the answer names.
async fn insert(client: &Client, route: &str, subject: &str) -> Result<Version> {
    let sparql = format!("INSERT DATA {{ <{subject}> <urn:p> <urn:o> }}");
    Ok(match route {
        "write" => client.write(inserting(fact(subject))).await?,
        "update" => client.update(&sparql).await?.version,
        "counted" => {
            let (outcome, effect) = client.update_counted(&sparql).await?;
            ensure!(
                effect == Some(Effect { inserted: 1, deleted: 0, exact: true }),
                "{subject}: {effect:?}"
            );
            outcome.version
        }
        "keyed" => client.update_as(client.new_id().await?.1, &sparql).await?.version,
        "transaction" => {
            client.transaction(|tx| async move { tx.insert(fact(subject), None) }).await?.version
        }
        "load" => {
            // Its calls time out during a fault, and it repeats them.
            let client = client.within(ms(300));
            let facts = stream::iter([Ok::<_, ClientError>((fact(subject), None))]);
            client.load(batches(facts, 1), 1, |_| ()).await?.version.context("a version")?
        }
        _ => bail!("no route {route}"),
    })
}

/// The entries that name each IRI.
async fn copies(log: &RemoteLog, end: LogIndex) -> Result<BTreeMap<String, Vec<LogIndex>>> {
    let (mut reader, mut copies) =
        (log.read(None, LogIndex(0), true), BTreeMap::<_, Vec<_>>::new());
    while reader.position() <= end {
        let frame = reader.next().await?.context("more entries")?;
        for (index, entry) in (frame.first.0..).zip(frame.entries) {
            let Entry::Data { body, .. } = entry else { continue };
            let Command::Transact(transact) = Command::decode(&body)? else { continue };
            for term in transact.terms {
                if let Term::Iri(iri) = term {
                    copies.entry(iri).or_default().push(LogIndex(index));
                }
            }
        }
    }
    Ok(copies)
}

#[test]
fn a_retried_write_names_the_version_at_which_it_took_effect() {
    for seed in seeds(200..201) {
        simulate(seed, retry);
    }
}

async fn retry(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_with(world, one_view_each).await?;
    let (env, home) = (cluster.env(), name("or"));
    let client = cluster.clients_everywhere().await?.remove(&home).context("a client")?;
    let log = cluster.log(&home)?;
    let mut answers = Vec::new();
    // The SDK sends again, then the api node, then the log node.
    for lost in ["api", "log", "leader"] {
        let datacenter =
            if lost == "leader" { checks::leader_datacenter(&client).await? } else { home.clone() };
        let role = if lost == "api" { Role::Api } else { Role::Log };
        let nodes = cluster.names_with(role, &datacenter);
        let is_over = Cell::new(false);
        let writers = (0..3 * ROUTES.len()).map(async |writer| {
            let (route, mut answers) = (ROUTES[writer % ROUTES.len()], Vec::new());
            env.sleep(ms(7 * writer as u64)).await;
            while !is_over.get() {
                let subject = format!("urn:{lost}:{route}:{writer}:{}", answers.len());
                answers.push((insert(&client, route, &subject).await?, subject));
            }
            anyhow::Ok(answers)
        });
        let fault = async {
            env.sleep(ms(400)).await;
            cluster.kill_nodes(&nodes, Loss::Unsynced).await;
            is_over.set(true);
        };
        let (written, ()) = future::join(future::try_join_all(writers), fault).await;
        answers.extend(written?.into_iter().flatten());
        cluster.return_datacenter(&datacenter).await?;
        // Clients and api nodes return to their own datacenter.
        for _ in 0..8 {
            env.sleep(seconds(5)).await;
            client.write(inserting(fact("urn:idle"))).await?;
        }
    }
    let copies = copies(&log, log.tail(true, env.now() + PATIENCE).await?.index).await?;
    let wrong = answers.iter().filter(|(version, subject)| copies[subject][0] != version.index);
    let wrong: Vec<_> = wrong
        .map(|(version, subject)| format!("{subject}: {version}, {:?}", copies[subject]))
        .collect();
    ensure!(wrong.is_empty(), "{wrong:#?}");
    let repeated: Vec<_> =
        answers.iter().map(|(_, subject)| subject).filter(|s| copies[*s].len() > 1).collect();
    println!("of {} writes, these are in the log twice: {repeated:?}", answers.len());
    ensure!(repeated.len() >= ROUTES.len(), "the faults have caused too few retries");

    // The program itself repeats a transaction.
    let (at, id) = client.new_id().await?;
    let transact = inserting(fact("urn:twice")).build(at.epoch, id, at.index, Vec::new());
    let first = client.transact(transact.clone(), false).await?.version;
    ensure!(client.transact(transact.clone(), false).await?.version == first);
    // And so does another process.
    let other = cluster.client_in(&home, ClientRole::Writer).await?;
    ensure!(other.transact(transact, false).await?.version == first);
    Ok(())
}
