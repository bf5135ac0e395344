use super::*;
use crate::message::Kind;
use crate::message::api::{ApiWatchFrom, CountedOutcome, Effect, Outcome};
use crate::message::condition::Condition;
use crate::message::kind::{Server, about};
use crate::message::log::{LogAppend, LogAppendMarked, LogFollow, LogRead, Place};
use crate::message::ownership::{ApiBackupDetails, LogBackupDetails, LogBackupUpdate};
use crate::message::query::{Traversal, Wanted};
use crate::message::request::Bounded;
use crate::message::request::*;
use crate::message::scope::Scope;
use crate::message::support::Support;
use crate::{Code, Epoch, LogIndex, Position, Range, Term, TermId, TransactionId, Version};
use std::time::Duration;

const AT: Version = Version { epoch: Epoch(1), index: LogIndex(7) };

fn query(body: QueryBody, options: QueryOptions) -> Encoded {
    Encoded::of(&ApiEvaluate { body, position: Position::Latest, options })
}

fn ask() -> QueryBody {
    QueryBody::Sparql("ASK {}".into())
}

fn update(options: UpdateOptions) -> Encoded {
    Encoded::of(&ApiModify {
        sparql: "DROP ALL".into(),
        id: TransactionId::new(AT.index, 1),
        options,
    })
}

/// What today's node makes of a request that was sent as to a released one. None if that would
/// refuse it.
fn through_release(request: &Encoded, format: u16) -> Option<Encoded> {
    let peer = Support::of_released(format);
    let sent = to_supported(request.clone(), &peer).unwrap().request;
    assert_eq!(sent.options, [], "version 0.1.0 refuses trailing bytes");
    let received = to_current(sent.kind, &sent.bytes()).unwrap();
    peer.has(sent.kind).then(|| received.map_or(sent, |translated| translated.request))
}

#[test]
fn a_release_gets_the_whole_meaning_of_a_request_or_refuses_it() {
    let scope = || Scope { memory_bytes: Some(9), ..Scope::default() };
    let base_iri = || Some("urn:base".to_owned());
    let inferring = || QueryOptions {
        infer: Some(true),
        union_default_graph: Some(false),
        ..Default::default()
    };
    let plan = |options| {
        Encoded::of(&ApiPlan { body: ask(), position: Position::Recent, analyze: true, options })
    };
    let condition = Some(Condition { since: AT, reads: vec![3], receipt: None });
    let traversal =
        Traversal { graph: TermId::DEFAULT_GRAPH, transitions: Vec::new(), nodes: Vec::new() };
    let merged = TraverseOptions { graphs: Some(vec![TermId::DEFAULT_GRAPH]) };
    // Each request has the command format of the first release that serves it.
    let requests = [
        (1, query(ask(), QueryOptions { base_iri: base_iri(), ..Default::default() })),
        (1, query(ask(), QueryOptions { in_transaction: true, ..Default::default() })),
        (2, query(ask(), QueryOptions { scope: scope(), ..Default::default() })),
        (
            3,
            query(
                ask(),
                QueryOptions { scope: scope(), in_transaction: true, ..Default::default() },
            ),
        ),
        (
            3,
            query(
                ask(),
                QueryOptions { tenant: "ann".parse().ok(), federates: true, ..inferring() },
            ),
        ),
        (
            3,
            query(
                QueryBody::Sparql("ASK FROM <urn:x-arq:UnionGraph> {}".into()),
                Default::default(),
            ),
        ),
        (3, query(QueryBody::CheckAxioms, Default::default())),
        (2, plan(Default::default())),
        (3, plan(inferring())),
        (
            1,
            update(UpdateOptions {
                base_iri: base_iri(),
                at_least: Some(AT),
                ..Default::default()
            }),
        ),
        (2, update(UpdateOptions { scope: scope(), counted: true, ..Default::default() })),
        (3, update(UpdateOptions { federates: true, ..Default::default() })),
        (3, update(UpdateOptions { protects_settings: true, ..Default::default() })),
        (3, update(UpdateOptions { condition, ..Default::default() })),
        (1, Encoded::of(&ApiWatchFrom { place: Place::of(AT) })),
        (3, Encoded::of(&ApiBackupDetails { archived: Some(AT) })),
        (
            3,
            Encoded::of(&ViewEvaluate {
                body: ask(),
                at: AT,
                wanted: Wanted::Plan,
                repeatable: true,
                options: inferring(),
            }),
        ),
        (
            3,
            Encoded::of(&TraverseRequest { at: AT, range: Range::ALL, traversal, options: merged }),
        ),
        (
            3,
            Encoded::of(&TermsRequest {
                at: AT,
                ids: Vec::new(),
                options: TermsOptions { languages_only: true },
            }),
        ),
        (1, Encoded::of(&LogAppendMarked { append: LogAppend { epoch: None, forwarded: true } })),
        (
            1,
            Encoded::of(&LogFollow {
                read: LogRead { epoch: None, from: AT.index, follow: true },
                place: None,
            }),
        ),
        (3, Encoded::of(&LogBackupDetails { archived: Some(AT) })),
        (3, Encoded::of(&LogBackupUpdate::Forget("file:///backup".into()))),
    ];
    for (since, request) in requests {
        for format in 1..=3 {
            assert_eq!(
                through_release(&request, format).as_ref(),
                (format >= since).then_some(&request),
                "format {format}"
            );
        }
        assert_eq!(to_supported(request.clone(), &Support::current()).unwrap().request, request);
    }
}

#[test]
fn a_validation_reaches_a_release_as_a_template() {
    let shape = [Term::Blank("s".into()), Term::Iri("urn:p".into()), Term::Iri("urn:o".into())];
    let request = query(
        QueryBody::Validate(Validation::new(&[shape], Some("urn:g".into()))),
        Default::default(),
    );
    let text = "CONSTRUCT {\n_:s <urn:p> <urn:o> .\n} FROM <urn:g> WHERE {}";
    assert_eq!(
        through_release(&request, 3),
        Some(query(QueryBody::ValidateTemplate(text.into()), Default::default()))
    );
}

#[test]
fn a_release_refuses_a_filtered_watch() {
    use crate::message::request::{CatchUp, WatchOptions, WatchRequest};
    let watch = |options| Encoded::of(&WatchRequest { place: Place::of(AT), options });
    let required = [
        WatchOptions { graphs: Some(Default::default()), ..Default::default() },
        WatchOptions { only_data: true, ..Default::default() },
        WatchOptions { catch_up: Some(CatchUp::Snapshot), ..Default::default() },
    ];
    for format in 1..=3 {
        for options in &required {
            let refusal = to_supported(watch(options.clone()), &Support::of_released(format)).err();
            assert_eq!(
                refusal.map(|error| error.code),
                Some(crate::Code::UnknownKind),
                "{options:?}"
            );
        }
        let reporting = watch(WatchOptions { reports_at: Some(AT.index), ..Default::default() });
        assert_eq!(through_release(&reporting, format), Some(watch(Default::default())));
    }
}

#[test]
fn only_ignorable_options_are_left_out() {
    let transact = |user| {
        let options = TransactOptions { user, ..TransactOptions::default() };
        Encoded::of(&TransactRequest { command: "c".into(), wait: true, options })
    };
    let for_user = transact("ann".parse().ok());
    assert_eq!(through_release(&for_user, 3), Some(for_user.clone()));
    assert_eq!(through_release(&for_user, 2), Some(transact(None)));

    let mut peer = Support::current();
    peer.calls.insert(Kind::ApiModify as u16, Vec::new());
    let sent = |options| {
        to_supported(update(options), &peer).map(|sent| sent.request).map_err(|error| error.code)
    };
    assert_eq!(
        sent(UpdateOptions { counted: true, ..Default::default() }),
        Ok(update(Default::default()))
    );
    assert_eq!(
        sent(UpdateOptions { protects_settings: true, ..Default::default() }),
        Err(Code::UnknownKind)
    );
}

#[test]
fn replies_are_translated_at_both_ends() {
    let outcome = Outcome { version: AT, attempts: 2 };
    let effect = Some(Effect { inserted: 1, deleted: 0, exact: true });
    let reply = UpdateReply { outcome, effect, kept_in: Some(Term::Iri("urn:g".into())) };
    let counted = codec::encode(&CountedOutcome { outcome, effect });

    for (format, released, effect) in
        [(1, codec::encode(&outcome), None), (2, counted.clone(), effect), (3, counted, effect)]
    {
        let sent = to_supported(update(Default::default()), &Support::of_released(format)).unwrap();
        let served = to_current(sent.request.kind, &sent.request.bytes()).unwrap().unwrap();
        let on_wire = served.replies.unwrap()(&codec::encode(&reply)).unwrap();
        assert_eq!(on_wire, [released]);
        let received = sent.replies.unwrap()(&on_wire[0]).unwrap();
        assert_eq!(received, [codec::encode(&UpdateReply { outcome, effect, kept_in: None })]);
    }
}

#[test]
fn a_release_reads_the_latest_version_instead_of_a_bounded_one() {
    let bounded = Some(Bounded { position: Position::Recent, max_age: Duration::from_millis(200) });
    let request = |bounded| {
        let options = QueryOptions { bounded, ..Default::default() };
        Encoded::of(&ApiEvaluate { body: ask(), position: Position::Latest, options })
    };
    for format in 1..=3 {
        let sent = |bounded| {
            to_supported(request(bounded), &Support::of_released(format)).unwrap().request
        };
        assert_eq!(sent(bounded), sent(None));
    }
}

#[test]
fn a_release_refuses_bindings_and_deletes_from_all_graphs() {
    let bindings = || vec![("s".to_owned(), Term::Blank("b".into()))];
    let options = || QueryOptions { bindings: bindings(), ..Default::default() };
    let requests = [
        query(ask(), options()),
        Encoded::of(&ApiPlan {
            body: ask(),
            position: Position::Recent,
            analyze: false,
            options: options(),
        }),
        Encoded::of(&ViewEvaluate {
            body: ask(),
            at: AT,
            wanted: Wanted::Result,
            repeatable: false,
            options: options(),
        }),
        update(UpdateOptions { bindings: bindings(), ..Default::default() }),
        update(UpdateOptions { deletes_from_all_graphs: true, ..Default::default() }),
    ];
    for request in requests {
        for format in 1..=3 {
            let refusal = to_supported(request.clone(), &Support::of_released(format)).err();
            assert_eq!(
                refusal.map(|error| error.code),
                Some(Code::UnknownKind),
                "{:?}",
                request.kind
            );
        }
    }
}

#[test]
fn the_table_names_the_kinds_that_are_translated() {
    for kind in Kind::ALL {
        let is_translated = !matches!(to_current(kind, &[]), Ok(None));
        assert_eq!(is_translated, about(kind).server == Server::Translated, "{kind:?}");
    }
}
