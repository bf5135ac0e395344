//! `beam load`: loads RDF files. `load/batched.rs` does that with many transactions in flight, and `whole.rs` in one.

mod batched;
mod compare;
mod download;
mod found;
mod journal;
mod numbers;
mod reading;
mod summary;
pub mod through_gateway;
mod whole;

pub use download::url_of;
pub use reading::ReadArgs;

use super::connect::Connection;
use super::database::{DatabaseArg, DatabaseConnection};
use super::iri::GraphUse;
use super::logging::note;
use super::report::Report;
use super::signals::stop_signal;
use super::{Exit, Output, runtime};
use crate::load::files::{Files, find};
use anyhow::{Result, bail};
use batched::Load;
use beam_client::{Client, LOADS_IN_FLIGHT, NamedLoad};
use beam_rdf::read::{Format, Options};
use indicatif::{ProgressBar, ProgressStyle};
use reading::Reading;
use std::path::PathBuf;
use std::time::Duration;
use summary::say_how_to_undo;

/// A load goes on after elections, restarts and short outages, so it waits longer than other commands.
const PATIENCE_SECONDS: &str = "300";

const HOW_TO_SKIP: &str = "Correct it, or skip what is invalid with --skip-invalid";

/// As a shell reports a command that Ctrl-C has ended.
const INTERRUPTED: u8 = 130;

#[derive(clap::Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value(PATIENCE_SECONDS).help("How long to wait while the cluster can't commit")))]
pub struct Args {
    /// RDF files, directories of them, or URLs: .nt .nq .ttl .n3 .trig .rdf .jsonld, also .zip .gz .zst .bz2 .xz; - reads stdin
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    read: ReadArgs,
    /// Make the graph of --graph, or the default graph, what the files say, in one transaction
    #[arg(long, conflicts_with = "restart")]
    replace: bool,
    /// Change nothing: print the differences between the files and the database as a patch, and exit with 1 if there are any
    #[arg(long, conflicts_with_all = ["replace", "restart", "batch", "no_wait"])]
    compare: bool,
    /// Load everything, also what an interrupted load has loaded before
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

impl Args {
    /// Finds the local files, too: a missing one or an unknown format fails before anything is loaded.
    fn check(&self) -> Result<(Reading, Files)> {
        let reading = self.read.reading(&self.files)?;
        let local = Vec::from_iter(self.files.iter().filter(|path| url_of(path).is_none()).cloned());
        let found = files(&local, &reading.options)?;
        Ok((reading, found))
    }

    /// All files, once the URLs are downloaded. `local` is what [`Args::check`] has found.
    fn all_files(&self, local: Files, options: &Options) -> Result<Files> {
        if options.downloads.is_empty() { Ok(local) } else { files(&self.files, options) }
    }

    fn graph_use(&self) -> GraphUse {
        if self.replace { GraphUse::Replace } else { GraphUse::Ordinary }
    }
}

pub fn run(args: Args) -> Result<()> {
    let (mut reading, local) = args.check()?;
    let runtime = runtime()?;
    if args.compare {
        return runtime.block_on(args.connection.with_client(async |client| run_with(&args, client).await));
    }
    let result = runtime.block_on(async {
        let client = args.connection.choose(&args.connection.cluster.open().await?.0);
        args.read.read_iris(&client, args.graph_use(), &mut reading.options).await?;
        let _downloads = tokio::select! { biased;
            signal = stop_signal() => {
                return signal.and(Err(Exit { code: INTERRUPTED, why: "interrupted".into() }.into()));
            }
            downloads = download::all(client.env(), &args, &mut reading.options) => downloads?,
        };
        let files = args.all_files(local, &reading.options)?;
        let named = NamedLoad::new();
        let mut load = Load::new(&args, reading, &files, &client, &named);
        let done = tokio::select! { biased;
            signal = stop_signal() => signal.map(|()| None),
            done = load.all() => done.map(Some),
        };
        let done = done.and_then(|done| done.ok_or_else(|| load.interrupted()));
        load.finish(done).await?;
        client.close().await;
        Ok(())
    });
    // After an interruption, a thread may still read a file.
    runtime.shutdown_background();
    result
}

/// Does all that `beam load` does with a client that is open, but does not listen for signals. The future may be dropped.
pub async fn run_with(args: &Args, client: &Client) -> Result<()> {
    let (mut reading, local) = args.check()?;
    args.read.read_iris(client, args.graph_use(), &mut reading.options).await?;
    let _downloads = download::all(client.env(), args, &mut reading.options).await?;
    let (files, named) = (args.all_files(local, &reading.options)?, NamedLoad::new());
    if args.compare {
        return compare::run(args, client, reading, &files).await;
    }
    let mut load = Load::new(args, reading, &files, client, &named);
    let done = load.all().await;
    load.finish(done).await
}

/// As [`run_with`], for some of the files that `arguments` stand for. Returns once queries see the facts. Also after an
/// error, `remember` gets the number of the first files that are loaded, which the next call must leave out.
pub async fn load_files(
    client: &Client,
    connection: &Connection,
    read: &ReadArgs,
    arguments: &[PathBuf],
    found: Vec<PathBuf>,
    remember: impl FnOnce(usize) -> Result<()>,
) -> Result<()> {
    let mut connection = connection.clone();
    connection.timeout = PATIENCE_SECONDS.parse().expect("it is a number");
    let args = Args {
        files: arguments.to_vec(),
        read: read.clone(),
        replace: false,
        compare: false,
        restart: false,
        batch: None,
        no_wait: false,
        in_flight: LOADS_IN_FLIGHT,
        report: Report { output: Output::Table },
        connection: DatabaseConnection { database: DatabaseArg::default(), cluster: connection },
    };
    let mut reading = read.reading(arguments)?;
    read.read_iris(client, GraphUse::Ordinary, &mut reading.options).await?;

    let (files, named) = (Files { found, others: Vec::new() }, NamedLoad::new());
    let mut load = Load::new(&args, reading, &files, client, &named);
    let done = load.all().await;
    let done = load.finish(done).await;
    remember(if done.is_ok() { files.found.len() } else { load.hand_over_files() })?;
    done
}

/// Ends a load that has succeeded, and says how to undo it.
async fn end_load(client: &Client, named: &NamedLoad) {
    if let Err(error) = client.end_load(named).await {
        note(format_args!("warning: the facts are loaded, but the receipts of the load were not deleted: {error}"));
    }
    say_how_to_undo(named.id());
}

/// The files that some paths stand for. Fails if one is missing, its format is unknown, or an option is wrong.
pub fn find_files(paths: &[PathBuf], read: &ReadArgs) -> Result<Files> {
    files(paths, &read.reading(paths)?.options)
}

fn files(paths: &[PathBuf], options: &Options) -> Result<Files> {
    let files = find(paths, options)?;
    if files.found.is_empty() && !paths.is_empty() {
        name_others(&files.others);
        bail!(
            "there is no RDF file: names end in {}, .n3 or .zip",
            Format::NAMES.map(|name| format!(".{name}")).join(", ")
        );
    }
    Ok(files)
}

/// Names files in directories that are no RDF.
fn name_others(others: &[PathBuf]) {
    const NAMED: usize = 10;
    for path in others.iter().take(NAMED) {
        note(format_args!("{}: not loaded, its name shows no RDF format", path.display()));
    }
    if others.len() > NAMED {
        eprintln!("and {} other files are not loaded", others.len() - NAMED);
    }
}

/// The facts are committed by now, so the load has not failed.
fn report_shapes(outcome: Result<()>) {
    if let Err(error) = outcome {
        eprintln!("warning: cannot read which shapes are in force: {error:#}");
    }
}

fn progress_bar(size: Option<u64>, name: &str) -> ProgressBar {
    let bar = match size {
        Some(size) => ProgressBar::new(size),
        None => ProgressBar::new_spinner(),
    };
    let template = match size {
        Some(_) => "{prefix} {wide_bar} {percent}%  {msg}  {eta} left",
        None => "{prefix} {spinner} {msg}  {elapsed}",
    };
    bar.set_style(ProgressStyle::with_template(template).expect("a valid template"));
    bar.set_prefix(name.to_owned());
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}
