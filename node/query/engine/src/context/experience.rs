//! What a task has learnt from its rows so far, and decides by: the order of steps, the access to a
//! pattern, and the size of batches.
//!
//! A morsel begins with the experience of the task that has made it, and adds its own. That task
//! takes over what morsels have gained in their order, and at fixed points. So no decision depends
//! on which thread was faster.

use super::join_cache::{IndexKey, KeyCount, TableCosts, TableKey, TableState};
use crate::rows::bits::Bits;
use foldhash::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// Tells a join from all others, also from those of other plans that run in the same context.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct JoinId(u64);

impl JoinId {
    pub fn new() -> JoinId {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        JoinId(NEXT.fetch_add(1, Relaxed))
    }
}

/// What some steps are expected to return and to cost.
#[derive(Clone, Copy, Default)]
pub struct Cost {
    pub rows: f64,
    pub work: f64,
}

/// The next step, and the cost of all pending ones for one row.
pub type Choice = (usize, Cost);
/// The pending steps, the bound variables and the magnitude of the rows for which a choice holds.
pub type Occasion = (Bits, Bits, i32);
/// The rows that went in and came out, by step and bound variables.
pub type Observed = HashMap<(usize, Bits), [f64; 2]>;

/// What a task has learnt from its rows so far.
#[derive(Default)]
pub struct Experience {
    known: Knowledge,
    /// In a morsel, the part of that which is its own.
    gained: Option<Box<Knowledge>>,
}

#[derive(Clone, Default)]
struct Knowledge {
    joins: HashMap<JoinId, OfJoin>,
    tables: HashMap<TableKey, TableState>,
    keys: HashMap<IndexKey, KeyCount>,
    gathers: bool,
}

#[derive(Clone, Default)]
struct OfJoin {
    observed: Option<Arc<Observed>>,
    choices: Option<Arc<HashMap<Occasion, Choice>>>,
    /// How often observations have outdated the choices.
    revision: u32,
    /// Whether the join is read as a set, and half of the rows of some batch were repeated.
    has_repeats: bool,
}

impl Experience {
    /// The same knowledge, for a task from which nobody learns.
    pub fn copy(&self) -> Experience {
        Experience { known: self.known.clone(), gained: None }
    }

    /// The knowledge with which a morsel begins. The morsels that are under way are taken to have
    /// as many keys as the earlier ones.
    pub fn for_morsel(&self, scale: f64) -> Experience {
        let mut known = self.known.clone();
        known.keys.values_mut().for_each(|count| count.keys = (count.keys as f64 * scale) as usize);
        for state in known.tables.values_mut() {
            if let TableState::Spent(spent) = state {
                *spent *= scale;
            }
        }
        Experience { known, gained: Some(Box::default()) }
    }

    /// Takes over what a morsel has gained.
    pub fn absorb(&mut self, Experience { known: theirs, gained }: Experience) {
        let Some(gained) = gained else { return };
        let Knowledge { joins, tables, keys, gathers } = *gained;
        for (id, gained) in joins {
            let join = self.known.joins.entry(id).or_default();
            for (step, rows) in gained.observed.iter().flat_map(|observed| observed.iter()) {
                join.observe(step.clone(), *rows);
            }
            join.has_repeats |= gained.has_repeats;
        }
        for (id, their_join) in theirs.joins {
            let join = self.known.joins.entry(id).or_default();
            if join.choices.is_none() && join.revision == their_join.revision {
                join.choices = their_join.choices;
            }
        }

        for (key, state) in tables {
            self.known.add_table_state(key, state);
        }
        for (key, count) in keys {
            self.known.add_keys(key, count);
        }
        self.known.gathers |= gathers;
    }

    fn learn(&mut self, lesson: impl Fn(&mut Knowledge)) {
        lesson(&mut self.known);
        self.gained.iter_mut().for_each(|gained| lesson(gained));
    }

    /// What the steps of a join have returned.
    pub fn observed(&self, join: JoinId) -> Option<Arc<Observed>> {
        self.known.joins.get(&join)?.observed.clone()
    }

    /// Notes the rows that went into a step with some bound variables, and those that came out.
    pub fn observe(&mut self, join: JoinId, step: (usize, Bits), rows: [f64; 2]) {
        self.learn(|known| known.joins.entry(join).or_default().observe(step.clone(), rows));
    }

    pub fn choice(&self, join: JoinId, occasion: &Occasion) -> Option<Choice> {
        self.known.joins.get(&join)?.choices.as_ref()?.get(occasion).copied()
    }

    pub fn remember(&mut self, join: JoinId, occasion: Occasion, choice: Choice) {
        Arc::make_mut(self.known.joins.entry(join).or_default().choices.get_or_insert_default())
            .insert(occasion, choice);
    }

    /// Whether a join that is read as a set has gained by dropping repeated rows.
    pub fn has_repeats(&self, join: JoinId) -> bool {
        self.known.joins.get(&join).is_some_and(|join| join.has_repeats)
    }

    pub fn note_repeats(&mut self, join: JoinId) {
        self.learn(|known| known.joins.entry(join).or_default().has_repeats = true);
    }

    pub fn table_state(&self, key: &TableKey) -> TableState {
        self.known.tables.get(key).copied().unwrap_or(TableState::Spent(0.0))
    }

    /// Notes that a table was built or given up.
    pub fn set_table_state(&mut self, key: &TableKey, state: TableState) {
        self.learn(|known| known.add_table_state(key.clone(), state));
    }

    /// Notes that a batch is read by its keys, although a table would be possible.
    pub fn spend(&mut self, key: &TableKey, costs: Option<TableCosts>) {
        if let Some(costs) = costs {
            self.set_table_state(key, TableState::Spent(costs.by_keys));
        }
    }

    /// Adds to what is known of the keys of a pattern, and returns the sum.
    pub fn count_keys(&mut self, key: IndexKey, more: KeyCount) -> KeyCount {
        self.learn(|known| known.add_keys(key, more));
        self.known.keys[&key]
    }

    /// Whether joins [gather](crate::operators) their batches.
    pub fn gathers(&self) -> bool {
        self.known.gathers
    }

    pub fn begin_gathering(&mut self) {
        self.learn(|known| known.gathers = true);
    }

    /// The query has dropped its tables and lists.
    pub fn forget_tables(&mut self) {
        self.known.tables.clear();
        self.known.keys.clear();
    }
}

impl Knowledge {
    fn add_table_state(&mut self, key: TableKey, new: TableState) {
        let state = self.tables.entry(key).or_insert(TableState::Spent(0.0));
        *state = match (*state, new) {
            (TableState::Spent(spent), TableState::Spent(more)) => TableState::Spent(spent + more),
            (decided, TableState::Spent(_)) | (_, decided) => decided,
        };
    }

    fn add_keys(&mut self, key: IndexKey, more: KeyCount) {
        let count = self.keys.entry(key).or_default();
        count.keys = count.keys.saturating_add(more.keys);
        count.refused_at = count.refused_at.max(more.refused_at);
        count.unscanned_rows = count.unscanned_rows.max(more.unscanned_rows);
    }
}

impl OfJoin {
    fn observe(&mut self, step: (usize, Bits), [input, output]: [f64; 2]) {
        let seen = Arc::make_mut(self.observed.get_or_insert_default()).entry(step).or_default();
        if input >= seen[0] {
            self.choices = None;
            self.revision += 1;
        }
        *seen = [seen[0] + input, seen[1] + output];
    }
}
