//! A small cluster with an admin and a writer, and the facts that they write.

use anyhow::{Result, bail};
use beam_client::{
    Client, ClientError, Condition, Position, Receipt, SETTINGS_GRAPH, SHAPES_GRAPH, Term, Version,
};
use beam_tests::layouts::logs_and;
use beam_tests::{ClientExt, SimCluster, iri, partition, seconds, simulate};
use beam_wire::Role;
use beam_wire::command::FORMAT;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::open::LIFE_MAX;
use beam_wire::topology::Topology;
use std::collections::BTreeSet;
use std::time::Duration;

pub const PATIENCE: Duration = seconds(30);

/// The value of [`Size::EntryFacts`].
pub const ENTRY_FACTS: usize = 12;

/// The shapes allow each subject one value of this predicate.
pub const OWNER: &str = "urn:owner";

/// The name in the certificate of [`Clients::writer`].
pub const WRITER: &str = "client-2";

/// Three log nodes in three datacenters, one api node, and one view for each partition.
pub struct Setup {
    pub seed: u64,
    pub partitions: u32,
    pub format: u16,
    pub sizes: Sizes,
}

impl Default for Setup {
    fn default() -> Setup {
        Setup {
            seed: 1,
            partitions: 2,
            format: FORMAT,
            sizes: Sizes::default().with(Size::EntryFacts, ENTRY_FACTS),
        }
    }
}

impl Setup {
    pub fn run(self, story: impl AsyncFnOnce(Clients) -> Result<()>) {
        let Setup { seed, partitions, format, sizes } = self;
        simulate(seed, async |world| {
            let mut cluster = SimCluster::prepare(world.with_sizes(sizes), |topology| {
                shrink(topology, partitions)
            })?;
            cluster.lifetime = 2 * LIFE_MAX;
            cluster.formats =
                cluster.topology.nodes.iter().map(|node| (node.name.clone(), format)).collect();
            cluster.start_all().await?;
            let admin = cluster.admin().await?;
            let writer = cluster.writer().await?;
            story(Clients { admin, writer, format }).await
        });
    }
}

/// Keeps the nodes of a [`Setup`].
pub fn shrink(topology: &mut Topology, partitions: u32) {
    let kept = &["api-va", "view-va-1a", "view-va-2a"][..=partitions as usize];
    logs_and(topology, kept);
    // Generated reads and writes must meet no false conflict.
    topology.verdicts.slots_log2 = 16;

    let views = topology.nodes.iter_mut().filter(|node| node.has_role(Role::View));
    for (number, view) in (1..).zip(views) {
        view.serves = partition(number, partitions);
    }
}

/// The clients of a running cluster.
pub struct Clients {
    pub admin: Client,
    pub writer: Client,
    /// The command format in force.
    pub format: u16,
}

impl Clients {
    /// Puts a shape in force that allows each subject one [`OWNER`].
    pub async fn store_shapes(&self) -> Result<()> {
        let shape = format!(
            "[] sh:targetSubjectsOf <{OWNER}> ; sh:property [ sh:path <{OWNER}> ; sh:maxCount 1 ]"
        );
        let prefix = "PREFIX sh: <http://www.w3.org/ns/shacl#>";
        self.admin
            .update(&format!("{prefix} INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}"))
            .await?;
        Ok(())
    }

    pub async fn insert(&self, quads: &[Quad]) -> Result<Version> {
        Ok(self.admin.update(&insert_data(quads)).await?.version)
    }

    pub async fn delete(&self, quads: &[Quad]) -> Result<Version> {
        Ok(self.admin.update(&format!("DELETE DATA {{ {} }}", in_sparql(quads))).await?.version)
    }

    pub async fn has(&self, quad: &Quad) -> Result<bool> {
        self.admin.holds(&quad.in_sparql()).await
    }

    /// All facts outside of the system graphs.
    pub async fn data(&self) -> Result<BTreeSet<Quad>> {
        let query = "SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";
        let mut quads = BTreeSet::new();
        for row in self.admin.rows(query).await? {
            let [Some(subject), Some(predicate), Some(object), graph] = &row[..] else {
                bail!("{row:?} is no fact")
            };
            quads.insert(Quad {
                triple: [subject, predicate, object].map(Term::clone),
                graph: graph.clone(),
            });
        }
        Ok(quads)
    }

    /// The numbers of facts in the settings, with the receipts, and in the shapes.
    pub async fn system_facts(&self) -> Result<[usize; 2]> {
        let count =
            async |graph| self.admin.count(&format!("GRAPH <{graph}> {{ ?s ?p ?o }}")).await;
        Ok([count(SETTINGS_GRAPH).await?, count(SHAPES_GRAPH).await?])
    }

    /// An IRI that no fact has yet.
    pub fn new_iri(&self) -> String {
        format!("urn:new:{:x}", self.admin.env().random_u64())
    }
}

/// The condition of a write with an idempotency key that is sent now.
pub async fn with_receipt(client: &Client, key: u128) -> Result<Condition, ClientError> {
    let since = client.version_of(Position::Latest).await?.version;
    let receipt = Receipt { key, shelf: 0, text: "committed".into() };
    Ok(Condition { since, reads: Vec::new(), receipt: Some(receipt) })
}

/// A fact that consists of IRIs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quad {
    pub triple: [Term; 3],
    pub graph: Option<Term>,
}

impl Quad {
    pub fn new(subject: &str, predicate: &str, object: &str, graph: Option<&str>) -> Quad {
        Quad { triple: [subject, predicate, object].map(iri), graph: graph.map(iri) }
    }

    /// The query whether this fact exists.
    pub fn ask(&self) -> String {
        format!("ASK {{ {} }}", self.in_sparql())
    }

    fn in_sparql(&self) -> String {
        let triple = self.triple.each_ref().map(in_brackets).join(" ");
        match &self.graph {
            Some(graph) => format!("GRAPH {} {{ {triple} }} ", in_brackets(graph)),
            None => format!("{triple} . "),
        }
    }
}

/// So many facts about one subject. No shape concerns them.
pub fn filler(subject: &str, count: usize, graph: Option<&str>) -> Vec<Quad> {
    (0..count)
        .map(|number| Quad::new(subject, "urn:filler", &format!("urn:{number}"), graph))
        .collect()
}

pub fn insert_data(quads: &[Quad]) -> String {
    format!("INSERT DATA {{ {} }}", in_sparql(quads))
}

fn in_sparql(quads: &[Quad]) -> String {
    quads.iter().map(Quad::in_sparql).collect()
}

fn in_brackets(term: &Term) -> String {
    let Term::Iri(iri) = term else { panic!("{term:?} is no IRI") };
    format!("<{iri}>")
}
