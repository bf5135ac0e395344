//! Semi-join: the rows of a batch for which some steps have a match. The search for a row ends at
//! its first one.
//!
//! In `?a :kind ?k FILTER EXISTS { ?b :kind ?k FILTER(?a != ?b)
//! }`, a *key* is a distinct pair of ?a and ?k. The first step reads only ?k, so it runs once for
//! each *group* of keys with the same ?k. Each open key then tries one of its group's rows with the
//! other steps, then four, then sixteen, until it has a match.
//!
//! The first step runs for many groups together, and cannot skip a group that has no open key left.
//! Once it has listed more rows of such groups than a new start would cost, it is given up, and
//! runs for each half of the open groups instead.

use super::join::Routing;
use crate::Result;
use crate::context::Cx;
use crate::context::table::Table;
use crate::plan::Join;
use crate::plan::cost::{call_work, key_work};
use crate::rows::batch::{Batch, KEY, Rows, UNDECIDED, WEIGHT};
use crate::rows::bits::Bits;
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;
use std::ops::Range;

/// Each round tries this many times the rows of the one before.
const GROWTH: usize = 4;

/// Returns the rows of a batch that have a match in the `first` steps and the `others`, as soon as
/// that is found.
pub fn semi_join<'a>(
    cx: Cx<'a>,
    join: &'a Join,
    batch: Batch,
    [first, others]: [Bits; 2],
    needed: Bits,
) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let mut held = cx.resources.shortcuts.hold("the rows between its steps");
        if held.memory().can_spare(2 * batch.len * Table::ROW_BYTES) {
            held.resize(2 * batch.len * Table::ROW_BYTES)?;
        }
        let mut search = Search::new(cx, join, batch, first, others);

        let mut chunks = vec![Vec::from_iter(0..search.open.len() as u32)];
        while let Some(mut groups) = chunks.pop() {
            let mut candidates = search.candidates(&groups);
            let mut restart_work =
                call_work(cx.setup.site) + groups.len() as f64 * key_work(cx.setup.site);
            let mut wasted_work = 0.0;
            while !groups.is_empty()
                && let Some((rows, listed)) = cx.next_listed(&mut candidates).await?
            {
                match search.try_rows(rows).await? {
                    Outcome::Useless => wasted_work += listed as f64,
                    Outcome::Matched(keys) => {
                        restart_work += listed as f64;
                        out.emit(search.rows_of(keys).keep(&needed)).await;
                    }
                }
                groups.retain(|group| search.open[*group as usize] > 0);
                if wasted_work > restart_work {
                    chunks.extend(groups.rchunks(groups.len().div_ceil(2).max(1)).map(Vec::from));
                    break;
                }
            }
        }

        let undecided = (0..search.states.len() as u32)
            .filter(|key| search.states[*key as usize] == State::Undecided);
        out.emit(search.rows_of(undecided.collect()).undecided(|_| true).keep(&needed)).await;
        Ok(())
    }))
}

/// What is known of a key.
#[derive(Clone, Copy, PartialEq)]
enum State {
    Open,
    /// The key is open, and a view lacks the terms to decide about one of its candidates.
    Undecided,
    Matched,
}

/// What some rows of the first steps have brought.
enum Outcome {
    /// No row belongs to a group with an open key.
    Useless,
    /// These keys, which may be none, have their first match.
    Matched(Vec<u32>),
}

struct Search<'a> {
    cx: Cx<'a>,
    join: &'a Join,
    first: Bits,
    others: Bits,
    /// The batch by its keys, and the keys by their groups.
    input: Table,
    keys: Table,
    /// A row for each group.
    groups: Batch,
    states: Vec<State>,
    /// The number of open keys in each group.
    open: Vec<u32>,
    /// The pairs of a first round, which grow from batch to batch.
    first_pairs: usize,
}

impl<'a> Search<'a> {
    fn new(cx: Cx<'a>, join: &'a Join, batch: Batch, first: Bits, others: Bits) -> Search<'a> {
        let on = &batch.vars() & &join.mentioned_by(&(&first | &others));
        let input = Table::new(cx, batch, &on);
        let keys = Table::new(cx, input.keys(), &(&on & &join.mentioned_by(&first)));
        let groups = keys.keys();
        let open = (0..groups.len).map(|group| keys.rows_of(group).len() as u32).collect();
        let states = vec![State::Open; keys.rows.len];
        Search {
            cx,
            join,
            first,
            others,
            input,
            keys,
            groups,
            states,
            open,
            first_pairs: cx.few_rows() as usize,
        }
    }

    /// The rows of the first steps for some groups.
    fn candidates(&self, groups: &[u32]) -> Rows<'a> {
        let needed =
            (self.keys.on() | &self.join.mentioned_by(&self.others)).with(WEIGHT).with(UNDECIDED);
        self.join.run_steps(
            self.cx,
            self.groups.gather(groups),
            self.first.clone(),
            &needed,
            Routing::Probe,
        )
    }

    /// Tries the open keys with some candidates, in rounds.
    async fn try_rows(&mut self, candidates: Batch) -> Result<Outcome> {
        let numbers = self.keys.find(&candidates);
        let mut useful = candidates
            .rows_where(|row| self.open.get(numbers[row] as usize).is_some_and(|open| *open > 0));
        if useful.is_empty() {
            return Ok(Outcome::Useless);
        }
        useful.sort_by_key(|row| numbers[*row as usize]);

        // Each open key with the candidates that it has not tried, as positions in `useful`.
        let mut untried: Vec<(u32, Range<usize>)> = Vec::new();
        let mut start = 0;
        for rows in useful.chunk_by(|a, b| numbers[*a as usize] == numbers[*b as usize]) {
            let keys = self
                .keys
                .rows_of(numbers[rows[0] as usize] as usize)
                .iter()
                .filter(|key| self.is_open(**key));
            untried.extend(keys.map(|key| (*key, start..start + rows.len())));
            start += rows.len();
        }

        let mut matched = Vec::new();
        let mut width = (self.first_pairs / untried.len()).max(1);
        self.first_pairs = (GROWTH * self.first_pairs).min(self.cx.full_rows());
        while !untried.is_empty() {
            let mut pairs = [Vec::new(), Vec::new()];
            for (key, positions) in &mut untried {
                for position in positions.take(width) {
                    pairs[0].push(*key);
                    pairs[1].push(useful[position]);
                }
                if pairs[0].len() >= self.cx.setup.batch_rows {
                    self.try_pairs(std::mem::take(&mut pairs), &candidates, &mut matched).await?;
                }
            }
            self.try_pairs(pairs, &candidates, &mut matched).await?;
            untried.retain(|(key, positions)| self.is_open(*key) && !positions.is_empty());
            width = (GROWTH * width).min(self.cx.setup.batch_rows);
        }

        for group in self.keys.find(&self.keys.rows.gather_only(&matched, self.keys.on())) {
            self.open[group as usize] -= 1;
        }
        Ok(Outcome::Matched(matched))
    }

    /// Runs the other steps for keys with one candidate each, and adds the keys that have their
    /// first match.
    async fn try_pairs(
        &mut self,
        [keys, rows]: [Vec<u32>; 2],
        candidates: &Batch,
        matched: &mut Vec<u32>,
    ) -> Result<()> {
        let found = &candidates.vars().without(WEIGHT) - self.input.on();
        let pairs = self
            .keys
            .rows
            .gather(&keys)
            .beside(candidates.gather_only(&rows, &found))
            .with(KEY, keys);
        let needed = Bits::from_iter([WEIGHT, KEY, UNDECIDED]);
        let mut matches =
            self.join.run_steps(self.cx, pairs, self.others.clone(), &needed, Routing::Whole);
        while let Some(batch) = matches.try_next().await? {
            for (row, key) in batch.column(KEY).iter().enumerate() {
                match (self.states[*key as usize], batch.is_undecided(row)) {
                    (State::Matched, _) => {}
                    (_, true) => self.states[*key as usize] = State::Undecided,
                    (_, false) => {
                        self.states[*key as usize] = State::Matched;
                        matched.push(*key);
                    }
                }
            }
        }
        Ok(())
    }

    fn is_open(&self, key: u32) -> bool {
        self.states[key as usize] != State::Matched
    }

    /// The rows of the batch that have some keys, in their order.
    fn rows_of(&self, keys: Vec<u32>) -> Batch {
        let mut rows = Vec::from_iter(
            keys.into_iter().flat_map(|key| self.input.rows_of(key as usize)).copied(),
        );
        rows.sort_unstable();
        self.input.rows.gather(&rows)
    }
}
