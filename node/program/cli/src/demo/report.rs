//! The result of the demo, as a table and as JSON.

use comfy_table::{Table, presets};
use indicatif::HumanCount;
use serde::Serialize;

/// The result of a demo. Scripts read its fields: they never change their meaning.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The version of this document.
    pub version: u32,
    /// The emulated WAN: `us-eu` or `none`.
    pub wan: String,
    /// Facts in the file or sample that was loaded.
    pub facts_loaded: u64,
    /// How long loading took.
    pub load_seconds: f64,
    /// The datacenter that was stopped: the leader's.
    pub datacenter_lost: String,
    /// Writes that were acknowledged.
    pub writes_acked: u64,
    /// Acknowledged writes that were missing from at least one datacenter at the end.
    pub writes_lost: u64,
    /// Writes that ended with an error, and may have been applied.
    pub writes_failed: u64,
    /// The longest time without an acknowledged write.
    pub write_gap_ms: u64,
    /// Queries answered.
    pub queries_ok: u64,
    /// Queries that ended with an error.
    pub queries_failed: u64,
    /// Hedged requests to views.
    pub hedges: u64,
    /// All requests to views.
    pub requests: u64,
    /// The duration of the demo.
    pub seconds: f64,
}

impl Report {
    /// The result as a table.
    pub fn table(&self) -> Table {
        let mut table = Table::new();
        table.load_style(presets::UTF8_BORDERS_ONLY);
        for (what, value) in [
            (
                "facts loaded",
                format!("{} in {:.1} s", HumanCount(self.facts_loaded), self.load_seconds),
            ),
            ("datacenter lost", super::place(&self.datacenter_lost)),
            ("writes acknowledged", HumanCount(self.writes_acked).to_string()),
            ("writes lost", HumanCount(self.writes_lost).to_string()),
            ("writes refused, or with unknown outcome", HumanCount(self.writes_failed).to_string()),
            ("longest pause of writes", format!("{} ms", self.write_gap_ms)),
            ("queries answered", HumanCount(self.queries_ok).to_string()),
            ("queries failed", HumanCount(self.queries_failed).to_string()),
            (
                "slow reads repeated at another replica",
                format!("{} of {}", HumanCount(self.hedges), HumanCount(self.requests)),
            ),
        ] {
            table.add_row([what.to_owned(), value]);
        }
        table
    }
}
