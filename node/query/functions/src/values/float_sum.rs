//! Sums of floats and doubles in a machine word, without rounding. They have room for the numbers
//! of most data. An [`Accumulator`](super::Accumulator) takes the others.

use super::sum::partial_term;
use oxrdf::Term;

/// The datatype of a sum of floating-point numbers. A single double makes it a double.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Width {
    /// `xsd:float`.
    Float,
    /// `xsd:double`.
    Double,
}

/// A sum of finite numbers: `digits`, times two to the power of `exponent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FloatSum {
    /// The digits, with the sign.
    pub digits: i128,
    /// The power of two of the last digit.
    pub exponent: i16,
    /// The datatype of the result.
    pub width: Width,
}

impl FloatSum {
    /// The sum of one number. Returns none for infinity and NaN.
    #[inline]
    pub fn of(number: f64, width: Width) -> Option<FloatSum> {
        const FRACTION_BITS: u32 = f64::MANTISSA_DIGITS - 1;
        let bits = number.abs().to_bits();
        let fraction = bits & ((1 << FRACTION_BITS) - 1);
        let (size, exponent) = match (bits >> FRACTION_BITS) as i16 {
            0x7ff => return None,
            0 if fraction == 0 => return Some(FloatSum { digits: 0, exponent: 0, width }),
            0 => (fraction, -1074),
            biased => (fraction | 1 << FRACTION_BITS, biased - 1075),
        };
        let zeros = size.trailing_zeros();
        let size = (size >> zeros) as i64;
        let digits = if number < 0.0 { -size } else { size };
        Some(FloatSum { digits: digits.into(), exponent: exponent + zeros as i16, width })
    }

    /// The product with a weight. Returns none if its digits do not fit.
    #[inline]
    pub fn times(self, weight: u32) -> Option<FloatSum> {
        match weight {
            1 => Some(self),
            _ => Some(FloatSum { digits: self.digits.checked_mul(weight.into())?, ..self }),
        }
    }

    /// Returns none if the digits of the sum do not fit.
    #[inline]
    pub fn plus(self, other: FloatSum) -> Option<FloatSum> {
        let width = self.width.max(other.width);
        let (low, high) = match (self.digits, other.digits) {
            (0, _) => return Some(FloatSum { width, ..other }),
            (_, 0) => return Some(FloatSum { width, ..self }),
            _ if self.exponent <= other.exponent => (self, other),
            _ => (other, self),
        };
        let shift = u32::from(high.exponent.abs_diff(low.exponent));
        if shift >= high.digits.unsigned_abs().leading_zeros() {
            return None;
        }
        let digits = low.digits.checked_add(high.digits << shift)?;
        Some(FloatSum { digits, exponent: low.exponent, width })
    }

    /// The nearest number of its width.
    #[inline]
    pub fn rounded(self) -> f64 {
        // Only the conversion rounds: no term of the sum has digits below the least number.
        match self.width {
            Width::Float => libm::scalbnf(self.digits as f32, self.exponent.into()).into(),
            Width::Double => libm::scalbn(self.digits as f64, self.exponent.into()),
        }
    }

    /// What [`FloatSum::rounded`] leaves out. Returns none if the sum is too large for its width.
    pub fn remainder(self) -> Option<FloatSum> {
        self.plus(FloatSum::of(-self.rounded(), self.width)?)
    }

    /// A literal that only a sum takes.
    pub fn to_term(self) -> Term {
        partial_term(self.width, 0, self.digits, self.exponent.into())
    }
}
