//! Asks the views for the rows of a [star](super::star).
//!
//! The keys of the batch go with it, as in a bind join. The api node holds the batch as a hash
//! table, and the rows of one [id range](super::ranges). A range that OFFSET skips as a whole is
//! only counted.

use super::encode::decode;
use super::ranges::{ALL_ID_PREFIXES, REPLIES_MAX, Ranges, Spread};
use super::star::{SUBJECT, SemiJoin, Star, mentioned_by, pays_scan_by_object};
use crate::Result;
use crate::context::Cx;
use crate::context::join_cache::{HashTable, Origin, TableKey, TableState};
use crate::context::release::Scan;
use crate::context::table::Table;
use crate::data::Page;
use crate::data::source::{Centres, Fragment};
use crate::data::spool::{Spool, Spooled};
use crate::limits::tuning::{FIRST_BATCHES, FIRST_BATCHES_OF_MANY, RANGE_BATCHES};
use crate::limits::{bloom, lock};
use crate::operators::join_with;
use crate::plan::JoinStep;
use crate::plan::access::{Access, Situation, choose_access};
use crate::plan::print::name;
use crate::rows::batch::{Batch, Rows, Var, WEIGHT, later};
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;
use async_fn_stream::{TryStreamEmitter, try_fn_stream};
use beam_wire::env::Size;
use beam_wire::graphs::Graphs;
use beam_wire::message::fragment::{FragmentOptions, FragmentRows};
use beam_wire::message::query::Piece;
use beam_wire::message::request::{FragmentReply, PartialOptions};
use beam_wire::{CallError, Code, Space, TermId};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// With more full replies, the centres of one batch have far more rows than facts.
const PRODUCT_REPLIES_MAX: usize = 4;

/// What follows a range with too many replies.
#[derive(PartialEq)]
enum Overflow {
    Narrow,
    GiveUp,
}

/// The variables of the rows that views send.
struct Columns {
    returned: Vec<Var>,
    /// The variables that follow in decided rows (`partials`), and in undecided ones (`rechecked`).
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
    /// The api node must find the rows of these centres.
    LeftOut { keys: Range<usize>, centres: Vec<TermId> },
    /// The api node must find all rows, because some centre has very many. Rows of earlier replies
    /// then come again.
    GivenUp { keys: Range<usize> },
}

impl Page for Reply {}

impl<'a> Star<'a> {
    /// Returns the situation of the star for so many rows, without a table.
    pub fn situation(&self, cx: Cx<'_>, bound: &Bits, rows: usize) -> Situation {
        let of_first = Situation::of(cx, self.first, bound, rows, &self.vars);
        // Only what has keys can have a table, which must have all rows.
        let can_read_all = self.centre == SUBJECT || pays_scan_by_object(cx, self.first.number);
        let has_keys =
            bound.meets(&self.vars) && self.limit.is_none() && !self.begins_small && can_read_all;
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
                self.filters.iter().map(|filter| filter.step).collect(),
            );
            let key = TableKey { origin, on, vars: vars.clone() };
            let table = cx.table_state(&key);
            let may_read_more = self.limit.is_none() && self.centre == SUBJECT;
            let sent = (!matches!(table, TableState::Built))
                .then(|| self.first.keys_to_send(cx, &batch, &key.on, may_read_more));
            let (sent, sent_work) = sent.unzip();
            let situation = Situation { table, sent_work, ..self.situation(cx, &bound, batch.len) };
            let all = || {
                Ok(Star { fanout: self.facts, ..self.clone() }.matches(
                    cx,
                    Batch::of(1),
                    key.vars.clone(),
                ))
            };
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
            let input = Table::new(cx, batch, &key.on);
            cx.experience().spend(&key, situation.table_costs());
            Ok(join_with(
                cx,
                self.matches(cx, sent.unwrap_or_else(|| input.keys()), vars),
                input,
                needed,
            ))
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

    /// Returns the needed variables that the star's rows have.
    fn provides(&self, needed: &Bits) -> Bits {
        let own =
            &self.vars.with(WEIGHT) | &self.partials.iter().map(|partial| partial.var).collect();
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

    /// Adds what the views read for some keys to the read set. A pattern that is no step of a join
    /// has recorded its own keys.
    fn record(&self, cx: Cx<'_>, keys: &Batch) -> Result<()> {
        if !cx.has_read_set() || self.steps.is_empty() {
            return Ok(());
        }
        let mut triples = vec![self.first];
        self.further.iter().for_each(|step| step.triples(&mut |triple| triples.push(triple)));
        triples.into_iter().try_for_each(|triple| triple.record(cx, keys))
    }

    fn columns(&self, given: &Bits, wanted: &Bits) -> Columns {
        let found = &self.vars - given;
        let aggregated =
            self.partials.iter().fold(Bits::default(), |all, partial| &all | &partial.reads);
        let evaluated = &aggregated | &mentioned_by(&self.expressions);
        let returned = &(&found & wanted) - &aggregated;
        let dropped = &found - &returned;
        Columns {
            returned: returned.iter().collect(),
            partials: self.partials.iter().map(|partial| partial.var).collect(),
            rechecked: (&evaluated & &dropped).iter().collect(),
            is_counted: wanted.contains(WEIGHT) && (self.limit.is_some() || !dropped.is_empty()),
        }
    }

    async fn options(&self, cx: Cx<'a>, columns: &Columns) -> Result<FragmentOptions> {
        let mut filters = Vec::new();
        for SemiJoin { step, var, star: other } in &self.filters {
            let known = lock(&cx.state.kept.filters).get(&(*step, *var)).cloned();
            let filter = match known {
                Some(filter) => filter,
                None => other.semi_join_filter(cx, *var).await?,
            };
            lock(&cx.state.kept.filters).insert((*step, *var), filter.clone());
            filters.extend(filter.map(|filter| (name(*var), filter)));
        }
        Ok(FragmentOptions {
            space: Space::Subject,
            rechecked: columns.rechecked.iter().copied().map(name).collect(),
            filters,
            limit: self.limit.filter(|_| !self.is_sorted).map(|limit| limit as u64),
        })
    }

    /// Builds a Bloom filter of the star's terms for a variable. Returns none if they are too many
    /// for a request.
    async fn semi_join_filter(&self, cx: Cx<'a>, var: Var) -> Result<Option<Bytes>> {
        let mut rows = self.clone().matches(cx, Batch::of(1), Bits::from_iter([WEIGHT, var]));
        let ids_max = cx.sizes().get(Size::FragmentIds);
        let mut terms = Vec::new();
        while terms.len() <= ids_max
            && let Some(batch) = rows.try_next().await?
        {
            terms.extend(cx.ids.term_ids(&batch.column(var))?);
        }
        Ok((terms.len() <= ids_max).then(|| bloom::build(terms.into_iter())))
    }

    /// The id ranges for so many keys.
    fn ranges(&self, cx: Cx<'_>, columns: &Columns, keys: usize) -> Ranges {
        let full_rows = cx.full_rows() as f64;
        let rows_max = RANGE_BATCHES * full_rows;
        let expected = self.expected_rows(cx, columns, keys);

        let delays_first_rows =
            !columns.is_counted && cx.state.facts.load(Relaxed) == 0 && expected > full_rows;
        let needs_all = cx.setup.reads_all || keys > 1 || self.limit.is_some();
        let begins_small =
            self.begins_small || !needs_all && (cx.setup.has_limit || delays_first_rows);
        let few =
            full_rows * if expected > rows_max { FIRST_BATCHES_OF_MANY } else { FIRST_BATCHES };
        let spread = match self.centre() {
            Slot::Constant(_) => Spread::Constant,
            Slot::Var(_) if self.centre == SUBJECT => Spread::Subjects,
            Slot::Var(_) => Spread::Objects,
        };
        Ranges::new(spread, expected, if begins_small { few.max(1.0) } else { rows_max }, rows_max)
    }

    /// The rows that views will send for so many keys.
    fn expected_rows(&self, cx: Cx<'_>, columns: &Columns, keys: usize) -> f64 {
        if self.is_sorted {
            return 1.0;
        }
        let distinct = |var: &Var| {
            let position = self.first.slots.iter().position(|slot| *slot == Slot::Var(*var));
            position.map_or(f64::MAX, |position| self.first.distinct(cx, position))
        };
        let groups = if columns.is_counted {
            columns.returned.iter().map(distinct).product()
        } else {
            f64::MAX
        };
        self.fanout.min(groups) * keys as f64
    }

    /// The rows of a chunk. The expressions are evaluated here for undecided ones.
    fn decode(
        &self,
        cx: Cx<'a>,
        chunk: FragmentRows,
        keys: &Batch,
        columns: &Columns,
    ) -> Result<Rows<'a>> {
        let FragmentRows { rows, are_undecided } = chunk;
        let further = if are_undecided { &columns.rechecked } else { &columns.partials };
        let batch = decode(cx, rows, keys, &[&columns.returned[..], further].concat())?;
        if !are_undecided {
            return Ok(stream::iter([Ok(batch)]).boxed());
        }
        let needed = &batch.vars() | &self.vars;
        Ok(run_here(cx, &self.expressions, batch.into_rows(cx), needed))
    }

    fn fragment(
        &self,
        cx: Cx<'_>,
        keys: &Batch,
        columns: &Columns,
        wanted: FragmentOptions,
    ) -> Result<Fragment> {
        let terms: Vec<_> =
            keys.columns.iter().map(|(_, ids)| cx.ids.term_ids(ids)).collect::<Result<_>>()?;
        let ids: Vec<_> =
            (0..keys.len).flat_map(|row| terms.iter().map(move |terms| terms[row].0)).collect();
        let named = &cx.setup.dataset.named;
        let piece = Piece {
            sparql: self.text.sparql() + crate::context::statistics::fragment_suffix(cx),
            default_graphs: self.default_graphs.map(Graphs::ids).unwrap_or_default(),
            named_graphs: (self.has_graph_variable || named.listed().is_some())
                .then(|| named.ids()),
            share: [ALL_ID_PREFIXES.start, ALL_ID_PREFIXES.end],
            given: keys.columns.iter().map(|(var, _)| name(*var)).collect(),
            numbers: (0..keys.len as u32).collect(),
            keys: ids.into_flattened().into(),
            returned: columns.returned.iter().copied().map(name).collect(),
            counted: columns.is_counted,
        };
        let centres = match self.centre() {
            Slot::Constant(id) => Centres::One(cx.ids.term_id(id)?),
            Slot::Var(var) => keys
                .columns
                .iter()
                .position(|(own, _)| *own == var)
                .map_or(Centres::All, Centres::Given),
        };
        let centre = self.centre().var().filter(|_| self.has_incoming).map(name);
        let options = PartialOptions {
            centre,
            is_set: self.is_set,
            tenant: cx.options.limits.resources.pool.tenant_name(),
            ..PartialOptions::default()
        };
        Ok(Fragment { piece, wanted, options, centres })
    }
}

impl<'a> Request<'a> {
    /// Asks for as many keys at a time as fit into a call.
    fn replies(self: Arc<Self>, cx: Cx<'a>) -> BoxStream<'a, Result<Reply>> {
        Box::pin(try_fn_stream(move |out| async move {
            let Request { star, keys, columns, .. } = &*self;
            star.record(cx, keys)?;
            let wanted = star.options(cx, columns).await?;
            if keys.is_unit() {
                cx.state.kept.note_scan(star.fanout as usize);
            }

            let width = keys.columns.len().max(1);
            let together = (cx.sizes().limit(Size::FragmentIds, keys.len * width) / width).max(1);
            for first in (0..keys.len).step_by(together) {
                let some = first..keys.len.min(first + together);
                let fragment =
                    star.fragment(cx, &keys.slice(some.clone()), columns, wanted.clone())?;
                self.ask_by_ranges(cx, fragment, some, &out).await?;
            }
            Ok(())
        }))
    }

    async fn ask_by_ranges(
        &self,
        cx: Cx<'a>,
        mut fragment: Fragment,
        keys: Range<usize>,
        out: &Out,
    ) -> Result<()> {
        let views = cx.data.fragments().expect("its site sends fragments");
        let mut skipped = self.star.skipped;
        let mut ranges = self.star.ranges(cx, &self.columns, keys.len());
        while let Some(range) = ranges.next() {
            fragment.piece.share = range;
            if skipped > cx.full_rows()
                && let Some(rows) = count(cx, &fragment).await?.filter(|rows| *rows <= skipped)
            {
                skipped -= rows;
                fragment.wanted.limit = fragment.wanted.limit.map(|limit| limit - rows as u64);
                ranges.advance(rows);
                out.emit(Reply::Skipped(rows)).await;
                continue;
            }

            let spool = cx.spool();
            let (replies_max, overflow) = self.replies_max(cx, &ranges, keys.len());
            let Some(replies) = views.run(&fragment, &spool, replies_max).await? else {
                if overflow == Overflow::GiveUp {
                    out.emit(Reply::GivenUp { keys }).await;
                    break;
                }
                ranges.narrow();
                continue;
            };
            let rows = replies.iter().map(|reply| reply.rows).sum();
            cx.count_facts(rows);
            if self.keys.is_unit() {
                cx.state.kept.note_scan(rows);
            }
            if skipped == 0 {
                cx.ids.reserve(replies.iter().map(|reply| reply.terms).sum());
            }

            emit_united(cx, &spool, replies, &keys, skipped, out).await?;
            skipped = skipped.saturating_sub(rows);
            ranges.advance(rows);
        }
        Ok(())
    }

    /// The most replies for the current range of so many keys, and what to do about more.
    fn replies_max(&self, cx: Cx<'_>, ranges: &Ranges, keys: usize) -> (usize, Overflow) {
        let has_few_centres =
            || self.star.first.fanout(cx, &self.keys.vars()) * keys as f64 <= cx.full_rows() as f64;
        match (self.star.may_be_product, ranges.can_narrow()) {
            (true, _) if has_few_centres() => (PRODUCT_REPLIES_MAX, Overflow::GiveUp),
            (_, true) => (REPLIES_MAX, Overflow::Narrow),
            (true, false) => (REPLIES_MAX, Overflow::GiveUp),
            (false, false) => (usize::MAX, Overflow::Narrow),
        }
    }

    fn rows_of(self: Arc<Self>, cx: Cx<'a>, reply: Reply) -> Rows<'a> {
        match reply {
            Reply::Skipped(rows) => stream::iter([Ok(Batch::of(rows))]).boxed(),
            Reply::Rows { keys, chunks } => self.united(cx, keys, chunks),
            Reply::LeftOut { keys, centres } => {
                lock(&cx.state.kept.frequent).extend(&centres);
                let of_centre =
                    move |centre| self.rows_of_frequent(cx, self.keys.slice(keys.clone()), centre);
                stream::iter(centres).map(of_centre).try_flatten().boxed()
            }
            Reply::GivenUp { keys } => self.rows_here(cx, self.keys.slice(keys)),
        }
    }

    /// The rows of some chunks as one batch, unless the steps for undecided rows make them too
    /// many.
    fn united(
        self: Arc<Self>,
        cx: Cx<'a>,
        keys: Range<usize>,
        chunks: Vec<FragmentRows>,
    ) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            let keys = self.keys.slice(keys);
            let mut united = Batch::default();
            for chunk in chunks {
                let mut rows = self.star.decode(cx, chunk, &keys, &self.columns)?;
                while let Some(batch) = rows.try_next().await? {
                    if united.len >= cx.full_rows() {
                        out.emit(std::mem::take(&mut united)).await;
                    }
                    united.append(batch.keep(&self.vars));
                }
            }
            out.emit(united).await;
            Ok(())
        }))
    }

    /// The rows of the keys that agree with one centre.
    fn rows_of_frequent(&self, cx: Cx<'a>, keys: Batch, centre: TermId) -> Result<Rows<'a>> {
        let centres = vec![cx.ids.number([centre])?[0]; keys.len];
        Ok(self.rows_here(cx, Slot::bind_all(keys, [(self.star.centre(), centres)])))
    }

    /// Joins the steps of the star at the api node.
    fn rows_here(&self, cx: Cx<'a>, keys: Batch) -> Rows<'a> {
        let Star { first, ref further, .. } = self.star;
        let vars = self.vars.clone();
        let needed = &vars | &mentioned_by(further);
        let rows = keys
            .into_rows(cx)
            .map_ok(move |keys| first.join(cx, keys, needed.clone()))
            .try_flatten();
        run_here(cx, further, rows.boxed(), vars.clone())
            .map_ok(move |batch| batch.keep(&vars))
            .boxed()
    }
}

type Out = TryStreamEmitter<Reply, crate::QueryError>;

/// Unites the chunks of all views, because each batch costs the further steps a round trip.
async fn emit_united(
    cx: Cx<'_>,
    spool: &Spool,
    replies: Vec<Spooled>,
    keys: &Range<usize>,
    mut skipped: usize,
    out: &Out,
) -> Result<()> {
    let mut chunks = Vec::new();
    let mut united_rows = 0;
    for reply in replies {
        let rows = reply.rows;
        if united_rows > 0 && united_rows + rows > cx.full_rows() {
            out.emit(Reply::Rows { keys: keys.clone(), chunks: std::mem::take(&mut chunks) }).await;
            united_rows = 0;
        }
        match spool.take(reply)? {
            FragmentReply::Rows(_) if rows <= skipped => out.emit(Reply::Skipped(rows)).await,
            FragmentReply::Rows(chunk) => {
                chunks.push(chunk);
                united_rows += rows;
            }
            FragmentReply::LeftOut(centres) => {
                out.emit(Reply::LeftOut { keys: keys.clone(), centres }).await
            }
            FragmentReply::Terms(_) | FragmentReply::LacksTerm => {
                return Err(CallError::elsewhere(
                    Code::Internal,
                    "the view has answered a star as a SELECT",
                )
                .into());
            }
        }
        skipped = skipped.saturating_sub(rows);
    }
    if united_rows > 0 {
        out.emit(Reply::Rows { keys: keys.clone(), chunks }).await;
    }
    Ok(())
}

/// Runs some steps of a star at the api node, one after the other.
fn run_here<'a>(cx: Cx<'a>, steps: &[&'a JoinStep], input: Rows<'a>, needed: Bits) -> Rows<'a> {
    steps.iter().enumerate().fold(input, |rows, (position, &step)| {
        let needed = &needed | &mentioned_by(&steps[position + 1..]);
        let parts = rows
            .map_ok(|batch| stream::iter(batch.split(&step.mentions)).map(Result::Ok))
            .try_flatten();
        parts.map_ok(move |part| step.run(cx, part, needed.clone())).try_flatten().boxed()
    })
}

/// The number of the rows of a fragment.
async fn count(cx: Cx<'_>, fragment: &Fragment) -> Result<Option<usize>> {
    let views = cx.data.fragments().expect("its site sends fragments");
    let piece = Piece { returned: Vec::new(), counted: true, ..fragment.piece.clone() };
    let counted = Fragment { piece, wanted: FragmentOptions::default(), ..fragment.clone() };
    let spool = cx.spool();
    let Some(replies) = views.run(&counted, &spool, usize::MAX).await? else { return Ok(None) };

    let mut rows = 0;
    for reply in replies {
        let FragmentReply::Rows(chunk) = spool.take(reply)? else { return Ok(None) };
        rows += chunk.rows.counts.iter().map(|count| *count as usize).sum::<usize>();
    }
    Ok(Some(rows))
}
