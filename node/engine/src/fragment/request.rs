//! Asks the views for the rows of a [star](super::star).
//!
//! The keys of the batch go with it, as in a bind join. The api node holds the batch as a hash table, and the rows of one id range. It
//! sizes each range by the rows of the one before. A range that OFFSET skips as a whole is only counted.

use super::sparql::name;
use super::star::{SUBJECT, Star};
use super::{ALL_ID_PREFIXES, bloom};
use crate::Result;
use crate::access::{Access, Situation, TableState, choose_access};
use crate::batch::{Batch, Rows, Var, WEIGHT, later};
use crate::bits::Bits;
use crate::context::{Cx, lock};
use crate::dataset::Graphs;
use crate::ids::UNBOUND;
use crate::kept::{HashTable, Origin, TableKey};
use crate::operators::join_with;
use crate::plan::{Slot, Step, Triple};
use crate::release::{Page, Scan};
use crate::source::Subjects;
use crate::table::Table;
use crate::tuning::{
    FIRST_BATCHES, FIRST_BATCHES_OF_MANY, RANGE_BATCHES, ROWS_GROWTH, WIDTH_DIVISOR, WIDTH_GROWTH_MAX,
};
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use beam_wire::message::fragment::{FragmentOptions, FragmentRows};
use beam_wire::message::query::Piece;
use beam_wire::{CallError, Code, Space, TermId};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The most full replies for one range: six times what is wanted.
const CHUNKS_MAX: usize = 96;
/// A range of this width is unlikely to have two subjects.
const ONE_SUBJECT: f64 = 1e10;

/// The variables of the rows that views send.
struct Columns {
    returned: Vec<Var>,
    /// Those that follow in decided rows, and in undecided ones.
    partials: Vec<Var>,
    rechecked: Vec<Var>,
    is_counted: bool,
}

/// A star with its distinct keys, and what is wanted of its matches.
struct Request<'a> {
    star: Star<'a>,
    keys: Batch,
    /// The variables of its rows, with those of the keys.
    vars: Bits,
    columns: Columns,
}

/// What views have answered. Keys are given by their positions in the request.
enum Reply {
    /// The number of some rows that OFFSET skips.
    Skipped(usize),
    /// Rows for about one batch.
    Rows { keys: Range<usize>, chunks: Vec<FragmentRows> },
    /// The objects have far more rows than expected, so the api node must join their patterns.
    TooLarge { keys: Range<usize> },
}

impl Page for Reply {}

impl<'a> Star<'a> {
    /// Its situation for so many rows, without a table.
    pub fn situation(&self, cx: Cx<'_>, bound: &Bits, rows: usize) -> Situation {
        let of_first = Situation::of(cx, self.first, bound, rows, &self.vars);
        // Only what has keys can have a table, which must have all rows.
        let has_keys = bound.meets(&self.vars) && self.limit.is_none() && self.centre == SUBJECT;
        Situation { is_star: true, facts: self.facts, has_keys, ..of_first }
    }

    pub fn join(self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        later(async move {
            let bound = batch.vars();
            let on = &bound & &self.vars;
            let vars = &self.provides(&needed) | &on;
            let origin = Origin::Star(
                self.text.sparql(),
                self.default_graphs.cloned(),
                self.filters.iter().map(|(step, ..)| *step).collect(),
            );
            let key = TableKey { origin, on, vars: vars.clone() };
            let table = cx.kept.table_state(&key);
            let may_read_more = self.limit.is_none() && self.centre == SUBJECT;
            let sent = (!matches!(table, TableState::Built))
                .then(|| self.first.keys_to_send(cx, &batch, &key.on, may_read_more));
            let (sent, sent_work) = sent.unzip();
            let situation = Situation { table, sent_work, ..self.situation(cx, &bound, batch.len) };
            let all = || Ok(Star { fanout: self.facts, ..self.clone() }.matches(cx, Batch::of(1), key.vars.clone()));
            let table = if choose_access(&situation) == Access::HashTable {
                HashTable::get(cx, &key, true, all).await?
            } else {
                None
            };
            cx.note_access(if table.is_some() { Access::HashTable } else { Access::Fragment });
            self.notes().into_iter().for_each(|note| cx.note(note));
            if let Some(table) = table {
                return Ok(table.join(cx, batch, needed));
            }
            let input = Table::new(batch, &key.on);
            cx.kept.spend(key, situation.table_costs());
            Ok(join_with(cx, self.matches(cx, sent.unwrap_or_else(|| input.keys()), vars), input, needed))
        })
    }

    /// All its rows, as the first step of a query.
    pub fn scan_all(self, cx: Cx<'a>, needed: Bits) -> Scan<'a> {
        Scan::later(async move {
            cx.note_access(Access::Fragment);
            self.notes().into_iter().for_each(|note| cx.note(note));
            let vars = self.provides(&needed);
            Ok(self.scan(cx, Batch::of(1), vars))
        })
    }

    /// Those of the needed variables that its rows have.
    fn provides(&self, needed: &Bits) -> Bits {
        let own = &self.vars.with(WEIGHT) | &self.partials.iter().map(|partial| partial.var).collect();
        needed & &own
    }

    /// Distinct keys, each with the values of `vars` in its matches.
    pub fn matches(self, cx: Cx<'a>, keys: Batch, vars: Bits) -> Rows<'a> {
        self.scan(cx, keys, vars).into_rows()
    }

    /// As [`Star::matches`], reply by reply.
    pub fn scan(self, cx: Cx<'a>, keys: Batch, vars: Bits) -> Scan<'a> {
        let columns = self.columns(&keys.vars(), &vars);
        let request = Arc::new(Request { star: self, vars: &vars | &keys.vars(), keys, columns });
        Scan::new(request.clone().replies(cx), move |reply| request.clone().rows_of(cx, reply))
    }

    fn columns(&self, given: &Bits, wanted: &Bits) -> Columns {
        let aggregated = self.partials.iter().fold(Bits::default(), |all, partial| &all | &partial.reads);
        let evaluated = self.expressions.iter().fold(aggregated.clone(), |all, step| &all | &step.mentions);
        let evaluated = &evaluated & &self.vars;
        let returned = &(&(wanted & &self.vars) - given) - &aggregated;
        Columns {
            rechecked: (&(&evaluated - given) - &returned).iter().collect(),
            partials: self.partials.iter().map(|partial| partial.var).collect(),
            is_counted: wanted.contains(WEIGHT) && (self.limit.is_some() || !self.vars.is_subset(&(&returned | given))),
            returned: returned.iter().collect(),
        }
    }

    async fn options(&self, cx: Cx<'a>, columns: &Columns) -> Result<FragmentOptions> {
        let mut filters = Vec::new();
        for (step, var, other) in &self.filters {
            let known = lock(&cx.kept.filters).get(&(*step, *var)).cloned();
            let filter = match known {
                Some(filter) => filter,
                None => other.semi_join_filter(cx, *var).await?,
            };
            lock(&cx.kept.filters).insert((*step, *var), filter.clone());
            filters.extend(filter.map(|filter| (name(*var), filter)));
        }
        Ok(FragmentOptions {
            space: if self.centre == SUBJECT { Space::Subject } else { Space::Object },
            rechecked: columns.rechecked.iter().copied().map(name).collect(),
            filters,
            limit: self.limit.filter(|_| !self.is_sorted).map(|limit| limit as u64),
        })
    }

    /// Of its terms for a variable. None if they are too many for a request.
    async fn semi_join_filter(&self, cx: Cx<'a>, var: Var) -> Result<Option<Bytes>> {
        let mut rows = self.clone().matches(cx, Batch::of(1), Bits::from_iter([WEIGHT, var]));
        let ids_max = cx.sizes().get(Size::FragmentIds);
        let mut terms = Vec::new();
        while terms.len() <= ids_max
            && let Some(batch) = rows.try_next().await?
        {
            terms.extend(cx.ids.term_ids(&batch.column(var))?);
        }
        Ok((terms.len() <= ids_max).then(|| bloom::build(&terms)))
    }

    fn shares(&self, cx: Cx<'_>, columns: &Columns, keys: usize) -> Shares {
        let full_rows = cx.full_rows() as f64;
        let rows_max = RANGE_BATCHES * full_rows;
        let mut expected = if self.is_sorted || self.centre != SUBJECT { 1.0 } else { self.fanout * keys as f64 };
        if columns.is_counted {
            let distinct = |var: &Var| {
                self.first
                    .slots
                    .iter()
                    .position(|slot| *slot == Slot::Var(*var))
                    .map_or(f64::MAX, |position| self.first.distinct(cx, position))
            };
            expected = expected.min(columns.returned.iter().map(distinct).product::<f64>() * keys as f64);
        }
        let few = full_rows * if expected > rows_max { FIRST_BATCHES_OF_MANY } else { FIRST_BATCHES };
        let delays_first_rows = cx.facts.load(Relaxed) == 0 && expected > full_rows;
        let needs_all = cx.reads_all || keys > 1 || !cx.has_limit && (columns.is_counted || !delays_first_rows);
        let wanted = if needs_all || self.limit.is_some() { rows_max } else { few.max(1.0) };
        let width = (ALL_ID_PREFIXES.end - ALL_ID_PREFIXES.start) as f64 * wanted / expected;
        Shares { from: ALL_ID_PREFIXES.start, to: ALL_ID_PREFIXES.start, width, wanted, rows_max }
    }

    /// Evaluates the expressions for undecided rows.
    async fn decode(&self, cx: Cx<'a>, chunk: FragmentRows, keys: &Batch, columns: &Columns) -> Result<Batch> {
        let FragmentRows { rows, are_undecided } = chunk;
        let further = if are_undecided { &columns.rechecked } else { &columns.partials };
        if rows.columns.len() != columns.returned.len() + further.len() {
            return Err(
                CallError::elsewhere(Code::Internal, "the view sent other columns than those of the fragment").into()
            );
        }
        let ids = cx.ids.number(rows.ids.as_chunks().0.iter().copied().map(TermId))?;
        let mut batch = keys.gather(&rows.keys);
        for (var, positions) in columns.returned.iter().chain(further).zip(rows.columns) {
            batch = batch
                .with(*var, positions.into_iter().map(|i| ids.get(i as usize).copied().unwrap_or(UNBOUND)).collect());
        }
        if columns.is_counted {
            batch = batch.with(WEIGHT, rows.counts);
        }
        if !are_undecided {
            return Ok(batch);
        }
        let needed = &batch.vars() | &self.vars;
        let mut rows = run_here(cx, &self.expressions, batch.into_rows(cx), needed);
        let mut held = cx.memory.hold("the rows of a fragment");
        let mut decided = Batch::default();
        while let Some(batch) = rows.try_next().await? {
            decided.append(batch);
            held.resize(decided.bytes())?;
        }
        Ok(decided)
    }

    fn fragment(&self, cx: Cx<'_>, keys: &Batch, returned: &[Var], counted: bool) -> Result<(Piece, Subjects)> {
        let terms: Vec<_> = keys.columns.iter().map(|(_, ids)| cx.ids.term_ids(ids)).collect::<Result<_>>()?;
        let ids: Vec<_> = (0..keys.len).flat_map(|row| terms.iter().map(move |terms| terms[row].0)).collect();
        let named = &cx.dataset.named;
        let fragment = Piece {
            sparql: self.text.sparql() + crate::statistics::fragment_suffix(cx),
            default_graphs: self.default_graphs.map(Graphs::ids).unwrap_or_default(),
            named_graphs: (self.has_graph_variable || named.listed().is_some()).then(|| named.ids()),
            share: [ALL_ID_PREFIXES.start, ALL_ID_PREFIXES.end],
            given: keys.columns.iter().map(|(var, _)| name(*var)).collect(),
            numbers: (0..keys.len as u32).collect(),
            keys: ids.into_flattened().into(),
            returned: returned.iter().copied().map(name).collect(),
            counted,
        };
        let subjects = match self.first.slots[self.centre] {
            Slot::Constant(id) => Subjects::One(cx.ids.term_id(id)?),
            Slot::Var(var) => {
                keys.columns.iter().position(|(own, _)| *own == var).map_or(Subjects::All, Subjects::Given)
            }
        };
        Ok((fragment, subjects))
    }
}

impl<'a> Request<'a> {
    /// Asks for each id range, and for as many keys at a time as fit into a call.
    fn replies(self: Arc<Self>, cx: Cx<'a>) -> BoxStream<'a, Result<Reply>> {
        Box::pin(try_fn_stream(move |out| async move {
            let Request { star, keys: all_keys, columns, .. } = &*self;
            let views = cx.data.fragments().expect("its site sends fragments");
            let mut options = star.options(cx, columns).await?;
            let mut skipped = star.skipped;
            let row_bytes = columns.row_bytes();
            if all_keys.is_unit() {
                cx.kept.note_scan(star.fanout as usize);
            }

            let width = all_keys.columns.len().max(1);
            let together = (cx.sizes().limit(Size::FragmentIds, all_keys.len * width) / width).max(1);
            for first in (0..all_keys.len).step_by(together) {
                let keys = first..all_keys.len.min(first + together);
                let (mut fragment, subjects) =
                    star.fragment(cx, &all_keys.slice(keys.clone()), &columns.returned, columns.is_counted)?;
                let mut shares = star.shares(cx, columns, keys.len());
                while let Some(share) = shares.next() {
                    fragment.share = share;
                    if skipped > cx.full_rows()
                        && let Some(rows) = count(cx, &fragment, subjects).await?.filter(|rows| *rows <= skipped)
                    {
                        skipped -= rows;
                        options.limit = options.limit.map(|limit| limit - rows as u64);
                        shares.advance(rows);
                        out.emit(Reply::Skipped(rows)).await;
                        continue;
                    }

                    // The rows of one subject cannot be split.
                    let is_one =
                        star.centre == SUBJECT && (shares.width <= ONE_SUBJECT || matches!(subjects, Subjects::One(_)));
                    let chunks_max =
                        CHUNKS_MAX.max(if is_one { cx.memory.max / row_bytes / cx.full_rows() } else { 0 });
                    let Some(chunks) = views.run(&fragment, &options, subjects, chunks_max).await? else {
                        if is_one {
                            return Err(cx.memory.exceeded("the rows of a single subject"));
                        }
                        if star.centre == SUBJECT {
                            shares.width /= WIDTH_DIVISOR;
                            continue;
                        }
                        out.emit(Reply::TooLarge { keys }).await;
                        break;
                    };

                    let rows = rows_in(&chunks);
                    let mut held = cx.memory.hold("the rows of a fragment");
                    held.resize(rows * row_bytes)?;
                    cx.facts.fetch_add(rows as u64, Relaxed);
                    if all_keys.is_unit() {
                        cx.kept.note_scan(rows);
                    }
                    if skipped == 0 {
                        cx.ids.reserve(chunks.iter().map(|chunk| chunk.rows.ids.len() / size_of::<TermId>()).sum());
                    }
                    for reply in united(chunks, &keys, skipped, cx.full_rows()) {
                        out.emit(reply).await;
                    }
                    skipped = skipped.saturating_sub(rows);
                    shares.advance(rows);
                }
            }
            Ok(())
        }))
    }

    fn rows_of(self: Arc<Self>, cx: Cx<'a>, reply: Reply) -> Rows<'a> {
        match reply {
            Reply::Skipped(rows) => stream::iter([Ok(Batch::of(rows))]).boxed(),
            Reply::Rows { keys, chunks } => Box::pin(stream::once(async move {
                let keys = self.keys.slice(keys);
                let mut rows = Batch::default();
                for chunk in chunks {
                    rows.append(self.star.decode(cx, chunk, &keys, &self.columns).await?.keep(&self.vars));
                }
                Ok(rows)
            })),
            Reply::TooLarge { keys } => {
                let first: &'a Triple = self.star.first;
                let needed = self.star.arms.iter().fold(&self.vars | &first.vars(), |all, arm| &all | &arm.mentions);
                let rows = run_here(cx, &self.star.arms, first.join(cx, self.keys.slice(keys), needed.clone()), needed);
                rows.map_ok(move |batch| batch.keep(&self.vars)).boxed()
            }
        }
    }
}

impl Columns {
    /// The memory of a row as it arrives: the number of its key, and for each column a position and a term id.
    fn row_bytes(&self) -> usize {
        let columns = self.returned.len() + self.rechecked.len().max(self.partials.len());
        size_of::<u32>() + columns * (size_of::<u32>() + size_of::<TermId>())
    }
}

/// Unites the chunks of all views, because each batch costs the further steps a round trip.
fn united(all: Vec<FragmentRows>, keys: &Range<usize>, mut skipped: usize, rows_max: usize) -> Vec<Reply> {
    let mut replies = Vec::new();
    for chunk in all {
        let rows = chunk.rows.keys.len();
        match replies.last_mut() {
            _ if rows == 0 => {}
            _ if rows <= skipped => replies.push(Reply::Skipped(rows)),
            Some(Reply::Rows { chunks, .. }) if rows_in(chunks) + rows <= rows_max => chunks.push(chunk),
            _ => replies.push(Reply::Rows { keys: keys.clone(), chunks: vec![chunk] }),
        }
        skipped = skipped.saturating_sub(rows);
    }
    replies
}

fn rows_in(chunks: &[FragmentRows]) -> usize {
    chunks.iter().map(|chunk| chunk.rows.keys.len()).sum()
}

/// Runs some steps of a star at the api node, one after the other.
fn run_here<'a>(cx: Cx<'a>, steps: &[&'a Step], input: Rows<'a>, needed: Bits) -> Rows<'a> {
    steps.iter().fold(input, |rows, &step| {
        let needed = needed.clone();
        let parts = rows.map_ok(|batch| stream::iter(batch.split(&step.mentions)).map(Result::Ok)).try_flatten();
        parts.map_ok(move |part| step.run(cx, part, needed.clone())).try_flatten().boxed()
    })
}

/// The number of the rows of a fragment.
async fn count(cx: Cx<'_>, fragment: &Piece, subjects: Subjects) -> Result<Option<usize>> {
    let views = cx.data.fragments().expect("its site sends fragments");
    let counted = Piece { returned: Vec::new(), counted: true, ..fragment.clone() };
    let chunks = views.run(&counted, &FragmentOptions::default(), subjects, CHUNKS_MAX).await?;
    Ok(chunks.map(|chunks| chunks.iter().flat_map(|chunk| &chunk.rows.counts).map(|count| *count as usize).sum()))
}

/// The id ranges in which a fragment is asked for.
struct Shares {
    from: u64,
    to: u64,
    width: f64,
    /// The rows that the current range should have, and that any should at most.
    wanted: f64,
    rows_max: f64,
}

impl Shares {
    /// The range of the current width; none after the last.
    fn next(&mut self) -> Option<[u64; 2]> {
        self.to = self.from.saturating_add((self.width as u64).max(1)).min(ALL_ID_PREFIXES.end);
        self.width = (self.to - self.from) as f64;
        (self.from < self.to).then_some([self.from, self.to])
    }

    /// Goes on after a range that had so many rows.
    fn advance(&mut self, rows: usize) {
        self.wanted = self.rows_max.min(ROWS_GROWTH * self.wanted);
        self.width *= (self.wanted / rows.max(1) as f64).min(WIDTH_GROWTH_MAX);
        self.from = self.to;
    }
}
