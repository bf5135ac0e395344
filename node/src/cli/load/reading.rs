//! The options that say how files are read. `beam load` and `beam serve` have the same ones.

use super::download::url_of;
use crate::cli::iri::{GraphUse, IriOption, iri_of};
use crate::cli::literals::LiteralsArg;
use crate::cli::odd_terms::OddTermsArg;
use crate::cli::plural::count;
use crate::load::list::{List, REPAIRED, SKIPPED};
use anyhow::{Context, Result};
use beam_client::{Client, DEFAULT_GRAPH};
use beam_rdf::convert::check_iri;
use beam_rdf::label::LabelEncoding;
use beam_rdf::read::{Encoding, Format, OddTerms, Options, Repairs};
use beam_wire::{Position, Term};
use std::path::{Path, PathBuf};

#[derive(clap::Args, Clone, Default)]
pub struct ReadArgs {
    /// The format, if neither the name nor the content shows it: nt, nq, ttl, trig, rdf or jsonld
    #[arg(long)]
    format: Option<String>,
    /// What relative IRIs are relative to; by default the URL of the file
    #[arg(long, value_name = "IRI")]
    base: Option<String>,
    /// The graph for facts that the file puts in none: an IRI or a prefixed name
    #[arg(long, value_name = "IRI")]
    graph: Option<String>,
    /// The encoding, if it is not UTF-8 and the file does not declare it, such as windows-1252
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Read the JSON-LD context at URL from FILE; Beam fetches no contexts. Repeat it for each context
    #[arg(long, value_name = "URL=FILE", value_parser = context)]
    context: Vec<(String, PathBuf)>,
    /// Read Turtle and TriG as RDF-star, where each << s p o >> of one triple is the same node
    #[arg(long)]
    rdf_star: bool,
    /// Skip what is invalid, and list it in a file
    #[arg(long)]
    skip_invalid: bool,
    /// The file for that list; by default a new beam-skipped.txt
    #[arg(long, value_name = "FILE", requires = "skip_invalid")]
    skipped: Option<PathBuf>,
    #[command(flatten)]
    odd_terms: OddTermsArg,
    #[command(flatten)]
    literals: LiteralsArg,
    /// Keep the labels of blank nodes, so that patches and exports name the same nodes
    #[arg(long, value_enum, value_name = "LABELS")]
    blank_nodes: Option<BlankNodes>,
    /// The former spelling of --blank-nodes keep
    #[arg(long, hide = true, conflicts_with = "blank_nodes")]
    keep_labels: bool,
}

/// Where the labels of blank nodes come from.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum BlankNodes {
    /// As the file has them, such as in an export of Beam
    Keep,
    /// As Apache Jena has them, for its N-Quads and N-Triples, such as a backup of Fuseki
    Jena,
}

/// A URL may have `=` in its query, and a file in its name. So the text is split where a file follows.
fn context(text: &str) -> Result<(String, PathBuf), String> {
    let example = "write URL=FILE, such as https://schema.org/=schema.jsonld";
    let (_, last) = text.rsplit_once('=').ok_or(example)?;
    let mut splits = text.match_indices('=').map(|(at, _)| (&text[..at], Path::new(&text[at + 1..])));
    let (url, file) = splits.find(|(_, file)| file.is_file()).ok_or_else(|| format!("there is no file {last:?}"))?;
    check_iri(url).map_err(|_| format!("{url:?} is not an absolute URL: {example}"))?;
    Ok((url.to_owned(), file.to_owned()))
}

/// How the files of one command are read, and the lists of what that has skipped and repaired. Clones share the lists.
#[derive(Clone)]
pub struct Reading {
    pub options: Options,
    /// None if nothing may be skipped.
    pub skipped: Option<List>,
    pub repaired: List,
}

impl ReadArgs {
    /// All that needs no database, so that a mistake is reported before the cluster is needed. `paths` are the arguments of the command.
    pub fn reading(&self, paths: &[PathBuf]) -> Result<Reading> {
        let star = self.format.as_deref().and_then(Format::of_star_name);
        let unknown = || format!("unknown format: use one of {}", Format::NAMES.join(", "));
        let format = self.format.as_ref().map(|name| Format::from_name(name).or(star).with_context(unknown));
        let encoding = self.encoding.as_ref().map(|name| {
            Encoding::from_name(name)
                .with_context(|| format!("unknown encoding {name:?}: try windows-1252 or utf-16le"))
        });
        self.iris()?;

        let repaired = List::new(self.odd_terms.list(), Path::new(REPAIRED));
        let list = repaired.clone();
        let mut options = Options {
            format: format.transpose()?,
            encoding: encoding.transpose()?,
            literals: self.literals.get(),
            odd_terms: self.odd_terms.get(),
            repairs: Repairs::new(move |repair| list.add(repair)),
            is_rdf_star: self.rdf_star || star.is_some(),
            keeps_labels: self.keep_labels || self.blank_nodes.is_some(),
            label_encoding: match self.blank_nodes {
                Some(BlankNodes::Jena) => LabelEncoding::Jena,
                Some(BlankNodes::Keep) | None => LabelEncoding::Plain,
            },
            ..Options::default()
        };
        options.contexts.copies = self.context.iter().cloned().collect();
        let directories = paths.iter().filter(|path| url_of(path).is_none() && path.is_dir());
        options.contexts.directories = directories.filter_map(|path| path.canonicalize().ok()).collect();
        let skipped = self.skip_invalid.then(|| List::new(self.skipped.clone(), Path::new(SKIPPED)));
        Ok(Reading { options, skipped, repaired })
    }

    /// The values of `--graph` and `--base`.
    pub fn iris(&self) -> Result<(Option<IriOption>, Option<IriOption>)> {
        let graph = self.graph.as_deref().map(IriOption::parse_graph).transpose().context("--graph")?;
        let base = self.base.as_deref().map(IriOption::parse).transpose().context("--base")?;
        Ok((graph, base))
    }

    /// Adds the graph and the base, which may have prefixes of the database.
    pub async fn read_iris(&self, client: &Client, usage: GraphUse, options: &mut Options) -> Result<()> {
        let (graph, base) = self.iris()?;
        if let Some(graph) = graph {
            let iri = graph.graph(client, &[Position::Latest], usage).await.and_then(iri_of).context("--graph")?;
            options.graph = (iri != DEFAULT_GRAPH).then_some(Term::Iri(iri));
        }
        if let Some(base) = base {
            let prefixes = base.prefixes(client, Position::Latest).await?;
            options.base = Some(base.term(&prefixes).and_then(iri_of).context("--base")?);
        }
        Ok(())
    }
}

impl Reading {
    /// The number of skipped parts and their list; none if nothing was skipped.
    pub fn finish_skipped(&self) -> Result<Option<(u64, PathBuf)>> {
        let finished = self.skipped.as_ref().map_or(Ok(None), List::finish);
        finished.context("the list of what was skipped is incomplete")
    }

    /// The same for repairs.
    pub fn finish_repaired(&self) -> Result<Option<(u64, PathBuf)>> {
        self.repaired.finish().context("the list of what was repaired is incomplete")
    }

    /// Completes the lists, and says where they are.
    pub fn name_lists(&self) -> Result<()> {
        if let Some((repaired, path)) = self.finish_repaired()? {
            eprintln!("repaired {}, listed in {}", count(repaired, "odd term"), path.display());
        }
        if let Some((skipped, path)) = self.finish_skipped()? {
            eprintln!("skipped {}, listed in {}", count(skipped, "invalid part"), path.display());
        }
        Ok(())
    }

    /// A gateway gets the terms as they are after any repair.
    pub fn odd_terms_of_result(&self) -> OddTerms {
        if self.options.odd_terms == OddTerms::Keep { OddTerms::Keep } else { OddTerms::Refuse }
    }
}
