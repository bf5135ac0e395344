//! Faults of disks. Those that destroy data hit only the scenario's fragile nodes.

use super::Fault;
use crate::scenario::Kind;
use crate::site::records::Spoiled;
use crate::site::{Machine, Site};
use beam_disk::Disk;
use beam_disk::sim::{Loss, SimDisk};
use beam_wire::Role;
use std::rc::Rc;
use std::time::Duration;

/// Log nodes notice an older disk only if one of the others knows better. They have saved what they
/// know after this time.
const WITNESSED_AFTER: Duration = Duration::from_secs(6);

/// The syncs of a log disk take long, or do not end.
pub async fn delay(fault: &Fault<'_>) {
    let Fault { site, chance, event } = fault;
    let machine = if chance.one_in(2) {
        site.leader(chance).await
    } else {
        chance.pick(&site.machines_that(|m| m.has(Role::Log)))
    };
    let Some(disk) = machine.log_disk(site) else { return };
    let by = chance.ms(20..=1500);
    let set = |is_on: bool| match event.kind {
        Kind::HungDisk => disk.hang_syncs(is_on),
        _ => disk.slow_down(if is_on { by } else { Duration::ZERO }),
    };
    fault.fire(&machine.name);
    set(true);
    fault.last().await;
    set(false);
}

/// Syncs or reads return EIO.
pub async fn fail(fault: &Fault<'_>) {
    let Fault { site, chance, .. } = fault;
    let machine = site.victim(chance).await;
    let disks = machine.disks(site);
    if disks.is_empty() {
        return;
    }
    let failing_reads = if chance.one_in(3) { chance.scaled(1..=20) } else { 0 };
    fault.fire(format!(
        "{} fails {}",
        machine.name,
        if failing_reads > 0 { "some reads" } else { "all syncs" }
    ));
    site.recorder.failed_disks.borrow_mut().insert(machine.name.clone());
    for disk in &disks {
        disk.fail_syncs(failing_reads == 0);
        disk.fail_reads(failing_reads);
    }
    fault.last().await;
    for disk in &disks {
        disk.fail_syncs(false);
        disk.fail_reads(0);
    }
    // The node needs no restart, but an operator may not wait for it.
    if chance.one_in(3) {
        machine.stop();
    }
}

/// A process can open no further file.
pub async fn refuse_opens(fault: &Fault<'_>) {
    let machine = fault.site.victim(&fault.chance).await;
    let disks = machine.disks(fault.site);
    fault.fire(&machine.name);
    fault.site.recorder.failed_disks.borrow_mut().insert(machine.name.clone());
    disks.iter().for_each(|disk| disk.fail_opens(true));
    fault.last().await;
    disks.iter().for_each(|disk| disk.fail_opens(false));
}

/// Another program takes the free space of a machine, or of all of them.
pub async fn fill(fault: &Fault<'_>) {
    let Fault { site, chance, .. } = fault;
    let victim = site.victim(chance).await;
    let machines = if chance.one_in(5) { site.machines() } else { vec![victim] };
    let log_disks: Vec<_> = machines.iter().filter_map(|machine| machine.log_disk(site)).collect();
    fault.fire(crate::site::names(&machines));
    site.has_had_full_disks.set(true);
    log_disks
        .iter()
        .for_each(|disk| disk.set_capacity(Some(disk.used() + chance.scaled(1..=1 << 20))));
    machines.iter().for_each(|machine| site.view_disks.set_full(&machine.view_directory(), true));
    fault.last().await;
    log_disks.iter().for_each(|disk| disk.set_capacity(None));
    machines.iter().for_each(|machine| site.view_disks.set_full(&machine.view_directory(), false));
}

pub async fn wipe(fault: &Fault<'_>) {
    let role = fault.chance.pick(&[Role::Log, Role::View]);
    let Some(machine) = fragile(fault, role) else { return };
    fault.fire(format!("the {role} of {}", machine.name));
    let _hold = machine.cut_power(fault.site, Loss::Unsynced).await;
    if role == Role::Log {
        machine.wipe_log(fault.site)
    } else {
        machine.wipe_views(fault.site)
    }
    fault.last().await;
}

/// Flips one bit of a file. Log files are mostly empty space, so a byte that holds data is chosen.
pub fn rot(fault: &Fault<'_>) {
    let Fault { site, chance, .. } = fault;
    let role = chance.pick(&[Role::Log, Role::View]);
    let Some(machine) = fragile(fault, role) else { return };
    let disks = machine.disks_of(site, role);
    let files_of = |disk: &SimDisk| {
        disk.list()
            .unwrap_or_default()
            .into_iter()
            .map(|file| (disk.clone(), file))
            .collect::<Vec<_>>()
    };
    let files: Vec<_> = disks.iter().flat_map(files_of).collect();
    if files.is_empty() {
        return;
    }
    let (disk, file) = chance.pick(&files);
    let bytes = disk.bytes(&file).unwrap_or_default();
    let used: Vec<u64> =
        (0..).zip(bytes).filter(|(_, byte)| *byte != 0).map(|(at, _)| at).collect();
    if used.is_empty() {
        return;
    }
    let at = chance.pick(&used);
    site.recorder.note_damage(&machine.name, role);
    // A byte that is not durable yet cannot rot.
    if disk.flip(&file, at, 1 << chance.below(8)).is_ok() {
        fault.fire(format!("byte {at} of {file} on {}", machine.name));
    }
}

/// A small file of a stopped or killed node is missing or empty when the node starts again.
pub async fn lose_file(fault: &Fault<'_>) {
    let Fault { site, chance, .. } = fault;
    let role = chance.pick(&[Role::Log, Role::View]);
    let Some(machine) = fragile(fault, role) else { return };
    let _hold = match chance.one_in(2) {
        true => machine.cut_power(site, Loss::Nothing).await,
        false => machine.shut_down().await,
    };
    let records = machine.records(site, role).expect("the files of a machine can be listed");
    if records.is_empty() || fragile(fault, role).is_none() {
        return;
    }
    site.recorder.note_damage(&machine.name, role);
    match chance.pick(&records).spoil(chance).await {
        Ok(spoiled) => {
            fault.fire(format!("{spoiled} on {}", machine.name));
            site.spawn(put_back_if_refused(Rc::clone(site), machine, role, spoiled));
        }
        Err(error) => site.recorder.note("fault", format!("{} fails: {error}", fault.event)),
    }
}

/// The operator restores a file from a copy if the node does not start its role without it.
async fn put_back_if_refused(site: Rc<Site>, machine: Rc<Machine>, role: Role, spoiled: Spoiled) {
    while !spoiled.is_replaced() {
        site.env.sleep(Duration::from_secs(2)).await;
        let progress = machine.progress();
        let has_role = match role {
            Role::Log => progress.log.is_some(),
            _ => !progress.views.is_empty(),
        };
        if has_role {
            return;
        }
        // A log that is out of service rebuilds itself.
        let lacks_views = role == Role::View && machine.is_staying();
        if lacks_views || machine.refusal.borrow().is_some() {
            let _hold = machine.shut_down().await;
            if spoiled.is_replaced() {
                return;
            }
            let outcome = spoiled.put_back().await;
            site.recorder.note("operator", format!("{spoiled}, and is put back: {outcome:?}"));
            if outcome.is_ok() {
                return;
            }
        }
    }
}

/// A log node gets back a copy of its disk, as from a snapshot of its machine. Raft does not
/// survive that unless the node notices it, so other faults pause until the other log nodes have
/// seen what it had.
pub async fn older(fault: &Fault<'_>) {
    let site = fault.site;
    let Some(copy) = fragile(fault, Role::Log)
        .and_then(|machine| machine.log_disk(site))
        .map(|disk| disk.copy())
    else {
        return;
    };
    site.env.sleep(fault.event.lasts).await;
    let _alone = site.weather.write().await;
    let _no_change_of_members = site.operator.busy.lock().await;
    site.env.sleep(WITNESSED_AFTER).await;
    if !site.operator.are_all_voters_sound(site).await {
        return;
    }
    site.env.sleep(WITNESSED_AFTER).await;
    let Some(machine) = fragile(fault, Role::Log) else { return };
    fault.fire(&machine.name);
    let _hold = machine.cut_power(site, Loss::Unsynced).await;
    site.recorder.note_damage(&machine.name, Role::Log);
    site.cluster.borrow_mut().set_disk(&machine.name, copy);
}

fn fragile(fault: &Fault<'_>, role: Role) -> Option<Rc<Machine>> {
    let scenario = &fault.site.scenario;
    let name = if role == Role::Log { &scenario.fragile_log } else { &scenario.fragile_view };
    fault.site.machine(name).filter(|_| !fault.site.has_had_disaster.get())
}
