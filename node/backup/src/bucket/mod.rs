//! A bucket: named objects in S3, Google Cloud Storage, Azure or a directory.
//!
//! [`Bucket`] compresses each object, encrypts it if it has [`Keys`], and retries requests. It asks little of the store: an object is
//! complete or absent, and a list shows what was put or deleted before it began. It never overwrites an object, and uses no conditional
//! requests, which some stores accept and ignore.

mod envelope;
mod keys;
#[cfg(any(test, feature = "testing"))]
pub mod memory;
mod meter;
mod store;

pub use keys::Keys;
pub use meter::Meter;
pub use store::{Credentials, is_url};

use beam_wire::codec;
use beam_wire::env::Env;
use beam_wire::resilience::Backoff;
use bytes::Bytes;
use envelope::OpenError;
use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Attempts of one request. With the pauses, they bridge some three seconds.
const ATTEMPTS: u32 = 6;
const PAUSE: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));

/// What a store of objects does. Names are relative to the bucket's URL.
pub trait Objects: Send + Sync + 'static {
    /// Creates an object, durably.
    fn put<'a>(&'a self, name: &'a str, bytes: Bytes) -> BoxFuture<'a, Result<(), RequestError>>;
    /// Reads an object.
    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Bytes, RequestError>>;
    /// The objects in a folder, in any order; with `after`, those whose names sort after that one.
    fn list<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Result<Vec<Listed>, RequestError>>;
    /// Deletes the objects that exist of some.
    fn delete<'a>(&'a self, names: &'a [String]) -> BoxFuture<'a, Result<(), RequestError>>;
}

/// An object in a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listed {
    /// Its name.
    pub name: String,
    /// Its size.
    pub bytes: u64,
}

/// Why a request to a store has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The object does not exist.
    NotFound,
    /// The store has refused it, and would do so again.
    Refused(String),
    /// It may succeed later, and may have taken effect.
    Failed(String),
}

/// Why a bucket cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// The URL, the credentials or a key file cannot be used.
    #[error("{0}")]
    Settings(String),
    /// The store does not answer, or refuses.
    #[error("cannot {action} {object}: {why}")]
    Request {
        /// What was tried.
        action: &'static str,
        /// The URL of the object or folder.
        object: String,
        /// The error of the store.
        why: String,
        /// Whether it may succeed later.
        is_transient: bool,
    },
    /// An object does not exist.
    #[error("{object} is missing")]
    Missing {
        /// Its URL.
        object: String,
    },
    /// An object was written with other keys, or with none.
    #[error("{object} {why}")]
    WrongKey {
        /// Its URL.
        object: String,
        /// What to do, as the rest of a sentence.
        why: &'static str,
    },
    /// An object is damaged, or needs another release.
    #[error("{object} {why}")]
    Unreadable {
        /// Its URL.
        object: String,
        /// What is the matter with it, as the rest of a sentence.
        why: String,
    },
}

/// See the top of this file. Cheap to clone.
#[derive(Clone)]
pub struct Bucket {
    url: Arc<str>,
    objects: Arc<dyn Objects>,
    keys: Arc<Keys>,
    meter: Arc<Meter>,
}

impl Bucket {
    /// Opens `s3://`, `gs://` or `az://` with the credentials in the environment, or a directory. It sends no request.
    pub fn open(url: &str, credentials: Credentials, keys: Keys) -> Result<Bucket, BucketError> {
        let (url, objects) = store::open(url, credentials).map_err(BucketError::Settings)?;
        Ok(Bucket::new(&url, objects, keys))
    }

    /// A bucket in any store.
    pub fn new(url: &str, objects: Arc<dyn Objects>, keys: Keys) -> Bucket {
        Bucket { url: url.into(), objects, keys: Arc::new(keys), meter: Arc::default() }
    }

    /// The same bucket. `meter` counts what the returned handle and its clones move.
    pub fn metered(&self, meter: Arc<Meter>) -> Bucket {
        Bucket { meter, ..self.clone() }
    }

    /// Its URL, without a slash at the end; for a directory, the absolute path.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The URL that [`Bucket::open`] gives a bucket.
    pub fn url_of(text: &str) -> Result<String, BucketError> {
        store::normalized(text).map_err(BucketError::Settings)
    }

    pub(crate) fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Creates an object. Returns its size.
    pub(crate) async fn put(&self, env: &Env, name: &str, content: Vec<u8>) -> Result<u64, BucketError> {
        let (keys, of, random) = (self.keys.clone(), name.to_owned(), env.random());
        let bytes = Bytes::from(env.blocking(move || envelope::seal(&keys, &of, &content, random)).await);
        self.request(env, "write", name, || self.objects.put(name, bytes.clone())).await?;
        self.meter.sent.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        Ok(bytes.len() as u64)
    }

    /// Creates an object that holds a value.
    pub(crate) async fn put_value(&self, env: &Env, name: &str, value: &impl Serialize) -> Result<u64, BucketError> {
        self.put(env, name, codec::encode(value)).await
    }

    /// Reads and checks an object.
    pub(crate) async fn get(&self, env: &Env, name: &str) -> Result<Vec<u8>, BucketError> {
        let bytes = self.request(env, "read", name, || self.objects.get(name)).await?;
        self.meter.received.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        let (keys, of) = (self.keys.clone(), name.to_owned());
        let opened = env.blocking(move || envelope::open(&keys, &of, &bytes)).await;
        opened.map_err(|error| match error {
            OpenError::WrongKey(why) => BucketError::WrongKey { object: format!("{}/{name}", self.url), why },
            OpenError::Unreadable(why) => self.unreadable(name, why),
        })
    }

    /// Reads what [`Bucket::put_value`] wrote.
    pub(crate) async fn get_value<T: DeserializeOwned>(&self, env: &Env, name: &str) -> Result<T, BucketError> {
        codec::decode(&self.get(env, name).await?).map_err(|why| self.unreadable(name, format!("is damaged: {why}")))
    }

    /// As [`Objects::list`], by name.
    pub(crate) async fn list(&self, env: &Env, folder: &str, after: Option<&str>) -> Result<Vec<Listed>, BucketError> {
        let mut listed = self.request(env, "list", folder, || self.objects.list(folder, after)).await?;
        listed.sort_unstable();
        Ok(listed)
    }

    /// As [`Objects::delete`].
    pub(crate) async fn delete(&self, env: &Env, names: &[String]) -> Result<(), BucketError> {
        let Some(first) = names.first() else { return Ok(()) };
        self.request(env, "delete", first, || self.objects.delete(names)).await
    }

    /// The error for an object whose content is wrong.
    pub(crate) fn unreadable(&self, name: &str, why: impl Into<String>) -> BucketError {
        BucketError::Unreadable { object: format!("{}/{name}", self.url), why: why.into() }
    }

    /// The error for an object that does not exist.
    pub(crate) fn missing(&self, name: &str) -> BucketError {
        BucketError::Missing { object: format!("{}/{name}", self.url) }
    }

    async fn request<'a, T>(
        &self,
        env: &Env,
        action: &'static str,
        name: &str,
        send: impl Fn() -> BoxFuture<'a, Result<T, RequestError>>,
    ) -> Result<T, BucketError> {
        let (mut pause, mut attempt) = (PAUSE, 0);
        let (why, is_transient) = loop {
            attempt += 1;
            match send().await {
                Ok(answer) => return Ok(answer),
                Err(RequestError::NotFound) => return Err(self.missing(name)),
                Err(RequestError::Refused(why)) => break (why, false),
                Err(RequestError::Failed(why)) if attempt == ATTEMPTS => break (why, true),
                Err(RequestError::Failed(_)) => env.sleep(pause.jittered(|n| env.random_below(n))).await,
            }
        };
        Err(BucketError::Request { action, object: format!("{}/{name}", self.url), why, is_transient })
    }
}
