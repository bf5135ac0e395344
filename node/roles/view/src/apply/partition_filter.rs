//! Reduces a judged transaction to what one view needs of it, while it is still in the processor's
//! cache.
//!
//! A view of one partition among many drops most facts and terms here, so they take no memory and
//! no time in the rest of its run.

use crate::verdicts::WrittenFacts;
use beam_store::HeldRanges;
use beam_wire::Space;
use beam_wire::command::FactRef;

/// What a view has to do with a term of a transaction.
#[derive(Clone, Copy)]
struct Concern {
    holds_as_subject: bool,
    holds_as_object: bool,
    /// Whether it must pin the term in such a place, and no fact that is kept has shown that yet.
    pins_as_node: bool,
    pins_as_predicate_or_graph: bool,
}

/// Keeps the facts that the view holds, one insert for each term that it must pin, and the terms of
/// these.
pub(super) fn keep_held(written: &mut WrittenFacts, held: &HeldRanges) {
    if held.has_all_facts() {
        return;
    }
    let concern = |point| Concern {
        holds_as_subject: held.contains(Space::Subject, point),
        holds_as_object: held.contains(Space::Object, point),
        pins_as_node: held.contains(Space::Term, point) && held.must_pin(point, false),
        pins_as_predicate_or_graph: held.contains(Space::Term, point) && held.must_pin(point, true),
    };
    let mut concerns = Vec::from_iter(written.points.iter().copied().map(concern));

    written.deletes.retain(|fact| is_held(fact, &concerns));
    written.inserts.retain(|fact| takes_pin(fact, &mut concerns) || is_held(fact, &concerns));
    drop_unused_terms(written);
}

fn is_held(fact: &FactRef, concerns: &[Concern]) -> bool {
    concerns[fact.subject as usize].holds_as_subject
        | concerns[fact.object as usize].holds_as_object
}

/// Whether an insert is the first to show that one of its terms must be pinned.
fn takes_pin(fact: &FactRef, concerns: &mut [Concern]) -> bool {
    let mut is_first = false;
    for node in [fact.subject, fact.object] {
        is_first |= std::mem::take(&mut concerns[node as usize].pins_as_node);
    }
    for other in fact.graph.into_iter().chain([fact.predicate]) {
        is_first |= std::mem::take(&mut concerns[other as usize].pins_as_predicate_or_graph);
    }
    is_first
}

fn drop_unused_terms(WrittenFacts { terms, ids, points, deletes, inserts }: &mut WrittenFacts) {
    let mut is_used = vec![false; ids.len()];
    for fact in deletes.iter_mut().chain(inserts.iter_mut()) {
        for_each_term(fact, |term| is_used[*term as usize] = true);
    }
    let positions = is_used
        .iter()
        .scan(0, |next, is_used| Some(std::mem::replace(next, *next + u32::from(*is_used))));
    let positions = Vec::from_iter(positions);
    for fact in deletes.iter_mut().chain(inserts.iter_mut()) {
        for_each_term(fact, |term| *term = positions[*term as usize]);
    }

    keep_used(terms, &is_used);
    keep_used(ids, &is_used);
    keep_used(points, &is_used);
    // A vector that shrinks may keep its memory, and a copy has only what it needs.
    *deletes = deletes.clone();
    *inserts = inserts.clone();
}

fn for_each_term(
    FactRef { subject, predicate, object, graph }: &mut FactRef,
    each: impl FnMut(&mut u32),
) {
    [subject, predicate, object].into_iter().chain(graph).for_each(each);
}

fn keep_used<T>(values: &mut Vec<T>, is_used: &[bool]) {
    let mut kept = Vec::with_capacity(is_used.iter().filter(|is_used| **is_used).count());
    kept.extend(
        values.drain(..).zip(is_used).filter(|(_, is_used)| **is_used).map(|(value, _)| value),
    );
    *values = kept;
}
