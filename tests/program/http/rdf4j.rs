//! The RDF4J protocol: transactions that fail, are abandoned, or compete.

use crate::processes::{Expect, Home, Server, becomes, head_of};
use beam_testbed::eventually;
use reqwest::Method;
use reqwest::blocking::RequestBuilder;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const REPOSITORY: &str = "/repositories/default";
const STATEMENTS: &str = "/repositories/default/statements";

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

/// The first write of each transaction that must not commit.
const HALF: &str = "<urn:g> { <urn:half> <urn:p> 1 }";

#[test]
fn a_transaction_without_a_committed_write_leaves_nothing_behind() {
    let home = Home::small();
    let tokens = ["ann --role writer", "bob --role writer --read urn:g", "eve"];
    let tokens = tokens.map(|arguments| home.token(arguments));
    let first = home.serve("--tokens tokens.json");
    let second = home.gateway("--tokens tokens.json");
    let [ann, bob, eve] = tokens.map(|token| User::new([&first, &second], token));

    a_failed_write_ends_its_transaction(&bob);
    a_client_that_leaves_in_a_write_ends_its_transaction(&bob, &first);
    assert_eq!(ann.request(Method::GET, STATEMENTS, &[]).expect(200).text(), "");
    the_commit_of_a_reader_appends_nothing_to_the_log(&eve);
    a_rollback_makes_room_among_the_64_transactions_of_a_token(&eve, &ann);
}

fn a_failed_write_ends_its_transaction(bob: &User<'_>) {
    type RequestAt<'a> = &'a dyn Fn(&str) -> RequestBuilder;
    let failures: [(u16, RequestAt<'_>); 7] = [
        (400, &|path| bob.add(path, "<urn:g> { broken")),
        (403, &|path| bob.add(path, "<urn:a> <urn:p> 1 .")),
        (403, &|path| bob.update(path, "INSERT DATA { <urn:a> <urn:p> 1 }")),
        (400, &|path| bob.update(path, "INSERT")),
        (415, &|path| bob.step(path, "DELETE").header("content-type", "text/csv")),
        (400, &|path| bob.step(path, "INSERT")),
        (400, &|path| bob.add(path, HALF).header("content-range", "bytes 0-1/2")),
    ];
    for (status, request) in failures {
        let transaction = bob.begin();
        bob.add(&transaction, HALF).expect(200);
        request(&transaction).expect(status);
        bob.step(&transaction, "COMMIT").expect(404);
        bob.request(Method::DELETE, &transaction, &[]).expect(204);
    }
}

fn a_client_that_leaves_in_a_write_ends_its_transaction(bob: &User<'_>, gateway: &Server) {
    let transaction = bob.begin();
    bob.add(&transaction, HALF).expect(200);
    let headers =
        "Content-Type: application/sparql-update\r\nContent-Length: 100\r\nExpect: 100-continue";
    let (host, token) = (gateway.address(), &bob.token);
    let head = format!(
        "PUT {transaction}?action=UPDATE HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {token}"
    );
    head_of(&mut gateway.send(&format!("{head}\r\n{headers}\r\n\r\n")));
    becomes(404, || bob.step(&transaction, "PING").reply().status);
}

fn the_commit_of_a_reader_appends_nothing_to_the_log(reader: &User<'_>) {
    let version = || {
        let ask = reader.request(Method::GET, REPOSITORY, &[("query", "ASK {}"), ("at", "latest")]);
        ask.expect(200).header("beam-version").to_owned()
    };
    let versions_around_commit = || {
        let transaction = reader.begin();
        let before = version();
        reader.step(&transaction, "COMMIT").expect(200);
        reader.step(&transaction, "COMMIT").expect(404);
        (before, version())
    };
    // The log also appends entries by itself, so one attempt may see two versions.
    let waiting = eventually("a reader's commit leaves the version as it is");
    waiting.sees_blocking(versions_around_commit, |(before, after)| before == after).unwrap();
}

fn a_rollback_makes_room_among_the_64_transactions_of_a_token(user: &User<'_>, other: &User<'_>) {
    let open = [(); 64].map(|()| user.begin());
    let refusal = user.try_begin().expect(429).text();
    assert!(refusal.contains("64"), "{refusal}");
    other.request(Method::DELETE, &other.begin(), &[]).expect(204);

    user.request(Method::DELETE, &open[0], &[]).expect(204);
    user.begin();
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
