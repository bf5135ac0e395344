//! Turns the patterns in `GRAPH $shapesGraph` into tables, because the shapes need not be in the
//! database.

use super::Parser;
use crate::graph::to_oxrdf;
use beam_engine::Result;
use beam_sparql::algebra::{Name, Path, Pattern, TermPattern, TriplePattern, Values};
use beam_wire::Term;
use oxrdf::Variable;
use std::collections::{BTreeMap, BTreeSet};

type Pairs<'g> = BTreeSet<[&'g Term; 2]>;

impl<'g> Parser<'g> {
    pub fn matches(
        &self,
        TriplePattern { subject, predicate, object }: &TriplePattern,
    ) -> Result<Pattern> {
        let facts =
            self.facts(|own| matches!(predicate, Name::Variable(_)) || predicate.as_str() == own);
        let rows = facts.map(|([s, o], p)| [s.clone(), Term::Iri(p.into()), o.clone()]);
        self.table([subject.clone(), predicate.clone().into(), object.clone()], rows)
    }

    pub fn path_matches(&self, ends: [TermPattern; 2], path: &Path) -> Result<Pattern> {
        self.table(ends, self.pairs(path)?.into_iter().map(|pair| pair.map(Term::clone)))
    }

    /// The subject and the object of each fact with some predicates, and its predicate.
    fn facts(
        &self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = ([&'g Term; 2], &'g str)> {
        let properties =
            self.graph.0.iter().flat_map(|(subject, own)| std::iter::repeat(subject).zip(own));
        let wanted = properties.filter(move |(_, (predicate, _))| is_wanted(predicate));
        wanted.flat_map(|(s, (p, objects))| objects.iter().map(move |o| ([s, o], p.as_str())))
    }

    fn pairs(&self, path: &Path) -> Result<Pairs<'g>> {
        let steps = |is_wanted: &dyn Fn(&str) -> bool| {
            Pairs::from_iter(self.facts(is_wanted).map(|(pair, _)| pair))
        };
        let empty =
            || Pairs::from_iter(steps(&|_| true).into_iter().flatten().map(|node| [node; 2]));
        let all =
            |parts: &[Path]| parts.iter().map(|part| self.pairs(part)).collect::<Result<Vec<_>>>();
        let pairs = match path {
            Path::Iri(iri) => steps(&|own| iri == own),
            Path::Except(iris) => steps(&|own| iris.iter().all(|iri| iri != own)),
            Path::Reverse(inner) => {
                self.pairs(inner)?.into_iter().map(|[from, to]| [to, from]).collect()
            }
            Path::Alternative(parts) => all(parts)?.into_iter().flatten().collect(),
            Path::Sequence(parts) => {
                all(parts)?.iter().try_fold(empty(), |so_far, next| self.joined(&so_far, next))?
            }
            Path::ZeroOrOne(inner) => &empty() | &self.pairs(inner)?,
            Path::ZeroOrMore(inner) => &empty() | &self.repeated(inner)?,
            Path::OneOrMore(inner) => self.repeated(inner)?,
        };
        self.pay(pairs.len()).map(|()| pairs)
    }

    fn repeated(&self, path: &Path) -> Result<Pairs<'g>> {
        let step = self.pairs(path)?;
        let (mut all, mut new) = (step.clone(), step.clone());
        while !new.is_empty() {
            new = self.joined(&new, &step)?;
            new.retain(|pair| all.insert(*pair));
        }
        Ok(all)
    }

    fn joined(&self, first: &Pairs<'g>, second: &Pairs<'g>) -> Result<Pairs<'g>> {
        let second = Vec::from_iter(second);
        let mut pairs = Pairs::new();
        for [from, via] in first {
            let rest = &second[second.partition_point(|[own, _]| own < via)..];
            for [_, to] in rest.iter().take_while(|[own, _]| own == via) {
                self.pay(1)?;
                pairs.insert([from, to]);
            }
        }
        Ok(pairs)
    }

    /// The bindings of those rows that agree with a pattern.
    fn table<const N: usize>(
        &self,
        places: [TermPattern; N],
        rows: impl Iterator<Item = [Term; N]>,
    ) -> Result<Pattern> {
        let variables = places.each_ref().map(|place| match place {
            TermPattern::Variable(variable) => Some(variable.clone()),
            TermPattern::Blank(node) => Some(Variable::new_unchecked(format!("_:shapes {node}"))),
            _ => None,
        });
        let columns = BTreeSet::from_iter(variables.iter().flatten().cloned());
        let mut table = Values { variables: columns.into_iter().collect(), ..Values::default() };
        for terms in rows {
            self.pay(1)?;
            let terms = terms.iter().map(to_oxrdf).collect::<Result<Vec<_>>>()?;
            let mut row = BTreeMap::new();
            let agrees = |i: usize| match &variables[i] {
                Some(variable) => *row.entry(variable).or_insert(&terms[i]) == &terms[i],
                None => places[i].ground().as_ref() == Some(&terms[i]),
            };
            if (0..N).all(agrees) {
                table.rows += 1;
                table.cells.extend(row.into_values().cloned().map(Some));
            }
        }
        Ok(Pattern::Values(table))
    }
}
