//! Notices that the database of a load was dropped, and that another one has taken its name.
//!
//! The transactions of a load read nothing, so the new database would accept them. The catalog is
//! therefore read before the first transaction, before a later one if the last look is old, and at
//! the end. A load that succeeds has all its facts in one database.

use crate::client::{Client, lock};
use crate::error::ClientError;
use beam_wire::database::DatabaseId;
use beam_wire::{CallError, Code, Position};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// How long a look at the catalog counts. That is less than the pause before a retry.
const LOOK_COUNTS_FOR: Duration = Duration::from_millis(900);

/// The database that a load has seen first, and when it has last seen it.
#[derive(Default)]
pub(super) struct SameDatabase(Mutex<Option<(DatabaseId, Instant)>>);

impl SameDatabase {
    /// As [`SameDatabase::check`], unless that has just succeeded.
    pub async fn check_if_due(&self, client: &Client) -> Result<(), ClientError> {
        let is_fresh =
            lock(&self.0).is_some_and(|(_, seen)| client.env().now() < seen + LOOK_COUNTS_FOR);
        if is_fresh { Ok(()) } else { self.check(client).await }
    }

    /// Fails unless the client's database exists, and is that of the first call. It sends nothing
    /// for `default`, which cannot be dropped.
    pub async fn check(&self, client: &Client) -> Result<(), ClientError> {
        let name = client.own_database()?;
        if name.is_default() {
            return Ok(());
        }
        let asked = client.env().now();
        let found = Box::pin(client.find_database(name, Position::Latest)).await?;
        let id = found.ok_or_else(|| ClientError::Database(name.not_found()))?.id;

        let mut seen = lock(&self.0);
        if seen.is_some_and(|(first, _)| first != id) {
            let message = format!(
                "the database `{name}` was dropped during the load. A new one has its name, and \
                 may have got some of the facts"
            );
            return Err(ClientError::Database(CallError::never(Code::NoDatabase, message)));
        }
        *seen = Some((id, asked));
        Ok(())
    }
}
