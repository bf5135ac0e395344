//! Samples of the messages of each call.

use super::values::*;
use super::{Samples, type_name};
use beam_wire::command::Verdict;
use beam_wire::message::api::*;
use beam_wire::message::condition::*;
use beam_wire::message::contain::*;
use beam_wire::message::fragment::*;
use beam_wire::message::health::*;
use beam_wire::message::hello::*;
use beam_wire::message::history;
use beam_wire::message::log::*;
use beam_wire::message::metrics::*;
use beam_wire::message::node::*;
use beam_wire::message::prefixes::*;
use beam_wire::message::query::*;
use beam_wire::message::raft::*;
use beam_wire::message::request;
use beam_wire::message::scope::*;
use beam_wire::message::view::*;
use beam_wire::message::{Call, Kind};
use beam_wire::*;
use std::time::Duration;

/// Adds samples of the request, item and reply of a call, and returns the names of their types. A
/// new kind fails the test until it has a case here, or among the calls to views.
pub fn of_kind(samples: &mut Samples, kind: Kind) -> [&'static str; 3] {
    macro_rules! raft {
        ($name:ident) => {{
            samples.add("one", $name { envelope: envelope(), body: raft_bytes() });
            names::<$name>(kind)
        }};
    }
    match kind {
        Kind::Hello => {
            samples.add("raft", Greeting { lane: Lane::Raft, hello: hello() });
            samples.add("view", hello());
            samples.add(
                "client",
                Hello {
                    datacenter: None,
                    epoch: None,
                    serves: vec![],
                    roles: vec!["writer".into()],
                    ..hello()
                },
            );
            names::<Greeting>(kind)
        }
        Kind::ApiEvaluate => {
            let shape = Shape::Solutions { variables: vec!["x".into(), "y".into()] };
            samples.add("head-rows", QueryReply::Head { version: version(), shape });
            samples.add(
                "head-ask",
                QueryReply::Head { version: version(), shape: Shape::Boolean(true) },
            );
            samples.add("head-graph", QueryReply::Head { version: version(), shape: Shape::Graph });
            samples.add("rows", QueryReply::Rows(vec![vec![Some(iri("s")), None]]));
            samples.add("triples", QueryReply::Triples(vec![[iri("s"), iri("p"), iri("o")]]));
            samples
                .add("summary", QueryReply::Summary { facts_fetched: 300, requests: 4, hedges: 1 });
            samples.add("rows", Shape::Solutions { variables: vec!["x".into()] });
            samples.add("reads", QueryReply::Reads { fine: vec![1, u64::MAX], coarse: vec![300] });
            let scope = Scope {
                dataset: Some(Dataset {
                    default: vec!["urn:a".into()],
                    named: vec!["urn:b".into()],
                }),
                read: Some(GraphSet { default: true, named: ["urn:a".into()].into() }),
                write: Some(GraphSet::default()),
                memory_bytes: Some(70_000),
            };
            samples.add("all", scope);
            names::<request::ApiEvaluate>(kind)
        }
        Kind::ApiPlan => {
            let traffic = vec![Traffic {
                view: name("view"),
                datacenter: name("va"),
                calls: 2,
                hedges: 1,
                bytes: 300,
            }];
            let (label, time) = ("join".into(), Duration::from_millis(76));
            let operators = vec![Operator { depth: 1, label, estimate: 2, rows: 3, time, traffic }];
            samples.add("one", QueryPlan { version: version(), operators });
            names::<request::ApiPlan>(kind)
        }
        Kind::ApiModify => {
            samples.add("one", Outcome { version: version(), attempts: 2 });
            let (outcome, effect) = (
                Outcome { version: version(), attempts: 1 },
                Effect { inserted: 1, deleted: 300, exact: true },
            );
            samples.add("one", effect);
            samples.add("unknown", CountedOutcome { outcome, effect: None });
            samples.add("counted", CountedOutcome { outcome, effect: Some(effect) });
            let receipt = Some(Receipt { key: 300, shelf: 7, text: "x".into() });
            let condition = Condition { since: version(), reads: vec![300], receipt };
            samples.add("all", condition);
            names::<request::ApiModify>(kind)
        }
        Kind::ViewPartial => {
            samples.add("one", super::views::piece());
            let ids = vec![1; 17].into();
            samples.add(
                "one",
                PieceRows { ids, keys: vec![7], columns: vec![vec![0]], counts: vec![300] },
            );
            let filters = vec![("o".into(), vec![1; 8].into())];
            let options = FragmentOptions {
                space: Space::Object,
                rechecked: vec!["p".into()],
                filters,
                limit: Some(300),
            };
            let rows = PieceRows {
                keys: vec![7],
                columns: vec![vec![u32::MAX]],
                counts: vec![300],
                ..PieceRows::default()
            };
            samples.add("one", FragmentRows { rows, are_undecided: true });
            samples.add("all", options);
            names::<request::FragmentRequest>(kind)
        }
        Kind::ViewEvaluate => {
            samples.add("result", Wanted::Result);
            samples.add("plan", Wanted::Plan);
            samples.add("analysis", Wanted::Analysis);
            samples.add("working", ResultChunk::Working);
            samples.add("head", ResultChunk::Head(Shape::Graph));
            samples.add("rows", ResultChunk::Rows("rows".into()));
            samples.add("more", ResultChunk::More { cursor: 300 });
            samples.add("end", ResultChunk::End { facts: 300, plan: vec![] });
            let all = fact::Pattern {
                subject: None,
                predicate: None,
                object: None,
                graph: fact::GraphPattern::Default,
            };
            samples.add(
                "reads",
                ResultChunk::Rows(beam_wire::message::request::ReadPatterns(vec![all]).into_rows()),
            );
            names::<request::ViewEvaluate>(kind)
        }
        Kind::NodeSpace => names::<beam_wire::message::space::NodeSpace>(kind),
        Kind::NodeVitals => names::<beam_wire::message::vitals::NodeVitals>(kind),
        Kind::NodeTurn => names::<beam_wire::message::turn::NodeTurn>(kind),
        Kind::LogRepairs => names::<beam_wire::message::repairs::LogRepairs>(kind),
        Kind::ApiRepairs => names::<beam_wire::message::repairs::ApiRepairs>(kind),
        Kind::ApiSize => names::<beam_wire::message::space::ApiSize>(kind),
        Kind::ApiVitals => names::<beam_wire::message::vitals::ApiVitals>(kind),
        Kind::ApiAge => {
            samples.add("one", beam_wire::message::age::ApiAge);
            let age = Some(std::time::Duration::from_secs(2));
            samples.add("standby", beam_wire::message::age::Behind::Standby { age, stopped: None });
            samples.add("fenced", beam_wire::message::age::Behind::Fenced("why".into()));
            samples.add("age", age);
            names::<beam_wire::message::age::ApiAge>(kind)
        }
        Kind::ApiReady => names::<beam_wire::message::vitals::ApiReady>(kind),
        Kind::NodeConfig => names::<beam_wire::message::config::NodeConfig>(kind),
        Kind::NodeRevocations => {
            samples.add("one", NodeRevocations { list: "name=alice 1767225600 00\n".into() });
            samples.add("none", NodeRevocationsReply { list: String::new() });
            names::<NodeRevocations>(kind)
        }
        Kind::NodeRenewals => {
            samples
                .add("two", NodeRenewals { certificates: vec![vec![0x30, 0], vec![0x30, 1, 5]] });
            samples.add("one", NodeRenewalsReply { refused: vec!["why".into()] });
            names::<NodeRenewals>(kind)
        }
        Kind::NodeOwnRenewal => {
            samples.add("key", NodeOwnRenewal { public_key: vec![1, 2, 3] });
            samples.add("none", NodeOwnRenewalReply { certificate: None });
            samples.add("some", NodeOwnRenewalReply { certificate: Some(vec![0x30, 0]) });
            names::<NodeOwnRenewal>(kind)
        }
        Kind::NodeMetrics => {
            let mut durations = Histogram::default();
            durations.record(Duration::from_millis(62));
            let reply = NodeMetricsReply {
                software: "0.1.0".into(),
                roles: vec!["log".into()],
                started: Duration::from_secs(300),
                not_before: Duration::from_secs(1),
                not_after: Duration::from_secs(70_000),
                panics: 2,
                round_trips: vec![(name("or"), Duration::from_millis(60))],
                calls: vec![CallMetrics {
                    call: "query".into(),
                    outcomes: vec![("ok".into(), 1)],
                    durations,
                }],
                log: Some(log_status()),
                views: None,
                api: None,
            };
            samples.add("one", NodeMetrics);
            samples.add("one", reply);
            names::<NodeMetrics>(kind)
        }
        Kind::LogWitness => {
            let promised = Promised { vote: Some((4, 300)), committed: Some(LogIndex(70_000)) };
            samples.add("one", promised);
            samples.add("one", LogWitness { raft_id: 300, promised });
            samples.add("one", LogWitnessReply { promised, matched: Some(LogIndex(70_001)) });
            samples.add("none", LogWitnessReply::default());
            names::<LogWitness>(kind)
        }
        Kind::ApiHealth => {
            let reply = ApiHealthReply {
                log: vec![log_status()],
                api: vec![NodeStatus {
                    node: name("api-va"),
                    datacenter: name("va"),
                    status: Ok(()),
                }],
                members: vec![(name("log-or"), Pace::Behind { entries: 300 })],
                views: vec![(name("a"), Pace::Ahead)],
                problems: vec![(name("b"), ViewProblem::DiskFull)],
            };
            samples.add("one", ApiHealth);
            samples.add("one", reply);
            samples.add("behind", Pace::Behind { entries: 300 });
            samples.add("stalled", Pace::Stalled { entries: 1 });
            samples.add("ahead", Pace::Ahead);
            names::<ApiHealth>(kind)
        }
        Kind::ApiMetrics => {
            let node = NodeStatus {
                node: name("log-va"),
                datacenter: name("va"),
                status: Err(beam_wire::Complaint::plain("no answer")),
            };
            samples.add("one", ApiMetrics);
            samples
                .add("one", ApiMetricsReply { nodes: vec![node], age: Duration::from_millis(76) });
            names::<ApiMetrics>(kind)
        }
        Kind::NodeKinds => {
            samples.add("one", beam_wire::message::node::NodeKinds);
            samples.add("two", beam_wire::message::node::NodeKindsReply { kinds: vec![1, 300] });
            names::<beam_wire::message::node::NodeKinds>(kind)
        }
        Kind::ApiAddPrefixes => {
            samples.add(
                "one",
                ApiAddPrefixes { id: transaction(), prefixes: vec![("a".into(), "urn:a".into())] },
            );
            names::<ApiAddPrefixes>(kind)
        }
        Kind::ApiVersion => {
            samples.add("one", ApiVersion { position: Position::Recent });
            names::<ApiVersion>(kind)
        }
        Kind::ApiGraph => {
            samples.add("one", ApiGraph { graph: Some(iri("urn:a")), position: Position::Latest });
            names::<ApiGraph>(kind)
        }
        Kind::LogAppendMarked => {
            samples.add("client", LogAppend { epoch: None, forwarded: false });
            samples.add("forwarded", LogAppend { epoch: Some(Epoch(3)), forwarded: true });
            let first = Proposal { origin: None, body: vec![1, 0, 0, 2, 2].into() };
            let second = Proposal { origin: Some(origin()), body: vec![].into() };
            samples.add("two", Proposals { proposals: vec![first, second] });
            samples.add(
                "two",
                Appended { epoch: Epoch(3), indexes: vec![LogIndex(1), LogIndex(300)] },
            );
            samples.add(
                "client",
                LogAppendMarked { append: LogAppend { epoch: None, forwarded: false } },
            );
            let appended = Appended { epoch: Epoch(3), indexes: vec![LogIndex(300)] };
            samples.add("one", AppendedMarked { appended, newest_mark: LogIndex(7) });
            names::<LogAppendMarked>(kind)
        }
        Kind::LogTail => {
            samples.add("linearizable", LogTail { linearizable: true, forwarded: false });
            names::<LogTail>(kind)
        }
        Kind::LogInfo => {
            samples.add("one", LogInfo);
            samples.add("leader", log_info());
            let unborn = LogInfoReply {
                epoch: None,
                last: None,
                committed: None,
                leader: None,
                members: vec![],
                ..log_info()
            };
            samples.add("unborn", unborn);
            names::<LogInfo>(kind)
        }
        Kind::LogDiscard => {
            samples.add(
                "one",
                LogDiscard { epoch: Epoch(3), before: LogIndex(1000), forwarded: true },
            );
            names::<LogDiscard>(kind)
        }
        Kind::LogStatus => {
            samples.add("one", LogStatus);
            samples.add("drained", log_status());
            samples.add(
                "full",
                LogStatusReply { last_term: None, free_bytes: None, full: true, ..log_status() },
            );
            names::<LogStatus>(kind)
        }
        Kind::LogChange => {
            let asked = [
                ("add", Change::Add { node: name("log-or"), datacenter: name("or") }),
                ("promote", Change::Promote { nodes: vec![name("log-or"), name("log-ie")] }),
                (
                    "remove",
                    Change::Remove {
                        members: vec![MemberName { node: name("log-or"), raft_id: Some(300) }],
                    },
                ),
                ("replace", Change::Replace { node: name("log-or") }),
                ("lead", Change::Lead { node: name("log-or") }),
                ("drain", Change::Drain { datacenter: name("or") }),
                ("return", Change::Return { datacenter: name("or") }),
            ];
            for (which, change) in asked {
                samples
                    .add(which, LogChange { epoch: None, change, apply: None, forwarded: false });
            }
            let change = Change::Remove {
                members: vec![MemberName { node: name("log-or"), raft_id: None }],
            };
            let apply = Some(Apply { seen: LogIndex(300), force: true });
            samples
                .add("apply", LogChange { epoch: Some(Epoch(3)), change, apply, forwarded: true });
            samples.add("done", LogChangeReply { plan: plan(), done: Some(version()) });
            let other = Plan {
                drained: vec![name("ie")],
                leader: Some(name("log-va")),
                nothing_to_do: true,
                waits: Some("log-or holds 12 of 300 entries".into()),
                refused: Some("no majority without va".into()),
                impossible: Some(beam_wire::Complaint::plain("the last voter")),
                ..plan()
            };
            samples.add("refused", LogChangeReply { plan: other, done: None });
            names::<LogChange>(kind)
        }
        Kind::LogRecover => {
            let seen = LogEnd {
                raft_id: 300,
                epoch: Some(Epoch(3)),
                term: Some(9),
                last: Some(LogIndex(70_000)),
            };
            let order = |part| RecoverOrder {
                token: 1 << 60,
                node: name("log-va"),
                seen: seen.clone(),
                part,
            };
            samples.add("ask", LogRecover { order: None });
            let refound = RecoverPart::Refound { epoch: Epoch(70_001) };
            samples.add("refound", LogRecover { order: Some(order(refound)) });
            let set_aside = RecoverPart::SetAside { epoch: Epoch(70_001), founder: name("log-va") };
            samples.add("set-aside", LogRecover { order: Some(order(set_aside)) });
            let with_committed =
                RecoverPart::Continue { epoch: Epoch(70_001), committed: LogIndex(69_000) };
            samples.add("continue", LogRecover { order: Some(order(with_committed)) });
            let found =
                RecoverPart::Found { base: base(), epochs: log_status().epochs, log: place().log };
            samples.add("found", LogRecover { order: Some(order(found)) });
            let survivor = LogRecoverReply {
                status: log_status(),
                voters: vec![vec![1, 300], vec![300]],
                majority_ms_ago: None,
                leader_ms_ago: Some(12_000),
                pending: None,
            };
            samples.add("survivor", survivor.clone());
            samples.add(
                "leader",
                LogRecoverReply { majority_ms_ago: Some(20), pending: Some(1 << 60), ..survivor },
            );
            names::<LogRecover>(kind)
        }
        Kind::LogFollow => {
            samples
                .add("follow", LogRead { epoch: Some(Epoch(3)), from: LogIndex(1), follow: true });
            let data = Entry::Data { origin: origin(), body: vec![1, 0, 0, 2, 2].into() };
            let entries = vec![Entry::Skip, data];
            samples.add(
                "two",
                Entries { epoch: Epoch(3), committed: LogIndex(9), first: LogIndex(1), entries },
            );
            samples.add(
                "none",
                Entries {
                    epoch: Epoch(3),
                    committed: LogIndex(9),
                    first: LogIndex(1),
                    entries: vec![],
                },
            );
            let read = LogRead { epoch: None, from: LogIndex(300), follow: true };
            samples.add("proving", LogFollow { read: read.clone(), place: Some(place()) });
            samples.add("new", LogFollow { read, place: None });
            let entries = Entries {
                epoch: Epoch(3),
                committed: LogIndex(301),
                first: LogIndex(300),
                entries: vec![Entry::Skip],
            };
            samples.add("one", Followed { entries, log: place().log, leader: place().leader });
            names::<LogFollow>(kind)
        }
        Kind::LogProve => {
            use Standing::*;
            samples.add("two", LogProve { places: vec![place(), Place::of(version())] });
            let reply = LogProveReply {
                raft_id: 300,
                epoch: Some(Epoch(3)),
                epochs: log_status().epochs,
                first: LogIndex(200),
                lineage: Some(Lineage { log: LogIdentity(1 << 60), base: Some(base()) }),
                last_leader: place().leader,
                members_at: place().leader.zip(Some(LogIndex(7))),
                standings: vec![Holds, NotYet, Truncated, Lost, Newer, Foreign],
            };
            samples.add("all", reply);
            names::<LogProve>(kind)
        }
        Kind::LogPlace => {
            samples.add("one", LogPlace { place: place() });
            samples.add("complete", place());
            names::<LogPlace>(kind)
        }
        Kind::ApiPlace => {
            samples.add("one", ApiPlace { place: place() });
            names::<ApiPlace>(kind)
        }
        Kind::ApiWatchFrom => {
            let inserted = FactChange {
                inserted: true,
                fact: [iri("s"), iri("p"), iri("o")],
                graph: Some(iri("g")),
            };
            let deleted = FactChange { inserted: false, graph: None, ..inserted.clone() };
            samples.add("inserted", inserted.clone());
            samples.add("deleted", deleted.clone());
            let changes = vec![deleted, inserted];
            samples.add("changes", WatchReply::Changes { version: version(), last: true, changes });
            samples.add("reached", WatchReply::Reached(version()));
            samples.add("one", ApiWatchFrom { place: place() });
            samples
                .add("reached", Watched { reply: WatchReply::Reached(version()), place: place() });
            names::<ApiWatchFrom>(kind)
        }
        Kind::RaftPipe => raft!(RaftPipe),
        Kind::RaftVote => raft!(RaftVote),
        Kind::RaftSnapshot => raft!(RaftSnapshot),
        Kind::RaftTransfer => raft!(RaftTransfer),
        Kind::RaftHeartbeat => raft!(RaftHeartbeat),
        Kind::LogContact => {
            samples.add("one", LogContact);
            samples.add("in_contact", LogContactReply { in_contact: true });
            names::<LogContact>(kind)
        }
        Kind::ApiQueries => {
            samples.add("one", ApiQueries { cancel: Some(300) });
            let (sparql, time) = ("ASK {}".into(), Duration::from_millis(76));
            samples.add(
                "one",
                QueryRecord {
                    id: 300,
                    client: name("reader"),
                    sparql,
                    time,
                    outcome: Some("ok".into()),
                },
            );
            names::<ApiQueries>(kind)
        }
        Kind::ClientClaim => {
            samples.add(
                "one",
                ClientClaim {
                    trace: 300,
                    span: 7,
                    running: vec![name("a")],
                    lost: vec![name("b")],
                },
            );
            samples.add("granted", ClaimReply::Granted);
            samples.add("wait", ClaimReply::Wait);
            samples.add("stop", ClaimReply::Stop(vec![name("a"), name("b")]));
            names::<ClientClaim>(kind)
        }
        Kind::ApiRetry => {
            samples.add("one", ApiRetry { nodes: vec![name("a")] });
            samples.add(
                "one",
                ApiRetryReply { nodes: vec![Involvement::Silent], is_datacenter_lost: true },
            );
            names::<ApiRetry>(kind)
        }
        Kind::NodeRequest => {
            samples.add("one", NodeRequest { trace: 300 });
            samples.add("idle", Involvement::Idle);
            samples.add("running", Involvement::Running);
            samples.add("ended", Involvement::Ended);
            samples.add("silent", Involvement::Silent);
            names::<NodeRequest>(kind)
        }
        Kind::ApiProgress => {
            samples.add("one", ApiProgress);
            samples.add("one", ApiProgressReply { is_evaluating: true });
            names::<ApiProgress>(kind)
        }
        Kind::NodeSuspects => {
            let [completed_at, allowed_at, at] = [1, 2, 300].map(Duration::from_secs);
            let incidents = vec![Incident { id: 7, node: name("a"), at, is_hang: true }];
            let suspect = Suspect { query: query_text(), incidents, allowed_at, completed_at };
            samples.add("one", NodeSuspects { suspects: vec![suspect] });
            names::<NodeSuspects>(kind)
        }
        Kind::ApiQuarantine => {
            samples.add("one", ApiQuarantine);
            names::<ApiQuarantine>(kind)
        }
        Kind::ApiAllIndexes => names::<beam_wire::message::indexes::ApiAllIndexes>(kind),
        Kind::LogBackupDetails => names::<beam_wire::message::ownership::LogBackupDetails>(kind),
        Kind::LogBackupUpdate => names::<beam_wire::message::ownership::LogBackupUpdate>(kind),
        Kind::ApiBackupDetails => names::<beam_wire::message::ownership::ApiBackupDetails>(kind),
        Kind::LogClock => names::<LogClock>(kind),
        Kind::LogStamps => names::<LogStamps>(kind),
        Kind::ApiVersionAt => names::<history::ApiVersionAt>(kind),
        Kind::ApiPast => names::<history::ApiPast>(kind),
        Kind::ApiDifference => names::<history::ApiDifference>(kind),
        Kind::ApiRevert => names::<history::ApiRevert>(kind),
        Kind::ApiHistoryRows => names::<beam_wire::message::loads::ApiHistoryRows>(kind),
        Kind::ApiFindLoad => names::<beam_wire::message::loads::ApiFindLoad>(kind),
        Kind::ViewDatabases => names::<beam_wire::message::database::ViewDatabases>(kind),
        Kind::ApiDatabases => names::<beam_wire::message::database::ApiDatabases>(kind),
        Kind::ApiChangeDatabase => names::<beam_wire::message::database::ApiChangeDatabase>(kind),
        Kind::ApiTransactions => names::<beam_wire::message::open::ApiTransactions>(kind),
        Kind::ApiBegin => names::<beam_wire::message::open::ApiBegin>(kind),
        Kind::ApiStep => names::<beam_wire::message::open::ApiStep>(kind),
        Kind::ApiKeepAlive => names::<beam_wire::message::open::ApiKeepAlive>(kind),
        Kind::ApiCommit => names::<beam_wire::message::open::ApiCommit>(kind),
        Kind::ApiRollback => names::<beam_wire::message::open::ApiRollback>(kind),
        Kind::LogScan => {
            samples.add("one", LogScan { from: LogIndex(1), to: LogIndex(5000) });
            names::<LogScan>(kind)
        }
        Kind::LogSeal => {
            samples.add("one", LogSeal);
            samples.add("one", LogIndex(5000));
            names::<LogSeal>(kind)
        }
        Kind::ApiCommitted => {
            samples.add("one", ApiCommitted { id: transaction() });
            samples.add("not-yet", CommittedReply { at: version(), committed: None });
            samples
                .add("committed", CommittedReply { at: version(), committed: Some(LogIndex(300)) });
            names::<ApiCommitted>(kind)
        }
        Kind::ApiTransact => {
            samples.add("one", ApiTransact { command: vec![1, 0, 0].into(), wait: true });
            samples.add("blind", TransactReply { version: version(), verdict: None });
            samples.add(
                "committed",
                TransactReply { version: version(), verdict: Some(Verdict::Committed) },
            );
            names::<ApiTransact>(kind)
        }
        Kind::ApiStatus => {
            samples.add("one", ApiStatus);
            let log =
                NodeStatus { node: name("log-va"), datacenter: name("va"), status: Ok(log_info()) };
            let views = NodeStatus {
                node: name("view-va-1a"),
                datacenter: name("va"),
                status: Err(beam_wire::Complaint::plain("no answer")),
            };
            samples.add("error", views.clone());
            let reply = ApiStatusReply {
                node: name("api-va"),
                datacenter: name("va"),
                recent: Some(version()),
                log: vec![log],
                views: vec![views],
                hedges: 1,
                requests: 300,
            };
            samples.add("one", reply);
            names::<ApiStatus>(kind)
        }
        Kind::ApiLoad => {
            samples.add("one", ApiLoad);
            let view = NodeStatus {
                node: name("view-va-1a"),
                datacenter: name("va"),
                status: Ok(view_load()),
            };
            let (out, views) = (vec![name("view-va-1b")], vec![view]);
            let reply = ApiLoadReply {
                requests: 300,
                hedges: 10,
                probes: 2,
                out,
                running: 16,
                waiting: 5,
                refused: 70_000,
                views,
            };
            samples.add("one", reply);
            names::<ApiLoad>(kind)
        }
        _ => super::views::of_kind(samples, kind),
    }
}

pub fn query_text() -> QueryText {
    QueryText { fingerprint: 300, beginning: "ASK {}".into() }
}

pub fn place() -> Place {
    Place {
        log: Some(LogIdentity(1 << 60)),
        version: version(),
        leader: Some(LeaderId { term: 9, raft_id: 300 }),
        proposed: Some(Proposed { index: LogIndex(299), boot: 1 << 40, sequence: 7 }),
        format: Some(2),
        graphs: None,
    }
}

pub fn base() -> Base {
    Base { version: version(), epoch: Epoch(70_001), format: 2 }
}

pub fn names<C: Call>(kind: Kind) -> [&'static str; 3] {
    assert_eq!(C::KIND, kind);
    [type_name::<C>(), type_name::<C::Item>(), type_name::<C::Reply>()]
}
