//! Keeps a schema until something that was read for it is written. The write history of a view knows that for all partitions.

use super::{Schema, read};
use crate::context::{Cx, lock};
use crate::dataset::{Graphs, readable};
use crate::{Fragments, Reads, Result};
use beam_wire::Version;
use beam_wire::message::log::LogIdentity;
use beam_wire::message::view::{LastWrite, ViewLastWrite};
use beam_wire::settings::{Inference, RESERVED};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// Callers with other rights have other schemas. The newest one is kept whatever its size.
const SCHEMAS_MAX: usize = 16;
const BYTES_MAX: usize = 128 << 20;
/// An api node may outlive its database, and the next one has the same versions again. So it asks again after this time.
const AGE_MAX: Duration = Duration::from_secs(10);

type Key = (Inference, Graphs);

/// The schemas that a node has read lately, newest first. Clones share them.
#[derive(Clone, Default)]
pub struct Schemas(Arc<Mutex<VecDeque<Cached>>>);

#[derive(Clone)]
struct Cached {
    key: Key,
    log: Option<LogIdentity>,
    /// A version that has this schema, and when that was found.
    at: Version,
    checked: Instant,
    /// The hashes of the access paths that it depends on.
    paths: Arc<[u64]>,
    schema: Arc<Schema>,
}

/// The schema of a query. It becomes a part of the read set.
pub async fn schema_of(cx: Cx<'_>) -> Result<Arc<Schema>> {
    let limits = &cx.options.limits;
    let key = (limits.inference.unwrap_or_default(), readable(vec![RESERVED.default, RESERVED.union], &limits.rights));
    let schema = if let Some((schemas, at)) = cx.options.schemas.as_ref().zip(cx.options.version) {
        let holds = |cached: &Cached| cached.at.epoch == at.epoch && cx.data.is_same_at(cached.at.index, &cached.paths);
        match schemas.find(&key, holds) {
            Some(cached) => cached.schema,
            None => schemas.read(cx, key, None, at).await?,
        }
    } else if let Some(views) = cx.data.fragments() {
        at_api_node(cx, key, views).await?
    } else {
        Arc::new(read::schema(cx, key.0, &key.1).await?)
    };
    cx.reads.iter().for_each(|reads| lock(reads).extend(&schema.reads));
    Ok(schema)
}

/// Another version costs one small call, unless its schema differs.
async fn at_api_node(cx: Cx<'_>, key: Key, views: &dyn Fragments) -> Result<Arc<Schema>> {
    let (schemas, at) = views.schemas();
    let now = cx.options.env.now();
    if let Some(cached) = schemas.find(&key, |cached| cached.at == at && now - cached.checked < AGE_MAX) {
        return Ok(cached.schema);
    }
    let newest = schemas.find(&key, |cached| cached.at.epoch == at.epoch);
    let paths = newest.as_ref().map_or_else(Vec::new, |cached| cached.paths.to_vec());
    let LastWrite { log, index, judged } = views.last_write(ViewLastWrite { at, paths }).await?;
    // Both versions must lie in a stretch of the log without a write of these paths.
    let holds =
        |cached: &Cached| cached.log == log && [cached.at, at].iter().all(|own| (index..=judged).contains(&own.index));
    match newest.filter(holds) {
        Some(cached) => Ok(schemas.add(Cached { at, checked: now, ..cached })),
        None => schemas.read(cx, key, log, at).await,
    }
}

impl Schemas {
    fn find(&self, key: &Key, is_wanted: impl Fn(&Cached) -> bool) -> Option<Cached> {
        lock(&self.0).iter().find(|cached| cached.key == *key && is_wanted(cached)).cloned()
    }

    async fn read(&self, cx: Cx<'_>, key: Key, log: Option<LogIdentity>, at: Version) -> Result<Arc<Schema>> {
        let schema = Arc::new(read::schema(cx, key.0, &key.1).await?);
        let mut reads = Reads::default();
        reads.extend(&schema.reads);
        Ok(self.add(Cached { key, log, at, checked: cx.options.env.now(), paths: reads.hashes().into(), schema }))
    }

    fn add(&self, cached: Cached) -> Arc<Schema> {
        let schema = cached.schema.clone();
        let mut all = lock(&self.0);
        all.retain(|own| !Arc::ptr_eq(&own.schema, &schema));
        all.push_front(cached);
        all.truncate(SCHEMAS_MAX);
        while all.len() > 1 && all.iter().map(|own| own.schema.bytes).sum::<usize>() > BYTES_MAX {
            all.pop_back();
        }
        schema
    }
}
