//! Adds `owl:hasValue` and `owl:someValuesFrom` to a schema: their rules, and which of them implies which.
//!
//! Ontologies write the same restriction many times, as different blank nodes. The first of them gets the rule, and the others become
//! equivalent to it.

use super::schema::{ClassRule, Concept, Direction, Kind, PropertyRule, Schema};
use super::vocabulary::IDS;
use crate::Result;
use crate::context::Cx;
use beam_wire::TermId;
use std::collections::{BTreeMap, BTreeSet};

/// The memory of an implication between two restrictions.
const EDGE_BYTES: usize = 192;

/// A property, and a value or a class.
type Key = [TermId; 2];

/// The nodes that state each restriction.
#[derive(Default)]
pub struct Restrictions {
    pub values: BTreeMap<Key, Vec<TermId>>,
    pub classes: BTreeMap<Key, Vec<TermId>>,
}

impl Restrictions {
    pub async fn add_to(self, schema: &mut Schema, cx: Cx<'_>) -> Result<()> {
        for nodes in self.values.values().chain(self.classes.values()) {
            let first = Concept::class(nodes[0]);
            for other in nodes[1..].iter().copied().map(Concept::class) {
                schema.add_edge(first, other);
                schema.add_edge(other, first);
            }
        }
        for ([property, _], nodes) in self.classes.iter().filter(|([_, class], _)| *class == IDS.thing) {
            schema.add_edge(Concept::role(*property), Concept::class(nodes[0]));
        }
        self.add_values(schema, cx).await;
        let implied = self.order_classes(schema, cx).await?;
        for (key @ &[property, class], nodes) in self.classes.iter().filter(|([_, class], _)| *class != IDS.thing) {
            // Of two that imply each other, one must keep its rule.
            let wider = implied[key].iter().filter(|other| *other < key || !implied[*other].contains(key));
            let wider = wider.map(|other| self.classes[other][0]).collect();
            schema.class_rules.entry(nodes[0]).or_default().push(ClassRule::SomeValues { property, class, wider });
        }
        Ok(())
    }

    /// The members of an `owl:hasValue` have that value. So they are in the domains of its property, and in other such classes.
    async fn add_values(&self, schema: &mut Schema, cx: Cx<'_>) {
        for (&[property, value], nodes) in &self.values {
            let class = nodes[0];
            schema.class_rules.entry(class).or_default().push(ClassRule::HasValue { property, value });
            schema.property_rules.entry(property).or_default().push(PropertyRule::ValueOf { class, value });
            for above in schema.reach(Concept::role(property), Direction::Up) {
                match (above.kind, self.values.get(&[above.term, value])) {
                    (Kind::Class, _) => schema.add_edge(Concept::class(class), above),
                    (Kind::Forward, Some(others)) => schema.add_edge(Concept::class(class), Concept::class(others[0])),
                    _ => {}
                }
                cx.work(0).await;
            }
        }
    }

    /// An `owl:someValuesFrom` implies those with a wider property and a wider class. That class may be a restriction itself, so this
    /// goes on until it finds no more. Returns what each implies, itself included.
    async fn order_classes(&self, schema: &mut Schema, cx: Cx<'_>) -> Result<BTreeMap<Key, BTreeSet<Key>>> {
        let mut implied = BTreeMap::from_iter(self.classes.keys().map(|key| (*key, BTreeSet::from([*key]))));
        let mut held = cx.memory.hold("the restrictions of the schema");
        let mut edges = 0;
        loop {
            let before = edges;
            for (key, known) in &mut implied {
                let above = keys_above(schema, *key);
                cx.work(above.len()).await;
                for other in above.iter().filter(|other| self.classes.contains_key(*other) && known.insert(**other)) {
                    schema.add_edge(Concept::class(self.classes[key][0]), Concept::class(self.classes[other][0]));
                    edges += 1;
                }
                held.resize(edges * EDGE_BYTES)?;
            }
            if edges == before {
                return Ok(implied);
            }
        }
    }
}

fn keys_above(schema: &Schema, [property, class]: Key) -> Vec<Key> {
    let mut roles = schema.reach(Concept::role(property), Direction::Up);
    roles.retain(|role| role.kind == Kind::Forward);
    let classes =
        schema.reach(Concept::class(class), Direction::Up).into_iter().map(|class| class.term).chain([IDS.thing]);
    classes.flat_map(|class| roles.iter().map(move |role| [role.term, class])).collect()
}
