//! An incremental hash of a set: members can be added and removed in any order.
//!
//! It is the sum of the members' hashes, in four lanes modulo 2⁶⁴. Two different sets have the same
//! hash with a probability of 2⁻²⁵⁶, and the hashes of disjoint sets add up to the hash of their
//! union. It detects corruption. It does not protect against an attacker who can choose members
//! *and* change stored data, because such an attacker can construct collisions.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::{AddAssign, SubAssign};

/// The hash of a set. The hash of the empty set is all zeros.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(from = "[u8; 32]", into = "[u8; 32]")]
pub struct SetHash([u64; 4]);

impl SetHash {
    /// The hash of a set with one member: the BLAKE3 hash of its bytes, as four little-endian
    /// lanes.
    pub fn of(member: &[u8]) -> SetHash {
        SetHash::from(*blake3::hash(member).as_bytes())
    }

    /// As [`SetHash::of`], for a member that is a byte and then some parts.
    pub fn of_parts(first: u8, parts: &[&[u8]]) -> SetHash {
        SetHash::from(*hash_parts(first, parts).as_bytes())
    }

    /// The hash of a set whose one member is a pair of numbers. It takes a few nanoseconds, for
    /// sets that change too often for [`SetHash::of`]. Two different pairs have the same hash with
    /// a probability of 2⁻⁶⁴.
    ///
    /// With `mix` as the finalizer of SplitMix64 and g = `0x9e3779b97f4a7c15`, lane n (from 1) is
    /// `mix((mix(a + g) ^ b) + n * g)`.
    #[inline]
    pub fn of_pair(a: u64, b: u64) -> SetHash {
        let both = mix(a.wrapping_add(GOLDEN)) ^ b;
        SetHash([1, 2, 3, 4].map(|lane: u64| mix(both.wrapping_add(lane.wrapping_mul(GOLDEN)))))
    }
}

/// The BLAKE3 hash of a byte and then some parts. Short ones are joined on the stack, which saves
/// setting up a hasher.
pub(crate) fn hash_parts(first: u8, parts: &[&[u8]]) -> blake3::Hash {
    let (mut joined, mut length) = ([first; 192], 1);
    for part in parts {
        let Some(room) = joined.get_mut(length..length + part.len()) else {
            return parts
                .iter()
                .fold(blake3::Hasher::new().update(&[first]), |all, part| all.update(part))
                .finalize();
        };
        room.copy_from_slice(part);
        length += part.len();
    }
    blake3::hash(&joined[..length])
}

/// 2⁶⁴ divided by the golden ratio.
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// The finalizer of SplitMix64 (Steele, Lea and Flood, 2014): each input bit changes half of the
/// output bits on average.
#[inline]
fn mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

impl AddAssign for SetHash {
    #[inline]
    fn add_assign(&mut self, other: SetHash) {
        self.0.iter_mut().zip(other.0).for_each(|(lane, other)| *lane = lane.wrapping_add(other));
    }
}

impl SubAssign for SetHash {
    #[inline]
    fn sub_assign(&mut self, other: SetHash) {
        self.0.iter_mut().zip(other.0).for_each(|(lane, other)| *lane = lane.wrapping_sub(other));
    }
}

impl From<[u8; 32]> for SetHash {
    fn from(bytes: [u8; 32]) -> SetHash {
        let lane =
            |i: usize| u64::from_le_bytes(bytes[i * 8..][..8].try_into().expect("eight bytes"));
        SetHash([lane(0), lane(1), lane(2), lane(3)])
    }
}

impl From<SetHash> for [u8; 32] {
    fn from(sum: SetHash) -> [u8; 32] {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(sum.0.map(u64::to_le_bytes).as_flattened());
        bytes
    }
}

/// The first 6 bytes in hex, enough to compare two hashes by eye.
impl fmt::Display for SetHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes: [u8; 32] = (*self).into();
        bytes[..6].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn parts_of_any_length_are_hashed_as_if_joined() {
        for part in (0..=255).map(|length| Vec::from_iter(0..length)) {
            assert_eq!(
                SetHash::of_parts(7, &[b"ab", &part]),
                SetHash::of(&[b"\x07ab", &part[..]].concat())
            );
        }
    }

    #[test]
    fn members_can_be_added_and_removed_in_any_order() {
        let [a, b, c] = ["a", "b", "c"].map(|member| SetHash::of(member.as_bytes()));
        let mut sum = SetHash::default();
        [a, b, c].into_iter().for_each(|member| sum += member);
        [c, a].into_iter().for_each(|member| sum -= member);
        assert_eq!(sum, b);
        sum += b;
        assert_ne!(sum, SetHash::default(), "a duplicate member does not cancel itself");
        assert_eq!(SetHash::from(<[u8; 32]>::from(sum)), sum);
    }

    #[test]
    fn different_pairs_have_different_hashes() {
        let pairs = (0..100).flat_map(|a| (0..100).map(move |b| SetHash::of_pair(a, b)));
        assert_eq!(pairs.collect::<BTreeSet<_>>().len(), 10_000);
        assert_ne!(SetHash::of_pair(1, 2), SetHash::of_pair(2, 1));
    }

    /// Views store these hashes: if they changed, every view would report corrupt data.
    #[test]
    fn golden_hashes() {
        assert_eq!(SetHash::of(b"").to_string(), "af1349b9f5f9");
        assert_eq!(SetHash::of_pair(1, 2).to_string(), "6b067396b4db");
    }
}
