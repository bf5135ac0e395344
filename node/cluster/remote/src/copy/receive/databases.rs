//! Finds the databases of a copy, and goes through them.
//!
//! Several databases are copied at once, so that many small ones do not wait for each other's round
//! trips. The saved progress has units only for these, and just an id for each database that waits.
//! Databases without any facts are not requested.

use super::{Bootstrap, Refusals, UnitKey};
use crate::copy::error::{BootstrapError, NO_REPLICAS_MAX, PAUSE, SILENCE_MAX, silent};
use crate::copy::progress::{Others, Scope, Unfinished, Unit};
use crate::copy::replicas::{tie_break, usable};
use crate::copy::target::CopyDestination;
use crate::view::{Asking, View, Views};
use beam_wire::database::{Database, DatabaseId};
use beam_wire::message::database::{Databases, ViewDatabases};
use beam_wire::message::view::Served;
use beam_wire::{CallError, Code, LogIndex, Name, Version};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::{BTreeMap, BTreeSet};

/// The databases that are copied at a time. Each has several units, so these use all permits.
const DATABASES_AT_ONCE: usize = 4;

impl<V: Views, T: CopyDestination> Bootstrap<V, T> {
    /// Asks for the catalog, unless the copy knows its databases. If there are several, gives it to
    /// the target.
    pub(super) async fn list_databases(
        &self,
        serves: &[Served],
    ) -> Result<(), BootstrapError<T::Error>> {
        let mut copy = self.state().copy.clone();
        if copy.scope != Scope::Unlisted {
            return Ok(());
        }
        let (source, databases) = self.find_catalog(copy.at).await?;
        if databases.catalog.has_only_default() {
            return Ok(());
        }

        // A released version may have begun this copy. Its progress says nothing about the other
        // databases.
        let untouched = Unfinished::new(copy.at, copy.units.iter().map(|unit| unit.served));
        if copy != untouched {
            copy.units = Unit::whole(serves.iter().copied());
        }
        let (waiting, oldest) = with_rows(&databases, source.status.oldest);
        copy.oldest = copy.oldest.max(oldest);
        copy.scope = Scope::Several(Others { waiting, ..Others::default() });
        self.state().copy = copy.clone();

        let target = self.target.clone();
        let save = move || {
            target.put_catalog(databases.catalog)?;
            target.save_unfinished_copy(&copy)
        };
        self.env.blocking(save).await.map_err(BootstrapError::Storage)
    }

    /// Asks one view after the other. Returns the view that has answered, and its catalog.
    async fn find_catalog(
        &self,
        at: Version,
    ) -> Result<(View, Databases), BootstrapError<T::Error>> {
        let give_up = self.env.now() + NO_REPLICAS_MAX;
        let mut refusals = Refusals::default();
        let mut failed = BTreeSet::<Name>::new();
        while self.env.now() < give_up {
            let mut readable = self.readable(at);
            readable.retain(|view| !refusals.has(view));
            if readable.is_empty() && !usable(&self.views.table(), self.first).is_empty() {
                return Err(BootstrapError::TooOld { at });
            }

            let has_applied = |view: &View| view.status.applied >= at.index;
            let rank = |view: &View| {
                (
                    failed.contains(&view.node),
                    !has_applied(view),
                    !view.home,
                    tie_break(&self.node, &view.node),
                )
            };
            if let Some(source) = readable.into_iter().min_by_key(rank) {
                match self.catalog_of(&source, at).await {
                    Ok(databases) => return Ok((source, databases)),
                    Err(why) => {
                        tracing::info!("taking the catalog from {} failed: {why}", source.node);
                        refusals.note(&source, &why);
                        failed.insert(source.node);
                    }
                }
            }
            self.env.sleep(PAUSE).await;
        }
        Err(BootstrapError::NoReplicas)
    }

    async fn catalog_of(&self, source: &View, at: Version) -> Result<Databases, CallError> {
        let request = ViewDatabases { at, name: None };
        let mut replies =
            self.views.call(source, Asking::Copy, request, self.env.now() + SILENCE_MAX);
        let reply = self.env.timeout(SILENCE_MAX, replies.next()).await.map_err(|_| silent())?;
        reply.ok_or_else(|| CallError::elsewhere(Code::Internal, "it sent no catalog"))?
    }

    /// Copies the rows that are missing of any database.
    pub(super) async fn copy_databases(&self) -> Result<(), BootstrapError<T::Error>> {
        let begun = self.begin_rows();
        let mut copying = FuturesUnordered::from_iter(
            begun.into_iter().map(|database| self.copy_database(database)),
        );
        loop {
            while copying.len() < DATABASES_AT_ONCE
                && let Some(database) = self.begin_next()
            {
                copying.push(self.copy_database(database));
            }
            let Some(copied) = copying.next().await else { return Ok(()) };
            copied?;
        }
    }

    /// Notes which ranges the cuts have left for rows. Returns the databases that have units
    /// already.
    fn begin_rows(&self) -> Vec<DatabaseId> {
        let copy = &mut self.state().copy;
        let left = copy.units.iter().filter(|unit| !unit.missing.is_empty());
        let left = Vec::from_iter(left.map(|unit| unit.served));

        let mut begun = vec![DatabaseId::DEFAULT];
        if let Some(others) = copy.others() {
            others.ranges.get_or_insert(left);
            begun.extend(others.begun.keys());
        }
        begun
    }

    /// Gives the next waiting database its units.
    fn begin_next(&self) -> Option<DatabaseId> {
        let copy = &mut self.state().copy;
        let others = copy.others()?;
        let database = others.waiting.pop()?;
        others.begun.insert(database, Unit::whole(others.ranges.iter().flatten().copied()));
        Some(database)
    }

    async fn copy_database(&self, database: DatabaseId) -> Result<(), BootstrapError<T::Error>> {
        let (mut copying, mut begun) = (FuturesUnordered::new(), 0);
        loop {
            // A unit that was split ends, after it has appended its parts to the list.
            let numbers = begun..self.state().copy.units_of(database).len();
            begun = numbers.end;
            copying.extend(numbers.map(|number| self.copy(UnitKey { database, number })));
            let Some(copied) = copying.next().await else { break };
            copied?;
        }
        if let Some(others) = self.state().copy.others() {
            others.begun.remove(&database);
        }
        Ok(())
    }
}

/// The databases other than `default` that may have rows at a source whose history begins at
/// `oldest`. Also returns the last drop of those that are skipped because their past is gone: the
/// copy cannot serve earlier versions.
fn with_rows(
    Databases { catalog, written, .. }: &Databases,
    oldest: LogIndex,
) -> (Vec<DatabaseId>, LogIndex) {
    let written = BTreeMap::from_iter(written.iter().copied());
    let was_written = |database: &&Database| {
        written.get(&database.id).is_none_or(|last| *last > database.created)
    };
    let others = catalog.all().filter(|database| !database.id.is_default()).filter(was_written);

    let (gone, kept): (Vec<&Database>, Vec<_>) =
        others.partition(|database| database.dropped.is_some_and(|dropped| dropped <= oldest));
    let last_drop = gone.iter().filter_map(|database| database.dropped).max();
    (kept.iter().map(|database| database.id).collect(), last_drop.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn databases_without_facts_or_past_are_skipped() {
        // The id, the drop, and the last write. All were created at index 10.
        let all = [(1, None, 10), (2, None, 11), (3, Some(20), 20), (4, Some(31), 31)];
        let database = |&(id, dropped, _): &(u64, Option<u64>, u64)| Database {
            id: DatabaseId(id),
            name: id.to_string().parse().unwrap(),
            created: LogIndex(10),
            dropped: dropped.map(LogIndex),
        };
        let written =
            all.iter().map(|(id, _, written)| (DatabaseId(*id), LogIndex(*written))).collect();
        let databases =
            Databases { catalog: all.iter().map(database).collect(), written, oldest: Vec::new() };
        assert_eq!(
            with_rows(&databases, LogIndex(30)),
            (vec![DatabaseId(2), DatabaseId(4)], LogIndex(20))
        );
    }
}
