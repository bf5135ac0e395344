//! Which chunks and bases make up a timeline.

use super::*;
use crate::continuous::names::{BASES, Link};

/// Chunks as (epoch, first, last), and bases as (epoch, the index after which it needs the log, its
/// index).
fn catalog(chunks: &[(u64, u64, u64)], bases: &[(u64, u64, u64)]) -> Catalog {
    let chunk = |&(epoch, first, last): &(u64, u64, u64)| {
        (
            ChunkName {
                epoch: Epoch(epoch),
                last: LogIndex(last),
                first: LogIndex(first),
                time: None,
                id: 0,
                link: None,
            },
            1,
        )
    };
    let base = |&(epoch, after, index): &(u64, u64, u64)| {
        let version = Version { epoch: Epoch(epoch), index: LogIndex(index) };
        BaseName { time: Timestamp(index), version, after: LogIndex(after), has_times: true, id: 0 }
    };
    Catalog {
        chunks: chunks.iter().map(chunk).collect(),
        bases: bases.iter().map(base).collect(),
        ..Catalog::default()
    }
}

/// Each run as its spans, and the indexes of its bases.
fn runs(catalog: &Catalog, epochs: &[EpochStart]) -> Vec<String> {
    let run = |run: &Run| {
        let spans = run
            .spans
            .iter()
            .map(|span| format!("{}:{}-{}", span.chunk.epoch, span.first, span.last));
        spans
            .chain(run.bases.iter().map(|base| format!("@{}", base.version.index)))
            .collect::<Vec<_>>()
            .join(" ")
    };
    catalog.timeline(epochs).runs.iter().map(run).collect()
}

#[test]
fn overlapping_chunks_form_one_run_and_a_gap_begins_another() {
    let chunks = [
        (1, 1, 4),
        (1, 5, 6),
        (1, 7, 9),
        (1, 1, 9),
        (1, 8, 12),
        (1, 10, 11),
        (1, 20, 25),
        (1, 21, 22),
    ];
    // The second base lacks entry 19, and the last one is beyond the entries.
    let catalog = catalog(&chunks, &[(1, 0, 3), (1, 18, 21), (1, 19, 22), (1, 24, 26)]);
    assert_eq!(runs(&catalog, &[]), ["1:1-7 1:8-12 @3", "1:20-25 @22"]);
}

#[test]
fn an_epoch_has_only_what_it_has_kept_of_earlier_ones() {
    let catalog = catalog(
        &[(1, 1, 10), (1, 11, 20), (7, 16, 30), (9, 6, 8)],
        &[(1, 2, 4), (1, 12, 18), (7, 20, 22)],
    );
    let start = |epoch, kept| EpochStart { epoch: Epoch(epoch), kept: LogIndex(kept) };
    assert_eq!(runs(&catalog, &[]), ["1:1-10 1:11-20 @4 @18"]);
    assert_eq!(runs(&catalog, &[start(7, 15)]), ["1:1-10 1:11-15 7:16-30 @4 @22"]);
    assert_eq!(runs(&catalog, &[start(9, 5)]), ["1:1-5 9:6-8 @4"]);
}

/// Adds a chunk of epoch 1, with its claim, its entries and the marks around them.
fn add(
    catalog: &mut Catalog,
    claim: u64,
    [first, last]: [u64; 2],
    [before, after]: [u64; 2],
) -> ChunkName {
    let link = Some(Link {
        earliest: Timestamp(0),
        claim,
        keys: 0,
        before: EntryHash(before),
        after: EntryHash(after),
    });
    let chunk = ChunkName {
        epoch: Epoch(1),
        last: LogIndex(last),
        first: LogIndex(first),
        time: None,
        id: 0,
        link,
    };
    catalog.chunks.insert(chunk, 1);
    chunk
}

#[test]
fn a_chunk_that_was_outbid_is_in_no_timeline() {
    let mut catalog = Catalog::default();
    add(&mut catalog, 1, [1, 4], [0, 40]);
    add(&mut catalog, 1, [5, 7], [40, 71]);
    let replacing = add(&mut catalog, 2, [5, 5], [40, 52]);
    assert_eq!(runs(&catalog, &[]), ["1:1-4 1:5-5"]);
    assert_eq!(catalog.timeline(&[]).runs[0].spans[1].chunk, replacing);

    let lost = add(&mut catalog, 2, [6, 7], [52, 72]);
    add(&mut catalog, 2, [8, 9], [72, 92]);
    assert_eq!(runs(&catalog, &[]), ["1:1-4 1:5-5 1:6-7 1:8-9"]);
    catalog.chunks.remove(&lost);
    assert_eq!(runs(&catalog, &[]), ["1:1-4 1:5-5", "1:8-9"]);
}

#[test]
fn a_writer_of_format_1_extends_a_claimed_backup_and_its_clones_leave_a_gap() {
    let mut catalog = catalog(&[(1, 5, 6), (1, 7, 8)], &[]);
    let disputed = *catalog.chunks.keys().next().unwrap();
    add(&mut catalog, 3, [1, 4], [0, 40]);
    assert_eq!(runs(&catalog, &[]), ["1:1-4 1:5-6 1:7-8"]);
    catalog.chunks.insert(ChunkName { time: Some(Timestamp(9)), ..disputed }, 1);
    assert_eq!(runs(&catalog, &[]), ["1:1-4", "1:7-8"]);
}

/// These names are in buckets.
#[test]
fn names_are_stable() {
    let catalog = catalog(&[(7, 16, 30)], &[(7, 20, 22)]);
    let (chunk, base) = (*catalog.chunks.keys().next().unwrap(), catalog.bases[0]);
    assert_eq!(
        (chunk.object(), base.object()),
        ("log/7/00000000000000000030-16-0-0".into(), "bases/7-22-20-1-22-0".into())
    );
    assert_eq!(
        (ChunkName::parse(&chunk.object()), BaseName::parse(&base.object(), BASES)),
        (Some(chunk), Some(base))
    );
    let linked = add(&mut Catalog::default(), 3, [1, 4], [5, 6]);
    assert_eq!(ChunkName::parse("log/1/00000000000000000004-1-0-0-0-3-0-5-6"), Some(linked));
    let heartbeat =
        HeartbeatName::parse("owner/00000000000000000003-0000000002-7-22-6-8-9").unwrap();
    assert_eq!(
        (heartbeat.claim, heartbeat.version, heartbeat.mark, heartbeat.writer),
        (3, base.version, EntryHash(6), 8)
    );
    for other in [
        "log/7/30-16-0-0",
        "log/7/00000000000000000015-16-0-0",
        "log/notes.txt",
        "log/7/00000000000000000030-16-0-0#1",
    ] {
        assert_eq!(ChunkName::parse(other), None, "{other}");
    }
}
