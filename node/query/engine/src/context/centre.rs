//! The node around which a fragment makes its rows.

use crate::rows::batch::{Batch, Var};
use crate::rows::ids::Id;

/// The centre of a fragment with incoming patterns.
pub struct Centre {
    /// The name of its variable.
    pub name: String,
    /// The frequent objects for which the view lacks facts of these patterns, ascending.
    pub left_out: Vec<Id>,
}

impl Centre {
    pub fn without_left_out(&self, batch: Batch, var: Var) -> Batch {
        let centres = batch.column(var).into_owned();
        batch.filter(|row| self.left_out.binary_search(&centres[row]).is_err())
    }
}
