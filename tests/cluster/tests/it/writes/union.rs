//! Under the union, a delete without a graph is refused if a named graph keeps its triple, however
//! recently that was written.

use super::setup::ENTRY_FACTS;
use anyhow::{Result, ensure};
use beam_client::{Client, ClientError, Statement};
use beam_tests::layouts::one_replica;
use beam_tests::{SimCluster, ms, seconds, simulate};
use beam_wire::env::sim::{Link, SimWorld};
use beam_wire::env::{Size, Sizes};

/// The ways in which a delete is sent.
#[derive(Clone, Copy, Debug)]
enum Delete {
    Data,
    Counted,
    /// The triple is not among the facts that its WHERE reads.
    AfterReading,
    /// The triples do not fit into one entry.
    Large,
    InOpenTransaction,
}

impl Delete {
    async fn send(self, client: &Client, triple: &str) -> Result<(), ClientError> {
        let update = match self {
            Delete::Data | Delete::Counted | Delete::InOpenTransaction => {
                format!("DELETE DATA {{ {triple} }}")
            }
            Delete::AfterReading => {
                format!("DELETE {{ {triple} }} WHERE {{ <urn:old> <urn:old> ?o }}")
            }
            Delete::Large => {
                let others: String =
                    (0..2 * ENTRY_FACTS).map(|n| format!("<urn:other> <urn:p> {n} . ")).collect();
                format!("DELETE DATA {{ {others} {triple} }}")
            }
        };
        let statement = Statement::new(&update).union_default_graph(true);

        if let Delete::InOpenTransaction = self {
            let transaction = client.begin().await?;
            transaction.update_statement(&statement).await?;
            return transaction.commit().await.map(drop);
        }
        client.update_with_report(&statement, None, matches!(self, Delete::Counted)).await.map(drop)
    }
}

/// Each write goes to one datacenter, and the delete at once to another. That one is far away, and
/// has yet to hear of the write.
#[test]
fn a_refusal_follows_the_last_acknowledged_write() {
    simulate(1, deletes_follow_writes);
}

async fn deletes_follow_writes(world: SimWorld) -> Result<()> {
    let world = world.with_sizes(Sizes::default().with(Size::EntryFacts, ENTRY_FACTS));
    let mut cluster = SimCluster::start_with(world, one_replica).await?;
    let clients = cluster.clients().await?;
    let [writer, deleter] = [0, 2].map(|number| &clients[&cluster.topology.datacenters[number]]);
    for other in ["log-va", "log-or"] {
        cluster.set_link(other, "log-ie", Link { latency: ms(100), ..Link::default() });
    }
    writer.update("INSERT DATA { <urn:old> <urn:old> 1 }").await?;

    let mut wrong = Vec::new();
    for delete in [
        Delete::Data,
        Delete::Counted,
        Delete::AfterReading,
        Delete::Large,
        Delete::InOpenTransaction,
    ] {
        let triple = format!("<urn:{delete:?}> <urn:p> 1");
        for (write, expected) in [("INSERT", Err(true)), ("DELETE", Ok(()))] {
            cluster.sleep(seconds(1)).await;
            writer.update(&format!("{write} DATA {{ GRAPH <urn:g> {{ {triple} }} }}")).await?;
            let outcome = delete.send(deleter, &triple).await;
            let names_graph = |error: &ClientError| error.to_string().contains("the graph <urn:g>");
            if outcome.as_ref().map(|_| ()).map_err(names_graph) != expected {
                wrong.push(format!("{delete:?} after {write}: {outcome:?}"));
            }
        }
    }
    ensure!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}
