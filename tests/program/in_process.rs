//! The facade for a cluster in this process.
//!
//! [`LocalCluster::start`] is the usual way in, and [`Layout`] chooses other nodes or sizes. The
//! sizes are tiny by default, so that a few facts reach the code for large ones.

use crate::processes::{one_node, says};
use beam_client::{
    Builder, Client, ClientError, ClientOptions, Inference, Position, QueryResult, SHAPES_GRAPH,
    Statement, Version,
};
use beam_engine::testing::{Database, Table, convert};
use beam_engine::{Cores, STACK_BYTES};
use beam_rdf::convert::from_quad;
use beam_server::local::wan::{Lab, Wan};
use beam_server::local::{Local, LocalOptions};
use beam_testbed::TopologyBuilder;
use beam_wire::env::Sizes;
use beam_wire::message::query::Operator;
use beam_wire::{Partitioning, Role};
use oxrdf::{Dataset, GraphName, NamedOrBlankNode, Triple};
use std::process::Command;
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

/// The nodes and the sizes of a cluster that has not started yet.
#[must_use]
pub struct Layout {
    nodes: TopologyBuilder,
    sizes: Sizes,
    cores: usize,
}

impl Layout {
    pub fn one_node() -> Layout {
        Layout::of(one_node())
    }

    /// A log node that is also the api node, and one view of each partition.
    pub fn partitions(count: usize) -> Layout {
        Layout::partitioned(&count.to_string())
    }

    /// As [`Layout::partitions`], with any partitioning, such as `3+1`.
    pub fn partitioned(partitioning: &str) -> Layout {
        let partitioning: Partitioning = partitioning.parse().unwrap();
        let mut nodes = log_and_api();
        for number in 1..=partitioning.count() {
            let view = nodes.node(&format!("view-{number}"), "a", &[Role::View]);
            nodes = view.partition_of(number, partitioning);
        }
        Layout::of(nodes)
    }

    /// So many views that hold everything. They share cores that are too many to be busy.
    pub fn replicas(count: usize) -> Layout {
        let mut nodes = log_and_api();
        for number in 1..=count {
            nodes = nodes.node(&format!("view-{number}"), "a", &[Role::View]);
        }
        Layout::of(nodes).cores(32)
    }

    /// Three datacenters. Each partition has a view in two of them, and the first view is also an
    /// api node.
    pub fn three_datacenters(partitioning: &str) -> Layout {
        let partitioning: Partitioning = partitioning.parse().unwrap();
        let datacenters = ["a", "b", "c"];
        let mut nodes =
            TopologyBuilder::new(&datacenters).everywhere("log", &[Role::Log, Role::Api]);
        for i in 0..2 * partitioning.count() {
            let roles: &[Role] = if i == 0 { &[Role::View, Role::Api] } else { &[Role::View] };
            let view = nodes.node(&format!("view-{i}"), datacenters[i as usize % 3], roles);
            nodes = view.partition_of(i / 2 + 1, partitioning);
        }
        Layout::of(nodes)
    }

    fn of(nodes: TopologyBuilder) -> Layout {
        let nodes = nodes.with(|topology| topology.verdicts.slots_log2 = 14);
        // Whatever the machine has, views get helpers.
        Layout { nodes, sizes: Sizes::tiny(), cores: 4 }
    }

    pub fn sizes(self, sizes: Sizes) -> Layout {
        Layout { sizes, ..self }
    }

    /// Sets the number of cores that all views share.
    pub fn cores(self, cores: usize) -> Layout {
        Layout { cores, ..self }
    }

    /// Leaves the views no memory for adjacency lists, or for anything else that they cache.
    pub fn without_cache(self) -> Layout {
        Layout { nodes: self.nodes.with(|topology| topology.view.cache_mib = Some(0)), ..self }
    }

    pub fn start(self) -> LocalCluster {
        let topology = self.nodes.build_on_loopback().unwrap();
        let directory = tempfile::tempdir().unwrap();
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.thread_stack_size(STACK_BYTES).enable_all().build().unwrap();

        let wan = Wan::new(Lab::None, &topology).unwrap();
        let options =
            LocalOptions { sizes: self.sizes.clone(), cores: Some(Cores::new(self.cores)) };
        let dns = topology.dns.servers[0];
        let starting = Local::start_with(topology, directory.path(), dns, wan, options);
        let local = runtime.block_on(starting).unwrap();
        let nearest = &local.topology().datacenters[..1];
        let client = runtime.block_on(local.connect(&nearest[0], nearest)).unwrap();
        LocalCluster {
            position: Position::Latest,
            sizes: self.sizes,
            client: client.within(Duration::from_secs(120)),
            infer: None,
            is_union: false,
            local: Some(local),
            runtime,
            _directory: directory,
        }
    }
}

fn log_and_api() -> TopologyBuilder {
    TopologyBuilder::new(&["a"]).node("log", "a", &[Role::Log, Role::Api])
}

/// A running cluster, which stops when it is dropped.
pub struct LocalCluster {
    /// What the queries of [`Database`] read.
    pub position: Position,
    /// The sizes of all nodes.
    pub sizes: Sizes,
    /// An admin.
    pub client: Client,
    /// Whether the queries of [`Database`] see inferred facts.
    pub infer: Option<bool>,
    is_union: bool,
    local: Option<Local>,
    runtime: tokio::runtime::Runtime,
    _directory: tempfile::TempDir,
}

impl LocalCluster {
    /// Starts [`Layout::partitions`].
    pub fn start(partitions: usize) -> LocalCluster {
        Layout::partitions(partitions).start()
    }

    /// Lets its client use a new database. `default` gets facts, settings and shapes that would
    /// change most answers there, and would refuse most writes.
    pub fn in_second_database(mut self) -> LocalCluster {
        let turn_on = async {
            self.client.set_union_default_graph(true).await?;
            self.client.set_inference(Inference::Rdfs).await?;
            self.client.set_prefix("", "http://example.org/other/").await
        };
        self.block_on(turn_on).unwrap();
        self.write(&format!(
            "{OTHER_PREFIXES} INSERT DATA {{ {OTHER_FACTS} GRAPH <{SHAPES_GRAPH}> {{ \
             {OTHER_SHAPES} }} }}"
        ))
        .unwrap();
        let refused = self.write("INSERT DATA { <http://example.org/a> <http://example.org/p> 1 }");
        assert!(matches!(refused, Err(ClientError::Violation(_))), "{refused:?}");

        self.block_on(self.client.create_database("second")).unwrap();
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
        self.block_on(Client::connect(env, options)).unwrap()
    }

    /// Runs an update with [`PREFIXES`].
    pub fn write(&self, update: &str) -> Result<(), ClientError> {
        self.block_on(self.client.update(&format!("{PREFIXES} {update}"))).map(drop)
    }

    /// Waits for a call of a client.
    pub fn block_on<T>(&self, call: impl Future<Output = T>) -> T {
        self.runtime.block_on(call)
    }

    /// Runs a query at the latest version.
    pub fn ask(&self, statement: &Statement) -> Result<QueryResult, ClientError> {
        self.ask_at(statement, Position::Latest)
    }

    pub fn ask_at(&self, statement: &Statement, at: Position) -> Result<QueryResult, ClientError> {
        self.block_on(async { self.client.query_statement(statement, at).await?.all().await })
    }

    /// The number of requests to views that a query takes, without hedges.
    pub fn requests(&self, query: &str) -> usize {
        let summary = self.ask(&Statement::new(query)).unwrap().summary;
        (summary.requests - summary.hedges) as usize
    }

    /// The newest version.
    pub fn version(&self) -> Version {
        self.ask(&Statement::new("ASK {}")).unwrap().version
    }

    /// The position at which later queries read what the database has now.
    pub fn snapshot(&self) -> Position {
        Position::Exact(self.version())
    }

    /// Runs a query about `http://example.com/`, and returns its operators.
    pub fn analyze(&self, query: &str) -> Vec<Operator> {
        let text = format!("PREFIX : <http://example.com/> {query}");
        self.block_on(self.client.analyze(&text, self.position)).expect(query).operators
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
    match base {
        Some(base) => Statement::new(text).base_iri(base),
        None => Statement::new(text),
    }
}

impl Database for LocalCluster {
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
            self.block_on(self.client.write(changes)).unwrap();
        }
    }

    fn set_union(&mut self, is_on: bool) {
        self.block_on(self.client.set_union_default_graph(is_on)).unwrap();
        self.is_union = is_on;
    }

    fn is_union(&self) -> bool {
        self.is_union
    }

    fn query(&self, text: &str, base: Option<&str>) -> Result<Table, String> {
        let result = self.ask_at(&statement(text, base).infer(self.infer), self.position);
        let result = result.map_err(|error| error.to_string())?;
        let triples = result.triples.into_iter().map(|triple| triple.map(Some).into());
        Ok((result.shape, convert(&result.rows.into_iter().chain(triples).collect::<Vec<_>>())))
    }

    fn update(&mut self, text: &str, base: Option<&str>) -> Result<Dataset, String> {
        self.block_on(self.client.update_statement(&statement(text, base), None, false))
            .map_err(|error| error.to_string())?;
        Ok(self.content())
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        self.runtime.block_on(self.local.take().expect("it runs").stop());
    }
}

/// Runs the calling test again in a process of its own, and returns true; there it returns false. A
/// test needs that to read a counter of the whole process, which other tests would advance, too.
pub fn has_run_in_own_process() -> bool {
    const MARK: &str = "BEAM_TEST_IS_ALONE";
    if std::env::var_os(MARK).is_some() {
        return false;
    }

    // A test runs on a thread with its name.
    let mut again = Command::new(std::env::current_exe().unwrap());
    again.args(["--exact", std::thread::current().name().unwrap()]).env(MARK, "1");
    says(&again.output().unwrap(), &["1 passed"]);
    true
}
