//! Queries, sessions and watches.

use super::data::Query;
use super::{Job, Worker, writes};
use crate::check::history::{Changes, Read};
use crate::check::{Checker, Seen};
use crate::operator::repair;
use beam_client::{ClientError, LogIndex, Position, QueryResult, Version, Watch};
use beam_wire::message::log::Place;
use std::time::Duration;

/// In a healthy cluster, a watch that lags advances within this time. It need not catch up: for
/// each large transaction it compares two copies of the database, which takes a slow machine with
/// tiny slices many seconds.
const ADVANCES_WITHIN: Duration = Duration::from_secs(120);

/// A query at any position. An earlier version is one that some client has seen, or lies shortly
/// before it.
pub(super) async fn query(worker: &Worker<'_>) -> bool {
    let (chance, limit) = (&worker.chance, worker.any_limit());
    let newest = worker.site.history.borrow().newest;
    let earlier = |seen: Version| Version {
        index: LogIndex(seen.index.0.saturating_sub(chance.scaled(1..=100) - 1).max(1)),
        ..seen
    };
    let position = match (chance.below(8), newest) {
        (0, _) => Position::Recent,
        (1, Some(seen)) => Position::AtLeast(seen),
        (2 | 3, Some(seen)) => Position::Exact(earlier(seen)),
        _ => Position::Latest,
    };
    if let Position::Exact(version) = position {
        worker.depends_on(version);
    }
    let is_bounded =
        matches!(position, Position::Recent | Position::AtLeast(_)) && chance.one_in(2);
    let max_age = is_bounded.then(|| chance.ms(10..=1000));

    let (query, client) = (Query::draw(chance), worker.client.within(limit));
    let client = max_age.map_or(client.clone(), |max_age| client.with_max_age(max_age));
    let wanted = Wanted { max_age, ..Wanted::at(position) };
    let answered =
        record(worker, limit, &query, wanted, client.query_all(&query.sparql(), position)).await;
    let Ok(version) = answered else { return false };
    match position {
        _ if is_bounded => worker.site.recorder.count(Seen::AnsweredWithinAge),
        Position::Recent => worker.site.recorder.count(Seen::AnsweredRecent),
        Position::AtLeast(_) => worker.site.recorder.count(Seen::AnsweredAtLeast),
        Position::Exact(_) if Some(version) < newest => {
            worker.site.recorder.count(Seen::AnsweredInThePast)
        }
        Position::Exact(_) | Position::Latest => {}
    }
    true
}

/// A stale answer shows only if its query began after a newer write had ended. Independent programs
/// rarely follow each other so closely.
pub(super) async fn relay(worker: &Worker<'_>) -> bool {
    let (limit, client) = (worker.any_limit(), worker.any_client());
    let read = async || {
        let (query, client) = (Query::Register(0), client.within(limit));
        let sparql = query.sparql();
        record(
            worker,
            limit,
            &query,
            Wanted::at(Position::Latest),
            client.query_all(&sparql, Position::Latest),
        )
        .await
    };
    let write_and_read =
        async { writes::write_once(worker, limit).await.is_ok() && read().await.is_ok() };
    tokio::join!(biased; read(), write_and_read).1
}

pub async fn read_latest(
    worker: &Worker<'_>,
    query: Query,
    limit: Duration,
) -> Result<Version, ClientError> {
    let client = worker.client.within(limit);
    record(
        worker,
        limit,
        &query,
        Wanted::at(Position::Latest),
        client.query_all(&query.sparql(), Position::Latest),
    )
    .await
}

/// What the version of an answer must satisfy.
struct Wanted {
    position: Position,
    max_age: Option<Duration>,
    /// The versions that it must include, besides that of its position.
    includes: Vec<Version>,
}

impl Wanted {
    fn at(position: Position) -> Wanted {
        Wanted { position, max_age: None, includes: Vec::new() }
    }
}

async fn record(
    worker: &Worker<'_>,
    limit: Duration,
    query: &Query,
    Wanted { position, max_age, includes }: Wanted,
    asking: impl Future<Output = Result<QueryResult, ClientError>>,
) -> Result<Version, ClientError> {
    let (call, result) = worker.call("a query", limit, asking).await;
    let QueryResult { version, rows, .. } = result?;
    let read = Read { call, query: query.clone(), position, max_age, includes, version, rows };
    worker.site.history.borrow_mut().add_read(read);
    Ok(version)
}

/// Reads and writes in a session, which now and then moves to another datacenter and another
/// database.
pub(super) async fn in_sessions(worker: &mut Worker<'_>) {
    let site = worker.site;
    let mut limit = worker.any_limit();
    let mut session = worker.client.within(limit).session();
    // The newest version of each epoch that the session has read or written.
    let mut seen: Vec<Version> = Vec::new();
    while worker.goes_on().await {
        let moves =
            |place: &Place| worker.chance.one_in(4) && Some(place.version) == session.seen();
        if let Some(place) = session.place().filter(moves) {
            worker.enter_any();
            limit = worker.any_limit();
            session = worker.any_client().within(limit).resume_session(place);
        }
        if worker.chance.one_in(2) {
            seen.extend(writes::in_session(worker, &session, limit).await.ok());
        }
        let query = Query::draw(&worker.chance);
        let wanted = Wanted { includes: seen.clone(), ..Wanted::at(Position::Recent) };
        match record(worker, limit, &query, wanted, session.query_all(&query.sparql())).await {
            Ok(version) => {
                site.recorder.count(Job::Session);
                seen.push(version);
            }
            Err(ClientError::EpochChanged { .. }) => {
                site.recorder.count(Seen::SessionLostItsVersion);
                session.forget();
                seen.clear();
            }
            Err(_) => {}
        }
        seen.sort_by(|a, b| b.cmp(a));
        seen.dedup_by_key(|version| version.epoch);
    }
}

/// Follows all changes. The program cancels its calls, stops, and resumes elsewhere. If its place
/// is gone, it starts from the newest.
pub(super) async fn watch(worker: &mut Worker<'_>) {
    while worker.goes_on().await {
        worker.enter_any();
        let Ok(after) = read_latest(worker, Query::Marks, worker.any_limit()).await else {
            continue;
        };
        if let Err(error) = follow(worker, after).await {
            worker.judge("a watch", &error);
        }
    }
}

/// Ends with an error that is final, or when the work is over and the watch has had time to catch
/// up.
async fn follow(worker: &Worker<'_>, mut after: Version) -> Result<(), ClientError> {
    let Worker { site, chance, .. } = worker;
    let mut watch = worker.client.watch(after);
    while !site.is_work_over.get() {
        if !next_changes(worker, &mut watch, &mut after).await? && chance.one_in(20) {
            let place = watch.place();
            watch = worker.any_client().resume_watch(place);
            site.env.sleep(chance.ms(10..=5000)).await;
        }
    }
    let (newest, reached) = (site.history.borrow().newest, watch.reached());
    let Some(newest) = newest.filter(|newest| reached < *newest) else { return Ok(()) };
    let give_up = site.env.now() + ADVANCES_WITHIN;
    let catching_up = async {
        while watch.reached() < newest && site.env.now() < give_up {
            next_changes(worker, &mut watch, &mut after).await?;
        }
        Ok::<_, ClientError>(())
    };
    repair::with_fast_machines_at_last(site, catching_up).await?;
    if watch.reached() == reached {
        let text =
            format!("{}: a watch stays at {reached}, although there is {newest}", worker.name);
        site.recorder.violate(Checker::Healing, text);
    }
    Ok(())
}

/// Records the change set that follows the version `after`. Returns false if the program has
/// cancelled the call.
async fn next_changes(
    worker: &Worker<'_>,
    watch: &mut Watch,
    after: &mut Version,
) -> Result<bool, ClientError> {
    let Worker { site, chance, .. } = worker;
    let began = site.recorder.now();
    match site.env.timeout(chance.ms(100..=3000), watch.next()).await {
        Ok(Ok(set)) => {
            site.recorder.count(Job::Watch);
            let after = std::mem::replace(after, set.version);
            site.history.borrow_mut().changes.push(Changes {
                call: worker.ended(began),
                after,
                set,
            });
            Ok(true)
        }
        Ok(Err(error)) if error.is_retryable() => Ok(true),
        Ok(Err(error)) => Err(error),
        Err(_) => Ok(false),
    }
}
