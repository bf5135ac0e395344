//! Finds which entries belong to which load, by the [receipts](beam_wire::load) that they have
//! inserted.
//!
//! Most receipts are deleted again later, so a difference over the whole history lacks them. The
//! effects of the entries show which entries have inserted receipts. A difference that ends at such
//! an entry has its receipts, and those of the entries just before it.

use super::{IDLE_MAX, Past};
use beam_wire::load::{LoadReceipt, SUBJECT_ID};
use beam_wire::message::loads::{LoadId, LoadSpan};
use beam_wire::message::view::{GraphChoice, KEYS_MAX, Span};
use beam_wire::settings::RESERVED;
use beam_wire::{CallError, Code, LogIndex, Range, Version};
use futures::TryStreamExt;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// The number of entries whose receipts one difference reads.
const READ_ENTRIES: u64 = 4096;

/// The receipts of some entries, which are read when they are needed, from the newest entry
/// backwards.
pub(super) struct Receipts<'a> {
    past: &'a Past,
    /// Only the entries after this index count.
    after: LogIndex,
    /// The entries after this version have been searched already.
    searched: Version,
    /// The searched entries that have inserted receipts. None stands for receipts that are not read
    /// yet.
    entries: BTreeMap<LogIndex, Option<Vec<LoadReceipt>>>,
    deadline: Instant,
}

impl<'a> Receipts<'a> {
    /// Makes a reader for the receipts of the entries after `after` and up to `at`.
    pub fn new(past: &'a Past, after: LogIndex, at: Version, deadline: Instant) -> Receipts<'a> {
        Receipts { past, after, searched: at, entries: BTreeMap::new(), deadline }
    }

    /// The load that the entry at `index` belongs to, if any.
    pub async fn load_of(&mut self, index: LogIndex) -> Result<Option<LoadId>, CallError> {
        if index <= self.searched.index {
            self.searched.index = index;
            self.search(LogIndex(index.0.saturating_sub(READ_ENTRIES))).await?;
        }
        self.read(index).await?;
        Ok(self.of(index).first().map(|receipt| receipt.load))
    }

    /// The entries of a load up to `last`, oldest first.
    pub async fn entries_of(
        &mut self,
        load: LoadId,
        last: LogIndex,
    ) -> Result<Vec<LogIndex>, CallError> {
        // A recovery may have ended the log before the index at which the load's id was made.
        let born = load.born.min(LogIndex(last.0.saturating_sub(1)));
        self.search(born).await?;
        let candidates = Vec::from_iter(self.entries.range(born..=last).map(|(index, _)| *index));
        for index in candidates.iter().rev() {
            self.read(*index).await?;
        }
        let is_member =
            |index: &LogIndex| self.of(*index).first().is_some_and(|receipt| receipt.load == load);
        Ok(candidates.into_iter().filter(is_member).collect())
    }

    /// The receipts of an entry; empty if it has none, or if they are not read yet.
    pub fn of(&self, index: LogIndex) -> &[LoadReceipt] {
        self.entries.get(&index).and_then(Option::as_deref).unwrap_or_default()
    }

    /// Notes the entries after `after` that have inserted receipts.
    async fn search(&mut self, after: LogIndex) -> Result<(), CallError> {
        let after = after.max(self.after);
        while after < self.searched.index {
            let effects = self
                .past
                .effects(span(after, self.searched), KEYS_MAX as u32, self.deadline)
                .await?;
            self.searched.index =
                effects.get(KEYS_MAX - 1).map_or(after, |oldest| LogIndex(oldest.index.0 - 1));
            self.entries.extend(
                effects
                    .iter()
                    .filter(|effect| effect.inserted > 0)
                    .map(|effect| (effect.index, None)),
            );
        }
        Ok(())
    }

    /// Reads the receipts of an entry, if it has any. The same request returns the receipts of
    /// earlier entries that still exist at this one.
    async fn read(&mut self, index: LogIndex) -> Result<(), CallError> {
        if self.entries.get(&index).is_none_or(Option::is_some) {
            return Ok(());
        }
        let at = Version { index, ..self.searched };
        let earliest = self.past.oldest(at)?.index.max(self.searched.index);
        let after = LogIndex(index.0.saturating_sub(READ_ENTRIES)).max(earliest);
        let mut found = BTreeMap::from([(index, Vec::new())]);
        if after < index {
            let pages = self.past.sources.fanout.difference(span(after, at), Some(true), IDLE_MAX);
            let mut changes = self.past.with_terms(at, pages);
            while let Some((version, change)) = changes.try_next().await? {
                found.entry(version.index).or_default().extend(LoadReceipt::parse(&change.fact[2]));
            }
        }
        for (index, mut receipts) in found {
            receipts.sort_by(|a, b| a.file.cmp(&b.file));
            self.entries.insert(index, Some(receipts));
        }
        Ok(())
    }
}

fn span(after: LogIndex, at: Version) -> Span {
    let graphs = GraphChoice::Only(RESERVED.settings);
    Span { after, at, range: Range::ALL, graphs, subjects: Some(vec![*SUBJECT_ID]) }
}

/// The entries of a span whose changes count: all, or those of one load.
pub(super) struct EntryFilter {
    of_load: Option<BTreeSet<LogIndex>>,
}

impl EntryFilter {
    pub const ALL: EntryFilter = EntryFilter { of_load: None };

    pub async fn of(
        past: &Past,
        load: Option<LoadId>,
        span: &Span,
        deadline: Instant,
    ) -> Result<EntryFilter, CallError> {
        let Some(load) = load else { return Ok(EntryFilter::ALL) };
        let entries = Receipts::new(past, span.after, span.at, deadline)
            .entries_of(load, span.at.index)
            .await?;
        Ok(EntryFilter { of_load: Some(entries.into_iter().collect()) })
    }

    pub fn is_all(&self) -> bool {
        self.of_load.is_none()
    }

    pub fn contains(&self, index: LogIndex) -> bool {
        self.of_load.as_ref().is_none_or(|entries| entries.contains(&index))
    }
}

impl Past {
    /// Answers [`ApiFindLoad`](beam_wire::message::loads::ApiFindLoad).
    pub(crate) async fn find_load(
        &self,
        id: LoadId,
        deadline: Instant,
    ) -> Result<LoadSpan, CallError> {
        let _admitted = self.limit.enter()?;
        let at = self.versions.tail(deadline).await?;
        self.sources.confirm(at, deadline).await?;
        self.read_own_oldest(deadline).await;
        let oldest = self.oldest(at)?;
        if id.born.max(self.sources.database.created) < oldest.index {
            let message =
                format!("{id} began before the history, whose oldest version is {oldest}");
            return Err(CallError::never(Code::TooOld, message));
        }

        let entries = Receipts::new(self, id.born, at, deadline).entries_of(id, at.index).await?;
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            let message =
                format!("the history has no transaction of {id}: `beam history` lists the loads");
            return Err(CallError::never(Code::Invalid, message));
        };
        Ok(LoadSpan {
            after: Version { index: LogIndex(first.0 - 1), ..at },
            until: Version { index: *last, ..at },
        })
    }
}
