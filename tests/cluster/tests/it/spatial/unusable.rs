//! A geometry that Beam cannot use fails a request whose answer it could change, with and without
//! an index, unless the request or the database skips it.

use super::{
    AS_WKT, add_index, fails, finds, names_one, notice_of, run, statement, window, wkt, write,
};
use anyhow::{Result, ensure};
use beam_client::{Client, SHAPES_GRAPH};

/// A place in Germany, in a grid that Beam does not know.
const UNKNOWN: &str = "<http://www.opengis.net/def/crs/EPSG/0/23032> POINT(500000 5540000)";
const ADVICE: &str = "skip-unusable-geometries";

fn europe() -> String {
    window(5.0, 45.0, 15.0, 55.0)
}

/// Each has the rows `berlin` if `:odd` is skipped, or if the conditions keep it out.
fn queries(conditions: &str) -> [String; 8] {
    let (europe, centre) = (europe(), wkt("POINT(13 52)"));
    let places = format!("?s geo:asWKT ?w . {conditions}");
    [
        format!("{{ {places} FILTER(geof:sfWithin(?w, {europe})) }}"),
        format!("{{ {places} FILTER(geof:metricDistance(?w, {centre}) < 1e5) }}"),
        format!("{{ :europe :border ?b . {places} FILTER(geof:sfContains(?b, ?w)) }}"),
        format!("{{ :europe :border ?b OPTIONAL {{ {places} FILTER(geof:sfWithin(?w, ?b)) }} }}"),
        format!("{{ {places} FILTER NOT EXISTS {{ FILTER(!COALESCE(geof:sfWithin(?w, {europe}), false)) }} }}"),
        format!("{{ {conditions} ?s geo:sfWithin {europe} }}"),
        format!(
            "{{ {places} BIND(geof:metricDistance(?w, {centre}) AS ?d) FILTER(BOUND(?d)) }} \
             ORDER BY ?d LIMIT 1"
        ),
        format!("{{ {{ SELECT (geof:aggBoundingBox(?w) AS ?box) {{ {places} }} }} BIND(:berlin AS ?s) }}"),
    ]
    .map(|rest| format!("SELECT ?s {rest}"))
}

async fn check_queries(admin: &Client) -> Result<()> {
    for query in queries("").map(|query| statement(&query)) {
        let message = fails(admin, &query, ADVICE).await?;
        ensure!(message.contains("23032"), "{message}");
        let notice = notice_of(admin, &query.skip_unusable_geometries(true), "berlin").await?;
        ensure!(names_one(notice.as_ref(), "23032"), "{notice:?}");
    }
    for conditions in ["?s a :Place .", "MINUS { ?s a :Odd }", "FILTER(?s != :odd)"] {
        for query in queries(conditions) {
            // Only a pattern can bind the end of a relation before it is compared.
            if conditions.starts_with("?s a") || !query.contains("?s geo:sfWithin") {
                finds(admin, &statement(&query), "berlin").await?;
            }
        }
    }
    Ok(())
}

#[test]
fn a_query_fails_only_for_a_row_that_matches_its_other_patterns() {
    for partitions in [1, 2] {
        run(partitions, async |_, admin| {
            admin.set_spatial_relations(true).await?;
            let far =
                |n| format!(":far{n} a :Place ; geo:asWKT {} . ", wkt(&format!("POINT({n} 0)")));
            let facts = format!(
                ":berlin a :Place ; geo:asWKT {} . :europe :border {} . {}",
                wkt("POINT(13.4 52.5)"),
                europe(),
                String::from_iter((0..40).map(far))
            );
            write(&admin, &format!("INSERT DATA {{ {facts} }}")).await?;
            let odd = format!("DATA {{ :odd a :Odd ; geo:asWKT {} }}", wkt(UNKNOWN));
            write(&admin, &format!("INSERT {odd}")).await?;
            check_queries(&admin).await?;

            write(&admin, &format!("DELETE {odd}")).await?;
            add_index(&admin, AS_WKT).await?;
            write(&admin, &format!("INSERT {odd}")).await?;
            check_queries(&admin).await?;

            let query = statement(&queries("")[0]);
            admin.set_skip_unusable_geometries(true).await?;
            finds(&admin, &query, "berlin").await?;
            fails(&admin, &query.skip_unusable_geometries(false), ADVICE).await.map(drop)
        });
    }
}

#[test]
fn updates_and_guards_fail_also_for_what_is_ill_formed() {
    for partitions in [1, 2] {
        run(partitions, async |_, admin| {
            let is_refused = |outcome: Result<_>| {
                outcome.is_err_and(|error| format!("{error:#}").contains(ADVICE))
            };
            let insert = |text: &str| format!("INSERT DATA {{ :odd geo:asWKT {} }}", wkt(text));
            let inside = format!("FILTER(geof:sfWithin(?w, {}))", europe());
            let outside = format!(
                "DELETE {{ ?s geo:asWKT ?w }} WHERE {{ ?s geo:asWKT ?w FILTER NOT EXISTS {{ {inside} }} }}"
            );
            for text in [UNKNOWN, "POINT(10 50"] {
                write(&admin, &insert(text)).await?;
                ensure!(is_refused(write(&admin, &outside).await), "{text}");
                let transaction = admin.begin().await?;
                ensure!(transaction.update_statement(&statement(&outside)).await.is_err());
                finds(&admin, &statement("SELECT ?s { ?s geo:asWKT ?w }"), "odd").await?;
                // The view has not seen the first operation, so its failure does not count.
                write(&admin, &format!("DELETE WHERE {{ :odd ?p ?o }} ; {outside}")).await?;
            }

            let select =
                format!("{} SELECT $this {{ $this geo:asWKT ?w {inside} }}", super::PREFIXES);
            let shape = format!(
                "PREFIX sh: <http://www.w3.org/ns/shacl#> INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ \
                 :Outside sh:targetSubjectsOf geo:asWKT ; sh:sparql [ sh:select {select:?} ] }} }}"
            );
            write(&admin, &shape).await?;
            for text in [UNKNOWN, "POINT(10 50"] {
                let skipping = statement(&insert(text)).skip_unusable_geometries(true);
                let outcome = admin.update_with_report(&skipping, None, false).await;
                ensure!(outcome.is_err_and(|error| error.to_string().contains(ADVICE)), "{text}");
            }
            admin.set_skip_unusable_geometries(true).await?;
            write(&admin, &insert(UNKNOWN)).await?;
            write(&admin, &outside).await?;
            finds(&admin, &statement("SELECT ?s { ?s geo:asWKT ?w }"), "").await
        });
    }
}
