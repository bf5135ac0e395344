//! What judging an entry results in.

use super::parts::Owner;
use super::write_history::Hashes;
use beam_store::{ClearedGraphs, StorageError};
use beam_wire::command::{
    AccessPath, BULK_FORMAT, FactRef, LIMITS_FORMAT, NewEpoch, Part, Verdict,
};
use beam_wire::{DatabaseId, Fact, LogIndex, Point, Term, TermId};
use std::collections::BTreeSet;

/// The result of judging an entry.
#[derive(Debug)]
pub enum Judged {
    /// The entry has no data.
    NoData,
    /// The command is not committed and changes nothing.
    Refused(Verdict),
    /// The command changed the rules, but no facts.
    RulesChanged,
    /// A new epoch began. No facts were changed.
    EpochBegan(NewEpoch),
    /// The transaction is committed, and must be applied to its database.
    Committed(DatabaseId, Box<WrittenFacts>),
    /// A part of a large transaction. Its body must be stored, or evicted. What it would write is
    /// known unless it is a piece.
    Staged(Owner, Option<Box<WrittenFacts>>),
    /// The large transaction is committed, and must be applied. The writes of its parts are not in
    /// the history yet.
    Bulk(Box<CommittedBulk>),
}

/// What a committed transaction writes, or a part of it.
#[derive(Debug)]
pub struct WrittenFacts {
    /// The terms that the dictionary may lack: the first ones of the term table.
    pub terms: Vec<Term>,
    /// The ids of the whole term table.
    pub ids: Vec<TermId>,
    /// The points of the ids.
    pub points: Vec<Point>,
    /// Facts to delete, before the inserts.
    pub deletes: Vec<FactRef>,
    /// Facts to insert.
    pub inserts: Vec<FactRef>,
}

impl WrittenFacts {
    pub(super) fn new(
        terms: Vec<Term>,
        ids: Vec<TermId>,
        deletes: Vec<FactRef>,
        inserts: Vec<FactRef>,
    ) -> WrittenFacts {
        let points = ids.iter().map(TermId::point).collect();
        WrittenFacts { terms, ids, points, deletes, inserts }
    }

    /// What a part writes, given the ids of its term table.
    pub fn of_part(part: Part, ids: Vec<TermId>) -> WrittenFacts {
        WrittenFacts::new(part.terms, ids, part.deletes, part.inserts)
    }

    /// Adds a fact to delete. Its terms are appended to the table, even if that has them.
    pub fn add_delete(&mut self, fact: &Fact) {
        let mut position = |id: TermId| {
            self.ids.push(id);
            self.points.push(id.point());
            self.ids.len() as u32 - 1
        };
        let [subject, predicate, object] =
            [fact.subject, fact.predicate, fact.object].map(&mut position);
        let graph = (fact.graph != TermId::DEFAULT_GRAPH).then(|| position(fact.graph));
        self.deletes.push(FactRef { subject, predicate, object, graph });
    }

    /// Returns the deleted facts and then the inserted ones, in slices of at most `facts`.
    pub(super) fn chunks(&self, facts: usize) -> impl Iterator<Item = &[FactRef]> {
        self.deletes.chunks(facts).chain(self.inserts.chunks(facts))
    }

    /// Calls `each` with the hashes of the access paths of some of its facts, so many at a time
    /// that their slots fit the processor's cache.
    pub(super) fn for_access_paths(
        &self,
        facts: &[FactRef],
        kind: Hashes,
        mut each: impl FnMut(&[u64]),
    ) {
        let default_graph = TermId::DEFAULT_GRAPH.point();
        let point = |term: u32| self.points[term as usize];
        let mut hashes = Vec::new();
        for facts in facts.chunks(128) {
            hashes.clear();
            for FactRef { subject, predicate, object, graph } in facts {
                let graph = graph.map_or(default_graph, point);
                let points = [point(*subject), point(*predicate), point(*object), graph];
                match kind {
                    Hashes::Plain => hashes.extend(AccessPath::classes(points)),
                    Hashes::InGraph => hashes.extend(AccessPath::classes_in_graph(points)),
                }
            }
            each(&hashes);
        }
    }
}

/// A committed transaction of several entries, one that clears graphs, or the drop of a database.
#[derive(Debug)]
pub struct CommittedBulk {
    /// The id and the database of the transaction.
    pub owner: Owner,
    /// The graphs that it clears, before anything else.
    pub clears: Vec<ClearedGraphs>,
    /// The facts in its own entry.
    pub own: WrittenFacts,
    /// The entries of each part.
    pub parts: Vec<Vec<LogIndex>>,
    /// Whether it may delete facts one by one.
    pub deletes: bool,
}

/// An entry puts a command format in force that this program cannot read. The view must stop,
/// because it could misread what follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "entry {index} puts command format {format} in force, and this version of Beam reads formats \
     up to {reads}: install a newer beam on this node; its data is kept"
)]
pub struct UnknownFormat {
    /// The entry.
    pub index: LogIndex,
    /// The format.
    pub format: u16,
    /// The newest format that this program reads.
    pub reads: u16,
}

/// Why an entry cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum JudgeError {
    /// The entry needs a newer program.
    #[error(transparent)]
    UnknownFormat(#[from] UnknownFormat),
    /// A part cannot be read.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// An older program may commit it, so rejecting it could make replicas differ.
    #[error(
        "it commits a transaction with a part of more than {} MiB, which no client of Beam writes. \
         Command format {LIMITS_FORMAT} rejects such entries",
        super::parts::joined_bytes_max(BULK_FORMAT) >> 20
    )]
    PartTooLarge,
    /// The entry commits parts whose bodies must be read from the log again.
    #[error("it commits {} parts that are not on the disk", .parts.len())]
    Evicted {
        /// The entries of the parts.
        parts: BTreeSet<LogIndex>,
    },
}
