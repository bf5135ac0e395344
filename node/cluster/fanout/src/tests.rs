//! Questions to views in memory, which answer, are slow or fail as a test says, and record what was
//! asked of them.

use super::*;
use crate::lookup::{Estimates, HarmlessPieces, Lookups, TermCache};
use beam_engine::Source;
use beam_remote::testing::view;
use beam_remote::view::EncodedReplies;
use beam_remote::view::{Record, View, Waiting};
use beam_wire::env::UdpSockets;
use beam_wire::env::sim::SimDns;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::Kind;
use beam_wire::message::tagged::Encoded;
use beam_wire::message::view::{LookupChunk, TermsChunk, ViewLookup, ViewTerms};
use beam_wire::{Code, Epoch, Fact, LogIndex, Term, TermId, codec};
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};
use std::collections::BTreeMap;
use std::time::Duration;

mod hedges;
mod lookups;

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
            let view =
                View { home, record: Arc::new(Record::new(home)), ..view(name, &serves, 10) };
            self.shared
                .fakes
                .lock()
                .unwrap()
                .insert(view.node.clone(), Fake { view, behavior: behavior.clone() });
        }
    }

    fn set(&self, name: &str, behavior: Behavior) {
        self.shared.fakes.lock().unwrap().get_mut(&Name::new(name).unwrap()).unwrap().behavior =
            behavior;
    }

    fn change(
        &self,
        name: &str,
        change: impl FnOnce(&mut beam_wire::message::view::ViewStatusReply),
    ) {
        self.shared
            .fakes
            .lock()
            .unwrap()
            .get_mut(&Name::new(name).unwrap())
            .unwrap()
            .view
            .set(change);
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

    fn call_encoded(
        &self,
        view: &View,
        asking: Asking,
        request: Encoded,
        _: Instant,
    ) -> EncodedReplies {
        let behavior = self.shared.fakes.lock().unwrap()[&view.node].behavior.clone();
        self.shared.asked.lock().unwrap().push(view.node.to_string());
        let mut waiting = Waiting::start(&self.env, view, asking);
        let mut running =
            Running { shared: self.shared.clone(), view: view.node.clone(), over: false };
        let (env, shared) = (self.env.clone(), self.shared.clone());
        let answer = async move {
            let result = match behavior {
                Behavior::AnswersAfter(delay) => {
                    env.sleep(delay).await;
                    waiting.answered();
                    Ok(shared.answer(&request))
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
                    Ok(replies) => replies.into_iter().map(|reply| Ok(reply.into())).collect(),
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
    fn answer(&self, request: &Encoded) -> Vec<Vec<u8>> {
        match request.kind {
            Kind::ViewLookup => {
                let ViewLookup { space, range, patterns, .. } = request.decode().unwrap();
                let here = self.facts.iter().filter(|f| range.contains(f.point(space)));
                let found = here.flat_map(|fact| {
                    let numbers = (0..patterns.len()).filter(|i| patterns[*i].matches(fact));
                    numbers
                        .map(|number| LookupChunk { facts: vec![(number as u32, *fact)] })
                        .collect::<Vec<_>>()
                });
                found.map(|chunk| codec::encode(&chunk)).collect()
            }
            Kind::ViewTerms => {
                let ViewTerms { ids, .. } = request.decode().unwrap();
                let known = ids
                    .iter()
                    .enumerate()
                    .filter_map(|(i, id)| Some((i as u32, self.terms.get(id)?.clone())));
                vec![codec::encode(&TermsChunk { terms: known.collect() })]
            }
            other => panic!("{other:?} is not asked here"),
        }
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
        let [subject, predicate, object] =
            [format!("s{s}"), format!("p{p}"), format!("o{}", s % 7)].map(|t| id(&t));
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
    fanout: Fanout,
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

    fn source(&self) -> Lookups<'_> {
        let deadline = self.views.env.now() + ms(20_000);
        Lookups {
            fanout: &self.fanout,
            terms: &self.terms,
            at: AT,
            estimates: &self.estimates,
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
    let mut matching: Vec<Fact> =
        facts().into_iter().filter(|f| patterns.iter().any(|p| p.matches(f))).collect();
    matching.sort_unstable();
    matching
}
