//! What `beam history` and `beam revert` share: which transactions and facts are meant, and how a
//! change is printed.

use super::iri::{GraphUse, IriOption};
use anyhow::{Context, Result, bail};
use beam_client::{
    Client, DEFAULT_GRAPH, FactChange, LogIndex, Position, Subset, Term, UNION_GRAPH, Version, When,
};
use beam_client_core::{LoadId, LoadSpan};
use beam_rdf::prefixes::Prefixes;
use beam_rdf::readable::readable;
use std::str::FromStr;
use std::time::Duration;

/// Views may read all their facts, and a revert may write them: Ctrl-C ends the wait.
pub const TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// The transactions that a command is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transactions {
    /// One, or all from one to another.
    Range { first: When, last: When },
    /// The transactions of a load, without others between them.
    Load(LoadId),
}

impl FromStr for Transactions {
    type Err = String;

    fn from_str(text: &str) -> Result<Transactions, String> {
        if text.starts_with("load") {
            return text.parse().map(Transactions::Load);
        }
        let (first, last) = text.split_once("..").unwrap_or((text, text));
        match (first.parse(), last.parse()) {
            (Ok(first @ When::Index(..)), Ok(last @ (When::Index(..) | When::Latest))) => {
                Ok(Transactions::Range { first, last })
            }
            _ => Err("expected a version or a load that `beam history` lists, such as 1.4711, \
                      4711 or load-4711-9f3a61c2, or a range such as 4711..4720"
                .into()),
        }
    }
}

impl Transactions {
    pub fn load(self) -> Option<LoadId> {
        if let Transactions::Load(id) = self { Some(id) } else { None }
    }

    /// The version before the first one, and that of the last.
    pub async fn versions(self, client: &Client) -> Result<(Version, Version)> {
        let (first, last) = match self {
            Transactions::Range { first, last } => {
                (client.named_version(first).await?, client.named_version(last).await?)
            }
            Transactions::Load(id) => {
                let LoadSpan { after, until } = client.find_load(id).await?;
                return Ok((after, until));
            }
        };
        if first > last {
            bail!("version {first} is later than version {last}: name the earlier one first");
        }
        let before = first.index.0.checked_sub(1).context("no transaction has the index 0")?;
        Ok((Version { index: LogIndex(before), ..first }, last))
    }
}

/// Some facts of the database.
#[derive(clap::Args)]
pub struct Facts {
    /// Only the facts of one named graph
    #[arg(long, value_name = "IRI")]
    graph: Option<String>,
    /// Only the facts of the default graph
    #[arg(long, conflicts_with = "graph")]
    default_graph: bool,
    /// Only the facts with one subject
    #[arg(long, value_name = "IRI")]
    subject: Option<String>,
}

impl Facts {
    /// `positions` are those at which a graph of that name is looked for.
    pub async fn subset(
        &self,
        client: &Client,
        prefixes: &Prefixes,
        positions: &[Position],
    ) -> Result<Subset> {
        let graph = match self.graph.as_deref().or(self.default_graph.then_some(DEFAULT_GRAPH)) {
            Some(text) => {
                let graph = IriOption::parse_graph(text).context("--graph")?;
                Some(graph.graph(client, positions, GraphUse::History).await.context("--graph")?)
            }
            None => None,
        };
        if matches!(&graph, Some(Term::Iri(iri)) if iri == UNION_GRAPH) {
            bail!(
                "the union of graphs is not stored: leave out --graph for the changes of all \
                 graphs"
            );
        }
        let subject = self.subject.as_deref().map(|text| IriOption::parse(text)?.term(prefixes));
        Ok(Subset { graph, subject: subject.transpose().context("--subject")? })
    }
}

/// A change for people: its sign, its terms and its graph.
pub fn line(FactChange { inserted, fact, graph }: &FactChange, prefixes: &Prefixes) -> String {
    let [subject, predicate, object] = fact.each_ref().map(|term| readable(term, prefixes));
    let graph = graph
        .as_ref()
        .map(|graph| format!("  in {}", readable(graph, prefixes)))
        .unwrap_or_default();
    format!("{} {subject}  {predicate}  {object}{graph}", if *inserted { '+' } else { '-' })
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_client::Epoch;

    #[test]
    fn a_range_has_two_versions_and_no_time() {
        let (bare, full) =
            (When::Index(None, LogIndex(7)), When::Index(Some(Epoch(1)), LogIndex(9)));
        assert_eq!("7".parse(), Ok(Transactions::Range { first: bare, last: bare }));
        assert_eq!("7..1.9".parse(), Ok(Transactions::Range { first: bare, last: full }));
        assert_eq!(
            "1.9..latest".parse(),
            Ok(Transactions::Range { first: full, last: When::Latest })
        );
        for wrong in ["", "7..", "..7", "latest", "-10m", "7...9", "load-7", "2026-12-26T14:05Z"] {
            assert!(wrong.parse::<Transactions>().is_err(), "{wrong}");
        }
    }
}
