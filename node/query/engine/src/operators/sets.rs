//! What a join saves if it [is read as a set](crate::plan::Join::is_set): below DISTINCT, EXISTS,
//! ASK and templates.
//!
//! Each step first runs as in any join, and is watched. If it multiplies its rows, the join gives
//! it up and takes a better way for the same batch. Rows that were returned before may then come
//! again, which a set does not notice.
//!
//! - If nothing needs the variables of the step, nor those of the steps connected with it, they
//!   become a [semi-join](super::semi_join).
//! - Otherwise the batch loses its repeated rows, and so do all later batches at that point of the
//!   join. In `SELECT DISTINCT ?b { ?a :city ?c . ?b :city ?c
//!   }`, the second pattern then runs once for each city.

use crate::Result;
use crate::context::Cx;
use crate::context::experience::JoinId;
use crate::limits::memory::Held;
use crate::plan::JoinCursor;
use crate::rows::batch::{Batch, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::keys::KeySet;
use foldhash::HashMap;

/// A semi-join takes about as long for a row as listing so many matches does.
pub const TESTED_FANOUT: usize = 8;
/// Finding a repeated row takes about as long as listing so many matches does.
const REPEATED_FANOUT: usize = 2;
/// Any step may list this fraction of a full batch.
const FREE_DIVISOR: usize = 32;

/// The input of a step that may be given up.
pub struct Watched {
    pub batch: Batch,
    /// The steps that were pending, with the watched ones.
    pub pending: Bits,
    pub remedy: Remedy,
    /// The rows or facts that the step may still list.
    allowance: usize,
}

/// The better way for a step that multiplies rows.
pub enum Remedy {
    /// A semi-join with these steps, and then with the others.
    SemiJoin { first: Bits, others: Bits },
    /// The same step without repeated rows.
    Distinct,
}

impl Remedy {
    /// The remedy for the `first` steps at a place; none if all their rows are needed.
    pub fn at(place: JoinCursor<'_, '_>, first: &Bits, batch: &Batch) -> Option<Remedy> {
        let JoinCursor { join, chosen, pending, bound, .. } = place;
        if join.steps[chosen].is_expression() {
            return None;
        }
        if let Some(tested) = place.only_tested(first) {
            // This is the whole pattern of ASK, which ends at its first row.
            let is_whole_query = batch.is_sole && batch.is_unit() && tested == *pending;
            return (!is_whole_query)
                .then(|| Remedy::SemiJoin { first: first.clone(), others: &tested - first });
        }
        (join.has_lost_variable(pending, bound) && batch.len > 1).then_some(Remedy::Distinct)
    }
}

impl Watched {
    pub fn new(cx: Cx<'_>, batch: Batch, pending: Bits, remedy: Remedy) -> Watched {
        let fanout =
            if matches!(remedy, Remedy::Distinct) { REPEATED_FANOUT } else { TESTED_FANOUT };
        Watched {
            allowance: fanout * batch.len + cx.full_rows() / FREE_DIVISOR,
            batch,
            pending,
            remedy,
        }
    }

    /// Counts what the step has listed. Returns whether that is too much by now.
    pub fn is_exceeded_by(&mut self, rows: usize) -> bool {
        let is_exceeded = rows > self.allowance;
        self.allowance = self.allowance.saturating_sub(rows);
        is_exceeded
    }
}

/// The rows that have passed those points of a join at which repeated ones are dropped.
pub struct Seen<'a> {
    cx: Cx<'a>,
    join: JoinId,
    /// By the pending steps and the bound variables.
    points: HashMap<(Bits, Bits), KeySet>,
    held: Held,
}

impl<'a> Seen<'a> {
    pub fn new(cx: Cx<'a>, join: JoinId) -> Seen<'a> {
        Seen {
            cx,
            join,
            points: HashMap::default(),
            held: cx.resources.shortcuts.hold("its distinct rows"),
        }
    }

    pub fn drops_at(&self, pending: &Bits, bound: &Bits) -> bool {
        !self.points.is_empty()
            && self.points.contains_key(&(pending.clone(), bound.without(WEIGHT)))
    }

    /// The rows of a batch that have not passed its point yet. Without memory to spare, earlier
    /// rows are forgotten.
    pub fn unseen(&mut self, pending: &Bits, batch: &Batch) -> Result<Batch> {
        if !self.held.memory().can_spare(batch.bytes() + batch.len * KeySet::ROW_BYTES) {
            self.forget()?;
        }
        let vars = batch.vars().without(WEIGHT);
        let unseen = self
            .points
            .entry((pending.clone(), vars.clone()))
            .or_insert_with(|| KeySet::new(&vars))
            .unseen(batch);
        if 2 * unseen.len <= batch.len {
            self.cx.experience().note_repeats(self.join);
        }

        let bytes = self.points.values().map(KeySet::bytes).sum::<usize>();
        if self.held.memory().can_spare(bytes) {
            self.held.resize(bytes)?;
        } else {
            self.forget()?;
        }
        Ok(unseen)
    }

    pub fn forget(&mut self) -> Result<()> {
        self.points.values_mut().for_each(|keys| *keys = KeySet::new(keys.vars()));
        self.held.resize(0)
    }
}
