//! Reads the value of every option that takes a length of time.

use beam_wire::time::parse_seconds_or_duration;
use std::time::Duration;

/// A duration such as `500ms`, `2m` or `1h30m`, or a plain number of seconds.
pub fn parse(text: &str) -> Result<Duration, String> {
    parse_seconds_or_duration(text).map_err(|error| error.to_string())
}

/// The seconds of `--timeout`. It takes any number, also `inf`, and its user brings that into
/// range.
pub fn seconds(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(seconds) if !seconds.is_nan() => Ok(seconds),
        _ => parse(text).map(|duration| duration.as_secs_f64()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_number_means_seconds() {
        for (text, ms) in [
            ("30", 30_000),
            ("0.25", 250),
            ("0", 0),
            ("2m", 120_000),
            ("1h30m", 5_400_000),
            ("5ms", 5),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(ms)), "{text}");
            assert_eq!(seconds(text), Ok(ms as f64 / 1e3), "{text}");
        }
        for text in ["", "soon", "-1", "-2m", "2 parsecs", "nan", "inf", "1e30"] {
            assert!(parse(text).unwrap_err().contains("such as 500ms"), "{text}");
        }
        assert_eq!(seconds("inf"), Ok(f64::INFINITY));
        assert!(seconds("nan").is_err());
    }
}
