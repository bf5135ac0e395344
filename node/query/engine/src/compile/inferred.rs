//! Compiles the goals of [inference](crate::operators::inference).

use super::Compiler;
use super::block::Block;
use super::patterns::vars_of;
use crate::Result;
use crate::operators::inference::{AnyOf, Derived};
use crate::plan::provider::RowProvider;
use crate::plan::{Action, Triple};
use crate::rows::bits::Bits;
use crate::schema::Schema;
use crate::schema::rules::Tier;
use crate::schema::unfold::{Goal, Unfolded, Unfolder};
use beam_sparql::algebra::{Expression, Name, TermPattern, TriplePattern};
use beam_wire::settings::RESERVED;
use oxrdf::Variable;
use oxrdf::vocab::rdf;
use std::fmt;
use std::sync::Arc;

/// So many triples of a group are looked at for one that makes a class needless.
const NEIGHBOURS_MAX: usize = 32;

impl<'a> Compiler<'a> {
    /// Returns the schema, or none where only stated facts count.
    pub(super) fn schema(&self) -> Result<Option<&'a Arc<Schema>>> {
        let Some(schema) = &self.cx.setup.schema else { return Ok(None) };
        let name = self.graph.map_or(Ok(None), |graph| graph.term_id(&self.cx.ids))?;
        Ok(name.is_none_or(|name| !RESERVED.is_system(&name)).then_some(schema))
    }

    /// Adds the triples of a group, with all that implies them.
    pub(super) fn add_triples(
        &mut self,
        block: &mut Block,
        triples: &[&TriplePattern],
    ) -> Result<()> {
        let Some(schema) = self.schema()? else {
            return triples.iter().try_for_each(|triple| self.add_stated(block, triple));
        };
        let mut nodes = Vec::new();
        for triple in triples {
            if let Some(node) = member_anyway(schema, triple, triples) {
                nodes.push(node);
                continue;
            }
            match Unfolder::new(schema, self.meter, self.number()).triple(triple)? {
                Unfolded::Goals(goals) => self.add_unfolded(block, triple, &goals)?,
                Unfolded::Derived => self.add_derived(block, triple)?,
                Unfolded::Stated => self.add_stated(block, triple)?,
            }
        }
        for node in nodes {
            let variable = TermPattern::Variable(node.clone());
            // What is a subject elsewhere is no literal.
            if !triples.iter().take(NEIGHBOURS_MAX).any(|other| {
                other.subject == variable && other.predicate.as_str() != rdf::TYPE.as_str()
            }) {
                let is = |kind| Expression::call(kind, vec![Expression::Variable(node.clone())]);
                self.filter(block, &Expression::Or(vec![is("isIRI"), is("isBLANK")]))?;
            }
        }
        Ok(())
    }

    /// Whether inference, spatial relations and a shapes graph add nothing to some patterns, so
    /// that a view can match them alone.
    pub(super) fn are_stated(&self, triples: &[&TriplePattern]) -> Result<bool> {
        if self.sees_vocabulary() || triples.iter().any(|triple| self.compares(triple)) {
            return Ok(false);
        }
        let Some(schema) = &self.cx.setup.schema else { return Ok(true) };
        for triple in triples {
            let reserved = self.meter.reserved();
            let is_inferred =
                !matches!(Unfolder::new(schema, self.meter, 0).triple(triple)?, Unfolded::Stated);
            self.meter.set_reserved(reserved);
            if is_inferred || member_anyway(schema, triple, triples).is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn add_derived(&mut self, block: &mut Block, pattern: &TriplePattern) -> Result<()> {
        self.add_triple(block, pattern, |this, stated| {
            Ok(Action::Provider(this.derived(stated, Tier::Answer)?))
        })
    }

    pub(super) fn derived(&mut self, stated: Triple, tier: Tier) -> Result<Box<dyn RowProvider>> {
        let schema = self.cx.setup.schema.as_ref().expect("only a schema derives facts");
        if stated.slots[1].var().is_some() {
            for predicate in schema.built_in_predicates() {
                self.id(predicate.clone())?;
            }
        }
        self.meter.take(size_of::<Derived>())?;
        Ok(Box::new(Derived::new(schema.clone(), stated, self.any_triple()?, tier)))
    }

    fn add_unfolded(
        &mut self,
        block: &mut Block,
        triple: &TriplePattern,
        goals: &[Goal],
    ) -> Result<()> {
        let terms =
            [triple.subject.clone(), triple.predicate.clone().into(), triple.object.clone()];
        let subject = if let TermPattern::Variable(subject) = &triple.subject {
            Some(self.var(subject))
        } else {
            None
        };
        let any = AnyOf { subject, ..self.alternatives(&terms, goals)? };
        self.add_any(block, any)
    }

    fn alternatives(&mut self, terms: &[TermPattern], goals: &[Goal]) -> Result<AnyOf> {
        let mut vars: Bits = &vars_of(self.graph.as_slice()) - &self.each_graph;
        terms
            .iter()
            .for_each(|term| term.variables(&mut |variable| vars.insert(self.var(variable))));
        let mut branches = Vec::new();
        for goal in goals {
            let mut branch = Block::default();
            self.add_goal(&mut branch, goal)?;
            branches.push(self.join(branch));
        }
        let name = |term: &TermPattern| match term {
            TermPattern::Variable(variable) => variable.to_string(),
            _ => term.ground().map_or("<<( … )>>".into(), |constant| constant.to_string()),
        };
        let label = self.label(&format_args!("inferred {}", Spaced(terms.iter().map(name))));
        Ok(AnyOf { label, vars, subject: None, branches, may_fail: false })
    }

    fn add_any(&mut self, block: &mut Block, any: AnyOf) -> Result<()> {
        let vars = any.vars.clone();
        self.add(block, Action::Provider(Box::new(any)), vars);
        self.settle()
    }

    fn add_goal(&mut self, block: &mut Block, goal: &Goal) -> Result<()> {
        let schema = self.cx.setup.schema.as_ref().expect("goals come from a schema");
        match goal {
            Goal::Stated(triple) => self.add_stated(block, triple)?,
            Goal::Path(ends, path) => block.append(self.path(ends.each_ref(), path, None)?),
            Goal::All(goals) => goals.iter().try_for_each(|goal| self.add_goal(block, goal))?,
            // The union around it drops duplicates.
            Goal::Any(_, goals) if goals.len() == 1 => self.add_goal(block, &goals[0])?,
            Goal::Any(terms, goals) => {
                self.alternatives(terms, goals).and_then(|any| self.add_any(block, any))?
            }
            Goal::OneOf(variable, terms) => {
                let values = crate::rows::batch::Batch::of(terms.len())
                    .with(self.var(variable), self.cx.ids.number(terms.iter().copied())?);
                let label = self.label(&format_args!(
                    "{} as",
                    Spaced(terms.iter().map(|term| &schema.terms[term]))
                ));
                block.append(self.labelled_values(values, label));
            }
        }
        self.settle()
    }
}

/// The variable of `?x a :C`, if the domain or the range of another triple gives it that class.
fn member_anyway<'t>(
    schema: &Schema,
    triple: &'t TriplePattern,
    others: &[&TriplePattern],
) -> Option<&'t Variable> {
    let TriplePattern {
        subject: TermPattern::Variable(node),
        predicate,
        object: TermPattern::Iri(class),
    } = triple
    else {
        return None;
    };
    let gives_it = |other: &&TriplePattern| {
        let mut ends = [(&other.subject, false), (&other.object, true)]
            .into_iter()
            .filter(|(end, _)| **end == triple.subject);
        matches!(
            &other.predicate,
            Name::Iri(property)
                if ends.any(|(_, is_object)| {
                    schema.gives_class(property.as_str(), is_object, class.as_str())
                })
        )
    };
    (predicate.as_str() == rdf::TYPE.as_str() && others.iter().take(NEIGHBOURS_MAX).any(gives_it))
        .then_some(node)
}

/// Items with spaces between them. They are made only if a plan is shown.
struct Spaced<I>(I);

impl<I: Iterator<Item: fmt::Display> + Clone> fmt::Display for Spaced<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .clone()
            .enumerate()
            .try_for_each(|(i, item)| write!(f, "{}{item}", if i > 0 { " " } else { "" }))
    }
}
