//! `GET /changes`: the change feed as RDF Patch, in [`events`] without end or in a [`page`].
//!
//! A feed has no state here. Its place is all that another gateway needs to continue it. Api nodes
//! drop the facts that the caller may not read, and the gateway holds only a few chunks of a
//! version, however large that is and however slowly the client reads.

mod events;
mod page;

use crate::http::body::{Response, header};
use crate::http::negotiate::{Offers, best, qualities};
use crate::http::problem::Problem;
use crate::pipeline::creation;
use crate::pipeline::exchange::Exchange;
use crate::quota::{Permit, Work};
use beam_client::{After, ChangeStream, ClientError, FeedOptions, GraphSet, When};
use beam_client::{DEFAULT_GRAPH, SETTINGS_GRAPH, UNION_GRAPH};
use beam_rdf::convert::check_iri;
use beam_wire::message::scope::GRAPHS_MAX;
use beam_wire::{Code, Position, Term, Version};
use hyper::header::ACCEPT;
use std::time::Duration;

/// With a misspelt `after`, a feed would silently begin at the present.
pub const PARAMETERS: [&str; 5] = ["after", "graph", "default", "wait", "timeout"];

/// How long a feed waits for its share. A client that reconnects may be faster than the end of its
/// last stream.
const SHARE_WITHIN: Duration = Duration::from_secs(1);

/// The text after which a chunk is sent, although more changes are at hand.
const CHUNK_BYTES: usize = 128 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Page,
    Events,
}

const FORMATS: &Offers<Format> =
    &[(page::MEDIA_TYPE, Format::Page), (events::MEDIA_TYPE, Format::Events)];

/// A feed that is admitted, and whose place the log has confirmed.
struct Feed {
    changes: ChangeStream,
    /// The newest version when the request began. The stream reports at once when it has reached
    /// that.
    newest: Version,
    permit: Permit,
    /// A snapshot also counts as a download.
    download: Option<Permit>,
}

/// Answers a request for changes.
pub async fn serve(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let format = format(exchange)?;
    let opened = open(exchange, format).await;
    match format {
        Format::Page => page::respond(exchange, opened?).await,
        Format::Events => events::respond(exchange, opened).await,
    }
}

fn format(exchange: &Exchange<'_>) -> Result<Format, Problem> {
    let ranges = qualities(&exchange.head.headers, ACCEPT);
    if ranges.is_empty() {
        return Ok(Format::Page);
    }
    best(&ranges, FORMATS).map(|(_, format)| format).ok_or_else(|| {
        Problem::not_acceptable(
            "the Accept header allows no format of the change feed: use application/rdf-patch for \
             a page, or text/event-stream",
        )
    })
}

async fn open(exchange: &Exchange<'_>, format: Format) -> Result<Feed, Problem> {
    let after = after(exchange, format)?;
    let options = options(exchange)?;
    let (patience, position) = match format {
        Format::Page => (SHARE_WITHIN.min(exchange.timeout()?), Position::Latest),
        Format::Events => (SHARE_WITHIN, Position::Recent),
    };
    let permit = exchange.permit_within(Work::Feed, patience).await?;
    let download =
        if after == After::Start { Some(exchange.permit(Work::Download).await?) } else { None };

    // Even an admin gets no feed of a dropped database: a client that reconnects by itself must
    // learn that it has ended.
    let created = creation::created(exchange).await?;
    let client = exchange.client()?;
    let newest = client.version_of(position).await?.version;
    let changes = client.changes(after, options.report_at(newest)).await.map_err(explain)?;
    if let Some(place) = changes.place() {
        creation::check(exchange, created, place.version)?;
    }
    Ok(Feed { changes, newest, permit, download })
}

/// A client of events reconnects to its first URL, so its header counts. The link to a next page
/// has the place in its URL.
fn after(exchange: &Exchange<'_>, format: Format) -> Result<After, Problem> {
    let parameter = exchange.parameters.one("after")?.map(|text| ("`after`", text));
    let last_event =
        header(&exchange.head.headers, "last-event-id").filter(|text| !text.is_empty());
    let last_event = last_event.map(|text| ("Last-Event-ID", text));
    let given = match format {
        Format::Events => last_event.or(parameter),
        Format::Page => parameter.or(last_event),
    };
    let Some((name, text)) = given else { return Ok(After::Version(When::Latest)) };
    text.parse().map_err(|why| Problem::invalid(format!("{name}: {why}")))
}

/// The graphs that the request names, or else all graphs with data that the caller may read.
fn options(exchange: &Exchange<'_>) -> Result<FeedOptions, Problem> {
    let options = FeedOptions::default().combine_old_versions();
    Ok(match (named_graphs(exchange)?, &exchange.caller.read) {
        (Some(named), _) => options.graphs(named),
        (None, Some(readable)) if *readable == GraphSet::default() => {
            return Err(Problem::denied(format!("{} may not read any graph", exchange.caller)));
        }
        (None, Some(readable)) => options.graphs(readable.clone()).only_data(),
        (None, None) => options.only_data(),
    })
}

fn named_graphs(exchange: &Exchange<'_>) -> Result<Option<GraphSet>, Problem> {
    let mut graphs = GraphSet {
        default: exchange.parameters.switch("default")? == Some(true),
        ..GraphSet::default()
    };
    for name in exchange.parameters.all("graph") {
        match name {
            "default" | DEFAULT_GRAPH => graphs.default = true,
            "union" | UNION_GRAPH => {
                let detail = "the union of graphs is not stored: leave out `graph` for the \
                              changes of all graphs";
                return Err(Problem::invalid(detail));
            }
            SETTINGS_GRAPH => {
                return Err(Problem::invalid(format!(
                    "the change feed does not have the settings in <{name}>"
                )));
            }
            iri => {
                check_iri(iri).map_err(Problem::invalid)?;
                exchange.caller.may_read(Some(&Term::Iri(iri.to_owned())))?;
                graphs.named.insert(iri.to_owned());
            }
        }
    }

    if graphs.default {
        exchange.caller.may_read(None)?;
    }
    if graphs.named.len() > GRAPHS_MAX {
        return Err(Problem::invalid(format!(
            "a feed has at most {GRAPHS_MAX} `graph`: name fewer, or none for all"
        )));
    }
    Ok((graphs != GraphSet::default()).then_some(graphs))
}

/// Adds what to do if the feed cannot continue at its place.
fn explain(error: ClientError) -> Problem {
    match error.code() {
        Some(code @ (Code::TooOld | Code::WrongEpoch | Code::Conflict)) => Problem::of_code(
            code,
            format!("{error}. To copy the database again, begin with `after=start`"),
        ),
        _ => error.into(),
    }
}
