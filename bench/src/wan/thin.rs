//! Bulk writers on links with little capacity, and what small calls beside them pay.

use super::cluster::{Cluster, LEADER_RETURNS_WITHIN, LogNodes};
use super::operation::{Operation, Site};
use super::profile::Profile;
use crate::figures::Figures;
use anyhow::{Context, Result};
use beam_client::{ClientError, FACTS_PER_TRANSACTION, LOADS_IN_FLIGHT, Term, batches};
use beam_wire::LogIndex;
use beam_wire::message::log::Entry;
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use rand::SeedableRng;
use rand::distr::{Alphanumeric, SampleString};
use rand::rngs::StdRng;
use std::cell::{Cell, RefCell};
use std::time::Duration;

/// The length of each literal. They are random, so that nothing on their way can compress them
/// much.
const TEXT_BYTES: usize = 500;
/// The pause between two small calls of one client.
const PAUSE: Duration = Duration::from_millis(50);
/// How long small calls are measured without a bulk writer.
const ALONE: Duration = Duration::from_secs(10);
/// The limit of each call of a bulk writer.
const PATIENCE: Duration = Duration::from_secs(600);

const SMALL_CALLS: [(Operation, &str); 2] =
    [(Operation::Write, "write p99"), (Operation::Latest, "Latest p99")];

#[derive(Clone, Copy)]
enum Writer {
    /// Many transactions.
    Load,
    /// One transaction.
    Upload,
}

impl Writer {
    fn name(self) -> &'static str {
        match self {
            Writer::Load => "load",
            Writer::Upload => "upload",
        }
    }

    async fn write(self, site: &Site, facts: Vec<[Term; 3]>) -> Result<()> {
        let (client, graph) = (site.client.within(PATIENCE), Some(Term::Iri(site.graph.clone())));
        match self {
            Writer::Load => {
                let facts =
                    facts.into_iter().map(|fact| Ok::<_, ClientError>((fact, graph.clone())));
                let batches = batches(futures::stream::iter(facts), FACTS_PER_TRANSACTION);
                client.load(batches, LOADS_IN_FLIGHT, |_| ()).await?;
            }
            Writer::Upload => {
                let mut bulk = client.bulk().await?;
                for fact in facts {
                    bulk.insert(fact, graph.clone()).await?;
                }
                bulk.commit().await?;
            }
        }
        Ok(())
    }
}

/// Writes `mib` with each writer, in the leader's datacenter and in the last one, over links of
/// `mbit`.
pub async fn measure(mut profile: Profile, mbit: f64, mib: usize) -> Result<Figures> {
    profile.links.iter_mut().for_each(|link| link.mbit = mbit);
    let cluster = Cluster::start(&profile, profile.emulate()?, LogNodes::WithOthers).await?;
    let sites = cluster.sites("urn:beam:bench:wan").await?;
    cluster.wait_until_healthy(&sites).await?;
    cluster.wait_for_preferred_leader(&sites, LEADER_RETURNS_WITHIN).await?;
    sites[0].load().await?;

    let idle = async {
        sites[0].env.sleep(ALONE).await;
        Ok(())
    };
    let alone = beside_small_calls(&sites, idle).await?;

    let mut figures = Figures::new("wan");
    for writer in [Writer::Load, Writer::Upload] {
        for site in [&sites[0], &sites[sites.len() - 1]] {
            let (facts, bytes) = facts(site.env.random_u64(), mib << 20);
            let (first, began) = (end_of_log(site).await?.next(), site.env.now());
            let took = Cell::new(Duration::ZERO);
            let write = async {
                writer.write(site, facts).await?;
                took.set(site.env.now() - began);
                Ok(())
            };
            let beside = beside_small_calls(&sites, write).await?;

            let row = format!("{} in {}", writer.name(), site.datacenter);
            let time_of_bytes = bytes as f64 / (mbit * 125_000.0);
            figures.add_to_row(
                &row,
                "time",
                took.get().as_secs_f64(),
                "s",
                Some(("its bytes", time_of_bytes)),
            );
            let in_log = log_bytes(site, first).await? as f64;
            figures.add_to_row(
                &row,
                "in the log",
                in_log / 1e6,
                "MB",
                Some(("its bytes", bytes as f64 / 1e6)),
            );
            for ((_, name), (beside, alone)) in
                SMALL_CALLS.into_iter().zip(beside.into_iter().zip(alone))
            {
                figures.add_to_row(&row, name, beside, "ms", Some(("alone", alone)));
            }
        }
    }
    super::stop(cluster, sites).await;
    Ok(figures)
}

/// New facts of about this size, and the bytes of their subjects and objects.
fn facts(seed: u64, bytes: usize) -> (Vec<[Term; 3]>, usize) {
    let chance = RefCell::new(StdRng::seed_from_u64(seed));
    let text = |length| Alphanumeric.sample_string(&mut *chance.borrow_mut(), length);
    let subject = || format!("urn:{}", text(12));
    let bytes_of_each = subject().len() + TEXT_BYTES;

    let fact =
        |_| [Term::Iri(subject()), Term::Iri("urn:text".into()), Term::string(text(TEXT_BYTES))];
    let count = bytes / bytes_of_each;
    ((0..count).map(fact).collect(), count * bytes_of_each)
}

/// Does the work while each datacenter makes each of the [`SMALL_CALLS`] again and again. Returns
/// their p99 in ms.
async fn beside_small_calls(
    sites: &[Site],
    work: impl Future<Output = Result<()>>,
) -> Result<[f64; 2]> {
    let micros = [RefCell::new(Histogram::<u64>::new(3)?), RefCell::new(Histogram::<u64>::new(3)?)];
    let is_done = Cell::new(false);

    // A call that has begun is awaited, because the slowest calls would be missing otherwise.
    let call = async |site: &Site, operation: Operation, micros: &RefCell<Histogram<u64>>| {
        let caller = site.caller(operation).await?;
        while !is_done.get() {
            let began = site.env.now();
            caller
                .call()
                .await
                .with_context(|| format!("{} in {}", operation.name(), site.datacenter))?;
            micros.borrow_mut().record((site.env.now() - began).as_micros() as u64)?;
            site.env.sleep(PAUSE).await;
        }
        anyhow::Ok(())
    };
    let kinds = || SMALL_CALLS.iter().zip(&micros);
    let calls = sites
        .iter()
        .flat_map(|site| kinds().map(|((operation, _), micros)| call(site, *operation, micros)));
    let work = async {
        let result = work.await;
        is_done.set(true);
        result
    };
    tokio::try_join!(try_join_all(calls), work)?;

    Ok(micros.map(|micros| micros.into_inner().value_at_quantile(0.99) as f64 / 1e3))
}

async fn end_of_log(site: &Site) -> Result<LogIndex> {
    Ok(site.log.tail(true, site.env.now() + PATIENCE).await?.index)
}

/// The size of all entries from `first` on.
async fn log_bytes(site: &Site, first: LogIndex) -> Result<usize> {
    let last = end_of_log(site).await?;
    let mut reader = site.log.read(None, first, true);
    let mut bytes = 0;
    while reader.position() <= last {
        for entry in reader.next().await?.context("the log has ended")?.entries {
            if let Entry::Data { body, .. } = entry {
                bytes += body.len();
            }
        }
    }
    Ok(bytes)
}
