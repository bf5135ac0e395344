//! Lists the history with one row for each load.
//!
//! The listing walks the entries that have changed facts, newest first. At the first entry of a
//! load that it meets, it sums up all entries of that load, and from then on passes over them. The
//! next page names the loads that reach into it, so that none gets a second row.

use super::Past;
use super::loads::Receipts;
use beam_wire::load::LoadReceipt;
use beam_wire::message::history::{HISTORY_MAX, Subset};
use beam_wire::message::loads::{
    ApiHistoryRows, HistoryPage, HistoryRow, HistoryRows, LoadId, LoadRecord,
};
use beam_wire::message::view::{EntryEffect, KEYS_MAX, Span};
use beam_wire::{CallError, Code, LogIndex, Version};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// Views read each fact that they count. Once a page has counted this many, an unfiltered list
/// takes its numbers from the receipts instead.
const COUNTED_FACTS_MAX: u64 = 1_000_000;
/// A run of at least this many consecutive entries of listed loads is skipped, because reading it
/// costs more than another request.
const SKIPPED_ENTRIES_MIN: u64 = 16;
/// The most file names in one row.
const NAMES_MAX: usize = 20;
/// A page ends after this many bytes of file names, so that it fits into a frame.
const NAMES_BYTES_MAX: usize = 512 << 10;

/// A page in the making.
struct Listing<'a> {
    past: &'a Past,
    /// The facts to list, and the entries that are still to be walked.
    span: Span,
    is_filtered: bool,
    is_of_one_graph: bool,
    receipts: Receipts<'a>,
    /// The loads that have a row, here or on an earlier page.
    listed: BTreeSet<LoadId>,
    /// The entries of the listed loads that were found so far, as runs of consecutive entries. The
    /// key is the last entry of a run, and the value is the entry before its first.
    runs: BTreeMap<LogIndex, LogIndex>,
    counted_facts: u64,
    deadline: Instant,
}

impl Past {
    /// Answers [`ApiHistoryRows`].
    pub(crate) async fn rows(
        &self,
        request: &ApiHistoryRows,
        deadline: Instant,
    ) -> Result<HistoryRows, CallError> {
        let _admitted = self.limit.enter()?;
        if request.options.splits_loads {
            return self.list(&request.history, deadline).await.map(HistoryRows::from);
        }
        if request.listed.len() > HISTORY_MAX as usize {
            return Err(CallError::never(
                Code::TooLarge,
                format!("a page names at most {HISTORY_MAX} loads"),
            ));
        }
        let span = self.listed_span(&request.history, deadline).await?;
        let epoch = span.at.epoch;
        let listing = Listing {
            past: self,
            receipts: Receipts::new(self, span.after, span.at, deadline),
            span,
            is_filtered: request.history.subset != Subset::default(),
            is_of_one_graph: request.history.subset.only_graph().is_some(),
            listed: request.listed.iter().copied().collect(),
            runs: BTreeMap::new(),
            counted_facts: 0,
            deadline,
        };
        let (found, next) = listing.walk(request.history.limit as usize).await?;

        let (effects, loads): (Vec<_>, Vec<_>) = found.into_iter().unzip();
        let records = self.records(epoch, effects, deadline).await;
        let rows = records
            .into_iter()
            .zip(loads)
            .map(|(record, load)| HistoryRow { record, load })
            .collect();
        Ok(HistoryRows { rows, next })
    }
}

type Row = (EntryEffect, Option<LoadRecord>);

impl Listing<'_> {
    async fn walk(mut self, limit: usize) -> Result<(Vec<Row>, Option<HistoryPage>), CallError> {
        let mut rows = Vec::new();
        let mut names_bytes = 0;
        while let Some(effects) = self.next_effects(limit - rows.len() + 1).await? {
            for effect in effects {
                let load = self.receipts.load_of(effect.index).await?;
                if let Some(load) = load.filter(|load| self.listed.contains(load)) {
                    if !self.is_passed(effect.index) {
                        self.pass_over(load, effect.index).await?;
                    }
                    continue;
                }
                if rows.len() == limit || names_bytes > NAMES_BYTES_MAX {
                    let listed =
                        self.listed.into_iter().filter(|load| load.born < effect.index).collect();
                    let until = Version { index: effect.index, ..self.span.at };
                    return Ok((rows, Some(HistoryPage { until, listed })));
                }

                let row = match load {
                    Some(load) => self.sum_up(load, effect).await?,
                    None => (effect, None),
                };
                names_bytes +=
                    row.1.iter().flat_map(|load| &load.files).map(String::len).sum::<usize>();
                rows.push(row);
            }
        }
        Ok((rows, None))
    }

    /// The next effects, without those in long runs of listed loads. Returns none at the end of the
    /// span.
    async fn next_effects(&mut self, wanted: usize) -> Result<Option<Vec<EntryEffect>>, CallError> {
        let is_long =
            |(last, before): &(&LogIndex, &LogIndex)| last.0 - before.0 >= SKIPPED_ENTRIES_MIN;
        while let Some((_, before)) = self.runs.range(self.span.at.index..).next()
            && *before < self.span.at.index
        {
            self.span.at.index = *before;
        }
        if self.span.at.index <= self.span.after {
            return Ok(None);
        }

        let next_run = self.runs.range(..self.span.at.index).rev().find(is_long);
        let after = next_run.map_or(self.span.after, |(last, _)| self.span.after.max(*last));
        let wanted = wanted.max(SKIPPED_ENTRIES_MIN as usize);
        let effects = self
            .past
            .effects(Span { after, ..self.span.clone() }, wanted as u32, self.deadline)
            .await?;
        self.span.at.index =
            effects.get(wanted - 1).map_or(after, |oldest| LogIndex(oldest.index.0 - 1));
        Ok(Some(effects))
    }

    fn is_passed(&self, index: LogIndex) -> bool {
        self.runs.range(index..).next().is_some_and(|(_, before)| *before < index)
    }

    /// Marks a load as listed, and its entries up to `last` as passed. Returns these entries.
    async fn pass_over(
        &mut self,
        load: LoadId,
        last: LogIndex,
    ) -> Result<Vec<LogIndex>, CallError> {
        let entries = self.receipts.entries_of(load, last).await?;
        let runs = entries.chunk_by(|a, b| a.next() == *b);
        self.runs.extend(runs.map(|run| (run[run.len() - 1], LogIndex(run[0].0 - 1))));
        self.listed.insert(load);
        Ok(entries)
    }

    /// Makes the row of a load. `newest` is the load's newest entry that has changed facts.
    async fn sum_up(&mut self, load: LoadId, newest: EntryEffect) -> Result<Row, CallError> {
        let mut entries = self.pass_over(load, newest.index).await?;
        let receipts = entries.iter().flat_map(|index| self.receipts.of(*index));
        let sent = receipts.fold(0, |sum: u64, receipt| sum.saturating_add(receipt.facts));
        let is_cheap =
            entries.len() == 1 || self.counted_facts.saturating_add(sent) <= COUNTED_FACTS_MAX;
        let is_exact = is_cheap || self.is_filtered;

        let mut sum = EntryEffect { inserted: sent, deleted: 0, ..newest };
        let mut effects = vec![newest];
        if entries.len() == 1 {
            sum = newest;
        } else if is_exact {
            self.counted_facts = self.counted_facts.saturating_add(sent);
            effects = self.effects_of(&entries).await?;
            sum.inserted = effects.iter().map(|effect| effect.inserted).sum();
            sum.deleted = effects.iter().map(|effect| effect.deleted).sum();
            if self.is_filtered {
                entries = effects.iter().rev().map(|effect| effect.index).collect();
            }
        }

        let mut seen = BTreeSet::new();
        let receipts = match self.is_of_one_graph {
            true => Vec::from_iter(effects.iter().rev().flat_map(|effect| self.causes_of(effect))),
            false => Vec::from_iter(entries.iter().flat_map(|index| self.receipts.of(*index))),
        };
        let files = receipts.iter().map(|receipt| &receipt.file);
        let files = Vec::from_iter(files.filter(|file| seen.insert(*file)));
        let record = LoadRecord {
            id: load,
            first: Version {
                index: entries.first().copied().unwrap_or(newest.index),
                ..self.span.at
            },
            transactions: entries.len() as u64,
            file_count: files.len() as u64,
            files: files.into_iter().take(NAMES_MAX).cloned().collect(),
            is_exact,
        };
        Ok((sum, Some(record)))
    }

    /// The receipts of an entry if each of their files has certainly contributed to `effect`, and
    /// otherwise none. A reader of one graph must not learn the files of other graphs.
    fn causes_of(&self, effect: &EntryEffect) -> &[LoadReceipt] {
        let receipts = self.receipts.of(effect.index);
        let mut sent = receipts.iter().map(|receipt| receipt.facts);
        let has_all = sent.try_fold(0, u64::checked_add) == Some(effect.inserted)
            && receipts.iter().all(|receipt| receipt.facts > 0);
        if receipts.len() == 1 || has_all { receipts } else { &[] }
    }

    /// The effects of some ascending entries, newest first.
    async fn effects_of(&self, entries: &[LogIndex]) -> Result<Vec<EntryEffect>, CallError> {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else {
            return Ok(Vec::new());
        };
        let mut span = self.span.clone();
        span.after = LogIndex(first.0 - 1);
        span.at.index = *last;
        let mut found = Vec::new();
        loop {
            let effects = self.past.effects(span.clone(), KEYS_MAX as u32, self.deadline).await?;
            found.extend(
                effects.iter().filter(|effect| entries.binary_search(&effect.index).is_ok()),
            );
            let older = effects
                .get(KEYS_MAX - 1)
                .and_then(|oldest| entries.iter().rfind(|own| **own < oldest.index));
            match older {
                Some(index) => span.at.index = *index,
                None => return Ok(found),
            }
        }
    }
}
