//! The one way in which a request reads a version, and in which its response names that: positions,
//! sessions, ETags and caching.

use crate::http::body::{Response, empty, header};
use crate::http::negotiate;
use crate::http::problem::Problem;
use crate::http::tag::{Resource, Tag, Tags, parse_version};
use crate::pipeline::creation;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::settings_cache::{Origin, State};
use crate::rights::Right;
use beam_wire::time::{When, parse_seconds_or_duration};
use beam_wire::{Position, Timestamp, Version};
use hyper::StatusCode;
use hyper::header::{
    ACCEPT, CACHE_CONTROL, ETAG, HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH,
};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

const AGE: HeaderName = HeaderName::from_static("beam-age");
const AT: HeaderName = HeaderName::from_static("beam-at");
const SESSION: HeaderName = HeaderName::from_static("beam-session");
const TIME: HeaderName = HeaderName::from_static("beam-time");
const VERSION: HeaderName = HeaderName::from_static("beam-version");

/// The newest version that the client has read or written, if it says so.
#[derive(Clone, Copy)]
pub struct Session(pub Option<Version>);

impl Session {
    pub fn of(exchange: &Exchange<'_>) -> Result<Session, Problem> {
        let invalid = |text| {
            Problem::invalid(format!(
                "Beam-Session must be that of an earlier response, such as 1.42, not {text:?}"
            ))
        };
        let given = header(&exchange.head.headers, SESSION).filter(|text| !text.is_empty());
        given.map(|text| parse_version(text).ok_or_else(|| invalid(text))).transpose().map(Session)
    }

    /// Names the version that was read or written.
    pub fn label(self, mut response: Response, version: Version) -> Response {
        let (own, newer) = (value(version.to_string()), self.0.filter(|seen| *seen > version));
        response.headers_mut().insert(VERSION, own.clone());
        response.headers_mut().insert(SESSION, newer.map_or(own, |seen| value(seen.to_string())));
        response
    }
}

/// What a request reads.
pub struct Wanted {
    resource: Resource,
    /// Has hashed what identifies the result. None if the same version may give another one.
    asked: Option<DefaultHasher>,
}

impl Wanted {
    /// A result that depends only on this value, the caller's rights and the version.
    pub fn result(asked: impl Hash) -> Wanted {
        let mut hasher = DefaultHasher::new();
        asked.hash(&mut hasher);
        Wanted { resource: Resource::DATABASE, asked: Some(hasher) }
    }

    /// A result that is never cached.
    pub fn volatile() -> Wanted {
        Wanted { resource: Resource::DATABASE, asked: None }
    }

    /// The graph with this IRI; none is the default graph.
    pub fn graph(iri: Option<&str>) -> Wanted {
        Wanted { resource: Resource::graph(iri), ..Wanted::result(()) }
    }
}

/// Answers a request that reads. `begin` reads at a position, until it knows the version. It
/// returns that, and what makes the response if the preconditions hold.
pub async fn read<Beginning, Responding>(
    exchange: &Exchange<'_>,
    wanted: Wanted,
    begin: impl FnOnce(Position) -> Beginning,
) -> Result<Response, Problem>
where
    Beginning: Future<Output = Result<(Version, Responding), Problem>>,
    Responding: Future<Output = Result<Response, Problem>>,
{
    let mut reading = Reading::of(exchange, wanted).await?;
    if let Some(response) = reading.not_modified(exchange).await? {
        return Ok(response);
    }
    let (version, responding) = begin(reading.position).await?;
    if let Some(response) = reading.preconditions(exchange, version)? {
        return Ok(response);
    }
    Ok(reading.label(responding.await?, version))
}

/// As [`read`], for a response that is made from an exact version.
pub async fn read_version<Responding: Future<Output = Result<Response, Problem>>>(
    exchange: &Exchange<'_>,
    wanted: Wanted,
    respond: impl FnOnce(Version) -> Responding,
) -> Result<Response, Problem> {
    let begin = |position| async move {
        let version = resolve(exchange, position).await?.version;
        Ok((version, respond(version)))
    };
    read(exchange, wanted, begin).await
}

/// The position that a request names, for a route without ETags.
pub async fn position(exchange: &Exchange<'_>) -> Result<Position, Problem> {
    Ok(Reading::of(exchange, Wanted::volatile()).await?.position)
}

/// A request that reads.
struct Reading {
    position: Position,
    /// The time that was asked for.
    time: Option<Timestamp>,
    /// How old the present of a standby is.
    age: Option<Duration>,
    session: Session,
    origin: Origin,
    resource: Resource,
    /// A hash of all that the response depends on besides the version, which includes the settings.
    /// None if it differs each time.
    variant: Option<u64>,
    caching: &'static str,
}

impl Reading {
    async fn of(
        exchange: &Exchange<'_>,
        Wanted { resource, asked }: Wanted,
    ) -> Result<Reading, Problem> {
        let (headers, session) = (&exchange.head.headers, Session::of(exchange)?);
        let at = exchange.parameters.one("at")?.or(header(headers, AT));
        let when = at.map(|at| parse_when("at", at)).transpose()?;
        if let Some(when) = when {
            check_past(exchange, when).await?;
        }
        let time = when.and_then(|when| when.time(exchange.cluster.now()));
        let max_age = max_age(exchange, when)?;
        let position = match (time.map(When::Time).or(when), session.0) {
            (None | Some(When::Recent), Some(seen)) => Position::AtLeast(seen),
            (None, None) if max_age.is_some() => Position::Recent,
            (when, _) => exchange.client()?.position_of(when.unwrap_or(When::Latest)).await?,
        };
        let position = match max_age {
            Some(max_age) => {
                let fresh = exchange
                    .known
                    .resolve(&exchange.client()?.with_max_age(max_age), position)
                    .await?;
                Position::AtLeast(fresh.version)
            }
            None => position,
        };
        if let Position::Exact(version) = position {
            creation::check(exchange, creation::first_readable(exchange).await?, version)?;
        }
        let variant = asked.map(|mut hasher| {
            exchange.caller.read.hash(&mut hasher);
            headers.get_all(ACCEPT).iter().for_each(|accept| accept.hash(&mut hasher));
            negotiate::names(&exchange.parameters).for_each(|name| name.hash(&mut hasher));
            hasher.finish()
        });
        let caching = match at.and_then(parse_version) {
            _ if variant.is_none() => "no-store",
            _ if exchange.caller.token.is_some() => "private, no-cache",
            Some(_) => "max-age=3600",
            // An index without its epoch means other data after a recovery.
            None => "no-cache",
        };
        // `default` exists at every version, and the recent one needs no quorum.
        let existing = if exchange.database.is_default() { Position::Recent } else { position };
        let origin = exchange.known.origin(&exchange.client()?, existing).await?;
        let age = match position {
            Position::Exact(_) => None,
            _ => exchange.known.age.get(exchange.cluster).await,
        };
        Ok(Reading { position, time, age, session, origin, resource, variant, caching })
    }

    /// The response 304, if the client has the result already. Nothing is evaluated for it.
    async fn not_modified(&mut self, exchange: &Exchange<'_>) -> Result<Option<Response>, Problem> {
        if !is_conditional(exchange) {
            return Ok(None);
        }
        let State { version, origin } = resolve(exchange, self.position).await?;
        self.origin = origin;
        let has_it = Tags::of(&exchange.head.headers, IF_NONE_MATCH)
            .is_some_and(|tags| self.is_among(&tags, version));
        if has_it { self.preconditions(exchange, version) } else { Ok(None) }
    }

    /// Evaluates `If-Match` and `If-None-Match` for a result that exists (RFC 9110, section
    /// 13.2.2). Returns 304, or fails with 412.
    fn preconditions(
        &self,
        exchange: &Exchange<'_>,
        version: Version,
    ) -> Result<Option<Response>, Problem> {
        let headers = &exchange.head.headers;
        let is_current = |tags: Tags| matches!(tags, Tags::Any) || self.is_among(&tags, version);
        let is_seen = |tags: Tags| {
            let newest = tags.newest(self.resource, State { version, origin: self.origin });
            matches!(tags, Tags::Any) || newest == Some(version)
        };
        if !Tags::of(headers, IF_MATCH).is_none_or(is_seen) {
            return Err(Problem::precondition(format!(
                "If-Match does not name the version that is read, {version}"
            )));
        }
        let has_it = exchange.head.method.is_safe()
            && Tags::of(headers, IF_NONE_MATCH).is_some_and(is_current);
        Ok(has_it.then(|| self.label(empty(StatusCode::NOT_MODIFIED), version)))
    }

    fn is_among(&self, tags: &Tags, version: Version) -> bool {
        self.variant.is_some() && tags.contains(self.tag(version))
    }

    /// Names the version, and says how the response may be cached.
    fn label(&self, response: Response, version: Version) -> Response {
        let mut response = self.session.label(response, version);
        response.headers_mut().insert(ETAG, value(self.tag(version).to_string()));
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static(self.caching));
        response.headers_mut().extend(self.time.map(|time| (TIME, value(time.to_string()))));
        let seconds = |age: Duration| value(format!("{:.3}", age.as_secs_f64()));
        response.headers_mut().extend(self.age.map(|age| (AGE, seconds(age))));
        response
    }

    fn tag(&self, version: Version) -> Tag {
        let state = State { version, origin: self.origin };
        Tag { state, resource: self.resource, variant: self.variant.unwrap_or_default() }
    }
}

/// The greatest age that a request names, or else its token. None if the version that it names
/// leaves no choice.
fn max_age(exchange: &Exchange<'_>, when: Option<When>) -> Result<Option<Duration>, Problem> {
    let parse = |text| {
        parse_seconds_or_duration(text)
            .map_err(|error| Problem::invalid(format!("`max-age`: {error}")))
    };
    let named = exchange.parameters.one("max-age")?.map(parse).transpose()?;
    match when {
        None | Some(When::Recent) => Ok(named.or(exchange.caller.max_age)),
        Some(past) if past != When::Latest && named.is_some() => Err(Problem::invalid(
            "`at` names one version, which `max-age` cannot change: send only one of them",
        )),
        Some(_) => Ok(None),
    }
}

/// Refuses an earlier version to a caller who may only read the present. That caller may still name
/// the present one.
async fn check_past(exchange: &Exchange<'_>, when: When) -> Result<(), Problem> {
    let Err(refusal) = exchange.caller.require(Right::ReadPast) else { return Ok(()) };
    let is_present = match when {
        When::Latest | When::Recent => true,
        When::Index(epoch, index) => {
            let present = resolve(exchange, Position::Recent).await?.version;
            epoch.is_none_or(|epoch| epoch == present.epoch) && index >= present.index
        }
        _ => false,
    };
    if is_present { Ok(()) } else { Err(refusal) }
}

/// The value of a parameter that names a version.
pub fn parse_when(name: &str, text: &str) -> Result<When, Problem> {
    text.parse().map_err(|error| Problem::invalid(format!("`{name}`: {error}")))
}

/// Whether a request names ETags.
pub fn is_conditional(exchange: &Exchange<'_>) -> bool {
    [IF_MATCH, IF_NONE_MATCH].iter().any(|name| exchange.head.headers.contains_key(name))
}

/// What a position means now.
pub async fn resolve(exchange: &Exchange<'_>, position: Position) -> Result<State, Problem> {
    Ok(exchange.known.resolve(&exchange.client()?, position).await?)
}

fn value(text: String) -> HeaderValue {
    text.try_into().expect("numbers and punctuation are allowed in headers")
}
