//! Change streams: every change of facts, in commit order. A [`Watch`] returns whole versions, and
//! a [`ChangeStream`] their parts.

mod options;
mod parts;

pub use options::{After, FeedOptions};
pub use parts::{ChangeEvent, ChangePart, ChangeSetKind, ChangeStream};

use crate::client::Client;
use crate::error::ClientError;
use beam_wire::Version;
use beam_wire::message::api::FactChange;
use beam_wire::message::log::Place;
use futures::stream::{self, Stream};

/// A change stream: every change of facts after a version, in commit order.
///
/// If an api node fails, the stream continues on another one, without gaps or duplicates. For
/// exactly-once processing, store [`Watch::place`] atomically with the effects of the changes, and
/// [resume](Client::resume_watch) from there after a crash.
///
/// All changes of a version are held in memory. [`Client::changes`] streams versions of any size.
///
/// ```no_run
/// use beam_client::{Client, ClientError, Position};
/// # async fn example(client: Client) -> Result<(), ClientError> {
/// let all = client.query_all("SELECT * { ?s ?p ?o }", Position::Latest).await?;
/// // A snapshot, and then all changes after its version.
/// let mut watch = client.watch(all.version);
/// loop {
///     let changed = watch.next().await?;
///     for change in &changed.facts {
///         println!(
///             "{} {} {:?}",
///             changed.version,
///             if change.inserted { "+" } else { "-" },
///             change.fact
///         );
///     }
/// }
/// # }
/// ```
pub struct Watch {
    changes: ChangeStream,
    /// The changes of the next version that have arrived so far.
    partial: Vec<FactChange>,
}

/// All changes of one version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeSet {
    /// The version. No version between the previous change set and this one has changes.
    pub version: Version,
    /// Each changed fact once, deletes before inserts. Inserting an existing fact is not a change.
    pub facts: Vec<FactChange>,
}

impl Client {
    /// Starts a change stream after a version: that of a query result ([`crate::Answer::version`]),
    /// or of the last processed change set. No request is sent before the first [`Watch::next`].
    pub fn watch(&self, after: Version) -> Watch {
        self.resume_watch(Place::of(after))
    }

    /// Continues a change stream after the place that [`Watch::place`] has returned, possibly in
    /// another process. Unlike a version, a place names its very entry, so the stream does not
    /// continue in a database that has replaced the first one.
    pub fn resume_watch(&self, after: Place) -> Watch {
        Watch {
            changes: ChangeStream::new(self.clone(), after, FeedOptions::default()),
            partial: Vec::new(),
        }
    }
}

impl Watch {
    /// Waits for the next change set, without a timeout. Cancel-safe: no change is lost or
    /// repeated.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with [`Code::TooOld`](beam_wire::Code::TooOld) if the history is no
    /// longer retained back to this version: take a new snapshot, and watch from there.
    /// [`ClientError::EpochChanged`] if a recovery or restore has lost the version of the last
    /// change set, or the log was replaced by another. [`ClientError::Unavailable`] if no api node
    /// could serve the stream within the timeout of the client; call again to continue.
    pub async fn next(&mut self) -> Result<ChangeSet, ClientError> {
        loop {
            match self.changes.next().await? {
                ChangeEvent::Part(ChangePart { version, changes, end, .. }) => {
                    self.partial.extend(changes);
                    if end.is_some() {
                        return Ok(ChangeSet { version, facts: std::mem::take(&mut self.partial) });
                    }
                }
                ChangeEvent::Interrupted => self.partial.clear(),
                ChangeEvent::Reached(_) => {}
            }
        }
    }

    /// The version up to which all changes were returned. It also advances while there are no
    /// changes.
    pub fn reached(&self) -> Version {
        self.place().version
    }

    /// As [`Watch::reached`], with the proof that [`Client::resume_watch`] needs. It can be stored
    /// with serde.
    pub fn place(&self) -> Place {
        self.changes.after()
    }

    /// The change sets as a [`Stream`], which ends after an error.
    pub fn stream(self) -> impl Stream<Item = Result<ChangeSet, ClientError>> + Send {
        stream::unfold(Some(self), |watch| async move {
            let mut watch = watch?;
            match watch.next().await {
                Ok(changed) => Some((Ok(changed), Some(watch))),
                Err(error) => Some((Err(error), None)),
            }
        })
    }
}
