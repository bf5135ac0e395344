//! The ways in which a change gets into the database.

use super::data::{Change, Facts, Query, Row, value};
use super::{Job, Worker};
use crate::check::Checker;
use crate::check::history::{Outcome, Read, Write};
use beam_client::{
    Builder, ClientError, Done, LoadError, LoadEvent, LoadOptions, Position, QueryResult, Session,
    Transaction, Version,
};
use beam_wire::{Code, Term};
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::Notify;

/// The timeout of a client, the patience of its loads, and the time after which it may drop a large
/// transaction.
const PATIENCE: Duration = Duration::from_secs(30);

/// For how long the SDK retries a part of a large transaction.
const PART_RETRIED_FOR: Duration = Duration::from_secs(300);

/// Returns whether it has succeeded.
pub(super) async fn write(worker: &Worker<'_>, job: Job) -> bool {
    let chance = &worker.chance;
    // An impatient client gives up while its write is under way.
    let limit = if chance.one_in(8) { chance.ms(10..=500) } else { worker.any_limit() };
    let client = worker.client.within(limit);
    match job {
        Job::Write => write_once(worker, limit).await.is_ok(),
        Job::Transact if chance.one_in(4) => transact_without_commit(worker, limit).await,
        Job::Update if chance.one_in(6) => update_nothing(worker, limit).await,
        Job::Update if chance.one_in(3) => super::open::transact(worker, limit).await,
        Job::Transact => {
            let (number, change) = (next_number(worker), Change::draw_sum(chance));
            let committing = async {
                Ok(client.transaction(|tx| attempt(worker, tx, number, &change)).await?.version)
            };
            record(worker, "a transaction", limit, number, &change, committing).await.is_ok()
        }
        Job::Update => {
            let (number, change) = (next_number(worker), Change::draw_any(chance));
            let committing = async { Ok(client.update(&change.sparql(number)).await?.version) };
            record(worker, "an update", limit, number, &change, committing).await.is_ok()
        }
        Job::Retry => retry_with_key(worker).await,
        Job::Bulk => bulk(worker).await,
        Job::Load => load(worker).await,
        Job::Trespass => trespass(worker).await,
        Job::Query | Job::Relay | Job::Session | Job::Watch | Job::Past => {
            unreachable!("{job:?} is not only a write")
        }
    }
}

/// Writes a few facts without conditions.
pub async fn write_once(worker: &Worker<'_>, limit: Duration) -> Result<Version, ClientError> {
    write_blind(worker, "a write", Change::draw_facts(&worker.chance, 12, false), limit).await
}

pub(super) async fn write_blind(
    worker: &Worker<'_>,
    what: &str,
    change: Change,
    limit: Duration,
) -> Result<Version, ClientError> {
    let number = next_number(worker);
    let client = worker.client.within(limit);
    record(worker, what, limit, number, &change, client.write(builder(number, &change))).await
}

/// A transaction that only reads, or that its program refuses. It gets no verdict, and must be as
/// good as a query of the latest version.
async fn transact_without_commit(worker: &Worker<'_>, limit: Duration) -> bool {
    enum Stop {
        Refused(QueryResult),
        Failed(ClientError),
    }
    impl From<ClientError> for Stop {
        fn from(error: ClientError) -> Stop {
            Stop::Failed(error)
        }
    }
    let is_refused = worker.chance.one_in(2);
    let attempt = |tx: Transaction| async move {
        let result = tx.query(&Query::Marks.sparql()).await?;
        if is_refused { Err(Stop::Refused(result)) } else { Ok(result) }
    };
    let reading = async {
        match worker
            .client
            .within(limit)
            .transaction(attempt)
            .await
            .map(|committed| committed.value)
        {
            Ok(result) | Err(Stop::Refused(result)) => Ok((result.version, result.rows)),
            Err(Stop::Failed(error)) => Err(error),
        }
    };
    record_as_latest(worker, "a transaction without writes", limit, Query::Marks, reading).await
}

/// An update that finds nothing to change. It gets no verdict either.
async fn update_nothing(worker: &Worker<'_>, limit: Duration) -> bool {
    let (client, absent) = (worker.client.within(limit), "urn:absent");
    let sparql = format!("DELETE WHERE {{ GRAPH ?g {{ <{absent}> ?p ?o }} }}");
    let updating = async { Ok((client.update(&sparql).await?.version, Vec::new())) };
    let query = Query::Subject(Term::Iri(absent.into()));
    record_as_latest(worker, "an update without changes", limit, query, updating).await
}

async fn record_as_latest(
    worker: &Worker<'_>,
    what: &str,
    limit: Duration,
    query: Query,
    reading: impl Future<Output = Result<(Version, Vec<Row>), ClientError>>,
) -> bool {
    let (call, Ok((version, rows))) = worker.call(what, limit, reading).await else { return false };
    let read = Read {
        call,
        query,
        position: Position::Latest,
        max_age: None,
        includes: Vec::new(),
        version,
        rows,
    };
    worker.site.history.borrow_mut().add_read(read);
    true
}

/// Writes in a session, whose client has this limit.
pub(super) async fn in_session(
    worker: &Worker<'_>,
    session: &Session,
    limit: Duration,
) -> Result<Version, ClientError> {
    let (number, chance) = (next_number(worker), &worker.chance);
    let way = chance.below(3);
    let change =
        if way == 0 { Change::draw_facts(chance, 4, false) } else { Change::draw_sum(chance) };
    let committing = async {
        match way {
            0 => session.write(builder(number, &change)).await,
            1 => Ok(session.update(&change.sparql(number)).await?.version),
            _ => Ok(session.transaction(|tx| attempt(worker, tx, number, &change)).await?.version),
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

pub(super) fn next_number(worker: &Worker<'_>) -> u64 {
    worker.site.history.borrow_mut().next_number()
}

/// For a change that reads nothing.
fn builder(number: u64, change: &Change) -> Builder {
    let (mut builder, (deletes, inserts)) = (Builder::new(), change.effect(number, &Facts::new()));
    deletes
        .into_iter()
        .for_each(|(fact, graph)| builder.delete(fact, graph).expect("it is a fact"));
    inserts
        .into_iter()
        .for_each(|(fact, graph)| builder.insert(fact, graph).expect("it is a fact"));
    builder
}

/// Reads each register of a sum with a query of its own, and writes the sum. The answers count even
/// if the attempt is not committed.
async fn attempt(
    worker: &Worker<'_>,
    tx: Transaction,
    number: u64,
    change: &Change,
) -> Result<(), ClientError> {
    let Change::Sum { of: [a, b], into } = *change else {
        unreachable!("transactions add registers")
    };
    let (mut read, mut position) = (Facts::new(), Position::Recent);
    for register in [a, b, into] {
        let (query, began) = (Query::Register(register), worker.site.recorder.now());
        let QueryResult { version, rows, .. } = tx.query(&query.sparql()).await?;
        read.extend(rows.iter().flatten().flatten().map(|term| value(register, term.clone())));
        let answer = Read {
            call: worker.ended(began),
            query,
            position,
            max_age: None,
            includes: Vec::new(),
            version,
            rows,
        };
        worker.site.history.borrow_mut().add_read(answer);
        position = Position::Exact(version);
    }
    let (deletes, inserts) = change.effect(number, &read);
    deletes.into_iter().try_for_each(|(fact, graph)| tx.delete(fact, graph))?;
    inserts.into_iter().try_for_each(|(fact, graph)| tx.insert(fact, graph))
}

/// Repeats a write with its key through the clients of any datacenters, as a program does after a
/// crash. It may also repeat it after a success.
async fn retry_with_key(worker: &Worker<'_>) -> bool {
    let Worker { site, chance, .. } = worker;
    let (_, Ok((_, id))) =
        worker.call("a new id", PATIENCE, worker.client.within(PATIENCE).new_id()).await
    else {
        return false;
    };
    let (number, change, began) =
        (next_number(worker), Change::draw_sum(chance), site.recorder.now());
    let mut write =
        Write { call: worker.ended(began), change: change.clone(), outcome: Outcome::Unknown };
    for _ in 0..8 {
        let limit = chance.ms(20..=3000);
        let client = worker.any_client().within(limit);
        let committing = async {
            if chance.one_in(2) {
                return Ok(client.update_as(id, &change.sparql(number)).await?.version);
            }
            Ok(match client.transaction_as(id, |tx| attempt(worker, tx, number, &change)).await? {
                Done::Now(committed) => committed.version,
                Done::Before(version) => version,
            })
        };
        let (_, Ok(version)) = worker.call("a write with a key", limit, committing).await else {
            continue;
        };
        match write.outcome {
            Outcome::Committed(first) if first.epoch == version.epoch && first != version => {
                site.recorder.violate(
                    Checker::ExactlyOnce,
                    format!("write {number} was acknowledged at {first}, and then at {version}"),
                );
            }
            Outcome::Committed(_) => {}
            _ => {
                write = Write {
                    call: worker.ended(began),
                    outcome: Outcome::Committed(version),
                    ..write
                }
            }
        }
        if chance.one_in(2) {
            break;
        }
    }
    let is_committed = matches!(write.outcome, Outcome::Committed(_));
    site.history.borrow_mut().writes.insert(number, write);
    is_committed
}

async fn bulk(worker: &Worker<'_>) -> bool {
    let Worker { site, chance, .. } = worker;
    let (number, change, began) =
        (next_number(worker), Change::draw_large(chance), site.recorder.now());
    let Change::Facts { clear, .. } = &change else { unreachable!("it was drawn so") };
    let (deletes, inserts) = change.effect(number, &Facts::new());
    let sending = async {
        let mut bulk = worker
            .in_time("the start of a large transaction", PATIENCE, worker.client.bulk())
            .await?;
        clear.iter().for_each(|graph| bulk.clear_graph(Some(graph)));
        for (is_insert, (fact, graph)) in deletes
            .into_iter()
            .map(|quad| (false, quad))
            .chain(inserts.into_iter().map(|quad| (true, quad)))
        {
            if is_insert {
                bulk.insert(fact, graph).await?
            } else {
                bulk.delete(fact, graph).await?
            }
            if chance.one_in(12) {
                worker
                    .in_time("a part of a large transaction", PART_RETRIED_FOR, bulk.flush())
                    .await?;
            }
        }
        Ok(bulk)
    };
    // Every other program waits for as long as the SDK takes.
    let drops_after = if number % 2 == 0 { PATIENCE } else { Duration::from_secs(86_400) };
    let outcome = match site.env.timeout(drops_after, sending).await {
        Ok(Ok(bulk)) => {
            let committing =
                worker.call("a large transaction", PART_RETRIED_FOR + PATIENCE, bulk.commit());
            site.env
                .timeout(drops_after, committing)
                .await
                .map_or(Outcome::Unknown, |(_, result)| outcome(&result))
        }
        Ok(Err(error)) => {
            worker.judge("a part of a large transaction", &error);
            Outcome::Failed(error.to_string())
        }
        Err(_) => Outcome::Failed("it was dropped before its commit".into()),
    };
    let is_committed = matches!(outcome, Outcome::Committed(_));
    site.history
        .borrow_mut()
        .writes
        .insert(number, Write { call: worker.ended(began), change, outcome });
    is_committed
}

async fn load(worker: &Worker<'_>) -> bool {
    let Worker { site, chance, .. } = worker;
    let began = site.recorder.now();
    let batches: Vec<_> = (0..chance.scaled(2..=30))
        .map(|_| (next_number(worker), Change::draw_facts(chance, 60, false)))
        .collect();
    let builders = futures::stream::iter(&batches);
    let builders = futures::StreamExt::map(builders, |(number, change)| {
        Ok::<_, Infallible>(builder(*number, change))
    });
    let options =
        LoadOptions::default().in_flight(chance.scaled(1..=16) as usize).patience(PATIENCE);
    let record = |batches: &[(u64, Change)], outcome: Outcome| {
        for (number, change) in batches {
            let write = Write {
                call: worker.ended(began),
                change: change.clone(),
                outcome: outcome.clone(),
            };
            site.history.borrow_mut().writes.insert(*number, write);
        }
    };
    let (mut acknowledged, commits) = (0, Notify::new());
    let report = |event: LoadEvent<'_>| {
        if let LoadEvent::Committed { loaded, complete } = event {
            let version = loaded.version.expect("a transaction is committed");
            record(&batches[acknowledged..complete as usize], Outcome::CommittedBy(version));
            acknowledged = complete as usize;
            commits.notify_one();
        }
    };
    // A load has no limit as a whole, but each transaction has. After a recovery, a query checks
    // that the earlier ones are kept: it is repeated with the same patience, and its last attempt
    // has the timeout.
    let each_in_time = async {
        loop {
            worker.in_time("a transaction of a load", 3 * PATIENCE, commits.notified()).await;
        }
    };
    let loaded = tokio::select! {
        biased;
        loaded = worker.client.load_with(builders, options, report) => loaded,
        never = each_in_time => never,
    };
    let has_succeeded = loaded.is_ok();
    let outcome_of_the_rest = match loaded {
        Ok(loaded) => Outcome::CommittedBy(loaded.version.expect("there were batches")),
        Err(LoadError::Write { error, .. }) => {
            worker.judge("a load", &error);
            Outcome::Unknown
        }
    };
    record(&batches[acknowledged..], outcome_of_the_rest);
    has_succeeded
}

/// Tries an update as a reader, and succeeds if that is denied. The reader has only the database
/// `default`, so the others may be said not to exist.
async fn trespass(worker: &Worker<'_>) -> bool {
    let (number, change, began) =
        (next_number(worker), Change::draw_any(&worker.chance), worker.site.recorder.now());
    let (limit, sparql) = (worker.any_limit(), change.sparql(number));
    let reader = worker.site.reader.database(worker.database.as_str()).within(limit);
    let result = worker.in_time("an update of a reader", limit, reader.update(&sparql)).await;
    let is_refusal = |error: &ClientError| match error.code() {
        Some(Code::Denied) => true,
        Some(Code::NoDatabase) => !worker.database.is_default(),
        _ => false,
    };
    if let Err(error) = &result
        && !is_refusal(error)
    {
        worker.judge("an update of a reader", error);
    }
    let outcome = Outcome::Failed("its client may only read".into());
    worker
        .site
        .history
        .borrow_mut()
        .writes
        .insert(number, Write { call: worker.ended(began), change, outcome });
    result.is_err_and(|error| is_refusal(&error))
}
