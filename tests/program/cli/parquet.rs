//! Parquet exports, as DuckDB reads them. `.ci/install` installs it.

use crate::processes::{Home, fails, says, succeeds};
use beam_testbed::skip;
use serde_json::{Value, json};

const XSD: &str = "http://www.w3.org/2001/XMLSchema#";
const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";
/// Together the texts of so many facts fill more than one group of rows.
const LONG_TEXTS: usize = 2200;

/// The rows of a query that DuckDB runs in the cluster's directory.
fn duckdb(home: &Home, sql: &str) -> Value {
    // A slow query would print a progress bar.
    let script = "import duckdb, json, sys; duckdb.sql('SET enable_progress_bar = false'); \
                  print(json.dumps(duckdb.sql(sys.argv[1]).fetchall()))";
    let output = home.program(&python()).args(["-c", script, sql]).output().unwrap();
    serde_json::from_str(&succeeds(&output)).unwrap()
}

fn python() -> String {
    std::env::var("BEAM_PYTHON").unwrap_or("python3".into())
}

#[test]
#[ignore = ".ci/long clients"]
fn duckdb_reads_each_kind_of_term() {
    let has_duckdb = std::process::Command::new(python()).args(["-c", "import duckdb"]).output();
    if !has_duckdb.is_ok_and(|output| output.status.success()) {
        return skip("DuckDB", "it is not installed: see tests/clients/install.sh");
    }
    let home = Home::small();
    let _cluster = home.dev();
    succeeds(&home.run("export empty.parquet"));
    assert_eq!(duckdb(&home, "SELECT count(number) FROM 'empty.parquet/*.parquet'"), json!([[0]]));

    let padding = "x".repeat(16_000);
    let long = String::from_iter(
        (0..LONG_TEXTS).map(|i| format!("<urn:{i}> <urn:long> '{i}{padding}' .\n")),
    );
    let kinds = format!(
        r#"<urn:s> <urn:1> <urn:o> ; <urn:2> "a\t\"b\"\n=ü" ; <urn:3> "Tag"@de-AT ; <urn:4> "نص"@ar--rtl ; <urn:5> 007 ;
            <urn:6> "1e3"^^<{XSD}float> ; <urn:7> "300"^^<{XSD}byte> ; <urn:8> <<( <urn:a> <urn:b> "c" )>> ; <urn:9> "" .
        <urn:g> {{ <urn:s> <urn:knows> [ <urn:age> 1.5 ] }}"#
    );
    home.write("facts.trig", long + &kinds);
    succeeds(&home.run("load facts.trig"));
    says(&home.run("export --format parquet facts"), &["2,211 facts"]);

    let objects =
        "SELECT graph, kind, text, datatype, language, direction, number FROM 'facts/*.parquet'
        WHERE subject = 'urn:s' AND graph IS NULL ORDER BY predicate";
    let expected = json!([
        [null, "iri", "urn:o", null, null, null, null],
        [null, "literal", "a\t\"b\"\n=ü", format!("{XSD}string"), null, null, null],
        [null, "literal", "Tag", format!("{RDF}langString"), "de-at", null, null],
        [null, "literal", "نص", format!("{RDF}dirLangString"), "ar", "rtl", null],
        [null, "literal", "007", format!("{XSD}integer"), null, null, 7.0],
        [null, "literal", "1e3", format!("{XSD}float"), null, null, 1000.0],
        [null, "literal", "300", format!("{XSD}byte"), null, null, null],
        [null, "triple", "<<( <urn:a> <urn:b> \"c\" )>>", null, null, null, null],
        [null, "literal", "", format!("{XSD}string"), null, null, null],
    ]);
    assert_eq!(duckdb(&home, objects), expected);
    let joined = "SELECT a.graph, a.kind, b.number FROM 'facts/*.parquet' a JOIN \
                  'facts/*.parquet' b ON a.text = b.subject";
    assert_eq!(duckdb(&home, joined), json!([["urn:g", "blank", 1.5]]));
    let long = "SELECT count(*), count(DISTINCT text) FROM 'facts/*.parquet' WHERE subject[5:] || \
                'x' = text[:len(subject) - 3]";
    assert_eq!(duckdb(&home, long), json!([[LONG_TEXTS, LONG_TEXTS]]));

    fails(&home.run("export --format parquet facts"), 1, &["facts", "exists already"]);
    fails(&home.run("export --format parquet"), 1, &["a directory of files"]);
}
