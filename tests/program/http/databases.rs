//! Several databases: their routes, Fuseki's URLs, the rights of tokens, and that nothing of one
//! shows in another.

use crate::inputs::{ENDLESS, numbers};
use crate::processes::{Expect, Home, Server, becomes, error_of, succeeds};
use reqwest::Method;
use reqwest::blocking::RequestBuilder;
use serde_json::{Value, json};

const FORM: &str = "application/x-www-form-urlencoded";
const QUERY: &str = "application/sparql-query";
const UPDATE: &str = "application/sparql-update";
const TURTLE: &str = "text/turtle";
const DATASETS: &str = "/db/$/datasets";

/// The objects of all graphs.
const OBJECTS: &str = "SELECT DISTINCT ?o { { ?s ?p ?o } UNION { GRAPH ?g { ?s ?p ?o } } }";

fn create(beam: &Server, name: &str) -> RequestBuilder {
    beam.post(DATASETS, FORM, format!("dbName={name}&dbType=tdb2"))
}

fn drop_database(beam: &Server, name: &str) -> RequestBuilder {
    beam.request(Method::DELETE, &format!("{DATASETS}/{name}"))
}

fn put(beam: &Server, path: &str, media_type: &str, body: &str) -> RequestBuilder {
    beam.request(Method::PUT, path).header("content-type", media_type).body(body.to_owned())
}

/// The names in a list of datasets.
fn names(request: RequestBuilder) -> String {
    let list = request.expect(200).json();
    Vec::from_iter(
        list["datasets"].as_array().unwrap().iter().map(|set| set["ds.name"].as_str().unwrap()),
    )
    .join(" ")
}

#[test]
fn db_is_the_base_url_of_a_fuseki() {
    let home = Home::small();
    let beam = home.dev();
    datasets_are_created_and_listed(&beam);
    a_dataset_dispatches_as_in_fuseki(&beam);
    urls_in_responses_name_the_database(&beam);
    nothing_is_carried_into_another_database(&beam);
    commands_take_the_option_or_the_url(&home, &beam);

    let metrics = beam.get("/metrics").expect(200).text();
    assert!(!metrics.contains("shop") && !metrics.contains("nowhere"), "{metrics}");
}

fn datasets_are_created_and_listed(beam: &Server) {
    create(beam, "shop").expect(200);
    beam.request(Method::POST, "/db/%24/datasets?dbName=/blog&dbType=mem").expect(200);
    assert_eq!(create(beam, "shop").expect(409).json()["code"], "database_exists");
    create(beam, "a%20b").refused(400, "invalid database name \"a b\"");
    beam.post(DATASETS, FORM, "dbName=other&dbType=csv").refused(400, "dbType");
    beam.post(DATASETS, TURTLE, "[] <urn:name> 'other' .").refused(400, "exactly one service");
    drop_database(beam, "default").refused(400, "default");
    drop_database(beam, "nowhere").refused(404, "no database `nowhere`");

    beam.post("/db/_x/update", UPDATE, "CLEAR ALL").refused(400, "invalid database name");
    for request in [
        beam.post("/db/nowhere", UPDATE, "INSERT DATA { <urn:a> <urn:p> 1 }"),
        beam.post("/db/nowhere/data", TURTLE, "<urn:a> <urn:p> 1 ."),
        beam.post("/db/nowhere/query", QUERY, "ASK {}"),
        beam.get("/db/nowhere/store?default"),
        beam.get("/db/nowhere/api/info"),
        beam.get("/db/nowhere/api/history"),
        beam.get("/db/$/datasets/nowhere"),
    ] {
        request.refused(404, "no database `nowhere`");
    }

    assert_eq!(names(beam.get(DATASETS)), "/blog /default /shop");
    assert_eq!(names(beam.get("/db/$/server")), "/blog /default /shop");
    assert_eq!(
        beam.get("/db/$/datasets/shop").expect(200).json()["ds.services"][0]["srv.type"],
        "query"
    );
    assert!(beam.get("/db/$/ping").expect(200).text().ends_with("Z\n"));
}

fn a_dataset_dispatches_as_in_fuseki(beam: &Server) {
    let objects = |path: &str| beam.post(path, QUERY, OBJECTS).rows();
    beam.update("INSERT DATA { <urn:a> <urn:p> 0 }").expect(204);
    beam.post("/db/shop", UPDATE, "INSERT DATA { <urn:a> <urn:p> 1 }").expect(204);
    beam.post("/db/shop/update", FORM, "update=INSERT DATA { <urn:a> <urn:p> 2 }").expect(200);
    beam.post("/db/shop?graph=urn:g", TURTLE, "<urn:a> <urn:p> 3 .").expect(201);
    let counts = beam.post(
        "/db/shop/upload",
        "application/trig",
        "<urn:a> <urn:p> 4 . <urn:h> { <urn:a> <urn:p> 5 }",
    );
    assert_eq!(counts.expect(200).json(), json!({ "count": 2, "tripleCount": 1, "quadCount": 1 }));
    for path in ["/db/shop", "/db/shop/", "/db/shop/query", "/db/shop/sparql"] {
        assert_eq!(objects(path), "1 2 3 4 5", "{path}");
    }
    assert_eq!(
        [objects("/sparql"), objects("/db/default/sparql"), objects("/db/blog")],
        ["0", "0", ""]
    );
    assert_eq!(
        beam.get("/db/shop?query=SELECT * { GRAPH <urn:g> { <urn:a> <urn:p> ?o } }").rows(),
        "3"
    );

    let lines = |path: &str| {
        beam.get(path).header("accept", "application/n-quads").expect(200).text().lines().count()
    };
    let paths = ["", "/get", "/data?graph=default", "/get?graph=union", "?graph=urn:g"];
    assert_eq!(paths.map(|path| lines(&format!("/db/shop{path}"))), [5, 5, 3, 2, 1]);
    beam.get("/db/shop/data?format=turtle").refused(406, "nquads");

    beam.post("/db/shop/query", UPDATE, "CLEAR ALL").refused(400, "/db/shop/update");
    beam.post("/db/shop/update", QUERY, "ASK {}").refused(400, "/db/shop/query");
    put(beam, "/db/shop/get?default", TURTLE, "").refused(405, "GET");
    put(beam, "/db/shop?grpah=urn:g", TURTLE, "").refused(400, "grpah");
    beam.request(Method::DELETE, "/db/shop").refused(405, "PUT");
    assert_eq!(objects("/db/shop"), "1 2 3 4 5");

    let quad = "<urn:a> <urn:p> <urn:o> <urn:i> .\n";
    put(beam, "/db/shop", "application/n-quads", quad).expect(200);
    beam.request(Method::POST, "/db/shop/api/settings?union-default-graph=true").expect(200);
    assert_eq!(beam.get("/db/shop").expect(200).text(), quad);
    assert_eq!(beam.get("/api/settings").expect(200).json()["union_default_graph"], false);
    assert_eq!(objects("/sparql"), "0");
}

fn urls_in_responses_name_the_database(beam: &Server) {
    let created = beam.post("/db/blog/store", TURTLE, "<urn:a> <urn:p> 6 .").expect(201);
    let path = created.header("location").strip_prefix(&beam.url).unwrap();
    assert!(path.starts_with("/db/blog/store/"), "{path}");
    assert!(beam.get(path).expect(200).text().contains('6'));
    assert!(
        beam.get("/db/blog/sparql")
            .expect(200)
            .text()
            .contains(&format!("<{}/db/blog/sparql>", beam.url))
    );
}

fn nothing_is_carried_into_another_database(beam: &Server) {
    let write = |database: &str, prefix: &str| {
        let turtle = format!("@prefix {prefix}: <urn:x:> . <urn:x:a> <urn:x:p> 7 .");
        put(beam, &format!("/db/{database}/data?graph=urn:k"), TURTLE, &turtle)
    };
    let read = |database: &str| beam.get(&format!("/db/{database}/data?graph=urn:k"));
    for (database, prefix) in [("shop", "goods"), ("blog", "posts")] {
        let written = write(database, prefix).header("idempotency-key", "same").expect(201);
        assert_eq!(written.header("idempotent-replayed"), "");
    }

    let [of_shop, of_blog] = ["shop", "blog"].map(|database| read(database).expect(200));
    assert_eq!(of_shop.header("beam-version"), of_blog.header("beam-version"));
    assert!(
        of_shop.text().contains("goods:a") && of_blog.text().contains("posts:a"),
        "{}",
        of_blog.text()
    );
    read("shop").header("if-none-match", of_shop.header("etag")).expect(304);
    read("blog").header("if-none-match", of_shop.header("etag")).expect(200);
    write("blog", "posts").header("if-match", of_shop.header("etag")).expect(412);

    // The new database gets the same facts, so only its age tells it apart.
    drop_database(beam, "blog").expect(200);
    read("blog").refused(404, "no database `blog`");
    create(beam, "blog").expect(200);
    assert_eq!(beam.get("/db/blog/outcome?key=same").expect(200).json()["committed"], false);
    write("blog", "notes").header("idempotency-key", "same").expect(201);
    assert!(
        read("blog")
            .header("if-none-match", of_blog.header("etag"))
            .expect(200)
            .text()
            .contains("notes:a")
    );
    write("blog", "notes").header("if-match", of_blog.header("etag")).refused(412, "created after");
}

fn commands_take_the_option_or_the_url(home: &Home, beam: &Server) {
    let url = &beam.url;
    home.write("more.ttl", "<urn:a> <urn:p> 8 .");
    succeeds(&home.run(&format!("load --url {url} --database blog more.ttl")));
    succeeds(
        &home.run(&format!("update --url {url}/db/blog/update INSERT{{<urn:a><urn:p>9}}WHERE{{}}")),
    );
    assert_eq!(beam.post("/db/blog", QUERY, OBJECTS).rows(), "7 8 9");

    let mut query =
        home.command(&format!("query --url {url} --output csv SELECT(SUM(?o)AS?n){{?s?p?o}}"));
    assert_eq!(query.env("BEAM_DATABASE", "blog").output().unwrap().stdout, b"n\r\n17\r\n");
    let refusal =
        |options: &str| error_of(&home.run(&format!("query --url {url}{options} ASK{{}}")));
    assert!(refusal("/db/blog --database shop").contains("omit one"));
    assert!(refusal(" --database nowhere").contains("no database `nowhere`"));
}

#[test]
fn a_token_reaches_only_its_databases() {
    let home = Home::small();
    let tokens = Tokens {
        root: home.token("root --role admin"),
        plain: home.token("plain --role writer"),
        shop: home.token("shop --role admin --database shop --database later"),
        all: home.token("all --all-databases"),
        catalog: home.token("catalog --role writer --database shop --read urn:catalog"),
    };
    let beam = home.serve("--public --audit audit.jsonl");
    let list: Value = home.json("token list");
    let granted = [0, 1, 2].map(|place| list["tokens"][place]["databases"].clone());
    assert_eq!(
        granted,
        [json!("all"), json!({ "only": ["default"] }), json!({ "only": ["later", "shop"] })]
    );

    names_of_others_look_unknown(&beam, &tokens);
    only_admins_of_all_databases_see_the_cluster(&beam, &tokens);
    only_they_read_a_dropped_database(&beam, &tokens);

    beam.get("/db/shop").refused(401, "no public database `shop`");
    beam.get("/db/nowhere").refused(401, "no public database `nowhere`");
    succeeds(&home.run("token create public --anonymous --database shop"));
    becomes(200, || beam.get("/db/shop").reply().status);
    beam.query("ASK {}").expect(401);
    assert_eq!(names(beam.get(DATASETS)), "/shop");
    drop_database(&beam, "shop").expect(401);

    let audit = home.read("audit.jsonl");
    let lines: Vec<Value> =
        audit.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    for (path, database) in
        [("/sparql", "default"), ("/db/shop/query", "shop"), ("/db/$/datasets/shop", "shop")]
    {
        assert_eq!(
            lines.iter().find(|line| line["path"] == path).unwrap()["database"],
            database,
            "{path}"
        );
    }
}

struct Tokens {
    root: String,
    /// A writer that names no databases.
    plain: String,
    /// An admin of `shop` alone.
    shop: String,
    /// A reader of all databases.
    all: String,
    /// A writer of one graph of `shop`.
    catalog: String,
}

fn names_of_others_look_unknown(beam: &Server, tokens: &Tokens) {
    let ask = |token: &str| beam.post("/db/shop/query", QUERY, "ASK {}").bearer_auth(token);
    let unknown = ask(&tokens.root).expect(404).text();
    assert!(
        beam.get("/metrics")
            .bearer_auth(&tokens.plain)
            .expect(200)
            .text()
            .contains("beam_view_facts{")
    );
    create(beam, "shop").bearer_auth(&tokens.root).expect(200);
    for path in [
        "/db/shop",
        "/db/shop/store?default",
        "/db/shop/api/info",
        "/db/shop/outcome",
        "/db/$/datasets/shop",
    ] {
        assert_eq!(beam.get(path).bearer_auth(&tokens.plain).expect(404).text(), unknown, "{path}");
    }
    assert_eq!(drop_database(beam, "shop").bearer_auth(&tokens.plain).expect(404).text(), unknown);
    beam.query("ASK {}").bearer_auth(&tokens.shop).refused(404, "no database `default`");
    beam.get("/api/settings").bearer_auth(&tokens.shop).refused(404, "no database `default`");
    beam.get("/api/info").bearer_auth(&tokens.shop).expect(200);
    ask(&tokens.all).expect(200);

    let lists = [&tokens.plain, &tokens.shop, &tokens.all]
        .map(|token| names(beam.get(DATASETS).bearer_auth(token)));
    assert_eq!(lists, ["/default", "/shop", "/default /shop"]);

    let listed = "<urn:a> <urn:p> <urn:listed> <urn:catalog> .\n";
    let replace =
        |body: &str, token| put(beam, "/db/shop", "application/n-quads", body).bearer_auth(token);
    replace(&format!("{listed}<urn:a> <urn:p> <urn:secret> ."), &tokens.shop).expect(200);
    replace(listed, &tokens.catalog).refused(403, "all graphs");
    assert_eq!(beam.get("/db/shop").bearer_auth(&tokens.catalog).expect(200).text(), listed);
}

fn only_admins_of_all_databases_see_the_cluster(beam: &Server, tokens: &Tokens) {
    create(beam, "later").bearer_auth(&tokens.shop).refused(403, "all databases");
    create(beam, "later").bearer_auth(&tokens.all).refused(403, "admin");
    drop_database(beam, "shop").bearer_auth(&tokens.shop).refused(403, "all databases");
    for path in ["/metrics", "/api/status", "/db/shop/api/activity"] {
        beam.get(path).bearer_auth(&tokens.shop).refused(403, "all databases");
    }

    let counts = |token: &str| {
        let status = beam.get("/api/status").bearer_auth(token).expect(200).json();
        let metrics = beam.get("/metrics").bearer_auth(token).expect(200).text();
        (status["views"][0]["facts"].is_number(), metrics.contains("beam_view_facts"))
    };
    becomes((false, false), || counts(&tokens.plain));
    assert_eq!(counts(&tokens.root), (true, true));

    beam.put("default", numbers(1000)).bearer_auth(&tokens.plain).expect(204);
    let running = |token: &str| {
        beam.get("/api/queries").bearer_auth(token).expect(200).json()["queries"].clone()
    };
    std::thread::scope(|scope| {
        scope.spawn(|| beam.query(ENDLESS).bearer_auth(&tokens.plain).reply());
        becomes(json!("default"), || running(&tokens.root)[0]["database"].clone());
        assert_eq!(running(&tokens.shop), json!([]));
        let path = format!("/api/queries/{}", running(&tokens.root)[0]["id"].as_str().unwrap());
        beam.request(Method::DELETE, &path).bearer_auth(&tokens.shop).expect(404);
        beam.request(Method::DELETE, &path).bearer_auth(&tokens.root).expect(204);
    });
}

fn only_they_read_a_dropped_database(beam: &Server, tokens: &Tokens) {
    let write = |text: &str| {
        let written =
            beam.post("/db/shop/update", UPDATE, text).bearer_auth(&tokens.shop).expect(204);
        written.header("beam-version").to_owned()
    };
    let before = write("INSERT DATA { <urn:a> <urn:p> <urn:early> }");
    let last = write("INSERT DATA { <urn:b> <urn:p> <urn:secret> }");
    let reads = [
        format!("/db/shop?at={last}"),
        format!("/db/shop/store?default&at={last}"),
        format!("/db/shop/query?query=SELECT * {{ ?s ?p ?o }}&at={last}"),
        format!("/db/shop/api/difference?after={before}&until={last}"),
        format!("/db/shop/api/history?until={last}"),
        format!("/db/shop/api/settings?at={last}"),
    ];
    let statuses =
        |token: &str| reads.each_ref().map(|path| beam.get(path).bearer_auth(token).reply().status);
    assert_eq!(statuses(&tokens.shop), [200; 6]);

    drop_database(beam, "shop").bearer_auth(&tokens.root).expect(200);
    assert_eq!(
        [statuses(&tokens.shop), statuses(&tokens.all), statuses(&tokens.root)],
        [[404; 6], [404; 6], [200; 6]]
    );
    create(beam, "shop").bearer_auth(&tokens.root).expect(200);
    assert_eq!(
        [statuses(&tokens.shop), statuses(&tokens.all), statuses(&tokens.root)],
        [[404; 6], [404; 6], [200; 6]]
    );
    assert!(
        beam.get(&reads[0]).bearer_auth(&tokens.root).expect(200).text().contains("urn:secret")
    );
    let revert = beam.request(
        Method::POST,
        &format!("/db/shop/api/revert?after={before}&until={last}&plan=true"),
    );
    revert.bearer_auth(&tokens.shop).refused(404, "was created at");

    write("INSERT DATA { <urn:a> <urn:p> <urn:new> }");
    for since in [before.as_str(), "-1h", "1"] {
        let history =
            beam.get(&format!("/db/shop/api/history?since={since}")).bearer_auth(&tokens.shop);
        let history = history.expect(200).json();
        let inserted = history["transactions"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|it| it["inserted"].as_u64());
        assert_eq!(inserted.sum::<u64>(), 1, "{history}");
    }
}
