//! Decides when a view gives up the rows of [frequent objects](crate::storage::Frequent).

use super::{Applier, ApplyError};
use beam_segments::{Order, Table};
use beam_wire::env::Size;

/// Once this command format is in force, all nodes follow referrals.
const REFERRAL_FORMAT: u16 = 4;
/// A pair is frequent if it has this fraction of the facts that the view has by subject. That is 4 % of the view's rows.
const FREQUENT_ONE_IN: u64 = 8;
/// A view searches so many times while its object space grows by the rows of one frequent pair.
const SEARCHES: u64 = 4;
/// A view adds no pairs beyond these, since its manifest and its copies list all of them.
const PAIRS_MAX: usize = 256;

impl Applier {
    /// Whether [`Applier::give_up_frequent`] is due.
    pub(super) fn is_search_due(&self) -> bool {
        let is_allowed = self.store.held().is_one_of_several()
            && self.progress.rules.as_ref().is_some_and(|rules| rules.format >= REFERRAL_FORMAT)
            && self.progress.frequent.pairs().len() < PAIRS_MAX;
        let has_changed = || self.object_rows().abs_diff(self.searched_rows) > self.frequent_rows() / SEARCHES;
        is_allowed && self.progress.unsettled.is_empty() && has_changed()
    }

    /// Searches the object space. The facts of the pairs that it finds are left to be settled.
    pub(super) fn give_up_frequent(&mut self) -> Result<(), ApplyError> {
        let store = self.store.clone();
        let snapshot = store.snapshot();
        self.searched_rows = self.object_rows();
        let found = snapshot.find_frequent(self.frequent_rows())?;
        if found.pairs().is_empty() || !snapshot.has_graph_order() {
            return Ok(());
        }
        store.sizes().note_reached(Size::FrequentFacts);

        // The view no longer notices when the last fact with such a term is gone.
        let mut batch = store.batch();
        for [object, _] in found.pairs() {
            if let Some(term) = snapshot.term(object)? {
                batch.pin(object);
                batch.put_term(object, &term);
            }
        }
        self.progress.frequent = self.progress.frequent.with(found.pairs());
        self.progress.unsettled.given_up = Some((self.progress.applied, found));
        self.commit(batch, self.progress.applied, false)
    }

    fn frequent_rows(&self) -> u64 {
        (self.progress.facts / FREQUENT_ONE_IN).max(self.store.sizes().get(Size::FrequentFacts) as u64)
    }

    fn object_rows(&self) -> u64 {
        self.store.snapshot().segments().map(|segment| segment.rows_in(Table::Live(Order::Opsg))).sum()
    }
}
