//! The facts and terms of one version, as queries, updates and watchers read them.

use beam_engine::{Limits, Resources, Rights};
use beam_fanout::exposure::Exposure;
use beam_fanout::lookup::{Estimates, HarmlessPieces, Lookups, TermCache};
use beam_fanout::{Fanout, Tally};
use beam_remote::view::RemoteViews;
use beam_wire::database::Database;
use beam_wire::env::Control;
use beam_wire::message::scope::Scope;
use beam_wire::{CallError, Name, Version};
use std::sync::Arc;
use tokio::time::Instant;

/// What all readers of a database share on this node: the views, what is cached of their answers,
/// and the limits of a query.
pub(crate) struct Sources {
    /// The catalog entry of the database, as it was read.
    pub database: Database,
    pub fanout: Arc<Fanout>,
    pub views: RemoteViews,
    pub terms: TermCache,
    pub estimates: Estimates,
    pub harmless: Arc<HarmlessPieces>,
    pub limits: Limits,
    pub web_access: Arc<crate::federation::WebAccess>,
}

impl Sources {
    /// Returns the sources of another database. Their caches share the memory of these sources.
    pub fn of(&self, database: Database) -> Sources {
        Sources {
            fanout: Arc::new(self.fanout.of(database.id)),
            views: self.views.clone(),
            terms: self.terms.of(database.id),
            estimates: self.estimates.of(database.id),
            harmless: self.harmless.clone(),
            limits: self.limits.clone(),
            web_access: self.web_access.clone(),
            database,
        }
    }

    /// Fails with `NoDatabase` unless the database exists at a version. A view is asked only if
    /// none has confirmed that yet for this version, or a later one.
    pub async fn confirm(&self, at: Version, deadline: Instant) -> Result<(), CallError> {
        let Database { id, name, created, .. } = &self.database;
        if at.index < *created {
            return Err(name.not_found());
        }
        if self.fanout.is_undropped_at(at) {
            return Ok(());
        }

        let catalog =
            Box::pin(self.fanout.databases(at, Some(name.clone()), deadline)).await?.catalog;
        if !catalog.has(*id, at.index) {
            return Err(name.not_found());
        }
        self.fanout.saw_database_at(at);
        Ok(())
    }

    /// The facts of one version.
    pub fn at(&self, at: Version, deadline: Instant) -> Lookups<'_> {
        let Sources { fanout, terms, estimates, harmless, limits, .. } = self;
        Lookups {
            fanout,
            terms,
            estimates,
            at,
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
        self.limits_under(scope, tenant, exposure.control(), deadline)
    }

    /// The limits for work that has no query text, and so no [`Exposure`]. `control` stops that
    /// work.
    pub fn limits_under(
        &self,
        scope: &Scope,
        tenant: Option<&Name>,
        control: &Control,
        deadline: Instant,
    ) -> Result<Limits, CallError> {
        let own = &self.limits;
        let memory_bytes_max =
            scope.memory_bytes.unwrap_or(u64::MAX).min(own.memory_bytes_max as u64) as usize;
        let control = control.clone();
        let pool = own.resources.pool.charging(self.database.id, tenant);
        Ok(Limits {
            deadline: Some(deadline),
            memory_bytes_max,
            rights: Rights::of(scope)?,
            resources: Resources { pool, control, ..own.resources.clone() },
            ..own.clone()
        })
    }
}
