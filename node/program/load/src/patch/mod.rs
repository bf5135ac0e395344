//! Applies RDF Patch.
//!
//! One file is one transaction. A directory, a log on another server, and a file that is followed
//! are *sources*: the database keeps their position, and a [`Follower`] reads on from there. A
//! [`Destination`] commits.

mod destination;
mod files;
mod follow;
mod invalid;
mod listing;
mod web;

pub use destination::{Destination, Nodes};
pub use files::{Files, name_of};
pub use follow::{AtEnd, Event, Follower, Source};
pub use web::{Feed, Log, Server, without_after};

use anyhow::Result;
use beam_client::Version;
use beam_rdf::read::patch::{Changes, Checks, PatchReader, Totals};

/// The memory for the rows of a patch. More go to a temporary file.
const MEMORY_BYTES: usize = 512 << 20;

/// Commits all blocks of a patch as one transaction. Returns none if the patch has no changes.
pub async fn apply(
    reader: PatchReader,
    checks: Checks,
    destination: &dyn Destination,
) -> Result<Option<(Version, Totals)>> {
    let mut changes = Changes::new(MEMORY_BYTES);
    reader.with_checks(checks).read_all(&mut changes).map_err(invalid::refused)?;

    let totals = changes.totals();
    if totals.rows() == 0 && changes.prefixes.is_empty() {
        return Ok(None);
    }
    Ok(Some((destination.commit(changes).await?, totals)))
}
