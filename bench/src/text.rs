//! Text search beside tantivy, on the strings of an RDF file.
//!
//! Strings of a few words become labels, and the others texts. Queries have the words of random
//! texts, so frequent words are asked often. Tantivy is a library, and is timed inside its process.
//! Beam is timed twice: its index in this process, and whole SPARQL queries on a cluster, which
//! also parse, cross the network, check the facts and return the terms.

use crate::facts::mix;
use crate::figures::Figures;
use crate::interleaved::median;
use crate::loaded::Beam;
use crate::logs::three_logs;
use crate::usage::now;
use anyhow::{Context, Result, ensure};
use beam_client::{Analyzer, Position, Term};
use beam_text::{FactCounts, IndexBuilder, InvertedIndex, Query, Ranking};
use beam_wire::message::search::IndexProgress;
use std::io::{BufRead, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

const LABEL_WORDS_MAX: usize = 4;
const QUERIES: u64 = 300;
const LOADS: usize = 3;
const BEST: usize = 10;
const LABEL: &str = "urn:label";
const TEXT: &str = "urn:text";

/// Makes a query of two words that follow one another.
type Kind = fn(&str, &str) -> String;
const KINDS: [(&str, Kind); 7] = [
    ("word", |a, _| a.into()),
    ("OR", |a, b| format!("{a} {b}")),
    ("AND", |a, b| format!("{a} AND {b}")),
    ("phrase", |a, b| format!("\"{a} {b}\"")),
    ("prefix", |a, _| format!("{a:.3}*")),
    ("suffix", |a, _| format!("*{}", &a[a.len().saturating_sub(4)..])),
    ("fuzzy", |a, _| format!("{a}~")),
];

#[derive(clap::Args)]
pub struct Args {
    /// An RDF file with English texts
    file: PathBuf,
    /// The program that bench/tantivy builds
    #[arg(long)]
    tantivy: PathBuf,
}

pub fn run(args: Args) -> Result<Figures> {
    let (mut labels, mut texts) = (Vec::new(), Vec::new());
    let mut file = BufWriter::new(tempfile::Builder::new().suffix(".nt").tempfile()?);
    for quad in beam_rdf::read::open(&args.file, None, 1)? {
        let mut quad = quad?;
        if let Some(text) = string_of(&quad.fact[2]) {
            let is_label = text.split(' ').count() <= LABEL_WORDS_MAX;
            let (predicate, list) =
                if is_label { (LABEL, &mut labels) } else { (TEXT, &mut texts) };
            list.push(text.replace(['\n', '\r'], " "));
            quad.fact[1] = Term::Iri(predicate.into());
        }
        let quad = beam_rdf::convert::to_quad(&quad)?;
        writeln!(file, "{} {} {} .", quad.subject, quad.predicate, quad.object)?;
    }
    let file = file.into_inner()?;
    let mut figures = Figures::new("text");
    figures.add("labels", labels.len() as f64, "facts");
    figures.add("texts", texts.len() as f64, "facts");
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let beam = load_in_turns(file.path(), &mut figures).await?;
        let bytes = total(&beam, |index| index.bytes).await?;
        let plain: usize = labels.iter().chain(&texts).map(String::len).sum();
        figures.add_beside(
            "both indexes",
            bytes as f64 / 1e6,
            "MB",
            ("their strings", plain as f64 / 1e6),
        );
        compare(&beam, &texts, &args.tantivy, &mut figures).await?;
        let mut times = Vec::new();
        for number in 0..QUERIES {
            let began = now();
            beam.client
                .query_all(
                    &format!("SELECT ?s {{ ?s <{TEXT}> [] }} OFFSET {number} LIMIT {BEST}"),
                    Position::Recent,
                )
                .await?;
            times.push(began.elapsed().as_secs_f64() * 1e6);
        }
        figures.add("any ten rows by SPARQL, without a search", median(&mut times), "µs");
        for letters in [1, 3] {
            let mut times = Vec::new();
            for [word, _] in pairs(&labels)? {
                times.push(ask(&beam, LABEL, &format!("{word:.letters$}*")).await?.0);
            }
            figures.add(
                format!("prefix of {letters} in the labels, median"),
                median(&mut times),
                "µs",
            );
            figures.add(
                format!("prefix of {letters} in the labels, p99"),
                times[times.len() * 99 / 100],
                "µs",
            );
        }
        Ok(figures)
    })
}

fn string_of(term: &Term) -> Option<&str> {
    match term {
        Term::Literal { lexical, datatype } if datatype.ends_with("#string") => Some(lexical),
        Term::LangLiteral { lexical, .. } => Some(lexical),
        _ => None,
    }
}

/// Returns the last cluster with indexes.
async fn load_in_turns(file: &Path, figures: &mut Figures) -> Result<Beam> {
    let (mut plain, mut indexed) = (Vec::new(), Vec::new());
    loop {
        plain.push(60.0 / load(file, &[]).await?.load_seconds);
        let beam = load(file, &[LABEL, TEXT]).await?;
        indexed.push(60.0 / beam.load_seconds);
        if indexed.len() == LOADS {
            figures.add_beside(
                "loads with indexes",
                median(&mut indexed),
                "per minute",
                ("those without", median(&mut plain)),
            );
            beam.rest().await?;
            return Ok(beam);
        }
    }
}

/// A load ends when its indexes are complete.
async fn load(file: &Path, indexed: &[&str]) -> Result<Beam> {
    let mut beam = Beam::empty(1, three_logs()).await?;
    for predicate in indexed {
        beam.client.set_text_index(predicate, Analyzer::Words).await?;
    }
    beam.client.text_indexes().await?;
    let began = now();
    beam.load(file).await?;
    while total(&beam, |index| index.missing_rows).await? > 0 {
        beam.client.env().sleep(std::time::Duration::from_millis(20)).await;
    }
    beam.load_seconds = began.elapsed().as_secs_f64();
    Ok(beam)
}

/// The sum of a figure of all indexes.
async fn total(beam: &Beam, figure: fn(&IndexProgress) -> u64) -> Result<u64> {
    Ok(beam
        .client
        .text_indexes()
        .await?
        .nodes
        .iter()
        .flat_map(|(_, own)| own)
        .flatten()
        .map(figure)
        .sum())
}

async fn compare(
    beam: &Beam,
    texts: &[String],
    tantivy: &Path,
    figures: &mut Figures,
) -> Result<()> {
    let mut peer = Tantivy::start(tantivy, texts)?;
    let own = OwnIndex::of(texts);
    for (name, kind) in KINDS {
        let queries = Vec::from_iter(pairs(texts)?.iter().map(|[a, b]| kind(a, b)));
        let theirs = queries.iter().map(|query| peer.ask(query)).collect::<Result<Vec<_>>>()?;
        let in_index = queries.iter().map(|query| own.ask(query)).collect::<Result<Vec<_>>>()?;
        let mut in_cluster = Vec::new();
        for query in &queries {
            in_cluster.push(ask(beam, TEXT, query).await?);
        }
        let typical = |answers: &[Answer]| {
            median(&mut Vec::from_iter(answers.iter().map(|(micros, _)| *micros)))
        };
        figures.add_to_row(name, "tantivy", typical(&theirs), "µs", None);
        figures.add_to_row(
            name,
            "index",
            typical(&in_index),
            "µs",
            Some(("tantivy", typical(&theirs))),
        );
        figures.add_to_row(
            name,
            "SPARQL",
            typical(&in_cluster),
            "µs",
            Some(("tantivy", typical(&theirs))),
        );
        let other =
            theirs.iter().zip(&in_cluster).filter(|(theirs, ours)| theirs.1 != ours.1).count();
        figures.add_to_row(name, "other number of hits", other as f64, "queries", None);
    }
    Ok(peer.child.wait().map(drop)?)
}

/// Neighbouring words of random texts.
fn pairs(texts: &[String]) -> Result<Vec<[&str; 2]>> {
    let pair = |number: u64| {
        let words = Vec::from_iter(
            texts.get(mix(number).checked_rem(texts.len() as u64)? as usize)?.split(' '),
        );
        let pair = *words[mix(!number) as usize % words.len()..].first_chunk::<2>()?;
        pair.iter()
            .all(|word| word.len() >= 3 && word.bytes().all(|byte| byte.is_ascii_lowercase()))
            .then_some(pair)
    };
    let pairs = Vec::from_iter((0..1000 * QUERIES).filter_map(pair).take(QUERIES as usize));
    ensure!(!pairs.is_empty(), "the file needs short and long English strings");
    Ok(pairs)
}

/// The microseconds of a query, and the number of its hits.
type Answer = (f64, usize);

async fn ask(beam: &Beam, predicate: &str, query: &str) -> Result<Answer> {
    let sparql = format!(
        "SELECT * {{ (?s ?score) <http://jena.apache.org/text#query> (<{predicate}> '{query}' \
         {BEST}) }}"
    );
    let began = now();
    let hits = beam.client.query_all(&sparql, Position::Recent).await?.rows.len();
    Ok((began.elapsed().as_secs_f64() * 1e6, hits))
}

struct OwnIndex<'a> {
    texts: &'a [String],
    index: InvertedIndex,
    counts: FactCounts,
}

impl OwnIndex<'_> {
    fn of(texts: &[String]) -> OwnIndex<'_> {
        let mut builder = IndexBuilder::new(Analyzer::Words);
        (0..).zip(texts).for_each(|(key, text)| builder.add(key, text, ""));
        let index = builder.finish();
        let mut counts = FactCounts::new(&index);
        index.keys().iter().for_each(|key| counts.add(&index, *key, 1));
        OwnIndex { texts, index, counts }
    }

    fn ask(&self, text: &str) -> Result<Answer> {
        let began = now();
        let query = &Query::parse(text, Analyzer::Words)?;
        let weights = &query.weights(&self.index.statistics(query, &self.counts));
        let profile = |key| anyhow::Ok(query.profile(&self.texts[key as usize], ""));
        let hits = self.index.best(
            &Ranking { query, weights, language: None, limit: BEST },
            &self.counts,
            profile,
        )?;
        Ok((began.elapsed().as_secs_f64() * 1e6, hits.len()))
    }
}

/// The peer's process. It ends with its input.
struct Tantivy {
    child: Child,
    lines: std::io::Lines<BufReader<ChildStdout>>,
}

impl Tantivy {
    fn start(program: &Path, texts: &[String]) -> Result<Tantivy> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, texts.join("\n"))?;
        let child = Command::new(program)
            .arg(file.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let mut child = child.with_context(|| format!("{} does not start", program.display()))?;
        let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        lines.next().context("tantivy has built no index")??;
        Ok(Tantivy { child, lines })
    }

    fn ask(&mut self, query: &str) -> Result<Answer> {
        writeln!(self.child.stdin.as_ref().context("no input")?, "{query}")?;
        let line = self.lines.next().context("tantivy has ended")??;
        let (nanos, hits) = line.split_once(' ').context("tantivy prints two numbers")?;
        Ok((nanos.parse::<f64>()? / 1e3, hits.parse()?))
    }
}
