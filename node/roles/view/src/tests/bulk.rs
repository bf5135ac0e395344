//! Large transactions and cleared graphs in the model.

use super::model::{Attempt, Model, command, entry, fact, slots, term};
use beam_wire::command::{
    Bulk, Command, PartBuilder, Piece, Rejection, Release, SPARING_FORMAT, Verdict,
};
use beam_wire::fact::GraphPattern;
use beam_wire::settings::RESERVED;
use beam_wire::{Fact, LogIndex, Term, TermId, TransactionId};
use bytes::Bytes;
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::{BTreeMap, BTreeSet};

/// A part in the log.
pub struct Staged {
    pub(super) id: TransactionId,
    deletes: BTreeSet<Fact>,
    inserts: BTreeSet<Fact>,
    /// Whether it is not a whole part, but a piece of the one that ends with the next piece.
    piece: bool,
}

impl Model {
    /// Adds a part of a transaction with random facts, sometimes in two pieces. Returns the indexes
    /// of its entries.
    pub fn stage(
        &mut self,
        id: TransactionId,
        may_delete: bool,
        chance: &mut StdRng,
    ) -> Vec<LogIndex> {
        let (mut builder, mut texts) = (PartBuilder::new(), BTreeMap::new());
        let (mut deletes, mut inserts) = (BTreeSet::new(), BTreeSet::new());
        for insert in [false, true].into_iter().filter(|insert| *insert || may_delete) {
            for _ in 0..chance.random_range(0..5) {
                let quad = self.quad(chance);
                let terms = quad.0.iter().chain(&quad.1);
                texts.extend(terms.map(|term: &Term| (TermId::of(term), term.clone())));
                let fact = fact(&quad);
                builder.add(insert, &fact, |id| texts.get(id));
                if insert { &mut inserts } else { &mut deletes }.insert(fact);
            }
        }
        let body = Command::Part(builder.build(id)).encode();
        if chance.random_bool(0.7) {
            return vec![self.stage_entry(
                Command::Part(match Command::decode(&body) {
                    Ok(Command::Part(part)) => part,
                    other => panic!("{other:?}"),
                }),
                Staged { id, deletes, inserts, piece: false },
            )];
        }
        let middle = chance.random_range(0..body.len());
        let piece = |bytes: Bytes| Command::Piece(Piece { id, bytes });
        let none = Staged { id, deletes: BTreeSet::new(), inserts: BTreeSet::new(), piece: true };
        let first = self.stage_entry(piece(body.slice(..middle)), none);
        vec![
            first,
            self.stage_entry(
                piece(body.slice(middle..)),
                Staged { id, deletes, inserts, piece: true },
            ),
        ]
    }

    fn stage_entry(&mut self, part: Command, staged: Staged) -> LogIndex {
        let index = self.entries.len() as u64 + 1;
        let verdict = match self.window {
            // The genesis puts the format in force.
            None => Verdict::Rejected(Rejection::FormatNotInForce),
            Some(window) => self.id_verdict(staged.id, window).unwrap_or(Verdict::Committed),
        };
        self.add(command(part), Some(verdict));
        if verdict == Verdict::Committed {
            self.staged.insert(index, staged);
        }
        LogIndex(index)
    }

    /// Frees parts.
    pub fn release(&mut self, release: Release) {
        let rejection =
            if self.window.is_some() { Rejection::Malformed } else { Rejection::FormatNotInForce };
        self.add(entry(release.body()), Some(Verdict::Rejected(rejection)));
        self.staged.retain(|index, part| part.id != release.id || *index > release.up_to.0);
    }

    /// Commits a large transaction with these parts, the facts of an attempt, and random clears.
    pub fn commit_bulk(
        &mut self,
        attempt: &Attempt,
        parts: Vec<Vec<LogIndex>>,
        chance: &mut StdRng,
    ) {
        let clears: Vec<GraphPattern> =
            (0..chance.random_range(0..6) / 4).map(|_| graphs(chance)).collect();
        self.commit_clearing(attempt, parts, clears);
    }

    /// Commits a large transaction with these parts and clears, and the facts of an attempt.
    pub fn commit_clearing(
        &mut self,
        attempt: &Attempt,
        parts: Vec<Vec<LogIndex>>,
        clears: Vec<GraphPattern>,
    ) {
        let Ok(Command::Transact(transact)) = Command::decode(&attempt.body()) else {
            panic!("it is a transaction")
        };
        let verdict = match self.verdict(attempt) {
            Verdict::Committed => self.parts_verdict(attempt.id, &parts),
            Verdict::Rejected(Rejection::BeforeGenesis) => {
                Verdict::Rejected(Rejection::FormatNotInForce)
            }
            verdict => verdict,
        };
        self.add(
            command(Command::Bulk(Bulk { transact, clears: clears.clone(), parts: parts.clone() })),
            Some(verdict),
        );
        if verdict != Verdict::Committed {
            return;
        }
        let index = self.entries.len() as u64;
        self.committed.insert(attempt.id, index);
        let mut deletes: BTreeSet<Fact> = attempt.deletes.iter().map(fact).collect();
        let mut inserts: BTreeSet<Fact> = attempt.inserts.iter().map(fact).collect();
        for part in parts.iter().flatten().map(|at| &self.staged[&at.0]) {
            deletes.extend(&part.deletes);
            inserts.extend(&part.inserts);
        }
        let written =
            deletes.iter().chain(&inserts).flat_map(|fact| slots(fact, self.format)).collect();
        self.writes.push((index, if clears.is_empty() { Some(written) } else { None }));
        let is_sparing = self.format >= SPARING_FORMAT;
        let cleared = |fact: &Fact| match is_sparing && RESERVED.is_system(&fact.graph) {
            true => clears.contains(&GraphPattern::Named(fact.graph)),
            false => clears.iter().any(|graphs| graphs.matches(&fact.graph)),
        };
        let facts = self.versions.last_mut().expect("there is one for each entry");
        // These get a new index of insertion.
        let again = |fact: &&Fact| {
            inserts.contains(fact) && (cleared(fact) || !parts.is_empty() && deletes.contains(fact))
        };
        self.inserted_again.insert(index, facts.iter().filter(again).copied().collect());
        facts.retain(|fact| !cleared(fact) && !deletes.contains(fact));
        facts.extend(&inserts);
        self.staged.retain(|_, part| part.id != attempt.id);
    }

    fn parts_verdict(&self, id: TransactionId, parts: &[Vec<LogIndex>]) -> Verdict {
        let staged = |at: &LogIndex| self.staged.get(&at.0).filter(|part| part.id == id);
        let mut verdict = Verdict::Committed;
        for part in parts {
            let Some(entries) = part.iter().map(staged).collect::<Option<Vec<_>>>() else {
                return if verdict == Verdict::Committed {
                    Verdict::Rejected(Rejection::PartMissing)
                } else {
                    verdict
                };
            };
            let pieces = entries.iter().filter(|entry| entry.piece).count();
            if verdict == Verdict::Committed && pieces != if part.len() == 1 { 0 } else { 2 } {
                verdict = Verdict::Rejected(Rejection::Malformed);
            }
        }
        verdict
    }
}

fn graphs(chance: &mut StdRng) -> GraphPattern {
    match chance.random_range(0..5) {
        0 => GraphPattern::Default,
        1 => GraphPattern::AnyNamed,
        2 => GraphPattern::Any,
        _ => GraphPattern::Named(TermId::of(&term('g', chance.random_range(0..2)))),
    }
}
