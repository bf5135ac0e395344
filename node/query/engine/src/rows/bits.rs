//! Sets of small numbers: of variables, or of the steps of a join.
//!
//! Most queries have fewer than 64 of either, and a set is one word. Beyond that only the words
//! that have a member are kept, so that the 10,000th step of a query, which names two variables, is
//! as small as the first.

use std::ops::{BitAnd, BitOr, BitOrAssign, Sub};

/// Equal sets have equal fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bits {
    /// The numbers below 64.
    low: u64,
    /// The further words that are not zero, each with its position, in ascending order.
    high: Vec<(usize, u64)>,
}

impl Bits {
    #[inline]
    pub fn contains(&self, number: usize) -> bool {
        self.word(number / 64) >> (number % 64) & 1 == 1
    }

    #[inline]
    pub fn insert(&mut self, number: usize) {
        self.add_word(number / 64, 1 << (number % 64));
    }

    pub fn with(&self, number: usize) -> Bits {
        let mut more = self.clone();
        more.insert(number);
        more
    }

    pub fn without(&self, number: usize) -> Bits {
        self.masked(|position| if position == number / 64 { !(1 << (number % 64)) } else { !0 })
    }

    pub fn is_empty(&self) -> bool {
        self.low == 0 && self.high.is_empty()
    }

    #[inline]
    pub fn meets(&self, other: &Bits) -> bool {
        let (short, long) = self.shorter_first(other);
        self.low & other.low != 0
            || short.high.iter().any(|(position, word)| word & long.word(*position) != 0)
    }

    #[inline]
    pub fn is_subset(&self, other: &Bits) -> bool {
        self.low & !other.low == 0
            && self.high.iter().all(|(position, word)| word & !other.word(*position) == 0)
    }

    /// Ascending.
    pub fn iter(&self) -> impl Iterator<Item = usize> + Send {
        let mut words = self.high.iter();
        let mut position = 0;
        let mut rest = self.low;
        std::iter::from_fn(move || {
            if rest == 0 {
                (position, rest) = *words.next()?;
            }
            let lowest = rest.trailing_zeros() as usize;
            rest &= rest - 1;
            Some(64 * position + lowest)
        })
    }

    /// The memory that it has allocated, which is also about the work of copying it.
    pub fn heap_bytes(&self) -> usize {
        size_of_val(&*self.high)
    }

    #[inline]
    fn word(&self, position: usize) -> u64 {
        if position == 0 {
            self.low
        } else {
            self.find(position).map_or(0, |index| self.high[index].1)
        }
    }

    #[inline]
    fn add_word(&mut self, position: usize, word: u64) {
        if position == 0 {
            self.low |= word;
            return;
        }
        match self.find(position) {
            Ok(index) => self.high[index].1 |= word,
            Err(index) => self.high.insert(index, (position, word)),
        }
    }

    fn find(&self, position: usize) -> Result<usize, usize> {
        self.high.binary_search_by_key(&position, |(own, _)| *own)
    }

    #[inline]
    fn shorter_first<'a>(&'a self, other: &'a Bits) -> (&'a Bits, &'a Bits) {
        if self.high.len() <= other.high.len() { (self, other) } else { (other, self) }
    }

    #[inline]
    fn masked(&self, mask: impl Fn(usize) -> u64) -> Bits {
        let words = self.high.iter().map(|(position, word)| (*position, word & mask(*position)));
        Bits { low: self.low & mask(0), high: words.filter(|(_, word)| *word != 0).collect() }
    }
}

impl FromIterator<usize> for Bits {
    fn from_iter<I: IntoIterator<Item = usize>>(numbers: I) -> Bits {
        let mut bits = Bits::default();
        numbers.into_iter().for_each(|number| bits.insert(number));
        bits
    }
}

impl BitOrAssign<&Bits> for Bits {
    #[inline]
    fn bitor_assign(&mut self, other: &Bits) {
        self.low |= other.low;
        other.high.iter().for_each(|(position, word)| self.add_word(*position, *word));
    }
}

impl BitOr for &Bits {
    type Output = Bits;

    fn bitor(self, other: &Bits) -> Bits {
        let (short, long) = self.shorter_first(other);
        let mut union = long.clone();
        union |= short;
        union
    }
}

impl BitAnd for &Bits {
    type Output = Bits;

    fn bitand(self, other: &Bits) -> Bits {
        let (short, long) = self.shorter_first(other);
        short.masked(|position| long.word(position))
    }
}

impl Sub for &Bits {
    type Output = Bits;

    fn sub(self, other: &Bits) -> Bits {
        self.masked(|position| !other.word(position))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_span_words() {
        let (a, b) = (Bits::from_iter([300, 1, 64]), Bits::from_iter([1, 2]));
        assert_eq!((&a | &b).iter().collect::<Vec<_>>(), [1, 2, 64, 300]);
        assert_eq!(&a & &b, b.without(2));
        assert_eq!(&a - &b, a.without(1));
        assert!(a.meets(&b) && !a.is_subset(&b) && b.is_subset(&a.with(2)) && (&a - &a).is_empty());
        assert!(a.meets(&Bits::from_iter([300])) && !a.meets(&Bits::from_iter([301])));
        assert_eq!(Bits::from_iter([2, 1_000_000]).heap_bytes(), 16);
    }
}
