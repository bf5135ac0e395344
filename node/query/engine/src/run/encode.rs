//! Reads the terms of a result, and encodes its rows. Any thread does that for the batches which it
//! has found.

use crate::context::Cx;
use crate::context::slices::Slices;
use crate::limits::lock;
use crate::operators::parallel::division::SLOW_ROW_WEIGHT;
use crate::operators::parallel::{Output, Outputs, Stage};
use crate::rows::batch::{Batch, Var};
use crate::rows::terms::EncodedTerms;
use crate::{QueryError, Result};
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use beam_wire::quic::REPLY_BYTES_MAX;
use beam_wire::{Term, codec};
use bytes::Bytes;
use foldhash::HashMap;
use std::ops::Range;
use std::sync::Mutex;

/// The usual [`Size::ResultChunkBytes`]: far below the frame limit, and large enough that the
/// overhead of a frame is negligible.
pub const CHUNK_BYTES: usize = 128 << 10;

/// The maximum size of a row. Together with a part that was not sent yet, it fits into one frame.
const ROW_BYTES_MAX: usize = REPLY_BYTES_MAX - CHUNK_BYTES - 4096;

/// Encoding so many bytes counts as the work of one row.
const CHUNK_BYTES_PER_ROW: usize = 256;

/// Writes the postcard of a `QueryReply` around terms that are encoded already.
#[derive(Clone, Copy)]
pub struct Encoder<'a> {
    pub columns: &'a [Var],
    pub is_graph: bool,
    pub labels: &'a Labels,
}

/// In a repeatable result, new blank nodes are numbered in the order in which they appear.
pub type Labels = Mutex<HashMap<String, usize>>;

/// So many encoded rows.
pub struct Chunk {
    pub rows: usize,
    pub bytes: Bytes,
}

impl Output for Chunk {
    fn rows(&self) -> usize {
        self.rows
    }

    fn bytes(&self) -> usize {
        self.bytes.len()
    }
}

impl Stage for Encoder<'_> {
    type Output = Chunk;

    fn row_weight(self) -> usize {
        SLOW_ROW_WEIGHT
    }

    fn run<'m>(self, cx: Cx<'m>, batch: Batch) -> Outputs<'m, Chunk>
    where
        Self: 'm,
    {
        Box::pin(try_fn_stream(move |out| async move {
            let mut slices = Slices::new(&batch, self.columns.iter().copied().collect());
            while let Some((mut slice, terms)) = slices.next(cx).await? {
                while !slice.is_empty() {
                    let chunk = self.chunk(cx, &batch, &mut slice, &terms)?;
                    // Few terms may fill many rows, and a reader that is always ready makes no
                    // pause.
                    cx.work(chunk.bytes.len() / CHUNK_BYTES_PER_ROW).await;
                    out.emit(chunk).await;
                }
            }
            Ok(())
        }))
    }
}

impl Encoder<'_> {
    /// Takes rows until they fill a chunk.
    fn chunk(
        self,
        cx: Cx<'_>,
        batch: &Batch,
        rows: &mut Range<usize>,
        terms: &EncodedTerms,
    ) -> Result<Chunk> {
        /// Room for the variant and the number of rows.
        const HEADER: usize = 8;
        let first = rows.start;
        let width = codec::encode(&self.columns.len());
        let mut bytes = vec![0; HEADER];
        bytes.reserve((64 * rows.len() * self.columns.len()).min(CHUNK_BYTES + 4096));
        while (rows.start == first || !cx.sizes().is_reached(Size::ResultChunkBytes, bytes.len()))
            && let Some(row) = rows.next()
        {
            let start = bytes.len();
            bytes.extend(width.iter().filter(|_| !self.is_graph));
            for id in self.columns.iter().map(|var| batch.cell(*var, row)) {
                let text = terms.get(id);
                bytes.extend((!self.is_graph).then_some(u8::from(text.is_some())));
                match text {
                    Some(text) if cx.options.repeatable && cx.has_new_blank(id)? => {
                        let term = codec::decode(text).map_err(|_| QueryError::term_missing())?;
                        bytes.extend(codec::encode(&self.relabel(cx, term)));
                    }
                    text => bytes.extend_from_slice(text.unwrap_or_default()),
                }
                if bytes.len() - start > ROW_BYTES_MAX {
                    let what = format!("one row of the result has more than {ROW_BYTES_MAX} bytes");
                    return Err(QueryError::TooLarge { what, advice: "select fewer variables" });
                }
            }
        }
        let header = codec::encode(&(1 + u8::from(self.is_graph), rows.start - first));
        bytes[HEADER - header.len()..HEADER].copy_from_slice(&header);
        Ok(Chunk {
            rows: rows.start - first,
            bytes: Bytes::from(bytes).slice(HEADER - header.len()..),
        })
    }

    fn relabel(self, cx: Cx<'_>, term: Term) -> Term {
        let prefix = cx.blank_prefix();
        match term {
            Term::Blank(label) if label.starts_with(prefix) => {
                let mut labels = lock(self.labels);
                let next = labels.len();
                Term::Blank(format!("{prefix}x{:x}", labels.entry(label).or_insert(next)))
            }
            Term::Triple(parts) => Term::Triple(Box::new(parts.map(|part| self.relabel(cx, part)))),
            other => other,
        }
    }
}
