//! The body of an upload in RDF4J's binary RDF, RDF Thrift or RDF/JSON. The first byte chooses the
//! format, and marked pieces are repeated. Binary RDF gets its first five bytes from the target.

#![no_main]

use beam_fuzz::Limits;
use beam_rdf::read::{Allowance, Options, PeerFormat, Quad, ReadError};
use beam_rdf::write::{BinaryRdf, RdfJson, Thrift, WriteError};
use beam_wire::Term;
use std::io::Cursor;
use std::time::Duration;

const BODY_BYTES: u64 = 256 << 10;
const PARSER_MEMORY_BYTES: u64 = 8 << 20;

/// Next to the parser, the input is held twice, and one fact is written and read again. The time is
/// that of the steps which any body may take, with coverage counters.
const LIMITS: Limits =
    Limits { time: Duration::from_secs(20), stack_bytes: 16 << 20, memory_bytes: 32 << 20 };

const HEAD: &[u8] = b"BRDF\0";

/// Marks the beginning and the end of a piece that is repeated.
const MARK: u8 = b'`';
const REPETITIONS: usize = 300;

/// A longer fact is not written again: in UTF-16, it may exceed the memory of the parser.
const REWRITTEN_BYTES_MAX: usize = 64 << 10;
/// Further facts of one input find nothing new in the writer.
const REWRITTEN_FACTS_MAX: usize = 20;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Some((choice, bytes)) = bytes.split_first() else { return };
    let format =
        [None, Some(PeerFormat::Thrift), Some(PeerFormat::RdfJson)][usize::from(choice % 3)];
    let body = [if format.is_none() { HEAD } else { &[] }, &repeated(bytes)].concat();
    LIMITS.check(|| check(format, body));
});

/// Mutations alone hardly make long strings, many references or deep nesting.
fn repeated(bytes: &[u8]) -> Vec<u8> {
    let pieces = bytes.split(|byte| *byte == MARK).zip([1, REPETITIONS].into_iter().cycle());
    pieces.map(|(piece, count)| piece.repeat(count)).collect::<Vec<_>>().concat()
}

/// All facts that are read are valid, and return unchanged through the writer. An error ends the
/// document, unless its statement can be skipped.
fn check(format: Option<PeerFormat>, body: Vec<u8>) {
    let Ok(quads) = read(format, body) else { return };
    let mut quads = quads.filter(|quad| !matches!(quad, Err(ReadError { skipped: Some(_), .. })));
    for (number, quad) in quads.by_ref().map_while(Result::ok).enumerate() {
        let mut terms = quad.fact.iter().chain(&quad.graph);
        assert_eq!(terms.try_for_each(Term::check), Ok(()), "{quad:?}");

        let bytes = beam_wire::command::Builder::bytes_of(&quad.fact, quad.graph.as_ref());
        if number < REWRITTEN_FACTS_MAX && bytes <= REWRITTEN_BYTES_MAX {
            let document = write(format, &quad).unwrap();
            let again: Vec<Quad> = read(format, document).unwrap().map(Result::unwrap).collect();
            assert!(
                again.contains(&quad) && again.iter().all(|own| *own == quad || is_link(own)),
                "{quad:?}: {again:?}"
            );
        }
    }
    assert_eq!(quads.next(), None);
}

/// The reifier of an RDF-star triple brings the link to its triple along.
fn is_link(quad: &Quad) -> bool {
    matches!(
        &quad.fact,
        [_, Term::Iri(predicate), Term::Triple(_)]
            if predicate.ends_with("#reifies")
    )
}

fn write(format: Option<PeerFormat>, Quad { fact, graph }: &Quad) -> Result<Vec<u8>, WriteError> {
    match format {
        None => {
            let mut document = BinaryRdf::start(Vec::new(), [])?;
            document.write(fact, graph.as_ref())?;
            document.finish()
        }
        Some(PeerFormat::Thrift) => {
            let mut document = Thrift(Vec::new());
            document.fact(fact, graph.as_ref())?;
            Ok(document.0)
        }
        Some(PeerFormat::RdfJson) => {
            let mut document = RdfJson::start(Vec::new());
            document.write(fact, graph.as_ref())?;
            document.finish()
        }
    }
}

fn read(
    peer_format: Option<PeerFormat>,
    body: Vec<u8>,
) -> Result<impl Iterator<Item = Result<Quad, ReadError>>, ReadError> {
    let options = Options { peer_format, keeps_labels: true, ..Options::default() };
    options.read_body(
        Cursor::new(body),
        "body",
        None,
        1,
        Allowance::new(BODY_BYTES, PARSER_MEMORY_BYTES),
    )
}
