//! What is left of the conversion of RDF-star ([`crate::star`]) once a parser has returned its
//! facts in their order.

use super::Quad;
use crate::star::{self, DEPTH_MAX, TEXT_BYTES_MAX};
use beam_wire::Term;
use beam_wire::command::Builder;
use foldhash::{HashMap, HashSet};
use xxhash_rust::xxh3::xxh3_128;

/// The links that are remembered. A later annotation of a forgotten triple repeats its link, which
/// does no harm.
const LINKS_MAX: usize = 1 << 16;

/// The warning for Turtle whose meaning depends on how it is read.
pub(super) const MAY_BE_STAR: &str = "each `<< … >>` of the same triple has got a reifier of its \
                                      own, as RDF 1.2 says. If the data is RDF-star, as from \
                                      Fuseki 4, RDF4J or GraphDB, revert the load, and repeat it \
                                      with the option rdf-star";

/// Turns the unnamed reifiers that the parser of Turtle makes for `<< … >>` and `{| … |}` into
/// those of quoted triples.
#[derive(Default)]
pub(super) struct Quotations {
    /// The triples by the labels of their reifiers.
    triples: HashMap<String, [Term; 3]>,
}

impl Quotations {
    /// Collects the quotations of one part. No other part has that part's unnamed nodes.
    pub fn of<'q>(quads: impl Iterator<Item = &'q Quad>) -> Quotations {
        let links = quads.filter_map(|quad| unnamed_link(&quad.fact));
        Quotations {
            triples: links.map(|(label, triple)| (label.to_owned(), triple.clone())).collect(),
        }
    }

    pub fn convert(&self, fact: &mut [Term; 3]) -> Result<(), String> {
        fact.iter_mut().try_for_each(|term| self.replace(term))
    }

    fn replace(&self, term: &mut Term) -> Result<(), String> {
        match term {
            Term::Triple(parts) => parts.iter_mut().try_for_each(|part| self.replace(part))?,
            Term::Blank(label) if self.triples.contains_key(label) => {
                if let Term::Triple(triple) = self.expanded(term, DEPTH_MAX, &mut 0)? {
                    *term = star::reifier(&triple)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// A copy of a term, with quoted triples in the places of reifiers. `bytes` counts what is
    /// copied.
    fn expanded(&self, term: &Term, depth: usize, bytes: &mut usize) -> Result<Term, String> {
        let triple = if let Term::Blank(label) = term { self.triples.get(label) } else { None };
        let Some([subject, predicate, object]) = triple else {
            *bytes += Builder::bytes_of_term(term);
            return if *bytes > TEXT_BYTES_MAX { Err(star::too_long()) } else { Ok(term.clone()) };
        };
        let depth = depth.checked_sub(1).ok_or_else(star::too_deep)?;
        let mut part = |part| self.expanded(part, depth, bytes);
        Ok(Term::Triple(Box::new([part(subject)?, part(predicate)?, part(object)?])))
    }
}

/// The label and the triple, if a fact links a node without a name in the text to a triple term.
fn unnamed_link(fact: &[Term; 3]) -> Option<(&str, &[Term; 3])> {
    match fact {
        [Term::Blank(label), predicate, Term::Triple(triple)] if label.starts_with('-') => {
            star::is_reifies(predicate).then_some((label, triple))
        }
        _ => None,
    }
}

/// Whether some facts give one triple several unnamed reifiers in one graph, where RDF-star would
/// mean only one.
pub(super) fn repeats_a_triple<'q>(quads: impl Iterator<Item = &'q Quad>) -> bool {
    let mut seen = HashSet::default();
    let mut triples = quads.filter_map(|quad| Some((unnamed_link(&quad.fact)?.1, &quad.graph)));
    triples.any(|triple| !seen.insert(triple))
}

/// The links that were returned, so that the number of facts counts each of them once.
#[derive(Default)]
pub(super) struct Links(HashSet<u128>);

impl Links {
    /// Notes a fact. Returns whether it is a link that was noted before.
    pub fn repeats(&mut self, quad: &Quad) -> bool {
        if !star::is_link(&quad.fact) {
            return false;
        }
        if self.0.len() == LINKS_MAX {
            self.0.clear();
        }
        !self.0.insert(xxh3_128(&beam_wire::codec::encode(&(&quad.fact, &quad.graph))))
    }
}
