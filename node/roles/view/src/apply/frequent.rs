//! Decides when a view gives up the rows of [frequent objects](beam_store::Frequent).

use super::{Applier, ApplyError};
use beam_segments::{Order, Table};
use beam_store::Snapshot;
use beam_wire::DatabaseId;
use beam_wire::env::Size;
use std::collections::{BTreeMap, BTreeSet};

/// Once this command format is in force, all nodes follow referrals.
const REFERRAL_FORMAT: u16 = 4;
/// A pair is frequent if it has this fraction of the facts that the view has by subject. That is 4
/// % of the view's rows.
const FREQUENT_ONE_IN: u64 = 8;
/// A view searches so many times while its object space grows by the rows of one frequent pair.
const SEARCHES: u64 = 4;
/// A view adds no pairs beyond these, since its manifest and its copies list all of them.
const PAIRS_MAX: usize = 256;

/// In which databases frequent objects are to be searched.
#[derive(Default)]
pub(super) struct Searches {
    /// The rows that the object space of each database had when it was last searched.
    searched_rows: BTreeMap<DatabaseId, u64>,
    /// The databases that have changed enough since.
    due: BTreeSet<DatabaseId>,
    /// The databases that the current batch writes.
    pub written: Vec<DatabaseId>,
}

impl Applier {
    /// Notes whether a database has changed enough to be searched again.
    pub(super) fn note_growth(&mut self, database: DatabaseId) {
        if !self.store.held().is_one_of_several() {
            return;
        }
        let snapshot = self.store.of(database).snapshot();
        let searched = self.searches.searched_rows.get(&database).copied().unwrap_or(0);
        let has_changed =
            object_rows(&snapshot).abs_diff(searched) > frequent_rows(&snapshot) / SEARCHES;
        if has_changed && snapshot.progress().frequent.pairs().len() < PAIRS_MAX {
            self.searches.due.insert(database);
        }
    }

    /// A database for which [`Applier::give_up_frequent`] is due.
    pub(super) fn next_search(&self) -> Option<DatabaseId> {
        self.progress.rules.as_ref().filter(|rules| rules.format >= REFERRAL_FORMAT)?;
        self.searches.due.iter().copied().find(|database| !self.unsettled.contains_key(database))
    }

    /// Searches the object space of a database. The facts of the pairs that it finds are left to be
    /// settled.
    pub(super) fn give_up_frequent(&mut self, database: DatabaseId) -> Result<(), ApplyError> {
        let store = self.store.clone();
        let mut batch = store.batch();
        let (snapshot, mut own) = self.open_database(&mut batch, database);
        self.searches.due.remove(&database);
        self.searches
            .searched_rows
            .retain(|searched, _| snapshot.catalog().get(*searched).is_some());
        self.searches.searched_rows.insert(database, object_rows(&snapshot));

        let found = snapshot.find_frequent(frequent_rows(&snapshot))?;
        if found.pairs().is_empty() {
            return Ok(());
        }
        store.sizes().note_reached(Size::FrequentFacts);

        // The view no longer notices when the last fact with such a term is gone.
        for [object, _] in found.pairs() {
            if let Some(term) = snapshot.term(object)? {
                batch.pin(object);
                batch.put_term(object, &term);
            }
        }
        own.frequent = own.frequent.with(found.pairs());
        own.unsettled.given_up = Some((self.progress.applied, found));
        self.close_database(&mut batch, database, own);
        self.commit(batch, self.progress.applied, false)
    }
}

fn frequent_rows(snapshot: &Snapshot) -> u64 {
    (snapshot.progress().facts / FREQUENT_ONE_IN)
        .max(snapshot.sizes().get(Size::FrequentFacts) as u64)
}

fn object_rows(snapshot: &Snapshot) -> u64 {
    snapshot.segments().map(|segment| segment.rows_in(Table::Live(Order::Opsg))).sum()
}
