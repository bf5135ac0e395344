//! Streams each change of facts to watchers, in the order of the log.
//!
//! The log has what was written and in which order; views have the verdict on each entry, and know
//! which of the facts that it touches existed before. All three are read by index. So every watcher
//! gets the same changes from any index on, whichever nodes answer and however the data is
//! partitioned.
//!
//! Entries are processed in runs. One request to the views gets the verdicts of a run, and another
//! finds which of its facts existed before it. From these the changes of each entry are computed in
//! order. Large transactions are processed one by one ([`bulk`]).
//!
//! A feed belongs to one database. It skips the entries of other databases, and ends when its
//! database is dropped. A watcher may want only some graphs ([`filter`]), and may begin with a
//! change set that views compute ([`catch_up`]).

mod bulk;
mod catch_up;
mod filter;
mod watcher;

use crate::admit::{DatabaseLimit, Limit};
use crate::source::Sources;
use crate::version::Versions;
use crate::write::verdict::verdict;
use beam_engine::{BATCH_MAX, Source};
use beam_fanout::{Question, Tally, Topic};
use beam_remote::log::RemoteLog;
use beam_remote::view::Asking;
use beam_wire::command::{Bulk, Command, FORMAT, FactRef, Transact, Verdict};
use beam_wire::database::{Envelope, bare};
use beam_wire::env::Env;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::api::FactChange;
use beam_wire::message::log::{Entries, Entry, Place};
use beam_wire::message::request::{CatchUp, WatchRequest};
use beam_wire::message::view::{VERDICTS_MAX, VerdictsChunk, ViewVerdicts};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Code, DatabaseId, Epoch, Fact, LogIndex, Range, Term, TermId, Version};
use filter::Filter;
use futures::stream::{StreamExt, TryStreamExt};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use watcher::Watcher;

/// The limit on watchers of one database on an api node. Each has its own stream of the log, and
/// its own requests to views.
const WATCHERS_MAX: usize = 256;

/// The node's limit on watchers. It is a quarter above that of one database, as a reserve for the
/// other databases.
pub(super) fn limit() -> Limit {
    Limit::new(WATCHERS_MAX + WATCHERS_MAX / 4, "watchers are already connected to this node", 1000)
}

pub(super) fn limit_within(node_limit: &Arc<Limit>) -> DatabaseLimit {
    DatabaseLimit::of(
        node_limit,
        Limit::new(
            WATCHERS_MAX,
            "watchers of this database are already connected to this node",
            1000,
        ),
    )
}

/// How long one step may take: an answer from views, or finding the position in the log.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// A run ends when its entries touch more facts than this. They take about four look-ups, which run
/// at once.
const RUN_FACTS: usize = 4 * BATCH_MAX;
const LOOKUPS_IN_FLIGHT: usize = 4;

/// Serves the change feeds of one database, with entries from the log, and verdicts and facts from
/// views.
pub(crate) struct Watches {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub log: RemoteLog,
    pub sources: Arc<Sources>,
    pub limit: DatabaseLimit,
    /// The limit on reads of whole graphs, against which a snapshot counts.
    pub graph_limit: Arc<DatabaseLimit>,
}

impl Watches {
    /// Streams changes until the watcher closes the call, or the database is dropped.
    pub(super) async fn watch(&self, call: Handle<WatchRequest>) -> Result<(), CallError> {
        let _admitted = self.limit.enter()?;
        let filter = &Filter::of(&call.request.options)?;
        let catch_up = call.request.options.catch_up;
        let reading_graphs =
            (catch_up == Some(CatchUp::Snapshot)).then(|| self.graph_limit.enter()).transpose()?;

        let deadline = self.env.now() + STEP_TIMEOUT;
        let place = self.versions.in_this_log(call.request.place).await?;
        let after = self.versions.in_current_epoch(place.version, deadline).await?;
        let after = self.versions.existing(after, deadline).await?;
        let mut watcher = Watcher::new(&self.env, call, Place { version: after, ..place });
        watcher.send_reached().await?;

        match catch_up {
            Some(CatchUp::Snapshot) => Box::pin(self.send_snapshot(&mut watcher, filter)).await?,
            Some(CatchUp::Difference) => {
                Box::pin(self.send_difference(&mut watcher, filter)).await?
            }
            None => {}
        }
        drop(reading_graphs);
        self.follow(watcher, filter).await
    }

    /// Sends the changes of each entry after the watcher's place.
    async fn follow(&self, mut watcher: Watcher<'_>, filter: &Filter) -> Result<(), CallError> {
        let after = watcher.reached.version;
        let mut reader = self.log.resume(watcher.reached, after.index.next(), true);
        loop {
            let Some(frame) = watcher.meanwhile(reader.next()).await?.map_err(too_old)? else {
                return Err(CallError::elsewhere(
                    Code::Unavailable,
                    "a log node ended the stream of entries",
                ));
            };
            if frame.epoch != after.epoch {
                return Err(recovered(watcher.reached.version));
            }
            watcher.ahead.extend(reader.places(&frame));
            for run in runs(frame, self.sources.database.id, filter) {
                let last = run.end;
                let version = Version { epoch: after.epoch, index: last };
                match &run.solo {
                    Some(SoloEntry::Bulk(bulk)) => self
                        .watch_bulk(&mut watcher, filter, version, bulk)
                        .await
                        .map_err(too_old)?,
                    Some(SoloEntry::Drop) => {
                        watcher.meanwhile(self.end_if_dropped(version)).await?.map_err(too_old)?
                    }
                    None => {}
                }
                for (version, changes) in
                    watcher.meanwhile(self.changes(after.epoch, run)).await?.map_err(too_old)?
                {
                    watcher.send(version, changes).await?;
                }
                // A watcher that reconnects needs none of these entries any more.
                watcher.passed(last).await?;
            }
        }
    }

    /// Fails if the drop at a version was committed.
    async fn end_if_dropped(&self, at: Version) -> Result<(), CallError> {
        if verdict(&self.sources.fanout, at, self.env.now() + STEP_TIMEOUT).await?
            != Verdict::Committed
        {
            return Ok(());
        }
        let message =
            format!("database `{}` was dropped at version {at}", self.sources.database.name);
        Err(self.sources.database.name.missing(message))
    }

    /// What each entry of a run has changed, without those that changed nothing.
    async fn changes(&self, epoch: Epoch, run: Run) -> Result<Vec<(Version, Changes)>, CallError> {
        let deadline = self.env.now() + STEP_TIMEOUT;
        let Some(last) = run.last() else { return Ok(Vec::new()) };
        let at = Version { epoch, index: last };
        let question = Verdicts { after: LogIndex(run.first.0 - 1), at };
        let verdicts = self.sources.fanout.ask(&question, deadline, &Tally::default()).await?.found;
        let committed: HashSet<LogIndex> = verdicts
            .iter()
            .filter(|(_, verdict)| *verdict == Verdict::Committed)
            .map(|(index, _)| *index)
            .collect();
        if let Some(index) = run.undecodable.iter().find(|index| committed.contains(index)) {
            let message = format!(
                "entry {index} has a format that this node cannot read: upgrade beam on this node"
            );
            return Err(CallError::elsewhere(Code::Unsupported, message));
        }
        let written: Vec<WatchedTransaction> =
            run.written.into_iter().filter(|w| committed.contains(&w.index)).collect();
        let Some(first) = written.first() else { return Ok(Vec::new()) };
        let before = Version { epoch, index: LogIndex(first.index.0 - 1) };
        let mut live = self.live(&written, before, deadline).await?;
        let changes =
            written.into_iter().map(|w| (Version { epoch, index: w.index }, w.changes(&mut live)));
        Ok(changes.filter(|(_, changes)| changes.facts.len() > 0).collect())
    }

    /// Returns the touched facts that existed at a version.
    async fn live(
        &self,
        written: &[WatchedTransaction],
        at: Version,
        deadline: Instant,
    ) -> Result<HashSet<Fact>, CallError> {
        let mut touched: Vec<Fact> =
            written.iter().flat_map(|w| w.facts().map(|(fact, _)| fact)).collect();
        touched.sort_unstable();
        touched.dedup();
        let source = self.sources.at(at, deadline);
        let lookups: Vec<Vec<Pattern>> = touched
            .chunks(BATCH_MAX)
            .map(|facts| facts.iter().map(exact_pattern).collect())
            .collect();
        let found = futures::stream::iter(lookups)
            .map(|patterns| source.lookup(patterns, usize::MAX))
            .buffered(LOOKUPS_IN_FLIGHT)
            .try_fold(HashSet::new(), async |mut live, found| {
                live.extend(found.facts);
                Ok(live)
            });
        found.await
    }
}

/// The pattern that matches a fact and nothing else.
fn exact_pattern(fact: &Fact) -> Pattern {
    let graph = match fact.graph {
        TermId::DEFAULT_GRAPH => GraphPattern::Default,
        graph => GraphPattern::Named(graph),
    };
    Pattern {
        subject: Some(fact.subject),
        predicate: Some(fact.predicate),
        object: Some(fact.object),
        graph,
    }
}

/// The error that ends a feed when a new epoch begins. The watcher's version may be lost in that
/// epoch; a new call checks that, and translates the version.
fn recovered(reached: Version) -> CallError {
    let message =
        format!("the database was recovered or restored after {reached}: watch again from there");
    CallError::later(Code::Unavailable, 500, message)
}

/// Turns an error into `TooOld` if the log has truncated the entries, or the views no longer know
/// their verdicts.
fn too_old(error: CallError) -> CallError {
    match error.code {
        Code::Discarded | Code::OutcomeUnknown => {
            let message = format!(
                "changes this old are no longer kept. Read the newest version and watch from \
                 there ({error})"
            );
            CallError::never(Code::TooOld, message)
        }
        _ => error,
    }
}

/// Entries that are processed together.
#[derive(Debug)]
struct Run {
    /// The indexes of the first and last entry, of any kind.
    first: LogIndex,
    end: LogIndex,
    written: Vec<WatchedTransaction>,
    /// Entries that this node cannot decode. Views reject them too, unless this node is too old:
    /// then their verdicts show that they are committed.
    undecodable: Vec<LogIndex>,
    facts: usize,
    /// Set if the run consists of one entry that must be processed by itself.
    solo: Option<SoloEntry>,
}

/// An entry that is processed by itself.
#[derive(Debug)]
enum SoloEntry {
    Bulk(Box<Bulk>),
    /// The entry drops the database, unless it is rejected.
    Drop,
}

/// A transaction in the log, without the facts that the watcher does not want.
#[derive(Debug)]
struct WatchedTransaction {
    index: LogIndex,
    transact: Transact,
    ids: Vec<TermId>,
}

impl Run {
    fn from(first: LogIndex) -> Run {
        Run {
            first,
            end: first,
            written: Vec::new(),
            undecodable: Vec::new(),
            facts: 0,
            solo: None,
        }
    }

    /// The last entry whose verdict is needed.
    fn last(&self) -> Option<LogIndex> {
        self.written
            .last()
            .map(|w| w.index)
            .into_iter()
            .chain(self.undecodable.last().copied())
            .max()
    }
}

/// Groups entries into runs. A frame without entries only reports where the log ends, and gives no
/// run.
fn runs(frame: Entries, database: DatabaseId, filter: &Filter) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    for (index, entry) in (frame.first.0..).map(LogIndex).zip(frame.entries) {
        let decoded = match &entry {
            Entry::Data { body, .. } if Envelope::of(body) == Envelope::Drop(database) => {
                runs.push(Run { solo: Some(SoloEntry::Drop), ..Run::from(index) });
                continue;
            }
            Entry::Data { body, .. } if !is_of_another(body, database) => {
                Some(Command::decode_with_ids(body))
            }
            Entry::Data { .. } | Entry::Skip => None,
        };
        if let Some(Ok((Command::Bulk(bulk), _))) = decoded {
            runs.push(Run { solo: Some(SoloEntry::Bulk(Box::new(bulk))), ..Run::from(index) });
            continue;
        }
        let is_full = |run: &Run| {
            run.solo.is_some() || run.facts > RUN_FACTS || index.0 - run.first.0 >= VERDICTS_MAX
        };
        if runs.last().is_none_or(is_full) {
            runs.push(Run::from(index));
        }
        let run = runs.last_mut().expect("one was pushed above");
        run.end = index;
        let Some(decoded) = decoded else { continue };
        match decoded {
            Ok((Command::Transact(mut transact), ids)) => {
                let is_wanted = |written: &FactRef| filter.wants(&written.fact(&ids));
                transact.deletes.retain(is_wanted);
                transact.inserts.retain(is_wanted);
                if let facts @ 1.. = transact.deletes.len() + transact.inserts.len() {
                    run.facts += facts;
                    run.written.push(WatchedTransaction { index, transact, ids });
                }
            }
            Ok(_) => {}
            Err(_) => run.undecodable.push(index),
        }
    }
    runs
}

/// Whether an entry is certainly not for a database. One in a newer format may name its database in
/// another way.
fn is_of_another(body: &[u8], database: DatabaseId) -> bool {
    Envelope::of(body).database() != database
        && Command::format_of(bare(body)).is_ok_and(|format| format <= FORMAT)
}

impl WatchedTransaction {
    /// Every fact that the transaction deletes or inserts, both as ids and as references into its
    /// table of terms.
    fn facts(&self) -> impl Iterator<Item = (Fact, FactRef)> {
        let Transact { deletes, inserts, .. } = &self.transact;
        deletes.iter().chain(inserts).map(|written| (written.fact(&self.ids), *written))
    }

    /// Returns the changes of the transaction. `live` has the facts that exist before it, and is
    /// updated to those that exist after it.
    fn changes(self, live: &mut HashSet<Fact>) -> Changes {
        let inserts: HashSet<Fact> =
            self.transact.inserts.iter().map(|f| f.fact(&self.ids)).collect();
        let touched: BTreeMap<Fact, FactRef> = self.facts().collect();
        let mut deleted = Vec::new();
        let mut inserted = Vec::new();
        for (fact, written) in touched {
            // Deletes apply before inserts, so a fact exists afterwards exactly if it is inserted.
            match (live.contains(&fact), inserts.contains(&fact)) {
                (false, true) => {
                    live.insert(fact);
                    inserted.push((true, written));
                }
                (true, false) => {
                    live.remove(&fact);
                    deleted.push((false, written));
                }
                (true, true) | (false, false) => {}
            }
        }
        deleted.append(&mut inserted);
        Changes { terms: self.transact.terms, facts: deleted.into_iter() }
    }
}

/// The changes of one transaction. Each gets its terms only when it is sent: thousands of facts may
/// share one long term.
struct Changes {
    terms: Vec<Term>,
    /// Each changed fact, with true for an insert and false for a delete.
    facts: std::vec::IntoIter<(bool, FactRef)>,
}

impl Iterator for Changes {
    type Item = FactChange;

    fn next(&mut self) -> Option<FactChange> {
        let (inserted, written) = self.facts.next()?;
        let term = |number: u32| self.terms[number as usize].clone();
        let fact = [written.subject, written.predicate, written.object].map(term);
        Some(FactChange { inserted, fact, graph: written.graph.map(term) })
    }
}

/// Asks for the verdicts on a run of entries. Any view knows them.
struct Verdicts {
    after: LogIndex,
    at: Version,
}

impl Question for Verdicts {
    type Call = ViewVerdicts;
    type Found = (LogIndex, Verdict);

    fn topic(&self) -> Topic<'_> {
        Topic { asking: Asking::Verdict, at: self.at, space: None, wanted: &[Range::ALL] }
    }

    fn request(&self, _: Range) -> ViewVerdicts {
        ViewVerdicts { after: self.after, at: self.at }
    }

    fn take(
        &self,
        _: &ViewVerdicts,
        reply: VerdictsChunk,
    ) -> Result<Vec<(LogIndex, Verdict)>, CallError> {
        Ok(reply.verdicts)
    }
}
