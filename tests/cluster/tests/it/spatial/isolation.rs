//! An index hides no notice, shows no fact that the caller may not read, and keeps transactions
//! serializable.

use super::{
    AS_WKT, PREFIXES, add_index, analysis, fails, finds, names_one, notice_of, run, statement,
    window, wkt, write,
};
use anyhow::{Result, ensure};
use beam_client::{Client, GraphSet, Notice, Position, Scope, Statement};
use beam_tests::seconds;
use beam_wire::Code;
use futures::future::try_join_all;

#[test]
fn an_index_keeps_notices_rights_databases_and_transactions() {
    for partitions in [1, 2] {
        run(partitions, async |_cluster, admin| {
            let row =
                String::from_iter((0..40).map(|x| format!(":p{x} geo:asWKT {} . ", point(x))));
            write(&admin, &format!("INSERT DATA {{ {row} }}")).await?;
            admin.set_spatial_relations(true).await?;
            admin.set_skip_unusable_geometries(true).await?;
            Box::pin(notices_are_alike(&admin)).await?;
            Box::pin(updates_have_notices(&admin)).await?;
            Box::pin(rights_hold(&admin)).await?;
            Box::pin(databases_are_separate(&admin)).await?;
            Box::pin(transactions_conflict(&admin)).await?;
            Box::pin(deep_collections_stop_nothing(&admin)).await
        });
    }
}

fn point(x: usize) -> String {
    wkt(&format!("POINT({x} 0)"))
}

/// A pattern for the geometries `?s` that meet the equator at a longitude.
fn at(x: usize) -> String {
    let around = window(x as f64 - 0.5, -0.5, x as f64 + 0.5, 0.5);
    format!("?s geo:asWKT ?w FILTER(geof:sfIntersects(?w, {around}))")
}

fn select(pattern: &str) -> Statement {
    statement(&format!("SELECT ?s {{ {pattern} }}"))
}

/// Leaves the index defined.
async fn notices_are_alike(admin: &Client) -> Result<()> {
    let odd = [
        ("kml", "'<Point/>'^^geo:kmlLiteral".to_owned(), "KML"),
        ("moon", wkt("<http://www.wikidata.org/entity/Q405> POINT(3 0)"), "Q405"),
        ("text", "'POINT(3 0)'".into(), "is no geometry"),
    ];
    let graphs = odd
        .iter()
        .map(|(graph, object, _)| format!("GRAPH :{graph} {{ :odd geo:asWKT {object} }} "));
    write(
        admin,
        &format!("INSERT DATA {{ {} :site :centre {} }}", String::from_iter(graphs), point(3)),
    )
    .await?;
    write(
        admin,
        &format!(
            "INSERT DATA {{ GRAPH :swapped {{ :odd geo:asWKT {} }} }}",
            wkt("POINT(35.6 139.7)")
        ),
    )
    .await?;

    let distance = format!("geof:metricDistance(?w, {})", point(3));
    let queries = |graph: &str| {
        let from = format!("SELECT ?s FROM <urn:x-arq:DefaultGraph> FROM :{graph}");
        [
            format!("{from} {{ {} }}", at(3)),
            format!("{from} {{ ?s geo:asWKT ?w FILTER({distance} < 1000) }}"),
            format!(
                "{from} {{ ?s geo:asWKT ?w BIND({distance} AS ?d) FILTER(BOUND(?d)) }} ORDER BY \
                 ?d LIMIT 1"
            ),
            format!(
                "{from} {{ :site :centre ?c . ?s geo:asWKT ?w FILTER(geof:sfEquals(?c, ?w)) }}"
            ),
            format!("{from} {{ ?s geo:sfEquals {} }}", point(3)),
        ]
    };
    let notices = async || {
        let mut notices = Vec::new();
        for (graph, _, words) in &odd {
            for query in queries(graph) {
                let notice = notice_of(admin, &statement(&query), "p3").await?;
                ensure!(names_one(notice.as_ref(), words), "{query}: {notice:?}");
                notices.push(notice);
            }
        }
        for query in queries("none") {
            ensure!(notice_of(admin, &statement(&query), "p3").await?.is_none(), "{query}");
        }
        notices.push(admin.unusable_geometries(AS_WKT).await?);
        anyhow::Ok(notices)
    };

    let without_index = notices().await?;
    ensure!(matches!(
        without_index.last(),
        Some(Some(Notice::UnusableGeometries { count: 4, .. }))
    ));
    add_index(admin, AS_WKT).await?;
    let with_index = notices().await?;
    ensure!(with_index == without_index, "{with_index:#?} instead of {without_index:#?}");
    Ok(())
}

async fn updates_have_notices(admin: &Client) -> Result<()> {
    let update =
        statement(&format!("INSERT {{ ?s :is :near }} WHERE {{ GRAPH :moon {{ {} }} }}", at(3)));
    let report = admin.update_with_report(&update, None, true).await?;
    ensure!(names_one(report.notice.as_ref(), "Q405"), "{report:?}");

    let transaction = admin.begin().await?;
    ensure!(names_one(transaction.update_statement(&update).await?.as_ref(), "Q405"));
    ensure!(transaction.update(&format!("{PREFIXES} INSERT DATA {{ :a :b :c }}")).await?.is_none());
    Ok(())
}

async fn rights_hold(admin: &Client) -> Result<()> {
    write(
        admin,
        &format!(
            "INSERT DATA {{ GRAPH :open {{ :known geo:asWKT {0} }} GRAPH :secret {{ :spy \
             geo:asWKT {0} }} }}",
            point(3)
        ),
    )
    .await?;
    let scope = Scope {
        read: Some(GraphSet { default: true, named: ["x:open".into()].into() }),
        ..Scope::default()
    };
    let confined = |statement: Statement| statement.scope(scope.clone()).union_default_graph(true);
    let nearest = format!(
        "SELECT ?s {{ ?s geo:asWKT ?w }} ORDER BY (geof:metricDistance(?w, {})) ?s LIMIT 2",
        point(3)
    );

    let joined = select(":site :centre ?c . ?s geo:asWKT ?w FILTER(geof:sfEquals(?c, ?w))");
    for hiding in [select(&at(3)), joined] {
        ensure!(
            notice_of(admin, &confined(hiding), "known, p3").await?.is_none(),
            "a notice shows a hidden value"
        );
    }
    finds(admin, &confined(select(&format!("GRAPH :kml {{ {} }}", at(3)))), "").await?;
    finds(admin, &confined(select(&at(3))), "known, p3").await?;
    finds(admin, &confined(select(&format!("GRAPH ?g {{ {} }}", at(3)))), "known").await?;
    finds(admin, &confined(select(&format!("?s geo:sfEquals {}", point(3)))), "known, p3").await?;
    finds(admin, &confined(statement(&nearest)), "known, p3").await
}

async fn databases_are_separate(admin: &Client) -> Result<()> {
    admin.create_database("other").await?;
    let other = admin.database("other");
    write(
        &other,
        &format!(
            "INSERT DATA {{ :elsewhere geo:asWKT {} . :p3 geo:asWKT {} }}",
            point(3),
            point(9)
        ),
    )
    .await?;
    let plan = analysis(&other, &select(&at(3)), Position::Latest).await?;
    ensure!(!plan.contains("spatial index"), "{plan}");
    fails(&other, &select(&format!("?s geo:sfEquals {}", point(3))), "spatial-relations").await?;

    add_index(&other, AS_WKT).await?;
    finds(&other, &select(&at(3)), "elsewhere").await?;
    finds(admin, &select(&at(3)), "p3").await
}

async fn transactions_conflict(admin: &Client) -> Result<()> {
    let insert =
        |name: &str, x| format!("{PREFIXES} INSERT DATA {{ :{name} geo:asWKT {} }}", point(x));
    for (x, pattern) in [(50, at(50)), (51, format!("?s geo:sfEquals {}", point(51)))] {
        let transaction = admin.begin().await?;
        let query = select(&pattern).sparql;
        ensure!(transaction.query(&query).await?.rows.is_empty());
        transaction.update(&insert("own", x)).await?;
        ensure!(
            transaction.query(&query).await?.rows.len() == 1,
            "a transaction misses its own insert in {pattern}"
        );
        admin.update(&insert("rival", x)).await?;
        let outcome = transaction.commit().await;
        ensure!(
            outcome.as_ref().is_err_and(|error| error.code() == Some(Code::Conflict)),
            "{pattern}: {outcome:?}"
        );
    }

    // Each update takes the same spot if it is free.
    let claim = async |number| {
        write(
            admin,
            &format!(
                "INSERT {{ :claim{number} geo:asWKT {} }} WHERE {{ FILTER NOT EXISTS {{ {} }} }}",
                point(60),
                at(60)
            ),
        )
        .await
    };
    try_join_all((0..4).map(claim)).await?;
    finds(admin, &statement(&format!("SELECT (COUNT(*) AS ?n) {{ {} }}", at(60))), "1").await?;

    // A later operation sees the changes of an earlier one.
    let moved = format!(
        "DELETE WHERE {{ :p7 geo:asWKT ?w }} ; INSERT DATA {{ :new geo:asWKT {} }}",
        point(7)
    );
    write(admin, &format!("{moved} ; INSERT {{ ?s :was :seen }} WHERE {{ {} }}", at(7))).await?;
    finds(admin, &select("?s :was :seen"), "new").await
}

async fn deep_collections_stop_nothing(admin: &Client) -> Result<()> {
    let nested =
        wkt(&format!("{}POINT(3 0){}", "GEOMETRYCOLLECTION(".repeat(50_000), ")".repeat(50_000)));
    write(admin, &format!("INSERT DATA {{ GRAPH :deep {{ :abyss geo:asWKT {nested} }} }}")).await?;
    // Views write and index a file meanwhile.
    admin.env().sleep(seconds(10)).await;
    let notice = notice_of(admin, &select(&format!("GRAPH :deep {{ {} }}", at(20))), "").await?;
    ensure!(names_one(notice.as_ref(), "deep"), "{notice:?}");
    finds(admin, &select(&at(3)), "p3").await?;
    ensure!(analysis(admin, &select(&at(3)), Position::Latest).await?.contains("spatial index"));
    Ok(())
}
