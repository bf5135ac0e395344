//! Keeps the links of quoted triples out of the sight of an update of RDF-star, in which they are
//! no facts. A variable predicate does not match them, so they are neither copied nor deleted. Each
//! inserted fact brings the links of its own terms.

use super::{FactMap, Plan};
use crate::Result;
use crate::algebra::rewrite::is_transfer;
use crate::data::overlay::Overlay;
use crate::data::source::Source;
use beam_sparql::algebra::{Expression, Modify, Name, Path, Pattern, TermPattern, TriplePattern};
use beam_sparql::{Child, has_reifier_prefix};
use beam_wire::fact::{self, GraphPattern};
use beam_wire::{Term, TermId};
use oxrdf::Variable;
use oxrdf::vocab::rdf;
use std::mem::take;

impl Plan<'_> {
    /// The operation without the links in its WHERE. Returns none if it may run as it is written,
    /// also as a map, which sees no terms.
    pub(super) async fn without_links(&mut self, modify: &Modify) -> Result<Option<Modify>> {
        if !self.is_star || is_transfer(modify) {
            return Ok(None);
        }
        let map = FactMap::of(modify, self.limits.settings.default_graph.is_union);
        if map.as_ref().is_some_and(|(map, _)| map.clears().is_some()) {
            return Ok(None);
        }
        let maps_terms = map.is_some() && !modify.insert.is_empty();
        let mut hidden = modify.clone();
        hide_links(Child::Pattern(&mut hidden.pattern));
        let may_differ = maps_terms || hidden.pattern != modify.pattern;
        Ok((may_differ && self.has_reifiers().await?).then_some(hidden))
    }

    async fn has_reifiers(&mut self) -> Result<bool> {
        let predicate = Some(TermId::of(&Term::Iri(rdf::REIFIES.as_str().into())));
        let pattern =
            fact::Pattern { subject: None, predicate, object: None, graph: GraphPattern::Any };
        self.prepare_to_read(pattern).await?;
        let found = Overlay::new(self.source, &self.planned).lookup(vec![pattern], 1).await?;
        let has_none = found.facts.is_empty() && found.complete;
        if has_none {
            self.reads.record(&pattern);
        }
        Ok(!has_none)
    }
}

fn hide_links(node: Child<&mut Pattern, &mut Expression, &mut Variable>) {
    match node {
        Child::Pattern(Pattern::Service(..)) | Child::Variable(_) => {}
        Child::Pattern(Pattern::Path(pattern)) => avoid_links(&mut pattern.path),
        Child::Pattern(pattern) => match &*pattern {
            Pattern::Triples(triples) => {
                let conditions = triples.iter().filter_map(is_no_link).collect();
                *pattern = take(pattern).filtered(conditions);
            }
            _ => pattern.children_mut(&mut hide_links),
        },
        Child::Expression(expression) => expression.children_mut(&mut hide_links),
    }
}

fn avoid_links(path: &mut Path) {
    match path {
        Path::Iri(_) => {}
        Path::Except(predicates) => predicates.push(rdf::REIFIES.into()),
        Path::Sequence(parts) | Path::Alternative(parts) => parts.iter_mut().for_each(avoid_links),
        Path::Reverse(inner)
        | Path::ZeroOrMore(inner)
        | Path::OneOrMore(inner)
        | Path::ZeroOrOne(inner) => avoid_links(inner),
    }
}

/// The condition for a triple with a variable predicate.
fn is_no_link(triple: &TriplePattern) -> Option<Expression> {
    let Name::Variable(predicate) = &triple.predicate else { return None };
    let terms = vec![Expression::Variable(predicate.clone()), Expression::Iri(rdf::REIFIES.into())];
    let mut conditions = vec![Expression::call("sameTerm", terms)];
    match &triple.subject {
        TermPattern::Variable(subject) => {
            let subject = Expression::Variable(subject.clone());
            conditions.push(Expression::call("isIRI", vec![subject.clone()]));
            conditions.push(has_reifier_prefix(subject));
        }
        TermPattern::Iri(iri) if !iri.as_str().starts_with(beam_rdf::star::PREFIX) => return None,
        _ => {}
    }
    Some(Expression::And(conditions).negated())
}
