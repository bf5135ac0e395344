//! The tool `describe`: the facts around one resource, in all graphs.

use super::labels;
use super::output::{Cell, Finished, Output, ROWS_MAX};
use super::reader::{Reader, parts, take_part};
use super::tools::{AT, Argument, Arguments, Kind, LANGUAGE, Operation, Tool};
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use beam_client::Row;
use beam_wire::Term;
use std::collections::BTreeSet;

pub const TOOL: Tool = Tool {
    name: "describe",
    title: "Show the facts about a resource",
    description: "Returns the properties of one resource, and the resources that refer to it, \
                  with labels and graphs. Of a property with many values, it shows some.",
    arguments: &[
        Argument {
            name: "resource",
            kind: Kind::RequiredText,
            description: "An IRI, a prefixed name, or a blank node (_:label) of an earlier result.",
        },
        LANGUAGE,
        AT,
    ],
    operation: Operation::Query,
    run: |exchange, arguments| Box::pin(run(exchange, arguments)),
};

/// The facts that are read in each direction, from which the rows are chosen.
const FACTS_MAX: usize = 2000;

/// The rows that are kept for each later table, however many facts the earlier ones have.
const KEPT_ROWS: usize = 40;

const ADVICE: &str = "Use `query` for the rest.";

/// One table of the result.
struct Table {
    title: &'static str,
    columns: &'static [&'static str],
    /// The variables for the columns are `?a`, `?b` and `?c`.
    pattern: &'static str,
    facts_max: usize,
}

/// The facts that have the resource at each of their places.
const AROUND: [Table; 3] = [
    Table {
        title: "Properties",
        columns: &["property", "value"],
        pattern: "?resource ?a ?b",
        facts_max: FACTS_MAX,
    },
    Table {
        title: "Referenced by",
        columns: &["property", "subject"],
        pattern: "?b ?a ?resource",
        facts_max: FACTS_MAX,
    },
    Table {
        title: "Used as a property",
        columns: &["subject", "value"],
        pattern: "?a ?resource ?b",
        facts_max: 5,
    },
];

/// A blank node often holds the parts of one value, such as those of an address.
const NESTED: Table = Table {
    title: "Properties of its blank nodes",
    columns: &["node", "property", "value"],
    pattern: "?a ?b ?c",
    facts_max: FACTS_MAX,
};

/// The facts of a table. A row has a term for each column, and then the graph.
struct Section {
    table: &'static Table,
    rows: Vec<Row>,
    /// The number of facts that were read. One more than [`Table::facts_max`] says that there are
    /// more.
    found: usize,
}

async fn run(exchange: &Exchange<'_>, arguments: &Arguments) -> Result<Finished, Problem> {
    let mut reader = Reader::open(exchange).await?;
    let resource = reader.resource("resource", arguments.text("resource").unwrap_or_default())?;
    let text = format!(
        "SELECT ?a ?b ?graph ?part {{ {} }}",
        parts(AROUND.iter().map(|table| table.select("?a ?b", "")))
    );
    let statement =
        reader.statement(&text)?.union_default_graph(false).bind("resource", resource.clone());
    let mut rows = reader.select_first(statement).await?;
    let [properties, references, uses] =
        [0, 1, 2].map(|part| Section::new(&AROUND[part], take_part(&mut rows, part)));
    let nested = Section::new(&NESTED, nested_facts(&reader, &properties.rows).await?);

    let mut sections = [properties, nested, references, uses];
    let mut room = ROWS_MAX;
    for place in 0..sections.len() {
        let kept =
            sections[place + 1..].iter().map(|later| later.found.min(KEPT_ROWS)).sum::<usize>();
        let section = &mut sections[place];
        section.choose(section.table.facts_max.min(room - kept), labels::language(arguments));
        room -= section.rows.len();
    }

    let terms = sections.iter().flat_map(|section| &section.rows).flatten().flatten();
    let labels = labels::read(&reader, arguments, Vec::from_iter(terms)).await?;
    let mut output = Output::new(reader.version, &reader.prefixes, &labels);
    output.say_with_terms(&[Cell::Text("\nResource:"), Cell::Term(Some(&resource))]);
    sections.iter().for_each(|section| section.write(&mut output));
    if sections.iter().all(|section| section.found == 0) {
        output.say(
            "No fact that you may read has this resource. `search` finds resources by their \
             labels.",
        );
    }
    exchange.record.rows(output.rows() as u64);
    Ok(output.finish(ADVICE))
}

/// The facts of the blank nodes among the values of some properties.
async fn nested_facts(reader: &Reader<'_>, properties: &[Row]) -> Result<Vec<Row>, Problem> {
    // A stored label has only letters, digits, `_`, `-` and `.`.
    let labels = BTreeSet::from_iter(properties.iter().filter_map(|row| match &row[1] {
        Some(Term::Blank(label)) => Some(format!("'{label}' ")),
        _ => None,
    }));
    if labels.is_empty() {
        return Ok(Vec::new());
    }

    let labels = String::from_iter(labels);
    let nodes =
        format!("VALUES ?label {{ {labels}}} BIND (<urn:beam:function:blank-node>(?label) AS ?a)");
    reader
        .select(reader.statement(&NESTED.select("?a ?b ?c", &nodes))?.union_default_graph(false))
        .await
}

impl Table {
    /// The query for its facts in the default graph and in all named graphs. `given` binds
    /// variables of the pattern.
    fn select(&self, variables: &str, given: &str) -> String {
        let Table { pattern, facts_max, .. } = self;
        let facts = format!("{{ {pattern} }} UNION {{ GRAPH ?graph {{ {pattern} }} }}");
        format!("SELECT {variables} ?graph {{ {given} {facts} }} LIMIT {}", facts_max + 1)
    }
}

impl Section {
    fn new(table: &'static Table, rows: Vec<Row>) -> Section {
        Section { table, found: rows.len(), rows }
    }

    /// Keeps so many rows. The terms of the first column take turns, so that a property with many
    /// values hides no other.
    fn choose(&mut self, rows_max: usize, language: &str) {
        let is_foreign = |row: &Row| match &row[1] {
            Some(Term::LangLiteral { language: own, .. }) => {
                own.split('-').next() != language.split('-').next()
            }
            _ => false,
        };
        self.rows.sort_by(|a, b| (&a[0], is_foreign(a), a).cmp(&(&b[0], is_foreign(b), b)));

        let turns = Vec::from_iter(
            self.rows.chunk_by(|a, b| a[0] == b[0]).flat_map(|values| 0..values.len()),
        );
        let mut chosen = Vec::from_iter(turns.into_iter().zip(std::mem::take(&mut self.rows)));
        chosen.sort_by_key(|(turn, _)| *turn);
        self.rows.extend(chosen.into_iter().take(rows_max).map(|(_, row)| row));
        self.rows.sort_by(|a, b| a[0].cmp(&b[0]));
    }

    fn write(&self, output: &mut Output<'_>) {
        let Table { title, columns, facts_max, .. } = self.table;
        let shown = self.rows.len();
        let extent = match self.found {
            0 => return,
            found if found > *facts_max => {
                format!(" (truncated to {shown} of more than {facts_max} facts. {ADVICE})")
            }
            found if found > shown => format!(" (truncated to {shown} of {found} facts. {ADVICE})"),
            _ => String::new(),
        };

        let has_graphs = self.rows.iter().any(|row| row[columns.len()].is_some());
        output.say(format!(
            "\n{title}{extent}\n{}{}",
            columns.join("\t"),
            if has_graphs { "\tgraph" } else { "" }
        ));
        for row in &self.rows {
            let cells = &row[..columns.len() + usize::from(has_graphs)];
            output.row(cells.iter().map(|term| Cell::Term(term.as_ref())));
        }
    }
}
