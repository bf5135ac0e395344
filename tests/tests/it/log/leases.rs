//! Read leases. That no read is stale despite faults is checked by the simulator, where half of the clusters use leases.

use super::cluster::Cluster;
use super::{disk, ms, wan};
use beam_disk::sim::Loss;
use beam_testbed::name;
use beam_wire::env::sim::{Link, SimWorld};

#[test]
fn a_linearizable_read_at_the_leader_needs_no_other_datacenter() {
    SimWorld::run(150, |world| async move {
        let mut cluster = Cluster::new(&world, disk(), wan());
        (cluster.options.preferred, cluster.options.read_lease) = (Some(name("va")), true);
        cluster.start_all().await;
        let clients = ["va", "or", "ie"].map(|dc| cluster.client(dc));
        cluster.wait_until_led_by("log-va").await;
        let last = clients[1].append(vec!["x".into()], cluster.deadline_in(10)).await.unwrap()[0];
        cluster.env.sleep(ms(500)).await;
        for (client, most) in clients.iter().zip([5, 65, 81]) {
            // Connects.
            client.tail(false, cluster.deadline_in(5)).await.unwrap();
            let began = cluster.env.now();
            assert!(client.tail(true, cluster.deadline_in(5)).await.unwrap() >= last);
            let took = cluster.env.now() - began;
            assert!(took <= ms(most), "{took:?}, at most {most} ms expected");
        }
        // Without the others, the lease ends.
        cluster.cut_off("va");
        cluster.env.sleep(ms(200)).await;
        assert!(clients[0].tail(true, cluster.deadline_in(1)).await.is_err());
    });
}

/// A cluster with leases that log-va leads. Its voters are close to one another, so they replace it quickly.
async fn led_by_va(world: &SimWorld, election_max_ms: [Option<u64>; 3]) -> Cluster {
    let mut cluster = Cluster::new(world, disk(), wan());
    (cluster.options.preferred, cluster.options.read_lease) = (Some(name("va")), true);
    world.net().set_link(cluster.machines["log-or"].address, cluster.machines["log-ie"].address, Link::of(ms(1)));
    for (host, max) in ["log-va", "log-or", "log-ie"].into_iter().zip(election_max_ms) {
        cluster.options.timer_settings.election = max.map(|max| (ms(max / 2), ms(max)));
        cluster.start(host).await;
    }
    cluster.options.timer_settings.election = None;
    cluster.wait_until_led_by("log-va").await;
    cluster
}

/// Cuts the leader off while it has a lease, lets the others acknowledge a write, and then reads at the old leader.
async fn check_no_stale_read(mut cluster: Cluster, after_the_cut: impl AsyncFnOnce(&mut Cluster)) {
    let (beside, writer) = (cluster.client("va").at(name("log-va")), cluster.client("or").at(name("log-or")));
    writer.append(vec!["before".into()], cluster.deadline_in(10)).await.unwrap();
    beside.tail(true, cluster.deadline_in(5)).await.unwrap();
    cluster.env.sleep(ms(1000)).await;
    let began = cluster.env.now();
    beside.tail(true, cluster.deadline_in(5)).await.unwrap();
    assert!(cluster.env.now() - began < ms(5), "the leader has no lease");
    cluster.cut_off("va");
    after_the_cut(&mut cluster).await;
    let written = writer.append(vec!["after".into()], cluster.deadline_in(20)).await.unwrap()[0];
    let read = beside.tail(true, cluster.deadline_in(1)).await;
    assert!(read.is_err(), "{written} was acknowledged, and then a linearizable read returned {read:?}");
}

#[test]
fn a_leader_with_longer_timers_trusts_a_promise_no_longer_than_its_voter_keeps_it() {
    SimWorld::run(151, |world| async move {
        let mut cluster = led_by_va(&world, [Some(1000), None, None]).await;
        let beside = cluster.client("va").at(name("log-va"));
        beside.tail(true, cluster.deadline_in(5)).await.unwrap();
        let outlast_promises = async |cluster: &mut Cluster| {
            // The voters have promised 175 ms at most, and the leader's own timers would say 500 ms.
            cluster.env.sleep(ms(180)).await;
            beside.tail(true, cluster.deadline_in(1)).await.unwrap_err();
        };
        check_no_stale_read(cluster, outlast_promises).await;
    });
}

#[test]
fn voters_that_restart_with_shorter_timers_keep_their_earlier_promises() {
    SimWorld::run(152, |world| async move {
        let restart = async |cluster: &mut Cluster| {
            cluster.options.read_lease = false;
            cluster.options.timer_settings.heartbeat = Some(ms(100));
            cluster.options.timer_settings.election = Some((ms(200), ms(300)));
            for host in ["log-or", "log-ie"] {
                cluster.kill(host, Loss::Unsynced);
                cluster.start(host).await;
            }
        };
        check_no_stale_read(led_by_va(&world, [Some(10_000); 3]).await, restart).await;
    });
}
