//! Inline values: 16 bytes that sort like the values, and from which the exact lexical form can be
//! restored. Literals that are not in canonical form are not stored inline.

use super::id::*;
use super::value::*;

/// The maximum number of fraction digits of an inline decimal.
pub(super) const DECIMAL_DIGITS: u32 = 18;
const DECIMAL_ONE: i128 = 10i128.pow(DECIMAL_DIGITS);
/// Decimals, multiplied by [`DECIMAL_ONE`], are between minus this and this: 15 bytes.
pub(super) const DECIMAL_LIMIT: i128 = 1 << 119;
pub(super) const DAY_SECONDS: i64 = 86_400;

/// Encodes a literal of the datatype `kind`, if it is in canonical form and fits.
pub(super) fn write(kind: u8, lexical: &str) -> Option<[u8; 16]> {
    match kind {
        BOOLEAN => match lexical {
            "false" => Some(padded(&[0])),
            "true" => Some(padded(&[1])),
            _ => None,
        },
        DECIMAL => decimal(lexical),
        FLOAT => float(lexical),
        DOUBLE => double(lexical),
        DATE_TIME | DATE | YEAR_MONTH | YEAR => instant(kind, lexical),
        _ => {
            let value = integer(lexical)?;
            let (min, max) = integer_bounds(kind)?;
            (min..=max).contains(&value).then(|| integer_bytes(value))
        }
    }
}

/// Decodes a literal. The caller checks that encoding it gives the same bytes.
pub(super) fn read(kind: u8, value: &[u8; 16]) -> Option<String> {
    match kind {
        BOOLEAN => Some(if value[0] == 0 { "false" } else { "true" }.into()),
        DECIMAL => read_decimal(value),
        FLOAT => read_float(value),
        DOUBLE => read_double(value),
        DATE_TIME | DATE | YEAR_MONTH | YEAR => read_instant(kind, value),
        _ => Some(integer_of(value).to_string()),
    }
}

/// A string of at most 16 bytes, padded with zeros. A string that ends with a zero is excluded,
/// because it would equal a shorter one.
pub(super) fn string(text: &str) -> Option<[u8; 16]> {
    (text.len() <= 16 && !text.ends_with('\0')).then(|| padded(text.as_bytes()))
}

pub(super) fn read_string(value: &[u8]) -> Option<String> {
    String::from_utf8(unpadded(value).to_vec()).ok()
}

pub(super) fn unpadded(value: &[u8]) -> &[u8] {
    &value[..value.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)]
}

/// A string of at most 14 bytes, then a language of two or three letters as a base-27 number.
pub(super) fn language_string(text: &str, language: &str) -> Option<[u8; 16]> {
    let letters = language.as_bytes();
    let fits = text.len() <= 14 && !text.ends_with('\0') && (2..=3).contains(&letters.len());
    if !fits || !letters.iter().all(u8::is_ascii_lowercase) {
        return None;
    }
    let digit = |i: usize| letters.get(i).map_or(0, |c| u16::from(c - b'a') + 1);
    let mut value = padded(text.as_bytes());
    value[14..].copy_from_slice(&((digit(0) * 27 + digit(1)) * 27 + digit(2)).to_be_bytes());
    Some(value)
}

pub(super) fn read_language_string(value: &[u8; 16]) -> Option<(String, String)> {
    Some((read_string(&value[..14])?, read_string(&read_language(value)?)?))
}

/// The letters of the language, padded.
pub(super) fn read_language(value: &[u8; 16]) -> Option<[u8; 3]> {
    let number = u16::from_be_bytes([value[14], value[15]]);
    let digits = [number / 27 / 27, number / 27 % 27, number % 27];
    let letter = |digit: u16| {
        u8::try_from(digit).ok().filter(|d| (1..=26).contains(d)).map(|d| b'a' + d - 1)
    };
    Some([
        letter(digits[0])?,
        letter(digits[1])?,
        if digits[2] == 0 { 0 } else { letter(digits[2])? },
    ])
}

#[inline]
pub(super) fn padded(bytes: &[u8]) -> [u8; 16] {
    let mut value = [0; 16];
    value[..bytes.len()].copy_from_slice(bytes);
    value
}

/// Canonical integers have no leading zeros and no plus sign.
fn integer(text: &str) -> Option<i128> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let canonical = !digits.is_empty()
        && digits.bytes().all(|c| c.is_ascii_digit())
        && (!digits.starts_with('0') || text == "0");
    if canonical { text.parse().ok() } else { None }
}

/// The range of an integer type. A literal outside of it is ill-typed.
fn integer_bounds(kind: u8) -> Option<(i128, i128)> {
    Some(match kind {
        INTEGER => (i128::MIN, i128::MAX),
        NON_POSITIVE_INTEGER => (i128::MIN, 0),
        NEGATIVE_INTEGER => (i128::MIN, -1),
        LONG => (i64::MIN.into(), i64::MAX.into()),
        INT => (i32::MIN.into(), i32::MAX.into()),
        SHORT => (i16::MIN.into(), i16::MAX.into()),
        BYTE => (i8::MIN.into(), i8::MAX.into()),
        NON_NEGATIVE_INTEGER => (0, i128::MAX),
        UNSIGNED_LONG => (0, u64::MAX.into()),
        UNSIGNED_INT => (0, u32::MAX.into()),
        UNSIGNED_SHORT => (0, u16::MAX.into()),
        UNSIGNED_BYTE => (0, u8::MAX.into()),
        POSITIVE_INTEGER => (1, i128::MAX),
        _ => return None,
    })
}

/// The number times 10^18 in 15 bytes, then the number of fraction digits: "1.5" and "1.50" are
/// different, and sort next to each other.
fn decimal(text: &str) -> Option<[u8; 16]> {
    let (whole, fraction) = text.split_once('.').map_or((text, None), |(w, f)| (w, Some(f)));
    let negative = whole.starts_with('-');
    // "-0.5" is canonical where the integer "-0" is not.
    let whole = if whole == "-0" { 0 } else { integer(whole)? };
    let (part, digits) = match fraction {
        None => (0, 0),
        Some(f)
            if f.is_empty()
                || f.len() > DECIMAL_DIGITS as usize
                || !f.bytes().all(|c| c.is_ascii_digit()) =>
        {
            return None;
        }
        Some(f) => {
            (f.parse::<i128>().ok()? * 10i128.pow(DECIMAL_DIGITS - f.len() as u32), f.len() as u8)
        }
    };
    let number =
        whole.checked_mul(DECIMAL_ONE)?.checked_add(if negative { -part } else { part })?;
    if !(-DECIMAL_LIMIT..DECIMAL_LIMIT).contains(&number) || (negative && number == 0) {
        return None;
    }
    Some(decimal_bytes(number, digits))
}

fn read_decimal(value: &[u8; 16]) -> Option<String> {
    let number = decimal_of(value);
    let digits = usize::from(value[15]);
    let sign = if number < 0 { "-" } else { "" };
    let (whole, part) =
        (number.unsigned_abs() / DECIMAL_ONE as u128, number.unsigned_abs() % DECIMAL_ONE as u128);
    let part = format!("{part:018}");
    match digits {
        0 => Some(format!("{sign}{whole}")),
        _ => Some(format!("{sign}{whole}.{}", part.get(..digits)?)),
    }
}

/// Two lexical forms count as canonical: that of XML Schema ("1.5E0"), and the shortest one without
/// an exponent ("1.5"), which SPARQL engines compute. This byte after the number distinguishes
/// them.
pub(super) const SCIENTIFIC: u8 = 0;
pub(super) const PLAIN: u8 = 1;

fn double(text: &str) -> Option<[u8; 16]> {
    let number = special(text, [f64::INFINITY, f64::NEG_INFINITY, f64::NAN])
        .or_else(|| text.parse().ok())?;
    let form = if text == scientific(&format!("{number:E}")) {
        SCIENTIFIC
    } else if number.is_finite() && text == number.to_string() {
        PLAIN
    } else {
        return None;
    };
    Some(double_bytes(number, form))
}

fn read_double(value: &[u8; 16]) -> Option<String> {
    let number = double_of(value);
    Some(if value[8] == PLAIN { number.to_string() } else { scientific(&format!("{number:E}")) })
}

fn float(text: &str) -> Option<[u8; 16]> {
    let number = special(text, [f32::INFINITY, f32::NEG_INFINITY, f32::NAN])
        .or_else(|| text.parse().ok())?;
    let form = if text == scientific(&format!("{number:E}")) {
        SCIENTIFIC
    } else if number.is_finite() && text == number.to_string() {
        PLAIN
    } else {
        return None;
    };
    Some(float_bytes(number, form))
}

fn read_float(value: &[u8; 16]) -> Option<String> {
    let number = float_of(value);
    Some(if value[4] == PLAIN { number.to_string() } else { scientific(&format!("{number:E}")) })
}

/// The names of infinity and NaN in XML Schema.
fn special<F: Copy>(text: &str, [infinity, minus_infinity, nan]: [F; 3]) -> Option<F> {
    match text {
        "INF" => Some(infinity),
        "-INF" => Some(minus_infinity),
        "NaN" => Some(nan),
        _ => None,
    }
}

/// Converts Rust's shortest form with an exponent ("1E0", "inf") to that of XML Schema ("1.0E0",
/// "INF").
fn scientific(text: &str) -> String {
    match text {
        "inf" => "INF".into(),
        "-inf" => "-INF".into(),
        _ => match text.split_once('E') {
            Some((mantissa, exponent)) if !mantissa.contains('.') => {
                format!("{mantissa}.0E{exponent}")
            }
            _ => text.into(),
        },
    }
}

/// A point in time: seconds since 1970 in 8 bytes, nanoseconds in 4, and the time zone in 2
/// (minutes east of UTC plus 841; 0 without a time zone, and then the seconds are as in UTC). A
/// day, month or year is stored as its first moment.
fn instant(kind: u8, text: &str) -> Option<[u8; 16]> {
    let (text, zone) = split_zone(text)?;
    let (date, time) = match kind {
        DATE_TIME => text.split_once('T')?,
        _ => (text, "00:00:00"),
    };
    let mut parts = date.split('-');
    let year = number(parts.next()?, 4)?;
    let month = if kind == YEAR { 1 } else { number(parts.next()?, 2)? };
    let day = if kind == YEAR || kind == YEAR_MONTH { 1 } else { number(parts.next()?, 2)? };
    if parts.next().is_some()
        || year == 0
        || !(1..=12).contains(&month)
        || !(1..=month_days(year, month)).contains(&day)
    {
        return None;
    }
    let (time, fraction) = time.split_once('.').map_or((time, None), |(t, f)| (t, Some(f)));
    let mut parts = time.split(':');
    let (hour, minute, second) =
        (number(parts.next()?, 2)?, number(parts.next()?, 2)?, number(parts.next()?, 2)?);
    if parts.next().is_some() || hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    let nanos = match fraction {
        None => 0,
        Some(f) if f.is_empty() || f.len() > 9 || f.ends_with('0') => return None,
        Some(f) => number(f, f.len())? * 10i64.pow(9 - f.len() as u32),
    };
    let local =
        days_since_1970(year, month, day) * DAY_SECONDS + hour * 3600 + minute * 60 + second;
    let seconds = local - zone.unwrap_or(0) * 60;
    Some(
        Timestamp { seconds, nanos: nanos as u32, zone: zone.map(|minutes| minutes as i16) }
            .bytes(),
    )
}

fn read_instant(kind: u8, value: &[u8; 16]) -> Option<String> {
    let time @ Timestamp { nanos, zone, .. } = Timestamp::of(value);
    let [year, month, day] = time.date()?;
    let mut text = String::with_capacity(32);
    let mut put = |before: &str, number: i64| {
        text.push_str(before);
        text.extend([number / 10, number % 10].map(|digit| char::from(b'0' + digit as u8)));
    };
    put("", year / 100);
    put("", year % 100);
    if kind != YEAR {
        put("-", month);
    }
    if kind == DATE || kind == DATE_TIME {
        put("-", day);
    }
    if kind == DATE_TIME {
        ["T", ":", ":"]
            .into_iter()
            .zip(time.clock())
            .for_each(|(before, number)| put(before, number));
        if nanos != 0 {
            text += format!(".{nanos:09}").trim_end_matches('0');
        }
    }
    match zone {
        None => {}
        Some(0) => text.push('Z'),
        Some(minutes) => {
            let sign = if minutes < 0 { '-' } else { '+' };
            text += &format!("{sign}{:02}:{:02}", minutes.abs() / 60, minutes.abs() % 60);
        }
    }
    Some(text)
}

/// Splits off the time zone, in minutes. None if the time zone is not canonical.
fn split_zone(text: &str) -> Option<(&str, Option<i64>)> {
    if let Some(text) = text.strip_suffix('Z') {
        return Some((text, Some(0)));
    }
    let bytes = text.as_bytes();
    // A zone ends with "hh:mm" after its sign; a time ends with "mm:ss" after a colon or digit.
    let Some(at) = bytes
        .len()
        .checked_sub(6)
        .filter(|at| matches!(bytes[*at], b'+' | b'-') && bytes[at + 3] == b':')
    else {
        return Some((text, None));
    };
    let (hours, minutes) = (number(text.get(at + 1..at + 3)?, 2)?, number(text.get(at + 4..)?, 2)?);
    let offset = hours * 60 + minutes;
    if minutes > 59 || offset > 840 || offset == 0 {
        return None;
    }
    Some((&text[..at], Some(if bytes[at] == b'-' { -offset } else { offset })))
}

/// A number of exactly `digits` digits.
fn number(text: &str, digits: usize) -> Option<i64> {
    (text.len() == digits && text.bytes().all(|c| c.is_ascii_digit())).then(|| text.parse().ok())?
}

fn month_days(year: i64, month: i64) -> i64 {
    match month {
        2 if year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Days since 1970-01-01 in the Gregorian calendar. Years start in March here, so that the leap day
/// is the last day of its year.
#[inline]
pub(super) fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    let (year, month) = if month <= 2 { (year - 1, month + 9) } else { (year, month - 3) };
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    365 * year + leap_days + (153 * month + 2) / 5 + day - 1 - 719_468
}

/// The inverse of [`days_since_1970`], for years 1 to 9999.
#[inline]
pub(super) fn date_of(days: i64) -> Option<(i64, i64, i64)> {
    let (first, last) = (days_since_1970(1, 1, 1), days_since_1970(9999, 12, 31));
    if !(first..=last).contains(&days) {
        return None;
    }
    // Counted from March of the year 0, the calendar repeats after 400 years. Within these, the
    // leap days are taken out.
    let days = (days + 719_468) as u32;
    let (era, of_era) = (days / 146_097, days % 146_097);
    let year = (of_era - of_era / 1460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year + year / 4 - year / 100);
    let month = (5 * of_year + 2) / 153;
    let day = of_year - (153 * month + 2) / 5 + 1;
    let (year, month) = if month < 10 { (year, month + 3) } else { (year + 1, month - 9) };
    Some(((400 * era + year).into(), month.into(), day.into()))
}
