//! The networks between datacenters that the benchmark emulates.

use anyhow::{Context, Result, ensure};
use beam_wire::Name;
use beam_wire::env::wan::{self, EmulatedWan};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

/// How many datacenters a profile has: one log node in each.
pub const DATACENTERS: usize = 3;

/// Three datacenters and the networks between them.
#[derive(Clone, Debug)]
pub struct Profile {
    /// The name of the profile, or that of its file.
    pub name: String,
    /// In the order in which the links name them. The log prefers to be led from the first.
    pub datacenters: Vec<Name>,
    /// One for each pair.
    pub links: Vec<Link>,
}

/// The network between two datacenters, the same in both directions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// The two datacenters.
    pub between: (Name, Name),
    /// The median round trip.
    pub round_trip_ms: f64,
    /// How far the round trip deviates from its median, in both directions.
    #[serde(default = "jitter_ms")]
    pub jitter_ms: f64,
    /// Lost packets, in each direction.
    #[serde(default)]
    pub loss_percent: f64,
    /// The bandwidth in each direction.
    #[serde(default = "mbit")]
    pub mbit: f64,
}

fn jitter_ms() -> f64 {
    0.5
}

fn mbit() -> f64 {
    1000.0
}

/// The format of a profile's file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    link: Vec<Link>,
}

/// Two datacenters, and the median round trip between them in ms.
type Pair = (&'static str, &'static str, f64);

/// Networks like those between regions of public clouds.
const BUILT_IN: [(&str, [Pair; DATACENTERS]); 3] = [
    ("us-eu", [("va", "or", 60.0), ("va", "ie", 76.0), ("or", "ie", 130.0)]),
    ("us", [("va", "oh", 12.0), ("va", "or", 60.0), ("oh", "or", 50.0)]),
    ("global", [("va", "ie", 76.0), ("va", "sg", 215.0), ("ie", "sg", 175.0)]),
];

impl Profile {
    /// A built-in profile, or else a file.
    pub fn load(name: &str) -> Result<Profile> {
        if let Some((_, links)) = BUILT_IN.iter().find(|(known, _)| *known == name) {
            let link = |(a, b, round_trip_ms): &Pair| {
                let between = (Name::new(*a)?, Name::new(*b)?);
                anyhow::Ok(Link {
                    between,
                    round_trip_ms: *round_trip_ms,
                    jitter_ms: jitter_ms(),
                    loss_percent: 0.0,
                    mbit: mbit(),
                })
            };
            return Profile::new(name, links.iter().map(link).collect::<Result<_>>()?);
        }
        let text = std::fs::read_to_string(name).with_context(|| {
            let known = BUILT_IN.map(|(known, _)| known).join(", ");
            format!("cannot read the profile {name}: use a file or one of {known}")
        })?;
        let file: File =
            toml::from_str(&text).with_context(|| format!("{name} is not a profile"))?;
        let stem = Path::new(name).file_stem().map_or(name.into(), |stem| stem.to_string_lossy());
        Profile::new(&stem, file.link).with_context(|| format!("{name} is not a profile"))
    }

    fn new(name: &str, links: Vec<Link>) -> Result<Profile> {
        let mut datacenters: Vec<Name> = Vec::new();
        for name in links.iter().flat_map(|link| [&link.between.0, &link.between.1]) {
            if !datacenters.contains(name) {
                datacenters.push(name.clone());
            }
        }
        let mut pairs: Vec<_> =
            links.iter().map(|Link { between: (a, b), .. }| (a.min(b), a.max(b))).collect();
        pairs.sort();
        pairs.dedup();
        let complete = pairs.len() == DATACENTERS && pairs.iter().all(|(a, b)| a != b);
        ensure!(
            complete && links.len() == DATACENTERS && datacenters.len() == DATACENTERS,
            "it must have three datacenters and one [[link]] between each two of them"
        );
        for Link { between: (a, b), round_trip_ms, jitter_ms, loss_percent, mbit } in &links {
            ensure!(
                (0.1..=10_000.0).contains(round_trip_ms),
                "{a}–{b}: round_trip_ms must be 0.1 to 10000"
            );
            let slowest = round_trip_ms.min(JITTER_MS_MAX);
            ensure!(
                (0.0..=slowest).contains(jitter_ms),
                "{a}–{b}: jitter_ms must be 0 to {slowest}"
            );
            ensure!((0.0..=50.0).contains(loss_percent), "{a}–{b}: loss_percent must be 0 to 50");
            ensure!((1.0..=100_000.0).contains(mbit), "{a}–{b}: mbit must be 1 to 100000");
        }
        Ok(Profile { name: name.to_owned(), datacenters, links })
    }

    /// The network between two datacenters; none within one.
    pub fn link(&self, a: usize, b: usize) -> Option<&Link> {
        let (a, b) = (&self.datacenters[a], &self.datacenters[b]);
        self.links.iter().find(|Link { between: (one, other), .. }| {
            (one, other) == (a, b) || (one, other) == (b, a)
        })
    }

    /// Emulates the networks. A datacenter's place is its position. Further places are in the
    /// datacenters in turn.
    pub fn emulate(&self) -> Result<EmulatedWan<usize>> {
        let profile = self.clone();
        let emulated = EmulatedWan::start(move |from: &usize, to: &usize| {
            let count = profile.datacenters.len();
            profile.link(from % count, to % count).map(|link| wan::Link {
                one_way: Duration::from_secs_f64(link.round_trip_ms / 2e3),
                jitter: Duration::from_secs_f64(link.jitter_ms / 1e3),
                loss: link.loss_percent / 100.0,
                bytes_per_second: Some(link.mbit * 125_000.0),
            })
        });
        emulated.context("cannot emulate a WAN")
    }
}

/// With more, packets would overtake each other.
const JITTER_MS_MAX: f64 = 40.0;

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Profile> {
        Profile::new("test", toml::from_str::<File>(text)?.link)
    }

    #[test]
    fn a_profile_needs_a_network_between_each_two_of_three_datacenters() -> Result<()> {
        let link = |a: &str, b: &str| {
            format!("[[link]]\nbetween = [\"{a}\", \"{b}\"]\nround_trip_ms = 20\n")
        };
        let profile =
            parse(&(link("x", "y") + &link("y", "z") + &link("z", "x") + "loss_percent = 1\n"))?;
        assert_eq!(
            profile.datacenters.iter().map(Name::as_str).collect::<Vec<_>>(),
            ["x", "y", "z"]
        );
        assert_eq!(profile.link(0, 2).map(|link| link.loss_percent), Some(1.0));
        assert!(profile.link(1, 1).is_none());
        assert!(parse(&(link("x", "y") + &link("y", "z"))).is_err(), "one is missing");
        assert!(
            parse(&(link("x", "y") + &link("y", "z") + &link("y", "x"))).is_err(),
            "one is there twice"
        );
        assert!(
            parse(&(link("x", "y") + &link("y", "z") + &link("z", "x") + "jitter_ms = 21\n"))
                .is_err()
        );
        Ok(())
    }

    #[test]
    fn built_in_profiles_are_valid() {
        for (name, _) in BUILT_IN {
            assert!(Profile::load(name).is_ok(), "{name}");
        }
    }
}
