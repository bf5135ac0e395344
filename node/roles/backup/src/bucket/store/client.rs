//! Makes the library's client of a bucket from [`Settings`].

use super::Provider;
use super::failure::described;
use super::http::{self, Connector};
use super::settings::{AWS_ENDPOINTS, Settings};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::list::PaginatedListStore;
use object_store::{ClientConfigKey, ObjectStore, RetryConfig};

/// The client of any of the three clouds.
pub trait Client: ObjectStore + PaginatedListStore {}

impl<T: ObjectStore + PaginatedListStore> Client for T {}

/// Builds the client for a bucket, without sending a request.
pub fn build(
    provider: Provider,
    bucket: &str,
    settings: &Settings,
) -> Result<Box<dyn Client>, String> {
    // `Bucket` retries by itself.
    let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
    match provider {
        Provider::S3 => boxed(s3(settings)?.with_bucket_name(bucket).with_retry(retry).build()),
        Provider::Google => {
            boxed(google(settings).with_bucket_name(bucket).with_retry(retry).build())
        }
        Provider::Azure => {
            boxed(azure(settings).with_container_name(bucket).with_retry(retry).build())
        }
    }
}

fn boxed(built: object_store::Result<impl Client>) -> Result<Box<dyn Client>, String> {
    Ok(Box::new(built.map_err(|error| described(&error))?))
}

fn s3(settings: &Settings) -> Result<AmazonS3Builder, String> {
    let mut builder =
        AmazonS3Builder::new().with_client_options(http::options()).with_http_connector(Connector);
    for (key, value) in settings.options::<AmazonS3ConfigKey>("AWS_") {
        if key != AmazonS3ConfigKey::Checksum {
            builder = builder.with_config(key, value);
        }
    }

    // A bucket with Object Lock demands checksums.
    let checksum = settings.get("AWS_CHECKSUM_ALGORITHM").unwrap_or("sha256");
    if !checksum.eq_ignore_ascii_case("none") {
        let unknown =
            |()| format!("AWS_CHECKSUM_ALGORITHM is {checksum:?}: use sha256, crc64nvme or none");
        builder = builder.with_checksum_algorithm(checksum.parse::<Checksum>().map_err(unknown)?);
    }

    let Some((name, endpoint)) =
        AWS_ENDPOINTS.iter().find_map(|name| Some((name, settings.get(name)?)))
    else {
        return Ok(builder);
    };
    let invalid = || format!("{name} must be a URL that begins with https:// or http://");
    let endpoint = url::Url::parse(endpoint).map_err(|_| invalid())?;
    builder =
        builder.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint.as_str().trim_end_matches('/'));
    match endpoint.scheme() {
        "https" => Ok(builder),
        "http" => {
            let no_roots = AmazonS3ConfigKey::Client(ClientConfigKey::NoSystemCertificates);
            Ok(builder.with_allow_http(true).with_config(no_roots, "true"))
        }
        _ => Err(invalid()),
    }
}

fn google(settings: &Settings) -> GoogleCloudStorageBuilder {
    let mut builder = GoogleCloudStorageBuilder::new()
        .with_client_options(http::options())
        .with_http_connector(Connector);
    if let Some(path) = settings.get("SERVICE_ACCOUNT") {
        builder = builder.with_service_account_path(path);
    }
    settings
        .options("GOOGLE_")
        .into_iter()
        .fold(builder, |builder, (key, value)| builder.with_config(key, value))
}

fn azure(settings: &Settings) -> MicrosoftAzureBuilder {
    let builder = MicrosoftAzureBuilder::new()
        .with_client_options(http::options())
        .with_http_connector(Connector);
    let options =
        settings.options("AZURE_").into_iter().chain(settings.options("IDENTITY_ENDPOINT"));
    options.fold(builder, |builder, (key, value)| builder.with_config(key, value))
}
