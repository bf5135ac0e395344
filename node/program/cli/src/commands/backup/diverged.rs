//! `beam backup diverged`: writes the changes that only an old site has, as a patch for its
//! successor.
//!
//! The *fork* is the newest version that both sites have. The epochs of the log and of the backup
//! show where it is, and the views of the old site know what has changed since. A patch is for one
//! database. With `--into`, the command [saves](saved) those of all databases, which
//! `beam backup apply` takes to the successor.

mod applied;
pub mod apply;
mod saved;

use super::bucket::BucketArgs;
use crate::client::connection::{Connection, topology_at};
use crate::commands::export::catalog_at;
use crate::commands::verify::open_views;
use crate::options::database::DatabaseArg;
use crate::options::past::TIMEOUT;
use anyhow::{Context, Result, anyhow, bail, ensure};
use beam_backup::continuous::catalog::Catalog;
use beam_client::DatabaseName;
use beam_client::{Client, ClientError, FactChange, SETTINGS_GRAPH, Subset, When};
use beam_fanout::Fanout;
use beam_load::plural::count;
use beam_rdf::write::patch::PatchWriter;
use beam_remote::log::RemoteLog;
use beam_wire::env::Env;
use beam_wire::message::age::{Behind, Tail};
use beam_wire::message::condition::Receipt;
use beam_wire::message::log::{EpochStart, LogProve, shared_up_to};
use beam_wire::{Code, Epoch, LogIndex, Term, Version};
use saved::{Change, Fate};
use std::fmt;
use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::time::Duration;

/// How long a log node may take to answer. Some nodes of an old site may never return.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

#[derive(clap::Args)]
pub struct Args {
    /// The URL of the backup that the successor continues; by default the one that this cluster
    /// knows
    url: Option<String>,
    /// The last version that both sites have, such as 1.4711, if the backup cannot show it. Stop
    /// the applications first, unless this cluster is fenced
    #[arg(long, value_name = "WHEN", allow_hyphen_values = true, conflicts_with = "url")]
    since: Option<When>,
    /// Save the changes of all databases in this new directory, for `beam backup apply`
    #[arg(long, value_name = "DIR")]
    into: Option<PathBuf>,
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    database: DatabaseArg,
    #[command(flatten)]
    connection: Connection,
}

pub async fn run(args: Args) -> Result<()> {
    let export = async |client: &Client| {
        let (log, env) = args.connection.open_log().await?;
        let deadline = env.now() + args.connection.limit();
        let (_, epochs) = log.epochs(deadline).await?;
        let Tail { reply: newest, notice } = log.noticed_tail(true, deadline).await?;
        let fork = match args.since {
            Some(When::Index(epoch, index)) => {
                Version { epoch: epoch.unwrap_or(newest.epoch), index }
            }
            Some(since) => client.named_version(since).await?,
            None => {
                let fork = find_fork(&args, &env, &log, &epochs).await?;
                ensure!(
                    matches!(notice, Some(Behind::Fenced(_))),
                    "this cluster is not fenced, so it may still take writes that the patch would \
                     lack: start its backup agent, or stop its applications and add --since {fork}"
                );
                // A site that returns with older disks may not even have the fork.
                Version { index: fork.index.min(newest.index), ..fork }
            }
        };
        let is_ours =
            fork.index <= newest.index && shared_up_to(&epochs, fork.epoch) >= Some(fork.index);
        ensure!(
            is_ours,
            "this cluster has no version {fork}: `beam history` lists its versions, up to {newest}"
        );

        let catalog = catalog_at(client, newest).await?;
        let written = match catalog.has_only_default() {
            true => None,
            false => {
                let (env, views) = open_views(&args.connection).await?;
                let deadline = env.now() + args.connection.limit();
                Some(Fanout::new(env, views, true).databases(newest, None, deadline).await?.written)
            }
        };
        let changes = saved::changes(catalog.all(), written.as_deref(), fork.index);
        if let Some(directory) = &args.into {
            return saved::save(client, directory, &changes, fork, newest).await;
        }

        let name = args.database.name();
        let database = catalog.find(&name, newest.index).ok_or_else(|| name.not_found())?;
        let notes = Vec::from_iter(notes(&changes, &name));
        ensure!(
            notes.is_empty() || args.database.given().is_some(),
            "{}. Save the changes of all databases with --into DIR, or name one with --database",
            notes.join(". ")
        );
        notes.iter().for_each(|note| eprintln!("{note}"));
        let out = BufWriter::new(std::io::stdout().lock());
        let counts =
            write_patch(&client.database(name.as_str()), database.created, fork, newest, out).await;
        eprintln!(
            "after version {fork}, up to {newest}: {}",
            counts.map_err(|error| explain(error, fork))?
        );
        Ok(())
    };
    args.connection.with_client(export).await
}

/// The newest version that both this cluster and the current epoch of its backup have.
async fn find_fork(
    args: &Args,
    env: &Env,
    log: &RemoteLog,
    ours: &[EpochStart],
) -> Result<Version> {
    let url = match &args.url {
        Some(url) => url.clone(),
        None => match &log.backups(env.now() + ANSWER_WITHIN).await?.backups[..] {
            [only] => only.report.url.clone(),
            all => bail!(
                "the cluster has {}: name the URL of the one that its successor continues",
                count(all.len() as u64, "continuous backup")
            ),
        },
    };
    let cluster = topology_at(&args.connection.topology)?.cluster;
    let catalog = Catalog::of_backup(env, &args.bucket.open(&url)?, Some(&cluster)).await?;
    let theirs = catalog.current().with_context(|| format!("{url} has no entries yet"))?;

    let proofs = log.ask_all(&LogProve { places: Vec::new() }, env.now() + ANSWER_WITHIN).await;
    let lineage = proofs.into_iter().find_map(|(_, proof)| proof.ok()?.lineage);
    let lineage =
        lineage.context("no log node has reported the identity of its log: see `beam status`")?;
    ensure!(lineage.log == theirs.log, "{url} is the backup of another database: check the URL");
    ensure!(
        ours != theirs.epochs,
        "{url} shows no successor: it is in epoch {}, as this cluster is. Start a writer at the \
         new site, and run this command at the old one. If one site is a copy of the other's \
         disks, name the last version that both have with --since",
        theirs.epoch()
    );
    Ok(fork_of(ours, &theirs.epochs))
}

/// The newest version that two different histories of one log share.
fn fork_of(ours: &[EpochStart], theirs: &[EpochStart]) -> Version {
    let common = ours.iter().filter(|start| theirs.contains(start)).map(|start| start.epoch);
    let shared = |epoch| {
        Some(Version { epoch, index: shared_up_to(ours, epoch)?.min(shared_up_to(theirs, epoch)?) })
    };
    let ends = [Epoch(1)].into_iter().chain(common).filter_map(shared);
    ends.max_by_key(|end| end.index).expect("every history has the first epoch")
}

/// What has happened to databases after the fork that the patch of one database does not say.
fn notes<'a>(
    changes: &'a [Change],
    patched: &'a DatabaseName,
) -> impl Iterator<Item = String> + 'a {
    changes.iter().flat_map(move |Change { name, fate, .. }| {
        let was_dropped = matches!(fate, Fate::Dropped | Fate::Replaced);
        let was_created = matches!(fate, Fate::Created | Fate::Replaced);
        let notes = [
            was_dropped.then(|| format!("`{name}` was dropped after the fork")),
            was_created.then(|| {
                format!("`{name}` was created after the fork: create it at the successor")
            }),
            (*fate != Fate::Dropped && name != patched).then(|| {
                format!("`{name}` may have changes, too: write its patch with --database {name}")
            }),
        ];
        notes.into_iter().flatten()
    })
}

/// The rows of a patch.
#[derive(Clone, Copy, Default, PartialEq)]
struct Counts {
    inserts: u64,
    deletes: u64,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} and {}", count(self.inserts, "insert"), count(self.deletes, "delete"))
    }
}

/// Writes the changes of data, shapes and settings, of a database that was `created` at an index.
/// After an error, the patch lacks its last row.
async fn write_patch(
    client: &Client,
    created: LogIndex,
    fork: Version,
    newest: Version,
    mut out: impl Write,
) -> Result<Counts> {
    let client = client.within(TIMEOUT);
    let after = Version { index: fork.index.max(created), ..newest };
    let settings = Subset { graph: Some(Term::Iri(SETTINGS_GRAPH.into())), subject: None };

    let mut patch = PatchWriter::default();
    patch.comment(format_args!(
        "The changes after version {fork}, up to version {newest}. `beam patch FILE` applies them."
    ));
    patch.begin();
    let mut counts = Counts::default();
    for subset in [settings, Subset::default()] {
        let mut difference = client.difference(after, newest, &subset).await?;
        while let Some(change) = difference.next().await? {
            if !is_receipt(&change) {
                patch.row(&change);
                out.write_all(patch.text.as_bytes())?;
                patch.text.clear();
                *if change.inserted { &mut counts.inserts } else { &mut counts.deletes } += 1;
            }
        }
    }
    patch.commit();
    out.write_all(patch.text.as_bytes())?;
    out.flush()?;
    Ok(counts)
}

/// The receipt of an idempotency key stands for a commit of this site, which the successor's log
/// does not have.
fn is_receipt(change: &FactChange) -> bool {
    Receipt::has_predicate(&change.fact[1]) && change.graph == Some(Receipt::graph())
}

fn is_before_history(error: &anyhow::Error) -> bool {
    error.downcast_ref::<ClientError>().is_some_and(|error| error.code() == Some(Code::TooOld))
}

fn explain(error: anyhow::Error, fork: Version) -> anyhow::Error {
    if !is_before_history(&error) {
        return error;
    }
    anyhow!(
        "the sites have diverged after version {fork}, which the history of this site no longer \
         has. Read that version from the backup with `beam serve --follow URL --to {fork}` in an \
         empty directory, and compare the exports of both: docs/recover/restore.md has the \
         commands, under \"If the fork is older than the history\""
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fork(ours: &[(u64, u64)], theirs: &[(u64, u64)]) -> String {
        let start =
            |&(epoch, kept): &(u64, u64)| EpochStart { epoch: Epoch(epoch), kept: LogIndex(kept) };
        let [ours, theirs] = [ours, theirs].map(|epochs| Vec::from_iter(epochs.iter().map(start)));
        assert_eq!(fork_of(&ours, &theirs), fork_of(&theirs, &ours));
        fork_of(&ours, &theirs).to_string()
    }

    #[test]
    fn the_fork_is_where_the_first_site_left_the_common_history() {
        assert_eq!(fork(&[], &[(9, 40)]), "1.40");
        assert_eq!(fork(&[], &[(9, 40), (12, 70)]), "1.40", "the successor was restored again");
        assert_eq!(fork(&[(5, 10)], &[(5, 10), (9, 40)]), "5.40", "this is the second fail-over");
        assert_eq!(fork(&[(5, 55)], &[(9, 40)]), "1.40", "the old site has recovered its log");
        assert_eq!(fork(&[(5, 30)], &[(9, 40)]), "1.30", "that recovery has lost entries");
        assert_eq!(fork(&[(5, 30)], &[(5, 40)]), "1.30", "both have chosen the same epoch");
        assert_eq!(
            fork(&[(5, 10)], &[(5, 10), (9, 7)]),
            "5.7",
            "the successor went back before a common epoch"
        );
    }
}
