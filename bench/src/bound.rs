//! Look-ups with a bound variable, and deletes that name no graph, from one client of the SDK. All
//! cases take turns.
//!
//! The floor of a look-up is the text with the IRI in it. The floor of a delete is one that names
//! its graph.

use crate::figures::Figures;
use crate::interleaved::{RATE_TURN, in_turns};
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::now;
use anyhow::{Result, ensure};
use beam_client::{Builder, Client, Position, Statement, Term};
use std::cell::Cell;

const LOOK_UP: &str = "SELECT ?a ?b { ?s <urn:a> ?a ; <urn:b> ?b }";

#[derive(clap::Args)]
pub struct Args {
    /// The number of resources that have an IRI. As many are blank nodes
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(1..))]
    resources: u32,
    /// The numbers of partitions to measure
    #[arg(long, value_delimiter = ',', default_values_t = [1, 2])]
    partitions: Vec<u32>,
    /// A figure is the median of this many turns
    #[arg(long, default_value_t = 9, value_parser = clap::value_parser!(u16).range(1..))]
    turns: u16,
}

#[derive(Clone, Copy)]
enum Request {
    Text,
    BoundIri,
    BoundBlank,
    DeleteInGraph,
    Delete,
    DeleteUnderUnion,
    DeleteFromAllGraphs,
}

/// The first of each list is the floor of the others.
const LOOK_UPS: [(&str, Request); 3] = [
    ("the text with the IRI", Request::Text),
    ("bound IRI", Request::BoundIri),
    ("bound blank node", Request::BoundBlank),
];
const DELETES: [(&str, Request); 4] = [
    ("DELETE DATA with GRAPH", Request::DeleteInGraph),
    ("DELETE DATA without the union", Request::Delete),
    ("DELETE DATA under the union", Request::DeleteUnderUnion),
    ("DELETE DATA from all graphs", Request::DeleteFromAllGraphs),
];

pub fn run(args: Args) -> Result<Figures> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut figures = Figures::new("bound");
    for partitions in &args.partitions {
        runtime.block_on(measure(&args, *partitions, &mut figures))?;
    }
    Ok(figures)
}

async fn measure(args: &Args, partitions: u32, figures: &mut Figures) -> Result<()> {
    let beam = Beam::empty(partitions, three_logs()).await?;
    let mut facts = Builder::new();
    for subject in (0..args.resources).flat_map(|number| [iri(number), blank(number)]) {
        for predicate in ["urn:a", "urn:b"] {
            facts.insert(
                [subject.clone(), Term::Iri(predicate.into()), Term::string(predicate)],
                None,
            )?;
        }
    }
    beam.client.write(facts).await?;
    beam.applied().await?;

    let sent = Cell::new(0);
    for cases in [&LOOK_UPS[..], &DELETES] {
        let rate = async |(_, request): &(&str, Request)| {
            let first = sent.get();
            let began = now();
            while began.elapsed() < RATE_TURN {
                send(&beam.client, *request, sent.replace(sent.get() + 1) % args.resources).await?;
            }
            Ok([f64::from(sent.get() - first) / began.elapsed().as_secs_f64()])
        };
        let [rates] = in_turns(cases, args.turns, rate).await?;
        for ((name, _), rate) in cases.iter().zip(&rates).skip(1) {
            let floor = (cases[0].0, rates[0].median());
            figures.add_beside(
                format!("{name}, {partitions} partitions"),
                rate.median(),
                "requests/s",
                floor,
            );
        }
    }
    Ok(())
}

async fn send(client: &Client, request: Request, number: u32) -> Result<()> {
    // An insert beside the delete makes each update commit an entry, whatever it finds.
    let delete = |triples: &str| {
        Statement::new(format!(
            "DELETE DATA {{ {triples} }} ; INSERT DATA {{ <urn:n> <urn:n> {number} }}"
        ))
    };
    let triple = format!("<urn:s:{number}> <urn:c> 1");
    let statement = match request {
        Request::Text => Statement::new(LOOK_UP.replace("?s", &format!("<urn:s:{number}>"))),
        Request::BoundIri => Statement::new(LOOK_UP).bind("s", iri(number)),
        Request::BoundBlank => Statement::new(LOOK_UP).bind("s", blank(number)),
        Request::DeleteInGraph => delete(&format!("GRAPH <urn:g> {{ {triple} }}")),
        Request::Delete => delete(&triple),
        Request::DeleteUnderUnion => delete(&triple).union_default_graph(true),
        Request::DeleteFromAllGraphs => delete(&triple).delete_from_all_graphs(true),
    };
    if matches!(request, Request::Text | Request::BoundIri | Request::BoundBlank) {
        let result = client.query_statement(&statement, Position::Recent).await?.all().await?;
        ensure!(result.rows.len() == 1, "a look-up has {} rows", result.rows.len());
    } else {
        client.update_with_report(&statement, None, false).await?;
    }
    Ok(())
}

fn iri(number: u32) -> Term {
    Term::Iri(format!("urn:s:{number}"))
}

fn blank(number: u32) -> Term {
    Term::Blank(format!("b{number}"))
}
