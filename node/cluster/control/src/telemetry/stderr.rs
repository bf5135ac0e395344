//! The standard error of a server. No thread that serves waits for its reader, which may be a
//! journal that hangs.
//!
//! A thread writes the lines. Those that find no room in its queue are counted, and the next line
//! that is written says how many.
//!
//! The queue of tracing-appender is no substitute: if it is full when the process ends, it prints
//! to stdout, which under systemd is the same journal.

use beam_wire::env::Env;
use std::io::{self, Write};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The lines that wait for the reader: some ten thousand.
const WAITING_BYTES_MAX: usize = 2 << 20;
/// How long a process that ends waits for its last lines.
const FLUSH_WITHIN: Duration = Duration::from_secs(2);

static QUEUE: Mutex<Queue> =
    Mutex::new(Queue { is_used: false, is_writing: false, waiting: Vec::new(), lost_lines: 0 });
static CHANGED: Condvar = Condvar::new();

struct Queue {
    /// Commands write by themselves, in order with their other output.
    is_used: bool,
    is_writing: bool,
    waiting: Vec<u8>,
    lost_lines: u64,
}

/// The standard error of this process. Each write should be whole lines.
pub struct Stderr;

impl Write for Stderr {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let mut queue = queue();
        if !queue.is_used {
            drop(queue);
            return io::stderr().write(lines);
        }
        if queue.waiting.len() + lines.len() > WAITING_BYTES_MAX {
            queue.lost_lines += 1;
        } else {
            queue.waiting.extend_from_slice(lines);
            CHANGED.notify_all();
        }
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// From now on, [`Stderr`] never waits.
///
/// # Errors
/// If the operating system allows no further thread.
pub fn queue_lines(env: &Env) -> io::Result<()> {
    env.tasks().thread("beam-stderr", write_lines)?;
    queue().is_used = true;
    Ok(())
}

/// Whether lines are queued.
pub fn is_queued() -> bool {
    queue().is_used
}

/// Waits a moment until all lines are written.
pub fn flush() {
    let is_busy = |queue: &mut Queue| queue.is_writing || !queue.waiting.is_empty();
    drop(CHANGED.wait_timeout_while(queue(), FLUSH_WITHIN, is_busy));
}

/// How many lines were dropped.
pub fn lost_lines() -> u64 {
    queue().lost_lines
}

fn queue() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn write_lines() {
    let mut reported_lines = 0;
    loop {
        let (lines, lost_lines) = {
            let mut queue = queue();
            queue.is_writing = false;
            CHANGED.notify_all();
            let mut queue = CHANGED
                .wait_while(queue, |queue| queue.waiting.is_empty())
                .unwrap_or_else(PoisonError::into_inner);
            queue.is_writing = true;
            (std::mem::take(&mut queue.waiting), queue.lost_lines)
        };
        // A server goes on when its reader has left.
        let _no_reader = io::stderr().write_all(&lines);
        if lost_lines > reported_lines {
            tracing::warn!(
                "{} lines are missing here, because stderr was blocked",
                lost_lines - reported_lines
            );
            reported_lines = lost_lines;
        }
    }
}
