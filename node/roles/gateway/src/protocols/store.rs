//! The SPARQL 1.1 Graph Store HTTP Protocol. Each write is one transaction, whatever its size.
//!
//! A named graph exists while it has facts. The default graph is always the stored one, never the
//! union.
//!
//! Fuseki's endpoints differ from `/store` as they do there: without a graph they stand for the
//! whole database, they know `graph=default` and `graph=union`, and they answer an upload with its
//! counts.

use crate::http::body::{Incoming, Response, empty, json, streamed};
use crate::http::problem::Problem;
use crate::http::{negotiate, results};
use crate::pipeline::conditional::Committed;
use crate::pipeline::download::{self, look_for, missing, term};
use crate::pipeline::exchange::Exchange;
use crate::pipeline::key::{Record, fingerprint};
use crate::pipeline::precondition::Subject;
use crate::pipeline::read::{Wanted, is_conditional, read_version, resolve};
use crate::pipeline::upload::{self, Destination, Upload, Uploaded};
use crate::pipeline::write::{Change, Draft, Facts, Gathered};
use crate::protocols::{patch, sparql};
use crate::quota::Work;
use crate::rights::Right;
use crate::routes::parameters;
use beam_client::{DEFAULT_GRAPH, Statement, UNION_GRAPH};
use beam_rdf::convert::check_iri;
use beam_wire::own::own_statement;
use beam_wire::{Position, Term, TransactionId};
use futures::future::BoxFuture;
use hyper::header::LOCATION;
use hyper::{Method, StatusCode};
use serde_json::json;

/// All stated facts outside of the settings and the shapes, which GRAPH with a variable skips.
const ALL_QUADS: &str = "SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";

/// What a URL names.
enum Resource {
    /// Triples make a new graph, and quads go to the graphs that they name.
    Store,
    /// Triples go to the default graph, and quads to the graphs that they name.
    Dataset,
    /// All named graphs as one.
    Union,
    /// By its IRI; none for the default graph.
    Graph(Option<String>),
}

/// An endpoint of the protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Endpoint {
    /// `/store`.
    Own,
    Fuseki,
    /// Fuseki's `/patch`, which only takes RDF Patch.
    Patch,
}

impl Endpoint {
    fn target(self, exchange: &Exchange<'_>) -> Result<Resource, Problem> {
        if self == Endpoint::Own { target(exchange) } else { fuseki_target(exchange) }
    }
}

/// Answers GET and HEAD.
pub async fn read(exchange: &Exchange<'_>, endpoint: Endpoint) -> Result<Response, Problem> {
    match endpoint.target(exchange)? {
        Resource::Graph(graph) => read_graph(exchange, graph.as_deref()).await,
        Resource::Union => {
            let text =
                format!("CONSTRUCT {{ ?s ?p ?o }} {{ GRAPH <{UNION_GRAPH}> {{ ?s ?p ?o }} }}");
            sparql::query(exchange, &own_statement(&text)).await
        }
        Resource::Dataset if endpoint != Endpoint::Own => read_dataset(exchange).await,
        Resource::Store | Resource::Dataset => Err(no_graph()),
    }
}

/// Answers PUT, POST, PATCH and DELETE.
pub async fn write(
    exchange: &Exchange<'_>,
    endpoint: Endpoint,
    body: Incoming,
) -> Result<Response, Problem> {
    let (method, target) = (&exchange.head.method, endpoint.target(exchange)?);
    let subject = if let Resource::Graph(graph) = &target {
        Subject::Graph(graph.as_deref())
    } else {
        Subject::Database
    };
    match target {
        Resource::Union => {
            Err(Problem::invalid("the union of the named graphs cannot be written: name one graph"))
        }
        _ if endpoint == Endpoint::Patch || patch::is_sent(exchange) => {
            patch::serve(exchange, subject, body).await
        }
        Resource::Store | Resource::Dataset
            if endpoint == Endpoint::Own && method != Method::POST =>
        {
            Err(no_graph())
        }
        Resource::Dataset if method == Method::DELETE => {
            Err(Problem::method("GET, HEAD, PUT, POST, PATCH"))
        }
        _ => {
            let body = if method == Method::DELETE {
                exchange.know_only(&[parameters::GRAPH])?;
                refuse_content(exchange, body).await?;
                None
            } else {
                exchange.know_only(parameters::UPLOAD)?;
                Some(body)
            };
            let mut graphs =
                Graphs { exchange, target: &target, body, uploaded: Uploaded::default() };
            let written =
                crate::pipeline::write::write(exchange, Change::Facts(subject, &mut graphs))
                    .await?;
            if graphs.uploaded.has_shapes && exchange.wants_representation() {
                Box::pin(upload::warn_of_shapes(
                    exchange,
                    written.committed.version,
                    &graphs.uploaded.findings,
                ))
                .await;
            }
            Ok(written.label(graphs.respond(endpoint, &written.committed)))
        }
    }
}

/// The facts of a body would seem to be all that is deleted.
async fn refuse_content(exchange: &Exchange<'_>, body: Incoming) -> Result<(), Problem> {
    if exchange.has_content(body).await? {
        return Err(Problem::invalid(
            "a DELETE removes a whole graph, and takes no body: to delete some facts, send DELETE \
             DATA or a patch. Nothing was changed",
        ));
    }
    Ok(())
}

fn no_graph() -> Problem {
    Problem::invalid(
        "name a graph: /store?default or /store?graph=IRI. `beam export` writes all graphs",
    )
}

fn target(exchange: &Exchange<'_>) -> Result<Resource, Problem> {
    let path = exchange.path();
    let direct = (!matches!(path, "/store" | "/store/")).then(|| exchange.url(&path[1..]));
    let (graph, flag) = (exchange.parameters.one("graph")?, |name| exchange.parameters.flag(name));
    let iri = match (direct, graph, flag("default")?, flag("dataset")?) {
        (None, None, None, None) => return Ok(Resource::Store),
        (None, None, None, Some(_)) => return Ok(Resource::Dataset),
        (None, None, Some(_), None) | (None, Some(DEFAULT_GRAPH), None, None) => {
            return Ok(Resource::Graph(None));
        }
        (None, Some(UNION_GRAPH), None, None) => return Ok(Resource::Union),
        (None, Some(iri), None, None) => iri.to_owned(),
        (Some(iri), None, None, None) => iri,
        _ => {
            let detail = "the URL names two graphs: use only one of a path, `graph`, `default` \
                          and `dataset`";
            return Err(Problem::invalid(detail));
        }
    };
    check_iri(&iri).map_err(Problem::invalid)?;
    Ok(Resource::Graph(Some(iri)))
}

fn fuseki_target(exchange: &Exchange<'_>) -> Result<Resource, Problem> {
    exchange.parameters.flag("dataset")?;
    match (exchange.parameters.one("graph")?, exchange.parameters.flag("default")?) {
        (None, None) => Ok(Resource::Dataset),
        (None, Some(_)) | (Some("default" | DEFAULT_GRAPH), None) => Ok(Resource::Graph(None)),
        (Some("union" | UNION_GRAPH), None) => Ok(Resource::Union),
        (Some(iri), None) => {
            check_iri(iri).map_err(Problem::invalid)?;
            Ok(Resource::Graph(Some(iri.to_owned())))
        }
        (Some(_), Some(_)) => {
            Err(Problem::invalid("the URL names two graphs: use only one of `graph` and `default`"))
        }
    }
}

async fn read_graph(exchange: &Exchange<'_>, graph: Option<&str>) -> Result<Response, Problem> {
    exchange.caller.may_read(term(graph).as_ref())?;
    let (media_type, _) = negotiate::triples(exchange)?;
    let is_head = exchange.head.method == Method::HEAD;

    let respond = move |version| async move {
        if is_head {
            return Ok(streamed(media_type, futures::stream::empty()));
        }
        let (mut answer, permit) = download::graph(exchange, graph, version).await?;
        if graph.is_some() && !answer.has_next().await? {
            return Err(missing(graph));
        }
        results::respond(exchange, answer, permit).await
    };
    let begin = |position| async move {
        // A plain GET learns from the download whether the graph exists.
        let (version, may_exist) = match is_head || is_conditional(exchange) {
            true => look_for(exchange, graph, position).await?,
            false => (resolve(exchange, position).await?.version, true),
        };
        if may_exist { Ok((version, respond(version))) } else { Err(missing(graph)) }
    };
    crate::pipeline::read::read(exchange, Wanted::graph(graph), begin).await
}

/// Reads all graphs that the caller may read.
async fn read_dataset(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (media_type, _) = negotiate::dataset(exchange)?;
    let respond = |version| async move {
        if exchange.head.method == Method::HEAD {
            return Ok(streamed(media_type, futures::stream::empty()));
        }
        let statement =
            Statement::new(own_statement(ALL_QUADS)).infer(false).union_default_graph(false);
        let statement = exchange.caller.own(statement);
        let permit = exchange.permit(Work::Download).await?;
        let client = exchange.client_within(exchange.caller.limits.transfer_timeout);
        let answer =
            download::begin(exchange, client.query_statement(&statement, Position::Exact(version)))
                .await?;
        results::respond_with_quads(exchange, answer, permit).await
    };
    read_version(exchange, Wanted::result(()), respond).await
}

/// What a PUT, a POST or a DELETE does to graphs.
struct Graphs<'e> {
    exchange: &'e Exchange<'e>,
    target: &'e Resource,
    body: Option<Incoming>,
    uploaded: Uploaded,
}

impl Facts for Graphs<'_> {
    fn gather<'a>(&'a mut self, draft: &'a mut Draft) -> BoxFuture<'a, Result<Gathered, Problem>> {
        Box::pin(async move {
            let exchange = self.exchange;
            let upload = match self.body.take() {
                Some(body) => Some(Upload::of_url_or_body(exchange, body).await?),
                None => None,
            };
            let (destination, is_new) = self.prepare(draft).await?;
            if let Some(upload) = upload {
                let transaction = (!draft.is_repeat).then_some(&mut draft.transaction);
                self.uploaded = upload.insert(&destination, transaction).await?;
            }

            let Uploaded { facts, triples, prefixes, content, empty_document, .. } =
                &mut self.uploaded;
            // The protocol lets a PUT empty one graph.
            let replaces_all = exchange.head.method == Method::PUT
                && matches!(self.target, Resource::Dataset | Resource::Union);
            let empty = if *facts == 0 { Some("the upload") } else { empty_document.as_deref() };
            if let Some(name) = empty
                && !exchange.parameters.switch("allow-empty")?.unwrap_or(!replaces_all)
            {
                return Err(Problem::invalid(format!(
                    "{name} has no facts, and would replace those that are stored: allow that with \
                     allow-empty. Nothing was changed"
                )));
            }
            let (request, prefixes) =
                (request(exchange, content.finalize()), std::mem::take(prefixes));
            Ok(Gathered {
                request,
                facts: *facts,
                has_created: is_new && *triples > 0,
                prefixes,
                advance: None,
            })
        })
    }
}

impl Graphs<'_> {
    /// Clears what the request replaces. Returns where its facts go, and whether that graph is new.
    async fn prepare(&mut self, draft: &mut Draft) -> Result<(Destination, bool), Problem> {
        let (exchange, method) = (self.exchange, &self.exchange.head.method);
        match self.target {
            Resource::Graph(iri) => {
                let (_, exists) =
                    look_for(exchange, iri.as_deref(), Position::Exact(draft.version)).await?;
                if method == Method::DELETE && !exists && !draft.is_repeat {
                    return Err(missing(iri.as_deref()));
                }
                let graph = term(iri.as_deref());
                if method != Method::POST {
                    draft.transaction.clear_graph(graph.as_ref());
                }
                Ok((Destination::Graph(graph), !exists))
            }
            Resource::Store => {
                Ok((Destination::Dataset(Some(Term::Iri(new_graph(exchange, draft.id)))), true))
            }
            Resource::Dataset | Resource::Union => {
                if method == Method::PUT {
                    exchange.caller.require(Right::WriteAll)?;
                    draft.transaction.clear_all();
                }
                Ok((Destination::Dataset(None), false))
            }
        }
    }

    fn respond(&self, endpoint: Endpoint, committed: &Committed) -> Response {
        let Graphs { exchange, uploaded, .. } = self;
        let Record { id, facts, has_created, .. } =
            committed.record.expect("an upload has a record");
        let mut response = if exchange.wants_representation()
            || (endpoint == Endpoint::Own && uploaded.findings.has_changes())
        {
            let load = if committed.is_repeat { None } else { uploaded.load };
            json(&uploaded.findings.add_to(json!({
                "version": committed.version.to_string(),
                "facts": facts,
                "ignored_keys": uploaded.ignored_keys,
                "load": load.map(|load| load.to_string()),
            })))
        } else if endpoint == Endpoint::Own || exchange.head.method == Method::DELETE {
            empty(StatusCode::NO_CONTENT)
        } else {
            let Uploaded { facts, triples, .. } = uploaded;
            let counts =
                json!({ "count": facts, "tripleCount": triples, "quadCount": facts - triples });
            json(&if uploaded.findings.has_changes() {
                uploaded.findings.add_to(counts)
            } else {
                counts
            })
        };

        if has_created {
            *response.status_mut() = StatusCode::CREATED;
        }
        if has_created && matches!(self.target, Resource::Store) {
            let location = new_graph(exchange, id).try_into().expect("the gateway's URL is ASCII");
            response.headers_mut().insert(LOCATION, location);
        }
        response
    }
}

/// The IRI of the graph that a transaction creates. A repeat finds it again.
fn new_graph(exchange: &Exchange<'_>, id: TransactionId) -> String {
    exchange.url(&format!("store/{:032x}", fingerprint([id.random.to_be_bytes()])))
}

/// The hash of what a write asks for. It leaves out what differs between gateways and between
/// retries, such as the boundary of a form.
pub fn request(exchange: &Exchange<'_>, content: blake3::Hash) -> u128 {
    let given = |name| exchange.parameters.all(name).next().map(|value| format!("{name}={value}"));
    let mut target =
        ["graph", "default", "dataset"].into_iter().find_map(given).unwrap_or_default();
    target.extend(
        upload::PARAMETERS.into_iter().filter_map(given).map(|option| format!("&{option}")),
    );
    let (method, path) = (exchange.head.method.as_str(), exchange.head.uri.path());
    fingerprint([method.as_bytes(), path.as_bytes(), target.as_bytes(), content.as_bytes()])
}
