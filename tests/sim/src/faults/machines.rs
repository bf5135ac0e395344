//! Faults of processes, power and processors.

use super::Fault;
use crate::scenario::Kind;
use crate::site::{Machine, names};
use beam_disk::sim::Loss;
use beam_wire::Role;
use beam_wire::env::sim::Work;
use futures::future::join_all;
use std::rc::Rc;

/// Stops or kills a process. Power may fail later: before it has started again, or soon after.
pub async fn end_process(fault: &Fault<'_>) {
    let Fault { site, chance, event } = fault;
    let machine = site.victim(chance).await;
    let mut hold = Some(machine.hold());
    fault.fire(&machine.name);
    if event.kind == Kind::Restart {
        machine.stop()
    } else {
        machine.kill(site)
    }
    if event.kind == Kind::PowerCutAfterKill {
        hold.take_if(|_| !chance.one_in(3));
        site.outlast(chance.ms(100..=3000)).await;
        site.recorder.note("fault", format!("{event}: {} loses power", machine.name));
        hold = Some(machine.cut_power(site, loss(fault)).await);
    }
    fault.last().await;
    leave_to_operator(fault, &[machine]);
    drop(hold);
}

pub async fn cut_power(fault: &Fault<'_>) {
    let Fault { site, chance, event } = fault;
    let victim = site.victim(chance).await;
    let machines = site.machines_that(|machine| match event.kind {
        Kind::Blackout => true,
        Kind::DatacenterPowerCut => machine.datacenter == victim.datacenter,
        _ => machine.name == victim.name,
    });
    let loss = loss(fault);
    fault.fire(format!("{} ({loss:?})", names(&machines)));
    // A disk that stalls first has more to lose.
    let stalled = victim.log_disk(site).filter(|_| chance.one_in(2));
    if let Some(disk) = &stalled {
        disk.hang_syncs(true);
        site.env.sleep(chance.ms(30..=800)).await;
        site.recorder.note(
            "fault",
            format!("{event}: the disk of {} has stalled, and now the power fails", victim.name),
        );
    }
    let holds = join_all(machines.iter().map(|machine| machine.cut_power(site, loss))).await;
    stalled.inspect(|disk| disk.hang_syncs(false));
    fault.last().await;
    leave_to_operator(fault, &machines);
    // Machines take different times to boot.
    let booting = holds.into_iter().map(|hold| async move {
        site.outlast(chance.ms(1..=2000)).await;
        drop(hold);
    });
    join_all(booting).await;
}

fn loss(fault: &Fault<'_>) -> Loss {
    fault.chance.pick(&[Loss::Unsynced, Loss::Torn])
}

/// Machines that are down when everything heals stay so until the status names them.
fn leave_to_operator(fault: &Fault<'_>, machines: &[Rc<Machine>]) {
    if fault.site.is_healed() {
        machines.iter().for_each(|machine| machine.is_off.set(true));
    }
}

pub async fn pause(fault: &Fault<'_>) {
    let machine = fault.site.victim(&fault.chance).await;
    fault.fire(&machine.name);
    let _pause = machine.host.pause();
    fault.last().await;
}

/// The machine gets its processor in slices, as under a quota, and its blocking work takes longer.
pub async fn slow_down(fault: &Fault<'_>) {
    let Fault { site, chance, .. } = fault;
    let machine = site.victim(chance).await;
    let (runs, waits) = (chance.ms(2..=50), chance.ms(10..=400));
    fault.fire(format!("{} runs for {runs:?}, and then waits for {waits:?}", machine.name));
    machine.host.set_work(Work { usual: chance.ms(50..=1000), aside: chance.ms(1000..=10_000) });
    let throttling = async {
        loop {
            site.env.sleep(runs).await;
            let _pause = machine.host.pause();
            site.env.sleep(waits).await;
        }
    };
    tokio::select! { biased; () = fault.last() => {}, () = throttling => {} }
    machine.host.set_work(machine.settings.work);
}

/// An operator changes `[log] local_reads`, and restarts one log node after the other, whether the
/// one before is back or not.
pub async fn switch_local_reads(fault: &Fault<'_>) {
    let Fault { site, event, .. } = fault;
    site.edit_topology(|topology| topology.log.local_reads ^= true);
    fault.fire(if site.topology().log.local_reads { "on" } else { "off" });

    let machines = site.machines_that(|machine| machine.has(Role::Log));
    for machine in &machines {
        if !site.is_healed() {
            machine.stop();
        }
        site.outlast(event.lasts / machines.len() as u32).await;
    }
}
