//! `beam load --url`: reads the files as every load does, and sends their facts to a gateway as one transaction.

use super::found::Found;
use super::reading::Reading;
use super::summary::{Summary, name_in_history};
use super::{Args, HOW_TO_SKIP, INTERRUPTED, download, name_others, progress_bar};
use crate::cli::Exit;
use crate::cli::iri::iri_of;
use crate::cli::plural::count;
use crate::cli::remote::{Destination, Gateway, Sent, SentFile, Target, Upload, json};
use crate::cli::signals::stop_signal;
use crate::load::files::Files;
use crate::load::replace::{ReplaceError, add, replace};
use anyhow::{Context, Result, bail};
use beam_client::{DEFAULT_GRAPH, Term, Version};
use beam_rdf::prefixes::Prefixes;
use beam_rdf::read::{Options, ReadError, StoredContexts, file_name};
use reqwest::{Method, StatusCode};
use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::runtime::Handle;

pub fn run(args: Args, target: Target) -> Result<()> {
    let (reading, local) = args.check()?;
    target.run(args.connection.cluster.limit(), async |gateway| {
        let key = gateway.new_key();
        tokio::select! { biased;
            signal = stop_signal() => {
                let outcome = gateway.outcome_url(&key);
                let why = format!("interrupted. All files are loaded or none: with your token, {outcome} says which");
                signal.and(Err(Exit { code: INTERRUPTED, why }.into()))
            }
            loaded = load(&args, reading, local, gateway, &key) => loaded,
        }
    })
}

async fn load(args: &Args, mut reading: Reading, local: Files, gateway: &Gateway, key: &str) -> Result<()> {
    // A wrong URL or token shows here, before any file is read.
    gateway.read(gateway.request(Method::GET, gateway.outcome_url(key))).await?;
    let options = &mut reading.options;
    read_iris(args, gateway, options).await?;
    options.contexts.stored = Arc::new(stored_contexts(gateway).await);
    let _downloads = download::all(gateway.env(), args, options).await?;
    let files = args.all_files(local, options)?;
    name_others(&files.others);

    let graph = options.graph.clone().map(iri_of).transpose()?;
    let transfer = Transfer {
        gateway: gateway.clone(),
        key: key.to_owned(),
        destination: if args.replace { Destination::Replace(graph) } else { Destination::Dataset },
        files: files.found,
        reading: reading.clone(),
    };
    // Reading a file or a pipe may block, and Ctrl-C must still be noticed.
    let runtime = Handle::current();
    let sent = gateway.env().blocking(move || runtime.block_on(transfer.run())).await;
    reading.name_lists()?;

    let (Sent { files, load }, version) = sent?;
    let mut found = Found::new(files.len());
    files.iter().for_each(|file| found.add(&file.name, &file.progress, file.facts, false));
    found.print_rest();
    let files = Vec::from_iter(files.into_iter().map(|file| (file.name, file.facts)));
    let summary = Summary { files, version: Some(version) };
    let done = if args.replace { "replaced the graph by" } else { "loaded" };
    eprintln!("{done} {} at version {version}", count(summary.facts(), "fact"));
    if let Some(load) = load {
        eprintln!(
            "to undo this load, revert it on the web page, or with a certificate: {}",
            super::summary::revert_command(load)
        );
    }
    summary.print(args.report, load, &reading)
}

/// A gateway of release 0.2.0 has no such route, and its database no contexts.
async fn stored_contexts(gateway: &Gateway) -> StoredContexts {
    match gateway.read(gateway.request(Method::GET, gateway.url("api/contexts", &[]))).await {
        Ok(response) => json(gateway, response).await.map_err(|error| format!("{error:#}")),
        Err(failure) if failure.status == Some(StatusCode::NOT_FOUND) => Ok(Default::default()),
        Err(failure) => Err(failure.why),
    }
}

/// Adds the graph and the base, which may have prefixes of the database.
async fn read_iris(args: &Args, gateway: &Gateway, options: &mut Options) -> Result<()> {
    let (graph, base) = args.read.iris()?;
    let is_prefixed = graph.iter().chain(&base).any(|iri| iri.is_prefixed());
    let prefixes = if is_prefixed { gateway.known_prefixes(&[("at", "latest")]).await? } else { Prefixes::common() };
    if let Some(graph) = graph {
        let exists = async |iri: &str| match gateway
            .read(gateway.request(Method::HEAD, gateway.url("store", &[("graph", iri)])))
            .await
        {
            Ok(_) => Ok(true),
            Err(failure) if matches!(failure.status, Some(StatusCode::NOT_FOUND | StatusCode::FORBIDDEN)) => Ok(false),
            Err(failure) => Err(failure.into()),
        };
        let iri = graph.graph_by(&prefixes, args.graph_use(), exists).await.and_then(iri_of).context("--graph")?;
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
    reading: Reading,
}

impl Transfer {
    /// Returns the files, and the version that has their facts.
    async fn run(self) -> Result<(Sent, Version)> {
        let sent = RefCell::new(Sent::default());
        let bar = progress_bar(None, "sending");
        let files = self.files.iter().map(|path| {
            let file = self.reading.options.open(path, Some(self.gateway.env().random_u64()))?;
            bar.set_message(file.file().to_owned());
            sent.borrow_mut().files.push(SentFile {
                name: file.file().to_owned(),
                progress: file.progress(),
                facts: 0,
            });
            Ok(file)
        });
        let mut unwritten = None;
        let skip = |error: ReadError| match &self.reading.skipped {
            Some(skipped) => skipped.add(&error).map_err(|why| {
                unwritten = Some(why);
                error
            }),
            None => Err(error),
        };
        let names = Vec::from_iter(self.files.iter().map(|path| name_in_history(&file_name(path))));

        let upload = Upload::new(
            &self.gateway,
            &self.key,
            &self.destination,
            self.reading.odd_terms_of_result(),
            &names,
            &sent,
        )?;
        let loaded = match self.destination {
            Destination::Replace(_) => replace(upload, self.reading.options.graph.clone(), files, skip).await,
            Destination::Dataset => add(upload, files, skip).await,
        };
        bar.finish_and_clear();
        if let Some(why) = unwritten {
            return Err(why).context("the list of what was skipped cannot be written; nothing was changed");
        }
        match loaded {
            Ok((_, version)) => Ok((sent.take(), version)),
            Err(ReplaceError::Read(error)) if error.skipped.is_some() && self.reading.skipped.is_none() => {
                bail!("{error}; nothing was changed. {HOW_TO_SKIP}")
            }
            Err(ReplaceError::Write(error)) => Err(error),
            Err(other) => bail!("{other}"),
        }
    }
}
