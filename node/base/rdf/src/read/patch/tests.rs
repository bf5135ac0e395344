use super::*;
use beam_wire::term::{Direction, XSD};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::io::Cursor;

const MEMORY_BYTES: usize = 1 << 20;

fn changes_of(patch: impl Into<Vec<u8>>, memory_bytes: usize) -> Result<Changes, ReadError> {
    let mut changes = Changes::new(memory_bytes);
    PatchReader::new(Cursor::new(patch.into()), "p")?.read_all(&mut changes)?;
    Ok(changes)
}

fn read(patch: impl Into<Vec<u8>>) -> Result<Vec<FactChange>, ReadError> {
    Ok(changes_of(patch, MEMORY_BYTES)?.net().unwrap().map(Result::unwrap).collect())
}

fn iri(text: &str) -> Term {
    Term::Iri(text.into())
}

fn blank(label: &str) -> Term {
    Term::Blank(label.into())
}

fn typed(lexical: &str, datatype: &str) -> Term {
    Term::Literal { lexical: lexical.into(), datatype: format!("{XSD}{datatype}") }
}

#[test]
fn every_kind_of_term_is_read_as_it_was_written() {
    let objects = [
        blank("00ab"),
        blank("a123456789abcdef0123456789abcdef"),
        blank("0000000000000abc.c3a9-1"),
        blank(&crate::label::from_foreign("a:b> \n")),
        iri("http://example.org/100%/[é]\u{2028}"),
        Term::string("\"\\\r\nTC .\n\0\u{2028} # "),
        Term::string(""),
        typed("007", "integer"),
        Term::LangLiteral { lexical: "x".into(), language: "a-b".into(), direction: None },
        Term::LangLiteral {
            lexical: "x".into(),
            language: "ar".into(),
            direction: Some(Direction::Rtl),
        },
        Term::Triple(Box::new([blank("b"), iri("urn:p"), blank("c")])),
    ];
    for object in objects {
        for (inserted, graph) in
            [(true, None), (false, Some(iri("urn:g"))), (true, Some(blank("g")))]
        {
            let change =
                FactChange { inserted, fact: [blank("s"), iri("urn:p"), object.clone()], graph };
            let mut rows = crate::write::patch::PatchWriter::default();
            rows.row(&change);
            let patch =
                format!("\u{FEFF}# a comment\r\n{BEGIN}\r\n\n{}\r\n{COMMIT}", rows.text.trim_end());
            let utf_16 = Vec::from_iter(patch.encode_utf16().flat_map(u16::to_le_bytes));
            assert_eq!(read_keeping(utf_16), vec![change.clone()]);
            assert_eq!(read_keeping(patch.into()), vec![change]);
        }
    }
}

fn read_keeping(patch: Vec<u8>) -> Vec<FactChange> {
    let checks = Checks { odd_terms: crate::read::OddTerms::Keep, ..Checks::default() };
    let mut changes = Changes::new(MEMORY_BYTES);
    PatchReader::new(Cursor::new(patch), "p")
        .unwrap()
        .with_checks(checks)
        .read_all(&mut changes)
        .unwrap();
    changes.net().unwrap().map(Result::unwrap).collect()
}

#[test]
fn no_comment_chooses_the_checks() {
    for comment in ["transaction 1.1", "snapshot 1.1", "checked by Beam"] {
        let error =
            read(format!("TX .\n# {comment}\nA <http://a/%zz> <x:p> 1 .\nTC .")).unwrap_err();
        assert!(error.message.contains("is not a valid IRI"), "{error}");
    }
}

#[test]
fn the_short_forms_of_turtle_and_the_labels_of_jena_are_read() {
    let table = [
        ("01", typed("01", "integer")),
        ("-.5", typed("-.5", "decimal")),
        ("+1.E-3", typed("+1.E-3", "double")),
        ("false", typed("false", "boolean")),
        (r"ex:a\.b.c\#", iri("urn:ex:a.b.c#")),
        (":", iri("urn:empty:")),
        (r#"'"'^^ex:t"#, Term::Literal { lexical: "\"".into(), datatype: "urn:ex:t".into() }),
        ("'''a\r\n# ''b'''", Term::string("a\r\n# ''b")),
        (r#""\uD83D\uDE00\U0001F600\b""#, Term::string("😀😀\u{8}")),
        (
            "\"x\"@EN-gb",
            Term::LangLiteral { lexical: "x".into(), language: "en-gb".into(), direction: None },
        ),
        ("<_:a-b>", blank("a-b")),
        ("_:a-b", blank("a-b")),
        ("<_:-7f:1>", blank("escaped_2d37663a31")),
        (
            "<<( _:a ex:p 1)>>",
            Term::Triple(Box::new([blank("a"), iri("urn:ex:p"), typed("1", "integer")])),
        ),
    ];
    for (text, object) in table {
        for end in [".", " <urn:x-arq:DefaultGraphNode> . # done"] {
            let head = "H id <uuid:1> . PA ex: <urn:ex:> .\nH prev <uuid:0>\nPA '' \"urn:empty:\" \
                        <urn:g> .\n";
            let change = FactChange {
                inserted: true,
                fact: [iri("x:s"), iri("x:p"), object.clone()],
                graph: None,
            };
            assert_eq!(
                read(format!("{head}A <x:s>\n\t<x:p> {text}{end}")),
                Ok(vec![change]),
                "{text}"
            );
        }
    }
}

#[test]
fn an_invalid_or_incomplete_patch_is_refused_with_its_line() {
    let deep = format!("A <x:s> <x:p> {}", "<<( <x:s> <x:p> ".repeat(100_000));
    for (patch, expected) in [
        ("", "p: the patch is incomplete"),
        ("# changes\nH id <x:1> .\n", "p: the patch is incomplete"),
        (
            "TX .\nA <x:s> <x:p> <x:o> .\n",
            "p:2: the patch is incomplete: the transaction that begins on line 1",
        ),
        ("TX .\nTC .\nTX .", "p:3: the patch is incomplete"),
        ("A <x:s> <x:p> <x:o>", "p:1: the patch is incomplete: it ends within a row"),
        ("TX .\nA <x:s> <x:", "p:2: an IRI lacks its `>`. The patch may be incomplete"),
        ("<x:s> <x:p> <x:o> .", "p:1: expected a row of RDF Patch"),
        ("TX .\n\nTX .\nTC .\n", "p:3: the transaction that begins on line 1 has no end"),
        ("A <x:s> <x:p> 1 .\nTC .\n", "p:2: this row ends a transaction"),
        ("TX .\nA <x:s> <x:p>\nTC .\n", "p:2: expected an RDF term, not \"TC\""),
        ("TX .\nA <x:s> <x:p> 1\nTC .\n", "p:2: expected a graph, or the `.`"),
        ("TX .\nA <s> <x:p> <x:o> .\nTA .\n", "p:2: \"s\" is not a valid IRI"),
        ("A 1 <x:p> <x:o> .", "p:1: a literal cannot be a subject"),
        ("A <x:s> <x:p> \"a\nb\" .", "p:1: a string lacks its closing quote"),
        ("A <x:s> <x:p> \"\\uD800\" .", "p:1: `\\uD800` is no valid escape"),
        ("TX .\nPA a <x:> .\nTA .\nA a:s a:p 1 .", "p:4: the prefix \"a\" is not declared"),
        ("PA a <x:> .\nPD a .\nA a:s a:p 1 .", "p:3: the prefix \"a\" is not declared"),
        ("A <x:s> <x:p> <http://a/%zz> .", "p:1: \"http://a/%zz\" is not a valid IRI"),
        (
            "A <x:s> <x:p> <<( <x:s> <x:p> ''^^<http://a#b#c> )>> .",
            "p:1: \"http://a#b#c\" is not a valid IRI",
        ),
        ("A <x:s> <x:p> ''@a-b .", "p:1: \"a-b\" is not a valid language tag"),
        ("TX .\n# snapshot 1.2\nTC .\nA <x:%> <x:p> 1 .", "p:4: \"x:%\" is not a valid IRI"),
        (
            "\nA <x:s> <x:p> 1 <urn:x-arq:UnionGraph> .",
            "p:2: <urn:x-arq:UnionGraph> can only be read",
        ),
        (&deep, "p:1: triple terms are nested deeper"),
    ] {
        let error = read(patch).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{patch}: {error}");
    }
    let error = read(*b"# \xe9\nA <x:s> <x:p> '\xe9' .\n").unwrap_err().to_string();
    assert!(error.starts_with("p:2: this is not UTF-8"), "{error}");
    assert!(read(*b"# old line ends\rA <x:s> <x:p> '\xe9' .\r").is_err());
}

#[test]
fn facts_that_only_the_sdk_can_write_are_deleted() {
    assert_eq!(read("TX .\nD <x:%> <x:p> 1 .\nTC .\n").map(|rows| rows.len()), Ok(1));
}

#[test]
fn invalid_rows_are_skipped_only_if_their_end_is_known() {
    let read = |rows: &str| {
        let (report, reported) = std::sync::mpsc::channel();
        let skip: Skip = std::sync::Arc::new(move |error| {
            report.send(error.line.unwrap()).map_err(io::Error::other)
        });
        let patch = Cursor::new(format!("TX .\n{rows}\nA <x:s> <x:p> 1 .\nTC .\n"));
        let mut reader = PatchReader::new(patch, "p").unwrap().with_checks(Checks {
            graph: None,
            skip: Some(skip),
            ..Checks::default()
        });
        let mut changes = Changes::new(MEMORY_BYTES);
        reader
            .read_all(&mut changes)
            .ok()
            .map(|()| (changes.totals().rows(), Vec::from_iter(reported.try_iter())))
    };
    assert_eq!(
        read("A <x:%> <x:p>\n1 .\nD <x:a>b> <x:p> 1 .\nA 1 <x:p> 1 . A <x:s> <x:p> 2 ."),
        Some((2, vec![2, 4, 5]))
    );
    for rows in
        ["A <x:s> <x:p>", "A <x:s> <x:TX .", "A <x:s> <x:p> '''\\x .\nA <x:s> <x:p> 2 .\n''' ."]
    {
        assert_eq!(read(rows), None, "{rows}");
    }
}

#[test]
fn a_patch_in_utf_16_is_cut_off_only_if_it_ends_early() {
    let table = [
        ("# nothing yet\n", true),
        ("TX .\nA <x:s> <x:p> <x:o> .\n", true),
        ("TX .\nA <x:s> <x:", true),
        ("TX .\nA incomplete:s <x:p> <x:o> .\nTC .\n", false),
    ];
    for (patch, expected) in table {
        let marked = format!("\u{feff}{patch}");
        let bytes = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        let error = read(&bytes[..]).unwrap_err();
        assert_eq!(is_cut_off(Cursor::new(bytes), &error), expected, "{error}");
    }
}

#[test]
fn a_compressed_patch_is_cut_off_only_if_its_stream_is() {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    io::Write::write_all(&mut gzip, b"TX .\noops\nTC .\n").unwrap();
    let bytes = gzip.finish().unwrap();
    for length in 2..=bytes.len() {
        let error = read(&bytes[..length]).unwrap_err();
        assert_eq!(
            is_cut_off(Cursor::new(bytes[..length].to_vec()), &error),
            length < bytes.len(),
            "{length}"
        );
    }
}

/// A patch about a few numbers, and what its rows do to a set of them, one after the other.
fn generate(random: &mut StdRng, numbers: &mut BTreeSet<u8>) -> String {
    let mut patch = String::from("TX .\nTC .\n");
    for _ in 0..random.random_range(0..8) {
        let (begin, end) = [("", ""), ("H id <x:1> .\nTX .\n", "TC .\n"), ("TX .\n", "TA .\n")]
            [random.random_range(0..3)];
        let mut after = numbers.clone();
        patch += begin;
        for _ in 0..random.random_range(0..20) {
            let number = random.random_range(0..30);
            let object = if random.random() {
                number.to_string()
            } else {
                format!("'{number}'^^<{XSD}integer>")
            };
            let is_insert = random.random();
            patch += &format!("{} <_:s> <x:p> {object} .\n", if is_insert { 'A' } else { 'D' });
            if is_insert {
                after.insert(number);
            } else {
                after.remove(&number);
            }
        }
        patch += end;
        if end != "TA .\n" {
            *numbers = after;
        }
    }
    patch
}

fn number_of(change: &FactChange) -> u8 {
    let Term::Literal { lexical, .. } = &change.fact[2] else { panic!("{change:?}") };
    lexical.parse().unwrap()
}

/// Applies changes as a transaction does: the deletes first.
fn commit(changes: Changes, numbers: &mut BTreeSet<u8>) {
    let (inserts, deletes): (Vec<_>, Vec<_>) =
        changes.net().unwrap().map(Result::unwrap).partition(|row| row.inserted);
    numbers.retain(|number| !deletes.iter().any(|row| number_of(row) == *number));
    numbers.extend(inserts.iter().map(number_of));
}

#[test]
fn rows_count_in_order_with_any_memory() {
    for seed in 0..200 {
        let before = BTreeSet::from_iter((0..30).step_by(2));
        let mut expected = before.clone();
        let patch = generate(&mut StdRng::seed_from_u64(seed), &mut expected);
        for memory_bytes in [0, 600, MEMORY_BYTES] {
            let mut numbers = before.clone();
            commit(changes_of(patch.clone(), memory_bytes).unwrap(), &mut numbers);
            assert_eq!(numbers, expected, "seed {seed}, {memory_bytes} bytes");
        }
    }
}

#[test]
fn a_growing_file_is_read_once_wherever_its_writer_pauses() {
    for seed in 0..200 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut expected = BTreeSet::new();
        let patch = generate(&mut random, &mut expected);

        let mut numbers = BTreeSet::new();
        let mut mark = RowBoundary::default();
        let mut rows = 0;
        let mut written = 0;
        while written < patch.len() {
            written = patch.len().min(written + random.random_range(1..200));
            let rest = Cursor::new(patch[mark.bytes as usize..written].to_owned());
            let mut reader = PatchReader::resume(rest, "p", mark).growing();
            let mut changes = Changes::new(MEMORY_BYTES);
            while reader.read_block(&mut changes).unwrap() == Block::Complete {}
            mark = reader.mark();
            rows += changes.totals().rows();
            commit(changes, &mut numbers);
        }
        assert_eq!(numbers, expected, "seed {seed}");
        assert_eq!(mark.lines as usize, patch[..mark.bytes as usize].matches('\n').count());
        assert_eq!(rows, changes_of(patch, MEMORY_BYTES).unwrap().totals().rows(), "seed {seed}");
    }
}

#[test]
fn the_unmatched_rows_are_the_differences_of_two_sets() {
    let rows = |code, numbers: std::ops::Range<u8>| {
        numbers.map(move |n| format!("{code} <x:s> <x:p> {n} .\n"))
    };
    let patch = String::from_iter(rows('A', 0..40).chain(rows('D', 3..42)).chain(rows('A', 0..5)));
    for memory_bytes in [0, 600, MEMORY_BYTES] {
        let unmatched = changes_of(patch.clone(), memory_bytes)
            .unwrap()
            .unmatched()
            .unwrap()
            .map(Result::unwrap);
        let mut found = Vec::from_iter(unmatched.map(|row| (number_of(&row), row.inserted)));
        found.sort_unstable();
        assert_eq!(found, [(0, true), (1, true), (2, true), (40, false), (41, false)]);
    }
}
