//! `beam export`: writes a database, or one graph, as an RDF file or as a directory of Parquet
//! files.

mod target;

use super::backup::bucket::BucketArgs;
use crate::client::connection::{Connection, topology_at};
use crate::client::nodes::position_of;
use crate::exit::ExitCode;
use crate::options::database::DatabaseArg;
use crate::options::iri::{GraphUse, IriOption};
use crate::options::report::Report;
use crate::options::sparql::prefixes_of;
use crate::process::signals::stop_signal;
use crate::process::threads::runtime;
use anyhow::{Context, Result, bail, ensure};
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::drill::Scratch;
use beam_backup::continuous::extract::{Extract, extract};
use beam_backup::export::stopped::{StoppedError, StoppedViews};
use beam_backup::export::{ExportError, export_to_all};
use beam_client::{
    Client, DEFAULT_GRAPH, Place, SETTINGS_GRAPH, SHAPES_GRAPH, Settings, UNION_GRAPH, When,
};
use beam_fanout::Fanout;
use beam_fanout::snapshot::{Progress, Wanted};
use beam_load::plural::count;
use beam_rdf::quads::QuadsError;
use beam_remote::view::{RemoteViews, Views};
use beam_store::StoreOptions;
use beam_wire::database::{Catalog, DatabaseName};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::fact::GraphPattern;
use beam_wire::{CallError, Code, Epoch, LogIndex, Position, Term, TermId, Timestamp, Version};
use futures::FutureExt;
use indicatif::{HumanCount, ProgressBar, ProgressStyle};
use serde_json::json;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use target::{ExportOutput, Format};

#[derive(clap::Args)]
pub struct Args {
    /// The file to write: .nq .trig .jsonld .nt .ttl .rdf, also .gz and .zst; - writes to stdout.
    /// For .parquet, a new directory
    #[arg(default_value = "-", value_name = "FILE")]
    file: PathBuf,
    /// The format, if the file name does not show it; nq by default for stdout
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Export one named graph: an IRI or a prefixed name
    #[arg(long, value_name = "IRI", value_parser = graph)]
    graph: Option<IriOption>,
    /// Export the default graph only
    #[arg(long, conflicts_with = "graph")]
    default_graph: bool,
    /// Write an export without facts also if --graph names a missing graph, or the file exists
    #[arg(long)]
    allow_empty: bool,
    /// The version to export: latest (includes all committed writes), recent, or a past version as
    /// INDEX, EPOCH.INDEX, a time such as 2026-12-26T14:05Z, or -10m
    #[arg(long, default_value = "latest", allow_hyphen_values = true)]
    at: String,
    /// Read stopped views instead of a cluster: the data directory of a node, or a view's
    /// directory. Repeat it for each partition
    #[arg(long, value_name = "DIR")]
    data: Vec<PathBuf>,
    /// Read a backup instead of a cluster: its URL or its directory. It may be of any cluster
    #[arg(long, value_name = "URL", conflicts_with = "data")]
    from: Option<String>,
    /// Where --from restores the backup; it needs room for all its databases. By default the
    /// directory for temporary files
    #[arg(long, value_name = "DIR", requires = "from")]
    scratch: Option<PathBuf>,
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    database: DatabaseArg,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

impl Args {
    /// The only graph to export; none for all.
    fn graph(&self) -> Option<IriOption> {
        self.graph.clone().or_else(|| {
            self.default_graph.then(|| IriOption::Whole(Term::Iri(DEFAULT_GRAPH.into())))
        })
    }
}

/// The shapes survive DROP ALL, so they count only if they are asked for.
fn is_empty(graph: Option<&Term>, facts: u64, writers: &[target::Writer]) -> bool {
    facts == 0 || graph.is_none() && !writers.iter().any(target::Writer::has_data)
}

/// Fails if an export without facts is likely a mistake, or would destroy an older one.
fn check_may_be_empty(graph: Option<&Term>, file: &Path) -> Result<()> {
    let always_exists = |graph: &Term| matches!(graph, Term::Iri(iri) if [DEFAULT_GRAPH, SETTINGS_GRAPH, SHAPES_GRAPH].contains(&iri.as_str()));
    let advice = "or add --allow-empty. No file was written";
    ensure!(
        graph.is_none_or(always_exists),
        "the graph of --graph has no facts: check its name, {advice}"
    );
    let has_content = file.metadata().is_ok_and(|file| file.is_file() && file.len() > 0);
    ensure!(
        !has_content,
        "the export has no facts of data, and would replace {}: remove that file, {advice}",
        file.display()
    );
    Ok(())
}

/// A graph, from its IRI or the label of a blank node.
fn graph(text: &str) -> Result<IriOption> {
    match IriOption::parse_graph(text)? {
        IriOption::Whole(Term::Iri(iri)) if iri == UNION_GRAPH => bail!(
            "the union of graphs is not stored: write it with `beam query 'CONSTRUCT {{ ?s ?p ?o \
             }} FROM <{iri}> {{ ?s ?p ?o }}'`"
        ),
        graph => Ok(graph),
    }
}

fn pattern_of(graph: Option<&Term>) -> GraphPattern {
    match graph {
        Some(Term::Iri(iri)) if iri == DEFAULT_GRAPH => GraphPattern::Default,
        Some(graph) => GraphPattern::Named(TermId::of(graph)),
        None => GraphPattern::Any,
    }
}

pub fn run(args: Args) -> Result<()> {
    let to_stdout = args.file == Path::new("-");
    let format = match args.format.or_else(|| Format::of_path(&args.file)) {
        Some(format) => format,
        None if to_stdout => Format::STREAM,
        None => bail!(
            "{}: the name shows no format to export: add --format (nq, trig, jsonld, nt, ttl, \
             rdf, parquet)",
            args.file.display()
        ),
    };
    if to_stdout && format == Format::Parquet {
        bail!(
            "Parquet is written as a directory of files: name it, as in `beam export --format \
             parquet facts`"
        );
    }
    if to_stdout && args.report.is_json() {
        bail!(
            "--output json is for the report, and stdout has the facts: name a file. For JSON-LD, \
             use --format jsonld"
        );
    }
    let name = if to_stdout { "stdout".to_owned() } else { args.file.display().to_string() };
    let written =
        |error: std::io::Error| anyhow::Error::new(error).context(format!("cannot write {name}"));
    runtime()?.block_on(async {
        let path = (!to_stdout).then_some(args.file.as_path());
        let mut target =
            ExportOutput::create(format, path, args.graph().is_some()).map_err(written)?;
        let new_bar = || {
            if to_stdout && std::io::stdout().is_terminal() {
                ProgressBar::hidden()
            } else {
                progress_bar()
            }
        };
        if !args.data.is_empty() || args.from.is_some() {
            return export_stopped(&args, format, target, &name, new_bar()).await;
        }
        let Asked { client, place, catalog, settings, graph } = ask_cluster(&args).await?;
        let at = place.version;
        let graphs = pattern_of(graph.as_ref());
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let writers = target.writers(at, settings.prefixes, cores);
        let (peers, directory, _, env) = args.connection.open_nodes().await?;
        let near = args.connection.near(&topology_at(&args.connection.topology)?)?;
        let views = RemoteViews::start(&env, peers, directory, near);
        let of_database = views_of(&env, views.clone(), &catalog, &args.database.name(), at)?;
        let bar = new_bar();
        let (began, shown) = (env.now(), bar.clone());
        let explain = |error| match error {
            ExportError::Read(error) => error.into(),
            ExportError::Write(QuadsError::Output(error)) => written(error),
            ExportError::Write(error) => error.into(),
        };
        let exporting = async {
            let wanted = Wanted { at, graphs, idle: args.connection.limit() };
            // Views count the facts of all databases together.
            let is_alone = catalog.live().count() == 1;
            let report = move |Progress { read, all }| {
                show(&shown, Progress { read, all: all.filter(|_| is_alone) })
            };
            let exported = export_to_all(&env, of_database, wanted, writers, report).await;
            // The views may have sent pages of two states with the same version. That also explains
            // a term that they lack.
            let is_complete = exported.is_ok();
            if let Err(error) = client.confirm_place(place).await
                && (is_complete || error.code() == Some(Code::WrongEpoch))
            {
                let what = format!("cannot confirm that the log still has version {at}");
                return Err(anyhow::Error::new(error).context(what));
            }
            let (writers, facts) = exported.map_err(explain)?;
            if is_empty(graph.as_ref(), facts, &writers) && !args.allow_empty {
                check_may_be_empty(graph.as_ref(), &args.file)?;
            }
            let finished = env.blocking(move || target.finish(writers)).await;
            finished.map_err(|error| explain(ExportError::Write(error)))?;
            anyhow::Ok(facts)
        };
        let ended = tokio::select! { biased;
            ended = exporting => ended,
            error = denied(&views) => Err(error.into()),
            // Without a file, nothing has to be removed.
            signal = stop_signal(), if !to_stdout => {
                signal?;
                return Err(interrupted(&name));
            }
        };
        bar.finish_and_clear();
        client.close().await;
        let facts = ended?;
        report(&args, &name, facts, at, env.now() - began);
        Ok(())
    })
}

/// The views, for calls about the database that has a name at a version.
pub fn views_of(
    env: &Env,
    views: RemoteViews,
    catalog: &Catalog,
    name: &DatabaseName,
    at: Version,
) -> Result<Arc<dyn Views>> {
    let database = catalog.find(name, at.index).ok_or_else(|| name.not_found())?;
    Ok(Fanout::new(env.clone(), views, true).of(database.id).views().clone())
}

/// The databases of a version.
pub async fn catalog_at(client: &Client, at: Version) -> Result<Catalog> {
    Ok(client.catalog(Position::Exact(at)).await?.databases.into())
}

/// Views that do not run.
enum Stopped {
    /// The directories of `--data`, and the epoch and index of `--at`.
    Directories(Vec<PathBuf>, Option<(Option<Epoch>, LogIndex)>),
    /// The views that were restored from a backup.
    Restored(Box<Extract>),
}

/// Restores the database of a backup into a scratch directory.
async fn restore(env: &Env, args: &Args, url: &str) -> Result<Extract> {
    let goal = Goal::of(args.at.parse().context("--at")?, Timestamp::from_unix(env.unix_time()));
    let directory = args.scratch.clone().unwrap_or_else(std::env::temp_dir);
    let scratch = Scratch { directory, store: StoreOptions::default() };
    Ok(Box::pin(extract(env, &args.bucket.open(url)?, goal, &args.database.name(), &scratch))
        .await?)
}

/// Exports from the directories of stopped views, or from a backup.
async fn export_stopped(
    args: &Args,
    format: Format,
    mut target: ExportOutput,
    name: &str,
    bar: ProgressBar,
) -> Result<()> {
    let env = Env::real(Arc::new(Resolver::new(&[])?));
    let began = env.now();
    let stopped = match &args.from {
        None => Stopped::Directories(args.data.clone(), past_version(&args.at)?),
        Some(url) => {
            bar.set_message("restoring the backup");
            tokio::select! { biased;
                restored = restore(&env, args, url) => Stopped::Restored(Box::new(restored?)),
                signal = stop_signal() => {
                    signal?;
                    return Err(interrupted(name));
                }
            }
        }
    };
    let (database, graph) = (args.database.name(), args.graph());
    let (allows_empty, file) = (args.allow_empty, args.file.clone());
    let is_interrupted = Arc::new(AtomicBool::new(false));
    let (shown, interruption) = (bar.clone(), is_interrupted.clone());
    let mut exporting = std::pin::pin!(env.blocking(move || {
        let mut opened;
        let (views, at) = match &stopped {
            Stopped::Restored(extract) => extract.views(),
            Stopped::Directories(directories, wanted) => {
                opened = StoppedViews::open(directories)?;
                let (at, _) = opened.select(&database, *wanted)?;
                (&opened, at)
            }
        };
        let is_wanted = || !interruption.load(Ordering::Relaxed);
        let mut settings = Settings::default();
        if format.has_prefixes() || graph.as_ref().is_some_and(IriOption::is_prefixed) {
            settings = Settings::from_facts(views.settings(at, is_wanted)?);
        }
        let mut writers = target.writers(at, settings.prefixes.clone(), 1);

        let prefixes = prefixes_of(settings);
        let exists = async |iri: &str| {
            Ok(views.has_graph(at, TermId::of(&Term::Iri(iri.into())), is_wanted)?)
        };
        let graph =
            graph.as_ref().map(|graph| graph.graph_by(&prefixes, GraphUse::Ordinary, exists));
        let graph =
            graph.map(|found| found.now_or_never().expect("it waits for nothing")).transpose()?;

        let goes_on = |read| {
            show(&shown, Progress { read, all: None });
            !interruption.load(Ordering::Relaxed)
        };
        let facts = views.export(at, pattern_of(graph.as_ref()), &mut writers[0], goes_on)?;
        if is_empty(graph.as_ref(), facts, &writers) && !allows_empty {
            check_may_be_empty(graph.as_ref(), &file)?;
        }
        target.finish(writers).map_err(StoppedError::Write)?;
        anyhow::Ok((facts, at))
    }));
    let ended = tokio::select! { biased;
        ended = &mut exporting => ended,
        signal = stop_signal() => {
            signal?;
            // The thread removes its temporary files.
            is_interrupted.store(true, Ordering::Relaxed);
            exporting.await
        }
    };
    bar.finish_and_clear();
    let (facts, at) = ended.map_err(|error| match error.downcast() {
        Ok(StoppedError::Interrupted) => interrupted(name),
        Ok(StoppedError::Write(QuadsError::Output(error))) => {
            anyhow::Error::new(error).context(format!("cannot write {name}"))
        }
        Ok(error) => error.into(),
        Err(other) => other,
    })?;
    report(args, name, facts, at, env.now() - began);
    Ok(())
}

/// The epoch and index of `--at`; none for the newest version.
fn past_version(at: &str) -> Result<Option<(Option<Epoch>, LogIndex)>> {
    match at.parse().context("--at")? {
        When::Latest | When::Recent => Ok(None),
        When::Index(epoch, index) => Ok(Some((epoch, index))),
        _ => {
            bail!("stopped views are read by version, not by time: give --at INDEX or EPOCH.INDEX")
        }
    }
}

fn report(args: &Args, name: &str, facts: u64, at: Version, took: Duration) {
    let took = took.as_secs_f64();
    args.report
        .document(json!({ "file": name, "facts": facts, "at": at.to_string(), "seconds": took }));
    let rate = HumanCount((facts as f64 / took.max(0.001)) as u64);
    eprintln!("{name}: {} of version {at} in {took:.1} s ({rate} facts/s)", count(facts, "fact"));
}

fn interrupted(name: &str) -> anyhow::Error {
    ExitCode::Interrupted.because(format!("interrupted: {name} was not written"))
}

/// What an api node says about an export.
struct Asked {
    client: Client,
    /// The place of the version to export.
    place: Place,
    catalog: Catalog,
    settings: Settings,
    /// The graph that the arguments name.
    graph: Option<Term>,
}

async fn ask_cluster(args: &Args) -> Result<Asked> {
    let (client, _) = args.connection.open().await?;
    let client = client.database(args.database.name().as_str());
    let position = position_of(args.at.parse().context("--at")?, &client).await?;
    let version = client.query_all("ASK {}", position).await?.version;
    let place = client.prove_place(Place::of(version)).await?;
    let settings = client.settings(Position::Exact(version)).await?;
    let graph = match args.graph() {
        Some(graph) => {
            Some(graph.graph(&client, &[position], GraphUse::Ordinary).await.context("--graph")?)
        }
        None => None,
    };
    let catalog = catalog_at(&client, version).await?;
    Ok(Asked { client, place, catalog, settings, graph })
}

/// Returns when a view refuses this client: an export would wait for views that it never sees.
async fn denied(views: &RemoteViews) -> CallError {
    loop {
        let changed = views.changed();
        let errors = views.all().into_iter().filter_map(|(_, status)| status.err());
        if let Some(error) = errors.into_iter().find(|error| error.code == Code::Denied) {
            let message =
                format!("an export reads from views, which needs an admin's certificate: {error}");
            return CallError::never(Code::Denied, message);
        }
        changed.await;
    }
}

fn progress_bar() -> ProgressBar {
    let bar = ProgressBar::new_spinner();
    bar.set_style(
        ProgressStyle::with_template("{spinner} {msg}  {elapsed}").expect("a valid template"),
    );
    bar.set_message("waiting for the views");
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

fn show(bar: &ProgressBar, Progress { read, all }: Progress) {
    // The views may have applied more entries since.
    let share =
        all.filter(|all| *all > 0).map(|all| format!(" of about {}", HumanCount(all.max(read))));
    bar.set_message(format!("read {}{} facts", HumanCount(read), share.unwrap_or_default()));
}
