//! Access path selection: how a triple pattern is read for one batch of rows.
//!
//! The operator describes its [`Situation`], [`choose_access`] decides without I/O, and the
//! operator acts. If an access then fails to deliver (the view has no adjacency lists, a table does
//! not fit), the operator strikes it from the situation and asks again. If the facts are read by
//! keys, it asks once more when it has counted the distinct ones. An index scan is always possible.
//! A sub-select has only two ways, a hash table or its keys, and chooses by the same
//! [rule](TableState::pays).

use super::Triple;
use super::cost::{call_work, key_work};
use crate::context::join_cache::{KeyCount, TableCosts, TableState};
use crate::context::{Context, Cx};
use crate::data::site::Site;
use crate::limits::tuning::{
    BATCH_ROWS_PER_ADJACENCY_KEY, BATCH_ROWS_PER_LOOKUP_KEY, KEY_WITH_SUBJECT, KEY_WITHOUT_SUBJECT,
    LARGE_BATCH_DIVISOR, SCANNED_FRACTION, SWEPT_KEY,
};
use crate::rows::batch::WEIGHT;
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;

/// A way to read a pattern. They are listed in the order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// From the lists that a [traversal](crate::operators::traversal) has fetched.
    Prefetched,
    /// From the lists of one predicate that a view keeps for all queries.
    Adjacency,
    /// From a table of all its matches, which the query builds once.
    HashTable,
    /// From the lists of just its keys, which a view makes in one scan of the predicate.
    PredicateScan,
    /// By a [fragment](crate::operators::fragment) that runs in the views.
    Fragment,
    /// Not at all: a view knows the number of its facts.
    Counter,
    /// From the boundaries of the graphs in the order by graph, without the facts between them.
    GraphIndex,
    /// From a sorted index: one range for each key, or a single range without keys.
    IndexScan,
}

impl Access {
    /// What EXPLAIN prints.
    pub fn name(self) -> &'static str {
        match self {
            Access::Prefetched => "prefetched",
            Access::Adjacency => "adjacency lists",
            Access::HashTable => "hash table",
            Access::PredicateScan => "predicate scan",
            Access::Fragment => "fragment",
            Access::Counter => "counter",
            Access::GraphIndex => "graph index",
            Access::IndexScan => "index scan",
        }
    }
}

impl Context<'_> {
    /// Notes how the operator that is at work reads a pattern.
    pub fn note_access(&self, access: Access) {
        self.note(access.name())
    }
}

/// The first access that is possible and pays. Traversals and stars span several steps, so the join
/// has planned them before.
pub fn choose_access(situation: &Situation) -> Access {
    let Situation { site, slots: [subject, _, object], .. } = *situation;
    let is_whole_predicate = subject == Given::Free && object == Given::Free;
    let can_be_fragment = site.sends_fragments()
        && (situation.sends_centres
            || !is_by_object_only(situation.slots.map(|slot| slot != Given::Free)));
    let can_scan = site.is_local() && situation.has_rows_for_scan();
    if situation.is_prefetched {
        Access::Prefetched
    } else if site.is_local() && situation.has_keys_for_adjacency() {
        Access::Adjacency
    } else if can_scan && situation.is_gathered && !matches!(situation.table, TableState::Built) {
        // A table would take the memory that the further steps need for their batches.
        Access::PredicateScan
    } else if situation.table_costs().is_some_and(|costs| situation.table.pays(costs)) {
        Access::HashTable
    } else if can_scan {
        Access::PredicateScan
    } else if situation.is_star || can_be_fragment && !situation.is_small() {
        Access::Fragment
    } else if site.is_local() && situation.is_only_counted && is_whole_predicate {
        Access::Counter
    } else if site.is_local()
        && situation.is_counted_by_graph
        && situation.slots == [Given::Free; 3]
    {
        Access::GraphIndex
    } else {
        Access::IndexScan
    }
}

/// In the subject space, the facts of an object are spread over all predicates.
pub fn is_by_object_only(given: [bool; 3]) -> bool {
    given == [false, false, true]
}

/// All that the choice depends on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Situation {
    pub site: Site,
    /// See [`Context::sends_centres`](crate::context::Context::sends_centres).
    pub sends_centres: bool,
    /// Equal rows may become one, so a view would send fewer rows than facts.
    pub is_weighed: bool,
    /// The rows of a full batch.
    pub batch_rows: usize,
    /// The subject, predicate and object of the pattern, or of the first pattern of a star.
    pub slots: [Given; 3],
    /// Further steps of the join travel with the pattern.
    pub is_star: bool,
    /// The facts that it is expected to have without keys.
    pub facts: f64,
    /// The rows of the batch. For the choice between a fragment and an index scan, its distinct
    /// keys.
    pub rows: usize,
    /// A join has gathered the batch from several usual ones.
    pub is_gathered: bool,
    /// The batch binds one of its variables.
    pub has_keys: bool,
    /// The batch is the single empty row with which a query begins, so no other batch follows.
    pub is_start: bool,
    /// The keys of a variable predicate ascend, so a view reads each page for many of them.
    pub is_swept: bool,
    /// The query may end after its first rows.
    pub may_end_early: bool,
    /// Only the number of its facts is needed, perhaps for each predicate.
    pub is_only_counted: bool,
    /// Only its graphs are needed, with the numbers of their facts.
    pub is_counted_by_graph: bool,
    /// A traversal has fetched the facts of all rows.
    pub is_prefetched: bool,
    /// The count of the pattern's keys; none if there can be no adjacency lists for the pattern.
    pub adjacency: Option<KeyCount>,
    pub table: TableState,
    /// The rows of the query's largest fragment without keys.
    pub largest_scan: f64,
    /// The work of sending the distinct keys to views and of receiving their matches, once the keys
    /// are known.
    pub sent_work: Option<f64>,
}

/// What is known of a position of a pattern.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Given {
    Constant,
    Bound,
    #[default]
    Free,
}

impl Situation {
    /// The situation of a single pattern, without prefetched facts, adjacency lists or a table.
    pub fn of(cx: Cx<'_>, triple: &Triple, bound: &Bits, rows: usize, needed: &Bits) -> Situation {
        let given = |slot| match slot {
            Slot::Constant(_) => Given::Constant,
            Slot::Var(var) if bound.contains(var) => Given::Bound,
            Slot::Var(_) => Given::Free,
        };
        let vars = triple.vars();
        let is_start = rows == 1 && bound.is_empty();
        let may_count = is_start
            && needed.contains(WEIGHT)
            && !triple.repeats_variable()
            && !triple.is_incoming;
        let needs_triples =
            triple.slots.iter().filter_map(|slot| slot.var()).any(|var| needed.contains(var));
        Situation {
            site: cx.setup.site,
            sends_centres: cx.sends_centres(),
            is_weighed: needed.contains(WEIGHT),
            batch_rows: cx.full_rows(),
            slots: triple.slots.map(given),
            facts: triple.scan_work(cx),
            rows,
            has_keys: bound.meets(&vars),
            is_start,
            may_end_early: cx.setup.has_limit && !cx.setup.reads_all,
            is_only_counted: may_count
                && !needed.meets(&(&vars - &triple.slots[1].var().into_iter().collect())),
            is_counted_by_graph: may_count && !needs_triples && triple.has_graph_variable(),
            largest_scan: cx.state.kept.largest_scan() as f64,
            ..Situation::default()
        }
    }

    /// After a refusal, the view is asked again when the keys have doubled.
    fn has_keys_for_adjacency(&self) -> bool {
        let keys_min = self.batch_rows.div_ceil(BATCH_ROWS_PER_ADJACENCY_KEY);
        self.adjacency.is_some_and(|count| count.keys >= keys_min.max(2 * count.refused_at))
    }

    /// Only a pattern that was refused its lists asks for a scan. After a refusal of that, it takes
    /// twice as large a batch.
    fn has_rows_for_scan(&self) -> bool {
        let rows_min = |count: KeyCount| self.lookup_keys().max(2 * count.unscanned_rows);
        self.adjacency.is_some_and(|count| count.refused_at > 0 && self.rows >= rows_min(count))
    }

    /// Returns the costs of building a table and of reading by keys, or none if a table is out of
    /// the question.
    pub fn table_costs(&self) -> Option<TableCosts> {
        let [subject, predicate, object] = self.slots;
        let key_costs =
            self.rows as f64 * if self.is_swept { SWEPT_KEY } else { key_work(self.site) };
        if self.is_star {
            // Without keys, `?s ?p <o>` would read the object space, which is partitioned
            // differently.
            let is_possible =
                self.has_keys && self.rows > self.lookup_keys() && predicate == Given::Constant;
            let factor =
                if subject == Given::Free { KEY_WITHOUT_SUBJECT } else { KEY_WITH_SUBJECT };
            return is_possible.then_some(TableCosts {
                by_keys: self.sent_work.unwrap_or(key_costs * factor),
                build: self.facts,
            });
        }
        let can_read_all = match self.site {
            Site::View => true,
            // All facts of `?s ?p <o>` are in the object space, perhaps on another view.
            Site::Fragment => {
                subject == Given::Constant
                    || predicate == Given::Constant
                    || object != Given::Constant
            }
            // Without statistics, the facts may be more than a look-up returns.
            Site::Api { has_fragments } => has_fragments,
        };
        let call = call_work(self.site);
        // A table takes two round trips: its first range of ids, and the rest.
        let build = 2.0 * call + self.facts;
        // A large batch is most likely one of many from the largest scan.
        let is_large = self.rows >= self.batch_rows / LARGE_BATCH_DIVISOR;
        let expects_most_keys = is_large && self.largest_scan >= SCANNED_FRACTION * self.facts;
        let by_keys = match self.has_keys {
            // The first batch streams the facts, and only the next one builds the table.
            false if self.may_end_early => build / 2.0,
            false => build,
            true if expects_most_keys => build,
            true => call + self.sent_work.unwrap_or(key_costs),
        };
        (can_read_all && !self.is_start).then_some(TableCosts { by_keys, build })
    }

    fn is_small(&self) -> bool {
        match self.slots {
            [Given::Free, Given::Free, Given::Bound] => {
                self.rows <= self.lookup_keys() && !self.is_weighed
            }
            [Given::Free, _, object] => {
                object == Given::Constant && self.facts <= self.lookup_keys() as f64
            }
            _ => self.rows <= self.lookup_keys(),
        }
    }

    fn lookup_keys(&self) -> usize {
        self.batch_rows.div_ceil(BATCH_ROWS_PER_LOOKUP_KEY)
    }
}

#[cfg(test)]
mod tests {
    use super::Access::*;
    use super::Given::*;
    use super::TableState::*;
    use super::*;

    #[test]
    fn each_situation_has_its_access() {
        // `?s :p ?o` with 100,000 facts: at the start of a query, and for 200 values of ?s.
        let start = Situation {
            batch_rows: 16_384,
            slots: [Free, Constant, Free],
            facts: 1e5,
            ..Situation::default()
        };
        let view = Situation {
            slots: [Bound, Constant, Free],
            rows: 200,
            has_keys: true,
            table: Spent(0.0),
            ..start
        };
        let start = Situation { rows: 1, is_start: true, table: Spent(0.0), ..start };
        let api = Situation { site: Site::Api { has_fragments: true }, ..view };
        let old_views = Site::Api { has_fragments: false };
        let keys = |keys, refused_at| Some(KeyCount { keys, refused_at, unscanned_rows: 0 });
        let unscanned =
            |unscanned_rows| Some(KeyCount { keys: 399, refused_at: 200, unscanned_rows });
        let cases = [
            (start, IndexScan),
            (Situation { is_only_counted: true, ..start }, Counter),
            (
                Situation { is_only_counted: true, slots: [Free, Constant, Constant], ..start },
                IndexScan,
            ),
            (Situation { is_only_counted: true, site: api.site, ..start }, Fragment),
            (Situation { is_counted_by_graph: true, ..start }, IndexScan),
            (Situation { is_counted_by_graph: true, slots: [Free; 3], ..start }, GraphIndex),
            (Situation { adjacency: keys(7, 0), ..view }, IndexScan),
            (Situation { adjacency: keys(8, 0), table: Built, ..view }, Adjacency),
            (Situation { adjacency: keys(399, 200), ..view }, PredicateScan),
            (Situation { adjacency: keys(399, 200), table: Built, ..view }, HashTable),
            (Situation { adjacency: keys(399, 200), table: Spent(1e5), ..view }, HashTable),
            (
                Situation {
                    adjacency: keys(399, 200),
                    table: Spent(1e5),
                    is_gathered: true,
                    ..view
                },
                PredicateScan,
            ),
            (Situation { adjacency: keys(399, 200), rows: 127, ..view }, IndexScan),
            (Situation { adjacency: unscanned(100), ..view }, PredicateScan),
            (Situation { adjacency: unscanned(101), ..view }, IndexScan),
            (Situation { adjacency: keys(400, 200), ..view }, Adjacency),
            // 200 keys cost as much as 6,000 facts in a view.
            (Situation { table: Spent(93_999.0), ..view }, IndexScan),
            (Situation { table: Spent(94_000.0), ..view }, HashTable),
            (Situation { table: Spent(94_000.0), is_swept: true, ..view }, IndexScan),
            (Situation { has_keys: false, ..view }, HashTable),
            (Situation { has_keys: false, may_end_early: true, ..view }, IndexScan),
            (
                Situation { has_keys: false, may_end_early: true, table: Spent(5e4), ..view },
                HashTable,
            ),
            (Situation { has_keys: false, table: Unavailable, ..view }, IndexScan),
            (
                Situation {
                    site: Site::Fragment,
                    slots: [Bound, Free, Constant],
                    table: Built,
                    ..view
                },
                IndexScan,
            ),
            (Situation { adjacency: keys(200, 0), ..api }, Fragment),
            (Situation { rows: 128, ..api }, IndexScan),
            (Situation { slots: [Free, Free, Bound], ..api }, IndexScan),
            (
                Situation {
                    slots: [Free, Constant, Constant],
                    facts: 128.0,
                    is_start: true,
                    ..api
                },
                IndexScan,
            ),
            (Situation { is_prefetched: true, table: Built, ..api }, Prefetched),
            (Situation { rows: 4096, largest_scan: 49_999.0, ..api }, Fragment),
            (Situation { rows: 4096, largest_scan: 50_000.0, ..api }, HashTable),
            (Situation { site: old_views, rows: 1_000_000, ..api }, IndexScan),
            (Situation { is_star: true, rows: 128, table: Built, ..api }, Fragment),
            (Situation { is_star: true, facts: 800.0, ..api }, Fragment),
            (
                Situation { is_star: true, facts: 800.0, slots: [Free, Constant, Bound], ..api },
                HashTable,
            ),
        ];
        for (situation, access) in cases {
            assert_eq!(choose_access(&situation), access, "{situation:?}");
        }
    }
}
