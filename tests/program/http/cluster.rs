//! A cluster in a temporary directory, its gateways, and requests to them.

use beam_control::telemetry::traces::plain_http;
use beam_testbed::{Process, TopologyBuilder, eventually};
use beam_wire::Role;
use reqwest::Method;
use reqwest::blocking::{Client, RequestBuilder};
use reqwest::header::HeaderMap;
use std::fmt::Debug;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub const BEAM: &str = env!("CARGO_BIN_EXE_beam");
const PATIENCE: Duration = Duration::from_secs(90);

/// A query that takes hours, and little memory, with the facts of [`numbers`].
pub const ENDLESS: &str = "ASK { ?a ?b ?c FILTER EXISTS { ?d ?e ?f FILTER EXISTS { ?g ?h ?i \
                           FILTER(?c + ?f + ?i < 0) } } }";

/// Turtle with this many facts.
pub fn numbers(count: usize) -> String {
    (0..count).map(|n| format!("<urn:s:{n}> <urn:p> {n} .\n")).collect()
}

/// A path in the repository.
pub fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

pub fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok()
}

/// Waits until `look` returns the expected value.
#[track_caller]
pub fn becomes<T: Debug + PartialEq>(expected: T, look: impl FnMut() -> T) {
    eventually(format!("it is {expected:?}"))
        .sees_blocking(look, |seen| *seen == expected)
        .unwrap();
}

/// The status line and the headers of the next response.
pub fn head_of(socket: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        socket.read_exact(&mut byte).unwrap();
        head.extend(byte);
    }
    String::from_utf8(head).unwrap().trim_end().to_owned()
}

/// The directory in which commands run.
pub struct Home(pub beam_testbed::Home);

impl Home {
    /// With a topology of one node.
    pub fn small() -> Home {
        Home::of(
            TopologyBuilder::new(&["va"]).everywhere("all", &[Role::Log, Role::View, Role::Api]),
        )
    }

    /// With one node, whose transaction ids expire after so many entries.
    pub fn with_window(window: u64) -> Home {
        let node =
            TopologyBuilder::new(&["va"]).everywhere("all", &[Role::Log, Role::View, Role::Api]);
        Home::of(node.with(|topology| topology.verdicts.window = window))
    }

    /// With three datacenters.
    pub fn replicated() -> Home {
        let logs = TopologyBuilder::new(&["va", "or", "ie"]).everywhere("log", &[Role::Log]);
        let apis = logs.everywhere("api", &[Role::Api]);
        Home::of(apis.everywhere("view-a", &[Role::View]).everywhere("view-b", &[Role::View]))
    }

    pub fn of(builder: TopologyBuilder) -> Home {
        let topology =
            builder.with(|topology| topology.verdicts.slots_log2 = 16).build_on_loopback().unwrap();
        Home(beam_testbed::Home::new(BEAM, &topology).unwrap())
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    /// Adds to its topology.toml.
    pub fn configure(&self, settings: &str) {
        let mut file =
            std::fs::File::options().append(true).open(self.path("topology.toml")).unwrap();
        writeln!(file, "{settings}").unwrap();
    }

    pub fn command(&self, line: &str) -> Command {
        let mut command = self.0.command(&[]);
        command.env_clear().args(line.split_whitespace());
        command.envs(std::env::vars_os().filter(|(name, _)| name == "BEAM_MUTANT"));
        command
    }

    /// The output of a command, or its error.
    pub fn run(&self, line: &str) -> Result<String, String> {
        let output = self.command(line).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap().trim().to_owned();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    /// Creates a token, and returns its secret.
    pub fn token(&self, arguments: &str) -> String {
        self.run(&format!("token create {arguments}")).unwrap()
    }

    /// Writes a new certificate to https.pem and https.key.
    pub fn certify(&self) {
        let new =
            rcgen::generate_simple_self_signed(["127.0.0.1".to_owned(), "beam.test".to_owned()])
                .unwrap();
        std::fs::write(self.path("https.pem"), new.cert.pem()).unwrap();
        std::fs::write(self.path("https.key"), new.signing_key.serialize_pem()).unwrap();
    }

    /// `beam dev`, once it serves.
    pub fn dev(&self) -> Server {
        Server::start(&mut self.command("dev --http 127.0.0.1:0")).serving()
    }

    /// `beam serve` with the tokens that exist, once it serves this one.
    pub fn serve_for(&self, token: &str, arguments: &str) -> Server {
        let line = format!("serve --listen 127.0.0.1:0 --tokens tokens.json {arguments}");
        let beam = Server::start(&mut self.command(&line));
        becomes(200, || beam.query("ASK {}").bearer_auth(token).reply().status);
        beam
    }

    /// `beam http` for that cluster.
    pub fn gateway(&self, arguments: &str) -> Server {
        Server::start(&mut self.command(&format!("http --listen 127.0.0.1:0 {arguments}")))
    }
}

/// A process that serves HTTP. It is killed when this is dropped.
pub struct Server {
    pub url: String,
    pub process: Process,
    client: Client,
}

impl Server {
    /// Waits until it has printed its address.
    pub fn start(command: &mut Command) -> Server {
        let url = |log: &str| {
            let url = log
                .split(' ')
                .find(|word| word.contains("://127.0.0.1:") && word.matches('/').count() == 3)?;
            Some(url.rsplit_once('/')?.0.to_owned())
        };
        let mut process = Process::spawn(command).unwrap();
        process.wait_until("an address is printed", |log| url(log).is_some()).unwrap();
        Server::at(url(&process.output()).unwrap(), process)
    }

    pub fn at(url: String, process: Process) -> Server {
        Server { url, process, client: plain_http().no_proxy().timeout(PATIENCE).build().unwrap() }
    }

    /// Waits for a query, and not for `/health`: a server whose health is checked takes longer to
    /// stop.
    pub fn serving(self) -> Server {
        becomes(200, || self.query("ASK {}").reply().status);
        self
    }

    pub fn address(&self) -> &str {
        self.url.split_once("//").unwrap().1
    }

    /// Opens a connection, and sends these bytes.
    pub fn send(&self, text: &str) -> TcpStream {
        let mut socket = TcpStream::connect(self.address()).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        socket.write_all(text.as_bytes()).unwrap();
        socket
    }

    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, format!("{}{path}", self.url))
    }

    pub fn get(&self, path: &str) -> RequestBuilder {
        self.request(Method::GET, path)
    }

    pub fn post(&self, path: &str, media_type: &str, body: impl Into<Vec<u8>>) -> RequestBuilder {
        self.request(Method::POST, path).header("content-type", media_type).body(body.into())
    }

    /// PUT of Turtle. `graph` is the query string.
    pub fn put(&self, graph: &str, body: impl Into<Vec<u8>>) -> RequestBuilder {
        self.request(Method::PUT, &format!("/store?{graph}"))
            .header("content-type", "text/turtle")
            .body(body.into())
    }

    pub fn query(&self, text: &str) -> RequestBuilder {
        self.get(&format!(
            "/sparql?query={}",
            url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>()
        ))
    }

    pub fn update(&self, text: &str) -> RequestBuilder {
        self.post("/sparql", "application/sparql-update", text)
    }

    /// Begins a transaction of the RDF4J protocol. `parameters` is a query string.
    pub fn begin<'a>(&'a self, token: &'a str, parameters: &str) -> Transaction<'a> {
        let begin =
            self.request(Method::POST, &format!("/repositories/default/transactions?{parameters}"));
        let url = begin.bearer_auth(token).expect(201).header("location").to_owned();
        Transaction {
            beam: self,
            token,
            path: url[url.find("/repositories").unwrap()..].to_owned(),
        }
    }

    /// The sum of the samples whose lines have all of these parts.
    pub fn metric(&self, parts: &[&str]) -> f64 {
        let text = self.get("/metrics").expect(200).text();
        let samples = text
            .lines()
            .filter(|line| !line.starts_with('#') && parts.iter().all(|part| line.contains(part)));
        samples.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    }
}

/// An open transaction.
pub struct Transaction<'a> {
    beam: &'a Server,
    pub token: &'a str,
    path: String,
}

impl Transaction<'_> {
    pub fn step(&self, action: &str) -> RequestBuilder {
        self.beam
            .request(Method::PUT, &format!("{}?action={action}", self.path))
            .bearer_auth(self.token)
    }

    pub fn query(&self, text: &str) -> RequestBuilder {
        self.step("QUERY").header("content-type", "application/sparql-query").body(text.to_owned())
    }

    pub fn update(&self, text: &str) -> RequestBuilder {
        self.step("UPDATE")
            .header("content-type", "application/sparql-update")
            .body(text.to_owned())
    }

    /// The status of its commit.
    pub fn commit(&self) -> u16 {
        self.step("COMMIT").reply().status
    }
}

pub struct Reply {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Reply {
    /// Empty if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

/// Sends a request, and checks the response.
pub trait Expect: Sized {
    fn reply(self) -> Reply;

    /// The rows of a query as CSV, sorted, with spaces between them.
    fn rows(self) -> String;

    #[track_caller]
    fn expect(self, status: u16) -> Reply {
        let reply = self.reply();
        assert_eq!(reply.status, status, "{}", reply.text());
        reply
    }

    #[track_caller]
    fn refused(self, status: u16, says: &str) -> Reply {
        let reply = self.expect(status);
        assert_eq!(reply.header("content-type"), "application/problem+json");
        assert!(
            reply.json()["detail"].as_str().unwrap().contains(says),
            "{says:?} is missing: {}",
            reply.text()
        );
        reply
    }
}

impl Expect for RequestBuilder {
    #[track_caller]
    fn reply(self) -> Reply {
        let response = self.send().unwrap();
        Reply {
            status: response.status().as_u16(),
            headers: response.headers().clone(),
            body: response.bytes().unwrap().into(),
        }
    }

    #[track_caller]
    fn rows(self) -> String {
        let text = self.header("accept", "text/csv").expect(200).text();
        let mut rows: Vec<&str> = text.lines().skip(1).collect();
        rows.sort_unstable();
        rows.join(" ")
    }
}
