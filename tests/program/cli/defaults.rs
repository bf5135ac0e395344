//! Without options, `beam serve` and its commands lose nothing, and let nobody else in.

use crate::inputs::zip;
use crate::processes::{Home, Server, fails, succeeds, text};
use beam_client::SHAPES_GRAPH;
use serde_json::{Value, json};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};

const TRIX: &str = "<TriX xmlns='http://www.w3.org/2004/03/trix/trix-1/'><graph/></TriX>";
const RDF_JSON: &str = r#"{"urn:rj": {"urn:p": [{"type": "literal", "value": "rj"}]}}"#;
const WITH_EMAIL: &str =
    r#"{"@context": {"name": "urn:name"}, "@id": "urn:ann", "name": "Ann", "email": "a@x.org"}"#;

struct Served {
    server: Server,
    home: Home,
}

impl Served {
    fn start(arguments: &str) -> Served {
        Served::in_home(Home::empty(), arguments)
    }

    fn in_home(home: Home, arguments: &str) -> Served {
        Served { server: home.serve(arguments), home }
    }

    fn run(&self, line: &str) -> Output {
        let line = line.replace("URL", &self.server.url);
        self.home.shell(&format!("beam {line}")).output().unwrap()
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&succeeds(&self.run(&format!("{line} --json")))).unwrap()
    }

    fn update(&self, update: &str) -> Output {
        self.home.run(&["update", &format!("PREFIX : <urn:> {update}")])
    }

    /// The cells of a query with one column.
    fn column(&self, query: &str) -> String {
        self.home.rows(&format!("PREFIX : <urn:> {query}"))
    }

    fn objects(&self) -> String {
        self.column("SELECT ?o { ?s :p ?o } ORDER BY STR(?o)")
    }

    fn sum(&self) -> String {
        self.column("SELECT (SUM(?n) AS ?sum) { ?s :amount ?n }")
    }

    /// The whole response. `head` is a method, a path, and any lines of headers.
    fn http(&self, head: &str, body: impl AsRef<[u8]>) -> String {
        let (request, headers) = head.split_once('\n').unwrap_or((head, "Accept: */*"));
        let head = format!(
            "{request} HTTP/1.0\nHost: {}\n{headers}\nContent-Length: {}\n\n",
            self.server.address(),
            body.as_ref().len()
        );
        let mut socket = TcpStream::connect(self.server.address()).unwrap();
        socket.write_all(&[head.replace('\n', "\r\n").as_bytes(), body.as_ref()].concat()).unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).unwrap();
        response
    }
}

#[track_caller]
fn answers(response: &str, status: u16, says: &str) {
    assert!(
        response[9..].starts_with(&status.to_string()) && response.contains(says),
        "{response}"
    );
}

#[test]
fn a_binding_without_its_dollar_is_refused() {
    let served = Served::start("");
    let ask = |more| served.http(&format!("GET /sparql?query=ASK%7B?s%20?p%20?o%7D&{more}"), "");
    answers(&ask("s=%3Curn:ann%3E"), 400, "write $s");
    answers(&ask("o=%22Ann%22"), 400, "write $o");
    answers(&ask("client=yasgui"), 200, "false");
}

#[test]
fn the_value_of_a_flag_is_not_ignored() {
    let served = Served::start("");
    succeeds(&served.update("INSERT DATA { :a :p 'kept' }"));
    for request in [
        "PUT /db/default/data?dataset=shop",
        "PUT /db/default/data?context=http://example.org/g?id=1",
        "PUT /store?default=urn:g",
        "POST /store?dataset=shop",
    ] {
        let head = format!("{request}\nContent-Type: text/turtle");
        answers(&served.http(&head, "<urn:a> <urn:p> 'new' ."), 400, "`graph`");
    }
    for path in ["/store", "/db/default/data", "/repositories/default/rdf-graphs/service"] {
        answers(&served.http(&format!("DELETE {path}?default=false"), ""), 400, "takes no value");
    }
    answers(&served.http("GET /api/history?writer=bob", ""), 400, "is unknown");
    assert_eq!(served.objects(), "kept");
}

#[test]
fn shapes_alone_replace_no_data() {
    let served = Served::start("");
    let shapes =
        format!("GRAPH <{SHAPES_GRAPH}> {{ [] sh:targetSubjectsOf :p ; sh:nodeKind sh:IRI }}");
    succeeds(&served.update(&format!("INSERT DATA {{ :a :p 1 {shapes} }}")));
    succeeds(&served.run("export all.nq"));
    succeeds(&served.run("database copy default other"));
    succeeds(&served.update("DROP ALL"));

    fails(&served.run("export all.nq"), 1, &["--allow-empty"]);
    fails(&served.run("database copy --replace --yes default other"), 1, &["--allow-empty"]);
    for _ in 0..2 {
        succeeds(&served.run(&format!("export --graph '<{SHAPES_GRAPH}>' shapes.nq")));
    }
}

#[test]
fn a_directory_may_have_xml_that_is_no_rdf() {
    let served = Served::start("");
    let rdf = "http://www.w3.org/1999/02/22-rdf-syntax-ns#";
    served.home.write(
        "d/a.xml",
        format!("<r:RDF xmlns:r='{rdf}' xmlns:u='urn:'><r:Description u:p='a'/></r:RDF>"),
    );
    served.home.write(
        "d/catalog-v001.xml",
        "<?xml version='1.0'?><catalog prefer='public'><uri/></catalog>",
    );
    succeeds(&served.run("load d"));
    assert_eq!(served.objects(), "a");
}

#[test]
fn a_gateway_without_tokens_serves_no_proxy() {
    let served = Served::start("--all-users");
    answers(&served.http("GET /sparql?query=ASK%7B%7D", ""), 200, "true");
    for header in ["X-Forwarded-For: 192.0.2.1", "Forwarded: for=192.0.2.1", "Via: 1.1 proxy"] {
        let response = served.http(&format!("GET /sparql?query=ASK%7B%7D\n{header}"), "");
        answers(&response, 403, "--behind-proxy");
        answers(&served.http(&format!("GET /health\n{header}"), ""), 200, "ok");
    }
}

#[test]
fn a_gateway_without_tokens_serves_only_its_user() {
    if !rustix::process::geteuid().is_root() {
        return eprintln!("SKIPPED a_gateway_without_tokens_serves_only_its_user: it needs root");
    }
    let as_nobody = |served: &Served, path: &str| {
        let script = format!(
            "exec 3<>/dev/tcp/{}; printf 'GET %s HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n' $0 >&3; \
             cat <&3",
            served.server.address().replace(':', "/")
        );
        let mut command = Command::new("bash");
        succeeds(&command.args(["-c", &script, path]).current_dir("/").uid(65534).output().unwrap())
    };
    let mut served = Served::start("");
    answers(&as_nobody(&served, "/sparql?query=ASK%7B%7D"), 403, "--all-users");
    answers(&as_nobody(&served, "/health"), 200, "ok");

    served.server.process.stop().unwrap();
    let served = Served::in_home(served.home, "--all-users");
    answers(&as_nobody(&served, "/sparql?query=ASK%7B%7D"), 200, "true");
}

/// Each command fails before it looks a name up.
#[test]
fn no_token_leaves_the_machine_in_clear() {
    let home = Home::empty();
    for arguments in [
        &["query", "ASK {}", "--url", "http://beam.invalid", "--token", "secret"][..],
        &["patch", "http://beam.invalid/changes", "--source-token", "secret"],
        &["patch", "http://ann:secret@beam.invalid/changes"],
    ] {
        let refused = home.run(arguments);
        fails(&refused, 2, &["http://beam.invalid without encryption", "--allow-unencrypted"]);
        assert!(!text(&refused).contains("secret"));
    }
}

#[test]
fn a_command_of_the_nodes_does_not_ignore_the_database_of_the_url() {
    let served = Served::start("");
    let run = |arguments: &[&str]| {
        let url = format!("http://{}/db/shop", served.server.address());
        served.home.command(arguments).env("BEAM_URL", url).output().unwrap()
    };
    for arguments in [&["export"][..], &["revert", "1", "--plan"], &["config", "list"]] {
        fails(&run(arguments), 2, &["`shop`", "--database"]);
    }
    succeeds(&run(&["export", "--database", "default"]));
    succeeds(&run(&["status"]));
}

#[test]
fn a_delete_under_the_union_leaves_nothing_visible() {
    let served = Served::start("");
    succeeds(&served.update("INSERT DATA { GRAPH :g { :tea :p 3 ; :q 3 } :tea :p 2 }"));
    for update in [
        "DELETE { ?s :p ?o } INSERT { ?s :p 4 } WHERE { ?s :p ?o }",
        "DELETE WHERE { :tea ?p ?o }",
        "DELETE WHERE { ?s ?p ?o }",
        "DELETE DATA { :tea :p 2, 3 }",
        "DELETE { ?s :p ?o } WHERE { ?s :q ?o }",
        "DELETE { ?s :p ?o } WHERE { GRAPH ?g { ?s :p ?o } }",
        "DELETE WHERE { ?s :p ?o ; :q ?o }",
    ] {
        fails(&served.update(update), 1, &["the graph <urn:g>", "delete-from-all-graphs"]);
    }
    assert_eq!(served.objects(), "2 3");

    for (update, objects) in [
        ("DELETE { ?s :p 2 } WHERE { ?s :q ?o }", "3"),
        ("DELETE WHERE { GRAPH <urn:x-arq:DefaultGraph> { ?s :p ?o } }", "3"),
        ("INSERT DATA { :cake :p 5 }", "3 5"),
        ("DELETE { :cake :p ?o } INSERT { GRAPH :g { :cake :p ?o } } WHERE { :cake :p ?o }", "3 5"),
        ("DELETE WHERE { ?s :p ?o } ; DELETE WHERE { GRAPH ?g { ?s :p ?o } }", ""),
    ] {
        succeeds(&served.update(update));
        assert_eq!(served.objects(), objects, "{update}");
    }
}

#[test]
fn a_tag_joins_with_values_in_any_case() {
    let served = Served::start("");
    succeeds(&served.update("INSERT DATA { :a :p 'colour'@en-GB, 'Farbe'@de }"));
    succeeds(&served.update(
        "DELETE { ?s :p ?o } WHERE { ?s :p ?o BIND(LANG(?o) AS ?t) MINUS { VALUES ?t { 'en-GB' } } }",
    ));
    assert_eq!(served.objects(), "colour");

    succeeds(&served.update("INSERT DATA { :a :p 'Farbe'@de . :b :keep 'en-GB' }"));
    succeeds(&served.update(
        "DELETE { ?s :p ?o } WHERE { ?s :p ?o BIND(LANG(?o) AS ?t) FILTER NOT EXISTS { :b :keep ?t } }",
    ));
    assert_eq!(served.objects(), "colour");
    let either =
        "SELECT ?t { { ?s :p ?o BIND(LANG(?o) AS ?t) } UNION { :b :keep ?t } } ORDER BY ?t";
    assert_eq!(served.column(either), "en-GB en-gb");
    let others = "SELECT ?o { ?s :p ?o BIND(LANG(?o) AS ?t) MINUS { :b :keep ?t } }";
    assert_eq!(served.column(others), "");
    let stored = "SELECT ?t { :b :keep ?t OPTIONAL { ?s :p ?o BIND(LANG(?o) AS ?t) } }";
    assert_eq!(served.column(stored), "en-GB");

    for test in [
        "CONTAINS('en-GB,fr-FR', LANG(?o)) && STRSTARTS('en-GB-oed', LANG(?o))",
        "COALESCE(LANG(?o), '') = 'en-GB'",
        "IF(isLiteral(?o), LANG(?o), 'none') IN ('en-GB')",
        "STRSTARTS(LANG(?o), 'en-GB') && STRENDS(LANG(?o), '-GB') && CONTAINS(LANG(?o), 'G')",
        "REGEX(LANG(?o), '^en-GB$') && REGEX(LANG(?o), '^en - GB$', 'x')",
    ] {
        let query = format!("SELECT ?o {{ ?s :p ?o FILTER({test}) }}");
        assert_eq!(served.column(&query), "colour", "{test}");
    }
}

#[test]
fn no_restriction_of_an_update_is_lost() {
    let served = Served::start("");
    succeeds(&served.update("INSERT DATA { :a :p 'kept' }"));
    let form = "\ncontent-type: application/x-www-form-urlencoded";
    let rdf4j = "/repositories/default/statements";
    for (path, body, says) in [
        ("/sparql", "update=DELETE WHERE {?s ?p ?o}&using-named-graph-uri=", "is empty"),
        (rdf4j, "update=DELETE WHERE {?s ?p ?o}&remove-graph-uri=", "is empty"),
        ("/sparql", "update=DROP ALL&using-graph-uri=urn:g", "CLEAR GRAPH"),
        (rdf4j, "update=CLEAR ALL&remove-graph-uri=urn:g", "CLEAR GRAPH"),
        ("/sparql", "update=COPY <urn:x-arq:UnionGraph> TO DEFAULT", "SILENT"),
        ("/sparql", "query=ASK {}&default-graph-uri[]=urn:g", "write default-graph-uri"),
    ] {
        answers(&served.http(&format!("POST {path}{form}"), body), 400, says);
    }
    for path in ["/db/default/data", rdf4j] {
        let head = format!("PUT {path}\ncontent-type: application/n-quads");
        answers(&served.http(&head, ""), 400, "has no facts");
    }
    assert_eq!(served.objects(), "kept");
}

#[test]
fn no_part_of_an_input_is_missing_in_silence() {
    let served = Served::start("");
    let fact = "<urn:a> <urn:p> <urn:o> .\n";
    served.home.write("one.nt", fact);
    served.home.write("some.zip", zip(&[("a.nt", fact), ("failed.nt", "")]));
    served.home.write("none/notes.txt", "The job has failed.");
    fails(&served.run("load --replace some.zip"), 1, &["failed.nt has no facts"]);
    fails(&served.run("load --replace one.nt none"), 1, &["no RDF file in none"]);

    let mut tar = vec![0; 1024];
    tar[257..263].copy_from_slice(b"ustar\0");
    let commented = "# a licence\n".repeat(6000) + fact;
    let damaged = format!("oops\n{fact}");
    for content in [&tar[..], commented.as_bytes(), damaged.as_bytes()] {
        served.home.write("d/a.nt", fact);
        served.home.write("d/part-1", content);
        fails(&served.run("load --replace d"), 1, &["part-1"]);
    }
}

#[test]
fn a_setting_without_effect_is_refused() {
    let served = Served::start("");
    let set = |fact: &str| {
        served.update(&format!("INSERT DATA {{ GRAPH <urn:beam:config> {{ {fact} }} }}"))
    };
    for (setting, advice) in [
        ("<urn:beam:quota> '1KiB'", "a number of bytes"),
        ("<urn:beam:inference> 'RDFS'", "\"rdfs\""),
        ("<urn:beam:qouta> 5", "is no setting"),
        ("<urn:beam:spatial-relations> 'true'", "without quotes"),
        ("<urn:beam:text-index:words> 'urn:p'", "an IRI"),
        ("<urn:beam:prefix:ex> 'urn:'", "an IRI"),
    ] {
        fails(&set(&format!("<urn:beam:config> {setting}")), 1, &[advice]);
    }
    fails(&set(":a <urn:beam:quota> 5"), 1, &["unless its subject is"]);
    served.home.write("quota.ttl", "<urn:beam:config> <urn:beam:quota> 1000000000 .");
    fails(&served.run("load quota.ttl"), 1, &["write it into GRAPH"]);
    succeeds(&served.run("load quota.ttl --graph urn:beam:config"));
}

#[test]
fn a_load_gives_no_standard_prefix_another_meaning() {
    let served = Served::start("");
    served.home.write("a.ttl", "@prefix rdfs: <https://w3.test/> . @prefix schema: <https://schema.org/> . rdfs:a rdfs:b 1 .");
    succeeds(&served.run("load a.ttl"));
    let settings = served.json("config list")["settings"].clone();
    assert_eq!(settings["prefix.rdfs"], Value::Null);
    assert_eq!(settings["prefix.schema"], "https://schema.org/");
}

#[test]
fn a_load_leaves_out_no_rdf() {
    let served = Served::start("");
    served.home.write("d/part-00000", "<urn:a> <urn:p> \"part\" .\n");
    served.home.write("d/e.nt.1", "<urn:a> <urn:p> \"rotated\" .\n");
    served.home.write("d/k.rj", RDF_JSON);
    served.home.write("d/all.zip", zip(&[("k.rj", &RDF_JSON.replace("\"rj\"", "\"zipped\""))]));
    served.home.write("d/notes.txt", "Some notes.\n");
    served.home.write("d/all.rq", "PREFIX : <urn:>\nASK {}");
    succeeds(&served.run("load d"));
    assert_eq!(served.objects(), "part rj rotated zipped");

    for (name, content, why) in [
        ("graphs", TRIX, "TriX"),
        ("dump.hdt", "$HDT", "HDT"),
        ("talis.json", RDF_JSON, "RDF/JSON"),
        ("a.nt.bak", "<urn:a> <urn:p> \"old\" .\n", "an old copy"),
    ] {
        served.home.write(&format!("d/{name}"), content);
        fails(&served.run("load --replace d"), 1, &[name, why]);
        fs::remove_file(served.home.path("d").join(name)).unwrap();
    }
    served.home.write("d/failed.nt", "");
    fails(&served.run("load --replace d"), 1, &["failed.nt has no facts", "--allow-empty"]);

    let archive = zip(&[("a.nt", "<urn:a> <urn:p> \"new\" .\n"), ("b.xml", TRIX)]);
    let response = served.http("POST /store?dataset\nContent-Type: application/zip", archive);
    answers(&response, 400, "TriX");
    assert_eq!(served.objects(), "part rj rotated zipped");
}

#[test]
fn each_route_names_the_keys_that_it_has_dropped() {
    let served = Served::start("");
    served.home.write("ann.jsonld", WITH_EMAIL);
    for line in ["load ann.jsonld", "load ann.jsonld --url URL"] {
        assert_eq!(served.json(line)["ignored_keys"], json!(["email"]));
    }
    for path in ["/store?default", "/db/default/data", "/repositories/default/statements"] {
        let head = format!("POST {path}\nContent-Type: application/ld+json");
        answers(&served.http(&head, WITH_EMAIL), 200, "email");
    }
}

#[test]
fn a_repeated_load_doubles_no_blank_node() {
    let served = Served::start("");
    let order = "<urn:o> <urn:line> [ <urn:amount> 5 ], _:b . _:b <urn:amount> 2 .";
    served.home.write("b.ttl", order);
    for line in ["load b.ttl", "load b.ttl --url URL", "load - < b.ttl", "load - --url URL < b.ttl"]
    {
        succeeds(&served.run(line));
        assert_eq!(served.sum(), "7", "{line}");
    }
    let post = |path: &str| served.http(&format!("POST {path}\nContent-Type: text/turtle"), order);
    answers(&post("/store?dataset&blank-nodes=content"), 204, "");
    assert_eq!(served.sum(), "7");

    answers(&post("/store?dataset"), 204, "");
    succeeds(&served.run("load b.ttl --blank-nodes new --url URL"));
    succeeds(&served.run("load b.ttl --blank-nodes new"));
    assert_eq!(served.sum(), "28");

    succeeds(&served.update("DROP ALL"));
    let file = format!(
        "--x\r\nContent-Disposition: form-data; name=\"f\"; filename=\"b.ttl\"\r\n\r\n{order}\r\n"
    );
    for _ in 0..2 {
        let head = "POST /store?dataset&blank-nodes=content\nContent-Type: multipart/form-data; boundary=x";
        answers(&served.http(head, format!("{file}{file}--x--\r\n")), 204, "");
        assert_eq!(served.sum(), "14", "equal files of one load share no node");
    }
}

#[test]
fn a_corrected_file_is_loaded_once() {
    let served = Served::start("");
    let write = |lines: &[(usize, &str)]| {
        let mut all = Vec::from_iter((0..60).map(|n| format!("_:b{n} <urn:amount> 1 .")));
        lines.iter().for_each(|(number, line)| all[*number] = (*line).to_owned());
        served.home.write("b.ttl", all.join("\n"));
    };
    write(&[(50, "_:b50 <urn:amount> one .")]);
    fails(&served.run("load b.ttl --batch 10"), 1, &["b.ttl:51"]);
    assert_eq!(served.sum(), "50");
    write(&[(0, "_:b0 <urn:amount> 2 .")]);
    for _ in 0..2 {
        succeeds(&served.run("load b.ttl --batch 10"));
        assert_eq!(served.sum(), "61");
    }

    write(&[(50, "_:b50 <urn:amount> one .")]);
    fails(&served.run("load --batch 10 --format ttl - < b.ttl"), 1, &["undoing load-"]);
    assert_eq!(served.sum(), "61");

    served.home.write("n.nt", "<urn:a> <urn:p> \"old\" .\n<urn:a> <urn:p> \"b\" .\ninvalid\n");
    fails(&served.run("load n.nt --batch 1"), 1, &["n.nt:3"]);
    served.home.write("n.nt", "<urn:a> <urn:p> \"new\" .\n<urn:a> <urn:p> \"b\" .\n");
    fails(
        &served.run("load n.nt --batch 1"),
        1,
        &["has changed", "beam revert load-", "--restart"],
    );
    assert_eq!(served.objects(), "b old");
}

#[test]
fn another_command_does_not_load_a_corrected_file_beside_its_old_part() {
    let served = Served::start("");
    let lines = String::from_iter((0..50).map(|n| format!("_:b{n} <urn:amount> 1 .\n")));
    served.home.write("b.ttl", format!("{lines}_:c <urn:amount> one ."));
    served.home.write("a.ttl", "<urn:a> <urn:p> 1 .");
    let failed = text(&served.run("load b.ttl --batch 10"));
    let load = failed.split_whitespace().find(|word| word.starts_with("load-")).unwrap();
    served.home.write("b.ttl", format!("{lines}_:c <urn:amount> 1 ."));

    let others = ["load b.ttl --url URL", "load a.ttl b.ttl"];
    for line in others {
        fails(&served.run(line), 1, &["b.ttl has changed", &format!("beam revert {load}")]);
    }
    assert_eq!(served.sum(), "50");
    succeeds(&served.run(&format!("revert {load} --yes")));
    for line in others {
        succeeds(&served.run(line));
        assert_eq!(served.sum(), "51", "{line}");
    }
}

#[test]
fn the_revert_of_a_load_keeps_the_facts_of_a_later_one() {
    let served = Served::start("");
    served.home.write("1.nt", "<urn:a> <urn:p> \"both\" .\n<urn:b> <urn:p> \"first\" .\n");
    served.home.write("2.nt", "<urn:a> <urn:p> \"both\" .\n");
    let first = served.json("load 1.nt")["load"].as_str().unwrap().to_owned();
    succeeds(&served.run("load 2.nt"));

    fails(&served.run(&format!("revert {first} --yes")), 1, &["<urn:p>  both", "--skip"]);
    answers(&served.http(&format!("POST /api/revert?load={first}"), ""), 409, "conflicts=skip");
    succeeds(&served.run(&format!("revert {first} --yes --skip")));
    assert_eq!(served.objects(), "both");
}

#[test]
fn an_export_restores_the_shapes() {
    let served = Served::start("");
    let shape = "[] sh:targetSubjectsOf :p ; sh:property [ sh:path :p ; sh:maxCount 1 ]";
    succeeds(
        &served.update(&format!("INSERT DATA {{ :a :p 1 GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}")),
    );
    succeeds(&served.run("export all.nq"));

    succeeds(&served.run("database create restored"));
    succeeds(&served.run("load all.nq --database restored"));
    let invalid = "update 'INSERT DATA { <urn:a> <urn:p> 2 }' --database restored";
    fails(&served.run(invalid), 1, &["conform"]);

    succeeds(&served.run("database create empty"));
    let copy = "database copy empty restored --replace --yes";
    fails(&served.run(copy), 1, &["--allow-empty"]);
    succeeds(&served.run(&format!("{copy} --allow-empty")));
}

#[test]
fn a_feed_continues_only_with_its_graphs() {
    let served = Served::start("");
    succeeds(&served.update("INSERT DATA { GRAPH :a { :s :p 1 } GRAPH :b { :s :p 2 } }"));
    let place_of = |response: &str| {
        let (_, rest) = response.split_once("beam-place: ").unwrap();
        rest.lines().next().unwrap().to_owned()
    };
    let place = place_of(&served.http("GET /changes?after=start&graph=urn:a", ""));
    let page =
        |place: &str, graphs: &str| served.http(&format!("GET /changes?after={place}{graphs}"), "");
    for graphs in ["&graph=urn:a&graph=urn:b", "&graph=urn:b", ""] {
        answers(&page(&place, graphs), 409, "after=start");
    }
    assert_eq!(place_of(&page(&place, "&graph=urn:a")), place);
    succeeds(&served.run(&format!("changes --after {place} --graph urn:a")));
    fails(&served.run(&format!("changes --after {place}")), 1, &["other graphs", "--after start"]);

    // A gateway of 0.3.0 can continue a feed that one of that release has begun.
    let (released, _) = place.rsplit_once('_').unwrap();
    assert_eq!(place_of(&page(released, "&graph=urn:a")), released);
}

#[test]
fn the_history_of_one_graph_names_no_file_of_another() {
    let served = Served::start("");
    served.home.write("open.nq", "<urn:s> <urn:p> \"1\" <urn:open> .\n");
    served.home.write("secret.nq", "<urn:s> <urn:p> \"2\" <urn:secret> .\n");
    served.home.write("own.nq", "<urn:s> <urn:p> \"3\" <urn:open> .\n");
    for line in ["load open.nq secret.nq", "load secret.nq open.nq --url URL", "load own.nq"] {
        succeeds(&served.update("DROP ALL"));
        succeeds(&served.run(line));
    }
    let response = served.http("GET /api/history?graph=urn:open", "");
    answers(&response, 200, "own.nq");
    assert!(!response.contains("secret"), "{response}");
}

#[test]
fn a_served_file_counts_as_loaded_only_with_its_own_content_and_graph() {
    let home = Home::empty();
    home.write("a.ttl", "<urn:a> <urn:p> 1 .");
    home.write("b.ttl", "<urn:b> <urn:p> 22 .");
    home.serve("a.ttl b.ttl").process.stop().unwrap();

    fails(&home.run("serve a.ttl --graph urn:g"), 1, &["another --graph"]);
    fs::copy(home.path("b.ttl"), home.path("a.ttl")).unwrap();
    fails(&home.run("serve a.ttl"), 1, &["a.ttl has changed"]);
}

#[test]
fn no_certificate_keeps_rights_that_its_name_has_lost() {
    let served = Served::start("");
    succeeds(&served.run("cert client eve --role admin"));
    fails(&served.run("cert client eve --role reader"), 1, &["beam cert revoke eve"]);
    succeeds(&served.run("cert revoke eve"));
    succeeds(&served.run("cert client eve --role reader"));
}

#[test]
fn a_restart_publishes_no_more_and_serves_nothing_old() {
    let home = Home::empty();
    succeeds(&home.run("token create ann --tokens own.json"));
    let file = home.path("a.ttl");
    fs::write(&file, "<urn:a> <urn:p> 1 .").unwrap();
    home.serve("a.ttl --tokens own.json").process.stop().unwrap();
    fails(&home.run("serve --public"), 1, &["own.json"]);

    let modified = file.metadata().unwrap().modified().unwrap();
    fs::write(&file, "<urn:a> <urn:p> 2 .").unwrap();
    fs::File::open(&file).unwrap().set_modified(modified).unwrap();
    fails(&home.run("serve a.ttl --tokens own.json"), 1, &["a.ttl has changed"]);
}
