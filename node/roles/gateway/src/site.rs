//! Keeps pages of other sites out, unless the operator has allowed them. A gateway without tokens
//! also keeps out proxies, and the other users of its machine.
//!
//! A browser lets any page send requests to this machine. It names that page in `Origin`, or at
//! least its relation to us in `Sec-Fetch-Site`. A page whose own DNS name was pointed here counts
//! as ours for the browser, but has that name in `Host`.

use crate::http::body::{Response, empty, header};
use crate::http::connection::Connection;
use crate::http::problem::Problem;
use crate::tls::Tls;
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, StatusCode};
use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use url::{Host, Url};

/// Under which names a gateway is reached, and by which pages.
#[derive(Clone, Default)]
pub struct Site {
    /// The public URL of the gateway, if that is not the one that requests name.
    pub url: Option<Url>,
    /// The origins of other pages that may use it, as browsers write them.
    pub origins: Vec<String>,
    /// The certificate of the gateway, whose names the gateway accepts.
    pub tls: Option<Arc<Tls>>,
    /// How many proxies each request has passed. With any, the gateway believes what they say of
    /// its host, scheme and sender.
    pub proxies: u8,
    /// Whom the gateway serves if it has no tokens.
    pub users: Users,
}

/// Some users of this machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Users {
    /// The one who runs the gateway.
    #[default]
    Own,
    /// All of them.
    All,
}

/// The headers by which proxies name themselves or their clients.
const OF_PROXIES: [&str; 8] = [
    "cf-connecting-ip",
    "true-client-ip",
    "forwarded",
    "via",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
    "x-real-ip",
];

/// Which other pages may read a response.
pub(super) enum Readers {
    None,
    Origin(HeaderValue),
    All,
}

impl Site {
    /// The address of the client. Each proxy appends its own client to `X-Forwarded-For`, so
    /// entries before theirs may be lies.
    pub(super) fn client_address(&self, headers: &HeaderMap, peer: IpAddr) -> IpAddr {
        let Some(later_entries) = self.proxies.checked_sub(1) else { return peer };
        let lines = headers.get_all("x-forwarded-for").iter().rev();
        let entry = lines
            .flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','))
            .nth(later_entries.into());
        let parse =
            |text: &str| text.parse().ok().or_else(|| Some(text.parse::<SocketAddr>().ok()?.ip()));
        entry.and_then(|entry| parse(str::from_utf8(entry).ok()?.trim())).unwrap_or(peer)
    }

    fn scheme(&self, headers: &HeaderMap) -> &'static str {
        let is_forwarded_https =
            || header(headers, "x-forwarded-proto").is_some_and(|first| first.starts_with("https"));
        if self.tls.is_some() || (self.proxies > 0 && is_forwarded_https()) {
            "https"
        } else {
            "http"
        }
    }

    /// Checks the host that a request names, and returns the URL of that host. `first` keeps that
    /// of a connection's first request.
    ///
    /// nginx sends the name of its `upstream` block, such as `beam`. A name without a dot is
    /// accepted if the gateway has tokens, which a page under such a name lacks.
    pub(super) fn check_host<'c>(
        &self,
        head: &Parts,
        first: &'c OnceLock<Url>,
        has_tokens: bool,
    ) -> Result<Cow<'c, Url>, Problem> {
        let host = head
            .uri
            .authority()
            .map(|authority| authority.as_str())
            .or(header(&head.headers, header::HOST));
        let is_plain = |host: &&str| {
            host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte))
        };
        let scheme = self.scheme(&head.headers);
        let parse =
            || Url::parse(&format!("{scheme}://{}", host.filter(is_plain)?)).ok().map(Cow::Owned);
        let is_same = |url: &&Url| Some(url.authority()) == host && url.scheme() == scheme;
        let url = first.get().filter(is_same).map(Cow::Borrowed).or_else(parse);
        let url = url.ok_or_else(|| Problem::invalid("the Host header is missing or invalid"))?;
        first.get_or_init(|| Url::clone(&url));
        match url.host() {
            // The proxy decides which names lead here, and the gateway has tokens.
            _ if self.proxies > 0 => Ok(url),
            Some(Host::Domain(name)) if has_tokens && !name.contains('.') => Ok(url),
            Some(Host::Domain(name)) if !self.has_name(name) => Err(Problem::denied(format!(
                "{name} is not a name of this server. Use its IP address, or start the gateway \
                 with --url and its public URL. A proxy must pass on the client's Host (in nginx: \
                 `proxy_set_header Host $http_host`)"
            ))),
            _ => Ok(url),
        }
    }

    /// Checks the sender of a request to a gateway without tokens.
    pub(super) fn check_user(
        &self,
        headers: &HeaderMap,
        connection: &Connection,
    ) -> Result<(), Problem> {
        const HOW: &str = "Start it with tokens, or with --all-users for the users of this machine";
        if let Some(name) = OF_PROXIES.iter().find(|name| headers.contains_key(**name)) {
            return Err(Problem::denied(format!(
                "this gateway has no tokens, so it serves no request that a proxy has forwarded \
                 (header {name}). Start it with --behind-proxy, and with --tokens or --public"
            )));
        }
        match (self.users, connection.is_of_own_user.get()) {
            (Users::All, _) | (_, Some(Ok(true))) => Ok(()),
            (_, Some(Err(error))) => Err(Problem::denied(format!(
                "this gateway has no tokens, and cannot find out which user calls it ({error}). {HOW}"
            ))),
            _ => Err(Problem::denied(format!(
                "this gateway has no tokens, so it serves only the user who has started it. {HOW}"
            ))),
        }
    }

    fn has_name(&self, name: &str) -> bool {
        name == "localhost"
            || self.url.as_ref().is_some_and(|url| url.host_str() == Some(name))
            || self.tls.as_ref().is_some_and(|tls| tls.has_name(name))
    }

    /// Checks the page that has caused a request to the host `own`, if any.
    pub(super) fn check_origin(&self, headers: &HeaderMap, own: &Url) -> Result<(), Problem> {
        let is_own = |origin| {
            self.url.iter().chain([own]).any(|url| url.origin().ascii_serialization() == origin)
        };
        match (header(headers, header::ORIGIN), header(headers, "sec-fetch-site")) {
            (None, None | Some("same-origin" | "none")) => Ok(()),
            (None, Some(_)) => {
                Err(Problem::denied("another site has caused this request. Enter its URL yourself"))
            }
            (Some(origin), _) if is_own(origin) || self.allowed_origin(headers).is_some() => Ok(()),
            (Some(origin), _) => Err(Problem::denied(format!(
                "pages of {origin} may not use this gateway. --allow-origin lets them. If that is \
                 its own address behind a proxy, name it with --url"
            ))),
        }
    }

    /// The origin of a request from another page that is allowed.
    fn allowed_origin(&self, headers: &HeaderMap) -> Option<HeaderValue> {
        headers
            .get(header::ORIGIN)
            .filter(|origin| self.origins.iter().any(|allowed| allowed == *origin))
            .cloned()
    }

    /// Which other pages may read the response to a request.
    pub(super) fn readers(&self, headers: &HeaderMap, is_public: bool) -> Readers {
        match self.allowed_origin(headers) {
            Some(origin) => Readers::Origin(origin),
            None if is_public => Readers::All,
            None => Readers::None,
        }
    }
}

/// The response to OPTIONS, which browsers send without a token.
pub(super) fn preflight(readers: &Readers) -> Response {
    const METHODS: &str = "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS";
    // The wildcard does not include Authorization, so only the allowed origins can send a token.
    let headers = if matches!(readers, Readers::All) { "*" } else { "Authorization, *" };
    let mut response = empty(StatusCode::NO_CONTENT);
    for (name, value) in [
        ("allow", METHODS),
        ("access-control-allow-methods", METHODS),
        ("access-control-allow-headers", headers),
        ("access-control-allow-private-network", "true"),
        ("access-control-max-age", "600"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Adds what browsers and caches must know of every response: that it is data unless it says
/// otherwise, on which headers it may depend, and which other page may read it.
pub(super) fn protect(headers: &mut HeaderMap, readers: Readers) {
    let value = HeaderValue::from_static;
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, value("nosniff"));
    headers
        .entry(header::CONTENT_SECURITY_POLICY)
        .or_insert(value("default-src 'none'; frame-ancestors 'none'"));
    headers.entry(header::CACHE_CONTROL).or_insert(value("no-store"));
    headers.insert(header::VARY, value("Accept, Accept-Encoding, Beam-At, Beam-Session, Origin"));
    let origin = match readers {
        Readers::None => return,
        Readers::Origin(origin) => origin,
        Readers::All => value("*"),
    };
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        value(
            "Beam-Version, Beam-Session, Beam-Time, Beam-Age, Beam-Notice, Beam-Place, Beam-Latest, \
             ETag, Idempotent-Replayed, Link, Location, Preference-Applied, Retry-After",
        ),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_entries_of_its_proxies_name_the_client() {
        let peer = "10.0.0.1".parse().unwrap();
        let table = [
            (0, &["192.0.2.1"][..], "10.0.0.1"),
            (1, &["192.0.2.9, 192.0.2.1"], "192.0.2.1"),
            (1, &["ä", "192.0.2.1:443"], "192.0.2.1"),
            (1, &["ä, 2001:db8::1"], "2001:db8::1"),
            (2, &["192.0.2.9, 192.0.2.1", "10.0.0.2"], "192.0.2.1"),
            (2, &["192.0.2.1"], "10.0.0.1"),
            (1, &["unknown"], "10.0.0.1"),
        ];
        for (proxies, lines, expected) in table {
            let mut headers = HeaderMap::new();
            for line in lines {
                headers
                    .append("x-forwarded-for", HeaderValue::from_bytes(line.as_bytes()).unwrap());
            }
            let address = Site { proxies, ..Site::default() }.client_address(&headers, peer);
            assert_eq!(address.to_string(), expected, "{proxies} {lines:?}");
        }
    }
}
