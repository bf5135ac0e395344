//! Questions to views in memory, which answer, are slow or fail as a test says, and record what was asked of them.

use super::*;
use crate::lookup::{Estimates, HarmlessPieces, Lookups, TermCache};
use beam_engine::Source;
use beam_remote::testing::view;
use beam_remote::view::{Record, View, Waiting};
use beam_wire::env::UdpSockets;
use beam_wire::env::sim::SimDns;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::Kind;
use beam_wire::message::view::{LookupChunk, TermsChunk, ViewLookup, ViewTerms};
use beam_wire::{Code, Epoch, Fact, LogIndex, Term, TermId, codec};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt};
use std::collections::BTreeMap;
use std::time::Duration;

/// How a view answers.
#[derive(Clone)]
enum Behavior {
    AnswersAfter(Duration),
    FailsAfter(Duration, Code),
    /// Answers, but has lost all terms.
    LacksTerms,
}

struct Fake {
    view: View,
    behavior: Behavior,
}

#[derive(Clone)]
struct FakeViews {
    env: Env,
    shared: Arc<Shared>,
}

struct Shared {
    fakes: Mutex<BTreeMap<Name, Fake>>,
    facts: Vec<Fact>,
    terms: BTreeMap<TermId, Term>,
    asked: Mutex<Vec<String>>,
    dropped: Mutex<Vec<Name>>,
}

impl FakeViews {
    /// Views of [`facts`], without terms.
    fn new() -> FakeViews {
        FakeViews::with_terms(BTreeMap::new())
    }

    fn with_terms(terms: BTreeMap<TermId, Term>) -> FakeViews {
        let (fakes, asked, dropped) = (Mutex::default(), Mutex::default(), Mutex::default());
        let shared = Shared { fakes, facts: facts(), terms, asked, dropped };
        FakeViews {
            env: Env::with_sizes(Arc::new(SimDns::default()), Arc::new(UdpSockets), Sizes::tiny()),
            shared: Arc::new(shared),
        }
    }

    /// A view of partition `i` of `n`, in all spaces, for each of these names.
    fn add(&self, names: &str, (i, n): (u32, u32), home: bool, behavior: Behavior) {
        let serves = Space::ALL.map(|space| (space, Range::partition(i, n)));
        for name in names.split(' ') {
            let view = View { home, record: Arc::new(Record::new(home)), ..view(name, &serves, 10) };
            self.shared.fakes.lock().unwrap().insert(view.node.clone(), Fake { view, behavior: behavior.clone() });
        }
    }

    fn set(&self, name: &str, behavior: Behavior) {
        self.shared.fakes.lock().unwrap().get_mut(&Name::new(name).unwrap()).unwrap().behavior = behavior;
    }

    fn change(&self, name: &str, change: impl FnOnce(&mut beam_wire::message::view::ViewStatusReply)) {
        self.shared.fakes.lock().unwrap().get_mut(&Name::new(name).unwrap()).unwrap().view.set(change);
    }

    fn asked(&self) -> String {
        std::mem::take(&mut *self.shared.asked.lock().unwrap()).join(" ")
    }

    fn dropped(&self) -> Vec<Name> {
        std::mem::take(&mut *self.shared.dropped.lock().unwrap())
    }
}

impl Views for FakeViews {
    fn table(&self) -> Arc<[View]> {
        self.shared.fakes.lock().unwrap().values().map(|f| f.view.clone()).collect()
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    fn call<C: Call>(
        &self,
        view: &View,
        asking: Asking,
        request: C,
        _: Instant,
    ) -> BoxStream<'static, Result<C::Reply, CallError>> {
        let behavior = self.shared.fakes.lock().unwrap()[&view.node].behavior.clone();
        self.shared.asked.lock().unwrap().push(view.node.to_string());
        let mut waiting = Waiting::start(&self.env, view, asking);
        let mut running = Running { shared: self.shared.clone(), view: view.node.clone(), over: false };
        let (env, shared) = (self.env.clone(), self.shared.clone());
        let answer = async move {
            let result = match behavior {
                Behavior::AnswersAfter(delay) => {
                    env.sleep(delay).await;
                    waiting.answered();
                    Ok(shared.answer::<C>(&request))
                }
                Behavior::LacksTerms => {
                    env.sleep(ms(2)).await;
                    waiting.answered();
                    Ok(vec![])
                }
                Behavior::FailsAfter(delay, code) => {
                    env.sleep(delay).await;
                    waiting.failed();
                    Err(CallError::elsewhere(code, format!("{code:?}")))
                }
            };
            running.end();
            result
        };
        // One reply for each fact, so that chunks count.
        stream::once(answer)
            .flat_map(|answer| {
                stream::iter(match answer {
                    Ok(replies) => replies.into_iter().map(Ok).collect(),
                    Err(error) => vec![Err(error)],
                })
            })
            .boxed()
    }
}

struct Running {
    shared: Arc<Shared>,
    view: Name,
    over: bool,
}

impl Running {
    fn end(&mut self) {
        self.over = true;
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if !self.over {
            self.shared.dropped.lock().unwrap().push(self.view.clone());
        }
    }
}

impl Shared {
    fn answer<C: Call>(&self, request: &C) -> Vec<C::Reply> {
        let replies: Vec<Vec<u8>> = match C::KIND {
            Kind::ViewLookup => {
                let ViewLookup { space, range, patterns, .. } = codec::decode(&codec::encode(request)).unwrap();
                let here = self.facts.iter().filter(|f| range.contains(f.point(space)));
                let found = here.flat_map(|fact| {
                    let numbers = (0..patterns.len()).filter(|i| patterns[*i].matches(fact));
                    numbers.map(|number| LookupChunk { facts: vec![(number as u32, *fact)] }).collect::<Vec<_>>()
                });
                found.map(|chunk| codec::encode(&chunk)).collect()
            }
            Kind::ViewTerms => {
                let ViewTerms { ids, .. } = codec::decode(&codec::encode(request)).unwrap();
                let known = ids.iter().enumerate().filter_map(|(i, id)| Some((i as u32, self.terms.get(id)?.clone())));
                vec![codec::encode(&TermsChunk { terms: known.collect() })]
            }
            other => panic!("{other:?} is not asked here"),
        };
        replies.iter().map(|bytes| codec::decode(bytes).unwrap()).collect()
    }
}

const AT: Version = Version { epoch: Epoch(1), index: LogIndex(10) };

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn term(text: &str) -> Term {
    Term::Iri(format!("urn:a-name-that-is-too-long-to-be-in-its-id:{text}"))
}

fn id(text: &str) -> TermId {
    TermId::of(&term(text))
}

fn facts() -> Vec<Fact> {
    let fact = |s: usize, p: usize| {
        let [subject, predicate, object] = [format!("s{s}"), format!("p{p}"), format!("o{}", s % 7)].map(|t| id(&t));
        Fact { subject, predicate, object, graph: TermId::DEFAULT_GRAPH }
    };
    (0..40).flat_map(|s| (0..3).map(move |p| fact(s, p))).collect()
}

fn pattern(subject: Option<&str>, predicate: Option<&str>, object: Option<&str>) -> Pattern {
    let [subject, predicate, object] = [subject, predicate, object].map(|t| t.map(id));
    Pattern { subject, predicate, object, graph: GraphPattern::Any }
}

struct Asker {
    views: FakeViews,
    fanout: Fanout<FakeViews>,
    terms: TermCache,
    estimates: Estimates,
    harmless: HarmlessPieces,
}

impl Asker {
    fn new(views: &FakeViews) -> Asker {
        let fanout = Fanout::new(views.env.clone(), views.clone(), true);
        Asker {
            views: views.clone(),
            fanout,
            estimates: Estimates::default(),
            harmless: HarmlessPieces::default(),
            terms: TermCache::new(1 << 20),
        }
    }

    fn source(&self) -> Lookups<'_, FakeViews> {
        let deadline = self.views.env.now() + ms(20_000);
        Lookups {
            fanout: &self.fanout,
            terms: &self.terms,
            at: AT,
            estimates: &self.estimates,
            runs_pieces: false,
            deadline,
            memory_bytes_max: beam_engine::MEMORY_BYTES,
            tally: Tally::default(),
            exposure: None,
            harmless: &self.harmless,
        }
    }

    async fn lookup(&self, patterns: &[Pattern]) -> Result<Vec<Fact>, CallError> {
        let found = self.source().lookup(patterns.to_vec(), usize::MAX).await?;
        assert!(found.complete);
        let mut facts = found.facts;
        facts.sort_unstable();
        Ok(facts)
    }

    /// Asks a question again and again. Each time must succeed.
    async fn repeat(&self, times: usize, patterns: &[Pattern]) {
        for _ in 0..times {
            self.lookup(patterns).await.unwrap();
        }
    }
}

fn matching(patterns: &[Pattern]) -> Vec<Fact> {
    let mut matching: Vec<Fact> = facts().into_iter().filter(|f| patterns.iter().any(|p| p.matches(f))).collect();
    matching.sort_unstable();
    matching
}

/// Each fact is found once: for any bound terms and overlapping patterns, any mix of partitionings, and any failed or slow views, as long
/// as the views of one partitioning all answer.
#[tokio::test(start_paused = true)]
async fn every_fact_is_found_once_over_any_mix_of_partitionings() {
    let questions: [&[Pattern]; 6] = [
        &[pattern(Some("s3"), None, None)],
        &[pattern(None, None, Some("o2")), pattern(None, Some("p1"), Some("o2"))],
        &[pattern(None, Some("p2"), None)],
        &[pattern(None, None, None)],
        &[pattern(Some("s3"), None, None), pattern(None, None, Some("o3")), pattern(None, Some("p0"), None)],
        &[pattern(Some("s1"), Some("p1"), None), pattern(Some("s1"), None, None), pattern(Some("unknown"), None, None)],
    ];
    for round in 0..30u64 {
        let views = FakeViews::new();
        for (partitioning, n) in [2u32, 3, 5].into_iter().enumerate() {
            for i in 0..n {
                let chance = views.env.random_below(4);
                let whole = partitioning as u64 == round % 3;
                let behavior = match chance {
                    0 if !whole => Behavior::FailsAfter(ms(3), Code::Unavailable),
                    1 if !whole => Behavior::AnswersAfter(ms(4000)),
                    _ => Behavior::AnswersAfter(ms(2)),
                };
                views.add(&format!("v{i}of{n}"), (i, n), true, behavior);
            }
        }
        let asker = Asker::new(&views);
        for question in questions {
            let found = asker.lookup(question).await.unwrap();
            assert!(found == matching(question), "round {round}: {question:?} found {} facts", found.len());
        }
    }
}

/// The near view stops answering. The far one is asked after the hedge delay, and the request to the near one is cancelled.
#[tokio::test(start_paused = true)]
async fn a_slow_request_is_hedged_and_the_loser_cancelled() {
    let views = FakeViews::new();
    views.add("near", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("far", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    asker.repeat(100, &question).await;
    assert!(!views.asked().contains("far"), "the far view is not asked while the near one answers");
    assert_eq!(asker.fanout.total.hedges(), 0);

    views.set("near", Behavior::AnswersAfter(ms(60_000)));
    let asked = views.env.now();
    assert!(asker.lookup(&question).await.unwrap() == matching(&question));
    assert_eq!(views.asked(), "near far");
    assert_eq!(views.dropped(), [Name::new("near").unwrap()]);
    let took = views.env.now() - asked;
    assert!(took >= ms(82) && took <= ms(90), "{took:?} is not what the near view takes and the far view's 80");
    assert_eq!(asker.fanout.total.hedges(), 1);
    assert_eq!(views.table().iter().map(|v| v.record.in_flight()).sum::<u32>(), 0);
}

/// A view that holds everything fails; those that hold halves take over, each for its half.
#[tokio::test(start_paused = true)]
async fn a_part_that_fails_is_split_over_other_partitions() {
    let views = FakeViews::new();
    views.add("all", (0, 1), true, Behavior::FailsAfter(ms(1), Code::Disconnected));
    views.add("half0", (0, 2), false, Behavior::AnswersAfter(ms(2)));
    views.add("half1", (1, 2), false, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    let question = [pattern(None, None, None)];
    assert!(asker.lookup(&question).await.unwrap() == matching(&question));
    assert_eq!(views.asked(), "all half0 half1");
    assert_eq!(asker.fanout.total.requests(), 3);
    assert_eq!(asker.fanout.total.hedges(), 0, "a retry after an error is no hedge");
}

/// An error that any view would return fails the question at once. Temporary errors are retried, until the missing points are reported.
#[tokio::test(start_paused = true)]
async fn errors_fail_the_whole_question_with_a_reason() {
    let views = FakeViews::new();
    views.add("bad", (0, 2), true, Behavior::FailsAfter(ms(1), Code::TooLarge));
    views.add("good", (1, 2), true, Behavior::AnswersAfter(ms(5)));
    let asker = Asker::new(&views);
    let scan = [pattern(None, Some("p0"), None)];
    let asked = views.env.now();
    assert_eq!(asker.lookup(&scan).await.unwrap_err().code, Code::TooLarge);
    assert!(views.env.now() - asked < ms(10));

    views.set("bad", Behavior::FailsAfter(ms(1), Code::Unavailable));
    let asked = views.env.now();
    let error = asker.lookup(&scan).await.unwrap_err();
    assert!(error.message.contains("bad") && error.code == Code::Unavailable, "{error}");
    assert!(views.env.now() - asked > ms(3000), "it was forgiven a few times");

    views.shared.fakes.lock().unwrap().remove(&Name::new("bad").unwrap());
    let error = asker.lookup(&scan).await.unwrap_err();
    let uncovered = "no view serves 0000000000000000..=7fffffffffffffff of the subject space at version 1.10";
    assert_eq!(error.message, uncovered);
}

/// When a view no longer keeps a version, another one that does is asked. When none does, the question fails at once and names the oldest
/// readable version.
#[tokio::test(start_paused = true)]
async fn a_version_is_too_old_when_no_view_keeps_it() {
    let views = FakeViews::new();
    // Both no longer keep version 10, and one has not reported that yet.
    views.add("near", (0, 1), true, Behavior::FailsAfter(ms(1), Code::TooOld));
    views.add("next", (0, 1), true, Behavior::AnswersAfter(ms(1)));
    views.change("next", |status| status.oldest = LogIndex(11));
    views.add("away", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    assert!(asker.lookup(&question).await.unwrap() == matching(&question));
    assert_eq!(views.asked(), "near away");

    views.change("near", |status| status.oldest = LogIndex(14));
    views.change("away", |status| status.oldest = LogIndex(12));
    let asked = views.env.now();
    let error = asker.lookup(&question).await.unwrap_err();
    assert_eq!((error.code, error.is_retryable(), views.env.now()), (Code::TooOld, false, asked));
    assert_eq!(error.message, "version 1.10 is no longer kept: the oldest readable version is 1.11");
    assert_eq!(views.asked(), "");
}

/// A look-up that needs only a few facts stops when it has them.
#[tokio::test(start_paused = true)]
async fn a_lookup_stops_at_its_limit() {
    let views = FakeViews::new();
    views.add("half0", (0, 2), true, Behavior::AnswersAfter(ms(2)));
    views.add("half1", (1, 2), true, Behavior::AnswersAfter(ms(5000)));
    let asker = Asker::new(&views);
    let asked = views.env.now();
    let found = asker.source().lookup(vec![pattern(None, None, None)], 5).await.unwrap();
    assert!(!found.complete && found.facts.len() > 5);
    assert!(views.env.now() - asked < ms(100), "the slow half is not waited for");

    let question = vec![pattern(Some("s3"), None, None)];
    let found = asker.source().lookup(question, 3).await.unwrap();
    assert!(found.complete && found.facts.len() == 3, "exactly as many as the limit are a complete answer");
}

/// Terms are asked for once, and never if their id contains them.
#[tokio::test(start_paused = true)]
async fn terms_are_cached() {
    let long = term("x");
    let views = FakeViews::with_terms(BTreeMap::from([(TermId::of(&long), long.clone())]));
    views.add("all", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    let ids = vec![TermId::of(&long), TermId::of(&Term::string("a"))];
    for asked in ["all", ""] {
        let mut found = asker.source().terms(ids.clone()).await.unwrap();
        found.sort();
        let mut expected = vec![(ids[0], long.clone()), (ids[1], Term::string("a"))];
        expected.sort();
        assert_eq!((found, views.asked().as_str()), (expected, asked));
    }
    assert_eq!(asker.fanout.total.requests(), 1);
}

/// A view that sends another term has not answered: the question is retried.
#[tokio::test(start_paused = true)]
async fn a_wrong_term_is_no_answer() {
    let ids = vec![TermId::of(&term("x"))];
    let views = FakeViews::with_terms(BTreeMap::from([(ids[0], term("y"))]));
    views.add("all", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    let error = asker.source().terms(ids.clone()).await.unwrap_err();
    assert_eq!((error.code, error.is_retryable()), (Code::Internal, true), "{error}");
    assert!(views.asked().starts_with("all all"), "it is asked again, as the only view");
    // Nothing of it is cached.
    views.shared.fakes.lock().unwrap().clear();
    assert!(asker.source().terms(ids).await.is_err());
}

/// No view has a term: the question asked for what does not exist. It is answered as soon as all views have said so, and none is to blame.
#[tokio::test(start_paused = true)]
async fn a_term_that_no_view_has_is_left_out_and_no_view_is_blamed() {
    let held = [term("x"), term("y")].map(|term| (TermId::of(&term), term));
    let views = FakeViews::with_terms(BTreeMap::from(held.clone()));
    views.add("a b c", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    for _ in 0..50 {
        let (asked, cache) = (views.env.now(), TermCache::new(1 << 20));
        let source = Lookups { terms: &cache, ..asker.source() };
        let mut found = source.terms(vec![held[0].0, id("nowhere"), held[1].0]).await.unwrap();
        found.sort();
        let mut expected = held.to_vec();
        expected.sort();
        assert_eq!(found, expected);
        assert!(views.env.now() - asked <= ms(10), "{:?}", views.env.now() - asked);
    }
    assert_eq!(asker.fanout.ejected(), []);
}

/// One view lacks terms that another has: it is damaged, and ejected.
#[tokio::test(start_paused = true)]
async fn a_view_that_lacks_what_another_has_is_ejected() {
    let text = term("x");
    let views = FakeViews::with_terms(BTreeMap::from([(TermId::of(&text), text.clone())]));
    views.add("damaged", (0, 1), true, Behavior::LacksTerms);
    views.add("whole", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    for _ in 0..50 {
        let cache = TermCache::new(1 << 20);
        let source = Lookups { terms: &cache, ..asker.source() };
        assert_eq!(source.terms(vec![TermId::of(&text)]).await.unwrap(), [(TermId::of(&text), text.clone())]);
    }
    assert_eq!(asker.fanout.ejected(), [Name::new("damaged").unwrap()]);
    views.env.sleep(ms(20_000)).await;
    assert_eq!(asker.fanout.ejected(), [], "without requests, nothing shows that it is still damaged");
}

/// A view stops. The first few requests to it are hedged; then it is ejected and costs nothing but a probe now and then. When it answers
/// again, it is readmitted.
#[tokio::test(start_paused = true)]
async fn a_view_that_stops_costs_a_few_hedges_and_then_nothing() {
    let views = FakeViews::new();
    views.add("a", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("away", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    asker.repeat(200, &question).await;
    assert!(asker.fanout.ejected().is_empty());
    views.asked();

    views.set("a", Behavior::AnswersAfter(ms(3_600_000)));
    let expected = matching(&question);
    let mut slow = 0;
    for _ in 0..5000 {
        let asked = views.env.now();
        assert_eq!(asker.lookup(&question).await.unwrap(), expected);
        let took = views.env.now() - asked;
        assert!(took <= ms(10), "{took:?} is more than the hedge delay and another answer");
        slow += u32::from(took > ms(3));
        views.env.sleep(ms(1)).await;
    }
    assert_eq!(asker.fanout.ejected(), [Name::new("a").unwrap()]);
    assert_eq!(slow, 4, "as many as it takes to eject it");
    let asked = views.asked();
    let to = |view: &str| asked.split(' ').filter(|asked| *asked == view).count() as u64;
    assert_eq!(to("a"), 4 + asker.fanout.total.probes());
    assert!((3..=8).contains(&asker.fanout.total.probes()), "{} probes in 15 s", asker.fanout.total.probes());
    assert_eq!(to("away"), 0);

    views.set("a", Behavior::AnswersAfter(ms(2)));
    asker.repeat(5000, &question).await;
    assert!(asker.fanout.ejected().is_empty(), "it has recovered");
    let asked = views.asked();
    let share = asked.split(' ').filter(|asked| *asked == "a").count();
    assert!(share > 1000, "it was asked {share} times");
}

/// An ejected view has recovered. The budget is emptied before each request, as the hedges for an overloaded replica would do.
#[tokio::test(start_paused = true)]
async fn a_view_is_readmitted_while_hedges_use_up_the_budget() {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("away", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    asker.repeat(200, &question).await;
    views.set("a", Behavior::AnswersAfter(ms(3_600_000)));
    asker.repeat(100, &question).await;
    assert_eq!(asker.fanout.ejected(), [Name::new("a").unwrap()]);

    views.set("a", Behavior::AnswersAfter(ms(2)));
    for _ in 0..20 {
        while asker.fanout.health().hedges.spend(1) {}
        asker.lookup(&question).await.unwrap();
        views.env.sleep(ms(100)).await;
    }
    assert_eq!(asker.fanout.ejected(), []);
}

/// Both views of the home datacenter stop. Another datacenter answers, and requests no longer wait for those at home. When they have
/// recovered, no request leaves the datacenter.
#[tokio::test(start_paused = true)]
async fn when_all_views_at_home_stop_others_answer_until_they_recover() {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("away", (0, 1), false, Behavior::AnswersAfter(ms(80)));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    for round in 0..3 {
        asker.repeat(300, &question).await;
        views.asked();
        ["a", "b"].iter().for_each(|view| views.set(view, Behavior::AnswersAfter(ms(3_600_000))));
        let mut slow = 0;
        for _ in 0..100 {
            let asked = views.env.now();
            asker.lookup(&question).await.unwrap();
            let took = views.env.now() - asked;
            assert!(took < ms(200), "{took:?} in round {round}");
            slow += u32::from(took > ms(81));
        }
        assert!(slow <= 8, "{slow} waited for views at home in round {round}");
        ["a", "b"].iter().for_each(|view| views.set(view, Behavior::AnswersAfter(ms(2))));
        asker.repeat(3000, &question).await;
        views.asked();
        asker.repeat(100, &question).await;
        assert!(!views.asked().contains("away"), "requests stay at home in round {round}");
    }
}

/// Two replicas with known latencies. Both have just become slower by the factor `slower`.
async fn two_slower_views(question: &[Pattern], slower: u64) -> Asker {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    asker.repeat(200, question).await;
    ["a", "b"].iter().for_each(|view| views.set(view, Behavior::AnswersAfter(ms(2 * slower))));
    asker
}

/// All views become slower by any factor at once. Hedges would make that worse: they stay within their budget, and no view is ejected.
#[tokio::test(start_paused = true)]
async fn a_slowdown_of_all_views_stays_within_the_budget() {
    for slower in [3, 10, 100, 1000] {
        let question = [pattern(Some("s3"), None, None)];
        let asker = two_slower_views(&question, slower).await;
        let (before, hedges) = (asker.fanout.total.requests(), asker.fanout.total.hedges());
        for _ in 0..20 {
            let many = (0..50).map(|_| asker.lookup(&question));
            futures::future::try_join_all(many).await.unwrap();
        }
        let extra = asker.fanout.total.hedges() - hedges + asker.fanout.total.probes();
        let wanted = asker.fanout.total.requests() - before - extra;
        assert_eq!(wanted, 1000);
        let reserve = hedge::BUDGET.reserve;
        assert!(extra <= wanted / 20 + reserve, "{extra} extra requests for {wanted}, {slower} times slower");
        assert!(asker.fanout.ejected().is_empty(), "{:?} are ejected, {slower} times slower", asker.fanout.ejected());
    }
}

/// All of these requests are sent before the new latencies are known: all are slow, and only the budget limits their hedges.
#[tokio::test(start_paused = true)]
async fn the_first_moment_of_a_slowdown_stays_within_the_budget() {
    for slower in [10, 100, 1000] {
        let question = [pattern(Some("s3"), None, None)];
        let asker = two_slower_views(&question, slower).await;
        let before = asker.fanout.total.requests();
        for round in 0..20 {
            futures::future::try_join_all((0..200).map(|_| asker.lookup(&question))).await.unwrap();
            let extra = asker.fanout.total.hedges() + asker.fanout.total.probes();
            let wanted = asker.fanout.total.requests() - before - extra;
            assert_eq!(wanted, 200 * (round + 1));
            assert!(extra > 0 && extra <= wanted / 20 + hedge::BUDGET.reserve, "{extra} extra requests for {wanted}");
            assert_eq!(asker.fanout.ejected(), [], "both are {slower} times slower, in round {round}");
        }
    }
}

/// An ejected view is reported for as long as DNS names it.
#[tokio::test(start_paused = true)]
async fn a_view_that_is_removed_is_no_longer_ejected() {
    let views = FakeViews::new();
    views.add("a", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("b", (0, 1), true, Behavior::FailsAfter(ms(1), Code::Unavailable));
    let asker = Asker::new(&views);
    asker.repeat(100, &[pattern(Some("s3"), None, None)]).await;
    let b = Name::new("b").unwrap();
    assert_eq!(asker.fanout.ejected(), std::slice::from_ref(&b));
    views.shared.fakes.lock().unwrap().remove(&b);
    assert_eq!(asker.fanout.ejected(), []);
}

/// Views refuse because they are overloaded. Two are asked for each part, and then it fails: asking all in turn would add load.
#[tokio::test(start_paused = true)]
async fn refused_requests_are_not_multiplied() {
    let views = FakeViews::new();
    views.add("a b", (0, 1), true, Behavior::FailsAfter(ms(1), Code::Overloaded));
    views.add("c d e", (0, 1), false, Behavior::FailsAfter(ms(1), Code::Overloaded));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    for _ in 0..100 {
        assert_eq!(asker.lookup(&question).await.unwrap_err().code, Code::Overloaded);
    }
    assert_eq!(asker.fanout.total.requests(), 200);
    assert!(asker.fanout.ejected().is_empty(), "all are overloaded");
}

/// A view that lags is asked for versions that it has applied, and not for others while another view has them.
#[tokio::test(start_paused = true)]
async fn a_view_that_lags_answers_at_older_versions() {
    let views = FakeViews::new();
    views.add("lagging ahead", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.change("lagging", |status| status.applied = LogIndex(8));
    let asker = Asker::new(&views);
    let question = vec![pattern(Some("s3"), None, None)];
    for (index, expected) in [(10, &["ahead"][..]), (8, &["ahead", "lagging"])] {
        for _ in 0..100 {
            let at = Version { index: LogIndex(index), ..AT };
            let source = Lookups { at, ..asker.source() };
            source.lookup(question.clone(), usize::MAX).await.unwrap();
        }
        let asked = views.asked();
        let asked: std::collections::BTreeSet<&str> = asked.split(' ').collect();
        assert_eq!(asked.into_iter().collect::<Vec<_>>(), expected, "at {index}");
    }
}

/// A slow view still works on a request when two others refuse theirs. Its answer is waited for.
#[tokio::test(start_paused = true)]
async fn a_slow_view_may_still_answer_when_others_refuse() {
    let views = FakeViews::new();
    views.add("near", (0, 1), true, Behavior::AnswersAfter(ms(2)));
    views.add("a b c", (0, 1), false, Behavior::FailsAfter(ms(1), Code::Overloaded));
    let asker = Asker::new(&views);
    let question = [pattern(Some("s3"), None, None)];
    asker.repeat(100, &question).await;
    views.asked();
    views.set("near", Behavior::AnswersAfter(ms(60)));
    assert!(asker.lookup(&question).await.unwrap() == matching(&question));
    assert!(views.asked().split(' ').count() > 2, "two others were asked, and refused");
}

/// Where no single view serves all that is asked for, it is asked of several in parts, each of which may be hedged. Their requests are
/// counted once, so hedges stay one in twenty.
#[tokio::test(start_paused = true)]
async fn parts_of_parts_earn_no_hedges_twice() {
    let views = FakeViews::new();
    views.add("whole", (0, 1), true, Behavior::FailsAfter(ms(1), Code::Unavailable));
    views.add("half0", (0, 2), false, Behavior::AnswersAfter(ms(2)));
    views.add("half1", (1, 2), false, Behavior::AnswersAfter(ms(2)));
    let asker = Asker::new(&views);
    while asker.fanout.health().hedges.spend(1) {}
    let question = [pattern(None, None, None)];
    // The view that serves all fails, and two others answer: three requests.
    asker.lookup(&question).await.unwrap();
    assert_eq!((views.asked().as_str(), asker.fanout.total.requests()), ("whole half0 half1", 3));
    asker.fanout.health().hedges.earn(17);
    assert!(asker.fanout.health().hedges.spend(1), "three and seventeen are twenty");
    asker.lookup(&question).await.unwrap();
    asker.fanout.health().hedges.earn(16);
    assert!(!asker.fanout.health().hedges.spend(1), "and not more");
}
