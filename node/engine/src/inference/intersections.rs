//! Many intersections that are defined by one another.
//!
//! As joins, they would be expanded in each of their orders. But they are all about one node. So an operator collects the other classes
//! of each node, and chains forward from these, once for all nodes that have the same ones.

use super::AnyOf;
use super::schema::{ClassRule, Concept, Direction, Kind, Schema};
use crate::batch::{Batch, Rows, Var};
use crate::bits::Bits;
use crate::context::Cx;
use crate::cost::Cost;
use crate::fragment::Printer;
use crate::plan::Join;
use crate::provider::RowProvider;
use crate::table::{Inserted, KeySet, Table};
use crate::{Id, Result};
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use futures::TryStreamExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Some intersections, and all that decides whether a node is in them.
#[derive(Clone, Default)]
pub struct Intersections {
    wanted: BTreeSet<TermId>,
    /// Each class with its parts.
    pub rules: Vec<(TermId, Vec<TermId>)>,
    /// The positions of the rules that have each part.
    by_part: BTreeMap<TermId, Vec<usize>>,
    /// The parts, and all that implies one.
    pub concepts: BTreeSet<Concept>,
}

impl Intersections {
    /// Those among some classes. What needs one of the `skipped` concepts is left out.
    pub fn among(schema: &Schema, classes: &[Concept], skipped: &BTreeSet<Concept>) -> Intersections {
        let mut all = Intersections::default();
        let mut open = Vec::new();
        for class in classes {
            open.extend(all.add_rules(schema, class.term, skipped));
        }
        all.wanted = all.rules.iter().map(|(class, _)| *class).collect();
        while let Some(concept) = open.pop() {
            if !skipped.contains(&concept) && all.concepts.insert(concept) {
                open.extend(schema.next_to(concept, Direction::Down));
                if concept.kind == Kind::Class && !all.wanted.contains(&concept.term) {
                    open.extend(all.add_rules(schema, concept.term, skipped));
                }
            }
        }
        all
    }

    /// Returns their parts.
    fn add_rules(&mut self, schema: &Schema, class: TermId, skipped: &BTreeSet<Concept>) -> Vec<Concept> {
        let mut needed = Vec::new();
        for (_, rule) in schema.definitions(class) {
            if let ClassRule::Intersection(parts) = rule
                && !parts.iter().any(|part| skipped.contains(&Concept::class(*part)))
            {
                parts.iter().for_each(|part| self.by_part.entry(*part).or_default().push(self.rules.len()));
                self.rules.push((class, parts.clone()));
                needed.extend(parts.iter().copied().map(Concept::class));
            }
        }
        needed
    }

    /// All classes of a node that has some.
    fn closure(&self, schema: &Schema, mut open: Vec<TermId>) -> BTreeSet<TermId> {
        let mut classes = BTreeSet::new();
        while let Some(class) = open.pop() {
            if classes.insert(class) {
                open.extend(schema.next_to(Concept::class(class), Direction::Up).iter().map(|above| above.term));
                let rules = self.by_part.get(&class).into_iter().flatten().map(|position| &self.rules[*position]);
                let met = rules.filter(|(_, parts)| parts.iter().all(|part| classes.contains(part)));
                open.extend(met.map(|(class, _)| *class));
            }
        }
        classes
    }
}

/// Each node with each of the wanted intersections that it is in.
pub struct Classify {
    pub schema: Arc<Schema>,
    pub intersections: Intersections,
    /// Nodes with their other classes, in the variable `given`.
    pub members: AnyOf,
    pub given: Var,
    pub found: Var,
}

impl RowProvider for Classify {
    fn branches(&self) -> &[Join] {
        self.members.branches()
    }

    fn label(&self, printer: &Printer<'_>) -> Result<String> {
        let count = self.intersections.rules.len();
        Ok(format!("{}, and {count} intersections as{}", self.members.label, printer.vars([self.found].into_iter())))
    }

    fn cost(&self, cx: Cx<'_>, bound: &Bits, rows: f64) -> Cost {
        self.members.cost(cx, bound, rows)
    }

    fn rows<'a>(&'a self, cx: Cx<'a>, input: &Table) -> Rows<'a> {
        let keys = input.keys();
        Box::pin(try_fn_stream(move |out| async move {
            let wanted = &self.intersections.wanted;
            if let Some(asked) = keys.get(self.found)
                && !cx.ids.term_ids(asked)?.iter().any(|class| wanted.contains(class))
            {
                return Ok(());
            }
            let (nodes, classes) = self.read(cx, keys).await?;
            let mut held = cx.memory.hold("its inferred classes");
            let mut bytes = nodes.bytes() + size_of_val(&*classes);
            let mut known: BTreeMap<Vec<Id>, Vec<Id>> = BTreeMap::new();
            let (mut rows, mut column) = (Vec::new(), Vec::new());
            for (row, of_node) in classes.chunk_by(|a, b| a.0 == b.0).enumerate() {
                let given = Vec::from_iter(of_node.iter().map(|(_, class)| *class));
                if !known.contains_key(&given) {
                    let all = self.intersections.closure(&self.schema, cx.ids.term_ids(&given)?);
                    known.insert(given.clone(), cx.ids.number(&all & wanted)?);
                    bytes += size_of::<[Vec<Id>; 2]>() + size_of::<Id>() * (given.len() + all.len());
                    held.resize(bytes)?;
                    cx.work(all.len()).await;
                }
                cx.work(given.len()).await;
                column.extend(&known[&given]);
                rows.resize(column.len(), row as u32);
                if rows.len() >= cx.batch_rows || row + 1 == nodes.len {
                    out.emit(nodes.gather(&std::mem::take(&mut rows)).with(self.found, std::mem::take(&mut column)))
                        .await;
                }
            }
            Ok(())
        }))
    }
}

impl Classify {
    /// The nodes that have some class, and the row of each with each of its classes, in ascending order.
    async fn read(&self, cx: Cx<'_>, keys: Batch) -> Result<(Batch, Vec<(u32, Id)>)> {
        let own = Bits::from_iter([self.given, self.found]);
        let on = &keys.vars() - &own;
        let vars = &(&self.members.vars | &on) - &own;
        let mut seen = KeySet::new(&vars);
        let mut held = cx.memory.hold("its inferred classes");
        let (mut nodes, mut classes) = (Batch::default(), Vec::new());
        let mut members = self.members.rows(cx, &Table::new(keys, &on));
        while let Some(batch) = members.try_next().await? {
            let Inserted { numbers, firsts: new } = seen.insert(&batch);
            nodes.append(batch.gather_only(&new, &vars));
            classes.extend(numbers.into_iter().zip(batch.column(self.given).iter().copied()));
            held.resize(seen.bytes() + nodes.bytes() + size_of_val(&*classes))?;
        }
        classes.sort_unstable();
        Ok((nodes, classes))
    }
}
