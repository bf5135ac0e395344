//! A database in use. It has the same facts as one at rest, so that the answers can be compared,
//! but some of them have come late, and others are written again and again.

use super::{Memory, start};
use crate::loaded::Beam;
use crate::usage::now;
use anyhow::{Result, ensure};
use beam_rdf::read::{Quad, open};

use std::cell::Cell;
use std::fs::File;
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::path::Path;
use std::time::Duration;

/// One in so many subjects comes late, which adds 8 % to the others. A view at rest does not merge
/// so few.
const LATE_ONE_IN: usize = 13;
/// Small writes take one in so many facts of the file.
const WRITTEN_ONE_IN: usize = 331;
/// The time from one small write to the next.
const INTERVAL: Duration = Duration::from_millis(10);

/// Loads most of a file of N-Triples or N-Quads, lets the views merge that, and loads the rest.
pub async fn start_grown(memory: Memory, file: &Path, partitions: u32) -> Result<Beam> {
    let home = tempfile::tempdir()?;
    let early = home.path().join("early.nq");
    let late = home.path().join("late.nq");
    split(file, &early, &late)?;

    let mut beam = start(memory, &early, partitions).await?;
    let began = now();
    beam.load(&late).await?;
    beam.load_seconds += began.elapsed().as_secs_f64();
    beam.rest().await?;
    Ok(beam)
}

fn split(file: &Path, early: &Path, late: &Path) -> Result<()> {
    let mut early = BufWriter::new(File::create(early)?);
    let mut late = BufWriter::new(File::create(late)?);
    let mut last_subject = String::new();
    let mut subjects = 0;
    for line in BufReader::new(File::open(file)?).lines() {
        let line = line?;
        let subject = line.split(' ').next().unwrap_or_default();
        if subject != last_subject {
            subject.clone_into(&mut last_subject);
            subjects += 1;
        }
        let out = if subjects % LATE_ONE_IN == 0 { &mut late } else { &mut early };
        writeln!(out, "{line}")?;
    }
    early.flush()?;
    Ok(late.flush()?)
}

/// Transactions of one fact each. One deletes a fact, and the next inserts it again.
pub struct SmallWrites {
    facts: Vec<Quad>,
    /// The position of the next fact.
    next: Cell<usize>,
}

impl SmallWrites {
    /// Takes facts from all over a file, in an order that mixes their predicates.
    pub fn of(file: &Path) -> Result<SmallWrites> {
        let mut facts: Vec<Quad> =
            open(file, None, 1)?.step_by(WRITTEN_ONE_IN).collect::<Result<_, _>>()?;
        ensure!(!facts.is_empty(), "{} has no facts", file.display());
        facts.sort_by_cached_key(|quad| beam_wire::TermId::of(&quad.fact[0]));
        Ok(SmallWrites { facts, next: Cell::new(0) })
    }

    /// Makes 100 writes a second for as long as `goes_on` accepts their number. Afterwards all
    /// facts are there. Returns the writes of a second that it has reached.
    pub async fn run_while(&self, beam: &Beam, goes_on: impl Fn(usize) -> bool) -> Result<f64> {
        let env = beam.client.env();
        let began = env.now();
        let mut writes = 0;
        while goes_on(writes) {
            let position = self.next.replace((self.next.get() + 1) % self.facts.len());
            let Quad { fact, graph } = &self.facts[position];

            env.sleep_until(began + INTERVAL * writes as u32).await;
            let mut deletion = beam.client.bulk().await?;
            deletion.delete(fact.clone(), graph.clone()).await?;
            deletion.commit().await?;

            env.sleep_until(began + INTERVAL * (writes as u32 + 1)).await;
            let mut insertion = beam.client.bulk().await?;
            insertion.insert(fact.clone(), graph.clone()).await?;
            insertion.commit().await?;
            writes += 2;
        }

        let rate = writes as f64 / (env.now() - began).as_secs_f64();
        beam.applied().await?;
        Ok(rate)
    }
}
