//! The seeds of randomized tests, how much they generate, and how to repeat the seed that failed.

use std::ops::Range;

/// Iterates over the seeds of a randomized test: `default`, or those of the environment variable
/// `BEAM_SEEDS`, which is `SEED` or `FROM..TO`. With `BEAM_LONG`, they are the same number of seeds
/// after `default`. If a panic or an error ends the loop early, this prints the command that
/// repeats the seed.
///
/// # Panics
///
/// If `BEAM_SEEDS` is neither.
pub fn seeds(default: Range<u64>) -> Seeds {
    let following = default.end..default.end + (default.end - default.start);
    let default = amount(default, following);
    let requested = std::env::var("BEAM_SEEDS").ok();
    let seeds = requested
        .map_or(Some(default), |text| parse(&text))
        .expect("BEAM_SEEDS is SEED or FROM..TO");
    Seeds { seeds, current: None }
}

/// The amount of generated work in a test: `quick`, or `long` if the environment variable
/// `BEAM_LONG` is set. `.ci/long seeds` runs the tests of each module that calls this function or
/// [`seeds`] once more with that variable.
pub fn amount<T>(quick: T, long: T) -> T {
    if std::env::var_os("BEAM_LONG").is_some() { long } else { quick }
}

fn parse(text: &str) -> Option<Range<u64>> {
    match text.split_once("..") {
        Some((from, to)) => Some(from.parse().ok()?..to.parse().ok()?),
        None => text.parse().ok().map(|seed| seed..seed + 1),
    }
}

/// The seeds of a randomized test.
#[derive(Debug)]
pub struct Seeds {
    seeds: Range<u64>,
    current: Option<u64>,
}

impl Iterator for Seeds {
    type Item = u64;

    fn next(&mut self) -> Option<u64> {
        self.current = self.seeds.next();
        self.current
    }
}

impl Drop for Seeds {
    fn drop(&mut self) {
        if let Some(seed) = self.current {
            // Cargo names the package, and a test runs on a thread with its name.
            let package = std::env::var("CARGO_PKG_NAME").unwrap_or_default();
            let tier = amount("", "BEAM_LONG=1 ");
            let thread = std::thread::current();
            let test = thread.name().unwrap_or_default();
            eprintln!(
                "Seed {seed} failed. To repeat it: {tier}BEAM_SEEDS={seed} cargo test -p \
                 {package} {test}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_seed_or_a_range_can_be_requested() {
        assert_eq!(parse("7"), Some(7..8));
        assert_eq!(parse("100..200"), Some(100..200));
        assert_eq!(["", "x", "1..", "-1"].map(parse), [None, None, None, None]);
    }
}
