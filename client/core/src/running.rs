//! The queries of all clients, for admins.

use crate::client::{Client, Inner};
use beam_wire::message::Call;
use beam_wire::message::open::{ApiTransactions, OpenRecord};
use beam_wire::message::query::{ApiQueries, QueryRecord};
use beam_wire::quic::{CallOptions, Lane, NodeAddress};
use beam_wire::{CallError, Code, Name, Role};

/// The answer of one api node: its name, and its queries or why they are unknown.
pub type NodeQueries = (Name, Result<Vec<QueryRecord>, CallError>);

/// The answer of one api node: its name, and its open transactions or why they are unknown.
type NodeTransactions = (Name, Result<Vec<OpenRecord>, CallError>);

impl Client {
    /// Asks each api node for its running queries, and for its slowest recent ones. It needs the
    /// certificate of an admin, and waits for the client's timeout if a node is down.
    pub async fn queries(&self) -> Vec<NodeQueries> {
        self.ask_api_nodes(ApiQueries { cancel: None }).await
    }

    /// Cancels a query that [`Client::queries`] has listed. The api node on which it ran returns
    /// its record.
    pub async fn cancel_query(&self, id: u64) -> Vec<NodeQueries> {
        self.ask_api_nodes(ApiQueries { cancel: Some(id) }).await
    }

    async fn ask_api_nodes<C: Call>(
        &self,
        request: C,
    ) -> Vec<(Name, Result<Vec<C::Reply>, CallError>)> {
        let nodes = self.inner().directory.nodes_everywhere(Role::Api);
        futures::future::join_all(nodes.iter().map(|node| self.ask_api_node(node, &request))).await
    }

    async fn ask_api_node<C: Call>(
        &self,
        node: &NodeAddress,
        request: &C,
    ) -> (Name, Result<Vec<C::Reply>, CallError>) {
        let Inner { env, peers, .. } = self.inner();
        let deadline = self.deadline();
        let asking = async {
            let peer = peers.peer(&node.target(), Lane::Calls).await?;
            let mut replies = peer.call(request, CallOptions { deadline: Some(deadline) }).await?;
            let mut records = Vec::new();
            while let Some(record) = replies.next().await? {
                records.push(record);
            }
            Ok::<_, CallError>(records)
        };
        let timed_out = |_| Err(CallError::never(Code::Deadline, "the node does not answer"));
        (node.node.clone(), env.timeout_at(deadline, asking).await.unwrap_or_else(timed_out))
    }

    /// Asks each api node for its open transactions. An admin of all databases gets all of them,
    /// and any other client those that it has begun. A client that acts [for a
    /// user](Client::on_behalf_of) gets only those of that user.
    pub async fn open_transactions(&self) -> Vec<NodeTransactions> {
        self.ask_api_nodes(ApiTransactions { user: self.user.clone(), cancel: None }).await
    }

    /// Rolls back a transaction that [`Client::open_transactions`] has listed, unless its commit
    /// has begun. Its api node returns its record.
    pub async fn cancel_transaction(&self, id: u64) -> Vec<NodeTransactions> {
        self.ask_api_nodes(ApiTransactions { user: self.user.clone(), cancel: Some(id) }).await
    }
}
