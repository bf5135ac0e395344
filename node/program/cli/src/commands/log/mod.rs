//! `beam log`: commands for the replicated log.

pub mod backup;
mod change;
mod disk;
mod entries;
mod info;
mod members;
mod recover;
mod upgrade;

use super::backup::restoring::{BackupArgs, RestoreArgs, VerifyArgs};
use crate::client::connection::Connection;
use crate::options::confirm::ChangeOptions;
use crate::options::report::Output;
use crate::options::report::Report;
use crate::process::threads::runtime;
use anyhow::Result;
use beam_wire::Name;

#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Show each log node: leader, entries, size, and what the log is retained for
    Info {
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
        #[command(flatten)]
        connection: Connection,
    },
    /// List the members: role, lag, round trip, and what needs attention
    Members {
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
        #[command(flatten)]
        connection: Connection,
    },
    /// Add a node as a learner, the first step to a new voter
    Add {
        /// The node. It must run, and its log must be empty or belong to this cluster and epoch
        node: Name,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Make learners voters, all in one step
    Promote {
        /// The nodes
        #[arg(required = true)]
        nodes: Vec<Name>,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Remove members, all in one step
    Remove {
        /// The nodes
        #[arg(required = true)]
        nodes: Vec<Name>,
        /// Remove only the member with this Raft id, as `beam log members` shows it. For a single
        /// node
        #[arg(long, value_name = "HEX", value_parser = change::raft_id)]
        raft_id: Option<u64>,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Replace a member that has lost its disk by the same node with an empty log
    Replace {
        /// The node. It must run, with an empty log
        node: Name,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Transfer leadership to a node
    Lead {
        /// The node
        node: Name,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Move the leader out of a datacenter and keep it out, for maintenance
    Drain {
        /// The datacenter
        #[arg(value_name = "DATACENTER")]
        drained: Name,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Allow the leader in a drained datacenter again
    Return {
        /// The datacenter
        #[arg(value_name = "DATACENTER")]
        returned: Name,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Back up the log into a directory, or bring that backup up to date
    Backup(BackupArgs),
    /// Check every file of a log backup
    VerifyBackup(VerifyArgs),
    /// Create the log of one node from a log backup, in a new epoch (offline)
    Restore(RestoreArgs),
    /// Upgrade the command format, once every node can read it
    Upgrade(upgrade::Args),
    /// Continue from the newest copy after a majority of the log nodes is lost for good, and make
    /// log nodes voters again: shows a plan first
    Recover(recover::Args),
    /// Check all segments of this machine's log. Stop its node first
    Verify(disk::Verify),
    /// Archive this machine's damaged log, so that its node rejoins with an empty one. Stop the
    /// node first
    Rebuild(disk::Rebuild),
    /// Print committed entries; with --output json, one object a line
    Read {
        /// The first index
        #[arg(long, default_value_t = 0)]
        from: u64,
        /// The largest number of entries; by default all
        #[arg(long)]
        count: Option<u64>,
        /// Wait for new entries at the end
        #[arg(long)]
        follow: bool,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: Connection,
    },
    /// Append one entry as it is, for tests. Views reject entries that are no commands
    Append {
        /// The entry; - reads it from stdin
        body: String,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: Connection,
    },
    /// Delete all entries before an index, on every log node. Api nodes do so automatically
    Truncate {
        /// The lowest index to keep
        #[arg(value_name = "INDEX")]
        before: u64,
        /// Truncate also entries that the last view of a partition needs
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: Connection,
    },
}

pub fn run(args: Args) -> Result<()> {
    use beam_wire::message::log::{Change, MemberName};
    runtime()?.block_on(async {
        match args.command {
            Command::Verify(args) => disk::verify(args),
            Command::Rebuild(args) => disk::rebuild(args),
            Command::Info { output, connection } => info::run(output, connection).await,
            Command::Members { output, connection } => members::run(output, connection).await,
            Command::Add { node, options } => change::add(node, options).await,
            Command::Promote { nodes, options } => {
                change::run(Change::Promote { nodes }, options).await
            }
            Command::Remove { nodes, raft_id, options } => {
                anyhow::ensure!(
                    raft_id.is_none() || nodes.len() == 1,
                    "--raft-id requires exactly one node"
                );
                let members = nodes.into_iter().map(|node| MemberName { node, raft_id }).collect();
                change::run(Change::Remove { members }, options).await
            }
            Command::Replace { node, options } => {
                change::run(Change::Replace { node }, options).await
            }
            Command::Lead { node, options } => change::run(Change::Lead { node }, options).await,
            Command::Drain { drained, options } => {
                change::run(Change::Drain { datacenter: drained }, options).await
            }
            Command::Return { returned, options } => {
                change::run(Change::Return { datacenter: returned }, options).await
            }
            Command::Backup(args) => backup::backup(args).await,
            Command::VerifyBackup(args) => backup::verify_backup(args).await,
            Command::Restore(args) => backup::restore_backup(args).await,
            Command::Upgrade(args) => upgrade::run(args).await,
            Command::Recover(args) => recover::run(args).await,
            Command::Read { from, count, follow, report, connection } => {
                entries::read(from, count, follow, report, connection).await
            }
            Command::Append { body, report, connection } => {
                entries::append(body, report, connection).await
            }
            Command::Truncate { before, force, report, connection } => {
                entries::truncate(before, force, report, connection).await
            }
        }
    })
}
