//! Creates and drops databases. Each takes one entry: an empty transaction in an envelope.
//!
//! A change is first checked against the latest catalog, so that a refusal has a clear reason and
//! appends nothing. But the views decide: if the catalog has changed meanwhile, they reject the
//! entry, and the catalog is read again. A drop does not wait for views that lag, because the drop
//! may relieve them.

use super::append::{AwaitVerdict, DependsOn, Growth, Outgoing};
use super::verdict::judge;
use super::{Sender, Writes};
use beam_wire::command::{Builder, Command, Fence, Rejection, Stamp, Verdict};
use beam_wire::database::{Catalog, DATABASES_MAX, Database, Envelope};
use beam_wire::message::database::{ApiChangeDatabase, DatabaseChange};
use beam_wire::{CallError, Code, DatabaseId, LogIndex, Version};
use tokio::time::Instant;

/// An attempt fails only if the same database is changed again within one round trip to the log, so
/// a few attempts are enough.
const ATTEMPTS_MAX: usize = 5;

impl Writes {
    /// Answers [`ApiChangeDatabase`] with the version of the change. It also returns the database
    /// that this call has dropped.
    pub(crate) async fn change_catalog(
        &self,
        request: &ApiChangeDatabase,
        sender: &Sender,
        deadline: Instant,
    ) -> Result<(Version, Option<Database>), CallError> {
        if request.name.is_default() && request.change == DatabaseChange::Drop {
            let message =
                "the database `default` cannot be dropped: empty it with the update `CLEAR ALL`";
            return Err(CallError::never(Code::Invalid, message));
        }

        for attempt in 0..ATTEMPTS_MAX {
            let at = self.versions.tail(deadline).await?;
            self.format.check_has_databases(at.epoch).await?;
            // The whole catalog is needed only to count the databases, which is worth it only after
            // a rejection.
            let only = (attempt == 0).then(|| request.name.clone());
            let catalog = self.sources.fanout.databases(at, only, deadline).await?.catalog;
            let envelope =
                match envelope_for(request, &catalog, DatabaseId(self.env.random_u64().max(1))) {
                    Ok(envelope) => envelope,
                    Err(refusal) => {
                        let index = self
                            .earlier_change(request, &catalog, at, deadline)
                            .await?
                            .ok_or(refusal)?;
                        return Ok((Version { index, ..at }, None));
                    }
                };

            let empty =
                Command::Transact(Builder::new().build(at.epoch, request.id, at.index, Vec::new()))
                    .encode();
            let fence =
                Fence { checked_at: at.index, is_marked: request.change == DatabaseChange::Drop };
            let body =
                Stamp::untimed(sender.writer.clone()).put_with(fence, &envelope.put_on(&empty));
            let entry = Outgoing {
                epoch: at.epoch,
                id: request.id,
                body,
                depends_on: DependsOn::Views,
                growth: Growth::None,
            };
            let (version, verdict) = self.append(entry, AwaitVerdict::Always, deadline).await?;
            match verdict.expect("the verdict was awaited") {
                Verdict::Rejected(Rejection::Fenced) => {}
                Verdict::Committed => {
                    return Ok((version, catalog.get(envelope.database()).cloned()));
                }
                verdict => return Ok((judge(version, verdict)?, None)),
            }
        }
        let message = format!(
            "other admins changed database `{}` during each attempt. Nothing was changed",
            request.name
        );
        Err(CallError::later(Code::Conflict, 100, message))
    }

    /// The index at which an earlier copy of this request has made its change, if there was such a
    /// copy.
    async fn earlier_change(
        &self,
        request: &ApiChangeDatabase,
        catalog: &Catalog,
        at: Version,
        deadline: Instant,
    ) -> Result<Option<LogIndex>, CallError> {
        let changed_at = |entry: &Database| match request.change {
            DatabaseChange::Create => Some(entry.created),
            DatabaseChange::Drop => entry.dropped,
        };
        let may_be_this_change = |entry: &&Database| {
            entry.name == request.name && changed_at(entry) > Some(request.id.born)
        };
        let candidates = Vec::from_iter(catalog.all().filter(may_be_this_change));
        if candidates.is_empty() {
            return Ok(None);
        }

        let _searching = self.shared.searches.enter()?;
        let committed = self.search(request.id, &candidates, at, deadline).await?;
        Ok(committed
            .filter(|index| candidates.iter().any(|entry| changed_at(entry) == Some(*index))))
    }
}

/// The envelope of a change, or why a catalog does not allow it. A new database gets `new_id`.
fn envelope_for(
    request: &ApiChangeDatabase,
    catalog: &Catalog,
    new_id: DatabaseId,
) -> Result<Envelope, CallError> {
    let name = &request.name;
    match (request.change, catalog.live().find(|entry| entry.name == *name)) {
        (DatabaseChange::Drop, Some(live)) => Ok(Envelope::Drop(live.id)),
        (DatabaseChange::Drop, None) => Err(name.not_found()),
        (DatabaseChange::Create, Some(_)) => {
            Err(CallError::never(Code::DatabaseExists, format!("database `{name}` exists already")))
        }
        (DatabaseChange::Create, None) if catalog.live().count() > DATABASES_MAX => {
            let message = format!(
                "database `{name}` was not created: the cluster has {DATABASES_MAX} databases \
                 beside `default`, which is the limit. Drop one with `beam database drop`"
            );
            Err(CallError::never(Code::TooLarge, message))
        }
        (DatabaseChange::Create, None) => Ok(Envelope::Create(new_id, name.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::TransactionId;

    #[test]
    fn a_full_catalog_refuses_a_new_name() {
        let id = TransactionId::new(LogIndex(1), 1);
        let request = ApiChangeDatabase {
            id,
            name: "new".parse().unwrap(),
            change: DatabaseChange::Create,
            user: None,
        };
        let mut catalog = Catalog::default();
        for number in 1..=DATABASES_MAX as u64 {
            assert!(envelope_for(&request, &catalog, DatabaseId(5000)).is_ok());
            catalog.create(
                DatabaseId(number),
                number.to_string().parse().unwrap(),
                LogIndex(number),
            );
        }
        assert_eq!(
            envelope_for(&request, &catalog, DatabaseId(5000)).unwrap_err().code,
            Code::TooLarge
        );
    }
}
