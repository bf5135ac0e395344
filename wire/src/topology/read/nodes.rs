//! The `[[node]]` tables of `topology.toml`.

use super::known_datacenter;
use crate::identity::Role;
use crate::ids::Name;
use crate::message::view::Served;
use crate::space::{Range, Space};
use crate::topology::fault::Faults;
use crate::topology::table::{Located, Section, suggest};
use crate::topology::{Address, Node};
use crate::{InvalidPartitioning, Partitioning};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::str::FromStr;

pub(super) struct Nodes {
    pub all: Vec<Node>,
    pub log_spares: BTreeSet<Name>,
}

pub(super) fn nodes(
    faults: &Faults<'_>,
    root: &mut Section<'_>,
    datacenters: &[Located<Name>],
) -> Nodes {
    let known: Vec<&Name> = datacenters.iter().map(|dc| &dc.value).collect();
    let mut nodes: Vec<Node> = Vec::new();
    let mut taken: BTreeMap<Address, Name> = BTreeMap::new();
    let mut spares = Vec::new();
    for section in root.sections("node") {
        let Some(node) = node(faults, section, &known, &mut spares) else { continue };
        let Located { value: node, span } = node;
        if nodes.iter().any(|other| other.name == node.name) {
            faults.add(&span, format!("duplicate node {}", node.name));
        } else if let Some(other) = taken.insert(node.address(), node.name.clone()) {
            let address = node.address();
            faults.add(
                &span,
                format!("nodes {other} and {} have the same address {address}", node.name),
            );
        } else {
            nodes.push(node);
        }
    }

    let log_spares = BTreeSet::from_iter(spares.iter().map(|spare| spare.value.clone()));
    let voters = Vec::from_iter(
        nodes.iter().filter(|node| node.has_role(Role::Log) && !log_spares.contains(&node.name)),
    );
    for Located { value: spare, span } in &spares {
        let Some(Node { datacenter, .. }) = nodes.iter().find(|node| node.name == *spare) else {
            continue;
        };
        if voters.iter().all(|voter| voter.datacenter != *datacenter) {
            faults.add(
                span,
                format!(
                    "`spare`: datacenter {datacenter} has no other log node that {spare} could \
                     replace"
                ),
            );
        }
    }
    Nodes { all: nodes, log_spares }
}

/// The ranges of the partitions of a view, ascending; all points if none is configured.
fn ranges(faults: &Faults<'_>, partitions: Option<Located<Vec<Located<Partition>>>>) -> Vec<Range> {
    let Some(Located { value: partitions, span }) = partitions else { return vec![Range::ALL] };
    if partitions.is_empty() {
        faults.add(&span, "a view needs at least one partition; omit `partition` for all data");
    }
    let mut ranges: Vec<Range> =
        partitions.into_iter().flat_map(|partition| partition.value.0).collect();
    ranges.sort_unstable();
    for pair in ranges.windows(2).filter(|pair| pair[1].first <= pair[0].last) {
        let overlap = pair[0].intersect(&pair[1]).unwrap_or(pair[1]);
        faults.add(
            &span,
            format!(
                "`partition`: the partitions of a view must not overlap, but {overlap} is in two \
                 of them"
            ),
        );
    }
    ranges
}

/// The node, with the position of its name. A spare log node is also added to `log_spares`.
fn node(
    faults: &Faults<'_>,
    mut section: Section<'_>,
    known: &[&Name],
    log_spares: &mut Vec<Located<Name>>,
) -> Option<Located<Node>> {
    let name = section.required::<Name>("name");
    let datacenter = section.required::<Name>("datacenter");
    section.need("roles");
    let roles = section.list::<RoleName>("roles");
    let address = section.required::<Address>("address");
    let bind = section.optional::<SocketAddr>("bind");
    let partitions = section.one_or_more::<Partition>("partition");
    let spaces = section.list::<SpaceName>("spaces");
    let spare = section.boolean("spare").filter(|spare| spare.value);

    if let Some(datacenter) = &datacenter {
        known_datacenter(faults, datacenter, known);
    }
    if let Some(roles) = roles.as_ref().filter(|roles| roles.value.is_empty()) {
        faults.add(&roles.span, "a node needs at least one role: log, view or api");
    }
    section.end();
    let mut roles: Vec<Role> = roles?.value.into_iter().map(|role| role.value.0).collect();
    roles.sort_unstable();
    roles.dedup();
    let what_views_hold = [
        ("partition", partitions.as_ref().map(|p| &p.span)),
        ("spaces", spaces.as_ref().map(|s| &s.span)),
    ];
    if !roles.contains(&Role::View) {
        match (&spare, &name) {
            (Some(spare), _) if !roles.contains(&Role::Log) => {
                faults.add(
                    &spare.span,
                    "`spare` is only valid for views and log nodes: api nodes need none",
                );
            }
            (Some(spare), Some(name)) => {
                log_spares.push(Located { value: name.value.clone(), span: spare.span.clone() })
            }
            _ => {}
        }
        for (key, span) in what_views_hold {
            if let Some(span) = span {
                faults.add(
                    span,
                    format!(
                        "`{key}` is only valid for views: add \"view\" to the roles of this node, \
                         or remove it"
                    ),
                );
            }
        }
    } else if spare.is_some() {
        for (key, span) in what_views_hold {
            if let Some(span) = span {
                faults.add(
                    span,
                    format!("a spare holds nothing until it takes over: remove `{key}` or `spare`"),
                );
            }
        }
    }
    if let Some(spaces) = spaces.as_ref().filter(|spaces| spaces.value.is_empty()) {
        faults.add(&spaces.span, "a view needs at least one space; omit `spaces` for all three");
    }

    let ranges = ranges(faults, partitions);
    let mut held: Vec<Space> = match spaces {
        Some(spaces) => spaces.value.into_iter().map(|space| space.value.0).collect(),
        None => Space::ALL.into(),
    };
    held.sort_unstable();
    held.dedup();
    let serves = match roles.contains(&Role::View) && spare.is_none() {
        true => held
            .into_iter()
            .flat_map(|space| ranges.iter().map(move |range| Served { space, range: *range }))
            .collect(),
        false => Vec::new(),
    };
    let Located { value: name, span } = name?;
    let node = Node {
        name,
        datacenter: datacenter?.value,
        roles,
        serves,
        address: address?.value,
        bind: bind.map(|bind| bind.value),
    };
    Some(Located { value: node, span })
}

/// The ranges of partition `i/n` or `i/n+k`, counted from 1.
struct Partition(Vec<Range>);

impl FromStr for Partition {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("invalid partition {text:?}: write \"1/2\" for the first of two");
        let (number, partitioning) = text.split_once('/').ok_or_else(wrong)?;
        let number: u32 = number.parse().map_err(|_| wrong())?;
        let partitioning: Partitioning = partitioning.parse().map_err(|why| match why {
            InvalidPartitioning::Malformed => wrong(),
            why => format!("invalid partition {text:?}: {why}"),
        })?;

        let count = partitioning.count();
        if !(1..=count).contains(&number) {
            return Err(format!(
                "invalid partition {text:?}: {count} partitions are 1/{partitioning} to \
                 {count}/{partitioning}"
            ));
        }
        Ok(Partition(partitioning.ranges().swap_remove(number as usize - 1)))
    }
}

/// The name of a space.
struct SpaceName(Space);

impl FromStr for SpaceName {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let named = Space::ALL.into_iter().find(|space| space.as_str() == text);
        named.map(SpaceName).ok_or_else(|| {
            format!("unknown space {text:?}{}", suggest(text, &Space::ALL.map(Space::as_str)))
        })
    }
}

/// The name of a role. Unlike [`Role`], its error suggests a valid one.
struct RoleName(Role);

impl FromStr for RoleName {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        text.parse().map(RoleName).map_err(|_| {
            format!("unknown role {text:?}{}", suggest(text, &Role::ALL.map(Role::as_str)))
        })
    }
}
