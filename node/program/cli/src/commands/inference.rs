//! `beam inference check`: lists the axioms that queries do not follow.

use crate::client::nodes::position_of;
use crate::options::database::{DatabaseConnection, option_in_hints};
use crate::options::sparql;
use crate::output::results::{Format, Found, print};
use crate::process::threads::runtime;
use anyhow::{Context, Result};
use beam_client::{Ruleset, Settings, Statement};

#[derive(clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// List the axioms that inference ignores; up to 100 for each unsupported term of OWL
    Check {
        /// The version to read, as in `beam query`
        #[arg(long, default_value = "latest", allow_hyphen_values = true)]
        at: String,
        /// Output format: table, json, csv, tsv or xml
        #[arg(long = "output", value_enum, hide_possible_values = true)]
        format: Option<Format>,
        #[command(flatten)]
        connection: DatabaseConnection,
    },
}

pub fn run(Args { command: Command::Check { at, format, connection } }: Args) -> Result<()> {
    runtime()?.block_on(connection.with_client(async |client| {
        let position = position_of(at.parse().context("--at")?, client).await?;
        let settings = client.settings(position).await?;
        match settings.ruleset {
            Ruleset::None => {
                eprintln!(
                    "Inference is off. A query with --infer gets the level owl, which is checked \
                     here."
                )
            }
            level => eprintln!("The level of inference is {}.", level.name()),
        }
        eprintln!("{}", authors_of_axioms(&settings));
        let is_limited = !settings.ontology_graphs.is_empty();
        if is_limited {
            eprintln!("Axioms in other graphs have no effect, and are not listed.");
        }
        let prefixes = sparql::known_prefixes(client, position).await?;
        let mut answer = client.query_statement(&Statement::ignored_axioms(), position).await?;
        if print(&mut answer, format, &prefixes).await? == Found::Nothing {
            eprintln!(
                "No axiom{} is ignored.",
                if is_limited { " of the ontology's graphs" } else { "" }
            );
        }
        Ok(())
    }))
}

/// Says who can change what other callers' queries and updates match.
pub fn authors_of_axioms(settings: &Settings) -> String {
    if settings.ontology_graphs.is_empty() {
        return format!(
            "The axioms of all graphs count, so every writer can change what the queries and \
             updates of others match. To prevent that, run `beam config set ontology-graphs \
             GRAPH{}`.",
            option_in_hints()
        );
    }
    let graphs = Vec::from_iter(settings.ontology_graphs.iter().map(|graph| format!("<{graph}>")));
    format!(
        "Only the writers of {} can add axioms. These count for the callers who may read them.",
        graphs.join(", ")
    )
}
