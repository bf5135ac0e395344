//! The fourteen kinds of LUBM's queries with inference, beside the same queries on a cluster that
//! stores the closure.
//!
//! The closure is computed by queries that apply the rules of OWL 2 RL without inference. All
//! answers are compared.

use super::{DEPARTMENTS, PREFIX, count_facts, generate};
use crate::figures::Figures;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::now;
use anyhow::{Result, ensure};
use beam_client::{Inference, Position, Row};

const TURNS: u64 = 21;
const VOCABULARY: &str = "PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#> \
    PREFIX owl: <http://www.w3.org/2002/07/owl#>";
/// Conclusions and premises.
const RULES: [(&str, &str); 8] = [
    ("?x ?q ?y", "?p rdfs:subPropertyOf+ ?q . ?x ?p ?y"),
    ("?y ?q ?x", "?p owl:inverseOf|^owl:inverseOf ?q . ?x ?p ?y"),
    ("?x ?p ?z", "?p a owl:TransitiveProperty . ?x ?p ?y . ?y ?p ?z"),
    ("?x a ?d", "?c rdfs:subClassOf+ ?d . ?x a ?c"),
    ("?x a ?c", "{ ?p rdfs:domain ?c . ?x ?p [] } UNION { ?p rdfs:range ?c . [] ?p ?x }"),
    ("?x a ?c", "?c owl:onProperty ?p ; owl:someValuesFrom ?d . ?x ?p [ a ?d ]"),
    ("?x a ?c", "?c owl:intersectionOf (?d ?e) . ?x a ?d, ?e"),
    ("?x a ?d, ?e", "?c owl:intersectionOf (?d ?e) . ?x a ?c"),
];
/// `%` is a department and `@` its university, which are others in each turn.
const QUERIES: [&str; 14] = [
    "?x a :Graduate ; :takes %s0",
    "?x a :Graduate ; :memberOf ?d ; :bachelorFrom ?u . ?d a :Department ; :partOf ?u . ?u a \
     :University",
    "?x a :Publication ; :author %f1",
    "?x a :Professor ; :worksFor % ; :name ?n ; :email ?e ; :age ?a",
    "?x a :Person ; :memberOf %",
    "?x a :Student",
    "?x a :Student ; :takes ?c . ?c a :Course . %f1 :teaches ?c",
    "?x a :Student ; :memberOf ?d ; :email ?e . ?d a :Department ; :partOf @",
    "?x a :Student ; :advisor ?f ; :takes ?c . ?f a :Faculty ; :teaches ?c . ?c a :Course",
    "?x a :Student ; :takes %s0",
    "?x a :Group ; :partOf @",
    "?x a :Chair ; :worksFor ?d . ?d a :Department ; :partOf @",
    "?x a :Person . @ :alumnus ?x",
    "?x a :Undergraduate",
];

#[derive(clap::Args)]
pub struct Args {
    /// Each has about 100,000 facts
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    universities: u64,
    /// The number of partitions
    #[arg(long, default_value_t = 1)]
    partitions: u32,
}

pub fn run(args: Args) -> Result<Figures> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut figures = Figures::new("inference");
        let file = generate(args.universities, "")?;
        let inferring = Beam::start(file.path(), args.partitions, three_logs()).await?;
        let stored =
            closure(&Beam::start(file.path(), 1, three_logs()).await?, args.partitions).await?;
        figures.add_beside(
            "closure",
            count_facts(&stored.client).await?,
            "facts",
            ("the stated ones", count_facts(&inferring.client).await?),
        );
        inferring.client.set_inference(Inference::Owl).await?;
        inferring.applied().await?;
        let mut product = 1.0;
        for (number, pattern) in (1..).zip(QUERIES) {
            let mut times = [Vec::new(), Vec::new()];
            for turn in 0..TURNS {
                let department = 7 * turn % (args.universities * DEPARTMENTS);
                let pattern = pattern
                    .replace('%', &format!(":d{department}"))
                    .replace('@', &format!(":u{}", department / DEPARTMENTS));
                let expected = ask(&stored, &pattern, &mut times[0]).await?;
                ensure!(
                    ask(&inferring, &pattern, &mut times[1]).await? == expected,
                    "the answers to {pattern} differ"
                );
            }
            let [floor, own] = times.map(|mut times| median(&mut times));
            figures.add_to_row(&format!("query {number}"), "closure", floor, "µs", None);
            figures.add_to_row(
                &format!("query {number}"),
                "inference",
                own,
                "µs",
                Some(("the closure", floor)),
            );
            product *= own / floor;
        }
        figures.add("geometric mean", 100.0 * product.powf(1.0 / QUERIES.len() as f64), "%");
        Ok(figures)
    })
}

/// A new cluster, which has loaded the closure as the other has loaded the stated facts.
async fn closure(beam: &Beam, partitions: u32) -> Result<Beam> {
    let mut before = 0.0;
    while std::mem::replace(&mut before, count_facts(&beam.client).await?) < before {
        for (then, given) in RULES {
            let new = format!(
                "{VOCABULARY} CONSTRUCT {{ {then} }} {{ {given} FILTER NOT EXISTS {{ {then} }} }}"
            );
            let mut transaction = beam.client.bulk().await?;
            for triple in beam.client.query_all(&new, Position::Latest).await?.triples {
                transaction.insert(triple, None).await?;
            }
            transaction.commit().await?;
        }
    }
    let file = tempfile::Builder::new().suffix(".nt").tempfile()?;
    let mut triples = beam_rdf::write::Triples::start(
        beam_rdf::format::Format::NTriples,
        std::io::BufWriter::new(file),
    );
    let mut all = beam.client.graph(None, Position::Latest).await?;
    while let Some(row) = all.next().await? {
        triples.write_row(row)?;
    }
    Beam::start(triples.finish()?.into_inner()?.path(), partitions, three_logs()).await
}

/// Returns the sorted rows of a pattern, and adds its time to a list.
pub async fn ask(beam: &Beam, pattern: &str, micros: &mut Vec<f64>) -> Result<Vec<Row>> {
    let began = now();
    let mut rows = beam
        .client
        .query_all(&format!("{PREFIX} SELECT * {{ {pattern} }}"), Position::Recent)
        .await?
        .rows;
    micros.push(began.elapsed().as_secs_f64() * 1e6);
    rows.sort_unstable();
    Ok(rows)
}
