//! Covers many boxes with a few. Starting with one group, it always makes the cut along an axis
//! that leaves out the most area.

use super::{Extent, NOWHERE, area, union};

/// Another window must leave out this share of the area that the windows have so far, to be worth a
/// search.
const GAIN_SHARE: f64 = 0.02;
/// Each side of a box counts as longer by this share of the whole, so that points in a row have an
/// area.
const PADDING_SHARE: f64 = 1e-4;

/// Boxes in the order of their best cut.
struct Group<'b> {
    boxes: &'b mut [Extent],
    extent: Extent,
    /// The number of boxes before the cut.
    cut: usize,
    /// The area that the cut leaves out.
    gain: f64,
}

/// At most `max` boxes that cover the given ones, whose extent is `all`.
pub fn group(boxes: &mut [Extent], all: Extent, max: usize) -> Vec<Extent> {
    let padding = (all[2] - all[0]).max(all[3] - all[1]) * PADDING_SHARE;
    let mut groups = vec![Group::new(boxes, padding)];
    while groups.len() < max {
        let covered: f64 = groups.iter().map(|group| area(group.extent, padding)).sum();
        let worthwhile =
            (0..groups.len()).filter(|group| groups[*group].gain > covered * GAIN_SHARE);
        let Some(best) = worthwhile.max_by(|a, b| groups[*a].gain.total_cmp(&groups[*b].gain))
        else {
            break;
        };

        let Group { boxes, cut, .. } = groups.swap_remove(best);
        let (first, second) = boxes.split_at_mut(cut);
        groups.extend([Group::new(first, padding), Group::new(second, padding)]);
    }
    groups.iter().map(|group| group.extent).collect()
}

impl<'b> Group<'b> {
    fn new(boxes: &'b mut [Extent], padding: f64) -> Group<'b> {
        let extent = boxes.iter().copied().fold(NOWHERE, union);
        let (mut best_axis, mut best_cut, mut least) = (0, 0, area(extent, padding));
        let mut areas_before = Vec::with_capacity(boxes.len());
        for axis in [1, 0] {
            sort(boxes, axis);
            areas_before.clear();
            let mut before = NOWHERE;
            for next in boxes.iter() {
                before = union(before, *next);
                areas_before.push(area(before, padding));
            }
            let mut after = NOWHERE;
            for cut in (1..boxes.len()).rev() {
                after = union(after, boxes[cut]);
                let both = areas_before[cut - 1] + area(after, padding);
                if both < least {
                    (best_axis, best_cut, least) = (axis, cut, both);
                }
            }
        }
        sort(boxes, best_axis);
        Group { boxes, extent, cut: best_cut, gain: area(extent, padding) - least }
    }
}

/// Sorts by the centres along an axis, and then along the other one.
fn sort(boxes: &mut [Extent], axis: usize) {
    let compare = |a: &Extent, b: &Extent, axis: usize| {
        (a[axis] + a[axis + 2]).total_cmp(&(b[axis] + b[axis + 2]))
    };
    boxes.sort_unstable_by(|a, b| compare(a, b, axis).then_with(|| compare(a, b, 1 - axis)));
}
