//! A text of SPARQL, through parsing, planning and evaluation on a small database.
//!
//! So that short inputs reach long lists and deep nesting, a text may have parts between `«` and
//! `»`, which are repeated, with a number for each `№`. The first byte selects how often, and the
//! way in which the query is run.

#![no_main]

use beam_engine::{Found, QueryError, Reads, STACK_BYTES, Source, Text, plan_update};
use beam_engine::{Options, Remote, execute};
use beam_fuzz::Limits;
use beam_wire::env::{Dns, DnsError, Env, SrvAnswer};
use beam_wire::fact::{Fact, Pattern};
use beam_wire::message::query::Wanted;
use beam_wire::{CallError, Term, TermId};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use std::collections::HashMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::runtime::Runtime;

const QUERY_TIME: Duration = Duration::from_millis(100);
const QUERY_BYTES: usize = 8 << 20;

/// Instrumented code is some ten times slower, and so is its reaction to the deadline. Beside its
/// limit, a query may hold 16 MiB of batches, its vectors grow by doubling, and a few batches are
/// being built.
const LIMITS: Limits = Limits {
    time: Duration::from_millis(1500),
    stack_bytes: STACK_BYTES,
    memory_bytes: 2 * QUERY_BYTES + (80 << 20),
};

const TIMES: [usize; 8] = [1, 2, 3, 9, 70, 290, 590, 5000];
const TEXT_BYTES_MAX: usize = 1 << 20;

const PREFIXES: &str = "PREFIX : <urn:x:> PREFIX xsd: <http://www.w3.org/2001/XMLSchema#> \
    PREFIX fn: <http://www.w3.org/2005/xpath-functions#> \
    PREFIX math: <http://www.w3.org/2005/xpath-functions/math#> ";

const DATA: &str = "INSERT DATA {
    :a :p :b , :c , 1 , 01 , -2.5 , 1e300 , true ; :q 'a text that is too long for an id' , 'crème'@fr , 'نص'@ar--rtl , '' .
    :b :p :c ; :q '2020-02-29T12:00:00Z'^^xsd:dateTime , '2020-03-01'^^xsd:date , 'P1Y2M'^^xsd:duration , 'x'^^xsd:integer .
    :c :p :a {| :q 9223372036854775807 |} ; :r ( 1 [ :p <<( :a :p <<( :b :q 1 )>> )>> ] ) .
    GRAPH :g { :a :p :b . :g :q 1 } GRAPH :h { :a :p :b , :a }
}";

static WORLD: LazyLock<(Runtime, Env, Database)> = LazyLock::new(|| {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
    let env = Env::real(Arc::new(NoDns));
    let database = runtime.block_on(Database::load(&env));
    (runtime, env, database)
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let Some((choice, Ok(text))) =
        input.split_first().map(|(choice, text)| (*choice, str::from_utf8(text)))
    else {
        return;
    };
    let Some(text) = repeated(text, TIMES[usize::from(choice % 8)]) else { return };
    let (runtime, env, database) = &*WORLD;
    LIMITS.check(|| {
        let outcome = runtime.block_on(async {
            env.timeout(QUERY_TIME, run(&text, choice / 8, env, database)).await
        });
        assert!(
            !matches!(outcome, Ok(Err(QueryError::Evaluation(_) | QueryError::Stopped))),
            "{outcome:?}"
        );
    });
});

fn repeated(text: &str, times: usize) -> Option<String> {
    let mut made = PREFIXES.to_owned();
    for (position, part) in text.split(['«', '»']).enumerate() {
        for number in 0..if position % 2 == 0 { 1 } else { times } {
            made += &part.replace('№', &number.to_string());
            if made.len() > TEXT_BYTES_MAX {
                return None;
            }
        }
    }
    Some(made)
}

async fn run(sparql: &str, way: u8, env: &Env, source: &Database) -> Result<(), QueryError> {
    let limits = beam_engine::Limits {
        memory_bytes_max: QUERY_BYTES,
        deadline: Some(env.now() + QUERY_TIME),
        ..Default::default()
    };
    let text = Text { base: Some("http://example.org/a/b"), ..Text::new(sparql) };
    let query = match text.query(&limits, env).await {
        Err(QueryError::Syntax { .. }) => {
            let update = text.update(&limits, env).await?;
            return plan_update(&update, source, limits, env).await.map(drop);
        }
        query => query?,
    };
    let mut options = Options::new(env, limits);
    match way % 8 {
        0 => options.wanted = Wanted::Analysis,
        1 => options.wanted = Wanted::Plan,
        2 => options.repeatable = true,
        3 => options.reads = Some(Reads::default()),
        4 => options.join_steps_max = 2,
        _ => {}
    }
    execute(&query, &Remote { source, facts_max: 1000, sizes: Default::default() }, options)
        .try_for_each(async |_| Ok(()))
        .await
}

#[derive(Default)]
struct Database {
    facts: Vec<Fact>,
    terms: HashMap<TermId, Term>,
}

impl Database {
    async fn load(env: &Env) -> Database {
        let (limits, mut database) = (beam_engine::Limits::default(), Database::default());
        let update = Text::new(&format!("{PREFIXES}{DATA}"))
            .update(&limits, env)
            .await
            .expect("it is valid");
        for quad in plan_update(&update, &database, limits, env).await.expect("it is small").inserts
        {
            let mut id =
                |term: Term| *database.terms.entry(TermId::of(&term)).insert_entry(term).key();
            let [subject, predicate, object] = quad.fact.map(&mut id);
            let graph = quad.graph.map_or(TermId::DEFAULT_GRAPH, id);
            database.facts.push(Fact { subject, predicate, object, graph });
        }
        database
    }
}

impl Source for Database {
    fn lookup(
        &self,
        patterns: Vec<Pattern>,
        limit: usize,
    ) -> BoxFuture<'_, Result<Found, CallError>> {
        let matching =
            self.facts.iter().filter(|fact| patterns.iter().any(|pattern| pattern.matches(fact)));
        let mut facts: Vec<Fact> = matching.copied().collect();
        let complete = facts.len() <= limit;
        facts.truncate(limit);
        Box::pin(async move { Ok(Found { facts, complete }) })
    }

    fn terms(&self, ids: Vec<TermId>) -> BoxFuture<'_, Result<Vec<(TermId, Term)>, CallError>> {
        Box::pin(async move {
            Ok(ids.into_iter().filter_map(|id| Some((id, self.terms.get(&id)?.clone()))).collect())
        })
    }
}

struct NoDns;

impl Dns for NoDns {
    fn srv<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<SrvAnswer, DnsError>> {
        Box::pin(async move { Err(DnsError::NoSuchName(name.into())) })
    }
}
