//! What `beam patch` does with an invalid row: it stops, or with `--skip-invalid` reports the row
//! and goes on.

use crate::output::logging::note;
use beam_load::list::List;
use beam_rdf::read::patch::{Checks, Skip};
use beam_rdf::read::{OddTerms, ReadError, Repairs};
use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};

/// The checks of all readers. With a list for them, they skip invalid rows.
pub fn checks(skipped: Option<List>, odd_terms: OddTerms, repaired: List) -> Checks {
    let repair = reporter(repaired, "repair is");
    let skip = skipped.map(|list| reporter(list, "row is skipped, and"));
    Checks {
        graph: Some(check_graph),
        skip,
        odd_terms,
        repairs: Repairs::new(move |error| repair(error)),
        ..Checks::default()
    }
}

fn check_graph(iri: &str) -> Result<(), String> {
    beam_engine::check_written_graph(iri).map_err(|error| error.to_string())
}

/// A follower reads a block again until it is complete and committed, but reports each row once.
/// `what` says what is listed.
fn reporter(list: List, what: &'static str) -> Skip {
    let reported = Mutex::new(HashSet::new());
    Arc::new(move |error: &ReadError| {
        let hash = blake3::hash(format!("{error:?}").as_bytes());
        if !reported.lock().unwrap_or_else(PoisonError::into_inner).insert(hash) {
            return Ok(());
        }
        list.add(error)?;
        if let Some((_, path)) = list.finish()? {
            note(format_args!("warning: {error}. The {what} listed in {}", path.display()));
        }
        Ok(())
    })
}
