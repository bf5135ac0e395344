//! The facts and queries of the benchmarks that compare clusters with each other.

use super::broad::population::Population;
use super::broad::template::Template;
use super::broad::write_facts;
use super::read_queries;
use crate::copies::Copies;
use crate::dataset::Texts;
use anyhow::{Result, ensure};
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct Workload {
    /// RDF: .nt .nq .ttl .trig .rdf, also .gz and .zst. Without it, the facts and queries are those
    /// of `broad`
    #[arg(requires = "queries")]
    file: Option<PathBuf>,
    /// A directory of .rq files
    queries: Option<PathBuf>,
    /// The size to measure, in copies of the file's default graph. Each copy has its own names and
    /// texts
    #[arg(
        long,
        default_value_t = 1,
        requires = "file",
        value_parser = clap::value_parser!(u32).range(1..)
    )]
    copies: u32,
    /// The size of the generated facts
    #[arg(long, value_name = "MILLIONS", default_value_t = 2.0, conflicts_with = "file")]
    facts: f64,
    /// The seed of the generated facts and constants
    #[arg(long, default_value_t = 1, conflicts_with = "file")]
    seed: u64,
    /// A figure is the median of this many runs
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..))]
    turns: u16,
    /// Run the nodes with this `beam`, to compare releases
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// A query with its text in each turn. The first turn only warms the caches.
pub struct Case {
    pub name: String,
    pub texts: Vec<String>,
}

impl Workload {
    /// The file of facts and the queries. Generated facts are written to a directory.
    pub fn prepare(&self, directory: &Path) -> Result<(PathBuf, Vec<Case>)> {
        ensure!(self.facts.is_finite() && self.facts > 0.0, "--facts takes a number above 0");
        let turns = usize::from(self.turns) + 1;
        if let (Some(file), Some(queries)) = (&self.file, &self.queries) {
            let queries = read_queries(queries)?.into_iter();
            let cases =
                queries.map(|query| Case { name: query.name, texts: vec![query.text; turns] });
            let file = if self.copies > 1 {
                write_copies(file, self.copies, directory)?
            } else {
                file.clone()
            };
            return Ok((file, cases.collect()));
        }

        let population = Population { millions: self.facts, seed: self.seed };
        let mut cases = Vec::new();
        for template in Template::all().filter(|template| !template.is_update()) {
            let texts = (0..turns)
                .map(|turn| Ok(template.draw(population, turn)?.text))
                .collect::<Result<_>>()?;
            cases.push(Case { name: template.name, texts });
        }
        Ok((write_facts(directory, population)?, cases))
    }

    /// The program of the nodes.
    pub fn program(&self) -> Result<PathBuf> {
        Ok(self.program.clone().map_or_else(std::env::current_exe, Ok)?)
    }
}

fn write_copies(file: &Path, copies: u32, directory: &Path) -> Result<PathBuf> {
    let written = directory.join("copies.nt.zst");
    zstd::stream::copy_encode(
        Copies::of(file, copies, Texts::Own)?.0,
        std::fs::File::create(&written)?,
        1,
    )?;
    Ok(written)
}
