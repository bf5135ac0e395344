//! Releases the ids of a query while it scans, so that a result of any length needs bounded memory.
//!
//! No released id may be used again. Each place that could hold one is ruled out by its shape:
//!
//! - [Data](crate::Data::facts) cannot give out ids, so a reader has only those of its dictionary
//!   and its keys.
//! - A [`Scan`] is a stream of pages without ids. A function without state turns each page into
//!   rows.
//! - A join reads a scan in *stretches*. A stretch is a stream that ends when a release is due. All
//!   that is built on it, from buffers to the later steps, has then ended, too.
//! - What outlives a batch is in [`JoinCache`](crate::context::join_cache::JoinCache), which drops
//!   or renumbers each of its fields.
//!
//! Besides, [`Ids`](crate::Ids) skips the released numbers. A query that asked for the term of one
//! would fail.

use super::Cx;
use crate::Result;
use crate::data::Page;
use crate::limits::lock;
use crate::rows::batch::Rows;
use crate::rows::ids::Id;
use beam_wire::env::Size;
use futures::stream::{self, BoxStream, Fuse, Stream, StreamExt, TryStreamExt};
use std::sync::{Arc, Mutex};
use std::task::Poll;

/// Ids are released when they take this fraction of the query's memory. That also drops its hash
/// tables, so it should be rare.
const RELEASE_FRACTION: usize = 4;

/// Rows whose source holds no ids between its pages.
pub struct Scan<'a>(BoxStream<'a, Result<Rows<'a>>>);

impl<'a> Scan<'a> {
    pub fn new<P: Page>(
        pages: impl Stream<Item = Result<P>> + Send + 'a,
        rows_of: impl Fn(P) -> Rows<'a> + Send + 'a,
    ) -> Scan<'a> {
        Scan(pages.map_ok(rows_of).boxed())
    }

    /// A scan that must be awaited first.
    pub fn later(scan: impl Future<Output = Result<Scan<'a>>> + Send + 'a) -> Scan<'a> {
        Scan(stream::once(scan).map_ok(|scan| scan.0).try_flatten().boxed())
    }

    /// All its rows, for a reader that releases nothing.
    pub fn into_rows(self) -> Rows<'a> {
        self.0.try_flatten().boxed()
    }
}

/// Decides when the ids that were given out since its start are released, and releases them.
#[derive(Clone, Copy)]
pub struct Releaser<'a> {
    cx: Cx<'a>,
    /// The end of the ids that stay.
    constants: Id,
    /// The memory of the ids that the last release has left.
    remaining_bytes: usize,
}

impl<'a> Releaser<'a> {
    pub fn start(cx: Cx<'a>) -> Releaser<'a> {
        Releaser { cx, constants: cx.ids.end(), remaining_bytes: cx.ids.bytes() }
    }

    /// The memory that the query can give to new ids between two releases.
    pub fn bytes_max(&self) -> usize {
        self.cx.resources.memory.max.saturating_sub(self.remaining_bytes) / RELEASE_FRACTION
    }

    pub fn is_due(&self) -> bool {
        let bytes = self.cx.ids.bytes().saturating_sub(self.remaining_bytes);
        bytes > self.bytes_max() || self.cx.sizes().is_reached(Size::ReleasedBytes, bytes)
    }

    /// The caller holds no batch.
    pub fn release(&mut self) -> Result<()> {
        self.cx.state.traversed.clear()?;
        self.cx.experience().forget_tables();
        self.cx.state.kept.release(&self.cx.ids, self.constants)?;
        self.remaining_bytes = self.cx.ids.bytes();
        Ok(())
    }
}

/// A scan that is read in stretches, with a release between them.
pub struct Stretches<'a> {
    pages: Arc<Mutex<Fuse<BoxStream<'a, Result<Rows<'a>>>>>>,
    releaser: Releaser<'a>,
}

impl<'a> Stretches<'a> {
    pub fn of(cx: Cx<'a>, scan: Scan<'a>) -> Stretches<'a> {
        Stretches { pages: Arc::new(Mutex::new(scan.0.fuse())), releaser: Releaser::start(cx) }
    }

    /// The rows up to the next release, or to the end of the scan.
    pub fn stretch(&self) -> Rows<'a> {
        let pages = self.pages.clone();
        let releaser = self.releaser;
        let mut is_between_pages = false;
        let until_due = stream::poll_fn(move |task| {
            if is_between_pages && releaser.is_due() {
                return Poll::Ready(None);
            }
            let polled = lock(&pages).poll_next_unpin(task);
            is_between_pages = polled.is_ready();
            polled
        });
        until_due.try_flatten().boxed()
    }

    pub fn are_exhausted(&self) -> bool {
        lock(&self.pages).is_done()
    }

    /// See [`Releaser::bytes_max`].
    pub fn bytes_max(&self) -> usize {
        self.releaser.bytes_max()
    }

    /// Releases the ids of the last stretch, which has been dropped.
    pub fn release(&mut self) -> Result<()> {
        assert_eq!(Arc::strong_count(&self.pages), 1, "a stretch is still being read");
        self.releaser.release()
    }
}
