//! The goals that make a node a member of a class.

use super::{End, Expander, Goal, Need, same};
use crate::Result;
use crate::inference::intersections::Intersections;
use crate::inference::schema::{ClassRule, Concept, Direction, Kind};
use crate::inference::vocabulary::{IDS, id_of};
use beam_sparql::algebra::TermPattern;
use beam_wire::TermId;
use oxrdf::Variable;
use std::collections::BTreeSet;

/// Up to so many intersections become joins, which read only the nodes of their most selective part.
const INTERSECTIONS_MAX: usize = 4;

impl Expander<'_> {
    pub(super) fn types(&mut self, node: &TermPattern, class: &TermPattern) -> Result<Vec<Goal>> {
        match class {
            TermPattern::Variable(_) => self.any_class(node, class),
            TermPattern::Iri(iri) if self.schema.terms.contains_key(&id_of(iri.as_str())) => {
                self.members(node, id_of(iri.as_str()), &BTreeSet::new())
            }
            _ => self.related([node, class], IDS.rdf_type, Need::Value),
        }
    }

    /// A goal further up holds anyway if the node is in one of the `skipped` concepts.
    pub fn members(&mut self, node: &TermPattern, class: TermId, skipped: &BTreeSet<Concept>) -> Result<Vec<Goal>> {
        let mut below = self.below(Concept::class(class))?;
        below.retain(|concept| !skipped.contains(concept));
        let skipped = skipped.iter().chain(&below).copied().collect();
        let (classes, roles): (Vec<_>, Vec<_>) = below.into_iter().partition(|concept| concept.kind == Kind::Class);
        let mut goals = self.with_value(node, IDS.rdf_type, classes.iter().map(|class| class.term).collect())?;
        goals.extend(self.with_any_value(node, &roles)?);
        let intersections = self.intersections(&classes, &skipped)?;
        let has_joins = intersections.rules.len() <= INTERSECTIONS_MAX;
        for class in classes {
            goals.extend(self.by_restrictions(node, class, &skipped)?);
            if has_joins {
                goals.extend(self.by_joins(node, class, &skipped)?);
            }
        }
        if !has_joins {
            let found = self.variable();
            goals.push(self.classify(node, intersections, found, &skipped)?);
        }
        Ok(goals)
    }

    fn by_restrictions(
        &mut self,
        node: &TermPattern,
        class: Concept,
        skipped: &BTreeSet<Concept>,
    ) -> Result<Vec<Goal>> {
        let mut goals = Vec::new();
        for (position, rule) in self.schema.definitions(class.term) {
            match rule {
                ClassRule::HasValue { property, value } => {
                    goals.extend(self.with_value(node, *property, vec![*value])?)
                }
                ClassRule::SomeValues { property, class: filler, wider } if !has_any(skipped, wider) => {
                    goals.extend(self.within((class, position), |this| {
                        let value = this.fresh();
                        let link = this.links([node, &value], *property)?;
                        let member = this.members(&value, *filler, &BTreeSet::new())?;
                        Ok(Goal::All(vec![link, Goal::Any(vec![value], member)]))
                    })?)
                }
                _ => {}
            }
        }
        Ok(goals)
    }

    /// The intersections that define a class. This ends, because each level skips more.
    fn by_joins(&mut self, node: &TermPattern, class: Concept, skipped: &BTreeSet<Concept>) -> Result<Vec<Goal>> {
        let mut goals = Vec::new();
        for (_, rule) in self.schema.definitions(class.term) {
            if let ClassRule::Intersection(parts) = rule
                && !has_any(skipped, parts)
            {
                let member = |part: &TermId| Ok(Goal::Any(vec![node.clone()], self.members(node, *part, skipped)?));
                goals.push(Goal::All(parts.iter().map(member).collect::<Result<_>>()?));
            }
        }
        Ok(goals)
    }

    fn intersections(&self, classes: &[Concept], skipped: &BTreeSet<Concept>) -> Result<Intersections> {
        let intersections = Intersections::among(self.schema, classes, skipped);
        self.pay(intersections.concepts.len()).map(|()| intersections)
    }

    /// Each concept that the intersections depend on is expanded once.
    fn classify(
        &mut self,
        node: &TermPattern,
        intersections: Intersections,
        found: Variable,
        skipped: &BTreeSet<Concept>,
    ) -> Result<Goal> {
        let given = self.variable();
        let class = TermPattern::Variable(given.clone());
        let (classes, roles): (Vec<Concept>, Vec<_>) =
            intersections.concepts.iter().partition(|concept| concept.kind == Kind::Class);
        let stated =
            Goal::Any(vec![node.clone(), class.clone()], self.related([node, &class], IDS.rdf_type, Need::Value)?);
        let mut goals =
            vec![Goal::All(vec![Goal::OneOf(given.clone(), classes.iter().map(|own| own.term).collect()), stated])];
        for own in classes {
            let members = self.by_restrictions(node, own, skipped)?;
            goals.extend(members.into_iter().map(|goal| Goal::All(vec![goal, same(End::Known(own.term), &class)])));
        }
        for role in roles {
            let members = Goal::Any(vec![node.clone()], self.with_any_value(node, &[role])?);
            let domains =
                Goal::Implies([(End::Known(role.term), role.kind), (End::Pattern(class.clone()), Kind::Class)]);
            goals.push(Goal::All(vec![members, domains]));
        }
        Ok(Goal::Classify { node: node.clone(), given, goals, intersections, found })
    }

    fn with_any_value(&mut self, node: &TermPattern, roles: &[Concept]) -> Result<Vec<Goal>> {
        let any = self.fresh();
        let mut goals = self.stated([node, &any], roles);
        for role in roles {
            goals.extend(self.derived([node, &any], *role, Need::Value)?);
        }
        Ok(goals)
    }

    fn any_class(&mut self, node: &TermPattern, class: &TermPattern) -> Result<Vec<Goal>> {
        let implying =
            |goal, from| Goal::All(vec![goal, Goal::Implies([from, (End::Pattern(class.clone()), Kind::Class)])]);
        let any = self.fresh();
        let stated = self.related([node, &any], IDS.rdf_type, Need::Value)?;
        let mut goals =
            Vec::from_iter(stated.into_iter().map(|goal| implying(goal, (End::Pattern(any.clone()), Kind::Class))));
        for kind in [Kind::Forward, Kind::Inverse] {
            let (fact, predicate) = self.any_fact([node, &any], kind);
            goals.push(implying(fact, (predicate, kind)));
            for &term in self.schema.property_rules.keys() {
                let role = Concept { term, kind };
                if self.schema.reach(role, Direction::Up).iter().any(|above| above.kind == Kind::Class) {
                    let derived = self.derived([node, &any], role, Need::Value)?;
                    goals.extend(derived.into_iter().map(|goal| implying(goal, (End::Known(term), kind))));
                }
            }
        }
        let defined = Vec::from_iter(self.schema.class_rules.keys().copied().map(Concept::class));
        let nothing = &BTreeSet::new();
        let intersections = self.intersections(&defined, nothing)?;
        let has_joins = intersections.rules.len() <= INTERSECTIONS_MAX;
        for own in defined {
            let mut members = self.by_restrictions(node, own, nothing)?;
            if has_joins {
                let skipped = self.below(own)?.into_iter().collect();
                members.extend(self.by_joins(node, own, &skipped)?);
            }
            goals.extend(members.into_iter().map(|goal| implying(goal, (End::Known(own.term), Kind::Class))));
        }
        if !has_joins {
            let found = self.variable();
            let members = self.classify(node, intersections, found.clone(), nothing)?;
            goals.push(implying(members, (End::Pattern(TermPattern::Variable(found)), Kind::Class)));
        }
        Ok(goals)
    }
}

fn has_any(concepts: &BTreeSet<Concept>, classes: &[TermId]) -> bool {
    classes.iter().any(|class| concepts.contains(&Concept::class(*class)))
}
