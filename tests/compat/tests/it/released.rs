//! Checks of what the samples of several releases have in common: a text index, a shape and a
//! token, and since 0.2.0 a receipt and the database `shop`.

use crate::cluster::Home;
use crate::stored::Sample;
use beam_server::local::ports::free_address;
use beam_testbed::Process;
use beam_testbed::output::{fails, succeeds};
use std::io::{Read, Write};
use std::net::TcpStream;

/// Checks the last state of both databases, and then writes to `default`.
pub fn assert_default_and_shop(sample: Sample, home: &beam_testbed::Home, at: &str) {
    sample.assert_complete(home, at);
    sample.assert_rows_of(home, "shop", at, "shop.tsv.zst");
    fails(
        &home.run(&["query", "ASK {}", "--database", "gone"]),
        1,
        &["there is no database `gone`"],
    );

    // The subject is the hash of the idempotency key `sample`. The predicate depends on the day.
    let receipt = "ASK { GRAPH <urn:beam:config> { \
                   <urn:beam:key:753fded111b1e694a6a4fda03a91faeb> ?day ?text } }";
    assert_eq!(succeeds(&home.run(&["query", receipt])), "true\n");

    assert_shop_has_its_union_and_its_spatial_index(home);
    assert_index_and_shape_work(home);
}

fn assert_shop_has_its_union_and_its_spatial_index(home: &beam_testbed::Home) {
    let in_shop =
        |arguments: &[&str]| succeeds(&home.run(&[arguments, &["--database", "shop"]].concat()));
    assert_eq!(in_shop(&["config", "get", "union-default-graph"]).trim(), "true");

    let window = "PREFIX geo: <http://www.opengis.net/ont/geosparql#>
        PREFIX geof: <http://www.opengis.net/def/function/geosparql/>
        SELECT ?s {
            ?s geo:asWKT ?shape
            FILTER(geof:sfWithin(?shape, 'POLYGON((9.5 19.5, 11.5 19.5, 11.5 20.5, 9.5 20.5, 9.5 19.5))'^^geo:wktLiteral))
        } ORDER BY ?s";
    let found = in_shop(&["query", window, "--format", "csv"]);
    assert_eq!(Vec::from_iter(found.lines()), ["s", "urn:place:1210", "urn:place:1211"]);

    let plan = in_shop(&["query", window, "--explain"]);
    assert!(plan.contains("spatial index"), "{plan}");
}

/// The label is "Running dogs", so only an index with stems finds it. The prefixes are stored ones.
pub fn assert_index_and_shape_work(home: &beam_testbed::Home) {
    let search = "SELECT ?s { ?s <http://jena.apache.org/text#query> (rdfs:label 'dog') }";
    let found = succeeds(&home.run(&["query", search, "--format", "tsv"]));
    assert!(found.lines().any(|row| row == "<http://example.org/rex>"), "{found}");

    fails(
        &home.run(&["update", "INSERT DATA { ex:rex rdfs:label 'Rex' }"]),
        1,
        &["must be at most 1"],
    );
    succeeds(&home.run(&["update", "INSERT DATA { ex:fido a ex:Dog ; rdfs:label 'Fido' }"]));
}

/// `beam http` with the tokens of a sample.
pub struct Gateway {
    _process: Process,
    address: String,
    secret: String,
}

impl Gateway {
    pub fn start(home: &Home) -> Gateway {
        let address = free_address().unwrap().to_string();
        let mut command = home.command(&["http", "--listen", &address, "--tokens", "tokens.json"]);
        let mut process = Process::spawn(&mut command).unwrap();
        process.wait_until("it listens", |output| output.contains(&address)).unwrap();

        let secret =
            std::fs::read_to_string(home.path().join("secret.txt")).unwrap().trim().to_owned();
        Gateway { _process: process, address, secret }
    }

    pub fn assert_token_is_accepted(&self) {
        self.assert_status("/sparql", Some(&self.secret), "200");
        self.assert_status("/sparql", Some("wrong"), "401");
    }

    /// Sends a query to an endpoint, with a secret or anonymously.
    #[track_caller]
    pub fn assert_status(&self, endpoint: &str, secret: Option<&str>, status: &str) {
        let mut headers = format!("Host: {}\r\n", self.address);
        if let Some(secret) = secret {
            headers += &format!("Authorization: Bearer {secret}\r\n");
        }

        let mut socket = TcpStream::connect(&self.address).unwrap();
        write!(socket, "GET {endpoint}?query=ASK%7B%7D HTTP/1.0\r\n{headers}\r\n").unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).unwrap();
        assert_eq!(response.split(' ').nth(1), Some(status), "{response}");
    }
}
