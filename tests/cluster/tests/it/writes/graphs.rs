//! A transaction has a conflict exactly if another has changed what it has read, on generated reads
//! and writes.

use super::setup::{Clients, ENTRY_FACTS, Quad, Setup, filler, insert_data};
use anyhow::{Result, ensure};
use beam_tests::amount;
use beam_wire::Code;
use beam_wire::command::{FORMAT, GRAPH_READS_FORMAT};

const GRAPHS: [Option<&str>; 3] = [None, Some("urn:a"), Some("urn:b")];

#[test]
fn a_read_of_one_graph_conflicts_with_no_write_to_another() {
    for partitions in [1, 2] {
        Setup { partitions, format: FORMAT, ..Setup::default() }
            .run(async |clients| rounds(&clients).await);
    }
}

#[test]
fn an_earlier_format_misses_no_conflict() {
    Setup { format: GRAPH_READS_FORMAT - 1, ..Setup::default() }
        .run(async |clients| rounds(&clients).await);
}

async fn rounds(clients: &Clients) -> Result<()> {
    let choose = |count: usize| clients.admin.env().random_below(count);
    clients.admin.set_union_default_graph(false).await?;
    let mut conflicts = 0;
    let rounds = amount(50, 100);
    for _ in 0..rounds {
        let (read, written) = (GRAPHS[choose(3)], GRAPHS[choose(3)]);
        let subject = clients.new_iri();
        let quad = Quad::new(&subject, "urn:p", "urn:o", written);
        let term = |name: &str, iri: &str| {
            if choose(2) == 0 { format!("?{name}") } else { format!("<{iri}>") }
        };
        let pattern =
            format!("{} {} {}", term("s", &subject), term("p", "urn:p"), term("o", "urn:o"));
        let query = match read {
            Some(graph) => format!("SELECT * {{ GRAPH <{graph}> {{ {pattern} }} }}"),
            None => format!("SELECT * {{ {pattern} }}"),
        };

        let large = [vec![quad.clone()], filler(&subject, ENTRY_FACTS + 1, written)].concat();
        let (before, update) = match choose(4) {
            0 => (vec![], insert_data(&[quad])),
            1 => (vec![], insert_data(&large)),
            2 => (vec![quad.clone()], insert_data(&[quad]).replace("INSERT", "DELETE")),
            _ => (
                large,
                written.map_or("CLEAR DEFAULT".into(), |graph| format!("CLEAR GRAPH <{graph}>")),
            ),
        };
        clients.insert(&before).await?;

        let transaction = clients.writer.begin().await?;
        transaction.query(&query).await?;
        transaction
            .update(&insert_data(&[Quad::new(
                &clients.new_iri(),
                "urn:q",
                "urn:r",
                Some("urn:own"),
            )]))
            .await?;
        clients.admin.update(&update).await?;
        let has_conflict = match transaction.commit().await {
            Err(error) if error.code() == Some(Code::Conflict) => true,
            committed => committed.map(|_| false)?,
        };
        let may_conflict = read == written || clients.format < GRAPH_READS_FORMAT;
        ensure!(
            if has_conflict { may_conflict } else { read != written },
            "{query} and {update}: {has_conflict}"
        );
        conflicts += usize::from(has_conflict);
    }
    ensure!(conflicts > rounds / 5);
    Ok(())
}
