//! Large transactions that are written while their parts arrive.

use super::*;
use crate::verdicts::checkpoint;
use beam_wire::Term;
use beam_wire::command::{Bulk, Command, PartBuilder};

/// Two large transactions at a time, which mostly insert, and small ones between their parts. All
/// choose among the same few facts.
fn overlapping_transactions(seed: u64) -> Model {
    let (mut model, mut chance) = (Model::new(), StdRng::seed_from_u64(seed));
    model.begin(1000);
    let mut open: [Option<(Attempt, Vec<Vec<LogIndex>>)>; 2] = [None, None];
    while model.entries.len() < 50 {
        let slot = &mut open[usize::from(chance.random_bool(0.2))];
        let (large, parts) = slot.get_or_insert_with(|| (attempt(&model), Vec::new()));
        match chance.random_range(0..10) {
            0 => {
                let [deletes, inserts] =
                    [3, 1].map(|count| (0..count).map(|_| model::quad(&mut chance)).collect());
                model.attempt(&Attempt { deletes, inserts, ..attempt(&model) });
            }
            1..=3 if parts.len() > 2 => {
                model.commit_bulk(large, std::mem::take(parts), &mut chance);
                *slot = None;
            }
            _ => parts.push(model.stage(large.id, chance.random_bool(0.05), &mut chance)),
        }
    }
    model
}

#[test]
fn views_that_adopt_drafts_agree_with_the_model() {
    let adopted = (0..48).map(|seed| {
        agrees_with(&overlapping_transactions(seed), seed, seed as u32 % 3, 1 + seed % 30)
    });
    let adopted: usize = adopted.sum();
    assert!(adopted >= 20, "only {adopted} drafts were adopted");
}

fn quad(i: u64) -> ([Term; 3], Option<Term>) {
    ([model::term('s', i), model::term('p', i % 3), model::term('o', i)], Some(model::term('g', 0)))
}

/// A view that has the facts 0 to 99, and has applied the parts of a transaction that inserts 50
/// to 249.
struct Story {
    model: Model,
    store: Store,
    applier: Applier,
    large: Attempt,
    parts: Vec<Vec<LogIndex>>,
    _directory: tempfile::TempDir,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Insert,
    Delete,
}

impl Story {
    fn new() -> Story {
        Story::with_parts(Kind::Insert)
    }

    /// With [`Kind::Delete`], the transaction deletes these facts instead.
    fn with_parts(kind: Kind) -> Story {
        let (mut model, directory) = (Model::new(), tempfile::tempdir().unwrap());
        model.begin(1000);
        model.attempt(&Attempt { inserts: (0..100).map(quad).collect(), ..attempt(&model) });
        let (store, applier) = open(directory.path(), &all(Range::ALL), 1000);
        let mut story = Story {
            large: attempt(&model),
            model,
            store,
            applier,
            parts: Vec::new(),
            _directory: directory,
        };
        for first in (50..250).step_by(5) {
            let index = story.add_part(kind, first..first + 5);
            story.parts.push(vec![index]);
        }
        story
    }

    fn add_part(&mut self, kind: Kind, facts: std::ops::Range<u64>) -> LogIndex {
        let mut part = PartBuilder::new();
        facts.map(quad).for_each(|(fact, graph)| {
            part.add_terms(kind == Kind::Insert, &fact, graph.as_ref()).unwrap()
        });
        self.model.add(model::command(Command::Part(part.build(self.large.id))), None);
        self.applier.apply(&self.rest()).unwrap().judged
    }

    fn write(&mut self, deletes: &[u64], inserts: &[u64]) {
        let [deletes, inserts] =
            [deletes, inserts].map(|facts| facts.iter().copied().map(quad).collect());
        self.model.attempt(&Attempt { deletes, inserts, ..attempt(&self.model) });
        self.applier.apply(&self.rest()).unwrap();
    }

    fn rest(&self) -> Run {
        run(&self.model.entries, self.applier.next(), self.model.entries.len() as u64)
    }

    /// Returns whether the commit took only two batches, and the number of facts afterwards.
    fn commit(self, replaces: bool) -> (bool, u64) {
        let (batches, facts) = self.commit_in_batches(replaces);
        (batches == 2, facts)
    }

    /// Returns the number of batches until the commit can be read, and the number of facts
    /// afterwards.
    fn commit_in_batches(mut self, replaces: bool) -> (usize, u64) {
        let Ok(Command::Transact(transact)) = Command::decode(&self.large.body()) else {
            panic!("it is a transaction")
        };
        let clears =
            Vec::from_iter(replaces.then(|| GraphPattern::Named(TermId::of(&model::term('g', 0)))));
        self.model.add(
            model::command(Command::Bulk(Bulk { transact, clears, parts: self.parts.clone() })),
            None,
        );
        let commit = self.applier.begin(&self.rest()).unwrap().judged;
        let mut batches = 0;
        while self.store.progress().applied < commit {
            assert!(self.applier.advance().unwrap());
            batches += 1;
        }

        assert!(
            checkpoint::has_parts(&self.store.snapshot()),
            "readers have waited for the checkpoint"
        );
        assert!(self.applier.advance().unwrap() && !self.applier.is_applying());
        assert!(!checkpoint::has_parts(&self.store.snapshot()));
        settle(&mut self.applier);
        assert_eq!(scan(&self.store, &self.applier).unwrap(), None);
        let facts = versions(&self.store, Order::Opsg, Lifetimes::LIVE).len() as u64;
        assert_eq!(self.store.progress().facts, facts);
        (batches, facts)
    }
}

#[test]
fn a_commit_takes_two_batches_whatever_its_size() {
    assert_eq!(Story::new().commit(false), (true, 250));
    assert_eq!(Story::new().commit(true), (true, 200));
    let mut unrelated = Story::new();
    unrelated.write(&[7], &[300, 301, 60]);
    assert_eq!(unrelated.commit(false), (true, 251));
    let mut sent_twice = Story::new();
    sent_twice.parts[39] = vec![sent_twice.add_part(Kind::Insert, 245..250)];
    assert_eq!(sent_twice.commit(false), (true, 250));
}

#[test]
fn drafted_deletes_take_as_few_batches_as_no_deletes() {
    let deleting = || Story::with_parts(Kind::Delete);
    // One batch adopts the tombstones, and each of the two passes takes one for the facts that are
    // left.
    assert_eq!(deleting().commit_in_batches(false), (3, 50));

    let mut inserted_meanwhile = deleting();
    inserted_meanwhile.write(&[7], &[200, 300]);
    assert_eq!(inserted_meanwhile.commit_in_batches(false), (3, 50));

    let mut repeated = deleting();
    let index = repeated.add_part(Kind::Delete, 48..53);
    repeated.parts.push(vec![index]);
    assert_eq!(repeated.commit_in_batches(false), (3, 48));
}

#[test]
fn drafted_deletes_are_not_adopted_if_their_rows_have_changed() {
    let changes: [fn(&mut Story); 3] = [
        |story| story.write(&[60], &[]),
        |story| {
            story.write(&[60], &[]);
            story.write(&[], &[60]);
        },
        |story| {
            story.store.rewrite_job().unwrap().unwrap().write(&|| false).unwrap().switch().unwrap()
        },
    ];
    for change in changes {
        let mut story = Story::with_parts(Kind::Delete);
        change(&mut story);
        let (batches, facts) = story.commit_in_batches(false);
        assert!(batches > 3 && facts == 50, "{batches} batches leave {facts} facts");
    }
    assert_eq!(Story::with_parts(Kind::Delete).commit_in_batches(true).1, 0);
}

#[test]
fn a_draft_is_not_adopted_if_others_have_written_its_facts_or_a_part_is_left_out() {
    for (deletes, inserts) in [(&[60][..], &[][..]), (&[], &[200])] {
        for (replaces, expected) in [(false, (false, 250)), (true, (true, 200))] {
            let mut story = Story::new();
            story.write(deletes, inserts);
            assert_eq!(story.commit(replaces), expected, "{deletes:?} {inserts:?}");
        }
    }
    let mut left_out = Story::new();
    left_out.parts.pop();
    assert_eq!(left_out.commit(false), (false, 245));
}

#[test]
fn the_files_of_a_draft_go_when_its_transaction_expires() {
    let mut story = Story::new();
    let unnamed_bytes = |store: &Store| {
        store.merge_all(false).unwrap();
        store.disk_bytes() - store.snapshot().files().map(|file| file.hashes().bytes).sum::<u64>()
    };
    assert!(unnamed_bytes(&story.store) > 0);
    (0..1000).for_each(|_| story.model.add(Entry::Skip, None));
    story.applier.apply(&story.rest()).unwrap();
    assert_eq!(unnamed_bytes(&story.store), 0);
}
