//! The faults. Each is one function that breaks something, waits, and ends the cause. It never
//! repairs what the fault has left.
//!
//! Faults know nothing of one another, so any of them overlap. The one exception is
//! [`Kind::OlderDisk`].

mod clocks;
mod disks;
mod machines;
mod network;

use crate::chance::Chance;
use crate::scenario::{Event, Kind};
use crate::site::Site;
use std::fmt::Display;
use std::rc::Rc;

/// One fault while it happens.
struct Fault<'a> {
    site: &'a Rc<Site>,
    event: &'a Event,
    chance: Chance,
}

pub async fn inject(site: &Rc<Site>, event: &Event) {
    let fault = Fault { site, event, chance: Chance::new(site.scenario.seed, &event.to_string()) };
    if event.kind == Kind::OlderDisk {
        return disks::older(&fault).await;
    }
    let _among_others = site.weather.read().await;
    if fault.chance.one_in(2) {
        site.rush(&fault.chance).await;
    }
    if site.is_healed() {
        return;
    }
    match event.kind {
        Kind::Restart | Kind::Kill | Kind::PowerCutAfterKill => machines::end_process(&fault).await,
        Kind::PowerCut | Kind::DatacenterPowerCut | Kind::Blackout => {
            machines::cut_power(&fault).await
        }
        Kind::Pause => machines::pause(&fault).await,
        Kind::SlowNode => machines::slow_down(&fault).await,
        Kind::LocalReadsSwitched => machines::switch_local_reads(&fault).await,
        Kind::ClockJump | Kind::ClockOffset => clocks::shift(&fault).await,
        Kind::ClockDrifts => clocks::drift(&fault).await,
        Kind::ClockStops => clocks::stop(&fault).await,
        Kind::SlowDisk | Kind::HungDisk => disks::delay(&fault).await,
        Kind::FailingDisk => disks::fail(&fault).await,
        Kind::NoDescriptors => disks::refuse_opens(&fault).await,
        Kind::FullDisk => disks::fill(&fault).await,
        Kind::WipedDisk => disks::wipe(&fault).await,
        Kind::BitRot => disks::rot(&fault),
        Kind::LostFile => disks::lose_file(&fault).await,
        Kind::LossBursts => network::lose_in_bursts(&fault).await,
        Kind::LargePacketsLost => network::lose_large_packets(&fault).await,
        Kind::Duplicates => network::duplicate(&fault).await,
        Kind::FullQueues => network::congest(&fault).await,
        Kind::DnsFailure | Kind::DnsLies => network::break_dns(&fault).await,
        _ => network::partition(&fault).await,
    }
}

impl Fault<'_> {
    fn fire(&self, text: impl Display) {
        self.site.fire(self.event, text);
    }

    /// Waits until the fault is over.
    async fn last(&self) {
        self.site.outlast(self.event.lasts).await;
        self.site.recorder.note("fault", format!("{} ends", self.event));
    }
}
