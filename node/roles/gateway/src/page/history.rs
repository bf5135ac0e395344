//! Who has changed what, the difference of two versions, and reverts.
//!
//! All of them read one graph, or all of them. So a token with rights on some graphs must name one.

use crate::http::body::{Incoming, Response, json};
use crate::http::problem::Problem;
use crate::pipeline::creation;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::{parse_when, resolve};
use crate::pipeline::write::{Change, write};
use crate::rights::Right;
use beam_client::{Client, DEFAULT_GRAPH, OnConflict, Revert, Reverted, Subset, UNION_GRAPH, When};
use beam_client_core::{HistoryPage, LoadId, LoadSpan};
use beam_rdf::history::{self as documents, parse_node};
use beam_wire::command::Builder;
use beam_wire::message::history::HISTORY_MAX;
use beam_wire::term::TermError;
use beam_wire::{Code, Position, Term, Version};
use serde_json::{Value, json};
use std::str::FromStr;

/// The default number of transactions, and of facts.
const LIMIT: u32 = 100;
/// A difference ends after so many bytes of terms.
const DIFFERENCE_BYTES_MAX: usize = 4 << 20;

/// The newest transactions after `since` up to `until`, also with one row for each load. `page`
/// continues those rows.
pub async fn list(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (client, subset, limit) =
        (exchange.client()?, readable_subset(exchange)?, limit(exchange)?);
    let first_readable = creation::first_readable(exchange).await?;
    let after = match when(exchange, "since")? {
        Some(since) => match client.beginning_of(since).await {
            // The list begins with the database.
            Err(error) if error.code() == Some(Code::NoDatabase) => None,
            after => after?.filter(|after| after.index >= first_readable),
        },
        None => None,
    };
    let HistoryPage { until, listed } = match (parsed(exchange, "page")?, when(exchange, "until")?)
    {
        (Some(_), Some(_)) => {
            return Err(Problem::invalid("`page` names where the list goes on: leave out `until`"));
        }
        (Some(page), None) => page,
        (None, until) => HistoryPage {
            until: client.named_version(until.unwrap_or(When::Latest)).await?,
            listed: Vec::new(),
        },
    };
    creation::check(exchange, first_readable, until)?;
    let until = Position::Exact(until);
    let transactions = client.history(after, until, &subset, limit).await?;
    let rows = client.history_rows(after, until, &listed, &subset, limit).await?;
    Ok(json(&documents::list(&transactions, &rows)))
}

/// The first facts in which the versions `after` and `until` differ, or that a `load` has changed.
pub async fn difference(exchange: &Exchange<'_>) -> Result<Response, Problem> {
    let (client, subset, limit) =
        (exchange.client()?, readable_subset(exchange)?, limit(exchange)?);
    let load = parsed(exchange, "load")?;
    let (after, until) = versions(exchange, &client, load).await?;
    let mut difference = client.difference_of(load, after, until, &subset).await?;
    let (mut changes, mut bytes) = (Vec::new(), 0);
    let is_complete = loop {
        let Some(change) = difference.next().await? else { break true };
        if changes.len() == limit as usize || bytes > DIFFERENCE_BYTES_MAX {
            break false;
        }
        bytes += Builder::bytes_of(&change.fact, change.graph.as_ref());
        changes.push(documents::change(&change).map_err(not_rdf)?);
    };
    let (after, until) = (after.to_string(), until.to_string());
    Ok(json(
        &json!({ "after": after, "until": until, "changes": changes, "complete": is_complete }),
    ))
}

/// Undoes what has changed between the versions `after` and `until`, or what a `load` has changed.
/// With `plan=true`, it only says what that would change.
pub async fn revert(exchange: &Exchange<'_>, body: Incoming) -> Result<Response, Problem> {
    let (caller, subset) = (&exchange.caller, readable_subset(exchange)?);
    if let Some(graph) = named_graph(&subset, Right::WriteAll, exchange)? {
        exchange.may_write(graph)?;
    }
    if exchange.has_content(body).await? {
        return Err(Problem::invalid("a revert takes no body: put its parameters into the URL"));
    }
    let on_conflict = match exchange.parameters.one("conflicts")? {
        None | Some("refuse") => OnConflict::Refuse,
        Some("skip") => OnConflict::Skip,
        Some("force") => OnConflict::Force,
        Some(other) => {
            return Err(Problem::invalid(format!(
                "`conflicts` must be refuse, skip or force, not {other:?}"
            )));
        }
    };
    let is_plan = exchange.parameters.switch("plan")?.unwrap_or(false);
    let load = parsed(exchange, "load")?;
    let (after, until) = versions(exchange, &exchange.client()?, load).await?;
    let client = &exchange.client_within(caller.limits.transfer_timeout);
    let mut revert = Revert { after, until, subset, on_conflict };

    let (mut reverted, mut written) = (None, None);
    if is_plan {
        reverted = Some(send(exchange, client, load, &mut revert, true).await?);
    } else {
        let reverting = async {
            let reverted = reverted.insert(send(exchange, client, load, &mut revert, false).await?);
            match reverted.version {
                Some(version) => Ok(version),
                None if reverted.conflicts > 0 && on_conflict == OnConflict::Refuse => {
                    Err(has_conflicts())
                }
                // As for an update without effect, the version is one that needs no change.
                None => Ok(resolve(exchange, Position::AtLeast(until)).await?.version),
            }
        };
        written = Some(write(exchange, Change::Call(Box::pin(reverting))).await?);
    }

    let mut document =
        documents::reverted(&reverted.expect("it was planned or made")).map_err(not_rdf)?;
    let will_undo_all = is_plan && client.reverts_settings(&revert);
    document["not_undone"] =
        if will_undo_all { json!([]) } else { not_undone(client, load, &revert).await };
    Ok(written.map_or_else(|| json(&document), |written| written.label(json(&document))))
}

fn has_conflicts() -> Problem {
    let detail = "nothing was changed, because later transactions have written the same values: \
                  see them with plan=true, and choose conflicts=skip or conflicts=force";
    Problem::of_code(Code::Conflict, detail)
}

/// Plans or makes a revert. That of an admin gets the settings and the shapes.
async fn send(
    exchange: &Exchange<'_>,
    client: &Client,
    load: Option<LoadId>,
    revert: &mut Revert,
    is_plan: bool,
) -> Result<Reverted, Problem> {
    if exchange.caller.has(Right::ChangeSettings) && exchange.caller.has(Right::ChangeShapes) {
        revert.subset = revert.subset.clone().with_settings();
    }
    Ok(if is_plan {
        client.plan_revert_of(load, revert).await?
    } else {
        client.revert_of(load, revert, drop).await?
    })
}

/// Null if that is unknown. The revert may be committed, so the request must not fail.
async fn not_undone(client: &Client, load: Option<LoadId>, revert: &Revert) -> Value {
    match client.not_undone_of(load, revert).await {
        Ok(all) => all.iter().map(|left| documents::not_undone(left.graph, left.changes)).collect(),
        Err(error) => {
            tracing::warn!(
                "it is unknown whether a revert has left changes of shapes or settings: {error}"
            );
            Value::Null
        }
    }
}

/// The facts that `graph` and `subject` name, if the caller may read them.
fn readable_subset(exchange: &Exchange<'_>) -> Result<Subset, Problem> {
    let node = |name: &'static str| {
        let parse =
            |text| parse_node(text).map_err(|why| Problem::invalid(format!("`{name}`: {why}")));
        exchange.parameters.one(name)?.map(parse).transpose()
    };
    let subset = Subset { graph: node("graph")?, subject: node("subject")? };
    if matches!(&subset.graph, Some(Term::Iri(iri)) if iri == UNION_GRAPH) {
        return Err(Problem::invalid(
            "the union of graphs is not stored: leave out `graph` for the changes of all graphs",
        ));
    }
    if let Some(graph) = named_graph(&subset, Right::ReadAll, exchange)? {
        exchange.caller.may_read(graph)?;
    }
    Ok(subset)
}

/// The one graph of a subset, as rights name it. A subset of all graphs is refused if the rights
/// are on some.
fn named_graph<'s>(
    subset: &'s Subset,
    for_all: Right,
    exchange: &Exchange<'_>,
) -> Result<Option<Option<&'s Term>>, Problem> {
    match &subset.graph {
        Some(Term::Iri(iri)) if iri == DEFAULT_GRAPH => Ok(Some(None)),
        Some(graph) => Ok(Some(Some(graph))),
        None if exchange.caller.has(for_all) => Ok(None),
        None => Err(Problem::denied(format!(
            "{} has rights on some graphs only: name one with `graph`",
            exchange.caller
        ))),
    }
}

/// The versions that `after` and `until` name. The second is the latest by default. A load has its
/// own.
async fn versions(
    exchange: &Exchange<'_>,
    client: &Client,
    load: Option<LoadId>,
) -> Result<(Version, Version), Problem> {
    let after = when(exchange, "after")?;
    if let Some(load) = load {
        if after.is_some() || when(exchange, "until")?.is_some() {
            return Err(Problem::invalid(
                "`load` names the transactions: leave out `after` and `until`",
            ));
        }
        let LoadSpan { after, until } = client.find_load(load).await?;
        return Ok((after, until));
    }
    let after = after.ok_or_else(|| {
        Problem::invalid("name the version or the time before the changes with `after`")
    })?;
    let until = when(exchange, "until")?.unwrap_or(When::Latest);
    let first_readable = creation::first_readable(exchange).await?;
    let (after, until) = (client.named_version(after).await?, client.named_version(until).await?);
    creation::check(exchange, first_readable, after.min(until))?;
    Ok((after, until))
}

fn when(exchange: &Exchange<'_>, name: &'static str) -> Result<Option<When>, Problem> {
    exchange.parameters.one(name)?.map(|text| parse_when(name, text)).transpose()
}

fn parsed<T: FromStr<Err = String>>(
    exchange: &Exchange<'_>,
    name: &'static str,
) -> Result<Option<T>, Problem> {
    let parse =
        |text: &str| text.parse().map_err(|why| Problem::invalid(format!("`{name}`: {why}")));
    exchange.parameters.one(name)?.map(parse).transpose()
}

fn limit(exchange: &Exchange<'_>) -> Result<u32, Problem> {
    let Some(text) = exchange.parameters.one("limit")? else { return Ok(LIMIT) };
    let limit = text.parse().ok().filter(|limit| (1..=HISTORY_MAX).contains(limit));
    limit.ok_or_else(|| {
        Problem::invalid(format!("`limit` must be from 1 to {HISTORY_MAX}, not {text:?}"))
    })
}

fn not_rdf(error: TermError) -> Problem {
    Problem::of_code(Code::Internal, format!("a stored fact is not valid RDF: {error}"))
}
