//! Follows paths from many nodes at a time.

use super::model::Direction;
use super::sets::{Nodes, Pairs, group, sorted, swapped, values_in, with_themselves};
use super::validator::Validator;
use crate::{Id, Result};
use beam_sparql::algebra::Path;
use foldhash::HashSet;
use futures::future::BoxFuture;

impl Validator<'_, '_> {
    /// The values of a path for some nodes. Without a path, each node is its own value.
    pub async fn values(&self, path: Option<&Path>, nodes: &[Id]) -> Result<Pairs> {
        match path {
            Some(Path::Iri(property)) => self.step(property, Direction::Forward, nodes).await,
            Some(path) => self.follow(with_themselves(nodes), path, Direction::Forward).await,
            None => Ok(with_themselves(nodes)),
        }
    }

    /// The pairs of a path that have one of some values.
    pub async fn pairs_with(&self, path: Option<&Path>, values: &[Id]) -> Result<Pairs> {
        let Some(path) = path else { return Ok(with_themselves(values)) };
        Ok(swapped(self.follow(with_themselves(values), path, Direction::Backward).await?))
    }

    /// All that a path leads to from any of some nodes.
    pub async fn reach(&self, nodes: Nodes, path: &Path, direction: Direction) -> Result<Nodes> {
        Ok(values_in(&self.follow(nodes.into_iter().map(|node| (0, node)).collect(), path, direction).await?))
    }

    /// Moves the value of each pair along a path. A negated set of properties counts as any property, because only the
    /// search for affected nodes meets one.
    pub fn follow<'f>(
        &'f self,
        mut pairs: Pairs,
        path: &'f Path,
        direction: Direction,
    ) -> BoxFuture<'f, Result<Pairs>> {
        Box::pin(async move {
            self.cx.work(pairs.len()).await;
            match path {
                _ if pairs.is_empty() => Ok(pairs),
                Path::Iri(property) => self.joined(&pairs, &self.step(property, direction, &values_in(&pairs)).await?),
                Path::Except(_) => {
                    let facts = self.all_facts(direction, &values_in(&pairs)).await?;
                    self.joined(&pairs, &sorted(facts.into_iter().map(|(node, (_, value))| (node, value))))
                }
                Path::Reverse(inner) => self.follow(pairs, inner, direction.reversed()).await,
                Path::Sequence(parts) => {
                    for part in direction.order(parts) {
                        pairs = self.follow(pairs, part, direction).await?;
                    }
                    Ok(pairs)
                }
                Path::Alternative(parts) => {
                    let mut reached = Vec::new();
                    for part in parts {
                        reached.extend(self.follow(pairs.clone(), part, direction).await?);
                        self.check_room(reached.len())?;
                    }
                    Ok(sorted(reached))
                }
                Path::ZeroOrOne(inner) => {
                    Ok(sorted([self.follow(pairs.clone(), inner, direction).await?, pairs].concat()))
                }
                Path::ZeroOrMore(inner) => self.repeat(pairs, inner, direction).await,
                Path::OneOrMore(inner) => {
                    self.repeat(self.follow(pairs, inner, direction).await?, inner, direction).await
                }
            }
        })
    }

    /// Follows a path zero or more times. Closures inside of it become single steps wherever that reaches the same nodes.
    pub async fn repeat(&self, mut pairs: Pairs, mut path: &Path, direction: Direction) -> Result<Pairs> {
        while let Path::ZeroOrMore(inner) | Path::OneOrMore(inner) | Path::ZeroOrOne(inner) = path {
            path = inner;
        }
        let mut seen = HashSet::from_iter(pairs.iter().copied());
        while !pairs.is_empty() {
            pairs = self.follow(pairs, path, direction).await?;
            pairs.retain(|pair| seen.insert(*pair));
            self.check_room(seen.len())?;
        }
        Ok(sorted(seen))
    }

    pub fn joined(&self, first: &Pairs, second: &Pairs) -> Result<Pairs> {
        self.check_room(first.iter().map(|(_, node)| group(second, *node).len()).sum())?;
        Ok(sorted(
            first.iter().flat_map(|(origin, node)| group(second, *node).iter().map(|(_, next)| (*origin, *next))),
        ))
    }
}
