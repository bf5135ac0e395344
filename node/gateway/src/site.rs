//! Keeps pages of other sites out, unless the operator has allowed them.
//!
//! A browser lets any page send requests to this machine. It names that page in `Origin`, or at least its relation to us in
//! `Sec-Fetch-Site`. A page whose own DNS name was pointed here counts as ours for the browser, but has that name in `Host`.

use super::body::{Response, empty, header};
use super::problem::Problem;
use super::tls::Tls;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, StatusCode, Version};
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use url::{Host, Url};

/// Under which names a gateway is reached, and by which pages.
#[derive(Clone, Default)]
pub struct Site {
    /// Its public URL, if that is not the one that requests name.
    pub url: Option<Url>,
    /// The origins of other pages that may use it, as browsers write them.
    pub origins: Vec<String>,
    /// Its certificate, whose names it accepts.
    pub tls: Option<Arc<Tls>>,
}

impl Site {
    /// Checks the host that a request names, and returns the URL of that host. `first` keeps that of a connection's first request.
    ///
    /// nginx sends the name of its `upstream` block, such as `beam`. A name without a dot is accepted where it cannot serve another
    /// page: no browser speaks HTTP/1.0, and that page has no token.
    pub(super) fn check_host<'c>(
        &self,
        head: &Parts,
        first: &'c OnceLock<Url>,
        has_tokens: bool,
    ) -> Result<Cow<'c, Url>, Problem> {
        let host = head.uri.authority().map(|authority| authority.as_str()).or(header(&head.headers, header::HOST));
        let is_plain = |host: &&str| host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte));
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let parse = || Url::parse(&format!("{scheme}://{}", host.filter(is_plain)?)).ok().map(Cow::Owned);
        let url = first.get().filter(|url| Some(url.authority()) == host).map(Cow::Borrowed).or_else(parse);
        let url = url.ok_or_else(|| Problem::invalid("the Host header is missing or invalid"))?;
        first.get_or_init(|| Url::clone(&url));
        let may_be_upstream = has_tokens || head.version == Version::HTTP_10;
        match url.host() {
            Some(Host::Domain(name)) if may_be_upstream && !name.contains('.') => Ok(url),
            Some(Host::Domain(name)) if !self.has_name(name) => Err(Problem::denied(format!(
                "{name} is not a name of this server. Use its IP address, or start the gateway with --url and its public URL. \
                 A proxy must pass on the client's Host (in nginx: `proxy_set_header Host $http_host`)"
            ))),
            _ => Ok(url),
        }
    }

    fn has_name(&self, name: &str) -> bool {
        name == "localhost"
            || self.url.as_ref().is_some_and(|url| url.host_str() == Some(name))
            || self.tls.as_ref().is_some_and(|tls| tls.has_name(name))
    }

    /// Checks the page that has caused a request to the host `own`, if any.
    pub(super) fn check_origin(&self, headers: &HeaderMap, own: &Url) -> Result<(), Problem> {
        let is_own = |origin| self.url.iter().chain([own]).any(|url| url.origin().ascii_serialization() == origin);
        match (header(headers, header::ORIGIN), header(headers, "sec-fetch-site")) {
            (None, None | Some("same-origin" | "none")) => Ok(()),
            (None, Some(_)) => Err(Problem::denied("another site has caused this request. Enter its URL yourself")),
            (Some(origin), _) if is_own(origin) || self.allowed_origin(headers).is_some() => Ok(()),
            (Some(origin), _) => Err(Problem::denied(format!(
                "pages of {origin} may not use this gateway. --allow-origin lets them. If that is its own address behind a proxy, name it with --url"
            ))),
        }
    }

    /// The origin of a request from another page that is allowed.
    pub(super) fn allowed_origin(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        headers.get(header::ORIGIN).filter(|origin| self.origins.iter().any(|allowed| allowed == *origin)).cloned()
    }
}

/// The response to OPTIONS, which browsers send without a token.
pub(super) fn preflight() -> Response {
    const METHODS: &str = "GET, HEAD, POST, PUT, DELETE, OPTIONS";
    let mut response = empty(StatusCode::NO_CONTENT);
    for (name, value) in [
        ("allow", METHODS),
        ("access-control-allow-methods", METHODS),
        // The wildcard does not include Authorization.
        ("access-control-allow-headers", "Authorization, *"),
        ("access-control-allow-private-network", "true"),
        ("access-control-max-age", "600"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Adds what browsers and caches must know of every response: that it is data unless it says otherwise, on which headers it may
/// depend, and which other page may read it.
pub(super) fn protect(headers: &mut HeaderMap, allowed_origin: Option<HeaderValue>) {
    let value = HeaderValue::from_static;
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, value("nosniff"));
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(value("default-src 'none'; frame-ancestors 'none'"));
    headers.entry(header::CACHE_CONTROL).or_insert(value("no-store"));
    headers.insert(header::VARY, value("Accept, Accept-Encoding, Beam-At, Beam-Session, Origin"));
    if let Some(origin) = allowed_origin {
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.insert(
            header::ACCESS_CONTROL_EXPOSE_HEADERS,
            value("Beam-Version, Beam-Session, Beam-Time, ETag, Idempotent-Replayed, Location, Preference-Applied, Retry-After"),
        );
    }
}
