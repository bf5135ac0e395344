//! A reference model of the database: applies the entries of a log in order, in the simplest way. It shares no code with views, and
//! tests compare every answer with it.

use anyhow::{Context, Result, ensure};
use beam_remote::log::RemoteLog;
use beam_wire::command::{AccessPath, Command, FactRef, Genesis, Part, Rejection, Transact, Verdict};
use beam_wire::env::Env;
use beam_wire::fact::GraphPattern;
use beam_wire::message::log::Entry;
use beam_wire::{Fact, LogIndex, Term, TermId, TransactionId, Version};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

/// A query that the model can answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Asked {
    /// The objects of a subject and a predicate.
    Objects(Term, Term),
    /// The subjects of a predicate and an object.
    Subjects(Term, Term),
    /// Subjects and objects of a predicate.
    Pairs(Term),
    /// The same in a named graph.
    InGraph(Term, Term),
}

impl Asked {
    /// The same query in SPARQL.
    pub fn sparql(&self) -> String {
        match self {
            Asked::Objects(s, p) => format!("SELECT ?o {{ {} {} ?o }}", text(s), text(p)),
            Asked::Subjects(p, o) => format!("SELECT ?s {{ ?s {} {} }}", text(p), text(o)),
            Asked::Pairs(p) => format!("SELECT ?s ?o {{ ?s {} ?o }}", text(p)),
            Asked::InGraph(g, p) => format!("SELECT ?s ?o {{ GRAPH {} {{ ?s {} ?o }} }}", text(g), text(p)),
        }
    }
}

fn text(term: &Term) -> String {
    match term {
        Term::Iri(iri) => format!("<{iri}>"),
        Term::Literal { lexical, datatype } => format!("\"{lexical}\"^^<{datatype}>"),
        other => panic!("the model cannot query {other:?}"),
    }
}

/// The rows of an answer, without order.
pub type Rows = BTreeSet<Vec<String>>;

/// Converts rows for comparison.
pub fn rows<'r>(rows: impl IntoIterator<Item = &'r Vec<Option<Term>>>) -> Rows {
    rows.into_iter().map(|row| row.iter().map(|term| term.as_ref().map(text).unwrap_or_default()).collect()).collect()
}

/// An answer of the cluster.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The version it was read at.
    pub version: Version,
    /// The query.
    pub asked: Asked,
    /// Its rows.
    pub rows: Rows,
}

/// The database after some entries of the log.
#[derive(Default)]
pub struct Model {
    rules: Option<Genesis>,
    facts: BTreeSet<Fact>,
    terms: HashMap<TermId, Term>,
    slots: Vec<u64>,
    committed: HashMap<TransactionId, u64>,
    /// Parts of large transactions, by their entries.
    parts: BTreeMap<u64, Part>,
    /// The verdict of each transaction, by its entry.
    pub verdicts: BTreeMap<u64, Verdict>,
}

/// What one entry of a transaction writes: the ids of its term table, its terms, deletes and inserts.
type Written<'a> = (Vec<TermId>, &'a [Term], &'a [FactRef], &'a [FactRef]);

/// Reads the whole log.
pub async fn read_log(env: &Env, log: &RemoteLog, patience: Duration) -> Result<Vec<Entry>> {
    let end = log.tail(true, env.now() + patience).await?;
    let mut reader = log.read(None, LogIndex(1), true);
    let mut entries = Vec::new();
    while reader.position() <= end.index {
        let frame = env.timeout(patience, reader.next()).await.context("reading the log")??;
        entries.extend(frame.context("the log ended")?.entries);
    }
    Ok(entries)
}

impl Model {
    /// Applies a log, and compares each answer with the facts at its version.
    pub fn check(log: &[Entry], mut answers: Vec<Answer>) -> Result<Model> {
        answers.sort_by_key(|answer| answer.version.index);
        let mut model = Model::default();
        let mut answers = answers.iter().peekable();
        for (index, entry) in (1..).zip(log) {
            model.advance(index, entry);
            while let Some(answer) = answers.next_if(|answer| answer.version.index.0 == index) {
                let expected = model.rows(&answer.asked);
                let Answer { version, asked, rows } = answer;
                ensure!(*rows == expected, "{asked:?} at {version} returned {rows:?}, expected {expected:?}");
            }
        }
        ensure!(answers.next().is_none(), "an answer has a version beyond the end of the log");
        Ok(model)
    }

    /// The entry of a committed transaction.
    pub fn committed(&self, id: &TransactionId) -> Option<LogIndex> {
        self.committed.get(id).copied().map(LogIndex)
    }

    /// The answer to a query after the last applied entry.
    pub fn rows(&self, asked: &Asked) -> Rows {
        let id = TermId::of;
        let text = |id: &TermId| text(&id.inline().unwrap_or_else(|| self.terms[id].clone()));
        let of = |fact: &Fact| match asked {
            Asked::Objects(s, p) => {
                (fact.subject == id(s) && fact.predicate == id(p)).then(|| vec![text(&fact.object)])
            }
            Asked::Subjects(p, o) => {
                (fact.predicate == id(p) && fact.object == id(o)).then(|| vec![text(&fact.subject)])
            }
            Asked::Pairs(p) => (fact.predicate == id(p)).then(|| vec![text(&fact.subject), text(&fact.object)]),
            Asked::InGraph(g, p) => {
                (fact.graph == id(g) && fact.predicate == id(p)).then(|| vec![text(&fact.subject), text(&fact.object)])
            }
        };
        self.facts.iter().filter_map(of).collect()
    }

    /// Applies one entry. Returns the deleted and the inserted facts.
    pub fn advance(&mut self, index: u64, entry: &Entry) -> (BTreeSet<Fact>, BTreeSet<Fact>) {
        let Entry::Data { body, .. } = entry else { return Default::default() };
        match Command::decode(body) {
            Ok(Command::Genesis(genesis)) if self.rules.is_none() => {
                self.slots = vec![0; 1 << genesis.slots_log2];
                self.rules = Some(genesis);
            }
            Ok(Command::Transact(transact)) => {
                let verdict = self.verdict(index, &transact);
                self.verdicts.insert(index, verdict);
                if verdict == Verdict::Committed {
                    return self.apply(index, &transact, &[], &[]);
                }
            }
            Ok(Command::Part(part)) => drop(self.parts.insert(index, part)),
            Ok(Command::Bulk(bulk)) => {
                let of_id = |at: LogIndex| self.parts.get(&at.0).filter(|part| part.id == bulk.transact.id).cloned();
                let parts: Option<Vec<Part>> = bulk.entries().map(of_id).collect();
                let verdict = match (self.verdict(index, &bulk.transact), &parts) {
                    (Verdict::Committed, None) => Verdict::Rejected(Rejection::PartMissing),
                    (verdict, _) => verdict,
                };
                self.verdicts.insert(index, verdict);
                if let (Verdict::Committed, Some(parts)) = (verdict, parts) {
                    return self.apply(index, &bulk.transact, &bulk.clears, &parts);
                }
            }
            _ => {}
        }
        Default::default()
    }

    fn verdict(&self, index: u64, transact: &Transact) -> Verdict {
        let window = self.rules.as_ref().expect("the genesis comes first").window;
        if index - transact.id.born.0 > window {
            return Verdict::Expired;
        }
        if let Some(of) = self.committed.get(&transact.id).filter(|of| index - **of <= window) {
            return Verdict::Duplicate { of: LogIndex(*of) };
        }
        let written = transact.reads.iter().map(|hash| self.slots[*hash as usize % self.slots.len()]);
        match written.max().filter(|with| *with > transact.read_index.0) {
            Some(with) => Verdict::Conflict { with: LogIndex(with) },
            None => Verdict::Committed,
        }
    }

    fn apply(
        &mut self,
        index: u64,
        transact: &Transact,
        clears: &[GraphPattern],
        parts: &[Part],
    ) -> (BTreeSet<Fact>, BTreeSet<Fact>) {
        self.committed.insert(transact.id, index);
        let before = self.facts.clone();
        if !clears.is_empty() {
            // Any reader may have read a cleared fact.
            self.slots.fill(index);
        }
        self.facts.retain(|fact| !clears.iter().any(|graphs| graphs.matches(&fact.graph)));
        let own = (transact.term_ids(), &transact.terms[..], &transact.deletes[..], &transact.inserts[..]);
        let parts = parts.iter().map(|part| (part.term_ids(), &part.terms[..], &part.deletes[..], &part.inserts[..]));
        let all: Vec<Written<'_>> = std::iter::once(own).chain(parts).collect();
        for (ids, terms, deletes, inserts) in &all {
            self.terms.extend(ids.iter().copied().zip(terms.iter().cloned()));
            for fact in deletes.iter().chain(*inserts) {
                let Fact { subject, predicate, object, graph } = fact.fact(ids);
                for hash in AccessPath::classes([subject, predicate, object, graph].map(|id| id.point())) {
                    let slot = hash as usize % self.slots.len();
                    self.slots[slot] = index;
                }
            }
        }
        for (ids, _, deletes, _) in &all {
            for fact in *deletes {
                self.facts.remove(&fact.fact(ids));
            }
        }
        for (ids, _, _, inserts) in &all {
            self.facts.extend(inserts.iter().map(|fact| fact.fact(ids)));
        }
        (before.difference(&self.facts).copied().collect(), self.facts.difference(&before).copied().collect())
    }
}
