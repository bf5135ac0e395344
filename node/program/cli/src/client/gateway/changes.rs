//! Reads the change feed from a gateway, page by page.

use super::{Failure, Gateway, version_of};
use crate::client::Feed;
use crate::output::changes::ChangeOutput;
use crate::output::logging::note;
use anyhow::{Context, Result};
use beam_client::{DEFAULT_GRAPH, Place, Version};
use beam_rdf::read::patch::MEDIA_TYPE;
use reqwest::header::ACCEPT;
use reqwest::{Method, Response, StatusCode};
use std::time::Duration;

/// The pause before a gateway that has failed is asked again.
const PAUSE: Duration = Duration::from_secs(1);

pub async fn print(gateway: &Gateway, feed: &Feed, output: &mut ChangeOutput) -> Result<()> {
    let graphs = feed.graphs.clone().unwrap_or_default();
    let timeout = gateway.limit().as_secs_f64().to_string();
    let mut url = gateway.url("changes", &[("timeout", &timeout)]);
    let names =
        graphs.named.iter().map(String::as_str).chain(graphs.default.then_some(DEFAULT_GRAPH));
    url.query_pairs_mut().extend_pairs(names.map(|name| ("graph", name)));

    let mut until = None;
    let mut outage = Outage::default();
    while !output.has_reached(until) {
        let mut url = url.clone();
        match output.place() {
            Some(place) if feed.follows => {
                let wait = (gateway.limit() / 2).as_secs_f64().to_string();
                url.query_pairs_mut().extend_pairs([("after", place.to_string()), ("wait", wait)])
            }
            Some(place) => url.query_pairs_mut().append_pair("after", &place.to_string()),
            None => url.query_pairs_mut().append_pair("after", &feed.after_text),
        };

        match stage_page(gateway, url, output).await? {
            Ok(PageHead { place, latest }) => {
                output.print(place).await?;
                until = until.or((!feed.follows).then_some(latest));
                outage = Outage::default();
            }
            Err(failure) => {
                output.discard();
                if matches!(
                    failure.status,
                    Some(StatusCode::NOT_FOUND | StatusCode::CONFLICT | StatusCode::GONE)
                ) {
                    output.forget_place();
                }
                outage.wait(failure, gateway, feed.follows, output.place().is_some()).await?;
            }
        }
    }
    Ok(())
}

/// What the headers of a page say.
struct PageHead {
    place: Place,
    latest: Version,
}

/// Stages the body of a page. The inner error is that of the request, which may be repeated.
async fn stage_page(
    gateway: &Gateway,
    url: url::Url,
    output: &mut ChangeOutput,
) -> Result<Result<PageHead, Failure>> {
    let mut response =
        match gateway.read(gateway.request(Method::GET, url).header(ACCEPT, MEDIA_TYPE)).await {
            Ok(response) => response,
            Err(failure) => return Ok(Err(failure)),
        };
    let head = page_head(gateway, &response)?;
    loop {
        match gateway.chunk(&mut response).await {
            Ok(Some(chunk)) => output.stage(&chunk)?,
            Ok(None) => return Ok(Ok(head)),
            Err(failure) => return Ok(Err(failure)),
        }
    }
}

fn page_head(gateway: &Gateway, response: &Response) -> Result<PageHead> {
    let header = |name: &str| {
        response.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    };
    let place = header("beam-place").parse().ok().with_context(|| gateway.not_a_gateway())?;
    Ok(PageHead { place, latest: version_of(gateway, header("beam-latest"))? })
}

/// The failures since the last page.
#[derive(Default)]
struct Outage {
    since: Option<tokio::time::Instant>,
}

impl Outage {
    /// Pauses before the next attempt, or returns the failure. A command that follows never gives
    /// up on a gateway that has once answered. Another gives up after its time limit.
    async fn wait(
        &mut self,
        failure: Failure,
        gateway: &Gateway,
        follows: bool,
        has_begun: bool,
    ) -> Result<()> {
        let may_pass = failure.status.is_none_or(|status| {
            status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS
        });
        let now = gateway.env().now();
        let is_patient = follows || self.since.is_none_or(|since| now - since < gateway.limit());
        if !(may_pass && has_begun && is_patient) {
            return Err(failure.renaming("`after=start`", "`--after start`").into());
        }
        if self.since.is_none() {
            note(format_args!("warning: {}. Trying again", failure.why));
            self.since = Some(now);
        }
        gateway.env().sleep(PAUSE).await;
        Ok(())
    }
}
