//! Spatial indexes propose the geometries that may pass a FILTER. The filter still decides.
//!
//! In `?place geo:asWKT ?shape FILTER(geof:sfWithin(?shape, ?country))`, the shape must be in the
//! [`Vicinity`] of the country. If the predicate has an index, the compiler replaces the pattern by
//! a [`SpatialPattern`]. Whenever the join runs that with the country bound and the place unbound,
//! it looks up the facts of the proposed shapes. [`Nearest`] does so for growing circles, below
//! ORDER BY with LIMIT.
//!
//! An index has no versions and no graphs. So a proposed object is never a row: the pattern reads
//! its facts, as the caller sees them. A search also meets the objects that the filter cannot use,
//! so a query fails, or has a notice, as it does without the index.

mod nearest;
mod pattern;
mod survey;
mod vicinity;

pub use pattern::SpatialPattern;
pub use vicinity::{Radius, Vicinity};

use crate::Result;
use crate::context::Cx;
use crate::data::indexes::{Proposed, WindowObjects};
use crate::limits::lock;
use crate::limits::memory::Held;
use crate::rows::ids::Id;
use beam_functions::Cell;
use beam_wire::TermId;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::spatial::Window;
use oxrdf::Term;

/// What EXPLAIN prints for a step that searches.
pub const ACCESS: &str = "spatial index";

/// One search returns at most so many full batches of objects.
const BATCHES_MAX: usize = 64;
/// The memory of a proposed object, with its copies in replies.
const OBJECT_BYTES: usize = 3 * size_of::<TermId>();
/// The objects of one search take at most this fraction of the query's memory.
const MEMORY_ONE_IN: usize = 8;

/// What an index says about some windows.
enum Candidates {
    /// The distinct objects of each window, in ascending order.
    Found(Vec<Vec<Id>>),
    TooMany,
    Unready,
}

/// The objects that one search may return.
fn objects_max(cx: Cx<'_>) -> usize {
    (BATCHES_MAX * cx.full_rows()).min(cx.resources.memory.max / MEMORY_ONE_IN / OBJECT_BYTES)
}

/// Searches the index of a predicate. `held` gets the memory of the result.
async fn candidates(
    cx: Cx<'_>,
    predicate: TermId,
    windows: &[Window],
    held: &mut Held,
) -> Result<Candidates> {
    if let Some(reads) = &cx.state.reads {
        // Any new fact of the predicate might be in a window.
        lock(reads).record(&Pattern {
            subject: None,
            predicate: Some(predicate),
            object: None,
            graph: GraphPattern::Any,
        });
    }
    let proposed = match cx.data.objects_in_windows(predicate, windows, objects_max(cx)).await? {
        Proposed::Objects(proposed) => proposed,
        Proposed::TooMany => return Ok(Candidates::TooMany),
        Proposed::Unready => return Ok(Candidates::Unready),
    };
    held.resize(
        proposed
            .iter()
            .map(|own| size_of_val(&*own.numbered) + OBJECT_BYTES * own.others.len())
            .sum(),
    )?;

    let mut found = Vec::with_capacity(proposed.len());
    for WindowObjects { mut numbered, others } in proposed {
        for some in others.chunks(cx.full_rows()) {
            numbered.extend(cx.ids.number(some.iter().copied())?);
            cx.work(some.len()).await;
        }
        numbered.sort_unstable();
        numbered.dedup();
        cx.work(numbered.len() / 4).await;
        found.push(numbered);
    }
    Ok(Candidates::Found(found))
}

/// The value of a numeric literal.
pub fn number_of(term: &Term) -> Option<f64> {
    Some(Cell::Borrowed(term.as_ref()).number()?.to_double()).filter(|number| !number.is_nan())
}
