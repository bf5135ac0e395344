//! Runs the examples of pages in docs/.

use super::other_store::OtherStore;
use crate::inputs::source;
use crate::processes::{Expect, Home};

/// `toml` is added to the topology, `turtle` is stored, `sh` and `sparql` are run, and `csv` is the
/// answer of the query before it. Turtle that begins with a comment is the file of that name. A
/// command that says `# fails` must exit with 1.
fn run(page: &str, adapt: impl Fn(String) -> String) {
    let text = adapt(std::fs::read_to_string(source("docs").join(page)).unwrap());
    let blocks = Vec::from_iter(
        text.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap()),
    );
    let home = Home::small();
    for (_, settings) in blocks.iter().filter(|(language, _)| *language == "toml") {
        home.append("topology.toml", settings);
    }
    let beam = home.dev();
    let mut answer = None;
    for (language, code) in blocks {
        match language {
            "turtle" if code.starts_with("# ") => {
                home.write(code[2..].lines().next().unwrap(), code)
            }
            "turtle" => assert!(
                beam.post("/store?default", "text/turtle", code).reply().status < 300,
                "{code}"
            ),
            "sh" => {
                for line in code.lines() {
                    let (command, comment) = line
                        .strip_prefix("beam ")
                        .map(|own| own.split_once(" # ").unwrap_or((own, "")))
                        .unwrap();
                    let output = home.run(&command.replace('\'', ""));
                    assert_eq!(
                        output.status.code(),
                        Some(comment.starts_with("fails").into()),
                        "{line}: {output:?}"
                    );
                }
            }
            "sparql" if code.contains("SELECT") => {
                answer = Some(beam.query(code).header("accept", "text/csv").expect(200).text())
            }
            "sparql" => drop(beam.update(code).expect(204)),
            "csv" => assert_eq!(answer.take().unwrap().replace('\r', ""), code),
            other => assert!(["toml", "text"].contains(&other), "{page} has a block of {other}"),
        }
    }
}

#[test]
fn text_search() {
    run("query/text-search.md", |text| text);
}

#[test]
fn geosparql() {
    // The page lists the prefixes of all its queries once.
    run("query/geosparql.md", |text| {
        let prefixes =
            text.split("```text\n").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
        text.replace("```sparql\n", &format!("```sparql\n{prefixes}"))
    });
}

#[test]
fn federation() {
    let other = OtherStore::with("<urn:oslo> <urn:name> 'Oslo' . <urn:rome> <urn:name> 'Rome' .");
    run("query/federation.md", |text| text.replace("https://data.example.org", &other.url));
}

#[test]
fn shacl() {
    run("data/shacl.md", |text| text);
}

#[test]
fn inference() {
    run("data/inference.md", |text| text);
}
