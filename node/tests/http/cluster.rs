//! A cluster in a temporary directory, its gateways, and requests to them.

use beam_node::local::ports::free_address;
use reqwest::Method;
use reqwest::blocking::{Client, RequestBuilder};
use reqwest::header::HeaderMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use tempfile::{NamedTempFile, TempDir};

pub const BEAM: &str = env!("CARGO_BIN_EXE_beam");
const PATIENCE: Duration = Duration::from_secs(90);

/// A query that takes hours, and little memory, with the facts of [`numbers`].
pub const ENDLESS: &str =
    "ASK { ?a ?b ?c FILTER EXISTS { ?d ?e ?f FILTER EXISTS { ?g ?h ?i FILTER(?c + ?f + ?i < 0) } } }";

/// Turtle with this many facts.
pub fn numbers(count: usize) -> String {
    (0..count).map(|n| format!("<urn:s:{n}> <urn:p> {n} .\n")).collect()
}

/// A path in the repository.
pub fn source(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// Says so even when the output of tests is captured.
pub fn skip(what: &str, why: &str) {
    std::io::stderr().write_all(format!("SKIPPED {what}: {}\n", why.trim()).as_bytes()).unwrap();
}

pub fn is_installed(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok()
}

#[track_caller]
pub fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE, "timed out: {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// The directory in which commands run.
pub struct Home(TempDir);

impl Home {
    /// With a topology of one node.
    pub fn small() -> Home {
        Home::of(&["va"], &[("all", r#""log", "view", "api""#)])
    }

    /// With three datacenters.
    pub fn replicated() -> Home {
        Home::of(
            &["va", "or", "ie"],
            &[("log", r#""log""#), ("api", r#""api""#), ("view-a", r#""view""#), ("view-b", r#""view""#)],
        )
    }

    fn of(datacenters: &[&str], nodes: &[(&str, &str)]) -> Home {
        let address = || free_address().unwrap();
        let mut text = format!(
            "cluster = 'beam'\nzone = 'beam.test'\n[dns]\nservers = ['{}']\n[verdicts]\nslots_log2 = 16\n",
            address()
        );
        for datacenter in datacenters {
            text += &format!("[[datacenter]]\nname = '{datacenter}'\n");
            for (name, roles) in nodes {
                text += &format!("[[node]]\nname = '{name}-{datacenter}'\ndatacenter = '{datacenter}'\n");
                text += &format!("roles = [{roles}]\naddress = '{}'\n", address());
            }
        }
        let home = Home(tempfile::tempdir().unwrap());
        std::fs::write(home.path("topology.toml"), text).unwrap();
        home
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }

    pub fn command(&self, line: &str) -> Command {
        let mut command = Command::new(BEAM);
        command.current_dir(self.0.path()).env_clear().args(line.split_whitespace());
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

    /// `beam dev`, once it serves.
    pub fn dev(&self) -> Server {
        Server::start(&mut self.command("dev --http 127.0.0.1:0")).serving()
    }

    /// `beam http` for that cluster.
    pub fn gateway(&self, arguments: &str) -> Server {
        Server::start(&mut self.command(&format!("http --listen 127.0.0.1:0 {arguments}")))
    }
}

/// A process that serves HTTP. It is killed when this is dropped.
pub struct Server {
    pub url: String,
    pub process: Child,
    log: NamedTempFile,
    client: Client,
}

impl Server {
    /// Waits until it has printed its address.
    pub fn start(command: &mut Command) -> Server {
        let (log, client) =
            (NamedTempFile::new().unwrap(), Client::builder().no_proxy().timeout(PATIENCE).build().unwrap());
        let mut server =
            Server { url: String::new(), process: command.stderr(log.reopen().unwrap()).spawn().unwrap(), log, client };
        eventually("an address is printed", || {
            let log = server.log();
            assert!(server.process.try_wait().unwrap().is_none(), "{log}");
            let url =
                log.split(' ').filter(|word| word.contains("://127.0.0.1:")).find(|url| url.matches('/').count() == 3);
            url.map(|url| url.rsplit_once('/').unwrap().0.clone_into(&mut server.url)).is_some()
        });
        server
    }

    pub fn serving(self) -> Server {
        eventually("the cluster serves", || self.get("/health").reply().status == 200);
        self
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap()
    }

    pub fn address(&self) -> &str {
        self.url.split_once("//").unwrap().1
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
        self.request(Method::PUT, &format!("/store?{graph}")).header("content-type", "text/turtle").body(body.into())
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

    /// The sum of the samples whose lines have all of these parts.
    pub fn metric(&self, parts: &[&str]) -> f64 {
        let text = self.get("/metrics").expect(200).text();
        let samples =
            text.lines().filter(|line| !line.starts_with('#') && parts.iter().all(|part| line.contains(part)));
        samples.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
        print!("{}", self.log());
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
        assert!(reply.json()["detail"].as_str().unwrap().contains(says), "{says:?} is missing: {}", reply.text());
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
