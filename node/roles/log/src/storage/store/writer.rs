//! The writer: the only task that changes the log on disk, in the order of the requests. openraft
//! keeps one flushed position for entries and votes: a vote that became durable before earlier
//! entries would acknowledge them too early.
//!
//! Requests that arrive during a flush are written together, and flushed once.

use super::shared::Shared;
use crate::storage::error::StoreError;
use crate::storage::files::change::Change;
use crate::storage::files::write_queue::{Progress, WriteQueue};
use crate::storage::read_budget::entry_bytes;
use crate::types::IoFlushed;
use beam_wire::env::Env;
use beam_wire::probe::{Branch, queued, reached};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::Instant;

/// How long the committed and applied positions may stay unsaved. After a crash the entries since
/// then are applied again, which takes a fraction of this.
const SAVE_WITHIN: Duration = Duration::from_millis(500);

/// How often an idle writer checks the free space: other programs use the disk, too.
const CHECK_SPACE_EVERY: Duration = Duration::from_secs(1);

/// How often the writer retries while the disk is full.
const RETRY_FULL_EVERY: Duration = Duration::from_millis(250);

/// The size at which a group of requests is written. Larger groups save nothing, and delay the
/// first request.
const GROUP_BYTES_MAX: usize = 16 << 20;

/// A change to make, and how to report that it is durable.
pub struct Request {
    pub change: Change,
    pub report: Report,
    /// Counts the request's bytes against the limit of those that may wait for the disk.
    pub permit: Option<OwnedSemaphorePermit>,
}

impl Request {
    pub fn new(change: Change, report: Report) -> Self {
        Self { change, report, permit: None }
    }
}

/// How to report that a change is durable.
pub enum Report {
    None,
    Flushed(IoFlushed),
    Reply(oneshot::Sender<io::Result<()>>),
}

impl Report {
    fn send(self, result: io::Result<()>) {
        match self {
            Report::None => {}
            Report::Flushed(flushed) => flushed.io_completed(result),
            // The caller may have been cancelled; the change is made anyway.
            Report::Reply(reply) => drop(reply.send(result)),
        }
    }
}

type Reports = Vec<(Report, Option<OwnedSemaphorePermit>)>;

/// Makes the requested changes until a request closes the log, until no handle is left, or until
/// the disk fails: then the log role is out of service. While the disk is full it waits for space,
/// without a limit.
pub async fn write(
    env: Env,
    mut queue: WriteQueue,
    mut requests: mpsc::UnboundedReceiver<Request>,
    shared: Arc<Shared>,
) -> Result<(), StoreError> {
    let mut save_at = None;
    let mut check_at = env.now() + CHECK_SPACE_EVERY;
    let mut full = false;
    loop {
        let due = env.sleep_until(save_at.map_or(check_at, |at: Instant| at.min(check_at)));
        let first = tokio::select! {
            biased;
            request = requests.recv() => {
                Some(request.unwrap_or_else(|| Request::new(Change::Close, Report::None)))
            }
            () = due => None,
        };
        let (mut changes, mut reports) =
            first.map_or_else(Default::default, |first| group(first, &mut requests));
        if save_at.is_some_and(|at| at <= env.now()) {
            changes.push(Change::Save);
        } else if !changes.is_empty() && changes.iter().all(Change::can_wait) {
            queue.push(changes);
            save_at.get_or_insert_with(|| env.now() + SAVE_WITHIN);
            continue;
        }
        check_at = env.now() + CHECK_SPACE_EVERY;
        let has_changes = !changes.is_empty();
        queue.push(changes);
        let result = loop {
            let began = env.now();
            shared.state().busy_since = Some(began);
            let (returned, result) = env
                .blocking(move || {
                    let result = write_and_fill_reserve(&mut queue);
                    (queue, result)
                })
                .await;
            queue = returned;
            let result = match result {
                Ok(done) => queue.settled().await.map(|()| done),
                Err(e) => Err(e),
            };
            shared.state().busy_since = None;
            if has_changes {
                shared.state().note_write(env.now() - began);
            }
            shared.set_space(&queue);
            match result {
                Ok((Progress::Complete, bytes)) => {
                    shared.state().admitted_bytes = 0;
                    if std::mem::replace(&mut full, false) {
                        tracing::info!(
                            "the disk of the log has space again ({}): writes continue",
                            queue.space().1
                        );
                    }
                    break Ok(bytes);
                }
                Ok((Progress::WaitsForSpace, bytes)) => {
                    reached(Branch::LogDiskFull);
                    shared.set_written(&queue, bytes);
                    if !std::mem::replace(&mut full, true) {
                        tracing::warn!(
                            "the disk of the log is full ({}; reserve: {} MiB): writes wait until \
                             there is space",
                            queue.space().1,
                            queue.reserve() >> 20
                        );
                    }
                    queued("log.writer", reports.len());
                    if let Err(e) =
                        wait_for_space(&env, &mut queue, &mut requests, &mut reports).await
                    {
                        break Err(e);
                    }
                }
                Err(e) => break Err(e),
            }
        };
        match result {
            Ok(bytes) => shared.set_written(&queue, bytes),
            Err(e) => {
                // Closing on a full disk is not a failure of the disk.
                let has_failed = !matches!(e, StoreError::Full { .. });
                if has_failed {
                    shared.state().failure = Some(e.failure());
                }
                shared.set_ended(&e.to_string());
                // Requests that are still in the channel fail, too.
                requests.close();
                while let Ok(request) = requests.try_recv() {
                    reports.push((request.report, request.permit));
                }
                reports.into_iter().for_each(|(report, _)| report.send(Err(e.to_io())));
                return if has_failed { Err(e) } else { Ok(()) };
            }
        }
        if queue.is_closed() {
            shared.set_ended("it was closed");
            let result = queue.finish();
            let as_io = |result: &Result<(), StoreError>| {
                result.as_ref().map(|_| ()).map_err(|e| e.to_io())
            };
            reports.into_iter().for_each(|(report, _)| report.send(as_io(&result)));
            return result;
        }
        reports.into_iter().for_each(|(report, _)| report.send(Ok(())));
        let next_save =
            || save_at.filter(|at| *at > env.now()).unwrap_or_else(|| env.now() + SAVE_WITHIN);
        save_at = queue.is_unsaved().then(next_save);
    }
}

/// Returns how far the changes are made, and the size of all segment files.
fn write_and_fill_reserve(queue: &mut WriteQueue) -> Result<(Progress, u64), StoreError> {
    let progress = queue.write()?;
    let bytes = queue.bytes()?;
    if progress == Progress::Complete && !queue.is_closed() {
        queue.fill_reserve(bytes)?;
    }
    Ok((progress, bytes))
}

/// Waits before the next attempt on a full disk, and queues requests meanwhile. Fails if a request
/// closes the log: pending changes are then dropped.
async fn wait_for_space(
    env: &Env,
    queue: &mut WriteQueue,
    requests: &mut mpsc::UnboundedReceiver<Request>,
    reports: &mut Reports,
) -> Result<(), StoreError> {
    let retry_at = env.now() + RETRY_FULL_EVERY;
    while !queue.is_closing() {
        let request = tokio::select! {
            biased;
            () = env.sleep_until(retry_at) => return Ok(()),
            request = requests.recv() => {
                request.unwrap_or_else(|| Request::new(Change::Close, Report::None))
            }
        };
        let at_once = matches!(request.change, Change::RemoveUpTo(_)) || request.change.is_urgent();
        queue.push(vec![request.change]);
        reports.push((request.report, request.permit));
        if at_once {
            return Ok(());
        }
    }
    Err(StoreError::Full { space: queue.space().1 })
}

/// The first request and all that have arrived since, up to a limit.
fn group(
    first: Request,
    requests: &mut mpsc::UnboundedReceiver<Request>,
) -> (Vec<Change>, Reports) {
    let mut changes = Vec::new();
    let mut reports = Vec::new();
    let mut bytes = 0;
    queued("log.writer", requests.len());
    let mut next = Some(first);
    while let Some(request) = next {
        let last = matches!(request.change, Change::Close);
        if let Change::Append(entries) = &request.change {
            bytes += entries.iter().map(entry_bytes).sum::<usize>();
        }
        changes.push(request.change);
        reports.push((request.report, request.permit));
        next = if last || bytes >= GROUP_BYTES_MAX { None } else { requests.try_recv().ok() };
    }
    (changes, reports)
}
