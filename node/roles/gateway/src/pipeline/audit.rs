//! What the audit file says of a request. Without such a file, nothing is gathered.

use crate::access::{Caller, Holder};
use crate::http::body::{Response, header};
use crate::http::problem::Problem;
use beam_client::DEFAULT_GRAPH;
use beam_control::telemetry::audit::{Audit, Line};
use beam_control::telemetry::calls::{CANCELLED, OK};
use beam_wire::{DatabaseName, Name, Term, TransactionId, Version};
use hyper::StatusCode;
use hyper::http::request::Parts;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// So much of a path or a parameter is recorded.
const CHARACTERS_MAX: usize = 1000;

/// So many values of one parameter, and so many graphs, are recorded.
const VALUES_MAX: usize = 1000;

/// These parameters of the URL have fields of their own, so that the line of a refused request has
/// them, too.
const PARAMETERS: [&str; 6] = ["graph", "context", "action", "at", "after", "until"];
/// Parameters that may quote data. They are treated as texts are.
const TERMS: [&str; 3] = ["subj", "obj", "subject"];
/// Parameters that are recorded as texts, are secret, or select nothing.
const UNSELECTING: [&str; 6] = ["query", "update", "key", "timeout", "format", "output"];

/// The line of a request. It is written when the last clone is dropped.
#[derive(Clone, Default)]
pub struct Record(Option<Arc<Entry>>);

struct Entry {
    line: Line,
    gathered: Mutex<Gathered>,
}

#[derive(Default)]
struct Gathered {
    /// The values of each parameter that the route has used.
    selection: BTreeMap<String, Vec<String>>,
    /// The graphs that the request writes by name; the default graph has its usual IRI.
    graphs: BTreeSet<String>,
}

impl Entry {
    fn gathered(&self) -> MutexGuard<'_, Gathered> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Deref for Entry {
    type Target = Line;

    fn deref(&self) -> &Line {
        &self.line
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        let Gathered { selection, graphs } = std::mem::take(&mut *self.gathered());
        self.set("selection", (!selection.is_empty()).then(|| json!(selection)));
        self.set(
            "graphs",
            (!graphs.is_empty())
                .then(|| Vec::from_iter(graphs.iter().map(|graph| beginning(graph)))),
        );
    }
}

impl Record {
    pub fn begin(audit: &Audit, head: &Parts, address: IpAddr, trace: u128) -> Record {
        let line = audit.begin();
        line.set("address", address.to_string());
        line.set("method", beginning(head.method.as_str()));
        line.set("path", beginning(&crate::protocols::rdf4j::without_secret(head.uri.path())));
        line.set("trace", format!("{trace:032x}"));
        // This outcome stays if the client leaves, or the gateway stops, before the request has
        // ended.
        line.set("outcome", CANCELLED);

        let query = head.uri.query().unwrap_or_default();
        let known = url::form_urlencoded::parse(query.as_bytes())
            .filter(|(name, _)| PARAMETERS.contains(&&**name));
        known.for_each(|(name, value)| line.set(&name, beginning(&value)));
        Record(Some(Arc::new(Entry { line, gathered: Mutex::default() })))
    }

    pub fn caller(&self, caller: &Caller) {
        let Some(line) = &self.0 else { return };
        let name = caller.token.as_ref().map(Name::as_str);
        line.set("user", name);
        line.set("token", name);
        match &caller.holder {
            Holder::Bearer => {}
            Holder::Anonymous(_) => line.set("anonymous", true),
            Holder::User(user) => {
                line.set("token", user.token.as_ref().map(Name::as_str));
                line.set("issuer", user.issuer.as_str());
                line.set("subject", user.subject.as_str());
                line.set("name", user.name.as_str());
            }
        }
    }

    pub fn database(&self, name: &DatabaseName) {
        if let Some(line) = &self.0 {
            line.set("database", name.as_str());
        }
    }

    /// Parameters or arguments that the route has used.
    pub fn select<'p>(&self, parameters: impl Iterator<Item = (&'p str, &'p str)>) {
        let Some(entry) = &self.0 else { return };
        let selecting = parameters.filter(|(name, _)| !UNSELECTING.contains(name));
        let (terms, others): (Vec<_>, Vec<_>) =
            selecting.partition(|(name, _)| TERMS.contains(name));
        entry.set_terms(terms.into_iter());

        let selection = &mut entry.gathered().selection;
        for (name, value) in others {
            let values = selection.entry(name.to_owned()).or_default();
            values.extend((values.len() < VALUES_MAX).then(|| beginning(value)));
        }
    }

    /// A graph that the request writes; none is the default graph.
    pub fn graph(&self, graph: Option<&Term>) {
        self.add_graph(match graph {
            None => DEFAULT_GRAPH,
            Some(Term::Iri(iri)) => iri,
            Some(_) => "a graph without an IRI",
        });
    }

    /// The request deletes from every graph that its caller may write.
    pub fn all_graphs(&self) {
        self.add_graph("all");
    }

    fn add_graph(&self, name: &str) {
        let Some(entry) = &self.0 else { return };
        let graphs = &mut entry.gathered().graphs;
        if graphs.len() < VALUES_MAX && !graphs.contains(name) {
            graphs.insert(name.to_owned());
        }
    }

    /// The open transaction of the request, by the id that lists of transactions show.
    pub fn transaction(&self, id: TransactionId) {
        if let Some(line) = &self.0 {
            line.set("transaction", format!("{:016x}", id.random as u64));
        }
    }

    /// The version of a write, whatever happens after its commit.
    pub fn written(&self, version: Version) {
        if let Some(line) = &self.0 {
            line.set("version", version.to_string());
        }
    }

    /// Why the request is refused, where its response must not show that.
    pub fn hidden_refusal(&self, why: &str) {
        if let Some(line) = &self.0 {
            line.set("detail", beginning(why));
        }
    }

    /// `operation` is `query` or `update`.
    pub fn text(&self, operation: &str, text: &str) {
        let Some(line) = &self.0 else { return };
        line.set("operation", operation);
        line.set_text(text);
    }

    /// The names and the terms of bound variables, as the request has written them.
    pub fn bindings<'b>(&self, bindings: impl Iterator<Item = (&'b str, &'b str)>) {
        if let Some(line) = &self.0 {
            line.set_bindings(bindings);
        }
    }

    /// The tool that an assistant calls, and the version that it names.
    pub fn tool(&self, name: &str, at: Option<&str>) {
        let Some(line) = &self.0 else { return };
        line.set("tool", name);
        line.set("at", at.map(beginning));
    }

    /// The rows or facts of a result so far, or those of an upload.
    pub fn rows(&self, count: u64) {
        if let Some(line) = &self.0 {
            line.set("rows", count);
        }
    }

    pub fn failed(&self, problem: &Problem) {
        self.failed_with(problem, problem.status);
    }

    /// As [`Record::failed`], for a response with another status than its problem has.
    pub fn failed_with(&self, problem: &Problem, status: StatusCode) {
        self.ended(problem.cause());
        let Some(line) = &self.0 else { return };
        line.set("status", status.as_u16());
        // The messages of other errors may quote data.
        if matches!(problem.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            line.set("detail", beginning(&problem.to_string()));
        }
    }

    /// A response has begun. One that streams has its outcome only at its end.
    pub fn responded(&self, response: &Response, is_streaming: bool) {
        let Some(line) = &self.0 else { return };
        line.set("status", response.status().as_u16());
        if let Some(version) = header(response.headers(), "beam-version") {
            line.set("version", version);
        }

        let gathered = line.gathered();
        let is_ignored = |name: &&str| !gathered.selection.contains_key(*name);
        if response.extensions().get::<Problem>().is_none() {
            PARAMETERS.into_iter().filter(is_ignored).for_each(|name| line.set(name, Value::Null));
        }
        if !is_streaming {
            self.ended(OK);
        }
    }

    pub fn ended(&self, outcome: &'static str) {
        if let Some(line) = &self.0 {
            line.set("outcome", outcome);
        }
    }
}

fn beginning(text: &str) -> String {
    text.chars().take(CHARACTERS_MAX).collect()
}
