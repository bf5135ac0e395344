//! Looks at the objects of a pattern that no window in degrees can find: those that are no
//! geometries, or have no place on the earth.

use super::vicinity::{Area, areas_around};
use super::{Candidates, SpatialPattern, candidates};
use crate::Result;
use crate::context::Cx;
use crate::limits::unusable::Skipped;
use crate::plan::expression::Anchor;
use crate::rows::batch::Batch;
use crate::rows::bits::Bits;
use beam_wire::message::spatial::Window;
use futures::TryStreamExt;

impl SpatialPattern {
    /// Notes those that may be skipped, and returns whether there is another. The filter must then
    /// meet them, as it would without an index.
    ///
    /// Their facts are read as the caller sees them, so nothing counts that is deleted or hidden.
    pub(super) async fn survey(&self, cx: Cx<'_>) -> Result<bool> {
        let limits = &cx.options.limits;
        let skips_all = limits.settings.skipped == Skipped::All;
        let is_noted =
            || limits.resources.unusable.as_ref().is_none_or(|own| own.notice().is_some());
        if skips_all && limits.resources.unusable.is_none() {
            return Ok(false);
        }

        let mut held = cx.resources.memory.hold("the candidates of a spatial index");
        let others = Window { system: 0, boxes: Vec::new(), has_boxless: true };
        match candidates(cx, self.predicate, &[others], &mut held).await? {
            Candidates::Found(found) => {
                for objects in found.iter().flat_map(|objects| objects.chunks(cx.setup.batch_rows))
                {
                    let keys = Batch::of(objects.len()).with(self.shape, objects.to_vec());
                    if self.finds_failing(cx, keys, || false).await? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            // A scan soon meets one of so many.
            Candidates::TooMany => {
                self.finds_failing(cx, Batch::of(1), || skips_all && is_noted()).await
            }
            Candidates::Unready => Ok(true),
        }
    }

    async fn finds_failing(
        &self,
        cx: Cx<'_>,
        keys: Batch,
        is_enough: impl Fn() -> bool + Send,
    ) -> Result<bool> {
        let shapes = Anchor::Variable(self.shape);
        let mut facts = self.triple.join(cx, keys, Bits::from_iter([self.shape]));
        while !is_enough()
            && let Some(batch) = facts.try_next().await?
        {
            let areas = areas_around(cx, &shapes, &batch, |_, geometry, budget| {
                geometry.in_degrees(budget).map(|_| Area::Nothing)
            });
            if areas.await?.iter().any(|area| matches!(area, Area::Everything)) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
