//! Continuous writes and reads, whose answers are all checked afterwards.
//!
//! Each writer changes facts of its own, one change at a time. So the versions of the acknowledged
//! changes determine the content of the database at every version, and each answer is compared with
//! the content at its version.

use anyhow::{Result, ensure};
use beam_client::{Client, Position, Version};
use beam_testbed::eventually;
use beam_wire::env::{Env, Task};
use beam_wire::{LogIndex, Name, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// Pause between two calls of one writer.
const WRITE_PAUSE: Duration = Duration::from_millis(25);
/// Pause between two calls of one reader. Six readers then ask several times during the shortest
/// fault.
const READ_PAUSE: Duration = Duration::from_millis(150);
/// Facts that each writer replaces in turn, which creates history.
const THINGS: u64 = 12;
/// Changes of each writer that leave a fact which is never changed again.
const FIRST: u64 = 25;

/// Running writers and readers.
pub struct Checked {
    env: Env,
    record: Arc<Record>,
    tasks: Vec<Task>,
}

#[derive(Default)]
struct Record {
    stop: AtomicBool,
    written: Mutex<AcknowledgedWrites>,
    answers: Mutex<Vec<Answer>>,
    /// Completed calls by reader.
    read: Mutex<BTreeMap<usize, u64>>,
    failed: Mutex<Vec<String>>,
}

#[derive(Default)]
struct AcknowledgedWrites {
    changes: BTreeMap<LogIndex, Change>,
    newest: Option<Version>,
    last_at: Option<Instant>,
    gap: Duration,
}

#[derive(Clone, Copy)]
struct Change {
    writer: usize,
    number: u64,
}

/// A query.
#[derive(Clone, Copy, Debug)]
enum Asked {
    /// The change counters of all writers.
    Counts,
    /// The facts that one writer replaces.
    Things { writer: usize },
    /// The facts that are written once: no later write hides their loss.
    First,
}

struct Answer {
    asked: Asked,
    /// The oldest version that the answer may have.
    least: Option<Version>,
    version: Version,
    rows: BTreeSet<Vec<String>>,
    count: usize,
}

/// The totals of a run in which all answers were right.
#[derive(Debug)]
pub struct Outcome {
    /// Acknowledged changes.
    pub writes: usize,
    /// Checked answers.
    pub answers: usize,
    /// The longest time between two acknowledgements.
    pub gap: Duration,
}

impl Checked {
    /// Starts a writer and two readers with each client.
    pub fn start(env: &Env, clients: &BTreeMap<Name, Client>) -> Checked {
        let record = Arc::new(Record::default());
        let writers = clients.len();
        let mut tasks = Vec::new();
        for (writer, client) in clients.values().enumerate() {
            let writing = write(env.clone(), record.clone(), client.clone(), writer);
            tasks.push(env.tasks().serve("checked.write", writing));
            for reader in [2 * writer, 2 * writer + 1] {
                record.read.lock().expect("not poisoned").insert(reader, 0);
                let reading = read(env.clone(), record.clone(), client.clone(), reader, writers);
                tasks.push(env.tasks().serve("checked.read", reading));
            }
        }
        Checked { env: env.clone(), record, tasks }
    }

    /// The longest time without an acknowledged change since the last call, including the current
    /// one.
    pub fn take_gap(&self) -> Duration {
        let mut written = self.record.written();
        let running = written.last_at.map_or(Duration::ZERO, |last| self.env.now() - last);
        written.last_at = Some(self.env.now());
        std::mem::take(&mut written.gap).max(running)
    }

    /// Waits until every reader has completed this many further calls.
    pub async fn wait_for_reads(&self, calls: u64) -> Result<()> {
        let read = || self.record.read.lock().expect("not poisoned").clone();
        let before = read();
        let is_failed = || !self.record.failed.lock().expect("not poisoned").is_empty();
        let fewest = async || Ok(read().iter().map(|(reader, ended)| ended - before[reader]).min());
        let done = eventually(format!("each reader has made {calls} calls"))
            .within(Duration::from_secs(600));
        done.every_ms(25)
            .sees(fewest, |fewest| fewest.is_none_or(|made| made >= calls) || is_failed())
            .await
            .map(drop)
    }

    /// Forgets the calls so far that have failed because two views ended while they ran them. Such
    /// a call is not sent to a third.
    pub fn excuse_suspects(&self) {
        let is_suspect =
            |failure: &str| failure.contains("stopped responding while they ran this request");
        self.record.failed.lock().expect("not poisoned").retain(|failure| !is_suspect(failure));
    }

    /// Waits for running calls, then checks every answer. No call may have failed.
    pub async fn stop(self) -> Result<Outcome> {
        self.record.stop.store(true, Relaxed);
        crate::all_finished(&self.tasks).await?;
        let failed = self.record.failed.lock().expect("not poisoned");
        ensure!(failed.is_empty(), "{} calls failed: {failed:?}", failed.len());
        let written = self.record.written();
        let mut answers = self.record.answers.lock().expect("not poisoned");
        answers.sort_by_key(|answer| answer.version.index);
        let mut model = Model::default();
        let mut changes = written.changes.iter().peekable();
        for answer in answers.iter() {
            while let Some((_, change)) =
                changes.next_if(|(index, _)| **index <= answer.version.index)
            {
                model.change(*change);
            }
            let Answer { asked, least, version, rows, count } = answer;
            ensure!(
                least.is_none_or(|least| version.index >= least.index),
                "{asked:?} was answered at {version}, although {least:?} was acknowledged before"
            );
            let expected = model.rows(*asked);
            ensure!(
                *rows == expected && *count == expected.len(),
                "{asked:?} at {version}: {count} rows\n{rows:?}\nexpected {}\n{expected:?}",
                expected.len()
            );
        }
        Ok(Outcome { writes: written.changes.len(), answers: answers.len(), gap: written.gap })
    }
}

impl Record {
    fn written(&self) -> MutexGuard<'_, AcknowledgedWrites> {
        self.written.lock().expect("not poisoned")
    }

    fn fail(&self, what: String) {
        self.failed.lock().expect("not poisoned").push(what);
    }
}

/// The content of the database.
#[derive(Default)]
struct Model {
    counts: BTreeMap<usize, u64>,
    things: BTreeMap<(usize, u64), u64>,
}

impl Model {
    fn change(&mut self, Change { writer, number }: Change) {
        self.counts.insert(writer, number);
        self.things.insert((writer, number % THINGS), number);
    }

    fn rows(&self, asked: Asked) -> BTreeSet<Vec<String>> {
        match asked {
            Asked::Counts => {
                self.counts.iter().map(|(w, n)| vec![writer_iri(*w), n.to_string()]).collect()
            }
            Asked::First => {
                let numbers =
                    self.counts.iter().flat_map(|(w, n)| (1..=FIRST.min(*n)).map(|n| (*w, n)));
                numbers.map(|(w, n)| vec![first_iri(w, n), n.to_string()]).collect()
            }
            Asked::Things { writer } => {
                let mine = self.things.range((writer, 0)..(writer + 1, 0));
                mine.map(|((w, thing), number)| vec![thing_iri(*w, *thing), said(*w, *number)])
                    .collect()
            }
        }
    }
}

fn writer_iri(writer: usize) -> String {
    format!("urn:writer:{writer}")
}

fn thing_iri(writer: usize, thing: u64) -> String {
    format!("urn:thing:{writer}:{thing}")
}

fn first_iri(writer: usize, number: u64) -> String {
    format!("urn:first:{writer}:{number}")
}

fn said(writer: usize, number: u64) -> String {
    format!("a text that is too long to lie in an id, number {number} of {writer}")
}

async fn write(env: Env, record: Arc<Record>, client: Client, writer: usize) {
    let mut number = 0;
    while !record.stop.load(Relaxed) {
        number += 1;
        let (me, thing, text) =
            (writer_iri(writer), thing_iri(writer, number % THINGS), said(writer, number));
        let first = match number <= FIRST {
            true => format!(" . <{}> <urn:was> {number}", first_iri(writer, number)),
            false => String::new(),
        };
        let update = format!(
            "DELETE {{ <{me}> <urn:count> ?n . <{thing}> <urn:says> ?said }} INSERT {{ <{me}> \
             <urn:count> {number} . <{thing}> <urn:of> <{me}> ; <urn:says> \"{text}\"{first} }} \
             WHERE {{ OPTIONAL {{ <{me}> <urn:count> ?n }} OPTIONAL {{ <{thing}> <urn:says> ?said \
             }} }}"
        );
        match client.update(&update).await {
            Ok(outcome) => {
                let mut written = record.written();
                let now = env.now();
                if let Some(last) = written.last_at {
                    written.gap = written.gap.max(now - last);
                }
                written.last_at = Some(now);
                written.changes.insert(outcome.version.index, Change { writer, number });
                if written.newest.is_none_or(|newest| newest.index < outcome.version.index) {
                    written.newest = Some(outcome.version);
                }
            }
            // Its outcome is unknown, so later answers could not be checked.
            Err(error) => {
                return record.fail(format!("change {number} of writer {writer}: {error}"));
            }
        }
        env.sleep(WRITE_PAUSE).await;
    }
}

async fn read(env: Env, record: Arc<Record>, client: Client, reader: usize, writers: usize) {
    while !record.stop.load(Relaxed) {
        let newest = record.written().newest;
        let (position, least) = match (env.random_below(4), newest) {
            (0, Some(newest)) => {
                let back = env.random_below(60) as u64;
                let exact = Version {
                    index: LogIndex(newest.index.0.saturating_sub(back).max(1)),
                    ..newest
                };
                (Position::Exact(exact), None)
            }
            (1, _) => (Position::Recent, None),
            _ => (Position::Latest, newest),
        };
        let asked = match env.random_below(3) {
            0 => Asked::Counts,
            1 => Asked::First,
            _ => Asked::Things { writer: env.random_below(writers) },
        };
        let sparql = match asked {
            Asked::Counts => "SELECT ?w ?n { ?w <urn:count> ?n }".to_owned(),
            Asked::First => "SELECT ?f ?n { ?f <urn:was> ?n }".to_owned(),
            Asked::Things { writer } => {
                format!(
                    "SELECT ?t ?says {{ ?t <urn:of> <{}> . ?t <urn:says> ?says }}",
                    writer_iri(writer)
                )
            }
        };
        match client.query_all(&sparql, position).await {
            Ok(found) => {
                let text = |term: &Option<Term>| match term {
                    Some(Term::Iri(text)) | Some(Term::Literal { lexical: text, .. }) => {
                        text.clone()
                    }
                    other => format!("{other:?}"),
                };
                let rows = found.rows.iter().map(|row| row.iter().map(text).collect()).collect();
                let (version, count) = (found.version, found.rows.len());
                let answer = Answer { asked, least, version, rows, count };
                record.answers.lock().expect("not poisoned").push(answer);
            }
            Err(error) => record.fail(format!("{asked:?} at {position:?}: {error}")),
        }
        *record.read.lock().expect("not poisoned").entry(reader).or_default() += 1;
        env.sleep(READ_PAUSE).await;
    }
}
