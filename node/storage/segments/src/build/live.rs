//! The live facts of a new segment. Each is held once, and sorted into one order after another.
//!
//! A pass of a radix sort, whose digits are local ids, moves one column to the front of the order.
//! The orders differ so little that one or two passes lead from each to the next.

use crate::Order;
use crate::error::Result;
use crate::lifetimes::NEVER;
use crate::table_writer::NewRow;
use crate::threads::Threads;
use beam_cores::Cores;

const SUBJECT: usize = 0;
const PREDICATE: usize = 1;
const OBJECT: usize = 2;
const GRAPH: usize = 3;

/// The bits above this one of a row's index say which orders have it.
const ORDERS_SHIFT: u32 = 60;

#[derive(Default)]
pub(super) struct LiveRows {
    rows: Vec<Row>,
    /// How many of them each order has.
    counts: [usize; 4],
}

#[derive(Clone, Copy)]
struct Row {
    /// Subject, predicate, object and graph.
    ids: [u32; 4],
    orders_and_inserted: u64,
}

/// Rows as an order arranges them.
type Ascending<'a> = &'a mut dyn Iterator<Item = NewRow>;

impl LiveRows {
    pub fn add(&mut self, ids: [u32; 4], orders: impl Iterator<Item = Order>, inserted: u64) {
        assert!(inserted >> ORDERS_SHIFT == 0, "an index is too large");
        let mut orders_and_inserted = inserted;
        for order in orders {
            orders_and_inserted |= bit(order);
            self.counts[order as usize] += 1;
        }
        self.rows.push(Row { ids, orders_and_inserted });
    }

    /// Adds the rows of others, whose ids have other numbers.
    pub fn absorb(&mut self, others: LiveRows, renumber: impl Fn([u32; 4]) -> [u32; 4]) {
        self.rows.extend(others.rows.into_iter().map(|row| Row { ids: renumber(row.ids), ..row }));
        self.counts.iter_mut().zip(others.counts).for_each(|(ours, theirs)| *ours += theirs);
    }

    /// The number of rows in all orders.
    pub fn len(&self) -> usize {
        self.counts.iter().sum()
    }

    /// Replaces the numbers in its rows by local ids, and calls `each` with the distinct rows of
    /// each order in turn.
    pub fn for_each_order(
        mut self,
        locals: &[u32],
        threads: &Threads,
        mut each: impl FnMut(Order, Ascending<'_>) -> Result<()>,
    ) -> Result<()> {
        let cores = if self.rows.len() > threads.task_rows {
            threads.cores.clone()
        } else {
            Cores::default()
        };
        cores.map(self.rows.chunks_mut(threads.task_rows), |rows| {
            rows.iter_mut().for_each(|row| row.ids = row.ids.map(|number| locals[number as usize]))
        });
        let sort = |rows: &mut Vec<Row>, columns: &[usize]| sort(rows, columns, locals.len());

        let mut by_predicate = self.rows;
        sort(&mut by_predicate, &[PREDICATE, OBJECT, SUBJECT, GRAPH]);
        let further = [(bit(Order::Spog) | bit(Order::Gspo), SUBJECT), (bit(Order::Opsg), OBJECT)];
        let sorted = cores.map(further, |(orders, column)| {
            let mut rows = of_orders(&by_predicate, orders);
            sort(&mut rows, &[column]);
            rows
        });
        let Ok([by_subject, by_object]) = <[_; 2]>::try_from(sorted) else {
            unreachable!("each has a result")
        };
        each(Order::Spog, &mut ascending(Order::Spog, &by_subject))?;
        each(Order::Posg, &mut ascending(Order::Posg, &by_predicate))?;
        each(Order::Opsg, &mut ascending(Order::Opsg, &by_object))?;
        drop((by_predicate, by_object));

        let mut by_graph = by_subject;
        by_graph.retain(|row| row.is_in(bit(Order::Gspo)));
        sort(&mut by_graph, &[GRAPH]);
        each(Order::Gspo, &mut ascending(Order::Gspo, &by_graph))
    }
}

impl Row {
    fn is_in(&self, orders: u64) -> bool {
        self.orders_and_inserted & orders != 0
    }
}

fn bit(order: Order) -> u64 {
    1 << (ORDERS_SHIFT + order as u32)
}

fn of_orders(rows: &[Row], orders: u64) -> Vec<Row> {
    let mut kept = Vec::with_capacity(rows.len());
    kept.extend(rows.iter().filter(|row| row.is_in(orders)));
    kept
}

/// The rows of an order, of some that are sorted in it.
fn ascending(order: Order, rows: &[Row]) -> impl Iterator<Item = NewRow> {
    let mut previous = None;
    let all = rows.iter().filter(move |row| row.is_in(bit(order)));
    all.map(move |row| {
        (order.permute(row.ids), row.orders_and_inserted & ((1 << ORDERS_SHIFT) - 1), NEVER)
    })
    .filter(move |row| previous.replace(*row) != Some(*row))
}

/// Sorts by some columns, of which the first counts most. Rows that are equal in all of them keep
/// their order.
fn sort(rows: &mut Vec<Row>, columns: &[usize], ids: usize) {
    let mut spare = Vec::new();
    for column in columns.iter().rev().copied() {
        if rows.is_sorted_by_key(|row| row.ids[column]) {
            continue;
        }
        let mut starts = vec![0u32; ids + 1];
        rows.iter().for_each(|row| starts[row.ids[column] as usize + 1] += 1);
        (1..ids).for_each(|id| starts[id] += starts[id - 1]);

        spare.resize(rows.len(), rows[0]);
        for row in rows.iter() {
            let start = &mut starts[row.ids[column] as usize];
            spare[*start as usize] = *row;
            *start += 1;
        }
        std::mem::swap(rows, &mut spare);
    }
}
