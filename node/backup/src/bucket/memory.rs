//! A store in memory with faults, for tests and the simulator.

use super::{Listed, Objects, RequestError};
use beam_wire::env::Env;
use bytes::Bytes;
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A request takes up to this long on its way, and its answer, too.
const LATENCY_MAX_MS: usize = 30;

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
}

impl Memory {
    /// An empty store.
    pub fn new(env: &Env) -> Arc<Memory> {
        Arc::new(Memory { env: env.clone(), objects: Arc::default(), faults: Mutex::default() })
    }

    /// Another way to the same store, without faults.
    pub fn client(&self) -> Arc<Memory> {
        Arc::new(Memory { env: self.env.clone(), objects: self.objects.clone(), faults: Mutex::default() })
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

    /// Refuses all requests after so many, as if the client had been killed. Each deleted object counts as a request.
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

    async fn request<T>(&self, act: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T) -> Result<T, RequestError> {
        let travel = || self.env.sleep(Duration::from_millis(self.env.random_below(LATENCY_MAX_MS) as u64));
        travel().await;
        let (answer, fails) = {
            let mut faults = self.faults();
            if faults.requests_left == Some(0) {
                return Err(RequestError::Refused("the client is cut off".into()));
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
    fn put<'a>(&'a self, name: &'a str, bytes: Bytes) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(self.request(move |objects| {
            let before = objects.insert(name.to_owned(), bytes.clone());
            assert!(before.is_none_or(|before| before == bytes), "{name} was overwritten");
        }))
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Bytes, RequestError>> {
        Box::pin(async move { self.request(|objects| objects.get(name).cloned()).await?.ok_or(RequestError::NotFound) })
    }

    fn list<'a>(&'a self, folder: &'a str, after: Option<&'a str>) -> BoxFuture<'a, Result<Vec<Listed>, RequestError>> {
        Box::pin(self.request(move |objects| {
            let is_in_folder = |name: &str| name.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/'));
            let listed = objects.iter().filter(|(name, _)| is_in_folder(name) && Some(name.as_str()) > after);
            listed.map(|(name, bytes)| Listed { name: name.clone(), bytes: bytes.len() as u64 }).collect()
        }))
    }

    fn delete<'a>(&'a self, names: &'a [String]) -> BoxFuture<'a, Result<(), RequestError>> {
        Box::pin(async move {
            for name in names {
                if self.objects().contains_key(name) {
                    self.request(|objects| objects.remove(name)).await?;
                }
            }
            Ok(())
        })
    }
}
