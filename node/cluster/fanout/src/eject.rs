//! Which views get no requests for now: the policy of api nodes for the
//! [`Ejector`](beam_wire::resilience::Ejector).

use beam_wire::resilience::{HealthOptions, Outcome, SlowOptions};
use beam_wire::{CallError, Code};
use std::time::Duration;

/// When a view is ejected, and when it is asked again.
pub const HEALTH: HealthOptions = HealthOptions {
    // One failure may be chance, or a lost packet.
    failures: 4,
    slow: Some(SLOW),
    // The pause between probes doubles up to 10 s, so a recovery may go unnoticed for that long.
    probe_after: Duration::from_millis(250),
    probe_after_max: Duration::from_secs(10),
    probe_again_after: Duration::from_millis(100),
    successes: 3,
    relapse: 20,
};

/// A view is slow when one in eight of its outcomes is bad. An answer is bad if it takes more than
/// twice the hedge delay. That is far above the p95, so healthy views have several times fewer.
const SLOW: SlowOptions = SlowOptions {
    outcomes_min: 16,
    one_in: 8,
    bad_min: 4,
    bad_max: 8,
    times_worse: 3,
    recent_min: 2,
    lasting: Duration::from_millis(100),
};

/// What an error shows about the health of the view that returned it; none if the request is at
/// fault.
pub fn is_blamed(error: &CallError) -> Option<Outcome> {
    use Code::*;
    match error.code {
        Overloaded => Some(Outcome::Slow),
        Unavailable | Disconnected | Storage | Internal => Some(Outcome::Failed),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::testing::stories;
    use beam_wire::Name;
    use beam_wire::resilience::Ejector;
    use goldenscript::{Command, Context, Runner};
    use std::error::Error;

    #[test]
    fn stories() {
        stories::run("src/eject/stories", 8, || Stage(Ejector::new(HEALTH)));
    }

    /// Two replicas, `sick` and `healthy`. Times are milliseconds.
    struct Stage(Ejector);

    impl Runner for Stage {
        type Command = Command;

        fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
            let [sick, healthy] =
                ["sick", "healthy"].map(|view| Name::new(view).expect("it is a name"));
            let mut args = command.consume_args();
            let mut number = |key: &str, default: u64| -> Result<u64, Box<dyn Error>> {
                Ok(args.take_key(key).map(|value| value.parse()).transpose()?.unwrap_or(default))
            };
            let (at, times) = (number("at", 0)?, number("times", 1)?);
            let ms = Duration::from_millis;
            let ejector = &mut self.0;
            let output = match command.name.as_str() {
                // sick|healthy|alone OUTCOME at=MS sent=MS times=N: requests to one view; `alone`
                // is `sick` without a replica
                view @ ("sick" | "healthy" | "alone") => {
                    let sent = number("sent", at)?;
                    let outcome = outcome(args.next_pos())?;
                    let (view, rivals) = match view {
                        "sick" => (sick, vec![healthy]),
                        "healthy" => (healthy, vec![sick]),
                        _ => (sick, vec![]),
                    };
                    let ejected = (0..times)
                        .any(|_| ejector.record(&view, outcome, ms(sent), &rivals, ms(at)));
                    format!("{view} is {}", if ejected { "ejected" } else { "not ejected" })
                }
                // both SICK HEALTHY good=N bad=N rounds=N at=MS: in each round of 10 ms, `good`
                // answers in time from both, then `bad` such outcomes
                "both" => {
                    let (good, bad, rounds) =
                        (number("good", 0)?, number("bad", 1)?, number("rounds", 1)?);
                    let outcomes = [outcome(args.next_pos())?, outcome(args.next_pos())?];
                    for round in 0..rounds {
                        let now = ms(at + 10 * round);
                        for request in 0..good + bad {
                            let [of_sick, of_healthy] =
                                if request < good { [Outcome::Ok; 2] } else { outcomes };
                            ejector.record(
                                &sick,
                                of_sick,
                                now,
                                std::slice::from_ref(&healthy),
                                now,
                            );
                            ejector.record(
                                &healthy,
                                of_healthy,
                                now,
                                std::slice::from_ref(&sick),
                                now,
                            );
                        }
                    }
                    ejected(ejector)
                }
                // probe OUTCOME at=MS times=N every=MS: a `lost` probe gets no answer, an `unpaid`
                // one has no budget
                "probe" => {
                    let every = number("every", 0)?;
                    let what = args.next_pos();
                    for at in (0..times).map(|time| ms(at + every * time)) {
                        if !ejector.probe(&sick, at, || what != Some("unpaid")) {
                            return Ok(format!("no probe, {} due", ejector.due(at).count()));
                        }
                        if what != Some("lost") {
                            ejector.probed(&sick, outcome(what)?, at);
                        }
                    }
                    ejected(ejector)
                }
                other => return Err(format!("unknown command {other}").into()),
            };
            args.reject_next()?;
            Ok(output)
        }
    }

    fn outcome(word: Option<&str>) -> Result<Outcome, Box<dyn Error>> {
        match word {
            Some("ok") => Ok(Outcome::Ok),
            Some("slow") => Ok(Outcome::Slow),
            Some("failed") => Ok(Outcome::Failed),
            other => Err(format!("{other:?} is no outcome").into()),
        }
    }

    fn ejected(ejector: &Ejector) -> String {
        let ejected: Vec<&str> = ejector.ejected().map(Name::as_str).collect();
        if ejected.is_empty() {
            "none ejected".to_owned()
        } else {
            format!("ejected: {}", ejected.join(", "))
        }
    }
}
