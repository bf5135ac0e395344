//! `beam log read`, `append` and `truncate`: the entries of the log.

use super::info;
use crate::client::connection::{Connection, topology_at};
use crate::options::report::Report;
use anyhow::{Context, Result, bail};
use beam_control::truncation::last_copy_needs;
use beam_remote::view::RemoteViews;
use beam_wire::LogIndex;
use beam_wire::command::Release;
use beam_wire::command::{Command as Entry, Stamp};
use beam_wire::database::{Envelope, Erasure};
use beam_wire::message::log;
use bytes::Bytes;
use futures::future::{join, join_all};
use serde_json::{Value, json};
use std::io::Read;

pub async fn read(
    from: u64,
    count: Option<u64>,
    follow: bool,
    report: Report,
    connection: Connection,
) -> Result<()> {
    let (log, env) = connection.open_log().await?;
    let mut entries = log.read(None, LogIndex(from), follow);
    let mut left = count.unwrap_or(u64::MAX);
    // Existing entries arrive immediately. New ones may take any time.
    let limit =
        if follow { std::time::Duration::from_secs(u32::MAX.into()) } else { connection.limit() };
    while left > 0 {
        let next = env.timeout(limit, entries.next()).await;
        let chunk = match next.with_context(|| match entries.last_error() {
            Some(trouble) => format!("timed out waiting for entries: {trouble}"),
            None => "timed out waiting for entries".to_owned(),
        })?? {
            Some(chunk) => chunk,
            None => break,
        };
        for (offset, entry) in
            chunk.entries.iter().enumerate().take(left.try_into().unwrap_or(usize::MAX))
        {
            let index = LogIndex(chunk.first.0 + offset as u64);
            match entry {
                entry if report.is_json() => println!("{}", document(index, entry)),
                log::Entry::Skip => println!("{index}\tskip"),
                log::Entry::Data { origin, body } => {
                    let stamp = Stamp::split(body)
                        .map(|(Stamp { time, writer }, _)| format!("\t{time} by {writer}"));
                    let (entry, stamp) = (describe(body), stamp.unwrap_or_default());
                    println!(
                        "{index}\t{}:{:x}:{}\t{entry}{stamp}",
                        origin.node, origin.boot, origin.sequence
                    );
                }
            }
            left -= 1;
        }
    }
    Ok(())
}

/// An entry for programs. Each has a line of its own, because `--follow` has no end.
fn document(index: LogIndex, entry: &log::Entry) -> Value {
    let log::Entry::Data { origin, body } = entry else {
        return json!({ "version": 1, "index": index, "entry": "skip" });
    };
    let stamp = Stamp::split(body)
        .map(|(Stamp { time, writer }, _)| (time.to_string(), writer.to_string()));
    let (time, writer) = stamp.unzip();
    let database = Envelope::is_on(body).then(|| Envelope::of(body).database().to_string());
    json!({
        "version": 1,
        "index": index,
        "entry": describe(body),
        "time": time,
        "writer": writer,
        "database_id": database,
        "origin": format!("{}:{:x}:{}", origin.node, origin.boot, origin.sequence),
    })
}

/// Decodes an entry for people; the log itself never does.
fn describe(body: &[u8]) -> String {
    match Erasure::of(body) {
        Some(Erasure::All) => return "erasure of all that was deleted before".to_owned(),
        Some(Erasure::Only(id)) => {
            return format!("in database {id}: erasure of all that was deleted before");
        }
        None => {}
    }
    let is_valid = || Entry::decode(body).is_ok();
    match Envelope::of(body) {
        Envelope::Create(id, name) if is_valid() => {
            format!("creation of database {id} with the name `{name}`")
        }
        Envelope::Drop(id) if is_valid() => format!("drop of database {id}"),
        Envelope::In(id) if !id.is_default() => {
            format!("in database {id}: {}", describe_command(body))
        }
        _ => describe_command(body),
    }
}

fn describe_command(body: &[u8]) -> String {
    if let Some(Release { id, .. }) = Release::of(body) {
        return format!(
            "release of the parts of transaction {:032x} created at {}",
            id.random, id.born
        );
    }

    match Entry::decode(body) {
        Ok(Entry::Genesis(g)) => format!(
            "genesis of {} epoch {}: format {}, 2^{} slots, window {}",
            g.cluster, g.epoch, g.format, g.slots_log2, g.window
        ),
        Ok(Entry::Begin(b)) => {
            format!("epoch {} begins; entries up to {} are kept", b.epoch, b.kept)
        }
        Ok(Entry::Upgrade(format)) => format!("upgrade to format {format}"),
        Ok(Entry::Transact(t)) => format!(
            "transaction {:032x} created at {}: {} inserts, {} deletes, {} terms, {} reads at {}",
            t.id.random,
            t.id.born,
            t.inserts.len(),
            t.deletes.len(),
            t.terms.len(),
            t.reads.len(),
            t.read_index
        ),
        Ok(Entry::Part(part)) => format!(
            "part of transaction {:032x} created at {}: {} inserts, {} deletes, {} terms",
            part.id.random,
            part.id.born,
            part.inserts.len(),
            part.deletes.len(),
            part.terms.len()
        ),
        Ok(Entry::Piece(piece)) => {
            format!(
                "{} bytes of transaction {:032x} created at {}",
                piece.bytes.len(),
                piece.id.random,
                piece.id.born
            )
        }
        Ok(Entry::Bulk(bulk)) => format!(
            "large transaction {:032x} created at {}: {} parts, {} inserts, {} deletes, clears {} \
             graph patterns, {} reads at {}",
            bulk.transact.id.random,
            bulk.transact.id.born,
            bulk.parts.len(),
            bulk.transact.inserts.len(),
            bulk.transact.deletes.len(),
            bulk.clears.len(),
            bulk.transact.reads.len(),
            bulk.transact.read_index
        ),
        Err(error) => format!("{} bytes: {error}", body.len()),
    }
}

pub async fn append(body: String, report: Report, connection: Connection) -> Result<()> {
    let body = if body == "-" {
        let mut bytes = vec![];
        std::io::stdin().read_to_end(&mut bytes).context("cannot read stdin")?;
        Bytes::from(bytes)
    } else {
        Bytes::from(body)
    };
    let (log, env) = connection.open_log().await?;
    for version in log.append(vec![body], env.now() + connection.limit()).await? {
        report.line(version);
        report.document(json!({ "committed": version.to_string() }));
    }
    Ok(())
}

pub async fn truncate(
    before: u64,
    force: bool,
    report: Report,
    connection: Connection,
) -> Result<()> {
    if !force {
        check_views_can_restart(LogIndex(before), &connection).await?;
    }
    let (log, env) = connection.open_log().await?;
    let deadline = env.now() + connection.limit();
    let epoch = log.tail(false, deadline).await?.epoch;
    let version = log.discard(epoch, LogIndex(before), deadline).await?;
    report.line(format_args!(
        "truncated before entry {before} at version {version}; each log node deletes whole \
         segments, so some older entries may remain"
    ));
    report.document(json!({ "truncated_before": before, "committed": version.to_string() }));
    Ok(())
}

/// A view that restarts replays the entries since its last checkpoint.
async fn check_views_can_restart(before: LogIndex, connection: &Connection) -> Result<()> {
    let (peers, directory, log, env) = connection.open_nodes().await?;
    let near = connection.near(&topology_at(&connection.topology)?)?;
    let views = RemoteViews::start(&env, peers, directory, near);
    let deadline = env.now() + connection.limit();
    let nodes = log.nodes();
    let asked = join_all(nodes.iter().map(|at| log.info(&at.node, deadline)));
    let (infos, ()) = join(asked, info::await_views(&env, &views)).await;
    let newest = infos.into_iter().flatten().max_by_key(|info| (info.epoch, info.committed));
    let newest = newest.context("no log node responds")?;

    let why = match last_copy_needs(&info::reports(&views.all()), &newest) {
        _ if before <= newest.first => return Ok(()),
        Some(needed) if before <= needed => return Ok(()),
        Some(needed) => {
            format!("a view needs the entries from {needed} on to restart: name at most that index")
        }
        None => "some partition has no view that responds with its data: start one".into(),
    };
    bail!("{why}. With --force, you may have to restore a backup. Nothing was truncated")
}
