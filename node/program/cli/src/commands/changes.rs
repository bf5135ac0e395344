//! `beam changes`: prints the change feed as RDF Patch, and says where to resume.

use crate::client::{At, Database, DatabaseCommand, Feed, Signals};
use crate::options::database::DatabaseConnection;
use crate::options::iri::IriOption;
use crate::output::changes::ChangeOutput;
use anyhow::{Context, Result, bail};
use beam_client::{After, DEFAULT_GRAPH, GraphSet, SETTINGS_GRAPH, Term, UNION_GRAPH};
use beam_rdf::prefixes::Prefixes;

#[derive(clap::Args)]
pub struct Args {
    /// Where to begin: start (all facts first), a place that this command has printed, a version
    /// such as 1.4711, or a time such as -10m
    #[arg(long, default_value = "latest", value_name = "PLACE", allow_hyphen_values = true)]
    after: String,
    /// Wait for further changes, until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// Only the changes of this graph, or of the default graph with `default`; may be repeated
    #[arg(long, value_name = "IRI")]
    graph: Vec<String>,
    #[command(flatten)]
    connection: DatabaseConnection,
}

impl DatabaseCommand for Args {
    type Prepared = (After, Vec<IriOption>);

    fn connection(&self) -> &DatabaseConnection {
        &self.connection
    }

    fn signals(&self) -> Signals {
        Signals::Handled
    }

    fn prepare(&self) -> Result<Self::Prepared> {
        let after = self.after.parse().map_err(anyhow::Error::msg).context("--after")?;
        let graphs: Result<_> =
            self.graph.iter().map(|text| IriOption::parse_graph(text)).collect();
        Ok((after, graphs.context("--graph")?))
    }

    async fn run(&self, (after, graphs): Self::Prepared, database: &dyn Database) -> Result<()> {
        let mut output = ChangeOutput::start(database.env(), database.closing())?;
        let printing = async {
            let prefixes = match graphs.iter().any(IriOption::is_prefixed) {
                true => database.prefixes(&At::recent()).await?,
                false => Prefixes::common(),
            };
            let graphs = graph_set(&graphs, &prefixes)?;
            let feed = Feed { after, after_text: self.after.clone(), graphs, follows: self.follow };
            database.changes(&feed, &mut output).await
        };
        let outcome = printing.await;
        output.finish(outcome).await
    }
}

/// Returns the set of the given graphs, or none if no graph is named.
fn graph_set(graphs: &[IriOption], prefixes: &Prefixes) -> Result<Option<GraphSet>> {
    let mut set = GraphSet::default();
    for graph in graphs {
        let Term::Iri(iri) = graph.term(prefixes).context("--graph")? else {
            bail!(
                "--graph takes an IRI: leave it out for the changes of all graphs, also of those \
                 with a blank node as name"
            );
        };
        match iri.as_str() {
            DEFAULT_GRAPH => set.default = true,
            UNION_GRAPH => bail!(
                "the union of graphs is not stored: leave out --graph for the changes of all \
                 graphs"
            ),
            SETTINGS_GRAPH => bail!(
                "the change feed does not have the settings in <{iri}>: see `beam config list`"
            ),
            _ => set.named.extend([iri]),
        }
    }
    Ok((!graphs.is_empty()).then_some(set))
}
