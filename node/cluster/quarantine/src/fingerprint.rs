//! Which requests count as the same query.
//!
//! One text may be a look-up in one graph, and hours of inference over all of them. So a
//! fingerprint also covers the database, the dataset, the rights, the bindings and the options. It
//! leaves out what differs between repetitions of the same work: the version, the limits, and the
//! base IRI, which is the address of a gateway. An api node and its view must find the same one.

use super::running::beginning_bytes;
use beam_wire::message::contain::QueryText;
use beam_wire::message::request::{ApiModify, QueryBody, QueryOptions};
use beam_wire::message::scope::Scope;
use beam_wire::own::is_own_statement;
use beam_wire::{DatabaseId, Term, codec};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The fingerprints of [Beam's own statements](beam_wire::own) have these bits, which their
/// fragments carry to views.
const OWN: u64 = 0xffff_ffff << 32;

/// The fingerprint and the beginning of a query.
pub fn request_text(body: &QueryBody, options: &QueryOptions) -> QueryText {
    let choices = [options.union_default_graph, options.infer];
    let hash = with_bindings(hash(body.content(), &options.scope, choices), &options.bindings);
    let fingerprint = match body {
        QueryBody::Sparql(_) | QueryBody::Retired => hash,
        QueryBody::Validate(validation) => {
            xxh3_64_with_seed(&codec::encode(&validation.graph), hash)
        }
        QueryBody::CheckAxioms => hash | OWN,
    };
    with_beginning(fingerprint, body.label())
}

/// The same for an update.
pub fn update_text(ApiModify { sparql, options, .. }: &ApiModify) -> QueryText {
    let choices = [options.union_default_graph, options.infer];
    let hash = with_bindings(hash(sparql.as_bytes(), &options.scope, choices), &options.bindings);
    with_beginning(
        if options.deletes_from_all_graphs { xxh3_64_with_seed(b"all graphs", hash) } else { hash },
        sparql,
    )
}

/// The same for a text without options.
pub fn query_text(text: &str) -> QueryText {
    with_beginning(xxh3_64(text.as_bytes()), text)
}

/// The same request in a database. One that harms nodes there is not refused in another.
pub fn in_database(text: QueryText, database: DatabaseId) -> QueryText {
    if database.is_default() || is_own(text.fingerprint) {
        return text;
    }
    QueryText {
        fingerprint: xxh3_64_with_seed(&text.fingerprint.to_le_bytes(), database.0),
        ..text
    }
}

/// A plain request has the hash of its text, as in the lists that version 0.1.0 has stored.
fn hash(content: &[u8], scope: &Scope, choices: [Option<bool>; 2]) -> u64 {
    match (&scope.dataset, &scope.read, &scope.write, choices) {
        (None, None, None, [None, None]) => xxh3_64(content),
        options => xxh3_64_with_seed(&codec::encode(&options), xxh3_64(content)),
    }
}

/// Other terms make other work, as they would in the text.
fn with_bindings(hash: u64, bindings: &[(String, Term)]) -> u64 {
    if bindings.is_empty() { hash } else { xxh3_64_with_seed(&codec::encode(&bindings), hash) }
}

fn with_beginning(hash: u64, text: &str) -> QueryText {
    let fingerprint = if is_own_statement(text) { hash | OWN } else { hash };
    QueryText { fingerprint, beginning: text[..beginning_bytes(text)].to_owned() }
}

/// Whether a fingerprint is that of one of Beam's own statements.
pub(super) fn is_own(fingerprint: u64) -> bool {
    fingerprint & OWN == OWN
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_wire::own::own_statement;
    use std::collections::BTreeSet;

    const TEXT: &str = "ASK { ?s ?p ?o }";

    fn fingerprint_with(change: fn(&mut QueryBody, &mut QueryOptions)) -> u64 {
        let mut body = QueryBody::Sparql(TEXT.into());
        let mut options = QueryOptions::default();
        change(&mut body, &mut options);
        request_text(&body, &options).fingerprint
    }

    #[test]
    fn other_work_has_another_fingerprint() {
        let all = [
            fingerprint_with(|_, options| options.scope.memory_bytes = Some(1)),
            fingerprint_with(|_, options| options.scope.dataset = Some(Default::default())),
            fingerprint_with(|_, options| options.scope.read = Some(Default::default())),
            fingerprint_with(|_, options| options.scope.write = Some(Default::default())),
            fingerprint_with(|_, options| options.infer = Some(true)),
            fingerprint_with(|_, options| options.union_default_graph = Some(true)),
            fingerprint_with(|_, options| options.bindings = vec![("s".into(), Term::string("a"))]),
            fingerprint_with(|_, options| options.bindings = vec![("s".into(), Term::string("b"))]),
            fingerprint_with(|body, _| *body = QueryBody::CheckAxioms),
            in_database(query_text(TEXT), DatabaseId(7)).fingerprint,
        ];
        assert_eq!(all[0], xxh3_64(TEXT.as_bytes()));
        assert_eq!(BTreeSet::from(all).len(), all.len());
    }

    #[test]
    fn a_changed_copy_of_an_own_statement_is_an_ordinary_one() {
        let own = own_statement(TEXT);
        let texts =
            [&own, "ASK {}", TEXT, &own.replace("?o", "?x"), &format!("{}a", "é".repeat(20))];
        assert_eq!(
            texts.map(|text| is_own(query_text(text).fingerprint)),
            [true, true, false, false, false]
        );
    }
}
