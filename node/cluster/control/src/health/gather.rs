//! Asks a cluster for all that its health is judged by.

use super::Reports;
use crate::expiry::Expiring;
use beam_client_core::{Client, ClientError};
use beam_wire::message::api::{ApiLoadReply, ApiStatusReply};
use beam_wire::message::config::ConfigReport;
use beam_wire::message::contain::Suspect;
use beam_wire::message::health::ApiHealthReply;
use beam_wire::message::history::Past;
use beam_wire::message::metrics::ApiMetricsReply;
use beam_wire::message::ownership::BackupDetails;
use beam_wire::message::repairs::Repairs;
use beam_wire::message::vitals::Vitals;
use beam_wire::topology::Topology;
use beam_wire::{Code, Name};

/// What the nodes of a cluster have reported.
pub struct Gathered {
    status: ApiStatusReply,
    load: (Name, ApiLoadReply),
    checks: ApiHealthReply,
    expiring: Vec<Expiring>,
    configs: Vec<ConfigReport>,
    vitals: Vec<Vitals>,
    repairs: Repairs,
    quarantined: Vec<Suspect>,
    past: Option<Past>,
    backups: Result<Vec<BackupDetails>, ClientError>,
}

/// Makes all calls at once. That takes up to four seconds if a node does not do its work.
///
/// # Errors
/// If no api node answers. What only the log knows may be missing, and the findings then say why.
pub async fn gather(client: &Client) -> Result<Gathered, ClientError> {
    let of_api_nodes = async {
        tokio::try_join!(biased;
            client.status(),
            client.api_load(),
            client.health(),
            client.quarantined(),
            client.config_reports(),
            client.vitals(),
            expiring(client),
        )
    };
    let (of_api_nodes, past, backups, repairs) = tokio::join!(biased; of_api_nodes, client.past(), client.backup_details(), client.repairs());
    let (status, load, checks, quarantined, configs, vitals, expiring) = of_api_nodes?;
    Ok(Gathered {
        status,
        load,
        checks,
        expiring,
        configs,
        vitals,
        repairs: repairs.unwrap_or_default(),
        quarantined,
        past: past.ok(),
        backups,
    })
}

/// The nodes whose certificates are overdue. A certificate of some databases may not know them.
async fn expiring(client: &Client) -> Result<Vec<Expiring>, ClientError> {
    let ApiMetricsReply { nodes, .. } = match client.metrics().await {
        Err(error) if error.code() == Some(Code::Denied) => return Ok(Vec::new()),
        metrics => metrics?,
    };
    let now = client.env().unix_time();
    let expiring = nodes.iter().filter_map(|node| {
        let metrics = node.status.as_ref().ok()?;
        Expiring::of(&node.node, metrics.not_before, metrics.not_after, now)
    });
    Ok(expiring.collect())
}

impl Gathered {
    /// The input of [`diagnose`](super::diagnose), for a cluster that should have this topology.
    pub fn reports<'a>(&'a self, topology: &'a Topology) -> Reports<'a> {
        Reports {
            status: &self.status,
            load: Some((&self.load.0, &self.load.1)),
            checks: &self.checks,
            expiring: &self.expiring,
            configs: &self.configs,
            vitals: &self.vitals,
            repairs: &self.repairs,
            quarantined: &self.quarantined,
            past: self.past,
            backups: self.backups.as_deref().map_err(|error| error as _),
            topology,
        }
    }
}
