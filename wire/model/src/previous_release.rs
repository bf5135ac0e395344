//! What a rolling upgrade from 0.3.0 needs. That release has no [`Problem`]s: it searches sentences
//! for certain words.
//!
//! - This is the only module that reads a sentence, and it reads only those that arrive without a
//!   type.
//! - The words that 0.3.0 looks for are constants here, and this release keeps them.
//! - Nodes of 0.3.0 cannot skip what they do not know, so a reply is encoded for the [`Release`] of
//!   its caller.

use crate::problem::{Complaint, Problem, Restoring};
use crate::{Code, Role, codec};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::borrow::Cow;
use std::cell::Cell;

/// A part of the warning and of the refusals of a node with [`Problem::DamagedLog`].
pub const DAMAGED_LOG: &str = "A damaged log is not served";
/// The beginning of the warning of [`Problem::DamagedSegment`].
pub const SCAN_FOUND_DAMAGE: &str = "a scan has found damage";
/// The beginning of the warning of [`Problem::OlderDisk`].
pub const OLDER_DISK: &str = "its disk is an older copy";
/// The beginning of the warning of [`Problem::StalledLeader`].
pub const STALLED_LEADER: &str = "this leader needs more than 2 s to commit an entry";
/// The beginning of the sentence of [`Problem::NoAddress`].
pub const NO_ADDRESS: &str = "the leader has no address";
/// The beginning of the warning of a log node that waits for others, and repeats what they say.
pub const NOT_INITIALIZED: &str = "not initialized";
/// The beginning of the sentence of [`Problem::Fenced`].
pub const FENCED: &str = "this cluster is fenced, and refuses writes";
/// The beginning of the sentence of [`Problem::Standby`].
pub const STANDBY: &str = "this is a standby";
/// The words before the name of the call in the sentence of [`Problem::Panicked`].
pub const HANDLER: &str = "the handler of ";
/// The words after the name of the call in the sentence of [`Problem::Panicked`].
pub const PANICKED: &str = " panicked";
/// The end of the sentence of [`Problem::Unwritten`].
pub const UNWRITTEN: &str = " before it wrote anything";
/// A part of the sentence of [`Problem::NoRoom`].
pub const NO_ROOM: &str = "insufficient storage";
/// A part of the sentence of [`Problem::UpstreamFailure`].
pub const UPSTREAM_FAILURE: &str = "The other server has failed: retry later, or ask its operator";
/// The beginning of each warning of the shapes in a gateway's response to an upload.
pub const OF_SHAPES: &str = "the shapes: ";
/// Separates the sentence of [`Problem::Violation`] from its postcard in Base64.
const REPORT_MARK: &str = "\nreport: ";
/// A part of every sentence of [`Problem::FailingLogDisk`].
const DISK: &str = " disk ";
const RESTORING: &str = "the node is restoring its ";
const RESTORE_WAITS: &str = "; it waits: ";

/// The release of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// 0.3.0, or any reader whose release is unknown.
    Previous,
    /// This release, or a later one.
    Current,
}

thread_local! {
    /// serde passes no argument to the fields that it encodes.
    static READER: Cell<Release> = const { Cell::new(Release::Previous) };
}

impl Release {
    /// Runs `encode`, which encodes messages for a peer of this release.
    pub fn encoding<T>(self, encode: impl FnOnce() -> T) -> T {
        let outer = READER.replace(self);
        let encoded = encode();
        READER.set(outer);
        encoded
    }
}

/// Whether the message that is being encoded must be readable for 0.3.0.
pub fn is_reader() -> bool {
    READER.get() == Release::Previous
}

/// The refusal of a restoring node, from which 0.3.0 reads the state of the restore.
pub fn restoring_sentence(state: &Restoring) -> String {
    let Restoring { role, done_bytes, total_bytes, obstacle } = state;
    let obstacle = obstacle.as_ref().map(|why| format!("{RESTORE_WAITS}{why}")).unwrap_or_default();
    format!("{RESTORING}{role}, {done_bytes} of {total_bytes} bytes{obstacle}")
}

/// The sentence that 0.3.0 gets.
pub(crate) fn sentence_of(complaint: &Complaint) -> Cow<'_, str> {
    let Complaint { message, problem } = complaint;
    let Some(Problem::Violation(violation)) = problem else { return message.into() };
    let report = BASE64_STANDARD.encode(codec::encode(violation));
    format!("{message}{REPORT_MARK}{report}").into()
}

/// What a node of 0.3.0 means by an error.
pub(crate) fn read_error(code: Code, sentence: String) -> Complaint {
    if code == Code::Rejected
        && let Some(violation) = violation_in(&sentence)
    {
        return violation;
    }
    let has_panicked =
        code == Code::Internal && sentence.contains(HANDLER) && sentence.contains(PANICKED);
    let problem = match code {
        Code::Internal | Code::Deadline if sentence.ends_with(UNWRITTEN) => {
            Some(Problem::Unwritten { has_panicked })
        }
        Code::Internal if has_panicked => Some(Problem::Panicked),
        Code::Unsupported if sentence.starts_with(FENCED) => Some(Problem::Fenced),
        Code::Unsupported if sentence.contains(STANDBY) => Some(Problem::Standby),
        Code::Storage if sentence.contains(NO_ROOM) => Some(Problem::NoRoom),
        Code::Rejected if sentence.contains(UPSTREAM_FAILURE) => Some(Problem::UpstreamFailure),
        _ => problem_in(&sentence),
    };
    Complaint { message: sentence, problem }
}

fn violation_in(sentence: &str) -> Option<Complaint> {
    let (message, report) = sentence.rsplit_once(REPORT_MARK)?;
    let violation = codec::decode(&BASE64_STANDARD.decode(report).ok()?).ok()?;
    Some(Complaint::new(Problem::Violation(violation), message))
}

/// The warnings of the shapes, among all that a gateway of 0.3.0 returns for an upload.
pub fn warnings_of_shapes(mut warnings: Vec<String>) -> Vec<String> {
    warnings.retain(|warning| warning.starts_with(OF_SHAPES));
    warnings
}

/// The problem that a node of 0.3.0 means by a sentence.
pub fn problem_in(sentence: &str) -> Option<Problem> {
    if let Some(state) = restoring_in(sentence) {
        return Some(Problem::Restoring(state.into()));
    }
    Some(match sentence {
        _ if sentence.starts_with(NOT_INITIALIZED) => return None,
        _ if sentence.starts_with(SCAN_FOUND_DAMAGE) => Problem::DamagedSegment,
        _ if sentence.starts_with(OLDER_DISK) => Problem::OlderDisk,
        _ if sentence.starts_with(STALLED_LEADER) => Problem::StalledLeader,
        _ if sentence.starts_with(NO_ADDRESS) => Problem::NoAddress,
        _ if sentence.contains(DAMAGED_LOG) => Problem::DamagedLog,
        _ if sentence.ends_with("does not respond") => Problem::Silent,
        _ if sentence.contains(DISK) => Problem::FailingLogDisk,
        _ => return None,
    })
}

fn restoring_in(sentence: &str) -> Option<Restoring> {
    let (role, rest) = sentence.strip_prefix(RESTORING)?.split_once(", ")?;
    let (done_bytes, rest) = rest.split_once(" of ")?;
    let (total_bytes, rest) = rest.split_once(" bytes")?;
    Some(Restoring {
        role: Role::ALL.into_iter().find(|known| known.as_str() == role)?,
        done_bytes: done_bytes.parse().ok()?,
        total_bytes: total_bytes.parse().ok()?,
        obstacle: rest.strip_prefix(RESTORE_WAITS).map(str::to_owned),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shacl::{ValidationReport, Violation};
    use crate::{CallError, Retry, Term};

    /// The sentences are spelled out, so that a change of a constant fails this test.
    #[test]
    fn the_errors_of_the_previous_release_are_read() {
        let unwritten = |has_panicked| Some(Problem::Unwritten { has_panicked });
        let fenced = "this cluster is fenced, and refuses writes, because it has a successor";
        let upstream = "SERVICE <x:y>: 503. The other server has failed: retry later, or ask its \
                        operator";
        let table = [
            (Code::Unsupported, fenced, Some(Problem::Fenced)),
            (Code::OutcomeUnknown, fenced, None),
            (Code::Unsupported, "this is a standby of s3://b, and", Some(Problem::Standby)),
            (Code::Internal, "a: the handler of ViewNext panicked. That", Some(Problem::Panicked)),
            (Code::Invalid, "the handler of ViewNext panicked", None),
            (Code::Internal, "the handler of x panicked before it wrote anything", unwritten(true)),
            (Code::Deadline, "it timed out before it wrote anything", unwritten(false)),
            (Code::Storage, "insufficient storage: the disk of a is full", Some(Problem::NoRoom)),
            (Code::Rejected, upstream, Some(Problem::UpstreamFailure)),
            (Code::Rejected, "the server says\nreport: none", None),
        ];
        for (code, sentence, problem) in table {
            let bytes = codec::encode(&(code, sentence, Retry::Never));
            let expected = CallError { problem, ..CallError::never(code, sentence) };
            assert_eq!(codec::decode(&bytes), Ok(expected));
        }
    }

    #[test]
    fn the_previous_release_gets_a_violation_in_the_last_line() {
        let triple = ["x:s", "x:p", "x:o"].map(|iri| Term::Iri(iri.into()));
        let report = ValidationReport { triples: vec![triple] };
        let violation = Violation { report, restricted: ValidationReport::default() };
        let error = CallError::from(violation.clone());

        let bytes = Release::Previous.encoding(|| codec::encode(&error));
        let sentence = format!("{violation}\nreport: AQADeDpzAAN4OnAAA3g6bwA=");
        assert_eq!(codec::decode(&bytes), Ok((Code::Rejected, sentence, Retry::Never)));
        assert_eq!(codec::decode(&bytes), Ok(error));
    }

    #[test]
    fn the_sentences_of_the_previous_release_are_read() {
        let table = [
            ("log node log-va does not respond", Some(Problem::Silent)),
            ("a scan has found damage in segment-5: a checksum", Some(Problem::DamagedSegment)),
            ("meta: too short. A damaged log is not served. This", Some(Problem::DamagedLog)),
            ("not initialized: log-va says: A damaged log is not served", None),
            ("the disk of this log node hangs", Some(Problem::FailingLogDisk)),
            ("its disk is an older copy: it has entry 5", Some(Problem::OlderDisk)),
            ("this leader needs more than 2 s to commit an entry", Some(Problem::StalledLeader)),
            ("the leader has no address of log-ie", Some(Problem::NoAddress)),
            ("no longer a member", None),
        ];
        for (sentence, problem) in table {
            assert_eq!(problem_in(sentence), problem, "{sentence}");
        }
    }

    #[test]
    fn the_refusal_of_a_restoring_node_keeps_its_words() {
        let mut state =
            Restoring { role: Role::View, done_bytes: 5, total_bytes: 2048, obstacle: None };
        assert_eq!(restoring_sentence(&state), "the node is restoring its view, 5 of 2048 bytes");

        state.obstacle = Some(format!("log node a: {}", restoring_sentence(&state)));
        assert_eq!(restoring_in(state.obstacle.as_ref().unwrap()), None);
        assert_eq!(restoring_in(&restoring_sentence(&state)), Some(state));
    }
}
