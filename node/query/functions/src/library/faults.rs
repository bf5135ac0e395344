//! Functions with the worst bugs that one can have, to test what such a bug costs a cluster. Only
//! tests turn on the feature `faults`.
//!
//! Each takes one argument, so that a query decides by its data whether and where the function is
//! called.

use super::plain;
use crate::Name::Iri;
use crate::budget::{Context, Error};
use crate::function::Function;
use crate::values::Cell;
use std::hint::{black_box, spin_loop};

pub static FUNCTIONS: &[Function] = &[
    plain(Iri("urn:beam:fault:abort"), 1..=1, "aborts the process", abort),
    plain(Iri("urn:beam:fault:panic"), 1..=1, "panics", panic),
    plain(Iri("urn:beam:fault:spin"), 1..=1, "computes without end, and ignores its budget", spin),
    plain(
        Iri("urn:beam:fault:allocate"),
        1..=1,
        "allocates until that fails, and ignores its budget",
        allocate,
    ),
];

fn abort<'a>(_: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    std::process::abort()
}

fn panic<'a>(_: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    panic!("the query has asked for a panic")
}

fn spin<'a>(_: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    loop {
        spin_loop();
    }
}

/// The memory is never written to, so the process reaches its limit without taking any from the
/// machine.
fn allocate<'a>(_: &[Cell<'a>], _: &dyn Context) -> Result<Cell<'a>, Error> {
    let mut blocks = Vec::new();
    loop {
        blocks.push(black_box(Vec::<u8>::with_capacity(1 << 28)));
    }
}
