//! What a load has committed: the command that undoes it, and the JSON of `beam load`.

use super::reading::Reading;
use crate::cli::database::option_in_hints;
use crate::cli::report::Report;
use anyhow::Result;
use beam_client::{LoadId, Version};
use serde_json::{Value, json};

/// What this run of a load has committed.
#[derive(Default)]
pub struct Summary {
    /// Each file with the number of its facts.
    pub files: Vec<(String, u64)>,
    /// A version that has them all. None if nothing was committed.
    pub version: Option<Version>,
}

impl Summary {
    pub fn facts(&self) -> u64 {
        self.files.iter().map(|(_, facts)| facts).sum()
    }

    /// Prints the JSON, if that is wanted.
    pub fn print(&self, report: Report, load: Option<LoadId>, reading: &Reading) -> Result<()> {
        let file = |(name, facts): &(String, u64)| json!({ "name": name, "facts": facts });
        let (skipped, list) = reading.finish_skipped()?.unzip();
        let (repaired, repaired_list) = reading.finish_repaired()?.unzip();
        report.document(json!({
            "facts": self.facts(),
            "files": Value::from_iter(self.files.iter().map(file)),
            "committed": self.version.map(|version| version.to_string()),
            "load": load.map(|load| load.to_string()),
            "revert": load.map(revert_command),
            "skipped": skipped.unwrap_or(0),
            "skipped_list": list.map(|path| path.display().to_string()),
            "repaired": repaired.unwrap_or(0),
            "repaired_list": repaired_list.map(|path| path.display().to_string()),
        }));
        Ok(())
    }
}

pub fn say_how_to_undo(load: Option<LoadId>) {
    if let Some(load) = load {
        eprintln!("to undo this load: {}", revert_command(load));
    }
}

pub fn revert_command(load: LoadId) -> String {
    format!("beam revert {load}{}", option_in_hints())
}

/// Every reader of the history sees the name, so a URL loses its password and its parameters.
pub fn name_in_history(name: &str) -> String {
    let Some((scheme, rest)) = name.split_once("://") else { return name.to_owned() };
    let rest = rest.split(['?', '#']).next().unwrap_or_default();
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    format!("{scheme}://{host}{path}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_gets_no_secret_of_a_url() {
        assert_eq!(name_in_history("https://ann:p@ss@example.org/a@b.ttl?key=1#x"), "https://example.org/a@b.ttl");
        assert_eq!(name_in_history("data/what?.ttl"), "data/what?.ttl");
    }
}
