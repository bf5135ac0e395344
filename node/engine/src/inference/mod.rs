//! Inference by rewriting: RDFS and a part of OWL 2 RL. Nothing is stored.
//!
//! A query [reads](read) the axioms in all graphs that its caller may read, at its own version. They form a [`schema`]. The compiler has
//! each triple pattern [expanded](expand) into the ways in which it can follow from stated facts, and one of the [`operators`] returns
//! each of its matches once. [`mod@check`] lists what all this leaves out.

mod check;
mod expand;
mod operators;
mod read;
mod schema;
mod vocabulary;

pub use check::check;
pub use expand::{End, Expander, Goal};
pub use operators::{AnyOf, Implies};
pub use schema::Schema;

use crate::context::{Cx, lock};
use crate::dataset::{Graphs, readable};
use crate::{Reads, Result};
use beam_wire::Version;
use beam_wire::settings::{Inference, RESERVED};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// Callers with other rights have other schemas. The newest one is kept whatever its size.
const SCHEMAS_MAX: usize = 16;
const BYTES_MAX: usize = 128 << 20;
/// An api node may outlive its database, and the next one has the same versions again.
const AGE_MAX: Duration = Duration::from_secs(10);

/// The schemas that a node has read lately, newest first. Clones share them.
#[derive(Clone, Default)]
pub struct Schemas(Arc<Mutex<VecDeque<Cached>>>);

struct Cached {
    key: (Inference, Graphs),
    at: Version,
    read_at: Instant,
    /// The hashes of the access paths that it depends on.
    paths: Vec<u64>,
    schema: Arc<Schema>,
}

/// The schema of a query. It becomes a part of the read set.
pub async fn schema_of(cx: Cx<'_>) -> Result<Arc<Schema>> {
    let limits = &cx.options.limits;
    let key = (limits.inference.unwrap_or_default(), readable(vec![RESERVED.default, RESERVED.union], &limits.rights));
    let cache = cx.options.schemas.as_ref().zip(cx.options.version);
    let schema = match cache.and_then(|(schemas, at)| schemas.get(cx, &key, at)) {
        Some(schema) => schema,
        None => {
            let schema = Arc::new(read::schema(cx, key.0, &key.1).await?);
            if let Some((schemas, at)) = cache {
                let mut reads = Reads::default();
                reads.extend(&schema.reads);
                schemas.add(Cached {
                    key,
                    at,
                    read_at: cx.options.env.now(),
                    paths: reads.hashes(),
                    schema: schema.clone(),
                });
            }
            schema
        }
    };
    cx.reads.iter().for_each(|reads| lock(reads).extend(&schema.reads));
    Ok(schema)
}

impl Schemas {
    fn get(&self, cx: Cx<'_>, key: &(Inference, Graphs), at: Version) -> Option<Arc<Schema>> {
        let holds = |cached: &&Cached| match cx.site.is_local() {
            true => cached.at.epoch == at.epoch && cx.data.is_same_at(cached.at.index, &cached.paths),
            false => cached.at == at && cx.options.env.now() - cached.read_at < AGE_MAX,
        };
        lock(&self.0).iter().filter(|cached| cached.key == *key).find(holds).map(|cached| cached.schema.clone())
    }

    fn add(&self, cached: Cached) {
        let mut all = lock(&self.0);
        all.truncate(SCHEMAS_MAX - 1);
        while all.iter().chain([&cached]).map(|own| own.schema.bytes).sum::<usize>() > BYTES_MAX
            && all.pop_back().is_some()
        {}
        all.push_front(cached);
    }
}
