//! Takes `owl:sameAs` between classes or between properties for their equivalence. Individuals are
//! never merged.
//!
//! A database may have millions of such links between individuals, which a schema cannot hold. So
//! the links are followed from the terms that the ontology shows to be classes or properties: by a
//! declaration, or by their place in an axiom.
//!
//! Up to [`LINKS_MAX`] links are all read at once. The remaining ones then count, too, in case that
//! the data uses their ends as classes or properties. Between individuals, that gives no further
//! fact. Beyond that number, each query names the terms whose links it needs.

use super::axioms::Axioms;
use crate::Result;
use crate::schema::vocabulary::IDS;
use crate::schema::{Concept, PropertyRule, Schema};
use beam_wire::{Fact, TermId};
use std::collections::{BTreeMap, BTreeSet};

/// Each link between unknown terms adds two classes and two properties to the rules, and so slows
/// patterns with a variable predicate.
const LINKS_MAX: usize = 1000;

pub type Terms = BTreeSet<TermId>;
type Link = [TermId; 2];

impl Axioms<'_> {
    /// The other axioms and their lists must have been read.
    pub(super) async fn add_same_as(&mut self, schema: &mut Schema, linked: &Terms) -> Result<()> {
        let all = [None, Some(IDS.same_as), None];
        self.provenance.keys.insert(all);
        let mut facts = self.look_up(&[all], LINKS_MAX + 1).await?;
        if facts.is_empty() {
            return Ok(());
        }

        let classes = self.classes().await?;
        let properties = self.properties().await?;
        schema.lacks_links = facts.len() > LINKS_MAX;
        if schema.lacks_links {
            let words = [IDS.rdf_type, IDS.subclass, IDS.subproperty, IDS.domain, IDS.range];
            let terms = classes.iter().chain(&properties).chain(linked).chain(&words);
            facts = self.links_from(terms.copied().collect()).await?;
        }
        facts.retain(|fact| {
            fact.subject != fact.object && (fact.object.is_iri() || fact.object.is_blank())
        });
        self.keep(&facts).await?;

        let links = BTreeSet::from_iter(self.pairs(IDS.same_as));
        let of_classes = connected(&links, classes);
        let of_properties = connected(&links, properties);
        schema.same = &of_classes | &of_properties;
        for link in links {
            let is_unknown = !schema.same.contains(&link);
            if is_unknown || of_classes.contains(&link) {
                add_equivalence(
                    schema,
                    link,
                    Concept::class,
                    (!is_unknown).then_some(IDS.subclass),
                );
            }
            if is_unknown || of_properties.contains(&link) {
                add_equivalence(
                    schema,
                    link,
                    Concept::role,
                    (!is_unknown).then_some(IDS.subproperty),
                );
            }
        }
        Ok(())
    }

    async fn classes(&mut self) -> Result<Terms> {
        let mut classes = self.declared(&[IDS.class, IDS.owl_class]).await?;
        classes.extend(self.ends(
            0,
            &[IDS.subclass, IDS.equivalent_class, IDS.intersection, IDS.union, IDS.on_property],
        ));
        classes.extend(self.ends(
            1,
            &[IDS.subclass, IDS.equivalent_class, IDS.domain, IDS.range, IDS.some_values],
        ));
        classes.extend(
            self.ends(1, &[IDS.intersection, IDS.union])
                .into_iter()
                .filter_map(|head| self.list(head))
                .flatten(),
        );
        Ok(classes)
    }

    async fn properties(&mut self) -> Result<Terms> {
        let kinds = [
            IDS.property,
            IDS.object_property,
            IDS.datatype_property,
            IDS.symmetric,
            IDS.transitive,
        ];
        let mut properties = self.declared(&kinds).await?;
        properties.extend(self.ends(0, &[IDS.subproperty, IDS.equivalent_property, IDS.inverse]));
        properties.extend(self.ends(0, &[IDS.domain, IDS.range, IDS.chain]));
        properties.extend(
            self.ends(1, &[IDS.subproperty, IDS.equivalent_property, IDS.inverse, IDS.on_property]),
        );
        properties.extend(
            self.ends(1, &[IDS.chain]).into_iter().filter_map(|head| self.list(head)).flatten(),
        );
        Ok(properties)
    }

    /// The subjects (0) or the objects (1) of some predicates.
    fn ends(&self, end: usize, predicates: &[TermId]) -> Vec<TermId> {
        predicates
            .iter()
            .flat_map(|predicate| self.pairs(*predicate))
            .map(|pair| pair[end])
            .collect()
    }

    /// The instances of some classes. The schema needs no memory for them.
    async fn declared(&mut self, classes: &[TermId]) -> Result<Terms> {
        let keys =
            Vec::from_iter(classes.iter().map(|class| [None, Some(IDS.rdf_type), Some(*class)]));
        self.provenance.keys.extend(&keys);
        Ok(self.look_up(&keys, usize::MAX).await?.iter().map(|fact| fact.subject).collect())
    }

    /// All links that are connected with some terms, in either direction.
    async fn links_from(&mut self, mut new: Terms) -> Result<Vec<Fact>> {
        let mut seen = new.clone();
        let mut links = BTreeSet::new();
        while !new.is_empty() {
            let keys_of = |term: &TermId| {
                [[Some(*term), Some(IDS.same_as), None], [None, Some(IDS.same_as), Some(*term)]]
            };
            let found =
                self.look_up(&Vec::from_iter(new.iter().flat_map(keys_of)), usize::MAX).await?;
            let ends = found.iter().flat_map(|fact| [fact.subject, fact.object]);
            new = ends.filter(|term| !term.is_literal() && seen.insert(*term)).collect();
            links.extend(found);
        }
        Ok(links.into_iter().collect())
    }
}

/// The links that lead to any of the terms, directly or through other links.
fn connected(links: &BTreeSet<Link>, terms: Terms) -> BTreeSet<Link> {
    let mut by_end: BTreeMap<TermId, Vec<Link>> = BTreeMap::new();
    for link in links {
        link.iter().for_each(|end| by_end.entry(*end).or_default().push(*link));
    }

    let mut reached = BTreeSet::new();
    let mut open = Vec::from_iter(terms);
    while let Some(term) = open.pop() {
        for link in by_end.remove(&term).unwrap_or_default() {
            reached.insert(link);
            open.extend(link);
        }
    }
    reached
}

/// Lets the ends of a link imply each other. Queries for the `hierarchy` then list that, too.
fn add_equivalence(
    schema: &mut Schema,
    link: Link,
    concept: fn(TermId) -> Concept,
    hierarchy: Option<TermId>,
) {
    let [subject, object] = link;
    for pair @ [narrow, wide] in [[subject, object], [object, subject]] {
        schema.add_edge(concept(narrow), concept(wide));
        if let Some(hierarchy) = hierarchy {
            schema.add_property_rule(
                hierarchy,
                PropertyRule::Implied { pair, witness: subject, stated_by: IDS.same_as },
            );
        }
    }
}
