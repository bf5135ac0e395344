//! The live databases that calls have used lately, by name.
//!
//! Closing a database only drops its caches. A call that still uses the database goes on.

use super::{Database, Databases};
use beam_wire::database;
use beam_wire::message::log::LogIdentity;
use beam_wire::{DatabaseName, Epoch};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// A database is closed after this time without a call. The next call then takes one more round
/// trip to a view.
const IDLE_MAX: Duration = Duration::from_secs(300);

/// The limit on the cached shapes of all open databases together: four times what one database may
/// have.
const SHAPE_FACTS_MAX: usize = 1_000_000;

/// The open databases by name. There is at most one entry for each live database, of a few KiB
/// without its shapes.
#[derive(Default)]
pub(super) struct OpenDatabases(Mutex<BTreeMap<DatabaseName, OpenDatabase>>);

struct OpenDatabase {
    database: Arc<Database>,
    /// The epoch and the log in whose catalog the database was found. A database can vanish without
    /// a drop: in a recovery, or when another log takes over the same addresses.
    epoch: Epoch,
    log: Option<LogIdentity>,
    used: Instant,
}

impl Databases {
    /// The database that had this name when this node last resolved it, if it is still open.
    pub(super) async fn opened(&self, name: &DatabaseName) -> Option<Arc<Database>> {
        let versions = &self.common.versions;
        let log = versions.identity().await;
        let epoch = versions.epoch();

        let mut open = self.open();
        let opened =
            open.get_mut(name).filter(|opened| Some(opened.epoch) >= epoch && opened.log == log)?;
        opened.used = self.common.env.now();
        Some(opened.database.clone())
    }

    /// Returns the operations of a database that a catalog lists as live, and keeps them for later
    /// calls.
    pub(super) fn keep_open(
        &self,
        entry: &database::Database,
        epoch: Epoch,
        log: Option<LogIdentity>,
    ) -> Arc<Database> {
        let mut open = self.open();
        let known = open.get(&entry.name).filter(|known| known.epoch == epoch && known.log == log);
        match known.map(|known| &known.database) {
            Some(known) if known.entry().id == entry.id => known.clone(),
            // Another call has read a newer catalog.
            Some(known) if known.entry().created > entry.created => {
                Arc::new(self.common.database(entry.clone()))
            }
            _ => {
                let database = Arc::new(self.common.database(entry.clone()));
                let used = self.common.env.now();
                open.insert(
                    entry.name.clone(),
                    OpenDatabase { database: database.clone(), epoch, log, used },
                );
                database
            }
        }
    }

    /// Makes the next call resolve the name of a database again.
    pub(super) fn close(&self, database: &Database) {
        self.close_dropped(database.entry());
    }

    /// Frees what is cached of a database, if it is open.
    pub fn close_dropped(&self, entry: &database::Database) {
        let mut open = self.open();
        if open.get(&entry.name).is_some_and(|opened| opened.database.entry().id == entry.id) {
            open.remove(&entry.name);
            drop(open);
            self.common.sources.estimates.forget(entry.id);
        }
    }

    /// Closes the idle databases. If the others have too many cached shapes in all, it also closes
    /// the least recently used ones.
    pub fn close_idle(&self) {
        let now = self.common.env.now();
        let mut open = self.open();
        open.retain(|_, opened| {
            now - opened.used < IDLE_MAX || Arc::strong_count(&opened.database) > 1
        });

        let mut by_use =
            Vec::from_iter(open.values().map(|opened| (opened.used, opened.database.clone())));
        by_use.sort_by_key(|(used, _)| Reverse(*used));
        let mut shape_facts = 0;
        for (_, database) in by_use {
            match shape_facts + database.writes.cached_shape_facts() {
                sum if sum <= SHAPE_FACTS_MAX => shape_facts = sum,
                _ => drop(open.remove(&database.entry().name)),
            }
        }
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<DatabaseName, OpenDatabase>> {
        self.open.0.lock().expect("no holder panics")
    }
}
