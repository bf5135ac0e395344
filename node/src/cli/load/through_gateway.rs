//! `beam load --url`: reads the files as every load does, and sends their facts to a gateway as one transaction.

use super::summary::{Summary, name_in_history, name_skipped};
use super::{Args, HOW_TO_SKIP, INTERRUPTED, download, files, iri_options, name_others, options, progress_bar};
use crate::cli::Exit;
use crate::cli::iri::{GraphUse, iri_of};
use crate::cli::logging::note;
use crate::cli::plural::count;
use crate::cli::remote::{Destination, Gateway, Sent, SentFile, Target, Upload};
use crate::cli::signals::stop_signal;
use crate::load::replace::{ReplaceError, add, replace};
use crate::load::skipped::Skipped;
use anyhow::{Context, Result, bail};
use beam_client::{DEFAULT_GRAPH, Term, Version};
use beam_rdf::prefixes::Prefixes;
use beam_rdf::read::{Options, ReadError, is_stdin};
use reqwest::{Method, StatusCode};
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use tokio::runtime::Handle;

pub fn run(args: Args, target: Target) -> Result<()> {
    // Find all files first: a missing one or an unknown format fails before anything is sent.
    let options = options(&args)?;
    files(&Vec::from_iter(args.files.iter().filter(|path| download::url_of(path).is_none()).cloned()), &options)?;
    target.run(args.connection.cluster.limit(), async |gateway| {
        let key = gateway.new_key();
        tokio::select! { biased;
            signal = stop_signal() => {
                let outcome = gateway.outcome_url(&key);
                let why = format!("interrupted. All files are loaded or none: with your token, {outcome} says which");
                signal.and(Err(Exit { code: INTERRUPTED, why }.into()))
            }
            loaded = load(&args, options, gateway, &key) => loaded,
        }
    })
}

async fn load(args: &Args, mut options: Options, gateway: &Gateway, key: &str) -> Result<()> {
    // A wrong URL or token shows here, before any file is read.
    gateway.read(gateway.request(Method::GET, gateway.outcome_url(key))).await?;
    read_iris(args, gateway, &mut options).await?;
    let _downloads = download::all(gateway.env(), args, &mut options).await?;
    let files = files(&args.files, &options)?;
    name_others(&files.others);

    let skipped = Skipped::new(args.skipped.clone(), Path::new(""));
    let graph = options.graph.clone().map(iri_of).transpose()?;
    let transfer = Transfer {
        gateway: gateway.clone(),
        key: key.to_owned(),
        destination: if args.replace { Destination::Replace(graph) } else { Destination::Dataset },
        files: files.found,
        options,
        skipped: args.skip_invalid.then(|| skipped.clone()),
    };
    // Reading a file or a pipe may block, and Ctrl-C must still be noticed.
    let runtime = Handle::current();
    let sent = gateway.env().blocking(move || runtime.block_on(transfer.run())).await;
    name_skipped(&skipped)?;

    let (Sent { files, load }, version) = sent?;
    files.iter().for_each(|file| super::found::warn(&file.name, &file.progress));
    let files = Vec::from_iter(files.into_iter().map(|file| (file.name, file.facts)));
    for (name, facts) in &files {
        note(format_args!("{name}: {}", count(*facts, "fact")));
    }
    let summary = Summary { files, version: Some(version) };
    let done = if args.replace { "replaced the graph by" } else { "loaded" };
    eprintln!("{done} {} at version {version}", count(summary.facts(), "fact"));
    if let Some(load) = load {
        eprintln!(
            "to undo this load, revert it on the web page, or with a certificate: {}",
            super::summary::revert_command(load)
        );
    }
    summary.print(args.report, load, &skipped)
}

/// Adds the graph and the base, which may have prefixes of the database.
async fn read_iris(args: &Args, gateway: &Gateway, options: &mut Options) -> Result<()> {
    let (graph, base) = iri_options(args)?;
    let is_prefixed = graph.iter().chain(&base).any(|iri| iri.is_prefixed());
    let prefixes = if is_prefixed { gateway.known_prefixes("latest").await? } else { Prefixes::common() };
    if let Some(graph) = graph {
        let exists = async |iri: &str| match gateway
            .read(gateway.request(Method::HEAD, gateway.url("store", &[("graph", iri)])))
            .await
        {
            Ok(_) => Ok(true),
            Err(failure) if matches!(failure.status, Some(StatusCode::NOT_FOUND | StatusCode::FORBIDDEN)) => Ok(false),
            Err(failure) => Err(failure.into()),
        };
        let usage = if args.replace { GraphUse::Replace } else { GraphUse::Ordinary };
        let iri = graph.graph_by(&prefixes, usage, exists).await.and_then(iri_of).context("--graph")?;
        options.graph = (iri != DEFAULT_GRAPH).then_some(Term::Iri(iri));
    }
    options.base = base.map(|base| base.term(&prefixes).and_then(iri_of)).transpose().context("--base")?;
    Ok(())
}

/// What the thread needs that reads and sends the files.
struct Transfer {
    gateway: Gateway,
    key: String,
    destination: Destination,
    files: Vec<PathBuf>,
    options: Options,
    /// None if nothing may be skipped.
    skipped: Option<Skipped>,
}

impl Transfer {
    /// Returns the files, and the version that has their facts.
    async fn run(self) -> Result<(Sent, Version)> {
        let sent = RefCell::new(Sent::default());
        let bar = progress_bar(None, "sending");
        let files = self.files.iter().map(|path| {
            let file = self.options.open(path, Some(self.gateway.env().random_u64()))?;
            bar.set_message(file.file().to_owned());
            sent.borrow_mut().files.push(SentFile {
                name: file.file().to_owned(),
                progress: file.progress(),
                facts: 0,
            });
            Ok(file)
        });
        let mut unwritten = None;
        let skip = |error: ReadError| match &self.skipped {
            Some(skipped) => skipped.add(&error).map_err(|why| {
                unwritten = Some(why);
                error
            }),
            None => Err(error),
        };
        let name =
            |path: &PathBuf| if is_stdin(path) { "stdin".into() } else { name_in_history(&path.to_string_lossy()) };
        let names = Vec::from_iter(self.files.iter().map(name));

        let upload = Upload::new(&self.gateway, &self.key, &self.destination, self.options.odd_terms, &names, &sent)?;
        let loaded = match self.destination {
            Destination::Replace(_) => replace(upload, self.options.graph.clone(), files, skip).await,
            Destination::Dataset => add(upload, files, skip).await,
        };
        bar.finish_and_clear();
        if let Some(why) = unwritten {
            return Err(why).context("the list of what was skipped cannot be written; nothing was changed");
        }
        match loaded {
            Ok((_, version)) => Ok((sent.take(), version)),
            Err(ReplaceError::Read(error)) if error.skipped.is_some() && self.skipped.is_none() => {
                bail!("{error}; nothing was changed. {HOW_TO_SKIP}")
            }
            Err(ReplaceError::Write(error)) => Err(error),
            Err(other) => bail!("{other}"),
        }
    }
}
