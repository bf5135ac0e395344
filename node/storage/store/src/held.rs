//! The ranges that a view holds.

use beam_wire::message::request::FragmentRequest;
use beam_wire::message::view::Served;
use beam_wire::{Point, Range, Space};

/// The ranges of each space that a view holds.
#[derive(Clone, Debug)]
pub struct HeldRanges {
    ranges: [Vec<Range>; 3],
}

impl HeldRanges {
    /// Merges ranges that touch or overlap.
    pub fn new(serves: &[Served]) -> HeldRanges {
        let ranges = Space::ALL.map(|space| {
            let mut ranges: Vec<Range> =
                serves.iter().filter(|s| s.space == space).map(|s| s.range).collect();
            ranges.sort_unstable();
            let mut merged: Vec<Range> = Vec::new();
            for range in ranges {
                match merged.last_mut() {
                    Some(last) if range.first.0 <= last.last.0.saturating_add(1) => {
                        last.last = last.last.max(range.last)
                    }
                    _ => merged.push(range),
                }
            }
            merged
        });
        HeldRanges { ranges }
    }

    /// The ranges of a space: disjoint, ascending.
    pub fn ranges(&self, space: Space) -> &[Range] {
        &self.ranges[space as usize]
    }

    /// The number of points in all spaces together.
    pub fn size(&self) -> f64 {
        self.ranges.iter().flatten().map(|range| (range.last.0 - range.first.0) as f64 + 1.0).sum()
    }

    /// Whether the view holds a point.
    pub fn contains(&self, space: Space, point: Point) -> bool {
        self.ranges(space).iter().any(|range| range.contains(point))
    }

    /// Whether the view holds every point of a range.
    pub fn covers(&self, space: Space, range: &Range) -> bool {
        self.ranges(space).iter().any(|held| held.first <= range.first && range.last <= held.last)
    }

    /// Whether the view can answer a fragment: it holds the range, or exactly the ranges that the
    /// fragment lists.
    pub fn fits(&self, request: &FragmentRequest) -> bool {
        let fits_in = |space: &Space| {
            let listed =
                request.options.ranges.iter().map(|range| Served { space: *space, range: *range });
            match Vec::from_iter(listed) {
                listed if listed.is_empty() => self.covers(*space, &request.range),
                listed => HeldRanges::new(&listed).ranges(*space) == self.ranges(*space),
            }
        };
        request.spaces().iter().all(fits_in)
    }

    /// Whether the view holds every fact. The object space does not count, because it may lack
    /// frequent objects.
    pub fn has_all_facts(&self) -> bool {
        self.covers(Space::Subject, &Range::ALL)
    }

    /// Whether the view holds the same points in all spaces, and not all points.
    pub fn is_one_of_several(&self) -> bool {
        !self.has_all_facts()
            && self.ranges.iter().all(|ranges| ranges == self.ranges(Space::Subject))
    }

    /// Whether the view must keep a term for ever, because it would not notice when the last fact
    /// with it is gone.
    ///
    /// Facts are placed by their subjects and objects. So a view has all facts with a term if it
    /// holds the term's point in both of these spaces, unless the term is a predicate or a graph.
    pub fn must_pin(&self, point: Point, is_predicate_or_graph: bool) -> bool {
        let has_its_facts =
            || self.contains(Space::Subject, point) && self.contains(Space::Object, point);
        !self.has_all_facts() && (is_predicate_or_graph || !has_its_facts())
    }
}
