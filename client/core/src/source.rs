//! The position up to which a database has applied the changes of another system, its *source*.
//!
//! The position is a receipt that no gateway deletes. Each batch of changes replaces it in the same
//! transaction, on the condition that it is unchanged. So no crash, retry or second writer applies
//! a batch twice or skips one.

use crate::bulk::BulkTransaction;
use crate::client::Client;
use crate::error::ClientError;
use beam_wire::message::condition::{Condition, Receipt};
use beam_wire::{Code, Position, Term, TermId, Version};
use std::time::Duration;

/// The shelf of all positions. Gateways empty only the shelves of days, whose numbers are small.
const SHELF: u8 = 255;

/// The pause after a conflict that was not about the position.
const AFTER_CONFLICT: Duration = Duration::from_millis(50);

/// A step from one position of a source to another. Positions are texts that only the reader of the
/// source understands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Advance {
    /// The name of the source.
    pub source: String,
    /// The position that the database must have; none if it must have none.
    pub from: Option<String>,
    /// The new position.
    pub to: String,
}

impl Client {
    /// The latest version, and the position of a source at that version.
    ///
    /// # Errors
    /// As [`Client::query_all`].
    pub async fn source_position(
        &self,
        source: &str,
    ) -> Result<(Version, Option<String>), ClientError> {
        let now = self.version_of(Position::Latest).await?.version;
        Ok((now, self.receipt(key_of(source), now).await?))
    }

    /// Commits a transaction together with a new position. Returns none if the source is not at
    /// [`Advance::from`]: then this call has changed nothing.
    ///
    /// # Errors
    /// As [`BulkTransaction::commit_within`]. After an unknown outcome, go on from
    /// [`Client::source_position`].
    pub async fn commit_advance(
        &self,
        mut transaction: BulkTransaction,
        advance: &Advance,
        timeout: Duration,
    ) -> Result<Option<Version>, ClientError> {
        let key = key_of(&advance.source);
        if let Some(from) = &advance.from {
            let old = [Receipt::subject(key), Receipt::predicate(SHELF), Term::string(from)];
            transaction.delete(old, Some(Receipt::graph())).await?;
        }

        let deadline = self.env().now() + timeout;
        loop {
            let (since, position) = self.source_position(&advance.source).await?;
            if position != advance.from {
                return Ok(None);
            }
            let receipt = Receipt { key, shelf: SHELF, text: advance.to.clone() };
            let condition = Condition { since, reads: Vec::new(), receipt: Some(receipt) };
            match transaction.commit_if(&condition, timeout).await {
                Err(error)
                    if error.code() == Some(Code::Conflict) && self.env().now() < deadline =>
                {
                    self.env().sleep(AFTER_CONFLICT).await;
                }
                committed => return committed.map(Some),
            }
        }
    }
}

/// The id of a term is a hash that is the same in every release.
fn key_of(source: &str) -> u128 {
    let [_, hash @ ..] = TermId::of(&Term::Iri(format!("urn:beam:source:{source}"))).0;
    u128::from_be_bytes(hash)
}
