//! The routes by which the SDK inserts a fact.

use super::setup::{Clients, ENTRY_FACTS, Quad, filler, insert_data, with_receipt};
use anyhow::Result;
use beam_client::{
    Builder, Client, ClientError, Isolation, LoadError, LogIndex, OnConflict, Revert, Statement,
    Subset, Transaction, TransactionId, Version,
};
use beam_tests::iri;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    SmallUpdate,
    LargeUpdate,
    UpdateWithReceipt,
    Write,
    Transaction,
    BulkWithoutParts,
    BulkWithParts,
    Load,
    Revert,
    Open,
    OpenAtReadCommitted,
}

pub const ROUTES: [Route; 11] = [
    Route::SmallUpdate,
    Route::LargeUpdate,
    Route::UpdateWithReceipt,
    Route::Write,
    Route::Transaction,
    Route::BulkWithoutParts,
    Route::BulkWithParts,
    Route::Load,
    Route::Revert,
    Route::Open,
    Route::OpenAtReadCommitted,
];

/// The insert of a fact by one route. It can be sent several times, and by any client.
pub struct Insert {
    route: Route,
    /// The fact, and then those that make the write large.
    quads: Vec<Quad>,
    id: TransactionId,
    /// A recent version. For a revert, it is the one that has deleted the fact.
    at: Version,
}

impl Insert {
    pub async fn prepare(clients: &Clients, route: Route, quad: &Quad) -> Result<Insert> {
        let (mut at, id) = clients.admin.new_id().await?;
        let mut quads = vec![quad.clone()];
        match route {
            Route::LargeUpdate | Route::BulkWithParts => {
                quads.extend(filler(&clients.new_iri(), ENTRY_FACTS + 1, None))
            }
            Route::Revert => {
                clients.insert(&quads).await?;
                at = clients.delete(&quads).await?;
            }
            _ => {}
        }
        Ok(Insert { route, quads, id, at })
    }

    pub async fn send(&self, client: &Client) -> Result<(), ClientError> {
        match self.route {
            Route::SmallUpdate | Route::LargeUpdate => {
                Box::pin(client.update_as(self.id, &insert_data(&self.quads))).await.map(drop)
            }
            Route::UpdateWithReceipt => Box::pin(self.update_with_receipt(client)).await,
            Route::Write => Box::pin(client.write(self.builder()?)).await.map(drop),
            Route::Transaction => Box::pin(self.transaction(client)).await,
            Route::BulkWithoutParts | Route::BulkWithParts => Box::pin(self.bulk(client)).await,
            Route::Load => Box::pin(self.load(client)).await,
            Route::Revert => Box::pin(self.revert(client)).await,
            Route::Open => Box::pin(self.open(client, Isolation::Serializable)).await,
            Route::OpenAtReadCommitted => {
                Box::pin(self.open(client, Isolation::ReadCommitted)).await
            }
        }
    }

    async fn update_with_receipt(&self, client: &Client) -> Result<(), ClientError> {
        let statement = Statement::new(insert_data(&self.quads));
        let condition = with_receipt(client, self.id.random).await?;
        client.update_if(self.id, &statement, &condition, false).await.map(drop)
    }

    fn builder(&self) -> Result<Builder, ClientError> {
        let mut builder = Builder::new();
        for quad in &self.quads {
            builder.insert(quad.triple.clone(), quad.graph.clone())?;
        }
        Ok(builder)
    }

    async fn transaction(&self, client: &Client) -> Result<(), ClientError> {
        let quad = &self.quads[0];
        let attempt = |transaction: Transaction| async move {
            transaction.query("ASK { <urn:unrelated> ?p ?o }").await?;
            transaction.insert(quad.triple.clone(), quad.graph.clone())
        };
        client.transaction_as(self.id, attempt).await.map(drop)
    }

    async fn open(&self, client: &Client, isolation: Isolation) -> Result<(), ClientError> {
        let transaction = client.begin_at(isolation).await?;
        transaction.query("ASK { <urn:unrelated> ?p ?o }").await?;
        transaction.update(&insert_data(&self.quads)).await?;
        transaction.commit().await.map(drop)
    }

    async fn bulk(&self, client: &Client) -> Result<(), ClientError> {
        let mut bulk = client.bulk_as(self.id, self.at);
        // With neither a clear nor a part, the SDK would send a plain transaction.
        if self.route == Route::BulkWithoutParts {
            bulk.clear_graph(Some(&iri("urn:empty")));
        }
        for quad in &self.quads {
            bulk.insert(quad.triple.clone(), quad.graph.clone()).await?;
        }
        if self.route == Route::BulkWithParts {
            bulk.flush().await?;
        }
        bulk.commit().await.map(drop)
    }

    async fn load(&self, client: &Client) -> Result<(), ClientError> {
        match client.load(futures::stream::iter([self.builder()]), 1, |_| {}).await {
            Ok(_) => Ok(()),
            Err(LoadError::Write { error, .. }) => Err(*error),
            Err(other) => panic!("the input of the load has failed: {other}"),
        }
    }

    async fn revert(&self, client: &Client) -> Result<(), ClientError> {
        let after = Version { index: LogIndex(self.at.index.0 - 1), ..self.at };
        let subset = Subset { graph: self.quads[0].graph.clone(), subject: None };
        let revert = Revert { after, until: self.at, subset, on_conflict: OnConflict::Force };
        client.revert(&revert, drop).await.map(drop)
    }
}
