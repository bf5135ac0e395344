//! ORDER BY a distance with LIMIT: the join runs for the geometries in growing circles, until the
//! last wanted row is within the circle.
//!
//! The centre is a constant, or comes from steps of the join that have few rows. Rows without a
//! distance sort first, so each circle also has the objects that cannot be measured. If the circles
//! have cost as much as the whole join would, the whole join runs.

use super::vicinity::{Area, ROUNDING, areas_around};
use super::{Candidates, candidates, number_of, objects_max};
use crate::Result;
use crate::context::Cx;
use crate::context::slices::terms_with;
use crate::context::streams::coalesce;
use crate::limits::tuning::LOCAL_KEY;
use crate::operators::Routing;
use crate::plan::nearest::Nearest;
use crate::plan::{Join, Modifier, Node, Sort};
use crate::rows::batch::{Batch, Rows, later};
use crate::rows::bits::Bits;
use crate::rows::ids::UNBOUND;
use crate::rows::keys::KeySet;
use beam_functions::Lent;
use beam_geo::Geometry;
use beam_wire::message::spatial::Window;
use futures::TryStreamExt;

/// With more centres, the whole join runs.
const CENTRES_MAX: usize = 16;
/// The radii for which objects are counted, in metres. The last one nearly spans the earth.
const RADII: [f64; 11] = [16.0, 64.0, 256.0, 1e3, 4e3, 16e3, 64e3, 256e3, 1e6, 4e6, 16e6];
/// The first circle should have so many objects for each wanted row, and each further one so many
/// times those before.
const GROWTH: usize = 3;

/// One run of a [`Nearest`].
struct Circles<'a> {
    cx: Cx<'a>,
    plan: &'a Nearest,
    join: &'a Join,
    sort: &'a Sort,
    /// The variables of a DISTINCT between the join and the sort.
    distinct: Option<&'a Bits>,
    /// How many objects may be tried.
    budget: usize,
}

impl Nearest {
    /// Rows of a node, among which are its first ones. None if no index serves the modifier.
    pub fn scan<'a>(
        cx: Cx<'a>,
        input: &'a Node,
        modifier: &'a Modifier,
        needed: &Bits,
    ) -> Option<Rows<'a>> {
        let circles = Circles::of(cx, input, modifier)?;
        let needed = needed.clone();
        Some(later(async move {
            Ok(match Box::pin(circles.first_rows(&needed)).await? {
                Some(rows) => rows.into_rows(cx),
                None => input.run(cx, Batch::of(1), &needed),
            })
        }))
    }

    /// Whether [`Nearest::scan`] reads the input of a modifier.
    pub fn is_chosen(cx: Cx<'_>, input: &Node, modifier: &Modifier) -> bool {
        Circles::of(cx, input, modifier).is_some()
    }

    /// A lower bound of the rows that the steps of the centre begin with.
    fn centres(&self, cx: Cx<'_>, join: &Join) -> f64 {
        let steps =
            self.centre_steps.iter().map(|i| &join.steps[i]).filter(|step| step.needs.is_empty());
        steps
            .map(|step| step.cost(cx, &Bits::default(), 1.0).rows)
            .min_by(f64::total_cmp)
            .unwrap_or(1.0)
    }
}

impl<'a> Circles<'a> {
    fn of(cx: Cx<'a>, input: &'a Node, modifier: &'a Modifier) -> Option<Circles<'a>> {
        let Modifier::Sort(sort) = modifier else { return None };
        let (join, distinct) = input.join_below_distinct()?;
        let plans = join.nearest.iter().map(|plan| (plan, plan.centres(cx, join)));
        let (plan, centres) = plans.min_by(|a, b| a.1.total_cmp(&b.1))?;
        let whole = input.cost(cx, &Bits::default(), 1.0);
        let budget = ((whole.work / LOCAL_KEY + whole.rows) as usize).min(objects_max(cx));
        let pays = centres <= CENTRES_MAX as f64 && (1..=budget / GROWTH).contains(&sort.limit);
        pays.then_some(Circles { cx, plan, join, sort, distinct, budget })
    }

    /// The first rows of the join, and perhaps some more. None if the whole join must run.
    async fn first_rows(&self, needed: &Bits) -> Result<Option<Batch>> {
        let Circles { cx, plan, sort, .. } = *self;
        let needed = self.distinct.unwrap_or(needed);
        let Some(centres) = self.centres(needed).await? else { return Ok(None) };

        let mut held = cx.resources.memory.hold("the candidates of a spatial index");
        let mut tried = vec![Vec::new(); centres.len];
        let mut first = Batch::default();
        let Some(mut radius) = self.radius_for(&centres, GROWTH * sort.limit, 0.0).await? else {
            return Ok(None);
        };
        loop {
            let Some(windows) = self.windows(&centres, &[radius]).await? else { return Ok(None) };
            let Candidates::Found(found) =
                candidates(cx, plan.predicate, &windows, &mut held).await?
            else {
                return Ok(None);
            };
            let objects: usize = found.iter().map(Vec::len).sum();
            if objects > self.budget {
                return Ok(None);
            }

            cx.note(super::ACCESS);
            for (centre, (all, tried)) in (0..).zip(found.into_iter().zip(&mut tried)) {
                let new = Vec::from_iter(
                    all.into_iter().filter(|object| tried.binary_search(object).is_err()),
                );
                for part in new.chunks(cx.setup.batch_rows) {
                    let pairs =
                        centres.gather(&vec![centre; part.len()]).with(plan.shape, part.to_vec());
                    first = self.add_rows(first, pairs, needed).await?;
                }
                tried.extend(new);
                tried.sort_unstable();
            }

            radius = match self.last_distance(&first).await? {
                Some(metres) if metres <= radius => return Ok(Some(first)),
                Some(metres) => metres,
                None => match self
                    .radius_for(&centres, GROWTH * objects.max(sort.limit), radius)
                    .await?
                {
                    Some(wider) => wider,
                    None => return Ok(None),
                },
            };
        }
    }

    /// The rows of the steps that bind the centre; none if they are many.
    async fn centres(&self, needed: &Bits) -> Result<Option<Batch>> {
        let Circles { cx, plan, join, .. } = *self;
        let needed = needed | &join.mentions;
        let mut rows =
            join.run_steps(cx, Batch::of(1), plan.centre_steps.clone(), &needed, Routing::Side);
        let mut centres = Batch::default();
        while let Some(batch) = rows.try_next().await? {
            if centres.len + batch.len > CENTRES_MAX {
                return Ok(None);
            }
            centres.append(batch);
        }
        let is_bound = plan.centre.var().is_none_or(|var| !centres.column(var).contains(&UNBOUND));
        // VALUES may bind a variable of the pattern in only some rows.
        let is_apart = !centres.vars().meets(&plan.triple.vars());
        Ok((centres.len > 0 && is_bound && is_apart).then_some(centres))
    }

    /// For each radius, the window of each centre. None if a centre has no distances.
    async fn windows(&self, centres: &Batch, radii: &[f64]) -> Result<Option<Vec<Window>>> {
        let rows = Vec::from_iter(radii.iter().flat_map(|_| 0..centres.len as u32));
        let within = |row: usize, centre: &Geometry, budget: &Lent<'_>| {
            Area::within(centre, radii[row / centres.len], budget)
        };
        let areas =
            areas_around(self.cx, &self.plan.centre, &centres.gather(&rows), within).await?;
        let window = |area| {
            if let Area::Window(own) = area {
                Some(Window { has_boxless: true, ..own })
            } else {
                None
            }
        };
        Ok(areas.into_iter().map(window).collect())
    }

    /// A radius of at least twice the last one, whose circles have about so many objects. None if
    /// there is none within the budget.
    async fn radius_for(&self, centres: &Batch, objects: usize, last: f64) -> Result<Option<f64>> {
        let radii = &RADII[RADII.partition_point(|radius| *radius < 2.0 * last)..];
        // A view counts only as far as it must, and an api node saves round trips.
        let at_once = if self.cx.setup.site.is_local() { 1 } else { RADII.len() };
        let mut least = 2.0 * last;
        for some in radii.chunks(at_once).take_while(|_| objects <= self.budget) {
            let Some(windows) = self.windows(centres, some).await? else { break };
            let Some(counts) = self.cx.data.count_in_windows(self.plan.predicate, &windows).await?
            else {
                break;
            };
            for (radius, counts) in some.iter().zip(counts.chunks(centres.len)) {
                let count = counts.iter().sum::<u64>() as f64;
                if count >= objects as f64 {
                    return Ok(Some(least.max(radius * (objects as f64 / count).sqrt())));
                }
                least = *radius;
            }
        }
        Ok(None)
    }

    /// Runs the join for pairs of a centre and an object, and keeps the first rows of those and of
    /// the earlier ones.
    async fn add_rows(&self, mut first: Batch, pairs: Batch, needed: &Bits) -> Result<Batch> {
        let Circles { cx, plan, join, sort, .. } = *self;
        let rest = (&join.all() - &plan.centre_steps).without(plan.position);
        let mut facts =
            coalesce(cx, plan.triple.join(cx, pairs, needed | &join.mentions), usize::MAX);
        while let Some(batch) = facts.try_next().await? {
            for part in batch.split(&join.mentions) {
                let mut rows = join.run_steps(cx, part, rest.clone(), needed, Routing::Side);
                while let Some(batch) = rows.try_next().await? {
                    first.append(batch);
                    if let Some(vars) = self.distinct {
                        first = KeySet::new(vars).unseen(&first);
                    }
                    first = sort.sorted(cx, &first, sort.limit).await?;
                }
            }
        }
        Ok(first)
    }

    /// The radius that has all rows up to the last wanted one; none if the rows are too few.
    async fn last_distance(&self, first: &Batch) -> Result<Option<f64>> {
        if first.len < self.sort.limit {
            return Ok(None);
        }
        let id = first.cell(self.sort.keys[0].0, self.sort.limit - 1);
        if id == UNBOUND {
            return Ok(Some(0.0));
        }
        let distance = terms_with(self.cx, vec![id]).await?.first().and_then(number_of);
        Ok(distance.map(|distance| self.plan.scale.metres_max(distance) * ROUNDING))
    }
}
