//! The sizes, timers and speeds of one node. They differ from node to node, as during a rolling
//! change of the settings.

use super::{Kind, Scenario};
use crate::chance::Chance;
use beam_disk::sim::SimDiskOptions;
use beam_server::node::NodeOptions;
use beam_wire::Name;
use beam_wire::env::sim::Work;
use beam_wire::env::{Size, Sizes};
use std::sync::Arc;
use std::time::Duration;

/// The log that may rot is scanned at this interval instead of daily.
pub const FRAGILE_LOG_SCANS_EVERY: Duration = Duration::from_secs(10);
/// See [`LogSetup::LargeReserve`].
pub const LARGE_RESERVE_BYTES: u64 = 4 << 20;

/// How a pair of faults changes the settings of a log node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LogSetup {
    Usual,
    /// The node scans its log every few seconds.
    FrequentScans,
    /// The reserve is far larger than a segment, which takes a megabyte of a simulated disk.
    LargeReserve,
}

impl LogSetup {
    pub fn apply(self, options: &mut NodeOptions) {
        match self {
            LogSetup::Usual => {}
            LogSetup::FrequentScans => options.log_store.scan_every = Duration::from_secs(3),
            LogSetup::LargeReserve => options.log_store.reserve_bytes = LARGE_RESERVE_BYTES,
        }
    }
}

pub struct Settings {
    pub sizes: Sizes,
    pub work: Work,
    pub log_disk: SimDiskOptions,
    /// The speed of the steady clock. Those of two machines differ by less than 1 %.
    pub clock_speed: f64,
    /// The error of the wall clock, within that of the scenario.
    pub clock_offset_ms: i64,
    /// The longest election timeout, unless the node derives it from the round trips.
    election: Option<Duration>,
    segment_bytes: u64,
    journal_bytes: u64,
    entry_cache_bytes: usize,
    may_log_rot: bool,
    history: u64,
    checkpoint: u64,
    block_bytes: u32,
    view_cache_bytes: u64,
    copy_entries: Option<u64>,
    /// Replaces `history`.
    history_time: Option<Duration>,
}

impl Settings {
    pub fn draw(scenario: &Scenario, node: &Name) -> Settings {
        let chance = Chance::new(scenario.seed, node.as_str());
        let sizes = draw_sizes(scenario.seed, node, Size::ALL);
        let clocks = Chance::new(scenario.seed, &format!("the clocks of {node}"));
        let error_ms = scenario.clock_error.unwrap_or_default().as_millis() as i64;
        let mut settings = Settings {
            clock_speed: clocks.pick(&[0.9951, 0.9999, 1.0, 1.0001, 1.0049]),
            clock_offset_ms: clocks.pick(&[-error_ms, -error_ms / 2, 0, error_ms / 2, error_ms]),
            sizes: if scenario.refuses_cuts { sizes.with(Size::CutRows, 1) } else { sizes },
            work: Work { usual: chance.ms(1..=20), aside: chance.ms(20..=2000) },
            log_disk: SimDiskOptions {
                sync: chance.ms(1..=8),
                stall_one_in: chance.pick(&[0, 200]),
                stall: chance.ms(10..=300),
            },
            election: chance.one_in(3).then(|| chance.ms(600..=4000)),
            segment_bytes: chance.scaled(4 << 10..=1 << 20),
            journal_bytes: chance.pick(&[32 << 10, 256 << 10, 256 << 10]),
            entry_cache_bytes: chance.scaled(1 << 10..=1 << 20) as usize,
            may_log_rot: scenario.has(Kind::BitRot) && *node == scenario.fragile_log,
            history: scenario.history.unwrap_or(chance.scaled(100..=10_000)),
            checkpoint: chance.scaled(8..=100),
            block_bytes: chance.scaled(1 << 10..=64 << 10) as u32,
            view_cache_bytes: chance.scaled(8 << 10..=1 << 20),
            copy_entries: None,
            history_time: (scenario.history.is_none() && chance.one_in(3))
                .then(|| chance.ms(10_000..=300_000)),
        };
        // Pairs need entries that only sealed segments have, and facts that only views have.
        if scenario.has_pairs() {
            settings.segment_bytes = chance.scaled(16 << 10..=32 << 10);
            settings.entry_cache_bytes = settings.entry_cache_bytes.min(16 << 10);
            settings.checkpoint = 8;
            // Otherwise a view gives an interrupted copy up, because the log is so short.
            settings.copy_entries = Some(8);
        }
        settings
    }

    pub fn apply(&self, options: &mut NodeOptions) {
        let topology = Arc::make_mut(&mut options.topology);
        topology.log.election = self.election.map(|longest| (longest * 5 / 7, longest));
        topology.view.history = self.history_time.is_none().then_some(self.history);
        topology.view.history_time = self.history_time;
        topology.view.checkpoint = Some(self.checkpoint);
        options.view_copy_entries = self.copy_entries;
        let (log, view) = (&mut options.log_store, &mut options.view_store);
        log.segment_bytes = self.segment_bytes;
        log.journal_bytes = self.journal_bytes;
        log.cache_bytes = self.entry_cache_bytes;
        log.reserve_bytes = 256 << 10;
        if self.may_log_rot {
            log.scan_every = FRAGILE_LOG_SCANS_EVERY;
        }
        view.sizes = self.sizes.clone();
        view.block_bytes = self.block_bytes;
        view.cache_bytes = self.view_cache_bytes;
    }
}

/// Each size has a chance of its own, so that a new size changes no other draw.
fn draw_sizes(seed: u64, node: &Name, drawn: &[Size]) -> Sizes {
    let tiny = Sizes::tiny();
    let usual = Sizes::default();
    let mut sizes = Sizes::tiny();
    for &size in drawn {
        let least = tiny.get(size) as u64;
        let range = match size {
            Size::DirectRows => 16..=300,
            Size::BulkFacts => 4..=100,
            // About half of the views are too large to cut their files.
            Size::CutRows => 1..=1_000_000,
            Size::LoadLayers => 7..=12,
            Size::LoadEntryBytes => 256..=4096,
            Size::RunBytes => 1024..=1 << 20,
            _ => least..=(usual.get(size) as u64).clamp(least, 1000 * least),
        };
        let chance = Chance::new(seed, &format!("{size:?} of {node}"));
        sizes = sizes.with(size, chance.scaled(range) as usize);
    }
    sizes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_does_not_depend_on_the_list_of_sizes() {
        let node = beam_testbed::name("va-v1");
        let all = draw_sizes(1, &node, Size::ALL);
        for &size in Size::ALL {
            assert_eq!(draw_sizes(1, &node, &[size]).get(size), all.get(size), "{size:?}");
        }
    }
}
