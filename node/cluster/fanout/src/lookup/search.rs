//! Asks the views of the object space to search their text indexes, and reads which indexes are
//! defined.

use super::Lookups;
use crate::exposure::Exposure;
use crate::{Question, Topic};
use beam_engine::Source;
use beam_remote::view::{Asking, View, Views};
use beam_wire::message::search::{Search, SearchReply, ViewSearch};
use beam_wire::settings::IndexDefinition;
use beam_wire::{CallError, DatabaseId, Range, Space, Version};
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A database that is replaced by another one has the same versions again, so no definition is kept
/// for long.
const AGE_MAX: Duration = Duration::from_secs(10);

/// More than any database has indexes.
const DEFINITIONS_MAX: usize = 1 << 20;

/// The indexes of one database, as they were read last.
pub(super) type KnownIndexes = Mutex<Option<(Version, Instant, Vec<IndexDefinition>)>>;

/// The databases in which a view has lacked an index, perhaps because it has not heard of it.
#[derive(Default)]
pub struct MissedIndexes {
    databases: Mutex<BTreeSet<DatabaseId>>,
    /// Notified at each miss.
    pub noted: Notify,
}

impl MissedIndexes {
    /// The databases with a miss since the last call.
    pub fn take(&self) -> BTreeSet<DatabaseId> {
        std::mem::take(&mut self.databases.lock().expect("no holder panics"))
    }

    pub(super) fn note(&self, database: DatabaseId) {
        self.databases.lock().expect("no holder panics").insert(database);
        self.noted.notify_one();
    }
}

/// Whether a view has the terms of all its objects, and so can have indexes.
pub fn has_indexes(view: &View) -> bool {
    let ranges = |space| {
        view.status
            .serves
            .iter()
            .filter(move |served| served.space == space)
            .map(|served| served.range)
    };
    Space::ALL.into_iter().all(|space| ranges(space).eq(ranges(Space::Object)))
}

impl Lookups<'_> {
    pub(super) async fn read_indexes(
        &self,
        is_exact: bool,
    ) -> Result<Vec<IndexDefinition>, CallError> {
        let last = || self.estimates.indexes.lock().expect("no holder panics");
        let now = self.fanout.env.now();
        if let Some((at, then, indexes)) = &*last()
            && (*at == self.at || !is_exact)
            && now - *then < AGE_MAX
        {
            return Ok(indexes.clone());
        }
        let indexes = IndexDefinition::defined_by(
            &self.lookup(IndexDefinition::patterns().into(), DEFINITIONS_MAX).await?.facts,
        );
        *last() = Some((self.at, now, indexes.clone()));
        Ok(indexes)
    }

    pub(super) async fn ask_for_hits(
        &self,
        search: &Search,
    ) -> Result<Vec<SearchReply>, CallError> {
        let Some(exposure) =
            self.exposure.filter(|_| self.fanout.views().table().iter().all(has_indexes))
        else {
            return Ok(vec![SearchReply::Unready]);
        };
        let hash = self.hash_of_piece(&beam_wire::codec::encode(&search.query));
        let question = Searching {
            at: self.at,
            search,
            exposure,
            is_harmless: self.harmless.0.get(&hash).is_some(),
        };
        let replies = self.fanout.ask(&question, self.deadline, &self.tally).await?.found;
        exposure.answered();
        match replies.contains(&SearchReply::Unready) {
            true => self.estimates.missed_indexes().note(self.fanout.database()),
            false => self.harmless.0.insert(hash, ()),
        }
        Ok(replies)
    }
}

struct Searching<'a> {
    at: Version,
    search: &'a Search,
    exposure: &'a Exposure,
    is_harmless: bool,
}

impl Question for Searching<'_> {
    type Call = ViewSearch;
    type Found = SearchReply;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Query,
            at: self.at,
            space: Some(Space::Object),
            wanted: &[Range::ALL],
        }
    }

    fn accepts(&self, view: &View) -> bool {
        has_indexes(view)
    }

    fn exposure(&self) -> Option<&Exposure> {
        Some(self.exposure)
    }

    fn is_harmless(&self) -> bool {
        self.is_harmless
    }

    fn request(&self, range: Range) -> ViewSearch {
        ViewSearch {
            at: self.at,
            range,
            search: self.search.clone(),
            query: self.exposure.query.clone(),
        }
    }

    fn take(&self, _: &ViewSearch, reply: SearchReply) -> Result<Vec<SearchReply>, CallError> {
        Ok(vec![reply])
    }
}
