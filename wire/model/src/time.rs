//! Times and durations, and how people name a version of the database.

use crate::ids::{Epoch, LogIndex};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};
use time::OffsetDateTime;
use time::format_description::well_known::Iso8601;

/// A time, in milliseconds since 1970 in UTC. It is displayed as in RFC 3339.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Timestamp(pub u64);

/// The end of the year 9999. RFC 3339 has no later times.
const DISPLAYED_MAX: Timestamp = Timestamp(253_402_300_799_999);

impl Timestamp {
    /// The time at a duration since 1970.
    pub fn from_unix(since_1970: Duration) -> Timestamp {
        Timestamp(u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX))
    }

    /// The time that is so much earlier, and not before 1970.
    pub fn before(self, duration: Duration) -> Timestamp {
        Timestamp(self.0.saturating_sub(Timestamp::from_unix(duration).0))
    }

    /// The time that is so much later.
    pub fn after(self, duration: Duration) -> Timestamp {
        Timestamp(self.0.saturating_add(Timestamp::from_unix(duration).0))
    }

    /// The time since an earlier one; zero if that is later.
    pub fn since(self, earlier: Timestamp) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// The whole seconds since 1970.
    pub fn second(self) -> u64 {
        self.0 / 1000
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_rfc3339_millis(
            UNIX_EPOCH + Duration::from_millis(self.0.min(DISPLAYED_MAX.0)),
        )
        .fmt(f)
    }
}

/// A text names no time, duration or version. The message says what is expected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TimeError(String);

/// Parses a duration such as `90s`, `10m`, `1h30m` or `35d`.
///
/// # Errors
/// If a number has no known unit.
pub fn parse_duration(text: &str) -> Result<Duration, TimeError> {
    humantime::parse_duration(text)
        .map_err(|_| TimeError(format!("{text:?} is no duration such as 90s, 10m, 24h or 7d")))
}

/// As [`parse_duration`], or a plain number of seconds.
///
/// # Errors
/// If it is neither.
pub fn parse_seconds_or_duration(text: &str) -> Result<Duration, TimeError> {
    let parsed = match text.parse::<f64>() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        Err(_) => parse_duration(text).ok(),
    };
    parsed.ok_or_else(|| {
        TimeError(
            "write a duration such as 500ms, 90s, 2m or 1h, or a number of seconds".to_owned(),
        )
    })
}

/// A duration as [`parse_duration`] reads it.
pub fn display_duration(duration: Duration) -> impl fmt::Display {
    humantime::format_duration(duration)
}

/// A version of the database, as a command line or a URL names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum When {
    /// `latest`
    Latest,
    /// `recent`
    Recent,
    /// `INDEX` in the current epoch, or `EPOCH.INDEX`.
    Index(Option<Epoch>, LogIndex),
    /// A time of ISO 8601 with its zone, such as `2026-12-26T14:05Z`.
    Time(Timestamp),
    /// A duration before now, such as `-10m`.
    Ago(Duration),
}

impl When {
    /// The time that it names, if it names one.
    pub fn time(self, now: Timestamp) -> Option<Timestamp> {
        match self {
            When::Time(time) => Some(time),
            When::Ago(duration) => Some(now.before(duration)),
            When::Latest | When::Recent | When::Index(..) => None,
        }
    }
}

impl FromStr for When {
    type Err = TimeError;

    fn from_str(text: &str) -> Result<When, TimeError> {
        match text {
            "latest" => Ok(When::Latest),
            "recent" => Ok(When::Recent),
            _ if text.starts_with('-') => parse_duration(&text[1..]).map(When::Ago),
            _ if text.contains('-') => parse_time(text).map(When::Time),
            _ => parse_index(text).ok_or_else(|| {
                TimeError(format!(
                    "expected latest, recent, INDEX, EPOCH.INDEX, a time such as \
                     2026-12-26T14:05Z, or -10m, not {text:?}"
                ))
            }),
        }
    }
}

fn parse_index(text: &str) -> Option<When> {
    Some(match text.split_once('.') {
        Some((epoch, index)) => {
            When::Index(Some(Epoch(epoch.parse().ok()?)), LogIndex(index.parse().ok()?))
        }
        None => When::Index(None, LogIndex(text.parse().ok()?)),
    })
}

fn parse_time(text: &str) -> Result<Timestamp, TimeError> {
    let mut iso = text.to_ascii_uppercase();
    // RFC 3339 allows a space before the time. A later one was the plus sign of the zone, until a
    // URL was decoded.
    if !iso.contains('T') {
        iso = iso.replacen(' ', "T", 1);
    }
    let time = OffsetDateTime::parse(&iso.replace(' ', "+"), &Iso8601::PARSING).map_err(|_| {
        TimeError(format!(
            "{text:?} is no time with a date and a zone, such as 2026-12-26T14:05Z or \
             2026-12-26T15:05:30+01:00"
        ))
    })?;
    // The library reads the fraction of a second as a floating-point number, which may be a
    // nanosecond too low.
    let milliseconds = (time.unix_timestamp_nanos() + 1) / 1_000_000;
    Ok(Timestamp(u64::try_from(milliseconds).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-26T14:05Z, by `date -d 2026-12-26T14:05Z +%s`.
    const AFTERNOON: u64 = 1_798_293_900_000;

    #[test]
    fn versions_are_named_by_index_time_or_age() {
        let time = |ms| When::Time(Timestamp(AFTERNOON + ms));
        let cases = [
            ("latest", When::Latest),
            ("4711", When::Index(None, LogIndex(4711))),
            ("2.4711", When::Index(Some(Epoch(2)), LogIndex(4711))),
            ("-10m", When::Ago(Duration::from_secs(600))),
            ("-1h30m", When::Ago(Duration::from_secs(5400))),
            ("2026-12-26T14:05Z", time(0)),
            ("2026-12-26 14:05:07z", time(7000)),
            ("2026-12-26T15:05:00.25+01:00", time(250)),
            ("2026-12-26T15:05 01:00", time(0)),
            ("2026-12-26T09:05-05:00", time(0)),
            ("1969-07-20T20:17Z", When::Time(Timestamp(0))),
        ];
        for (text, when) in cases {
            assert_eq!(text.parse(), Ok(when), "{text}");
        }
    }

    #[test]
    fn a_mistake_is_answered_with_an_example() {
        let cases = [
            ("yesterday", "-10m"),
            ("10m", "-10m"),
            ("-10", "90s"),
            ("2026-12-26", "zone"),
            ("2026-12-26T14:05", "zone"),
            ("2026-02-30T14:05Z", "14:05Z"),
            ("1.2.3", "EPOCH.INDEX"),
        ];
        for (text, example) in cases {
            let error = text.parse::<When>().unwrap_err().to_string();
            assert!(error.contains(example), "{text}: {error}");
        }
    }

    #[test]
    fn a_displayed_time_is_read_as_the_same_millisecond() {
        assert_eq!(Timestamp(AFTERNOON + 7).to_string(), "2026-12-26T14:05:00.007Z");
        assert_eq!(Timestamp(u64::MAX).to_string(), "9999-12-31T23:59:59.999Z");
        for time in (AFTERNOON..AFTERNOON + 60_000).map(Timestamp) {
            assert_eq!(time.to_string().parse(), Ok(When::Time(time)));
        }
    }
}
