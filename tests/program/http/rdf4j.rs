//! The RDF4J protocol: what its clients in `external.rs` do not show.

use crate::inputs::numbers;
use crate::processes::{Expect, Home, Server, becomes};
use beam_rdf::write::BinaryRdf;
use beam_wire::Term;
use reqwest::Method;
use reqwest::blocking::RequestBuilder;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const REPOSITORY: &str = "/repositories/default";
const STATEMENTS: &str = "/repositories/default/statements";
const SHAPES: &str = "<http://rdf4j.org/schema/rdf4j#SHACLShapeGraph>";
const WILDCARD: &str = "http://www.openrdf.org/schema/sesame#wildcard";

pub fn with(path: &str, parameters: &[(&str, &str)]) -> String {
    format!(
        "{path}?{}",
        url::form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish()
    )
}

/// A caller, whose requests go to two gateways in turn.
struct User<'a> {
    gateways: [&'a Server; 2],
    token: String,
    is_second: AtomicBool,
}

impl<'a> User<'a> {
    fn new(gateways: [&'a Server; 2], token: String) -> User<'a> {
        User { gateways, token, is_second: AtomicBool::new(false) }
    }

    fn request(&self, method: Method, path: &str, parameters: &[(&str, &str)]) -> RequestBuilder {
        let gateway = self.gateways[usize::from(self.is_second.fetch_not(Relaxed))];
        gateway.request(method, &with(path, parameters)).bearer_auth(&self.token)
    }

    fn send(
        &self,
        method: Method,
        path: &str,
        parameters: &[(&str, &str)],
        trig: &str,
    ) -> RequestBuilder {
        self.request(method, path, parameters)
            .header("content-type", "application/trig")
            .body(trig.to_owned())
    }

    /// The sorted N-Quads of some statements.
    fn facts(&self, parameters: &[(&str, &str)]) -> String {
        let text = self.request(Method::GET, STATEMENTS, parameters).expect(200).text();
        Vec::from_iter(BTreeSet::from_iter(text.lines())).join(" ").replace("urn:", "")
    }

    fn size(&self) -> String {
        self.request(Method::GET, &format!("{REPOSITORY}/size"), &[]).expect(200).text()
    }

    fn try_begin(&self) -> RequestBuilder {
        self.request(Method::POST, &format!("{REPOSITORY}/transactions"), &[])
    }

    /// The path of a new transaction.
    fn begin(&self) -> String {
        path_of(self.try_begin().expect(201).header("location"))
    }

    fn step(&self, transaction: &str, action: &str) -> RequestBuilder {
        self.request(Method::PUT, transaction, &[("action", action)])
    }

    fn add(&self, transaction: &str, trig: &str) -> RequestBuilder {
        self.send(Method::PUT, transaction, &[("action", "ADD")], trig)
    }

    fn query(&self, transaction: &str, text: &str) -> RequestBuilder {
        self.request(Method::PUT, transaction, &[("action", "QUERY"), ("query", text)])
    }

    fn update(&self, transaction: &str, text: &str) -> RequestBuilder {
        self.request(Method::PUT, transaction, &[("action", "UPDATE"), ("update", text)])
    }
}

fn path_of(url: &str) -> String {
    url::Url::parse(url).unwrap().path().to_owned()
}

#[track_caller]
fn fails(request: RequestBuilder, status: u16, says: &str) {
    let text = request.expect(status).text();
    assert!(text.contains(says), "{says:?} is missing: {text}");
}

#[test]
fn statements_and_transactions_have_the_rights_and_the_checks_of_every_write() {
    let home = Home::small();
    let _cluster = home.dev();
    let tokens = [
        "root --role admin --all-databases",
        "ann --role writer",
        "bob --role writer --read urn:g",
        "eve",
    ];
    let tokens = tokens.map(|arguments| home.token(arguments));
    let first = home.gateway("--tokens tokens.json --audit audit.jsonl");
    let second = home.gateway("--tokens tokens.json --public");
    let [root, ann, bob, eve] = tokens.map(|token| User::new([&first, &second], token));

    statements_are_selected_by_pattern_and_context(&ann);
    rights_hold(&ann, &bob, &eve, &second);
    let secret = transactions_are_serializable(&ann, &bob);
    a_failed_write_ends_its_transaction(&ann, &bob, &first);
    shapes_and_databases_need_an_admin(&root, &ann);

    fails(
        root.send(Method::POST, &format!("{REPOSITORY}/config"), &[], ""),
        400,
        "the body is empty",
    );

    let open = [(); 64].map(|()| eve.begin());
    fails(eve.try_begin(), 429, "64");
    ann.request(Method::DELETE, &ann.begin(), &[]).expect(204);
    eve.request(Method::DELETE, &open[0], &[]).expect(204);
    eve.begin();
    let version = || {
        ann.request(Method::GET, REPOSITORY, &[("query", "ASK {}"), ("at", "latest")])
            .expect(200)
            .header("beam-version")
            .to_owned()
    };
    let before = version();
    eve.step(&open[1], "COMMIT").expect(200);
    eve.step(&open[1], "COMMIT").expect(404);
    assert_eq!(version(), before, "a reader has appended to the log");

    let audit = || home.read("audit.jsonl");
    becomes(true, || {
        audit().contains(r#""action":"COMMIT""#) && audit().contains(r#""user":"eve""#)
    });
    assert!(!audit().contains(&secret) && !first.process.output().contains(&secret));
}

fn statements_are_selected_by_pattern_and_context(ann: &User<'_>) {
    let data = "<urn:a> <urn:p> <urn:b> . <urn:g> { <urn:a> <urn:p> <urn:b>, <c> } _:h { <urn:d> \
                <urn:p> <urn:b> }";
    let parameters = [("baseURI", "<urn:/>"), ("preserveNodeId", "true")];
    let post = |data| {
        ann.send(Method::POST, STATEMENTS, &parameters, data).header("idempotency-key", "first")
    };
    let version = post(data).expect(204).header("beam-session").to_owned();
    let repeat = post(data).expect(204);
    assert_eq!(
        [repeat.header("idempotent-replayed"), repeat.header("beam-version")],
        ["true", &version]
    );
    post("").expect(422);
    assert_eq!(
        ann.facts(&[("obj", "<urn:b>")]),
        "<a> <p> <b> . <a> <p> <b> <g> . <d> <p> <b> _:h ."
    );
    assert_eq!(
        ann.facts(&[("context", "null"), ("context", "_:h")]),
        "<a> <p> <b> . <d> <p> <b> _:h ."
    );

    let query = |parameters: &[_]| ann.request(Method::GET, REPOSITORY, parameters).rows();
    let all = ("query", "SELECT ?s { ?s ?p ?o } ORDER BY ?s");
    assert_eq!(query(&[all]), "urn:a urn:a urn:d");
    assert_eq!(query(&[all, ("distinct", "true"), ("offset", "1"), ("limit", "1")]), "urn:d");
    assert_eq!(query(&[all, ("$o", "<urn:/c>")]), "urn:a");

    // Neither a misspelt parameter nor a broken body removes anything.
    fails(
        ann.request(Method::DELETE, STATEMENTS, &[("subject", "<urn:a>")]),
        400,
        "\"subject\" is unknown",
    );
    fails(ann.request(Method::DELETE, STATEMENTS, &[]).body("subj=<urn:a>"), 400, "takes no body");
    fails(
        ann.send(Method::PUT, STATEMENTS, &[], "<urn:a> <urn:p> 1 .\n<urn:a> ."),
        400,
        "MALFORMED DATA: body:2:",
    );
    fails(ann.request(Method::GET, REPOSITORY, &[("query", "SELECT")]), 400, "MALFORMED QUERY: ");
    let json =
        ann.request(Method::GET, REPOSITORY, &[]).header("accept", "application/problem+json");
    json.refused(400, "the request has no query");
    assert_eq!(ann.size(), "4");

    ann.request(Method::DELETE, STATEMENTS, &[("obj", "<urn:b>"), ("context", "_:h")]).expect(204);
    ann.request(Method::DELETE, STATEMENTS, &[("obj", "<urn:b>")]).expect(204);
    assert_eq!(ann.facts(&[]), "<a> <p> </c> <g> .");
    ann.send(
        Method::PUT,
        STATEMENTS,
        &[("context", "<urn:g>"), ("context", "null")],
        &numbers(20_000),
    )
    .expect(204);
    assert_eq!(ann.size(), "40000");
    ann.request(Method::DELETE, STATEMENTS, &[("pred", "<urn:p>")]).expect(204);
    assert_eq!(ann.size(), "0");

    let update = |text, graphs: &[_]| {
        ann.request(Method::POST, STATEMENTS, &[&[("update", text)], graphs].concat()).expect(204)
    };
    update(
        "INSERT DATA { <urn:a> <urn:p> <urn:b> GRAPH <urn:h> { <urn:a> <urn:p> <urn:b> } }",
        &[("insert-graph-uri", "urn:g")],
    );
    update("INSERT { ?s ?p ?o } WHERE { ?s ?p ?o }", &[("insert-graph-uri", "null")]);
    update(
        "DELETE WHERE { ?s ?p ?o }",
        &[("remove-graph-uri", "urn:h"), ("remove-graph-uri", "null")],
    );
    assert_eq!(ann.facts(&[]), "<a> <p> <b> <g> .");

    let transaction = ann.begin();
    let keeping = [
        ("action", "UPDATE"),
        ("update", "DELETE WHERE { ?s ?p ?o }"),
        ("delete-from-all-graphs", "false"),
    ];
    fails(ann.request(Method::PUT, &transaction, &keeping), 400, "is rolled back");
    let transaction = ann.begin();
    let past = ann
        .step(&transaction, "QUERY")
        .header("content-type", "application/x-www-form-urlencoded")
        .body("query=ASK{}&at=1.1");
    fails(past, 400, "send no `at`");
    ann.step(&transaction, "COMMIT").expect(200);

    // Clients send `infer=true` unasked, so it does not turn inference on.
    let axioms = "<urn:p> <http://www.w3.org/2000/01/rdf-schema#subPropertyOf> <urn:q> . <urn:a> \
                  <urn:p> 1 .";
    ann.send(Method::PUT, STATEMENTS, &[], axioms).expect(204);
    assert_eq!(query(&[("query", "SELECT ?o { ?s <urn:q> ?o }"), ("infer", "true")]), "");
    assert_eq!(ann.facts(&[("pred", "<urn:q>"), ("infer", "true")]), "");
    assert_eq!(query(&[("query", "SELECT ?o { ?s rdfs:subPropertyOf ?o }")]), "urn:q");
}

fn rights_hold(ann: &User<'_>, bob: &User<'_>, eve: &User<'_>, public: &Server) {
    ann.send(
        Method::PUT,
        STATEMENTS,
        &[],
        "<urn:a> <urn:p> <urn:b> . <urn:g> { <urn:a> <urn:p> <urn:b> }",
    )
    .expect(204);
    assert_eq!((bob.facts(&[]).as_str(), bob.size().as_str()), ("<a> <p> <b> <g> .", "1"));
    bob.request(Method::GET, STATEMENTS, &[("context", "null")]).expect(403);
    bob.send(Method::POST, STATEMENTS, &[], "<urn:a> <urn:p> 1 .").expect(403);
    bob.send(Method::PUT, STATEMENTS, &[], "").expect(403);
    eve.request(Method::DELETE, STATEMENTS, &[]).expect(403);
    ann.request(Method::DELETE, STATEMENTS, &[("context", "<urn:beam:config>")]).expect(403);
    bob.request(Method::DELETE, STATEMENTS, &[]).expect(204);
    assert_eq!(eve.facts(&[]), "<a> <p> <b> .");

    let prefix =
        |method, name: &str| ann.request(method, &format!("{REPOSITORY}/namespaces/{name}"), &[]);
    prefix(Method::PUT, "ex").body("urn:ex:").expect(204);
    fails(prefix(Method::PUT, "ex").body("urn:other:"), 403, "only admins");
    prefix(Method::DELETE, "ex").expect(403);
    assert_eq!(bob.request(Method::GET, &format!("{REPOSITORY}/namespaces"), &[]).rows(), "");

    assert_eq!(public.get(&format!("{REPOSITORY}/size")).expect(200).text(), "1");
    public.request(Method::DELETE, STATEMENTS).expect(401);
    public.request(Method::POST, &format!("{REPOSITORY}/transactions")).expect(401);
    public.get(&with(STATEMENTS, &[("context", "<urn:beam:config>")])).expect(401);
    public
        .get(&with(
            REPOSITORY,
            &[("query", "ASK { GRAPH <> { ?s ?p ?o } }"), ("baseURI", "urn:beam:config")],
        ))
        .expect(401);
}

/// Returns the secret of a transaction.
fn transactions_are_serializable(ann: &User<'_>, bob: &User<'_>) -> String {
    let objects = "SELECT ?o { <urn:a> <urn:p> ?o }";
    let (winner, loser) = (ann.begin(), ann.begin());
    assert_eq!(ann.query(&loser, objects).rows(), "urn:b");
    ann.add(&winner, "<urn:g> { <urn:a> <urn:p> <urn:b>, <urn:c> }").expect(200);
    assert_eq!(ann.query(&winner, objects).rows(), "urn:b urn:c");

    // This is how Java's client removes the statements with an object, from all graphs.
    let mut removal = BinaryRdf::start(Vec::new(), []).unwrap();
    removal.write(&[WILDCARD, WILDCARD, "urn:b"].map(|iri| Term::Iri(iri.into())), None).unwrap();
    let delete = ann.step(&winner, "DELETE").header("content-type", "application/x-binary-rdf");
    delete.body(removal.finish().unwrap()).expect(200);
    assert_eq!(ann.step(&winner, "GET").expect(200).text(), "<urn:a> <urn:p> <urn:c> <urn:g> .\n");
    assert_eq!(ann.facts(&[]), "<a> <p> <b> .");

    // Neither a failed query nor another token ends it.
    fails(ann.query(&winner, "SELECT"), 400, "MALFORMED QUERY: ");
    for request in [
        bob.add(&winner, "broken"),
        bob.step(&winner, "COMMIT"),
        bob.request(Method::DELETE, &winner, &[]),
    ] {
        request.expect(404);
    }
    assert_eq!(ann.step(&winner, "PING").expect(200).text(), "60000");
    ann.step(&winner, "PREPARE").expect(200);
    let version = ann.step(&winner, "COMMIT").expect(200).header("beam-session").to_owned();
    assert_eq!(ann.step(&winner, "COMMIT").expect(200).header("beam-version"), version);
    fails(
        ann.request(Method::DELETE, &winner, &[]),
        404,
        &format!("committed at version {version}"),
    );

    ann.update(&loser, "INSERT DATA { <urn:a> <urn:p> <urn:lost> }").expect(204);
    ann.step(&loser, "COMMIT").expect(409);
    ann.request(Method::DELETE, &loser, &[]).expect(204);
    assert_eq!(ann.facts(&[]), "<a> <p> <c> <g> .");
    winner.rsplit(['_', '.']).nth(1).unwrap().to_owned()
}

fn a_failed_write_ends_its_transaction(ann: &User<'_>, bob: &User<'_>, gateway: &Server) {
    let half = "<urn:g> { <urn:half> <urn:p> 1 }";
    type RequestAt<'a> = &'a dyn Fn(&str) -> RequestBuilder;
    let failures: [(u16, RequestAt<'_>); 7] = [
        (400, &|path| bob.add(path, "<urn:g> { broken")),
        (403, &|path| bob.add(path, "<urn:a> <urn:p> 1 .")),
        (403, &|path| bob.update(path, "INSERT DATA { <urn:a> <urn:p> 1 }")),
        (400, &|path| bob.update(path, "INSERT")),
        (415, &|path| bob.step(path, "DELETE").header("content-type", "text/csv")),
        (400, &|path| bob.step(path, "INSERT")),
        (400, &|path| bob.add(path, half).header("content-range", "bytes 0-1/2")),
    ];
    for (status, request) in failures {
        let transaction = bob.begin();
        bob.add(&transaction, half).expect(200);
        request(&transaction).expect(status);
        bob.step(&transaction, "COMMIT").expect(404);
        bob.request(Method::DELETE, &transaction, &[]).expect(204);
    }

    // The client leaves in the middle of an update.
    let transaction = bob.begin();
    bob.add(&transaction, half).expect(200);
    let headers =
        "Content-Type: application/sparql-update\r\nContent-Length: 100\r\nExpect: 100-continue";
    let (host, token) = (gateway.address(), &bob.token);
    let head = format!(
        "PUT {transaction}?action=UPDATE HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {token}"
    );
    crate::processes::head_of(&mut gateway.send(&format!("{head}\r\n{headers}\r\n\r\n")));
    becomes(404, || bob.step(&transaction, "PING").reply().status);
    assert_eq!(ann.facts(&[("subj", "<urn:half>")]), "");
}

fn shapes_and_databases_need_an_admin(root: &User<'_>, ann: &User<'_>) {
    let shapes = "PREFIX sh: <http://www.w3.org/ns/shacl#> [] sh:targetSubjectsOf <urn:p> ; \
                  sh:path <urn:p> ; sh:maxCount 1 .";
    ann.send(Method::POST, STATEMENTS, &[("context", SHAPES)], shapes).expect(403);
    root.send(Method::POST, STATEMENTS, &[("context", SHAPES)], shapes).expect(204);
    let transaction = ann.begin();
    ann.add(&transaction, "<urn:a> <urn:p> <urn:second> .").expect(200);
    let report = ann.step(&transaction, "COMMIT").expect(422);
    assert!(
        report.header("content-type").starts_with("application/shacl-validation-report+n-quads")
    );
    assert!(report.text().contains("MaxCountConstraintComponent"));

    let shop = "/repositories/shop";
    let config = |ruleset: &str| {
        format!("[] <http://www.ontotext.com/config/graphdb#ruleset> '{ruleset}' .")
    };
    ann.send(Method::PUT, shop, &[], &config("rdfs")).expect(404);
    fails(
        root.send(Method::PUT, shop, &[], &config("owl2-rl")),
        400,
        "`owl2-rl`, which Beam does not have",
    );
    root.send(Method::PUT, shop, &[], &config("rdfs")).expect(204);
    root.request(Method::PUT, shop, &[]).expect(409);
    assert!(
        root.request(Method::GET, &format!("{shop}/config"), &[])
            .expect(200)
            .text()
            .contains("RDFSInferencer")
    );
    let listed =
        |user: &User<'_>| user.request(Method::GET, "/repositories", &[]).rows().contains(shop);
    assert_eq!([listed(root), listed(ann)], [true, false]);
    ann.request(Method::DELETE, REPOSITORY, &[]).expect(403);
    root.request(Method::DELETE, shop, &[]).expect(204);
    root.request(Method::POST, &format!("{shop}/transactions"), &[]).expect(404);
}

#[test]
fn transfers_through_alternating_gateways_keep_their_sum_while_a_datacenter_fails() {
    let home = Home::replicated();
    let cluster = home.dev();
    let second = home.gateway("");
    let user = || User::new([&cluster, &second], "none".to_owned());
    let accounts = String::from_iter(
        (0..ACCOUNTS).map(|account| format!("<urn:account:{account}> <urn:has> 100 .")),
    );
    user().send(Method::PUT, STATEMENTS, &[], &accounts).expect(204);

    let (acknowledged, is_over) = (Mutex::new(BTreeSet::new()), AtomicBool::new(false));
    let count = || acknowledged.lock().unwrap().len();
    std::thread::scope(|scope| {
        for teller in 0..3 {
            let (user, acknowledged, is_over) = (user(), &acknowledged, &is_over);
            scope.spawn(move || {
                for number in (teller..).step_by(3).take_while(|_| !is_over.load(Relaxed)) {
                    if transfer(&user, number) == Some(true) {
                        acknowledged.lock().unwrap().insert(number.to_string());
                    }
                }
            });
        }
        let _end = SetOnDrop(&is_over);
        becomes(true, || count() >= 10);

        // The datacenter that fails is one that holds open transactions. This one would create
        // money.
        let (teller, doomed) = (user(), user().begin());
        teller.add(&doomed, "<urn:account:lost> <urn:has> 1 .").expect(200);
        let is_home = |datacenter: &&str| doomed.contains(&format!("-{datacenter}_"));
        let datacenter = ["va", "or", "ie"].into_iter().find(is_home).unwrap();
        cluster.post(&format!("/api/datacenters/{datacenter}/stop"), "text/plain", "").expect(204);
        assert!(!commit(&teller, &doomed));

        let before = count();
        becomes(true, || count() >= before + 10);
    });

    let select = |text| user().request(Method::GET, REPOSITORY, &[("query", text)]).rows();
    assert_eq!(
        select("SELECT (SUM(?n) AS ?sum) (COUNT(*) AS ?all) { ?account <urn:has> ?n }"),
        "500,5"
    );
    let acknowledged = Vec::from_iter(acknowledged.into_inner().unwrap()).join(" ");
    assert_eq!(select("SELECT ?number { <urn:bank> <urn:did> ?number }"), acknowledged);
}

const ACCOUNTS: usize = 5;

/// Ends the other threads, also if an assertion fails.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

/// Moves money by reading each balance and then writing it. Returns whether that is committed; none
/// if a step has failed.
fn transfer(user: &User<'_>, number: usize) -> Option<bool> {
    let succeeded = |request: RequestBuilder| {
        let reply = request.reply();
        assert!(
            [200, 201, 204, 404, 503].contains(&reply.status),
            "{} {}",
            reply.status,
            reply.text()
        );
        (reply.status < 300).then_some(reply)
    };
    let transaction = path_of(succeeded(user.try_begin())?.header("location"));
    let steps = || {
        for (account, change) in [(number % ACCOUNTS, -7), (number / 2 % ACCOUNTS, 7)] {
            let fact = format!("<urn:account:{account}> <urn:has>");
            let query = user
                .query(&transaction, &format!("SELECT ?n {{ {fact} ?n }}"))
                .header("accept", "text/csv");
            let balance: i64 = succeeded(query)?.text().lines().nth(1).unwrap().parse().unwrap();
            let update = format!(
                "DELETE DATA {{ {fact} {balance} }} ; INSERT DATA {{ {fact} {} }}",
                balance + change
            );
            succeeded(user.update(&transaction, &update))?;
        }
        succeeded(user.add(&transaction, &format!("<urn:bank> <urn:did> {number} .")))
    };
    if steps().is_none() {
        user.request(Method::DELETE, &transaction, &[]).reply();
        return None;
    }
    Some(commit(user, &transaction))
}

/// Repeats a commit until its outcome is known. Returns whether the transaction is committed.
fn commit(user: &User<'_>, transaction: &str) -> bool {
    let mut status = 0;
    becomes(true, || {
        status = user.step(transaction, "COMMIT").reply().status;
        [200, 404, 409].contains(&status)
    });
    status == 200
}
