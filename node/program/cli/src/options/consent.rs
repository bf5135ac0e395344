//! `--plan` and `--yes` of commands that delete databases or their facts.

use super::confirm::{confirm, refuse};
use super::report::Report;
use anyhow::Result;
use serde_json::json;

/// Whether a command that deletes facts may go ahead.
#[derive(clap::Args)]
pub struct Consent {
    /// Show the plan and change nothing
    #[arg(long, alias = "dry-run", conflicts_with = "yes")]
    pub plan: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub yes: bool,
}

impl Consent {
    pub fn ask(&self, consequence: &str) -> Result<()> {
        if self.yes || confirm(consequence)? {
            Ok(())
        } else {
            Err(refuse("it was not confirmed", false))
        }
    }
}

/// Answers `--plan`.
pub fn print_plan(consequence: &str, report: Report) {
    report.line(format_args!("{consequence}."));
    report.document(json!({ "consequence": consequence }));
}
