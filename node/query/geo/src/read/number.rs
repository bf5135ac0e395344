//! The numbers that most literals have, without the detours of a general parser.

/// Up to this many digits, the digits as a whole number and their power of ten are both exact in an
/// `f64`. One division then rounds correctly (Clinger, "How to Read Floating Point Numbers
/// Accurately", 1990).
const DIGITS_MAX: usize = 15;

const POWERS_OF_TEN: [f64; DIGITS_MAX + 1] =
    [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15];

/// Whether a byte can be part of a number.
#[inline]
pub(super) fn is_in_number(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'.' | b'-' | b'+' | b'e' | b'E')
}

/// Reads a number such as `-13.405` at the start of `text`, and returns it with the rest. Negative
/// zero becomes zero. Returns `None` for more than 15 digits, for an exponent, and for what is no
/// number.
#[inline]
pub(super) fn short_decimal(text: &[u8]) -> Option<(f64, &[u8])> {
    let (sign, mut rest) = text.strip_prefix(b"-").map_or((1.0, text), |rest| (-1.0, rest));
    let mut whole = 0_i64;
    let mut take_digits = |text: &mut &[u8]| {
        let before = text.len();
        while let [digit @ b'0'..=b'9', rest @ ..] = *text {
            whole = whole.wrapping_mul(10).wrapping_add(i64::from(digit - b'0'));
            *text = rest;
        }
        before - text.len()
    };

    let leading = take_digits(&mut rest);
    rest = rest.strip_prefix(b".").unwrap_or(rest);
    let decimals = take_digits(&mut rest);
    let is_short = (1..=DIGITS_MAX).contains(&(leading + decimals));
    let has_ended = !rest.first().is_some_and(|byte| is_in_number(*byte));
    (is_short && has_ended).then(|| (sign * whole as f64 / POWERS_OF_TEN[decimals] + 0.0, rest))
}
