//! The contexts that documents of JSON-LD refer to.

use super::archives::zipped;
use super::*;

const DOCUMENT: &str = r#"{"@context": "REFERENCE", "@id": "urn:a", "name": "A"}"#;

fn context(name: &str) -> String {
    format!(r#"{{"@context": {{"name": "{name}"}}}}"#)
}

fn predicates(quads: Result<Quads, ReadError>) -> Result<Vec<String>, String> {
    let quads: Vec<Quad> = quads.and_then(Iterator::collect).map_err(|error| error.to_string())?;
    Ok(quads.iter().map(|quad| convert::to_oxrdf(&quad.fact[1]).unwrap().to_string()).collect())
}

#[test]
fn the_context_of_schema_org_is_built_in() {
    for url in
        ["https://schema.org", "https://schema.org/", "http://schema.org", "http://schema.org/"]
    {
        let text = format!(
            r#"{{"@context": ["{url}", {{"@vocab": "urn:own:"}}], "id": "urn:a", "type": "Person", "name": "Ada", "url": "urn:home",
                "birthDate": "1815-12-10", "unknown": "x"}}"#
        );
        let expected = [
            r#"<urn:a> <http://schema.org/birthDate> "1815-12-10"^^<http://schema.org/Date>"#,
            r#"<urn:a> <http://schema.org/name> "Ada""#,
            "<urn:a> <http://schema.org/url> <urn:home>",
            "<urn:a> <http://www.w3.org/1999/02/22-rdf-syntax-ns#type> <http://schema.org/Person>",
            r#"<urn:a> <urn:own:unknown> "x""#,
        ];
        assert_eq!(facts(text, Format::JsonLd).unwrap(), expected);
    }
}

#[test]
fn a_named_file_comes_before_a_stored_context_and_that_before_the_built_in_one() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("copy.json"), format!("\u{feff}{}", context("urn:copy")))
        .unwrap();
    let read = |copy: bool, stored: StoredContexts| {
        let mut options = Options::default();
        options
            .contexts
            .copies
            .extend(copy.then(|| ("https://schema.org/".into(), home.path().join("copy.json"))));
        options.contexts.stored = Arc::new(stored);
        predicates(read_with(
            &options,
            io::Cursor::new(DOCUMENT.replace("REFERENCE", "http://schema.org")),
            Format::JsonLd,
        ))
    };
    let stored = || Ok([("https://schema.org".to_owned(), context("urn:stored"))].into());
    assert_eq!(read(true, stored()).unwrap(), ["<urn:copy>"]);
    assert_eq!(read(false, stored()).unwrap(), ["<urn:stored>"]);
    assert_eq!(read(false, Ok([].into())).unwrap(), ["<http://schema.org/name>"]);
    assert!(read(false, Err("no view answers".into())).unwrap_err().contains("no view answers"));
}

#[test]
fn a_missing_context_ends_the_document_with_the_remedy() {
    let home = tempfile::tempdir().unwrap();
    let [data, outer] = ["data.jsonld", "outer.json"].map(|name| home.path().join(name));
    std::fs::write(&data, format!("\n{}", DOCUMENT.replace("REFERENCE", "https://example.org")))
        .unwrap();
    std::fs::write(&outer, r#"{"@context": [{"e": "http://example.org/e#"}, "inner"]}"#).unwrap();
    let mut options = Options::default();
    options.contexts.copies.insert("https://example.org/".into(), outer);

    let mut quads = options.open(&data, Some(1)).unwrap();
    let error = quads.next().unwrap().unwrap_err();
    assert!(error.message.contains("--context https://example.org/inner=FILE"), "{error}");
    assert_eq!((error.line, error.skipped), (Some(2), None));
    assert_eq!(quads.progress().prefixes(), [("e".to_owned(), "http://example.org/e#".to_owned())]);
}

#[test]
fn a_context_is_found_in_the_directories_of_the_load_whatever_the_base_is() {
    let home = tempfile::tempdir().unwrap();
    let root = home.path().canonicalize().unwrap();
    std::fs::create_dir_all(root.join("data/records")).unwrap();
    std::fs::write(root.join("data/my context.jsonld"), context("urn:above")).unwrap();
    std::fs::write(
        root.join("data/records/1.jsonld"),
        DOCUMENT.replace("REFERENCE", "../my%20context.jsonld"),
    )
    .unwrap();
    let read = |directory: &str| {
        let mut options =
            Options { base: Some("http://example.org/".into()), ..Options::default() };
        options.contexts.directories = vec![root.join(directory)];
        predicates(options.open(&root.join("data/records/1.jsonld"), None))
    };
    assert_eq!(read("data").unwrap(), ["<urn:above>"]);
    assert!(read("data/records").unwrap_err().contains("no such file"));
}

#[test]
fn each_archive_has_its_own_contexts() {
    let options = Options::default();
    for name in ["urn:first", "urn:second"] {
        let (document, context) =
            (DOCUMENT.replace("REFERENCE", "../z/context.json"), context(name));
        let archive =
            zipped(&[("a/1.jsonld", document.as_bytes()), ("z/context.json", context.as_bytes())]);
        let quads = options.read_body(
            io::Cursor::new(archive),
            "body",
            None,
            1,
            Allowance::new(u64::MAX, 8 << 20),
        );
        assert_eq!(predicates(quads).unwrap(), [format!("<{name}>")]);
    }
}
