//! Asks views for the verdict on an entry, and says what it means for the writer.

use beam_fanout::{Fanout, Question, Tally, Topic};
use beam_remote::view::Asking;
use beam_wire::command::{Command, Rejection, TRIPLE_TERMS_MAX, TooLarge, Verdict};
use beam_wire::message::view::ViewVerdict;
use beam_wire::{CallError, Code, Epoch, LogIndex, Range, TransactionId, Version};
use tokio::time::Instant;

/// The verdict on the entry at a version.
pub(crate) async fn verdict(
    fanout: &Fanout,
    at: Version,
    deadline: Instant,
) -> Result<Verdict, CallError> {
    let answer = fanout.ask(&VerdictAt(at), deadline, &Tally::default()).await?;
    let nothing = || CallError::elsewhere(Code::Internal, "the view returned no verdict");
    answer.found.first().copied().ok_or_else(nothing)
}

/// What a verdict means for the writer of the transaction at `at`: where it was committed, or why
/// it was not.
pub(crate) fn judge(at: Version, verdict: Verdict) -> Result<Version, CallError> {
    match verdict {
        Verdict::Committed => Ok(at),
        Verdict::Duplicate { of } => Ok(Version { index: of, ..at }),
        Verdict::Conflict { with } => {
            let message = format!(
                "conflict: what the transaction has read was changed at {}. Read again and retry",
                Version { index: with, ..at }
            );
            Err(CallError::never(Code::Conflict, message))
        }
        Verdict::Expired => Err(expired("expired before it was appended")),
        Verdict::Rejected(rejection) => {
            let (code, why) = match rejection {
                Rejection::WrongEpoch => (
                    Code::WrongEpoch,
                    "it was made in an older epoch, and the database was recovered or restored \
                     since",
                ),
                // An id is made at an index that the log has reached, and only a recovery or a
                // restore takes indexes back.
                Rejection::BornAhead => (
                    Code::WrongEpoch,
                    "its id was made at an index that was lost when the database was recovered or \
                     restored",
                ),
                Rejection::Malformed => (Code::Rejected, "it is not a valid command"),
                Rejection::FormatNotInForce => (
                    Code::Rejected,
                    "its format is newer than the one that the cluster has activated",
                ),
                Rejection::ReadAhead => {
                    (Code::Rejected, "it claims to have read an index that did not exist yet")
                }
                Rejection::BeforeGenesis => (Code::Rejected, "the log is not initialized yet"),
                Rejection::SecondGenesis => (Code::Rejected, "the log is initialized already"),
                Rejection::Fenced => {
                    (Code::Rejected, "it was not validated with the current shapes")
                }
                Rejection::PartMissing => (
                    Code::Rejected,
                    "one of its parts is not in the log, has expired, or went to a database that \
                     was dropped since",
                ),
            };
            Err(CallError::never(code, format!("the transaction was rejected: {why}")))
        }
    }
}

/// A transaction that is too large is not appended: the log could not send it back in one frame.
pub(crate) fn too_large(error: TooLarge) -> CallError {
    CallError::never(Code::TooLarge, error.to_string())
}

/// Refuses a body that would take too much memory if it were decoded.
pub(crate) fn check_triple_terms(body: &[u8]) -> Result<(), CallError> {
    if Command::has_too_many_triple_terms(body) {
        let message =
            format!("the transaction has more than {TRIPLE_TERMS_MAX} triple terms: split it");
        return Err(CallError::never(Code::TooLarge, message));
    }
    Ok(())
}

/// The transaction was made in one epoch and appended in another. It changed nothing, and can be
/// retried with the same id.
pub(crate) fn wrong_epoch(of: Epoch, at: Version) -> CallError {
    let message = format!(
        "the database was recovered or restored: it is in epoch {} (at {at}), and the transaction \
         was made in epoch {of}. Nothing was changed by this attempt. Read again, then retry with \
         the same id",
        at.epoch
    );
    CallError::never(Code::WrongEpoch, message)
}

/// Refuses an id that is older than the window: whether it was committed before is no longer known.
pub(crate) fn still_known(
    id: TransactionId,
    newest: LogIndex,
    window: u64,
) -> Result<(), CallError> {
    let age = newest.0.saturating_sub(id.born.0);
    if age <= window {
        Ok(())
    } else {
        Err(expired(&format!("is {age} entries old, and ids are kept for {window}")))
    }
}

fn expired(why: &str) -> CallError {
    let message = format!(
        "the transaction's id {why}: it is no longer known whether an earlier attempt was \
         committed"
    );
    CallError::never(Code::OutcomeUnknown, message)
}

/// Asks for the verdict on the entry at a version. Any view knows it.
struct VerdictAt(Version);

impl Question for VerdictAt {
    type Call = ViewVerdict;
    type Found = Verdict;

    fn topic(&self) -> Topic<'_> {
        Topic { asking: Asking::Verdict, at: self.0, space: None, wanted: &[Range::ALL] }
    }

    fn request(&self, _: Range) -> ViewVerdict {
        ViewVerdict { at: self.0 }
    }

    fn take(&self, _: &ViewVerdict, verdict: Verdict) -> Result<Vec<Verdict>, CallError> {
        Ok(vec![verdict])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verdict_has_its_meaning() {
        let at = |index| Version { epoch: Epoch(1), index: LogIndex(index) };
        let cases = [
            (Verdict::Committed, Ok(at(9))),
            (Verdict::Duplicate { of: LogIndex(4) }, Ok(at(4))),
            (Verdict::Conflict { with: LogIndex(7) }, Err(Code::Conflict)),
            (Verdict::Expired, Err(Code::OutcomeUnknown)),
            (Verdict::Rejected(Rejection::Malformed), Err(Code::Rejected)),
            (Verdict::Rejected(Rejection::WrongEpoch), Err(Code::WrongEpoch)),
            (Verdict::Rejected(Rejection::BornAhead), Err(Code::WrongEpoch)),
            (Verdict::Rejected(Rejection::ReadAhead), Err(Code::Rejected)),
        ];
        for (verdict, expected) in cases {
            let judged = judge(at(9), verdict);
            assert!(
                judged.as_ref().err().is_none_or(|e| !e.is_retryable()),
                "a retry would get the same verdict"
            );
            assert_eq!(judged.map_err(|e| e.code), expected, "{verdict:?}");
        }
    }

    #[test]
    fn an_id_that_is_too_old_is_refused_before_it_is_appended() {
        let id = TransactionId::new(LogIndex(100), 1);
        assert!(still_known(id, LogIndex(110), 10).is_ok());
        assert_eq!(still_known(id, LogIndex(111), 10).unwrap_err().code, Code::OutcomeUnknown);
        assert!(
            still_known(id, LogIndex(50), 10).is_ok(),
            "the writer has seen a newer version than this node"
        );
    }
}
