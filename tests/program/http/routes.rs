//! Each header, right and limit, through each row of the table of routes. A new row needs no edit
//! here.

use crate::processes::{Expect, Home, Reply, Server, becomes, head_of};
use beam_gateway::routes::examples::{self, Effect, Example};
use reqwest::blocking::RequestBuilder;

/// The arguments of `beam token create` for each caller but `root`, and the rights of rows that it
/// lacks.
const CALLERS: [(&str, &[&str]); 2] = [
    ("reader", &["Write", "ChangeSettings", "ManageDatabases", "Operate"]),
    ("writer --role writer", &["ChangeSettings", "ManageDatabases", "Operate"]),
];

/// A server whose database `shop` is as the examples expect it.
struct Shop {
    home: Home,
    beam: Server,
    root: String,
    /// The version before its last change.
    version: String,
}

impl Shop {
    fn start() -> Shop {
        let home = Home::small();
        let root = home.token("root --role admin --all-databases");
        let beam = home.serve("--public --mcp-writes");
        let mut shop = Shop { home, beam, root, version: String::new() };
        shop.reset();
        shop
    }

    fn reset(&mut self) {
        let administer = |method: &str, path: &str| {
            self.beam
                .request(method.parse().unwrap(), &format!("/db/$/datasets{path}"))
                .bearer_auth(&self.root)
                .reply()
        };
        for name in ["/shop", "/shop-new"] {
            administer("DELETE", name);
        }
        assert_eq!(administer("POST", "?dbName=shop").status, 200);

        let add = |turtle| {
            self.beam
                .post("/db/shop/store?graph=urn:g", "text/turtle", turtle)
                .bearer_auth(&self.root)
                .reply()
        };
        let index = "/db/shop/api/indexes?kind=text&predicate=urn:ex:p";
        self.beam.request(reqwest::Method::POST, index).bearer_auth(&self.root).expect(200);
        add("@prefix ex: <urn:ex:> . ex:a ex:p 1 .");
        self.version = add("<urn:ex:a> <urn:ex:p> 2 .").header("beam-version").to_owned();
        let both = format!(
            "<urn:g> {{ <urn:a> <urn:p> 3 }} <{}/db/shop/store/new> {{ <urn:a> <urn:p> 4 }}",
            self.beam.url
        );
        self.beam
            .post("/db/shop/data", "application/trig", both)
            .bearer_auth(&self.root)
            .expect(200);
    }

    /// Creates a token, and waits until the server knows it.
    fn token(&self, arguments: &str) -> String {
        let secret = self.home.token(arguments);
        becomes(200, || self.beam.get("/api/info").bearer_auth(&secret).reply().status);
        secret
    }

    /// The databases, and all that `shop` has.
    fn state(&self) -> [String; 3] {
        let settings = "/db/shop/store?graph=urn:beam:config&format=nt";
        ["/repositories?format=csv", "/db/shop/data?format=nq", settings].map(|path| {
            let reply = self.beam.get(path).bearer_auth(&self.root).reply();
            let text = reply.text();
            assert!(matches!(reply.status, 200 | 404), "{path}: {text}");
            let mut lines = Vec::from_iter(text.lines());
            lines.sort_unstable();
            lines.join("\n")
        })
    }

    fn url(&self, example: &Example, token: Option<&str>) -> String {
        let url = example.url.replace("{version}", &self.version);
        if !url.contains("{transaction}") {
            return url;
        }
        let token = token.unwrap_or(&self.root);
        let begun = self
            .beam
            .request(reqwest::Method::POST, "/repositories/shop/transactions")
            .bearer_auth(token)
            .reply();
        let transaction = begun
            .header("location")
            .rsplit('/')
            .next()
            .filter(|key| !key.is_empty())
            .unwrap_or("none");
        if writes(example) {
            let path = format!("/repositories/shop/transactions/{transaction}?action=ADD");
            self.beam
                .post(&path, "text/turtle", "<urn:added> <urn:p> 1 .")
                .bearer_auth(token)
                .reply();
        }
        url.replace("{transaction}", transaction)
    }

    fn request(&self, example: &Example, token: Option<&str>) -> RequestBuilder {
        let mut request =
            self.beam.request(example.method.parse().unwrap(), &self.url(example, token));
        if !example.body.is_empty() {
            request = request.header("content-type", example.media_type).body(example.body);
        }
        token.into_iter().fold(request, |request, token| request.bearer_auth(token))
    }

    /// Returns the response, and whether the request has changed anything.
    fn send(&self, request: RequestBuilder) -> (Reply, bool) {
        let before = self.state();
        (request.reply(), self.state() != before)
    }

    /// Returns the status of a request that must change nothing.
    #[track_caller]
    fn harmless(&self, example: &Example, why: &str, request: RequestBuilder) -> u16 {
        let (reply, has_changed) = self.send(request);
        assert!(!has_changed, "{why}, but it has written: {example:?}");
        reply.status
    }

    /// The status of a request that announces a body, and sends none.
    fn status_without_body(&self, example: &Example, token: &str, length: usize) -> u16 {
        let Example { method, media_type, .. } = example;
        let head = format!(
            "{method} {} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer \
             {token}\r\nContent-Type: {media_type}\r\nContent-Length: {length}\r\n\r\n",
            self.url(example, Some(token))
        );
        head_of(&mut self.beam.send(&head))[9..12].parse().unwrap()
    }
}

fn writes(example: &Example) -> bool {
    matches!(example.effect, Effect::Writes | Effect::WritesPlainly)
}

/// The rows whose examples name something that exists.
fn served() -> Vec<Example> {
    Vec::from_iter(examples::all().into_iter().filter(|example| !example.url.contains("unknown")))
}

/// The status of a response, or of the failure that MCP reports within one.
fn is_refused(reply: &Reply, status: u16) -> bool {
    reply.status == status || reply.text().contains("\"isError\":true")
}

#[test]
fn each_row_does_what_it_says() {
    let mut shop = Shop::start();
    for example in examples::all() {
        let (reply, has_changed) = shop.send(shop.request(&example, Some(&shop.root)));
        let expected = if example.url.contains("unknown") { 404..405 } else { 200..300 };
        assert!(expected.contains(&reply.status), "{example:?}: {} {}", reply.status, reply.text());
        assert_eq!(has_changed, writes(&example), "{example:?}");
        if has_changed {
            shop.reset();
        }
    }
}

#[test]
fn each_row_honours_each_header_or_refuses_it() {
    let mut shop = Shop::start();
    for (number, example) in served().iter().enumerate() {
        let with =
            |name: &str, value: &str| shop.request(example, Some(&shop.root)).header(name, value);
        let status = shop.harmless(
            example,
            "If-Match is outdated",
            with("if-match", &format!("\"{}\"", shop.version)),
        );
        assert!(matches!(status, 400 | 412), "{status} despite If-Match: {example:?}");
        if !writes(example) {
            continue;
        }

        let (reply, has_changed) = shop.send(with("prefer", "archived"));
        assert!(
            !has_changed && is_refused(&reply, 409),
            "{} without a backup: {example:?}",
            reply.status
        );

        let keyed = with("idempotency-key", &format!("key-{number}"));
        let repeated = keyed.try_clone().unwrap();
        let (first, has_changed) = shop.send(keyed);
        assert!(has_changed || is_refused(&first, 400), "{} with a key: {example:?}", first.status);
        if has_changed {
            let undo = "DROP ALL; INSERT DATA { GRAPH <urn:g> { <urn:later> <urn:p> 1 } }";
            shop.beam
                .post("/db/shop/update", "application/sparql-update", undo)
                .bearer_auth(&shop.root)
                .expect(204);
            let (second, has_changed) = shop.send(repeated);
            assert!(
                !has_changed && second.status == first.status,
                "{} for a repeat: {example:?}",
                second.status
            );
            assert_eq!(second.header("beam-version"), first.header("beam-version"), "{example:?}");
            shop.reset();
        }
    }
}

#[test]
fn each_row_refuses_a_parameter_that_it_would_ignore() {
    let shop = Shop::start();
    for example in served() {
        let status = |parameter: &str| {
            let sign = if example.url.contains('?') { '&' } else { '?' };
            let example =
                Example { url: format!("{}{sign}{parameter}", example.url), ..example.clone() };
            shop.harmless(&example, parameter, shop.request(&example, Some(&shop.root)))
        };
        for restricting in
            ["database=other", "version=1", "dry_run=true", "using_graph_uri=urn:g", "grpah=urn:g"]
        {
            assert_eq!(status(restricting), 400, "{restricting}: {example:?}");
        }
        match example.effect {
            Effect::Writes | Effect::WritesPlainly | Effect::WritesInTransaction => {
                assert_eq!(status("private=1"), 400, "{example:?}")
            }
            Effect::Reads if example.method == "GET" => assert!(status("_=1") < 300, "{example:?}"),
            _ => {}
        }
    }
}

#[test]
fn what_was_meant_to_restrict_a_request_is_obeyed_or_refused() {
    let shop = Shop::start();
    let request = |method: &str, url: &str, media_type: &str, body: &str| {
        let request = shop.beam.request(method.parse().unwrap(), url).bearer_auth(&shop.root);
        request.header("content-type", media_type).body(body.to_owned())
    };
    let form = |url, body| request("POST", url, "application/x-www-form-urlencoded", body);
    let store = |method, rest, body| {
        request(method, &format!("/db/shop/store?graph=urn:g{rest}"), "text/turtle", body)
    };
    let (sparql, statements) = ("/db/shop/sparql", "/repositories/shop/statements");

    for (request, says) in [
        (form(sparql, "update=DROP ALL&plan=true"), "is unknown"),
        (form(sparql, "update=DROP ALL&default-graph-uri=urn:g"), "is unknown"),
        (form(sparql, "query=ASK {}&using-graph-uri=urn:g"), "is unknown"),
        (form(sparql, "query=ASK {}&default_graph_uri=urn:g"), "write default-graph-uri"),
        (form(sparql, "query=ASK { ?s ?p '?x' }&$x=1"), "the text has no ?x"),
        (form(sparql, "update=DELETE WHERE { GRAPH ?g { ?s ?p ?o } }&$x=1"), "the text has no ?x"),
        (form(statements, "update=DELETE WHERE { ?s ?p ?o }&$x=1"), "the text has no ?x"),
        (store("DELETE", "", "<urn:a> <urn:p> 3 ."), "takes no body"),
        (store("DELETE", "&source=a", ""), "is unknown"),
        (store("PUT", "&allow-empty=false", ""), "has no facts"),
    ] {
        let (reply, has_changed) = shop.send(request);
        assert!(reply.status == 400 && !has_changed, "{says}: {}", reply.status);
        assert!(reply.text().contains(says), "{says}: {}", reply.text());
    }
    form(sparql, "query=ASK {}&$x=1&allow-unused-bindings=true&results=json").expect(200);
    form("/repositories/shop", "query=ASK {}&$x=1").expect(200);
}

#[test]
fn each_row_needs_its_right() {
    let shop = Shop::start();
    let callers = CALLERS
        .map(|(arguments, lacking)| (shop.token(&format!("{arguments} --all-databases")), lacking));
    let stranger = shop.token("stranger --role admin --database other");

    for example in &examples::all() {
        let status = |why, token| shop.harmless(example, why, shop.request(example, token));
        assert_eq!(status("the token is wrong", Some("wrong")), 401, "{example:?}");
        let anonymous = status("there is no token", None);
        assert!(example.is_public || anonymous == 401, "{anonymous} without a token: {example:?}");
        if example.names_database {
            let status = status("the token is for another database", Some(&stranger));
            assert!(matches!(status, 403 | 404), "{status} for another database: {example:?}");
        }

        for (token, lacking) in &callers {
            if example.right.as_deref().is_some_and(|right| lacking.contains(&right)) {
                assert_eq!(status("the right is missing", Some(token)), 403, "{example:?}");
            }
        }
        status("the token only reads", Some(&callers[0].0));
    }
}

#[test]
fn each_row_keeps_each_limit() {
    let shop = Shop::start();
    let small = shop.token("small --role admin --body-mib 1");
    let hasty = shop.token("hasty --role admin --timeout 1 --transfer-timeout 1");
    let busy = shop.token("busy --role admin --queries 1 --timeout 600");
    let stalled = format!(
        "POST /store?default HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer \
         {busy}\r\nContent-Type: text/turtle\r\nContent-Length: 9\r\n\r\n#"
    );
    let _stalled = shop.beam.send(&stalled);
    becomes(1, || {
        shop.beam.get("/api/queries").bearer_auth(&busy).reply().json()["requests"]
            .as_array()
            .unwrap()
            .len()
    });

    let (shop, hasty, examples) = (&shop, &hasty, served());
    for example in &examples {
        assert_eq!(shop.status_without_body(example, &small, 2 << 20), 413, "{example:?}");
        let status =
            shop.harmless(example, "its token is busy", shop.request(example, Some(&busy)));
        assert_eq!(status == 429, example.is_counted, "{status}: {example:?}");
    }
    for some in Vec::from_iter(examples.iter().filter(|example| !example.body.is_empty())).chunks(8)
    {
        std::thread::scope(|scope| {
            for example in some {
                scope.spawn(move || {
                    assert_eq!(shop.status_without_body(example, hasty, 100), 408, "{example:?}")
                });
            }
        });
    }
}
