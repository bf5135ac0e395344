//! The databases of a cluster: which one a client uses, and the calls that list, create and drop
//! them.
//!
//! A client knows its database by name alone, and api nodes resolve the name for each call. So a
//! client outlives a drop, and then uses the next database of that name.

use crate::client::Client;
use crate::error::ClientError;
use crate::reach::Changes;
use beam_wire::database::{self as catalog, DatabaseName, DatabaseNameError};
use beam_wire::message::Kind;
use beam_wire::message::database::{
    ApiChangeDatabase, ApiDatabases, DatabaseChange, DatabaseList as Listed, InDatabase,
};
use beam_wire::message::space::ApiSize;
use beam_wire::{CallError, Code, LogIndex, Position, TransactionId, Version};

/// A database of a cluster, from its creation to its drop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Database {
    /// The name of the database.
    pub name: DatabaseName,
    /// The index of the first version that has it; 0 for `default`.
    pub created: LogIndex,
    /// The index of the first version without it, if it was dropped.
    pub dropped: Option<LogIndex>,
}

/// The databases that a version knows of.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DatabaseList {
    /// The version that was read.
    pub version: Version,
    /// By name, and then by age.
    pub databases: Vec<Database>,
}

impl Client {
    /// The same client for another database. It shares the connections, and sends nothing, so make
    /// one whenever you need it.
    ///
    /// If the name is invalid, each call fails with [`ClientError::Database`]. If there is no such
    /// database, or the certificate does not name it, calls for its data fail with
    /// [`crate::ErrorKind::NoDatabase`].
    ///
    /// ```no_run
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// client.create_database("shop").await?;
    /// client.database("shop").update("INSERT DATA { <urn:order:7> <urn:paid> true }").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn database(&self, name: &str) -> Client {
        let mut client = self.clone();
        client.database = name.parse();
        client
    }

    /// The name of the database that this client reads and writes. It is `default` unless
    /// [`Client::database`] has chosen another.
    pub fn database_name(&self) -> &str {
        match &self.database {
            Ok(name) => name.as_str(),
            Err(DatabaseNameError { text }) => text,
        }
    }

    /// The databases that exist now and that the caller may use, by name. A cluster of an older
    /// release has `default` alone.
    ///
    /// # Errors
    /// [`ClientError::Unavailable`] if no api node answers within the timeout.
    pub async fn databases(&self) -> Result<Vec<Database>, ClientError> {
        let mut databases = self.database_list(Position::Latest).await?.databases;
        databases.retain(|database| database.dropped.is_none());
        Ok(databases)
    }

    /// As [`Client::databases`], at any position. An admin of all databases also gets the last
    /// 1,000 dropped ones.
    ///
    /// # Errors
    /// As [`Client::version_of`].
    pub async fn database_list(&self, position: Position) -> Result<DatabaseList, ClientError> {
        let Listed { version, databases } = self.catalog(position).await?;
        let without_id =
            |catalog::Database { name, created, dropped, .. }| Database { name, created, dropped };
        Ok(DatabaseList { version, databases: databases.into_iter().map(without_id).collect() })
    }

    /// The size of this client's database in bytes, as its [quota](crate::Settings::quota_bytes)
    /// counts it: one replica of its current facts on disk, with the parts of uncommitted
    /// transactions.
    ///
    /// # Errors
    /// As [`Client::api_load`].
    pub async fn size(&self) -> Result<u64, ClientError> {
        self.ask_any(&ApiSize).await
    }

    /// Creates an empty database, and returns the first version that has it. It needs the
    /// certificate of an admin of all databases.
    ///
    /// # Errors
    /// [`crate::ErrorKind::DatabaseExists`] if the name is in use; [`ClientError::Database`] if it
    /// is invalid; [`Code::TooLarge`] if the cluster has 1,000 databases beside `default`;
    /// [`Code::Unsupported`] before command format 4; otherwise as [`Client::update`].
    pub async fn create_database(&self, name: &str) -> Result<Version, ClientError> {
        self.for_one_call().change_database(name.parse()?, DatabaseChange::Create).await
    }

    /// Deletes a database with its settings, frees its name, and returns the first version without
    /// it. While the history has the version before, [`Client::copy_database`] can bring it back.
    ///
    /// # Errors
    /// [`crate::ErrorKind::NoDatabase`] if there is none of this name; [`Code::Invalid`] for
    /// `default`; otherwise as [`Client::create_database`].
    pub async fn drop_database(&self, name: &str) -> Result<Version, ClientError> {
        self.for_one_call().change_database(name.parse()?, DatabaseChange::Drop).await
    }

    async fn change_database(
        &self,
        name: DatabaseName,
        change: DatabaseChange,
    ) -> Result<Version, ClientError> {
        // `generate_id` would ask this client's own database, which need not exist.
        let now = self.ask_catalog(Position::Latest, Some(&name)).await?.version;
        let id = TransactionId::new(now.index, self.env().random_u128());

        let request = &ApiChangeDatabase { id, name, change, user: self.user.clone() };
        let changing =
            self.anywhere(Kind::ApiChangeDatabase, Changes::Planned(id), |peer, deadline| {
                Box::pin(async move { peer.ask(request, deadline).await })
            });
        let version = changing.await.map_err(|error| match error {
            ClientError::Refused { node, error } if error.code == Code::Denied => {
                let message = "permission denied: only an admin of all databases may create or \
                               drop a database";
                ClientError::Refused { node, error: CallError::never(Code::Denied, message) }
            }
            other => other,
        })?;
        self.observe(version);
        Ok(version)
    }

    /// The database that has a name at a position, if any.
    pub(crate) async fn find_database(
        &self,
        name: &DatabaseName,
        position: Position,
    ) -> Result<Option<catalog::Database>, ClientError> {
        let Listed { version, databases } = self.ask_catalog(position, Some(name)).await?;
        let is_meant = |database: &catalog::Database| {
            database.name == *name && database.exists_at(version.index)
        };
        Ok(databases.into_iter().find(is_meant))
    }

    /// A recent version of the cluster, even if this client's database does not exist in it.
    pub(crate) async fn recent_version_of_cluster(&self) -> Result<Version, ClientError> {
        match self.own_database()? {
            name if name.is_default() => Ok(self.version_of(Position::Recent).await?.version),
            name => Ok(self.ask_catalog(Position::Recent, Some(name)).await?.version),
        }
    }

    async fn ask_catalog(
        &self,
        position: Position,
        name: Option<&DatabaseName>,
    ) -> Result<Listed, ClientError> {
        let position = self.fresh_enough(position).await?;
        let list = self.ask_any(&ApiDatabases { position, name: name.cloned() }).await?;
        self.observe_read(position, list.version);
        Ok(list)
    }

    /// The name of this client's database, if it is valid.
    pub(crate) fn own_database(&self) -> Result<&DatabaseName, ClientError> {
        self.database.as_ref().map_err(|error| error.clone().into())
    }

    /// A request for this client's database.
    pub(crate) fn in_database<C>(&self, request: C) -> Result<InDatabase<C>, ClientError> {
        Ok(InDatabase::new(self.own_database()?.clone(), request))
    }

    /// The databases that the certificate in use grants. It sends nothing.
    pub fn grant(&self) -> std::sync::Arc<beam_wire::database::Grant> {
        self.inner().peers.endpoint().grant()
    }

    /// As [`Client::database_list`], with the ids by which views know the databases.
    ///
    /// # Errors
    /// As [`Client::version_of`].
    pub async fn catalog(&self, position: Position) -> Result<Listed, ClientError> {
        self.for_one_call().ask_catalog(position, None).await
    }
}
