//! Concurrent transactions during node failures, partitions and client crashes: bank transfers, unique names, on-call shifts (write
//! skew), appends to lists, and documents that large transactions replace as a whole. Each kind has its own invariant, and every answer
//! must match a reference model of the log.

use anyhow::{Context, Result, ensure};
use beam_client::{Builder, Client, ClientError, Done, Position, Transaction};
use beam_disk::sim::Loss;
use beam_testbed::eventually;
use beam_tests::appends::{self, Append, Ended};
use beam_tests::model::{self, Answer, Asked, Model};
use beam_tests::{SimCluster, all_finished, seeds, with_large_stack};
use beam_wire::env::sim::SimWorld;
use beam_wire::env::{Env, Task};
use beam_wire::{Code, Term, TransactionId, Version};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
const ACCOUNTS: usize = 5;
const MONEY: i64 = 100;
const NAMES: usize = 4;
const SHIFTS: usize = 2;
const LISTS: usize = 3;
const PAGES: usize = 7;

fn ms(ms: usize) -> Duration {
    Duration::from_millis(ms as u64)
}

fn iri(text: impl AsRef<str>) -> Term {
    Term::Iri(format!("urn:{}", text.as_ref()))
}

fn number(n: i64) -> Term {
    Term::Literal { lexical: n.to_string(), datatype: "http://www.w3.org/2001/XMLSchema#integer".to_owned() }
}

/// State and results that all clients share.
struct Story {
    env: Env,
    began: tokio::time::Instant,
    stop: AtomicBool,
    answers: Mutex<Vec<Answer>>,
    appends: Mutex<Vec<Append>>,
    /// Each transaction with the version at which it committed, or none if it was aborted.
    outcomes: Mutex<Vec<(TransactionId, Option<Version>)>>,
    wrong: Mutex<Vec<String>>,
    committed: AtomicU64,
    again: AtomicU64,
    before: AtomicU64,
    unknown: AtomicU64,
}

/// Why an attempt stops.
#[derive(Debug, thiserror::Error)]
enum Stopped {
    #[error("nothing to do: {0}")]
    Nothing(&'static str),
    #[error(transparent)]
    Client(#[from] ClientError),
}

impl Story {
    fn new(env: &Env) -> Arc<Story> {
        Arc::new(Story {
            env: env.clone(),
            began: env.now(),
            stop: AtomicBool::new(false),
            answers: Mutex::default(),
            appends: Mutex::default(),
            outcomes: Mutex::default(),
            wrong: Mutex::default(),
            committed: AtomicU64::new(0),
            again: AtomicU64::new(0),
            before: AtomicU64::new(0),
            unknown: AtomicU64::new(0),
        })
    }

    fn now(&self) -> Duration {
        self.env.now() - self.began
    }

    fn wrong(&self, what: impl Into<String>) {
        self.wrong.lock().unwrap().push(what.into());
    }

    /// Reads in a transaction, and records the answer.
    async fn read(&self, tx: &Transaction, asked: Asked) -> Result<Vec<Vec<Term>>, ClientError> {
        let found = tx.query(&asked.sparql()).await?;
        let rows = model::rows(&found.rows);
        self.answers.lock().unwrap().push(Answer { version: found.version, asked, rows });
        Ok(found.rows.into_iter().map(|row| row.into_iter().flatten().collect()).collect())
    }

    /// Runs a transaction until its outcome is known. At random, the client stops in the middle, and another continues with the same
    /// id. Returns whether it committed; with an id, it has an entry even if it writes nothing.
    async fn once<F, Fut>(&self, client: &Client, attempt: F) -> bool
    where
        F: Fn(Transaction) -> Fut,
        Fut: Future<Output = Result<(), Stopped>>,
    {
        let id = loop {
            match client.new_id().await {
                Ok((_, id)) => break id,
                Err(_) => self.env.sleep(ms(100)).await,
            }
        };
        let mut was_interrupted = false;
        loop {
            let mut patience = PATIENCE;
            if self.env.random_below(3) == 0 {
                patience = ms(self.env.random_below(600));
            }
            let made = self.env.timeout(patience, client.transaction_as(id, &attempt)).await;
            let done = match made {
                Ok(Ok(Done::Now(done))) => {
                    self.again.fetch_add(u64::from(done.attempts - 1), Relaxed);
                    Some(done.version)
                }
                Ok(Ok(Done::Before(version))) => {
                    self.before.fetch_add(1, Relaxed);
                    Some(version)
                }
                // An earlier attempt may still be in flight.
                Ok(Err(Stopped::Nothing(_))) if was_interrupted => return false,
                Ok(Err(Stopped::Nothing(_))) => None,
                Ok(Err(Stopped::Client(error))) if !self.is_expected(&error) => return false,
                Ok(Err(Stopped::Client(_))) | Err(_) => {
                    was_interrupted = true;
                    self.env.sleep(ms(50)).await;
                    continue;
                }
            };
            self.outcomes.lock().unwrap().push((id, done));
            self.committed.fetch_add(u64::from(done.is_some()), Relaxed);
            return done.is_some();
        }
    }

    /// Whether the error is retryable or an unknown outcome. Others fail the test.
    fn is_expected(&self, error: &ClientError) -> bool {
        let is_expected = error.is_retryable() || matches!(error, ClientError::OutcomeUnknown { .. });
        if !is_expected {
            self.wrong(format!("{error}"));
        }
        is_expected
    }
}

fn lexical(term: &Term) -> String {
    match term {
        Term::Literal { lexical, .. } => lexical.clone(),
        Term::Iri(text) => text.clone(),
        other => panic!("unexpected term {other:?}"),
    }
}

/// Moves money between two accounts.
async fn transfer(story: Arc<Story>, client: Client) {
    while !story.stop.load(Relaxed) {
        let from = story.env.random_below(ACCOUNTS);
        let to = (from + 1 + story.env.random_below(ACCOUNTS - 1)) % ACCOUNTS;
        let amount = 1 + story.env.random_below(30) as i64;
        let attempt = |tx: Transaction| {
            let story = &story;
            async move {
                let mut balances = Vec::new();
                for account in [from, to] {
                    let asked = Asked::Objects(iri(format!("account:{account}")), iri("balance"));
                    let rows = story.read(&tx, asked).await?;
                    let [row] = &rows[..] else {
                        story.wrong(format!("account {account} has the balances {rows:?}"));
                        return Err(Stopped::Nothing("invalid balance"));
                    };
                    balances.push(lexical(&row[0]).parse::<i64>().unwrap());
                }
                if balances[0] < amount {
                    return Err(Stopped::Nothing("not enough money"));
                }
                let new = [balances[0] - amount, balances[1] + amount];
                for ((account, old), new) in [from, to].into_iter().zip(balances).zip(new) {
                    let account = iri(format!("account:{account}"));
                    tx.delete([account.clone(), iri("balance"), number(old)], None)?;
                    tx.insert([account, iri("balance"), number(new)], None)?;
                }
                Ok(())
            }
        };
        story.once(&client, attempt).await;
    }
}

/// Claims a free name, or releases a taken one.
async fn claim(story: Arc<Story>, client: Client, client_number: usize) {
    for turn in 0.. {
        if story.stop.load(Relaxed) {
            return;
        }
        let name = Term::string(format!("name {}", story.env.random_below(NAMES)));
        let user = iri(format!("user:{client_number}:{turn}"));
        let attempt = |tx: Transaction| {
            let (story, name, user) = (&story, name.clone(), user.clone());
            async move {
                let holders = story.read(&tx, Asked::Subjects(iri("name"), name.clone())).await?;
                if holders.is_empty() {
                    tx.insert([user, iri("name"), name.clone()], None)?;
                }
                for holder in holders {
                    tx.delete([holder[0].clone(), iri("name"), name.clone()], None)?;
                }
                Ok(())
            }
        };
        story.once(&client, attempt).await;
        story.env.sleep(ms(story.env.random_below(50))).await;
    }
}

/// A doctor leaves a shift if the other one is on call, or returns to it.
async fn leave(story: Arc<Story>, client: Client) {
    while !story.stop.load(Relaxed) {
        let (shift, me) = (story.env.random_below(SHIFTS), story.env.random_below(2));
        let doctor = |n: usize| iri(format!("doctor:{shift}:{n}"));
        let attempt = |tx: Transaction| {
            let (story, mine, others) = (&story, doctor(me), doctor(1 - me));
            async move {
                let on_call = |doctor: Term| Asked::Objects(doctor, iri("on-call"));
                let here = [mine.clone(), iri("on-call"), number(shift as i64)];
                if story.read(&tx, on_call(mine)).await?.is_empty() {
                    tx.insert(here, None)?;
                } else if !story.read(&tx, on_call(others)).await?.is_empty() {
                    tx.delete(here, None)?;
                } else {
                    return Err(Stopped::Nothing("the other doctor is off"));
                }
                Ok(())
            }
        };
        story.once(&client, attempt).await;
    }
}

/// The values of a list in order. Each element starts with its position.
fn in_order(story: &Story, list: usize, rows: &[Vec<Term>]) -> Vec<String> {
    let mut elements: Vec<(usize, String)> = Vec::new();
    for row in rows {
        let text = lexical(&row[0]);
        let (place, value) = text.split_once(' ').expect("elements start with a position");
        elements.push((place.parse().unwrap(), value.to_owned()));
    }
    elements.sort_unstable();
    if elements.iter().enumerate().any(|(n, (place, _))| n != *place) {
        story.wrong(format!("list {list} has the elements {elements:?}"));
    }
    elements.into_iter().map(|(_, value)| value).collect()
}

/// Reads one or two lists, and appends to some of them.
async fn append(story: Arc<Story>, client: Client, client_number: usize) {
    for turn in 0.. {
        if story.stop.load(Relaxed) {
            return;
        }
        let first = story.env.random_below(LISTS);
        let lists = [first, (first + 1) % LISTS];
        let lists = &lists[..1 + story.env.random_below(2)];
        let appends: Vec<bool> = lists.iter().map(|_| story.env.random_below(4) > 0).collect();
        let value = format!("{client_number}-{turn}");
        let read = Mutex::new(BTreeMap::new());
        let attempt = |tx: Transaction| {
            let (story, read, value, appends) = (&story, &read, &value, &appends);
            async move {
                read.lock().unwrap().clear();
                for (list, appends) in lists.iter().zip(appends) {
                    let subject = iri(format!("list:{list}"));
                    let rows = story.read(&tx, Asked::Objects(subject.clone(), iri("holds"))).await?;
                    let values = in_order(story, *list, &rows);
                    if *appends {
                        let element = Term::string(format!("{} {value}", values.len()));
                        tx.insert([subject, iri("holds"), element], None)?;
                    }
                    read.lock().unwrap().insert(*list as u64, values);
                }
                Ok(())
            }
        };
        let began = story.now();
        let (ended, known) = if turn % 3 > 0 {
            let before = story.before.load(Relaxed);
            let done = story.once(&client, attempt).await;
            let ended = if done { Ended::Committed(story.now()) } else { Ended::Aborted };
            // If an earlier attempt committed, its reads are unknown.
            (ended, story.before.load(Relaxed) == before)
        } else {
            match client.transaction(attempt).await {
                Ok(done) => {
                    story.again.fetch_add(u64::from(done.attempts - 1), Relaxed);
                    story.committed.fetch_add(1, Relaxed);
                    (Ended::Committed(story.now()), true)
                }
                Err(Stopped::Client(ClientError::OutcomeUnknown { .. })) => {
                    story.unknown.fetch_add(1, Relaxed);
                    (Ended::Unknown, true)
                }
                Err(Stopped::Client(error)) => {
                    story.is_expected(&error);
                    (Ended::Aborted, false)
                }
                Err(Stopped::Nothing(_)) => (Ended::Aborted, false),
            }
        };
        let read = if known { read.into_inner().unwrap() } else { BTreeMap::new() };
        let appended = lists.iter().zip(&appends).filter(|(_, appends)| **appends);
        let appended = appended.map(|(list, _)| (*list as u64, value.clone())).collect();
        story.appends.lock().unwrap().push(Append { began, ended, read, appended });
    }
}

/// Replaces a document: a graph that is cleared and filled again by a transaction of several entries.
async fn publish(story: Arc<Story>, client: Client, client_number: usize) {
    let document = iri("document");
    for edition in 0.. {
        story.env.sleep(ms(500 + story.env.random_below(2000))).await;
        if story.stop.load(Relaxed) {
            return;
        }
        let publishing = async {
            let mut bulk = client.bulk().await?;
            bulk.clear_graph(Some(&document));
            for page in 0..PAGES {
                let edition = number((edition * 100 + client_number) as i64);
                bulk.insert([iri(format!("page:{page}")), iri("edition"), edition], Some(document.clone())).await?;
                if story.env.random_below(2) == 0 {
                    bulk.flush().await?;
                }
            }
            bulk.commit().await
        };
        if let Err(error) = publishing.await {
            story.is_expected(&error);
        }
    }
}

/// Reads all facts of a kind at some position, and checks their invariant.
async fn watch(story: Arc<Story>, client: Client) {
    let session = client.session();
    while !story.stop.load(Relaxed) {
        let kind = story.env.random_below(4);
        let asked = match kind {
            3 => Asked::InGraph(iri("document"), iri("edition")),
            _ => Asked::Pairs(iri(["balance", "name", "on-call"][kind])),
        };
        let found = match story.env.random_below(3) {
            0 => client.query_all(&asked.sparql(), Position::Latest).await,
            1 => client.query_all(&asked.sparql(), Position::Recent).await,
            _ => session.query_all(&asked.sparql()).await,
        };
        match found {
            Ok(found) => {
                let rows = model::rows(&found.rows);
                let terms: Vec<Vec<String>> =
                    found.rows.iter().map(|row| row.iter().flatten().map(lexical).collect()).collect();
                if let Err(why) = holds(kind, &terms) {
                    story.wrong(format!("at {}: {why}", found.version));
                }
                story.answers.lock().unwrap().push(Answer { version: found.version, asked, rows });
            }
            Err(error) => drop(story.is_expected(&error)),
        }
        story.env.sleep(ms(story.env.random_below(100))).await;
    }
}

/// The invariants at every version: the total of all balances is constant, names are unique, every shift has a doctor on call, and all
/// pages of the document are of the same edition.
fn holds(kind: usize, rows: &[Vec<String>]) -> Result<()> {
    let count = |of: usize, value: &str| rows.iter().filter(|row| row[of] == value).count();
    match kind {
        0 => {
            let sum: i64 = rows.iter().map(|row| row[1].parse::<i64>().unwrap()).sum();
            ensure!(rows.len() == ACCOUNTS && sum == MONEY * ACCOUNTS as i64, "the balances add up to {sum}: {rows:?}");
        }
        1 => ensure!(rows.iter().all(|row| count(1, &row[1]) == 1), "duplicate name: {rows:?}"),
        3 => {
            let whole = rows.is_empty() || rows.len() == PAGES && count(1, &rows[0][1]) == PAGES;
            ensure!(whole, "a document of several editions: {rows:?}");
        }
        _ => {
            let shifts = (0..SHIFTS).all(|shift| count(1, &shift.to_string()) > 0);
            ensure!(shifts, "a shift without a doctor: {rows:?}");
        }
    }
    Ok(())
}

fn chaos(seed: u64) -> Result<()> {
    SimWorld::run(seed, |world| async move {
        let mut cluster = SimCluster::start(world, 0.001, |topology| topology.verdicts.slots_log2 = 16).await?;
        let env = cluster.env();
        let clients = cluster.clients_everywhere(PATIENCE).await?;
        let first = clients.values().next().context("a client")?;
        let begin = first.transaction(|tx| async move {
            for account in 0..ACCOUNTS {
                tx.insert([iri(format!("account:{account}")), iri("balance"), number(MONEY)], None)?;
            }
            for shift in 0..SHIFTS {
                for doctor in [0, 1] {
                    let doctor = iri(format!("doctor:{shift}:{doctor}"));
                    tx.insert([doctor, iri("on-call"), number(shift as i64)], None)?;
                }
            }
            Ok::<_, ClientError>(())
        });
        let begun = begin.await?.version;
        let story = Story::new(&env);
        let mut tasks: Vec<Task> = Vec::new();
        for (client_number, client) in clients.values().enumerate() {
            // A Recent read must not see a version before the initial data.
            let recent = async || Ok(client.status().await?.recent);
            eventually("the initial data is recent").every_ms(50).sees(recent, |recent| *recent >= Some(begun)).await?;
            let spawn = |name, work: futures::future::BoxFuture<'static, ()>| env.tasks().serve(name, work);
            let within = client.within(Duration::from_secs(10));
            tasks.push(spawn("transfer", Box::pin(transfer(story.clone(), within.clone()))));
            tasks.push(spawn("claim", Box::pin(claim(story.clone(), within.clone(), client_number))));
            tasks.push(spawn("leave", Box::pin(leave(story.clone(), within.clone()))));
            tasks.push(spawn("append", Box::pin(append(story.clone(), within.clone(), client_number))));
            tasks.push(spawn("append", Box::pin(append(story.clone(), within.clone(), client_number + 100))));
            tasks.push(spawn("publish", Box::pin(publish(story.clone(), within.clone(), client_number))));
            tasks.push(spawn("watch", Box::pin(watch(story.clone(), within))));
        }
        let end = env.now() + Duration::from_secs(20);
        while env.now() < end {
            cluster.inject_fault(Loss::Torn).await?;
        }
        story.stop.store(true, Relaxed);
        all_finished(&tasks).await?;
        judge(&mut cluster, &story, first).await
    })
}

/// Checks the final state, and all recorded answers.
async fn judge(cluster: &mut SimCluster, story: &Story, client: &Client) -> Result<()> {
    let mut last = BTreeMap::new();
    for list in 0..LISTS {
        let asked = Asked::Objects(iri(format!("list:{list}")), iri("holds"));
        let found = client.query_all(&asked.sparql(), Position::Latest).await?;
        let rows: Vec<Vec<Term>> = found.rows.iter().map(|row| row.iter().flatten().cloned().collect()).collect();
        last.insert(list as u64, in_order(story, list, &rows));
    }
    let wrong = std::mem::take(&mut *story.wrong.lock().unwrap());
    ensure!(wrong.is_empty(), "{} violations, the first: {:?}", wrong.len(), &wrong[..wrong.len().min(3)]);
    let history = std::mem::take(&mut *story.appends.lock().unwrap());
    appends::check(&history, &last)?;
    let datacenter = cluster.topology.datacenters[0].clone();
    let log = model::read_log(&story.env, &cluster.log(&datacenter)?, PATIENCE).await?;
    let answers = std::mem::take(&mut *story.answers.lock().unwrap());
    let count = answers.len();
    let model = Model::check(&log, answers)?;
    for (id, outcome) in story.outcomes.lock().unwrap().iter() {
        let (reported, committed) = (outcome.map(|version| version.index), model.committed(id));
        ensure!(reported == committed, "{id:?} was reported committed at {reported:?}, but was at {committed:?}");
    }
    let of = |number: &AtomicU64| number.load(Relaxed);
    println!(
        "{} transactions committed, {} conflicts, {} committed by an earlier attempt, {} unknown outcomes; {} appends and \
         {count} answers checked, {} entries",
        of(&story.committed),
        of(&story.again),
        of(&story.before),
        of(&story.unknown),
        history.len(),
        log.len()
    );
    ensure!(of(&story.committed) > 100, "only {} committed", of(&story.committed));
    ensure!(of(&story.again) > 0, "no transaction had a conflict");
    Ok(())
}

#[test]
fn transactions_are_strictly_serializable_and_commit_once_despite_faults() {
    for seed in seeds(500..501) {
        with_large_stack(move || chaos(seed));
    }
}

/// Runs transactions on two accounts that no other client uses; counts transactions and conflicts.
async fn alone(env: Env, client: Client, client_number: usize, end: tokio::time::Instant, counts: Arc<[AtomicU64; 2]>) {
    let accounts = [0, 1].map(|n| iri(format!("account:{client_number}:{n}")));
    let mut turn = 0;
    while env.now() < end {
        turn += 1;
        let attempt = |tx: Transaction| {
            let accounts = &accounts;
            async move {
                for account in accounts {
                    let found = tx.query(&Asked::Objects(account.clone(), iri("balance")).sparql()).await?;
                    for old in found.rows.into_iter().flatten().flatten() {
                        tx.delete([account.clone(), iri("balance"), old], None)?;
                    }
                    tx.insert([account.clone(), iri("balance"), number(turn)], None)?;
                }
                Ok::<_, ClientError>(())
            }
        };
        let attempts = client.transaction(attempt).await.expect("no conflict and no fault").attempts;
        counts[0].fetch_add(1, Relaxed);
        counts[1].fetch_add(u64::from(attempts - 1), Relaxed);
    }
}

/// Eighteen clients in three datacenters read and write the same predicate of subjects of their own. They conflict only through hash
/// collisions in the write history.
#[test]
fn disjoint_transactions_do_not_conflict() {
    with_large_stack(|| {
        SimWorld::run(9, |world| async move {
            let mut cluster = SimCluster::start(world, 0.0, |topology| topology.verdicts.slots_log2 = 20).await?;
            let env = cluster.env();
            let clients = cluster.clients(PATIENCE).await?;
            let counts = Arc::new([AtomicU64::new(0), AtomicU64::new(0)]);
            let end = env.now() + Duration::from_secs(6);
            let mut tasks = Vec::new();
            for (place, client) in clients.values().enumerate() {
                for client_number in 0..6 {
                    let work = alone(env.clone(), client.clone(), place * 6 + client_number, end, counts.clone());
                    tasks.push(env.tasks().serve("alone", work));
                }
            }
            all_finished(&tasks).await?;
            let [transactions, conflicts] = [0, 1].map(|n| counts[n].load(Relaxed));
            println!("{transactions} disjoint transactions, {conflicts} conflicts");
            ensure!(transactions > 300, "only {transactions} transactions");
            ensure!(conflicts * 200 <= transactions, "{conflicts} conflicts in {transactions} transactions");
            Ok(())
        })
    });
}

/// The window in which transaction ids are remembered, in entries.
const WINDOW: u64 = 200;

#[test]
fn an_expired_transaction_id_is_refused() {
    with_large_stack(|| SimWorld::run(31, expired_id));
}

/// A client retries an update with its id: soon after, and when the id has expired. The facts were deleted in between, so that a second
/// execution would be visible.
async fn expired_id(world: SimWorld) -> Result<()> {
    let mut cluster = SimCluster::start(world, 0.0, |topology| {
        topology.verdicts.slots_log2 = 12;
        topology.verdicts.window = WINDOW;
    })
    .await?;
    let clients = cluster.clients(PATIENCE).await?;
    let client = clients[&cluster.topology.datacenters[0]].clone();
    let (_, id) = client.new_id().await?;
    let kept = "INSERT DATA { <urn:kept> <urn:p> 1 }";
    let first = client.update_as(id, kept).await?.version;
    client.update("DELETE DATA { <urn:kept> <urn:p> 1 }").await?;
    let soon = client.update_as(id, kept).await?;
    ensure!((soon.version, soon.attempts) == (first, 0), "{soon:?}, expected the version {first}");
    let there =
        async || anyhow::Ok(client.query_all("ASK { <urn:kept> <urn:p> 1 }", Position::Latest).await?.boolean());
    ensure!(there().await? == Some(false), "it was executed twice");

    for n in 0..WINDOW {
        client.update(&format!("INSERT DATA {{ <urn:other> <urn:p> {n} }}")).await?;
    }
    let is_unknown = |error: &ClientError| matches!(error, ClientError::OutcomeUnknown { .. }) && !error.is_retryable();
    let error = client.update_as(id, kept).await.err().context("an error for the expired id")?;
    ensure!(is_unknown(&error), "{error}");
    let error = client.committed(id).await.err().context("an error for its outcome")?;
    ensure!(is_unknown(&error), "{error}");
    // So does a transaction that is already built.
    let mut facts = Builder::new();
    facts.insert([iri("kept"), iri("p"), number(1)], None)?;
    let transact = facts.build(first.epoch, id, id.born, Vec::new());
    let error = client.transact(transact, true).await.err().context("an error for the expired transaction")?;
    ensure!(is_unknown(&error), "{error}");
    ensure!(there().await? == Some(false), "it was executed again");

    // The verdicts of such old entries are gone, so a watch from there fails permanently.
    let mut watch = client.watch(first);
    let error = loop {
        match watch.next().await {
            Ok(changed) => anyhow::bail!("the watch returned {}", changed.version),
            Err(error) if error.is_retryable() => {}
            Err(error) => break error,
        }
    };
    ensure!(error.code() == Some(Code::TooOld), "{error}");
    Ok(())
}
