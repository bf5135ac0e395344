//! Lists open transactions with their owners, and cancels one.

use super::{Owner, Transaction, Transactions, has_expired, lock};
use beam_wire::CallError;
use beam_wire::message::open::{ApiTransactions, OpenRecord};
use beam_wire::quic::Handle;
use std::sync::atomic::Ordering::Relaxed;
use tokio::time::Instant;

impl Transactions {
    /// Answers [`ApiTransactions`].
    pub(crate) async fn list(&self, mut call: Handle<ApiTransactions>) -> Result<(), CallError> {
        let ApiTransactions { user, cancel } = &call.request;
        let client = &call.peer.identity;
        let sees_all = call.grant().is_cluster_admin(client);
        let is_wanted = |record: &OpenRecord| {
            let is_visible = sees_all || record.client == *client.name();
            is_visible
                && (user.is_none() || record.user == *user)
                && cancel.is_none_or(|id| record.id == id)
        };

        let now = self.env.now();
        let mut records = Vec::new();
        // A cancelled transaction leaves the table, so it gets no further call. It ends when its
        // running calls end.
        lock(&self.open).retain(|_, transaction| {
            let record = transaction.record(now);
            let is_listed = is_wanted(&record) && !has_expired(transaction, now);
            if is_listed {
                records.push(record);
            }
            !(is_listed && cancel.is_some())
        });

        for record in records {
            call.reply(&record).await?;
        }
        Ok(())
    }
}

impl Transaction {
    fn record(&self, now: Instant) -> OpenRecord {
        let user = match &self.owner {
            Owner::User(name) => Some(name.clone()),
            Owner::Client(_) => None,
        };
        OpenRecord {
            id: self.id.random as u64,
            client: self.client.clone(),
            user,
            database: self.database.sources.database.name.clone(),
            time: now - self.opened_at,
            memory_bytes: self.memory_bytes.load(Relaxed) as u64,
        }
    }
}
