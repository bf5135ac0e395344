//! The CPU time of all nodes for a small write under shapes, compared with the same write without
//! them.
//!
//! Each write adds one item to a catalogue. Two clusters have the same items and take turns, and
//! only one has shapes.

use crate::figures::Figures;
use crate::interleaved::in_turns;
use crate::loaded::{Beam, load_quads};
use crate::logs::three_logs;
use crate::usage::cpu_seconds;
use anyhow::{Result, ensure};
use beam_client::{ClientError, SHAPES_GRAPH};
use beam_rdf::read::{Format, read};
use std::cell::Cell;
use std::io::Cursor;

const PREFIXES: &str = "PREFIX : <urn:x:> PREFIX sh: <http://www.w3.org/ns/shacl#>";
const TURNS: u16 = 7;
const WRITES: u32 = 100;
/// Every set of shapes must refuse these facts.
const INVALID: &str =
    ":all :item :stray . :twin a :Item ; :code 0 ; :name 'a', 'b' ; :start 2 ; :end 1";

#[derive(clap::Args)]
pub struct Args {
    /// The items of the catalogue
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    items: u64,
    /// The number of partitions
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    partitions: u32,
}

pub fn run(args: Args) -> Result<Figures> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let clusters = [with_items(&args).await?, with_items(&args).await?];
        let guarded = &clusters[0];
        let next_item = Cell::new(args.items);
        let mut figures = Figures::new("shaped");
        for (name, shapes) in cases() {
            let graph = format!("GRAPH <{SHAPES_GRAPH}>");
            guarded
                .client
                .update(&format!(
                    "{PREFIXES} CLEAR {graph} ; INSERT DATA {{ {graph} {{ {shapes} }} }}"
                ))
                .await?;
            let refusal =
                guarded.client.update(&format!("{PREFIXES} INSERT DATA {{ {INVALID} }}")).await;
            ensure!(
                matches!(refusal, Err(ClientError::Violation(_))),
                "{name}: an invalid write gives {refusal:?}"
            );
            guarded.rest().await?;

            let [times] = in_turns(&clusters, TURNS, async |beam| {
                Ok([cpu_us_of_write(beam, &next_item).await?])
            })
            .await?;
            figures.add_beside(
                name,
                times[0].median(),
                "µs",
                ("without shapes", times[1].median()),
            );
        }
        Ok(figures)
    })
}

fn cases() -> [(&'static str, String); 5] {
    let query = |pattern| {
        format!(
            ":S sh:targetClass :Item ; sh:sparql [ sh:select '{PREFIXES} SELECT $this {{ \
             {pattern} }}' ]"
        )
    };
    let node_shape = |class: String| {
        format!(
            "[] sh:targetClass {class} ; sh:property [ sh:path :name ; sh:maxCount 1 ; sh:pattern '^item|{class}' ],
                [ sh:path :code ; sh:minCount 1 ; sh:nodeKind sh:Literal ], [ sh:path :in ; sh:class :Catalogue ] . "
        )
    };
    let classes = (1..2000).map(|number| format!(":Class{number}")).chain([":Item".into()]);
    [
        (
            "a rule of SHACL Core",
            ":S sh:targetClass :Item ; sh:property [ sh:path :start ; sh:lessThan :end ]".into(),
        ),
        ("that rule as sh:sparql", query("$this :start ?a ; :end ?b FILTER(?a >= ?b)")),
        ("a unique key", query("$this :code ?code . ?other :code ?code FILTER(?other != $this)")),
        (
            "a catalogue",
            ":S sh:targetClass :Catalogue ; sh:property [ sh:path :item ; sh:class :Item ; \
             sh:minCount 1 ]"
                .into(),
        ),
        ("2,000 node shapes", classes.map(node_shape).collect()),
    ]
}

fn item(number: u64) -> String {
    format!(
        ":all :item :i{number} . :i{number} a :Item ; :code {number} ; :name 'item {number}' ; \
         :start 1 ; :end 2 ; :in :all .\n"
    )
}

async fn with_items(args: &Args) -> Result<Beam> {
    let beam = Beam::empty(args.partitions, three_logs()).await?;
    let text =
        format!("{PREFIXES} :all a :Catalogue . {}", String::from_iter((0..args.items).map(item)));
    load_quads(&beam.client, read(Cursor::new(text), "the items", Format::Turtle, 1)?).await?;
    beam.applied().await?;
    Ok(beam)
}

async fn cpu_us_of_write(beam: &Beam, next_item: &Cell<u64>) -> Result<f64> {
    let spent = || {
        beam.nodes
            .topology
            .nodes
            .iter()
            .map(|node| cpu_seconds(beam.nodes.process(&node.name)?))
            .sum::<Result<f64>>()
    };
    let before = spent()?;
    for _ in 0..WRITES {
        let facts = item(next_item.replace(next_item.get() + 1));
        beam.client.update(&format!("{PREFIXES} INSERT DATA {{ {facts} }}")).await?;
    }
    beam.applied().await?;
    Ok(1e6 * (spent()? - before) / f64::from(WRITES))
}
