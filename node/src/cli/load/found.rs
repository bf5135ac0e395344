//! What a file has apart from its facts: prefixes to keep, and things that its user should know.

use crate::cli::logging::note;
use beam_client::Client;
use beam_rdf::read::Progress;
use std::collections::HashSet;

/// What the files of one load had so far.
#[derive(Default)]
pub struct Found {
    /// The names of the prefixes that were offered to the database. Most files of a directory have the same ones.
    offered: HashSet<String>,
}

impl Found {
    /// Keeps the prefixes of a file that is loaded, and prints its warnings.
    pub async fn report(&mut self, client: &Client, name: &str, file: &Progress) {
        warn(name, file);
        let mut prefixes = file.prefixes();
        prefixes.retain(|(prefix, _)| self.offered.insert(prefix.clone()));
        if let Err(error) = client.add_prefixes(prefixes).await {
            note(format_args!("warning: the facts of {name} are loaded, but its prefixes were not kept: {error}"));
        }
    }
}

/// Prints what a user should know about a file that is loaded.
pub fn warn(name: &str, file: &Progress) {
    let others = file.other_members();
    others.names.iter().for_each(|member| note(format_args!("{member}: not loaded, it is no RDF file")));
    if let more @ 1.. = others.count - others.names.len() as u64 {
        note(format_args!("and {more} other files of {name} are not loaded"));
    }
    if file.has_relative_iris() {
        note(format_args!(
            "{name}: relative IRIs are relative to the URL of the file; `beam load --base IRI` changes that"
        ));
    }
    let keys: Vec<String> = file.ignored_keys().iter().map(|key| format!("{key:?}")).collect();
    if !keys.is_empty() {
        note(format_args!(
            "warning: {name}: keys and names that have no meaning in this JSON-LD were skipped with their values: {}",
            keys.join(", ")
        ));
    }
}
