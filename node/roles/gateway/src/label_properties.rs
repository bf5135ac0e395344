//! The properties that name resources, for the tools of MCP and for the web page.

/// The properties whose values name a resource, the best first.
pub const NAMES: [&str; 13] = [
    "http://www.w3.org/2004/02/skos/core#prefLabel",
    "http://www.w3.org/2000/01/rdf-schema#label",
    "http://purl.org/dc/terms/title",
    "http://purl.org/dc/elements/1.1/title",
    "http://schema.org/name",
    "https://schema.org/name",
    "http://xmlns.com/foaf/0.1/name",
    "http://www.w3.org/2006/vcard/ns#fn",
    "http://www.w3.org/ns/shacl#name",
    "http://usefulinc.com/ns/doap#name",
    "http://www.geonames.org/ontology#name",
    "http://www.loc.gov/mads/rdf/v1#authoritativeLabel",
    "https://d-nb.info/standards/elementset/gnd#preferredName",
];

/// The properties with further names, by which a resource is only found.
pub const SYNONYMS: [&str; 2] = [
    "http://www.w3.org/2004/02/skos/core#altLabel",
    "http://www.w3.org/2004/02/skos/core#hiddenLabel",
];
