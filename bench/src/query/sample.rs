//! A part of a file in which queries still have results. Subjects that are drawn at random would
//! hardly join.

use crate::dataset::Dataset;
use anyhow::Result;
use beam_rdf::read::{Quad, open};
use beam_wire::{Term, TermId};
use std::collections::{HashMap, HashSet, VecDeque};
use std::path::Path;

/// A subject with more links would bring most of the file with it.
const LINKS_MAX: usize = 1000;

#[derive(Default)]
struct Node {
    /// The number of facts with this node as their subject.
    facts: usize,
    /// In both directions.
    links: Vec<TermId>,
}

/// This share of the facts, by snowball sampling: breadth first from the subjects of the strings
/// that `queries` quote.
pub fn sample(file: &Path, share: f64, queries: &str) -> Result<Dataset> {
    let quoted: HashSet<&str> = queries.split('"').collect();
    let (mut nodes, mut seeds) = (HashMap::<TermId, Node>::new(), Vec::new());
    for quad in open(file, None, 1)? {
        let Quad { fact: [subject, _, object], graph: None } = quad? else { continue };
        let [from, to] = [&subject, &object].map(TermId::of);
        nodes.entry(from).or_default().facts += 1;
        match object {
            Term::Literal { lexical, .. } | Term::LangLiteral { lexical, .. } => {
                seeds.extend(quoted.contains(&*lexical).then_some((to, from)));
            }
            _ => [(from, to), (to, from)]
                .into_iter()
                .for_each(|(a, b)| nodes.entry(a).or_default().links.push(b)),
        }
    }
    seeds.sort_unstable();
    let rare =
        seeds.chunk_by(|a, b| a.0 == b.0).filter(|subjects| subjects.len() <= LINKS_MAX).flatten();
    let mut queue: VecDeque<TermId> = rare.map(|(_, subject)| *subject).collect();
    let wanted = (share * nodes.values().map(|node| node.facts).sum::<usize>() as f64) as usize;
    let (mut kept, mut facts) = (HashSet::new(), 0);
    while facts < wanted
        && let Some(subject) = queue.pop_front()
    {
        let node = &nodes[&subject];
        if node.facts > 0 && node.links.len() <= LINKS_MAX && kept.insert(subject) {
            facts += node.facts;
            queue.extend(&node.links);
        }
    }
    anyhow::ensure!(
        facts >= wanted,
        "the strings in the queries lead to only {facts} facts: use --copies 1 or more"
    );
    Dataset::write_only(file, 1, |subject| kept.contains(&TermId::of(subject)))
}
