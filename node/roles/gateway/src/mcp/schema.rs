//! The tool `schema`: what an assistant must know to write a query. It is taken from the data, so
//! it needs no ontology.

use super::labels;
use super::output::{Cell, Finished, Output, ROWS_MAX};
use super::reader::{Reader, lexical, parts, take_part};
use super::tools::{AT, Argument, Arguments, Kind, LANGUAGE, Operation, Tool};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::rights::Right;
use beam_client::{Inference, Row};
use beam_wire::{Code, Term};
use std::time::Duration;

pub const TOOL: Tool = Tool {
    name: "schema",
    title: "Show what the database has",
    description: "Returns the prefixes and graphs of the database, and its most used classes and \
                  properties with their counts. Call it before you write a query. With `class`, \
                  it returns the properties that the instances of that class have, each with an \
                  example of its values.",
    arguments: &[
        Argument {
            name: "class",
            kind: Kind::Text,
            description: "A class, as an IRI or a prefixed name.",
        },
        LANGUAGE,
        AT,
    ],
    operation: Operation::Query,
    run: |exchange, arguments| Box::pin(run(exchange, arguments)),
};

/// After this time, a count of all facts gives way to one of a sample. Views keep counters, so most
/// counts take far less.
const COUNTING_TIME: Duration = Duration::from_secs(2);

const SAMPLED_FACTS: usize = 20_000;
const SAMPLED_INSTANCES: usize = 1000;

/// So many stored prefixes are declared although no row uses them.
const PREFIXES_MAX: usize = 100;

const GEOSPARQL: &str = "http://www.opengis.net/ont/geosparql#";
const GEOSPARQL_FUNCTIONS: &str = "http://www.opengis.net/def/function/geosparql/";

const ADVICE: &str = "Use `query` for the rest.";

/// One table: the matches of a pattern, counted by `?term`.
struct Census {
    title: &'static str,
    columns: &'static str,
    pattern: &'static str,
    rows_max: usize,
}

/// Together they have [`ROWS_MAX`] rows.
const CENSUSES: [Census; 3] = [
    Census {
        title: "Graphs",
        columns: "graph\tfacts",
        pattern: "{ GRAPH <urn:x-arq:DefaultGraph> { ?s ?p ?o } } UNION { GRAPH ?term { ?s ?p ?o \
                  } }",
        rows_max: 20,
    },
    Census { title: "Classes", columns: "class\tinstances", pattern: "?s a ?term", rows_max: 70 },
    Census {
        title: "Properties",
        columns: "property\tfacts",
        pattern: "?s ?term ?o",
        rows_max: 110,
    },
];

/// The terms of a census with their counts, the most frequent first.
struct Counts {
    /// One more than the census shows says that there are more.
    rows: Vec<Row>,
    is_sample: bool,
}

async fn run(exchange: &Exchange<'_>, arguments: &Arguments) -> Result<Finished, Problem> {
    let mut reader = Reader::open(exchange).await?;
    match arguments.text("class") {
        Some(class) => of_class(&mut reader, arguments, class).await,
        None => of_database(&mut reader, arguments).await,
    }
}

async fn of_database(reader: &mut Reader<'_>, arguments: &Arguments) -> Result<Finished, Problem> {
    let samples = samples(reader).await?;
    let reader = &*reader;
    let counting =
        CENSUSES.iter().zip(samples).map(|(census, sample)| census.count(reader, sample));
    let counts = futures::future::try_join_all(Vec::from_iter(counting)).await?;
    let terms = counts.iter().flat_map(|counts| &counts.rows).filter_map(|row| row[0].as_ref());
    let labels = labels::read(reader, arguments, Vec::from_iter(terms)).await?;

    let mut output = Output::new(reader.version, &reader.prefixes, &labels);
    write_settings(reader, &mut output);
    write_geosparql(reader, &counts, &mut output);
    CENSUSES.iter().zip(&counts).for_each(|(census, counts)| census.write(counts, &mut output));
    if reader.exchange.caller.has(Right::ReadPrefixes) {
        for (name, namespace) in reader.settings.prefixes.iter().take(PREFIXES_MAX) {
            output.declare(name, namespace);
        }
    }
    reader.exchange.record.rows(output.rows() as u64);
    Ok(output.finish(ADVICE))
}

/// For each census, the counts among its first facts. At a named version, a sample would cost more
/// than counting all facts.
async fn samples(reader: &mut Reader<'_>) -> Result<[Option<Vec<Row>>; 3], Problem> {
    if reader.is_exact {
        return Ok(Default::default());
    }
    let sample = |census: &Census| {
        census.select(&format!("SELECT ?term {{ {} }} LIMIT {SAMPLED_FACTS}", census.pattern))
    };
    let selects = parts(CENSUSES.iter().map(sample));
    let text = format!(
        "SELECT ?term ?count ?part {{ {selects} }} ORDER BY BOUND(?term) DESC(?count) ?term"
    );
    let mut rows = reader.select_first(reader.statement(&text)?.infer(false)).await?;
    Ok([0, 1, 2].map(|part| Some(take_part(&mut rows, part))))
}

/// Writes the settings that change what a query must look like.
fn write_settings(reader: &Reader<'_>, output: &mut Output<'_>) {
    let settings = &reader.settings;
    output.say(match settings.union_default_graph {
        true => "\nA pattern outside of GRAPH reads all graphs together.",
        false => {
            "\nA pattern outside of GRAPH reads only the default graph. Read named graphs with \
             GRAPH or FROM."
        }
    });
    if settings.inference != Inference::None {
        output.say(format!(
            "Queries also see inferred facts ({}), which are not counted here.",
            settings.inference.name()
        ));
    }
    if !settings.text_indexes.is_empty() {
        let indexed =
            Vec::from_iter(settings.text_indexes.keys().take(PREFIXES_MAX).cloned().map(Term::Iri));
        output.say_with_terms(&[
            Cell::Text("Jena's text:query has an index for"),
            Cell::Terms(&indexed),
        ]);
    }
    if !settings.spatial_indexes.is_empty() {
        let indexed = Vec::from_iter(
            settings.spatial_indexes.iter().take(PREFIXES_MAX).cloned().map(Term::Iri),
        );
        output.say_with_terms(&[
            Cell::Text("GeoSPARQL's filters have a spatial index for"),
            Cell::Terms(&indexed),
        ]);
    }
    if settings.spatial_relations {
        output.say(
            "A pattern with geo:sfWithin or another relation of GeoSPARQL also compares the \
             geometries.",
        );
    }
}

/// Names GeoSPARQL's functions if the database has a use for them.
fn write_geosparql(reader: &Reader<'_>, counts: &[Counts], output: &mut Output<'_>) {
    let is_of_geosparql =
        |row: &Row| matches!(&row[0], Some(Term::Iri(iri)) if iri.starts_with(GEOSPARQL));
    let has_geometries = counts.iter().flat_map(|counts| &counts.rows).any(is_of_geosparql);
    if !has_geometries
        && reader.settings.spatial_indexes.is_empty()
        && !reader.settings.spatial_relations
    {
        return;
    }

    let [within, distance] = ["sfWithin", "metricDistance"]
        .map(|name| Term::Iri(format!("{GEOSPARQL_FUNCTIONS}{name}")));
    output.say_with_terms(&[
        Cell::Text("The functions of GeoSPARQL 1.1 work on literals in WKT and GeoJSON, such as"),
        Cell::Terms(&[within, distance]),
    ]);
}

impl Census {
    /// The counts of all facts, or those of the sample if that takes too long.
    async fn count(
        &self,
        reader: &Reader<'_>,
        sample: Option<Vec<Row>>,
    ) -> Result<Counts, Problem> {
        let counting = reader.select(reader.statement(&self.select(self.pattern))?.infer(false));
        let Some(sample) = sample else {
            return Ok(Counts { rows: counting.await?, is_sample: false });
        };

        let patience = COUNTING_TIME.min(reader.time_left() / 2);
        match reader.exchange.env().timeout(patience, counting).await {
            Ok(Err(problem)) if problem.is(Code::QueryTooLarge) => {
                Ok(Counts { rows: sample, is_sample: true })
            }
            Ok(counted) => Ok(Counts { rows: counted?, is_sample: false }),
            Err(_) => Ok(Counts { rows: sample, is_sample: true }),
        }
    }

    fn select(&self, pattern: &str) -> String {
        let order = format!("ORDER BY BOUND(?term) DESC(?count) ?term LIMIT {}", self.rows_max + 1);
        format!("SELECT ?term (COUNT(*) AS ?count) {{ {pattern} }} GROUP BY ?term {order}")
    }

    fn write(&self, counts: &Counts, output: &mut Output<'_>) {
        let mut title = self.title.to_owned();
        if counts.rows.len() > self.rows_max {
            title += &format!(" (truncated to the {} most used)", self.rows_max);
        }
        if counts.is_sample {
            title +=
                &format!(" (counted in the first {SAMPLED_FACTS} facts, so there may be others)");
        }
        if counts.rows.is_empty() {
            return output.say(format!("\n{title}: none"));
        }

        output.say(format!("\n{title}\n{}", self.columns));
        for row in counts.rows.iter().take(self.rows_max) {
            let term = if row[0].is_some() {
                Cell::Term(row[0].as_ref())
            } else {
                Cell::Text("the default graph")
            };
            output.row([term, Cell::Text(lexical(row[1].as_ref()))]);
        }
    }
}

/// The properties of some instances of a class.
async fn of_class(
    reader: &mut Reader<'_>,
    arguments: &Arguments,
    class: &str,
) -> Result<Finished, Problem> {
    let class = reader.resource("class", class)?;
    let text = format!(
        "SELECT ?property (COUNT(DISTINCT ?instance) AS ?instances) (SAMPLE(?short) AS ?example) {{
            {{ SELECT ?instance {{ ?instance a ?class }} LIMIT {SAMPLED_INSTANCES} }}
            ?instance ?property ?value
            BIND (IF(isLiteral(?value) && STRLEN(STR(?value)) > 100, CONCAT(SUBSTR(STR(?value), 1, 100), '…'), ?value) AS ?short)
        }} GROUP BY ?property ORDER BY DESC(?instances) ?property LIMIT {}",
        ROWS_MAX + 1
    );
    let rows = reader.select_first(reader.statement(&text)?.bind("class", class.clone())).await?;
    let labels = labels::read(
        reader,
        arguments,
        Vec::from_iter(rows.iter().flatten().flatten().chain([&class])),
    )
    .await?;

    let mut output = Output::new(reader.version, &reader.prefixes, &labels);
    let class = Cell::Term(Some(&class));
    // Every instance has a type, so the first count is that of the instances.
    match rows.first().map(|row| lexical(row[1].as_ref())) {
        None => output
            .say_with_terms(&[Cell::Text("No resource that you may read has the type"), class]),
        Some(count) => {
            let part = if count.parse() == Ok(SAMPLED_INSTANCES) { "the first" } else { "all" };
            output.say_with_terms(&[
                Cell::Text(&format!("\nProperties of {part} {count} instances of")),
                class,
            ]);
            output.say("property\tinstances\texample");
        }
    }
    for row in &rows {
        output.row(row.iter().map(|term| Cell::Term(term.as_ref())));
    }
    reader.exchange.record.rows(output.rows() as u64);
    Ok(output.finish(ADVICE))
}
