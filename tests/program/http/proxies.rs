//! Behind Debian's nginx and HAProxy with their defaults, and what they rely on: health checks,
//! draining, and HTTP/1.0.

use crate::inputs::numbers;
use crate::processes::{Expect, Home, Server, becomes, http_client};
use beam_server::local::ports::free_address;
use beam_testbed::{Process, skip};
use rustix::process::Signal;
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;

const WHOLE: &str = "query=SELECT * { ?a ?b ?c . ?d ?e ?f } LIMIT 20000";
const CUT_OFF: &str = "query=SELECT * { ?a ?b ?c . ?d ?e ?f . ?g ?h ?i }&timeout=0.5";

/// Debian installs both in a directory that only root has in its PATH.
pub fn installed(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain([Path::new("/usr/sbin").to_owned()]);
    directories.map(|directory| directory.join(program)).find(|file| file.is_file())
}

fn start(command: &mut Command, address: SocketAddr) -> Process {
    let mut process = Process::spawn(command).unwrap();
    process.wait_until("the proxy listens", |_| TcpStream::connect(address).is_ok()).unwrap();
    process
}

/// Starts nginx with its defaults, these upstreams, and these locations of its one server.
pub fn nginx(
    program: &Path,
    home: &Home,
    address: SocketAddr,
    upstreams: &str,
    locations: &str,
) -> Process {
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|name| format!("{name}_temp_path {name};"))
        .join(" ");
    let configuration = format!(
        "daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
         http {{
             access_log off; gzip on; {temporary}
             {upstreams}
             server {{ listen {address}; {locations} }}
         }}"
    );
    home.write("nginx.conf", configuration);
    start(
        Command::new(program).arg("-p").arg(home.directory()).args([
            "-e",
            "stderr",
            "-c",
            "nginx.conf",
        ]),
        address,
    )
}

/// The lines of a result that a client takes for complete.
fn complete_lines(url: &str, form: &str) -> Option<usize> {
    let client = http_client();
    let request = client.post(format!("{url}/sparql?format=csv")).body(form.to_owned());
    let response =
        request.header("content-type", "application/x-www-form-urlencoded").send().ok()?;
    Some(response.error_for_status().ok()?.text().ok()?.lines().count())
}

#[track_caller]
fn passes_only_whole_results(url: &str) {
    assert_eq!(complete_lines(url, WHOLE), Some(20_001), "{url}");
    assert_eq!(complete_lines(url, CUT_OFF), None, "{url}");
}

#[test]
#[ignore = ".ci/long clients"]
fn behind_nginx_a_result_is_whole_or_an_error() {
    let Some(program) = installed("nginx") else { return skip("nginx", "it is not installed") };
    let home = Home::small();
    let plain = home.dev();
    plain.put("default", numbers(1000)).expect(204);
    home.certify_https();
    let tls = home.gateway("--tls-cert https.pem --tls-key https.key");
    let address = free_address().unwrap();
    let locations = format!(
        "location /upstream/ {{ proxy_pass http://beam/; proxy_set_header Host localhost; }}
         location /tls/ {{ proxy_pass {}/; }}
         location /streamed/ {{ proxy_pass {}/; proxy_http_version 1.1; }}",
        tls.url, plain.url,
    );
    let _nginx = nginx(
        &program,
        &home,
        address,
        &format!("upstream beam {{ server {}; }}", plain.address()),
        &locations,
    );
    for path in ["upstream", "tls", "streamed"] {
        passes_only_whole_results(&format!("http://{address}/{path}"));
    }
}

#[test]
#[ignore = ".ci/long clients"]
fn behind_haproxy_a_gateway_stops_without_a_failed_request() {
    let Some(haproxy) = installed("haproxy") else { return skip("HAProxy", "it is not installed") };
    let home = Home::small();
    let (staying, mut leaving) = (home.dev(), home.gateway(""));
    staying.put("default", numbers(1000)).expect(204);
    let address = free_address().unwrap();
    let configuration = format!(
        "global
             stats socket {}
             maxconn 100
         defaults
             mode http
             timeout connect 5000
             timeout client 50000
             timeout server 50000
         listen beam
             bind {address}
             option httpchk GET /health
             server staying {} check
             server leaving {} check\n",
        home.path("stats").display(),
        staying.address(),
        leaving.address(),
    );
    home.write("haproxy.cfg", configuration);
    let _haproxy =
        start(Command::new(haproxy).arg("-db").arg("-f").arg(home.path("haproxy.cfg")), address);
    let passed_checks = || {
        let mut socket = UnixStream::connect(home.path("stats")).ok()?;
        socket.write_all(b"show stat\n").ok()?;
        Some(std::io::read_to_string(socket).ok()?.matches(",L7OK,").count())
    };
    let url = format!("http://{address}");
    passes_only_whole_results(&url);
    becomes(Some(2), passed_checks);

    leaving.process.signal(Signal::TERM).unwrap();
    becomes(Some(true), || {
        assert_eq!(
            [(); 2].map(|()| complete_lines(&url, "query=SELECT (1 AS ?x) {}")),
            [Some(2); 2]
        );
        leaving.process.exit_status().map(|status| status.success())
    });
}

/// Sends the first half of an upload, and waits until the gateway has begun to read it.
fn begin_upload(beam: &Server) -> TcpStream {
    let head = "PUT /store?graph=urn:g HTTP/1.1\r\nHost: localhost\r\nContent-Type: \
                text/turtle\r\nContent-Length: 19";
    let mut socket = beam.send(&format!("{head}\r\nExpect: 100-continue\r\n\r\n<urn:a> "));
    assert_eq!(crate::processes::head_of(&mut socket), "HTTP/1.1 100 Continue");
    socket
}

#[test]
fn a_stopping_gateway_fails_its_health_check_and_finishes_its_requests() {
    let home = Home::small();
    let mut cluster = home.dev();
    let mut hasty = home.gateway("--drain-timeout 0.1");
    let _unfinished = begin_upload(&hasty);
    hasty.process.stop().unwrap();
    assert!(
        hasty.process.output().contains("requests cut off after 0.1 s: 1"),
        "{}",
        hasty.process
    );

    let draining = home.gateway("--drain-delay 1000");
    draining.process.signal(Signal::TERM).unwrap();
    becomes(503, || draining.get("/health").reply().status);
    draining.get("/health?at=recent").refused(503, "draining");
    draining.get("/health/live").expect(200);
    draining.query("ASK {}").expect(200);

    // The nodes of `beam dev` must outlive its requests.
    let mut upload = begin_upload(&cluster);
    cluster.process.signal(Signal::TERM).unwrap();
    becomes(true, || TcpStream::connect(cluster.address()).is_err());
    upload.write_all(b"<urn:p> 1 .").unwrap();
    assert!(std::io::read_to_string(upload).unwrap().starts_with("HTTP/1.1 201"));
    becomes(Some(true), || cluster.process.exit_status().map(|status| status.success()));
}

#[test]
fn http_1_0_gets_the_length_of_a_result_and_needs_no_host_for_health() {
    let home = Home::small();
    let (cluster, beam) = (home.dev(), home.gateway("--body-mib 0.5"));
    cluster.put("default", numbers(1000)).expect(204);
    let get = |target: &str, headers: &str| {
        std::io::read_to_string(beam.send(&format!("GET {target} HTTP/1.0\r\n{headers}\r\n")))
            .unwrap()
    };
    becomes(true, || get("/health", "").starts_with("HTTP/1.0 200"));
    assert!(get("/sparql", "").starts_with("HTTP/1.0 400"));
    assert!(get("/sparql", "Host: other.test\r\n").starts_with("HTTP/1.0 403"));

    let rows = |limit| {
        let target =
            format!("/sparql?format=csv&query=SELECT+*+%7B?a+?b+?c.?d+?e+?f%7D+LIMIT+{limit}");
        get(&target, "Host: localhost\r\n")
    };
    // The second result fits only if the first no longer counts.
    for _ in 0..2 {
        becomes(true, || {
            let response = rows(8000);
            let (head, body) = response.split_once("\r\n\r\n").unwrap();
            head.contains(&format!("content-length: {}\r\n", body.len()))
                && body.lines().count() == 8001
        });
    }
    let too_large = rows(100_000);
    assert!(
        too_large.starts_with("HTTP/1.0 413") && too_large.contains("proxy_http_version 1.1"),
        "{too_large}"
    );
}
