//! Reads the facts of some keys from one table of one layer, as columns of its local ids.
//!
//! If the keys are so dense that most pages have several, it *sweeps*: it reads each of those pages
//! once, and picks the rows of all keys.

use super::objects::{WantedObjects, local_ids};
use super::route::Route;
use super::{LEFT_OUT_MAX, ViewData};
use beam_engine::{Facts, Id};
use beam_segments::{Block, Blocks, Lifetimes, NEVER, Order, Segment, Table};
use beam_store::{Deletions, StorageError, facts_at};
use beam_wire::TermId;
use beam_wire::env::Size;
use beam_wire::graphs::Graphs;
use beam_wire::settings::RESERVED;
use std::ops::Range;
use std::sync::Arc;

type Result<T> = std::result::Result<T, StorageError>;

/// Finding a key counts as reading so many rows.
const KEY_ROWS: usize = 8;
/// That bounds the memory of a sweep.
const BITS_PER_KEY_MAX: usize = 1024;

pub struct TableReader<'a> {
    /// The position of its layer.
    pub position: usize,
    blocks: Blocks,
    /// The keys that are still to be read, as local ids.
    keys: std::vec::IntoIter<[Id; 4]>,
    is_within_key: bool,
    /// The bitmap of the keys; none unless the reader sweeps.
    swept: Option<Bitmap>,
    rows: RowFilter<'a>,
}

/// The first ids of some keys.
struct Bitmap {
    first: u64,
    words: Vec<u64>,
}

impl Bitmap {
    /// The keys ascend, and there is one at least.
    fn of(keys: &[[Id; 4]]) -> Bitmap {
        let first = keys[0][0];
        let mut words = vec![0; (keys[keys.len() - 1][0] - first) as usize / 64 + 1];
        for bit in keys.iter().map(|key| (key[0] - first) as usize) {
            words[bit / 64] |= 1 << (bit % 64);
        }
        Bitmap { first: first.into(), words }
    }

    #[inline]
    fn contains(&self, id: u64) -> bool {
        let bit = id.wrapping_sub(self.first);
        self.words.get((bit / 64) as usize).is_some_and(|word| word >> (bit % 64) & 1 == 1)
    }
}

/// Decides which rows of a block are wanted. All its ids are local ones.
struct RowFilter<'a> {
    data: &'a ViewData,
    route: &'a Route<'a>,
    segment: &'a Arc<Segment>,
    /// Which of subject, predicate, object and graph each column of a block is.
    places: [usize; 4],
    key: [Id; 4],
    objects: Option<WantedObjects>,
    /// The graphs that are listed, or else those that are left out. Ascending.
    graphs: Vec<Id>,
    /// The column that determines the partition, and its ids in the id range.
    centre_column: usize,
    centres: Range<u64>,
    /// The facts of the version.
    visible: Lifetimes,
    /// All rows of the table were inserted by then.
    are_inserted: bool,
    /// The deleted rows; none for a table of past versions.
    deletions: Option<Deletions>,
    /// When each row of the current block was deleted; empty if all are live.
    deleted: Vec<u64>,
    /// For merged graphs, the last triple that was returned.
    last: Option<[Id; 3]>,
}

impl<'a> TableReader<'a> {
    /// Opens a reader, or returns none if the table certainly has no fact of the route.
    pub fn open(
        data: &'a ViewData,
        route: &'a Route<'a>,
        position: usize,
        table: Table,
    ) -> Result<Option<Self>> {
        let layer = &data.numbering.layers[position].layer;
        let segment = layer.segment();
        let visible = facts_at(data.at.index);
        if !segment.lifetimes(table).overlap(&visible) {
            return Ok(None);
        }
        let keys = local_keys(data, route, position)?;
        if keys.is_empty() {
            return Ok(None);
        }

        let deletions =
            matches!(table, Table::Live(_)).then(|| data.snapshot.deletions(layer, route.order));
        let is_cleared =
            deletions.as_ref().is_some_and(|deletions| !deletions.lifetimes().overlap(&visible));
        let graphs = graph_ids(segment, route.graphs)?;
        if is_cleared || route.graphs.listed().is_some() && graphs.is_empty() {
            return Ok(None);
        }

        let centres = route.centres.map(|range| local_ids(segment, range)).transpose()?;
        let rows = RowFilter {
            data,
            route,
            segment,
            places: route.order.permute([0, 1, 2, 3]),
            key: [0; 4],
            objects: route
                .objects
                .as_ref()
                .map(|objects| WantedObjects::new(objects, segment))
                .transpose()?,
            graphs,
            centre_column: route.centre_column(),
            centres: centres.map_or(0..u64::MAX, |ids| ids.start.into()..ids.end.into()),
            visible,
            are_inserted: segment.lifetimes(table).inserted[1] <= visible.inserted[1],
            deletions,
            deleted: Vec::new(),
            last: None,
        };
        let blocks = segment.blocks(table, &[]);
        let blocks = if rows.deletions.is_none() { blocks.only(visible) } else { blocks };
        let swept = are_dense(&rows, table, &keys).then(|| Bitmap::of(&keys));
        Ok(Some(TableReader {
            position,
            blocks,
            keys: keys.into_iter(),
            is_within_key: false,
            swept,
            rows,
        }))
    }

    /// Reads only the rows at some positions.
    pub fn within(self, rows: Range<u64>) -> Self {
        TableReader { blocks: self.blocks.within(rows), ..self }
    }

    /// Adds facts until it has read so many rows. Returns their number, which is lower only at the
    /// end.
    pub fn read(&mut self, facts: &mut Facts, rows_max: usize) -> Result<usize> {
        if self.swept.is_some() {
            return self.sweep(facts, rows_max);
        }
        let mut rows = 0;
        while rows < rows_max {
            if !self.is_within_key {
                let Some(key) = self.keys.next() else { break };
                self.seek(key)?;
                rows += KEY_ROWS;
            }
            let block = self.blocks.read()?.filter(|block| !self.rows.is_past_id_range(block));
            self.is_within_key = block.is_some();
            let Some(block) = block else { continue };

            rows += block.len();
            self.rows.add_block(block, facts)?;
            if let Some(objects) = &self.rows.objects {
                let next = objects.next_row(block.row(block.len() - 1));
                self.blocks.skip_to(next);
            }
        }
        Ok(rows)
    }

    /// As [`TableReader::read`], for keys of one id.
    fn sweep(&mut self, facts: &mut Facts, rows_max: usize) -> Result<usize> {
        let mut rows = 0;
        while rows < rows_max
            && let Some(swept) = &self.swept
            && let Some(next) = self.keys.as_slice().first()
        {
            self.blocks.skip_to([next[0], 0, 0, 0]);
            let Some(block) = self.blocks.read()? else { break };
            rows += block.len();

            self.rows.add_rows(block, swept, facts)?;

            // The last key of a page may have further rows in the next one.
            let last = block.ids[0][block.len() - 1] as Id;
            let passed = self.keys.as_slice().iter().take_while(|key| key[0] < last).count();
            self.keys.by_ref().take(passed).for_each(drop);
        }
        Ok(rows)
    }

    fn seek(&mut self, key: [Id; 4]) -> Result<()> {
        self.rows.key = key;
        let RowFilter { data, route, centres, centre_column, objects, .. } = &self.rows;
        let prefix = &key[..route.length];
        if data.snapshot.sizes().is_exceeded(Size::CachedKeys, route.keys.len()) {
            self.blocks.seek(prefix);
        } else {
            self.blocks.seek_cached(prefix)?;
        }

        if *centre_column == route.length && centres.start > 0 {
            let mut row = [0; 4];
            row[..route.length].copy_from_slice(prefix);
            row[route.length] = centres.start as Id;
            self.blocks.skip_to(row);
        }
        if let Some(objects) = objects {
            self.blocks.skip_to(objects.next_row([prefix.first().copied().unwrap_or(0), 0, 0, 0]));
        }
        Ok(())
    }

    /// Whether its last read has ended before the last row of a key.
    pub fn is_within_key(&self) -> bool {
        self.is_within_key
    }

    /// False if all its rows of the route's graphs are in the default graph.
    pub fn may_have_named_graphs(&self) -> Result<bool> {
        let RowFilter { segment, route, deletions, graphs, .. } = &self.rows;
        if deletions.is_none() {
            return Ok(true);
        }
        let mut named =
            segment.rows_in(Table::Live(route.order)) - segment.rows_in_default_graph(route.order);
        // The union leaves out the settings, which most databases have.
        if named > 0 && route.graphs.listed().is_none() && route.order != Order::Opsg {
            for left_out in graphs {
                named =
                    named.saturating_sub(segment.count(Table::Live(Order::Gspo), &[*left_out])?);
            }
        }
        Ok(named > 0)
    }

    /// After the last read: whether it has returned a triple of the route, given as subject,
    /// predicate and object.
    pub fn has_triple(&mut self, terms: &[TermId]) -> Result<bool> {
        let Some(ids) = self.rows.segment.local_ids(terms)? else { return Ok(false) };
        self.blocks.seek(&self.rows.route.order.permute(ids)[..3]);
        while let Some(block) = self.blocks.read()? {
            self.rows.read_deleted(block)?;
            if (0..block.len()).any(|row| {
                self.rows.is_visible(block, row) && self.rows.has_graph(block.ids[3][row] as Id)
            }) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl RowFilter<'_> {
    /// If the rows of a key ascend by their centres, those of an id range are together.
    fn is_past_id_range(&self, block: &Block) -> bool {
        self.centre_column == self.route.length
            && block.ids[self.centre_column][0] >= self.centres.end
    }

    fn add_block(&mut self, block: &Block, facts: &mut Facts) -> Result<()> {
        let graphs = &block.ids[self.route.order.graph_column()];
        let has_one_graph = graphs[1..] == graphs[..graphs.len() - 1];
        if has_one_graph && !self.has_graph(graphs[0] as Id) {
            return Ok(());
        }
        let are_visible = self.read_deleted(block)?;
        let [first, last] = [0, block.len() - 1].map(|i| triple_of(block.row(i)));
        let has_all_objects = self
            .objects
            .as_ref()
            .is_none_or(|objects| first[0] == last[0] && objects.covers(first[1], last[1]));
        let is_plain = has_all_objects && self.data.range.is_none();

        let has_all_rows = self.centres.end == u64::MAX
            && self.route.compared.is_none()
            && self.last != Some(first);
        if are_visible && is_plain && has_one_graph && has_all_rows {
            for (place, ids) in self.places.iter().zip(&block.ids) {
                facts[*place].extend(ids.iter().map(|id| *id as Id));
            }
            self.last = self.route.is_merged.then_some(last);
            return Ok(());
        }

        let rows = match self.route.compared {
            _ if !is_plain => {
                let matches = (0..block.len())
                    .map(|row| self.is_match(block, row))
                    .collect::<Result<Vec<bool>>>()?;
                self.select(block, |row| matches[row])
            }
            None if are_visible && has_one_graph => self.select(block, |_| true),
            None if has_one_graph => self.select(block, |row| self.is_visible(block, row)),
            None if are_visible && self.route.graphs.listed().is_none() => {
                // No row has the highest id.
                let left_out: [Id; LEFT_OUT_MAX] =
                    std::array::from_fn(|i| self.graphs.get(i).copied().unwrap_or(Id::MAX));
                self.select(block, |row| {
                    left_out.iter().fold(true, |is_in, id| is_in & (graphs[row] as Id != *id))
                })
            }
            Some(column) if are_visible && has_one_graph => {
                self.select(block, |row| block.ids[column][row] as Id == self.key[column])
            }
            _ => self.select(block, |row| self.is_of_key(block, row)),
        };
        self.add_selected(block, &rows, facts);
        Ok(())
    }

    /// Adds the facts of a block whose first ids are among some keys.
    fn add_rows(&mut self, block: &Block, keys: &Bitmap, facts: &mut Facts) -> Result<()> {
        let graphs = &block.ids[self.route.order.graph_column()];
        let has_one_graph = graphs[1..] == graphs[..graphs.len() - 1];
        let are_facts =
            self.read_deleted(block)? && has_one_graph && self.has_graph(graphs[0] as Id);
        let firsts = &block.ids[0];
        let rows = if are_facts && self.centres.end == u64::MAX && !self.route.is_merged {
            let (mut rows, mut selected) = (vec![0; firsts.len()], 0);
            for (row, id) in firsts.iter().enumerate() {
                rows[selected] = row;
                selected += usize::from(keys.contains(*id));
            }
            rows.truncate(selected);
            rows
        } else {
            self.select(block, |row| {
                keys.contains(firsts[row]) && (are_facts || self.is_of_key(block, row))
            })
        };
        self.add_selected(block, &rows, facts);
        Ok(())
    }

    fn add_selected(&mut self, block: &Block, rows: &[usize], facts: &mut Facts) {
        for (place, ids) in self.places.iter().zip(&block.ids) {
            facts[*place].extend(rows.iter().map(|i| ids[*i] as Id));
        }
        if let Some(last) = rows.last().filter(|_| self.route.is_merged) {
            self.last = Some(triple_of(block.row(*last)));
        }
    }

    /// The matching rows of a block that are in the id range; for merged graphs, one of each
    /// triple. Without branches, because graphs and duplicates follow no pattern.
    fn select(&self, block: &Block, is_match: impl Fn(usize) -> bool) -> Vec<usize> {
        let count = block.len();
        let is_merged = self.route.is_merged;
        let [a, b, c, _] = block.ids.each_ref().map(|column| &column[..count]);
        let centres = &block.ids[self.centre_column][..count];
        // One comparison instead of two: an id below the start wraps around.
        let (start, width) =
            (self.centres.start, self.centres.end.saturating_sub(self.centres.start));
        let (mut rows, mut selected) = (vec![0; count], 0);
        let mut is_returned = self.last == Some(triple_of(block.row(0)));
        for i in 0..count {
            let before = i.saturating_sub(1);
            is_returned &=
                is_merged & ((a[i] ^ a[before]) | (b[i] ^ b[before]) | (c[i] ^ c[before]) == 0);
            let is_wanted = is_match(i) & (centres[i].wrapping_sub(start) < width);
            rows[selected] = i;
            selected += usize::from(is_wanted & !is_returned);
            is_returned |= is_wanted;
        }
        rows.truncate(selected);
        rows
    }

    /// Reads which rows of a block were deleted. Returns whether all are facts of the version.
    fn read_deleted(&mut self, block: &Block) -> Result<bool> {
        match &self.deletions {
            Some(deletions) if deletions.is_empty() => {}
            Some(deletions) => deletions.read(block, &mut self.deleted)?,
            None => self.deleted.clone_from(&block.deleted),
        }
        let are_inserted =
            self.are_inserted || block.inserted.iter().all(|at| *at <= self.visible.inserted[1]);
        Ok(are_inserted && self.deleted.iter().all(|at| *at >= self.visible.deleted[0]))
    }

    /// Whether a row of the block that [`RowFilter::read_deleted`] has read is a fact of the
    /// version.
    #[inline]
    fn is_visible(&self, block: &Block, row: usize) -> bool {
        self.visible.contain(block.inserted[row], self.deleted.get(row).copied().unwrap_or(NEVER))
    }

    fn has_graph(&self, graph: Id) -> bool {
        self.graphs.binary_search(&graph).is_ok() == self.route.graphs.listed().is_some()
    }

    #[inline]
    fn is_of_key(&self, block: &Block, row: usize) -> bool {
        self.route.compared.is_none_or(|column| block.ids[column][row] as Id == self.key[column])
            && self.is_visible(block, row)
            && self.has_graph(block.ids[self.route.order.graph_column()][row] as Id)
    }

    fn is_match(&self, block: &Block, row: usize) -> Result<bool> {
        let ids = block.row(row);
        let has_object = self.objects.as_ref().is_none_or(|objects| objects.covers(ids[1], ids[1]));
        if !has_object || !self.is_of_key(block, row) {
            return Ok(false);
        }
        let Some(range) = self.data.range else { return Ok(true) };
        Ok(range.contains(self.segment.term_id(ids[self.centre_column])?.point()))
    }
}

/// Whether a sweep reads the rows of some keys faster than a seek for each.
fn are_dense(
    RowFilter { data, route, segment, .. }: &RowFilter<'_>,
    table: Table,
    keys: &[[Id; 4]],
) -> bool {
    let has_only_first_id =
        route.length == 1 && route.compared.is_none() && route.objects.is_none();
    let sizes = data.snapshot.sizes();
    if !has_only_first_id
        || data.range.is_some()
        || !matches!(route.order, Order::Spog | Order::Opsg)
    {
        return false;
    }
    let [first, last] = [keys[0], keys[keys.len() - 1]]
        .map(|key| segment.position_before(table, [key[0], 0, 0, 0]));
    let ids = (keys[keys.len() - 1][0] - keys[0][0]) as usize;
    sizes.is_exceeded(Size::CachedKeys, keys.len())
        && ids <= keys.len() * BITS_PER_KEY_MAX
        && (last - first) as usize <= keys.len() * sizes.get(Size::SeekRows)
}

/// The keys of a route whose terms the layer at a position has, ascending.
pub fn local_keys(data: &ViewData, route: &Route<'_>, position: usize) -> Result<Vec<[Id; 4]>> {
    let layer = &data.numbering.layers[position];
    if route.order == Order::Gspo {
        return Ok(graph_ids(layer.segment(), route.graphs)?
            .into_iter()
            .map(|graph| [graph, 0, 0, 0])
            .collect());
    }
    let mut keys = route.keys.clone();
    for column in (0..route.length).chain(route.compared) {
        keys.retain(|key| key[column] < layer.end());
        if position > 0 && !keys.is_empty() {
            let locals = data
                .numbering
                .localize(position, &Vec::from_iter(keys.iter().map(|key| key[column])))?;
            let mut locals = locals.into_iter();
            keys.retain_mut(|key| {
                locals.next().flatten().map(|local| key[column] = local).is_some()
            });
        }
    }
    keys.sort_unstable();
    Ok(keys)
}

/// The local ids of the graphs that are listed, or else of those that are left out. Ascending.
fn graph_ids(segment: &Segment, graphs: &Graphs) -> Result<Vec<Id>> {
    let mut special: [_; LEFT_OUT_MAX] =
        [TermId::DEFAULT_GRAPH, RESERVED.settings, RESERVED.shapes];
    special.sort_unstable();
    let left_out =
        special.iter().filter(|graph| graphs.listed().is_none() && !graphs.contains(graph));
    let mut ids = Vec::new();
    for graph in graphs.listed().unwrap_or_default().iter().chain(left_out) {
        ids.extend(segment.local_id(graph)?);
    }
    Ok(ids)
}

fn triple_of([a, b, c, _]: [Id; 4]) -> [Id; 3] {
    [a, b, c]
}
