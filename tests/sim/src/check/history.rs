//! The calls of all clients, and their comparison with the model.
//!
//! Every call names its version, so no order has to be searched for. The history is strictly
//! serializable if each write has the effect that it would have alone on the version before its
//! own, if each answer is that of its version, and if a call that began after another had ended has
//! no older version.
//!
//! A version of an earlier epoch is looked up in the log of the newest one, unless a plan has given
//! it up. So a lost write is found like any other that is not where it was acknowledged.

use super::databases::{Claim, Milestone, is_of_copy};
use super::log::Logs;
use super::model::Difference;
use super::past::Asked;
use super::replay::Replay;
use super::{Checker, Seen, Violation};
use crate::recorder::Recorder;
use crate::work::data::{self, Change, Quad, Query, Row};
use beam_client::ChangeSet;
use beam_wire::command::{Rejection, Verdict};
use beam_wire::database::{DatabaseId, DatabaseName};
use beam_wire::{Epoch, LogIndex, Position, Version};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Default)]
pub struct History {
    pub reads: Vec<Read>,
    /// By their numbers. A write is added when its call has ended.
    pub writes: BTreeMap<u64, Write>,
    pub changes: Vec<Changes>,
    pub past: Vec<Asked>,
    pub claims: Vec<Claim>,
    pub milestones: Vec<Milestone>,
    /// The newest version that a query, or the creation of a database, has returned.
    pub newest: Option<Version>,
    numbers: u64,
}

pub struct Call {
    pub by: String,
    pub database: DatabaseName,
    pub began: Duration,
    pub ended: Duration,
}

pub struct Read {
    pub call: Call,
    pub query: Query,
    pub position: Position,
    pub max_age: Option<Duration>,
    /// What its session has seen before.
    pub includes: Vec<Version>,
    pub version: Version,
    pub rows: Vec<Row>,
}

pub struct Write {
    pub call: Call,
    pub change: Change,
    pub outcome: Outcome,
}

#[derive(Clone, Debug)]
pub enum Outcome {
    Committed(Version),
    /// At this version, or before it. Another write of the same call was acknowledged at this
    /// version.
    CommittedBy(Version),
    Failed(String),
    Unknown,
}

/// A change set of a watch, and the version of the one before it.
pub struct Changes {
    pub call: Call,
    pub after: Version,
    pub set: ChangeSet,
}

impl History {
    pub fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    pub fn add_read(&mut self, mut read: Read) {
        read.rows.sort();
        self.newest = self.newest.max(Some(read.version));
        self.reads.push(read);
    }
}

impl Call {
    fn violates(&self, checker: Checker, text: String) -> Violation {
        let Call { by, database, began, ended } = self;
        let text =
            format!("{by}, in a call to `{database}` from {:.3} s: {text}", began.as_secs_f64());
        Violation { checker, at: *ended, text }
    }
}

/// Returns the earliest violation.
pub fn check(history: &History, recorder: &Recorder) -> Result<(), Violation> {
    let logs = recorder.logs.borrow();
    let mut check =
        Check { history, recorder, logs: &logs, replays: BTreeMap::new(), found: Vec::new() };
    logs.epochs().for_each(|epoch| check.replay(epoch));
    check.writes();
    check.positions();
    check.ages();
    check.watches();
    check.past();
    check.databases();
    check.real_time();
    check.found.into_iter().min_by_key(|violation| violation.at).map_or(Ok(()), Err)
}

struct Check<'a> {
    history: &'a History,
    recorder: &'a Recorder,
    logs: &'a Logs,
    replays: BTreeMap<Epoch, Replay>,
    found: Vec<Violation>,
}

impl Check<'_> {
    /// The epoch in whose log a version is looked up.
    fn home(&self, version: Version) -> Epoch {
        if self.logs.must_keep(version) { self.logs.newest() } else { version.epoch }
    }

    /// Applies the log of an epoch, and checks the answers and the effects of the writes on the
    /// way.
    fn replay(&mut self, epoch: Epoch) {
        let mut reads: Vec<&Read> =
            self.history.reads.iter().filter(|read| self.home(read.version) == epoch).collect();
        reads.sort_by_key(|read| read.version.index);
        let mut reads = reads.into_iter().peekable();
        let mut replay = Replay::new(self.logs.of(epoch));
        for index in 0..=replay.steps.len() as u64 {
            if index > 0 {
                let (database, difference) =
                    self.step(&mut replay, Version { epoch, index: LogIndex(index) });
                replay.push(index, database, difference);
                if let Some(thing) =
                    crate::work::shapes::breach(&replay.model.databases[&database].facts)
                {
                    let text = format!(
                        "{} has too many owners at entry {index} of epoch {epoch}",
                        data::text(thing)
                    );
                    self.found.push(Violation {
                        checker: Checker::Shapes,
                        at: self.recorder.now(),
                        text,
                    });
                }
            }
            while let Some(read) = reads.next_if(|read| read.version.index.0 == index) {
                match replay.model.find(&read.call.database, index) {
                    Some(id) => {
                        self.answer(read, &read.query.rows(&replay.model.databases[&id].facts))
                    }
                    None => {
                        let text = format!(
                            "a query is answered at {}, which lacks the database",
                            read.version
                        );
                        self.found.push(read.call.violates(Checker::Databases, text));
                    }
                }
            }
        }
        // Views answer only from entries that they were served.
        for read in reads {
            self.found.push(read.call.violates(
                Checker::Answers,
                format!("a query is answered at {}, which is in no log", read.version),
            ));
        }
        self.replays.insert(epoch, replay);
    }

    /// Judges an entry. Returns its database, and what it changes there.
    fn step(&mut self, replay: &mut Replay, version: Version) -> (DatabaseId, Difference) {
        let index = version.index.0;
        let step = &replay.steps[index as usize - 1];
        let written = match replay.model.judge(index, step) {
            Some(Ok(written)) => written,
            refused => {
                match refused {
                    Some(Err(Verdict::Conflict { .. })) => self.recorder.count(Seen::Conflict),
                    Some(Err(Verdict::Rejected(Rejection::Fenced))) => {
                        self.recorder.count(Seen::Fenced)
                    }
                    Some(Err(Verdict::Duplicate { .. })) => self.recorder.count(Seen::Duplicate),
                    _ => {}
                }
                return (DatabaseId::DEFAULT, Difference::default());
            }
        };

        let database = &replay.model.databases[&written.database];
        let number = written.inserts.iter().find_map(data::marked).filter(|_| !is_of_copy(step));
        let restated = replay.restated.entry((written.database, index)).or_default();
        let is_stored = |quad: &&Quad| database.facts.contains(*quad);
        restated.extend(written.inserts.iter().filter(is_stored).cloned());
        let difference = Difference::of(&database.facts, written.deletes, written.inserts);
        let Some((number, Write { call, change, .. })) =
            number.and_then(|number| Some((number, self.history.writes.get(&number)?)))
        else {
            return (written.database, difference);
        };
        if database.name != call.database {
            let text = format!("write {number} is committed to `{}` at {version}", database.name);
            self.found.push(call.violates(Checker::Databases, text));
        }
        if let Some(first) = replay.commits.insert(number, index) {
            self.found.push(call.violates(
                Checker::ExactlyOnce,
                format!("write {number} is committed at entry {first}, and again at {version}"),
            ));
        }
        let (deletes, inserts) = change.effect(number, &database.facts);
        restated.extend(inserts.iter().filter(is_stored).cloned());
        let alone = Difference::of(&database.facts, deletes, inserts);
        if difference != alone {
            let text = format!(
                "write {number} at {version} {}. Alone, it {}",
                described(&difference),
                described(&alone)
            );
            self.found.push(call.violates(Checker::Serializability, text));
        }
        (written.database, difference)
    }

    fn answer(&mut self, read: &Read, right: &[Row]) {
        if read.rows != right {
            let only_in = |these: &[Row], those: &[Row]| {
                let row =
                    |row: &Row| row.iter().flatten().map(data::text).collect::<Vec<_>>().join(" ");
                let count =
                    |rows: &[Row], row: &Row| rows.iter().filter(|other| *other == row).count();
                these
                    .iter()
                    .filter(|each| count(these, each) > count(those, each))
                    .take(3)
                    .map(row)
                    .collect::<Vec<_>>()
            };
            let (sparql, version, count) = (read.query.sparql(), read.version, read.rows.len());
            let (wrong, missing) = (only_in(&read.rows, right), only_in(right, &read.rows));
            let text = format!(
                "{sparql} at {version} has {count} rows, and the model {}. Wrong: {wrong:?}. \
                 Missing: {missing:?}",
                right.len()
            );
            self.found.push(read.call.violates(Checker::Answers, text));
        }
    }

    /// Each write is where it was acknowledged, and none that has failed is in the database.
    fn writes(&mut self) {
        for (number, Write { call, outcome, .. }) in &self.history.writes {
            let commit = |epoch| self.replays.get(&epoch)?.commits.get(number).copied();
            let kept = commit(self.logs.newest());
            let version = match outcome {
                Outcome::Committed(version) | Outcome::CommittedBy(version) => *version,
                Outcome::Failed(why) => {
                    let text = |index| {
                        format!(
                            "write {number} is committed at entry {index}, although it has \
                             failed: {why}"
                        )
                    };
                    self.found
                        .extend(kept.map(|index| call.violates(Checker::ExactlyOnce, text(index))));
                    continue;
                }
                Outcome::Unknown => continue,
            };
            if kept.is_none() && !self.logs.must_keep(version) {
                self.recorder.count(Seen::AcknowledgedAndLost);
            }
            // No reader may have got the entry, if the run has ended early or a recovery has given
            // the entry up.
            let home = self.home(version);
            let is_served = self.replay_with(version).is_some();
            if !is_served && (self.recorder.violation().is_some() || !self.logs.must_keep(version))
            {
                continue;
            }
            match commit(home) {
                Some(index) if index == version.index.0 => {}
                Some(index)
                    if index < version.index.0 && matches!(outcome, Outcome::CommittedBy(_)) => {}
                Some(index) => self.found.push(call.violates(
                    Checker::ExactlyOnce,
                    format!(
                        "write {number} was acknowledged at {version}, but is committed at entry \
                         {index}"
                    ),
                )),
                None => self.found.push(call.violates(
                    Checker::Durability,
                    format!(
                        "write {number} was acknowledged at {version}, but the log of epoch \
                         {home} does not commit it"
                    ),
                )),
            }
        }
    }

    fn positions(&mut self) {
        for Read { call, position, includes, version, .. } in &self.history.reads {
            let least = match *position {
                Position::Exact(exact) if exact.index != version.index => {
                    self.found.push(call.violates(
                        Checker::Positions,
                        format!("a query at {exact} is answered at {version}"),
                    ));
                    continue;
                }
                Position::Exact(least) | Position::AtLeast(least) => Some(least),
                Position::Latest | Position::Recent => None,
            };
            if let Some(least) =
                includes.iter().chain(&least).find(|least| !self.includes(*version, **least))
            {
                self.found.push(call.violates(
                    Checker::Positions,
                    format!("a query is answered at {version}, which does not include {least}"),
                ));
            }
        }
    }

    /// Whether the log up to a version has all entries of an earlier one.
    fn includes(&self, version: Version, earlier: Version) -> bool {
        let steps = |epoch| self.replays.get(&epoch)?.steps.get(..earlier.index.0 as usize);
        let are_other = version.epoch != earlier.epoch
            && steps(version.epoch).zip(steps(earlier.epoch)).is_some_and(|(a, b)| a != b);
        version.index >= earlier.index && !are_other
    }

    /// A watch returns each version that has changed facts, in order, with these changes.
    fn watches(&mut self) {
        for Changes { call, after, set: ChangeSet { version, facts } } in &self.history.changes {
            let replay = self.replays.get(&self.home(*version));
            // A watch stays with its database, and never reaches a later one of the same name.
            let all = replay.and_then(|replay| replay.differences(&call.database, *after));
            let between =
                all.and_then(|all| all.get(after.index.0 as usize..version.index.0 as usize));
            let Some((right, skipped)) =
                between.filter(|_| self.includes(*version, *after)).and_then(<[_]>::split_last)
            else {
                self.found.push(call.violates(
                    Checker::Positions,
                    format!("a watch goes from {after} to {version}"),
                ));
                continue;
            };
            let got = Difference::of_changes(facts);
            if got != *right || facts.len() != right.deleted.len() + right.inserted.len() {
                let text = format!(
                    "a watch says that {version} {}. In the model, it {}",
                    described(&got),
                    described(right)
                );
                self.found.push(call.violates(Checker::Answers, text));
            } else if skipped.iter().any(|difference| *difference != Difference::default()) {
                self.found.push(call.violates(
                    Checker::Answers,
                    format!("a watch skips changes between {after} and {version}"),
                ));
            }
        }
    }

    fn past(&mut self) {
        for asked in &self.history.past {
            let replay = self.replays.get(&self.home(asked.version()));
            let mistake = replay.and_then(|replay| asked.mistake(replay));
            self.found.extend(mistake.map(|text| asked.call.violates(Checker::Answers, text)));
        }
    }

    fn databases(&mut self) {
        for claim in &self.history.claims {
            let mistake = self.replay_with(claim.version).and_then(|replay| claim.mistake(replay));
            self.found.extend(mistake.map(|text| claim.call.violates(Checker::Databases, text)));
        }
        for milestone in &self.history.milestones {
            if self
                .replay_with(milestone.version)
                .is_some_and(|replay| milestone.is_reached(replay))
            {
                self.recorder.count(milestone.seen);
            }
        }
    }

    /// Within an epoch, a query with a greatest age has each write that was acknowledged longer
    /// than that before it began.
    fn ages(&mut self) {
        for Read { call, max_age, version, .. } in &self.history.reads {
            let Some(max_age) = *max_age else { continue };
            if self.recorder.excuses_stale_read(call.began.saturating_sub(max_age), call.ended) {
                continue;
            }
            let is_missed = |write: &&Write| match write.outcome {
                Outcome::Committed(own) | Outcome::CommittedBy(own) => {
                    own.epoch == version.epoch
                        && own > *version
                        && write.call.ended + max_age < call.began
                }
                Outcome::Failed(_) | Outcome::Unknown => false,
            };
            if let Some(write) = self.history.writes.values().find(is_missed) {
                let age = call.began - write.call.ended;
                let text = format!(
                    "a query not older than {max_age:?} is answered at {version}, without a write \
                     of {age:?} before"
                );
                self.found.push(call.violates(Checker::Positions, text));
            }
        }
    }

    /// Returns the replay that has a version. Returns none if no reader has got the entry, because
    /// the run has ended early or a recovery has given the entry up.
    fn replay_with(&self, version: Version) -> Option<&Replay> {
        self.replays.get(&self.home(version)).filter(|replay| replay.has(version))
    }

    /// Within an epoch, no write and no query of the latest version is ordered before a call that
    /// had ended when it began.
    fn real_time(&mut self) {
        let History { reads, writes, .. } = self.history;
        let committed = |write: &'_ Write| match write.outcome {
            Outcome::Committed(version) | Outcome::CommittedBy(version) => Some(version),
            Outcome::Failed(_) | Outcome::Unknown => None,
        };
        let writes = writes
            .values()
            .filter_map(|write| Some((&write.call, committed(write)?, "a write is committed")));
        let reads = || {
            reads.iter().map(|read| {
                (
                    read.position,
                    (&read.call, read.version, "a query of the latest version is answered"),
                )
            })
        };
        let mut ended: Vec<_> = writes.clone().chain(reads().map(|(_, read)| read)).collect();
        let must_be_fresh = |position: Position, call: &Call| {
            position == Position::Latest
                && !self.recorder.excuses_stale_read(call.began, call.ended)
        };
        let fresh_reads = reads().filter(|(position, (call, ..))| must_be_fresh(*position, call));
        let mut ordered: Vec<_> = writes.chain(fresh_reads.map(|(_, read)| read)).collect();
        ended.sort_by_key(|(call, ..)| call.ended);
        ordered.sort_by_key(|(call, ..)| call.began);
        let (mut ended, mut newest) =
            (ended.into_iter().peekable(), BTreeMap::<Epoch, (Version, &Call)>::new());
        for (call, version, what) in ordered {
            while let Some((earlier, seen, _)) =
                ended.next_if(|(earlier, ..)| earlier.ended < call.began)
            {
                let known = newest.entry(seen.epoch).or_insert((seen, earlier));
                *known = if seen > known.0 { (seen, earlier) } else { *known };
            }
            if let Some((seen, earlier)) =
                newest.get(&version.epoch).filter(|(seen, _)| *seen > version)
            {
                let text = format!(
                    "{what} at {version}, but {} had got {seen} at {:.3} s",
                    earlier.by,
                    earlier.ended.as_secs_f64()
                );
                self.found.push(call.violates(Checker::Serializability, text));
            }
        }
    }
}

fn described(Difference { deleted, inserted }: &Difference) -> String {
    let (some_deleted, some_inserted) =
        (data::quads(deleted.iter().take(3)), data::quads(inserted.iter().take(3)));
    format!(
        "deletes {} facts {{ {some_deleted}}} and inserts {} {{ {some_inserted}}}",
        deleted.len(),
        inserted.len()
    )
}
