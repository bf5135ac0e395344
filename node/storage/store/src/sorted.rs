//! Merges sorted iterators.

/// The keys and values of several ascending iterators. Of equal keys, that of the first iterator
/// comes first.
pub struct Sorted<I, K, V> {
    inputs: Vec<I>,
    /// The next item of each input that has one, and the number of the input; descending. The
    /// largest input has most items, and each of these takes one comparison.
    heads: Vec<(K, usize, V)>,
}

impl<I: Iterator<Item = Result<(K, V), E>>, K: Ord, V, E> Sorted<I, K, V> {
    /// Reads the first item of each input.
    pub fn of(inputs: Vec<I>) -> Result<Self, E> {
        let mut sorted = Sorted { inputs, heads: Vec::new() };
        if sorted.inputs.len() > 1 {
            (0..sorted.inputs.len()).try_for_each(|input| sorted.advance(input))?;
        }
        Ok(sorted)
    }

    /// Only the first item with each key.
    pub fn distinct(self) -> impl Iterator<Item = Result<(K, V), E>>
    where
        K: Copy,
    {
        let mut previous = None;
        self.filter(move |item| {
            item.as_ref().map_or(true, |(key, _)| previous.replace(*key) != Some(*key))
        })
    }

    fn advance(&mut self, input: usize) -> Result<(), E> {
        if let Some((key, value)) = self.inputs[input].next().transpose()? {
            let later = self.heads.iter().rposition(|(other, of, _)| (other, *of) > (&key, input));
            self.heads.insert(later.map_or(0, |later| later + 1), (key, input, value));
        }
        Ok(())
    }
}

impl<I: Iterator<Item = Result<(K, V), E>>, K: Ord, V, E> Iterator for Sorted<I, K, V> {
    type Item = Result<(K, V), E>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if let [only] = &mut self.inputs[..] {
            return only.next();
        }
        let (key, input, value) = self.heads.pop()?;
        Some(self.advance(input).map(|()| (key, value)))
    }
}
