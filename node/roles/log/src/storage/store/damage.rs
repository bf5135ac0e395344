//! Damage among the committed entries, with which a node goes on voting.
//!
//! Other voters have these entries, and a vote needs none of them. Taking the node out of service
//! could take the majority from a log that works. So readers get an error and use another node, a
//! leader hands over ([`leader_placement`](crate::consensus::leader_placement)), and the node is
//! [rebuilt](crate::recovery::damage) once the others can do without it.

use super::LogStore;
use crate::storage::error::{REBUILDS_ITSELF, StoreError};
use beam_wire::previous_release::SCAN_FOUND_DAMAGE;
use beam_wire::{Complaint, Problem};
use std::ops::Range;

/// A read that has met damage.
#[derive(Clone, Debug)]
pub struct Damage {
    /// The index at which the read began.
    index: u64,
    /// The file and its fault.
    pub finding: String,
}

/// The error of a read that has met damage among committed entries. Only that read fails, and the
/// log stays in service.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Unreadable(pub StoreError);

impl Damage {
    pub fn warning(&self) -> Complaint {
        let message = format!(
            "{SCAN_FOUND_DAMAGE} in {}. This node still votes, but cannot serve these \
             entries. {REBUILDS_ITSELF}",
            self.finding
        );
        Complaint::new(Problem::DamagedSegment, message)
    }
}

impl LogStore {
    /// The damage that was found, unless a truncation has removed it.
    pub(crate) fn damage(&self) -> Option<Damage> {
        let state = self.shared.state();
        state.damage.clone().filter(|damage| damage.index >= state.first())
    }

    pub(super) fn note_damage(&self, index: u64, finding: String) {
        let damage = Damage { index, finding };
        if self.damage().is_none() {
            tracing::error!("{}", damage.warning());
            self.shared.state().damage = Some(damage);
        }
    }

    /// Clears the noted damage if it lies within `indexes`, which a scan has just read from the
    /// disk.
    pub(super) fn note_intact(&self, indexes: Range<u64>) {
        self.shared.state().damage.take_if(|damage| indexes.contains(&damage.index));
    }
}
