//! RDF Patch, as the body of a request and as a file that grows.

#![no_main]

use beam_fuzz::Limits;
use beam_rdf::read::patch::{Block, Changes, Checks, PatchReader, RowBoundary};
use beam_rdf::read::{Allowance, OddTerms};
use beam_rdf::write::patch::PatchWriter;
use beam_wire::Term;
use beam_wire::message::api::FactChange;
use std::io::Cursor;
use std::time::Duration;

const BODY_BYTES: u64 = 256 << 10;
const MEMORY_BYTES: usize = 8 << 20;

/// Next to the rows, a decompressor may have 16 MiB. The stack is the default of a thread.
const LIMITS: Limits =
    Limits { time: Duration::from_secs(10), stack_bytes: 2 << 20, memory_bytes: 96 << 20 };

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| LIMITS.check(|| check(bytes)));

fn check(text: &[u8]) {
    let mut changes = Changes::new(MEMORY_BYTES);
    let allowance = Allowance::new(BODY_BYTES, MEMORY_BYTES as u64);
    let reader = PatchReader::of_body(Cursor::new(text.to_vec()), "body", None, allowance);
    let is_valid = reader.and_then(|mut reader| reader.read_all(&mut changes)).is_ok();

    let rows = net(changes);
    for row in &rows {
        assert_eq!(row.fact.iter().chain(&row.graph).try_for_each(Term::check), Ok(()), "{row:?}");
    }
    what_is_written_is_read_again(&rows);
    if is_valid && text.ends_with(b"\n") && beam_rdf::read::patch::is_plain(text) {
        assert_eq!(read_while_growing(text), rows);
    }
}

fn net(changes: Changes) -> Vec<FactChange> {
    changes.net().unwrap().map(Result::unwrap).collect()
}

fn what_is_written_is_read_again(rows: &[FactChange]) {
    let mut patch = PatchWriter::default();
    patch.begin();
    rows.iter().for_each(|row| patch.row(row));
    patch.commit();

    let mut changes = Changes::new(MEMORY_BYTES);
    let checks = Checks { odd_terms: OddTerms::Keep, ..Checks::default() };
    let reader = PatchReader::resume(Cursor::new(patch.text), "written", RowBoundary::default());
    reader.with_checks(checks).read_all(&mut changes).unwrap();
    assert_eq!(net(changes), rows);
}

/// Reads the first half of a valid patch as a file that is being written, and then goes on as a
/// follower does.
fn read_while_growing(text: &[u8]) -> Vec<FactChange> {
    let part = |from: u64, to: usize| Cursor::new(text[from as usize..to].to_vec());
    let mut changes = Changes::new(MEMORY_BYTES);
    let mut half =
        PatchReader::resume(part(0, text.len() / 2), "half", RowBoundary::default()).growing();
    while half.read_block(&mut changes).unwrap() == Block::Complete {}

    let mark = half.mark();
    let mut rest =
        PatchReader::resume(part(mark.bytes, text.len()), "rest", mark).with_prefixes_of(half);
    rest.read_rest(&mut changes).unwrap();
    net(changes)
}
