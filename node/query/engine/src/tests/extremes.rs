//! Queries and updates that are very long, very deep or very hungry: each is answered, or refused
//! within its limits.

use crate::testing::{Database, Memory, answer, env, on_a_query_thread, parse_query, rows, run};
use crate::update::answer::evaluate;
use crate::{Limits, Options, QueryError, Remote, Resources, Text, execute, plan_update};
use beam_sparql::DEPTH_MAX;
use beam_wire::env::Control;
use beam_wire::message::query::Wanted;
use futures::TryStreamExt;
use oxrdf::{GraphName, Literal, NamedNode, Quad, Term};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

const PREFIXES: &str = "PREFIX : <urn:x:> PREFIX xsd: <http://www.w3.org/2001/XMLSchema#> ";

/// `:s :p 1`, `:s :p :s`, and both again in the graph `:g`.
fn facts() -> Memory {
    let iri = |name: &str| NamedNode::new_unchecked(format!("urn:x:{name}"));
    let objects: [Term; 2] = [Literal::from(1).into(), iri("s").into()];
    let graphs = [GraphName::DefaultGraph, iri("g").into()];
    Memory::new(
        graphs.iter().flat_map(|g| {
            objects.iter().map(|o| Quad::new(iri("s"), iri("p"), o.clone(), g.clone()))
        }),
    )
}

/// Repeats each part between `«` and `»`. `№` counts from 0, and `①` from 1.
fn repeated(text: &str, times: usize) -> String {
    let mut made = PREFIXES.to_owned();
    for (position, part) in text.split(['«', '»']).enumerate() {
        match position % 2 {
            0 => made += &part.replace('№', &times.to_string()),
            _ => made.extend(
                (0..times)
                    .map(|i| part.replace('№', &i.to_string()).replace('①', &(i + 1).to_string())),
            ),
        }
    }
    made
}

/// The number of rows, and the last cell of the first.
fn outline(text: &str) -> Result<String, QueryError> {
    let rows = rows(&answer(&parse_query(text, None)?, &facts())?);
    Ok(match rows.first().and_then(|row| row.last()?.as_ref()) {
        Some(Term::Literal(last)) => format!("{} rows, {}", rows.len(), last.value()),
        _ => format!("{} rows", rows.len()),
    })
}

/// On the small stack of a test, which a plan as deep as the list would overflow.
#[test]
#[ignore = ".ci/long large"]
fn flat_lists_are_answered() {
    for (text, expected) in [
        ("SELECT ?o { :s :p ?o FILTER(«?o = -① || »?o = 1) }", "1 rows, 1"),
        ("SELECT ?o { :s :p ?o FILTER(«?o = :n№ || »?o = :s) }", "1 rows"),
        ("SELECT ?o { :s :p ?o FILTER(«?o != -① && »?o < 2) }", "1 rows, 1"),
        ("SELECT (0«+1» AS ?x) {}", "1 rows, 10000"),
        ("SELECT (1000000«-1» AS ?x) {}", "1 rows, 990000"),
        ("SELECT (STRLEN(CONCAT(«'a', »'')) AS ?x) {}", "1 rows, 10000"),
        ("SELECT (COUNT(*) AS ?n) { «{ :s :p ?o } UNION »{} }", "1 rows, 20001"),
        ("SELECT ?o { :s :p ?o «FILTER(?o > -№) »}", "1 rows, 1"),
        ("SELECT ?o { :s :p ?o «FILTER NOT EXISTS { ?o :q№ ?x } »FILTER(?o = 1) }", "1 rows, 1"),
        ("SELECT * { BIND(0 AS ?x0) «BIND(?x№ + 1 AS ?x①) »}", "1 rows, 10000"),
        ("SELECT «(① AS ?x№) »{}", "1 rows, 10000"),
        ("SELECT «(SUM(①) AS ?x№) »{ :s :p ?o }", "1 rows, 20000"),
        ("SELECT * { :s :p 1 «OPTIONAL { :s :p ?x№ FILTER(?x№ = 1) } »}", "1 rows, 1"),
        ("SELECT ?x№ { «OPTIONAL { :s :q ?x① } VALUES ?x① { ① } »}", "1 rows, 10000"),
        ("SELECT ?o { :s :p ?o «MINUS { ?o :q№ 1 } MINUS { ?o :p 1 } »}", "1 rows, 1"),
        ("SELECT * { :s «:p/»:p 1 }", "1 rows"),
        ("SELECT (COUNT(*) AS ?n) { ?s («:q№|»:p)+ ?o }", "1 rows, 2"),
        ("SELECT (COUNT(*) AS ?n) { GRAPH ?g { «?s :p 1 MINUS { ?s :q№ 1 } »} }", "1 rows, 1"),
        ("SELECT ?o { :s :p ?o } ORDER BY «(?o + №) »DESC(?o)", "2 rows"),
        ("CONSTRUCT { «[] :p № . »} {}", "10000 rows, 0"),
        ("DESCRIBE «:n№ »:s", "2 rows"),
    ] {
        let found =
            outline(&repeated(text, 10_000)).unwrap_or_else(|error| panic!("{text}: {error}"));
        assert!(found.starts_with(expected), "{text}: {found}");
    }
    let values = repeated("SELECT (COUNT(*) AS ?n) { VALUES ?year { «'①'^^xsd:gYear »} }", 100_000);
    assert_eq!(outline(&values).unwrap(), "1 rows, 100000");
}

#[test]
fn ten_thousand_operations_see_each_other() {
    let steps = "INSERT DATA { :c :is 0 } ; «DELETE { ?c :is № } INSERT { ?c :is ① ; :was № } \
                 WHERE { ?c :is № } ; »";
    let after = facts().update(&repeated(steps, 10_000), None).unwrap();
    assert_eq!(after.len(), 4 + 10_000 + 1);
    assert!(after.iter().any(|quad| quad.predicate.as_str() == "urn:x:is"
        && quad.object == Literal::from(10_000).as_ref().into()));
}

#[test]
fn the_deepest_texts_are_answered_explained_and_dropped() {
    on_a_query_thread(|| {
        for (text, brackets, expected) in [
            ("SELECT («(»1«)» AS ?x) {}", 1, "1 rows, 1"),
            ("SELECT («1 + 1 * -(»0«)» AS ?x) {}", 1, "1 rows"),
            ("SELECT («!(false || true && 1 = »true«)» AS ?x) {}", 1, "1 rows"),
            ("SELECT («REPLACE(»'crème'«, 'è', 'e')» AS ?x) {}", 1, "1 rows, creme"),
            ("SELECT * { :s :p 1 «OPTIONAL { :s :p 1 »«}» }", 1, "1 rows"),
            ("SELECT * { «{ :s :p 1 } UNION { :s :p 1 »«}» }", 1, "597 rows"),
            ("SELECT * { «:s :p ?o FILTER EXISTS { »«}» }", 1, "2 rows"),
            ("SELECT * { «?s :p 1 MINUS { »«}» }", 1, "0 rows"),
            ("SELECT * { «BIND(EXISTS { »«} AS ?x)» }", 2, "1 rows, true"),
            ("SELECT * { «GRAPH ?g { ?s :p 1 »«}» }", 1, "1 rows"),
            (
                "SELECT * { «SELECT DISTINCT ?o (COUNT(*) AS ?n) { »:s :p ?o« } GROUP BY ?o \
                 HAVING (true) ORDER BY ?o LIMIT 5» }",
                1,
                "2 rows",
            ),
            (
                "SELECT * { «:s :p ?o { SELECT DISTINCT ?o { »:s :p ?o« } ORDER BY ?o }» }",
                2,
                "2 rows",
            ),
            ("SELECT * { :s «(:q|^:q/»:p«)*» :s }", 1, "1 rows"),
            ("SELECT * { :s «(:q|:p/»:p«)» 1 }", 1, "1 rows"),
            ("SELECT * { :s :p «[ :p »1« ]» }", 1, "1 rows"),
            ("SELECT * { :s :p «<<( :s :p »1« )>>» }", 1, "0 rows"),
        ] {
            let text = repeated(text, (DEPTH_MAX - 4) / brackets);
            let found = outline(&text).unwrap_or_else(|error| panic!("{text:.120}: {error}"));
            assert!(found.starts_with(expected), "{text:.120}: {found}");
            let (query, source) = (parse_query(&text, None).unwrap(), facts());
            let options =
                Options { wanted: Wanted::Analysis, ..Options::new(&env(), Limits::default()) };
            run(execute(
                &query,
                &Remote { source: &source, facts_max: 100, sizes: env().sizes().clone() },
                options,
            )
            .try_collect::<Vec<_>>())
            .unwrap();
        }
    });
}

/// Parses and runs a query, or plans an update.
async fn attempt(text: &str, limits: Limits) -> Result<(), QueryError> {
    let (env, source) = (env(), facts());
    if text.contains("INSERT") {
        let update = Text::new(text).update(&limits, &env).await?;
        return plan_update(&update, &source, limits, &env).await.map(drop);
    }
    let query = Text::new(text).query(&limits, &env).await?;
    evaluate(&query, &source, Options::new(&env, limits)).await.map(drop)
}

#[test]
fn whatever_grows_is_refused_at_the_limit_of_memory() {
    let long = "x".repeat(50_000);
    for (text, times, what) in [
        (format!("PREFIX p: <urn:{long}> ASK {{ VALUES ?x {{ «p:a »}} }}"), 40_000, "its text"),
        (format!("ASK {{ ?s «:p|»:p '{long}' }}"), 1000, "its text"),
        ("ASK «FROM :g№ »{ «?s :p ?o . »}".into(), 1000, "its plan"),
        (
            "SELECT (STRLEN(«REPLACE(»'aaaaaaaaaa'«, 'a+', '$0$0$0$0$0$0$0$0$0$0')») AS ?n) {}"
                .into(),
            6,
            "its functions",
        ),
        (
            format!("ASK {{ BIND('{long}' AS ?x) FILTER(CONCAT(«UCASE(?x), »'')) }}"),
            1000,
            "its functions",
        ),
        (
            "SELECT * { BIND('a' AS ?x0) «BIND(CONCAT(?x№, ?x№) AS ?x①) »}".into(),
            40,
            "need more than",
        ),
        (
            format!("SELECT (GROUP_CONCAT('{long}') AS ?x) {{ VALUES ?i {{ «№ »}} }}"),
            1000,
            "GROUP_CONCAT",
        ),
        (
            format!("INSERT {{ :s :p <<( :s ?p '{long}' )>> }} WHERE {{ VALUES ?p {{ «:p№ »}} }}"),
            1000,
            "its changes",
        ),
        (
            format!("INSERT {{ :s ?p '{long}' }} WHERE {{ VALUES ?p {{ «:p№ »}} }}"),
            1000,
            "its changes",
        ),
    ] {
        let limits = Limits { memory_bytes_max: 8 << 20, ..Limits::default() };
        let error = run(attempt(&repeated(&text, times), limits)).expect_err(&text[..30]);
        assert!(
            matches!(error, QueryError::TooLarge { .. }) && error.to_string().contains(what),
            "{text:.60}: {error}"
        );
    }
}

/// Texts that work for long without a pause: in the parser, the compiler, a function, and the
/// templates of an update.
fn long_steps() -> [String; 4] {
    let doubled = "BIND('ab' AS ?x0) «BIND(CONCAT(?x№, ?x№) AS ?x①) »";
    [
        repeated("ASK { VALUES ?x { «№ »} }", 100_000),
        repeated("ASK { «?s :p ?o№ . »}", 4000),
        repeated(&format!("SELECT (REPLACE(?x№, '(a)(b)', '$2$1') AS ?y) {{ {doubled} }}"), 17),
        repeated("INSERT { «?s :p № . »} WHERE { VALUES ?s { «:s№ »} }", 150),
    ]
}

#[test]
fn long_steps_end_at_the_deadline_and_when_they_are_stopped() {
    for text in long_steps() {
        let late = run(async {
            attempt(&text, Limits { deadline: Some(env().now()), ..Limits::default() }).await
        });
        assert_eq!(late, Err(QueryError::Deadline), "{text:.120}");
        let limits = Limits::default();
        limits.resources.control.stop();
        assert_eq!(run(attempt(&text, limits)), Err(QueryError::Stopped), "{text:.120}");
    }
}

#[test]
fn only_long_steps_leave_the_thread_that_serves_the_network() {
    let small = repeated("SELECT * { ?s :p ?o FILTER REGEX(STR(?o), '1') }", 0);
    for (text, moves) in long_steps().map(|text| (text, true)).into_iter().chain([(small, false)]) {
        let (control, shown) = (Control::default(), format!("{text:.120}"));
        let limits = Limits {
            resources: Resources { control: control.clone(), ..Resources::default() },
            ..Limits::default()
        };
        let call =
            Box::pin(
                async move { attempt(&text, limits).await.map(|()| std::thread::current().id()) },
            );
        let ended_on = run(control.supervise(&env(), call)).unwrap();
        assert_eq!(ended_on != std::thread::current().id(), moves, "{shown}");
    }
}

#[test]
fn a_call_that_is_dropped_stops_its_thread() {
    // Without a stop, this function runs for minutes.
    let text = "ASK { BIND('a' AS ?x0) «BIND(CONCAT(?x№, ?x№) AS ?x①) » FILTER REGEX(?x№, \
                'a{0,5000}b|(a|aa){4000}c') }";
    let (text, control) = (repeated(text, 23), Control::default());
    let has_ended = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let limits = Limits {
        resources: Resources { control: control.clone(), ..Resources::default() },
        ..Limits::default()
    };
    let call = Box::pin({
        let has_ended = has_ended.clone();
        async move {
            let outcome = attempt(&text, limits).await;
            has_ended.store(outcome.is_ok(), Relaxed);
        }
    });
    // The runtime waits for its threads when it is dropped.
    run(async {
        let env = env();
        let call = control.supervise(&env, call);
        let moved = async {
            while control.is_on_network() {
                tokio::task::yield_now().await;
            }
        };
        futures::future::select(std::pin::pin!(call), std::pin::pin!(moved)).await;
    });
    assert!(control.is_stopped() && !has_ended.load(Relaxed));
}
