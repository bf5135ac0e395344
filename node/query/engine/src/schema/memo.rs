//! Keeps the ontology of an update from one operation to the next.

use super::ontology::Ontology;
use beam_wire::Fact;
use beam_wire::fact::GraphPattern;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// The ontology with the changes so far, until a further change concerns it. It only saves time, so
/// all are equal.
#[derive(Clone, Default)]
pub struct SchemaMemo(pub OnceLock<Arc<Ontology>>);

impl SchemaMemo {
    pub(crate) fn note_change(&mut self, fact: &Fact) {
        self.forget_if(|ontology| ontology.depends_on(fact));
    }

    pub(crate) fn note_clear(&mut self, graphs: GraphPattern) {
        self.forget_if(|ontology| ontology.has_facts_in(graphs));
    }

    fn forget_if(&mut self, is_changed: impl FnOnce(&Ontology) -> bool) {
        if self.0.get().is_some_and(|ontology| is_changed(ontology)) {
            self.0.take();
        }
    }
}

impl PartialEq for SchemaMemo {
    fn eq(&self, _: &SchemaMemo) -> bool {
        true
    }
}

impl fmt::Debug for SchemaMemo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SchemaMemo")
    }
}
