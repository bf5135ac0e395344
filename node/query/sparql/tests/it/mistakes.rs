//! Texts with a mistake, marked by « and », and what is said about it.

use beam_sparql::{Error, Options, parse_query, parse_update};
use proptest::prelude::*;

#[derive(Clone, Copy)]
enum Request {
    Query,
    Update,
}

fn parse(text: &str, request: Request) -> Result<(), Error> {
    let suggestions =
        [("foaf", "http://xmlns.com/foaf/0.1/"), ("skos", "http://www.w3.org/2004/02/skos/core#")];
    let options = Options { suggestions: &suggestions, ..Options::default() };
    match request {
        Request::Query => parse_query(text, &options).map(drop),
        Request::Update => parse_update(text, &options).map(drop),
    }
}

/// Checks place, marker and message of each text.
#[track_caller]
fn check(request: Request, cases: &[(&str, &str)]) {
    let mut wrong = vec![];
    for (marked, reason) in cases {
        let (before, rest) = marked.split_once('«').expect("a mark");
        let (inside, _) = rest.split_once('»').expect("its end");
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap().chars().count() + 1;
        let marker =
            "^".repeat(inside.chars().map(|c| if c == '（' { 2 } else { 1 }).sum::<usize>().max(1));
        let found = parse(&marked.replace(['«', '»'], ""), request)
            .map_or_else(|e| e.to_string(), |()| "nothing".into());
        let expected = format!("line {line}, column {column}: {reason}\n");
        if !found.starts_with(&expected) || !found.ends_with(&format!(" {marker}")) {
            wrong.push(format!("{marked}\n     says {found}\n     not  {expected}"));
        }
    }
    assert!(
        wrong.is_empty(),
        "{} of {} differ:\n\n{}",
        wrong.len(),
        cases.len(),
        wrong.join("\n\n")
    );
}

#[test]
fn prefixes_and_iris() {
    check(
        Request::Query,
        &[
            (
                "SELECT ?n { ?s «foaf:name» ?n }",
                "the prefix `foaf:` is not declared: add PREFIX foaf: <http://xmlns.com/foaf/0.1/>",
            ),
            (
                "PREFIX people: <urn:x:> ASK { ?s «peopel:name» ?n }",
                "the prefix `peopel:` is not declared: did you mean `people:`?",
            ),
            (
                "ASK { ?s «skso:notation» ?n }",
                "the prefix `skso:` is not declared: did you mean `skos:`? It needs \
                 PREFIX skos: <http://www.w3.org/2004/02/skos/core#>",
            ),
            (
                "ASK { ?s «company:name» ?n }",
                "the prefix `company:` is not declared: add its IRI at the beginning, as in \
                 PREFIX company: <http://example.org/>",
            ),
            (
                "ASK { «:s» ?p ?o }",
                "the prefix `:` is not declared: add its IRI at the beginning, as in \
                 PREFIX : <http://example.org/>",
            ),
            (
                "ASK { «<people/ada>» ?p ?o }",
                "the IRI <people/ada> is relative: write it in full, or begin with a base: \
                 BASE <http://example.org/>",
            ),
            ("ASK { ?s «<http://example.org/p» ?o }", "the `>` of this IRI is missing"),
            (
                "ASK { ?s <http://example.org/my« »page> ?o }",
                "an IRI can't contain a space: write %20, or end the IRI with `>`",
            ),
            ("ASK { ?s <http://example.org/«{»id}> ?o }", "an IRI can't contain `{`"),
            (
                "ASK { ?s «<http://example.org/%zz>» ?o }",
                "this IRI is not valid: Invalid IRI percent encoding '%zz'",
            ),
            (
                "PREFIX «ex» <http://example.org/> ASK {}",
                "a prefix is declared with a colon, and an IRI in angle brackets: \
                 PREFIX ex: <http://example.org/>",
            ),
            (
                "PREFIX «ex:http:»//example.org/ ASK {}",
                "a prefix is declared with a colon, and an IRI in angle brackets: \
                 PREFIX ex: <http://example.org/>",
            ),
            (
                "«@prefix» ex: <http://example.org/> . ASK {}",
                "`@prefix` is Turtle: SPARQL has PREFIX, without `@` before and `.` after it",
            ),
            (
                "PREFIX ex: <http://example.org/> «.» ASK {}",
                "there is no `.` after a declaration in SPARQL: remove it",
            ),
            ("ASK { ?s ?p <urn:a«\\»b> }", "an IRI can't contain a backslash: write %5C"),
            ("VERSION «1.2» ASK {}", "the version of SPARQL is a string: VERSION \"1.2\""),
        ],
    );
}

#[test]
fn brackets() {
    check(
        Request::Query,
        &[
            ("SELECT * «{» ?s ?p ?o", "this `{` is never closed: `}` is missing"),
            ("SELECT * «{» ?s ?p ?o { ?a ?b ?c }", "this `{` is never closed: `}` is missing"),
            ("SELECT * { ?s ?p ?o } «}»", "this `}` closes nothing: remove it"),
            ("SELECT * { ?s ?p ?o «)» }", "this `)` closes nothing: remove it"),
            (
                "SELECT *\n{ ?s ?p ?o FILTER(?o > 1 «}»",
                "`)` is missing before `}`: it closes the `(` of line 2, column 18",
            ),
            (
                "SELECT ?s { ?s ?p ?o «ORDER» BY ?s",
                "ORDER stands after the closing `}` of the pattern: the `{` of line 1, column 11 \
                 is still open",
            ),
            (
                "ASK { ?s ?p [ ?q ?r «}»",
                "`]` is missing before `}`: it closes the `[` of line 1, column 13",
            ),
            ("SELECT * WHERE «?s» ?p ?o", "the pattern stands in braces: WHERE { … }"),
            ("ASK { ?s ?p ?o } «;»", "a query has no `;` at its end: remove it"),
            (
                "SELECT (COUNT(?s «AS» ?n) { ?s ?p ?o }",
                "`AS` is not expected before the `)` that closes the `(` of line 1, column 14",
            ),
        ],
    );
}

#[test]
fn requests() {
    check(
        Request::Query,
        &[
            (
                "PREFIX ex: <urn:x:> «INSERT» DATA { ex:a ex:b 1 }",
                "this is an update, not a query: run it with `beam update`, or `update` of the SDK",
            ),
            ("«SELCT» * { ?s ?p ?o }", "`SELCT` is not a keyword: did you mean SELECT?"),
            ("«»", "the text is empty: it begins with one of SELECT, ASK, CONSTRUCT, DESCRIBE"),
            (
                "PREFIX ex: <urn:x:>«»\n",
                "only declarations are here: one of SELECT, ASK, CONSTRUCT, DESCRIBE is missing \
                 after them",
            ),
            (
                "«people»",
                "`people` begins neither a query nor an update: one of SELECT, ASK, CONSTRUCT, \
                 DESCRIBE does",
            ),
            ("ASK {} «ASK» {}", "a second query begins here: send one at a time"),
        ],
    );
    check(
        Request::Update,
        &[
            (
                "«SELECT» * { ?s ?p ?o }",
                "this is a query, not an update: run it with `beam query`, or `query` of the SDK",
            ),
            ("«INSRT» DATA {}", "`INSRT` is not a keyword: did you mean INSERT?"),
        ],
    );
}

#[test]
fn strings() {
    check(
        Request::Query,
        &[
            (
                "ASK { ?s ?p «\"Ada }»\n}",
                "the closing \" of this string is missing; a text of several lines stands in \
                 \"\"\"",
            ),
            ("ASK { ?s ?p «'''Ada }»\n}", "the closing ''' of this string is missing"),
            (
                "ASK { FILTER(REGEX(?x, \"«\\d»+\")) }",
                "`\\d` is no escape in a string: write `\\\\` for a backslash, so `\\\\d`",
            ),
            ("ASK { ?s ?p \"«\\u00e»x\" }", "\\u needs 4 hexadecimal digits of a character"),
            (
                "ASK { ?s ?p \"Ada\"«@en_GB» }",
                "a language tag has hyphens, not underscores: @en-GB",
            ),
            (
                "ASK { ?s ?p \"Ada\"«@englishlanguage» }",
                "`@englishlanguage` is not a language tag, such as @en or @de-CH",
            ),
            ("ASK { ?s ?p \"Ada\"«@en--up» }", "the direction of a text is --ltr or --rtl"),
            ("ASK { ?s ?p ?o«@en» }", "`@en` is a language tag, which follows a string: \"…\"@en"),
            (
                "ASK { ?s ?p «“»Ada” }",
                "`“` is a typographic quotation mark: strings stand in \"…\"",
            ),
            ("ASK { ?s ?p «（»?o }", "`（` is a full-width character: write `(`"),
            ("ASK { FILTER(?x = 'it'«s»') }", "an operator, a comma or `)` is missing before `s`"),
        ],
    );
}

#[test]
fn patterns() {
    check(
        Request::Query,
        &[
            ("ASK { ?s ?p ?o «FILTR»(?o > 1) }", "`FILTR` is not a keyword: did you mean FILTER?"),
            (
                "ASK { ?s «name» ?o }",
                "`name` is not a property: it needs a prefix, as in foaf:name, or is an IRI in \
                 angle brackets",
            ),
            (
                "ASK { ?s a «Person» }",
                "`Person` has no meaning here: a variable is ?Person, a name has a prefix as in \
                 ex:Person, a string is \"Person\"",
            ),
            ("ASK { ?s «A» ?o }", "the property `a` is written in lower case"),
            ("ASK { VALUES (?x «?x») {} }", "VALUES has `?x` twice: remove one of the two columns"),
            (
                "ASK { VALUES ?x { <<( «1» a 2 )>> } }",
                "a literal cannot be the subject of a triple",
            ),
            (
                "ASK { ?s a/a ?o «{|» ?p ?q |} }",
                "a path has no reifier and no annotation: write one triple for each step",
            ),
            (
                "ASK { ?s «}»",
                "this triple is not complete: property and object are missing before `}`",
            ),
            ("ASK { ?s ?p «.» }", "this triple is not complete: the object is missing before `.`"),
            ("ASK { ?s ?p ?o «?a» ?b ?c }", "a `.` is missing before `?a`: it ends a triple"),
            ("ASK { ?s ?p 1 «2» }", "a comma is missing before `2`: it separates objects"),
            ("ASK { ?s ?p ?o . «.» }", "this `.` ends nothing: remove it"),
            ("ASK { ?s «'p'» ?o }", "'p' can't be a property, which is an IRI"),
            ("ASK { ?s ?p«/»<urn:q> ?o }", "a path has no variables: write its properties as IRIs"),
            (
                "ASK { FILTER «?x» > 1 }",
                "the condition of FILTER stands in parentheses: FILTER(?x > 1)",
            ),
            (
                "ASK { ?s ?p ?x FILTER(?x > 1) «&&» (?x < 5) }",
                "the whole condition of FILTER stands in one pair of parentheses: FILTER(… && …)",
            ),
            ("ASK { OPTIONAL «?s» ?p ?o }", "`?s` stands where `{` after OPTIONAL is expected"),
            ("ASK { «NOT» EXISTS { ?s ?p ?o } }", "NOT is a condition: write FILTER before it"),
            (
                "ASK { ?s ?p ?x BIND(1 AS «?x») }",
                "`?x` has a value already: choose another name for the result of BIND",
            ),
            ("ASK { BIND(1 «?x») }", "`?x` stands where AS, as in BIND(?x + 1 AS ?y), is expected"),
            (
                "ASK { VALUES (?x ?y) { (1 2) «(3)» } }",
                "this row needs 2 values, not 1: UNDEF leaves one out",
            ),
            ("ASK { VALUES ?x { 1«,» 2 } }", "values are separated by spaces: remove the comma"),
            (
                "ASK { _:a ?p ?o OPTIONAL { «_:a» ?q ?r } }",
                "`_:a` stands for another node in each group: use a variable instead",
            ),
            (
                "CONSTRUCT { ?s ?p ?o «FILTER»(?o) } WHERE {}",
                "CONSTRUCT takes only triples: FILTER belongs in WHERE",
            ),
            (
                "CONSTRUCT { ?s «<urn:p>»/<urn:q> ?o } WHERE {}",
                "CONSTRUCT takes no paths: write one triple for each step",
            ),
        ],
    );
}

#[test]
fn selections() {
    let several =
        "has many values in each group: add it to GROUP BY, or use an aggregate such as SAMPLE";
    check(
        Request::Query,
        &[
            ("SELECT «?s» (COUNT(?o) AS ?n) { ?s ?p ?o }", &format!("`?s` {several}(?s)")),
            ("SELECT ?s «?p» { ?s ?p ?o } GROUP BY ?s", &format!("`?p` {several}(?p)")),
            (
                "SELECT ?s (STR(«?p») AS ?n) { ?s ?p ?o } GROUP BY ?s",
                &format!("`?p` {several}(?p)"),
            ),
            ("ASK { { SELECT ?s «?p» { ?s ?p ?o } GROUP BY ?s } }", &format!("`?p` {several}(?p)")),
            (
                "SELECT «*» { ?s ?p ?o } GROUP BY ?s",
                "with GROUP BY or an aggregate, SELECT names its variables: `*` is not possible",
            ),
            (
                "SELECT (1 AS «?s») { ?s ?p ?o }",
                "`?s` has a value already: choose another name after AS",
            ),
            ("SELECT ?x (1 AS «?x») {}", "`?x` has a value already: choose another name after AS"),
            (
                "SELECT (SUM(«COUNT»(*)) AS ?x) {}",
                "an aggregate cannot contain another aggregate: use a sub-select for the inner one",
            ),
            (
                "SELECT ?s {} GROUP BY «MAX»(?s)",
                "GROUP BY cannot have an aggregate: compute it in a SELECT in braces",
            ),
            ("SELECT ?s {} LIMIT 1 OFFSET 1 «LIMIT» 2", "LIMIT is there twice"),
            (
                "SELECT ?s«,» ?p { ?s ?p ?o }",
                "variables of SELECT are separated by spaces: remove the comma",
            ),
            (
                "SELECT «COUNT»(?s) { ?s ?p ?o }",
                "an expression in SELECT has parentheses and a name: (COUNT(?x) AS ?count)",
            ),
            (
                "SELECT «(COUNT(?s))» { ?s ?p ?o }",
                "this result has no name: write AS and a variable before the `)`, as in \
                 (COUNT(?x) AS ?count)",
            ),
            (
                "SELECT (COUNT(?s) AS «n») { ?s ?p ?o }",
                "the name of a result is a variable: write ?n",
            ),
            ("SELECT «name» { ?s ?p ?o }", "`name` is not a variable: write ?name"),
            ("SELECT ?s «WHRE» { ?s ?p ?o }", "`WHRE` is not a keyword: did you mean WHERE?"),
            ("SELECT «{» ?s ?p ?o }", "SELECT needs variables such as ?name, or `*` for all"),
            ("SELECT ?s«»", "the pattern of SELECT is missing: WHERE { … }"),
            ("SELECT ?s { ?s ?p ?o } LIMIT 5 «ORDER» BY ?s", "ORDER comes before LIMIT"),
            (
                "SELECT ?s { ?s ?p ?o } ORDER BY ?s «DESC»",
                "DESC stands before its variable, in parentheses: ORDER BY DESC(?x)",
            ),
            ("SELECT ?s { ?s ?p ?o } «LIMT» 5", "`LIMT` is not a keyword: did you mean LIMIT?"),
            (
                "SELECT ?s { ?s ?p ?o } LIMIT «?s»",
                "`?s` stands where a whole number after LIMIT is expected",
            ),
            (
                "SELECT ?s { ?s ?p ?o } LIMIT 5«,» 10",
                "SPARQL writes LIMIT 10 OFFSET 20, without a comma",
            ),
            (
                "SELECT ?s { ?s ?p ?o } «FILTER»(?s)",
                "FILTER stands within the braces of the pattern",
            ),
        ],
    );
}

#[test]
fn expressions() {
    check(
        Request::Query,
        &[
            ("ASK { FILTER(?x «==» 1) }", "\"equal\" is written `=`"),
            ("ASK { FILTER(?x «<>» 1) }", "\"not equal\" is written `!=`"),
            ("ASK { FILTER(?x = 1 «AND» ?y = 2) }", "\"and\" is written `&&`"),
            (
                "ASK { FILTER(?x «LIKE» 'a%') }",
                "SPARQL has no LIKE: use CONTAINS(?x, \"…\"), STRSTARTS or REGEX",
            ),
            (
                "ASK { FILTER(1 < ?x «<» 3) }",
                "comparisons can't be chained: write ?a < ?b && ?b < ?c",
            ),
            (
                "ASK { FILTER(«LENGTH»(?x) > 1) }",
                "SPARQL has no function `LENGTH`: did you mean STRLEN?",
            ),
            (
                "ASK { FILTER(«CONTAIN»(?x, 'a')) }",
                "SPARQL has no function `CONTAIN`: did you mean CONTAINS?",
            ),
            ("ASK { FILTER(«CONTAINS(?x)») }", "CONTAINS takes 2 arguments, not 1"),
            ("ASK { FILTER(«BOUND(1)») }", "BOUND takes a variable: BOUND(?x)"),
            (
                "ASK { FILTER(?x«<?a&&?b>»?y) }",
                "this is read as an IRI, and an operator is missing before it: if `<` means \
                 less-than, write a space after it",
            ),
            ("ASK { FILTER(?x + «)») }", "a value is missing before `)`"),
            (
                "ASK { FILTER(?x = «Ada») }",
                "`Ada` has no meaning here: a variable is ?Ada, a name has a prefix as in ex:Ada, \
                 a string is \"Ada\"",
            ),
            (
                "ASK { ?s ?p ?o FILTER(«COUNT»(?s) > 1) }",
                "COUNT computes a value from all solutions, not within a pattern: use HAVING \
                 after GROUP BY, or a SELECT in braces",
            ),
            (
                "SELECT (GROUP_CONCAT(?s«,» ', ') AS ?x) { ?s ?p ?o }",
                "the separator of GROUP_CONCAT follows a semicolon: (?x; SEPARATOR=\", \")",
            ),
        ],
    );
}

#[test]
fn updates() {
    check(
        Request::Update,
        &[
            (
                "INSERT DATA { <urn:a> <urn:b> «?x» }",
                "INSERT DATA takes facts without variables: use INSERT { … } WHERE { … }",
            ),
            (
                "DELETE DATA { <urn:a> <urn:b> «_:x» }",
                "DELETE DATA takes no blank nodes, which match nothing there: use a variable in \
                 WHERE",
            ),
            (
                "DELETE WHERE { <urn:a> <urn:b> «[» <urn:c> ?x ] }",
                "DELETE WHERE takes no blank nodes, which match nothing there: use a variable in \
                 WHERE",
            ),
            (
                "INSERT { <urn:a> <urn:b> 1 }«»",
                "WHERE { … } is missing after INSERT { … }: facts without a condition need INSERT \
                 DATA { … }",
            ),
            ("INSERT «DATE» { <urn:a> <urn:b> 1 }", "`DATE` is not a keyword: did you mean DATA?"),
            ("INSERT «<urn:a>» <urn:b> 1", "INSERT needs facts in braces: INSERT DATA { … }"),
            (
                "INSERT DATA { <urn:a> «}»",
                "this triple is not complete: property and object are missing before `}`",
            ),
            ("INSERT DATA «{»", "this `{` is never closed: `}` is missing"),
            ("CLEAR ALL «DROP» ALL", "a `;` is missing before DROP: it separates operations"),
            (
                "CLEAR «<urn:a>»",
                "`<urn:a>` stands where GRAPH <…>, DEFAULT, NAMED or ALL is expected",
            ),
            (
                "INSERT DATA { _:x <urn:b> 1 } ; INSERT DATA { «_:x» <urn:b> 2 }",
                "`_:x` is in an earlier INSERT DATA, too: insert both in one operation, or change \
                 the label",
            ),
            (
                "COPY <urn:a> «<urn:b>»",
                "`<urn:b>` stands where TO, as in COPY <urn:a> TO <urn:b>, is expected",
            ),
        ],
    );
}

#[test]
fn places_are_exact_in_files_of_any_kind() {
    let text = "\u{FEFF}# größe 日本\r\nASK {\r\n\t?ß ?p '日本' .\r\n\t?s\u{A0}?p oops }";
    let error = parse(text, Request::Query).unwrap_err();
    assert!(matches!(error, Error::Syntax { line: 4, column: 8, .. }), "{error}");
    assert!(
        error.to_string().ends_with("\n  4 |     ?s ?p oops }\n    |           ^^^^"),
        "{error}"
    );
}

/// Queries and updates that the parser accepts, and that use all of the grammar.
const VALID: &[&str] = &[
    "# nothing",
    "SELECT*{?s<urn:p>?o.}",
    "PREFIX : <urn:x:> SELECT DISTINCT ?a (?b + 1 AS ?c) FROM <urn:g> FROM NAMED :h \
     WHERE { ?a :p ?b } ORDER BY DESC(?a) ?b LIMIT 1",
    "PREFIX : <urn:x:> SELECT ?a { ?a ^:p/(:q|!:r)*/a?/!(^:s|:t)+ ?b ; \
     :u 1 , -2 , 'x'@en , 'y'^^:z ; . [] :p () . [ :p :q ] }",
    "SELECT (COUNT(DISTINCT *) AS ?n) (GROUP_CONCAT(?s; SEPARATOR=', ') AS ?t) { ?s ?p ?o } \
     HAVING(?n > 1) (SUM(?o) > 2)",
    "SELECT ?y (MAX(?o) AS ?m) { ?s ?p ?o } GROUP BY (YEAR(?o) AS ?y) STR(?s) OFFSET 1 LIMIT 2 \
     VALUES ?y { 2001 UNDEF }",
    "SELECT * { { ?a ?b ?c } UNION { ?d ?e ?f } . \
     OPTIONAL { ?a ?b ?g FILTER(?g<?c && ?c>1 || ?g<<urn:a> || ?g<'http://a') } \
     MINUS { ?a a ?h } }",
    "SELECT * { ?a ?b ?c FILTER NOT EXISTS { ?a ?b 2 } FILTER(?c IN (1, 2) && ?a NOT IN (<urn:a>)) \
     BIND(IF(BOUND(?c), 1, 2) AS ?i) }",
    "SELECT * { GRAPH ?g { ?s ?p ?o } VALUES (?x ?y) { (1 2) (UNDEF <urn:a>) } \
     { SELECT ?s (1 AS ?one) { ?s ?p ?o } LIMIT 3 } }",
    "SELECT * { ?s ?p <<( <urn:a> a <<( <urn:b> a 1 )>> )>> . << <urn:a> a 1 ~ ?r >> ?q ?t . \
     <urn:a> a 1 ~ <urn:r> {| ?x ?y |} }",
    "SELECT (SUBJECT(<<( <urn:a> <urn:b> 1 )>>) AS ?x) (REPLACE('a', 'b', 'c') AS ?y) \
     (<urn:f>(1, 2) AS ?z) {}",
    "CONSTRUCT { ?s ?p [ <urn:a> ?o ] } WHERE { ?s ?p ?o } ORDER BY ?s",
    "CONSTRUCT WHERE { ?s ?p ?o . _:b ?p ?o }",
    "DESCRIBE <urn:a> ?b { ?b ?p ?o }",
    "DESCRIBE <urn:a>",
    "PREFIX code: <urn:code:> SELECT ?a ?a { ?a !() True , FALSE , code:2.7.11 , code:東京（曖昧さ回避） }",
    "SELECT ?b (COUNT(*) AS ?n) { ?a ?p ?o } GROUP BY (?a AS ?b) HAVING (?n > 1)",
    "ASK { <<( [] a <<( <<( ?a ?b ?c )>> a [] )>> )>> ?p << <<( ?a ?b ?c )>> a [] ~ [] >> }",
    "ASK { _:a ?p ?o FILTER EXISTS { ?s ?p ?o } _:a ?q ?r } GROUP BY ?p HAVING (COUNT(*) > 1)",
    "VERSION '1.2' PREFIX:<urn:x:> SELECTDISTINCT?a{?a:p+1,-.5e1;:q+ 1FILTER(!!?a-1)}ORDERBY?a \
     LIMIT99999999999999999999999",
    "BASE <http://example.org/> PREFIX : <#> ASK WHERE { <a> :b <../c> } # the end",
    "INSERT DATA { <urn:a> <urn:b> 1 , true . GRAPH <urn:g> { <urn:a> <urn:b> _:x } . \
     _:x a 'y' } ;",
    "DELETE DATA { <urn:a> <urn:b> 1 } ; DELETE WHERE { ?s ?p 1 GRAPH ?g { ?s ?p 2 } } ; \
     CLEAR SILENT NAMED",
    "WITH <urn:g> DELETE { ?s ?p ?o } INSERT { ?s ?p [] } USING <urn:h> USING NAMED <urn:i> \
     WHERE { ?s ?p ?o }",
    "LOAD SILENT <urn:f> INTO GRAPH <urn:g> ; CREATE GRAPH <urn:g> ; ADD <urn:g> TO DEFAULT ; \
     MOVE DEFAULT TO GRAPH <urn:g>",
];

fn is_update(text: &str) -> bool {
    parse(text, Request::Update).is_ok()
}

#[test]
fn valid_text_has_no_mistake() {
    for text in VALID {
        let request = if is_update(text) { Request::Update } else { Request::Query };
        assert_eq!(parse(text, request), Ok(()), "{text}");
    }
}

/// One wrong token anywhere: the message has a place within the text.
#[test]
fn every_refused_text_is_explained() {
    let mut refused = 0;
    for text in VALID {
        let request = if is_update(text) { Request::Update } else { Request::Query };
        let words: Vec<&str> = text.split_inclusive([' ', '(', ')', '{', '}']).collect();
        for i in 0..words.len() {
            let (before, after) = (words[..i].concat(), words[i + 1..].concat());
            for changed in
                ["", "oops ", "} ", "( ", "' ", "?x "].map(|word| format!("{before}{word}{after}"))
            {
                let Err(error) = parse(&changed, request) else { continue };
                let end = changed.chars().count() + 1;
                assert!(
                    matches!(error, Error::Syntax { line: 1, column, .. } if column <= end),
                    "{changed}: {error}"
                );
                refused += 1;
            }
        }
    }
    assert!(refused > 1000, "{refused}");
}

/// Beginnings of tokens, brackets, and characters of several bytes.
const PIECES: [&str; 40] = [
    "SELECT ",
    "INSERT DATA ",
    "WHERE ",
    "{",
    "}",
    "(",
    ")",
    "[",
    "]",
    "<<",
    "<<(",
    ")>>",
    ">>",
    "{|",
    "|}",
    "<",
    "<http://é",
    ">",
    "<é>",
    "\"",
    "'''",
    "\\",
    "\\u00",
    "\\é",
    "@",
    "@en-",
    "?",
    "?é",
    "é:",
    ":é.",
    "_:",
    "_:é.",
    "1.",
    "e+",
    "#",
    "\n",
    "\r\n",
    "\u{A0}",
    "“",
    "日本 ",
];

proptest! {
    /// Any text can be read without a panic, and a mistake lies within it.
    #[test]
    fn any_text_can_be_read(
        pieces in prop::collection::vec(prop::sample::select(&PIECES[..]), 0..40),
    ) {
        let text = pieces.concat();
        for request in [Request::Query, Request::Update] {
            if let Err(error) = parse(&text, request) {
                let lines = text.matches('\n').count() + 1;
                prop_assert!(
                    matches!(error, Error::Syntax { line, .. } if line <= lines),
                    "{}",
                    error
                );
            }
        }
    }
}
