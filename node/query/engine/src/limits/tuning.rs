//! The numbers that steer the choices of the engine. The unit of work is one fact that is scanned
//! into a hash table.
//!
//! The brackets give the time of the measured queries with a quarter of the value and with four
//! times the value, relative to the value itself (geometric means; fractions stay at most 1). Noise
//! is up to 7 %. A single query is named if it took at least twice as long.
//! docs/internals/benchmarks.md#tuned-numbers has the method.

/// The work of looking up a key in segments. [0.99, 1.05; four times: a cyclic join 3]
pub const LOCAL_KEY: f64 = 30.0;
/// The work of sending a key to a view, compared with receiving a fact. [1.02, 1.02]
pub const REMOTE_KEY: f64 = 1.0;
/// The work of a round trip to a view. It makes a path fetch all of a predicate rather than follow
/// a long chain step by step. [0.99, 0.97]
pub const REMOTE_CALL: f64 = 1000.0;
/// The work of a filter's expression for one row. [1.00, 1.07; four times: a cyclic join 3]
pub const EXPRESSION: f64 = 8.0;
/// The work of computing and keeping a term for one row. [1.01, 0.99]
pub const BIND: f64 = 24.0;
/// The work that a row of one step is expected to cause in later ones, of which it is a key. [1.03,
/// 1.01]
pub const LATER_ROW: f64 = 60.0;
/// The fraction of rows that pass a filter or a join, until that is observed. [0.97, 1.02; four
/// times: a cyclic join 4]
pub const SELECTIVITY: f64 = 0.3;
/// The same for a filter that compares ids. [1.00, 1.02; four times: a cyclic join 3]
pub const ID_SELECTIVITY: f64 = 0.15;
/// The same for EXISTS. [0.97, 0.97]
pub const EXISTS_SELECTIVITY: f64 = 0.5;
/// The fraction of rows that remain after DISTINCT or GROUP BY. [1.01, 1.01]
pub const DISTINCT_FRACTION: f64 = 0.5;
/// OPTIONAL is assumed to add rows, so that it runs after the steps that only seem not to drop any.
/// [0.99, 1.00]
pub const OPTIONAL_FANOUT_MIN: f64 = 1.2;
/// A further pattern of a star keeps at least this fraction of the rows, because a subject's
/// properties come together. [0.99, 0.97]
pub const FANOUT_MIN: f64 = 0.5;
/// The distinct predicates among the facts of a pattern, which views do not count. [1.00, 1.02]
pub const PREDICATES: u64 = 20;
/// A path is assumed to reach as many nodes as this many hops would. [1.01, 1.11; four times: a
/// transitive path 14]
pub const PATH_HOPS: i32 = 4;
/// That is multiplied by this, for the shorter and longer walks. [0.98, 1.00]
pub const PATH_FACTOR: f64 = 8.0;
/// For a connected step with fewer rows, planning ahead would take longer than any mistake. [0.98,
/// 0.94]
pub const FEW_ROWS: f64 = 50.0;
/// A choice is reused for inputs whose rows have the same logarithm to this base. [0.98, 0.99]
pub const MAGNITUDE: f64 = 8.0;
/// A join plans ahead from this many of its most promising steps. [1.00, 1.02]
pub const CANDIDATES: usize = 4;
/// The steps that it plans ahead. [1.00, 1.07]
pub const LOOKAHEAD_STEPS: usize = 24;
/// What a step has returned replaces its estimate after this many rows. [0.95, 0.96]
pub const OBSERVED_MIN: f64 = 200.0;
/// Fewer keys are found in pages before adjacency lists are checked for changes: 8, with the usual
/// batches. [0.98, 1.02]
pub const BATCH_ROWS_PER_ADJACENCY_KEY: usize = 2048;
/// A view must parse and plan a fragment, so few keys or facts are looked up instead: 128, with the
/// usual batches. [0.99, 1.00]
pub const BATCH_ROWS_PER_LOOKUP_KEY: usize = 128;
/// The work of a key of a fragment, in keys of a look-up. [0.99, 1.01]
pub const KEY_WITH_SUBJECT: f64 = 1.5;
/// The same for a key without the subject, which goes to all partitions. [0.98, 1.02]
pub const KEY_WITHOUT_SUBJECT: f64 = 4.0;
/// A batch with this fraction of the full rows is most likely one of many. [0.97, 1.01; four times:
/// a cyclic join 4]
pub const LARGE_BATCH_DIVISOR: usize = 4;
/// Such a batch builds a table at once if an earlier scan has had this fraction of the pattern's
/// facts. [1.06, 0.99]
pub const SCANNED_FRACTION: f64 = 0.5;
/// A table is a bitmap if that has at most this many bits for each row. [1.01, 0.96]
pub const SPAN_PER_ROW: usize = 128;
/// The full batches that the first id range of a fragment should have, so that first rows come
/// soon. [0.97, 0.99]
pub const FIRST_BATCHES: f64 = 1.0 / 8.0;
/// The same for a fragment that needs several full ranges, to which one more round trip matters
/// little. [0.99, 0.96]
pub const FIRST_BATCHES_OF_MANY: f64 = 1.0 / 64.0;
/// The full batches that a later range should have at most. [1.02, 0.99]
pub const RANGE_BATCHES: f64 = 16.0;
/// From one range to the next, the wanted rows grow by this factor. [0.93, 1.05]
pub const ROWS_GROWTH: f64 = 16.0;
/// The width grows by this factor at most, because a range with few rows says little about the
/// next. [0.98, 1.01]
pub const WIDTH_GROWTH_MAX: f64 = 256.0;
/// A range with too many rows is divided by this. [0.97, 0.98]
pub const WIDTH_DIVISOR: f64 = 8.0;
/// Walks of a path are made together as long as they find about this many pairs, all of which are
/// remembered. [0.99, 1.03]
pub const PAIRS: usize = 50_000;
/// The walks that are made together at first, and the most by which that is multiplied each time.
/// [1.01, 1.00]
pub const WALKS_GROWTH: usize = 16;

/// The object space has no order by predicate. A view skips so many of its rows in the time that
/// one fact takes to reach an api node. That is estimated from profiles, and was not varied.
pub const SKIPPED_PER_FACT: f64 = 64.0;
/// The work of one of many ascending keys, which share the pages that a view reads. That is
/// estimated from profiles, too.
pub const SWEPT_KEY: f64 = 2.0;
