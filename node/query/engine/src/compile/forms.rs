//! The plans of CONSTRUCT and DESCRIBE, which make facts of the rows of their patterns.

use super::patterns::vars_of;
use super::{Block, Compiler};
use crate::Result;
use crate::plan::{Modifier, Node};
use crate::rows::batch::Var;
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;
use beam_sparql::Peer;
use beam_sparql::algebra::{Expression, Name, Pattern, TermPattern, TriplePattern};
use beam_wire::graphs::Graphs;
use oxrdf::{NamedNode, Variable};

impl Compiler<'_> {
    /// Returns the variables of the triples, too.
    pub(super) fn describe(
        &mut self,
        pattern: &Pattern,
        resources: &[NamedNode],
        peer: Option<Peer>,
    ) -> Result<(Node, [Var; 3])> {
        let block = self.described(pattern, resources)?;
        let mut facts = self.any_triple()?;
        if peer == Some(Peer::Fuseki) {
            facts.graphs =
                Graphs::from_ids([facts.graphs.ids(), self.cx.setup.dataset.named.ids()].concat());
        }

        let (vars, triple, adds_incoming) =
            (block.maybe.clone(), facts.all_vars(), peer == Some(Peer::Rdf4j));
        let input = self.node(block);
        let input = self.as_set(input);
        let described = self.modified(input, Modifier::Describe { vars, facts, adds_incoming });
        Ok((
            if adds_incoming { self.distinct_facts(described, &triple) } else { described },
            triple,
        ))
    }

    /// The rows of DESCRIBE. The resources that it names are described whatever its pattern finds.
    fn described(&mut self, pattern: &Pattern, resources: &[NamedNode]) -> Result<Block> {
        let mut branches = Vec::new();
        if resources.is_empty() || !pattern.projected().is_empty() {
            branches.push(self.pattern(pattern)?);
        }
        if !resources.is_empty() {
            let var = self.fresh();
            let ids = resources.iter().map(|iri| self.id(iri.clone())).collect::<Result<_>>()?;
            branches.push(self.one_of(var, ids));
        }
        Ok(if branches.len() == 1 { branches.remove(0) } else { self.union(branches) })
    }

    /// Each triple of the template has a graph if `fact` has a place for one.
    pub(super) fn construct<'t>(
        &mut self,
        pattern: &Pattern,
        template: impl Iterator<Item = (&'t TriplePattern, Option<&'t Name>)>,
        fact: &[Var],
    ) -> Result<Node> {
        let mut block = self.pattern(pattern)?;
        if self.cx.options.repeatable {
            block = self.sealed(block, &Bits::default(), Self::repeatable);
        }
        let mut templates = Vec::new();
        for (TriplePattern { subject, predicate, object }, graph) in template {
            let mut slot = |term: &TermPattern| match self.template_term(&mut block, term)? {
                Expression::Iri(iri) => self.constant(iri),
                Expression::Literal(literal) => self.constant(literal),
                computed => self.computed(&mut block, &computed).map(Slot::Var),
            };
            let mut slots = vec![slot(subject)?, slot(&predicate.clone().into())?, slot(object)?];
            slots.extend(graph.map(|graph| slot(&graph.clone().into())).transpose()?);
            self.owe(size_of::<Vec<Slot>>() + size_of_val(&slots[..]));
            templates.push(slots);
            self.settle()?;
        }
        let input = self.node(block);
        let input = self.for_templates(input, templates.iter().map(|slots| vars_of(slots)));
        let triples = self.modified(input, Modifier::Construct { templates, fact: fact.into() });
        Ok(self.distinct_facts(triples, fact))
    }

    /// The distinct rows that the triples of an update need, given the variables of each.
    pub(super) fn rows_of_update(
        &mut self,
        block: Block,
        templates: &[Vec<Variable>],
        columns: &[Var],
    ) -> Node {
        let vars = |variables: &Vec<Variable>| {
            variables.iter().map(|variable| self.var(variable)).collect::<Bits>()
        };
        let templates = Vec::from_iter(templates.iter().map(vars));
        let input = self.node(block);
        let rows = self.for_templates(input, templates.into_iter());
        self.distinct_facts(rows, columns)
    }

    fn distinct_facts(&mut self, facts: Node, vars: &[Var]) -> Node {
        self.modified(
            facts,
            Modifier::Distinct {
                vars: vars.iter().copied().collect(),
                ordered: self.cx.options.repeatable,
            },
        )
    }

    fn template_term(&mut self, block: &mut Block, term: &TermPattern) -> Result<Expression> {
        Ok(match term {
            TermPattern::Iri(iri) => Expression::Iri(iri.clone()),
            TermPattern::Literal(literal) => Expression::Literal(literal.clone()),
            TermPattern::Variable(variable) => Expression::Variable(variable.clone()),
            TermPattern::Blank(node) => {
                let variable = Variable::new_unchecked(format!("_:new {}", node.as_str()));
                if !self.scope.contains_key(&variable) {
                    let var = self.var(&variable);
                    self.bind(block, var, &Expression::call("BNODE", Vec::new()))?;
                }
                Expression::Variable(variable)
            }
            TermPattern::Triple(triple) => {
                let parts = [&triple.subject, &triple.predicate.clone().into(), &triple.object];
                let parts = parts
                    .into_iter()
                    .map(|part| self.template_term(block, part))
                    .collect::<Result<_>>()?;
                Expression::call("TRIPLE", parts)
            }
        })
    }
}
