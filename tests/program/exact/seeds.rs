//! Generated requests have the results of the model on all clusters. `BEAM_SEEDS=100..200` runs
//! other seeds.
//!
//! Each seed starts four clusters: with one partition and with three, each with the usual sizes and
//! with tiny ones. The usual ones get their first facts as one segment, and the tiny ones as
//! several. A query is asked at the latest version, at an exact one, with little memory, or in a
//! transaction.

use super::requests::{all_facts, answer, insert, statement, table};
use crate::in_process::{Layout, LocalCluster};
use anyhow::{Context, Result, bail, ensure};
use beam_client::{ClientError, Position, Revert, Scope, Shape, Term, Version};
use beam_engine::testing::canonical::{Table, difference, lines, sorted_lines};
use beam_engine::testing::generate::{Generator, ballast, iri};
use beam_engine::testing::model::PREFIX;
use beam_engine::testing::model::{Failure, Model};
use beam_engine::testing::{Database, Memory};
use beam_rdf::convert::from_quad;
use beam_testbed::SIZES_OF_REQUESTS;
use beam_wire::Code;
use beam_wire::env::Sizes;
use beam_wire::env::sim::{amount, seeds};
use oxrdf::Quad;
use rand::RngExt;
use rand::seq::IndexedRandom;
use std::cell::Cell;
use std::ops::Range;

const SEEDS: Range<u64> = 0..4;
const SCANS: usize = 4;
const ENGINE_QUERIES: usize = 300;
/// With this memory, a query over a few hundred facts spills, releases ids and does without hash
/// tables.
const LITTLE_MEMORY_BYTES: u64 = 64 << 10;

/// Without a cluster, many more queries take the same time. That finds the rare faults of the
/// compiler.
#[test]
fn the_engine_alone_has_the_results_of_the_model() {
    let mut failures = 0;
    for seed in seeds(SEEDS) {
        let mut generator = Generator::new(seed);
        let model = Model { quads: generator.facts(30, 5), ..Model::default() };
        let mut engine = Memory::new(model.quads.clone());
        if seed % 3 == 2 {
            engine.configure = Some(|options| options.join_steps_max = 3);
        }

        for query in std::iter::repeat_with(|| generator.query()).take(ENGINE_QUERIES) {
            let Ok(expected) = model.query(&query) else { continue };
            let outcome = match engine.query(&format!("{PREFIX} {query}"), None) {
                Ok((Shape::Boolean(true), _)) => compare(&query, &vec![Vec::new()], &expected),
                Ok((_, found)) => compare(&query, &found, &expected),
                Err(error) => Err(anyhow::Error::msg(error)),
            };
            if let Err(error) = outcome {
                println!("FAILURE with seed {seed}: {error}\n    {query}");
                failures += 1;
            }
        }
    }
    assert_eq!(failures, 0, "the output above has the queries");
}

#[test]
fn clusters_have_the_results_of_the_model() {
    let mut totals = Totals::default();
    let mut unreached = SIZES_OF_REQUESTS.to_vec();
    for seed in seeds(SEEDS) {
        let mut trial = Trial::start(seed, &mut totals).unwrap();
        if let Err(error) = trial.run() {
            trial.fail(&format!("{error:#}"));
        }
        for Candidate { cluster, .. } in trial.candidates {
            unreached.retain(|size| cluster.sizes.never_reached().contains(size));
        }
        println!("after seed {seed}: {totals:?}");
    }

    assert_eq!(totals.failures, 0, "the output above has the requests");
    assert!(totals.queries_with_rows * 2 > totals.queries, "most queries have no rows: {totals:?}");
    assert!(
        totals.out_of_memory * 4 < totals.with_little_memory,
        "too many queries lack memory: {totals:?}"
    );
    let has_usual_seeds = Vec::from_iter(seeds(SEEDS)) == Vec::from_iter(SEEDS);
    assert!(!has_usual_seeds || unreached.is_empty(), "no request has reached {unreached:?}");
}

#[derive(Debug, Default)]
struct Totals {
    queries: usize,
    queries_with_rows: usize,
    updates: usize,
    with_little_memory: usize,
    out_of_memory: usize,
    failures: usize,
}

/// The run of one seed.
struct Trial<'t> {
    seed: u64,
    generator: Generator,
    model: Model,
    candidates: Vec<Candidate>,
    totals: &'t mut Totals,
}

/// A cluster that is compared with the model.
struct Candidate {
    name: String,
    cluster: LocalCluster,
}

/// How a query is asked.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Way {
    Latest,
    ExactVersion,
    LittleMemory,
    Transaction,
}

impl<'t> Trial<'t> {
    fn start(seed: u64, totals: &'t mut Totals) -> Result<Trial<'t>> {
        let mut generator = Generator::new(seed);
        // Each portion is too small to be merged with the one before at once, and has nodes that it
        // lacks.
        let portions = match seed % 2 {
            0 => [generator.facts(110, 8), generator.facts(24, 20), generator.facts(6, 30)],
            _ => [ballast(330), generator.facts(80, 24), generator.facts(20, 30)],
        };
        let mut model = Model { is_union: generator.chance.random_ratio(1, 3), ..Model::default() };
        model.insert(portions.concat());

        let whole = [model.quads.clone()];
        let tiny_have_cache = !generator.chance.random_ratio(1, 4);
        let mut candidates = Vec::new();
        for (kind, partitions, sizes, has_cache, portions) in [
            ("usual", 1, Sizes::default(), true, &whole[..]),
            ("usual", 3, Sizes::default(), true, &whole[..]),
            ("tiny", 1, generator.sizes(), tiny_have_cache, &portions[..]),
            ("tiny", 3, generator.sizes(), tiny_have_cache, &portions[..]),
        ] {
            let layout = Layout::partitions(partitions).sizes(sizes);
            let cluster = if has_cache { layout.start() } else { layout.without_cache().start() };
            cluster.block_on(cluster.client.set_union_default_graph(model.is_union))?;
            for portion in portions {
                insert(&cluster, portion)?;
            }
            let name = format!("{kind} sizes, {partitions} partitions");
            candidates.push(Candidate { name, cluster });
        }
        Ok(Trial { seed, generator, model, candidates, totals })
    }

    /// After a wrong update, the clusters differ from the model, so the trial ends with an error.
    fn run(&mut self) -> Result<()> {
        for _ in 0..SCANS {
            let scan = self.generator.scan();
            if let Ok(rows) = self.model.query(&scan) {
                self.check_query(&scan, &rows, &[Way::Latest]);
            }
        }
        for _ in 0..amount(25, 40) {
            self.query();
        }
        for _ in 0..amount(6, 12) {
            let before = self.model.clone();
            let versions = self.on_each(|_, candidate| candidate.cluster.version());
            self.update(&versions)?;
            self.query();

            let has_drifted = !(70..500).contains(&self.model.quads.len());
            if has_drifted || self.generator.chance.random_ratio(1, 2) {
                self.revert(before, &versions).context("a revert")?;
            } else {
                self.replace_graph().context("replacing a graph")?;
            }
        }
        Ok(())
    }

    fn fail(&mut self, message: &str) {
        println!("FAILURE with seed {}: {message}", self.seed);
        self.totals.failures += 1;
    }

    /// A query that the model can answer, and its rows.
    fn next_query(&mut self) -> (String, Table) {
        loop {
            let query = self.generator.query();
            match self.model.query(&query) {
                Ok(rows) if !rows.is_empty() || self.generator.chance.random_ratio(1, 3) => {
                    return (query, rows);
                }
                Ok(_) | Err(_) => {}
            }
        }
    }

    fn query(&mut self) {
        let (query, expected) = self.next_query();
        let ways = [
            Way::Latest,
            Way::Latest,
            Way::Latest,
            Way::ExactVersion,
            Way::LittleMemory,
            Way::Transaction,
        ];
        self.check_query(&query, &expected, &ways);
    }

    /// Asks each cluster in one of some ways.
    fn check_query(&mut self, query: &str, expected: &Table, choices: &[Way]) {
        self.totals.queries += 1;
        self.totals.queries_with_rows += usize::from(!expected.is_empty());

        let ways = Vec::from_iter(
            self.candidates.iter().map(|_| *choices.choose(&mut self.generator.chance).unwrap()),
        );
        let answers = self.on_each(|i, candidate| candidate.ask(query, ways[i]));
        for (i, answer) in answers.into_iter().enumerate() {
            self.totals.with_little_memory += usize::from(ways[i] == Way::LittleMemory);
            let outcome = match answer {
                Err(error)
                    if ways[i] == Way::LittleMemory
                        && error.code() == Some(Code::QueryTooLarge) =>
                {
                    self.totals.out_of_memory += 1;
                    continue;
                }
                Err(error) => Err(error.into()),
                Ok(found) => compare(query, &found, expected),
            };
            if let Err(error) = outcome {
                self.fail(&format!("{}, {:?}: {error:#}", self.candidates[i].name, ways[i]));
                println!("    {query}");
            }
        }
    }

    /// Runs an update between the query of a transaction and its commit. If the update changes the
    /// result of the query, the transaction must have a conflict and ask again, however its read
    /// set was widened.
    fn update(&mut self, versions_before: &[Version]) -> Result<()> {
        let (query, rows_before) = self.next_query();
        let (operations, updated) = loop {
            let operations = self.generator.operations();
            match self.model.updated(&operations.join(" ; ")) {
                Ok(updated) if self.accepts_each(&operations) => break (operations, updated),
                Err(Failure::Refused) => return self.refused_update(&operations.join(" ; ")),
                Ok(_) | Err(Failure::TooLarge | Failure::Undetermined) => {}
            }
        };
        self.totals.updates += 1;
        self.model = updated;
        let (query, rows_before, rows_after) = match self.model.query(&query) {
            Ok(rows_after) => (query, rows_before, rows_after),
            Err(_) => ("ASK {}".to_owned(), vec![Vec::new()], vec![Vec::new()]),
        };

        let together = [operations.join(" ; ")];
        let model = &self.model;
        let check = |i: usize, candidate: &Candidate| {
            // The first cluster gets each operation as an update of its own.
            let updates = if i == 0 { &operations[..] } else { &together[..] };
            let found = candidate.query_around(&query, updates)?;
            candidate.has_facts_of(model)?;
            compare(&query, &found, &rows_after)
                .with_context(|| format!("the transaction of {query}"))?;

            let past = candidate
                .cluster
                .ask_at(&statement(&query), Position::Exact(versions_before[i]))?;
            compare(&query, &table(past), &rows_before)
                .with_context(|| format!("the past of {query}"))
        };
        for (outcome, candidate) in self.on_each(check).into_iter().zip(&self.candidates) {
            outcome.with_context(|| format!("{}: {}", candidate.name, together[0]))?;
        }
        Ok(())
    }

    /// Whether some operations also succeed as updates of their own.
    fn accepts_each(&self, operations: &[String]) -> bool {
        operations.iter().try_fold(self.model.clone(), |model, text| model.updated(text)).is_ok()
    }

    fn refused_update(&self, update: &str) -> Result<()> {
        for Candidate { name, cluster, .. } in &self.candidates {
            let outcome = cluster.write(update).map_err(|error| error.code());
            ensure!(outcome == Err(Some(Code::Invalid)), "{name}: {outcome:?} for {update}");
        }
        self.check_facts().with_context(|| update.to_owned())
    }

    fn revert(&mut self, before: Model, versions: &[Version]) -> Result<()> {
        self.model = before;
        for (Candidate { cluster, .. }, &after) in self.candidates.iter().zip(versions) {
            let until = cluster.version();
            if until != after {
                let revert = Revert {
                    after,
                    until,
                    subset: Default::default(),
                    on_conflict: Default::default(),
                };
                cluster.block_on(cluster.client.revert(&revert, drop))?;
            }
        }
        self.check_facts()
    }

    /// Does what a PUT of a graph does. Both the old graph and the new one may be small or large.
    fn replace_graph(&mut self) -> Result<()> {
        let graph_name = self.generator.graph();
        let count = *[3, 7, 30, 50].choose(&mut self.generator.chance).unwrap();
        let facts = self.generator.facts(count, 12).into_iter();
        let quads =
            Vec::from_iter(facts.map(|quad| Quad { graph_name: graph_name.clone(), ..quad }));
        self.model.clear(&graph_name);
        self.model.insert(quads.clone());

        let quads = &quads.into_iter().map(from_quad).collect::<Result<Vec<_>, _>>()?;
        for Candidate { cluster, .. } in &self.candidates {
            let mut bulk = cluster.block_on(cluster.client.bulk())?;
            bulk.clear_graph(quads[0].graph.as_ref());
            for quad in quads {
                cluster.block_on(bulk.insert(quad.fact.clone(), quad.graph.clone()))?;
            }
            cluster.block_on(bulk.commit())?;
        }
        self.check_facts()
    }

    fn check_facts(&self) -> Result<()> {
        let model = &self.model;
        self.on_each(|_, candidate| candidate.has_facts_of(model)).into_iter().collect()
    }

    /// Runs a step on all clusters at once. The step also gets the number of its cluster.
    fn on_each<T: Send>(&self, step: impl Fn(usize, &Candidate) -> T + Sync) -> Vec<T> {
        let step = &step;
        std::thread::scope(|scope| {
            let spawn = |(i, candidate)| scope.spawn(move || step(i, candidate));
            let threads = Vec::from_iter(self.candidates.iter().enumerate().map(spawn));
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        })
    }
}

impl Candidate {
    fn ask(&self, query: &str, way: Way) -> Result<Table, ClientError> {
        let cluster = &self.cluster;
        match way {
            Way::Latest => answer(cluster, query),
            Way::ExactVersion => cluster.ask_at(&statement(query), cluster.snapshot()).map(table),
            Way::LittleMemory => {
                let scope = Scope { memory_bytes: Some(LITTLE_MEMORY_BYTES), ..Scope::default() };
                cluster.ask(&statement(query).scope(scope)).map(table)
            }
            Way::Transaction => self.query_around(query, &[]),
        }
    }

    /// The result of a transaction's query, if some updates commit during its first attempt.
    fn query_around(&self, query: &str, updates: &[String]) -> Result<Table, ClientError> {
        let pending = &Cell::new(updates);
        let committed = self.cluster.client.transaction(|transaction| async move {
            let result = transaction.query(&format!("{PREFIX} {query}")).await?;
            for update in pending.take() {
                self.cluster.client.update(&format!("{PREFIX} {update}")).await?;
            }
            // Only a transaction that writes can have a conflict.
            transaction
                .delete(["absent"; 3].map(|name| Term::Iri(iri(name).into_string())), None)?;
            Ok::<_, ClientError>(result)
        });
        Ok(table(self.cluster.block_on(committed)?.value))
    }

    fn has_facts_of(&self, model: &Model) -> Result<()> {
        match difference(&sorted_lines(&all_facts(&self.cluster)?), &sorted_lines(&model.facts())) {
            Some(difference) => bail!("the facts differ with {}: {difference}", self.name),
            None => Ok(()),
        }
    }
}

fn compare(query: &str, found: &Table, expected: &Table) -> Result<()> {
    let is_ordered =
        query.rsplit('}').next().is_some_and(|modifiers| modifiers.contains("ORDER BY"));
    let [found, expected] = [found, expected].map(if is_ordered { lines } else { sorted_lines });
    match difference(&found, &expected) {
        Some(difference) => bail!(difference),
        None => Ok(()),
    }
}
