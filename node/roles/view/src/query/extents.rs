//! Finds the rows of a large scan in each table, so that several threads can read parts of it.

use super::objects::local_ids;
use super::route::Route;
use super::table::local_keys;
use super::{Result, ViewData, value_orders};
use beam_engine::{Extent, Id, IdRange, IdRanges, KeyTerms, Read};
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
pub async fn find(
    data: &ViewData,
    ids: KeyTerms<'_>,
    mut read: Read,
    within: Option<(usize, IdRange)>,
) -> Result<Option<Vec<Extent>>> {
    if data.numbering.has_rest || data.centres().is_some() || read.by_object {
        return Ok(None);
    }
    value_orders::narrow(data, ids, &mut read).await?;
    let (mut route, None) = Route::of(data, ids, &read)? else { return Ok(None) };
    let has_few_ranges = route
        .objects
        .as_ref()
        .is_none_or(|all| route.length == 1 && all.iter().count() <= RANGES_MAX);
    if route.order == Order::Gspo || route.keys.len() != 1 || !has_few_ranges {
        return Ok(None);
    }

    // The rows of a key ascend by the column after it, so a range of that column is a range of
    // rows.
    let next_position = route.order.permute([0, 1, 2, 3]).get(route.length).copied();
    let within = within
        .filter(|(position, _)| Some(*position) == next_position)
        .map(|(_, terms)| IdRanges::from_iter([terms]));
    let next = match (route.objects.take(), within) {
        (Some(objects), Some(within)) => Some(objects.intersection(&within)),
        (objects, within) => objects.or(within),
    };
    data.checked(of_route(data, &route, next.as_ref())).map(Some)
}

fn of_route(
    data: &ViewData,
    route: &Route<'_>,
    next: Option<&IdRanges>,
) -> std::result::Result<Vec<Extent>, StorageError> {
    let mut extents = Vec::new();
    for (position, layer) in data.numbering.layers.iter().enumerate() {
        let segment = layer.segment();
        let Some(key) = local_keys(data, route, position)?.pop() else { continue };
        let bounds = bounds(segment, &key[..route.length], next)?;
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

/// The rows of one segment that begin with a key of local ids, and whose next column has a term of
/// some ranges.
fn bounds(
    segment: &Segment,
    key: &[Id],
    next: Option<&IdRanges>,
) -> std::result::Result<Vec<Range<[Id; 4]>>, StorageError> {
    let row = |next: Id, rest: Id| {
        let mut ids = key.iter().copied().chain([next]);
        std::array::from_fn(|_| ids.next().unwrap_or(rest))
    };
    // No row has the highest id.
    let Some(next) = next else {
        return Ok(std::iter::once(row(0, 0)..row(Id::MAX, Id::MAX)).collect());
    };
    let ranges = next
        .iter()
        .map(|range| local_ids(segment, range))
        .collect::<std::result::Result<Vec<_>, _>>()?;
    Ok(ranges
        .into_iter()
        .filter(|ids| !ids.is_empty())
        .map(|ids| row(ids.start, 0)..row(ids.end, 0))
        .collect())
}

/// Moves both ends of some rows to where their triples begin. A triple of several graphs is then in
/// only one part of an extent.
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
