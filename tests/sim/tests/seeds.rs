//! The simulator on its stories. No test relies on what one seed does: each searches until it has
//! reached its aim.

use std::process::Command;

/// A search usually ends after the first few of these.
const SEEDS: &str = "--seeds 0..30 --jobs 1";

/// Stories of much data, each of which takes as long as five others. The tests `writes::clears`
/// and `bulk` of `beam-tests` are their quick counterparts.
const HEAVY_STORIES: [&str; 2] = ["clears", "many-writes"];

/// Runs the simulator, checks its exit code, and returns its output.
#[track_caller]
fn simulate(arguments: &str, code: i32) -> String {
    let output =
        Command::new(env!("CARGO_BIN_EXE_beam-sim")).args(arguments.split(' ')).output().unwrap();
    let text = beam_testbed::output::text(&output);
    assert_eq!(output.status.code(), Some(code), "beam-sim {arguments}:\n{text}");
    text
}

fn reach_counters(story: &str) {
    // Few seeds reach all that this story must, so its search begins with the likeliest.
    let likeliest = if story == "truncation" { "--seeds 9 " } else { "" };
    let arguments = format!("--story stories/{story}.toml --until-reached --no-shrink");
    simulate(&format!("{likeliest}{SEEDS} {arguments}"), 0);
}

/// A unit test checks that the stories name every counter between them.
#[test]
fn all_stories_reach_their_counters_without_a_violation() {
    std::thread::scope(|scope| {
        for entry in std::fs::read_dir("stories").unwrap() {
            let story = entry.unwrap().path().file_stem().unwrap().display().to_string();
            if !HEAVY_STORIES.contains(&story.as_str()) {
                scope.spawn(move || reach_counters(&story));
            }
        }
    });
}

#[test]
#[ignore = ".ci/long large"]
fn heavy_stories_reach_their_counters_without_a_violation() {
    HEAVY_STORIES.into_iter().for_each(reach_counters);
}

/// Any seed that has these events will do. They open many connections at once, and must do so in
/// the same order.
#[test]
fn a_seed_sends_the_same_packets_twice() {
    simulate("--seeds 0 --story stories/lost-majority.toml --twice --no-shrink", 0);
}

#[test]
fn a_batch_of_drawn_scenarios_fails_with_what_it_has_not_reached() {
    let text = simulate("--seeds 3,4 --only", 3);
    assert!(
        text.contains("No violation, but this batch has never reached Restart, Kill,"),
        "{text}"
    );
}

/// The story has no backup.
#[test]
fn what_a_story_cannot_reach_or_find_is_a_failure() {
    let text = simulate("--seeds 0 --story tests/blackout.toml --find PruneIgnoresBases", 1);
    assert!(text.contains("PruneIgnoresBases: SURVIVED. Runs: 1"), "{text}");

    let text = simulate("--seeds 0 --story tests/blackout.toml --until-reached", 3);
    assert!(text.contains("has never reached Prune."), "{text}");
}

#[test]
fn a_planted_bug_is_reported_with_the_events_that_it_needs() {
    let text =
        simulate(&format!("{SEEDS} --story tests/blackout.toml --plant JournalNotSynced"), 1);
    assert!(text.contains("VIOLATION of ") && text.contains("Timeline in seconds"), "{text}");
    assert!(text.contains("blackout.toml --plant JournalNotSynced --only 0 --timeline"), "{text}");
}

#[test]
fn wrong_arguments_are_explained() {
    for (arguments, explanation) in [
        ("--seeds 5..5", "its end is not included"),
        ("--seeds five", "write 7, or 0..100"),
        ("--seeds 1 --plant Nothing", "AckBeforeQuorum"),
        ("--seeds 1 --find --twice", "cannot be used with"),
        ("--seeds 1 --shared-bucket", "only every fifth seed has one"),
        ("--seeds 1 --only 999", "seed 1 has no event 999"),
        ("--seeds 1 --story nowhere.toml", "No such file"),
        ("--seeds 1 --story Cargo.toml", "unknown field"),
        (
            "--seeds 1 --story tests/blackout.toml --with Restore",
            "none of these seeds has all of [Restore]",
        ),
    ] {
        let text = simulate(arguments, 2);
        assert!(text.contains(explanation), "{arguments}: {text}");
    }
}
