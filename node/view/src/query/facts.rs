//! Reads the facts of keys: the live table of the base as columns, and all other tables by their terms.
//!
//! If graphs are merged, each triple is returned once. The graph is then the last column, so the facts of a triple are neighbours
//! within the base, and within the rest. A fact of the rest is returned only if the base does not have its triple.

use super::LEFT_OUT_MAX;
use super::graphs::Picker;
use super::objects::WantedObjects;
use super::route::Route;
use super::{Result, ViewData, value_orders};
use crate::lookup::facts_at;
use crate::storage::{Deletions, Versions};
use async_fn_stream::try_fn_stream;
use beam_engine::{Dictionary, FactPage, Facts, Id, IdRange, KeyTerms, Read, id_prefix};
use beam_segments::{Block, Blocks, Lifetimes, NEVER, Order, Table};
use beam_wire::env::Size;
use beam_wire::{Fact, Space, TermId};
use futures::stream::BoxStream;
use smallvec::SmallVec;

/// Rows that are read for the first item. Later ones grow up to [`Size::ReadRows`]. A key counts as `KEY_ROWS`.
const FIRST_ROWS: usize = 256;
const KEY_ROWS: usize = 8;
/// Outside the base, a skip scan jumps after so many unwanted facts, because a jump opens all tables again.
const MISSES_MAX: usize = 16;

pub fn read<'a>(data: &'a ViewData, ids: KeyTerms<'a>, mut read: Read) -> BoxStream<'a, Result<FactPage>> {
    Box::pin(try_fn_stream(move |out| async move {
        if read.objects.is_some() {
            Box::pin(value_orders::narrow(data, ids, &mut read)).await?;
        }
        let (mut reader, keys) = Reader::new(data, ids, &read)?;
        let has_rest = reader.has_rest()?;
        let mut blocks = data.base().map(|base| base.blocks(Table::Live(reader.order), &[]));
        for key in keys {
            reader.begin(key);
            if let Some(blocks) = blocks.as_mut().map_or(Ok(None), |blocks| reader.seek(blocks))? {
                while let Some(block) = data.checked(blocks.read())?.filter(|block| !reader.is_past_id_range(block)) {
                    reader.add_block(block)?;
                    if let Some(objects) = &reader.objects {
                        let next = objects.next_row(block.row(block.len() - 1));
                        blocks.skip_to(next);
                    }
                    if reader.is_full() {
                        out.emit(reader.take()?).await;
                    }
                }
            }
            let mut rest = has_rest.then(|| reader.rest(None)).transpose()?;
            while let Some(version) = rest.as_mut().and_then(Iterator::next) {
                let (fact, ..) = data.checked(version)?;
                if !reader.add_rest(fact)? {
                    break;
                }
                if let Some(next) = reader.jump_from(&fact) {
                    rest = Some(reader.rest(Some(next))?);
                }
                if reader.is_full() {
                    out.emit(reader.take()?).await;
                }
            }
            if reader.is_full() {
                out.emit(reader.take()?).await;
            }
        }
        out.emit(reader.take()?).await;
        Ok(())
    }))
}

struct Reader<'a> {
    data: &'a ViewData,
    ids: KeyTerms<'a>,
    read: &'a Read,
    order: Order,
    picker: Option<Picker>,
    objects: Option<WantedObjects>,
    /// The unwanted objects since the last jump.
    misses: usize,
    /// Whether a triple may come twice, as neighbours, and must be returned once.
    is_merged: bool,
    /// The current key in that order, and how many of its ids are a prefix.
    key: [Id; 4],
    length: usize,
    /// Which of subject, predicate, object and graph each column of a block is.
    places: [usize; 4],
    /// Local ids: of the listed graphs, or else of those that are left out; and of the subjects of the id range.
    graphs: Vec<Id>,
    subjects: std::ops::Range<u64>,
    /// The facts of the version, and what the base's table has.
    visible: Lifetimes,
    deletions: Option<Deletions>,
    /// For the rows of a block; empty if all are live.
    deleted: Vec<u64>,
    /// For merged graphs: the last triple of the base, and that of the rest; both in the order of the key.
    last_of_base: Option<[Id; 3]>,
    last_of_rest: Option<[TermId; 3]>,
    /// What was found since the last item.
    columns: Facts,
    others: Vec<Fact>,
    rows: usize,
    rows_max: usize,
}

impl<'a> Reader<'a> {
    /// Also returns the keys, in its order.
    fn new(data: &'a ViewData, ids: KeyTerms<'a>, read: &'a Read) -> Result<(Self, Vec<[Id; 4]>)> {
        let Route { order, keys, length, picker, objects } = Route::of(data, ids, read)?;
        let reader = Reader {
            data,
            ids,
            read,
            order,
            picker,
            objects: data.checked(objects.map(|terms| WantedObjects::new(terms, data.base())).transpose())?,
            misses: 0,
            is_merged: order != Order::Gspo && read.is_merged && read.graphs.are_several(),
            key: [0; 4],
            length,
            places: order.permute([0, 1, 2, 3]),
            graphs: data.graph_ids(&read.graphs)?,
            subjects: data.subjects()?.map_or(0..u64::MAX, |ids| ids.start.into()..ids.end.into()),
            visible: facts_at(data.at.index),
            deletions: data.base.as_ref().map(|base| data.snapshot.deletions(base, order)),
            deleted: Vec::new(),
            last_of_base: None,
            last_of_rest: None,
            columns: Facts::default(),
            others: Vec::new(),
            rows: 0,
            rows_max: (FIRST_ROWS * keys.len()).min(data.snapshot.sizes().get(Size::ReadRows)),
        };
        Ok((reader, keys))
    }

    /// False if no key can have a fact outside the base's live table. For many keys with one predicate, that is asked once.
    fn has_rest(&self) -> Result<bool> {
        let (data, Read { given, keys, .. }) = (self.data, self.read);
        let has_one_predicate = || given[1] && keys.iter().all(|key| key[1] == keys[0][1]);
        if !data.snapshot.has_versions_beside(data.base.as_ref(), self.order, &self.visible) {
            return Ok(false);
        }
        if self.order == Order::Opsg || keys.len() < 4 || !has_one_predicate() {
            return Ok(true);
        }
        let of_predicate = data.selection(Order::Posg, &[self.ids.term_id(keys[0][1])?]);
        Ok(data.checked(data.snapshot.versions_beside(data.base.as_ref(), &of_predicate))?.next().is_some())
    }

    fn begin(&mut self, key: [Id; 4]) {
        self.key = key;
        self.rows += KEY_ROWS;
    }

    /// The object of the key, if it is given and no part of the prefix.
    fn object(&self) -> Option<Id> {
        (self.read.given == [true, false, true] && self.order == Order::Spog).then_some(self.key[2])
    }

    /// The rows of a key ascend by subject, so those of an id range are together.
    fn is_by_subject(&self) -> bool {
        self.places[self.length] == 0
    }

    /// None if the base has no fact of the key.
    fn seek<'b>(&self, blocks: &'b mut Blocks) -> Result<Option<&'b mut Blocks>> {
        let prefix = &self.key[..self.length];
        let lacks_graphs = self.read.graphs.listed().is_some() && self.graphs.is_empty();
        let has_version = self.deletions.as_ref().is_some_and(|table| table.lifetimes().overlap(&self.visible));
        if lacks_graphs || !has_version || prefix.iter().any(|id| *id >= self.data.ids()) {
            return Ok(None);
        }
        match self.data.snapshot.sizes().is_exceeded(Size::CachedKeys, self.read.keys.len()) {
            false => self.data.checked(blocks.seek_cached(prefix))?,
            true => blocks.seek(prefix),
        }
        if self.is_by_subject() && self.subjects.start > 0 {
            let mut row = [0; 4];
            row[..self.length].copy_from_slice(prefix);
            row[self.length] = self.subjects.start as Id;
            blocks.skip_to(row);
        }
        if let Some(objects) = &self.objects {
            blocks.skip_to(objects.next_row([prefix.first().copied().unwrap_or(0), 0, 0, 0]));
        }
        Ok(Some(blocks))
    }

    fn is_past_id_range(&self, block: &Block) -> bool {
        self.is_by_subject() && block.ids[self.length][0] >= self.subjects.end
    }

    /// Of a subject and an object, the one that determines the partition.
    fn placed<T>(&self, subject: T, object: T) -> T {
        if self.data.space == Some(Space::Object) { object } else { subject }
    }

    fn is_in_range(&self, placed: &TermId) -> bool {
        self.data.range.is_none_or(|range| range.contains(placed.point()))
    }

    fn has_graph(&self, graph: Id) -> bool {
        self.graphs.binary_search(&graph).is_ok() == self.read.graphs.listed().is_some()
    }

    fn subjects_of<'b>(&self, block: &'b Block) -> &'b [u64] {
        &block.ids[self.places.iter().position(|place| *place == 0).expect("each order has the subject")]
    }

    /// Reads which rows of a block were deleted. Returns whether all are facts of the version.
    fn read_deleted(&mut self, block: &Block) -> Result<bool> {
        let Some(deletions) = &self.deletions else { return Ok(false) };
        if !deletions.is_empty() {
            self.data.checked(deletions.read(block, &mut self.deleted))?;
        }
        let newest = self.visible.inserted[1];
        let are_inserted = deletions.lifetimes().inserted[1] <= newest || block.inserted.iter().all(|at| *at <= newest);
        Ok(are_inserted && self.deleted.iter().all(|at| *at >= self.visible.deleted[0]))
    }

    /// Whether a row of the block that [`Reader::read_deleted`] has read is a fact of the version.
    fn is_visible(&self, block: &Block, row: usize) -> bool {
        self.visible.contain(block.inserted[row], self.deleted.get(row).copied().unwrap_or(NEVER))
    }

    fn add_block(&mut self, block: &Block) -> Result<()> {
        self.rows += block.len();
        let are_visible = self.read_deleted(block)?;
        let graphs = &block.ids[self.order.graph_column()];
        let has_one_graph = graphs[1..] == graphs[..graphs.len() - 1];
        if has_one_graph && !self.has_graph(graphs[0] as Id) {
            return Ok(());
        }
        let [first, last] = [0, block.len() - 1].map(|i| triple_of(block.row(i)));
        let has_all_objects =
            self.objects.as_ref().is_none_or(|objects| first[0] == last[0] && objects.covers(first[1], last[1]));
        let is_plain = has_all_objects && self.data.range.is_none() && self.object().is_none();
        if are_visible && is_plain && has_one_graph && self.subjects.end == u64::MAX && self.last_of_base != Some(first)
        {
            for (place, ids) in self.places.iter().zip(&block.ids) {
                self.columns[*place].extend(ids.iter().map(|id| *id as Id));
            }
            self.last_of_base = self.is_merged.then_some(last);
            return Ok(());
        }
        // No row has the highest id.
        let left_out: [Id; LEFT_OUT_MAX] = std::array::from_fn(|i| self.graphs.get(i).copied().unwrap_or(Id::MAX));
        let rows = match self.read.graphs.listed() {
            _ if !are_visible || !is_plain => {
                let matches = (0..block.len()).map(|row| self.is_match(block, row)).collect::<Result<Vec<bool>>>()?;
                self.select(block, |row| matches[row])
            }
            _ if has_one_graph => self.select(block, |_| true),
            None => {
                self.select(block, |row| left_out.iter().fold(true, |is_in, id| is_in & (graphs[row] as Id != *id)))
            }
            Some(_) => self.select(block, |row| self.has_graph(graphs[row] as Id)),
        };
        for (place, ids) in self.places.iter().zip(&block.ids) {
            self.columns[*place].extend(rows.iter().map(|i| ids[*i] as Id));
        }
        if let Some(last) = rows.last().filter(|_| self.is_merged) {
            self.last_of_base = Some(triple_of(block.row(*last)));
        }
        Ok(())
    }

    /// The matching rows of a block that are in the id range; for merged graphs, one of each triple. Without branches, because graphs
    /// and duplicates follow no pattern.
    fn select(&self, block: &Block, is_match: impl Fn(usize) -> bool) -> Vec<usize> {
        let count = block.len();
        let [a, b, c, _] = block.ids.each_ref().map(|column| &column[..count]);
        let subjects = &self.subjects_of(block)[..count];
        // One comparison instead of two: a subject below the start wraps around.
        let (start, width) = (self.subjects.start, self.subjects.end.saturating_sub(self.subjects.start));
        let (mut rows, mut selected) = (vec![0; count], 0);
        let mut is_returned = self.last_of_base == Some(triple_of(block.row(0)));
        for i in 0..count {
            let before = i.saturating_sub(1);
            is_returned &= self.is_merged & ((a[i] ^ a[before]) | (b[i] ^ b[before]) | (c[i] ^ c[before]) == 0);
            let is_wanted = is_match(i) & (subjects[i].wrapping_sub(start) < width);
            rows[selected] = i;
            selected += usize::from(is_wanted & !is_returned);
            is_returned |= is_wanted;
        }
        rows.truncate(selected);
        rows
    }

    fn is_match(&self, block: &Block, row: usize) -> Result<bool> {
        let [first, second, ..] = block.row(row);
        let placed = || self.data.term_id(self.placed(self.subjects_of(block)[row] as Id, first));
        Ok(self.objects.as_ref().is_none_or(|objects| objects.covers(second, second))
            && self.is_visible(block, row)
            && self.has_graph(block.ids[self.order.graph_column()][row] as Id)
            && self.object().is_none_or(|object| u64::from(object) == block.ids[2][row])
            && (self.data.range.is_none() || self.is_in_range(&placed()?)))
    }

    /// The facts of the key that are not in the base's live table, from the id range or from a jump on.
    fn rest(&self, jump: Option<[TermId; 4]>) -> Result<Versions> {
        let prefix = self.key[..self.length].iter().map(|id| self.term_of_key(*id));
        let prefix = prefix.collect::<Result<SmallVec<[TermId; 4]>>>()?;
        let mut selection = self.data.selection(self.order, &prefix);
        if let Some(id_range) = self.data.id_range().filter(|_| self.is_by_subject()) {
            let mut from = [TermId::DEFAULT_GRAPH; 4];
            from[..self.length].copy_from_slice(&prefix);
            from[self.length] = id_range.start;
            selection = selection.beginning_at(from);
        }
        if let Some(from) = jump {
            selection = selection.beginning_at(from);
        }
        self.data.checked(self.data.snapshot.versions_beside(self.data.base.as_ref(), &selection))
    }

    /// The term of an id in [`Route::keys`].
    fn term_of_key(&self, id: Id) -> Result<TermId> {
        match (self.order, self.read.graphs.listed(), id.checked_sub(self.data.ids())) {
            (Order::Gspo, Some(graphs), Some(position)) => Ok(graphs[position as usize]),
            _ => self.ids.term_id(id),
        }
    }

    /// Where the rest goes on after a fact, if not with the next one.
    fn jump_from(&mut self, fact: &Fact) -> Option<[TermId; 4]> {
        let next = self.objects.as_ref()?.terms.range_from(&fact.object).map_or(IdRange::ALL.last, |range| range.first);
        self.misses = if next > fact.object { self.misses % MISSES_MAX + 1 } else { 0 };
        (self.misses == MISSES_MAX).then_some([fact.predicate, next, TermId::DEFAULT_GRAPH, TermId::DEFAULT_GRAPH])
    }

    /// Adds the next of those. Returns false if it is past the id range.
    fn add_rest(&mut self, fact: Fact) -> Result<bool> {
        self.rows += 1;
        if !self.data.id_range.contains(&id_prefix(&fact.subject)) {
            return Ok(!self.is_by_subject());
        }
        let object = self.object().map(|id| self.ids.term_id(id)).transpose()?;
        let is_match = self.read.graphs.contains(&fact.graph)
            && object.is_none_or(|object| object == fact.object)
            && self.objects.as_ref().is_none_or(|objects| objects.terms.contains(&fact.object));
        if is_match
            && self.is_in_range(self.placed(&fact.subject, &fact.object))
            && !(self.is_merged && self.is_returned(&fact)?)
        {
            self.others.push(fact);
        }
        Ok(true)
    }

    /// Whether the triple of a fact of the rest has come before, or the base has it in one of the graphs.
    fn is_returned(&mut self, fact: &Fact) -> Result<bool> {
        let (triple, table) = (triple_of(self.order.arrange(fact)), Table::Live(self.order));
        if self.last_of_rest.replace(triple) == Some(triple) {
            return Ok(true);
        }
        let Some(base) = self.data.base() else { return Ok(false) };
        // A fact is in one table only.
        if fact.graph == TermId::DEFAULT_GRAPH && base.rows_in_default_graph(self.order) == base.rows_in(table) {
            return Ok(false);
        }
        let Some(ids) = self.data.checked(base.local_ids(&triple))? else { return Ok(false) };
        let mut blocks = base.blocks(table, &ids[..3]);
        while let Some(block) = self.data.checked(blocks.read())? {
            self.read_deleted(block)?;
            if (0..block.len()).any(|row| self.is_visible(block, row) && self.has_graph(block.ids[3][row] as Id)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_full(&self) -> bool {
        self.rows >= self.rows_max
    }

    fn take(&mut self) -> Result<FactPage> {
        let page = FactPage { numbered: std::mem::take(&mut self.columns), others: std::mem::take(&mut self.others) };
        if self.is_full() {
            self.columns.iter_mut().for_each(|column| column.reserve(page.numbered[0].len()));
        }
        let sizes = self.data.snapshot.sizes();
        if self.rows >= sizes.get(Size::ReadRows) {
            sizes.note_reached(Size::ReadRows);
        }
        self.rows = 0;
        self.rows_max = sizes.get(Size::ReadRows).min(8 * self.rows_max);
        match &mut self.picker {
            Some(picker) => picker.pick(self.data, self.ids, page),
            None => Ok(page),
        }
    }
}

fn triple_of<T>([a, b, c, _]: [T; 4]) -> [T; 3] {
    [a, b, c]
}
