//! What is measured on the store of a view, in this process: scans, look-ups, and what merging
//! costs them.

use super::nodes::Stopped;
use crate::facts::{fact, mix};
use crate::figures::Figures;
use crate::usage::now;
use anyhow::{Result, ensure};
use beam_segments::{Lifetimes, Order, Table};
use beam_store::{Activity, Job, Selection, StorageError, Store};
use beam_wire::{LogIndex, TermId};
use hdrhistogram::Histogram;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// Pairs of subject and predicate in a look-up.
const KEYS: u64 = 250;
/// Facts in a write.
const FACTS: u64 = 100;
/// Look-ups and writes of each measurement.
const ROUNDS: u64 = 4000;

pub struct View {
    pub size: String,
    pub samples: Vec<[TermId; 2]>,
    pub stopped: Stopped,
}

pub fn measure(views: &[View], figures: &mut Figures) -> Result<()> {
    // In turns, because the machine's speed varies.
    let mut latencies = vec![Histogram::<u64>::new(3)?; views.len()];
    for turn in 0..10 {
        for (view, latency) in views.iter().zip(&mut latencies) {
            (0..ROUNDS / 10)
                .try_for_each(|round| timed(latency, || view.look_up(turn * ROUNDS + round)))?;
        }
    }
    let per_key = |latency: &Histogram<u64>| latency.value_at_quantile(0.5) as f64 / KEYS as f64;
    for (view, latency) in views.iter().zip(&latencies) {
        let smallest = ("the first size", per_key(&latencies[0]));
        figures.add_beside(
            format!("{}: point look-up", view.size),
            per_key(latency),
            "µs",
            smallest,
        );
        view.scan(figures)?;
        view.beside_merges(figures)?;
    }
    Ok(())
}

impl View {
    fn look_up(&self, round: u64) -> Result<()> {
        let snapshot = self.stopped.store.snapshot();
        let pair = |key| self.samples[mix(round * KEYS + key) as usize % self.samples.len()];
        let mut pairs: Vec<_> = (0..KEYS).map(pair).collect();
        // As a view does with the keys of a call.
        pairs.sort_unstable();
        for pair in pairs {
            let first = snapshot
                .versions(&Selection::of(Order::Spog, Lifetimes::LIVE).with_prefix(&pair))?
                .next()
                .transpose()?;
            ensure!(first.is_some(), "a fact is missing");
        }
        Ok(())
    }

    fn scan(&self, figures: &mut Figures) -> Result<()> {
        let (snapshot, began, mut rows) = (self.stopped.store.snapshot(), now(), 0);
        for mut blocks in
            snapshot.segments().map(|segment| segment.blocks(Table::Live(Order::Posg), &[]))
        {
            while let Some(block) = blocks.read()? {
                rows += std::hint::black_box(block).len();
            }
        }
        let rate = rows as f64 / 1e6 / began.elapsed().as_secs_f64();
        figures.add(format!("{}: scan of local ids", self.size), rate, "M facts/s");
        let (began, mut facts) =
            (now(), snapshot.versions(&Selection::of(Order::Posg, Lifetimes::LIVE))?);
        let rows =
            facts.try_fold(0, |rows, fact| std::hint::black_box(fact).map(|_| rows + 1u64))?;
        let rate = rows as f64 / 1e6 / began.elapsed().as_secs_f64();
        figures.add(format!("{}: scan of term ids", self.size), rate, "M facts/s");
        Ok(())
    }

    /// Writes and looks up: in turns without any background work, and while the store merges what
    /// is due, and its largest segment without a pause.
    fn beside_merges(&self, figures: &mut Figures) -> Result<()> {
        let (store, runtime) = (&self.stopped.store, &tokio::runtime::Handle::current());
        // Of look-ups and of writes: without jobs, and beside them.
        let mut latencies = vec![vec![Histogram::<u64>::new(3)?; 2]; 2];
        for turn in 0..4 {
            let (is_busy, done) = (turn % 2 == 1, &Arc::new(AtomicBool::new(turn % 2 == 0)));
            std::thread::scope(|threads| {
                let jobs: [NextJob; 2] =
                    [|store| store.next_job(Activity::Writing), Store::rewrite_job];
                let working =
                    jobs.map(|next| threads.spawn(move || runtime.block_on(self.work(next, done))));
                let measured = (turn * ROUNDS / 2..(turn + 1) * ROUNDS / 2).try_for_each(|round| {
                    // As a view does about once a second.
                    if round % 400 == 0 {
                        store.persist()?;
                    }
                    timed(&mut latencies[0][usize::from(is_busy)], || self.look_up(round))?;
                    timed(&mut latencies[1][usize::from(is_busy)], || write(store, round))
                });
                done.store(true, Relaxed);
                working
                    .into_iter()
                    .try_for_each(|thread| thread.join().expect("it does not panic"))
                    .and(measured)
            })?;
        }
        for (what, latencies) in
            [format!("{KEYS} keys"), format!("writing {FACTS} facts")].iter().zip(latencies)
        {
            for (name, quantile) in [("p99", 0.99), ("longest", 1.0)] {
                let [alone, beside] =
                    [0, 1].map(|i| latencies[i].value_at_quantile(quantile) as f64 / 1e3);
                figures.add_beside(
                    format!("{}: {what} beside merges, {name}", self.size),
                    beside,
                    "ms",
                    ("without", alone),
                );
            }
        }
        Ok(())
    }

    /// Does one job after the other, until it is `done`.
    async fn work(&self, next: NextJob, done: &Arc<AtomicBool>) -> Result<()> {
        let Stopped { store, env, .. } = &self.stopped;
        while !done.load(Relaxed) {
            store.remove_unused()?;
            let (Some(job), cancelled) = (next(store)?, done.clone()) else {
                env.sleep(Duration::from_millis(500)).await;
                continue;
            };
            match env.blocking_aside(move || job.write(&|| cancelled.load(Relaxed))).await {
                Err(_) if done.load(Relaxed) => {}
                written => written?.switch()?,
            }
        }
        Ok(())
    }
}

type NextJob = fn(&Store) -> Result<Option<Job>, StorageError>;

fn write(store: &Store, round: u64) -> Result<()> {
    let (snapshot, mut batch) = (store.snapshot(), store.batch());
    let facts: Vec<_> = (round * FACTS..(round + 1) * FACTS).map(fact).collect();
    for (fact, stored) in facts.iter().zip(snapshot.find_all(Order::Spog, &Vec::from_iter(&facts))?)
    {
        if stored.is_none() {
            batch.put_version(&Order::ALL, &(*fact, LogIndex(round), None));
        }
    }
    Ok(batch.commit()?)
}

fn timed(latency_us: &mut Histogram<u64>, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let began = now();
    work()?;
    Ok(latency_us.record(began.elapsed().as_micros() as u64)?)
}
