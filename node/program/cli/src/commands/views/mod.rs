//! `beam views`: which node holds which partitions, and how to change that.

mod list;
mod repartition;

use crate::client::connection::Connection;
use crate::options::report::Output;
use crate::process::threads::runtime;
use anyhow::Result;
use beam_control::repartition::Nodes;

#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List all views: partitions, state, lag and disk space
    List {
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
        #[command(flatten)]
        connection: Connection,
    },
    /// Change the number of partitions while the cluster runs
    Repartition(repartition::Args),
}

pub fn run(args: Args) -> Result<()> {
    runtime()?.block_on(async {
        match args.command {
            Command::List { output, connection } => list::run(output, connection).await,
            Command::Repartition(args) => repartition::run(args).await,
        }
    })
}

/// All nodes that hold views.
async fn nodes(connection: &Connection) -> Result<Nodes> {
    let (peers, directory, _, env) = connection.open_nodes().await?;
    Ok(Nodes { env, peers, directory })
}
