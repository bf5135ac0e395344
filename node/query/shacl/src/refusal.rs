//! The error of a write that would break the shapes: a short report, and the part of it that any
//! writer may see.

use super::report::{self, Outcome};
use beam_engine::parts::Planned;
use beam_wire::command::Builder;
use beam_wire::shacl::{ValidationReport, Violation};
use beam_wire::{Fact, TermId, codec};

/// A refusal has so many results at most. Two reports of this size fit into an error.
pub const RESULTS_MAX: usize = 20;
const REPORT_BYTES_MAX: usize = 16 << 10;
/// Longer values are left out of it.
const VALUE_BYTES_MAX: usize = 2048;

pub fn violation(mut results: Vec<Outcome<'_>>, write: &Planned) -> Violation {
    drop_long_values(&mut results);
    Violation {
        restricted: short_report(own_parts(results.clone(), write)),
        report: short_report(results),
    }
}

fn drop_long_values(results: &mut [Outcome<'_>]) {
    for result in results {
        result.value.take_if(|value| Builder::bytes_of_term(value) > VALUE_BYTES_MAX);
        drop_long_values(&mut result.details);
    }
}

/// What the writer knows of some results anyway. Equal ones would show how many values are hidden.
fn own_parts<'s>(results: Vec<Outcome<'s>>, write: &Planned) -> Vec<Outcome<'s>> {
    let mut own: Vec<Outcome<'s>> = Vec::new();
    for result in results.into_iter().filter_map(|result| own_part(result, write)) {
        let key =
            |of: &Outcome<'_>| (of.source, of.focus.clone(), of.value.clone(), of.path.clone());
        if own.iter().all(|other| key(other) != key(&result)) {
            own.push(result);
        }
    }
    own
}

/// A value counts only if the write inserts it on the path of the result. If any mention did, a
/// writer could list guesses, and see which of them is the hidden value.
fn own_part<'s>(mut result: Outcome<'s>, write: &Planned) -> Option<Outcome<'s>> {
    let focus = TermId::of(&result.focus);
    if !write
        .deletes
        .iter()
        .chain(&write.inserts)
        .any(|fact| [fact.subject, fact.object].contains(&focus))
    {
        return None;
    }
    let is_inserted = |wanted| {
        write
            .inserts
            .iter()
            .any(|fact: &Fact| [fact.subject, fact.predicate, fact.object] == wanted)
    };
    if !result.fact().is_some_and(is_inserted) {
        let is_about_focus = result.path.take().is_none() && result.shape().path.is_none();
        result.value.take_if(|value| !is_about_focus || *value != result.focus);
    }
    result.messages.clear();

    // The details are about the value, which the write must describe itself.
    let details = std::mem::take(&mut result.details);
    let value = result.value.as_ref().map(TermId::of);
    if write.inserts.iter().any(|fact| Some(fact.subject) == value) {
        result.details = own_parts(details, write);
        result.details.retain(|detail| Some(&detail.focus) == result.value.as_ref());
    }
    Some(result)
}

fn short_report(mut results: Vec<Outcome<'_>>) -> ValidationReport {
    loop {
        let report =
            ValidationReport { triples: report::triples(false, results.clone()).collect() };
        if codec::encode(&report).len() <= REPORT_BYTES_MAX || results.is_empty() {
            return report;
        }
        drop_last(&mut results);
    }
}

/// Drops the last of several results, or else something of the only one.
fn drop_last(results: &mut Vec<Outcome<'_>>) {
    match &mut results[..] {
        [only] if !only.details.is_empty() => drop_last(&mut only.details),
        _ => drop(results.pop()),
    }
}
