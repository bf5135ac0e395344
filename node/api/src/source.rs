//! The facts and terms of one version, as queries, updates and watchers read them.

use beam_engine::{Limits, Rights};
use beam_fanout::exposure::Exposure;
use beam_fanout::lookup::{Estimates, HarmlessPieces, Lookups, TermCache};
use beam_fanout::{Fanout, Tally};
use beam_remote::view::RemoteViews;
use beam_wire::message::Kind;
use beam_wire::message::scope::Scope;
use beam_wire::{CallError, Name, Version};
use std::sync::Arc;
use tokio::time::Instant;

/// What all readers of this node share: the views, what is cached of their answers, and the limits of a query.
pub(crate) struct Sources {
    pub fanout: Arc<Fanout>,
    pub views: RemoteViews,
    pub terms: TermCache,
    pub estimates: Estimates,
    pub harmless: HarmlessPieces,
    pub limits: Limits,
    pub outside: crate::federation::Outside,
}

impl Sources {
    /// The facts of one version.
    pub fn at(&self, at: Version, deadline: Instant) -> Lookups<'_> {
        let Sources { fanout, terms, estimates, harmless, limits, .. } = self;
        Lookups {
            fanout,
            terms,
            estimates,
            at,
            runs_fragments: fanout.all_support(Kind::ViewFragment),
            deadline,
            memory_bytes_max: limits.memory_bytes_max,
            tally: Tally::default(),
            exposure: None,
            harmless,
        }
    }

    /// What a query may use until its deadline.
    pub fn limits_of(
        &self,
        scope: &Scope,
        tenant: Option<&Name>,
        exposure: &Exposure,
        deadline: Instant,
    ) -> Result<Limits, CallError> {
        let own = &self.limits;
        let memory_bytes_max = scope.memory_bytes.unwrap_or(u64::MAX).min(own.memory_bytes_max as u64) as usize;
        let control = exposure.control().clone();
        let pool = own.pool.for_tenant(tenant);
        Ok(Limits {
            pool,
            deadline: Some(deadline),
            memory_bytes_max,
            rights: Rights::of(scope)?,
            control,
            ..own.clone()
        })
    }
}
