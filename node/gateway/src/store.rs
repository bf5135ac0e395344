//! The SPARQL 1.1 Graph Store HTTP Protocol. Each write is one transaction, whatever its size.
//!
//! A named graph exists while it has facts.

use super::access::Slot;
use super::body::{Incoming, Response, empty, streamed};
use super::exchange::Exchange;
use super::negotiate::{GRAPHS, choose};
use super::problem::Problem;
use super::results;
use super::upload::{Destination, Upload};
use super::version::{Reading, Session, resolve};
use beam_client::{Dataset, Scope, Statement};
use beam_rdf::convert::check_iri;
use beam_wire::{ClientRole, Position, Term, Version};
use hyper::header::LOCATION;
use hyper::{Method, StatusCode};

/// What a URL names.
enum Target {
    Store,
    /// By its IRI; none for the default graph.
    Graph(Option<String>),
}

/// Answers a request to the graph store.
pub async fn serve(exchange: Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let slot = exchange.caller.enter()?;
    match (&exchange.head.method, target(&exchange)?) {
        (&Method::GET | &Method::HEAD, Target::Graph(graph)) => read(&exchange, graph.as_deref(), slot).await,
        (&Method::PUT | &Method::POST | &Method::DELETE, Target::Graph(graph)) => {
            write(&exchange, graph.as_deref(), body).await
        }
        (&Method::POST, Target::Store) => create(&exchange, body).await,
        (&Method::GET | &Method::HEAD | &Method::PUT | &Method::DELETE, Target::Store) => {
            Err(Problem::invalid("name a graph: /store?default or /store?graph=IRI. `beam export` writes all graphs"))
        }
        _ => Err(Problem::method("GET, HEAD, PUT, POST, DELETE")),
    }
}

fn target(exchange: &Exchange<'_>) -> Result<Target, Problem> {
    let path = exchange.head.uri.path();
    let direct = (!matches!(path, "/store" | "/store/")).then(|| exchange.url(&path[1..]));
    let iri = match (direct, exchange.parameters.one("graph")?, exchange.parameters.one("default")?) {
        (None, None, None) => return Ok(Target::Store),
        (None, None, Some(_)) => return Ok(Target::Graph(None)),
        (None, Some(iri), None) => iri.to_owned(),
        (Some(iri), None, None) => iri,
        _ => return Err(Problem::invalid("the URL names two graphs: use only one of a path, `graph` and `default`")),
    };
    check_iri(&iri).map_err(Problem::invalid)?;
    Ok(Target::Graph(Some(iri)))
}

async fn read(exchange: &Exchange<'_>, graph: Option<&str>, slot: Slot) -> Result<Response, Problem> {
    exchange.caller.may_read(term(graph).as_ref())?;
    let (media_type, _) = choose(&exchange.head.headers, GRAPHS)?;
    let reading = Reading::of(exchange, Some(graph)).await?;
    if let Some(response) = reading.not_modified(exchange).await? {
        return Ok(response);
    }
    let (version, exists) = look_for(exchange, graph, reading.position).await?;
    if !exists {
        return Err(missing(graph));
    }
    if exchange.head.method == Method::HEAD {
        return Ok(reading.label(streamed(media_type, futures::stream::empty()), version));
    }
    let client = exchange.client()?.within(exchange.caller.limits.transfer_timeout);
    let answer = client.graph(term(graph).as_ref(), Position::Exact(version)).await?;
    Ok(reading.label(results::respond(&exchange.head.headers, answer, slot).await?, version))
}

/// PUT, POST or DELETE of one graph.
async fn write(exchange: &Exchange<'_>, graph: Option<&str>, body: Incoming) -> Result<Response, Problem> {
    let (session, method) = (begin_write(exchange).await?, &exchange.head.method);
    exchange.caller.may_write(term(graph).as_ref())?;
    let upload = (method != Method::DELETE).then(|| Upload::of(exchange, body)).transpose()?;
    let (_, existed) = look_for(exchange, graph, Position::Latest).await?;
    let mut transaction = exchange.client()?.bulk().await?;
    if method != Method::POST {
        transaction.clear_graph(term(graph).as_ref());
    }
    let facts = match upload {
        Some(upload) => upload.insert(&Destination::Graph(term(graph)), &mut transaction).await?,
        None if existed => 0,
        None => return Err(missing(graph)),
    };
    let version = transaction.commit_within(exchange.caller.limits.commit_timeout(facts)).await?;
    Ok(session.label(empty(if existed || facts == 0 { StatusCode::NO_CONTENT } else { StatusCode::CREATED }), version))
}

/// POST to the store: triples make a new graph, and quads go to the graphs that they name.
async fn create(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let session = begin_write(exchange).await?;
    let upload = Upload::of(exchange, body)?;
    let new = (!upload.has_quads()).then(|| exchange.url(&format!("store/{:032x}", exchange.env().random_u128())));
    let destination = if new.is_some() { Destination::Graph(term(new.as_deref())) } else { Destination::Dataset };
    let mut transaction = exchange.client()?.bulk().await?;
    let facts = upload.insert(&destination, &mut transaction).await?;
    let version = transaction.commit_within(exchange.caller.limits.commit_timeout(facts)).await?;
    let mut response = empty(StatusCode::NO_CONTENT);
    if let Some(new) = new.filter(|_| facts > 0) {
        *response.status_mut() = StatusCode::CREATED;
        response.headers_mut().insert(LOCATION, new.try_into().expect("the gateway's URL is ASCII"));
    }
    Ok(session.label(response, version))
}

/// Checks the role, and that no recovery has lost what the session has seen.
async fn begin_write(exchange: &Exchange<'_>) -> Result<Session, Problem> {
    exchange.caller.require(ClientRole::Writer)?;
    exchange.unconditional()?;
    let session = Session::of(exchange)?;
    if let Some(seen) = session.0 {
        resolve(exchange, Position::AtLeast(seen)).await?;
    }
    Ok(session)
}

/// The version of a position, and whether the graph exists in it.
async fn look_for(
    exchange: &Exchange<'_>,
    graph: Option<&str>,
    position: Position,
) -> Result<(Version, bool), Problem> {
    let Some(iri) = graph else { return Ok((resolve(exchange, position).await?, true)) };
    let dataset = Some(Dataset { default: vec![iri.to_owned()], named: Vec::new() });
    let statement = Statement::new("ASK { ?s ?p ?o }").scope(Scope { dataset, ..Scope::default() });
    let answer = exchange.client()?.query_statement(&statement, position).await?;
    Ok((answer.version(), answer.boolean() == Some(true)))
}

fn term(graph: Option<&str>) -> Option<Term> {
    graph.map(|iri| Term::Iri(iri.to_owned()))
}

fn missing(graph: Option<&str>) -> Problem {
    Problem::not_found(format!("the graph <{}> has no facts", graph.unwrap_or_default()))
}
