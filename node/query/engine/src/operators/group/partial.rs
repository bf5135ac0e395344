//! Partial rows: each stands for several rows of one group, and has what every aggregate has made
//! of them.
//!
//! They are ordinary batches, so they can be divided, united and spilled like any other. An
//! aggregate has up to four cells in such a row, in columns that no variable has:
//!
//! | cell | columns | for |
//! | --- | --- | --- |
//! | count | 2 | COUNT, SUM and AVG |
//! | value | 5 | SUM and AVG. Numbering each sum as a term would take longer than adding it up |
//! | floats | 5 | the finite floats and doubles of SUM and AVG, which the value lacks |
//! | term | 1 | MIN, MAX and SAMPLE, and a sum that is no value |
//!
//! A row with a value or a term, but without a count, is a single row whose argument is evaluated
//! already.

use crate::plan::{Aggregation, Function};
use crate::rows::batch::{Batch, Var, WEIGHT};
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::values::Scalar;
use beam_functions::{Aggregate, FloatSum, Width};
use beam_wire::term::InlineValue;

/// The columns of all aggregates begin here, beyond the variables of any query.
const FIRST_COLUMN: Var = Var::MAX / 2;
/// The positions of the cells among the columns of one aggregate.
const TERM: usize = 0;
const COUNT: usize = 1;
const VALUE: usize = 3;
const FLOATS: usize = 8;
/// Replicas exchange partial rows only if they agree in this.
pub const COLUMNS: usize = 13;

/// Whether the cells of a column are plain numbers, and not the ids of terms.
pub fn has_numbers(var: Var) -> bool {
    var == WEIGHT || var.checked_sub(FIRST_COLUMN).is_some_and(|column| column % COLUMNS != TERM)
}

impl Aggregation {
    /// Whether its result follows from those of any parts of its rows.
    pub fn has_partial_results(&self) -> bool {
        use Aggregate::{Avg, Max, Min, PartialSum, Sum};
        matches!(
            self.function,
            Function::Count
                | Function::Sample
                | Function::Other(Sum | PartialSum | Avg | Min | Max)
        )
    }

    /// Whether a batch has a cell of this aggregate. DISTINCT has been applied to its rows then.
    pub fn is_merged(&self, batch: &Batch) -> bool {
        [TERM, COUNT].into_iter().any(|cell| batch.get(self.column(cell)).is_some())
    }

    pub fn with_terms(&self, batch: Batch, ids: Vec<Id>) -> Batch {
        batch.with(self.column(TERM), ids)
    }

    pub fn terms_in<'b>(&self, batch: &'b Batch) -> Option<&'b [Id]> {
        batch.get(self.column(TERM))
    }

    pub fn with_counts(&self, batch: Batch, counts: impl Iterator<Item = u64>) -> Batch {
        self.with_words(batch, COUNT, counts.map(|count| [count as u32, (count >> 32) as u32]))
    }

    pub fn counts_in(&self, batch: &Batch) -> Option<Vec<u64>> {
        self.words_in(batch, COUNT, |[low, high]| u64::from(low) | u64::from(high) << 32)
    }

    /// A value that is no number and no error is kept as unknown.
    pub fn with_values(&self, batch: Batch, values: &[Scalar]) -> Batch {
        self.with_words(batch, VALUE, values.iter().map(|value| words_of(*value)))
    }

    pub fn values_in(&self, batch: &Batch) -> Option<Vec<Scalar>> {
        self.words_in(batch, VALUE, value_of)
    }

    /// The cell is left out if no row has floats.
    pub fn with_floats(&self, batch: Batch, floats: &[Option<FloatSum>]) -> Batch {
        if floats.iter().all(Option::is_none) {
            return batch;
        }
        self.with_words(batch, FLOATS, floats.iter().map(|sum| words_of_floats(*sum)))
    }

    pub fn floats_in(&self, batch: &Batch) -> Option<Vec<Option<FloatSum>>> {
        self.words_in(batch, FLOATS, floats_of)
    }

    fn column(&self, position: usize) -> Var {
        FIRST_COLUMN + COLUMNS * self.result + position
    }

    fn with_words<const N: usize>(
        &self,
        batch: Batch,
        first: usize,
        cells: impl Iterator<Item = [u32; N]>,
    ) -> Batch {
        let cells = Vec::from_iter(cells);
        (0..N).fold(batch, |batch, i| {
            batch.with(self.column(first + i), cells.iter().map(|cell| cell[i]).collect())
        })
    }

    fn words_in<const N: usize, T>(
        &self,
        batch: &Batch,
        first: usize,
        read: fn([u32; N]) -> T,
    ) -> Option<Vec<T>> {
        batch.get(self.column(first))?;
        let columns: [_; N] = std::array::from_fn(|i| batch.column(self.column(first + i)));
        Some((0..batch.len).map(|row| read(std::array::from_fn(|i| columns[i][row]))).collect())
    }
}

/// The first word of a value says what the other four are. That of a decimal also has its scale.
const UNKNOWN: u32 = 0;
const ERROR: u32 = 1;
const INTEGER: u32 = 2;
const FLOAT: u32 = 3;
const DOUBLE: u32 = 4;
const DECIMAL: u32 = 1 << 8;

fn words_of(value: Scalar) -> [u32; 5] {
    let (kind, bits) = match value {
        Scalar::Value(InlineValue::Integer(digits)) => (INTEGER, digits as u128),
        Scalar::Value(InlineValue::Decimal(digits, scale)) => {
            (DECIMAL + u32::from(scale), digits as u128)
        }
        Scalar::Value(InlineValue::Float(number)) => (FLOAT, number.to_bits().into()),
        Scalar::Value(InlineValue::Double(number)) => (DOUBLE, number.to_bits().into()),
        Scalar::Error => (ERROR, 0),
        _ => (UNKNOWN, 0),
    };
    words(kind, bits)
}

fn words(kind: u32, bits: u128) -> [u32; 5] {
    [kind, bits as u32, (bits >> 32) as u32, (bits >> 64) as u32, (bits >> 96) as u32]
}

fn bits_of(words: [u32; 4]) -> u128 {
    words.iter().rev().fold(0, |bits, word| bits << 32 | u128::from(*word))
}

/// The first word has the exponent in its upper half.
fn words_of_floats(sum: Option<FloatSum>) -> [u32; 5] {
    let Some(FloatSum { digits, exponent, width }) = sum else { return [UNBOUND; 5] };
    let kind = if width == Width::Float { FLOAT } else { DOUBLE };
    words(u32::from(exponent.cast_unsigned()) << 16 | kind, digits as u128)
}

fn floats_of([first, words @ ..]: [u32; 5]) -> Option<FloatSum> {
    let width = match first & 0xffff {
        FLOAT => Width::Float,
        DOUBLE => Width::Double,
        _ => return None,
    };
    Some(FloatSum { digits: bits_of(words) as i128, exponent: (first >> 16) as i16, width })
}

fn value_of([kind, words @ ..]: [u32; 5]) -> Scalar {
    let bits = bits_of(words);
    Scalar::Value(match kind {
        INTEGER => InlineValue::Integer(bits as i128),
        FLOAT => InlineValue::Float(f32::from_bits(bits as u32)),
        DOUBLE => InlineValue::Double(f64::from_bits(bits as u64)),
        DECIMAL.. => InlineValue::Decimal(bits as i128, (kind - DECIMAL) as u8),
        ERROR => return Scalar::Error,
        _ => return Scalar::Unknown,
    })
}
