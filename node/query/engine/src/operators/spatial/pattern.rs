//! A triple pattern whose objects a spatial index may propose.

use super::vicinity::Area;
use super::{Candidates, Vicinity, candidates, objects_max};
use crate::context::Cx;
use crate::context::table::Table;
use crate::plan::Triple;
use crate::plan::cost::{Cost, call_work, key_work};
use crate::plan::print::Printer;
use crate::plan::provider::RowProvider;
use crate::rows::batch::{Batch, Rows, Var};
use crate::rows::bits::Bits;
use crate::{QueryError, Result};
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_wire::TermId;
use beam_wire::message::spatial::{WINDOWS_MAX, Window};
use futures::TryStreamExt;
use std::any::Any;
use std::sync::{Arc, OnceLock};

/// The windows of the first search of a batch. While searches return little, each has so many times
/// as many.
const WINDOWS_GROWTH: usize = 8;
/// The work of searching one window, and of finding the facts of one object, in keys of a look-up.
const WINDOW_KEYS: f64 = 2.0;
const OBJECT_KEYS: f64 = 0.25;
/// A scan is quicker than a window with more than this fraction of the facts.
const FRACTION_MAX: f64 = 0.75;

/// A provider of all rows of a pattern that may pass some filters.
pub struct SpatialPattern {
    pub triple: Triple,
    pub predicate: TermId,
    /// The object of the pattern.
    pub shape: Var,
    /// The shape must be in each of these.
    pub vicinities: Vec<Arc<Vicinity>>,
    /// The result of its [survey](super::survey).
    has_failing: OnceLock<bool>,
}

type Out = TryStreamEmitter<Batch, QueryError>;

impl RowProvider for SpatialPattern {
    fn cost(&self, cx: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        let Some((vicinity, objects)) = self.best_vicinity(cx, bound) else {
            return self.triple.cost(cx, bound, rows);
        };
        let windows = if vicinity.inputs().is_empty() { 1.0 } else { rows };
        let searches = key_work(cx.setup.site) * windows * (WINDOW_KEYS + OBJECT_KEYS * objects);
        Cost { rows: rows * objects, work: call_work(cx.setup.site) + searches + rows * objects }
    }

    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        printer.pattern(&self.triple)
    }

    fn expected_access(&self, cx: Cx<'_>, bound: &Bits) -> Option<&'static str> {
        self.best_vicinity(cx, bound).map(|_| super::ACCESS)
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let keys = input.keys();
        let Some((vicinity, _)) = self.best_vicinity(cx, input.on()) else {
            return self.facts(cx, keys);
        };
        Box::pin(try_fn_stream(move |out| async move {
            for some in keys.chunks(WINDOWS_MAX) {
                let areas = vicinity.areas(cx, &some).await?;
                let (mut searched, mut windows, mut scanned) = (Vec::new(), Vec::new(), Vec::new());
                for (row, area) in (0..).zip(areas) {
                    match area {
                        Area::Nothing => {}
                        Area::Everything => scanned.push(row),
                        Area::Window(window) => {
                            searched.push(row);
                            windows.push(window);
                        }
                    }
                }
                if windows.iter().any(|window| !window.has_boxless) {
                    let has_failing = match self.has_failing.get() {
                        Some(known) => *known,
                        None => Box::pin(self.survey(cx)).await?,
                    };
                    self.has_failing.get_or_init(|| has_failing);
                    windows.iter_mut().for_each(|window| window.has_boxless |= has_failing);
                }
                let unserved = self.search(cx, &some.gather(&searched), &windows, &out).await?;
                scanned.extend(unserved.into_iter().map(|position| searched[position]));
                self.emit_facts(cx, some.gather(&scanned), &out).await?;
            }
            Ok(())
        }))
    }

    fn scanned(&self, cx: Cx<'_>, bound: &Bits) -> Option<&Triple> {
        self.best_vicinity(cx, bound).is_none().then_some(&self.triple)
    }
}

impl SpatialPattern {
    pub fn new(
        triple: Triple,
        predicate: TermId,
        shape: Var,
        vicinities: Vec<Arc<Vicinity>>,
    ) -> SpatialPattern {
        SpatialPattern { triple, predicate, shape, vicinities, has_failing: OnceLock::new() }
    }

    /// A provider, if it searches a spatial index.
    pub fn of(provider: &dyn RowProvider) -> Option<&SpatialPattern> {
        (provider as &dyn Any).downcast_ref()
    }

    /// The same, so that further filters can narrow it.
    pub fn of_mut(provider: &mut dyn RowProvider) -> Option<&mut SpatialPattern> {
        (provider as &mut dyn Any).downcast_mut()
    }

    /// The same pattern with only the vicinities that need no other variable.
    pub fn standalone(&self) -> SpatialPattern {
        let vicinities = self
            .vicinities
            .iter()
            .filter(|vicinity| vicinity.inputs().is_empty())
            .cloned()
            .collect();
        SpatialPattern::new(self.triple.clone(), self.predicate, self.shape, vicinities)
    }

    /// The vicinity with the fewest objects, and their number; none if the pattern is better read
    /// without the index.
    fn best_vicinity(&self, cx: Cx<'_>, bound: &Bits) -> Option<(&Vicinity, f64)> {
        if self.triple.slots[0].is_given(bound) || bound.contains(self.shape) {
            return None;
        }
        let facts = self.triple.facts(cx);
        let ready = self.vicinities.iter().filter(|vicinity| vicinity.inputs().is_subset(bound));
        let expected = ready.filter_map(|vicinity| Some((&**vicinity, vicinity.expected(facts)?)));
        let best = expected.min_by(|a, b| a.1.total_cmp(&b.1));
        let most = (FRACTION_MAX * facts).max(cx.few_rows()).min(objects_max(cx) as f64);
        best.filter(|(_, objects)| *objects <= most)
    }

    /// Emits the rows for keys that each have a window. Returns the positions of the keys that the
    /// index cannot serve.
    async fn search(
        &self,
        cx: Cx<'_>,
        keys: &Batch,
        windows: &[Window],
        out: &Out,
    ) -> Result<Vec<usize>> {
        let mut held = cx.resources.memory.hold("the candidates of a spatial index");
        let mut unserved = Vec::new();
        let mut pairs = Batch::default();
        let (mut next, mut at_once) = (0, WINDOWS_GROWTH);
        while next < windows.len() {
            let some = next..windows.len().min(next + at_once);
            match candidates(cx, self.predicate, &windows[some.clone()], &mut held).await? {
                Candidates::Found(found) => {
                    cx.note(super::ACCESS);
                    if found.iter().map(Vec::len).sum::<usize>() * 2 * WINDOWS_GROWTH
                        < objects_max(cx)
                    {
                        at_once *= WINDOWS_GROWTH;
                    }
                    for (key, objects) in some.clone().zip(found) {
                        for part in objects.chunks(cx.setup.batch_rows) {
                            if pairs.len + part.len() > cx.setup.batch_rows {
                                self.emit_facts(cx, std::mem::take(&mut pairs), out).await?;
                            }
                            pairs.append(
                                keys.gather(&vec![key as u32; part.len()])
                                    .with(self.shape, part.to_vec()),
                            );
                        }
                    }
                }
                Candidates::TooMany if some.len() > 1 => {
                    at_once = some.len() / 2;
                    continue;
                }
                Candidates::TooMany => unserved.push(next),
                Candidates::Unready => {
                    unserved.extend(next..windows.len());
                    break;
                }
            }
            next = some.end;
            at_once = at_once.min(WINDOWS_MAX);
        }
        self.emit_facts(cx, pairs, out).await?;
        Ok(unserved)
    }

    async fn emit_facts(&self, cx: Cx<'_>, keys: Batch, out: &Out) -> Result<()> {
        if keys.len > 0 {
            let mut rows = self.facts(cx, keys);
            while let Some(batch) = rows.try_next().await? {
                out.emit(batch).await;
            }
        }
        Ok(())
    }

    /// Joins rows with the pattern.
    fn facts<'a>(&'a self, cx: Cx<'a>, rows: Batch) -> Rows<'a> {
        let needed = &rows.vars() | &self.triple.vars();
        self.triple.join(cx, rows, needed)
    }
}
