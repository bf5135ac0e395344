//! Rows as columns of ids, and streams of them.

use super::Result;
use super::bits::Bits;
use super::ids::{Id, UNBOUND};
use async_fn_stream::try_fn_stream;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::ops::Range;

/// The number of a variable.
pub type Var = usize;

/// Not a term, but how often the row occurs; unbound means once. Rows have it only if their consumer asks for it.
pub const WEIGHT: Var = 0;
/// Not a term, but the number of the key of a piece.
pub const KEY: Var = 1;

/// The size to which batches grow. Tests cross it with few facts.
pub const BATCH_ROWS: usize = if cfg!(test) { 16 } else { 16_384 };

/// Batches, none of them empty.
pub type Rows<'a> = BoxStream<'a, Result<Batch>>;

/// Rows. A variable without a column is unbound in all of them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Batch {
    pub len: usize,
    pub columns: Vec<(Var, Vec<Id>)>,
}

impl Batch {
    /// Rows that bind nothing.
    pub fn of(len: usize) -> Batch {
        Batch { len, columns: Vec::new() }
    }

    /// Whether joining it changes nothing.
    pub fn is_unit(&self) -> bool {
        self.len == 1 && self.columns.is_empty()
    }

    #[inline]
    pub fn get(&self, var: Var) -> Option<&[Id]> {
        self.columns.iter().find(|(own, _)| *own == var).map(|(_, column)| &column[..])
    }

    pub fn column(&self, var: Var) -> Cow<'_, [Id]> {
        self.get(var).map_or_else(|| vec![UNBOUND; self.len].into(), Cow::Borrowed)
    }

    #[inline]
    pub fn cell(&self, var: Var, row: usize) -> Id {
        self.get(var).map_or(UNBOUND, |column| column[row])
    }

    /// How often each row occurs.
    pub fn weights(&self) -> Vec<u32> {
        self.column(WEIGHT).iter().map(|weight| if *weight == UNBOUND { 1 } else { *weight }).collect()
    }

    /// Adds a column that it does not have.
    pub fn with(mut self, var: Var, column: Vec<Id>) -> Batch {
        debug_assert!(column.len() == self.len && self.get(var).is_none());
        self.columns.push((var, column));
        self
    }

    /// Binds a variable, and drops the rows in which it has another value already.
    pub fn bind(mut self, var: Var, values: Vec<Id>) -> Batch {
        let Some((_, column)) = self.columns.iter_mut().find(|(own, _)| *own == var) else {
            return self.with(var, values);
        };
        let agrees = |(old, new): (&mut Id, Id)| {
            let agrees = *old == new || *old == UNBOUND || new == UNBOUND;
            *old = new.min(*old);
            agrees
        };
        let kept: Vec<bool> = column.iter_mut().zip(values).map(agrees).collect();
        self.filter(|row| kept[row])
    }

    /// The variables that have a column.
    pub fn vars(&self) -> Bits {
        self.columns.iter().map(|(var, _)| *var).collect()
    }

    pub fn keep(mut self, vars: &Bits) -> Batch {
        self.columns.retain(|(var, _)| vars.contains(*var));
        self
    }

    pub fn bytes(&self) -> usize {
        self.len * self.columns.len() * size_of::<Id>()
    }

    /// Some rows, in any order, and any number of times.
    pub fn gather(&self, rows: &[u32]) -> Batch {
        self.gather_only(rows, &self.vars())
    }

    pub fn gather_only(&self, rows: &[u32], vars: &Bits) -> Batch {
        let columns = self.columns.iter().filter(|(var, _)| vars.contains(*var));
        let columns = columns.map(|(var, column)| (*var, rows.iter().map(|row| column[*row as usize]).collect()));
        Batch { len: rows.len(), columns: columns.collect() }
    }

    pub fn rows_where(&self, mut is_wanted: impl FnMut(usize) -> bool) -> Vec<u32> {
        // Without a branch, which would often be mispredicted.
        let (mut rows, mut count) = (vec![0; self.len], 0);
        for row in 0..self.len {
            rows[count] = row as u32;
            count += usize::from(is_wanted(row));
        }
        rows.truncate(count);
        rows
    }

    pub fn filter(self, is_kept: impl FnMut(usize) -> bool) -> Batch {
        let kept = self.rows_where(is_kept);
        if kept.len() == self.len { self } else { self.gather(&kept) }
    }

    pub fn slice(&self, rows: Range<usize>) -> Batch {
        let columns = self.columns.iter().map(|(var, column)| (*var, column[rows.clone()].to_vec()));
        Batch { len: rows.len(), columns: columns.collect() }
    }

    pub fn append(&mut self, other: Batch) {
        if self.len == 0 {
            return *self = other;
        }
        for (var, column) in other.columns {
            match self.columns.iter_mut().find(|(own, _)| *own == var) {
                Some((_, own)) => own.extend(column),
                None => self.columns.push((var, [vec![UNBOUND; self.len], column].concat())),
            }
        }
        self.len += other.len;
        self.columns.iter_mut().for_each(|(_, column)| column.resize(self.len, UNBOUND));
    }

    /// Parts in which each of these variables is bound in all rows, or has no column.
    pub fn split(self, vars: &Bits) -> Vec<Batch> {
        let (mut parts, mut mixed) = (Vec::new(), vec![self]);
        while let Some(batch) = mixed.pop() {
            match batch.columns.iter().find(|(var, column)| vars.contains(*var) && column.contains(&UNBOUND)) {
                Some((var, column)) => {
                    let unbound = batch.rows_where(|row| column[row] == UNBOUND);
                    mixed.push(batch.gather_only(&unbound, &batch.vars().without(*var)));
                    mixed.push(batch.gather(&batch.rows_where(|row| column[row] != UNBOUND)));
                }
                None if batch.len > 0 => parts.push(batch),
                None => {}
            }
        }
        parts
    }

    /// Its rows, in batches of the usual size at most.
    pub fn into_rows<'a>(self) -> Rows<'a> {
        if (1..=BATCH_ROWS).contains(&self.len) {
            return stream::iter([Ok(self)]).boxed();
        }
        let starts = (0..self.len).step_by(BATCH_ROWS);
        stream::iter(starts.map(move |start| Ok(self.slice(start..self.len.min(start + BATCH_ROWS))))).boxed()
    }
}

/// Unites small batches, and drops empty ones. The first has `least` rows and later ones more, so that first rows come soon.
pub fn coalesce(mut rows: Rows<'_>, mut least: usize) -> Rows<'_> {
    Box::pin(try_fn_stream(move |out| async move {
        let mut united = Batch::default();
        while let Some(batch) = rows.try_next().await? {
            united.append(batch);
            if united.len >= least.clamp(1, BATCH_ROWS / 2) {
                least = 4 * united.len;
                out.emit(std::mem::take(&mut united)).await;
            }
        }
        if united.len > 0 {
            out.emit(united).await;
        }
        Ok(())
    }))
}

/// The rows of a stream that must be awaited first.
pub fn later<'a>(rows: impl Future<Output = Result<Rows<'a>>> + Send + 'a) -> Rows<'a> {
    futures::TryFutureExt::try_flatten_stream(rows).boxed()
}
