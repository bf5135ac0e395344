//! The identity of the log that this node's versions belong to. Sessions and watchers compare it
//! with the identity of the log that they have read before.

use super::Versions;
use beam_remote::view::{Asking, View, Views};
use beam_wire::message::log::{LogIdentity, Place};
use beam_wire::message::view::ViewPlaces;
use beam_wire::{CallError, Code};
use futures::StreamExt;
use std::time::Duration;

/// How long a view may take to name its log.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

impl Versions {
    /// Has the log check the place of a session, and returns the place with its missing fields
    /// filled in.
    pub(crate) async fn complete(&self, place: Place) -> Result<Place, CallError> {
        self.log.complete(self.in_this_log(place).await?).await
    }

    /// Adds the identity of this cluster's log to a place. Fails if the place names another log.
    pub(crate) async fn in_this_log(&self, place: Place) -> Result<Place, CallError> {
        let log = self.identity().await;
        if let Some((theirs, ours)) = place.log.zip(log).filter(|(theirs, ours)| theirs != ours) {
            let message = format!(
                "what was read or written before is of log {theirs}, and this database has log \
                 {ours}. Read the newest version and continue from there"
            );
            return Err(CallError::never(Code::WrongEpoch, message));
        }
        Ok(Place { log: place.log.or(log), ..place })
    }

    /// The log that the serving views follow; none if no view serves, or knows it. A view is asked
    /// once for each connection, since it changes to another log only when it is started with an
    /// empty directory.
    pub(crate) async fn identity(&self) -> Option<LogIdentity> {
        let table = self.views.table();
        let serving = || table.iter().filter(|view| view.status.state.answers());
        if let Some(known) = serving().find_map(|view| view.record.log()) {
            return Some(known);
        }
        let view = serving().max_by_key(|view| view.home)?;
        let log = Box::pin(self.env.timeout(ANSWER_WITHIN, self.log_of(view))).await.ok()??;
        view.record.set_log(Some(log));
        Some(log)
    }

    /// Asks a view which log it follows. Returns none if it names no log, and also if the call
    /// fails.
    async fn log_of(&self, view: &View) -> Option<LogIdentity> {
        let mut places =
            self.views.call(view, Asking::Behind, ViewPlaces, self.env.now() + ANSWER_WITHIN);
        loop {
            let view = places.next().await?.ok()?;
            if view.status.state.answers()
                && let Some(log) = view.place.and_then(|place| place.log)
            {
                return Some(log);
            }
        }
    }
}
