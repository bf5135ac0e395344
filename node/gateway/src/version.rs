//! Which version a request reads, and how a response names it: positions, sessions, ETags and caching.

use super::body::{Response, empty, header};
use super::exchange::Exchange;
use super::problem::Problem;
use beam_wire::{Epoch, LogIndex, Position, Version};
use hyper::StatusCode;
use hyper::header::{ACCEPT, CACHE_CONTROL, ETAG, HeaderName, HeaderValue, IF_NONE_MATCH};
use std::hash::{DefaultHasher, Hash, Hasher};

const AT: HeaderName = HeaderName::from_static("beam-at");
const SESSION: HeaderName = HeaderName::from_static("beam-session");
const VERSION: HeaderName = HeaderName::from_static("beam-version");

/// ETags are weak: codings differ, and so may the rows that a LIMIT without ORDER BY takes.
const WEAK: &str = "W/";

/// The newest version that the client has read or written, if it says so.
#[derive(Clone, Copy)]
pub struct Session(pub Option<Version>);

impl Session {
    pub fn of(exchange: &Exchange<'_>) -> Result<Session, Problem> {
        let invalid = |text| {
            Problem::invalid(format!("Beam-Session must be that of an earlier response, such as 1.42, not {text:?}"))
        };
        let given = header(&exchange.head.headers, SESSION).filter(|text| !text.is_empty());
        given.map(|text| parse(text).ok_or_else(|| invalid(text))).transpose().map(Session)
    }

    /// Names the version that was read or written.
    pub fn label(self, mut response: Response, version: Version) -> Response {
        let (own, newer) = (value(version.to_string()), self.0.filter(|seen| *seen > version));
        response.headers_mut().insert(VERSION, own.clone());
        response.headers_mut().insert(SESSION, newer.map_or(own, |seen| value(seen.to_string())));
        response
    }
}

/// A request that reads.
pub struct Reading {
    pub position: Position,
    session: Session,
    /// A hash of all that the response depends on besides the version. None if it differs each time.
    variant: Option<u64>,
    is_private: bool,
}

impl Reading {
    /// `asked` identifies what is read; it is none if the same version may give another result.
    pub async fn of(exchange: &Exchange<'_>, asked: Option<impl Hash>) -> Result<Reading, Problem> {
        let (headers, session) = (&exchange.head.headers, Session::of(exchange)?);
        let position = match (exchange.parameters.one("at")?.or(header(headers, AT)), session.0) {
            (None | Some("recent"), Some(seen)) => Position::AtLeast(seen),
            (None | Some("latest"), _) => Position::Latest,
            (Some("recent"), None) => Position::Recent,
            (Some(at), _) => Position::Exact(match at.parse() {
                Ok(index) => Version { index: LogIndex(index), ..resolve(exchange, Position::Recent).await? },
                Err(_) => parse(at).ok_or_else(|| {
                    Problem::invalid(format!("`at` must be latest, recent, INDEX or EPOCH.INDEX, not {at:?}"))
                })?,
            }),
        };
        let variant = asked.map(|asked| {
            let mut hasher = DefaultHasher::new();
            (asked, &exchange.caller.read).hash(&mut hasher);
            headers.get_all(ACCEPT).iter().for_each(|accept| accept.hash(&mut hasher));
            hasher.finish()
        });
        Ok(Reading { position, session, variant, is_private: exchange.caller.token.is_some() })
    }

    /// The response 304, if the client has the result already. Nothing is evaluated for it.
    pub async fn not_modified(&self, exchange: &Exchange<'_>) -> Result<Option<Response>, Problem> {
        let known = header(&exchange.head.headers, IF_NONE_MATCH).filter(|_| exchange.head.method.is_safe());
        let (Some(known), Some(variant)) = (known, self.variant) else { return Ok(None) };
        let version = resolve(exchange, self.position).await?;
        let current = tag(version, variant);
        let has_it =
            known.split(',').any(|known| known.trim().trim_start_matches(WEAK) == current.trim_start_matches(WEAK));
        Ok(has_it.then(|| self.label(empty(StatusCode::NOT_MODIFIED), version)))
    }

    /// Names the version, and says how the response may be cached.
    pub fn label(&self, response: Response, version: Version) -> Response {
        let mut response = self.session.label(response, version);
        let headers = response.headers_mut();
        headers.insert(ETAG, value(tag(version, self.variant.unwrap_or_default())));
        let caching = match self.position {
            _ if self.variant.is_none() => "no-store",
            _ if self.is_private => "private, no-cache",
            Position::Exact(_) => "max-age=3600",
            _ => "no-cache",
        };
        headers.insert(CACHE_CONTROL, HeaderValue::from_static(caching));
        response
    }
}

/// The version that a position means now.
pub async fn resolve(exchange: &Exchange<'_>, position: Position) -> Result<Version, Problem> {
    // Boxed, so that it does not enlarge the future of every request.
    Ok(Box::pin(exchange.client()?.query_all("ASK {}", position)).await?.version)
}

fn parse(text: &str) -> Option<Version> {
    let (epoch, index) = text.split_once('.')?;
    Some(Version { epoch: Epoch(epoch.parse().ok()?), index: LogIndex(index.parse().ok()?) })
}

fn tag(version: Version, variant: u64) -> String {
    format!("{WEAK}\"{version}-{variant:x}\"")
}

fn value(text: String) -> HeaderValue {
    text.try_into().expect("numbers and punctuation are allowed in headers")
}
