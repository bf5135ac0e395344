//! Reads the facts of single properties, in the data and in the [vocabulary](super::vocabulary).
//!
//! A whole validation runs a pattern for each, which can use adjacency lists. That of a write needs
//! few facts, and each read is a round trip. So it reads the properties of a shape together,
//! without compiling anything, and keeps them.

use super::model::{ANY_FACT, Direction, Shape, Test, single_step};
use super::sets::{Nodes, Pairs, column, has, pairs_of, values_in};
use super::validator::{Extent, Validator};
use beam_engine::parts::{Batch, Key, lock, sorted};
use beam_engine::{Id, Read, Result};
use beam_wire::fact::GraphPattern;
use foldhash::HashMap;
use futures::TryStreamExt;
use oxrdf::NamedNode;

/// Up to so many nodes times properties are read ahead, and kept.
const KEPT_KEYS_MAX: usize = 4096;

/// The values by direction, predicate and node.
pub type KnownFacts = HashMap<(Direction, Id, Id), Nodes>;

impl Validator<'_, '_> {
    /// The facts of a property from some nodes.
    pub async fn step(
        &self,
        property: &NamedNode,
        direction: Direction,
        from: &[Id],
    ) -> Result<Pairs> {
        let stated = self.stated_step(property, direction, from).await?;
        let published = self.in_vocabulary(Some(property), direction, from).await?;
        if published.is_empty() {
            return Ok(stated);
        }
        Ok(sorted(published.into_iter().map(|(node, (_, value))| (node, value)).chain(stated)))
    }

    /// The same in the data alone.
    pub async fn stated_step(
        &self,
        property: &NamedNode,
        direction: Direction,
        from: &[Id],
    ) -> Result<Pairs> {
        if from.is_empty() {
            return Ok(Vec::new());
        }
        if !self.keeps(from.len()) {
            let (here, _) = direction.orient((self.this, self.value));
            return Box::pin(self.run_step(property, direction, column(here, from))).await;
        }
        let predicate = self.predicate(property)?;
        self.fetch(direction, &[predicate], from).await?;

        let known = lock(&self.facts);
        Ok(from
            .iter()
            .flat_map(|&node| {
                known[&(direction, predicate, node)].iter().map(move |value| (node, *value))
            })
            .collect())
    }

    /// All facts of a property in the data.
    pub async fn all_steps(&self, property: &NamedNode, direction: Direction) -> Result<Pairs> {
        self.run_step(property, direction, Batch::of(1)).await
    }

    async fn run_step(
        &self,
        property: &NamedNode,
        direction: Direction,
        bindings: Batch,
    ) -> Result<Pairs> {
        let vars: [_; 2] = direction.orient((self.this, self.value)).into();
        Ok(pairs_of(
            &self.run(self.shapes.properties[property].pattern, bindings, &vars).await?,
            vars,
        ))
    }

    /// Each of some nodes with the predicate and the other end of each of its facts, in ascending
    /// order.
    pub async fn all_facts(
        &self,
        direction: Direction,
        from: &[Id],
    ) -> Result<Vec<(Id, (Id, Id))>> {
        let (here, there) = direction.orient((self.this, self.value));
        let rows =
            Box::pin(self.run(ANY_FACT, column(here, from), &[here, self.path, there])).await?;
        let stated = (0..rows.len)
            .map(|row| (rows.cell(here, row), (rows.cell(self.path, row), rows.cell(there, row))));
        Ok(sorted(self.in_vocabulary(None, direction, from).await?.into_iter().chain(stated)))
    }

    /// As [`Validator::all_facts`], for the vocabulary's facts of a property or of any, in no
    /// order.
    async fn in_vocabulary(
        &self,
        property: Option<&NamedNode>,
        direction: Direction,
        from: &[Id],
    ) -> Result<Vec<(Id, (Id, Id))>> {
        let keys = self.vocabulary_keys(property, direction, from)?;
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let from_node = |[subject, predicate, object]: [Id; 3]| {
            let (node, value) = direction.orient((subject, object));
            (node, (predicate, value))
        };
        Ok(Box::pin(self.vocabulary().facts(self.cx, &keys))
            .await?
            .into_iter()
            .map(from_node)
            .collect())
    }

    /// The keys that may have facts in the vocabulary, for a step along a property or along any.
    pub fn vocabulary_keys(
        &self,
        property: Option<&NamedNode>,
        direction: Direction,
        from: &[Id],
    ) -> Result<Vec<Key>> {
        let vocabulary = &self.shapes.vocabulary;
        let predicate = property.map(|property| self.shapes.properties[property].id);
        if predicate.is_some_and(|predicate| !vocabulary.has_predicate(&predicate)) {
            return Ok(Vec::new());
        }
        let key = |node| {
            let (subject, object) = direction.orient((Some(node), None));
            [subject, predicate, object]
        };
        Ok(self
            .cx
            .ids
            .term_ids(from)?
            .into_iter()
            .filter(|node| vocabulary.mentions(node))
            .map(key)
            .collect())
    }

    /// Reads what the property shapes of a shape will need of its values.
    pub async fn prefetch_properties(&self, shape: &Shape, pairs: &Pairs) -> Result<()> {
        if pairs.is_empty() || !self.keeps(pairs.len() * shape.constraints.len()) {
            return Ok(());
        }
        let mut predicates = Vec::new();
        for constraint in &shape.constraints {
            if let Test::Property(inner) = constraint.test
                && let Some((property, Direction::Forward)) =
                    self.shapes.all[inner].path.as_ref().and_then(single_step)
            {
                predicates.push(self.predicate(property)?);
            }
        }
        self.fetch(Direction::Forward, &predicates, &values_in(pairs)).await
    }

    /// Whether the data gives a node so many values besides some others. If it does, only these
    /// join the read set, so that the writer of a further value causes no conflict.
    pub async fn has_values(
        &self,
        (property, direction): (&NamedNode, Direction),
        node: Id,
        count: usize,
        besides: &[Id],
    ) -> Result<bool> {
        let predicate = self.predicate(property)?;
        let read = || self.read_of(direction, vec![key(direction, node, predicate, 0)]);
        let mut pages = self.cx.ids.read(self.cx.data, read());
        let mut found = Vec::new();
        while found.len() < count {
            let Some([subjects, _, objects, _]) = pages.try_next().await? else {
                return self.record(&read()).map(|()| false);
            };
            let (_, values) = direction.orient((subjects, objects));
            self.cx.work(values.len()).await;
            found = sorted(found.into_iter().chain(values).filter(|value| !has(besides, value)));
        }

        let keys = found
            .iter()
            .rev()
            .take(count)
            .map(|value| key(direction, node, predicate, *value))
            .collect();
        self.record(&Read { given: [true; 3], ..self.read_of(direction, keys) }).map(|()| true)
    }

    /// Returns the given pairs of a property that were facts before the write.
    pub async fn stored_among(&self, property: &NamedNode, pairs: &Pairs) -> Result<Pairs> {
        let Some((stored, _)) = self.cx.data.without_changes().filter(|_| !pairs.is_empty()) else {
            return Ok(Vec::new());
        };
        let predicate = self.predicate(property)?;
        let read = |pairs: &Pairs| {
            let keys =
                pairs.iter().map(|(subject, object)| [*subject, predicate, *object]).collect();
            Read { given: [true; 3], ..self.read_of(Direction::Forward, keys) }
        };

        let mut found = Vec::new();
        let mut pages = self.cx.ids.read(&stored, read(pairs));
        while let Some([subjects, _, objects, _]) = pages.try_next().await? {
            found.extend(subjects.into_iter().zip(objects));
        }
        self.record(&read(&found)).map(|()| sorted(found))
    }

    fn keeps(&self, keys: usize) -> bool {
        self.extent == Extent::Affected && keys <= KEPT_KEYS_MAX.min(self.cx.full_rows())
    }

    fn predicate(&self, property: &NamedNode) -> Result<Id> {
        Ok(self.cx.ids.number([self.shapes.properties[property].id])?[0])
    }

    /// Reads what is not known yet of some predicates and nodes.
    async fn fetch(&self, direction: Direction, predicates: &[Id], nodes: &[Id]) -> Result<()> {
        let mut keys = Vec::new();
        for (&predicate, &node) in
            predicates.iter().flat_map(|predicate| std::iter::repeat(predicate).zip(nodes))
        {
            lock(&self.facts).entry((direction, predicate, node)).or_insert_with(|| {
                keys.push(key(direction, node, predicate, 0));
                Vec::new()
            });
        }
        if keys.is_empty() {
            return Ok(());
        }
        self.remember(2 * keys.len())?;
        let read = self.read_of(direction, sorted(keys));
        self.record(&read)?;

        let mut found = Vec::new();
        let mut pages = self.cx.ids.read(self.cx.data, read);
        while let Some([subjects, predicates, objects, _]) = pages.try_next().await? {
            self.remember(subjects.len())?;
            self.cx.work(subjects.len()).await;
            found.extend(
                predicates
                    .into_iter()
                    .zip(subjects.into_iter().zip(objects).map(|ends| direction.orient(ends))),
            );
        }

        let mut known = lock(&self.facts);
        for (predicate, (node, value)) in sorted(found) {
            known.entry((direction, predicate, node)).or_default().push(value);
        }
        Ok(())
    }

    fn read_of(&self, direction: Direction, keys: Vec<[Id; 3]>) -> Read {
        let (has_subject, has_object) = direction.orient((true, false));
        let graphs = self.cx.setup.dataset.default.clone();
        Read {
            given: [has_subject, true, has_object],
            keys,
            by_object: false,
            objects: None,
            graphs,
            is_merged: true,
            extent: None,
        }
    }

    fn record(&self, read: &Read) -> Result<()> {
        let Some(reads) = &self.cx.state.reads else { return Ok(()) };
        for key in &read.keys {
            lock(reads).record(&read.pattern(self.cx.ids.key_terms(), key, GraphPattern::Any)?);
        }
        Ok(())
    }
}

fn key(direction: Direction, node: Id, predicate: Id, value: Id) -> [Id; 3] {
    let (subject, object) = direction.orient((node, value));
    [subject, predicate, object]
}
