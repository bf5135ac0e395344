//! `beam inference check`: lists the axioms that queries do not follow.

use super::connect::Connection;
use super::query::{Format, Found, position_of, print};
use super::{runtime, sparql};
use anyhow::Result;
use beam_client::{Inference, Statement};

#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the axioms that inference ignores, or follows only in part; up to 100 for each unsupported term of OWL
    Check {
        /// The version to read, as in `beam query`
        #[arg(long, default_value = "latest", allow_hyphen_values = true)]
        at: String,
        /// Output format: table, json, csv, tsv or xml
        #[arg(long, value_enum, hide_possible_values = true)]
        format: Option<Format>,
        #[command(flatten)]
        connection: Connection,
    },
}

pub fn run(Args { command: Command::Check { at, format, connection } }: Args) -> Result<()> {
    runtime()?.block_on(connection.with_client(async |client| {
        let position = position_of(&at, client).await?;
        match client.settings(position).await?.inference {
            Inference::None => {
                eprintln!("Inference is off. A query with --infer gets the level owl, which is checked here.")
            }
            level => eprintln!("The level of inference is {}.", level.name()),
        }
        let prefixes = sparql::known_prefixes(client, position).await?;
        let mut answer = client.query_statement(&Statement::ignored_axioms(), position).await?;
        if print(&mut answer, format, &prefixes).await? == Found::Nothing {
            eprintln!("No axiom is ignored.");
        }
        Ok(())
    }))
}
