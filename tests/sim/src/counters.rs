//! The names of all that runs count. A check that never met its fault has shown nothing, so batches
//! must reach these.

use crate::check::Seen;
use crate::scenario::Kind;
use crate::work::Job;
use beam_wire::probe::Branch;
use std::fmt::Debug;

pub fn all() -> Vec<String> {
    by_title().into_iter().flat_map(|(_, names)| names).collect()
}

/// The counters that the scenarios with a shared bucket reach.
pub fn of_shared_bucket() -> Vec<String> {
    [
        names(Kind::OF_SHARED_BUCKET),
        names(Kind::OF_ANY_BUCKET),
        names(&[Seen::WriterRefused, Seen::OldSiteFenced]),
    ]
    .concat()
}

pub fn by_title() -> [(&'static str, Vec<String>); 4] {
    [
        ("Events", names(Kind::ALL)),
        ("Work that has succeeded", names(Job::ALL)),
        ("Rare branches", names(Branch::ALL)),
        ("Outcomes", names(Seen::ALL)),
    ]
}

fn names(all: &[impl Debug]) -> Vec<String> {
    all.iter().map(|each| format!("{each:?}")).collect()
}
