//! Reads the axioms of some graphs, and makes a schema of them.

use super::restrictions::{Restrictions, reserve};
use super::schema::{ClassRule, Concept, Direction, Ignored, Kind, PropertyRule, Schema};
use super::vocabulary::{IDS, id_of, iris};
use crate::context::{Context, Cx, Options};
use crate::data::Read;
use crate::dataset::Graphs;
use crate::provider::terms_with;
use crate::{Held, Result};
use beam_wire::TermId;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::settings::Inference;
use beam_wire::term::XSD;
use futures::TryStreamExt;
use oxrdf::{NamedNode, Term};
use std::collections::{BTreeMap, BTreeSet};

/// The memory of an axiom, with its edges and its terms.
const AXIOM_BYTES: usize = 512;

/// Facts that were read.
pub struct Axioms<'a> {
    cx: Cx<'a>,
    graphs: &'a Graphs,
    /// The objects by predicate and subject.
    facts: BTreeMap<TermId, BTreeMap<TermId, BTreeSet<TermId>>>,
    reads: Vec<Pattern>,
    bytes: usize,
    held: Held,
}

pub async fn schema(outer: Cx<'_>, level: Inference, graphs: &Graphs) -> Result<Schema> {
    // The query has no use for the ids and the texts of the whole schema.
    let options = Options::new(&outer.options.env, outer.options.limits.clone());
    let cx = &Context::new(outer.data, options, outer.dataset.clone());
    let mut axioms = Axioms::new(cx, graphs);
    let mut schema = built_in(level);
    let mut words = vec![IDS.subclass, IDS.subproperty, IDS.domain, IDS.range];
    if level == Inference::Owl {
        words.extend(IDS.of_owl().into_iter().chain([IDS.on_property]));
        axioms.read_instances(&[IDS.symmetric, IDS.transitive], usize::MAX).await?;
    }
    axioms.read_predicates(&words, usize::MAX).await?;
    axioms.read_lists().await?;
    axioms.add_characteristics(&mut schema);
    axioms.add_edges(&mut schema).await?;
    let ids = cx.ids.number(axioms.terms())?;
    schema.terms.extend(cx.ids.term_ids(&ids)?.into_iter().zip(terms_with(cx, ids).await?));
    axioms.add_rules(&mut schema);
    let held = &mut cx.memory.hold("the restrictions of the schema");
    axioms.restrictions(&mut schema, held)?.add_to(&mut schema, cx, held).await?;
    schema.reads = axioms.reads;
    schema.bytes += axioms.bytes;
    Ok(schema)
}

/// What the vocabulary says about itself.
fn built_in(level: Inference) -> Schema {
    let mut schema = Schema::default();
    schema.terms.extend(iris().into_iter().map(|iri| (id_of(&iri), NamedNode::new_unchecked(iri).into())));
    schema.property_rules.insert(IDS.rdf_type, vec![PropertyRule::Types]);
    for (order, equivalence, classes) in [
        (IDS.subclass, IDS.equivalent_class, vec![IDS.class, IDS.owl_class]),
        (IDS.subproperty, IDS.equivalent_property, vec![IDS.property, IDS.object_property, IDS.datatype_property]),
    ] {
        schema.property_rules.insert(order, vec![PropertyRule::Transitive, PropertyRule::Reflexive(classes)]);
        if level == Inference::Owl {
            schema.add_edge(Concept::role(equivalence), Concept::role(order));
            schema.add_edge(Concept::role(equivalence), Concept::role(equivalence).inverse());
        }
    }
    schema
}

impl<'a> Axioms<'a> {
    pub fn new(cx: Cx<'a>, graphs: &'a Graphs) -> Axioms<'a> {
        Axioms {
            cx,
            graphs,
            facts: BTreeMap::new(),
            reads: Vec::new(),
            bytes: 0,
            held: cx.memory.hold("the axioms of the schema"),
        }
    }

    /// Reads the facts of those predicates that it does not have yet, until it has `enough`.
    pub async fn read_predicates(&mut self, predicates: &[TermId], enough: usize) -> Result<()> {
        let new = Vec::from_iter(predicates.iter().filter(|own| !self.facts.contains_key(own)).map(|own| [*own; 3]));
        self.facts.extend(new.iter().map(|key| (key[1], BTreeMap::new())));
        self.read([false, true, false], new, enough).await
    }

    pub async fn read_instances(&mut self, classes: &[TermId], enough: usize) -> Result<()> {
        self.read([false, true, true], classes.iter().map(|class| [*class, IDS.rdf_type, *class]).collect(), enough)
            .await
    }

    /// Only the given places of the keys count.
    async fn read(&mut self, given: [bool; 3], keys: Vec<[TermId; 3]>, mut enough: usize) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        let Context { ids, data, .. } = self.cx;
        let numbers = ids.number(keys.into_flattened())?;
        let only_given = |key: &[_]| std::array::from_fn(|i| if given[i] { key[i] } else { 0 });
        let keys = BTreeSet::from_iter(numbers.chunks(3).map(only_given)).into_iter().collect();
        let read = Read { given, keys, by_object: false, objects: None, graphs: self.graphs.clone(), is_merged: false };
        for key in &read.keys {
            self.reads.push(read.pattern(ids.key_terms(), key, GraphPattern::Any)?);
        }
        let mut facts = ids.read(*data, read);
        while enough > 0
            && let Some([s, p, o, _]) = facts.try_next().await?
        {
            self.bytes += s.len() * AXIOM_BYTES;
            self.held.resize(self.bytes)?;
            for ((s, p), o) in ids.term_ids(&s)?.into_iter().zip(ids.term_ids(&p)?).zip(ids.term_ids(&o)?) {
                self.facts.entry(p).or_default().entry(s).or_default().insert(o);
            }
            enough = enough.saturating_sub(s.len());
            self.cx.work(8 * s.len()).await;
        }
        Ok(())
    }

    /// One cell of all lists at a time.
    async fn read_lists(&mut self) -> Result<()> {
        let heads = [IDS.chain, IDS.intersection, IDS.union].into_iter().flat_map(|predicate| self.pairs(predicate));
        let mut cells = Vec::from_iter(heads.map(|[_, head]| head));
        let mut seen = BTreeSet::from([IDS.nil]);
        while !cells.is_empty() {
            cells.retain(|cell| seen.insert(*cell));
            let keys = cells.iter().flat_map(|cell| [IDS.first, IDS.rest].map(|predicate| [*cell, predicate, *cell]));
            self.read([true, true, false], keys.collect(), usize::MAX).await?;
            cells = cells.iter().flat_map(|cell| self.objects(*cell, IDS.rest)).collect();
        }
        Ok(())
    }

    /// The subjects and objects of a predicate.
    pub fn pairs(&self, predicate: TermId) -> impl Iterator<Item = [TermId; 2]> {
        self.facts.get(&predicate).into_iter().flatten().flat_map(|(s, objects)| objects.iter().map(|o| [*s, *o]))
    }

    fn objects(&self, subject: TermId, predicate: TermId) -> impl Iterator<Item = TermId> {
        self.facts.get(&predicate).and_then(|subjects| subjects.get(&subject)).into_iter().flatten().copied()
    }

    fn terms(&self) -> BTreeSet<TermId> {
        self.facts.keys().flat_map(|predicate| self.pairs(*predicate)).flatten().collect()
    }

    /// None if it is empty or broken.
    fn list(&self, mut cell: TermId) -> Option<Vec<TermId>> {
        let (mut items, mut seen) = (Vec::new(), BTreeSet::new());
        while cell != IDS.nil && seen.insert(cell) {
            items.push(self.objects(cell, IDS.first).next()?);
            cell = self.objects(cell, IDS.rest).next()?;
        }
        (cell == IDS.nil && !items.is_empty()).then_some(items)
    }

    fn add_characteristics(&self, schema: &mut Schema) {
        for [property, class] in self.pairs(IDS.rdf_type) {
            match class == IDS.symmetric {
                true => schema.add_edge(Concept::role(property), Concept::role(property).inverse()),
                false => schema.property_rules.entry(property).or_default().push(PropertyRule::Transitive),
            }
        }
        for [one, other] in self.pairs(IDS.inverse).map(|pair| pair.map(Concept::role)) {
            schema.add_edge(one, other.inverse());
            schema.add_edge(other, one.inverse());
        }
    }

    /// A subproperty of `rdfs:subClassOf` states subclasses, too, and so on. So this goes on until it finds no further such role.
    async fn add_edges(&mut self, schema: &mut Schema) -> Result<()> {
        let words = [
            (IDS.subproperty, Kind::Forward, Kind::Forward),
            (IDS.subclass, Kind::Class, Kind::Class),
            (IDS.domain, Kind::Forward, Kind::Class),
            (IDS.range, Kind::Inverse, Kind::Class),
        ];
        for (word, from, to) in words {
            let mut done = BTreeSet::new();
            while let Some(role) =
                schema.reach(Concept::role(word), Direction::Down).into_iter().find(|role| done.insert(*role))
            {
                self.read_predicates(&[role.term], usize::MAX).await?;
                for [s, o] in Vec::from_iter(self.pairs(role.term).map(|pair| role.oriented(pair))) {
                    schema.add_edge(Concept { term: s, kind: from }, Concept { term: o, kind: to });
                    self.cx.work(0).await;
                }
            }
        }
        Ok(())
    }

    fn add_rules(&self, schema: &mut Schema) {
        for predicate in [IDS.chain, IDS.intersection, IDS.union] {
            for [subject, head] in self.pairs(predicate) {
                match self.list(head) {
                    Some(items) => add_list_rule(schema, subject, predicate, items),
                    None => schema.ignored.push(Ignored { subject, predicate, reason: "its list is empty or broken" }),
                }
            }
        }
    }

    fn restrictions(&self, schema: &mut Schema, held: &mut Held) -> Result<Restrictions> {
        let mut all = Restrictions::default();
        for [subject, property] in self.pairs(IDS.on_property) {
            for value in self.objects(subject, IDS.has_value) {
                reserve(schema, held)?;
                all.values.entry([property, value]).or_default().push(subject);
            }
            for class in self.objects(subject, IDS.some_values) {
                reserve(schema, held)?;
                let is_datatype =
                    matches!(&schema.terms[&class], Term::NamedNode(iri) if iri.as_str().starts_with(XSD));
                if is_datatype || class == IDS.literal {
                    let reason = "literals have no classes";
                    schema.ignored.push(Ignored { subject, predicate: IDS.some_values, reason });
                } else {
                    all.classes.entry([property, class]).or_default().push(subject);
                }
            }
        }
        Ok(all)
    }
}

fn add_list_rule(schema: &mut Schema, subject: TermId, predicate: TermId, mut items: Vec<TermId>) {
    if predicate == IDS.chain {
        schema.property_rules.entry(subject).or_default().push(PropertyRule::Chain(items));
    } else if predicate == IDS.union {
        items.iter().for_each(|part| schema.add_edge(Concept::class(*part), Concept::class(subject)));
    } else {
        items.retain(|part| *part != IDS.thing);
        items.iter().for_each(|part| schema.add_edge(Concept::class(subject), Concept::class(*part)));
        schema
            .class_rules
            .entry(subject)
            .or_default()
            .extend((!items.is_empty()).then_some(ClassRule::Intersection(items)));
    }
}
