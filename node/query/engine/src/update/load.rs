//! LOAD. A document is read to its end before any of its facts becomes a change, so the log holds
//! facts, and never a URL.

use super::{Change, FACT_STEPS, Plan, keep, named};
use crate::data::overlay::{FACT_BYTES, Planned};
use crate::data::source::BATCH_MAX;
use crate::{QueryError, Result};
use beam_rdf::read::Quad;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::settings::{CONTEXT, DEFAULT_GRAPH, RESERVED};
use beam_wire::{Fact, Term, TermId};
use futures::TryStreamExt;
use oxrdf::NamedNode;
use std::collections::BTreeMap;

impl Plan<'_> {
    pub(super) async fn load(
        &mut self,
        url: &str,
        into: Option<&NamedNode>,
        is_silent: bool,
    ) -> Result<()> {
        let into = into.filter(|graph| graph.as_str() != DEFAULT_GRAPH);
        into.map_or(Ok(()), |graph| self.check_write(named(graph)))?;
        let reserved = self.meter.reserved();
        let mut document = Planned::default();
        match self.read_document(url, into.map(NamedNode::as_str), &mut document).await {
            Ok(()) => {}
            Err(error @ (QueryError::Deadline | QueryError::Stopped)) => return Err(error),
            Err(_) if is_silent => {
                self.meter.set_reserved(reserved);
                return Ok(());
            }
            Err(QueryError::TooLarge { what, .. }) => {
                return Err(QueryError::TooLarge { what, advice: "use `beam load URL`" }
                    .of_clause("LOAD", url));
            }
            Err(error) => return Err(error.of_clause("LOAD", url)),
        }
        self.planned.terms.append(&mut document.terms);
        self.change(Change::Insert, document.inserts.into_iter().collect()).await
    }

    /// The JSON-LD contexts of the database, by their URLs. They hold for every writer, whichever
    /// graphs it may read.
    async fn stored_contexts(&mut self) -> Result<BTreeMap<String, String>> {
        let predicate = Some(TermId::of(&Term::Iri(CONTEXT.into())));
        let pattern = Pattern {
            subject: None,
            predicate,
            object: None,
            graph: GraphPattern::Named(RESERVED.settings),
        };
        let mut contexts = BTreeMap::new();
        for Fact { subject, object, .. } in
            self.unrestricted.lookup(vec![pattern], BATCH_MAX).await?.facts
        {
            let mut terms =
                BTreeMap::from_iter(self.unrestricted.terms(vec![subject, object]).await?);
            if let (Some(Term::Iri(url)), Some(Term::Literal { lexical, .. })) =
                (terms.remove(&subject), terms.remove(&object))
            {
                self.meter.take(lexical.len())?;
                contexts.insert(url, lexical);
            }
        }
        Ok(contexts)
    }

    async fn read_document(
        &mut self,
        url: &str,
        into: Option<&str>,
        document: &mut Planned,
    ) -> Result<()> {
        let web = self.limits.web_for(url)?;
        let mut parts = web.load(url, into, Ok(self.stored_contexts().await?), self.memory.clone());
        while let Some(quads) = parts.try_next().await? {
            self.meter.prepare_for(4 * FACT_STEPS * quads.len()).await?;
            self.meter.take(FACT_BYTES * quads.len())?;
            for Quad { fact: [subject, predicate, object], graph } in quads {
                let mut id = |term| keep(document, &self.meter, term);
                let fact = Fact {
                    subject: id(subject)?,
                    predicate: id(predicate)?,
                    object: id(object)?,
                    graph: graph.map_or(Ok(TermId::DEFAULT_GRAPH), id)?,
                };
                document.insert(fact);
            }
            document.within(self.limits.facts_max)?;
        }
        Ok(())
    }
}
