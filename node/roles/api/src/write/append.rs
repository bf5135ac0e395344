//! Appends one entry, and asks for its verdict unless that is certain.

use super::Writes;
use super::verdict::{judge, verdict, wrong_epoch};
use crate::space::Admitted;
use crate::version::resolve::give_up_at;
use beam_wire::command::{Builder, Command, FactRef, Verdict};
use beam_wire::database::bare;
use beam_wire::env::Size;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::settings::SETTINGS_GRAPH;
use beam_wire::{CallError, Code, Epoch, LogIndex, Term, TermId, TransactionId, Version};
use bytes::Bytes;
use std::time::Duration;
use tokio::time::Instant;

/// How long the log may take to acknowledge an append. Without a quorum, writers get an error after
/// this time. A large entry waits longer while the log works.
const APPEND_TIMEOUT: Duration = Duration::from_secs(6);

/// The longest time for which the writer of a part waits until a view has reached that part.
const PART_PACED_MAX: Duration = Duration::from_secs(5);

/// Whether the writer waits until a view has judged its entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AwaitVerdict {
    Always,
    IfUncertain,
}

impl AwaitVerdict {
    pub fn always_if(is_wanted: bool) -> AwaitVerdict {
        if is_wanted { AwaitVerdict::Always } else { AwaitVerdict::IfUncertain }
    }
}

/// What the verdict on an entry depends on, besides its id and its epoch.
#[derive(Clone, Copy, Debug)]
pub(super) enum DependsOn {
    /// The entry is a part. Duplicates of a part are harmless, so the writer may use any copy.
    Nothing,
    /// The entry has read nothing. It commits unless the shapes have changed after
    /// `shapes_known_through`, or its database was dropped since. Either change is a marked entry,
    /// which the log reports with each append.
    Shapes { read_index: LogIndex, shapes_known_through: LogIndex },
    /// The entry has reads or parts, so only views can find its verdict.
    Views,
}

/// Whether an entry needs room on the disks, and in the quota of its database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Growth {
    /// The entry only deletes, changes a few settings, or commits parts that were admitted before.
    None,
    /// The entry inserts other facts.
    Inserts,
}

impl Growth {
    /// Returns the growth of some inserts, given the terms that come with them.
    pub fn of(terms: &[Term], inserts: &[FactRef]) -> Growth {
        // Any writer may store receipts and prefixes among the settings.
        const SETTINGS_BYTES_MAX: usize = 8 << 10;

        let term = |position: u32| terms.get(position as usize);
        let is_setting = |fact: &FactRef| {
            matches!(
                fact.graph.and_then(term),
                Some(Term::Iri(iri))
                    if iri == SETTINGS_GRAPH
            )
        };
        let bytes_of = |fact: &FactRef| {
            let positions = [fact.subject, fact.predicate, fact.object].into_iter();
            positions
                .map(|position| term(position).map_or(size_of::<TermId>(), Builder::bytes_of_term))
                .sum::<usize>()
        };
        let are_few_settings = inserts.iter().all(is_setting)
            && inserts.iter().map(bytes_of).sum::<usize>() <= SETTINGS_BYTES_MAX;
        if are_few_settings { Growth::None } else { Growth::Inserts }
    }
}

/// An entry for the log.
pub(super) struct Outgoing {
    pub epoch: Epoch,
    pub id: TransactionId,
    pub body: Bytes,
    pub depends_on: DependsOn,
    pub growth: Growth,
}

/// What this node knows of an entry when the log has acknowledged it.
#[derive(Clone, Copy, Debug)]
struct Appended {
    index: LogIndex,
    /// The entry was sent to the log more than once.
    is_resent: bool,
    /// The last earlier entry that may have changed the shapes of any database, or dropped a
    /// database.
    newest_mark: LogIndex,
    /// The verdict window: views remember the ids of this many entries.
    window: u64,
}

impl Writes {
    /// Appends an entry, and returns its version and its verdict. The verdict is none if the entry
    /// is certain to commit and no view was asked.
    pub(super) async fn append(
        &self,
        entry: Outgoing,
        wait: AwaitVerdict,
        deadline: Instant,
    ) -> Result<(Version, Option<Verdict>), CallError> {
        let Outgoing { epoch, id, body, depends_on, growth } = entry;
        let bytes = bare(&body).len();
        if bytes > BODY_BYTES_MAX {
            let message = format!(
                "the transaction has {bytes} bytes, but an entry of the log holds \
                 {BODY_BYTES_MAX} at most: split it into several transactions"
            );
            return Err(CallError::never(Code::TooLarge, message));
        }

        let until = give_up_at(self.env.now(), deadline);
        let is_large = self.env.sizes().is_reached(Size::BulkEntryBytes, bytes);
        let admitted = self.admit(&body, growth, is_large, until).await?;
        let now = self.env.now();
        let receipt = match is_large {
            true => {
                Box::pin(self.shared.bulk_appender.append_in_turn(body, APPEND_TIMEOUT, until))
                    .await?
            }
            false => {
                self.shared
                    .appender
                    .append_with_receipt(body, until.min(now + APPEND_TIMEOUT))
                    .await?
            }
        };
        let version = receipt.version;
        for admitted in admitted.into_iter().flatten() {
            admitted.appended_at(version.index);
        }
        self.versions.saw_in_log(version);
        if version.epoch != epoch {
            // Every view rejects a transaction of an older epoch.
            return Err(wrong_epoch(epoch, version));
        }
        // If a recovery has left these log nodes behind, the entry is lost. But earlier attempts
        // with the same id may be in the log of the new epoch, so the outcome is unknown.
        self.versions
            .check_epoch(version)
            .map_err(|error| CallError { code: Code::OutcomeUnknown, ..error })?;

        if wait == AwaitVerdict::IfUncertain
            && self.versions.progress.is_known_from(epoch, id.born)
            && let Some(window) = self.versions.window()
        {
            let appended = Appended {
                index: version.index,
                is_resent: receipt.is_resent,
                newest_mark: receipt.newest_mark,
                window,
            };
            if is_certain(id, depends_on, appended) {
                return Ok((version, None));
            }
        }

        let verdict = verdict(&self.sources.fanout, version, deadline).await.map_err(|error| {
            // A retry with the same id finds this entry.
            let message = format!(
                "the transaction is in the log at {version}, but no view returned its verdict: \
                 {error}"
            );
            CallError::later(Code::OutcomeUnknown, 200, message)
        })?;
        self.check_database(version, verdict, deadline).await?;
        Ok((version, Some(verdict)))
    }

    /// Reserves room for an entry in the quota and on the disks. Returns none for an entry that
    /// needs no room.
    pub(super) async fn admit(
        &self,
        body: &Bytes,
        growth: Growth,
        is_large: bool,
        deadline: Instant,
    ) -> Result<Option<[Admitted; 2]>, CallError> {
        if growth == Growth::None {
            return Ok(None);
        }
        let bytes = Command::bytes_of(body) as u64;
        let in_quota = self.quota.admit(bytes, is_large, deadline).await?;
        Ok(Some([in_quota, self.shared.space.admit(bytes, deadline).await?]))
    }

    /// Fails with `NoDatabase` if views have refused an entry and its database is dropped. Verdicts
    /// have no separate reason for a dropped database.
    async fn check_database(
        &self,
        at: Version,
        verdict: Verdict,
        deadline: Instant,
    ) -> Result<(), CallError> {
        match verdict {
            Verdict::Conflict { .. } | Verdict::Rejected(_) => {
                self.sources.confirm(at, deadline).await
            }
            Verdict::Committed | Verdict::Duplicate { .. } | Verdict::Expired => Ok(()),
        }
    }

    /// Appends a part of a large transaction, or a piece of one.
    pub(crate) async fn append_part(
        &self,
        epoch: Epoch,
        id: TransactionId,
        body: Bytes,
        growth: Growth,
        wait: AwaitVerdict,
        deadline: Instant,
    ) -> Result<(Version, Option<Verdict>), CallError> {
        self.format.check_takes_bulks().await?;
        self.versions.hold_back(deadline).await?;
        if growth == Growth::Inserts {
            self.shared.space.check_accounts((self.sources.database.id, id))?;
        }
        let body = self.envelope().put_on(&body);
        match self
            .append(
                Outgoing { epoch, id, body, depends_on: DependsOn::Nothing, growth },
                wait,
                deadline,
            )
            .await?
        {
            // The transaction of this part is already committed. The part keeps its own index, and
            // the entry that commits it will be judged a duplicate.
            (version, Some(Verdict::Duplicate { .. })) => Ok((version, None)),
            (version, Some(verdict)) => Ok((judge(version, verdict)?, Some(verdict))),
            (version, None) => {
                self.pace_part(version, deadline).await?;
                Ok((version, None))
            }
        }
    }

    /// Waits until a view has reached a part, because parts that wait in the log hold up all later
    /// entries. The part is in the log in any case, so its writer goes on if no view answers.
    async fn pace_part(&self, part: Version, deadline: Instant) -> Result<(), CallError> {
        let now = self.env.now();
        let until = give_up_at(now, deadline).min(now + PART_PACED_MAX);
        match verdict(&self.sources.fanout, part, until).await {
            Ok(verdict) => self.check_database(part, verdict, deadline).await,
            Err(why) => {
                tracing::debug!("no view has reached the part at {part} yet: {why}");
                Ok(())
            }
        }
    }
}

/// Whether every view is certain to commit an entry, so that no verdict is needed. A client that
/// sends a transaction again must ask for the verdict, to learn which copy was committed.
fn is_certain(id: TransactionId, depends_on: DependsOn, appended: Appended) -> bool {
    let Appended { index, is_resent, newest_mark, window } = appended;
    let is_id_valid = id.born < index && index.0 - id.born.0 <= window;
    match depends_on {
        DependsOn::Nothing => is_id_valid,
        // A transaction takes effect at its first copy, and only the verdict names that.
        DependsOn::Shapes { read_index, shapes_known_through } => {
            is_id_valid && !is_resent && read_index < index && newest_mark <= shapes_known_through
        }
        DependsOn::Views => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blind_writes_with_a_known_id_are_certain() {
        let blind = |read, known| DependsOn::Shapes {
            read_index: LogIndex(read),
            shapes_known_through: LogIndex(known),
        };
        let once = Appended {
            index: LogIndex(100),
            is_resent: false,
            newest_mark: LogIndex(20),
            window: 10,
        };
        let twice = Appended { is_resent: true, ..once };
        let cases = [
            (90, blind(90, 20), once, true),
            (89, blind(89, 20), once, false),
            (100, blind(50, 20), once, false),
            (99, blind(100, 20), once, false),
            (99, blind(99, 19), once, false),
            (99, blind(99, 20), twice, false),
            (99, DependsOn::Nothing, twice, true),
            (89, DependsOn::Nothing, once, false),
            (99, DependsOn::Views, once, false),
        ];
        for (born, depends_on, appended, expected) in cases {
            let id = TransactionId::new(LogIndex(born), 1);
            assert_eq!(
                is_certain(id, depends_on, appended),
                expected,
                "{born}, {depends_on:?}, {appended:?}"
            );
        }
    }
}
