//! Where tasks, clocks and randomness may be used, so that a seed always gives the same run.

use crate::{assert_none, product, violations};

#[test]
fn only_the_task_module_spawns() {
    let words = [
        "tokio::spawn",
        "task::spawn",
        "spawn_blocking(",
        "spawn_local",
        "thread::spawn",
        "thread::Builder",
        "JoinSet::",
    ];
    assert_none(
        "tasks have names and owners: spawn them with Env",
        violations(&product(), &words, &["wire/env/src/tasks.rs"]),
    );
}

#[test]
fn clock_and_chance_come_from_env() {
    let words = [
        "Instant::now(",
        "SystemTime::now(",
        "OffsetDateTime::now",
        "tokio::time::sleep",
        "tokio::time::timeout",
        "tokio::time::interval",
        "rand::rng(",
        "thread_rng(",
        "OsRng",
        "getrandom",
        "SystemRandom",
        "from_os_rng",
        "KeyPair::generate",
    ];
    assert_none(
        "time and randomness come from Env only",
        violations(
            &product(),
            &words,
            &[
                "wire/env/src/",
                "wire/src/env/dns/",
                "node/roles/log/src/runtime.rs",
                "certs/src/request.rs",
            ],
        ),
    );
}

/// Otherwise tokio draws the order of the branches, and the same seed no longer gives the same run.
#[test]
fn every_select_is_biased() {
    let is_biased = |(_, rest): (&str, &str)| rest.trim_start().starts_with("biased;");
    let has_unbiased = |text: &str| {
        text.split("tokio::select!")
            .skip(1)
            .any(|select| !select.split_once('{').is_some_and(is_biased))
    };
    let files = product().into_iter().filter(|(name, _)| {
        !name.starts_with("node/roles/gateway") && !name.starts_with("node/program/cli")
    });
    let before_tests = |text: &str| text.split("mod tests {").next().unwrap_or_default().to_owned();
    assert_none(
        "select! is biased",
        files.filter(|(_, text)| has_unbiased(&before_tests(text))).map(|(name, _)| name).collect(),
    );
}
