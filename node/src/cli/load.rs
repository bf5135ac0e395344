//! `beam load`: loads RDF files, with many transactions in flight.

mod compare;
mod download;
mod found;
mod journal;
mod summary;
pub mod through_gateway;
mod whole;

pub use download::url_of;

use super::connect::Connection;
use super::database::{DatabaseArg, DatabaseConnection};
use super::iri::{GraphUse, IriOption, iri_of};
use super::logging::note;
use super::odd_terms::OddTermsArg;
use super::plural::count;
use super::report::Report;
use super::shapes;
use super::signals::stop_signal;
use super::{Exit, Output, runtime};
use crate::load::files::{Files, find};
use crate::load::skipped::Skipped;
use crate::load::{Event, load_with};
use anyhow::{Context, Result, anyhow, bail};
use beam_client::{Builder, Client, ClientError, LOADS_IN_FLIGHT, LoadError, LoadOptions, LoadProgress};
use beam_client::{DEFAULT_GRAPH, FACTS_PER_TRANSACTION, NamedLoad, Receipt};
use beam_rdf::batch::{BatchError, Batches, batches};
use beam_rdf::convert::check_iri;
use beam_rdf::label::LabelEncoding;
use beam_rdf::read::{Encoding, FileNumber, Format, Options, Progress, Quad};
use beam_wire::{Code, Version};
use beam_wire::{Position, Term};
use found::Found;
use indicatif::{HumanBytes, HumanCount, ProgressBar, ProgressStyle};
use journal::Journal;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use summary::{Summary, name_in_history, name_skipped, say_how_to_undo};

/// A load goes on after elections, restarts and short outages, so it waits longer than other commands.
const PATIENCE_SECONDS: &str = "300";

/// How long a load that has failed waits to delete its receipts.
const END_AFTER_FAILURE: Duration = Duration::from_secs(2);

const HOW_TO_SKIP: &str = "Correct it, or skip what is invalid with `beam load --skip-invalid`";

#[derive(clap::Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value(PATIENCE_SECONDS).help("How long to wait while the cluster can't commit")))]
pub struct Args {
    /// RDF files, directories of them, or URLs: .nt .nq .ttl .n3 .trig .rdf .jsonld, also .zip .gz .zst .bz2 .xz; - reads stdin
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The format, if neither the name nor the content shows it: nt, nq, ttl, trig, rdf or jsonld
    #[arg(long)]
    format: Option<String>,
    /// What relative IRIs are relative to; by default the URL of the file
    #[arg(long, value_name = "IRI")]
    base: Option<String>,
    /// The graph for facts that the file puts in none: an IRI or a prefixed name
    #[arg(long, value_name = "IRI")]
    graph: Option<String>,
    /// The encoding, if it is not UTF-8 and the file does not declare it, such as windows-1252
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Read the JSON-LD context at URL from FILE; Beam fetches no contexts. Repeat it for each context
    #[arg(long, value_name = "URL=FILE", value_parser = context)]
    context: Vec<(String, PathBuf)>,
    /// Skip what is invalid, and list it in a file
    #[arg(long)]
    skip_invalid: bool,
    /// The file for that list; by default a new beam-skipped.txt
    #[arg(long, value_name = "FILE", requires = "skip_invalid")]
    skipped: Option<PathBuf>,
    #[command(flatten)]
    odd_terms: OddTermsArg,
    /// Make the graph of --graph, or the default graph, what the files say, in one transaction
    #[arg(long, conflicts_with = "restart")]
    replace: bool,
    /// Keep the labels of blank nodes, so that patches and exports name the same nodes
    #[arg(long, value_enum, value_name = "LABELS")]
    blank_nodes: Option<BlankNodes>,
    /// The former spelling of --blank-nodes keep
    #[arg(long, hide = true, conflicts_with = "blank_nodes")]
    keep_labels: bool,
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

/// Where the labels of blank nodes come from.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum BlankNodes {
    /// As the file has them, such as in an export of Beam
    Keep,
    /// As Apache Jena has them, for its N-Quads and N-Triples, such as a backup of Fuseki
    Jena,
}

fn at_least_one(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(0) => Err("must be at least 1".into()),
        Ok(n) => Ok(n),
        Err(error) => Err(error.to_string()),
    }
}

/// A URL may have `=` in its query, and a file in its name. So the text is split where a file follows.
fn context(text: &str) -> Result<(String, PathBuf), String> {
    let example = "write URL=FILE, such as https://schema.org/=schema.jsonld";
    let (_, last) = text.rsplit_once('=').ok_or(example)?;
    let mut splits = text.match_indices('=').map(|(at, _)| (&text[..at], Path::new(&text[at + 1..])));
    let (url, file) = splits.find(|(_, file)| file.is_file()).ok_or_else(|| format!("there is no file {last:?}"))?;
    check_iri(url).map_err(|_| format!("{url:?} is not an absolute URL: {example}"))?;
    Ok((url.to_owned(), file.to_owned()))
}

pub fn run(args: Args) -> Result<()> {
    // Find all files first: a missing one or an unknown format fails before anything is loaded.
    let mut options = options(&args)?;
    files(&Vec::from_iter(args.files.iter().filter(|path| download::url_of(path).is_none()).cloned()), &options)?;
    let runtime = runtime()?;
    if args.compare {
        return runtime.block_on(args.connection.with_client(async |client| run_with(&args, client).await));
    }
    let result = runtime.block_on(async {
        let client = args.connection.choose(&args.connection.cluster.open().await?.0);
        read_iris(&args, &client, &mut options).await?;
        let _downloads = tokio::select! { biased;
            signal = stop_signal() => {
                return signal.and(Err(Exit { code: INTERRUPTED, why: "interrupted".into() }.into()));
            }
            downloads = download::all(client.env(), &args, &mut options) => downloads?,
        };
        let files = files(&args.files, &options)?;
        let named = NamedLoad::new();
        let mut load = Load::new(&args, options, &files, &client, &named);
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
    let mut options = options(args)?;
    read_iris(args, client, &mut options).await?;
    let _downloads = download::all(client.env(), args, &mut options).await?;
    let (files, named) = (files(&args.files, &options)?, NamedLoad::new());
    if args.compare {
        return compare::run(args, client, &options, &files).await;
    }
    let mut load = Load::new(args, options, &files, client, &named);
    let done = load.all().await;
    load.finish(done).await
}

/// As [`run_with`], for some files of a load without any option. Returns once queries see the facts. [`end_load`] follows the last call.
pub async fn load_files(client: &Client, connection: &Connection, paths: &[PathBuf], named: &NamedLoad) -> Result<()> {
    let mut connection = connection.clone();
    connection.timeout = PATIENCE_SECONDS.parse().expect("it is a number");
    let args = Args {
        files: paths.to_vec(),
        format: None,
        base: None,
        graph: None,
        encoding: None,
        context: Vec::new(),
        skip_invalid: false,
        skipped: None,
        odd_terms: OddTermsArg::default(),
        replace: false,
        blank_nodes: None,
        keep_labels: false,
        compare: false,
        restart: false,
        batch: None,
        no_wait: false,
        in_flight: LOADS_IN_FLIGHT,
        report: Report { output: Output::Table },
        connection: DatabaseConnection { database: DatabaseArg::default(), cluster: connection },
    };
    let files = files(paths, &Options::default())?;
    Load::new(&args, Options::default(), &files, client, named).all().await
}

/// Ends a load that has succeeded, and says how to undo it.
pub async fn end_load(client: &Client, named: &NamedLoad) {
    if let Err(error) = client.end_load(named).await {
        note(format_args!("warning: the facts are loaded, but the receipts of the load were not deleted: {error}"));
    }
    say_how_to_undo(named.id());
}

/// Fails if [`load_files`] would not find the files, or not know their format.
pub fn check_files(paths: &[PathBuf]) -> Result<()> {
    files(paths, &Options::default()).map(drop)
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

/// As a shell reports a command that Ctrl-C has ended.
const INTERRUPTED: u8 = 130;
/// Unavailable or timed out.
const UNAVAILABLE: u8 = 4;

fn options(args: &Args) -> Result<Options> {
    let unknown = || format!("unknown format: use one of {}", Format::NAMES.join(", "));
    let format = args.format.as_ref().map(|name| Format::from_name(name).with_context(unknown)).transpose()?;
    let encoding = args.encoding.as_ref().map(|name| {
        Encoding::from_name(name).with_context(|| format!("unknown encoding {name:?}: try windows-1252 or utf-16le"))
    });
    // A mistake is reported before the cluster is needed.
    iri_options(args)?;
    let contexts = args.context.iter().cloned().collect();
    Ok(Options {
        format,
        encoding: encoding.transpose()?,
        contexts,
        odd_terms: args.odd_terms.get(),
        keeps_labels: args.keep_labels || args.blank_nodes.is_some(),
        label_encoding: match args.blank_nodes {
            Some(BlankNodes::Jena) => LabelEncoding::Jena,
            Some(BlankNodes::Keep) | None => LabelEncoding::Plain,
        },
        ..Options::default()
    })
}

/// The values of `--graph` and `--base`.
fn iri_options(args: &Args) -> Result<(Option<IriOption>, Option<IriOption>)> {
    let graph = args.graph.as_deref().map(IriOption::parse_graph).transpose().context("--graph")?;
    let base = args.base.as_deref().map(IriOption::parse).transpose().context("--base")?;
    Ok((graph, base))
}

/// Adds the graph and the base, which may have prefixes of the database.
async fn read_iris(args: &Args, client: &Client, options: &mut Options) -> Result<()> {
    let (graph, base) = iri_options(args)?;
    if let Some(graph) = graph {
        let usage = if args.replace { GraphUse::Replace } else { GraphUse::Ordinary };
        let iri = graph.graph(client, &[Position::Latest], usage).await.and_then(iri_of).context("--graph")?;
        options.graph = (iri != DEFAULT_GRAPH).then_some(Term::Iri(iri));
    }
    if let Some(base) = base {
        let prefixes = base.prefixes(client, Position::Latest).await?;
        options.base = Some(base.term(&prefixes).and_then(iri_of).context("--base")?);
    }
    Ok(())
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

struct Load<'a> {
    args: &'a Args,
    options: Options,
    files: &'a [PathBuf],
    client: &'a Client,
    named: &'a NamedLoad,
    summary: Summary,
    skipped: Skipped,
    found: Found,
    journal: Journal,
    /// The shapes in the files so far. They are committed last, because a part of the data would not conform. Until then the journal
    /// stands still, so that a load that goes on after an interruption reads them again.
    shapes: Builder,
    /// The last file that had shapes, by its name in the history.
    file_of_shapes: String,
}

/// The facts are committed by now, so the load has not failed.
fn report_shapes(outcome: Result<()>) {
    if let Err(error) = outcome {
        eprintln!("warning: cannot read which shapes are in force: {error:#}");
    }
}

/// A file that is being loaded.
struct Open {
    name: String,
    batches: Batches,
    shapes: Receiver<Quad>,
    progress: Progress,
    number: FileNumber,
    bar: ProgressBar,
}

impl<'a> Load<'a> {
    fn new(args: &'a Args, options: Options, files: &'a Files, client: &'a Client, named: &'a NamedLoad) -> Load<'a> {
        name_others(&files.others);
        let skipped = Skipped::new(args.skipped.clone(), Path::new(""));
        let journal = Journal::new(&args.connection, &args.files, &files.found, &options, client.env().now());
        Load {
            args,
            options,
            files: &files.found,
            client,
            named,
            summary: Summary::default(),
            skipped,
            found: Found::default(),
            journal,
            shapes: Builder::new(),
            file_of_shapes: String::new(),
        }
    }

    async fn all(&mut self) -> Result<()> {
        if whole::is_needed(self.args, &self.options, self.client).await {
            self.summary =
                whole::run(self.args, self.client, self.named, &self.options, self.files, &self.skipped).await?;
            return Ok(());
        }
        let env = self.client.env().clone();
        if !self.args.restart {
            self.journal.resume(self.client, self.files).await?;
        }
        self.journal.load().into_iter().for_each(|id| self.named.resume(id));
        self.journal.version().into_iter().for_each(|version| self.named.reach(version));
        let began = env.now();
        for index in self.journal.files()..self.files.len() {
            self.file(index).await?;
            match self.shapes.is_empty() {
                true => self.journal.complete(&self.files[..=index]),
                false => self.journal.restart_file(),
            }
        }
        if !self.shapes.is_empty() {
            let version =
                self.write_shapes().await.context("the data is loaded, but not the shapes that came with it")?;
            self.confirm().await?;
            self.named.reach(version);
            report_shapes(shapes::after_load(self.client, &[Term::Iri(beam_client::SHAPES_GRAPH.into())].into()).await);
        }
        let all = self.summary.facts();
        let took = (env.now() - began).as_secs_f64();
        self.confirm().await?;
        self.journal.end();
        if !self.args.no_wait {
            until_applied(self.client).await?;
            self.confirm().await?;
            report_shapes(shapes::warn_of_stray_links(self.client).await);
        }
        let rate = HumanCount((all as f64 / took.max(0.001)) as u64);
        let applied = (env.now() - began).as_secs_f64();
        eprintln!(
            "loaded {} in {took:.1} s ({rate} facts/s); visible to queries after {applied:.1} s",
            count(all, "fact")
        );
        Ok(())
    }

    /// Fails if a restore or a recovery has lost some of the facts.
    async fn confirm(&mut self) -> Result<()> {
        let confirmed = self.client.confirm_load(self.named, self.args.connection.cluster.limit()).await;
        confirmed
            .map_err(|error| self.explain(LoadError::Write { loaded: LoadProgress::default(), error: error.into() }))
    }

    async fn write_shapes(&mut self) -> Result<Version, ClientError> {
        let mut shapes = std::mem::take(&mut self.shapes);
        if let Some(receipt) = self.client.load_receipt(self.named, &self.file_of_shapes, shapes.len() as u64).await? {
            shapes.insert(receipt, Some(Receipt::graph()))?;
        }
        Ok(*self.summary.version.insert(self.client.write(shapes).await?))
    }

    /// Loads one file, or the rest of it.
    async fn file(&mut self, index: usize) -> Result<()> {
        let path = &self.files[index];
        let Open { name, batches, shapes, progress, number, bar } = self.open(path).await?;
        let (env, before) = (self.client.env().clone(), self.journal.facts());
        let (began, patience, mut waits) = (env.now(), self.args.connection.cluster.limit(), false);
        let (journal, named, file) = (&mut self.journal, self.named, name_in_history(&name));
        let report = |event: Event<'_>| match event {
            Event::Committed { loaded, reached } => {
                if std::mem::take(&mut waits) {
                    bar.suspend(|| eprintln!("the cluster commits again"));
                }
                bar.set_position(progress.bytes());
                let rate = loaded.facts as f64 / (env.now() - began).as_secs_f64().max(0.001);
                bar.set_message(format!("{}, {}/s", count(loaded.facts, "fact"), HumanCount(rate as u64)));
                journal.set_load(named.id());
                if let Some(mark) = reached.filter(|_| self.shapes.is_empty()) {
                    journal.reach(mark, loaded.version, number.get(), env.now());
                }
            }
            Event::Waiting(error) if !waits => {
                waits = true;
                let limit = patience.as_secs_f64();
                bar.suspend(|| note(format_args!("the cluster can't commit now: {error}. Waiting, at most {limit} s")));
            }
            Event::Waiting(_) => {}
        };
        let options = LoadOptions::default().in_flight(self.args.in_flight).patience(patience);
        let loaded = load_with(self.client, Some((named, &file)), batches, options, report).await;
        bar.finish_and_clear();
        let mut facts = match loaded {
            Ok(loaded) => {
                self.summary.version = loaded.version.or(self.summary.version);
                loaded.facts
            }
            Err(LoadError::Write { loaded, error }) if error.is_refusal() => {
                self.journal.save();
                let kept = count(loaded.facts, "fact");
                return Err(
                    anyhow!(*error).context(format!("{name}: a batch was refused; the load has committed {kept}"))
                );
            }
            Err(error) => return Err(self.explain(error)),
        };
        for Quad { fact, graph } in shapes.try_iter() {
            self.shapes.insert(fact, graph)?;
            self.file_of_shapes.clone_from(&file);
            facts += 1;
        }
        note(format_args!("{name}: {}, {}", count(facts, "fact"), HumanBytes(progress.bytes())));
        if facts + before == 0 && !progress.is_only_context() {
            note(format_args!("warning: {name} has no facts"));
        }
        self.found.report(self.client, &name, &progress).await;
        self.summary.files.push((name, facts));
        Ok(())
    }

    /// Opens a file at the place where an interrupted load has stopped.
    async fn open(&mut self, path: &Path) -> Result<Open> {
        let open = self.open_at(path, self.journal.file_number())?;
        let Some((facts, hash)) = self.journal.place() else { return Ok(open) };
        let Open { mut batches, bar, .. } = open;
        bar.set_message(format!("skipping the first {}", count(facts, "fact")));
        let env = self.client.env();
        let (is_same, batches) = env.blocking(move || (batches.skip_to(facts, &hash), batches)).await;
        let loaded = LoadProgress::default();
        if is_same.map_err(|error| self.explain(LoadError::Source { loaded, error }))? {
            return Ok(Open { batches, bar, ..open });
        }
        bar.finish_and_clear();
        note(format_args!("{}: has changed since the interruption, and is loaded from its beginning", open.name));
        self.journal.restart_file();
        self.open_at(path, None)
    }

    fn open_at(&self, path: &Path, number: Option<u64>) -> Result<Open> {
        let number = number.or_else(|| number_of_pipe(path, &self.options, self.client));
        let quads = self.options.open(path, number)?;
        let (name, progress, number) = (quads.file().to_owned(), quads.progress(), quads.number());
        let bar = progress_bar(quads.size_bytes(), &name);
        let (sender, shapes) = channel();
        let mut batches = batches(quads, self.args.batch.unwrap_or(FACTS_PER_TRANSACTION)).divert_shapes(sender);
        if self.args.skip_invalid {
            let skipped = self.skipped.clone();
            batches = batches.skip_invalid(move |error| skipped.add(error));
        }
        Ok(Open { name, batches, shapes, progress, number, bar })
    }

    /// Reports what was committed, also after a failure.
    async fn finish(&mut self, done: Result<()>) -> Result<()> {
        name_skipped(&self.skipped)?;
        if done.is_ok() {
            end_load(self.client, self.named).await;
            return self.summary.print(self.args.report, self.named.id(), &self.skipped);
        }
        if let Err(error) = self.client.within(END_AFTER_FAILURE).end_load(self.named).await {
            tracing::debug!("the receipts of the load stay until it goes on, or a gateway deletes them: {error}");
        }
        // The history of a dropped database cannot be reverted, nor can lost transactions.
        let code = done.as_ref().err().and_then(|error| error.downcast_ref::<beam_client::ClientError>()?.code());
        if !matches!(code, Some(Code::NoDatabase | Code::WrongEpoch)) {
            say_how_to_undo(self.journal.load());
        }
        done
    }

    fn interrupted(&mut self) -> anyhow::Error {
        self.journal.save();
        let (so_far, go_on) = (self.journal.so_far(), self.journal.how_to_go_on());
        Exit { code: INTERRUPTED, why: format!("interrupted after {so_far}{go_on}") }.into()
    }

    /// Says what to do after an error, and how far the load is.
    fn explain(&mut self, error: LoadError<BatchError>) -> anyhow::Error {
        self.journal.save();
        let (so_far, go_on) = (self.journal.so_far(), self.journal.how_to_go_on());
        match error {
            LoadError::Source { error, .. } if error.cause.skipped.is_some() && !self.args.skip_invalid => {
                anyhow!("{error}. {HOW_TO_SKIP}{go_on}")
            }
            LoadError::Source { error, .. } => anyhow!("{error}{go_on}"),
            LoadError::Write { error, .. } if error.code() == Some(Code::WrongEpoch) => anyhow!(*error)
                .context("a restore or a recovery has lost facts of this load: run the same command again, which loads all of them"),
            LoadError::Write { error, .. } if is_temporary(&error) => {
                Exit { code: UNAVAILABLE, why: format!("stopped after {so_far}: {error}{go_on}") }.into()
            }
            LoadError::Write { error, .. } => anyhow!(*error).context(format!("stopped after {so_far}")),
        }
    }
}

/// A random number for the blank nodes of a pipe. Only a regular file can be read a second time, to hash its content.
fn number_of_pipe(path: &Path, options: &Options, client: &Client) -> Option<u64> {
    let is_regular = std::fs::metadata(options.file_of(path)).is_ok_and(|metadata| metadata.is_file());
    (!is_regular).then(|| client.env().random_u64())
}

fn is_temporary(error: &ClientError) -> bool {
    (error.is_retryable() || error.may_be_known_later()) && !error.is_repeated_panic()
}

/// Waits until the views near the api node have applied all that is in the log now. Before, a query of the latest version would wait
/// as long.
async fn until_applied(client: &Client) -> Result<()> {
    let (env, bar) = (client.env(), progress_bar(None, "applying"));
    let target = client.query_all("ASK {}", Position::Latest).await?.version;
    loop {
        let status = client.status().await?;
        let covered = status.recent.map_or(0, |recent| recent.index.0);
        if covered >= target.index.0 {
            bar.finish_and_clear();
            return Ok(());
        }
        bar.set_message(format!("{} left", count(target.index.0 - covered, "entry")));
        env.sleep(Duration::from_millis(200)).await;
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
