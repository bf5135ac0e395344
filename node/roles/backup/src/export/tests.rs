//! Exports from views in memory that fail now and then, of any partitioning.

use super::*;
use beam_rdf::quads::QuadFormat;
use beam_remote::copy::intervals::contains;
use beam_remote::testing::view;
use beam_remote::view::EncodedReplies;
use beam_remote::view::{Asking, View};
use beam_segments::keys::{Key, Order};
use beam_wire::codec::encode;
use beam_wire::env::Sizes;
use beam_wire::env::sim::SimWorld;
use beam_wire::fact::GraphPattern;
use beam_wire::message::Kind;
use beam_wire::message::query::ViewScan;
use beam_wire::message::tagged::Encoded;
use beam_wire::message::view::{
    CopiedFact, CopyChunk, KeyInterval, LookupChunk, TermsChunk, ViewCopy, ViewTerms,
};
use beam_wire::{Code, Epoch, LogIndex, Name, Range, Space};
use beam_wire::{Fact, Term, TermId, Version};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, StreamExt};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

const AT: Version = Version { epoch: Epoch(1), index: LogIndex(10) };

/// Views that all hold the same database.
#[derive(Clone)]
struct Fakes {
    views: Vec<View>,
    /// By key.
    facts: Arc<BTreeMap<Bytes, Fact>>,
    terms: Arc<BTreeMap<TermId, Term>>,
    /// At random, one in this many replies is an error instead, which ends the call.
    fails_one_in: u32,
    chance: Arc<Mutex<StdRng>>,
}

impl Fakes {
    fn new(seed: u64, partitions: u32, fails_one_in: u32) -> Fakes {
        let names = (0..partitions).flat_map(|part| (0..2).map(move |replica| (part, replica)));
        let views = names.map(|(part, replica)| {
            let serves = Space::ALL.map(|space| (space, Range::partition(part, partitions)));
            let mut view = view(&format!("v{part}{replica}"), &serves, AT.index.0);
            view.set(|status| (status.checkpoint, status.facts) = (LogIndex(1), 100));
            view
        });
        let chance = Arc::new(Mutex::new(StdRng::seed_from_u64(seed)));
        Fakes {
            views: views.collect(),
            facts: Arc::default(),
            terms: Arc::default(),
            fails_one_in,
            chance,
        }
    }

    fn with_facts(mut self, facts: &[[Term; 4]]) -> Fakes {
        let terms = facts.iter().flatten().map(|term| (TermId::of(term), term.clone()));
        self.terms = Arc::new(terms.collect());
        let facts = facts.iter().map(|fact| {
            let [subject, predicate, object, graph] = fact.each_ref().map(TermId::of);
            let fact = Fact { subject, predicate, object, graph };
            (Bytes::copy_from_slice(Key::live(Order::Spog, &fact).as_ref()), fact)
        });
        self.facts = Arc::new(facts.collect());
        self
    }

    /// The replies to a copy: intervals of five facts, each in two chunks.
    fn copy(&self, ViewCopy { range, wanted, .. }: &ViewCopy) -> Vec<CopyChunk> {
        let mut chunks = Vec::new();
        for interval in wanted {
            let keys: Vec<&Bytes> =
                self.facts.keys().filter(|key| contains(interval, key)).collect();
            let groups = keys.chunks(5).collect::<Vec<_>>();
            for (number, group) in groups.iter().enumerate() {
                let from = if number == 0 { interval.from.clone() } else { group[0].clone() };
                let to = groups
                    .get(number + 1)
                    .map_or(interval.to.clone(), |next| Some(next[0].clone()));
                let here =
                    group.iter().filter(|key| range.contains(self.facts[**key].subject.point()));
                let mut facts: Vec<CopiedFact> = here.map(|key| copied(key, None)).collect();
                // Another version of the same fact that was deleted before.
                facts.extend(facts.first().map(|fact| copied(&fact.rest, Some(LogIndex(5)))));
                let second = facts.split_off(facts.len() / 2);
                let chunk =
                    |facts, done| CopyChunk { oldest: LogIndex(0), done, facts, terms: Vec::new() };
                chunks.extend([chunk(facts, None), chunk(second, Some(KeyInterval { from, to }))]);
            }
            if groups.is_empty() {
                let done = Some(interval.clone());
                chunks.push(CopyChunk {
                    oldest: LogIndex(0),
                    done,
                    facts: Vec::new(),
                    terms: Vec::new(),
                });
            }
        }
        chunks
    }

    fn scan(&self, ViewScan { range, pattern, from, limit, .. }: &ViewScan) -> LookupChunk {
        let from_first = self.facts.values().skip_while(|fact| {
            from.is_some_and(|from| {
                Key::live(Order::Spog, fact).as_ref() < Key::live(Order::Spog, &from).as_ref()
            })
        });
        let found =
            from_first.filter(|fact| pattern.matches(fact) && range.contains(fact.subject.point()));
        LookupChunk { facts: found.take(*limit as usize).map(|fact| (0, *fact)).collect() }
    }

    fn find_terms(&self, ids: &[TermId]) -> Vec<TermsChunk> {
        let found: Vec<_> =
            (0..).zip(ids).filter_map(|(n, id)| Some((n, self.terms.get(id)?.clone()))).collect();
        found.chunks(3).map(|terms| TermsChunk { terms: terms.to_vec() }).collect()
    }
}

fn copied(key: &Bytes, deleted: Option<LogIndex>) -> CopiedFact {
    CopiedFact { shared: 0, rest: key.clone(), inserted: LogIndex(3), deleted }
}

impl Views for Fakes {
    fn table(&self) -> Arc<[View]> {
        self.views.clone().into()
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    fn call_encoded(&self, _: &View, _: Asking, request: Encoded, _: Instant) -> EncodedReplies {
        let replies: Vec<Vec<u8>> = match request.kind {
            Kind::ViewCopy => self.copy(&request.decode().unwrap()).iter().map(encode).collect(),
            Kind::ViewTerms => self
                .find_terms(&request.decode::<ViewTerms>().unwrap().ids)
                .iter()
                .map(encode)
                .collect(),
            _ => vec![encode(&self.scan(&request.decode().unwrap()))],
        };
        let (chance, one_in) = (self.chance.clone(), self.fails_one_in);
        let replies = stream::iter(replies).map(move |reply| {
            if one_in < u32::MAX && chance.lock().unwrap().random_ratio(1, one_in) {
                return Err(CallError::elsewhere(Code::Disconnected, "it died"));
            }
            Ok(reply.into())
        });
        let until_error = |over: &mut bool, reply: Result<_, CallError>| {
            let last = std::mem::replace(over, reply.is_err());
            std::future::ready((!last).then_some(reply))
        };
        replies.scan(false, until_error).boxed()
    }
}

fn iri(text: String) -> Term {
    Term::Iri(text)
}

/// Facts in three graphs. Some have terms that are larger than what is looked up together.
fn facts(count: usize) -> Vec<[Term; 4]> {
    let fact = |n: usize| {
        let text = format!("{n} {}", "x".repeat(if n.is_multiple_of(7) { 5000 } else { 20 }));
        let graph = iri(format!("urn:a-graph-whose-name-is-long:{}", n % 3));
        [
            iri(format!("urn:subject:{}", n / 4)),
            iri(format!("urn:p:{}", n % 4)),
            Term::string(text),
            graph,
        ]
    };
    (0..count).map(fact).collect()
}

async fn lines(
    env: &Env,
    views: Fakes,
    at: Version,
    graphs: GraphPattern,
) -> Result<Vec<String>, ExportError> {
    let wanted = Wanted { at, graphs, idle: Duration::from_secs(30) };
    let quads = Quads::new(QuadFormat::NQuads, false, Vec::new());
    let (quads, count) = export(env, views, wanted, quads, |_| {}).await?;
    let text = String::from_utf8(quads.finish()?).expect("text");
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    assert_eq!(lines.len() as u64, count);
    lines.sort_unstable();
    Ok(lines)
}

/// The facts as lines of N-Quads.
fn expected<'a>(facts: impl Iterator<Item = &'a [Term; 4]>) -> Vec<String> {
    let text = |term: &Term| beam_rdf::convert::to_oxrdf(term).unwrap().to_string();
    let mut lines: Vec<String> =
        facts.map(|fact| fact.each_ref().map(text).join(" ") + " .").collect();
    lines.sort_unstable();
    lines
}

#[test]
fn every_fact_is_written_once_although_views_fail() {
    let facts = facts(300);
    for (seed, partitions, fails_one_in) in [(1, 1, u32::MAX), (2, 2, 9), (3, 3, 5), (4, 5, 7)] {
        let (views, facts) =
            (Fakes::new(seed, partitions, fails_one_in).with_facts(&facts), facts.clone());
        SimWorld::run(seed, |world| async move {
            let world = world.with_sizes(Sizes::tiny());
            let env = world.env("export");
            let all = lines(&env, views.clone(), AT, GraphPattern::Any).await.unwrap();
            assert_eq!(all, expected(facts.iter()), "seed {seed}");
            let graph = &facts[1][3];
            let one = lines(&env, views.clone(), AT, GraphPattern::Named(TermId::of(graph)))
                .await
                .unwrap();
            assert_eq!(one, expected(facts.iter().filter(|fact| fact[3] == *graph)), "seed {seed}");
            assert_eq!(lines(&env, views, AT, GraphPattern::Default).await.unwrap(), [""; 0]);
        });
    }
}

#[test]
fn a_version_that_views_cannot_read_is_refused() {
    SimWorld::run(1, |world| async move {
        let world = world.with_sizes(Sizes::tiny());
        let env = world.env("export");
        let views = Fakes::new(1, 2, u32::MAX).with_facts(&facts(10));
        let refused =
            async |views: &Fakes, at| match lines(&env, views.clone(), at, GraphPattern::Any).await
            {
                Err(ExportError::Read(error)) => (error.code, error.message),
                other => panic!("{other:?}"),
            };
        let mut pruned = views.clone();
        pruned.views.iter_mut().for_each(|view| view.set(|status| status.oldest = LogIndex(8)));
        let (code, message) = refused(&pruned, Version { index: LogIndex(7), ..AT }).await;
        assert_eq!(code, Code::TooOld);
        assert!(message.contains("the oldest readable version is 1.8"), "{message}");

        let (code, message) = refused(&views, Version { index: LogIndex(11), ..AT }).await;
        assert_eq!(code, Code::Unavailable);
        assert!(message.contains("one has applied entries up to 10 only"), "{message}");

        let mut gone = views.clone();
        gone.views.retain(|view| view.node < Name::new("v1").unwrap());
        assert_eq!(refused(&gone, AT).await, (Code::Unavailable, snapshot::no_views().message));
    });
}

/// An output whose disk is full.
struct Full;

impl Write for Full {
    fn write(&mut self, _: &[u8]) -> std::io::Result<usize> {
        Err(std::io::ErrorKind::StorageFull.into())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_full_disk_ends_the_export() {
    SimWorld::run(1, |world| async move {
        let world = world.with_sizes(Sizes::tiny());
        let views = Fakes::new(1, 2, u32::MAX).with_facts(&facts(300));
        let wanted = Wanted { at: AT, graphs: GraphPattern::Any, idle: Duration::from_secs(30) };
        let quads = Quads::new(QuadFormat::TriG, false, Full);
        match export(&world.env("export"), views, wanted, quads, |_| {}).await {
            Err(ExportError::Write(QuadsError::Output(error))) => {
                assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
            }
            other => panic!("{:?}", other.map(|(_, count)| count)),
        }
    });
}
