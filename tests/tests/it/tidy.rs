//! Rules for the source code: which crates may depend on which, and where tasks, clocks and
//! randomness may be used.

mod messages;
mod style;

use std::fs;
use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace is above").to_owned()
}

/// Every Rust file below `dir`, with its path from the root and its text.
fn sources(dir: &str) -> Vec<(String, String)> {
    files(dir, "rs")
}

fn files(dir: &str, extension: &str) -> Vec<(String, String)> {
    let mut found = vec![];
    let mut open = vec![root().join(dir)];
    while let Some(dir) = open.pop() {
        for entry in fs::read_dir(&dir).unwrap_or_else(|e| panic!("{}: {e}", dir.display())) {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else if path.extension().is_some_and(|e| e == extension) {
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
    for (name, text) in
        files.iter().filter(|(name, _)| !excused.iter().any(|e| name.starts_with(e)))
    {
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
    assert_eq!(
        violations(&file("use x;\n  tokio::spawn(y);"), &["tokio::spawn"], &[]),
        ["a/b.rs:2: tokio::spawn(y);"]
    );
    assert!(violations(&file("// tokio::spawn is forbidden"), &["tokio::spawn"], &[]).is_empty());
    assert!(violations(&file("tokio::spawn(y)"), &["tokio::spawn"], &["a/"]).is_empty());
}

/// The crates of the product, from the ground up. A crate depends only on those of lower floors.
const FLOORS: [&[&str]; 13] = [
    &["wire/model", "node/cores"],
    &["wire/env", "segments", "node/geo", "node/iri"],
    &["wire"],
    &["certs", "node/disk", "node/rdf", "node/text"],
    &["client/core", "node/functions", "node/quarantine", "node/remote", "node/web"],
    &["client", "node/sparql"],
    &["node/control", "node/engine", "node/load", "node/store"],
    &["node/fanout", "node/shacl"],
    &["node/log", "node/view", "node/api", "node/gateway"],
    &["node/backup"],
    &["node/server"],
    &["node/cli"],
    &["node"],
];

/// The name of a crate, without `beam-`.
fn crate_name(directory: &str) -> String {
    let manifest = manifest(directory);
    let name = manifest.lines().find_map(|line| line.strip_prefix("name = \"beam-"));
    name.expect("each crate has a name").trim_end_matches('"').to_owned()
}

fn manifest(directory: &str) -> String {
    fs::read_to_string(root().join(directory).join("Cargo.toml")).unwrap()
}

/// The crates of Beam that a crate depends on, apart from its tests.
fn dependencies(directory: &str) -> Vec<String> {
    let manifest = manifest(directory);
    let section = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let names = section
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| line.strip_prefix("beam-"));
    names.filter_map(|line| line.split(['.', ' ']).next()).map(String::from).collect()
}

/// The roles share a floor, and nothing below them can reach up. So none of them depends on
/// another, by any way.
#[test]
fn crates_depend_only_on_lower_floors() {
    for (floor, directories) in FLOORS.iter().enumerate() {
        let below: Vec<_> =
            FLOORS[..floor].concat().iter().map(|lower| crate_name(lower)).collect();
        for directory in *directories {
            for dependency in dependencies(directory) {
                assert!(below.contains(&dependency), "{directory} depends on beam-{dependency}");
            }
        }
    }
    let placed = FLOORS.concat();
    for entry in fs::read_dir(root().join("node")).unwrap().map(Result::unwrap) {
        let directory = format!("node/{}", entry.file_name().to_string_lossy());
        let is_crate = entry.path().join("Cargo.toml").exists();
        assert!(!is_crate || placed.contains(&directory.as_str()), "{directory} needs a floor");
    }
}

/// The directories of the engine, from the bottom.
const ENGINE_FLOORS: [&str; 11] = [
    "limits",
    "algebra",
    "rows",
    "schema",
    "data",
    "context",
    "plan",
    "operators",
    "compile",
    "run",
    "update",
];

#[test]
fn the_engine_uses_only_lower_floors() {
    for (floor, directory) in ENGINE_FLOORS.iter().enumerate() {
        let allowed = [&ENGINE_FLOORS[..=floor], &["Result", "QueryError"]].concat();
        for (name, text) in sources(&format!("node/engine/src/{directory}")) {
            for used in roots_of_paths(&text) {
                assert!(
                    allowed.contains(&used),
                    "{name} uses crate::{used}, which is not on its floor or below it"
                );
            }
        }
    }

    let others = ["lib.rs", "parts.rs", "testing", "tests"];
    for entry in fs::read_dir(root().join("node/engine/src")).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        assert!(
            ENGINE_FLOORS.contains(&name.as_str()) || others.contains(&name.as_str()),
            "{name} needs a floor"
        );
    }
}

/// What follows `crate::` in the code of a file, before its tests.
fn roots_of_paths(text: &str) -> Vec<&str> {
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let code = lines.filter(|line| !line.trim_start().starts_with("//"));
    let mut roots = Vec::new();
    for rest in code.flat_map(|line| line.split("crate::").skip(1)) {
        let paths = match rest.strip_prefix('{') {
            Some(list) => list.split(", ").collect(),
            None => vec![rest],
        };
        roots.extend(
            paths
                .iter()
                .filter_map(|path| path.split(|c: char| !c.is_alphanumeric() && c != '_').next()),
        );
    }
    roots
}

#[test]
fn the_gateway_reaches_the_cluster_through_the_sdk() {
    assert!(!dependencies("node/gateway").iter().any(|name| name == "remote" || name == "fanout"));
    assert_none(
        "the gateway is a client of the SDK",
        violations(&sources("node/gateway"), &["beam_wire::quic"], &[]),
    );
}

#[test]
fn segments_touch_no_file() {
    assert_none(
        "segments are read through `ReadAt`",
        violations(&sources("segments/src"), &["std::fs"], &[]),
    );
}

#[test]
fn messages_do_not_depend_on_the_runtime() {
    let words = ["tokio", "quinn", "rustls", "crate::quic", "crate::env"];
    let files = [sources("wire/src/message"), sources("wire/model/src")].concat();
    assert_none("messages do not depend on the runtime", violations(&files, &words, &[]));
}

/// The product's sources, without test-only files.
fn product() -> Vec<(String, String)> {
    let files =
        FLOORS.concat().into_iter().flat_map(|directory| sources(&format!("{directory}/src")));
    files.filter(|(name, _)| !name.contains("/tests") && !name.contains("/testing")).collect()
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
                "node/log/src/runtime.rs",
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
    let files = product()
        .into_iter()
        .filter(|(name, _)| !name.starts_with("node/gateway") && !name.starts_with("node/cli"));
    let before_tests = |text: &str| text.split("mod tests {").next().unwrap_or_default().to_owned();
    assert_none(
        "select! is biased",
        files.filter(|(_, text)| has_unbiased(&before_tests(text))).map(|(name, _)| name).collect(),
    );
}

#[test]
fn only_tests_and_the_simulator_turn_probes_on() {
    for directory in FLOORS.concat().into_iter().chain([".", "bench", "tests", "tests/testbed"]) {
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

/// The tests of the workspace turn the feature `sim` on for all crates, so only a release build
/// would miss it.
#[test]
fn the_program_needs_no_simulator() {
    let words = ["env::sim", "SimWorld", "SimDns", "start_paused", "time::pause"];
    assert_none(
        "only tests simulate",
        violations(&product(), &words, &["wire/env/", "wire/src/env/mod.rs", "client/src/wire.rs"]),
    );
}

/// A reader can then skip the bug, and what remains is the product.
#[test]
fn every_planted_bug_is_the_condition_of_an_if() {
    let mut uses = violations(&product(), &["is_planted(Bug::"], &[]);
    for bug in beam_wire::probe::Bug::ALL {
        let call = format!("is_planted(Bug::{bug:?})");
        assert!(uses.iter().any(|line| line.contains(&call)), "no code has the bug {bug:?}");
    }

    uses.retain(|line| {
        !line.split_once("is_planted").is_some_and(|(before, _)| before.contains(" if "))
    });
    assert_none("write a planted bug as `if is_planted(…) { … }`", uses);
}

#[test]
fn every_mutant_has_code_and_a_test_that_finds_it() {
    let finders = fs::read_to_string(root().join(".ci/long")).unwrap();
    for mutant in beam_wire::mutant::Mutant::ALL {
        let call = format!("is_mutated(Mutant::{mutant:?})");
        assert!(
            !violations(&product(), &[&call], &[]).is_empty(),
            "no code has the mutant {mutant:?}"
        );
        assert!(
            finders.contains(&format!("[{mutant:?}]=")),
            ".ci/long names no test for {mutant:?}"
        );
    }
}

#[test]
fn only_rdf_and_the_engine_use_oxigraph_crates() {
    let words = ["oxrdf", "oxttl", "oxrdfio", "spargebra", "spareval", "sparesults"];
    let excused = ["node/rdf", "node/engine", "node/functions", "node/shacl", "node/sparql"];
    assert_none(
        "only rdf and the engine use the oxigraph crates",
        violations(&product(), &words, &excused),
    );
}

#[test]
fn only_the_reader_of_earlier_layouts_uses_fjall() {
    assert_none(
        "only the reader of earlier layouts uses fjall",
        violations(&product(), &["fjall::"], &["node/store/src/released/"]),
    );
}

#[test]
fn no_item_is_hidden() {
    assert_none("public items are documented", violations(&product(), &["doc(hidden)"], &[]));
}

#[test]
fn sizes_are_options() {
    assert_none("tests choose sizes with `Sizes`", violations(&product(), &["cfg!(test)"], &[]));
}

#[test]
fn no_unfinished_code() {
    let words = ["todo!(", "unimplemented!(", "FIXME", "XXX"];
    assert_none("no unfinished code", violations(&product(), &words, &[]));
}

/// Whether a file exists, and has the heading that follows `#`.
fn leads_somewhere(from: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let path = if file.is_empty() { from.to_owned() } else { from.with_file_name(file) };
    let anchor_of = |heading: &str| -> String {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    let has_heading =
        |text: String| text.lines().any(|line| line.starts_with('#') && anchor_of(line) == anchor);
    if anchor.is_empty() { path.exists() } else { fs::read_to_string(path).is_ok_and(has_heading) }
}

#[test]
fn pages_and_messages_link_to_pages_that_exist() {
    let top = ["README.md", "CHANGELOG.md"]
        .map(|name| (name.to_owned(), fs::read_to_string(root().join(name)).unwrap()));
    let mut broken = Vec::new();
    for (page, text) in files("docs", "md").into_iter().chain(top) {
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        let dead = links
            .filter(|link| !link.contains("://") && !leads_somewhere(&root().join(&page), link));
        broken.extend(dead.map(|link| format!("{page}: {link}")));
    }
    for (file, text) in product() {
        let words = text.split(|c: char| !c.is_alphanumeric() && !"/.#-".contains(c));
        let links = words.filter(|word| word.starts_with("docs/") && word.contains(".md"));
        let dead = links
            .filter(|link| !leads_somewhere(&root().join("README.md"), link.trim_end_matches('.')));
        broken.extend(dead.map(|link| format!("{file}: {link}")));
    }
    assert_none("links lead to pages and headings", broken);
}
