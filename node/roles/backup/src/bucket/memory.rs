//! A store in memory with faults, for tests and the simulator.

use super::{Listed, Objects, Page, RequestError, Sent};
use beam_wire::env::Env;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A request takes up to this long on its way, and its answer, too.
const LATENCY_MAX_MS: usize = 30;
/// The objects in a page of a list, as in S3.
const PAGE_OBJECTS: usize = 1000;

/// One client's way to a store. Its requests can be made to fail.
pub struct Memory {
    env: Env,
    objects: Arc<Mutex<BTreeMap<String, Bytes>>>,
    faults: Mutex<Faults>,
}

#[derive(Default)]
struct Faults {
    failing_percent: usize,
    requests_left: Option<u64>,
    requests: u64,
    throttled_until: Option<Instant>,
    upload_bytes_per_second: Option<usize>,
}

impl Memory {
    /// An empty store.
    pub fn new(env: &Env) -> Arc<Memory> {
        Arc::new(Memory { env: env.clone(), objects: Arc::default(), faults: Mutex::default() })
    }

    /// Another way to the same store, without faults.
    pub fn client(&self) -> Arc<Memory> {
        Arc::new(Memory {
            env: self.env.clone(),
            objects: self.objects.clone(),
            faults: Mutex::default(),
        })
    }

    /// Another store, with the objects that this one has now.
    pub fn copy(&self) -> Arc<Memory> {
        let copy = Memory::new(&self.env);
        copy.objects().clone_from(&self.objects());
        copy
    }

    /// The objects, to inspect or to damage them.
    pub fn objects(&self) -> MutexGuard<'_, BTreeMap<String, Bytes>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes this share of requests fail, half of them after they have taken effect.
    pub fn fail(&self, percent: usize) {
        self.faults().failing_percent = percent;
    }

    /// Answers all requests for some time with the demand to slow down.
    pub fn throttle_for(&self, duration: Duration) {
        self.faults().throttled_until = Some(self.env.now() + duration);
    }

    /// Limits the rate of each upload. At zero, uploads stall.
    pub fn limit_uploads(&self, bytes_per_second: usize) {
        self.faults().upload_bytes_per_second = Some(bytes_per_second);
    }

    /// Refuses all requests after so many, as if the client had been killed. Each deleted object
    /// counts as a request.
    pub fn cut_after(&self, requests: Option<u64>) {
        self.faults().requests_left = requests;
    }

    /// The number of requests that have taken effect.
    pub fn requests(&self) -> u64 {
        self.faults().requests
    }

    fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn send(&self, bytes: &[u8], sent: &Sent) {
        let Some(rate) = self.faults().upload_bytes_per_second else { return };
        if rate == 0 {
            return std::future::pending().await;
        }
        for piece in bytes.chunks(rate) {
            self.env.sleep(Duration::from_secs(1)).await;
            sent.add(piece.len());
        }
    }

    async fn request<T>(
        &self,
        act: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T,
    ) -> Result<T, RequestError> {
        let travel =
            || self.env.sleep(Duration::from_millis(self.env.random_below(LATENCY_MAX_MS) as u64));
        travel().await;
        let (answer, fails) = {
            let mut faults = self.faults();
            if faults.requests_left == Some(0) {
                return Err(RequestError::Refused("the client is cut off".into()));
            }
            if faults.throttled_until > Some(self.env.now()) {
                return Err(RequestError::Throttled("the store asks to slow down".into()));
            }
            let fails = self.env.random_below(100) < faults.failing_percent;
            if fails && (faults.failing_percent == 100 || self.env.random_below(2) == 0) {
                return Err(RequestError::Failed("the request was lost".into()));
            }
            faults.requests += 1;
            faults.requests_left = faults.requests_left.map(|left| left - 1);
            (act(&mut self.objects()), fails)
        };
        travel().await;
        if fails { Err(RequestError::Failed("the answer was lost".into())) } else { Ok(answer) }
    }
}

impl Objects for Memory {
    fn put<'a>(
        &'a self,
        name: &'a str,
        bytes: Bytes,
        sent: Sent,
    ) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move {
            self.send(&bytes, &sent).await;
            let create = |objects: &mut BTreeMap<String, Bytes>| {
                let before = objects.insert(name.to_owned(), bytes.clone());
                assert!(before.is_none_or(|before| before == bytes), "{name} was overwritten");
            };
            self.request(create).await
        })
    }

    fn get<'a>(&'a self, name: &'a str, from: u64) -> BoxStream<'a, Result<Bytes, RequestError>> {
        Box::pin(stream::once(async move {
            let object = self.request(|objects| objects.get(name).cloned()).await?;
            Ok(object.ok_or(RequestError::NotFound)?.slice(from as usize..))
        }))
    }

    fn list<'a>(
        &'a self,
        folder: &'a str,
        after: Option<&'a str>,
        token: Option<String>,
    ) -> BoxFuture<'a, Result<Page, RequestError>> {
        Box::pin(self.request(move |objects| {
            let after = token.as_deref().or(after);
            let is_in_folder =
                |name: &str| name.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/'));
            let listed = objects
                .iter()
                .filter(|(name, _)| is_in_folder(name) && Some(name.as_str()) > after);
            let listed = listed
                .map(|(name, bytes)| Listed { name: name.clone(), bytes: bytes.len() as u64 });

            let objects: Vec<Listed> = listed.take(PAGE_OBJECTS).collect();
            let next = objects.get(PAGE_OBJECTS - 1).map(|last| last.name.clone());
            Page { objects, next }
        }))
    }

    fn delete<'a>(&'a self, names: &'a mut Vec<String>) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move {
            while let Some(name) = names.first() {
                self.request(|objects| objects.remove(name)).await?;
                names.remove(0);
            }
            Ok(())
        })
    }
}
