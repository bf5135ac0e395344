//! Relations as predicates, with the setting `spatial-relations`.

use super::{
    AS_WKT, GML, PATIENCE, PREFIXES, add_index, analysis, fails, finds, is_in_share, names_one,
    notice_of, run, statement, window, wkt, write,
};
use anyhow::{Result, ensure};
use beam_client::{Client, Inference, Position, Statement};
use beam_tests::{ClientExt, eventually, iri};
use beam_wire::Code;

#[test]
fn relations_compare_the_geometries_of_features() {
    for partitions in [1, 2] {
        run(partitions, async move |_cluster, admin| {
            write(&admin, &format!("INSERT DATA {{ {} }}", facts())).await?;
            Box::pin(the_setting_decides(&admin)).await?;
            Box::pin(patterns(&admin, partitions as usize)).await?;
            add_index(&admin, AS_WKT).await?;
            Box::pin(patterns(&admin, partitions as usize + 1)).await?;
            Box::pin(what_is_refused(&admin)).await?;
            Box::pin(inference(&admin)).await?;
            Box::pin(updates(&admin)).await
        });
    }
}

/// A park, in which are a well, a bench, and by a stored fact a ghost. The hut has only a further
/// geometry there.
fn facts() -> String {
    let [well, outside, gate] = ["POINT(1 1)", "POINT(20 20)", "POINT(3 3)"].map(wkt);
    let park = window(0.0, 0.0, 10.0, 10.0);
    format!(
        r#":park a :Park ; geo:hasDefaultGeometry :parkG . :parkG geo:asWKT {park} ; geo:asGML {GML} .
        :well a :Thing ; geo:defaultGeometry :wellG ; geo:sfWithin :park .
        :wellG geo:asWKT {well} ; geo:asGeoJSON '{{"type":"Point","coordinates":[1,1]}}'^^geo:geoJSONLiteral .
        :bench a :Thing ; geo:hasGeometry :benchG .
        :benchG geo:asGeoJSON '{{"type":"Point","coordinates":[2,2]}}'^^geo:geoJSONLiteral .
        :hut a :Thing ; geo:hasDefaultGeometry :hutG ; geo:hasGeometry :gateG . :hutG geo:asWKT {outside} . :gateG geo:asWKT {gate} .
        :ghost geo:sfWithin :park . :photo :shows :bench, :hut . :note :at {gate}, {outside}, 'nowhere' .
        GRAPH :a {{ :field geo:asWKT {park} . :cow geo:asWKT {well} }} GRAPH :b {{ :sheep geo:asWKT {well} }}"#
    )
}

fn select(pattern: &str) -> Statement {
    statement(&format!("SELECT ?x {{ {pattern} }}"))
}

/// Leaves the setting on.
async fn the_setting_decides(admin: &Client) -> Result<()> {
    // The text is long enough for the cache of parsed queries, and needs no other setting.
    let things = select("?x a :Thing ; geo:sfWithin :park").infer(false).union_default_graph(false);
    let off = finds(admin, &things, "well")
        .await
        .and(analysis(admin, &things, Position::Latest).await)?;
    ensure!(off.contains("spatial-relations is off"), "{off}");

    let [relating, other] = [admin.begin().await?, admin.begin().await?];
    relating.query(&things.sparql).await?;
    other.query(&select("?x a :Thing").sparql).await?;
    for transaction in [&relating, &other] {
        transaction.update("INSERT DATA { <x:it> <x:has> <x:ended> }").await?;
    }
    let before = admin.latest().await?;
    admin.set_spatial_relations(true).await?;
    ensure!(relating.commit().await.is_err_and(|error| error.code() == Some(Code::Conflict)));
    other.commit().await?;

    ensure!(admin.settings(Position::Latest).await?.spatial_relations);
    finds(admin, &things, "bench, well").await?;
    ensure!(super::answer(admin, &things, Position::Exact(before)).await? == ["well"]);
    let on = analysis(admin, &things, Position::Latest).await?;
    ensure!(!on.contains("is off") && on.contains("spatial relation ?x"), "{on}");
    Ok(())
}

async fn patterns(admin: &Client, stage: usize) -> Result<()> {
    let corner = window(0.5, 0.5, 1.5, 1.5);
    let cases = [
        ("?x geo:sfWithin :park", "bench, benchG, gateG, ghost, park, parkG, well, wellG"),
        (":parkG geo:ehContains ?x", "bench, benchG, gateG, well, wellG"),
        (":park geo:sfDisjoint ?x", "hut, hutG"),
        ("?x geo:ehEquals ?x FILTER(CONTAINS(STR(?x), 'park'))", "park, parkG"),
        ("?x a :Thing . ?y a :Park . ?x geo:sfWithin ?y", "bench, well"),
        (":bench geo:sfWithin :park BIND(1 AS ?x)", "1"),
        (":hut geo:sfWithin :park BIND(1 AS ?x)", ""),
        (&format!("?x geo:sfWithin {corner}"), "well, wellG"),
        (&format!("{corner} geo:sfContains ?x"), "well, wellG"),
        (&format!("{corner} geo:sfOverlaps {} BIND(1 AS ?x)", window(1.0, 1.0, 2.0, 2.0)), "1"),
        (
            &format!(
                "VALUES ?y {{ {corner} :hut UNDEF }} ?x geo:sfWithin ?y . ?x a :Thing \
                 FILTER(!isIRI(?y) || ?y = :hut)"
            ),
            "hut, hut, well",
        ),
        (
            &format!("BIND(geof:envelope({corner}) AS ?y) OPTIONAL {{ ?x geo:sfWithin ?y }}"),
            "well, wellG",
        ),
        ("?y :at ?x . ?x geo:sfWithin :park", "POINT(3 3)"),
        (":photo :shows ?x . ?x geo:sfWithin :park", "bench"),
        (":photo :shows/geo:sfWithin ?x . ?x a :Park", "park"),
        (":note :at/geo:sfEquals ?x", "gateG, hut, hutG"),
        (":park ^geo:sfWithin/^:shows ?x", "photo"),
        (":hut (geo:sfDisjoint|geo:sfEquals) ?x . ?x a :Park", "park"),
        ("?x a :Thing OPTIONAL { ?x geo:sfWithin ?y . ?y a :Park } FILTER(!BOUND(?y))", "hut"),
        ("?x a :Thing FILTER EXISTS { ?x geo:sfWithin [ a :Park ] }", "bench, well"),
        (":note :at ?x FILTER NOT EXISTS { ?x geo:sfWithin :park }", "POINT(20 20), nowhere"),
        ("?x a :Thing MINUS { ?x geo:sfWithin :park }", "hut"),
        ("SELECT (COUNT(DISTINCT ?y) AS ?x) { ?y geo:sfWithin :park }", "8"),
        ("GRAPH :a { ?x geo:sfWithin :field }", "cow, field"),
        ("VALUES ?g { :a :b } GRAPH ?g { ?x geo:ehInside ?y }", "cow"),
        (
            &format!(
                "VALUES ?x {{ :a :b }} GRAPH ?x {{ SELECT ?y {{ ?y geo:sfWithin {corner} }} LIMIT \
                 1 }}"
            ),
            "a, b",
        ),
    ];
    for (_, (pattern, expected)) in
        cases.into_iter().enumerate().filter(|(number, _)| is_in_share(*number, stage, 2))
    {
        finds(admin, &select(pattern), expected).await?;
    }
    finds(
        admin,
        &statement("SELECT ?x FROM :a FROM :b { :field geo:ehContains ?x }"),
        "cow, sheep",
    )
    .await?;
    let bound = select("?x a :Thing ; geo:sfWithin ?y").bind("y", iri("x:park"));
    finds(admin, &bound, "bench, well").await
}

async fn what_is_refused(admin: &Client) -> Result<()> {
    let ruins = format!(
        ":ruin geo:hasDefaultGeometry :ruinG . :ruinG geo:asGML {GML} . :lost geo:asKML \
         '<a/>'^^geo:kmlLiteral"
    );
    write(admin, &format!("INSERT DATA {{ GRAPH :old {{ {ruins} }} }}")).await?;
    let point = wkt("POINT(1 1)");
    let notice = notice_of(
        admin,
        &select(&format!("GRAPH :old {{ ?x geo:sfIntersects {point} }}"))
            .skip_unusable_geometries(true),
        "ruin, ruinG",
    )
    .await?;
    ensure!(names_one(notice.as_ref(), "KML"), "{notice:?}");

    for (pattern, words) in [
        ("?x geo:sfWithin 'POINT(5 5)'", "wktLiteral"),
        ("?x geo:sfWithin+ :park", "one pattern for each step"),
        (&format!("?x geo:sfContains ?y VALUES ?y {{ {point} }}"), "before the relation"),
        ("?x geof:sfWithin :park", "is no predicate"),
        ("?x :at ?w FILTER(geo:sfWithin(?w, ?w))", "prefix geof:"),
        ("?x :at ?w FILTER(geof:sfWithn(?w, ?w))", "sfWithin"),
        ("SELECT (geof:aggUnion(?w, 1) AS ?x) { ?y :at ?w }", "takes one geometry"),
        ("SELECT (geof:aggUnio(DISTINCT ?w) AS ?x) { ?y :at ?w }", "aggUnion"),
    ] {
        fails(admin, &select(pattern), words).await?;
    }
    Ok(())
}

async fn inference(admin: &Client) -> Result<()> {
    let axioms = ":outline rdfs:subPropertyOf geo:hasDefaultGeometry . :inside rdfs:subPropertyOf \
                  geo:sfWithin .";
    write(
        admin,
        &format!(
            "INSERT DATA {{ {axioms} :pond a :Water ; :outline :gateG . :fog a :Water ; :inside \
             :park }}"
        ),
    )
    .await?;
    let waters = select("?x a :Water ; geo:sfWithin :park");
    finds(admin, &waters, "").await?;
    admin.set_inference(Inference::Rdfs).await?;
    finds(admin, &waters, "fog, pond").await?;

    let drawn = format!(
        ":drawnAs rdfs:subPropertyOf geo:asWKT . :sketch :drawnAs {0} . :mark geo:asWKT {0}",
        wkt("POINT(70 70)")
    );
    let others = String::from_iter(
        (0..200).map(|n| format!(":far geo:asWKT {} . ", wkt(&format!("POINT(-{n} -70)")))),
    );
    write(
        admin,
        &format!("INSERT DATA {{ {others} {drawn} . :probe :at {} }}", wkt("BOX(69 69,71 71)")),
    )
    .await?;
    for (before, window) in [("", wkt("BOX(69 69,71 71)")), (":probe :at ?b .", "?b".into())] {
        let query =
            select(&format!("{before} ?x geo:asWKT ?w FILTER(geof:sfWithin(?w, {window}))"));
        finds(admin, &query, "mark, sketch").await?;
        let plan = async || analysis(admin, &query, Position::Latest).await;
        eventually("the index is used")
            .within(PATIENCE)
            .sees(plan, |plan| plan.contains("spatial index"))
            .await?;
    }
    admin.set_inference(Inference::None).await?;
    Ok(())
}

async fn updates(admin: &Client) -> Result<()> {
    write(admin, "INSERT { ?x :is :near } WHERE { ?x geo:sfEquals :well }").await?;
    finds(admin, &select("?x :is :near"), "well, wellG").await?;

    let switch = "DELETE WHERE { GRAPH <urn:beam:config> { ?s <urn:beam:spatial-relations> ?o } }";
    let refused = admin
        .update(&format!("{PREFIXES} {switch} ; DELETE WHERE {{ ?x geo:sfWithin :park }}"))
        .await;
    ensure!(
        refused.as_ref().is_err_and(|error| error.to_string().contains("`spatial-relations`")),
        "{refused:?}"
    );
    Ok(())
}
