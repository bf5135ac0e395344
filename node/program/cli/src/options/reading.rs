//! The options that say how files are read. `beam load` and `beam serve` have the same ones.

use super::iri::{GraphUse, IriOption, iri_of};
use super::literals::LiteralsArg;
use super::odd_terms::OddTermsArg;
use crate::client::{At, Database};
use crate::output::logging::note;
use anyhow::{Context, Result, bail};
use beam_client::{DEFAULT_GRAPH, Term};
use beam_load::Reading;
use beam_load::files::{Files, find};
use beam_load::list::{List, REPAIRED, SKIPPED};
use beam_rdf::convert::check_iri;
use beam_rdf::label::LabelEncoding;
use beam_rdf::prefixes::Prefixes;
use beam_rdf::read::{Encoding, Format, Options, Repairs};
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
    pub graph: Option<String>,
    /// The encoding, if it is not UTF-8 and the file does not declare it, such as windows-1252
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Read the JSON-LD context at URL from FILE; Beam fetches no contexts. Repeat it for each
    /// context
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
    /// Where the labels of blank nodes come from; by default from the bytes of each file, so that
    /// a repeated load adds nothing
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
    /// New ones, so that each load makes other nodes
    New,
}

/// A URL may have `=` in its query, and a file in its name. So the text is split where a file
/// follows.
fn context(text: &str) -> Result<(String, PathBuf), String> {
    let example = "write URL=FILE, such as https://schema.org/=schema.jsonld";
    let (_, last) = text.rsplit_once('=').ok_or(example)?;
    let mut splits =
        text.match_indices('=').map(|(at, _)| (&text[..at], Path::new(&text[at + 1..])));
    let (url, file) = splits
        .find(|(_, file)| file.is_file())
        .ok_or_else(|| format!("there is no file {last:?}"))?;
    check_iri(url).map_err(|_| format!("{url:?} is not an absolute URL: {example}"))?;
    Ok((url.to_owned(), file.to_owned()))
}

impl ReadArgs {
    /// All that needs no database, so that a mistake is reported before the cluster is needed.
    /// `paths` are the arguments of the command.
    pub fn reading(&self, paths: &[PathBuf]) -> Result<Reading> {
        let star = self.format.as_deref().and_then(Format::of_star_name);
        let unknown = || format!("unknown format: use one of {}", Format::NAMES.join(", "));
        let format =
            self.format.as_ref().map(|name| Format::from_name(name).or(star).with_context(unknown));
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
            keeps_labels: self.keep_labels
                || matches!(self.blank_nodes, Some(BlankNodes::Keep | BlankNodes::Jena)),
            label_encoding: match self.blank_nodes {
                Some(BlankNodes::Jena) => LabelEncoding::Jena,
                Some(BlankNodes::Keep | BlankNodes::New) | None => LabelEncoding::Plain,
            },
            ..Options::default()
        };
        options.contexts.copies = self.context.iter().cloned().collect();
        let directories = paths.iter().filter(|path| url_of(path).is_none() && path.is_dir());
        options.contexts.directories =
            directories.filter_map(|path| path.canonicalize().ok()).collect();
        let skipped =
            self.skip_invalid.then(|| List::new(self.skipped.clone(), Path::new(SKIPPED)));
        let has_new_nodes = self.blank_nodes == Some(BlankNodes::New);
        Ok(Reading { options, skipped, has_new_nodes, repaired })
    }

    /// The values of `--graph` and `--base`.
    fn iris(&self) -> Result<(Option<IriOption>, Option<IriOption>)> {
        let graph =
            self.graph.as_deref().map(IriOption::parse_graph).transpose().context("--graph")?;
        let base = self.base.as_deref().map(IriOption::parse).transpose().context("--base")?;
        Ok((graph, base))
    }

    /// Adds the graph and the base, which may have prefixes of the database.
    pub async fn read_iris(
        &self,
        database: &dyn Database,
        usage: GraphUse,
        options: &mut Options,
    ) -> Result<()> {
        let (graph, base) = self.iris()?;
        let prefixes = match graph.iter().chain(&base).any(IriOption::is_prefixed) {
            true => database
                .prefixes(&At::latest())
                .await
                .context("cannot read the prefixes of the database")?,
            false => Prefixes::common(),
        };

        if let Some(graph) = graph {
            let exists = async |iri: &str| database.has_graph(iri).await;
            let iri = graph
                .graph_by(&prefixes, usage, exists)
                .await
                .and_then(iri_of)
                .context("--graph")?;
            options.graph = (iri != DEFAULT_GRAPH).then_some(Term::Iri(iri));
        }
        options.base =
            base.map(|base| base.term(&prefixes).and_then(iri_of)).transpose().context("--base")?;
        Ok(())
    }
}

/// The URL that an argument is, if it is no path.
pub fn url_of(path: &Path) -> Option<&str> {
    let is_web =
        |scheme: &str| ["http", "https"].iter().any(|own| own.eq_ignore_ascii_case(scheme));
    path.to_str().filter(|text| text.split_once("://").is_some_and(|(scheme, _)| is_web(scheme)))
}

/// The files that some paths stand for. Fails if one is missing, or its format is unknown.
pub fn find_files(paths: &[PathBuf], options: &Options) -> Result<Files> {
    let files = find(paths, options)?;
    if let Some(directory) = files.empty_directories.first() {
        name_others(&files.others);
        bail!(
            "there is no RDF file in {}: names end in {}, .n3 or .zip",
            directory.display(),
            Format::NAMES.map(|name| format!(".{name}")).join(", ")
        );
    }
    Ok(files)
}

/// Names files in directories that are no RDF.
pub fn name_others(others: &[PathBuf]) {
    const NAMED: usize = 10;
    for path in others.iter().take(NAMED) {
        note(format_args!("{}: not loaded, it is no RDF file", path.display()));
    }
    if others.len() > NAMED {
        eprintln!("and {} other files are not loaded", others.len() - NAMED);
    }
}
