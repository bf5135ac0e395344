//! Clocks beyond what local reads assume. Within that, each machine has a [speed and an
//! offset](crate::scenario::Settings) of its own.

use super::Fault;
use crate::recorder::WrongClock;
use crate::scenario::Kind;
use crate::site::Machine;
use beam_wire::Role;

/// The wall clock jumps, and later jumps back: by less than a round trip, or at times beyond the
/// validity of all certificates.
pub async fn shift(fault: &Fault<'_>) {
    let Fault { site, chance, event } = fault;
    let machine = site.victim(chance).await;
    let range = if event.kind == Kind::ClockOffset { 5..=200 } else { 100..=100 * 86_400_000 };
    let by_ms = chance.scaled(range) as i64 * chance.pick(&[-1, 1]);
    fault.fire(format!("{} by {by_ms} ms", machine.name));

    let _excuse = site.scenario.clock_error.and_then(|_| excuse(fault, &machine));
    machine.host.shift_clock(by_ms);
    fault.last().await;
    machine.host.shift_clock(-by_ms);
}

/// The steady clock runs several percent too fast or too slow.
pub async fn drift(fault: &Fault<'_>) {
    let Fault { site, chance, .. } = fault;
    let machine = site.victim(chance).await;
    let percent = chance.scaled(2..=50) as f64 * chance.pick(&[-1.0, 1.0]);
    fault.fire(format!("{} by {percent} %", machine.name));

    let _excuse = excuse(fault, &machine);
    machine.host.set_clock_speed(1.0 + percent / 100.0);
    fault.last().await;
    machine.host.set_clock_speed(machine.settings.clock_speed);
}

/// A hypervisor stops the machine together with its clocks. A time daemon corrects the wall clock
/// soon after it has resumed.
pub async fn stop(fault: &Fault<'_>) {
    let Fault { site, chance, .. } = fault;
    let machine = site.victim(chance).await;
    fault.fire(&machine.name);

    let _excuse = excuse(fault, &machine);
    let (began, pause) = (site.env.now(), machine.host.pause());
    machine.host.set_clock_speed(0.0);
    fault.last().await;

    let lost_ms = (site.env.now() - began).as_millis() as i64;
    machine.host.set_clock_speed(machine.settings.clock_speed);
    machine.host.shift_clock(-lost_ms);
    drop(pause);
    site.outlast(chance.ms(100..=3000)).await;
    machine.host.shift_clock(lost_ms);
}

/// Only the clocks of log nodes can make a read stale, and only with local reads.
fn excuse<'a>(fault: &Fault<'a>, machine: &Machine) -> Option<WrongClock<'a>> {
    let site = fault.site;
    (site.scenario.has_local_reads() && machine.has(Role::Log)).then(|| site.recorder.wrong_clock())
}
