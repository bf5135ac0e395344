//! The one way into a handler: finds the row of a request, and does all that the row says.
//!
//! The checks come in this order: Host, Origin, credential, database, method, places, size, right,
//! and the parameters and headers that the route cannot honour. Until its response has ended, the
//! request is [listed](crate::pipeline::running), and ends with its caller's rights.

use crate::access::{Caller, Sender};
use crate::gateway::Gateway;
use crate::http::body::{Incoming, Request, Response, SizeLimit, header};
use crate::http::connection::Connection;
use crate::http::negotiate;
use crate::http::parameters::{Charset, Parameters};
use crate::http::problem::{self, Challenge, Problem};
use crate::mcp;
use crate::pipeline::audit::Record;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::resolve;
use crate::pipeline::running::Asked;
use crate::pipeline::{key, precondition, reserve};
use crate::protocols::fuseki::datasets;
use crate::protocols::rdf4j::WriteStep;
use crate::rights::Right;
use crate::routes::{About, Address, Effect, Errors, Handler, parameters};
use crate::site::{self, Readers};
use beam_control::telemetry::traces::{self, Span};
use beam_wire::{DatabaseName, Position};
use hyper::Method;
use hyper::body::Body;
use hyper::header::CONTENT_RANGE;
use hyper::http::request::Parts;
use std::borrow::Cow;
use std::sync::Arc;

/// What is known of a request before its caller is.
struct Arrival<'a> {
    gateway: &'a Gateway,
    to: &'a Address,
    connection: &'a Arc<Connection>,
    sender: &'a Sender,
    /// The request has no credential, and the gateway serves such requests.
    is_public: bool,
    readers: &'a Readers,
    record: &'a Record,
}

/// Answers a request, and records it.
pub async fn answer(
    gateway: Arc<Gateway>,
    request: Request,
    connection: Arc<Connection>,
) -> Response {
    let (gateway, connection, (head, body)) = (&*gateway, &connection, request.into_parts());
    let (env, to, headers) = (gateway.client.env(), &Address::of(&head), &head.headers);
    let (began, method, family) = (env.now(), head.method.clone(), to.route.family);
    let address = gateway.site.client_address(headers, connection.from);
    let sender = &Sender::new(headers, connection.certificate.get(), address);
    let is_public = gateway.access.is_public(sender);
    let readers = gateway.site.readers(headers, is_public);
    let has_plain_errors = family.errors == Errors::Rdf4j && !problem::is_accepted(headers);

    let parent = header(headers, "traceparent").and_then(traces::parse_traceparent);
    let mut span = if family.is_traced {
        Span::of_request(method.as_str(), family.name, parent)
    } else {
        Span::default()
    };
    let is_routine =
        matches!(to.route.handler, Handler::Probe(_)) || head.uri.path().starts_with("/assets/");
    let record = &match &gateway.audit {
        Some(audit) if !is_routine => {
            Record::begin(audit, &head, address, span.trace_or(env.random_u128()))
        }
        _ => Record::default(),
    };
    if let Ok(Some(database)) = database_of(to) {
        record.database(&database);
    }

    let arrival = Arrival { gateway, to, connection, sender, is_public, readers: &readers, record };
    let mut response = match span.within(Box::pin(admit(&arrival, head, body))).await {
        Ok(response) => {
            let is_streaming =
                method != Method::HEAD && response.body().size_hint().exact().is_none();
            record.responded(&response, is_streaming);
            // A handler that reports a failure in a form of its own attaches the problem to its
            // response.
            if let Some(problem) = response.extensions().get::<Problem>() {
                gateway.monitor.errors.count(family.name, problem.cause());
                record.failed_with(problem, response.status());
            }
            response
        }
        Err(problem) => {
            gateway.monitor.errors.count(family.name, problem.cause());
            record.failed(&problem);
            if has_plain_errors { problem.into_rdf4j_response() } else { problem.into_response() }
        }
    };

    site::protect(response.headers_mut(), readers);
    let (status, took) = (response.status().as_u16(), env.now() - began);
    span.responded(status);
    gateway.monitor.count(family.name, status, took);
    tracing::debug!(%method, route = family.name, status, seconds = took.as_secs_f64(), "request");
    response
}

/// The database that a request is about; none if it is about the cluster, or needs no caller.
fn database_of(Address { route, database, .. }: &Address) -> Result<Option<DatabaseName>, Problem> {
    let is_about_default = matches!(
        (route.handler, route.about),
        (Handler::Caller(_), About::Database | About::UnreadDatabase)
    );
    Ok(database.clone().transpose()?.or_else(|| is_about_default.then(DatabaseName::default)))
}

/// Answers what needs no caller, and passes all else on with its caller.
async fn admit(arrival: &Arrival<'_>, head: Parts, body: Incoming) -> Result<Response, Problem> {
    let Arrival { gateway, to, connection, .. } = *arrival;
    let is_preflight = head.method == Method::OPTIONS && head.headers.contains_key("origin");
    if let (Handler::Probe(probe), false) = (to.route.handler, is_preflight) {
        return probe(gateway, &head).await;
    }

    if !gateway.access.has_tokens() {
        gateway.site.check_user(&head.headers, connection)?;
    }
    let own = gateway.site.check_host(&head, &connection.host, gateway.access.has_tokens())?;
    if let Handler::File(file) = to.route.handler {
        return file(gateway, &head);
    }
    if !arrival.is_public {
        gateway.site.check_origin(&head.headers, &own)?;
    }
    if head.method == Method::OPTIONS {
        return Ok(site::preflight(arrival.readers));
    }
    let base = gateway.site.url.as_ref().unwrap_or(&own).as_str();
    if let Handler::SignIn(sign_in) = to.route.handler {
        return sign_in(gateway, &head, body, base).await;
    }

    match identify(arrival, head, body, base).await {
        Err(problem) if to.route.family.errors == Errors::Mcp => {
            mcp::sign_in::challenge(problem, to, gateway, base)
        }
        served => served,
    }
}

/// Finds the caller, and serves the request with that caller's rights.
async fn identify(
    arrival: &Arrival<'_>,
    head: Parts,
    body: Incoming,
    base: &str,
) -> Result<Response, Problem> {
    let Arrival { gateway, to, connection, sender, record, .. } = *arrival;
    let challenge = Challenge::for_request(&head.headers);
    let caller = gateway
        .access
        .identify(sender)
        .await
        .map_err(|problem| problem.with_challenge(challenge))?;
    let _protected = connection.protect();
    record.caller(&caller);

    let is_anonymous = caller.is_anonymous();
    let step = WriteStep::of(&gateway.client, to, &head, &caller);
    let served = step.finish(serve(arrival, caller, head, body, base).await).await;
    served.map_err(|problem| {
        if is_anonymous { problem.for_anonymous() } else { problem }.with_challenge(challenge)
    })
}

async fn serve(
    arrival: &Arrival<'_>,
    caller: Arc<Caller>,
    head: Parts,
    body: Incoming,
    base: &str,
) -> Result<Response, Problem> {
    let Arrival { gateway, to, connection, sender, record, .. } = *arrival;
    let route = to.route;
    let mut parameters = Parameters::default();
    parameters.add(head.uri.query().unwrap_or_default().as_bytes(), Charset::Utf8)?;
    if caller.is_anonymous() && !route.is_public {
        return Err(caller.only_reads());
    }
    let database = database_of(to)?;
    if let Some(database) = &database {
        may_use(&caller, database, record)?;
    }
    to.check_method(&head)?;

    let slot = route.is_counted.then(|| reserve::request(&caller)).transpose()?;
    let (method, sender) = (head.method.clone(), sender.clone());
    let asked = Asked { route, method, sender, caller: caller.clone(), database: database.clone() };
    let ticket = &gateway.running.enter(gateway.client.env(), asked, slot);

    let database = &database.unwrap_or_default();
    let base = match to.database {
        Some(_) => format!("{}/db/{database}", base.trim_end_matches('/')).into(),
        None => Cow::from(base),
    };
    let mut exchange = Exchange {
        gateway,
        cluster: &gateway.client.database(database.as_str()),
        database,
        known: &gateway.known,
        ticket,
        connection,
        record,
        route,
        head,
        prefix_bytes: to.prefix_bytes,
        parameters,
        caller,
        base: &base,
    };
    let served = ticket.unless_ended(follow_row(&mut exchange, body)).await;
    gateway.activity.count(&exchange, served.is_ok());
    served.map_err(|problem| complete(&exchange, problem))
}

/// Refuses a database as if it did not exist. Only the audit file has the true reason.
pub fn may_use(caller: &Caller, database: &DatabaseName, record: &Record) -> Result<(), Problem> {
    caller
        .may_use(database)
        .inspect_err(|_| record.hidden_refusal(&format!("{caller} may not use this database")))
}

async fn follow_row(exchange: &mut Exchange<'_>, mut body: Incoming) -> Result<Response, Problem> {
    let route = exchange.route;
    if !exchange.head.method.is_safe() && exchange.head.headers.contains_key(CONTENT_RANGE) {
        return Err(Problem::invalid(
            "a write cannot be resumed: send the whole body, without Content-Range",
        ));
    }
    let advice = "split it, or use `beam load`";
    SizeLimit { bytes: exchange.caller.limits.body_bytes, advice }
        .check(body.size_hint().lower())?;
    if route.about == About::NewDatabase {
        Box::pin(datasets::read_name(exchange, std::mem::take(&mut body))).await?;
    }
    if let Some(right) = route.right {
        exchange.caller.require(right)?;
    }

    parameters::check(&exchange.parameters, route.parameters, route.unknown)?;
    match route.effect {
        Effect::Reads | Effect::Writes => {}
        Effect::Reports | Effect::WritesPlainly => precondition::refuse(exchange)?,
        Effect::Steps | Effect::WritesInTransaction => {
            precondition::refuse(exchange).and(key::refuse(exchange))?
        }
    }
    let is_unread = route.about == About::UnreadDatabase || route.about == About::Cluster;
    if is_unread && !exchange.database.is_default() {
        Box::pin(resolve(exchange, Position::Recent)).await?;
    }
    let _permit = match route.work {
        Some(work) => Some(Box::pin(exchange.permit(work)).await?),
        None => None,
    };

    let Handler::Caller(serve) = route.handler else {
        unreachable!("other routes are answered without a caller")
    };
    serve(exchange, body).await
}

/// Adds to a problem what its caller may know, and what it can do.
fn complete(exchange: &Exchange<'_>, problem: Problem) -> Problem {
    let Exchange { route, head, .. } = exchange;
    let takes_report =
        route.family.errors == Errors::ProblemsOrReports && !problem::is_accepted(&head.headers);
    let format = takes_report.then(|| negotiate::graph(exchange).ok()).flatten();
    let problem = problem
        .with_report(exchange.caller.has(Right::ReadAll), format)
        .of_hasty_client(exchange.is_hasty());
    if route.effect == Effect::WritesPlainly {
        return problem;
    }

    // `/outcome` has the key as a parameter.
    let asked_key =
        || exchange.parameters.all("key").next().filter(|_| route.effect == Effect::Reports);
    problem.with_outcome(
        header(&head.headers, key::HEADER).or_else(asked_key),
        &exchange.url("outcome"),
    )
}
