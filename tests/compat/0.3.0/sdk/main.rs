//! The Rust code of the docs of 0.3.0, as one program. Its first argument names the part to run
//! against the cluster in the current directory.
//!
//! The examples are those of the release. Only their `main` has become public.

mod examples {
    pub mod deadlines_and_errors;
    pub mod load_many;
    pub mod read_your_write;
    pub mod stream_large;
    pub mod transfer;
    pub mod watch_changes;
}
#[expect(dead_code, reason = "these calls only have to compile")]
mod names;
mod snippets;

use examples::*;
use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    match std::env::args().nth(1).as_deref() {
        Some("deadlines_and_errors") => deadlines_and_errors::main(),
        Some("load_many") => load_many::main(),
        Some("read_your_write") => read_your_write::main(),
        Some("snippets") => snippets::main(),
        Some("stream_large") => stream_large::main(),
        Some("transfer") => transfer::main(),
        Some("watch_changes") => watch_changes::main(),
        other => Err(format!("{other:?} is no part of this program").into()),
    }
}
