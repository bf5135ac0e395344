//! `beam patch` with followers that are killed, and with a server of a patch log.

use crate::processes::{Expect, Home, becomes, error_of};
use serde_json::Value;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::PathBuf;

const OBJECTS: &str = "SELECT ?o { ?s <x:p> ?o }";

/// A transaction that replaces the number before this one.
fn step(number: u32) -> String {
    let before = number - 1;
    format!(
        "H id <x:{number}> .\nH prev <x:{before}> .\nTX .\nD <_:n> <x:p> {before} .\nA <_:n> \
         <x:p> {number} .\nTC .\n"
    )
}

#[test]
fn two_followers_apply_each_patch_once_despite_kills_and_rotation() {
    let home = Home::small();
    let beam = home.dev();
    let objects = || beam.query(OBJECTS).rows();
    let follow = |options: &str| home.spawn(&format!("patch logs --follow {options}"));
    let through_gateway = format!("--url {}", beam.url);
    home.append("logs/log.9999", format!("PA ex <x:> .\n{}TX .\nA ex:once ex:p 'on", step(1)));
    let mut followers = [follow(""), follow(&through_gateway)];
    becomes("1".to_owned(), objects);

    home.append("logs/log.9999", "ce' .\nTC .\n");
    becomes("1 once".to_owned(), objects);
    // A patch that is applied again would bring this fact back.
    beam.update("DELETE DATA { <x:once> <x:p> 'once' }").expect(204);

    for number in 2..=7 {
        home.append(if number < 4 { "logs/log.9999" } else { "logs/log.10000" }, step(number));
        let killed = number as usize % 2;
        assert_eq!(followers[killed].exit_status(), None, "{}", followers[killed].output());
        followers[killed] = follow(["", &through_gateway][killed]);
        becomes(number.to_string(), objects);
    }
    drop(followers);
    assert_eq!(home.json("patch logs")["committed"], Value::Null);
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

#[test]
fn a_patch_log_is_followed_across_a_gap_unless_a_patch_is_lost() {
    let home = Home::small();
    let beam = home.dev();
    let command = format!("patch {}", serve_files(home.path("delta")));
    let fails = |says: &str| {
        let error = error_of(&home.run(&command));
        assert!(error.contains(says), "{says:?} is missing: {error}");
    };
    let remove = |file| fs::remove_file(home.path(file)).unwrap();

    fails("has no patch 1");
    home.write("delta/rpc", r#"{"array": [{"name": "log", "max_version": 0}]}"#);
    assert_eq!(home.json(&command)["inserts"], 0);

    home.write("delta/1", step(1));
    home.write("delta/3", step(2));
    assert_eq!(home.json(&command)["inserts"], 2);

    home.write("delta/4", step(3));
    home.write("delta/5", step(9));
    fails("follows the patch <x:8>");
    remove("delta/5");
    home.write("delta/6", "TX .\nA _:n <x:p> 9 .\nTC .\n");
    fails("the log lacks patch 5");
    remove("delta/6");
    remove("delta/4");
    fails("has neither patch 4");
    assert_eq!(beam.query(OBJECTS).rows(), "3");
}
