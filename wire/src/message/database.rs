//! The option by which a call names its database, and the calls about the catalog.
//!
//! The option has the same tag in all calls that [take it](takes_database). Without it, a call is
//! for the database `default`. Clients send the name. Api nodes resolve it, and send the id to
//! views.

use super::tagged::Tagged;
use super::{Call, Kind};
use crate::database::{Catalog, Database, DatabaseId, DatabaseName};
use crate::{CallError, Code, LogIndex, Position, TransactionId, Version, codec};
use serde::{Deserialize, Serialize};

/// The tag of the option. It is above those that single calls declare.
pub(crate) const DATABASE_TAG: u16 = 1000;

/// How a call names its database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DatabaseKey {
    /// In a call to a view.
    Id(DatabaseId),
    /// In a call to an api node.
    Name(DatabaseName),
}

impl DatabaseKey {
    /// The id, as a view needs it.
    ///
    /// # Errors
    /// If the caller has sent a name.
    pub fn id(&self) -> Result<DatabaseId, CallError> {
        match self {
            DatabaseKey::Id(id) => Ok(*id),
            DatabaseKey::Name(_) => Err(CallError::never(
                Code::Invalid,
                "a view needs the id of a database, not its name",
            )),
        }
    }

    /// The name, as an api node needs it.
    ///
    /// # Errors
    /// If the caller has sent an id.
    pub fn name(&self) -> Result<&DatabaseName, CallError> {
        match self {
            DatabaseKey::Name(name) => Ok(name),
            DatabaseKey::Id(_) => Err(CallError::never(
                Code::Invalid,
                "an api node needs the name of a database, not its id",
            )),
        }
    }

    /// The option for a call of some kind. None if the call means the same without it, so that
    /// older peers serve it.
    pub(super) fn tagged(&self, kind: Kind) -> Option<Tagged> {
        let is_default = match self {
            DatabaseKey::Id(id) => id.is_default(),
            DatabaseKey::Name(name) => name.is_default(),
        };
        // Without the option, an erase is for all databases.
        let is_needed = takes_database(kind) && (!is_default || kind == Kind::ViewErase);
        is_needed.then(|| Tagged {
            tag: DATABASE_TAG,
            is_required: true,
            value: codec::encode(self).into(),
        })
    }
}

impl From<DatabaseId> for DatabaseKey {
    fn from(id: DatabaseId) -> DatabaseKey {
        DatabaseKey::Id(id)
    }
}

impl From<DatabaseName> for DatabaseKey {
    fn from(name: DatabaseName) -> DatabaseKey {
        DatabaseKey::Name(name)
    }
}

/// Whether calls of a kind are for one database. All others are for the whole cluster.
pub fn takes_database(kind: Kind) -> bool {
    use Kind::*;
    let is_of_view = matches!(
        kind,
        ViewLookup
            | ViewTerms
            | ViewCount
            | ViewCopy
            | ViewEstimate
            | ViewScan
            | ViewTraverse
            | ViewErase
            | ViewDifference
            | ViewEffects
            | ViewSample
            | ViewSearch
            | ViewSearchWindows
            | ViewAllIndexes
            | ViewLastWrite
            | ViewEvaluate
            | ViewPartial
    );
    let is_of_api = matches!(
        kind,
        ApiTransact
            | ApiCommitted
            | ApiGraph
            | ApiWatchFrom
            | ApiAddPrefixes
            | ApiVersion
            | ApiPast
            | ApiDifference
            | ApiRevert
            | ApiAllIndexes
            | ApiSize
            | ApiEvaluate
            | ApiPlan
            | ApiModify
            | ApiHistoryRows
            | ApiFindLoad
            | ApiBegin
            | ApiStep
            | ApiKeepAlive
            | ApiCommit
            | ApiRollback
    );
    is_of_view || is_of_api
}

/// A request with its database. A call for the whole cluster is sent as it is.
///
/// The encoding is that of the request, with the database as its last option.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct InDatabase<C> {
    /// The request.
    pub request: C,
    /// The database; none if the request has no such option.
    #[serde(skip)]
    pub database: Option<DatabaseKey>,
}

impl<C> InDatabase<C> {
    /// A request for a database.
    pub fn new(database: impl Into<DatabaseKey>, request: C) -> InDatabase<C> {
        InDatabase { request, database: Some(database.into()) }
    }
}

impl<C: Call> Call for InDatabase<C> {
    const KIND: Kind = C::KIND;
    type Item = C::Item;
    type Reply = C::Reply;

    fn tagged_options(&self) -> Vec<Tagged> {
        let mut options = self.request.tagged_options();
        options.extend(self.database.as_ref().and_then(|database| database.tagged(C::KIND)));
        options
    }

    fn set_option(&mut self, option: &Tagged) -> Result<bool, codec::DecodeError> {
        if option.tag != DATABASE_TAG || !takes_database(C::KIND) {
            return self.request.set_option(option);
        }
        self.database = Some(codec::decode(&option.value)?);
        Ok(true)
    }
}

/// Returns the catalog of a version. The view waits until it has applied that version. Any view
/// knows all databases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewDatabases {
    /// The version.
    pub at: Version,
    /// Only the databases that have had this name, and `default`; none for all.
    pub name: Option<DatabaseName>,
}

/// The reply to [`ViewDatabases`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Databases {
    /// The catalog as of the version.
    pub catalog: Catalog,
    /// For each database of the catalog: nothing was committed to it after this index, up to the
    /// version.
    pub written: Vec<(DatabaseId, LogIndex)>,
    /// The oldest readable index of each database whose history is shorter than the view's status
    /// says, as after an erase of that database alone. Whatever reads a database's history from its
    /// beginning must start there.
    pub oldest: Vec<(DatabaseId, LogIndex)>,
}

call!(ViewDatabases -> Databases);

/// Lists the databases that the caller may use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiDatabases {
    /// The version to read.
    pub position: Position,
    /// Only the databases that have had this name; none for all.
    pub name: Option<DatabaseName>,
}

/// The reply to [`ApiDatabases`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseList {
    /// The version that was read.
    pub version: Version,
    /// By name, and then by age. Only an admin of all databases gets the dropped ones.
    pub databases: Vec<Database>,
}

call!(ApiDatabases -> DatabaseList);

/// Creates or drops a database, with one entry of the log. Only an admin of all databases may.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiChangeDatabase {
    /// The idempotency key.
    pub id: TransactionId,
    /// The database.
    pub name: DatabaseName,
    /// What to do with it.
    pub change: DatabaseChange,
    /// The user whom the log names as the writer.
    pub user: Option<crate::Name>,
}

/// A change of the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DatabaseChange {
    /// Fails with `DatabaseExists` if the name is in use, and with `TooLarge` if the cluster has
    /// its maximum of databases.
    Create,
    /// Fails with `NoDatabase` if the name is not in use.
    Drop,
}

call!(ApiChangeDatabase -> Version);
