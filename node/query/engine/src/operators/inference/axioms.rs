//! The facts of an ontology, as they are read, and where they came from.

use crate::Result;
use crate::context::Cx;
use crate::context::look_up::look_up;
use crate::limits::fact_key::Key;
use crate::limits::memory::Held;
use crate::schema::Provenance;
use crate::schema::vocabulary::IDS;
use beam_wire::graphs::Graphs;
use beam_wire::{Fact, TermId};
use std::collections::{BTreeMap, BTreeSet};

/// The memory of an axiom, with its edges, its rules and its terms.
const AXIOM_BYTES: usize = 1024;

pub struct Axioms<'a> {
    cx: Cx<'a>,
    graphs: &'a Graphs,
    /// The objects by predicate and subject.
    facts: BTreeMap<TermId, BTreeMap<TermId, BTreeSet<TermId>>>,
    /// The keys whose facts are among those.
    kept_keys: BTreeSet<Key>,
    pub provenance: Provenance,
    pub bytes: usize,
    held: Held,
}

impl<'a> Axioms<'a> {
    pub fn new(cx: Cx<'a>, graphs: &'a Graphs) -> Axioms<'a> {
        let held = cx.resources.memory.hold("the axioms of the ontology");
        Axioms {
            cx,
            graphs,
            facts: BTreeMap::new(),
            kept_keys: BTreeSet::new(),
            provenance: Provenance::default(),
            bytes: 0,
            held,
        }
    }

    pub async fn read_predicates(&mut self, predicates: &[TermId], enough: usize) -> Result<()> {
        self.read(
            predicates.iter().map(|predicate| [None, Some(*predicate), None]).collect(),
            enough,
        )
        .await
    }

    pub async fn read_instances(&mut self, classes: &[TermId], enough: usize) -> Result<()> {
        self.read(
            classes.iter().map(|class| [None, Some(IDS.rdf_type), Some(*class)]).collect(),
            enough,
        )
        .await
    }

    /// Reads one cell of all lists at a time.
    pub async fn read_lists(&mut self) -> Result<()> {
        let heads = [IDS.chain, IDS.intersection, IDS.union]
            .into_iter()
            .flat_map(|predicate| self.pairs(predicate));
        let mut cells = Vec::from_iter(heads.map(|[_, head]| head));
        let mut seen = BTreeSet::from([IDS.nil]);
        while !cells.is_empty() {
            cells.retain(|cell| seen.insert(*cell));
            let keys_of = |cell: &TermId| {
                [IDS.first, IDS.rest].map(|predicate| [Some(*cell), Some(predicate), None])
            };
            self.read(cells.iter().flat_map(keys_of).collect(), usize::MAX).await?;
            cells = cells.iter().flat_map(|cell| self.objects(*cell, IDS.rest)).collect();
        }
        Ok(())
    }

    /// Reads the keys that it has not read yet, until it has `enough` facts.
    async fn read(&mut self, mut keys: Vec<Key>, enough: usize) -> Result<()> {
        keys.retain(|key| self.kept_keys.insert(*key));
        self.provenance.keys.extend(&keys);
        let facts = self.look_up(&keys, enough).await?;
        self.keep(&facts).await
    }

    /// The facts of some keys, without keeping them. The [`Provenance`] must have keys that cover
    /// these.
    pub async fn look_up(&mut self, keys: &[Key], enough: usize) -> Result<Vec<Fact>> {
        let facts = look_up(self.cx, keys, self.graphs, enough).await?;
        for fact in &facts {
            self.provenance.witnesses.entry(fact.graph).or_insert(*fact);
        }
        Ok(facts)
    }

    pub async fn keep(&mut self, facts: &[Fact]) -> Result<()> {
        for fact in facts {
            self.bytes += AXIOM_BYTES;
            self.held.resize(self.bytes)?;
            self.facts
                .entry(fact.predicate)
                .or_default()
                .entry(fact.subject)
                .or_default()
                .insert(fact.object);
            self.cx.work(0).await;
        }
        Ok(())
    }

    /// The subjects and objects of a predicate.
    pub fn pairs(&self, predicate: TermId) -> impl Iterator<Item = [TermId; 2]> {
        self.facts
            .get(&predicate)
            .into_iter()
            .flatten()
            .flat_map(|(s, objects)| objects.iter().map(|o| [*s, *o]))
    }

    pub fn objects(&self, subject: TermId, predicate: TermId) -> impl Iterator<Item = TermId> {
        self.facts
            .get(&predicate)
            .and_then(|subjects| subjects.get(&subject))
            .into_iter()
            .flatten()
            .copied()
    }

    pub fn terms(&self) -> BTreeSet<TermId> {
        self.facts.keys().flat_map(|predicate| self.pairs(*predicate)).flatten().collect()
    }

    /// The items of a list; none if it is empty or broken.
    pub fn list(&self, mut cell: TermId) -> Option<Vec<TermId>> {
        let mut items = Vec::new();
        let mut seen = BTreeSet::new();
        while cell != IDS.nil && seen.insert(cell) {
            items.push(self.objects(cell, IDS.first).next()?);
            cell = self.objects(cell, IDS.rest).next()?;
        }
        (cell == IDS.nil && !items.is_empty()).then_some(items)
    }
}
