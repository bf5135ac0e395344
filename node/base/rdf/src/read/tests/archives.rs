//! Zip archives, and files whose names are unknown or wrong.

use super::*;
use crate::batch::batches;
use std::io::{Cursor, Write};
use zip::write::SimpleFileOptions;

const TURTLE: &str = "# About ann.\n@prefix : <x:> .\n_:b :p :o .\n";
const LINE: &str = "_:b <x:p> <x:o> .\n";
const XML: &str = "<r:RDF xmlns:r='http://www.w3.org/1999/02/22-rdf-syntax-ns#' \
                   xmlns:x='x:'>\n<r:Description r:nodeID='b'><x:p>o</x:p></r:Description></r:RDF>";
const JSON: &str = r#"{"@id": "_:b", "x:p": "o"}"#;

pub(super) fn zipped(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in members {
        archive.start_file(*name, SimpleFileOptions::default()).unwrap();
        archive.write_all(content).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

fn gzipped(content: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

fn body(name: &str, content: &[u8]) -> Result<Quads, ReadError> {
    Options::default().read_body(
        Cursor::new(content.to_vec()),
        name,
        None,
        1,
        Allowance::new(u64::MAX, 1 << 30),
    )
}

fn facts(name: &str, content: &[u8]) -> Result<Vec<Quad>, String> {
    body(name, content).and_then(Iterator::collect).map_err(|error: ReadError| error.to_string())
}

#[test]
fn members_are_read_in_order_with_their_own_blank_nodes() {
    let inner = zipped(&[("deep.nt.gz", &gzipped(LINE.as_bytes()))]);
    let archive = zipped(&[
        ("dump/z.n3", TURTLE.as_bytes()),
        ("dump/a.nt", LINE.as_bytes()),
        ("dump/b.nt", LINE.as_bytes()),
        ("dump/inner.zip", &inner),
        ("dump/no-name", XML.as_bytes()),
        ("dump/catalog.xml", b"<?xml version='1.0'?><catalog/>"),
        ("README.md", TURTLE.as_bytes()),
        ("LICENSE", b"Use it as you like."),
        ("__MACOSX/dump/._a.nt", b"\0\x05\x16\x07"),
        ("dump/.DS_Store", b"\0\0\0\x01"),
    ]);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("all.zip");
    std::fs::write(&path, &archive).unwrap();
    let of_file = || Options::default().open(&path, None).unwrap();

    for quads in
        [of_file(), body("all", &archive).unwrap(), body("all.zip.gz", &gzipped(&archive)).unwrap()]
    {
        let progress = quads.progress();
        let subjects = Vec::from_iter(quads.map(|quad| quad.unwrap().fact[0].clone()));
        assert!(subjects.len() == 5 && subjects.is_sorted_by(|a, b| a != b), "{subjects:?}");
        let others = progress.other_members();
        let names =
            Vec::from_iter(others.names.iter().map(|name| name.rsplit('/').next().unwrap()));
        assert_eq!((names, others.count), (vec!["LICENSE", "README.md", "catalog.xml"], 3));
    }

    // An interrupted load finds its place in any member, with the same blank nodes.
    let ends = Vec::from_iter(batches(of_file(), 1).map(|batch| batch.unwrap().end));
    assert_eq!(
        Vec::from_iter(ends.iter().map(|end| end.sample.clone())),
        Vec::from_iter(of_file().flatten())
    );
    for (number, end) in ends.iter().enumerate() {
        let mut rest = batches(of_file(), 100);
        assert!(rest.skip_to(end.facts, &end.hash).unwrap());
        assert_eq!(rest.map(|batch| batch.unwrap().read).sum::<u64>(), 4 - number as u64);
    }
}

#[test]
fn errors_name_the_member_and_the_line() {
    let invalid = format!("{LINE}oops\n");
    let archive = zipped(&[
        ("a.nt", LINE.as_bytes()),
        ("d/b.nt", invalid.as_bytes()),
        ("e.nt", LINE.as_bytes()),
    ]);
    assert!(facts("all.zip", &archive).unwrap_err().starts_with("all.zip/d/b.nt:2:1: "));
    let error = batches(body("all.zip", &archive).unwrap(), 10).find_map(Result::err).unwrap();
    assert_eq!((error.cause.file.as_str(), error.cause.line), ("all.zip/d/b.nt", Some(2)));
    assert_eq!(
        body("all.zip", &archive).unwrap().flatten().count(),
        3,
        "reading goes on after an invalid line"
    );

    let one = zipped(&[("a.nt", LINE.as_bytes())]);
    let entry = one.windows(4).position(|four| four == b"PK\x01\x02").unwrap();
    let changed = |at: usize, bits: u8| {
        let mut archive = one.clone();
        archive[entry + at] ^= bits;
        archive
    };
    assert_eq!(
        facts("all.zip", &changed(10, 1)).unwrap().len(),
        1,
        "a short stream of Deflate is one of Deflate64, too"
    );
    for (archive, says) in [
        (one[..one.len() - 30].to_vec(), "all.zip: the zip archive is damaged or incomplete"),
        (changed(16, 1), "all.zip/a.nt: the zip archive is damaged: the size or the checksum"),
        (changed(8, 1), "all.zip/a.nt: it is encrypted"),
        (changed(10, 6), "all.zip/a.nt: its method of compression"),
        (zipped(&[]), "all.zip: the archive has no RDF file"),
        (
            zipped(&[("a.csv", b"a,b\n1,2\n")]),
            "no RDF file, but other files, such as all.zip/a.csv",
        ),
        (zipped(&[("a.ttl", b"<!DOCTYPE html><html>")]), "all.zip/a.ttl: this is a web page"),
    ] {
        let error = facts("all.zip", &archive).unwrap_err();
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn archives_have_limits() {
    let nested =
        |layers| (0..layers).fold(LINE.as_bytes().to_vec(), |inner, _| zipped(&[("in", &inner)]));
    assert_eq!(facts("deep", &nested(4)).unwrap().len(), 1);
    assert!(
        facts("deep", &nested(5))
            .unwrap_err()
            .contains("deep/in/in/in/in: it is packed more than 4 times")
    );

    let comments =
        zstd::encode_all(format!("#{}\n", " ".repeat(1 << 20)).as_bytes(), 1).unwrap().repeat(17);
    let error = facts("bomb.zip", &zipped(&[("a.nt.zst", &comments)])).unwrap_err();
    assert!(
        error.contains("bomb.zip/a.nt.zst") && error.contains("more than 1000 times its size"),
        "{error}"
    );

    // Each of these archives has only its directory, in which one entry is repeated.
    let one = zipped(&[(".a", b"")]);
    let place = |magic: &[u8]| one.windows(4).position(|four| four == magic).unwrap();
    let (entry, end) = (place(b"PK\x01\x02"), place(b"PK\x05\x06"));
    let directory = one[entry..end].repeat(60_000);
    let mut many = [&one[..entry], &directory, &one[end..end + 8]].concat();
    many.extend([60_000_u16.to_le_bytes(); 2].concat());
    many.extend([(directory.len() as u32).to_le_bytes(), (entry as u32).to_le_bytes()].concat());
    many.extend([0, 0]);
    let many = zstd::encode_all(&many[..], 1).unwrap();
    let error = facts("many.zip", &zipped(&[("1.zip", &many), ("2.zip", &many)])).unwrap_err();
    assert!(error.contains("many.zip/2.zip: the archive has more than 100000 members"), "{error}");
}

#[test]
fn the_content_decides_where_the_name_is_unknown_or_wrong() {
    let in_graph =
        [("_:b <x:p> <x:o> <x:g> .", true), ("PREFIX : <x:>\nGRAPH :g { _:b :p :o }", true)];
    for (text, has_graph) in
        [TURTLE, LINE, XML, JSON].map(|text| (text, false)).into_iter().chain(in_graph)
    {
        let utf_16 =
            Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes));
        for name in ["data", "data.txt", "a.owl", "a.ttl", "a.nt", "a.jsonld", "a.json.gz", "a.csv"]
        {
            for content in [text.as_bytes(), &gzipped(text.as_bytes()), &utf_16] {
                let found =
                    facts(name, content).unwrap_or_else(|error| panic!("{error} in {text}"));
                assert_eq!(
                    (found.len(), found[0].graph.is_some()),
                    (1, has_graph),
                    "{name}: {text}"
                );
            }
        }
    }
    let late_graph = format!("{}_:b <x:p> <x:o> <x:g> .", LINE.repeat(5000));
    assert_eq!(facts("export", late_graph.as_bytes()).unwrap().len(), 5001);

    for (name, text, says) in [
        ("a.csv", "name\nAnn", "this is a table"),
        ("a.ttl", "name;age\r\nAnn;41\r\n", "this is a table"),
        ("a.rdf", "<!doctype html>\n<html lang=en>", "web page"),
        ("a.gpx", "<?xml version='1.0'?><gpx/>", "this is XML"),
        ("package.json", r#"{"name": "beam"}"#, "holds no RDF"),
        ("notes", "Remember the milk.", "neither its name nor its content"),
        ("empty", "", "neither its name nor its content"),
        ("a.nt", "<x:s> <x:p> oops .", "a.nt:1:13"),
    ] {
        let error = facts(name, text.as_bytes()).unwrap_err();
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn no_triple_of_a_formula_is_asserted() {
    for rule in [
        "{ :a :p :b } => { :c :p :d } .",
        ":ann :says { :a :p :b . :c :p :d } .",
        "{ ?x :p :b } :implies { } .",
    ] {
        let text = format!("{TURTLE}{rule}\n:s :p :o .");
        let error = facts("rules.n3", text.as_bytes()).unwrap_err();
        assert!(error.starts_with("rules.n3:4:1: ") && error.contains("rules of N3"), "{error}");
        assert_eq!(body("rules.n3", text.as_bytes()).unwrap().flatten().count(), 2, "{rule}");
    }
    let unnamed = format!("{TURTLE}{{ :a :p :b }} => {{ :c :p :d }} .");
    assert!(facts("stdin", unnamed.as_bytes()).unwrap_err().contains("rules of N3"));
    assert!(
        facts("a.n3", b"@forAll <x:a> .")
            .unwrap_err()
            .contains("only the part of N3 that is Turtle")
    );
}
