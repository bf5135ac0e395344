//! The stores behind URLs, through the crate `object_store`.

mod client;
mod cloud;
mod directory;
mod failure;
mod http;
mod settings;
#[cfg(test)]
mod tests;

use super::Objects;
use cloud::Cloud;
use directory::Directory;
use futures::{StreamExt, stream};
use object_store::ObjectStore;
use object_store::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

/// Where the credentials of a store may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// Only from environment variables and files.
    Environment,
    /// Also from the identity of the machine or the container, which the cloud's metadata service
    /// hands out.
    CloudIdentity,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Provider {
    S3,
    Google,
    Azure,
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
        return Err("the URL of a backup has a bucket and a path only: credentials belong in the \
                    environment"
            .into());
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
            "{scheme}:// is no kind of bucket: use s3://, gs://, az:// or a directory. For \
             another server with the API of S3, use s3:// and set AWS_ENDPOINT"
        )),
    }
}

fn absolute(path: &std::path::Path) -> Result<String, String> {
    let absolute = std::path::absolute(path)
        .map_err(|why| format!("cannot use {path:?} as a directory: {why}"))?;
    Ok(absolute.components().collect::<PathBuf>().display().to_string())
}

/// Returns the normalized URL, and its store.
pub fn open(text: &str, credentials: Credentials) -> Result<(String, Arc<dyn Objects>), String> {
    let url = normalized(text)?;
    let Some((scheme, rest)) = url.split_once("://") else {
        return Ok((url.clone(), Arc::new(Directory(url.into()))));
    };
    let provider = match scheme {
        "s3" => Provider::S3,
        "gs" => Provider::Google,
        _ => Provider::Azure,
    };
    let cloud = Cloud::open(provider, rest, credentials, settings::environment());
    let cloud = cloud.map_err(|why| format!("cannot open {url}: {why}"))?;
    Ok((url, Arc::new(cloud)))
}

fn path_in(prefix: &Path, name: &str) -> Path {
    prefix.parts().chain(Path::from(name).parts()).collect()
}

/// As [`Objects::delete`]. Returns the first error.
async fn delete_from(
    store: &dyn ObjectStore,
    prefix: &Path,
    names: &mut Vec<String>,
) -> object_store::Result<()> {
    let paths: Vec<_> = names.iter().map(|name| Ok(path_in(prefix, name))).collect();
    let outcomes: Vec<_> = store.delete_stream(stream::iter(paths).boxed()).collect().await;

    // Each object has an outcome, in order, unless a whole request has failed.
    let is_itemized = outcomes.len() == names.len();
    let errors = outcomes.into_iter().map(|outcome| match outcome {
        Err(object_store::Error::NotFound { .. }) if is_itemized => None,
        outcome => outcome.err(),
    });
    let errors: Vec<_> = errors.collect();
    if is_itemized {
        let mut errors = errors.iter();
        names.retain(|_| errors.next().is_some_and(Option::is_some));
    }
    errors.into_iter().flatten().next().map_or(Ok(()), Err)
}
