//! Long, deep and repetitive texts: work and memory grow linearly, and the budget can stop the
//! parser.

use beam_functions::{Budget, Stopped};
use beam_sparql::{DEPTH_MAX, Error, Options, parse_query, parse_update};
use std::cell::Cell;

/// Counts, and stops at a number of bytes.
struct Counter {
    bytes: Cell<usize>,
    steps: Cell<usize>,
    bytes_max: usize,
}

impl Budget for Counter {
    fn reserve(&self, bytes: usize) -> Result<(), Stopped> {
        self.bytes.set(self.bytes.get() + bytes);
        if self.bytes.get() > self.bytes_max { Err(Stopped) } else { Ok(()) }
    }

    fn work(&self, steps: usize) -> Result<(), Stopped> {
        self.steps.set(self.steps.get() + steps);
        Ok(())
    }
}

/// The bytes and the steps of parsing a query or an update.
fn cost(text: &str, bytes_max: usize) -> Result<[usize; 2], Error> {
    let counter = Counter { bytes: Cell::new(0), steps: Cell::new(0), bytes_max };
    let options = Options { prefixes: &[("", "urn:x:")], budget: &counter, ..Options::default() };
    if text.starts_with("INSERT") {
        parse_update(text, &options)?;
    } else {
        parse_query(text, &options)?;
    }
    Ok([counter.bytes.get(), counter.steps.get()])
}

/// Repeats the part between `«` and `»`, with a number for each `№`.
fn repeated(text: &str, times: usize) -> String {
    let (before, rest) = text.split_once('«').unwrap();
    let (part, after) = rest.split_once('»').unwrap();
    let parts: String = (0..times).map(|i| part.replace('№', &format!("{i:06}"))).collect();
    format!("{before}{parts}{after}")
}

/// The test's thread has a small stack, which a tree that is as deep as the list would overflow
/// when it is dropped.
#[test]
fn flat_lists_stay_flat_and_cost_linear_time_and_memory() {
    for text in [
        "ASK { FILTER(«?x = № || »1) }",
        "ASK { FILTER(«?x != № && »1) }",
        "ASK { FILTER(«1-»1) }",
        "ASK { FILTER(«true-»1) }",
        "ASK { FILTER(«2 * 3 / »1) }",
        "ASK { «{ ?s :p№ ?o } UNION »{} }",
        "ASK { «FILTER(?x№) »}",
        "ASK { «BIND(1 AS ?x№) »}",
        "ASK { «OPTIONAL { ?s :p ?x№ } MINUS { _:b№ :p ?s } »}",
        "ASK { ?s «:p/:q|»:r ?o }",
        "ASK { ?s :p ( «№ ») }",
        "ASK { ?s :p ?o «~ :r№ {| :q 1 |} »}",
        "ASK { VALUES ?x { «'№'^^:t »} }",
        "ASK { VALUES ( «?x№ ») {} }",
        "SELECT «(SUM(?x№) AS ?y№) »{}",
        "SELECT ?k {} GROUP BY ?k «?x№ »",
        "«PREFIX p№: <urn:p:> »ASK {}",
        "DESCRIBE «:s№ »",
        "«INSERT DATA { _:b№ :p 1 } ; »",
    ] {
        let [small, large] =
            [10_000, 40_000].map(|times| cost(&repeated(text, times), usize::MAX).expect(text));
        assert!(large[0] < 5 * small[0] && large[1] < 5 * small[1], "{text}: {small:?}, {large:?}");
    }
}

#[test]
fn nesting_is_read_up_to_the_limit_and_refused_beyond_it() {
    let check = || {
        for [before, open, inner, close, after] in [
            ["ASK ", "{", "", "}", ""],
            ["ASK { FILTER", "(", "1", ")", "}"],
            ["ASK { FILTER ", "REPLACE(", "?x", ", 'a', 'b')", "}"],
            ["ASK { FILTER(", "!", "?x", "", ")}"],
            ["ASK { ", "FILTER NOT EXISTS {", "", "}", "}"],
            ["ASK ", "{ SELECT * ", "{}", "}", ""],
            ["ASK { ?s ", "(", ":p", ")*", " ?o }"],
            ["ASK { ?s :p ", "[ :p ", "1", "]", "}"],
            ["ASK { ?s :p ", "(", "1", ")", "}"],
            ["ASK { ?s :p ", "<< :s :p ", "1", " >>", "}"],
            ["ASK { ?s :p ", "<<( :s :p ", "1", " )>>", "}"],
            ["ASK { ?s :p 1 ", "{| :p 1 ", "", " |}", "}"],
        ] {
            let nested = |depth| {
                format!("{before}{}{inner}{}{after}", open.repeat(depth), close.repeat(depth))
            };
            assert!(cost(&nested(DEPTH_MAX - 2), usize::MAX).is_ok(), "{open}");
            for depth in [DEPTH_MAX + 1, 100_000] {
                let error = cost(&nested(depth), usize::MAX).unwrap_err().to_string();
                assert!(error.contains("brackets nest deeper than 600 levels"), "{open}: {error}");
            }
        }
    };
    // Half of what the main thread of a program has.
    std::thread::scope(|scope| {
        std::thread::Builder::new().stack_size(4 << 20).spawn_scoped(scope, check).map(drop)
    })
    .unwrap();
}

#[test]
fn abbreviations_are_paid_for_before_they_are_written_out() {
    let long = "x".repeat(50_000);
    for text in [
        format!("PREFIX p: <urn:{long}> ASK {{ VALUES ?x {{ «p:a »}} }}"),
        format!("BASE <urn:{long}> ASK {{ VALUES ?x {{ «<#a> »}} }}"),
        format!("BASE <http://a/{long}/> «BASE <a/> »ASK {{}}"),
        format!("ASK {{ <urn:{long}> :p «1, »1 }}"),
        format!("ASK {{ <urn:{long}> «:p 1 ; »}}"),
        format!("ASK {{ ?s <urn:{long}>* «1, »1 }}"),
        format!("ASK {{ ?s ?p '{long}' «~ »}}"),
    ] {
        let text = repeated(&text, 40_000);
        assert_eq!(cost(&text, 8 << 20), Err(Error::Stopped), "{}", &text[..12]);
        assert!(matches!(cost(&text, 128 << 20), Err(Error::Expansion(_))), "{}", &text[..12]);
    }
}
