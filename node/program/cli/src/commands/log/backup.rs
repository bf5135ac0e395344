//! `beam log backup`, `beam log verify-backup` and `beam log restore`.

use crate::client::connection::topology_at;
use crate::commands::backup::restoring::{BackupArgs, RestoreArgs, Restoring, VerifyArgs};
use anyhow::{Context, Result, bail, ensure};
use beam_backup::directory::manifest::Manifest;
use beam_backup::directory::restore;
use beam_backup::directory::verify::{Damage, verify};
use beam_backup::directory::write::{Added, back_up};
use beam_backup::restore::{NewLog, Restored};
use beam_disk::Directory;
use beam_load::plural::count;
use beam_log::types::LogNode;
use beam_server::node::{begin_body, log_options};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::{Node, Topology};
use beam_wire::{LogIndex, Role};
use indicatif::{HumanBytes, ProgressBar};
use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Creates a backup, or brings it up to date.
pub async fn backup(args: BackupArgs) -> Result<()> {
    let cluster = topology_at(&args.connection.topology)?.cluster;
    let (log, env) = args.connection.open_log().await?;
    let progress = ProgressBar::new(0);
    let began = env.now();
    let report = |added: &Added| {
        progress.set_length(added.committed.0);
        progress.set_position(added.last.unwrap_or_default().0);
    };
    let added =
        back_up(&env, &log, &cluster, &args.directory, None, args.connection.limit(), report).await;
    progress.finish_and_clear();
    let added = added?;
    let seconds = (env.now() - began).as_secs_f64();
    let last = added.last.map_or("none".to_owned(), |last| last.to_string());
    args.report.line(format_args!(
        "{}: last log entry: {last}; added {}, {} in {} of {} ({:.1} s, {}/s)",
        args.directory.display(),
        count(added.entries, "entry"),
        HumanBytes(added.entry_bytes),
        count(added.chunks, "file"),
        HumanBytes(added.bytes),
        seconds,
        HumanBytes((added.entry_bytes as f64 / seconds.max(0.001)) as u64)
    ));
    args.report.document(json!({
        "last": added.last,
        "added_entries": added.entries,
        "added_bytes": added.bytes,
        "seconds": seconds,
    }));
    Ok(())
}

/// Checks all files of a backup.
pub async fn verify_backup(args: VerifyArgs) -> Result<()> {
    let env = Env::real(Arc::new(Resolver::new(&[])?));
    let progress = ProgressBar::new(0);
    let found = verify(&env, &args.directory, |read, all| {
        progress.set_length(all);
        progress.set_position(read);
    })
    .await;
    progress.finish_and_clear();
    let found = found?;
    args.report.line(describe(&found.manifest));
    for damage in &found.damage {
        args.report.line(format_args!(
            "damaged: {}, entries {} to {}: {}",
            damage.file, damage.first, damage.last, damage.why
        ));
    }
    args.report.document(json!({
        "intact": found.damage.is_empty(),
        "cluster": found.manifest.cluster,
        "epoch": found.manifest.epoch(),
        "first": found.manifest.first,
        "last": found.manifest.last(),
        "files": found.manifest.chunks.len(),
        "damage": Vec::from_iter(found.damage.iter().map(|damage| damage_document("", damage))),
    }));
    if let Some(first) = found.damage.first() {
        bail!(
            "damaged: {} of {}. The log can be restored up to entry {} only",
            found.damage.len(),
            count(found.manifest.chunks.len() as u64, "file"),
            first.first.0.saturating_sub(1)
        );
    }
    args.report.line(format_args!("intact: {}", count(found.manifest.chunks.len() as u64, "file")));
    Ok(())
}

/// A damaged file of the log, for programs. `directory` stands before its name.
pub fn damage_document(directory: &str, damage: &Damage) -> Value {
    json!({
        "file": format!("{directory}{}", damage.file),
        "first": damage.first,
        "last": damage.last,
        "why": damage.why,
    })
}

fn describe(manifest: &Manifest) -> String {
    let bytes: u64 = manifest.chunks.iter().map(|chunk| chunk.bytes).sum();
    let last = manifest.last().map_or("none".to_owned(), |last| last.to_string());
    format!(
        "log of cluster {}: entries {} to {last}, epoch {}, {} in {}",
        manifest.cluster,
        manifest.first,
        manifest.epoch(),
        HumanBytes(bytes),
        count(manifest.chunks.len() as u64, "file")
    )
}

/// Creates the log of one node.
pub async fn restore_backup(args: RestoreArgs) -> Result<()> {
    let topology = topology_at(&args.topology)?;
    let node = topology
        .node(&args.node)
        .with_context(|| format!("the topology has no node {}", args.node))?;
    ensure!(
        node.has_role(Role::Log),
        "{} is not a log node in {}",
        args.node,
        args.topology.display()
    );
    let env = Env::real(Arc::new(Resolver::new(&[])?));
    let made =
        make_log(&env, &topology, node, &args.directory, &args.data, args.to.map(LogIndex)).await?;
    args.report.line(format_args!(
        "{}: log entries {} to {}, in epoch {}. Start {} with it first, then all other log nodes \
         and all views with empty directories, and make the log nodes voters: beam log recover",
        args.data.join("log").display(),
        made.first,
        made.kept,
        made.epoch,
        args.node
    ));
    args.report.document(json!({
        "node": args.node,
        "log": { "first": made.first, "last": made.kept, "epoch": made.epoch },
    }));
    Ok(())
}

/// Creates the log of a node that has none.
pub async fn make_log(
    env: &Env,
    topology: &Topology,
    node: &Node,
    backup: &Path,
    data: &Path,
    to: Option<LogIndex>,
) -> Result<Restored> {
    let making = Restoring::begin(data, "log")?;
    let disk = Arc::new(Directory::open(&making.unfinished)?);
    let options = log_options(topology, node).store;
    let seed = LogNode { node: node.name.clone(), datacenter: node.datacenter.clone() };
    let target = NewLog { disk, options, node: seed, body: begin_body };
    let progress = ProgressBar::new_spinner();
    progress.enable_steady_tick(Duration::from_millis(200));
    let report = |at: LogIndex| progress.set_message(format!("entry {at}"));
    let made = restore(env, backup, to, target, report).await;
    progress.finish_and_clear();
    let made = made?;
    making.end()?;
    Ok(made)
}
