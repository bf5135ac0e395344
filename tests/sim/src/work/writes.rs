//! The ways in which a change gets into the database.

use super::data::{Change, Facts, Query, value};
use super::{Job, Worker};
use crate::check::Checker;
use crate::check::history::{Outcome, Write};
use beam_client::{Builder, ClientError, Done, LoadError, LoadOptions, Session, Transaction, Version};
use beam_wire::Code;
use std::convert::Infallible;
use std::time::Duration;

/// The parts of a large transaction and the batches of a load are retried for minutes. These clients give up sooner.
const PATIENCE: Duration = Duration::from_secs(30);

pub(super) async fn write(worker: &Worker<'_>, job: Job) {
    let chance = &worker.chance;
    // An impatient client gives up while its write is under way.
    let limit = if chance.one_in(8) { chance.ms(10..=500) } else { worker.any_limit() };
    let client = worker.client.within(limit);
    match job {
        Job::Write => drop(write_once(worker, limit).await),
        Job::Transact => {
            let (number, change) = (next_number(worker), Change::draw_sum(chance));
            let committing = async { Ok(client.transaction(|tx| attempt(tx, number, &change)).await?.version) };
            drop(record(worker, "a transaction", limit, number, &change, committing).await);
        }
        Job::Update => {
            let (number, change) = (next_number(worker), Change::draw_any(chance));
            let committing = async { Ok(client.update(&change.sparql(number)).await?.version) };
            drop(record(worker, "an update", limit, number, &change, committing).await);
        }
        Job::Retry => retry_with_key(worker).await,
        Job::Bulk => bulk(worker).await,
        Job::Load => load(worker).await,
        Job::Trespass => trespass(worker).await,
        Job::Query | Job::Relay | Job::Session | Job::Watch => unreachable!("{job:?} is not only a write"),
    }
}

/// Writes a few facts without conditions.
pub async fn write_once(worker: &Worker<'_>, limit: Duration) -> Result<Version, ClientError> {
    let (number, change) = (next_number(worker), Change::draw_facts(&worker.chance, 12, false));
    let client = worker.client.within(limit);
    record(worker, "a write", limit, number, &change, client.write(builder(number, &change))).await
}

/// Writes in a session, whose client has this limit.
pub(super) async fn in_session(
    worker: &Worker<'_>,
    session: &Session,
    limit: Duration,
) -> Result<Version, ClientError> {
    let (number, chance) = (next_number(worker), &worker.chance);
    let way = chance.below(3);
    let change = if way == 0 { Change::draw_facts(chance, 4, false) } else { Change::draw_sum(chance) };
    let committing = async {
        match way {
            0 => session.write(builder(number, &change)).await,
            1 => Ok(session.update(&change.sparql(number)).await?.version),
            _ => Ok(session.transaction(|tx| attempt(tx, number, &change)).await?.version),
        }
    };
    record(worker, "a write of a session", limit, number, &change, committing).await
}

async fn record(
    worker: &Worker<'_>,
    what: &str,
    limit: Duration,
    number: u64,
    change: &Change,
    committing: impl Future<Output = Result<Version, ClientError>>,
) -> Result<Version, ClientError> {
    let (call, result) = worker.call(what, limit, committing).await;
    worker
        .site
        .history
        .borrow_mut()
        .writes
        .insert(number, Write { call, change: change.clone(), outcome: outcome(&result) });
    result
}

fn outcome(result: &Result<Version, ClientError>) -> Outcome {
    match result {
        Ok(version) => Outcome::Committed(*version),
        Err(ClientError::OutcomeUnknown { .. }) => Outcome::Unknown,
        Err(error) => Outcome::Failed(error.to_string()),
    }
}

fn next_number(worker: &Worker<'_>) -> u64 {
    worker.site.history.borrow_mut().next_number()
}

/// For a change that reads nothing.
fn builder(number: u64, change: &Change) -> Builder {
    let (mut builder, (deletes, inserts)) = (Builder::new(), change.effect(number, &Facts::new()));
    deletes.into_iter().for_each(|(fact, graph)| builder.delete(fact, graph).expect("it is a fact"));
    inserts.into_iter().for_each(|(fact, graph)| builder.insert(fact, graph).expect("it is a fact"));
    builder
}

/// Reads each register of a sum with a query of its own, and writes the sum.
async fn attempt(tx: Transaction, number: u64, change: &Change) -> Result<(), ClientError> {
    let Change::Sum { of: [a, b], into } = *change else { unreachable!("transactions add registers") };
    let mut read = Facts::new();
    for register in [a, b, into] {
        let rows = tx.query(&Query::Register(register).sparql()).await?.rows;
        read.extend(rows.into_iter().flatten().flatten().map(|term| value(register, term)));
    }
    let (deletes, inserts) = change.effect(number, &read);
    deletes.into_iter().try_for_each(|(fact, graph)| tx.delete(fact, graph))?;
    inserts.into_iter().try_for_each(|(fact, graph)| tx.insert(fact, graph))
}

/// Repeats a write with its key through the clients of any datacenters, as a program does after a crash. It may also repeat it after
/// a success.
async fn retry_with_key(worker: &Worker<'_>) {
    let Worker { site, chance, .. } = worker;
    let (_, Ok((_, id))) = worker.call("a new id", PATIENCE, worker.client.within(PATIENCE).new_id()).await else {
        return;
    };
    let (number, change, began) = (next_number(worker), Change::draw_sum(chance), site.recorder.now());
    let mut write = Write { call: worker.ended(began), change: change.clone(), outcome: Outcome::Unknown };
    for _ in 0..8 {
        let limit = chance.ms(20..=3000);
        let client = chance.pick(&site.clients).1.within(limit);
        let committing = async {
            if chance.one_in(2) {
                return Ok(client.update_as(id, &change.sparql(number)).await?.version);
            }
            Ok(match client.transaction_as(id, |tx| attempt(tx, number, &change)).await? {
                Done::Now(committed) => committed.version,
                Done::Before(version) => version,
            })
        };
        let (_, Ok(version)) = worker.call("a write with a key", limit, committing).await else { continue };
        match write.outcome {
            Outcome::Committed(first) if first.epoch == version.epoch && first != version => {
                site.recorder.violate(
                    Checker::ExactlyOnce,
                    format!("write {number} was acknowledged at {first}, and then at {version}"),
                );
            }
            Outcome::Committed(_) => {}
            _ => write = Write { call: worker.ended(began), outcome: Outcome::Committed(version), ..write },
        }
        if chance.one_in(2) {
            break;
        }
    }
    site.history.borrow_mut().writes.insert(number, write);
}

async fn bulk(worker: &Worker<'_>) {
    let Worker { site, chance, .. } = worker;
    let (number, change, began) = (next_number(worker), Change::draw_facts(chance, 150, true), site.recorder.now());
    let Change::Facts { clear, .. } = &change else { unreachable!("it was drawn so") };
    let (deletes, inserts) = change.effect(number, &Facts::new());
    let committing = async {
        let mut bulk = worker.client.bulk().await?;
        clear.iter().for_each(|graph| bulk.clear_graph(Some(graph)));
        for (is_insert, (fact, graph)) in
            deletes.into_iter().map(|quad| (false, quad)).chain(inserts.into_iter().map(|quad| (true, quad)))
        {
            if is_insert {
                bulk.insert(fact, graph).await?
            } else {
                bulk.delete(fact, graph).await?
            }
            if chance.one_in(30) {
                bulk.flush().await?;
            }
        }
        Ok(bulk)
    };
    let outcome = match site.env.timeout(PATIENCE, committing).await {
        Ok(Ok(bulk)) => match site.env.timeout(PATIENCE, bulk.commit()).await {
            Ok(result) => outcome(&result.inspect_err(|error| worker.judge("a large transaction", error))),
            Err(_) => Outcome::Unknown,
        },
        Ok(Err(error)) => {
            worker.judge("a part of a large transaction", &error);
            Outcome::Failed(error.to_string())
        }
        Err(_) => Outcome::Failed("it was dropped before its commit".into()),
    };
    site.history.borrow_mut().writes.insert(number, Write { call: worker.ended(began), change, outcome });
}

async fn load(worker: &Worker<'_>) {
    let Worker { site, chance, .. } = worker;
    let began = site.recorder.now();
    let batches: Vec<_> =
        (0..chance.scaled(2..=30)).map(|_| (next_number(worker), Change::draw_facts(chance, 60, false))).collect();
    let builders = futures::stream::iter(&batches);
    let builders = futures::StreamExt::map(builders, |(number, change)| Ok::<_, Infallible>(builder(*number, change)));
    let options = LoadOptions::default().in_flight(chance.scaled(1..=16) as usize).patience(PATIENCE);
    let outcome = match worker.client.load_with(builders, options, |_| {}).await {
        Ok(loaded) => Outcome::CommittedBy(loaded.version.expect("there were batches")),
        Err(LoadError::Write { error, .. }) => {
            worker.judge("a load", &error);
            Outcome::Unknown
        }
    };
    for (number, change) in batches {
        site.history
            .borrow_mut()
            .writes
            .insert(number, Write { call: worker.ended(began), change, outcome: outcome.clone() });
    }
}

async fn trespass(worker: &Worker<'_>) {
    let (number, change, began) = (next_number(worker), Change::draw_any(&worker.chance), worker.site.recorder.now());
    let result = worker.site.reader.within(worker.any_limit()).update(&change.sparql(number)).await;
    if let Err(error) = &result
        && error.code() != Some(Code::Denied)
    {
        worker.judge("an update of a reader", error);
    }
    let outcome = Outcome::Failed("its client may only read".into());
    worker.site.history.borrow_mut().writes.insert(number, Write { call: worker.ended(began), change, outcome });
}
