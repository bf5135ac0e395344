//! Which requests count as the same query.
//!
//! One text may be a look-up in one graph, and hours of inference over all of them. So a fingerprint also covers the
//! dataset, the rights and the options. It leaves out what differs between repetitions of the same work: the version,
//! the limits, and the base IRI, which is the address of a gateway. An api node and its view must find the same one.

use super::running::beginning_bytes;
use beam_wire::codec;
use beam_wire::message::contain::QueryText;
use beam_wire::message::options::{Purpose, RequestOptions};
use beam_wire::message::scope::Scope;
use beam_wire::own::is_own_statement;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The fingerprints of [Beam's own statements](beam_wire::own) have these bits, which their fragments carry to views.
const OWN: u64 = 0xffff_ffff << 32;

/// The fingerprint and the beginning of a request.
pub fn request_text(text: &str, scope: &Scope, options: &RequestOptions) -> QueryText {
    let graphs = (&scope.dataset, &scope.read, &scope.write);
    let choices = (options.union_default_graph, options.infer, options.purpose);
    let is_plain = matches!((graphs, choices), ((None, None, None), (None, None, Purpose::Answer)));

    // A plain request has the hash of its text, as in the lists that earlier releases have stored.
    let mut fingerprint = xxh3_64(text.as_bytes());
    if !is_plain {
        fingerprint = xxh3_64_with_seed(&codec::encode(&(graphs, choices)), fingerprint);
    }
    if is_own_statement(text) {
        fingerprint |= OWN;
    }
    QueryText { fingerprint, beginning: text[..beginning_bytes(text)].to_owned() }
}

/// The same for a text without a scope or options.
pub fn query_text(text: &str) -> QueryText {
    request_text(text, &Scope::default(), &RequestOptions::default())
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

    fn fingerprint_with(change: fn(&mut Scope, &mut RequestOptions)) -> u64 {
        let (mut scope, mut options) = Default::default();
        change(&mut scope, &mut options);
        request_text(TEXT, &scope, &options).fingerprint
    }

    #[test]
    fn other_work_has_another_fingerprint() {
        let all = [
            fingerprint_with(|scope, _| scope.memory_bytes = Some(1)),
            fingerprint_with(|scope, _| scope.dataset = Some(Default::default())),
            fingerprint_with(|scope, _| scope.read = Some(Default::default())),
            fingerprint_with(|scope, _| scope.write = Some(Default::default())),
            fingerprint_with(|_, options| options.infer = Some(true)),
            fingerprint_with(|_, options| options.union_default_graph = Some(true)),
            fingerprint_with(|_, options| options.purpose = Purpose::CheckAxioms),
        ];
        assert_eq!(all[0], xxh3_64(TEXT.as_bytes()));
        assert_eq!(BTreeSet::from(all).len(), all.len());
    }

    #[test]
    fn a_changed_copy_of_an_own_statement_is_an_ordinary_one() {
        let own = own_statement(TEXT);
        let texts = [&own, "ASK {}", TEXT, &own.replace("?o", "?x"), &format!("{}a", "é".repeat(20))];
        assert_eq!(texts.map(|text| is_own(query_text(text).fingerprint)), [true, true, false, false, false]);
    }
}
