//! Samples of the calls to views.

use super::Samples;
use super::calls::*;
use super::values::*;
use beam_wire::command::Verdict;
use beam_wire::message::Kind;
use beam_wire::message::fragment::*;
use beam_wire::message::query::*;
use beam_wire::message::search;
use beam_wire::message::view::*;
use beam_wire::*;
use bytes::Bytes;

/// As [`super::calls::of_kind`].
pub fn of_kind(samples: &mut Samples, kind: Kind) -> [&'static str; 3] {
    match kind {
        Kind::ViewPlaces => {
            samples.add("one", ViewPlaces);
            let view =
                ViewPlace { status: view_status(), place: Some(place()), rollback: Rollback::No };
            samples.add("serving", view);
            samples.add("no", Rollback::No);
            samples.add("able", Rollback::Able);
            samples.add("begun", Rollback::Begun);
            names::<ViewPlaces>(kind)
        }
        Kind::ViewStatus => {
            samples.add("watch", ViewStatus { watch: true });
            samples.add("serving", view_status());
            samples.add(
                "booting",
                ViewStatusReply { epoch: None, state: ViewState::Booting, ..view_status() },
            );
            samples
                .add("draining", ViewStatusReply { state: ViewState::Draining, ..view_status() });
            samples.add("damaged", ViewStatusReply { state: ViewState::Damaged, ..view_status() });
            names::<ViewStatus>(kind)
        }
        Kind::ViewLookup => {
            let patterns = vec![pattern()];
            samples.add(
                "one",
                ViewLookup { at: version(), space: Space::Subject, range: half(), patterns },
            );
            samples.add("one", LookupChunk { facts: vec![(300, fact())] });
            names::<ViewLookup>(kind)
        }
        Kind::ViewTerms => {
            samples.add("one", ViewTerms { at: version(), ids: vec![id("s")] });
            samples.add("one", TermsChunk { terms: vec![(0, iri("s"))] });
            names::<ViewTerms>(kind)
        }
        Kind::ViewVerdict => {
            samples.add("one", ViewVerdict { at: version() });
            for (name, verdict) in verdicts() {
                samples.add(name, verdict);
            }
            names::<ViewVerdict>(kind)
        }
        Kind::ViewCount => {
            let patterns = vec![pattern()];
            samples.add(
                "one",
                ViewCount {
                    at: version(),
                    space: Space::Object,
                    range: half(),
                    patterns,
                    limit: 100,
                },
            );
            samples.add("two", Counts { counts: vec![0, 100] });
            names::<ViewCount>(kind)
        }
        Kind::ViewCopy => {
            let interval = |to: Option<&'static [u8]>| KeyInterval {
                from: Bytes::from_static(b"abc"),
                to: to.map(Bytes::from_static),
            };
            let wanted = vec![interval(Some(b"abd")), interval(None)];
            samples.add(
                "one",
                ViewCopy { at: version(), space: Space::Subject, range: half(), wanted },
            );
            let fact = |deleted| CopiedFact {
                shared: 17,
                rest: Bytes::from_static(b"xyz"),
                inserted: LogIndex(300),
                deleted,
            };
            let term = CopiedTerm { id: id("s"), text: Bytes::from_static(b"text") };
            let facts = vec![fact(None), fact(Some(LogIndex(400)))];
            let chunk = CopyChunk { oldest: LogIndex(9), done: None, facts, terms: vec![term] };
            samples.add("more", chunk.clone());
            samples.add("done", CopyChunk { done: Some(interval(None)), ..chunk });
            names::<ViewCopy>(kind)
        }
        Kind::ViewCheckpoint => {
            samples.add("one", ViewCheckpoint { epoch: Some(Epoch(3)) });
            let pieces = vec![(Bytes::from_static(b"head"), Bytes::from_static(b"value"))];
            samples.add("one", CheckpointChunk { at: version(), pieces });
            names::<ViewCheckpoint>(kind)
        }
        Kind::ViewImage => {
            samples.add(
                "one",
                ViewImage {
                    serves: vec![Served { space: Space::Term, range: Range::ALL }],
                    layout: 2,
                },
            );
            let file = FileHashes { bytes: 700, block_bytes: 512, blocks: vec![1, u64::MAX] };
            samples.add("segment", ImageChunk::Segment(file.clone()));
            samples.add("history", ImageChunk::History(file));
            samples.add(
                "rows",
                ImageChunk::Rows { table: 5, rows: vec![("head".into(), "value".into())] },
            );
            samples.add("end", ImageChunk::End { progress: "progress".into() });
            names::<ViewImage>(kind)
        }
        Kind::ViewCut => {
            let serves = vec![Served { space: Space::Term, range: Range::ALL }];
            let wanted = vec![Served { space: Space::Term, range: Range::partition(0, 2) }];
            samples.add(
                "one",
                ViewCut {
                    serves,
                    layout: 4,
                    at: version(),
                    wanted: wanted.clone(),
                    receiver: wanted,
                },
            );
            samples.add("working", CutChunk::Working(700));
            samples.add(
                "segment",
                CutChunk::Segment(FileHashes { bytes: 5, block_bytes: 512, blocks: vec![1] }),
            );
            let summary = CutSummary {
                oldest: LogIndex(9),
                frequent: vec![[id("o"), id("p")]],
                indexes: Vec::new(),
            };
            samples
                .add("database", CutChunk::Database(beam_wire::DatabaseId(300), summary.clone()));
            samples.add("end", CutChunk::End(summary));
            names::<ViewCut>(kind)
        }
        Kind::ViewBlock => {
            let file = FileHashes { bytes: 5, block_bytes: 512, blocks: vec![1] }.id();
            let serves = vec![Served { space: Space::Term, range: Range::ALL }];
            samples.add("one", ViewBlock { serves, file, block: 300 });
            samples.add("one", FileBlock { bytes: "block".into() });
            names::<ViewBlock>(kind)
        }
        Kind::ViewNext => {
            samples.add("one", ViewNext { cursor: 300, close: true });
            names::<ViewNext>(kind)
        }
        Kind::ViewEstimate => {
            let (predicate, graph) = (Some(TermId([1; 17])), fact::GraphPattern::Any);
            let patterns = vec![fact::Pattern { subject: None, predicate, object: None, graph }];
            samples.add("one", ViewEstimate { at: version(), range: Range::ALL, patterns });
            samples.add("one", Estimate { facts: 300, subjects: 20, objects: 1 });
            names::<ViewEstimate>(kind)
        }
        Kind::ViewScan => {
            let [subject, predicate, object, graph] = [1, 2, 3, 0].map(|byte| TermId([byte; 17]));
            let pattern = fact::Pattern {
                subject: None,
                predicate: None,
                object: Some(object),
                graph: fact::GraphPattern::Any,
            };
            let from = Some(fact::Fact { subject, predicate, object, graph });
            samples.add(
                "one",
                ViewScan {
                    at: version(),
                    space: Space::Object,
                    range: Range::ALL,
                    pattern,
                    from,
                    limit: 300,
                },
            );
            names::<ViewScan>(kind)
        }
        Kind::ViewTraverse => {
            let (predicate, required) = (Some(TermId([1; 17])), Some(TermId([2; 17])));
            let transitions =
                vec![Transition { from: 300, to: Some(7), predicate, inverse: true, required }];
            let traversal = Traversal {
                graph: TermId::DEFAULT_GRAPH,
                transitions,
                nodes: vec![(300, TermId([3; 17]))],
            };
            samples.add("one", ViewTraverse { at: version(), range: Range::ALL, traversal });
            samples.add("one", AdjacencyLists { lists: vec![(0, 1)], ids: vec![3; 34].into() });
            names::<ViewTraverse>(kind)
        }
        Kind::ViewSample => {
            let (at, range) = (version(), Range::ALL);
            samples.add("one", ViewSample { at, range, predicates: vec![TermId([1; 17])] });
            samples.add("one", ObjectSample { objects: vec![TermId([2; 17])] });
            names::<ViewSample>(kind)
        }
        Kind::ViewRules => {
            samples.add("one", ViewRules);
            samples.add("format", ViewRulesReply { at: LogIndex(70_000), format: Some(2) });
            samples.add("booting", ViewRulesReply { at: LogIndex(0), format: None });
            names::<ViewRules>(kind)
        }
        Kind::ViewInstances => {
            samples.add("watch", ViewInstances { watch: true });
            let serving = Instance {
                number: 0,
                status: view_status(),
                copied: None,
                disk_bytes: Some(1 << 30),
            };
            let booting =
                ViewStatusReply { epoch: None, state: ViewState::Booting, ..view_status() };
            let copying =
                Instance { number: 1, status: booting, copied: Some(70_000), disk_bytes: None };
            let topology = view_status().serves;
            let instances = vec![serving, copying];
            samples
                .add("two", ViewInstancesReply { instances, topology, free_bytes: Some(1 << 40) });
            samples.add(
                "watched",
                ViewInstancesReply { instances: vec![], topology: vec![], free_bytes: None },
            );
            names::<ViewInstances>(kind)
        }
        Kind::ViewProblems => {
            samples.add("one", ViewProblems);
            samples.add(
                "cannot-apply",
                ViewProblem::CannotApply { index: LogIndex(300), why: "a".into() },
            );
            samples.add("disk-full", ViewProblem::DiskFull);
            samples.add("disk-failed", ViewProblem::DiskFailed { why: "a".into() });
            samples.add("other-log", ViewProblem::OtherLog { why: "a".into() });
            samples.add("diverged", ViewProblem::Diverged { why: "a".into() });
            samples.add("one", ViewProblemsReply { problems: vec![(2, ViewProblem::DiskFull)] });
            names::<ViewProblems>(kind)
        }
        Kind::ViewSearch => names::<search::ViewSearch>(kind),
        Kind::ViewSearchWindows => names::<beam_wire::message::spatial::ViewSearchWindows>(kind),
        Kind::ViewAllIndexes => names::<beam_wire::message::indexes::ViewAllIndexes>(kind),
        Kind::ViewDifference => names::<ViewDifference>(kind),
        Kind::ViewEffects => names::<ViewEffects>(kind),
        Kind::ViewMarks => names::<ViewMarks>(kind),
        Kind::ViewErase => {
            samples.add("one", ViewErase { oldest: version(), until: LogIndex(5000) });
            samples.add(
                "one",
                Erased { needs_log_after: LogIndex(5000), has_pins: true, has_parts: false },
            );
            names::<ViewErase>(kind)
        }
        Kind::ViewSave => {
            samples.add("one", ViewSave);
            names::<ViewSave>(kind)
        }
        Kind::ViewHold => {
            samples.add("one", ViewHold { serves: view_status().serves });
            names::<ViewHold>(kind)
        }
        Kind::ViewDrop => {
            samples.add("one", ViewDrop { serves: view_status().serves });
            names::<ViewDrop>(kind)
        }
        Kind::ViewVerify => {
            let served = Served { space: Space::Object, range: Range::partition(1, 3) };
            let of = |count, member: &str| RangeChecksum {
                served,
                count,
                sum: SetHash::of(member.as_bytes()),
            };
            let request = ViewVerify { serves: vec![served], at: version(), scan: None };
            samples.add("sums", request.clone());
            samples.add("scan", ViewVerify { scan: Some(LogIndex(300)), ..request });
            let reply = ViewVerifyReply {
                sums: vec![of(70_000, "facts")],
                verdicts: SetHash::of_pair(1, 2),
                scanned: None,
            };
            samples.add("sums", reply.clone());
            let scanned =
                ScanReport { past: vec![of(2, "past")], oldest: LogIndex(200), records: 210_002 };
            samples.add("scan", ViewVerifyReply { scanned: Some(scanned), ..reply });
            names::<ViewVerify>(kind)
        }
        Kind::ViewLoad => {
            samples.add("one", ViewLoad);
            samples.add("one", view_load());
            names::<ViewLoad>(kind)
        }
        Kind::ViewVerdicts => {
            samples.add("one", ViewVerdicts { after: LogIndex(300), at: version() });
            let verdicts =
                vec![(LogIndex(300), Verdict::Committed), (LogIndex(302), Verdict::Expired)];
            samples.add("two", VerdictsChunk { verdicts });
            names::<ViewVerdicts>(kind)
        }
        Kind::ViewLastWrite => {
            samples.add("one", ViewLastWrite { at: version(), paths: vec![7, 1 << 60] });
            samples.add(
                "one",
                LastWrite { log: place().log, index: LogIndex(7), judged: LogIndex(300) },
            );
            names::<ViewLastWrite>(kind)
        }
        _ => panic!("{kind:?} has no samples"),
    }
}

pub fn piece() -> Piece {
    Piece {
        sparql: "SELECT * { ?s ?p ?o }".into(),
        default_graphs: vec![TermId::DEFAULT_GRAPH],
        named_graphs: None,
        share: [1, 300],
        given: vec!["s".into()],
        numbers: vec![7],
        keys: vec![1; 17].into(),
        returned: vec!["o".into()],
        counted: true,
    }
}
