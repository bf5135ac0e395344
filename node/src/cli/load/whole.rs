//! A load in one transaction: with `--replace`, and under shapes, which the files must keep as a whole.

use super::found::Found;
use super::numbers::Numbers;
use super::reading::Reading;
use super::summary::{Summary, name_in_history};
use super::{Args, HOW_TO_SKIP, report_shapes};
use crate::cli::plural::count;
use crate::cli::shapes;
use crate::load::replace::{Bulk, ReplaceError, add, replace};
use anyhow::{Context, Result, bail};
use beam_client::{BulkTransaction, Client, ClientError, NamedLoad, Receipt, SHAPES_GRAPH};
use beam_rdf::read::{Options, ReadError};
use beam_wire::own::own_statement;
use beam_wire::{Code, Position, Term, Version};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

/// How long the cluster may take to say whether it has shapes.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// A transaction that notes the named graphs which it writes, and commits the receipts of its load.
struct Noting<'a> {
    client: &'a Client,
    load: &'a NamedLoad,
    /// The files that were opened, each with the number of its facts.
    files: &'a RefCell<Vec<(String, u64)>>,
    transaction: BulkTransaction,
    graphs: &'a mut BTreeSet<Term>,
}

impl Noting<'_> {
    fn note(&mut self, graph: Option<&Term>) {
        if let Some(new) = graph.filter(|graph| !self.graphs.contains(graph)) {
            self.graphs.insert(new.clone());
        }
    }
}

impl Bulk for Noting<'_> {
    type Error = ClientError;

    async fn clear(&mut self, graph: Option<Term>) -> Result<(), ClientError> {
        self.note(graph.as_ref());
        self.transaction.clear_graph(graph.as_ref());
        Ok(())
    }

    async fn insert(&mut self, fact: [Term; 3], graph: Option<Term>) -> Result<(), ClientError> {
        self.note(graph.as_ref());
        if let Some((_, facts)) = self.files.borrow_mut().last_mut() {
            *facts += 1;
        }
        self.transaction.insert(fact, graph).await
    }

    async fn commit(mut self) -> Result<Version, ClientError> {
        let files = self.files.borrow().clone();
        for (name, facts) in files {
            if let Some(receipt) = self.client.load_receipt(self.load, &name_in_history(&name), facts).await? {
                self.transaction.insert(receipt, Some(Receipt::graph())).await?;
            }
        }
        self.transaction.commit().await
    }
}

/// Whether a load is one transaction. One that begins while no view answers goes in batches, which can wait for the cluster.
pub async fn is_needed(args: &Args, options: &Options, client: &Client) -> bool {
    if args.replace || args.batch.is_some() {
        return args.replace;
    }
    if options.graph == Some(Term::Iri(SHAPES_GRAPH.into())) {
        return true;
    }
    let any_shape = format!("SELECT ?p {{ GRAPH <{SHAPES_GRAPH}> {{ ?s ?p ?o }} }} LIMIT 1");
    let client = client.within(ASK_TIMEOUT.min(args.connection.cluster.limit()));
    for position in [Position::Latest, Position::Recent] {
        match client.query_all(&own_statement(&any_shape), position).await {
            Ok(found) => return !found.rows.is_empty(),
            Err(error) => tracing::debug!("cannot tell whether the database has shapes: {error}"),
        }
    }
    false
}

pub async fn run(
    args: &Args,
    client: &Client,
    load: &NamedLoad,
    reading: &Reading,
    files: &[PathBuf],
) -> Result<Summary> {
    let (options, mut found) = (&reading.options, Found::new(files.len()));
    let mut progress = Vec::new();
    let opened = RefCell::new(Vec::new());
    let numbers = Numbers::new(files, options, client.env());
    let files = files.iter().map(|path| {
        let file = options.open(path, numbers.of(path))?;
        progress.push(file.progress());
        opened.borrow_mut().push((file.file().to_owned(), 0));
        Ok(file)
    });
    let mut unwritten = None;
    let skip = |error: ReadError| match &reading.skipped {
        Some(skipped) => skipped.add(&error).map_err(|why| {
            unwritten = Some(why);
            error
        }),
        None => Err(error),
    };
    let mut graphs = BTreeSet::new();
    let bulk = Noting { client, load, files: &opened, transaction: client.bulk().await?, graphs: &mut graphs };
    let loaded = match args.replace {
        true => replace(bulk, options.graph.clone(), files, skip).await,
        false => add(bulk, files, skip).await,
    };
    if let Some(why) = unwritten {
        return Err(why).context("the list of what was skipped cannot be written; nothing was changed");
    }
    let (facts, version) = match loaded {
        Err(ReplaceError::Read(error)) if error.skipped.is_some() && reading.skipped.is_none() => {
            bail!("{error}; nothing was changed. {HOW_TO_SKIP}")
        }
        Err(ReplaceError::Write(error)) if error.code() == Some(Code::TooLarge) && !args.replace => {
            bail!("{error}. With --batch, each batch is committed and validated by itself")
        }
        Err(ReplaceError::Write(error)) => return Err(error.into()),
        loaded => loaded?,
    };
    let done = if args.replace { "replaced the graph by" } else { "validated and loaded" };
    for ((name, facts), progress) in opened.borrow().iter().zip(&progress) {
        found.add(name, progress, *facts, false);
    }
    found.end(client).await;
    eprintln!("{done} {} at version {version}", count(facts, "fact"));
    if !graphs.is_empty() {
        report_shapes(shapes::after_load(client, &graphs).await);
    }
    Ok(Summary { files: opened.into_inner(), version: Some(version) })
}
