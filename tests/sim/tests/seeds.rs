//! The simulator on fixed seeds, for about three minutes in a build without optimisation.

use std::process::Command;

/// The arguments of runs that have found faults of the product.
const REGRESSIONS: &[&str] = &[
    // A large transaction was reported as failed, although a recovery had kept it.
    "--seeds 20",
    // A new voter had not saved the identity of the log, and made up another as the only survivor. The seed also renews certificates,
    // which woke connections in random order, and runs a verification during a recovery, which called a sound view damaged.
    "--seeds 1084 --twice",
    // A write was acknowledged with the version of its second copy, because the first had left the cache of its log node.
    "--seeds 5498 --only 0",
    // A verification took the terms of a fresh copy for wrong ones, because the view was lost before they were compared again.
    "--seeds 11480",
    // A leader with a slow disk reported truncated entries as flushed, and took its disk for an older copy after a power cut.
    "--seeds 25699 --only 1,2,3",
    // A new member was the only survivor before it had learned the identity of the log, and made up another.
    "--seeds 30850 --only 4,8,12",
    // A backup had parts of entries after its version. The restored view kept them, and later found its checkpoint damaged.
    "--seeds 32871 --only 2,3,6,7,9,10",
];

/// The same for runs that take minutes without optimisation.
const LONG_REGRESSIONS: &[&str] = &[
    // A stream of appends panicked when a proposal behind an answered one had been dropped.
    "--seeds 1062",
    // A session lost a write without an error: log nodes that a recovery had left behind had acknowledged it.
    "--seeds 5247",
    // An api node that had reached no view yet refused a large transaction for good, and asked for an upgrade.
    "--seeds 5641",
    // After a crash, a rotten bit made redb drop the last commit of the log's metadata. The node then failed to start without a remedy.
    "--seeds 8010",
    // A rotten bit in the format of a small file was taken for a newer release, and the node did not start.
    "--seeds 9112",
    // A client kept a false answer of DNS until its TTL expired, although it reached no node.
    "--seeds 10443",
    // A node that was down at the end of a repartitioning returned with old and new views, and the status gave no remedy.
    "--seeds 11204",
    // Two rotten bits in a small file were taken for a newer release.
    "--seeds 143",
    // Views had followed the old majority too far to go back when the founder of a new epoch returned, and the status said to wait.
    "--seeds 11718",
    // An ejected view of another datacenter was never readmitted: its probes had to be as quick as the answers of a near view.
    "--seeds 12071",
    // Views took the uncommitted entries that a recovery had kept for those that the old epoch had committed at these indexes.
    "--seeds 11946",
    // A view on a full disk had read entries that a recovery had lost, and waited for an operator although it had applied none.
    "--seeds 12229",
    // A recovery did not archive a superseded log node that had no entries, and could not add it.
    "--seeds 12284",
    // A recovery did not know of a restore, and the operator had to choose between the two.
    "--seeds 12303",
    // After a power cut and two starts, the engine of a view gave a new keyspace the id of a removed one, and lost it.
    "--seeds 20215",
    // The status was HEALTHY although an old entry had rotted, which a new leader read after the loss of a datacenter.
    "--seeds 21153",
    // A view that had recovered stayed ejected for minutes, because hedges left no budget for its probes.
    "--seeds 22378",
    // The cluster was healthy while a spare replica on a slow machine still copied, and the last comparison did not wait for it.
    "--seeds 23583",
    // A view went back to the version that a recovery had kept, with the terms of the lost entries. It then differed from its replicas.
    "--seeds 24820",
    // The status was HEALTHY although a voter with an older disk had stopped between its two reports.
    "--seeds 25382",
    // Without their fixes, the next two fail only in some runs, because they depend on real time.
    // Views reported the real size of their engine's files, which a thread of the engine was compacting after a copy.
    "--seeds 34001 --twice",
    // That thread also pruned past versions, so the number of rows that a scan counted differed between runs.
    "--seeds 34005 --twice",
    // A node of a new epoch refused a write, and one of the old majority said that it was not committed, but committed it later.
    "--seeds 37833",
    // The only log that had survived a disaster had a rotten entry, and the status advised restarts and new voters in a loop.
    "--seeds 61087",
    // The disk of a view failed during a restore from a bucket, and that ended its node.
    "--seeds 70197",
    // A writer without a log node in its datacenter archived one commit a second.
    "--seeds 70551",
    // A new view waited for truncated entries that only a removed log node still had, and a repartitioning never ended.
    "--seeds 70886",
    // The report of a backup was aged by a wall clock that had jumped, so a dead writer looked alive.
    "--seeds 71224",
    // The only voter had a clock that was ahead, and the check did not allow a delayed standby to wait for that time.
    "--seeds 71912",
    // An older backup was restored after another restore, and the check expected a watch to reach the lost epoch.
    "--seeds 72199",
    // The operator gave up one of two logs, but kept a view of it whose epoch both had in common.
    "--seeds 72275",
];

/// Runs the simulator, and returns its exit code and its output.
fn simulate(arguments: &str) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_beam-sim")).args(arguments.split(' ')).output().unwrap();
    let text = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap()).concat();
    (output.status.code().unwrap(), text)
}

fn assert_no_violation(runs: &[&str]) {
    for arguments in runs {
        let (code, text) = simulate(&format!("{arguments} --no-shrink"));
        assert_eq!(code, 0, "{text}");
    }
}

/// A change of the product gives seeds other stories. If these then miss a counter, `--seeds 0..200` prints others.
#[test]
fn a_batch_reaches_every_counter_without_a_violation() {
    let seeds = "70681,70753,70765,70788,70796,70822,70846,70851,70852,70855,71437,71622";
    let (code, text) = simulate(&format!("--seeds {seeds} --no-shrink"));
    assert_eq!(code, 0, "{text}");
    assert!(text.contains(&format!("enough to reach every counter: {seeds}\n")), "{text}");
}

#[test]
fn a_batch_fails_with_what_it_has_not_reached() {
    let (code, text) = simulate("--seeds 132,141 --only");
    assert_eq!(code, 3, "{text}");
    assert!(text.contains("No violation, but this batch has never reached Restart, Kill,"), "{text}");
}

#[test]
fn seeds_that_have_found_faults_pass() {
    assert_no_violation(REGRESSIONS);
}

#[test]
#[ignore = "takes minutes: cargo test --release -p beam-sim -- --ignored"]
fn long_seeds_that_have_found_faults_pass() {
    assert_no_violation(LONG_REGRESSIONS);
}

/// Event 1 cuts the power of all nodes. Event 2 comes just before it, and the two later ones are not needed.
#[test]
fn a_planted_bug_is_reported_with_the_events_that_it_needs() {
    let (code, text) = simulate("--seeds 159 --plant JournalNotSynced --only 1,2,3,4");
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("VIOLATION of Errors") && text.contains("Timeline in seconds"), "{text}");
    let command = text.lines().last().unwrap();
    let needed = command.split_once("--seeds 159 --plant JournalNotSynced --only ").expect(command).1;
    assert!(needed.starts_with("1,2 "), "{command}");
}

#[test]
fn wrong_arguments_are_explained() {
    for (arguments, explanation) in [
        ("--seeds 5..5", "its end is not included"),
        ("--seeds five", "write 7, or 0..100"),
        ("--seeds 1 --plant Nothing", "AckBeforeQuorum"),
        ("--seeds 1084 --only 999", "seed 1084 has no event 999"),
        ("--seeds 1084 --with Restore", "none of these seeds has all of [Restore]"),
    ] {
        let (code, text) = simulate(arguments);
        assert!(code == 2 && text.contains(explanation), "{arguments}: {code}: {text}");
    }
}
