//! Lists the databases that a caller may use.

use super::Databases;
use beam_wire::CallError;
use beam_wire::message::database::{ApiDatabases, DatabaseList};
use beam_wire::quic::Handle;
use tokio::time::Instant;

impl Databases {
    /// Answers [`ApiDatabases`].
    pub async fn list(
        &self,
        mut call: Handle<ApiDatabases>,
        deadline: Instant,
    ) -> Result<(), CallError> {
        let ApiDatabases { position, name } = call.request.clone();
        let version = self.common.versions.resolve(position, deadline).await?;
        let grant = call.grant().clone();
        let sees_dropped = grant.is_cluster_admin(&call.peer.identity);
        // An older catalog would show databases that are dropped by now.
        let newest = self
            .common
            .versions
            .recent_now()
            .ok()
            .filter(|recent| !sees_dropped && recent.epoch == version.epoch);
        let at = newest.map_or(version, |newest| newest.max(version));
        let catalog =
            self.common.sources.fanout.databases(at, name.clone(), deadline).await?.catalog;

        let mut databases = Vec::from(catalog);
        databases.retain(|entry| entry.created <= version.index);
        databases.retain(|entry| name.as_ref().is_none_or(|name| *name == entry.name));
        databases
            .retain(|entry| grant.allows(&entry.name) && (sees_dropped || entry.dropped.is_none()));
        databases.sort_by(|a, b| (&a.name, a.created).cmp(&(&b.name, b.created)));
        call.reply(&DatabaseList { version, databases }).await
    }
}
