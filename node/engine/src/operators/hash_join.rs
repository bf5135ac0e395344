//! Hash joins: all rows of a pattern, kept for the batches that follow.
//!
//! How many batches will follow is not known. So keys are looked up until that has cost as much as the table would, which is at most
//! twice the cost of the better way.

use crate::Result;
use crate::batch::{Batch, Rows};
use crate::bits::Bits;
use crate::context::{Cx, lock};
use crate::ids::Id;
use crate::memory::Held;
use crate::table::Table;
use async_fn_stream::try_fn_stream;
use foldhash::HashMap;
use futures::TryStreamExt;
use std::sync::{Arc, Mutex};

/// The tables of a query.
#[derive(Default)]
pub struct Caches(Mutex<HashMap<Key, Entry>>);

#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Key {
    pub of: Of,
    /// The variables that are joined, and all that the table has.
    pub on: Bits,
    pub vars: Bits,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Of {
    Triple(usize),
    Subquery(usize),
    /// By its text.
    Star(String),
}

enum Entry {
    Spent(f64),
    TooLarge,
    Built(Arc<Cached>),
}

/// A table for each set of the joined variables that some rows bind.
pub struct Cached {
    tables: Vec<Table>,
    _held: Held,
}

/// The work of looking up one batch, and of building the table. None if there is no other way than the table.
pub type Costs = Option<[f64; 2]>;

impl Caches {
    pub fn clear(&self) {
        lock(&self.0).clear();
    }

    /// The table, if it is there or is now worth building from `rows`.
    pub async fn get<'a>(
        &self,
        cx: Cx<'a>,
        key: Key,
        costs: Costs,
        rows: impl FnOnce() -> Rows<'a>,
    ) -> Result<Option<Arc<Cached>>> {
        match (lock(&self.0).entry(key.clone()).or_insert(Entry::Spent(0.0)), costs) {
            (Entry::Built(cached), _) => return Ok(Some(cached.clone())),
            (Entry::TooLarge, _) => return Ok(None),
            (Entry::Spent(spent), Some([batch, table])) if *spent + batch < table => {
                *spent += batch;
                return Ok(None);
            }
            (Entry::Spent(_), _) => {}
        }
        let built = build(cx, &key, rows(), costs.is_some()).await?.map(Arc::new);
        lock(&self.0).insert(key, built.clone().map_or(Entry::TooLarge, Entry::Built));
        Ok(built)
    }
}

async fn build(cx: Cx<'_>, key: &Key, mut rows: Rows<'_>, is_optional: bool) -> Result<Option<Cached>> {
    let (mut all, mut held) = (Batch::default(), cx.memory.hold("the rows of a sub-select"));
    let bytes = |batch: &Batch| batch.bytes() + batch.len * Table::ROW_BYTES;
    while let Some(batch) = rows.try_next().await? {
        if is_optional && !cx.memory.can_spare(bytes(&batch)) {
            return Ok(None);
        }
        let batch = batch.keep(&key.vars);
        // Each new column is as long as all rows so far.
        let columns = (&all.vars() | &batch.vars()).iter().count();
        held.resize((all.len + batch.len) * (columns * size_of::<Id>() + Table::ROW_BYTES))?;
        all.append(batch);
    }
    let table = |part: Batch| {
        let on = &key.on & &part.vars();
        Table::new(part, &on)
    };
    Ok(Some(Cached { tables: all.split(&key.on).into_iter().map(table).collect(), _held: held }))
}

impl Cached {
    pub fn join<'a>(self: Arc<Self>, cx: Cx<'a>, batch: Batch, needed: Bits) -> Rows<'a> {
        Box::pin(try_fn_stream(move |out| async move {
            for table in &self.tables {
                for joined in table.join(cx, &batch, &needed) {
                    out.emit(joined).await;
                }
            }
            Ok(())
        }))
    }
}
