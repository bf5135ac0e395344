//! The focus nodes of shapes.

use super::model::{CANDIDATE, PatternId, ShapeId, Target, TargetQuery};
use super::sets::{Nodes, column, nodes_in, sorted, without};
use super::validator::Validator;
use crate::batch::Batch;
use crate::{Id, Result};
use oxrdf::Variable;

/// Up to so many nodes are each asked for some of their values, instead of together for all.
pub const SINGLE_NODES_MAX: usize = 4;

impl Validator<'_, '_> {
    pub async fn targets(&self, shape: ShapeId) -> Result<Nodes> {
        let mut all = Vec::new();
        for target in &self.shapes.all[shape].targets {
            all.extend(match target {
                Target::Nodes(nodes) => {
                    nodes.values().map(|node| self.cx.ids.add(node.clone())).collect::<Result<_>>()?
                }
                Target::Class(class) => self.instances(&self.cx.ids.number([*class])?).await?,
                Target::Having(property, direction) => nodes_in(&self.all_steps(property, *direction).await?),
                Target::Query(query) => self.selected(query, query.all, Batch::of(1)).await?,
            });
        }
        Ok(sorted(all))
    }

    /// Those nodes that are targets of a shape.
    pub async fn targets_among(&self, shape: ShapeId, nodes: &[Id]) -> Result<Nodes> {
        let mut others = nodes.to_vec();
        for target in &self.shapes.all[shape].targets {
            if !others.is_empty() {
                others = without(&others, &Box::pin(self.among(target, &others)).await?);
            }
        }
        Ok(without(nodes, &others))
    }

    async fn among(&self, target: &Target, nodes: &[Id]) -> Result<Nodes> {
        match target {
            Target::Nodes(listed) => {
                let terms = nodes.iter().zip(self.cx.ids.term_ids(nodes)?);
                Ok(terms.filter(|(_, term)| listed.contains_key(term)).map(|(node, _)| *node).collect())
            }
            Target::Class(class) => self.with_class(self.stated_types(nodes).await?, &[*class]).await,
            Target::Having(property, direction) if nodes.len() <= SINGLE_NODES_MAX => {
                let mut having = Vec::new();
                for node in nodes {
                    having.extend(self.has_values((property, *direction), *node, 1, &[]).await?.then_some(*node));
                }
                Ok(having)
            }
            Target::Having(property, direction) => Ok(nodes_in(&self.step(property, *direction, nodes).await?)),
            Target::Query(query) => {
                let candidate = self.vars(&[Variable::new_unchecked(CANDIDATE)]).await[0];
                self.selected(query, query.among, column(candidate, nodes)).await
            }
        }
    }

    async fn selected(&self, query: &TargetQuery, pattern: PatternId, bindings: Batch) -> Result<Nodes> {
        let bindings = self.with_arguments(bindings, &query.arguments).await?;
        let rows = self.run(pattern, bindings, &[self.this]).await?;
        Ok(sorted(rows.column(self.this).iter().copied()))
    }
}
