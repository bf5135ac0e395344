//! What clients notice of an operation on the cluster.
//!
//! Queries are sent at a fixed rate, and a few writers write one fact at a time, all through the
//! SDK with its retries. Results are reported by phase, compared with the first one. Each answer is
//! compared with the loaded data. At the end, every acknowledged write must be found.

use crate::cluster::{Cluster, Measured, send_at_rate};
use crate::facts::{PER_SUBJECT, query_by_text, terms};
use crate::figures::Figures;
use crate::operator::Operator;
use anyhow::{Result, ensure};
use beam_client::{Client, ClientError, LOADS_IN_FLIGHT, Position, Term, batches};
use beam_control::verify::verify;
use beam_wire::env::Env;
use futures::future::{try_join_all, try_join3};
use futures::stream;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

const VERIFIED_WITHIN: Duration = Duration::from_secs(600);

#[derive(clap::Args)]
#[group(id = "traffic")]
pub struct Args {
    /// Number of facts in the cluster
    #[arg(long, default_value_t = 500_000)]
    pub facts: u64,
    /// Queries a second
    #[arg(long, default_value_t = 200.0)]
    rate: f64,
    /// Number of closed-loop writers
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..))]
    writers: u64,
}

/// The name of each phase of an operation, and when it began.
pub type Begun = Vec<(String, Instant)>;

/// The load during a benchmark.
pub struct Traffic {
    env: Env,
    pub client: Client,
    args: Args,
    over: Cell<bool>,
}

/// A phase of the benchmark.
struct Phase {
    name: String,
    from: Instant,
    to: Instant,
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
struct WriterResults {
    /// The subjects of acknowledged facts, and when each was acknowledged.
    acknowledged: Vec<(String, Instant)>,
    failed: usize,
}

impl Traffic {
    /// Loads the facts that it queries, so many in each transaction.
    pub async fn load(cluster: &Cluster, args: Args, at_once: usize) -> Result<Traffic> {
        let client = cluster.client().await?;
        let facts =
            stream::iter((0..args.facts).map(|number| Ok::<_, ClientError>((terms(number), None))));
        client.load(batches(facts, at_once), LOADS_IN_FLIGHT, |_| ()).await?;
        cluster.wait_until_healthy().await?;
        Ok(Traffic { env: cluster.env.clone(), client, args, over: Cell::new(false) })
    }

    /// Runs while an operation does, and reports each of its phases. Fails if a call fails, an
    /// answer is wrong or a write is lost.
    pub async fn during(
        &self,
        operation: impl Future<Output = Result<Begun>>,
        figures: &mut Figures,
    ) -> Result<()> {
        let operating = async {
            let begun = operation.await?;
            self.over.set(true);
            let ends: Vec<Instant> =
                begun.iter().skip(1).map(|(_, from)| *from).chain([self.env.now()]).collect();
            anyhow::Ok(Vec::from_iter(
                begun.into_iter().zip(ends).map(|((name, from), to)| Phase { name, from, to }),
            ))
        };
        let writing = try_join_all((0..self.args.writers).map(|writer| self.write(writer)));
        let (phases, asked, written) = try_join3(operating, self.query(), writing).await?;
        report(&phases, &asked, &written, figures)?;
        let became = |outcome| asked.iter().filter(|asked| asked.outcome == outcome).count();
        let totals = [
            ("queries failed", became(Outcome::Failed), "queries"),
            ("queries with a wrong answer", became(Outcome::Wrong), "queries"),
            ("writes failed", written.iter().map(|written| written.failed).sum(), "writes"),
            ("acknowledged writes lost", self.lost(&written).await?, "writes"),
        ];
        for (name, count, unit) in totals {
            figures.add(name, count as f64, unit);
        }
        let all_went_well = totals.iter().all(|(_, count, _)| *count == 0);
        ensure!(all_went_well, "failed, wrong or lost operations:\n{}", figures.table());
        Ok(())
    }

    async fn query(&self) -> Result<Vec<Asked>> {
        let (env, mut asked) = (&self.env, Vec::new());
        let ended = |outcome, sent| {
            asked.push(Asked { sent, ended: env.now(), outcome });
            Ok(())
        };
        send_at_rate(env, self.args.rate, |_| !self.over.get(), || self.ask(), ended).await?;
        Ok(asked)
    }

    /// Queries all facts of a subject by its text: this looks up views by object, then by subject,
    /// then terms.
    async fn ask(&self) -> Outcome {
        let subject = self.env.random_below((self.args.facts / PER_SUBJECT) as usize) as u64;
        let facts = (subject * PER_SUBJECT..).take(PER_SUBJECT as usize).map(terms);
        let mut expected: Vec<_> =
            facts.map(|[_, predicate, object]| vec![Some(predicate), Some(object)]).collect();
        expected.sort_unstable();
        let answer = self.client.query_all(&query_by_text(subject), Position::Recent).await.map(
            |mut answer| {
                answer.rows.sort_unstable();
                answer.rows
            },
        );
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

    async fn write(&self, writer: u64) -> Result<WriterResults> {
        let mut written = WriterResults::default();
        for number in 0.. {
            if self.over.get() {
                break;
            }
            let subject = format!("urn:written:{writer}:{number}");
            match self
                .client
                .update(&format!("INSERT DATA {{ <{subject}> <urn:by> {writer} }}"))
                .await
            {
                Ok(_) => written.acknowledged.push((subject, self.env.now())),
                Err(error) => {
                    eprintln!("beam-bench: a write failed: {error}");
                    written.failed += 1;
                }
            }
        }
        Ok(written)
    }

    /// The number of acknowledged writes that are missing.
    async fn lost(&self, written: &[WriterResults]) -> Result<usize> {
        let found =
            self.client.query_all("SELECT ?s { ?s <urn:by> ?writer }", Position::Latest).await?;
        let found: BTreeSet<_> = found.rows.into_iter().flatten().flatten().collect();
        let acknowledged = written.iter().flat_map(|written| &written.acknowledged);
        Ok(acknowledged.filter(|(subject, _)| !found.contains(&Term::Iri(subject.clone()))).count())
    }
}

/// Checks that all replicas have the same data. With `scan`, they read all of it.
pub async fn all_agree(cluster: &Cluster, scan: bool) -> Result<()> {
    let views = Operator::of(&cluster.processes).views()?;
    let report = verify(&cluster.env, &views, scan, cluster.env.now() + VERIFIED_WITHIN).await;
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

fn report(
    phases: &[Phase],
    asked: &[Asked],
    written: &[WriterResults],
    figures: &mut Figures,
) -> Result<()> {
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
    for asked in asked
        .iter()
        .filter(|asked| asked.outcome != Outcome::Failed && during.contains(&asked.sent))
    {
        queries.add(Ok(()), asked.sent, asked.ended)?;
    }
    let writes = acknowledged.iter().filter(|at| during.contains(*at)).count();
    let pauses = acknowledged.windows(2).filter(|pair| pair[0] < phase.to && pair[1] > phase.from);
    let pause = pauses.map(|pair| pair[1] - pair[0]).max().unwrap_or(lasted);
    Ok(Seen {
        queries,
        writes_per_second: writes as f64 / lasted.as_secs_f64(),
        pause_ms: pause.as_secs_f64() * 1e3,
    })
}
