//! Which segments are merged next. Only neighbours can be: the order of segments decides which row of a fact counts.

use std::ops::Range;

/// Segments of similar size are merged when there are this many. With fewer, a load writes each fact more often; with more,
/// each look-up asks more filters.
const INPUTS_MIN: usize = 6;
const INPUTS_MAX: usize = 64;

/// Such a merge makes a segment at least this many times as large as its largest input.
const GROWTH_MIN: u64 = 3;

/// While a view rests, a segment is rewritten for newer ones of at least this fraction of its size. At any time, it is for as
/// many tombstones.
const WORTH_ONE_IN: u64 = 8;

/// What the choice depends on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Candidate {
    /// Rows and terms.
    pub size: u64,
    pub tombstones: u64,
    pub ids: u64,
    /// It is an input of a running merge.
    pub busy: bool,
}

/// Segments, oldest first.
pub(super) struct Candidates {
    pub segments: Vec<Candidate>,
    /// The most ids that the inputs of a merge may have together.
    pub ids_max: u64,
}

impl Candidates {
    /// The merge of similar segments that costs least for each segment that it removes.
    pub fn similar(&self) -> Option<Range<usize>> {
        let largest = |inputs: &Range<usize>| self.segments[inputs.clone()].iter().map(|s| s.size).max().unwrap_or(0);
        let size = |inputs: &Range<usize>| self.sum(inputs.clone(), |s| s.size);
        let all = (0..self.segments.len()).flat_map(|first| self.from(first));
        all.filter(|inputs| inputs.len() >= INPUTS_MIN && size(inputs) >= GROWTH_MIN * largest(inputs))
            .min_by_key(|inputs| size(inputs) / (inputs.len() as u64 - 1))
    }

    /// The longest merge that removes many deleted facts or, if the view rests, that is worth its cost. `rested` then has the rows
    /// of the load that has ended, which count wherever they were merged to.
    pub fn cleanup(&self, rested: Option<u64>) -> Option<Range<usize>> {
        let resting = rested.is_some();
        (0..self.segments.len()).filter_map(|first| self.from(first).last()).find(|inputs| {
            let newer = inputs.start + 1..inputs.end;
            let gain = self.sum(newer, |s| if resting { s.size } else { s.tombstones }).max(rested.unwrap_or(0));
            // Otherwise tombstones would be merged with each other, again and again, until they reach what they hide.
            (resting || inputs.start == 0) && gain * WORTH_ONE_IN >= self.segments[inputs.start].size
        })
    }

    /// The possible merges that begin with a segment, shortest first.
    fn from(&self, first: usize) -> impl Iterator<Item = Range<usize>> {
        let ranges = (first + 2..=self.segments.len().min(first + INPUTS_MAX)).map(move |end| first..end);
        ranges.take_while(|inputs| {
            self.segments[inputs.clone()].iter().all(|s| !s.busy) && self.sum(inputs.clone(), |s| s.ids) <= self.ids_max
        })
    }

    fn sum(&self, inputs: Range<usize>, of: impl Fn(&Candidate) -> u64) -> u64 {
        self.segments[inputs].iter().map(of).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(sizes: &[u64]) -> Candidates {
        let segment = |size: &u64| Candidate { size: *size, ids: *size, ..Candidate::default() };
        Candidates { segments: sizes.iter().map(segment).collect(), ids_max: u64::MAX }
    }

    #[test]
    fn similar_segments_are_merged_unless_they_are_busy_or_too_large() {
        assert_eq!(of(&[900, 10, 10, 10, 10, 10]).similar(), None);
        let mut six = of(&[900, 10, 10, 10, 10, 10, 10]);
        assert_eq!(six.similar(), Some(1..7));
        six.ids_max = 59;
        assert_eq!(six.similar(), None);
        (six.ids_max, six.segments[3].busy) = (60, true);
        assert_eq!(six.similar(), None);
    }

    #[test]
    fn a_large_segment_is_rewritten_only_for_an_eighth_of_its_size() {
        assert_eq!(of(&[800, 60, 39]).cleanup(Some(99)), Some(1..3));
        assert_eq!(of(&[800, 60, 39]).cleanup(Some(100)), Some(0..3));
        let mut enough = of(&[800, 60, 40]);
        assert_eq!((enough.cleanup(Some(0)), enough.cleanup(None)), (Some(0..3), None));
        (enough.segments[1].tombstones, enough.segments[2].tombstones) = (60, 40);
        assert_eq!(enough.cleanup(None), Some(0..3));
    }

    #[test]
    fn a_long_load_leaves_few_segments_and_writes_each_row_a_few_times() {
        let (mut sizes, mut loaded, mut merged) = (Vec::new(), 0, 0);
        for size in (0..2000).map(|i| 100 + i * i % 900) {
            sizes.push(size);
            loaded += size;
            while let Some(inputs) = of(&sizes).similar() {
                let size = sizes[inputs.clone()].iter().sum();
                sizes.splice(inputs, [size]);
                merged += size;
            }
            assert!(sizes.len() <= 20, "{sizes:?}");
        }
        assert!(merged <= 5 * loaded, "{merged} for {loaded}");
    }
}
