//! `beam load --compare`: lists the differences between files and a database, and changes nothing.
//!
//! The facts of the files count as inserts, and those of the database as deletes. What has no
//! counterpart is a difference, so the list is the patch that would make the database equal to the
//! files. Facts with blank nodes wait until both sides are read, because their counterparts may
//! have other labels.

use crate::exit::ExitCode;
use crate::options::report::Report;
use anyhow::{Result, bail};
use beam_client::{Answer, Client, FactChange, Position, SHAPES_GRAPH, Statement, Term, Version};
use beam_load::plural::count;
use beam_load::{HOW_TO_SKIP, Job, Numbers};
use beam_rdf::isomorphism::{BlankFacts, Matching, first_label, has_blank_node, match_up, relabel};
use beam_rdf::read::patch::{BEGIN, COMMIT, Changes};
use beam_rdf::read::{Quad, check_well_formed};
use beam_rdf::star;
use beam_rdf::tdb2::Literals;
use beam_rdf::write::patch::PatchWriter;
use beam_wire::own::own_statement;
use serde_json::json;
use std::io::{BufWriter, Write};
use std::sync::Arc;
use std::time::Duration;

/// The memory for telling the facts apart. With more than 8 million of them, the temporary file is
/// read several times.
const MEMORY_BYTES: usize = 1 << 30;

/// The time in which the whole database must be read.
const READING: Duration = Duration::from_secs(24 * 3600);

/// All stated facts outside of the settings and the shapes, which GRAPH with a variable skips.
const ALL_QUADS: &str = "SELECT ?s ?p ?o ?g { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";

/// The differences that the JSON document lists.
const LISTED_MAX: usize = 1000;

#[derive(Default)]
struct Differences {
    only_in_files: u64,
    only_in_database: u64,
    /// The first rows, for the JSON document.
    listed: Vec<String>,
    /// The facts of the database that the files may have in a part that was skipped.
    invalid: u64,
}

struct InFiles {
    has_shapes: bool,
    has_skipped: bool,
}

/// The facts of both sides.
struct Facts {
    /// The facts that are compared as they are.
    exact: Changes,
    /// The facts with blank nodes: those of the files, and those of the database.
    blank: [(BlankFacts, Changes); 2],
    in_database: u64,
    /// The form in which both sides are compared.
    literals: Literals,
}

impl Facts {
    fn new(literals: Literals) -> Facts {
        let blank = [(); 2].map(|()| (BlankFacts::default(), Changes::new(MEMORY_BYTES)));
        Facts { exact: Changes::new(MEMORY_BYTES), blank, in_database: 0, literals }
    }

    fn add(&mut self, mut change: FactChange) -> Result<()> {
        self.literals.apply(&mut change.fact[2]);
        let change = &change;
        let FactChange { inserted, fact, graph } = change;
        self.in_database += u64::from(!inserted);
        // The link of a quoted triple follows from its reifier, and may have stayed after its last
        // annotation.
        if star::is_link(fact) && has_blank_node(fact, graph.as_ref()) {
            return Ok(());
        }
        let (nodes, waiting) = &mut self.blank[usize::from(!inserted)];
        Ok(if nodes.add(fact, graph.as_ref()) {
            waiting.add(change)
        } else {
            self.exact.add(change)
        }?)
    }

    /// All facts but those whose blank nodes have counterparts.
    fn without_matched(self) -> Result<(Changes, Matching)> {
        let Facts {
            mut exact,
            blank: [(mut of_files, in_files), (mut of_database, in_database)],
            ..
        } = self;
        let matching = match_up(&mut of_files, &mut of_database);
        // A new node must not get the label of one that stays.
        let set_apart =
            |label: &mut String| label.extend(of_database.is_matched(label).then_some("_new"));
        for (nodes, waiting) in [(&of_files, in_files), (&of_database, in_database)] {
            for change in waiting.unmatched()? {
                let mut change = change?;
                if change
                    .fact
                    .iter()
                    .chain(&change.graph)
                    .find_map(first_label)
                    .is_some_and(|label| nodes.is_matched(&label))
                {
                    continue;
                }
                let mut terms = change.fact.iter_mut().chain(&mut change.graph);
                terms.try_for_each(|term| relabel(term, &set_apart)).map_err(anyhow::Error::msg)?;
                exact.add(&change)?;
            }
        }
        Ok((exact, matching))
    }
}

pub async fn run(client: &Client, mut job: Job, report: Report) -> Result<()> {
    job.reading.options.contexts.stored = Arc::new(client.contexts_for_load().await);
    let options = &job.reading.options;
    job.observer.begin_step("comparing", None);
    let mut facts = Facts::new(options.literals);
    let InFiles { has_shapes, has_skipped } = add_files(client, &job, &mut facts)?;
    let version =
        add_database(&client.within(READING), options.graph.as_ref(), has_shapes, &mut facts)
            .await?;
    let in_database = facts.in_database;
    let (facts, Matching { relabelled, has_given_up }) = facts.without_matched()?;
    job.observer.end_step();

    let Differences { only_in_files, only_in_database, listed, invalid } =
        list(report, facts, has_skipped)?;
    if relabelled > 0 && options.keeps_labels {
        eprintln!(
            "warning: some blank nodes have other labels in the database, so patches of the \
             files' source will miss them"
        );
    }
    if has_given_up {
        eprintln!(
            "warning: some blank nodes are linked too symmetrically to compare them, and count as \
             different"
        );
    }
    if invalid > 0 {
        eprintln!(
            "not compared: {} of the database with an invalid IRI or language tag",
            count(invalid, "fact")
        );
    }
    let is_equal = only_in_files + only_in_database == 0;
    report.document(json!({
        "equal": is_equal,
        "at": version.to_string(),
        "facts": in_database,
        "only_in_files": only_in_files,
        "only_in_database": only_in_database,
        "differences": listed,
    }));
    if is_equal {
        eprintln!(
            "no differences: the files and version {version} have the same {}",
            count(in_database, "fact")
        );
        return Ok(());
    }

    let why = format!(
        "the files differ from version {version}: {} only in the files (A), {} only in the \
         database (D)",
        count(only_in_files, "fact"),
        count(only_in_database, "fact")
    );
    Err(ExitCode::Failure.because(why))
}

fn add_files(client: &Client, job: &Job, facts: &mut Facts) -> Result<InFiles> {
    let Job { files, reading, observer, .. } = job;
    let options = &reading.options;
    let numbers = Numbers::new(job, client.env());
    let mut has_shapes = false;
    for path in files {
        for quad in options.open(path, numbers.of(path))? {
            match quad {
                Ok(Quad { fact, graph }) => {
                    has_shapes |= matches!(&graph, Some(Term::Iri(iri)) if iri == SHAPES_GRAPH);
                    facts.add(FactChange { inserted: true, fact, graph })?;
                }
                Err(error) if error.skipped.is_none() => return Err(error.into()),
                Err(error) => match &reading.skipped {
                    Some(list) => list.add(&error)?,
                    None => bail!("{error}. {HOW_TO_SKIP}"),
                },
            }
        }
    }
    reading.name_lists(&**observer)?;
    Ok(InFiles { has_shapes, has_skipped: reading.finish_skipped()?.is_some() })
}

/// Adds the facts of one graph, or else all data, and returns the version that has them.
async fn add_database(
    client: &Client,
    only: Option<&Term>,
    with_shapes: bool,
    facts: &mut Facts,
) -> Result<Version> {
    let version = client.version_of(Position::Latest).await?.version;
    let at = Position::Exact(version);
    if only.is_some() {
        add_rows(client.graph(only, at).await?, only, facts).await?;
        return Ok(version);
    }

    let all = Statement::new(own_statement(ALL_QUADS)).infer(false).union_default_graph(false);
    add_rows(client.query_statement(&all, at).await?, None, facts).await?;
    if with_shapes {
        let shapes = Term::Iri(SHAPES_GRAPH.into());
        add_rows(client.graph(Some(&shapes), at).await?, Some(&shapes), facts).await?;
    }
    Ok(version)
}

/// A row without a fourth term is in `graph`.
async fn add_rows(mut rows: Answer, graph: Option<&Term>, facts: &mut Facts) -> Result<()> {
    while let Some(row) = rows.next().await? {
        let mut terms = row.into_iter().flatten();
        let (Some(subject), Some(predicate), Some(object)) =
            (terms.next(), terms.next(), terms.next())
        else {
            bail!("the database has returned an incomplete fact");
        };
        let graph = terms.next().or_else(|| graph.cloned());
        facts.add(FactChange { inserted: false, fact: [subject, predicate, object], graph })?;
    }
    Ok(())
}

/// Counts the differences, and prints them unless the output is JSON.
fn list(report: Report, facts: Changes, has_skipped: bool) -> Result<Differences> {
    let mut out = (!report.is_json()).then(|| BufWriter::new(std::io::stdout().lock()));
    let mut found = Differences::default();
    // Without differences, the block is empty: a patch without any counts as cut off.
    if let Some(out) = &mut out {
        writeln!(out, "{BEGIN}")?;
    }
    for change in facts.unmatched()? {
        let change = change?;
        if !change.inserted && star::is_link(&change.fact) {
            continue;
        }
        let mut terms = change.fact.iter().chain(&change.graph);
        if has_skipped && !change.inserted && terms.any(|term| check_well_formed(term).is_err()) {
            found.invalid += 1;
            continue;
        }

        let mut patch = PatchWriter::default();
        patch.row(&change);
        let row = patch.text.trim_end();
        if let Some(out) = &mut out {
            writeln!(out, "{row}")?;
        }

        found.only_in_files += u64::from(change.inserted);
        found.only_in_database += u64::from(!change.inserted);
        if found.listed.len() < LISTED_MAX {
            found.listed.push(row.to_owned());
        }
    }
    if let Some(mut out) = out {
        writeln!(out, "{COMMIT}")?;
        out.flush()?;
    }
    Ok(found)
}
