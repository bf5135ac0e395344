//! Replacing a graph conflicts with, and validates, only the facts that it changes.

use super::setup::{Clients, ENTRY_FACTS, OWNER, Quad, Setup, filler, insert_data};
use anyhow::{Context, Result, ensure};
use beam_client::{Client, ClientError, Transaction};
use beam_tests::{amount, iri};
use beam_wire::env::{Env, Sizes};
use std::cell::Cell;
use std::collections::BTreeSet;

/// Up to these limits, a replacement is written as a difference.
const FACTS_MAX: usize = 16 * ENTRY_FACTS;
const GRAPHS_MAX: usize = 64;
const PARTS_MAX: usize = 64;

/// The requests to views that may differ between two like writes, because of caches and of where
/// their terms lie.
const REQUESTS_SLACK: u64 = 12;

#[derive(Clone, Copy, Debug)]
enum Way {
    Bulk { parts: usize },
    DropAndInsert,
}

const WAYS: [Way; 3] = [Way::Bulk { parts: 0 }, Way::Bulk { parts: 2 }, Way::DropAndInsert];

#[test]
fn a_replacement_conflicts_only_with_readers_of_changed_facts() {
    Setup::default().run(async |clients| {
        for way in WAYS {
            for graph in [Some("urn:g"), None] {
                check_readers(&clients, way, graph)
                    .await
                    .with_context(|| format!("{way:?} of {graph:?}"))?;
            }
            check_readers_of_new_graph(&clients, way)
                .await
                .with_context(|| format!("{way:?} of a new graph"))?;
        }
        Ok(())
    });
}

async fn check_readers(clients: &Clients, way: Way, graph: Option<&str>) -> Result<()> {
    let old = document("urn:old", graph);
    let new = document("urn:new", graph);
    let (deleted, inserted, unchanged) = (&old[0], &new[0], &old[1]);

    for (read, expected) in [(&unrelated(), 1), (unchanged, 1), (deleted, 2), (inserted, 2)] {
        replace(&clients.writer, way, &[graph], &old).await?;
        let attempts = attempts_of_reader(&clients.writer, read, way, graph, &new).await?;
        ensure!(attempts == expected, "a reader of {read:?} took {attempts} attempts");
    }
    Ok(())
}

async fn check_readers_of_new_graph(clients: &Clients, way: Way) -> Result<()> {
    let name = clients.new_iri();
    let graph = Some(name.as_str());
    let new = document("urn:new", graph);

    for (read, expected) in [(&unrelated(), 1), (&new[0], 2)] {
        let attempts = attempts_of_reader(&clients.writer, read, way, graph, &new).await?;
        ensure!(attempts == expected, "a reader of {read:?} took {attempts} attempts");
        replace(&clients.writer, way, &[graph], &[]).await?;
    }
    Ok(())
}

/// More facts than one entry takes. Only the first one depends on the subject.
fn document(subject: &str, graph: Option<&str>) -> Vec<Quad> {
    let mut quads = vec![Quad::new(subject, OWNER, "urn:ann", graph)];
    quads.extend(filler("urn:unchanged", ENTRY_FACTS + 1, graph));
    quads
}

fn unrelated() -> Quad {
    Quad::new("urn:unrelated", "urn:is", "urn:unrelated", Some("urn:elsewhere"))
}

/// The attempts of a transaction that has read a fact, and is open while a graph is replaced.
async fn attempts_of_reader(
    client: &Client,
    read: &Quad,
    way: Way,
    graph: Option<&str>,
    new: &[Quad],
) -> Result<u32> {
    let attempts = &Cell::new(0);
    let attempt = |transaction: Transaction| async move {
        transaction.query(&read.ask()).await?;
        attempts.set(attempts.get() + 1);
        if attempts.get() == 1 {
            Box::pin(replace(client, way, &[graph], new)).await?;
        }
        transaction.insert(["urn:reader", "urn:has", "urn:read"].map(iri), Some(iri("urn:readers")))
    };
    Box::pin(client.transaction(attempt)).await?;
    Ok(attempts.get())
}

/// With tiny sizes, the requests to views grow with the facts that are read.
#[test]
fn a_replacement_under_shapes_does_not_read_the_other_targets() {
    Setup { sizes: Sizes::tiny(), ..Setup::default() }.run(async |clients| {
        clients.store_shapes().await?;
        let alone = requests_of_replacements(&clients).await?;

        let targets =
            (0..600).map(|_| Quad::new(&clients.new_iri(), OWNER, "urn:bob", Some("urn:targets")));
        clients.insert(&Vec::from_iter(targets)).await?;
        let among_targets = requests_of_replacements(&clients).await?;
        let is_alike =
            alone.iter().zip(&among_targets).all(|(few, many)| *many <= few + REQUESTS_SLACK);
        ensure!(
            is_alike,
            "requests: {alone:?} without other targets, and {among_targets:?} with them"
        );

        // A further shape is checked against all targets, which shows that the count would notice.
        let before = requests(&clients).await?;
        clients.store_shapes().await?;
        let of_all = requests(&clients).await? - before;
        ensure!(of_all > 2 * REQUESTS_SLACK, "validating all targets took only {of_all} requests");
        Ok(())
    });
}

/// The requests that each way takes for a named graph, for the default graph and for a graph that
/// does not exist.
async fn requests_of_replacements(clients: &Clients) -> Result<Vec<u64>> {
    for graph in [Some("urn:g"), None] {
        replace(
            &clients.writer,
            Way::DropAndInsert,
            &[graph],
            &document(&clients.new_iri(), graph),
        )
        .await?;
    }

    let mut counts = Vec::new();
    for way in WAYS {
        let missing = clients.new_iri();
        for graph in [Some("urn:g"), None, Some(missing.as_str())] {
            let before = requests(clients).await?;
            replace(&clients.writer, way, &[graph], &document(&clients.new_iri(), graph)).await?;
            counts.push(requests(clients).await? - before);
        }
    }
    Ok(counts)
}

async fn requests(clients: &Clients) -> Result<u64> {
    let (_, load) = clients.admin.api_load().await?;
    Ok(load.requests - load.hedges)
}

#[test]
fn replacements_agree_with_the_model_on_both_sides_of_the_limits() {
    for partitions in amount(2, 1)..=2 {
        Setup { seed: partitions.into(), partitions, ..Setup::default() }.run(async |clients| {
            let mut model = Model { clients, quads: BTreeSet::new() };
            model.cross_the_limits().await.context("without shapes")?;

            model.clients.store_shapes().await?;
            model.cross_the_limits().await.context("with shapes")
        });
    }
}

/// A cluster, and the facts that it must have.
struct Model {
    clients: Clients,
    quads: BTreeSet<Quad>,
}

impl Model {
    async fn cross_the_limits(&mut self) -> Result<()> {
        let names = Vec::from_iter((0..GRAPHS_MAX).map(|number| format!("urn:graph:{number}")));
        let mut graphs = vec![None];
        graphs.extend(names.iter().map(|name| Some(name.as_str())));

        for way in WAYS {
            let first = self.clients.admin.env().random_below(2);
            let last = first + self.clients.admin.env().random_below(2);
            // Each step finds as many facts as the step before it has left.
            for facts in [ENTRY_FACTS, 0, ENTRY_FACTS + 1, 0, FACTS_MAX, FACTS_MAX + 1, 5] {
                self.replace(way, &graphs[first..=last], facts).await?;
            }
            for count in [GRAPHS_MAX + 1, GRAPHS_MAX] {
                self.replace(way, &graphs[..count], 20).await?;
            }
        }
        for parts in [PARTS_MAX + 1, PARTS_MAX] {
            self.replace(Way::Bulk { parts }, &graphs[..2], parts).await?;
        }
        Ok(())
    }

    /// Replaces some graphs by so many random facts, and compares the whole database.
    async fn replace(&mut self, way: Way, graphs: &[Option<&str>], facts: usize) -> Result<()> {
        let step = format!("{way:?} of {} graphs by {facts} facts", graphs.len());
        let new = random_quads(self.clients.admin.env(), graphs, facts);
        Box::pin(replace(&self.clients.writer, way, graphs, &new))
            .await
            .with_context(|| step.clone())?;

        let cleared = BTreeSet::from_iter(graphs.iter().map(|graph| graph.map(iri)));
        self.quads.retain(|quad| !cleared.contains(&quad.graph));
        self.quads.extend(new);

        let found = self.clients.data().await?;
        let wrong = Vec::from_iter(found.symmetric_difference(&self.quads));
        ensure!(wrong.is_empty(), "{step}: the database and the model differ in {wrong:?}");
        Ok(())
    }
}

/// The facts are drawn from so few that two draws have many in common.
fn random_quads(env: &Env, graphs: &[Option<&str>], count: usize) -> Vec<Quad> {
    let mut quads = BTreeSet::new();
    while quads.len() < count {
        let subject = format!("http://example.org/subject/{}", env.random_below(count));
        let predicate = [OWNER, "urn:knows"][env.random_below(2)];
        let graph = graphs[env.random_below(graphs.len())];
        quads.insert(Quad::new(&subject, predicate, "urn:ann", graph));
    }
    Vec::from_iter(quads)
}

async fn replace(
    client: &Client,
    way: Way,
    graphs: &[Option<&str>],
    new: &[Quad],
) -> Result<(), ClientError> {
    let Way::Bulk { parts } = way else {
        let mut operations = Vec::from_iter(graphs.iter().copied().map(drop_graph));
        operations.push(insert_data(new));
        return client.update(&operations.join(" ; ")).await.map(drop);
    };

    let mut bulk = client.bulk().await?;
    for graph in graphs {
        bulk.clear_graph(graph.map(iri).as_ref());
    }
    for (count, quad) in (1..).zip(new) {
        bulk.insert(quad.triple.clone(), quad.graph.clone()).await?;
        // The commit sends all remaining facts as the last part.
        if parts > count {
            bulk.flush().await?;
        }
    }
    bulk.commit().await.map(drop)
}

fn drop_graph(graph: Option<&str>) -> String {
    graph.map_or_else(|| "DROP DEFAULT".to_owned(), |graph| format!("DROP SILENT GRAPH <{graph}>"))
}
