//! What the loss of each datacenter would stop.

use super::finding::{Cause, Finding, Remedy};
use super::log::Log;
use crate::coverage;
use beam_wire::Name;
use beam_wire::message::view::Served;
use std::collections::BTreeSet;

/// A datacenter that the cluster cannot do without.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The datacenter.
    pub datacenter: Name,
    /// The voters outside it are no quorum.
    pub has_no_quorum: bool,
    /// The views outside it lack some range.
    pub has_no_views: bool,
    /// There is no api node outside it.
    pub has_no_api: bool,
}

/// The nodes that count, each as its datacenter.
pub(super) struct Nodes<'a> {
    pub voters: Vec<&'a Name>,
    /// How many voters a write needs.
    pub quorum: usize,
    pub views: Vec<(&'a Name, &'a [Served])>,
    pub api: Vec<&'a Name>,
}

impl Nodes<'_> {
    pub fn datacenters(&self) -> BTreeSet<Name> {
        let views = self.views.iter().map(|(datacenter, _)| datacenter);
        self.voters
            .iter()
            .chain(views)
            .chain(&self.api)
            .map(|datacenter| (*datacenter).clone())
            .collect()
    }

    /// Whether the voters outside a datacenter are a quorum.
    fn has_quorum(&self, without: Option<&Name>) -> bool {
        self.voters.iter().filter(|datacenter| Some(**datacenter) != without).count() >= self.quorum
    }

    /// Whether the views outside a datacenter together hold every range.
    fn has_views(&self, without: Option<&Name>) -> bool {
        let outside = self.views.iter().filter(|(datacenter, _)| Some(*datacenter) != without);
        Served::are_everything(outside.flat_map(|(_, serves)| *serves))
    }

    /// Returns the losses of those of these datacenters without which something is missing, even if
    /// it is missing already.
    pub fn losses(&self, datacenters: &BTreeSet<Name>) -> Vec<Loss> {
        let loss = |datacenter: &Name| Loss {
            datacenter: datacenter.clone(),
            has_no_quorum: !self.has_quorum(Some(datacenter)),
            has_no_views: !self.has_views(Some(datacenter)),
            has_no_api: self.api.iter().all(|other| *other == datacenter),
        };
        datacenters.iter().map(loss).filter(Loss::stops_anything).collect()
    }

    /// The datacenters without which something would be missing that these nodes have.
    pub fn single_points_of_failure(&self) -> Vec<Loss> {
        let (has_quorum, has_views) = (self.has_quorum(None), self.has_views(None));
        let new = |loss: Loss| Loss {
            has_no_quorum: loss.has_no_quorum && has_quorum,
            has_no_views: loss.has_no_views && has_views,
            ..loss
        };
        self.losses(&self.datacenters()).into_iter().map(new).filter(Loss::stops_anything).collect()
    }
}

impl Loss {
    /// Whether queries would fail, too, and not only writes and reads of the latest version.
    pub fn stops_queries(&self) -> bool {
        self.has_no_views || self.has_no_api
    }

    fn stops_anything(&self) -> bool {
        self.has_no_quorum || self.stops_queries()
    }
}

/// Adds the finding about datacenters that the cluster could not lose even if all its nodes worked,
/// if there are any.
pub(super) fn add_finding(findings: &mut Vec<Finding>, losses: Vec<Loss>, log: &Log<'_>) {
    if losses.is_empty() {
        return;
    }
    let remedy = match losses.iter().any(|loss| loss.has_no_quorum) {
        true => log.more_voters(),
        false => Some(Remedy::SpreadNodes),
    };
    // A node that says that it is no member would advise only half of this remedy.
    if let Some(Remedy::AddMembers { add: all, .. }) = &remedy {
        findings.retain(|finding| match &finding.remedy {
            Some(Remedy::AddMembers { add, .. }) => !add.iter().all(|node| all.contains(node)),
            _ => true,
        });
    }
    findings.push(Finding::degraded(
        Cause::SinglePointOfFailure { losses, voters: log.voter_names() },
        remedy,
    ));
}

/// Removes the findings and remedies that only ask for a second replica of a single node.
pub(super) fn accept_single_node(findings: &mut Vec<Finding>, node: &Name) {
    findings.retain(
        |finding| !matches!(&finding.cause, Cause::MissingReplica(gap) if !gap.is_unavailable()),
    );
    for finding in findings {
        if let Some(Remedy::Replicas(coverage::Remedy::Add(_))) = finding.remedy {
            finding.remedy = Some(Remedy::AwaitNode(node.clone()));
        }
    }
}
