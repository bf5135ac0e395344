//! What an endpoint receives for SERVICE, and what becomes of its answers.

use super::federation::allowing;
use super::other_store::{OtherStore, ROWS_MAX};
use crate::processes::{Expect, Home, Server};
use reqwest::blocking::RequestBuilder;
use serde_json::{Value, json};

/// The database knows eight cities, and the endpoint has three names for each.
struct Federated {
    beam: Server,
    other: OtherStore,
    home: Home,
}

#[test]
fn service_loses_no_rows_and_sends_only_what_precedes_it() {
    let names = String::from_iter(
        (0..8).map(|n| format!("<x:c{n}> <x:name> 'a'@en, 'b'@en, 'c'@en ; <x:rank> {n} .")),
    );
    let other = OtherStore::with(&names);
    let (home, beam) = allowing(&[&other.url], "");
    let both = Federated { beam, other, home };
    let cities = String::from_iter((0..8).map(|n| format!(":c{n} a :City . ")));
    both.update(&format!("INSERT DATA {{ {cities} :office :in :c1, :secret }}")).expect(204);

    both.cut_results_are_split_or_fail();
    both.later_patterns_send_nothing();
    both.earlier_patterns_send_their_bindings();
    both.a_clause_in_exists_sees_the_outer_row();
    both.limits_travel_where_they_keep_the_answer();
    both.keys_keep_their_spelling();
    both.odd_terms_are_read();
    both.statuses_are_followed();
    both.responses_count_against_the_memory_of_the_query();
}

impl Federated {
    /// Endpoints have relative IRIs, and `NAMES` stands for the usual clause.
    fn text(&self, text: &str) -> String {
        let text = text.replace("NAMES", "SERVICE <sparql> { ?c :name ?n }");
        format!("BASE <{}/> PREFIX : <x:> {text}", self.other.url)
    }

    fn query(&self, text: &str) -> RequestBuilder {
        self.other.take_queries();
        self.beam.post("/sparql", "application/sparql-query", self.text(text))
    }

    fn update(&self, text: &str) -> RequestBuilder {
        self.beam.update(&self.text(text))
    }

    #[track_caller]
    fn count(&self, pattern: &str) -> usize {
        self.query(&format!("SELECT (COUNT(*) AS ?count) {{ {pattern} }}")).rows().parse().unwrap()
    }

    /// What the endpoint has received since the last query began.
    #[track_caller]
    fn received(&self) -> String {
        let queries = self.other.take_queries();
        assert!(!queries.is_empty());
        queries.join("\n")
    }

    fn respond_with(&self, rows: &[Value]) {
        self.other.respond_once("200 OK", &json!({ "results": { "bindings": rows } }).to_string());
    }

    fn cut_results_are_split_or_fail(&self) {
        let capped = "SERVICE <capped> { ?c :name ?n }";
        assert_eq!(self.count(&format!("?c a :City {capped}")), 24);
        self.query(&format!("SELECT * {{ {capped} }}")).refused(400, "limit of 10 rows");
        self.query("SELECT * { VALUES ?p { :rank :name } SERVICE <capped> { ?c ?p ?n } }")
            .refused(400, "incomplete");
        assert_eq!(self.count("SERVICE SILENT <capped> { ?c :name ?n }"), 1);
        assert_eq!(self.count(&format!("SELECT * {{ {capped} }} LIMIT {ROWS_MAX}")), ROWS_MAX);
        assert_eq!(
            self.count(&format!("SERVICE <capped> {{ SELECT * {{ ?c ?p ?n }} LIMIT {ROWS_MAX} }}")),
            ROWS_MAX
        );
        assert_eq!(
            self.count("VALUES ?p { :name :none } FILTER EXISTS { SERVICE <capped> { ?c ?p ?n } }"),
            1
        );

        self.update(&format!("INSERT {{ ?c :copy ?n }} WHERE {{ {capped} }}"))
            .refused(400, "incomplete");
        for mark in
            ["200 OK\r\nx-sparql-maxrows: 1", "200 OK\r\nx-sql-state: S1TAT", "206 Partial Content"]
        {
            self.other.respond_once(mark, "<x:a> <x:copy> 1 .");
            self.update("LOAD <a.ttl>").refused(400, "incomplete");
        }
        assert_eq!(self.count("?c :copy ?n"), 0);
        self.update(&format!("INSERT {{ ?c :copy ?n }} WHERE {{ ?c a :City {capped} }}"))
            .expect(204);
        assert_eq!(self.count("?c :copy ?n"), 24);
    }

    fn a_clause_in_exists_sees_the_outer_row(&self) {
        for (outer, clause, rows) in [
            (
                "VALUES (?c ?least) { (:c1 0) (:c1 5) (:c7 5) }",
                "?c :rank ?r FILTER(?r > ?least)",
                2,
            ),
            ("?o :in ?c", "?x :rank ?r FILTER(?x = ?c)", 1),
            ("BIND(:c2 AS ?c)", "OPTIONAL { ?c :rank 1 } ?c :name ?n", 1),
            ("VALUES ?x { 1 '?x \" }' UNDEF }", "?c :rank 1 FILTER BOUND($x)", 2),
            ("BIND(BNODE() AS ?c)", "?x :rank ?r FILTER(?x = ?c)", 0),
        ] {
            assert_eq!(
                self.count(&format!("{outer} FILTER EXISTS {{ SERVICE <sparql> {{ {clause} }} }}")),
                rows,
                "{clause}"
            );
        }
        let limited = "ASK { ?c a :City FILTER EXISTS { SERVICE <sparql> { SELECT ?c { ?c :rank \
                       ?r } LIMIT 1 } } }";
        self.query(limited).refused(400, "cannot take ?c");
    }

    fn later_patterns_send_nothing(&self) {
        let firsts = [
            "NAMES",
            "{ NAMES FILTER(isLiteral(?n)) }",
            "{ NAMES } UNION { ?c :none ?n }",
            "OPTIONAL { NAMES }",
            "{ SELECT DISTINCT ?c ?n { NAMES } }",
            "VALUES ?c { :none UNDEF } NAMES",
            "{ ?c :none [] } UNION {} { SELECT DISTINCT * { NAMES } }",
        ];
        let laters = [
            ("?o :in ?c", 3),
            ("{ SELECT DISTINCT ?c { ?o :in ?c } }", 3),
            ("FILTER EXISTS { ?o :in ?c }", 3),
            ("?o :in ?d FILTER(?c = ?d)", 3),
            ("VALUES ?c { :c1 :secret }", 3),
            ("MINUS { ?o :in ?c }", 21),
        ];
        for first in firsts {
            for (later, rows) in laters {
                assert_eq!(self.count(&format!("{first} {later}")), rows, "{first} {later}");
                self.update(&format!("DELETE {{ ?c :none ?n }} WHERE {{ {first} {later} }}"))
                    .expect(204);
                let received = self.received();
                assert!(
                    !received.contains("secret") && !received.contains("x:c1"),
                    "{first} {later}: {received}"
                );
            }
        }
        for pattern in [
            "?c a :City { SELECT DISTINCT ?c ?n { NAMES ?o :in ?c } }",
            "SERVICE ?e { ?c :name ?n } VALUES (?e ?c) { (<sparql> :c1) (<sparql> :secret) }",
        ] {
            assert_eq!(self.count(pattern), 3, "{pattern}");
            assert!(!self.received().contains("secret"), "{pattern}");
        }
    }

    fn earlier_patterns_send_their_bindings(&self) {
        for (pattern, rows) in [
            ("?o :in ?c { NAMES } UNION { NAMES }", 6),
            ("?o :in ?c OPTIONAL { NAMES }", 4),
            ("?o :in ?c MINUS { NAMES }", 1),
            ("?o :in ?c FILTER EXISTS { NAMES }", 1),
            ("?o :in ?c { SELECT DISTINCT ?c { NAMES } }", 1),
            ("BIND(:c1 AS ?c) NAMES ?c a :City", 3),
        ] {
            assert_eq!(self.count(pattern), rows, "{pattern}");
            assert!(self.received().contains("<x:c1>"), "{pattern}");
        }
    }

    fn limits_travel_where_they_keep_the_answer(&self) {
        for (query, rows, limit) in [
            ("SELECT ?c { NAMES } LIMIT 2", 2, Some("2")),
            (
                "SELECT (STR(?n) AS ?m) { NAMES OPTIONAL { ?o :in ?c } } OFFSET 3 LIMIT 2",
                2,
                Some("5"),
            ),
            ("SELECT ?c { ?c a :City NAMES } LIMIT 2", 2, Some("2")),
            ("SELECT ?c { { ?c :none ?n } UNION { NAMES } } LIMIT 2", 2, Some("2")),
            ("SELECT ?c { NAMES } OFFSET 20", 4, None),
            ("SELECT ?c { NAMES ?o :in ?c } LIMIT 2", 2, None),
            ("SELECT ?c { NAMES { BIND(:c5 AS ?c) } } LIMIT 2", 2, None),
            ("SELECT ?c { NAMES FILTER(?c = :c5) } LIMIT 2", 2, None),
            ("SELECT ?c { NAMES } ORDER BY ?c LIMIT 2", 2, None),
            ("SELECT DISTINCT ?c { NAMES } LIMIT 8", 8, None),
            ("SELECT ?c { ?c a :City OPTIONAL { NAMES } } LIMIT 2", 2, None),
            (
                "SELECT ?c { VALUES ?m { 5 } SERVICE <sparql> { ?c :rank ?r BIND(?r AS ?m) } } \
                 LIMIT 1",
                1,
                None,
            ),
        ] {
            assert_eq!(self.query(query).rows().split_whitespace().count(), rows, "{query}");
            assert_eq!(
                self.received().rsplit_once(" LIMIT ").map(|(_, rows)| rows),
                limit,
                "{query}"
            );
        }
        assert!(self.query("ASK { NAMES }").expect(200).text().contains("true"));
        assert!(self.received().ends_with(" LIMIT 1"));
    }

    fn keys_keep_their_spelling(&self) {
        let query = "SELECT ?r ?c { VALUES ?r { true } SERVICE <sparql> { ?c :rank ?r } }";
        assert_eq!(self.query(query).rows(), "");
        let received = self.received();
        let number = received.split(['?', ')']).find(|name| name.starts_with("key_")).unwrap();
        let integer = |n| {
            json!({
                "type": "literal",
                "value": n,
                "datatype": oxrdf::vocab::xsd::INTEGER.as_str(),
            })
        };
        self.respond_with(&[json!({
            "r": integer("1"),
            number: integer("0"),
            "c": { "type": "uri", "value": "x:c" },
        })]);
        assert_eq!(self.query(query).rows(), "true,x:c");

        let keys = "VALUES (?r ?n) { (1 'a'@en) (1 'b'@en) (2 'c'@en) (3 'a'@en) (4 'a'@en) (5 \
                    'a') (6 'b'@de) }";
        let query = format!(
            "SELECT ?c ?n {{ {keys} SERVICE <capped> {{ ?c :rank ?r ; :name ?n }} }} LIMIT 5"
        );
        assert_eq!(self.query(&query).rows(), "x:c1,a x:c1,b x:c2,c x:c3,a x:c4,a");
    }

    fn odd_terms_are_read(&self) {
        let row = |term| json!({ "c": { "type": "bnode", "value": "nodeID://b1" }, "n": term });
        let rows = [
            row(json!({ "type": "uri", "value": "x:a b>" })),
            row(json!({ "type": "literal", "value": "a", "xml:lang": "zh-classical" })),
        ];
        self.respond_with(&rows);
        assert_eq!(
            self.query("SELECT ?n (LANG(?n) AS ?tag) { NAMES }").rows(),
            "a,zh-classical x:a%20b%3E,"
        );

        let copy = "INSERT { ?c :odd ?n } WHERE { NAMES }";
        self.respond_with(&rows);
        self.update(copy).refused(400, "zh-classical");
        self.respond_with(&rows[..1]);
        self.update(copy).expect(204);
        assert_eq!(self.query("SELECT ?n { ?c :odd ?n }").rows(), "x:a%20b%3E");
    }

    fn statuses_are_followed(&self) {
        for status in ["429 Wait\r\nretry-after: 0", "503 Wait\r\nretry-after: 0", "413 Too Large"]
        {
            self.other.respond_once(status, "");
            assert_eq!(self.count("VALUES ?c { :c1 :c2 } NAMES"), 6, "{status}");
        }
        for (status, times) in [
            ("503 Down", 1),
            ("429 Wait\r\nretry-after: 9999", 1),
            ("429 Wait\r\nretry-after: 0", 4),
        ] {
            for request in [self.query("ASK { NAMES }"), self.update("LOAD <a.ttl>")] {
                (0..times).for_each(|_| self.other.respond_once(status, ""));
                request.refused(502, &status[..3]);
            }
        }

        self.other.take_requests();
        let keys = String::from_iter((0..600).map(|n| format!(":c{n} ")));
        assert_eq!(
            self.count(&format!("VALUES ?c {{ {keys} }} SERVICE <get> {{ ?c :name ?n }}")),
            24
        );
        let heads = self.other.take_requests();
        assert!(
            heads[1..].iter().all(|head| head.starts_with("GET") && head.len() < 8192),
            "{heads:?}"
        );
    }

    fn responses_count_against_the_memory_of_the_query(&self) {
        let token = self.home.token("small --federate --memory-mib 8");
        let gateway = self.home.gateway("--tokens tokens.json");
        let count = || {
            gateway.query(&self.text("SELECT (COUNT(*) AS ?count) { NAMES }")).bearer_auth(&token)
        };
        let row = json!({
            "c": { "type": "uri", "value": "x:c" },
            "n": { "type": "literal", "value": "a".repeat(1 << 16) },
        });
        self.respond_with(&vec![row.clone(); 16]);
        assert_eq!(count().rows(), "16");

        // The body has 5 MiB, and so have the rows.
        self.respond_with(&vec![row; 80]);
        count().refused(413, "8 MiB");
    }
}
