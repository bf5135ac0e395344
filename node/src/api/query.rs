//! Everything that a query does: resolve its version, evaluate it over facts from views, and stream the answer.

use crate::api::ApiRole;
use crate::api::lookup::{Lookups, Took};
use crate::query::{Limits, Rights, evaluate, parse_query};
use crate::remote::view::RemoteViews;
use beam_wire::message::Call;
use beam_wire::message::api::{ApiQuery, ApiRead, QueryReply};
use beam_wire::message::scope::{ApiQueryScoped, Scope};
use beam_wire::quic::Handle;
use beam_wire::{CallError, Position, Version};
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// The calls with which a query is made.
pub(super) trait Answered: Call<Reply = QueryReply> {
    /// The caller is a transaction, and needs to know which facts the answer depends on.
    const READS: bool;

    /// The query, what its relative IRIs are relative to, and the position to read.
    fn asked(&self) -> (&str, Option<&str>, Position);

    /// What it sees and may use.
    fn scope(&self) -> &Scope {
        &UNRESTRICTED
    }
}

/// The scope of calls that have none.
pub(super) static UNRESTRICTED: Scope = Scope { dataset: None, read: None, write: None, memory_bytes: None };

impl Answered for ApiQueryScoped {
    const READS: bool = false;

    fn asked(&self) -> (&str, Option<&str>, Position) {
        self.query.asked()
    }

    fn scope(&self) -> &Scope {
        &self.scope
    }
}

impl Answered for ApiQuery {
    const READS: bool = false;

    fn asked(&self) -> (&str, Option<&str>, Position) {
        (&self.sparql, self.base_iri.as_deref(), self.position)
    }
}

impl Answered for ApiRead {
    const READS: bool = true;

    fn asked(&self) -> (&str, Option<&str>, Position) {
        (&self.sparql, self.base_iri.as_deref(), self.position)
    }
}

impl ApiRole {
    /// Answers a query: a head, rows or triples, for transactions the hashes of what was read, and a summary.
    pub(super) async fn query<C: Answered>(&self, mut call: Handle<C>, deadline: Instant) -> Result<(), CallError> {
        let (sparql, base_iri, position) = call.request.asked();
        let (mut query, scope) = (parse_query(sparql, base_iri)?, call.request.scope());
        if let Some(dataset) = &scope.dataset {
            query.set_dataset(dataset)?;
        }
        // The version comes first: calls that wait for the log hold no slot.
        let version = self.resolve(position, deadline).await?;
        let mut admitted = self.admit(version, deadline).await?;
        // The result of a transaction's query is checked by the hashes of what it has read, so the answer need not be repeatable.
        let repeatable = matches!(position, Position::Exact(_)) && !C::READS;
        let source = Lookups { repeatable, ..self.source(version, deadline) };
        let answer = evaluate(&query, &source, self.limits(scope, deadline)?, &self.env).await?;
        admitted.evaluated(answer.chunks.len());
        call.reply(&QueryReply::Head { version, shape: answer.shape }).await?;
        for chunk in answer.chunks {
            call.reply(&chunk).await?;
        }
        if C::READS {
            let (fine, coarse) = (answer.reads.hashes(), answer.reads.coarsened().hashes());
            call.reply(&QueryReply::Reads { fine, coarse }).await?;
        }
        let Took { tally, facts } = &source.took;
        call.reply(&QueryReply::Summary {
            facts_fetched: facts.load(Ordering::Relaxed),
            requests: tally.requests() as u32,
            hedges: tally.hedges() as u32,
        })
        .await
    }

    /// The facts of one version.
    pub(super) fn source(&self, at: Version, deadline: Instant) -> Lookups<'_, RemoteViews> {
        Lookups { fanout: &self.fanout, terms: &self.terms, at, repeatable: false, deadline, took: Took::default() }
    }

    /// What a query may use until its deadline.
    pub(super) fn limits(&self, scope: &Scope, deadline: Instant) -> Result<Limits, CallError> {
        let own = &self.options.limits;
        let memory_bytes_max = scope.memory_bytes.unwrap_or(u64::MAX).min(own.memory_bytes_max as u64) as usize;
        Ok(Limits { deadline: Some(deadline), memory_bytes_max, rights: Rights::of(scope)?, ..own.clone() })
    }
}
