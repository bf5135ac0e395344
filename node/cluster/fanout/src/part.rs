//! Runs one question: follows each of its parts until a view has answered it.

use super::cover::Part;
use super::eject::is_blamed;
use super::hedge::{Attempt, GiveUp, Hedge, Next};
use super::outcomes::Sent;
use super::untyped::{AnyQuestion, Results};
use super::{Fanout, Tally, Topic};
use beam_wire::failure::Panics;
use beam_wire::resilience::Outcome;
use beam_wire::{CallError, Code, Name, Range, Version};
use futures::future::try_join_all;
use futures::stream::{BoxStream, SelectAll, StreamExt};
use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// A part fails after this many refusals by overloaded views: asking all views in turn would only
/// add load.
const REFUSED_MAX: u32 = 2;

/// One question under way.
pub(super) struct Asked<'a> {
    pub fanout: &'a Fanout,
    pub q: &'a dyn AnyQuestion,
    pub topic: Topic<'a>,
    pub tally: &'a Tally,
    pub deadline: Duration,
    /// The number of results so far. Of each part, only the attempt with the most results counts.
    found: AtomicUsize,
    /// Notified when that exceeds the limit.
    enough: Notify,
    panics: Panics,
}

/// How an attempt failed.
#[derive(Debug)]
pub(super) struct Failed {
    /// The view that is to blame.
    pub view: Option<Name>,
    pub error: CallError,
    /// The view has answered, but found fewer results than were asked for. It is to blame only if
    /// another view finds more: otherwise the question asked for what does not exist.
    pub incomplete: bool,
}

impl Failed {
    pub fn new(view: Option<Name>, error: CallError) -> Failed {
        Failed { view, error, incomplete: false }
    }
}

/// The views that have refused a version as too old. Their status does not show that if it is so
/// for one database alone.
#[derive(Default)]
struct TooOld {
    views: BTreeSet<Name>,
    /// A view that may keep the version has failed for another reason.
    has_other_failures: bool,
}

impl TooOld {
    /// Whether a view refuses for the second time. It is asked again only after all others have
    /// failed.
    fn is_confirmed_by(&mut self, failed: &Failed) -> bool {
        self.has_other_failures |= failed.error.code != Code::TooOld;
        !self.has_other_failures
            && failed.view.as_ref().is_some_and(|view| !self.views.insert(view.clone()))
    }
}

fn no_longer_kept(at: Version) -> Failed {
    let message = format!(
        "version {at} of this database is no longer kept: it was erased, or is before its history"
    );
    Failed::new(None, CallError::never(Code::TooOld, message))
}

/// What happens to an attempt.
pub(super) enum Event {
    Chunk(Results),
    End,
    Failed(Failed),
}

/// Events with the number of their attempt.
pub(super) type Events<'a> = BoxStream<'a, (usize, Event)>;

impl<'a> Asked<'a> {
    pub fn new(
        fanout: &'a Fanout,
        q: &'a dyn AnyQuestion,
        tally: &'a Tally,
        deadline: Duration,
    ) -> Asked<'a> {
        Asked {
            fanout,
            q,
            topic: q.topic(),
            tally,
            deadline,
            found: AtomicUsize::new(0),
            enough: Notify::new(),
            panics: Panics::default(),
        }
    }

    /// The panics under the request whose text the views run, or else under this question.
    pub fn panics(&self) -> &Panics {
        self.q.exposure().map_or(&self.panics, |exposure| &exposure.panics)
    }

    pub async fn answer(&self) -> Result<(Results, bool), CallError> {
        let found = self.all_parts().await.map_err(|failed| failed.error)?;
        Ok((found, !self.is_enough()))
    }

    pub fn now(&self) -> Duration {
        self.fanout.env.now() - self.fanout.started
    }

    fn is_enough(&self) -> bool {
        self.found.load(Ordering::Relaxed) > self.q.limit()
    }

    async fn all_parts(&self) -> Result<Results, Failed> {
        let (wanted, none) = (self.topic.wanted, &BTreeSet::new());
        // The views for all parts are chosen together. A view that fails later is replaced for its
        // part alone.
        let assigned = self.assign(wanted, none, &self.fanout.health().ejector);
        let parts = match assigned {
            Ok(mut parts) if parts.len() == 1 => {
                return self.part(wanted, parts.pop(), none, true).await;
            }
            Ok(parts) => parts,
            // No view serves some of the points now: the whole is one part, until one does.
            Err(_) => return self.part(wanted, None, none, true).await,
        };
        let wanted_of: Vec<Vec<Range>> = parts.iter().map(|p| p.of_wanted(wanted)).collect();
        let asked = parts.into_iter().zip(&wanted_of).map(|(p, wanted)| async move {
            // A view of this node may read on this thread, so requests to others leave first.
            if self.fanout.node.as_ref() == Some(&p.view) {
                tokio::task::yield_now().await;
            }
            self.part(wanted, Some(p), none, true).await
        });
        Ok(Results::concat(try_join_all(asked).await?))
    }

    /// The answer for one part: first from the view that was chosen for it, then from others as the
    /// hedge decides, but never from those in `avoid`. `whole` is false for a part of an attempt
    /// that was itself split over several views: then its hedge does not try failed views again,
    /// and its results are not counted twice.
    pub async fn part(
        &self,
        wanted: &[Range],
        mut chosen: Option<Part>,
        avoid: &BTreeSet<Name>,
        whole: bool,
    ) -> Result<Results, Failed> {
        let mut hedge =
            if whole { Hedge::new(self.deadline) } else { Hedge::within(self.deadline) };
        avoid.iter().for_each(|view| hedge.avoid(view.clone()));
        let mut events: SelectAll<Events<'_>> = SelectAll::new();
        let mut found: Vec<Results> = Vec::new();
        let mut sent: Vec<Sent> = Vec::new();
        let mut counted = 0;
        let mut refused = 0;
        // Attempts that ended with an incomplete answer, and whether all that failed did so.
        let (mut incomplete, mut only_incomplete) = (Vec::new(), true);
        let mut too_old = TooOld::default();
        let mut last_error = None;
        let mut enough = pin!(self.enough.notified());
        enough.as_mut().enable();
        loop {
            let mut uncovered = None;
            let next = {
                // A hedge that would only wait for a place is not worth its budget.
                let is_full = hedge.running().next().is_some()
                    && self.q.exposure().is_some_and(|exposure| !exposure.has_room());
                let health = &mut *self.fanout.health();
                let mut find = |avoid: &BTreeSet<Name>| match chosen.take() {
                    Some(part) => Some(attempt(vec![part])),
                    None if is_full => None,
                    None => {
                        let assigned = self.assign(wanted, avoid, &health.ejector);
                        assigned.map(attempt).map_err(|error| uncovered = Some(error)).ok()
                    }
                };
                hedge.next(self.now(), &mut health.hedges, &mut find)
            };
            let wake = match next {
                Next::Send { attempt, parts, hedge: is_hedge } => {
                    debug_assert_eq!(attempt, found.len());
                    found.push(Results::default());
                    sent.push(Sent::new(&parts, self.now()));
                    events.push(self.send(attempt, parts, wanted, &hedge, is_hedge));
                    continue;
                }
                Next::WaitUntil(at) => self.fanout.started + at,
                Next::GiveUp(why) => return Err(self.gave_up(why, last_error, uncovered)),
            };
            if let Some(error) =
                uncovered.take_if(|error| is_final(error) && hedge.running().next().is_none())
            {
                return Err(Failed::new(None, error));
            }
            last_error = last_error.or_else(|| uncovered.map(|error| Failed::new(None, error)));
            let event = tokio::select! {
                biased;
                () = &mut enough => {
                    return Ok(found.into_iter().max_by_key(Results::len).unwrap_or_default())
                }
                event = events.next(), if !events.is_empty() => event,
                () = self.fanout.env.sleep_until(wake) => None,
            };
            debug_assert!(
                event
                    .as_ref()
                    .is_none_or(|(number, _)| hedge.running().any(|running| running == *number))
            );
            match event {
                Some((number, Event::Chunk(chunk))) => {
                    self.heard(&mut sent[number]);
                    hedge.heard(number, self.now());
                    found[number].extend(chunk);
                }
                Some((number, Event::End)) => {
                    self.heard(&mut sent[number]);
                    let now = self.now();
                    // Attempts that began later and lose do not count against their views.
                    let losers = hedge
                        .running()
                        .filter(|other| *other < number && hedge.is_slow(*other, now));
                    losers.for_each(|loser| self.record(&sent[loser], Outcome::Failed));
                    self.blame_incomplete(&incomplete, number, &found, &sent);
                    if let Some(part) = sent[number].part().filter(|_| self.q.exposure().is_some())
                    {
                        self.probe(part);
                    }
                    return Ok(std::mem::take(&mut found[number]));
                }
                Some((_, Event::Failed(failed))) if is_final(&failed.error) => return Err(failed),
                Some((number, Event::Failed(failed))) => {
                    if let Some(exposure) = self.q.exposure() {
                        exposure.check_losses().map_err(|error| Failed::new(None, error))?;
                    }
                    if let Some(outcome) = is_blamed(&failed.error).filter(|_| !failed.incomplete) {
                        self.record(&sent[number], outcome);
                    }
                    refused += u32::from(failed.error.code == Code::Overloaded);
                    hedge.failed(number, failed.view.as_ref());
                    if failed.incomplete && sent[number].is_one_view() {
                        incomplete.push(number);
                    } else {
                        found[number] = Results::default();
                    }
                    only_incomplete &= failed.incomplete;
                    let is_last = whole && only_incomplete && hedge.running().next().is_none();
                    if is_last
                        && self
                            .assign(wanted, &hedge.excluded(), &self.fanout.health().ejector)
                            .is_err()
                    {
                        // No view has the rest, so it does not exist.
                        if let Some(most) =
                            incomplete.iter().copied().max_by_key(|number| found[*number].len())
                        {
                            self.blame_incomplete(&incomplete, most, &found, &sent);
                            return Ok(std::mem::take(&mut found[most]));
                        }
                    }
                    if too_old.is_confirmed_by(&failed) && hedge.running().next().is_none() {
                        return Err(no_longer_kept(self.topic.at));
                    }
                    // An attempt that is only slow may still succeed.
                    if refused >= REFUSED_MAX && hedge.running().next().is_none() {
                        return Err(failed);
                    }
                    last_error = Some(failed);
                }
                None => {}
            }
            if whole {
                self.count(&mut counted, found.iter().map(Results::len).max().unwrap_or_default());
            }
        }
    }

    /// Records a failure of each view whose answer lacked what another one has found.
    fn blame_incomplete(
        &self,
        incomplete: &[usize],
        answer: usize,
        found: &[Results],
        sent: &[Sent],
    ) {
        let blamed = incomplete.iter().filter(|number| found[**number].len() < found[answer].len());
        blamed.for_each(|number| self.record(&sent[*number], Outcome::Failed));
    }

    /// Changes the number of results of one part from `counted` to `now`.
    fn count(&self, counted: &mut usize, now: usize) {
        self.found.fetch_add(now, Ordering::Relaxed);
        self.found.fetch_sub(*counted, Ordering::Relaxed);
        *counted = now;
        if self.is_enough() {
            self.enough.notify_waiters();
        }
    }

    fn gave_up(&self, why: GiveUp, last: Option<Failed>, uncovered: Option<CallError>) -> Failed {
        let at = self.topic.at;
        match (why, last) {
            (GiveUp::NoViewLeft, Some(Failed { view: Some(view), error, incomplete })) => {
                let message = format!(
                    "no view could answer at version {at}; the last error, from {view}: {error}"
                );
                let error = CallError { message, ..error };
                Failed { view: Some(view), error, incomplete }
            }
            (GiveUp::NoViewLeft, Some(failed)) => failed,
            (GiveUp::NoViewLeft, None) => {
                let unknown =
                    || CallError::later(Code::Unavailable, 500, "no view is connected".to_owned());
                Failed::new(None, uncovered.unwrap_or_else(unknown))
            }
            (GiveUp::Deadline, last) => {
                let last = last.map_or(String::new(), |f| format!("; the last error: {}", f.error));
                let message =
                    format!("the views did not answer at version {at} before the deadline{last}");
                Failed::new(None, CallError::later(Code::Deadline, 500, message))
            }
        }
    }
}

fn attempt(parts: Vec<Part>) -> Attempt<Part> {
    let views = parts.iter().map(|p| p.view.clone()).collect();
    let hedge_delay = parts.iter().map(|p| p.hedge_delay).max().unwrap_or_default();
    Attempt { parts, views, hedge_delay }
}

/// Whether every other view would return the same error.
pub fn is_final(error: &CallError) -> bool {
    use Code::*;
    match error.code {
        Invalid | Unsupported | TooLarge | WrongEpoch | QueryTooLarge | OutcomeUnknown
        | Rejected | NoDatabase => true,
        // A retryable one is about this view alone: others may keep the version.
        TooOld => !error.is_retryable(),
        _ => error.is_repeated_panic(),
    }
}
