//! Whether to ask another view now, to wait, or to give up: decided here, without I/O and without a
//! clock.
//!
//! A [`Hedge`] decides for one part of a question. It asks one view. If that is slower than its
//! hedge delay, and the budget allows it, another view is asked as well, and a further one whenever
//! all that were asked are slow. The first answer is used. When a view fails, another is asked at
//! once. When none is left, all that failed are tried again after a pause, a few times. Times are
//! durations since an arbitrary fixed moment.

use beam_wire::Name;
use beam_wire::resilience::{Backoff, Budget, BudgetOptions, HedgePolicy};
use std::collections::BTreeSet;
use std::time::Duration;

/// The hedge delay is 1.5 × the p95 of a view: with less, hedges would use up their budget while
/// all views are healthy. Timers have a resolution of 1 ms. After 2 s interactive users have given
/// up.
pub const DELAY: HedgePolicy = HedgePolicy {
    percentile: 95,
    factor: 1.5,
    extra: Duration::ZERO,
    min: Duration::from_millis(1),
    max: Duration::from_secs(2),
};

/// One extra request for 20 ordinary ones, so 5 % at most. When a view stops, all requests that
/// wait for it should be hedged until it is ejected: the reserve of 25 pays for that.
pub const BUDGET: BudgetOptions = BudgetOptions { per_thousand: 50, per_second: 0, reserve: 25 };

/// Requests to send together, which cover the part: one, unless no single view serves all of its
/// points.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt<P> {
    /// What to send.
    pub parts: Vec<P>,
    /// The views that are asked, in the order of `parts`.
    pub views: Vec<Name>,
    /// Without an answer after this time, others are asked as well.
    pub hedge_delay: Duration,
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next<P> {
    /// Send these requests.
    Send {
        /// The number that identifies the attempt from now on.
        attempt: usize,
        /// What to send.
        parts: Vec<P>,
        /// The attempt is a hedge: other attempts are running, and slower than their hedge delay.
        hedge: bool,
    },
    /// Do nothing until this time.
    WaitUntil(Duration),
    /// Stop.
    GiveUp(GiveUp),
}

/// Why to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GiveUp {
    /// There is no time left.
    Deadline,
    /// All views that could answer have failed repeatedly; or there is none.
    NoViewLeft,
}

/// The decisions for one part.
#[derive(Debug)]
pub struct Hedge {
    deadline: Duration,
    /// The decisions are for one part of an attempt that was split over several views. The
    /// attempt's requests have already added to the budget.
    within: bool,
    attempts: Vec<Running>,
    failed: BTreeSet<Name>,
    rounds_left: u32,
    between_rounds: Backoff,
    pause_until: Option<Duration>,
}

#[derive(Debug)]
struct Running {
    views: Vec<Name>,
    running: bool,
    /// When it was sent, or when its last chunk came.
    since: Duration,
    hedge_delay: Duration,
    /// When to ask another view.
    hedge_at: Duration,
}

/// How often failed views are tried again. With the pauses below this takes about three seconds,
/// which a view needs to restart after a crash.
const ROUNDS_MAX: u32 = 6;

/// The pause between two rounds over all views.
const BETWEEN_ROUNDS: Backoff =
    Backoff::new(Duration::from_millis(50), Duration::from_millis(1600));

/// Attempts that run at once. When all replicas of a datacenter stop together, a view elsewhere
/// must be asked before QUIC notices the loss. More attempts would only add load to views that are
/// already slow.
const ATTEMPTS_MAX: usize = 4;

/// The shortest hedge delay after a chunk: a scan may find nothing for a while, so chunks may be
/// further apart than the request and the first one.
const BETWEEN_CHUNKS_MIN: Duration = Duration::from_millis(250);

/// Without budget for a hedge, the shortest pause before the budget is checked again.
const LOOK_AGAIN: Duration = Duration::from_millis(5);

/// Returns an attempt that asks none of the given views.
type Find<'a, P> = dyn FnMut(&BTreeSet<Name>) -> Option<Attempt<P>> + 'a;

impl Hedge {
    /// No view is asked yet.
    pub fn new(deadline: Duration) -> Hedge {
        Hedge {
            deadline,
            within: false,
            attempts: Vec::new(),
            failed: BTreeSet::new(),
            rounds_left: ROUNDS_MAX,
            between_rounds: BETWEEN_ROUNDS,
            pause_until: None,
        }
    }

    /// For one part of an attempt that was split over several views. Its requests have added to the
    /// budget when the attempt was sent, and do not add again. Only the hedge of the whole attempt
    /// tries failed views again.
    pub fn within(deadline: Duration) -> Hedge {
        Hedge { within: true, rounds_left: 0, ..Hedge::new(deadline) }
    }

    /// Whether it decides for a part of the question itself, and not for one of an attempt that was
    /// split.
    pub fn is_whole(&self) -> bool {
        !self.within
    }

    /// Do not ask this view: it has failed already, or another attempt asks it for the same.
    pub fn avoid(&mut self, view: Name) {
        self.failed.insert(view);
    }

    /// What to do at `now`.
    pub fn next<P>(
        &mut self,
        now: Duration,
        budget: &mut Budget,
        find: &mut Find<'_, P>,
    ) -> Next<P> {
        if now >= self.deadline {
            return Next::GiveUp(GiveUp::Deadline);
        }
        match self.running().max_by_key(|attempt| self.attempts[*attempt].hedge_at) {
            None => self.next_first(now, budget, find),
            Some(latest) => self.next_hedge(latest, now, budget, find),
        }
    }

    fn next_first<P>(
        &mut self,
        now: Duration,
        budget: &mut Budget,
        find: &mut Find<'_, P>,
    ) -> Next<P> {
        match self.pause_until {
            Some(until) if now < until => return Next::WaitUntil(until.min(self.deadline)),
            Some(_) => {
                self.failed.clear();
                self.pause_until = None;
            }
            None => {}
        }
        if let Some(attempt) = find(&self.failed) {
            if !self.within {
                budget.earn(attempt.parts.len());
            }
            return self.send(attempt, now, false);
        }
        if self.rounds_left == 0 {
            return Next::GiveUp(GiveUp::NoViewLeft);
        }
        let until = now + self.between_rounds.pause();
        self.rounds_left -= 1;
        self.pause_until = Some(until);
        Next::WaitUntil(until.min(self.deadline))
    }

    /// One or more attempts are running; `latest` is the one whose hedge delay ends last.
    fn next_hedge<P>(
        &mut self,
        latest: usize,
        now: Duration,
        budget: &mut Budget,
        find: &mut Find<'_, P>,
    ) -> Next<P> {
        let hedge_at = self.attempts[latest].hedge_at;
        if now < hedge_at {
            return Next::WaitUntil(hedge_at.min(self.deadline));
        }
        if self.running().count() == ATTEMPTS_MAX {
            return Next::WaitUntil(self.deadline);
        }
        let attempt = find(&self.excluded());
        let wait = match attempt {
            Some(attempt) if budget.spend(attempt.parts.len()) => {
                return self.send(attempt, now, true);
            }
            Some(_) => self.attempts[latest].hedge_delay.max(LOOK_AGAIN),
            None => self.attempts[latest].hedge_delay.max(BETWEEN_CHUNKS_MIN),
        };
        self.attempts[latest].hedge_at = now + wait;
        Next::WaitUntil((now + wait).min(self.deadline))
    }

    fn send<P>(&mut self, attempt: Attempt<P>, now: Duration, hedge: bool) -> Next<P> {
        let Attempt { parts, views, hedge_delay } = attempt;
        self.attempts.push(Running {
            views,
            running: true,
            since: now,
            hedge_delay,
            hedge_at: now + hedge_delay,
        });
        Next::Send { attempt: self.attempts.len() - 1, parts, hedge }
    }

    /// A chunk of the answer has come, but not its end.
    pub fn heard(&mut self, attempt: usize, now: Duration) {
        let attempt = &mut self.attempts[attempt];
        attempt.since = now;
        attempt.hedge_delay = attempt.hedge_delay.max(BETWEEN_CHUNKS_MIN);
        attempt.hedge_at = now + attempt.hedge_delay;
    }

    /// Whether an attempt has sent nothing for longer than its hedge delay.
    pub fn is_slow(&self, attempt: usize, now: Duration) -> bool {
        now - self.attempts[attempt].since >= self.attempts[attempt].hedge_delay
    }

    /// The attempt failed, because of this view if one is to blame.
    pub fn failed(&mut self, attempt: usize, view: Option<&Name>) {
        self.attempts[attempt].running = false;
        match view {
            Some(view) => {
                self.failed.insert(view.clone());
            }
            // Otherwise the same attempt would be found again at once.
            None => self.failed.extend(self.attempts[attempt].views.iter().cloned()),
        }
    }

    /// The views that failed or are being asked.
    pub fn excluded(&self) -> BTreeSet<Name> {
        let asked = self
            .attempts
            .iter()
            .filter(|attempt| attempt.running)
            .flat_map(|attempt| &attempt.views);
        self.failed.iter().chain(asked).cloned().collect()
    }

    /// The attempts that are running.
    pub fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.attempts.len()).filter(|attempt| self.attempts[*attempt].running)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_remote::testing::stories;
    use goldenscript::{Block, Command, Context, Runner};
    use std::error::Error;
    use std::fmt::Write;

    #[test]
    fn stories() {
        stories::run("src/hedge/stories", 11, || Stage {
            views: Vec::new(),
            hedge: Hedge::new(ms(10_000)),
            budget: Budget::new(BUDGET),
            sent: Vec::new(),
            now: ms(0),
            wake: None,
            over: false,
            log: String::new(),
        });
    }

    /// Times are milliseconds. The output says what was done and when.
    struct Stage {
        /// In order of preference, with their hedge delays.
        views: Vec<(Name, Duration)>,
        hedge: Hedge,
        budget: Budget,
        sent: Vec<Name>,
        now: Duration,
        wake: Option<Duration>,
        over: bool,
        log: String,
    }

    impl Runner for Stage {
        type Command = Command;

        fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
            let mut args = command.consume_args();
            match command.name.as_str() {
                // views VIEW=HEDGE_DELAY ...
                "views" => {
                    while let Some((view, delay)) = args.next_key() {
                        self.views.push((Name::new(view)?, ms(delay.parse()?)));
                    }
                }
                // deadline MS
                "deadline" => {
                    self.hedge = Hedge::new(ms(args.next_pos().ok_or("when?")?.parse()?))
                }
                // hedges COUNT: what the budget allows from now on
                "hedges" => {
                    while self.budget.spend(1) {}
                    let count: usize = args.next_pos().ok_or("how many?")?.parse()?;
                    self.budget.earn(count * 20);
                }
                // Starts the part, at 0 ms.
                "ask" => self.act(),
                // advance MS
                "advance" => self.advance(ms(args.next_pos().ok_or("how far?")?.parse()?)),
                // What comes from a view: part of its answer, an error, or all of its answer.
                "chunk" | "fail" | "answer" => {
                    let view = Name::new(args.next_pos().ok_or("from which view?")?)?;
                    let running = self.hedge.running().find(|attempt| self.sent[*attempt] == view);
                    let attempt = running.ok_or("it is not being asked")?;
                    match command.name.as_str() {
                        "chunk" => {
                            self.hedge.heard(attempt, self.now);
                            self.log(format!("← {view}, more follows"));
                            self.act();
                        }
                        "fail" => {
                            self.hedge.failed(attempt, Some(&view));
                            self.log(format!("← {view} fails"));
                            self.act();
                        }
                        _ => {
                            self.log(format!("← {view}"));
                            let losers: Vec<usize> =
                                self.hedge.running().filter(|other| *other != attempt).collect();
                            losers
                                .into_iter()
                                .for_each(|loser| self.log(format!("{} reset", self.sent[loser])));
                            self.over = true;
                        }
                    }
                }
                other => return Err(format!("unknown command {other}").into()),
            }
            args.reject_next()?;
            Ok(String::new())
        }

        fn end_block(&mut self, _: &Block) -> Result<String, Box<dyn Error>> {
            Ok(std::mem::take(&mut self.log))
        }
    }

    impl Stage {
        fn log(&mut self, what: String) {
            let _ = writeln!(self.log, "{:<7} {what}", format!("{}ms", self.now.as_millis()));
        }

        fn advance(&mut self, by: Duration) {
            let end = self.now + by;
            while let Some(wake) = self.wake.filter(|w| *w <= end && !self.over) {
                self.now = wake;
                self.act();
            }
            self.now = end;
        }

        /// Does what the hedge decides until it decides to wait.
        fn act(&mut self) {
            self.wake = None;
            while !self.over && self.wake.is_none() {
                let views = &self.views;
                let mut find = |avoid: &BTreeSet<Name>| {
                    let (view, hedge_delay) =
                        views.iter().find(|(view, _)| !avoid.contains(view))?.clone();
                    Some(Attempt { parts: vec![view.clone()], views: vec![view], hedge_delay })
                };
                match self.hedge.next(self.now, &mut self.budget, &mut find) {
                    Next::Send { attempt, parts, hedge } => {
                        assert_eq!(attempt, self.sent.len());
                        self.log(format!("→ {}{}", parts[0], if hedge { ", a hedge" } else { "" }));
                        self.sent.extend(parts);
                    }
                    Next::WaitUntil(at) => {
                        assert!(at > self.now, "a wait that is over would spin");
                        self.wake = Some(at);
                    }
                    Next::GiveUp(why) => {
                        self.over = true;
                        self.log(format!("gives up: {why:?}"));
                    }
                }
            }
        }
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }
}
