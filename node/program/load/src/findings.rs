//! What files have apart from their facts: prefixes to keep, and things that their user should
//! know.

use crate::job::Observer;
use crate::plural::count;
use beam_client::Client;
use beam_rdf::read::Progress;
use beam_wire::settings::PREFIXES_MAX;
use indicatif::HumanBytes;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

/// A load of more files prints no line for each.
const LISTED_FILES_MAX: usize = 20;
/// A load of that many files prints so many different warnings, each for its first file.
const WARNINGS_MAX: usize = 20;
const IGNORED_KEYS_MAX: usize = 100;

/// What the files of one load had so far.
pub struct Findings {
    files: usize,
    /// The first namespace of each prefix that was not offered to the database yet.
    prefixes: BTreeMap<String, String>,
    /// The first keys of JSON-LD that were skipped.
    pub ignored_keys: BTreeSet<String>,
    warned: HashSet<String>,
    /// The files with a warning that was not printed.
    unprinted: u64,
    observer: Arc<dyn Observer>,
}

impl Findings {
    /// For a load of so many files.
    pub fn new(files: usize, observer: Arc<dyn Observer>) -> Findings {
        Findings {
            files,
            prefixes: BTreeMap::new(),
            ignored_keys: BTreeSet::new(),
            warned: HashSet::new(),
            unprinted: 0,
            observer,
        }
    }

    /// Notes a file that is loaded. `has_earlier_facts`: it has facts, even if it has added none.
    pub fn add(&mut self, name: &str, file: &Progress, facts: u64, has_earlier_facts: bool) {
        for (prefix, namespace) in file.prefixes() {
            if self.prefixes.len() < PREFIXES_MAX {
                self.prefixes.entry(prefix).or_insert(namespace);
            }
        }
        if self.ignored_keys.len() < IGNORED_KEYS_MAX {
            self.ignored_keys.extend(file.ignored_keys());
        }
        if self.lists_files() {
            self.observer.note(&format!(
                "{name}: {}, {}",
                count(facts, "fact"),
                HumanBytes(file.bytes())
            ));
        }

        let is_empty = facts == 0 && !has_earlier_facts && !file.is_only_context();
        let all = warnings(name, file)
            .into_iter()
            .chain(is_empty.then(|| format!("warning: {name} has no facts")));
        let mut has_unprinted = false;
        for warning in all {
            let is_new =
                self.warned.len() < WARNINGS_MAX && self.warned.insert(warning.replace(name, ""));
            if is_new || self.lists_files() {
                self.observer.note(&warning);
            } else {
                has_unprinted = true;
            }
        }
        self.unprinted += u64::from(has_unprinted);
    }

    fn lists_files(&self) -> bool {
        self.files <= LISTED_FILES_MAX
    }

    /// Follows the number of facts in the last line of a load.
    pub fn of_unlisted_files(&self) -> String {
        if self.lists_files() {
            String::new()
        } else {
            format!(" from {}", count(self.files as u64, "file"))
        }
    }

    /// Says how many warnings were left out.
    pub fn note_rest(&mut self) {
        if let unprinted @ 1.. = std::mem::take(&mut self.unprinted) {
            self.observer
                .note(&format!("warning: and the like for {}", count(unprinted, "other file")));
        }
    }

    /// Adds the prefixes to those of the database.
    pub async fn keep_prefixes(&mut self, client: &Client) {
        if let Err(error) = client.add_prefixes(std::mem::take(&mut self.prefixes)).await {
            self.observer.note(&format!(
                "warning: the facts are loaded, but their prefixes were not kept: {error}"
            ));
        }
    }
}

/// What a user should know about a file that is loaded.
fn warnings(name: &str, file: &Progress) -> Vec<String> {
    let others = file.other_members();
    let mut all = Vec::from_iter(
        others.names.iter().map(|member| format!("{member}: not loaded, it is no RDF file")),
    );
    if let more @ 1.. = others.count - others.names.len() as u64 {
        all.push(format!("and {more} other files of {name} are not loaded"));
    }
    if file.has_relative_iris() {
        all.push(format!(
            "{name}: relative IRIs are relative to the URL of the file; `--base IRI` changes that"
        ));
    }
    all.extend(file.warnings().iter().map(|warning| format!("warning: {name}: {warning}")));
    all
}
