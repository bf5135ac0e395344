//! All routes. The first row with the path of a request decides which path it has, and the first of
//! its rows that fits serves it.

use super::About::{Cluster, NewDatabase, UnreadDatabase};
use super::Effect::{Reads, Reports, Steps, Writes, WritesInTransaction, WritesPlainly};
use super::Mount::{Administration, Database, Dataset, GraphDb, Repository, Root};
use super::parameters::{self, DOWNLOAD, FORMAT, SPAN, SUBSET, UPLOAD_OR_PATCH, VERSION};
use super::{Answering, Errors, Family, Handler, Route};
use crate::http::body::Incoming;
use crate::page::{self, databases, emptied, history, indexes, plan, running, settings};
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key;
use crate::protocols::fuseki::{activity, datasets};
use crate::protocols::rdf4j::selection::Selection;
use crate::protocols::rdf4j::statements::{self, Form};
use crate::protocols::rdf4j::{self, graphdb, namespaces, operation, repositories, transaction};
use crate::protocols::sparql::{self, Endpoint as Sparql};
use crate::protocols::store::{self, Endpoint as Store};
use crate::protocols::{changes, shacl};
use crate::quota::Work;
use crate::rights::Right;
use crate::{login, mcp};

const SPARQL: Family =
    Family { name: "/sparql", is_traced: true, errors: Errors::ProblemsOrReports };
const STORE: Family = Family { name: "/store", ..SPARQL };
const RDF4J: Family = Family { name: "/repositories", is_traced: true, errors: Errors::Rdf4j };
const MCP: Family = Family { name: "/mcp", is_traced: true, errors: Errors::Mcp };
const API: Family = Family { name: "/api", is_traced: false, errors: Errors::Problems };
const SHACL: Family = Family { name: "/shacl", ..API };
const OUTCOME: Family = Family { name: "/outcome", ..API };
const CHANGES: Family = Family { name: "/changes", ..API };
const FUSEKI: Family = Family { name: "/db/$", ..API };
const METRICS: Family = Family { name: "/metrics", ..API };
const HEALTH: Family = Family { name: "/health", ..API };
const WRITE_HEALTH: Family = Family { name: "/health/write", ..API };
const LIVENESS: Family = Family { name: "/health/live", ..API };
const PAGE: Family = Family { name: "/", ..API };

// The bodies of examples, each with its media type.
const NO_BODY: [&str; 2] = ["", ""];
const QUERY: [&str; 2] = ["application/sparql-query", "ASK { ?s ?p ?o }"];
const UPDATE: [&str; 2] = ["application/sparql-update", "INSERT DATA { <urn:new> <urn:p> 1 }"];
const TURTLE: [&str; 2] = ["text/turtle", "<urn:new> <urn:p> 1 ."];
const SHAPES: [&str; 2] =
    ["text/turtle", "<urn:shape> <http://www.w3.org/ns/shacl#targetClass> <urn:Class> ."];
const PATCH: [&str; 2] = ["application/rdf-patch", "TX .\nA <urn:new> <urn:p> <urn:o> .\nTC .\n"];
const NEW_DATASET: [&str; 2] = ["application/x-www-form-urlencoded", "dbName=shop-new"];
const CONFIG: [&str; 2] = [
    "text/turtle",
    "@prefix c: <tag:rdf4j.org,2023:config/> . [] a c:Repository ; c:rep.impl [ c:rep.type \
     'openrdf:SailRepository' ; c:sail.impl [ c:sail.type 'openrdf:MemoryStore' ] ] .",
];
const NEW_REPOSITORY: [&str; 2] = ["application/json", r#"{"id": "shop-new"}"#];
const TOOL_CALL: [&str; 2] = [
    "application/json",
    r#"{"jsonrpc": "2.0", "id": 1, "method": "tools/call",
        "params": {"name": "update", "arguments": {"update": "INSERT DATA { <urn:new> <urn:p> 1 }"}}}"#,
];

fn metrics<'a>(exchange: &'a mut Exchange<'_>, _: Incoming) -> Answering<'a> {
    let gateway = exchange.gateway;
    Box::pin(gateway.monitor.prometheus(
        exchange,
        gateway.site.tls.as_deref(),
        gateway.audit.as_ref(),
    ))
}

pub static ROUTES: &[Route] = &[
    // The SPARQL Protocol, and Fuseki's names for it.
    Route::new(&SPARQL, Database, ("GET, HEAD", "/sparql"), Reads, |exchange, body| {
        Box::pin(sparql::serve(exchange, Sparql::Both, body))
    })
    .takes_sparql()
    .public()
    .example("?query=ASK%7B%7D", NO_BODY),
    Route::new(&SPARQL, Database, ("POST", "/sparql"), Writes, |exchange, body| {
        Box::pin(sparql::serve(exchange, Sparql::Both, body))
    })
    .takes_sparql()
    .public()
    .example("", UPDATE),
    Route::new(&SPARQL, Dataset, ("GET, HEAD, POST", "/query"), Reads, |exchange, body| {
        Box::pin(sparql::serve(exchange, Sparql::Query, body))
    })
    .takes_sparql()
    .public()
    .example("?query=ASK%7B%7D", NO_BODY),
    Route::new(&SPARQL, Dataset, ("POST", "/update"), Writes, |exchange, body| {
        Box::pin(sparql::serve(exchange, Sparql::Update, body))
    })
    .takes_sparql()
    .public()
    .example("", UPDATE),
    Route::new(&SPARQL, Dataset, ("GET, HEAD", ""), Reads, |exchange, body| {
        Box::pin(sparql::serve(exchange, Sparql::Dataset, body))
    })
    .takes_sparql()
    .when(sparql::is_sent)
    .public()
    .example("?query=ASK%7B%7D", NO_BODY),
    Route::new(&SPARQL, Dataset, ("POST", ""), Writes, |exchange, body| {
        Box::pin(sparql::serve(exchange, Sparql::Dataset, body))
    })
    .takes_sparql()
    .when(sparql::is_sent)
    .public()
    .example("", UPDATE),
    // The Graph Store Protocol, and Fuseki's names for it.
    Route::new(&STORE, Database, ("GET, HEAD", "/store"), Reads, |exchange, _| {
        Box::pin(store::read(exchange, Store::Own))
    })
    .knows(DOWNLOAD)
    .public()
    .example("?graph=urn:g", NO_BODY),
    Route::new(
        &STORE,
        Database,
        ("PUT, POST, PATCH, DELETE", "/store"),
        Writes,
        |exchange, body| Box::pin(store::write(exchange, Store::Own, body)),
    )
    .knows(UPLOAD_OR_PATCH)
    .needs(Right::Write)
    .example("?graph=urn:g", TURTLE),
    Route::new(&STORE, Database, ("GET, HEAD", "/store/*"), Reads, |exchange, _| {
        Box::pin(store::read(exchange, Store::Own))
    })
    .knows(DOWNLOAD)
    .public()
    .example("unknown", NO_BODY),
    Route::new(
        &STORE,
        Database,
        ("PUT, POST, PATCH, DELETE", "/store/*"),
        Writes,
        |exchange, body| Box::pin(store::write(exchange, Store::Own, body)),
    )
    .knows(UPLOAD_OR_PATCH)
    .needs(Right::Write)
    .example("new", TURTLE),
    Route::new(&STORE, Dataset, ("GET, HEAD", "/data"), Reads, |exchange, _| {
        Box::pin(store::read(exchange, Store::Fuseki))
    })
    .knows(DOWNLOAD)
    .public()
    .example("?graph=urn:g", NO_BODY),
    Route::new(&STORE, Dataset, ("PUT, POST, PATCH, DELETE", "/data"), Writes, |exchange, body| {
        Box::pin(store::write(exchange, Store::Fuseki, body))
    })
    .knows(UPLOAD_OR_PATCH)
    .needs(Right::Write)
    .example("?graph=urn:g", TURTLE),
    Route::new(&STORE, Dataset, ("GET, HEAD", ""), Reads, |exchange, _| {
        Box::pin(store::read(exchange, Store::Fuseki))
    })
    .knows(DOWNLOAD)
    .when(|head| !sparql::is_sent(head))
    .public()
    .example("?graph=urn:g", NO_BODY),
    Route::new(&STORE, Dataset, ("PUT, POST, PATCH, DELETE", ""), Writes, |exchange, body| {
        Box::pin(store::write(exchange, Store::Fuseki, body))
    })
    .knows(UPLOAD_OR_PATCH)
    .when(|head| !sparql::is_sent(head))
    .needs(Right::Write)
    .example("?graph=urn:g", TURTLE),
    Route::new(&STORE, Dataset, ("GET, HEAD", "/get"), Reads, |exchange, _| {
        Box::pin(store::read(exchange, Store::Fuseki))
    })
    .knows(DOWNLOAD)
    .public(),
    Route::new(&STORE, Dataset, ("POST", "/upload"), Writes, |exchange, body| {
        Box::pin(store::write(exchange, Store::Fuseki, body))
    })
    .knows(UPLOAD_OR_PATCH)
    .needs(Right::Write)
    .example("", TURTLE),
    Route::new(&STORE, Dataset, ("POST, PATCH", "/patch"), Writes, |exchange, body| {
        Box::pin(store::write(exchange, Store::Patch, body))
    })
    .knows(parameters::PATCH)
    .needs(Right::Write)
    .example("", PATCH),
    // Other routes of a database.
    Route::new(&SHACL, Database, ("POST", "/shacl"), Reads, |exchange, body| {
        Box::pin(shacl::serve(exchange, body))
    })
    .knows_only(&[&["graph", "default", "target", "skip-unusable-shapes"], VERSION, FORMAT])
    .example("", SHAPES),
    Route::new(&OUTCOME, Database, ("GET, HEAD", "/outcome"), Reports, |exchange, _| {
        Box::pin(key::outcome(exchange))
    })
    .knows(&[&["key", "source"]])
    .needs(Right::Write)
    .takes(Work::History)
    .example("?key=a", NO_BODY),
    Route::new(&CHANGES, Database, ("GET, HEAD", "/changes"), Reports, |exchange, _| {
        Box::pin(changes::serve(exchange))
    })
    .knows_only(&[&changes::PARAMETERS])
    .needs(Right::ReadPast)
    .uncounted(),
    Route::new(&MCP, Database, ("POST", "/mcp"), WritesPlainly, |exchange, body| {
        Box::pin(mcp::serve(exchange, body))
    })
    .public()
    .example("", TOOL_CALL),
    // What the web page asks.
    Route::open(
        &API,
        "/api/login",
        Handler::SignIn(|gateway, _, _, _| Box::pin(async { Ok(login::respond(gateway)) })),
    )
    .at(Database),
    Route::open(
        &API,
        "/api/login/token",
        Handler::SignIn(|gateway, head, body, base| {
            Box::pin(login::relay::serve(gateway, head, body, base))
        }),
    )
    .at(Database),
    Route::new(&API, Database, ("GET, HEAD", "/api/info"), Reports, |exchange, _| {
        Box::pin(page::info(exchange))
    })
    .about(Cluster)
    .public()
    .uncounted(),
    Route::new(&API, Database, ("GET, HEAD", "/api/status"), Reports, |exchange, _| {
        Box::pin(page::status(exchange))
    })
    .about(Cluster)
    .needs(Right::Monitor)
    .uncounted(),
    Route::new(&API, Database, ("GET, HEAD", "/api/activity"), Reports, |exchange, _| {
        Box::pin(page::activity(exchange))
    })
    .about(Cluster)
    .needs(Right::Monitor)
    .uncounted(),
    Route::new(&API, Database, ("GET, HEAD", "/api/queries"), Reports, |exchange, _| {
        Box::pin(running::list(exchange))
    })
    .about(Cluster)
    .uncounted(),
    Route::new(&API, Database, ("DELETE", "/api/queries/*"), Steps, |exchange, _| {
        Box::pin(running::cancel(exchange))
    })
    .about(Cluster)
    .uncounted()
    .example("unknown", NO_BODY),
    Route::new(&API, Database, ("POST", "/api/datacenters/*"), Steps, |exchange, _| {
        Box::pin(page::control(exchange))
    })
    .about(Cluster)
    .needs(Right::Operate)
    .example("unknown/stop", NO_BODY),
    Route::new(&API, Database, ("GET, HEAD", "/api/questions"), Reports, |_, _| {
        Box::pin(page::questions())
    })
    .about(UnreadDatabase)
    .public()
    .uncounted(),
    Route::new(&API, Database, ("GET, HEAD", "/api/settings"), Reads, |exchange, _| {
        Box::pin(settings::read(exchange))
    })
    .public(),
    Route::new(&API, Database, ("GET, HEAD", "/api/contexts"), Reads, |exchange, _| {
        Box::pin(settings::contexts(exchange))
    })
    .needs(Right::Write),
    Route::new(&API, Database, ("POST", "/api/settings"), WritesPlainly, |exchange, body| {
        Box::pin(settings::write(exchange, body))
    })
    .knows(&[&["setting", "value", "union-default-graph"]])
    .needs(Right::ChangeSettings)
    .example("?setting=inference&value=rdfs", NO_BODY),
    Route::new(&API, Database, ("DELETE", "/api/settings"), WritesPlainly, |exchange, _| {
        Box::pin(settings::remove(exchange))
    })
    .knows(&[&["setting"]])
    .needs(Right::ChangeSettings)
    .example("?setting=prefix.ex", NO_BODY),
    Route::new(&API, Database, ("GET, HEAD", "/api/indexes"), Reports, |exchange, _| {
        Box::pin(indexes::list(exchange))
    })
    .needs(Right::ChangeSettings),
    Route::new(&API, Database, ("POST", "/api/indexes"), WritesPlainly, |exchange, _| {
        Box::pin(indexes::add(exchange))
    })
    .knows(&[&["kind", "predicate", "analyzer"]])
    .needs(Right::ChangeSettings)
    .example("?kind=spatial&predicate=urn:ex:p", NO_BODY),
    Route::new(&API, Database, ("DELETE", "/api/indexes"), WritesPlainly, |exchange, _| {
        Box::pin(indexes::remove(exchange))
    })
    .knows(&[&["kind", "predicate", "analyzer"]])
    .needs(Right::ChangeSettings)
    .example("?kind=text&predicate=urn:ex:p", NO_BODY),
    Route::new(&API, Database, ("GET, HEAD", "/api/size"), Reports, |exchange, _| {
        Box::pin(databases::size(exchange))
    })
    .needs(Right::ReadAll),
    Route::new(&API, Database, ("GET, HEAD", "/api/databases"), Reports, |exchange, _| {
        Box::pin(databases::list(exchange))
    })
    .about(Cluster),
    Route::new(&API, Database, ("POST", "/api/copy"), WritesPlainly, |exchange, _| {
        Box::pin(databases::copy(exchange))
    })
    .knows(&[&["from", "to", "at"]])
    .about(Cluster)
    .needs(Right::ManageDatabases)
    .takes(Work::Download)
    .example("?from=shop&to=shop-new", NO_BODY),
    Route::new(&API, Database, ("GET, HEAD", "/api/where"), Reads, |exchange, _| {
        Box::pin(settings::where_facts_are(exchange))
    })
    .public(),
    Route::new(&API, Database, ("GET, HEAD", "/api/history"), Reports, |exchange, _| {
        Box::pin(history::list(exchange))
    })
    .knows(&[SUBSET, &["since", "until", "page", "limit"]])
    .takes(Work::History),
    Route::new(&API, Database, ("GET, HEAD", "/api/difference"), Reports, |exchange, _| {
        Box::pin(history::difference(exchange))
    })
    .knows(&[SUBSET, SPAN, &["limit"]])
    .takes(Work::History)
    .example("?after={version}", NO_BODY),
    Route::new(&API, Database, ("POST", "/api/revert"), WritesPlainly, |exchange, body| {
        Box::pin(history::revert(exchange, body))
    })
    .knows(&[SUBSET, SPAN, &["plan", "conflicts"]])
    .needs(Right::Write)
    .takes(Work::History)
    .example("?after={version}", NO_BODY),
    Route::new(&API, Database, ("POST", "/api/plan"), Reads, |exchange, body| {
        Box::pin(plan::plan(exchange, body))
    })
    .takes_sparql()
    .public()
    .example("", QUERY),
    Route::new(&API, Database, ("POST", "/api/emptied"), Reports, |exchange, body| {
        Box::pin(emptied::emptied(exchange, body))
    })
    .takes_sparql()
    .about(UnreadDatabase)
    .needs(Right::Write)
    .example("", UPDATE),
    Route::new(&API, Database, ("POST", "/api/check"), Reports, |exchange, body| {
        Box::pin(sparql::check(exchange, body))
    })
    .takes_sparql()
    .about(UnreadDatabase)
    .public()
    .example("", QUERY),
    Route::new(&API, Database, ("", "/api/*"), Reports, |_, _| {
        Box::pin(async { Err(page::unknown()) })
    })
    .uncounted()
    .example("unknown", NO_BODY),
    // Fuseki's administration.
    Route::open(
        &FUSEKI,
        "/ping",
        Handler::Probe(|gateway, _| Box::pin(datasets::ping(gateway.client.env()))),
    )
    .at(Administration),
    Route::new(&FUSEKI, Administration, ("GET, HEAD", "/datasets"), Reports, |exchange, _| {
        Box::pin(datasets::list(exchange))
    })
    .about(Cluster)
    .public(),
    Route::new(&FUSEKI, Administration, ("POST", "/datasets"), WritesPlainly, |exchange, _| {
        Box::pin(datasets::create(exchange))
    })
    .knows(&[&["dbName", "dbType", "language-tags", "union-default-graph"]])
    .about(NewDatabase)
    .needs(Right::ManageDatabases)
    .example("", NEW_DATASET),
    Route::new(&FUSEKI, Administration, ("GET, HEAD", "/datasets/*"), Reports, |exchange, _| {
        Box::pin(datasets::show(exchange))
    })
    .about(Cluster)
    .public()
    .example("shop", NO_BODY),
    Route::new(&FUSEKI, Administration, ("DELETE", "/datasets/*"), WritesPlainly, |exchange, _| {
        Box::pin(datasets::drop_database(exchange))
    })
    .about(Cluster)
    .example("shop", NO_BODY),
    Route::new(&FUSEKI, Administration, ("POST", "/datasets/*"), Reports, |exchange, _| {
        Box::pin(datasets::set_state(exchange))
    })
    .about(Cluster)
    .example("shop?state=active", NO_BODY),
    Route::new(&FUSEKI, Administration, ("GET, HEAD, POST", "/stats"), Reports, |exchange, _| {
        Box::pin(activity::all_counts(exchange))
    })
    .about(Cluster),
    Route::new(&FUSEKI, Administration, ("GET, HEAD, POST", "/stats/*"), Reports, |exchange, _| {
        Box::pin(activity::counts(exchange))
    })
    .about(Cluster)
    .example("shop", NO_BODY),
    Route::new(&FUSEKI, Administration, ("POST", "/compact/*"), Steps, |exchange, _| {
        Box::pin(activity::compact(exchange))
    })
    .about(Cluster)
    .example("shop", NO_BODY),
    Route::new(&FUSEKI, Administration, ("GET, HEAD, POST", "/tasks"), Reports, |exchange, _| {
        Box::pin(activity::tasks(exchange))
    })
    .about(Cluster),
    Route::new(&FUSEKI, Administration, ("GET, HEAD, POST", "/tasks/*"), Reports, |exchange, _| {
        Box::pin(activity::task(exchange))
    })
    .about(Cluster)
    .example("unknown", NO_BODY),
    Route::new(&FUSEKI, Administration, ("GET, HEAD, POST", "/backups-list"), Reports, |_, _| {
        Box::pin(activity::backups())
    })
    .about(Cluster),
    Route::new(&METRICS, Administration, ("GET, HEAD", "/metrics"), Reports, metrics)
        .about(Cluster)
        .needs(Right::Monitor)
        .uncounted(),
    Route::new(&FUSEKI, Administration, ("GET, HEAD, POST", "/server"), Reports, |exchange, _| {
        Box::pin(datasets::server(exchange))
    })
    .about(Cluster)
    .public(),
    Route::new(&FUSEKI, Administration, ("GET, HEAD, POST", "/status"), Reports, |exchange, _| {
        Box::pin(datasets::server(exchange))
    })
    .about(Cluster)
    .public(),
    Route::new(&FUSEKI, Administration, ("", "*"), Reports, |_, _| {
        Box::pin(async { Err(datasets::unknown()) })
    })
    .about(Cluster)
    .public()
    .example("/unknown", NO_BODY),
    // The RDF4J protocol.
    Route::new(&RDF4J, Root, ("GET, HEAD", "/protocol"), Reports, |_, _| {
        Box::pin(rdf4j::protocol())
    })
    .about(Cluster)
    .public(),
    Route::new(&RDF4J, Root, ("GET, HEAD", "/repositories"), Reports, |exchange, _| {
        Box::pin(repositories::list(exchange))
    })
    .about(Cluster)
    .public(),
    Route::new(&RDF4J, Repository, ("GET, HEAD, POST", ""), Reads, |exchange, body| {
        Box::pin(operation::query(exchange, body))
    })
    .knows(parameters::rdf4j::QUERY)
    .public()
    .example("?query=ASK%7B%7D", NO_BODY),
    Route::new(&RDF4J, Repository, ("PUT", ""), WritesPlainly, |exchange, body| {
        Box::pin(repositories::create(exchange, body))
    })
    .needs(Right::ManageDatabases)
    .example("-new", NO_BODY),
    Route::new(&RDF4J, Repository, ("DELETE", ""), WritesPlainly, |exchange, body| {
        Box::pin(repositories::drop_database(exchange, body))
    })
    .needs(Right::ManageDatabases),
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/health"), Reports, |exchange, _| {
        Box::pin(graphdb::health(exchange))
    })
    .public(),
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/config"), Reads, |exchange, _| {
        Box::pin(repositories::describe(exchange))
    })
    .public(),
    Route::new(&RDF4J, Repository, ("POST", "/config"), WritesPlainly, |exchange, body| {
        Box::pin(repositories::configure(exchange, body))
    })
    .needs(Right::ChangeSettings)
    .example("", CONFIG),
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/statements"), Reads, |exchange, _| {
        Box::pin(statements::read(exchange, Form::Facts, Selection::of_parameters))
    })
    .knows(parameters::rdf4j::READ)
    .public(),
    Route::new(&RDF4J, Repository, ("POST", "/statements"), Writes, |exchange, body| {
        Box::pin(operation::update(exchange, body))
    })
    .knows(parameters::rdf4j::UPDATE)
    .when(operation::is_update)
    .needs(Right::Write)
    .example("", UPDATE),
    Route::new(&RDF4J, Repository, ("PUT, POST", "/statements"), Writes, |exchange, body| {
        Box::pin(statements::upload(exchange, Selection::of_parameters, body))
    })
    .knows(parameters::rdf4j::UPLOAD)
    .needs(Right::Write)
    .example("", TURTLE),
    Route::new(&RDF4J, Repository, ("DELETE", "/statements"), Writes, |exchange, body| {
        Box::pin(statements::delete(exchange, Selection::of_parameters, body))
    })
    .knows(parameters::rdf4j::DELETE)
    .needs(Right::Write),
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/size"), Reads, |exchange, _| {
        Box::pin(statements::read(exchange, Form::Size, Selection::of_parameters))
    })
    .knows(parameters::rdf4j::READ)
    .public(),
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/contexts"), Reads, |exchange, _| {
        Box::pin(statements::read(exchange, Form::Graphs, Selection::of_all))
    })
    .knows(parameters::rdf4j::READ)
    .public(),
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/rdf-graphs"), Reads, |exchange, _| {
        Box::pin(statements::read(exchange, Form::Graphs, Selection::of_all))
    })
    .knows(parameters::rdf4j::READ)
    .public(),
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/rdf-graphs/*"), Reads, |exchange, _| {
        Box::pin(statements::read(exchange, Form::Facts, Selection::of_graph_store))
    })
    .knows(parameters::rdf4j::READ_GRAPH)
    .public()
    .example("service?graph=urn:g", NO_BODY),
    Route::new(&RDF4J, Repository, ("PUT, POST", "/rdf-graphs/*"), Writes, |exchange, body| {
        Box::pin(statements::upload(exchange, Selection::of_graph_store, body))
    })
    .knows(parameters::rdf4j::UPLOAD_GRAPH)
    .needs(Right::Write)
    .example("service?graph=urn:g", TURTLE),
    Route::new(&RDF4J, Repository, ("DELETE", "/rdf-graphs/*"), Writes, |exchange, body| {
        Box::pin(statements::delete(exchange, Selection::of_graph_store, body))
    })
    .knows(parameters::rdf4j::DELETE_GRAPH)
    .needs(Right::Write)
    .example("service?graph=urn:g", NO_BODY),
    // `/namespaces/` is the empty prefix, and a DELETE there must not remove all prefixes.
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/namespaces/*"), Reads, |exchange, _| {
        Box::pin(namespaces::read(exchange))
    })
    .public()
    .example("ex", NO_BODY),
    Route::new(&RDF4J, Repository, ("PUT", "/namespaces/*"), Writes, |exchange, body| {
        Box::pin(namespaces::set(exchange, body))
    })
    .example("new", ["text/plain", "urn:new:"]),
    Route::new(&RDF4J, Repository, ("DELETE", "/namespaces/*"), Writes, |exchange, body| {
        Box::pin(namespaces::remove(exchange, body))
    })
    .needs(Right::ChangeSettings)
    .example("ex", NO_BODY),
    Route::new(&RDF4J, Repository, ("GET, HEAD", "/namespaces"), Reads, |exchange, _| {
        Box::pin(namespaces::list(exchange))
    })
    .public(),
    Route::new(&RDF4J, Repository, ("DELETE", "/namespaces"), Writes, |exchange, body| {
        Box::pin(namespaces::clear(exchange, body))
    })
    .needs(Right::ChangeSettings),
    // An open transaction holds memory, so it needs a token.
    Route::new(&RDF4J, Repository, ("POST", "/transactions"), Steps, |exchange, body| {
        Box::pin(transaction::begin(exchange, body))
    }),
    Route::new(
        &RDF4J,
        Repository,
        ("PUT, POST, DELETE", "/transactions/*"),
        Reports,
        |exchange, body| Box::pin(transaction::serve(exchange, body)),
    )
    .knows(parameters::rdf4j::READING_STEP)
    .when(transaction::only_reads)
    .example("{transaction}?action=SIZE", NO_BODY),
    Route::new(
        &RDF4J,
        Repository,
        ("PUT, POST, DELETE", "/transactions/*"),
        WritesPlainly,
        |exchange, body| Box::pin(transaction::serve(exchange, body)),
    )
    .knows(parameters::rdf4j::LAST_STEP)
    .when(transaction::commits)
    .example("{transaction}?action=COMMIT", NO_BODY),
    Route::new(
        &RDF4J,
        Repository,
        ("PUT, POST, DELETE", "/transactions/*"),
        Reports,
        |exchange, body| Box::pin(transaction::serve(exchange, body)),
    )
    .knows(parameters::rdf4j::LAST_STEP)
    .when(transaction::rolls_back)
    .example("{transaction}?action=ROLLBACK", NO_BODY),
    // An unknown action may be a mistyped write.
    Route::new(
        &RDF4J,
        Repository,
        ("PUT, POST, DELETE", "/transactions/*"),
        WritesInTransaction,
        |exchange, body| Box::pin(transaction::serve(exchange, body)),
    )
    .knows(parameters::rdf4j::WRITING_STEP)
    .example("{transaction}?action=ADD", TURTLE),
    Route::new(&RDF4J, Repository, ("", "*"), Reports, |_, _| {
        Box::pin(async { Err(rdf4j::unknown()) })
    })
    .public()
    .example("/unknown", NO_BODY),
    // GraphDB's administration.
    Route::open(
        &RDF4J,
        "/rest/login",
        Handler::SignIn(|gateway, head, body, _| Box::pin(graphdb::log_in(gateway, head, body))),
    ),
    Route::open(
        &RDF4J,
        "/rest/login/*",
        Handler::SignIn(|gateway, head, body, _| Box::pin(graphdb::log_in(gateway, head, body))),
    ),
    Route::new(
        &RDF4J,
        Root,
        ("GET, HEAD", "/rest/security/authenticated-user"),
        Reports,
        |exchange, _| Box::pin(graphdb::user(exchange)),
    )
    .about(Cluster),
    Route::new(&RDF4J, Root, ("GET, HEAD", "/rest/repositories"), Reports, |exchange, _| {
        Box::pin(graphdb::list(exchange))
    })
    .about(Cluster)
    .public(),
    Route::new(&RDF4J, Root, ("POST", "/rest/repositories"), WritesPlainly, |exchange, body| {
        Box::pin(graphdb::create(exchange, body))
    })
    .knows(&[&["location"]])
    .about(Cluster)
    .needs(Right::ManageDatabases)
    .example("", NEW_REPOSITORY),
    Route::new(&RDF4J, GraphDb, ("GET, HEAD", ""), Reads, |exchange, _| {
        Box::pin(graphdb::describe(exchange))
    })
    .public(),
    Route::new(&RDF4J, GraphDb, ("PUT", ""), WritesPlainly, |exchange, body| {
        Box::pin(graphdb::put(exchange, body))
    })
    .knows(&[&["location"]])
    .needs(Right::ManageDatabases)
    .example("-new", NEW_REPOSITORY),
    Route::new(&RDF4J, GraphDb, ("DELETE", ""), WritesPlainly, |exchange, body| {
        Box::pin(graphdb::drop_database(exchange, body))
    })
    .knows(&[&["location"]])
    .needs(Right::ManageDatabases),
    Route::new(&RDF4J, GraphDb, ("", "*"), Reports, |_, _| {
        Box::pin(async { Err(graphdb::unknown()) })
    })
    .public()
    .example("/unknown", NO_BODY),
    // Monitoring, signing in, and the files of the web page.
    Route::new(&METRICS, Root, ("GET, HEAD", "/metrics"), Reports, metrics)
        .about(Cluster)
        .needs(Right::Monitor)
        .uncounted(),
    Route::open(
        &HEALTH,
        "/health",
        Handler::Probe(|gateway, head| Box::pin(gateway.health.readiness(head, &gateway.access))),
    ),
    Route::open(
        &WRITE_HEALTH,
        "/health/write",
        Handler::Probe(|gateway, _| Box::pin(gateway.health.takes_writes(&gateway.access))),
    ),
    Route::open(
        &LIVENESS,
        "/health/live",
        Handler::Probe(|gateway, _| Box::pin(async { gateway.health.liveness() })),
    ),
    Route::open(
        &MCP,
        "/.well-known/oauth-protected-resource*",
        Handler::SignIn(|gateway, head, _, base| {
            Box::pin(async { mcp::sign_in::metadata(head, gateway, base) })
        }),
    ),
    Route::open(&PAGE, "*", Handler::File(page::asset)).at(Database),
];
