//! Reads the facts of keys, [table](super::table) after table, as columns of
//! [ids](super::numbering).
//!
//! If graphs are merged, each triple is returned once. The graph is then the last column, so the
//! facts of a triple are neighbours within a table. A fact of a later table is returned only if no
//! earlier one has its triple.

use super::extents::{table_at, whole_triples};
use super::route::Route;
use super::table::TableReader;
use super::{Result, ViewData, value_orders};
use async_fn_stream::try_fn_stream;
use beam_engine::{Extent, FactPage, Facts, KeyTerms, Read};
use beam_segments::Order;
use beam_store::StorageError;
use beam_wire::TermId;
use beam_wire::env::Size;
use futures::TryStreamExt;
use futures::stream::BoxStream;
use std::ops::Range;

/// The rows that are read for the first item, for each key. Later items grow up to
/// [`Size::ReadRows`].
const FIRST_ROWS: usize = 256;
const GROWTH: usize = 8;

pub fn read<'a>(
    data: &'a ViewData,
    ids: KeyTerms<'a>,
    mut read: Read,
) -> BoxStream<'a, Result<FactPage>> {
    Box::pin(try_fn_stream(move |out| async move {
        if read.extent.is_some() {
            // An extent has only wanted objects.
            read.objects = None;
        } else if read.objects.is_some() && !read.by_object {
            Box::pin(value_orders::narrow(data, ids, &mut read)).await?;
        }
        let (route, mut picker) = Route::of(data, ids, &read)?;
        let mut picked = |page| match &mut picker {
            Some(picker) => picker.pick(data, ids, page),
            None => Ok(page),
        };

        let mut reader = match &read.extent {
            Some(extent) => data.checked(Reader::of_extent(data, &route, extent))?,
            None => Reader::new(data, &route, 0..data.numbering.layers.len()),
        };
        while let Some(numbered) = data.checked(reader.next_page())? {
            out.emit(picked(FactPage { numbered, others: Vec::new() })?).await;
        }
        if data.numbering.has_rest {
            let mut pages = reader.rest(ids);
            while let Some(page) = pages.try_next().await? {
                out.emit(picked(page)?).await;
            }
        }
        Ok(())
    }))
}

/// Reads the facts of a route from some layers.
pub struct Reader<'a> {
    data: &'a ViewData,
    route: &'a Route<'a>,
    /// The tables that are not opened yet. Each layer has a live one and a past one.
    tables: Range<usize>,
    current: Option<TableReader<'a>>,
    /// For merged graphs, the tables that were read.
    finished: Vec<TableReader<'a>>,
    rows_max: usize,
}

impl<'a> Reader<'a> {
    /// `layers` are positions in the numbering.
    pub fn new(data: &'a ViewData, route: &'a Route<'a>, layers: Range<usize>) -> Reader<'a> {
        let rows_max =
            (FIRST_ROWS * route.keys.len().max(1)).min(data.snapshot.sizes().get(Size::ReadRows));
        Reader {
            data,
            route,
            tables: 2 * layers.start..2 * layers.end,
            current: None,
            finished: Vec::new(),
            rows_max,
        }
    }

    /// Reads only a part of an extent.
    fn of_extent(
        data: &'a ViewData,
        route: &'a Route<'a>,
        extent: &Extent,
    ) -> std::result::Result<Self, StorageError> {
        let open = |number: usize| {
            TableReader::open(data, route, number / 2, table_at(number, route.order))
        };
        let mut reader = Reader {
            rows_max: data.snapshot.sizes().get(Size::ReadRows),
            ..Reader::new(data, route, 0..0)
        };
        let mut rows = extent.rows.clone();
        if route.is_merged {
            reader.finished = (0..extent.table)
                .filter_map(|number| open(number).transpose())
                .collect::<std::result::Result<_, _>>()?;
            let segment = data.numbering.layers[extent.table / 2].segment();
            rows = whole_triples(segment, table_at(extent.table, route.order), rows)?;
        }
        reader.rows_max = reader.rows_max.min((rows.end - rows.start) as usize + FIRST_ROWS);
        reader.current = open(extent.table)?.map(|table| table.within(rows));
        Ok(reader)
    }

    /// The facts of a bounded number of rows, which may be none. None at the end.
    pub fn next_page(&mut self) -> std::result::Result<Option<Facts>, StorageError> {
        let mut page = Facts::default();
        let mut rows = 0;
        while rows < self.rows_max
            && let Some(mut table) = self.next_table()?
        {
            if table.is_within_key() {
                page.iter_mut().for_each(|column| column.reserve(self.rows_max + FIRST_ROWS));
            }
            let start = page[0].len();
            rows += table.read(&mut page, self.rows_max - rows)?;
            for column in &mut page {
                self.data.numbering.translate(table.position, &mut column[start..])?;
            }
            self.drop_returned(&mut page, start, &table)?;

            if rows >= self.rows_max {
                self.current = Some(table);
            } else if self.route.is_merged {
                self.finished.push(table);
            }
        }
        let sizes = self.data.snapshot.sizes();
        if !sizes.is_reached(Size::ReadRows, rows) {
            self.rows_max = sizes.get(Size::ReadRows).min(GROWTH * self.rows_max);
        }
        Ok((rows > 0).then_some(page))
    }

    fn next_table(&mut self) -> std::result::Result<Option<TableReader<'a>>, StorageError> {
        while self.current.is_none()
            && let Some(number) = self.tables.next()
        {
            self.current = TableReader::open(
                self.data,
                self.route,
                number / 2,
                table_at(number, self.route.order),
            )?;
        }
        Ok(self.current.take())
    }

    /// Drops the facts from a row on whose triples an earlier table has returned.
    fn drop_returned(
        &mut self,
        page: &mut Facts,
        start: usize,
        table: &TableReader<'_>,
    ) -> std::result::Result<(), StorageError> {
        let numbering = &self.data.numbering;
        for earlier in &mut self.finished {
            // A fact is in one table only, so the triple would have to be in two graphs.
            if page[0].len() == start
                || !earlier.may_have_named_graphs()? && !table.may_have_named_graphs()?
            {
                continue;
            }
            let end = numbering.layers[earlier.position].end();
            let mut kept = start;
            for row in start..page[0].len() {
                let triple = [0, 1, 2].map(|place| page[place][row]);
                // A term with a higher id is not in that layer.
                let has_terms = triple.iter().all(|id| *id < end);
                if !(has_terms && earlier.has_triple(&numbering.term_ids(&triple)?)?) {
                    page.iter_mut().for_each(|column| column[kept] = column[row]);
                    kept += 1;
                }
            }
            page.iter_mut().for_each(|column| column.truncate(kept));
        }
        Ok(())
    }

    /// After the last page: the facts that are in no numbered layer, by their terms.
    fn rest(mut self, ids: KeyTerms<'a>) -> BoxStream<'a, Result<FactPage>> {
        let Reader { data, route, .. } = self;
        Box::pin(try_fn_stream(move |out| async move {
            let mut found = Vec::new();
            let mut rows = 0;
            let mut last_triple = None;
            for key in keys_by_terms(route, ids)? {
                let selection = data.selection(route.order, &key[..route.length]);
                let is_numbered = |layer: &_| data.numbering.position(layer).is_some();
                for version in
                    data.checked(data.snapshot.versions_beside(is_numbered, &selection))?
                {
                    let (fact, ..) = data.checked(version)?;
                    let triple = [fact.subject, fact.predicate, fact.object];
                    let mut is_new = route.has(&fact, &key, data.range);
                    if is_new && route.is_merged {
                        is_new = last_triple.replace(triple) != Some(triple)
                            && !self.has_returned(&triple)?;
                    }
                    found.extend(is_new.then_some(fact));

                    rows += 1;
                    if rows % self.rows_max == 0 {
                        out.emit(FactPage::of(std::mem::take(&mut found))).await;
                    }
                }
            }
            out.emit(FactPage::of(found)).await;
            Ok(())
        }))
    }

    fn has_returned(&mut self, triple: &[TermId]) -> Result<bool> {
        for table in &mut self.finished {
            if self.data.checked(table.has_triple(triple))? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn keys_by_terms(route: &Route<'_>, ids: KeyTerms<'_>) -> Result<Vec<[TermId; 4]>> {
    if route.order == Order::Gspo {
        return Ok(route.graphs.ids().into_iter().map(|graph| [graph; 4]).collect());
    }
    let mut keys = vec![[TermId::DEFAULT_GRAPH; 4]; route.keys.len()];
    for column in (0..route.length).chain(route.compared) {
        for (terms, key) in keys.iter_mut().zip(&route.keys) {
            terms[column] = ids.term_id(key[column])?;
        }
    }
    Ok(keys)
}
