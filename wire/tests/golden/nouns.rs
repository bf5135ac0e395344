//! Samples of the types that messages and log entries consist of.

use super::values::*;
use super::{Samples, hex};
use beam_wire::codec;
use beam_wire::command::{AccessPath, Bulk, Command, FactRef, NewEpoch, Part, Piece};
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::identity::{ClientRole, Identity, Role};
use beam_wire::message::Kind;
use beam_wire::message::log::{Lag, Member};
use beam_wire::previous_release::Release;
use beam_wire::problem::{AppendTimeout, Restoring};
use beam_wire::*;

pub fn nouns(samples: &mut Samples) {
    for kind in Kind::ALL {
        samples.text("Kind", &format!("{kind:?}"), (kind as u16).to_string());
    }
    for number in 0..=u16::MAX {
        // Codes are numbered without gaps, so the first invalid number is the end.
        let Ok(code) = codec::decode::<Code>(&codec::encode(&number)) else { break };
        assert_eq!(code as u16, number);
        samples.add(&format!("{code:?}"), code);
    }
    samples.add("not-leader", call_error());
    problems(samples);
    samples.add("never", Retry::Never);
    samples.add("later", Retry::Later { after_ms: 300 });
    samples.add("elsewhere", Retry::Elsewhere);
    samples.add("at", Retry::At(name("log-va")));
    samples.add("latest", Position::Latest);
    samples.add("recent", Position::Recent);
    samples.add("at-least", Position::AtLeast(version()));
    samples.add("exact", Position::Exact(version()));
    samples.add("three", raft_bytes());
    samples.add("one", version());
    samples.add("one", transaction());
    samples.add("one", origin());
    for space in Space::ALL {
        samples.add(space.as_str(), space);
    }
    samples.add("half", half());
    samples.add("one", fact());
    for (name, graph) in [
        ("default", GraphPattern::Default),
        ("named", GraphPattern::Named(id("g"))),
        ("any-named", GraphPattern::AnyNamed),
        ("any", GraphPattern::Any),
    ] {
        samples.add(name, Pattern { graph, ..pattern() });
    }
    let roles = vec![Role::Log, Role::View, Role::Api];
    samples.add(
        "node",
        Identity::Node {
            cluster: name("beam"),
            datacenter: name("va"),
            node: name("all-va"),
            roles,
        },
    );
    for (text, role) in [
        ("reader", ClientRole::Reader),
        ("writer", ClientRole::Writer),
        ("admin", ClientRole::Admin),
    ] {
        samples.add(text, Identity::Client { cluster: name("beam"), name: name("me"), role });
    }
    for (name, term) in terms() {
        term.check().unwrap();
        let id = TermId::of(&term);
        samples.add(name, id);
        samples.text("Point", name, format!("{:016x}", id.point().0));
        samples.add(name, term);
    }
    samples.add("default-graph", TermId::DEFAULT_GRAPH);
    samples.text("Point", "default-graph", format!("{:016x}", TermId::DEFAULT_GRAPH.point().0));
    let (s, p, o) = (id("s"), id("p"), id("o"));
    for (name, path) in [
        ("subject-predicate-object", AccessPath::SubjectPredicateObject(s, p, o)),
        ("subject-predicate", AccessPath::SubjectPredicate(s, p)),
        ("predicate-object", AccessPath::PredicateObject(p, o)),
        ("subject", AccessPath::Subject(s)),
        ("predicate", AccessPath::Predicate(p)),
        ("object", AccessPath::Object(o)),
        ("graph", AccessPath::Graph(TermId::DEFAULT_GRAPH)),
        ("everything", AccessPath::Everything),
    ] {
        samples.text("AccessPath", name, format!("{:016x}", path.hash()));
    }
    samples.add("graph", FactRef { subject: 0, predicate: 1, object: 300, graph: Some(2) });
    samples.add("one", genesis());
    samples.add("one", transact());
    for (name, command) in [
        ("genesis", Command::Genesis(genesis())),
        ("transact", Command::Transact(transact())),
        ("upgrade", Command::Upgrade(2)),
        ("begin", Command::Begin(NewEpoch { epoch: Epoch(70_001), kept: LogIndex(5000) })),
        ("part", Command::Part(part())),
        ("piece", Command::Piece(Piece { id: part().id, bytes: vec![2, 0, 0].into() })),
        ("bulk", Command::Bulk(bulk())),
    ] {
        samples.text("Body", name, hex(&command.encode()));
    }
}

/// A deleted fact whose terms are known by id, and an inserted one with a term of its own.
fn part() -> Part {
    let iri = |text: &str| Term::Iri(text.into());
    let fact = |object| FactRef { subject: 1, predicate: 2, object, graph: Some(1) };
    let known = [iri("x:s"), iri("x:p")].iter().map(TermId::of).collect();
    Part {
        id: transact().id,
        terms: vec![iri("x:o")],
        known,
        deletes: vec![fact(1)],
        inserts: vec![fact(0)],
    }
}

fn bulk() -> Bulk {
    let parts = vec![vec![LogIndex(5001)], vec![LogIndex(5002), LogIndex(5003)]];
    Bulk {
        transact: transact(),
        clears: vec![GraphPattern::Default, GraphPattern::AnyNamed],
        parts,
    }
}

fn problems(samples: &mut Samples) {
    let restoring = Restoring {
        role: Role::View,
        done_bytes: 5,
        total_bytes: 2048,
        obstacle: Some("no log".into()),
    };
    let timeout = AppendTimeout { last_refusal: Some("busy".into()) };
    let triples = vec![["x:s", "x:p", "x:o"].map(|iri| Term::Iri(iri.into()))];
    let report = shacl::ValidationReport { triples };
    let violation = shacl::Violation { report, restricted: Default::default() };
    let problems = [
        ("silent", Problem::Silent),
        ("restoring", Problem::Restoring(restoring.into())),
        ("damaged-log", Problem::DamagedLog),
        ("leaving", Problem::Leaving),
        ("damaged-segment", Problem::DamagedSegment),
        ("failing-log-disk", Problem::FailingLogDisk),
        ("older-disk", Problem::OlderDisk),
        ("stalled-leader", Problem::StalledLeader),
        ("no-address", Problem::NoAddress),
        ("fenced", Problem::Fenced),
        ("standby", Problem::Standby),
        ("panicked", Problem::Panicked),
        ("unwritten", Problem::Unwritten { has_panicked: true }),
        ("append-timed-out", Problem::AppendTimedOut(timeout.into())),
        ("no-room", Problem::NoRoom),
        ("violation", Problem::Violation(violation.into())),
        ("upstream-failure", Problem::UpstreamFailure),
        ("missing-database", Problem::MissingDatabase(Box::new("shop".parse().unwrap()))),
    ];
    for (name, problem) in problems {
        samples.add(name, problem);
    }

    Release::Current.encoding(|| {
        let full = CallError::never(Code::Storage, "full").with_problem(Problem::NoRoom);
        samples.add("typed", full);
        samples.add("typed-without-problem", call_error());
        let lag = Lag { bytes: 300, age: std::time::Duration::from_millis(1500) };
        samples.add("one", lag);
        let member = Member {
            node: name("log-va"),
            datacenter: name("va"),
            raft_id: 7,
            voter: true,
            matched: Some(LogIndex(9)),
            lag: Some(lag),
        };
        samples.add("with-lag", member);
    });
}
