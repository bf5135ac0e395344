//! Stories of clusters, and the gaps that follow.

use super::testing::{State, name, serves, status};
use super::{PlannedView, ViewReport, gaps, planned, replicas};
use beam_remote::testing::stories;
use beam_wire::message::view::ViewStatusReply;
use beam_wire::topology::Topology;
use beam_wire::{LogIndex, Name};
use std::error::Error;
use std::fmt::Write;

#[derive(goldenscript::Command)]
enum Command {
    /// Adds a view node, or replaces it: `view c va 2/2 down`. `planned` is its partition in the
    /// topology, if that differs.
    View {
        node: String,
        datacenter: String,
        partitions: String,
        #[arg(optional)]
        state: State,
        #[arg(key)]
        spaces: Option<String>,
        #[arg(key)]
        planned: Option<String>,
        /// The newest entry that it has applied and knows of.
        #[arg(key)]
        applied: Option<u64>,
    },
    /// A second view on a node that has one already.
    Also {
        node: String,
        partitions: String,
        #[arg(optional)]
        state: State,
    },
    /// Removes a node.
    Remove(String),
    /// Shows the gaps, when the log starts at an index.
    Gaps {
        #[arg(key)]
        log_first: u64,
    },
    /// Shows the replicas of a datacenter, by subject.
    Replicas(String),
}

#[derive(Default)]
struct Cluster {
    planned: Vec<PlannedView>,
    reports: Vec<(Name, Name, ViewStatusReply)>,
}

impl goldenscript::Runner for Cluster {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        let mut out = String::new();
        match command {
            Command::View { node, datacenter, partitions, state, spaces, planned, applied } => {
                let (node, datacenter) = (name(node), name(datacenter));
                let held = serves(partitions, spaces.as_deref())?;
                let in_topology =
                    serves(planned.as_ref().unwrap_or(partitions), spaces.as_deref())?;
                let view = PlannedView {
                    node: node.clone(),
                    datacenter: datacenter.clone(),
                    serves: in_topology,
                };
                match self.planned.iter_mut().find(|known| known.node == node) {
                    Some(known) => *known = view,
                    None => self.planned.push(view),
                }
                self.reports.retain(|report| report.0 != node);
                if let Some(state) = state.0 {
                    let mut status = status(state, held);
                    if let Some(applied) = applied {
                        (status.applied, status.committed, status.window) =
                            (LogIndex(*applied), LogIndex(*applied), 800);
                    }
                    self.reports.push((node, datacenter, status));
                }
            }
            Command::Also { node, partitions, state } => {
                let first = self
                    .reports
                    .iter()
                    .find(|report| report.0 == name(node))
                    .ok_or("it has no view yet")?;
                let state = state.0.ok_or("a view of a node that responds is not down")?;
                let view =
                    (first.0.clone(), first.1.clone(), status(state, serves(partitions, None)?));
                self.reports.push(view);
            }
            Command::Remove(node) => {
                self.planned.retain(|view| view.node != name(node));
                self.reports.retain(|report| report.0 != name(node));
            }
            Command::Gaps { log_first } => {
                for gap in gaps(&self.planned, &self.reports(), Some(LogIndex(*log_first))) {
                    writeln!(out, "{gap}\n  {}", gap.remedy)?;
                }
                if out.is_empty() {
                    out = "none".into();
                }
            }
            Command::Replicas(datacenter) => {
                for range in replicas(&self.reports(), &name(datacenter)) {
                    if range.space == beam_wire::Space::Subject {
                        let text = crate::partitions::range_name(&range.range);
                        let nodes = |nodes: &std::collections::BTreeSet<Name>| {
                            nodes.iter().map(Name::as_str).collect::<Vec<_>>().join(" ")
                        };
                        let (serving, starting) =
                            (nodes(&range.serving), nodes(&range.bootstrapping));
                        writeln!(out, "{text} serving [{serving}] bootstrapping [{starting}]")?;
                    }
                }
            }
        }
        Ok(out)
    }
}

impl Cluster {
    fn reports(&self) -> Vec<ViewReport<'_>> {
        let report = |(node, datacenter, status)| ViewReport { node, datacenter, status };
        self.reports
            .iter()
            .map(|(node, datacenter, status)| report((node, datacenter, status)))
            .collect()
    }
}

#[test]
fn stories() {
    stories::run("src/coverage/stories", 6, Cluster::default);
}

#[test]
fn the_committed_topology_plans_two_replicas_everywhere() {
    let topology =
        Topology::parse(include_str!("../../../../../topology.toml"), "topology.toml").unwrap();
    let planned = planned(&topology);
    let statuses: Vec<ViewStatusReply> = planned
        .iter()
        .map(|view| status(beam_wire::message::view::ViewState::Serving, view.serves.clone()))
        .collect();
    let reports: Vec<ViewReport<'_>> = planned
        .iter()
        .zip(&statuses)
        .map(|(view, status)| ViewReport { node: &view.node, datacenter: &view.datacenter, status })
        .collect();
    assert_eq!(gaps(&planned, &reports, Some(LogIndex(100))), []);
}
