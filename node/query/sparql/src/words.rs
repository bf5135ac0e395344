//! Keywords and functions of SPARQL, and the nearest one for a misspelled word.

use beam_functions::Name;
use std::ops::RangeInclusive;

/// With which a query begins.
pub const QUERIES: [&str; 4] = ["SELECT", "ASK", "CONSTRUCT", "DESCRIBE"];
/// With which an operation of an update begins.
pub const UPDATES: [&str; 10] =
    ["INSERT", "DELETE", "WITH", "LOAD", "CLEAR", "DROP", "CREATE", "ADD", "MOVE", "COPY"];
/// Before the query or update.
pub const PROLOGUE: [&str; 3] = ["PREFIX", "BASE", "VERSION"];
/// With which a pattern begins, besides triples.
pub const PATTERNS: [&str; 10] = [
    "OPTIONAL", "FILTER", "BIND", "VALUES", "MINUS", "UNION", "GRAPH", "SERVICE", "SELECT",
    "LATERAL",
];
/// After the pattern, in this order, except that LIMIT and OFFSET may change places.
pub const MODIFIERS: [&str; 6] = ["GROUP", "HAVING", "ORDER", "LIMIT", "OFFSET", "VALUES"];
/// Aggregates, which compute one value from many solutions.
pub const AGGREGATES: [&str; 14] = [
    "COUNT",
    "SUM",
    "MIN",
    "MAX",
    "AVG",
    "SAMPLE",
    "GROUP_CONCAT",
    "MEDIAN",
    "STDEV",
    "STDEV_SAMP",
    "STDEV_POP",
    "VARIANCE",
    "VAR_SAMP",
    "VAR_POP",
];

/// All other keywords but the names of functions.
pub const WITHIN: [&str; 23] = [
    "WHERE",
    "AS",
    "BY",
    "DISTINCT",
    "REDUCED",
    "FROM",
    "NAMED",
    "ASC",
    "DESC",
    "NOT",
    "IN",
    "EXISTS",
    "UNDEF",
    "SEPARATOR",
    "DATA",
    "USING",
    "SILENT",
    "INTO",
    "TO",
    "DEFAULT",
    "ALL",
    "TRUE",
    "FALSE",
];

/// No keyword is longer, and a longer word is not taken for a misspelled one.
pub(crate) const WORD_BYTES_MAX: usize = 40;

/// Functions of SQL and of other databases, and what SPARQL has instead.
const OTHERS: [(&str, &str); 13] = [
    ("LENGTH", "STRLEN"),
    ("LEN", "STRLEN"),
    ("UPPER", "UCASE"),
    ("LOWER", "LCASE"),
    ("SUBSTRING", "SUBSTR"),
    ("IFNULL", "COALESCE"),
    ("NVL", "COALESCE"),
    ("ISNULL", "!BOUND"),
    ("STARTSWITH", "STRSTARTS"),
    ("ENDSWITH", "STRENDS"),
    ("CURRENT_TIMESTAMP", "NOW"),
    ("MEAN", "AVG"),
    ("STDDEV", "STDEV"),
];

/// Keywords and built-in prefixes of other stores: whose they are, and what to write instead.
const EXTENSIONS: [(&[&str], &str, &str); 14] = [
    (
        &["bif:", "sql:"],
        "Virtuoso's functions",
        "search with text:query, and find the other functions in docs/query/sparql.md",
    ),
    (&["bds:"], "Blazegraph's search", "search with text:query"),
    (&["gas:"], "Blazegraph's graph algorithms", "write a property path such as :p+ or :p{1,3}"),
    (
        &["WITH", "INCLUDE"],
        "Blazegraph's named sub-queries",
        "put the SELECT in braces where INCLUDE stands",
    ),
    (
        &["DEFINE"],
        "Virtuoso's pragmas",
        "remove it, and name graphs with FROM and inference with the parameter `infer`",
    ),
    (
        &["OPTION"],
        "Virtuoso's options",
        "remove it, and write a path such as :p+ or :p{1,3} for TRANSITIVE",
    ),
    (&["LET"], "Jena's assignments", "write BIND(… AS ?name)"),
    (&["SEMIJOIN"], "Jena's semi-joins", "write FILTER EXISTS { … }"),
    (&["ANTIJOIN"], "Jena's anti-joins", "write FILTER NOT EXISTS { … }"),
    (
        &["FOLD", "UNFOLD"],
        "composite datatypes",
        "use GROUP_CONCAT, or an RDF list with rdf:rest*/rdf:first",
    ),
    (
        &["MODE"],
        "Jena's aggregates",
        "count each value with GROUP BY, and take the first by ORDER BY DESC(COUNT(*)) LIMIT 1",
    ),
    (&["JSON"], "Jena's JSON queries", "write SELECT, and ask for application/sparql-results+json"),
    (
        &["PATHS"],
        "Stardog's path queries",
        "write a property path such as :p+, which finds the ends but not the steps",
    ),
    (&["BINDINGS"], "a draft of SPARQL 1.1", "write VALUES"),
];

/// The message for a keyword or a prefix of another store; none for other words.
pub(crate) fn extension(word: &str) -> Option<String> {
    let (_, origin, remedy) = EXTENSIONS.iter().find(|(keywords, ..)| is_one_of(word, keywords))?;
    let name =
        if word.ends_with(':') { format!("the prefix `{word}`") } else { word.to_uppercase() };
    Some(format!("{name} belongs to {origin}, which Beam does not serve: {remedy}"))
}

/// The functions that have a keyword.
pub fn functions() -> impl Iterator<Item = &'static str> {
    beam_functions::all().filter_map(|function| match function.name {
        Name::Keyword(keyword) => Some(keyword),
        Name::Iri(_) => None,
    })
}

/// How many arguments a function takes, in words.
pub fn arguments(arity: &RangeInclusive<usize>) -> String {
    match (*arity.start(), *arity.end()) {
        (0, 0) => "no arguments".to_owned(),
        (1, 1) => "1 argument".to_owned(),
        (least, usize::MAX) => format!("{least} or more arguments"),
        (least, most) if least == most => format!("{least} arguments"),
        (least, most) => format!("{least} to {most} arguments"),
    }
}

/// Whether the grammar has this word.
pub(crate) fn is_keyword(word: &str) -> bool {
    let lists: [&[&str]; 7] =
        [&WITHIN, &PATTERNS, &QUERIES, &PROLOGUE, &MODIFIERS, &AGGREGATES, &UPDATES];
    word == "a"
        || lists.iter().any(|list| is_one_of(word, list))
        || beam_functions::by_keyword(word).is_some()
}

/// The function that someone meant by this name.
pub(crate) fn function_like(word: &str) -> Option<&'static str> {
    let other = OTHERS
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(word))
        .map(|(_, function)| *function);
    other.or_else(|| nearest(word, functions().chain(AGGREGATES)))
}

/// The candidate that differs from a word by a typo. If more than a third of the letters differ, it
/// is another word.
pub fn nearest<'c>(word: &str, candidates: impl IntoIterator<Item = &'c str>) -> Option<&'c str> {
    if word.len() > WORD_BYTES_MAX {
        return None;
    }
    let candidates =
        candidates.into_iter().filter(|candidate| candidate.len() <= 2 * WORD_BYTES_MAX);
    let upper = word.to_uppercase();
    let distance = |candidate: &str| strsim::damerau_levenshtein(&upper, &candidate.to_uppercase());
    let distances = candidates.map(|candidate| (distance(candidate), candidate));
    let (distance, candidate) = distances.min_by_key(|(distance, _)| *distance)?;
    (distance <= word.chars().count().div_ceil(3)).then_some(candidate)
}

/// Whether a word is one of these keywords.
pub fn is_one_of(word: &str, keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| keyword.eq_ignore_ascii_case(word))
}
