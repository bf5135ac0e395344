//! The database that gets the patches.

use crate::{Observer, Temporary};
use anyhow::{Result, anyhow};
use async_trait::async_trait;
use beam_client::{BulkTransaction, Client, ClientError, FactChange, Version};
use beam_client_core::Advance;
use beam_rdf::read::patch::Changes;
use std::sync::Arc;
use std::time::Duration;

/// A database that commits changes, and keeps the positions of sources. An error that may pass is a
/// [`Temporary`].
#[async_trait(?Send)]
pub trait Destination {
    /// Commits changes as one transaction.
    async fn commit(&self, changes: Changes) -> Result<Version>;

    /// Reads the position of a source, if it has one.
    async fn position(&self, source: &str) -> Result<Option<String>>;

    /// Commits changes together with a position. Returns none if the source was no longer at the
    /// old position.
    async fn advance(&self, changes: Changes, advance: &Advance) -> Result<Option<Version>>;
}

/// A database that is reached through its api nodes.
pub struct Nodes {
    /// The client of the database.
    pub client: Client,
    /// The time that the commit of a follower may take.
    pub timeout: Duration,
    /// Who gets warnings.
    pub observer: Arc<dyn Observer>,
}

#[async_trait(?Send)]
impl Destination for Nodes {
    async fn commit(&self, changes: Changes) -> Result<Version> {
        let (transaction, prefixes) = transaction_of(&self.client, changes).await?;
        let version = transaction.commit().await?;
        self.keep_prefixes(prefixes).await;
        Ok(version)
    }

    async fn position(&self, source: &str) -> Result<Option<String>> {
        Ok(self.client.source_position(source).await.map_err(classify)?.1)
    }

    async fn advance(&self, changes: Changes, advance: &Advance) -> Result<Option<Version>> {
        let (transaction, prefixes) = transaction_of(&self.client, changes)
            .await
            .map_err(|error| error.downcast().map_or_else(|other| other, classify))?;
        let version = self
            .client
            .commit_advance(transaction, advance, self.timeout)
            .await
            .map_err(classify)?;
        if version.is_some() {
            self.keep_prefixes(prefixes).await;
        }
        Ok(version)
    }
}

impl Nodes {
    /// The facts are committed whatever happens here.
    async fn keep_prefixes(&self, prefixes: Prefixes) {
        if let Err(error) = self.client.add_prefixes(prefixes).await {
            self.observer
                .note(&format!("warning: the prefixes of the patch are not kept: {error}"));
        }
    }
}

type Prefixes = Vec<(String, String)>;

async fn transaction_of(
    client: &Client,
    mut changes: Changes,
) -> Result<(BulkTransaction, Prefixes)> {
    let prefixes = Vec::from_iter(std::mem::take(&mut changes.prefixes));
    let mut transaction = client.bulk().await?;
    for change in changes.net()? {
        let FactChange { inserted, fact, graph } = change?;
        if inserted {
            transaction.insert(fact, graph).await?;
        } else {
            transaction.delete(fact, graph).await?;
        }
    }
    Ok((transaction, prefixes))
}

/// The position decides what is committed, so an unknown outcome and a recovery are no reason to
/// stop.
fn classify(error: ClientError) -> anyhow::Error {
    let is_undecided =
        matches!(error, ClientError::OutcomeUnknown { .. } | ClientError::EpochChanged { .. });
    if (error.is_retryable() || is_undecided) && !error.is_repeated_panic() {
        return Temporary(error.to_string()).into();
    }
    anyhow!(error)
}
