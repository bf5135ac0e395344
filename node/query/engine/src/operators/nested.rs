//! Steps that run a pattern of their own: left outer join (OPTIONAL), lateral join, semi, anti and
//! mark join (EXISTS, NOT EXISTS, MINUS).
//!
//! The inner pattern runs once for each batch, with the distinct keys of the batch as its input
//! bindings. For `?s :age ?a OPTIONAL { ?s :mail ?m }`, each distinct ?s gets a number, and each
//! match carries it back; the rows whose number never came back follow at the end. The step holds
//! the batch as a hash table, and a flag for each key. If the pattern is volatile, each row is a
//! key.

use super::gather::is_gathered;
use crate::Result;
use crate::algebra::rewrite::Optimization;
use crate::context::Cx;
use crate::context::table::Table;
use crate::limits::memory::Held;
use crate::plan::{Join, JoinStep, Mode};
use crate::rows::batch::{Batch, Rows, UNDECIDED, Var, WEIGHT};
use crate::rows::bits::Bits;
use async_fn_stream::try_fn_stream;
use futures::TryStreamExt;
use oxrdf::Literal;

/// Joins a stream with a table. Rows of the stream may leave variables of its key unbound.
pub fn join_with<'a>(cx: Cx<'a>, mut rows: Rows<'a>, table: Table, needed: Bits) -> Rows<'a> {
    if table.rows.is_unit() {
        return rows;
    }
    Box::pin(try_fn_stream(move |out| async move {
        while let Some(batch) = rows.try_next().await? {
            for part in batch.split(table.on()) {
                let on = table.on() & &part.vars();
                let by_fewer = (on != *table.on()).then(|| Table::new(cx, table.rows.clone(), &on));
                cx.work(part.len / 4 + by_fewer.as_ref().map_or(0, |table| table.rows.len)).await;
                for joined in by_fewer.as_ref().unwrap_or(&table).join(cx, &part, &needed) {
                    out.emit(joined).await;
                }
            }
        }
        Ok(())
    }))
}

/// Runs a pattern once for all keys of a batch.
pub fn correlate<'a>(
    cx: Cx<'a>,
    batch: Batch,
    on: &Bits,
    pattern: &'a Join,
    tag: Var,
    mode: Mode,
    needed: Bits,
) -> Rows<'a> {
    let table = if pattern.is_volatile {
        let numbers = (0..batch.len as u32).collect();
        Table::new(cx, batch.with(tag, numbers), &on.with(tag))
    } else {
        Table::new(cx, batch, on)
    };
    let keys = table.keys().keep(on);
    Box::pin(try_fn_stream(move |out| async move {
        let mut held = cx.resources.memory.hold("the rows between its steps");
        if is_gathered(cx, table.rows.len) {
            held.resize(table.rows.len * Table::ROW_BYTES)?;
        }
        let joins = mode.joins();
        let mut matched = vec![false; keys.len];
        let mut missing = keys.len;
        let mut added =
            if joins { &(&needed & &pattern.mentions) - table.on() } else { Bits::default() };
        if cx.optimizes(Optimization::Weights) && (!joins || needed.contains(WEIGHT)) {
            added.insert(WEIGHT);
        }
        let mut rows = pattern.run(
            cx,
            keys.with(tag, (0..missing as u32).collect()),
            &added.with(tag).with(UNDECIDED),
        );
        let mut undecided = vec![false; missing];
        let mut waiting = cx.resources.shortcuts.hold("the rows between its steps");
        if cx.setup.site.lacks_terms() && pattern.steps.iter().any(JoinStep::is_expression) {
            rows = of_decided_keys(rows, tag, &mut undecided, &mut waiting).await?.into_rows(cx);
        }
        while (joins || missing > 0)
            && let Some(batch) = rows.try_next().await?
        {
            let keys = batch.column(tag).into_owned();
            missing -= keys
                .iter()
                .filter(|key| !std::mem::replace(&mut matched[**key as usize], true))
                .count();
            if joins {
                for joined in table.expand(cx, &batch, &keys, &needed) {
                    out.emit(joined).await;
                }
            }
        }
        let [exists, undecided] = [matched, undecided].map(|of_keys| {
            let mut of_rows = vec![false; table.rows.len];
            for key in (0..of_keys.len()).filter(|key| of_keys[*key]) {
                table.rows_of(key).iter().for_each(|row| of_rows[*row as usize] = true);
            }
            of_rows
        });
        let input = if undecided.contains(&true) {
            table.rows.undecided(|row| undecided[row])
        } else {
            table.rows
        };
        let rest = match mode {
            Mode::Optional => input.filter(|row| !exists[row]),
            Mode::Lateral => return Ok(()),
            Mode::Exists(wanted) => input.filter(|row| exists[row] == wanted || undecided[row]),
            Mode::BindExists(var) => {
                let ids = [cx.ids.add(Literal::from(false))?, cx.ids.add(Literal::from(true))?];
                input.with(var, exists.into_iter().map(|exists| ids[usize::from(exists)]).collect())
            }
        };
        out.emit(rest.keep(&needed)).await;
        Ok(())
    }))
}

/// In a fragment, a key with an undecided match gets none of its matches. It is marked, and the api
/// node runs the step for its rows. If the matches are too many to wait in memory, all keys are
/// left to the api node.
async fn of_decided_keys(
    mut rows: Rows<'_>,
    tag: Var,
    undecided: &mut [bool],
    held: &mut Held,
) -> Result<Batch> {
    let mut matches = Batch::default();
    while let Some(batch) = rows.try_next().await? {
        let [decided, others] = batch.by_decision();
        others.column(tag).iter().for_each(|key| undecided[*key as usize] = true);
        if !held.memory().can_spare(decided.bytes()) {
            undecided.fill(true);
            return Ok(Batch::default());
        }
        matches.append(decided);
        held.resize(matches.bytes())?;
    }
    let keys = matches.column(tag).into_owned();
    Ok(matches.filter(|row| !undecided[keys[row] as usize]))
}

/// Runs some steps of a long join on the columns that they mention. The other columns wait, and
/// rejoin the rows by their numbers.
pub fn part<'a>(cx: Cx<'a>, batch: Batch, join: &'a Join, tag: Var, needed: Bits) -> Rows<'a> {
    Box::pin(try_fn_stream(move |out| async move {
        let len = batch.len;
        let (own, waiting): (Vec<_>, _) =
            batch.columns.into_iter().partition(|(var, _)| join.mentions.contains(*var));
        let mut waiting = Batch { columns: waiting, ..Batch::of(len) }.keep(&needed);
        let bindings = Batch { columns: own, is_sole: batch.is_sole, len }
            .with(tag, (0..len as u32).collect());
        let mut rows = join.run(cx, bindings, &(&needed & &join.mentions).with(tag));
        let mut next = rows.try_next().await?;
        while let Some(batch) = next {
            next = rows.try_next().await?;
            let numbers = batch.column(tag);
            // Most parts return each row once, and then nothing has to be copied.
            let is_same = next.is_none() && numbers.iter().copied().eq(0..len as u32);
            let others =
                if is_same { std::mem::take(&mut waiting) } else { waiting.gather(&numbers) };
            cx.work(others.columns.len()).await;
            out.emit(batch.keep(&needed).beside(others)).await;
        }
        Ok(())
    }))
}
