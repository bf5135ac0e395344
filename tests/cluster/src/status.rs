//! What `beam status` says of a cluster, and waiting for it.

use crate::{PATIENCE, SimCluster, seconds};
use anyhow::Result;
use beam_client::Client;
use beam_control::health::{Health, diagnose, gather};
use beam_server::local::checks;
use beam_testbed::eventually;
use beam_wire::Name;
use std::collections::BTreeMap;
use std::fmt::Display;

impl SimCluster {
    /// What `beam status` concludes through this client.
    pub async fn health(&self, client: &Client) -> Result<Health> {
        Ok(diagnose(&gather(client).await?.reports(&self.topology)))
    }

    /// Waits for a status, for 90 s at most: longer than nodes keep an answer of DNS.
    pub async fn until_health(
        &self,
        client: &Client,
        what: impl Display,
        is_so: impl Fn(&Health) -> bool,
    ) -> Result<Health> {
        let waiting = eventually(what).within(seconds(90)).every_ms(500);
        waiting.sees(async || self.health(client).await, is_so).await
    }

    /// Waits until all views that the clients' api nodes have discovered are serving.
    pub async fn until_serving(&self, clients: &BTreeMap<Name, Client>) -> Result<()> {
        checks::until_serving(&self.env(), clients, PATIENCE).await
    }
}

/// The findings of a status, one in each line.
pub fn findings(health: &Health) -> String {
    health.findings.iter().map(|finding| format!("{finding}\n")).collect()
}
