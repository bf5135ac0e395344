//! All facts and all types of one resource under a published ontology, compared with a cluster that
//! stores them.
//!
//! Each generated individual has a random class of the ontology, and two random properties that
//! lead to others of its group of ten. The floor stores what one query for all individuals has
//! inferred, and the answers are compared.

use crate::facts::mix;
use crate::figures::Figures;
use crate::interleaved::median;
use crate::loaded::{Beam, load_quads};
use crate::logs::three_logs;
use crate::university::inference::ask;
use anyhow::{Result, ensure};
use beam_client::{Builder, Inference, Position, Term};
use beam_rdf::read::open;
use std::path::PathBuf;

const INDIVIDUALS: u64 = 2000;
const GROUP: u64 = 10;
const TURNS: u64 = 201;
const RDF_TYPE: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#type";

#[derive(clap::Args)]
pub struct Args {
    /// The files or directories of the ontology
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// The numbers of partitions to measure
    #[arg(
        long,
        value_delimiter = ',',
        default_values_t = [1, 2],
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    partitions: Vec<u32>,
}

pub fn run(args: Args) -> Result<Figures> {
    let files = beam_load::files::find(&args.files, &Default::default())?.found;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut figures = Figures::new("ontology");
    for partitions in args.partitions {
        runtime.block_on(measure(&files, partitions, &mut figures))?;
    }
    Ok(figures)
}

async fn measure(files: &[PathBuf], partitions: u32, figures: &mut Figures) -> Result<()> {
    let inferring = with_ontology(files, partitions).await?;
    insert(&inferring, individuals(&inferring).await?).await?;
    inferring.client.set_inference(Inference::Owl).await?;

    let all = String::from_iter((0..INDIVIDUALS).map(|number| format!("<{}> ", name(number))));
    let closure = format!("CONSTRUCT {{ ?s ?p ?o }} {{ VALUES ?s {{ {all} }} ?s ?p ?o }}");
    let closure = inferring.client.query_all(&closure, Position::Latest).await?.triples;
    figures.add(
        format!("closure in {partitions}"),
        closure.len() as f64 / INDIVIDUALS as f64,
        "facts each",
    );
    let stored = with_ontology(files, partitions).await?;
    insert(&stored, closure).await?;
    futures::future::try_join(inferring.rest(), stored.rest()).await?;

    for rest in ["?p ?o", "a ?t"] {
        let [mut floor, mut own] = [Vec::new(), Vec::new()];
        for turn in 0..TURNS {
            let pattern = format!("<{}> {rest}", name(7 * turn));
            let expected = ask(&stored, &pattern, &mut floor).await?;
            ensure!(
                ask(&inferring, &pattern, &mut own).await? == expected,
                "the answers to {pattern} differ"
            );
        }
        figures.add_beside(
            format!("<x> {rest} in {partitions}"),
            median(&mut own),
            "µs",
            ("the closure", median(&mut floor)),
        );
    }
    Ok(())
}

async fn with_ontology(files: &[PathBuf], partitions: u32) -> Result<Beam> {
    let beam = Beam::empty(partitions, three_logs()).await?;
    for (number, file) in (1..).zip(files) {
        load_quads(&beam.client, open(file, None, number)?).await?;
    }
    Ok(beam)
}

async fn individuals(beam: &Beam) -> Result<Vec<[Term; 3]>> {
    let classes = declared(beam, "Class").await?;
    let properties = declared(beam, "ObjectProperty").await?;
    let mut drawn = 0;
    let mut below = |limit: usize| {
        drawn += 1;
        mix(drawn) as usize % limit
    };

    let mut facts = Vec::new();
    for number in 0..INDIVIDUALS {
        facts.push([
            Term::Iri(name(number)),
            Term::Iri(RDF_TYPE.into()),
            classes[below(classes.len())].clone(),
        ]);
        for _ in 0..2 {
            let other = number / GROUP * GROUP + below(GROUP as usize) as u64;
            facts.push([
                Term::Iri(name(number)),
                properties[below(properties.len())].clone(),
                Term::Iri(name(other)),
            ]);
        }
    }
    Ok(facts)
}

/// The named instances of a class of OWL.
async fn declared(beam: &Beam, class: &str) -> Result<Vec<Term>> {
    let query = format!(
        "SELECT ?x {{ ?x a <http://www.w3.org/2002/07/owl#{class}> FILTER isIRI(?x) }} ORDER BY ?x"
    );
    let rows = beam.client.query_all(&query, Position::Latest).await?.rows;
    ensure!(!rows.is_empty(), "the ontology declares no owl:{class}");
    Ok(rows.into_iter().flatten().flatten().collect())
}

async fn insert(beam: &Beam, facts: Vec<[Term; 3]>) -> Result<()> {
    let mut builder = Builder::new();
    facts.into_iter().try_for_each(|fact| builder.insert(fact, None))?;
    beam.client.write(builder).await?;
    beam.applied().await
}

fn name(number: u64) -> String {
    format!("urn:individual:{number}")
}
