//! Questions for one database, and about the catalog of all.

use crate::{Fanout, Question, Tally, Topic};
use beam_remote::view::{Asking, EncodedReplies, View, Views};
use beam_wire::message::Kind;
use beam_wire::message::database::{DatabaseKey, Databases, ViewDatabases, takes_database};
use beam_wire::message::tagged::Encoded;
use beam_wire::{CallError, Code, DatabaseId, DatabaseName, LogIndex, Name, Range, Space, Version};
use futures::future::BoxFuture;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::time::Instant;

/// The database that a [`Fanout`] asks about.
#[derive(Default)]
pub(crate) struct Asks {
    id: DatabaseId,
    /// The newest version that is known to have it.
    seen_at: Mutex<Option<Version>>,
}

impl Fanout {
    /// The same for a database. It shares the health of the views, the budget for hedges and the
    /// totals. Calls through its [`views`](Fanout::views) name the database, too.
    pub fn of(&self, id: DatabaseId) -> Fanout {
        let cluster = self.cluster.clone();
        let views: Arc<dyn Views> = match id.is_default() {
            true => cluster.clone(),
            false => Arc::new(ViewsOf { cluster: cluster.clone(), database: id.into() }),
        };
        Fanout {
            env: self.env.clone(),
            cluster,
            views,
            database: Asks { id, seen_at: Mutex::default() },
            started: self.started,
            hedging: self.hedging,
            node: self.node.clone(),
            health: self.health.clone(),
            total: self.total.clone(),
        }
    }

    /// The database that it asks about.
    pub fn database(&self) -> DatabaseId {
        self.database.id
    }

    /// Whether it is known that the database was not dropped at or before a version. Each answer
    /// about the database shows that.
    pub fn is_undropped_at(&self, at: Version) -> bool {
        self.database().is_default()
            || self.seen_at().is_some_and(|seen| seen.epoch == at.epoch && at <= seen)
    }

    /// Notes that a version has the database.
    pub fn saw_database_at(&self, at: Version) {
        if !self.database().is_default() {
            let mut seen_at = self.seen_at();
            *seen_at = seen_at.max(Some(at));
        }
    }

    pub(crate) fn note_answer(&self, kind: Kind, at: Version) {
        if takes_database(kind) {
            self.saw_database_at(at);
        }
    }

    fn seen_at(&self) -> MutexGuard<'_, Option<Version>> {
        self.database.seen_at.lock().expect("no holder panics")
    }

    /// The catalog of a version; with a name, only `default` and the databases that have had that
    /// name.
    pub async fn databases(
        &self,
        at: Version,
        name: Option<DatabaseName>,
        deadline: Instant,
    ) -> Result<Databases, CallError> {
        let question = CatalogAt { request: ViewDatabases { at, name }, space: None };
        let answer = self.ask(&question, deadline, &Tally::default()).await?.found.pop();
        answer.ok_or_else(|| CallError::elsewhere(Code::Internal, "the view returned no catalog"))
    }

    /// The oldest readable index of the database, which has this name, if its history is shorter
    /// than that of the cluster. Each partition is asked, because each shortens its history by
    /// itself.
    pub async fn own_oldest(
        &self,
        at: Version,
        name: &DatabaseName,
        deadline: Instant,
    ) -> Result<Option<LogIndex>, CallError> {
        let request = ViewDatabases { at, name: Some(name.clone()) };
        let question = CatalogAt { request, space: Some(Space::Subject) };
        let answers = self.ask(&question, deadline, &Tally::default()).await?.found;
        let all = answers.into_iter().flat_map(|answer| answer.oldest);
        Ok(all.filter(|(id, _)| *id == self.database()).map(|(_, oldest)| oldest).max())
    }
}

/// Views whose calls name a database.
struct ViewsOf {
    cluster: Arc<dyn Views>,
    database: DatabaseKey,
}

impl Views for ViewsOf {
    fn table(&self) -> Arc<[View]> {
        self.cluster.table()
    }

    fn names(&self, node: &Name) -> bool {
        self.cluster.names(node)
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        self.cluster.changed()
    }

    fn call_encoded(
        &self,
        view: &View,
        asking: Asking,
        request: Encoded,
        deadline: Instant,
    ) -> EncodedReplies {
        self.cluster.call_encoded(view, asking, request.in_database(&self.database), deadline)
    }
}

/// Asks any view for the catalog, or one view of each partition of a space.
struct CatalogAt {
    request: ViewDatabases,
    space: Option<Space>,
}

impl Question for CatalogAt {
    type Call = ViewDatabases;
    type Found = Databases;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Verdict,
            at: self.request.at,
            space: self.space,
            wanted: &[Range::ALL],
        }
    }

    fn request(&self, _: Range) -> ViewDatabases {
        self.request.clone()
    }

    fn take(&self, _: &ViewDatabases, reply: Databases) -> Result<Vec<Databases>, CallError> {
        Ok(vec![reply])
    }
}
