//! `--audit`, which gateways and nodes have alike.

use anyhow::{Context, Result};
use beam_control::telemetry::audit::{AuditFile, Texts};
use beam_wire::env::Env;
use std::path::PathBuf;

/// Where requests are recorded.
#[derive(clap::Args)]
pub struct AuditArgs {
    /// Append one line of JSON for each request to this file; `-` is stdout
    #[arg(long, env = "BEAM_AUDIT", value_name = "FILE")]
    audit: Option<PathBuf>,
    /// Record the texts of queries and updates there, and not only their hashes
    #[arg(long, requires = "audit")]
    audit_text: bool,
}

impl AuditArgs {
    /// The file must be kept until the last request has ended.
    pub fn open(&self, env: &Env) -> Result<Option<AuditFile>> {
        let Some(path) = &self.audit else { return Ok(None) };
        let texts = if self.audit_text { Texts::Included } else { Texts::Hashed };
        let file = AuditFile::open(env, path, texts);
        file.map(Some).with_context(|| format!("cannot open the audit file {}", path.display()))
    }
}
