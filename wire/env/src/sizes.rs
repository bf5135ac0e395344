//! The sizes of batches, pages, slices and chunks.
//!
//! Bugs live where one batch ends and the next begins. With the usual sizes only large data gets
//! there, so tests run with [`Sizes::tiny`], and then ask which sizes were [never
//! reached](Sizes::never_reached). No size changes a result, except the limits of files, past which
//! an input is refused.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

macro_rules! sizes {
    ($($(#[$doc:meta])+ $name:ident = $usual:expr, tiny $tiny:expr;)+) => {
        /// A size that tests make smaller.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Size {
            $($(#[$doc])+ $name,)+
        }

        impl Size {
            /// All sizes.
            pub const ALL: &[Size] = &[$(Size::$name,)+];
        }

        /// Each size with its usual and its tiny value.
        const TABLE: &[(Size, usize, usize)] = &[$((Size::$name, $usual, $tiny),)+];
    };
}

sizes! {
    /// The rows to which a batch of a query grows. A column of them fills 64 KiB.
    BatchRows = 16_384, tiny 16;
    /// The bytes of terms that a query holds at a time, unless a single row has more.
    QueryTermBytes = 8 << 20, tiny 1 << 10;
    /// The facts that an api node first asks for of a single pattern, in case that the query wants
    /// only a few.
    FirstFacts = 4096, tiny 8;
    /// The facts in a page of a scan.
    PageFacts = 65_536, tiny 3;
    /// The nodes at which a traversal may begin or go on. For more, plan fragments are faster.
    TraversalNodes = 1024, tiny 12;
    /// The most rows that a view reads for one item of a query.
    ReadRows = 16_384, tiny 8;
    /// More keys are those of a large query, and would push all others out of the segments' cache
    /// of rows.
    CachedKeys = 2048, tiny 4;
    /// The most facts in an entry of the row cache: what a subject, or a subject and a predicate,
    /// usually have.
    CachedFacts = 64, tiny 4;

    /// This many rows are written to a file at once. Fewer stay in memory until the view next saves
    /// its state.
    DirectRows = 6000, tiny 16;
    /// Segments with fewer rows are merged at once, however much is written: that takes a few
    /// milliseconds.
    SmallSegmentRows = 64 << 10, tiny 96;
    /// The bytes of a verdict checkpoint, with the parts of large transactions, that a view keeps
    /// in memory.
    CheckpointMemoryBytes = 16 << 20, tiny 512;
    /// The facts of a large transaction that are drafted or applied in one batch. Other entries
    /// wait for that.
    BulkFacts = 50_000, tiny 4;
    /// The changes of checksums that are kept, 56 bytes each. They cover some seconds while files
    /// are loaded, and hours otherwise.
    ChecksumChanges = 64 << 10, tiny 300;
    /// While no entries arrive, a verdict checkpoint is written after this many bytes of them.
    RestingCheckpointBytes = 2 << 20, tiny 64 << 10;
    /// The rows of cleared graphs that are counted and hashed at a time, which takes a few
    /// milliseconds.
    SettleRows = 8192, tiny 3;
    /// The rows in a slice of the scan for damage, which take a few milliseconds to read.
    ScanRows = 4096, tiny 7;

    /// The facts or terms in a slice of a copy, which take a few milliseconds to read.
    CopySliceRecords = 4096, tiny 5;
    /// The bytes of a chunk of a copy, without its last record.
    CopyChunkBytes = 200 << 10, tiny 250;
    /// A copy writes after this many records, some 10 MB for each order. Smaller writes would leave
    /// more segments to merge.
    CopyWriteRecords = 128 << 10, tiny 12;
    /// A view with more rows does not cut its files, but sends rows. Usually the room on its disk
    /// decides.
    CutRows = usize::MAX, tiny 1 << 20;
    /// The bytes of a chunk of rows of an image, without its last row.
    ImageChunkBytes = 200 << 10, tiny 500;

    /// The facts of an export whose terms are looked up together: enough to keep several views
    /// busy.
    ExportFacts = 16 << 10, tiny 16;
    /// The bytes of the terms that an export looks up together. A few such batches are in memory at
    /// a time.
    ExportTermBytes = 32 << 20, tiny 4 << 10;
    /// The bytes of the terms of one fact in a file. Unlike most sizes, it is a limit: larger facts
    /// are refused.
    FileFactBytes = beam_model::command::FACT_BYTES_MAX, tiny 768 << 10;
    /// The bytes of a line, statement, description or JSON-LD document, which must fit into memory.
    /// It is a limit, too.
    FilePartBytes = 256 << 20, tiny 1536 << 10;

    /// An update of more facts is written in parts. A larger graph is cleared by its name, and
    /// copied as a stream.
    EntryFacts = 16_384, tiny 12;
    /// The bytes of a part of a large transaction, before compression and without its last fact.
    PartBytes = beam_model::BODY_BYTES_MAX - 1024, tiny 2 << 10;
    /// The bytes of facts that a client puts into the entry that commits them. More are sent in
    /// parts.
    CommitBytes = 32 << 10, tiny 512;
    /// With more access paths, a read set is widened to their predicates, and then to everything.
    ReadPaths = beam_model::command::READS_MAX, tiny 32;

    /// A long scan releases its ids when they take so many bytes. Usually the memory of its query
    /// decides.
    ReleasedBytes = usize::MAX, tiny 1 << 10;
    /// An operator that holds so many bytes goes on with files. Usually the memory of its query
    /// decides.
    SpilledBytes = usize::MAX, tiny 4 << 10;
    /// A batch of very many columns has fewer rows, so that it has at most so many cells: 16 MiB.
    BatchCells = 256 * 16_384, tiny 256;
    /// A join of more steps runs in parts. Planning so many takes about a millisecond for each.
    JoinSteps = 256, tiny 32;
    /// An api node reads bound graphs one by one, up to this many. Each multiplies the patterns of
    /// a look-up.
    BoundGraphs = 8, tiny 2;
    /// Finding a key or a graph takes as long as reading so many rows. That decides whether graphs
    /// are read whole.
    SeekRows = 128, tiny 2;
    /// The patterns in one look-up of a query.
    LookupKeys = beam_model::KEYS_MAX, tiny 14;
    /// The facts in one reply to a look-up. With the positions of their patterns they take less
    /// than 256 KiB.
    ReplyFacts = 3_500, tiny 24;
    /// The term ids of the keys in one request for a fragment. They fill about half of its 1 MiB.
    FragmentIds = 32_768, tiny 20;
    /// With more keys for each view, a fragment goes to all partitions, and its keys are not
    /// sorted.
    SpreadKeys = 32, tiny 1;
    /// If so many first cells of a column hardly repeat, a view sends it without looking for
    /// further repetitions.
    ProbedCells = 1024, tiny 4;
    /// The bytes at which a chunk of a result is sent.
    ResultChunkBytes = 128 << 10, tiny 1 << 10;
    /// The bytes at which a view ends a page of a result, and waits to be asked for the next.
    ResultPageBytes = 1 << 20, tiny 8 << 10;
    /// The export of a larger graph is a copy, since only a copy keeps its version for as long as
    /// the output takes.
    SmallGraphFacts = 250_000, tiny 20;
    /// An object is never frequent with fewer facts of one predicate.
    FrequentFacts = 8_192, tiny 6;
    /// The layers of a view are numbered together up to so many ids. A query reads further ones by
    /// their terms.
    NumberedIds = 1 << 30, tiny 600;
    /// The inputs of a merge have at most so many ids together. Usually the size of the cache
    /// allows fewer.
    MergedIds = 1 << 30, tiny 1 << 20;
    /// A query moves so many terms or texts to files. Usually its memory decides.
    ResidentTerms = usize::MAX, tiny 96;
    /// The owner of an object counts its facts up to this number. Beyond that, all partitions
    /// estimate them.
    RareFacts = 1024, tiny 4;
    /// A sort merges at most so many runs at a time. Usually the length of its texts allows no
    /// fewer.
    MergedRuns = 512, tiny 3;
    /// The deferred rows of an aggregate that are sorted by their groups in memory. More are
    /// divided into files first.
    DeferredRows = 1 << 20, tiny 8;
    /// The walks of a path are divided if their pairs take so many bytes. Usually the memory of its
    /// query decides.
    PathPairBytes = usize::MAX, tiny 4 << 10;
    /// A query with more facts leaves the threads of the network, because its tables grow and are
    /// sorted without a pause.
    NetworkFacts = 1 << 20, tiny 64;

    /// The bytes of Turtle that one thread parses at a time: enough to make the cost of a new
    /// parser irrelevant.
    TurtleBytes = 256 << 10, tiny 128;
    /// The bytes of commands, before compression, that a view with all facts applies in one run:
    /// some 200,000 facts.
    RunBytes = 6 << 20, tiny 8 << 10;
    /// Entries of so many bytes that arrive faster than a view applies them are taken for a load.
    LoadEntryBytes = 16 << 10, tiny 1 << 10;
    /// During a load, a view merges large layers only once it has so many, and so writes most rows
    /// only twice.
    LoadLayers = 24, tiny 7;
    /// Entries of so many bytes are paced, and smaller ones pass them. One takes 13 ms on a link of
    /// 20 Mbit/s.
    BulkEntryBytes = 32 << 10, tiny 768;
    /// A query with so much work for each core of its view is split over idle replicas. It is
    /// counted in rows of ids, and takes 15 to 40 ms.
    SplitWork = 768 << 10, tiny 64;
    /// The bytes of the rows that all ranges of a query return. They travel in one request.
    SplitBytes = 384 << 10, tiny 16 << 10;
}

/// A value for each [`Size`], and which of them were reached. Clones share that.
#[derive(Clone, Debug)]
pub struct Sizes(Arc<[(usize, AtomicBool)]>);

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes::from_values(TABLE.iter().map(|(_, usual, _)| *usual))
    }
}

impl Sizes {
    /// Sizes that a few dozen facts reach.
    pub fn tiny() -> Sizes {
        Sizes::from_values(TABLE.iter().map(|(_, _, tiny)| *tiny))
    }

    /// These sizes, with another value for one of them. None counts as reached.
    pub fn with(&self, size: Size, value: usize) -> Sizes {
        assert!(value > 0, "work in batches of nothing never ends");
        Sizes::from_values(
            TABLE.iter().map(|(each, ..)| if *each == size { value } else { self.get(*each) }),
        )
    }

    fn from_values(values: impl Iterator<Item = usize>) -> Sizes {
        Sizes(values.map(|value| (value, AtomicBool::new(false))).collect())
    }

    /// The value of a size.
    #[inline]
    pub fn get(&self, size: Size) -> usize {
        self.0[size as usize].0
    }

    /// Whether a count is at least as large as a size. If so, the size counts as reached.
    #[inline]
    pub fn is_reached(&self, size: Size, count: usize) -> bool {
        let is_reached = count >= self.get(size);
        if is_reached {
            self.note_reached(size);
        }
        is_reached
    }

    /// Whether a count is larger than a size. If so, the size counts as reached.
    #[inline]
    pub fn is_exceeded(&self, size: Size, count: usize) -> bool {
        self.is_reached(size, count.saturating_sub(1))
    }

    /// Notes that work was divided or decided by a size.
    pub fn note_reached(&self, size: Size) {
        let is_reached = &self.0[size as usize].1;
        // All threads of a node read this cache line, so it is written only once.
        if !is_reached.load(Relaxed) {
            is_reached.store(true, Relaxed);
        }
    }

    /// The sizes that no work has reached yet.
    pub fn never_reached(&self) -> Vec<Size> {
        TABLE
            .iter()
            .map(|(size, ..)| *size)
            .filter(|size| !self.0[*size as usize].1.load(Relaxed))
            .collect()
    }

    /// A count, or a size if that is smaller. The size then counts as reached.
    #[inline]
    pub fn limit(&self, size: Size, count: usize) -> usize {
        if self.is_exceeded(size, count) { self.get(size) } else { count }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_reached_through_any_clone() {
        let sizes = Sizes::tiny().with(Size::PageFacts, 5);
        assert!(!sizes.is_reached(Size::PageFacts, 4) && !sizes.is_exceeded(Size::PageFacts, 5));
        assert_eq!(sizes.never_reached().len(), TABLE.len());
        assert!(sizes.clone().is_reached(Size::PageFacts, 5));
        assert_eq!(sizes.never_reached().len(), TABLE.len() - 1);
        assert!(!sizes.never_reached().contains(&Size::PageFacts));
    }
}
