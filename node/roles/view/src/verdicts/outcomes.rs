//! The outcomes of the last W entries, for clients that ask about their transactions.

use beam_wire::LogIndex;
use beam_wire::command::{Rejection, Verdict};
use std::collections::VecDeque;

/// The outcome of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The entry has no data.
    Skip,
    /// The entry has data, and this is the verdict on it.
    Judged(Verdict),
}

/// The outcomes of the last W entries by index, 8 bytes each.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// The index of the first code.
    first: u64,
    codes: VecDeque<u64>,
}

/// W until the genesis sets it.
const WINDOW_BEFORE_GENESIS: u64 = 1024;

impl Outcomes {
    /// Adds the outcome of the next index. Drops those that are older than the window.
    pub fn push(&mut self, index: LogIndex, outcome: Outcome, window: Option<u64>) {
        assert!(self.push_code(index, outcome.code(), window), "outcomes are added in order");
    }

    /// Adds an outcome from a checkpoint. Returns false if it is not that of the next index, or the
    /// code is invalid.
    #[must_use]
    pub fn push_code(&mut self, index: LogIndex, code: u64, window: Option<u64>) -> bool {
        if self.codes.is_empty() {
            self.first = index.0;
        }
        if index.0 != self.first + self.codes.len() as u64 || Outcome::from_code(code).is_none() {
            return false;
        }
        self.codes.push_back(code);
        while self.codes.len() as u64 > window.unwrap_or(WINDOW_BEFORE_GENESIS) {
            self.codes.pop_front();
            self.first += 1;
        }
        true
    }

    /// The lowest index whose outcome is known.
    pub fn first(&self) -> LogIndex {
        LogIndex(self.first)
    }

    /// The outcome of an entry; none if it is outside the window or not judged yet.
    pub fn get(&self, index: LogIndex) -> Option<Outcome> {
        self.code(index).and_then(Outcome::from_code)
    }

    /// The outcome of an entry, as a checkpoint stores it.
    pub fn code(&self, index: LogIndex) -> Option<u64> {
        self.codes.get(usize::try_from(index.0.checked_sub(self.first)?).ok()?).copied()
    }
}

impl Outcome {
    /// The stored form: the kind in the highest four bits, an index or a reason in the rest. The
    /// codes never change.
    fn code(self) -> u64 {
        let (kind, rest) = match self {
            Outcome::Skip => (0, 0),
            Outcome::Judged(Verdict::Committed) => (1, 0),
            Outcome::Judged(Verdict::Conflict { with }) => (2, with.0),
            Outcome::Judged(Verdict::Duplicate { of }) => (3, of.0),
            Outcome::Judged(Verdict::Expired) => (4, 0),
            Outcome::Judged(Verdict::Rejected(rejection)) => (5, reason(rejection)),
        };
        kind << 60 | rest
    }

    /// Reads a code; none if it is invalid.
    pub fn from_code(code: u64) -> Option<Outcome> {
        let index = LogIndex(code & ((1 << 60) - 1));
        Some(match code >> 60 {
            0 => Outcome::Skip,
            1 => Outcome::Judged(Verdict::Committed),
            2 => Outcome::Judged(Verdict::Conflict { with: index }),
            3 => Outcome::Judged(Verdict::Duplicate { of: index }),
            4 => Outcome::Judged(Verdict::Expired),
            5 => Outcome::Judged(Verdict::Rejected(
                REASONS.into_iter().find(|r| reason(*r) == index.0)?,
            )),
            _ => return None,
        })
    }
}

const REASONS: [Rejection; 9] = [
    Rejection::Malformed,
    Rejection::FormatNotInForce,
    Rejection::WrongEpoch,
    Rejection::BornAhead,
    Rejection::ReadAhead,
    Rejection::BeforeGenesis,
    Rejection::SecondGenesis,
    Rejection::PartMissing,
    Rejection::Fenced,
];

fn reason(rejection: Rejection) -> u64 {
    match rejection {
        Rejection::Malformed => 0,
        Rejection::FormatNotInForce => 1,
        Rejection::WrongEpoch => 2,
        Rejection::BornAhead => 3,
        Rejection::ReadAhead => 4,
        Rejection::BeforeGenesis => 5,
        Rejection::SecondGenesis => 6,
        Rejection::PartMissing => 7,
        Rejection::Fenced => 8,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_codes() {
        let judged = Outcome::Judged;
        let golden = [
            (Outcome::Skip, 0),
            (judged(Verdict::Committed), 0x1000_0000_0000_0000),
            (judged(Verdict::Conflict { with: LogIndex(0x1234) }), 0x2000_0000_0000_1234),
            (judged(Verdict::Duplicate { of: LogIndex(0x1234) }), 0x3000_0000_0000_1234),
            (judged(Verdict::Expired), 0x4000_0000_0000_0000),
            (judged(Verdict::Rejected(Rejection::Malformed)), 0x5000_0000_0000_0000),
            (judged(Verdict::Rejected(Rejection::FormatNotInForce)), 0x5000_0000_0000_0001),
            (judged(Verdict::Rejected(Rejection::WrongEpoch)), 0x5000_0000_0000_0002),
            (judged(Verdict::Rejected(Rejection::BornAhead)), 0x5000_0000_0000_0003),
            (judged(Verdict::Rejected(Rejection::ReadAhead)), 0x5000_0000_0000_0004),
            (judged(Verdict::Rejected(Rejection::BeforeGenesis)), 0x5000_0000_0000_0005),
            (judged(Verdict::Rejected(Rejection::SecondGenesis)), 0x5000_0000_0000_0006),
            (judged(Verdict::Rejected(Rejection::PartMissing)), 0x5000_0000_0000_0007),
            (judged(Verdict::Rejected(Rejection::Fenced)), 0x5000_0000_0000_0008),
        ];
        for (outcome, code) in golden {
            assert_eq!(outcome.code(), code);
            assert_eq!(Outcome::from_code(code), Some(outcome));
        }
        assert_eq!(Outcome::from_code(0x5000_0000_0000_0009), None);
        assert_eq!(Outcome::from_code(0x6000_0000_0000_0000), None);
    }

    #[test]
    fn outcomes_outside_the_window_are_dropped() {
        let mut outcomes = Outcomes::default();
        for i in 7..=20 {
            outcomes.push(
                LogIndex(i),
                Outcome::Judged(Verdict::Duplicate { of: LogIndex(i - 1) }),
                Some(3),
            );
        }
        let of = |i| Some(Outcome::Judged(Verdict::Duplicate { of: LogIndex(i) }));
        let found = [17, 18, 19, 20, 21].map(|i| outcomes.get(LogIndex(i)));
        assert_eq!(found, [None, of(17), of(18), of(19), None]);
    }
}
