//! Stories of plans and how they are carried out while nodes fail, return, and lose their disks.

use super::conflict::ConflictDetector;
use super::plan::{Layout, Plan, WantedRanges, plan, ranges_of};
use super::progress::{RepartitionStep, next};
use super::report::{NodeReport, missing_replicas};
use crate::coverage::RangeReplicas;
use crate::coverage::testing::{State, name, serves, status};
use crate::partitions::describe;
use beam_remote::testing::stories;
use beam_wire::message::health::Pace;
use beam_wire::message::view::{Instance, Served, ViewInstancesReply, ViewState, ViewStatusReply};
use beam_wire::{Epoch, LogIndex, Name, Space};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use std::error::Error;
use std::fmt::Write;

/// A view that has applied nothing, and knows of no epoch.
fn view(number: u64, serves: Vec<Served>, state: ViewState) -> Instance {
    let status = ViewStatusReply { epoch: None, ..status(state, serves) };
    Instance { number, status, copied: None, disk_bytes: Some(100 << 20) }
}

fn node(node: &str, instances: Vec<Instance>) -> NodeReport {
    let reply = ViewInstancesReply { instances, topology: vec![], free_bytes: Some(10 << 30) };
    NodeReport {
        node: name(node),
        datacenter: name("va"),
        is_in_read_region: false,
        views: Ok(reply),
        paces: Default::default(),
    }
}

/// Nodes v10, v11 … with one of `n` partitions each, and `replicas` replicas of each partition.
fn nodes(n: u32, replicas: u32) -> Vec<NodeReport> {
    let one = |i: u32| {
        let serves = ranges_of(&Space::ALL, &[i % n].into(), into(n).partitions);
        node(&format!("v{}", i + 10), vec![view(0, serves, ViewState::Serving)])
    };
    (0..n * replicas).map(one).collect()
}

fn into(partitions: u32) -> Layout {
    Layout { partitions: beam_wire::Partitioning::new(partitions, 0).unwrap(), replicas: 2 }
}

/// Views are written as `NUMBER@PARTITION`, followed by their state unless they serve:
/// `0@1/2 1@2/5.draining`.
fn instance(word: &str, spaces: Option<&str>) -> Result<Instance, Box<dyn Error>> {
    let (number, held) = word.split_once('@').ok_or("a view is written as NUMBER@PARTITION")?;
    let (held, state) = match held.split_once('.') {
        Some((held, state)) => (held, state.parse::<State>()?),
        None => (held, State::default()),
    };
    let mut serves = serves(held, spaces)?;
    serves.sort_unstable();
    Ok(view(number.parse()?, serves, state.0.ok_or("a view of a node that responds is not down")?))
}

#[derive(goldenscript::Command)]
enum Command {
    /// A datacenter va with nodes v10, v11 …, which hold one of `partitions` partitions each, with
    /// two replicas.
    Nodes {
        partitions: u32,
        #[arg(key)]
        replicas: Option<u32>,
        /// In another datacenter, beside the nodes that there are.
        #[arg(key)]
        datacenter: Option<String>,
    },
    /// Adds a node, or replaces its views.
    Node {
        node: String,
        views: Vec<String>,
        #[arg(key)]
        spaces: Option<String>,
        #[arg(key)]
        free_mib: Option<u64>,
    },
    /// These nodes do not respond.
    Down(Vec<String>),
    /// Changes what the newest view of a node reports.
    Report {
        node: String,
        #[arg(key)]
        state: Option<State>,
        #[arg(key)]
        copied: Option<u64>,
        #[arg(key)]
        applied: Option<u64>,
        #[arg(key)]
        committed: Option<u64>,
    },
    /// Plans a layout, and shows the plan.
    Plan {
        partitions: String,
        #[arg(key)]
        replicas: Option<u32>,
    },
    /// Shows the next step of that plan.
    Next,
    /// Carries that step out at once: new views serve, old ones drain.
    Obey,
    /// Views that drain are deleted.
    Delete,
    /// Shows whether another repartitioning is noticed.
    Conflict,
    /// Starts with a plan that wants partition 2/5 on v11, which holds these views.
    Want(Vec<String>),
    /// The views of v11 at the next check; `down` if it does not respond. Shows whether another
    /// repartitioning is noticed.
    Look(Vec<String>),
}

#[derive(Default)]
struct Story {
    nodes: Vec<NodeReport>,
    layout: Option<Layout>,
    targets: Vec<WantedRanges>,
    conflicts: Option<ConflictDetector>,
}

impl goldenscript::Runner for Story {
    type Command = Command;

    fn run(
        &mut self,
        command: &Command,
        _: &goldenscript::Context,
    ) -> Result<String, Box<dyn Error>> {
        match command {
            Command::Nodes { partitions, replicas, datacenter: None } => {
                self.nodes = nodes(*partitions, replicas.unwrap_or(2));
            }
            Command::Nodes { partitions, replicas, datacenter: Some(datacenter) } => {
                self.nodes.extend(nodes(*partitions, replicas.unwrap_or(2)).into_iter().map(
                    |node| NodeReport {
                        node: name(&format!("{}-{datacenter}", node.node)),
                        datacenter: name(datacenter),
                        ..node
                    },
                ));
            }
            Command::Node { node: named, views, spaces, free_mib } => {
                let views: Result<Vec<Instance>, _> =
                    views.iter().map(|v| instance(v, spaces.as_deref())).collect();
                let mut new = node(named, views?);
                if let (Ok(reply), Some(mib)) = (&mut new.views, free_mib) {
                    reply.free_bytes = Some(mib << 20);
                }
                match self.nodes.iter_mut().find(|node| node.node == new.node) {
                    Some(node) => *node = new,
                    None => self.nodes.push(new),
                }
            }
            Command::Down(nodes) => {
                for node in self
                    .nodes
                    .iter_mut()
                    .filter(|node| nodes.iter().any(|n| node.node.as_str() == n))
                {
                    node.views = Err(beam_wire::Complaint::plain("timed out"));
                }
            }
            Command::Report { node, state, copied, applied, committed } => {
                let node = self
                    .nodes
                    .iter_mut()
                    .find(|known| known.node.as_str() == node)
                    .ok_or("no such node")?;
                let view = node
                    .views
                    .as_mut()
                    .map_err(|error| error.clone())?
                    .instances
                    .last_mut()
                    .ok_or("no view")?;
                view.copied = *copied;
                view.status.state = state.and_then(|state| state.0).unwrap_or(view.status.state);
                view.status.applied = applied.map_or(view.status.applied, LogIndex);
                view.status.committed = committed.map_or(view.status.committed, LogIndex);
                // A view in a story never advances by itself.
                let entries = view.status.committed.0.saturating_sub(view.status.applied.0);
                let pace = (entries > 0).then_some((view.number, Pace::Stalled { entries }));
                node.paces = pace.into_iter().collect();
            }
            Command::Plan { partitions, replicas } => {
                let partitions = match partitions.parse() {
                    Ok(partitions) => partitions,
                    Err(invalid) => return Ok(format!("impossible: {invalid}\n")),
                };
                let layout = Layout { partitions, replicas: replicas.unwrap_or(2) };
                let plan = plan(layout, &self.nodes);
                self.conflicts = Some(ConflictDetector::new(layout, &plan.targets));
                (self.layout, self.targets) = (Some(layout), plan.targets.clone());
                return show(&plan);
            }
            Command::Next => {
                let (step, progress) = self.next()?;
                let orders = |orders: &[(Name, Vec<Served>)]| {
                    let order = |(node, serves): &(Name, Vec<Served>)| {
                        format!("{node} {}", describe(serves))
                    };
                    orders.iter().map(order).collect::<Vec<_>>().join("; ")
                };
                let step = match &step {
                    RepartitionStep::Hold(nodes) => format!("hold: {}", orders(nodes)),
                    RepartitionStep::Drop(nodes) => format!("drop: {}", orders(nodes)),
                    RepartitionStep::Wait => "wait".into(),
                    RepartitionStep::Done => "done".into(),
                };
                return Ok(format!("{step}\n  {progress}"));
            }
            Command::Obey => match self.next()?.0 {
                RepartitionStep::Hold(orders) => {
                    for (node, serves) in orders {
                        let views = self.instances(&node)?;
                        let number = views.last().map_or(0, |view| view.number + 1);
                        views.push(view(number, serves, ViewState::Serving));
                    }
                }
                RepartitionStep::Drop(orders) => {
                    for (node, serves) in orders {
                        let views = self.instances(&node)?;
                        let view = views
                            .iter_mut()
                            .find(|view| view.status.serves == serves)
                            .ok_or("no such view")?;
                        view.status.state = ViewState::Draining;
                    }
                }
                RepartitionStep::Wait | RepartitionStep::Done => {
                    return Err("there is nothing to obey".into());
                }
            },
            Command::Delete => {
                for reply in self.nodes.iter_mut().flat_map(|node| node.views.as_mut()) {
                    reply.instances.retain(|view| view.status.state != ViewState::Draining);
                }
            }
            Command::Conflict => return self.conflict(),
            Command::Want(views) => {
                self.nodes = nodes(4, 2);
                self.look(views)?;
                let mut targets = plan(into(5), &self.nodes).targets;
                targets.retain(|target| target.node == name("v11"));
                targets[0].serves = ranges_of(&Space::ALL, &[1].into(), into(5).partitions);
                self.conflicts = Some(ConflictDetector::new(into(5), &targets));
                self.targets = targets;
            }
            Command::Look(views) => {
                self.look(views)?;
                return self.conflict();
            }
        }
        Ok(String::new())
    }
}

impl Story {
    fn next(&self) -> Result<(RepartitionStep, super::Progress), Box<dyn Error>> {
        Ok(next(self.layout.ok_or("there is no plan yet")?, &self.targets, &self.nodes))
    }

    fn instances(&mut self, node: &Name) -> Result<&mut Vec<Instance>, Box<dyn Error>> {
        let node = self.nodes.iter_mut().find(|known| known.node == *node).ok_or("no such node")?;
        Ok(&mut node.views.as_mut().map_err(|error| error.clone())?.instances)
    }

    fn conflict(&mut self) -> Result<String, Box<dyn Error>> {
        let conflicts = self.conflicts.as_mut().ok_or("there is no plan yet")?;
        Ok(conflicts
            .check(&self.targets, &self.nodes)
            .map_or("no conflict".into(), |conflict| conflict.to_string()))
    }

    fn look(&mut self, views: &[String]) -> Result<(), Box<dyn Error>> {
        let is_down = views.iter().any(|view| view == "down");
        let views = views.iter().filter(|view| *view != "down").map(|view| instance(view, None));
        let mut reported = node("v11", views.collect::<Result<_, _>>()?);
        if is_down {
            reported.views = Err(beam_wire::Complaint::plain("timed out"));
        }
        *self.nodes.iter_mut().find(|node| node.node == name("v11")).ok_or("no v11")? = reported;
        Ok(())
    }
}

fn show(plan: &Plan) -> Result<String, Box<dyn Error>> {
    let mut out = String::new();
    for target in &plan.targets {
        let needs = target.needs_bytes.unwrap_or_default() >> 20;
        let held =
            if target.is_held { "holds".to_owned() } else { format!("needs {needs} MiB for") };
        writeln!(out, "{} {held} {}", target.node, describe(&target.serves))?;
    }
    for warning in &plan.warnings {
        writeln!(out, "warning: {warning}")?;
    }
    if let Some(refused) = &plan.refused {
        writeln!(out, "refused: {refused}")?;
    }
    if let Some(impossible) = &plan.impossible {
        writeln!(out, "impossible: {impossible}")?;
    }
    if plan.nothing_to_do && plan.impossible.is_none() {
        writeln!(out, "nothing to do")?;
    }
    Ok(out)
}

#[test]
fn stories() {
    stories::run("src/repartition/stories", 5, Story::default);
}

/// A view that receives nothing has applied all that it knows of.
#[test]
fn views_are_compared_with_the_newest_entry_that_any_reports() {
    let mut nodes = nodes(4, 2);
    let targets = plan(into(5), &nodes).targets;
    for (node, target) in nodes.iter_mut().zip(&targets) {
        let reply = node.views.as_mut().unwrap();
        reply.instances.push(view(1, target.serves.clone(), ViewState::Serving));
        for view in &mut reply.instances {
            view.status.epoch = Some(Epoch(1));
            (view.status.applied, view.status.committed) = (LogIndex(9_000), LogIndex(9_000));
        }
    }
    assert!(matches!(next(into(5), &targets, &nodes).0, RepartitionStep::Drop(_)));
    let stuck = &mut nodes[2].views.as_mut().unwrap().instances[1].status;
    (stuck.applied, stuck.committed) = (LogIndex(1_000), LogIndex(1_000));
    nodes[2].paces.insert(1, Pace::Stalled { entries: 8_000 });
    let (step, progress) = next(into(5), &targets, &nodes);
    let lags = super::Waiting::Lagging { node: name("v12"), entries: 8_000 };
    assert_eq!((step, progress.waiting), (RepartitionStep::Wait, vec![lags]));
}

/// A node that behaves as those of a cluster do.
struct Host {
    report: NodeReport,
    up: bool,
    next: u64,
    topology: Vec<Served>,
}

impl Host {
    fn views(&mut self) -> &mut Vec<Instance> {
        &mut self.report.views.as_mut().unwrap().instances
    }

    fn hold(&mut self, serves: Vec<Served>) {
        if self.up && self.views().iter().all(|view| view.status.serves != serves) {
            let number = self.next;
            self.next += 1;
            self.views().push(view(number, serves, ViewState::Booting));
        }
    }

    fn drop_view(&mut self, serves: &[Served]) {
        let serving = |view: &Instance| {
            view.status.state == ViewState::Serving && view.status.serves != serves
        };
        if self.up && self.views().iter().any(serving) {
            let mut views = self.views().iter_mut();
            if let Some(view) = views.find(|view| view.status.serves == serves) {
                view.status.state = ViewState::Draining;
            }
        }
    }

    fn wipe(&mut self) {
        self.next = 1;
        *self.views() = vec![view(0, self.topology.clone(), ViewState::Booting)];
    }
}

/// The nodes of a datacenter.
struct Hosts(Vec<Host>);

impl Hosts {
    fn of(nodes: Vec<NodeReport>) -> Hosts {
        let host = |report: NodeReport| Host {
            topology: report.views.as_ref().unwrap().instances[0].status.serves.clone(),
            report,
            up: true,
            next: 1,
        };
        Hosts(nodes.into_iter().map(host).collect())
    }

    fn reports(&self) -> Vec<NodeReport> {
        let down = |host: &Host| NodeReport {
            views: Err(beam_wire::Complaint::plain("down")),
            ..host.report.clone()
        };
        self.0.iter().map(|host| if host.up { host.report.clone() } else { down(host) }).collect()
    }

    fn obey(&mut self, step: RepartitionStep) {
        let (RepartitionStep::Hold(orders) | RepartitionStep::Drop(orders)) = &step else { return };
        for (node, serves) in orders {
            let host = self.0.iter_mut().find(|host| host.report.node == *node).unwrap();
            match step {
                RepartitionStep::Hold(_) => host.hold(serves.clone()),
                _ => host.drop_view(serves),
            }
        }
    }

    /// Some views finish copying, and some that drain are deleted.
    fn pass(&mut self, rng: &mut StdRng, drained: f64) {
        for view in self.0.iter_mut().flat_map(Host::views) {
            if view.status.state == ViewState::Booting && rng.random_range(0..3) == 0 {
                view.status.state = ViewState::Serving;
            }
        }
        for host in &mut self.0 {
            host.views().retain(|view| {
                view.status.state != ViewState::Draining || !rng.random_bool(drained)
            });
        }
    }

    fn missing_replicas(&self) -> Vec<(Name, RangeReplicas)> {
        missing_replicas(&self.reports(), 2, &|_, _| true)
    }
}

/// From any layout to any other, while nodes fail, return and lose their disks, and the command is
/// run again now and then: no old view goes while a range has fewer than two replicas without it,
/// no conflict is reported, and in the end all is as planned.
#[test]
fn it_ends_as_planned_whatever_fails() {
    for seed in 0..60 {
        let mut rng = StdRng::seed_from_u64(seed);
        let (from, to) = (rng.random_range(1..7), rng.random_range(1..7));
        let layout = into(to);
        let mut hosts = Hosts::of(nodes(from, rng.random_range(2..4)));
        let mut targets = plan(layout, &hosts.reports()).targets;
        let mut conflicts = ConflictDetector::new(layout, &targets);
        let mut done = false;
        for round in 0..600 {
            let calm = round > 200;
            if !calm && rng.random_range(0..10) == 0 {
                // The command is run again; it would be refused while a node is down.
                let again = plan(layout, &hosts.reports());
                if again.refused.is_none() && again.impossible.is_none() {
                    targets = again.targets;
                    conflicts = ConflictDetector::new(layout, &targets);
                }
            }
            let reports = hosts.reports();
            assert_eq!(
                conflicts.check(&targets, &reports),
                None,
                "seed {seed}: no other command is running"
            );
            let (step, _) = next(layout, &targets, &reports);
            if step == RepartitionStep::Done {
                // Nodes that were down when the plan was made are not part of it.
                let again = plan(layout, &reports);
                done = calm && again.nothing_to_do;
                if done {
                    break;
                }
                if calm {
                    targets = again.targets;
                    conflicts = ConflictDetector::new(layout, &targets);
                }
            }
            let drops = matches!(step, RepartitionStep::Drop(_));
            hosts.obey(step);
            assert!(
                !drops || hosts.missing_replicas().is_empty(),
                "seed {seed}: {:?}",
                hosts.missing_replicas()
            );
            hosts.pass(&mut rng, 1.0);
            let down = hosts.0.iter().position(|host| !host.up);
            match down {
                Some(down) if calm || rng.random_range(0..4) == 0 => {
                    let host = &mut hosts.0[down];
                    host.up = true;
                    if rng.random_range(0..2) == 0 {
                        host.wipe();
                    }
                }
                None if !calm && rng.random_range(0..6) == 0 => {
                    let victim = rng.random_range(0..hosts.0.len());
                    hosts.0[victim].up = false;
                }
                _ => {}
            }
        }
        assert!(done, "seed {seed}: from {from} to {to} it does not end");
        let end = plan(layout, &hosts.reports());
        assert!(end.nothing_to_do, "seed {seed}: {end:?}");
    }
}

/// Two commands start at about the same time and act on slightly old reports, while other layouts
/// are half-way or complete: no range is left with fewer than two replicas, and they do not both
/// complete.
#[test]
fn two_commands_with_different_aims_notice_one_another_before_harm_is_done() {
    for seed in 0..150 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut layouts = [1, 2, 3, 4];
        layouts.shuffle(&mut rng);
        let mut hosts = Hosts::of(nodes(layouts[0], 8 / layouts[0]));
        for begun in &layouts[1..rng.random_range(1..4)] {
            let reports = hosts.reports();
            hosts.obey(next(into(*begun), &plan(into(*begun), &reports).targets, &reports).0);
            (0..rng.random_range(0..20)).for_each(|_| hosts.pass(&mut rng, 0.2));
        }
        layouts.shuffle(&mut rng);
        let aims = [layouts[0], layouts[1]].map(into);
        let mut ends = [None, None];
        let plans = aims.map(|aim| plan(aim, &hosts.reports()));
        if plans.iter().any(|plan| plan.nothing_to_do) {
            continue;
        }
        let plans = plans.map(|plan| plan.targets);
        let mut conflicts = [0, 1].map(|who| ConflictDetector::new(aims[who], &plans[who]));
        let mut orders = [None, None];
        for _ in 0..1000 {
            if ends.iter().all(Option::is_some) && orders.iter().all(Option::is_none) {
                break;
            }
            for who in 0..2 {
                // Orders arrive after the other command may have looked.
                if let Some(step) = orders[who].take() {
                    hosts.obey(step);
                } else if ends[who].is_none() && rng.random_bool(0.5) {
                    let reports = hosts.reports();
                    let noticed = conflicts[who].check(&plans[who], &reports);
                    let (step, _) = next(aims[who], &plans[who], &reports);
                    match noticed {
                        Some(conflict) => ends[who] = Some(Err(conflict)),
                        None if step == RepartitionStep::Done => ends[who] = Some(Ok(())),
                        None => orders[who] = Some(step),
                    }
                }
                assert!(
                    hosts.missing_replicas().is_empty(),
                    "seed {seed}: {:?}",
                    hosts.missing_replicas()
                );
            }
            hosts.pass(&mut rng, 0.2);
        }
        assert!(
            matches!(&ends, [Some(Err(_)), Some(_)] | [Some(_), Some(Err(_))]),
            "seed {seed}: {ends:?}"
        );
    }
}
