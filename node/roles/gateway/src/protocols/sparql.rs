//! The SPARQL 1.1 Protocol: queries and updates.

use crate::http::body::{self, Incoming, Response, SizeLimit, empty, header, json, whole};
use crate::http::encoding::Coding;
use crate::http::notice::{self, with_notice};
use crate::http::parameters::{Charset, Parameters};
use crate::http::problem::Problem;
use crate::http::results;
use crate::pipeline::conditional::Committed;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::precondition;
use crate::pipeline::read::{Wanted, read};
use crate::pipeline::write::{Change, write};
use crate::protocols::{bindings, description, rdf4j, tags};
use crate::quota::{Permit, Work};
use crate::rights::Right;
use crate::routes::parameters::{self, Unknown};
use beam_client::{ClientError, Dataset, SETTINGS_GRAPH, Statement, TEXT_BYTES_MAX, TextTooLong};
use beam_engine::{Dialect, Limits, MEMORY_BYTES, Peer, QueryError, Request, Resources, Text};
use beam_wire::env::Control;
use beam_wire::env::text::{NotText, decode};
use beam_wire::own::is_own_statement;
use beam_wire::{Code, Term};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt};
use hyper::header::CONTENT_TYPE;
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method, StatusCode};
use serde_json::json;
use std::time::Duration;

/// A longer body or text needs a place of its own at the gateway, and is too long to be searched on
/// the threads of the network.
const SHORT_BYTES_MAX: usize = 1 << 20;

/// What a form may have in addition to its text.
const FORM_BYTES_MAX: usize = 1 << 20;

/// The media types of bodies, and the parameters that they stand for.
const BODIES: [(&str, Option<&str>); 3] = [
    ("application/sparql-query", Some("query")),
    ("application/sparql-update", Some("update")),
    ("application/x-www-form-urlencoded", None),
];

/// Functions whose results do not depend on the version alone.
const VOLATILE: [&str; 4] = ["now", "rand", "uuid", "struuid"];

/// An endpoint of the protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Endpoint {
    /// `/sparql` takes queries and updates.
    Both,
    /// So does `/db/NAME` itself.
    Dataset,
    Query,
    Update,
}

/// Whether a request to `/db/NAME` itself is a query or an update. As in Fuseki, all others are for
/// the graph store.
pub fn is_sent(head: &Parts) -> bool {
    let parameters = url::form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
    let has = |names: [&str; 2]| parameters.into_iter().any(|(name, _)| names.contains(&&*name));
    match body::media_type(&head.headers).as_ref().map(mime::Mime::essence_str) {
        _ if has(["query", "update"]) => true,
        Some("application/sparql-query" | "application/sparql-update") => true,
        Some("application/x-www-form-urlencoded") => !has(["graph", "default"]),
        _ => false,
    }
}

/// Answers a request to a SPARQL endpoint.
pub async fn serve(
    exchange: &mut Exchange<'_>,
    endpoint: Endpoint,
    body: Incoming,
) -> Result<Response, Problem> {
    let is_post = exchange.head.method == Method::POST;
    let _long_text = match is_post {
        true if exchange.is_for_fuseki() && !exchange.head.headers.contains_key(CONTENT_TYPE) => {
            // Without a text in the URL, Fuseki takes the body for the update.
            let has_text = operation(exchange)?.is_some();
            if has_text || endpoint == Endpoint::Query {
                None
            } else {
                read_as(exchange, Some("update"), body).await?
            }
        }
        true => read_body(exchange, body).await?,
        false => None,
    };
    match operation(exchange)? {
        Some((Request::Query, _)) if endpoint == Endpoint::Update => Err(Problem::invalid(
            format!("this endpoint takes only updates: send queries to {}", exchange.url("query")),
        )),
        Some((Request::Update, _)) if endpoint == Endpoint::Query => Err(Problem::invalid(
            format!("this endpoint takes only queries: send updates to {}", exchange.url("update")),
        )),
        Some((Request::Query, text)) => query(exchange, text).await,
        Some((Request::Update, text)) if is_post => {
            Box::pin(update(exchange, endpoint, text)).await
        }
        Some((Request::Update, _)) => Err(Problem::method("POST")),
        None if is_post => Err(no_operation()),
        None => {
            precondition::refuse(exchange)?;
            Box::pin(description::respond(exchange)).await
        }
    }
}

/// Parses a query or an update without running it.
pub async fn check(exchange: &mut Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let _long_text = read_body(exchange, body).await?;
    let (request, text) = operation(exchange)?.ok_or_else(no_operation)?;
    parse(exchange, request, text).await.map(|_| empty(StatusCode::NO_CONTENT))
}

/// Adds the body to the parameters. Returns the place of a long one, which must be held as long as
/// its text.
pub async fn read_body(
    exchange: &mut Exchange<'_>,
    body: Incoming,
) -> Result<Option<Permit>, Problem> {
    read_as(exchange, parameter_of(&exchange.head.headers)?, body).await
}

/// As [`read_body`], for the body of one parameter, or else of a form.
async fn read_as(
    exchange: &mut Exchange<'_>,
    parameter: Option<&'static str>,
    body: Incoming,
) -> Result<Option<Permit>, Problem> {
    let charset = if exchange.is_for_fuseki() && names_latin_1(&exchange.head.headers) {
        Charset::Latin1
    } else {
        Charset::Utf8
    };
    // A form may have three bytes for each one of the text.
    let bytes =
        if parameter.is_some() { TEXT_BYTES_MAX } else { 3 * TEXT_BYTES_MAX + FORM_BYTES_MAX }
            as u64;
    let advice = "split it, send data to /store, or use `beam load`";
    let limit = SizeLimit { bytes: bytes.min(exchange.caller.limits.body_bytes), advice };
    let coding = Coding::of_request(&exchange.head.headers)?;
    let (mut chunks, mut content) = (body::chunks(body, limit)?.fuse(), Vec::new());
    receive(exchange, &mut chunks, &mut content, SHORT_BYTES_MAX).await?;
    if content.len() <= SHORT_BYTES_MAX {
        if coding == Coding::Identity {
            exchange.parameters.append(parameters_of(content, parameter, charset)?);
            return Ok(None);
        }
        let short = coding.decode(&content, SHORT_BYTES_MAX as u64 + 1)?;
        limit.check(short.len() as u64)?;
        if short.len() <= SHORT_BYTES_MAX {
            exchange.parameters.append(parameters_of(short, parameter, charset)?);
            return Ok(None);
        }
    }
    let place = exchange.permit(Work::LongText).await?;
    receive(exchange, &mut chunks, &mut content, usize::MAX).await?;
    let decode = move || {
        let content = if coding == Coding::Identity {
            content
        } else {
            coding.decode(&content, limit.bytes + 1)?
        };
        limit.check(content.len() as u64)?;
        parameters_of(content, parameter, charset)
    };
    let parameters = exchange.env().blocking(decode).await?;
    exchange.parameters.append(parameters);
    Ok(Some(place))
}

/// Adds chunks to the content until they end, or it has more than this many bytes.
async fn receive(
    exchange: &Exchange<'_>,
    chunks: &mut (impl Stream<Item = Result<Bytes, Problem>> + Unpin),
    content: &mut Vec<u8>,
    until_bytes: usize,
) -> Result<(), Problem> {
    let receiving = async {
        while content.len() <= until_bytes
            && let Some(chunk) = chunks.try_next().await?
        {
            content.extend_from_slice(&chunk);
        }
        Ok(())
    };
    exchange.receive(exchange.timeout()?, receiving).await
}

/// The parameters of a form, or the one whose value the body is.
fn parameters_of(
    content: Vec<u8>,
    parameter: Option<&str>,
    charset: Charset,
) -> Result<Parameters, Problem> {
    let mut parameters = Parameters::default();
    let not_text = |NotText { line }| {
        Problem::invalid(format!("line {line}: this is not UTF-8 text. Send it as UTF-8"))
    };
    match parameter {
        Some(parameter) => parameters.push(parameter, decode(&content).map_err(not_text)?),
        None => parameters.add(&content, charset)?,
    }
    Ok(parameters)
}

fn names_latin_1(headers: &HeaderMap) -> bool {
    let has_charset =
        header(headers, CONTENT_TYPE).is_some_and(|media_type| media_type.contains(';'));
    let is_latin_1 = |media_type: mime::Mime| {
        media_type
            .get_param(mime::CHARSET)
            .is_some_and(|name| name == "iso-8859-1" || name == "latin1")
    };
    has_charset && body::media_type(headers).is_some_and(is_latin_1)
}

/// The parameter whose value the body is; none if it is a form.
fn parameter_of(headers: &HeaderMap) -> Result<Option<&'static str>, Problem> {
    let find = |name: &str| {
        BODIES.iter().find(|(known, _)| *known == name).map(|(_, parameter)| *parameter)
    };
    // Programs mostly send a plain type, which needs no parsing.
    if let Some(parameter) = header(headers, CONTENT_TYPE).and_then(find) {
        return Ok(parameter);
    }
    let media_type = body::media_type(headers);
    let Some(parameter) = media_type.as_ref().map(mime::Mime::essence_str).and_then(find) else {
        let types = "application/sparql-query, application/sparql-update or \
                     application/x-www-form-urlencoded";
        return Err(Problem::media_type(format!(
            "Content-Type must be {types}. RDF goes to /store"
        )));
    };
    match media_type.as_ref().and_then(|media_type| media_type.get_param(mime::CHARSET)) {
        Some(charset)
            if parameter.is_some()
                && !["utf-8", "utf8", "us-ascii"].iter().any(|name| charset == *name) =>
        {
            Err(Problem::media_type(format!("SPARQL must be sent as UTF-8, not as {charset}")))
        }
        _ => Ok(parameter),
    }
}

/// The query or the update of a request.
pub fn operation<'e>(exchange: &'e Exchange<'_>) -> Result<Option<(Request, &'e str)>, Problem> {
    let (query, update) = (exchange.parameters.one("query")?, exchange.parameters.one("update")?);
    TextTooLong::check(query.or(update).map_or(0, str::len)).map_err(ClientError::from)?;
    if let Some(text) = query.or(update) {
        exchange.record.text(if query.is_some() { "query" } else { "update" }, text);
        exchange.record.bindings(exchange.parameters.with_prefix('$'));
    }
    let (request, text) = match (query, update) {
        (Some(_), Some(_)) => {
            return Err(Problem::invalid("the request has a query and an update: send only one"));
        }
        (Some(query), None) => (Request::Query, query),
        (None, Some(update)) => (Request::Update, update),
        (None, None) => return Ok(None),
    };
    check_parameters(exchange, request)?;
    Ok(Some((request, text)))
}

/// A form has further parameters, and those of an update mean nothing to a query.
fn check_parameters(exchange: &Exchange<'_>, request: Request) -> Result<(), Problem> {
    let (known, unknown) = match (request, rdf4j::serves(exchange)) {
        (Request::Query, false) => (parameters::QUERY, Unknown::IgnoredIfHarmless),
        (Request::Query, true) => (parameters::rdf4j::QUERY, Unknown::IgnoredIfHarmless),
        (Request::Update, false) => (parameters::UPDATE, Unknown::Refused),
        (Request::Update, true) => (parameters::rdf4j::UPDATE, Unknown::Refused),
    };
    parameters::check(&exchange.parameters, known, unknown)
}

fn no_operation() -> Problem {
    Problem::invalid(
        "the form has no `query` or `update`. For plain SPARQL, set Content-Type to \
         application/sparql-query or application/sparql-update",
    )
}

/// Answers with the result of a query.
pub async fn query(exchange: &Exchange<'_>, text: &str) -> Result<Response, Problem> {
    exchange.ticket.set_query(text);
    run_query(exchange, &query_statement(exchange, text).await?).await
}

/// Answers with the result of a statement from [`query_statement`].
pub async fn run_query(
    exchange: &Exchange<'_>,
    statement: &Statement,
) -> Result<Response, Problem> {
    let text = statement.sparql.as_str();
    let may_be_cached =
        text.len() <= SHORT_BYTES_MAX && !is_volatile(text) && !beam_engine::calls_out(text);
    let options = &statement.options;
    let choices = (options.union_default_graph, options.infer, statement.skips_unusable_geometries);
    let asked = (
        text,
        &statement.scope.dataset,
        choices,
        &statement.bindings,
        exchange.parameters.switch("notice")?,
    );

    let begin = |position| async move {
        match tags::query(exchange, statement, position).await {
            Ok(answer) => Ok((answer.version(), results::respond(exchange, answer, ()))),
            Err(error) => Err(Box::pin(explain(exchange, Request::Query, text, error)).await),
        }
    };
    read(exchange, if may_be_cached { Wanted::result(asked) } else { Wanted::volatile() }, begin)
        .await
}

async fn update(
    exchange: &Exchange<'_>,
    endpoint: Endpoint,
    text: &str,
) -> Result<Response, Problem> {
    exchange.caller.require(Right::Write)?;
    let statement = tags::complete(exchange, statement(exchange, Request::Update, text)?).await?;
    run_update(exchange, endpoint, &statement, exchange.timeout()?).await
}

/// Commits a statement from [`statement`], and answers as an endpoint does.
pub async fn run_update(
    exchange: &Exchange<'_>,
    endpoint: Endpoint,
    statement: &Statement,
    timeout: Duration,
) -> Result<Response, Problem> {
    let reply = Reply::of(exchange, endpoint);
    match write(exchange, Change::Update(statement, timeout)).await {
        Ok(written) => Ok(written.label(reply.respond(&written.committed))),
        Err(problem) => Err(explain(exchange, Request::Update, &statement.sparql, problem).await),
    }
}

/// What the response to a committed update has.
#[derive(Clone, Copy)]
enum Reply {
    Nothing,
    /// Fuseki answers a form with status 200, and its clients check for that.
    Confirmation,
    Counts,
}

impl Reply {
    fn of(exchange: &Exchange<'_>, endpoint: Endpoint) -> Reply {
        match endpoint {
            _ if exchange.wants_representation() => Reply::Counts,
            Endpoint::Both => Reply::Nothing,
            _ if parameter_of(&exchange.head.headers)
                .is_ok_and(|parameter| parameter.is_none()) =>
            {
                Reply::Confirmation
            }
            _ => Reply::Nothing,
        }
    }

    fn respond(self, committed: &Committed) -> Response {
        let (Committed { version, effect, .. }, notice) = (committed, committed.notice.as_ref());
        let response = match self {
            Reply::Nothing => empty(StatusCode::NO_CONTENT),
            Reply::Confirmation => whole("text/plain; charset=utf-8", "Update succeeded\n"),
            Reply::Counts => {
                let mut document = json!({
                    "version": version.to_string(),
                    "inserted": effect.map(|effect| effect.inserted),
                    "deleted": effect.map(|effect| effect.deleted),
                    "exact": effect.is_some_and(|effect| effect.exact),
                });
                if let Some(notice) = notice {
                    document["notice"] = notice::document(notice);
                }
                json(&document)
            }
        };
        with_notice(response, notice)
    }
}

/// As [`statement`], for a query that is to run. Api nodes cannot hide only the graph of the
/// settings, so that is done here.
pub async fn query_statement(exchange: &Exchange<'_>, text: &str) -> Result<Statement, Problem> {
    let statement = statement(exchange, Request::Query, text)?;
    let Err(refusal) = exchange.caller.check_settings() else { return Ok(statement) };
    let lists_it = |dataset: &Dataset| {
        dataset.default.iter().chain(&dataset.named).any(|iri| iri == SETTINGS_GRAPH)
    };
    // However prefixes and bases divide an IRI, its scheme stands whole in the text, or has an
    // escape.
    let binds_it = statement
        .bindings
        .values()
        .any(|term| matches!(term, Term::Iri(iri) if iri == SETTINGS_GRAPH));
    let has_own_base = rdf4j::base_iri(exchange)?.is_some();
    let may_name_it = binds_it || has_own_base || text.contains("urn:") || text.contains('\\');
    let names_it = statement.scope.dataset.as_ref().is_some_and(lists_it)
        || (may_name_it
            && Box::pin(parse(exchange, Request::Query, &statement.sparql)).await?.names_settings);
    if names_it { Err(refusal) } else { Ok(statement) }
}

/// The graphs that a parameter names. The forms of queries send their empty fields, too. In an
/// update, an empty value is a restriction that got lost.
pub fn graphs_in(
    exchange: &Exchange<'_>,
    request: Request,
    name: &'static str,
) -> Result<Vec<String>, Problem> {
    if request == Request::Update && exchange.parameters.all(name).any(str::is_empty) {
        return Err(Problem::invalid(format!("`{name}` is empty: name a graph, or leave it out")));
    }
    Ok(exchange.parameters.all(name).filter(|iri| !iri.is_empty()).map(str::to_owned).collect())
}

/// The text with the dataset, the bindings and the options that the parameters name, and with the
/// caller's rights.
pub fn statement(
    exchange: &Exchange<'_>,
    request: Request,
    text: &str,
) -> Result<Statement, Problem> {
    let (default, named) = match request {
        Request::Query => ("default-graph-uri", "named-graph-uri"),
        Request::Update => ("using-graph-uri", "using-named-graph-uri"),
    };
    let graphs = |name| graphs_in(exchange, request, name);
    let dataset = Some(Dataset { default: graphs(default)?, named: graphs(named)? })
        .filter(|given| *given != Dataset::default());
    let is_union = exchange.parameters.switch("union-default-graph")?;
    // RDF4J and Stardog have these names.
    let infers =
        exchange.parameters.switch("infer")?.or(exchange.parameters.switch("reasoning")?);
    let deletes_from_all = exchange.parameters.switch("delete-from-all-graphs")?.unwrap_or(false);
    // RDF4J's own store ignores such bindings, and its frameworks share them among queries.
    let is_lenient = exchange.peer() == Some(Peer::Rdf4j) && request == Request::Query;
    let allows_unused = exchange.parameters.switch("allow-unused-bindings")?.unwrap_or(is_lenient);

    let dialect = Dialect {
        peer: exchange.peer(),
        has_prefixes: rdf4j::serves(exchange),
        is_star: crate::pipeline::upload::is_rdf_star(exchange)?,
        has_usual_case: false,
    };
    let text = if is_own_statement(text) { text.into() } else { dialect.mark(text) };

    let mut statement = exchange.caller.own(Statement::new(text).base_iri(base_iri(exchange)?));
    statement.scope.dataset = dataset;
    statement.bindings = bindings::of(&exchange.parameters)?;
    Ok(statement
        .allow_unused_bindings(allows_unused)
        .infer(infers)
        .skip_unusable_geometries(exchange.parameters.switch("skip-unusable-geometries")?)
        .union_default_graph(is_union)
        .delete_from_all_graphs(deletes_from_all))
}

/// What the relative IRIs of a text are relative to.
fn base_iri(exchange: &Exchange<'_>) -> Result<String, Problem> {
    Ok(rdf4j::base_iri(exchange)?.unwrap_or_else(|| exchange.url("sparql")))
}

/// The same words in a string or a name count, too: that only costs caching.
fn is_volatile(text: &str) -> bool {
    let mut words = text.as_bytes().split(|byte| !byte.is_ascii_alphabetic());
    words.any(|word| VOLATILE.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes())))
}

/// Adds the place to an error of syntax. Valid texts are parsed by api nodes only.
pub async fn explain(
    exchange: &Exchange<'_>,
    request: Request,
    text: &str,
    error: impl Into<Problem>,
) -> Problem {
    let problem = error.into();
    if !problem.is(Code::Invalid) {
        return problem;
    }
    let mistake = parse(exchange, request, text).await.err();
    mistake.filter(|mistake| mistake.status == StatusCode::BAD_REQUEST).unwrap_or(problem)
}

/// What the gateway's own parsing of a text may use.
pub fn limits(exchange: &Exchange<'_>, control: Control) -> Limits {
    let allowed = &exchange.caller.limits;
    Limits {
        memory_bytes_max: allowed
            .memory_bytes
            .map_or(MEMORY_BYTES, |bytes| MEMORY_BYTES.min(bytes as usize)),
        deadline: Some(exchange.env().now() + allowed.timeout),
        resources: Resources {
            pool: exchange.gateway.budgets.texts.clone(),
            control,
            ..Resources::default()
        },
        ..Limits::default()
    }
}

/// What the gateway learns from a valid text.
struct Parsed {
    /// The text is a query that names the graph of the settings.
    names_settings: bool,
}

async fn parse(exchange: &Exchange<'_>, request: Request, text: &str) -> Result<Parsed, Problem> {
    let _permit = exchange.permit(Work::Parse).await?;
    let sparql = text.to_owned();
    let bindings = Vec::from_iter(bindings::of(&exchange.parameters)?);
    let base = base_iri(exchange)?;
    let env = exchange.env().clone();
    let control = Control::default();
    let limits = limits(exchange, control.clone());
    let parsing = Box::pin(async move {
        let text = Text { base: Some(&base), bindings: &bindings, ..Text::new(&sparql) };
        let names_settings = match request {
            Request::Query => text.query(&limits, &env).await?.names_settings(),
            Request::Update => text.update(&limits, &env).await.map(|_| false)?,
        };
        Ok::<_, QueryError>(Parsed { names_settings })
    });
    Ok(control.supervise(exchange.env(), parsing).await?)
}
