//! Compiles graph patterns.

use super::Compiler;
use super::block::Block;
use crate::query::QueryError;
use crate::query::engine::Result;
use crate::query::engine::batch::{Batch, Var};
use crate::query::engine::bits::Bits;
use crate::query::engine::data::Graphs;
use crate::query::engine::ids::{Id, UNBOUND};
use crate::query::engine::plan::{Action, Edge, Mode, Modifier, Path, Role, Slot, Triple};
use crate::query::graph::needs_each_graph;
use crate::query::parse::{ground, may_be_empty};
use oxrdf::{NamedNode, Variable};
use spargebra::algebra::{Expression, GraphPattern, PropertyPathExpression};
use spargebra::term::{GroundTerm, NamedNodePattern, TermPattern, TriplePattern};
use std::mem::replace;

impl Compiler<'_> {
    pub(super) fn pattern(&mut self, pattern: &GraphPattern) -> Result<Block> {
        use GraphPattern as P;
        match pattern {
            P::Bgp { patterns } => self.triples(patterns),
            P::Path { subject, path, object } => self.path([subject, object], path),
            P::Values { variables, bindings } => {
                let mut values = Batch::of(bindings.len());
                for (i, variable) in variables.iter().enumerate() {
                    let id = |row: &Vec<Option<GroundTerm>>| row[i].clone().map_or(Ok(UNBOUND), |t| self.cx.ids.add(t));
                    let column = bindings.iter().map(id).collect::<Result<_>>()?;
                    values.columns.push((self.var(variable), column));
                }
                Ok(self.values(values))
            }
            P::Join { left, right } => {
                let (left, right) = (self.pattern(left)?, self.pattern(right)?);
                let mut left = self.embed(left, &right.maybe);
                let right = self.embed(right, &left.maybe);
                left.append(right);
                Ok(left)
            }
            P::LeftJoin { left, right, expression } => {
                let (mut left, right) = (self.pattern(left)?, self.pattern(right)?);
                self.bind_graph(&mut left)?;
                let mut right = self.embed(right, &left.maybe);
                expression.iter().try_for_each(|condition| self.filter(&mut right, condition))?;
                self.correlate(&mut left, right, Mode::Optional)?;
                Ok(left)
            }
            P::Minus { left, right } => self.minus(left, right),
            P::Union { .. } => self.union(pattern),
            P::Filter { expr, inner } => {
                let mut block = self.pattern(inner)?;
                self.filter(&mut block, expr)?;
                Ok(block)
            }
            P::Extend { inner, variable, expression } => {
                let (mut block, var) = (self.pattern(inner)?, self.var(variable));
                self.bind(&mut block, var, expression)?;
                Ok(block)
            }
            P::Graph { name, inner } => self.graph(name, inner),
            P::Project { inner, variables } => self.project(variables, |this| this.pattern(inner)),
            P::Distinct { inner } | P::Reduced { inner } => self.distinct(inner),
            P::OrderBy { inner, expression } => self.pattern(inner).and_then(|block| self.sort(block, expression)),
            P::Slice { inner, start, length } => self.slice(inner, *start, length.unwrap_or(usize::MAX)),
            P::Group { inner, variables, aggregates } => self.group(inner, variables, aggregates),
            P::Service { name, .. } => Err(QueryError::Unsupported(format!("SERVICE {name} is not supported"))),
        }
    }

    fn triples(&mut self, patterns: &[TriplePattern]) -> Result<Block> {
        let mut block = Block { reads_graph: !patterns.is_empty(), ..Block::default() };
        for pattern in patterns {
            let slots = self.slots(&mut block, pattern)?;
            let triple = self.triple(slots)?;
            let vars = &vars_of(&slots) | &(&triple.vars() - &self.each_graph);
            self.add(&mut block, Action::Triple(triple), vars);
        }
        Ok(block)
    }

    fn slots(&mut self, block: &mut Block, pattern: &TriplePattern) -> Result<[Slot; 3]> {
        Ok([self.slot(block, &pattern.subject)?, self.name(&pattern.predicate)?, self.slot(block, &pattern.object)?])
    }

    fn name(&mut self, name: &NamedNodePattern) -> Result<Slot> {
        match name {
            NamedNodePattern::NamedNode(iri) => self.constant(iri.clone()),
            NamedNodePattern::Variable(variable) => Ok(Slot::Var(self.var(variable))),
        }
    }

    fn slot(&mut self, block: &mut Block, term: &TermPattern) -> Result<Slot> {
        match (term, ground(term)) {
            (_, Some(constant)) => self.constant(constant),
            (TermPattern::Triple(triple), _) => {
                let (term, parts) = (self.fresh(), self.slots(block, triple)?);
                self.add(block, Action::Unpack { term, parts }, vars_of(&parts).with(term));
                Ok(Slot::Var(term))
            }
            (TermPattern::Variable(variable), _) => Ok(Slot::Var(self.var(variable))),
            _ => unreachable!("parsing has replaced blank nodes"),
        }
    }

    fn triple(&mut self, slots: [Slot; 3]) -> Result<Triple> {
        let graphs = match self.graph {
            None => self.cx.default_graphs.clone(),
            Some(Slot::Var(_)) => self.cx.named_graphs.clone(),
            Some(Slot::Constant(id)) => {
                let graph = self.cx.ids.term_id(id)?;
                Graphs::Only(self.cx.named_graphs.contains(&graph).then_some(graph).into_iter().collect())
            }
        };
        self.triples.push(slots);
        Ok(Triple { number: self.triples.len() - 1, slots, graph: self.graph, graphs })
    }

    /// A pattern of three new variables.
    pub(super) fn any_triple(&mut self) -> Result<Triple> {
        let slots = [(); 3].map(|()| Slot::Var(self.fresh()));
        self.triple(slots)
    }

    pub(super) fn values(&mut self, values: Batch) -> Block {
        let certain: Bits = values.columns.iter().filter(|(_, ids)| !ids.contains(&UNBOUND)).map(|c| c.0).collect();
        let maybe = values.vars();
        let steps = vec![self.step(Action::Values(values), maybe.clone(), certain.clone())];
        Block { steps, certain, maybe, ..Block::default() }
    }

    /// The distinct values of one variable.
    pub(super) fn one_of(&mut self, var: Var, mut ids: Vec<Id>) -> Block {
        ids.sort_unstable();
        ids.dedup();
        self.values(Batch::of(ids.len()).with(var, ids))
    }

    pub(super) fn correlate(&mut self, block: &mut Block, inner: Block, mode: Mode) -> Result<()> {
        self.bind_graph(block)?;
        let binds = match mode {
            Mode::Optional => inner.maybe.clone(),
            Mode::Exists(_) => Bits::default(),
            Mode::Mark(var) => Bits::from_iter([var]),
        };
        let (reads, pattern, tag) = (inner.mentions(), self.join(inner), self.fresh());
        self.add_dependent(block, Action::Correlated { pattern, tag, mode }, &reads, binds);
        Ok(())
    }

    fn minus(&mut self, left: &GraphPattern, right: &GraphPattern) -> Result<Block> {
        let (mut left, right) = (self.pattern(left)?, self.pattern(right)?);
        let shared = &left.maybe & &right.maybe;
        if shared.is_empty() {
            return Ok(left);
        }
        let right = match left.certain.meets(&right.certain) {
            true => self.embed(right, &left.maybe),
            false => {
                let hidden = &right.sensitive & &left.maybe;
                self.hide(right, &hidden, Role::Overlap(shared))
            }
        };
        self.correlate(&mut left, right, Mode::Exists(false))?;
        Ok(left)
    }

    fn union(&mut self, pattern: &GraphPattern) -> Result<Block> {
        let (mut rest, mut branches, mut mentions) = (vec![pattern], Vec::new(), Bits::default());
        let mut all = Block { reads_graph: true, ..Block::default() };
        while let Some(pattern) = rest.pop() {
            if let GraphPattern::Union { left, right } = pattern {
                rest.extend([&**right, &**left]);
                continue;
            }
            let branch = self.pattern(pattern)?;
            let certain = if branches.is_empty() { branch.certain.clone() } else { &all.certain & &branch.certain };
            let reads_graph = all.reads_graph && branch.reads_graph;
            all.append(branch.outline());
            (all.certain, all.reads_graph) = (certain, reads_graph);
            mentions |= &branch.mentions();
            branches.push(self.join(branch));
        }
        all.steps.push(self.step(Action::Union(branches), mentions, all.certain.clone()));
        Ok(all)
    }

    fn graph(&mut self, name: &NamedNodePattern, inner: &GraphPattern) -> Result<Block> {
        let graph = self.name(name)?;
        let each_graph = graph.var().filter(|_| needs_each_graph(inner)).into_iter().collect();
        let outer = (self.graph.replace(graph), replace(&mut self.each_graph, each_graph));
        let mut block = self.pattern(inner)?;
        if !self.each_graph.is_empty() {
            block = Block { reads_graph: false, ..self.hide(block, &Bits::default(), Role::Plain) };
            self.each_graph = Bits::default();
        }
        if !block.reads_graph {
            let graphs = self.graphs(graph, Role::Plain)?;
            block = self.embed(block, &graphs.maybe);
            block.append(graphs);
        }
        (self.graph, self.each_graph) = outer;
        Ok(Block { reads_graph: false, ..block })
    }

    /// Inside of `GRAPH ?g`, makes every row belong to a graph.
    pub(super) fn bind_graph(&mut self, block: &mut Block) -> Result<()> {
        if let Some(graph @ Slot::Var(var)) = self.graph
            && !block.certain.contains(var)
            && self.each_graph.is_empty()
        {
            block.append(self.graphs(graph, Role::Graphs)?);
        }
        Ok(())
    }

    /// A row for each named graph of the dataset that matches.
    fn graphs(&mut self, graph: Slot, role: Role) -> Result<Block> {
        if let Some(named) = self.query.dataset().and_then(|dataset| dataset.named.as_ref()) {
            let ids: Vec<Id> = named.iter().map(|iri| self.cx.ids.add(iri.clone())).collect::<Result<_>>()?;
            return Ok(match graph {
                Slot::Var(var) => self.one_of(var, ids),
                Slot::Constant(id) => self.values(Batch::of(ids.contains(&id).into())),
            });
        }
        let (mut facts, any, vars) = (Block::default(), self.any_triple()?, vars_of(&[graph]));
        self.add(&mut facts, Action::Triple(any), vars.clone());
        let modifier = match graph {
            Slot::Var(_) => Modifier::Distinct { vars: vars.clone(), ordered: false },
            Slot::Constant(_) => Modifier::Slice { skip: 0, take: 1 },
        };
        let mut graphs = self.sealed(facts, &vars, |this, input| this.modified(input, modifier));
        if let Action::Subquery(subquery) = &mut graphs.steps[0].action {
            subquery.role = role;
        }
        Ok(graphs)
    }

    fn path(&mut self, ends: [&TermPattern; 2], expression: &PropertyPathExpression) -> Result<Block> {
        match expression {
            PropertyPathExpression::Reverse(inner) => return self.path([ends[1], ends[0]], inner),
            PropertyPathExpression::NegatedPropertySet(iris) => return self.other_predicates(ends, iris),
            _ => {}
        }
        let mut block = Block::default();
        self.bind_graph(&mut block)?;
        let mut path = Path {
            text: expression.to_string(),
            ends: [self.slot(&mut block, ends[0])?, self.slot(&mut block, ends[1])?],
            may_be_empty: may_be_empty(expression),
            edges: Vec::new(),
            any: self.any_triple()?,
            origin: self.fresh(),
            node: self.fresh(),
        };
        self.edges(&mut path, expression, [0, 1], false, &mut 2)?;
        block.reads_graph = !path.may_be_empty || path.ends.iter().all(|end| end.var().is_some());
        let (vars, graph) = (vars_of(&path.ends), vars_of(self.graph.as_slice()));
        self.add(&mut block, Action::Path(path), vars);
        let step = block.steps.last_mut().expect("it was just added");
        step.mentions |= &graph;
        step.needs = graph;
        Ok(block)
    }

    /// A row for each fact with none of these predicates.
    fn other_predicates(&mut self, ends: [&TermPattern; 2], iris: &[NamedNode]) -> Result<Block> {
        let (predicate, [subject, object]) =
            (Variable::new_unchecked(format!("_{} ", self.number())), ends.map(Clone::clone));
        let mut block = self.triples(&[TriplePattern { subject, predicate: predicate.clone().into(), object }])?;
        let listed = Expression::In(Box::new(predicate.clone().into()), iris.iter().cloned().map(Into::into).collect());
        self.filter(&mut block, &Expression::Not(Box::new(listed)))?;
        let hidden = self.var(&predicate);
        Ok(Block { certain: block.certain.without(hidden), maybe: block.maybe.without(hidden), ..block })
    }

    /// Thompson's construction: connects two states by a path. `count` is the number of states.
    fn edges(
        &mut self,
        path: &mut Path,
        expression: &PropertyPathExpression,
        states @ [from, to]: [usize; 2],
        inverse: bool,
        count: &mut usize,
    ) -> Result<()> {
        use PropertyPathExpression as P;
        let stay = |states| Edge { states, triple: None, inverse, except: Vec::new() };
        let [first, second] = [*count, *count + 1];
        match expression {
            P::NamedNode(iri) => {
                let triple = self.triple([path.any.slots[0], self.constant(iri.clone())?, path.any.slots[2]])?;
                path.edges.push(Edge { triple: Some(triple), ..stay(states) });
            }
            P::NegatedPropertySet(iris) => {
                let except = iris.iter().map(|iri| self.cx.ids.add(iri.clone())).collect::<Result<_>>()?;
                path.edges.push(Edge { triple: Some(path.any.clone()), except, ..stay(states) });
            }
            P::Reverse(inner) => self.edges(path, inner, states, !inverse, count)?,
            P::Alternative(a, b) => [a, b].iter().try_for_each(|e| self.edges(path, e, states, inverse, count))?,
            P::Sequence(a, b) => {
                *count += 1;
                let (a, b) = if inverse { (b, a) } else { (a, b) };
                self.edges(path, a, [from, first], inverse, count)?;
                self.edges(path, b, [first, to], inverse, count)?;
            }
            P::ZeroOrOne(inner) => self.edges(path, inner, states, inverse, count)?,
            P::OneOrMore(inner) | P::ZeroOrMore(inner) => {
                *count += 2;
                path.edges.extend([[from, first], [second, first], [second, to]].map(stay));
                self.edges(path, inner, [first, second], inverse, count)?;
            }
        }
        if matches!(expression, P::ZeroOrOne(_) | P::ZeroOrMore(_)) {
            path.edges.push(stay(states));
        }
        Ok(())
    }
}

fn vars_of(slots: &[Slot]) -> Bits {
    slots.iter().filter_map(|slot| slot.var()).collect()
}
