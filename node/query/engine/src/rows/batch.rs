//! Rows as columns of ids, and streams of them.

use super::bits::Bits;
use super::ids::{Id, UNBOUND};
use crate::Result;
use futures::stream::{self, BoxStream, StreamExt};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::ops::Range;

/// The number of a variable.
pub type Var = usize;

/// Not a term, but how often the row occurs; unbound means once. Rows have it only if their
/// consumer asks for it.
pub const WEIGHT: Var = 0;
/// Not a term, but the number of the key of a fragment or of a semi-join.
pub const KEY: Var = 1;
/// Not a term. It is bound in the rows of a fragment about which the view cannot decide, because it
/// lacks a term.
pub const UNDECIDED: Var = 2;

/// So many columns are searched one by one.
const FEW_COLUMNS: usize = 8;

/// A stream of batches.
pub type Rows<'a> = BoxStream<'a, Result<Batch>>;

/// Rows. A variable without a column is unbound in all of them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Batch {
    pub len: usize,
    /// In the order of their variables.
    pub columns: Vec<(Var, Vec<Id>)>,
    /// Whether this batch has one row and is the only input of its operator in this query.
    pub is_sole: bool,
}

impl Batch {
    /// Rows that bind nothing.
    pub fn of(len: usize) -> Batch {
        Batch { len, columns: Vec::new(), is_sole: false }
    }

    /// The row with which a query begins.
    pub fn start() -> Batch {
        Batch { is_sole: true, ..Batch::of(1) }
    }

    /// Rows with these columns, which may have any order.
    pub fn of_columns(len: usize, mut columns: Vec<(Var, Vec<Id>)>) -> Batch {
        columns.sort_unstable_by_key(|(var, _)| *var);
        Batch { columns, ..Batch::of(len) }
    }

    /// Whether each column has a cell for each row, and their variables ascend. All operators rely
    /// on both.
    pub fn is_well_formed(&self) -> bool {
        self.columns.iter().all(|(_, column)| column.len() == self.len)
            && self.columns.is_sorted_by(|a, b| a.0 < b.0)
    }

    /// Whether joining it changes nothing.
    pub fn is_unit(&self) -> bool {
        self.len == 1 && self.columns.is_empty()
    }

    /// Whether it is the row with which a query begins, also if its operator is in a sub-select.
    pub fn is_start(&self) -> bool {
        self.is_sole && self.is_unit()
    }

    #[inline]
    pub fn get(&self, var: Var) -> Option<&[Id]> {
        if self.columns.len() <= FEW_COLUMNS {
            return self.columns.iter().find(|(own, _)| *own == var).map(|(_, column)| &column[..]);
        }
        self.position(var).ok().map(|position| &self.columns[position].1[..])
    }

    /// Where the column of a variable is, or where it belongs.
    fn position(&self, var: Var) -> std::result::Result<usize, usize> {
        self.columns.binary_search_by_key(&var, |(own, _)| *own)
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
        self.column(WEIGHT)
            .iter()
            .map(|weight| if *weight == UNBOUND { 1 } else { *weight })
            .collect()
    }

    /// Gives rows their counts as weights. A row comes again in further batches if its count is too
    /// large for one, and never if it is 0.
    pub fn weighted(mut self, mut counts: Vec<u64>) -> impl Iterator<Item = Batch> + Send {
        self.columns.retain(|(var, _)| *var != WEIGHT);
        std::iter::from_fn(move || {
            let rows = self.rows_where(|row| counts[row] > 0);
            let take = |row: &u32| {
                let weight = counts[*row as usize].min(u64::from(UNBOUND) - 1);
                counts[*row as usize] -= weight;
                weight as Id
            };
            (!rows.is_empty())
                .then(|| self.gather(&rows).with(WEIGHT, rows.iter().map(take).collect()))
        })
    }

    /// Each row counts so many times as often.
    pub fn times(self, factors: Vec<u32>) -> impl Iterator<Item = Batch> + Send {
        let counts = self
            .weights()
            .into_iter()
            .zip(factors)
            .map(|(weight, factor)| u64::from(weight) * u64::from(factor))
            .collect();
        self.weighted(counts)
    }

    /// Equal neighbours become one row with their number as its weight, if that leaves at most half
    /// of the rows. It has no weights.
    pub fn without_runs(self) -> Batch {
        let mut differs = vec![false; self.len];
        for (_, column) in &self.columns {
            differs
                .iter_mut()
                .skip(1)
                .zip(column.windows(2))
                .for_each(|(differs, pair)| *differs |= pair[0] != pair[1]);
        }
        if 2 * differs.iter().filter(|differs| **differs).count() >= self.len {
            return self;
        }
        let starts = self.rows_where(|row| row == 0 || differs[row]);
        let ends = starts[1..].iter().copied().chain([self.len as u32]);
        self.gather(&starts)
            .with(WEIGHT, ends.zip(&starts).map(|(end, start)| end - start).collect())
    }

    pub fn is_undecided(&self, row: usize) -> bool {
        self.cell(UNDECIDED, row) != UNBOUND
    }

    /// Marks further rows as [`UNDECIDED`].
    pub fn undecided(self, is_marked: impl Fn(usize) -> bool) -> Batch {
        let marks =
            Vec::from_iter((0..self.len).map(|row| if is_marked(row) { 0 } else { UNBOUND }));
        if marks.contains(&0) { self.bind(UNDECIDED, marks) } else { self }
    }

    /// The decided rows, and the undecided ones.
    pub fn by_decision(self) -> [Batch; 2] {
        let Some(marks) = self.get(UNDECIDED) else { return [self, Batch::default()] };
        let decided = self.gather_only(
            &self.rows_where(|row| marks[row] == UNBOUND),
            &self.vars().without(UNDECIDED),
        );
        [decided, self.gather(&self.rows_where(|row| marks[row] != UNBOUND))]
    }

    /// Adds a column that it does not have.
    pub fn with(mut self, var: Var, column: Vec<Id>) -> Batch {
        debug_assert!(column.len() == self.len && self.get(var).is_none());
        let (Ok(position) | Err(position)) = self.position(var);
        self.columns.insert(position, (var, column));
        self
    }

    /// Adds the columns of as many rows, which bind other variables.
    pub fn beside(mut self, other: Batch) -> Batch {
        assert_eq!(self.len, other.len);
        self.columns.extend(other.columns);
        self.columns.sort_by_key(|(var, _)| *var);
        self
    }

    /// Binds a variable, and drops the rows in which it has another value already.
    pub fn bind(mut self, var: Var, values: Vec<Id>) -> Batch {
        let Ok(position) = self.position(var) else { return self.with(var, values) };
        let (_, column) = &mut self.columns[position];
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
        self.len * self.columns.len() * size_of::<Id>() + size_of_val(&*self.columns)
    }

    /// Some rows, in any order, and any number of times.
    pub fn gather(&self, rows: &[u32]) -> Batch {
        self.gather_only(rows, &self.vars())
    }

    pub fn gather_only(&self, rows: &[u32], vars: &Bits) -> Batch {
        let gathered =
            |var: Var, column: &[Id]| (var, rows.iter().map(|row| column[*row as usize]).collect());
        let columns = if self.columns.len() <= FEW_COLUMNS || vars.iter().nth(FEW_COLUMNS).is_some()
        {
            let wanted = self.columns.iter().filter(|(var, _)| vars.contains(*var));
            wanted.map(|(var, column)| gathered(*var, column)).collect()
        } else {
            vars.iter().filter_map(|var| Some(gathered(var, self.get(var)?))).collect()
        };
        Batch { columns, ..Batch::of(rows.len()) }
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
        let columns =
            self.columns.iter().map(|(var, column)| (*var, column[rows.clone()].to_vec()));
        Batch { columns: columns.collect(), ..Batch::of(rows.len()) }
    }

    /// Copies of its rows, so many at a time.
    pub fn chunks(&self, rows: usize) -> impl Iterator<Item = Batch> + Send {
        (0..self.len).step_by(rows).map(move |start| self.slice(start..self.len.min(start + rows)))
    }

    pub fn append(&mut self, other: Batch) {
        if self.len == 0 {
            return *self = other;
        }
        for (var, column) in other.columns {
            match self.position(var) {
                Ok(position) => self.columns[position].1.extend(column),
                Err(position) => {
                    self.columns.insert(position, (var, [vec![UNBOUND; self.len], column].concat()))
                }
            }
        }
        self.len += other.len;
        self.columns.iter_mut().for_each(|(_, column)| column.resize(self.len, UNBOUND));
    }

    /// Parts in which each of these variables is bound in all rows, or has no column.
    pub fn split(self, vars: &Bits) -> Vec<Batch> {
        let (mut parts, mut mixed) = (Vec::new(), vec![self]);
        while let Some(batch) = mixed.pop() {
            match batch
                .columns
                .iter()
                .find(|(var, column)| vars.contains(*var) && column.contains(&UNBOUND))
            {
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

    /// Returns the rows of the batch, in batches of this size at most.
    pub fn into_rows_of<'a>(self, rows: usize) -> Rows<'a> {
        if (1..=rows).contains(&self.len) {
            return stream::iter([Ok(self)]).boxed();
        }
        let starts = (0..self.len).step_by(rows);
        stream::iter(starts.map(move |start| Ok(self.slice(start..self.len.min(start + rows)))))
            .boxed()
    }
}

/// The rows of a stream that must be awaited first.
pub fn later<'a>(rows: impl Future<Output = Result<Rows<'a>>> + Send + 'a) -> Rows<'a> {
    futures::TryFutureExt::try_flatten_stream(rows).boxed()
}
