//! Follows paths from many nodes at a time.
//!
//! A closure inside of another one is entered again in each round of the outer one. It remembers
//! its pairs for the whole [`Walk`], and passes each of them on once. Otherwise `(:p/(:p/:p*)*)*`
//! would multiply its rounds with each level.

use super::model::Direction;
use super::sets::{Nodes, Pairs, group, swapped, values_in, with_themselves};
use super::validator::Validator;
use beam_engine::parts::sorted;
use beam_engine::{Id, Result};
use beam_sparql::algebra::Path;
use foldhash::HashSet;
use futures::future::BoxFuture;

/// One search along a path.
struct Walk<'a> {
    validator: &'a Validator<'a, 'a>,
    /// The pairs that have reached each closure. The address of its inner path stands for the
    /// closure.
    visited: HashSet<(usize, (Id, Id))>,
}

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
        Ok(values_in(
            &self
                .follow(nodes.into_iter().map(|node| (0, node)).collect(), path, direction)
                .await?,
        ))
    }

    /// Moves the value of each pair along a path. A negated set of properties counts as any
    /// property, because only the search for affected nodes meets one.
    pub async fn follow(&self, pairs: Pairs, path: &Path, direction: Direction) -> Result<Pairs> {
        Walk::new(self).follow(pairs, path, direction).await
    }

    /// Follows a path zero or more times.
    pub async fn repeat(&self, pairs: Pairs, path: &Path, direction: Direction) -> Result<Pairs> {
        Walk::new(self).repeat(pairs, path, direction).await
    }

    pub fn joined(&self, first: &Pairs, second: &Pairs) -> Result<Pairs> {
        self.check_room(first.iter().map(|(_, node)| group(second, *node).len()).sum())?;
        Ok(sorted(first.iter().flat_map(|(origin, node)| {
            group(second, *node).iter().map(|(_, next)| (*origin, *next))
        })))
    }
}

impl<'a> Walk<'a> {
    fn new(validator: &'a Validator<'a, 'a>) -> Walk<'a> {
        Walk { validator, visited: HashSet::default() }
    }

    fn follow<'f>(
        &'f mut self,
        mut pairs: Pairs,
        path: &'f Path,
        direction: Direction,
    ) -> BoxFuture<'f, Result<Pairs>> {
        Box::pin(async move {
            let validator = self.validator;
            validator.cx.work(pairs.len()).await;
            match path {
                _ if pairs.is_empty() => Ok(pairs),
                Path::Iri(property) => {
                    let facts = validator.step(property, direction, &values_in(&pairs)).await?;
                    validator.joined(&pairs, &facts)
                }
                Path::Except(_) => {
                    let facts = validator.all_facts(direction, &values_in(&pairs)).await?;
                    validator.joined(
                        &pairs,
                        &sorted(facts.into_iter().map(|(node, (_, value))| (node, value))),
                    )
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
                        validator.check_room(reached.len())?;
                    }
                    Ok(sorted(reached))
                }
                Path::ZeroOrOne(inner) => {
                    let moved = self.follow(pairs.clone(), inner, direction).await?;
                    Ok(sorted([moved, pairs].concat()))
                }
                Path::ZeroOrMore(inner) => self.repeat(pairs, inner, direction).await,
                Path::OneOrMore(inner) => {
                    let moved = self.follow(pairs, inner, direction).await?;
                    self.repeat(moved, inner, direction).await
                }
            }
        })
    }

    /// Returns only the pairs that this closure has not returned before.
    async fn repeat(
        &mut self,
        mut pairs: Pairs,
        path: &Path,
        direction: Direction,
    ) -> Result<Pairs> {
        let closure = std::ptr::from_ref(path).addr();
        let mut reached = Vec::new();
        while !pairs.is_empty() {
            pairs.retain(|pair| self.visited.insert((closure, *pair)));
            self.validator.check_room(self.visited.len())?;
            reached.extend(&pairs);
            pairs = self.follow(pairs, path, direction).await?;
        }
        Ok(sorted(reached))
    }
}
