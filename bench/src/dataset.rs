//! The facts of a file as N-Triples, which every peer reads, multiplied if the file is too small,
//! or sampled.

use anyhow::Result;
use beam_rdf::read::{Format, Quad, open};
use beam_rdf::write::Triples;
use beam_wire::{Term, TermId};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{BufWriter, IntoInnerError, Write};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// One in this many facts is a sample.
const SAMPLED_ONE_IN: u64 = 16;

const STRING: &str = "http://www.w3.org/2001/XMLSchema#string";
/// A text of so many facts is a part of the vocabulary, such as the name of a category.
const VOCABULARY_FACTS_MIN: usize = 100;

/// Whether the copies of a file have the same texts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Texts {
    /// A join by a text then grows with the square of the copies.
    Shared,
    /// Each further copy puts its suffix before its strings, except those of the vocabulary. It has
    /// many more terms then.
    Own,
}

pub struct Dataset {
    pub facts: u64,
    /// The subjects and predicates of some facts.
    pub samples: Vec<[TermId; 2]>,
    name: &'static str,
    home: TempDir,
}

impl Dataset {
    /// The default graph of a file. In each further copy, the resources that are subjects have
    /// other names; vocabulary and literals are shared.
    pub fn write(file: &Path, copies: u32) -> Result<Dataset> {
        Dataset::write_only(file, copies, |_| true)
    }

    /// As [`Dataset::write`], compressed with gzip, which the peers read too.
    pub fn write_compressed(file: &Path, copies: u32) -> Result<Dataset> {
        let mut dataset = Dataset::named("facts.nt.gz")?;
        let compressed = GzEncoder::new(File::create(dataset.file())?, Compression::fast());
        dataset.fill(file, copies, |_| true, compressed)?.finish()?.sync_all()?;
        Ok(dataset)
    }

    /// As [`Dataset::write`], with the facts of some subjects.
    pub fn write_only(
        file: &Path,
        copies: u32,
        is_kept: impl Fn(&Term) -> bool,
    ) -> Result<Dataset> {
        let mut dataset = Dataset::named("facts.nt")?;
        dataset.fill(file, copies, is_kept, File::create(dataset.file())?)?.sync_all()?;
        Ok(dataset)
    }

    fn named(name: &'static str) -> Result<Dataset> {
        Ok(Dataset { facts: 0, samples: Vec::new(), name, home: tempfile::tempdir()? })
    }

    fn fill<W: Write>(
        &mut self,
        file: &Path,
        copies: u32,
        is_kept: impl Fn(&Term) -> bool,
        out: W,
    ) -> Result<W> {
        let mut triples = Triples::start(Format::NTriples, BufWriter::with_capacity(1 << 20, out));
        let suffixes = Vec::from_iter((1..copies).map(|copy| format!("-{copy}")));
        for_copies(file, &suffixes, Texts::Shared, is_kept, |fact| {
            // Each load gives blank nodes new names.
            if self.facts.is_multiple_of(SAMPLED_ONE_IN) && matches!(fact[0], Term::Iri(_)) {
                self.samples.push([&fact[0], &fact[1]].map(TermId::of));
            }
            self.facts += 1;
            Ok(triples.write(&[fact])?)
        })?;
        Ok(triples.finish()?.into_inner().map_err(IntoInnerError::into_error)?)
    }

    pub fn file(&self) -> PathBuf {
        self.home.path().join(self.name)
    }
}

/// Calls `each` with the facts of a file's default graph, and then with a copy of them for each
/// suffix of names.
pub fn for_copies(
    file: &Path,
    suffixes: &[String],
    texts: Texts,
    is_kept: impl Fn(&Term) -> bool,
    mut each: impl FnMut([Term; 3]) -> Result<()>,
) -> Result<()> {
    let mut subjects = HashSet::new();
    let mut facts_of_text = HashMap::<String, usize>::new();
    for suffix in [None].into_iter().chain(suffixes.iter().map(Some)) {
        for quad in open(file, None, 1)? {
            let Quad { mut fact, graph: None } = quad? else { continue };
            if !is_kept(&fact[0]) {
                continue;
            }
            if texts == Texts::Own
                && let Some(text) = text_of(&mut fact[2])
            {
                match suffix {
                    None => *facts_of_text.entry(text.clone()).or_default() += 1,
                    Some(_) if facts_of_text[text] >= VOCABULARY_FACTS_MIN => {}
                    Some(suffix) => *text = format!("{suffix} {text}"),
                }
            }
            match suffix {
                None if suffixes.is_empty() => {}
                None => _ = subjects.insert(fact[0].clone()),
                Some(suffix) => {
                    for term in fact.iter_mut().step_by(2).filter(|term| subjects.contains(term)) {
                        if let Term::Iri(name) | Term::Blank(name) = term {
                            *name += suffix;
                        }
                    }
                }
            }
            each(fact)?;
        }
    }
    Ok(())
}

fn text_of(term: &mut Term) -> Option<&mut String> {
    match term {
        Term::Literal { lexical, datatype } if datatype == STRING => Some(lexical),
        Term::LangLiteral { lexical, .. } => Some(lexical),
        _ => None,
    }
}
