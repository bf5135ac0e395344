//! The facts of a file as N-Triples, which every peer reads, multiplied if the file is too small, or sampled.

use anyhow::Result;
use beam_rdf::read::{Format, Quad, open};
use beam_rdf::write::Triples;
use beam_wire::{Term, TermId};
use std::collections::HashSet;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// One in this many facts is a sample.
const SAMPLED_ONE_IN: u64 = 16;

pub struct Dataset {
    pub facts: u64,
    /// The subjects and predicates of some facts.
    pub samples: Vec<[TermId; 2]>,
    home: TempDir,
}

impl Dataset {
    /// The default graph of a file. In each further copy, the resources that are subjects have other names; vocabulary and
    /// literals are shared.
    pub fn write(file: &Path, copies: u32) -> Result<Dataset> {
        Dataset::write_only(file, copies, |_| true)
    }

    /// As [`Dataset::write`], with the facts of some subjects.
    pub fn write_only(file: &Path, copies: u32, is_kept: impl Fn(&Term) -> bool) -> Result<Dataset> {
        let mut dataset = Dataset { facts: 0, samples: Vec::new(), home: tempfile::tempdir()? };
        let mut triples = Triples::start(Format::NTriples, BufWriter::new(std::fs::File::create(dataset.file())?));
        let mut subjects = HashSet::new();
        for copy in 0..copies {
            for quad in open(file, None, 1)? {
                let Quad { mut fact, graph: None } = quad? else { continue };
                if !is_kept(&fact[0]) {
                    continue;
                }
                if copy == 0 && copies > 1 {
                    subjects.insert(fact[0].clone());
                }
                for term in fact.iter_mut().step_by(2).filter(|term| copy > 0 && subjects.contains(term)) {
                    if let Term::Iri(name) | Term::Blank(name) = term {
                        *name += &format!("-{copy}");
                    }
                }
                // Each load gives blank nodes new names.
                if dataset.facts.is_multiple_of(SAMPLED_ONE_IN) && matches!(fact[0], Term::Iri(_)) {
                    dataset.samples.push([&fact[0], &fact[1]].map(TermId::of));
                }
                dataset.facts += 1;
                triples.write(&[fact])?;
            }
        }
        let mut written = triples.finish()?;
        written.flush()?;
        written.get_ref().sync_all()?;
        Ok(dataset)
    }

    pub fn file(&self) -> PathBuf {
        self.home.path().join("facts.nt")
    }
}
