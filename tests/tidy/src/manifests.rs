//! What the manifests turn on and off.

use crate::layers::{FLOORS, manifest};
use crate::{assert_none, sources};

#[test]
fn only_tests_and_the_simulator_turn_probes_on() {
    for directory in
        FLOORS.concat().into_iter().chain([".", "bench", "tests/cluster", "tests/support/testbed"])
    {
        let manifest = manifest(directory);
        let mut released =
            manifest.split("\n[").filter(|section| !section.starts_with("dev-dependencies]"));
        let has_probes = released.any(|section| section.contains("probe\""));
        assert!(!has_probes, "{directory} would put the code of planted bugs into a release");
    }
}

/// Rustdoc takes seconds to find that a crate has no examples, so most crates turn its tests off.
#[test]
fn examples_in_comments_are_tested() {
    let mut untested = Vec::new();
    for directory in FLOORS
        .concat()
        .into_iter()
        .filter(|directory| manifest(directory).contains("doctest = false"))
    {
        for (file, text) in sources(&format!("{directory}/src")) {
            let comments = text
                .lines()
                .filter_map(|line| line.trim().strip_prefix("///").or(line.strip_prefix("//!")));
            let fences = comments.filter_map(|comment| comment.trim().strip_prefix("```"));
            if fences.step_by(2).any(|language| ["", "rust", "no_run"].contains(&language)) {
                untested.push(file);
            }
        }
    }
    assert_none("remove `doctest = false` from the crate of an example", untested);
}

/// A release calls the copies of generic code that its libraries have compiled, so one unoptimised
/// library slows down other crates.
#[test]
fn a_release_has_no_unoptimised_package() {
    let manifest = manifest(".");
    let released = manifest.split("\n[").filter(|section| !section.starts_with("profile.dev"));
    let unoptimised = released.flat_map(str::lines).filter(|line| line.contains("opt-level = 0"));
    assert_none(
        "give a package of a release at least the level 1",
        unoptimised.map(String::from).collect(),
    );
}
