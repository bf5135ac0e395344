//! Sorts the numbers and times of a predicate that are not in canonical form, once for each
//! segment. The orders stay in its cache.

use super::objects::local_ids;
use super::{Result, ViewData};
use beam_engine::{Id, IdRange, IdRanges, KeyTerms, Read, ValueOrder, digest};
use beam_segments::{Order, Segment, Table};
use beam_store::StorageError;
use beam_wire::{Space, TermId};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

/// Each listed object is searched in the dictionary without a pause, and costs a page of rows. More
/// are found by a scan.
const LISTED_MAX: usize = 16_384;
const LISTED_ONE_IN: usize = 4;
/// Parsing so many literals takes about a millisecond.
const PAUSE_OBJECTS: usize = 2048;

/// Leaves only those hashed values among the wanted objects of a read that can match.
pub async fn narrow(data: &ViewData, ids: KeyTerms<'_>, read: &mut Read) -> Result<()> {
    let (Some(wanted), [false, true, false], [key]) = (&read.objects, read.given, &read.keys[..])
    else {
        return Ok(());
    };
    let predicate = ids.term_id(key[1])?;
    let mut narrowed = Vec::new();
    for range in wanted.iter() {
        let orders =
            if range.is_of_hashed_values() { all(data, predicate, range).await? } else { None };
        narrowed.extend(
            orders.and_then(|orders| listed(&orders, wanted)).unwrap_or_else(|| vec![range]),
        );
    }
    read.objects = Some(narrowed.into_iter().collect());
    Ok(())
}

fn listed(orders: &[Arc<ValueOrder>], wanted: &IdRanges) -> Option<Vec<IdRange>> {
    let max = LISTED_MAX.min(orders.iter().map(|order| order.len()).sum::<usize>() / LISTED_ONE_IN);
    let candidates = orders.iter().flat_map(|order| order.candidates(wanted));
    Some(Vec::from_iter(candidates.take(max + 1).map(IdRange::only)))
        .filter(|listed| listed.len() <= max)
}

/// See [`Data::value_orders`](beam_engine::Data::value_orders).
pub async fn all(
    data: &ViewData,
    predicate: TermId,
    hashes: IdRange,
) -> Result<Option<Vec<Arc<ValueOrder>>>> {
    if data.space == Some(Space::Object) {
        return Ok(None);
    }
    let mut orders = Vec::new();
    for segment in Vec::from_iter(data.snapshot.segments()) {
        let objects = data.checked(local_ids(segment, hashes))?;
        if !objects.is_empty()
            && let Some(predicate) = data.checked(segment.local_id(&predicate))?
        {
            orders.push(data.checked(of_segment(segment, predicate, objects).await)?);
        }
    }
    Ok(orders.into_iter().collect())
}

/// Returns the order of a predicate's values in a segment, or none if it might not fit into the
/// cache.
async fn of_segment(
    segment: &Arc<Segment>,
    predicate: Id,
    objects: Range<Id>,
) -> std::result::Result<Option<Arc<ValueOrder>>, StorageError> {
    let key = u128::from(predicate) << Id::BITS | u128::from(objects.start);
    if let Some(order) = segment.derived(key) {
        return Ok(Some(order));
    }
    let tables = [Table::Live(Order::Posg), Table::Past(Order::Posg)];
    let position =
        |table, object| segment.position_before(table, [predicate, object, 0, 0]) as usize;
    let rows: usize = tables
        .iter()
        .map(|table| position(*table, objects.end) - position(*table, objects.start))
        .sum();
    if rows.min(objects.len()) * ValueOrder::OBJECT_BYTES > segment.derived_bytes_max() {
        return Ok(None);
    }
    let mut locals = Vec::new();
    for table in tables {
        let mut blocks = segment.blocks(table, &[predicate]);
        blocks.skip_to([predicate, objects.start, 0, 0]);
        while let Some(block) = blocks.read()?.filter(|block| block.row(0)[1] < objects.end) {
            let distinct = block.ids[1].chunk_by(|a, b| a == b).map(|same| same[0] as Id);
            locals.extend(distinct.filter(|object| objects.contains(object)));
        }
    }
    locals.sort();
    locals.dedup();
    let mut digested = Vec::with_capacity(locals.len());
    for locals in locals.chunks(PAUSE_OBJECTS) {
        let mut digests = vec![None; locals.len()];
        segment.terms_at(locals, &mut |i, text| {
            digests[i] = digest(text);
            ControlFlow::Continue(())
        })?;
        digested.extend(segment.term_ids(locals)?.into_iter().zip(digests));
        tokio::task::yield_now().await;
    }
    let order = Arc::new(ValueOrder::new(digested));
    segment.keep_derived(key, order.clone(), order.len() * ValueOrder::OBJECT_BYTES);
    Ok(Some(order))
}
