//! `/mcp`: the protocol, the tools and their rights. `external.rs` runs the official SDK.

use super::audit::recorded;
use super::other_store::OtherStore;
use crate::inputs::numbers;
use crate::processes::{Expect, Home, Server, becomes, succeeds};
use reqwest::blocking::RequestBuilder;
use serde_json::{Value, json};

const DATA: &str = r#"PREFIX ex: <http://example.org/> PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#>
    PREFIX xl: <http://www.w3.org/2008/05/skos-xl#>
    ex:open {
        ex:q1 a ex:c1 ; rdfs:label "Café"@fr, "Coffee house"@en, "川沿いの喫茶店"@ja ; ex:note "say \"hi\" }" ; ex:at [ ex:floor 3 ] .
        ex:q2 a ex:c1 ; rdfs:label "A cafeteria" ; ex:near ex:q1 .
        ex:q3 xl:prefLabel [ xl:literalForm "Tea room"@en ] .
        ex:c1 rdfs:label "Place"@en, "Ort"@de .
    }
    ex:closed { ex:q1 ex:owner ex:q4 . ex:q4 a ex:Spy ; rdfs:label "Cafe secret" . }"#;

/// A client of one endpoint.
#[derive(Clone, Copy)]
struct Assistant<'a> {
    beam: &'a Server,
    path: &'a str,
    token: Option<&'a str>,
}

impl Assistant<'_> {
    fn post(self, body: impl ToString) -> RequestBuilder {
        let request = self.beam.post(self.path, "application/json", body.to_string());
        self.token.into_iter().fold(request, RequestBuilder::bearer_auth)
    }

    fn request(self, method: &str, parameters: Value) -> RequestBuilder {
        self.post(json!({ "jsonrpc": "2.0", "id": "a", "method": method, "params": parameters }))
    }

    fn tools(self) -> usize {
        self.request("tools/list", json!({})).expect(200).json()["result"]["tools"]
            .as_array()
            .unwrap()
            .len()
    }

    fn call(self, tool: &str, arguments: Value) -> Value {
        self.request("tools/call", json!({ "name": tool, "arguments": arguments }))
            .expect(200)
            .json()
    }

    /// The text of a result, which has all of these parts.
    #[track_caller]
    fn gets(self, tool: &str, arguments: Value, parts: &[&str]) -> String {
        self.text(tool, arguments, false, parts)
    }

    #[track_caller]
    fn fails(self, tool: &str, arguments: Value, says: &str) -> String {
        self.text(tool, arguments, true, &[says])
    }

    #[track_caller]
    fn text(self, tool: &str, arguments: Value, is_error: bool, parts: &[&str]) -> String {
        let response = self.call(tool, arguments);
        assert_eq!(response["result"]["isError"], is_error, "{response}");
        let text = response["result"]["content"][0]["text"].as_str().unwrap();
        parts
            .iter()
            .for_each(|part| assert!(text.contains(part), "{part:?} is missing in\n{text}"));
        assert!(text.len() <= 32 << 10 && text.starts_with("Version ") != is_error, "{text}");
        text.to_owned()
    }
}

#[test]
fn assistants_explore_and_write_with_their_rights() {
    let home = Home::small();
    let admin = home.token("root --role admin --federate");
    let writer = home.token("editor --role writer --write http://example.org/open");
    let reader = home.token("guest --read http://example.org/open");
    let beam = home.serve("--public --mcp-writes --audit audit.jsonl --audit-text");
    beam.post("/db/default/data", "application/trig", DATA).bearer_auth(&admin).expect(200);
    beam.put("graph=urn:numbers", numbers(3000)).bearer_auth(&admin).expect(201);

    let anonymous = Assistant { beam: &beam, path: "/mcp", token: None };
    let [admin, writer, reader] =
        [&admin, &writer, &reader].map(|own| Assistant { token: Some(own), ..anonymous });
    follows_the_protocol(admin);
    explores(&home, admin);
    keeps_to_limits(admin);
    keeps_to_rights(reader, anonymous);
    writes(&home, admin, writer, reader);

    let file = &home.path("audit.jsonl");
    recorded(
        file,
        &json!({ "user": "guest", "tool": "search", "text": "cafe", "rows": 2, "outcome": "ok" }),
    );
    recorded(
        file,
        &json!({ "user": "guest", "tool": "update", "status": 200, "outcome": "denied" }),
    );
    recorded(
        file,
        &json!({ "user": "editor", "tool": "update", "operation": "update", "outcome": "ok" }),
    );
    recorded(
        file,
        &json!({ "anonymous": true, "tool": "query", "at": "1", "outcome": "unauthenticated" }),
    );

    let plain = home.gateway("--tokens tokens.json");
    let without_flag = Assistant { beam: &plain, ..admin };
    assert_eq!(without_flag.tools(), 4);
    let refusal = without_flag.call("update", json!({ "update": "CLEAR ALL" }));
    assert!(refusal["error"]["message"].as_str().unwrap().contains("--mcp-writes"), "{refusal}");
    names_its_issuer(&home, Assistant { token: None, ..without_flag });
}

fn follows_the_protocol(client: Assistant<'_>) {
    client.beam.get("/mcp").refused(405, "POST");
    client.beam.post("/mcp", "text/plain", "{}").refused(415, "application/json");
    client.post(" ".repeat((1 << 20) + 1)).refused(413, "/sparql");
    Assistant { path: "/mcp?default-graph-uri=urn:beam:config", ..client }
        .post("{}")
        .refused(400, "only timeout");
    assert!(
        client
            .post(json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }))
            .expect(202)
            .body
            .is_empty()
    );
    for (wanted, agreed) in [("2025-06-18", "2025-06-18"), ("1999-01-01", "2025-11-25")] {
        let response =
            client.request("initialize", json!({ "protocolVersion": wanted })).expect(200).json();
        assert_eq!(
            (&response["id"], &response["result"]["protocolVersion"]),
            (&json!("a"), &json!(agreed))
        );
    }

    let stateless = |revision: &str, method: &str| {
        let envelope = json!({
            "io.modelcontextprotocol/protocolVersion": revision,
            "io.modelcontextprotocol/clientCapabilities": {},
        });
        let request = client.request(method, json!({ "_meta": envelope, "name": "schema" }));
        request.header("mcp-protocol-version", revision).header("mcp-method", method)
    };
    let list = stateless("2026-07-28", "tools/list").expect(200).json();
    assert_eq!(
        (&list["result"]["resultType"], &list["result"]["cacheScope"]),
        (&json!("complete"), &json!("private"))
    );
    stateless("2026-07-28", "tools/call").header("mcp-name", "=?base64?c2NoZW1h?=").expect(200);
    for (request, status, code) in [
        (client.post("{"), 400, -32700),
        (client.post("[]"), 400, -32600),
        (client.post(json!({ "id": 1, "method": "ping" })), 400, -32600),
        (client.post(json!({ "jsonrpc": "2.0", "id": null, "method": "ping" })), 400, -32600),
        (client.request("resources/list", json!({})), 200, -32601),
        (stateless("2026-07-28", "resources/list"), 404, -32601),
        (client.request("tools/call", json!({ "name": "drop" })), 200, -32602),
        (
            client.request("tools/call", json!({ "name": "query", "arguments": "ASK {}" })),
            200,
            -32602,
        ),
        (
            client.request("tools/list", json!({})).header("mcp-protocol-version", "2026-07-28"),
            400,
            -32602,
        ),
        (stateless("2026-07-28", "tools/call").header("mcp-name", "query"), 400, -32020),
        (stateless("2099-01-01", "tools/list"), 400, -32022),
    ] {
        let response = request.expect(status).json();
        assert_eq!(response["error"]["code"], code, "{response}");
    }
}

fn explores(home: &Home, client: Assistant<'_>) {
    let tables = [
        "PREFIX ex: <http://example.org/>\n",
        "ex:closed\t3\n",
        "ex:c1 (\"Ort\")\t2\n",
        "<urn:p>\t3000\n",
    ];
    assert!(!client.gets("schema", json!({ "language": "de" }), &tables).contains("GeoSPARQL"));
    succeeds(&home.run("index add spatial --predicate geo:asWKT"));
    succeeds(&home.run("config set spatial-relations true"));
    let spatial = [
        "PREFIX geof: ",
        "spatial index for geo:asWKT\n",
        "compares the geometries",
        "geof:sfWithin, ",
    ];
    client.gets("schema", json!({}), &spatial);
    client.gets(
        "schema",
        json!({ "class": "ex:c1" }),
        &["all 2 instances", "ex:near\t1\tex:q1 (\"Coffee house\")"],
    );

    for change in [None, Some("words"), Some("stemmed"), Some("keyword")] {
        if let Some(analyzer) = change {
            succeeds(
                &home.run(&format!("index add text --predicate rdfs:label --analyzer {analyzer}")),
            );
        }
        let first = "types\nex:q1 (\"Coffee house\")\t\"Café\"@fr\tex:c1 (\"Place\")\n";
        client.gets("search", json!({ "text": "CAFE" }), &[first, "ex:q2\t", "ex:q4\t"]);
        client.gets("search", json!({ "text": "house coff" }), &["ex:q1\t"]);
        client.gets("search", json!({ "text": "の喫茶" }), &["ex:q1 "]);
    }
    client.gets("search", json!({ "text": "tea room" }), &["ex:q3\t\"Tea room\"@en"]);
    client.gets("search", json!({ "text": "cafe", "limit": 1 }), &["truncated at 1 "]);
    client.gets(
        "search",
        json!({ "text": "say \"hi\" }", "property": "ex:note" }),
        &[r#""say \"hi\" }""#],
    );
    client.gets("search", json!({ "text": "\\u0022) } cafe OR *" }), &["No resource matches"]);
    client.gets("search", json!({ "text": "FLOO" }), &["ex:floor\t\"floor\""]);
    client.gets("search", json!({ "text": "q3" }), &["types\nex:q3 (\"Tea room\")\t\"q3\""]);
    client.gets("search", json!({ "text": "example" }), &["No resource matches"]);
    client.fails("search", json!({ "text": "*" }), "letters or digits");

    let sides = [
        "ex:owner\tex:q4 (\"Cafe secret\")\tex:closed\n",
        "\tex:floor\t3\tex:open\n",
        "Referenced by",
        "ex:near\tex:q2 (",
    ];
    let described =
        client.gets("describe", json!({ "resource": "<http://example.org/q1>" }), &sides);
    let blank = described.split_whitespace().find(|word| word.starts_with("_:")).unwrap();
    client.gets("describe", json!({ "resource": blank }), &["ex:floor\t3\t", "ex:at\tex:q1 ("]);
    client.gets(
        "describe",
        json!({ "resource": "urn:p" }),
        &["Used as a property (truncated to 5 of more than 5"],
    );
    client.gets("describe", json!({ "resource": "urn:none" }), &["No fact"]);
    client.fails("describe", json!({ "resource": "urn:a> ?p ?o } #" }), "must be an IRI");

    let bound = json!({ "query": "SELECT ?o { ?node ?p ?o }", "bindings": { "node": blank } });
    client.gets("query", bound, &["\n?o\n3\n\n1 row\n"]);
    let constructed = "PREFIX e: <http://example.org/> CONSTRUCT WHERE { ?s e:near ?o }";
    client.gets("query", json!({ "query": constructed }), &["PREFIX e: <", "e:q2\te:near\te:q1\n"]);
    client.fails("query", json!({ "query": "ASK {\n ex:q1 ?p ?o }" }), "line 2, column 2");
    client.fails(
        "query",
        json!({ "query": "ASK { ex:q1 ?p ?o }" }),
        "\nPREFIX ex: <http://example.org/>",
    );
    client.fails("query", json!({ "query": "ASK {}", "version": "1" }), "no argument `version`");
    client.fails("query", json!({ "query": 7 }), "must be a string");
    client.fails("query", json!({}), "must be given");
}

fn keeps_to_limits(client: Assistant<'_>) {
    let rows = |limit| json!({ "query": format!("SELECT ?o {{ ?s <urn:p> ?o }} LIMIT {limit}") });
    assert!(!client.gets("query", rows(200), &["\n200 rows\n"]).contains("truncated"));
    client.gets("query", rows(201), &["it stops at 200 rows"]);
    let values = Vec::from_iter((0..300).map(|number| number.to_string())).join(", ");
    let hub = format!(
        "INSERT DATA {{ <urn:hub> <urn:many> {values} ; <urn:rare> 1 . <urn:fan> <urn:likes> \
         <urn:hub> }}"
    );
    client.gets("update", json!({ "update": hub }), &["inserted 302"]);
    let sides = ["(truncated to 199 of 301 facts", "<urn:rare>\t1\n", "<urn:likes>\t<urn:fan>\n"];
    client.gets("describe", json!({ "resource": "urn:hub" }), &sides);
    let wide = format!("SELECT ?o ('{}' AS ?wide) {{ ?s <urn:p> ?o }}", "é".repeat(500));
    client.gets("query", json!({ "query": wide }), &["it stops at 32 KiB"]);

    let endless = "SELECT ?c { { BIND (1 AS ?c) } UNION { ?a ?b ?c FILTER EXISTS { ?d ?e ?f \
                   FILTER EXISTS { ?g ?h ?i FILTER (?c + ?f + ?i < 0) } } } }";
    Assistant { path: "/mcp?timeout=0.3", ..client }.fails(
        "query",
        json!({ "query": endless }),
        "time",
    );

    let other = OtherStore::with("<urn:a> <urn:b> 1 .");
    let service = format!("ASK {{ SERVICE SILENT <{}/sparql> {{}} }}", other.url);
    client.fails("query", json!({ "query": service }), "off for MCP");
    client.fails(
        "update",
        json!({ "update": format!("LOAD <{}/data>", other.url) }),
        "off for MCP",
    );
    assert!(other.take_requests().is_empty());
}

fn keeps_to_rights(reader: Assistant<'_>, anonymous: Assistant<'_>) {
    let seen = [
        reader.gets("schema", json!({}), &["<http://example.org/open>"]),
        reader.gets("schema", json!({ "class": "http://example.org/c1" }), &["all 2 instances"]),
        reader.gets("search", json!({ "text": "cafe" }), &["A cafeteria"]),
        reader.gets("describe", json!({ "resource": "http://example.org/q1" }), &["Coffee house"]),
        reader.gets(
            "query",
            json!({ "query": "SELECT * { GRAPH ?g { ?s ?p ?o } }" }),
            &["Coffee house"],
        ),
    ];
    for hidden in ["closed", "owner", "secret", "Spy", "urn:p", "PREFIX ex:"] {
        assert!(!seen.concat().contains(hidden), "{hidden} is in {seen:#?}");
    }

    assert_eq!([reader.tools(), anonymous.tools()], [4, 4]);
    anonymous.gets("search", json!({ "text": "secret" }), &["ex:q4"]);
    anonymous.fails("query", json!({ "query": "ASK {}", "at": "1" }), "present version");
    anonymous.fails("schema", json!({ "at": "1" }), "present version");
    anonymous.fails(
        "query",
        json!({ "query": "ASK { GRAPH <urn:beam:config> { ?s ?p ?o } }" }),
        "may not read",
    );
    anonymous.gets("describe", json!({ "resource": "urn:beam:config" }), &["No fact"]);
    let bound = json!({
        "query": "SELECT * { GRAPH ?g { ?s ?p ?o } }",
        "bindings": { "g": "<urn:beam:config>" },
    });
    anonymous.fails("query", bound, "may not read");
    Assistant { token: Some("wrong"), ..reader }.request("ping", json!({})).refused(401, "unknown");
}

fn writes(home: &Home, admin: Assistant<'_>, writer: Assistant<'_>, reader: Assistant<'_>) {
    let insert =
        |graph: &str| format!("INSERT DATA {{ GRAPH <{graph}> {{ <urn:new> <urn:is> 1, 2 }} }}");
    let own = insert("http://example.org/open");
    let ask = || json!({ "query": "ASK { GRAPH ?g { <urn:new> ?p ?o } }" });
    assert_eq!(writer.tools(), 5);
    assert_eq!(reader.call("update", json!({ "update": own }))["error"]["code"], -32602);
    writer.fails("query", json!({ "query": own }), "this is an update");
    writer.fails("update", json!({ "update": insert("urn:other") }), "urn:other");
    writer.fails("update", json!({ "update": insert("urn:beam:config") }), "urn:beam:config");
    writer.fails("update", json!({ "update": "INSERT DATA { 1 }" }), "line 1, column");
    admin.gets("query", ask(), &["false"]);

    let delete = "DELETE WHERE { <http://example.org/q2> a ?class }";
    admin.fails("update", json!({ "update": delete }), "delete-from-all-graphs");
    admin.gets(
        "update",
        json!({ "update": delete, "delete-from-all-graphs": true }),
        &["inserted 0, deleted 1"],
    );

    succeeds(&home.run("database create shop"));
    let in_shop = Assistant { path: "/db/shop/mcp", ..admin };
    Assistant { path: "/db/shop/mcp", ..reader }.request("ping", json!({})).refused(404, "shop");
    Assistant { path: "/db/none/mcp", ..admin }.request("ping", json!({})).refused(404, "none");
    for client in [writer, in_shop] {
        let done = client.gets("update", json!({ "update": own }), &["inserted 2, deleted 0"]);
        assert!(
            !client
                .gets("update", json!({ "update": own }), &["Nothing changed"])
                .contains("revert")
        );
        client.gets("query", ask(), &["true"]);

        let revert = format!("{} --yes", done.split_once("beam ").unwrap().1);
        assert!(
            !home.run(&revert).status.success(),
            "the second update has stated the facts again"
        );
        succeeds(&home.run(&format!("{revert} --force")));
        client.gets("query", ask(), &["false"]);
        let version = done.split_whitespace().nth(1).unwrap();
        client.gets(
            "describe",
            json!({ "resource": "urn:new", "at": version }),
            &[version, "<urn:is>\t2"],
        );
    }
}

fn names_its_issuer(home: &Home, stranger: Assistant<'_>) {
    let metadata = "/.well-known/oauth-protected-resource";
    stranger.beam.get(metadata).refused(404, "no identity provider");
    assert!(
        !stranger.post("{}").expect(401).header("www-authenticate").contains("resource_metadata")
    );

    let provider = OtherStore::with("");
    home.token(&format!("staff --issuer {} --audience beam --all-accounts", provider.url));
    becomes(200, || stranger.beam.get(metadata).reply().status);
    let url = &stranger.beam.url;
    for path in ["/mcp", "/db/none/mcp"] {
        let refused = Assistant { path, ..stranger }.post("{}").refused(401, "token");
        let expected = format!(r#"Bearer realm="beam", resource_metadata="{url}{metadata}{path}""#);
        assert_eq!(refused.header("www-authenticate"), expected);

        let document = stranger.beam.get(&format!("{metadata}{path}")).expect(200).json();
        assert_eq!(document["resource"], format!("{url}{path}"));
        assert_eq!(document["authorization_servers"], json!([provider.url]));
    }
}
