//! `beam allow`: ends the quarantine of a query.

use super::suspects::Nodes;
use crate::client::connection::Connection;
use crate::options::report::Report;
use crate::output::logging::note;
use crate::process::threads::runtime;
use anyhow::{Context, Result};
use serde_json::json;

#[derive(clap::Args)]
#[command(after_help = "If nodes end or hang under the query twice more, it is quarantined again.")]
pub struct Args {
    /// The id that `beam status` and the error of the query show
    #[arg(value_parser = |id: &str| u64::from_str_radix(id, 16))]
    id: u64,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(async {
        let (peers, directory, _, env) = args.connection.open_nodes().await?;
        let mut nodes = Nodes::new(&env, &peers, &directory);
        let mut suspects = nodes.read().await?;
        let unknown = || {
            format!("no query {:016x} is quarantined: `beam status` lists those that are", args.id)
        };
        suspects.allow(args.id, env.unix_time());
        let allowed = suspects.get(args.id).with_context(unknown)?;

        nodes.send(vec![allowed.clone()]).await?;
        for (node, error) in &nodes.failed {
            note(format_args!(
                "{node} will learn of the change from other nodes when it is back: {error}"
            ));
        }
        args.report.line(format_args!("query {:016x} is allowed again", args.id));
        args.report.document(json!({ "allowed": format!("{:016x}", args.id) }));
        Ok(())
    })
}
