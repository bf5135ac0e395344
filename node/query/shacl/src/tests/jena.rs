//! Whole validation has the results of Apache Jena's `jena-shacl`, which `.ci/install` fetches.
//!
//! Jena validates the data together with the shapes graph, as the publishers of ontologies do. Its
//! results about the vocabulary itself are dropped.

use super::generated::{Case, results, results_of_data};
use super::{quads, triples, validate_all};
use beam_engine::testing::w3c;
use beam_rdf::convert::to_quad;
use beam_wire::shacl::{SH, ValidationReport};
use oxrdf::Quad;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use std::process::Command;

const SEEDS: u64 = 30;
const PROGRAM: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/clients/ValidateWithJena.java");

/// The data and the shapes graph of a validation.
type Input = [Vec<Quad>; 2];

#[test]
#[ignore = ".ci/long clients"]
fn whole_validation_agrees_with_jena() {
    let cases = (0..SEEDS).flat_map(|seed| Case::draw_all(&mut StdRng::seed_from_u64(seed)));
    let mut inputs = Vec::from_iter(cases.map(|case| [quads(&case.data), case.shapes_graph()]));
    inputs.extend(with_published_shapes());

    let mut compared = 0;
    for ([data, shapes], of_jena) in inputs.iter().zip(reports_of_jena(&inputs)) {
        let own = results(&validate_all(data, shapes).unwrap());
        let expected = results_of_data(&of_jena);
        let [only_own, only_expected] = [&own - &expected, &expected - &own];
        assert!(
            own == expected,
            "only Beam: {only_own:?}\nonly Jena: {only_expected:?}\n{}\n{}",
            text(data),
            text(shapes)
        );
        compared += own.len();
    }
    assert!(compared > inputs.len() / 2, "only {compared} results were compared");
}

/// Nodes of DCAT-AP's classes, with its properties and with values of all kinds.
fn with_published_shapes() -> Vec<Input> {
    let Some(directory) = w3c::suite("data", "ontologies") else { return Vec::new() };
    let mut shapes = Vec::new();
    for (number, name) in
        (1..).zip(["dcat-ap-shapes", "dcat-ap-range", "dcat-ap-shapes_recommended"])
    {
        let file =
            beam_rdf::read::open(&directory.join(format!("{name}.ttl.zst")), None, number).unwrap();
        shapes.extend(file.map(|quad| to_quad(&quad.unwrap()).unwrap()));
    }
    // Jena ignores this unknown term, and Beam refuses it.
    shapes.retain(|quad| quad.predicate.as_str().strip_prefix(SH) != Some("shape"));
    let [classes, properties] = ["targetClass", "path"].map(|name| {
        let own =
            shapes.iter().filter(|quad| quad.predicate.as_str().strip_prefix(SH) == Some(name));
        Vec::from_iter(
            own.filter(|quad| quad.object.is_named_node()).map(|quad| quad.object.to_string()),
        )
    });

    let values = [":n0", ":n1", ":n2", ":n3", "'text'", "'Text'@de", "7", "1.5"];
    let input = |seed| {
        let random = &mut StdRng::seed_from_u64(seed);
        let mut data = String::new();
        for node in 0..20 {
            data += &format!(":n{node} a {} . ", classes.choose(random).unwrap());
            for _ in 0..30 {
                data += &format!(
                    ":n{node} {} {} . ",
                    properties.choose(random).unwrap(),
                    values.choose(random).unwrap()
                );
            }
        }
        [quads(&data), shapes.clone()]
    };
    (0..4).map(input).collect()
}

fn reports_of_jena(inputs: &[Input]) -> Vec<ValidationReport> {
    let home = tempfile::tempdir().unwrap();
    let file = |number: usize, name: &str| home.path().join(format!("{number}-{name}.nt"));
    for (number, [data, shapes]) in inputs.iter().enumerate() {
        std::fs::write(file(number, "data"), text(data)).unwrap();
        std::fs::write(file(number, "shapes"), text(shapes)).unwrap();
    }

    let classes = std::env::var("BEAM_JENA_6").expect("tests/clients/install.sh sets BEAM_JENA_6");
    let mut java = Command::new("java");
    let output = java
        .args(["-cp", &classes, PROGRAM])
        .arg(home.path())
        .arg(inputs.len().to_string())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let report =
        |number| triples(&quads(&std::fs::read_to_string(file(number, "report")).unwrap()));
    (0..inputs.len()).map(|number| ValidationReport { triples: report(number) }).collect()
}

fn text(quads: &[Quad]) -> String {
    quads.iter().map(|quad| format!("{quad} .\n")).collect()
}
