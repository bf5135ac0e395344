//! The effect of repartitioning on clients.
//!
//! Queries are sent at a fixed rate, and a few writers write one fact at a time, all through the SDK with its retries. Results are reported by
//! phase, compared with the phase before the repartitioning. Each answer is compared with the loaded data. At the end, every acknowledged
//! write must be found, and all replicas must have the same data.

use crate::cluster::{Cluster, Measured, PATIENCE, send_at_rate};
use crate::facts::{PER_SUBJECT, query_by_text, terms};
use crate::figures::Figures;
use crate::operator::Operator;
use anyhow::{Context, Result, bail, ensure};
use beam_client::{Client, ClientError, LOADS_IN_FLIGHT, Position, Term, batches};
use beam_control::repartition::{Layout, Nodes, Progress, plan};
use beam_control::verify::verify;
use beam_view::ViewOptions;
use beam_wire::{Name, Role};
use futures::future::{try_join_all, try_join3};
use futures::stream;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

#[derive(clap::Args)]
pub struct Args {
    /// Number of facts in the cluster
    #[arg(long, default_value_t = 500_000)]
    facts: u64,
    /// Queries a second
    #[arg(long, default_value_t = 200.0)]
    rate: f64,
    /// Number of closed-loop writers
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..))]
    writers: u64,
    /// Duration of the measurements before and after
    #[arg(long, default_value_t = 20.0, value_name = "SECONDS")]
    seconds: f64,
}

const API: &str = "api-1";
/// The numbers of partitions, in order. The cluster starts with the last one.
const PARTITIONS: [u32; 2] = [3, 2];
/// Replicas of each partition.
const REPLICAS: u32 = 2;
/// Warm-up before each measurement.
const WARM: Duration = Duration::from_secs(3);
/// The longest time without progress: a draining view may wait this long for its last calls.
const STILL_MAX: Duration = Duration::from_secs(90);

pub fn run(args: Args) -> Result<Figures> {
    let at_once = facts_at_once(args.facts)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut cluster = Cluster::prepare(&[(API, Default::default())], false).await?;
        cluster.start().await?;
        let client = cluster.client().await?;
        let facts = stream::iter((0..args.facts).map(|number| Ok::<_, ClientError>((terms(number), None))));
        client.load(batches(facts, at_once), LOADS_IN_FLIGHT, |_| ()).await?;
        cluster.wait_until_healthy().await?;

        let traffic = Traffic { cluster: &cluster, client, args: &args, over: Cell::new(false) };
        let repartitioning = async {
            let phases = repartition_and_back(&cluster, Duration::from_secs_f64(args.seconds)).await?;
            traffic.over.set(true);
            anyhow::Ok(phases)
        };
        let writing = try_join_all((0..args.writers).map(|writer| traffic.write(writer)));
        let api = Name::new(API)?;
        let refused_before = cluster.load(&api).await?.refused;
        let (phases, asked, written) = try_join3(repartitioning, traffic.query(), writing).await?;
        let refused = cluster.load(&api).await?.refused - refused_before;

        let mut figures = Figures::new("repartition");
        report(&phases, &asked, &written, &mut figures)?;
        figures.add("refused as overloaded, and retried", refused as f64, "calls");
        let became = |outcome| asked.iter().filter(|asked| asked.outcome == outcome).count();
        let totals = [
            ("queries failed", became(Outcome::Failed), "queries"),
            ("queries with a wrong answer", became(Outcome::Wrong), "queries"),
            ("writes failed", written.iter().map(|written| written.failed).sum(), "writes"),
            ("acknowledged writes lost", traffic.lost(&written).await?, "writes"),
        ];
        for (name, count, unit) in totals {
            figures.add(name, count as f64, unit);
        }
        let all_went_well = totals.iter().all(|(_, count, _)| *count == 0);
        ensure!(all_went_well, "failed, wrong or lost operations:\n{}", figures.table());
        all_agree(&cluster).await?;
        Ok(figures)
    })
}

/// Facts per transaction, chosen so that the log has enough entries: with a short log, new views read it instead of bootstrapping from
/// replicas.
fn facts_at_once(facts: u64) -> Result<usize> {
    let short = ViewOptions::new(Name::new("bench")?, vec![], "").copy_entries;
    ensure!(
        facts > short,
        "--facts must be above {short}: with fewer, views read the log instead of bootstrapping from replicas"
    );
    Ok((facts / short) as usize)
}

/// A phase of the benchmark.
struct Phase {
    name: String,
    from: Instant,
    to: Instant,
}

/// Repartitions as `beam views repartition` does. Returns all phases.
async fn repartition_and_back(cluster: &Cluster, calm: Duration) -> Result<Vec<Phase>> {
    let env = &cluster.env;
    let (peers, directory) = Operator::of(&cluster.processes).nodes(Role::View)?;
    directory.ready(env, PATIENCE).await?;
    let nodes = Nodes { env: env.clone(), peers, directory };
    env.sleep(WARM).await;
    let mut begun = vec![("before".to_owned(), env.now())];
    env.sleep(calm).await;
    for partitions in PARTITIONS {
        repartition(&nodes, partitions, &mut begun).await.with_context(|| format!("into {partitions} partitions"))?;
    }
    begun.push(("after".to_owned(), env.now()));
    env.sleep(calm).await;
    let ends = begun.iter().skip(1).map(|(_, from)| *from).chain([env.now()]).collect::<Vec<_>>();
    Ok(begun.into_iter().zip(ends).map(|((name, from), to)| Phase { name, from, to }).collect())
}

async fn repartition(nodes: &Nodes, partitions: u32, begun: &mut Vec<(String, Instant)>) -> Result<()> {
    let wanted = Layout { partitions, replicas: REPLICAS };
    let plan = plan(wanted, &nodes.survey().await);
    if let Some(impossible) = &plan.impossible {
        bail!("{impossible}");
    }
    if let Some(refused) = &plan.refused {
        bail!("{refused}");
    }
    begun.push((format!("into {partitions} partitions: bootstrap"), nodes.env.now()));
    let mut copying = true;
    let on_progress = |progress: &Progress| {
        // Old views are removed once all new ones serve.
        if copying && progress.serving == progress.wanted {
            copying = false;
            begun.push((format!("into {partitions} partitions: removal of old views"), nodes.env.now()));
        }
    };
    Ok(nodes.carry_out(wanted, &plan.targets, STILL_MAX, on_progress).await?)
}

/// The load during the benchmark.
struct Traffic<'a> {
    cluster: &'a Cluster,
    client: Client,
    args: &'a Args,
    over: Cell<bool>,
}

/// One query.
struct Asked {
    sent: Instant,
    ended: Instant,
    outcome: Outcome,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Right,
    Wrong,
    Failed,
}

/// The results of one writer.
#[derive(Default)]
struct Written {
    /// The subjects of acknowledged facts, and when each was acknowledged.
    acknowledged: Vec<(String, Instant)>,
    failed: usize,
}

impl Traffic<'_> {
    async fn query(&self) -> Result<Vec<Asked>> {
        let (env, mut asked) = (&self.cluster.env, Vec::new());
        let ended = |outcome, sent| {
            asked.push(Asked { sent, ended: env.now(), outcome });
            Ok(())
        };
        send_at_rate(env, self.args.rate, |_| !self.over.get(), || self.ask(), ended).await?;
        Ok(asked)
    }

    /// Queries all facts of a subject by its text: this looks up views by object, then by subject, then terms.
    async fn ask(&self) -> Outcome {
        let subject = self.cluster.env.random_below((self.args.facts / PER_SUBJECT) as usize) as u64;
        let facts = (subject * PER_SUBJECT..).take(PER_SUBJECT as usize).map(terms);
        let mut expected: Vec<_> = facts.map(|[_, predicate, object]| vec![Some(predicate), Some(object)]).collect();
        expected.sort_unstable();
        let answer = self.client.query_all(&query_by_text(subject), Position::Recent).await.map(|mut answer| {
            answer.rows.sort_unstable();
            answer.rows
        });
        match answer {
            Ok(rows) if rows == expected => Outcome::Right,
            Ok(rows) => {
                eprintln!("beam-bench: the answer for subject {subject} is wrong: {rows:?}");
                Outcome::Wrong
            }
            Err(error) => {
                eprintln!("beam-bench: a query failed: {error}");
                Outcome::Failed
            }
        }
    }

    async fn write(&self, writer: u64) -> Result<Written> {
        let mut written = Written::default();
        for number in 0.. {
            if self.over.get() {
                break;
            }
            let subject = format!("urn:written:{writer}:{number}");
            match self.client.update(&format!("INSERT DATA {{ <{subject}> <urn:by> {writer} }}")).await {
                Ok(_) => written.acknowledged.push((subject, self.cluster.env.now())),
                Err(error) => {
                    eprintln!("beam-bench: a write failed: {error}");
                    written.failed += 1;
                }
            }
        }
        Ok(written)
    }

    /// The number of acknowledged writes that are missing.
    async fn lost(&self, written: &[Written]) -> Result<usize> {
        let found = self.client.query_all("SELECT ?s { ?s <urn:by> ?writer }", Position::Latest).await?;
        let found: BTreeSet<_> = found.rows.into_iter().flatten().flatten().collect();
        let acknowledged = written.iter().flat_map(|written| &written.acknowledged);
        Ok(acknowledged.filter(|(subject, _)| !found.contains(&Term::Iri(subject.clone()))).count())
    }
}

/// Checks that all replicas have the same data.
async fn all_agree(cluster: &Cluster) -> Result<()> {
    let views = Operator::of(&cluster.processes).views()?;
    let report = verify(&cluster.env, &views, false, cluster.env.now() + PATIENCE).await;
    ensure!(
        report.all_agree() && report.missing.is_empty() && report.unverified.is_empty(),
        "views differ: {report:?}"
    );
    Ok(())
}

/// The results of one phase.
struct Seen {
    queries: Measured,
    writes_per_second: f64,
    /// The longest time without an acknowledged write that overlaps the phase.
    pause_ms: f64,
}

fn report(phases: &[Phase], asked: &[Asked], written: &[Written], figures: &mut Figures) -> Result<()> {
    let acknowledged = written.iter().flat_map(|written| &written.acknowledged);
    let mut acknowledged: Vec<Instant> = acknowledged.map(|(_, at)| *at).collect();
    acknowledged.sort_unstable();
    let mut before: Option<Seen> = None;
    for phase in phases {
        let seen = look(phase, asked, &acknowledged)?;
        let since_first = |at: Instant| (at - phases[0].from).as_secs_f64();
        figures.add_to_row(&phase.name, "from", since_first(phase.from), "s", None);
        figures.add_to_row(&phase.name, "to", since_first(phase.to), "s", None);
        figures.add_to_row(&phase.name, "answered", seen.queries.answered as f64, "queries", None);
        let mut beside = |name, unit, value: fn(&Seen) -> f64| {
            let floor = before.as_ref().map(|before| ("before", value(before)));
            figures.add_to_row(&phase.name, name, value(&seen), unit, floor);
        };
        beside("p50", "ms", |seen| seen.queries.percentile(50.0));
        beside("p99", "ms", |seen| seen.queries.percentile(99.0));
        beside("writes", "per s", |seen| seen.writes_per_second);
        beside("longest write pause", "ms", |seen| seen.pause_ms);
        before.get_or_insert(seen);
    }
    Ok(())
}

/// Evaluates one phase.
fn look(phase: &Phase, asked: &[Asked], acknowledged: &[Instant]) -> Result<Seen> {
    let (during, lasted) = (phase.from..phase.to, phase.to - phase.from);
    let mut queries = Measured::start(phase.from, lasted)?;
    for asked in asked.iter().filter(|asked| asked.outcome != Outcome::Failed && during.contains(&asked.sent)) {
        queries.add(Ok(()), asked.sent, asked.ended)?;
    }
    let writes = acknowledged.iter().filter(|at| during.contains(*at)).count();
    let pauses = acknowledged.windows(2).filter(|pair| pair[0] < phase.to && pair[1] > phase.from);
    let pause = pauses.map(|pair| pair[1] - pair[0]).max().unwrap_or(lasted);
    Ok(Seen { queries, writes_per_second: writes as f64 / lasted.as_secs_f64(), pause_ms: pause.as_secs_f64() * 1e3 })
}
