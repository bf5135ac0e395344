//! The database that gets the patches: through its nodes, or through a gateway.

use crate::cli::Exit;
use crate::cli::logging::note;
use crate::cli::odd_terms;
use crate::cli::remote::{Failure, Gateway, Request, json, version_of};
use anyhow::{Result, anyhow};
use beam_client::{Advance, BulkTransaction, Client, ClientError, FactChange, Version};
use beam_rdf::read::OddTerms;
use beam_rdf::read::patch::{Changes, MEDIA_TYPE};
use beam_rdf::write::patch::PatchWriter;
use beam_wire::env::Env;
use beam_wire::settings::check_prefix;
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE};
use reqwest::{Method, Response, StatusCode};
use serde::Deserialize;
use std::io::Write;
use std::time::Duration;

/// The exit code of a failure that may pass.
const UNAVAILABLE: u8 = 4;

/// A fast level of zstd, so that compressing does not slow the upload.
const COMPRESSION_LEVEL: i32 = 1;
/// The text that is compressed at once.
const CHUNK_BYTES: usize = 1 << 20;

pub enum Target<'a> {
    /// With the time that a commit may take.
    Nodes(&'a Client, Duration),
    Gateway(&'a Gateway, OddTerms),
}

/// An error after which the same work may succeed.
pub fn temporary(why: String) -> anyhow::Error {
    Exit { code: UNAVAILABLE, why }.into()
}

pub fn is_temporary(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Exit>().is_some_and(|exit| exit.code == UNAVAILABLE)
}

impl Target<'_> {
    pub fn env(&self) -> &Env {
        match self {
            Target::Nodes(client, _) => client.env(),
            Target::Gateway(gateway, _) => gateway.env(),
        }
    }

    /// Commits changes as one transaction.
    pub async fn commit(&self, changes: Changes) -> Result<Version> {
        match self {
            Target::Nodes(client, _) => {
                let (transaction, prefixes) = transaction_of(client, changes).await?;
                let version = transaction.commit().await?;
                keep_prefixes(client, prefixes).await;
                Ok(version)
            }
            Target::Gateway(gateway, odd_terms) => {
                let parameters = Vec::from_iter(odd_terms::parameter(*odd_terms));
                committed(gateway, gateway.write(request(gateway, changes, &parameters)?).await?).await
            }
        }
    }

    /// The position of a source, if it has one.
    pub async fn position(&self, source: &str) -> Result<Option<String>> {
        #[derive(Deserialize)]
        struct Outcome {
            position: Option<String>,
        }
        match self {
            Target::Nodes(client, _) => Ok(client.source_position(source).await.map_err(of_nodes)?.1),
            Target::Gateway(gateway, _) => {
                let request = gateway.request(Method::GET, gateway.url("outcome", &[("source", source)]));
                let response = gateway.read(request).await.map_err(of_gateway)?;
                Ok(json::<Outcome>(gateway, response).await?.position)
            }
        }
    }

    /// Commits changes together with a position. Returns none if the source was no longer at the old position.
    pub async fn advance(&self, changes: Changes, advance: &Advance) -> Result<Option<Version>> {
        match self {
            Target::Nodes(client, timeout) => {
                let (transaction, prefixes) = transaction_of(client, changes)
                    .await
                    .map_err(|error| error.downcast().map_or_else(|other| other, of_nodes))?;
                let version = client.commit_advance(transaction, advance, *timeout).await.map_err(of_nodes)?;
                if version.is_some() {
                    keep_prefixes(client, prefixes).await;
                }
                Ok(version)
            }
            Target::Gateway(gateway, odd_terms) => {
                let mut parameters = vec![("source", advance.source.as_str()), ("to", &advance.to)];
                parameters.extend(odd_terms::parameter(*odd_terms));
                parameters.extend(advance.from.as_deref().map(|from| ("from", from)));
                // The position makes it safe to repeat the request, as if it only read.
                match gateway.read(request(gateway, changes, &parameters)?).await {
                    Ok(response) => committed(gateway, response).await.map(Some),
                    Err(failure) if failure.status == Some(StatusCode::PRECONDITION_FAILED) => Ok(None),
                    Err(failure) => Err(of_gateway(failure)),
                }
            }
        }
    }
}

type Prefixes = Vec<(String, String)>;

async fn transaction_of(client: &Client, mut changes: Changes) -> Result<(BulkTransaction, Prefixes)> {
    let prefixes = Vec::from_iter(std::mem::take(&mut changes.prefixes));
    let mut transaction = client.bulk().await?;
    for change in changes.net()? {
        let FactChange { inserted, fact, graph } = change?;
        if inserted {
            transaction.insert(fact, graph).await?;
        } else {
            transaction.delete(fact, graph).await?;
        }
    }
    Ok((transaction, prefixes))
}

/// The facts are committed whatever happens here.
async fn keep_prefixes(client: &Client, prefixes: Prefixes) {
    if let Err(error) = client.add_prefixes(prefixes).await {
        note(format_args!("warning: the prefixes of the patch are not kept: {error}"));
    }
}

/// The position decides what is committed, so an unknown outcome and a recovery are no reason to stop.
fn of_nodes(error: ClientError) -> anyhow::Error {
    let is_undecided = matches!(error, ClientError::OutcomeUnknown { .. } | ClientError::EpochChanged { .. });
    if (error.is_retryable() || is_undecided) && !error.is_repeated_panic() {
        return temporary(error.to_string());
    }
    anyhow!(error)
}

fn of_gateway(failure: Failure) -> anyhow::Error {
    if failure.is_outcome_unknown { temporary(failure.why) } else { failure.into() }
}

/// A request whose body has the net changes, compressed.
fn request(gateway: &Gateway, mut changes: Changes, parameters: &[(&str, &str)]) -> Result<Request> {
    let mut body = zstd::Encoder::new(Vec::new(), COMPRESSION_LEVEL)?;
    let mut patch = PatchWriter::default();
    patch.begin();
    for (name, namespace) in std::mem::take(&mut changes.prefixes) {
        if check_prefix(&name, &namespace).is_ok() {
            patch.text += &format!("PA \"{name}\" <{namespace}> .\n");
        }
    }
    for change in changes.net()? {
        patch.row(&change?);
        if patch.text.len() >= CHUNK_BYTES {
            body.write_all(patch.text.as_bytes())?;
            patch.text.clear();
        }
    }
    patch.commit();
    body.write_all(patch.text.as_bytes())?;

    let request = gateway.request(Method::PATCH, gateway.url("store", parameters));
    let request = request.header(CONTENT_TYPE, MEDIA_TYPE).header(CONTENT_ENCODING, "zstd");
    Ok(request.header("prefer", "return=representation").body(body.finish()?))
}

async fn committed(gateway: &Gateway, response: Response) -> Result<Version> {
    #[derive(Deserialize)]
    struct Committed {
        version: String,
    }
    version_of(gateway, &json::<Committed>(gateway, response).await?.version)
}
