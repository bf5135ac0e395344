//! Writes facts of any graph as a stream, in any RDF syntax.

use super::format::Format;
use super::write::{Declare, Document, WriteError, text};
use beam_wire::term::{Term, TermError};
use beam_wire::{Fact, TermId};
use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;
use std::io::{self, Write};
use std::path::Path;

/// A syntax that facts are written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum QuadFormat {
    /// N-Quads: one fact per line
    #[value(name = "nq", alias = "nquads")]
    NQuads,
    /// TriG: grouped by graph and subject, with prefixes
    #[value(name = "trig")]
    TriG,
    /// N-Triples: one fact per line, without graphs
    #[value(name = "nt", alias = "ntriples")]
    NTriples,
    /// Turtle: grouped by subject, with prefixes, without graphs
    #[value(name = "ttl", alias = "turtle")]
    Turtle,
    /// RDF/XML: with prefixes, without graphs
    #[value(name = "rdf", aliases = ["rdfxml", "xml", "owl"])]
    RdfXml,
    /// JSON-LD: in the expanded form, one subject per line
    #[value(name = "jsonld", alias = "json-ld")]
    JsonLd,
}

impl QuadFormat {
    /// The format by the file's extension, before `.gz` or `.zst`.
    pub fn of_path(path: &Path) -> Option<QuadFormat> {
        Some(match Format::of_path(path)? {
            Format::NQuads => QuadFormat::NQuads,
            Format::TriG => QuadFormat::TriG,
            Format::NTriples => QuadFormat::NTriples,
            Format::Turtle => QuadFormat::Turtle,
            Format::RdfXml => QuadFormat::RdfXml,
            Format::JsonLd => QuadFormat::JsonLd,
        })
    }

    /// Whether IRIs are written with prefixes.
    pub fn has_prefixes(self) -> bool {
        matches!(self, QuadFormat::TriG | QuadFormat::Turtle | QuadFormat::RdfXml)
    }

    fn syntax(self) -> Format {
        match self {
            QuadFormat::NQuads => Format::NQuads,
            QuadFormat::TriG => Format::TriG,
            QuadFormat::NTriples => Format::NTriples,
            QuadFormat::Turtle => Format::Turtle,
            QuadFormat::RdfXml => Format::RdfXml,
            QuadFormat::JsonLd => Format::JsonLd,
        }
    }
}

/// Why facts can't be written.
#[derive(Debug, thiserror::Error)]
pub enum QuadsError {
    /// The output failed.
    #[error(transparent)]
    Output(#[from] io::Error),
    /// A fact is not valid RDF.
    #[error("a fact can't be written: {0}")]
    Term(#[from] TermError),
    /// The format has no graphs.
    #[error(
        "this format has no named graphs, but there are facts in graph {0}: choose one graph with \
         --graph or --default-graph, or a format with graphs, nq, trig or jsonld"
    )]
    NamedGraph(String),
    /// The format cannot express a term.
    #[error(
        "a fact about {subject} can't be written: {why}. Choose another format: nq and trig can \
         express every fact"
    )]
    Inexpressible {
        /// The subject of the fact, as N-Triples writes it.
        subject: String,
        /// What the format lacks.
        why: String,
    },
}

/// Writes facts, a batch at a time. Give it a buffered output: it writes in small pieces.
pub struct Quads<W: Write> {
    format: QuadFormat,
    one_graph: bool,
    document: Document<W>,
}

impl<W: Write> Quads<W> {
    /// Writes nothing yet. `one_graph`: all facts will be of one graph, whose name only N-Quads and
    /// TriG then write.
    pub fn new(format: QuadFormat, one_graph: bool, output: W) -> Quads<W> {
        Quads { format, one_graph, document: Document::new(format.syntax(), output) }
            .with_prefixes(BTreeMap::new())
    }

    /// Declares all of these names and namespaces, if the format has prefixes, and writes IRIs with
    /// them. They take precedence over the [common](super::prefixes::COMMON) ones, which are
    /// declared if the first facts use them.
    ///
    /// # Panics
    /// If a fact was written before.
    pub fn with_prefixes(mut self, prefixes: BTreeMap<String, String>) -> Quads<W> {
        self.document.set_prefixes(prefixes, Declare::All);
        self
    }

    /// Writes facts. `terms` has all of their terms; it is ignored for [`TermId::DEFAULT_GRAPH`].
    ///
    /// # Errors
    /// If the format has no graphs and a fact is in a named one, a fact is not valid RDF, the
    /// format cannot express it, or the output fails.
    ///
    /// # Panics
    /// If a term is missing.
    pub fn write(
        &mut self,
        mut facts: Vec<Fact>,
        terms: &HashMap<TermId, Term, impl BuildHasher>,
    ) -> Result<(), QuadsError> {
        if matches!(self.format, QuadFormat::TriG | QuadFormat::JsonLd) {
            // Facts of one graph and subject are written together.
            facts.sort_unstable_by_key(|fact| (fact.graph, *fact));
        }
        for Fact { subject, predicate, object, graph } in &facts {
            let graph = match self.format {
                _ if *graph == TermId::DEFAULT_GRAPH => None,
                QuadFormat::NQuads | QuadFormat::TriG => Some(&terms[graph]),
                _ if self.one_graph => None,
                QuadFormat::JsonLd => Some(&terms[graph]),
                _ => return Err(QuadsError::NamedGraph(text(&terms[graph])?)),
            };
            match self.document.write([subject, predicate, object].map(|id| &terms[id]), graph) {
                Ok(()) => {}
                Err(WriteError::Output(error)) => return Err(error.into()),
                Err(WriteError::Term(error)) => return Err(error.into()),
                Err(WriteError::Row(why)) => {
                    return Err(QuadsError::Inexpressible { subject: text(&terms[subject])?, why });
                }
            }
        }
        Ok(())
    }

    /// Writes the end, and returns the output.
    ///
    /// # Errors
    /// If the output fails.
    pub fn finish(self) -> Result<W, QuadsError> {
        Ok(self.document.finish()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::{Quad, read};
    use beam_wire::term::Direction;

    fn iri(text: &str) -> Term {
        Term::Iri(text.into())
    }

    /// Facts with every kind of term, and the text that is hardest to escape.
    fn quads(graphs: &[Option<Term>]) -> Vec<Quad> {
        let of = |lexical: &str, datatype: &str| Term::Literal {
            lexical: lexical.into(),
            datatype: datatype.into(),
        };
        let language = |direction| Term::LangLiteral {
            lexical: "نص".into(),
            language: "ar".into(),
            direction,
        };
        let xsd = "http://www.w3.org/2001/XMLSchema#";
        let triple =
            |inner| Term::Triple(Box::new([Term::Blank("x.y-z".into()), iri("http://a/p"), inner]));
        let objects = [
            iri("http://a/é#/x?y=(1)&z='2'"),
            iri("http://www.w3.org/1999/02/22-rdf-syntax-ns#type"),
            iri("urn:x:"),
            Term::Blank("0a".into()),
            Term::string("two\nlines\t\"quoted\" \\ \r\u{0}\u{7f}\u{fffe} 'end'"),
            Term::string(""),
            of("007", &format!("{xsd}integer")),
            of("1.", &format!("{xsd}decimal")),
            of("-.5e3", &format!("{xsd}double")),
            of("yes", &format!("{xsd}boolean")),
            of("x", "http://a/type"),
            language(None),
            language(Some(Direction::Rtl)),
            triple(triple(Term::string("deep"))),
        ];
        let facts = objects.iter().flat_map(|object| {
            [iri("http://a/s"), Term::Blank("b1".into())]
                .map(|subject| [subject, iri("http://a/p.q"), object.clone()])
        });
        facts
            .flat_map(|fact| {
                graphs.iter().map(move |graph| Quad { fact: fact.clone(), graph: graph.clone() })
            })
            .collect()
    }

    fn written(format: QuadFormat, one_graph: bool, quads: &[Quad]) -> Result<String, QuadsError> {
        let mut output = Quads::new(format, one_graph, Vec::new());
        for batch in quads.chunks(5) {
            let terms = batch.iter().flat_map(|quad| quad.fact.iter().chain(&quad.graph));
            let terms: HashMap<_, _> = terms.map(|term| (TermId::of(term), term.clone())).collect();
            let fact = |quad: &Quad| {
                let [subject, predicate, object] = quad.fact.each_ref().map(TermId::of);
                Fact {
                    subject,
                    predicate,
                    object,
                    graph: quad.graph.as_ref().map_or(TermId::DEFAULT_GRAPH, TermId::of),
                }
            };
            output.write(batch.iter().map(fact).collect(), &terms)?;
        }
        Ok(String::from_utf8(output.finish()?).expect("text"))
    }

    /// The labels of blank nodes without what was added when they were read.
    fn as_written(mut quad: Quad) -> Quad {
        fn restore(term: &mut Term) {
            match term {
                Term::Blank(label) => *label = label.split_off(16),
                Term::Triple(parts) => parts.iter_mut().for_each(restore),
                _ => {}
            }
        }
        quad.fact.iter_mut().chain(&mut quad.graph).for_each(restore);
        quad
    }

    #[test]
    fn what_is_written_is_read_as_the_same_facts() {
        let graphs = [None, Some(iri("http://a/g")), Some(Term::Blank("g".into()))];
        for (format, as_read, graphs) in [
            (QuadFormat::NQuads, Format::NQuads, &graphs[..]),
            (QuadFormat::TriG, Format::TriG, &graphs[..]),
            (QuadFormat::NTriples, Format::NTriples, &graphs[..1]),
            (QuadFormat::Turtle, Format::Turtle, &graphs[..1]),
        ] {
            let mut quads = quads(graphs);
            let text = written(format, false, &quads).unwrap();
            let back = read(io::Cursor::new(text.clone()), "export", as_read, 7).unwrap();
            let mut back: Vec<Quad> = back
                .map(|quad| as_written(quad.unwrap_or_else(|e| panic!("{e}\n{text}"))))
                .collect();
            back.sort_unstable();
            quads.sort_unstable();
            assert_eq!(back, quads, "{text}");
        }
    }

    #[test]
    fn formats_without_graphs_refuse_named_ones_unless_there_is_only_one() {
        let quads = quads(&[Some(iri("http://a/g"))]);
        for format in [QuadFormat::NTriples, QuadFormat::Turtle] {
            let error = written(format, false, &quads).unwrap_err().to_string();
            assert!(error.contains("<http://a/g>") && error.contains("--graph"), "{error}");
            assert!(!written(format, true, &quads).unwrap().contains("http://a/g>"));
        }
        assert!(written(QuadFormat::NQuads, true, &quads).unwrap().contains("<http://a/g> .\n"));
        assert_eq!(written(QuadFormat::TriG, false, &[]).unwrap(), "");
    }

    #[test]
    fn the_extension_names_the_format() {
        let of = |name: &str| QuadFormat::of_path(Path::new(name));
        assert_eq!(of("a/b.nq.gz"), Some(QuadFormat::NQuads));
        assert_eq!(of("b.TTL"), Some(QuadFormat::Turtle));
        assert_eq!(
            (of("b.owl"), of("b.jsonld.zst")),
            (Some(QuadFormat::RdfXml), Some(QuadFormat::JsonLd))
        );
        assert_eq!((of("b.csv"), of("b"), of("b.gz")), (None, None, None));
    }
}
