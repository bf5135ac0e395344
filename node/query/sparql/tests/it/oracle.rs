//! Compares the parser with spargebra on random texts: both accept the same ones, and build the
//! same algebra.
//!
//! The texts avoid what spargebra reads against the standard, or translates in another place.
//! `mistakes.rs` has such texts.

use beam_sparql::algebra::{Expression, Operation, Pattern, Quads};
use beam_sparql::{Options, oracle, parse_query, parse_update};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use spargebra::term::{GraphNamePattern, QuadPattern};
use spargebra::{GraphUpdateOperation, SparqlParser};

const PROLOGUE: &str = "BASE <http://a/b/c> PREFIX : <urn:x:> PREFIX e.x: <../d#> ";

/// The alternatives of each symbol, with a space around each token. The first two are taken when
/// the depth is used up.
const GRAMMAR: [(char, &[&str]); 15] = [
    (
        'Q',
        &[
            "SELECT * { #G }",
            "SELECT DISTINCT ?a ( #E AS ?x ) FROM #I FROM NAMED #I WHERE { #G } ORDER BY DESC ( \
             #E ) ?b STR ( #E ) OFFSET 1 LIMIT 2",
            "select reduced ?a ( #A as ?x ) { #G } group by ?a ( - ?b AS ?y ) STR ( ?c ) having ( \
             #A > 1 ) ( ?y ) order by #A",
            "SELECT ?a ?b { #G } LIMIT 5 VALUES ( ?a ?z ) { ( #L UNDEF ) }",
            "CONSTRUCT { #T } WHERE { #G } LIMIT 1",
            "ASK { #G }",
        ],
    ),
    (
        'U',
        &[
            "INSERT DATA { #I #I #L , #I ; a [ #I ( #L ) ] GRAPH #I { #I a #I {| #I #L |} } . #I \
             a <<( #I a #L )>> }",
            "DELETE { ?a #I #L } INSERT { #T GRAPH ?g { #T } } USING #I USING NAMED #I WHERE { #G \
             }",
            "WITH #I INSERT { #T } WHERE { #G }",
        ],
    ),
    (
        'G',
        &[
            "#T",
            "#V #P #N .",
            "#G #G",
            "{ #G } UNION { #G } UNION { }",
            "#G OPTIONAL { #G FILTER ( #E ) } . #G",
            "OPTIONAL { { #G FILTER ( #E ) } }",
            "#G MINUS { #G }",
            "FILTER ( #E ) #G FILTER NOT EXISTS { #G }",
            "#G BIND ( #E AS ?d ) #G",
            "GRAPH ?g { #G } SERVICE SILENT #I { #G }",
            "VALUES ?a { #L #I UNDEF <<( #I a #L )>> } VALUES ( ) { ( ) }",
            "{ SELECT ?a ( #A AS ?n ) { #G } GROUP BY ?a }",
            "{ SELECT * { #G } }",
        ],
    ),
    (
        'T',
        &[
            "#V #W #V .",
            "#I #W #L .",
            "#N #W #N , #N ; #W #N ; .",
            "#V #W #N ~ #V {| #W #N |} {| #W #N |} ~ .",
            "[ #W #N ] .",
            "#R .",
        ],
    ),
    (
        'N',
        &[
            "#V",
            "#L",
            "#I",
            "[ ]",
            "( )",
            "[ #W #N ; #W #N ]",
            "( #N #N )",
            "<<( #V #W #L )>>",
            "#R",
        ],
    ),
    ('R', &["<< #V #W #L >>", "<< #I #W #V ~ #I >>", "<< #R #W #R ~ >>"]),
    ('P', &["#I *", "! #I", "( #H ) +", "( #H ) ?", "#I | #H", "! ( #I | ^ a | #I )"]),
    ('H', &["#I", "a", "^ #I *", "#I / #H", "#H | #H", "^ ( #H )", "! ^ #I"]),
    (
        'E',
        &[
            "#V",
            "#L",
            "#I",
            "#E || #E && #E",
            "( #E ) = #F",
            "#F != #F",
            "#F < #F",
            "#F >= #F",
            "#F IN ( #E , #E )",
            "#F NOT IN ( )",
            "! ( #E )",
            "EXISTS { #G }",
            "#F",
        ],
    ),
    (
        'F',
        &[
            "#V",
            "#L",
            "#F + #F * #F - #F / #F",
            "( #E )",
            "- #V",
            "+ ( #E )",
            "REPLACE ( #E , #L , #L )",
            "IF ( #E , #E , #E )",
            "BOUND ( #V )",
            "coalesce( #E , #E )",
            "sameTerm ( #E , #E )",
            "isURI ( #E )",
            "#I ( #E , #E )",
            "NOW ( )",
            "<<( #V a #L )>>",
        ],
    ),
    (
        'A',
        &[
            "COUNT ( * )",
            "SUM ( DISTINCT #F )",
            "MIN ( #E )",
            "GROUP_CONCAT ( #V ; SEPARATOR = ',' )",
            "AVG ( #V ) + SAMPLE ( #V )",
        ],
    ),
    ('W', &["#V", "#I", "a"]),
    ('V', &["?a", "$b", "?c", "?é1"]),
    ('I', &[":p", "<q>", "e.x:a.b", ":", ":\\~%41:", "<http://e/\\u00e9>", "<../#f>"]),
    (
        'L',
        &[
            "1",
            "'a'",
            "01.50",
            "1e-3",
            "true",
            "\"a\\tb\\u00E9\\\"\"",
            "'''a'b'''",
            "'a'@en-GB",
            "'a'@ar--rtl",
            "'1'^^:t",
            "''",
        ],
    ),
];

fn expand(text: &str, depth: u32, chance: &mut StdRng) -> String {
    let word = |word: &str| {
        let symbol = word.strip_prefix('#').and_then(|symbol| symbol.chars().next());
        let Some((symbol, all)) = GRAMMAR.iter().find(|(known, _)| Some(*known) == symbol) else {
            return word.to_owned();
        };
        let allowed = if depth == 0 && !"WVIL".contains(*symbol) { &all[..2] } else { all };
        expand(allowed.choose(chance).unwrap(), depth.saturating_sub(1), chance)
    };
    text.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// An S-expression.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Tree {
    Atom(String),
    List(Vec<Tree>),
}

/// Reads spargebra's notation of its algebra, without what has no meaning: the names of what
/// parsers make, and the order and nesting of joins and conjunctions.
fn normal(notation: &str) -> Tree {
    let mut open = vec![vec![]];
    for word in notation.replace('(', " ( ").replace(')', " ) ").split_whitespace() {
        let is_made = word.starts_with("_:")
            || word.starts_with("?#")
            || word.starts_with('?') && word.len() > 20;
        let tree = match word {
            "(" => {
                open.push(vec![]);
                continue;
            }
            ")" => normal_list(open.pop().unwrap()),
            _ => Tree::Atom(if is_made { "made".into() } else { word.into() }),
        };
        open.last_mut().unwrap().push(tree);
    }
    Tree::List(open.pop().unwrap())
}

fn normal_list(mut items: Vec<Tree>) -> Tree {
    let head = |items: &[Tree]| match items.first() {
        Some(Tree::Atom(head)) => head.replace("bgp", "join"),
        _ => String::new(),
    };
    let own = head(&items);
    if own == "join" || own == "&&" {
        let parts = items.drain(1..).flat_map(|item| match item {
            Tree::List(mut inner) if head(&inner) == own => inner.split_off(1),
            other => vec![other],
        });
        let mut parts: Vec<Tree> = parts.collect();
        parts.sort();
        if parts.len() == 1 {
            return parts.remove(0);
        }
        return Tree::List([Tree::Atom(own)].into_iter().chain(parts).collect());
    }
    // Templates, and the variables of `SELECT *`.
    let is_triple = |item: &Tree| {
        matches!(
            item,
            Tree::List(inner)
                if matches!(&*head(inner), "triple" | "graph")
        )
    };
    match &mut items[..] {
        [_, Tree::List(variables), _] if own == "project" => variables.sort(),
        all if all.iter().all(is_triple) => all.sort(),
        _ => {}
    }
    Tree::List(items)
}

fn our_query(text: &str) -> Result<Tree, String> {
    let query = parse_query(text, &Options::default()).map_err(|error| error.to_string())?;
    Ok(normal(&oracle::query(&query).to_sse()))
}

/// The text from where spargebra has stopped.
fn their_error(text: &str, error: &spargebra::SparqlSyntaxError) -> String {
    let message = error.to_string();
    let column =
        message.split(':').nth(1).and_then(|column| column.parse::<usize>().ok()).unwrap_or(0);
    format!(
        "{message:.80} near {}",
        text.chars().skip(column.saturating_sub(30)).take(60).collect::<String>()
    )
}

fn their_query(text: &str) -> Result<Tree, String> {
    use spargebra::algebra::GraphPattern::{Project, Slice};
    let mut query =
        SparqlParser::new().parse_query(text).map_err(|error| their_error(text, &error))?;
    // These two forms need no projection.
    if let spargebra::Query::Ask { pattern, .. } | spargebra::Query::Construct { pattern, .. } =
        &mut query
    {
        let projected = if let Slice { inner, .. } = pattern { inner } else { pattern };
        let Project { inner, .. } = std::mem::take(projected) else { panic!("{text}") };
        *projected = *inner;
    }
    Ok(normal(&query.to_sse()))
}

fn our_update(text: &str) -> Result<Tree, String> {
    let update = parse_update(text, &Options::default()).map_err(|error| error.to_string())?;
    let quads = |all: &[Quads]| -> Vec<QuadPattern> {
        let quad = |graph: &Option<_>, triple| {
            let triple = oracle::triple(triple);
            let graph = graph
                .as_ref()
                .map_or(GraphNamePattern::DefaultGraph, |graph| oracle::name(graph).into());
            QuadPattern {
                subject: triple.subject,
                predicate: triple.predicate,
                object: triple.object,
                graph_name: graph,
            }
        };
        all.iter()
            .flat_map(|quads| quads.triples.iter().map(|triple| quad(&quads.graph, triple)))
            .collect()
    };
    let operation = |operation: &Operation| match operation {
        Operation::InsertData(data) => GraphUpdateOperation::InsertData {
            data: quads(data).into_iter().map(|q| q.try_into().unwrap()).collect(),
        },
        Operation::Modify(modify) => GraphUpdateOperation::DeleteInsert {
            delete: quads(&modify.delete)
                .into_iter()
                .map(|quad| quad.try_into().unwrap())
                .collect(),
            insert: quads(&modify.insert),
            using: modify.using.as_ref().map(oracle::dataset),
            pattern: Box::new(oracle::pattern(&modify.pattern)),
        },
        other => panic!("{other:?} is not in the grammar"),
    };
    let operations = update.operations.iter().map(operation).collect();
    Ok(normal(&spargebra::Update { base_iri: None, operations }.to_sse()))
}

fn their_update(text: &str) -> Result<Tree, String> {
    let update =
        SparqlParser::new().parse_update(text).map_err(|error| their_error(text, &error))?;
    Ok(normal(&spargebra::Update { base_iri: None, ..update }.to_sse()))
}

/// A random text, and what both parsers make of it. `change` may damage its words.
fn compare(
    seed: u64,
    change: fn(&mut Vec<&str>, &mut StdRng),
) -> (String, [Result<Tree, String>; 2]) {
    let mut chance = StdRng::seed_from_u64(seed);
    let is_update = seed.is_multiple_of(4);
    let text = expand(if is_update { "#U" } else { "#Q" }, chance.random_range(1..5), &mut chance);
    let mut words: Vec<&str> = text.split(' ').collect();
    change(&mut words, &mut chance);
    let text = format!("{PROLOGUE}{}", words.join(" "));
    let parsed = if is_update {
        [our_update(&text), their_update(&text)]
    } else {
        [our_query(&text), their_query(&text)]
    };
    (text, parsed)
}

#[test]
fn random_texts_have_the_algebra_of_the_oracle() {
    let mut accepted = 0;
    for seed in 0..3000 {
        let (text, [ours, theirs]) = compare(seed, |_, _| ());
        assert!(
            ours.as_ref().ok() == theirs.as_ref().ok(),
            "seed {seed}: {text}\n{ours:?}\n{theirs:?}"
        );
        accepted += usize::from(ours.is_ok());
    }
    assert!(accepted > 2700, "{accepted}");
}

#[test]
fn damaged_texts_are_refused_if_the_oracle_refuses_them() {
    let damage = |words: &mut Vec<&str>, chance: &mut StdRng| {
        let at = chance.random_range(0..words.len());
        match chance.random_range(0..3) {
            0 => drop(words.remove(at)),
            1 => words.insert(at, words[at]),
            _ => words[at] = words[chance.random_range(0..words.len())],
        }
    };
    let mut differences = Vec::new();
    for seed in 0..6000 {
        let (text, [ours, theirs]) = compare(seed, damage);
        let is_known = match (&ours, &theirs) {
            (Ok(_), Err(_)) => ONLY_WE_ACCEPT.iter().any(|part| text.contains(part)),
            (Err(error), Ok(_)) => ONLY_WE_REFUSE.iter().any(|part| error.contains(part)),
            _ => true,
        };
        if !is_known {
            differences.push(format!(
                "{}\n    we: {:?}\n    they: {:?}",
                &text[PROLOGUE.len()..],
                ours.err(),
                theirs.err()
            ));
        }
    }
    differences.sort_by_key(String::len);
    assert!(
        differences.is_empty(),
        "{} differ:\n{}",
        differences.len(),
        differences[..differences.len().min(30)].join("\n")
    );
}

/// Parts of valid texts that spargebra refuses.
const ONLY_WE_ACCEPT: [&str; 3] = ["?a ?a", "?b ?b", "! ( )"];

/// Our messages for invalid texts that spargebra accepts.
const ONLY_WE_REFUSE: [&str; 2] =
    ["a literal cannot be the subject", "GROUP BY cannot have an aggregate"];

#[test]
fn a_printed_expression_is_read_as_the_same() {
    let parse = |expression: &str| -> Option<Expression> {
        let query =
            parse_query(&format!("{PROLOGUE} ASK {{ FILTER({expression}) }}"), &Options::default())
                .ok()?;
        let Pattern::Filter(_, mut conditions) = query.pattern else { panic!("{query:?}") };
        conditions.pop()
    };
    let texts = (0..2000).map(|seed| expand("#E", 4, &mut StdRng::seed_from_u64(seed)));
    for text in texts.filter(|text| !text.contains("EXISTS")) {
        let expression = parse(&text).unwrap_or_else(|| panic!("{text}"));
        assert_eq!(parse(&expression.to_string()), Some(expression), "{text}");
    }
}
