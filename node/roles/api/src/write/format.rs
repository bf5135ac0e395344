//! The command format in force, which decides what this node may append. Views know it, because
//! they read the log.
//!
//! An api node also writes under older formats, and never raises the format by itself:
//! - Only an admin may raise the format, and log nodes of 0.3.0 enforce that. If an api node
//!   depended on raising it, writes would fail during the rolling upgrade of a cluster that has an
//!   older format in force.
//! - Raising it to format 3 shortens the history that users can read from a million entries to 24
//!   hours. No node may decide that.

use beam_engine::Conflicts;
use beam_fanout::position;
use beam_remote::view::{Asking, RemoteViews, View, Views};
use beam_wire::command::{
    BULK_FORMAT, GRAPH_READS_FORMAT, LONG_FACTS_FORMAT, RELEASE_FORMAT, SHORT_FACT_BYTES_MAX,
    SPARING_FORMAT, STAMP_FORMAT,
};
use beam_wire::database::DATABASES_FORMAT;
use beam_wire::env::Env;
use beam_wire::message::view::ViewRules;
use beam_wire::{CallError, Code, Epoch};
use futures::FutureExt;
use futures::stream::{FuturesUnordered, StreamExt};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// How long views may take to report the format.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before a further view is asked.
const NEXT_VIEW_AFTER: Duration = Duration::from_millis(100);
/// While the format in force lacks stamps or reads by graph, writes ask the views again at most
/// this often.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Asks the views which command format is in force, and caches the answer for the epoch.
pub(crate) struct FormatInForce {
    env: Env,
    views: RemoteViews,
    known: Mutex<Option<EpochFormat>>,
    /// When [`FormatInForce::conflicts`] has last asked in the background.
    asked_for_conflicts: Mutex<Option<Instant>>,
}

/// Within an epoch, the format only rises. A recovery may take it back.
#[derive(Clone, Copy)]
struct EpochFormat {
    epoch: Epoch,
    /// The command format in force; none if no view has answered.
    format: Option<u16>,
    since: Instant,
}

impl FormatInForce {
    pub fn new(env: &Env, views: RemoteViews) -> FormatInForce {
        FormatInForce {
            env: env.clone(),
            views,
            known: Mutex::default(),
            asked_for_conflicts: Mutex::default(),
        }
    }

    /// Whether a transaction of an epoch may have a stamp; none if no view reports the format.
    pub async fn has_stamps(&self, epoch: Epoch) -> Option<bool> {
        let format = match self.known_of(epoch) {
            Some(known)
                if known.format >= Some(STAMP_FORMAT)
                    || self.env.now() < known.since + ASK_EVERY =>
            {
                known.format
            }
            _ => Box::pin(self.ask(epoch)).await,
        };
        format.map(|format| format >= STAMP_FORMAT)
    }

    /// How views judge reads, as far as is known without waiting. [`Conflicts::InAnyGraph`] is safe
    /// under every format, and is returned while the format is unknown.
    pub fn conflicts(self: &Arc<Self>, epoch: Epoch) -> Conflicts {
        if self.known_of(epoch).and_then(|known| known.format) >= Some(GRAPH_READS_FORMAT) {
            return Conflicts::ByGraph;
        }

        let now = self.env.now();
        let mut asked = self.asked_for_conflicts.lock().unwrap_or_else(PoisonError::into_inner);
        if asked.is_none_or(|asked| now >= asked + ASK_EVERY) {
            *asked = Some(now);
            let own = self.clone();
            self.env
                .tasks()
                .serve("api.format", async move { own.ask(epoch).map(drop).await })
                .detach();
        }
        Conflicts::InAnyGraph
    }

    /// Whether large transactions can be written; none if no view reports the format.
    pub async fn takes_bulks(&self) -> Option<bool> {
        let epoch = position::epoch(self.views.table().iter())?;
        match self.known_of(epoch) {
            Some(known) if known.format >= Some(BULK_FORMAT) => Some(true),
            _ => Box::pin(self.ask(epoch)).await.map(|format| format >= BULK_FORMAT),
        }
    }

    /// Whether it is known that a clear of all graphs leaves the settings and the shapes alone.
    pub async fn spares_system_graphs(&self, epoch: Epoch) -> bool {
        matches!(self.has(epoch, SPARING_FORMAT).await, Ok(true))
    }

    /// Refuses a large transaction unless it is known that all views can apply it.
    pub async fn check_takes_bulks(&self) -> Result<(), CallError> {
        match self.takes_bulks().await {
            Some(true) => Ok(()),
            Some(false) => {
                let message = "a transaction of this size needs command format 2: run `beam log \
                               upgrade 2`, or split it";
                Err(CallError::never(Code::TooLarge, message))
            }
            None => {
                let message = "no view has answered which command format is in force, which a \
                               large transaction depends on";
                Err(CallError::later(Code::Unavailable, 500, message))
            }
        }
    }

    /// Refuses a change of the catalog unless it is known that all views can apply it.
    pub async fn check_has_databases(&self, epoch: Epoch) -> Result<(), CallError> {
        if self.has(epoch, DATABASES_FORMAT).await? {
            return Ok(());
        }
        Err(CallError::never(
            Code::Unsupported,
            format!("several databases need {}", upgrade_to(DATABASES_FORMAT)),
        ))
    }

    /// Refuses a release unless it is known that all views carry it out.
    pub async fn check_has_releases(&self, epoch: Epoch) -> Result<(), CallError> {
        if self.has(epoch, RELEASE_FORMAT).await? {
            return Ok(());
        }
        Err(CallError::never(
            Code::Unsupported,
            format!("releasing parts needs {}", upgrade_to(RELEASE_FORMAT)),
        ))
    }

    /// Refuses a part with a long fact unless it is known that all views can apply it.
    pub async fn check_takes_long_facts(&self, epoch: Epoch) -> Result<(), CallError> {
        if self.has(epoch, LONG_FACTS_FORMAT).await? {
            return Ok(());
        }
        let mib = SHORT_FACT_BYTES_MAX >> 20;
        let message =
            format!("a fact of more than {mib} MiB needs {}", upgrade_to(LONG_FACTS_FORMAT));
        Err(CallError::never(Code::TooLarge, message))
    }

    /// Whether the format `wanted` or a newer one is in force. Fails if no view reports the format.
    async fn has(&self, epoch: Epoch, wanted: u16) -> Result<bool, CallError> {
        if self.known_of(epoch).and_then(|known| known.format) >= Some(wanted) {
            return Ok(true);
        }
        let unknown = || {
            CallError::later(
                Code::Unavailable,
                500,
                "no view has answered which command format is in force",
            )
        };
        Ok(Box::pin(self.ask(epoch)).await.ok_or_else(unknown)? >= wanted)
    }

    /// Asks the views of an epoch one after another, those of this datacenter first, and caches the
    /// first answer.
    async fn ask(&self, epoch: Epoch) -> Option<u16> {
        let table = self.views.table();
        let deadline = self.env.now() + TIMEOUT;
        // A view that is still being built may not have reached the upgrade.
        let mut views: Vec<&View> = table
            .iter()
            .filter(|view| view.status.state.answers() && view.status.epoch == Some(epoch))
            .collect();
        views.sort_by_key(|view| !view.home);
        let mut answers = FuturesUnordered::new();
        for (rank, view) in (0..).zip(views) {
            answers.push(self.ask_view(view, NEXT_VIEW_AFTER * rank, deadline));
        }
        let mut format = None;
        while format.is_none()
            && let Ok(Some(answer)) = self.env.timeout_at(deadline, answers.next()).await
        {
            format = answer;
        }
        let format = format.max(self.known_of(epoch).and_then(|known| known.format));
        *self.known() = Some(EpochFormat { epoch, format, since: self.env.now() });
        format
    }

    async fn ask_view(&self, view: &View, after: Duration, deadline: Instant) -> Option<u16> {
        if !after.is_zero() {
            self.env.sleep(after).await;
        }
        self.views.call(view, Asking::Verdict, ViewRules, deadline).next().await?.ok()?.format
    }

    fn known_of(&self, epoch: Epoch) -> Option<EpochFormat> {
        self.known().filter(|known| known.epoch == epoch)
    }

    fn known(&self) -> MutexGuard<'_, Option<EpochFormat>> {
        self.known.lock().expect("no holder panics")
    }
}

/// The end of an error message that begins with "… needs": the format, and how to activate it.
fn upgrade_to(format: u16) -> String {
    format!(
        "command format {format}: upgrade all nodes, and run `beam log upgrade {format}`. Nothing \
         was changed"
    )
}
