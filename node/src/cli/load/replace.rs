//! `beam load --replace`: makes a graph what the files say.

use super::Args;
use crate::cli::plural::count;
use crate::load::replace::{Bulk, replace};
use crate::load::skipped::Skipped;
use anyhow::{Context, Result};
use beam_client::{BulkTransaction, Client, ClientError};
use beam_rdf::read::{Options, ReadError};
use beam_wire::{Term, Version};
use std::path::PathBuf;

impl Bulk for BulkTransaction {
    type Error = ClientError;

    async fn clear(&mut self, graph: Option<Term>) -> Result<(), ClientError> {
        self.clear_graph(graph.as_ref());
        Ok(())
    }

    async fn insert(&mut self, fact: [Term; 3], graph: Option<Term>) -> Result<(), ClientError> {
        BulkTransaction::insert(self, fact, graph).await
    }

    async fn commit(self) -> Result<Version, ClientError> {
        BulkTransaction::commit(self).await
    }
}

/// Replaces the graph of `--graph`, or the default graph, in one transaction.
pub async fn run(args: &Args, client: &Client, options: &Options, files: &[PathBuf], skipped: &Skipped) -> Result<()> {
    let open = |path: &PathBuf| options.open(path, None);
    let files = files.iter().map(open).collect::<Result<Vec<_>, _>>()?;
    let mut unwritten = None;
    let skip = |error: ReadError| match args.skip_invalid {
        true => skipped.add(&error).map_err(|why| {
            unwritten = Some(why);
            error
        }),
        false => Err(error),
    };
    let replaced = replace(client.bulk().await?, options.graph.clone(), files, skip).await;
    if let Some(why) = unwritten {
        return Err(why).context("the list of what was skipped cannot be written; nothing was changed");
    }
    let (facts, version) = replaced?;
    eprintln!("replaced the graph by {} at version {version}", count(facts, "fact"));
    Ok(())
}
