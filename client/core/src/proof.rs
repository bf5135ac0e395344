//! How a job proves that the log still has its transactions.
//!
//! A version does not name an entry: a log whose disks were put back has the same epoch, and soon
//! the same indexes again. So a job lets the log check and complete the place of its newest
//! transaction, as a session does.
//!
//! That alone leaves a gap. The disks may be put back after a commit, and before its place is
//! known: the log then completes the place with a stranger's entry. But a place also names the
//! *boot* of the log node that has accepted the entry, and no process outlives its disk. If that
//! boot has accepted an earlier transaction of the job, the entry is the job's own, and everything
//! before it is there, too. Otherwise the job looks for its transactions by their ids, which takes
//! longer. That happens at its beginning, and after a restart of a log node.

use crate::client::Client;
use crate::error::ClientError;
use crate::reach::Changes;
use beam_wire::message::Kind;
use beam_wire::message::api::ApiPlace;
use beam_wire::message::log::Place;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{CallError, Code, Position, TransactionId, Version};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The searches for ids that a job runs at once. An api node runs 16 for all its clients.
const SEARCHES_AT_ONCE: usize = 4;
/// An api node uses a log node again this long after its return at the latest.
const READMITTED_WITHIN: Duration = Duration::from_secs(5);
const ASK_EVERY: Duration = Duration::from_millis(250);

/// What a job knows of the log that has its transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The place of the newest transaction.
    place: Place,
    /// The id of that transaction, if it is known.
    id: Option<TransactionId>,
    /// The boots that have accepted transactions of the job.
    boots: BTreeSet<u64>,
}

/// A transaction that the cluster has acknowledged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Written {
    pub id: TransactionId,
    pub version: Version,
}

impl Proof {
    /// The proof of a job that has kept only a version.
    pub fn of(version: Version) -> Proof {
        Proof { place: Place::of(version), id: None, boots: BTreeSet::new() }
    }

    fn newest(&self) -> Option<Written> {
        self.id.map(|id| Written { id, version: self.place.version })
    }

    /// The boot that has accepted the entry at the place; none if no log node has found the entry.
    fn boot(&self) -> Option<u64> {
        let Place { version, leader, proposed, .. } = self.place;
        let (_, proposed) = leader.zip(proposed)?;
        (proposed.index == version.index).then_some(proposed.boot)
    }
}

impl Client {
    /// Checks that the log has what a job has proved before, and some further transactions. Returns
    /// the proof of all; none if there is nothing to prove.
    pub(crate) async fn prove(
        &self,
        before: Option<Proof>,
        written: &[Written],
        patience: Duration,
    ) -> Result<Option<Proof>, ClientError> {
        let deadline = self.env().now() + patience;
        let first = written.first().map(|first| Proof::of(first.version));
        let Some(mut proof) = before.or(first) else { return Ok(None) };
        let all = Vec::from_iter(proof.newest().into_iter().chain(written.iter().copied()));

        let mut ends_of_epochs = BTreeMap::from([(proof.place.version.epoch, proof.place.version)]);
        for &Written { id, version } in written {
            let end = ends_of_epochs.entry(version.epoch).or_insert(version);
            *end = version.max(*end);
            if version >= proof.place.version {
                proof.place.version = version;
                proof.id = Some(id);
            }
        }
        let epoch = proof.place.version.epoch;
        ends_of_epochs.remove(&epoch);
        for &end in ends_of_epochs.values() {
            self.retry_until(deadline, || self.query_all("ASK {}", Position::AtLeast(end))).await?;
        }

        if is_planted(Bug::LoadTrustsEpoch) {
            return Ok(Some(proof));
        }

        // The leader comes back only if a log node has found the entry.
        let asked = Place { leader: None, ..proof.place };
        proof.place = self.retry_until(deadline, || self.prove_place(asked)).await?;
        if proof.boot().is_some_and(|boot| proof.boots.contains(&boot)) {
            return Ok(Some(proof));
        }

        let of_epoch = all.into_iter().filter(|written| written.version.epoch == epoch);
        let searches = Vec::from_iter(of_epoch.map(|written| self.find(written, deadline)));
        stream::iter(searches).buffer_unordered(SEARCHES_AT_ONCE).try_collect::<()>().await?;
        if proof.id.is_some() {
            proof.boots.extend(proof.boot());
        }
        Ok(Some(proof))
    }

    /// Fails if a transaction is not committed. Of an id that has expired, only the place is known.
    async fn find(
        &self,
        Written { id, version }: Written,
        deadline: Instant,
    ) -> Result<(), ClientError> {
        let search = || async move {
            match self.committed(id).await {
                // The views remember an id after the log has truncated its entry.
                Err(error) if is_forgotten(&error) => self.claim(id, version).await,
                found => Ok(found?.1),
            }
        };
        match self.retry_until(deadline, search).await {
            // A later entry with this id is the claim of an earlier search.
            Ok(Some(found)) if found.index <= version.index => Ok(()),
            Ok(_) => Err(self.lost(&format!("the transaction of version {version}")).await),
            Err(error) if is_forgotten(&error) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The error of a job that has found one of its entries to be gone.
    pub(crate) async fn lost(&self, entry: &str) -> ClientError {
        self.forget_newest();
        let message = format!(
            "the log no longer has {entry}: it was recovered or restored, or its disks were put \
             back to an earlier state. Write everything again"
        );
        let error = CallError::never(Code::WrongEpoch, message);
        let node_in_use = self.anywhere(Kind::ApiPlace, Changes::Nothing, |peer, _| {
            Box::pin(async move { Ok(peer.info().hello.name.clone()) })
        });
        match node_in_use.await {
            Ok(node) => ClientError::EpochChanged { node, error },
            Err(unreachable) => unreachable,
        }
    }

    /// Checks that the log still has the transactions of a job.
    ///
    /// # Errors
    /// [`ClientError::EpochChanged`] if it has lost one; otherwise as [`Client::committed`].
    pub async fn confirm(&self, proof: Proof, patience: Duration) -> Result<(), ClientError> {
        Box::pin(self.prove(Some(proof), &[], patience)).await.map(drop)
    }

    /// Checks that the log still has a place that [`Client::prove_place`] has returned. A job
    /// that reads one version in several requests ends with this.
    ///
    /// An api node passes a place unchecked while it knows no working log node. A node that is back
    /// with an older disk must not be missed, so this asks for some seconds. Then readers outlast
    /// the log, and a truncation.
    ///
    /// # Errors
    /// As [`Client::prove_place`].
    pub async fn confirm_place(&self, place: Place) -> Result<(), ClientError> {
        let deadline = self.env().now() + READMITTED_WITHIN;
        loop {
            // The leader comes back only if a log node has found the entry.
            let found = self.prove_place(Place { leader: None, ..place }).await?.leader;
            if found.is_some() || place.leader.is_none() || self.env().now() >= deadline {
                return self.prove_place(place).await.map(drop);
            }
            self.env().sleep(ASK_EVERY).await;
        }
    }

    /// Has the log check a place, and returns it with the parts that it lacks.
    ///
    /// # Errors
    /// [`ClientError::EpochChanged`] if the log has another entry there, or ends before it.
    pub async fn prove_place(&self, place: Place) -> Result<Place, ClientError> {
        let asking = self.anywhere(Kind::ApiPlace, Changes::Nothing, |peer, deadline| {
            Box::pin(async move { peer.ask(&ApiPlace { place }, deadline).await })
        });
        Box::pin(asking).await
    }
}

/// Whether the cluster can no longer tell what has become of an id.
fn is_forgotten(error: &ClientError) -> bool {
    matches!(error, ClientError::OutcomeUnknown { .. }) && !error.may_be_known_later()
}
