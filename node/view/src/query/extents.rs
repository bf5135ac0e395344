//! Finds the rows of a large scan in each table, so that several threads can read parts of it.

use super::objects::local_ids;
use super::route::Route;
use super::table::local_keys;
use super::{Result, ViewData, value_orders};
use beam_engine::{Extent, Id, KeyTerms, Read};
use beam_segments::{Order, Segment, Table};
use beam_store::{StorageError, facts_at};
use std::ops::Range;
use std::sync::Arc;

/// A scan with more ranges of objects mostly skips, and each range would be a morsel of a few rows.
const RANGES_MAX: usize = 32;

/// The table with a number. Each layer has a live one and a past one.
pub fn table_at(number: usize, order: Order) -> Table {
    [Table::Live, Table::Past][number % 2](order)
}

/// See [`Data::extents`](beam_engine::Data::extents).
pub async fn find(data: &ViewData, ids: KeyTerms<'_>, mut read: Read) -> Result<Option<Vec<Extent>>> {
    if data.numbering.has_rest || data.centres().is_some() || read.by_object {
        return Ok(None);
    }
    value_orders::narrow(data, ids, &mut read).await?;
    let (route, None) = Route::of(data, ids, &read)? else { return Ok(None) };
    let has_few_ranges = route.objects.as_ref().is_none_or(|all| route.length == 1 && all.iter().count() <= RANGES_MAX);
    if route.order == Order::Gspo || route.keys.len() != 1 || !has_few_ranges {
        return Ok(None);
    }
    data.checked(of_route(data, &route)).map(Some)
}

fn of_route(data: &ViewData, route: &Route<'_>) -> std::result::Result<Vec<Extent>, StorageError> {
    let mut extents = Vec::new();
    for (position, layer) in data.numbering.layers.iter().enumerate() {
        let segment = layer.segment();
        let Some(key) = local_keys(data, route, position)?.pop() else { continue };
        let bounds = bounds(segment, route, key)?;
        for number in [2 * position, 2 * position + 1] {
            let table = table_at(number, route.order);
            if !segment.lifetimes(table).overlap(&facts_at(data.at.index)) {
                continue;
            }
            for Range { start, end } in &bounds {
                let rows = segment.position_of(table, *start)?..segment.position_of(table, *end)?;
                extents.extend((!rows.is_empty()).then_some(Extent { table: number, rows }));
            }
        }
    }
    Ok(extents)
}

/// The rows of a route in one segment, given its key as local ids.
fn bounds(
    segment: &Segment,
    route: &Route<'_>,
    key: [Id; 4],
) -> std::result::Result<Vec<Range<[Id; 4]>>, StorageError> {
    let Some(objects) = &route.objects else {
        // No row has the highest id.
        let filled = |rest| std::array::from_fn(|column| if column < route.length { key[column] } else { rest });
        return Ok(std::iter::once(filled(0)..filled(Id::MAX)).collect());
    };
    let of_objects = |ids: Range<Id>| [key[0], ids.start, 0, 0]..[key[0], ids.end, 0, 0];
    let ranges = objects.iter().map(|range| local_ids(segment, range)).collect::<std::result::Result<Vec<_>, _>>()?;
    Ok(ranges.into_iter().filter(|ids| !ids.is_empty()).map(of_objects).collect())
}

/// Moves both ends of some rows to where their triples begin. A triple of several graphs is then in only one part of an extent.
pub fn whole_triples(
    segment: &Arc<Segment>,
    table: Table,
    rows: Range<u64>,
) -> std::result::Result<Range<u64>, StorageError> {
    let aligned = |position| match segment.row_at(table, position)? {
        Some([a, b, c, _]) => segment.position_of(table, [a, b, c, 0]),
        None => Ok(position),
    };
    Ok(aligned(rows.start)?..aligned(rows.end)?)
}
