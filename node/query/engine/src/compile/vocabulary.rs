//! Lets the patterns of a shape's query see the facts of its shapes graph.

use super::Compiler;
use crate::Result;
use crate::context::vocabulary::Sight;
use crate::operators::vocabulary::WithVocabulary;
use crate::plan::Triple;
use crate::plan::provider::RowProvider;

impl Compiler<'_> {
    /// Whether patterns may have other facts here than the data has.
    pub(super) fn sees_vocabulary(&self) -> bool {
        self.sight != Sight::Data && self.graph.is_none()
    }

    /// The source of a pattern's facts. None if these are just the facts of the data.
    pub(super) fn with_vocabulary(
        &mut self,
        stated: &Triple,
    ) -> Result<Option<Box<dyn RowProvider>>> {
        if !self.sees_vocabulary() {
            return Ok(None);
        }
        let Some(reader) = self.cx.setup.vocabulary.as_ref() else { return Ok(None) };

        let [subject, predicate, object] = stated.slots.map(|slot| slot.term_id(&self.cx.ids));
        let estimate = reader.vocabulary.estimate([subject?, predicate?, object?]);
        if estimate.facts == 0 && self.sight == Sight::Both {
            return Ok(None);
        }

        self.meter.take(size_of::<WithVocabulary>())?;
        self.pay_for_graphs(&stated.graphs)?;
        self.triples[stated.number].in_vocabulary = estimate;
        Ok(Some(Box::new(WithVocabulary { stated: stated.clone(), sight: self.sight })))
    }
}
