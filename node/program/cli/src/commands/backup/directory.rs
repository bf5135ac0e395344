//! `beam backup`, `beam verify-backup` and `beam restore`: database backups in a directory.

use super::bucket::{BucketArgs, directory_backup_at, is_continuous};
use super::restoring::{BackupArgs, RestoreArgs, Restoring};
use crate::client::connection::topology_at;
use crate::commands::log::backup::{damage_document, make_log};
use crate::options::report::Report;
use crate::process::threads::runtime;
use anyhow::{Context, Result, bail, ensure};
use beam_backup::bucket::Bucket;
use beam_backup::directory::DirectoryBackup;
use beam_backup::directory::base::{BaseManifest, Kind};
use beam_backup::directory::database::{Taken, back_up_database, base_in, check, log_in};
use beam_backup::directory::fill::{Filled, fill};
use beam_backup::directory::verify::{verify, verify_base};
use beam_load::plural::count;
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::{Node, Topology};
use beam_wire::{LogIndex, Role};
use indicatif::{HumanBytes, HumanCount, ProgressBar};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Creates a backup, or brings it up to date.
pub fn backup(args: BackupArgs) -> Result<()> {
    ensure!(
        !args.directory.is_file(),
        "{} is a file: name a directory for the backup",
        args.directory.display()
    );
    runtime()?.block_on(async {
        let (env, source) = super::connect(&args.connection).await?;
        let progress = spinner();
        let report = |taken: &Taken| progress.set_message(so_far(taken));
        let began = env.now();
        let taken = back_up_database(&env, source, &args.directory, report).await;
        progress.finish_and_clear();
        let taken = taken?;
        args.report.line(format_args!(
            "{}: {}; added {}, {} ({:.1} s)",
            args.directory.display(),
            so_far(&taken),
            count(taken.added.entries, "log entry"),
            HumanBytes(taken.added.bytes),
            (env.now() - began).as_secs_f64()
        ));
        if let Some(earlier) = &taken.earlier {
            args.report.line(format_args!(
                "The previous backup could not be extended. It is now in {}",
                earlier.display()
            ));
        }
        if !taken.has_quorum {
            args.report.line(format_args!(
                "The log has no quorum. Saved version {}, the newest that the responding nodes \
                 hold; other nodes may have later ones",
                check(&args.directory)?.2.end_version()
            ));
        }
        args.report.document(json!({
            "added_entries": taken.added.entries,
            "added_bytes": taken.added.bytes,
            "has_quorum": taken.has_quorum,
            "previous_backup": taken.earlier.as_ref().map(|earlier| earlier.display().to_string()),
            "restorable": restorable(&args.directory)?,
        }));
        Ok(())
    })
}

/// Whether a URL or a path names a backup in a directory, rather than a continuous one.
pub fn is_directory_backup(url: &str) -> Result<bool> {
    Ok(DirectoryBackup::is_at(&Bucket::url_of(url)?))
}

/// `beam backup list` for a backup in a directory.
pub fn list(url: &str, report: Report) -> Result<()> {
    let path = Bucket::url_of(url)?;
    report.line(format_args!("restorable: {}", DirectoryBackup::open(&path, None)?));
    report.document(
        json!({ "restorable": restorable(Path::new(&path))?, "forks": [], "incomplete_bases": [] }),
    );
    Ok(())
}

/// The versions of a backup, in the same form as those of a continuous one. It knows no times.
fn restorable(directory: &Path) -> Result<Value> {
    let (_, whole, log) = check(directory)?;
    Ok(json!([{
        "first": whole.at.to_string(),
        "last": log.end_version().to_string(),
        "from": null,
        "to": null,
    }]))
}

fn spinner() -> ProgressBar {
    let progress = ProgressBar::new_spinner();
    progress.enable_steady_tick(Duration::from_millis(200));
    progress
}

fn so_far(taken: &Taken) -> String {
    if taken.base.without_log {
        return format!("{}; without log", describe(&taken.base));
    }
    let last = taken.added.last.map_or("none".to_owned(), |last| last.to_string());
    format!("{}; last log entry: {last}", describe(&taken.base))
}

fn describe(base: &BaseManifest) -> String {
    let records =
        |of: Kind| HumanCount(base.pieces.iter().filter(|p| p.of == of).map(|p| p.records).sum());
    let bytes = HumanBytes(base.pieces.iter().map(|piece| piece.bytes).sum());
    let version = match (base.whole, &base.unfinished) {
        (Some(whole), _) => format!("version {}", whole.at),
        (None, Some(noted)) => format!("version {}, incomplete", noted.at),
        (None, None) => "no version yet".to_owned(),
    };
    let databases = match base.catalog.has_only_default() {
        true => String::new(),
        false => format!("{}, ", count(base.catalog.live().count() as u64, "database")),
    };
    format!(
        "{version}, {databases}{} versions of facts, {} terms, {bytes}",
        records(Kind::Facts),
        records(Kind::Terms)
    )
}

#[derive(clap::Args)]
pub struct VerifyArgs {
    /// The directory or the URL of the backup
    directory: PathBuf,
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    report: Report,
}

/// Checks all files of a backup.
pub fn verify_backup(mut args: VerifyArgs) -> Result<()> {
    if let Some(directory) = directory_backup_at(&args.directory) {
        args.directory = directory;
    }
    if is_continuous(&args.directory) {
        return runtime()?.block_on(super::inspect::verify(
            &args.directory,
            &args.bucket,
            args.report,
        ));
    }
    let env = Env::real(Arc::new(Resolver::new(&[])?));
    runtime()?.block_on(async {
        let (base, whole, log) = check(&args.directory)?;
        let progress = ProgressBar::new(0);
        let report = |read, all| {
            progress.set_length(all);
            progress.set_position(read);
        };
        let pieces = verify_base(&env, &base_in(&args.directory), &base, report).await;
        let found = verify(&env, &log_in(&args.directory), report).await;
        progress.finish_and_clear();
        let found = found?;
        args.report.line(describe(&base));
        match log.last() {
            Some(last) => args.report.line(format_args!("log entries {} to {last}", log.first)),
            None => args.report.line("no log entries"),
        }
        for (piece, why) in &pieces {
            args.report.line(format_args!("damaged: base/{}: {why}", piece.file));
        }
        for damage in &found.damage {
            args.report.line(format_args!(
                "damaged: log/{}, entries {} to {}: {}",
                damage.file, damage.first, damage.last, damage.why
            ));
        }
        let of_base = pieces.iter().map(|(piece, why)| {
            json!({
                "file": format!("base/{}", piece.file),
                "why": why.to_string(),
            })
        });
        let damage = Vec::from_iter(
            of_base.chain(found.damage.iter().map(|damage| damage_document("log/", damage))),
        );
        let restorable = if damage.is_empty() { restorable(&args.directory)? } else { Value::Null };
        args.report.document(json!({
            "intact": damage.is_empty(),
            "objects": base.pieces.len() + log.chunks.len(),
            "damage": damage,
            "restorable": restorable,
        }));
        if !pieces.is_empty() {
            bail!(
                "damaged: {} of {} of the base. The database cannot be restored from this backup",
                pieces.len(),
                count(base.pieces.len() as u64, "file")
            );
        }
        if let Some(first) = found.damage.first() {
            match LogIndex(first.first.0.saturating_sub(1)) {
                to if to >= whole.at.index => {
                    bail!(
                        "the database can be restored up to entry {to} only: start the nodes with \
                         --restore-from and --to {to}"
                    )
                }
                _ => bail!(
                    "the database cannot be restored from this backup: the log is damaged before \
                     version {}",
                    whole.at
                ),
            }
        }
        args.report.line(format_args!(
            "intact: {}. The database can be restored to any entry from {} to {}",
            count((base.pieces.len() + log.chunks.len()) as u64, "file"),
            whole.at.index,
            log.end()
        ));
        Ok(())
    })
}

/// Creates the data directory of a node.
pub fn restore(args: RestoreArgs) -> Result<()> {
    let from = args.directory.display();
    ensure!(
        !is_continuous(&args.directory),
        "{from} is a continuous backup: start each node with --restore-from {from}"
    );
    let env = Env::real(Arc::new(Resolver::new(&[])?));
    let topology = topology_at(&args.topology)?;
    let node = topology
        .node(&args.node)
        .with_context(|| format!("the topology has no node {}", args.node))?;
    let (log, view) = (node.has_role(Role::Log), node.has_role(Role::View));
    ensure!(
        log || view,
        "{} has no data to restore: it is neither a log node nor a view",
        args.node
    );
    let to = args.to.map(LogIndex);
    runtime()?.block_on(async {
        let (_, whole, entries) = check(&args.directory)?;
        let (least, last) = (whole.at.index, entries.end());
        ensure!(
            to.is_none_or(|to| least <= to && to <= last),
            "--to must be from {least} to {last}"
        );
        // Check everything before anything is created; no directory gets its final name before all
        // are complete.
        for (name, wanted) in [("log", log), ("view", view)] {
            if wanted {
                Restoring::check(&args.data, name)?;
            }
        }
        let filled = match view {
            true => Some(fill_view(&env, &topology, node, &args.directory, &args.data).await?),
            false => None,
        };
        let mut document = json!({ "node": args.node });
        if log {
            let made =
                make_log(&env, &topology, node, &log_in(&args.directory), &args.data, to).await?;
            document["log"] =
                json!({ "first": made.first, "last": made.kept, "epoch": made.epoch });
            args.report.line(format_args!(
                "{}: log up to entry {}, in epoch {}. Start {} with it first, then all other log \
                 nodes with empty directories, and make them voters: beam log recover",
                args.data.join("log").display(),
                made.kept,
                made.epoch,
                args.node
            ));
        }
        if let Some((making, filled)) = filled {
            document["view"] = json!({ "at": filled.at.to_string(), "facts": filled.facts });
            args.report.line(format_args!(
                "{}: version {} of the partitions of {}, {}. Start it together with the restored \
                 log",
                making.end()?.display(),
                filled.at,
                args.node,
                count(filled.facts, "fact")
            ));
        }
        args.report.document(document);
        Ok(())
    })
}

/// Creates the data of a view. The directory does not have its final name yet.
async fn fill_view(
    env: &Env,
    topology: &Topology,
    node: &Node,
    backup: &Path,
    data: &Path,
) -> Result<(Restoring, Filled)> {
    let making = Restoring::begin(data, "view")?;
    let progress = ProgressBar::new(0);
    let report = |read, all| {
        progress.set_length(all);
        progress.set_position(read);
    };
    let mut serves = node.serves.clone();
    serves.sort_unstable();
    let filled = fill(env, backup, &topology.cluster, &serves, &making.unfinished, report).await;
    progress.finish_and_clear();
    Ok((making, filled?))
}
