//! Samples of the requests that have options, with every option set.

use super::values::version;
use super::{Samples, hex, type_name};
use beam_wire::message::Call;
use beam_wire::message::api::Outcome;
use beam_wire::message::condition::Condition;
use beam_wire::message::history::{ApiHistory, Subset};
use beam_wire::message::loads::ApiHistoryRows;
use beam_wire::message::log::LogTail;
use beam_wire::message::notice::{Noticed, Omissions, UnusableGeometries};
use beam_wire::message::query::{Traversal, Wanted};
use beam_wire::message::request::*;
use beam_wire::message::scope::Scope;
use beam_wire::message::split::{Cut, Offer, Split, SplitReply};
use beam_wire::message::support::Support;
use beam_wire::message::tagged::Encoded;
use beam_wire::message::view::ViewLastWrite;
use beam_wire::{Position, Range, Term, TermId, TransactionId};
use std::fmt::Debug;
use std::time::Duration;

pub fn add(samples: &mut Samples) {
    let at = version();
    let body = || QueryBody::Sparql("ASK {}".into());
    let shape = ["urn:s", "urn:p", "urn:o"].map(|iri| Term::Iri(iri.into()));
    samples.add("sparql", body());
    samples.add("validate", QueryBody::Validate(Validation::new(&[shape], Some("urn:g".into()))));
    samples.add("axioms", QueryBody::CheckAxioms);
    samples.add("two", Support { calls: [(1, vec![]), (300, vec![1, 2])].into() });

    let options = QueryOptions {
        base_iri: Some("urn:base".into()),
        scope: Scope { memory_bytes: Some(300), ..Scope::default() },
        union_default_graph: Some(true),
        infer: Some(false),
        tenant: "ann".parse().ok(),
        federates: true,
        in_transaction: true,
        ..QueryOptions::default()
    };
    request(
        samples,
        ApiEvaluate { body: body(), position: Position::Latest, options: options.clone() },
    );
    request(
        samples,
        ApiPlan {
            body: body(),
            position: Position::Recent,
            analyze: true,
            options: Default::default(),
        },
    );
    request(
        samples,
        ViewEvaluate {
            body: body(),
            at,
            wanted: Wanted::Plan,
            repeatable: true,
            options: options.clone(),
        },
    );
    let bounded = Bounded { position: Position::AtLeast(at), max_age: Duration::from_millis(200) };
    samples.add("one", bounded);
    request(
        samples,
        VersionRequest {
            position: Position::Latest,
            options: VersionOptions { bounded: Some(bounded), trusts_clocks: true },
        },
    );
    let tail = LogTail { linearizable: true, forwarded: false };
    request(
        samples,
        TailRequest { tail, options: TailOptions { trusts_clocks: true, ..Default::default() } },
    );
    let solving = QueryOptions { solves_update: true, ..QueryOptions::default() };
    let solving = ViewEvaluate {
        body: body(),
        at,
        wanted: Wanted::Result,
        repeatable: false,
        options: solving,
    };
    samples.text("ViewEvaluate", "update", hex(&Encoded::of(&solving).bytes()));

    let cut =
        Cut { plan: u64::MAX, join: 7, step: 1, variable: 4, now: Duration::from_millis(1500) };
    let offer = Offer { cut, bounds: std::array::from_fn(|i| TermId([i as u8; 17])) };
    let range = offer.ranges(3, 3000).remove(1);
    samples.add("one", cut);
    samples.add("one", offer.clone());
    samples.add("one", range.clone());
    samples.add("Allowed", Split::Allowed);
    samples.add("Range", Split::Range(range));
    samples.add("Finish", Split::Finish(cut, vec![b"rows"[..].into()]));
    samples.add("Offer", SplitReply::Offer(Box::new(offer)));
    samples.add("Rows", SplitReply::Rows(b"rows"[..].into()));
    samples.add("Declined", SplitReply::Declined);
    let offering = QueryOptions { split: Some(Split::Allowed), ..QueryOptions::default() };
    let offering = ViewEvaluate {
        body: body(),
        at,
        wanted: Wanted::Result,
        repeatable: false,
        options: offering,
    };
    samples.text("ViewEvaluate", "split", hex(&Encoded::of(&offering).bytes()));

    let QueryOptions { base_iri, scope, union_default_graph, infer, tenant, federates, .. } =
        options;
    let condition = Some(Condition { since: at, reads: vec![300], receipt: None });
    let options = UpdateOptions {
        base_iri,
        scope,
        union_default_graph,
        infer,
        tenant,
        federates,
        at_least: Some(at),
        counted: true,
        protects_settings: true,
        condition,
        ..UpdateOptions::default()
    };
    request(
        samples,
        ApiModify { sparql: "DROP ALL".into(), id: TransactionId::new(at.index, 300), options },
    );
    let bindings = vec![("s".to_owned(), Term::Blank("b".into()))];
    let options = QueryOptions { bindings: bindings.clone(), ..QueryOptions::default() };
    let bound = ApiEvaluate { body: body(), position: Position::Latest, options };
    samples.text(type_name::<ApiEvaluate>(), "bound", hex(&Encoded::of(&bound).bytes()));
    let options =
        UpdateOptions { bindings, deletes_from_all_graphs: true, ..UpdateOptions::default() };
    let bound =
        ApiModify { sparql: "DROP ALL".into(), id: TransactionId::new(at.index, 300), options };
    samples.text(type_name::<ApiModify>(), "bound", hex(&Encoded::of(&bound).bytes()));
    let outcome = Outcome { version: at, attempts: 1 };
    samples.add(
        "one",
        UpdateReply { outcome, effect: None, kept_in: Some(Term::Iri("urn:g".into())) },
    );
    let notice = UnusableGeometries { count: 300, example: "e".into() };
    let noticed = Noticed {
        reply: UpdateReply { outcome, effect: None, kept_in: None },
        notice: Some(notice.clone()),
    };
    assert_eq!(Noticed::decode(&noticed.encode()).as_ref(), Ok(&noticed));
    samples.text(type_name::<UnusableGeometries>(), "after-reply", hex(&noticed.encode()));
    let omissions = Omissions { unusable: None, ignored_keys: vec!["k".into()] };
    let with_keys = omissions.clone().encode_after(&noticed.reply);
    assert_eq!(Omissions::decode(&with_keys), Ok((noticed.reply, omissions)));
    samples.text(type_name::<Omissions>(), "keys-after-reply", hex(&with_keys));
    assert_eq!(UnusableGeometries::in_rows(&notice.clone().into_rows()), Ok(Some(notice.clone())));
    samples.text(type_name::<UnusableGeometries>(), "as-rows", hex(&notice.into_rows()));
    let options = TransactOptions { user: "ann".parse().ok(), ..TransactOptions::default() };
    let mut transact = TransactRequest { command: "c".into(), wait: true, options };
    request(samples, transact.clone());
    transact.options.is_user_admin = true;
    samples.text(type_name::<TransactRequest>(), "of-admin", hex(&Encoded::of(&transact).bytes()));
    transact.options.only_deletes = true;
    samples.text(
        type_name::<TransactRequest>(),
        "only-deletes",
        hex(&Encoded::of(&transact).bytes()),
    );

    let ids = vec![TermId::DEFAULT_GRAPH];
    let traversal = Traversal { graph: ids[0], transitions: Vec::new(), nodes: Vec::new() };
    request(
        samples,
        TraverseRequest {
            at,
            range: Range::ALL,
            traversal,
            options: TraverseOptions { graphs: Some(ids.clone()) },
        },
    );
    request(samples, TermsRequest { at, ids, options: TermsOptions { languages_only: true } });
    let read = ViewLastWrite { at, paths: vec![7, 1 << 60] };
    request(samples, LastWriteRequest { read, options: LastWriteOptions { ignores_clears: true } });
    request(
        samples,
        CheckpointRequest { epoch: Some(at.epoch), options: CheckpointOptions { is_packed: true } },
    );
    let history =
        ApiHistory { after: None, until: Position::Latest, subset: Subset::default(), limit: 300 };
    let rows = ApiHistoryRows {
        history,
        listed: Vec::new(),
        options: HistoryOptions { splits_loads: true },
    };
    samples.text("ApiHistoryRows", "splits-loads", hex(&Encoded::of(&rows).bytes()));

    let (query, memory_bytes) = (super::calls::query_text(), 300);
    let options =
        PartialOptions { centre: Some("v3".into()), is_select: true, ..PartialOptions::default() };
    let wanted = Default::default();
    let mut fragment = FragmentRequest {
        at,
        range: beam_wire::Range::ALL,
        fragment: super::views::piece(),
        query,
        memory_bytes,
        wanted,
        options,
    };
    request(samples, fragment.clone());
    fragment.options.ranges = vec![Range::partition(1, 4)];
    samples.text("FragmentRequest", "ranges", hex(&Encoded::of(&fragment).bytes()));
    let set = FragmentRequest {
        options: PartialOptions { is_set: true, ..PartialOptions::default() },
        ..fragment.clone()
    };
    samples.text("FragmentRequest", "set", hex(&Encoded::of(&set).bytes()));
    let id = beam_wire::TermId([1; 17]);
    samples.add("rows", FragmentReply::Rows(Default::default()));
    samples.add("terms", FragmentReply::Terms(vec![(id, vec![0, 1, b'a'].into())]));
    samples.add("left-out", FragmentReply::LeftOut(vec![id]));
    samples.add("lacks-term", FragmentReply::LacksTerm);
}

pub fn request<C: Call + PartialEq + Debug>(samples: &mut Samples, request: C) {
    let encoded = Encoded::of(&request);
    assert_eq!(encoded.decode(), Ok(request));
    samples.text(type_name::<C>(), "one", hex(&encoded.bytes()));
}
