//! The annotations of SHACL 1.2, which concern one constraint of a shape:
//! `sh:minCount 1 {| sh:severity sh:Warning |}`.

use crate::graph::ShapesGraph;
use beam_engine::Result;
use beam_wire::Term;
use std::collections::{BTreeMap, BTreeSet};

/// A subject, a predicate and an object.
pub type Statement<'g> = (&'g Term, &'g str, &'g Term);

/// The reifiers of a shapes graph.
pub struct Annotations<'g> {
    graph: &'g ShapesGraph,
    reifiers: BTreeMap<Statement<'g>, Vec<&'g Term>>,
}

/// What the reifiers of a constraint say about it.
#[derive(Default)]
pub struct Annotation {
    pub is_deactivated: bool,
    pub severity: Option<Term>,
    pub messages: Vec<Term>,
}

impl<'g> Annotations<'g> {
    pub fn of(graph: &'g ShapesGraph) -> Annotations<'g> {
        let mut reifiers: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for reifier in graph.0.keys() {
            for statement in graph.reified_by(reifier) {
                reifiers.entry(statement).or_default().push(reifier);
            }
        }
        Annotations { graph, reifiers }
    }

    /// The annotation of the constraint that a shape states with some predicates and values.
    pub fn on(&self, shape: &Term, parameters: &[(&str, &Term)]) -> Result<Annotation> {
        let graph = self.graph;
        let mut annotation = Annotation::default();
        let mut severities = BTreeSet::new();
        for (predicate, value) in parameters {
            for reifier in self.reifiers.get(&(shape, *predicate, *value)).into_iter().flatten() {
                annotation.is_deactivated |= graph.is_on(reifier, "deactivated");
                annotation.messages.extend(graph.all(reifier, "message").cloned());
                severities.extend(graph.all(reifier, "severity"));
            }
        }

        if severities.len() > 1 && !annotation.is_deactivated {
            return Err(graph.wrong(
                shape,
                "the annotations of a constraint have several values of sh:severity: keep one",
            ));
        }
        Ok(Annotation { severity: severities.pop_first().cloned(), ..annotation })
    }
}
