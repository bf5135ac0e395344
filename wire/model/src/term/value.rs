//! Numbers, booleans and times as ids hold them, read and written without their lexical forms.
//! `inline.rs` describes the bytes.

use super::Family;
use super::id::*;
use super::inline::{
    DAY_SECONDS, DECIMAL_DIGITS, DECIMAL_LIMIT, PLAIN, SCIENTIFIC, date_of, days_since_1970, padded,
};

/// The bias that is added to the minutes of a time zone, so that 0 can stand for none.
const ZONE_BIAS: i16 = 841;

/// The inverse of each power of five, modulo 2^128. Multiplying by it divides exactly, and is much
/// faster than a division.
const INVERSE_FIVES: [i128; DECIMAL_DIGITS as usize + 1] = {
    let mut inverses = [1i128; DECIMAL_DIGITS as usize + 1];
    let mut power = 1;
    while power < inverses.len() {
        inverses[power] = inverses[power - 1].wrapping_mul((u128::MAX / 5 * 4 + 1) as i128);
        power += 1;
    }
    inverses
};

/// The value that an id contains.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum InlineValue {
    /// An `xsd:boolean`.
    Boolean(bool),
    /// An `xsd:integer`, or a number of a type that is derived from it.
    Integer(i128),
    /// An `xsd:decimal`: its digits, and how many of them follow the point.
    Decimal(i128, u8),
    /// An `xsd:float`.
    Float(f32),
    /// An `xsd:double`.
    Double(f64),
    /// A dateTime, or the first moment of a day, a month or a year.
    Time(Family, Timestamp),
}

/// A point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timestamp {
    /// The seconds since 1970. A missing time zone counts as UTC.
    pub seconds: i64,
    /// The fraction of the second.
    pub nanos: u32,
    /// The time zone, in minutes east of UTC.
    pub zone: Option<i16>,
}

impl TermId {
    /// The value of a valid id. None for texts and hashes.
    #[inline]
    pub fn value(&self) -> Option<InlineValue> {
        let (kind, bytes) = self.parts();
        Some(match kind {
            _ if kind % 2 == 1 => return None,
            INTEGER | NON_POSITIVE_INTEGER..END => InlineValue::Integer(integer_of(bytes)),
            DECIMAL => {
                let zeros = DECIMAL_DIGITS.checked_sub(bytes[15].into())?;
                InlineValue::Decimal(
                    (decimal_of(bytes) >> zeros).wrapping_mul(INVERSE_FIVES[zeros as usize]),
                    bytes[15],
                )
            }
            DOUBLE => InlineValue::Double(double_of(bytes)),
            FLOAT => InlineValue::Float(float_of(bytes)),
            DATE_TIME..=YEAR => InlineValue::Time(self.family(), Timestamp::of(bytes)),
            BOOLEAN => InlineValue::Boolean(bytes[0] != 0),
            _ => return None,
        })
    }

    /// The id of a value in the lexical form that queries compute. None if that id is a hash.
    #[inline]
    pub fn of_value(value: InlineValue) -> Option<TermId> {
        let form = |is_finite| if is_finite { PLAIN } else { SCIENTIFIC };
        Some(match value {
            InlineValue::Boolean(truth) => whole(BOOLEAN, padded(&[truth.into()])),
            InlineValue::Integer(number) => whole(INTEGER, integer_bytes(number)),
            InlineValue::Decimal(mut digits, mut scale) => {
                while scale > 0 && digits % 2 == 0 && digits % 5 == 0 {
                    digits /= 10;
                    scale -= 1;
                }
                let number = digits
                    .checked_mul(10i64.pow(DECIMAL_DIGITS.checked_sub(scale.into())?).into())?;
                let fits = (-DECIMAL_LIMIT..DECIMAL_LIMIT).contains(&number);
                fits.then(|| whole(DECIMAL, decimal_bytes(number, scale)))?
            }
            InlineValue::Float(number) => {
                whole(FLOAT, float_bytes(number, form(number.is_finite())))
            }
            InlineValue::Double(number) => {
                whole(DOUBLE, double_bytes(number, form(number.is_finite())))
            }
            InlineValue::Time(family, time) => {
                time.date()?;
                whole(family.type_bytes().next()?, time.bytes())
            }
        })
    }
}

impl Timestamp {
    /// The beginning of a year in UTC.
    pub fn of_year(year: i32) -> Timestamp {
        Timestamp {
            seconds: days_since_1970(year.into(), 1, 1) * DAY_SECONDS,
            nanos: 0,
            zone: Some(0),
        }
    }

    /// The year, month and day in its own zone. None outside the years 1 to 9999.
    #[inline]
    pub fn date(self) -> Option<[i64; 3]> {
        date_of(self.local_seconds().div_euclid(DAY_SECONDS)).map(Into::into)
    }

    /// The hours, minutes and whole seconds in its own zone.
    #[inline]
    pub fn clock(self) -> [i64; 3] {
        let second = self.local_seconds().rem_euclid(DAY_SECONDS);
        [second / 3600, second / 60 % 60, second % 60]
    }

    #[inline]
    fn local_seconds(self) -> i64 {
        self.seconds.saturating_add(60 * i64::from(self.zone.unwrap_or(0)))
    }

    #[inline]
    pub(super) fn of(bytes: &[u8; 16]) -> Timestamp {
        let bits = u128::from_be_bytes(*bytes);
        let zone = (bits >> 16) as i16;
        Timestamp {
            seconds: (bits >> 64) as i64 ^ i64::MIN,
            nanos: (bits >> 32) as u32,
            zone: (zone > 0).then(|| zone - ZONE_BIAS),
        }
    }

    pub(super) fn bytes(self) -> [u8; 16] {
        let mut bytes = padded(&(self.seconds ^ i64::MIN).to_be_bytes());
        bytes[8..12].copy_from_slice(&self.nanos.to_be_bytes());
        bytes[12..14]
            .copy_from_slice(&self.zone.map_or(0, |minutes| minutes + ZONE_BIAS).to_be_bytes());
        bytes
    }
}

#[inline]
pub(super) fn integer_bytes(number: i128) -> [u8; 16] {
    (number ^ i128::MIN).to_be_bytes()
}

#[inline]
pub(super) fn integer_of(bytes: &[u8; 16]) -> i128 {
    i128::from_be_bytes(*bytes) ^ i128::MIN
}

/// `number` is in units of 10^-18.
#[inline]
pub(super) fn decimal_bytes(number: i128, scale: u8) -> [u8; 16] {
    (((number + DECIMAL_LIMIT) as u128) << 8 | u128::from(scale)).to_be_bytes()
}

#[inline]
pub(super) fn decimal_of(bytes: &[u8; 16]) -> i128 {
    (u128::from_be_bytes(*bytes) >> 8) as i128 - DECIMAL_LIMIT
}

#[inline]
pub(super) fn double_bytes(number: f64, form: u8) -> [u8; 16] {
    let bits = if number.is_nan() { 0x7ff8 << 48 } else { number.to_bits() };
    let ordered = if bits >> 63 == 1 { !bits } else { bits | 1 << 63 };
    (u128::from(ordered) << 64 | u128::from(form) << 56).to_be_bytes()
}

#[inline]
pub(super) fn double_of(bytes: &[u8; 16]) -> f64 {
    let ordered = (u128::from_be_bytes(*bytes) >> 64) as u64;
    f64::from_bits(if ordered >> 63 == 1 { ordered ^ 1 << 63 } else { !ordered })
}

#[inline]
pub(super) fn float_bytes(number: f32, form: u8) -> [u8; 16] {
    let bits = if number.is_nan() { 0x7fc0 << 16 } else { number.to_bits() };
    let ordered = if bits >> 31 == 1 { !bits } else { bits | 1 << 31 };
    (u128::from(ordered) << 96 | u128::from(form) << 88).to_be_bytes()
}

#[inline]
pub(super) fn float_of(bytes: &[u8; 16]) -> f32 {
    let ordered = (u128::from_be_bytes(*bytes) >> 96) as u32;
    f32::from_bits(if ordered >> 31 == 1 { ordered ^ 1 << 31 } else { !ordered })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_month_begins_and_ends_on_its_day() {
        for (year, month) in (1..=9999).flat_map(|year| (1..=12).map(move |month| (year, month))) {
            let first = days_since_1970(year, month, 1);
            let next = days_since_1970(year + month / 12, month % 12 + 1, 1);
            assert_eq!(date_of(first), Some((year, month, 1)));
            assert_eq!(date_of(next - 1), Some((year, month, next - first)));
        }
    }
}
