//! Which crates and modules may use which.

use crate::{assert_none, files, product, root, sources, violations};
use std::fs;

/// The crates of the product, from the ground up. A crate depends only on those of lower floors.
pub const FLOORS: [&[&str]; 13] = [
    &["wire/model", "node/base/cores"],
    &["wire/env", "node/storage/segments", "node/query/geo", "node/base/iri"],
    &["wire"],
    &["certs", "node/storage/disk", "node/base/rdf", "node/query/text"],
    &[
        "client/core",
        "node/query/functions",
        "node/cluster/quarantine",
        "node/cluster/remote",
        "node/base/web",
    ],
    &["client", "node/query/sparql"],
    &["node/cluster/control", "node/query/engine", "node/program/load", "node/storage/store"],
    &["node/cluster/fanout", "node/storage/migrate", "node/query/shacl"],
    &["node/roles/log", "node/roles/view", "node/roles/api", "node/roles/gateway"],
    &["node/roles/backup"],
    &["node/program/server"],
    &["node/program/cli"],
    &["node"],
];

/// The name of a crate, without `beam-`.
fn crate_name(directory: &str) -> String {
    let manifest = manifest(directory);
    let name = manifest.lines().find_map(|line| line.strip_prefix("name = \"beam-"));
    name.expect("each crate has a name").trim_end_matches('"').to_owned()
}

pub fn manifest(directory: &str) -> String {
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
    for (name, _) in files("node", "toml") {
        if let Some(directory) = name.strip_suffix("/Cargo.toml") {
            assert!(placed.contains(&directory), "{directory} needs a floor");
        }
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
        for (name, text) in sources(&format!("node/query/engine/src/{directory}")) {
            for used in roots_of_paths(&text) {
                assert!(
                    allowed.contains(&used),
                    "{name} uses crate::{used}, which is not on its floor or below it"
                );
            }
        }
    }

    let others = ["lib.rs", "parts.rs", "testing", "tests"];
    for entry in fs::read_dir(root().join("node/query/engine/src")).unwrap().map(Result::unwrap) {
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
    assert!(
        !dependencies("node/roles/gateway").iter().any(|name| name == "remote" || name == "fanout")
    );
    assert_none(
        "the gateway is a client of the SDK",
        violations(&sources("node/roles/gateway"), &["beam_wire::quic"], &[]),
    );
}

#[test]
fn segments_touch_no_file() {
    assert_none(
        "segments are read through `ReadAt`",
        violations(&sources("node/storage/segments/src"), &["std::fs"], &[]),
    );
}

#[test]
fn messages_do_not_depend_on_the_runtime() {
    let words = ["tokio", "quinn", "rustls", "crate::quic", "crate::env"];
    let files = [sources("wire/src/message"), sources("wire/model/src")].concat();
    assert_none("messages do not depend on the runtime", violations(&files, &words, &[]));
}

/// The tests of the workspace turn the feature `sim` on for all crates, so only a release build
/// would miss it.
#[test]
fn the_program_needs_no_simulator() {
    let words = ["env::sim", "SimWorld", "SimDns", "start_paused", "time::pause"];
    assert_none(
        "only tests simulate",
        violations(&product(), &words, &["wire/env/", "wire/src/env/mod.rs"]),
    );
}

#[test]
fn only_rdf_and_the_engine_use_oxigraph_crates() {
    let words = ["oxrdf", "oxttl", "oxrdfio", "spargebra", "spareval", "sparesults"];
    let excused = [
        "node/base/rdf",
        "node/query/engine",
        "node/query/functions",
        "node/query/shacl",
        "node/query/sparql",
    ];
    assert_none(
        "only rdf and the engine use the oxigraph crates",
        violations(&product(), &words, &excused),
    );
}

#[test]
fn only_the_reader_of_earlier_layouts_uses_fjall() {
    assert_none(
        "only the reader of earlier layouts uses fjall",
        violations(&product(), &["fjall::"], &["node/storage/migrate/"]),
    );
}
