//! Puts the options of a query or an update into the URL of its request.

use super::{Gateway, json, version_of};
use crate::client::{Notice, Sparql, Updated};
use anyhow::Result;
use beam_client::{Effect, Statement};
use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde::Deserialize;
use url::Url;

/// Adds the options of a request to a URL. Fails if its text has a mistake.
pub fn url(url: Url, request: &Sparql<'_>) -> Result<Url> {
    // The gateway would count places in the text with its added prefixes, and would resolve
    // relative IRIs against its own URL.
    if let Some(mistake) = request.written.mistake() {
        return Err(mistake.into());
    }

    let statement = &request.statement;
    let mut url = with_visible_facts(url, statement);
    if statement.deletes_from_all_graphs {
        url.query_pairs_mut().append_pair("delete-from-all-graphs", "true");
    }
    if statement.allows_unused_bindings {
        url.query_pairs_mut().append_pair("allow-unused-bindings", "true");
    }
    for (name, term) in &statement.bindings {
        url.query_pairs_mut().append_pair(&format!("${name}"), &beam_rdf::write::text(term)?);
    }
    Ok(url)
}

/// Adds the options that say which facts a statement reads.
pub fn with_visible_facts(mut url: Url, statement: &Statement) -> Url {
    let options = &statement.options;
    for (name, is_on) in [
        ("union-default-graph", options.union_default_graph),
        ("infer", options.infer),
        ("skip-unusable-geometries", statement.skips_unusable_geometries),
    ] {
        url.query_pairs_mut().extend_pairs(is_on.map(|is_on| (name, is_on.to_string())));
    }
    url
}

/// What a gateway says of an update. One that was sent twice is not counted.
#[derive(Deserialize)]
struct Outcome {
    version: String,
    inserted: Option<u64>,
    deleted: Option<u64>,
    exact: bool,
    notice: Option<Notice>,
}

pub async fn update(gateway: &Gateway, update: &Sparql<'_>, archived: bool) -> Result<Updated> {
    let request = gateway
        .request(Method::POST, url(gateway.url_with_limit("sparql"), update)?)
        .header(CONTENT_TYPE, "application/sparql-update")
        .header(
            "prefer",
            if archived { "return=representation, archived" } else { "return=representation" },
        )
        .body(update.written.complete());
    let response = gateway
        .write(request)
        .await
        .map_err(|failure| failure.renaming("`Prefer: archived`", "--archived"))?;

    let Outcome { version, inserted, deleted, exact, notice } = json(gateway, response).await?;
    let effect =
        inserted.zip(deleted).map(|(inserted, deleted)| Effect { inserted, deleted, exact });
    Ok(Updated { version: version_of(gateway, &version)?, attempts: None, effect, notice })
}
