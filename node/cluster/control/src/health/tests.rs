//! Stories of whole clusters, and what `beam status` shows for them.

use super::{Reports, Severity, diagnose};
use crate::coverage::testing::{State, name, serves, status};
use crate::expiry::Expiring;
use beam_remote::testing::stories;
use beam_wire::message::api::{ApiLoadReply, ApiStatusReply, NodeStatus};
use beam_wire::message::contain::{Incident, QueryText, Suspect};
use beam_wire::message::health::{ApiHealthReply, Pace};
use beam_wire::message::log::{LogInfoReply, LogStatusReply, Member};
use beam_wire::message::view::{ViewProblem, ViewStatusReply};
use beam_wire::message::vitals::{Ailment, Vitals};
use beam_wire::topology::{Node, Topology};
use beam_wire::{Epoch, LogIndex, Name, Role};
use std::error::Error;
use std::fmt::Write;
use std::time::Duration;

/// The verdict window of every view, and the newest committed entry unless a story says otherwise.
const WINDOW: u64 = 1_000_000;
const END: u64 = 900_000;

#[derive(goldenscript::Command)]
enum Command {
    /// Adds a voter of the log, or replaces it: `log log-va va`, then `up` or `down`.
    Log {
        node: String,
        datacenter: String,
        #[arg(optional)]
        state: Reachable,
        /// The newest committed entry that it knows.
        #[arg(key)]
        committed: Option<u64>,
    },
    /// Makes a log node the leader that all responding nodes know; without a name, there is no
    /// leader.
    Leader(Option<String>),
    /// Adds a view node, or replaces it: `view c va 2/2 down`. `planned` is its partition in the
    /// topology, if that differs; `planned=none` if the topology does not have the node.
    View {
        node: String,
        datacenter: String,
        partitions: String,
        #[arg(optional)]
        state: State,
        #[arg(key)]
        planned: Option<String>,
        #[arg(key)]
        applied: Option<u64>,
        /// The newest entry that it knows to be committed.
        #[arg(key)]
        committed: Option<u64>,
    },
    /// These view nodes respond, and have no views any more.
    Emptied(Vec<String>),
    /// The views of the topology have all roles.
    AllRoles,
    /// The leader lists these log nodes as learners.
    Learners(Vec<String>),
    /// The leader does not list these log nodes, which list themselves as voters of an earlier
    /// epoch.
    Superseded(Vec<String>),
    /// These log nodes respond under another Raft id than the leader lists.
    Wiped(Vec<String>),
    /// These log nodes stop after they have answered the status of the api node, and before its
    /// checks.
    Stopping(Vec<String>),
    /// These voters and views lack one entry, and do not advance.
    Stalled(Vec<String>),
    /// These views are ahead of the log.
    Ahead(Vec<String>),
    /// These views cannot apply the newest entry.
    CannotApply(Vec<String>),
    /// An api node ejects views.
    Eject(Vec<String>),
    /// The disk of a log node is full.
    Full(String),
    /// A log node reports a problem.
    Warn { node: String, warning: String },
    /// A datacenter is drained.
    Drain(String),
    /// The certificate of a node expires in some days, and was not renewed.
    Expire { node: String, days: u64 },
    /// A query is quarantined after crashes of these nodes. Without a text, the caller is no
    /// administrator.
    Quarantine {
        first: String,
        second: String,
        #[arg(optional)]
        text: String,
    },
    /// A datacenter is removed from all topologies, and its log nodes stay members.
    RemoveDatacenter(String),
    /// The call for the continuous backups fails.
    BackupsFail(String),
    /// The kernel has cut the UDP buffers of a node in `va`.
    SmallBuffers(String),
    /// The size of the log in GiB.
    LogGib(u64),
    /// Shows the findings.
    Health,
    /// Shows the findings as JSON.
    Json,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Reachable {
    #[default]
    Up,
    Down,
}

impl std::str::FromStr for Reachable {
    type Err = String;

    fn from_str(text: &str) -> Result<Reachable, String> {
        match text {
            "up" => Ok(Reachable::Up),
            "down" => Ok(Reachable::Down),
            _ => Err(format!("a log node is up or down, not {text:?}")),
        }
    }
}

struct Cluster {
    topology: Topology,
    /// The template for the view and log nodes of the topology.
    like: Node,
    log: Vec<(Name, Name, Reachable, u64)>,
    leader: Option<Name>,
    views: Vec<(Name, Name, Option<ViewStatusReply>)>,
    emptied: Vec<Name>,
    ejected: Vec<Name>,
    full: Vec<Name>,
    warnings: Vec<(Name, String)>,
    drained: Vec<Name>,
    expiring: Vec<Expiring>,
    quarantined: Vec<Suspect>,
    log_gib: u64,
    learners: Vec<Name>,
    superseded: Vec<Name>,
    wiped: Vec<Name>,
    stopping: Vec<Name>,
    stalled: Vec<Name>,
    ahead: Vec<Name>,
    cannot_apply: Vec<Name>,
    removed: Option<Name>,
    backups_error: Option<std::io::Error>,
    vitals: Vec<Vitals>,
}

/// A sentence with the problem that its words suggest.
fn complaint(sentence: &str) -> beam_wire::Complaint {
    let problem = beam_wire::previous_release::problem_in(sentence);
    beam_wire::Complaint { message: sentence.into(), problem }
}

fn names(nodes: &[String]) -> Vec<Name> {
    nodes.iter().map(|node| name(node)).collect()
}

impl Cluster {
    fn new() -> Cluster {
        let mut topology =
            Topology::parse(include_str!("../../../../../topology.toml"), "topology.toml").unwrap();
        let like = topology.nodes_with(Role::View).next().unwrap().clone();
        topology.nodes.clear();
        Cluster {
            topology,
            like,
            log: vec![],
            leader: None,
            views: vec![],
            emptied: vec![],
            ejected: vec![],
            full: vec![],
            warnings: vec![],
            drained: vec![],
            expiring: vec![],
            quarantined: vec![],
            log_gib: 1,
            learners: vec![],
            superseded: vec![],
            wiped: vec![],
            stopping: vec![],
            stalled: vec![],
            ahead: vec![],
            cannot_apply: vec![],
            removed: None,
            backups_error: None,
            vitals: vec![],
        }
    }

    fn log_info(&self, i: usize) -> LogInfoReply {
        let (node, _, _, committed) = &self.log[i];
        let member =
            |(i, (node, datacenter, _, _)): (usize, &(Name, Name, Reachable, u64))| Member {
                node: node.clone(),
                datacenter: datacenter.clone(),
                raft_id: i as u64,
                voter: !self.learners.contains(node),
                matched: None,
                lag: None,
            };
        let is_superseded = self.superseded.contains(node);
        let is_listed = |member: &Member| is_superseded || !self.superseded.contains(&member.node);
        LogInfoReply {
            node: node.clone(),
            raft_id: if self.wiped.contains(node) { 100 + i as u64 } else { i as u64 },
            epoch: Some(Epoch(u64::from(!is_superseded))),
            first: LogIndex(1),
            last: Some(LogIndex(*committed)),
            committed: Some(LogIndex(*committed)),
            bytes: self.log_gib << 30,
            term: 1,
            leader: self.leader.clone(),
            members: self.log.iter().enumerate().map(member).filter(is_listed).collect(),
        }
    }

    fn log_status(&self, i: usize) -> LogStatusReply {
        let info = self.log_info(i);
        let warnings = self.warnings.iter().filter(|(node, _)| *node == info.node);
        LogStatusReply {
            last_term: Some(1),
            epochs: vec![],
            drained: self.drained.clone(),
            free_bytes: Some(1 << 30),
            full: self.full.contains(&info.node),
            heartbeat_ms: 100,
            lease_ms: 500,
            round_trips: vec![],
            warnings: warnings.map(|(_, warning)| complaint(warning)).collect(),
            info,
        }
    }

    /// Each datacenter has an api node, which is down if all its other nodes are.
    fn checks(&self, log: Vec<LogStatusReply>) -> ApiHealthReply {
        let mut is_up = std::collections::BTreeMap::from([(name("va"), true)]);
        let log_nodes =
            self.log.iter().map(|(_, datacenter, state, _)| (datacenter, *state == Reachable::Up));
        for (datacenter, responds) in
            log_nodes.chain(self.views.iter().map(|(_, dc, view)| (dc, view.is_some())))
        {
            *is_up.entry(datacenter.clone()).or_default() |= responds;
        }
        is_up.retain(|datacenter, _| self.removed.as_ref() != Some(datacenter));
        let api = is_up.into_iter().map(|(datacenter, is_up)| NodeStatus {
            node: name(&format!("api-{datacenter}-1")),
            datacenter,
            status: if is_up { Ok(()) } else { Err(complaint("it did not respond within 2 s")) },
        });
        let stalled = self.stalled.iter().map(|node| (node.clone(), Pace::Stalled { entries: 1 }));
        let ahead = self.ahead.iter().map(|node| (node.clone(), Pace::Ahead));
        let problem = ViewProblem::CannotApply { index: LogIndex(END), why: "it panics".into() };
        ApiHealthReply {
            log,
            api: api.collect(),
            members: stalled.clone().collect(),
            views: stalled.chain(ahead).collect(),
            problems: self
                .cannot_apply
                .iter()
                .map(|node| (node.clone(), problem.clone()))
                .collect(),
        }
    }

    fn findings(&self, json: bool) -> Result<String, Box<dyn Error>> {
        let timed_out = || complaint("it did not respond within 2 s");
        let log = self.log.iter().enumerate().map(|(i, (node, datacenter, state, _))| NodeStatus {
            node: node.clone(),
            datacenter: datacenter.clone(),
            status: if *state == Reachable::Up { Ok(self.log_info(i)) } else { Err(timed_out()) },
        });
        let (emptied, views): (Vec<_>, Vec<_>) =
            self.views.iter().partition(|(node, ..)| self.emptied.contains(node));
        let known = emptied.into_iter().map(|(node, datacenter, _)| NodeStatus {
            node: node.clone(),
            datacenter: datacenter.clone(),
            status: Err(complaint("it has no view")),
        });
        let views = views.into_iter().map(|(node, datacenter, status)| NodeStatus {
            node: node.clone(),
            datacenter: datacenter.clone(),
            status: status.clone().ok_or_else(timed_out),
        });
        let status = ApiStatusReply {
            node: name("api-va-1"),
            datacenter: name("va"),
            recent: None,
            log: log.filter(|node| self.removed.as_ref() != Some(&node.datacenter)).collect(),
            views: views.collect(),
            hedges: 0,
            requests: 0,
        };
        let load = ApiLoadReply {
            requests: 0,
            hedges: 0,
            probes: 0,
            out: self.ejected.clone(),
            running: 0,
            waiting: 0,
            refused: 0,
            views: known.collect(),
        };
        let up = (0..self.log.len()).filter(|i| self.log[*i].2 == Reachable::Up);
        let checked = up.filter(|i| !self.stopping.contains(&self.log[*i].0));
        let log: Vec<LogStatusReply> = checked.map(|i| self.log_status(i)).collect();
        let checks = self.checks(log);
        let load = Some((&status.node, &load));
        let health = diagnose(&Reports {
            past: None,
            backups: self.backups_error.as_ref().map_or(Ok(&[]), |error| Err(error)),
            status: &status,
            load,
            checks: &checks,
            vitals: &self.vitals,
            repairs: &Default::default(),
            expiring: &self.expiring,
            configs: &[],
            quarantined: &self.quarantined,
            topology: &self.topology,
        });
        let mut out = String::new();
        if json {
            for finding in &health.findings {
                writeln!(out, "{}", finding.document())?;
            }
            return Ok(out);
        }
        let severity =
            health.severity().map_or("healthy".to_owned(), |severity| severity.to_string());
        let replicated =
            if health.is_fully_replicated { "fully replicated" } else { "not fully replicated" };
        let expendable = health
            .datacenters
            .iter()
            .filter(|name| health.survives_loss_of(name) && !health.is_down(name));
        let expendable: Vec<&str> = expendable.map(Name::as_str).collect();
        writeln!(out, "{severity}, {replicated}, may lose [{}]", expendable.join(" "))?;
        for finding in &health.findings {
            writeln!(out, "{finding}")?;
        }
        Ok(out)
    }
}

impl goldenscript::Runner for Cluster {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Log { node, datacenter, state, committed } => {
                let node = (name(node), name(datacenter), *state, committed.unwrap_or(END));
                match self.log.iter_mut().find(|known| known.0 == node.0) {
                    Some(known) => *known = node,
                    None => self.log.push(node),
                }
            }
            Command::Leader(node) => self.leader = node.as_deref().map(name),
            Command::View { node, datacenter, partitions, state, planned, applied, committed } => {
                let (node, datacenter) = (name(node), name(datacenter));
                self.topology.nodes.retain(|known| known.name != node);
                if planned.as_deref() != Some("none") {
                    let serves = serves(planned.as_ref().unwrap_or(partitions), None)?;
                    let view = Node {
                        name: node.clone(),
                        datacenter: datacenter.clone(),
                        serves,
                        ..self.like.clone()
                    };
                    self.topology.nodes.push(view);
                }
                let held = serves(partitions, None)?;
                let status = state.0.map(|state| {
                    let mut status = status(state, held);
                    let applied = LogIndex(applied.unwrap_or(END));
                    (status.applied, status.durable, status.checkpoint) =
                        (applied, applied, applied);
                    (status.committed, status.window) =
                        (committed.map_or(applied, LogIndex), WINDOW);
                    status
                });
                self.views.retain(|known| known.0 != node);
                self.views.push((node, datacenter, status));
                self.views.sort_by(|a, b| a.0.cmp(&b.0));
            }
            Command::Emptied(nodes) => self.emptied = names(nodes),
            Command::AllRoles => {
                self.topology.nodes.iter_mut().for_each(|node| node.roles = Role::ALL.into())
            }
            Command::Learners(nodes) => self.learners = names(nodes),
            Command::Superseded(nodes) => self.superseded = names(nodes),
            Command::Wiped(nodes) => self.wiped = names(nodes),
            Command::Stopping(nodes) => self.stopping = names(nodes),
            Command::Stalled(nodes) => self.stalled = names(nodes),
            Command::Ahead(nodes) => self.ahead = names(nodes),
            Command::CannotApply(nodes) => self.cannot_apply = names(nodes),
            Command::Eject(views) => self.ejected = names(views),
            Command::Full(node) => self.full.push(name(node)),
            Command::Warn { node, warning } => self.warnings.push((name(node), warning.clone())),
            Command::Drain(datacenter) => self.drained.push(name(datacenter)),
            Command::Expire { node, days } => {
                self.expiring.push(Expiring { node: name(node), days: *days })
            }
            Command::Quarantine { first, second, text } => {
                let incident = |node: &String| Incident {
                    id: 1,
                    node: name(node),
                    at: Duration::from_secs(7),
                    is_hang: false,
                };
                self.quarantined = vec![Suspect {
                    query: QueryText { fingerprint: 0xbad, beginning: text.clone() },
                    incidents: vec![incident(first), incident(second)],
                    allowed_at: Duration::ZERO,
                    completed_at: Duration::ZERO,
                }];
            }
            Command::RemoveDatacenter(datacenter) => {
                self.topology.remove_datacenter(&name(datacenter));
                self.removed = Some(name(datacenter));
            }
            Command::BackupsFail(why) => {
                self.backups_error = Some(std::io::Error::other(why.clone()))
            }
            Command::SmallBuffers(node) => self.vitals.push(Vitals {
                node: name(node),
                datacenter: name("va"),
                counters: Default::default(),
                ailments: vec![Ailment::SmallBuffers {
                    granted_bytes: 208 << 10,
                    wanted_bytes: 4 << 20,
                }],
            }),
            Command::LogGib(gib) => self.log_gib = *gib,
            Command::Health => return self.findings(false),
            Command::Json => return self.findings(true),
        }
        Ok(String::new())
    }
}

#[test]
fn stories() {
    stories::run("src/health/stories", 19, Cluster::new);
}

#[test]
fn unavailable_is_worse_than_degraded() {
    assert!(Severity::Unavailable > Severity::Degraded);
}
