//! The programs of Jena 6 and RDF4J 5, which `tests/clients/install.sh` fetches.

use crate::inputs::{read_source, source};
use crate::processes::{Expect, Home, Server};
use beam_server::local::ports::free_address;
use beam_testbed::Process;
use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

/// Runs a program of `tests/clients` with Jena.
fn jena(program: &str) -> Command {
    let libraries =
        std::env::var("BEAM_JENA_6").expect("tests/clients/install.sh sets BEAM_JENA_6");
    let mut command = Command::new("java");
    command
        .args(["-XX:TieredStopAtLevel=1", "-Dfile.encoding=UTF-8", "-cp", &libraries])
        .arg(source("tests/clients").join(program));
    command
}

/// A real Fuseki with TDB2, which serves `/ds`.
pub fn start_fuseki(home: &Path) -> Server {
    let address = free_address().unwrap();
    let mut process =
        Process::spawn(jena("Fuseki.java").arg("serve").arg(home).arg(address.to_string()))
            .unwrap();
    process.wait_until("Fuseki listens", |_| TcpStream::connect(address).is_ok()).unwrap();
    let fuseki = Server::at(format!("http://{address}"), process);
    fuseki.get("/ds/sparql?query=ASK%7B%7D").expect(200);
    fuseki
}

#[track_caller]
fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    text
}

#[test]
#[ignore = ".ci/long clients"]
fn jenas_client_for_fuseki_does_its_jobs_as_with_fuseki() {
    let home = Home::small();
    let (beam, fuseki) = (home.dev(), start_fuseki(&home.path("fuseki")));
    beam.post("/db/$/datasets", super::FORM, "dbName=ds").expect(200);
    let [own, expected] = [format!("{}/db", beam.url), fuseki.url.clone()]
        .map(|url| output_of(jena("WithFusekiClient.java").arg(url + "/ds")));
    own.lines().zip(expected.lines()).for_each(|(own, expected)| assert_eq!(own, expected));
    assert!(own.lines().count() == expected.lines().count() && own.lines().count() > 40, "{own}");
}

#[test]
#[ignore = ".ci/long clients"]
fn updates_with_quoted_triples_agree_with_rdf4j() {
    let home = Home::small();
    let beam = home.dev();
    let libraries =
        std::env::var("BEAM_RDF4J_5").expect("tests/clients/install.sh sets BEAM_RDF4J_5");
    let report = output_of(
        Command::new("java")
            .args(["-XX:TieredStopAtLevel=1", "-cp", &libraries])
            .arg(source("tests/clients/Rdf4jStar.java"))
            .args([&beam.url, "150"]),
    );
    assert!(report.trim().parse().is_ok_and(|rows: usize| rows > 10_000), "{report:.6000}");
}

/// The manual gives the reason for each test that fails.
#[test]
#[ignore = ".ci/long clients"]
fn rdf4j_passes_its_suite_for_repositories() {
    let home = Home::small();
    let beam = home.dev();
    let libraries =
        std::env::var("BEAM_RDF4J_5").expect("tests/clients/install.sh sets BEAM_RDF4J_5");
    let classes = home.path("classes");
    output_of(
        Command::new("javac")
            .args(["-proc:none", "-cp", &libraries, "-d"])
            .arg(&classes)
            .arg(source("tests/clients/Rdf4jSuite.java")),
    );
    let class_path = format!("{libraries}:{}", classes.display());
    let report = output_of(Command::new("java").args([
        "-XX:TieredStopAtLevel=1",
        "-cp",
        &class_path,
        "Rdf4jSuite",
        &beam.url,
    ]));

    let manual = read_source("docs/reference/conformance.md");
    let outcomes = report
        .lines()
        .filter_map(|line| Some((line.split_once('\t')?.0, line.split('\t').nth(1)?, line)));
    let mut counts = BTreeMap::<_, usize>::new();
    for (outcome, name, line) in outcomes {
        *counts.entry(outcome).or_default() += 1;
        assert!(
            outcome != "failed"
                || manual.contains(&format!("`{}`", name.rsplit('.').next().unwrap())),
            "{line}"
        );
    }
    assert!(counts["passed"] >= 990, "{counts:?}");
}
