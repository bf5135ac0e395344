//! Reads the value of every option that takes an IRI.
//!
//! `ex:people` is both a prefixed name and a whole IRI. It is expanded if the prefix is known. But
//! a database may have a graph with the unexpanded name, so for a graph it also matters which of
//! the two exists.

use super::sparql::known_prefixes;
use anyhow::{Context, Result, anyhow, bail, ensure};
use beam_client::{Client, DEFAULT_GRAPH, Position, Statement, Subset, Term};
use beam_rdf::history::parse_node;
use beam_rdf::prefixes::Prefixes;
use beam_rdf::prefixes::SCHEMES;
use beam_wire::settings::check_prefix_name;

/// The value of an option, as far as it can be read without a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IriOption {
    /// An IRI in angle brackets, a URL, a URN, or the label of a blank node.
    Whole(Term),
    /// A prefixed name, or an IRI that looks like one.
    Prefixed { prefix: String, local: String },
}

/// What a command does with a graph.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum GraphUse {
    Ordinary,
    /// The command deletes the facts of the graph, so it must not choose between two.
    Replace,
    /// The command reads the past of the graph, so a graph that was dropped exists, too.
    History,
}

impl IriOption {
    pub fn parse(text: &str) -> Result<IriOption> {
        let is_prefixed = |(prefix, local): &(&str, &str)| {
            check_prefix_name(prefix).is_ok()
                && !prefix.eq_ignore_ascii_case("urn")
                && !local.starts_with("//")
        };
        match text.split_once(':').filter(is_prefixed) {
            Some((prefix, local)) => {
                // As in SPARQL, a backslash may stand before punctuation.
                let local = local.replace('\\', "");
                let fits_any_namespace = parse_node(&format!("urn:{local}")).is_ok();
                ensure!(
                    fits_any_namespace,
                    "invalid IRI {text:?}: it must have no spaces, nor any of <>\"{{}}|^`"
                );
                Ok(IriOption::Prefixed { prefix: prefix.into(), local })
            }
            None => parse_node(text).map(IriOption::Whole).map_err(|why| anyhow!(why)),
        }
    }

    /// The name of a graph may also be `default`.
    pub fn parse_graph(text: &str) -> Result<IriOption> {
        IriOption::parse(if text == "default" { DEFAULT_GRAPH } else { text })
    }

    /// Whether its meaning depends on the database.
    pub fn is_prefixed(&self) -> bool {
        matches!(self, IriOption::Prefixed { .. })
    }

    /// The term if no prefix is expanded.
    pub fn as_written(&self) -> Result<Term> {
        match self {
            IriOption::Whole(term) => Ok(term.clone()),
            IriOption::Prefixed { prefix, local } => parse_node(&format!("{prefix}:{local}"))
                .map_err(|why| {
                    anyhow!("{prefix}:{local} has no known prefix, and is no IRI either: {why}")
                }),
        }
    }

    /// Fails if it seems to have a prefix that is not known.
    pub fn check_prefix(&self, prefixes: &Prefixes) -> Result<()> {
        let IriOption::Prefixed { prefix, local } = self else { return Ok(()) };
        ensure!(
            prefixes.contains(prefix) || SCHEMES.contains(&prefix.as_str()),
            "{prefix}:{local} has no known prefix: add it with `beam config set prefix.{prefix} \
             IRI{}`, or write the whole IRI in angle brackets",
            super::database::option_in_hints()
        );
        Ok(())
    }

    /// The term that it stands for.
    pub fn term(&self, prefixes: &Prefixes) -> Result<Term> {
        let IriOption::Prefixed { prefix, local } = self else { return self.as_written() };
        self.check_prefix(prefixes)?;
        match prefixes.iter().find(|(name, _)| name == prefix) {
            Some((_, namespace)) => {
                parse_node(&format!("{namespace}{local}")).map_err(|why| anyhow!(why))
            }
            None => self.as_written(),
        }
    }

    /// The prefixes with which to read it. The database is asked only if they matter.
    pub async fn prefixes(&self, client: &Client, position: Position) -> Result<Prefixes> {
        if !self.is_prefixed() {
            return Ok(Prefixes::common());
        }
        // A command for a past or a recent version also works while the log has no quorum.
        let position = if position == Position::Latest { position } else { Position::Recent };
        known_prefixes(client, position).await.context("cannot read the prefixes of the database")
    }

    /// The graph that it stands for in a running database. A graph exists if it has facts at one of
    /// the positions.
    pub async fn graph(
        &self,
        client: &Client,
        positions: &[Position],
        usage: GraphUse,
    ) -> Result<Term> {
        let exists = async |iri: &str| {
            for position in positions {
                if client.query_statement(&Statement::graph_exists(iri), *position).await?.boolean()
                    == Some(true)
                {
                    return Ok(true);
                }
            }
            if usage != GraphUse::History {
                return Ok(false);
            }
            let subset = Subset { graph: Some(Term::Iri(iri.into())), subject: None };
            Ok(!client.history(None, positions[0], &subset, 1).await?.transactions.is_empty())
        };
        self.graph_by(&self.prefixes(client, positions[0]).await?, usage, exists).await
    }

    /// The same with any prefixes, and any way to learn whether a graph exists.
    pub async fn graph_by(
        &self,
        prefixes: &Prefixes,
        usage: GraphUse,
        exists: impl AsyncFn(&str) -> Result<bool>,
    ) -> Result<Term> {
        let term = self.term(prefixes);
        let written = match self.as_written() {
            Ok(written) if term.as_ref().ok() != Some(&written) => iri_of(written)?,
            _ => return term,
        };
        if !exists(&written).await? {
            return term;
        }
        if let Ok(Term::Iri(expanded)) = term
            && (usage == GraphUse::Replace || exists(&expanded).await?)
        {
            bail!(
                "there are two graphs that {written} can mean: write '<{expanded}>' or \
                 '<{written}>'"
            );
        }
        Ok(Term::Iri(written))
    }
}

/// The IRI of a term, for an option that takes no blank node.
pub fn iri_of(term: Term) -> Result<String> {
    let Term::Iri(iri) = term else { bail!("a blank node cannot be used here: give an IRI") };
    Ok(iri)
}
