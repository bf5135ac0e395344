//! Sends patches to a gateway.

use super::{Failure, Gateway, Request, json, version_of};
use crate::options::odd_terms;
use anyhow::Result;
use async_trait::async_trait;
use beam_client::Version;
use beam_client_core::Advance;
use beam_load::Temporary;
use beam_load::patch::Destination;
use beam_rdf::read::OddTerms;
use beam_rdf::read::patch::{Changes, MEDIA_TYPE};
use beam_rdf::write::patch::PatchWriter;
use beam_wire::settings::check_prefix;
use reqwest::header::{CONTENT_ENCODING, CONTENT_TYPE};
use reqwest::{Method, Response, StatusCode};
use serde::Deserialize;
use std::io::Write;

/// A fast level of zstd, so that compressing does not slow the upload.
const COMPRESSION_LEVEL: i32 = 1;
/// The text that is compressed at once.
const CHUNK_BYTES: usize = 1 << 20;

/// A gateway as the destination of patches.
pub struct Patches {
    pub gateway: Gateway,
    pub odd_terms: OddTerms,
}

#[async_trait(?Send)]
impl Destination for Patches {
    async fn commit(&self, changes: Changes) -> Result<Version> {
        let gateway = &self.gateway;
        let parameters = Vec::from_iter(odd_terms::parameter(self.odd_terms));
        committed(gateway, gateway.write(request(gateway, changes, &parameters)?).await?).await
    }

    async fn position(&self, source: &str) -> Result<Option<String>> {
        #[derive(Deserialize)]
        struct Outcome {
            position: Option<String>,
        }
        let gateway = &self.gateway;
        let request = gateway.request(Method::GET, gateway.url("outcome", &[("source", source)]));
        let response = gateway.read(request).await.map_err(classify)?;
        Ok(json::<Outcome>(gateway, response).await?.position)
    }

    async fn advance(&self, changes: Changes, advance: &Advance) -> Result<Option<Version>> {
        let gateway = &self.gateway;
        let mut parameters = vec![("source", advance.source.as_str()), ("to", &advance.to)];
        parameters.extend(odd_terms::parameter(self.odd_terms));
        parameters.extend(advance.from.as_deref().map(|from| ("from", from)));

        // The position makes it safe to repeat the request, as if it only read.
        match gateway.read(request(gateway, changes, &parameters)?).await {
            Ok(response) => committed(gateway, response).await.map(Some),
            Err(failure) if failure.status == Some(StatusCode::PRECONDITION_FAILED) => Ok(None),
            Err(failure) => Err(classify(failure)),
        }
    }
}

/// The position decides what is committed, so an unknown outcome is no reason to stop.
fn classify(failure: Failure) -> anyhow::Error {
    if failure.is_outcome_unknown { Temporary(failure.why).into() } else { failure.into() }
}

/// A request whose body has the net changes, compressed.
fn request(
    gateway: &Gateway,
    mut changes: Changes,
    parameters: &[(&str, &str)],
) -> Result<Request> {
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
