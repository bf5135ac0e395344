//! Terms, facts and updates for tests to write.

use beam_client::Builder;
use beam_wire::Term;
use beam_wire::term::XSD;
use std::fmt::Display;

/// The IRI with this text.
pub fn iri(text: impl Into<String>) -> Term {
    Term::Iri(text.into())
}

/// The IRI `urn:NAME`.
pub fn urn(name: impl Display) -> Term {
    iri(format!("urn:{name}"))
}

/// A literal of the datatype `xsd:integer`.
pub fn integer(number: impl Display) -> Term {
    Term::Literal { lexical: number.to_string(), datatype: format!("{XSD}integer") }
}

/// A write that inserts one fact into the default graph. Panics if the fact is invalid.
pub fn inserting(fact: [Term; 3]) -> Builder {
    let mut facts = Builder::new();
    facts.insert(fact, None).expect("the fact is valid");
    facts
}

/// An update that sets `<urn:counter>` to a number, and adds a fact about `<urn:thing:NUMBER>`. A
/// series of them creates history, and terms that are stored in the dictionary.
pub fn numbered_update(number: usize) -> String {
    format!(
        "DELETE {{ <urn:counter> <urn:is> ?n }} INSERT {{ <urn:counter> <urn:is> {number} . \
         <urn:thing:{number}> <urn:says> \"a text that is too long to lie in an id, number \
         {number}\" }} WHERE {{ OPTIONAL {{ <urn:counter> <urn:is> ?n }} }}"
    )
}

/// A text of random letters and digits, which hardly compresses. The same seed gives the same text.
pub fn noise(seed: u64, bytes: usize) -> String {
    const LETTERS: &[u8; 62] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
    // Knuth's linear congruential generator, whose upper bits are good enough.
    const FACTOR: u64 = 6_364_136_223_846_793_005;
    const INCREMENT: u64 = 1_442_695_040_888_963_407;

    // This crate is not optimised, and iterators would take many times as long.
    let mut state = seed.wrapping_mul(FACTOR).wrapping_add(INCREMENT);
    let mut text = vec![0; bytes].into_boxed_slice();
    let mut at = 0;
    while at < bytes {
        state = state.wrapping_mul(FACTOR).wrapping_add(INCREMENT);
        text[at] = LETTERS[(state >> 40) as usize % 62];
        at += 1;
    }
    String::from_utf8(text.into()).expect("the letters are ASCII")
}
