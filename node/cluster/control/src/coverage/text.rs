//! Gaps and remedies as sentences for operators.

use super::{Gap, PlannedView, Remedy};
use crate::partitions::{self, range_name};
use beam_wire::{Name, Range, Space};
use std::fmt;

/// Names as an enumeration: `a, b and c`.
pub fn list<T: fmt::Display>(items: &[T], conjunction: &str) -> String {
    let items: Vec<String> = items.iter().map(T::to_string).collect();
    match &items[..] {
        [most @ .., last] if !most.is_empty() => {
            format!("{} {conjunction} {last}", most.join(", "))
        }
        few => few.concat(),
    }
}

/// Datacenters, quoted so that none is read as a word: ``datacenters `ie` and `or` ``.
pub fn datacenters(names: &[Name]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    format!(
        "{} {}",
        if names.len() == 1 { "datacenter" } else { "datacenters" },
        list(&quoted, "and")
    )
}

/// A range of some spaces: `partition 1/2` if it is all of them, else `subject and term 1/2`.
pub fn range_of(spaces: &[Space], range: &Range) -> String {
    let range = range_name(range);
    match spaces.len() == Space::ALL.len() {
        true => format!("partition {range}"),
        false => format!(
            "{} {range}",
            list(&spaces.iter().map(|space| space.as_str()).collect::<Vec<_>>(), "and")
        ),
    }
}

/// What is missing, and what that means for queries.
impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Gap { datacenter, spaces, range, only, elsewhere, last_copy, .. } = self;
        let range = range_of(spaces, range);
        match only {
            None => write!(f, "datacenter `{datacenter}` has no replica of {range}: ")?,
            Some(only) => write!(
                f,
                "datacenter `{datacenter}` has 1 of 2 replicas of {range} ({only}): if it fails, "
            )?,
        }
        match &elsewhere[..] {
            [] => write!(f, "queries that need it fail")?,
            [one] => write!(f, "queries use `{one}`, the only other datacenter that has it")?,
            many => write!(f, "queries use {}", datacenters(many))?,
        }
        match (last_copy, only) {
            (false, _) => Ok(()),
            (true, Some(only)) => {
                write!(f, "; {only} has the last copy of data that was truncated from the log")
            }
            (true, None) => {
                write!(f, "; no view that responds has the data that was truncated from the log")
            }
        }
    }
}

/// What to do, with the command.
impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Remedy::Wait(views) => {
                let verb = if views.len() == 1 { "is" } else { "are" };
                write!(f, "wait: {} {verb} catching up and will serve it", list(views, "and"))
            }
            Remedy::Start(nodes) => f.write_str(&start(nodes)),
            Remedy::Repartition(partitions) => write!(
                f,
                "assign it to the running nodes: beam views repartition {partitions} \
                 (topology.toml shows other partitions)"
            ),
            Remedy::Add(view) => {
                write!(f, "add a view node to topology.toml and to DNS, and start it:")?;
                view.topology_lines().iter().try_for_each(|line| write!(f, "\n    {line}"))
            }
            Remedy::Restore => write!(
                f,
                "start a node whose disk still has the data. If a view is `damaged`, the log \
                 output of its node names the file to put back. Otherwise restore a backup \
                 (docs/recover/restore.md): a new view would have nothing to bootstrap from"
            ),
        }
    }
}

/// The advice to start all of these nodes.
pub fn start(nodes: &[Name]) -> String {
    format!("start {}: {}", list(nodes, "and"), start_commands(nodes).join("; "))
}

/// The command that starts each node.
pub fn start_commands(nodes: &[Name]) -> Vec<String> {
    nodes.iter().map(|node| format!("beam node --name {node} --data DIR")).collect()
}

impl PlannedView {
    /// The lines of `topology.toml` that define this node.
    pub fn topology_lines(&self) -> Vec<String> {
        let mut lines = vec![
            "[[node]]".to_owned(),
            format!("name = \"{}\"", self.node),
            format!("datacenter = \"{}\"", self.datacenter),
            "roles = [\"view\"]".to_owned(),
        ];
        // Without a partition, a view holds everything.
        let ranges = partitions::topology_lines(&self.serves).unwrap_or_default();
        lines.extend(
            ranges.lines().filter(|line| *line != r#"partition = "1/1""#).map(str::to_owned),
        );
        lines.push("address = \"ADDRESS:PORT\"".to_owned());
        lines
    }
}
