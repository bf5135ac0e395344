//! The catalog of a version, and what a view remembers for the queries of each database.

use super::service::ViewService;
use crate::query::LastRead;
use beam_engine::Schemas;
use beam_wire::database::{Catalog, Database};
use beam_wire::message::database::{Databases, ViewDatabases};
use beam_wire::quic::Handle;
use beam_wire::settings::{IndexDefinition, QuerySettings};
use beam_wire::{CallError, DatabaseId};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

/// The schemas of so many databases beside `default` stay in memory.
const RECENT_MAX: usize = 64;

/// What the queries of one database share, and cannot tell from that of another.
#[derive(Default)]
pub struct Memo {
    /// The schemas that inference has read.
    pub schemas: Schemas,
    /// The settings of queries.
    pub settings: LastRead<QuerySettings>,
    /// The definitions of indexes.
    pub indexes: LastRead<Vec<IndexDefinition>>,
}

/// The memos of `default` and of the databases that were queried last.
#[derive(Default)]
pub(super) struct Memos {
    default: Arc<Memo>,
    /// The most recent is first.
    recent: Mutex<VecDeque<(DatabaseId, Arc<Memo>)>>,
}

impl Memos {
    pub fn of(&self, database: DatabaseId) -> Arc<Memo> {
        if database.is_default() {
            return self.default.clone();
        }
        let mut recent = self.recent.lock().expect("no holder panics");
        let known = recent
            .iter()
            .position(|(of, _)| *of == database)
            .and_then(|position| recent.remove(position));
        let memo = known.map_or_else(Arc::default, |(_, memo)| memo);
        recent.truncate(RECENT_MAX - 1);
        recent.push_front((database, memo.clone()));
        memo
    }
}

impl ViewService {
    pub(super) async fn databases(self, mut call: Handle<ViewDatabases>) -> Result<(), CallError> {
        let ViewDatabases { at, name } = call.request.clone();
        self.wait_for(at, call.deadline).await?;

        let reply = {
            let snapshot = self.store.snapshot();
            let is_wanted =
                |database: &&Database| name.as_ref().is_none_or(|name| database.name == *name);
            let catalog = Catalog::from_iter(snapshot.catalog().all().filter(is_wanted).cloned())
                .as_of(at.index);
            let written = |database: &Database| {
                let history = self.shared.history(database.id);
                (
                    database.id,
                    history.map_or(at.index, |history| history.marks().written.min(at.index)),
                )
            };
            let oldest = snapshot
                .shortened_histories()
                .filter(|(database, _)| catalog.get(*database).is_some());
            Databases {
                written: catalog.all().map(written).collect(),
                oldest: oldest.collect(),
                catalog,
            }
        };
        call.reply(&reply).await
    }
}
