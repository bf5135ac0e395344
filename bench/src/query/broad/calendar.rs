//! Converts between numbers of days since 1970 and the lexical forms of dates.

use std::ops::Range;

/// Offers, reviews, messages and orders are from the years 2020 to 2024.
pub const ACTIVE_DAYS: Range<u32> = 18_262..20_089;
/// Persons are born in the years 1970 to 2004.
pub const BIRTH_DAYS: Range<u32> = 0..12_784;

/// Returns a day as `2020-01-31`.
pub fn date(day: u32) -> String {
    let day = i64::from(day);
    let mut year = 1970 + day / 365;
    while first_day(year, 1) > day {
        year -= 1;
    }
    let mut month = 12;
    while first_day(year, month) > day {
        month -= 1;
    }
    format!("{year}-{month:02}-{:02}", day - first_day(year, month) + 1)
}

/// Returns the milliseconds since 1970 of a date or a dateTime whose year has four digits. No zone
/// means UTC.
pub fn instant_ms(lexical: &str) -> Option<i64> {
    let field = |text: &str, at: Range<usize>| text.get(at)?.parse::<i64>().ok();
    let day = first_day(field(lexical, 0..4)?, field(lexical, 5..7)?) + field(lexical, 8..10)? - 1;
    let rest = lexical.get(10..)?;
    let (time, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let minutes = |text: &str| Some(field(text, 1..3)? * 60 + field(text, 4..6)?);
    let zone_minutes = match zone.chars().next() {
        Some('+') => minutes(zone)?,
        Some('-') => -minutes(zone)?,
        _ => 0,
    };
    let time_ms = match time {
        "" => 0,
        _ => minutes(time)? * 60_000 + (time.get(7..)?.parse::<f64>().ok()? * 1e3).round() as i64,
    };
    Some((day * 24 * 60 - zone_minutes) * 60_000 + time_ms)
}

/// Returns the first day of a month. Years are counted from March, so that a leap day is the last
/// of its year.
fn first_day(year: i64, month: i64) -> i64 {
    const DAYS_BEFORE_1970: i64 = 719_468;
    let year = year - i64::from(month < 3);
    let leap_days = year / 4 - year / 100 + year / 400;
    // From March on, every five months have 153 days.
    let days_since_march = (153 * ((month + 9) % 12) + 2) / 5;
    365 * year + leap_days + days_since_march - DAYS_BEFORE_1970
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_have_their_dates() {
        let days = [0, ACTIVE_DAYS.start + 59, ACTIVE_DAYS.end - 1];
        assert_eq!(days.map(date), ["1970-01-01", "2020-02-29", "2024-12-31"]);
    }
}
