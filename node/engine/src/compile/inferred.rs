//! Compiles the goals of [inference](crate::inference).

use super::Compiler;
use super::block::Block;
use super::patterns::vars_of;
use crate::Result;
use crate::bits::Bits;
use crate::inference::{AnyOf, Classify, End, Expander, Goal, Implies, Schema};
use crate::plan::Action;
use beam_sparql::algebra::{Expression, Name, Path, TermPattern, TriplePattern};
use beam_wire::settings::RESERVED;
use oxrdf::Variable;
use oxrdf::vocab::{rdf, rdfs};
use std::fmt;
use std::sync::Arc;

/// So many triples of a group are looked at for one that makes a class needless.
const NEIGHBOURS_MAX: usize = 32;

impl<'a> Compiler<'a> {
    /// None where only stated facts count.
    fn schema(&self) -> Result<Option<&'a Arc<Schema>>> {
        let Some(schema) = &self.cx.schema else { return Ok(None) };
        let name = self.graph.map_or(Ok(None), |graph| graph.term_id(&self.cx.ids))?;
        Ok(name.is_none_or(|name| !RESERVED.is_system(&name)).then_some(schema))
    }

    /// Adds the triples of a group, with all that implies them.
    pub(super) fn add_triples(&mut self, block: &mut Block, triples: &[&TriplePattern]) -> Result<()> {
        let Some(schema) = self.schema()? else {
            return triples.iter().try_for_each(|triple| self.add_stated(block, triple));
        };
        let mut nodes = Vec::new();
        for triple in triples {
            if let Some(node) = member_anyway(schema, triple, triples) {
                nodes.push(node);
                continue;
            }
            match Expander::new(schema, self.meter, self.number()).triple(triple)? {
                Some(goals) => self.add_inferred(block, triple, &goals)?,
                None => self.add_stated(block, triple)?,
            }
        }
        for node in nodes {
            let variable = TermPattern::Variable(node.clone());
            // What is a subject elsewhere is no literal.
            if !triples
                .iter()
                .take(NEIGHBOURS_MAX)
                .any(|other| other.subject == variable && other.predicate.as_str() != rdf::TYPE.as_str())
            {
                let is = |kind| Expression::call(kind, vec![Expression::Variable(node.clone())]);
                self.filter(block, &Expression::Or(vec![is("isIRI"), is("isBLANK")]))?;
            }
        }
        Ok(())
    }

    /// Whether inference adds nothing to some patterns, so that a view can match them without the schema.
    pub(super) fn are_stated(&self, triples: &[&TriplePattern]) -> Result<bool> {
        let Some(schema) = &self.cx.schema else { return Ok(true) };
        for triple in triples {
            let reserved = self.meter.reserved();
            let is_inferred = Expander::new(schema, self.meter, 0).triple(triple)?.is_some();
            self.meter.set_reserved(reserved);
            if is_inferred || member_anyway(schema, triple, triples).is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn inferred_path(&mut self, ends: [&TermPattern; 2], path: &Path) -> Result<Block> {
        let expanded = self.schema()?.map(|schema| Expander::new(schema, self.meter, 0).path(path)).transpose()?;
        self.path(ends, expanded.as_ref().unwrap_or(path))
    }

    fn add_inferred(&mut self, block: &mut Block, triple: &TriplePattern, goals: &[Goal]) -> Result<()> {
        if matches!(triple.predicate, Name::Variable(_)) {
            // They may be inferred although no fact has their texts.
            [rdf::TYPE, rdfs::SUB_CLASS_OF, rdfs::SUB_PROPERTY_OF]
                .into_iter()
                .try_for_each(|iri| self.id(iri).map(drop))?;
        }
        let terms = [triple.subject.clone(), triple.predicate.clone().into(), triple.object.clone()];
        let subject = if let TermPattern::Variable(subject) = &triple.subject { Some(self.var(subject)) } else { None };
        let any = AnyOf { subject, ..self.alternatives(&terms, goals)? };
        self.add_any(block, any)
    }

    fn alternatives(&mut self, terms: &[TermPattern], goals: &[Goal]) -> Result<AnyOf> {
        let mut vars: Bits = &vars_of(self.graph.as_slice()) - &self.each_graph;
        terms.iter().for_each(|term| term.variables(&mut |variable| vars.insert(self.var(variable))));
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
        Ok(AnyOf { label, vars, subject: None, branches })
    }

    fn add_any(&mut self, block: &mut Block, any: AnyOf) -> Result<()> {
        let vars = any.vars.clone();
        self.add(block, Action::Provider(Box::new(any)), vars);
        self.settle()
    }

    fn add_goal(&mut self, block: &mut Block, goal: &Goal) -> Result<()> {
        let schema = self.cx.schema.as_ref().expect("goals come from a schema");
        match goal {
            Goal::Stated(triple) => self.add_stated(block, triple)?,
            Goal::Path(ends, path) => block.append(self.path(ends.each_ref(), path)?),
            Goal::All(goals) => goals.iter().try_for_each(|goal| self.add_goal(block, goal))?,
            // The union around it drops duplicates.
            Goal::Any(_, goals) if goals.len() == 1 => self.add_goal(block, &goals[0])?,
            Goal::Any(terms, goals) => self.alternatives(terms, goals).and_then(|any| self.add_any(block, any))?,
            Goal::Classify { node, given, goals, intersections, found } => {
                let members = self.alternatives(&[node.clone(), TermPattern::Variable(given.clone())], goals)?;
                let (given, found) = (self.var(given), self.var(found));
                let vars = &members.vars.with(found) - &Bits::from_iter([given]);
                let classify =
                    Classify { schema: schema.clone(), intersections: intersections.clone(), members, given, found };
                self.add(block, Action::Provider(Box::new(classify)), vars);
            }
            Goal::OneOf(variable, terms) => {
                let values = crate::batch::Batch::of(terms.len())
                    .with(self.var(variable), self.cx.ids.number(terms.iter().copied())?);
                let label = self.label(&format_args!("{} as", Spaced(terms.iter().map(|term| &schema.terms[term]))));
                block.append(self.labelled_values(values, label));
            }
            Goal::Implies([from, to]) => {
                let mut end = |(end, kind): &(End, _)| match end {
                    End::Pattern(term) => self.slot(block, term).map(|slot| (slot, *kind)),
                    End::Known(term) => self.constant(schema.terms[term].clone()).map(|slot| (slot, *kind)),
                };
                let ends = [end(from)?, end(to)?];
                self.add(
                    block,
                    Action::Provider(Box::new(Implies { schema: schema.clone(), ends })),
                    vars_of(&ends.map(|(slot, _)| slot)),
                );
            }
        }
        self.settle()
    }
}

/// The variable of `?x a :C`, if the domain or the range of another triple gives it that class.
fn member_anyway<'t>(schema: &Schema, triple: &'t TriplePattern, others: &[&TriplePattern]) -> Option<&'t Variable> {
    let TriplePattern { subject: TermPattern::Variable(node), predicate, object: TermPattern::Iri(class) } = triple
    else {
        return None;
    };
    let gives_it = |other: &&TriplePattern| {
        let mut ends =
            [(&other.subject, false), (&other.object, true)].into_iter().filter(|(end, _)| **end == triple.subject);
        matches!(&other.predicate, Name::Iri(property) if ends.any(|(_, is_object)| schema.gives_class(property.as_str(), is_object, class.as_str())))
    };
    (predicate.as_str() == rdf::TYPE.as_str() && others.iter().take(NEIGHBOURS_MAX).any(gives_it)).then_some(node)
}

/// Items with spaces between them. They are made only if a plan is shown.
struct Spaced<I>(I);

impl<I: Iterator<Item: fmt::Display> + Clone> fmt::Display for Spaced<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.clone().enumerate().try_for_each(|(i, item)| write!(f, "{}{item}", if i > 0 { " " } else { "" }))
    }
}
