//! Where a change stream begins, and which changes it has.

use beam_wire::message::log::Place;
use beam_wire::message::scope::GraphSet;
use beam_wire::settings::{SETTINGS_GRAPH, SHAPES_GRAPH};
use beam_wire::time::When;
use beam_wire::{Term, TermId, Version};
use std::str::FromStr;

/// Where a [`ChangeStream`](super::ChangeStream) begins. It parses from `start`, the text of a
/// [`Place`], or that of a [`When`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum After {
    /// The first change set inserts all facts of the latest version.
    Start,
    /// After a place that a stream has returned.
    Place(Place),
    /// After a version or a time. Unlike a place, a version does not notice that the database was
    /// replaced by another.
    Version(When),
}

impl FromStr for After {
    type Err = String;

    fn from_str(text: &str) -> Result<After, String> {
        if text == "start" {
            return Ok(After::Start);
        }
        if text.contains('_') {
            return text.parse().map(After::Place);
        }
        text.parse().map(After::Version).map_err(|_| {
            let beginning: String = text.chars().take(200).collect();
            format!(
                "expected start, a place that the change feed has returned, latest, a version \
                 such as 1.4711, or a time such as 2026-12-26T14:05Z or -10m, not {beginning:?}"
            )
        })
    }
}

/// Which changes a [`ChangeStream`](super::ChangeStream) has. By default, it has those of a
/// [`Watch`](super::Watch).
#[derive(Clone, Debug, Default)]
pub struct FeedOptions {
    pub(super) graphs: Option<GraphSet>,
    pub(super) only_data: bool,
    pub(super) combines: bool,
    pub(super) reports_at: Option<Version>,
}

impl FeedOptions {
    /// Only the changes of these graphs. The api node drops all others.
    pub fn graphs(mut self, graphs: GraphSet) -> FeedOptions {
        self.graphs = Some(graphs);
        self
    }

    /// Omits the graphs of settings and shapes, as an export does.
    pub fn only_data(mut self) -> FeedOptions {
        self.only_data = true;
        self
    }

    /// If the single versions after the stream's place are no longer known, it continues with one
    /// [combined](super::ChangeSetKind::Combined) change set. It then fails only if its place is
    /// older than the history.
    pub fn combine_old_versions(mut self) -> FeedOptions {
        self.combines = true;
        self
    }

    /// The stream reports at once when it has reached this version. Otherwise, that takes up to a
    /// second if the version has no changes for the stream.
    pub fn report_at(mut self, version: Version) -> FeedOptions {
        self.reports_at = Some(version);
        self
    }

    /// The same for all options that choose the same graphs: see [`Place::graphs`].
    pub(super) fn hash_of_graphs(&self) -> u64 {
        let is_chosen =
            |name: &&str| !self.only_data || ![SETTINGS_GRAPH, SHAPES_GRAPH].contains(name);
        let names = match &self.graphs {
            None if self.only_data => vec!["data"],
            None => vec!["all"],
            Some(GraphSet { default, named }) => {
                let named = named.iter().map(String::as_str).filter(is_chosen);
                named.chain(default.then_some("default")).collect()
            }
        };
        TermId::of(&Term::Iri(format!("urn:beam:graphs {}", names.join(" ")))).point().0
    }
}
