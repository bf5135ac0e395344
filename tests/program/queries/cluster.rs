//! For tests: a cluster of three datacenters in this process.

use beam_client::{
    Builder, Client, ClientError, ClientOptions, Inference, Position, SHAPES_GRAPH, Statement,
};
use beam_engine::testing::{Database, Table, convert};
use beam_engine::{Cores, STACK_BYTES};
use beam_rdf::convert::from_quad;
use beam_server::local::Local;
use beam_server::local::LocalOptions;
use beam_server::local::wan::{Lab, Wan};
use beam_testbed::TopologyBuilder;
use beam_wire::Partitioning;
use beam_wire::Role;
use beam_wire::env::{Size, Sizes};
use beam_wire::message::query::Operator;
use oxrdf::{Dataset, GraphName, NamedOrBlankNode, Triple};
use std::time::Duration;

pub const PREFIXES: &str =
    "PREFIX : <x:> PREFIX text: <http://jena.apache.org/text#> PREFIX sh: <http://www.w3.org/ns/shacl#>
    PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#> PREFIX owl: <http://www.w3.org/2002/07/owl#>";

/// What `default` has while a test uses a second database. These are the most frequent IRIs of the
/// W3C's suites.
const OTHER_PREFIXES: &str =
    "PREFIX ex: <http://example.org/> PREFIX foaf: <http://xmlns.com/foaf/0.1/>";
const OTHER_FACTS: &str = "ex:s ex:p ex:other . ex:a foaf:name 'Other' ; foaf:knows ex:b . ex:p rdfs:domain ex:Other .
    foaf:name rdfs:subPropertyOf ex:q . GRAPH ex:g1 { ex:s ex:q 7 } GRAPH ex:g2 { ex:b a foaf:Person }";
const OTHER_SHAPES: &str = ":S sh:targetSubjectsOf ex:p, foaf:name, foaf:knows ;
    sh:property [ sh:path ex:p ; sh:in (ex:other) ], [ sh:path foaf:name ; sh:in ('Other') ]";

pub struct Cluster {
    /// What queries read.
    pub position: Position,
    /// The sizes of all nodes.
    pub sizes: Sizes,
    /// An admin.
    pub client: Client,
    /// Whether queries see inferred facts.
    pub infer: Option<bool>,
    is_union: bool,
    local: Option<Local>,
    pub runtime: tokio::runtime::Runtime,
    _directory: tempfile::TempDir,
}

impl Cluster {
    /// Each partition has a view in two of the datacenters. The first view is also an api node.
    pub fn start(partitions: usize) -> Cluster {
        Cluster::with(partitions, None, Sizes::tiny())
    }

    /// Returns a cluster whose views have no memory for adjacency lists, or for anything else that
    /// they cache.
    pub fn without_cache(partitions: usize) -> Cluster {
        Cluster::with(partitions, Some(0), Sizes::tiny().with(Size::NumberedIds, usize::MAX))
    }

    /// With another cache than the default, or with other sizes than the tiny ones.
    pub fn with(partitions: usize, cache_mib: Option<u32>, sizes: Sizes) -> Cluster {
        Cluster::of(Partitioning::new(partitions as u32, 0).unwrap(), cache_mib, sizes)
    }

    /// The same with any partitioning.
    pub fn of(partitioning: Partitioning, cache_mib: Option<u32>, sizes: Sizes) -> Cluster {
        let datacenters = ["a", "b", "c"];
        let mut builder = TopologyBuilder::new(&datacenters)
            .everywhere("log", &[Role::Log, Role::Api])
            .with(|topology| topology.verdicts.slots_log2 = 12);
        for i in 0..2 * partitioning.count() as usize {
            let roles: &[Role] = if i == 0 { &[Role::View, Role::Api] } else { &[Role::View] };
            let view = builder.node(&format!("view-{i}"), datacenters[i % 3], roles);
            builder = view.partition_of(i as u32 / 2 + 1, partitioning);
        }
        // Whatever the machine has, views get helpers.
        Cluster::run(
            builder.with(|topology| topology.view.cache_mib = cache_mib),
            sizes,
            Cores::new(4),
        )
    }

    /// One node, whose view has so many cores.
    pub fn with_cores(cores: usize, sizes: Sizes) -> Cluster {
        let node = TopologyBuilder::new(&["a"])
            .node("all", "a", &[Role::Log, Role::View, Role::Api])
            .partition(1, 1);
        Cluster::run(
            node.with(|topology| topology.verdicts.slots_log2 = 12),
            sizes,
            Cores::new(cores),
        )
    }

    /// One node without a cache, whose view has no helpers that could read ahead.
    pub fn without_cache_or_helpers() -> Cluster {
        let node =
            TopologyBuilder::new(&["a"]).node("all", "a", &[Role::Log, Role::View, Role::Api]);
        let node = node.with(|topology| {
            (topology.verdicts.slots_log2, topology.view.cache_mib) = (12, Some(0))
        });
        Cluster::run(node, Sizes::tiny().with(Size::NumberedIds, usize::MAX), Cores::new(1))
    }

    /// One datacenter with so many views that hold everything. They share their cores, which are
    /// too many to be busy.
    pub fn with_replicas(replicas: usize, sizes: Sizes) -> Cluster {
        let mut builder = TopologyBuilder::new(&["a"]).node("log", "a", &[Role::Log, Role::Api]);
        for i in 0..replicas {
            builder = builder.node(&format!("view-{i}"), "a", &[Role::View]);
        }
        Cluster::run(
            builder.with(|topology| topology.verdicts.slots_log2 = 12),
            sizes,
            Cores::new(32),
        )
    }

    fn run(builder: TopologyBuilder, sizes: Sizes, cores: Cores) -> Cluster {
        let (topology, directory) =
            (builder.build_on_loopback().unwrap(), tempfile::tempdir().unwrap());
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .thread_stack_size(STACK_BYTES)
            .enable_all()
            .build()
            .unwrap();

        let (local, client) = runtime.block_on(async {
            let wan = Wan::new(Lab::None, &topology).unwrap();
            let (dns, datacenters) = (topology.dns.servers[0], topology.datacenters.clone());
            let local = Local::start_with(
                topology,
                directory.path(),
                dns,
                wan,
                LocalOptions { sizes: sizes.clone(), cores: Some(cores) },
            )
            .await
            .unwrap();
            let client = local.connect(&datacenters[0], &datacenters[..1]).await.unwrap();
            (local, client.within(Duration::from_secs(120)))
        });
        Cluster {
            position: Position::Latest,
            sizes,
            client,
            is_union: false,
            infer: None,
            local: Some(local),
            runtime,
            _directory: directory,
        }
    }

    /// Lets its client use a new database. `default` gets facts, settings and shapes that would
    /// change most answers there, and would refuse most writes.
    pub fn in_second_database(mut self) -> Cluster {
        let turn_on = async {
            self.client.set_union_default_graph(true).await?;
            self.client.set_inference(Inference::Rdfs).await?;
            self.client.set_prefix("", "http://example.org/other/").await
        };
        self.runtime.block_on(turn_on).unwrap();
        self.write(&format!(
            "{OTHER_PREFIXES} INSERT DATA {{ {OTHER_FACTS} GRAPH <{SHAPES_GRAPH}> {{ \
             {OTHER_SHAPES} }} }}"
        ))
        .unwrap();
        let refused = self.write("INSERT DATA { <http://example.org/a> <http://example.org/p> 1 }");
        assert!(matches!(refused, Err(ClientError::Violation(_))), "{refused:?}");

        self.runtime.block_on(self.client.create_database("second")).unwrap();
        self.client = self.client.database("second");
        self
    }

    /// A client that is no admin.
    pub fn writer(&self) -> Client {
        let local = self.local.as_ref().expect("it runs");
        let env = local.env(&local.topology().datacenters[0]).child("writer");
        let options = ClientOptions::of(
            local.topology(),
            local.credentials("writer").unwrap().tls(&env).unwrap(),
        );
        self.runtime.block_on(Client::connect(env, options)).unwrap()
    }

    /// Runs an update with [`PREFIXES`].
    pub fn write(&self, update: &str) -> Result<(), ClientError> {
        self.runtime.block_on(self.client.update(&format!("{PREFIXES} {update}"))).map(drop)
    }

    /// The newest version.
    pub fn version(&self) -> Position {
        Position::Exact(
            self.runtime
                .block_on(self.client.query_all("ASK {}", Position::Latest))
                .unwrap()
                .version,
        )
    }

    /// Runs a query about `http://example.com/`, and returns its operators.
    pub fn analyze(&self, query: &str) -> Vec<Operator> {
        let text = format!("PREFIX : <http://example.com/> {query}");
        self.runtime.block_on(self.client.analyze(&text, self.position)).expect(query).operators
    }

    pub fn content(&self) -> Dataset {
        let (_, rows) = self
            .query(
                "SELECT ?s ?p ?o ?g FROM <http://www.ontotext.com/explicit> { { GRAPH \
                 <urn:x-arq:DefaultGraph> { ?s ?p ?o } } UNION { GRAPH ?g { ?s ?p ?o } } }",
                None,
            )
            .unwrap();
        let quad = |row: Vec<_>| {
            let [Some(s), Some(p), Some(o), graph]: [Option<oxrdf::Term>; 4] =
                row.try_into().unwrap()
            else {
                panic!("unbound")
            };
            let graph = graph.map_or(GraphName::DefaultGraph, |graph| {
                NamedOrBlankNode::try_from(graph).unwrap().into()
            });
            Triple::from_terms(s, p, o).unwrap().in_graph(graph)
        };
        rows.into_iter().map(quad).collect()
    }
}

fn statement(text: &str, base: Option<&str>) -> Statement {
    base.into_iter().fold(Statement::new(text), Statement::base_iri)
}

impl Database for Cluster {
    fn replace(&mut self, dataset: &Dataset) {
        self.position = Position::Latest;
        let (before, mut changes) = (self.content(), Builder::new());
        for (from, to, change) in [
            (&before, dataset, Builder::delete as fn(&mut _, _, _) -> _),
            (dataset, &before, Builder::insert),
        ] {
            for quad in from
                .iter()
                .filter(|quad| !to.contains(*quad))
                .map(|quad| from_quad(quad.into_owned()).unwrap())
            {
                change(&mut changes, quad.fact, quad.graph).unwrap();
            }
        }
        if !changes.is_empty() {
            self.runtime.block_on(self.client.write(changes)).unwrap();
        }
    }

    fn set_union(&mut self, is_on: bool) {
        self.runtime.block_on(self.client.set_union_default_graph(is_on)).unwrap();
        self.is_union = is_on;
    }

    fn is_union(&self) -> bool {
        self.is_union
    }

    fn query(&self, text: &str, base: Option<&str>) -> Result<Table, String> {
        let asked = async {
            self.client
                .query_statement(&statement(text, base).infer(self.infer), self.position)
                .await?
                .all()
                .await
        };
        let result = self.runtime.block_on(asked).map_err(|error| error.to_string())?;
        let triples = result.triples.into_iter().map(|triple| triple.map(Some).into());
        Ok((result.shape, convert(&result.rows.into_iter().chain(triples).collect::<Vec<_>>())))
    }

    fn update(&mut self, text: &str, base: Option<&str>) -> Result<Dataset, String> {
        self.runtime
            .block_on(self.client.update_statement(&statement(text, base), None, false))
            .map_err(|error| error.to_string())?;
        Ok(self.content())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.runtime.block_on(self.local.take().expect("it runs").stop());
    }
}

pub fn sorted(rows: Vec<Vec<Option<oxrdf::Term>>>) -> Vec<String> {
    let mut rows = Vec::from_iter(
        rows.iter()
            .map(|row| String::from_iter(row.iter().flatten().map(|term| format!("{term} ")))),
    );
    rows.sort();
    rows
}

pub fn select(pattern: &str) -> String {
    format!("{PREFIXES} SELECT * {{ {pattern} }}")
}

pub fn rows(database: &dyn Database, pattern: &str) -> Vec<String> {
    sorted(database.query(&select(pattern), None).expect(pattern).1)
}

/// The seed of generated input. It is that of the property tests, so one variable gives all of them
/// other cases.
pub fn seed() -> u64 {
    std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().expect("a seed is a number"))
}
