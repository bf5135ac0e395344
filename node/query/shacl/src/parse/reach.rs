//! Finds the paths along which a query reads from its focus node.
//!
//! `$this :code ?c . ?other :code ?c` reads along `:code` and `:code/^:code`. Its rows for a node
//! can change only if one of these paths meets a changed fact. That holds because a pattern is
//! reached only through others that every row with a match of it must match, too. A pattern that
//! nothing connects with the focus node can change the rows of all nodes. If one of its ends is an
//! IRI, as in `?p a :Relation`, that takes a changed fact which the path from this IRI meets.

use crate::model::{Reach, Unconnected};
use beam_engine::parts::Meter;
use beam_engine::{Result, TEXT_QUERY};
use beam_sparql::Child;
use beam_sparql::algebra::{Element, Expression, Name, Path, Pattern, TermPattern, TriplePattern};
use beam_wire::{Term, TermId};
use oxrdf::vocab::rdf;
use oxrdf::{NamedNode, Variable};
use std::collections::{BTreeMap, BTreeSet};

/// A longer path is not followed. Unions could double it at each level.
const PATH_BYTES_MAX: usize = 4096;
/// The work of looking at one pattern or variable, in nanoseconds.
const LOOK_STEPS: usize = 200;

/// What is known at some place of a query.
#[derive(Clone, Default)]
pub struct QueryBindings {
    /// For some variables, the steps from the focus node to each value that matters.
    steps: BTreeMap<String, Vec<Path>>,
    /// The variables that the group has certainly bound so far. Only these restrict OPTIONAL and
    /// EXISTS.
    bound: BTreeSet<String>,
}

/// A triple or path pattern. An end is none unless it is a variable.
struct Atom {
    ends: [Option<String>; 2],
    /// The ends that are IRIs.
    iris: [Option<TermId>; 2],
    path: Path,
}

pub struct Analysis<'a> {
    /// What holds in every group, because it is pre-bound.
    pub everywhere: QueryBindings,
    pub arguments: &'a BTreeMap<&'a str, &'a Term>,
    pub meter: &'a Meter<'a>,
    pub reach: Reach,
}

impl QueryBindings {
    /// Adds a variable whose values some steps lead to.
    pub fn with(mut self, variable: &str, steps: Vec<Path>) -> QueryBindings {
        self.steps.insert(variable.into(), steps);
        self.bound.insert(variable.into());
        self
    }

    fn only(&self, is_kept: impl Fn(&str) -> bool) -> QueryBindings {
        let mut kept = self.clone();
        kept.steps.retain(|variable, _| is_kept(variable));
        kept.bound.retain(|variable| is_kept(variable));
        kept
    }

    fn only_bound(&self) -> QueryBindings {
        self.only(|variable| self.bound.contains(variable))
    }

    fn merge(&mut self, other: QueryBindings) {
        self.bound.extend(other.bound);
        for (variable, steps) in other.steps {
            self.steps.entry(variable).or_insert(steps);
        }
    }
}

impl Atom {
    fn into_unconnected(self) -> Unconnected {
        let Atom { ends, iris, path } = self;
        match iris {
            [start @ Some(_), _] => Unconnected { path, start },
            [None, start @ Some(_)] => Unconnected { path: Path::Reverse(path.into()), start },
            // Between two variables, an empty path matches each node of any fact.
            _ if path.may_be_empty() && ends.iter().all(Option::is_some) => {
                Unconnected { path: any_predicate(), start: None }
            }
            _ => Unconnected { path, start: None },
        }
    }
}

impl Analysis<'_> {
    /// Analyses a pattern that is joined with rows of which something is known. Returns what is
    /// known of its own rows.
    pub fn joined(&mut self, pattern: &Pattern, outer: &QueryBindings) -> Result<QueryBindings> {
        self.group(pattern, QueryBindings { steps: outer.steps.clone(), bound: BTreeSet::new() })
    }

    fn group(&mut self, pattern: &Pattern, mut known: QueryBindings) -> Result<QueryBindings> {
        self.meter.spend(LOOK_STEPS * (1 + known.steps.len()))?;
        known.merge(self.everywhere.clone());
        let among = |variables: &[Variable], name: &str| {
            variables.iter().any(|variable| variable.as_str() == name)
        };
        let mut open = Vec::new();
        match pattern {
            Pattern::Triples(_) | Pattern::Path(_) => self.join(pattern, &mut known, &mut open)?,
            Pattern::Sequence(elements) => {
                for element in elements {
                    self.element(element, &mut known, &mut open)?;
                }
            }
            Pattern::Union(branches) => known.merge(self.union(branches, &known)?),
            Pattern::Project(inner, variables) | Pattern::Group(inner, variables, _) => {
                let inside = self.joined(inner, &known.only(|name| among(variables, name)))?;
                self.expressions_of(pattern, &inside)?;
                known.merge(inside.only(|name| among(variables, name)));
            }
            // Which rows are first depends on the rows of all values.
            Pattern::Slice(inner, ..) => {
                known.merge(self.joined(inner, &QueryBindings::default())?)
            }
            Pattern::Graph(_, inner) => {
                // Without a triple of its own, GRAPH asks whether the graph has any fact.
                if !matches!(&**inner, Pattern::Triples(triples) if !triples.is_empty()) {
                    self.reach.unconnected.push(Unconnected { path: any_predicate(), start: None });
                }
                known.merge(self.joined(inner, &known)?);
            }
            Pattern::Filter(inner, _)
            | Pattern::OrderBy(inner, _)
            | Pattern::Distinct(inner)
            | Pattern::Reduced(inner) => {
                known = self.group(inner, known)?;
                self.expressions_of(pattern, &known)?;
            }
            Pattern::Values(_) | Pattern::Service(..) => {}
        }

        self.reach.unconnected.extend(open.into_iter().map(Atom::into_unconnected));
        Ok(known)
    }

    fn element(
        &mut self,
        element: &Element,
        known: &mut QueryBindings,
        open: &mut Vec<Atom>,
    ) -> Result<()> {
        match element {
            Element::Join(pattern) => self.join(pattern, known, open)?,
            Element::Optional(pattern, conditions) => {
                let mut both = known.only_bound();
                both.merge(self.joined(pattern, &both)?);
                conditions.iter().try_for_each(|condition| self.expression(condition, &both))?;
            }
            Element::Lateral(pattern) | Element::Minus(pattern) => {
                _ = self.joined(pattern, &known.only_bound())?
            }
            Element::Bind(alias, Expression::Variable(variable)) => {
                if let Some(steps) = known.only_bound().steps.remove(variable.as_str()) {
                    known.merge(QueryBindings::default().with(alias.as_str(), steps));
                }
            }
            Element::Bind(_, expression) => self.expression(expression, known)?,
        }
        Ok(())
    }

    /// `open` has the atoms of the group that are not connected yet.
    fn join(
        &mut self,
        pattern: &Pattern,
        known: &mut QueryBindings,
        open: &mut Vec<Atom>,
    ) -> Result<()> {
        match pattern {
            Pattern::Triples(triples) => {
                open.extend(triples.iter().map(|triple| self.atom(triple)))
            }
            Pattern::Path(own) => {
                open.push(self.between([&own.subject, &own.object], own.path.clone()))
            }
            Pattern::Sequence(elements)
                if elements.iter().all(|element| matches!(element, Element::Join(_))) =>
            {
                elements.iter().try_for_each(|element| self.element(element, known, open))?
            }
            _ => known.merge(self.joined(pattern, known)?),
        }
        known.bound.extend(open.iter().flat_map(|atom| atom.ends.clone()).flatten());
        self.connect(known, open)
    }

    fn connect(&mut self, known: &mut QueryBindings, open: &mut Vec<Atom>) -> Result<()> {
        loop {
            self.meter.spend(LOOK_STEPS * open.len())?;
            let steps_to = |atom: &Atom, end: usize| {
                let steps = known.steps.get(atom.ends[end].as_ref()?)?;
                (steps.iter().map(Path::bytes).sum::<usize>() <= PATH_BYTES_MAX).then_some(steps)
            };
            // The step from a class to its instances leads to many nodes, so it is the last choice.
            let rank = |&(position, end): &(usize, usize)| {
                end * (1 + usize::from(
                    matches!(&open[position].path, Path::Iri(iri) if *iri == rdf::TYPE),
                ))
            };
            let ends = (0..open.len()).flat_map(|position| [(position, 0), (position, 1)]);
            let connected =
                ends.filter(|(position, end)| steps_to(&open[*position], *end).is_some());
            let Some((position, end)) = connected.min_by_key(rank) else { return Ok(()) };

            let mut steps = steps_to(&open[position], end).expect("it is connected").clone();
            let Atom { ends, path, .. } = open.remove(position);
            // An empty path between two free variables matches the focus node once that has any
            // fact.
            let is_free = |end: &Option<String>| {
                end.as_ref().is_some_and(|end| !self.everywhere.bound.contains(end))
            };
            if ends.iter().all(is_free) && steps.iter().chain([&path]).all(Path::may_be_empty) {
                self.reach.paths.extend([any_predicate(), Path::Reverse(any_predicate().into())]);
            }
            steps.push(if end == 0 { path } else { Path::Reverse(path.into()) });
            self.meter.take(2 * steps.iter().map(Path::bytes).sum::<usize>())?;
            self.reach.paths.push(sequence(steps.clone()));
            if let Some(other) = &ends[1 - end] {
                known.steps.entry(other.clone()).or_insert(steps);
            }
        }
    }

    /// What holds for the rows of every branch.
    fn union(&mut self, branches: &[Pattern], outer: &QueryBindings) -> Result<QueryBindings> {
        let mut all = Vec::new();
        for branch in branches {
            all.push(self.joined(branch, outer)?.only_bound());
        }
        let mut common = QueryBindings::default();
        for variable in all.first().into_iter().flat_map(|first| first.steps.keys()) {
            if let Some(paths) =
                all.iter().map(|own| own.steps.get(variable).cloned().map(sequence)).collect()
            {
                common = common.with(variable, vec![Path::Alternative(paths)]);
            }
        }
        Ok(common)
    }

    fn expressions_of(&mut self, pattern: &Pattern, known: &QueryBindings) -> Result<()> {
        let mut expressions = Vec::new();
        pattern.children(&mut |child| {
            if let Child::Expression(expression) = child {
                expressions.push(expression);
            }
        });
        expressions.into_iter().try_for_each(|expression| self.expression(expression, known))
    }

    fn expression(&mut self, expression: &Expression, known: &QueryBindings) -> Result<()> {
        let mut children = Vec::new();
        expression.children(&mut |child| children.push(child));
        children.into_iter().try_for_each(|child| match child {
            Child::Pattern(exists) => self.group(exists, known.only_bound()).map(drop),
            Child::Expression(operand) => self.expression(operand, known),
            Child::Variable(_) => Ok(()),
        })
    }

    fn atom(&self, TriplePattern { subject, predicate, object }: &TriplePattern) -> Atom {
        let path = match predicate {
            Name::Iri(iri) if *iri == TEXT_QUERY => {
                return Atom { ends: [None, None], iris: [None, None], path: any_predicate() };
            }
            Name::Iri(iri) => Path::Iri(iri.clone()),
            Name::Variable(variable) => match self.arguments.get(variable.as_str()) {
                Some(Term::Iri(iri)) => Path::Iri(NamedNode::new_unchecked(iri)),
                _ => any_predicate(),
            },
        };
        self.between([subject, object], path)
    }

    fn between(&self, ends: [&TermPattern; 2], path: Path) -> Atom {
        let iri = |end: &TermPattern| match end {
            TermPattern::Iri(iri) => Some(TermId::of(&Term::Iri(iri.as_str().into()))),
            TermPattern::Variable(variable) => self
                .arguments
                .get(variable.as_str())
                .map(|term| TermId::of(term))
                .filter(TermId::is_iri),
            _ => None,
        };
        Atom { ends: ends.map(|end| self.end(end)), iris: ends.map(iri), path }
    }

    fn end(&self, term: &TermPattern) -> Option<String> {
        match term {
            TermPattern::Variable(variable) if !self.arguments.contains_key(variable.as_str()) => {
                Some(variable.as_str().into())
            }
            TermPattern::Blank(node) => Some(node.to_string()),
            _ => None,
        }
    }
}

fn any_predicate() -> Path {
    Path::Except(Vec::new())
}

fn sequence(mut steps: Vec<Path>) -> Path {
    if steps.len() == 1 { steps.remove(0) } else { Path::Sequence(steps) }
}
