//! Drills: one gray fault or one greedy client at a time, in a healthy cluster.
//!
//! Faults that overlap excuse any delay. A drill therefore waits until the others have ended, and
//! keeps them away. Meanwhile a client in each sound datacenter makes one small request after
//! another, and [`Checker::Isolation`] demands that each succeeds within seconds.

use crate::chance::Chance;
use crate::check::Checker;
use crate::operator::repair;
use crate::scenario::{Event, Kind};
use crate::site::network::{Effect, towards};
use crate::site::{Site, names};
use crate::work::data::Query;
use crate::work::{Worker, ballast, read_latest, write_once};
use anyhow::{Context, Result};
use beam_client::{Builder, Client};
use beam_wire::env::sim::Bottleneck;
use beam_wire::{Code, Name, Role};
use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use std::time::Duration;

/// "Within seconds": a stall, its probes and an election, twice if the next leader shares the links
/// of the first.
const SMALL_WITHIN: Duration = Duration::from_secs(15);
/// After a passing error or a drop, writes resume within this time.
const RESUMES_WITHIN: Duration = Duration::from_secs(60);
/// How long a drill waits for what earlier faults have left to pass.
const HEALTHY_WITHIN: Duration = Duration::from_secs(20);

/// One drill while it happens.
struct Drill<'a> {
    site: &'a Site,
    event: &'a Event,
    chance: Chance,
}

pub async fn run(site: &Site, event: &Event) {
    let _alone = site.weather.write().await;
    let _no_operation = site.operator.busy.lock().await;
    let drill = Drill { site, event, chance: Chance::new(site.scenario.seed, &event.to_string()) };
    if !drill.is_healthy_soon().await {
        return;
    }
    repair::make_machines_fast(site);
    let outcome = match event.kind {
        Kind::GreedyLoad => drill.load_over_thin_links().await,
        Kind::SickLeaderLinks => drill.break_links_of_leader().await,
        Kind::PassingFileErrors => drill.fail_files_of_majority().await,
        _ => drill.fill_views().await,
    };
    match outcome {
        Ok(()) => site.recorder.count(event.kind),
        Err(why) => site.recorder.violate(Checker::Isolation, format!("{event}: {why:#}")),
    }
    site.recorder.note("fault", format!("{event} ends"));
}

impl Drill<'_> {
    async fn is_healthy_soon(&self) -> bool {
        let Site { env, operator, .. } = self.site;
        let give_up = env.now() + HEALTHY_WITHIN;
        while env.now() < give_up && self.site.topology().datacenters.len() >= 3 {
            if operator.health(self.site).await.is_ok_and(|health| health.findings.is_empty()) {
                return true;
            }
            env.sleep(Duration::from_secs(2)).await;
        }
        false
    }

    /// All links between datacenters are thin. A client sends many large writes at once, and hedges
    /// and repeats each of them.
    async fn load_over_thin_links(&self) -> Result<()> {
        const WRITES: u64 = 16;
        const ATTEMPTS: usize = 3;
        let Drill { site, chance, .. } = self;
        let topology = site.topology();
        let datacenters = topology.datacenters.clone();
        // A link carries a copy of each entry for each log node behind it. So each write takes a
        // second, whatever the topology.
        let log_nodes = |datacenter| {
            topology.nodes_in(datacenter).filter(|node| node.has_role(Role::Log)).count()
        };
        let copies = datacenters.iter().map(log_nodes).max().unwrap_or(1) as u64;
        let write_bytes = chance.scaled(125_000..=250_000);
        let link =
            Bottleneck { bytes_per_second: write_bytes * copies, queue: chance.ms(20..=300) };
        let pairs =
            datacenters.iter().flat_map(|from| datacenters.iter().map(move |to| (from, to)));
        let limit = |(router, (from, to))| {
            site.disturb(
                towards(&site.addresses_in(from), &site.addresses_in(to)),
                Effect::SharedQueue(link, router),
            )
        };
        let _links = Vec::from_iter((0..).zip(pairs.filter(|(from, to)| from != to)).map(limit));

        // Deletes of facts that do not exist have bytes in the log, and leave nothing for other
        // clients to read. No node could keep a client from filling a link with its own requests.
        let (datacenter, client) = chance.pick(&site.local_clients);
        site.fire(self.event, format!("from {datacenter}, over {link:?}"));
        let any_client = chance.pick(&self.clients_outside(None)).1;
        let write = async |seed| {
            let (version, id) = any_client.within(SMALL_WITHIN).new_id().await?;
            let mut facts = Builder::new();
            facts.delete(ballast::fact(seed, write_bytes as usize), None)?;
            let transact = facts.build(version.epoch, id, version.index, Vec::new());
            // Its own copies may keep it from ever succeeding, which harms no other client.
            for _ in 0..ATTEMPTS {
                if client
                    .within(Duration::from_secs(10))
                    .transact(transact.clone(), false)
                    .await
                    .is_ok()
                {
                    break;
                }
            }
            anyhow::Ok(())
        };
        self.beside_small_requests(None, async {
            try_join_all((0..WRITES).map(write)).await.map(drop)
        })
        .await
    }

    /// The keepalives of the leader's datacenter pass, and its entries do not.
    async fn break_links_of_leader(&self) -> Result<()> {
        let Drill { site, chance, event } = self;
        let sick = site.leader(chance).await.datacenter.clone();
        let inside = site.addresses_in(&sick);
        let outside = Vec::from_iter(
            site.all_addresses().into_iter().filter(|address| !inside.contains(address)),
        );
        let thin = Bottleneck {
            bytes_per_second: chance.scaled(20_000..=40_000),
            queue: chance.ms(20..=300),
        };
        let (directions, effect, entry_bytes) = match chance.below(3) {
            0 => (towards(&inside, &outside), Effect::PacketsUpTo(1100), 4000),
            1 => (towards(&outside, &inside), Effect::PacketsUpTo(1100), 4000),
            _ => (towards(&inside, &outside), Effect::SharedQueue(thin, 0), 500_000),
        };
        site.fire(event, format!("datacenter {sick}: {effect:?}"));
        let _sick = site.disturb(directions, effect);

        let (_, client) = chance.pick(&self.clients_outside(Some(&sick)));
        let work = async {
            self.site
                .succeeds_within(RESUMES_WITHIN, async || {
                    ballast::delete(&client, 0, entry_bytes).await
                })
                .await
                .context("a large write")?;
            site.env.sleep(event.lasts).await;
            Ok(())
        };
        self.beside_small_requests(Some(&sick), work).await
    }

    /// The files of most voters fail for a while. No operator comes.
    async fn fail_files_of_majority(&self) -> Result<()> {
        let Drill { site, chance, event } = self;
        let mut voters = site.voters();
        voters.swap_remove(chance.below(voters.len()));
        site.fire(event, names(&voters));
        let disks = Vec::from_iter(voters.iter().filter_map(|voter| voter.log_disk(site)));
        let set = |fails| {
            for disk in &disks {
                disk.fail_opens(fails);
                disk.fail_syncs(fails);
            }
        };
        let worker = self.worker(&chance.pick(&self.clients_outside(None)));

        set(true);
        let _fails_or_not =
            tokio::join!(biased; write_once(&worker, event.lasts), site.env.sleep(event.lasts));
        set(false);
        self.site
            .succeeds_within(RESUMES_WITHIN, async || write_once(&worker, SMALL_WITHIN).await)
            .await
            .context("a write")?;
        self.beside_small_requests(None, site.env.sleep(Duration::from_secs(2)).map(Ok)).await
    }

    /// The disks of all views are small. A client inserts until it is refused, and then drops its
    /// graph.
    async fn fill_views(&self) -> Result<()> {
        const SPARE_BYTES: u64 = 1 << 20;
        const TEXT_BYTES: usize = 20_000;
        let Drill { site, chance, event } = self;
        let views = site.machines_that(|machine| machine.has(Role::View));
        site.fire(event, "the disks of all views are small");
        site.has_had_full_disks.set(true);
        let mut largest_bytes = 0;
        for view in &views {
            let size_bytes = SPARE_BYTES
                + 2 * view.segment_disks(site).iter().map(|disk| disk.used()).sum::<u64>();
            site.view_disks.set_size(&view.view_directory(), Some(size_bytes));
            largest_bytes = size_bytes.max(largest_bytes);
        }
        // Api nodes learn the new sizes with their next reports.
        site.env.sleep(Duration::from_secs(7)).await;

        let (_, client) = chance.pick(&self.clients_outside(None));
        let insert =
            async |seed| ballast::insert(&client.within(SMALL_WITHIN), seed, TEXT_BYTES).await;
        let work = async {
            // Each partition has a share of the facts, and other clients may clear all graphs.
            for seed in 0..largest_bytes * 8 / TEXT_BYTES as u64 {
                match insert(seed).await {
                    Err(error) if error.code() == Some(Code::Storage) => break,
                    inserted => drop(inserted.context("an insert")?),
                }
            }
            let drop_graph = async || ballast::drop_all(&client).await;
            self.site.succeeds_within(SMALL_WITHIN, drop_graph).await.context("the drop")?;
            self.site
                .succeeds_within(RESUMES_WITHIN, async || insert(u64::MAX).await)
                .await
                .context("an insert after the drop")?;
            self.site.succeeds_within(SMALL_WITHIN, drop_graph).await.context("the second drop")
        };
        let outcome = self.beside_small_requests(None, work).await;
        views.iter().for_each(|view| site.view_disks.set_size(&view.view_directory(), None));
        outcome
    }

    /// Does some work while small requests are made in all datacenters but one. Fails with the
    /// first of them that fails.
    async fn beside_small_requests(
        &self,
        except: Option<&Name>,
        work: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let is_done = std::cell::Cell::new(false);
        let ask = async |client: (Name, Client)| {
            let worker = self.worker(&client);
            while !is_done.get() {
                let write = async || match write_once(&worker, SMALL_WITHIN).await {
                    // A refusal is an answer, too.
                    Err(error)
                        if error.code() == Some(Code::Storage)
                            && self.event.kind == Kind::FillingViews =>
                    {
                        Ok(())
                    }
                    written => written.map(drop),
                };
                self.site
                    .succeeds_within(SMALL_WITHIN, write)
                    .await
                    .with_context(|| format!("a small write in {}", client.0))?;
                let read = async || read_latest(&worker, Query::Register(0), SMALL_WITHIN).await;
                self.site
                    .succeeds_within(SMALL_WITHIN, read)
                    .await
                    .with_context(|| format!("a small read in {}", client.0))?;
                self.site.env.sleep(Duration::from_millis(500)).await;
            }
            anyhow::Ok(())
        };
        let working = async {
            let outcome = work.await;
            is_done.set(true);
            outcome
        };
        let asking = async {
            join_all(self.clients_outside(except).into_iter().map(ask))
                .await
                .into_iter()
                .collect::<Result<()>>()
        };
        let (asked, worked) = tokio::join!(biased; asking, working);
        asked.and(worked)
    }

    /// The clients of the datacenters that the cluster has now, except for one.
    fn clients_outside(&self, except: Option<&Name>) -> Vec<(Name, Client)> {
        let topology = self.site.topology();
        let is_wanted = |datacenter: &Name| {
            Some(datacenter) != except && topology.datacenters.contains(datacenter)
        };
        self.site.clients.iter().filter(|(datacenter, _)| is_wanted(datacenter)).cloned().collect()
    }

    fn worker(&self, (datacenter, client): &(Name, Client)) -> Worker<'_> {
        Worker::new(self.site, format!("{} in {datacenter}", self.event), client)
    }
}
