//! Lets a view that holds everything run the WHERE of an update, as it runs a [whole
//! query](crate::query).

use super::Updates;
use beam_engine::{Event, Limits, QueryError, WholeViews};
use beam_fanout::Tally;
use beam_fanout::exposure::Exposure;
use beam_fanout::lookup::Lookups;
use beam_wire::Version;
use beam_wire::message::query::Wanted;
use beam_wire::message::request::{ApiModify, QueryBody, QueryOptions, ViewEvaluate};
use beam_wire::message::scope::Scope;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use tokio::time::Instant;

/// Forwards the WHERE clauses of one update to a view, at one version.
pub(crate) struct InView<'a> {
    updates: &'a Updates,
    request: &'a ApiModify,
    exposure: &'a Exposure,
    at: Version,
    deadline: Instant,
    tally: &'a Tally,
}

impl Updates {
    /// Returns the forwarder for an update, with the version and the deadline of `source`.
    pub(crate) fn in_view<'a>(
        &'a self,
        request: &'a ApiModify,
        exposure: &'a Exposure,
        source: &'a Lookups<'_>,
    ) -> InView<'a> {
        InView {
            updates: self,
            request,
            exposure,
            at: source.at,
            deadline: source.deadline,
            tally: &source.tally,
        }
    }
}

impl WholeViews for InView<'_> {
    fn text(&self) -> &str {
        &self.request.sparql
    }

    fn solutions(
        &self,
        operation: String,
        limits: &Limits,
    ) -> Option<BoxStream<'_, Result<Event, QueryError>>> {
        let Updates { env, sources, .. } = self.updates;
        let update_options = &self.request.options;
        if !sources.has_whole_views()
            || !sources.can_forward(operation.len(), &update_options.bindings)
        {
            return None;
        }

        let options = QueryOptions {
            base_iri: update_options.base_iri.clone(),
            scope: Scope {
                memory_bytes: Some(limits.memory_bytes_max as u64),
                ..update_options.scope.clone()
            },
            union_default_graph: update_options.union_default_graph,
            infer: update_options.infer,
            skips_geometries: update_options.skips_geometries,
            tenant: update_options.tenant.clone(),
            bindings: update_options.bindings.clone(),
            notices: update_options.notices,
            solves_update: true,
            ..QueryOptions::default()
        };
        let body = QueryBody::Sparql(operation);
        let query =
            ViewEvaluate { body, at: self.at, wanted: Wanted::Result, repeatable: false, options };

        let unusable = limits.resources.unusable.clone();
        let note = move |event: &Event| {
            if let (Event::End(summary), Some(unusable)) = (event, &unusable) {
                summary.notice.iter().for_each(|notice| unusable.add(notice));
            }
        };
        Some(
            sources
                .in_a_view(env, query, self.exposure, self.deadline, self.tally)
                .inspect_ok(note)
                .err_into()
                .boxed(),
        )
    }
}
