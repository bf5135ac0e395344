//! `beam backup URL` and its subcommands: continuous backups in a bucket.

pub mod bucket;
pub mod directory;
pub mod diverged;
mod inspect;
pub mod restoring;
mod write;

use crate::client::connection::{Connection, topology_at};
use crate::options::report::Report;
use crate::process::threads::runtime;
use anyhow::{Context, Result, bail, ensure};
use beam_backup::Source;
use beam_backup::bucket::{Bucket, Keys};
use beam_backup::continuous::drill::{self, Scratch};
use beam_backup::continuous::prune;
use beam_control::partitions::describe;
use beam_load::plural::count;
use beam_remote::view::RemoteViews;
use beam_store::StoreOptions;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::message::ownership::{LogBackupUpdate, RefusalKind};
use beam_wire::time::parse_duration;
use beam_wire::{Epoch, Name};
use bucket::{BucketArgs, is_continuous};
use indicatif::HumanBytes;
use restoring::BackupArgs;
use serde_json::json;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How long a log node may take to say what it knows of backups.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(args_override_self = true)]
pub struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// s3://BUCKET/PATH, gs://BUCKET/PATH, az://CONTAINER/PATH or file:///PATH for a continuous
    /// backup. A plain directory gets a single copy, which cannot be continued, drilled or pruned
    #[arg(required = true, value_name = "URL")]
    target: Option<PathBuf>,
    /// Keep running, and add each write within about a second
    #[arg(long)]
    follow: bool,
    /// Make this cluster the owner of the backup, although another one is alive or has archived
    /// more
    #[arg(long)]
    take_over: bool,
    /// Go on without a key that the last agent had, which then restores no later write
    #[arg(long)]
    drop_keys: bool,
    /// The time between two uploads of new entries; a longer one costs fewer requests
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "1s",
        value_parser = write::parse_upload_every
    )]
    upload_every: Duration,
    /// Upload the data of the newest base again at this age, so that a lock of the bucket always
    /// covers it
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    reupload_after: Option<Duration>,
    /// The time between two bases of a continuous backup
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = parse_duration)]
    base_every: Duration,
    /// Run a drill this often, such as 24h
    #[arg(long, value_name = "DURATION", requires = "follow", value_parser = parse_duration)]
    drill_every: Option<Duration>,
    #[command(flatten)]
    scratch: ScratchArgs,
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: Connection,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Show the versions and times that --restore-from can restore from a backup
    List {
        /// The URL of the backup
        url: String,
        #[command(flatten)]
        bucket: BucketArgs,
        #[command(flatten)]
        report: Report,
    },
    /// Restore a continuous backup into a temporary directory, and compare it with the live data
    Drill {
        /// The URL of the backup; by default the one that follows the cluster
        url: Option<String>,
        #[command(flatten)]
        scratch: ScratchArgs,
        #[command(flatten)]
        bucket: BucketArgs,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: Connection,
    },
    /// Delete what a continuous backup does not need to restore recent times
    Prune {
        /// The URL of the backup
        url: String,
        /// Keep all times of this period restorable, such as 35d
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        keep: Duration,
        /// Let the branch of this epoch expire, although it has grown beside the current one
        #[arg(long, value_name = "EPOCH", value_parser = |text: &str| text.parse().map(Epoch))]
        discard_epoch: Vec<Epoch>,
        /// Only show what would be deleted
        #[arg(long)]
        plan: bool,
        #[command(flatten)]
        bucket: BucketArgs,
        #[command(flatten)]
        report: Report,
    },
    /// Tell the cluster that a continuous backup has ended; its objects stay
    Forget {
        /// The URL of the backup
        url: String,
        /// Also if the backup has fenced this cluster, which then takes writes beside its successor
        #[arg(long)]
        lift_fence: bool,
        #[command(flatten)]
        report: Report,
        #[command(flatten)]
        connection: Connection,
    },
    /// At an old site, print the changes that its successor lacks, for `beam patch`
    Diverged(diverged::Args),
    /// At the successor, apply what `diverged --into` has saved of all databases
    Apply(diverged::apply::Args),
    /// Create a key that encrypts a continuous backup
    Key {
        /// The new file
        file: PathBuf,
        #[command(flatten)]
        report: Report,
    },
}

#[derive(clap::Args)]
struct ScratchArgs {
    /// Where drills restore; it needs room for the largest partition. By default the directory for
    /// temporary files
    #[arg(long, value_name = "DIR")]
    scratch: Option<PathBuf>,
}

impl ScratchArgs {
    fn scratch(self) -> Scratch {
        Scratch {
            directory: self.scratch.unwrap_or_else(std::env::temp_dir),
            store: StoreOptions::default(),
        }
    }
}

pub fn run(args: Args) -> Result<()> {
    let command = match (args.command.is_some(), &args.target) {
        (false, Some(target)) if args.follow || is_continuous(target) => {
            return runtime()?.block_on(write::write(args));
        }
        (false, Some(target)) => {
            ensure!(
                args.bucket.keys.is_empty(),
                "only a continuous backup is encrypted: add --follow, or write file://PATH"
            );
            return directory::backup(BackupArgs {
                directory: target.clone(),
                report: args.report,
                connection: args.connection,
            });
        }
        _ => args.command.context("name a URL or a command")?,
    };
    runtime()?.block_on(async {
        match command {
            Command::List { url, report, .. } if directory::is_directory_backup(&url)? => {
                directory::list(&url, report)
            }
            Command::List { url, bucket, report } => inspect::list(&url, &bucket, report).await,
            Command::Drill { url, scratch, bucket, report, connection } => {
                drill(url, &scratch.scratch(), &bucket, report, &connection).await
            }
            Command::Prune { url, keep, discard_epoch, plan, bucket, report } => {
                prune(&bucket.open_to_change(&url)?, keep, &discard_epoch, plan, report).await
            }
            Command::Forget { url, lift_fence, report, connection } => {
                let url = Bucket::url_of(&url)?;
                if !lift_fence {
                    check_has_not_fenced(&url, &connection).await?;
                }
                forget(&url, report, &connection).await
            }
            Command::Apply(args) => diverged::apply::run(args).await,
            Command::Diverged(args) => diverged::run(args).await,
            Command::Key { file, report } => {
                Keys::create(&offline()?, &file)?;
                report.line(format_args!(
                    "{}: a new key. Keep a copy outside the cluster: without it, the backup \
                     cannot be restored",
                    file.display()
                ));
                report.document(json!({ "file": file.display().to_string() }));
                Ok(())
            }
        }
    })
}

async fn drill(
    url: Option<String>,
    scratch: &Scratch,
    bucket: &BucketArgs,
    report: Report,
    connection: &Connection,
) -> Result<()> {
    let (env, source) = connect(connection).await?;
    let url = match url {
        Some(url) => url,
        None => match &source.log.backups(env.now() + ANSWER_WITHIN).await?.backups[..] {
            [only] => only.report.url.clone(),
            all => bail!(
                "the cluster has {}: name the URL of the one to drill",
                count(all.len() as u64, "continuous backup")
            ),
        },
    };
    let bucket = bucket.open(&url)?;
    let outcome = Box::pin(drill::drill(&env, &source, &bucket, scratch)).await;
    drill::report(&env, &source.log, &bucket, &outcome).await;
    let drilled = outcome?;
    for (serves, took) in &drilled.partitions {
        report.line(format_args!("{}: restored in {:.1} s", describe(serves), took.as_secs_f64()));
    }
    report.line(format_args!(
        "{} equals the live data at version {}: {}, from the base of version {}. A restore takes \
         about {:.1} s",
        bucket.url(),
        drilled.version,
        count(drilled.facts, "fact"),
        drilled.base,
        drilled.slowest().as_secs_f64()
    ));
    let partitions = drilled.partitions.iter();
    let partitions = partitions.map(
        |(serves, took)| json!({ "partition": describe(serves), "seconds": took.as_secs_f64() }),
    );
    report.document(json!({
        "url": bucket.url(),
        "at": drilled.version.to_string(),
        "base": drilled.base.to_string(),
        "facts": drilled.facts,
        "partitions": Vec::from_iter(partitions),
        "restore_seconds": drilled.slowest().as_secs_f64(),
    }));
    Ok(())
}

async fn prune(
    bucket: &Bucket,
    keep: Duration,
    discarded: &[Epoch],
    is_plan: bool,
    report: Report,
) -> Result<()> {
    let pruned = prune::prune_discarding(&offline()?, bucket, keep, discarded, is_plan).await?;
    let verb = if is_plan { "would delete" } else { "deleted" };
    let (bases, objects) = (count(pruned.bases, "base"), count(pruned.objects, "other object"));
    report.line(format_args!(
        "{}: {verb} {bases} and {objects}, {}",
        bucket.url(),
        HumanBytes(pruned.bytes)
    ));
    if pruned.bytes > 0 && bucket.url().contains("://") {
        report.line(
            "a bucket with versioning frees that space only when its noncurrent versions expire",
        );
    }
    inspect::print_periods(&pruned.restorable, report);
    inspect::print_forks(&pruned.forks, report);
    report.document(json!({
        "url": bucket.url(),
        "applied": !is_plan,
        "bases": pruned.bases,
        "objects": pruned.objects,
        "bytes": pruned.bytes,
        "restorable": inspect::periods_document(&pruned.restorable),
        "forks": Vec::from_iter(pruned.forks.iter().map(ToString::to_string)),
    }));
    Ok(())
}

async fn check_has_not_fenced(url: &str, connection: &Connection) -> Result<()> {
    let (log, env) = connection.open_log().await?;
    let backups = log.backup_details(env.now() + ANSWER_WITHIN).await?.backups;
    let of_url = backups.iter().filter(|backup| backup.status.report.url == url);
    ensure!(
        of_url
            .flat_map(|backup| &backup.refusal)
            .all(|refusal| refusal.kind != RefusalKind::Fenced),
        "this cluster has a successor in {url}, and both would take writes: add --lift-fence to \
         let it go on as a separate database"
    );
    Ok(())
}

async fn forget(url: &str, report: Report, connection: &Connection) -> Result<()> {
    let (log, env) = connection.open_log().await?;
    let answers =
        log.ask_all(&LogBackupUpdate::Forget(url.to_owned()), env.now() + ANSWER_WITHIN).await;
    let mut known =
        answers.iter().flat_map(|(_, before)| before).flat_map(|before| &before.backups);
    let was_known = known.any(|backup| backup.status.report.url == url);
    if let Some((node, Err(error))) = answers.iter().find(|(_, answer)| answer.is_err()) {
        bail!(
            "{node} may still know the backup, so run this command again when it responds: {error}"
        );
    }
    ensure!(was_known, "the cluster knows no backup in {url}: `beam status` lists its backups");
    report.line(format_args!(
        "the cluster no longer waits for {url}. A writer that still runs makes it known again"
    ));
    report.document(json!({ "forgotten": url }));
    Ok(())
}

fn text_of(target: &Path) -> Result<&str> {
    target
        .to_str()
        .with_context(|| format!("{} is not UTF-8: choose another path", target.display()))
}

fn offline() -> Result<Env> {
    Ok(Env::real(Arc::new(Resolver::new(&[])?)))
}

/// Connects to the log nodes and views of the cluster.
pub async fn connect(connection: &Connection) -> Result<(Env, Source<RemoteViews>)> {
    let topology = topology_at(&connection.topology)?;
    let (peers, directory, log, env) = connection.open_nodes().await?;
    let views = RemoteViews::start(&env, peers, directory, connection.near(&topology)?);
    // The caller is no view: any name that no view has will do.
    let me = Name::new("backup")?;
    Ok((env, Source { cluster: topology.cluster, me, log, views, idle: connection.limit() }))
}
