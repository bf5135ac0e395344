//! Everything that a transaction does: check it, append it, and get its verdict.

use crate::admit::Limit;
use crate::format::FormatInForce;
use crate::settings::{Settings, SettingsWrite, writes_shapes};
use crate::version::Versions;
use crate::version::resolve::reason_by;
use beam_fanout::{Fanout, Question, Tally, Topic};
use beam_remote::log::{Appender, RemoteLog};
use beam_remote::view::{Asking, RemoteViews};
use beam_wire::command::Bulk;
use beam_wire::command::{Command, Rejection, Stamp, TRIPLE_TERMS_MAX, TooLarge, Transact, Verdict, Writer};
use beam_wire::env::Env;
use beam_wire::error::Retry;
use beam_wire::fact::GraphPattern;
use beam_wire::message::api::{ApiTransact, TransactReply};
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::message::view::ViewVerdict;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, ClientRole, Code, Epoch, Identity, LogIndex, Name, Range, TransactionId, Version};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long the log may take to acknowledge an append. Without a quorum, writers get an error after this time.
const APPEND_TIMEOUT: Duration = Duration::from_secs(6);

/// How long a part of a large transaction waits for the views.
const PART_PACED_MAX: Duration = Duration::from_secs(5);

/// For a part, which no mark can make views reject.
pub(super) const NO_FENCE: LogIndex = LogIndex(u64::MAX);

/// What the outcome of a transaction depends on, besides the log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Preconditions {
    pub epoch: Epoch,
    pub id: TransactionId,
    pub read_index: LogIndex,
    /// It has read nothing, so it cannot conflict.
    pub blind: bool,
    /// The entry is a part of a large transaction. Any copy of it will do.
    pub is_part: bool,
    /// It writes the graph of the shapes.
    pub changes_shapes: bool,
}

impl Preconditions {
    pub(super) fn of(transact: &Transact) -> Preconditions {
        let Transact { epoch, id, read_index, reads, terms, deletes, inserts } = transact;
        let changes_shapes = writes_shapes(terms, &[], [deletes, inserts]);
        Preconditions {
            epoch: *epoch,
            id: *id,
            read_index: *read_index,
            blind: reads.is_empty(),
            is_part: false,
            changes_shapes,
        }
    }

    /// The verdict of a large transaction also depends on its parts.
    pub(super) fn of_bulk(bulk: &Bulk) -> Preconditions {
        let own = Preconditions::of(&bulk.transact);
        Preconditions {
            blind: false,
            changes_shapes: own.changes_shapes || bulk.clears.contains(&GraphPattern::Named(RESERVED.shapes)),
            ..own
        }
    }
}

/// The client that sends a write.
pub(crate) struct Sender {
    pub writer: Writer,
    pub is_admin: bool,
}

impl Sender {
    /// `user` is the one for whom the client says it writes.
    pub fn new(client: &Identity, user: Option<Name>) -> Sender {
        let is_admin = client.client_role() == Some(ClientRole::Admin);
        Sender { writer: Writer { client: client.name().clone(), user }, is_admin }
    }
}

/// What writes need: the log to append to and to search, and views for verdicts.
pub(crate) struct Transactions {
    pub env: Env,
    pub versions: Arc<Versions>,
    pub appender: Appender,
    pub log: RemoteLog,
    pub searches: Limit,
    pub settings: Arc<Settings>,
    pub fanout: Arc<Fanout<RemoteViews>>,
    pub format: FormatInForce,
    pub shapes: crate::shapes::ShapesInForce,
}

impl Transactions {
    /// Commits a transaction that the caller has encoded.
    pub(super) async fn transact(
        &self,
        request: ApiTransact,
        sender: &Sender,
        deadline: Instant,
    ) -> Result<TransactReply, CallError> {
        if is_planted(Bug::TaskLeaked) {
            self.env.tasks().serve("api.leak", std::future::pending()).detach();
        }
        let (checked, write) = check(&request.command)?;
        self.settings.check(write, sender.is_admin).await?;
        self.versions.hold_back().await?;
        let recent = self.versions.recent(deadline).await?;
        if !matches!(checked, Checked::Whole(_)) {
            self.format.check_takes_bulks().await?;
        }
        let preconditions = match checked {
            Checked::Whole(preconditions) | Checked::Bulk(preconditions) => preconditions,
            Checked::Part(id) => Preconditions {
                epoch: recent.epoch,
                id,
                read_index: id.born,
                blind: true,
                is_part: true,
                changes_shapes: false,
            },
        };
        if preconditions.epoch < recent.epoch {
            return Err(wrong_epoch(preconditions.epoch, recent));
        }
        if let Some(window) = self.versions.window() {
            still_known(preconditions.id, recent.index, window)?;
        }
        let (version, verdict) = match checked {
            Checked::Bulk(_) => Box::pin(self.commit_bulk(preconditions, request.command, sender, deadline)).await?,
            Checked::Whole(_) => {
                self.commit(preconditions, request.command, &sender.writer, request.wait, deadline).await?
            }
            Checked::Part(_) => {
                self.append(preconditions, request.command, (!request.wait).then_some(NO_FENCE), deadline).await?
            }
        };
        match verdict {
            Some(verdict) => Ok(TransactReply { version: judge(version, verdict)?, verdict: Some(verdict) }),
            None => Ok(TransactReply { version, verdict: None }),
        }
    }

    /// Appends an entry, and asks for its verdict unless that is certain. Marks up to `harmless` do not fence it off. Without that index, it always
    /// asks.
    pub(super) async fn append(
        &self,
        preconditions: Preconditions,
        body: Bytes,
        harmless: Option<LogIndex>,
        deadline: Instant,
    ) -> Result<(Version, Option<Verdict>), CallError> {
        let bytes = Stamp::strip(&body).len();
        if bytes > BODY_BYTES_MAX {
            let message = format!(
                "the transaction has {bytes} bytes, but an entry of the log holds {BODY_BYTES_MAX} at most: split it into several transactions"
            );
            return Err(CallError::never(Code::TooLarge, message));
        }
        let now = self.env.now();
        let until = reason_by(now, deadline).min(now + APPEND_TIMEOUT);
        let receipt = self.appender.append_with_receipt(body, until).await?;
        let version = receipt.version;
        self.versions.saw_in_log(version);
        if version.epoch != preconditions.epoch {
            // Every view rejects a transaction of an older epoch.
            return Err(wrong_epoch(preconditions.epoch, version));
        }
        // If a recovery has left these log nodes behind, the entry is lost. But earlier attempts with the same id may be in the log of the
        // new epoch, so the outcome is unknown.
        self.versions.check_epoch(version).map_err(|error| CallError { code: Code::OutcomeUnknown, ..error })?;
        // A transaction takes effect at its first copy, and only the verdict names that.
        let may_be_duplicate = receipt.is_resent && !preconditions.is_part;
        let may_be_forgotten = !self.versions.progress.is_known_from(version.epoch, preconditions.id.born);
        let may_be_fenced = harmless.is_none_or(|harmless| receipt.newest_mark > harmless);
        let needs_verdict = may_be_fenced || may_be_duplicate || may_be_forgotten;
        if !needs_verdict && self.versions.window().is_some_and(|window| certain(preconditions, version.index, window))
        {
            if preconditions.is_part {
                self.pace_part(version, deadline).await;
            }
            return Ok((version, None));
        }
        let verdict = verdict(&self.fanout, version, deadline).await.map_err(|error| {
            // A retry with the same id finds this entry.
            let message =
                format!("the transaction is in the log at {version}, but no view returned its verdict: {error}");
            CallError { code: Code::OutcomeUnknown, message, retry: Retry::Later { after_ms: 200 } }
        })?;
        // A part of a transaction that is committed already keeps its own index. The last entry is then found to be the duplicate.
        let is_repeated_part = preconditions.is_part && matches!(verdict, Verdict::Duplicate { .. });
        Ok((version, (!is_repeated_part).then_some(verdict)))
    }

    /// Waits until a view has reached a part, because parts that wait in the log hold up all later entries. The part is in the log in
    /// any case, so its writer goes on if no view answers.
    async fn pace_part(&self, part: Version, deadline: Instant) {
        let now = self.env.now();
        let until = reason_by(now, deadline).min(now + PART_PACED_MAX);
        if let Err(why) = verdict(&self.fanout, part, until).await {
            tracing::debug!("no view has reached the part at {part} yet: {why}");
        }
    }
}

/// The verdict on the entry at a version.
pub(super) async fn verdict(
    fanout: &Fanout<RemoteViews>,
    at: Version,
    deadline: Instant,
) -> Result<Verdict, CallError> {
    let answer = fanout.ask(&VerdictAt(at), deadline, &Tally::default()).await?;
    let nothing = || CallError::elsewhere(Code::Internal, "the view returned no verdict");
    answer.found.first().copied().ok_or_else(nothing)
}

/// A valid command of a client.
#[derive(Clone, Copy, Debug)]
enum Checked {
    /// A transaction of one entry.
    Whole(Preconditions),
    /// The last entry of a large transaction.
    Bulk(Preconditions),
    /// A part of the transaction with this id.
    Part(TransactionId),
}

/// Decodes a transaction, and keeps only its [`Preconditions`] while it waits for the log. Decoded, a transaction may take sixteen times the memory
/// of its entry, and many wait at once.
fn check(body: &[u8]) -> Result<(Checked, SettingsWrite), CallError> {
    if Stamp::split(body).is_some() {
        return Err(CallError::never(Code::Denied, "only the cluster stamps a transaction with its time and writer"));
    }
    if Command::has_too_many_triple_terms(body) {
        let message = format!("the transaction has more than {TRIPLE_TERMS_MAX} triple terms: split it");
        return Err(CallError::never(Code::TooLarge, message));
    }
    match Command::decode(body) {
        Ok(Command::Transact(transact)) => {
            transact.check_size().map_err(too_large)?;
            Ok((Checked::Whole(Preconditions::of(&transact)), SettingsWrite::of_transact(&transact)?))
        }
        Ok(Command::Bulk(bulk)) => {
            bulk.check_size().map_err(too_large)?;
            Ok((Checked::Bulk(Preconditions::of_bulk(&bulk)), SettingsWrite::of_bulk(&bulk)?))
        }
        Ok(Command::Part(part)) => {
            part.check_size().map_err(too_large)?;
            Ok((Checked::Part(part.id), SettingsWrite::of_part(&part)?))
        }
        Ok(Command::Piece(piece)) => {
            piece.check_size().map_err(too_large)?;
            // One piece may be a whole part.
            Ok((Checked::Part(piece.id), SettingsWrite::of_joined(&piece.bytes)?))
        }
        Ok(_) => Err(CallError::never(Code::Denied, "clients may append nothing but transactions")),
        Err(error) => Err(CallError::never(Code::Invalid, error.to_string())),
    }
}

/// A transaction that is too large is not appended: the log could not send it back in one frame.
pub(super) fn too_large(error: TooLarge) -> CallError {
    CallError::never(Code::TooLarge, error.to_string())
}

/// The transaction was made in one epoch and appended in another. It changed nothing, and can be retried with the same id.
pub(super) fn wrong_epoch(of: Epoch, at: Version) -> CallError {
    let message = format!(
        "the database was recovered or restored: it is in epoch {} (at {at}), and the transaction was made in epoch {of}. Nothing was \
         changed by this attempt. Read again, then retry with the same id",
        at.epoch
    );
    CallError::never(Code::WrongEpoch, message)
}

/// Whether a transaction at `index` is certainly committed, without asking a view: it has read nothing, and its id is within the window.
/// (If it is a duplicate, the first copy was committed. A client that sends it again must ask for the verdict to learn where.)
fn certain(preconditions: Preconditions, index: LogIndex, window: u64) -> bool {
    let Preconditions { id, read_index, blind, .. } = preconditions;
    blind && id.born < index && read_index < index && index.0 - id.born.0 <= window
}

/// Refuses an id that is older than the window: whether it was committed before is no longer known.
pub(super) fn still_known(id: TransactionId, newest: LogIndex, window: u64) -> Result<(), CallError> {
    let age = newest.0.saturating_sub(id.born.0);
    if age <= window { Ok(()) } else { Err(expired(&format!("is {age} entries old, and ids are kept for {window}"))) }
}

fn expired(why: &str) -> CallError {
    let message = format!("the transaction's id {why}: it is no longer known whether an earlier attempt was committed");
    CallError::never(Code::OutcomeUnknown, message)
}

/// What a verdict means for the writer of the transaction at `at`: where it was committed, or why it was not.
pub(super) fn judge(at: Version, verdict: Verdict) -> Result<Version, CallError> {
    match verdict {
        Verdict::Committed => Ok(at),
        Verdict::Duplicate { of } => Ok(Version { index: of, ..at }),
        Verdict::Conflict { with } => {
            let message =
                format!("conflict: what the transaction has read was changed at {with}. Read again and retry");
            Err(CallError::never(Code::Conflict, message))
        }
        Verdict::Expired => Err(expired("expired before it was appended")),
        Verdict::Rejected(rejection) => {
            let (code, why) = match rejection {
                Rejection::WrongEpoch => (
                    Code::WrongEpoch,
                    "it was made in an older epoch, and the database was recovered or restored since",
                ),
                // An id is made at an index that the log has reached, and only a recovery or a restore takes indexes back.
                Rejection::BornAhead => (
                    Code::WrongEpoch,
                    "its id was made at an index that was lost when the database was recovered or restored",
                ),
                Rejection::Malformed => (Code::Rejected, "it is not a valid command"),
                Rejection::FormatNotInForce => {
                    (Code::Rejected, "its format is newer than the one that the cluster has activated")
                }
                Rejection::ReadAhead => (Code::Rejected, "it claims to have read an index that did not exist yet"),
                Rejection::BeforeGenesis => (Code::Rejected, "the log is not initialized yet"),
                Rejection::SecondGenesis => (Code::Rejected, "the log is initialized already"),
                Rejection::Fenced => (Code::Rejected, "it was not validated with the current shapes"),
                Rejection::PartMissing => (Code::Rejected, "one of its parts is not in the log, or has expired"),
            };
            Err(CallError::never(code, format!("the transaction was rejected: {why}")))
        }
    }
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
    use beam_wire::Term;
    use beam_wire::command::{Builder, FACT_BYTES_MAX, PartBuilder};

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
            assert!(judged.as_ref().err().is_none_or(|e| !e.is_retryable()), "a retry would get the same verdict");
            assert_eq!(judged.map_err(|e| e.code), expected, "{verdict:?}");
        }
    }

    /// `check` returns a few numbers, which are `Copy`: they cannot hold on to the decoded transaction.
    #[test]
    fn a_body_is_a_transaction_or_refused() {
        fn copied<T: Copy>(found: Result<(T, SettingsWrite), CallError>) -> Result<T, Code> {
            found.map(|(checked, _)| checked).map_err(|error| error.code)
        }
        let id = TransactionId::new(LogIndex(7), 1);
        let blind = Command::Transact(Builder::new().build(Epoch(2), id, LogIndex(8), vec![]));
        let Ok(Checked::Whole(preconditions)) = copied(check(&blind.encode())) else { panic!("it is a transaction") };
        assert_eq!(
            (preconditions.epoch, preconditions.id, preconditions.read_index, preconditions.blind),
            (Epoch(2), id, LogIndex(8), true)
        );
        let reads = Command::Transact(Builder::new().build(Epoch(2), id, LogIndex(8), vec![3]));
        assert!(matches!(copied(check(&reads.encode())), Ok(Checked::Whole(preconditions)) if !preconditions.blind));
        let part = Command::Part(PartBuilder::new().build(id));
        assert!(matches!(copied(check(&part.encode())), Ok(Checked::Part(of)) if of == id));
        assert_eq!(copied(check(&Command::Upgrade(1).encode())).err(), Some(Code::Denied));
        let forged = Stamp::untimed(Writer { client: "another".parse().unwrap(), user: None });
        assert_eq!(copied(check(&forged.put_on(&blind.encode()))).err(), Some(Code::Denied));
        assert_eq!(copied(check(beam_wire::command::ERASURE)).err(), Some(Code::Invalid));
        assert_eq!(copied(check(&[1, 0, 0])).err(), Some(Code::Invalid));
        // It compresses well on disk, but is sent uncompressed to readers.
        let mut long = PartBuilder::new();
        let iri = |text: &str| Term::Iri(text.into());
        let fact = [iri("x:s"), iri("x:p"), Term::string("x".repeat(FACT_BYTES_MAX))];
        long.add_terms(true, &fact, None).unwrap();
        assert_eq!(copied(check(&Command::Part(long.build(id)).encode())).err(), Some(Code::TooLarge));
    }

    #[test]
    fn only_blind_writes_with_a_known_id_are_certain() {
        let preconditions = |born, read_index, blind| Preconditions {
            epoch: Epoch(1),
            id: TransactionId::new(LogIndex(born), 1),
            read_index: LogIndex(read_index),
            blind,
            is_part: false,
            changes_shapes: false,
        };
        // The window is 10.
        let cases = [
            (preconditions(90, 90, true), 100, true),
            (preconditions(89, 89, true), 100, false),
            (preconditions(99, 99, true), 100, true),
            (preconditions(100, 50, true), 100, false),
            (preconditions(99, 100, true), 100, false),
            (preconditions(99, 99, false), 100, false),
        ];
        for (preconditions, index, expected) in cases {
            assert_eq!(certain(preconditions, LogIndex(index), 10), expected, "{preconditions:?} at {index}");
        }
    }

    #[test]
    fn an_id_that_is_too_old_is_refused_before_it_is_appended() {
        let id = TransactionId::new(LogIndex(100), 1);
        assert!(still_known(id, LogIndex(110), 10).is_ok());
        assert_eq!(still_known(id, LogIndex(111), 10).unwrap_err().code, Code::OutcomeUnknown);
        assert!(still_known(id, LogIndex(50), 10).is_ok(), "the writer has seen a newer version than this node");
    }
}
