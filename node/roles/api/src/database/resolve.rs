//! Which database a name means for a caller.
//!
//! A name means the live database. Only for an admin of all databases who reads an exact version,
//! it means the database that had the name at that version. A recent catalog is enough to find a
//! database, but only the latest one shows that there is none.

use super::{Database, Databases};
use beam_wire::database::{self, Catalog};
use beam_wire::message::Call;
use beam_wire::quic::{Handle, Incoming};
use beam_wire::{CallError, Code, DatabaseName, LogIndex, Position, Version};
use std::sync::Arc;
use tokio::time::Instant;

/// The database that a call asks for.
pub(crate) struct WantedDatabase {
    pub name: DatabaseName,
    pub(super) position: Position,
    may_read_dropped: bool,
}

impl WantedDatabase {
    /// Opens a call. A name that the caller may not use gets the same error as one that does not
    /// exist.
    pub fn of<C: Call>(
        call: Incoming,
        position: impl FnOnce(&C) -> Position,
    ) -> Result<(WantedDatabase, Handle<C>), CallError> {
        let (key, call) = call.open_in_database::<C>()?;
        let name = key.map(|key| key.name().cloned()).transpose()?.unwrap_or_default();
        if !call.grant().allows(&name) {
            return Err(name.not_found());
        }
        let may_read_dropped = call.grant().is_cluster_admin(&call.peer.identity);
        Ok((WantedDatabase { name, position: position(&call.request), may_read_dropped }, call))
    }

    /// The entry of a catalog that the name means at the call's position.
    fn choose<'a>(&self, catalog: &'a Catalog) -> Result<&'a database::Database, CallError> {
        let live = catalog.live().find(|entry| entry.name == self.name);
        let Position::Exact(exact) = self.position else {
            return live.ok_or_else(|| self.name.not_found());
        };
        let at_that_time = catalog.find(&self.name, exact.index);
        match (at_that_time.filter(|entry| self.may_read_dropped || entry.dropped.is_none()), live)
        {
            (Some(entry), _) => Ok(entry),
            (None, Some(live)) => Err(did_not_exist(live, exact)),
            (None, None) => Err(self.name.not_found()),
        }
    }
}

/// The error for a version before the creation of a database.
pub(crate) fn did_not_exist(entry: &database::Database, at: Version) -> CallError {
    let created = Version { index: entry.created, ..at };
    let message = format!(
        "database `{}` did not exist at version {at}: it was created at version {created}",
        entry.name
    );
    entry.name.missing(message)
}

impl Databases {
    /// The database that a call probably means. It may be dropped by now.
    pub(crate) async fn find(
        &self,
        wanted: &WantedDatabase,
        deadline: Instant,
    ) -> Result<Arc<Database>, CallError> {
        if wanted.name.is_default() {
            return Ok(self.default.clone());
        }
        Box::pin(self.find_other(wanted, deadline)).await
    }

    async fn find_other(
        &self,
        wanted: &WantedDatabase,
        deadline: Instant,
    ) -> Result<Arc<Database>, CallError> {
        let versions = &self.common.versions;
        let exact = match wanted.position {
            Position::Exact(_) => Some(versions.resolve(wanted.position, deadline).await?),
            _ => None,
        };
        let recent = || versions.recent_now().ok().max(exact);

        if let Some(database) = self.opened(&wanted.name).await
            && exact.is_none_or(|exact| database.entry().created <= exact.index)
        {
            if exact.is_none() || wanted.may_read_dropped {
                return Ok(database);
            }
            // Views would let this caller read the past of a dropped database.
            if let Some(recent) = recent() {
                match database.sources.confirm(recent, deadline).await {
                    Err(error) if error.code == Code::NoDatabase => self.close(&database),
                    confirmed => return confirmed.map(|()| database),
                }
            }
        }

        if let Some(recent) = recent() {
            match Box::pin(self.find_at(wanted, recent, deadline)).await {
                Err(error) if error.code == Code::NoDatabase => {}
                found => return found,
            }
        }
        Box::pin(self.find_latest(wanted, deadline)).await
    }

    /// The database that a call means, after views have refused the one that was found.
    pub async fn find_again(
        &self,
        wanted: &WantedDatabase,
        refused: &Arc<Database>,
        deadline: Instant,
    ) -> Result<Arc<Database>, CallError> {
        self.close(refused);
        self.find_latest(wanted, deadline).await
    }

    async fn find_latest(
        &self,
        wanted: &WantedDatabase,
        deadline: Instant,
    ) -> Result<Arc<Database>, CallError> {
        let latest = self.common.versions.resolve(Position::Latest, deadline).await?;
        self.find_at(wanted, latest, deadline).await
    }

    async fn find_at(
        &self,
        wanted: &WantedDatabase,
        at: Version,
        deadline: Instant,
    ) -> Result<Arc<Database>, CallError> {
        let common = &self.common;
        let log = common.versions.identity().await;
        let catalog =
            common.sources.fanout.databases(at, Some(wanted.name.clone()), deadline).await?.catalog;
        for dropped in catalog.all().filter(|entry| entry.dropped.is_some()) {
            self.close_dropped(dropped);
        }

        let entry = wanted.choose(&catalog)?;
        let (database, last) = match entry.dropped {
            Some(dropped) => (Arc::new(common.database(entry.clone())), LogIndex(dropped.0 - 1)),
            None => {
                // Wait for the views, so that every position except an exact one has the database
                // from here on.
                common
                    .versions
                    .wait_until_recent(Version { index: entry.created, ..at }, deadline)
                    .await?;
                (self.keep_open(entry, at.epoch, log), at.index)
            }
        };
        database.sources.fanout.saw_database_at(Version { index: last, ..at });
        Ok(database)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::{DatabaseId, Epoch};

    #[test]
    fn only_an_admin_of_all_databases_reaches_a_dropped_one() {
        let name: DatabaseName = "shop".parse().unwrap();
        let mut catalog = Catalog::default();
        catalog.create(DatabaseId(1), name.clone(), LogIndex(10));
        catalog.drop(DatabaseId(1), LogIndex(20));
        let without_live = catalog.clone();
        catalog.create(DatabaseId(2), name.clone(), LogIndex(30));

        let exact = |index| Position::Exact(Version { epoch: Epoch(1), index: LogIndex(index) });
        let too_early = |index| {
            Err(format!(
                "database `shop` did not exist at version 1.{index}: it was created at version \
                 1.30"
            ))
        };
        let not_found = || Err(name.not_found().message);
        let cases = [
            (&catalog, Position::Recent, true, Ok(2)),
            (&catalog, exact(30), false, Ok(2)),
            (&catalog, exact(19), true, Ok(1)),
            (&catalog, exact(19), false, too_early(19)),
            (&catalog, exact(20), true, too_early(20)),
            (&without_live, exact(10), true, Ok(1)),
            (&without_live, exact(10), false, not_found()),
            (&without_live, Position::Latest, true, not_found()),
        ];
        for (catalog, position, may_read_dropped, expected) in cases {
            let chosen =
                WantedDatabase { name: name.clone(), position, may_read_dropped }.choose(catalog);
            assert_eq!(
                chosen.map(|entry| entry.id.0).map_err(|error| error.message),
                expected,
                "{position:?}"
            );
        }
    }
}
