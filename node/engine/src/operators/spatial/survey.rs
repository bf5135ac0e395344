//! Notes the objects of a pattern that no window in degrees can find: those that are no geometries,
//! or have no place on the earth.

use super::vicinity::{Area, areas_around};
use super::{Candidates, SpatialPattern, candidates};
use crate::Result;
use crate::context::Cx;
use crate::plan::expression::Anchor;
use crate::rows::batch::Batch;
use crate::rows::bits::Bits;
use beam_wire::message::spatial::Window;
use futures::TryStreamExt;

impl SpatialPattern {
    /// Reads the facts of these objects as the caller sees them, so the notice shows nothing that
    /// is deleted or hidden.
    pub(super) async fn survey(&self, cx: Cx<'_>) -> Result<()> {
        let Some(unusable) = &cx.options.limits.resources.unusable else { return Ok(()) };
        let mut held = cx.resources.memory.hold("the candidates of a spatial index");
        let others = Window { system: 0, boxes: Vec::new(), has_boxless: true };
        match candidates(cx, self.predicate, &[others], &mut held).await? {
            Candidates::Found(found) => {
                for objects in found.iter().flat_map(|objects| objects.chunks(cx.setup.batch_rows))
                {
                    self.note_objects(
                        cx,
                        Batch::of(objects.len()).with(self.shape, objects.to_vec()),
                        || false,
                    )
                    .await?;
                }
                Ok(())
            }
            // A scan soon meets one of so many.
            Candidates::TooMany => {
                self.note_objects(cx, Batch::of(1), || unusable.notice().is_some()).await
            }
            // The pattern is scanned, and the filter meets them all.
            Candidates::Unready => Ok(()),
        }
    }

    async fn note_objects(
        &self,
        cx: Cx<'_>,
        keys: Batch,
        is_enough: impl Fn() -> bool + Send,
    ) -> Result<()> {
        let mut facts = self.triple.join(cx, keys, Bits::from_iter([self.shape]));
        while !is_enough()
            && let Some(batch) = facts.try_next().await?
        {
            let shapes = Anchor::Variable(self.shape);
            areas_around(cx, &shapes, &batch, |_, geometry, budget| {
                geometry.in_degrees(budget).map(|_| Area::Nothing)
            })
            .await?;
        }
        Ok(())
    }
}
