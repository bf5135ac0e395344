//! Text indexes, which make `text:query` fast.

use crate::client::Client;
use crate::error::ClientError;
use crate::settings::setting;
use beam_wire::message::search::{ApiIndexes, Indexes};
use beam_wire::own::own_statement;
use beam_wire::settings::Analyzer;
use beam_wire::{Term, Version};

impl Client {
    /// Defines the text index of a predicate, gives it another analyzer, or with none drops it. Searches use that analyzer from the
    /// returned version on. Views build the index in the background: see [`Client::text_indexes`].
    ///
    /// # Errors
    /// As [`Client::set_union_default_graph`]; [`ClientError::Term`] if the predicate is no IRI.
    pub async fn set_text_index(
        &self,
        predicate: &str,
        analyzer: impl Into<Option<Analyzer>>,
    ) -> Result<Version, ClientError> {
        Term::Iri(predicate.into()).check()?;
        let fact = |analyzer: Analyzer| setting(&format!("<{}> <{predicate}>", analyzer.setting()));
        let old = Analyzer::ALL.map(fact).join(" ");
        let new = analyzer.into().map(fact).unwrap_or_default();
        let sparql = format!("DELETE DATA {{ {old} }} ; INSERT DATA {{ {new} }}");
        Ok(self.update(&own_statement(&sparql)).await?.version)
    }

    /// How far each view node has built each text index. Views that did not know of an index yet begin with it now.
    ///
    /// # Errors
    /// As [`Client::api_load`].
    pub async fn text_indexes(&self) -> Result<Indexes, ClientError> {
        self.ask_any(&ApiIndexes).await
    }
}
