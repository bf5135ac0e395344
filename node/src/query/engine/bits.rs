//! Sets of small numbers: of variables, or of the steps of a join.

use smallvec::SmallVec;
use std::ops::{BitAnd, BitOr, BitOrAssign, Sub};

/// Its last word is never zero, so equal sets have equal words.
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub struct Bits(SmallVec<[u64; 2]>);

impl Bits {
    #[inline]
    pub fn contains(&self, number: usize) -> bool {
        self.word(number / 64) >> (number % 64) & 1 == 1
    }

    pub fn insert(&mut self, number: usize) {
        if self.0.len() <= number / 64 {
            self.0.resize(number / 64 + 1, 0);
        }
        self.0[number / 64] |= 1 << (number % 64);
    }

    pub fn with(&self, number: usize) -> Bits {
        let mut more = self.clone();
        more.insert(number);
        more
    }

    pub fn without(&self, number: usize) -> Bits {
        self.masked(|i| if i == number / 64 { !(1 << (number % 64)) } else { !0 })
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub fn meets(&self, other: &Bits) -> bool {
        self.0.iter().zip(&other.0).any(|(a, b)| a & b != 0)
    }

    #[inline]
    pub fn is_subset(&self, other: &Bits) -> bool {
        self.0.iter().enumerate().all(|(i, word)| word & !other.word(i) == 0)
    }

    /// Ascending.
    pub fn iter(&self) -> impl Iterator<Item = usize> + Send {
        let (mut i, mut rest) = (0, self.word(0));
        std::iter::from_fn(move || {
            while rest == 0 {
                i += 1;
                rest = *self.0.get(i)?;
            }
            let lowest = rest.trailing_zeros() as usize;
            rest &= rest - 1;
            Some(64 * i + lowest)
        })
    }

    #[inline]
    fn word(&self, i: usize) -> u64 {
        self.0.get(i).copied().unwrap_or(0)
    }

    fn masked(&self, mask: impl Fn(usize) -> u64) -> Bits {
        let mut masked = self.clone();
        masked.0.iter_mut().enumerate().for_each(|(i, word)| *word &= mask(i));
        while masked.0.last() == Some(&0) {
            masked.0.pop();
        }
        masked
    }
}

impl Clone for Bits {
    #[inline]
    fn clone(&self) -> Bits {
        Bits(SmallVec::from_slice(&self.0))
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
    fn bitor_assign(&mut self, other: &Bits) {
        if self.0.len() < other.0.len() {
            self.0.resize(other.0.len(), 0);
        }
        self.0.iter_mut().zip(&other.0).for_each(|(word, other)| *word |= other);
    }
}

impl BitOr for &Bits {
    type Output = Bits;

    fn bitor(self, other: &Bits) -> Bits {
        let mut union = self.clone();
        union |= other;
        union
    }
}

impl BitAnd for &Bits {
    type Output = Bits;

    fn bitand(self, other: &Bits) -> Bits {
        self.masked(|i| other.word(i))
    }
}

impl Sub for &Bits {
    type Output = Bits;

    fn sub(self, other: &Bits) -> Bits {
        self.masked(|i| !other.word(i))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_span_words() {
        let (a, b) = (Bits::from_iter([1, 64, 300]), Bits::from_iter([1, 2]));
        assert_eq!((&a | &b).iter().collect::<Vec<_>>(), [1, 2, 64, 300]);
        assert_eq!(&a & &b, b.without(2));
        assert_eq!(&a - &b, a.without(1));
        assert!(a.meets(&b) && !a.is_subset(&b) && b.is_subset(&a.with(2)) && (&a - &a).is_empty());
    }
}
