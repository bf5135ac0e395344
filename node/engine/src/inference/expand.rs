//! Backward chaining: from a triple pattern to the stated facts that give it a match.
//!
//! With `:Dog rdfs:subClassOf :Animal` and `:feeds rdfs:range :Animal`, the pattern `?x a :Animal` has two goals: `?x a ?c` with `?c`
//! among the two classes, and `[] :feeds ?x`. A variable class or predicate is not expanded for each of its values. Its goals read stated
//! facts, and look up what these [imply](super::Implies).
//!
//! A class that is needed for itself on the same node adds nothing, and is skipped. A rule that needs itself on another node is applied
//! only once, and is [reported](Expander::recursive).

mod classes;

use super::intersections::Intersections;
use super::schema::{Concept, Direction, Kind, PropertyRule, Schema};
use super::vocabulary::{IDS, id_of};
use crate::meter::Meter;
use crate::{QueryError, Result};
use beam_sparql::algebra::{Name, Path, TermPattern, TriplePattern};
use beam_wire::TermId;
use oxrdf::{NamedNode, Term, Variable};
use std::collections::BTreeSet;

/// Up to so many properties get a pattern each, which has statistics and adjacency lists.
const PATTERNS_MAX: usize = 32;
/// So many recursive rules are applied to one another. More would be tried in each of their orders.
const RECURSIVE_MAX: usize = 2;
/// The searches in the schema for one pattern, and how deep rules nest.
const SEARCHES_MAX: usize = 20_000;
const DEPTH_MAX: usize = 24;
/// The work and the memory of a concept that a search has found.
const CONCEPT_STEPS: usize = 100;
const CONCEPT_BYTES: usize = 64;

pub enum Goal {
    Stated(TriplePattern),
    Path([TermPattern; 2], Path),
    OneOf(Variable, Vec<TermId>),
    Implies([(End, Kind); 2]),
    All(Vec<Goal>),
    /// Each binding of these terms once. The other variables of the goals are their own.
    Any(Vec<TermPattern>, Vec<Goal>),
    /// The goals bind `given` to classes of the node, and `found` gets the intersections that follow from these.
    Classify {
        node: TermPattern,
        given: Variable,
        goals: Vec<Goal>,
        intersections: Intersections,
        found: Variable,
    },
}

pub enum End {
    Pattern(TermPattern),
    Known(TermId),
}

/// What the facts of a property are needed for.
#[derive(Clone, Copy, PartialEq)]
enum Need {
    /// A pattern of the query, which also gets inferred types and the reflexive facts.
    Answer,
    /// A step of a rule.
    Link,
    /// To see whether a node has a value. Edges of the schema say which classes give it that.
    Value,
}

pub struct Expander<'a> {
    schema: &'a Schema,
    meter: &'a Meter<'a>,
    /// No other expander of the query has the same.
    number: usize,
    variables: usize,
    searches: usize,
    /// The rules that are being expanded, by their subject and their position.
    open: Vec<(Concept, usize)>,
    /// Those that have needed themselves. An inverse role stands for the `owl:hasValue` on its property.
    pub recursive: BTreeSet<(Concept, usize)>,
    /// The `owl:hasValue` whose facts a path or a type would have needed.
    pub unfollowed: BTreeSet<TermId>,
}

impl<'a> Expander<'a> {
    pub fn new(schema: &'a Schema, meter: &'a Meter<'a>, number: usize) -> Expander<'a> {
        Expander {
            schema,
            meter,
            number,
            variables: 0,
            searches: 0,
            open: Vec::new(),
            recursive: BTreeSet::new(),
            unfollowed: BTreeSet::new(),
        }
    }

    /// The goals of which any gives a match. None if no axiom is about the pattern.
    pub fn triple(
        &mut self,
        TriplePattern { subject, predicate, object }: &TriplePattern,
    ) -> Result<Option<Vec<Goal>>> {
        let goals = match (predicate, object) {
            _ if matches!(subject, TermPattern::Literal(_) | TermPattern::Triple(_)) => return Ok(None),
            (Name::Variable(predicate), _) => self.any_property([subject, object], predicate)?,
            (Name::Iri(iri), _) => match id_of(iri.as_str()) {
                property if property == IDS.rdf_type => self.types(subject, object)?,
                property if self.schema.terms.contains_key(&property) => {
                    self.related([subject, object], property, Need::Answer)?
                }
                _ => return Ok(None),
            },
        };
        Ok((!matches!(goals[..], [Goal::Stated(_)])).then_some(goals))
    }

    /// A path in which each property stands for all that implies it.
    pub fn path(&mut self, path: &Path) -> Result<Path> {
        let mut all = |parts: &[Path]| parts.iter().map(|part| self.path(part)).collect::<Result<_>>();
        Ok(match path {
            Path::Sequence(parts) => Path::Sequence(all(parts)?),
            Path::Alternative(parts) => Path::Alternative(all(parts)?),
            Path::Reverse(inner) => Path::Reverse(self.path(inner)?.into()),
            Path::ZeroOrMore(inner) => Path::ZeroOrMore(self.path(inner)?.into()),
            Path::OneOrMore(inner) => Path::OneOrMore(self.path(inner)?.into()),
            Path::ZeroOrOne(inner) => Path::ZeroOrOne(self.path(inner)?.into()),
            Path::Iri(iri) if self.schema.terms.contains_key(&id_of(iri.as_str())) => {
                self.ways(id_of(iri.as_str()), true)?
            }
            Path::Iri(_) | Path::Except(_) => path.clone(),
        })
    }

    fn any_property(&mut self, ends: [&TermPattern; 2], predicate: &Variable) -> Result<Vec<Goal>> {
        let wanted = || (End::Pattern(TermPattern::Variable(predicate.clone())), Kind::Forward);
        let mut goals = Vec::new();
        for kind in [Kind::Forward, Kind::Inverse] {
            let (fact, stated) = self.any_fact(ends, kind);
            goals.push(Goal::All(vec![fact, Goal::Implies([(stated, kind), wanted()])]));
            for role in self.schema.property_rules.keys().map(|&term| Concept { term, kind }) {
                if self.schema.reach(role, Direction::Up).iter().any(|above| above.kind == Kind::Forward) {
                    let derived = Goal::Any(ends.map(Clone::clone).into(), self.by_rules(ends, role, Need::Answer)?);
                    goals.push(Goal::All(vec![derived, Goal::Implies([(End::Known(role.term), kind), wanted()])]));
                }
            }
        }
        Ok(goals)
    }

    /// The goals for all facts of a property that another rule would see.
    pub fn links(&mut self, ends: [&TermPattern; 2], property: TermId) -> Result<Goal> {
        Ok(Goal::Any(ends.map(Clone::clone).into(), self.related(ends, property, Need::Link)?))
    }

    fn related(&mut self, ends: [&TermPattern; 2], property: TermId, need: Need) -> Result<Vec<Goal>> {
        let roles = self.below(Concept::role(property))?;
        let is_transitive = self.schema.rules_of(roles[0]).contains(&PropertyRule::Transitive);
        let mut goals = if is_transitive { Vec::new() } else { self.stated(ends, &roles) };
        for role in roles {
            if property == IDS.rdf_type {
                self.leave_out_values(role);
            }
            goals.extend(self.by_rules(ends, role, need)?);
        }
        Ok(goals)
    }

    fn by_rules(&mut self, ends: [&TermPattern; 2], role: Concept, need: Need) -> Result<Vec<Goal>> {
        let [subject, object] = role.oriented(ends);
        let along = |path| Goal::Path([subject.clone(), object.clone()], path);
        let mut goals = self.derived(ends, role, need)?;
        for rule in self.schema.rules_of(role) {
            match rule {
                PropertyRule::Transitive => goals.push(along(Path::OneOrMore(self.ways(role.term, false)?.into()))),
                PropertyRule::Types if need == Need::Answer => goals.extend(self.types(subject, object)?),
                PropertyRule::Reflexive(classes) if need == Need::Answer => {
                    let any = self.fresh();
                    let mut nodes = self.stated([subject, &any], &[role, role.inverse()]);
                    nodes.extend(self.with_value(subject, IDS.rdf_type, classes.clone())?);
                    goals.push(Goal::All(vec![
                        Goal::Any(vec![subject.clone()], nodes),
                        same(End::Pattern(subject.clone()), object),
                    ]));
                }
                _ => {}
            }
        }
        Ok(goals)
    }

    /// The facts that chains and `owl:hasValue` give a role.
    fn derived(&mut self, ends: [&TermPattern; 2], role: Concept, need: Need) -> Result<Vec<Goal>> {
        let ends = role.oriented(ends);
        let forward = Concept::role(role.term);
        let mut goals = Vec::new();
        for (position, rule) in self.schema.rules_of(role).iter().enumerate() {
            match rule {
                PropertyRule::Chain(links) => {
                    goals.extend(self.within((forward, position), |this| this.chain(ends, links))?)
                }
                PropertyRule::ValueOf { class, value } if need != Need::Value || role.kind == Kind::Inverse => {
                    // All values of a property count as one rule, or each order of them would be tried.
                    let members =
                        self.within((forward.inverse(), 0), |this| this.members(ends[0], *class, &BTreeSet::new()))?;
                    let members = members.map(|goals| Goal::Any(vec![ends[0].clone()], goals));
                    goals.extend(members.map(|members| Goal::All(vec![members, same(End::Known(*value), ends[1])])));
                }
                _ => {}
            }
        }
        Ok(goals)
    }

    fn chain(&mut self, [first, last]: [&TermPattern; 2], links: &[TermId]) -> Result<Goal> {
        let mut nodes = vec![first.clone()];
        nodes.extend((1..links.len()).map(|_| self.fresh()));
        nodes.push(last.clone());
        let steps = nodes.windows(2).zip(links).map(|(ends, link)| self.links([&ends[0], &ends[1]], *link));
        steps.collect::<Result<_>>().map(Goal::All)
    }

    fn leave_out_values(&mut self, role: Concept) {
        for rule in self.schema.rules_of(role) {
            if let PropertyRule::ValueOf { class, .. } = rule {
                self.unfollowed.insert(*class);
            }
        }
    }

    /// All that implies a property, as one path. Inside of a closure, further closures would add nothing.
    fn ways(&mut self, property: TermId, has_closures: bool) -> Result<Path> {
        let mut ways = Vec::new();
        for role in self.below(Concept::role(property))? {
            self.leave_out_values(role);
            let mut own = self.chains(role.term)?;
            own.extend(self.iri(role.term).map(Path::Iri));
            if has_closures && self.schema.rules_of(role).contains(&PropertyRule::Transitive) {
                own = vec![Path::OneOrMore(self.ways(role.term, false)?.into())];
            }
            ways.extend(
                own.into_iter().map(|way| if role.kind == Kind::Inverse { Path::Reverse(way.into()) } else { way }),
            );
        }
        Ok(if ways.len() == 1 { ways.remove(0) } else { Path::Alternative(ways) })
    }

    fn chains(&mut self, property: TermId) -> Result<Vec<Path>> {
        let role = Concept::role(property);
        let mut chains = Vec::new();
        for (position, rule) in self.schema.rules_of(role).iter().enumerate() {
            if let PropertyRule::Chain(links) = rule {
                let links =
                    self.within((role, position), |this| links.iter().map(|link| this.ways(*link, true)).collect())?;
                chains.extend(links.map(Path::Sequence));
            }
        }
        Ok(chains)
    }

    /// The node has one of some values.
    fn with_value(&mut self, node: &TermPattern, property: TermId, values: Vec<TermId>) -> Result<Vec<Goal>> {
        if let [only] = values[..]
            && let Some(iri) = self.iri(only)
        {
            return self.related([node, &TermPattern::Iri(iri)], property, Need::Value);
        }
        let value = self.variable();
        let links = self.related([node, &TermPattern::Variable(value.clone())], property, Need::Value)?;
        Ok(links.into_iter().map(|link| Goal::All(vec![Goal::OneOf(value.clone(), values.clone()), link])).collect())
    }

    fn stated(&mut self, ends: [&TermPattern; 2], roles: &[Concept]) -> Vec<Goal> {
        if roles.len() <= PATTERNS_MAX {
            return roles
                .iter()
                .filter_map(|role| Some(fact(ends, role.kind, Name::Iri(self.iri(role.term)?))))
                .collect();
        }
        let predicate = self.variable();
        let of_kind = |kind| {
            let terms = roles.iter().filter(|role| role.kind == kind).map(|role| role.term).collect();
            Goal::All(vec![Goal::OneOf(predicate.clone(), terms), fact(ends, kind, Name::Variable(predicate.clone()))])
        };
        [Kind::Forward, Kind::Inverse].map(of_kind).into()
    }

    /// A stated fact, and its predicate.
    fn any_fact(&mut self, ends: [&TermPattern; 2], kind: Kind) -> (Goal, End) {
        let predicate = Name::Variable(self.variable());
        (fact(ends, kind, predicate.clone()), End::Pattern(predicate.into()))
    }

    /// Expands a rule, unless that is under way already.
    fn within<T>(&mut self, rule: (Concept, usize), expand: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        if let Some(start) = self.open.iter().position(|open| *open == rule) {
            self.recursive.extend(&self.open[start..]);
            return Ok(None);
        }
        let depth = self.open.iter().filter(|open| self.recursive.contains(open)).count();
        if depth >= RECURSIVE_MAX && self.recursive.contains(&rule) {
            return Ok(None);
        }
        self.open.push(rule);
        let expanded = expand(self);
        self.open.pop();
        expanded.map(Some)
    }

    fn below(&mut self, concept: Concept) -> Result<Vec<Concept>> {
        self.searches += 1;
        if self.searches > SEARCHES_MAX || self.open.len() > DEPTH_MAX {
            return Err(QueryError::Limit(format!(
                "a pattern needs more than {SEARCHES_MAX} rules, or rules nested {DEPTH_MAX} deep; ask for a narrower class or property, or \
                 run `beam config set inference rdfs`"
            )));
        }
        let below = self.schema.reach(concept, Direction::Down);
        self.pay(below.len()).map(|()| below)
    }

    fn pay(&self, concepts: usize) -> Result<()> {
        self.meter.take(concepts * CONCEPT_BYTES)?;
        self.meter.spend(concepts * CONCEPT_STEPS)
    }

    fn iri(&self, term: TermId) -> Option<NamedNode> {
        if let Term::NamedNode(iri) = &self.schema.terms[&term] { Some(iri.clone()) } else { None }
    }

    fn variable(&mut self) -> Variable {
        self.variables += 1;
        Variable::new_unchecked(format!("_:{}.{}", self.number, self.variables))
    }

    pub fn fresh(&mut self) -> TermPattern {
        TermPattern::Variable(self.variable())
    }
}

fn fact([from, to]: [&TermPattern; 2], kind: Kind, predicate: Name) -> Goal {
    let [subject, object] = if kind == Kind::Inverse { [to, from] } else { [from, to] }.map(Clone::clone);
    Goal::Stated(TriplePattern { subject, predicate, object })
}

fn same(one: End, other: &TermPattern) -> Goal {
    Goal::Implies([(one, Kind::Plain), (End::Pattern(other.clone()), Kind::Plain)])
}
