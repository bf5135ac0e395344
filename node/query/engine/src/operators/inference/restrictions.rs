//! Adds `owl:hasValue` and `owl:someValuesFrom` to a schema: their rules, and which of them implies
//! which.
//!
//! Ontologies write the same restriction many times, as different blank nodes. The first of them
//! gets the rule, and the others become equivalent to it.

use crate::Result;
use crate::context::Cx;
use crate::limits::memory::Held;
use crate::schema::vocabulary::IDS;
use crate::schema::{ClassRule, Concept, Direction, Kind, PropertyRule, Schema};
use beam_wire::TermId;
use std::collections::{BTreeMap, BTreeSet};

/// The memory of a restriction, or of an implication between two.
const ITEM_BYTES: usize = 768;

/// A property, and a value or a class.
type Key = [TermId; 2];

/// The nodes that state each restriction.
#[derive(Default)]
pub struct Restrictions {
    pub values: BTreeMap<Key, Vec<TermId>>,
    pub classes: BTreeMap<Key, Vec<TermId>>,
}

impl Restrictions {
    pub async fn add_to(self, schema: &mut Schema, cx: Cx<'_>, held: &mut Held) -> Result<()> {
        for nodes in self.values.values().chain(self.classes.values()) {
            for other in &nodes[1..] {
                add_subclass(schema, nodes[0], *other);
                add_subclass(schema, *other, nodes[0]);
            }
        }
        for ([property, _], nodes) in
            self.classes.iter().filter(|([_, class], _)| *class == IDS.thing)
        {
            schema.add_edge(Concept::role(*property), Concept::class(nodes[0]));
        }
        self.add_values(schema, cx, held).await?;
        let implied = self.order_classes(schema, cx, held).await?;
        for (key @ &[property, class], nodes) in
            self.classes.iter().filter(|([_, class], _)| *class != IDS.thing)
        {
            // Of two that imply each other, one must keep its rule.
            let wider =
                implied[key].iter().filter(|other| *other < key || !implied[*other].contains(key));
            let wider = wider.map(|other| self.classes[other][0]).collect();
            schema.class_rules.entry(nodes[0]).or_default().push(ClassRule::SomeValues {
                property,
                class,
                wider,
            });
        }
        Ok(())
    }

    /// The members of an `owl:hasValue` have that value. So they are in the same restriction on a
    /// wider property.
    async fn add_values(&self, schema: &mut Schema, cx: Cx<'_>, held: &mut Held) -> Result<()> {
        for (&[property, value], nodes) in &self.values {
            let class = nodes[0];
            schema
                .class_rules
                .entry(class)
                .or_default()
                .push(ClassRule::HasValue { property, value });
            schema
                .property_rules
                .entry(property)
                .or_default()
                .push(PropertyRule::ValueOf { class, value });
            for above in schema.reach(Concept::role(property), Direction::Up) {
                cx.work(0).await;
                if above.kind == Kind::Forward
                    && let Some(others) = self.values.get(&[above.term, value])
                {
                    add_subclass(schema, class, others[0]);
                    reserve(schema, held)?;
                }
            }
        }
        Ok(())
    }

    /// An `owl:someValuesFrom` implies those with a wider property and a wider class. That class
    /// may be a restriction itself, so this goes on until it finds no more. Returns what each
    /// implies, itself included.
    async fn order_classes(
        &self,
        schema: &mut Schema,
        cx: Cx<'_>,
        held: &mut Held,
    ) -> Result<BTreeMap<Key, BTreeSet<Key>>> {
        let mut implied =
            BTreeMap::from_iter(self.classes.keys().map(|key| (*key, BTreeSet::from([*key]))));
        loop {
            let mut has_more = false;
            for (key @ &[property, class], known) in &mut implied {
                let mut classes = schema.reach(Concept::class(class), Direction::Up);
                classes.push(Concept::class(IDS.thing));
                for role in schema.reach(Concept::role(property), Direction::Up) {
                    cx.work(classes.len()).await;
                    for other in classes.iter().map(|class| [role.term, class.term]) {
                        if role.kind == Kind::Forward
                            && let Some(nodes) = self.classes.get(&other)
                            && known.insert(other)
                        {
                            reserve(schema, held)?;
                            add_subclass(schema, self.classes[key][0], nodes[0]);
                            has_more = true;
                        }
                    }
                }
            }
            if !has_more {
                return Ok(implied);
            }
        }
    }
}

fn add_subclass(schema: &mut Schema, narrow: TermId, wide: TermId) {
    if narrow != wide {
        schema.add_implied_subclass([narrow, wide], [narrow, IDS.on_property]);
    }
}

/// Counts the memory of a restriction or an implication. They can be as many as the square of the
/// axioms.
pub fn reserve(schema: &mut Schema, held: &mut Held) -> Result<()> {
    schema.bytes += ITEM_BYTES;
    held.resize(schema.bytes)
}
