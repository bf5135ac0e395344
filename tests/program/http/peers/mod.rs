//! The URLs of Fuseki, RDF4J and GraphDB have the meaning of these stores.

mod fuseki;
mod java;
mod meaning;
mod moving;
mod requests;

use crate::processes::{Reply, Server};
use reqwest::blocking::RequestBuilder;

const FORM: &str = "application/x-www-form-urlencoded";

fn encoded(text: &str) -> String {
    url::form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

fn update(server: &Server, path: &str, text: &str) -> RequestBuilder {
    server.post(path, "application/sparql-update", text)
}

/// The sorted lines of a body, without the labels of blank nodes.
fn lines(reply: &Reply) -> Vec<String> {
    let line = |line: &str| {
        Vec::from_iter(
            line.split_whitespace().map(|word| if word.starts_with("_:") { "[]" } else { word }),
        )
        .join(" ")
    };
    let mut lines = Vec::from_iter(reply.text().lines().map(line));
    lines.sort();
    lines
}
