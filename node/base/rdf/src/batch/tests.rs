use super::*;
use crate::read::Format;
use crate::read::tests::{read_tiny, tiny};
use beam_wire::command::{Command, Transact};
use beam_wire::env::Size;
use beam_wire::message::log::BODY_BYTES_MAX;
use beam_wire::{Epoch, LogIndex, Term, TransactionId};
use std::io::Cursor;

mod generated;

fn of(text: impl Into<Vec<u8>>, facts_max: usize) -> Batches {
    batches(read_tiny(Cursor::new(text.into()), "data.nt", Format::NTriples, 1).unwrap(), facts_max)
}

fn line(n: usize) -> String {
    format!("<http://a/s{n}> <http://a/p> \"{n}\" .\n")
}

fn transact(batch: Batch) -> Transact {
    batch.builder.build(
        Epoch(1),
        TransactionId { born: LogIndex(1), random: 1 },
        LogIndex(1),
        vec![],
    )
}

#[test]
fn every_fact_is_in_one_batch() {
    let text: String = (0..25).map(line).collect();
    let sizes: Vec<_> = of(text, 10).map(|batch| transact(batch.unwrap()).inserts.len()).collect();
    assert_eq!(sizes, [10, 10, 5]);
    assert_eq!(of("", 10).count(), 0);
    assert_eq!(of((0..10).map(line).collect::<String>(), 10).count(), 1);
}

#[test]
fn facts_that_a_file_repeats_are_counted_but_sent_once() {
    let batch = of(line(1).repeat(7), 10).next().unwrap().unwrap();
    assert_eq!(batch.read, 7);
    assert_eq!(transact(batch).inserts.len(), 1);
}

#[test]
fn invalid_lines_are_skipped_and_reported() {
    let text: String =
        (0..25).map(|n| if n % 10 == 7 { "oops\n".into() } else { line(n) }).collect();
    let (sender, reported) = std::sync::mpsc::channel();
    let report = move |error: &ReadError| {
        sender.send((error.line, error.skipped.clone())).map_err(io::Error::other)
    };
    let sizes: Vec<u64> =
        of(text.clone(), 10).skip_invalid(report).map(|batch| batch.unwrap().read).collect();
    assert_eq!(sizes, [9, 9, 5]);
    let skipped = Some("oops".to_owned());
    assert_eq!(
        reported.iter().collect::<Vec<_>>(),
        [(Some(8), skipped.clone()), (Some(18), skipped)]
    );
    let mut full = of(text, 10).skip_invalid(|_| Err(io::Error::other("the disk is full")));
    let error = full.next().unwrap().unwrap_err().to_string();
    assert!(error.starts_with("data.nt:8:") && error.contains("the disk is full"), "{error}");
    assert!(full.next().is_none());
}

#[test]
fn facts_of_an_earlier_load_are_recognised() {
    let text = |corrected: &str| -> String {
        (0..25).map(|n| if n == 17 { corrected.to_owned() } else { line(n) }).collect()
    };
    let FactPosition { facts, hash, sample, .. } =
        of(text("oops\n"), 10).next().unwrap().unwrap().end;
    assert_eq!((facts, &sample.fact[2]), (10, &Term::string("0")));
    let mut corrected = of(text(&line(17)), 10);
    assert_eq!(corrected.skip_to(facts, &hash), Ok(true));
    let rest: Vec<Batch> = corrected.map(|batch| batch.unwrap()).collect();
    assert_eq!(rest.iter().map(|batch| batch.read).collect::<Vec<_>>(), [10, 5]);
    let whole = of(text(&line(17)), 25).next().unwrap().unwrap();
    assert_eq!(rest.last().unwrap().end.hash, whole.end.hash, "it does not depend on the batches");
    assert_eq!(of(text("").replace("\"3\"", "\"4\""), 10).skip_to(facts, &hash), Ok(false));
    assert_eq!(of(line(0), 10).skip_to(facts, &hash), Ok(false));
}

#[test]
fn the_batch_with_the_error_is_not_returned() {
    let text: String = (0..25).map(|n| if n == 17 { "oops\n".into() } else { line(n) }).collect();
    let mut batches = of(text, 10);
    assert_eq!(batches.next().unwrap().unwrap().read, 10);
    let error = batches.next().unwrap().unwrap_err();
    assert_eq!((error.taken, error.cause.line), (10, Some(18)));
    assert!(error.to_string().starts_with("data.nt:18:"), "{error}");
    assert!(error.to_string().contains("10 facts before it were loaded"), "{error}");
    assert!(batches.next().is_none());
}

#[test]
fn large_facts_make_small_batches_that_fit_into_an_entry() {
    // Text that cannot be compressed.
    let mut seed = 1u64;
    let mut noise = || {
        let letters = (0..300_000).map(|_| {
            seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            char::from(b'#' + (seed >> 33) as u8 % 50)
        });
        letters.collect::<String>()
    };
    let text: String =
        (0..7).map(|n| format!("<http://a/s{n}> <http://a/p> \"{}\" .\n", noise())).collect();
    let batches: Vec<_> = of(text, 1000).map(|batch| batch.unwrap()).collect();
    assert_eq!(batches.iter().map(|batch| batch.read).collect::<Vec<_>>(), [3, 3, 1]);
    for batch in batches {
        let body = Command::Transact(transact(batch)).encode();
        assert!(body.len() <= BODY_BYTES_MAX);
        assert!(Command::decode(&body).is_ok());
    }
}

#[test]
fn a_fact_above_the_limit_is_invalid_like_other_lines() {
    let fact_bytes_max = tiny(Size::FileFactBytes);
    let text = format!(
        "{}<http://a/s> <http://a/p> \"{}\" .\n{}",
        line(1),
        "x".repeat(fact_bytes_max),
        line(2)
    );
    let error = of(text.clone(), 1000).next().unwrap().unwrap_err();
    assert_eq!((error.taken, error.cause.line), (0, Some(2)));
    let expected = format!("the limit is {fact_bytes_max}");
    assert!(error.cause.message.starts_with("a fact about <http://a/s> has "), "{error}");
    assert!(error.cause.message.ends_with(&expected), "{error}");
    let batches: Vec<_> =
        of(text, 1000).skip_invalid(|_| Ok(())).map(|batch| batch.unwrap().read).collect();
    assert_eq!(batches, [2]);
}
