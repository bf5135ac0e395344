//! `beam load`: loads RDF files, or compares them with a database.

mod compare;
mod download;

use crate::client::{Database, DatabaseCommand, Signals};
use crate::exit::ExitCode;
use crate::options::database::DatabaseConnection;
use crate::options::iri::GraphUse;
use crate::options::reading::{ReadArgs, find_files, name_others, url_of};
use crate::options::report::Report;
use crate::output::progress::{Terminal, revert_command, say_how_to_undo};
use crate::output::shapes;
use crate::process::signals::StopSignals;
use anyhow::{Context, Result};
use beam_client::LOADS_IN_FLIGHT;
use beam_load::files::Files;
use beam_load::{IfEmpty, Job, Mode, Reading, Settings, Start, Summary};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use serde_json::{Value, json};
use std::path::PathBuf;

/// A load goes on after elections, restarts and short outages, so it waits longer than other
/// commands.
pub const PATIENCE_SECONDS: &str = "300";

#[derive(clap::Args)]
#[command(mut_arg("timeout", |timeout| {
    timeout.default_value(PATIENCE_SECONDS).help("How long to wait while the cluster can't commit")
}))]
pub struct Args {
    /// RDF files, directories of them, or URLs: .nt .nq .ttl .n3 .trig .rdf .jsonld, also .zip .gz
    /// .zst .bz2 .xz; - reads stdin
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    read: ReadArgs,
    /// Make the graph of --graph, or the default graph, what the files say, in one transaction
    #[arg(long, conflicts_with = "restart")]
    replace: bool,
    /// Let --replace take files that have no facts
    #[arg(long, requires = "replace")]
    allow_empty: bool,
    /// Change nothing: print the differences between the files and the database as a patch, and
    /// exit with 1 if there are any
    #[arg(long, conflicts_with_all = ["replace", "restart", "batch", "no_wait"])]
    compare: bool,
    /// Load everything, and leave what an interrupted load has loaded as it is
    #[arg(long)]
    restart: bool,
    /// Facts per transaction; by default 2000, or all of them if the database has shapes
    #[arg(long, value_parser = at_least_one)]
    batch: Option<usize>,
    /// Return once all facts are committed, without waiting until queries see them
    #[arg(long)]
    no_wait: bool,
    /// Transactions in flight
    #[arg(long, default_value_t = LOADS_IN_FLIGHT, value_parser = at_least_one)]
    in_flight: usize,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    pub connection: DatabaseConnection,
}

fn at_least_one(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(0) => Err("must be at least 1".into()),
        Ok(n) => Ok(n),
        Err(error) => Err(error.to_string()),
    }
}

impl DatabaseCommand for Args {
    const NEED_NODES: &[&str] = &["compare", "batch", "no-wait", "in-flight"];
    /// The options for reading, and the local files: a missing one or an unknown format fails
    /// before anything is loaded.
    type Prepared = (Reading, Files);

    fn connection(&self) -> &DatabaseConnection {
        &self.connection
    }

    fn signals(&self) -> Signals {
        if self.compare { Signals::EndProcess } else { Signals::Handled }
    }

    fn prepare(&self) -> Result<Self::Prepared> {
        let reading = self.read.reading(&self.files)?;
        let local =
            Vec::from_iter(self.files.iter().filter(|path| url_of(path).is_none()).cloned());
        let found = find_files(&local, &reading.options)?;
        Ok((reading, found))
    }

    async fn run(&self, prepared: Self::Prepared, database: &dyn Database) -> Result<()> {
        match self.signals() {
            Signals::Handled => {
                self.run_until(prepared, database, StopSignals::listen()?.next().boxed_local())
                    .await
            }
            Signals::EndProcess => {
                self.run_until(prepared, database, std::future::pending().boxed_local()).await
            }
        }
    }
}

impl Args {
    /// Runs the command, unless `interrupt` ends first. The future may also be dropped.
    pub async fn run_until(
        &self,
        (mut reading, local): (Reading, Files),
        database: &dyn Database,
        mut interrupt: LocalBoxFuture<'_, ()>,
    ) -> Result<()> {
        let fetching = async {
            let usage = if self.replace { GraphUse::Replace } else { GraphUse::Ordinary };
            self.read.read_iris(database, usage, &mut reading.options).await?;
            download::all(database.env(), &self.files, &mut reading.options).await
        };
        let downloads = tokio::select! { biased;
            () = &mut interrupt => return Err(ExitCode::Interrupted.because("interrupted")),
            downloads = fetching => downloads?,
        };
        let files =
            if downloads.is_empty() { local } else { find_files(&self.files, &reading.options)? };
        name_others(&files.others);

        let job = Job {
            files: files.found,
            reading,
            settings: self.settings(),
            observer: Terminal::shared(),
        };
        if self.compare {
            return compare::run(
                database.client().context("--compare needs the nodes")?,
                job,
                self.report,
            )
            .await;
        }

        let reading = job.reading.clone();
        let summary = database.load(job, &self.files, interrupt).await?;
        print_notes(database, &summary).await;
        self.report.document(document(&summary, &reading)?);
        Ok(())
    }

    fn settings(&self) -> Settings {
        let if_empty = if self.allow_empty { IfEmpty::Clear } else { IfEmpty::Refuse };
        Settings {
            mode: if self.replace { Mode::Replace(if_empty) } else { Mode::Add },
            start: if self.restart { Start::Restart } else { Start::Resume },
            batch: self.batch,
            in_flight: self.in_flight,
            waits_until_applied: !self.no_wait,
            ..Settings::new(self.connection.cluster.limit())
        }
    }
}

/// Says what a load has done to the shapes, and how to undo it.
pub async fn print_notes(database: &dyn Database, summary: &Summary) {
    match (database.client(), summary.load) {
        (Some(client), load) => {
            // The facts are committed by now, so the load has not failed.
            if let Err(error) = shapes::after_load(client, summary).await {
                eprintln!("warning: cannot read which shapes are in force: {error:#}");
            }
            say_how_to_undo(load);
        }
        (None, Some(load)) => {
            eprintln!(
                "to undo this load, revert it on the web page, or with a certificate: {}",
                revert_command(load)
            );
        }
        (None, None) => {}
    }
}

fn document(summary: &Summary, reading: &Reading) -> Result<Value> {
    let file = |(name, facts): &(String, u64)| json!({ "name": name, "facts": facts });
    let (skipped, list) = reading.finish_skipped()?.unzip();
    let (repaired, repaired_list) = reading.finish_repaired()?.unzip();
    Ok(json!({
        "facts": summary.facts(),
        "files": Value::from_iter(summary.files.iter().map(file)),
        "ignored_keys": summary.ignored_keys,
        "committed": summary.version.map(|version| version.to_string()),
        "load": summary.load.map(|load| load.to_string()),
        "revert": summary.load.map(revert_command),
        "skipped": skipped.unwrap_or(0),
        "skipped_list": list.map(|path| path.display().to_string()),
        "repaired": repaired.unwrap_or(0),
        "repaired_list": repaired_list.map(|path| path.display().to_string()),
    }))
}
