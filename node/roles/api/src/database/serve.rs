//! Confirms the database of a call, and words the errors for a database that was dropped.

use super::{Database, Databases, WantedDatabase};
use beam_wire::message::Call;
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, Code, Position, Problem};
use std::sync::Arc;
use tokio::time::Instant;

/// How often a call resolves the name of its database. An attempt fails only after another drop of
/// that name, or if views have fallen back behind the creation.
pub(crate) const ATTEMPTS_MAX: usize = 3;

impl Databases {
    /// Opens a call that cannot run again, and returns its database once that is confirmed at the
    /// call's position.
    pub async fn confirmed<C: Call>(
        &self,
        call: Incoming,
        deadline: Instant,
        position: impl FnOnce(&C) -> Position,
    ) -> Result<(Arc<Database>, Handle<C>), CallError> {
        let (wanted, call) = WantedDatabase::of(call, position)?;
        if wanted.name.is_default() {
            return Ok((self.default.clone(), call));
        }

        let mut database = self.find(&wanted, deadline).await?;
        for _ in 0..ATTEMPTS_MAX {
            let at = self.common.versions.resolve(wanted.position, deadline).await?;
            match database.sources.confirm(at, deadline).await {
                Err(error) if error.code == Code::NoDatabase => {
                    database = Box::pin(self.find_again(&wanted, &database, deadline)).await?;
                }
                confirmed => return confirmed.map(|()| (database, call)),
            }
        }
        Err(wanted.unsettled())
    }
}

impl Database {
    /// Makes a `NoDatabase` error name this database, for an operation that does not run again. A
    /// view's refusal would show the id, and not the name.
    pub fn with_name(&self, error: CallError) -> CallError {
        let name = &self.entry().name;
        let is_named =
            matches!(&error.problem, Some(Problem::MissingDatabase(named)) if **named == *name);
        if error.code == Code::NoDatabase && !is_named { name.not_found() } else { error }
    }
}

/// Turns `NoDatabase` into `TooOld`, for a read that has already sent replies. The database existed
/// at the version of the read, so it was dropped and the catalog has forgotten it since.
pub(crate) fn dropped_midway(error: CallError) -> CallError {
    match error.code {
        Code::NoDatabase => CallError::never(
            Code::TooOld,
            "the database was dropped, and its history is no longer kept",
        ),
        _ => error,
    }
}

impl WantedDatabase {
    /// The error of a call whose name has meant another database at each attempt.
    pub fn unsettled(&self) -> CallError {
        let message =
            format!("database `{}` was just created, and not all views have it yet", self.name);
        CallError::later(Code::Unavailable, 100, message)
    }
}
