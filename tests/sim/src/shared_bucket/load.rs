//! A load that spans the moment at which the disks of its cluster are put back.

use super::cluster::Cluster;
use super::{client, spawn};
use crate::check::Checker;
use anyhow::Result;
use beam_client::{Builder, Client, ClientError, LoadOptions};
use beam_wire::Term;
use futures::channel::{mpsc, oneshot};
use std::time::Duration;

/// How long a transaction is retried. The disks are back within seconds.
const PATIENCE: Duration = Duration::from_secs(20);

/// A load that has got its first fact, and waits for its second.
pub struct OpenLoad {
    sdk: Client,
    /// The subject of its facts, which no other load has.
    subject: String,
    input: mpsc::UnboundedSender<Result<Builder, ClientError>>,
    has_succeeded: oneshot::Receiver<bool>,
}

impl OpenLoad {
    pub async fn begin(cluster: &Cluster, number: usize) -> Result<OpenLoad> {
        let (sdk, _) = client::connect(cluster).await?;
        let (input, batches) = mpsc::unbounded();
        let (report, has_succeeded) = oneshot::channel();
        let loader = sdk.clone();
        spawn(&cluster.shared.env, async move {
            let options = LoadOptions::default().patience(PATIENCE);
            let loaded = loader.load_with(batches, options, |_| {}).await;
            // The run may have ended.
            _ = report.send(loaded.is_ok());
        });
        let load = OpenLoad { sdk, subject: format!("urn:load:{number}"), input, has_succeeded };
        load.send("urn:first");
        Ok(load)
    }

    /// Ends the load. It may fail, but if it succeeds, the database must have both facts.
    pub async fn finish(self, cluster: &Cluster) -> Result<()> {
        self.send("urn:second");
        self.input.close_channel();
        if !self.has_succeeded.await? {
            return Ok(());
        }
        let query = format!("SELECT ?fact {{ <{}> <urn:loads> ?fact }}", self.subject);
        let read = async || {
            Ok(self.sdk.query_all(&query, client::newest(&self.sdk).await?).await?.rows.len())
        };
        let facts = cluster.shared.patiently(read).await?;
        if facts != 2 {
            let text = format!("a load of 2 facts has succeeded, and {} has {facts}", cluster.name);
            cluster.shared.recorder.violate(Checker::Durability, text);
        }
        Ok(())
    }

    fn send(&self, object: &str) {
        let fact = [&self.subject, "urn:loads", object].map(|iri| Term::Iri(iri.into()));
        let mut batch = Builder::new();
        batch.insert(fact, None).expect("it is a fact");
        // A load that has failed takes no more.
        _ = self.input.unbounded_send(Ok(batch));
    }
}
