//! A position of a pattern: a variable or a constant.

use super::batch::{Batch, Var};
use super::bits::Bits;
use super::ids::{Id, Ids};
use crate::Result;
use beam_wire::TermId;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Slot {
    Var(Var),
    Constant(Id),
}

impl Slot {
    /// The term of a constant.
    pub fn term_id(self, ids: &Ids<'_>) -> Result<Option<TermId>> {
        if let Slot::Constant(id) = self { ids.term_id(id).map(Some) } else { Ok(None) }
    }

    pub fn var(self) -> Option<Var> {
        if let Slot::Var(var) = self { Some(var) } else { None }
    }

    pub fn is_given(self, bound: &Bits) -> bool {
        self.var().is_none_or(|var| bound.contains(var))
    }

    pub fn column(self, batch: &Batch) -> Vec<Id> {
        match self {
            Slot::Var(var) => batch.column(var).into_owned(),
            Slot::Constant(id) => vec![id; batch.len],
        }
    }

    /// Binds slots to columns of terms, and drops the rows in which a slot has another value
    /// already.
    pub fn bind_all(mut batch: Batch, columns: impl IntoIterator<Item = (Slot, Vec<Id>)>) -> Batch {
        let mut compared = Vec::new();
        for (slot, column) in columns {
            match slot {
                Slot::Var(var) if batch.get(var).is_none() => batch = batch.with(var, column),
                _ => compared.push((slot.column(&batch), column)),
            }
        }
        if compared.is_empty() {
            batch
        } else {
            batch.filter(|row| compared.iter().all(|(a, b)| a[row] == b[row]))
        }
    }
}
