//! Bounding boxes, and a packed Hilbert R-tree of them (Kamel and Faloutsos, "On packing R-trees",
//! 1993).
//!
//! The boxes are sorted along a Hilbert curve through their centres. Each 16 neighbours get a
//! parent, and so on up to the root. A subtree is therefore a slice of the sorted boxes, and the
//! tree needs no pointers.

use std::ops::Range;

const CHILDREN_BITS: usize = 4;
const CHILDREN: usize = 1 << CHILDREN_BITS;
/// The four floats of a box and its value.
const ITEM_BYTES: usize = 20;
/// The boxes from which the extent of the curve is taken.
const SAMPLE: usize = 1024;

/// A closed box with sides along the axes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Bounds {
    /// The least x and y.
    pub min: [f32; 2],
    /// The greatest x and y.
    pub max: [f32; 2],
}

impl Bounds {
    /// The whole plane.
    pub const ALL: Bounds = Bounds { min: [f32::NEG_INFINITY; 2], max: [f32::INFINITY; 2] };

    /// The smallest box around the least x and y and the greatest x and y. A side that is too far,
    /// or no number, is at infinity.
    #[inline]
    pub fn around([min_x, min_y, max_x, max_y]: [f64; 4]) -> Bounds {
        Bounds {
            min: [round_down(min_x), round_down(min_y)],
            max: [-round_down(-max_x), -round_down(-max_y)],
        }
    }

    /// Whether two boxes have a point in common.
    #[inline]
    pub fn meets(&self, other: &Bounds) -> bool {
        (self.min[0] <= other.max[0])
            & (other.min[0] <= self.max[0])
            & (self.min[1] <= other.max[1])
            & (other.min[1] <= self.max[1])
    }

    /// Whether this box has all points of another one.
    #[inline]
    pub fn contains(&self, other: &Bounds) -> bool {
        (self.min[0] <= other.min[0])
            & (other.max[0] <= self.max[0])
            & (self.min[1] <= other.min[1])
            & (other.max[1] <= self.max[1])
    }

    /// The smallest box around two boxes.
    #[inline]
    pub fn union(&self, other: &Bounds) -> Bounds {
        Bounds {
            min: [self.min[0].min(other.min[0]), self.min[1].min(other.min[1])],
            max: [self.max[0].max(other.max[0]), self.max[1].max(other.max[1])],
        }
    }

    /// The bits of the least x and y and of the greatest x and y.
    pub fn to_bits(self) -> [u32; 4] {
        [self.min[0], self.min[1], self.max[0], self.max[1]].map(f32::to_bits)
    }

    /// The inverse of [`Bounds::to_bits`].
    pub fn from_bits(bits: [u32; 4]) -> Bounds {
        let [min_x, min_y, max_x, max_y] = bits.map(f32::from_bits);
        Bounds { min: [min_x, min_y], max: [max_x, max_y] }
    }

    fn centre(&self, axis: usize) -> f64 {
        let finite = |side: f32| f64::from(side.clamp(f32::MIN, f32::MAX));
        (finite(self.min[axis]) + finite(self.max[axis])) / 2.0
    }
}

#[inline]
fn round_down(value: f64) -> f32 {
    let nearest = value as f32;
    if value.is_nan() {
        f32::NEG_INFINITY
    } else if f64::from(nearest) > value {
        nearest.next_down()
    } else {
        nearest
    }
}

/// Boxes with a value each. The tree does not change once it is built.
#[derive(Clone, Debug)]
pub struct BoxTree {
    /// The boxes of the values, and then each level of parents. The last level has at most
    /// [`CHILDREN`] boxes.
    levels: Vec<Vec<Bounds>>,
    values: Vec<u32>,
}

impl BoxTree {
    /// Sorts and packs boxes. The same boxes in the same order always give the same tree.
    pub fn new(items: Vec<(Bounds, u32)>) -> BoxTree {
        if items.len() <= CHILDREN {
            return BoxTree::of_sorted(items.into_iter());
        }

        let [x, y] = [0, 1].map(|axis| Grid::of(&items, axis));
        let place = |(bounds, _): &(Bounds, u32)| {
            hilbert(x.cell(bounds.centre(0)), y.cell(bounds.centre(1)))
        };
        let mut order: Vec<(u64, usize)> = items.iter().map(place).zip(0..).collect();
        order.sort_unstable_by_key(|(place, _)| *place);
        BoxTree::of_sorted(order.into_iter().map(|(_, position)| items[position]))
    }

    fn of_sorted(items: impl Iterator<Item = (Bounds, u32)>) -> BoxTree {
        let (boxes, values): (Vec<_>, _) = items.unzip();
        let mut levels = vec![boxes];
        while let Some(level) = levels.last().filter(|level| level.len() > CHILDREN) {
            let parent = |children: &[Bounds]| {
                children.iter().fold(children[0], |all, child| all.union(child))
            };
            levels.push(level.chunks(CHILDREN).map(parent).collect());
        }
        BoxTree { levels, values }
    }

    /// Calls `found` with the value of each box that meets a window.
    pub fn search(&self, window: &Bounds, mut found: impl FnMut(u32)) {
        self.search_runs(window, |run| self.values[run].iter().copied().for_each(&mut found));
    }

    /// The number of boxes that meet a window. Subtrees inside of the window are not visited.
    pub fn count(&self, window: &Bounds) -> usize {
        let mut count = 0;
        self.search_runs(window, |run| count += run.len());
        count
    }

    /// Calls `found` with ascending ranges of [`BoxTree::values`], whose boxes are those that meet
    /// a window.
    pub fn search_runs(&self, window: &Bounds, mut found: impl FnMut(Range<usize>)) {
        self.visit(self.levels.len() - 1, 0, window, &mut found);
    }

    /// Visits the siblings from `first` on. The recursion is at most eight levels deep.
    fn visit(
        &self,
        level: usize,
        first: usize,
        window: &Bounds,
        found: &mut impl FnMut(Range<usize>),
    ) {
        for (node, bounds) in (first..first + CHILDREN).zip(&self.levels[level][first..]) {
            if !window.meets(bounds) {
                continue;
            }
            if level == 0 || window.contains(bounds) {
                let shift = level * CHILDREN_BITS;
                found(node << shift..((node + 1) << shift).min(self.values.len()));
            } else {
                self.visit(level - 1, node * CHILDREN, window, found);
            }
        }
    }

    /// The box around all boxes; none if the tree is empty.
    pub fn bounds(&self) -> Option<Bounds> {
        self.levels.last()?.iter().copied().reduce(|all, root| all.union(&root))
    }

    /// Cuts the curve into trees of so many boxes. The last tree may have fewer.
    pub fn split(&self, boxes: usize) -> impl Iterator<Item = BoxTree> {
        let stretches = self.boxes().chunks(boxes).zip(self.values.chunks(boxes));
        stretches.map(|(boxes, values)| {
            BoxTree::of_sorted(boxes.iter().copied().zip(values.iter().copied()))
        })
    }

    /// All values, along the curve.
    pub fn values(&self) -> &[u32] {
        &self.values
    }

    /// The box of each of [`BoxTree::values`].
    pub fn boxes(&self) -> &[Bounds] {
        &self.levels[0]
    }

    /// The memory that the tree takes.
    pub fn bytes(&self) -> usize {
        size_of_val(&*self.values)
            + self.levels.iter().map(|level| size_of_val(&**level)).sum::<usize>()
    }

    /// For each box along the curve: its [bits](Bounds::to_bits) and its value, in five
    /// little-endian numbers of four bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.values.len() * ITEM_BYTES);
        for (bounds, value) in self.boxes().iter().zip(&self.values) {
            bytes.extend_from_slice(bounds.to_bits().map(u32::to_le_bytes).as_flattened());
            bytes.extend_from_slice(&value.to_le_bytes());
        }
        bytes
    }

    /// The inverse of [`BoxTree::encode`]; none if the bytes end inside of a box.
    pub fn decode(bytes: &[u8]) -> Option<BoxTree> {
        let item = |item: &[u8; ITEM_BYTES]| {
            let number = |i: usize| {
                u32::from_le_bytes([item[4 * i], item[4 * i + 1], item[4 * i + 2], item[4 * i + 3]])
            };
            (Bounds::from_bits([0, 1, 2, 3].map(number)), number(4))
        };
        let (items, rest) = bytes.as_chunks();
        rest.is_empty().then(|| BoxTree::of_sorted(items.iter().map(item)))
    }
}

/// Divides one axis into 2³² cells.
struct Grid {
    first: f64,
    cells_per_unit: f64,
}

impl Grid {
    /// The grid spans the middle of a sample, and as much again on each side. So a few boxes far
    /// away do not put all others into one cell.
    fn of(items: &[(Bounds, u32)], axis: usize) -> Grid {
        let sample = items.iter().step_by(items.len().div_ceil(SAMPLE));
        let mut centres = Vec::from_iter(sample.map(|(bounds, _)| bounds.centre(axis)));
        centres.sort_unstable_by(f64::total_cmp);

        let outliers = centres.len() / 128;
        let low = centres[outliers];
        let width = centres[centres.len() - 1 - outliers] - low;
        Grid { first: low - width, cells_per_unit: f64::from(u32::MAX) / (3.0 * width) }
    }

    /// The cast saturates, so values beyond the grid are in its outermost cells.
    fn cell(&self, value: f64) -> u32 {
        ((value - self.first) * self.cells_per_unit) as u32
    }
}

/// The place of a cell along the Hilbert curve.
fn hilbert(x: u32, y: u32) -> u64 {
    let mut place = 0;
    let mut turn = 0;
    for shift in (0..32).step_by(4).rev() {
        let step = STEPS[turn << 8 | (x as usize >> shift & 15) << 4 | y as usize >> shift & 15];
        place = place << 8 | u64::from(step & 255);
        turn = usize::from(step >> 8);
    }
    place
}

/// For a turn of the curve and four bits of x and of y: the next turn, and eight bits of the place.
/// The low bit of a turn swaps the axes, and its high bit mirrors both.
static STEPS: [u16; 1024] = {
    let mut steps = [0; 1024];
    let mut i = 0;
    while i < steps.len() {
        let mut turn = i >> 8;
        let mut place = 0;
        let mut bit = 4;
        while bit > 0 {
            bit -= 1;
            let x = (i >> (4 + bit) & 1) ^ (turn >> 1);
            let y = (i >> bit & 1) ^ (turn >> 1);
            let (x, y) = if turn & 1 == 1 { (y, x) } else { (x, y) };
            place = place << 2 | ((3 * x) ^ y);
            if y == 0 {
                turn ^= 1 | x << 1;
            }
        }
        steps[i] = (turn << 8 | place) as u16;
        i += 1;
    }
    steps
};

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    #[test]
    fn boxes_are_rounded_outwards() {
        for value in [0.0, 0.1, -0.1, 1e-300, -1e-300, 179.999_999_9, 1e39, -1e39, f64::MAX] {
            let Bounds { min, max } = Bounds::around([value; 4]);
            assert!(f64::from(min[0]) <= value && value <= f64::from(max[1]), "{value}");
            assert!(max[0] <= min[0].next_up(), "{value}");
        }
        assert_eq!(Bounds::around([f64::NAN; 4]), Bounds::ALL);
    }

    #[test]
    fn the_curve_goes_from_each_cell_to_a_neighbour() {
        let mut cells = Vec::from_iter((0..64 * 64).map(|i| [i / 64, i % 64]));
        cells.sort_by_key(|[x, y]| hilbert(x << 26, y << 26));
        assert!(
            cells
                .windows(2)
                .all(|pair| pair[0][0].abs_diff(pair[1][0]) + pair[0][1].abs_diff(pair[1][1]) == 1)
        );
    }

    #[test]
    fn a_tree_finds_the_boxes_that_a_scan_finds() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut bounds = || {
            let size = [0.0, 0.0, 1.0, 60.0, 1e300][rng.random_range(0..5)];
            let [x, y] = [(); 2].map(|()| f64::from(rng.random_range(-500..500)) / 10.0);
            Bounds::around([x, y, x + size, y + size])
        };
        for count in [0, 1, 16, 17, 256, 257, 5000] {
            let items = Vec::from_iter((0..count).map(|value| (bounds(), value)));
            let bytes = BoxTree::new(items.clone()).encode();
            let tree = BoxTree::decode(&bytes).unwrap();
            assert!(count == 0 || BoxTree::decode(&bytes[1..]).is_none());

            for window in (0..50).map(|_| bounds()).chain([Bounds::ALL]) {
                let scanned = items.iter().filter(|(bounds, _)| bounds.meets(&window));
                let mut found = Vec::new();
                tree.search(&window, |value| found.push(value));
                found.sort_unstable();
                assert_eq!(found, Vec::from_iter(scanned.map(|(_, value)| *value)));
                assert_eq!(tree.count(&window), found.len());
            }
        }
    }
}
