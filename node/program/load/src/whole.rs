//! A load in one transaction: one that replaces a graph, one through a gateway, or one under
//! shapes, which the files must keep as a whole.

use crate::findings::Findings;
use crate::job::{HOW_TO_SKIP, Job, Mode, Summary, name_in_history};
use crate::numbers::Numbers;
use crate::plural::count;
use crate::transaction::{Bulk, ReadFile, ReplaceError, add, replace};
use anyhow::{Context, Result, bail};
use beam_client::{BulkTransaction, Client, ClientError, Receipt, SHAPES_GRAPH};
use beam_client_core::NamedLoad;
use beam_rdf::read::ReadError;
use beam_wire::own::own_statement;
use beam_wire::{Code, Position, Term};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long the cluster may take to say whether it has shapes.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// Reads all files of a job into a transaction, and commits it.
pub async fn send<B>(job: &Job, numbers: &Numbers, bulk: B) -> Result<Summary>
where
    B: Bulk<Error = anyhow::Error, Commit = Summary>,
{
    Ok(send_and_find(job, numbers, bulk, "loaded").await?.0)
}

/// `verb` says what is done to facts that are added.
async fn send_and_find<B>(
    job: &Job,
    numbers: &Numbers,
    bulk: B,
    verb: &str,
) -> Result<(Summary, Findings)>
where
    B: Bulk<Error = anyhow::Error, Commit = Summary>,
{
    let Job { reading, observer, .. } = job;
    let files = job.files.iter().map(|path| {
        let file = reading.options.open(path, numbers.of(path))?;
        observer.set_state(file.file().to_owned());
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

    observer.begin_step("sending", None);
    let (sent, verb) = match job.settings.mode {
        Mode::Replace(if_empty) => (
            replace(bulk, reading.options.graph.clone(), if_empty, files, skip).await,
            "replaced the graph by",
        ),
        Mode::Add => (add(bulk, files, skip).await, verb),
    };
    observer.end_step();
    if let Some(why) = unwritten {
        return Err(why)
            .context("the list of what was skipped cannot be written; nothing was changed");
    }
    let (files, mut summary) = match sent {
        Err(ReplaceError::Read(error)) if error.skipped.is_some() && reading.skipped.is_none() => {
            bail!("{error}; nothing was changed. {HOW_TO_SKIP}")
        }
        Err(ReplaceError::Write(error)) => return Err(error),
        Err(other) => bail!("{other}"),
        Ok(sent) => sent,
    };

    let mut findings = Findings::new(files.len(), observer.clone());
    for ReadFile { name, progress, facts } in files {
        findings.add(&name, &progress, facts, false);
        summary.files.push((name, facts));
    }
    findings.note_rest();
    summary.ignored_keys = std::mem::take(&mut findings.ignored_keys);
    let version = summary.version.context("the commit has no version")?;
    observer.note(&format!("{verb} {} at version {version}", count(summary.facts(), "fact")));
    Ok((summary, findings))
}

/// Whether a load is one transaction. One that begins while no view answers goes in batches, which
/// can wait for the cluster.
pub(crate) async fn is_needed(job: &Job, client: &Client) -> bool {
    if job.settings.mode != Mode::Add {
        return true;
    }
    if job.settings.batch.is_some() {
        return false;
    }
    if job.reading.options.graph == Some(Term::Iri(SHAPES_GRAPH.into())) {
        return true;
    }

    let any_shape = format!("SELECT ?p {{ GRAPH <{SHAPES_GRAPH}> {{ ?s ?p ?o }} }} LIMIT 1");
    let client = client.within(ASK_TIMEOUT.min(job.settings.patience));
    for position in [Position::Latest, Position::Recent] {
        match client.query_all(&own_statement(&any_shape), position).await {
            Ok(found) => return !found.rows.is_empty(),
            Err(error) => tracing::debug!("cannot tell whether the database has shapes: {error}"),
        }
    }
    false
}

/// Loads a job through the api nodes.
pub(crate) async fn run(
    job: &Job,
    numbers: &Numbers,
    client: &Client,
    load: &NamedLoad,
) -> Result<Summary> {
    let bulk =
        NamedBulk { client, load, transaction: client.bulk().await?, graphs: BTreeSet::new() };
    let is_too_large = |error: &anyhow::Error| {
        error.downcast_ref().and_then(ClientError::code) == Some(Code::TooLarge)
    };
    let (summary, mut findings) =
        match send_and_find(job, numbers, bulk, "validated and loaded").await {
            Err(error) if job.settings.mode == Mode::Add && is_too_large(&error) => {
                bail!("{error}. With --batch, each batch is committed and validated by itself")
            }
            sent => sent?,
        };
    findings.keep_prefixes(client).await;
    Ok(summary)
}

/// A transaction that notes the named graphs which it writes, and commits the receipts of its load.
struct NamedBulk<'a> {
    client: &'a Client,
    load: &'a NamedLoad,
    transaction: BulkTransaction,
    graphs: BTreeSet<Term>,
}

impl NamedBulk<'_> {
    fn note(&mut self, graph: Option<&Term>) {
        if let Some(new) = graph.filter(|graph| !self.graphs.contains(graph)) {
            self.graphs.insert(new.clone());
        }
    }
}

impl Bulk for NamedBulk<'_> {
    type Error = anyhow::Error;
    type Commit = Summary;

    async fn clear(&mut self, graph: Option<Term>) -> Result<()> {
        self.note(graph.as_ref());
        self.transaction.clear_graph(graph.as_ref());
        Ok(())
    }

    async fn insert(&mut self, fact: [Term; 3], graph: Option<Term>) -> Result<()> {
        self.note(graph.as_ref());
        Ok(self.transaction.insert(fact, graph).await?)
    }

    async fn commit(mut self, files: &[ReadFile]) -> Result<Summary> {
        for ReadFile { name, facts, .. } in files {
            let receipt =
                self.client.load_receipt(self.load, &name_in_history(name), *facts).await?;
            self.transaction.insert(receipt, Some(Receipt::graph())).await?;
        }
        let version = self.transaction.commit().await?;
        Ok(Summary { version: Some(version), graphs: self.graphs, ..Summary::default() })
    }
}
