//! Compiles graph patterns.

use super::Compiler;
use super::block::Block;
use super::exists::Outer;
use crate::Result;
use crate::algebra::rewrite::{Optimization, needs_each_graph};
use crate::context::statistics::Estimated;
use crate::limits::rights::is_alias;
use crate::operators::provided;
use crate::plan::{Action, Mode, Modifier, Role, Triple};
use crate::rows::batch::{Batch, Var};
use crate::rows::bits::Bits;
use crate::rows::ids::{Id, UNBOUND};
use crate::rows::slot::Slot;
use crate::schema::rules::Tier;
use beam_sparql::Child;
use beam_sparql::algebra::{
    Element, Expression, Name, Pattern, TermPattern, TriplePattern, Values,
};
use beam_wire::TermId;
use beam_wire::graphs::Graphs;
use beam_wire::settings::{DEFAULT_GRAPH, RESERVED, UNION_GRAPH};
use std::mem::{replace, take};

/// The work of passing one step of a block on to the pattern around it, in nanoseconds.
const PASSING_STEPS: usize = 20;

impl Compiler<'_> {
    pub(super) fn pattern(&mut self, pattern: &Pattern) -> Result<Block> {
        if let Some(block) = self.partitioned(pattern)? {
            return Ok(block);
        }
        let block = match pattern {
            Pattern::Triples(triples) => self.triples(triples),
            Pattern::Path(way) => self.path(
                [&way.subject, &way.object],
                &way.path,
                self.schema()?.map(|_| Tier::Link),
            ),
            Pattern::Values(values) => self.table(values),
            Pattern::Sequence(elements) => elements
                .iter()
                .try_fold(Block::default(), |block, element| self.element_after(block, element)),
            Pattern::Union(branches) => {
                let branches: Result<_> =
                    branches.iter().map(|branch| self.pattern(branch)).collect();
                branches.map(|branches| self.union(branches))
            }
            Pattern::Filter(inner, conditions) => self.filtered(inner, conditions),
            Pattern::Graph(name, inner) => self.graph(name, inner),
            Pattern::Project(inner, variables) => {
                self.project(variables, |this| this.pattern(inner))
            }
            Pattern::Distinct(inner) | Pattern::Reduced(inner) => self.distinct(inner),
            Pattern::OrderBy(inner, keys) => {
                self.pattern(inner).and_then(|block| self.sort(block, keys))
            }
            Pattern::Slice(inner, offset, limit) => {
                self.slice(inner, *offset, limit.unwrap_or(usize::MAX))
            }
            Pattern::Group(inner, keys, aggregates) => self.group(inner, keys, aggregates),
            Pattern::Service(name, local, clause) => self.service(name, local, clause),
        }?;
        self.owe(size_of::<Block>());
        self.owed_steps += block.maybe.heap_bytes() + PASSING_STEPS * block.steps.len();
        self.settle()?;
        Ok(block)
    }

    /// Applies a part of a group to the rows of those before it.
    pub(super) fn element(&mut self, mut block: Block, element: &Element) -> Result<Block> {
        match element {
            Element::Join(pattern) => {
                let right = self.pattern(pattern)?;
                let is_first = block.steps.is_empty();
                block = if is_first { right } else { self.join_with_aliases(block, right) };
            }
            Element::Optional(pattern, conditions) => {
                self.optional(&mut block, pattern, conditions)?
            }
            Element::Lateral(pattern) => self.lateral(&mut block, pattern)?,
            Element::Minus(pattern) => self.minus(&mut block, pattern)?,
            Element::Bind(variable, expression) => {
                let var = self.var(variable);
                self.bind(&mut block, var, expression)?;
            }
        }
        Ok(block)
    }

    fn filtered(&mut self, inner: &Pattern, conditions: &[Expression]) -> Result<Block> {
        let mut simpler = None;
        while let Some(next) = self.with_required(simpler.as_ref().unwrap_or(inner), conditions)? {
            simpler = Some(next);
        }
        let mut block = self.pattern(simpler.as_ref().unwrap_or(inner))?;
        conditions.iter().try_for_each(|condition| self.filter(&mut block, condition))?;
        Ok(block)
    }

    fn optional(
        &mut self,
        left: &mut Block,
        pattern: &Pattern,
        conditions: &[Expression],
    ) -> Result<()> {
        let right = self.pattern(pattern)?;
        self.bind_graph(left)?;
        let mut right = self.embed(right, &left.maybe);
        self.beside = Outer { certain: take(&mut left.certain), maybe: take(&mut left.maybe) };
        let filtered =
            conditions.iter().try_for_each(|condition| self.filter(&mut right, condition));
        Outer { certain: left.certain, maybe: left.maybe } = take(&mut self.beside);
        filtered?;
        self.correlate(left, right, Mode::Optional)
    }

    /// The terms of each row count as constants in the pattern, as they do in that of EXISTS.
    fn lateral(&mut self, left: &mut Block, pattern: &Pattern) -> Result<()> {
        self.bind_graph(left)?;
        let right = self.exists(left, pattern)?;
        let certain = right.certain.clone();
        self.correlate(left, right, Mode::Lateral)?;
        left.certain |= &certain;
        Ok(())
    }

    fn table(&mut self, values: &Values) -> Result<Block> {
        self.meter.take(values.cells.len() * size_of::<Id>())?;
        let mut columns = Vec::new();
        for (position, variable) in values.variables.iter().enumerate() {
            let column = values
                .column(position)
                .map(|cell| cell.clone().map_or(Ok(UNBOUND), |term| self.id(term)));
            let column = column.collect::<Result<_>>()?;
            columns.push((self.var(variable), column));
            self.settle()?;
        }
        let mut block = self.values(Batch::of_columns(values.rows, columns));
        if values.rows == 1 {
            for (variable, cell) in values.variables.iter().zip(&values.cells) {
                let var = self.var(variable);
                block
                    .constants
                    .extend(self.constant_of(cell.clone())?.map(|constant| (var, constant)));
            }
        }
        Ok(block)
    }

    pub(super) fn triples(&mut self, patterns: &[TriplePattern]) -> Result<Block> {
        let mut block = Block { reads_graph: !patterns.is_empty(), ..Block::default() };
        let others = self.searches(&mut block, patterns)?;
        self.add_triples_and_relations(&mut block, &others)?;
        Ok(block)
    }

    pub(super) fn add_stated(&mut self, block: &mut Block, pattern: &TriplePattern) -> Result<()> {
        self.add_triple(block, pattern, |this, triple| {
            Ok(this.with_vocabulary(&triple)?.map_or(Action::Triple(triple), Action::Provider))
        })
    }

    /// Adds the step that `action` makes of a triple pattern.
    pub(super) fn add_triple(
        &mut self,
        block: &mut Block,
        pattern: &TriplePattern,
        action: fn(&mut Self, Triple) -> Result<Action>,
    ) -> Result<()> {
        let first = block.steps.len();
        let slots = self.slots(block, pattern)?;
        let triple = self.triple(slots)?;
        let vars = &vars_of(&slots) | &(&triple.vars() - &self.each_graph);
        let action = action(self, triple)?;
        self.add(block, action, vars);
        // A triple term can be taken apart once its fact has been found.
        block.steps[first..].reverse();
        self.settle()
    }

    fn slots(&mut self, block: &mut Block, pattern: &TriplePattern) -> Result<[Slot; 3]> {
        Ok([
            self.slot(block, &pattern.subject)?,
            self.name(&pattern.predicate)?,
            self.slot(block, &pattern.object)?,
        ])
    }

    pub(super) fn name(&mut self, name: &Name) -> Result<Slot> {
        match name {
            Name::Iri(iri) => self.constant(iri.clone()),
            Name::Variable(variable) => Ok(Slot::Var(self.var(variable))),
        }
    }

    pub(super) fn slot(&mut self, block: &mut Block, term: &TermPattern) -> Result<Slot> {
        match (term, term.ground()) {
            (_, Some(constant)) => self.constant(constant),
            (TermPattern::Triple(triple), _) => {
                let term = self.fresh();
                let parts = self.slots(block, triple)?;
                self.add(block, Action::Unpack { term, parts }, vars_of(&parts).with(term));
                Ok(Slot::Var(term))
            }
            (TermPattern::Variable(variable), _) => Ok(Slot::Var(self.var(variable))),
            _ => unreachable!("parsing has replaced blank nodes"),
        }
    }

    pub(super) fn triple(&mut self, slots: [Slot; 3]) -> Result<Triple> {
        let name = self.graph.map_or(Ok(None), |graph| graph.term_id(&self.cx.ids))?;
        let graphs = self.current_graphs()?;
        self.triples.push(Estimated::new(slots, &graphs));
        let has_reserved_name =
            name.is_some_and(|name| is_alias(&name) || RESERVED.is_system(&name));
        let is_incoming = self.is_centre(slots[2]) && !self.is_centre(slots[0]);
        if is_incoming {
            self.incoming.push(slots[1].term_id(&self.cx.ids)?);
        }
        Ok(Triple {
            number: self.triples.len() - 1,
            slots,
            graph: self.graph,
            graphs,
            has_reserved_name,
            is_incoming,
            objects: None,
        })
    }

    fn is_centre(&self, slot: Slot) -> bool {
        self.cx
            .setup
            .centre
            .as_ref()
            .zip(slot.var())
            .is_some_and(|(centre, var)| self.names[var] == centre.name)
    }

    /// The graphs that a pattern reads here.
    pub(super) fn current_graphs(&self) -> Result<Graphs> {
        let name = self.graph.map_or(Ok(None), |graph| graph.term_id(&self.cx.ids))?;
        let graphs = match (self.graph, name) {
            (None, _) => self.cx.setup.dataset.default.clone(),
            (Some(_), None) => self.cx.setup.dataset.named.clone(),
            (Some(_), Some(name)) => self.cx.setup.dataset.graph(name),
        };
        self.pay_for_graphs(&graphs)?;
        Ok(graphs)
    }

    /// Each triple pattern has a copy of the graphs of FROM.
    pub(super) fn pay_for_graphs(&self, graphs: &Graphs) -> Result<()> {
        let bytes = graphs.listed().map_or(0, size_of_val::<[TermId]>);
        self.meter.take(bytes)?;
        self.meter.spend(bytes)
    }

    /// A pattern of three new variables.
    pub(super) fn any_triple(&mut self) -> Result<Triple> {
        let slots = [(); 3].map(|()| Slot::Var(self.fresh()));
        self.triple(slots)
    }

    pub(super) fn values(&mut self, values: Batch) -> Block {
        self.labelled_values(values, "values")
    }

    pub(super) fn labelled_values(&mut self, values: Batch, label: impl Into<String>) -> Block {
        let certain: Bits =
            values.columns.iter().filter(|(_, ids)| !ids.contains(&UNBOUND)).map(|c| c.0).collect();
        let maybe = values.vars();
        let provider = Box::new(provided::Values {
            rows: values,
            certain: certain.clone(),
            label: label.into(),
        });
        let steps = vec![self.step(Action::Provider(provider), maybe.clone(), certain.clone())];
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
            Mode::Optional | Mode::Lateral => inner.maybe.clone(),
            Mode::Exists(_) => Bits::default(),
            Mode::BindExists(var) => Bits::from_iter([var]),
        };
        let reads = inner.mentions();
        let mut pattern = self.join(inner);
        if !mode.joins() && self.optimizes(Optimization::Sets) {
            pattern.read_as_set();
        }
        let tag = self.fresh();
        self.add_dependent(block, Action::Correlated { pattern, tag, mode }, &reads, binds);
        self.settle()
    }

    fn minus(&mut self, left: &mut Block, pattern: &Pattern) -> Result<()> {
        let right = self.pattern(pattern)?;
        let shared = &left.maybe & &right.maybe;
        if shared.is_empty() {
            return Ok(());
        }
        let right = match left.certain.meets(&right.certain) {
            true => self.embed(right, &left.maybe),
            false => {
                let mut right = self.embed(right, &Bits::default());
                // A variable that the row around an EXISTS binds is bound on both sides.
                right.sensitive |= &(&shared & &self.outer.maybe);
                let hidden = self.hidden(&right, &left.maybe);
                self.hide(right, &hidden, Role::Overlap(shared))
            }
        };
        self.correlate(left, right, Mode::Exists(false))
    }

    pub(super) fn union(&mut self, blocks: Vec<Block>) -> Block {
        let mut branches = Vec::with_capacity(blocks.len());
        let mut mentions = Bits::default();
        let mut all = Block { reads_graph: true, ..Block::default() };
        for branch in blocks {
            let certain = if branches.is_empty() {
                branch.certain.clone()
            } else {
                &all.certain & &branch.certain
            };
            let reads_graph = all.reads_graph && branch.reads_graph;
            all.append(branch.outline());
            all.certain = certain;
            all.reads_graph = reads_graph;
            mentions |= &branch.mentions();
            branches.push(self.join(branch));
        }
        all.steps.push(self.step(Action::Union(branches), mentions, all.certain.clone()));
        all
    }

    fn graph(&mut self, name: &Name, inner: &Pattern) -> Result<Block> {
        let graph = self.name(name)?;
        let is_for_each =
            graph.var().is_some() && needs_each_graph(Child::Pattern(inner), self.meter)?;
        let each_graph = graph.var().filter(|_| is_for_each).into_iter().collect();
        let outer_graph = self.graph.replace(graph);
        let outer_each_graph = replace(&mut self.each_graph, each_graph);
        let mut block = self.inside_graph(name, inner)?;
        if !self.each_graph.is_empty() {
            block = self.embed(block, &Bits::default());
            block = Block { reads_graph: false, ..self.hide(block, &Bits::default(), Role::Plain) };
            self.each_graph = Bits::default();
        }
        if !block.reads_graph {
            let graphs = self.graphs(graph, Role::Plain)?;
            block = self.embed(block, &graphs.maybe);
            block.append(graphs);
        }
        self.graph = outer_graph;
        self.each_graph = outer_each_graph;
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
        if graph.term_id(&self.cx.ids)?.is_some_and(|name| is_alias(&name)) {
            return Ok(self.values(Batch::of(1)));
        }
        if let Some(named) = self.query.dataset.as_ref().and_then(|dataset| dataset.named.as_ref())
            && named.iter().all(|iri| iri.as_str() != UNION_GRAPH)
        {
            let named = named.iter().filter(|iri| iri.as_str() != DEFAULT_GRAPH);
            let ids: Vec<Id> = named.map(|iri| self.id(iri.clone())).collect::<Result<_>>()?;
            self.meter.take(size_of_val(&*ids))?;
            return Ok(match graph {
                Slot::Var(var) => self.one_of(var, ids),
                Slot::Constant(id) => self.values(Batch::of(ids.contains(&id).into())),
            });
        }
        let any = self.any_triple()?;
        let vars = vars_of(&[graph]);
        let mut facts = Block::default();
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
}

pub fn vars_of(slots: &[Slot]) -> Bits {
    slots.iter().filter_map(|slot| slot.var()).collect()
}
