//! Instances of classes: a stated type, and any number of `rdfs:subClassOf` in the data or in the shapes graph.
//!
//! Vocabularies such as SPDX and Brick publish their classes and their named values in one file with their shapes. A type
//! that only that file states satisfies `sh:class`, but makes no target.

use super::graph::ShapesGraph;
use super::model::Direction;
use super::sets::{Nodes, Pairs, has, nodes_in, sorted, values_in, with_themselves, without};
use super::validator::Validator;
use crate::context::lock;
use crate::{Id, Result};
use beam_wire::TermId;
use foldhash::{HashMap, HashSet};
use oxrdf::NamedNodeRef;
use oxrdf::vocab::{rdf, rdfs};

/// The neighbours of each term in each direction.
type Relation = HashMap<(Direction, TermId), Vec<TermId>>;

/// What the shapes graph says about classes.
#[derive(Debug, Default)]
pub struct StatedClasses {
    subclass_of: Relation,
    types: Relation,
}

/// The direct superclasses and subclasses that a validation has read.
pub type KnownClasses = HashMap<(Direction, Id), Nodes>;

impl StatedClasses {
    pub fn of(graph: &ShapesGraph) -> StatedClasses {
        let relation = |predicate: NamedNodeRef<'_>| {
            let mut relation = Relation::default();
            for (subject, object) in graph.pairs(predicate.as_str()) {
                let [subject, object] = [subject, object].map(TermId::of);
                relation.entry((Direction::Forward, subject)).or_default().push(object);
                relation.entry((Direction::Backward, object)).or_default().push(subject);
            }
            relation
        };
        StatedClasses { subclass_of: relation(rdfs::SUB_CLASS_OF), types: relation(rdf::TYPE) }
    }
}

impl Validator<'_, '_> {
    /// Those nodes that pass `sh:class` for one of some classes.
    pub async fn instances_among(&self, nodes: &[Id], classes: &[TermId]) -> Result<Nodes> {
        let mut types = self.stated_types(nodes).await?;
        types.extend(self.in_shapes_graph(&self.shapes.classes.types, Direction::Forward, nodes)?);
        self.with_class(types, classes).await
    }

    pub async fn stated_types(&self, nodes: &[Id]) -> Result<Pairs> {
        self.step(&rdf::TYPE.into(), Direction::Forward, nodes).await
    }

    /// Those nodes whose type is one of some classes, or a subclass.
    pub async fn with_class(&self, mut types: Pairs, classes: &[TermId]) -> Result<Nodes> {
        let mut fitting = sorted(self.cx.ids.number(classes.iter().copied())?);
        let mut above = self.hierarchy(&without(&values_in(&types), &fitting), Direction::Forward).await?;
        above.retain(|(_, class)| has(&fitting, class));
        fitting = sorted([fitting, nodes_in(&above)].concat());

        types.retain(|(_, class)| has(&fitting, class));
        Ok(nodes_in(&types))
    }

    /// Each node with each superclass of its types, including these.
    pub async fn with_superclasses(&self, types: &Pairs) -> Result<Pairs> {
        self.joined(types, &self.hierarchy(&values_in(types), Direction::Forward).await?)
    }

    /// The instances of some classes in the data.
    pub async fn instances(&self, classes: &[Id]) -> Result<Nodes> {
        let below = values_in(&self.hierarchy(classes, Direction::Backward).await?);
        Ok(values_in(&self.step(&rdf::TYPE.into(), Direction::Backward, &below).await?))
    }

    /// The instances of some classes that the shapes graph names.
    pub async fn named_values(&self, classes: &[Id]) -> Result<Nodes> {
        let below = values_in(&self.hierarchy(classes, Direction::Backward).await?);
        Ok(values_in(&self.in_shapes_graph(&self.shapes.classes.types, Direction::Backward, &below)?))
    }

    /// Each class with itself and all classes above it, or backwards with those below it.
    pub async fn hierarchy(&self, classes: &[Id], direction: Direction) -> Result<Pairs> {
        let mut frontier = with_themselves(classes);
        let mut seen = HashSet::from_iter(frontier.iter().copied());
        while !frontier.is_empty() {
            Box::pin(self.read_neighbours(values_in(&frontier), direction)).await?;
            self.cx.work(frontier.len()).await;

            let known = lock(&self.classes);
            let next = |(origin, class)| known[&(direction, class)].iter().map(move |next| (origin, *next));
            frontier = frontier.into_iter().flat_map(next).filter(|pair| seen.insert(*pair)).collect();
            self.check_room(seen.len())?;
        }
        Ok(sorted(seen))
    }

    /// All classes that the shapes graph leads to are looked up in the data together.
    async fn read_neighbours(&self, mut classes: Nodes, direction: Direction) -> Result<()> {
        let mut new = Vec::new();
        let mut edges = Vec::new();
        while !classes.is_empty() {
            let mut known = lock(&self.classes);
            classes.retain(|class| !known.contains_key(&(direction, *class)));
            known.extend(classes.iter().map(|class| ((direction, *class), Vec::new())));

            let stated = self.in_shapes_graph(&self.shapes.classes.subclass_of, direction, &classes)?;
            new.extend(std::mem::replace(&mut classes, values_in(&stated)));
            edges.extend(stated);
        }
        self.remember(2 * new.len())?;
        edges.extend(self.step(&rdfs::SUB_CLASS_OF.into(), direction, &sorted(new)).await?);

        let mut known = lock(&self.classes);
        for (class, next) in &edges {
            known.entry((direction, *class)).or_default().push(*next);
        }
        self.remember(edges.len())
    }

    fn in_shapes_graph(&self, relation: &Relation, direction: Direction, nodes: &[Id]) -> Result<Pairs> {
        let mut pairs = Vec::new();
        if relation.is_empty() {
            return Ok(pairs);
        }
        for (node, term) in nodes.iter().zip(self.cx.ids.term_ids(nodes)?) {
            if let Some(values) = relation.get(&(direction, term)) {
                pairs.extend(self.cx.ids.number(values.iter().copied())?.into_iter().map(|value| (*node, value)));
            }
        }
        Ok(pairs)
    }
}
