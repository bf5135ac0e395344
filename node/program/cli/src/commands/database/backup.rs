//! `beam database copy --from`: the facts of one database of a backup.

use crate::commands::backup::bucket::BucketArgs;
use crate::output::logging::note;
use anyhow::Result;
use beam_backup::bucket::Bucket;
use beam_backup::continuous::catalog::Goal;
use beam_backup::continuous::drill::Scratch;
use beam_backup::continuous::extract::{Batch, extract};
use beam_store::StoreOptions;
use beam_wire::env::Env;
use beam_wire::time::When;
use beam_wire::{DatabaseName, Term, TermId, Timestamp, Version};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::path::PathBuf;

/// Subject, predicate and object, and the graph unless it is the default graph.
type Quad = ([Term; 3], Option<Term>);

#[derive(clap::Args)]
pub struct FromBackup {
    /// Read the source from the backup at this URL or in this directory; --at then names a version
    /// of the backup
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// A directory with room for all data of the backup, which is restored there first; by default
    /// the one for temporary files
    #[arg(long, value_name = "DIR", requires = "from")]
    scratch: Option<PathBuf>,
    #[command(flatten)]
    bucket: BucketArgs,
}

impl FromBackup {
    pub fn is_given(&self) -> bool {
        self.from.is_some()
    }

    /// Opens the bucket of the backup. Returns none if the source is in the cluster.
    pub fn open(&self) -> Result<Option<Bucket>> {
        self.from.as_deref().map(|url| self.bucket.open(url)).transpose()
    }

    /// Restores the backup, and returns the version that it has reached with the facts of a
    /// database.
    pub async fn read(
        &self,
        env: &Env,
        bucket: &Bucket,
        name: &DatabaseName,
        when: When,
    ) -> Result<(Version, BoxStream<'static, Result<Quad>>)> {
        let directory = self.scratch.clone().unwrap_or_else(std::env::temp_dir);
        note(format_args!("restoring {} into {}", bucket.url(), directory.display()));
        let scratch = Scratch { directory, store: StoreOptions::default() };
        let goal = Goal::of(when, Timestamp::from_unix(env.unix_time()));
        let restored = Box::pin(extract(env, bucket, goal, name, &scratch)).await?;

        let version = restored.version;
        let batches = restored.into_batches(env).err_into::<anyhow::Error>();
        Ok((
            version,
            batches
                .map_ok(|batch| stream::iter(quads(batch).map(anyhow::Ok)))
                .try_flatten()
                .boxed(),
        ))
    }
}

fn quads(Batch { facts, terms }: Batch) -> impl Iterator<Item = Quad> {
    facts.into_iter().map(move |fact| {
        let graph = (fact.graph != TermId::DEFAULT_GRAPH).then(|| terms[&fact.graph].clone());
        ([fact.subject, fact.predicate, fact.object].map(|id| terms[&id].clone()), graph)
    })
}
