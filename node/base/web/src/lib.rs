//! Requests to other servers, for SERVICE, LOAD and `beam load URL`.
//!
//! [`Web::restricted`] reaches only what the operator has listed. It checks the URL and each
//! redirect against the list ([`policy`]), and each address when it connects, so a name cannot
//! resolve to one address for the check and to another for the request. It uses no proxy. The
//! caller bounds time and bytes.

#![deny(missing_docs)]

mod policy;
mod tls;

pub use policy::listed;
pub use tls::TlsFault;

use beam_rdf::format::Format;
use beam_rdf::read::{Encoding, Options};
use beam_wire::topology::Federation;
use bytes::Bytes;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue, LOCATION, RETRY_AFTER};
use reqwest::{Certificate, Client, ClientBuilder, StatusCode, redirect};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use url::{Host, Url};

const REDIRECTS_MAX: usize = 8;
/// The pause after a 429 that names none in seconds.
const DEFAULT_PAUSE: Duration = Duration::from_secs(1);
/// So much of the body of an error is shown.
const EXCERPT_CHARS: usize = 300;
const ROWS: &str = "application/sparql-results+json, application/sparql-results+xml;q=0.9";
const DOCUMENTS: &str = "text/turtle, application/n-triples, application/trig;q=0.9, \
                         application/n-quads;q=0.9, application/rdf+xml;q=0.8, \
                         application/ld+json;q=0.7, */*;q=0.1";

/// Why a request has no answer.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WebError {
    /// The request was not sent. The message says how to allow it.
    #[error("{0}")]
    Refused(String),
    /// The request or its response is wrong.
    #[error("{0}")]
    Failed(String),
    /// The other server, or the way to it, is down or overloaded.
    #[error("{why}")]
    Unavailable {
        /// What has happened.
        why: String,
        /// The pause after which the server invites another attempt.
        retry_after: Option<Duration>,
    },
    /// The server does not take the method.
    #[error("{0}")]
    WrongMethod(String),
    /// The server has refused the size of the request, or has marked its response as incomplete.
    #[error("{0}")]
    TooLarge(String),
}

/// A query for a SPARQL endpoint.
#[derive(Clone, Copy)]
pub struct Query<'a> {
    /// The text of the query.
    pub text: &'a str,
    /// How the text travels.
    pub method: Method,
    /// The most rows of its complete result. An endpoint that stops at so many rows has cut
    /// nothing.
    pub rows_max: Option<usize>,
}

/// How the text of a query travels.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Method {
    /// As a form in the body.
    Post,
    /// In the URL.
    Get,
}

impl Query<'_> {
    /// The text as a parameter of a form or a URL.
    pub fn encoded(&self) -> String {
        url::form_urlencoded::Serializer::new(String::new())
            .append_pair("query", self.text)
            .finish()
    }
}

/// Makes requests, and keeps their connections.
pub struct Web {
    client: Client,
    policy: Option<Arc<Federation>>,
}

/// A successful response, before its body.
pub struct Response(reqwest::Response);

impl Web {
    /// For URLs that a user gives to a command of their own.
    ///
    /// # Errors
    /// If TLS cannot be set up.
    pub fn unrestricted() -> Result<Web, WebError> {
        Ok(Web { client: client(|builder| builder)?, policy: None })
    }

    /// For URLs in the text of a client.
    ///
    /// # Errors
    /// If TLS cannot be set up.
    pub fn restricted(policy: Arc<Federation>) -> Result<Web, WebError> {
        let resolver = Arc::new(policy::Resolver(policy.clone()));
        Ok(Web {
            client: client(|builder| builder.no_proxy().dns_resolver(resolver.clone()))?,
            policy: Some(policy),
        })
    }

    /// Gets a JSON document from exactly this URL.
    ///
    /// # Errors
    /// Unless a response of the class 200 comes from a place that is allowed. A redirect is an
    /// error.
    pub async fn json(&self, url: &str) -> Result<Response, WebError> {
        if let Some(policy) = &self.policy {
            listed(policy, url)?;
        }
        let response = Response(
            self.client.get(url).header(ACCEPT, "application/json, */*;q=0.5").send().await?,
        );
        if response.0.status().is_success() { Ok(response) } else { Err(response.failure().await) }
    }

    /// Posts a form to exactly this URL, and returns the status with the response, also that of a
    /// refusal.
    ///
    /// # Errors
    /// Unless a response comes from a place that is allowed.
    pub async fn post_form(&self, url: &str, form: String) -> Result<(u16, Response), WebError> {
        if let Some(policy) = &self.policy {
            listed(policy, url)?;
        }
        let request =
            self.client.post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let response = request.header(ACCEPT, "application/json").body(form).send().await?;
        Ok((response.status().as_u16(), Response(response)))
    }

    /// Gets an RDF document, or asks a query.
    ///
    /// # Errors
    /// Unless a complete response of the class 200 comes from a place that is allowed.
    pub async fn request(&self, url: &str, query: Option<Query<'_>>) -> Result<Response, WebError> {
        let accepted = if query.is_some() { ROWS } else { DOCUMENTS };
        let mut unanswered = query;
        let mut url = url.to_owned();
        for redirects in 0..=REDIRECTS_MAX {
            let refused = |error| {
                if redirects == 0 {
                    error
                } else {
                    WebError::Refused(format!("it redirects to <{url:.300}>, and {error}"))
                }
            };
            let mut request = match unanswered {
                Some(query) if query.method == Method::Get => {
                    self.client.get(with_query(&url, query.text)?)
                }
                Some(query) => self
                    .client
                    .post(&url)
                    .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                    .body(query.encoded()),
                None => self.client.get(&url),
            };
            if let Some(policy) = &self.policy
                && let Some(file) = listed(policy, &url).map_err(refused)?
            {
                request = request.header(AUTHORIZATION, authorization(file)?);
            }
            let response = request.header(ACCEPT, accepted).send().await?;
            let status = response.status();
            let location = response.headers().get(LOCATION).filter(|_| status.is_redirection());
            match location
                .and_then(|value| response.url().join(str::from_utf8(value.as_bytes()).ok()?).ok())
            {
                Some(next) => url = next.into(),
                None if status.is_success() => {
                    return Response(response).if_complete(query.and_then(|query| query.rows_max));
                }
                None => return Err(Response(response).failure().await),
            }
            unanswered.take_if(|_| status == StatusCode::SEE_OTHER);
        }
        Err(WebError::Failed(format!("it redirects more than {REDIRECTS_MAX} times")))
    }
}

/// Adds the text of a query to a URL, unless a redirect has kept it there.
fn with_query(url: &str, text: &str) -> Result<Url, WebError> {
    let mut url = Url::parse(url).map_err(|error| WebError::Failed(error.to_string()))?;
    if !url.query_pairs().any(|(name, value)| name == "query" && value == text) {
        url.query_pairs_mut().append_pair("query", text);
    }
    Ok(url)
}

/// An HTTP client that follows no redirect, with further settings.
///
/// # Errors
/// If TLS cannot be set up.
pub fn client(configure: impl Fn(ClientBuilder) -> ClientBuilder) -> Result<Client, WebError> {
    let agent = concat!("Beam/", env!("CARGO_PKG_VERSION"));
    let builder =
        || configure(Client::builder().user_agent(agent).redirect(redirect::Policy::none()));
    // A machine without root certificates still reaches `http://`, and reports an unknown issuer
    // for `https://`.
    Ok(builder().build().or_else(|_| builder().tls_certs_only([]).build())?)
}

/// Sets a client up for a server that the user has named. With `authorities`, no other certificates
/// are trusted.
pub fn for_server(
    builder: ClientBuilder,
    url: &Url,
    authorities: Option<&[Certificate]>,
) -> ClientBuilder {
    let builder = if is_loopback(url) { builder.no_proxy() } else { builder };
    match authorities {
        Some(authorities) => builder.tls_certs_only(authorities.to_vec()),
        None => builder,
    }
}

/// Whether a URL names this machine.
pub fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        _ => url.host_str() == Some("localhost"),
    }
}

/// The file is read for each request, so that a secret can be replaced.
fn authorization(file: &Path) -> Result<HeaderValue, WebError> {
    let unusable = |why: String| {
        WebError::Failed(format!(
            "the api node cannot use the `authorization_file` of this URL: {why}"
        ))
    };
    let text =
        beam_wire::env::text::read_text(file).map_err(|error| unusable(error.to_string()))?;
    let line = text.trim();
    let mut value =
        HeaderValue::from_str(line).map_err(|_| unusable("it must have one line".into()))?;
    value.set_sensitive(true);
    Ok(value)
}

impl Response {
    /// The next bytes of the body; none at its end.
    ///
    /// # Errors
    /// If it breaks off.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, WebError> {
        Ok(self.0.chunk().await?)
    }

    /// The size of the body, if the server has said it.
    pub fn bytes(&self) -> Option<u64> {
        self.0.content_length()
    }

    /// Returns the Content-Type of the response without parameters, or an empty string.
    pub fn media_type(&self) -> String {
        self.content_type().map(|own| own.essence_str().to_owned()).unwrap_or_default()
    }

    /// How to read it as RDF. Many servers give files a general type, and then the name in the last
    /// or the `asked` URL decides.
    pub fn options(&self, asked: &str) -> Options {
        let by_name = |url: &Url| Format::of_input(Path::new(url.path()));
        let named = by_name(self.0.url()).or_else(|| by_name(&Url::parse(asked).ok()?));
        let format = match &*self.media_type() {
            "text/turtle" | "application/x-turtle" | "text/n3" => Some(Format::Turtle),
            "application/n-triples" => Some(Format::NTriples),
            "application/n-quads" | "text/x-nquads" => Some(Format::NQuads),
            "application/trig" | "application/x-trig" => Some(Format::TriG),
            "application/rdf+xml" => Some(Format::RdfXml),
            "application/ld+json" => Some(Format::JsonLd),
            "application/xml" | "text/xml" => named.or(Some(Format::RdfXml)),
            "text/plain" => named.or(Some(Format::Turtle)),
            other => Format::of_star_name(other).or(named),
        };
        let paths = [self.0.url().path(), asked.split(['?', '#']).next().unwrap_or_default()];
        let star = paths.into_iter().find_map(|path| Format::of_star_path(Path::new(path)));
        let charset = self.content_type().and_then(|own| {
            Some(own.get_param(mime::CHARSET).filter(|name| *name != mime::UTF_8)?.to_string())
        });
        let encoding = charset.and_then(|name| Encoding::from_name(&name));
        Options {
            expected: format,
            is_rdf_star: star.or(Format::of_star_name(&self.media_type())).is_some(),
            encoding,
            base: Some(base_of(self.0.url(), url::Position::AfterQuery)),
            ..Options::default()
        }
    }

    /// The URL that has answered, as an IRI without parameters.
    pub fn endpoint(&self) -> String {
        base_of(self.0.url(), url::Position::AfterPath)
    }

    fn content_type(&self) -> Option<mime::Mime> {
        self.header(CONTENT_TYPE.as_str())?.parse().ok()
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.0.headers().get(name)?.to_str().ok()
    }

    /// Virtuoso answers 200 when it reaches its limit of rows or of time, and says so only in a
    /// header.
    fn if_complete(self, rows_max: Option<usize>) -> Result<Response, WebError> {
        let is_enough = |rows: &str| {
            rows_max.is_some_and(|max| rows.parse().is_ok_and(|rows: usize| rows >= max))
        };
        let how = match self.header("x-sparql-maxrows") {
            Some(rows) if !is_enough(rows) => {
                format!("at its limit of {rows:.20} rows (X-SPARQL-MaxRows)")
            }
            _ if self.header("x-sql-state") == Some("S1TAT") => {
                "at its time limit (X-SQL-State: S1TAT)".into()
            }
            _ if self.0.status() == StatusCode::PARTIAL_CONTENT => {
                "short (206 Partial Content)".into()
            }
            _ => return Ok(self),
        };
        Err(WebError::TooLarge(format!(
            "the result is incomplete, because the server has cut it {how}"
        )))
    }

    fn retry_after(&self) -> Option<Duration> {
        let named = self
            .header(RETRY_AFTER.as_str())
            .and_then(|seconds| seconds.parse().ok())
            .map(Duration::from_secs);
        match self.0.status() {
            StatusCode::TOO_MANY_REQUESTS => named.or(Some(DEFAULT_PAUSE)),
            StatusCode::SERVICE_UNAVAILABLE => named,
            _ => None,
        }
    }

    async fn failure(mut self) -> WebError {
        let mut message = format!("the server answered {}", self.0.status());
        if self.media_type() != "text/html"
            && let Ok(Some(start)) = self.chunk().await
        {
            let excerpt =
                String::from_iter(String::from_utf8_lossy(&start).chars().take(EXCERPT_CHARS));
            message += &format!(": {}", excerpt.replace(char::is_control, " ").trim());
        }
        match self.0.status().as_u16() {
            405 | 501 => WebError::WrongMethod(message),
            413 | 414 | 431 => WebError::TooLarge(message),
            429 | 500.. => WebError::Unavailable { why: message, retry_after: self.retry_after() },
            _ => WebError::Failed(message),
        }
    }
}

/// A URL may have characters after its host that an IRI may not.
fn base_of(url: &Url, end: url::Position) -> String {
    const UNSAFE: &percent_encoding::AsciiSet = &percent_encoding::CONTROLS
        .add(b'[')
        .add(b']')
        .add(b'{')
        .add(b'}')
        .add(b'|')
        .add(b'^')
        .add(b'`')
        .add(b'\\');
    let rest = percent_encoding::utf8_percent_encode(&url[url::Position::BeforePath..end], UNSAFE);
    format!("{}{rest}", url.origin().ascii_serialization())
}

/// The last cause says what has happened.
impl From<reqwest::Error> for WebError {
    fn from(error: reqwest::Error) -> WebError {
        let mut cause: &(dyn std::error::Error + 'static) = &error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        cause.downcast_ref().cloned().unwrap_or_else(|| match error.is_builder() {
            true => WebError::Failed(cause.to_string()),
            false => WebError::Unavailable { why: cause.to_string(), retry_after: None },
        })
    }
}
