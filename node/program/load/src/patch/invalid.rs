//! The errors of invalid patches.

use anyhow::anyhow;
use beam_rdf::read::ReadError;

/// The error of a patch that stops a follower.
pub fn broken(error: ReadError) -> anyhow::Error {
    let advice = "stop its writer, correct it, and run the same command again";
    anyhow!("{error}. Nothing of this patch was applied: {advice}{}", how_to_skip(&error))
}

/// The error of a single patch.
pub fn refused(error: ReadError) -> anyhow::Error {
    anyhow!("nothing was changed: {error}{}", how_to_skip(&error))
}

fn how_to_skip(error: &ReadError) -> &'static str {
    if error.skipped.is_some() { ". To go on without invalid rows, add --skip-invalid" } else { "" }
}
