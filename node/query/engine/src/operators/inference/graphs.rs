//! Reads which graphs have the ontology, and checks an ontology against another version.

use crate::Result;
use crate::algebra::rewrite::graphs_meant_by;
use crate::context::Cx;
use crate::context::look_up::look_up;
use crate::limits::rights::readable;
use crate::schema::ontology::{Ontology, OntologyGraphs, SETTING};
use beam_wire::graphs::Graphs;
use beam_wire::settings::RESERVED;
use std::collections::BTreeSet;

impl OntologyGraphs {
    /// Returns the graphs that `ontology-graphs` names, or all graphs of data if it names none.
    /// Graphs that the caller may not read are left out.
    pub async fn read(cx: Cx<'_>) -> Result<OntologyGraphs> {
        let setting =
            look_up(cx, &[*SETTING], &Graphs::Only(vec![RESERVED.settings]), usize::MAX).await?;
        let names = match setting.is_empty() {
            true => vec![RESERVED.default, RESERVED.union],
            false => setting.iter().flat_map(|fact| graphs_meant_by(fact.object)).collect(),
        };
        Ok(OntologyGraphs { graphs: readable(names, &cx.options.limits.rights), setting })
    }
}

impl Ontology {
    /// Whether the version of a query still has a fact of each graph that it was read from.
    pub async fn has_survived_clears(&self, cx: Cx<'_>) -> Result<bool> {
        let keys = Vec::from_iter(
            self.witnesses().map(|fact| [fact.subject, fact.predicate, fact.object].map(Some)),
        );
        let all = Graphs::All { default: true, settings: true, shapes: true };
        let found = BTreeSet::from_iter(look_up(cx, &keys, &all, usize::MAX).await?);
        Ok(self.witnesses().all(|fact| found.contains(fact)))
    }

    /// Whether those of some graphs that it has not read would add nothing to it.
    pub async fn has_all_axioms_of(&self, graphs: &Graphs, cx: Cx<'_>) -> Result<bool> {
        let Some(listed) = graphs.listed() else { return Ok(*graphs == self.of.graphs) };
        let others =
            Vec::from_iter(listed.iter().copied().filter(|graph| !self.of.graphs.contains(graph)));
        let keys = Vec::from_iter(self.schema.provenance.keys.iter().copied());
        Ok(others.is_empty() || look_up(cx, &keys, &Graphs::Only(others), 1).await?.is_empty())
    }
}
