//! Links that are thin, or that drop large packets.

mod followers;
mod leaders;
mod writers;

use anyhow::{Context, Result};
use beam_client::{Builder, Client, Position, Term};
use beam_remote::log::RemoteLog;
use beam_tests::layouts::one_view_each;
use beam_tests::{ClientExt, SimCluster, eventually, iri, ms, name, noise, seconds, simulate, urn};
use beam_wire::env::Env;
use beam_wire::env::sim::{Bottleneck, SimWorld};
use beam_wire::message::log::Entry;
use beam_wire::topology::Topology;
use beam_wire::{LogIndex, Name, Role};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

const DATACENTERS: [&str; 3] = ["va", "or", "ie"];

/// Three datacenters with one view and two api nodes each. `va` leads.
struct LimitedLinks {
    cluster: SimCluster,
    env: Env,
    log: RemoteLog,
    /// The clients, which fail over to other datacenters.
    clients: BTreeMap<Name, Client>,
}

fn small(topology: &mut Topology) {
    one_view_each(topology);
    for view in topology.nodes.iter_mut().filter(|node| node.has_role(Role::View)) {
        view.roles = vec![Role::View, Role::Api];
    }
}

impl LimitedLinks {
    async fn start(world: SimWorld) -> Result<LimitedLinks> {
        let mut cluster = SimCluster::start_with(world, small).await?;
        let clients = cluster.clients_everywhere().await?;
        let story = LimitedLinks { env: cluster.env(), log: cluster.log("or")?, clients, cluster };
        story.env.sleep(seconds(1)).await;
        let leads = async || story.leader().await;
        eventually("va leads")
            .within(seconds(60))
            .sees(leads, |(leader, _)| leader == "log-va")
            .await?;
        story.env.sleep(seconds(1)).await;
        Ok(story)
    }

    fn client(&self, datacenter: &str) -> &Client {
        &self.clients[&name(datacenter)]
    }

    /// The leader and the term, as the log node of `or` knows them.
    async fn leader(&self) -> Result<(String, u64)> {
        let info = self.log.info(&name("log-or"), self.env.now() + seconds(5)).await?;
        Ok((info.leader.map(|leader| leader.to_string()).unwrap_or_default(), info.term))
    }

    /// All directions from one datacenter to another.
    fn directions(&self, from: &str, to: &str) -> Vec<(SocketAddr, SocketAddr)> {
        let [from, to] = [from, to].map(|datacenter| self.cluster.addresses(datacenter));
        from.iter().flat_map(|from| to.iter().map(|to| (*from, *to))).collect()
    }

    /// Limits all that a datacenter sends to the others together, or ends that.
    fn limit_uplink(&self, datacenter: &str, bottleneck: Option<Bottleneck>) {
        let (net, router) =
            (self.cluster.world.net(), DATACENTERS.iter().position(|other| *other == datacenter));
        for (from, to) in others(datacenter).flat_map(|other| self.directions(datacenter, other)) {
            match bottleneck.zip(router) {
                Some((bottleneck, router)) => net.limit_shared(from, to, bottleneck, router as u64),
                None => net.limit(from, to, None),
            }
        }
    }

    /// Limits each direction between two datacenters.
    fn limit_links(&self, bottleneck: Bottleneck) {
        let links = DATACENTERS.into_iter().flat_map(|from| others(from).map(move |to| (from, to)));
        for (router, (from, to)) in (10..).zip(links) {
            for (from, to) in self.directions(from, to) {
                self.cluster.world.net().limit_shared(from, to, bottleneck, router);
            }
        }
    }

    /// The size of all entries.
    async fn log_bytes(&self) -> Result<usize> {
        let last = self.log.tail(true, self.env.now() + seconds(30)).await?.index;
        let (mut reader, mut bytes) = (self.log.read(None, LogIndex(1), true), 0);
        while reader.position() <= last {
            let entries = reader.next().await?.context("the log ends")?.entries;
            bytes += entries
                .iter()
                .map(|entry| if let Entry::Data { body, .. } = entry { body.len() } else { 0 })
                .sum::<usize>();
        }
        Ok(bytes)
    }

    /// Does some work while clients in these datacenters write a fact and read it, again and again.
    /// Returns how long the slowest of their calls took.
    async fn beside_small_calls<T>(
        &self,
        datacenters: &[&str],
        work: impl Future<Output = T>,
    ) -> Result<(T, Duration)> {
        // The start of each client's current call, and the longest time of those that have ended.
        let (began, slowest) = (RefCell::new(BTreeMap::new()), RefCell::new(Duration::ZERO));
        let begin_call = |datacenter: &str| {
            let before = began.borrow_mut().insert(datacenter.to_owned(), self.env.now());
            slowest.replace_with(|slowest| {
                before.map_or(*slowest, |before| (self.env.now() - before).max(*slowest))
            });
        };
        let call = async |datacenter: &&str| -> Result<()> {
            loop {
                begin_call(datacenter);
                let fact = [urn(datacenter), urn("p"), urn(self.env.random_u64())];
                self.client(datacenter).insert(fact).await?;
                begin_call(datacenter);
                self.client(datacenter).query_all("ASK { ?s ?p ?o }", Position::Latest).await?;
                begin_call(datacenter);
                self.env.sleep(ms(100)).await;
            }
        };
        tokio::select! { biased;
            done = work => {
                datacenters.iter().copied().for_each(begin_call);
                Ok((done, slowest.take()))
            }
            failed = futures::future::try_join_all(datacenters.iter().map(call)) => {
                Err(failed.expect_err("the calls go on"))
            }
        }
    }
}

fn run<T>(seed: u64, story: impl AsyncFnOnce(LimitedLinks) -> Result<T>) -> T {
    simulate(seed, async |world| story(LimitedLinks::start(world).await?).await)
}

fn others(datacenter: &str) -> impl Iterator<Item = &'static str> {
    DATACENTERS.into_iter().filter(move |other| *other != datacenter)
}

/// A link of this speed, behind a router that queues packets for 100 ms.
fn mbit(per_second: u64) -> Bottleneck {
    Bottleneck { bytes_per_second: per_second * 125_000, queue: ms(100) }
}

/// Facts with random texts, which do not compress.
fn facts(seed: u64, count: usize, text_bytes: usize) -> impl Iterator<Item = [Term; 3]> {
    (0..count).map(move |n| {
        let text = Term::string(noise(seed ^ (n as u64) << 32, text_bytes));
        [iri(format!("urn:{seed}:{n}")), iri("urn:text"), text]
    })
}

fn batch(seed: u64, count: usize, text_bytes: usize) -> Builder {
    let mut batch = Builder::new();
    facts(seed, count, text_bytes)
        .for_each(|fact| batch.insert(fact, None).expect("the fact is valid"));
    batch
}

/// The bytes of the texts in a [`large_batch`].
const BATCH_BYTES: usize = 90 * 10_000;

/// Nearly the largest entry.
fn large_batch(seed: u64) -> Builder {
    batch(seed, 90, 10_000)
}

/// Loads so many large batches.
async fn load(client: &Client, count: u64) -> Result<()> {
    let batches = futures::stream::iter(
        (0..count).map(|seed| Ok::<_, std::convert::Infallible>(large_batch(seed))),
    );
    client.load(batches, beam_client::LOADS_IN_FLIGHT, |_| {}).await?;
    Ok(())
}
