//! Finds the part of a file that an interrupted load has left, for a load that does not resume it.
//!
//! The blank nodes of a file are named by its whole content. So once the file is corrected, another
//! command would load the nodes of that part a second time.

use crate::job::{Job, Mode, Start};
use crate::record::{Record, RecordFile};
use anyhow::{Result, bail};
use beam_rdf::read::file_name;

/// Asks whether the database has the stored blank node that is bound to `node`.
pub const HAS_NODE: &str = "ASK { { ?node ?p ?o } UNION { ?s ?p ?node } \
                            UNION { GRAPH ?g { { ?node ?p ?o } UNION { ?s ?p ?node } } } }";

/// Fails if the database has blank nodes of an earlier state of a file. `has_node` runs
/// [`HAS_NODE`] for a label. The load takes care of the record that it has `resumed` by itself.
pub async fn check(
    job: &Job,
    resumed: Option<&RecordFile>,
    has_node: impl AsyncFn(String) -> Result<bool>,
) -> Result<()> {
    let Job { files, reading, settings, .. } = job;
    if settings.start == Start::Restart || settings.mode != Mode::Add || reading.has_new_nodes {
        return Ok(());
    }
    let others = RecordFile::all().filter(|file| Some(file) != resumed);
    // A record that cannot be read is reported by its own command.
    for Record { begun, load, .. } in others.filter_map(|file| file.read().ok()?) {
        let Some((begun, load)) = begun.zip(load) else { continue };
        let Some(path) = files.iter().find(|path| begun.has_become(path)) else { continue };
        if has_node(begun.node).await? {
            bail!(
                "{} has changed since {load} was interrupted in it, so its blank nodes would be \
                 there twice. Run the interrupted command again, or `beam revert {load}` first. To \
                 load it beside the old part, add --restart",
                file_name(path)
            );
        }
    }
    Ok(())
}
