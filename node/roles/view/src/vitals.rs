//! What the views of a node have observed of their disk.

use beam_wire::Name;
use beam_wire::message::metrics::Histogram;
use std::time::Duration;
use tokio::time::Instant;

/// The vitals of one view, or of all views of a node.
#[derive(Clone, Debug, Default)]
pub struct ViewVitals {
    /// How long it has taken to save its state.
    pub saves: Histogram,
    /// Since when the current save has been running.
    pub saving_since: Option<Instant>,
    /// How often it was rebuilt because its data was damaged.
    pub rebuilds: u64,
    /// The replicas from which it has differed in the last comparison, if no majority has decided
    /// that.
    pub differing: Vec<Name>,
    /// Why it writes nothing more until its process is restarted.
    pub halted: Option<String>,
}

impl ViewVitals {
    /// For how long the current save has been running.
    pub fn saving_for(&self, now: Instant) -> Duration {
        self.saving_since.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// The vitals of two views together.
    pub(crate) fn with(mut self, other: ViewVitals) -> ViewVitals {
        self.saves
            .buckets
            .iter_mut()
            .zip(other.saves.buckets)
            .for_each(|(sum, count)| *sum += count);
        self.saves.sum_us += other.saves.sum_us;
        ViewVitals {
            saves: self.saves,
            saving_since: self.saving_since.into_iter().chain(other.saving_since).min(),
            rebuilds: self.rebuilds + other.rebuilds,
            differing: [self.differing, other.differing].concat(),
            halted: self.halted.or(other.halted),
        }
    }
}
