//! Decides what follows a verdict. There is no I/O here, and no clock.
//!
//! A conflict may come from the reads of the route, and then the plan is outdated. Or it comes from
//! those of the stages, which only have to run again. A *probe* tells them apart: an entry with the
//! write's id and the route's reads, whose fence never lets it commit.
//!
//! A probe also confirms a refusal by the shapes. That would be wrong at an outdated version, for a
//! write that is committed already, and for one whose own reads are outdated.
//!
//! Two remedies keep steady writers from starving a write. A clear gives up its expansion, and then
//! reads nothing. A write that must read much asks to *go first*: it commits an empty *priority
//! entry*, a marked transaction, at which others pause for a moment.

use beam_wire::command::{Rejection, Verdict};

/// After so many conflicts, graphs are cleared by name.
const EXPANSIONS_MAX: u32 = 3;
/// A write asks to go first from this conflict on.
const GOES_FIRST_FROM: u32 = 2;
/// This bounds how long one plan can hold up other writers.
const GOES_FIRST_MAX: u32 = 3;

/// Whether a route plans again after a conflict of its own reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replan {
    /// The reads are the caller's, which must resolve the conflict.
    Never,
    /// The route makes so many plans at most.
    UpTo(u32),
    UntilDeadline,
}

/// The kind of entry that an attempt has appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sent {
    /// The write, with only the reads of its route.
    AsPlanned,
    /// The write, with reads of the stages.
    WithReads,
    /// The write, with reads of the stages that steady writers may always hit.
    WithWideReads,
    Probe,
}

/// How an attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Judged(Sent, Verdict),
    /// The shapes refuse the write at the version that was read.
    Refused,
    /// The route has noticed a conflict by itself.
    Outdated,
}

/// What the pipeline does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// The verdict or the refusal is final.
    Finish,
    /// Pause, and ask the route for a new plan.
    Replan,
    /// Pause, and run the stages at a newer version.
    Retry,
    Probe,
    /// Ask to go first, and then probe.
    GoFirst,
    /// The probe, which tests whether the write would commit, had no conflict: run the stages at
    /// the probe's version.
    Resume,
    /// Views have rejected the write at its fence, perhaps because of another write's priority
    /// entry: yield to that write, and run the stages at the version of the rejected entry.
    Yield,
}

/// What the decisions about one plan depend on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Attempts {
    /// The route has read something.
    has_reads: bool,
    /// The command format has fences, without which there are neither probes nor priority entries.
    has_fences: bool,
    may_replan: bool,
    conflicts: u32,
    went_first: u32,
    /// The stages read at the version of an entry of this write that only its fence kept from
    /// committing. A refusal at that version is final.
    is_confirmed: bool,
}

impl Attempts {
    /// Begins with the plan that has this number, counted from 1.
    pub fn of_plan(number: u32, replan: Replan) -> Attempts {
        let may_replan = match replan {
            Replan::Never => false,
            Replan::UpTo(max) => number < max,
            Replan::UntilDeadline => true,
        };
        Attempts { may_replan, ..Attempts::default() }
    }

    pub fn with_reads(self, has_reads: bool) -> Attempts {
        Attempts { has_reads, ..self }
    }

    pub fn with_fences(self, has_fences: bool) -> Attempts {
        Attempts { has_fences, ..self }
    }

    pub fn expands_clears(&self) -> bool {
        self.conflicts < EXPANSIONS_MAX
    }

    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    pub fn next(&mut self, event: Event) -> Next {
        match event {
            Event::Refused if self.is_confirmed => Next::Finish,
            Event::Refused => Next::Probe,
            Event::Outdated
            | Event::Judged(Sent::AsPlanned | Sent::Probe, Verdict::Conflict { .. }) => {
                self.outdated()
            }
            Event::Judged(sent, Verdict::Conflict { .. }) => self.after_any_conflict(sent),
            Event::Judged(sent, Verdict::Rejected(Rejection::Fenced)) => {
                self.is_confirmed = true;
                if sent == Sent::Probe { Next::Resume } else { Next::Yield }
            }
            Event::Judged(..) => Next::Finish,
        }
    }

    fn outdated(&self) -> Next {
        if self.may_replan { Next::Replan } else { Next::Finish }
    }

    /// Decides after a conflict that may come from the reads of the route or from those of the
    /// stages.
    fn after_any_conflict(&mut self, sent: Sent) -> Next {
        self.conflicts += 1;
        self.is_confirmed = false;

        let is_starving = sent == Sent::WithWideReads && self.conflicts >= GOES_FIRST_FROM;
        if is_starving && self.has_fences && self.went_first < GOES_FIRST_MAX {
            self.went_first += 1;
            return Next::GoFirst;
        }
        if !self.has_reads {
            return Next::Retry;
        }
        if self.has_fences {
            return Next::Probe;
        }
        if sent == Sent::WithWideReads {
            return self.outdated();
        }
        // Without a probe, only a clear by name shows whose conflict it is.
        self.conflicts = EXPANSIONS_MAX;
        Next::Retry
    }
}

#[cfg(test)]
mod tests {
    use super::Event::{Judged, Outdated, Refused};
    use super::Sent::{AsPlanned, WithReads, WithWideReads};
    use super::*;
    use beam_wire::LogIndex;

    const CONFLICT: Verdict = Verdict::Conflict { with: LogIndex(5) };
    const FENCED: Verdict = Verdict::Rejected(Rejection::Fenced);
    const DUPLICATE: Verdict = Verdict::Duplicate { of: LogIndex(5) };
    const PROBE_PASSES: (Event, Next) = (Judged(Sent::Probe, FENCED), Next::Resume);

    fn blind() -> Attempts {
        Attempts::of_plan(1, Replan::Never).with_fences(true)
    }

    #[track_caller]
    fn story(mut attempts: Attempts, steps: &[(Event, Next)]) -> Attempts {
        for (number, (event, next)) in steps.iter().enumerate() {
            assert_eq!(attempts.next(*event), *next, "step {number}");
        }
        attempts
    }

    #[test]
    fn a_conflict_of_the_route_is_planned_again_only_if_the_route_can() {
        let cases = [
            (1, Replan::Never, Next::Finish),
            (4, Replan::UpTo(5), Next::Replan),
            (5, Replan::UpTo(5), Next::Finish),
            (99, Replan::UntilDeadline, Next::Replan),
        ];
        for (plan, replan, next) in cases {
            for event in [Outdated, Judged(AsPlanned, CONFLICT), Judged(Sent::Probe, CONFLICT)] {
                story(Attempts::of_plan(plan, replan).with_reads(true), &[(event, next)]);
            }
        }
    }

    #[test]
    fn a_conflict_of_the_stages_never_reaches_the_caller() {
        story(blind(), &[(Judged(WithReads, CONFLICT), Next::Retry); 20]);
        story(
            blind().with_reads(true),
            &[(Judged(WithReads, CONFLICT), Next::Probe), PROBE_PASSES].repeat(20),
        );
    }

    #[test]
    fn a_clear_gives_up_its_expansion() {
        let conflict = (Judged(WithReads, CONFLICT), Next::Retry);
        assert!(story(blind(), &[conflict; 2]).expands_clears());
        assert!(!story(blind(), &[conflict; 3]).expands_clears());
        assert!(!story(blind().with_reads(true).with_fences(false), &[conflict]).expands_clears());
    }

    #[test]
    fn a_refusal_counts_only_at_a_confirmed_version() {
        story(blind(), &[(Refused, Next::Probe), PROBE_PASSES, (Refused, Next::Finish)]);
        story(blind(), &[(Refused, Next::Probe), (Judged(Sent::Probe, DUPLICATE), Next::Finish)]);
        story(blind(), &[(Judged(AsPlanned, FENCED), Next::Yield), (Refused, Next::Finish)]);
        story(
            blind(),
            &[PROBE_PASSES, (Judged(WithReads, CONFLICT), Next::Retry), (Refused, Next::Probe)],
        );
    }

    #[test]
    fn a_wide_write_goes_first_a_few_times() {
        let conflict = Judged(WithWideReads, CONFLICT);
        let attempts = story(blind(), &[(conflict, Next::Retry)]);
        let attempts = story(attempts, &[(conflict, Next::GoFirst), PROBE_PASSES].repeat(3));
        story(attempts, &[(conflict, Next::Retry)]);
        story(blind().with_fences(false), &[(conflict, Next::Retry); 5]);
    }

    #[test]
    fn other_verdicts_are_final() {
        for verdict in [
            Verdict::Committed,
            DUPLICATE,
            Verdict::Expired,
            Verdict::Rejected(Rejection::PartMissing),
        ] {
            story(
                Attempts::of_plan(1, Replan::UntilDeadline),
                &[(Judged(WithReads, verdict), Next::Finish)],
            );
        }
    }
}
