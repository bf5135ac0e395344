//! Searches windows in the spatial index of a view.
//!
//! The index only proposes. It knows no versions and no graphs, so the caller reads the facts of
//! each object, and tests its geometry.

use super::ViewData;
use beam_engine::{Proposed, WindowObjects};
use beam_geo::{Bounds, BoxTree};
use beam_store::{BoxParts, Group, Layer, StorageError, Summary};
use beam_wire::message::spatial::Window;
use beam_wire::{Range, Space, TermId};

type Result<T> = std::result::Result<T, StorageError>;

/// A search pauses after so many steps, which take about a millisecond. A step is the test of one
/// box.
const PAUSE_STEPS: usize = 512 << 10;
/// The steps of searching one box in a tree.
const SEARCH_STEPS: usize = 256;
/// The steps of reading an object of a part from its file, or of returning it by its id.
const OBJECT_STEPS: usize = 8;
/// The steps of returning an object by its term.
const TERM_STEPS: usize = 64;

/// How the objects of a search are named.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Naming {
    /// By their ids in the numbering of the view, if they have any.
    Ids,
    /// By their terms, for another node.
    Terms,
}

/// How much of a part a window has.
enum Overlap {
    Nothing,
    Some,
    All,
}

/// Counts the work of a search.
#[derive(Default)]
struct Steps(usize);

impl Steps {
    async fn add(&mut self, steps: usize) {
        self.0 += steps;
        if self.0 >= PAUSE_STEPS {
            self.0 = 0;
            tokio::task::yield_now().await;
        }
    }
}

impl ViewData {
    /// About how many objects of a predicate in the view's range each window has; none if the index
    /// is not built.
    pub async fn count_windows(
        &self,
        predicate: TermId,
        windows: &[Window],
    ) -> super::Result<Option<Vec<u64>>> {
        self.checked(self.counts_of(predicate, windows).await)
    }

    /// At least the objects of a predicate in the view's range that each window has.
    pub async fn search_windows(
        &self,
        predicate: TermId,
        windows: &[Window],
        limit: usize,
        naming: Naming,
    ) -> super::Result<Proposed> {
        self.checked(self.objects_of(predicate, windows, limit, naming).await)
    }

    async fn counts_of(&self, predicate: TermId, windows: &[Window]) -> Result<Option<Vec<u64>>> {
        let Some(layers) = self.snapshot.box_parts(predicate, self.at.index, &self.control).await?
        else {
            return Ok(None);
        };
        let mut counts = vec![0; windows.len()];
        let mut steps = Steps::default();
        for (parts, number, summary) in each_part(&layers) {
            let mut part = Part { parts, number, tree: None };
            for (window, count) in windows.iter().zip(&mut counts) {
                match overlap(window, summary) {
                    Overlap::Nothing => {}
                    Overlap::All => *count += summary.objects as usize,
                    Overlap::Some => {
                        for_each_run(part.tree(&mut steps)?, window, &mut steps, |run| {
                            *count += run.len()
                        })
                    }
                }
                steps.add(1 + window.boxes.len()).await;
            }
        }

        let width = |range: &Range| range.last.0.saturating_sub(range.first.0) as f64 + 1.0;
        let held = || self.service.held.ranges(Space::Object).iter().map(width).sum::<f64>();
        let share = self.range.map_or(1.0, |range| width(&range) / held());
        let frequent = self.frequent_objects_of(predicate).len() as u64;
        Ok(Some(
            counts
                .into_iter()
                .map(|count| (count as f64 * share).ceil() as u64 + frequent)
                .collect(),
        ))
    }

    async fn objects_of(
        &self,
        predicate: TermId,
        windows: &[Window],
        limit: usize,
        naming: Naming,
    ) -> Result<Proposed> {
        let Some(layers) = self.snapshot.box_parts(predicate, self.at.index, &self.control).await?
        else {
            return Ok(Proposed::Unready);
        };
        let others = self.frequent_objects_of(predicate);
        let mut total = others.len() * windows.len();
        if total > limit {
            return Ok(Proposed::TooMany);
        }

        let mut all = vec![WindowObjects { numbered: Vec::new(), others }; windows.len()];
        let mut steps = Steps::default();
        let mut locals = Vec::new();
        for (parts, number, summary) in each_part(&layers) {
            let mut part = Part { parts, number, tree: None };
            for (window, objects) in windows.iter().zip(&mut all) {
                locals.clear();
                match overlap(window, summary) {
                    Overlap::Nothing => {}
                    Overlap::All => locals.extend_from_slice(part.tree(&mut steps)?.values()),
                    Overlap::Some => {
                        for_each_run(part.tree(&mut steps)?, window, &mut steps, |run| {
                            locals.extend_from_slice(run)
                        })
                    }
                }
                if !locals.is_empty() {
                    total +=
                        self.add_objects(parts.layer, &mut locals, naming, objects, &mut steps)?;
                }
                if total > limit {
                    return Ok(Proposed::TooMany);
                }
                steps.add(1 + window.boxes.len()).await;
            }
        }
        Ok(Proposed::Objects(all))
    }

    /// The objects of a predicate that the index may lack, because the object space lacks their
    /// facts at all versions.
    fn frequent_objects_of(&self, predicate: TermId) -> Vec<TermId> {
        let pairs = self.frequent().pairs().iter().filter(|[_, own]| *own == predicate);
        pairs.map(|[object, _]| *object).filter(|object| self.has_object(object)).collect()
    }

    fn has_object(&self, object: &TermId) -> bool {
        self.range.is_none_or(|range| range.contains(object.point()))
    }

    /// Adds those of some local ids of a layer that are in the range, and returns their number.
    fn add_objects(
        &self,
        layer: &Layer,
        locals: &mut [u32],
        naming: Naming,
        objects: &mut WindowObjects,
        steps: &mut Steps,
    ) -> Result<usize> {
        let position = self
            .numbering
            .position(layer)
            .filter(|_| naming == Naming::Ids && self.range.is_none());
        if let Some(position) = position {
            self.numbering.translate(position, locals)?;
            objects.numbered.extend_from_slice(locals);
            steps.0 += locals.len() * if position == 0 { OBJECT_STEPS } else { TERM_STEPS };
            return Ok(locals.len());
        }

        let before = objects.others.len();
        objects.others.extend(
            layer.segment().term_ids(locals)?.into_iter().filter(|object| self.has_object(object)),
        );
        steps.0 += locals.len() * TERM_STEPS;
        Ok(objects.others.len() - before)
    }
}

/// Each part with the index of its layer, and with its number in that.
fn each_part<'a>(layers: &'a [BoxParts<'a>]) -> Vec<(&'a BoxParts<'a>, usize, &'a Summary)> {
    let mut all = Vec::with_capacity(layers.iter().map(|parts| parts.summaries().len()).sum());
    for parts in layers {
        all.extend(
            parts.summaries().iter().enumerate().map(|(number, summary)| (parts, number, summary)),
        );
    }
    all
}

/// A part whose tree is opened when the first window needs it.
struct Part<'a> {
    parts: &'a BoxParts<'a>,
    number: usize,
    tree: Option<std::sync::Arc<BoxTree>>,
}

impl Part<'_> {
    fn tree(&mut self, steps: &mut Steps) -> Result<&BoxTree> {
        let tree = match self.tree.take() {
            Some(tree) => tree,
            None => {
                let opened = self.parts.open(self.number)?;
                steps.0 +=
                    if opened.was_read { opened.tree.values().len() * OBJECT_STEPS } else { 0 };
                opened.tree
            }
        };
        Ok(self.tree.insert(tree))
    }
}

fn overlap(window: &Window, summary: &Summary) -> Overlap {
    let bounds = Bounds::from_bits(summary.bounds);
    let boxes = || window.boxes.iter().copied().map(Bounds::from_bits);
    match summary.group {
        Group::Boxless if !window.has_boxless => Overlap::Nothing,
        Group::Boxless | Group::Always => Overlap::All,
        Group::System(system) if system != window.system && !window.has_boxless => Overlap::Nothing,
        Group::System(system) if system != window.system => Overlap::All,
        Group::System(_) if !boxes().any(|own| own.meets(&bounds)) => Overlap::Nothing,
        Group::System(_) if boxes().any(|own| own.contains(&bounds)) => Overlap::All,
        Group::System(_) => Overlap::Some,
    }
}

/// Calls `found` with the values that meet any box of a window, each once.
fn for_each_run(tree: &BoxTree, window: &Window, steps: &mut Steps, mut found: impl FnMut(&[u32])) {
    let mut runs = Vec::new();
    for bits in &window.boxes {
        tree.search_runs(&Bounds::from_bits(*bits), |run| runs.push(run));
    }
    steps.0 += window.boxes.len() * SEARCH_STEPS + runs.len() * OBJECT_STEPS;

    runs.sort_by_key(|run| run.start);
    let mut end = 0;
    for run in runs {
        if run.end > end {
            found(&tree.values()[run.start.max(end)..run.end]);
            end = run.end;
        }
    }
}
