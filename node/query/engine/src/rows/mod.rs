//! Terms as numbers, rows as columns of those numbers, and the values that they stand for.

pub mod batch;
pub mod bits;
pub mod dictionary;
pub mod ids;
pub mod keys;
pub mod slot;
pub mod terms;
pub mod values;

pub fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort_unstable();
    items.dedup();
    items
}
