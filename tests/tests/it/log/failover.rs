//! How long writes wait for the next leader.

use super::cluster::Cluster;
use super::members::apply;
use super::transfer::busy;
use super::{disk, ms, wan};
use beam_disk::sim::Loss;
use beam_testbed::name;
use beam_tests::seeds;
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::message::log::Change;
use std::time::Duration;

/// The leader, in va, is lost. Returns the longest time without an acknowledgement, as clients of
/// the others see it.
fn longest_gaps(seed: u64, lose: impl Fn(&mut Cluster)) -> [Duration; 2] {
    SimWorld::run(seed, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.preferred = Some(name("va"));
        cluster.start_all().await;
        cluster.wait_until_led_by("log-va").await;
        let clients = ["or", "ie"].map(|dc| busy(&mut cluster, dc, 16));
        // At any moment between two keepalives.
        cluster.env.sleep(ms(300 + cluster.env.random_below(100) as u64)).await;
        let lost = cluster.env.now();
        lose(&mut cluster);
        cluster.env.sleep(ms(900)).await;
        clients.map(|(seen, _)| seen.lock().unwrap().gap(lost - ms(100), cluster.env.now()))
    })
}

fn median(mut gaps: Vec<Duration>) -> Duration {
    gaps.sort_unstable();
    gaps[gaps.len() / 2]
}

#[test]
fn writes_resume_within_half_a_second() {
    let killed: Vec<_> = seeds(500..520)
        .map(|seed| longest_gaps(seed, |c| c.kill("log-va", Loss::Unsynced)))
        .collect();
    let cut: Vec<_> = seeds(520..540).map(|seed| longest_gaps(seed, |c| c.cut_off("va"))).collect();
    for (what, gaps) in [("killed", killed), ("cut off", cut)] {
        let medians = [0, 1].map(|client| median(gaps.iter().map(|gap| gap[client]).collect()));
        println!("{what}: {medians:?} of {gaps:?}");
        assert!(medians.iter().all(|gap| *gap < ms(500)), "{what}: {medians:?}");
    }
}

/// What voters learn from one fault must not delay the next fail-over.
#[test]
fn the_sixth_fail_over_is_as_quick_as_the_first() {
    SimWorld::run(550, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        cluster.options.preferred = Some(name("va"));
        cluster.options.stable_for = ms(3_000);
        cluster.start_all().await;
        let clients = ["or", "ie"].map(|dc| busy(&mut cluster, dc, 16));
        let operator = cluster.operator("or");
        let mut gaps = Vec::new();
        for _ in 0..6 {
            cluster.wait_until_led_by("log-va").await;
            cluster.env.sleep(ms(1_000)).await;
            let lost = cluster.env.now();
            cluster.cut_off("va");
            cluster.env.sleep(ms(4_000)).await;
            gaps.push(
                clients
                    .each_ref()
                    .map(|(seen, _)| seen.lock().unwrap().gap(lost - ms(100), cluster.env.now())),
            );
            world.net().heal();
            // By itself, leadership would return later each time.
            cluster.env.sleep(ms(3_000)).await;
            apply(&cluster, &operator, &Change::Lead { node: name("log-va") }, false)
                .await
                .unwrap();
        }
        println!("{gaps:?}");
        assert!(gaps.iter().flatten().all(|gap| *gap < ms(500)), "{gaps:?}");
    });
}

/// On a busy machine, answers take longer than openraft waits for them.
#[test]
fn a_leader_of_slow_voters_keeps_leading() {
    SimWorld::run(570, |world| async move {
        let hosts = ["log-1", "log-2", "log-3"].map(|host| (host.to_owned(), "va"));
        let mut cluster = Cluster::of(&world, &hosts, disk(), wan());
        cluster.start_all().await;
        let leader = cluster.wait_for_leader().await;
        let client = cluster.client("va");
        let addresses: Vec<_> = cluster.machines.values().map(|machine| machine.address).collect();
        for (a, b) in addresses.iter().zip(addresses.iter().cycle().skip(1)) {
            world.net().set_link(*a, *b, Link::of(ms(75)));
        }
        let before = cluster.info(&leader).unwrap().term;
        for _ in 0..10 {
            cluster.env.sleep(ms(1_000)).await;
            client.append(vec!["x".into()], cluster.env.now() + ms(500)).await.unwrap();
        }
        assert_eq!(cluster.info(&leader).unwrap().term, before);
    });
}

/// On a busy machine, the leader gets no processor for a moment, again and again. It is replaced
/// once at most.
#[test]
fn a_busy_leader_keeps_leading() {
    for seed in seeds(560..563) {
        SimWorld::run(seed, |world| async move {
            let hosts = ["log-1", "log-2", "log-3"].map(|host| (host.to_owned(), "va"));
            let mut cluster = Cluster::of(&world, &hosts, disk(), wan());
            cluster.start_all().await;
            cluster.wait_for_leader().await;
            cluster.env.sleep(ms(3_000)).await;
            let term = |c: &Cluster| {
                c.machines.keys().map(|host| c.info(host).unwrap().term).max().unwrap()
            };
            let before = term(&cluster);
            for _ in 0..8 {
                let leader = cluster.wait_for_leader().await;
                world.net().stall(cluster.machines[&leader].address, ms(170));
                cluster.env.sleep(ms(1_000)).await;
            }
            assert!(
                term(&cluster) <= before + 1,
                "seed {seed}: {} elections",
                term(&cluster) - before
            );
        });
    }
}

/// A leader that is only hard to hear keeps leading.
#[test]
fn packet_loss_causes_no_election() {
    for seed in seeds(540..541) {
        SimWorld::run(seed, |world| async move {
            let mut cluster =
                Cluster::new(&world, disk(), Link { loss: 0.03, jitter: ms(10), ..wan() });
            cluster.options.preferred = Some(name("va"));
            cluster.start_all().await;
            cluster.wait_until_led_by("log-va").await;
            cluster.env.sleep(ms(10_000)).await;
            let term = |c: &Cluster| c.info("log-va").unwrap().term;
            let before = term(&cluster);
            cluster.env.sleep(Duration::from_secs(60)).await;
            assert_eq!(term(&cluster), before, "seed {seed}");
        });
    }
}

/// The measurement at the start ends before its last question.
#[test]
fn timers_fit_round_trips_that_take_long_to_measure() {
    SimWorld::run(580, |world| async move {
        let hosts = ["log-1", "log-2", "log-3"].map(|host| (host.to_owned(), "va"));
        let mut cluster = Cluster::of(&world, &hosts, disk(), wan());
        let addresses: Vec<_> = cluster.machines.values().map(|machine| machine.address).collect();
        for (a, b) in addresses.iter().zip(addresses.iter().cycle().skip(1)) {
            world.net().set_link(*a, *b, Link::of(ms(90)));
        }
        cluster.start_all().await;
        let client = cluster.client("va");
        cluster.env.sleep(ms(1_000)).await;
        let status = client.status(&name("log-3"), cluster.env.now() + ms(1_000)).await.unwrap();
        assert!(status.heartbeat_ms > 180, "{} ms", status.heartbeat_ms);
    });
}
