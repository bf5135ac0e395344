//! A transaction has a conflict exactly if another has changed what it has read, on generated reads
//! and writes.

use super::site::{ENTRY_FACTS, Quad, Setup, Site, filler, insert_data};
use anyhow::{Result, ensure};
use beam_wire::Code;
use beam_wire::command::{FORMAT, GRAPH_READS_FORMAT};

const ROUNDS: usize = 100;
const GRAPHS: [Option<&str>; 3] = [None, Some("urn:a"), Some("urn:b")];

#[test]
fn a_read_of_one_graph_conflicts_with_no_write_to_another() {
    for partitions in [1, 2] {
        Setup { partitions, format: FORMAT, ..Setup::default() }
            .run(async |site| rounds(&site).await);
    }
}

#[test]
fn an_earlier_format_misses_no_conflict() {
    Setup { format: GRAPH_READS_FORMAT - 1, ..Setup::default() }
        .run(async |site| rounds(&site).await);
}

async fn rounds(site: &Site) -> Result<()> {
    let choose = |count: usize| site.admin.env().random_below(count);
    site.admin.set_union_default_graph(false).await?;
    let mut conflicts = 0;
    for _ in 0..ROUNDS {
        let (read, written) = (GRAPHS[choose(3)], GRAPHS[choose(3)]);
        let subject = site.new_iri();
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
        site.insert(&before).await?;

        let transaction = site.writer.begin().await?;
        transaction.query(&query).await?;
        transaction
            .update(&insert_data(&[Quad::new(&site.new_iri(), "urn:q", "urn:r", Some("urn:own"))]))
            .await?;
        site.admin.update(&update).await?;
        let has_conflict = match transaction.commit().await {
            Err(error) if error.code() == Some(Code::Conflict) => true,
            committed => committed.map(|_| false)?,
        };
        let may_conflict = read == written || site.format < GRAPH_READS_FORMAT;
        ensure!(
            if has_conflict { may_conflict } else { read != written },
            "{query} and {update}: {has_conflict}"
        );
        conflicts += usize::from(has_conflict);
    }
    ensure!(conflicts > ROUNDS / 5);
    Ok(())
}
