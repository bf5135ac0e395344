//! Rules for the source code: which modules may import which, and where tasks, clocks and randomness may be used.

use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace is above").to_owned()
}

/// Every Rust file below `dir`, with its path from the root and its text.
fn sources(dir: &str) -> Vec<(String, String)> {
    let mut found = vec![];
    let mut open = vec![root().join(dir)];
    while let Some(dir) = open.pop() {
        for entry in fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display())) {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|e| e == "rs") {
                let name = path.strip_prefix(root()).unwrap().to_string_lossy().into_owned();
                found.push((name, fs::read_to_string(&path).unwrap()));
            }
        }
    }
    assert!(!found.is_empty(), "no sources in {dir}");
    found.sort();
    found
}

/// Lines that contain one of `words`, outside of comments and unit tests.
fn violations(files: &[(String, String)], words: &[&str], excused: &[&str]) -> Vec<String> {
    let mut found = vec![];
    for (name, text) in files.iter().filter(|(name, _)| !excused.iter().any(|e| name.starts_with(e))) {
        for (number, line) in text.lines().take_while(|l| l.trim() != "mod tests {").enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            if words.iter().any(|w| code.contains(w)) {
                found.push(format!("{name}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    found
}

fn assert_none(rule: &str, violations: Vec<String>) {
    assert!(violations.is_empty(), "{rule}:\n{}", violations.join("\n"));
}

#[test]
fn the_checks_find_violations() {
    // The other tests pass on a clean tree; this one shows that they can fail.
    let file = |text: &str| [("a/b.rs".to_owned(), text.to_owned())];
    assert_eq!(violations(&file("use x;\n  tokio::spawn(y);"), &["tokio::spawn"], &[]), ["a/b.rs:2: tokio::spawn(y);"]);
    assert!(violations(&file("// tokio::spawn is forbidden"), &["tokio::spawn"], &[]).is_empty());
    assert!(violations(&file("tokio::spawn(y)"), &["tokio::spawn"], &["a/"]).is_empty());
}

#[test]
fn roles_do_not_import_one_another() {
    for (role, others) in [("log", ["view", "api"]), ("view", ["log", "api"]), ("api", ["log", "view"])] {
        let words: Vec<_> = others
            .iter()
            .flat_map(|o| [format!("crate::{o}::"), format!("crate::{o};"), format!("beam_node::{o}")])
            .collect();
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        assert_none(
            &format!("{role} calls other roles only through `remote`"),
            violations(&sources(&format!("node/src/{role}")), &words, &[]),
        );
    }
}

#[test]
fn shared_modules_do_not_import_roles() {
    let words = ["crate::log::", "crate::view::", "crate::api::", "crate::cli::"];
    for dir in ["node/src/remote", "node/src/query", "node/src/rdf", "node/src/discovery", "node/src/disk"] {
        assert_none("shared modules do not import roles", violations(&sources(dir), &words, &[]));
    }
}

#[test]
fn the_gateway_reaches_the_cluster_through_the_sdk() {
    let words = ["crate::log", "crate::view", "crate::api", "crate::remote", "crate::node", "beam_wire::quic"];
    assert_none("the gateway is a client of the SDK", violations(&sources("node/src/http"), &words, &[]));
}

#[test]
fn crates_do_not_depend_on_higher_ones() {
    for (dir, words) in [
        ("wire", &["beam_certs", "beam_client", "beam_node"][..]),
        ("certs", &["beam_client", "beam_node"]),
        ("client", &["beam_node"]),
        ("segments", &["beam_client", "beam_node", "std::fs"]),
    ] {
        assert_none("crates depend only on lower ones", violations(&sources(&format!("{dir}/src")), words, &[]));
    }
}

#[test]
fn messages_do_not_depend_on_the_runtime() {
    let words = ["tokio", "quinn", "rustls", "crate::quic", "crate::env"];
    let mut files = sources("wire/src/message");
    for name in ["codec", "command", "error", "fact", "identity", "ids", "space", "term"] {
        let path = root().join(format!("wire/src/{name}.rs"));
        if path.exists() {
            files.push((format!("wire/src/{name}.rs"), fs::read_to_string(path).unwrap()));
        } else {
            files.extend(sources(&format!("wire/src/{name}")));
        }
    }
    assert_none("messages do not depend on the runtime", violations(&files, &words, &[]));
}

/// The product's sources, without test-only files.
fn product() -> Vec<(String, String)> {
    let files =
        ["wire/src", "certs/src", "client/src", "segments/src", "node/src", "node/functions/src", "node/sparql/src"]
            .into_iter()
            .flat_map(sources);
    files.filter(|(name, _)| !name.contains("/tests") && !name.ends_with("/testing.rs")).collect()
}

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
        violations(&product(), &words, &["wire/src/env/tasks.rs"]),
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
        violations(&product(), &words, &["wire/src/env/", "node/src/log/runtime.rs"]),
    );
}

#[test]
fn only_rdf_and_query_use_oxigraph_crates() {
    let words = ["oxrdf", "oxttl", "oxrdfio", "spargebra", "spareval", "sparesults"];
    let excused = ["node/src/rdf", "node/src/query", "node/functions", "node/sparql"];
    assert_none("only rdf and query use the oxigraph crates", violations(&product(), &words, &excused));
}

#[test]
fn only_the_view_store_uses_fjall() {
    assert_none("only the view's store uses fjall", violations(&product(), &["fjall::"], &["node/src/view/storage/"]));
}

#[test]
fn no_unfinished_code() {
    let words = ["todo!(", "unimplemented!(", "FIXME", "XXX"];
    assert_none("no unfinished code", violations(&product(), &words, &[]));
}
