//! Losses that the cluster does not survive by itself, and what the operator does then.
//!
//! Each new epoch is announced to the checkers with what its plan says is lost. They excuse nothing
//! else.

use super::operations::{BACKUP, back_up};
use super::{PATIENCE, databases};
use crate::chance::Chance;
use crate::check::Seen;
use crate::check::log::Origin;
use crate::scenario::Event;
use crate::site::network::{Effect, addresses, between};
use crate::site::{Hold, Machine, Site, names};
use anyhow::{Context, Result, ensure};
use beam_backup::directory::database::{check, log_in};
use beam_backup::directory::fill::fill;
use beam_backup::directory::restore;
use beam_backup::restore::NewLog;
use beam_control::health::Severity;
use beam_disk::sim::Loss;
use beam_log::recovery::conduct::{add_voters, carry_out, survey};
use beam_log::recovery::plan::{NoRecovery, Plan, Source, Warning, plan};
use beam_log::recovery::survey::{LogNodeState, Survey, ViewData};
use beam_log::types::LogNode;
use beam_server::node::{begin_body, log_options};
use beam_wire::{LogIndex, Name, Role, Version};
use futures::future::join_all;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

/// For how long the operator tries to recover, before the lost machines turn up again.
const RECOVER_WITHIN: Duration = Duration::from_secs(60);

/// All datacenters but one or two are lost, often while a surviving log node is cut off or down.
/// Later they return, with or without their disks.
pub async fn lose_majority(site: &Site, event: &Event, chance: &Chance) -> Result<()> {
    site.has_had_disaster.set(true);
    let has_views = |machine: &Machine| {
        site.topology().nodes_in(&machine.datacenter).any(|node| node.has_role(Role::View))
    };
    let any = chance
        .pick(&Vec::from_iter(site.voters().into_iter().filter(|machine| has_views(machine))));
    let survivor = Some(site.leader(chance).await)
        .filter(|leader| has_views(leader) && !chance.one_in(3))
        .unwrap_or(any);
    let log_nodes = site.machines_that(|machine| machine.has(Role::Log));
    let second = (site.voters().len() > 4).then_some(chance.pick(&site.voters()));
    let is_kept = |machine: &Machine| {
        [Some(&survivor), second.as_ref()]
            .into_iter()
            .flatten()
            .any(|kept| kept.name == machine.name)
    };
    let lost = site.machines_that(|machine| {
        !is_kept(machine) && (machine.has(Role::Log) || machine.datacenter != survivor.datacenter)
    });

    site.rush(chance).await;
    let (mut cut, mut hold) = (None, None);
    let prelude = match chance.below(5) {
        0 => "nothing happens",
        1 => {
            hold = Some(survivor.cut_power(site, Loss::Unsynced).await);
            "it is down"
        }
        2 => {
            cut = Some(
                site.disturb(site.around(&site.addresses_in(&survivor.datacenter)), Effect::Cut),
            );
            "its datacenter is cut off"
        }
        _ => {
            cut = Some(
                site.disturb(between(&[survivor.address], &addresses(&log_nodes)), Effect::Cut),
            );
            "it is cut from the other log nodes"
        }
    };
    site.recorder.note(
        "fault",
        format!("{event}: {} will survive, and until then {prelude}", survivor.name),
    );
    site.env.sleep(chance.ms(200..=6000)).await;
    site.fire(event, format!("{} are lost", names(&lost)));
    let _holds = cut_power(site, &lost).await;
    drop((cut, hold));

    recover_despite_faults(site, &lost).await?;
    site.env.sleep(event.lasts).await;
    // New machines replace the old ones only if the cluster does not need their disks.
    let is_whole = site
        .operator
        .health(site)
        .await
        .is_ok_and(|health| health.severity() < Some(Severity::Unavailable));
    let are_replaced = chance.one_in(2) && is_whole;
    for machine in lost.iter().filter(|_| are_replaced) {
        machine.wipe_log(site);
        machine.wipe_views(site);
    }
    site.recorder.note(
        "fault",
        format!(
            "{event}: the lost nodes return {} their disks",
            if are_replaced { "without" } else { "with" }
        ),
    );
    Ok(())
}

/// All log nodes start with empty disks. No other fault happens meanwhile: if they reach no view,
/// they begin another database.
pub async fn lose_log_disks(site: &Site, event: &Event) -> Result<()> {
    ensure!(!site.has_had_disaster.replace(true), "there was another disaster");
    let health = site.operator.health(site).await?;
    ensure!(health.is_fully_replicated, "the views may not hold everything");
    let log_nodes = site.machines_that(|machine| machine.has(Role::Log));
    site.fire(event, names(&log_nodes));
    let holds = cut_power(site, &log_nodes).await;
    log_nodes.iter().for_each(|machine| machine.wipe_log(site));
    log_nodes.iter().for_each(|machine| machine.start());
    drop(holds);
    site.env.sleep(event.lasts).await;
    recover_despite_faults(site, &[]).await
}

/// All disks are lost, and the backup is restored up to any of its entries, as
/// docs/recover/backup.md describes.
pub async fn restore_backup(site: &Site, event: &Event, chance: &Chance) -> Result<()> {
    let backup = Path::new(BACKUP);
    if check(backup).is_err() || chance.one_in(2) {
        back_up(site).await?;
    }
    site.env.sleep(event.lasts).await;
    let (_, base, manifest) = check(backup)?;
    let to = LogIndex(
        manifest.end().0 - chance.below(1 + (manifest.end().0 - base.at.index.0) as usize) as u64,
    );
    site.has_had_disaster.set(true);
    site.fire(event, format!("all disks are lost, and the backup is restored up to entry {to}"));
    let machines = site.machines();
    let _holds = cut_power(site, &machines).await;
    for machine in &machines {
        machine.wipe_log(site);
        machine.wipe_views(site);
    }
    let topology = site.topology();
    let founder = topology.nodes_with(Role::Log).next().context("there is no log node")?;
    let target = NewLog {
        disk: site.cluster.borrow().disk(&founder.name).context("it has no disk")?,
        options: log_options(&topology, founder).store,
        node: LogNode { node: founder.name.clone(), datacenter: founder.datacenter.clone() },
        body: begin_body,
    };
    let restored = restore(&site.env, &log_in(backup), Some(to), target, |_| {}).await?;
    let origin =
        Origin { parent: manifest.epoch(), kept: to, lost_after: to, is_from_views: false };
    site.recorder.logs.borrow_mut().announce(restored.epoch, origin);
    databases::note(site, Seen::ThreeRestored, Version { epoch: origin.parent, index: to });
    // The backup knows nothing of later epochs, which may have higher numbers. No watch can reach
    // those.
    site.history.borrow_mut().newest.take_if(|newest| newest.epoch > restored.epoch);
    // The other views copy from these.
    for view in topology.nodes_in(&founder.datacenter).filter(|node| !node.serves.is_empty()) {
        let directory = site.machine(&view.name).context("it has no machine")?.view_directory();
        fill(&site.env, backup, &topology.cluster, &view.serves, &directory, |_, _| {}).await?;
    }
    Ok(())
}

pub async fn cut_power(site: &Site, machines: &[Rc<Machine>]) -> Vec<Hold> {
    join_all(machines.iter().map(|machine| machine.cut_power(site, Loss::Torn))).await
}

async fn recover_despite_faults(site: &Site, dead: &[Rc<Machine>]) -> Result<()> {
    let give_up = site.env.now() + RECOVER_WITHIN;
    loop {
        site.env.sleep(Duration::from_secs(3)).await;
        match recover(site, dead).await {
            Err(error) if site.env.now() < give_up => {
                site.recorder.note("operator", format!("no recovery yet: {error:#}"))
            }
            ended => return ended,
        }
    }
}

/// Does what `beam log recover --apply --without-backup
/// URL` does. As its plan demands, the operator goes on only if all log nodes that do not respond
/// are `dead`.
pub(super) async fn recover(site: &Site, dead: &[Rc<Machine>]) -> Result<()> {
    let (env, log, topology) = (&site.env, &site.operator.log, site.topology());
    let nodes: Vec<Name> = topology.nodes_with(Role::Log).map(|node| node.name.clone()).collect();
    let survey = survey(env, log, &nodes).await;
    let plan = plan(&topology.cluster, &survey);
    if matches!(plan, Err(NoRecovery::Diverged { .. } | NoRecovery::TwoLogs { .. })) {
        give_up_one_side(site, &survey).await;
    }
    let plan = plan?;
    for (node, why) in plan.unreachable.iter().filter(|_| plan.source != Source::Begun) {
        ensure!(dead.iter().any(|machine| machine.name == *node), "{node} may still run: {why}");
    }
    plan.to_string().lines().for_each(|line| site.recorder.note("operator", line));
    if let Some(origin) = origin(&plan) {
        site.recorder.logs.borrow_mut().announce(plan.epoch, origin);
    }
    let report = |step| site.recorder.note("operator", step);
    carry_out(env, log, &plan, env.now() + PATIENCE, report).await?;
    if let Some(Origin { parent, kept, .. }) = origin(&plan) {
        databases::note(site, Seen::ThreeRecovered, Version { epoch: parent, index: kept });
    }
    match plan.source {
        Source::Log { .. } => site.recorder.count(Seen::RecoveredFromLog),
        Source::Views { .. } => site.recorder.count(Seen::RecoveredFromViews),
        Source::Begun => {}
    }
    Ok(add_voters(env, log, &plan, PATIENCE, report).await?)
}

/// A recovery did not know of an earlier recovery or restore, whose only node was down. As
/// docs/recover/recovery.md says, the operator chooses one side, and moves the directories of the
/// other away. A split for any other reason is a bug, and is left as it is.
async fn give_up_one_side(site: &Site, survey: &Survey) {
    let epoch_of = |(node, state): &(Name, Result<LogNodeState, String>)| {
        Some((node.clone(), state.as_ref().ok()?.reply.status.info.epoch?))
    };
    let logs: Vec<_> = survey.nodes.iter().filter_map(epoch_of).collect();
    let epochs: Vec<_> = logs.iter().map(|(_, epoch)| *epoch).collect();
    let Some(kept) = site.recorder.logs.borrow_mut().choose(&epochs) else { return };
    // No watch can reach a version of the other side.
    site.history.borrow_mut().newest.take_if(|newest| !kept.contains(&newest.epoch));
    // A recovery from views that had just been restored gives the log another identity.
    let kept_log = survey
        .views
        .iter()
        .filter(|view| view.place.version.epoch == kept[0])
        .find_map(|view| view.place.log);
    let is_given_up = |view: &ViewData| {
        !kept.contains(&view.place.version.epoch)
            || view.place.log.zip(kept_log).is_some_and(|(own, kept)| own != kept)
    };
    for machine in site.machines() {
        let has_other_log =
            logs.iter().any(|(node, epoch)| *node == machine.name && !kept.contains(epoch));
        let has_other_view =
            survey.views.iter().any(|view| view.node == machine.name && is_given_up(view));
        if !has_other_log && !has_other_view {
            continue;
        }
        site.recorder.note(
            "operator",
            format!("chooses epoch {}, and moves other data of {} away", kept[0], machine.name),
        );
        let _hold = machine.cut_power(site, Loss::Nothing).await;
        if has_other_log {
            machine.wipe_log(site);
        }
        if has_other_view {
            machine.wipe_views(site);
        }
        machine.start();
    }
}

/// What a plan says about its new epoch, if it begins one.
fn origin(plan: &Plan) -> Option<Origin> {
    let (parent, kept) = match plan.source {
        Source::Log { last, .. } => (plan.orders.first()?.seen.epoch?, last),
        Source::Views { version, .. } => (version.epoch, version.index),
        Source::Begun => return None,
    };
    let announced = |warning: &Warning| match warning {
        Warning::EntriesLost { after } => Some(*after),
        Warning::MaybeUncommitted { count, last } => Some(LogIndex(last.0 - count)),
        _ => None,
    };
    let lost_after = plan.warnings.iter().filter_map(announced).min().unwrap_or(LogIndex(u64::MAX));
    Some(Origin {
        parent,
        kept,
        lost_after,
        is_from_views: matches!(plan.source, Source::Views { .. }),
    })
}
