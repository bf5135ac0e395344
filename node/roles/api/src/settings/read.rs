//! Reads the settings at the version of a query, without making the query wait.
//!
//! The settings are looked up once for each version. Meanwhile the query runs with the values that
//! were read last, and nothing of its result is used until the look-up has confirmed those. Only
//! after a change of the settings does a query start again.

use super::Settings;
use beam_engine::Source;
use beam_wire::settings::QuerySettings;
use beam_wire::{CallError, Version};
use futures::future::{BoxFuture, maybe_done};
use std::collections::VecDeque;
use std::pin::pin;

use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::Instant;

/// The number of versions whose settings are cached: more than concurrent queries read.
const VERSIONS_MAX: usize = 64;
/// How long cached settings are used. A log that replaces this one has the same versions again, so
/// no value is kept for long.
const AGE_MAX: Duration = Duration::from_secs(10);

/// The settings of the versions that were read lately.
#[derive(Default)]
pub(crate) struct Readings {
    /// Oldest first.
    recent: Mutex<VecDeque<Reading>>,
    last: Mutex<QuerySettings>,
}

struct Reading {
    at: Version,
    began: Instant,
    settings: Arc<OnceCell<QuerySettings>>,
}

impl Readings {
    /// The cell for the settings of a version, which all queries of that version share.
    fn at(&self, at: Version, now: Instant) -> Arc<OnceCell<QuerySettings>> {
        let mut recent = self.recent.lock().expect("no holder panics");
        if let Some(reading) =
            recent.iter().rev().find(|reading| reading.at == at && now - reading.began < AGE_MAX)
        {
            return reading.settings.clone();
        }
        if recent.len() == VERSIONS_MAX {
            recent.pop_front();
        }
        let settings = Arc::new(OnceCell::new());
        recent.push_back(Reading { at, began: now, settings: settings.clone() });
        settings
    }
}

impl Settings {
    /// Returns the result of `run` for the settings at a version. `run` may first be called with
    /// guessed settings, so it must have no side effects.
    pub(crate) async fn run_with<'a, T>(
        &self,
        at: Version,
        deadline: Instant,
        run: impl Fn(QuerySettings) -> BoxFuture<'a, Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let settings = self.readings.at(at, self.env.now());
        if let Some(known) = settings.get() {
            return run(*known).await;
        }
        let guess = *self.readings.last.lock().expect("no holder panics");
        let mut reading = Box::pin(settings.get_or_try_init(|| self.read(at, deadline)));
        let read = {
            let mut guessed = pin!(maybe_done(run(guess)));
            let read = tokio::select! {
                biased;
                read = &mut reading => *read?,
                () = &mut guessed => *reading.await?,
            };
            if read == guess {
                guessed.as_mut().await;
                return guessed.take_output().expect("it is done");
            }
            read
        };
        run(read).await
    }

    /// The settings at a version.
    pub(crate) async fn at(
        &self,
        at: Version,
        deadline: Instant,
    ) -> Result<QuerySettings, CallError> {
        self.readings
            .at(at, self.env.now())
            .get_or_try_init(|| self.read(at, deadline))
            .await
            .copied()
    }

    async fn read(&self, at: Version, deadline: Instant) -> Result<QuerySettings, CallError> {
        let source = self.sources.at(at, deadline);
        let settings = QuerySettings::of(
            &source.lookup(QuerySettings::patterns().into(), beam_engine::BATCH_MAX).await?.facts,
        );
        *self.readings.last.lock().expect("no holder panics") = settings;
        Ok(settings)
    }
}
