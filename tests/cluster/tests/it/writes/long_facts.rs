//! Facts of more than 16 MiB, which only parts of format 4 can hold.

use super::setup::{Setup, shrink};
use anyhow::{Context, bail, ensure};
use beam_client::{After, Builder, ChangeEvent, FeedOptions, Position, Term};
use beam_tests::{ClientExt, SimCluster, amount, inserting, iri, ms, name, seconds, simulate};
use beam_wire::command::LONG_FACTS_FORMAT;
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Code, TermId};

/// A text that does not compress, and so takes more pieces than the earlier formats allow.
fn long_text() -> String {
    // Compression finds repetitions only within 64 KiB.
    let digest = |number: usize| TermId::of(&iri(format!("urn:{number}"))).0;
    let block =
        String::from_iter((0..5000).flat_map(digest).map(|byte| char::from(b'0' + byte % 64)));
    block.repeat((19 << 20) / block.len())
}

fn fact_with(text: &str) -> Builder {
    inserting([iri("urn:a"), iri("urn:text"), Term::string(text)])
}

#[test]
fn a_long_fact_is_written_read_and_changed() {
    Setup { partitions: amount(1, 2), ..Setup::default() }.run(async |clients| {
        let text = long_text();
        clients.writer.write(fact_with(&text)).await?;
        let update = "DELETE { ?s ?p ?o } INSERT { <urn:b> ?p ?longer } WHERE { ?s ?p ?o \
                      BIND(CONCAT(?o, '!') AS ?longer) }";
        clients.writer.update(update).await?;

        let rows = clients.writer.rows("SELECT ?s ?o { ?s ?p ?o }").await?;
        ensure!(
            rows == [[Some(iri("urn:b")), Some(Term::string(text + "!"))]],
            "{} rows",
            rows.len()
        );
        Ok(())
    });
}

#[test]
fn under_an_earlier_format_each_route_names_the_upgrade() {
    Setup { format: LONG_FACTS_FORMAT - 1, ..Setup::default() }.run(async |clients| {
        let (short, copies) = ("x".repeat(900_000), ["?short"; 20].join(", "));
        let bound = format!("BIND('{short}' AS ?short) BIND(CONCAT({copies}) AS ?long)");
        let refusals = [
            clients.writer.write(fact_with(&short.repeat(20))).await.err(),
            clients.writer.write(fact_with(&long_text())).await.err(),
            clients
                .writer
                .update(&format!("INSERT {{ <urn:a> <urn:text> ?long }} WHERE {{ {bound} }}"))
                .await
                .err(),
        ];
        for error in refusals {
            let error = error.context("a long fact was written")?;
            ensure!(error.code() == Some(Code::TooLarge), "{error}");
            ensure!(error.to_string().contains("beam log upgrade 4"), "{error}");
        }
        ensure!(clients.data().await?.is_empty());
        Ok(())
    });
}

/// The fact takes longer to arrive than a feed may be silent.
#[test]
fn a_distant_feed_gets_past_a_long_fact() {
    let far_apart = |topology: &mut Topology| {
        shrink(topology, 1);
        let to_ie = topology
            .links
            .iter_mut()
            .filter(|link| [&link.between.0, &link.between.1].contains(&&name("ie")));
        to_ie.for_each(|link| link.round_trip = ms(700));
    };
    simulate(1, async |world| {
        let mut cluster = SimCluster::start_with(world, far_apart).await?;
        let writer = cluster.client_in("va", ClientRole::Writer).await?.within(seconds(120));
        let reader = cluster
            .client_within(&name("ie"), &[name("va")], ClientRole::Reader, seconds(120))
            .await?;
        writer.query_all("ASK {}", Position::Latest).await?;
        writer.write(fact_with(&"x".repeat(19 << 20))).await?;

        let mut feed = reader.changes(After::Start, FeedOptions::default()).await?;
        let began = cluster.env().now();
        loop {
            match cluster
                .env()
                .timeout_at(began + seconds(40), feed.next())
                .await
                .ok()
                .context("the feed stalls")??
            {
                ChangeEvent::Part(part) if !part.changes.is_empty() => break,
                ChangeEvent::Interrupted => bail!("the feed was interrupted"),
                _ => {}
            }
        }
        ensure!(cluster.env().now() - began > seconds(5), "the link is too fast for this test");
        Ok(())
    });
}
