//! Which layers are merged next.
//!
//! A view merges or rewrites its files by these rules:
//!
//! - A layer of fewer than 65,536 rows is merged with all smaller ones if these amount to a third
//!   of it. Files of tombstones follow that rule at any size.
//! - Six layers of similar sizes are merged. During a load, that waits until there are 24 layers.
//! - A layer is rewritten when a quarter of its live rows is deleted, or 4,096 of its graphs are
//!   cleared, unless all of its graphs were cleared at once.
//! - When little was written for 3 s, any layer is merged with all smaller ones if these amount to
//!   an eighth of it.
//! - Every ten minutes, or after 20 times the duration of the last such pass, the layers with
//!   versions that the history has passed are rewritten.
//! - No merge of several layers has more than an eighth of the disk's size as its input.

use std::ops::Range;

/// Layers of similar size are merged when there are this many. With fewer, a load writes each fact
/// more often; with more, each look-up asks more filters.
const INPUTS_MIN: usize = 6;
const INPUTS_MAX: usize = 64;

/// Such a merge makes a layer at least this many times as large as its largest input.
const GROWTH_MIN: u64 = 3;

/// What is small is rewritten for smaller ones of at least this fraction of its size.
const SMALL_ONE_IN: u64 = 3;

/// While a view rests, any layer is rewritten for smaller ones of at least this fraction of its
/// size.
const RESTING_ONE_IN: u64 = 8;

/// Where the longest end of a list of descending sizes begins that is worth merging, if they are
/// all small. So `n` rows are in about log₃ `n` parts.
pub(super) fn tail(sizes: &[u64]) -> Option<usize> {
    let firsts = sizes.len().saturating_sub(INPUTS_MAX)..sizes.len().saturating_sub(1);
    firsts
        .into_iter()
        .find(|first| sizes[first + 1..].iter().sum::<u64>() * SMALL_ONE_IN >= sizes[*first])
}

/// What the choice depends on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Candidate {
    pub size: u64,
    pub ids: u64,
    pub bytes: u64,
    /// So many of its live rows are deleted that they slow readers down.
    pub is_worn: bool,
}

/// The layers that are files, and that no merge is reading. The largest is first.
pub(super) struct Candidates {
    pub layers: Vec<Candidate>,
    /// The most ids that several inputs of a merge may have together.
    pub ids_max: u64,
    /// The same for their bytes.
    pub bytes_max: u64,
}

impl Candidates {
    /// A merge of layers that are smaller than a size.
    pub fn small(&self, below: u64) -> Option<Range<usize>> {
        let first = self.layers.partition_point(|layer| layer.size >= below);
        let sizes: Vec<u64> = self.layers[first..].iter().map(|layer| layer.size).collect();
        let fits = |first: &usize| {
            self.layers[*first..].iter().map(|layer| layer.bytes).sum::<u64>() <= self.bytes_max
        };
        let first = (first + tail(&sizes)?..self.layers.len() - 1).find(fits)?;
        Some(first..self.layers.len())
    }

    /// The merge of similar layers that costs least for each layer that it removes.
    pub fn similar(&self) -> Option<Range<usize>> {
        let all = (0..self.layers.len()).flat_map(|first| self.from(first));
        all.filter(|inputs| {
            inputs.len() >= INPUTS_MIN
                && self.size(inputs) >= GROWTH_MIN * self.layers[inputs.start].size
        })
        .min_by_key(|inputs| self.size(inputs) / (inputs.len() as u64 - 1))
    }

    /// A worn layer, with the smaller ones.
    pub fn worn(&self) -> Option<Range<usize>> {
        self.longest_from(self.layers.iter().position(|layer| layer.is_worn)?)
    }

    /// The longest merge that is worth its cost while the view rests. The rows of a load that has
    /// ended count wherever they were merged to: so a large load ends as one layer, which is the
    /// same on all replicas.
    pub fn resting(&self, loaded_rows: u64) -> Option<Range<usize>> {
        (0..self.layers.len()).filter_map(|first| self.longest_from(first)).find(|inputs| {
            let gain = self.size(&(inputs.start + 1..inputs.end)).max(loaded_rows);
            inputs.len() > 1 && gain * RESTING_ONE_IN >= self.layers[inputs.start].size
        })
    }

    /// A layer, and as many of the smaller ones as one merge can take. None if there is no such
    /// layer.
    pub fn longest_from(&self, first: usize) -> Option<Range<usize>> {
        self.from(first).last()
    }

    /// The possible merges that begin with a layer, shortest first.
    fn from(&self, first: usize) -> impl Iterator<Item = Range<usize>> {
        let ranges =
            (first + 1..=self.layers.len().min(first + INPUTS_MAX)).map(move |end| first..end);
        let sum = |inputs: &Range<usize>, of: fn(&Candidate) -> u64| {
            self.layers[inputs.clone()].iter().map(of).sum::<u64>()
        };
        let fits = move |inputs: &Range<usize>| {
            sum(inputs, |layer| layer.ids) <= self.ids_max
                && sum(inputs, |layer| layer.bytes) <= self.bytes_max
        };
        ranges.take_while(move |inputs| inputs.len() == 1 || fits(inputs))
    }

    fn size(&self, inputs: &Range<usize>) -> u64 {
        self.layers[inputs.clone()].iter().map(|layer| layer.size).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(sizes: &[u64]) -> Candidates {
        let layer =
            |size: &u64| Candidate { size: *size, ids: *size, bytes: *size, is_worn: false };
        Candidates {
            layers: sizes.iter().map(layer).collect(),
            ids_max: u64::MAX,
            bytes_max: u64::MAX,
        }
    }

    #[test]
    fn similar_layers_are_merged_unless_they_are_too_large() {
        assert_eq!(of(&[900, 10, 10, 10, 10, 10]).similar(), None);
        let mut six = of(&[900, 10, 10, 10, 10, 10, 10]);
        assert_eq!(six.similar(), Some(1..7));
        six.ids_max = 59;
        assert_eq!(six.similar(), None);
        (six.ids_max, six.bytes_max) = (u64::MAX, 59);
        assert_eq!((six.similar(), six.small(100)), (None, Some(2..7)));
    }

    #[test]
    fn a_large_layer_is_rewritten_only_for_an_eighth_of_its_size_or_when_it_is_worn() {
        assert_eq!(of(&[800, 60, 39]).resting(99), Some(1..3));
        assert_eq!(of(&[800, 60, 39]).resting(100), Some(0..3));
        let mut enough = of(&[800, 60, 40]);
        assert_eq!(
            (enough.resting(0), enough.small(800), enough.worn()),
            (Some(0..3), Some(1..3), None)
        );
        (enough.layers[0].is_worn, enough.ids_max) = (true, 10);
        assert_eq!(enough.worn(), Some(0..1));
    }

    #[test]
    fn a_long_load_leaves_few_layers_and_writes_each_row_a_few_times() {
        let (mut sizes, mut loaded, mut merged) = (Vec::new(), 0, 0);
        for size in (0..2000).map(|i| 100 + i * i % 900) {
            sizes.push(size);
            loaded += size;
            loop {
                sizes.sort_unstable_by(|a, b| b.cmp(a));
                let Some(inputs) = of(&sizes).similar() else { break };
                let size = sizes[inputs.clone()].iter().sum();
                sizes.splice(inputs, [size]);
                merged += size;
            }
            assert!(sizes.len() <= 24, "{sizes:?}");
        }
        assert!(merged <= 5 * loaded, "{merged} for {loaded}");
    }
}
