//! The continuous backups of the cluster.

use crate::client::Client;
use crate::error::ClientError;
use beam_wire::Version;
use beam_wire::message::backup::BackupStatus;
use beam_wire::message::ownership::{ApiBackupDetails, BackupDetails};

impl Client {
    /// Waits until a version is in a continuous backup. It then survives the loss of all
    /// datacenters.
    ///
    /// ```no_run
    /// # async fn example(client: beam_client::Client) -> Result<(), beam_client::ClientError> {
    /// let outcome = client.update("INSERT DATA { <urn:order:7> <urn:paid> true }").await?;
    /// client.archived(outcome.version).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`beam_wire::Code::Unsupported`] if the cluster owns no continuous backup, and
    /// [`beam_wire::Code::Deadline`] if none has the version within the timeout. The version stays
    /// committed in both cases. Otherwise as [`Client::api_load`].
    pub async fn archived(&self, version: Version) -> Result<(), ClientError> {
        self.ask_any(&ApiBackupDetails { archived: Some(version) }).await.map(drop)
    }

    /// The continuous backups, by URL; none if the api nodes are of a release without them.
    ///
    /// # Errors
    /// As [`Client::api_load`].
    pub async fn backups(&self) -> Result<Vec<BackupStatus>, ClientError> {
        Ok(self.backup_details().await?.into_iter().map(|details| details.status).collect())
    }

    /// As [`Client::backups`], with whether the cluster owns each backup, and with what its writer
    /// is doing.
    ///
    /// # Errors
    /// As [`Client::api_load`].
    pub async fn backup_details(&self) -> Result<Vec<BackupDetails>, ClientError> {
        Ok(self.ask_any(&ApiBackupDetails { archived: None }).await?.backups)
    }
}
