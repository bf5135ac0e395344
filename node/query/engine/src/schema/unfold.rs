//! Unfolds a triple pattern into a union of joins of stated facts, where a small one has exactly
//! its matches.
//!
//! With `:Dog rdfs:subClassOf :Animal` and `:feeds rdfs:range :Animal`, the pattern `?x a :Animal`
//! has two goals: `?x a ?c` with `?c` among the two classes, and `[] :feeds ?x`. A class that is
//! needed for itself on the same node adds nothing, and is skipped. Recursive rules have no such
//! union, and are left to the [reasoner](super::reasoner).

use super::vocabulary::{IDS, id_of};
use super::{ClassRule, Concept, Direction, Kind, PropertyRule, Schema};
use crate::QueryError;
use crate::limits::meter::Meter;
use beam_sparql::algebra::{Name, Path, TermPattern, TriplePattern};
use beam_wire::TermId;
use oxrdf::{NamedNode, Term, Variable};
use std::collections::BTreeSet;

/// Up to so many properties get a pattern each, which has statistics and adjacency lists.
const PATTERNS_MAX: usize = 32;
/// The searches in the schema for one pattern. Each adds a join, which costs time even if it finds
/// no fact.
const SEARCHES_MAX: usize = 32;
/// The work and the memory of a concept that a search has found.
const CONCEPT_STEPS: usize = 100;
const CONCEPT_BYTES: usize = 64;

pub enum Goal {
    Stated(TriplePattern),
    Path([TermPattern; 2], Path),
    OneOf(Variable, Vec<TermId>),
    All(Vec<Goal>),
    /// Each binding of these terms once. The other variables of the goals are their own.
    Any(Vec<TermPattern>, Vec<Goal>),
}

/// How a pattern gets its matches.
pub enum Unfolded {
    /// No axiom is about it.
    Stated,
    /// Any of these goals gives a match.
    Goals(Vec<Goal>),
    Derived,
}

/// Why unfolding has ended early.
enum Stop {
    NeedsReasoner,
    Failed(QueryError),
}

type Unfolding<T> = Result<T, Stop>;

pub struct Unfolder<'a> {
    schema: &'a Schema,
    meter: &'a Meter<'a>,
    /// No other unfolder of the query has this number, so their variables differ.
    number: usize,
    variables: usize,
    searches: usize,
}

impl<'a> Unfolder<'a> {
    pub fn new(schema: &'a Schema, meter: &'a Meter<'a>, number: usize) -> Unfolder<'a> {
        Unfolder { schema, meter, number, variables: 0, searches: 0 }
    }

    pub fn triple(
        mut self,
        TriplePattern { subject, predicate, object }: &TriplePattern,
    ) -> crate::Result<Unfolded> {
        if matches!(subject, TermPattern::Literal(_) | TermPattern::Triple(_)) {
            return Ok(Unfolded::Stated);
        }
        let Name::Iri(iri) = predicate else { return Ok(Unfolded::Derived) };

        let goals = match id_of(iri.as_str()) {
            property if property == IDS.rdf_type => self.types(subject, object),
            property if self.schema.rules.has_answer_tier(property) => {
                return Ok(Unfolded::Derived);
            }
            property if self.schema.terms.contains_key(&property) => {
                self.related([subject, object], property)
            }
            _ => return Ok(Unfolded::Stated),
        };
        Ok(match if_unfolded(goals)? {
            Some(goals) if matches!(goals[..], [Goal::Stated(_)]) => Unfolded::Stated,
            Some(goals) => Unfolded::Goals(goals),
            None => Unfolded::Derived,
        })
    }

    /// A path of stated facts that connects the same nodes as a property. None if the reasoner must
    /// find these.
    pub fn property_as_path(mut self, property: &NamedNode) -> crate::Result<Option<Path>> {
        match id_of(property.as_str()) {
            id if self.schema.is_equivalence(Concept::role(id)) => Ok(None),
            id if self.schema.terms.contains_key(&id) => if_unfolded(self.path(id)),
            _ => Ok(Some(Path::Iri(property.clone()))),
        }
    }

    fn types(&mut self, node: &TermPattern, class: &TermPattern) -> Unfolding<Vec<Goal>> {
        let known = match class {
            TermPattern::Variable(_) => return Err(Stop::NeedsReasoner),
            TermPattern::Iri(iri) => {
                Some(id_of(iri.as_str())).filter(|id| self.schema.terms.contains_key(id))
            }
            _ => None,
        };
        let Some(known) = known else { return self.stated_types([node, class]) };

        // The facts of one node are fewer than the subclasses of a class can be.
        let has_subclasses =
            !self.schema.next_to(Concept::class(known), Direction::Down).is_empty();
        if has_subclasses && matches!(node, TermPattern::Iri(_)) {
            return Err(Stop::NeedsReasoner);
        }
        self.members(node, known, &BTreeSet::new())
    }

    /// A goal further up holds anyway if the node is in one of the `skipped` concepts.
    fn members(
        &mut self,
        node: &TermPattern,
        class: TermId,
        skipped: &BTreeSet<Concept>,
    ) -> Unfolding<Vec<Goal>> {
        let mut below = self.below(Concept::class(class))?;
        below.retain(|concept| !skipped.contains(concept));
        let skipped = skipped.iter().chain(&below).copied().collect();
        let (classes, roles): (Vec<_>, Vec<_>) =
            below.into_iter().partition(|concept| concept.kind == Kind::Class);

        let names = classes.iter().map(|class| class.term).collect();
        let mut goals = self.with_value(names, |this, class| this.stated_types([node, class]))?;

        let any = self.fresh();
        goals.extend(self.stated([node, &any], &roles));
        for role in roles {
            goals.extend(self.chains([node, &any], role)?);
        }

        for class in classes {
            for rule in self.schema.definitions(class.term) {
                goals.extend(self.by_definition(node, rule, &skipped)?);
            }
        }
        Ok(goals)
    }

    fn by_definition(
        &mut self,
        node: &TermPattern,
        rule: &ClassRule,
        skipped: &BTreeSet<Concept>,
    ) -> Unfolding<Vec<Goal>> {
        let has_skipped = |classes: &[TermId]| {
            classes.iter().any(|class| skipped.contains(&Concept::class(*class)))
        };
        match rule {
            ClassRule::HasValue { property, value } => {
                self.with_value(vec![*value], |this, value| this.related([node, value], *property))
            }
            ClassRule::SomeValues { property, class, wider } if !has_skipped(wider) => {
                let value = self.fresh();
                let link = self.link([node, &value], *property)?;
                let member = self.members(&value, *class, &BTreeSet::new())?;
                Ok(vec![Goal::All(vec![link, Goal::Any(vec![value], member)])])
            }
            ClassRule::Intersection(parts) if !has_skipped(parts) => {
                let member = |part: &TermId| {
                    Ok(Goal::Any(vec![node.clone()], self.members(node, *part, skipped)?))
                };
                Ok(vec![Goal::All(parts.iter().map(member).collect::<Unfolding<_>>()?)])
            }
            ClassRule::HasSelf(_) => Err(Stop::NeedsReasoner),
            ClassRule::SomeValues { .. } | ClassRule::Intersection(_) => Ok(Vec::new()),
        }
    }

    /// Limits the goals that `links` makes for a term to some values of that term.
    fn with_value(
        &mut self,
        values: Vec<TermId>,
        links: impl FnOnce(&mut Self, &TermPattern) -> Unfolding<Vec<Goal>>,
    ) -> Unfolding<Vec<Goal>> {
        if let [only] = values[..]
            && let Some(iri) = self.iri(only)
        {
            return links(self, &TermPattern::Iri(iri));
        }
        let value = self.variable();
        let links = links(self, &TermPattern::Variable(value.clone()))?;
        Ok(links
            .into_iter()
            .map(|link| Goal::All(vec![Goal::OneOf(value.clone(), values.clone()), link]))
            .collect())
    }

    /// The facts of `rdf:type` and of its subproperties.
    fn stated_types(&mut self, ends: [&TermPattern; 2]) -> Unfolding<Vec<Goal>> {
        let roles = self.schema.reach(Concept::role(IDS.rdf_type), Direction::Down);
        if roles.iter().flat_map(|role| self.schema.rules_of(*role)).ne([&PropertyRule::Types]) {
            return Err(Stop::NeedsReasoner);
        }
        Ok(self.stated(ends, &roles))
    }

    fn link(&mut self, ends: [&TermPattern; 2], property: TermId) -> Unfolding<Goal> {
        Ok(Goal::Any(ends.map(Clone::clone).into(), self.related(ends, property)?))
    }

    fn related(&mut self, ends: [&TermPattern; 2], property: TermId) -> Unfolding<Vec<Goal>> {
        if self.schema.is_transitive(Concept::role(property)) {
            return Ok(vec![Goal::Path(ends.map(Clone::clone), self.closure(property)?)]);
        }
        let roles = self.below(Concept::role(property))?;
        let mut goals = self.stated(ends, &roles);
        for role in roles {
            goals.extend(self.chains(ends, role)?);
            if self.schema.is_transitive(role) {
                goals.push(Goal::Path(
                    role.oriented(ends).map(Clone::clone),
                    self.closure(role.term)?,
                ));
            }
        }
        Ok(goals)
    }

    fn chains(&mut self, ends: [&TermPattern; 2], role: Concept) -> Unfolding<Vec<Goal>> {
        let [first, last] = role.oriented(ends);
        let mut goals = Vec::new();
        for links in self.schema.chains_of(role) {
            let mut nodes = vec![first.clone()];
            nodes.extend((1..links.len()).map(|_| self.fresh()));
            nodes.push(last.clone());

            let steps = nodes
                .windows(2)
                .zip(links)
                .map(|(ends, link)| self.link([&ends[0], &ends[1]], *link));
            goals.push(Goal::All(steps.collect::<Unfolding<_>>()?));
        }
        Ok(goals)
    }

    fn path(&mut self, property: TermId) -> Unfolding<Path> {
        if self.schema.is_transitive(Concept::role(property)) {
            return self.closure(property);
        }
        self.alternatives(property, |this, role| match this.schema.is_transitive(role) {
            true => Ok(vec![this.closure(role.term)?]),
            false => this.single_steps(role),
        })
    }

    /// The path of a transitive property. Inside of it, further closures would add nothing.
    fn closure(&mut self, property: TermId) -> Unfolding<Path> {
        Ok(Path::OneOrMore(self.alternatives(property, Self::single_steps)?.into()))
    }

    /// Any of the paths that `paths_of` gives for the roles below a property.
    fn alternatives(
        &mut self,
        property: TermId,
        paths_of: fn(&mut Self, Concept) -> Unfolding<Vec<Path>>,
    ) -> Unfolding<Path> {
        let mut paths = Vec::new();
        for role in self.below(Concept::role(property))? {
            let oriented = |path: Path| {
                if role.kind == Kind::Inverse { Path::Reverse(path.into()) } else { path }
            };
            paths.extend(paths_of(self, role)?.into_iter().map(oriented));
        }
        Ok(if paths.len() == 1 { paths.remove(0) } else { Path::Alternative(paths) })
    }

    /// The chains of a role's property, and the property itself.
    fn single_steps(&mut self, role: Concept) -> Unfolding<Vec<Path>> {
        let mut paths = Vec::new();
        for links in self.schema.chains_of(role) {
            paths.push(Path::Sequence(
                links.iter().map(|link| self.path(*link)).collect::<Unfolding<_>>()?,
            ));
        }
        paths.extend(self.iri(role.term).map(Path::Iri));
        Ok(paths)
    }

    fn stated(&mut self, ends: [&TermPattern; 2], roles: &[Concept]) -> Vec<Goal> {
        if roles.len() <= PATTERNS_MAX {
            let goal =
                |role: &Concept| Some(fact(ends, role.kind, Name::Iri(self.iri(role.term)?)));
            return roles.iter().filter_map(goal).collect();
        }
        let predicate = self.variable();
        let of_kind = |kind| {
            let terms =
                roles.iter().filter(|role| role.kind == kind).map(|role| role.term).collect();
            Goal::All(vec![
                Goal::OneOf(predicate.clone(), terms),
                fact(ends, kind, Name::Variable(predicate.clone())),
            ])
        };
        [Kind::Forward, Kind::Inverse].map(of_kind).into()
    }

    /// A concept and all that implies it. The limit on these searches also ends each recursion.
    fn below(&mut self, concept: Concept) -> Unfolding<Vec<Concept>> {
        self.searches += 1;
        let below = self.schema.reach(concept, Direction::Down);
        self.meter.take(below.len() * CONCEPT_BYTES).map_err(Stop::Failed)?;
        self.meter.spend(below.len() * CONCEPT_STEPS).map_err(Stop::Failed)?;

        let mut roles = below.iter().filter(|own| own.kind != Kind::Class);
        let has_only_paths =
            roles.all(|role| self.schema.rules_of(*role).iter().all(PropertyRule::is_path));
        if has_only_paths && self.searches <= SEARCHES_MAX {
            Ok(below)
        } else {
            Err(Stop::NeedsReasoner)
        }
    }

    fn iri(&self, term: TermId) -> Option<NamedNode> {
        if let Term::NamedNode(iri) = &self.schema.terms[&term] { Some(iri.clone()) } else { None }
    }

    fn variable(&mut self) -> Variable {
        self.variables += 1;
        Variable::new_unchecked(format!("_:{}.{}", self.number, self.variables))
    }

    fn fresh(&mut self) -> TermPattern {
        TermPattern::Variable(self.variable())
    }
}

fn if_unfolded<T>(outcome: Unfolding<T>) -> crate::Result<Option<T>> {
    match outcome {
        Ok(unfolded) => Ok(Some(unfolded)),
        Err(Stop::NeedsReasoner) => Ok(None),
        Err(Stop::Failed(error)) => Err(error),
    }
}

fn fact([from, to]: [&TermPattern; 2], kind: Kind, predicate: Name) -> Goal {
    let [subject, object] =
        if kind == Kind::Inverse { [to, from] } else { [from, to] }.map(Clone::clone);
    Goal::Stated(TriplePattern { subject, predicate, object })
}
