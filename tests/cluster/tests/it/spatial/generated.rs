//! Queries on generated geometries have the answers of a database without indexes, however the
//! views store the facts.

use super::{
    AS_WKT, PATIENCE, add_index, analysis, answer, is_in_share, run, statement, until_indexed,
    views, window, wkt, write,
};
use anyhow::{Context, Result, ensure};
use beam_backup::bucket::memory::Memory;
use beam_backup::continuous::catalog::Goal;
use beam_client::{Client, Position};
use beam_server::node::BackupUse;
use beam_tests::{ClientExt, seconds};
use beam_wire::env::Env;
use beam_wire::{LogIndex, Role, Version};

const AS_GEOJSON: &str = "http://www.opengis.net/ont/geosparql#asGeoJSON";

/// The places of one write. There are three writes before the index, and one after it.
const PLACES: usize = 30;
/// Geometries lie around these points: inland, on the antimeridian, and at both poles.
const CENTRES: [(f64, f64); 4] = [(10.0, 50.0), (180.0, 0.0), (0.0, 89.0), (90.0, -89.0)];

/// The stages that share the queries among them.
const STAGES: usize = 6;

/// Whether the plan of a query must show the index.
#[derive(Clone, Copy, PartialEq)]
enum Index {
    Used,
    MayBeUsed,
}

#[test]
fn answers_are_the_same_with_an_index_in_any_partitions_in_the_past_and_after_a_restore() {
    run(1, async |mut cluster, admin| {
        let env = cluster.env();
        admin.create_database("plain").await?;
        let plain = admin.database("plain");
        let write_both =
            async |sparql: &str| write(&plain, sparql).await.and(write(&admin, sparql).await);
        for client in [&plain, &admin] {
            client.set_spatial_relations(true).await?;
            client.set_skip_unusable_geometries(true).await?;
        }

        write_both(&format!("INSERT DATA {{ {} }}", regions())).await?;
        for first in [0, PLACES, 2 * PLACES] {
            write_both(&format!("INSERT DATA {{ {} }}", places(&env, first))).await?;
        }
        add_index(&admin, AS_WKT).await?;
        add_index(&admin, AS_GEOJSON).await?;
        let (store, source) = (Memory::new(&env), cluster.backup_source("va")?);

        cluster.update_backup(&source, &store).await?;
        let past = write_both("INSERT DATA { :history :begins true }").await?.index;
        let before = answers(&plain).await?;

        write_both(
            "DELETE { ?g geo:asWKT ?w } WHERE { ?p :kind 1 ; geo:hasGeometry ?g . ?g geo:asWKT ?w \
             }",
        )
        .await?;
        write_both(&format!("INSERT DATA {{ {} }}", places(&env, 3 * PLACES))).await?;
        let after = answers(&plain).await?;
        ensure!(before != after);
        compare(&admin, Position::Latest, &after, 0)
            .await
            .context("before the views have written files")?;
        env.sleep(seconds(10)).await;
        compare_both(&admin, past, [&before, &after], 1).await.context("with one partition")?;

        cluster.update_backup(&source, &store).await?;
        for (partitions, stage) in [(2, 3), (5, 5)] {
            cluster
                .lose_everything(|topology| {
                    topology.nodes.retain(|node| !node.has_role(Role::View))
                })
                .await?;
            views(partitions).into_iter().for_each(|view| cluster.add_node(view));
            cluster.start_from(&store, BackupUse::Restore(Goal::Latest)).await?;
            let admin = cluster.admin().await?.within(PATIENCE);
            until_indexed(&admin, AS_WKT).await?;
            until_indexed(&admin, AS_GEOJSON).await?;
            let compared = compare_both(&admin, past, [&before, &after], stage).await;
            compared.with_context(|| format!("with {partitions} partitions"))?;
        }
        Ok(())
    });
}

/// The answers of all queries. None may be empty, or the comparison would show little.
async fn answers(client: &Client) -> Result<Vec<Vec<String>>> {
    let mut all = Vec::new();
    for (query, _) in queries() {
        let rows = answer(client, &statement(&query), Position::Latest)
            .await
            .with_context(|| query.clone())?;
        ensure!(!rows.is_empty(), "{query} finds nothing");
        all.push(rows);
    }
    Ok(all)
}

/// Compares the present and the past, and checks that the plans have the index. Takes two stages.
async fn compare_both(
    client: &Client,
    past: LogIndex,
    [before, after]: [&[Vec<String>]; 2],
    stage: usize,
) -> Result<()> {
    let latest = client.latest().await?;
    compare(client, Position::Latest, after, stage).await?;
    compare(client, Position::Exact(Version { index: past, ..latest }), before, stage + 1)
        .await
        .context("in the past")?;

    for (number, (query, index)) in queries().into_iter().enumerate() {
        if index == Index::Used && is_in_share(number, stage / 2, STAGES / 2) {
            let plan = analysis(client, &statement(&query), Position::Latest).await?;
            ensure!(plan.contains("spatial index"), "{query} uses no index:\n{plan}");
        }
    }
    Ok(())
}

async fn compare(
    client: &Client,
    position: Position,
    expected: &[Vec<String>],
    stage: usize,
) -> Result<()> {
    for (number, (query, _)) in queries().into_iter().enumerate() {
        if is_in_share(number, stage, STAGES) {
            let found = answer(client, &statement(&query), position)
                .await
                .with_context(|| query.clone())?;
            ensure!(
                found == expected[number],
                "{query} finds {found:#?} instead of {:#?}",
                expected[number]
            );
        }
    }
    Ok(())
}

fn queries() -> Vec<(String, Index)> {
    let inland = window(9.5, 49.5, 10.5, 50.5);
    let [centre, date_line, pole] = ["POINT(10 50)", "POINT(179.9 0)", "POINT(-120 89.9)"].map(wkt);
    let swapped =
        wkt("<http://www.opengis.net/def/crs/EPSG/0/4326> POLYGON((49 9, 51 9, 51 10, 49 10, 49 \
             9))");
    let shapes = "?g geo:asWKT ?w";
    let selected = |filter: String| format!("SELECT * {{ {shapes} FILTER({filter}) }}");
    let nearest = |patterns: &str, centre: &str, limit: usize| {
        let distance = format!("BIND(geof:metricDistance(?w, {centre}) AS ?d)");
        format!(
            "SELECT ?g ?d {{ {patterns} {distance} FILTER(BOUND(?d)) }} ORDER BY ?d ?g LIMIT \
             {limit}"
        )
    };

    let used = [
        selected(format!("geof:sfWithin(?w, {inland})")),
        selected(format!("geof:sfIntersects({swapped}, ?w)")),
        selected(format!("geof:sfIntersects(?w, {})", window(179.0, -1.0, 180.0, 1.0))),
        selected(format!("geof:relate(?w, {inland}, 'T********')")),
        selected(format!("geof:distance(?w, {centre}, uom:metre) < 60000")),
        selected(format!("geof:metricDistance({date_line}, ?w) <= 90000")),
        format!(
            "SELECT * {{ {shapes} BIND(geof:metricDistance(?w, {pole}) AS ?d) FILTER(?d < 150000) \
             }}"
        ),
        format!(
            "SELECT * {{ GRAPH ?graph {{ {shapes} FILTER(geof:sfIntersects(?w, {inland})) }} }}"
        ),
        format!(
            "SELECT * FROM :g0 FROM :g1 {{ {shapes} FILTER(geof:sfIntersects(?w, {inland})) }}"
        ),
        format!(
            "SELECT * {{ {{ {shapes} }} UNION {{ ?g geo:asGeoJSON ?w }} \
             FILTER(geof:sfIntersects(?w, {inland})) }}"
        ),
        format!("SELECT ?r ?g {{ ?r :border ?b . {shapes} FILTER(geof:sfContains(?b, ?w)) }}"),
        format!(
            "SELECT ?r ?g {{ ?r :centre ?c . {shapes} FILTER(geof:metricDistance(?c, ?w) < 70000) \
             }}"
        ),
        format!(
            "SELECT ?r ?g {{ ?r :border ?b OPTIONAL {{ {shapes} FILTER(geof:sfWithin(?w, ?b)) }} \
             }}"
        ),
        nearest(shapes, &centre, 7),
        nearest(&format!(":inland :centre ?c . {shapes}"), "?c", 5),
        format!("SELECT ?a {{ ?a geo:sfWithin {inland} }}"),
        "SELECT ?a { :inland geo:sfContains ?a }".into(),
        selected(format!("geof:sfWithin(?w, {inland}) = true")),
        selected(format!("xsd:boolean(geof:sfWithin(?w, {inland}))")),
        format!(
            "SELECT * {{ {shapes} BIND(geof:sfWithin(?w, {inland}) AS ?in) FILTER(true = ?in) }}"
        ),
        // These numbers are less than the distances from which they are rounded.
        selected(format!("xsd:integer(geof:distance(?w, {centre}, uom:kilometre)) <= 55")),
        selected(format!("ROUND(geof:metricDistance(?w, {centre}) / 40000) * 2 <= 2")),
        format!(
            "SELECT * {{ {shapes} BIND(geof:metricDistance(?w, {centre}) AS ?m) BIND(FLOOR(?m / \
             1e5) AS ?k) FILTER(?k < 1) }}"
        ),
        format!(
            "SELECT ?g {{ {shapes} BIND(FLOOR(geof:metricDistance(?w, {centre}) / 5e4) AS ?d) \
             FILTER(BOUND(?d)) }} ORDER BY ?d ?g LIMIT 4"
        ),
        format!(
            "SELECT * {{ ?p geo:hasGeometry ?g OPTIONAL {{ {shapes} }} FILTER(geof:sfWithin(?w, \
             {inland})) }}"
        ),
        format!(
            "SELECT * {{ {shapes} OPTIONAL {{ ?p geo:hasGeometry ?g }} FILTER(geof:sfWithin(?w, \
             {inland})) }}"
        ),
        format!(
            "SELECT * {{ ?p geo:hasGeometry ?g OPTIONAL {{ {shapes} BIND(geof:metricDistance(?w, \
             {centre}) AS ?d) }} FILTER(?d < 60000) }}"
        ),
        format!(
            "SELECT * {{ ?p :kind ?k OPTIONAL {{ ?p geo:hasGeometry/geo:asWKT ?w FILTER(?k != 2) \
             }} BIND(geof:metricDistance(?w, {centre}) AS ?d) FILTER(?d < 90000) }}"
        ),
        format!(
            "SELECT * {{ ?p geo:hasGeometry ?g FILTER EXISTS {{ {shapes} FILTER(geof:sfWithin(?w, \
             {inland})) }} }}"
        ),
        selected(format!(
            "geof:sfIntersects(?w, {})",
            wkt("SRID=25832;BOX(540000 5480000,600000 5600000)")
        )),
        selected(format!(
            "geof:metricDistance(?w, {}) < 60000",
            wkt("SRID=25832;POINT(570000 5540000)")
        )),
    ];
    let others = [
        selected(format!("geof:sfDisjoint(?w, {inland})")),
        selected(format!("!geof:sfWithin(?w, {inland})")),
        selected(format!("geof:sfEquals(?w, {})", wkt("POINT EMPTY"))),
        selected(format!(
            "geof:sfWithin(?w, {inland}) || geof:metricDistance(?w, {pole}) < 150000"
        )),
        format!(
            "SELECT ?r {{ ?r :border ?b FILTER EXISTS {{ {shapes} FILTER(geof:sfWithin(?w, ?b)) \
             }} }}"
        ),
        format!(
            "SELECT ?r {{ ?r :border ?b FILTER NOT EXISTS {{ {shapes} FILTER(geof:sfWithin(?w, \
             ?b)) }} }}"
        ),
        format!(
            "SELECT ?k (COUNT(*) AS ?n) {{ ?p :kind ?k ; geo:sfIntersects {inland} }} GROUP BY ?k"
        ),
        nearest(&format!("?p :kind 2 ; geo:hasGeometry ?g . {shapes}"), &date_line, 12),
        nearest(shapes, &pole, 200),
        nearest(
            &format!("VALUES (?c ?g) {{ ({centre} UNDEF) ({pole} :nothing) }} {shapes}"),
            "?c",
            2,
        ),
        // Rows without a distance come first, and equal distances have no further key.
        format!(
            "SELECT ?g {{ {shapes} }} ORDER BY (geof:metricDistance(?w, {centre})) ?g LIMIT 20"
        ),
        format!(
            "SELECT ?g {{ {shapes} FILTER(STRSTARTS(STR(?w), 'POINT(')) }} ORDER BY \
             (geof:metricDistance(?w, {centre})) LIMIT 9"
        ),
        format!(
            "SELECT * {{ ?p geo:hasGeometry ?g OPTIONAL {{ {shapes} }} \
             FILTER(COALESCE(geof:sfWithin(?w, {inland}), true)) }}"
        ),
        format!(
            "SELECT * {{ ?p :kind 0 OPTIONAL {{ ?p geo:asWKT ?w }} OPTIONAL {{ ?p \
             geo:hasGeometry/geo:asWKT ?w }} FILTER(geof:sfIntersects(?w, {})) }}",
            window(0.0, -90.0, 180.0, 90.0)
        ),
        selected(format!("geof:sfWithin(?w, {inland}) = false")),
        "SELECT * { ?r a :Region . ?p :kind 0 ; geo:sfIntersects ?r }".into(),
    ];
    used.map(|query| (query, Index::Used))
        .into_iter()
        .chain(others.map(|query| (query, Index::MayBeUsed)))
        .collect()
}

/// A few areas with a centre. The desert has no places.
fn regions() -> String {
    let region = |name: &str, centre: &str, border: String| {
        let own = format!(":{name} a :Region ; :centre {} ; :border {border} ;", wkt(centre));
        format!(
            "{own} geo:hasDefaultGeometry :{name}-border . :{name}-border geo:asWKT {border} . "
        )
    };
    let islands = "MULTIPOLYGON(((179 -1, 180 -1, 180 1, 179 1, 179 -1)), ((-180 -1, -179 -1, \
                   -179 1, -180 1, -180 -1)))";
    let desert = window(-20.0, 20.0, -10.0, 30.0);
    [
        region("inland", "POINT(10 50)", window(9.25, 49.25, 10.25, 50.75)),
        region("islands", "POINT(-179.9 0)", wkt(islands)),
        region("arctic", "POINT(0 90)", window(-180.0, 88.5, 180.0, 90.0)),
        format!(":desert :border {desert} ; :centre 'no geometry' . "),
    ]
    .concat()
}

/// Places with one geometry each. Some geometries are in named graphs, too.
fn places(env: &Env, first: usize) -> String {
    let place = |number: usize| {
        let geometry = format!(":g{number} {} .", serialization(env, number));
        let copies = String::from_iter(
            (0..number % 3).map(|graph| format!("GRAPH :g{graph} {{ {geometry} }} ")),
        );
        format!(
            ":p{number} :kind {} ; geo:hasGeometry :g{number} . {geometry} {copies}",
            env.random_below(3)
        )
    };
    (first..first + PLACES).map(place).collect()
}

/// A predicate and its object. Coordinates are quarters of a degree, so that geometries touch,
/// repeat, and have equal distances.
fn serialization(env: &Env, number: usize) -> String {
    let (longitude, latitude) = CENTRES[env.random_below(6).saturating_sub(2)];
    let point = || {
        let offset = || env.random_below(9) as f64 / 4.0 - 1.0;
        let x = longitude + offset();
        (if x > 180.0 && !number.is_multiple_of(3) { x - 360.0 } else { x }, latitude + offset())
    };
    let ((x, y), (x2, y2)) = (point(), point());
    let object = match number % 20 {
        0 => wkt(["POINT EMPTY", "", "GEOMETRYCOLLECTION EMPTY"][number % 3]),
        1 => [wkt("POINT(1)"), ":somewhere".into(), "'POINT(10 50)'".into()][number % 3].clone(),
        2 | 3 => {
            return format!(
                r#"geo:asGeoJSON '{{"type":"Point","coordinates":[{x},{y}]}}'^^geo:geoJSONLiteral"#
            );
        }
        4 | 5 => wkt(&format!("<http://www.opengis.net/def/crs/EPSG/0/4326> POINT({y} {x})")),
        6..=8 => wkt(&format!(
            "LINESTRING({x} {y}, {x2} {})",
            if y == y2 { y - y.signum() / 4.0 } else { y2 }
        )),
        9 | 10 => window(x.min(179.5), y.min(89.5), x.min(179.5) + 0.5, y.min(89.5) + 0.5),
        11 => wkt(&format!("MULTIPOINT(({x} {y}), ({x2} {y2}))")),
        12 => format!("'<gml:Point><gml:pos>{x} {y}</gml:pos></gml:Point>'^^geo:gmlLiteral"),
        13 | 14 => wkt(&format!(
            "SRID=25832;POINT({} {})",
            570_000.0 + (x - longitude) * 7e4,
            5_540_000.0 + (y - latitude) * 1e5
        )),
        15 if number < PLACES => wkt(&format!("<urn:moon> POINT({x} {y})")),
        15 => wkt(&format!("SRID=25832;BOX(-9e6 0,{} 9e6)", 570_000 + number)),
        _ => wkt(&format!("POINT({x} {y})")),
    };
    format!("geo:asWKT {object}")
}
