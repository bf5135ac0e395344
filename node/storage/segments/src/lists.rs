//! Finds values by local id in a few instructions, and in so little memory that the processor's
//! caches hold most of it.

/// A set of ids that numbers them in ascending order. It takes two bits for each id between its
/// lowest and its highest.
pub struct Ranks {
    lowest: u32,
    /// For 32 ids each: the members before them, and a bit for each member.
    words: Vec<[u32; 2]>,
    members: u32,
}

impl Ranks {
    /// The number of an id that is not in the set.
    pub const ABSENT: u32 = u32::MAX;

    /// Returns the set of some ids, or none if the lowest and the highest id are further apart than
    /// `span_max`.
    pub fn new(ids: &[u32], span_max: usize) -> Option<Ranks> {
        let (lowest, highest) =
            ids.iter().fold((u32::MAX, 0), |(low, high), id| (low.min(*id), high.max(*id)));
        let span =
            Some(highest.saturating_sub(lowest) as usize).filter(|span| *span <= span_max)?;
        let (mut words, mut members) = (vec![[0u32; 2]; span / 32 + 1], 0);
        ids.iter()
            .map(|id| id - lowest)
            .for_each(|bit| words[bit as usize / 32][1] |= 1 << (bit % 32));
        for [before, bits] in &mut words {
            *before = members;
            members += bits.count_ones();
        }
        Some(Ranks { lowest, words, members })
    }

    /// The number of distinct ids.
    pub fn members(&self) -> usize {
        self.members as usize
    }

    /// The distinct ids, ascending.
    pub fn ids(&self) -> Vec<u32> {
        let mut ids = Vec::with_capacity(self.members());
        for (word, [_, mut bits]) in (0..).zip(self.words.iter().copied()) {
            while bits != 0 {
                ids.push(self.lowest + 32 * word + bits.trailing_zeros());
                bits &= bits - 1;
            }
        }
        ids
    }

    /// The number of each id.
    pub fn find(&self, ids: &[u32]) -> Vec<u32> {
        let rank = |id: &u32| {
            let bit = id.wrapping_sub(self.lowest);
            let [before, bits] = self.words.get(bit as usize / 32).copied().unwrap_or_default();
            (before + (bits & !(u32::MAX << (bit % 32))).count_ones())
                | (bits >> (bit % 32) & 1).wrapping_sub(1)
        };
        ids.iter().map(rank).collect()
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&*self.words)
    }
}

/// Numbered lists of at least one value.
pub struct Lists {
    /// Where each list begins, and where the last one ends. Empty if each has one value.
    starts: Vec<u32>,
    values: Vec<u32>,
}

impl Lists {
    /// Appends each value to the list with the number at its position.
    pub fn new(lists: usize, numbers: &[u32], values: &[u32]) -> Lists {
        let mut sorted = vec![0; values.len()];
        if lists == values.len() {
            numbers.iter().zip(values).for_each(|(list, value)| sorted[*list as usize] = *value);
            return Lists { starts: Vec::new(), values: sorted };
        }
        let mut starts = vec![0; lists + 1];
        numbers.iter().for_each(|list| starts[*list as usize] += 1);
        (1..starts.len()).for_each(|list| starts[list] += starts[list - 1]);
        for (list, value) in numbers.iter().zip(values).rev() {
            starts[*list as usize] -= 1;
            sorted[starts[*list as usize] as usize] = *value;
        }
        Lists { starts, values: sorted }
    }

    pub(crate) fn sort_each(&mut self) {
        for span in self.starts.windows(2) {
            self.values[span[0] as usize..span[1] as usize].sort_unstable();
        }
    }

    /// The value of each of some lists, which all have one.
    pub fn firsts(&self, numbers: impl Iterator<Item = u32>) -> Vec<u32> {
        numbers.map(|number| self.values[self.span(number)[0] as usize]).collect()
    }

    /// Whether each list has one value.
    pub fn are_single(&self) -> bool {
        self.starts.is_empty()
    }

    /// One list; nothing for [`Ranks::ABSENT`].
    #[inline]
    pub fn get(&self, number: u32) -> &[u32] {
        let [start, end] = self.span(number);
        &self.values[start as usize..end as usize]
    }

    #[inline]
    fn span(&self, number: u32) -> [u32; 2] {
        match number {
            Ranks::ABSENT => [0, 0],
            _ if self.starts.is_empty() => [number, number + 1],
            _ => [self.starts[number as usize], self.starts[number as usize + 1]],
        }
    }

    /// For each value of some lists, the position of its list in `numbers` and the value itself:
    /// two columns of `rows_max` at a time.
    pub fn expand(
        &self,
        numbers: &[u32],
        rows_max: usize,
    ) -> impl Iterator<Item = [Vec<u32>; 2]> + Send + use<'_> {
        // Each read at random has a loop of its own, in which the processor waits for many at once.
        let (mut spans, mut next): (Vec<_>, _) =
            (numbers.iter().map(|number| self.span(*number)).collect(), 0);
        std::iter::from_fn(move || {
            let [mut positions, mut values] =
                [(); 2].map(|()| Vec::with_capacity(spans.len() - next));
            while let Some([start, end]) = spans.get_mut(next) {
                while start < end && values.len() < rows_max {
                    positions.push(next as u32);
                    values.push(*start);
                    *start += 1;
                }
                if start < end {
                    break;
                }
                next += 1;
            }
            values.iter_mut().for_each(|value| *value = self.values[*value as usize]);
            (!values.is_empty()).then_some([positions, values])
        })
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&*self.starts) + size_of_val(&*self.values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_by_id() {
        let ids = [70, 7, 38, 7, 39];
        assert!(Ranks::new(&ids, 62).is_none());
        let ranks = Ranks::new(&ids, 63).unwrap();
        let lists = Lists::new(ranks.members(), &ranks.find(&ids), &[10, 11, 12, 13, 14]);
        let found: Vec<_> =
            lists.expand(&ranks.find(&[0, 39, 8, 7, 70, 71, u32::MAX]), 2).collect();
        assert_eq!(found, [[[1, 3], [14, 11]], [[3, 4], [13, 10]]]);
        assert_eq!(Ranks::new(&[], 0).unwrap().find(&[0, u32::MAX]), [Ranks::ABSENT; 2]);
    }
}
