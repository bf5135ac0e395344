//! The stores behind URLs, through the crate `object_store`.

use super::{Listed, Objects, RequestError};
use beam_disk::private;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::aws::{AmazonS3Builder, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, ObjectMeta, ObjectStore, ObjectStoreExt, RetryConfig};
use std::path::PathBuf;
use std::sync::Arc;

/// The length of a store's error in a message. Some stores answer with whole pages.
const ERROR_CHARS_MAX: usize = 400;

/// Where the credentials of a store may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// Only from environment variables.
    Environment,
    /// Also from the identity of the machine or the container, which the cloud's metadata service hands out.
    CloudIdentity,
}

/// Whether a text is a URL, and not the path of a directory.
pub fn is_url(text: &str) -> bool {
    text.contains("://") || ["s3:", "gs:", "az:"].iter().any(|scheme| text.starts_with(scheme))
}

/// The one spelling of a URL or a directory.
pub fn normalized(text: &str) -> Result<String, String> {
    if !is_url(text) {
        return absolute(text.as_ref());
    }
    // Without both slashes, it names no bucket.
    let (scheme, rest) = text.split_once("://").unwrap_or_else(|| (&text[..2], ""));
    if text.contains(['?', '#', '@']) && scheme != "file" {
        return Err("the URL of a backup has a bucket and a path only: credentials belong in the environment".into());
    }
    match scheme {
        "s3" | "gs" | "az" if rest.starts_with(|c: char| c.is_ascii_alphanumeric()) => {
            Ok(text.trim_end_matches('/').to_owned())
        }
        "s3" | "gs" | "az" => Err(format!("{text} names no bucket: write {scheme}://BUCKET/PATH")),
        "file" => {
            let path = url::Url::parse(text).ok().and_then(|url| url.to_file_path().ok());
            absolute(&path.ok_or_else(|| format!("{text} names no directory: write file:///PATH"))?)
        }
        _ => Err(format!(
            "{scheme}:// is no kind of bucket: use s3://, gs://, az:// or a directory. For another server with the API of S3, \
             use s3:// and set AWS_ENDPOINT"
        )),
    }
}

fn absolute(path: &std::path::Path) -> Result<String, String> {
    let absolute = std::path::absolute(path).map_err(|why| format!("cannot use {path:?} as a directory: {why}"))?;
    Ok(absolute.components().collect::<PathBuf>().display().to_string())
}

/// Returns the normalized URL, and its store.
pub fn open(text: &str, credentials: Credentials) -> Result<(String, Arc<dyn Objects>), String> {
    let url = normalized(text)?;
    let Some((scheme, rest)) = url.split_once("://") else {
        return Ok((url.clone(), Arc::new(Directory(url.into()))));
    };
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let prefix = Path::parse(prefix).map_err(|why| format!("the path in {url} is invalid: {why}"))?;
    if credentials == Credentials::Environment {
        require_credentials(scheme, |name| std::env::var_os(name).is_some_and(|value| !value.is_empty()))?;
    }
    let store = cloud(scheme, bucket).map_err(|why| format!("cannot open {url}: {}", described(&why)))?;
    let store = Store(Box::new(PrefixStore::new(store, prefix)));
    Ok((url, Arc::new(store)))
}

/// Without credentials, the library would ask the metadata service.
fn require_credentials(scheme: &str, is_set: impl Fn(&str) -> bool) -> Result<(), String> {
    let choices: &[&[&str]] = match scheme {
        "s3" => &[&["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]],
        "gs" => &[&["GOOGLE_SERVICE_ACCOUNT"], &["GOOGLE_SERVICE_ACCOUNT_KEY"], &["GOOGLE_APPLICATION_CREDENTIALS"]],
        _ => &[
            &["AZURE_STORAGE_ACCOUNT_KEY"],
            &["AZURE_STORAGE_SAS_KEY"],
            &["AZURE_CLIENT_ID", "AZURE_CLIENT_SECRET", "AZURE_TENANT_ID"],
        ],
    };
    if choices.iter().any(|names| names.iter().all(|name| is_set(name))) {
        return Ok(());
    }
    let choices: Vec<String> = choices.iter().map(|names| names.join(" and ")).collect();
    Err(format!(
        "there are no credentials for {scheme}://: set {}. To use the identity of this machine instead, add --cloud-identity",
        choices.join(", or ")
    ))
}

fn cloud(scheme: &str, bucket: &str) -> object_store::Result<Box<dyn ObjectStore>> {
    // It fails only if there is a provider already.
    drop(rustls::crypto::ring::default_provider().install_default());
    // `Bucket` retries by itself.
    let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
    Ok(match scheme {
        "s3" => {
            // A bucket with Object Lock demands checksums.
            let s3 = AmazonS3Builder::from_env().with_bucket_name(bucket).with_checksum_algorithm(Checksum::SHA256);
            let endpoint = s3.get_config_value(&object_store::aws::AmazonS3ConfigKey::Endpoint);
            let s3 = match endpoint.is_some_and(|endpoint| endpoint.starts_with("http://")) {
                true => {
                    let no_roots = object_store::aws::AmazonS3ConfigKey::Client(ClientConfigKey::NoSystemCertificates);
                    s3.with_allow_http(true).with_config(no_roots, "true")
                }
                false => s3,
            };
            Box::new(s3.with_retry(retry).build()?)
        }
        "gs" => Box::new(GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket).with_retry(retry).build()?),
        _ => Box::new(MicrosoftAzureBuilder::from_env().with_container_name(bucket).with_retry(retry).build()?),
    })
}

struct Store(Box<dyn ObjectStore>);

impl Objects for Store {
    fn put<'a>(&'a self, name: &'a str, bytes: Bytes) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move { self.0.put(&name.into(), bytes.into()).await.map(drop).map_err(failure) })
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Bytes, RequestError>> {
        let getting = async move { self.0.get(&name.into()).await?.bytes().await };
        Box::pin(async move {
            getting.await.map_err(|error| match error {
                object_store::Error::NotFound { .. } => RequestError::NotFound,
                error => failure(error),
            })
        })
    }

    fn list<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Result<Vec<Listed>, RequestError>> {
        let objects = match after {
            Some(after) => self.0.list_with_offset(Some(&folder.into()), &after.into()),
            None => self.0.list(Some(&folder.into())),
        };
        let listed = |object: ObjectMeta| Listed { name: object.location.into(), bytes: object.size };
        Box::pin(objects.map_ok(listed).map_err(failure).try_collect())
    }

    fn delete<'a>(&'a self, names: &'a [String]) -> BoxFuture<'a, Result<(), RequestError>> {
        let paths: Vec<_> = names.iter().map(|name| Ok(Path::from(name.as_str()))).collect();
        let mut outcomes = self.0.delete_stream(stream::iter(paths).boxed());
        Box::pin(async move {
            while let Some(outcome) = outcomes.next().await {
                match outcome {
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                    Err(error) => return Err(failure(error)),
                }
            }
            Ok(())
        })
    }
}

/// A directory. It is created with its first object, so that reading a misspelt path leaves nothing behind.
struct Directory(PathBuf);

impl Directory {
    fn store(&self) -> Result<Store, RequestError> {
        let files = LocalFileSystem::new_with_prefix(&self.0).map_err(failure)?;
        Ok(Store(Box::new(files.with_fsync(true))))
    }
}

impl Objects for Directory {
    fn put<'a>(&'a self, name: &'a str, bytes: Bytes) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move {
            if !self.0.is_dir() {
                private::create_directory(&self.0).map_err(|why| RequestError::Refused(why.to_string()))?;
            }
            self.store()?.put(name, bytes).await
        })
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Bytes, RequestError>> {
        Box::pin(async move { self.store()?.get(name).await })
    }

    fn list<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Result<Vec<Listed>, RequestError>> {
        Box::pin(async move {
            match self.0.try_exists() {
                Ok(false) => Ok(Vec::new()),
                _ => self.store()?.list(folder, after).await,
            }
        })
    }

    fn delete<'a>(&'a self, names: &'a [String]) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move { self.store()?.delete(names).await })
    }
}

fn failure(error: object_store::Error) -> RequestError {
    use object_store::Error::{NotFound, PermissionDenied, Unauthenticated};
    let why = described(&error);
    // The library reports a refused list as any other failure.
    let is_refusal = ["status code: 401", "status code: 403", "status code: 404"].iter().any(|text| why.contains(text));
    match is_refusal || matches!(error, NotFound { .. } | PermissionDenied { .. } | Unauthenticated { .. }) {
        true => RequestError::Refused(why),
        false => RequestError::Failed(why),
    }
}

/// An error in one line: the answer of the store if there is one, and else the first cause, such as a refused connection.
fn described(error: &object_store::Error) -> String {
    let whole = error.to_string();
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source());
    let text = match whole.find("status code: ") {
        Some(at) => {
            let between = |tag: &str| Some(whole.split_once(&format!("<{tag}>"))?.1.split_once('<')?.0.to_owned());
            let status = whole[at..].splitn(3, ':').take(2).collect::<Vec<_>>().join(":");
            let parts = [Some(format!("the store answers with {status}")), between("Code"), between("Message")];
            parts.into_iter().flatten().collect::<Vec<_>>().join(": ")
        }
        None => causes.last().map_or(whole, ToString::to_string),
    };
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(ERROR_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_has_one_name_without_secrets() {
        assert_eq!(normalized("s3://b/db//").unwrap(), "s3://b/db");
        assert_eq!(normalized("/backup/./db/").unwrap(), "/backup/db");
        assert_eq!(normalized("file:///backup/a%20b").unwrap(), "/backup/a b");
        for (text, advice) in [
            ("s3://id:secret@b/db", "environment"),
            ("az://c/db?sig=secret", "environment"),
            ("gs:///db", "gs://BUCKET/PATH"),
            ("s3:/b/db", "s3://BUCKET/PATH"),
            ("https://example.org/b", "AWS_ENDPOINT"),
        ] {
            let error = normalized(text).unwrap_err();
            assert!(error.contains(advice) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn missing_credentials_are_named() {
        for (scheme, set, is_enough) in [
            ("s3", &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"][..], true),
            ("s3", &["AWS_ACCESS_KEY_ID", "AWS_ENDPOINT"], false),
            ("gs", &["GOOGLE_SERVICE_ACCOUNT"], true),
            ("gs", &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], false),
            ("az", &["AZURE_STORAGE_SAS_KEY"], true),
            ("az", &["AZURE_CLIENT_ID", "AZURE_TENANT_ID"], false),
        ] {
            let outcome = require_credentials(scheme, |name| set.contains(&name));
            assert_eq!(outcome.is_ok(), is_enough, "{scheme} {set:?}");
            assert!(outcome.err().is_none_or(|why| why.contains("--cloud-identity")));
        }
    }
}
