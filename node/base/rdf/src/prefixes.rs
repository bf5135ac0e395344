//! Prefixes that everybody knows, and IRIs written with them.

use std::collections::BTreeMap;

/// The namespace of RDF's own terms.
pub(crate) const RDF: &str = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";

/// The most used prefixes of prefix.cc and those of functions, with their namespaces. The command
/// line knows them without a declaration. If two stand for the same namespace, results are written
/// with the first.
pub const COMMON: &[(&str, &str)] = &[
    ("rdf", RDF),
    ("rdfs", "http://www.w3.org/2000/01/rdf-schema#"),
    ("owl", "http://www.w3.org/2002/07/owl#"),
    ("xsd", "http://www.w3.org/2001/XMLSchema#"),
    ("skos", "http://www.w3.org/2004/02/skos/core#"),
    ("foaf", "http://xmlns.com/foaf/0.1/"),
    ("dc", "http://purl.org/dc/elements/1.1/"),
    ("dcterms", "http://purl.org/dc/terms/"),
    ("dct", "http://purl.org/dc/terms/"),
    ("schema", "http://schema.org/"),
    ("geo", "http://www.opengis.net/ont/geosparql#"),
    ("prov", "http://www.w3.org/ns/prov#"),
    ("sh", "http://www.w3.org/ns/shacl#"),
    ("void", "http://rdfs.org/ns/void#"),
    ("dcat", "http://www.w3.org/ns/dcat#"),
    ("qb", "http://purl.org/linked-data/cube#"),
    ("org", "http://www.w3.org/ns/org#"),
    ("time", "http://www.w3.org/2006/time#"),
    ("vcard", "http://www.w3.org/2006/vcard/ns#"),
    ("sosa", "http://www.w3.org/ns/sosa/"),
    ("sioc", "http://rdfs.org/sioc/ns#"),
    ("bibo", "http://purl.org/ontology/bibo/"),
    ("gr", "http://purl.org/goodrelations/v1#"),
    ("cc", "http://creativecommons.org/ns#"),
    ("obo", "http://purl.obolibrary.org/obo/"),
    ("dbo", "http://dbpedia.org/ontology/"),
    ("dbp", "http://dbpedia.org/property/"),
    ("dbr", "http://dbpedia.org/resource/"),
    ("wd", "http://www.wikidata.org/entity/"),
    ("wdt", "http://www.wikidata.org/prop/direct/"),
    ("wikibase", "http://wikiba.se/ontology#"),
    ("bd", "http://www.bigdata.com/rdf#"),
    ("hint", "http://www.bigdata.com/queryHints#"),
    ("fn", "http://www.w3.org/2005/xpath-functions#"),
    ("math", "http://www.w3.org/2005/xpath-functions/math#"),
    ("afn", "http://jena.apache.org/ARQ/function#"),
    ("text", "http://jena.apache.org/text#"),
    ("geof", "http://www.opengis.net/def/function/geosparql/"),
    ("uom", "http://www.opengis.net/def/uom/OGC/1.0/"),
];

/// Usual schemes of IRIs without `//`, apart from `urn`. Any other word before a colon is more
/// likely a prefix.
pub const SCHEMES: [&str; 9] =
    ["ark", "did", "doi", "file", "info", "mailto", "tag", "tel", "uuid"];

/// Prefixes that are known without a declaration, or with which IRIs are written for people. Names
/// are unique.
#[derive(Clone, Debug, Default)]
pub struct Prefixes(Vec<(String, String)>);

impl Prefixes {
    /// The [`COMMON`] ones.
    pub fn common() -> Prefixes {
        Prefixes(COMMON.iter().map(|(name, iri)| ((*name).to_owned(), (*iri).to_owned())).collect())
    }

    /// The prefixes of a database, and the [`COMMON`] ones whose names it does not use.
    pub fn of_database(own: &BTreeMap<String, String>) -> Prefixes {
        let mut prefixes = Prefixes::common();
        // The last declaration wins when several names have one namespace, and the empty name says
        // least.
        let (unnamed, named): (Vec<_>, Vec<_>) = own.iter().partition(|(name, _)| name.is_empty());
        for (name, namespace) in unnamed.iter().chain(named.iter().rev()) {
            prefixes.declare(name, namespace);
        }
        prefixes
    }

    /// Adds a prefix, or gives it another namespace. IRIs are rather written with newer ones.
    pub fn declare(&mut self, name: &str, iri: &str) {
        self.0.retain(|(known, _)| known != name);
        self.0.insert(0, (name.to_owned(), iri.to_owned()));
    }

    /// Names and namespaces.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, iri)| (name.as_str(), iri.as_str()))
    }

    /// The IRI as a prefixed name; none if no prefix fits, or if the name would need escapes.
    pub fn shorten(&self, iri: &str) -> Option<String> {
        let fitting = self
            .0
            .iter()
            .filter_map(|(name, namespace)| Some((name, iri.strip_prefix(namespace.as_str())?)));
        let (name, local) =
            fitting.filter(|(_, local)| is_local(local)).min_by_key(|(_, local)| local.len())?;
        Some(format!("{name}:{local}"))
    }

    /// Whether there is a prefix with this name.
    pub fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|(known, _)| known == name)
    }
}

/// Whether Turtle and SPARQL can declare this name, which may be empty, for this namespace.
pub(super) fn is_prefix(name: &str, namespace: &str) -> bool {
    let has_ends = name.starts_with(is_letter) && !name.ends_with('.');
    let is_name =
        name.is_empty() || (has_ends && name.chars().all(|c| c == '.' || is_name_char(c)));
    is_name && oxiri::Iri::parse(namespace).is_ok()
}

/// Whether this can follow a prefix as it is.
pub(super) fn is_local(text: &str) -> bool {
    text.starts_with(|c| c == '_' || char::is_ascii_digit(&c) || is_letter(c))
        && text.chars().all(is_name_char)
}

/// Whether a name in SPARQL and Turtle may begin with this character (`PN_CHARS_BASE`). Full-width
/// punctuation is left out: it is typed by mistake.
pub(super) fn is_letter(c: char) -> bool {
    match c {
        '\u{FF01}'..='\u{FF0F}'
        | '\u{FF1A}'..='\u{FF20}'
        | '\u{FF3B}'..='\u{FF40}'
        | '\u{FF5B}'..='\u{FF65}' => false,
        'A'..='Z'
        | 'a'..='z'
        | '\u{C0}'..='\u{D6}'
        | '\u{D8}'..='\u{F6}'
        | '\u{F8}'..='\u{2FF}' => true,
        '\u{370}'..='\u{37D}'
        | '\u{37F}'..='\u{1FFF}'
        | '\u{200C}'..='\u{200D}'
        | '\u{2070}'..='\u{218F}' => true,
        '\u{2C00}'..='\u{2FEF}'
        | '\u{3001}'..='\u{D7FF}'
        | '\u{F900}'..='\u{FDCF}'
        | '\u{FDF0}'..='\u{FFFD}' => true,
        _ => false,
    }
}

/// Whether a name may contain this character (`PN_CHARS`). A name may also contain dots, but not
/// end with one.
pub(super) fn is_name_char(c: char) -> bool {
    let inside = |c| {
        matches!(
            c,
            '-' | '_' | '0'..='9' | '\u{B7}' | '\u{300}'..='\u{36F}' | '\u{203F}'..='\u{2040}'
        )
    };
    inside(c) || is_letter(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn iris_are_shortened_where_the_name_can_be_read_again() {
        let mut prefixes = Prefixes::common();
        for (name, iri) in [
            ("ex", "http://example.org/"),
            ("people", "http://example.org/people/"),
            ("dc", "http://example.net/dc#"),
        ] {
            prefixes.declare(name, iri);
        }
        for (iri, name) in [
            ("http://xmlns.com/foaf/0.1/name", Some("foaf:name")),
            ("http://purl.org/dc/terms/title", Some("dcterms:title")),
            ("http://example.org/people/ada", Some("people:ada")),
            ("http://example.org/places/rome", None),
            ("http://example.org/42", Some("ex:42")),
            ("http://example.org/été", Some("ex:été")),
            ("http://example.org/", None),
            ("http://example.org/a.b", None),
            ("http://example.org/-a", None),
            ("http://example.org/a b", None),
            ("http://example.net/dc#x", Some("dc:x")),
            // The query gives this name another meaning.
            ("http://purl.org/dc/elements/1.1/title", None),
            ("urn:x", None),
        ] {
            assert_eq!(prefixes.shorten(iri).as_deref(), name, "{iri}");
        }
    }

    #[test]
    fn common_prefixes_have_one_namespace_each() {
        for (i, (name, namespace)) in COMMON.iter().enumerate() {
            assert!(
                COMMON[i + 1..].iter().all(|(other, _)| other != name),
                "{name} is there twice"
            );
            assert!(
                oxrdf::NamedNode::new(*namespace).is_ok() && namespace.ends_with(['#', '/']),
                "{namespace}"
            );
        }
    }
}
