//! Instances of classes: a type, and any number of `rdfs:subClassOf`, in the data or in the
//! [vocabulary](super::vocabulary).

use super::model::Direction;
use super::sets::{Nodes, Pairs, has, nodes_in, values_in, with_themselves, without};
use super::validator::Validator;
use beam_engine::parts::{lock, sorted};
use beam_engine::{Id, Result};
use beam_wire::TermId;
use foldhash::{HashMap, HashSet};
use oxrdf::NamedNodeRef;
use oxrdf::vocab::{rdf, rdfs};

/// The direct superclasses and subclasses that a validation has read.
pub type KnownClasses = HashMap<(Direction, Id), Nodes>;

impl Validator<'_, '_> {
    /// Returns the given nodes that pass `sh:class` for one of the classes.
    pub async fn instances_among(&self, nodes: &[Id], classes: &[TermId]) -> Result<Nodes> {
        self.with_class(self.step(&rdf::TYPE.into(), Direction::Forward, nodes).await?, classes)
            .await
    }

    /// The types that the data gives to some nodes. Only these make targets.
    pub async fn stated_types(&self, nodes: &[Id]) -> Result<Pairs> {
        self.stated_step(&rdf::TYPE.into(), Direction::Forward, nodes).await
    }

    /// Returns the nodes whose type is one of the classes, or a subclass.
    pub async fn with_class(&self, mut types: Pairs, classes: &[TermId]) -> Result<Nodes> {
        let mut fitting = sorted(self.cx.ids.number(classes.iter().copied())?);
        let mut above =
            self.hierarchy(&without(&values_in(&types), &fitting), Direction::Forward).await?;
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
        Ok(values_in(&self.stated_step(&rdf::TYPE.into(), Direction::Backward, &below).await?))
    }

    /// The instances of some classes that the shapes graph names.
    pub async fn named_values(&self, classes: &[Id]) -> Result<Nodes> {
        let below = values_in(&self.hierarchy(classes, Direction::Backward).await?);
        Ok(values_in(&self.in_shapes_graph(rdf::TYPE, Direction::Backward, &below)?))
    }

    /// Each class with itself and all classes above it, or backwards with those below it.
    pub async fn hierarchy(&self, classes: &[Id], direction: Direction) -> Result<Pairs> {
        let mut frontier = with_themselves(classes);
        let mut seen = HashSet::from_iter(frontier.iter().copied());
        while !frontier.is_empty() {
            Box::pin(self.read_neighbours(values_in(&frontier), direction)).await?;
            self.cx.work(frontier.len()).await;

            let known = lock(&self.classes);
            let next = |(origin, class)| {
                known[&(direction, class)].iter().map(move |next| (origin, *next))
            };
            frontier =
                frontier.into_iter().flat_map(next).filter(|pair| seen.insert(*pair)).collect();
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

            let stated = self.in_shapes_graph(rdfs::SUB_CLASS_OF, direction, &classes)?;
            new.extend(std::mem::replace(&mut classes, values_in(&stated)));
            edges.extend(stated);
        }
        self.remember(2 * new.len())?;
        edges.extend(self.stated_step(&rdfs::SUB_CLASS_OF.into(), direction, &sorted(new)).await?);

        let mut known = lock(&self.classes);
        for (class, next) in &edges {
            known.entry((direction, *class)).or_default().push(*next);
        }
        self.remember(edges.len())
    }

    /// A blank class that the data repeats under another label does no harm, so no look-up for a
    /// copy is needed.
    fn in_shapes_graph(
        &self,
        property: NamedNodeRef<'_>,
        direction: Direction,
        nodes: &[Id],
    ) -> Result<Pairs> {
        let keys = self.vocabulary_keys(Some(&property.into()), direction, nodes)?;
        let facts = self.shapes.vocabulary.all_facts(&self.cx.ids, &keys)?;
        Ok(facts
            .into_iter()
            .map(|[subject, _, object]| direction.orient((subject, object)))
            .collect())
    }
}
