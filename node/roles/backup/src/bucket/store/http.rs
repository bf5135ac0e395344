//! The HTTP clients of a cloud's store.
//!
//! The `read_timeout` of reqwest detects a stalled answer. But it also limits the whole time until
//! the answer begins, which includes an upload. So uploads have a client without that limit, and
//! report their progress to the caller.

use super::settings::is_true;
use crate::bucket::Sent;
use crate::bucket::requests::STALL;
use async_trait::async_trait;
use bytes::Bytes;
use futures::TryStreamExt;
use http_body_util::BodyExt;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::{ClientConfigKey, ClientOptions, PutPayload};

/// The step in which an upload reports its progress: one record of TLS.
const PIECE_BYTES: usize = 16 << 10;

/// The options of the clients, before variables change them.
pub fn options() -> ClientOptions {
    // On a saturated link, a handshake queues behind the other transfers.
    ClientOptions::new()
        .with_timeout_disabled()
        .with_read_timeout(STALL)
        .with_connect_timeout(STALL / 2)
}

/// The body of an upload.
pub fn in_pieces(bytes: &Bytes) -> PutPayload {
    bytes.chunks(PIECE_BYTES).map(|piece| bytes.slice_ref(piece)).collect()
}

/// Makes a client that treats each request with the extension [`Sent`] as an upload.
#[derive(Debug)]
pub struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let others = ReqwestConnector::default().connect(options)?;
        let uploads = upload_client(options).map_err(|error| object_store::Error::Generic {
            store: "HTTP client",
            source: error.into(),
        })?;
        Ok(HttpClient::new(Clients { uploads, others }))
    }
}

/// A client that takes the same way to the store, and trusts the same certificates, as the
/// library's.
fn upload_client(options: &ClientOptions) -> reqwest::Result<reqwest::Client> {
    let value = |key| options.get_config_value(&key);
    let is_on = |key| value(key).is_some_and(|text| is_true(&text));

    let mut builder = reqwest::Client::builder()
        .user_agent(value(ClientConfigKey::UserAgent).unwrap_or_else(|| "beam".to_owned()))
        .http1_only()
        .https_only(!is_on(ClientConfigKey::AllowHttp))
        .danger_accept_invalid_certs(is_on(ClientConfigKey::AllowInvalidCertificates));
    // This limit also ends a connection whose window stays closed, as that of a proxy before a slow
    // link does.
    #[cfg(target_os = "linux")]
    {
        builder = builder.tcp_user_timeout(STALL * 4);
    }

    if let Some(url) = value(ClientConfigKey::ProxyUrl) {
        let excluded = value(ClientConfigKey::ProxyExcludes)
            .and_then(|hosts| reqwest::NoProxy::from_string(&hosts));
        builder = builder.proxy(reqwest::Proxy::all(url)?.no_proxy(excluded));
        if let Some(pem) = value(ClientConfigKey::ProxyCaCertificate) {
            builder = builder.tls_certs_merge([reqwest::Certificate::from_pem(pem.as_bytes())?]);
        }
    }
    if is_on(ClientConfigKey::NoSystemCertificates) {
        builder = builder.tls_certs_only([]);
    }
    builder.build()
}

#[derive(Debug)]
struct Clients {
    uploads: reqwest::Client,
    others: HttpClient,
}

#[async_trait]
impl HttpService for Clients {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let Some(sent) = request.extensions().get::<Sent>().cloned() else {
            return self.others.execute(request).await;
        };
        self.upload(request, sent)
            .await
            .map_err(|error| HttpError::new(HttpErrorKind::Unknown, error.without_url()))
    }
}

impl Clients {
    async fn upload(&self, request: HttpRequest, sent: Sent) -> reqwest::Result<HttpResponse> {
        let (head, body) = request.into_parts();
        let pieces = body.into_data_stream().inspect_ok(move |piece| sent.add(piece.len()));
        let request = self.uploads.request(head.method, head.uri.to_string()).headers(head.headers);
        let answer = request.body(reqwest::Body::wrap_stream(pieces)).send().await?;

        let mut response = HttpResponse::new(Bytes::new().into());
        *response.status_mut() = answer.status();
        *response.headers_mut() = answer.headers().clone();
        *response.body_mut() = answer.bytes().await?.into();
        Ok(response)
    }
}
