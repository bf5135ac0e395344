//! Hash tables over columns.

use super::batch::{BATCH_ROWS, Batch};
use super::bits::Bits;
use super::ids::UNBOUND;
use foldhash::HashMap;

/// The number of a key that is not in a set.
pub const ABSENT: u32 = u32::MAX;

/// Numbers the distinct values of some variables, in the order of their first rows.
///
/// The first level numbers pairs of the first two columns, and each further one pairs of that number and the next column. So each
/// loop reads two arrays, and each key is one word.
pub struct KeySet {
    vars: Bits,
    levels: Vec<HashMap<u64, u32>>,
}

impl KeySet {
    pub fn new(vars: &Bits) -> KeySet {
        KeySet { vars: vars.clone(), levels: vec![HashMap::default(); vars.iter().count().max(2) - 1] }
    }

    pub fn len(&self) -> usize {
        self.levels.last().map_or(0, HashMap::len)
    }

    pub fn bytes(&self) -> usize {
        self.levels.iter().map(|level| 20 * level.capacity()).sum()
    }

    /// Returns the number of each row's key, and the rows that have added a key.
    pub fn insert(&mut self, batch: &Batch) -> (Vec<u32>, Vec<u32>) {
        let mut next = self.len() as u32;
        let numbers = number(&self.vars, batch, &mut self.levels, |level, key| {
            let next = level.len() as u32;
            *level.entry(key).or_insert(next)
        });
        let added = batch.rows_where(|row| {
            let is_new = numbers[row] == next;
            next += u32::from(is_new);
            is_new
        });
        (numbers, added)
    }

    /// Inserts rows, and returns the keys that were not there.
    pub fn unseen(&mut self, batch: &Batch) -> Batch {
        let (_, added) = self.insert(batch);
        batch.gather_only(&added, &self.vars)
    }

    pub fn find(&self, batch: &Batch) -> Vec<u32> {
        number(&self.vars, batch, &self.levels, |level, key| level.get(&key).copied().unwrap_or(ABSENT))
    }
}

fn number<L>(
    vars: &Bits,
    batch: &Batch,
    levels: impl IntoIterator<Item = L>,
    mut number_of: impl FnMut(&mut L, u64) -> u32,
) -> Vec<u32> {
    let mut vars = vars.iter();
    let mut next_column = || vars.next().map_or_else(|| vec![UNBOUND; batch.len].into(), |var| batch.column(var));
    let mut numbers = next_column().into_owned();
    for mut level in levels {
        // Columns of a scan have long runs.
        let mut last = None;
        for (number, id) in numbers.iter_mut().zip(next_column().iter()) {
            let key = u64::from(*number) << 32 | u64::from(*id);
            *number = match last {
                Some((same, found)) if same == key => found,
                _ => last.insert((key, number_of(&mut level, key))).1,
            };
        }
    }
    numbers
}

/// Rows by the values of some variables, which all of them bind.
pub struct Table {
    pub rows: Batch,
    keys: KeySet,
    /// The rows of key `k` are `order[starts[k]..starts[k + 1]]`.
    starts: Vec<u32>,
    order: Vec<u32>,
}

impl Table {
    /// What a row takes beside its columns, at most.
    pub const ROW_BYTES: usize = 48;

    pub fn new(rows: Batch, on: &Bits) -> Table {
        let mut keys = KeySet::new(on);
        keys.levels.iter_mut().for_each(|level| level.reserve(rows.len));
        let (numbers, _) = keys.insert(&rows);
        let (mut starts, mut order) = (vec![0; keys.len() + 1], vec![0; rows.len]);
        numbers.iter().for_each(|key| starts[*key as usize] += 1);
        (1..starts.len()).for_each(|key| starts[key] += starts[key - 1]);
        for (row, key) in numbers.iter().enumerate().rev() {
            starts[*key as usize] -= 1;
            order[starts[*key as usize] as usize] = row as u32;
        }
        Table { rows, keys, starts, order }
    }

    pub fn on(&self) -> &Bits {
        &self.keys.vars
    }

    /// The distinct keys, by their numbers.
    pub fn keys(&self) -> Batch {
        let firsts: Vec<u32> = (0..self.keys.len()).map(|key| self.rows_of(key)[0]).collect();
        self.rows.gather_only(&firsts, self.on())
    }

    #[inline]
    pub fn rows_of(&self, key: usize) -> &[u32] {
        &self.order[self.starts[key] as usize..self.starts[key + 1] as usize]
    }

    /// Each row of `other` with each own row of the same key.
    pub fn join<'a>(&'a self, other: &'a Batch, needed: &Bits) -> impl Iterator<Item = Batch> + Send + use<'a> {
        self.expand(other, self.keys.find(other), needed)
    }

    /// As [`Table::join`], if the number of each row's key is known.
    pub fn expand<'a>(
        &'a self,
        other: &'a Batch,
        keys: Vec<u32>,
        needed: &Bits,
    ) -> impl Iterator<Item = Batch> + Send + use<'a> {
        let (needed, own_needed) = (needed.clone(), needed - &other.vars());
        let (mut row, mut taken) = (0, 0);
        std::iter::from_fn(move || {
            let (mut theirs, mut own) = (Vec::with_capacity(keys.len() - row), Vec::with_capacity(keys.len() - row));
            while row < keys.len() && own.len() < BATCH_ROWS {
                let matches = if keys[row] == ABSENT { &[] } else { self.rows_of(keys[row] as usize) };
                for found in matches[taken..].iter().take(BATCH_ROWS - own.len()) {
                    theirs.push(row as u32);
                    own.push(*found);
                    taken += 1;
                }
                if taken == matches.len() {
                    (row, taken) = (row + 1, 0);
                }
            }
            (!own.is_empty()).then(|| {
                let mut joined = other.gather_only(&theirs, &needed);
                joined.columns.extend(self.rows.gather_only(&own, &own_needed).columns);
                joined
            })
        })
    }
}
