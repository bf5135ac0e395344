//! Batches that are made on several threads have the facts and the errors that the plain reader
//! finds in generated files.

use super::*;
use crate::read::Options;
use beam_wire::command::FactRef;
use beam_wire::env::Sizes;
use beam_wire::env::dns::Resolver;
use beam_wire::settings::{DEFAULT_GRAPH, SHAPES_GRAPH};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::channel;

/// What a file has given.
#[derive(Debug, Default, PartialEq)]
struct Content {
    /// With duplicates.
    read: u64,
    facts: BTreeSet<Quad>,
    shapes: Vec<Quad>,
    errors: Vec<ReadError>,
}

fn node(chance: &mut StdRng) -> String {
    let number = chance.random_range(0..20);
    match chance.random_range(0..8) {
        0 => format!("_:b{number}"),
        1 => format!("<{DEFAULT_GRAPH}>"),
        2 => format!("<http://a/\\u006E{number}>"),
        _ => format!("<http://a/n{number}>"),
    }
}

fn object(chance: &mut StdRng) -> String {
    let literals = [
        r#""a""#,
        r#""a"@en"#,
        r#""a"@EN"#,
        r#""a"@en--rtl"#,
        r#""a"^^<http://www.w3.org/2001/XMLSchema#string>"#,
        r#""\u0061""#,
        r#""a \" . \n é"^^<urn:type>"#,
        "<<( _:b1 <urn:p> _:b2 )>>",
    ];
    if chance.random_bool(0.5) {
        node(chance)
    } else {
        literals.choose(chance).unwrap().to_string()
    }
}

fn graph(chance: &mut StdRng) -> String {
    match chance.random_range(0..8) {
        0 => format!("<{SHAPES_GRAPH}>"),
        1..4 => node(chance),
        _ => String::new(),
    }
}

fn triple(chance: &mut StdRng, invalid: f64) -> String {
    let faults = ["<a b>", r#""a"@1"#, r#""\uD800""#, "", "_:-"];
    let object = if chance.random_bool(invalid) {
        faults.choose(chance).unwrap().to_string()
    } else {
        object(chance)
    };
    format!("{} <http://a/n{}> {object}", node(chance), chance.random_range(0..3))
}

fn n_quads(chance: &mut StdRng, invalid: f64) -> String {
    let end = *["\n", "\r\n", "\r"].choose(chance).unwrap();
    let line = |_| match chance.random_range(0..30) {
        0 => format!("# a comment{end}{end}"),
        _ => format!("{} {} .{end}", triple(chance, invalid), graph(chance)).replace("  .", " ."),
    };
    (0..400).map(line).collect()
}

fn trig(chance: &mut StdRng, invalid: f64) -> String {
    let statement = |chance: &mut StdRng| match chance.random_range(0..6) {
        0 => format!("[] p:of ( 1 [ p:is {} ] ) .\n", object(chance)),
        1 => format!(
            "p:s{} p:of \"\"\"two .\nlines\"\"\", <relative> .\n",
            chance.random_range(0..9)
        ),
        _ => format!("{} .\n", triple(chance, invalid)),
    };
    let mut text = "@prefix p: <urn:first:> .\n".to_owned();
    for number in 0..150 {
        text += &match chance.random_range(0..60) {
            0 => format!("PREFIX p: <urn:{number}:>\n"),
            1 => format!("@base <http://b/{number}/> .\n"),
            2..8 => format!(
                "{} {{\n{}}}\n",
                graph(chance),
                String::from_iter((0..9).map(|_| statement(chance)))
            ),
            _ => statement(chance),
        };
    }
    text
}

fn plainly(quads: Quads) -> Content {
    let mut content = Content::default();
    for found in quads {
        match found {
            Ok(quad) if quad.graph == Some(Term::Iri(SHAPES_GRAPH.into())) => {
                content.shapes.push(quad)
            }
            Ok(quad) => {
                content.read += 1;
                content.facts.insert(quad);
            }
            Err(error) => content.errors.push(error),
        }
    }
    content
}

/// Also returns the end of each batch.
async fn in_parallel(env: &Env, quads: Quads, facts_max: usize) -> (Content, Vec<FactPosition>) {
    let ((to_shapes, shapes), (to_errors, errors)) = (channel(), channel());
    let report = move |error: &ReadError| to_errors.send(error.clone()).map_err(io::Error::other);
    let batches = batches(quads, facts_max).divert_shapes(to_shapes).skip_invalid(report);
    let batches: Vec<Batch> = batches.in_parallel(env).map(Result::unwrap).collect().await;

    let mut content = Content {
        shapes: shapes.iter().map(|(_, quad)| quad).collect(),
        errors: errors.iter().collect(),
        ..Content::default()
    };
    let ends = batches.iter().map(|batch| batch.end.clone()).collect();
    for batch in batches {
        assert!(batch.read <= facts_max as u64);
        content.read += batch.read;
        // Decoding checks that each term is valid, distinct, and used in a place where it may be.
        let body = Command::Transact(transact(batch)).encode();
        let Ok(Command::Transact(Transact { terms, inserts, .. })) = Command::decode(&body) else {
            panic!("invalid")
        };
        let term = |number: u32| terms[number as usize].clone();
        content.facts.extend(inserts.into_iter().map(
            |FactRef { subject, predicate, object, graph }| Quad {
                fact: [subject, predicate, object].map(term),
                graph: graph.map(term),
            },
        ));
    }
    (content, ends)
}

#[tokio::test]
async fn threads_change_no_fact_no_label_and_no_place_of_an_error() {
    let (env, sizes) = (Env::real(Arc::new(Resolver::new(&[]).unwrap())), Sizes::tiny());
    let home = tempfile::tempdir().unwrap();
    let mut errors = 0;
    for seed in 0..60 {
        let mut chance = StdRng::seed_from_u64(seed);
        let invalid = *[0.0, 0.01, 0.2].choose(&mut chance).unwrap();
        let (name, text) = match seed % 2 {
            0 => ("facts.nq", n_quads(&mut chance, invalid)),
            _ => ("facts.trig", trig(&mut chance, invalid)),
        };
        let path = home.path().join(name);
        std::fs::write(&path, text).unwrap();
        let graph = chance.random_bool(0.3).then(|| Term::Iri("http://a/n1".into()));
        let options = Options {
            graph,
            sizes: sizes.clone(),
            keeps_labels: seed % 5 == 0,
            ..Options::default()
        };
        let open = || options.open(&path, None).unwrap();

        let expected = plainly(open());
        let (content, ends) = in_parallel(&env, open(), chance.random_range(1..100)).await;
        assert_eq!(content, expected, "seed {seed}");
        errors += content.errors.len();

        // A load with other batches goes on at any mark.
        let mark = ends.choose(&mut chance).unwrap();
        let (to_shapes, shapes) = channel();
        let mut rest = batches(open(), 7).divert_shapes(to_shapes).skip_invalid(|_| Ok(()));
        assert_eq!(rest.skip_to(mark.facts, &mark.hash), Ok(true), "seed {seed}");
        let last =
            rest.in_parallel(&env).map(|batch| batch.unwrap().end).collect::<Vec<_>>().await.pop();
        assert_eq!(last.as_ref().unwrap_or(mark).hash, ends.last().unwrap().hash, "seed {seed}");
        assert_eq!(
            Vec::from_iter(shapes.iter().map(|(_, quad)| quad)),
            expected.shapes,
            "seed {seed}"
        );
    }
    assert!(errors > 100, "{errors}");
    assert!(!sizes.never_reached().contains(&Size::TurtleBytes));
}

/// The facts of the batches, and the number that each file has in them.
fn gathered(batches: impl Iterator<Item = Batch>) -> (BTreeSet<Quad>, BTreeMap<usize, u64>) {
    let (mut facts, mut counts) = (BTreeSet::new(), BTreeMap::new());
    for batch in batches {
        assert_eq!(
            batch.files.iter().map(|(_, facts)| facts).sum::<u64>(),
            batch.builder.len() as u64
        );
        batch.files.iter().for_each(|(file, facts)| *counts.entry(*file).or_default() += facts);
        let Transact { terms, inserts, .. } = transact(batch);
        let term = |number: u32| terms[number as usize].clone();
        let quad = |FactRef { subject, predicate, object, graph }| Quad {
            fact: [subject, predicate, object].map(term),
            graph: graph.map(term),
        };
        facts.extend(inserts.into_iter().map(quad));
    }
    (facts, counts)
}

#[test]
fn batches_span_files_but_an_error_costs_no_fact_of_an_earlier_file() {
    let home = tempfile::tempdir().unwrap();
    for seed in 0..100 {
        let mut chance = StdRng::seed_from_u64(seed);
        let failing = chance.random_range(1..60);
        let write = |number: usize| {
            let path = home
                .path()
                .join(format!("{seed}-{number}.{}", ["nt", "ttl"].choose(&mut chance).unwrap()));
            let facts = (0..chance.random_range(0..8))
                .map(|fact| format!("_:b <urn:file:{number}> \"{fact}\" .\n"));
            let text =
                String::from_iter(facts) + if number == failing { "<urn:oops> .\n" } else { "" };
            std::fs::write(&path, text).map(|()| path).unwrap()
        };
        let paths = Vec::from_iter((0..40).map(write));
        let open = |path: &std::path::Path| Options::default().open(path, None);

        let others = paths.clone().into_iter().skip(1).map(move |path| open(&path));
        let (all, errors): (Vec<_>, Vec<_>) =
            batches(open(&paths[0]).unwrap(), 50).followed_by(others).partition(Result::is_ok);
        assert!(all.len() <= 7, "seed {seed}: {} batches", all.len());
        let errors = Vec::from_iter(errors.into_iter().map(Result::unwrap_err));
        assert_eq!(
            errors.first().map(|error| error.file),
            Some(failing).filter(|failing| *failing < paths.len())
        );

        let (facts, counts) = gathered(all.into_iter().map(Result::unwrap));
        let mut expected = BTreeSet::new();
        for (number, path) in paths.iter().enumerate().take(failing + 1) {
            let taken = errors
                .first()
                .filter(|_| number == failing)
                .map_or(usize::MAX, |error| error.taken as usize);
            let own = Vec::from_iter(open(path).unwrap().take(taken).map(Result::unwrap));
            assert_eq!(
                counts.get(&number).copied().unwrap_or(0),
                own.len() as u64,
                "seed {seed}, file {number}"
            );
            expected.extend(own);
        }
        assert_eq!(facts, expected, "seed {seed}");
    }
}
