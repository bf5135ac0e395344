//! A bucket: named objects in S3, Google Cloud Storage, Azure or a directory.
//!
//! [`Bucket`] compresses each object, encrypts it if it has [`Keys`], and retries requests. It asks
//! little of the store: an object is complete or absent, and a list shows what was put or deleted
//! before it began. It never overwrites an object, and uses no conditional requests, which some
//! stores accept and ignore.

mod envelope;
mod keys;
#[cfg(any(test, feature = "testing"))]
pub mod memory;
mod meter;
mod requests;
mod store;
#[cfg(test)]
mod tests;

pub use keys::{KeyId, Keys, key_name};
pub use meter::Meter;
pub use store::{Credentials, is_url};

use beam_wire::codec;
use beam_wire::env::{Env, Watched};
use beam_wire::message::log::LogIdentity;
use bytes::Bytes;
use envelope::OpenError;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// The default of [`Bucket::polled_every`]: twice for each chunk of a busy writer.
const POLL_EVERY: Duration = Duration::from_millis(500);

/// What a store of objects does, in one attempt. Names are relative to the bucket's URL.
pub trait Objects: Send + Sync + 'static {
    /// Creates an object, durably. The caller ends the attempt if `sent` stands still.
    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
        sent: Sent,
    ) -> BoxFuture<'a, Result<(), RequestError>>;
    /// Reads an object from a byte on, in pieces as they arrive.
    fn get<'a>(&'a self, name: &'a str, from: u64) -> BoxStream<'a, Result<Bytes, RequestError>>;
    /// A page of the objects in a folder; with `after`, of those whose names sort after that one.
    fn list<'a>(
        &'a self,
        folder: &'a str,
        after: Option<&'a str>,
        token: Option<String>,
    ) -> BoxFuture<'a, Result<Page, RequestError>>;
    /// Deletes objects. After an error, `names` has those that may still exist.
    fn delete<'a>(&'a self, names: &'a mut Vec<String>) -> BoxFuture<'a, Result<(), RequestError>>;
}

/// The bytes of an upload that its connection has taken. Clones share the count.
#[derive(Clone, Default)]
pub struct Sent(Arc<Watched<usize>>);

impl Sent {
    /// Counts more bytes.
    pub fn add(&self, bytes: usize) {
        self.0.update(|position| *position += bytes);
    }
}

/// The answer to one request for a list.
#[derive(Debug, Default)]
pub struct Page {
    /// The objects, in any order.
    pub objects: Vec<Listed>,
    /// The token that asks for the next page; none on the last page.
    pub next: Option<String>,
}

/// An object in a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listed {
    /// The name of the object.
    pub name: String,
    /// The size of the object.
    pub bytes: u64,
}

/// Why a request to a store has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The object does not exist.
    NotFound,
    /// The store has refused it, and would do so again.
    Refused(String),
    /// The request may succeed later, and may have taken effect.
    Failed(String),
    /// The store is busy, and asks for fewer requests.
    Throttled(String),
}

/// Why a bucket cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BucketError {
    /// The URL, the credentials, a key file or this release cannot be used.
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
        /// The URL of the object.
        object: String,
    },
    /// An object was written with other keys, or with none.
    #[error("{object} {why}")]
    WrongKey {
        /// The URL of the object.
        object: String,
        /// What to do, as the rest of a sentence.
        why: &'static str,
    },
    /// An object is damaged.
    #[error("{object} {why}")]
    Unreadable {
        /// The URL of the object.
        object: String,
        /// What is the matter with it, as the rest of a sentence.
        why: String,
    },
}

/// Named objects in a store, with retries and checksums. Cheap to clone.
#[derive(Clone)]
pub struct Bucket {
    url: Arc<str>,
    objects: Arc<dyn Objects>,
    keys: Arc<Keys>,
    meter: Arc<Meter>,
    poll_every: Duration,
    chosen_log: Option<LogIdentity>,
}

impl Bucket {
    /// Opens `s3://`, `gs://` or `az://` with the credentials in the environment, or a directory.
    /// It sends no request.
    pub fn open(url: &str, credentials: Credentials, keys: Keys) -> Result<Bucket, BucketError> {
        let (url, objects) = store::open(url, credentials).map_err(BucketError::Settings)?;
        Ok(Bucket::new(&url, objects, keys))
    }

    /// A bucket in any store.
    pub fn new(url: &str, objects: Arc<dyn Objects>, keys: Keys) -> Bucket {
        Bucket {
            url: url.into(),
            objects,
            keys: Arc::new(keys),
            meter: Arc::default(),
            poll_every: POLL_EVERY,
            chosen_log: None,
        }
    }

    /// The same bucket. `meter` counts what the returned handle and its clones move.
    pub fn metered(&self, meter: Arc<Meter>) -> Bucket {
        Bucket { meter, ..self.clone() }
    }

    /// The same bucket, in which a standby looks for new objects at most this often. Stores bill
    /// each look.
    pub fn polled_every(self, poll_every: Duration) -> Bucket {
        Bucket { poll_every, ..self }
    }

    /// See [`Bucket::polled_every`].
    pub fn poll_every(&self) -> Duration {
        self.poll_every
    }

    /// The same bucket, of which readers see only the objects of one log, if one is given.
    pub fn of_log(self, chosen_log: Option<LogIdentity>) -> Bucket {
        Bucket { chosen_log, ..self }
    }

    /// See [`Bucket::of_log`].
    pub fn chosen_log(&self) -> Option<LogIdentity> {
        self.chosen_log
    }

    /// Returns the URL of the bucket, without a slash at the end; for a directory, the absolute
    /// path.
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
    pub(crate) async fn put(
        &self,
        env: &Env,
        name: &str,
        content: Vec<u8>,
    ) -> Result<u64, BucketError> {
        let (keys, of, random) = (self.keys.clone(), name.to_owned(), env.random());
        let bytes =
            Bytes::from(env.blocking(move || envelope::seal(&keys, &of, &content, random)).await);
        self.upload(env, name, bytes.clone()).await?;
        Ok(bytes.len() as u64)
    }

    /// Creates an object that holds a value.
    pub(crate) async fn put_value(
        &self,
        env: &Env,
        name: &str,
        value: &impl Serialize,
    ) -> Result<u64, BucketError> {
        self.put(env, name, codec::encode(value)).await
    }

    /// Reads and checks an object.
    pub(crate) async fn get(&self, env: &Env, name: &str) -> Result<Vec<u8>, BucketError> {
        let bytes = self.download(env, name).await?;
        let (keys, of) = (self.keys.clone(), name.to_owned());
        let opened = env.blocking(move || envelope::open(&keys, &of, &bytes)).await;
        opened.map_err(|error| self.not_opened(name, error))
    }

    /// The keys that open an object.
    pub(crate) async fn keys_of(&self, env: &Env, name: &str) -> Result<Vec<KeyId>, BucketError> {
        envelope::keys_of(name, &self.download(env, name).await?)
            .map_err(|error| self.not_opened(name, error))
    }

    fn not_opened(&self, name: &str, error: OpenError) -> BucketError {
        match error {
            OpenError::Newer(why) => BucketError::Settings(format!("{}/{name} {why}", self.url)),
            OpenError::WrongKey(why) => {
                BucketError::WrongKey { object: format!("{}/{name}", self.url), why }
            }
            OpenError::Unreadable(why) => self.unreadable(name, why),
        }
    }

    /// Reads what [`Bucket::put_value`] wrote.
    pub(crate) async fn get_value<T: DeserializeOwned>(
        &self,
        env: &Env,
        name: &str,
    ) -> Result<T, BucketError> {
        codec::decode(&self.get(env, name).await?)
            .map_err(|why| self.unreadable(name, format!("is damaged: {why}")))
    }

    /// The error for an object whose content is wrong.
    pub(crate) fn unreadable(&self, name: &str, why: impl Into<String>) -> BucketError {
        BucketError::Unreadable { object: format!("{}/{name}", self.url), why: why.into() }
    }

    /// The error for an object that does not exist.
    pub(crate) fn missing(&self, name: &str) -> BucketError {
        BucketError::Missing { object: format!("{}/{name}", self.url) }
    }
}
