//! What groups, DISTINCT and top rows do for each batch by itself, on the thread that has found it.

use super::parallel::Stage;
use super::parallel::division::{SLOW_ROW_WEIGHT, trial_rows};
use crate::context::Cx;
use crate::plan::{Group, Modifier, Sort};
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use crate::rows::keys::KeySet;
use futures::stream::{self, StreamExt};

/// The top rows are chosen of each batch if they are at most this fraction of a full one.
const TOP_ONE_IN: usize = 16;
/// Fewer rows say nothing about how often keys repeat.
const SAMPLE_MIN: usize = 4;

/// A stage that returns fewer rows, from which its operator gets the same result.
#[derive(Clone, Copy)]
pub enum Reduction<'a> {
    Groups(&'a Group),
    Distinct(&'a Bits),
    Top(&'a Sort),
}

impl<'a> Reduction<'a> {
    /// Returns the reduction for a modifier, or none if the modifier does all its work by itself.
    pub fn of(cx: Cx<'_>, modifier: &'a Modifier) -> Option<Reduction<'a>> {
        if !cx.divides() {
            return None;
        }
        match modifier {
            Modifier::Group(group) => {
                // The sample depends on where batches end, and a replica must return the same one.
                (!group.is_volatile() && (group.only_counts() || !cx.options.repeatable))
                    .then_some(Reduction::Groups(group))
            }
            Modifier::Distinct { vars, .. } => Some(Reduction::Distinct(vars)),
            Modifier::Sort(sort) => {
                let has_few =
                    sort.limit <= cx.full_rows().div_ceil(TOP_ONE_IN) && !sort.keys.is_empty();
                (has_few && !cx.options.repeatable && !cx.setup.site.lacks_terms())
                    .then_some(Reduction::Top(sort))
            }
            _ => None,
        }
    }
}

impl Stage for Reduction<'_> {
    type Output = Batch;

    fn row_weight(self) -> usize {
        match self {
            Reduction::Groups(group) if group.arguments().any(|argument| argument.is_slow()) => {
                SLOW_ROW_WEIGHT
            }
            Reduction::Groups(group) => 1 + 2 * group.arguments().count().min(3),
            Reduction::Distinct(_) => 1,
            Reduction::Top(_) => 4,
        }
    }

    fn run<'m>(self, cx: Cx<'m>, batch: Batch) -> Rows<'m>
    where
        Self: 'm,
    {
        // A morsel of costly rows is small, and must still show whether its query has few groups.
        let is_sample = cx.is_on_trial() && batch.len as f64 >= cx.few_rows();
        if batch.len * self.row_weight() < trial_rows(cx) && !is_sample {
            return stream::iter([Ok(batch)]).boxed();
        }
        let reducing = async move {
            cx.work(batch.len / 2).await;
            match self {
                Reduction::Groups(group) => group.reduce(cx, batch).await,
                Reduction::Distinct(vars) if keys_repeat(cx, &batch, vars) => {
                    Ok(KeySet::new(vars).unseen(&batch))
                }
                Reduction::Top(sort) if batch.len > 2 * sort.limit => {
                    sort.first_rows(cx, batch).await
                }
                Reduction::Distinct(_) | Reduction::Top(_) => Ok(batch),
            }
        };
        stream::once(reducing).boxed()
    }
}

/// Whether a batch would shrink to half if its rows with equal keys became one, judging by its
/// first rows.
pub fn keys_repeat(cx: Cx<'_>, batch: &Batch, keys: &Bits) -> bool {
    let sampled = batch.len.min(trial_rows(cx).max(SAMPLE_MIN));
    let sample = batch.gather_only(&Vec::from_iter(0..sampled as u32), keys);
    2 * KeySet::new(keys).insert(&sample).firsts.len() <= sampled
}
