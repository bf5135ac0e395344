//! Transactions of the RDF4J protocol, for the tests of several topics.

use crate::processes::{Expect, Server};
use reqwest::Method;
use reqwest::blocking::RequestBuilder;

impl Server {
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
