//! Joins a batch with a triple pattern, by the access that [`choose_access`] names.
//!
//! Without prefetched lists, adjacency lists or a table, this is a bind join, the batched form of
//! an index nested loop join. For `?s :name ?name` and rows that bind ?s, the distinct values of ?s
//! are read together, and each fact probes a hash table of the batch. It holds that table. If
//! several graphs are merged, a view returns each triple once, and an api node holds those that it
//! has returned.

use super::fragment::Star;
use super::gather::{in_parts, is_gathered, note_refusal};
use super::nested::join_with;
use crate::Result;
use crate::context::Cx;
use crate::context::join_cache::{HashTable, Index, KeyCount, Origin, TableKey, TableState};
use crate::context::release::Scan;
use crate::context::streams::coalesce;
use crate::context::table::Table;
use crate::data::statistics::GraphSizes;
use crate::data::{Extent, FactPage, Facts, Read};
use crate::limits::lock;
use crate::limits::tuning::{KEY_WITH_SUBJECT, KEY_WITHOUT_SUBJECT};
use crate::plan::Triple;
use crate::plan::access::{Access, Situation, choose_access};
use crate::rows::batch::{Batch, Rows, Var, WEIGHT, later};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, NumberedTerms};
use crate::rows::keys::KeySet;
use crate::rows::slot::Slot;
use crate::rows::values::IdRange;
use async_fn_stream::try_fn_stream;
use beam_wire::env::Size;
use beam_wire::fact::Pattern;
use beam_wire::graphs::Graphs;
use beam_wire::{Fact, TermId};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use std::sync::Arc;

/// An item of [`Data::facts`](crate::Data::facts) may be empty after much reading, so it counts as
/// at least so many facts.
const ITEM_FACTS_MIN: usize = 256;
/// A batch may have the end of one scan and the beginning of the next, from several segments.
const RUNS_MAX: usize = 8;

impl Triple {
    pub fn join<'a>(&'a self, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        let left_out = cx.setup.centre.as_ref().filter(|centre| !centre.left_out.is_empty());
        let Some((centre, var)) = left_out.zip(self.centre().var()) else {
            return self.join_by_choice(cx, batch, needed, true);
        };
        if batch.get(var).is_some() {
            let kept = centre.without_left_out(batch, var);
            return if kept.len == 0 {
                stream::empty().boxed()
            } else {
                self.join_by_choice(cx, kept, needed, true)
            };
        }
        let rows = self.join_by_choice(cx, batch, needed.with(var), true);
        rows.map_ok(move |batch| centre.without_left_out(batch, var).keep(&needed)).boxed()
    }

    /// All its rows, as the first step of a query that needs no weights.
    pub fn scan_all<'a>(&'a self, cx: Cx<'a>, needed: Bits) -> Scan<'a> {
        Scan::later(async move {
            self.record(cx, &Batch::of(1))?;
            let vars = &needed & &self.vars();
            let access = choose_access(&Situation::of(cx, self, &Bits::default(), 1, &vars));
            let (access, scan) = self.scan(cx, access, Batch::of(1), vars)?;
            cx.note_access(access);
            Ok(scan)
        })
    }

    /// Where its facts are, and the variables of its rows, as the first step of a join. None unless
    /// they can be read in parts.
    pub async fn extents(&self, cx: Cx<'_>, needed: &Bits) -> Result<Option<(Bits, Vec<Extent>)>> {
        let vars = needed & &self.vars().with(WEIGHT);
        let access = choose_access(&Situation::of(cx, self, &Bits::default(), 1, &vars));
        if access != Access::IndexScan || cx.setup.centre.is_some() {
            return Ok(None);
        }
        self.record(cx, &Batch::of(1))?;
        Ok(self.extents_within(cx, None).await?.map(|extents| (vars, extents)))
    }

    /// Where its facts are, or at least those in which a variable has a term of a range.
    pub async fn extents_within(
        &self,
        cx: Cx<'_>,
        within: Option<(Var, IdRange)>,
    ) -> Result<Option<Vec<Extent>>> {
        let position = |var| self.slots.iter().position(|slot| slot.var() == Some(var));
        let within = within.and_then(|(var, terms)| Some((position(var)?, terms)));
        cx.data.extents(cx.ids.key_terms(), self.read(cx, &Batch::of(1))?, within).await
    }

    /// The values of `vars` in the facts of a part of its [extents](Triple::extents).
    pub async fn read_extent(&self, cx: Cx<'_>, extent: Extent, vars: Bits) -> Result<Batch> {
        let read = Read { extent: Some(extent), ..self.read(cx, &Batch::of(1))? };
        let mut batches = self.rows_of(cx, pages(cx, read), vars).into_rows();
        let mut all = Batch::default();
        while let Some(batch) = batches.try_next().await? {
            all.append(batch);
        }
        Ok(all)
    }

    /// The needed values in the facts of the predicate that a row binds. No batch is empty.
    pub fn scan_predicate<'a>(&'a self, cx: Cx<'a>, key: Batch, needed: &Bits) -> Rows<'a> {
        let vars = needed & &self.vars().with(WEIGHT);
        later(async move {
            cx.note("one predicate at a time");
            self.record(cx, &Batch::of(1))?;
            Ok(self.rows_of(cx, pages(cx, self.read(cx, &key)?), vars).into_rows())
        })
    }

    fn join_by_choice<'a>(
        &'a self,
        cx: Cx<'a>,
        batch: Batch,
        needed: Bits,
        may_use_lists: bool,
    ) -> Rows<'a> {
        later(async move {
            self.record(cx, &batch)?;
            let bound = batch.vars();
            let on = &bound & &self.vars();
            let mut vars = &(&needed & &self.vars()) | &on;
            if cx.weighs(&needed) && vars != self.vars() {
                vars.insert(WEIGHT);
            }
            let key = TableKey { origin: Origin::Triple(self.number), on, vars };
            let index_key = self.index_key(&bound).filter(|_| may_use_lists);
            let mut prefetched = cx.state.traversed.join(self, &batch);
            // The table of an incoming pattern is made from its lists, so it cannot serve the keys
            // that those leave. No table pays for the only row of a query.
            let table = if self.is_incoming && !may_use_lists || batch.is_sole {
                TableState::Unavailable
            } else {
                cx.table_state(&key)
            };
            let may_send = cx.setup.site.sends_fragments()
                && prefetched.is_none()
                && !matches!(table, TableState::Built);
            let (sent, sent_work) =
                may_send.then(|| self.keys_to_send(cx, &batch, &key.on, true)).unzip();
            let mut situation = Situation {
                sent_work,
                is_prefetched: prefetched.is_some(),
                is_swept: cx.setup.site.is_local() && self.has_ascending_keys(&batch),
                is_gathered: is_gathered(cx, batch.len),
                adjacency: index_key
                    .map(|key| cx.experience().count_keys(key, KeyCount::of(batch.len))),
                table,
                ..Situation::of(cx, self, &bound, batch.len, &needed)
            };
            let (access, rows) = loop {
                match choose_access(&situation) {
                    access @ Access::Prefetched => {
                        break (
                            access,
                            prefetched
                                .take()
                                .expect("they are prefetched")
                                .keep(&needed)
                                .into_rows(cx),
                        );
                    }
                    access @ Access::Adjacency => {
                        let index_key = index_key.expect("its keys are counted");
                        if let Some(index) = Index::get(cx, self, index_key)? {
                            break (access, self.join_lists(cx, index, batch, needed));
                        }
                        let count = cx.experience().count_keys(index_key, KeyCount::default());
                        note_refusal(cx, count.keys);
                        situation.adjacency = Some(count);
                    }
                    access @ Access::PredicateScan => {
                        let index_key = index_key.expect("its keys are counted");
                        if let Some(index) = Index::scan(cx, self, index_key, &batch).await? {
                            cx.experience().spend(&key, situation.table_costs());
                            break (access, self.join_lists(cx, index, batch, needed));
                        }
                        situation.adjacency = None;
                    }
                    access @ Access::HashTable => {
                        let all = || Ok(self.matches(cx, Batch::of(1), key.vars.clone())?.1);
                        match HashTable::get(cx, &key, true, all).await? {
                            Some(table) => break (access, table.join(cx, batch, needed)),
                            None => situation.table = TableState::Unavailable,
                        }
                    }
                    _ if situation.is_gathered => {
                        return Ok(in_parts(cx, batch, move |part| {
                            self.join_by_choice(cx, part, needed.clone(), false)
                        }));
                    }
                    _ if batch.is_unit() => {
                        break self.matches(cx, batch, &needed & &key.vars.with(WEIGHT))?;
                    }
                    Access::Fragment | Access::Counter | Access::GraphIndex | Access::IndexScan => {
                        let input = Table::new(cx, batch, &key.on);
                        let (access, matches) = self.matches(
                            cx,
                            sent.unwrap_or_else(|| input.keys()),
                            key.vars.clone(),
                        )?;
                        cx.experience().spend(&key, situation.table_costs());
                        break (access, join_with(cx, matches, input, needed));
                    }
                }
            };
            cx.note_access(access);
            Ok(rows)
        })
    }

    /// Whether a batch gives only one end of a variable predicate, in a few ascending runs.
    fn has_ascending_keys(&self, batch: &Batch) -> bool {
        let keys = match self.slots.map(|slot| slot.var().map(|var| batch.get(var))) {
            [Some(Some(keys)), Some(None), Some(None)]
            | [Some(None), Some(None), Some(Some(keys))] => keys,
            _ => return false,
        };
        keys.len() > 1 && keys.windows(2).filter(|pair| pair[0] > pair[1]).count() < RUNS_MAX
    }

    /// Keys whose lists are out of date are read in another way.
    fn join_lists<'a>(
        &'a self,
        cx: Cx<'a>,
        index: Arc<Index>,
        mut batch: Batch,
        needed: Bits,
    ) -> Rows<'a> {
        let changed = index.take_changed(self, &mut batch);
        let rows = coalesce(cx, index.join(cx, self, batch, needed.clone()), 1);
        if changed.len > 0 {
            rows.chain(self.join_by_choice(cx, changed, needed, false)).boxed()
        } else {
            rows
        }
    }

    /// The values of `vars` in the facts of distinct keys, and how these are read. Only now is the
    /// number of the keys known.
    fn matches<'a>(&'a self, cx: Cx<'a>, keys: Batch, vars: Bits) -> Result<(Access, Rows<'a>)> {
        let access = choose_access(&Situation::of(cx, self, &keys.vars(), keys.len, &vars));
        if access == Access::Counter
            && let Some(counts) = self.counts(cx, &vars)?
        {
            return Ok((access, counts));
        }
        if access == Access::GraphIndex
            && let Some(graph) = self.graph.and_then(Slot::var)
            && let Some(sizes) = cx.data.graph_sizes(&cx.ids, &self.graphs)
        {
            return Ok((access, weighted_graphs(cx, sizes, graph, vars)));
        }
        if self.is_incoming
            && keys.is_unit()
            && let Some(rows) = self.all_from_lists(cx, &vars)?
        {
            return Ok((Access::Adjacency, rows));
        }
        let (access, scan) = self.scan(cx, access, keys, vars)?;
        Ok((access, scan.into_rows()))
    }

    /// All rows of an incoming pattern. Its adjacency lists stand in for the order by predicate
    /// that the object space lacks.
    fn all_from_lists<'a>(&'a self, cx: Cx<'a>, vars: &Bits) -> Result<Option<Rows<'a>>> {
        let Some(object) = self.slots[2].var() else { return Ok(None) };
        let Some(key) = self.index_key(&Bits::from_iter([object])) else { return Ok(None) };
        // The scan that they replace would pass all facts.
        cx.experience().count_keys(
            key,
            KeyCount::of(cx.setup.statistics.all_facts.min(Id::MAX.into()) as usize),
        );
        let Some(index) = Index::get(cx, self, key)? else { return Ok(None) };

        let objects = index.keys();
        let batches = Batch::of(objects.len()).with(object, objects).into_rows(cx);
        let vars = vars.clone();
        Ok(Some(
            batches
                .map_ok(move |batch| self.join_lists(cx, index.clone(), batch, vars.clone()))
                .try_flatten()
                .boxed(),
        ))
    }

    /// Reads the facts of distinct keys: by a fragment if that is chosen and possible, and
    /// otherwise from an index.
    fn scan<'a>(
        &'a self,
        cx: Cx<'a>,
        chosen: Access,
        keys: Batch,
        vars: Bits,
    ) -> Result<(Access, Scan<'a>)> {
        if chosen == Access::Fragment
            && let Some(star) = Star::of(cx, self, &keys.vars())?
        {
            if cx.setup.reads_one_graph && keys.is_unit() && self.vars().meets(&vars) {
                return Ok((chosen, self.whole_graph(cx, star, vars)));
            }
            return Ok((chosen, star.towards_objects(cx, &keys)?.scan(cx, keys, vars)));
        }
        Ok((Access::IndexScan, self.rows_of(cx, pages(cx, self.read(cx, &keys)?), vars)))
    }

    /// A row with the number of its facts, or one for each predicate if that is needed. None if the
    /// view must read them.
    fn counts<'a>(&'a self, cx: Cx<'a>, vars: &Bits) -> Result<Option<Rows<'a>>> {
        let count =
            move |predicate| cx.data.count(&cx.ids, predicate, &self.graphs, self.is_merged());
        let Some(all) = count(self.slots[1].term_id(&cx.ids)?) else { return Ok(None) };
        let rows = |rows: Batch, count| stream::iter(rows.weighted(vec![count]).map(Ok));
        let Some(var) = self.slots[1].var().filter(|var| vars.contains(*var)) else {
            return Ok(Some(later(async move { Ok(rows(Batch::of(1), all.await?).boxed()) })));
        };
        let of_predicate = move |predicate| {
            later(async move {
                cx.work(0).await;
                let facts = count(Some(predicate))
                    .expect("what counts all facts counts those of a predicate")
                    .await?;
                Ok(rows(Batch::of(1).with(var, cx.ids.number([predicate])?), facts).boxed())
            })
        };
        Ok(cx
            .data
            .predicates(&self.graphs)
            .map(|predicates| stream::iter(predicates).flat_map(of_predicate).boxed()))
    }

    /// What an api node sends for some rows, and the work of that. If they bind both ends of the
    /// pattern, the facts of one end may be fewer than the pairs, as at the last edge of a
    /// triangle.
    pub fn keys_to_send(
        &self,
        cx: Cx<'_>,
        batch: &Batch,
        on: &Bits,
        may_read_more: bool,
    ) -> (Batch, f64) {
        let keys = |vars: &Bits| {
            let keys = KeySet::new(vars).unseen(batch);
            let has_owner = self.slots[0].is_given(vars)
                || cx.sends_centres() && self.slots[2].var().is_some_and(|var| vars.contains(var));
            let each = if has_owner { KEY_WITH_SUBJECT } else { KEY_WITHOUT_SUBJECT };
            let work = keys.len as f64 * (each + self.fanout(cx, vars));
            (keys, work)
        };
        let has_both_ends = may_read_more
            && self.slots[1].var().is_none()
            && self.slots.iter().all(|slot| slot.is_given(on))
            && !self.repeats_variable();
        // All facts of a constant object are what a table would have.
        let ends = self.slots[2]
            .var()
            .filter(|_| has_both_ends)
            .into_iter()
            .flat_map(|object| [object].into_iter().chain(self.slots[0].var()));
        ends.map(|end| keys(&on.without(end)))
            .fold(keys(on), |best, other| if 2.0 * other.1 < best.1 { other } else { best })
    }

    /// A small graph is looked up in one round trip. A larger one is then read by the fragment.
    fn whole_graph<'a>(&'a self, cx: Cx<'a>, fragment: Star<'a>, vars: Bits) -> Scan<'a> {
        Scan::later(async move {
            let pattern = Pattern {
                subject: None,
                predicate: None,
                object: None,
                graph: self.graphs.patterns()[0],
            };
            let Some(facts) = cx.data.few_facts(pattern).await? else {
                return Ok(fragment.scan(cx, Batch::of(1), vars));
            };
            cx.count_facts(facts.len());
            let pages = Vec::from_iter(
                facts.chunks(cx.full_rows()).map(|facts| Ok(FactPage::of(facts.to_vec()))),
            );
            Ok(self.rows_of(cx, stream::iter(pages).boxed(), vars))
        })
    }

    /// The rows of some facts, which have its constants.
    fn bind(&self, columns: Facts) -> Batch {
        let batch = Batch::of(columns[0].len());
        let slots = self.slots.into_iter().chain(self.graph).zip(columns);
        Slot::bind_all(batch, slots.filter(|(slot, _)| slot.var().is_some()))
    }

    /// The values of `vars` in some facts.
    fn rows_of<'a>(
        &'a self,
        cx: Cx<'a>,
        pages: BoxStream<'a, Result<FactPage>>,
        vars: Bits,
    ) -> Scan<'a> {
        let is_weighed = cx.weighs(&vars) && !self.vars().is_subset(&vars);
        let batch_of = move |page: FactPage| -> Result<Option<Batch>> {
            let batch = self.bind(cx.ids.facts(page)?).keep(&vars);
            Ok((batch.len > 0).then(|| if is_weighed { batch.without_runs() } else { batch }))
        };
        Scan::new(pages, move |page| stream::iter(batch_of(page).transpose()).boxed())
    }

    /// Adds the keys to the read set, however their facts are fetched.
    pub fn record(&self, cx: Cx<'_>, batch: &Batch) -> Result<()> {
        let Some(reads) = &cx.state.reads else { return Ok(()) };
        let patterns = |read: &Read| {
            let graphs = read.graphs.patterns();
            let places =
                graphs.iter().flat_map(|graph| read.keys.iter().map(move |key| (key, *graph)));
            places
                .map(|(key, graph)| read.pattern(cx.ids.key_terms(), key, graph))
                .collect::<Result<Vec<_>>>()
        };
        let whole = patterns(&self.read(cx, &Batch::of(1))?)?;
        if whole.iter().all(|pattern| lock(reads).has(pattern)) {
            return Ok(());
        }

        let read = self.read(cx, batch)?;
        let are_too_many =
            read.keys.len() > lock(reads).paths_max() && self.slots[1].var().is_none();
        let patterns = if are_too_many { whole } else { patterns(&read)? };
        lock(reads).extend(&patterns);
        Ok(())
    }

    fn read(&self, cx: Cx<'_>, batch: &Batch) -> Result<Read> {
        let [s, p, o] = self.slots.map(|slot| slot.column(batch));
        let mut keys: Vec<_> = (0..batch.len).map(|row| [s[row], p[row], o[row]]).collect();
        keys.sort_unstable();
        keys.dedup();
        let mut graphs =
            self.graph.and_then(|graph| batch.get(graph.var()?)).unwrap_or_default().to_vec();
        graphs.sort_unstable();
        graphs.dedup();
        let given = self.slots.map(|slot| slot.is_given(&batch.vars()));
        let graphs = match graphs.len() {
            count @ 1..
                if cx.setup.site.is_local() && !given[0]
                    || !cx.sizes().is_exceeded(Size::BoundGraphs, count) =>
            {
                let mut graphs =
                    graphs.into_iter().map(|id| cx.ids.term_id(id)).collect::<Result<Vec<_>>>()?;
                graphs.sort_unstable();
                Graphs::Only(
                    graphs.into_iter().filter(|graph| self.graphs.contains(graph)).collect(),
                )
            }
            _ => self.graphs.clone(),
        };

        Ok(Read {
            given,
            keys,
            by_object: self.is_incoming,
            objects: self.objects.clone(),
            graphs,
            is_merged: self.is_merged(),
            extent: None,
        })
    }
}

/// A row for each graph, which counts as often as the graph has facts.
fn weighted_graphs<'a>(
    cx: Cx<'a>,
    mut sizes: BoxStream<'a, Result<GraphSizes>>,
    graph: Var,
    vars: Bits,
) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        while let Some(GraphSizes { graphs, facts }) = sizes.try_next().await? {
            cx.work(graphs.len().max(ITEM_FACTS_MIN)).await;
            for weighted in Batch::of(graphs.len()).with(graph, graphs).weighted(facts) {
                for batch in weighted.keep(&vars).chunks(cx.full_rows()) {
                    out.emit(batch).await;
                }
            }
        }
        Ok(())
    }))
}

/// The facts of a read. If it merges graphs, each triple comes once.
fn pages<'a>(cx: Cx<'a>, read: Read) -> BoxStream<'a, Result<FactPage>> {
    Box::pin(try_fn_stream(move |out| async move {
        let may_repeat = read.is_merged && !cx.setup.site.is_local();
        let mut seen =
            may_repeat.then(|| NumberedTerms::new(cx.resources.room.clone(), "the merged graphs"));
        let mut pages = cx.data.facts(cx.ids.key_terms(), read);
        while let Some(mut page) = pages.try_next().await? {
            let rows = page.numbered[0].len();
            assert!(
                page.numbered.iter().all(|column| column.len() == rows),
                "the columns of facts differ in length"
            );
            cx.count_facts(page.len());
            cx.work(page.len().max(ITEM_FACTS_MIN) / 2).await;

            if let Some(seen) = &mut seen {
                keep_unseen(&mut page.others, seen)?;
            }
            out.emit(page).await;
        }
        Ok(())
    }))
}

/// Keeps the first fact of each triple that was not seen before.
fn keep_unseen(facts: &mut Vec<Fact>, seen: &mut NumberedTerms) -> Result<()> {
    let triples = Vec::from_iter(
        facts.iter().map(|fact| TermId::of_triple([fact.subject, fact.predicate, fact.object])),
    );
    let mut next = seen.len() as u32;
    let mut numbers = seen.number(&triples)?.into_iter();
    facts.retain(|_| {
        let is_new = numbers.next() == Some(next);
        next += u32::from(is_new);
        is_new
    });
    Ok(())
}
