//! Local reads. That none is stale despite faults is checked by the simulator, where half of the
//! clusters have them.

use super::members::{apply, drain};
use super::nodes::{DATACENTERS, LogNodes};
use super::prepared;
use super::transfer::busy;
use beam_disk::sim::Loss;
use beam_remote::log::RemoteLog;
use beam_tests::{ms, name};
use beam_wire::env::sim::Link;
use beam_wire::{CallError, Version};
use std::time::Duration;

/// Runs a test on a cluster with local reads that log-va leads, with a client of the log node of
/// each datacenter.
fn story(
    seed: u64,
    clock_error: Option<Duration>,
    test: impl AsyncFnOnce(LogNodes, [RemoteLog; 3]),
) {
    prepared(seed, async |mut nodes| {
        (nodes.options.local_reads, nodes.options.clock_error) = (true, clock_error);
        nodes.start_led_by_va().await;

        let clients = DATACENTERS.map(|dc| nodes.client(dc).at(name(&format!("log-{dc}"))));
        for client in &clients {
            write(&nodes, client).await;
        }
        nodes.env.sleep(ms(1000)).await;
        test(nodes, clients).await;
    });
}

async fn timed<T>(nodes: &LogNodes, call: impl Future<Output = Result<T, CallError>>) -> (T, u128) {
    let began = nodes.env.now();
    (call.await.unwrap(), (nodes.env.now() - began).as_millis())
}

/// The version, and the milliseconds that the call has taken.
async fn write(nodes: &LogNodes, client: &RemoteLog) -> (Version, u128) {
    let (versions, took) =
        timed(nodes, client.append(vec!["x".into()], nodes.deadline_in(20))).await;
    (versions[0], took)
}

async fn read(nodes: &LogNodes, client: &RemoteLog) -> (Version, u128) {
    let (tail, took) = timed(nodes, client.tail_for_reads(nodes.deadline_in(5))).await;
    (tail.reply, took)
}

fn set_round_trip(nodes: &LogNodes, [one, other]: [&str; 2], round_trip_ms: u64) {
    let link = Link::of(ms(round_trip_ms) / 2);
    nodes.world.net().set_link(nodes.machines[one].address, nodes.machines[other].address, link);
}

#[test]
fn each_datacenter_reads_a_write_of_any_other_at_once() {
    // The longest times of a write from each datacenter, and of a read. Each hop within a
    // datacenter takes a millisecond here.
    for (clock_error, writes_ms, read_ms) in
        [(Some(ms(1)), [76, 110, 118], 10), (None, [96, 160, 176], 85)]
    {
        story(150, clock_error, async |nodes, clients| {
            for (writer, most) in clients.iter().zip(writes_ms) {
                for reader in &clients {
                    let (written, took) = write(&nodes, writer).await;
                    assert!(took <= most, "{clock_error:?}: a write took {took} ms");
                    let (version, took) = read(&nodes, reader).await;
                    assert!(
                        version >= written && took <= read_ms,
                        "{clock_error:?}: {version} in {took} ms"
                    );
                    assert!(read(&nodes, reader).await.1 <= 3);
                }
            }
        });
    }
}

#[test]
fn reads_stay_local_under_steady_writes() {
    story(151, Some(ms(1)), async |mut nodes, clients| {
        let _writers = DATACENTERS.map(|dc| busy(&mut nodes, dc, 3));
        for client in &clients {
            let mut times = Vec::new();
            for _ in 0..300 {
                times.push(read(&nodes, client).await.1);
            }
            times.sort_unstable();
            assert!(times[150] <= 4 && times[297] <= 15, "{times:?}");
        }
    });
}

#[test]
fn the_loss_of_a_followers_datacenter_pauses_no_write() {
    for (lost, other) in [(1, 2), (2, 1)] {
        story(152, Some(ms(1)), async |nodes, clients| {
            nodes.cut_off(DATACENTERS[lost]);
            for _ in 0..20 {
                assert!(write(&nodes, &clients[0]).await.1 <= 92);
            }
            assert!(read(&nodes, &clients[other]).await.1 <= 10);
            clients[lost].tail_for_reads(nodes.deadline_in(1)).await.unwrap_err();
        });
    }
}

/// An earlier version would take the commit index of openraft for released, and so does a node that
/// has just restarted.
#[test]
fn no_member_hears_that_a_held_entry_is_committed() {
    story(153, None, async |nodes, clients| {
        set_round_trip(&nodes, ["log-va", "log-or"], 4);
        let last = write(&nodes, &clients[0]).await.0.index;
        nodes.env.sleep(ms(1000)).await;

        let watch = async {
            nodes.env.sleep(ms(70)).await;
            let committed = |host| nodes.info(host).unwrap().committed;
            assert_eq!([committed("log-va"), committed("log-or")], [Some(last.next()), Some(last)]);
            for client in &clients {
                assert_eq!(client.tail(false, nodes.deadline_in(1)).await.unwrap().index, last);
            }
        };
        futures::join!(write(&nodes, &clients[0]), watch);
        nodes.wait_until_committed("log-or", last.next()).await;
    });
}

/// The leader is far from two voters, which are near each other and would replace it quickly.
#[test]
fn no_leader_is_elected_while_the_old_one_may_read() {
    story(154, None, async |nodes, [beside, writer, _]| {
        set_round_trip(&nodes, ["log-or", "log-ie"], 2);
        for follower in ["log-or", "log-ie"] {
            set_round_trip(&nodes, ["log-va", follower], 280);
        }
        nodes.env.sleep(ms(20_000)).await;
        nodes.wait_until_led_by("log-va").await;
        assert!(read(&nodes, &beside).await.1 <= 3, "the leader has no lease");

        nodes.cut_off("va");
        let written = write(&nodes, &writer).await.0;
        let read = beside.tail_for_reads(nodes.deadline_in(1)).await;
        assert!(
            read.is_err(),
            "{written} was acknowledged, and then a linearizable read returned {read:?}"
        );
    });
}

#[test]
fn a_fail_over_takes_no_longer_than_a_write_does() {
    let pause = |seed, local_reads| {
        prepared(seed, async |mut nodes| {
            nodes.options.local_reads = local_reads;
            nodes.start_led_by_va().await;
            let (seen, _writers) = busy(&mut nodes, "or", 8);
            nodes.env.sleep(ms(3000)).await;

            let began = nodes.env.now();
            nodes.cut_off("va");
            nodes.env.sleep(ms(3000)).await;
            seen.lock().unwrap().gap(began, nodes.env.now())
        })
    };
    // Each pause varies by up to 55 ms from seed to seed, which is most of the margin.
    let median = |local_reads| {
        let mut pauses = [160, 161, 162, 163, 164].map(|seed| pause(seed, local_reads));
        pauses.sort();
        pauses[pauses.len() / 2]
    };
    let (without, with) = (median(false), median(true));
    assert!(with <= without + ms(85), "{with:?} against {without:?}");
}

#[test]
fn a_voter_that_restarts_without_local_reads_keeps_its_promises() {
    story(155, None, async |mut nodes, _| {
        nodes.options.local_reads = false;
        // With these, a start does not measure its round trips.
        nodes.options.timer_settings.heartbeat = Some(ms(150));
        nodes.options.timer_settings.election = Some((ms(300), ms(400)));
        for waits_ms in [1000..1100, 0..100] {
            nodes.kill("log-or", Loss::Unsynced);
            let began = nodes.env.now();
            nodes.start("log-or").await;
            let took = nodes.env.now() - began;
            assert!(waits_ms.contains(&took.as_millis()), "{took:?}");
        }
    });
}

#[test]
fn a_transfer_of_leadership_makes_no_write_wait_for_promises() {
    story(156, Some(ms(1)), async |mut nodes, clients| {
        let (seen, _writers) = busy(&mut nodes, "or", 16);
        let operator = nodes.operator("va");
        nodes.env.sleep(ms(1000)).await;

        let began = nodes.env.now();
        apply(&nodes, &operator, &drain("va"), true).await.unwrap();
        nodes.wait(|nodes| nodes.leader().filter(|leader| leader != "log-va")).await;
        nodes.env.sleep(ms(2000)).await;
        let gap = seen.lock().unwrap().gap(began, nodes.env.now());
        assert!(gap <= ms(280), "{gap:?}");
        assert!(read(&nodes, &clients[0]).await.1 <= 15, "reads are local again");
    });
}

#[test]
fn a_wrong_clock_is_reported_and_then_not_used() {
    story(158, Some(ms(1)), async |mut nodes, clients| {
        let (operator, host) = (nodes.operator("va"), nodes.world.host("log-ie"));
        let warnings = async || {
            nodes.env.sleep(ms(5000)).await;
            let written = write(&nodes, &clients[1]).await.0;
            assert!(read(&nodes, &clients[2]).await.0 >= written);
            operator
                .status(&name("log-ie"), nodes.deadline_in(5))
                .await
                .unwrap()
                .warnings
                .into_iter()
                .map(|warning| warning.message)
                .collect::<String>()
        };
        assert_eq!(warnings().await, "");

        host.shift_clock(-300);
        let warning = warnings().await;
        assert!(warning.contains("that of the leader log-va differ by at least 2"), "{warning}");
        host.shift_clock(300);
        host.set_clock_speed(0.9);
        assert!(warnings().await.contains("differ in speed"));

        host.set_clock_speed(1.0);
        nodes.env.sleep(ms(20_000)).await;
        assert_eq!(warnings().await, "");
        assert!(read(&nodes, &clients[2]).await.1 <= 3);
    });
}

#[test]
fn only_reads_trust_the_clocks() {
    story(159, Some(ms(1)), async |nodes, clients| {
        nodes.cut_off("ie");
        nodes.world.host("log-ie").set_clock_speed(0.0);
        let written = write(&nodes, &clients[0]).await.0;

        assert!(
            read(&nodes, &clients[2]).await.0 < written,
            "a clock that stands still makes a read stale"
        );
        clients[2].tail(true, nodes.deadline_in(1)).await.unwrap_err();
    });
}
