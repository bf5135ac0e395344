//! Hash join. All rows of a pattern, a star or a sub-select are read once into a table, which each
//! later batch probes.
//!
//! In `?s :city ?c . ?c :label ?l` with a million people in a hundred cities, the hundred labels
//! are read once, and not for each batch. It is chosen when reading by keys has [cost as
//! much](TableState::pays) as the table would. The table stays in memory until the query ends. It
//! never spills: if it grows beyond what the query can spare, it is dropped, and keys are read
//! instead.

use crate::Result;
use crate::context::Cx;
use crate::context::join_cache::{HashTable, TableKey, TableState};
use crate::context::table::Table;
use crate::limits::lock;
use crate::rows::batch::{Batch, Rows};
use crate::rows::bits::Bits;
use crate::rows::ids::Id;
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;
use std::sync::Arc;

impl HashTable {
    /// The table with a key. If there is none yet, it is built from `rows`. None if it
    /// `is_optional` and too large.
    pub async fn get<'a>(
        cx: Cx<'a>,
        key: &TableKey,
        is_optional: bool,
        rows: impl FnOnce() -> Result<Rows<'a>>,
    ) -> Result<Option<Arc<HashTable>>> {
        let place = lock(&cx.state.kept.tables).entry(key.clone()).or_default().clone();
        let known = lock(&place).clone();
        let building = cx
            .for_all_tasks(async { Ok(build(cx, key, rows()?, is_optional).await?.map(Arc::new)) });
        let table = match known {
            Some(table) => table,
            // The other threads wait, instead of building the same table.
            None if cx.may_have_other_threads() => match &mut *lock(&place) {
                Some(table) => table.clone(),
                none => none.insert(cx.without_pauses(building)?).clone(),
            },
            None => {
                let built = building.await?;
                lock(&place).get_or_insert(built).clone()
            }
        };
        cx.experience().set_table_state(
            key,
            if table.is_some() { TableState::Built } else { TableState::Unavailable },
        );
        Ok(table)
    }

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

async fn build(
    cx: Cx<'_>,
    key: &TableKey,
    mut rows: Rows<'_>,
    is_optional: bool,
) -> Result<Option<HashTable>> {
    let mut all = Batch::default();
    let memory = if is_optional { &cx.resources.shortcuts } else { &cx.resources.memory };
    let mut held = memory.hold("the rows of a sub-select");
    while let Some(batch) = rows.try_next().await? {
        if is_optional && !memory.can_spare(batch.bytes() + batch.len * Table::ROW_BYTES) {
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
        Table::new(cx, part, &on)
    };
    Ok(Some(HashTable { tables: all.split(&key.on).into_iter().map(table).collect(), _held: held }))
}
