use super::*;
use crate::read::Quad;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;

/// Whether two sets of facts are equal up to their labels.
pub(crate) fn are_equal(one: &[Quad], other: &[Quad]) -> bool {
    let [mut first, mut second] = [BlankFacts::default(), BlankFacts::default()];
    let ground = |blank: &mut BlankFacts, quads: &[Quad]| {
        BTreeSet::from_iter(
            quads.iter().filter(|quad| !blank.add(&quad.fact, quad.graph.as_ref())).cloned(),
        )
    };
    let has_same_ground = ground(&mut first, one) == ground(&mut second, other);
    assert!(!match_up(&mut first, &mut second).has_given_up);
    let is_whole = |blank: &BlankFacts, quads: &[Quad]| {
        quads
            .iter()
            .flat_map(|quad| quad.fact.iter().chain(&quad.graph))
            .filter_map(first_label)
            .all(|label| blank.is_matched(&label))
    };
    has_same_ground && is_whole(&first, one) && is_whole(&second, other)
}

fn graph(edges: &[(usize, usize)]) -> Vec<Quad> {
    let blank = |node: usize| Term::Blank(format!("n{node}"));
    edges
        .iter()
        .map(|(from, to)| Quad {
            fact: [blank(*from), Term::Iri("urn:p".into()), blank(*to)],
            graph: None,
        })
        .collect()
}

fn renamed(edges: &[(usize, usize)], names: &[usize]) -> Vec<(usize, usize)> {
    edges.iter().map(|(from, to)| (names[*from], names[*to])).collect()
}

fn shuffled(count: usize, random: &mut StdRng) -> Vec<usize> {
    let mut names = Vec::from_iter(0..count);
    names.shuffle(random);
    names
}

fn permutations(count: usize) -> Vec<Vec<usize>> {
    let Some(last) = count.checked_sub(1) else { return vec![Vec::new()] };
    let with_last = |shorter: Vec<usize>| {
        (0..count).map(move |at| [&shorter[..at], &[last], &shorter[at..]].concat())
    };
    permutations(last).into_iter().flat_map(with_last).collect()
}

/// Each node has two edges in and two out, or nearly so, which tells few nodes apart.
fn regular(count: usize, random: &mut StdRng) -> Vec<(usize, usize)> {
    [shuffled(count, random), shuffled(count, random)]
        .into_iter()
        .flat_map(|targets| targets.into_iter().enumerate())
        .collect()
}

#[test]
fn small_graphs_are_equal_exactly_if_some_renaming_makes_them_so() {
    let (mut random, mut equal) = (StdRng::seed_from_u64(1), 0);
    for _ in 0..1500 {
        let count = random.random_range(2..=5);
        let (one, other) = (regular(count, &mut random), regular(count, &mut random));
        let as_set = |edges: Vec<(usize, usize)>| BTreeSet::from_iter(edges);
        let expected = permutations(count)
            .iter()
            .any(|names| as_set(renamed(&one, names)) == as_set(other.clone()));
        assert_eq!(are_equal(&graph(&one), &graph(&other)), expected, "{one:?} {other:?}");
        equal += usize::from(expected);
    }
    assert!(equal > 100, "{equal}");
}

#[test]
fn a_regular_graph_equals_its_renaming_although_the_choice_of_nodes_matters() {
    let mut random = StdRng::seed_from_u64(2);
    for _ in 0..50 {
        let edges = regular(40, &mut random);
        assert!(
            are_equal(&graph(&edges), &graph(&renamed(&edges, &shuffled(40, &mut random)))),
            "{edges:?}"
        );
    }
}

#[test]
fn long_lists_and_wide_trees_are_matched() {
    const COUNT: usize = 30_000;
    let list = Vec::from_iter((1..COUNT).map(|node| (node - 1, node)));
    let tree = Vec::from_iter(
        (1..COUNT).map(|node| (if node < COUNT / 3 { 0 } else { node % (COUNT / 3) }, node)),
    );
    for edges in [list, tree] {
        let mut other = renamed(&edges, &shuffled(COUNT, &mut StdRng::seed_from_u64(3)));
        assert!(are_equal(&graph(&edges), &graph(&other)));
        other[COUNT / 2] = (other[COUNT / 2].1, other[COUNT / 2].0);
        assert!(!are_equal(&graph(&edges), &graph(&other)));
    }
}

#[test]
fn a_component_that_is_there_twice_needs_two_counterparts() {
    assert!(!are_equal(&graph(&[(0, 1)]), &graph(&[(2, 3), (4, 5)])));
    assert!(are_equal(&graph(&[(0, 1), (0, 1)]), &graph(&[(2, 3)])));
}
