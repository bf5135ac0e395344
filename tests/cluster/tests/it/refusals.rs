//! Refused requests fail within seconds of virtual time, with a specific code, and change nothing.

use beam_disk::sim::Loss;
use beam_tests::layouts::{logs_and_va, one_replica};
use beam_tests::{ClientExt, SimCluster, assert_refused, fails_with, iri, seconds, simulate};
use beam_wire::{ClientRole, Code, Position, Term};

const WRITE: &str = "INSERT DATA { <urn:a> <urn:p> 1 }";

#[test]
fn a_reader_may_not_write() {
    simulate(1, async |world| {
        let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
        let reader = cluster.client_in("va", ClientRole::Reader).await?;
        assert_refused(reader.update(WRITE).await, Code::Denied, "reader");
        assert!(!reader.holds("?s ?p ?o").await?);
        Ok(())
    });
}

#[test]
fn invalid_and_oversized_requests_are_refused_without_effect() {
    simulate(2, async |world| {
        let mut cluster = SimCluster::start_with(world, logs_and_va).await?;
        let writer = cluster.writer().await?;
        assert_refused(writer.query_all("SELECT", Position::Latest).await, Code::Invalid, "line 1");
        assert_refused(writer.update("INSERT DATA { <urn:a> }").await, Code::Invalid, "line 1");

        let long = "x".repeat(49 << 20);
        let fact = [iri("urn:a"), iri("urn:p"), Term::string(&long)];
        assert_refused(writer.insert(fact).await, Code::TooLarge, "bytes in one fact");
        // A small request can produce a large fact.
        let parts = ["?a"; 60].join(", ");
        let bound = format!("BIND('{}' AS ?a) BIND(CONCAT({parts}) AS ?t)", "x".repeat(900_000));
        let update = format!("INSERT {{ <urn:b> <urn:p> ?t }} WHERE {{ {bound} }}");
        assert_refused(writer.update(&update).await, Code::TooLarge, "a computed term");
        assert!(!writer.holds("?s ?p ?o").await?);
        Ok(())
    });
}

#[test]
fn without_a_quorum_only_reads_of_known_versions_work() {
    simulate(3, async |world| {
        let mut cluster = SimCluster::start_with(world, one_replica).await?;
        let writer = cluster.writer().await?;
        let version = writer.update(WRITE).await?.version;
        // Then the views of the first datacenter have applied it.
        let one = "SELECT ?o WHERE { <urn:a> <urn:p> ?o }";
        assert_eq!(writer.rows(one).await?.len(), 1);
        for lost in ["or", "ie"] {
            cluster.lose_datacenter(lost, Loss::Unsynced).await;
        }
        let alone = cluster.client_in("va", ClientRole::Writer).await?.within(seconds(8));
        let began = cluster.env().now();
        fails_with(alone.update("INSERT DATA { <urn:b> <urn:p> 2 }").await, "quorum")?;
        fails_with(alone.rows(one).await, "quorum")?;
        assert!(cluster.env().now() - began < seconds(20));
        assert_eq!(alone.query_all(one, Position::Exact(version)).await?.rows.len(), 1);
        assert_eq!(alone.query_all(one, Position::Recent).await?.rows.len(), 1);
        Ok(())
    });
}
