//! Keeps the links of quoted triples out of the sight of an update of RDF-star, in which they are
//! no facts. A variable predicate does not match them, so they are neither copied nor deleted. Each
//! inserted fact brings the links of its own terms.

use super::{FactMap, Plan};
use crate::algebra::rewrite::is_transfer;
use crate::data::overlay::Overlay;
use crate::data::source::Source;
use crate::{QueryError, Result};
use beam_sparql::algebra::{
    Expression, Modify, Name, Path, Pattern, Quads, TermPattern, TriplePattern,
};
use beam_sparql::{Child, has_reifier_prefix};
use beam_wire::fact::{self, GraphPattern};
use beam_wire::{Term, TermId};
use oxrdf::Variable;
use oxrdf::vocab::rdf;
use std::mem::take;

const MIXED_REIFIERS: &str = "the graphs have both quoted triples and reifiers of RDF 1.2, and a \
    negated path of RDF-star cannot tell them apart. Add rdf:reifies to the excluded properties, \
    or begin the update with VERSION \"1.2\"";

enum Reifier {
    OfQuotedTriple,
    Other,
}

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
        hide_from_triples(Child::Pattern(&mut hidden.pattern));
        let mut in_paths = hidden.pattern.clone();
        hide_from_paths(Child::Pattern(&mut in_paths));
        let may_differ = maps_terms || in_paths != modify.pattern;
        if !may_differ || !self.has_reifiers().await? {
            return Ok(None);
        }

        // A path tells facts apart only by their predicate.
        if in_paths != hidden.pattern && self.sees(modify, Reifier::OfQuotedTriple).await? {
            if self.sees(modify, Reifier::Other).await? {
                return Err(QueryError::Unsupported(MIXED_REIFIERS.into()));
            }
            hidden.pattern = in_paths;
        }
        Ok(Some(hidden))
    }

    /// Whether the WHERE of an operation can read a fact with `rdf:reifies` of such a subject.
    async fn sees(&mut self, modify: &Modify, kind: Reifier) -> Result<bool> {
        let [reifier, triple, graph] = ["reifier", "triple", "graph"].map(Variable::new_unchecked);
        let is_quoted = Expression::And(is_quoted_triple(&reifier).into());
        let condition = match kind {
            Reifier::OfQuotedTriple => is_quoted,
            Reifier::Other => is_quoted.negated(),
        };
        let triples = vec![TriplePattern {
            subject: TermPattern::Variable(reifier),
            predicate: Name::Iri(rdf::REIFIES.into()),
            object: TermPattern::Variable(triple),
        }];
        let facts = Pattern::Triples(triples.clone()).filtered(vec![condition]);
        let named = Pattern::Graph(Name::Variable(graph), facts.clone().into());
        let first = Modify {
            delete: vec![Quads { graph: None, triples }],
            insert: Vec::new(),
            using: modify.using.clone(),
            pattern: Pattern::Slice(Pattern::Union(vec![facts, named]).into(), 0, Some(1)),
            base: None,
        };
        Ok(!self.solutions(None, &first).await?.rows.is_empty())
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

type Node<'p> = Child<&'p mut Pattern, &'p mut Expression, &'p mut Variable>;

fn hide_from_triples(node: Node<'_>) {
    each_leaf(node, &mut |pattern| {
        if let Pattern::Triples(triples) = &*pattern {
            let conditions = triples.iter().filter_map(is_no_link).collect();
            *pattern = take(pattern).filtered(conditions);
        }
    });
}

fn hide_from_paths(node: Node<'_>) {
    each_leaf(node, &mut |pattern| {
        if let Pattern::Path(pattern) = pattern {
            avoid_links(&mut pattern.path);
        }
    });
}

/// Visits the patterns that read facts of this database.
fn each_leaf(node: Node<'_>, visit: &mut dyn FnMut(&mut Pattern)) {
    match node {
        Child::Pattern(Pattern::Service(..)) | Child::Variable(_) => {}
        Child::Pattern(leaf @ (Pattern::Path(_) | Pattern::Triples(_))) => visit(leaf),
        Child::Pattern(pattern) => pattern.children_mut(&mut |child| each_leaf(child, visit)),
        Child::Expression(expression) => {
            expression.children_mut(&mut |child| each_leaf(child, visit))
        }
    }
}

fn avoid_links(path: &mut Path) {
    match path {
        Path::Iri(_) => {}
        Path::Except(predicates) if predicates.iter().any(|iri| *iri == rdf::REIFIES) => {}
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
        TermPattern::Variable(subject) => conditions.extend(is_quoted_triple(subject)),
        TermPattern::Iri(iri) if !iri.as_str().starts_with(beam_rdf::star::PREFIX) => return None,
        _ => {}
    }
    Some(Expression::And(conditions).negated())
}

fn is_quoted_triple(variable: &Variable) -> [Expression; 2] {
    let term = Expression::Variable(variable.clone());
    [Expression::call("isIRI", vec![term.clone()]), has_reifier_prefix(term)]
}
