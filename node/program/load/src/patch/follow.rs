//! Applies the patches of a source exactly once: in batches, each of which is committed together
//! with the position after it.
//!
//! The database has the only copy of the position. So a follower may be killed at any time, and
//! several may run at once: all but one find that the position has moved, and go on from there.

use super::files::Files;
use super::web::{Feed, Log};
use super::{Destination, MEMORY_BYTES};
use crate::{Start, Temporary};
use anyhow::{Context, Result};
use beam_client::Version;
use beam_client_core::Advance;
use beam_rdf::read::patch::{Changes, Checks, Totals};
use beam_wire::env::Env;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::time::Duration;

/// The pause when a source has nothing new.
const POLL: Duration = Duration::from_millis(250);
/// The pause after a failure that may pass.
const AFTER_FAILURE: Duration = Duration::from_secs(2);
/// A position that has moved without a change is committed so often. A quiet feed would otherwise
/// outgrow its history.
const IDLE_COMMIT: Duration = Duration::from_secs(60);
/// How often a follower without work reads its position. A restore or a recovery may have put that
/// back.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// A follower says what it waits for after so many polls, which take ten seconds.
const POLLS_UNTIL_NOTE: u64 = 40;

/// A batch ends with the patch that reaches one of these sizes. Views apply that much within a
/// second.
const BATCH_ROWS: u64 = 100_000;
const BATCH_BYTES: u64 = 16 << 20;
const BATCH_PATCHES: u64 = 10_000;

/// Where patches come from.
pub enum Source {
    /// A file that grows, or a directory of files.
    Files(Files),
    /// The change feed of another Beam.
    Feed(Feed),
    /// The patch log of an RDF Delta.
    Log(Log),
}

/// Patches that follow one another in their source.
pub struct Batch {
    pub changes: Changes,
    pub checks: Checks,
    pub patches: u64,
    pub patches_max: u64,
    /// The position after them, unless the source has not moved.
    pub end: Option<End>,
    pub next: Next,
}

/// The position after a batch.
pub struct End {
    position: Value,
    /// The last patch in words for a message.
    patch: String,
}

/// What follows a batch.
pub enum Next {
    More,
    Nothing,
    /// A patch that its writer may still complete, or a source that may still begin.
    Awaited(anyhow::Error),
    Failure(anyhow::Error),
}

/// What the database keeps of a source.
#[derive(Serialize, Deserialize)]
struct Stored {
    /// The number of commits so far. No text comes twice, even if the source is read again from its
    /// beginning.
    batch: u64,
    at: Value,
}

/// What a follower does when it has applied all that its source has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AtEnd {
    /// The follower returns.
    Stop,
    /// The follower waits for more.
    Wait,
}

/// What a follower reports.
pub enum Event<'a> {
    /// Changes were committed.
    Committed(Version, Totals),
    /// The source has ended in an incomplete patch for a while, or has not begun.
    Waiting(&'a anyhow::Error),
    /// The follower has begun to fail, and tries again.
    Failing(&'a anyhow::Error),
    /// The failures have ended.
    Recovered,
    /// The database has lost patches, which are applied again.
    Rewound,
}

/// Applies the patches of one source.
pub struct Follower<'a> {
    env: Env,
    destination: &'a dyn Destination,
    source: Source,
    name: String,
    at_end: AtEnd,
    checks: Checks,
    report: &'a mut dyn FnMut(Event<'_>),
    /// The text of the position in the database, as it was last seen.
    stored: Option<String>,
    /// The position from which the source is read. It is ahead of the stored one only by patches
    /// without changes.
    at: Option<Value>,
    patches_max: u64,
    /// The Unix time of the last commit.
    committed_at: Duration,
}

impl Batch {
    pub fn new(patches_max: u64, checks: Checks) -> Batch {
        Batch {
            changes: Changes::new(MEMORY_BYTES),
            checks,
            patches: 0,
            patches_max,
            end: None,
            next: Next::More,
        }
    }

    pub fn is_full(&self) -> bool {
        let totals = self.changes.totals();
        self.patches >= self.patches_max
            || totals.rows() >= BATCH_ROWS
            || totals.bytes >= BATCH_BYTES
    }

    /// Notes the position after the patches so far, and what messages call the last of them.
    pub fn end_at(&mut self, position: &impl Serialize, patch: String) {
        let position =
            serde_json::to_value(position).expect("a position has only texts and numbers");
        self.end = Some(End { position, patch });
    }

    fn has_changes(&self) -> bool {
        self.changes.totals().rows() > 0 || !self.changes.prefixes.is_empty()
    }
}

impl Source {
    async fn read(&mut self, env: &Env, at: Option<&Value>, batch: Batch) -> Result<Batch> {
        match self {
            Source::Files(files) => {
                let (files, at) = (files.clone(), position_of(at)?);
                env.blocking(move || files.read(at, batch)).await
            }
            Source::Feed(feed) => feed.read(env, position_of(at)?, batch).await,
            Source::Log(log) => log.read(env, position_of(at)?, batch).await,
        }
    }
}

fn position_of<P: DeserializeOwned>(at: Option<&Value>) -> Result<Option<P>> {
    let position = at.map(|at| serde_json::from_value(at.clone())).transpose();
    position.ok().context(
        "the stored position is that of another kind of source: choose another --name, or add \
         --from-start",
    )
}

fn stored_of(text: Option<&str>) -> Result<Option<Stored>> {
    let stored = text.map(serde_json::from_str).transpose();
    stored
        .ok()
        .context("another program has stored the position of this source: choose another --name")
}

impl<'a> Follower<'a> {
    /// `name` is that of the source in the database.
    pub fn new(
        env: &Env,
        destination: &'a dyn Destination,
        source: Source,
        name: String,
        at_end: AtEnd,
        checks: Checks,
        report: &'a mut dyn FnMut(Event<'_>),
    ) -> Follower<'a> {
        Follower {
            committed_at: env.unix_time(),
            env: env.clone(),
            destination,
            source,
            name,
            at_end,
            checks,
            report,
            stored: None,
            at: None,
            patches_max: BATCH_PATCHES,
        }
    }

    /// Applies patches until the source has no more, or for ever.
    pub async fn run(mut self, start: Start) -> Result<()> {
        let env = self.env.clone();
        self.has_moved().await?;
        if start == Start::Restart {
            self.at = None;
        }

        let mut polls = 0;
        let mut is_failing = false;
        let mut checked = env.now();
        loop {
            let mut next = self.step().await.unwrap_or_else(Next::Failure);
            let is_idle = matches!(next, Next::Nothing | Next::Awaited(_));
            if is_idle
                && (self.at_end == AtEnd::Stop || is_failing || env.now() >= checked + CHECK_EVERY)
            {
                checked = env.now();
                next = self.has_moved().await.map_or_else(Next::Failure, |has_moved| {
                    if has_moved { Next::More } else { next }
                });
            }
            if !matches!(next, Next::Failure(_)) && std::mem::take(&mut is_failing) {
                (self.report)(Event::Recovered);
            }
            polls = if matches!(next, Next::Awaited(_)) { polls + 1 } else { 0 };

            match (next, self.at_end) {
                (Next::More, _) => {}
                (Next::Nothing, AtEnd::Stop) => return Ok(()),
                (Next::Nothing, AtEnd::Wait) => {
                    self.patches_max = BATCH_PATCHES;
                    env.sleep(POLL).await;
                }
                (Next::Awaited(error), AtEnd::Wait) => {
                    if polls == POLLS_UNTIL_NOTE {
                        (self.report)(Event::Waiting(&error));
                    }
                    env.sleep(POLL).await;
                }
                (Next::Failure(error), AtEnd::Wait) if error.is::<Temporary>() => {
                    if !std::mem::replace(&mut is_failing, true) {
                        (self.report)(Event::Failing(&error));
                    }
                    env.sleep(AFTER_FAILURE).await;
                }
                // Another follower may be past the place at which this one has failed.
                (Next::Awaited(error) | Next::Failure(error), _) => {
                    if error.is::<Temporary>() || !self.has_moved().await.unwrap_or(false) {
                        return Err(error);
                    }
                }
            }
        }
    }

    /// Reads one batch, and commits it.
    async fn step(&mut self) -> Result<Next> {
        let env = self.env.clone();
        let batch = self
            .source
            .read(&env, self.at.as_ref(), Batch::new(self.patches_max, self.checks.clone()))
            .await?;
        let is_last = self.at_end == AtEnd::Stop && !matches!(batch.next, Next::More);
        let is_due =
            batch.has_changes() || is_last || env.unix_time() >= self.committed_at + IDLE_COMMIT;
        let Batch { changes, patches, end, next, .. } = batch;
        let Some(End { position: end, patch }) = end else { return Ok(next) };
        if !is_due {
            self.at = Some(end);
            return Ok(next);
        }

        let number = stored_of(self.stored.as_deref())?.map_or(1, |stored| stored.batch + 1);
        let to = serde_json::to_string(&Stored { batch: number, at: end.clone() })?;
        let advance = Advance { source: self.name.clone(), from: self.stored.clone(), to };
        let totals = changes.totals();
        match self.destination.advance(changes, &advance).await {
            Ok(Some(version)) => {
                self.stored = Some(advance.to);
                self.at = Some(end);
                self.committed_at = env.unix_time();
                if totals.rows() > 0 {
                    (self.report)(Event::Committed(version, totals));
                }
                Ok(next)
            }
            Ok(None) => self.has_moved().await.map(|_| Next::More),
            Err(error) if error.is::<Temporary>() => Err(error),
            // Smaller batches apply the patches before the one that is refused.
            Err(_) if patches > 1 => {
                self.patches_max = patches / 2;
                Ok(Next::More)
            }
            Err(error) => Err(error.context(format!("{patch} was refused"))),
        }
    }

    /// Reads the stored position, and goes on from there if another follower, or a commit with an
    /// unknown outcome, has moved it.
    async fn has_moved(&mut self) -> Result<bool> {
        let stored = self.destination.position(&self.name).await?;
        if stored == self.stored {
            return Ok(false);
        }
        let (before, found) = (stored_of(self.stored.as_deref())?, stored_of(stored.as_deref())?);
        if found.as_ref().map(|found| found.batch) < before.map(|before| before.batch) {
            (self.report)(Event::Rewound);
        }
        self.at = found.map(|found| found.at);
        self.stored = stored;
        Ok(true)
    }
}
