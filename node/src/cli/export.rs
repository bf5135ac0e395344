//! `beam export`: writes the database, or one graph, as an RDF file.

use super::connect::{Connection, topology_at};
use super::plural::count;
use super::query::position_of;
use super::signals::stop_signal;
use super::{Exit, runtime};
use crate::export::output::Output;
use crate::export::{ExportError, Progress, Wanted, export};
use crate::rdf::quads::{QuadFormat, Quads, QuadsError};
use crate::remote::view::{RemoteViews, Views};
use anyhow::{Result, bail};
use beam_wire::fact::GraphPattern;
use beam_wire::{CallError, Code, Term, TermId, Version};
use indicatif::{HumanCount, ProgressBar, ProgressStyle};
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(clap::Args)]
pub struct Args {
    /// The file to write: .nq .trig .nt .ttl, also .gz and .zst; - writes to stdout
    #[arg(default_value = "-", value_name = "FILE")]
    file: PathBuf,
    /// The format, if the file name does not show it; nq by default for stdout
    #[arg(long, value_enum)]
    format: Option<QuadFormat>,
    /// Export one named graph
    #[arg(long, value_name = "IRI", value_parser = graph)]
    graph: Option<TermId>,
    /// Export the default graph only
    #[arg(long, conflicts_with = "graph")]
    default_graph: bool,
    /// The version to export: latest (includes all committed writes), recent, or a past version as INDEX or EPOCH.INDEX
    #[arg(long, default_value = "latest")]
    at: String,
    #[command(flatten)]
    connection: Connection,
}

/// The id of a graph, from its IRI or the label of a blank node.
fn graph(text: &str) -> Result<TermId, String> {
    let iri = text.strip_prefix('<').and_then(|text| text.strip_suffix('>')).unwrap_or(text);
    let term = text.strip_prefix("_:").map_or_else(|| Term::Iri(iri.to_owned()), |label| Term::Blank(label.to_owned()));
    term.check().map_err(|e| e.to_string())?;
    Ok(TermId::of(&term))
}

pub fn run(args: Args) -> Result<()> {
    let to_stdout = args.file == Path::new("-");
    let format = match args.format.or_else(|| QuadFormat::of_path(&args.file)) {
        Some(format) => format,
        None if to_stdout => QuadFormat::NQuads,
        None => bail!("{}: the name shows no format to export: add --format (nq, trig, nt, ttl)", args.file.display()),
    };
    let graphs = match args.graph {
        Some(graph) => GraphPattern::Named(graph),
        None if args.default_graph => GraphPattern::Default,
        None => GraphPattern::Any,
    };
    let name = if to_stdout { "stdout".to_owned() } else { args.file.display().to_string() };
    let written = |error: std::io::Error| anyhow::Error::new(error).context(format!("cannot write {name}"));
    runtime()?.block_on(async {
        let output = if to_stdout { Output::stdout() } else { Output::create(&args.file).map_err(written)? };
        let quads = Quads::new(format, graphs != GraphPattern::Any, output);
        let at = version_of(&args).await?;
        let (peers, directory, _, env) = args.connection.open_nodes().await?;
        let near = args.connection.near(&topology_at(&args.connection.topology)?)?;
        let views = RemoteViews::start(&env, peers, directory, near);
        let bar = if to_stdout && std::io::stdout().is_terminal() { ProgressBar::hidden() } else { progress_bar() };
        let (began, shown) = (env.now(), bar.clone());
        let exporting = async {
            let wanted = Wanted { at, graphs, idle: args.connection.limit() };
            let (quads, facts) = export(&env, views.clone(), wanted, quads, move |read| show(&shown, read)).await?;
            env.blocking(move || Ok(quads.finish()?.finish()?)).await.map_err(ExportError::Write)?;
            Ok(facts)
        };
        let ended = tokio::select! { biased;
            ended = exporting => ended,
            error = denied(&views) => Err(ExportError::Read(error)),
            // Without a file, nothing has to be removed.
            signal = stop_signal(), if !to_stdout => {
                signal?;
                return Err(Exit { code: INTERRUPTED, why: format!("interrupted: {name} was not written") }.into());
            }
        };
        bar.finish_and_clear();
        let facts = ended.map_err(|error| match error {
            ExportError::Read(error) => error.into(),
            ExportError::Write(QuadsError::Output(error)) => written(error),
            ExportError::Write(error) => error.into(),
        })?;
        let took = (env.now() - began).as_secs_f64();
        let rate = HumanCount((facts as f64 / took.max(0.001)) as u64);
        eprintln!("{name}: {} of version {at} in {took:.1} s ({rate} facts/s)", count(facts, "fact"));
        Ok(())
    })
}

/// What shells report for a program that Ctrl-C has ended.
const INTERRUPTED: u8 = 130;

async fn version_of(args: &Args) -> Result<Version> {
    let (client, _) = args.connection.open().await?;
    let position = position_of(&args.at, &client).await?;
    let version = client.query_all("ASK {}", position).await?.version;
    client.close().await;
    Ok(version)
}

/// Returns when a view refuses this client: an export would wait for views that it never sees.
async fn denied(views: &RemoteViews) -> CallError {
    loop {
        let changed = views.changed();
        let errors = views.all().into_iter().filter_map(|(_, status)| status.err());
        if let Some(error) = errors.into_iter().find(|error| error.code == Code::Denied) {
            let message = format!("an export reads from views, which needs an admin's certificate: {error}");
            return CallError::never(Code::Denied, message);
        }
        changed.await;
    }
}

fn progress_bar() -> ProgressBar {
    let bar = ProgressBar::new_spinner();
    bar.set_style(ProgressStyle::with_template("{spinner} {msg}  {elapsed}").expect("a valid template"));
    bar.set_message("waiting for the views");
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}

fn show(bar: &ProgressBar, Progress { read, all }: Progress) {
    // The views may have applied more entries since.
    let share = all.filter(|all| *all > 0).map(|all| format!(" of about {}", HumanCount(all.max(read))));
    bar.set_message(format!("read {}{} facts", HumanCount(read), share.unwrap_or_default()));
}
