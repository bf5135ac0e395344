//! Runs the test scripts in `stories/`. Each has events with their times, and the expected
//! decisions.

use super::*;
use crate::Name;
use goldenscript::{Command, Context, Runner};
use std::error::Error;
use std::path::Path;
use std::time::Duration;

#[test]
fn stories() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/resilience/stories");
    let mut files: Vec<_> = folder.read_dir().unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    assert!(files.len() >= 5, "only {} stories in {}", files.len(), folder.display());
    for file in files {
        goldenscript::run(&mut Stage::default(), &file)
            .unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    }
}

/// The objects under test, as configured by the script. Times are in milliseconds.
#[derive(Default)]
struct Stage {
    latency: Option<Latency>,
    backoff: Option<Backoff>,
    budget: Option<Budget>,
    ejector: Option<Ejector>,
}

const NOTHING: &str = "the story has not set this up";

impl Runner for Stage {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let mut args = command.consume_args();
        let mut number = |key: &str| -> Result<Option<u64>, Box<dyn Error>> {
            Ok(args.take_key(key).map(|value| value.parse()).transpose()?)
        };
        let ms = |value: Option<u64>| Duration::from_millis(value.unwrap_or_default());
        let output = match command.name.as_str() {
            // latency assumed=MS weight=N until=N max=N
            "latency" => {
                self.latency = Some(Latency::new(LatencyOptions {
                    assumed: ms(number("assumed")?),
                    assumed_weight: number("weight")?.unwrap_or(4) as u32,
                    assumed_until: number("until")?.unwrap_or(256) as u32,
                    samples_max: number("max")?.unwrap_or(256) as u32,
                }));
                String::new()
            }
            // answers took=MS times=N
            "answers" => {
                let latency = self.latency.as_mut().ok_or(NOTHING)?;
                let took = ms(number("took")?);
                (0..number("times")?.unwrap_or(1)).for_each(|_| latency.record(took));
                let [p50, p90, p95] =
                    [50, 90, 95].map(|percent| millis(latency.percentile(percent)));
                format!("p50 {p50}, p90 {p90}, p95 {p95}, mean {}", millis(latency.mean()))
            }
            // hedge percentile=N percent=N extra=MS min=MS max=MS
            "hedge" => {
                let policy = HedgePolicy {
                    percentile: number("percentile")?.unwrap_or(95) as u32,
                    factor: number("percent")?.unwrap_or(100) as f64 / 100.0,
                    extra: ms(number("extra")?),
                    min: ms(number("min")?),
                    max: ms(Some(number("max")?.unwrap_or(60_000))),
                };
                format!("after {}", millis(policy.delay(self.latency.as_ref().ok_or(NOTHING)?)))
            }
            // backoff first=MS max=MS
            "backoff" => {
                self.backoff = Some(Backoff::new(ms(number("first")?), ms(number("max")?)));
                String::new()
            }
            // pause times=N
            "pause" => {
                let backoff = self.backoff.as_mut().ok_or(NOTHING)?;
                let pauses = (0..number("times")?.unwrap_or(1)).map(|_| millis(backoff.pause()));
                pauses.collect::<Vec<_>>().join(", ")
            }
            // Both kinds of random pauses, from the lowest to the highest random number.
            "jitter" => {
                let backoff = self.backoff.ok_or(NOTHING)?;
                let each = [0, 500, 999].map(|random| {
                    let (mut jittered, mut scattered) = (backoff, backoff);
                    let (jittered, scattered) =
                        (jittered.jittered(|_| random), scattered.scattered(|_| random));
                    format!(
                        "{random}: jittered {}, scattered {}",
                        millis(jittered),
                        millis(scattered)
                    )
                });
                each.join("\n")
            }
            // at_least pause=MS
            "at_least" => {
                self.backoff.as_mut().ok_or(NOTHING)?.at_least(ms(number("pause")?));
                String::new()
            }
            "reset" => {
                self.backoff.as_mut().ok_or(NOTHING)?.reset();
                String::new()
            }
            // budget per_thousand=N per_second=N reserve=N
            "budget" => {
                self.budget = Some(Budget::new(BudgetOptions {
                    per_thousand: number("per_thousand")?.unwrap_or_default(),
                    per_second: number("per_second")?.unwrap_or_default(),
                    reserve: number("reserve")?.unwrap_or_default(),
                }));
                String::new()
            }
            // requests count=N
            "requests" => {
                self.budget.as_mut().ok_or(NOTHING)?.earn(number("count")?.unwrap_or(1) as usize);
                String::new()
            }
            // spend at=MS each=N, until nothing is left
            "spend" | "spend_spare" => {
                let budget = self.budget.as_mut().ok_or(NOTHING)?;
                budget.advance(ms(number("at")?));
                let each = number("each")?.unwrap_or(1) as usize;
                let spent = match command.name.as_str() {
                    "spend" => (0..1000).take_while(|_| budget.spend(each)).count(),
                    _ => (0..1000).take_while(|_| budget.spend_spare(each)).count(),
                };
                let next = budget.next_at().map_or("only after more requests".to_owned(), |at| {
                    format!("at {}", millis(at))
                });
                format!("{spent} allowed, the next {next}")
            }
            // ejector failures=N probe=MS probe_max=MS again=MS successes=N relapse=N slow=yes
            "ejector" => {
                let slow = SlowOptions {
                    outcomes_min: 16,
                    one_in: 8,
                    bad_min: 4,
                    bad_max: 8,
                    times_worse: 3,
                    recent_min: 2,
                    lasting: Duration::from_millis(100),
                };
                self.ejector = Some(Ejector::new(HealthOptions {
                    failures: number("failures")?.unwrap_or(1) as u32,
                    probe_after: ms(number("probe")?),
                    probe_after_max: ms(number("probe_max")?),
                    probe_again_after: ms(number("again")?),
                    successes: number("successes")?.unwrap_or(1) as u32,
                    relapse: number("relapse")?.unwrap_or_default() as u32,
                    slow: args.take_key("slow").map(|_| slow),
                }));
                String::new()
            }
            // ok|slow|failed PEER at=MS sent=MS rival=PEER times=N: outcomes of requests, or of
            // probes if the peer is ejected
            "ok" | "slow" | "failed" => {
                let (at, times) = (ms(number("at")?), number("times")?.unwrap_or(1));
                let sent = number("sent")?.map_or(at, Duration::from_millis);
                let rival = args.take_key("rival").map(Name::new).transpose()?;
                let peer = Name::new(args.next_pos().ok_or("which peer?")?)?;
                let outcome = match command.name.as_str() {
                    "ok" => Outcome::Ok,
                    "slow" => Outcome::Slow,
                    _ => Outcome::Failed,
                };
                let ejector = self.ejector.as_mut().ok_or(NOTHING)?;
                for _ in 0..times {
                    match ejector.is_ejected(&peer) {
                        true => drop(ejector.probed(&peer, outcome, at)),
                        false => drop(ejector.record(&peer, outcome, sent, rival.as_slice(), at)),
                    }
                }
                match ejector.probe_at(&peer) {
                    Some(probe_at) => {
                        format!("{peer} is ejected, the next probe is due at {}", millis(probe_at))
                    }
                    None => format!("{peer} is healthy"),
                }
            }
            // probe PEER at=MS
            "probe" => {
                let at = ms(number("at")?);
                let peer = Name::new(args.next_pos().ok_or("which peer?")?)?;
                let probed = self.ejector.as_mut().ok_or(NOTHING)?.probe(&peer, at, || true);
                format!("{peer} is {}", if probed { "probed" } else { "not probed" })
            }
            other => return Err(format!("unknown command {other}").into()),
        };
        args.reject_next()?;
        Ok(output)
    }
}

fn millis(duration: Duration) -> String {
    format!("{:.0} ms", duration.as_secs_f64() * 1000.0)
}
