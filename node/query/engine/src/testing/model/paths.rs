//! Property paths (SPARQL 1.1 Query, 18.4).

use super::patterns::{Row, Scope, match_term};
use super::{Result, distinct};
use beam_sparql::algebra::{Path, PathPattern, TermPattern};
use oxrdf::{NamedNode, Term};

type Pairs = Vec<(Term, Term)>;

impl<'q> Scope<'_, 'q> {
    pub fn path(self, way: &'q PathPattern) -> Result<Vec<Row<'q>>> {
        let [from, to] = [&way.subject, &way.object].map(|end| match end {
            TermPattern::Variable(variable) => self.constants.get(variable.as_str()).cloned(),
            other => other.ground(),
        });
        let row = |(subject, object): &(Term, Term)| {
            match_term(
                match_term(self.constants.clone(), &way.subject, subject)?,
                &way.object,
                object,
            )
        };
        Ok(self.pairs(&way.path, from.as_ref(), to.as_ref())?.iter().filter_map(row).collect())
    }

    /// At least the connected pairs with the given ends, each as often as the standard counts it.
    fn pairs(self, path: &Path, from: Option<&Term>, to: Option<&Term>) -> Result<Pairs> {
        self.spend(self.graph.len())?;
        Ok(match path {
            Path::Iri(iri) => self.edges(|predicate| predicate == iri),
            Path::Except(iris) => self.edges(|predicate| !iris.contains(predicate)),
            Path::Reverse(inner) => {
                self.pairs(inner, to, from)?.into_iter().map(|(a, b)| (b, a)).collect()
            }
            Path::Alternative(parts) => parts
                .iter()
                .map(|part| self.pairs(part, from, to))
                .collect::<Result<Vec<_>>>()?
                .concat(),
            Path::Sequence(parts) if parts.is_empty() => self.of_length_zero(from, to),
            Path::Sequence(parts) => {
                let mut pairs = self.pairs(&parts[0], from, None)?;
                for (position, part) in parts.iter().enumerate().skip(1) {
                    let end = if position + 1 == parts.len() { to } else { None };
                    pairs = self.compose(&pairs, &self.pairs(part, None, end)?)?;
                }
                pairs
            }
            Path::ZeroOrOne(inner) => {
                distinct([self.of_length_zero(from, to), self.pairs(inner, from, to)?].concat())
            }
            Path::OneOrMore(inner) => self.closure(distinct(self.pairs(inner, from, to)?))?,
            Path::ZeroOrMore(inner) => {
                let longer = self.closure(distinct(self.pairs(inner, from, to)?))?;
                distinct([self.of_length_zero(from, to), longer].concat())
            }
        })
    }

    fn edges(self, is_wanted: impl Fn(&NamedNode) -> bool) -> Pairs {
        let wanted = self
            .graph
            .iter()
            .filter(|triple| matches!(&triple[1], Term::NamedNode(iri) if is_wanted(iri)));
        wanted.map(|[subject, _, object]| (subject.clone(), object.clone())).collect()
    }

    /// Each node of the graph with itself. A given end counts even if the graph lacks it.
    fn of_length_zero(self, from: Option<&Term>, to: Option<&Term>) -> Pairs {
        let nodes = self
            .graph
            .iter()
            .flat_map(|[subject, _, object]| [subject, object])
            .chain(from)
            .chain(to);
        distinct(nodes).into_iter().map(|node| (node.clone(), node.clone())).collect()
    }

    fn compose(self, first: &Pairs, second: &Pairs) -> Result<Pairs> {
        self.spend(first.len() * second.len())?;
        let mut pairs = Vec::new();
        for (from, middle) in first {
            pairs.extend(
                second
                    .iter()
                    .filter(|(own, _)| own == middle)
                    .map(|(_, to)| (from.clone(), to.clone())),
            );
        }
        Ok(pairs)
    }

    fn closure(self, edges: Pairs) -> Result<Pairs> {
        let mut all = edges.clone();
        loop {
            let more = distinct([self.compose(&all, &edges)?, edges.clone()].concat());
            if more.len() == all.len() {
                return Ok(all);
            }
            all = more;
        }
    }
}
