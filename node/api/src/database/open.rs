//! The live databases that calls have used lately, by name.
//!
//! Closing one loses nothing but what is cached of it. A call that uses it meanwhile goes on.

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

/// The shapes of all open databases together: four times what one database may have.
const SHAPE_FACTS_MAX: usize = 1_000_000;

/// At most one for each live database, of a few KiB without its shapes.
#[derive(Default)]
pub(super) struct Open(Mutex<BTreeMap<DatabaseName, Opened>>);

struct Opened {
    database: Arc<Database>,
    /// Whose catalog has it. A recovery may lose a creation without a drop, and so does another log
    /// at the same addresses.
    epoch: Epoch,
    log: Option<LogIdentity>,
    used: Instant,
}

impl Databases {
    /// The database that had a name when this node last looked.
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

    /// The operations of a database that a catalog has as live.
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
                    Opened { database: database.clone(), epoch, log, used },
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

    /// Closes the idle databases, and those that were used least recently while all have too many
    /// shapes.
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

    fn open(&self) -> MutexGuard<'_, BTreeMap<DatabaseName, Opened>> {
        self.open.0.lock().expect("no holder panics")
    }
}
