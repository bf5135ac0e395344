//! `beam query`: runs a SPARQL query, and prints its result to stdout.

use crate::client::{At, Database, DatabaseCommand, Sparql};
use crate::options::bindings::Bindings;
use crate::options::database::DatabaseConnection;
use crate::options::sparql::{self, Visible};
use crate::output::hints::{self, Caller};
use crate::output::results::{self, Format, Found};
use anyhow::{Result, ensure};
use beam_client::Scope;
use beam_engine::SourceText;
use beam_rdf::prefixes::Prefixes;
use clap::builder::ArgPredicate;
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// A SPARQL 1.1 query; - reads it from stdin, @FILE from a file
    sparql: String,
    /// The version to read: latest (includes all committed writes; the default, unless a token has
    /// an age), recent (fastest), or a past version as INDEX, EPOCH.INDEX, a time such as
    /// 2026-12-26T14:05Z, or -10m
    #[arg(long, allow_hyphen_values = true)]
    #[arg(default_value_if("max_age", ArgPredicate::IsPresent, "recent"))]
    at: Option<String>,
    /// Read a recent version that has every write older than this, such as 200ms
    #[arg(long, value_name = "DURATION", value_parser = crate::options::duration::parse)]
    max_age: Option<Duration>,
    /// Output format: table for SELECT and ASK, ttl for CONSTRUCT and DESCRIBE by default. A table
    /// is printed when complete, other formats as rows arrive
    #[arg(long = "output", value_enum)]
    format: Option<Format>,
    /// Print the version that was read, and the number of requests, to stderr
    #[arg(long)]
    stats: bool,
    /// Print the plan with its estimates, without running the query
    #[arg(long, group = "plan", conflicts_with_all = ["stats", "memory_mib"])]
    explain: bool,
    /// Run the query, and print the plan with the rows, time and calls of each operator instead of
    /// the result
    #[arg(long, group = "plan", conflicts_with_all = ["stats", "memory_mib"])]
    analyze: bool,
    /// A lower limit of memory than the cluster's
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(1..))]
    memory_mib: Option<u32>,
    #[command(flatten)]
    bindings: Bindings,
    #[command(flatten)]
    visible: Visible,
    #[command(flatten)]
    connection: DatabaseConnection,
}

impl DatabaseCommand for Args {
    const NEED_NODES: &[&str] = &["stats", "memory-mib"];
    type Prepared = (String, At);

    fn connection(&self) -> &DatabaseConnection {
        &self.connection
    }

    fn prepare(&self) -> Result<(String, At)> {
        let at = At { max_age: self.max_age, ..At::parse(self.at.as_deref())? };
        ensure!(
            !at.is_fixed() || at.max_age.is_none(),
            "--at names one version, which --max-age cannot change: give only one of them"
        );
        if self.explain || self.analyze {
            results::check_plan_format(self.format)?;
        }
        Ok((sparql::read(&self.sparql)?, at))
    }

    async fn run(&self, (text, at): (String, At), database: &dyn Database) -> Result<()> {
        let known = if self.needs_prefixes(&text) {
            database.prefixes(&at).await?
        } else {
            Prefixes::common()
        };
        let written = self.bindings.written(&text, beam_engine::Request::Query, &known)?;
        let scope = Scope {
            memory_bytes: self.memory_mib.map(|mib| u64::from(mib) << 20),
            ..Scope::default()
        };
        let statement = self.bindings.in_statement(self.visible.statement(&written).scope(scope));
        let query = Sparql { written: &written, statement };

        if self.explain || self.analyze {
            let plan = database.plan(&query, &at, self.analyze).await?;
            return results::print_plan(&plan, self.analyze, self.format, written.prefixes());
        }

        let mut answer = database.query(&query, &at).await?;
        if results::print(&mut *answer, self.format, written.prefixes()).await? == Found::Nothing {
            hints::explain_nothing(database, &query, &answer.at(), Caller::Command).await;
        }
        if self.stats
            && let Some(statistics) = answer.statistics()
        {
            eprintln!("{statistics}");
        }
        Ok(())
    }
}

impl Args {
    /// Whether the text or the output needs the prefixes of the database.
    fn needs_prefixes(&self, text: &str) -> bool {
        matches!(self.format, None | Some(Format::Table | Format::Ttl))
            || !SourceText::undeclared(text).is_empty()
    }
}
