//! Decodes entries on idle cores, a few ahead of the one that is judged.

use crate::verdicts::Decoded;
use beam_store::Store;
use beam_wire::env::Size;
use beam_wire::message::log::Entry;

/// The entries of a round, for each core. They should still be in the caches of the processor when
/// they are judged. [`Size::RunBytes`] bounds their memory, as it does for the transactions that
/// are committed.
const ENTRIES_PER_CORE: usize = 4;

/// Each entry, with its command if that was worth decoding ahead.
pub(super) fn decode_ahead<'a>(
    store: &'a Store,
    entries: &'a [Entry],
) -> impl Iterator<Item = (&'a Entry, Option<Decoded>)> {
    let large_body = |entry: &'a Entry| match entry {
        // A byte takes about as long as a row of a query.
        Entry::Data { body, .. } if store.sizes().is_reached(Size::BatchRows, body.len()) => {
            Some(&body[..])
        }
        _ => None,
    };
    entries.chunks(ENTRIES_PER_CORE * store.cores().count()).flat_map(move |round| {
        let mut decoded =
            store.cores().map(round.iter().filter_map(large_body), Decoded::of).into_iter();
        round
            .iter()
            .map(move |entry| (entry, large_body(entry).and_then(|_| decoded.next().flatten())))
    })
}
