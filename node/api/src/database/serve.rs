//! Confirms the database of a call, and words the errors of one that has gone.

use super::{Database, Databases, Wanted};
use beam_wire::message::Call;
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, Code, Position, Problem};
use std::sync::Arc;
use tokio::time::Instant;

/// A further attempt needs another drop of the same name, or views that have fallen back behind its
/// creation.
pub(crate) const ATTEMPTS_MAX: usize = 3;

impl Databases {
    /// The database of a call that cannot run again, once it is confirmed at the call's position.
    pub async fn confirmed<C: Call>(
        &self,
        call: Incoming,
        deadline: Instant,
        position: impl FnOnce(&C) -> Position,
    ) -> Result<(Arc<Database>, Handle<C>), CallError> {
        let (wanted, call) = Wanted::of(call, position)?;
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
    /// The error of an operation that does not run again. A view's refusal would show the id, and
    /// not the name.
    pub fn with_name(&self, error: CallError) -> CallError {
        let name = &self.entry().name;
        let is_named =
            matches!(&error.problem, Some(Problem::MissingDatabase(named)) if **named == *name);
        if error.code == Code::NoDatabase && !is_named { name.not_found() } else { error }
    }
}

/// The error of a read that has sent replies. Its version had the database, so the catalog has
/// forgotten that since.
pub(crate) fn midway(error: CallError) -> CallError {
    match error.code {
        Code::NoDatabase => CallError::never(
            Code::TooOld,
            "the database was dropped, and its history is no longer kept",
        ),
        _ => error,
    }
}

impl Wanted {
    /// The error of a call whose name has meant another database at each attempt.
    pub fn unsettled(&self) -> CallError {
        let message =
            format!("database `{}` was just created, and not all views have it yet", self.name);
        CallError::later(Code::Unavailable, 100, message)
    }
}
