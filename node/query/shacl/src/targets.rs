//! The focus nodes of shapes.
//!
//! The [vocabulary](super::vocabulary) need not conform. So the type or the property that makes a
//! node a target must be a fact of the data, while the subclasses may be anywhere. A query sees
//! both. What it would also select in the vocabulary alone is a target only if the data gives it a
//! type, or if the query selects it in the data alone.

use super::model::{CANDIDATE, PatternId, ShapeId, ShapeTarget, TargetQuery};
use super::sets::{Nodes, column, nodes_in, without};
use super::validator::Validator;
use beam_engine::parts::{Batch, sorted};
use beam_engine::{Id, Result};
use oxrdf::Variable;

/// Up to so many nodes are each asked for some of their values, instead of together for all.
pub const SINGLE_NODES_MAX: usize = 4;

impl Validator<'_, '_> {
    pub async fn targets(&self, shape: ShapeId) -> Result<Nodes> {
        let mut all = Vec::new();
        for target in &self.shapes.all[shape].targets {
            all.extend(match target {
                ShapeTarget::Nodes(nodes) => nodes
                    .values()
                    .map(|node| self.cx.ids.add(node.clone()))
                    .collect::<Result<_>>()?,
                ShapeTarget::Class(class) => self.instances(&self.cx.ids.number([*class])?).await?,
                ShapeTarget::Having(property, direction) => {
                    nodes_in(&self.all_steps(property, *direction).await?)
                }
                ShapeTarget::Query(query) => {
                    let selected = self.selected(query, query.all, Batch::of(1)).await?;
                    self.without_vocabulary(query, selected).await?
                }
            });
        }
        Ok(sorted(all))
    }

    /// Returns the given nodes that are targets of a shape.
    pub async fn targets_among(&self, shape: ShapeId, nodes: &[Id]) -> Result<Nodes> {
        let mut others = nodes.to_vec();
        for target in &self.shapes.all[shape].targets {
            if !others.is_empty() {
                others = without(&others, &Box::pin(self.among(target, &others)).await?);
            }
        }
        Ok(without(nodes, &others))
    }

    async fn among(&self, target: &ShapeTarget, nodes: &[Id]) -> Result<Nodes> {
        match target {
            ShapeTarget::Nodes(listed) => {
                let terms = nodes.iter().zip(self.cx.ids.term_ids(nodes)?);
                Ok(terms
                    .filter(|(_, term)| listed.contains_key(term))
                    .map(|(node, _)| *node)
                    .collect())
            }
            ShapeTarget::Class(class) => {
                self.with_class(self.stated_types(nodes).await?, &[*class]).await
            }
            ShapeTarget::Having(property, direction) if nodes.len() <= SINGLE_NODES_MAX => {
                let mut having = Vec::new();
                for node in nodes {
                    having.extend(
                        self.has_values((property, *direction), *node, 1, &[])
                            .await?
                            .then_some(*node),
                    );
                }
                Ok(having)
            }
            ShapeTarget::Having(property, direction) => {
                Ok(nodes_in(&self.stated_step(property, *direction, nodes).await?))
            }
            ShapeTarget::Query(query) => {
                self.without_vocabulary(
                    query,
                    self.selected_among(query, query.among, nodes).await?,
                )
                .await
            }
        }
    }

    /// Leaves out the nodes that a query has selected only for the vocabulary's own facts.
    async fn without_vocabulary(&self, query: &TargetQuery, selected: Nodes) -> Result<Nodes> {
        let mentioned = self.in_vocabulary_among(&selected)?;
        let own = self.selected_among(query, query.in_vocabulary, &mentioned).await?;
        let own = without(&own, &nodes_in(&self.stated_types(&own).await?));
        let own = without(&own, &self.selected_among(query, query.in_data, &own).await?);
        Ok(without(&selected, &own))
    }

    /// The given nodes that occur in a fact of the vocabulary.
    pub fn in_vocabulary_among(&self, nodes: &[Id]) -> Result<Nodes> {
        let terms = nodes.iter().zip(self.cx.ids.term_ids(nodes)?);
        Ok(terms
            .filter(|(_, term)| self.shapes.vocabulary.mentions(term))
            .map(|(node, _)| *node)
            .collect())
    }

    async fn selected_among(
        &self,
        query: &TargetQuery,
        pattern: PatternId,
        nodes: &[Id],
    ) -> Result<Nodes> {
        let candidate = self.vars(&[Variable::new_unchecked(CANDIDATE)]).await[0];
        Box::pin(self.selected(query, pattern, column(candidate, nodes))).await
    }

    async fn selected(
        &self,
        query: &TargetQuery,
        pattern: PatternId,
        bindings: Batch,
    ) -> Result<Nodes> {
        let bindings = self.with_arguments(bindings, &query.arguments).await?;
        let rows = self.run(pattern, bindings, &[self.this]).await?;
        Ok(sorted(rows.column(self.this).iter().copied()))
    }
}
