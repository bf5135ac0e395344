//! One run: a healthy cluster, then work and events at the same time, then healing, then the last
//! checks.

use crate::check::{self, Checker, Violation};
use crate::operator::{databases, operations, repair};
use crate::recorder::{Line, Recorder};
use crate::scenario::Kind;
use crate::scenario::{Event, Scenario};
use crate::shared_bucket::SharedBucket;
use crate::site::Site;
use crate::{faults, work};
use beam_wire::env::sim::SimWorld;
use beam_wire::probe::Bug;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::LocalSet;
use tracing_subscriber::filter::Targets;

/// What a run has found.
#[derive(Default, Serialize, Deserialize)]
pub struct Outcome {
    pub violation: Option<Violation>,
    pub simulated: Duration,
    /// From the end of the last event until the cluster was healthy.
    pub healed_in: Duration,
    /// A hash of the time and the content of every packet.
    pub packets_hash: u64,
    pub packets: u64,
    pub counters: BTreeMap<String, u64>,
    pub timeline: Vec<Line>,
}

impl Outcome {
    /// Takes what the recorder has, and sums up the packets of all networks.
    fn of(recorder: &Recorder, worlds: &[SimWorld]) -> Outcome {
        let traces = || worlds.iter().map(|world| world.net().trace());
        Outcome {
            violation: recorder.violation(),
            simulated: recorder.now(),
            healed_in: Duration::ZERO,
            packets_hash: traces().map(|trace| trace.hash).fold(0, u64::wrapping_add),
            packets: traces().map(|trace| trace.packets).sum(),
            counters: recorder.counters.take(),
            timeline: recorder.timeline.take(),
        }
    }

    pub fn has_violated(&self, checker: Checker) -> bool {
        self.violation.as_ref().is_some_and(|violation| violation.checker == checker)
    }
}

/// Runs a scenario. Views keep their files in the current directory. A process can do this once.
pub fn run(scenario: Scenario, planted: Vec<Bug>, logged: Targets) -> anyhow::Result<Outcome> {
    SimWorld::run(scenario.seed, async |world| {
        let recorder = Recorder::install(&world, planted, logged);
        if scenario.has_shared_bucket() {
            Ok(run_shared_bucket(&world, scenario, recorder).await)
        } else {
            run_site(&world, scenario, recorder).await
        }
    })
}

async fn run_shared_bucket(
    world: &SimWorld,
    scenario: Scenario,
    recorder: Rc<Recorder>,
) -> Outcome {
    let tasks = LocalSet::new();
    let shared = SharedBucket::new(world, scenario, recorder.clone());
    until_violated(&recorder, tasks.run_until(Box::pin(shared.play()))).await;
    Outcome::of(&recorder, &shared.worlds)
}

async fn run_site(
    world: &SimWorld,
    scenario: Scenario,
    recorder: Rc<Recorder>,
) -> anyhow::Result<Outcome> {
    let tasks = LocalSet::new();
    let site = tasks.run_until(Site::build(world, scenario, recorder.clone())).await?;
    let mut healed_in = Duration::ZERO;
    until_violated(&recorder, tasks.run_until(Box::pin(play(&site, &mut healed_in)))).await;

    // A wrong answer says more than what has followed from it.
    let in_history = check::history::check(&site.history.borrow(), &recorder).err();
    let violation =
        in_history.into_iter().chain(recorder.violation()).min_by_key(|violation| violation.at);
    Ok(Outcome { violation, healed_in, ..Outcome::of(&recorder, std::slice::from_ref(world)) })
}

async fn until_violated(recorder: &Recorder, playing: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        () = recorder.violated() => {}
        () = playing => {}
    }
}

async fn play(site: &Rc<Site>, healed_in: &mut Duration) {
    site.spawn(check::cluster::watch_tasks(site.clone()));
    if let Err(why) = repair::until_healthy(site).await {
        return site.recorder.violate(Checker::Healing, format!("the new cluster {why}"));
    }
    if site.scenario.has_indexes
        && let Err(why) = databases::add_indexes(&site.operator.client).await
    {
        site.recorder.note("operator", format!("an index may be missing: {why}"));
    }
    databases::create_in_healthy_cluster(site).await;
    let began = site.env.now();
    site.heals_at.set(began + site.scenario.length);
    let events = site.scenario.events.iter().map(|event| async move {
        site.env.sleep_until(began + event.at).await;
        Box::pin(happen(site, event)).await
    });
    let events_then_healing = async {
        join_all(events).await;
        site.env.sleep_until(site.heals_at.get()).await;
        site.recorder.note("fault", "everything heals");
        let healing = site.env.now();
        let healed = Box::pin(repair::until_healthy(site)).await;
        *healed_in = site.env.now() - healing;
        match healed {
            Ok(()) => {
                databases::create_in_healthy_cluster(site).await;
                Box::pin(check::cluster::when_healthy(site)).await
            }
            Err(why) => site.recorder.violate(Checker::Healing, format!("the cluster {why}")),
        }
        site.is_work_over.set(true);
        site.woken.notify_waiters();
    };
    tokio::join!(biased; work::run(site), events_then_healing);
    Box::pin(check::cluster::at_the_end(site)).await;
}

async fn happen(site: &Rc<Site>, event: &Event) {
    if let Some(trigger) = event.during {
        return crate::pairs::run(site, event, trigger).await;
    }
    match event.kind {
        kind if kind.is_fault() => faults::inject(site, event).await,
        kind if kind.is_drill() => crate::drills::run(site, event).await,
        Kind::Wear => crate::wear::run(site, event).await,
        _ => operations::carry_out(site, event).await,
    }
}
