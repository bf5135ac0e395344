//! The grammar of generated queries and updates.
//!
//! `#X` and `#{word}` stand for one of the alternatives of a symbol, and `%` for a number that is
//! new in each alternative. `$` is one variable throughout a request, and `#D` is often one of the
//! stored triples.

use std::sync::LazyLock;

/// When the depth is used up, symbols that can nest take only so many first alternatives.
pub const FLAT_ALTERNATIVES: usize = 6;

const QUERIES: &[&str] = &[
    "SELECT * #F { #G }",
    "SELECT * { #G #G }",
    "SELECT * #F { #S #B }",
    "SELECT * { #T BIND(#Z AS ?u%) OPTIONAL { #G } }",
    "SELECT * { #M FILTER #X { #G } }",
    "SELECT * { #M FILTER #X { #o } }",
    "SELECT * { #M FILTER #X { #o #o } }",
    "SELECT * { #M OPTIONAL { #T FILTER #X { #o } } }",
    "SELECT DISTINCT ?a ?c #F { #G }",
    "SELECT ?b (#A AS ?m) (#A AS ?n) #F { #G } GROUP BY ?b",
    "SELECT (#A AS ?m) (#A AS ?n) #F { #G }",
    "SELECT ?a ?b ?c #F { #G } ORDER BY DESC(?b) ?a ?c #L",
    "SELECT DISTINCT ?b { #G } ORDER BY ?b #L",
    "ASK #F { #G }",
    "CONSTRUCT { #V #P #O . _:x :of #V ; :with [ :is #V ] } #F { #G }",
    "CONSTRUCT { ?b :of ?a . ?a ?p ?c } #F { #G }",
    "CONSTRUCT { ?a :of ?b, ?c . ?d :of ?a } { ?a ?p ?b . ?a ?q ?c . #G }",
    "SELECT * { GRAPH ?g { ?a #P ?b } GRAPH ?g { ?b ?p ?c } }",
    "SELECT DISTINCT ?a { #T #T #T FILTER(#E) }",
    "SELECT * { #T FILTER #X { #T #T FILTER(#V != #V) } }",
];

const GROUPS: &[&str] = &[
    "#T",
    "#T",
    "#T #T",
    "?a #P #O ; #P #O .",
    "#V #R #O .",
    "GRAPH #W { #T }",
    "#G #G",
    "{ #G } { #G }",
    "#G OPTIONAL { #G }",
    "#T OPTIONAL { #G FILTER(#E) }",
    "OPTIONAL { #G } #G",
    "#G MINUS { #G }",
    "{ #G } UNION { #G }",
    "#T { #G } UNION { #G }",
    "#G FILTER(#E)",
    "#T { #G FILTER(#E) }",
    "#G FILTER #X { #G }",
    "#M #G",
    "#o",
    "#G #B",
    "#B #G",
    "#G #B OPTIONAL { #G }",
    "#T OPTIONAL { #G #B }",
    "GRAPH #W { #G }",
    "#T GRAPH #W { #G }",
    "{ SELECT ?a ?b { #G } }",
    "{ SELECT DISTINCT ?a ?c { #G } } #G",
    "#G { SELECT ?a (#A AS ?n%) { #G } GROUP BY ?a }",
    "#G { SELECT (#A AS ?n%) { #G } }",
    "#G { SELECT ?b (#Z AS ?u%) { #G } }",
    "#G { SELECT ?a ?b { #G } ORDER BY DESC(?a) ?b #L }",
    "#G LATERAL { #{lateral} }",
    "#T OPTIONAL { #T } FILTER(#E)",
    "#T #T FILTER(#V = #K || #V = #N || #V IN (#N, #N))",
    "#T BIND(#V AS ?r%) FILTER(?r% > 1 || ?r% = #N)",
    "#T BIND(#V AS ?r%) ?r% #P #O .",
    "#V ?p #O . #G FILTER(?p IN (#P, #P))",
    "?a ?p ?b . #T FILTER(?p = #P || #V = #K)",
    "#M ?c ?p ?d FILTER(?c = ?a || sameTerm(?a, ?d) || #V = ?a)",
    "#T ?c ?p ?d FILTER(?c = ?b || ?d = ?b)",
    "#G OPTIONAL { #G } #B FILTER(!BOUND(#V))",
    "#T OPTIONAL { ?b #P ?d FILTER(#E) } #G FILTER(!BOUND(?d))",
    "VALUES ?p { #P } #G ?a ?p ?b . #V ?p #O .",
    "?a #P ?b . #V ?p ?d .",
];

/// Patterns that bind a variable in some rows only, or not by a fact.
const UNCERTAIN: &[&str] = &[
    "?a #P ?b OPTIONAL { ?b #P ?c }",
    "{ #T } UNION { #T }",
    "{ BIND(#K AS #V) }",
    "{ ?a #P ?b BIND(?b AS ?c) }",
    "VALUES (?a ?b) { (#K UNDEF) (#N #K) (UNDEF #K) }",
    "VALUES ?g { #H #H UNDEF }",
];

/// Patterns for which it matters whether a variable is bound by their own triples or by the row
/// around an EXISTS.
const OBSERVERS: &[&str] = &[
    "$ ?q ?x { FILTER($ != #K) }",
    "$ ?q ?x { ?y #P ?z FILTER(?y != $) } UNION { #G }",
    "{ ?y #P ?z BIND($ AS ?v%) } ?x ?q $ FILTER(BOUND(?v%))",
    "OPTIONAL { $ #P ?y } $ ?q ?x .",
    "$ ?q ?x OPTIONAL { ?y #P ?z { FILTER(BOUND($)) } } FILTER(BOUND(?y))",
    "?x ?q $ MINUS { ?x #P ?y FILTER(?y != $) }",
    "?x ?q $ { SELECT $ { $ #P ?y } ORDER BY $ LIMIT 1 }",
    "$ #R ?x .",
    "GRAPH ?g { $ #R ?x FILTER(?g != #H) }",
    "?x ?q $ { #T FILTER #X { #o } }",
    "{ SELECT DISTINCT $ { #o } } ?x ?q $ .",
    "{ #o BIND(#Z AS ?u%) } #T",
];

/// Queries that are one long scan of several graphs.
const SCANS: &[&str] = &[
    "SELECT * FROM :g1 FROM :g2 FROM #H { ?a ?p ?b }",
    "SELECT * FROM :g2 FROM :g3 { ?a ?p ?b #B }",
    "SELECT * FROM NAMED :g1 FROM NAMED :g2 FROM NAMED #H { GRAPH ?g { ?a ?p ?b } }",
];

const EXPRESSIONS: &[&str] = &[
    "BOUND(#V)",
    "#V = #O",
    "#V != #O",
    "#V != #V",
    "#V > 1",
    "!BOUND(#V)",
    "RAND() < 2",
    "?g != #H",
    "#V + 1 <= 3",
    "#V IN (#K, #K, #K)",
    "STR(#V) < STR(#V)",
    "STR(#V) = STR(#V)",
    "sameTerm(#V, #V)",
    "isIRI(#V)",
    "isBLANK(#V)",
    "!(#E)",
    "(#E && #E)",
    "(#E || #E)",
    "#X { #G }",
    "#X { #G }",
];

const OPERATIONS: &[&str] = &[
    "#d",
    "#d",
    "#d",
    "ADD #I TO #I",
    "COPY #I TO #I",
    "MOVE #I TO #I",
    "DROP #I",
    "CLEAR #I",
    "#J",
    "DELETE WHERE { #S }",
    "DELETE WHERE { GRAPH #W { #N ?p ?b } }",
    "INSERT { #Y } WHERE { #S }",
    "DELETE { #Y } WHERE { #S }",
    "DELETE { #Y } INSERT { #Y #Y } WHERE { #S }",
    "INSERT { #Y } WHERE { GRAPH ?g { ?a ?p ?b } }",
    "DELETE { #Y } INSERT { #Y } WHERE { GRAPH ?g { ?a ?p ?b } }",
    "INSERT { #Y } WHERE { #S FILTER(#E) }",
    "DELETE WHERE { ?a #P ?b ; ?p ?c ; #P ?d }",
    "DELETE { #Y } INSERT { #Y [] #P #V } WHERE { #G }",
    "WITH #H DELETE { #Y } INSERT { #Y } WHERE { #G }",
    "INSERT { ?u% :of ?a ; #P ?c } USING #H USING #H WHERE { ?a #P ?b BIND(#Z AS ?u%) OPTIONAL { \
     ?a ?p ?c } }",
];

/// The texts that a symbol stands for.
pub fn alternatives(symbol: &str) -> &'static [&'static str] {
    match symbol {
        "Q" => QUERIES,
        "U" => OPERATIONS,
        "G" => GROUPS,
        "M" => UNCERTAIN,
        "E" => EXPRESSIONS,
        "A" => &[
            "COUNT(*)",
            "COUNT(#V)",
            "COUNT(DISTINCT #V)",
            "MIN(#V)",
            "MAX(#V)",
            "SUM(COALESCE(#V + 1, 1))",
            "SAMPLE(?a)",
        ],
        "B" => &[
            "BIND(#Z AS ?u%)",
            "BIND(CONCAT(STR(#V), ' and a long ending') AS ?t%)",
            "BIND(#V + 1 AS ?n%)",
            "BIND(#E AS ?e%)",
        ],
        "C" => &["?a ?p ?b .", "?a ?p ?b .", "?a #P ?b .", "?b ?p ?a .", "?a ?p #K ."],
        "D" => &["#N #P #K ."],
        "F" => &["", "", "", "", "FROM #H FROM #H", "FROM #H FROM NAMED #H FROM NAMED #H"],
        "H" => &[":g1", ":g2", ":g3"],
        "I" => &["GRAPH #H", "GRAPH #H", "GRAPH #H", "DEFAULT"],
        "J" => &[
            "DROP NAMED",
            "CLEAR ALL",
            "CREATE GRAPH #H",
            "INSERT { GRAPH ?b { #C } } WHERE { #S }",
        ],
        "K" => &["#N", "#N", "#N", "1", "2", ":nowhere"],
        "L" => &["", "LIMIT 1", "LIMIT 5", "OFFSET 3 LIMIT 20"],
        "N" => &[":n0", ":n1", ":n2", ":n3"],
        "O" => &["#V", "#V", "#V", "#V", "#K"],
        "P" => &[":p0", ":p1", ":p2"],
        "R" => &[
            "#P+",
            "#P*",
            "#P?",
            "(#P|^#P)",
            "#P/#P?",
            "(#P/#P)*",
            "^(#P/#P?)+",
            "!#P",
            "#P{1,3}",
            "(#P|^#P){2}",
        ],
        "S" => &[
            "?a ?p ?b .",
            "?a #P ?b .",
            "GRAPH #H { ?a ?p ?b }",
            "GRAPH #W { ?a ?p ?b }",
            "GRAPH ?g { ?a #P ?b }",
        ],
        "T" => &[
            "#V #P #O .",
            "?a #P ?b .",
            "?a #P ?c .",
            "?b #P ?c .",
            "#N #P #V .",
            "#V ?p #O .",
            "#V #P [] .",
        ],
        "V" => &["?a", "?a", "?b", "?b", "?c", "?c", "?d"],
        "W" => &["?g", "?g", "#H"],
        "X" => &["EXISTS", "NOT EXISTS"],
        "Y" => &["#C", "GRAPH #H { #C }", "GRAPH #W { #C }"],
        "d" => &[
            "INSERT DATA { #e GRAPH #H { #e } GRAPH #H { #e [] #P #K } }",
            "DELETE DATA { #e GRAPH :g1 { #e } GRAPH :g2 { #e } GRAPH :g3 { #e } }",
        ],
        "e" => &["#D #D #D #D #D #D"],
        "lateral" => &[
            "#T #T",
            "#T FILTER(#E)",
            "OPTIONAL { #T } #B",
            "{ #T } UNION { #T FILTER(?a != ?c) }",
            "SELECT ?a ?c { ?a #P ?c . #T } ORDER BY DESC(?c) ?a #L",
            "SELECT DISTINCT ?b ?c { ?b ?p ?c } ORDER BY ?c ?b #L",
            "SELECT ?a (#A AS ?n%) { #T } GROUP BY ?a",
            "OPTIONAL { SELECT ?b ?c { ?b #P ?c } ORDER BY ?c ?b LIMIT 1 }",
            "#T LATERAL { #T FILTER(#E) }",
            "SELECT DISTINCT * { #T FILTER(#E) }",
        ],
        "o" => OBSERVERS,
        "s" => SCANS,
        "Z" => &["UUID()", "BNODE()"],
        _ => of_values(symbol),
    }
}

/// Queries over numbers, times and texts of all forms, for the facts of [`values`](super::values).
fn of_values(symbol: &str) -> &'static [&'static str] {
    static CONSTANTS: LazyLock<Vec<&str>> = LazyLock::new(terms);
    match symbol {
        "constant" => &CONSTANTS,
        "values" => &[
            "?s #{property} ?x .",
            "?s #{property} ?x FILTER(#{test})",
            "?s #{property} ?x . #{more}",
            "?s #{property} ?x FILTER(#{test}) #{more}",
            "?s #{property} ?x . #{more} FILTER(#{test})",
            "{ ?s #{property} ?x } UNION { ?s :link ?o ; #{property} ?x }",
        ],
        "more" => &[
            "?s #{property} ?y .",
            "?s :kind :n1 .",
            "OPTIONAL { ?s #{property} ?y }",
            "OPTIONAL { ?s #{property} ?y ; :link ?o FILTER(?y > #{constant}) }",
            "{ ?s #{property} ?y } UNION { ?s :link ?o }",
            "MINUS { ?s :link ?o ; :kind :n0 }",
            "OPTIONAL { ?s #{property} ?y FILTER(?y #{relation} ?x) } OPTIONAL { ?s :other ?y \
             FILTER(?y #{relation} #{constant}) }",
            "OPTIONAL { ?s :other ?y FILTER(?y < 'b') } FILTER(!BOUND(?y) || ?y != #{constant})",
            "FILTER NOT EXISTS { ?s #{property} ?v FILTER(?v #{relation} ?x) }",
            "MINUS { ?s :other ?v FILTER(?v #{relation} #{constant}) }",
            "FILTER EXISTS { { ?o :link ?s } UNION { ?s :link ?o } ?o :kind ?v FILTER(?v = :n2) }",
            "FILTER EXISTS { ?o :link ?s ; :kind :n2 }",
            "?s :link ?o . ?o :kind :n2 ; #{property} ?y .",
            "BIND(#{function} AS ?y) FILTER(?y != #{constant})",
            "?t #{property} ?y FILTER(?x = ?y)",
            "?t #{property} ?y FILTER(#{function} = ?y)",
            "OPTIONAL { ?t #{property} ?y FILTER(STR(?y) = STR(?x)) }",
            "{ SELECT (MAX(?v) AS ?y) { ?t :number ?v } GROUP BY ?t } FILTER(?y = ?x)",
        ],
        "test" => &[
            "?x #{relation} #{constant}",
            "?x #{relation} #{constant}",
            "#{constant} #{relation} ?x",
            "?x >= #{constant} && ?x < #{constant}",
            "?x < #{constant} || ?x = #{constant}",
            "?x IN (#{constant}, #{constant}, #{constant})",
            "#{function} #{relation} #{constant}",
            "!(?x #{relation} #{constant})",
            "YEAR(?x) #{relation} 2020",
            "sameTerm(?x, #{constant})",
            "sameTerm(?x, 01) || ?x > 7",
            "STRSTARTS(?x, 'a')",
            "LANG(?x) = 'en'",
            "isNUMERIC(?x)",
            "isIRI(?x)",
            "?x #{relation} ?y",
        ],
        "function" => &[
            "?x + 1",
            "?x * #{constant}",
            "ABS(?x)",
            "YEAR(?x)",
            "STR(?x)",
            "LANG(?x)",
            "DATATYPE(?x)",
            "IF(?x > #{constant}, ?x, #{constant})",
        ],
        "aggregate" => &[
            "SUM(?n)",
            "AVG(?n)",
            "SUM(?n * 2 - 1)",
            "MIN(?n)",
            "MAX(?x)",
            "COUNT(?x + 1)",
            "COUNT(DISTINCT ?x)",
            "SUM(STRLEN(STR(?n)))",
        ],
        "limit" => &["LIMIT 1", "LIMIT 2", "LIMIT 3 OFFSET 2", "LIMIT 5 OFFSET 40", "LIMIT 0"],
        "relation" => &["<", "<=", "=", ">=", ">"],
        "property" => &[":number", ":number", ":time", ":other"],
        "direction" => &["ASC", "DESC"],
        "value" => &["?x", "?x", "?y"],
        _ => of_centres(symbol),
    }
}

/// Queries whose patterns are mostly around `?c`, so that views can run them. `BODY` stands for a
/// `star`.
fn of_centres(symbol: &str) -> &'static [&'static str] {
    match symbol {
        "around" => &[
            "SELECT * { BODY }",
            "SELECT DISTINCT ?c ?a { BODY }",
            "SELECT DISTINCT ?c { BODY } ORDER BY DESC(?c) LIMIT 3",
            "SELECT (COUNT(*) AS ?x) (SUM(?k) AS ?y) { BODY }",
            "SELECT ?c (COUNT(*) AS ?x) (MAX(?k) AS ?y) { BODY } GROUP BY ?c HAVING(COUNT(*) > 1)",
            "SELECT ?c (COUNT(DISTINCT ?a) AS ?x) { BODY } GROUP BY ?c ORDER BY DESC(?x) STR(?c) \
             LIMIT 3",
            "SELECT ?c (COUNT(*) AS ?x) { BODY } GROUP BY ?c ORDER BY DESC(?x) ?c OFFSET 1 LIMIT 3",
            "SELECT ?c ?a (COUNT(*) AS ?x) { BODY FILTER(isIRI(?a)) } GROUP BY ?c ?a ORDER BY \
             DESC(?x) ?a ?c LIMIT 3",
            "SELECT ?v (COUNT(DISTINCT ?c) AS ?x) (COUNT(?b) AS ?y) { BODY } GROUP BY ?v",
            "SELECT (COUNT(DISTINCT ?c) AS ?x) (MIN(?k) AS ?y) (ROUND(100 * AVG(?k)) AS ?z) { \
             BODY }",
            "SELECT (COUNT(DISTINCT *) AS ?x) { BODY }",
            "SELECT (COUNT(*) AS ?x) { SELECT DISTINCT ?c ?a { BODY } }",
            "SELECT ?x (COUNT(*) AS ?y) { SELECT ?c (COUNT(*) AS ?x) { BODY } GROUP BY ?c } GROUP \
             BY ?x",
            "SELECT ?x (COUNT(*) AS ?y) { BODY BIND(CONCAT('a computed text, \\'', \
             SUBSTR(STR(?c), 1, 21)) AS ?x) } GROUP BY ?x",
            "SELECT ?c (STRLEN(GROUP_CONCAT(STR(?c); SEPARATOR='\\n')) AS ?x) (MIN(STR(?a)) AS \
             ?y) { BODY } GROUP BY ?c",
            "SELECT ?k (STRLEN(GROUP_CONCAT(DISTINCT STR(?a))) AS ?x) { BODY } GROUP BY ?k",
            "SELECT * { ?e :q ?c { SELECT ?c (COUNT(*) AS ?x) { BODY } GROUP BY ?c } }",
            "SELECT * { BODY . ?e :q ?a . ?e :n ?x }",
        ],
        "star" => &["#{first} #{arm} #{arm}"],
        "first" => &[
            "?c :p ?a",
            "?a :p ?c",
            "?a :q ?c",
            "?a ?v ?c",
            "?c ?v ?a",
            "?a :n ?c",
            "?a :t ?c",
            "{ ?a :r ?c } UNION { ?c :q ?a }",
        ],
        "arm" => &[
            "",
            "",
            ". ?b :q ?c",
            ". ?c :q ?b",
            ". ?c :n ?k",
            ". ?c :r :n0",
            ". ?c :r ?a",
            ". ?a :r ?c",
            ". ?a :n ?k",
            ". ?c :p ?c",
            ". OPTIONAL { ?b :q ?c }",
            ". OPTIONAL { ?c :n ?k FILTER(?k > 2) }",
            ". MINUS { ?d :r ?c }",
            ". FILTER EXISTS { ?d :p ?c }",
            ". FILTER NOT EXISTS { ?c :q ?d }",
            ". ?c :t ?t FILTER(CONTAINS(?t, '1'))",
            ". FILTER(STRENDS(STR(?a), '2'))",
            ". FILTER(?c IN (:n0, :n1, :n2, 0))",
            ". VALUES ?c { :n0 :n3 :n4 :n5 0 1 }",
            ". { SELECT ?c (COUNT(*) AS ?k) { ?d :r ?c } GROUP BY ?c }",
        ],
        _ => panic!("the grammar lacks #{symbol}"),
    }
}

/// Sums of these are exact in any order.
pub const NUMBERS: &str = "0 1 2 3 4 5 6 7 8 9 10 11 -1 -7 01 +5 007 1.0 1.5 1.50 -0.25 +2.5 \
                           '3'^^xsd:int '9'^^xsd:byte '04'^^xsd:long 1.5E0 -2.0E0 8e0 \
                           '0.5'^^xsd:double '6'^^xsd:float '7.50'^^xsd:float";
pub const TIMES: &str = "'2020-01-01T00:00:00Z'^^xsd:dateTime \
    '2019-12-31T19:00:00-05:00'^^xsd:dateTime \
    '2020-01-01T00:00:00'^^xsd:dateTime '2020-01-01T00:00:00+00:00'^^xsd:dateTime \
    '2019-12-31T24:00:00Z'^^xsd:dateTime '2020-01-01T01:00:00+14:00'^^xsd:dateTime \
    '2020-02-29T23:59:59.5Z'^^xsd:dateTime '2020-02-29T23:59:59.500Z'^^xsd:dateTime \
    '1969-07-20T20:17:40'^^xsd:dateTime '2020-01-02T13:00:00Z'^^xsd:dateTime \
    '2020-01-01T00:00:00Z'^^xsd:dateTimeStamp '12020-01-01T00:00:00Z'^^xsd:dateTime \
    '2020-01-01'^^xsd:date '2020-01-01Z'^^xsd:date '2021-06-30+02:00'^^xsd:date \
    '2020'^^xsd:gYear '2019Z'^^xsd:gYear '2020-02'^^xsd:gYearMonth";
pub const OTHERS: &str = ":n1 :n2 '' 'a' 'ab' 'B' 'é' 'a-text-that-fits-into-no-id' \
    'http://example.com/n1' 'a'@en \
    'ab'@de 'a'@en-gb 'a'@ar--rtl 'a-text-that-fits-into-no-id'@en true false '1'^^xsd:boolean \
    'x'^^xsd:integer 'a'^^:type 'P1D'^^xsd:dayTimeDuration 'PT24H'^^xsd:duration \
    'P1M'^^xsd:yearMonthDuration '12:00:00'^^xsd:time <<(<x:a><x:b>1)>> <<(<x:a><x:b>01)>> 0.1 \
    '0.1'^^xsd:float 1.0E-1 16777217 '16777216'^^xsd:float 9007199254740993 9.007199254740992E15 \
    -0.0E0 'NaN'^^xsd:double '-INF'^^xsd:float 1.0E300 -2.5 -0.5E0 0.333333333333333333 \
    0.1234567890123456789 170141183460469231731687303715884105727 \
    -170141183460469231731687303715884105728 1701411834604692317316873037158841057270 \
    '9999-12-31T23:00:00-05:00'^^xsd:dateTime '10000-01-01T04:00:00Z'^^xsd:dateTime";

/// Each form of a query about values.
pub const VALUE_QUERIES: &[&str] = &[
    "SELECT * { #{values} }",
    "SELECT * { ?s #{property} ?x FILTER(#{test}) }",
    "SELECT * { ?s ?p ?x FILTER(#{test}) }",
    "SELECT (COUNT(*) AS ?n) (COUNT(?y) AS ?m) { #{values} }",
    "SELECT (COUNT(*) AS ?n) { #{values} }",
    "SELECT (MIN(?x) AS ?least) (MAX(#{value}) AS ?most) { #{values} }",
    "SELECT (MAX(?x) AS ?most) (COUNT(*) AS ?n) { #{values} }",
    "SELECT ?k (#{aggregate} AS ?a) (#{aggregate} AS ?b) { #{values} ?s :kind ?k ; :number ?n } \
     GROUP BY ?k",
    "SELECT ?k (#{aggregate} AS ?a) { ?s :number ?n ; :link ?o . ?o :link/:kind ?k ; #{property} \
     ?x } GROUP BY ?k",
    "SELECT (#{aggregate} AS ?a) (SUM(?m) AS ?b) { ?s :number ?n ; :link ?o . ?o :number ?m }",
    "SELECT ?k (COUNT(*) AS ?n) { #{values} } GROUP BY (#{function} AS ?k)",
    "SELECT ?x { #{values} } ORDER BY #{direction}(?x) #{limit}",
    "SELECT ?s ?x ?y { #{values} } ORDER BY #{direction}(?x) ?s ?y #{limit}",
    "SELECT DISTINCT ?x { #{values} } ORDER BY #{direction}(?x) #{limit}",
    "SELECT ?z { #{values} BIND(#{function} AS ?z) } ORDER BY #{direction}(?z) #{limit}",
    "SELECT (COUNT(*) AS ?n) { { SELECT * { #{values} } #{limit} } }",
    "SELECT ?p (COUNT(*) AS ?n) { ?s ?p #{constant} } GROUP BY ?p",
    "SELECT (COUNT(*) AS ?n) { ?a #{property} ?x . ?b #{property} ?x }",
    "SELECT * { ?a :other ?x OPTIONAL { ?b :kind ?x } FILTER NOT EXISTS { ?c :number ?x } }",
    "SELECT (COUNT(*) AS ?n) { { SELECT DISTINCT ?x { #{values} } #{limit} } }",
    "SELECT ?o (COUNT(*) AS ?n) { ?o :kind :n0 . ?a :link ?o OPTIONAL { ?b :other ?o } } GROUP BY \
     ?o",
];

/// Wordings of one query each, between `<=>`. They have the same rows. `$k` and `$l` stand for
/// properties with few values, `$m` and `$n` for those with several for each subject, `$v` for one
/// with numbers, and `$x` for a subject.
pub const WORDINGS: &[&str] = &[
    "SELECT ?a { ?a :rare ?r ; $k ?k FILTER EXISTS { ?b $k ?k FILTER(?a != ?b) } }
    <=> SELECT ?a { ?a :rare ?r ; $k ?k { SELECT ?k { ?b $k ?k } GROUP BY ?k HAVING(MIN(STR(?b)) != MAX(STR(?b))) } }
    <=> SELECT DISTINCT ?a { ?a :rare ?r ; $k ?k . ?b $k ?k FILTER(?a != ?b) }",
    "SELECT ?a { ?a $k ?k FILTER NOT EXISTS { ?b $k ?k ; $m ?m FILTER(?a != ?b) } }
    <=> SELECT ?a { ?a $k ?k MINUS { SELECT ?k { ?b $k ?k ; $m ?m } GROUP BY ?k HAVING(COUNT(DISTINCT ?b) > 1) } }",
    "SELECT ?p { VALUES ?p { $k $m $v } FILTER EXISTS { ?a ?p ?b } }
    <=> SELECT ?p { { SELECT ($k AS ?p) { ?a $k ?b } LIMIT 1 } UNION { SELECT ($m AS ?p) { ?a $m ?b } LIMIT 1 }
        UNION { SELECT ($v AS ?p) { ?a $v ?b } LIMIT 1 } }",
    "SELECT DISTINCT ?k { ?a $k ?k ; $m ?m . ?b $k ?k ; $n ?n }
    <=> SELECT ?k { { SELECT DISTINCT ?k { ?a $k ?k ; $m ?m } } { SELECT DISTINCT ?k { ?b $k ?k ; $n ?n } } }
    <=> SELECT ?k { ?a $k ?k ; $m ?m . ?b $k ?k ; $n ?n } GROUP BY ?k",
    "SELECT DISTINCT ?k ?l { ?a :rare ?r ; $k ?k . ?b $k ?k ; $l ?l }
    <=> SELECT DISTINCT ?k ?l { { SELECT DISTINCT ?k { ?a :rare ?r ; $k ?k } } ?b $k ?k ; $l ?l }",
    "SELECT DISTINCT ?a { ?a :rare ?r OPTIONAL { ?a $k ?k . ?b $k ?k } } <=> SELECT DISTINCT ?a { \
     ?a :rare ?r }",
    "SELECT (COUNT(DISTINCT ?a) AS ?n) { ?a :rare ?r ; $k ?k . ?b $k ?k ; $m ?m }
    <=> SELECT (COUNT(*) AS ?n) { ?a :rare ?r ; $k ?k FILTER EXISTS { ?b $k ?k ; $m ?m } }",
    "SELECT (1 AS ?one) { ?a $m ?b } LIMIT 1 <=> SELECT ?one { { SELECT * { ?a $m ?b } LIMIT 1 } BIND(1 AS ?one) }
    <=> SELECT ?one { VALUES ?one { 1 } ?a $m ?b . ?c $k ?d } LIMIT 1",
    "ASK { ?a $k ?k . ?b $k ?k . ?c $l ?l . ?c :none ?d } <=> ASK { ?c :none ?d }",
    "CONSTRUCT { ?a :p ?m ; :q ?n ; :r ?k } { ?a :rare ?r ; :many ?m ; :more ?n ; $k ?k }
    <=> CONSTRUCT { ?a :p ?m ; :q ?n ; :r ?k } { ?a :rare ?r { ?a :many ?m } UNION { ?a :more ?n } UNION { ?a $k ?k } }",
    "SELECT ?a { ?a $k ?k OPTIONAL { ?a $v ?v } FILTER(?v = 7) } <=> SELECT ?a { ?a $k ?k ; $v ?v FILTER(?v = 7) }
    <=> SELECT ?a { { ?a $k ?k OPTIONAL { ?a $v ?v } } FILTER(BOUND(?v) && ?v IN (7)) }
    <=> SELECT ?a { ?a $k ?k ; $v ?v BIND(?v AS ?w) FILTER(?w = 7) }",
    "SELECT * { ?a ?p ?b FILTER(?a = $x || ?b = $x) }
    <=> SELECT ?a ?p ?b { { ?a ?p ?b FILTER(?a = $x) } UNION { ?a ?p ?b FILTER(?b = $x && ?a != $x) } }",
    "SELECT ?a ?p ?b { ?c $v 7 . ?a ?p ?b FILTER(?a = ?c || ?b = ?c) }
    <=> SELECT ?a ?p ?b { { ?a $v 7 ; ?p ?b } UNION { ?b $v 7 . ?a ?p ?b FILTER(?a != ?b) } }",
    "SELECT ?a { ?a :rare ?r ; $k ?k OPTIONAL { ?b $k ?k ; $m ?m FILTER(?a != ?b) } FILTER(!BOUND(?m)) }
    <=> SELECT ?a { ?a :rare ?r ; $k ?k FILTER NOT EXISTS { ?b $k ?k ; $m ?m FILTER(?a != ?b) } }",
    "SELECT (COUNT(*) AS ?n) { ?a ?p ?b . ?b ?p ?c FILTER(?p = :rare) } <=> SELECT (COUNT(*) AS \
     ?n) { ?a :rare ?b . ?b :rare ?c }",
    "CONSTRUCT { ?a :p ?b ; :q ?c ; :r ?d } { ?a :is :hub ; :one ?b ; :two ?c ; :three ?d }
    <=> CONSTRUCT { ?a :p ?b ; :q ?c ; :r ?d } { ?a :is :hub { ?a :one ?b } UNION { ?a :two ?c } UNION { ?a :three ?d } }",
    "SELECT ?m { ?a $m ?m BIND(?a AS ?b) ?b $v 7 } <=> SELECT ?m { ?a $m ?m ; $v 7 }
    <=> SELECT ?m { { SELECT (?a AS ?b) ?m { ?a $m ?m } } ?b $v 7 }",
    "SELECT ?b { $x ?p ?b FILTER(?p = $m) } <=> SELECT ?b { ?a ?p ?b FILTER(?p IN ($m) && ?a = \
     $x) } <=> SELECT ?b { $x $m ?b }",
    "SELECT ?a { ?a :rare ?r ; ?p ?b . ?b ?p $x FILTER(?p IN ($m, $n)) }
    <=> SELECT ?a { ?a :rare ?r { ?a $m ?b . ?b $m $x } UNION { ?a $n ?b . ?b $n $x } }",
    "SELECT ?a ?b { ?a :rare ?r LATERAL { SELECT ?a ?b { ?a :many ?b } ORDER BY ?b LIMIT 1 } }
    <=> SELECT ?a (MIN(?m) AS ?b) { ?a :rare ?r ; :many ?m { SELECT DISTINCT ?m { ?c :many ?m } } } GROUP BY ?a",
];

/// All sample terms, as SPARQL writes them.
pub fn terms() -> Vec<&'static str> {
    [NUMBERS, TIMES, OTHERS].into_iter().flat_map(|terms| terms.split(' ')).collect()
}
