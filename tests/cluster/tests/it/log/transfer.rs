//! How leadership transfers affect writers.

use super::members::{apply, drain};
use super::nodes::LogNodes;
use super::prepared;
use beam_disk::sim::Loss;
use beam_tests::{amount, ms, name, seeds};
use beam_wire::env::Task;
use beam_wire::message::log::Change;
use beam_wire::{CallError, Name};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// Acknowledgement times and errors of the appends from one datacenter.
#[derive(Default)]
pub struct Seen {
    pub acknowledged: Vec<Instant>,
    pub failed: Vec<CallError>,
}

impl Seen {
    /// The longest time without an acknowledgement between two instants.
    pub fn gap(&self, from: Instant, to: Instant) -> Duration {
        let inside = self.acknowledged.iter().copied().filter(|at| (from..to).contains(at));
        let ends: Vec<Instant> = [from].into_iter().chain(inside).chain([to]).collect();
        ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap()
    }
}

/// Clients of a datacenter that append continuously, with this many appends in flight.
pub fn busy(
    nodes: &mut LogNodes,
    datacenter: &str,
    in_flight: u64,
) -> (Arc<Mutex<Seen>>, Vec<Task>) {
    let seen = Arc::new(Mutex::new(Seen::default()));
    let appender = nodes.client(datacenter).appender();
    let one = |n: u64| {
        let (env, seen, appender) = (nodes.env.clone(), seen.clone(), appender.clone());
        nodes.env.tasks().serve("writer", async move {
            // Spread over time, so that acknowledgements arrive continuously.
            env.sleep(ms(128 * n / in_flight)).await;
            loop {
                let outcome = appender.append("x".into(), env.now() + ms(10_000)).await;
                let mut seen = seen.lock().unwrap();
                match outcome {
                    Ok(_) => seen.acknowledged.push(env.now()),
                    Err(e) => seen.failed.push(e),
                }
            }
        })
    };
    let tasks = (0..in_flight).map(one).collect();
    (seen, tasks)
}

/// Leadership moves to the preferred datacenter under load. `round_trips` has, for each datacenter,
/// the longer of those to the old and to the new leader.
fn transfer_under_load(seed: u64, to: &str, round_trips: [u64; 3]) {
    let to: Name = name(to);
    prepared(seed, async |mut nodes| {
        nodes.options.preferred = Some(to.clone());
        nodes.options.stable_for = ms(3000);
        nodes.start_all().await;
        let busy: Vec<_> = ["va", "or", "ie"].map(|dc| (dc, busy(&mut nodes, dc, 64))).into();
        let first = nodes.wait_for_leader().await;
        nodes.env.sleep(ms(1000)).await;
        let calm = nodes.env.now();
        let target = format!("log-{to}");
        assert_ne!(first, target, "seed {seed}: the preferred datacenter leads already");
        nodes
            .wait(|c| {
                c.info(&target).is_some_and(|i| i.leader == Some(name(&target))).then_some(())
            })
            .await;
        let moved = nodes.env.now();
        nodes.env.sleep(ms(1500)).await;
        for ((dc, (seen, _)), round_trip) in busy.iter().zip(round_trips.map(ms)) {
            let seen = seen.lock().unwrap();
            let before = seen.gap(calm, moved - ms(500));
            let around = seen.gap(moved - ms(500), moved + ms(800));
            let after = seen.gap(moved + ms(700), nodes.env.now());
            let longer = around.saturating_sub(before.max(after));
            let round_trips = longer.as_secs_f64() / round_trip.as_secs_f64();
            println!(
                "seed {seed}, {first} to {target}, from {dc}: at most {before:?} between two \
                 acknowledgements before, {after:?} after, {around:?} around: {round_trips:.1} \
                 round trips longer"
            );
            assert!(seen.failed.is_empty(), "seed {seed}: {:?}", seen.failed[0]);
            assert!(
                round_trips < 2.5,
                "seed {seed}, from {dc}: {round_trips:.1} round trips longer"
            );
        }
    });
}

#[test]
fn a_leadership_transfer_fails_no_append_and_delays_none_for_long() {
    for seed in seeds(80..amount(81, 84)) {
        transfer_under_load(seed, "ie", [76, 130, 76]);
        transfer_under_load(seed, "or", [60, 60, 130]);
    }
}

/// The transfer target is killed this many milliseconds after the command. The only other node is
/// in a drained datacenter, and must still become leader.
fn target_dies(after: u64) {
    prepared(90, async |mut nodes| {
        nodes.start_all().await;
        nodes.wait_for_leader().await;
        let operator = nodes.operator("or");
        let lead = |node: &str| Change::Lead { node: name(node) };
        for change in [drain("va"), lead("log-or")] {
            apply(&nodes, &operator, &change, false).await.unwrap();
        }
        nodes.wait_until_led_by("log-or").await;
        let env = nodes.env.clone();
        let order = lead("log-ie");
        let dies = env.timeout(ms(after), apply(&nodes, &operator, &order, false)).await;
        nodes.kill("log-ie", Loss::Unsynced);
        let client = nodes.client("or");
        let appended = client.append(vec!["x".into()], nodes.deadline_in(20)).await;
        assert!(appended.is_ok(), "killed after {after} ms ({dies:?}): {appended:?}");
    });
}

#[test]
fn the_transfer_target_may_die_at_any_moment() {
    (0..400).step_by(amount(60, 20)).for_each(target_dies);
}

/// The rest of a node may need seconds to stop. Meanwhile, a handover to the preferred datacenter
/// becomes due, and no quorum answers.
#[test]
fn a_leader_that_has_stopped_warns_of_nothing() {
    let warnings = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter("beam_log=warn")
        .with_writer(warnings.reopen().unwrap());

    prepared(90, async |mut nodes| {
        nodes.options.preferred = Some(name("ie"));
        nodes.options.stable_for = ms(3000);
        nodes.start_all().await;
        let leader = nodes.wait_for_leader().await;
        assert_ne!(leader, "log-ie");
        nodes.env.sleep(ms(2500)).await;

        // All nodes of a simulation run on this thread.
        let _recording = tracing::subscriber::set_default(subscriber.finish());
        nodes.stop_role(&leader).await;
        nodes.env.sleep(ms(10_000)).await;
    });
    assert_eq!(std::fs::read_to_string(warnings.path()).unwrap(), "");
}
