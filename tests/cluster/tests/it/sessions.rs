//! Guarantees about versions: a session never reads an older version than before, in any
//! datacenter, and an exact version always gives identical answers.

use anyhow::{Context, Result, ensure};
use beam_client::{Client, ClientError, Position, QueryResult, Version};
use beam_disk::sim::Loss;
use beam_server::local::checks;
use beam_tests::layouts::{one_partition, one_replica, standard};
use beam_tests::{SimCluster, all_finished, amount, ms, seconds, seeds, simulate};
use beam_wire::env::Env;
use beam_wire::env::sim::SimWorld;
use beam_wire::{ClientRole, Name, Role, Term};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

/// Queries that leave the order of their results open, wholly or in part.
const QUESTIONS: &[&str] = &[
    "SELECT * { ?s ?p ?o }",
    "SELECT ?thing ?rank { ?thing <urn:rank> ?rank } ORDER BY ?rank",
    "SELECT ?thing { ?thing <urn:rank> ?rank } LIMIT 7",
    "SELECT ?thing ?says { ?thing <urn:rank> ?rank ; <urn:says> ?says } LIMIT 5",
    "SELECT ?rank (COUNT(*) AS ?n) (SAMPLE(?thing) AS ?one) { ?thing <urn:rank> ?rank } GROUP BY \
     ?rank",
    "SELECT (GROUP_CONCAT(?thing) AS ?all) { ?thing <urn:rank> ?rank }",
    "SELECT DISTINCT ?p { ?s ?p ?o }",
    "SELECT ?thing (BNODE() AS ?new) (BNODE(\"x\") AS ?named) { ?thing <urn:rank> 3 }",
    "CONSTRUCT { ?thing <urn:has> [ <urn:rank> ?rank ; <urn:of> ?other ] } { ?thing <urn:rank> \
     ?rank ; <urn:near> ?other }",
    "DESCRIBE <urn:thing:3>",
    "SELECT ?a ?b { <urn:thing:1> <urn:near>+ ?a OPTIONAL { ?a <urn:gone> ?b } }",
];

async fn grow(client: &Client, from: u64, to: u64) -> Result<Version> {
    let mut last = None;
    for i in from..to {
        let update = format!(
            "DELETE {{ <urn:thing:{old}> <urn:rank> ?rank }} INSERT {{ <urn:thing:{i}> <urn:rank> \
             {} ; <urn:near> <urn:thing:{}>, [ <urn:of> {i} ] ; <urn:says> \"a text that is too \
             long to lie in an id, number {i}\" }} WHERE {{ OPTIONAL {{ <urn:thing:{old}> \
             <urn:rank> ?rank }} }}",
            i % 5,
            (i + 7) % 23,
            old = i.saturating_sub(9),
        );
        last = Some(client.update(&update).await?.version);
    }
    last.context("nothing was written")
}

/// The answer at an exact version, without its statistics.
async fn exactly(client: &Client, question: &str, at: Version) -> Result<QueryResult> {
    let answer = client
        .query_all(question, Position::Exact(at))
        .await
        .with_context(|| question.to_owned())?;
    ensure!(answer.version == at, "{question} at {at} was answered at version {}", answer.version);
    Ok(QueryResult { summary: Default::default(), ..answer })
}

/// Three datacenters answer an exact version while it is the newest, when newer ones exist, and
/// from other replicas: always the same rows in the same order, with the same blank nodes.
#[test]
fn an_exact_version_always_gives_identical_answers() {
    simulate(11, async |world| {
        let mut cluster = SimCluster::start_lossy(world, 0.001, standard).await?;
        let clients = cluster.clients().await?;
        let near = clients.values().next().context("a client")?;
        let at = grow(near, 0, 40).await?;
        let mut expected = Vec::new();
        for question in QUESTIONS {
            let answer = exactly(near, question, at).await?;
            ensure!(
                !answer.rows.is_empty() || !answer.triples.is_empty(),
                "{question} returned nothing"
            );
            expected.push(answer);
        }
        let same = async |when: &str, clients: &BTreeMap<Name, Client>| {
            for (place, client) in clients {
                for (question, expected) in QUESTIONS.iter().zip(&expected) {
                    let answer = exactly(client, question, at).await?;
                    ensure!(
                        answer == *expected,
                        "{when}, in {place}: {question}\n{answer:#?}\nexpected\n{expected:#?}"
                    );
                }
            }
            anyhow::Ok(())
        };
        same("as the newest version", &clients).await?;
        // Deletes some of the facts: views must tell the versions apart.
        grow(near, 40, 45).await?;
        same("as an old version", &clients).await?;
        cluster.kill_node("view-va-1a", Loss::Nothing).await;
        same("from another replica", &clients).await
    });
}

/// A client's preferred datacenter is lost at once. Its calls are hedged to others long before the
/// connections time out.
#[test]
fn clients_fail_over_within_seconds_when_their_datacenter_is_lost() {
    simulate(31, async |world| {
        let mut cluster = SimCluster::start_lossy(world, 0.001, one_replica).await?;
        let env = cluster.env();
        let clients = cluster.clients().await?;
        let datacenters = cluster.topology.datacenters.clone();
        // Not the leader's datacenter: an election would add its own delay.
        let led = checks::leader_datacenter(&clients[&datacenters[0]]).await?;
        let (lost, home) =
            match datacenters.iter().position(|d| *d == led).context("it is a datacenter")? {
                0 => (&datacenters[1], &datacenters[2]),
                _ => (&datacenters[0], &datacenters[1]),
            };
        let mut order = datacenters.clone();
        order.sort_by_key(|d| d != lost);
        let client = cluster.client(home, &order, ClientRole::Writer).await?;
        for _ in 0..20 {
            client.query_all("ASK { ?s ?p ?o }", Position::Recent).await?;
            client.update("INSERT DATA { <urn:a> <urn:is> 1 }").await?;
        }
        cluster.lose_datacenter(lost, Loss::Unsynced).await;
        let (mut read, mut wrote) = (Vec::new(), Vec::new());
        for number in 0..20 {
            let began = env.now();
            client.query_all("ASK { ?s ?p ?o }", Position::Recent).await?;
            read.push(env.now() - began);
            let began = env.now();
            client.update(&format!("INSERT DATA {{ <urn:b> <urn:is> {number} }}")).await?;
            wrote.push(env.now() - began);
        }
        println!("reads took {read:?}\nwrites took {wrote:?}");
        let slowest = |times: &[Duration]| times.iter().max().copied().unwrap_or_default();
        ensure!(slowest(&read) < ms(1500), "a read took {:?}", slowest(&read));
        ensure!(slowest(&wrote) < ms(2500), "a write took {:?}", slowest(&wrote));
        let slow = read.iter().chain(&wrote).filter(|took| **took > ms(600)).count();
        ensure!(slow <= 1, "{slow} calls took more than 600 ms");
        Ok(())
    });
}

/// What a session that moves between datacenters has seen.
struct Traveller {
    seen: Option<Version>,
    counted: i64,
}

/// Sessions move between datacenters while views and datacenters fail and a counter is incremented.
/// They never see it decrease, and always see their own increments.
#[test]
fn a_session_never_goes_back_in_any_datacenter() {
    for seed in seeds(20..21) {
        simulate(seed, travel);
    }
}

async fn travel(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start_lossy(world, 0.002, one_partition).await?;
    let env = cluster.env();
    let clients: Arc<Vec<Client>> = Arc::new(cluster.clients().await?.into_values().collect());
    let stop = Arc::new(AtomicBool::new(false));
    let (answers, failed) =
        (Arc::new(AtomicU64::new(0)), Arc::new(std::sync::Mutex::new(Vec::<String>::new())));
    let mut tasks = Vec::new();
    for _ in 0..4 {
        let (env, clients, stop) = (env.clone(), clients.clone(), stop.clone());
        let (answers, failed) = (answers.clone(), failed.clone());
        let travelling = async move {
            let mut traveller = Traveller { seen: None, counted: 0 };
            while !stop.load(Relaxed) {
                let client = &clients[env.random_below(clients.len())];
                match step(&env, client, &mut traveller).await {
                    Ok(answered) => drop(answers.fetch_add(u64::from(answered), Relaxed)),
                    Err(wrong) => {
                        return failed.lock().expect("not poisoned").push(wrong.to_string());
                    }
                }
            }
        };
        tasks.push(cluster.env().tasks().serve("traveller", travelling));
    }
    let datacenters = cluster.topology.datacenters.clone();
    for round in 0..amount(3, 6) {
        env.sleep(ms(700)).await;
        let victim = &datacenters[env.random_below(datacenters.len())];
        match round % 3 {
            0 => {
                cluster.cut_off(victim);
                env.sleep(ms(2500)).await;
                cluster.heal();
            }
            1 => {
                cluster.lose_datacenter(victim, Loss::Unsynced).await;
                env.sleep(ms(1500)).await;
                cluster.return_datacenter(victim).await?;
            }
            _ => {
                let views = cluster.names_with(Role::View, victim);
                let view = &views[env.random_below(views.len())];
                cluster.kill_node(view, Loss::Nothing).await;
                env.sleep(ms(500)).await;
                cluster.start_node(view).await?;
            }
        }
    }
    env.sleep(seconds(3)).await;
    stop.store(true, Relaxed);
    all_finished(&tasks).await?;
    let failed = failed.lock().expect("not poisoned");
    ensure!(failed.is_empty(), "{failed:?}");
    let answers = answers.load(Relaxed);
    println!("{answers} answers");
    ensure!(answers > 100, "only {answers} answers");
    Ok(())
}

/// The answer, or none if the call failed with a retryable error, as it may during faults.
fn answered<T>(outcome: Result<T, ClientError>) -> Result<Option<T>> {
    match outcome {
        Ok(answer) => Ok(Some(answer)),
        Err(error) if error.is_retryable() => Ok(None),
        Err(ClientError::OutcomeUnknown { .. }) => Ok(None),
        Err(error) => Err(error).context("during faults"),
    }
}

/// Reads or increments the counter. Returns whether there was an answer.
async fn step(env: &Env, client: &Client, traveller: &mut Traveller) -> Result<bool> {
    let session = match traveller.seen {
        Some(seen) => client.session_from(seen),
        None => client.session(),
    };
    if env.random_below(4) == 0 {
        let counts = "DELETE { <urn:counter> <urn:is> ?n } INSERT { <urn:counter> <urn:is> ?next \
                      } WHERE { OPTIONAL { <urn:counter> <urn:is> ?n } BIND(COALESCE(?n, 0) + 1 \
                      AS ?next) }";
        let Some(outcome) = answered(session.update(counts).await)? else { return Ok(false) };
        ensure!(
            traveller.seen.is_none_or(|seen| seen < outcome.version),
            "a write has the older version {}",
            outcome.version
        );
        // This session has seen at least one less.
        traveller.counted += 1;
    } else {
        let question = "SELECT ?n { <urn:counter> <urn:is> ?n }";
        let Some(answer) = answered(session.query_all(question).await)? else { return Ok(false) };
        let counted = match answer.rows.first().map(Vec::as_slice) {
            None => 0,
            Some([Some(Term::Literal { lexical, .. })]) => lexical.parse()?,
            other => anyhow::bail!("the counter is {other:?}"),
        };
        ensure!(
            traveller.seen.is_none_or(|seen| seen <= answer.version)
                && counted >= traveller.counted,
            "the counter was {counted} at {}, after it had been {2} at {1:?}",
            answer.version,
            traveller.seen,
            traveller.counted
        );
        traveller.counted = counted;
    }
    traveller.seen = session.seen();
    Ok(true)
}
