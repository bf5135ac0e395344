//! A process that serves HTTP, requests to it, and checks of its responses.

use super::{SHORT_PAUSE_MS, becomes};
use beam_control::telemetry::traces::plain_http;
use beam_testbed::{Process, eventually};
use reqwest::Method;
use reqwest::blocking::{Client, RequestBuilder};
use reqwest::header::HeaderMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(90);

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
        let look = || (process.exit_status(), url(&process.output()));
        let waiting = eventually("an address is printed").every_ms(SHORT_PAUSE_MS);
        let seen = waiting.sees_blocking(look, |(ended, url)| ended.is_some() || url.is_some());
        let Ok((None, Some(url))) = seen else { panic!("{seen:?}: {process}") };
        Server::at(url, process)
    }

    pub fn at(url: String, process: Process) -> Server {
        Server { url, process, client: http_client() }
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
        let encoded = String::from_iter(url::form_urlencoded::byte_serialize(text.as_bytes()));
        self.get(&format!("/sparql?query={encoded}"))
    }

    pub fn update(&self, text: &str) -> RequestBuilder {
        self.post("/sparql", "application/sparql-update", text)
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

/// A client for servers on loopback.
pub fn http_client() -> Client {
    plain_http().no_proxy().timeout(PATIENCE).build().unwrap()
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
