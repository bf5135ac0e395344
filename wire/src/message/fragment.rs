//! Plan fragments that do more than a [`Piece`](super::query::Piece), and the samples by which they
//! are planned.

use super::query::PieceRows;
use crate::{Range, Space, TermId, Version};
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// What a fragment has beyond a piece. Its text may also have OPTIONAL, UNION and BIND, and may
/// select aggregates, of which partial results are returned for each group of the returned
/// variables.
///
/// A group of n rows becomes two rows: one with the sums, and one with zeros and the count n − 1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FragmentOptions {
    /// The space of the range. In the object space, the patterns have one object instead of one
    /// subject.
    pub space: Space,
    /// The further variables that undecided rows have.
    pub rechecked: Vec<String>,
    /// Variables, each with a Bloom filter. Rows whose term is not in it may be left out.
    ///
    /// A filter is w words of 8 bytes, little-endian. With h as the XXH3-64 of a term id, the term
    /// may be in the filter if the word `((h >> 32) * w) >> 32` has the bits `h & 63`,
    /// `(h >> 6) & 63` and `(h >> 12) & 63`.
    pub filters: Vec<(String, Bytes)>,
    /// No more decided rows are needed. If the piece is counted, these are distinct rows, each with
    /// the count 1.
    pub limit: Option<u64>,
}

impl Default for FragmentOptions {
    fn default() -> FragmentOptions {
        FragmentOptions {
            space: Space::Subject,
            rechecked: Vec::new(),
            filters: Vec::new(),
            limit: None,
        }
    }
}

/// Rows of a fragment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FragmentRows {
    /// After the columns of the returned variables, decided rows have one for each aggregate with
    /// an argument, and undecided rows one for each rechecked variable. The position `u32::MAX`
    /// leaves a variable unbound.
    ///
    /// On the wire, each list of numbers in these rows is `Bytes`: the numbers in 1, 2 or 4 bytes
    /// each, little-endian, and then one byte with that width.
    #[serde(serialize_with = "pack_rows", deserialize_with = "unpack_rows")]
    pub rows: PieceRows,
    /// The view could not evaluate all expressions for these rows, so the caller must.
    pub are_undecided: bool,
}

/// The ids, the keys, the columns and the counts. Numbers of one width are copied many times as
/// fast as varints are.
type PackedRows = (Bytes, Bytes, Vec<Bytes>, Bytes);

fn pack_rows<S: Serializer>(rows: &PieceRows, serializer: S) -> Result<S::Ok, S::Error> {
    let packed: PackedRows = (
        rows.ids.clone(),
        pack(&rows.keys),
        rows.columns.iter().map(|column| pack(column)).collect(),
        pack(&rows.counts),
    );
    packed.serialize(serializer)
}

fn unpack_rows<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PieceRows, D::Error> {
    let (ids, keys, columns, counts) = PackedRows::deserialize(deserializer)?;
    let numbers = |packed: Bytes| {
        unpack(&packed).ok_or_else(|| serde::de::Error::custom("invalid packed numbers"))
    };
    Ok(PieceRows {
        ids,
        keys: numbers(keys)?,
        columns: columns.into_iter().map(numbers).collect::<Result<_, _>>()?,
        counts: numbers(counts)?,
    })
}

/// Each number in one, two or four bytes, little-endian, and then that width.
fn pack(numbers: &[u32]) -> Bytes {
    let (mut bytes, width): (Vec<u8>, _) = match numbers.iter().fold(0, |all, number| all | number)
    {
        ..0x100 => (numbers.iter().map(|number| *number as u8).collect(), 1),
        0x100..0x1_0000 => {
            (numbers.iter().flat_map(|number| (*number as u16).to_le_bytes()).collect(), 2)
        }
        _ => (numbers.iter().flat_map(|number| number.to_le_bytes()).collect(), 4),
    };
    bytes.push(width);
    bytes.into()
}

fn unpack(packed: &[u8]) -> Option<Vec<u32>> {
    Some(match packed.split_last()? {
        (1, bytes) => bytes.iter().copied().map(u32::from).collect(),
        (2, bytes) if bytes.len().is_multiple_of(2) => {
            bytes.as_chunks().0.iter().map(|two| u16::from_le_bytes(*two).into()).collect()
        }
        (4, bytes) if bytes.len().is_multiple_of(4) => {
            bytes.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect()
        }
        _ => return None,
    })
}

/// Asks for a sample of the objects of some predicates. There is one reply for each, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewSample {
    /// Samples may be of any version of this epoch.
    pub at: Version,
    /// A range of the subject space that the view holds.
    pub range: Range,
    /// The predicates.
    pub predicates: Vec<TermId>,
}

/// An equi-depth histogram.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectSample {
    /// Objects, each of which stands for about the same number of facts.
    pub objects: Vec<TermId>,
}

call!(ViewSample -> ObjectSample);
