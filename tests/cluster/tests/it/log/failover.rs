//! How long writes wait for the next leader.

use super::members::apply;
use super::nodes::LogNodes;
use super::transfer::busy;
use super::{disk, prepared, wan};
use beam_disk::sim::Loss;
use beam_tests::{amount, ms, name, seconds, seeds, simulate};
use beam_wire::env::sim::Link;
use beam_wire::message::log::Change;
use std::time::Duration;

/// The leader, in va, is lost. Returns the longest time without an acknowledgement, as clients of
/// the others see it.
fn longest_gaps(seed: u64, lose: impl Fn(&mut LogNodes)) -> [Duration; 2] {
    prepared(seed, async |mut nodes| {
        nodes.start_led_by_va().await;
        let clients = ["or", "ie"].map(|dc| busy(&mut nodes, dc, 16));
        // At any moment between two keepalives.
        nodes.env.sleep(ms(300 + nodes.env.random_below(100) as u64)).await;
        let lost = nodes.env.now();
        lose(&mut nodes);
        nodes.env.sleep(ms(900)).await;
        clients.map(|(seen, _)| seen.lock().unwrap().gap(lost - ms(100), nodes.env.now()))
    })
}

fn median(mut gaps: Vec<Duration>) -> Duration {
    gaps.sort_unstable();
    gaps[gaps.len() / 2]
}

#[test]
fn writes_resume_within_half_a_second() {
    let killed: Vec<_> = seeds(500..amount(507, 520))
        .map(|seed| longest_gaps(seed, |c| c.kill("log-va", Loss::Unsynced)))
        .collect();
    let cut: Vec<_> =
        seeds(520..amount(527, 540)).map(|seed| longest_gaps(seed, |c| c.cut_off("va"))).collect();
    for (what, gaps) in [("killed", killed), ("cut off", cut)] {
        let medians = [0, 1].map(|client| median(gaps.iter().map(|gap| gap[client]).collect()));
        println!("{what}: {medians:?} of {gaps:?}");
        assert!(medians.iter().all(|gap| *gap < ms(500)), "{what}: {medians:?}");
    }
}

/// What voters learn from one fault must not delay the next fail-over.
#[test]
fn the_sixth_fail_over_is_as_quick_as_the_first() {
    prepared(550, async |mut nodes| {
        nodes.options.preferred = Some(name("va"));
        nodes.options.stable_for = ms(3_000);
        nodes.start_all().await;
        let clients = ["or", "ie"].map(|dc| busy(&mut nodes, dc, 16));
        let operator = nodes.operator("or");
        let mut gaps = Vec::new();
        for _ in 0..6 {
            nodes.wait_until_led_by("log-va").await;
            nodes.env.sleep(ms(1_000)).await;
            let lost = nodes.env.now();
            nodes.cut_off("va");
            nodes.env.sleep(ms(4_000)).await;
            gaps.push(
                clients
                    .each_ref()
                    .map(|(seen, _)| seen.lock().unwrap().gap(lost - ms(100), nodes.env.now())),
            );
            nodes.world.net().heal();
            // By itself, leadership would return later each time.
            nodes.env.sleep(ms(3_000)).await;
            apply(&nodes, &operator, &Change::Lead { node: name("log-va") }, false).await.unwrap();
        }
        println!("{gaps:?}");
        assert!(gaps.iter().flatten().all(|gap| *gap < ms(500)), "{gaps:?}");
    });
}

/// On a busy machine, answers take longer than openraft waits for them.
#[test]
fn a_leader_of_slow_voters_keeps_leading() {
    simulate(570, async |world| {
        let hosts = ["log-1", "log-2", "log-3"].map(|host| (host, "va"));
        let mut nodes = LogNodes::of(&world, &hosts, disk(), wan());
        nodes.start_all().await;
        let leader = nodes.wait_for_leader().await;
        let client = nodes.client("va");
        let addresses: Vec<_> = nodes.machines.values().map(|machine| machine.address).collect();
        for (a, b) in addresses.iter().zip(addresses.iter().cycle().skip(1)) {
            world.net().set_link(*a, *b, Link::of(ms(75)));
        }
        let before = nodes.info(&leader).unwrap().term;
        for _ in 0..10 {
            nodes.env.sleep(ms(1_000)).await;
            client.append(vec!["x".into()], nodes.env.now() + ms(500)).await.unwrap();
        }
        assert_eq!(nodes.info(&leader).unwrap().term, before);
        Ok(())
    });
}

/// On a busy machine, the leader gets no processor for a moment, again and again. It is replaced
/// once at most.
#[test]
fn a_busy_leader_keeps_leading() {
    for seed in seeds(560..563) {
        simulate(seed, async |world| {
            let hosts = ["log-1", "log-2", "log-3"].map(|host| (host, "va"));
            let mut nodes = LogNodes::of(&world, &hosts, disk(), wan());
            nodes.start_all().await;
            nodes.wait_for_leader().await;
            nodes.env.sleep(ms(3_000)).await;

            let before = nodes.term();
            for _ in 0..8 {
                let leader = nodes.wait_for_leader().await;
                world.net().stall(nodes.machines[&leader].address, ms(170));
                nodes.env.sleep(ms(1_000)).await;
            }
            assert!(nodes.term() <= before + 1, "seed {seed}: {} elections", nodes.term() - before);
            Ok(())
        });
    }
}

/// A leader that is only hard to hear keeps leading.
#[test]
fn packet_loss_causes_no_election() {
    for seed in seeds(540..541) {
        simulate(seed, async |world| {
            let mut nodes =
                LogNodes::new(&world, disk(), Link { loss: 0.03, jitter: ms(10), ..wan() });

            nodes.start_led_by_va().await;
            nodes.env.sleep(ms(10_000)).await;
            let term = |c: &LogNodes| c.info("log-va").unwrap().term;
            let before = term(&nodes);
            nodes.env.sleep(seconds(amount(60, 1800))).await;
            assert_eq!(term(&nodes), before, "seed {seed}");

            // One voter now misses the leader for good, which is no majority.
            let [va, ie] = ["log-va", "log-ie"].map(|host| nodes.machines[host].address);
            nodes.world.net().part(&[va], &[ie]);
            nodes.env.sleep(seconds(2)).await;
            assert_eq!(term(&nodes), before, "seed {seed}");
            Ok(())
        });
    }
}

/// The measurement at the start ends before its last question.
#[test]
fn timers_fit_round_trips_that_take_long_to_measure() {
    simulate(580, async |world| {
        let hosts = ["log-1", "log-2", "log-3"].map(|host| (host, "va"));
        let mut nodes = LogNodes::of(&world, &hosts, disk(), wan());
        let addresses: Vec<_> = nodes.machines.values().map(|machine| machine.address).collect();
        for (a, b) in addresses.iter().zip(addresses.iter().cycle().skip(1)) {
            world.net().set_link(*a, *b, Link::of(ms(90)));
        }
        nodes.start_all().await;
        let client = nodes.client("va");
        nodes.env.sleep(ms(1_000)).await;
        let status = client.status(&name("log-3"), nodes.env.now() + ms(1_000)).await.unwrap();
        assert!(status.heartbeat_ms > 180, "{} ms", status.heartbeat_ms);
        Ok(())
    });
}
