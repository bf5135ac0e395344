//! The body of an upload, in any format. The first byte chooses the format, and the length whether
//! terms are repaired and Turtle is RDF-star. Unless that byte is a digit, marked pieces are
//! repeated.

#![no_main]

use beam_engine::STACK_BYTES;
use beam_fuzz::Limits;
use beam_rdf::read::{Allowance, Format, OddTerms, Options};
use std::io::Cursor;
use std::time::Duration;

const BODY_BYTES: u64 = 256 << 10;
const PARSER_MEMORY_BYTES: u64 = 8 << 20;

/// Next to the parser, a decompressor may have 16 MiB, and the text passes through buffers. The
/// time is that of the steps which any text may take, with coverage counters.
const LIMITS: Limits =
    Limits { time: Duration::from_secs(20), stack_bytes: STACK_BYTES, memory_bytes: 32 << 20 };

/// In the order of the digits `0` to `5`, and of the letters `x` to `}`.
const FORMATS: [Format; 6] = [
    Format::NTriples,
    Format::NQuads,
    Format::Turtle,
    Format::TriG,
    Format::RdfXml,
    Format::JsonLd,
];

/// Marks the beginning and the end of a piece that is repeated.
const MARK: u8 = b'`';
const REPETITIONS: usize = 300;

/// A load with `--skip-invalid` goes on after errors. More of them find nothing new.
const ERRORS_MAX: usize = 10;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Some((choice, text)) = bytes.split_first() {
        let text = if choice.is_ascii_digit() { text.to_vec() } else { repeated(text) };
        LIMITS.check(|| read(text, FORMATS[usize::from(*choice) % FORMATS.len()]));
    }
});

/// Mutations alone hardly make long names, long lists or deep nesting.
fn repeated(text: &[u8]) -> Vec<u8> {
    let pieces = text.split(|byte| *byte == MARK).zip([1, REPETITIONS].into_iter().cycle());
    pieces.map(|(piece, count)| piece.repeat(count)).collect::<Vec<_>>().concat()
}

/// All facts that are read are valid.
fn read(text: Vec<u8>, format: Format) {
    let odd_terms = if text.len().is_multiple_of(2) { OddTerms::Refuse } else { OddTerms::Repair };
    let (base, is_rdf_star) = (Some("http://example.org/a/b".into()), text.len().is_multiple_of(3));
    let options = Options { base, odd_terms, is_rdf_star, ..Options::default() };
    let allowance = Allowance::new(BODY_BYTES, PARSER_MEMORY_BYTES);
    let Ok(quads) = options.read_body(Cursor::new(text), "body", format, 1, allowance) else {
        return;
    };
    let mut errors = 0;
    for quad in quads {
        match quad {
            Ok(quad) => {
                let mut terms = quad.fact.iter().chain(&quad.graph);
                assert_eq!(terms.try_for_each(beam_wire::Term::check), Ok(()), "{quad:?}");
            }
            Err(_) if errors == ERRORS_MAX => return,
            Err(_) => errors += 1,
        }
    }
}
