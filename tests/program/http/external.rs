//! Other programs against the gateway: RDF clients, a browser, Prometheus. `.ci/install` installs
//! them.

use crate::inputs::source;
use crate::processes::{BEAM, Expect, Home, Server, is_installed, succeeds};
use beam_server::local::ports::free_address;
use beam_testbed::skip;
use std::process::Command;

/// The exit code of a script that lacks what it tests.
const SKIPPED: i32 = 77;

/// Returns what the command has printed.
fn run(what: &str, command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    match output.status.code() {
        Some(SKIPPED) => skip(what, &text),
        code => assert_eq!(code, Some(0), "{what}:\n{text}"),
    }
    text
}

fn with_sample(home: &Home) -> Server {
    let cluster = home.dev();
    cluster
        .put("default", std::fs::read(source("node/program/cli/src/demo/sample.ttl")).unwrap())
        .expect(204);
    cluster
}

fn script(path: &str) {
    let home = Home::small();
    let _cluster = with_sample(&home);
    run_script(path, &home, &home.token("client --role writer"));
}

fn run_script(path: &str, home: &Home, token: &str) {
    let origin = format!("http://{}", free_address().unwrap());
    let beam = home.gateway(&format!("--tokens tokens.json --allow-origin {origin}"));
    run(
        path,
        Command::new(source(path)).envs([
            ("BEAM_URL", &*beam.url),
            ("BEAM_TOKEN", token),
            ("BEAM_ORIGIN", &origin),
        ]),
    );
}

#[test]
#[ignore = ".ci/long clients"]
fn curl() {
    script("tests/clients/curl.sh");
}

#[test]
#[ignore = ".ci/long clients"]
fn rdflib() {
    script("tests/clients/rdflib.sh");
}

#[test]
#[ignore = ".ci/long clients"]
fn python_client() {
    run("the client for Python", Command::new(source("tests/clients/python.sh")).env("BEAM", BEAM));
}

#[test]
#[ignore = ".ci/long clients"]
fn sparqlwrapper() {
    script("tests/clients/sparqlwrapper.sh");
}

#[test]
#[ignore = ".ci/long clients"]
fn shapely_and_pyproj() {
    script("tests/clients/shapely.sh");
}

#[test]
#[ignore = ".ci/long clients"]
fn mcp() {
    let home = Home::small();
    let beam = home.start("dev", "--mcp-writes");
    beam.put("default", std::fs::read(source("node/program/cli/src/demo/sample.ttl")).unwrap())
        .expect(204);
    let token = home.token("assistant --role writer");
    let guarded = home.gateway("--tokens tokens.json --mcp-writes");
    let settings = [("BEAM_URL", &guarded.url), ("BEAM_TOKEN", &token)];
    run("the SDK of MCP", Command::new(source("tests/clients/mcp.sh")).envs(settings));

    let list = beam.post(
        "/mcp",
        "application/json",
        r#"{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}"#,
    );
    assert_eq!(list.expect(200).json()["result"]["tools"][4]["name"], "update");
}

#[test]
#[ignore = ".ci/long clients"]
fn clients_of_rdf4j_and_graphdb() {
    let home = Home::small();
    let _cluster = home.dev();
    let token = home.token("client --role admin --all-databases");
    run_script("tests/clients/rdflib-rdf4j.sh", &home, &token);
    run_script("tests/clients/graphdb.sh", &home, &token);
}

#[test]
#[ignore = ".ci/long clients"]
fn comunica() {
    script("tests/clients/comunica.sh");
}

#[test]
#[ignore = ".ci/long browsers"]
fn yasgui() {
    script("tests/clients/yasgui.sh");
}

#[test]
#[ignore = ".ci/long clients"]
fn jena() {
    let home = Home::small();
    let _cluster = with_sample(&home);
    succeeds(&home.run("database create shop"));
    run_script(
        "tests/clients/jena.sh",
        &home,
        &home.token("client --role writer --database default --database shop"),
    );
}

#[test]
#[ignore = ".ci/long clients"]
fn identity_provider() {
    let origin = format!("http://{}", free_address().unwrap());
    run(
        "sign-on",
        Command::new(source("tests/clients/sign-on.sh"))
            .envs([("BEAM", BEAM), ("BEAM_ORIGIN", &origin)]),
    );
}

#[test]
#[ignore = ".ci/long clients"]
fn keycloak() {
    let [origin, provider] = [(), ()].map(|()| format!("http://{}", free_address().unwrap()));
    let variables = [("BEAM", BEAM), ("BEAM_ORIGIN", &origin), ("KEYCLOAK_ORIGIN", &provider)];
    run("Keycloak", Command::new(source("tests/clients/keycloak.sh")).envs(variables));
}

#[test]
#[ignore = ".ci/long clients"]
fn system_calls_of_the_units() {
    let ports = ["BEAM_NODE_PORT", "BEAM_HTTP_PORT"]
        .map(|name| (name, free_address().unwrap().port().to_string()));
    run(
        "the filters of systemd",
        Command::new(source("tests/deploy/system-calls.sh")).env("BEAM", BEAM).envs(ports),
    );
}

#[test]
#[ignore = ".ci/long clients"]
fn prometheus() {
    script("tests/deploy/monitoring.sh");
}

#[test]
#[ignore = ".ci/long clients"]
fn debian_package() {
    run("the Debian package", Command::new(source("tests/deploy/package.sh")).env("BEAM", BEAM));
}

/// The suites of `tests/browser` that change the cluster or its databases. They have a cluster of
/// their own, and run beside the others.
const SUITES_THAT_ADMINISTER: [&str; 5] = ["admin", "cluster", "databases", "history", "shapes"];

#[test]
#[ignore = ".ci/long browsers"]
fn web_page_administers() {
    run_browser_suites(|suite| SUITES_THAT_ADMINISTER.contains(&suite));
}

#[test]
#[ignore = ".ci/long browsers"]
fn web_page_queries() {
    run_browser_suites(|suite| !SUITES_THAT_ADMINISTER.contains(&suite));
}

fn run_browser_suites(is_chosen: impl Fn(&str) -> bool) {
    if !is_installed("node")
        || !is_installed(&std::env::var("CHROMIUM").unwrap_or("chromium".into()))
    {
        return skip("the web page", "it needs node and chromium");
    }
    let (home, files_url) = (Home::replicated(), format!("http://{}", free_address().unwrap()));
    home.append("topology.toml", format!("[federation]\nallow = ['{files_url}']"));
    let beam = with_sample(&home);
    let backup = format!("backup file://{} --follow", home.path("backup").display());
    let _backup = is_chosen("admin").then(|| home.spawn(&backup));
    let token = home.token("own --role writer --read urn:test:own");
    let of_shop = home.token("shop --database shop");
    let guarded = home.gateway("--tokens tokens.json");
    let public = home.gateway("--tokens tokens.json --public");
    let files =
        std::fs::read_dir(source("tests/browser")).unwrap().map(|entry| entry.unwrap().path());
    let suite_of = |file: &std::path::Path| {
        Some(file.file_name()?.to_str()?.strip_suffix(".test.mjs")?.to_owned())
    };
    let tests: Vec<_> =
        files.filter(|file| suite_of(file).is_some_and(|suite| is_chosen(&suite))).collect();
    assert!(!tests.is_empty());
    let settings = [
        ("BEAM_URL", &beam.url),
        ("BEAM_GUARDED_URL", &guarded.url),
        ("BEAM_PUBLIC_URL", &public.url),
        ("BEAM_FILES_URL", &files_url),
        ("BEAM_TOKEN", &token),
        ("BEAM_SHOP_TOKEN", &of_shop),
    ];
    let options = ["--test", "--test-concurrency=1", "--test-reporter=tap"];
    let report = run("the web page", Command::new("node").args(options).args(tests).envs(settings));
    assert!(!report.contains("# SKIP"), "a test of the web page was skipped:\n{report}");
}
