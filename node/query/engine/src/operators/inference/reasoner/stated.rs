//! The stated facts below a derived pattern. They are read by a triple pattern of the plan, which
//! keeps the caller's rights and the read set.

use super::Resource;
use crate::Result;
use crate::context::Cx;
use crate::operators::first_rows;
use crate::plan::Triple;
use crate::rows::batch::{Batch, Rows, Var, WEIGHT};
use crate::rows::bits::Bits;
use crate::rows::slot::Slot;
use crate::schema::Kind;
use crate::schema::rules::Seeds;
use async_fn_stream::try_fn_stream;
use beam_wire::TermId;
use futures::stream::{self, StreamExt, TryStreamExt};

#[derive(Clone, Copy)]
pub struct StatedFacts<'a> {
    pub cx: Cx<'a>,
    /// A pattern of three variables.
    pub any: &'a Triple,
}

impl<'a> StatedFacts<'a> {
    /// The variables of a node, a predicate and the other end, for one side of the node.
    pub fn vars(self, kind: Kind) -> [Var; 3] {
        let [subject, predicate, object] = self.any.all_vars();
        if kind == Kind::Inverse {
            [object, predicate, subject]
        } else {
            [subject, predicate, object]
        }
    }

    /// The variable in which candidates are returned.
    pub fn node_var(self) -> Var {
        self.vars(Kind::Forward)[0]
    }

    pub fn graph_var(self) -> Option<Var> {
        self.any.graph.and_then(Slot::var)
    }

    /// The keys for one side of some resources.
    pub fn keys(self, kind: Kind, resources: &[Resource]) -> Result<Batch> {
        let nodes = self.cx.ids.number(resources.iter().map(|resource| resource.term))?;
        Ok(self
            .graph_rows(resources.iter().map(|resource| resource.graph))?
            .with(self.vars(kind)[0], nodes))
    }

    /// The keys for one property of each resource.
    pub fn with_properties(
        self,
        kind: Kind,
        resources: &[Resource],
        properties: Vec<TermId>,
    ) -> Result<Batch> {
        Ok(self.keys(kind, resources)?.with(self.vars(kind)[1], self.cx.ids.number(properties)?))
    }

    pub fn in_graph(self, graph: TermId) -> Result<Batch> {
        self.graph_rows([graph].into_iter())
    }

    /// A row for each graph. Outside of `GRAPH ?g`, it has no column.
    pub fn graph_rows(self, graphs: impl ExactSizeIterator<Item = TermId>) -> Result<Batch> {
        let rows = Batch::of(graphs.len());
        let Some(var) = self.graph_var() else { return Ok(rows) };
        Ok(rows.with(var, self.cx.ids.number(graphs)?))
    }

    /// The values of a variable, each in the graph of its row.
    pub fn resources(self, batch: &Batch, var: Var) -> Result<Vec<Resource>> {
        let graphs = match self.graph_var() {
            Some(graph) => self.cx.ids.term_ids(&batch.column(graph))?,
            None => vec![TermId::DEFAULT_GRAPH; batch.len],
        };
        let terms = self.cx.ids.term_ids(&batch.column(var))?;
        Ok(graphs.into_iter().zip(terms).map(|(graph, term)| Resource { graph, term }).collect())
    }

    pub fn facts(self, keys: Batch) -> Rows<'a> {
        self.join(keys, self.any.vars())
    }

    fn join(self, keys: Batch, needed: Bits) -> Rows<'a> {
        if keys.len == 0 {
            return stream::empty().boxed();
        }
        keys.into_rows(self.cx)
            .map_ok(move |keys| self.any.join(self.cx, keys, needed.clone()))
            .try_flatten()
            .boxed()
    }

    /// Each node with one of some seeds, once for each of its graphs. If `graphs` has a column,
    /// only these count.
    pub fn candidates(self, seeds: Seeds, graphs: Batch) -> Rows<'a> {
        self.distinct(Box::pin(try_fn_stream(move |out| async move {
            let mut parts = Vec::new();
            for kind in [Kind::Forward, Kind::Inverse] {
                for keys in self.keys_of_seeds(&seeds, kind)? {
                    let in_graphs = product(keys, graphs.clone().into_rows(self.cx));
                    parts.push(
                        in_graphs
                            .map_ok(move |keys| self.nodes_with_facts(kind, keys))
                            .try_flatten()
                            .boxed(),
                    );
                }
            }
            parts.push(self.in_each_graph(seeds.nodes.into_iter().collect(), graphs)?);

            let mut rows = stream::iter(parts).flatten();
            while let Some(batch) = rows.try_next().await? {
                out.emit(batch).await;
            }
            Ok(())
        })))
    }

    /// The keys of the seeds with a value, and of those without.
    fn keys_of_seeds(self, seeds: &Seeds, kind: Kind) -> Result<[Batch; 2]> {
        let [_, predicate, there] = self.vars(kind);
        let own = || seeds.facts.iter().filter(|(role, _)| role.kind == kind);
        let with_predicates = |has_value: bool| {
            let properties =
                own().filter(|(_, value)| value.is_some() == has_value).map(|(role, _)| role.term);
            self.cx.ids.number(properties).map(|ids| Batch::of(ids.len()).with(predicate, ids))
        };
        let values = self.cx.ids.number(own().filter_map(|(_, value)| *value))?;
        Ok([with_predicates(true)?.with(there, values), with_predicates(false)?])
    }

    /// Each of some nodes with each graph in which it has a fact. Those in `everywhere` count in
    /// all graphs.
    pub fn with_their_graphs(self, nodes: &[TermId], everywhere: Vec<TermId>) -> Result<Rows<'a>> {
        let ids = self.cx.ids.number(nodes.iter().copied())?;
        let side = |kind| {
            self.nodes_with_facts(kind, Batch::of(ids.len()).with(self.vars(kind)[0], ids.clone()))
        };
        let parts = [
            side(Kind::Forward),
            side(Kind::Inverse),
            self.in_each_graph(everywhere, Batch::of(1))?,
        ];
        Ok(self.distinct(stream::iter(parts).flatten().boxed()))
    }

    fn nodes_with_facts(self, kind: Kind, keys: Batch) -> Rows<'a> {
        let here = self.vars(kind)[0];
        let graph = Bits::from_iter(self.graph_var());
        let facts = self.join(keys, graph.with(here).with(WEIGHT));
        Box::pin(facts.map_ok(move |batch| {
            let nodes = batch.column(here).into_owned();
            batch.keep(&graph).with(self.node_var(), nodes)
        }))
    }

    fn in_each_graph(self, nodes: Vec<TermId>, given: Batch) -> Result<Rows<'a>> {
        let nodes = Batch::of(nodes.len()).with(self.node_var(), self.cx.ids.number(nodes)?);
        let graph = Bits::from_iter(self.graph_var());
        if graph.is_subset(&given.vars()) {
            return Ok(product(nodes, given.into_rows(self.cx)));
        }
        let all = self.join(Batch::of(1), graph.with(WEIGHT));
        Ok(product(nodes, first_rows(self.cx, all, graph.clone(), graph)))
    }

    fn distinct(self, rows: Rows<'a>) -> Rows<'a> {
        let vars = Bits::from_iter(self.graph_var()).with(self.node_var());
        first_rows(self.cx, rows, vars.clone(), vars)
    }
}

/// All of `rows` beside each row of `others`. Without rows, the others are not read.
fn product(rows: Batch, mut others: Rows<'_>) -> Rows<'_> {
    Box::pin(try_fn_stream(move |out| async move {
        while rows.len > 0
            && let Some(batch) = others.try_next().await?
        {
            let [few, many] = if batch.len < rows.len { [&batch, &rows] } else { [&rows, &batch] };
            for row in 0..few.len as u32 {
                out.emit(few.gather(&vec![row; many.len]).beside(many.clone())).await;
            }
        }
        Ok(())
    }))
}
