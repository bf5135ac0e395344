//! Columns of up to 256 numbers, each in the shortest of four encodings. The reader knows how many
//! there are.
//!
//! ```text
//! offsets   0  packed(values)
//! deltas    1  first(LEB128)  packed(differences)                 for ascending values
//! runs      2  a bit for each value that starts a run  column(the value of each run)
//! codes     3  distinct(1)  packed(distinct values)  packed(their positions)
//! packed    lowest(LEB128)  bits(1)  each value minus the lowest, in that many bits, lowest bit first
//! ```

use std::ops::Range;

/// The most values in a column.
pub const VALUES_MAX: usize = 256;

/// With at most this many bits, a value lies within eight bytes wherever it begins.
pub const BITS_MAX: u32 = 57;

/// The most distinct values for which codes are tried: the predicates of some subjects.
const CODES_MAX: usize = 32;

/// Runs of this mean length are faster to fill one by one than their values are to copy.
const LONG_RUN: usize = 12;

const OFFSETS: u8 = 0;
const DELTAS: u8 = 1;
const RUNS: u8 = 2;
const CODES: u8 = 3;

/// Appends a column of at least one value.
pub fn encode(values: &[u64], out: &mut Vec<u8>) {
    if values[1..] == values[..values.len() - 1] {
        out.push(OFFSETS);
        return pack(&values[..1], out);
    }
    let (mut heads, mut starts, mut runs, mut previous) =
        ([0; VALUES_MAX], [0u8; VALUES_MAX / 8], 0, !values[0]);
    for (eight, starts) in values.chunks(8).zip(&mut starts) {
        *starts = eight.iter().enumerate().fold(0, |starts, (i, value)| {
            let starts_run = std::mem::replace(&mut previous, *value) != *value;
            heads[runs] = *value;
            runs += usize::from(starts_run);
            starts | u8::from(starts_run) << i
        });
    }
    let (heads, starts) = (&heads[..runs], &starts[..values.len().div_ceil(8)]);
    let shape = Shape::of(heads);
    let (flat, nested) = (shape.best(values.len()), shape.best(runs));
    if nested.0 + 8 * (1 + starts.len()) < flat.0 {
        out.push(RUNS);
        out.extend_from_slice(starts);
        shape.write(nested.1, heads, out);
    } else {
        shape.write(flat.1, values, out);
    }
}

/// What the sizes of encodings depend on. It is the same for values and for their runs.
struct Shape {
    lowest: u64,
    bits: usize,
    /// The bits of the largest step between values; none unless the values ascend.
    delta_bits: Option<usize>,
    /// The distinct values; none if they are too many.
    distinct: Option<Distinct>,
}

/// Up to [`CODES_MAX`] values, in the order of their first occurrence.
struct Distinct {
    values: Vec<u64>,
    /// For each low byte, the position of the first value that has it. Mostly that is the only one.
    by_low_byte: [Option<u8>; 256],
}

impl Distinct {
    fn of(values: &[u64]) -> Option<Distinct> {
        let mut distinct =
            Distinct { values: Vec::with_capacity(CODES_MAX), by_low_byte: [None; 256] };
        for value in values {
            if distinct.position(*value).is_none() {
                if distinct.values.len() == CODES_MAX {
                    return None;
                }
                distinct.by_low_byte[usize::from(*value as u8)]
                    .get_or_insert(distinct.values.len() as u8);
                distinct.values.push(*value);
            }
        }
        Some(distinct)
    }

    #[inline]
    fn position(&self, value: u64) -> Option<usize> {
        let first = usize::from(self.by_low_byte[usize::from(value as u8)]?);
        Some(first + self.values[first..].iter().position(|known| *known == value)?)
    }
}

impl Shape {
    fn of(values: &[u64]) -> Shape {
        let largest_step = values
            .windows(2)
            .try_fold(0, |most, pair| Some(pair[1].checked_sub(pair[0])?.max(most)));
        let (lowest, bits_of_offsets) = frame(values);
        Shape {
            lowest,
            bits: bits_of_offsets,
            delta_bits: largest_step.map(bits),
            distinct: Distinct::of(values),
        }
    }

    /// The estimated size in bits, and the encoding that has it.
    fn best(&self, count: usize) -> (usize, u8) {
        let deltas = self.delta_bits.map(|bits| (8 + count * bits, DELTAS));
        let codes = self.distinct.as_ref().map(|distinct| distinct.values.len() - 1);
        let codes =
            codes.map(|last| (24 + (last + 1) * self.bits + count * bits(last as u64), CODES));
        deltas.into_iter().chain(codes).fold((count * self.bits, OFFSETS), Ord::min)
    }

    fn write(&self, encoding: u8, values: &[u64], out: &mut Vec<u8>) {
        out.push(encoding);
        match (encoding, &self.distinct) {
            (DELTAS, _) => {
                write_number(values[0], out);
                pack(&values.windows(2).map(|pair| pair[1] - pair[0]).collect::<Vec<_>>(), out);
            }
            (CODES, Some(distinct)) => {
                out.push(distinct.values.len() as u8);
                pack(&distinct.values, out);
                let code =
                    |value: &u64| distinct.position(*value).expect("all values are listed") as u64;
                pack(&values.iter().map(code).collect::<Vec<_>>(), out);
            }
            _ => pack_in((self.lowest, self.bits), values, out),
        }
    }
}

/// The lowest value, and the bits that the distances from it take.
fn frame(values: &[u64]) -> (u64, usize) {
    let lowest = values.iter().copied().min().unwrap_or(0);
    (lowest, bits(values.iter().fold(0, |all, value| all | (value - lowest))))
}

fn bits(value: u64) -> usize {
    (u64::BITS - value.leading_zeros()) as usize
}

fn pack(values: &[u64], out: &mut Vec<u8>) {
    pack_in(frame(values), values, out);
}

/// Packs values whose [`frame`] is known.
fn pack_in((lowest, bits): (u64, usize), values: &[u64], out: &mut Vec<u8>) {
    assert!(bits <= BITS_MAX as usize, "a value is too large");
    write_number(lowest, out);
    out.push(bits as u8);
    let (mut word, mut filled) = (0u64, 0);
    for value in values.iter().map(|value| value - lowest) {
        word |= value << filled;
        filled += bits;
        if filled >= 64 {
            out.extend_from_slice(&word.to_le_bytes());
            filled -= 64;
            word = value >> (bits - filled);
        }
    }
    out.extend_from_slice(&word.to_le_bytes()[..filled.div_ceil(8)]);
}

/// Takes a column of `count` values from `input`, and replaces `out` by those at the `wanted`
/// positions, at least one. None if the column is invalid.
pub fn decode(
    input: &mut &[u8],
    count: usize,
    wanted: Range<usize>,
    out: &mut Vec<u64>,
) -> Option<()> {
    out.clear();
    if input.first() != Some(&RUNS) {
        return decode_flat(input, count, wanted, out);
    }
    let starts = &input.split_off(..1 + count.div_ceil(8))?[1..];
    let mut bytes = [[0; 8]; VALUES_MAX / 64];
    bytes.as_flattened_mut()[..starts.len()].copy_from_slice(starts);
    let starts = bytes.map(u64::from_le_bytes);
    let below = |word: usize, end: usize| {
        starts[word] & !u64::MAX.unbounded_shl(end.saturating_sub(64 * word) as u32)
    };
    let runs_before = |end: usize| {
        (0..end.div_ceil(64)).map(|word| below(word, end).count_ones() as usize).sum::<usize>()
    };
    let runs = runs_before(wanted.start + 1).checked_sub(1)?..runs_before(wanted.end);
    decode_flat(input, runs_before(count), runs, out)?;
    // Backwards, so that no run is overwritten before it is expanded.
    let mut runs = out.len();
    out.resize(wanted.len(), 0);
    if runs * LONG_RUN > wanted.len() {
        for (to, i) in wanted.enumerate().rev() {
            out[to] = out[runs - 1];
            runs -= (starts[i / 64] >> (i % 64) & 1) as usize;
        }
        return Some(());
    }
    let mut end = wanted.end;
    for run in (0..runs).rev() {
        let word = (0..end.div_ceil(64)).rfind(|word| below(*word, end) != 0)?;
        let start = wanted.start.max(64 * word + below(word, end).ilog2() as usize);
        let value = out[run];
        out[start - wanted.start..end - wanted.start].fill(value);
        end = start;
    }
    Some(())
}

fn decode_flat(
    input: &mut &[u8],
    count: usize,
    wanted: Range<usize>,
    out: &mut Vec<u64>,
) -> Option<()> {
    match *input.split_off_first()? {
        OFFSETS => unpack(input, count, wanted, out)?,
        DELTAS => {
            out.reserve(wanted.end);
            out.push(read_number(input)?);
            unpack(input, count - 1, 0..wanted.end - 1, out)?;
            let mut sum = 0u64;
            for value in out.iter_mut() {
                sum = sum.wrapping_add(*value);
                *value = sum;
            }
            out.drain(..wanted.start);
        }
        CODES => {
            let (length, mut distinct) = (usize::from(*input.split_off_first()?), [0; CODES_MAX]);
            unpack(input, length, 0..length, out)?;
            let distinct = distinct.get_mut(..length)?;
            distinct.copy_from_slice(out);
            out.clear();
            unpack(input, count, wanted, out)?;
            for code in out {
                *code = *distinct.get(*code as usize)?;
            }
        }
        _ => return None,
    }
    Some(())
}

fn unpack(input: &mut &[u8], count: usize, wanted: Range<usize>, out: &mut Vec<u64>) -> Option<()> {
    let lowest = read_number(input)?;
    let bits = usize::from(*input.split_off_first().filter(|bits| u32::from(**bits) <= BITS_MAX)?);
    // With the bytes that follow, nearly all values can be read as whole words.
    let bytes = *input;
    input.split_off(..(count * bits).div_ceil(8))?;
    if bits == 0 {
        out.resize(out.len() + wanted.len(), lowest);
        return Some(());
    }
    let value = |word: u64, shift: usize| lowest.wrapping_add(word >> shift & ((1 << bits) - 1));
    let word = |at: usize| match bytes[at..].first_chunk() {
        Some(word) => u64::from_le_bytes(*word),
        None => bytes[at..].iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    };
    let mut next = wanted.start;
    // Eight values take `bits` whole bytes, so the words of each eight are at the same places.
    // Within a window, those need no checks. `% 64` changes no place, but shows the compiler that
    // each word ends within the 72 bytes.
    let places: [(usize, usize); 8] = std::array::from_fn(|i| (i * bits / 8 % 64, i * bits % 8));
    out.reserve(wanted.len());
    while next.is_multiple_of(8)
        && next + 8 <= wanted.end
        && let Some(window) = bytes[next / 8 * bits..].first_chunk::<72>()
    {
        let word = |at: usize| {
            u64::from_le_bytes(*window[at..].first_chunk().expect("the window is long enough"))
        };
        out.extend(places.map(|(at, shift)| value(word(at), shift)));
        next += 8;
    }
    out.extend((next..wanted.end).map(|i| value(word(i * bits / 8), i * bits % 8)));
    Some(())
}

/// Appends any number of values: how many they are (LEB128), and a column for each 256.
pub fn encode_array(array: &[u64], out: &mut Vec<u8>) {
    write_number(array.len() as u64, out);
    array.chunks(VALUES_MAX).for_each(|values| encode(values, out));
}

/// Reads what [`encode_array`] wrote. None if it is invalid.
pub fn decode_array(mut input: &[u8]) -> Option<Vec<u64>> {
    let length = read_number(&mut input)? as usize;
    let (mut array, mut values) = (Vec::new(), Vec::new());
    while array.len() < length {
        let count = (length - array.len()).min(VALUES_MAX);
        decode(&mut input, count, 0..count, &mut values)?;
        array.extend_from_slice(&values);
    }
    Some(array)
}

/// Appends a number as LEB128.
pub fn write_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Takes what [`write_number`] wrote.
pub fn read_number(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *input.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use std::collections::BTreeSet;

    fn encoded(values: &[u64]) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode(values, &mut bytes);
        bytes
    }

    /// If this test has to change, views can no longer read their disks.
    #[test]
    fn golden_bytes() {
        assert_eq!(encoded(&[300; 256]), [OFFSETS, 0xac, 2, 0]);
        assert_eq!(encoded(&[7, 5, 8, 6]), [OFFSETS, 5, 2, 0b01_11_00_10]);
        assert_eq!(encoded(&[9, 10, 12, 13, 14, 16, 17, 18, 19]), [DELTAS, 9, 1, 1, 0b0001_0010]);
        assert_eq!(encoded(&[[255; 8], [0; 8]].concat()), [RUNS, 1, 1, OFFSETS, 0, 8, 255, 0]);
        assert_eq!(encoded(&[255, 0].repeat(4)), [CODES, 2, 0, 8, 255, 0, 0, 1, 0b1010_1010]);
    }

    #[test]
    fn any_part_of_a_column_is_read_back() {
        let (mut chance, mut encodings) = (StdRng::seed_from_u64(1), BTreeSet::new());
        for _ in 0..5000 {
            let (count, bits) =
                (chance.random_range(1..=VALUES_MAX), chance.random_range(0..=BITS_MAX));
            let pool: Vec<u64> = (0..1 << chance.random_range(0..10))
                .map(|_| chance.random_range(0..1 << bits))
                .collect();
            let mut values: Vec<u64> =
                (0..count).map(|_| pool[chance.random_range(0..pool.len())]).collect();
            values.chunks_mut(1 << chance.random_range(0..10)).for_each(<[u64]>::sort_unstable);
            let bytes = encoded(&values);
            encodings.insert(bytes[0]);

            let start = chance.random_range(0..count);
            for wanted in [0..count, start..chance.random_range(start + 1..=count)] {
                let (mut input, mut read) = (&bytes[..], vec![1]);
                decode(&mut input, count, wanted.clone(), &mut read).unwrap();
                assert_eq!((&read[..], input.len()), (&values[wanted.clone()], 0));
                assert_eq!(decode(&mut &bytes[..bytes.len() - 1], count, wanted, &mut read), None);
            }
        }
        assert_eq!(encodings.len(), 4);
    }
}
