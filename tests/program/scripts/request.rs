//! Sends an HTTP request: `METHOD PATH [ITEM...]`, `query TEXT [ITEM...]` or
//! `update TEXT [ITEM...]`.

use super::outcome::Outcome;
use super::words::value_of;
use crate::processes::{Expect, Home, Server};
use anyhow::{Context, Result, bail};
use reqwest::Method;
use reqwest::header::{HeaderMap, HeaderName};
use std::fs;
use url::form_urlencoded::byte_serialize;

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// What `query` accepts by default: the shortest forms that keep all of a term.
const ROWS_OR_TRIPLES: &str = "text/tab-separated-values, application/n-triples;q=0.9";

#[derive(Default)]
struct Request {
    method: Method,
    /// A path, or the URL of a server with a path.
    target: String,
    parameters: Vec<String>,
    headers: HeaderMap,
    body: Option<Vec<u8>>,
}

pub fn is_request(words: &[&str]) -> bool {
    words.first().is_some_and(|word| METHODS.contains(word) || ["query", "update"].contains(word))
}

pub fn send(
    words: &[&str],
    caller: Option<&str>,
    home: &Home,
    servers: &[(String, Server)],
) -> Result<Outcome> {
    let Request { method, target, parameters, headers, body } = Request::parse(words, home)?;
    let mut newest_first = servers.iter().rev().map(|(_, server)| server);
    let (server, path) = if target.starts_with('/') {
        (newest_first.next().context("no server runs")?, &*target)
    } else {
        let own = newest_first.find_map(|server| Some((server, target.strip_prefix(&server.url)?)));
        own.with_context(|| format!("{target} is not at a server of this script"))?
    };

    let mut path = path.to_owned();
    for parameter in parameters {
        path.push(if path.contains('?') { '&' } else { '?' });
        path += &parameter;
    }
    let mut request = server.request(method, &path).headers(headers);
    if let Some(caller) = caller {
        request = request.bearer_auth(value_of(caller, &home.variables)?);
    }
    if let Some(body) = body {
        request = request.body(body);
    }
    Ok(Outcome::of_reply(request.reply()))
}

impl Request {
    fn parse(words: &[&str], home: &Home) -> Result<Request> {
        let [verb, first, items @ ..] = words else { bail!("name a path or a text") };
        let sparql = match value_of("PREFIXES", &home.variables) {
            Ok(prefixes) => format!("{prefixes} {first}"),
            Err(_) => first.to_string(),
        };
        let mut request = Request { target: "/sparql".into(), ..Request::default() };
        match *verb {
            "query" => {
                request.add_parameter("query", &sparql);
                request.set_header("accept", ROWS_OR_TRIPLES)?;
            }
            "update" => {
                request.method = Method::POST;
                request.set_body("application/sparql-update", sparql.into())?;
            }
            method => {
                request.method = method.parse()?;
                request.target = first.to_string();
            }
        }
        request.add_items(items, home)?;
        Ok(request)
    }

    /// The first of the characters `:=/@` in an item says what it is.
    fn add_items(&mut self, items: &[&str], home: &Home) -> Result<()> {
        let mut form = Vec::new();
        let mut items = items.iter();
        while let Some(item) = items.next() {
            let at =
                item.find([':', '=', '/', '@']).with_context(|| format!("{item} is no item"))?;
            let (name, value) = (&item[..at], &item[at + 1..]);
            match (name, &item[at..=at]) {
                ("", "/") | ("http", ":") => self.target = item.to_string(),
                ("", "@") => {
                    let head =
                        format!("Content-Disposition: form-data; name=f; filename=\"{value}\"");
                    form.extend(format!("--boundary\r\n{head}\r\n\r\n").bytes());
                    form.extend(fs::read(home.path(value))?);
                    form.extend(b"\r\n");
                }
                (_, ":") => self.set_header(name, value)?,
                (_, "=") => self.add_parameter(name, value),
                _ => {
                    let body =
                        items.next().with_context(|| format!("a body must follow {item}"))?;
                    match body.strip_prefix('@') {
                        // Turtle may begin with `@prefix`.
                        Some(file) if !file.contains(' ') => {
                            self.set_body(item, fs::read(home.path(file))?)?
                        }
                        _ => self.set_body(item, body.as_bytes().to_vec())?,
                    }
                }
            }
        }

        if !form.is_empty() {
            form.extend(b"--boundary--\r\n");
            self.set_body("multipart/form-data; boundary=boundary", form)?;
        }
        Ok(())
    }

    fn add_parameter(&mut self, name: &str, value: &str) {
        let value = String::from_iter(byte_serialize(value.as_bytes()));
        self.parameters.push(format!("{name}={value}"));
    }

    fn set_header(&mut self, name: &str, value: &str) -> Result<()> {
        self.headers.insert(name.parse::<HeaderName>()?, value.trim().parse()?);
        Ok(())
    }

    fn set_body(&mut self, media_type: &str, body: Vec<u8>) -> Result<()> {
        self.body = Some(body);
        self.set_header("content-type", media_type)
    }
}
