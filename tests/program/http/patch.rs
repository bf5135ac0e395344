//! RDF Patch: over HTTP, and with `beam patch` from files, from a patch log and from another
//! database.

use crate::inputs::gzip;
use crate::processes::{Expect, Home, Server, becomes, error_of, succeeds};
use reqwest::Method;
use reqwest::blocking::RequestBuilder;
use serde_json::{Value, json};
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::PathBuf;

const PATCH: &str = "application/rdf-patch";

/// The database to which patches are applied, with an open gateway.
struct Target {
    beam: Server,
    home: Home,
}

impl Target {
    fn start() -> Target {
        let home = Home::small();
        Target { beam: home.dev(), home }
    }

    /// The objects of `<x:p>` in a database.
    fn objects(&self, database: &str) -> String {
        let query = "SELECT ?o { { ?s <x:p> ?o } UNION { GRAPH ?g { ?s <x:p> ?o } } }";
        let path = format!("/db/{database}/sparql?union-default-graph=false");
        self.beam.post(&path, "application/sparql-query", query).rows()
    }

    #[track_caller]
    fn fails(&self, line: &str, says: &str) {
        let error = error_of(&self.home.run(line));
        assert!(error.contains(says), "{says:?} is missing: {error}");
    }

    fn remove(&self, file: &str) {
        fs::remove_file(self.home.path(file)).unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.home.path(from), self.home.path(to)).unwrap();
    }

    fn database(&self, name: &str) {
        succeeds(&self.home.run(&format!("database create {name}")));
    }
}

fn patch(beam: &Server, path: &str, body: impl Into<Vec<u8>>) -> RequestBuilder {
    beam.request(Method::PATCH, path).header("content-type", PATCH).body(body.into())
}

/// A transaction that replaces the number before this one.
fn step(number: u32) -> String {
    let before = number - 1;
    format!(
        "H id <x:{number}> .\nH prev <x:{before}> .\nTX .\nD <_:n> <x:p> {before} .\nA <_:n> \
         <x:p> {number} .\nTC .\n"
    )
}

#[test]
fn a_patch_is_one_write_with_the_rules_of_all_writes() {
    let target = Target::start();
    let beam = &target.beam;

    let first = "PA ex <x:> .\nA _:a ex:p 1 .\nTX .\nA <_:a> ex:p 2 ex:g .\nD <_:a> ex:p 1 .\nTC \
                 .\nTX .\nA _:a ex:p 3 .\nTA .\n";
    let keyed = |body| {
        patch(beam, "/store", body)
            .header("idempotency-key", "k")
            .header("prefer", "return=representation")
    };
    let written = keyed(first).expect(200).json();
    assert_eq!(
        (&written["inserts"], &written["deletes"], &*target.objects("default")),
        (&json!(2), &json!(1), "2")
    );
    assert!(succeeds(&target.home.run("config get prefix.ex")).contains("x:"));

    beam.post("/db/default/patch", PATCH, "D _:a <x:p> 2 <x:g> . A _:a <x:p> 4 .").expect(204);
    assert_eq!(keyed(first).expect(200).json(), written);
    keyed("A _:a <x:p> 5 .").refused(422, "Idempotency-Key");
    let old = format!("\"{}\"", written["version"].as_str().unwrap());
    patch(beam, "/store", "A _:a <x:p> 5 .")
        .header("if-match", old)
        .refused(412, "Nothing was changed");

    let broken = patch(beam, "/store", "TX .\nA _:a <x:p> 5 .\nTC .\nA _:a <x:p>\n5 5 .\n")
        .refused(400, "body:4:");
    assert_eq!(broken.json()["line"], 4);
    patch(beam, "/store", "TX .\nA _:a <x:p> 5 .\n").refused(400, "incomplete");
    patch(beam, "/store?graph=x:g", "A _:a <x:p> 5 <x:h> .").refused(400, "another graph");
    patch(beam, "/store", "\nA _:a <x:p> <x:%zz> .").refused(400, "body:2:");
    patch(beam, "/store", "\nA _:a <x:p> 5 <http://rdf4j.org/schema/rdf4j#nil> .")
        .refused(400, "body:2:");
    patch(beam, "/store?sorce=a", "A _:a <x:p> 5 .").refused(400, "sorce");
    beam.request(Method::PATCH, "/store")
        .header("content-type", "text/turtle")
        .body("")
        .refused(415, PATCH);
    assert_eq!(target.objects("default"), "4");

    patch(beam, "/store?source=s&to=1", "A _:a <x:p> 5 .").expect(204);
    patch(beam, "/store?source=s&to=1", "A _:a <x:p> 6 .").refused(412, "position");
    patch(beam, "/store?source=s&from=1&to=2", "D _:a <x:p> 4 .").expect(204);
    assert_eq!(beam.get("/outcome?source=s").expect(200).json()["position"], "2");
    assert_eq!(target.objects("default"), "5");

    rights_and_limits_hold(&target);
    shapes_hold_and_stop_a_follower_at_their_patch(&target);
}

fn rights_and_limits_hold(target: &Target) {
    let reader = target.home.token("reader");
    let confined =
        target.home.token("confined --role writer --write <x:g> --body-mib 1 --memory-mib 1");
    let guarded = target.home.gateway("--tokens tokens.json");
    let send = |token: &str, path, body: String| patch(&guarded, path, body).bearer_auth(token);

    send(&reader, "/store", "A _:a <x:p> 6 .".into()).expect(403);
    send(&confined, "/store", "A _:a <x:p> 6 <x:g> . D _:a <x:p> 5 .".into())
        .refused(403, "default graph");
    send(&confined, "/store?source=s&from=2&to=3", "A _:a <x:p> 6 <x:g> .".into()).expect(403);
    patch(&guarded, "/store", gzip(&"TX .\nTC .\n".repeat(200_000)))
        .bearer_auth(&confined)
        .expect(413);

    // These rows exceed the token's memory, and so does the table of their deletes.
    let rows = |code, from| {
        String::from_iter((from..10_000).map(|number| format!("{code} _:a <x:p> {number} .\n")))
    };
    send(&confined, "/store?graph=x:g", rows('A', 6) + &rows('D', 8)).expect(204);
    assert_eq!(target.objects("default"), "5 6 7");
}

fn shapes_hold_and_stop_a_follower_at_their_patch(target: &Target) {
    target.database("shaped");
    let shape = "PA sh <http://www.w3.org/ns/shacl#> .
        A <x:shape> sh:targetObjectsOf <x:p> . A <x:shape> sh:maxInclusive 3 .";
    let shapes = "/db/shaped/store?graph=http://rdf4j.org/schema/rdf4j%23SHACLShapeGraph";
    patch(&target.beam, shapes, shape).expect(204);
    patch(&target.beam, "/db/shaped/store", step(4)).expect(422);

    target.home.append("log", String::from_iter((1..=5).map(step)));
    target.fails(
        "patch --database shaped --name log log",
        "the patch that ends at log:24 was refused",
    );
    assert_eq!(target.objects("shaped"), "3");
}

#[test]
fn followers_apply_each_patch_once() {
    let target = Target::start();
    two_followers_survive_kills_and_rotation(&target);
    another_database_is_copied_and_compared(&target);
    shifted_and_compressed_files_are_found_again(&target);
    no_file_is_missed_or_applied_twice(&target);
    invalid_rows_are_skipped_on_request_and_stored_ones_are_copied(&target);
    a_patch_log_is_followed_across_a_gap(&target);
    the_labels_of_a_backup_of_jena_are_those_of_its_patches(&target);
}

fn two_followers_survive_kills_and_rotation(target: &Target) {
    let follow = |options: &str| target.home.spawn(&format!("patch logs --follow {options}"));
    let through_gateway = format!("--url {}", target.beam.url);
    target
        .home
        .append("logs/log.9999", format!("PA ex <x:> .\n{}TX .\nA ex:once ex:p 'on", step(1)));
    let mut followers = [follow(""), follow(&through_gateway)];
    becomes("1".to_owned(), || target.objects("default"));

    target.home.append("logs/log.9999", "ce' .\nTC .\n");
    becomes("1 once".to_owned(), || target.objects("default"));
    // A patch that is applied again would bring this fact back.
    target.beam.update("DELETE DATA { <x:once> <x:p> 'once' }").expect(204);

    for number in 2..=7 {
        target
            .home
            .append(if number < 4 { "logs/log.9999" } else { "logs/log.10000" }, step(number));
        let turn = number as usize % 2;
        assert_eq!(followers[turn].exit_status(), None, "{}", followers[turn].output());
        followers[turn] = follow(["", &through_gateway][turn]);
        becomes(number.to_string(), || target.objects("default"));
    }
    drop(followers);
    assert_eq!(target.home.json("patch logs")["committed"], Value::Null);

    target.home.append("logs/log.10000", step(8) + "TX .\nA _:n <x:p> 9 .\noops\n");
    target.fails("patch logs", "log.10000:33:");
    assert_eq!(target.objects("default"), "8");
    target.home.append("logs/log.0001", step(1));
    target.fails("patch logs", "is new or has grown");
}

fn another_database_is_copied_and_compared(target: &Target) {
    target.database("copy");
    let copy = format!("patch --database copy {}/changes", target.beam.url);
    assert_eq!(target.home.json(&copy)["inserts"], 1);
    succeeds(&target.home.run("export old.nq"));
    patch(&target.beam, "/store", step(9) + "A <_:a:b> <x:p> 'new' <x:g> .").expect(204);
    assert_eq!(
        (target.home.json(&copy)["inserts"].clone(), target.objects("copy")),
        (json!(2), "9 new".into())
    );

    succeeds(&target.home.run("export new.nq"));
    let compare = "load --database copy --blank-nodes keep --compare";
    assert_eq!(target.home.json(&format!("{compare} new.nq"))["equal"], true);
    let different = target.home.run(&format!("{compare} old.nq"));
    assert_eq!((different.status.code(), &*target.objects("copy")), (Some(1), "9 new"));

    target.home.append("differences.rdfp", different.stdout);
    let applied = target
        .home
        .json(&format!("patch --database copy --url {} differences.rdfp", target.beam.url));
    assert_eq!((&applied["inserts"], &applied["deletes"]), (&json!(1), &json!(2)));
    target.home.append("none.rdfp", succeeds(&target.home.run(&format!("{compare} old.nq"))));
    assert_eq!(target.home.json("patch --database copy none.rdfp")["committed"], Value::Null);

    let named = |rest: &str| format!("patch --database copy --name feed {}{rest}", target.beam.url);
    assert_eq!(target.home.json(&named("/changes?after=latest"))["inserts"], 0);
    assert_eq!(
        target.home.json(&named("/db/default/changes?after=latest --from-start"))["inserts"],
        2
    );
    target.fails(&named("/db/copy/changes"), "in the database `default`");
    target.fails(&named("/changes?graph=x:g"), "for other graphs");
}

fn shifted_and_compressed_files_are_found_again(target: &Target) {
    target.database("shifted");
    let inserts = || target.home.json("patch --database shifted shifted")["inserts"].clone();
    target.home.append("shifted/log", step(1));
    assert_eq!(inserts(), 1);

    target.home.append("shifted/log", step(2));
    target.rename("shifted/log", "shifted/log.001");
    assert_eq!(inserts(), 1);
    target.rename("shifted/log.001", "shifted/log.2");
    target.home.append("shifted/log.1.gz", gzip(&step(3)));
    target.home.append("shifted/log", step(4));
    assert_eq!((inserts(), target.objects("shifted")), (json!(2), "4".into()));

    target.home.write("shifted/log", step(5));
    target.fails("patch --database shifted shifted", "--from-start");
    assert_eq!(target.home.json("patch --database shifted shifted --from-start")["inserts"], 4);
}

fn no_file_is_missed_or_applied_twice(target: &Target) {
    target.database("files");
    let command = "patch --database files files";
    target.home.append("files/0", step(1));
    target.home.append("files/1", step(2) + "# longer than the late file\n");
    target.home.append("files/3", step(3));
    assert_eq!(target.home.json(command)["inserts"], 3);

    target.remove("files/1");
    target.home.append("files/2", step(9));
    target.fails(command, "files/2 is new");
    target.remove("files/2");
    target.home.append("files/3.gz", gzip(&step(3)));
    target.fails(command, "has both 3 and 3.gz");
    target.rename("files/3", "kept");
    target.fails(command, "no longer has the file 3,");
    target.remove("files/3.gz");
    target.home.append("files/4", step(4));
    target.fails(command, "no longer has the file 3,");
    target.rename("kept", "files/3");
    target.home.append("files/4-20270102", step(9));
    target.fails(command, "the order of 4 and 4-20270102");
    target.remove("files/4-20270102");

    target.remove("files/0");
    target.home.append("files/0.gz", gzip(&step(1)));
    target.home.append("files/5.gz", gzip("TX .\noops\nTC .\n"));
    target.fails(&format!("{command} --follow"), "5.gz:2:");
    assert_eq!(target.objects("files"), "4");
}

fn invalid_rows_are_skipped_on_request_and_stored_ones_are_copied(target: &Target) {
    let command = "patch --database files invalid";
    target.home.append(
        "invalid/log",
        "TX .\nPA ex <x:> .\nTC .\nTX .\nA ex:s ex:p 5 .\nA <x:%> ex:p 6 .\nTC .\n",
    );
    target.fails(command, "add --skip-invalid");
    assert_eq!(target.home.json(&format!("{command} --skip-invalid --skipped list"))["inserts"], 1);
    let list = target.home.read("list");
    assert!(
        list.starts_with("# invalid/log:6:") && list.ends_with("\nA <x:%> ex:p 6 .\n"),
        "{list}"
    );
    target.home.append("invalid/log", "TX .\nD ex:s ex:p 5 .\nTC .\n");
    assert_eq!(target.home.json(command)["deletes"], 1);

    patch(&target.beam, "/db/files/patch?odd-terms=keep", "TX .\nA <x:%> <x:p> 7 .\nTC .\n")
        .expect(204);
    target.database("odd");
    succeeds(&target.home.run(&format!(
        "patch --database odd --odd-terms keep --url {0} {0}/db/files/changes",
        target.beam.url
    )));
    assert_eq!(target.objects("odd"), "4 7");
    succeeds(&target.home.run("export --database odd odd.nq"));
    succeeds(
        &target.home.run("load --database odd --blank-nodes keep --compare --skip-invalid odd.nq"),
    );
}

/// Serves the files of a directory below `/log/`, and the file `rpc` as `/$/rpc`, until the test
/// ends.
fn serve_files(directory: PathBuf) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/log", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut socket in listener.incoming().map(Result::unwrap) {
            let mut request = BufReader::new(&socket);
            let head = Vec::from_iter(
                request.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()),
            );
            let file = head[0]
                .split(' ')
                .nth(1)
                .unwrap()
                .trim_start_matches("/log/")
                .trim_start_matches("/$/");
            let length =
                head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            io::copy(&mut request.take(length.unwrap_or(0)), &mut io::sink()).unwrap();
            let (status, body) = fs::read_to_string(directory.join(file))
                .map_or((404, String::new()), |body| (200, body));
            let head = format!(
                "HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
                body.len()
            );
            socket.write_all((head + &body).as_bytes()).unwrap();
        }
    });
    url
}

fn a_patch_log_is_followed_across_a_gap(target: &Target) {
    target.database("delta");
    let command = format!("patch --database delta {}", serve_files(target.home.path("delta")));
    target.fails(&command, "has no patch 1");
    target.home.append("delta/rpc", r#"{"array": [{"name": "log", "max_version": 0}]}"#);
    assert_eq!(target.home.json(&command)["inserts"], 0);

    target.home.append("delta/1", step(1));
    target.home.append("delta/3", step(2));
    assert_eq!(target.home.json(&command)["inserts"], 2);
    target.home.append("delta/4", step(3));
    target.home.append("delta/5", step(9));
    target.fails(&command, "follows the patch <x:8>");
    target.remove("delta/5");
    target.home.append("delta/6", "TX .\nA _:n <x:p> 9 .\nTC .\n");
    target.fails(&command, "the log lacks patch 5");
    target.remove("delta/6");
    target.remove("delta/4");
    target.fails(&command, "has neither patch 4");
    assert_eq!(target.objects("delta"), "3");
}

fn the_labels_of_a_backup_of_jena_are_those_of_its_patches(target: &Target) {
    target.database("jena");
    target.home.append(
        "backup.nq",
        "_:BaX2Db <x:p> \"1\" .\n_:BX2D7fX3AXX <x:p> \"2\" .\n_:Bc <x:p> \"3\" .\n",
    );
    succeeds(&target.home.run("load --database jena --blank-nodes jena backup.nq"));
    patch(&target.beam, "/db/jena/patch", "D <_:a-b> <x:p> '1' . D <_:-7f:X> <x:p> '2' .")
        .expect(204);
    assert_eq!(target.objects("jena"), "3");
}
